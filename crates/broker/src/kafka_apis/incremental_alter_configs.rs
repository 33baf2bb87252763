//! IncrementalAlterConfigs (key 44), versions 0 and 1. The controller changes topics; other brokers forward that part of the request.
//! They authorize it before, with the principal and the address of the client.
//!
//! Supported: topics and groups. The settings of a broker cannot change while it runs. To delete one that was never set succeeds, because
//! `kafka-reassign-partitions --verify` does so with replication throttles. To set one is rejected with INVALID_REQUEST, and so are other
//! resource types.

use milena_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
use milena_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use milena_protocol::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
use milena_protocol::{ErrorCode, VersionRange};
use milena_security::acl::AclOperation;

use super::describe_configs::{BROKER, GROUP, TOPIC, acl_resource};
use super::{RequestContext, each, error_fields, repeated};
use crate::authorizer::Rights;
use crate::configs::{DynamicSettings, GroupSetting, SettingResource};
use crate::control_plane::controller::{ConfigChange, ConfigOp, ControllerError, apply_config_changes};

pub(super) const VERSIONS: VersionRange = VersionRange::new(0, 1);

/// `AlterConfigOp.OpType`.
const DELETE: i8 = 1;

type AlterResult = Result<(), ControllerError>;

pub(super) async fn handle(
    context: &RequestContext,
    request: IncrementalAlterConfigsRequest,
    rights: Rights,
) -> IncrementalAlterConfigsResponse {
    let repeated =
        repeated(request.resources.iter().map(|resource| (resource.resource_type, &resource.resource_name)));
    let check = |resource: &AlterConfigsResource| {
        rights.authorize(
            AclOperation::AlterConfigs,
            acl_resource(resource.resource_type, &resource.resource_name),
        )?;
        if repeated.contains(&(resource.resource_type, &resource.resource_name)) {
            let message = format!("The request names {} more than once.", resource.resource_name);
            return Err(ControllerError { code: ErrorCode::INVALID_REQUEST, message });
        }
        changes(resource)
    };
    let checked = each(&request.resources, check);
    let valid = |resource_type| {
        let all = request.resources.iter().zip(&checked);
        let of_type = all.filter(|(resource, _)| resource.resource_type == resource_type);
        of_type.filter_map(|(resource, changes)| Some((resource.clone(), changes.clone().ok()?))).collect()
    };
    let mut topics = alter_topics(context, valid(TOPIC), request.validate_only).await.map(Vec::into_iter);
    let mut groups = alter_groups(context, valid(GROUP), request.validate_only).await.map(Vec::into_iter);
    let answers = request.resources.iter().zip(checked).map(|(resource, checked)| {
        let results = match (checked, resource.resource_type) {
            (Ok(_), TOPIC) => &mut topics,
            (Ok(_), GROUP) => &mut groups,
            (checked, _) => return to_response(resource, checked.map(drop)),
        };
        match results {
            Ok(results) => to_response(resource, results.next().unwrap_or(Ok(()))),
            Err(error) => to_response(resource, Err(error.clone())),
        }
    });
    IncrementalAlterConfigsResponse { responses: answers.collect(), ..Default::default() }
}

async fn alter_topics(
    context: &RequestContext,
    topics: Vec<(AlterConfigsResource, Vec<ConfigChange>)>,
    validate_only: bool,
) -> Result<Vec<AlterResult>, ControllerError> {
    if topics.is_empty() {
        return Ok(Vec::new());
    }
    if context.node.controller.is_active() {
        let topics = topics.into_iter().map(|(topic, changes)| (topic.resource_name, changes));
        return context.node.controller.alter_configs(topics.collect(), validate_only).await;
    }
    let resources = topics.into_iter().map(|(topic, _)| topic).collect();
    let request = IncrementalAlterConfigsRequest { resources, validate_only };
    let response = context.node.send_to_controller(VERSIONS.max, &request).await.map_err(|error| {
        let message = format!("Cannot reach the controller: {error}");
        ControllerError { code: ErrorCode::NOT_CONTROLLER, message }
    })?;
    Ok(each(&response.responses, |topic| match topic.error_code {
        ErrorCode::NONE => Ok(()),
        code => Err(ControllerError { code, message: topic.error_message.clone().unwrap_or_default() }),
    }))
}

async fn alter_groups(
    context: &RequestContext,
    groups: Vec<(AlterConfigsResource, Vec<ConfigChange>)>,
    validate_only: bool,
) -> Result<Vec<AlterResult>, ControllerError> {
    if groups.is_empty() {
        return Ok(Vec::new());
    }
    let limits = context.node.config.groups.clone();
    let alter = move |settings: &mut DynamicSettings| {
        let alter_group = |(group, changes): (AlterConfigsResource, _)| {
            let resource = SettingResource::Group(group.resource_name);
            let mut next = apply_config_changes(settings.of(&resource).clone(), changes)?;
            GroupSetting::validate(&next, &limits)
                .map_err(|message| ControllerError { code: ErrorCode::INVALID_CONFIG, message })?;
            if !validate_only {
                for setting in GroupSetting::all() {
                    settings.set(&resource, setting.name, next.remove(setting.name));
                }
            }
            Ok(())
        };
        groups.into_iter().map(alter_group).collect()
    };
    context.node.controller.alter_settings(alter).await
}

fn changes(resource: &AlterConfigsResource) -> Result<Vec<ConfigChange>, ControllerError> {
    let refuse = |message: String| Err(ControllerError { code: ErrorCode::INVALID_REQUEST, message });
    let mut set = resource.configs.iter().filter(|config| config.config_operation != DELETE);
    if let Some(throttle) = set.clone().find(|config| config.name.contains(".replication.throttled.")) {
        let message = format!("{} cannot be set: replication throttles are not supported.", throttle.name);
        return Err(ControllerError { code: ErrorCode::INVALID_CONFIG, message });
    }
    if resource.resource_type == BROKER {
        return match set.next() {
            None => Ok(Vec::new()),
            Some(config) => refuse(format!(
                "{} cannot be set: the settings of an embedded broker cannot change while it runs.",
                config.name
            )),
        };
    }
    if resource.resource_type == GROUP && resource.resource_name.is_empty() {
        return refuse("Default group resources are not allowed.".to_owned());
    }
    if ![TOPIC, GROUP].contains(&resource.resource_type) {
        return refuse(format!(
            "Unsupported resource type {}: only the settings of topics (type 2) and groups (type 32) can be changed.",
            resource.resource_type
        ));
    }
    let mut changes = Vec::new();
    for config in &resource.configs {
        let op = match config.config_operation {
            0 => ConfigOp::Set,
            DELETE => ConfigOp::Delete,
            2 => ConfigOp::Append,
            3 => ConfigOp::Subtract,
            other => {
                return refuse(format!(
                    "Unknown operation {other} for {}: use 0 (SET), 1 (DELETE), 2 (APPEND) or 3 (SUBTRACT).",
                    config.name
                ));
            }
        };
        changes.push(ConfigChange { name: config.name.clone(), op, value: config.value.clone() });
    }
    Ok(changes)
}

fn to_response(resource: &AlterConfigsResource, result: AlterResult) -> AlterConfigsResourceResponse {
    let (error_code, error_message) = error_fields(&result);
    AlterConfigsResourceResponse {
        error_code,
        error_message,
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
    }
}

/// Creates the response with the same error for all parts of the request.
pub(super) fn error_response(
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
