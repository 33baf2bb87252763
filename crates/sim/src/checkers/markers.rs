//! Finds the result of each record's transaction by the markers in the log, without the brokers' index of aborted transactions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use milena_protocol::Uuid;
use milena_protocol::records::RecordBatch;

use crate::history::{
    ArchivedLog, Excuse, History, InputId, OutputRecord, SendOutcome, TRANSACTIONS_TOPIC, TransactionHistory,
    is_same, records_of,
};

/// The key of a commit marker: version 0, type 1.
const COMMIT_KEY: &[u8] = &[0, 0, 0, 1];

/// How long a client may take to believe that a topic was recreated (behaviour metadata_64).
const STRAY_TIME: Duration = Duration::from_secs(6);

/// The state of a record's transaction. A record without one is committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TransactionState {
    Committed,
    Aborted,
    Open,
    /// The logs do not show the outcome, because the marker was lost, or the coordinator lost the transaction before writing one.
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
    /// Whether a later leader did not have the record. If its marker was lost with it, its fate is still known.
    pub(super) is_lost: bool,
}

/// Returns the records of all topics that have had these names. Those of a partition are in order, followed by its lost ones.
pub(super) fn written(history: &History, topics: &[&'static str]) -> Vec<Written> {
    let (mut all, interrupted) = (Vec::new(), interrupted_attempts(history));
    for &topic in topics {
        for ((topic_id, partition), log) in history.archive.logs_of(topic) {
            let reader = LogReader { history, interrupted: &interrupted, topic, topic_id, partition, log };
            all.extend(reader.read(&log.batches, false));
            // A gap may hide a marker, so each piece of a lost log is read by itself.
            let is_adjacent = |one: &RecordBatch, next: &RecordBatch| {
                one.header().next_offset() == next.header().base_offset
            };
            for piece in log.losses.iter().flat_map(|loss| loss.batches.chunk_by(is_adjacent)) {
                all.extend(reader.read(piece, true));
            }
        }
    }
    all
}

/// The records that two topics with one name have at the same offset. A producer sends a record with an unknown result to the new topic
/// too, and a program that reads it cannot say which copy it has.
pub(super) fn in_two_topics(all: &[Written]) -> BTreeSet<InputId> {
    let mut topics = BTreeMap::new();
    let is_repeated =
        |written: &&Written| *topics.entry(written.id).or_insert(written.topic_id) != written.topic_id;
    all.iter().filter(is_repeated).map(|written| written.id).collect()
}

/// Reads the batches of one partition.
struct LogReader<'a> {
    history: &'a History,
    /// The result of [`interrupted_attempts`].
    interrupted: &'a BTreeMap<usize, Duration>,
    topic: &'static str,
    topic_id: Uuid,
    partition: i32,
    log: &'a ArchivedLog,
}

