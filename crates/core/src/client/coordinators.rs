//! [`Coordinators`]: finds the coordinators of groups and transactions (KIP-699).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::messages::{FindCoordinatorRequest, FindCoordinatorResponse};
use milena_protocol::{
    ApiKey, EncodeError, ErrorCode, Frame, Message, Request, VersionRange, encode_request,
};

use crate::cluster::{Node, NodeId};
use crate::network::{OutboundRequest, RequestToken};
use crate::time::Instant;

/// Maximum number of known coordinators. Above it, all are removed and looked up again.
const COORDINATORS_MAX: usize = 10_000;

/// Interval for looking up a suspected coordinator again.
pub(super) const SUSPICION_INTERVAL: Duration = Duration::from_millis(250);

/// The first version that can contain several coordinator keys.
const FIRST_VERSION_WITH_KEYS: i16 = 4;

/// The type of a coordinator (Kafka: `CoordinatorType`).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum CoordinatorType {
    /// A consumer group.
    Group = 0,
    /// The transactions of a transactional.id.
    Transaction = 1,
    /// A share group.
    Share = 2,
}

/// A group or a transactional.id that has a coordinator (Kafka: `CoordinatorKey`).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct CoordinatorKey {
    /// The type of the id.
    pub coordinator_type: CoordinatorType,
    /// The group id or the transactional.id.
    pub id: Arc<str>,
}

impl fmt::Display for CoordinatorKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.coordinator_type {
            CoordinatorType::Group => "group",
            CoordinatorType::Transaction => "transactional.id",
            CoordinatorType::Share => "share group",
        };
        write!(f, "the coordinator of {what} `{}`", self.id)
    }
}

/// A request for one coordinator, in all versions.
#[derive(Debug)]
pub(super) struct FindCoordinator(pub(super) CoordinatorKey);

impl OutboundRequest for FindCoordinator {
    fn api_key(&self) -> ApiKey {
        FindCoordinatorRequest::API_KEY
    }

    fn versions(&self) -> VersionRange {
        // Version 0 supports only groups.
        let min = if self.0.coordinator_type == CoordinatorType::Group { 0 } else { 1 };
        VersionRange { min, ..FindCoordinatorRequest::VERSIONS }
    }

    fn encode(&self, version: i16, correlation_id: i32, client_id: &str) -> Result<Frame, EncodeError> {
        let (key_type, id) = (self.0.coordinator_type as i8, self.0.id.to_string());
        let request = if version >= FIRST_VERSION_WITH_KEYS {
            FindCoordinatorRequest { key_type, coordinator_keys: vec![id], ..Default::default() }
        } else {
            FindCoordinatorRequest { key_type, key: id, ..Default::default() }
        };
        encode_request(&request, version, correlation_id, Some(client_id))
    }
}

/// The result for the one coordinator in the request.
pub(super) fn found_in(response: &FindCoordinatorResponse, version: i16) -> Result<NodeId, ErrorCode> {
    let (code, node) = if version >= FIRST_VERSION_WITH_KEYS {
        let found = response.coordinators.first().ok_or(ErrorCode::UNKNOWN_SERVER_ERROR)?;
        (found.error_code, found.node_id)
    } else {
        (response.error_code, response.node_id)
    };
    if code.is_ok() { Ok(node) } else { Err(code) }
}

/// The addresses of all coordinators in a response.
pub(super) fn nodes_in(response: &FindCoordinatorResponse) -> impl Iterator<Item = Node> {
    let single = (response.error_code, response.node_id, &response.host, response.port);
    let listed =
        response.coordinators.iter().map(|found| (found.error_code, found.node_id, &found.host, found.port));
    listed
        .chain([single])
        .filter(|(code, id, host, _)| code.is_ok() && *id >= 0 && !host.is_empty())
        .filter_map(|(_, id, host, port)| {
            Some(Node { id, host: host.as_str().into(), port: port.try_into().ok()?, rack: None })
        })
}

/// The state of the lookup of one coordinator.
#[derive(Clone, Copy, Debug)]
enum Lookup {
    /// A request needs the coordinator by `deadline`. The lookup was not sent yet.
    Wanted {
        deadline: Instant,
    },
    Asked(RequestToken),
    Found {
        node: NodeId,
        at: Instant,
        /// The broker that has named the coordinator.
        source: Option<NodeId>,
    },
}

