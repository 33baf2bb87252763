//! The registry replaces ZooKeeper: it manages the live brokers, the controller, and the saved
//! cluster state.
//!
//! [`RegistryEngine`] is pure, and gets the time as the argument `now`. [`ClusterRegistry`] uses
//! it, and saves its state before any broker sees a change. [`RegistryStore`] has the files: a
//! snapshot, and the `change_log` since then.

mod change_log;
mod cluster;
mod engine;
mod store;
#[cfg(test)]
mod tests;

pub(crate) use cluster::{ClusterRegistry, ClusterRegistryError};
pub(crate) use engine::{
    ControllerInfo, RegisteredBroker, Registration, RegistryConfig, RegistryEngine, RegistryError,
    RegistryState, RegistryView,
};
pub(crate) use store::{CLUSTER_REGISTRY_FILE, RegistryStore, SINGLE_BROKER_REGISTRY_FILE};
