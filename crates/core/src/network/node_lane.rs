//! [`Lane`]: distinguishes the connections that a client may have to a broker.

use std::fmt;

use super::NodeId;

/// Selects one of the connections to a broker.
///
/// Brokers respond in order on each connection. A fetch that waits for records would delay all
/// later responses, so it uses its own connection. Similarly, Kafka's consumer uses a separate
/// connection to its coordinator.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug, Default)]
pub enum Lane {
    /// The connection for all requests with immediate responses.
    #[default]
    Main,
    /// The connection for long polls.
    Fetch,
    /// The connection for JoinGroup and SyncGroup. The coordinator delays their responses until all
    /// members are ready, and heartbeats must not wait for that.
    Rebalance,
    /// The connection of a transactional producer to its coordinators. An abort must not wait
    /// behind batches, nor batches behind it.
    Transaction,
    /// The connection of a share session. Its end releases the locked records, so it is never
    /// closed for idleness.
    Share,
}

impl Lane {
    /// The connections that are opened only when they are needed.
    pub(super) const ON_DEMAND: [Self; 4] =
        [Self::Fetch, Self::Rebalance, Self::Transaction, Self::Share];
}

/// A broker and one of the connections to it. A [`NodeId`] alone means [`Lane::Main`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct NodeLane {
    /// The broker.
    pub id: NodeId,
    /// The connection.
    pub lane: Lane,
}

impl From<NodeId> for NodeLane {
    fn from(id: NodeId) -> Self {
        Self { id, lane: Lane::Main }
    }
}

impl From<(NodeId, Lane)> for NodeLane {
    fn from((id, lane): (NodeId, Lane)) -> Self {
        Self { id, lane }
    }
}

impl fmt::Display for NodeLane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.id.fmt(f)
    }
}
