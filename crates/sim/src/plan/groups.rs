//! [`GroupPlan`]: the members of the group, determined by the seed.

use std::time::Duration;

use milena_broker::{BoundedTime, BrokerConfig};
use milena_core::consumer::OffsetReset;
use milena_core::consumer::group::{Assignor, GroupConfig, GroupProtocol};

use crate::chance::Chance;
use crate::plan::{ConsumerPlan, ms, secs};

/// When an application commits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitStyle {
    /// It relies on auto-commit.
    Automatic,
    /// After each poll, and it waits for the result.
    Sync,
    /// After each poll, without waiting.
    Async,
    /// In the `revoked` callback.
    WhenRevoked,
}

/// A machine on which one member after the other runs.
#[derive(Debug, Clone)]
pub struct MemberMachinePlan {
    /// The members' configuration.
    pub config: GroupConfig,
    /// When they commit.
    pub style: CommitStyle,
    /// Whether each partition has a task of its own.
    pub is_split: bool,
    /// The maximum time that the application needs for a poll or a callback.
    pub pause: Duration,
}

/// The parameters of the group.
#[derive(Debug, Clone)]
pub struct GroupPlan {
    /// The machines of the members.
    pub machines: Vec<MemberMachinePlan>,
    /// The session timeout of both protocols.
    pub session_timeout: Duration,
    /// How long the coordinator collects changes before it assigns partitions.
    pub assignment_delay: Duration,
}

impl GroupPlan {
    /// Creates a group of classic members, of KIP-848 members, or of both.
    pub fn random(brokers: i32, chance: &mut Chance) -> Self {
        let session_timeout = secs(chance.pick(&[3, 6]));
        let classic_percent = chance.pick(&[100, 100, 50, 0, 0]);
        let assignor = match chance.percent(50) {
            true => Assignor::CooperativeSticky,
            false => chance.pick(&[Assignor::Range, Assignor::RoundRobin, Assignor::Sticky]),
        };
        // Like Kafka's, the coordinator does not convert a group whose assignor has user data.
        let assignor =
            if classic_percent < 100 && assignor == Assignor::Sticky { Assignor::Range } else { assignor };
        let machines = (0..chance.range(2, 4)).map(|index| {
            let style = chance.pick(&[
                CommitStyle::Automatic,
                CommitStyle::Sync,
                CommitStyle::Async,
                CommitStyle::WhenRevoked,
            ]);
            let mut config = GroupConfig {
                consumer: ConsumerPlan::random(brokers, chance).config,
                group_id: "billing".to_owned(),
                group_instance_id: chance.one_in(4).then(|| format!("instance-{index}")),
                max_poll_interval: secs(chance.pick(&[5, 8])),
                auto_commit: style == CommitStyle::Automatic,
                auto_commit_interval: ms(chance.pick(&[300, 2_000])),
                ..GroupConfig::default()
            };
            config.consumer.offset_reset = Some(OffsetReset::Earliest);
            config.consumer.max_poll_records = chance.pick(&[2, 500]);
            config.consumer.fetch_max_wait = ms(500);
            config.consumer.api_timeout = secs(3);
            if chance.percent(classic_percent) {
                config.assignors = vec![assignor];
                (config.session_timeout, config.heartbeat_interval) = (session_timeout, session_timeout / 6);
            } else {
                config.protocol = GroupProtocol::Consumer;
                config.remote_assignor = chance.one_in(4).then(|| "range".to_owned());
            }
            MemberMachinePlan {
                config,
                style,
                is_split: chance.one_in(4),
                pause: ms(chance.pick(&[0, 10, 100])),
            }
        });
        Self { machines: machines.collect(), session_timeout, assignment_delay: ms(chance.pick(&[0, 500])) }
    }

    pub(crate) fn configure(&self, broker: &mut BrokerConfig) {
        broker.offsets_topic_num_partitions = 1;
        let groups = &mut broker.groups;
        groups.min_session_timeout = self.session_timeout;
        groups.initial_rebalance_delay = self.assignment_delay;
        groups.consumer.session_timeout = BoundedTime::fixed(self.session_timeout);
        groups.consumer.heartbeat_interval = BoundedTime::fixed(self.session_timeout / 6);
        groups.consumer.assignment_interval = BoundedTime::fixed(self.assignment_delay);
    }
}
