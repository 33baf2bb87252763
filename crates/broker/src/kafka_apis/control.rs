//! Common parts of the control requests.

use std::sync::Arc;

use milena_protocol::ErrorCode;

use super::RequestContext;
use crate::control_plane::ControlRequestHandler;
use crate::tasks::blocking;

impl RequestContext {
    /// Rejects a request between brokers that did not arrive on the inter-broker listener. A single broker has no such listener.
    pub(super) fn check_inter_broker(&self) -> Result<(), ErrorCode> {
        if self.session.is_broker {
            return Ok(());
        }
        tracing::warn!(
            peer = %self.session.address,
            listener = %self.session.listener,
            user = self.session.principal.name(),
            api = self.api.name(),
            "rejected an inter-broker request that arrived on a client listener"
        );
        Err(ErrorCode::CLUSTER_AUTHORIZATION_FAILED)
    }

    /// Passes the handler of control requests to `work`, on a blocking thread.
    pub(super) async fn handle_control_request<T: Send + 'static>(
        &self,
        work: impl FnOnce(&ControlRequestHandler) -> Result<T, ErrorCode> + Send + 'static,
    ) -> Result<T, ErrorCode> {
        let handler = Arc::clone(&self.node.control_requests);
        let done = blocking(move || work(&handler)).await;
        // The task was cancelled: the broker is stopping.
        done.unwrap_or(Err(ErrorCode::BROKER_NOT_AVAILABLE))
    }
}
