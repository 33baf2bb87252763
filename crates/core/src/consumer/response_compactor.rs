//! [`ResponseCompactor`]: keeps a few unread records from holding a whole response in memory (consumer_94).
//!
//! Batches are slices of their response, which is freed with the last of them. The limits for memory count only the slices. So small
//! slices are copied at once, and the others when most of their response has been read. At full speed, the large ones are not copied.

use std::collections::{BTreeMap, BTreeSet};

use super::FetchedBatches;
use super::shared_response::SharedResponse;

/// A search visits all partitions. So it waits until this many bytes for each partition were received.
const SEARCH_BYTES_PER_PARTITION: usize = 1 << 10;

/// Decides when a holder of unread batches searches for [`SparseResponses`].
#[derive(Debug, Default)]
pub struct ResponseCompactor {
    newest_number: u64,
    /// The size of the responses since the last search.
    received_bytes: usize,
}

impl ResponseCompactor {
    /// Returns whether to search before `next` is queued. A search in the middle of a response would take that for a sparse one.
    pub fn is_due(&mut self, next: &FetchedBatches, partitions: usize) -> bool {
        let Some(response) = next.response.filter(|response| response.number > self.newest_number) else {
            return false;
        };
        self.newest_number = response.number;
        self.received_bytes += response.size;
        let is_due = self.received_bytes / SEARCH_BYTES_PER_PARTITION >= partitions;
        if is_due {
            self.received_bytes = 0;
        }
        is_due
    }
}

/// The responses of which less than half is still needed.
#[derive(Debug)]
pub struct SparseResponses(BTreeSet<SharedResponse>);

impl SparseResponses {
    /// Searches all batches of a holder. Leaves out the newest such response of each broker: the application may be reading it.
    pub fn find<'a>(held: impl Iterator<Item = &'a FetchedBatches>) -> Self {
        let mut needed: BTreeMap<SharedResponse, usize> = BTreeMap::new();
        for (response, size) in held.filter_map(|fetched| Some((fetched.response?, fetched.size))) {
            *needed.entry(response).or_default() += size;
        }
        let sparse = needed.into_iter().rev().filter(|(response, bytes)| *bytes < response.size / 2);
        let mut nodes = BTreeSet::new();
        Self(sparse.map(|(response, _)| response).filter(|response| !nodes.insert(response.node)).collect())
    }

    /// Copies batches if they are part of such a response. Returns whether they were.
    pub fn release(&self, fetched: &mut FetchedBatches) -> bool {
        let is_sparse = fetched.response.is_some_and(|response| self.0.contains(&response));
        if is_sparse {
            fetched.leave_response();
        }
        is_sparse
    }
}
