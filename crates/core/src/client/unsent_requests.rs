//! Submitted requests: the client finds the right broker, connects to it, sends the request, and
//! retries.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;

use super::coordinators::{Coordinators, UNRESPONSIVE_LOOKUP_INTERVAL};
use super::submitted_request::{HeldResponse, SubmittedRequest};
use super::{Completion, Target, UnsentRequest};
use crate::backoff::RetryBackoff;
use crate::config::ClientConfig;
use crate::invariant::bug;
use crate::metadata::{Metadata, RefreshReason};
use crate::metrics::SensorId;
use crate::network::{
    Attempts, ClientRequest, ClientResponse, Lane, NetworkClient, NodeId, NodeLane, RequestFailure,
    RequestOwner, RequestToken, Response,
};
use crate::requests::CoordinatorKey;
use crate::time::Instant;
use crate::warnings::{Activity, FailureStreak, Warnings};

/// The minimum time between two attempts to find a broker for a request that is due.
const ROUTE_RETRY_INTERVAL_MIN: Duration = Duration::from_millis(1);

/// The interval for looking up a coordinator that delays its response. A JoinGroup can legitimately
/// wait for minutes, so silence alone does not reveal that the coordinator is dead.
const WATCH_INTERVAL: Duration = Duration::from_secs(3);

/// Where a request can be sent now.
enum Route {
    To(NodeId),
    /// Nowhere yet. Try again at this time, or after the next event.
    Wait(Instant),
    /// The metadata does not contain the target.
    Unknown,
}

/// All submitted requests of a client.
#[derive(Debug)]
pub(super) struct UnsentRequests {
    request_timeout: Duration,
    hedges_requests: bool,
    pub(super) backoff: RetryBackoff,
    /// In the order of submission. The managers limit their number.
    requests: BTreeMap<RequestToken, SubmittedRequest>,
    /// Maps the token of each attempt in flight to the token of its submitted request.
    attempts: BTreeMap<RequestToken, RequestToken>,
    /// At most one for each submitted request.
    ended: VecDeque<Completion>,
    wake_at: Instant,
    /// The number of requests without an attempt in flight, as last reported to the metrics.
    waiting: usize,
}

impl UnsentRequests {
    pub(super) fn new(config: &ClientConfig, seed: u64) -> Self {
        Self {
            request_timeout: config.request_timeout,
            hedges_requests: config.hedges_requests(),
            backoff: RetryBackoff::new(config.retry_backoff, config.retry_backoff_max, seed),
            requests: BTreeMap::new(),
            attempts: BTreeMap::new(),
            ended: VecDeque::new(),
            wake_at: Instant::FAR_FUTURE,
            waiting: 0,
        }
    }

    pub(super) fn submit(
        &mut self,
        token: RequestToken,
        target: Target,
        mut request: UnsentRequest,
        now: Instant,
    ) {
        if !self.hedges_requests {
            request.hedge_after = None;
        }

        let submitted = SubmittedRequest {
            token,
            target,
            request,
            submitted_at: now,
            attempts: Attempts::default(),
            failures: 0,
            retry_at: now,
            unroutable_at: None,
            last_error: None,
            has_new_error: false,
            streak: FailureStreak::default(),
            held_response: None,
        };
        self.requests.insert(token, submitted);

        // Request another turn, because a closing manager may submit the request at the end of this
        // one.
        self.wake_at = now;
    }

    /// Repeats a request after a response with an error.
    pub(super) fn retry(
        &mut self,
        submitted: SubmittedRequest,
        code: ErrorCode,
        metadata: &mut Metadata,
        coordinators: &mut Coordinators,
        now: Instant,
    ) {
        match &submitted.target {
            Target::Coordinator(key) if code.is_stale_coordinator() => {
                coordinators.note_error(key, code);
            }
            target if code.refreshes_metadata() => {
                refresh_for(target, RefreshReason::Stale(code), metadata, now);
            }
            _ => {}
        }
        self.retry_later(submitted, &format!("{code}: {}", code.message()), now);
    }

