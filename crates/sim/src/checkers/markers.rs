//! Finds the result of each record's transaction by the markers in the log, without the brokers' index of aborted transactions.

use std::collections::BTreeMap;
use std::time::Duration;

use milena_protocol::Uuid;
use milena_protocol::records::RecordBatch;

use crate::history::{History, InputId, OutputRecord};

/// The key of a commit marker: version 0, type 1.
const COMMIT_KEY: &[u8] = &[0, 0, 0, 1];

/// How long a client may take to believe that a topic was created again (metadata_64).
const STRAY_TIME: Duration = Duration::from_secs(6);

/// The state of a record's transaction. A record without one is committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Committed,
    Aborted,
    Open,
}

/// A record that has been below a high watermark.
#[derive(Debug, Clone, Copy)]
pub(super) struct Written {
    pub(super) topic: &'static str,
    pub(super) topic_id: Uuid,
    pub(super) id: InputId,
    /// Its index in the history, if a program with transactions has sent it.
    pub(super) index: Option<usize>,
    pub(super) fate: Fate,
}

/// Returns the records of all topics that have had these names. Those of a partition are in order.
pub(super) fn written(history: &History, topics: &[&'static str]) -> Vec<Written> {
    let mut all: Vec<Written> = Vec::new();
    for &topic in topics {
        for (&(topic_id, partition), log) in history.archive.logs.iter().filter(|(_, log)| log.topic == topic)
        {
            let mut open = BTreeMap::<i64, Vec<usize>>::new();
            for batch in &log.batches {
                let header = batch.header();
                for record in batch.records(usize::MAX).into_iter().flatten().flatten() {
                    let (key, value) = (record.key.as_deref(), record.value.as_deref());
                    if header.attributes.is_control() {
                        let fate = if key == Some(COMMIT_KEY) { Fate::Committed } else { Fate::Aborted };
                        open.remove(&header.producer_id)
                            .into_iter()
                            .flatten()
                            .for_each(|place| all[place].fate = fate);
                        continue;
                    }
                    let id = InputId::new(partition, record.offset, key, value);
                    let mut written = Written { topic, topic_id, id, index: None, fate: Fate::Committed };
                    if header.attributes.is_transactional() {
                        (written.index, written.fate) = (OutputRecord::index_in(value), Fate::Open);
                        open.entry(header.producer_id).or_default().push(all.len());
                    }
                    all.push(written);
                }
            }
        }
    }
    all
}

/// Whether a transactional batch follows a later epoch of its producer.
pub(super) fn has_fenced_batch(history: &History) -> bool {
    history.archive.logs.values().any(|log| {
        let mut epochs = BTreeMap::new();
        let headers = log.batches.iter().map(RecordBatch::header);
        headers.filter(|header| header.attributes.is_transactional()).any(|header| {
            epochs.insert(header.producer_id, header.producer_epoch) > Some(header.producer_epoch)
        })
    })
}

impl Written {
    /// Whether a transaction has committed a higher offset of a deleted topic with this name, after this topic was created.
    pub(super) fn is_below_stray_offset(&self, history: &History) -> bool {
        let Some(created) = history.leaders.iter().find(|leader| leader.topic_id == self.topic_id) else {
            return false;
        };
        let mut deleted = written(history, &[self.topic]);
        deleted.retain(|input| input.topic_id != self.topic_id && input.id.partition == self.id.partition);
        let results = history.transactions.records.iter();
        let of_deleted = results.filter(|record| deleted.iter().any(|input| Some(input.id) == record.input));
        let stray =
            of_deleted.map(|record| &history.transactions.attempts[record.attempt]).filter(|attempt| {
                let is_soon_after = |at| (created.at..created.at + STRAY_TIME).contains(&at);
                attempt.is_committed != Some(false) && attempt.commit_called_at.is_some_and(is_soon_after)
            });
        let mut positions = stray.flat_map(|attempt| &attempt.positions);
        positions.any(|((topic, partition), offset)| {
            (&**topic, *partition) == (self.topic, self.id.partition) && *offset > self.id.offset
        })
    }

    /// Whether the record is certain to be in its log at the end of the run.
    pub(super) fn is_kept(&self, history: &History) -> bool {
        !history.deleted.contains(&self.topic_id)
            && !history.may_be_removed(self.topic_id, self.id.partition, self.id.offset, Duration::MAX)
    }
}
