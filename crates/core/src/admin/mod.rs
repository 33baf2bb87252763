//! Sends single requests to brokers, for the admin client and the command-line tool.
//!
//! [`AdminHandle::submit`] takes a request with its target broker, deadline and retry policy. The client core finds the
//! broker, connects, sends the request, and retries it with the backoff. Then it completes the [`PendingResponse`]. Many
//! requests can be in flight to one broker. Brokers answer the requests of a connection in order, so a long poll delays all
//! later responses of the same broker.
//!
//! [`AdminHandle::submit_items`] takes a call whose items belong to different brokers:
//!
//! | file | content |
//! |---|---|
//! | `api_driver.rs` | sends one request per broker, and repeats the items that have failed |
//! | `api_handler.rs` | [`AdminApiHandler`]: the requests and responses of one call |
//! | `lookups.rs` | finds the brokers of the items |
//! | `groups.rs`, `offsets.rs` | the handlers |
//!
//! Kafka: `KafkaAdminClient`.

mod api_driver;
mod api_handler;
mod config;
mod groups;
mod lookups;
mod offsets;
mod requests;
mod retry;

pub use crate::network::Versioned;
pub use api_handler::{AdminApiHandler, ItemError, ItemResults, RequestForm, by_topic, only_item};
pub use config::AdminConfig;
pub use groups::{AnyDescribedGroup, DeleteGroupsHandler, DescribeGroupsHandler, ListGroupsHandler};
pub use lookups::metadata_request;
pub use offsets::{
    AlterGroupOffsetsHandler, DeleteGroupOffsetsHandler, ListGroupOffsetsHandler, ListOffsetsHandler,
    OffsetAndMetadata, OffsetAndTimestamp,
};
pub use requests::{AdminEngine, AdminHandle, PendingResponse};
pub use retry::{RetryPolicy, Verdict};

pub use crate::client::Target;
