//! [`BufferedPartition`]: the unread records of a partition, with its offsets.

use std::collections::VecDeque;
use std::task::Waker;

use milena_protocol::Uuid;

use crate::cluster::NodeId;
use crate::consumer::fetched_batches::StreamLease;
use crate::consumer::{
    ConsumerConfig, FetchId, FetchPosition, FetchStart, FetchedBatches, Handling, PartitionOffsets,
    StartAt,
};
use crate::error::Error;

/// What the driver has queued for the reader of a partition.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "nearly all values are batches, which a box would only make slower"
)]
pub(super) enum BufferedItem {
    /// Batches with the broker that they came from.
    Batches(NodeId, FetchedBatches),
    EndReached(i64),
    Failed(Error),
}

impl BufferedItem {
    pub(super) fn batches(&self) -> Option<&FetchedBatches> {
        if let Self::Batches(_, fetched) = self { Some(fetched) } else { None }
    }

    pub(super) fn batches_mut(&mut self) -> Option<&mut FetchedBatches> {
        if let Self::Batches(_, fetched) = self { Some(fetched) } else { None }
    }
}

/// The stage that a partition has reached in a rebalance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ownership {
    /// The `assigned` callback has not returned yet. It may seek and pause.
    Announced,
    Owned,
    /// The partition is no longer read, but its offset can be committed.
    Revoked,
}

/// Whether the driver can fetch a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PartitionHealth {
    Good,
    /// The application was told of an error, and the driver retries.
    Retrying,
    /// Fetching has stopped, and only a seek resumes it.
    Failed,
}

/// A partition of the application.
#[derive(Debug)]
pub(in crate::consumer) struct BufferedPartition {
    /// The start position that was given with the assignment. A seek does not change it.
    pub(super) assigned_start: StartAt,
    /// The id of the assigned topic (KIP-848). A recreated topic with the same name is neither read
    /// nor committed. [`Uuid::ZERO`] if the partition is assigned by name.
    pub(super) owned_topic_id: Uuid,
    pub(super) id: FetchId,
    /// Where the driver starts when it sees a new `id`.
    pub(super) start: FetchStart,
    pub(super) ownership: Ownership,
    pub(super) is_paused: bool,
    /// False if the topic has left the subscription, and the rebalance is still to come.
    pub(super) is_subscribed: bool,
    pub(super) health: PartitionHealth,
    pub(super) unread: UnreadRecords,
    pub(super) log: LogBounds,
    pub(super) reader: ReaderState,
    /// This field does not include a stream's latest progress, so read it through
    /// [`offsets`](Self::offsets).
    offsets: PartitionOffsets,
}

/// The fetched records of a partition, in order.
#[derive(Debug, Default)]
pub(super) struct UnreadRecords {
    /// Verified batches. Polls return them in parts, from the position on.
    pub(super) current: Option<FetchedBatches>,
    /// The broker that `current` came from.
    pub(super) current_node: NodeId,
    /// Whether the reader is verifying the batches that will become `current`. It does so outside
    /// the lock.
    pub(super) is_verifying: bool,
    pub(super) queue: VecDeque<BufferedItem>,
    /// The size of the batches in `queue`.
    pub(super) bytes: usize,
}

/// What the fetches since the last seek have shown of the log.
#[derive(Debug, Default)]
pub(super) struct LogBounds {
    pub(super) start_offset: i64,
    pub(super) high_watermark: Option<i64>,
    /// The offset of the last [`BufferedItem::EndReached`].
    pub(super) reported_end: Option<i64>,
}

#[derive(Debug, Default)]
pub(super) struct ReaderState {
    /// Whether the partition is in the list of the shared reader.
    pub(super) is_listed: bool,
    /// The partition's own reader, while it waits.
    pub(super) waker: Option<Waker>,
    /// Whether the driver has stopped fetching this partition until its reader catches up.
    pub(super) is_behind: bool,
    /// Set while a stream has records of the current batches.
    lease: Option<StreamLease>,
}

impl BufferedPartition {
    pub(super) fn new(
        id: FetchId,
        start: StartAt,
        owned_topic_id: Uuid,
        ownership: Ownership,
        handling: Handling,
    ) -> Self {
        Self {
            assigned_start: start,
            owned_topic_id,
            id,
            start: FetchStart::At(start),
            ownership,
            is_paused: false,
            is_subscribed: true,
            health: PartitionHealth::Good,
            unread: UnreadRecords::default(),
            log: LogBounds::default(),
            reader: ReaderState::default(),
            offsets: PartitionOffsets::assigned(handling, id, start, owned_topic_id),
        }
    }

    pub(super) fn is_readable(&self) -> bool {
        self.ownership == Ownership::Owned && !self.is_paused && self.is_subscribed
    }