    /// Repeats a request after the backoff.
    pub(super) fn retry_later(
        &mut self,
        mut submitted: SubmittedRequest,
        error: &str,
        now: Instant,
    ) {
        self.back_off(&mut submitted, error, now);
        self.requests.insert(submitted.token, submitted);
    }

    /// Appends a sentence to the last error of a request.
    pub(super) fn add_advice(&mut self, token: RequestToken, advice: &str) {
        if let Some(SubmittedRequest { last_error: Some(error), .. }) =
            self.requests.get_mut(&token)
        {
            *error = format!("{}. {advice}", error.trim_end_matches('.')).into();
        }
    }

    pub(super) fn get(&self, token: RequestToken) -> Option<&SubmittedRequest> {
        self.requests.get(&token)
    }

    /// The broker that was asked last and has not answered yet.
    pub(super) fn asked_node(&self, token: RequestToken) -> Option<NodeId> {
        self.requests.get(&token)?.attempts.last_node()
    }

    /// Cancels a request. A later response to it is ignored.
    pub(super) fn cancel(&mut self, token: RequestToken) {
        if let Some(submitted) = self.requests.remove(&token) {
            self.forget_attempts(&submitted);
        }
    }

    fn forget_attempts(&mut self, submitted: &SubmittedRequest) {
        for token in submitted.attempts.tokens() {
            self.attempts.remove(&token);
        }
    }

    /// Sends the requests that can be sent, and fails those whose deadline has passed.
    pub(super) fn poll(
        &mut self,
        metadata: &mut Metadata,
        network: &mut NetworkClient,
        coordinators: &mut Coordinators,
        now: Instant,
    ) {
        self.wake_at = Instant::FAR_FUTURE;
        if self.requests.is_empty() && self.waiting == 0 {
            return;
        }

        self.release_confirmed_responses(coordinators);

        // The methods below need `self` and a request at the same time, so the requests are taken
        // out meanwhile.
        let mut requests = std::mem::take(&mut self.requests);
        let is_late =
            |_: &RequestToken, submitted: &mut SubmittedRequest| now >= submitted.request.deadline;
        let late: Vec<_> = requests.extract_if(.., is_late).collect();
        for (_, submitted) in late {
            self.time_out(submitted, metadata, network, coordinators, now);
        }

        let mut stranded = Vec::new();
        for submitted in requests.values_mut() {
            let check_again_at = self.advance(submitted, metadata, network, coordinators, now);
            self.wake_at = self.wake_at.min(submitted.request.deadline).min(check_again_at);
            report_error(submitted, coordinators, &mut network.warnings, now);
            match watch_coordinator(submitted, network, coordinators, now) {
                Ok(watch_at) => self.wake_at = self.wake_at.min(watch_at),
                Err(former) => {
                    stranded.extend(submitted.attempts.tokens().map(|token| (token, former)));
                }
            }
        }

        let waiting = requests.values().filter(|submitted| submitted.attempts.is_empty()).count();
        if std::mem::replace(&mut self.waiting, waiting) != waiting {
            network.metrics().lock().client().record(SensorId::UnsentRequests, waiting as f64);
        }
        self.requests = requests;

        // These attempts wait at a broker that is no longer the coordinator, so they count as lost.
        for (token, former) in stranded {
            let reason = "another broker is the coordinator now".into();
            let failure =
                RequestFailure::Disconnected { node_address: network.address(former), reason };
            self.end_attempt(token, former.into(), Err(failure), now);
            self.wake_at = now;
        }
    }

