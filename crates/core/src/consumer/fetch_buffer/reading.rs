//! The application's side of the buffer: it takes records.

use std::collections::BTreeSet;
use std::task::{Context, Poll, Waker};

use super::buffered_partition::{BufferedItem, BufferedPartition, Ownership, PartitionHealth};
use super::{BufferState, FetchBuffer, FetchOutcome, NodeShare};
use crate::cluster::{NodeId, TopicPartition};
use crate::consumer::fetched_batches::StopPartition;
use crate::consumer::{ConsumerConfig, FetchId, FetchPosition, FetchedBatches};
use crate::error::Error;
use crate::invariant::bug;
use crate::signal::Signal;

/// Limits the cost of `evict_paused`, which visits every partition. With 160 partitions, a busy
/// reader runs it on every tenth turn, which averages this many visits per turn.
const EVICTION_CHECKS_PER_TURN: usize = 16;

/// What a reader finds in the buffer.
enum NextRead {
    Outcome(FetchOutcome),
    /// The reader verifies these batches without the lock, and looks again.
    Unverified(FetchId, FetchedBatches),
    Pending,
    Ended,
}

/// Batches that a reader has verified without the lock.
struct VerifiedBatches {
    id: FetchId,
    fetched: FetchedBatches,
    /// The error of the damaged batch that follows `fetched`, if there is one.
    damage: Option<Error>,
}

impl StopPartition for FetchBuffer {
    fn stop_at(&self, id: FetchId, partition: &TopicPartition, offset: i64) {
        self.with(|state| {
            if let Some(buffered) = state.partitions.get_mut(partition)
                && !buffered.offsets().has_sought_since(id)
            {
                state.stop(partition, FetchPosition::new(offset));
            }
        });
    }
}

impl FetchBuffer {
    /// Returns the next records, at most max.poll.records, or an error of a partition. `of` selects
    /// one partition, for a reader of only that partition. Returns None if no partition is being
    /// read, or the client has ended. Wakes the driver if it waits for room.
    pub(in crate::consumer) fn poll_take(
        &self,
        of: Option<&TopicPartition>,
        driver: &Signal,
        cx: &mut Context<'_>,
    ) -> Poll<Option<FetchOutcome>> {
        let mut verified = None;
        loop {
            let (next, wakes_driver) = self.with(|state| {
                if let Some(batches) = verified.take() {
                    state.set_current(batches);
                }

                let next = match of {
                    _ if state.is_closed => NextRead::Ended,
                    Some(partition) => state.next_of(partition, &self.config, cx),
                    None => state.next_of_any(&self.config, cx),
                };
                (next, std::mem::take(&mut state.wakes_driver))
            });
            if wakes_driver {
                driver.notify();
            }

            match next {
                NextRead::Outcome(outcome) => return Poll::Ready(Some(outcome)),
                NextRead::Pending => return Poll::Pending,
                NextRead::Ended => return Poll::Ready(None),
                NextRead::Unverified(id, mut fetched) => {
                    let damage = fetched.verify(self.config.check_crcs).err();
                    verified = Some(VerifiedBatches { id, fetched, damage });
                }
            }
        }
    }

    /// Gives each partition its own reader, so that a slow reader does not delay the others.
    pub(in crate::consumer) fn split(&self) {
        self.with(|state| {
            state.own_readers.has_all = true;
            state.reader.last_polled = None;
        });
    }

    /// Gives one partition its own reader.
    pub(in crate::consumer) fn set_queue(&self, partition: &TopicPartition, waker: Waker) {
        self.with(|state| {
            state.own_readers.queues.insert(partition.clone(), waker);
            if let Some(buffered) = state.partitions.get_mut(partition) {
                buffered.end_lease();
            }

            state.changed.insert(partition.clone());
            state.fetch_for_shared_reader();
            let was_empty = true;
            state.wake_reader(partition, was_empty);
        });
    }

    pub(in crate::consumer) fn watch_main_queue(&self, waker: Waker) {
        self.with(|state| state.reader.watcher = Some(waker));
    }

    /// Sets whether the application reads through a stream. If so, the stream moves the position,
    /// not the poll.
    pub(in crate::consumer) fn set_streaming(&self, is_streaming: bool) {
        self.with(|state| state.options.is_streaming = is_streaming);
    }

    /// Lets the next polls return at most this many records. It must be from 1 to max.poll.records.
    pub(in crate::consumer) fn set_poll_limit(&self, records: i64) {
        self.with(|state| state.options.poll_limit = Some(records));
    }

