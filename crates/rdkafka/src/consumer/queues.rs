//! [`FetchQueues`]: the main queue and the partition queues of a consumer.
//!
//! Without partition queues, a poll takes one fetch at a time from Milena's consumer. With them, a task distributes the fetches.
//!
//! The partition readers of Milena's consumer cannot replace these queues. Their limit applies to each partition, and the fetch that
//! is being read does not count. Here, queued.max.messages.kbytes covers all queues together, with the fetches that are half read.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use milena::TopicPartition;
use milena_core::consumer::group::RecordOffsets;
use milena_core::consumer::{ConsumerHandle, FetchOutcome, ResponseCompactor, SparseResponses};
use milena_core::time::Instant;

use super::partition::{ConsumedPartition, ReadResult};
use crate::Offset;
use crate::client::NativeClient;
use crate::notifier::Notifier;

pub(super) struct FetchQueues {
    core: ConsumerHandle,
    pub(super) partitions: BTreeMap<TopicPartition, ConsumedPartition>,
    /// The last offsets of the asynchronous commits that wait for earlier ones to end.
    pub(super) deferred_commits: RecordOffsets,
    /// The partitions that the program has paused. Like in librdkafka, a pause outlives assignments.
    paused: BTreeSet<TopicPartition>,
    /// The partitions that may have records for the main queue.
    ready: VecDeque<TopicPartition>,
    /// The partition queues with the number of their handles. They outlive assignments.
    split: BTreeMap<TopicPartition, (Arc<Notifier>, usize)>,
    /// Wakes the readers of the main queue.
    main: Waker,
    /// Wakes the task that distributes fetches, if there is one.
    pub(super) distributor: Option<Waker>,
    bytes: usize,
    /// Half of queued.max.messages.kbytes. Milena's consumer has the other half.
    limit: usize,
    record_limit: Option<RecordLimit>,
    compactor: ResponseCompactor,
    stores_offsets: bool,
    reports_ends: bool,
    /// After `unsubscribe`, programs poll only for the revocation. A record that such a poll returned would be committed unhandled.
    is_leaving: bool,
    pub(super) recent_time: RecentTime,
}

/// How many polls use one reading of the clock. A reading for each record would be slow.
const POLLS_PER_READING: u32 = 32;

/// A time that is later than the arrival of all queued records.
#[derive(Default)]
pub(super) struct RecentTime {
    time: Instant,
    uses_left: u32,
}

impl RecentTime {
    pub(super) fn get(&mut self, clock: impl FnOnce() -> Instant) -> Instant {
        if self.uses_left == 0 {
            (self.time, self.uses_left) = (clock(), POLLS_PER_READING);
        }
        self.uses_left -= 1;
        self.time
    }
}

/// Converts queued.min.messages into bytes, with the average size of the fetched records.
struct RecordLimit {
    records: f64,
    /// max.partition.fetch.bytes. A lower limit would only make the fetches small.
    min_bytes: usize,
    fetched_bytes: f64,
    fetched_records: f64,
}

impl RecordLimit {
    fn bytes(&self) -> usize {
        self.min_bytes.max((self.records * self.fetched_bytes / self.fetched_records.max(1.0)) as usize)
    }
}

impl FetchQueues {
    pub(super) fn new(core: &ConsumerHandle, client: &NativeClient) -> Self {
        let (limit, reports_ends) = (
            client.config.number("queued.max.messages.kbytes") * 1024 / 2,
            client.config.flag("enable.partition.eof"),
        );
        let record_limit = client.config.given("queued.min.messages").map(|_| RecordLimit {
            records: client.config.number("queued.min.messages") as f64,
            min_bytes: client.config.number("max.partition.fetch.bytes"),
            fetched_bytes: 0.0,
            fetched_records: 0.0,
        });
        core.limit_unread(record_limit.as_ref().map_or(limit, RecordLimit::bytes).min(limit));
        if reports_ends {
            core.report_ends();
        }
        Self {
            core: core.clone(),
            partitions: BTreeMap::new(),
            deferred_commits: RecordOffsets::new(),
            paused: BTreeSet::new(),
            ready: VecDeque::new(),
            split: BTreeMap::new(),
            main: Arc::clone(&client.events.notifier).into(),
            distributor: None,
            bytes: 0,
            limit,
            record_limit,
            compactor: ResponseCompactor::default(),
            stores_offsets: client.config.flag("enable.auto.offset.store"),
            reports_ends,
            is_leaving: false,
            recent_time: RecentTime::default(),
        }
    }