impl LogReader<'_> {
    fn read(&self, batches: &[RecordBatch], is_lost: bool) -> Vec<Written> {
        let Self { history, topic, topic_id, partition, log, .. } = *self;
        let (mut all, mut epochs) = (Vec::<Written>::new(), BTreeMap::new());
        // By producer id: the indices of the records that wait for a marker.
        let mut open = BTreeMap::<i64, Vec<usize>>::new();
        // By producer id: the offset of its last abort marker.
        let mut aborts = BTreeMap::new();
        for batch in batches {
            let header = batch.header();
            let is_fenced =
                epochs.insert(header.producer_id, header.producer_epoch) > Some(header.producer_epoch);
            for record in records_of(batch) {
                if batch.is_control() {
                    let is_commit = record.key.as_deref() == Some(COMMIT_KEY);
                    let transaction_state =
                        if is_commit { TransactionState::Committed } else { TransactionState::Aborted };
                    if !is_commit {
                        aborts.insert(header.producer_id, record.offset);
                    }
                    for place in open.remove(&header.producer_id).unwrap_or_default() {
                        all[place].transaction_state =
                            self.fate_of(&all[place], header.producer_id, record.offset, transaction_state);
                    }
                    continue;
                }
                let is_transactional = header.attributes.is_transactional();
                let index = OutputRecord::index_in(record.value.as_deref()).filter(|_| is_transactional);
                let transaction_state =
                    if is_lost && log.batch_at(record.offset).is_some_and(|kept| is_same(kept, batch)) {
                        // Another replica has brought this lost record back, perhaps without its marker.
                        TransactionState::Unknown(Excuse::LostRecords)
                    } else if !is_transactional {
                        TransactionState::Committed
                    } else if let Some(cause) = forgotten_at(log, batch)
                        && is_fenced
                        && history.transactions.rules.lacks_verification
                    {
                        // Without verification, only the leader's memory of the epoch stops a fenced producer (docs/limits.md).
                        TransactionState::Unknown(cause)
                    } else if self.may_follow_own_abort(index, aborts.get(&header.producer_id).copied()) {
                        TransactionState::Unknown(Excuse::UnverifiedLateBatch)
                    } else {
                        open.entry(header.producer_id).or_default().push(all.len());
                        TransactionState::Open
                    };
                let id = InputId::of_logged(partition, &record);
                all.push(Written { topic, topic_id, id, index, transaction_state, is_lost });
            }
        }
        for (producer_id, places) in open {
            // A leader that has lost a marker believes that the transaction is still open. As in Kafka, it then appends further batches
            // without verification, even those of a fenced producer. They hang like the records before them.
            let mut transaction_state = TransactionState::Open;
            for place in places {
                if transaction_state != TransactionState::Unknown(Excuse::LostRecords) {
                    transaction_state =
                        self.fate_of(&all[place], producer_id, i64::MAX, TransactionState::Open);
                }
                all[place].transaction_state = transaction_state;
            }
        }
        all
    }

    /// Whether the record with this index may have arrived after the marker at `abort_offset` had ended its transaction.
    ///
    /// Below transaction version 2, an abort does not change the epoch. So only verification stops a batch that was still on its way, and
    /// without it the batch becomes a part of the producer's next transaction, as in Kafka (KIP-890).
    fn may_follow_own_abort(&self, index: Option<usize>, abort_offset: Option<i64>) -> bool {
        let TransactionHistory { rules, records, attempts, .. } = &self.history.transactions;
        let (Some(record), Some(abort_offset)) = (index.and_then(|index| records.get(index)), abort_offset)
        else {
            return false;
        };
        let attempt = &attempts[record.attempt];
        rules.lacks_verification
            && (!rules.has_v2 || rules.has_old_brokers)
            && attempt.is_committed == Some(false)
            && !matches!(record.outcome, SendOutcome::Delivered(..))
            && self.history.committed_at(self.topic_id, self.partition, abort_offset) > Some(attempt.began_at)
    }

    /// Returns `transaction_state`, which the producer's next marker at `offset` gives to a record, unless that marker may not be the record's own.
    fn fate_of(
        &self,
        written: &Written,
        producer_id: i64,
        offset: i64,
        transaction_state: TransactionState,
    ) -> TransactionState {
        let Self { history, interrupted, topic_id, partition, log, .. } = *self;
        let is_later = |lost: &RecordBatch| {
            lost.header().producer_id == producer_id && lost.header().base_offset > written.id.offset
        };
        let lacks_own_marker = log.losses.iter().any(|loss| {
            let lost_from = loss.batches[0].header().base_offset;
            // If the record and its marker were lost together, the archive still has both, so that loss does not hide the outcome.
            let is_own_loss = written.is_lost && lost_from <= written.id.offset;
            !is_own_loss && lost_from <= offset && loss.batches.iter().any(is_later)
        });
        if lacks_own_marker || (written.is_lost && transaction_state == TransactionState::Open) {
            return TransactionState::Unknown(Excuse::LostRecords);
        }
        // A marker is final, so a coordinator that loses its log afterwards changes nothing.
        let record = written.index.and_then(|index| history.transactions.records.get(index));
        let Some(lost_at) = record.and_then(|record| interrupted.get(&record.attempt)) else {
            return transaction_state;
        };
        match history.committed_at(topic_id, partition, offset) {
            Some(ended_at) if !written.is_lost && ended_at < *lost_at => transaction_state,
            _ => TransactionState::Unknown(Excuse::LostCoordinatorState),
        }
    }
}

/// Why the leader did not know the batch's producer when it appended the batch.
fn forgotten_at(log: &ArchivedLog, batch: &RecordBatch) -> Option<Excuse> {
    let place = (batch.header().producer_id, batch.header().base_offset);
    log.forgotten_producers.iter().find(|one| (one.producer_id, one.offset) == place).map(|one| one.cause)
}

