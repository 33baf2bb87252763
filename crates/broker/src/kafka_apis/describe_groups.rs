//! DescribeGroups (key 15), versions 0 to 6.
//!
//! All fields are supported.

use milena_protocol::ErrorCode;
use milena_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use milena_protocol::messages::{DescribeGroupsRequest, DescribeGroupsResponse};
use milena_security::acl::AclOperation;

use super::{ApiRow, RequestContext, distinct, each, row};
use crate::authorizer::{Resource, Rights};
use crate::coordinator::group::GroupDescription;
use crate::coordinator::runtime::PendingResponse;
use crate::network::{CloseReason, Reply};

pub(super) const API: ApiRow =
    row!(DescribeGroupsRequest, 0..=6, replies, [rights], error_response);

/// From this version, a group that does not exist is an error (KIP-1043). Earlier versions report
/// it with the state `Dead`.
const NOT_FOUND_VERSION: i16 = 6;

async fn handle(
    context: RequestContext,
    request: DescribeGroupsRequest,
    rights: Rights,
) -> Result<Reply, CloseReason> {
    let fails_for_unknown = context.version() >= NOT_FOUND_VERSION;
    let mut responses = Vec::new();
    for group_id in distinct(request.groups, String::clone) {
        let response = match rights.authorize(AclOperation::Describe, Resource::Group(&group_id)) {
            Ok(_) => context.broker.groups.describe(group_id.clone()).await,
            Err(denied) => PendingResponse::failed(denied.code()),
        };
        responses.push((group_id, response));
    }

    Ok(context.reply_later(async move {
        let mut groups = Vec::with_capacity(responses.len());
        for (group_id, response) in responses {
            let described = described(group_id, response.receive().await, fails_for_unknown);
            let is_requested =
                request.include_authorized_operations && described.error_code.is_ok();
            let authorized_operations =
                rights.authorized_operations(is_requested, Resource::Group(&described.group_id));
            groups.push(DescribedGroup { authorized_operations, ..described });
        }

        DescribeGroupsResponse { groups, ..Default::default() }
    }))
}

fn described(
    group_id: String,
    response: Result<Option<GroupDescription>, ErrorCode>,
    fails_for_unknown: bool,
) -> DescribedGroup {
    let mut described = DescribedGroup { group_id, ..Default::default() };
    match response {
        Ok(Some(group)) => {
            described.group_state = group.state.to_owned();
            described.protocol_type = group.protocol_type;
            described.protocol_data = group.protocol;
            let members = group.members.into_iter().map(|member| DescribedGroupMember {
                member_id: member.member_id,
                group_instance_id: member.instance_id,
                client_id: member.client_id,
                client_host: member.client_host,
                member_metadata: member.metadata,
                member_assignment: member.assignment,
            });
            described.members = members.collect();
        }
        Ok(None) => {
            described.group_state = "Dead".to_owned();
            if fails_for_unknown {
                described.error_code = ErrorCode::GROUP_ID_NOT_FOUND;
                described.error_message =
                    Some(format!("Group {:.249} not found.", described.group_id));
            }
        }
        Err(code) => described.error_code = code,
    }
    described
}

/// The response to a request that fails as a whole.
fn error_response(request: &DescribeGroupsRequest, code: ErrorCode) -> DescribeGroupsResponse {
    let groups = each(&request.groups, |group| DescribedGroup {
        group_id: group.clone(),
        error_code: code,
        ..Default::default()
    });
    DescribeGroupsResponse { groups, ..Default::default() }
}
