//! The current leaders of partitions that this broker does not lead, for produce and fetch
//! responses (KIP-951).

use std::collections::BTreeMap;
use std::sync::Arc;

use milena_protocol::{ErrorCode, Uuid};

use super::RequestContext;
use crate::metadata_cache::NO_LEADER;

/// The errors after which the client needs the current leader.
const LEADER_MOVED: [ErrorCode; 2] =
    [ErrorCode::NOT_LEADER_OR_FOLLOWER, ErrorCode::FENCED_LEADER_EPOCH];

/// Collects the leaders for one response.
pub(super) struct LeaderHints<'a> {
    context: &'a RequestContext,
    /// Endpoints of the leaders in the response so far.
    endpoints: BTreeMap<i32, LeaderEndpoint>,
}

/// The leader of a partition.
#[derive(Debug, Clone, Copy)]
pub(super) struct CurrentLeader {
    pub(super) id: i32,
    pub(super) epoch: i32,
}

impl CurrentLeader {
    const UNKNOWN: Self = Self { id: NO_LEADER, epoch: -1 };
}

/// The address of a leader.
#[derive(Debug)]
pub(super) struct LeaderEndpoint {
    pub(super) host: String,
    pub(super) port: i32,
    pub(super) rack: Option<String>,
}

impl<'a> LeaderHints<'a> {
    pub(super) fn new(context: &'a RequestContext) -> Self {
        Self { context, endpoints: BTreeMap::new() }
    }

    /// The leader and the leader epoch of a partition, if `error` says that another broker is the
    /// leader. They come from this broker's replica, which has the newest state, or else from the
    /// metadata cache.
    pub(super) fn leader(
        &mut self,
        error: ErrorCode,
        topic: impl FnOnce() -> Option<Arc<str>>,
        partition: i32,
    ) -> Option<CurrentLeader> {
        if !LEADER_MOVED.contains(&error) {
            return None;
        }

        let topic = topic()?;
        let broker = &self.context.broker;
        let snapshot = broker.metadata_cache.load();
        let cached = || {
            let partition = snapshot.topic(&topic)?.partition(partition)?;
            Some((partition.leader, partition.leader_epoch))
        };
        let hosted = broker.replica_manager.partition(&topic, partition);
        let (id, epoch) = hosted.ok().map(|partition| partition.leader()).or_else(cached)?;

        // Use the listener that the request arrived on. The leader might not have a listener with
        // that name.
        if id != NO_LEADER
            && let Some(leader) = snapshot.broker(id)
            && let Some(endpoint) = leader.endpoint(&self.context.session.listener)
        {
            let host = endpoint.host.clone();
            let rack = leader.rack.clone();
            self.endpoints
                .insert(id, LeaderEndpoint { host, port: i32::from(endpoint.port), rack });
        }

        Some(CurrentLeader { id, epoch })
    }

    /// Groups results by topic id, and adds leader hints. `errors` returns the error codes of a
    /// result, any of which may call for a hint. `build` gets the partition's number, its result,
    /// and its leader, whose id and epoch are −1 if there is no hint.
    pub(super) fn by_topic<T, P, const N: usize>(
        &mut self,
        results: impl IntoIterator<Item = ((Uuid, i32), T)>,
        errors: impl Fn(&T) -> [ErrorCode; N],
        build: impl Fn(i32, T, CurrentLeader) -> P,
    ) -> BTreeMap<Uuid, Vec<P>> {
        let mut topics = BTreeMap::<_, Vec<_>>::new();
        let context = self.context;
        for ((id, number), result) in results {
            let leader = errors(&result)
                .into_iter()
                .find_map(|error| self.leader(error, || context.topic_name(id).ok(), number));
            let leader = leader.unwrap_or(CurrentLeader::UNKNOWN);
            topics.entry(id).or_default().push(build(number, result, leader));
        }
        topics
    }

    /// The endpoints of all returned leaders, sorted by broker id.
    pub(super) fn endpoints<E>(self, endpoint: impl Fn(i32, LeaderEndpoint) -> E) -> Vec<E> {
        self.endpoints.into_iter().map(|(id, at)| endpoint(id, at)).collect()
    }
}
