//! [`Completion`]: the result of a request.

use super::submitted_request::SubmittedRequest;
use crate::network::{ClientResponse, NodeLane, RequestFailure, RequestToken, Response};

/// The result of a request that a request manager has sent.
#[derive(Debug)]
pub struct Completion {
    /// The request.
    pub token: RequestToken,
    /// The last connection that the request was sent on. `None` if it was never sent.
    pub node: Option<NodeLane>,
    /// The response, or the reason why there is none.
    pub result: Result<Response, RequestFailure>,
    /// The request, for [`ClientCore::retry`]. `None` if it was sent directly to a node.
    pub(super) submitted: Option<Box<SubmittedRequest>>,
}

impl Completion {
    /// Whether the request has retries left.
    pub(crate) fn can_retry(&self) -> bool {
        self.submitted.as_ref().is_some_and(|submitted| submitted.can_retry())
    }
}

impl From<ClientResponse> for Completion {
    fn from(response: ClientResponse) -> Self {
        let ClientResponse { token, node, result, .. } = response;
        Self { token, node: Some(node), result, submitted: None }
    }
}
