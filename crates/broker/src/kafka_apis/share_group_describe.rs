//! ShareGroupDescribe (key 77), version 1.
//!
//! All fields are supported.

use milena_protocol::ErrorCode;
use milena_protocol::messages::share_group_describe_response::DescribedGroup;
use milena_protocol::messages::{ShareGroupDescribeRequest, ShareGroupDescribeResponse};
use milena_security::acl::AclOperation;

use super::share_requests::check_group;
use super::{ApiRow, RequestContext, distinct, each, row};
use crate::authorizer::{Resource, Rights};
use crate::coordinator::group::share_members;

pub(super) const API: ApiRow =
    row!(ShareGroupDescribeRequest, 1..=1, waits, [rights], error_response);

async fn handle(
    context: &RequestContext,
    request: ShareGroupDescribeRequest,
    rights: Rights,
) -> ShareGroupDescribeResponse {
    let mut groups = Vec::new();
    for id in distinct(request.group_ids, String::clone) {
        let group =
            describe(context, &id, &rights).await.unwrap_or_else(|code| failed_group(&id, code));
        let is_requested = request.include_authorized_operations && group.error_code.is_ok();
        let authorized_operations =
            rights.authorized_operations(is_requested, Resource::Group(&id));
        groups.push(DescribedGroup { authorized_operations, ..group });
    }
    ShareGroupDescribeResponse { groups, ..Default::default() }
}

async fn describe(
    context: &RequestContext,
    id: &str,
    rights: &Rights,
) -> Result<DescribedGroup, ErrorCode> {
    rights.authorize(AclOperation::Describe, Resource::Group(id))?;
    check_group(context, id)?;

    let response = context
        .broker
        .groups
        .submit_to_share_group(id, |context, id| Ok(share_members::describe(context, id)));
    let group = response.await.receive().await?;

    // Members are assigned only topics to which they subscribe.
    for name in group.members.iter().flat_map(|member| &member.subscribed_topic_names) {
        rights.authorize(AclOperation::Describe, Resource::Topic(name))?;
    }
    Ok(group)
}

fn failed_group(id: &str, error_code: ErrorCode) -> DescribedGroup {
    DescribedGroup { group_id: id.to_owned(), error_code, ..Default::default() }
}

/// The response to a request that fails as a whole.
fn error_response(
    request: &ShareGroupDescribeRequest,
    code: ErrorCode,
) -> ShareGroupDescribeResponse {
    ShareGroupDescribeResponse {
        groups: each(&request.group_ids, |id| failed_group(id, code)),
        ..Default::default()
    }
}
