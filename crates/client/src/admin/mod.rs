//! The arguments and results of the calls of an [`Admin`](crate::Admin) client.
//!
//! Each call returns an [`AdminRequest`], which is sent when it is awaited. A call with many items
//! results in a [`PerItem`], because each item can fail alone.
//!
//! | subject | start with |
//! |---|---|
//! | topics and partitions | [`NewTopic`], [`TopicDescription`], [`OffsetSpec`], [`PartitionReassignment`] |
//! | settings | [`ConfigResource`], [`ConfigAlteration`] |
//! | groups | [`GroupListing`], [`GroupDescription`], [`GroupLag`], [`OffsetResetPlan`] |
//! | transactions | [`TransactionListing`], [`ProducerDescription`] |
//! | brokers and controllers | [`ClusterDescription`], [`LogDirDescription`], [`QuorumInfo`] |
//! | rights, quotas and users | [`AclBinding`], [`QuotaEntity`], [`ScramAlteration`], [`DelegationToken`] |

mod acls;
pub(crate) mod client;
mod cluster;
mod configs;
mod delegation_tokens;
mod group_lag;
mod group_progress;
mod groups;
mod log_dirs;
mod offset_reset;
mod offsets;
mod quorum;
mod quotas;
mod replicas;
mod request;
mod share_groups;
mod streams_groups;
mod topics;
mod transactions;
mod users;

pub use cluster::{BrokerDescription, ClusterDescription, FeatureMetadata, FeatureUpdate};
pub use configs::{ConfigAlteration, ConfigEntry, ConfigResource, ConfigSource, ConfigSynonym};
pub use delegation_tokens::{DelegationToken, NewDelegationToken};
pub use group_lag::{GroupLag, LagReport, LagSummary, PartitionLag};
pub use group_progress::{GroupProgress, PartitionProgress};
pub use groups::{GroupDescription, GroupListing, GroupState, GroupType, MemberDescription};
pub use log_dirs::{LogDirDescription, ReplicaInfo, TopicPartitionReplica};
pub use milena_security::acl::{
    AclBinding, AclFilter, AclOperation, AclPermission, PatternType, ResourcePattern, ResourceType,
};
pub use offset_reset::{OffsetChange, OffsetResetPlan, ResetTarget};
pub use offsets::OffsetSpec;
pub use quorum::{QuorumInfo, QuorumReplica, RaftVoterEndpoint};
pub use quotas::{QuotaAlteration, QuotaEntity};
pub use replicas::{ElectionType, PartitionReassignment};
use request::Call;
pub use request::{
    AdminFuture, AdminRequest, AlterOptions, CreateTopicsOptions, DescribeClusterOptions,
    DescribeConfigsOptions, DescribeProducersOptions, ListOffsetsOptions, PerItem,
    ReassignmentOptions,
};
pub use share_groups::SharePartitionOffset;
pub use streams_groups::{
    StreamsAssignment, StreamsGroupDescription, StreamsMemberDescription, SubtopologyDescription,
};
pub use topics::{CreatedTopic, NewPartitions, NewTopic, PartitionDescription, TopicDescription};
pub use transactions::{
    ProducerDescription, TransactionDescription, TransactionFilter, TransactionListing,
};
pub use users::{ScramAlteration, ScramCredentialInfo, ScramMechanism};

fn names<T: AsRef<str>>(topics: impl IntoIterator<Item = T>) -> Vec<String> {
    topics.into_iter().map(|topic| topic.as_ref().to_owned()).collect()
}

/// Converts a field that is negative if the broker has no value for it.
fn known<T: Default + PartialOrd>(value: T) -> Option<T> {
    (value >= T::default()).then_some(value)
}
