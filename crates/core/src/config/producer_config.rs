//! [`ProducerConfig`]: settings of the producer (defaults: Kafka 4.4, behaviours "Defaults").

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use milena_protocol::records::Compression;
use milena_settings::form::{
    BOOLEAN, Choice, Custom, INT_MAX, Number, OPTIONAL_TEXT, Optional, TEXT, int, long, millis,
    one_of,
};
use milena_settings::{ConfigType, ValueForm as _, settings};

use super::client_config::{ClientConfig, Compatibility};
use super::error::ConfigError;

/// The default of batch.size in bytes. Java's producer sends batches of this size, so we can assume
/// that every gateway and link can carry them.
pub(crate) const DEFAULT_BATCH_SIZE: usize = 16 << 10;
const DEFAULT_MAX_REQUEST_SIZE: usize = 1 << 20;

/// Which replicas must have a batch before it is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// `0`: none. The producer does not learn whether the batch was written.
    None,
    /// `1`: the leader.
    Leader,
    /// `all` (−1): all in-sync replicas.
    All,
}

impl Acks {
    /// The number in the request.
    #[doc(hidden)]
    pub const fn to_wire(self) -> i16 {
        match self {
            Self::None => 0,
            Self::Leader => 1,
            Self::All => -1,
        }
    }
}

const ACKS: Choice<Acks> =
    one_of(&[("0", Acks::None), ("1", Acks::Leader), ("all", Acks::All), ("-1", Acks::All)])
        .expecting(ACKS_NAMES);
const ACKS_NAMES: &str = "`all`, `1` or `0`";

impl FromStr for Acks {
    type Err = &'static str;

    fn from_str(s: &str) -> Result<Self, Self::Err> {
        ACKS.parse(s).ok_or(ACKS_NAMES)
    }
}

impl fmt::Display for Acks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&ACKS.format(self))
    }
}

/// How the partition is computed from a record's key. Records without a usable key go to the sticky
/// partition.
///
/// The names are those of librdkafka. Its default is `consistent_random`: use it to keep the
/// partitions of keys when a program moves from librdkafka to this client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeyPartitioner {
    /// `random`: ignores keys.
    Random,
    /// `consistent`: CRC-32. Treats a missing key like an empty one.
    Consistent,
    /// `consistent_random`: CRC-32. Ignores empty keys.
    ConsistentRandom,
    /// `murmur2`: like Kafka's client, but treats a missing key like an empty one.
    Murmur2,
    /// `murmur2_random`: like Kafka's client. The default.
    #[default]
    Murmur2Random,
    /// `fnv1a`: FNV-1a, like the client Sarama. Treats a missing key like an empty one.
    Fnv1a,
    /// `fnv1a_random`: FNV-1a, like the client Sarama.
    Fnv1aRandom,
}

const KEY_PARTITIONER: Choice<KeyPartitioner> = one_of(&[
    ("random", KeyPartitioner::Random),
    ("consistent", KeyPartitioner::Consistent),
    ("consistent_random", KeyPartitioner::ConsistentRandom),
    ("murmur2", KeyPartitioner::Murmur2),
    ("murmur2_random", KeyPartitioner::Murmur2Random),
    ("fnv1a", KeyPartitioner::Fnv1a),
    ("fnv1a_random", KeyPartitioner::Fnv1aRandom),
])
.expecting(KEY_PARTITIONER_NAMES);
const KEY_PARTITIONER_NAMES: &str = "`murmur2_random` (Kafka's), `consistent_random` \
    (librdkafka's), `random`, `consistent`, `murmur2`, `fnv1a` or `fnv1a_random`";

impl FromStr for KeyPartitioner {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        KEY_PARTITIONER.parse(name).ok_or(KEY_PARTITIONER_NAMES)
    }
}

