//! [`Assignment`]: the partitions that the program has assigned, paused and split off.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use milena::TopicPartition;
use milena::metadata::MetadataView;
use milena_core::consumer::group::RecordOffsets;
use milena_core::consumer::{ConsumerHandle, FetchOutcome};

use super::missing_partitions::{Existence, MissingPartitions};
use super::queues::{FetchDecoder, FetchQueue, ReadStop, ReadTotals, UnreadLimit};
use crate::config::NativeClientConfig;
use crate::error::RDKafkaErrorCode;
use crate::notifier::Notifier;
use crate::topic_partition_list::NO_OFFSET;
use crate::{Offset, Statistics};

/// With librdkafka, the program applies each rebalance itself. So the program's assignment lags
/// behind that of Milena's consumer, or is only a part of it.
///
/// The lock around this struct makes a change atomic for polls and commits. A thread that also
/// needs the lock of a queue's decoder must take the decoder's lock first.
pub(super) struct Assignment {
    core: ConsumerHandle,
    pub(super) partitions: BTreeMap<TopicPartition, AssignedPartition>,
    /// The last offsets of the asynchronous commits that wait for earlier ones to end.
    pub(super) deferred_commits: RecordOffsets,
    /// The partitions that the program has paused. Like in librdkafka, a pause outlives
    /// assignments.
    paused: BTreeSet<TopicPartition>,
    /// The partition queues. They outlive assignments, and the program's handles.
    split: BTreeMap<TopicPartition, SplitQueue>,
    /// Watches the partitions of a manual assignment.
    pub(super) missing: MissingPartitions,
    limit: UnreadLimit,
}

pub(super) struct AssignedPartition {
    /// The offset with which the program has assigned the partition.
    pub(super) start: Offset,
    pub(super) totals: Arc<ReadTotals>,
}

struct SplitQueue {
    queue: Arc<FetchQueue>,
    /// How many handles of the queue the program has.
    handles: usize,
}

impl SplitQueue {
    /// Creates a queue without handles, which continues after the last record that the program has
    /// read.
    fn new(core: &ConsumerHandle, name: &TopicPartition) -> Self {
        let queue = FetchQueue::new(Some(name.clone()), Arc::default());
        core.set_queue(name, Arc::clone(&queue.notifier).into());
        Self { queue: Arc::new(queue), handles: 0 }
    }
}

impl Assignment {
    pub(super) fn new(core: &ConsumerHandle, config: &NativeClientConfig) -> Self {
        let limit = UnreadLimit::new(config);
        core.limit_unread(limit.bytes());
        core.set_streaming(true);
        if config.flag("enable.partition.eof") {
            core.report_ends();
        }

        Self {
            core: core.clone(),
            partitions: BTreeMap::new(),
            deferred_commits: RecordOffsets::new(),
            paused: BTreeSet::new(),
            split: BTreeMap::new(),
            missing: MissingPartitions::new(config.millis("topic.metadata.propagation.max.ms")),
            limit,
        }
    }

    /// Takes the next fetch or error of a queue from Milena's consumer. If there is none, its
    /// arrival will notify the queue.
    pub(super) fn next_fetch(
        &mut self,
        queue: &FetchQueue,
    ) -> Option<Result<FetchDecoder, ReadStop>> {
        // The records that were fetched before a topic was deleted come before its error.
        let missing = self.missing.take_error(|name| {
            let own_queue = self.split.contains_key(name).then_some(name);
            own_queue == queue.partition.as_ref() && self.core.status(name).unread_offsets == 0
        });
        if let Some(error) = missing {
            return Some(Err(ReadStop::Missing(error)));
        }

        // Milena's consumer already has the waker of a partition queue.
        let waker = if queue.partition.is_some() {
            Waker::noop().clone()
        } else {
            Arc::clone(&queue.notifier).into()
        };
        let polled =
            self.core.poll_outcome(queue.partition.as_ref(), &mut Context::from_waker(&waker));
        let Poll::Ready(outcome) = polled else { return None };

        Some(match outcome? {
            FetchOutcome::Batches(fetched) => {
                self.limit.note_fetch(&fetched);
                self.core.limit_unread(self.limit.bytes());

                let assigned = self.partitions.get(&fetched.partition);
                let totals = assigned.map(|assigned| Arc::clone(&assigned.totals));
                Ok(FetchDecoder::new(fetched, totals.unwrap_or_default()))
            }
            FetchOutcome::EndReached(name, _) => Err(ReadStop::End(name.partition)),
            FetchOutcome::Failed(_, error) => Err(ReadStop::Failed(error)),
        })
    }

