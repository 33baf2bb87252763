//! [`ConsumerHandle`]: the application's handle of a consumer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use super::{FetchBuffer, FetchOutcome, FetchedBatches, PartitionStatus, StartAt};
use crate::client::{CallQueue, ClientHandle, Pending, Slot};
use crate::cluster::TopicPartition;
use crate::error::Result;
use crate::metadata::MetadataHandle;
use crate::requests::OffsetAndTimestamp;
use crate::time::Instant;

/// How long a close waits until the brokers have closed the fetch sessions. Brokers also remove
/// unused sessions themselves.
pub(super) const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Offsets by partition.
pub type Offsets = BTreeMap<TopicPartition, OffsetAndTimestamp>;

/// The future result of [`ConsumerHandle::find_offsets`].
pub type PendingOffsets = Pending<Offsets>;

/// A call that waits for offsets.
#[derive(Debug)]
pub(super) struct OffsetsCall {
    pub(super) starts: BTreeMap<TopicPartition, StartAt>,
    /// Whether a timestamp after the last record gives the end of the log, instead of no offset.
    pub(super) falls_back_to_end: bool,
    pub(super) deadline: Instant,
    pub(super) slot: Slot<Offsets>,
}

/// The application's handle of a consumer. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ConsumerHandle {
    pub(super) client: ClientHandle,
    pub(super) calls: Arc<CallQueue<OffsetsCall>>,
    pub(super) buffer: Arc<FetchBuffer>,
}

impl ConsumerHandle {
    /// The metadata of the cluster. The driver refreshes it.
    pub fn metadata(&self) -> &MetadataHandle {
        self.client.metadata()
    }

    /// The handle that all clients have.
    pub fn client(&self) -> &ClientHandle {
        &self.client
    }

    /// Looks up the offsets for these start positions, with up to three requests to each leader.
    /// Returns all offsets by `deadline`, or an error.
    pub fn find_offsets(
        &self,
        starts: BTreeMap<TopicPartition, StartAt>,
        deadline: Instant,
    ) -> PendingOffsets {
        let falls_back_to_end = true;
        self.call(starts, falls_back_to_end, deadline)
    }

    /// Looks up the first records with these timestamps or later ones. The result lacks partitions
    /// without such a record.
    pub fn find_times(
        &self,
        times: BTreeMap<TopicPartition, i64>,
        deadline: Instant,
    ) -> PendingOffsets {
        let starts =
            times.into_iter().map(|(partition, millis)| (partition, StartAt::Timestamp(millis)));
        let falls_back_to_end = false;
        self.call(starts.collect(), falls_back_to_end, deadline)
    }

    fn call(
        &self,
        starts: BTreeMap<TopicPartition, StartAt>,
        falls_back_to_end: bool,
        deadline: Instant,
    ) -> PendingOffsets {
        self.calls.submit(|slot| Some(OffsetsCall { starts, falls_back_to_end, deadline, slot }))
    }

    /// Whether a partition of this topic is assigned.
    pub fn has_partition_of(&self, topic: &str) -> bool {
        self.buffer.has_partition_of(topic)
    }

    /// Replaces the assigned partitions. A partition that stays with the same start keeps its
    /// position, pause and records.
    pub fn assign(&self, starts: BTreeMap<TopicPartition, StartAt>) {
        self.buffer.assign(starts);
        self.client.signal().notify();
    }

    /// Continues reading a partition at `start`, even if it has failed before. Returns false if it
    /// is not assigned.
    pub fn seek(&self, partition: &TopicPartition, start: StartAt) -> bool {
        let is_assigned = self.buffer.seek(partition, start);
        self.client.signal().notify();
        is_assigned
    }

    /// Like [`seek`](Self::seek), and forgets the stored offset, as a new assignment would.
    pub fn reassign(&self, partition: &TopicPartition, start: StartAt) -> bool {
        let is_assigned = self.buffer.reassign(partition, start);
        self.client.signal().notify();
        is_assigned
    }

    /// Gives a partition its own queue, which outlasts reassignments. Its records are then returned
    /// only by a [poll](Self::poll_outcome) for that partition. `waker` is woken whenever the queue
    /// stops being empty. The partition must not be polled during this call.
    pub fn set_queue(&self, partition: &TopicPartition, waker: Waker) {
        self.buffer.set_queue(partition, waker);
        self.client.signal().notify();
    }

