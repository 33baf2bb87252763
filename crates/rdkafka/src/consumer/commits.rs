//! Stores and commits offsets.
//!
//! Milena's consumer decides which offsets are stored. The commits start here, including automatic
//! ones, because each has a callback.

use std::collections::BTreeMap;
use std::sync::Arc;

use milena::consumer::OffsetAndMetadata;
use milena::{TopicPartition, engines};
use milena_core::consumer::group::{CommitErrors, OffsetsByPartition, RecordOffsets};
use milena_core::consumer::{CommitTrigger, RecordOrigin};
use tokio::task::JoinHandle;

use super::assignment::Assignment;
use super::member::ConsumerCore;
use crate::client::ClientEvent;
use crate::error::{KafkaError, KafkaResult, RDKafkaErrorCode, code_of};
use crate::{Offset, TopicPartitionList};

/// While this many commits are pending, asynchronous ones are deferred and merged.
const COMMITS_MAX: usize = 1_000;

/// The task that returns the result of a commit. None if there was nothing to commit.
type StartedCommit = Option<JoinHandle<FailedPartitions>>;

/// The partitions of a commit whose offsets were not committed, with their errors.
#[derive(Default)]
pub(super) struct FailedPartitions(BTreeMap<TopicPartition, RDKafkaErrorCode>);

impl FailedPartitions {
    /// A commit succeeds only if all its offsets are committed.
    ///
    /// A program that keeps revoked partitions in its list gets `AssignmentLost` for each commit,
    /// and may have learned to ignore it. So that error must not hide another one, which concerns a
    /// partition that the member still owns.
    pub(super) fn result(&self) -> KafkaResult<()> {
        // `false` sorts first, so any other code is preferred to `AssignmentLost`.
        let worst = self.0.values().min_by_key(|code| **code == RDKafkaErrorCode::AssignmentLost);
        match worst {
            Some(code) => Err(KafkaError::ConsumerCommit(*code)),
            None => Ok(()),
        }
    }

    /// Gives each element of the list the result of its partition.
    pub(super) fn mark(&self, list: &TopicPartitionList) {
        list.update(|name, value| value.error = self.0.get(name).copied());
    }
}

impl ConsumerCore {
    pub(super) fn pending_commits(&self) -> usize {
        self.commits.borrow().numbers.len()
    }

    /// Waits for the results of the commits that were made so far, but not for later ones, because
    /// another thread may never stop committing.
    pub(super) async fn wait_for_commits(self: &Arc<Self>) {
        self.start_deferred_commits(&mut self.assignment.lock());
        let last = self.commits.borrow().last_number;
        _ = self
            .commits
            .subscribe()
            .wait_for(|pending| pending.numbers.range(..=last).next().is_none())
            .await;
    }

