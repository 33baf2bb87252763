//! Writes a random script from a seed.
//!
//! Each script uses only some kinds of steps, so that those meet each other often. In the
//! templates, `(x|y)` is a choice, and `P`, `N` and `O` after a `$` are a partition, an offset
//! within the log, and any offset. `$Q` is a partition that is the same in the whole template.

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

const READING: &[&str] = &["poll $P (1|2|3|5)", "poll $P (1|2|4) (|store)", "read (||store)"];
const CALLS: &[&str] = &[
    "seek $P $O",
    "seek $P $N",
    "pause $P",
    "resume $P",
    "pause $P; resume $P",
    "pause $P; read; resume $P; read-to-eof",
    "split $P",
    "position",
    "assignment",
    "committed",
    "read-to-eof",
    "failing-fetch $P \
     (CORRUPT_MESSAGE|UNKNOWN_SERVER_ERROR|NOT_LEADER_OR_FOLLOWER|KAFKA_STORAGE_ERROR|TOPIC_AUTHORIZATION_FAILED) \
     (1|2)",
    "failing-fetch $P OFFSET_OUT_OF_RANGE 1",
    "fail ListOffsets (NOT_LEADER_OR_FOLLOWER|LEADER_NOT_AVAILABLE)",
    "fail OffsetFetch COORDINATOR_LOAD_IN_PROGRESS",
];
const DROPPING_QUEUES: &[&str] = &[
    "split $Q; poll $Q (1|2) (|store); drop-queue $Q",
    "(split|drop-queue) $P",
    "split $Q; drop-queue $Q; read; split $Q; poll $Q 2",
];
const COMMITTING: &[&str] = &[
    "store $P $N",
    "store-list $P=$N(|/note)",
    "commit (sync|async)",
    "commit sync",
    "commit (sync|async|repeatedly) $P=$N(|/note)",
    "commit (sync|async) t0=$N (t1=$N|u0=$N|t1=$N u0=$N)",
    "poll $P (1|2) commit",
    "failing-commit \
     (COORDINATOR_LOAD_IN_PROGRESS|OFFSET_METADATA_TOO_LARGE|GROUP_AUTHORIZATION_FAILED) (|$P=$N)",
];
const SUBSCRIBING: &[&str] = &[
    "subscribe $T",
    "unsubscribe; subscribe $T",
    "unsubscribe; (position|commit sync|read|assignment); subscribe $T",
    "(unsubscribe; |)close; subscribe $T",
    "expire",
    "fail (JoinGroup|SyncGroup) (NOT_COORDINATOR|COORDINATOR_NOT_AVAILABLE)",
];
const ASSIGNING: &[&str] = &[
    "assign $A",
    "assign $P(|=$O|=stored)",
    "unassign; assign $A",
    "incremental-assign $P(|=$O)",
    "incremental-unassign $P",
    "close; assign $A",
];
const HOOKS: &[&str] = &[
    "on pre-assign start ($N|beginning|end)",
    "on (pre|post)-assign split *",
    "on post-assign (pause *|resume *|seek * $N)",
    "on (pre|post)-(assign|revoke) (position|assignment)",
    "on pre-(assign|revoke) committed",
    "on pre-assign split *; on pre-revoke poll-queue *",
    "on (pre|post)-assign split *; on (pre|post)-revoke drop-queue *",
];
const COMMITTING_HOOKS: &[&str] = &[
    "on pre-revoke commit (sync|async)",
    "on pre-revoke (store * $N|commit sync *=$N)",
    "on post-revoke (commit sync|store * $N)",
];
const SECOND_MEMBER: &str =
    "(subscribe $T|subscribe $T; read store|poll $P 2 store|(close|unsubscribe|expire))";
const SEND: &str = "send (t0|t1|u0|t:ada|t:grace|t:alan|t:edsger) (1|10|500)";

pub(crate) fn generate(seed: u64) -> Vec<String> {
    let mut writer = ScriptWriter {
        random: SmallRng::seed_from_u64(seed),
        lines: Vec::new(),
        topics: BOTH_TOPICS,
    };
    match writer.random.random_range(0..20) {
        0 => writer.write_transactions(),
        1 => writer.write_outage(),
        2 | 3 => writer.write_producer(),
        _ => writer.write_consumers(),
    }
    writer.lines
}

