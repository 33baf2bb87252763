//! ConsumerGroupDescribe (key 69), versions 0 and 1.
//!
//! All fields are supported.

use milena_protocol::ErrorCode;
use milena_protocol::messages::consumer_group_describe_response::DescribedGroup;
use milena_protocol::messages::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse};
use milena_security::acl::AclOperation;

use super::{ApiRow, RequestContext, distinct, each, row};
use crate::authorizer::{Resource, Rights};
use crate::coordinator::runtime::PendingResponse;
use crate::network::{CloseReason, Reply};

pub(super) const API: ApiRow =
    row!(ConsumerGroupDescribeRequest, 0..=1, replies, [rights], error_response);

async fn handle(
    context: RequestContext,
    request: ConsumerGroupDescribeRequest,
    rights: Rights,
) -> Result<Reply, CloseReason> {
    let mut responses = Vec::new();
    for group_id in distinct(request.group_ids, String::clone) {
        let response = match rights.authorize(AclOperation::Describe, Resource::Group(&group_id)) {
            Ok(_) => context.broker.groups.describe_consumer_group(group_id.clone()).await,
            Err(denied) => PendingResponse::failed(denied.code()),
        };
        responses.push((group_id, response));
    }

    let principal = context.session.principal.clone();
    Ok(context.reply_later(async move {
        let mut groups = Vec::with_capacity(responses.len());
        for (group_id, response) in responses {
            let mut group =
                response.receive().await.unwrap_or_else(|code| failed_group(group_id, code));

            let is_denied = |name: &String| {
                rights.authorize(AclOperation::Describe, Resource::Topic(name)).is_err()
            };
            if topics_of(&group).any(is_denied) {
                group = failed_group(group.group_id, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
                group.error_message = Some(format!(
                    "{principal} lacks the DESCRIBE permission on a topic of the group."
                ));
            }

            let is_requested = request.include_authorized_operations && group.error_code.is_ok();
            group.authorized_operations =
                rights.authorized_operations(is_requested, Resource::Group(&group.group_id));
            groups.push(group);
        }

        ConsumerGroupDescribeResponse { groups, ..Default::default() }
    }))
}

/// Returns the names of all topics that a description reveals.
fn topics_of(group: &DescribedGroup) -> impl Iterator<Item = &String> {
    group.members.iter().flat_map(|member| {
        let assigned = member
            .assignment
            .topic_partitions
            .iter()
            .chain(&member.target_assignment.topic_partitions);
        assigned.map(|topic| &topic.topic_name).chain(&member.subscribed_topic_names)
    })
}

fn failed_group(group_id: String, error_code: ErrorCode) -> DescribedGroup {
    DescribedGroup { group_id, error_code, ..Default::default() }
}

/// The response to a request that fails as a whole.
fn error_response(
    request: &ConsumerGroupDescribeRequest,
    code: ErrorCode,
) -> ConsumerGroupDescribeResponse {
    let groups = each(&request.group_ids, |group_id| failed_group(group_id.clone(), code));
    ConsumerGroupDescribeResponse { groups, ..Default::default() }
}