/// The transactions whose result may have changed because their coordinator has lost its log, each with the time of that loss.
///
/// A commit shows that all earlier transactions with its transactional.id have their markers, and markers are final. So a loss affects the
/// transactions from the last commit that has ended before it until the first commit after it. It does not affect a program that starts
/// later, because the coordinator has all of that program's state.
pub(super) fn interrupted_attempts(history: &History) -> BTreeMap<usize, Duration> {
    let (attempts, mut interrupted) = (&history.transactions.attempts, BTreeMap::new());
    for lost_at in history.loss_times(TRANSACTIONS_TOPIC, None) {
        // An empty transaction is committed without the coordinator.
        let sent =
            history.transactions.records.iter().filter(|record| record.outcome != SendOutcome::Dropped);
        let with_records: BTreeSet<_> = sent.map(|record| record.attempt).collect();
        let is_commit =
            |index: &usize| attempts[*index].is_committed == Some(true) && with_records.contains(index);
        for machine in history.instances.iter().map(|instance| instance.machine).collect::<BTreeSet<_>>() {
            let own = (0..attempts.len())
                .filter(|index| history.instances[attempts[*index].instance].machine == machine);
            let first =
                own.clone().filter(is_commit).rfind(|index| attempts[*index].ended_at <= Some(lost_at));
            let end = own.clone().filter(is_commit).find(|index| attempts[*index].began_at > lost_at);
            let between = own.filter(|index| (first.unwrap_or(0)..end.unwrap_or(usize::MAX)).contains(index));
            for index in
                between.filter(|index| history.instances[attempts[*index].instance].started_at <= lost_at)
            {
                let earliest = interrupted.entry(index).or_insert(lost_at);
                *earliest = lost_at.min(*earliest);
            }
        }
    }
    interrupted
}

/// By topic id and partition: the first offset with an unknown fate, and its excuse. A consumer may never get beyond that offset, because
/// the transaction hangs, or because the offsets from there on were used twice.
pub(super) fn first_unknown(all: &[Written]) -> BTreeMap<(Uuid, i32), (i64, Excuse)> {
    let mut firsts = BTreeMap::new();
    for written in all {
        if let Some(excuse) = written.excuse().or(written.is_lost.then_some(Excuse::LostRecords)) {
            let first = firsts.entry((written.topic_id, written.id.partition)).or_insert((i64::MAX, excuse));
            *first = (written.id.offset, excuse).min(*first);
        }
    }
    firsts
}

impl Written {
    pub(super) fn excuse(&self) -> Option<Excuse> {
        if let TransactionState::Unknown(excuse) = self.transaction_state { Some(excuse) } else { None }
    }

    /// The excuse for a record that no consumer has reached. `firsts` is the result of [`first_unknown`].
    pub(super) fn blocked_by(
        &self,
        history: &History,
        firsts: &BTreeMap<(Uuid, i32), (i64, Excuse)>,
    ) -> Option<Excuse> {
        if history.lost_from(self.topic_id, self.id.partition).is_some_and(|lost| lost <= self.id.offset) {
            return Some(Excuse::LostRecords);
        }
        let (offset, excuse) = firsts.get(&(self.topic_id, self.id.partition))?;
        (*offset <= self.id.offset).then_some(*excuse)
    }

    /// Whether a transaction has committed a higher offset of a deleted topic with this name, in a commit that was in progress when
    /// this topic was created, or began before the client could know of it.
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
                let ended_at = attempt.ended_at.or(history.instances[attempt.instance].ended_at);
                attempt.is_committed != Some(false)
                    && attempt.commit_called_at.is_some_and(|at| at < created.at + STRAY_TIME)
                    && ended_at.is_none_or(|at| at >= created.at)
            });
        let mut positions = stray.flat_map(|attempt| &attempt.positions);
        positions.any(|((topic, partition), offset)| {
            (&**topic, *partition) == (self.topic, self.id.partition) && *offset > self.id.offset
        })
    }

    /// Whether the record is certain to be in its log at the end of the run.
    pub(super) fn is_kept(&self, history: &History) -> bool {
        let mut leaders = history.leaders.iter().filter(|leader| leader.topic_id == self.topic_id);
        let is_wiped = history.cluster.wipes.last().is_some_and(|at| leaders.any(|leader| leader.at <= *at));
        !is_wiped
            && !self.is_lost
            && !history.deleted.contains_key(&self.topic_id)
            && !history.may_be_removed(self.topic_id, self.id.partition, self.id.offset, Duration::MAX)
    }
}