/// The values of `$P`, of the subscription `$T` and of the assignment `$A`.
type TopicChoices = [&'static str; 3];
const ONE_PARTITION: TopicChoices = ["u0", "u", "u0(||=$O)"];
const ONE_TOPIC: TopicChoices = ["(t0|t0|t1)", "t", "t0(||=$O) t1(||=$O)"];
const BOTH_TOPICS: TopicChoices = ["(t0|t1|u0)", "(t|u|t u|t u)", "t0(||=$O) t1 u0(||=$O)"];

struct ScriptWriter {
    random: SmallRng,
    lines: Vec<String>,
    topics: TopicChoices,
}

impl ScriptWriter {
    fn write_consumers(&mut self) {
        self.topics = self.choose(&[ONE_PARTITION, ONE_TOPIC, BOTH_TOPICS]);
        let has_commit_timer = self.sometimes(0.1, "set auto.commit.interval.ms 100");
        if !has_commit_timer {
            self.sometimes(0.4, "set enable.auto.commit false");
            self.sometimes(0.5, "set enable.auto.offset.store false");
        }
        if self.topics != BOTH_TOPICS {
            self.sometimes(0.4, "set enable.partition.eof true");
        }
        self.sometimes(0.25, "set auto.offset.reset latest");
        self.sometimes(0.2, "set max.partition.fetch.bytes 100");
        let mut steps = self.select(CALLS, 0.35);
        if !has_commit_timer {
            steps.extend(self.select(COMMITTING, 0.5));
        }
        steps.extend(READING);
        if self.random.random_bool(0.3) {
            steps.extend(DROPPING_QUEUES);
        }
        let may_grow = self.topics != ONE_PARTITION && self.random.random_bool(0.4);
        let mut second_member = None;
        if self.random.random_bool(0.3) {
            steps.extend(self.select(ASSIGNING, 0.5));
            if may_grow {
                steps.push("grow; incremental-assign t2(|=$O); poll t2 2");
            }
            self.write("a", "assign $A");
        } else {
            self.write_group_settings(has_commit_timer);
            steps.extend(self.select(SUBSCRIBING, 0.5));
            second_member = self.choose_second_member();
            if second_member.is_none() {
                steps.extend(self.select(&["unsubscribe; assign $A"], 0.1));
            }
            // With KIP-848, the random member ids would decide who gets the third partition.
            let is_kip_848 = self.lines.iter().any(|line| line == "set group.protocol consumer");
            if may_grow && !(is_kip_848 && second_member.is_some()) {
                steps.push("grow(|; poll t2 2)");
            }
            self.write("a", "subscribe $T(|; settle|; settle)");
        }
        for _ in 0..self.random.random_range(5..18) {
            if let Some(topics) = second_member
                && self.random.random_bool(0.25)
            {
                self.write("b", &SECOND_MEMBER.replace("$T", topics));
            } else {
                let step = self.choose(&steps);
                self.write("a", step);
            }
        }
        self.write("a", "(read; |)close");
        if second_member.is_some() {
            self.write("b", "read; close");
        }
    }

    /// Returns the subscription of `b`, if the script has that member.
    fn choose_second_member(&mut self) -> Option<&'static str> {
        // A sticky assignor may move either partition of `t`, and the clients choose differently.
        let is_sticky = self.lines.iter().any(|line| line.ends_with("cooperative-sticky"));
        self.random.random_bool(0.4).then_some(if is_sticky { "u" } else { "$T" })
    }

    fn write_group_settings(&mut self, has_commit_timer: bool) {
        self.sometimes(
            0.6,
            "set (partition.assignment.strategy \
            (roundrobin|cooperative-sticky|cooperative-sticky)|group.protocol consumer)",
        );
        if self.sometimes(0.4, "override rebalance") {
            self.sometimes(0.4, "on revoke defer");
            self.sometimes(0.25, "on assign defer");
        }
        for hook in HOOKS {
            self.sometimes(0.12, hook);
        }
        if !has_commit_timer {
            for hook in COMMITTING_HOOKS {
                self.sometimes(0.15, hook);
            }
        }
    }

    fn write_producer(&mut self) {
        let mut steps = vec![SEND, SEND, SEND, "flush", "send u0 3000"];
        steps.push("grow(| t); send (t2|t:ada|t:grace|t:alan|t:edsger) 10; $S");
        // The largest value has 1,964 bytes without a key, and 1,961 with this one.
        steps.push("send (u0|t:ada) (1961|1962|1964|1965)");
        steps.push("reject \
            (MESSAGE_TOO_LARGE|INVALID_RECORD|INVALID_TIMESTAMP|RECORD_LIST_TOO_LARGE|UNKNOWN_SERVER_ERROR) \
            (t0|u0)");
        // Without idempotence, a retry can change the order of records, so only a single one meets
        // the error.
        steps.push("fail Produce \
            (NOT_LEADER_OR_FOLLOWER|NOT_ENOUGH_REPLICAS|REQUEST_TIMED_OUT|CORRUPT_MESSAGE|disconnect|lost-response) \
            (1|2); $S; flush");
        steps.push("fail Produce \
            (NOT_LEADER_OR_FOLLOWER|LEADER_NOT_AVAILABLE|UNKNOWN_TOPIC_OR_PARTITION|BROKER_NOT_AVAILABLE|KAFKA_STORAGE_ERROR) \
            3; $S; flush");
        if self.sometimes(0.5, "set enable.idempotence true") {
            steps.push(
                "fail Produce \
                 (NOT_LEADER_OR_FOLLOWER|NOT_ENOUGH_REPLICAS|disconnect|lost-response) (1|2)",
            );
            steps.push("outage NOT_ENOUGH_REPLICAS; $S; sleep 50; $S");
        } else {
            self.sometimes(0.3, "set acks 1");
            self.sometimes(0.3, "set retries (0|1)");
        }
        if !self.sometimes(0.3, "set queue.buffering.max.messages (1|3)") {
            steps.push("send (t7|x0) 10");
        }
        self.write("set", "message.max.bytes 2000; topic.metadata.propagation.max.ms 100");
        self.sometimes(0.5, "set linger.ms (0|50)");
        self.sometimes(0.5, "set partitioner (consistent|murmur2|murmur2_random|fnv1a)");
        self.sometimes(0.3, "set compression.type (lz4|snappy)");
        for _ in 0..self.random.random_range(5..15) {
            let step = self.choose(&steps);
            self.write("p", step);
        }
        self.write("p", "logs");
    }

    /// The outage never ends, because on a loaded machine a healthy broker could miss the short
    /// timeout too.
    fn write_outage(&mut self) {
        self.sometimes(0.5, "set enable.idempotence true");
        self.sometimes(0.5, "set linger.ms (0|200)");
        let end = if self.sometimes(0.8, "set message.timeout.ms (500|1000)") {
            "time-out"
        } else {
            "purge"
        };
        self.write("p", "outage (NOT_ENOUGH_REPLICAS|NOT_LEADER_OR_FOLLOWER|disconnect)");
        for _ in 0..self.random.random_range(2..10) {
            self.write("p", &format!("$S(|; sleep (30|150)|; sleep 300|(|; {end}))"));
        }
        self.write("p", end);
    }

    fn write_transactions(&mut self) {
        self.write("set", "transactional.id x");
        self.write("p", "(|||begin; |$S; |commit; )init");
        for _ in 0..self.random.random_range(1..4) {
            self.sometimes(
                0.3,
                "p fail (EndTxn|AddPartitionsToTxn) \
                (CONCURRENT_TRANSACTIONS|NOT_COORDINATOR|lost-response) 1",
            );
            self.write("p", "begin(|; $S|; $S; $S; $S)");
            self.sometimes(0.2, "p (begin|init)");
            self.write("p", "(commit|commit|abort)(||||; $S|; commit|; abort)");
        }
        // This comes last, because librdkafka's next records for that partition would fail with
        // OUT_OF_ORDER_SEQUENCE_NUMBER.
        self.write("p", "(flush|begin; reject INVALID_RECORD t0; commit; abort)");
        // The markers of a transaction are written after its commit has returned, but before the
        // next one can write.
        self.write("p", "begin; send u0 1; logs");
    }

    fn choose<T: Copy>(&mut self, choices: &[T]) -> T {
        *choices.choose(&mut self.random).expect("there is a choice")
    }

    fn select(&mut self, templates: &[&'static str], share: f64) -> Vec<&'static str> {
        templates.iter().copied().filter(|_| self.random.random_bool(share)).collect()
    }

    /// Returns whether it has written the template.
    fn sometimes(&mut self, probability: f64, template: &str) -> bool {
        let is_chosen = self.random.random_bool(probability);
        if is_chosen {
            self.write("", template);
        }
        is_chosen
    }

    /// Writes the steps of a template, which semicolons separate.
    fn write(&mut self, prefix: &str, template: &str) {
        let [partition, subscription, assignment] = self.topics;
        let mut text = template.to_owned();
        if text.contains("$Q") {
            text = text.replace("$Q", &self.resolve_choices(partition.to_owned()));
        }
        for (variable, value) in [
            ("$S", SEND),
            ("$P", partition),
            ("$T", subscription),
            ("$A", assignment),
            ("$O", "($N|$N|beginning|end|tail|1000)"),
            ("$N", "(0|1|2|3|4|5|6|7)"),
        ] {
            text = text.replace(variable, value);
        }
        let text = self.resolve_choices(text);
        self.lines
            .extend(text.split("; ").map(|step| format!("{prefix} {step}").trim().to_owned()));
    }

    fn resolve_choices(&mut self, mut text: String) -> String {
        while let Some(start) = text.rfind('(') {
            let end = start + text[start..].find(')').expect("a closing parenthesis");
            let choice =
                self.choose(&text[start + 1..end].split('|').collect::<Vec<_>>()).to_owned();
            text.replace_range(start..=end, &choice);
        }
        text
    }
}