    /// Wakes `waker` whenever data arrives for an empty partition that has no queue of its own,
    /// even if no poll is waiting.
    pub fn watch_main_queue(&self, waker: Waker) {
        self.buffer.watch_main_queue(waker);
    }

    /// Stops returning records of a partition until it is resumed. Returns false if it is not
    /// assigned.
    pub fn pause(&self, partition: &TopicPartition) -> bool {
        self.set_paused(partition, true)
    }

    /// Continues with a paused partition at its position. Returns false if it is not assigned.
    pub fn resume(&self, partition: &TopicPartition) -> bool {
        self.set_paused(partition, false)
    }

    fn set_paused(&self, partition: &TopicPartition, is_paused: bool) -> bool {
        let is_assigned = self.buffer.set_paused(partition, is_paused);
        self.client.signal().notify();
        is_assigned
    }

    /// Limits the unread bytes from all brokers together. Each broker gets an equal part, but at
    /// least one batch.
    pub fn limit_unread(&self, bytes: usize) {
        self.buffer.limit_unread(bytes.max(1));
    }

    /// Makes [`poll_outcome`](Self::poll_outcome) return [`FetchOutcome::EndReached`] each time a
    /// partition has no more records.
    pub fn report_ends(&self) {
        self.buffer.report_ends();
    }

    /// Returns the offsets and the unread records of a partition.
    pub fn status(&self, partition: &TopicPartition) -> PartitionStatus {
        self.buffer.status(partition)
    }

    /// Returns the paused partitions.
    pub fn paused(&self) -> Vec<TopicPartition> {
        self.buffer.paused()
    }

    /// Sets whether the application reads through a stream. If so, a poll does not move the
    /// position: [`advance_stream`](super::BatchOrigin::advance_stream) does.
    pub fn set_streaming(&self, is_streaming: bool) {
        self.buffer.set_streaming(is_streaming);
    }

    /// The offset of the next record that the application gets. None if the partition is not
    /// assigned, or its start offset is not known yet.
    pub fn position(&self, partition: &TopicPartition) -> Option<i64> {
        self.buffer.position(partition).map(|position| position.offset)
    }

    /// The distance from the application's position to the end of a partition at the last fetch.
    /// None before the first fetch.
    pub fn lag(&self, partition: &TopicPartition) -> Option<i64> {
        self.buffer.lag(partition)
    }

    /// Returns the next batches of any partition, or the error that ended the reading of one. None
    /// if no partition is being read, or the client has ended.
    ///
    /// The driver retries after an authorization error, and if the committed offset is unavailable.
    /// Most other errors need a seek.
    pub fn poll_next(&self, cx: &mut Context<'_>) -> Poll<Option<Result<FetchedBatches>>> {
        self.poll_batches(None, cx)
    }

    /// Like [`poll_next`](Self::poll_next). `of` selects one partition.
    pub(super) fn poll_batches(
        &self,
        of: Option<&TopicPartition>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<FetchedBatches>>> {
        while let Some(outcome) = ready!(self.poll_outcome(of, cx)) {
            match outcome {
                FetchOutcome::Batches(fetched) => return Poll::Ready(Some(Ok(fetched))),
                FetchOutcome::Failed(_, error) => return Poll::Ready(Some(Err(error))),
                FetchOutcome::EndReached(..) => {}
            }
        }
        Poll::Ready(None)
    }

    /// Like [`poll_next`](Self::poll_next), but also reports when the end of a partition is
    /// reached. To poll a partition that has its own reader or queue, pass it as `of`.
    pub fn poll_outcome(
        &self,
        of: Option<&TopicPartition>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<FetchOutcome>> {
        let mut next = self.buffer.poll_take(of, self.client.signal(), cx);
        if let Poll::Ready(Some(FetchOutcome::Batches(fetched))) = &mut next {
            fetched.origin.buffer = Some(Arc::<FetchBuffer>::downgrade(&self.buffer));
            fetched.record_consumed(&mut self.client.metrics().lock());
        }
        next
    }

    /// Ends the driver. Calls without a response fail. Before that, the driver asks the brokers to
    /// close its fetch sessions, for at most a second.
    pub fn close(&self, now: Instant) {
        self.calls.close();
        self.client.begin_close(now + CLOSE_TIMEOUT);
    }
}
