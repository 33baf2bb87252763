//! [`GroupCoordinator`]: passes requests to the groups that this broker coordinates.

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::ErrorCode;
use milena_protocol::messages::ConsumerGroupHeartbeatResponse;
use milena_protocol::messages::consumer_group_describe_response::DescribedGroup;

use super::classic::{
    JoinGroup, JoinResult, LeavingMember, MemberInGeneration, SyncGroup, SyncResult,
};
use super::consumer_membership::{self, ConsumerHeartbeat};
use super::context::{GroupContext, GroupShard};
use super::description::{GroupDescription, GroupListing};
use super::offsets::{self, FetchedOffsets, OffsetToCommit, TopicPartitions};
use super::{listing, membership};
use crate::coordinator::runtime::{
    CoordinatorRuntime, OperationKey, PendingResponse, Responder, RuntimeDeps, TransactionalWrite,
    TxnMarker,
};
use crate::tasks::random_uuid;

/// Coordinates the groups whose partition of `__consumer_offsets` this broker leads.
///
/// Awaiting a method queues the request; the returned [`PendingResponse`] gives the response later.
/// So the requests of one connection stay in order.
#[derive(Debug)]
pub(crate) struct GroupCoordinator {
    runtime: CoordinatorRuntime<GroupShard>,
}

impl GroupCoordinator {
    pub(crate) fn new(deps: RuntimeDeps<GroupShard>) -> Self {
        Self { runtime: CoordinatorRuntime::new(deps) }
    }

    pub(crate) fn runtime(&self) -> &CoordinatorRuntime<GroupShard> {
        &self.runtime
    }

    /// Queues an operation, or fails with INVALID_GROUP_ID if its group id is empty.
    ///
    /// Not every operation uses this check. Old consumers commit with an empty group id by default,
    /// so Kafka allows committing and fetching offsets, DescribeGroups and DeleteGroups for that
    /// group. It just cannot have members.
    async fn submit_to_named_group<T: Send + 'static>(
        &self,
        key: OperationKey,
        operation: impl FnOnce(&mut GroupContext<'_>, Responder<T>) + Send + 'static,
    ) -> PendingResponse<T> {
        if matches!(&key, OperationKey::Exclusive(id) | OperationKey::Shared(id) if id.is_empty()) {
            return PendingResponse::failed(ErrorCode::INVALID_GROUP_ID);
        }
        self.runtime.submit_by_key(key, operation).await
    }

    /// Joins a group. The response comes when the generation begins, at the latest after the
    /// longest rebalance timeout of the members.
    pub(crate) async fn join(&self, join: JoinGroup) -> PendingResponse<JoinResult> {
        let prefix = join.instance_id.as_ref().unwrap_or(&join.client_id);
        let new_id = format!("{prefix}-{}", random_uuid());
        let key = OperationKey::Exclusive(join.group_id.clone());
        self.submit_to_named_group(key, |context, to| membership::join(context, to, join, new_id))
            .await
    }

    /// Fetches a member's assignment. The response comes when the leader has sent the assignments.
    pub(crate) async fn sync(&self, sync: SyncGroup) -> PendingResponse<SyncResult> {
        let key = OperationKey::Exclusive(sync.group_id.clone());
        self.submit_to_named_group(key, move |context, to| membership::sync(context, to, &sync))
            .await
    }

    pub(crate) async fn heartbeat(&self, member: MemberInGeneration) -> PendingResponse<()> {
        let key = OperationKey::Shared(member.group_id.clone());
        self.submit_to_named_group(key, move |context, to| {
            membership::heartbeat(context, to, &member);
        })
        .await
    }

    /// Removes members from a group. The response has one result for each member.
    pub(crate) async fn leave(
        &self,
        group_id: String,
        members: Vec<LeavingMember>,
    ) -> PendingResponse<Vec<Result<(), ErrorCode>>> {
        let key = OperationKey::Exclusive(group_id.clone());
        self.submit_to_named_group(key, move |context, to| {
            membership::leave(context, to, &group_id, &members);
        })
        .await
    }

    pub(crate) async fn consumer_heartbeat(
        &self,
        heartbeat: ConsumerHeartbeat,
    ) -> PendingResponse<ConsumerGroupHeartbeatResponse> {
        let key = OperationKey::Exclusive(heartbeat.request.group_id.clone());
        self.runtime
            .submit_by_key(key, move |context, to| {
                consumer_membership::heartbeat(context, to, &heartbeat);
            })
            .await
    }

