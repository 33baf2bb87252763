//! IncrementalAlterConfigs (key 44), versions 0 and 1. The controller changes topics; other brokers
//! forward that part of the request. They authorize it first, with the principal and the address of
//! the client.
//!
//! Any broker changes groups, client metrics and the defaults of brokers. Only a broker itself
//! changes its own settings and loggers.

use std::sync::Arc;

use milena_protocol::ErrorCode;
use milena_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
use milena_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use milena_protocol::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
use milena_security::acl::AclOperation;

use super::config_helper::{ConfigTarget, warn_of_ignored_changes};
use super::{ApiRow, RequestContext, each, error_fields, repeated, row};
use crate::authorizer::Rights;
use crate::configs::{
    DynamicSettings, GroupSetting, LOG_LEVELS, LogLevels, SettingResource, SettingScope,
    SettingValues,
};
use crate::control_plane::controller::{
    ConfigChange, ConfigOp, ControllerError, apply_config_changes, refuse,
};
use crate::tasks::blocking;

pub(super) const API: ApiRow =
    row!(IncrementalAlterConfigsRequest, 0..=1, waits, [rights], error_response);

/// `AlterConfigOp.OpType`.
pub(super) const SET: i8 = 0;
pub(super) const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

type AlterResult = Result<(), ControllerError>;

pub(super) async fn handle(
    context: &RequestContext,
    request: IncrementalAlterConfigsRequest,
    rights: Rights,
) -> IncrementalAlterConfigsResponse {
    let repeated = repeated(
        request.resources.iter().map(|resource| (resource.resource_type, &resource.resource_name)),
    );
    let check = |resource: &AlterConfigsResource| {
        let named = (resource.resource_type, resource.resource_name.as_str());
        if repeated.contains(&(resource.resource_type, &resource.resource_name)) {
            let message = format!("The request names {} more than once.", resource.resource_name);
            return Err(ControllerError { code: ErrorCode::INVALID_REQUEST, message });
        }

        // As in Kafka, a malformed request is refused before the permissions are checked.
        check_form(resource)?;
        let target = ConfigTarget::authorize(context, &rights, AclOperation::AlterConfigs, named)?;
        Ok((target, changes(resource)?))
    };

    let validate_only = request.validate_only;
    let mut results = vec![Ok(()); request.resources.len()];
    // Collect the changes of topics, and those of groups and client metrics (`named`), so that each
    // list can be saved with one write.
    let mut topics = Vec::new();
    let mut named = Vec::new();
    for (index, resource) in request.resources.iter().enumerate() {
        match check(resource) {
            Ok((ConfigTarget::Topic, changes)) => topics.push((index, (resource.clone(), changes))),
            Ok((ConfigTarget::Named(resource), changes)) => {
                named.push((index, (resource, changes)));
            }
            Ok((ConfigTarget::Broker(id), changes)) => {
                results[index] = alter_broker(context, id, changes, validate_only).await;
            }
            Ok((ConfigTarget::Loggers, changes)) => {
                results[index] = alter_loggers(changes, validate_only);
            }
            Err(error) => results[index] = Err(error),
        }
    }

    let mut record = |indexes: Vec<usize>, altered: Result<Vec<AlterResult>, ControllerError>| {
        let altered = altered.unwrap_or_else(|error| vec![Err(error); indexes.len()]);
        indexes.into_iter().zip(altered).for_each(|(index, result)| results[index] = result);
    };
    let (indexes, topics) = topics.into_iter().unzip();
    record(indexes, alter_topics(context, topics, validate_only).await);
    let (indexes, named) = named.into_iter().unzip();
    record(indexes, alter_named(context, named, validate_only).await);

    for (resource, result) in request.resources.iter().zip(&results) {
        if result.is_ok() && !validate_only {
            let set = resource.configs.iter().filter(|config| config.config_operation != DELETE);
            warn_of_ignored_changes(
                resource.resource_type,
                &resource.resource_name,
                set.map(|config| &config.name),
            );
        }
    }

    let responses = request
        .resources
        .iter()
        .zip(&results)
        .map(|(resource, result)| to_response(resource, result));
    IncrementalAlterConfigsResponse { responses: responses.collect(), ..Default::default() }
}

async fn alter_broker(
    context: &RequestContext,
    id: Option<i32>,
    changes: Vec<ConfigChange>,
    validate_only: bool,
) -> AlterResult {
    let broker = Arc::clone(&context.broker);
    let altered = blocking(move || broker.alter_broker_settings(id, &changes, validate_only)).await;
    altered.unwrap_or_else(|_| refuse(ErrorCode::BROKER_NOT_AVAILABLE, "The broker is stopping."))
}

fn alter_loggers(changes: Vec<ConfigChange>, validate_only: bool) -> AlterResult {
    let mut levels = LOG_LEVELS.lock();
    let next = apply_config_changes(levels.changed.clone(), changes, |_| None)?;
    LogLevels::validate(&next).or_else(|message| refuse(ErrorCode::INVALID_CONFIG, message))?;
    if !validate_only {
        levels.replace(next);
    }
    Ok(())
}

