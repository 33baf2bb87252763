//! [`SharePlan`]: the workers of the share group, its settings, and the brokers' settings for share
//! groups.

use std::time::Duration;

use milena_broker::BrokerConfig;

use super::clients;
use super::consumer_settings::CONSUMER;
use super::programs::{ProgramPlan, millis};
use crate::choices::{DrawnSettings, SeedChoices, Setting};
use crate::history::ShareRules;

/// The id of the group.
pub(crate) const SHARE_GROUP: &str = "mailers";
/// The topic for rejected and exhausted records.
pub(crate) const DEAD_LETTERS: &str = "dlq.mails";

const LIMIT: &str = "it only limits other settings";
const TRUE_OR_FALSE: &[&str] = &["true", "false"];

/// The brokers' settings for share groups.
pub(crate) const BROKER_SETTINGS: &[Setting] = &[
    Setting::one_of("share.version", &["1"]).percent(10),
    Setting::range("group.share.max.size", 1, 4).percent(5),
    // With fewer sessions than workers, one worker waits forever (behaviour share_17). The sessions
    // of frozen processes can still exhaust this limit.
    Setting::range("group.share.max.share.sessions", 3, 6).percent(5),
    Setting::range("group.share.assignment.interval.ms", 0, 5_000).percent(50),
    Setting::range("group.share.delivery.count.limit", 2, 10).percent(50),
    Setting::range("group.share.heartbeat.interval.ms", 200, 2_000).percent(50),
    Setting::range("group.share.session.timeout.ms", 3_000, 15_000).percent(50),
    Setting::range("group.share.partition.max.record.locks", 100, 4_000).percent(40),
    Setting::range("group.share.record.lock.duration.ms", 1_000, 15_000).percent(70),
    Setting::range("share.coordinator.write.timeout.ms", 1_000, 30_000),
    Setting::range("share.coordinator.state.topic.num.partitions", 1, 3),
    Setting::range("share.coordinator.state.topic.replication.factor", 1, 5).percent(10),
    Setting::range("share.coordinator.state.topic.min.isr", 1, 3).percent(10),
    // The broker accepts a smaller size, but then cannot create the internal topic.
    Setting::range("share.coordinator.state.topic.segment.bytes", 1 << 20, 1 << 30).percent(5),
    Setting::range("share.coordinator.snapshot.update.records.per.snapshot", 0, 500).percent(60),
    Setting::range("share.coordinator.state.topic.prune.interval.ms", 300, 10_000).percent(60),
    Setting::one_of("errors.deadletterqueue.auto.create.topics.enable", TRUE_OR_FALSE),
    Setting::one_of("errors.deadletterqueue.topic.name.prefix", &["", "dlq"]).percent(10),
    Setting::not_drawn("group.share.min.assignment.interval.ms", LIMIT),
    Setting::not_drawn("group.share.max.assignment.interval.ms", LIMIT),
    Setting::not_drawn("group.share.min.delivery.count.limit", LIMIT),
    Setting::not_drawn("group.share.max.delivery.count.limit", LIMIT),
    Setting::not_drawn("group.share.min.heartbeat.interval.ms", LIMIT),
    Setting::not_drawn("group.share.max.heartbeat.interval.ms", LIMIT),
    Setting::not_drawn("group.share.min.partition.max.record.locks", LIMIT),
    Setting::not_drawn("group.share.max.partition.max.record.locks", LIMIT),
    Setting::not_drawn("group.share.min.record.lock.duration.ms", LIMIT),
    Setting::not_drawn("group.share.max.record.lock.duration.ms", LIMIT),
    Setting::not_drawn("group.share.min.session.timeout.ms", LIMIT),
    Setting::not_drawn("group.share.max.session.timeout.ms", LIMIT),
];

/// The values to use for the settings above when the seed does not choose them. With Kafka's
/// defaults, a run would spend most of its time waiting.
const QUICK_DEFAULTS: [(&str, u64); 9] = [
    ("share.coordinator.state.topic.num.partitions", 1),
    ("group.share.delivery.count.limit", 10),
    ("group.share.max.delivery.count.limit", 25),
    ("group.share.min.record.lock.duration.ms", 1_000),
    ("group.share.record.lock.duration.ms", 3_000),
    ("group.share.min.heartbeat.interval.ms", 1),
    ("group.share.heartbeat.interval.ms", 1_000),
    ("group.share.min.session.timeout.ms", 1),
    ("group.share.session.timeout.ms", 3_000),
];

