//! ShareAcknowledge (key 79), versions 1 and 2.
//!
//! All fields are supported.

use milena_protocol::messages::share_acknowledge_response::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareAcknowledgeTopicResponse,
};
use milena_protocol::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};

use super::leader_hints::LeaderHints;
use super::share_requests::{ShareSessionRequest, acknowledgements};
use super::{ApiRow, RequestContext, row};
use crate::authorizer::Rights;
use crate::network::{CloseReason, Reply};

pub(super) const API: ApiRow = row!(ShareAcknowledgeRequest, 1..=2, replies, [rights], error_code);

async fn handle(
    context: RequestContext,
    request: ShareAcknowledgeRequest,
    rights: Rights,
) -> Result<Reply, CloseReason> {
    let sender = request.group_id.zip(request.member_id);
    match ShareSessionRequest::begin(&context, rights, sender, request.share_session_epoch) {
        Ok(mut begun) => {
            begun.acknowledge(&context, acknowledgements!(request), request.is_renew_ack);
            Ok(Reply::Later(Box::pin(async move {
                context.reply(respond(&context, begun).await).map(Some)
            })))
        }
        Err(error_code) => context
            .reply(ShareAcknowledgeResponse { error_code, ..Default::default() })
            .map(Reply::from),
    }
}

async fn respond(
    context: &RequestContext,
    mut request: ShareSessionRequest,
) -> ShareAcknowledgeResponse {
    let results = request.wait_until_saved(context).await;

    let mut hints = LeaderHints::new(context);
    let responses = hints.by_topic(
        results,
        |code| [*code],
        |partition_index, error_code, leader| {
            let current_leader =
                LeaderIdAndEpoch { leader_id: leader.id, leader_epoch: leader.epoch };
            PartitionData { partition_index, error_code, error_message: None, current_leader }
        },
    );

    ShareAcknowledgeResponse {
        acquisition_lock_timeout_ms: request.lock_timeout_ms(),
        responses: responses
            .into_iter()
            .map(|(topic_id, partitions)| ShareAcknowledgeTopicResponse { topic_id, partitions })
            .collect(),
        node_endpoints: hints.endpoints(|node_id, at| NodeEndpoint {
            node_id,
            host: at.host,
            port: at.port,
            rack: at.rack,
        }),
        ..Default::default()
    }
}
