//! [`FetchWatches`]: tells a wait of the cluster which partitions its clients have begun to fetch.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

/// A fetch of a partition by any client with this client.id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClientFetch {
    pub(crate) client_id: String,
    pub(crate) topic: String,
    pub(crate) partition: i32,
}

/// The watches of all brokers of a cluster. A watch ends when it is dropped.
#[derive(Debug, Default)]
pub(crate) struct FetchWatches(Mutex<Vec<Weak<FetchWatch>>>);

/// The fetches that have not arrived since the watch began.
#[derive(Debug)]
pub(crate) struct FetchWatch(Mutex<BTreeSet<ClientFetch>>);

impl FetchWatches {
    pub(crate) fn begin(&self, expected: BTreeSet<ClientFetch>) -> Arc<FetchWatch> {
        let watch = Arc::new(FetchWatch(Mutex::new(expected)));

        let mut watches = self.0.lock();
        watches.retain(|watch| watch.strong_count() > 0);
        watches.push(Arc::downgrade(&watch));
        watch
    }

    /// Records the partitions of a request. Without a watch, `fetches` is not evaluated.
    pub(crate) fn record(&self, fetches: impl Iterator<Item = ClientFetch>) {
        let watches: Vec<_> = self.0.lock().iter().filter_map(Weak::upgrade).collect();
        if watches.is_empty() {
            return;
        }

        for fetch in fetches {
            for watch in &watches {
                watch.0.lock().remove(&fetch);
            }
        }
    }
}

impl FetchWatch {
    pub(crate) fn is_missing(&self, fetch: &ClientFetch) -> bool {
        self.0.lock().contains(fetch)
    }
}
