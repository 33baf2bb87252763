//! DeleteTopics (key 20), versions 1 to 6. Handled by the controller.
//!
//! Topics are identified by name, and also by id from version 6. The log directories are renamed
//! before the response, so that a topic with the same name can be created at once. A topic that the
//! request contains more than once is not deleted, and has one result.

use std::collections::BTreeMap;

use milena_protocol::messages::{
    DeletableTopicResult, DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse,
};
use milena_protocol::{ErrorCode, Uuid};
use milena_security::acl::AclOperation;

use super::{ApiRow, RequestContext, each, row, timeout};
use crate::authorizer::{Resource, Rights};
use crate::control_plane::controller::{ControllerError, TopicSelector, refuse};

pub(super) const API: ApiRow = row!(DeleteTopicsRequest, 1..=6, waits, [rights], error_response);

/// A topic as in the request: by name or by id.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct NamedTopic {
    name: Option<String>,
    id: Uuid,
}

impl NamedTopic {
    fn by_name(name: String) -> Self {
        Self { name: Some(name), id: Uuid::ZERO }
    }
}

async fn handle(
    context: &RequestContext,
    request: DeleteTopicsRequest,
    rights: Rights,
) -> DeleteTopicsResponse {
    let by_name = request.topic_names.into_iter().map(NamedTopic::by_name);
    let by_either =
        request.topics.into_iter().map(|topic| NamedTopic { name: topic.name, id: topic.topic_id });
    let mut responses = Vec::new();
    let mut wanted = Vec::new();
    for requested in by_name.chain(by_either) {
        match selector(context, &requested) {
            Ok(selector) => wanted.push((requested, selector)),
            Err(error) => responses.push(to_response(requested, Err(error))),
        }
    }
    reject_repeated(context, &mut wanted, &mut responses);

    // Kafka's controller looks the topics up before the permissions are checked, so a request with
    // a timeout of 0 fails before it is authorized.
    wanted.retain(|(requested, selector)| {
        let (name, error) = if request.timeout_ms <= 0 {
            (None, refuse(ErrorCode::REQUEST_TIMED_OUT, "The timeout must be more than 0."))
        } else if let Err(error) = admit(context, &rights, selector) {
            (visible_name(context, &rights, requested.id), Err(error))
        } else {
            return true;
        };
        let topic = NamedTopic { name: name.or(requested.name.clone()), id: requested.id };
        responses.push(to_response(topic, error));
        false
    });

    let (requested, selectors): (Vec<_>, Vec<_>) = wanted.into_iter().unzip();
    let topics =
        each(&requested, |topic| DeleteTopicState { name: topic.name.clone(), topic_id: topic.id });
    let accepted =
        DeleteTopicsRequest { topics, topic_names: Vec::new(), timeout_ms: request.timeout_ms };

    if let Some(forwarded) = context.forward(&accepted, error_response).await {
        responses.extend(forwarded.responses);
    } else {
        let results =
            context.broker.controller.delete_topics(selectors, timeout(request.timeout_ms)).await;
        responses.extend(
            requested
                .into_iter()
                .zip(results)
                .map(|(requested, result)| to_response(requested, result)),
        );
    }

    DeleteTopicsResponse { responses, ..Default::default() }
}

/// Rejects topics that the request contains more than once. That is a mistake of the client, and a
/// deletion cannot be undone (Kafka: `ControllerApis.deleteTopics`).
fn reject_repeated(
    context: &RequestContext,
    wanted: &mut Vec<(NamedTopic, TopicSelector)>,
    responses: &mut Vec<DeletableTopicResult>,
) {
    let snapshot = context.broker.metadata_cache.snapshot();
    // The request may contain a topic once by name and once by id.
    let identify = |requested: &NamedTopic| match snapshot.topic_by_id(requested.id) {
        Some(topic) => NamedTopic::by_name(topic.name.to_string()),
        None => requested.clone(),
    };

    let mut times: BTreeMap<NamedTopic, usize> = BTreeMap::new();
    for (requested, _) in &*wanted {
        *times.entry(identify(requested)).or_default() += 1;
    }
    times.retain(|_, times| *times > 1);
    if times.is_empty() {
        return;
    }

    let mut rejected = BTreeMap::new();
    wanted.retain(|(requested, _)| {
        let topic = identify(requested);
        let is_repeated = times.contains_key(&topic);
        if is_repeated {
            rejected.entry(topic).or_insert_with(|| requested.clone());
        }
        !is_repeated
    });

    let message = "The request names the topic more than once.".to_owned();
    let error = ControllerError { code: ErrorCode::INVALID_REQUEST, message };
    responses
        .extend(rejected.into_values().map(|requested| to_response(requested, Err(error.clone()))));
}