    /// Whether polls return no records, because the program has unsubscribed.
    pub(super) fn is_leaving(&self) -> bool {
        self.is_leaving
    }

    pub(super) fn set_leaving(&mut self, is_leaving: bool) {
        if std::mem::replace(&mut self.is_leaving, is_leaving) && !is_leaving {
            self.main.wake_by_ref();
            self.split.values().for_each(|(notifier, _)| notifier.notify());
        }
    }

    /// Takes the next record of the main queue.
    pub(super) fn pop_main(&mut self) -> Option<ReadResult> {
        while let Some(name) = self.ready.pop_front() {
            let next = if self.split.contains_key(&name) { None } else { self.pop(&name) };
            match next {
                // A partition keeps its turn for a whole fetch, so that only one batch is decompressed at a time.
                Some((_, false)) => self.ready.push_front(name),
                Some((_, true)) => self.ready.push_back(name),
                None => self
                    .partitions
                    .get_mut(&name)
                    .into_iter()
                    .for_each(|partition| partition.is_listed = false),
            }
            if let Some((result, _)) = next {
                return Some(result);
            }
        }
        None
    }

    /// Takes the next record of a partition, and whether it has ended a fetch.
    pub(super) fn pop(&mut self, name: &TopicPartition) -> Option<(ReadResult, bool)> {
        let count = self.partitions.len();
        let partition = self.partitions.get_mut(name).filter(|_| !self.paused.contains(name))?;
        let before = partition.unread_bytes;
        let next = partition.pop(self.stores_offsets);
        if partition.is_throttled && partition.unread_bytes <= self.limit / count / 2 {
            partition.is_throttled = false;
            self.core.resume(name);
        }
        let freed = before - partition.unread_bytes;
        self.release(freed);
        Some((next?, freed > 0))
    }

