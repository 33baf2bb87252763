//! [`ShareSession`]: the partitions that one member fetches from this broker. It owns the member's
//! locks.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};

use milena_protocol::ErrorCode;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::in_flight::{AcknowledgedRanges, ShareSessionId};
use super::partition::{PendingSave, ShareAttachment, SharePartition};
use crate::configs::ShareGroupSettings;
use crate::coordinator::group::TopicIdPartition;
use crate::replica_manager::{Waiter, WaiterRegistration};

/// The epoch of the request that opens a session.
pub(crate) const OPENING_EPOCH: i32 = 0;
/// The epoch of the request that closes a session.
pub(crate) const FINAL_EPOCH: i32 = -1;

#[derive(Debug)]
pub(crate) struct ShareSession {
    pub(crate) id: ShareSessionId,
    pub(crate) group_id: String,
    pub(super) member_id: String,
    /// The epoch of the last request.
    epoch: AtomicI32,
    epoch_changed: Notify,
    waiter: Arc<Waiter>,
    partitions: Mutex<SessionPartitions>,
}

#[derive(Debug, Default)]
struct SessionPartitions {
    fetched: BTreeSet<TopicIdPartition>,
    /// The fetched partitions that may have records or an error. A fetch does not look at the
    /// others.
    due: BTreeSet<TopicIdPartition>,
    /// A fetch continues after this partition, so that a busy partition cannot starve the others.
    last_read: TopicIdPartition,
    /// Partitions that are no longer fetched. They stay attached while the member has locks in
    /// them.
    forgotten: BTreeSet<TopicIdPartition>,
    attached: BTreeMap<TopicIdPartition, AttachedPartition>,
    by_waiter_index: BTreeMap<usize, TopicIdPartition>,
}

#[derive(Debug)]
struct AttachedPartition {
    share: ShareAttachment,
    waiter_index: usize,
    _registrations: [WaiterRegistration; 2],
}

impl SessionPartitions {
    fn detach(&mut self, key: &TopicIdPartition) {
        if let Some(attached) = self.attached.remove(key) {
            self.by_waiter_index.remove(&attached.waiter_index);
        }
    }

    fn mark_due(&mut self, changed: &[usize]) {
        let keys = changed.iter().filter_map(|index| self.by_waiter_index.get(index));
        self.due.extend(keys.filter(|key| self.fetched.contains(key)).copied());
    }
}

impl ShareSession {
    pub(super) fn new(id: ShareSessionId, (group_id, member_id): (String, String)) -> Self {
        Self {
            id,
            group_id,
            member_id,
            epoch: AtomicI32::new(OPENING_EPOCH),
            epoch_changed: Notify::new(),
            waiter: Arc::default(),
            partitions: Mutex::default(),
        }
    }

    /// Accepts the epoch of the next request.
    pub(super) fn advance_epoch(&self, epoch: i32) -> Result<(), ErrorCode> {
        if epoch == FINAL_EPOCH {
            return Ok(());
        }

        // After `i32::MAX` comes 1, because 0 opens a session.
        let advance = |last: i32| (epoch == last.checked_add(1).unwrap_or(1)).then_some(epoch);
        self.epoch
            .fetch_update(Ordering::SeqCst, Ordering::SeqCst, advance)
            .map_err(|_| ErrorCode::INVALID_SHARE_SESSION_EPOCH)?;
        self.epoch_changed.notify_waiters();
        Ok(())
    }

    pub(crate) fn epoch(&self) -> i32 {
        self.epoch.load(Ordering::SeqCst)
    }

    pub(super) fn is_closed(&self) -> bool {
        self.epoch() == FINAL_EPOCH
    }

    pub(crate) async fn wait_for_epoch(&self, is_awaited: impl Fn(&i32) -> bool) {
        loop {
            let changed = self.epoch_changed.notified();
            if is_awaited(&self.epoch()) {
                return;
            }
            changed.await;
        }
    }

    /// Waits until a partition has changed. Cancel safe.
    pub(crate) async fn wait_for_changes(&self) {
        let changed = self.waiter.wait_for_changes().await;
        self.partitions.lock().mark_due(&changed);
    }

