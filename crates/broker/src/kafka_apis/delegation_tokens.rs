//! CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken and DescribeDelegationToken
//! (keys 38 to 41), in all versions.
//!
//! This broker has no delegation tokens. It answers like a Kafka without
//! `delegation.token.secret.key`.

use milena_protocol::messages::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, DescribeDelegationTokenRequest,
    DescribeDelegationTokenResponse, ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};
use milena_protocol::{ErrorCode, Request};

use super::{ApiRow, RequestContext, row};
use crate::principal::Principal;

pub(super) const CREATE: ApiRow =
    row!(CreateDelegationTokenRequest, 1..=3, inline, [anyone], error_code);
pub(super) const RENEW: ApiRow =
    row!(RenewDelegationTokenRequest, 1..=3, inline, [anyone], error_code);
pub(super) const EXPIRE: ApiRow =
    row!(ExpireDelegationTokenRequest, 1..=3, inline, [anyone], error_code);
pub(super) const DESCRIBE: ApiRow =
    row!(DescribeDelegationTokenRequest, 1..=3, inline, [anyone], error_code);

fn handle<R: Request<Response: TokenResponse>>(context: &RequestContext, _: R) -> R::Response {
    let error_code = if context.session.principal == Principal::anonymous() {
        ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
    } else {
        ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED
    };
    TokenResponse::refusal(error_code)
}

trait TokenResponse {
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
