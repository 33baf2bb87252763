//! Finds the topics of a request, for an [`Intercept`](crate::Intercept) that selects a topic.

use milena_protocol::messages::{
    FetchRequest, ListOffsetsRequest, MetadataRequest, OffsetCommitRequest, ProduceRequest,
    TxnOffsetCommitRequest,
};
use milena_protocol::{ApiKey, DecodeError, Decoder, Message, Uuid};

use super::RequestContext;

/// The APIs for which an intercept can select a topic.
pub(crate) const APIS_WITH_TOPICS: [ApiKey; 6] = [
    ApiKey::Produce,
    ApiKey::Fetch,
    ApiKey::ListOffsets,
    ApiKey::Metadata,
    ApiKey::OffsetCommit,
    ApiKey::TxnOffsetCommit,
];

/// Whether a request names a topic, by name or by id. False for a malformed request, which its
/// handler reports.
pub(super) fn names_topic(context: &RequestContext, body: &Decoder, topic: &str) -> bool {
    let topic_id = context.broker.metadata_cache.load().topic(topic).map(|topic| topic.id);
    let is_selected = |name: &str, id: Uuid| name == topic || Some(id) == topic_id;
    any_topic(context.api, context.version(), &mut body.clone(), &is_selected).unwrap_or(false)
}

fn any_topic(
    api: ApiKey,
    version: i16,
    body: &mut Decoder,
    is_selected: &dyn Fn(&str, Uuid) -> bool,
) -> Result<bool, DecodeError> {
    Ok(match api {
        ApiKey::Produce => {
            let topics = ProduceRequest::decode(body, version)?.topic_data;
            topics.iter().any(|topic| is_selected(&topic.name, topic.topic_id))
        }
        ApiKey::Fetch => {
            let topics = FetchRequest::decode(body, version)?.topics;
            topics.iter().any(|topic| is_selected(&topic.topic, topic.topic_id))
        }
        ApiKey::ListOffsets => {
            let topics = ListOffsetsRequest::decode(body, version)?.topics;
            topics.iter().any(|topic| is_selected(&topic.name, Uuid::ZERO))
        }
        ApiKey::Metadata => match MetadataRequest::decode(body, version)?.topics {
            Some(topics) => topics.iter().any(|topic| {
                is_selected(topic.name.as_deref().unwrap_or_default(), topic.topic_id)
            }),
            // No list means all topics.
            None => true,
        },
        ApiKey::OffsetCommit => {
            let topics = OffsetCommitRequest::decode(body, version)?.topics;
            topics.iter().any(|topic| is_selected(&topic.name, topic.topic_id))
        }
        ApiKey::TxnOffsetCommit => {
            let topics = TxnOffsetCommitRequest::decode(body, version)?.topics;
            topics.iter().any(|topic| is_selected(&topic.name, topic.topic_id))
        }
        _ => false,
    })
}
