//! [`Instance`]: one start of a program with transactions or in a share group. Times count from the
//! start of the run.

use std::time::Duration;

use milena::Error;
use milena_protocol::records::Record;

use super::record_hash;

/// An error that a program got.
#[derive(Debug, Clone)]
pub struct ProgramError {
    /// When the call returned it.
    pub at: Duration,
    /// The error.
    pub error: Error,
    /// Whether its text names a limit that the seed has drawn for this program, such as
    /// max.block.ms.
    pub names_own_limit: bool,
}

/// An InitProducerId request without an epoch. It fences all earlier producers with its
/// transactional.id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FirstInit {
    /// When it was sent.
    pub at: Duration,
    /// Whether the client has received a response. Without one, the request can take effect at any
    /// later time.
    pub has_response: bool,
}

/// One start of a program.
#[derive(Debug, Clone, Default)]
pub struct Instance {
    /// The client.id of its clients.
    pub name: String,
    /// Its machine. The instances of a machine have the same transactional.id and
    /// group.instance.id.
    pub machine: u32,
    /// When it started.
    pub started_at: Duration,
    /// Its transaction.timeout.ms, if that is not the default.
    pub transaction_timeout: Option<Duration>,
    /// Its `retries`.
    pub retries: u32,
    /// Its `delivery.timeout.ms`.
    pub delivery_timeout: Duration,
    /// When its transactional producer was built.
    pub initialized_at: Option<Duration>,
    /// When it ended or crashed.
    pub ended_at: Option<Duration>,
    /// Whether it has done all its work, so that it needs no successor.
    pub is_done: bool,
    /// The requests with which its producer has started.
    pub inits: Vec<FirstInit>,
    /// The producer id and epoch in each of its requests for the next epoch.
    pub raised_from: Vec<(i64, i16)>,
    /// Whether one of its settings may keep it from all progress.
    pub is_extreme: bool,
    /// Whether it has set milena.missing.topic.timeout.ms, so that a broker without current
    /// metadata can make it give up a topic.
    pub gives_up_missing_topics: bool,
    /// When it has done something that makes a call fail, such as sending a record that is too
    /// large.
    pub mistakes: Vec<Duration>,
    /// Its errors, in order.
    pub errors: Vec<ProgramError>,
}

/// Identifies a record in a log. The content is a part of it, so that an altered record or one of
/// another topic does not match.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct InputId {
    /// The partition.
    pub partition: i32,
    /// The offset.
    pub offset: i64,
    /// The [`content_hash`](super::content_hash).
    pub digest: u64,
}

impl InputId {
    pub(crate) fn of(record: &milena::ConsumerRecord) -> Self {
        let digest = record_hash(&record.key, &record.value, record.headers.iter());
        Self { partition: record.partition, offset: record.offset, digest }
    }

    pub(crate) fn of_logged(partition: i32, record: &Record) -> Self {
        let digest = record_hash(&record.key, &record.value, record.headers.iter());
        Self { partition, offset: record.offset, digest }
    }
}
