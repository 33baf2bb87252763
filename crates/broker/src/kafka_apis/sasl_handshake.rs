//! SaslHandshake (key 17), versions 0 and 1, on a listener without SASL. `network::login` answers those of a login.

use milena_protocol::messages::{SaslHandshakeRequest, SaslHandshakeResponse};
use milena_protocol::{ErrorCode, VersionRange};

use super::RequestContext;

pub(super) const VERSIONS: VersionRange = VersionRange::new(0, 1);

pub(super) fn handle(_: &RequestContext, _: SaslHandshakeRequest) -> SaslHandshakeResponse {
    SaslHandshakeResponse { error_code: ErrorCode::ILLEGAL_SASL_STATE, mechanisms: Vec::new() }
}