settings! {
    /// Settings of the producer.
    #[derive(PartialEq)]
    pub struct ProducerConfig: Default;
    parts {
        /// The settings that all clients have.
        pub client: ClientConfig,
    }
    fields {
        /// Whether the user has set max.request.size, even if to its default.
        #[doc(hidden)]
        pub is_max_request_size_set: bool = false,
    }

    /// Which replicas must have a batch before it is acknowledged: `all`, `1` or `0`.
    "acks" acks: Acks = Acks::All, ACKS;
    /// Whether brokers write a record only once, even if it is sent again. The default is `false`
    /// with acks=0, acks=1 or retries=0.
    "enable.idempotence" idempotence: bool = true, BOOLEAN;
    /// Identifies a transactional producer across restarts. A new producer fences the earlier ones
    /// with the same id.
    "transactional.id" transactional_id: Option<String> = None, OPTIONAL_TEXT;
    /// The time from the first request of a transaction until the coordinator aborts it.
    "transaction.timeout.ms" transaction_timeout: Duration = Duration::from_secs(60), millis(0..);
    /// Whether transactions are part of an external two-phase commit (KIP-939). They then have no
    /// timeout.
    "transaction.two.phase.commit.enable" two_phase_commit: bool = false, BOOLEAN;
    /// How long a batch that is not full waits for more records.
    "linger.ms" linger: Duration = Duration::from_millis(5), millis(0..);
    /// The size at which a batch is sent without waiting for linger.ms. With idempotence, it may
    /// grow further while its broker is busy.
    "batch.size" batch_size: usize = DEFAULT_BATCH_SIZE, int(0..=INT_MAX);
    /// The memory for all unacknowledged batches in bytes.
    "buffer.memory" buffer_memory: usize = 32 << 20, long(1..);
    /// How long `send` waits for metadata or memory.
    "max.block.ms" max_block: Duration = Duration::from_secs(60), millis(0..);
    /// The maximum size of a record and of a request. If it is not set, the requests of an
    /// idempotent producer may grow to a quarter of buffer.memory.
    "max.request.size" max_request_size: usize = DEFAULT_MAX_REQUEST_SIZE, int(1..=INT_MAX);
    /// The time from `send` until a record is acknowledged or fails, including retries.
    "delivery.timeout.ms" delivery_timeout: Duration = Duration::from_secs(120), millis(0..);
    /// The maximum number of retries. Unlimited by default, because delivery.timeout.ms limits
    /// them.
    "retries" retries: u32 = INT_MAX as u32, int(0..=INT_MAX);
    /// The compression of batches: `none`, `gzip`, `snappy`, `lz4` or `zstd`.
    "compression.type" compression: Compression = Compression::None, COMPRESSION;
    /// The level of gzip: 1 to 9, or -1 for level 5. Java's default is level 6, which takes much
    /// more time for slightly smaller batches.
    "compression.gzip.level" compression_gzip_level: Option<i32> = None,
        Optional(levels(Compression::Gzip), &["-1"]);
    /// The level of lz4: 1 to 17.
    "compression.lz4.level" compression_lz4_level: Option<i32> = None,
        Optional(levels(Compression::Lz4), &[]);
    /// The level of zstd, up to 22. The default level is 3.
    "compression.zstd.level" compression_zstd_level: Option<i32> = None,
        Optional(levels(Compression::Zstd), &[]);
    /// How the partition is computed from the key: `murmur2_random` like Kafka, or another
    /// partitioner of librdkafka.
    "partitioner" key_partitioner: KeyPartitioner = KeyPartitioner::Murmur2Random, KEY_PARTITIONER;
    /// With Kafka's `RoundRobinPartitioner`, each record goes to the next partition, whatever its
    /// key is. Instead of other classes, use `ProducerBuilder::partitioner`.
    "partitioner.class" partitioner_round_robin: bool = false, PARTITIONER_CLASS;
    /// Whether records without a key go to leaders in client.rack, if one is available (KIP-1123).
    "partitioner.rack.aware" partitioner_rack_aware: bool = false, BOOLEAN;
    /// The rack of the producer, for partitioner.rack.aware.
    "client.rack" rack: String = String::new(), TEXT;
    /// Whether the partitioner ignores keys.
    "partitioner.ignore.keys" partitioner_ignore_keys: bool = false, BOOLEAN;
    /// Whether faster brokers get more of the records without a key.
    "partitioner.adaptive.partitioning.enable" partitioner_adaptive: bool = true, BOOLEAN;
    /// Records without a key avoid partitions whose broker has accepted no request for this time. 0
    /// disables this.
    "partitioner.availability.timeout.ms"
        partitioner_availability_timeout: Duration = Duration::ZERO, millis(0..);
    /// The part of buffer.memory for records to unresponsive brokers and to partitions without a
    /// leader. The rest is reserved for the other partitions.
    "milena.unavailable.partitions.memory.percent"
        unavailable_partitions_memory_percent: u8 = 50, int(0..=100);
    /// Whether batches in flight are sent to a new leader at once, without waiting for the old one.
    /// Without idempotence, both brokers may write them. With idempotence this is safe and always
    /// done.
    "milena.failover.allow.duplicates" failover_allows_duplicates: bool = false, BOOLEAN;
    /// The size up to which a batch grows. max.request.size also limits it, and a single record may
    /// be larger. A batch.size above 1,000,000 raises the default to match. Lower this setting if a
    /// gateway closes connections at a smaller size.
    "milena.batch.max.bytes" batch_max_bytes: usize = 1_000_000, int(1..=INT_MAX);
    /// The maximum number of records in a batch.
    "milena.batch.max.records" batch_max_records: u32 = INT_MAX as u32, int(1..=INT_MAX);
    /// How long a leader may wait for its followers. 0 means request.timeout.ms.
    "milena.replication.timeout.ms" replication_timeout: Duration = Duration::ZERO, millis(0..);
}

