//! Kafka's rules for ACLs (`StandardAuthorizerData.authorize`).

use std::fmt;
use std::net::IpAddr;

use milena_security::acl::{AclBinding, AclOperation, AclPermission, PatternType, ResourceType};

use super::resource::Resource;
use crate::configs::AclIndex;

/// The ACLs as they apply to one client that is not a super user.
pub(super) struct AclQuery<'a> {
    pub(super) acls: &'a AclIndex,
    pub(super) principal: &'a str,
    pub(super) address: IpAddr,
    pub(super) allow_if_no_acl: bool,
}

/// Why an operation is denied.
pub(super) enum DenyingRule<'a> {
    Acl(&'a AclBinding),
    NoAllowingAcl,
}

impl<'a> AclQuery<'a> {
    pub(super) fn decide(
        &self,
        operation: AclOperation,
        resource: Resource<'_>,
    ) -> Result<(), DenyingRule<'a>> {
        let (mut has_acls, mut is_allowed) = (false, false);
        for acls in self.acls.of_resource(resource.resource_type(), resource.name()) {
            has_acls = true;
            for acl in acls.of_client(self.principal, self.address).filter(|acl| covers(acl, operation)) {
                if acl.permission != AclPermission::Allow {
                    return Err(DenyingRule::Acl(acl));
                }
                is_allowed = true;
            }
        }
        if is_allowed || (!has_acls && self.allow_if_no_acl) {
            Ok(())
        } else {
            Err(DenyingRule::NoAllowingAcl)
        }
    }

    /// Whether the operation is allowed for some topic name (KIP-679). Kafka: `Authorizer.authorizeByResourceType`.
    pub(super) fn allows_on_any_topic(&self, operation: AclOperation) -> bool {
        // No topic has this character, so a name that ends with it has no literal ACL.
        const OTHER_NAME: &str = "\0";
        let allows = |name: &str| self.decide(operation, Resource::Topic(name)).is_ok();
        let patterns = self.acls.of_type(ResourceType::Topic);
        let mut own = patterns.flat_map(|acls| acls.of_client(self.principal, self.address));
        allows(OTHER_NAME)
            || own.any(|AclBinding { pattern, .. }| match pattern.pattern_type {
                PatternType::Prefixed => allows(&[&pattern.name, OTHER_NAME].concat()),
                _ => allows(&pattern.name),
            })
    }
}

fn covers(acl: &AclBinding, operation: AclOperation) -> bool {
    use AclOperation::*;
    match (acl.operation, operation) {
        (All, _) => true,
        (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs) => {
            acl.permission == AclPermission::Allow
        }
        (named, _) => named == operation,
    }
}

impl fmt::Display for DenyingRule<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Acl(acl) => acl.fmt(f),
            Self::NoAllowingAcl => f.write_str("no ACL allows it"),
        }
    }
}
