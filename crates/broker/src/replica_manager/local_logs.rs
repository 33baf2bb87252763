//! [`LocalLogs`]: gives a [`ReplicaFetcher`](crate::replica_manager::replica::ReplicaFetcher) access to this broker's logs.

use std::sync::Arc;

use milena_protocol::ErrorCode;
use milena_protocol::messages::fetch_response::EpochEndOffset;

use super::{Partition, ReplicaManager, error_code};
use crate::replica_manager::replica::{FollowedPartition, FollowerAppend, FollowerLogs, LogEnd};

/// The partitions of a [`ReplicaManager`].
pub(super) struct LocalLogs<'a>(pub(super) &'a ReplicaManager);

impl LocalLogs<'_> {
    /// The partition, unless its topic was deleted and created again since.
    fn partition(&self, followed: &FollowedPartition) -> Result<Arc<Partition>, ErrorCode> {
        let name = &followed.name;
        self.0.partition_of(&name.topic, followed.topic_id, name.partition)
    }

    /// Truncates a log, then its entries in the checkpoint files. Otherwise the files could mark offsets as deleted or compacted that new
    /// records use now.
    fn cut(
        &self,
        followed: &FollowedPartition,
        cut: impl FnOnce(&Partition) -> Result<(), ErrorCode>,
    ) -> Result<(), ErrorCode> {
        let partition = self.partition(followed)?;
        let before = partition.log().log().lock().checkpointed_offsets();
        cut(&partition)?;
        self.0.logs.checkpoint_truncation(partition.log(), before).map_err(|error| error_code(&error))
    }
}

impl FollowerLogs for LocalLogs<'_> {
    fn log_end(&mut self, followed: &FollowedPartition) -> Result<LogEnd, ErrorCode> {
        Ok(self.partition(followed)?.log_end())
    }

    fn append(&mut self, followed: &FollowedPartition, append: FollowerAppend) -> Result<(), ErrorCode> {
        let now_ms = self.0.clock.now_ms();
        let partition = self.partition(followed)?;
        let is_behind = partition.reader().log_end_offset() < append.high_watermark;
        if is_behind && self.0.follower_quota.available(&followed.name, || self.0.now()).is_some() {
            self.0.follower_quota.record(append.records.len());
        }
        partition.append_as_follower(followed.leader_epoch, append, now_ms)
    }

    fn is_over_quota(&mut self, followed: &FollowedPartition) -> bool {
        self.0.follower_quota.available(&followed.name, || self.0.now()) == Some(0)
    }

    fn truncate(&mut self, followed: &FollowedPartition, end: &EpochEndOffset) -> Result<(), ErrorCode> {
        let now_ms = self.0.clock.now_ms();
        self.cut(followed, |partition| partition.truncate(followed.leader_epoch, end, now_ms))
    }

    fn truncate_to(&mut self, followed: &FollowedPartition, offset: i64) -> Result<(), ErrorCode> {
        let now_ms = self.0.clock.now_ms();
        self.cut(followed, |partition| partition.truncate_to(followed.leader_epoch, offset, now_ms))
    }

    fn truncate_fully_and_start_at(
        &mut self,
        followed: &FollowedPartition,
        offset: i64,
    ) -> Result<(), ErrorCode> {
        let now_ms = self.0.clock.now_ms();
        self.cut(followed, |partition| {
            partition.truncate_fully_and_start_at(followed.leader_epoch, offset, now_ms)
        })
    }
}