const COMPRESSION: Custom<Compression> = Custom {
    config_type: ConfigType::String,
    parse: |name| name.parse().ok(),
    format: |codec| codec.name().to_owned(),
    expected: "`none`, `gzip`, `snappy`, `lz4` or `zstd`",
};
const PARTITIONER_CLASS: Choice<bool> =
    one_of(&[("", false), ("org.apache.kafka.clients.producer.RoundRobinPartitioner", true)]);

fn levels(codec: Compression) -> Number {
    let (min, max) = codec.levels().unwrap_or(0..=0).into_inner();
    int(i64::from(min)..=i64::from(max))
}

impl ProducerConfig {
    /// The part of buffer.memory from milena.unavailable.partitions.memory.percent, in bytes.
    #[must_use]
    pub fn unavailable_memory_limit(&self) -> usize {
        self.buffer_memory / 100 * usize::from(self.unavailable_partitions_memory_percent)
    }

    /// Returns the size to which a produce request may grow (behaviour accumulator_72).
    ///
    /// Five requests of 1 MiB in flight cannot saturate a high-latency link. But a broker or a
    /// gateway may close the connection when it receives a larger request, and only an idempotent
    /// producer can then resend its batches without writing duplicates.
    #[must_use]
    pub fn max_grown_request_size(&self) -> usize {
        let is_default =
            !self.is_max_request_size_set && self.max_request_size == DEFAULT_MAX_REQUEST_SIZE;
        if is_default && self.idempotence && self.client.compatibility == Compatibility::Native {
            self.max_request_size.max(self.buffer_memory / 4)
        } else {
            self.max_request_size
        }
    }

    /// The time after which the Sender wants to send a batch, so that the batch really waits for
    /// about linger.ms (behaviour accumulator_75).
    ///
    /// The driver's timer counts whole milliseconds, and rounds both its deadline and its sleep up.
    /// So it fires between 0 and 2 ms late, and a linger time of 5 ms would take 6 ms on average.
    /// The result is never zero for a linger time of 1 ms, because zero would send each record at
    /// once.
    pub(crate) fn aimed_linger(&self) -> Duration {
        const MEAN_TIMER_DELAY: Duration = Duration::from_millis(1);
        self.linger - MEAN_TIMER_DELAY.min(self.linger / 2)
    }

    /// The compression level of the selected codec (KIP-390). `None` for its default.
    #[must_use]
    pub fn compression_level(&self) -> Option<i32> {
        /// One below Java's default. For large batches, level 6 needs 40 to 80 % more time, and
        /// saves 1 to 3 % of the bytes (docs/dev/performance.md).
        const DEFAULT_GZIP_LEVEL: i32 = 5;

        match self.compression {
            Compression::None | Compression::Snappy => None,
            Compression::Gzip => self.compression_gzip_level.or(Some(DEFAULT_GZIP_LEVEL)),
            Compression::Lz4 => self.compression_lz4_level,
            Compression::Zstd => self.compression_zstd_level,
        }
    }

