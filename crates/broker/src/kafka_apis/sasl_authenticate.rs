//! SaslAuthenticate (key 36), versions 0 to 2, outside of a login. `network::login` handles this
//! request during a login.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse};

use super::{ApiRow, RequestContext, row};

pub(super) const API: ApiRow = row!(SaslAuthenticateRequest, 0..=2, inline, [anyone], error_code);

fn handle(_: &RequestContext, _: SaslAuthenticateRequest) -> SaslAuthenticateResponse {
    let message =
        "No login is under way: the listener has no SASL, or the SaslHandshake is missing.";
    SaslAuthenticateResponse {
        error_code: ErrorCode::ILLEGAL_SASL_STATE,
        error_message: Some(message.to_owned()),
        ..Default::default()
    }
}
