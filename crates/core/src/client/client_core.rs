//! [`ClientCore`]: the metadata, connections and requests that the [`RequestManager`]s of a client
//! share.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::messages::FindCoordinatorRequest;
use milena_protocol::{ApiKey, ErrorCode, Request};

use super::coordinators::Coordinators;
use super::submitted_request::HeldResponse;
use super::throttle::throttle_time;
use super::unsent_requests::{UnsentRequests, wait_reason_of};
use super::{ClientHandle, Completion, Target, UnsentRequest};
use crate::backoff::RetryBackoff;
use crate::cluster::{Node, NodeId};
use crate::config::ClientConfig;
use crate::engine::{Command, Event, Job};
use crate::invariant::bug;
use crate::metadata::{Metadata, MetadataChange, MetadataTopics, MetadataUpdater};
use crate::network::{
    ClientRequest, ClientResponse, NetworkClient, NodeLane, NodeStateChange, RequestFailure,
    RequestOwner, RequestToken, StateChange,
};
use crate::requests::{FindCoordinators, coordinators_in};
use crate::signal::Signal;
use crate::time::Instant;
use crate::warnings::Warnings;

/// After this time without a response, a second broker is asked for a coordinator.
const LOOKUP_HEDGE: Duration = Duration::from_millis(500);

/// The metadata and connections of a client, and all requests in progress.
#[derive(Debug)]
pub struct ClientCore {
    /// The metadata of the cluster.
    pub metadata: Metadata,
    /// The connections to the brokers.
    pub network: NetworkClient,
    updater: MetadataUpdater,
    unsent: UnsentRequests,
    coordinators: Coordinators,
    /// Jobs that the driver has not taken yet. The managers limit their number.
    jobs: VecDeque<OwnedJob>,
    /// The index of the manager that is currently called. It gets the results of its requests and
    /// jobs.
    caller: u8,
}

/// A job with the index of its manager.
#[derive(Debug)]
pub(super) struct OwnedJob {
    pub(super) owner: u8,
    pub(super) job: Box<dyn Job>,
}

impl Job for OwnedJob {
    fn run(&mut self) {
        self.job.run();
    }

    fn expected_time(&self) -> Duration {
        self.job.expected_time()
    }
}

impl ClientCore {
    /// Creates a core without connections, and the handle for callers. `seed` determines all random
    /// decisions.
    pub(super) fn new(
        config: &ClientConfig,
        topics: MetadataTopics,
        seed: u64,
        now: Instant,
    ) -> (Self, ClientHandle) {
        let signal = Arc::new(Signal::default());
        let metadata = Metadata::new(config, Arc::clone(&signal), seed, now).with_topics(topics);
        let network = NetworkClient::new(config, seed ^ 1);

        let observer = network.warnings.observer.clone();
        let handle =
            ClientHandle::new(metadata.handle(), signal, Arc::clone(network.metrics()), observer);

        let core = Self {
            metadata,
            network,
            updater: MetadataUpdater::new(config),
            unsent: UnsentRequests::new(config, seed ^ 3),
            coordinators: Coordinators::default(),
            jobs: VecDeque::new(),
            caller: 0,
        };
        (core, handle)
    }

    /// Sends a request immediately. For requests that are built at the last moment, such as Produce
    /// and Fetch.
    ///
    /// # Errors
    /// Returns the request if the node does not accept it, see [`NetworkClient::can_send`].
    pub fn send(
        &mut self,
        node: impl Into<NodeLane>,
        request: ClientRequest,
        now: Instant,
    ) -> Result<RequestToken, ClientRequest> {
        self.network.send(node, RequestOwner::Manager(self.caller), request, now)
    }

    /// Like [`send`](Self::send), but ignores the connection's limit of in-flight requests. A busy
    /// producer would otherwise never leave room for telemetry.
    pub(super) fn send_beyond_limit(
        &mut self,
        node: NodeId,
        request: &ClientRequest,
        now: Instant,
    ) -> Option<RequestToken> {
        if !self.network.is_ready(node, now) {
            return None;
        }

        let owner = RequestOwner::Manager(self.caller);
        Some(self.network.transmit(node.into(), owner, request, now))
    }

