//! The settings of consumers and of members of a group, and the values that are drawn for them.

use crate::choices::{DrawnSettings, Setting};

const INT_MAX: i64 = i32::MAX as i64;
const NONE_OR_FOR_EVER: &[&str] = &["0", "1", "2147483647"];

/// The setting values with which a consumer must work, whatever else the seed chooses.
pub(crate) const CONSUMER: &[Setting] = &[
    Setting::range("fetch.min.bytes", 1, INT_MAX).percent(10),
    Setting::range("fetch.max.bytes", 0, INT_MAX).percent(40),
    Setting::range("max.partition.fetch.bytes", 0, INT_MAX).percent(40),
    Setting::one_of("max.poll.records", &["1", "2", "3", "10", "2147483647"]).percent(50),
    Setting::one_of("check.crcs", &["false", "true"]).percent(10),
    Setting::one_of("client.rack", &["rack-1", "rack-2", "rack-3", "rack-without-brokers"])
        .percent(25),
    Setting::range("fetch.max.wait.ms", 100, 5_000).percent(30),
    Setting::range("default.api.timeout.ms", 2_000, 20_000).percent(80),
    Setting::one_of("isolation.level", &["read_committed", "read_uncommitted"]),
    Setting::range("milena.missing.topic.timeout.ms", 0, 10_000).percent(10),
    Setting::one_of("auto.offset.reset", OFFSET_RESETS).percent(80),
];

const OFFSET_RESETS: &[&str] = &[
    "earliest",
    "earliest",
    "earliest",
    "earliest",
    "latest",
    "none",
    "by_duration:PT0S",
    "by_duration:PT3S",
    "by_duration:P99999D",
];

/// The boundary values of the settings. With them a consumer makes no progress, or it sends
/// requests without a pause.
pub(crate) const CONSUMER_EXTREME: &[Setting] = &[
    Setting::one_of("fetch.min.bytes", &["0"]).percent(20),
    Setting::one_of("fetch.max.wait.ms", NONE_OR_FOR_EVER).percent(30),
    Setting::one_of("default.api.timeout.ms", NONE_OR_FOR_EVER).percent(30),
];

/// The setting values with which a group member must work, whatever else the seed chooses.
/// `CoordinatorPlan::member_settings` makes them fit together.
pub(crate) const GROUP: &[Setting] = &[
    Setting::not_drawn("group.id", "the program names its group"),
    Setting::one_of("group.protocol", &["consumer", "classic"]).percent(50),
    Setting::one_of("group.remote.assignor", &["range", "uniform"]).percent(30),
    Setting::one_of("group.instance.id", &["static"]).percent(30),
    Setting::one_of("partition.assignment.strategy", ASSIGNORS),
    Setting::range("session.timeout.ms", 2_000, 10_000).percent(100),
    Setting::range("heartbeat.interval.ms", 200, 3_000).percent(100),
    Setting::range("max.poll.interval.ms", 2_000, 20_000).percent(100),
    Setting::one_of("enable.auto.commit", &["false", "true"]),
    Setting::one_of("enable.auto.offset.store", &["false", "true"]),
    Setting::range("auto.commit.interval.ms", 100, 5_000).percent(80),
    Setting::one_of("exclude.internal.topics", &["false", "true"]).percent(10),
];

pub(super) const ASSIGNORS: &[&str] = &["range", "cooperative-sticky", "roundrobin", "sticky"];

/// The boundary values of the settings. With them a member cannot join or stay in its group, or it
/// sends requests without a pause.
pub(crate) const GROUP_EXTREME: &[Setting] = &[
    Setting::one_of("session.timeout.ms", &["2", "50", "45000", "2147483647"]).percent(25),
    Setting::one_of("heartbeat.interval.ms", &["1", "2147483646"]).percent(25),
    Setting::one_of("max.poll.interval.ms", &["1", "50", "300000", "2147483647"]).percent(30),
    Setting::one_of("auto.commit.interval.ms", NONE_OR_FOR_EVER).percent(30),
];

/// Shortens fetch.max.wait.ms if a response is too small to reach fetch.min.bytes.
///
/// Each such fetch waits for its full time, and returns one batch. At 5 s for each batch, no run
/// would reach its end.
pub(crate) fn limit_fetch_wait(settings: &mut DrawnSettings) {
    let is_small = |name| settings.number(name).is_some_and(|bytes| bytes < 1_000);
    if settings.get("fetch.min.bytes").is_some()
        && (is_small("fetch.max.bytes") || is_small("max.partition.fetch.bytes"))
    {
        settings.set("fetch.max.wait.ms", 100);
    }
}

#[cfg(test)]
mod tests {
    use milena_core::consumer::group::GroupConfig;
    use milena_settings::Settings as _;

    use super::{CONSUMER, GROUP};
    use crate::choices::assert_complete;
    use crate::plan::clients::CLIENT;

    #[test]
    fn each_setting_of_a_consumer_is_drawn() {
        assert_complete(GroupConfig::rows().iter().map(|row| row.name), &[CLIENT, CONSUMER, GROUP]);
    }
}
