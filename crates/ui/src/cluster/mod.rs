//! The brokers and the health of the cluster.
//!
//! - `snapshot`: [`ClusterSnapshot`], the metadata with its counts and changes.
//! - `health`: the sentence at the top of the page.
//! - `usage`: [`Usage`], the disks and the traffic of the brokers.
//! - `routes`: the task that polls the metadata, and the requests.

mod health;
mod routes;
mod snapshot;
mod usage;

pub(crate) use routes::{about, get, get_broker, poll_metadata};
pub(crate) use snapshot::{ClusterSnapshot, TopicHealth, severity};
pub(crate) use usage::{Usage, poll_usage};
