//! The application's calls that commit offsets or fetch committed ones.

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::Uuid;

use crate::client::Slot;
use crate::cluster::TopicPartition;
use crate::consumer::{FetchId, FetchPosition, RecordOrigin, errors};
use crate::error::Error;
use crate::requests::OffsetAndMetadata;
use crate::time::Instant;

impl OffsetAndMetadata {
    pub(super) fn position(&self) -> FetchPosition {
        FetchPosition { offset: self.offset, offset_epoch: self.leader_epoch }
    }

    pub(super) fn of_position(position: FetchPosition) -> Self {
        Self::from(position.offset).leader_epoch(position.offset_epoch)
    }
}

/// The offsets of a group by partition.
pub type OffsetsByPartition = BTreeMap<TopicPartition, OffsetAndMetadata>;

/// Offsets by partition, each with the origin of the record before it.
pub type RecordOffsets = BTreeMap<TopicPartition, (OffsetAndMetadata, RecordOrigin)>;

/// The offsets to commit.
#[derive(Clone, Debug)]
pub enum CommitScope {
    /// All records that polls have returned. With stored offsets or partition readers, only the handled ones.
    All,
    /// All records of this partition that polls have returned. With stored offsets, only the handled ones.
    Partition(TopicPartition),
    /// These offsets.
    Offsets(OffsetsByPartition),
    /// The offsets after these records. The commit fails for a record of an earlier assignment or of a deleted topic.
    Records(RecordOffsets),
}

/// Whether a commit is repeated after a retriable error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitMode {
    /// It is repeated until its deadline. Kafka: `commitSync`.
    Sync,
    /// It is sent once. Kafka: `commitAsync`.
    Async,
}

/// Offsets to commit, with the ids of the topics that they were read from. An unknown id is [`Uuid::ZERO`].
pub(super) type OffsetsToCommit = BTreeMap<TopicPartition, (OffsetAndMetadata, Uuid)>;

pub(super) fn to_commit(positions: Vec<(TopicPartition, FetchPosition, Uuid)>) -> OffsetsToCommit {
    let entry =
        |(partition, position, topic_id)| (partition, (OffsetAndMetadata::of_position(position), topic_id));
    positions.into_iter().map(entry).collect()
}

/// A commit of the application.
#[derive(Debug)]
pub(super) struct CommitCall {
    pub(super) offsets: OffsetsToCommit,
    /// A partition that was removed from `offsets`, because its topic was deleted and created again.
    pub(super) recreated: Option<TopicPartition>,
    /// The id of the last assignment or seek before the call.
    pub(super) last_id: FetchId,
    /// Whether the consumer has a subscription. It must then have owned the partitions without a break since `last_id`.
    pub(super) is_subscribed: bool,
    pub(super) mode: CommitMode,
    pub(super) called_at: Instant,
    pub(super) deadline: Instant,
    pub(super) slot: Slot<()>,
}

impl CommitCall {
    /// Ends the call with the first error of its partitions, if there is one.
    pub(super) fn complete(&mut self, error: Option<Error>) {
        let error = error.or_else(|| self.recreated.as_ref().map(errors::commit_of_deleted_topic));
        self.slot.complete(error.map_or(Ok(()), Err));
    }
}

/// A look-up of committed offsets that the application waits for.
#[derive(Debug)]
pub(super) struct CommittedCall {
    pub(super) partitions: BTreeSet<TopicPartition>,
    pub(super) deadline: Instant,
    pub(super) slot: Slot<OffsetsByPartition>,
}