    /// Changes defaults that contradict the user's settings, like Kafka's producer. `is_set`
    /// returns whether the user has set a name.
    pub fn adapt_defaults(&mut self, is_set: impl Fn(&str) -> bool) {
        let is_required = is_set("enable.idempotence") || self.transactional_id.is_some();
        if !is_required && (self.acks != Acks::All || self.retries == 0) {
            tracing::info!(
                "idempotence is disabled, because it needs acks=all and retries greater than 0"
            );
            self.idempotence = false;
        }

        self.is_max_request_size_set = is_set("max.request.size");

        if !is_set("milena.batch.max.bytes")
            && self.batch_max_bytes == Self::default().batch_max_bytes
        {
            self.batch_max_bytes = self.batch_max_bytes.max(self.batch_size);
        }

        if !is_set("delivery.timeout.ms")
            && self.delivery_timeout == Self::default().delivery_timeout
        {
            let needed = self.linger.saturating_add(self.client.request_timeout);
            self.delivery_timeout = self.delivery_timeout.max(needed);
        }
    }

    /// Whether requests in flight still wait for a broker that has left the metadata, because a
    /// retry is impossible or could duplicate records.
    pub(crate) fn awaits_removed_brokers(&self) -> bool {
        // With acks=1, a removed broker acknowledges records that the new leader lacks. A duplicate
        // is better than that loss.
        let avoids_duplicates =
            self.acks == Acks::All && !self.idempotence && !self.failover_allows_duplicates;
        self.retries == 0 || avoids_duplicates
    }

    /// Turns off the features that Java's producer lacks: growing batches and requests, the
    /// detection of unresponsive brokers, hedged requests, and early resends to a new leader.
    #[doc(hidden)]
    pub fn turn_off_inventions(&mut self) {
        self.batch_max_bytes = self.batch_max_bytes.min(self.batch_size.max(1));
        self.unavailable_partitions_memory_percent = 100;
        self.client.unresponsive_timeout_min = Duration::ZERO;
        self.client.compatibility = Compatibility::Java;
    }

    /// Checks settings that depend on each other, like Kafka's `ProducerConfig`.
    ///
    /// # Errors
    /// [`ConfigError::Conflict`] names the settings that contradict each other, and valid values.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let conflict = |text: String| Err(ConfigError::Conflict(text));
        self.client.validate()?;

        if self.transactional_id.is_some() && !(self.idempotence && self.acks == Acks::All) {
            return conflict(
                "`transactional.id` needs `enable.idempotence=true` and `acks=all`".to_owned(),
            );
        }
        if self.two_phase_commit && self.transactional_id.is_none() {
            return conflict(
                "`transaction.two.phase.commit.enable=true` needs a `transactional.id`".to_owned(),
            );
        }

        if self.idempotence && self.acks != Acks::All {
            return conflict(format!(
                "`enable.idempotence=true` needs `acks=all`, but acks={}: set \
                 `enable.idempotence=false` to produce without idempotence",
                self.acks
            ));
        }

        // A broker remembers only the last five batches of a producer in each partition, so it
        // could not recognise an older duplicate.
        if self.idempotence && self.client.max_in_flight > 5 {
            return conflict(format!(
                "`enable.idempotence=true` needs `max.in.flight.requests.per.connection` of at \
                 most 5, but it is {}",
                self.client.max_in_flight
            ));
        }
        if self.idempotence && self.retries == 0 {
            return conflict("`enable.idempotence=true` needs `retries` greater than 0".to_owned());
        }

        let needed = self.linger.saturating_add(self.client.request_timeout);
        if self.delivery_timeout < needed {
            return conflict(format!(
                "`delivery.timeout.ms` ({} ms) must be at least `linger.ms` + \
                 `request.timeout.ms` ({} ms)",
                self.delivery_timeout.as_millis(),
                needed.as_millis()
            ));
        }

        if self.partitioner_rack_aware && self.rack.is_empty() {
            return conflict("`partitioner.rack.aware=true` needs `client.rack`".to_owned());
        }
        if self.buffer_memory < self.batch_size {
            return conflict(format!(
                "`buffer.memory` ({} bytes) must hold at least one batch of `batch.size` ({} \
                 bytes)",
                self.buffer_memory, self.batch_size
            ));
        }

        Ok(())
    }
}
