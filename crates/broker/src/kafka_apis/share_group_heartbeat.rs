//! ShareGroupHeartbeat (key 76), version 1.
//!
//! All fields are supported.

use std::sync::Arc;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use milena_security::acl::AclOperation;

use super::share_requests::is_valid_member_id;
use super::{ApiRow, RequestContext, row};
use crate::authorizer::{Resource, Rights};
use crate::coordinator::group::{ShareHeartbeat, share_members};
use crate::node::share_groups::apply_state_change;

pub(super) const API: ApiRow =
    row!(ShareGroupHeartbeatRequest, 1..=1, waits, [Read on group, rights], error_code);

async fn handle(
    context: &RequestContext,
    request: ShareGroupHeartbeatRequest,
    rights: Rights,
) -> ShareGroupHeartbeatResponse {
    let failed = |error_code, error_message| ShareGroupHeartbeatResponse {
        error_code,
        error_message,
        ..Default::default()
    };

    if let Err(code) = context.broker.shares.check_enabled() {
        return failed(code, None);
    }
    if !is_valid_member_id(&request.member_id) {
        return failed(
            ErrorCode::INVALID_REQUEST,
            Some("MemberId must have 1 to 36 characters.".to_owned()),
        );
    }
    for name in request.subscribed_topic_names.iter().flatten() {
        if let Err(denied) = rights.authorize(AclOperation::Describe, Resource::Topic(name)) {
            return failed(denied.code(), Some(denied.to_string()));
        }
    }

    submit(context, request).await.unwrap_or_else(|code| failed(code, None))
}

async fn submit(
    context: &RequestContext,
    request: ShareGroupHeartbeatRequest,
) -> Result<ShareGroupHeartbeatResponse, ErrorCode> {
    let broker = Arc::clone(&context.broker);
    let group_id = request.group_id.clone();

    let client_id = context.head.client_id.clone().unwrap_or_default();
    let heartbeat = ShareHeartbeat {
        request,
        client_id,
        client_host: format!("/{}", context.session.address.ip()),
    };
    let pending_response = broker.groups.submit_to_share_group(&group_id, move |context, _| {
        Ok(share_members::heartbeat(context, &heartbeat))
    });
    let (response, change) = pending_response.await.receive().await?;

    // Initialize the state in the background, so that the response does not wait for the share
    // coordinators.
    if let Some(change) = change {
        context.broker.request_tasks.spawn(async move {
            let _repeated_by_next_heartbeat = apply_state_change(&broker, &group_id, change).await;
        });
    }
    Ok(response)
}
