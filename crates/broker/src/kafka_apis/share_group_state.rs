//! InitializeShareGroupState, ReadShareGroupState, WriteShareGroupState, DeleteShareGroupState and ReadShareGroupStateSummary (keys 83
//! to 87), all versions. The coordinator counts the complete records itself, and ignores the count in a write.

use milena_protocol::{ErrorCode, VersionRange};

use super::RequestContext;
use crate::coordinator::share::{StateOperation, StateRequest, submit_state_request};

pub(super) const VERSIONS: VersionRange = VersionRange::new(0, 1);

pub(super) async fn handle<R: StateOperation>(context: &RequestContext, request: R) -> R::Response {
    R::to_response(submit_state_request(&context.broker.share_coordinator, &request).await)
}

/// Creates the response with the same error for all parts of the request.
pub(super) fn error_response<R: StateRequest>(request: &R, code: ErrorCode) -> R::Response {
    R::to_response(request.parts().into_iter().map(|(key, _)| (key, Err(code))).collect())
}
