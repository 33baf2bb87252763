//! [`Plan`]: the cluster, the clients and the times of a run, determined by the seed.

pub(crate) mod clients;
pub(crate) mod cluster;
pub(crate) mod consumer_settings;
mod consumers;
pub(crate) mod coordinator;
mod faults;
mod links;
mod processors;
pub(crate) mod producers;
mod programs;
mod share_groups;
mod transactions;

use std::ops::Range;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_storage::FsyncPolicy;

use self::producers::MANY_WAITERS;
use crate::choices::SeedChoices;
use crate::defect::Defect;
use crate::network::CLIENT_PORT;
use crate::worlds::WorldKind;

pub use crate::history::TOPIC;
pub use cluster::ClusterPlan;
pub(crate) use consumers::SUBSCRIPTIONS;
pub use consumers::{
    CommitStyle, ConsumerPlan, ConsumersPlan, ReadStyle, SIDE_TOPIC, Selection, SideTopic,
    UsagePattern,
};
pub use coordinator::{CoordinatorPlan, Protocols};
pub use faults::FaultKind;
pub use processors::{BatchPlan, DatabasePlan, ProcessorPlan};
pub use producers::{Placement, ProducerPlan, ProducerUsage, RecordKinds, SendStyle, SurgePlan};
pub use programs::ProgramPlan;
pub use share_groups::SharePlan;
pub(crate) use share_groups::{DEAD_LETTERS, SHARE_GROUP};
pub use transactions::{LEDGER, OUTPUT, TransactionPlan};
pub(crate) use transactions::{
    OWN_BATCH_BYTES_MAX, OWN_PARTITIONS, PROCESSOR_GROUP, RENEWAL_INTERVAL,
};

pub(crate) const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

pub(crate) const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// The difference between the ids of a broker and its replacement.
const SPARE_IDS: i32 = 10;
/// How many partitions the topic may get in addition.
const GROWS_BY: i32 = 2;

/// The programs that read the topic. Each run has producers too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Workload {
    /// Consumers without a group.
    Consumers,
    /// The members of a consumer group.
    Group,
    /// Processors that copy the topic in transactions.
    Transactions,
    /// The workers of a share group.
    ShareGroup,
}

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The features and settings that the seed turns on.
    pub choices: SeedChoices,
    /// The programs that read the topic.
    pub workload: Workload,
    /// Whether the run may have faults of any kind.
    pub has_faults: bool,
    /// The kinds of faults of the cluster.
    pub faults: Vec<FaultKind>,
    /// The settings of the brokers and of the topic.
    pub cluster: ClusterPlan,
    /// The ids of the brokers.
    pub brokers: Vec<i32>,
    /// The difference between the ids of a broker and its replacement. 0 if there are no
    /// replacements.
    pub spare_ids: i32,
    /// The initial number of partitions.
    pub partitions: i32,
    /// The maximum number of partitions.
    pub partitions_max: i32,
    /// The brokers' default of `min.insync.replicas`, unless `cluster` has another one.
    pub min_in_sync: usize,
    /// When brokers call fsync. Only with [`FsyncPolicy::EveryBatch`] do records survive a power
    /// failure.
    pub fsync: FsyncPolicy,
    /// `broker.session.timeout.ms`.
    pub session_timeout: Duration,
    /// `replica.lag.time.max.ms`.
    pub lag_time_max: Duration,
    /// The minimum and maximum delay of a packet.
    pub latency: (Duration, Duration),
    /// The maximum delay of a disk operation.
    pub disk: Duration,
    /// The producers.
    pub producers: Vec<ProducerPlan>,
    /// The programs that read the topic, alone or in a consumer group.
    pub consumers: ConsumersPlan,
    /// The programs with transactions, if the run has some.
    pub transactions: Option<TransactionPlan>,
    /// The share group, if the run has one.
    pub share: Option<SharePlan>,
    /// An intentional error in all brokers.
    pub defect: Option<Defect>,
    /// The duration of the faults.
    pub faults_for: Duration,
}

