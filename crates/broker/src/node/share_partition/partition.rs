//! [`SharePartition`]: one partition in one share group, while this broker is its leader and
//! sessions use it.

use std::ops::Range;
use std::sync::Arc;

use milena_protocol::ErrorCode;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::in_flight::{AcknowledgedRanges, InFlightRecords, ShareSessionId};
use crate::configs::ShareGroupSettings;
use crate::coordinator::share::SharePartitionKey;
use crate::replica_manager::{Partition, Waiter, WaiterRegistration, Watchers};

#[derive(Debug)]
pub(crate) struct SharePartition {
    pub(crate) key: SharePartitionKey,
    pub(crate) log: Arc<Partition>,
    /// The epoch in which this broker became the leader.
    pub(crate) leader_epoch: i32,
    /// A fetch holds this from reading the log until it has locked the records, so that two fetches
    /// do not read the same records.
    pub(super) fetch_lock: tokio::sync::Mutex<()>,
    state: Mutex<SharePartitionState>,
    /// Wakes the partition's task, and acknowledgements that wait for its write.
    /// A watch channel would wake its waiters in random order, and a simulation could not be
    /// repeated.
    changes: Notify,
    fetches: Arc<Watchers>,
}

#[derive(Debug, Default)]
pub(crate) struct SharePartitionState {
    pub(crate) records: InFlightRecords,
    /// The version of `records` that the share coordinator has replicated.
    pub(crate) saved_version: u64,
    pub(crate) sessions: usize,
    /// How many times a session has attached. Before each attachment, the group may have been
    /// empty, and an administrator may have altered its offsets. So this state may be outdated
    /// until the share coordinator has accepted another write.
    pub(crate) attachments: u64,
    /// The value of `attachments` at the start of the last write that the share coordinator
    /// accepted. Fetches wait while it is lower than `attachments`.
    pub(crate) confirmed_attachments: u64,
    /// Why this state is no longer valid.
    pub(crate) error: Option<ErrorCode>,
}

impl SharePartitionState {
    pub(crate) fn needs_write(&self) -> bool {
        self.saved_version < self.records.version() || self.confirmed_attachments < self.attachments
    }

    pub(crate) fn is_unused(&self) -> bool {
        self.sessions == 0 && !self.needs_write() && self.records.dead_letters().next().is_none()
    }
}

impl SharePartition {
    pub(super) fn new(key: SharePartitionKey, log: Arc<Partition>, leader_epoch: i32) -> Self {
        Self {
            key,
            log,
            leader_epoch,
            fetch_lock: Default::default(),
            state: Mutex::default(),
            changes: Notify::new(),
            fetches: Arc::default(),
        }
    }

    /// Changes the state, and wakes the task and the waiting requests.
    pub(crate) fn update<T>(&self, change: impl FnOnce(&mut SharePartitionState) -> T) -> T {
        let result = change(&mut self.state.lock());
        self.changes.notify_waiters();
        self.fetches.wake();
        result
    }

    /// Waits until `find` returns something. Cancel safe.
    pub(crate) async fn wait_for<T>(&self, find: impl Fn(&SharePartitionState) -> Option<T>) -> T {
        loop {
            let changed = self.changes.notified();
            if let Some(found) = find(&self.state.lock()) {
                return found;
            }
            changed.await;
        }
    }

    /// Checks that this broker is still the leader, and that the share coordinator has not fenced
    /// it.
    pub(crate) fn check(&self) -> Result<(), ErrorCode> {
        if self.log.leads_since() != Some(self.leader_epoch) {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        self.state.lock().error.map_or(Ok(()), Err)
    }

    /// The offset up to which the group may read.
    pub(super) fn readable_end(&self, settings: &ShareGroupSettings) -> i64 {
        if settings.is_read_committed {
            self.log.last_stable_offset()
        } else {
            self.log.high_watermark()
        }
    }

    /// Returns the offsets that the next fetch reads, if there are any.
    pub(crate) fn next_fetch(
        &self,
        max_records: i64,
        settings: &ShareGroupSettings,
    ) -> Option<Range<i64>> {
        let end = self.readable_end(settings);
        let state = self.state.lock();
        if state.confirmed_attachments != state.attachments {
            return None;
        }
        state.records.next_fetch(end, max_records, settings)
    }
}

/// A session's use of a share partition. The partition stays in memory as long as any session is
/// attached.
#[derive(Debug)]
pub(crate) struct ShareAttachment(pub(crate) Arc<SharePartition>);

impl ShareAttachment {
    pub(super) fn new(partition: Arc<SharePartition>) -> Self {
        partition.update(|state| {
            state.sessions += 1;
            state.attachments += 1;
        });
        Self(partition)
    }

    /// Wakes `waiter` when the log or the state of a record changes.
    pub(super) fn register(&self, waiter: &Arc<Waiter>, index: usize) -> [WaiterRegistration; 2] {
        [self.0.log.register(waiter, index), self.0.fetches.register(waiter, index)]
    }

    pub(super) fn has_locks_of(&self, owner: ShareSessionId) -> bool {
        self.0.check().is_ok() && self.0.state.lock().records.has_locks_of(owner)
    }

    pub(super) fn acknowledge(
        &self,
        owner: ShareSessionId,
        ranges: &AcknowledgedRanges,
        settings: &ShareGroupSettings,
    ) -> Result<PendingSave, ErrorCode> {
        self.0.check().or(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER))?;
        self.0.update(|state| {
            state.records.acknowledge(owner, ranges, Instant::now(), settings)?;
            Ok(PendingSave { partition: Arc::clone(&self.0), version: state.records.version() })
        })
    }
}

impl Drop for ShareAttachment {
    fn drop(&mut self) {
        self.0.update(|state| state.sessions -= 1);
    }
}

/// Acknowledgements that have taken effect in memory.
#[derive(Debug)]
pub(crate) struct PendingSave {
    partition: Arc<SharePartition>,
    version: u64,
}

impl PendingSave {
    /// Waits until the acknowledgements are replicated. After an error, they may have been saved or
    /// not.
    pub(crate) async fn wait(self, deadline: Instant) -> ErrorCode {
        let outcome = self.partition.wait_for(|state| {
            if state.saved_version >= self.version {
                Some(ErrorCode::NONE)
            } else if state.error.is_some() {
                Some(ErrorCode::NOT_LEADER_OR_FOLLOWER)
            } else {
                None
            }
        });
        timeout_at(deadline, outcome).await.unwrap_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)
    }
}
