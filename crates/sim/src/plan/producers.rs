//! [`ProducerPlan`]: the settings of a producer, and how its program behaves.

use std::time::Duration;

use milena_core::config::{Acks, ProducerConfig};

use super::clients;
use crate::choices::{DrawnSettings, SeedChoices, Setting, spread};

const INT_MAX: i64 = i32::MAX as i64;
const TRUE_OR_FALSE: &[&str] = &["true", "false"];

/// The producer's settings, restricted to values with which a producer can deliver small records.
pub(crate) const PRODUCER: &[Setting] = &[
    Setting::not_drawn("transactional.id", "the plan of the transactions sets it"),
    Setting::not_drawn("transaction.timeout.ms", "the plan of the transactions draws it"),
    Setting::not_drawn("transaction.two.phase.commit.enable", "it needs a transactional.id"),
    Setting::one_of("acks", &["1", "0", "all", "1", "0", "-1"]).percent(30),
    Setting::one_of("enable.idempotence", TRUE_OR_FALSE),
    Setting::range("linger.ms", 0, 3_000).percent(50),
    Setting::range("batch.size", 64, 1 << 17).percent(70),
    Setting::range("buffer.memory", SIZE_MIN, 1 << 22).percent(35),
    Setting::range("max.block.ms", 0, 60_000).percent(40),
    Setting::range("max.request.size", SIZE_MIN, 1 << 21).percent(30),
    Setting::range("delivery.timeout.ms", 1_000, 120_000).percent(60),
    Setting::one_of("retries", &["0", "0", "1", "3", "101", "2147483647"]),
    Setting::one_of("compression.type", &["lz4", "gzip", "snappy", "zstd", "none"]).percent(30),
    Setting::one_of("compression.gzip.level", &["-1", "1", "5", "9"]),
    Setting::range("compression.lz4.level", 1, 17),
    Setting::one_of("compression.zstd.level", &["-131072", "-1", "0", "1", "9", "22"]),
    Setting::one_of(
        "partitioner",
        &[
            "random",
            "consistent",
            "consistent_random",
            "murmur2",
            "murmur2_random",
            "fnv1a",
            "fnv1a_random",
        ],
    ),
    Setting::one_of(
        "partitioner.class",
        &["org.apache.kafka.clients.producer.RoundRobinPartitioner", ""],
    )
    .percent(10),
    Setting::one_of("partitioner.rack.aware", TRUE_OR_FALSE).percent(15),
    Setting::one_of("client.rack", &["rack-1", "rack-2", "no-such-rack"]),
    Setting::one_of("partitioner.ignore.keys", TRUE_OR_FALSE).percent(10),
    Setting::one_of("partitioner.adaptive.partitioning.enable", TRUE_OR_FALSE).percent(15),
    Setting::range("partitioner.availability.timeout.ms", 0, 10_000).percent(15),
    Setting::one_of("milena.unavailable.partitions.memory.percent", &["0", "1", "25", "99", "100"])
        .percent(15),
    Setting::one_of("milena.failover.allow.duplicates", TRUE_OR_FALSE),
    Setting::range("milena.batch.max.bytes", 1, 1 << 20).percent(8),
    Setting::range("milena.batch.max.records", 1, 1_000).percent(8),
    Setting::range("milena.replication.timeout.ms", 0, 60_000).percent(10),
];

/// The boundary values that [`PRODUCER`] leaves out, because most values between them are alike.
const ENDS: &[Setting] = &[
    Setting::one_of("linger.ms", &["2147483647"]).percent(1),
    Setting::one_of("batch.size", &["0", "0", "1", "2147483647"]).percent(10),
    Setting::one_of("buffer.memory", &["1", "100", "9223372036854775807"]).percent(2),
    Setting::one_of("max.block.ms", &["9223372036854775807"]).percent(2),
    Setting::one_of("max.request.size", &["1", "100", "2147483647"]).percent(2),
    Setting::one_of("delivery.timeout.ms", &["0", "2147483647"]).percent(3),
];