    /// Completes the requests whose held response has come from the broker that the new lookup has
    /// named.
    fn release_confirmed_responses(&mut self, coordinators: &Coordinators) {
        let is_confirmed =
            |_: &RequestToken, submitted: &mut SubmittedRequest| match &submitted.held_response {
                Some(held) => coordinators.known_for(&submitted.target) == Some(held.node.id),
                None => false,
            };
        let confirmed: Vec<_> = self.requests.extract_if(.., is_confirmed).collect();

        for (_, submitted) in confirmed {
            if let Some(HeldResponse { node, response }) = submitted.held_response.clone() {
                self.end(submitted, Some(node), Ok(response));
            }
        }
    }

    /// The time of the next [`poll`](Self::poll), if no event comes before.
    pub(super) fn next_timeout(&self) -> Instant {
        self.wake_at
    }

    /// The next completed request.
    pub(super) fn poll_completion(&mut self) -> Option<Completion> {
        self.ended.pop_front()
    }

    pub(super) fn has_completions(&self) -> bool {
        !self.ended.is_empty()
    }

    /// Handles the result of an attempt.
    pub(super) fn handle_response(
        &mut self,
        response: ClientResponse,
        coordinators: &mut Coordinators,
        now: Instant,
    ) {
        let ClientResponse { token, node, result, .. } = response;
        let submitted = self.attempts.get(&token).and_then(|request| self.requests.get(request));
        if let Some(SubmittedRequest { target: Target::Coordinator(key), .. }) = submitted
            && result.as_ref().is_err_and(is_lost)
        {
            coordinators.forget(key);
        }

        self.end_attempt(token, node, result, now);
    }

    fn end_attempt(
        &mut self,
        token: RequestToken,
        node: NodeLane,
        result: Result<Response, RequestFailure>,
        now: Instant,
    ) {
        let Some(request) = self.attempts.remove(&token) else { return };
        let Some(mut submitted) = self.requests.remove(&request) else {
            return bug!("{token:?} is an attempt of no request");
        };
        submitted.attempts.remove(token);

        let may_retry = submitted.request.retries_lost && submitted.can_retry();
        // If the same request is in flight to another broker, that attempt may still succeed.
        let has_other_attempts = !submitted.attempts.is_empty();
        match result {
            Err(failure) if is_lost(&failure) && (may_retry || has_other_attempts) => {
                self.retry_later(submitted, &failure.to_string(), now);
            }
            result => self.end(submitted, Some(node), result),
        }
    }

    /// Fails all requests for a coordinator that cannot be found.
    pub(super) fn fail_coordinator(&mut self, key: &CoordinatorKey, failure: &RequestFailure) {
        self.fail_waiting(
            |_, target| matches!(target, Target::Coordinator(wanted) if wanted == key),
            failure,
        );
    }

    /// Fails the affected requests that are not in flight.
    pub(super) fn fail_waiting(
        &mut self,
        is_affected: impl Fn(RequestToken, &Target) -> bool,
        failure: &RequestFailure,
    ) {
        let waits = |token: &RequestToken, submitted: &mut SubmittedRequest| {
            submitted.attempts.is_empty() && is_affected(*token, &submitted.target)
        };
        let waiting: Vec<_> = self.requests.extract_if(.., waits).collect();
        for (_, submitted) in waiting {
            self.end(submitted, None, Err(failure.clone()));
        }
    }

    fn end(
        &mut self,
        mut submitted: SubmittedRequest,
        node: Option<NodeLane>,
        result: Result<Response, RequestFailure>,
    ) {
        self.forget_attempts(&submitted);
        submitted.attempts = Attempts::default();
        let token = submitted.token;
        self.ended.push_back(Completion {
            token,
            node,
            result,
            submitted: Some(Box::new(submitted)),
        });
    }

    fn back_off(&mut self, submitted: &mut SubmittedRequest, error: &str, now: Instant) {
        submitted.last_error = Some(error.into());
        submitted.has_new_error = true;
        submitted.retry_at = now + self.backoff.after(submitted.failures);
        submitted.failures = submitted.failures.saturating_add(1);
    }