async fn alter_topics(
    context: &RequestContext,
    topics: Vec<(AlterConfigsResource, Vec<ConfigChange>)>,
    validate_only: bool,
) -> Result<Vec<AlterResult>, ControllerError> {
    if topics.is_empty() {
        return Ok(Vec::new());
    }

    let request = IncrementalAlterConfigsRequest {
        resources: each(&topics, |(topic, _)| topic.clone()),
        validate_only,
    };
    let Some(response) = context.forward(&request, error_response).await else {
        let topics = topics.into_iter().map(|(topic, changes)| (topic.resource_name, changes));
        return context.broker.controller.alter_configs(topics.collect(), validate_only).await;
    };

    Ok(each(&response.responses, |topic| match topic.error_code {
        ErrorCode::NONE => Ok(()),
        code => {
            Err(ControllerError { code, message: topic.error_message.clone().unwrap_or_default() })
        }
    }))
}

async fn alter_named(
    context: &RequestContext,
    resources: Vec<(SettingResource, Vec<ConfigChange>)>,
    validate_only: bool,
) -> Result<Vec<AlterResult>, ControllerError> {
    if resources.is_empty() {
        return Ok(Vec::new());
    }

    let limits = context.broker.config.groups.clone();
    let share_limits = context.broker.shares.config.clone();
    let alter = move |settings: &mut DynamicSettings| {
        let alter_one = |(resource, changes)| {
            let is_group = matches!(resource, SettingResource::Group(_));
            let scope = if is_group { SettingScope::Group } else { SettingScope::ClientMetrics };
            let next = apply_config_changes(settings.of(&resource).clone(), changes, |name| {
                scope.default_list(name)
            })?;

            if is_group {
                GroupSetting::validate(&next, &limits)
                    .and_then(|()| share_limits.validate(&next))
                    .or_else(|message| refuse(ErrorCode::INVALID_CONFIG, message))?;
            } else {
                validate_subscription(&next)?;
            }

            if !validate_only {
                settings.replace(resource, next);
            }
            Ok(())
        };
        resources.into_iter().map(alter_one).collect()
    };
    context.broker.controller.alter_settings(alter).await
}

fn validate_subscription(values: &SettingValues) -> AlterResult {
    values.iter().try_for_each(|(name, value)| {
        let unknown = || {
            format!(
                "Unknown client metrics configuration {name:.200}: use metrics, interval.ms or \
                match."
            )
        };
        let checked =
            SettingScope::ClientMetrics.check(name, value).unwrap_or_else(|| Err(unknown()));

        // As in Kafka, only an invalid `match` gets INVALID_CONFIG.
        let code =
            if name == "match" { ErrorCode::INVALID_CONFIG } else { ErrorCode::INVALID_REQUEST };
        checked.or_else(|message| refuse(code, message))
    })
}

fn check_form(resource: &AlterConfigsResource) -> AlterResult {
    if let Some(name) = repeated(resource.configs.iter().map(|config| &config.name)).first() {
        return refuse(
            ErrorCode::INVALID_REQUEST,
            format!("Error due to duplicate config keys: {name} occurs twice."),
        );
    }

    for config in &resource.configs {
        if config.value.is_none() && config.config_operation != DELETE {
            return refuse(
                ErrorCode::INVALID_REQUEST,
                format!("Null value not supported for: {}", config.name),
            );
        }
    }
    Ok(())
}

fn changes(resource: &AlterConfigsResource) -> Result<Vec<ConfigChange>, ControllerError> {
    let mut changes = Vec::new();
    for config in &resource.configs {
        let op = match config.config_operation {
            SET => ConfigOp::Set,
            DELETE => ConfigOp::Delete,
            APPEND => ConfigOp::Append,
            SUBTRACT => ConfigOp::Subtract,
            other => {
                return refuse(
                    ErrorCode::INVALID_REQUEST,
                    format!(
                        "Unknown operation {other} for {}: use 0 (SET), 1 (DELETE), 2 (APPEND) or \
                         3 (SUBTRACT).",
                        config.name
                    ),
                );
            }
        };
        changes.push(ConfigChange { name: config.name.clone(), op, value: config.value.clone() });
    }
    Ok(changes)
}

fn to_response(
    resource: &AlterConfigsResource,
    result: &AlterResult,
) -> AlterConfigsResourceResponse {
    let (error_code, error_message) = error_fields(result);
    AlterConfigsResourceResponse {
        error_code,
        error_message,
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
    }
}

/// Creates the response with the same error for all parts of the request.
fn error_response(
    request: &IncrementalAlterConfigsRequest,
    code: ErrorCode,
) -> IncrementalAlterConfigsResponse {
    let responses = each(&request.resources, |resource| AlterConfigsResourceResponse {
        error_code: code,
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        ..Default::default()
    });
    IncrementalAlterConfigsResponse { responses, ..Default::default() }
}