/// Checks the client's permission to delete the topic, and its quota.
fn admit(
    context: &RequestContext,
    rights: &Rights,
    selector: &TopicSelector,
) -> Result<(), ControllerError> {
    // Use the saved state, because the controller may know a topic id that the metadata cache does
    // not have yet.
    let state = context.broker.registry.cluster_state();
    let name = match selector {
        TopicSelector::Name(name) => name,
        TopicSelector::Id(id) => {
            let Some((name, _)) = state.topic_by_id(*id) else {
                return refuse(
                    ErrorCode::UNKNOWN_TOPIC_ID,
                    "This server does not host this topic ID.",
                );
            };
            if rights.authorize(AclOperation::Describe, Resource::Topic(name)).is_err() {
                return refuse(
                    ErrorCode::TOPIC_AUTHORIZATION_FAILED,
                    "Topic authorization failed.",
                );
            }
            name
        }
    };

    if !state.topics.contains_key(name) && rights.can_describe_topic(name) {
        return refuse(
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            "This server does not host this topic-partition.",
        );
    }

    rights.authorize(AclOperation::Delete, Resource::Topic(name))?;
    context.record_mutations(state.topics.get(name).map_or(0, |topic| topic.partitions.len()))
}

/// Returns the name of the topic with this id, if the client may describe it.
fn visible_name(context: &RequestContext, rights: &Rights, id: Uuid) -> Option<String> {
    let name = context.topic_name(id).ok()?;
    rights.can_describe_topic(&name).then(|| name.to_string())
}

fn selector(
    context: &RequestContext,
    requested: &NamedTopic,
) -> Result<TopicSelector, ControllerError> {
    if !context.broker.config.delete_topics {
        return refuse(
            ErrorCode::TOPIC_DELETION_DISABLED,
            "Topic deletion is disabled: set delete.topic.enable=true on the broker.",
        );
    }

    match (&requested.name, &requested.id) {
        (Some(name), id) if id.is_zero() => Ok(TopicSelector::Name(name.clone())),
        (None, id) if !id.is_zero() => Ok(TopicSelector::Id(*id)),
        (None, _) => {
            refuse(ErrorCode::INVALID_REQUEST, "Neither topic name nor id were specified.")
        }
        (Some(_), _) => {
            refuse(ErrorCode::INVALID_REQUEST, "You may not specify both topic name and topic id.")
        }
    }
}

fn to_response(
    NamedTopic { name, id }: NamedTopic,
    result: Result<(String, Uuid), ControllerError>,
) -> DeletableTopicResult {
    match result {
        Ok((name, topic_id)) => {
            DeletableTopicResult { name: Some(name), topic_id, ..Default::default() }
        }
        Err(error) => DeletableTopicResult {
            name,
            topic_id: id,
            error_code: error.code,
            error_message: Some(error.message),
        },
    }
}

/// Creates the response with the same error for all parts of the request.
fn error_response(request: &DeleteTopicsRequest, code: ErrorCode) -> DeleteTopicsResponse {
    let by_name = request.topic_names.iter().map(|name| (Some(name.clone()), Uuid::ZERO));
    let by_either = request.topics.iter().map(|topic| (topic.name.clone(), topic.topic_id));
    let responses = by_name.chain(by_either).map(|(name, topic_id)| DeletableTopicResult {
        name,
        topic_id,
        error_code: code,
        ..Default::default()
    });
    DeleteTopicsResponse { responses: responses.collect(), ..Default::default() }
}
