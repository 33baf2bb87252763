//! CreatePartitions (key 37), versions 0 to 3. Handled by the controller.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
    CreatePartitionsTopicResult,
};
use milena_security::acl::AclOperation;

use super::{
    ApiRow, RequestContext, distinct, each, error_fields, repeated, repeated_topic, row, timeout,
};
use crate::authorizer::{Resource, Rights};
use crate::control_plane::controller::{ControllerError, CreatePartitions};

pub(super) const API: ApiRow =
    row!(CreatePartitionsRequest, 0..=3, waits, [rights], error_response);

async fn handle(
    context: &RequestContext,
    request: CreatePartitionsRequest,
    rights: Rights,
) -> CreatePartitionsResponse {
    let repeated = repeated(request.topics.iter().map(|topic| &topic.name));
    let check = |CreatePartitionsTopic { name, count, .. }: &CreatePartitionsTopic| {
        if repeated.contains(name) {
            return Err(repeated_topic(name));
        }
        rights.authorize(AclOperation::Alter, Resource::Topic(name))?;

        let current =
            context.broker.metadata_cache.load().topic(name).map(|topic| topic.partitions().len());
        let added = match (current, usize::try_from(*count)) {
            (Some(current), Ok(count)) if !request.validate_only => count.saturating_sub(current),
            _ => 0,
        };
        context.record_mutations(added)
    };

    let mut accepted = Vec::new();
    let mut rejected = Vec::new();
    for topic in distinct(request.topics.clone(), |topic| topic.name.clone()) {
        match check(&topic) {
            Ok(()) => accepted.push(topic),
            error => rejected.push(to_response(topic.name, &error)),
        }
    }

    let mut results =
        create(context, CreatePartitionsRequest { topics: accepted, ..request }).await;
    results.extend(rejected);
    CreatePartitionsResponse { results, ..Default::default() }
}

async fn create(
    context: &RequestContext,
    request: CreatePartitionsRequest,
) -> Vec<CreatePartitionsTopicResult> {
    if let Some(response) =
        context.forward_in_time(&request, request.timeout_ms, error_response).await
    {
        return response.results;
    }

    let names = each(&request.topics, |topic| topic.name.clone());
    let topics = request.topics.into_iter().map(wanted).collect();
    let wait = timeout(request.timeout_ms);
    let results =
        context.broker.controller.create_partitions(topics, request.validate_only, wait).await;

    names.into_iter().zip(&results).map(|(name, result)| to_response(name, result)).collect()
}

fn to_response(name: String, result: &Result<(), ControllerError>) -> CreatePartitionsTopicResult {
    let (error_code, error_message) = error_fields(result);
    CreatePartitionsTopicResult { name, error_code, error_message }
}

fn wanted(topic: CreatePartitionsTopic) -> CreatePartitions {
    let assignments = topic.assignments;
    CreatePartitions {
        name: topic.name,
        count: topic.count,
        assignments: assignments
            .map(|list| list.into_iter().map(|assignment| assignment.broker_ids).collect()),
    }
}

/// Creates the response with the same error for all parts of the request.
fn error_response(request: &CreatePartitionsRequest, code: ErrorCode) -> CreatePartitionsResponse {
    let results = each(&request.topics, |topic| CreatePartitionsTopicResult {
        name: topic.name.clone(),
        error_code: code,
        ..Default::default()
    });
    CreatePartitionsResponse { results, ..Default::default() }
}
