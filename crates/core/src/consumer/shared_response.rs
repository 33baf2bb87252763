//! [`SharedResponse`]: identifies the response that fetched batches are slices of (consumer_94).

use crate::cluster::NodeId;

/// The batches of a partition are copied at once up to this size. That costs little beside the other work for a partition.
pub(super) const COPIED_SLICE_MAX: usize = 4 << 10;

/// A fetch response whose memory the batches of its partitions share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SharedResponse {
    /// Counts the responses of a consumer, from 1.
    pub(super) number: u64,
    pub(super) node: NodeId,
    pub(super) size: usize,
}
