//! [`ClusterPlan`]: the settings of the brokers and of the topic.
//!
//! Settings that only work together are a feature with its own table: retention needs short
//! segments and frequent checks.

use milena_broker::BrokerConfig;
use milena_broker::simulation::setting_names;

use crate::choices::{DrawnSettings, SeedChoices, Setting};

const INT_MAX: &str = "2147483647";
const LONG_MAX: &str = "9223372036854775807";
const NO_SECURITY: &str = "the simulation has no TLS, no logins and no ACLs";
/// The records of the coordinators must fit into the default of max.message.bytes.
const MESSAGE_MAX_BYTES_MIN: i64 = 8_192;

/// Settings of brokers that do not weaken any guarantee. No periodic task runs more often than
/// every 20 ms, so that a seed stays cheap.
const BROKER: &[Setting] = &[
    Setting::one_of("auto.create.topics.enable", &["true"]),
    Setting::range("num.partitions", 1, 5),
    Setting::range("default.replication.factor", 1, 5).percent(50),
    Setting::range("offsets.topic.num.partitions", 1, 4),
    Setting::range("offsets.topic.replication.factor", 1, 5),
    Setting::one_of("offsets.topic.segment.bytes", &["1048576", INT_MAX]).percent(5),
    Setting::range("offsets.commit.timeout.ms", 2_000, 30_000),
    Setting::range("offset.metadata.max.bytes", 256, 1 << 30).percent(5),
    Setting::range("max.request.partition.size.limit", 1, 2_000).percent(5),
    Setting::one_of("auto.leader.rebalance.enable", &["false"]).percent(10),
    Setting::range("leader.imbalance.check.interval.seconds", 1, 30),
    Setting::range("leader.imbalance.per.broker.percentage", 0, 100),
    Setting::range("log.flush.offset.checkpoint.interval.ms", 100, 60_000),
    Setting::range("replica.high.watermark.checkpoint.interval.ms", 100, 600_000),
    Setting::range("log.cleaner.backoff.ms", 100, 15_000).percent(30),
    Setting::one_of(
        "replica.selector.class",
        &["org.apache.kafka.common.replica.RackAwareReplicaSelector"],
    )
    .percent(60),
    Setting::range("queued.max.request.bytes", 1, 1 << 28),
    Setting::range("connections.max.idle.ms", 2_000, 600_000),
    Setting::range("quota.window.num", 1, 20),
    Setting::range("quota.window.size.seconds", 1, 5),
    Setting::not_drawn("replica.lag.time.max.ms", "the plan draws it with the session timeout"),
    Setting::not_drawn(
        "log.cleaner.enable",
        "without it, a compacted topic is like one without retention",
    ),
    Setting::not_drawn("node.id", "each broker has its own"),
    Setting::not_drawn("broker.id", "another name of node.id"),
    Setting::not_drawn("broker.rack", "each broker has its own"),
    Setting::not_drawn(
        "delete.topic.enable",
        "only the API reads it, and the operator calls the controller",
    ),
    Setting::not_drawn(
        "num.recovery.threads.per.data.dir",
        "real threads would make a seed irreproducible",
    ),
    Setting::not_drawn(
        "telemetry.max.bytes",
        "the brokers have no receiver for the metrics of clients",
    ),
    Setting::not_drawn("connection.failed.authentication.delay.ms", NO_SECURITY),
    Setting::not_drawn("authorizer.class.name", NO_SECURITY),
    Setting::not_drawn("super.users", NO_SECURITY),
    Setting::not_drawn("allow.everyone.if.no.acl.found", NO_SECURITY),
];

/// Settings of logs that do not weaken any guarantee.
const LOG: &[Setting] = &[
    Setting::one_of("compression.type", &["uncompressed", "gzip", "snappy", "lz4", "zstd"])
        .percent(10),
    Setting::range("file.delete.delay.ms", 0, i64::MAX).percent(5),
    Setting::range("flush.messages", 1, 1_000).percent(10),
    Setting::range("flush.ms", 0, 10_000).percent(10),
    Setting::range("index.interval.bytes", 0, 4_096).percent(70),
    Setting::one_of("message.timestamp.type", &["LogAppendTime"]),
    Setting::range("min.insync.replicas", 1, 5),
    Setting::one_of("preallocate", &["true"]).percent(5),
    Setting::one_of("segment.bytes", &["1048576", INT_MAX]),
    Setting::range("segment.index.bytes", 4, 1_024).percent(10),
    Setting::range("segment.jitter.ms", 0, 10_000),
    Setting::range("segment.ms", 250, 30_000).percent(50),
];