    /// Looks for missing partitions in a new view, and wakes the queues that have got errors.
    pub(super) fn check_existence(&mut self, view: &MetadataView, main_queue: &Notifier) {
        // Milena's consumer does not ask for a paused partition, so the view may be outdated there.
        let existence_of = |name: &TopicPartition| {
            if self.paused.contains(name) { Existence::Unknown } else { Existence::of(name, view) }
        };

        for name in self.missing.update(existence_of, Instant::now()) {
            self.split.get(&name).map_or(main_queue, |split| &split.queue.notifier).notify();
        }
    }

    pub(super) fn set_paused(&mut self, name: &TopicPartition, is_paused: bool) {
        let is_changed =
            if is_paused { self.paused.insert(name.clone()) } else { self.paused.remove(name) };
        if is_changed && self.partitions.contains_key(name) {
            self.apply_pause(name);
        }
    }

    /// Pauses or resumes a partition in Milena's consumer. Returns false if the partition is not
    /// assigned there.
    fn apply_pause(&self, name: &TopicPartition) -> bool {
        if self.paused.contains(name) { self.core.pause(name) } else { self.core.resume(name) }
    }

    /// Starts fetching a new partition, unless it is paused. Returns false if Milena's consumer
    /// does not have it.
    pub(super) fn start(&self, name: &TopicPartition, offset: Offset) -> bool {
        self.core.reassign(name, offset.to_start()) && self.apply_pause(name)
    }

    /// Fails if the partition is not in the program's assignment.
    pub(super) fn seek(
        &self,
        name: &TopicPartition,
        offset: Offset,
    ) -> Result<(), RDKafkaErrorCode> {
        if !self.partitions.contains_key(name) {
            let exists = Existence::of(name, &self.core.metadata().view()) == Existence::Exists;
            return Err(if exists {
                RDKafkaErrorCode::State
            } else {
                RDKafkaErrorCode::UnknownPartition
            });
        }

        // The group may have taken the partition already. The program learns that only in its next
        // poll (behaviour rdkafka_67).
        self.core.seek(name, offset.to_start());
        Ok(())
    }

    pub(super) fn wake_partition_queues(&self) {
        self.split.values().for_each(|split| split.queue.notifier.wake_waiters());
    }

    /// Adds a handle of a partition queue.
    pub(super) fn split(&mut self, name: &TopicPartition) -> Arc<FetchQueue> {
        let split =
            self.split.entry(name.clone()).or_insert_with(|| SplitQueue::new(&self.core, name));
        split.handles += 1;
        Arc::clone(&split.queue)
    }

    /// Removes a handle of a partition queue. The partition stays split off, as in librdkafka.
    ///
    /// Its records must not go to the main queue, which many programs poll only for events. Suppose
    /// that a worker reads 10 of 1,000 records and ends. Those polls would store the offsets of the
    /// other 990, and the group would commit 1,000.
    pub(super) fn release_queue(&mut self, name: &TopicPartition) {
        let Some(split) = self.split.get_mut(name) else { return };
        split.handles -= 1;

        // A new queue has neither the program's callback nor a decoded fetch, which would otherwise
        // stay in memory even after a revocation.
        if split.handles == 0 {
            *split = SplitQueue::new(&self.core, name);
        }
    }

    pub(super) fn describe(&self, statistics: &mut Statistics) {
        for (name, AssignedPartition { totals, .. }) in &self.partitions {
            let Some(out) = statistics.partition_mut(name) else { continue };
            let status = self.core.status(name);

            out.app_offset = status.delivered.unwrap_or(NO_OFFSET);
            out.stored_offset = status.handled.unwrap_or(NO_OFFSET);
            out.committed_offset = status.committed.unwrap_or(NO_OFFSET);
            out.eof_offset = status.reported_end.unwrap_or(NO_OFFSET);

            out.desired = true;
            out.fetch_state =
                if status.position_in_log.is_some() { "active" } else { "offset-wait" }.to_owned();
            out.fetchq_cnt = status.unread_offsets;
            out.fetchq_size = status.unread_bytes as u64;
            out.rxmsgs = totals.records.load(Ordering::Relaxed);
            out.rxbytes = totals.bytes.load(Ordering::Relaxed);
            out.msgs = out.rxmsgs;

            if let Some([low, position, high]) = status.position_in_log {
                out.lo_offset = low;
                out.hi_offset = high;
                out.ls_offset = high;
                out.next_offset = position.saturating_add(status.unread_offsets);

                let lag = |offset: Option<i64>| (high - offset.unwrap_or(position)).max(0);
                out.consumer_lag = lag(status.committed);
                out.consumer_lag_stored = lag(status.handled);
            }
        }
    }
}
