//! [`CoordinatorPlan`]: the brokers' settings for consumer groups, and the settings in which the
//! members of a group must agree.

use std::time::Duration;

use milena_broker::BrokerConfig;

use super::clients;
use super::consumer_settings::{ASSIGNORS, CONSUMER, GROUP};
use crate::choices::{DrawnSettings, SeedChoices, Setting};

const LIMIT: &str = "it only limits other settings";

/// The brokers' settings for consumer groups.
pub(crate) const BROKER_SETTINGS: &[Setting] = &[
    Setting::one_of("group.min.session.timeout.ms", &["2000", "1"]).percent(100),
    Setting::one_of("group.max.session.timeout.ms", &["45000", "10000"]).percent(100),
    Setting::range("group.initial.rebalance.delay.ms", 0, 3_000).percent(40),
    Setting::range("group.max.size", 1, 4).percent(3),
    Setting::range("group.consumer.max.size", 1, 4).percent(3),
    Setting::one_of("group.consumer.assignors", &["range,uniform", "uniform,range"]),
    Setting::range("group.consumer.regex.refresh.interval.ms", 500, 600_000),
    Setting::one_of("group.consumer.migration.policy", &["upgrade", "downgrade", "disabled"])
        .percent(5),
    Setting::range("group.consumer.session.timeout.ms", 3_000, 10_000).percent(100),
    Setting::range("group.consumer.heartbeat.interval.ms", 200, 1_000).percent(100),
    Setting::range("group.consumer.assignment.interval.ms", 0, 3_000).percent(70),
    Setting::not_drawn("group.consumer.min.session.timeout.ms", LIMIT),
    Setting::not_drawn("group.consumer.max.session.timeout.ms", LIMIT),
    Setting::not_drawn("group.consumer.min.heartbeat.interval.ms", LIMIT),
    Setting::not_drawn("group.consumer.max.heartbeat.interval.ms", LIMIT),
    Setting::not_drawn("group.consumer.min.assignment.interval.ms", LIMIT),
    Setting::not_drawn("group.consumer.max.assignment.interval.ms", LIMIT),
];

/// The values to use for the settings above when the seed does not choose them. With Kafka's
/// defaults, a run would spend most of its time waiting.
const QUICK_DEFAULTS: [(&str, u64); 5] = [
    ("group.min.session.timeout.ms", 2_000),
    ("group.consumer.session.timeout.ms", 6_000),
    ("group.consumer.heartbeat.interval.ms", 1_000),
    ("group.consumer.min.session.timeout.ms", 1),
    ("group.consumer.min.heartbeat.interval.ms", 1),
];

/// The protocols of a group's members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocols {
    /// All use the classic protocol.
    Classic,
    /// All use KIP-848.
    Consumer,
    /// Each member has its own choice, so the coordinator converts the group.
    Mixed,
}

/// The rules of a consumer group.
#[derive(Debug, Clone)]
pub struct CoordinatorPlan {
    /// The brokers' settings.
    pub settings: DrawnSettings,
    /// The members' protocols.
    pub protocols: Protocols,
    /// The assignor that all classic members support.
    pub assignor: &'static str,
    /// Whether all members are static and cooperative, like the pods of a stateful application.
    /// They keep partitions the longest.
    pub is_stateful: bool,
}

