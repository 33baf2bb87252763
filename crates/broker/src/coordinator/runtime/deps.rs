//! [`RuntimeDeps`]: the parts of the broker that coordinators use.

use std::sync::Arc;
use std::time::Duration;

use super::CoordinatorShard;
use crate::control_plane::registry::ClusterRegistry;
use crate::metadata_cache::MetadataCache;
use crate::replica_manager::ReplicaManager;
use crate::tasks::{Clock, TaskGate};

/// The parts of the broker that coordinators use.
#[derive(Debug)]
pub(crate) struct RuntimeDeps<S: CoordinatorShard> {
    pub(crate) replica_manager: Arc<ReplicaManager>,
    pub(crate) metadata_cache: Arc<MetadataCache>,
    /// Used to check which topics exist.
    pub(crate) registry: Arc<ClusterRegistry>,
    pub(crate) clock: Clock,
    pub(crate) gate: TaskGate,
    pub(crate) config: Arc<S::Config>,
    /// How long an answer waits for replication.
    pub(crate) write_timeout: Duration,
}

impl<S: CoordinatorShard> RuntimeDeps<S> {
    /// The same parts for another type of shard.
    pub(crate) fn with_config<T: CoordinatorShard>(&self, config: T::Config) -> RuntimeDeps<T> {
        RuntimeDeps {
            replica_manager: Arc::clone(&self.replica_manager),
            metadata_cache: Arc::clone(&self.metadata_cache),
            registry: Arc::clone(&self.registry),
            clock: self.clock.clone(),
            gate: self.gate.clone(),
            config: Arc::new(config),
            write_timeout: self.write_timeout,
        }
    }
}
