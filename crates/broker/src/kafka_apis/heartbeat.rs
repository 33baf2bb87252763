//! Heartbeat (key 12), versions 0 to 4.
//!
//! All fields are supported.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{HeartbeatRequest, HeartbeatResponse};

use super::{ApiRow, RequestContext, row};
use crate::coordinator::group::MemberInGeneration;
use crate::network::{CloseReason, Reply};

pub(super) const API: ApiRow = row!(HeartbeatRequest, 0..=4, replies, [Read on group], error_code);

async fn handle(context: RequestContext, request: HeartbeatRequest) -> Result<Reply, CloseReason> {
    let member = MemberInGeneration {
        group_id: request.group_id,
        member_id: request.member_id,
        instance_id: request.group_instance_id,
        generation: request.generation_id,
        supports_member_epochs: false,
    };

    if let Some(recorder) = context.recorder() {
        let must_leave = member.instance_id.is_none();
        recorder.record_member(&member.group_id, &member.member_id, None, must_leave);
    }

    let response = context.broker.groups.heartbeat(member).await;
    Ok(context.reply_later(async move {
        let error_code = response.receive().await.err().unwrap_or(ErrorCode::NONE);
        HeartbeatResponse { error_code, ..Default::default() }
    }))
}