    /// Makes a stream poll again for the records that it has not returned.
    pub(in crate::consumer) fn take_back_streamed(&self) {
        self.with(|state| state.partitions.values_mut().for_each(BufferedPartition::end_lease));
    }
}

impl BufferState {
    fn next_of_any(&mut self, config: &ConsumerConfig, cx: &Context<'_>) -> NextRead {
        while let Some(partition) = self.reader.ready.front().cloned() {
            let is_shared = !self.own_readers.contains(&partition);
            if is_shared && let Some(next) = self.take_next(&partition, config) {
                return next;
            }

            // The partition's turn is over. It goes to the back of the list if it has more records.
            self.reader.ready.pop_front();
            let Some(buffered) = self.partitions.get_mut(&partition) else {
                bug!("{partition} is in the list of the reader, but is not assigned");
                continue;
            };

            let is_held = buffered.is_held(self.options.handling, config);
            buffered.reader.is_listed = is_shared
                && buffered.is_readable()
                && !is_held
                && !buffered.unread.queue.is_empty();
            if buffered.reader.is_listed {
                self.reader.ready.push_back(partition);
            }

            // The reader may never run out of records from other brokers, so the eviction cannot
            // wait until it is idle.
            self.reader.turns_since_eviction += 1;
            let affordable_checks = self.reader.turns_since_eviction * EVICTION_CHECKS_PER_TURN;
            if affordable_checks >= self.partitions.len() {
                self.evict_paused();
            }
        }

        // No partition has records, so the reader has to wait.
        self.reader.waker = Some(cx.waker().clone());
        self.evict_paused();
        if !self.own_readers.is_empty() {
            self.fetch_for_shared_reader();
        }

        let has_ended = |known: &BufferedPartition| {
            known.health == PartitionHealth::Failed && !known.has_unread()
        };
        if self.partitions.values().all(has_ended) { NextRead::Ended } else { NextRead::Pending }
    }

    fn next_of(
        &mut self,
        partition: &TopicPartition,
        config: &ConsumerConfig,
        cx: &Context<'_>,
    ) -> NextRead {
        let next = self.take_next(partition, config);
        let buffered = self.partitions.get_mut(partition);
        let Some(buffered) = buffered.filter(|known| known.ownership == Ownership::Owned) else {
            return NextRead::Ended;
        };

        // The driver resumes fetching once at most half of the partition's limit is unread.
        if buffered.unread.bytes <= config.partition_limit() / 2
            && std::mem::take(&mut buffered.reader.is_behind)
        {
            self.changed.insert(partition.clone());
            self.wakes_driver = true;
        }

        next.unwrap_or_else(|| {
            buffered.reader.waker = Some(cx.waker().clone());
            NextRead::Pending
        })
    }

    /// Takes the next records of a partition. None if it has none, or if it is the turn of another
    /// partition.
    fn take_next(
        &mut self,
        partition: &TopicPartition,
        config: &ConsumerConfig,
    ) -> Option<NextRead> {
        let buffered = self.partitions.get_mut(partition)?;
        if !buffered.is_readable() {
            self.requeue_current(partition);
            return None;
        }
        if buffered.is_held(self.options.handling, config) {
            return None;
        }

        let is_shared = !self.own_readers.contains(partition);
        let max_records = self.options.poll_limit.unwrap_or(config.max_poll_records);
        if let Some(part) = buffered.take_part(max_records, self.options.is_streaming) {
            // With librdkafka's rules, a rebalance waits only for the callback, and not until the
            // records of the last poll are handled.
            let delays_rebalance = is_shared && !self.options.handling.is_librdkafka();
            self.reader.last_polled = delays_rebalance.then(|| partition.clone());
            return Some(NextRead::Outcome(FetchOutcome::Batches(part)));
        }

        // The shared reader moves on to the next partition after each fetch.
        let has_finished_fetch = buffered.unread.current.take().is_some();
        if has_finished_fetch && is_shared {
            return None;
        }

        let id = buffered.id;
        let received = buffered.unread.pop()?;
        buffered.unread.is_verifying = received.batches().is_some();
        buffered.unread.current_node =
            if let BufferedItem::Batches(node, _) = received { node } else { NodeId::MIN };
        self.release(&received);

        Some(match received {
            BufferedItem::Batches(_, fetched) => NextRead::Unverified(id, fetched),
            BufferedItem::EndReached(offset) => {
                NextRead::Outcome(FetchOutcome::EndReached(partition.clone(), offset))
            }
            BufferedItem::Failed(error) => {
                NextRead::Outcome(FetchOutcome::Failed(partition.clone(), error))
            }
        })
    }

