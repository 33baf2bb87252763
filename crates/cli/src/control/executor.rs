//! [`Executor`]: runs the commands of the control protocol, and ends faults after their time.

use std::sync::{Arc, Weak};
use std::time::Duration;

use milena_broker::config::FsyncPolicy;
use milena_broker::scenario::Scenario;
use milena_broker::status::BrokerState;
use milena_broker::{ClusterError, EmbeddedCluster};
use milena_control::{
    BegunFault, ClusterStatus, Command, ControlError, ControlErrorKind, ReportedBroker,
    ReportedClient, ReportedPartition, WatchedCluster,
};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::Instant;

use super::faults::{apply, control_error};
use super::journal::{FaultJournal, now_ms};
use super::records;

/// `watch` reports at most this many partitions.
const MAX_WATCHED_PARTITIONS: i32 = 100;
/// The default of `timeout_ms` for waits.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// Longer durations are clamped to this value, because adding them to the current time could
/// overflow.
const MAX_DURATION: Duration = Duration::from_hours(24 * 365);
/// The hint for `fsync-fails` if the brokers do not use fsync.
const NO_FSYNC: &str = "the brokers run with --fsync os, which never syncs before it \
    acknowledges: the fault shows only when a segment is full or a broker stops; start them with \
    --fsync every-batch, or interval=MS, to see it";

/// The fields of a successful response, as an object.
pub(super) type ControlResult = Result<Value, ControlError>;

/// Runs commands on a cluster. Only a running command keeps the cluster alive.
pub(crate) struct Executor {
    cluster: Weak<EmbeddedCluster>,
    fsync: FsyncPolicy,
    journal: Mutex<FaultJournal>,
    /// Has a receiver for each fault that is being applied, and so is not in the journal yet.
    /// Applying a fault can take a while, for example for a clean shutdown.
    beginning_faults: watch::Sender<()>,
}

impl Executor {
    pub(crate) fn new(cluster: &Arc<EmbeddedCluster>, fsync: FsyncPolicy) -> Arc<Self> {
        Arc::new(Self {
            cluster: Arc::downgrade(cluster),
            fsync,
            journal: Mutex::default(),
            beginning_faults: watch::Sender::new(()),
        })
    }

    pub(super) fn cluster(&self) -> Result<Arc<EmbeddedCluster>, ControlError> {
        self.cluster.upgrade().ok_or_else(|| ControlError::failed("the cluster has ended"))
    }

    /// Runs a command. With `for_ms`, its fault ends after that time.
    pub(super) async fn execute(
        self: Arc<Self>,
        command: Command,
        for_ms: Option<u64>,
    ) -> ControlResult {
        let cluster = &*self.cluster()?;
        match command {
            Command::Status {} => {
                let faults = self.journal.lock().faults();
                Ok(json!(ClusterStatus { brokers: brokers(cluster), faults }))
            }
            Command::Play { ref scenario, ref topic, seed, hold_ms, timeout_ms } => {
                let scenario = scenario
                    .parse::<Scenario>()
                    .map_err(|error| ControlError::invalid(error.to_string()))?;
                let mut play = cluster.play(scenario, topic.as_deref());
                if let Some(seed) = seed {
                    play = play.seed(seed);
                }
                if let Some(ms) = hold_ms {
                    play = play.hold(duration(ms));
                }
                if let Some(ms) = timeout_ms {
                    play = play.timeout(duration(ms));
                }

                self.journal.lock().check_room()?;
                cluster.reset_client_silences();
                let (handle, mut cancelled) = self.journal.lock().begin_scenario(command.clone());
                let played = tokio::select! {
                    played = play => played.map_err(control_error),
                    _ = cancelled.changed() => {
                        let reason = "the test has ended before its scenario";
                        Err(ControlError::new(ControlErrorKind::Cancelled, reason))
                    }
                };

                self.journal.lock().mark_ended(handle);
                Ok(json!(played?))
            }
            Command::BeginTest {} => {
                self.journal.lock().begin_test();
                Ok(json!({}))
            }
            Command::EndTest {} => self.end_test(cluster).await.map(|()| json!({})),
            Command::Report { expect_keys, exactly_once, max_stall_ms } => {
                report(cluster, &expect_keys, exactly_once, max_stall_ms).await
            }
            Command::End { fault } => {
                self.end_fault(fault).await?;
                Ok(json!({ "hits": self.journal.lock().hits(fault) }))
            }
            Command::Restart { .. }
            | Command::Resume { .. }
            | Command::Join { .. }
            | Command::Heal { .. } => {
                self.remedy(cluster, &command).await?;
                self.restart_due_brokers().await.map(|()| json!({}))
            }
            Command::WaitForLeader { topic, partition, other_than, in_sync, timeout_ms } => {
                wait_for_leader(
                    cluster,
                    &topic,
                    partition,
                    other_than,
                    in_sync,
                    timeout(timeout_ms),
                )
                .await
            }
            fault if fault.is_fault() => self.begin_fault(cluster, fault, for_ms).await,
            other => call(cluster, other).await.map_err(control_error),
        }
    }