/// The known coordinators, and the lookups.
#[derive(Debug, Default)]
pub(super) struct Coordinators {
    lookups: BTreeMap<CoordinatorKey, Lookup>,
    any_wanted: bool,
    /// The brokers that have named a coordinator that does not work.
    doubted_sources: BTreeSet<NodeId>,
}

impl Coordinators {
    /// Returns the coordinator. If it is unknown, or was found longer ago than `max_age` says for it, starts a lookup
    /// and returns `None`.
    pub(super) fn find(
        &mut self,
        key: &CoordinatorKey,
        max_age: impl Fn(NodeId) -> Duration,
        deadline: Instant,
        now: Instant,
    ) -> Option<NodeId> {
        match self.lookups.get(key) {
            Some(Lookup::Found { node, at, .. }) if now < *at + max_age(*node) => {
                return Some(*node);
            }
            Some(Lookup::Found { node, source, .. }) if max_age(*node) <= SUSPICION_INTERVAL => {
                self.doubted_sources.extend(*source);
            }
            Some(Lookup::Asked(_)) => return None,
            _ => {}
        }
        if self.lookups.len() >= COORDINATORS_MAX {
            self.lookups.retain(|_, lookup| !matches!(lookup, Lookup::Found { .. }));
        }
        self.lookups.insert(key.clone(), Lookup::Wanted { deadline });
        self.any_wanted = true;
        None
    }

    /// The coordinator, if it is known.
    pub(super) fn known(&self, key: &CoordinatorKey) -> Option<NodeId> {
        match self.lookups.get(key) {
            Some(Lookup::Found { node, .. }) => Some(*node),
            _ => None,
        }
    }

    /// When to check again whether the coordinator needs a lookup.
    pub(super) fn next_check_at(&self, key: &CoordinatorKey, now: Instant) -> Instant {
        match self.lookups.get(key) {
            Some(Lookup::Found { at, .. }) if now < *at + SUSPICION_INTERVAL => *at + SUSPICION_INTERVAL,
            _ => now + SUSPICION_INTERVAL,
        }
    }

    /// Returns the coordinators that must be looked up now.
    pub(super) fn take_wanted(&mut self) -> Vec<(CoordinatorKey, Instant)> {
        if !std::mem::take(&mut self.any_wanted) {
            return Vec::new();
        }
        let wanted = |(key, lookup): (&CoordinatorKey, &Lookup)| match lookup {
            Lookup::Wanted { deadline } => Some((key.clone(), *deadline)),
            _ => None,
        };
        self.lookups.iter().filter_map(wanted).collect()
    }

    pub(super) fn note_request(&mut self, key: CoordinatorKey, token: RequestToken) {
        self.lookups.insert(key, Lookup::Asked(token));
    }

    /// Handles the result of a lookup. Returns the key of the lookup.
    pub(super) fn end_lookup(
        &mut self,
        token: RequestToken,
        found: Option<NodeId>,
        source: Option<NodeId>,
        now: Instant,
    ) -> Option<CoordinatorKey> {
        let is_it = |lookup: &Lookup| matches!(lookup, Lookup::Asked(asked) if *asked == token);
        let key = self.lookups.iter().find(|(_, lookup)| is_it(lookup)).map(|(key, _)| key.clone())?;
        match found {
            Some(node) => drop(self.lookups.insert(key.clone(), Lookup::Found { node, at: now, source })),
            None => drop(self.lookups.remove(&key)),
        }
        Some(key)
    }

    /// Removes a coordinator that has returned NOT_COORDINATOR.
    pub(super) fn forget(&mut self, key: &CoordinatorKey) {
        if let Some(Lookup::Found { source, .. }) = self.lookups.get(key) {
            self.doubted_sources.extend(*source);
            self.lookups.remove(key);
        }
    }

    /// Takes the brokers that the next lookups should avoid.
    pub(super) fn take_doubted_sources(&mut self) -> BTreeSet<NodeId> {
        std::mem::take(&mut self.doubted_sources)
    }
}
