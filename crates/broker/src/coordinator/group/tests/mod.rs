//! Tests of groups in virtual time, with a vector as the log.

mod classic;
mod consumer;
mod consumer_offsets;
mod consumer_requests;
mod failover;
mod migration;
mod offsets;
mod random;
mod random_mixed;
mod requests;
mod share;
mod transactions;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::messages::{ConsumerProtocolSubscription, OffsetCommitValue};
use milena_protocol::{Encoder, ErrorCode, Message, Uuid};

use super::classic::{
    JoinGroup, JoinResult, JoinedGeneration, LeavingMember, MemberInGeneration, SyncGroup,
    SyncResult,
};
use super::context::{GroupContext, GroupShard};
use super::description::GroupDescription;
use super::offsets::OffsetToCommit;
use super::state::GroupOffsets;
use super::{listing, membership, offsets as committed};
use crate::cluster_state::{ClusterState, PartitionRegistration, TopicState};
use crate::configs::{GroupConfig, GroupConfigs};
use crate::coordinator::runtime::harness::ShardHarness;
use crate::coordinator::runtime::{OperationKey, PendingResponse};

const SESSION: Duration = Duration::from_secs(10);
const REBALANCE: Duration = Duration::from_mins(1);

/// A partition of `__consumer_offsets` with the group `g`, in a cluster with the topics `t` and
/// `u`.
struct Groups {
    shard: ShardHarness<GroupShard>,
    /// New members are called m1, m2 and so on.
    members: u32,
    /// The topic that clients may not describe.
    hidden_topic: &'static str,
}

fn topic(id: u8) -> Arc<TopicState> {
    let partitions = vec![PartitionRegistration::new(vec![1], |_| true); 4];
    TopicState { id: Uuid([id; 16]), configs: BTreeMap::new(), partitions }.into()
}

/// The metadata that a current Java consumer joins with.
fn subscription(topics: &[&str]) -> Bytes {
    let topics = topics.iter().map(|topic| (*topic).to_owned()).collect();
    let mut encoder = Encoder::new();
    encoder.i16(3);
    ConsumerProtocolSubscription { topics, ..Default::default() }.encode(&mut encoder, 3).unwrap();
    encoder.finish().concat().into()
}

fn offset(topic_id: u8, offset: i64, now_ms: i64) -> OffsetCommitValue {
    OffsetCommitValue {
        offset,
        topic_id: Uuid([topic_id; 16]),
        commit_timestamp: now_ms,
        metadata: "note".to_owned(),
        ..Default::default()
    }
}

impl Groups {
    fn new() -> Self {
        Self::with_config(GroupConfig::default())
    }

    fn with_config(config: GroupConfig) -> Self {
        let mut cluster = ClusterState::new("c".to_owned());
        cluster.topics = BTreeMap::from([("t".to_owned(), topic(1)), ("u".to_owned(), topic(2))]);
        Self {
            shard: ShardHarness::new(cluster, GroupConfigs::new(config)),
            members: 0,
            hidden_topic: "secret",
        }
    }

    fn set_topic(&mut self, name: &str, id: u8, partitions: usize) {
        let partitions = vec![PartitionRegistration::new(vec![1], |_| true); partitions];
        let topic = TopicState { id: Uuid([id; 16]), configs: BTreeMap::new(), partitions };
        self.shard.cluster.topics.insert(name.to_owned(), topic.into());
    }

    fn join_as(
        &mut self,
        member_id: &str,
        change: impl FnOnce(&mut JoinGroup),
    ) -> PendingResponse<JoinResult> {
        let mut join = JoinGroup {
            group_id: "g".to_owned(),
            member_id: member_id.to_owned(),
            instance_id: None,
            client_id: "c".to_owned(),
            client_host: "/127.0.0.1".to_owned(),
            session_timeout: SESSION,
            rebalance_timeout: REBALANCE,
            protocol_type: "consumer".to_owned(),
            protocols: vec![("range".to_owned(), subscription(&["t"]))],
            require_known_member: false,
            supports_skipping_assignment: true,
        };
        change(&mut join);
        self.members += 1;
        let new_id = format!("m{}", self.members);
        let key = OperationKey::Exclusive(join.group_id.clone());
        self.shard.submit(key, |context, to| membership::join(context, to, join, new_id))
    }

    fn join(&mut self, member_id: &str) -> PendingResponse<JoinResult> {
        self.join_as(member_id, |_| {})
    }

