//! One round: faults, recovery, and the checks.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use milena::{Admin, Producer};
use milena_broker::EmbeddedCluster;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::Error;
use super::availability::{FaultRegister, Probe};
use super::faults::FaultInjector;
use super::records::{self, LIMIT, Sent, Totals};

const BROKERS: i32 = 3;
const PARTITIONS: i32 = 4;
const PRODUCERS: u32 = 2;
/// Partitions with one replica each. They have more files than brokers keep open in a process that may open 600.
const PROBE_PARTITIONS: i32 = 90;

/// Starts the cluster for all rounds. `idle_partitions` get no records, but each has three replicas.
pub(crate) async fn start_cluster(
    folder: &Path,
    idle_partitions: i32,
) -> Result<Arc<EmbeddedCluster>, Error> {
    let builder = EmbeddedCluster::builder().brokers(BROKERS).data_dir(folder);
    let builder = builder.configure(|config| config.replica_lag_time_max = Duration::from_secs(2));
    let cluster = builder.start().await?;
    if idle_partitions > 0 {
        cluster.create_topic("idle", idle_partitions, 3).await?;
    }
    Ok(Arc::new(cluster))
}

/// What happens in a round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Round {
    /// Names the topics.
    pub(crate) number: u64,
    pub(crate) seed: u64,
    /// How long brokers, disks and networks get random faults.
    pub(crate) faults_for: Duration,
    /// How long the disk of one broker hangs before that, while the others have no fault.
    pub(crate) disk_hangs_for: Duration,
    /// How soon a broker without a fault must acknowledge a record. Shorter than `disk_hangs_for`, or the probes would not see a
    /// broker that waits for the disk of another one.
    pub(crate) served_within: Duration,
}

impl Round {
    /// Runs the round. Returns also the last error of each producer whose records failed, which is allowed.
    ///
    /// # Errors
    /// When an acknowledged record is missing or out of order, replicas differ, or a broker without a fault does not serve.
    pub(crate) async fn run(
        self,
        cluster: &Arc<EmbeddedCluster>,
        folder: &Path,
    ) -> Result<(Totals, Vec<String>), Error> {
        let topic = format!("round-{}", self.number);
        let probe_topic = format!("probe-{}", self.number);
        cluster.create_topic_with(&topic, PARTITIONS, 3, &[("min.insync.replicas", "2")]).await?;
        cluster.create_topic(&probe_topic, PROBE_PARTITIONS, 1).await?;
        let (stop_sending, no_more_records) = watch::channel(false);
        let (mut senders, mut producers) = (JoinSet::new(), Vec::new());
        for id in 0..PRODUCERS {
            let producer = Producer::builder(cluster.bootstrap()).set("delivery.timeout.ms", "170000");
            let producer = Arc::new(producer.build()?);
            producers.push(producer.clone());
            for partition in 0..PARTITIONS {
                let (producer, topic, stop) = (producer.clone(), topic.clone(), no_more_records.clone());
                senders.spawn(async move {
                    let sent = records::send(producer, id, topic, partition, stop).await;
                    (id, partition, sent)
                });
            }
        }

        let mut totals = self.inject_faults(cluster, &probe_topic).await?;
        stop_sending.send_replace(true);
        let mut sent: BTreeMap<i32, BTreeMap<u32, Sent>> = BTreeMap::new();
        let mut failures = Vec::new();
        while let Some(ended) = senders.join_next().await {
            let (id, partition, of_one) = ended?;
            let of_one = of_one?;
            totals += of_one.totals();
            if let Some(error) = of_one.last_error() {
                failures.push(format!("{topic}-{partition}, producer {id}: {error}"));
            }
            sent.entry(partition).or_default().insert(id, of_one);
        }
        for producer in producers {
            let _ = producer.close(LIMIT).await;
        }

        for (partition, sent) in &sent {
            let whole = |cluster: &EmbeddedCluster| cluster.isr(&topic, *partition).len() == 3;
            cluster.wait(&format!("a full ISR of {topic}-{partition}"), whole).await?;
            totals.read += records::check(&cluster.bootstrap(), &topic, *partition, sent).await?;
            compare_replicas(folder, &topic, *partition)?;
        }
        let admin = Admin::builder(cluster.bootstrap()).build()?;
        admin.delete_topics([&topic, &probe_topic]).await?.all()?;
        admin.close().await;
        Ok((totals, failures))
    }

    /// Injects the faults of the round, while probes check the brokers that have none.
    async fn inject_faults(self, cluster: &Arc<EmbeddedCluster>, probe_topic: &str) -> Result<Totals, Error> {
        let register = Arc::new(FaultRegister::default());
        let probe = Probe {
            producer: Arc::new(Producer::builder(cluster.bootstrap()).build()?),
            topic: probe_topic.to_owned(),
            faults: register.clone(),
            served_within: self.served_within,
        };
        let (stop, stopped) = watch::channel(false);
        let mut probes = JoinSet::new();
        for broker in cluster.broker_ids() {
            probes.spawn(probe.clone().run(cluster.clone(), broker, stopped.clone()));
        }
        let seed = self.seed ^ (self.number << 32);
        let injector =
            FaultInjector { cluster: cluster.clone(), register, disk_hangs_for: self.disk_hangs_for };
        let brokers = cluster.broker_ids();
        injector.hang_disk(brokers[usize::try_from(seed)? % brokers.len()]).await?;
        let outages = tokio::spawn(injector.clone().cause_outages(seed, stopped.clone()));
        let degradations = tokio::spawn(injector.degrade(seed ^ 1, stopped));
        sleep(self.faults_for).await;
        stop.send_replace(true);
        let mut totals = Totals { faults: 1 + outages.await?? + degradations.await??, ..Totals::default() };
        while let Some(probed) = probes.join_next().await {
            totals.probes += probed??;
        }
        let _ = probe.producer.close(LIMIT).await;
        Ok(totals)
    }
}

/// Compares the replicas byte for byte: followers must store the leader's batches unchanged.
fn compare_replicas(folder: &Path, topic: &str, partition: i32) -> Result<(), Error> {
    let mut first: Option<Vec<u8>> = None;
    for id in 1..=BROKERS {
        let replica = folder.join(format!("broker-{id}/logs/{topic}-{partition}"));
        let log = whole_log(&replica)?;
        match &first {
            None => first = Some(log),
            Some(first) if *first == log => {}
            Some(first) => {
                let at = first.iter().zip(&log).position(|(one, other)| one != other);
                let (one, other) = (first.len(), log.len());
                return Err(format!(
                    "{topic}-{partition}: brokers 1 ({one} B) and {id} ({other} B) differ at {at:?}"
                )
                .into());
            }
        }
    }
    Ok(())
}

fn whole_log(replica: &Path) -> Result<Vec<u8>, Error> {
    let entries = std::fs::read_dir(replica)?.collect::<Result<Vec<_>, _>>()?;
    let is_log = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "log");
    let mut segments: Vec<PathBuf> = entries.into_iter().map(|entry| entry.path()).filter(is_log).collect();
    segments.sort();
    let mut log = Vec::new();
    for segment in segments {
        log.extend(std::fs::read(segment)?);
    }
    Ok(log)
}