    async fn begin_fault(
        self: &Arc<Self>,
        cluster: &EmbeddedCluster,
        command: Command,
        for_ms: Option<u64>,
    ) -> ControlResult {
        self.journal.lock().check_room()?;
        let _beginning = self.beginning_faults.subscribe();
        let began_at = now_ms();
        let guard = apply(cluster, &command).await?;

        let needs_fsync_hint =
            self.fsync == FsyncPolicy::Os && matches!(command, Command::FsyncFails { .. });
        cluster.reset_client_silences();
        let fault = self.journal.lock().begin(command, guard, began_at, for_ms);

        if let Some(millis) = for_ms {
            tokio::spawn(Arc::clone(self).end_later(fault, duration(millis)));
        }
        Ok(json!(BegunFault { fault, note: needs_fsync_hint.then(|| NO_FSYNC.to_owned()) }))
    }

    async fn end_later(self: Arc<Self>, handle: u64, delay: Duration) {
        tokio::time::sleep(delay).await;
        // Retry, because ending a kill restarts the broker, and that fails while the broker has
        // certain other faults, such as a broken disk.
        while self.cluster.strong_count() > 0
            && let Err(error) = self.end_fault(handle).await
        {
            tracing::debug!(%error, "cannot end a fault yet");
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    async fn end_fault(&self, handle: u64) -> Result<(), ControlError> {
        let Some(remedy) = self.journal.lock().end(handle)? else {
            return self.restart_due_brokers().await;
        };
        self.remedy(&*self.cluster()?, &remedy).await
    }

    async fn end_test(&self, cluster: &EmbeddedCluster) -> Result<(), ControlError> {
        // A test can time out while its last fault is still being applied. Wait until that fault is
        // in the journal, so that it ends too. The wait is limited, because other faults may block
        // it, and they must end in any case.
        if !self.beginning_faults.is_closed() {
            let _ = tokio::time::timeout(WAIT_TIMEOUT, self.beginning_faults.closed()).await;
        }

        let Some(cleanup) = self.journal.lock().end_test() else { return Ok(()) };

        // Cancel the scenarios, and wait until they have stopped.
        for scenario in &cleanup.scenarios {
            scenario.send_replace(());
            scenario.closed().await;
        }

        // If one fault cannot end, still end the others. Try a second time after an error: if the
        // fault's timer or a scenario has ended it meanwhile, that attempt succeeds.
        let mut outcome = Ok(());
        for handle in cleanup.faults {
            if self.end_fault(handle).await.is_err() {
                outcome = outcome.and(self.end_fault(handle).await);
            }
        }
        outcome?;

        if !cleanup.scenarios.is_empty() {
            self.revive_brokers(cluster).await?;
        }

        // With a fault from before the test, such as a killed broker, the cluster may never
        // recover, so do not wait for it.
        if self.journal.lock().has_active(|_| true) {
            return Ok(());
        }

        let what = "the cluster to recover from the faults of the test";
        cluster.wait(what, EmbeddedCluster::is_recovered).await.map_err(control_error)
    }

    /// Restarts and resumes the brokers that a cancelled scenario has left down or paused. A broker
    /// that is in this state because of an active fault stays as it is.
    async fn revive_brokers(&self, cluster: &EmbeddedCluster) -> Result<(), ControlError> {
        for broker in cluster.status() {
            let remedy = match broker.state {
                BrokerState::Down => Command::Restart { broker: broker.id },
                BrokerState::Paused => Command::Resume { broker: broker.id },
                _ => continue,
            };
            if !self.journal.lock().has_fault_ended_by(&remedy) {
                self.remedy(cluster, &remedy).await?;
            }
        }
        Ok(())
    }

    async fn restart_due_brokers(&self) -> Result<(), ControlError> {
        let restarts = self.journal.lock().take_due_restarts();
        for restart in restarts {
            self.remedy(&*self.cluster()?, &restart).await?;
        }
        Ok(())
    }

    /// Applies a command that ends faults, such as `restart` or `heal`, and marks them as ended.
    async fn remedy(
        &self,
        cluster: &EmbeddedCluster,
        command: &Command,
    ) -> Result<(), ControlError> {
        let applied = apply(cluster, command).await;

        // A scenario may have restarted the broker. The `kill` fault has then ended, even though
        // our own restart fails.
        let is_running =
            matches!(command, Command::Restart { broker } if cluster.running().contains(broker));
        if applied.is_ok() || is_running {
            self.journal.lock().end_by(command);
        }
        applied.map(drop)
    }

    /// Returns a value that changes with the faults, and with the leaders and ISRs of `topic`.
    pub(super) fn fingerprint(
        &self,
        topic: &str,
    ) -> Result<(u64, Vec<ReportedPartition>), ControlError> {
        let partitions = watched_partitions(&*self.cluster()?, topic);
        Ok((self.journal.lock().version(), partitions))
    }

    /// Returns a line of `watch`.
    pub(super) fn snapshot(&self, topic: &str) -> Result<WatchedCluster, ControlError> {
        let cluster = self.cluster()?;
        let faults = self.journal.lock().faults();
        Ok(WatchedCluster {
            at: now_ms(),
            brokers: brokers(&cluster),
            faults,
            partitions: watched_partitions(&cluster, topic),
            clients: clients(&cluster),
        })
    }
}

/// Runs a command that is one call of the library.
async fn call(cluster: &EmbeddedCluster, command: Command) -> Result<Value, ClusterError> {
    Ok(match command {
        Command::Scenarios {} => {
            let row = |scenario: Scenario| {
                let description = scenario.description();
                json!({ "name": scenario.name(), "description": description })
            };
            json!({ "scenarios": Scenario::ALL.map(row) })
        }
        Command::StartJournal {} => {
            cluster.start_journal();
            json!({})
        }
        Command::ExpireClient { client_id } => {
            json!({ "members": cluster.expire_client(&client_id).await? })
        }
        Command::CreateTopic { topic, partitions, replicas, settings } => {
            let settings: Vec<_> =
                settings.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
            // −1 stands for the broker's default.
            cluster
                .create_topic_with(
                    &topic,
                    partitions.unwrap_or(-1),
                    replicas.unwrap_or(-1),
                    &settings,
                )
                .await?;
            json!({})
        }
        Command::DeleteTopic { topic } => {
            cluster.delete_topic(&topic).await?;
            json!({})
        }
        Command::Leaders { topic } => {
            let count = cluster
                .partition_count(&topic)
                .ok_or_else(|| ClusterError::UnknownTopic(topic.clone()))?;
            json!({ "partitions": partitions(cluster, &topic, count) })
        }
        Command::Produce { topic, records } => records::produce(cluster, &topic, records).await?,
        Command::Records { topic, uncommitted: true } => {
            records::to_result(&cluster.records(&topic).await?)
        }
        Command::Records { topic, uncommitted: false } => {
            records::to_result(&cluster.committed_records(&topic).await?)
        }
        Command::Groups {} => json!({ "groups": cluster.groups().await? }),
        Command::Group { group } => json!({ "group": cluster.group(&group).await? }),
        Command::Clients {} => json!({ "clients": clients(cluster) }),
        Command::Metrics {} => json!({ "text": cluster.metrics().await.to_prometheus() }),
        Command::WaitForRecords { topic, count, timeout_ms } => records::to_result(
            &cluster.wait_for_records(&topic, count).timeout(timeout(timeout_ms)).await?,
        ),
        Command::WaitForGroup { group, members, caught_up, timeout_ms } => {
            let mut wait = cluster.wait_for_group(&group).timeout(timeout(timeout_ms));
            if let Some(count) = members {
                wait = wait.members(count);
            }
            if caught_up {
                wait = wait.caught_up();
            }
            json!({ "group": wait.await? })
        }
        other => unreachable!("the session or `execute` runs {other:?}"),
    })
}

async fn report(
    cluster: &EmbeddedCluster,
    expect_keys: &[String],
    is_exactly_once: bool,
    max_stall_ms: Option<u64>,
) -> ControlResult {
    let mut request = cluster.report();
    for pair in expect_keys {
        let expected = || {
            ControlError::invalid(format!(
                "expected two topics, such as orders:invoices, not `{pair}`"
            ))
        };
        let (input, output) = pair.split_once(':').ok_or_else(expected)?;
        request = request.expect_keys(input, output);
    }

    if is_exactly_once {
        request = request.exactly_once();
    }
    if let Some(ms) = max_stall_ms {
        request = request.max_stall(duration(ms));
    }

    let report = request.await.map_err(control_error)?;
    Ok(json!({ "is_clean": report.is_clean(), "text": report.to_string(), "report": report }))
}

async fn wait_for_leader(
    cluster: &EmbeddedCluster,
    topic: &str,
    id: i32,
    other_than: Option<i32>,
    in_sync: Option<usize>,
    timeout: Duration,
) -> ControlResult {
    let deadline = Instant::now() + timeout;
    loop {
        // The controller keeps a killed broker as leader and in the ISR until its session expires,
        // or until it notices the restart. So also check which brokers have joined, and do that
        // first, or the leader could be from before the join.
        let joined = cluster.status().into_iter().filter(|broker| broker.has_joined);
        let running: Vec<i32> = joined.map(|broker| broker.id).collect();
        let found = partition(cluster, topic, id);
        let is_down = |broker: &&i32| !running.contains(broker);
        let down: Vec<_> = found.isr.iter().filter(is_down).collect();

        let has_running_leader = found.leader.is_some_and(|leader| running.contains(&leader));
        let has_wanted_isr =
            in_sync.is_none_or(|count| found.isr.len() == count && down.is_empty());
        if has_running_leader && found.leader != other_than && has_wanted_isr {
            return Ok(json!(found));
        }

        if Instant::now() >= deadline {
            let wanted = [
                other_than.map(|broker| format!(" other than broker {broker}")),
                in_sync.map(|count| format!(" with {count} in-sync replicas")),
            ];
            let state = match (cluster.partition_count(topic), found.leader) {
                (None, _) => "the topic does not exist".to_owned(),
                (Some(count), _) if !(0..count).contains(&id) => {
                    format!("the topic has {count} partitions")
                }
                (_, None) => "it has no leader".to_owned(),
                _ if !down.is_empty() => format!("its in-sync replicas {down:?} are down"),
                (_, Some(leader)) => {
                    format!("broker {leader} leads it, and {:?} are in sync", found.isr)
                }
            };

            let wanted: String = wanted.into_iter().flatten().collect();
            let reason = format!(
                "timed out after {timeout:?} waiting for a leader of {topic}-{id}{wanted}: {state}"
            );
            return Err(ControlError::new(ControlErrorKind::TimedOut, reason));
        }

        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn duration(millis: u64) -> Duration {
    Duration::from_millis(millis).min(MAX_DURATION)
}

fn timeout(timeout_ms: Option<u64>) -> Duration {
    timeout_ms.map_or(WAIT_TIMEOUT, duration)
}

fn partition(cluster: &EmbeddedCluster, topic: &str, id: i32) -> ReportedPartition {
    ReportedPartition { leader: cluster.leader(topic, id), isr: cluster.isr(topic, id) }
}

fn partitions(cluster: &EmbeddedCluster, topic: &str, count: i32) -> Vec<ReportedPartition> {
    (0..count).map(|id| partition(cluster, topic, id)).collect()
}

fn watched_partitions(cluster: &EmbeddedCluster, topic: &str) -> Vec<ReportedPartition> {
    let count = cluster.partition_count(topic).unwrap_or(0).min(MAX_WATCHED_PARTITIONS);
    partitions(cluster, topic, count)
}

fn clients(cluster: &EmbeddedCluster) -> Vec<ReportedClient> {
    let millis = |time: Duration| time.as_secs_f64() * 1e3;
    let clients = cluster.clients().into_iter().map(|client| ReportedClient {
        client_id: client.client_id,
        library: client.library,
        records: client.records,
        silence_ms: client.partition_silence.map(millis),
        total_silence_ms: client.total_silence.map(millis),
    });
    clients.collect()
}

fn brokers(cluster: &EmbeddedCluster) -> Vec<ReportedBroker> {
    let brokers = cluster.status().into_iter().map(|broker| ReportedBroker {
        broker: broker.id,
        address: broker.bootstrap,
        state: broker.state.to_string(),
        controller: broker.is_controller,
        leader_count: broker.leader_count,
        failed_disk: broker.has_failed_disk,
        black_hole: broker.is_in_black_hole,
        faults: broker.faults,
    });
    brokers.collect()
}
