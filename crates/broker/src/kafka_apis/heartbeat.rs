//! Heartbeat (key 12), versions 0 to 4.
//!
//! All fields are supported.

use milena_protocol::messages::{HeartbeatRequest, HeartbeatResponse};
use milena_protocol::{ErrorCode, VersionRange};

use super::RequestContext;
use crate::coordinator::group::MemberInGeneration;
use crate::network::{CloseReason, Reply};

pub(super) const VERSIONS: VersionRange = VersionRange::new(0, 4);

pub(super) async fn handle(request: HeartbeatRequest, context: RequestContext) -> Result<Reply, CloseReason> {
    let member = MemberInGeneration {
        group_id: request.group_id,
        member_id: request.member_id,
        instance_id: request.group_instance_id,
        generation: request.generation_id,
        supports_member_epochs: false,
    };
    let answer = context.broker.groups.heartbeat(member).await;
    Ok(context.reply_later(async move {
        let error_code = answer.receive().await.err().unwrap_or(ErrorCode::NONE);
        HeartbeatResponse { error_code, ..Default::default() }
    }))
}
