//! InitializeShareGroupState, ReadShareGroupState, WriteShareGroupState, DeleteShareGroupState and
//! ReadShareGroupStateSummary (keys 83 to 87), all versions. The coordinator counts the complete
//! records itself, and ignores the count in a write.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    DeleteShareGroupStateRequest, InitializeShareGroupStateRequest, ReadShareGroupStateRequest,
    ReadShareGroupStateSummaryRequest, WriteShareGroupStateRequest,
};

use super::{ApiRow, RequestContext, row};
use crate::coordinator::share::{StateOperation, StateRequest, submit_state_request};

pub(super) const INITIALIZE: ApiRow = row!(
    InitializeShareGroupStateRequest,
    0..=1,
    waits,
    [ClusterAction on cluster],
    error_response
);
pub(super) const READ: ApiRow =
    row!(ReadShareGroupStateRequest, 0..=1, waits, [ClusterAction on cluster], error_response);
pub(super) const WRITE: ApiRow =
    row!(WriteShareGroupStateRequest, 0..=1, waits, [ClusterAction on cluster], error_response);
pub(super) const DELETE: ApiRow =
    row!(DeleteShareGroupStateRequest, 0..=1, waits, [ClusterAction on cluster], error_response);
pub(super) const READ_SUMMARY: ApiRow = row!(
    ReadShareGroupStateSummaryRequest,
    0..=1,
    waits,
    [ClusterAction on cluster],
    error_response
);

async fn handle<R: StateOperation>(context: &RequestContext, request: R) -> R::Response {
    R::to_response(submit_state_request(&context.broker.share_coordinator, &request).await)
}

/// Creates the response with the same error for all parts of the request.
fn error_response<R: StateRequest>(request: &R, code: ErrorCode) -> R::Response {
    R::to_response(request.parts().into_iter().map(|(key, _)| (key, Err(code))).collect())
}