    fn release(&mut self, bytes: usize) {
        let was_full = self.is_full();
        self.bytes -= bytes;
        if was_full && !self.is_full() {
            self.distributor.iter().for_each(Waker::wake_by_ref);
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes >= self.limit
    }

    /// Moves one fetch or error from Milena's consumer to its queue. Returns false if there is none.
    pub(super) fn fill(&mut self) -> bool {
        let mut cx = Context::from_waker(self.distributor.as_ref().unwrap_or(&self.main));
        let Poll::Ready(Some(outcome)) = self.core.poll_outcome(&mut cx) else { return false };
        self.recent_time.uses_left = 0;
        let name = outcome.partition().clone();
        let count = self.partitions.len();
        if matches!(&outcome, FetchOutcome::Batches(fetched) if self.compactor.is_due(fetched, count)) {
            let sparse =
                SparseResponses::find(self.partitions.values().flat_map(ConsumedPartition::held_batches));
            self.partitions.values_mut().for_each(|partition| partition.release_responses(&sparse));
        }
        let Some(partition) = self.partitions.get_mut(&name) else { return true };
        let had_unread = partition.has_unread();
        match outcome {
            FetchOutcome::Batches(fetched) => {
                self.bytes += fetched.memory();
                if let Some(limit) = &mut self.record_limit {
                    limit.fetched_bytes += fetched.size() as f64;
                    limit.fetched_records += (fetched.next_offset - fetched.from) as f64;
                    self.core.limit_unread(limit.bytes().min(self.limit));
                }
                partition.push_records(fetched);
            }
            FetchOutcome::EndReached(_, offset) => partition.push_end(name.partition, offset),
            FetchOutcome::Failed(_, error) => partition.push_error(error),
        }
        // A slow reader must leave room for the other partitions.
        if had_unread && partition.unread_bytes > self.limit / count {
            partition.is_throttled = true;
            self.core.pause(&name);
        }
        if !had_unread && partition.has_unread() {
            self.wake_reader(&name);
        }
        true
    }

    /// Returns what wakes the readers of a partition queue, or of the main queue.
    pub(super) fn waker_of(&self, split: Option<&TopicPartition>) -> Waker {
        let notifier = split.and_then(|name| self.split.get(name));
        notifier.map_or_else(|| self.main.clone(), |(notifier, _)| Arc::clone(notifier).into())
    }

    fn wake_reader(&mut self, name: &TopicPartition) {
        if let Some((notifier, _)) = self.split.get(name) {
            return notifier.notify();
        }
        if self
            .partitions
            .get_mut(name)
            .is_some_and(|partition| !std::mem::replace(&mut partition.is_listed, true))
        {
            self.ready.push_back(name.clone());
        }
        self.main.wake_by_ref();
    }

    /// Makes room by dropping the records of partitions that were not read since the last call. Their next poll fetches them again.
    pub(super) fn evict_idle(&mut self) {
        let idle = self
            .partitions
            .iter_mut()
            .filter_map(|(name, partition)| (!std::mem::take(&mut partition.was_read)).then(|| name.clone()));
        for name in idle.collect::<Vec<_>>() {
            if self.is_full() {
                self.evict(&name);
            }
        }
    }

    fn evict(&mut self, name: &TopicPartition) {
        let Some(partition) = self.partitions.get_mut(name).filter(|partition| partition.unread_bytes > 0)
        else {
            return;
        };
        let bytes = partition.unread_bytes;
        partition.is_throttled = true;
        self.core.pause(name);
        if let Some(first) = partition.first_unread() {
            self.core.fetch_again(&first);
        }
        partition.clear();
        self.release(bytes);
    }

    pub(super) fn set_paused(&mut self, name: &TopicPartition, is_paused: bool) {
        let is_changed = if is_paused { self.paused.insert(name.clone()) } else { self.paused.remove(name) };
        let Some(partition) = self.partitions.get_mut(name).filter(|_| is_changed) else { return };
        partition.is_throttled = false;
        if is_paused {
            partition.close_decoder();
            self.core.pause(name);
            if self.is_full() {
                self.evict(name);
            }
        } else {
            self.core.resume(name);
            self.wake_reader(name);
        }
    }

    /// Starts fetching a new partition, unless it is paused. Returns false if Milena's consumer does not have it.
    pub(super) fn start(&self, name: &TopicPartition, offset: Offset) -> bool {
        self.core.seek(name, offset.to_start())
            && if self.paused.contains(name) { self.core.pause(name) } else { self.core.resume(name) }
    }

    /// Returns false if the partition is not in the program's assignment.
    pub(super) fn seek(&mut self, name: &TopicPartition, offset: Offset) -> bool {
        let Some(partition) = self.partitions.get_mut(name) else { return false };
        let (bytes, end) = (partition.unread_bytes, self.core.position_in_log(name).map(|[.., end]| end));
        partition.clear();
        partition.offsets.seek(offset);
        // In a fetch session, the broker does not mention a partition again while it has no new records.
        if let Some(end) =
            end.filter(|end| self.reports_ends && [Offset::End, Offset::Offset(*end)].contains(&offset))
        {
            partition.push_end(name.partition, end);
        }
        self.release(bytes);
        self.wake_reader(name);
        // The group may have taken the partition already. The program learns that only in its next poll (rdkafka_67).
        self.core.seek(name, offset.to_start());
        true
    }

    pub(super) fn remove(&mut self, name: &TopicPartition) {
        if let Some(removed) = self.partitions.remove(name) {
            self.release(removed.unread_bytes);
        }
    }

    pub(super) fn wake_partition_queues(&self) {
        self.split.values().for_each(|(notifier, _)| notifier.wake_waiters());
    }

    /// Adds a handle of a partition queue.
    pub(super) fn split(&mut self, name: &TopicPartition) -> Arc<Notifier> {
        let (notifier, handles) = self.split.entry(name.clone()).or_default();
        *handles += 1;
        Arc::clone(notifier)
    }

    /// Removes a handle of a partition queue. After the last one, the main queue gets the records.
    pub(super) fn join(&mut self, name: &TopicPartition) {
        match self.split.get_mut(name) {
            Some((_, handles @ 2..)) => *handles -= 1,
            _ => {
                self.split.remove(name);
                self.wake_reader(name);
            }
        }
    }
}
