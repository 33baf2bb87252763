//! [`NetworkOutput`]: the commands, results and state changes that wait until the owner of the
//! `NetworkClient` polls them.

use std::collections::VecDeque;

use bytes::Bytes;

use super::state_change::NodeStateChange;
use crate::engine::Command;
use crate::network::channel::{InFlightRequest, InFlightRequests, Purpose};
use crate::network::{ClientResponse, NodeLane, RequestFailure, RequestToken, Response};

/// The queues through which the `NetworkClient` affects the rest of the client. It never calls
/// back.
///
/// The owner empties all queues in each turn, so their lengths are bounded by the events of one
/// turn and the requests in flight.
#[derive(Debug, Default)]
pub(super) struct NetworkOutput {
    commands: VecDeque<Command>,
    /// The results of requests that could not be sent. Kafka: `NetworkClient.abortedSends`.
    aborted: VecDeque<ClientResponse>,
    /// The results of requests that were in flight, in the order in which they have ended.
    completed: VecDeque<ClientResponse>,
    state_changes: VecDeque<NodeStateChange>,
}

impl NetworkOutput {
    pub(super) fn push_command(&mut self, command: Command) {
        self.commands.push_back(command);
    }

    pub(super) fn push_state_change(&mut self, change: NodeStateChange) {
        self.state_changes.push_back(change);
    }

    /// Adds the result of a request that was never in flight, because it could not be encoded for
    /// its broker.
    pub(super) fn abort_request(&mut self, response: ClientResponse) {
        self.aborted.push_back(response);
    }

    /// Adds the result of a request that the caller has removed from those in flight. A request of
    /// the handshake has no owner that waits for it, so it gets no result.
    pub(super) fn complete_request(
        &mut self,
        node: NodeLane,
        request: &InFlightRequest,
        result: Result<Response, RequestFailure>,
    ) {
        if let Purpose::Client(token) = request.purpose {
            let InFlightRequest { api, sent_at, .. } = *request;
            self.completed.push_back(ClientResponse { token, node, api, sent_at, result });
        }
    }

    /// Removes the acks=0 requests that are complete, and adds an empty response for each.
    pub(super) fn complete_written_requests(
        &mut self,
        node: NodeLane,
        requests: &mut InFlightRequests,
    ) {
        while let Some(request) = requests.take_written() {
            let response =
                Response { version: request.version, body: Bytes::new(), elements_max: 0 };
            self.complete_request(node, &request, Ok(response));
        }
    }

    pub(super) fn pop_command(&mut self) -> Option<Command> {
        self.commands.pop_front()
    }

    /// Takes the next result. Requests that could not be sent come before all others.
    pub(super) fn pop_response(&mut self) -> Option<ClientResponse> {
        self.aborted.pop_front().or_else(|| self.completed.pop_front())
    }

    pub(super) fn pop_state_change(&mut self) -> Option<NodeStateChange> {
        self.state_changes.pop_front()
    }

    /// Whether a response or a state change is waiting. Commands do not count.
    pub(super) fn has_results(&self) -> bool {
        !self.aborted.is_empty() || !self.completed.is_empty() || !self.state_changes.is_empty()
    }

    /// The tokens of the requests whose results are waiting.
    pub(super) fn result_tokens(&self) -> impl Iterator<Item = RequestToken> {
        self.aborted.iter().chain(&self.completed).map(|response| response.token)
    }
}
