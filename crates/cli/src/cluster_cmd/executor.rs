//! [`Executor`]: runs the commands of the control socket, and ends faults after their time.

use std::sync::{Arc, Weak};
use std::time::Duration;

use milena_broker::{EmbeddedCluster, FaultGuard, FsyncPolicy, Intercept, InterceptAction};
use milena_ui::control::{ClusterReport, ControlResponse, ReportedBroker, ReportedClient, ReportedPartition};
use parking_lot::Mutex;

use super::journal::{FaultJournal, now_ms};
use crate::args::{ActionArg, ClusterCommand as Command, intercepted_api};

/// `watch` reports at most this many partitions.
const MAX_WATCHED_PARTITIONS: i32 = 100;
/// The hint for `fsync-fails` if the brokers do not use fsync.
const NO_FSYNC: &str = "the brokers run with --fsync os, which never syncs before it acknowledges: the fault shows \
                        only when a segment is full or a broker stops; start them with --fsync every-batch, or \
                        interval=MS, to see it";

/// Runs commands on a cluster. It does not keep the cluster alive.
pub(super) struct Executor {
    cluster: Weak<EmbeddedCluster>,
    fsync: FsyncPolicy,
    journal: Mutex<FaultJournal>,
}

impl Executor {
    pub(super) fn new(cluster: &Arc<EmbeddedCluster>, fsync: FsyncPolicy) -> Arc<Self> {
        Arc::new(Self { cluster: Arc::downgrade(cluster), fsync, journal: Mutex::default() })
    }

    /// Runs a command. With `for_ms`, its fault ends after that time.
    pub(super) async fn execute(
        self: &Arc<Self>,
        command: Command,
        for_ms: Option<u64>,
    ) -> Result<ControlResponse, String> {
        if for_ms.is_some() && !command.is_fault() {
            return Err("only a fault can have a duration: leave --for (for_ms) out".to_owned());
        }
        let cluster = self.cluster.upgrade().ok_or("the cluster has ended")?;
        let began_at = now_ms();
        let guard = apply(&cluster, command.clone()).await?;
        let is_unseen = self.fsync == FsyncPolicy::Os && matches!(command, Command::FsyncFails { .. });
        let brokers = if matches!(command, Command::Status { .. }) { status(&cluster) } else { Vec::new() };
        if command.is_fault() {
            cluster.reset_client_silences();
            let id = self.journal.lock().begin(command, guard, began_at, for_ms);
            if let Some(millis) = for_ms {
                tokio::spawn(Arc::clone(self).end_later(id, Duration::from_millis(millis)));
            }
        } else {
            self.journal.lock().end_by(&command);
        }
        Ok(ControlResponse {
            note: is_unseen.then(|| NO_FSYNC.to_owned()),
            brokers,
            ..ControlResponse::default()
        })
    }

