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