    /// Adds partitions to the session and removes others. Returns the number of partitions that it
    /// then fetches.
    pub(crate) fn update_partitions(
        &self,
        added: impl Iterator<Item = TopicIdPartition>,
        forgotten: impl Iterator<Item = TopicIdPartition>,
    ) -> usize {
        let mut partitions = self.partitions.lock();
        for key in added {
            partitions.fetched.insert(key);
            partitions.due.insert(key);
            partitions.forgotten.remove(&key);
        }

        // Check the partitions that were forgotten earlier again too, because the member may no
        // longer have locks in them.
        for key in forgotten.chain(std::mem::take(&mut partitions.forgotten)) {
            partitions.fetched.remove(&key);
            partitions.due.remove(&key);

            let attached = partitions.attached.get(&key);
            let has_locks = attached.is_some_and(|attached| attached.share.has_locks_of(self.id));
            if has_locks {
                partitions.forgotten.insert(key);
            } else {
                partitions.detach(&key);
            }
        }

        partitions.fetched.len()
    }

    /// Returns the partitions that may have records or an error, in the order for the next fetch.
    pub(crate) fn due_partitions(&self) -> Vec<TopicIdPartition> {
        let mut partitions = self.partitions.lock();
        partitions.mark_due(&self.waiter.take_changed());

        let SessionPartitions { due, last_read, .. } = &*partitions;
        due.range((Bound::Excluded(last_read), Bound::Unbounded))
            .chain(due.range(..=last_read))
            .copied()
            .collect()
    }

    /// Returns a share partition if it has records to deliver. If it has none, fetches skip it
    /// until it changes.
    pub(crate) fn poll_partition(
        &self,
        key: TopicIdPartition,
        settings: &ShareGroupSettings,
        attach: impl FnOnce() -> Result<ShareAttachment, ErrorCode>,
    ) -> Result<Option<Arc<SharePartition>>, ErrorCode> {
        let mut partitions = self.partitions.lock();
        if !partitions.fetched.contains(&key) {
            return Ok(None);
        }

        if let Some(attached) = partitions.attached.get(&key)
            && let Err(error) = attached.share.0.check()
        {
            partitions.detach(&key);
            // FENCED_STATE_EPOCH means that the group's offsets were altered. The client need not
            // know: the partition is loaded again below.
            if error != ErrorCode::FENCED_STATE_EPOCH {
                return Err(error);
            }
        }

        if !partitions.attached.contains_key(&key) {
            let share = attach()?;
            let waiter_index =
                partitions.by_waiter_index.keys().next_back().map_or(0, |last| last + 1);
            let _registrations = share.register(&self.waiter, waiter_index);
            partitions.by_waiter_index.insert(waiter_index, key);
            partitions
                .attached
                .insert(key, AttachedPartition { share, waiter_index, _registrations });
        }

        let share = Arc::clone(&partitions.attached[&key].share.0);
        // The load of the share partition may have failed before the waiter was registered. No
        // wake-up would report that, so check here.
        share.check()?;
        if share.next_fetch(1, settings).is_none() {
            partitions.due.remove(&key);
            return Ok(None);
        }
        Ok(Some(share))
    }

    pub(crate) fn record_read(&self, key: TopicIdPartition) {
        self.partitions.lock().last_read = key;
    }

    pub(crate) fn acknowledge(
        &self,
        key: TopicIdPartition,
        ranges: &AcknowledgedRanges,
        settings: &ShareGroupSettings,
    ) -> Result<PendingSave, ErrorCode> {
        let partitions = self.partitions.lock();
        let attached = partitions.attached.get(&key).ok_or(ErrorCode::INVALID_RECORD_STATE)?;
        attached.share.acknowledge(self.id, ranges, settings)
    }

    /// Releases all locks, and ends a waiting fetch.
    pub(super) fn close(&self, settings: &ShareGroupSettings) {
        self.epoch.store(FINAL_EPOCH, Ordering::SeqCst);
        self.epoch_changed.notify_waiters();

        let partitions = std::mem::take(&mut *self.partitions.lock());
        for attached in partitions.attached.values() {
            attached.share.0.update(|state| state.records.release_locks_of(self.id, settings));
        }
    }
}