    fn time_out(
        &mut self,
        submitted: SubmittedRequest,
        metadata: &Metadata,
        network: &NetworkClient,
        coordinators: &Coordinators,
        now: Instant,
    ) {
        let cause = wait_reason_of(&submitted, metadata, network, coordinators, now);
        let failure = RequestFailure::DeadlinePassed {
            target: submitted.target.to_string().into(),
            waited: now - submitted.submitted_at,
            cause: cause.unwrap_or_else(|| "no broker has responded".into()),
        };
        let node = submitted.attempts.last_node().map(NodeLane::from);
        self.end(submitted, node, Err(failure));
    }

    /// Sends a request if its broker is available. Returns when to try again, if no event comes
    /// before.
    fn advance(
        &mut self,
        submitted: &mut SubmittedRequest,
        metadata: &mut Metadata,
        network: &mut NetworkClient,
        coordinators: &mut Coordinators,
        now: Instant,
    ) -> Instant {
        let next_attempt_at = submitted.next_attempt_at();
        if now < next_attempt_at {
            return next_attempt_at;
        }

        let node = match route(submitted, metadata, network, coordinators, now) {
            Route::To(node) => node,
            Route::Wait(until) => return until.max(now + ROUTE_RETRY_INTERVAL_MIN),
            Route::Unknown => {
                demand_route(submitted, metadata, now);
                return Instant::FAR_FUTURE;
            }
        };

        let lane = (node, submitted.request.lane);
        if !network.ready(lane, now) {
            return network.poll_delay(lane, now);
        }
        submitted.unroutable_at = None;

        let UnsentRequest { request, may_wait, may_repeat, timeout, .. } =
            submitted.request.clone();
        let timeout = timeout.unwrap_or(self.request_timeout + may_wait);
        let request =
            ClientRequest { may_wait, may_repeat, ..ClientRequest::new(request, timeout) };
        // A broker with too many requests in flight will respond to one of them, which triggers
        // another attempt.
        let Ok(token) = network.send(lane, RequestOwner::Submitted, request, now) else {
            return Instant::FAR_FUTURE;
        };

        network.metrics().lock().client().time(SensorId::UnsentTime, now - next_attempt_at);
        self.attempts.insert(token, submitted.token);
        submitted.attempts.add(token, node, now);
        submitted.held_response = None;
        submitted.next_attempt_at()
    }
}

/// The reason why a request has no response yet, if it is known.
pub(super) fn wait_reason_of(
    submitted: &SubmittedRequest,
    metadata: &Metadata,
    network: &NetworkClient,
    coordinators: &Coordinators,
    now: Instant,
) -> Option<Arc<str>> {
    let node = match &submitted.target {
        Target::Coordinator(key) => coordinators.known(key),
        target => target.node_in(metadata.cluster()),
    };

    let of_node = || {
        [Lane::Main, submitted.request.lane]
            .into_iter()
            .find_map(|lane| network.unavailability((node?, lane), now))
    };
    metadata
        .lockout_reason()
        .or_else(|| submitted.last_error.clone())
        .or_else(of_node)
        .or_else(|| metadata.last_failure().cloned())
}

/// Warns of a new error of a coordinator lookup or of a request without a deadline, because nothing
/// else would report it. A request with a deadline needs no warning here: it fails with its last
/// error, which its manager returns or reports.
fn report_error(
    submitted: &mut SubmittedRequest,
    coordinators: &mut Coordinators,
    warnings: &mut Warnings,
    now: Instant,
) {
    let SubmittedRequest { token, target, request, last_error, has_new_error, streak, .. } =
        submitted;
    let is_new = std::mem::take(has_new_error);
    let Some(cause) = last_error else { return };
    if !is_new {
        return;
    }

    if token.owner == RequestOwner::Coordinators {
        coordinators.report_failure(*token, cause, warnings, now);
    } else if request.deadline == Instant::FAR_FUTURE {
        let subject = format_args!("{} with {target}", request.request.0.api_key().name());
        warnings.note_failure(streak, Activity::Request, subject, cause, now);
    }
}

