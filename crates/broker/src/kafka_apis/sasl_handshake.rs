//! SaslHandshake (key 17), versions 0 and 1, on a listener without SASL. `network::login` handles
//! this request during a login.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{SaslHandshakeRequest, SaslHandshakeResponse};

use super::{ApiRow, RequestContext, row};

pub(super) const API: ApiRow = row!(SaslHandshakeRequest, 0..=1, inline, [anyone], error_code);

fn handle(_: &RequestContext, _: SaslHandshakeRequest) -> SaslHandshakeResponse {
    SaslHandshakeResponse { error_code: ErrorCode::ILLEGAL_SASL_STATE, mechanisms: Vec::new() }
}
