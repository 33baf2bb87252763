//! Access control lists: [`AclBinding`], one rule, and [`AclFilter`], a query for rules. Kafka:
//! `org.apache.kafka.common.acl`.

use std::fmt;

/// Defines an enum with Kafka's codes and names. The codes 0 and 1 mean the same in all of them.
macro_rules! coded_enum {
    (
        $(#[$doc:meta])* $type:ident {
            $($(#[$variant_doc:meta])* $variant:ident = $code:literal $name:literal,)+
        }
    ) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        #[non_exhaustive]
        pub enum $type {
            /// A value that this version of Milena does not know.
            Unknown = 0,
            /// Only in filters: any value.
            #[default]
            Any = 1,
            $($(#[$variant_doc])* $variant = $code,)+
        }

        impl $type {
            /// All values except `Unknown` and `Any`.
            pub const VALUES: &[Self] = &[$(Self::$variant),+];

            /// Returns the number in Kafka's protocol.
            pub const fn code(self) -> i8 {
                self as i8
            }

            /// Returns the value with this number in Kafka's protocol.
            pub const fn from_code(code: i8) -> Self {
                match code {
                    1 => Self::Any,
                    $($code => Self::$variant,)+
                    _ => Self::Unknown,
                }
            }

            /// Returns Kafka's name, in capitals.
            pub const fn name(self) -> &'static str {
                match self {
                    Self::Unknown => "UNKNOWN",
                    Self::Any => "ANY",
                    $(Self::$variant => $name,)+
                }
            }

            fn matches(self, other: Self) -> bool {
                self == Self::Any || self == other
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.name())
            }
        }
    };
}

coded_enum! {
    /// What a client does with a resource.
    AclOperation {
        /// All operations.
        All = 2 "ALL",
        /// Consume from a topic, or be a member of a group.
        Read = 3 "READ",
        /// Produce to a topic, or use a transactional id.
        Write = 4 "WRITE",
        /// Create a topic. On the cluster: any topic.
        Create = 5 "CREATE",
        /// Delete a topic or its records, a group or its offsets.
        Delete = 6 "DELETE",
        /// Add partitions to a topic. On the cluster: change ACLs, users, leaders and replicas.
        Alter = 7 "ALTER",
        /// See the resource. Allowing `Read`, `Write`, `Delete` or `Alter` allows this, too.
        Describe = 8 "DESCRIBE",
        /// Send the requests of a broker.
        ClusterAction = 9 "CLUSTER_ACTION",
        /// Read settings and quotas. Allowing `AlterConfigs` allows this, too.
        DescribeConfigs = 10 "DESCRIBE_CONFIGS",
        /// Change settings and quotas.
        AlterConfigs = 11 "ALTER_CONFIGS",
        /// Get a producer id. `Write` on any topic is enough, too.
        IdempotentWrite = 12 "IDEMPOTENT_WRITE",
        /// Create delegation tokens for a user.
        CreateTokens = 13 "CREATE_TOKENS",
        /// See the delegation tokens of a user.
        DescribeTokens = 14 "DESCRIBE_TOKENS",
        /// Take part in a two-phase commit (KIP-939).
        TwoPhaseCommit = 15 "TWO_PHASE_COMMIT",
    }
}

coded_enum! {
    /// Whether an ACL allows or denies.
    AclPermission {
        /// Forbids the operation, even if another ACL allows it.
        Deny = 2 "DENY",
        /// Allows the operation.
        Allow = 3 "ALLOW",
    }
}

coded_enum! {
    /// The kind of resource that an ACL protects.
    ResourceType {
        /// A topic.
        Topic = 2 "TOPIC",
        /// A group.
        Group = 3 "GROUP",
        /// The cluster. Its name is always `kafka-cluster`.
        Cluster = 4 "CLUSTER",
        /// A transactional id.
        TransactionalId = 5 "TRANSACTIONAL_ID",
        /// A delegation token.
        DelegationToken = 6 "DELEGATION_TOKEN",
        /// A user, as the owner of delegation tokens.
        User = 7 "USER",
    }
}

coded_enum! {
    /// How the name in an ACL is compared with the name of a resource.
    PatternType {
        /// Only in filters: all ACLs that apply to the resource with this name.
        Match = 2 "MATCH",
        /// The same name. `*` stands for all names.
        Literal = 3 "LITERAL",
        /// All names that begin with it.
        Prefixed = 4 "PREFIXED",
    }
}

/// The resources that an ACL applies to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ResourcePattern {
    /// The kind of the resources.
    pub resource_type: ResourceType,
    /// A name, the beginning of names, or `*`.
    pub name: String,
    /// Whether `name` is a whole name or a prefix.
    pub pattern_type: PatternType,
}

impl ResourcePattern {
    /// The name of the cluster in ACLs.
    pub const CLUSTER_NAME: &str = "kafka-cluster";

