//! Common parts of the control requests.

use std::sync::Arc;

use milena_protocol::ErrorCode;

use super::RequestContext;
use crate::control_plane::ControlRequestHandler;
use crate::tasks::blocking;

impl RequestContext {
    /// Passes the handler of control requests to `work`, on a blocking thread.
    pub(super) async fn handle_control_request<T: Send + 'static>(
        &self,
        work: impl FnOnce(&ControlRequestHandler) -> Result<T, ErrorCode> + Send + 'static,
    ) -> Result<T, ErrorCode> {
        let handler = Arc::clone(&self.broker.control_requests);
        let done = blocking(move || work(&handler)).await;
        // The task was cancelled: the broker is stopping.
        done.unwrap_or(Err(ErrorCode::BROKER_NOT_AVAILABLE))
    }
}
