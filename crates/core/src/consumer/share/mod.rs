//! Members of share groups (KIP-932): many consumers read one partition, and its leader locks each record for one of them.
//!
//! Kafka: `ShareConsumerImpl` with its request managers.
//!
//! | file | what it is |
//! |---|---|
//! | `share_handle.rs` | [`ShareHandle`]: the application's handle |
//! | `share_buffer.rs` | `ShareBuffer`: the state that the application and the driver share |
//! | `poll_pace.rs` | `PollPace`: when the application polls, and how fast it handles records |
//! | `acquired_batches.rs` | `AcquiredBatches`: the locked offsets of a partition in a response |
//! | `locked_record.rs` | [`LockedRecord`]: a record with its lock |
//! | `acknowledgements.rs` | `Acknowledgements`: from the application's decision to the broker's answer |
//! | `share_membership.rs` | `ShareMembership`: the manager that sends ShareGroupHeartbeat |
//! | `share_fetcher.rs` | `ShareFetcher`: the manager that sends ShareFetch and ShareAcknowledge |
//! | `fetch_demand.rs` | `FetchDemand`: decides whether a session fetches |
//! | `share_session.rs` | `ShareSession`: the session with one broker, and its requests |
//! | `share_response.rs` | `ShareResponse`: one form for the responses of both APIs |
//! | `share_config.rs` | settings |

mod acknowledgements;
mod acquired_batches;
mod fetch_demand;
mod locked_record;
mod poll_pace;
mod share_buffer;
mod share_config;
mod share_fetcher;
mod share_handle;
mod share_membership;
mod share_response;
mod share_session;

pub use acknowledgements::{AcknowledgementResults, UnconfirmedOffsets};
pub use locked_record::{AcknowledgeType, AcquiredRecord, LockedRecord};
pub use share_buffer::ShareState;
pub use share_config::{AcknowledgementMode, AcquireMode, ShareConfig};
pub use share_handle::{ShareEngine, ShareHandle};
