//! What the leader of a partition does for share groups (KIP-932): it locks records for members,
//! and applies their acknowledgements.
//!
//! A change takes effect in memory at once. The partition's task in `node/share_groups/` writes it
//! to the share coordinator, together with all other changes since the last write, until it
//! succeeds or is fenced. So nothing is ever rolled back. Members get their response after the
//! write.
//!
//! Lock order: a session, the partitions of the manager, a share partition.
//!
//! Start with [`InFlightRecords`]: the state of each record, without clock, lock or disk.

mod in_flight;
mod manager;
mod partition;
mod reading;
mod session;
#[cfg(test)]
mod tests;

pub(crate) use in_flight::{AcknowledgedRanges, AcquireLimit, DeadLetters, InFlightRecords};
pub(crate) use manager::SharePartitionManager;
pub(crate) use partition::{PendingSave, ShareAttachment, SharePartition};
pub(crate) use reading::{ShareRead, ShareReader};
pub(crate) use session::{FINAL_EPOCH, OPENING_EPOCH, ShareSession};
