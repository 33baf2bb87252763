//! Members of consumer groups.
//!
//! With the classic protocol, the coordinator (a broker) manages the members, and one member, the leader, assigns the
//! partitions. With the protocol of KIP-848, the coordinator does both.
//!
//! | file | what it is |
//! |---|---|
//! | `group_handle.rs` | [`GroupHandle`]: the application's handle |
//! | `group_channel.rs` | `GroupChannel`: the state that the application and the driver share |
//! | `topic_selection.rs`, `offset_calls.rs` | what the application subscribes to, and what it commits |
//! | `partition_readers.rs` | `PartitionReaders`: one reader for each partition |
//! | `member_state.rs` | `MemberState`: the state that the managers share |
//! | `member_lifecycle.rs` | `MemberLifecycle`: when a consumer joins and leaves, with both protocols |
//! | `member_session.rs` | `MemberSession`: the timeout of heartbeats without a response |
//! | `subscribed_topics.rs` | `SubscribedTopics`: the topics that the application subscribes to |
//! | `owned_partitions.rs` | `OwnedPartitions`: assigns partitions to the application, and revokes them |
//! | `classic_membership.rs` | `ClassicMembership`: the manager that joins and stays in the group |
//! | `consumer_membership.rs` | `ConsumerMembership`: the same with the protocol of KIP-848 |
//! | `reconciliation.rs` | `Reconciliation`: applies the assignments of KIP-848 |
//! | `rebalance_metrics.rs` | `RebalanceMetrics`: the metrics and the span of a rebalance |
//! | `heartbeats.rs` | `Heartbeats`: sends the heartbeats of a member |
//! | `group_leader.rs` | `GroupLeader`: computes the assignment, and watches for new partitions |
//! | `assignor/` | [`Assignor`]: which member reads which partition |
//! | `commit_manager.rs` | `CommitManager`: the manager that commits offsets |
//! | `offset_fetch_manager.rs` | `OffsetFetchManager`: the manager that fetches committed offsets |
//! | `transact_loop.rs` | [`TransactLoop`]: commits offsets in the transactions of a producer |
//! | `consumer_protocol.rs` | the messages that members exchange through the coordinator |
//! | `group_requests.rs` | requests whose fields depend on their version |
//! | `group_config.rs` | settings |

mod assignor;
mod classic_membership;
mod commit_manager;
mod consumer_membership;
mod consumer_protocol;
mod group_channel;
mod group_config;
mod group_handle;
mod group_leader;
mod group_requests;
mod heartbeats;
mod member_lifecycle;
mod member_session;
mod member_state;
mod offset_calls;
mod offset_fetch_manager;
mod owned_partitions;
mod partition_readers;
mod rebalance_metrics;
mod reconciliation;
mod subscribed_topics;
mod topic_selection;
mod transact_loop;

pub use assignor::{AssignableTopics, Assignor, GroupAssignment, GroupMember, ReplicaRacks};
pub use consumer_protocol::{decode_assignment, decode_subscription, encode_assignment, encode_subscription};
pub use group_channel::{GroupEvent, GroupMembershipOperation, RebalanceEvent};
pub use group_config::{GroupConfig, GroupProtocol};
pub use group_handle::{GroupHandle, PendingCommit, PendingCommitted};
pub(super) use group_requests::{is_temporary, to_millis};
pub use member_state::GroupMetadata;
pub(super) use member_state::MemberState;
pub use offset_calls::{CommitMode, CommitScope, OffsetsByPartition, RecordOffsets};
pub use topic_selection::{TopicFilter, TopicSelection};
pub use transact_loop::TransactLoop;

type ConsumerTurn<'a> = crate::client::Turn<'a, super::ConsumerState>;
