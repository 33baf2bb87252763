//! Members of share groups (KIP-932): many consumers read one partition, and its leader locks each
//! record for one of them.
//!
//! Kafka: `ShareConsumerImpl` with its request managers.
//!
//! Start with [`ShareHandle`], which shares the `ShareBuffer` with the driver. The
//! `ShareMembership` gets the assignment, and the `ShareFetcher` keeps a `ShareSession` with each
//! leader. `AcquiredBatches` become [`LockedRecord`]s in the application's thread, and their
//! `Acknowledgements` return through the session that has locked them.

mod acknowledgements;
mod acquired_batches;
mod locked_record;
mod share_buffer;
mod share_config;
mod share_fetcher;
mod share_handle;
mod share_membership;
mod share_session;

pub use acknowledgements::{AcknowledgementResults, UnconfirmedOffsets};
pub use locked_record::{AcknowledgeType, AcquiredRecord, LockedRecord};
pub use share_buffer::ShareState;
pub use share_config::{AcknowledgementMode, AcquireMode, ShareConfig};
pub use share_handle::{ShareEngine, ShareHandle};
