//! The settings, offsets, handles and streams of the three consumers.
//!
//! | to | use |
//! |---|---|
//! | say where to begin | [`StartAt`], [`OffsetReset`] |
//! | pause, seek, commit or close from another task | [`ConsumerControl`], [`GroupControl`], [`ShareControl`] |
//! | read records one by one | [`ConsumerStream`], [`GroupStream`] |
//! | read each partition in its own task | [`Partitions`] |
//! | act on a rebalance | [`RebalanceListener`] |
//! | subscribe by a regular expression | [`Pattern`] |

pub(crate) mod group;
pub(crate) mod records;
pub(crate) mod share;
pub(crate) mod standalone;

pub use group::{
    GroupControl, GroupStream, PartitionReader, Partitions, Pattern, RebalanceListener,
    WithCommits, WithoutCommits,
};
pub use milena_core::consumer::group::{GroupMembershipOperation, GroupMetadata};
pub use milena_core::consumer::share::{AcknowledgementMode, AcquireMode};
pub use milena_core::consumer::{IsolationLevel, OffsetAndTimestamp, OffsetReset, StartAt};
pub use milena_core::requests::OffsetAndMetadata;
pub use milena_protocol::records::BorrowedRecord;
pub use records::ConsumerRecordsIter;
pub use share::{AcknowledgementFailure, ShareControl};
pub use standalone::{ConsumerControl, ConsumerStream};
