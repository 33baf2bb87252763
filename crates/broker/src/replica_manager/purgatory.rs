//! Requests that wait for a change of a partition (Kafka: `DelayedOperationPurgatory`).
//!
//! A request, or a fetch session, registers its [`Waiter`] with each partition that it waits for.
//! Then it reads the partitions, and sleeps until one of them changes or until its timeout. There
//! is no polling, and unchanged partitions are not read.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::Notify;

/// A request or fetch session that waits for partitions. It does not miss changes that happen
/// before it sleeps.
#[derive(Debug, Default)]
pub(crate) struct Waiter {
    notify: Notify,
    /// Entries of the partitions that have changed, each once.
    changed_entries: Mutex<Vec<Weak<WatchEntry>>>,
}

/// The entry of a waiter in the list of one partition.
#[derive(Debug)]
struct WatchEntry {
    waiter: Arc<Waiter>,
    /// How the waiter identifies the partition.
    index: usize,
    list: Arc<Watchers>,
    /// Whether the entry is in `list.entries`. Changes under the lock of that list.
    is_listed: AtomicBool,
}

impl Waiter {
    /// Waits until a partition has changed since the last call. Returns the indexes from the
    /// registration. Cancel safe.
    pub(crate) async fn wait_for_changes(&self) -> Vec<usize> {
        loop {
            let changed_entries = self.take_changed();
            if !changed_entries.is_empty() {
                return changed_entries;
            }
            self.notify.notified().await;
        }
    }

    /// Returns the indexes of the partitions that have changed since the last call, without
    /// waiting.
    pub(crate) fn take_changed(&self) -> Vec<usize> {
        let changed_entries = std::mem::take(&mut *self.changed_entries.lock());

        let mut indexes = Vec::new();
        // An entry is gone if its registration was dropped since the change.
        for entry in changed_entries.iter().filter_map(Weak::upgrade) {
            // `Watchers::wake` has removed the entry from its partition's list. Add it again before
            // the caller reads the partition, so that the next change is reported too.
            Watchers::add(&entry);
            indexes.push(entry.index);
        }
        indexes
    }
}

/// The waiters of one partition (Kafka: `Watchers`).
///
/// A wake-up removes all entries from the list, and each waiter adds its entry again when it takes
/// the change. So an unused fetch session is woken only once, and does not slow down later appends.
#[derive(Debug, Default)]
pub(crate) struct Watchers {
    entries: Mutex<Vec<Arc<WatchEntry>>>,
    /// `entries.len()`, so that an append without waiters takes no lock.
    count: AtomicUsize,
}

impl Watchers {
    pub(crate) fn register(
        self: &Arc<Self>,
        waiter: &Arc<Waiter>,
        index: usize,
    ) -> WaiterRegistration {
        let waiter = waiter.clone();
        let list = self.clone();
        let entry = Arc::new(WatchEntry { waiter, index, list, is_listed: AtomicBool::new(false) });
        Self::add(&entry);
        WaiterRegistration(entry)
    }

    fn add(entry: &Arc<WatchEntry>) {
        let mut entries = entry.list.entries.lock();
        entries.push(entry.clone());
        entry.is_listed.store(true, Ordering::Relaxed);
        // The caller reads the partition after this store, and an append loads `count` after it has
        // changed the partition. With SeqCst, either the caller sees the append, or the append sees
        // this entry.
        entry.list.count.store(entries.len(), Ordering::SeqCst);
    }

    pub(crate) fn wake(&self) {
        if self.count.load(Ordering::SeqCst) == 0 {
            return;
        }

        let mut entries = self.entries.lock();
        for entry in entries.drain(..) {
            entry.is_listed.store(false, Ordering::Relaxed);
            entry.waiter.changed_entries.lock().push(Arc::downgrade(&entry));
            entry.waiter.notify.notify_one();
        }
        self.count.store(0, Ordering::SeqCst);
    }
}

/// Removes the waiter from the partition's list on drop.
#[derive(Debug)]
pub(crate) struct WaiterRegistration(Arc<WatchEntry>);

impl WaiterRegistration {
    /// Whether the registration is in this list.
    pub(super) fn is_in(&self, list: &Arc<Watchers>) -> bool {
        Arc::ptr_eq(&self.0.list, list)
    }
}

impl Drop for WaiterRegistration {
    fn drop(&mut self) {
        let list = &self.0.list;
        let mut entries = list.entries.lock();
        if self.0.is_listed.load(Ordering::Relaxed)
            && let Some(index) = entries.iter().position(|entry| Arc::ptr_eq(entry, &self.0))
        {
            entries.swap_remove(index);
            list.count.store(entries.len(), Ordering::SeqCst);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn early_changes_are_kept_once_and_drop_unregisters() {
        let one = Arc::new(Watchers::default());
        let other = Arc::new(Watchers::default());
        let waiter = Arc::new(Waiter::default());
        let registrations = [one.register(&waiter, 0), other.register(&waiter, 7)];
        other.wake();
        other.wake();
        assert_eq!(waiter.wait_for_changes().await, [7]);
        assert!(waiter.take_changed().is_empty());
        one.wake();
        other.wake();
        assert_eq!(waiter.wait_for_changes().await, [0, 7]);
        drop(registrations);
        assert_eq!((one.entries.lock().len(), other.entries.lock().len()), (0, 0));
        assert_eq!(one.count.load(Ordering::SeqCst), 0);
    }
}
