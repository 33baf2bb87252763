//! The resources that requests act on, and Kafka's rules for their ACLs
//! (`StandardAuthorizerData.authorize`).

use std::fmt;
use std::net::IpAddr;

use milena_protocol::ErrorCode;
use milena_security::acl::{
    AclBinding, AclOperation, AclPermission, PatternType, ResourcePattern, ResourceType,
};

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
        let mut has_acls = false;
        let mut is_allowed = false;

        for acls in self.acls.of_resource(resource.resource_type(), resource.name()) {
            has_acls = true;
            let of_client = acls.of_client(self.principal, self.address);
            for acl in of_client.filter(|acl| covers(acl, operation)) {
                // One ACL that denies the operation overrides all that allow it.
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

    /// Whether the operation is allowed for some topic name (KIP-679). Kafka:
    /// `Authorizer.authorizeByResourceType`.
    pub(super) fn allows_on_any_topic(&self, operation: AclOperation) -> bool {
        // No topic has this character, so a name that ends with it has no literal ACL.
        const OTHER_NAME: &str = "\0";
        let allows = |name: &str| self.decide(operation, Resource::Topic(name)).is_ok();
        if allows(OTHER_NAME) {
            return true;
        }

        // Any other name that is allowed matches one of the client's own ACLs, so one name for each
        // of their patterns is enough to try.
        let patterns = self.acls.of_type(ResourceType::Topic);
        let mut own_acls = patterns.flat_map(|acls| acls.of_client(self.principal, self.address));
        own_acls.any(|AclBinding { pattern, .. }| match pattern.pattern_type {
            PatternType::Prefixed => allows(&[&pattern.name, OTHER_NAME].concat()),
            _ => allows(&pattern.name),
        })
    }
}

fn covers(acl: &AclBinding, operation: AclOperation) -> bool {
    use AclOperation::*;
    match (acl.operation, operation) {
        (All, _) => true,
        // Allowing an operation also allows describing the resource, but denying it does not deny
        // that.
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

/// What a request acts on.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Resource<'a> {
    Topic(&'a str),
    Group(&'a str),
    TransactionalId(&'a str),
    Cluster,
}

impl<'a> Resource<'a> {
    pub(super) fn name(self) -> &'a str {
        match self {
            Self::Topic(name) | Self::Group(name) | Self::TransactionalId(name) => name,
            Self::Cluster => ResourcePattern::CLUSTER_NAME,
        }
    }

    pub(super) fn resource_type(self) -> ResourceType {
        match self {
            Self::Topic(_) => ResourceType::Topic,
            Self::Group(_) => ResourceType::Group,
            Self::TransactionalId(_) => ResourceType::TransactionalId,
            Self::Cluster => ResourceType::Cluster,
        }
    }

    pub(super) fn error_code(self) -> ErrorCode {
        match self {
            Self::Topic(_) => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            Self::Group(_) => ErrorCode::GROUP_AUTHORIZATION_FAILED,
            Self::TransactionalId(_) => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
            Self::Cluster => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        }
    }

    /// Kafka: `AclEntry.supportedOperations`.
    pub(super) fn supported_operations(self) -> &'static [AclOperation] {
        use AclOperation::*;
        match self {
            Self::Topic(_) => {
                &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs]
            }
            Self::Group(_) => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::TransactionalId(_) => &[Write, Describe, TwoPhaseCommit],
            Self::Cluster => &[
                Create,
                Alter,
                Describe,
                ClusterAction,
                DescribeConfigs,
                AlterConfigs,
                IdempotentWrite,
            ],
        }
    }
}

/// Formats a resource for the log. The client chooses the name, so it is shortened and escaped.
/// Otherwise a client could flood the log or forge entries.
impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const LONGEST_TOPIC_NAME: usize = 249;
        let name = self.name();
        let name = name[..name.floor_char_boundary(LONGEST_TOPIC_NAME)].escape_debug();
        match self {
            Self::Topic(_) => write!(f, "topic {name}"),
            Self::Group(_) => write!(f, "group {name}"),
            Self::TransactionalId(_) => write!(f, "transactional id {name}"),
            Self::Cluster => f.write_str("the cluster"),
        }
    }
}
