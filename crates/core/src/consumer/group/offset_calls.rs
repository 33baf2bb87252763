//! The application's calls that commit offsets or fetch committed ones.

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::Uuid;

use super::CommitError;
use crate::{
    admin::{OffsetAndMetadata, Slot},
    cluster::TopicPartition,
    consumer::{FetchId, FetchPosition},
    time::Instant,
};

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

/// The offsets to commit.
#[derive(Clone, Debug)]
pub enum CommitScope {
    /// All records that polls have returned.
    All,
    /// All records of this partition that polls have returned.
    Partition(TopicPartition),
    /// These offsets.
    Offsets(OffsetsByPartition),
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
    /// Whether the application has named the offsets. They are then sent even if the coordinator should have them.
    pub(super) is_explicit: bool,
    /// The member must have owned the partitions without a break since this id. None without a subscription.
    pub(super) owned_since: Option<FetchId>,
    pub(super) mode: CommitMode,
    pub(super) called_at: Instant,
    pub(super) deadline: Instant,
    pub(super) slot: Slot<Result<(), CommitError>>,
}

impl CommitCall {
    pub(super) fn fail(&self, error: CommitError) {
        self.slot.complete(Ok(Err(error)));
    }
}

/// A look-up of committed offsets that the application waits for.
#[derive(Debug)]
pub(super) struct CommittedCall {
    pub(super) partitions: BTreeSet<TopicPartition>,
    pub(super) deadline: Instant,
    pub(super) slot: Slot<Result<OffsetsByPartition, CommitError>>,
}