fn route(
    submitted: &SubmittedRequest,
    metadata: &Metadata,
    network: &mut NetworkClient,
    coordinators: &mut Coordinators,
    now: Instant,
) -> Route {
    if let Target::Coordinator(key) = &submitted.target {
        let is_known =
            |node: &NodeId| metadata.cluster().node(*node).is_some() || network.is_unlisted(*node);
        // Another broker may have taken over from one that has left the cluster, is silent or
        // cannot be reached.
        let is_unresponsive = |node: NodeId| {
            !is_known(&node)
                || network.is_unresponsive_for((node, submitted.request.lane).into())
                || network.unavailability(node, now).is_some()
        };
        let max_age =
            |node| if is_unresponsive(node) { UNRESPONSIVE_LOOKUP_INTERVAL } else { Duration::MAX };

        return match coordinators.find(key, max_age, submitted.request.deadline, now) {
            Some(node) if is_known(&node) => Route::To(node),
            Some(_) => Route::Unknown,
            // The result of the lookup triggers another attempt.
            None => Route::Wait(Instant::FAR_FUTURE),
        };
    }

    if let Target::Node(node) = submitted.target
        && network.is_unlisted(node)
    {
        return Route::To(node);
    }

    if submitted.target != Target::Any {
        return submitted.target.node_in(metadata.cluster()).map_or(Route::Unknown, Route::To);
    }

    submitted.attempts.next_node(network, |_| false, now).map_or_else(Route::Wait, Route::To)
}

/// While a request waits for a coordinator, looks that coordinator up again from time to time, to
/// notice if it has moved. Returns when to check next.
///
/// # Errors
/// The broker that has the request, if it is no longer the coordinator.
fn watch_coordinator(
    submitted: &SubmittedRequest,
    network: &NetworkClient,
    coordinators: &mut Coordinators,
    now: Instant,
) -> Result<Instant, NodeId> {
    let Target::Coordinator(key) = &submitted.target else { return Ok(Instant::FAR_FUTURE) };

    let asked = submitted.attempts.last_node();
    let is_unresponsive = asked
        .is_some_and(|asked| network.is_unresponsive_for((asked, submitted.request.lane).into()));
    if !is_unresponsive && now < submitted.submitted_at + WATCH_INTERVAL {
        return Ok(coordinators.next_check_at(key, now));
    }

    let max_age = if is_unresponsive { UNRESPONSIVE_LOOKUP_INTERVAL } else { WATCH_INTERVAL };
    let found = coordinators.find(key, |_| max_age, submitted.request.deadline, now);
    match (asked, found) {
        (Some(asked), Some(found)) if asked != found => Err(asked),
        _ => Ok(coordinators.next_check_at(key, now)),
    }
}

/// Requests the missing metadata, once for each version of the metadata.
fn demand_route(submitted: &mut SubmittedRequest, metadata: &mut Metadata, now: Instant) {
    let version = metadata.version();
    if submitted.unroutable_at == Some(version) {
        return;
    }
    submitted.unroutable_at = Some(version);

    // Before the first response, the metadata is empty, so a missing target is not an error.
    if version > 0 {
        submitted.last_error = Some(submitted.target.missing_in(metadata.cluster()).into());
        submitted.has_new_error = true;
    }
    refresh_for(&submitted.target, RefreshReason::Missing, metadata, now);
}

/// Requests the metadata of a target.
fn refresh_for(target: &Target, reason: RefreshReason, metadata: &mut Metadata, now: Instant) {
    match target {
        Target::Leader { topic, .. } if reason == RefreshReason::Missing => {
            metadata.add_topic(topic, now);
        }
        _ => metadata.request_update(reason),
    }
}

/// Whether the broker may have processed the request, although there will be no response.
fn is_lost(failure: &RequestFailure) -> bool {
    matches!(failure, RequestFailure::Disconnected { .. } | RequestFailure::TimedOut { .. })
}
