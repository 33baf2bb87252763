//! The calls for ACLs.

use milena_core::admin::{RetryPolicy, Target, Versioned};
use milena_protocol::messages::{
    AclCreation, AclDescription, CreateAclsRequest, DeleteAclsFilter, DeleteAclsMatchingAcl,
    DeleteAclsRequest, DescribeAclsRequest,
};
use milena_security::acl::{
    AclBinding, AclFilter, AclOperation, AclPermission, PatternType, ResourcePattern, ResourceType,
};

use super::client::Admin;
use super::{AdminRequest, PerItem};
use crate::error::{Error, Result};

impl Admin {
    /// Creates ACLs. An ACL that already exists is not an error. An embedded cluster applies them
    /// before it answers; on Apache Kafka, each broker learns of them a little later.
    ///
    /// ```no_run
    /// # async fn run(admin: milena::Admin) -> milena::Result<()> {
    /// use milena::admin::{AclBinding, AclOperation, ResourcePattern};
    ///
    /// let resources = [ResourcePattern::topic("orders-").prefixed(), ResourcePattern::group("billing")];
    /// let acls = resources.map(|resource| AclBinding::allow("User:alice", AclOperation::Read, resource));
    /// admin.create_acls(acls).await?.all()?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn create_acls(
        &self,
        acls: impl IntoIterator<Item = AclBinding>,
    ) -> AdminRequest<PerItem<AclBinding, ()>> {
        let acls: Vec<_> = acls.into_iter().collect();
        let creations = acls.iter().cloned().map(|acl| AclCreation {
            resource_type: acl.pattern.resource_type.code(),
            resource_name: acl.pattern.name,
            resource_pattern_type: acl.pattern.pattern_type.code(),
            principal: acl.principal,
            host: acl.host,
            operation: acl.operation.code(),
            permission_type: acl.permission.code(),
        });
        let request = Versioned::new(CreateAclsRequest { creations: creations.collect() });

        AdminRequest::new(self, async move |call| {
            let response = call.send(Target::Any, request, RetryPolicy::lost()).await?;
            let results = response
                .results
                .into_iter()
                .map(|result| Error::check_response(result.error_code, result.error_message));
            PerItem::by_position(acls, results)
        })
    }

    /// Returns the ACLs that `filter` selects, sorted by resource. `AclFilter::default()` selects
    /// all of them.
    pub fn describe_acls(&self, filter: impl Into<AclFilter>) -> AdminRequest<Vec<AclBinding>> {
        let filter = filter.into();
        let request = Versioned::new(wire_filter!(DescribeAclsRequest, filter));
        AdminRequest::new(self, async move |call| {
            let response = call.send(Target::Any, request, RetryPolicy::lost()).await?;
            Error::check_response(response.error_code, response.error_message)?;

            let mut acls = Vec::new();
            for resource in response.resources {
                let pattern =
                    pattern(resource.resource_type, resource.resource_name, resource.pattern_type);
                acls.extend(resource.acls.into_iter().map(|acl| binding(pattern.clone(), acl)));
            }

            acls.sort_unstable();
            Ok(acls)
        })
    }

    /// Deletes the ACLs that the filters select, and returns them. An [`AclBinding`] and a
    /// [`ResourcePattern`] are filters, too.
    pub fn delete_acls<F: Into<AclFilter>>(
        &self,
        filters: impl IntoIterator<Item = F>,
    ) -> AdminRequest<PerItem<AclFilter, Vec<AclBinding>>> {
        let filters: Vec<AclFilter> = filters.into_iter().map(Into::into).collect();
        let on_wire = filters.iter().cloned().map(|filter| wire_filter!(DeleteAclsFilter, filter));
        let request = Versioned::new(DeleteAclsRequest { filters: on_wire.collect() });

        AdminRequest::new(self, async move |call| {
            let response = call.send(Target::Any, request, RetryPolicy::lost()).await?;
            let results = response.filter_results.into_iter().map(|result| {
                Error::check_response(result.error_code, result.error_message)?;
                result.matching_acls.into_iter().map(deleted_binding).collect()
            });
            PerItem::by_position(filters, results)
        })
    }
}

/// Builds a `DescribeAclsRequest` or a `DeleteAclsFilter`, which have the same fields.
macro_rules! wire_filter {
    ($message:ident, $filter:ident) => {
        $message {
            resource_type_filter: $filter.resource_type.code(),
            resource_name_filter: $filter.name,
            pattern_type_filter: $filter.pattern_type.code(),
            principal_filter: $filter.principal,
            host_filter: $filter.host,
            operation: $filter.operation.code(),
            permission_type: $filter.permission.code(),
        }
    };
}
use wire_filter;

fn deleted_binding(acl: DeleteAclsMatchingAcl) -> Result<AclBinding> {
    Error::check_response(acl.error_code, acl.error_message)?;
    let DeleteAclsMatchingAcl { principal, host, operation, permission_type, .. } = acl;
    let pattern = pattern(acl.resource_type, acl.resource_name, acl.pattern_type);
    Ok(binding(pattern, AclDescription { principal, host, operation, permission_type }))
}

fn pattern(resource_type: i8, name: String, pattern_type: i8) -> ResourcePattern {
    ResourcePattern {
        resource_type: ResourceType::from_code(resource_type),
        name,
        pattern_type: PatternType::from_code(pattern_type),
    }
}

fn binding(pattern: ResourcePattern, acl: AclDescription) -> AclBinding {
    let operation = AclOperation::from_code(acl.operation);
    let permission = AclPermission::from_code(acl.permission_type);
    AclBinding { pattern, principal: acl.principal, host: acl.host, operation, permission }
}
