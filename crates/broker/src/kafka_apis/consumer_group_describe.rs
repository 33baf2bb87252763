//! ConsumerGroupDescribe (key 69), versions 0 and 1.
//!
//! Served: everything.

use milena_protocol::messages::consumer_group_describe_response::DescribedGroup;
use milena_protocol::messages::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse};
use milena_protocol::{ErrorCode, VersionRange};

use super::{ALL_GROUP_OPERATIONS, RequestContext, distinct, each};
use crate::network::{CloseReason, Reply};

pub(super) const VERSIONS: VersionRange = VersionRange::new(0, 1);

pub(super) async fn handle(
    request: ConsumerGroupDescribeRequest,
    context: RequestContext,
) -> Result<Reply, CloseReason> {
    let mut answers = Vec::new();
    for group_id in distinct(request.group_ids, String::clone) {
        answers.push((group_id.clone(), context.node.groups.describe_consumer_group(group_id).await));
    }
    Ok(context.reply_later(async move {
        let mut groups = Vec::with_capacity(answers.len());
        for (group_id, answer) in answers {
            let mut group = answer.receive().await.unwrap_or_else(|code| failed_group(group_id, code));
            if request.include_authorized_operations && group.error_code.is_ok() {
                group.authorized_operations = ALL_GROUP_OPERATIONS;
            }
            groups.push(group);
        }
        ConsumerGroupDescribeResponse { groups, ..Default::default() }
    }))
}

fn failed_group(group_id: String, error_code: ErrorCode) -> DescribedGroup {
    DescribedGroup { group_id, error_code, ..Default::default() }
}

/// The answer to a request that fails as a whole.
pub(super) fn error_response(
    request: &ConsumerGroupDescribeRequest,
    code: ErrorCode,
) -> ConsumerGroupDescribeResponse {
    let groups = each(&request.group_ids, |group_id| failed_group(group_id.clone(), code));
    ConsumerGroupDescribeResponse { groups, ..Default::default() }
}
