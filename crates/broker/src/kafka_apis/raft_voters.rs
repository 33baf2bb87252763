//! AddRaftVoter, RemoveRaftVoter and UnregisterController (keys 80, 81 and 94), in all versions.
//!
//! This cluster has no nodes that are only controllers. It answers like a Kafka with a static quorum.

use milena_protocol::messages::{
    AddRaftVoterResponse, RemoveRaftVoterResponse, UnregisterControllerResponse,
};
use milena_protocol::{ErrorCode, Request, VersionRange};

use super::RequestContext;

pub(super) const VERSIONS: VersionRange = VersionRange::new(0, 1);

pub(super) fn handle<R: Request<Response: VoterResponse>>(_: &RequestContext, _: R) -> R::Response {
    VoterResponse::refusal()
}

pub(super) trait VoterResponse {
    fn refusal() -> Self;
}

macro_rules! refusal {
    ($response:ident, $code:ident) => {
        impl VoterResponse for $response {
            fn refusal() -> Self {
                let reason = "The controllers cannot be changed: each broker of this cluster can become the controller.";
                Self { error_code: ErrorCode::$code, error_message: Some(reason.to_owned()), ..Default::default() }
            }
        }
    };
}

refusal!(AddRaftVoterResponse, UNSUPPORTED_VERSION);
refusal!(RemoveRaftVoterResponse, UNSUPPORTED_VERSION);
refusal!(UnregisterControllerResponse, CONTROLLER_ID_NOT_REGISTERED);
