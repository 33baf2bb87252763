//! [`TransactionHistory`]: what the programs with transactions did and were told. Times count from
//! the start of the run.

use std::collections::BTreeMap;
use std::time::Duration;

use super::RecordId;
use super::programs::InputId;

/// A transaction.
#[derive(Debug, Clone, Default)]
pub struct TransactionAttempt {
    /// The index of its program in [`History::instances`](crate::history::History::instances).
    pub instance: usize,
    /// When it began.
    pub began_at: Duration,
    /// When the program first called `commit`, or decided to commit in a two-phase commit.
    pub commit_called_at: Option<Duration>,
    /// The result that the client has reported.
    pub is_committed: Option<bool>,
    /// When the program got that result.
    pub ended_at: Option<Duration>,
    /// The positions of its consumer before the commit, by topic and partition.
    pub positions: Vec<((String, i32), i64)>,
}

/// What the client has reported about a record of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SendOutcome {
    /// The future of `send` was dropped, so the record is not queued.
    Dropped,
    /// `send` has succeeded.
    Queued,
    /// The record was written to this partition and offset.
    Delivered(i32, i64),
    /// `send` or the delivery has failed, so the transaction cannot be committed.
    Failed,
}

/// A record that a program has sent in a transaction. Its value starts with a [`RecordId`], whose
/// number is its index in [`TransactionHistory::records`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OutputRecord {
    /// The index of its transaction in [`TransactionHistory::attempts`].
    pub attempt: usize,
    /// The topic to which it was sent.
    pub topic: &'static str,
    /// The input record from which this record was computed.
    pub input: Option<InputId>,
    /// The hash of its content.
    pub digest: u64,
    /// What the client has reported.
    pub outcome: SendOutcome,
}

impl OutputRecord {
    /// Returns the index that a value starts with.
    pub(crate) fn index_in(value: Option<&[u8]>) -> Option<usize> {
        usize::try_from(RecordId::parse(value?)?.number).ok()
    }
}

/// A record that a consumer with read_committed has returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CommittedRead {
    /// When it was returned.
    pub at: Duration,
    /// Its offset and its content.
    pub id: InputId,
}

/// What a consumer with read_committed has read of a partition between two seeks.
#[derive(Debug, Clone, Default)]
pub struct ReadPass {
    /// The index of its program in [`History::instances`](crate::history::History::instances).
    pub instance: usize,
    /// The topic.
    pub topic: &'static str,
    /// The partition.
    pub partition: i32,
    /// The offset of the seek.
    pub from: i64,
    /// The offset after the last poll, and the time of that poll.
    pub reached: (i64, Duration),
    /// The records, in order.
    pub reads: Vec<CommittedRead>,
}

/// What the settings of a run allow.
#[derive(Debug, Clone, Default)]
pub struct TransactionRules {
    /// Whether processors copy the input. Otherwise the run has only writers.
    pub has_processors: bool,
    /// Whether the processors start at the first record of a partition.
    pub starts_at_beginning: bool,
    /// Whether transaction.version is 2.
    pub has_v2: bool,
    /// Whether brokers offer only older versions of some APIs until the faults are healed.
    pub has_old_brokers: bool,
    /// Whether leaders may append a transactional batch without asking the coordinator.
    pub lacks_verification: bool,
}

/// The transactions of a run.
#[derive(Debug, Clone, Default)]
pub struct TransactionHistory {
    /// The errors with which a coordinator has answered after it had lost its role, each with the
    /// client's machine and the time.
    pub former_coordinator_refusals: Vec<(u32, Duration, milena::ErrorCode)>,
    /// The EndTxn requests that commit, each with the client's machine, the time, and the
    /// producer's id and epoch.
    pub commit_requests: Vec<(u32, Duration, (i64, i16))>,
    /// The attempts to reach a broker that have failed before a request was written, each with the
    /// client's machine and the time. They are lookups of a name or of a coordinator, and attempts
    /// to connect.
    pub failed_approaches: Vec<(u32, Duration)>,
    /// The requests above socket.request.max.bytes that had only one batch of at most the default
    /// batch.size, each with the client's machine and the time. No producer can make such a request
    /// smaller.
    pub oversized_batches: Vec<(u32, Duration)>,
    /// What the settings allow.
    pub rules: TransactionRules,
    /// No `TransactSession` runs until this time. This simulates a deployment that stops all
    /// instances.
    pub stopped_until: Duration,
    /// The machines of the writers.
    pub writers: Vec<u32>,
    /// All transactions, in the order in which they began.
    pub attempts: Vec<TransactionAttempt>,
    /// All their records.
    pub records: Vec<OutputRecord>,
    /// The lowest offset that a `TransactSession` has returned, by topic and partition.
    pub first_returned: BTreeMap<(String, i32), i64>,
    /// The producer id and epoch of the last transaction that each writer has decided to commit in
    /// two phases.
    pub decided: BTreeMap<String, (i64, i16)>,
    /// What the consumers with read_committed have read.
    pub passes: Vec<ReadPass>,
}
