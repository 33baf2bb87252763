//! [`DeferredAnswers`]: answers that wait for replication (Kafka: `DeferredEventQueue`).

use std::collections::BTreeMap;

use milena_protocol::ErrorCode;
use tokio::time::Instant;

use super::operation_key::OperationKey;
use super::shard::Answer;

/// When `ends` has this many keys, the first removal of replicated ones takes place.
const FIRST_PRUNE: usize = 1_024;

/// The answers of one partition that wait for the high watermark to advance.
pub(super) struct DeferredAnswers {
    high_watermark: i64,
    /// The log end offset when the partition was loaded. Records before it may not be replicated yet.
    loaded_end: i64,
    /// The current log end offset.
    log_end: i64,
    /// For each key, the offset after its last record; keys whose records are all replicated may be missing. An answer
    /// waits for its own key only, so a stalled follower does not delay heartbeats of groups that write nothing.
    ends: BTreeMap<String, i64>,
    prune_at: usize,
    /// The waiting answers with their deadlines, by the high watermark that they need.
    waiting: BTreeMap<i64, Vec<(Instant, Answer)>>,
}

impl DeferredAnswers {
    pub(super) fn new(loaded_end: i64) -> Self {
        Self {
            high_watermark: 0,
            loaded_end,
            log_end: loaded_end,
            ends: BTreeMap::new(),
            prune_at: FIRST_PRUNE,
            waiting: BTreeMap::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Notes that an operation's records are in the log, and that the log now ends at `end`.
    pub(super) fn add_records(&mut self, key: &OperationKey, end: i64) {
        self.log_end = end;
        match key {
            OperationKey::Exclusive(id) | OperationKey::Shared(id) => {
                self.ends.insert(id.clone(), end);
            }
            // The operation may have written records of any key.
            OperationKey::All => self.loaded_end = end,
        }
    }

    /// Sends the answers when all records that an operation with this key may have read are replicated.
    pub(super) fn add(&mut self, key: &OperationKey, deadline: Instant, answers: Vec<Answer>) {
        let needed = match key {
            OperationKey::Exclusive(id) | OperationKey::Shared(id) => {
                self.ends.get(id).copied().unwrap_or(self.loaded_end).max(self.loaded_end)
            }
            OperationKey::All => self.log_end,
        };
        if needed <= self.high_watermark {
            answers.into_iter().for_each(|answer| answer(Ok(())));
        } else if !answers.is_empty() {
            let answers = answers.into_iter().map(|answer| (deadline, answer));
            self.waiting.entry(needed).or_default().extend(answers);
        }
    }

    /// Sends the answers that have waited for this high watermark.
    pub(super) fn advance_high_watermark(&mut self, high_watermark: i64) {
        self.high_watermark = self.high_watermark.max(high_watermark);
        while let Some(first) = self.waiting.first_entry().filter(|first| *first.key() <= high_watermark) {
            first.remove().into_iter().for_each(|(_, answer)| answer(Ok(())));
        }
        if high_watermark >= self.log_end {
            self.ends.clear();
        } else if self.ends.len() >= self.prune_at {
            self.ends.retain(|_, end| *end > high_watermark);
            self.prune_at = FIRST_PRUNE.max(2 * self.ends.len());
        }
    }

    /// Returns the deadline of the next answer.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        // Answers that need a lower offset were added earlier, so their deadlines are earlier.
        self.waiting.first_key_value()?.1.first().map(|(deadline, _)| *deadline)
    }

    /// Sends an error for answers whose deadline has passed. Their records stay in the log, and may be replicated
    /// later.
    pub(super) fn expire(&mut self, now: Instant) {
        while self.next_deadline().is_some_and(|deadline| deadline <= now) {
            let Some(mut first) = self.waiting.first_entry() else { return };
            let (late, waiting): (Vec<_>, Vec<_>) =
                std::mem::take(first.get_mut()).into_iter().partition(|(deadline, _)| *deadline <= now);
            if waiting.is_empty() {
                first.remove();
            } else {
                first.insert(waiting);
            }
            late.into_iter().for_each(|(_, answer)| answer(Err(ErrorCode::COORDINATOR_NOT_AVAILABLE)));
        }
    }
}
