//! CreateAcls (key 30), versions 1 to 3. Any broker handles it. All brokers apply the ACLs before
//! the response is sent.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse,
};
use milena_security::acl::{
    AclBinding, AclOperation, AclPermission, PatternType, ResourcePattern, ResourceType,
};

use super::acls::check_authorizer;
use super::{ApiRow, RequestContext, each, error_fields, row};
use crate::configs::{DynamicSettings, parse_acl_host};
use crate::control_plane::controller::{ControllerError, refuse};

pub(super) const API: ApiRow =
    row!(CreateAclsRequest, 1..=3, waits, [Alter on cluster], error_response);

async fn handle(context: &RequestContext, request: CreateAclsRequest) -> CreateAclsResponse {
    let acls = each(&request.creations, |creation| {
        check_authorizer(context).and_then(|()| parse(creation))
    });

    let has_useless_host =
        |acl: &&AclBinding| acl.host != "*" && parse_acl_host(&acl.host).is_none();
    if let Some(acl) = acls.iter().flatten().find(has_useless_host) {
        tracing::warn!(
            %acl,
            "the host of an ACL is not an IP address: the ACL applies to no client"
        );
    }

    let saved = context.save_valid(acls, DynamicSettings::add_acl).await;
    let results = each(&saved, |result| {
        let (error_code, error_message) = error_fields(result);
        AclCreationResult { error_code, error_message }
    });
    CreateAclsResponse { results, ..Default::default() }
}

fn parse(creation: &AclCreation) -> Result<AclBinding, ControllerError> {
    let AclCreation { resource_name: name, principal, host, .. } = creation.clone();
    let resource_type = ResourceType::from_code(creation.resource_type);
    let pattern_type = PatternType::from_code(creation.resource_pattern_type);
    let operation = AclOperation::from_code(creation.operation);
    let permission = AclPermission::from_code(creation.permission_type);

    let message = if !ResourceType::VALUES.contains(&resource_type) {
        format!("Invalid resource type {resource_type}.")
    } else if ![PatternType::Literal, PatternType::Prefixed].contains(&pattern_type) {
        format!("Invalid pattern type {pattern_type}: use LITERAL or PREFIXED.")
    } else if !AclOperation::VALUES.contains(&operation) {
        format!("Invalid operation {operation}: use ALL for all operations.")
    } else if !AclPermission::VALUES.contains(&permission) {
        format!("Invalid permission type {permission}: use ALLOW or DENY.")
    } else if name.is_empty() {
        "The resource name is empty: use * for all resources.".to_owned()
    } else if resource_type == ResourceType::Cluster && name != ResourcePattern::CLUSTER_NAME {
        format!(
            "The only valid name for the CLUSTER resource is {}.",
            ResourcePattern::CLUSTER_NAME
        )
    } else if !principal.contains(':') {
        format!("Invalid principal `{principal:.200}`: use the form User:NAME.")
    } else if host.is_empty() || (host.contains('/') && parse_acl_host(&host).is_none()) {
        format!(
            "Invalid host `{host:.200}`: use an IP address, a CIDR block such as 10.0.0.0/8, or *."
        )
    } else {
        let pattern = ResourcePattern { resource_type, name, pattern_type };
        return Ok(AclBinding { pattern, principal, host, operation, permission });
    };
    refuse(ErrorCode::INVALID_REQUEST, message)
}

/// Creates the response with the same error for all parts of the request.
fn error_response(request: &CreateAclsRequest, error_code: ErrorCode) -> CreateAclsResponse {
    let results =
        each(&request.creations, |_| AclCreationResult { error_code, error_message: None });
    CreateAclsResponse { results, ..Default::default() }
}
