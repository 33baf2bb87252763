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
use crate::network::{ClientSoftware, CloseReason, Reply};
use crate::node::BrokerContext;

pub(super) const API: ApiRow = row!(ApiVersionsRequest, 0..=5, inline, [anyone], error_code);

/// `ApiKeys.PRODUCE_API_VERSIONS_RESPONSE_MIN_VERSION`.
const ANNOUNCED_PRODUCE_MIN: i16 = 0;

/// The level of metadata.version that stands for 4.4-IV2. No record of this broker depends on it,
/// but tools derive the Kafka version from it.
const METADATA_VERSION: i16 = 33;

/// The `node_id` in the request of a client that does not expect a particular broker.
const ANY_NODE: i32 = -1;

/// The first version with the name and the version of the client's software (KIP-511).
const SOFTWARE_VERSION: i16 = 3;

/// A feature of the cluster (KIP-584).
pub(super) struct Feature {
    pub(super) name: &'static str,
    pub(super) level: i16,
}

fn handle(context: &RequestContext, request: ApiVersionsRequest) -> ApiVersionsResponse {
    let names_software = context.version() >= SOFTWARE_VERSION;
    let error = if names_software && !has_valid_software_name(&request) {
        ErrorCode::INVALID_REQUEST
    } else {
        check_identity(context, &request)
    };
    if !error.is_ok() {
        return ApiVersionsResponse { error_code: error, ..Default::default() };
    }

    if context.broker.config.is_for_clients(&context.session.listener) {
        // Called for its effect: it enters the connection into the table of clients.
        let library =
            format!("{} {}", request.client_software_name, request.client_software_version);
        context.client_activity(library.trim());
    }
    if names_software {
        let name = request.client_software_name;
        let version = request.client_software_version;
        context.session.software.get_or_init(|| ClientSoftware {
            name: format!("{name:.100}"),
            version: format!("{version:.100}"),
        });
    }

    let features = features(&context.broker);
    ApiVersionsResponse {
        api_keys: visible_apis(context),
        supported_features: each(&features, |feature| SupportedFeatureKey {
            name: feature.name.to_owned(),
            min_version: feature.level,
            max_version: feature.level,
        }),
        finalized_features_epoch: 0,
        finalized_features: each(&features, |feature| FinalizedFeatureKey {
            name: feature.name.to_owned(),
            min_version_level: feature.level,
            max_version_level: feature.level,
        }),
        ..Default::default()
    }
}

/// The APIs that the response lists on the listener of this request.
fn visible_apis(context: &RequestContext) -> Vec<ApiVersion> {
    let config = &context.broker.config;
    let hides_broker_apis = config.is_for_clients(&context.session.listener);
    // Hide the telemetry APIs if the broker has no receiver for metrics. Otherwise every Java
    // client would ask for a subscription.
    let hides_telemetry = config.telemetry_receiver.is_none();

    let mut api_keys = Vec::with_capacity(APIS.len());
    for row in APIS {
        let is_telemetry =
            matches!(row.api, ApiKey::GetTelemetrySubscriptions | ApiKey::PushTelemetry);
        if (row.is_for_brokers && hides_broker_apis) || (is_telemetry && hides_telemetry) {
            continue;
        }

        let versions = match row.api {
            ApiKey::InitProducerId if !config.transactions.two_phase_commit => {
                init_producer_id::STABLE_VERSIONS
            }
            _ => row.versions,
        };
        api_keys.push(listed(row.api, versions));
    }
    api_keys
}

/// The enabled features with their levels. Level 1 of group.version is the consumer protocol
/// (KIP-848).
pub(super) fn features(broker: &BrokerContext) -> Vec<Feature> {
    let all = [
        Feature { name: "group.version", level: 1 },
        Feature { name: "metadata.version", level: METADATA_VERSION },
        Feature { name: "share.version", level: broker.shares.config.version },
        Feature { name: "transaction.version", level: broker.config.transactions.version },
    ];
    all.into_iter().filter(|feature| feature.level > 0).collect()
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