    /// The resource with this name, or all resources of the type for `*`.
    pub fn new(resource_type: ResourceType, name: impl Into<String>) -> Self {
        Self { resource_type, name: name.into(), pattern_type: PatternType::Literal }
    }

    /// The topic with this name, or all topics for `*`.
    pub fn topic(name: impl Into<String>) -> Self {
        Self::new(ResourceType::Topic, name)
    }

    /// The group with this id, or all groups for `*`.
    pub fn group(id: impl Into<String>) -> Self {
        Self::new(ResourceType::Group, id)
    }

    /// The cluster.
    pub fn cluster() -> Self {
        Self::new(ResourceType::Cluster, Self::CLUSTER_NAME)
    }

    /// Extends the pattern to all names that begin with its name.
    #[must_use]
    pub fn prefixed(self) -> Self {
        Self { pattern_type: PatternType::Prefixed, ..self }
    }

    fn applies_to(&self, name: &str) -> bool {
        match self.pattern_type {
            PatternType::Prefixed => name.starts_with(&self.name),
            _ => self.name == name || self.name == "*",
        }
    }
}

/// An ACL: allows or denies a principal one operation on some resources.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AclBinding {
    /// The resources.
    pub pattern: ResourcePattern,
    /// `User:NAME`, or `User:*` for all users.
    pub principal: String,
    /// The client's IP address, a CIDR block (from Kafka 4.4), or `*`.
    pub host: String,
    /// The operation.
    pub operation: AclOperation,
    /// Whether the operation is allowed or denied.
    pub permission: AclPermission,
}

impl AclBinding {
    /// Allows an operation from all hosts. `principal` has the form `User:NAME`.
    pub fn allow(
        principal: impl Into<String>,
        operation: AclOperation,
        pattern: ResourcePattern,
    ) -> Self {
        Self {
            pattern,
            principal: principal.into(),
            host: "*".to_owned(),
            operation,
            permission: AclPermission::Allow,
        }
    }

    /// Denies an operation from all hosts.
    pub fn deny(
        principal: impl Into<String>,
        operation: AclOperation,
        pattern: ResourcePattern,
    ) -> Self {
        Self { permission: AclPermission::Deny, ..Self::allow(principal, operation, pattern) }
    }

    /// Limits the ACL to clients with this IP address, or in this CIDR block.
    #[must_use]
    pub fn host(self, host: impl Into<String>) -> Self {
        Self { host: host.into(), ..self }
    }
}

impl fmt::Display for AclBinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { pattern, principal, host, operation, permission } = self;
        let ResourcePattern { resource_type, name, pattern_type } = pattern;
        write!(
            f,
            "{permission} {principal} from {host} {operation} on {resource_type} {name} \
             ({pattern_type})"
        )
    }
}

/// Selects ACLs. The default selects all of them; each field that is set must be equal to that of
/// the ACL.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AclFilter {
    /// The kind of the resources.
    pub resource_type: ResourceType,
    /// The name in the ACL; with [`PatternType::Match`], the name of a resource.
    pub name: Option<String>,
    /// The type of the pattern.
    pub pattern_type: PatternType,
    /// The principal. `User:*` selects only the ACLs that have this text.
    pub principal: Option<String>,
    /// The host. `*` selects only the ACLs that have this text.
    pub host: Option<String>,
    /// The operation. `All` selects only the ACLs that have this value.
    pub operation: AclOperation,
    /// Whether the ACLs allow or deny.
    pub permission: AclPermission,
}

impl AclFilter {
    /// Whether the filter selects `acl`.
    pub fn matches(&self, acl: &AclBinding) -> bool {
        let is_equal = |wanted: &Option<String>, text: &str| {
            wanted.as_ref().is_none_or(|wanted| wanted == text)
        };
        let has_name = match self.pattern_type {
            PatternType::Match => {
                self.name.as_ref().is_none_or(|name| acl.pattern.applies_to(name))
            }
            other => {
                other.matches(acl.pattern.pattern_type) && is_equal(&self.name, &acl.pattern.name)
            }
        };

        has_name
            && self.resource_type.matches(acl.pattern.resource_type)
            && is_equal(&self.principal, &acl.principal)
            && is_equal(&self.host, &acl.host)
            && self.operation.matches(acl.operation)
            && self.permission.matches(acl.permission)
    }
}

/// Selects the ACLs with exactly this pattern.
impl From<ResourcePattern> for AclFilter {
    fn from(ResourcePattern { resource_type, name, pattern_type }: ResourcePattern) -> Self {
        Self { resource_type, name: Some(name), pattern_type, ..Self::default() }
    }
}

/// Selects exactly this ACL.
impl From<AclBinding> for AclFilter {
    fn from(AclBinding { pattern, principal, host, operation, permission }: AclBinding) -> Self {
        Self {
            principal: Some(principal),
            host: Some(host),
            operation,
            permission,
            ..pattern.into()
        }
    }
}
