//! Stores and commits offsets.

use std::sync::Arc;

use milena::{OffsetAndMetadata, TopicPartition, engines};
use milena_core::consumer::group::OffsetsByPartition;
use tokio::task::JoinHandle;

use super::{member::ConsumerCore, queues::FetchQueues};
use crate::{
    Offset, TopicPartitionList,
    client::ClientEvent,
    error::{KafkaError, KafkaResult, RDKafkaErrorCode},
};

/// The result of a commit. None if there was nothing to commit.
pub(super) type StartedCommit = Option<JoinHandle<KafkaResult<()>>>;
impl ConsumerCore {
    /// Fails if the partition is not assigned.
    pub(super) fn store(&self, (name, offset): (TopicPartition, OffsetAndMetadata)) -> KafkaResult<()> {
        if self.events.process.is_forked() {
            return Err(KafkaError::StoreOffset(RDKafkaErrorCode::Fatal));
        }
        let mut queues = self.queues.lock();
        queues
            .partitions
            .get_mut(&name)
            .ok_or(KafkaError::StoreOffset(RDKafkaErrorCode::State))?
            .offsets
            .stored = Some(offset);
        Ok(())
    }

    /// Fails only if no partition is assigned. The list gets the result of each one.
    pub(super) fn store_list(&self, list: &TopicPartitionList) -> KafkaResult<()> {
        let (mut offsets, mut results) = (list.to_commit(), Vec::new());
        list.update(|name, value| {
            let Some(result) = offsets.remove_entry(name).map(|offset| self.store(offset)) else { return };
            value.error = result.as_ref().err().and_then(KafkaError::rdkafka_error_code);
            results.push(result);
        });
        results.into_iter().reduce(Result::or).unwrap_or(Ok(()))
    }

    pub(super) fn auto_commit(
        self: &Arc<Self>,
        queues: &FetchQueues,
        is_included: impl Fn(&TopicPartition) -> bool,
    ) {
        if self.commits_automatically {
            self.commit_stored(queues, is_included);
        }
    }

    /// Commits the stored offsets that have changed. The caller's lock keeps an older offset from overtaking a newer one.
    pub(super) fn commit_stored(
        self: &Arc<Self>,
        queues: &FetchQueues,
        is_included: impl Fn(&TopicPartition) -> bool,
    ) -> StartedCommit {
        let changed =
            queues.partitions.iter().filter(|(name, _)| is_included(name)).filter_map(|(name, partition)| {
                let stored = partition
                    .offsets
                    .stored
                    .as_ref()
                    .filter(|stored| Some(stored.offset) != partition.offsets.settled)?;
                Some((name.clone(), stored.clone()))
            });
        self.commit(changed.collect())
    }

    /// Starts a commit. Milena retries it, and keeps the order of the calls.
    pub(super) fn commit(self: &Arc<Self>, offsets: OffsetsByPartition) -> StartedCommit {
        if offsets.is_empty() {
            return None;
        }
        let (core, running) = (Arc::clone(self), self.commits.subscribe());
        let result = engines::commit(&self.control, offsets.clone());
        Some(self.runtime.spawn(async move {
            let result = result.await.map_err(|error| KafkaError::ConsumerCommit(core.events.explain(error)));
            if result.is_ok() {
                core.note_committed(&offsets);
            }
            let list = TopicPartitionList::of(offsets.keys().map(|name| (name.clone(), Offset::Invalid)));
            core.events.push(ClientEvent::Commit(result.clone(), list.with_committed(&offsets)));
            drop(running);
            result
        }))
    }

    fn note_committed(&self, committed: &OffsetsByPartition) {
        let mut queues = self.queues.lock();
        for (name, committed) in committed {
            let Some(offsets) = queues.partitions.get_mut(name).map(|partition| &mut partition.offsets)
            else {
                continue;
            };
            offsets.committed = Some(committed.offset);
            // Auto-commit must not go back behind a commit of the program.
            offsets.settled = offsets.stored.as_ref().map(|stored| stored.offset.min(committed.offset));
        }
    }
}
