//! Finds the versions that the broker supports (KIP-35, KIP-511), and lets the broker check its identity (KIP-1242).

use std::sync::Arc;

use milena_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use milena_protocol::{ApiKey, ErrorCode, Message, VersionRange};

use super::{BrokerIdentity, HandshakeAction, HandshakeError, HandshakeStep, Next, throttle_of};
use crate::network::{NodeApiVersions, Response, SharedRequest};

/// The name of this client in the brokers' metrics.
const SOFTWARE_NAME: &str = "milena";

/// The newest version of ApiVersions that this client supports.
pub(in crate::network) fn newest_version() -> i16 {
    ApiKey::ApiVersions.stable_versions().max
}

/// Sends ApiVersions, and repeats it in a lower version if the broker does not support the first one.
#[derive(Debug)]
pub(super) struct NegotiateVersions {
    first_version: i16,
    expected: Option<BrokerIdentity>,
}

impl NegotiateVersions {
    pub(super) fn new(first_version: i16, expected: Option<BrokerIdentity>) -> Self {
        Self { first_version, expected }
    }

    fn ask(&self, version: i16) -> Next {
        // Brokers reject a request that has only one of cluster id and node id.
        let named = self.expected.as_ref().and_then(|expected| Some((expected, expected.node?)));
        let request = ApiVersionsRequest {
            client_software_name: SOFTWARE_NAME.into(),
            client_software_version: env!("CARGO_PKG_VERSION").into(),
            cluster_id: named.map(|(expected, _)| expected.cluster_id.to_string()),
            node_id: named.map_or(-1, |(_, node)| node),
        };
        Next::Act(HandshakeAction::Send(SharedRequest(Arc::new(request)), version))
    }
}

impl HandshakeStep for NegotiateVersions {
    fn next(
        &mut self,
        answer: Option<&Response>,
        versions: &mut NodeApiVersions,
    ) -> Result<Next, HandshakeError> {
        let Some(answer) = answer else { return Ok(self.ask(self.first_version)) };
        let code = answer.decoder().i16("ApiVersionsResponse.error_code").map(ErrorCode)?;
        if code == ErrorCode::UNSUPPORTED_VERSION && answer.version > 0 {
            // The response always has version 0. It contains the supported versions of ApiVersions, or no versions if the broker is older
            // than KIP-511.
            let response = ApiVersionsResponse::decode(&mut answer.decoder(), 0)?;
            let offered = ranges(&response).find(|(key, _)| *key == ApiKey::ApiVersions as i16);
            let lower =
                offered.and_then(|(_, range)| range.intersect(VersionRange::new(0, answer.version - 1)));
            return Ok(self.ask(lower.map_or(0, |range| range.max)));
        }
        let response = ApiVersionsResponse::decode(&mut answer.decoder(), answer.version)?;
        match (code, &self.expected) {
            (ErrorCode::NONE, _) => {
                let features = response
                    .finalized_features
                    .iter()
                    .map(|feature| (feature.name.clone(), feature.max_version_level));
                *versions = NodeApiVersions::new(answer.version, ranges(&response))
                    .with_features(response.finalized_features_epoch, features.collect());
                Ok(Next::Done { throttle: throttle_of(response.throttle_time_ms) })
            }
            (ErrorCode::REBOOTSTRAP_REQUIRED, Some(expected)) => {
                Err(HandshakeError::Misrouted { expected: expected.clone(), found: None })
            }
            (code, _) => Err(HandshakeError::Refused(code)),
        }
    }
}

fn ranges(response: &ApiVersionsResponse) -> impl Iterator<Item = (i16, VersionRange)> {
    response.api_keys.iter().map(|api| (api.api_key, VersionRange::new(api.min_version, api.max_version)))
}
