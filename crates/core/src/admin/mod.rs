//! Sends single requests to brokers, for the admin client and the command-line tool.
//!
//! [`AdminHandle::submit`] takes a request with its target broker, deadline and retry policy. The
//! client core finds the broker, connects, sends the request, and retries it with the backoff. Then
//! it completes the [`PendingResponse`]. Many requests can be in flight to one broker. Brokers
//! answer the requests of a connection in order, so a long poll delays all later responses of the
//! same broker.
//!
//! [`AdminHandle::submit_items`] takes an [`ItemCall`], whose items belong to different brokers.
//! The `AdminApiDriver` finds their brokers, sends one request per broker, and repeats the items
//! that have failed.
//!
//! Kafka: `KafkaAdminClient`.

mod admin_engine;
mod api_driver;
pub mod calls;
mod config;
mod item_call;
mod items;

pub use admin_engine::{AdminEngine, AdminHandle, PendingResponse, RetryPolicy, Verdict};
pub use api_driver::metadata_request;
pub use config::AdminConfig;
pub use item_call::{CallOptions, ItemCall, PendingItems};
pub use items::{ItemError, ItemResults, ItemRoute, Subject, check_unique, in_order, only_item};

pub use crate::client::Target;
pub use crate::network::Versioned;
