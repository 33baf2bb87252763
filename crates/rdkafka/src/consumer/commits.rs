//! Stores and commits offsets.
//!
//! Milena's own auto-commit has Kafka's rules, which differ from librdkafka's. It also commits start positions and unchanged offsets,
//! ignores a stored offset before the start, keeps no metadata with one, and has no callback. So the offsets are stored here.

use std::sync::Arc;

use milena::consumer::OffsetAndMetadata;
use milena::{TopicPartition, engines};
use milena_core::consumer::RecordOrigin;
use milena_core::consumer::group::{OffsetsByPartition, RecordOffsets};
use tokio::task::JoinHandle;

use super::member::ConsumerCore;
use super::queues::FetchQueues;
use crate::client::ClientEvent;
use crate::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use crate::{Offset, TopicPartitionList};

/// While this many commits have no result, asynchronous ones are deferred and merged.
const COMMITS_MAX: usize = 1_000;

/// The result of a commit. None if there was nothing to commit.
type StartedCommit = Option<JoinHandle<KafkaResult<()>>>;

/// Returns the stored offsets. For one that needs no commit, it returns the last commit: the coordinator may have another by now.
pub(super) fn stored_offsets(queues: &FetchQueues) -> RecordOffsets {
    let stored = queues.partitions.iter().filter_map(|(name, partition)| {
        let offsets = &partition.offsets;
        let stored = offsets.stored.as_ref()?;
        Some((name.clone(), offsets.unsettled().or(offsets.last_sent.as_ref()).unwrap_or(stored).clone()))
    });
    stored.collect()
}

impl ConsumerCore {
    /// Stores the offset after a record. Without an origin, the record is one of the last that the partition has returned.
    ///
    /// Fails if the partition is not assigned, or was revoked since the record's poll.
    pub(super) fn store(
        &self,
        name: &TopicPartition,
        offset: OffsetAndMetadata,
        origin: Option<RecordOrigin>,
    ) -> KafkaResult<()> {
        if self.events.process.is_forked() {
            return Err(KafkaError::StoreOffset(RDKafkaErrorCode::Fatal));
        }
        let mut queues = self.queues.lock();
        let is_owned = origin.is_none_or(|origin| self.group().owns_record(name, origin));
        let partition = queues.partitions.get_mut(name).filter(|_| is_owned);
        let offsets = &mut partition.ok_or(KafkaError::StoreOffset(RDKafkaErrorCode::State))?.offsets;
        offsets.stored = Some((offset, origin.unwrap_or(offsets.origin)));
        Ok(())
    }

    /// Fails only if no partition is assigned. The list gets the result of each one.
    pub(super) fn store_list(&self, list: &TopicPartitionList) -> KafkaResult<()> {
        let (mut offsets, mut results) = (list.to_commit(), Vec::new());
        list.update(|name, value| {
            let Some(result) = offsets.remove(name).map(|offset| self.store(name, offset, None)) else {
                return;
            };
            value.error = result.as_ref().err().and_then(KafkaError::rdkafka_error_code);
            results.push(result);
        });
        results.into_iter().reduce(Result::or).unwrap_or(Ok(()))
    }

    /// Commits the stored offsets that have changed, as librdkafka does.
    pub(super) fn auto_commit(
        self: &Arc<Self>,
        queues: &mut FetchQueues,
        is_included: impl Fn(&TopicPartition) -> bool,
    ) {
        if !self.commits_automatically {
            return;
        }
        let included = queues.partitions.iter().filter(|(name, _)| is_included(name));
        let changed = included
            .filter_map(|(name, partition)| Some((name.clone(), partition.offsets.unsettled()?.clone())));
        let changed = changed.collect();
        self.commit(queues, changed);
    }

    /// Like [`commit`](Self::commit), for a caller that does not wait. Above [`COMMITS_MAX`], it only keeps the last offsets.
    ///
    /// Refusing the commit instead could lose the program's last one.
    pub(super) fn commit_async(self: &Arc<Self>, queues: &mut FetchQueues, offsets: RecordOffsets) {
        // An offset that is going to be refused must not replace a valid one.
        if self.commits.receiver_count() >= COMMITS_MAX
            && offsets.iter().all(|(name, (_, origin))| self.is_current(name, *origin))
        {
            self.note_sent(queues, &offsets);
            queues.deferred_commits.extend(offsets);
        } else {
            self.commit(queues, offsets);
        }
    }

    /// Starts a commit. Milena retries it, and keeps the order of the calls. The lock of `queues` keeps an older offset from overtaking
    /// a newer one.
    pub(super) fn commit(
        self: &Arc<Self>,
        queues: &mut FetchQueues,
        offsets: RecordOffsets,
    ) -> StartedCommit {
        if offsets.is_empty() {
            return None;
        }
        self.start_deferred_commits(queues);
        self.note_sent(queues, &offsets);
        Some(self.start_commit(offsets))
    }

    /// Each partition gets its own commit, so that one that the member does not own fails alone.
    pub(super) fn start_deferred_commits(self: &Arc<Self>, queues: &mut FetchQueues) {
        for deferred in std::mem::take(&mut queues.deferred_commits) {
            drop(self.start_commit([deferred].into()));
        }
    }

    fn note_sent(&self, queues: &mut FetchQueues, offsets: &RecordOffsets) {
        for (name, offset) in offsets {
            if let Some(partition) =
                queues.partitions.get_mut(name).filter(|_| self.is_current(name, offset.1))
            {
                partition.offsets.last_sent = Some(offset.clone());
            }
        }
    }

    fn start_commit(self: &Arc<Self>, offsets: RecordOffsets) -> JoinHandle<KafkaResult<()>> {
        let sent: OffsetsByPartition =
            offsets.iter().map(|(name, (offset, _))| (name.clone(), offset.clone())).collect();
        let (core, running) = (Arc::clone(self), self.commits.subscribe());
        let result = engines::commit(&self.control, offsets);
        self.runtime.spawn(async move {
            let result = result.await.map_err(|error| KafkaError::ConsumerCommit(core.events.explain(error)));
            if result.is_ok() {
                core.note_committed(&sent);
            } else {
                core.forget_deleted_topics();
            }
            let list = TopicPartitionList::of(sent.keys().map(|name| (name.clone(), Offset::Invalid)));
            core.events.push(ClientEvent::Commit(result.clone(), list.with_committed(&sent)));
            // This comes before the drop, so that a close or a lookup also waits for the deferred commits.
            if core.commits.receiver_count() <= COMMITS_MAX {
                core.start_deferred_commits(&mut core.queues.lock());
            }
            drop(running);
            result
        })
    }

    fn is_current(&self, name: &TopicPartition, origin: RecordOrigin) -> bool {
        self.group().owns_record(name, origin) && !self.group().is_topic_replaced(name, origin)
    }

    /// Drops the offsets of deleted topics. Otherwise all commits would fail until the new topic has records.
    fn forget_deleted_topics(&self) {
        for (name, partition) in &mut self.queues.lock().partitions {
            let offsets = &mut partition.offsets;
            for offset in [&mut offsets.stored, &mut offsets.last_sent] {
                offset.take_if(|(_, origin)| self.group().is_topic_replaced(name, *origin));
            }
        }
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
            offsets.settled = offsets.stored.as_ref().map(|(stored, _)| stored.offset.min(committed.offset));
        }
    }
}
