//! AlterConfigs (key 33), versions 0 to 2.
//!
//! Sets the settings in the request, and removes all other settings of the resource. That often
//! surprises users, so a warning lists the removed settings.

use milena_protocol::ErrorCode;
use milena_protocol::messages::alter_configs_response::AlterConfigsResourceResponse;
use milena_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use milena_protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest,
    alter_configs_request,
};
use milena_security::acl::AclOperation;

use super::config_helper::ConfigTarget;
use super::incremental_alter_configs::{self, DELETE, SET};
use super::{ApiRow, RequestContext, each, row};
use crate::authorizer::Rights;
use crate::configs::SettingResource;

pub(super) const API: ApiRow = row!(AlterConfigsRequest, 0..=2, waits, [rights], error_response);

async fn handle(
    context: &RequestContext,
    request: AlterConfigsRequest,
    rights: Rights,
) -> AlterConfigsResponse {
    let mut response = error_response(&request, ErrorCode::NONE);

    // Translate the request into an incremental one that also deletes the missing settings.
    let removed = each(&request.resources, |resource| unnamed_settings(context, &rights, resource));
    let resources = request.resources.into_iter().zip(&removed).map(|(resource, removed)| {
        let set = resource.configs.into_iter().map(|config| AlterableConfig {
            name: config.name,
            config_operation: SET,
            value: config.value,
        });
        let deleted = each(removed, |name| AlterableConfig {
            name: name.clone(),
            config_operation: DELETE,
            value: None,
        });
        AlterConfigsResource {
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
            configs: set.chain(deleted).collect(),
        }
    });
    let incremental = IncrementalAlterConfigsRequest {
        resources: resources.collect(),
        validate_only: request.validate_only,
    };
    let results = incremental_alter_configs::handle(context, incremental, rights).await.responses;

    for ((resource_response, result), removed) in
        response.responses.iter_mut().zip(results).zip(removed)
    {
        if result.error_code.is_ok() && !request.validate_only && !removed.is_empty() {
            tracing::warn!(
                resource = ?result.resource_name,
                ?removed,
                "AlterConfigs removed the settings that were missing from the request"
            );
        }
        resource_response.error_code = result.error_code;
        resource_response.error_message = result.error_message;
    }

    response
}

/// Returns the settings that the resource has, but that the request does not name.
fn unnamed_settings(
    context: &RequestContext,
    rights: &Rights,
    resource: &alter_configs_request::AlterConfigsResource,
) -> Vec<String> {
    let snapshot = context.broker.configs.load();
    let name = resource.resource_name.as_str();
    let operation = AclOperation::AlterConfigs;
    let target =
        ConfigTarget::authorize(context, rights, operation, (resource.resource_type, name));
    let current = match target {
        Ok(ConfigTarget::Topic) => snapshot.topic_settings(name),
        Ok(ConfigTarget::Broker(id)) => snapshot.settings.of(&SettingResource::Broker(id)),
        Ok(ConfigTarget::Named(resource)) => snapshot.settings.of(&resource),
        Ok(ConfigTarget::Loggers) | Err(_) => return Vec::new(),
    };

    current
        .keys()
        .filter(|name| resource.configs.iter().all(|config| config.name != **name))
        .cloned()
        .collect()
}

/// Creates the response with the same error for all parts of the request.
fn error_response(request: &AlterConfigsRequest, error_code: ErrorCode) -> AlterConfigsResponse {
    let responses = each(&request.resources, |resource| AlterConfigsResourceResponse {
        error_code,
        error_message: None,
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
    });
    AlterConfigsResponse { responses, ..Default::default() }
}
