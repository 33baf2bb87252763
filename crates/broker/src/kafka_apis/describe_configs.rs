//! DescribeConfigs (key 32), versions 1 to 4.
//!
//! Describes topics, brokers, loggers, client metrics and groups. Secrets have no value.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse, DescribeConfigsResult,
};
use milena_security::acl::AclOperation;

use super::config_helper::{ConfigHelper, ConfigTarget, RESOURCE_TYPES, unknown_type};
use super::{ApiRow, RequestContext, distinct, each, error_fields, row};
use crate::authorizer::Rights;
use crate::control_plane::controller::{ControllerError, refuse, validate_topic_name};

pub(super) const API: ApiRow =
    row!(DescribeConfigsRequest, 1..=4, blocking, [rights], error_response);

fn handle(
    context: &RequestContext,
    request: DescribeConfigsRequest,
    rights: Rights,
) -> DescribeConfigsResponse {
    let helper = ConfigHelper::new(&context.broker);
    // One resource of an unknown type fails all resources of the request.
    let unknown = request
        .resources
        .iter()
        .map(|resource| resource.resource_type)
        .find(|code| !RESOURCE_TYPES.contains(code));
    let entries_of = |resource_type, name: &str| {
        if let Some(code) = unknown {
            return unknown_type(code);
        }

        let operation = AclOperation::DescribeConfigs;
        match ConfigTarget::authorize(context, &rights, operation, (resource_type, name))? {
            ConfigTarget::Topic => check_topic(&helper, name)
                .map(|()| helper.topic(helper.snapshot.topic_settings(name))),
            ConfigTarget::Broker(id) => Ok(helper.broker(id)),
            ConfigTarget::Loggers => Ok(ConfigHelper::loggers()),
            ConfigTarget::Named(resource) => Ok(helper.named(&resource)),
        }
    };

    let describe = |resource: DescribeConfigsResource| {
        let DescribeConfigsResource { resource_type, resource_name, configuration_keys } = resource;
        let described = entries_of(resource_type, &resource_name);
        let (error_code, error_message) = error_fields(&described);

        let mut configs = described.unwrap_or_default();
        let keys = configuration_keys.unwrap_or_default();
        configs.retain(|entry| keys.is_empty() || keys.contains(&entry.name));
        for entry in &mut configs {
            if !request.include_synonyms {
                entry.synonyms.clear();
            }
            if !request.include_documentation {
                entry.documentation = None;
            }
        }

        DescribeConfigsResult { error_code, error_message, resource_type, resource_name, configs }
    };

    let requested = |resource: &DescribeConfigsResource| {
        (
            resource.resource_type,
            resource.resource_name.clone(),
            resource.configuration_keys.clone(),
        )
    };
    DescribeConfigsResponse {
        results: distinct(request.resources, requested).map(describe).collect(),
        ..Default::default()
    }
}

fn check_topic(helper: &ConfigHelper<'_>, name: &str) -> Result<(), ControllerError> {
    validate_topic_name(name)
        .or_else(|message| refuse(ErrorCode::INVALID_TOPIC_EXCEPTION, message))?;

    match helper.snapshot.cluster.topics.get(name) {
        Some(_) => Ok(()),
        None => refuse(
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            "This server does not host this topic-partition.",
        ),
    }
}

/// Creates the response with the same error for all parts of the request.
fn error_response(request: &DescribeConfigsRequest, code: ErrorCode) -> DescribeConfigsResponse {
    let results = each(&request.resources, |resource| DescribeConfigsResult {
        error_code: code,
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        ..Default::default()
    });
    DescribeConfigsResponse { results, ..Default::default() }
}
