//! A broker without its sockets, from startup to shutdown.
//!
//! - `context`: [`BrokerContext`], what requests and tasks use.
//! - `reconfiguration`: changes of the dynamic settings.
//! - `startup`: recovers the data on disk and registers the broker.
//! - `data_dir`: the locked data directory with the broker's address.
//! - `background_tasks`: retention, compaction, checkpoints, replication.
//! - `transactions`: the requests between transaction coordinators and leaders.
//! - `share_groups`: the requests to share coordinators, and dead-letter queues.
//! - `auto_create`: creates topics that do not exist yet.
//! - `broker_metrics`: the snapshot of the metrics.
//! - `membership`: the broker's session with the registry.
//! - `log_dir_failure`: takes the partitions offline when the disk fails, and online again.
//! - `controlled_shutdown`: moves the leaderships to other brokers before a stop.

pub(crate) mod auto_create;
mod background_tasks;
mod broker_metrics;
mod context;
mod controlled_shutdown;
mod data_dir;
mod log_dir_failure;
mod membership;
mod reconfiguration;
mod remembered_settings;
pub(crate) mod share_groups;
pub(crate) mod share_partition;
mod startup;
pub(crate) mod transactions;

pub(crate) use background_tasks::Background;
pub(crate) use context::BrokerContext;
pub(crate) use controlled_shutdown::start_controlled_shutdown;
#[cfg(test)]
pub(crate) use controlled_shutdown::wait_for_new_controller;
pub(crate) use data_dir::DataDir;
pub use data_dir::{DataDirState, RunningBroker, running};
pub(crate) use membership::Membership;
#[cfg(feature = "simulation")]
pub(crate) use membership::{HeartbeatOutcome, RegistrySession};
pub(crate) use remembered_settings::apply_remembered_settings;
pub(crate) use startup::{RegistryOwner, create_context, to_broker_error};