/// The far ends of the ranges.
const EXTREME: &[Setting] = &[
    Setting::one_of("delete.retention.ms", &[LONG_MAX]).percent(2),
    Setting::one_of("index.interval.bytes", &[INT_MAX]).percent(2),
    Setting::one_of("max.message.bytes", &[INT_MAX]).percent(2),
    Setting::one_of("message.timestamp.after.max.ms", &[LONG_MAX]).percent(2),
    Setting::one_of("min.compaction.lag.ms", &[LONG_MAX]).percent(2),
    Setting::one_of("retention.bytes", &[LONG_MAX]).percent(2),
    Setting::one_of("retention.ms", &[LONG_MAX, "-1"]).percent(2),
    Setting::one_of("segment.index.bytes", &[INT_MAX]).percent(2),
    Setting::one_of("segment.jitter.ms", &[LONG_MAX]).percent(2),
    Setting::one_of("segment.ms", &["1", LONG_MAX]).percent(4),
];

/// The limits that an operator sets for a while, as defaults of all brokers.
pub(crate) const CONNECTION_LIMITS: &[Setting] = &[
    Setting::range("max.connections", 1, 8).percent(60),
    Setting::range("max.connections.per.ip", 1, 3).percent(60),
    Setting::range("max.connection.creation.rate", 1, 10).percent(60),
];

/// The throttles that an operator sets for a while, together with the quotas of clients.
pub(crate) const REPLICATION_THROTTLES: &[Setting] = &[
    Setting::range("follower.replication.throttled.rate", 0, 100_000).percent(30),
    Setting::range("leader.replication.throttled.rate", 0, 100_000).percent(30),
];

/// Settings that refuse or remove something.
struct Feature {
    name: &'static str,
    percent: u64,
    of_brokers: &'static [Setting],
    of_logs: &'static [Setting],
}

const COMPACTION: &str = "compaction";

const FEATURES: [Feature; 7] = [
    Feature {
        name: "retention",
        percent: 15,
        of_brokers: &[Setting::range("log.retention.check.interval.ms", 20, 5_000).percent(100)],
        of_logs: &[
            Setting::range("retention.ms", 0, 30_000).percent(90),
            Setting::range("retention.bytes", 0, 30_000).percent(40),
            Setting::range("segment.ms", 30, 3_000).percent(100),
        ],
    },
    Feature {
        name: COMPACTION,
        percent: 8,
        of_brokers: &[Setting::range("log.cleaner.backoff.ms", 100, 3_000).percent(100)],
        of_logs: &[
            Setting::one_of("cleanup.policy", &["compact", "compact,delete"]).percent(100),
            Setting::range("delete.retention.ms", 0, 10_000).percent(60),
            Setting::one_of("min.cleanable.dirty.ratio", &["0", "0.1", "1"]).percent(60),
            Setting::range("min.compaction.lag.ms", 0, 3_000),
            Setting::range("max.compaction.lag.ms", 1, 10_000).percent(40),
            Setting::range("segment.ms", 30, 3_000).percent(100),
        ],
    },
    Feature {
        name: "size-limits",
        percent: 12,
        // The controller's requests must fit.
        of_brokers: &[Setting::range("socket.request.max.bytes", 8_192, 2 << 20).percent(30)],
        of_logs: &[Setting::range("max.message.bytes", 200, 200_000).percent(100)],
    },
    Feature {
        name: "timestamp-limits",
        percent: 6,
        of_brokers: &[],
        of_logs: &[
            Setting::range("message.timestamp.before.max.ms", 0, 86_400_000).percent(80),
            Setting::range("message.timestamp.after.max.ms", 0, 3_600_000).percent(40),
        ],
    },
    Feature {
        name: "producer-expiry",
        percent: 12,
        of_brokers: &[
            Setting::range("producer.id.expiration.ms", 1, 10_000).percent(90),
            Setting::range("producer.id.expiration.check.interval.ms", 20, 3_000).percent(100),
        ],
        of_logs: &[],
    },
    Feature {
        name: "offset-expiry",
        percent: 4,
        of_brokers: &[
            Setting::range("offsets.retention.minutes", 1, 2).percent(100),
            Setting::range("offsets.retention.check.interval.ms", 100, 5_000).percent(100),
        ],
        of_logs: &[],
    },
    Feature {
        name: "unclean-election",
        percent: 10,
        of_brokers: &[],
        of_logs: &[Setting::one_of("unclean.leader.election.enable", &["true"]).percent(100)],
    },
];

/// The settings of the brokers and of the topic, at the start of the run.
#[derive(Debug, Clone)]
pub struct ClusterPlan {
    /// The number of replicas of the topic.
    pub replication_factor: i16,
    /// The settings of all brokers, with the defaults of all topics.
    pub broker_settings: DrawnSettings,
    /// The topic's own settings.
    pub topic_settings: DrawnSettings,
    /// Whether machines lose power although they do not sync each batch.
    pub loses_unsynced_data: bool,
    /// Whether retention and compaction also run in the middle of reads.
    pub is_preempted: bool,
    /// The memory for the records of fetch responses, if it is not the default.
    fetch_memory: Option<usize>,
    features: Vec<&'static str>,
    broker_count: i16,
}

