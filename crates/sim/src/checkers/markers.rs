//! Finds the result of each record's transaction by the markers in the log, without the brokers'
//! index of aborted transactions.

use std::collections::BTreeMap;
use std::time::Duration;

use milena_protocol::Uuid;
use milena_protocol::records::RecordBatch;

use crate::history::{
    ArchivedLog, Excuse, History, InputId, OutputRecord, SendOutcome, TransactionHistory,
    records_of,
};

/// The key of a commit marker: version 0, type 1.
const COMMIT_KEY: &[u8] = &[0, 0, 0, 1];

/// The state of a record's transaction. A record without one is committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TransactionState {
    Committed,
    Aborted,
    Open,
    /// The batch has arrived after the marker of its own transaction, so the producer's next marker
    /// says nothing about it.
    Unknown(Excuse),
}

/// A record that has been below a high watermark.
#[derive(Debug, Clone, Copy)]
pub(super) struct Written {
    pub(super) topic: &'static str,
    pub(super) topic_id: Uuid,
    pub(super) id: InputId,
    /// Its index in the history, if a program with transactions has sent it.
    pub(super) index: Option<usize>,
    pub(super) transaction_state: TransactionState,
}

/// Returns the records of these topics. Those of a partition are in order.
pub(super) fn written(history: &History, topics: &[&'static str]) -> Vec<Written> {
    let mut all = Vec::new();
    for &topic in topics {
        for ((topic_id, partition), log) in history.archive.logs_of(topic) {
            all.extend(LogReader { history, topic, topic_id, partition, log }.read());
        }
    }
    all
}

/// Reads the batches of one partition.
struct LogReader<'a> {
    history: &'a History,
    topic: &'static str,
    topic_id: Uuid,
    partition: i32,
    log: &'a ArchivedLog,
}

impl LogReader<'_> {
    fn read(&self) -> Vec<Written> {
        let Self { history, topic, topic_id, partition, log } = *self;
        let mut all = Vec::<Written>::new();
        let mut epochs = BTreeMap::new();
        // By producer id: the indices of the records that wait for a marker.
        let mut open = BTreeMap::<i64, Vec<usize>>::new();
        // By producer id: the offset of its last abort marker.
        let mut aborts = BTreeMap::new();
        for batch in &log.batches {
            let header = batch.header();
            let is_fenced = epochs.insert(header.producer_id, header.producer_epoch)
                > Some(header.producer_epoch);
            for record in records_of(batch) {
                if batch.is_control() {
                    let is_commit = record.key.as_deref() == Some(COMMIT_KEY);
                    let transaction_state = if is_commit {
                        TransactionState::Committed
                    } else {
                        TransactionState::Aborted
                    };
                    if !is_commit {
                        aborts.insert(header.producer_id, record.offset);
                    }
                    for place in open.remove(&header.producer_id).unwrap_or_default() {
                        all[place].transaction_state = transaction_state;
                    }
                    continue;
                }
                let is_transactional = header.attributes.is_transactional();
                let index =
                    OutputRecord::index_in(record.value.as_deref()).filter(|_| is_transactional);
                let transaction_state = if !is_transactional {
                    TransactionState::Committed
                } else if let Some(cause) = forgotten_at(log, batch)
                    && is_fenced
                    && history.transactions.rules.lacks_verification
                {
                    // Without verification, only the leader's memory of the epoch stops a fenced
                    // producer (docs/limits.md).
                    TransactionState::Unknown(cause)
                } else if self.may_follow_own_abort(index, aborts.get(&header.producer_id).copied())
                {
                    TransactionState::Unknown(Excuse::UnverifiedLateBatch)
                } else {
                    open.entry(header.producer_id).or_default().push(all.len());
                    TransactionState::Open
                };
                let id = InputId::of_logged(partition, &record);
                all.push(Written { topic, topic_id, id, index, transaction_state });
            }
        }
        all
    }

    /// Whether the record with this index may have arrived after the marker at `abort_offset` had
    /// ended its transaction.
    ///
    /// Below transaction version 2, an abort does not change the epoch. So only verification stops
    /// a batch that was still on its way, and without it the batch becomes a part of the producer's
    /// next transaction, as in Kafka (KIP-890). The program need not have heard of the abort,
    /// because the client aborts by itself when the transaction times out.
    fn may_follow_own_abort(&self, index: Option<usize>, abort_offset: Option<i64>) -> bool {
        let TransactionHistory { rules, records, attempts, .. } = &self.history.transactions;
        let (Some(record), Some(abort_offset)) =
            (index.and_then(|index| records.get(index)), abort_offset)
        else {
            return false;
        };
        let attempt = &attempts[record.attempt];
        rules.lacks_verification
            && (!rules.has_v2 || rules.has_old_brokers)
            && attempt.is_committed != Some(true)
            && !matches!(record.outcome, SendOutcome::Delivered(..))
            && self.history.committed_at(self.topic_id, self.partition, abort_offset)
                > Some(attempt.began_at)
    }
}

/// Why the leader did not know the batch's producer when it appended the batch.
fn forgotten_at(log: &ArchivedLog, batch: &RecordBatch) -> Option<Excuse> {
    let place = (batch.header().producer_id, batch.header().base_offset);
    log.forgotten_producers
        .iter()
        .find(|one| (one.producer_id, one.offset) == place)
        .map(|one| one.cause)
}

/// By topic id and partition: the first offset with an unknown fate, and its excuse. A consumer may
/// never get beyond that offset, because the transaction hangs.
pub(super) fn first_unknown(all: &[Written]) -> BTreeMap<(Uuid, i32), (i64, Excuse)> {
    let mut firsts = BTreeMap::new();
    for written in all {
        if let Some(excuse) = written.excuse() {
            let first = firsts
                .entry((written.topic_id, written.id.partition))
                .or_insert((i64::MAX, excuse));
            *first = (written.id.offset, excuse).min(*first);
        }
    }
    firsts
}

impl Written {
    pub(super) fn excuse(&self) -> Option<Excuse> {
        if let TransactionState::Unknown(excuse) = self.transaction_state {
            Some(excuse)
        } else {
            None
        }
    }

    /// The excuse for a record that no consumer has reached. `firsts` is the result of
    /// [`first_unknown`].
    pub(super) fn blocked_by(
        &self,
        firsts: &BTreeMap<(Uuid, i32), (i64, Excuse)>,
    ) -> Option<Excuse> {
        let (offset, excuse) = firsts.get(&(self.topic_id, self.id.partition))?;
        (*offset <= self.id.offset).then_some(*excuse)
    }

    /// Whether the record is certain to be in its log at the end of the run.
    pub(super) fn is_kept(&self, history: &History) -> bool {
        !history.may_be_removed(self.topic_id, self.id.partition, self.id.offset, Duration::MAX)
    }
}
