//! [`ExpiryResponse`]: what a program has done after retention had overtaken its committed offsets.

use super::story::{InputPlace, RunHistory};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExpiryResponse {
    /// It has committed none of the surviving records, so an operator can still decide where it
    /// goes on.
    Stopped,
    /// It has committed or fetched past a surviving record that it has never received.
    Skipped,
    /// It has gone on with the first surviving records.
    Resumed,
}

impl ExpiryResponse {
    /// `log_starts` has the first surviving record of each partition in which records have expired.
    /// Returns `None` if there is none.
    ///
    /// `is_fetched` says whether the program has reached the end of all input. After a jump there,
    /// it may have had nothing to commit.
    pub(crate) fn of(
        log_starts: &[InputPlace],
        history: &RunHistory,
        is_fetched: bool,
    ) -> Option<Self> {
        if log_starts.is_empty() {
            return None;
        }

        let mut response = Self::Stopped;
        for InputPlace { partition, offset } in log_starts {
            let Some(reads) = history.reads.get(partition) else { continue };
            let is_committed = reads.commits.iter().any(|(_, committed)| committed > offset);
            let is_delivered = reads.deliveries.iter().any(|(_, offsets)| offsets.contains(offset));

            if (is_committed || is_fetched) && !is_delivered {
                return Some(Self::Skipped);
            } else if is_committed {
                response = Self::Resumed;
            }
        }
        Some(response)
    }
}
