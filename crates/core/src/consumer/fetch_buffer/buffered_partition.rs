//! [`BufferedPartition`]: the unread records of a partition, and the application's progress in it.

use std::collections::VecDeque;
use std::task::Waker;

use milena_protocol::Uuid;

use crate::cluster::NodeId;
use crate::consumer::{ConsumerConfig, FetchId, FetchPosition, FetchStart, FetchedBatches, StartAt};
use crate::error::Error;

/// What the driver has queued for the reader of a partition.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "nearly all values are batches, which a box would only make slower"
)]
pub(super) enum Received {
    /// Batches with the broker that they came from.
    Batches(NodeId, FetchedBatches),
    EndReached(i64),
    Failed(Error),
}

impl Received {
    pub(super) fn batches(&self) -> Option<&FetchedBatches> {
        if let Self::Batches(_, fetched) = self { Some(fetched) } else { None }
    }

    pub(super) fn batches_mut(&mut self) -> Option<&mut FetchedBatches> {
        if let Self::Batches(_, fetched) = self { Some(fetched) } else { None }
    }
}

/// The part that a partition has in a rebalance.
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
    /// Only a seek continues the partition.
    Failed,
}

/// A partition of the application.
#[derive(Debug)]
pub(super) struct BufferedPartition {
    /// The id and the start of the assignment. A seek does not change them.
    pub(super) assigned: (FetchId, StartAt),
    /// The only topic to read and commit (KIP-848). [`Uuid::ZERO`] if the partition is assigned by name.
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
    pub(super) progress: PartitionProgress,
    /// The id of the last assignment or seek. Records of earlier polls are not part of `progress`.
    pub(super) progress_since: FetchId,
    pub(super) reader: ReaderState,
    /// The group's offset at the start, or from the last committed transaction. A seek does not change it.
    pub(super) group_offset: Option<i64>,
}

/// The fetched records of a partition, in order.
#[derive(Debug, Default)]
pub(super) struct UnreadRecords {
    /// Verified batches. Polls return them in parts, from the position on.
    pub(super) current: Option<FetchedBatches>,
    /// The broker that `current` came from.
    pub(super) current_node: NodeId,
    /// Whether the reader verifies the next `current`, without the lock.
    pub(super) is_verifying: bool,
    pub(super) queue: VecDeque<Received>,
    /// The size of `queue`.
    pub(super) bytes: usize,
}

/// How far the application has come. The positions are unknown until the start offset is found.
#[derive(Debug, Default)]
pub(super) struct PartitionProgress {
    /// The next record that the application gets.
    pub(super) position: Option<FetchPosition>,
    /// All records before this position are handled.
    pub(super) handled: Option<FetchPosition>,
    /// The application's last commit that the coordinator has confirmed, or the start.
    pub(super) committed: Option<FetchPosition>,
    /// The application's last commit, until the coordinator confirms it.
    pub(super) unconfirmed: Option<FetchPosition>,
    /// Whether the records before the start count as handled.
    pub(super) is_start_handled: bool,
    /// The first record that the application had received, but not stored, before a seek. It may still be in work.
    first_unstored: Option<FetchPosition>,
    /// The topic that the positions belong to. [`Uuid::ZERO`] if it is not known.
    pub(super) topic_id: Uuid,
    /// The topic of the last polled records. It lags behind `topic_id` when the topic was created again.
    pub(super) polled_topic_id: Uuid,
    pub(super) high_watermark: Option<i64>,
    /// A seek that takes effect if the open transaction commits.
    pub(super) deferred_seek: Option<StartAt>,
    pub(super) log_start_offset: i64,
}

#[derive(Debug, Default)]
pub(super) struct ReaderState {
    /// Whether the partition is in the list of the shared reader.
    pub(super) is_listed: bool,
    /// The partition's own reader, while it waits.
    pub(super) waker: Option<Waker>,
    /// Whether the driver does not fetch until the partition's own reader has read more.
    pub(super) is_behind: bool,
}

impl BufferedPartition {
    pub(super) fn new(id: FetchId, start: StartAt, owned_topic_id: Uuid, ownership: Ownership) -> Self {
        Self {
            assigned: (id, start),
            owned_topic_id,
            id,
            start: FetchStart::At(start),
            ownership,
            is_paused: false,
            is_subscribed: true,
            health: PartitionHealth::Good,
            unread: UnreadRecords::default(),
            progress: PartitionProgress::new(FetchStart::At(start), owned_topic_id),
            progress_since: id,
            reader: ReaderState::default(),
            group_offset: None,
        }
    }

    pub(super) fn is_readable(&self) -> bool {
        self.ownership == Ownership::Owned && !self.is_paused && self.is_subscribed
    }

    /// Returns the verified batches and the position in them, if records are left.
    pub(super) fn rest(&self) -> Option<(&FetchedBatches, i64)> {
        let (current, position) = self.unread.current.as_ref().zip(self.progress.position)?;
        (position.offset < current.next_offset).then_some((current, position.offset))
    }

    pub(super) fn has_unread(&self) -> bool {
        self.rest().is_some() || self.unread.is_verifying || !self.unread.queue.is_empty()
    }

    /// Moves the position after the last record that a stream has returned. The records before that one are handled.
    pub(super) fn follow_stream(&mut self, next_offset: i64, stores_offsets: bool) {
        let Some((current, _)) = self.rest().filter(|(_, offset)| *offset < next_offset) else { return };
        let (handled, position) = (current.position_at(next_offset - 1), current.position_at(next_offset));
        self.progress.position = Some(position);
        if !stores_offsets {
            self.progress.handled = Some(handled);
        }
    }
}

