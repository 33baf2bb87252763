//! [`Cache`]: a hit takes no lock, a miss has one load for all callers, and errors expire.

use std::borrow::Borrow;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use tokio::sync::watch;

use super::worker::{Worker, stopped};
use crate::error::{Error, ErrorKind, Result};

/// How long an error is cached, so that many records with the same unknown id cause only one
/// request.
const ERROR_LIFETIME: Duration = Duration::from_millis(500);
const ENTRIES_MAX: usize = 1_000;
/// The limit for the total size of the cached schema texts.
const BYTES_MAX: usize = 16 << 20;
/// Most programs have few topics and schemas, so this many entries can be looked up without hashing
/// and without an atomic write.
const FIRST_ENTRIES: usize = 4;

/// A value in a cache.
pub(crate) trait Weighted: Send + Sync + 'static {
    /// The size of the schema that it keeps.
    fn size(&self) -> usize;
}

/// A load by the worker. It holds `None` while the load is running.
type Load<V> = watch::Receiver<Option<FinishedLoad<V>>>;

struct FinishedLoad<V> {
    result: Result<Arc<V>>,
    ended_at: Instant,
}

pub(crate) struct Cache<K, V> {
    first: [OnceLock<(K, Arc<V>)>; FIRST_ENTRIES],
    others: ArcSwap<HashMap<K, Arc<V>>>,
    /// The running and the failed loads. Entries are inserted under this lock.
    loads: Mutex<HashMap<K, Load<V>>>,
}

impl<K, V> Default for Cache<K, V> {
    fn default() -> Self {
        Self {
            first: [const { OnceLock::new() }; FIRST_ENTRIES],
            others: ArcSwap::default(),
            loads: Mutex::default(),
        }
    }
}

impl<K: Clone + Eq + Hash + Send + Sync + 'static, V: Weighted> Cache<K, V> {
    /// Calls `read` if the key is known.
    #[inline]
    pub(crate) fn with<Q: Eq + Hash + ?Sized, T>(
        &self,
        key: &Q,
        read: impl FnOnce(&Arc<V>) -> T,
    ) -> Option<T>
    where
        K: Borrow<Q>,
    {
        let mut first = self.first.iter().map_while(OnceLock::get);
        let others;
        let value = match first.find(|(known, _)| known.borrow() == key) {
            Some((_, value)) => value,
            None => {
                others = self.others.load();
                others.get(key)?
            }
        };
        Some(read(value))
    }

    /// Returns the value. Runs `load` on the worker, unless the key is known, is being loaded, or
    /// has just failed.
    pub(crate) async fn get(
        self: &Arc<Self>,
        worker: &Worker,
        key: K,
        load: impl Future<Output = Result<V>> + Send + 'static,
    ) -> Result<Arc<V>> {
        let mut receiver = {
            let mut loads = self.lock();
            if let Some(value) = self.with(&key, Arc::clone) {
                return Ok(value);
            }

            // Forget the expired errors, and the loads whose task has ended without a result.
            let is_full = loads.len() >= ENTRIES_MAX;
            loads.retain(|_, load| match &*watch::Receiver::borrow(load) {
                Some(finished) => !is_full && finished.ended_at.elapsed() < ERROR_LIFETIME,
                None => load.has_changed().is_ok(),
            });

            match loads.get(&key) {
                Some(running) => running.clone(),
                None if loads.len() >= ENTRIES_MAX => {
                    return Err(Error::new(
                        ErrorKind::Unavailable,
                        "too many requests are waiting for the schema registry",
                    ));
                }
                None => {
                    let (sender, receiver) = watch::channel(None);
                    let cache = Arc::clone(self);
                    let own_key = key.clone();
                    drop(worker.spawn(async move {
                        let result = load.await.map(Arc::new);
                        if let Ok(value) = &result {
                            cache.insert(own_key, Arc::clone(value));
                        }
                        sender
                            .send_replace(Some(FinishedLoad { result, ended_at: Instant::now() }));
                    })?);
                    loads.insert(key, receiver.clone());
                    receiver
                }
            }
        };

        let ended =
            milena::dependency(receiver.wait_for(Option::is_some)).await.map_err(stopped)?;
        match &*ended {
            Some(finished) => finished.result.clone(),
            None => Err(stopped("no result")),
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<K, Load<V>>> {
        self.loads.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// If the cache is full, arbitrary entries are evicted.
    fn insert(&self, key: K, value: Arc<V>) {
        let mut loads = self.lock();
        loads.remove(&key);

        if let Some(free) = self.first.iter().find(|entry| entry.get().is_none()) {
            free.get_or_init(|| (key, value));
            return;
        }

        let old = self.others.load_full();
        let mut size = value.size();
        let kept = old.iter().take(ENTRIES_MAX - 1).take_while(|(_, value)| {
            size += value.size();
            size <= BYTES_MAX
        });
        let kept = kept.map(|(key, value)| (key.clone(), Arc::clone(value)));
        self.others.store(Arc::new(kept.chain([(key, value)]).collect()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Weighted for usize {
        fn size(&self) -> usize {
            *self
        }
    }

    #[test]
    fn schemas_05_cache_is_bounded_by_entries_and_bytes() {
        for (size, count, kept) in [(1, ENTRIES_MAX + 20, ENTRIES_MAX), (BYTES_MAX / 8, 30, 8)] {
            let cache = Cache::default();
            for key in 0..count {
                cache.insert(key, Arc::new(size));
                assert!(cache.with(&key, |_| ()).is_some());
            }
            assert_eq!(
                (0..count).filter_map(|key| cache.with(&key, |_| ())).count(),
                FIRST_ENTRIES + kept
            );
        }
    }
}