/// The name of the choice that gives the first producer a [`SurgePlan`]. It does not begin with the
/// producer's name, because small worlds would draw it then.
pub(super) const MANY_WAITERS: &str = "many-waiters";

/// The settings of a producer with surges: a few dozen records fill its buffer, and its callers
/// wait for long enough to pile up.
const SURGE: &[Setting] = &[
    Setting::range("buffer.memory", 2 << 10, 32 << 10).percent(100),
    Setting::range("max.block.ms", 500, 60_000).percent(100),
];

/// Enough for each plain record.
const SIZE_MIN: i64 = 512;

/// Enough for healthy followers.
const REPLICATION_TIME: Duration = Duration::from_millis(500);

/// How a task sends its records and gets their results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SendStyle {
    /// `send`, and another task reads the results from `Deliveries`.
    Collect,
    /// `send`, and then a wait for this record.
    AwaitEach,
    /// `send_and_wait`.
    SendAndWait,
    /// `try_send`.
    TrySend,
    /// `send_all`.
    SendAll,
    /// `send`, and `flush` after each burst.
    Flush,
    /// `send` without a look at the results. Only `close` reports them.
    Forget,
    /// Another one of these for each burst.
    Mixed,
}

/// What selects the partition of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Placement {
    /// The program, in the record.
    Named,
    /// The producer, by the key or by the load.
    BuiltIn,
    /// A `Partitioner` of the program.
    Partitioner,
    /// A `Partitioner` that sometimes returns a partition which the topic does not have.
    WrongPartitioner,
}

/// The kinds of records that a program sends apart from small, plain ones.
#[derive(Debug, Clone)]
pub struct RecordKinds {
    /// The share of the records with a key, in percent.
    pub key_percent: u64,
    /// The number of different keys.
    pub keys: u64,
    /// The maximum size of an ordinary value.
    pub padding: usize,
    /// Whether some records have headers.
    pub has_headers: bool,
    /// Whether some values are empty or null.
    pub has_empty_values: bool,
    /// Whether some records have about the size of a limit.
    pub has_large_records: bool,
    /// Whether some timestamps are far in the past or in the future.
    pub has_own_timestamps: bool,
}

/// What a program does until the faults are healed.
#[derive(Debug, Clone)]
pub struct ProducerUsage {
    /// The maximum number of records in one of its few large bursts, or 0.
    pub flood: u64,
    /// The program sometimes sends nothing for many seconds.
    pub idles: bool,
    /// The program drops some futures before they complete.
    pub cancels: bool,
    /// The program closes or drops its producer, and builds another one.
    pub rebuilds: bool,
    /// Its process is stopped and continued.
    pub freezes: bool,
    /// Its process is killed and started again.
    pub crashes: bool,
}

/// A surge of callers, as in a server that starts a task for each request. They arrive at a fixed
/// rate, however slow the producer is.
#[derive(Debug, Clone, Copy)]
pub struct SurgePlan {
    /// The number of callers in one surge.
    pub callers: u64,
    /// The number of callers that arrive in a second.
    pub rate: u64,
}

/// The parameters of a producer and its program.
#[derive(Debug, Clone)]
pub struct ProducerPlan {
    /// The prefix of its choices, and its client.id.
    pub name: String,
    /// The settings that the program sets.
    pub settings: DrawnSettings,
    /// All settings, with the defaults.
    pub config: ProducerConfig,
    /// The number of tasks that share the producer.
    pub tasks: u64,
    /// How they send.
    pub style: SendStyle,
    /// What selects the partitions.
    pub placement: Placement,
    /// Whether the producer has an interceptor.
    pub has_interceptor: bool,
    /// The maximum pause between two bursts of records.
    pub pause: Duration,
    /// The maximum number of records in an ordinary burst.
    pub burst: u64,
    /// The records.
    pub records: RecordKinds,
    /// The behaviour.
    pub usage: ProducerUsage,
    /// The surges of callers, if the program has some.
    pub surge: Option<SurgePlan>,
}

