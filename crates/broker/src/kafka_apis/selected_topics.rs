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
    let is_it = |name: &str, id: Uuid| name == topic || Some(id) == topic_id;
    any_topic(context.api, context.version(), &mut body.clone(), &is_it).unwrap_or(false)
}

fn any_topic(
    api: ApiKey,
    version: i16,
    body: &mut Decoder,
    is_it: &dyn Fn(&str, Uuid) -> bool,
) -> Result<bool, DecodeError> {
    Ok(match api {
        ApiKey::Produce => ProduceRequest::decode(body, version)?
            .topic_data
            .iter()
            .any(|t| is_it(&t.name, t.topic_id)),
        ApiKey::Fetch => {
            FetchRequest::decode(body, version)?.topics.iter().any(|t| is_it(&t.topic, t.topic_id))
        }
        ApiKey::ListOffsets => ListOffsetsRequest::decode(body, version)?
            .topics
            .iter()
            .any(|t| is_it(&t.name, Uuid::ZERO)),
        // No list means all topics.
        ApiKey::Metadata => MetadataRequest::decode(body, version)?.topics.is_none_or(|topics| {
            topics.iter().any(|t| is_it(t.name.as_deref().unwrap_or_default(), t.topic_id))
        }),
        ApiKey::OffsetCommit => OffsetCommitRequest::decode(body, version)?
            .topics
            .iter()
            .any(|t| is_it(&t.name, t.topic_id)),
        ApiKey::TxnOffsetCommit => TxnOffsetCommitRequest::decode(body, version)?
            .topics
            .iter()
            .any(|t| is_it(&t.name, t.topic_id)),
        _ => false,
    })
}