impl CoordinatorPlan {
    /// A group that `is_crowded` uses one of the sticky assignors.
    pub(crate) fn draw(choices: &SeedChoices, is_crowded: bool) -> Self {
        use Protocols::{Classic, Consumer, Mixed};
        let mut settings = DrawnSettings::default();
        for (name, value) in QUICK_DEFAULTS {
            settings.set(name, value);
        }
        settings.extend(choices.settings("coordinator", BROKER_SETTINGS));
        if choices.has("stateful-members", 10) {
            return Self {
                settings,
                protocols: Classic,
                assignor: "cooperative-sticky",
                is_stateful: true,
            };
        }
        if is_crowded {
            let assignor = choices.pick("assignor", &["sticky", "cooperative-sticky"]);
            return Self { settings, protocols: Classic, assignor, is_stateful: false };
        }
        let protocols = choices.pick("protocols", &[Classic, Classic, Consumer, Consumer, Mixed]);
        let assignor =
            match choices.pick("assignor", &[ASSIGNORS, &["cooperative-sticky"]].concat()) {
                // Like Kafka's, the coordinator does not convert a group whose assignor has user
                // data.
                "sticky" if protocols == Mixed => "range",
                assignor => assignor,
            };
        Self { settings, protocols, assignor, is_stateful: false }
    }

    pub(crate) fn configure(&self, broker: &mut BrokerConfig) {
        for (name, value) in self.settings.iter() {
            if let Err(error) = broker.set(name, value) {
                panic!("{error}");
            }
        }
    }

    /// Draws the settings of the member `name`. They are valid together, and fit those of the other
    /// members.
    pub(crate) fn member_settings(&self, choices: &SeedChoices, name: &str) -> DrawnSettings {
        let mut drawn = DrawnSettings::default();
        drawn.set("session.timeout.ms", 6_000);
        drawn.set("heartbeat.interval.ms", 1_000);
        drawn.set("max.poll.interval.ms", 8_000);
        // The members of a real group are often copies of one program.
        let owner = if choices.has("same-settings", 30) { "members" } else { name };
        drawn.extend(clients::draw_common(choices, owner));
        for table in [CONSUMER, GROUP] {
            drawn.extend(choices.settings(owner, table));
        }
        drawn.set("client.id", name);
        if self.is_stateful || drawn.get("group.instance.id").is_some() {
            drawn.set("group.instance.id", name);
        }
        if self.is_stateful {
            // The session outlasts a rebalance, so that a pod can start again without one.
            drawn.set("session.timeout.ms", 10_000);
            drawn.set("max.poll.interval.ms", 2_000);
        }
        match self.protocols {
            Protocols::Classic => drawn.remove("group.protocol"),
            Protocols::Consumer => drawn.set("group.protocol", "consumer"),
            Protocols::Mixed => {}
        }
        let preferred = drawn.get("partition.assignment.strategy").filter(|preferred| {
            !self.is_stateful
                && *preferred != self.assignor
                && (*preferred != "sticky" || self.protocols == Protocols::Classic)
        });
        let assignors: Vec<_> = preferred.into_iter().chain([self.assignor]).collect();
        drawn.set("partition.assignment.strategy", assignors.join(","));
        let heartbeat = drawn
            .number("heartbeat.interval.ms")
            .min(drawn.number("session.timeout.ms").map(|ms| ms / 3));
        drawn.set("heartbeat.interval.ms", heartbeat.unwrap_or(1));
        remove_other_protocol(&mut drawn);
        drawn
    }

    /// How long the group may need to settle because of this member, when the cluster works again.
    /// Its last JoinGroup may be lost, and the session of the member before it may still run.
    pub(crate) fn recovery_time(&self, member: &DrawnSettings) -> Duration {
        let session = member
            .number("session.timeout.ms")
            .or(self.settings.number("group.consumer.session.timeout.ms"));
        let millis = session.unwrap_or(45_000)
            + 2 * member.number("max.poll.interval.ms").unwrap_or(300_000);
        clients::recovery_time(member) + Duration::from_millis(millis.unsigned_abs())
    }
}

/// Removes the settings that the member's protocol refuses.
pub(super) fn remove_other_protocol(member: &mut DrawnSettings) {
    if member.get("group.protocol") == Some("consumer") {
        for name in ["partition.assignment.strategy", "session.timeout.ms", "heartbeat.interval.ms"]
        {
            member.remove(name);
        }
    } else {
        member.remove("group.remote.assignor");
    }
}