impl ProducerPlan {
    /// Draws the producers of a run. Slow readers get one producer with few records.
    pub(super) fn draw_all(choices: &SeedChoices, has_fast_readers: bool) -> Vec<Self> {
        let mut first = Self::random(0, choices);
        if !has_fast_readers {
            (first.pause, first.usage.flood) = (Duration::from_secs(1), first.usage.flood.min(30));
        }
        if has_fast_readers && choices.has(MANY_WAITERS, 12) {
            first.add_surges(choices);
        }
        let second = (has_fast_readers
            && choices.has("second-producer", if choices.is_large_world() { 70 } else { 15 }))
        .then(|| Self::random(1, choices));
        [first].into_iter().chain(second).collect()
    }

    fn random(index: u64, choices: &SeedChoices) -> Self {
        use Placement::{BuiltIn, Named, Partitioner, WrongPartitioner};
        use SendStyle::{AwaitEach, Collect, Flush, Forget, Mixed, SendAll, SendAndWait, TrySend};
        let name = format!("producer-{index}");
        let choice = |what: &str| format!("{name}/{what}");
        let has = |what, percent| choices.has(&choice(what), percent);
        // A broker forgets only an idle producer, and that matters most if it then refuses a batch.
        let (idles, large) =
            if choices.enabled().contains_key("producer-expiry") { (80, 70) } else { (30, 25) };
        let mut settings = clients::draw(choices, &name, &[PRODUCER]);
        settings.extend(choices.settings(&choice("ends"), ENDS));
        repair(&mut settings);
        let flood = spread(&mut choices.rng(&choice("flood-size")), 30, 1_000).unsigned_abs();
        Self {
            config: parse(&settings),
            settings,
            tasks: choices.pick(&choice("tasks"), &[1, 1, 1, 2, 3]),
            style: choices.pick(
                &choice("style"),
                &[
                    Collect,
                    Collect,
                    AwaitEach,
                    SendAndWait,
                    TrySend,
                    SendAll,
                    Flush,
                    Forget,
                    Mixed,
                    Mixed,
                ],
            ),
            placement: choices.pick(
                &choice("placement"),
                &[Named, Named, Named, BuiltIn, BuiltIn, BuiltIn, Partitioner, WrongPartitioner],
            ),
            has_interceptor: has("interceptor", 10),
            pause: Duration::from_millis(choices.pick(&choice("pause"), &[1_000, 1_000, 300, 100])),
            burst: choices.pick(&choice("burst"), &[3, 1, 8]),
            records: RecordKinds {
                key_percent: choices.pick(&choice("key-percent"), &[100, 100, 95, 50, 0, 0]),
                keys: choices.pick(&choice("keys"), &[20, 20, 20, 2]),
                padding: choices.pick(&choice("padding"), &[80, 80, 80, 250, 1_000]),
                has_headers: has("headers", 25),
                has_empty_values: has("empty-values", 15),
                has_large_records: has("large-records", large),
                has_own_timestamps: has("timestamps", 20),
            },
            usage: ProducerUsage {
                flood: if has("floods", 50) { flood } else { 0 },
                idles: has("idles", idles),
                cancels: has("cancels", 25),
                rebuilds: has("rebuilds", 25),
                freezes: has("freezes", 15),
                crashes: has("crashes", 10),
            },
            surge: None,
            name,
        }
    }

