//! CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken and DescribeDelegationToken (keys 38 to 41), in all versions.
//!
//! This broker has no delegation tokens. It answers like a Kafka without `delegation.token.secret.key`.

use milena_protocol::messages::{
    CreateDelegationTokenResponse, DescribeDelegationTokenResponse, ExpireDelegationTokenResponse,
    RenewDelegationTokenResponse,
};
use milena_protocol::{ErrorCode, Request, VersionRange};

use super::RequestContext;
use crate::principal::Principal;

pub(super) const VERSIONS: VersionRange = VersionRange::new(1, 3);

pub(super) fn handle<R: Request<Response: TokenResponse>>(context: &RequestContext, _: R) -> R::Response {
    TokenResponse::refusal(if context.session.principal == Principal::anonymous() {
        ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
    } else {
        ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED
    })
}

pub(super) trait TokenResponse {
    fn refusal(error_code: ErrorCode) -> Self;
}

macro_rules! token_responses {
    ($($response:ident),+) => {$(
        impl TokenResponse for $response {
            fn refusal(error_code: ErrorCode) -> Self {
                Self { error_code, ..Default::default() }
            }
        }
    )+};
}

token_responses!(
    CreateDelegationTokenResponse,
    RenewDelegationTokenResponse,
    ExpireDelegationTokenResponse,
    DescribeDelegationTokenResponse
);