    /// Submits a request: finds the target broker, connects to it, and sends the request as soon as
    /// possible. It ends at its deadline at the latest.
    pub fn submit(&mut self, target: Target, request: UnsentRequest, now: Instant) -> RequestToken {
        let token = self.network.next_token(RequestOwner::Manager(self.caller));
        self.unsent.submit(token, target, request, now);
        token
    }

    /// Repeats a request after the backoff, because its response had this error. The token and the
    /// deadline stay the same. If the error means that the broker is the wrong one, the metadata is
    /// refreshed first.
    ///
    /// Only for submitted requests. A request that was sent with `send` must be repeated by its
    /// manager.
    pub fn retry(&mut self, completion: Completion, code: ErrorCode, now: Instant) {
        let Some(submitted) = completion.submitted else { return };

        if let (Target::Any, Some(node)) = (&submitted.target, completion.node) {
            self.network.deprioritize(node.id, now);
        }
        self.unsent.retry(*submitted, code, &mut self.metadata, &mut self.coordinators, now);
    }

    /// Like [`retry`](Self::retry), but after a failure without a response. Another broker or a
    /// later attempt may succeed.
    pub fn retry_failed(&mut self, completion: Completion, failure: &RequestFailure, now: Instant) {
        if let Some(submitted) = completion.submitted {
            self.unsent.retry_later(*submitted, &failure.to_string(), now);
        }
    }

    /// The backoff for all retries of this client's request managers.
    pub(crate) fn backoff(&mut self) -> &mut RetryBackoff {
        &mut self.unsent.backoff
    }

    /// Where a request manager reports the failures of work that it repeats itself.
    pub(crate) fn warnings(&mut self) -> &mut Warnings {
        &mut self.network.warnings
    }

    /// Looks up a coordinator again before the next request, if its error means that it has moved.
    /// For managers that build a new request instead of calling [`retry`](Self::retry).
    pub fn note_coordinator_error(&mut self, target: &Target, code: ErrorCode) {
        if let Target::Coordinator(key) = target
            && code.is_stale_coordinator()
        {
            self.coordinators.note_error(key, code);
        }
    }

    /// Holds a coordinator's response back until a new lookup, preferably at another broker, has
    /// named the coordinator.
    ///
    /// A broker that has lost its role does not know that at once, and meanwhile refuses requests
    /// because of its outdated state. If the lookup names the same broker, the manager gets the
    /// same response again, now with [`Completion::is_coordinator_confirmed`]. Otherwise the
    /// request is sent to the other broker. The token stays the same.
    pub(crate) fn confirm_coordinator(&mut self, completion: Completion, now: Instant) {
        let Completion {
            node: Some(node),
            result: Ok(response),
            submitted: Some(mut submitted),
            ..
        } = completion
        else {
            return bug!("only the response to a submitted request can be held back");
        };

        if let Target::Coordinator(key) = &submitted.target {
            self.coordinators.look_up_again(key);
        }

        // This also connects to another broker if necessary, and the backoff gives that connection
        // time.
        self.network.deprioritize(node.id, now);
        submitted.held_response = Some(HeldResponse { node, response });
        self.unsent.retry_later(
            *submitted,
            "it rejected the request, but may no longer be the coordinator",
            now,
        );
    }

    /// The broker that the last lookup has named as this coordinator. `None` while it is being
    /// looked up.
    pub(crate) fn known_coordinator(&self, target: &Target) -> Option<NodeId> {
        self.coordinators.known_for(target)
    }

    /// The broker that has a submitted request and has not answered it yet.
    pub fn asked_node(&self, token: RequestToken) -> Option<NodeId> {
        self.unsent.asked_node(token)
    }

    /// The reason why a submitted request has no response yet, if it is known.
    pub(crate) fn wait_reason(&self, token: RequestToken, now: Instant) -> Option<Arc<str>> {
        wait_reason_of(
            self.unsent.get(token)?,
            &self.metadata,
            &self.network,
            &self.coordinators,
            now,
        )
    }