    /// Makes hundreds of callers wait for a small buffer. They replace the floods, so that the run
    /// stays cheap.
    fn add_surges(&mut self, choices: &SeedChoices) {
        use Placement::{BuiltIn, Named, Partitioner};
        let choice = |what: &str| format!("{MANY_WAITERS}/{what}");

        self.settings.extend(choices.settings(MANY_WAITERS, SURGE));
        repair(&mut self.settings);
        self.config = parse(&self.settings);

        // Only a record without a key and without a partition can move while it waits.
        self.records.key_percent = 50;
        self.placement =
            choices.pick(&choice("placement"), &[BuiltIn, BuiltIn, BuiltIn, Named, Partitioner]);

        self.usage.flood = 0;
        self.surge = Some(SurgePlan {
            callers: choices.pick(&choice("callers"), &[300, 300, 600]),
            rate: choices.pick(&choice("rate"), &[2_000, 500, 5_000, 20_000]),
        });
    }

    /// Whether the settings let the producer deliver a plain record in a healthy cluster, and
    /// recover in a useful time.
    #[must_use]
    pub fn can_work(&self) -> bool {
        let config = &self.config;
        let size = config.max_request_size.min(config.buffer_memory);
        !clients::is_extreme(&self.settings)
            && (config.replication_timeout.is_zero()
                || config.replication_timeout >= REPLICATION_TIME)
            && size as u64 >= SIZE_MIN.unsigned_abs()
            && (config.linger.as_millis() as u64) < INT_MAX.unsigned_abs()
    }

    /// How long the client may need to notice that the cluster works again.
    #[must_use]
    pub fn recovery_time(&self) -> Duration {
        clients::recovery_time(&self.settings) + self.config.linger
    }

    /// Like `recovery_time`, but without waiting for timeouts. `None` if the settings make the
    /// client wait for them.
    #[must_use]
    pub fn failover_time(&self) -> Option<Duration> {
        let floor = self.config.client.unresponsive_timeout_min;
        let is_prompt =
            self.config.idempotence && !floor.is_zero() && floor <= Duration::from_millis(500);
        (is_prompt && self.can_work())
            .then(|| clients::backoff_time(&self.settings) + self.config.linger)
    }
}

/// Changes the settings that contradict others, which a builder would refuse.
pub(crate) fn repair(settings: &mut DrawnSettings) {
    let config = parse(settings);
    // Idempotence gives way to acks and retries, as it does if the user has not set it.
    if config.acks != Acks::All || config.retries == 0 {
        settings.remove("enable.idempotence");
    }
    if parse(settings).idempotence && config.client.max_in_flight > 5 {
        settings.set("max.in.flight.requests.per.connection", 5);
    }
    let needed = config.linger + config.client.request_timeout;
    if config.delivery_timeout < needed {
        settings.set("delivery.timeout.ms", needed.as_millis());
    }
    if config.batch_size > config.buffer_memory {
        settings.set("batch.size", config.buffer_memory);
    }
    if config.partitioner_rack_aware && config.rack.is_empty() {
        settings.set("client.rack", "rack-3");
    }
}

/// The settings with their defaults.
///
/// # Panics
/// A table has an invalid value.
pub(crate) fn parse(settings: &DrawnSettings) -> ProducerConfig {
    let mut config = ProducerConfig::default();
    for (name, value) in settings.iter() {
        if let Err(error) = config.set(name, value) {
            panic!("the simulation has drawn an invalid value: {error}");
        }
    }
    config.adapt_defaults(|name| settings.get(name).is_some());
    config
}

#[cfg(test)]
mod tests {
    use milena_settings::Settings as _;

    use super::*;
    use crate::choices::{Forced, assert_complete};

    #[test]
    fn each_setting_of_the_producer_is_drawn() {
        assert_complete(
            ProducerConfig::rows().iter().map(|row| row.name),
            &[clients::CLIENT, PRODUCER],
        );
    }

    #[test]
    fn repaired_settings_are_valid() {
        for seed in 0..2_000 {
            let mut config =
                ProducerPlan::random(0, &SeedChoices::new(seed, Forced::default())).config;
            config.set("bootstrap.servers", "a:1").unwrap();
            assert_eq!(config.validate(), Ok(()), "seed {seed}");
        }
    }
}
