//! DeleteShareGroupOffsets (key 92), version 0.
//!
//! All fields are supported. A topic in which the group has no offsets gets
//! UNKNOWN_TOPIC_OR_PARTITION, as in Kafka.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse,
    DeleteShareGroupOffsetsResponseTopic as TopicResult,
};
use milena_security::acl::AclOperation;

use super::share_requests::{authorized_topic_id, check_group, missing_as_error};
use super::{ApiRow, RequestContext, each, row};
use crate::authorizer::Rights;
use crate::coordinator::group::share_state;
use crate::node::share_groups::apply_state_change;

pub(super) const API: ApiRow =
    row!(DeleteShareGroupOffsetsRequest, 0..=0, waits, [Delete on group, rights], error_code);

async fn handle(
    context: &RequestContext,
    request: DeleteShareGroupOffsetsRequest,
    rights: Rights,
) -> DeleteShareGroupOffsetsResponse {
    match delete(context, &request, &rights).await {
        Ok(responses) => DeleteShareGroupOffsetsResponse { responses, ..Default::default() },
        Err(error_code) => DeleteShareGroupOffsetsResponse { error_code, ..Default::default() },
    }
}

async fn delete(
    context: &RequestContext,
    request: &DeleteShareGroupOffsetsRequest,
    rights: &Rights,
) -> Result<Vec<TopicResult>, ErrorCode> {
    check_group(context, &request.group_id)?;

    let topics = each(&request.topics, |topic| {
        let id = authorized_topic_id(context, rights, AclOperation::Read, &topic.topic_name);
        (topic.topic_name.clone(), id)
    });
    let allowed =
        topics.iter().filter(|(_, id)| id.is_ok()).map(|(name, _)| name.clone()).collect();

    let begun =
        context.broker.groups.submit_to_share_group(&request.group_id, move |context, id| {
            share_state::begin_delete(context, id, Some(&allowed))
        });
    let change = begun.await.receive().await?;

    let results = each(&topics, |(name, id)| TopicResult {
        topic_name: name.clone(),
        topic_id: id.unwrap_or_default(),
        // A deletion covers a whole topic, so partition 0 stands for all of them.
        error_code: missing_as_error(id.map(|id| change.deleted.contains(&(id, 0)))),
        error_message: None,
    });

    apply_state_change(&context.broker, &request.group_id, change).await?;
    Ok(results)
}
