//! [`ConsumersPlan`]: the programs that read the topic, alone or in a group.

use std::time::Duration;

use super::clients::{self, EXTREME};
use super::consumer_settings::{CONSUMER, CONSUMER_EXTREME, GROUP_EXTREME, limit_fetch_wait};
use super::coordinator::{CoordinatorPlan, remove_other_protocol};
use super::processors::ProcessorPlan;
use crate::choices::{DrawnSettings, SeedChoices};

/// A second topic, for unequal subscriptions and for much data.
pub const SIDE_TOPIC: &str = "events";
const GROUP_ID: &str = "billing";
/// The highest metadata.max.age.ms for seeds in which only a routine refresh shows new partitions.
const REFRESH_INTERVAL_MAX: i64 = 10_000;
/// How long a group may wait for a member with extreme settings.
const EXTREME_RECOVERY: Duration = Duration::from_secs(60);

/// How a program gets its records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadStyle {
    /// With `poll`.
    Poll,
    /// With `stream`.
    Stream,
    /// With a task for each partition.
    Readers,
}

/// How a member commits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitStyle {
    /// The program relies on auto-commit.
    Automatic,
    /// With `commit` after a poll.
    Sync,
    /// With `commit_async` after a poll.
    Async,
    /// With `commit_record`.
    Record,
    /// When a partition is revoked.
    WhenRevoked,
}

/// How a member names its topics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Selection {
    /// By their names.
    Names,
    /// By a pattern that the client matches.
    Pattern,
    /// By a pattern that the coordinator matches.
    BrokerPattern,
}

/// Something that users' programs do, or that happens to them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UsagePattern {
    /// Handlers and callbacks take some time.
    WorksSlowly,
    /// Polls and commits have short timeouts, which drop their futures.
    DropsFutures,
    /// The program commits and stores a record from an earlier assignment.
    KeepsRecords,
    /// The program closes its consumer once more when all is well.
    ClosesLast,
    /// A handler or a callback stops, perhaps for longer than max.poll.interval.ms.
    Stalls,
    /// A handler or a callback returns an error.
    Fails,
    /// Its loop ends, and it closes its consumer.
    Stops,
    /// Its loop is dropped at any `await`. Then it closes or drops its consumer.
    IsCancelled,
    /// Another task seeks.
    Seeks,
    /// Another task pauses and resumes.
    Pauses,
    /// The program seeks, pauses, resumes and commits several times just before a poll, without
    /// giving the driver a turn in between.
    CallsInBursts,
    /// The program changes its subscription or its assignment.
    Resubscribes,
    /// The program asks for partitions and offsets.
    LooksUp,
    /// Its process freezes.
    Freezes,
    /// Its process crashes.
    Crashes,
    /// Its machine reaches no broker.
    IsCutOff,
}

/// The usage patterns, each with its name and the percentage of seeds that have it.
const USAGE_PATTERNS: [(UsagePattern, &str, u64); 13] = [
    (UsagePattern::WorksSlowly, "slow-handlers", 50),
    (UsagePattern::DropsFutures, "dropped-futures", 35),
    (UsagePattern::KeepsRecords, "kept-records", 35),
    (UsagePattern::ClosesLast, "last-close", 15),
    (UsagePattern::Stalls, "stalled-handlers", 40),
    (UsagePattern::Fails, "failing-handlers", 40),
    (UsagePattern::Stops, "stops", 35),
    (UsagePattern::IsCancelled, "cancelled-loops", 35),
    (UsagePattern::Seeks, "seeks", 25),
    (UsagePattern::Pauses, "pauses", 25),
    (UsagePattern::CallsInBursts, "bursts", 25),
    (UsagePattern::Resubscribes, "resubscriptions", 30),
    (UsagePattern::LooksUp, "look-ups", 10),
];
const FAULTS: [(UsagePattern, &str, u64); 3] = [
    (UsagePattern::Freezes, "frozen-consumers", 30),
    (UsagePattern::Crashes, "crashed-consumers", 30),
    (UsagePattern::IsCutOff, "cut-off-consumers", 35),
];

