//! Members of consumer groups.
//!
//! With the classic protocol, the coordinator (a broker) manages the members, and one member, the
//! leader, assigns the partitions. With the protocol of KIP-848, the coordinator does both.
//!
//! Start with [`GroupHandle`], which shares the `GroupChannel` with the driver. One manager is the
//! membership: `ClassicMembership` or `ConsumerMembership`. Both let the `MemberLifecycle` decide
//! when to join and leave, and `OwnedPartitions` hand partitions to the application. The
//! `CommitManager` and the `OffsetFetchManager` handle offsets. The managers share the
//! `MemberState`.

mod assignor;
mod callback_state;
mod classic_membership;
mod commit_manager;
mod consumer_membership;
mod consumer_protocol;
mod group_channel;
mod group_config;
mod group_handle;
mod group_requests;
mod member_lifecycle;
mod member_session;
mod member_state;
mod offset_fetch_manager;
mod owned_partitions;
mod rebalance_loop;
mod subscribed_topics;
mod successor_check;
mod transact_batch_size;
mod transact_loop;

pub use assignor::{AssignableTopics, Assignor, GroupAssignment, GroupMember, ReplicaRacks};
pub use commit_manager::{
    CommitErrors, CommitMode, CommitScope, OffsetsByPartition, RecordOffsets,
};
pub use consumer_protocol::{
    decode_assignment, decode_subscription, encode_assignment, encode_subscription,
};
pub use group_channel::{GroupEvent, GroupMembershipOperation, ReaderPermission, RebalanceEvent};
pub use group_config::{GroupConfig, GroupProtocol};
pub use group_handle::{GroupHandle, PendingCommit, PendingCommitted};
pub(super) use group_requests::{is_temporary, to_millis};
pub(super) use member_state::MemberState;
pub use member_state::{GroupMetadata, TopicFilter, TopicSelection};
pub use transact_loop::TransactLoop;

type ConsumerTurn<'a> = crate::client::Turn<'a, super::ConsumerState>;
