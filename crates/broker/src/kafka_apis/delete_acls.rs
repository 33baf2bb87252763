//! DeleteAcls (key 31), versions 1 to 3. Any broker handles it. The response is sent after all
//! brokers have removed the ACLs.
//!
//! An ACL that matches several filters is listed only for the first of them. So the response never
//! has more entries than there are ACLs.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsRequest, DeleteAclsResponse,
};
use milena_security::acl::AclBinding;

use super::acls::parse_filter;
use super::{ApiRow, RequestContext, each, error_fields, row};

pub(super) const API: ApiRow =
    row!(DeleteAclsRequest, 1..=3, waits, [Alter on cluster], error_response);

async fn handle(context: &RequestContext, request: DeleteAclsRequest) -> DeleteAclsResponse {
    let configs = context.broker.configs.load();
    let mut remaining = configs.acls.all();
    let matching = request.filters.into_iter().map(|filter| {
        let filter = parse_filter(context, filter)?;
        Ok(remaining.extract_if(.., |acl| filter.matches(acl)).cloned().collect::<Vec<_>>())
    });

    let deleted = context.save_valid(matching.collect(), |settings, acls| {
        acls.iter().for_each(|acl| settings.remove_acl(acl));
    });

    let filter_results = deleted.await.into_iter().map(|result| {
        let (error_code, error_message) = error_fields(&result);
        let matching_acls = result.into_iter().flatten().map(to_response).collect();
        DeleteAclsFilterResult { error_code, error_message, matching_acls }
    });
    DeleteAclsResponse { filter_results: filter_results.collect(), ..Default::default() }
}

fn to_response(acl: AclBinding) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl {
        error_code: ErrorCode::NONE,
        error_message: None,
        resource_type: acl.pattern.resource_type.code(),
        resource_name: acl.pattern.name,
        pattern_type: acl.pattern.pattern_type.code(),
        principal: acl.principal,
        host: acl.host,
        operation: acl.operation.code(),
        permission_type: acl.permission.code(),
    }
}

/// Creates the response with the same error for all parts of the request.
fn error_response(request: &DeleteAclsRequest, error_code: ErrorCode) -> DeleteAclsResponse {
    let filter_results =
        each(&request.filters, |_| DeleteAclsFilterResult { error_code, ..Default::default() });
    DeleteAclsResponse { filter_results, ..Default::default() }
}
