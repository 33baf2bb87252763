//! [`Cluster`]: the real Kafka of a venue, with its topics and faults.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use milena::admin::{
    ConfigAlteration, ConfigResource, ElectionType, NewPartitions, NewTopic, QuotaAlteration,
    QuotaEntity,
};
use milena::{Admin, TopicPartition};
use milena_interop::RealKafka;
use tokio::runtime::Handle;

use super::world::{BrokerFault, ClusterKind, TopicLayout, split_settings};

const TIMEOUT: Duration = Duration::from_secs(180);
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Longer than broker.session.timeout.ms, so that the controller elects other leaders.
const DOWNTIME: Duration = Duration::from_secs(15);
const INTERNAL_TOPICS: [&str; 2] = ["__consumer_offsets", "__transaction_state"];

const SETTINGS: &str = "auto.create.topics.enable=false auto.leader.rebalance.enable=false \
    offsets.topic.num.partitions=1 transaction.state.log.num.partitions=1 \
    group.consumer.min.session.timeout.ms=10000 group.consumer.session.timeout.ms=10000 \
    group.consumer.min.heartbeat.interval.ms=1000 group.consumer.heartbeat.interval.ms=1000 \
    producer.id.expiration.check.interval.ms=500 \
    transaction.abort.timed.out.transaction.cleanup.interval.ms=1000 num.network.threads=2 \
    num.io.threads=4 log.cleaner.dedupe.buffer.size=4000000";
const STRICT_SETTINGS: &str = "socket.request.max.bytes=1048576 producer.id.expiration.ms=2000 \
    transactional.id.expiration.ms=6000 \
    transaction.remove.expired.transaction.cleanup.interval.ms=1000";

pub(super) struct Cluster {
    kafka: RealKafka,
    admin: Admin,
    runtime: Handle,
}

/// Lets several runs meet the same fault of a broker.
#[derive(Default)]
pub(super) struct FaultBarrier {
    pub(super) arrived_runs: AtomicUsize,
    pub(super) began_at: OnceLock<Instant>,
    pub(super) is_over: AtomicBool,
}

impl Cluster {
    pub(super) fn start(cluster_kind: ClusterKind, runtime: Handle) -> Result<Self> {
        let (brokers, further) = match cluster_kind {
            ClusterKind::Faulty(_) | ClusterKind::ThreeBrokers => (3, ""),
            ClusterKind::OneBroker => (1, ""),
            ClusterKind::Strict => (1, STRICT_SETTINGS),
        };
        let settings = split_settings(SETTINGS).chain(split_settings(further));
        let builder = RealKafka::builder().brokers(brokers);
        let kafka =
            settings.fold(builder, |builder, (key, value)| builder.property(key, value)).start()?;
        let admin = Admin::builder(kafka.bootstrap().as_str()).timeout(TIMEOUT).build()?;
        let cluster = Self { kafka, admin, runtime };
        for topic in INTERNAL_TOPICS {
            let layout = TopicLayout {
                partitions: 1,
                replicas: brokers.try_into()?,
                settings: "cleanup.policy=compact",
            };
            cluster.create_topic(topic, layout)?;
        }
        Ok(cluster)
    }

    pub(super) fn bootstrap(&self) -> String {
        self.kafka.bootstrap()
    }

    fn call<T>(&self, request: impl IntoFuture<Output = milena::Result<T>>) -> Result<T> {
        Ok(self.runtime.block_on(request.into_future())?)
    }

    /// Partition 0 starts at broker `1 + shift`, and each further partition at the next broker.
    fn replicas(&self, layout: TopicLayout, shift: i32) -> Vec<Vec<i32>> {
        let brokers = self.kafka.brokers() as i32;
        let of_partition =
            |first| (first..first + layout.replicas).map(|at| 1 + at % brokers).collect();
        (shift..shift + layout.partitions).map(of_partition).collect()
    }

    pub(super) fn create_topic(&self, name: &str, layout: TopicLayout) -> Result<()> {
        let topic = NewTopic::new(name).assignments(self.replicas(layout, 0));
        self.call(
            self.admin
                .create_topic(topic.configs(split_settings(layout.settings)))
                .wait_for_leaders(),
        )?;
        Ok(())
    }

    pub(super) fn delete_topic(&self, name: &str) -> Result<()> {
        Ok(self.call(self.admin.delete_topics([name]))?.one()?)
    }

