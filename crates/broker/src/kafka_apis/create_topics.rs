//! CreateTopics (key 19), versions 2 to 7. Handled by the controller.
//!
//! Before the response is sent, each partition has a leader, and all live brokers have the topic in
//! their metadata caches.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    CreatableTopic, CreatableTopicConfigs, CreatableTopicResult, CreateTopicsRequest,
    CreateTopicsResponse,
};
use milena_security::acl::AclOperation;

use super::config_helper::ConfigHelper;
use super::{ApiRow, RequestContext, distinct, each, repeated, repeated_topic, row, timeout};
use crate::authorizer::{Resource, Rights};
use crate::control_plane::controller::{ControllerError, CreateTopic, CreatedTopic};
use crate::tasks::random_uuid;

pub(super) const API: ApiRow = row!(CreateTopicsRequest, 2..=7, waits, [rights], error_response);

async fn handle(
    context: &RequestContext,
    request: CreateTopicsRequest,
    rights: Rights,
) -> CreateTopicsResponse {
    let repeated = repeated(request.topics.iter().map(|topic| &topic.name));
    let check = |topic: &CreatableTopic| {
        if repeated.contains(&topic.name) {
            return Err(repeated_topic(&topic.name));
        }
        rights.authorize_creation(&topic.name)?;

        let mutations = if request.validate_only { 0 } else { new_partitions(context, topic) };
        context.record_mutations(mutations)
    };

    let mut accepted = Vec::new();
    let mut rejected = Vec::new();
    for topic in distinct(request.topics.clone(), |topic| topic.name.clone()) {
        match check(&topic) {
            Ok(()) => accepted.push(topic),
            Err(error) => rejected.push(refused(topic.name, error)),
        }
    }

    let created = create(context, CreateTopicsRequest { topics: accepted, ..request }).await;
    let visible = created.into_iter().map(|topic| hide_settings(&rights, topic));
    CreateTopicsResponse { topics: visible.chain(rejected).collect(), ..Default::default() }
}

async fn create(
    context: &RequestContext,
    request: CreateTopicsRequest,
) -> Vec<CreatableTopicResult> {
    if let Some(response) =
        context.forward_in_time(&request, request.timeout_ms, error_response).await
    {
        return response.topics;
    }

    let names = each(&request.topics, |topic| topic.name.clone());
    let topics = request.topics.into_iter().map(wanted).collect();
    let wait = timeout(request.timeout_ms);
    let results =
        context.broker.controller.create_topics(topics, request.validate_only, wait).await;

    let helper = ConfigHelper::new(&context.broker);
    names
        .into_iter()
        .zip(results)
        .map(|(name, result)| to_response(&helper, name, result))
        .collect()
}

/// Removes the settings of a new topic from its result, unless the client may describe them.
fn hide_settings(rights: &Rights, topic: CreatableTopicResult) -> CreatableTopicResult {
    if !topic.error_code.is_ok()
        || rights.allows(AclOperation::DescribeConfigs, Resource::Topic(&topic.name))
    {
        return topic;
    }

    CreatableTopicResult {
        name: topic.name,
        topic_id: topic.topic_id,
        error_message: None,
        topic_config_error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ..Default::default()
    }
}

/// The number of partitions that count against the client's quota for controller mutations.
fn new_partitions(context: &RequestContext, topic: &CreatableTopic) -> usize {
    if context.broker.metadata_cache.load().topic(&topic.name).is_some() {
        return 0;
    }

    match (topic.assignments.len(), topic.num_partitions) {
        (0, -1) => context.broker.config.num_partitions as usize,
        (0, count) => count.try_into().unwrap_or(0),
        (assigned, _) => assigned,
    }
}

fn wanted(topic: CreatableTopic) -> CreateTopic {
    CreateTopic {
        name: topic.name,
        id: random_uuid(),
        num_partitions: topic.num_partitions,
        replication_factor: topic.replication_factor,
        assignments: topic
            .assignments
            .into_iter()
            .map(|a| (a.partition_index, a.broker_ids))
            .collect(),
        configs: topic.configs.into_iter().map(|config| (config.name, config.value)).collect(),
    }
}

fn to_response(
    helper: &ConfigHelper<'_>,
    name: String,
    result: Result<CreatedTopic, ControllerError>,
) -> CreatableTopicResult {
    let created = match result {
        Ok(created) => created,
        Err(error) => return refused(name, error),
    };

    let configs = helper.topic(&created.configs).into_iter().map(|config| CreatableTopicConfigs {
        name: config.name,
        value: config.value,
        read_only: false,
        config_source: config.config_source,
        is_sensitive: false,
    });
    CreatableTopicResult {
        name,
        topic_id: created.id,
        error_message: None,
        num_partitions: created.num_partitions,
        replication_factor: created.replication_factor,
        configs: Some(configs.collect()),
        ..Default::default()
    }
}

fn refused(name: String, error: ControllerError) -> CreatableTopicResult {
    let error_message = Some(error.message);
    CreatableTopicResult { name, error_code: error.code, error_message, ..Default::default() }
}

/// Creates the response with the same error for all parts of the request.
fn error_response(request: &CreateTopicsRequest, code: ErrorCode) -> CreateTopicsResponse {
    let topics = each(&request.topics, |topic| CreatableTopicResult {
        name: topic.name.clone(),
        error_code: code,
        ..Default::default()
    });
    CreateTopicsResponse { topics, ..Default::default() }
}
