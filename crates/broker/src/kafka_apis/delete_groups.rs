//! DeleteGroups (key 42), versions 0 to 3.
//!
//! All fields are supported.

use std::sync::Arc;

use milena_protocol::ErrorCode;
use milena_protocol::messages::delete_groups_response::DeletableGroupResult;
use milena_protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse};
use milena_security::acl::AclOperation;

use super::{ApiRow, RequestContext, distinct, each, row};
use crate::authorizer::{Resource, Rights};
use crate::coordinator::runtime::PendingResponse;
use crate::network::{CloseReason, Reply};
use crate::node::share_groups::delete_share_group;

pub(super) const API: ApiRow = row!(DeleteGroupsRequest, 0..=3, replies, [rights], error_response);

async fn handle(
    context: RequestContext,
    request: DeleteGroupsRequest,
    rights: Rights,
) -> Result<Reply, CloseReason> {
    let mut responses = Vec::new();
    for group_id in distinct(request.groups_names, String::clone) {
        let response = match rights.authorize(AclOperation::Delete, Resource::Group(&group_id)) {
            Ok(_) => context.broker.groups.delete(group_id.clone()).await,
            Err(denied) => PendingResponse::failed(denied.code()),
        };
        responses.push((group_id, response));
    }

    let broker = Arc::clone(&context.broker);
    Ok(context.reply_later(async move {
        let mut results = Vec::with_capacity(responses.len());
        for (group_id, response) in responses {
            let deleted = match response.receive().await {
                // `GroupCoordinator::delete` does not find share groups, so try that type next.
                Err(ErrorCode::GROUP_ID_NOT_FOUND) => delete_share_group(&broker, &group_id).await,
                deleted => deleted,
            };
            let error_code = deleted.err().unwrap_or(ErrorCode::NONE);
            results.push(DeletableGroupResult { group_id, error_code, ..Default::default() });
        }

        DeleteGroupsResponse { results, ..Default::default() }
    }))
}

/// The response to a request that fails as a whole.
fn error_response(request: &DeleteGroupsRequest, code: ErrorCode) -> DeleteGroupsResponse {
    let results = each(&request.groups_names, |group| DeletableGroupResult {
        group_id: group.clone(),
        error_code: code,
        ..Default::default()
    });
    DeleteGroupsResponse { results, ..Default::default() }
}
