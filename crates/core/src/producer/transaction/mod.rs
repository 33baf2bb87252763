//! The transactions of a producer (KIP-98, KIP-360, KIP-447, KIP-890, KIP-939). Kafka: `TransactionManager`.
//!
//! The cluster's feature transaction.version selects the protocol. Below version 2 (TV2), the producer adds each partition to the
//! transaction before it sends a batch. With TV2, the partition's leader does that, and each transaction has its own epoch.
//!
//! | file | content |
//! |---|---|
//! | `handle.rs` | [`TransactionHandle`]: the application's calls |
//! | `state.rs` | the states, and the calls that each state accepts |
//! | `manager.rs` | `TransactionManager`: decides which request is next, and handles its result |
//! | `marker_watch.rs` | `MarkerWatch`: holds batches until the previous transaction is complete |
//! | `requests.rs` | the requests to coordinators, and what their error codes lead to |
//! | `offsets.rs` | [`TransactionOffsets`]: the offsets of a consumer group |
//! | `features.rs` | what the brokers support |
//! | `error.rs` | [`TransactionError`] |

mod error;
mod features;
mod handle;
mod manager;
mod marker_watch;
mod offsets;
mod requests;
mod state;

pub use error::{TransactionError, TransactionFailure};
pub use handle::TransactionHandle;
pub(super) use manager::TransactionManager;
pub(super) use marker_watch::MarkerWatch;
pub use offsets::{ConsumedOffset, TransactionOffsets};