    /// Asks whether an unresponsive broker is still in the cluster. Returns when to ask again.
    pub(crate) fn ask_about_broker(&mut self, node: NodeId, now: Instant) -> Instant {
        self.updater.ask_about_broker(node, &mut self.metadata, now)
    }

    /// Cancels a submitted request. It gets no completion.
    pub fn cancel(&mut self, token: RequestToken) {
        self.unsent.cancel(token);
    }

    /// After an authentication failure: fails the manager's submitted requests that no other broker
    /// can answer.
    pub(crate) fn fail_unauthenticated(&mut self, change: &NodeStateChange) {
        // If no broker accepts the client, every request fails. Otherwise only those for this node
        // do.
        let failure_of_all = self.network.authentication_failure_of_all_nodes(change);
        let is_everywhere = failure_of_all.is_some();
        let Some(failure) = failure_of_all.or_else(|| change.authentication_failure()) else {
            return;
        };

        let is_affected = |token: RequestToken, target: &Target| {
            let node = match target {
                Target::Coordinator(key) => self.coordinators.known(key),
                target => target.node_in(self.metadata.cluster()),
            };
            token.owner == RequestOwner::Manager(self.caller)
                && (is_everywhere || node == Some(change.node.id))
        };
        self.unsent.fail_waiting(is_affected, &RequestFailure::Authentication(failure));
    }

    /// Decodes a response. Closes the connection if the response is malformed. throttle_time_ms was
    /// already handled, except for Produce.
    ///
    /// # Errors
    /// The reason why there is no response, or [`RequestFailure::Malformed`].
    pub fn decode<R: Request>(
        &mut self,
        completion: &Completion,
        now: Instant,
    ) -> Result<R::Response, RequestFailure> {
        let response = completion.result.as_ref().map_err(Clone::clone)?;
        response.decode::<R>().map_err(|error| {
            if let Some(node) = completion.node {
                self.network.undecodable(node, &error, now);
            }
            RequestFailure::Malformed(error)
        })
    }

    /// Runs a job outside of the driver. The result goes to
    /// [`RequestManager::handle_job`](super::RequestManager::handle_job).
    pub fn run(&mut self, job: Box<dyn Job>) {
        self.jobs.push_back(OwnedJob { owner: self.caller, job });
    }

    /// Sets the index of the manager that is called next.
    pub(super) fn set_caller(&mut self, index: u8) {
        self.caller = index;
    }

    pub(super) fn handle_event(&mut self, event: Event, now: Instant) {
        self.network.handle_event(event, now);
    }

    /// Refreshes the metadata and sends the submitted requests that are due.
    pub(super) fn poll(&mut self, now: Instant) {
        self.updater.poll(&mut self.metadata, &mut self.network, now);
        self.poll_unsent(now);

        for node in self.coordinators.take_stale_sources() {
            self.network.deprioritize(node, now);
        }
        for node in self.coordinators.take_former_coordinators() {
            self.network.note_wrong_broker(node, now);
        }

        let wanted = self.coordinators.take_wanted();
        if wanted.is_empty() {
            return;
        }

        for (key, deadline) in wanted {
            let token = self.network.next_token(RequestOwner::Coordinators);
            let lookup = FindCoordinators(key.coordinator_type, vec![key.id.to_string()]);
            let request = UnsentRequest {
                retries_lost: true,
                hedge_after: Some(LOOKUP_HEDGE),
                ..UnsentRequest::new(lookup, deadline)
            };
            self.unsent.submit(token, Target::Any, request, now);
            self.coordinators.note_request(key, token);
        }

        self.poll_unsent(now);
    }

    fn poll_unsent(&mut self, now: Instant) {
        let Self { unsent, metadata, network, coordinators, .. } = self;
        unsent.poll(metadata, network, coordinators, now);
    }