    /// Stores the offset after a record. Without an origin, the record is one of the last that the
    /// partition has returned.
    ///
    /// Fails if the partition is not assigned, or a poll has revoked it since the record's poll.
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
        // A lost partition stays in the program's assignment until its callback runs. The program
        // cannot know of the loss before that, so its call succeeds. Milena's consumer has already
        // dropped the partition, so the offset is never committed, and the next owner repeats the
        // record.
        let is_accepted = assignment.partitions.contains_key(name)
            && (self.group().store_record(name, offset, origin.unwrap_or_default())
                || origin.is_none()
                || self.group().has_lost_partitions());
        if is_accepted { Ok(()) } else { Err(KafkaError::StoreOffset(RDKafkaErrorCode::State)) }
    }

    /// Returns the stored offsets, including those that were committed before: the coordinator may
    /// have different offsets by now.
    pub(super) fn stored_offsets(&self, assignment: &Assignment) -> KafkaResult<RecordOffsets> {
        let stored_of = |name: &TopicPartition| {
            Some((name.clone(), self.group().stored_offset(name, CommitTrigger::Call)?))
        };
        let stored = assignment.partitions.keys().filter_map(stored_of).collect();

        // Lost partitions have no stored offsets any more, which must not look like a successful
        // commit.
        if self.group().has_lost_partitions() && !assignment.partitions.is_empty() {
            return Err(KafkaError::ConsumerCommit(RDKafkaErrorCode::AssignmentLost));
        }
        Ok(stored)
    }

    /// Stores the offsets of a list, and writes the result of each partition into the list. Fails
    /// if enable.auto.offset.store is on, or if none of the offsets can be stored.
    pub(super) fn store_list(&self, list: &TopicPartitionList) -> KafkaResult<()> {
        if self.stores_automatically {
            return Err(KafkaError::StoreOffset(RDKafkaErrorCode::InvalidArgument));
        }

        let mut offsets = list.to_commit();
        let mut results = Vec::new();
        list.update(|name, value| {
            let Some(offset) = offsets.remove(name) else { return };
            let result = self.store(name, &offset, None);
            value.error = result.as_ref().err().and_then(KafkaError::rdkafka_error_code);
            results.push(result);
        });

        // One stored offset is enough for the call to succeed.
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
        let changed = included
            .filter_map(|name| Some((name.clone(), self.group().stored_offset(name, occasion)?)));
        let changed = changed.collect();
        self.commit(assignment, changed);
    }

    /// Like [`commit`](Self::commit), for a caller that does not wait. While [`COMMITS_MAX`]
    /// commits are pending, the commit is deferred and merged with other deferred ones, so that
    /// only the last offset of each partition is sent.
    ///
    /// Refusing the commit instead could lose the program's final commit.
    pub(super) fn commit_async(
        self: &Arc<Self>,
        assignment: &mut Assignment,
        offsets: RecordOffsets,
    ) {
        // Offsets of records from an earlier assignment will be refused. Do not defer them, because
        // the merge could replace a valid offset with such an offset.
        let must_defer = self.pending_commits() >= COMMITS_MAX
            && offsets.iter().all(|(name, (_, origin))| self.group().is_current(name, *origin));
        if must_defer {
            assignment.deferred_commits.extend(offsets);
        } else {
            self.commit(assignment, offsets);
        }
    }

    /// Starts a commit. Milena retries it, and keeps the order of the calls. The lock of
    /// `assignment` keeps an older offset from overtaking a newer one.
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

    pub(super) fn start_deferred_commits(self: &Arc<Self>, assignment: &mut Assignment) {
        if !assignment.deferred_commits.is_empty() {
            drop(self.start_commit(std::mem::take(&mut assignment.deferred_commits)));
        }
    }

    fn start_commit(self: &Arc<Self>, offsets: RecordOffsets) -> JoinHandle<FailedPartitions> {
        let sent: OffsetsByPartition =
            offsets.iter().map(|(name, (offset, _))| (name.clone(), offset.clone())).collect();
        let core = Arc::clone(self);

        let mut number = 0;
        self.commits.send_modify(|pending| {
            pending.last_number += 1;
            number = pending.last_number;
            pending.numbers.insert(number);
        });

        let result = engines::commit(&self.control, offsets);
        self.runtime.spawn(async move {
            let failed = core.explain_failures(&sent, result.await);
            let list =
                TopicPartitionList::of(sent.keys().map(|name| (name.clone(), Offset::Invalid)));
            failed.mark(&list);
            core.events.push(ClientEvent::Commit(failed.result(), list.with_committed(&sent)));

            if core.pending_commits() <= COMMITS_MAX {
                core.start_deferred_commits(&mut core.assignment.lock());
            }
            core.commits.send_modify(|pending| _ = pending.numbers.remove(&number));
            failed
        })
    }

    /// Logs one reason for each error code, because a reason for each partition could push
    /// callbacks out of the queue of events.
    fn explain_failures(
        &self,
        sent: &OffsetsByPartition,
        result: milena::Result<CommitErrors>,
    ) -> FailedPartitions {
        let errors = match result {
            Ok(errors) => errors,
            Err(error) => {
                let code = self.events.report_and_get_code(error);
                return FailedPartitions(sent.keys().map(|name| (name.clone(), code)).collect());
            }
        };

        let mut failed = FailedPartitions::default();
        let mut explained = Vec::new();
        for (name, error) in errors {
            let code = code_of(&error);
            if !explained.contains(&code) {
                explained.push(self.events.report_and_get_code(error));
            }
            failed.0.insert(name, code);
        }
        failed
    }
}