impl ClusterPlan {
    pub(super) fn draw(choices: &SeedChoices, broker_count: i16) -> Self {
        let features: Vec<_> =
            FEATURES.iter().filter(|one| choices.has(one.name, one.percent)).collect();
        let mut plan = Self {
            replication_factor: choices
                .pick("replication-factor", &[3, 3, 3, 3, 1, 2, 2, 5])
                .min(broker_count),
            broker_settings: choices.settings("broker", BROKER),
            topic_settings: DrawnSettings::default(),
            loses_unsynced_data: choices.has("power-cuts-without-fsync", 30),
            is_preempted: choices.has("preemption", 50),
            fetch_memory: choices
                .has("little-fetch-memory", 5)
                .then(|| choices.rng("fetch-memory").pick(&[1, 20_000])),
            features: features.iter().map(|feature| feature.name).collect(),
            broker_count,
        };
        for feature in features {
            plan.broker_settings.extend(choices.settings(feature.name, feature.of_brokers));
        }
        if plan.broker_settings.number("default.replication.factor") > Some(broker_count.into()) {
            plan.broker_settings.set("default.replication.factor", broker_count);
        }
        plan.topic_settings = plan.draw_log_settings(choices, "topic");
        if choices.has("log-settings-on-brokers", 30) {
            let (defaults, own) = plan.split_defaults(&plan.topic_settings);
            plan.broker_settings.extend(defaults);
            plan.topic_settings = own;
        }
        plan
    }

    /// Whether the topic may be compacted at some time. It then refuses records without a key.
    #[must_use]
    pub fn needs_keys(&self) -> bool {
        self.features.contains(&COMPACTION)
    }

    /// The settings of a topic that accepts and keeps all small records, whatever the brokers'
    /// defaults are.
    pub(crate) fn plain_topic_settings() -> DrawnSettings {
        let mut settings = DrawnSettings::default();
        settings.set("cleanup.policy", "delete");
        for name in ["retention.ms", "retention.bytes"] {
            settings.set(name, -1);
        }
        for name in ["message.timestamp.before.max.ms", "message.timestamp.after.max.ms"] {
            settings.set(name, i64::MAX);
        }
        settings
    }

    /// Draws settings of a topic, within the features of this run.
    pub(crate) fn draw_log_settings(&self, choices: &SeedChoices, owner: &str) -> DrawnSettings {
        let mut drawn = choices.settings(&format!("{owner}-extreme"), EXTREME);
        drawn.extend(choices.settings(owner, LOG));
        for feature in FEATURES.iter().filter(|feature| self.features.contains(&feature.name)) {
            drawn.extend(choices.settings(&format!("{owner}-{}", feature.name), feature.of_logs));
        }
        if drawn.number("min.compaction.lag.ms") > drawn.number("max.compaction.lag.ms") {
            drawn.remove("max.compaction.lag.ms");
        }
        drawn
    }

    /// Turns the settings of a topic into defaults of the brokers. Separately returns the settings
    /// that must stay on the topic, because they would break other topics.
    pub(crate) fn split_defaults(
        &self,
        settings: &DrawnSettings,
    ) -> (DrawnSettings, DrawnSettings) {
        let mut defaults = DrawnSettings::default();
        let mut own = DrawnSettings::default();
        for (name, broker_name) in setting_names().1 {
            let Some(value) = settings.get(name) else { continue };
            let is_only_for_topic = match name {
                // A follower that misses a tombstone would give its coordinator a wrong state, as
                // in Kafka.
                "cleanup.policy" | "delete.retention.ms" => true,
                "max.message.bytes" => settings.number(name) < Some(MESSAGE_MAX_BYTES_MIN),
                "min.insync.replicas" => settings.number(name) > Some(self.broker_count.into()),
                _ => false,
            };
            if is_only_for_topic { own.set(name, value) } else { defaults.set(broker_name, value) }
        }
        (defaults, own)
    }

    /// # Panics
    /// The broker refuses a drawn value.
    pub(crate) fn configure(&self, broker: &mut BrokerConfig) {
        broker.fetch_memory = self.fetch_memory.unwrap_or(broker.fetch_memory);
        for (name, value) in self.broker_settings.iter() {
            if let Err(error) = broker.set(name, value) {
                panic!("{error}");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::choices::assert_complete;
    use crate::plan::{coordinator, share_groups, transactions};

    #[test]
    fn each_setting_of_a_topic_is_drawn() {
        let tables: Vec<_> =
            FEATURES.iter().map(|feature| feature.of_logs).chain([LOG, EXTREME]).collect();
        assert_complete(setting_names().1.into_iter().map(|(name, _)| name), &tables);
    }

    #[test]
    fn each_setting_of_a_broker_is_drawn() {
        let of_workloads = [
            coordinator::BROKER_SETTINGS,
            share_groups::BROKER_SETTINGS,
            transactions::BROKER_SETTINGS,
        ];
        let others =
            [BROKER, CONNECTION_LIMITS, REPLICATION_THROTTLES].into_iter().chain(of_workloads);
        let tables: Vec<_> =
            FEATURES.iter().map(|feature| feature.of_brokers).chain(others).collect();
        assert_complete(setting_names().0, &tables);
    }
}