    pub(crate) async fn describe_consumer_group(
        &self,
        group_id: String,
    ) -> PendingResponse<DescribedGroup> {
        let key = OperationKey::Shared(group_id.clone());
        self.submit_to_named_group(key, |context, to| {
            consumer_membership::describe(context, to, group_id);
        })
        .await
    }

    /// Runs an operation of `share_members` or `share_state`.
    pub(crate) async fn submit_to_share_group<T, F>(
        &self,
        group_id: &str,
        operation: F,
    ) -> PendingResponse<T>
    where
        T: Send + 'static,
        F: FnOnce(&mut GroupContext<'_>, &str) -> Result<T, ErrorCode> + Send + 'static,
    {
        let group_id = group_id.to_owned();
        let key = OperationKey::Exclusive(group_id.clone());
        self.runtime
            .submit_by_key(key, move |context, to| {
                let response = operation(context, &group_id);
                context.respond(to, response);
            })
            .await
    }

    /// Commits offsets, if `committer` is allowed to.
    pub(crate) async fn commit(
        &self,
        committer: MemberInGeneration,
        offsets: Vec<OffsetToCommit>,
        transaction: Option<TransactionalWrite>,
    ) -> PendingResponse<()> {
        let key = OperationKey::Shared(committer.group_id.clone());
        self.runtime
            .submit_by_key(key, move |context, to| {
                offsets::commit(context, to, &committer, offsets, transaction);
            })
            .await
    }

    /// Writes a marker to a partition of `__consumer_offsets`, which commits or discards the
    /// offsets of its transaction.
    pub(crate) async fn write_marker(
        &self,
        partition: i32,
        marker: TxnMarker,
    ) -> PendingResponse<()> {
        self.runtime
            .submit(partition, OperationKey::All, move |context, to| {
                offsets::write_marker(context, to, marker);
            })
            .await
    }

    /// Fetches the committed offsets for `topics`, or all of them if it is `None`. `member` is the
    /// sender's member id and epoch.
    pub(crate) async fn offsets(
        &self,
        group_id: String,
        member: Option<(String, i32)>,
        topics: Option<TopicPartitions>,
    ) -> PendingResponse<FetchedOffsets> {
        let key = OperationKey::Shared(group_id.clone());
        self.runtime
            .submit_by_key(key, move |context, to| {
                offsets::fetch(context, to, &group_id, member, topics.as_ref());
            })
            .await
    }

    /// Deletes offsets. The response has a result for each topic.
    pub(crate) async fn delete_offsets(
        &self,
        group_id: String,
        topics: TopicPartitions,
    ) -> PendingResponse<BTreeMap<String, ErrorCode>> {
        let key = OperationKey::Exclusive(group_id.clone());
        self.submit_to_named_group(key, move |context, to| {
            offsets::delete_offsets(context, to, &group_id, topics);
        })
        .await
    }

    /// Deletes a group that has no members, with its offsets.
    pub(crate) async fn delete(&self, group_id: String) -> PendingResponse<()> {
        let key = OperationKey::Exclusive(group_id.clone());
        self.runtime
            .submit_by_key(key, move |context, to| offsets::delete_group(context, to, &group_id))
            .await
    }

    /// Describes a classic group. The response is None when there is none with this id.
    pub(crate) async fn describe(
        &self,
        group_id: String,
    ) -> PendingResponse<Option<GroupDescription>> {
        let key = OperationKey::Shared(group_id.clone());
        self.runtime
            .submit_by_key(key, move |context, to| listing::describe(context, to, &group_id))
            .await
    }

    /// Returns the topics to which the members of a group subscribe.
    pub(crate) async fn subscribed_topics(
        &self,
        group_id: String,
    ) -> PendingResponse<BTreeSet<String>> {
        let key = OperationKey::Shared(group_id.clone());
        self.runtime
            .submit_by_key(key, move |context, to| {
                let topics = listing::subscribed_topics(context, &group_id);
                context.respond(to, Ok(topics));
            })
            .await
    }

    /// Lists the groups that this broker coordinates.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS while a partition of `__consumer_offsets` is still being
    /// loaded.
    pub(crate) async fn list(&self) -> Result<Vec<GroupListing>, ErrorCode> {
        self.runtime.collect(listing::list).await
    }
}
