//! ConsumerGroupHeartbeat (key 68), versions 0 and 1.
//!
//! All fields are supported.

use std::sync::Arc;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use milena_security::acl::AclOperation;

use super::{ApiRow, RequestContext, row};
use crate::authorizer::{Resource, Rights};
use crate::coordinator::group::ConsumerHeartbeat;
use crate::network::{CloseReason, Reply};
use crate::tasks::random_uuid;

pub(super) const API: ApiRow =
    row!(ConsumerGroupHeartbeatRequest, 0..=1, replies, [Read on group, rights], error_code);

/// From this version, a member creates its own id (KIP-1082).
const OWN_MEMBER_ID_VERSION: i16 = 1;

async fn handle(
    context: RequestContext,
    mut request: ConsumerGroupHeartbeatRequest,
    rights: Rights,
) -> Result<Reply, CloseReason> {
    let mut topics = request.subscribed_topic_names.iter().flatten();
    if let Some(denied) = topics
        .find_map(|name| rights.authorize(AclOperation::Describe, Resource::Topic(name)).err())
    {
        let response = ConsumerGroupHeartbeatResponse {
            error_code: denied.code(),
            error_message: Some(denied.to_string()),
            ..Default::default()
        };
        return context.reply(response).map(Reply::from);
    }

    // A member joins with the epoch 0. A static member leaves temporarily with -2.
    let lacks_id = matches!(request.member_epoch, 0 | -2) && request.member_id.is_empty();
    if context.version() < OWN_MEMBER_ID_VERSION && lacks_id {
        request.member_id = random_uuid().to_string();
    }

    if let Some(recorder) = context.recorder() {
        let must_leave = request.member_epoch >= 0 && request.instance_id.is_none();
        let timeout = context.broker.config.groups.consumer.session_timeout.value;
        recorder.record_member(&request.group_id, &request.member_id, Some(timeout), must_leave);
    }

    let heartbeat = ConsumerHeartbeat {
        request,
        client_id: context.head.client_id.clone().unwrap_or_default(),
        client_host: format!("/{}", context.session.address.ip()),
        may_describe: Arc::new(move |topic| rights.can_describe_topic(topic)),
    };
    let pending_response = context.broker.groups.consumer_heartbeat(heartbeat).await;
    Ok(context.reply_later(async move {
        pending_response.receive().await.unwrap_or_else(coordinator_error)
    }))
}

fn coordinator_error(error_code: ErrorCode) -> ConsumerGroupHeartbeatResponse {
    match error_code {
        ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE => {
            ConsumerGroupHeartbeatResponse {
                error_code: ErrorCode::UNKNOWN_SERVER_ERROR,
                error_message: Some(
                    "The group's records exceed max.message.bytes of __consumer_offsets."
                        .to_owned(),
                ),
                ..Default::default()
            }
        }
        _ => ConsumerGroupHeartbeatResponse { error_code, ..Default::default() },
    }
}