    async fn end_later(self: Arc<Self>, id: u64, delay: Duration) {
        tokio::time::sleep(delay).await;
        let Some(remedy) = self.journal.lock().expire(id) else { return };
        // A broker cannot restart while it has certain other faults.
        while self.journal.lock().is_active(id) {
            let Some(cluster) = self.cluster.upgrade() else { return };
            match apply(&cluster, remedy.clone()).await {
                Ok(_) => self.journal.lock().end_by(&remedy),
                Err(error) => tracing::debug!(error, "cannot end a fault yet"),
            }
            drop(cluster);
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }

    /// Returns a value that changes with the faults, and with the leaders and ISRs of `topic`. `None` if the cluster has ended.
    pub(super) fn fingerprint(&self, topic: &str) -> Option<(u64, Vec<ReportedPartition>)> {
        let partitions = partitions(&*self.cluster.upgrade()?, topic);
        Some((self.journal.lock().version(), partitions))
    }

    /// Returns a line of `watch`. `None` if the cluster has ended.
    pub(super) fn report(&self, topic: &str) -> Option<ClusterReport<Command>> {
        let cluster = self.cluster.upgrade()?;
        let millis = |time: Duration| time.as_secs_f64() * 1e3;
        let clients = cluster.clients().into_iter().map(|client| ReportedClient {
            client_id: client.client_id,
            library: client.library,
            records: client.records,
            silence_ms: client.partition_silence.map(millis),
            total_silence_ms: client.total_silence.map(millis),
        });
        let faults = self.journal.lock().latest();
        Some(ClusterReport {
            at: now_ms(),
            brokers: status(&cluster),
            faults,
            partitions: partitions(&cluster, topic),
            clients: clients.collect(),
        })
    }
}

fn partitions(cluster: &EmbeddedCluster, topic: &str) -> Vec<ReportedPartition> {
    let partition = |partition| {
        let isr = cluster.isr(topic, partition);
        (!isr.is_empty()).then(|| ReportedPartition { leader: cluster.leader(topic, partition), isr })
    };
    (0..MAX_WATCHED_PARTITIONS).map_while(partition).collect()
}

async fn apply(cluster: &EmbeddedCluster, command: Command) -> Result<Option<FaultGuard>, String> {
    let millis = Duration::from_millis;
    let done = match command {
        Command::Status { .. } => Ok(None),
        // This only checks the ids. The journal drops the guards.
        Command::Join { a, b } => cluster.faults(a).and(cluster.faults(b)).map(|_| None),
        Command::Kill { broker } => cluster.kill(broker).map(|()| None),
        Command::Stop { broker } => cluster.stop(broker).await.map(|()| None),
        Command::Restart { broker } => cluster.restart(broker).await.map(|()| None),
        Command::Pause { broker } => cluster.pause(broker).map(|()| None),
        Command::Resume { broker } => cluster.resume(broker).map(|()| None),
        Command::Heal { broker: Some(broker) } => cluster.heal(broker).map(|()| None),
        Command::Heal { broker: None } => {
            cluster.heal_all();
            Ok(None)
        }
        Command::BlackHole { broker } => cluster.black_hole(broker).map(Some),
        Command::Partition { a, b, one_way: false } => cluster.partition(a, b).map(Some),
        Command::Partition { a, b, one_way: true } => cluster.partition_one_way(a, b).map(Some),
        Command::PartitionClients { broker } => cluster.partition_clients(broker).map(Some),
        Command::Delay { broker, ms } => cluster.delay(broker, millis(ms)).map(Some),
        Command::Throttle { broker, bytes_per_second } => {
            cluster.throttle(broker, bytes_per_second).map(Some)
        }
        Command::DiskFull { broker } => cluster.disk_full(broker).map(Some),
        Command::FsyncFails { broker } => cluster.fsync_fails(broker).map(Some),
        Command::SlowDisk { broker, ms } => cluster.slow_disk(broker, millis(ms)).map(Some),
        Command::ClockSkew { broker, ms } => cluster.clock_skew(broker, ms).map(Some),
        Command::Intercept { api, action, client_id, broker, times } => {
            let mut intercept = Intercept::on(intercepted_api(&api)?);
            if let Some(id) = client_id {
                intercept = intercept.client_id(id);
            }
            if let Some(id) = broker {
                intercept = intercept.broker(id);
            }
            if let Some(times) = times {
                intercept = intercept.times(times);
            }
            let action = match ActionArg::parse(&action)? {
                ActionArg::Error(code) => InterceptAction::error(code),
                ActionArg::Delay(ms) => InterceptAction::delay(millis(ms)),
                ActionArg::LoseRequest => InterceptAction::lose_request(),
                ActionArg::LoseResponse => InterceptAction::lose_response(),
                ActionArg::Disconnect => InterceptAction::disconnect(),
            };
            cluster.intercept(intercept, action).map(Some)
        }
    };
    done.map_err(|error| error.to_string())
}

fn status(cluster: &EmbeddedCluster) -> Vec<ReportedBroker> {
    let brokers = cluster.status().into_iter().map(|broker| ReportedBroker {
        broker: broker.id,
        address: broker.bootstrap,
        state: broker.state.to_string(),
        controller: broker.is_controller,
        leads: broker.leads,
        failed_disk: broker.has_failed_disk,
        faults: broker.faults,
    });
    brokers.collect()
}