    /// Handles the result of a coordinator lookup.
    fn handle_coordinator(&mut self, completion: Completion, now: Instant) {
        let version = completion.result.as_ref().map_or(0, |response| response.version);
        let found = match self.decode::<FindCoordinatorRequest>(&completion, now) {
            Ok(response) => match coordinators_in(response, version).first() {
                Some(found) if found.error_code.is_ok() => Ok(found.node_id),
                Some(found) => Err(found.error_code),
                None => Err(ErrorCode::UNKNOWN_SERVER_ERROR),
            },
            // The broker does not offer FindCoordinator, as on a controller's listener, or the
            // request cannot be encoded. Another lookup would fail at once too, and the driver
            // would loop forever within one turn. So the requests that wait for this coordinator
            // fail.
            Err(
                failure @ (RequestFailure::UnsupportedVersion { .. } | RequestFailure::Encode(_)),
            ) => {
                if let Some(key) = self.coordinators.end_lookup(completion.token, None, None, now) {
                    self.unsent.fail_coordinator(&key, &failure);
                }
                return;
            }
            // If a request still waits for the coordinator, another lookup starts.
            Err(_) => {
                self.coordinators.end_lookup(completion.token, None, None, now);
                return;
            }
        };

        match found {
            Err(code) if code.is_retriable() => {
                let token = completion.token;
                self.retry(completion, code, now);
                if code == ErrorCode::COORDINATOR_NOT_AVAILABLE
                    && let Some(key) = self.coordinators.key_of(token)
                {
                    self.unsent.add_advice(token, key.coordinator_type.unavailability_advice());
                }
            }
            found => {
                let source = completion.node.map(|node| node.id);
                let key = self.coordinators.end_lookup(completion.token, found.ok(), source, now);
                if let (Some(key), Err(code)) = (key, found) {
                    let failure =
                        RequestFailure::NoCoordinator { coordinator: key.to_string().into(), code };
                    self.unsent.fail_coordinator(&key, &failure);
                }
            }
        }
    }

    /// Takes the addresses of coordinators from any FindCoordinator response, even one for an admin
    /// call.
    fn add_coordinators(&mut self, response: &ClientResponse) {
        if response.api != ApiKey::FindCoordinator {
            return;
        }
        let Ok(outcome) = &response.result else { return };
        let Ok(body) = outcome.decode::<FindCoordinatorRequest>() else { return };

        for found in coordinators_in(body, outcome.version) {
            let is_valid = found.error_code.is_ok() && found.node_id >= 0 && !found.host.is_empty();
            if is_valid && let Ok(port) = found.port.try_into() {
                let node = Node { id: found.node_id, host: found.host.into(), port, rack: None };
                self.network.add_coordinator(node, self.metadata.cluster());
            }
        }
    }

    /// The next state change of a connection. The metadata has already handled it.
    pub(super) fn poll_node_change(&mut self) -> Option<NodeStateChange> {
        let change = self.network.poll_state_change()?;

        if let Some(failure) = self.network.authentication_failure_of_all_nodes(&change) {
            self.metadata.fail_authentication(failure);
        } else if let Some(refusal) = self.network.login_refusal(&change) {
            self.metadata.note_login_refusal(refusal);
        } else if change.change == StateChange::Ready {
            self.metadata.clear_authentication_failure();
        }

        self.updater.handle_state_change(&change, &mut self.metadata);
        Some(change)
    }

    /// The next completion, with the index of its manager.
    pub(super) fn poll_completion(&mut self, now: Instant) -> Option<(u8, Completion)> {
        loop {
            let completion = match self.unsent.poll_completion() {
                Some(completion) => completion,
                None => {
                    let response = self.network.poll_response()?;
                    self.apply_throttle(&response, now);
                    self.add_coordinators(&response);

                    match response.token.owner {
                        RequestOwner::Manager(_) | RequestOwner::Coordinators => response.into(),
                        RequestOwner::Metadata => {
                            let Self { updater, metadata, network, .. } = self;
                            updater.handle_response(response, metadata, network, now);
                            continue;
                        }
                        RequestOwner::Submitted => {
                            self.unsent.handle_response(response, &mut self.coordinators, now);
                            continue;
                        }
                    }
                }
            };

            match completion.token.owner {
                RequestOwner::Manager(index) => return Some((index, completion)),
                _ => self.handle_coordinator(completion, now),
            }
        }
    }

