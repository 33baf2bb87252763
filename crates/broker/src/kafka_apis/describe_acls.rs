//! DescribeAcls (key 29), versions 1 to 3.

use milena_protocol::messages::{
    AclDescription, DeleteAclsFilter, DescribeAclsRequest, DescribeAclsResource,
    DescribeAclsResponse,
};

use super::acls::{check_authorizer, parse_filter};
use super::{ApiRow, RequestContext, each, error_fields, row};

pub(super) const API: ApiRow =
    row!(DescribeAclsRequest, 1..=3, blocking, [Describe on cluster], error_code);

fn handle(context: &RequestContext, request: DescribeAclsRequest) -> DescribeAclsResponse {
    let filter = DeleteAclsFilter {
        resource_type_filter: request.resource_type_filter,
        resource_name_filter: request.resource_name_filter,
        pattern_type_filter: request.pattern_type_filter,
        principal_filter: request.principal_filter,
        host_filter: request.host_filter,
        operation: request.operation,
        permission_type: request.permission_type,
    };
    // Kafka refuses only the code 0, which means UNKNOWN. Any other code that it does not know just
    // matches no ACL. `parse_filter` refuses both, so its error is reported only for a code of 0.
    let codes = [
        filter.resource_type_filter,
        filter.pattern_type_filter,
        filter.operation,
        filter.permission_type,
    ];
    let filter = parse_filter(context, filter);

    let configs = context.broker.configs.load();
    let mut acls = configs.acls.all();
    acls.retain(|acl| filter.as_ref().is_ok_and(|filter| filter.matches(acl)));
    let resources = acls.chunk_by(|a, b| a.pattern == b.pattern).map(|acls| DescribeAclsResource {
        resource_type: acls[0].pattern.resource_type.code(),
        resource_name: acls[0].pattern.name.clone(),
        pattern_type: acls[0].pattern.pattern_type.code(),
        acls: each(acls, |acl| AclDescription {
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation: acl.operation.code(),
            permission_type: acl.permission.code(),
        }),
    });

    let (error_code, error_message) = if codes.contains(&0) {
        error_fields(&filter)
    } else {
        error_fields(&check_authorizer(context))
    };
    DescribeAclsResponse {
        error_code,
        error_message,
        resources: resources.collect(),
        ..Default::default()
    }
}
