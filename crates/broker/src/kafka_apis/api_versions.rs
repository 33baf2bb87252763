//! ApiVersions (key 18), versions 0 to 5.
//!
//! The response lists all supported APIs with their versions. Produce is listed from version 0, as
//! in Kafka 4, because librdkafka would assume a broker without idempotence otherwise
//! (KAFKA-18659). A request with version 0 to 2 of Produce closes the connection, as in Kafka.
//! Clients do not see the APIs between brokers. The levels of features (KIP-584) are fixed when the
//! broker starts.

use milena_protocol::messages::api_versions_response::{
    ApiVersion, FinalizedFeatureKey, SupportedFeatureKey,
};
use milena_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use milena_protocol::{ApiKey, ErrorCode, VersionRange};

use super::{APIS, ApiRow, RequestContext, each, init_producer_id, row};
use crate::network::{CloseReason, Reply};
use crate::node::BrokerContext;

pub(super) const API: ApiRow = row!(ApiVersionsRequest, 0..=5, inline, [anyone], error_code);

/// `ApiKeys.PRODUCE_API_VERSIONS_RESPONSE_MIN_VERSION`.
const ANNOUNCED_PRODUCE_MIN: i16 = 0;

/// The level 4.4-IV2. No record of this broker depends on it, but tools derive the Kafka version
/// from it.
const METADATA_VERSION: i16 = 33;

/// The node id of a client that does not expect a certain broker.
const ANY_NODE: i32 = -1;

fn handle(context: &RequestContext, request: ApiVersionsRequest) -> ApiVersionsResponse {
    let error = if context.version() >= 3 && !has_valid_software_name(&request) {
        ErrorCode::INVALID_REQUEST
    } else {
        check_identity(context, &request)
    };
    if error.is_ok() && context.broker.config.is_for_clients(&context.session.listener) {
        let library =
            format!("{} {}", request.client_software_name, request.client_software_version);
        context.client_activity(library.trim());
    }
    if !error.is_ok() {
        return ApiVersionsResponse { error_code: error, ..Default::default() };
    }
    if context.version() >= 3 {
        let name = request.client_software_name;
        let version = request.client_software_version;
        context
            .session
            .software
            .get_or_init(|| (format!("{name:.100}"), format!("{version:.100}")));
    }
    let config = &context.broker.config;
    let features = features(&context.broker);
    let mut api_keys = each(APIS, |row| match row.api {
        ApiKey::InitProducerId if !config.transactions.two_phase_commit => {
            listed(row.api, init_producer_id::STABLE_VERSIONS)
        }
        _ => listed(row.api, row.versions),
    });
    if config.is_for_clients(&context.session.listener) {
        let mut rows = APIS.iter();
        api_keys.retain(|_| rows.next().is_some_and(|row| !row.is_for_brokers));
    }
    if config.telemetry_receiver.is_none() {
        // Hide the telemetry APIs if the broker has no receiver for metrics. Otherwise every Java
        // client would ask for a subscription.
        api_keys.retain(|api| {
            ![ApiKey::GetTelemetrySubscriptions as i16, ApiKey::PushTelemetry as i16]
                .contains(&api.api_key)
        });
    }
    ApiVersionsResponse {
        api_keys,
        supported_features: each(&features, |&(name, level)| SupportedFeatureKey {
            name: name.to_owned(),
            min_version: level,
            max_version: level,
        }),
        finalized_features_epoch: 0,
        finalized_features: each(&features, |&(name, level)| FinalizedFeatureKey {
            name: name.to_owned(),
            min_version_level: level,
            max_version_level: level,
        }),
        ..Default::default()
    }
}

/// The enabled features with their levels. Level 1 of group.version is the consumer protocol
/// (KIP-848).
pub(super) fn features(broker: &BrokerContext) -> Vec<(&'static str, i16)> {
    let all = [
        ("group.version", 1),
        ("metadata.version", METADATA_VERSION),
        ("share.version", broker.shares.config.version),
        ("transaction.version", broker.config.transactions.version),
    ];
    all.into_iter().filter(|(_, level)| *level > 0).collect()
}

/// The response to an unsupported version of ApiVersions itself. It has version 0, which all
/// clients can decode, and lists the supported versions.
pub(super) fn unsupported(context: &RequestContext) -> Result<Reply, CloseReason> {
    let response = ApiVersionsResponse {
        error_code: ErrorCode::UNSUPPORTED_VERSION,
        api_keys: vec![listed(ApiKey::ApiVersions, API.versions)],
        ..Default::default()
    };
    context.reply_in(0, &response).map(Reply::from)
}

fn listed(api: ApiKey, versions: VersionRange) -> ApiVersion {
    let min_version = if api == ApiKey::Produce { ANNOUNCED_PRODUCE_MIN } else { versions.min };
    ApiVersion { api_key: api as i16, min_version, max_version: versions.max }
}

/// Whether the client's software name and version are valid: letters, digits, dots and hyphens,
/// with a letter or digit at both ends (KIP-511).
fn has_valid_software_name(request: &ApiVersionsRequest) -> bool {
    let valid = |text: &str| {
        let ends = text.starts_with(|c: char| c.is_ascii_alphanumeric())
            && text.ends_with(|c: char| c.is_ascii_alphanumeric());
        ends && text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-'))
    };
    valid(&request.client_software_name) && valid(&request.client_software_version)
}

/// Checks that the client is connected to the cluster and broker that it expects (KIP-1242). As in
/// Kafka 4.4, a request with only one of both fields is invalid.
fn check_identity(context: &RequestContext, request: &ApiVersionsRequest) -> ErrorCode {
    match (request.cluster_id.as_deref(), request.node_id) {
        (None, ANY_NODE) => ErrorCode::NONE,
        (None, _) | (Some(_), ANY_NODE) => ErrorCode::INVALID_REQUEST,
        (Some(cluster), node_id) => {
            let is_here = cluster == context.broker.metadata_cache.load().cluster_id()
                && node_id == context.broker.config.node_id;
            if is_here { ErrorCode::NONE } else { ErrorCode::REBOOTSTRAP_REQUIRED }
        }
    }
}
