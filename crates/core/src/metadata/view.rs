//! The metadata as callers' threads see it, and their requests for topics and refreshes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use arc_swap::Guard;
use milena_protocol::ErrorCode;

use super::answers::{RequestMark, TopicAnswers};
use super::{RefreshReason, RefreshReport};
use crate::authentication::AuthenticationFailure;
use crate::cluster::Cluster;
use crate::network::NodeId;
use crate::signal::Signal;
use crate::sync::{ArcSwap, AtomicU64, Event, EventListener, Mutex, Ordering};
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
    pub(super) answers: TopicAnswers,
}

#[doc(hidden)]
impl MetadataView {
    /// Returns the error of a topic, if it is from a request that was sent after `mark`.
    pub fn topic_error_since(&self, topic: &str, mark: RequestMark) -> Option<ErrorCode> {
        self.answers.since(topic, mark)?;
        self.topic_errors.get(topic).copied()
    }

    /// Whether the state of every topic is from a request that was sent after `mark`.
    pub fn is_refreshed_since(&self, mark: RequestMark) -> bool {
        self.answers.has_full_response_since(mark) && self.answers.are_all_accepted()
    }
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
    pub(super) topics: BTreeMap<Arc<str>, Urgency>,
    pub(super) update: Option<RefreshReason>,
    /// A broker whose answer a caller wants to have confirmed by another one.
    pub(super) stale_source: Option<NodeId>,
}

/// When to request a topic that the client already uses. A new topic is always requested at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Urgency {
    AfterBackoff,
    AtOnce,
}

#[derive(Debug)]
pub(super) struct Shared {
    view: ArcSwap<MetadataView>,
    updated: Event,
    /// The number of requests so far. The driver counts a request before it sends it.
    requests: AtomicU64,
    mailbox: Mutex<Mailbox>,
    reports: Mutex<VecDeque<RefreshReport>>,
    signal: Arc<Signal>,
}

impl Shared {
    pub(super) fn new(view: MetadataView, signal: Arc<Signal>) -> Self {
        Self {
            view: ArcSwap::from_pointee(view),
            updated: Event::new(),
            requests: AtomicU64::new(0),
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

    /// Returns a mark that precedes all requests that are sent from now on.
    pub(super) fn mark(&self) -> RequestMark {
        RequestMark(self.requests.load(Ordering::SeqCst))
    }

    /// Counts a request that is about to be sent, and returns its mark.
    pub(super) fn count_request(&self) -> RequestMark {
        RequestMark(self.requests.fetch_add(1, Ordering::SeqCst) + 1)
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
        self.request_topic(topic, Urgency::AfterBackoff, None)
    }

    /// Like [`want_topic`](Self::want_topic). The request avoids the broker `stale_source`.
    pub(super) fn request_topic(
        &self,
        topic: &str,
        urgency: Urgency,
        stale_source: Option<NodeId>,
    ) -> bool {
        let mut mailbox = self.shared.mailbox.lock();
        if let Some(earlier) = mailbox.topics.get_mut(topic) {
            *earlier = urgency.max(*earlier);
        } else if mailbox.topics.len() < MAILBOX_TOPICS_MAX {
            mailbox.topics.insert(topic.into(), urgency);
        } else {
            return false;
        }
        mailbox.stale_source = stale_source.or(mailbox.stale_source);
        drop(mailbox);

        self.shared.signal.notify();
        true
    }

    /// Returns a mark that precedes all requests that are sent from now on.
    pub fn mark(&self) -> RequestMark {
        self.shared.mark()
    }

    /// Requests a refresh of all topics that the client uses. It is complete when the view
    /// [is refreshed since](MetadataView::is_refreshed_since) the returned mark.
    pub fn request_update(&self, reason: RefreshReason) -> RequestMark {
        // Take the mark first. The driver may send the request at once, and would then send no
        // other one after the mark.
        let mark = self.mark();
        self.shared.mailbox.lock().update.get_or_insert(reason);
        self.shared.signal.notify();
        mark
    }

    /// Takes the reports of the refreshes since the last call, oldest first. At most 64 are stored.
    pub fn take_refreshes(&self) -> Vec<RefreshReport> {
        self.shared.reports.lock().drain(..).collect()
    }
}