impl UnreadRecords {
    /// Queues a response, and joins small ones. Otherwise an application that commits after each poll would fall further and further behind.
    pub(super) fn push(&mut self, node: NodeId, fetched: FetchedBatches, config: &ConsumerConfig) {
        self.bytes += fetched.size;
        match self.queue.back_mut() {
            Some(Received::Batches(source, last)) if *source == node && last.can_append(&fetched, config) => {
                last.append(fetched);
            }
            _ => self.queue.push_back(Received::Batches(node, fetched)),
        }
    }

    pub(super) fn pop(&mut self) -> Option<Received> {
        let received = self.queue.pop_front()?;
        self.bytes -= received.batches().map_or(0, |fetched| fetched.size);
        Some(received)
    }
}

impl PartitionProgress {
    pub(super) fn new(start: FetchStart, owned_topic_id: Uuid) -> Self {
        let (position, topic_id) = match start {
            FetchStart::At(start) => (start.offset().map(FetchPosition::new), owned_topic_id),
            FetchStart::Resume(position, topic_id) => (Some(position), topic_id),
        };
        Self {
            position,
            handled: position,
            committed: position,
            unconfirmed: None,
            is_start_handled: true,
            first_unstored: None,
            topic_id,
            polled_topic_id: Uuid::ZERO,
            high_watermark: None,
            deferred_seek: None,
            log_start_offset: 0,
        }
    }

    /// Returns the topic of an offset without a record: that of the last polled records, unless the offset is the position.
    pub(super) fn topic_id_of(&self, offset: i64) -> Uuid {
        let is_position = self.position.is_some_and(|current| current.offset == offset);
        if is_position || self.polled_topic_id.is_zero() { self.topic_id } else { self.polled_topic_id }
    }

    /// Returns the position, if the application has received records since its last commit.
    pub(super) fn uncommitted(&self) -> Option<FetchPosition> {
        self.position
            .filter(|position| self.committed.is_none_or(|committed| committed.offset != position.offset))
    }

    /// Returns the position up to which the application has declared its records as handled, also by a commit without a result.
    pub(super) fn committable(&self) -> Option<FetchPosition> {
        let unconfirmed =
            self.unconfirmed.zip(self.position).map(|(commit, position)| earlier(commit, position));
        self.handled.into_iter().chain(unconfirmed).max_by_key(|position| position.offset)
    }

    /// Whether the positions can belong to this topic.
    pub(super) fn is_of_topic(&self, topic_id: Uuid) -> bool {
        self.topic_id.is_zero() || topic_id.is_zero() || self.topic_id == topic_id
    }

    /// Notes a commit of the application. A lower offset than before also takes back what was handled.
    pub(super) fn begin_commit(&mut self, position: FetchPosition) {
        self.handled = self.handled.map(|handled| earlier(position, handled));
        self.unconfirmed = Some(position);
    }

    /// Notes that the coordinator has accepted a commit of the application. A later commit with a lower offset has priority.
    pub(super) fn confirm_commit(&mut self, position: FetchPosition) {
        let Some(last) = self.unconfirmed else { return };
        let confirmed = earlier(position, last);
        self.committed = Some(confirmed);
        self.handled = self.handled.filter(|handled| handled.offset > confirmed.offset).or(Some(confirmed));
        self.unconfirmed.take_if(|last| last.offset == position.offset);
    }

    /// Keeps a start that the application has chosen out of commits. Only what was stored before it counts as handled.
    pub(super) fn keep_stored(&mut self, before: &Self) {
        let stored = before.committable().filter(|_| before.is_of_topic(self.topic_id));
        self.handled = stored.map(|stored| self.position.map_or(stored, |start| earlier(stored, start)));
        self.is_start_handled = false;
        self.first_unstored = stored.and_then(|stored| {
            let has_unstored = before.position.is_some_and(|position| stored.offset < position.offset);
            has_unstored.then_some(stored).or(before.first_unstored)
        });
        if stored.is_some() && self.topic_id.is_zero() {
            self.topic_id = before.topic_id;
        }
    }

    /// Moves the position without passing records. It counts as handled if all records before it were. After a move
    /// back, no record past it counts as handled. A reset after a seek back must not pass the records that were not stored.
    pub(super) fn move_to(&mut self, position: FetchPosition, topic_id: Uuid) {
        let is_new_log = !self.is_of_topic(topic_id);
        let before = self.position.replace(position).map(|before| before.offset);
        self.first_unstored
            .take_if(|first| is_new_log || self.handled.is_some_and(|handled| first.offset < handled.offset));
        let is_past = |follower: &FetchPosition| {
            follower.offset > position.offset && before.is_none_or(|before| before > position.offset)
        };
        for (follower, follows_start) in
            [(&mut self.handled, self.is_start_handled), (&mut self.committed, true)]
        {
            let is_level =
                follower.map(|follower| follower.offset) == before && (follows_start || before.is_some());
            if is_new_log {
                *follower = follows_start.then_some(position);
            } else if is_level || follower.as_ref().is_some_and(is_past) {
                *follower = Some(position);
            }
        }
        if let Some(first) = self.first_unstored {
            self.handled = self.handled.map(|handled| earlier(handled, first));
        }
        self.unconfirmed.take_if(|commit| is_new_log || is_past(commit));
        if !topic_id.is_zero() {
            self.topic_id = topic_id;
        }
    }
}

/// Returns the lower position, or the first of two at the same offset.
fn earlier(first: FetchPosition, second: FetchPosition) -> FetchPosition {
    if second.offset < first.offset { second } else { first }
}