    /// Pauses the connection of a response, if the broker demands that because of a quota.
    fn apply_throttle(&mut self, response: &ClientResponse, now: Instant) {
        let Ok(outcome) = &response.result else { return };

        let pause = throttle_time(response.api, outcome);
        if !pause.is_zero() {
            self.network.throttle(response.node, pause, now);
        }
    }

    /// Whether there are completions or state changes to poll.
    pub(super) fn has_pending_results(&self) -> bool {
        self.network.has_pending_results() || self.unsent.has_completions()
    }

    pub(super) fn poll_command(&mut self) -> Option<Command> {
        let run = |job| Command::Run(Box::new(job) as Box<dyn Job>);
        self.network.poll_command().or_else(|| self.jobs.pop_front().map(run))
    }

    /// The time of the next [`poll`](Self::poll), if no event comes before.
    pub(super) fn next_timeout(&self) -> Instant {
        let timeouts = [
            self.network.next_timeout(),
            self.updater.next_timeout(&self.metadata),
            Some(self.unsent.next_timeout()),
        ];
        timeouts.into_iter().flatten().min().unwrap_or(Instant::FAR_FUTURE)
    }

    /// Ends all waits for metadata, and closes the connections.
    pub(super) fn close(&mut self, now: Instant) {
        self.jobs.clear();
        self.metadata.close();
        self.network.close_all(now);
    }
}

/// One kind of work that needs requests to brokers. `S` is the shared state of all managers of a
/// client.
///
/// Managers do not call each other. When a manager is dropped, all calls that are waiting for it
/// must fail. The engine drops its managers when the client closes or the driver panics.
pub trait RequestManager<S>: Send + Debug {
    /// Does the work that is due, and sends requests. Returns when it must be called again, if
    /// there is no event before.
    ///
    /// A time that has come causes the next turn at once, so the manager must not keep returning
    /// it. That includes a deadline of [`close`](Self::close), because the client may outlive it.
    fn poll(&mut self, turn: &mut Turn<'_, S>) -> Instant;

    /// Handles the result of a request of this manager. Called once for each token, and again after
    /// each [`ClientCore::retry`].
    fn handle_completion(&mut self, completion: Completion, turn: &mut Turn<'_, S>);

    /// Handles new leaders, topic ids, partitions or brokers. [`ClientCore::metadata`] already
    /// contains them.
    fn handle_metadata(&mut self, _change: &MetadataChange, _turn: &mut Turn<'_, S>) {}

    /// Handles a broker that was connected or disconnected, or that became unresponsive or responds
    /// again.
    fn handle_node(&mut self, _change: &NodeStateChange, _turn: &mut Turn<'_, S>) {}

    /// Handles the end of a job that this manager has passed to [`ClientCore::run`].
    fn handle_job(&mut self, _job: Box<dyn Job>, _turn: &mut Turn<'_, S>) {}

    /// Returns true if this manager has no more work, so that the client can close. Called in each
    /// turn of the close, after all previous managers have returned true. From the first call on,
    /// batches must not wait for more records.
    fn close(&mut self, _turn: &mut Turn<'_, S>) -> bool {
        true
    }

    /// This manager's part of
    /// [`Engine::check_invariants`](crate::engine::Engine::check_invariants).
    fn check_invariants(&self, _state: &S) {}
}

/// The arguments of a call to a manager.
#[derive(Debug)]
pub struct Turn<'a, S> {
    /// The shared state of the managers.
    pub state: &'a mut S,
    /// Metadata and connections.
    pub client: &'a mut ClientCore,
    /// The time of the turn.
    pub now: Instant,
    /// A manager sets this after a change of `state` that another manager needs. All managers are
    /// then polled again in this turn.
    pub poll_again: bool,
}
