//! ListConfigResources (key 74), versions 0 and 1. Version 0 lists only client metrics. Groups are
//! listed if they have settings.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    ConfigResource, ListConfigResourcesRequest, ListConfigResourcesResponse,
};

use super::config_helper::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, RESOURCE_TYPES, TOPIC};
use super::{ApiRow, RequestContext, row};
use crate::configs::SettingResource;

pub(super) const API: ApiRow =
    row!(ListConfigResourcesRequest, 0..=1, blocking, [DescribeConfigs on cluster], error_code);

fn handle(
    context: &RequestContext,
    request: ListConfigResourcesRequest,
) -> ListConfigResourcesResponse {
    let mut wanted =
        if context.version() == 0 { vec![CLIENT_METRICS] } else { request.resource_types };
    wanted.sort_unstable();
    wanted.dedup();
    if !wanted.iter().all(|code| RESOURCE_TYPES.contains(code)) {
        return ListConfigResourcesResponse {
            error_code: ErrorCode::UNSUPPORTED_VERSION,
            ..Default::default()
        };
    }

    let configs = context.broker.configs.load();
    let topics = configs.cluster.topics.keys().map(|name| (TOPIC, name.clone()));
    let brokers = configs
        .cluster
        .registered_brokers()
        .flat_map(|id| [BROKER, BROKER_LOGGER].map(|code| (code, id.to_string())));
    let named = configs.settings.iter().filter_map(|(resource, _)| match resource {
        SettingResource::Group(id) => Some((GROUP, id.clone())),
        SettingResource::ClientMetrics(name) => Some((CLIENT_METRICS, name.clone())),
        _ => None,
    });

    let listed = topics
        .chain(brokers)
        .chain(named)
        .filter(|(code, _)| wanted.is_empty() || wanted.contains(code));
    let config_resources = listed
        .map(|(resource_type, resource_name)| ConfigResource { resource_name, resource_type })
        .collect();
    ListConfigResourcesResponse { config_resources, ..Default::default() }
}
