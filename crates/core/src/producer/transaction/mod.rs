//! The transactions of a producer (KIP-98, KIP-360, KIP-447, KIP-890, KIP-939). Kafka:
//! `TransactionManager`.
//!
//! The cluster's feature transaction.version selects the protocol. Below version 2 (TV2), the
//! producer adds each partition to the transaction before it sends a batch. With TV2, the
//! partition's leader does that, and each transaction has its own epoch.
//!
//! Start with [`TransactionHandle`], which has the application's calls. They change the phase in
//! `state.rs`. On the driver, the `TransactionManager` follows that phase: it sends one request at
//! a time, and decides what the Sender does with the records.

mod error;
mod handle;
mod manager;
mod marker_watch;
mod requests;
mod state;

pub use error::{TransactionError, TransactionFailure};
pub use handle::TransactionHandle;
pub(super) use manager::TransactionManager;
pub(super) use marker_watch::MarkerWatch;
pub use requests::{ConsumedOffset, TransactionOffsets};
pub(crate) use state::TransactionEnd;