impl Plan {
    /// Creates a random cluster with clients.
    pub fn random(choices: SeedChoices) -> Self {
        use Workload::{Consumers, Group, ShareGroup, Transactions};
        let workloads: &[_] = match choices.world() {
            WorldKind::LoadingCoordinator => {
                &[Group, Group, Transactions, Transactions, ShareGroup]
            }
            // Only the caller can turn this choice on here. A seed draws it after its workload.
            _ if choices.has(MANY_WAITERS, 0) => &[Consumers],
            _ => &[
                Consumers,
                Consumers,
                Consumers,
                Group,
                Group,
                Transactions,
                Transactions,
                ShareGroup,
            ],
        };
        let workload = choices.pick("workload", workloads);
        let mut plan = Self::with_consumers(choices, workload);
        match workload {
            Consumers => {}
            Group => plan.add_group(),
            Transactions => plan.add_transactions(),
            ShareGroup => plan.add_share_group(),
        }
        plan.faults_for = match plan.choices.world() {
            // Long enough to tell a quick recovery from one that waits for the host to return.
            WorldKind::Failover => secs(22),
            // Long enough for a group to form, to replace a member or a coordinator twice, and to
            // work in between.
            WorldKind::ZombieMember
            | WorldKind::ZombieProducer
            | WorldKind::FormerLeader
            | WorldKind::LoadingCoordinator => secs(20),
            WorldKind::LostEndTxn | WorldKind::FirstErrors => secs(12),
            _ => plan.faults_for,
        };
        if plan.choices.world() == WorldKind::ChangedCluster {
            // Two calls overlap only if their requests take some time.
            plan.latency = plan.choices.rng("latency").pick(&[(ms(1), ms(4)), (ms(5), ms(20))]);
        }
        if plan.faults.contains(&FaultKind::AllReplaced) {
            plan.spare_ids = SPARE_IDS;
        }
        if plan
            .faults
            .iter()
            .any(|kind| matches!(kind, FaultKind::TopicRecreated | FaultKind::AddedPartitions))
        {
            plan.partitions_max += GROWS_BY;
        }
        if matches!(workload, Consumers | Group) {
            let may_grow = plan.partitions_max > plan.partitions;
            plan.consumers =
                ConsumersPlan::draw(&plan.choices, workload == Group, plan.has_faults, may_grow);
        }
        plan
    }

    fn with_consumers(choices: SeedChoices, workload: Workload) -> Self {
        let is_large = choices.is_large_world();
        let counts: &[i16] =
            if is_large { &[3, 3, 3, 3, 1, 2, 4, 4, 5, 5] } else { &[3, 3, 3, 3, 1, 2, 2] };
        let broker_count = choices.pick("brokers", counts);
        let brokers = i32::from(broker_count);
        let has_faults = choices.has("faults", 85);
        let partitions =
            choices.pick("partitions", if is_large { &[1, 2, 3, 3] } else { &[1, 1, 2, 2, 3] });
        let fsync = match choices.pick(
            "fsync",
            &["every-batch", "every-batch", "every-batch", "never", "never", "interval"],
        ) {
            "never" => FsyncPolicy::Os,
            "interval" => FsyncPolicy::Interval(ms(500)),
            _ => FsyncPolicy::EveryBatch,
        };
        Self {
            workload,
            has_faults,
            faults: if has_faults { FaultKind::draw(&choices) } else { Vec::new() },
            cluster: ClusterPlan::draw(&choices, broker_count),
            brokers: (1..=brokers).collect(),
            spare_ids: 0,
            partitions,
            partitions_max: partitions,
            min_in_sync: choices
                .pick("min-in-sync", &[2, 2, 2, 1, 3])
                .min(broker_count.unsigned_abs().into()),
            fsync,
            session_timeout: ms(choices.pick("session-timeout", &[2_000, 3_000, 5_000])),
            lag_time_max: ms(choices.pick("lag-time", &[1_000, 2_000, 4_000, 30_000])),
            latency: choices.rng("latency").pick(&[
                (ms(0), ms(1)),
                (ms(0), ms(4)),
                (ms(1), ms(30)),
            ]),
            disk: ms(choices.pick("disk-delay", &[0, 0, 1, 10])),
            producers: ProducerPlan::draw_all(&choices, workload == Workload::Consumers),
            consumers: ConsumersPlan::default(),
            transactions: None,
            share: None,
            defect: None,
            faults_for: secs(choices.rng("faults-for").range(4, if is_large { 20 } else { 8 })),
            choices,
        }
    }

    /// The limits of the topic and of the brokers for the size of a batch, at the start.
    pub(crate) fn size_limits(&self) -> impl Iterator<Item = usize> {
        let ClusterPlan { topic_settings, broker_settings, .. } = &self.cluster;
        let limits = [
            topic_settings
                .number("max.message.bytes")
                .or(broker_settings.number("message.max.bytes")),
            broker_settings.number("socket.request.max.bytes"),
        ];
        limits.into_iter().flatten().filter_map(|limit| usize::try_from(limit).ok())
    }