/// A machine on which one consumer after the other runs.
#[derive(Debug, Clone)]
pub struct ConsumerPlan {
    /// The name of its choices.
    pub name: String,
    /// The settings. Those of a member have a group.id.
    pub settings: DrawnSettings,
    /// Settings with boundary values. Some consumers have them, and run only for a short time.
    pub extreme: Option<DrawnSettings>,
    /// How the program gets its records.
    pub style: ReadStyle,
    /// The processor that reads and commits for a member, instead of `style` and `commits`.
    pub processor: Option<ProcessorPlan>,
    /// How a member commits.
    pub commits: CommitStyle,
    /// Whether another task handles the records after the next poll, and stores their offsets.
    pub has_worker: bool,
    /// Whether a member collects its records in a batch, which its timer or its `revoked` callback
    /// writes.
    pub writes_batches: bool,
    /// How a member names its topics.
    pub selection: Selection,
    /// The topics of its first subscription or assignment.
    pub topics: &'static [&'static str],
    /// Whether its settings let it get new records at once.
    pub is_prompt: bool,
}

/// The second topic.
#[derive(Debug, Clone, Copy)]
pub struct SideTopic {
    /// The number of its partitions.
    pub partitions: i32,
    /// Whether its first partition gets megabytes, while the others get tiny records.
    pub is_busy: bool,
    /// Whether its records come in transactions, so that markers and aborted records lie between
    /// them.
    pub is_transactional: bool,
}

/// The programs that read the topic.
#[derive(Debug, Clone, Default)]
pub struct ConsumersPlan {
    /// Their machines.
    pub machines: Vec<ConsumerPlan>,
    /// The rules of their group, if they have one.
    pub coordinator: Option<CoordinatorPlan>,
    /// What they do besides reading.
    pub usage: Vec<UsagePattern>,
    /// The second topic, if the run has one.
    pub side_topic: Option<SideTopic>,
    /// Whether they start late with the default sizes, so that their fetches grow and shrink with
    /// their links.
    pub has_backlog: bool,
    /// How long they may need to catch up when the cluster works again.
    pub recovery_time: Duration,
}

/// The subscriptions in a run with two topics.
pub(crate) const SUBSCRIPTIONS: [&[&str]; 3] =
    [&[super::TOPIC, SIDE_TOPIC], &[super::TOPIC], &[SIDE_TOPIC]];

/// The first subscriptions of a crowded group, as indexes into `SUBSCRIPTIONS`. One member connects
/// two groups that are otherwise independent.
const CROWD: [usize; 6] = [1, 1, 2, 2, 2, 0];

