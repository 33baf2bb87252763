//! SyncGroup (key 14), versions 0 to 5.
//!
//! All fields are supported.

use milena_protocol::messages::{SyncGroupRequest, SyncGroupResponse};

use super::{ApiRow, RequestContext, row};
use crate::coordinator::group::SyncGroup;
use crate::network::{CloseReason, Reply};

pub(super) const API: ApiRow = row!(SyncGroupRequest, 0..=5, replies, [Read on group], error_code);

async fn handle(context: RequestContext, request: SyncGroupRequest) -> Result<Reply, CloseReason> {
    // Before version 5, the request has no protocol type and name.
    let named = |name: Option<String>| name.filter(|_| context.version() >= 5);
    let sync = SyncGroup {
        group_id: request.group_id,
        member_id: request.member_id,
        instance_id: request.group_instance_id,
        generation: request.generation_id,
        protocol_type: named(request.protocol_type),
        protocol: named(request.protocol_name),
        assignments: request
            .assignments
            .into_iter()
            .map(|given| (given.member_id, given.assignment))
            .collect(),
    };
    let response = context.broker.groups.sync(sync).await;
    Ok(context.reply_later(async move {
        match response.receive().await {
            Ok(synced) => SyncGroupResponse {
                protocol_type: synced.protocol_type,
                protocol_name: synced.protocol,
                assignment: synced.assignment,
                ..Default::default()
            },
            Err(error_code) => SyncGroupResponse { error_code, ..Default::default() },
        }
    }))
}