    /// Queues the rest of a paused partition's current batches again, where they count against the
    /// limits and can be evicted. Any decompressed data is freed (behaviour consumer_95).
    fn requeue_current(&mut self, partition: &TopicPartition) {
        let buffered = self.partitions.get_mut(partition);
        let Some(buffered) = buffered.filter(|known| known.ownership == Ownership::Owned) else {
            return;
        };

        let rest =
            buffered.remaining_batches().map(|(current, offset)| current.remaining_from(offset));
        let unread = &mut buffered.unread;
        unread.current = None;
        if let Some(rest) = rest {
            self.nodes.entry(unread.current_node).or_default().bytes += rest.memory();
            unread.bytes += rest.size;
            unread.queue.push_front(BufferedItem::Batches(unread.current_node, rest));
        }
    }

    /// Stores verified batches. If the next one is damaged, the application gets these, and then
    /// the error.
    fn set_current(&mut self, verified: VerifiedBatches) {
        let VerifiedBatches { id, fetched, damage } = verified;
        let partition = fetched.partition.clone();
        if damage.is_some() && self.current(id, &partition).is_some() {
            self.drop_queue(&partition);
            self.wakes_driver = true;
        }

        let Some(buffered) = self.partitions.get_mut(&partition).filter(|known| known.id == id)
        else {
            return;
        };

        buffered.move_to(fetched.start(), fetched.topic_id, &mut self.last_id);
        buffered.unread.current = Some(fetched);
        buffered.unread.is_verifying = false;
        if let Some(error) = damage {
            buffered.health = PartitionHealth::Failed;
            buffered.unread.queue.push_back(BufferedItem::Failed(error));
        }
    }

    /// Moves the position back, and returns no more records until a seek.
    pub(super) fn stop(&mut self, partition: &TopicPartition, position: FetchPosition) {
        self.wakes_driver = true;
        let Some(buffered) = self.clear(partition) else {
            return bug!("{partition} was removed while it was stopped");
        };
        buffered.health = PartitionHealth::Failed;
        buffered.offsets().stopped(position);
    }

    /// Lets the driver resume fetching those partitions of the shared reader that it skipped in
    /// favour of other readers.
    fn fetch_for_shared_reader(&mut self) {
        for (partition, buffered) in &mut self.partitions {
            if buffered.reader.is_behind && !self.own_readers.contains(partition) {
                buffered.reader.is_behind = false;
                self.changed.insert(partition.clone());
                self.wakes_driver = true;
            }
        }
    }

    /// Drops the queued records of paused partitions if their memory keeps the driver from fetching
    /// other partitions. They are fetched again when the partition is resumed.
    ///
    /// The records are kept as long as their broker also has queued records of a partition that the
    /// reader is going to take.
    fn evict_paused(&mut self) {
        self.reader.turns_since_eviction = 0;
        let is_full = |share: &NodeShare| share.wake_at_bytes.is_some() || share.is_crowded();
        let is_set_aside =
            |known: &BufferedPartition| !known.reader.is_listed && !known.unread.queue.is_empty();

        if !self.nodes.values().any(is_full)
            || !self.partitions.values().any(is_set_aside)
            || !self.partitions.values().any(BufferedPartition::is_readable)
        {
            return;
        }

        // A full broker is blocked unless the reader is going to take some of its records.
        let mut blocked: BTreeSet<NodeId> =
            self.nodes.iter().filter(|(_, share)| is_full(share)).map(|(node, _)| *node).collect();
        for listed in self.partitions.values().filter(|known| known.reader.is_listed) {
            for node in listed.unread.nodes() {
                blocked.remove(&node);
            }
        }

        let mut evicted = Vec::new();
        for (partition, buffered) in self.partitions.iter_mut() {
            if !self.own_readers.contains(partition)
                && buffered.unread.nodes().any(|node| blocked.contains(&node))
                && let Some(first) = buffered.unread.queue.iter().find_map(BufferedItem::batches)
            {
                buffered.id = self.last_id.advance();
                buffered.start = first.resumption();
                buffered.health = PartitionHealth::Good;
                buffered.log.reported_end = None;
                evicted.push(partition.clone());
            }
        }

        evicted.iter().for_each(|partition| self.drop_queue(partition));
    }
}
