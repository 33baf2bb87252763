//! Common parts of the requests for ACLs.

use milena_protocol::ErrorCode;
use milena_protocol::messages::DeleteAclsFilter;
use milena_security::acl::{AclFilter, AclOperation, AclPermission, PatternType, ResourceType};

use super::RequestContext;
use crate::configs::STANDARD_AUTHORIZER;
use crate::control_plane::controller::{ControllerError, refuse};

pub(super) fn check_authorizer(context: &RequestContext) -> Result<(), ControllerError> {
    if context.broker.config.authorizer.enabled {
        return Ok(());
    }

    let message = format!(
        "No Authorizer is configured on the broker: set \
         authorizer.class.name={STANDARD_AUTHORIZER}."
    );
    refuse(ErrorCode::SECURITY_DISABLED, message)
}

pub(super) fn parse_filter(
    context: &RequestContext,
    filter: DeleteAclsFilter,
) -> Result<AclFilter, ControllerError> {
    check_authorizer(context)?;

    let filter = AclFilter {
        resource_type: ResourceType::from_code(filter.resource_type_filter),
        name: filter.resource_name_filter,
        pattern_type: PatternType::from_code(filter.pattern_type_filter),
        principal: filter.principal_filter,
        host: filter.host_filter,
        operation: AclOperation::from_code(filter.operation),
        permission: AclPermission::from_code(filter.permission_type),
    };

    let field = match filter {
        AclFilter { resource_type: ResourceType::Unknown, .. } => "resource type",
        AclFilter { pattern_type: PatternType::Unknown, .. } => "pattern type",
        AclFilter { operation: AclOperation::Unknown, .. } => "operation",
        AclFilter { permission: AclPermission::Unknown, .. } => "permission type",
        _ => return Ok(filter),
    };
    refuse(ErrorCode::INVALID_REQUEST, format!("The filter has an unknown {field}."))
}