impl ConsumersPlan {
    /// Draws standalone consumers or a group. `may_grow` is whether the topic can get more
    /// partitions.
    pub(crate) fn draw(
        choices: &SeedChoices,
        is_group: bool,
        has_faults: bool,
        may_grow: bool,
    ) -> Self {
        let usage = USAGE_PATTERNS.iter().chain(FAULTS.iter().filter(|_| has_faults));
        let has_usage_patterns = choices.has("habits", if is_group { 95 } else { 60 });
        let usage =
            usage.filter(|(_, name, percent)| has_usage_patterns && choices.has(name, *percent));
        let has_backlog = choices.has("backlog", 4);
        let is_crowded = is_group && choices.has_crowded_group();
        let side_counts: &[i32] = if is_crowded { &[19, 21] } else { &[2, 2, 3, 3, 4, 7, 21] };
        let has_processors =
            is_group && (choices.has("processor", 25) || choices.has("batch-handlers", 20));
        let is_transactional =
            !has_backlog && choices.has("transactional-input", if has_processors { 50 } else { 8 });
        let has_side_topic = is_transactional
            || has_backlog
            || is_crowded
            || choices.has("side-topic", if is_group { 25 } else { 8 });
        let side_topic = has_side_topic.then(|| SideTopic {
            partitions: choices.pick("side-topic-partitions", side_counts),
            is_busy: has_backlog || (!is_transactional && choices.has("busy-partition", 25)),
            is_transactional,
        });
        let mut plan = Self {
            coordinator: is_group.then(|| CoordinatorPlan::draw(choices, is_crowded)),
            usage: usage.map(|(usage_pattern, ..)| *usage_pattern).collect(),
            side_topic,
            has_backlog,
            ..Self::default()
        };
        let counts: &[u32] = match (is_crowded, choices.is_large_world()) {
            (true, _) => &[CROWD.len() as u32],
            (false, true) => &[1, 2, 3, 3, 4, 4, 5],
            (false, false) => &[1, 2, 2, 2, 3, 3],
        };
        let count = if is_group { choices.pick("members", counts) } else { 1 };
        for index in 0..count {
            let mut machine = plan.draw_machine(choices, index);
            if is_crowded {
                machine.topics = SUBSCRIPTIONS[CROWD[index as usize]];
            }
            let settings = &mut machine.settings;
            let mut recovery_time = match &plan.coordinator {
                Some(coordinator) => coordinator.recovery_time(settings),
                None => clients::recovery_time(settings),
            };
            if is_group && (may_grow || side_topic.is_some()) {
                let age = settings
                    .number("metadata.max.age.ms")
                    .unwrap_or(i64::MAX)
                    .min(REFRESH_INTERVAL_MAX);
                settings.set("metadata.max.age.ms", age);
                recovery_time += Duration::from_millis(age.unsigned_abs());
            }
            if has_faults && choices.has("wire/stale-metadata", 8) {
                // Force regular refreshes. Otherwise a working consumer would not ask for metadata,
                // and would never get one of the stale responses.
                settings.set(
                    "metadata.max.age.ms",
                    settings.number("metadata.max.age.ms").unwrap_or(100).min(100),
                );
            }
            if !is_group && plan.usage.contains(&UsagePattern::LooksUp) {
                // A lookup of a missing partition keeps the program from polling until it times
                // out.
                recovery_time += Duration::from_millis(
                    settings
                        .number("default.api.timeout.ms")
                        .unwrap_or(60_000)
                        .clamp(0, 60_000)
                        .unsigned_abs(),
                );
            }
            recovery_time += machine.extreme.as_ref().map_or(Duration::ZERO, |_| EXTREME_RECOVERY);
            plan.recovery_time = plan.recovery_time.max(recovery_time);
            plan.machines.push(machine);
        }
        plan
    }