    /// Whether the driver fetches the partition without errors.
    pub(in crate::consumer) fn is_fetched(&self) -> bool {
        self.is_readable() && self.health == PartitionHealth::Good
    }

    /// Whether the records must wait until a transaction has committed the start of the partition.
    pub(super) fn is_held(&self, handling: Handling, config: &ConsumerConfig) -> bool {
        handling == Handling::Transaction
            && self.offsets.unsaved_start(config.reset_depends_on_time()).is_some()
    }

    /// Returns the offsets, with the records that a stream has returned so far.
    pub(in crate::consumer) fn offsets(&mut self) -> &mut PartitionOffsets {
        if let Some(lease) = &self.reader.lease {
            self.follow_stream(lease.next_offset());
        }
        &mut self.offsets
    }

    /// Returns the verified batches and the position in them, if records are left.
    pub(super) fn remaining_batches(&self) -> Option<(&FetchedBatches, i64)> {
        let current = self.unread.current.as_ref()?;
        let offset = match &self.reader.lease {
            Some(lease) => lease.next_offset(),
            None => self.offsets.position()?.offset,
        };
        (offset < current.next_offset).then_some((current, offset))
    }

    /// Takes the next part of the verified batches. A stream moves the position itself, as it
    /// returns the records.
    pub(super) fn take_part(
        &mut self,
        max_records: i64,
        is_stream: bool,
    ) -> Option<FetchedBatches> {
        self.end_lease();

        let (current, offset) = self.remaining_batches()?;
        let mut part = current.part(offset, max_records);
        part.origin.id = self.offsets.origin().id;

        if is_stream {
            self.reader.lease = Some(StreamLease::new(offset));
            part.origin.lease.clone_from(&self.reader.lease);
        } else {
            self.offsets.polled(part.end(), part.records_end(offset, part.next_offset));
        }

        Some(part)
    }

    /// Continues at a position that the driver has found, after the current batches were read.
    pub(super) fn move_to(
        &mut self,
        position: FetchPosition,
        topic_id: Uuid,
        last_id: &mut FetchId,
    ) {
        self.end_lease();
        self.unread.current = None;
        self.offsets.topic_found(topic_id, Some(position));
        self.offsets.reset(position, last_id);
    }

    /// Takes back the records that a stream has not returned.
    pub(super) fn end_lease(&mut self) {
        if let Some(lease) = self.reader.lease.take() {
            self.follow_stream(lease.end());
        }
    }

    pub(super) fn has_unread(&self) -> bool {
        self.remaining_batches().is_some()
            || self.unread.is_verifying
            || !self.unread.queue.is_empty()
    }

    /// Moves the position after the last record that a stream has returned.
    ///
    /// Each request for a record counts as a poll. So if the stream has returned the records 10 to
    /// 14, then 10 to 13 are handled, and only 14 is still in work.
    fn follow_stream(&mut self, next_offset: i64) {
        let (Some(current), Some(position)) = (&self.unread.current, self.offsets.position())
        else {
            return;
        };
        if position.offset >= next_offset {
            return;
        }

        let last = next_offset - 1;
        if position.offset < last {
            self.offsets
                .polled(current.position_at(last), current.records_end(position.offset, last));
        }
        self.offsets.handled();

        // Before the end of a fetch, the stream's offset always follows a record and never a
        // transaction marker, so the batches need not be searched. That matters because a program
        // that stores offsets runs this code for each record.
        let is_at_end = next_offset >= current.next_offset;
        let records_end =
            if is_at_end { current.records_end(last, next_offset) } else { Some(next_offset) };
        self.offsets.polled(current.position_at(next_offset), records_end);
    }
}

impl UnreadRecords {
    /// Queues a response, and merges it with the previous one if both are small. A poll returns
    /// records of only one queue item, so without merging, an application that commits after each
    /// poll would fall further and further behind.
    pub(super) fn push(&mut self, node: NodeId, fetched: FetchedBatches, config: &ConsumerConfig) {
        self.bytes += fetched.size;
        match self.queue.back_mut() {
            Some(BufferedItem::Batches(source, last))
                if *source == node && last.can_append(&fetched, config) =>
            {
                last.append(fetched);
            }
            _ => self.queue.push_back(BufferedItem::Batches(node, fetched)),
        }
    }

    /// Returns the brokers that the queued batches came from.
    pub(super) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.queue.iter().filter_map(|item| {
            if let BufferedItem::Batches(node, _) = item { Some(*node) } else { None }
        })
    }

    pub(super) fn pop(&mut self) -> Option<BufferedItem> {
        let received = self.queue.pop_front()?;
        self.bytes -= received.batches().map_or(0, |fetched| fetched.size);
        Some(received)
    }
}
