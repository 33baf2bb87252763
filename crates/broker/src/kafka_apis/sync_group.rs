//! SyncGroup (key 14), versions 0 to 5.
//!
//! All fields are supported.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{SyncGroupRequest, SyncGroupResponse};

use super::{ApiRow, RequestContext, row};
use crate::coordinator::group::SyncGroup;
use crate::network::{CloseReason, Reply};

pub(super) const API: ApiRow = row!(SyncGroupRequest, 0..=5, replies, [Read on group], error_code);

async fn handle(context: RequestContext, request: SyncGroupRequest) -> Result<Reply, CloseReason> {
    // From version 5, the request must have the protocol's type and name.
    if context.version() >= 5
        && (request.protocol_type.is_none() || request.protocol_name.is_none())
    {
        let error_code = ErrorCode::INCONSISTENT_GROUP_PROTOCOL;
        return context
            .reply(SyncGroupResponse { error_code, ..Default::default() })
            .map(Reply::from);
    }

    let sync = SyncGroup {
        group_id: request.group_id,
        member_id: request.member_id,
        instance_id: request.group_instance_id,
        generation: request.generation_id,
        protocol_type: request.protocol_type,
        protocol: request.protocol_name,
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
