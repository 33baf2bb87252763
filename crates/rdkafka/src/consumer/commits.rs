//! Stores and commits offsets.
//!
//! Milena's consumer decides which offsets are stored. The commits start here, including automatic ones, because each has a callback.

use std::sync::Arc;

use milena::consumer::OffsetAndMetadata;
use milena::{TopicPartition, engines};
use milena_core::consumer::group::{OffsetsByPartition, RecordOffsets};
use milena_core::consumer::{CommitTrigger, RecordOrigin};
use tokio::task::JoinHandle;

use super::assignment::Assignment;
use super::member::ConsumerCore;
use crate::client::ClientEvent;
use crate::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use crate::{Offset, TopicPartitionList};

/// While this many commits are pending, asynchronous ones are deferred and merged.
const COMMITS_MAX: usize = 1_000;

/// The result of a commit. None if there was nothing to commit.
type StartedCommit = Option<JoinHandle<KafkaResult<()>>>;

impl ConsumerCore {
    pub(super) fn pending_commits(&self) -> usize {
        self.commits.borrow().numbers.len()
    }

    /// Waits for the results of the commits that were made so far, but not for later ones, because another thread may never stop committing.
    pub(super) async fn wait_for_commits(self: &Arc<Self>) {
        self.start_deferred_commits(&mut self.assignment.lock());
        let last = self.commits.borrow().last_number;
        _ = self
            .commits
            .subscribe()
            .wait_for(|pending| pending.numbers.range(..=last).next().is_none())
            .await;
    }

    /// Stores the offset after a record. Without an origin, the record is one of the last that the partition has returned.
    ///
    /// Fails if the partition is not assigned, or was revoked since the record's poll.
    pub(super) fn store(
        &self,
        name: &TopicPartition,
        offset: &OffsetAndMetadata,
        origin: Option<RecordOrigin>,
    ) -> KafkaResult<()> {
        if self.events.process.is_forked() {
            return Err(KafkaError::StoreOffset(RDKafkaErrorCode::Fatal));
        }
        let assignment = self.assignment.lock();
        // A lost partition stays in the program's assignment until its callback runs. Until then, storing a plain offset succeeds, but the
        // offset is never committed.
        let is_accepted = assignment.partitions.contains_key(name)
            && (self.group().store_record(name, offset, origin.unwrap_or_default()) || origin.is_none());
        if is_accepted { Ok(()) } else { Err(KafkaError::StoreOffset(RDKafkaErrorCode::State)) }
    }

    /// Returns the stored offsets, including those that were committed before: the coordinator may have different offsets by now.
    pub(super) fn stored_offsets(&self, assignment: &Assignment) -> KafkaResult<RecordOffsets> {
        let stored_of = |name: &TopicPartition| {
            Some((name.clone(), self.group().stored_offset(name, CommitTrigger::Call)?))
        };
        let stored = assignment.partitions.keys().filter_map(stored_of).collect();
        // Lost partitions have no stored offsets any more, which must not look like a successful commit.
        if self.group().has_lost_partitions() && !assignment.partitions.is_empty() {
            return Err(KafkaError::ConsumerCommit(RDKafkaErrorCode::AssignmentLost));
        }
        Ok(stored)
    }

    /// Fails with enable.auto.offset.store, or if no partition is assigned. The list gets the result of each one.
    pub(super) fn store_list(&self, list: &TopicPartitionList) -> KafkaResult<()> {
        if self.stores_automatically {
            return Err(KafkaError::StoreOffset(RDKafkaErrorCode::InvalidArgument));
        }
        let (mut offsets, mut results) = (list.to_commit(), Vec::new());
        list.update(|name, value| {
            let Some(result) = offsets.remove(name).map(|offset| self.store(name, &offset, None)) else {
                return;
            };
            value.error = result.as_ref().err().and_then(KafkaError::rdkafka_error_code);
            results.push(result);
        });
        results.into_iter().reduce(Result::or).unwrap_or(Ok(()))
    }

    /// Commits stored offsets if enable.auto.commit is on.
    pub(super) fn auto_commit(
        self: &Arc<Self>,
        assignment: &mut Assignment,
        occasion: CommitTrigger,
        is_included: impl Fn(&TopicPartition) -> bool,
    ) {
        if !self.commits_automatically {
            return;
        }
        let included = assignment.partitions.keys().filter(|name| is_included(name));
        let changed =
            included.filter_map(|name| Some((name.clone(), self.group().stored_offset(name, occasion)?)));
        let changed = changed.collect();
        self.commit(assignment, changed);
    }

    /// Like [`commit`](Self::commit), for a caller that does not wait. Above [`COMMITS_MAX`], it only keeps the last offsets.
    ///
    /// Refusing the commit instead could lose the program's last one.
    pub(super) fn commit_async(self: &Arc<Self>, assignment: &mut Assignment, offsets: RecordOffsets) {
        // An offset that is going to be refused must not replace a valid one.
        if self.pending_commits() >= COMMITS_MAX
            && offsets.iter().all(|(name, (_, origin))| self.group().is_current(name, *origin))
        {
            assignment.deferred_commits.extend(offsets);
        } else {
            self.commit(assignment, offsets);
        }
    }

    /// Starts a commit. Milena retries it, and keeps the order of the calls. The lock of `assignment` keeps an older offset from overtaking
    /// a newer one.
    pub(super) fn commit(
        self: &Arc<Self>,
        assignment: &mut Assignment,
        offsets: RecordOffsets,
    ) -> StartedCommit {
        if offsets.is_empty() {
            return None;
        }
        self.start_deferred_commits(assignment);
        Some(self.start_commit(offsets))
    }

    /// Starts a separate commit for each partition, so that a partition which the member does not own cannot fail the others.
    pub(super) fn start_deferred_commits(self: &Arc<Self>, assignment: &mut Assignment) {
        for deferred in std::mem::take(&mut assignment.deferred_commits) {
            drop(self.start_commit([deferred].into()));
        }
    }

    fn start_commit(self: &Arc<Self>, offsets: RecordOffsets) -> JoinHandle<KafkaResult<()>> {
        let sent: OffsetsByPartition =
            offsets.iter().map(|(name, (offset, _))| (name.clone(), offset.clone())).collect();
        let (core, mut number) = (Arc::clone(self), 0);
        self.commits.send_modify(|pending| {
            pending.last_number += 1;
            number = pending.last_number;
            pending.numbers.insert(number);
        });
        let result = engines::commit(&self.control, offsets);
        self.runtime.spawn(async move {
            let result = result.await.map_err(|error| KafkaError::ConsumerCommit(core.events.explain(error)));
            let list = TopicPartitionList::of(sent.keys().map(|name| (name.clone(), Offset::Invalid)));
            core.events.push(ClientEvent::Commit(result.clone(), list.with_committed(&sent)));
            if core.pending_commits() <= COMMITS_MAX {
                core.start_deferred_commits(&mut core.assignment.lock());
            }
            core.commits.send_modify(|pending| _ = pending.numbers.remove(&number));
            result
        })
    }
}