    fn sync(
        &mut self,
        member_id: &str,
        generation: i32,
        assignments: &[(&str, &'static str)],
    ) -> PendingResponse<SyncResult> {
        let assignments =
            assignments.iter().map(|(id, to)| ((*id).to_owned(), (*to).into())).collect();
        self.sync_bytes(member_id, generation, assignments)
    }

    fn sync_bytes(
        &mut self,
        member_id: &str,
        generation: i32,
        assignments: Vec<(String, Bytes)>,
    ) -> PendingResponse<SyncResult> {
        let sync = SyncGroup {
            group_id: "g".to_owned(),
            member_id: member_id.to_owned(),
            instance_id: None,
            generation,
            protocol_type: None,
            protocol: None,
            assignments,
        };
        self.shard.submit(key(), move |context, to| membership::sync(context, to, &sync))
    }

    fn heartbeat(&mut self, member_id: &str, generation: i32) -> Result<(), ErrorCode> {
        let member = member(member_id, generation);
        let key = OperationKey::Shared("g".to_owned());
        response_of(
            self.shard.submit(key, move |context, to| membership::heartbeat(context, to, &member)),
        )
    }

    fn leave(&mut self, members: &[(&str, Option<&str>)]) -> Vec<Result<(), ErrorCode>> {
        let leaving = |(id, instance): &(&str, Option<&str>)| LeavingMember {
            member_id: (*id).to_owned(),
            instance_id: instance.map(str::to_owned),
        };
        let leaving: Vec<_> = members.iter().map(leaving).collect();
        let left =
            move |context: &mut GroupContext<'_>, to| membership::leave(context, to, "g", &leaving);
        response_of(self.shard.submit(key(), left)).unwrap()
    }

    fn commit(
        &mut self,
        committer: MemberInGeneration,
        topic: &str,
        offset: OffsetCommitValue,
    ) -> PendingResponse<()> {
        let offsets = vec![OffsetToCommit { topic: topic.to_owned(), partition: 0, value: offset }];
        let key = OperationKey::Shared(committer.group_id.clone());
        self.shard.submit(key, move |context, to| {
            committed::commit(context, to, &committer, offsets, None);
        })
    }

    /// Commits offset 7 of partition 0 of topic `t`.
    fn commit_as(&mut self, member_id: &str, generation: i32) -> Result<(), ErrorCode> {
        let offset = offset(1, 7, self.shard.now_ms);
        response_of(self.commit(member(member_id, generation), "t", offset))
    }

    fn offsets(&mut self, group_id: &'static str) -> GroupOffsets {
        let key = OperationKey::Shared(group_id.to_owned());
        let fetch = move |context: &mut GroupContext<'_>, to| {
            committed::fetch(context, to, group_id, None, None);
        };
        response_of(self.shard.submit(key, fetch)).unwrap().committed
    }

    fn delete(&mut self, group_id: &'static str) -> Result<(), ErrorCode> {
        let key = OperationKey::Exclusive(group_id.to_owned());
        response_of(
            self.shard
                .submit(key, move |context, to| committed::delete_group(context, to, group_id)),
        )
    }

    fn describe(&mut self) -> Option<GroupDescription> {
        response_of(self.shard.submit(key(), |context, to| listing::describe(context, to, "g")))
            .unwrap()
    }

    fn state(&mut self) -> &'static str {
        self.describe().unwrap().state
    }

    /// Id and state of each group.
    fn list(&mut self) -> Vec<(String, &'static str)> {
        let listed = response_of(self.shard.submit(OperationKey::All, listing::list)).unwrap();
        listed.into_iter().map(|group| (group.group_id, group.state)).collect()
    }

    /// A stable group of m1, which leads, and m2, in generation 2.
    fn pair() -> Self {
        let mut groups = Self::new();
        let mut first = groups.join("");
        assert_eq!(joined(&mut first).generation, 1);
        groups.sync("m1", 1, &[("m1", "all")]);
        let mut second = groups.join("");
        assert_eq!(groups.heartbeat("m1", 1), Err(ErrorCode::REBALANCE_IN_PROGRESS));
        let leader = joined(&mut groups.join("m1"));
        assert_eq!((leader.leader.as_str(), leader.generation), ("m1", 2));
        let ids: Vec<_> = leader.members.iter().map(|member| member.member_id.as_str()).collect();
        assert_eq!(ids, ["m1", "m2"]);
        assert!(joined(&mut second).members.is_empty(), "only the leader makes the assignment");
        let mut follower = groups.sync("m2", 2, &[]);
        assert!(follower.try_receive().is_none(), "it waits for the leader");
        let leader = groups.sync("m1", 2, &[("m1", "one"), ("m2", "two")]);
        let assignments =
            (response_of(leader).unwrap().assignment, response_of(follower).unwrap().assignment);
        assert_eq!(assignments, ("one".into(), "two".into()));
        assert_eq!(groups.state(), "Stable");
        groups
    }
}

fn key() -> OperationKey {
    OperationKey::Exclusive("g".to_owned())
}

fn member(member_id: &str, generation: i32) -> MemberInGeneration {
    let group_id = "g".to_owned();
    let member_id = member_id.to_owned();
    MemberInGeneration {
        group_id,
        member_id,
        instance_id: None,
        generation,
        supports_member_epochs: true,
    }
}

/// Returns the response; panics if there is none yet.
fn response_of<T>(mut pending: PendingResponse<T>) -> Result<T, ErrorCode> {
    pending.try_receive().expect("an answer")
}

fn joined(pending: &mut PendingResponse<JoinResult>) -> JoinedGeneration {
    match pending.try_receive() {
        Some(Ok(JoinResult::Joined(joined))) => joined,
        other => panic!("{other:?}"),
    }
}

fn refused(pending: PendingResponse<JoinResult>) -> ErrorCode {
    response_of(pending).expect_err("a refused join")
}
