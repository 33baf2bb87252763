//! [`Resource`]: what a request acts on.

use std::fmt;

use milena_protocol::ErrorCode;
use milena_security::acl::{AclOperation, ResourcePattern, ResourceType};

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
            Self::Topic(_) => &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs],
            Self::Group(_) => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::TransactionalId(_) => &[Write, Describe, TwoPhaseCommit],
            Self::Cluster => {
                &[Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite]
            }
        }
    }
}

/// The client chooses the name. So it is shortened and escaped, or it could flood or forge the log.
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
