//! [`CallSize`]: limits the records in a call while a dependency fails, because the batch may be
//! too large for it.
//!
//! A database that cancels a statement after a time looks like one that is down. A sink that gets
//! 50 records at a time in daily traffic then stores nothing of a backlog, because each batch of
//! 5,000 fails in the same way. So repeated failures halve the size, and successes double it again.
//! After a real outage, the size has shrunk to one record, and is back at 5,000 after 13 calls.
//!
//! If the size is the cause, doubling it fails again, and each such failure costs the database's
//! whole timeout. So if a call fails right after a doubling, the size returns at once to the one
//! that has worked. The next doubling then needs 4 successful calls, and after another such
//! failure 16.

/// The size is halved at this many failures in a row, and at each further one. A single failure is
/// usually just a closed connection.
const FAILURES_TO_HALVE: u32 = 3;
/// Each failed doubling multiplies `patience` by this factor, up to `PATIENCE_MAX`.
const PATIENCE_FACTOR: u32 = 4;
const PATIENCE_MAX: u32 = 16;

#[derive(Debug)]
pub(super) struct CallSize {
    max_records: usize,
    limit: usize,
    failures_in_a_row: u32,
    /// The size before the last doubling, until a larger call has ended.
    proven: Option<usize>,
    /// The calls at the limit that have succeeded in a row.
    successes: u32,
    /// The number of such successes that the next doubling needs.
    patience: u32,
}

impl CallSize {
    pub(super) fn new(max_records: usize) -> Self {
        Self {
            max_records,
            limit: max_records,
            failures_in_a_row: 0,
            proven: None,
            successes: 0,
            patience: 1,
        }
    }

    /// Returns the most records that the next call may have.
    pub(super) fn limit(&self) -> usize {
        self.limit
    }

    pub(super) fn note_success(&mut self, len: usize) {
        self.failures_in_a_row = 0;
        if self.proven.take_if(|proven| len > *proven).is_some() {
            self.patience = 1;
        }

        // A call below the limit says nothing about a larger one.
        if len < self.limit || self.limit == self.max_records {
            return;
        }

        self.successes += 1;
        if self.successes >= self.patience {
            self.proven = Some(self.limit);
            self.limit = self.limit.saturating_mul(2).min(self.max_records);
            self.successes = 0;
        }
    }

    /// Notes that a call with `len` records has failed without blaming a record. A timeout suggests
    /// that the call was too large, so it halves the size at once, without waiting for
    /// `FAILURES_TO_HALVE` failures.
    pub(super) fn note_outage(&mut self, len: usize, is_timeout: bool) {
        self.failures_in_a_row = self.failures_in_a_row.saturating_add(1);
        self.successes = 0;

        if let Some(proven) = self.proven.take().filter(|proven| len > *proven) {
            self.limit = proven;
            self.patience = (self.patience * PATIENCE_FACTOR).min(PATIENCE_MAX);
        } else if is_timeout || self.failures_in_a_row >= FAILURES_TO_HALVE {
            self.limit = (len / 2).max(1);
        }
    }
}