    pub(super) fn grow_topic(&self, name: &str, partitions: i32) -> Result<()> {
        Ok(self
            .call(self.admin.create_partitions([NewPartitions::new(name, partitions)]))?
            .one()?)
    }

    pub(super) fn move_partitions(
        &self,
        name: &str,
        layout: TopicLayout,
        shift: i32,
    ) -> Result<()> {
        let targets = (0..).zip(self.replicas(layout, shift));
        let targets = targets
            .map(|(partition, replicas)| (TopicPartition::new(name, partition), Some(replicas)));
        self.call(self.admin.alter_partition_reassignments(targets))?.all()?;
        Ok(())
    }

    pub(super) fn set_topic_config(&self, name: &str, key: &str, value: &str) -> Result<()> {
        let alteration = ConfigAlteration::new(ConfigResource::topic(name)).set(key, value);
        Ok(self.call(self.admin.incremental_alter_configs([alteration]))?.one()?)
    }

    pub(super) fn set_quota(&self, client_id: &str, key: &str, value: f64) -> Result<()> {
        let alteration =
            QuotaAlteration::new(QuotaEntity::new().client_id(client_id)).set(key, value);
        Ok(self.call(self.admin.alter_client_quotas([alteration]))?.one()?)
    }

    /// Returns the sum of the committed offsets of a group, or `None` if its coordinator is not
    /// available.
    pub(super) fn committed_records(&self, group: &str) -> Option<i64> {
        let offsets =
            self.call(self.admin.list_group_offsets([group]).timeout(DOWNTIME)).ok()?.one().ok()?;
        Some(offsets.values().map(|committed| committed.offset).sum())
    }

    /// Waits for `runs` at the barrier, and plays the fault. Returns when all replicas are in sync,
    /// and broker 1 is the coordinator again.
    pub(super) fn play_fault(
        &self,
        fault: BrokerFault,
        barrier: &FaultBarrier,
        runs: usize,
    ) -> Result<()> {
        // A run that has stalled does not arrive, and a slow one arrives too late. Each reports
        // that itself.
        _ = wait_until(|| Ok(barrier.arrived_runs.load(Ordering::Relaxed) == runs));
        let began_at = barrier.began_at.get_or_init(Instant::now);
        eprintln!("{fault:?} of a broker: {:?} of {runs} runs are ready", barrier.arrived_runs);
        let played =
            self.interrupt_brokers(fault).and_then(|()| wait_until(|| self.restore_leaders()));
        eprintln!("{fault:?} of a broker: over after {} s", began_at.elapsed().as_secs());
        barrier.is_over.store(true, Ordering::Relaxed);
        played.context("the cluster did not recover")
    }

    fn interrupt_brokers(&self, fault: BrokerFault) -> Result<()> {
        match fault {
            BrokerFault::Restart => self.kafka.stop(1).and_then(|()| self.kafka.start(1)),
            BrokerFault::Kill => {
                self.kafka.kill(1)?;
                sleep(DOWNTIME);
                self.kafka.start(1)
            }
            BrokerFault::Freeze => {
                self.kafka.pause(1)?;
                sleep(DOWNTIME);
                self.kafka.resume(1)
            }
            BrokerFault::KillAll => {
                (1..=3).try_for_each(|id| self.kafka.kill(id))?;
                thread::scope(|scope| {
                    let starts = [1, 2, 3].map(|id| scope.spawn(move || self.kafka.start(id)));
                    starts
                        .into_iter()
                        .try_for_each(|start| start.join().expect("a start does not panic"))
                })
            }
        }
    }

    /// Returns whether broker 1 is the coordinator, with all replicas in sync. The elections also
    /// move the leaders of the worlds back.
    fn restore_leaders(&self) -> Result<bool> {
        _ = self.call(self.admin.elect_all_leaders(ElectionType::Preferred))?;
        let topics = self.call(self.admin.describe_topics(INTERNAL_TOPICS))?.all()?;
        let mut partitions = topics.iter().flat_map(|topic| &topic.partitions);
        Ok(partitions.all(|partition| partition.leader == Some(1) && partition.isr.len() == 3))
    }
}

fn wait_until(is_done: impl Fn() -> Result<bool>) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match is_done() {
            Ok(true) => return Ok(()),
            last if Instant::now() > deadline => bail!("timed out after {TIMEOUT:?}: {last:?}"),
            _ => sleep(CHECK_INTERVAL),
        }
    }
}
