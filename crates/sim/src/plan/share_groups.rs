//! [`SharePlan`]: the parameters of the share group, determined by the seed.

use std::time::Duration;

use milena_broker::BrokerConfig;
use milena_core::consumer::ConsumerConfig;
use milena_core::consumer::share::{AcknowledgementMode, AcquireMode, ShareConfig};

use crate::chance::Chance;
use crate::plan::{Plan, ms, secs};

/// group.share.delivery.count.limit.
pub const DELIVERY_LIMIT: i16 = 10;
const GROUP: &str = "mailers";

/// The parameters of the share group.
#[derive(Debug, Clone)]
pub struct SharePlan {
    /// The settings of the workers on each machine.
    pub machines: Vec<ShareConfig>,
    /// group.share.record.lock.duration.ms.
    pub lock_timeout: Duration,
    /// How many updates the share coordinator writes between two snapshots.
    pub updates_per_snapshot: u128,
}

impl SharePlan {
    pub(crate) fn configure(&self, broker: &mut BrokerConfig) {
        for (name, value) in [
            ("offsets.topic.num.partitions", 1),
            ("share.coordinator.state.topic.num.partitions", 1),
            ("share.coordinator.state.topic.prune.interval.ms", 2_000),
            ("share.coordinator.snapshot.update.records.per.snapshot", self.updates_per_snapshot),
            ("group.share.delivery.count.limit", DELIVERY_LIMIT.unsigned_abs().into()),
            ("group.share.min.record.lock.duration.ms", 1_000),
            ("group.share.record.lock.duration.ms", self.lock_timeout.as_millis()),
            ("group.share.min.heartbeat.interval.ms", 1_000),
            ("group.share.heartbeat.interval.ms", 1_000),
            ("group.share.min.session.timeout.ms", 3_000),
            ("group.share.session.timeout.ms", 3_000),
        ] {
            if let Err(error) = broker.set(name, &value.to_string()) {
                panic!("{error}");
            }
        }
    }
}

impl Plan {
    /// Replaces the consumers with a share group. All times are short, so that a run has many faults for its cost.
    pub fn add_share_group(&mut self, chance: &mut Chance) {
        self.add_group(chance);
        self.shorten_times(chance);
        let machines =
            self.group.take().into_iter().flat_map(|group| group.machines).take(3).map(|machine| {
                ShareConfig {
                    consumer: ConsumerConfig { offset_reset: None, ..machine.config.consumer },
                    group_id: GROUP.to_owned(),
                    max_poll_interval: secs(3),
                    acknowledgement_mode: chance
                        .pick(&[AcknowledgementMode::Implicit, AcknowledgementMode::Explicit]),
                    acquire_mode: chance.pick(&[AcquireMode::BatchOptimized, AcquireMode::RecordLimit]),
                }
            });
        let machines = machines.collect();
        let (lock_timeout, updates_per_snapshot) = (ms(chance.pick(&[2_000, 5_000])), chance.pick(&[3, 500]));
        self.share = Some(SharePlan { machines, lock_timeout, updates_per_snapshot });
        self.producers.iter_mut().for_each(|producer| producer.pause = ms(500));
    }
}
