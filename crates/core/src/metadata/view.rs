//! The metadata as callers' threads see it, and their requests for topics and refreshes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use arc_swap::Guard;
use milena_protocol::ErrorCode;

use super::{RefreshReason, RefreshReport};
use crate::authentication::AuthenticationFailure;
use crate::cluster::Cluster;
use crate::signal::Signal;
use crate::sync::{ArcSwap, Event, EventListener, Mutex};
use crate::time::Instant;

/// The maximum number of stored refresh reports. The oldest is dropped first.
const REPORTS_MAX: usize = 64;

/// The maximum number of requested topics that the driver has not handled yet.
const MAILBOX_TOPICS_MAX: usize = 100_000;

/// A consistent snapshot of the metadata. `Metadata` always replaces it as a whole.
#[derive(Clone, Debug)]
pub struct MetadataView {
    /// The cluster.
    pub cluster: Arc<Cluster>,
    /// The number of successful updates. 0 while only bootstrap.servers are known.
    pub version: u64,
    /// When the last successful update came, whole or partial, on the driver's clock.
    #[doc(hidden)]
    pub updated_at: Instant,
    /// The error of each topic in the last response that contained it.
    pub topic_errors: Arc<BTreeMap<Arc<str>, ErrorCode>>,
    /// An error that a retry cannot solve.
    pub fatal: Option<Arc<str>>,
    /// The last failure to connect or to refresh, with the broker's address. `None` after a
    /// success.
    pub last_failure: Option<Arc<str>>,
    /// Why brokers could not be connected since the last success, by address.
    pub connection_failures: Arc<BTreeMap<Arc<str>, Arc<str>>>,
    /// Whether the client is closed.
    pub closed: bool,
    pub(super) authentication: AuthenticationFailures,
}

/// The authentication failures that were reported to all waiting callers.
#[derive(Clone, Debug, Default)]
pub(super) struct AuthenticationFailures {
    pub(super) count: u64,
    /// `None` after a successful connection.
    pub(super) last: Option<AuthenticationFailure>,
    /// The last refusal in a login outage, which ends no wait by itself. `None` after a successful
    /// connection.
    pub(super) outage: Option<AuthenticationFailure>,
}

impl AuthenticationFailures {
    /// Returns the last failure, if there were more than `count`.
    pub(super) fn after(&self, count: u64) -> Option<AuthenticationFailure> {
        if self.count > count { self.last.clone() } else { None }
    }
}

/// Requests of callers that the driver has not handled yet.
#[derive(Debug, Default)]
pub(super) struct Mailbox {
    pub(super) topics: BTreeSet<Arc<str>>,
    pub(super) update: Option<RefreshReason>,
}

#[derive(Debug)]
pub(super) struct Shared {
    view: ArcSwap<MetadataView>,
    updated: Event,
    mailbox: Mutex<Mailbox>,
    reports: Mutex<VecDeque<RefreshReport>>,
    signal: Arc<Signal>,
}

impl Shared {
    pub(super) fn new(view: MetadataView, signal: Arc<Signal>) -> Self {
        Self {
            view: ArcSwap::from_pointee(view),
            updated: Event::new(),
            mailbox: Mutex::default(),
            reports: Mutex::default(),
            signal,
        }
    }

    /// Replaces the view and wakes all listeners.
    pub(super) fn publish(&self, view: MetadataView) {
        self.view.store(Arc::new(view));
        self.updated.notify(usize::MAX);
    }

    pub(super) fn take_mail(&self) -> Mailbox {
        std::mem::take(&mut *self.mailbox.lock())
    }

    pub(super) fn report(&self, report: RefreshReport) {
        let mut reports = self.reports.lock();
        if reports.len() == REPORTS_MAX {
            reports.pop_front();
        }
        reports.push_back(report);
    }
}

/// Access to the metadata for callers' threads. Cheap to clone.
#[derive(Clone, Debug)]
pub struct MetadataHandle {
    pub(super) shared: Arc<Shared>,
}

impl MetadataHandle {
    /// The current view. Takes no lock. Hold the guard only briefly.
    #[inline]
    pub fn view(&self) -> Guard<Arc<MetadataView>> {
        self.shared.view.load()
    }

    /// The current view, for longer use.
    pub fn view_full(&self) -> Arc<MetadataView> {
        self.shared.view.load_full()
    }

    /// The last authentication failure, while no broker accepts the client.
    pub fn authentication_failure(&self) -> Option<AuthenticationFailure> {
        self.view().authentication.last.clone()
    }

    /// The last refusal, while a client that has logged in before cannot log in again.
    pub fn login_outage(&self) -> Option<AuthenticationFailure> {
        self.view().authentication.outage.clone()
    }

    /// Returns a listener for the next change of the view. Create the listener before reading the
    /// view, or a change may be missed.
    pub fn listen(&self) -> EventListener {
        self.shared.updated.listen()
    }

    /// Requests a topic: immediately if it is new, after the backoff if the last response did not
    /// contain it. Renews the topic's expiry.
    ///
    /// Returns false if too many requests are waiting. Try again after the next update.
    pub fn want_topic(&self, topic: &str) -> bool {
        let mut mailbox = self.shared.mailbox.lock();
        if !mailbox.topics.contains(topic) {
            if mailbox.topics.len() >= MAILBOX_TOPICS_MAX {
                return false;
            }
            mailbox.topics.insert(topic.into());
        }
        drop(mailbox);

        self.shared.signal.notify();
        true
    }

    /// Requests a refresh of all topics that the client uses. Returns the current version: the
    /// refresh is complete when the view has a greater one.
    pub fn request_update(&self, reason: RefreshReason) -> u64 {
        // Read the version before requesting. A concurrent update must not count as the response.
        let version = self.view().version;
        self.shared.mailbox.lock().update.get_or_insert(reason);
        self.shared.signal.notify();
        version
    }

    /// Takes the reports of the refreshes since the last call, oldest first. At most 64 are stored.
    pub fn take_refreshes(&self) -> Vec<RefreshReport> {
        self.shared.reports.lock().drain(..).collect()
    }
}
