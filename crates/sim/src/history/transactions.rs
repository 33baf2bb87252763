//! [`TransactionHistory`]: what the processors were told, and what is in the output.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A transaction of a processor.
#[derive(Debug, Clone, Copy, Default)]
pub struct TransactionAttempt {
    /// The number of its input records.
    pub records: usize,
    /// None if the processor has called commit, and has not learned the result.
    pub is_committed: Option<bool>,
}

/// The result of an input record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OutputRecord {
    /// The index of its transaction in [`TransactionHistory::attempts`].
    pub attempt: usize,
    /// The partition and offset of the input.
    pub input: (i32, i64),
}

impl OutputRecord {
    pub(crate) fn parse(value: &[u8]) -> Option<Self> {
        let mut parts = std::str::from_utf8(value).ok()?.split(' ');
        Some(Self {
            attempt: parts.next()?.parse().ok()?,
            input: (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?),
        })
    }
}

impl fmt::Display for OutputRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.attempt, self.input.0, self.input.1)
    }
}

/// The transactions of a run.
#[derive(Debug, Clone, Default)]
pub struct TransactionHistory {
    /// All transactions, in the order in which they began.
    pub attempts: Vec<TransactionAttempt>,
    /// What a consumer with read_committed has received during the run, by partition. Empty in a run without transactions.
    pub read: BTreeMap<i32, Vec<OutputRecord>>,
    /// The positions of that consumer.
    pub positions: BTreeMap<i32, i64>,
    /// The records that a commit marker follows in each log at the end, by broker and partition.
    pub logged: BTreeMap<(i32, i32), Vec<OutputRecord>>,
    /// The broker, partition and producer id of each transaction without a marker at the end.
    pub hanging: Vec<(i32, i32, i64)>,
    /// Errors that no fault explains.
    pub errors: Vec<String>,
    /// What the run has exercised, such as the states in which a coordinator has failed.
    pub coverage: BTreeSet<String>,
}