    fn draw_machine(&self, choices: &SeedChoices, index: u32) -> ConsumerPlan {
        use CommitStyle::{Async, Automatic, Record, Sync, WhenRevoked};
        use ReadStyle::{Poll, Readers, Stream};
        let name =
            format!("{}-{index}", if self.coordinator.is_some() { "member" } else { "consumer" });
        let choice = |what: &str| format!("{name}-{what}");
        let mut machine = ConsumerPlan {
            name: name.clone(),
            settings: DrawnSettings::default(),
            extreme: None,
            style: Poll,
            processor: None,
            commits: Automatic,
            has_worker: false,
            writes_batches: false,
            is_prompt: false,
            selection: Selection::Names,
            topics: self.side_topic.map_or(SUBSCRIPTIONS[1], |_| {
                SUBSCRIPTIONS[choices.pick(&choice("topics"), &[0, 0, 1, 2])]
            }),
        };
        let settings = &mut machine.settings;
        let is_busy = self.side_topic.is_some_and(|topic| topic.is_busy);
        if let Some(coordinator) = &self.coordinator {
            *settings = coordinator.member_settings(choices, &name);
            settings.set("group.id", GROUP_ID);
            machine.style = choices.pick(
                &choice("style"),
                &[Poll, Poll, Stream, Readers, if is_busy { Readers } else { Stream }, Readers],
            );
            machine.commits = choices.pick(
                &choice("commits"),
                &[Automatic, Automatic, Sync, Async, Record, WhenRevoked],
            );
            if machine.commits == Automatic {
                settings.remove("enable.auto.commit");
            } else if settings.get("enable.auto.commit").is_none() {
                settings.set("enable.auto.commit", false);
            }
            if choices.has(&choice("stores"), 20) {
                settings.set("enable.auto.offset.store", false);
            }
            let stores = settings.get("enable.auto.offset.store") == Some("false");
            machine.has_worker =
                stores && machine.style != Readers && choices.has(&choice("worker"), 60);
            if choices.has("processor", 25) && (index == 0 || choices.has(&choice("processor"), 75))
            {
                machine.processor = Some(ProcessorPlan::draw(choices, &name));
            } else if choices.has("batch-handlers", 20)
                && (index == 0 || choices.has(&choice("batch-handler"), 75))
            {
                machine.processor = Some(ProcessorPlan::draw_with_batches(choices, &name));
            }
            if machine.style != Readers
                && machine.processor.is_none()
                && choices.has("own-batches", 25)
            {
                machine.writes_batches = true;
                machine.has_worker = false;
                // Unless the program stores its offsets, auto-commit would cover the records in the
                // open batch.
                if machine.commits != Automatic || !stores {
                    machine.commits = Sync;
                    settings.set("enable.auto.commit", false);
                }
            }
            if choices.has(&choice("pattern"), 25) {
                let by_broker = settings.get("group.protocol") == Some("consumer")
                    && choices.has(&choice("broker-pattern"), 50);
                machine.selection =
                    if by_broker { Selection::BrokerPattern } else { Selection::Pattern };
            }
        } else {
            *settings = clients::draw_common(choices, &name);
            settings.extend(choices.settings(&name, CONSUMER));
            machine.style = choices.pick(&choice("style"), &[Poll, Poll, Stream]);
        }
        if self.has_backlog {
            machine.topics = SUBSCRIPTIONS[0];
            ["fetch.max.bytes", "max.partition.fetch.bytes"]
                .iter()
                .for_each(|name| settings.remove(name));
            if choices.has("no-inventions", 0) {
                settings.set("max.partition.fetch.bytes", 1 << 20);
            }
        } else if is_busy {
            // The limits for memory must be far below the size of the topic.
            settings
                .set("fetch.max.bytes", choices.pick(&choice("small-fetches"), &[20_000, 50_000]));
            settings.remove("fetch.min.bytes");
            settings.remove("max.partition.fetch.bytes");
        }
        if self.side_topic.is_some_and(|topic| topic.is_transactional)
            && choices.has(&choice("reads-committed"), 60)
        {
            settings.set("isolation.level", "read_committed");
        }
        limit_fetch_wait(settings);
        let extreme = choice("extreme");
        machine.extreme = choices.has(&extreme, 5).then(|| {
            let mut settings = machine.settings.clone();
            let tables = [
                EXTREME,
                CONSUMER_EXTREME,
                if self.coordinator.is_some() { GROUP_EXTREME } else { &[] },
            ];
            tables.iter().for_each(|table| settings.extend(choices.settings(&extreme, table)));
            remove_other_protocol(&mut settings);
            settings
        });
        let delays =
            ["fetch.min.bytes", "fetch.max.wait.ms", "backoff", "unresponsive", "missing.topic"];
        let is_delayed =
            machine.settings.iter().any(|(name, _)| delays.iter().any(|part| name.contains(part)));
        machine.is_prompt = !is_delayed
            && self.coordinator.is_none()
            && self.side_topic.is_none()
            && machine.extreme.is_none();
        machine
    }

    /// Whether the programs have a usage pattern.
    #[must_use]
    pub fn has(&self, usage_pattern: UsagePattern) -> bool {
        self.usage.contains(&usage_pattern)
    }
}
