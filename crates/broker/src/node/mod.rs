//! A broker without its sockets, from startup to shutdown.
//!
//! Start with [`BrokerContext`], which has all parts that requests and tasks use. `startup` creates
//! it from a data directory.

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
pub(crate) use context::{BrokerContext, CONTROLLER_TIMEOUT};
pub(crate) use controlled_shutdown::{start_controlled_shutdown, wait_for_new_controller};
pub(crate) use data_dir::{DataDir, reject_foreign_files};
pub use data_dir::{DataDirState, RunningBroker, running};
pub(crate) use membership::Membership;
#[cfg(any(test, feature = "simulation"))]
pub(crate) use membership::{HeartbeatOutcome, RegistrySession};
pub(crate) use remembered_settings::apply_remembered_settings;
pub(crate) use startup::{RegistryOwner, create_context, to_broker_error};
