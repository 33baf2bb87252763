//! AddRaftVoter, RemoveRaftVoter and UnregisterController (keys 80, 81 and 94), in all versions.
//!
//! This cluster has no nodes that are only controllers. It answers like a Kafka with a static
//! quorum.

use milena_protocol::messages::{
    AddRaftVoterRequest, AddRaftVoterResponse, RemoveRaftVoterRequest, RemoveRaftVoterResponse,
    UnregisterControllerRequest, UnregisterControllerResponse,
};
use milena_protocol::{ErrorCode, Request};

use super::{ApiRow, RequestContext, row};

pub(super) const UNREGISTER_CONTROLLER: ApiRow =
    row!(UnregisterControllerRequest, 0..=1, inline, [Alter on cluster], error_code);
pub(super) const ADD_RAFT_VOTER: ApiRow =
    row!(AddRaftVoterRequest, 0..=1, inline, [Alter on cluster], error_code);
pub(super) const REMOVE_RAFT_VOTER: ApiRow =
    row!(RemoveRaftVoterRequest, 0..=1, inline, [Alter on cluster], error_code);

fn handle<R: Request<Response: VoterResponse>>(_: &RequestContext, _: R) -> R::Response {
    VoterResponse::refusal()
}

trait VoterResponse {
    fn refusal() -> Self;
}

macro_rules! refusal {
    ($response:ident, $code:ident) => {
        impl VoterResponse for $response {
            fn refusal() -> Self {
                let reason = "The controllers cannot be changed: each broker of this cluster can \
                    become the controller.";
                Self {
                    error_code: ErrorCode::$code,
                    error_message: Some(reason.to_owned()),
                    ..Default::default()
                }
            }
        }
    };
}

refusal!(AddRaftVoterResponse, UNSUPPORTED_VERSION);
refusal!(RemoveRaftVoterResponse, UNSUPPORTED_VERSION);
refusal!(UnregisterControllerResponse, CONTROLLER_ID_NOT_REGISTERED);