    /// The errors with which the brokers' settings make a coordinator refuse a member.
    pub(crate) fn expected_errors(&self) -> Vec<ErrorCode> {
        let mut expected = Vec::new();
        let of_transactions = self.transactions.as_ref().map(|plan| &plan.coordinator);
        if let Some(coordinator) = self.consumers.coordinator.as_ref().or(of_transactions) {
            let is_set = |name| coordinator.settings.get(name).is_some();
            if is_set("group.max.size") || is_set("group.consumer.max.size") {
                // The second error code is how the coordinator refuses the conversion of a group
                // that is too large.
                expected.extend([ErrorCode::GROUP_MAX_SIZE_REACHED, ErrorCode::GROUP_ID_NOT_FOUND]);
            }
            if is_set("group.consumer.migration.policy")
                && coordinator.protocols == Protocols::Mixed
            {
                expected.extend([
                    ErrorCode::GROUP_ID_NOT_FOUND,
                    ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
                ]);
            }
        }
        if self
            .share
            .as_ref()
            .is_some_and(|share| share.broker.get("group.share.max.size").is_some())
        {
            expected.push(ErrorCode::GROUP_MAX_SIZE_REACHED);
        }
        expected
    }

    /// Whether the brokers offer their clients only the request versions of Kafka 3.9.
    #[must_use]
    pub fn has_kafka_3_9(&self) -> bool {
        self.choices.world() == WorldKind::ChangedCluster && self.choices.has("kafka-3.9", 40)
    }

    /// Whether machines lose power. Without fsync, that loses records.
    #[must_use]
    pub fn may_cut_power(&self) -> bool {
        self.fsync == FsyncPolicy::EveryBatch || self.cluster.loses_unsynced_data
    }

    /// The value of `bootstrap.servers`. If all brokers are replaced, it has one of the new ones.
    #[must_use]
    pub fn bootstrap(&self) -> String {
        let spare =
            self.brokers.first().filter(|_| self.spare_ids > 0).map(|id| id + self.spare_ids);
        self.brokers
            .iter()
            .copied()
            .chain(spare)
            .map(|id| format!("broker-{id}:{CLIENT_PORT}"))
            .collect::<Vec<_>>()
            .join(",")
    }

    /// The ids of the consumers. They follow the ids of the producers.
    #[must_use]
    pub fn consumer_ids(&self) -> Range<u32> {
        let count = |clients: usize| u32::try_from(clients).unwrap_or(0);
        let first = count(self.producers.len());
        first..first + count(self.consumers.machines.len())
    }

    /// The ids of the machines with transactions, and of the share group. They follow the ids of
    /// the consumers.
    #[must_use]
    pub fn member_ids(&self) -> Range<u32> {
        let first = self.consumer_ids().end;
        let count = self.transactions.as_ref().map_or(0, TransactionPlan::machines)
            + self.share.as_ref().map_or(0, |share| share.workers.len());
        first..first + u32::try_from(count).unwrap_or(0)
    }

    /// Makes room for the rebalances of a group.
    fn add_group(&mut self) {
        let counts: &[i32] = match (self.choices.has_crowded_group(), self.choices.is_large_world())
        {
            (true, _) => &[7],
            (false, true) => &[2, 3, 5, 5],
            (false, false) => &[2, 3],
        };
        self.partitions = self.choices.pick("group-partitions", counts);
        self.partitions_max = self.partitions;
        self.faults_for += secs(if self.choices.is_large_world() { 10 } else { 6 });
    }

    /// Replaces the consumers with processors, writers and a reader with read_committed.
    fn add_transactions(&mut self) {
        self.shorten_times();
        self.transactions = Some(TransactionPlan::draw(&self.choices));
    }

    /// Replaces the consumers with a share group. A writer may add transactions to its input.
    fn add_share_group(&mut self) {
        self.shorten_times();
        self.share = Some(SharePlan::draw(&self.choices));
        let mut writers =
            TransactionPlan::draw_writers(&self.choices, self.choices.pick("writers", &[0, 0, 1]));
        if self.choices.destroys_data() {
            // One of the new clients after the recovery is a processor.
            writers.leave_time_to_join(None);
        }
        self.transactions = Some(writers);
    }

    /// Makes the run short, with quick failovers and little input. That fits more faults into the
    /// same CPU time.
    fn shorten_times(&mut self) {
        self.producers.truncate(1);
        self.producers
            .iter_mut()
            .for_each(|producer| (producer.burst, producer.pause) = (4, secs(1)));
        self.session_timeout = secs(1);
        self.lag_time_max = secs(1);
        let longest = if self.choices.is_large_world() { 30 } else { 9 };
        self.faults_for = secs(self.choices.rng("faults-for").range(longest / 2, longest));
    }
}

/// The rack of a broker. Each broker has its own one.
#[must_use]
pub fn rack_of(broker: i32) -> String {
    format!("rack-{broker}")
}
