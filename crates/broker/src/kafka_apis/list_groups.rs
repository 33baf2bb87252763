//! ListGroups (key 16), versions 0 to 5.
//!
//! All fields are supported. Lists the groups that this broker coordinates.

use milena_protocol::ErrorCode;
use milena_protocol::messages::list_groups_response::ListedGroup;
use milena_protocol::messages::{ListGroupsRequest, ListGroupsResponse};
use milena_security::acl::AclOperation;

use super::{ApiRow, RequestContext, row};
use crate::authorizer::{Resource, Rights};

pub(super) const API: ApiRow = row!(ListGroupsRequest, 0..=5, waits, [rights], error_code);

async fn handle(
    context: &RequestContext,
    request: ListGroupsRequest,
    rights: Rights,
) -> ListGroupsResponse {
    let passes = |filter: &[String], value: &str| {
        filter.is_empty() || filter.iter().any(|wanted| wanted.eq_ignore_ascii_case(value))
    };

    let (error_code, mut groups) = match context.broker.groups.list().await {
        Ok(groups) => (ErrorCode::NONE, groups),
        Err(code) => (code, Vec::new()),
    };

    // As in Kafka, a client that may describe the cluster sees all groups.
    if !rights.allows(AclOperation::Describe, Resource::Cluster) {
        groups.retain(|group| {
            rights.allows(AclOperation::Describe, Resource::Group(&group.group_id))
        });
    }

    let wanted = groups.into_iter().filter(|group| {
        passes(&request.states_filter, group.state)
            && passes(&request.types_filter, group.group_type)
    });
    let listed = wanted.map(|group| ListedGroup {
        group_id: group.group_id,
        protocol_type: group.protocol_type,
        group_state: group.state.to_owned(),
        group_type: group.group_type.to_owned(),
    });
    ListGroupsResponse { error_code, groups: listed.collect(), ..Default::default() }
}
