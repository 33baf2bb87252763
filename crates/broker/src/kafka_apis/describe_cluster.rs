//! DescribeCluster (key 60), versions 0 to 2.
//!
//! Returns the endpoints of the listener that the request arrived on. Not supported: endpoints of
//! controllers (`endpoint_type` 2), because clients reach the controller only through brokers.
//! Fenced brokers are those that are registered, but not alive.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
};

use super::{ApiRow, RequestContext, row};
use crate::authorizer::{Resource, Rights};
use crate::metadata_cache::NO_LEADER;

pub(super) const API: ApiRow = row!(DescribeClusterRequest, 0..=2, inline, [rights], error_code);

const BROKER_ENDPOINTS: i8 = 1;
const CONTROLLER_ENDPOINTS: i8 = 2;

fn handle(
    context: &RequestContext,
    request: DescribeClusterRequest,
    rights: Rights,
) -> DescribeClusterResponse {
    let snapshot = context.broker.metadata_cache.load();
    let cluster_id = snapshot.cluster_id().to_owned();
    if request.endpoint_type != BROKER_ENDPOINTS {
        let error_code = match request.endpoint_type {
            CONTROLLER_ENDPOINTS => ErrorCode::MISMATCHED_ENDPOINT_TYPE,
            _ => ErrorCode::UNSUPPORTED_ENDPOINT_TYPE,
        };
        let error_message =
            Some("This endpoint belongs to a broker: use endpoint_type 1.".to_owned());
        return DescribeClusterResponse {
            error_code,
            error_message,
            cluster_id,
            ..Default::default()
        };
    }

    let registry = &context.broker.registry;
    let is_fenced = |id: i32| snapshot.broker(id).is_none();
    let fenced: Vec<_> = registry
        .cluster_state()
        .registered_brokers()
        .filter(|id| request.include_fenced_brokers && is_fenced(*id))
        .filter_map(|id| registry.last_endpoints(id))
        .collect();

    let brokers = snapshot.brokers().chain(&fenced).filter_map(|broker| {
        let endpoint = broker.endpoint(&context.session.listener)?;
        Some(DescribeClusterBroker {
            broker_id: broker.id,
            host: endpoint.host.clone(),
            port: i32::from(endpoint.port),
            rack: broker.rack.clone(),
            is_fenced: is_fenced(broker.id),
        })
    });

    DescribeClusterResponse {
        cluster_id,
        controller_id: snapshot.controller_id().unwrap_or(NO_LEADER),
        brokers: brokers.collect(),
        cluster_authorized_operations: rights.authorized_operations(
            request.include_cluster_authorized_operations,
            Resource::Cluster,
        ),
        ..Default::default()
    }
}
