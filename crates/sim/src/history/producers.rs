//! The records that producers have sent, their results, and what the settings of each producer
//! promise.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use milena::{Error, ErrorCode, ErrorKind};

/// A record that a program has passed to a producer.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Sent {
    /// When the call began, since the start of the run.
    pub at: Duration,
    /// The partition that the program or its partitioner has selected.
    pub partition: Option<i32>,
    /// The number of partitions that the topic really had when the call began.
    pub existing_partitions: i32,
    /// Whether the call was `try_send`, which decides by the metadata that the producer has.
    pub is_try: bool,
    /// What the record contains.
    pub content: Content,
    /// `None` if the call has failed or was dropped.
    pub queued: Option<Queued>,
    /// The result and its time. `None` if the program has dropped the call or the delivery, or has
    /// crashed.
    pub outcome: Option<(Duration, Outcome)>,
    /// How often the program's partitioner was asked for it.
    pub partitioner_calls: u32,
    /// The requests that have carried it, oldest first.
    pub attempts: Vec<ProduceAttempt>,
}

impl Sent {
    /// Whether the client has read this code in a response for the record.
    #[must_use]
    pub fn has_response(&self, code: ErrorCode) -> bool {
        self.attempts.iter().any(|attempt| attempt.response.is_some_and(|(_, found)| found == code))
    }
}

/// The properties of a record's content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Content {
    /// The bytes of key and value.
    pub size: usize,
    /// Whether it has a key.
    pub has_key: bool,
    /// The timestamp, if the program has set it.
    pub timestamp: Option<i64>,
    /// A hash of key, value and headers.
    pub digest: u64,
}

/// A Produce request that has carried a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ProduceAttempt {
    /// When the client wrote it, since the start of the run.
    pub at: Duration,
    /// The partition.
    pub partition: i32,
    /// The producer id of the batch.
    pub producer_id: i64,
    /// The batch's epoch and its first sequence number.
    pub sequence: (i16, i32),
    /// When the client read the response, and its code. Without a response, the request can take
    /// effect at any later time.
    pub response: Option<(Duration, ErrorCode)>,
}

/// How a record entered a producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Queued {
    /// The time since the start of the run.
    pub at: Duration,
    /// How many producers the machine had built before this one. In a transaction, it is the index
    /// of the program's instance.
    pub client: u32,
    /// How many records the machine had queued before this one.
    pub order: u64,
}

/// The result of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// It was written. The partition is unknown if only `close` has reported that.
    Acknowledged {
        /// The partition.
        partition: Option<i32>,
        /// The offset.
        offset: Option<i64>,
    },
    /// The call or the delivery has failed.
    Failed(Failure),
}

/// The error of a record or of a call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The kind.
    pub kind: ErrorKind,
    /// The broker's code.
    pub code: Option<ErrorCode>,
    /// The partition that the error names.
    pub partition: Option<i32>,
    /// Whether the record itself is not the cause.
    pub is_retriable: bool,
    /// Whether the producer has failed permanently.
    pub is_fatal: bool,
    /// Whether the record may be in the log.
    pub maybe_written: bool,
    /// The text.
    pub text: String,
}

impl From<&Error> for Failure {
    fn from(error: &Error) -> Self {
        Self {
            kind: error.kind(),
            code: error.code(),
            partition: error.partition(),
            is_retriable: error.is_retriable(),
            is_fatal: error.is_fatal(),
            maybe_written: error.maybe_written(),
            text: error.to_string(),
        }
    }
}

/// What the settings of a producer promise.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ProducerPromises {
    /// `acks`, as in a request.
    pub acks: i16,
    /// `enable.idempotence`.
    pub is_idempotent: bool,
    /// `retries`.
    pub retries: u32,
    /// `max.in.flight.requests.per.connection`.
    pub max_in_flight: usize,
    /// Whether it has a codec.
    pub is_compressed: bool,
    /// `batch.size`.
    pub batch_size: usize,
    /// `max.request.size`.
    pub max_request_size: usize,
    /// The size to which a request with several records may grow. It is `max.request.size` if that
    /// is set.
    pub max_grown_request_size: usize,
    /// `buffer.memory`.
    pub buffer_memory: usize,
    /// `delivery.timeout.ms`.
    pub delivery_timeout: Duration,
    /// `delivery.timeout.ms` without the waits that the settings cause in a healthy cluster, such
    /// as `linger.ms`.
    pub time_to_deliver: Duration,
    /// How long the client may need to notice that the cluster works again. `None` if its settings
    /// promise no progress.
    pub recovery_time: Option<Duration>,
    /// How long it may need to find a new leader after a host has died (behaviour unhealthy_36).
    /// `None` if its settings make it wait for a timeout.
    pub failover_time: Option<Duration>,
}

/// The properties of the simulated environment on which a producer's guarantees depend.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ProducerWorld {
    /// The number of machines with brokers.
    pub brokers: usize,
    /// Whether the run has any fault.
    pub has_faults: bool,
    /// Whether the link may need longer for a burst than the producer waits.
    pub is_slow: bool,
    /// Whether brokers close idle connections within the run. A request may be on its way then.
    pub closes_idle_connections: bool,
}

/// A call or a delivery that has taken longer than its timeout.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overrun {
    /// The call.
    pub call: &'static str,
    /// When the timeout ended.
    pub deadline: Duration,
    /// When the call ended.
    pub ended_at: Duration,
}

/// Bytes that a process has allocated and not freed.
#[derive(Debug, Clone, Copy, Default)]
pub struct HeldMemory {
    /// The maximum after a burst.
    pub peak: usize,
    /// When all its producers had ended.
    pub at_end: usize,
}

/// The events of a machine with a producer.
#[derive(Debug, Clone, Default)]
pub struct ProducerHistory {
    /// What its settings promise.
    pub promises: ProducerPromises,
    /// Its surroundings.
    pub world: ProducerWorld,
    /// The number of producers that it has built.
    pub clients: u32,
    /// The number of records that it has created.
    pub created: u64,
    /// The number of records that it has queued.
    pub queued: u64,
    /// The number of callers that its surges have started.
    pub surge_callers: usize,
    /// The periods in which its process was stopped.
    pub freezes: Vec<RangeInclusive<Duration>>,
    /// The time from which each of its producers may give up its records, because the program has
    /// closed it.
    pub close_deadlines: BTreeMap<u32, Duration>,
    /// When a proxy or a broker has closed a connection because a request was too large.
    pub oversized_requests: Vec<Duration>,
    /// The calls that ended late.
    pub overruns: Vec<Overrun>,
    /// The size of its largest request with several records.
    pub largest_request: usize,
    /// The size of its largest batch with several records.
    pub largest_batch: usize,
    /// The heap memory of its process.
    pub memory: HeldMemory,
    /// Whether it has delivered a record to each partition after the faults.
    pub has_recovered: bool,
}

impl ProducerHistory {
    /// Whether the process was stopped at some time in this period.
    #[must_use]
    pub fn was_frozen(&self, from: Duration, until: Duration) -> bool {
        self.freezes.iter().any(|freeze| *freeze.start() <= until && from < *freeze.end())
    }
}
