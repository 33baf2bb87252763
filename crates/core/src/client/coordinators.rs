//! [`Coordinators`]: finds the coordinators of groups and transactions (KIP-699).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use milena_protocol::ErrorCode;

use super::Target;
use crate::cluster::NodeId;
use crate::network::RequestToken;
use crate::requests::CoordinatorKey;
use crate::time::Instant;
use crate::warnings::{Activity, FailureStreak, Warnings};

/// Maximum number of known coordinators. Above it, all are removed and looked up again.
const COORDINATORS_MAX: usize = 10_000;

/// Interval for looking up an unresponsive coordinator again.
pub(super) const UNRESPONSIVE_LOOKUP_INTERVAL: Duration = Duration::from_millis(250);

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
    /// The lookups that keep failing. One FindCoordinator request ends at the deadline of the
    /// request that needs the coordinator, so the failures are counted here, across several of
    /// them.
    streaks: BTreeMap<CoordinatorKey, FailureStreak>,
    /// The brokers that have named a coordinator that does not work.
    stale_sources: BTreeSet<NodeId>,
    /// The brokers that have returned NOT_COORDINATOR.
    former_coordinators: BTreeSet<NodeId>,
}

impl Coordinators {
    /// Returns the coordinator. If it is unknown, or if its lookup is older than
    /// `max_age(coordinator)`, starts a new lookup and returns `None`.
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
            // Such a short `max_age` means that the coordinator is unresponsive. The broker that
            // named it may lag behind, so the next lookup should ask another one.
            Some(Lookup::Found { node, source, .. })
                if max_age(*node) <= UNRESPONSIVE_LOOKUP_INTERVAL =>
            {
                self.stale_sources.extend(*source);
            }
            Some(Lookup::Asked(_)) => return None,
            _ => {}
        }

        if self.lookups.len() >= COORDINATORS_MAX {
            self.lookups.retain(|_, lookup| !matches!(lookup, Lookup::Found { .. }));
            self.streaks.clear();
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

    /// Like [`known`](Self::known), for the target of a request. `None` if that is not a
    /// coordinator.
    pub(super) fn known_for(&self, target: &Target) -> Option<NodeId> {
        match target {
            Target::Coordinator(key) => self.known(key),
            _ => None,
        }
    }

    /// When to check again whether the coordinator needs a lookup.
    pub(super) fn next_check_at(&self, key: &CoordinatorKey, now: Instant) -> Instant {
        match self.lookups.get(key) {
            Some(Lookup::Found { at, .. }) if now < *at + UNRESPONSIVE_LOOKUP_INTERVAL => {
                *at + UNRESPONSIVE_LOOKUP_INTERVAL
            }
            _ => now + UNRESPONSIVE_LOOKUP_INTERVAL,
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

    /// The coordinator that this request looks up.
    pub(super) fn key_of(&self, token: RequestToken) -> Option<CoordinatorKey> {
        let is_it = |lookup: &Lookup| matches!(lookup, Lookup::Asked(asked) if *asked == token);
        self.lookups.iter().find(|(_, lookup)| is_it(lookup)).map(|(key, _)| key.clone())
    }

    /// Reports a failed attempt of a lookup.
    pub(super) fn report_failure(
        &mut self,
        token: RequestToken,
        cause: &str,
        warnings: &mut Warnings,
        now: Instant,
    ) {
        let Some(key) = self.key_of(token) else { return };
        let streak = self.streaks.entry(key.clone()).or_default();
        warnings.note_failure(streak, Activity::FindCoordinator, key, cause, now);
    }

    /// Handles the result of a lookup. Returns the key of the lookup.
    pub(super) fn end_lookup(
        &mut self,
        token: RequestToken,
        found: Option<NodeId>,
        source: Option<NodeId>,
        now: Instant,
    ) -> Option<CoordinatorKey> {
        let key = self.key_of(token)?;

        if let Some(node) = found {
            self.streaks.remove(&key);
            self.lookups.insert(key.clone(), Lookup::Found { node, at: now, source });
        } else {
            self.lookups.remove(&key);
        }

        Some(key)
    }

    /// Discards the known coordinator, and requires a lookup that starts after this call. The
    /// response to one that is in flight is ignored.
    pub(super) fn look_up_again(&mut self, key: &CoordinatorKey) {
        self.lookups.remove(key);
    }

    /// Removes a coordinator that does not work.
    pub(super) fn forget(&mut self, key: &CoordinatorKey) {
        if let Some(Lookup::Found { source, .. }) = self.lookups.get(key) {
            self.stale_sources.extend(*source);
            self.lookups.remove(key);
        }
    }

    /// Removes a coordinator because of the error that it has returned.
    pub(super) fn note_error(&mut self, key: &CoordinatorKey, code: ErrorCode) {
        if code == ErrorCode::NOT_COORDINATOR
            && let Some(node) = self.known(key)
        {
            self.former_coordinators.insert(node);
        }
        self.forget(key);
    }

    /// Takes the brokers that answered that they are not the coordinator.
    pub(super) fn take_former_coordinators(&mut self) -> BTreeSet<NodeId> {
        std::mem::take(&mut self.former_coordinators)
    }

    /// Takes the brokers that the next lookups should avoid.
    pub(super) fn take_stale_sources(&mut self) -> BTreeSet<NodeId> {
        std::mem::take(&mut self.stale_sources)
    }
}