/// The settings that the brokers store for the group.
const GROUP_SETTINGS: &[Setting] = &[
    Setting::one_of("share.auto.offset.reset", &["latest", "by_duration:PT1S"]).percent(25),
    Setting::one_of("share.isolation.level", &["read_committed"]).percent(50),
    Setting::one_of("share.renew.acknowledge.enable", TRUE_OR_FALSE).percent(15),
    Setting::range("share.delivery.count.limit", 2, 25),
    Setting::range("share.record.lock.duration.ms", 1_000, 15_000),
    Setting::range("share.partition.max.record.locks", 100, 4_000),
    Setting::range("share.heartbeat.interval.ms", 200, 2_000).percent(10),
    Setting::range("share.session.timeout.ms", 3_000, 15_000).percent(10),
    Setting::range("share.assignment.interval.ms", 0, 5_000).percent(10),
    Setting::one_of("errors.deadletterqueue.topic.name", &[DEAD_LETTERS]).percent(25),
    Setting::one_of("errors.deadletterqueue.copy.record.enable", TRUE_OR_FALSE).percent(50),
];

/// The settings that only a share consumer has.
const SHARE_CONSUMER: &[Setting] = &[
    Setting::not_drawn("group.id", "the program names its group"),
    Setting::range("max.poll.interval.ms", 1, 20_000).percent(60),
    Setting::one_of("share.acknowledgement.mode", &["explicit"]).percent(50),
    Setting::one_of("share.acquire.mode", &["record_limit"]).percent(40),
];

/// The parameters of the share group.
#[derive(Debug, Clone)]
pub struct SharePlan {
    /// The brokers' settings.
    pub broker: DrawnSettings,
    /// The settings of the group.
    pub group: DrawnSettings,
    /// The members.
    pub workers: Vec<ProgramPlan>,
}

impl SharePlan {
    pub(crate) fn draw(choices: &SeedChoices) -> Self {
        let mut broker = DrawnSettings::default();
        let mut group = DrawnSettings::default();
        for (name, value) in QUICK_DEFAULTS {
            broker.set(name, value);
        }
        broker.extend(choices.settings("share-groups", BROKER_SETTINGS));
        group.set("share.auto.offset.reset", "earliest");
        group.extend(choices.settings(SHARE_GROUP, GROUP_SETTINGS));
        let workers = (0..choices.pick("workers", &[1, 2, 2, 3])).map(|index| {
            let name = format!("worker-{index}");
            let mut consumer = clients::draw(choices, &name, &[CONSUMER, SHARE_CONSUMER]);
            consumer.set("group.id", SHARE_GROUP);
            // These are settings of the group.
            consumer.remove("auto.offset.reset");
            consumer.remove("isolation.level");
            ProgramPlan { name, consumer, ..ProgramPlan::default() }
        });
        Self { broker, group, workers: workers.collect() }
    }

    pub(crate) fn configure(&self, broker: &mut BrokerConfig) {
        for (name, value) in self.broker.iter() {
            if let Err(error) = broker.set(name, value) {
                panic!("{error}");
            }
        }
    }

    /// The value of a setting of the group, or the brokers' default for it.
    fn number(&self, name: &str) -> i64 {
        self.group.number(name).or(self.broker.number(&format!("group.{name}"))).unwrap_or(0)
    }

    fn time(&self, name: &str) -> Duration {
        Duration::from_millis(self.number(name).unsigned_abs())
    }

    pub(crate) fn rules(&self) -> ShareRules {
        ShareRules {
            delivery_limit: i16::try_from(self.number("share.delivery.count.limit"))
                .unwrap_or(i16::MAX),
            lock_timeout: self.time("share.record.lock.duration.ms"),
            starts_at_beginning: self.group.get("share.auto.offset.reset") == Some("earliest"),
            is_read_committed: self.group.get("share.isolation.level").is_some(),
        }
    }

    /// The longest time of a commit. It retries until the locks end, and its last request can time
    /// out behind a fetch.
    pub(crate) fn commit_time(&self, worker: &ProgramPlan) -> Duration {
        self.rules().lock_timeout
            + millis(&worker.consumer, "request.timeout.ms", 30_000)
            + millis(&worker.consumer, "fetch.max.wait.ms", 500)
    }

    /// How long the workers may need to get all records when the cluster works again.
    pub(crate) fn recovery_time(&self) -> Duration {
        let of_clients =
            self.workers.iter().map(|worker| clients::recovery_time(&worker.consumer)).max();
        of_clients.unwrap_or_default() * 2
            + self.time("share.session.timeout.ms")
            + self.rules().lock_timeout * 2
    }
}

#[cfg(test)]
mod tests {
    use milena_core::consumer::share::ShareConfig;
    use milena_settings::Settings as _;

    use super::{CONSUMER, SHARE_CONSUMER};
    use crate::choices::assert_complete;
    use crate::plan::clients::CLIENT;

    #[test]
    fn each_setting_of_a_share_consumer_is_drawn() {
        assert_complete(
            ShareConfig::rows().iter().map(|row| row.name),
            &[CLIENT, CONSUMER, SHARE_CONSUMER],
        );
    }
}
