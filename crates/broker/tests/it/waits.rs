//! The reads and waits that `EmbeddedCluster` offers to tests, right after a change.

use std::time::{Duration, Instant};

use bytes::Bytes;
use milena_broker::{EmbeddedCluster, GroupWait, Intercept, InterceptAction, NewRecord};
use milena_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use milena_protocol::messages::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, JoinGroupRequest,
    JoinGroupRequestProtocol, JoinGroupResponse, OffsetCommitRequest, SyncGroupRequest,
    SyncGroupRequestAssignment, consumer_protocol_assignment,
};
use milena_protocol::{ApiKey, Encoder, ErrorCode, Message};

use crate::support::{Client, SOON, batch, eventually, fetch_request, produce_request};

const OFFSETS: &str = "__consumer_offsets";
/// How long a fault holds back what a read must wait for.
const DELAY: Duration = Duration::from_millis(100);

/// Starts a cluster with the topic `t`, and with one coordinator for all groups.
async fn start(brokers: i16, partitions: i32) -> EmbeddedCluster {
    let builder = EmbeddedCluster::builder()
        .brokers(brokers.into())
        .session_timeout(SOON)
        .set("offsets.topic.num.partitions", "1");
    let cluster = builder.start().await.unwrap();

    cluster.create_topic("t", partitions, brokers).await.unwrap();
    connect(&cluster, "t").await.coordinator("g").await;
    cluster
}

/// Connects to the leader of a topic's first partition.
async fn connect(cluster: &EmbeddedCluster, topic: &str) -> Client {
    let leader = cluster.leader(topic, 0).unwrap();
    let broker = cluster.status().into_iter().find(|broker| broker.id == leader).unwrap();
    Client::connect(broker.bootstrap.parse().unwrap()).await
}

fn embedded(message: &impl Message) -> Bytes {
    let mut encoder = Encoder::new();
    encoder.i16(0);
    message.encode(&mut encoder, 0).unwrap();
    encoder.finish().concat().into()
}

/// Commits an offset of `t`-0 for the group `g`, which must have no members.
async fn commit(cluster: &EmbeddedCluster, committed_offset: i64) {
    let partitions = vec![OffsetCommitRequestPartition { committed_offset, ..Default::default() }];
    let topic = OffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() };
    let request = OffsetCommitRequest {
        group_id: "g".into(),
        generation_id_or_member_epoch: -1,
        topics: vec![topic],
        ..Default::default()
    };

    eventually(async || {
        let response = connect(cluster, OFFSETS).await.call(8, &request).await;
        let code = response.topics[0].partitions[0].error_code;
        if code.is_ok() { Ok(()) } else { Err(code.to_string()) }
    })
    .await;
}

/// Joins the group `g` as its only member. The rebalance lasts until [`assign`].
async fn join(client: &mut Client, topics: &[&str]) -> JoinGroupResponse {
    let topics = topics.iter().map(|topic| (*topic).to_owned()).collect();
    let metadata = embedded(&ConsumerProtocolSubscription { topics, ..Default::default() });
    let request = JoinGroupRequest {
        group_id: "g".into(),
        session_timeout_ms: 600_000,
        rebalance_timeout_ms: 600_000,
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata }],
        ..Default::default()
    };

    eventually(async || {
        let response = client.call(3, &request).await;
        if response.error_code.is_ok() { Ok(response) } else { Err(format!("{response:?}")) }
    })
    .await
}

/// Ends the rebalance, and gives the member these partitions of `t`.
async fn assign(client: &mut Client, member: &JoinGroupResponse, partitions: &[i32]) {
    let topic = consumer_protocol_assignment::TopicPartition {
        topic: "t".into(),
        partitions: partitions.to_vec(),
    };
    let assignment =
        ConsumerProtocolAssignment { assigned_partitions: vec![topic], ..Default::default() };
    let request = SyncGroupRequest {
        group_id: "g".into(),
        generation_id: member.generation_id,
        member_id: member.member_id.clone(),
        assignments: vec![SyncGroupRequestAssignment {
            member_id: member.member_id.clone(),
            assignment: embedded(&assignment),
        }],
        ..Default::default()
    };

    assert_eq!(client.call(3, &request).await.error_code, ErrorCode::NONE);
}

/// Checks that a short wait fails, and that its error ends with `expected`. On a busy machine, the
/// first attempts may end before they have seen that state.
async fn assert_times_out<'a>(wait: impl Fn() -> GroupWait<'a>, expected: &str) {
    eventually(async || {
        let error = wait().timeout(Duration::from_millis(50)).await.unwrap_err().to_string();
        if error.ends_with(expected) { Ok(()) } else { Err(error) }
    })
    .await;
}

/// Checks that a short wait uses all of its time, and then succeeds. On a busy machine, an attempt
/// may fail because the cluster does not answer in time.
async fn assert_succeeds_at_timeout<'a>(wait: impl Fn() -> GroupWait<'a>) {
    eventually(async || {
        let started_at = Instant::now();
        wait().timeout(DELAY).await.map_err(|error| error.to_string())?;
        assert!(started_at.elapsed() >= DELAY, "the wait ended although a position is missing");
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn cluster_13_members_are_ready_when_they_have_positions() {
    let cluster = start(1, 3).await;
    commit(&cluster, 0).await;
    let mut client = connect(&cluster, OFFSETS).await;
    let member = join(&mut client, &["t"]).await;
    assign(&mut client, &member, &[0, 1, 2]).await;
    let wait = || cluster.wait_for_group("g").members(1);

    let fetch_forever = async |partitions: &[i32]| {
        let mut client = connect(&cluster, "t").await;
        for partition in partitions.iter().cycle() {
            client.call(12, &fetch_request("t", *partition, 0, 5)).await;
        }
    };

    assert_succeeds_at_timeout(wait).await;
    tokio::select! {
        () = assert_succeeds_at_timeout(wait) => {}
        () = fetch_forever(&[1]) => unreachable!(),
    }

    // Partition 0 needs no fetch, because its position is the committed offset.
    let ends_early = eventually(async || {
        let timeout = Duration::from_secs(1);
        let started_at = Instant::now();
        let group = wait().timeout(timeout).await.map_err(|error| error.to_string())?;
        if started_at.elapsed() < timeout { Ok(group) } else { Err("no positions".to_owned()) }
    });
    tokio::select! {
        group = ends_early => assert_eq!(group.members[0].partitions.len(), 3),
        () = fetch_forever(&[1, 2]) => unreachable!(),
    }
}

#[tokio::test]
async fn cluster_13_wait_without_time_needs_only_the_members() {
    let cluster = start(1, 1).await;
    let mut client = connect(&cluster, OFFSETS).await;
    let member = join(&mut client, &["t"]).await;
    assign(&mut client, &member, &[0]).await;

    eventually(async || {
        let wait = cluster.wait_for_group("g").members(1).timeout(Duration::ZERO);
        wait.await.map_err(|error| error.to_string())
    })
    .await;
    assert_times_out(|| cluster.wait_for_group("g").members(2), "the members [\"test\"]").await;
}

/// A cooperative group is stable between the two rounds of its rebalance.
#[tokio::test]
async fn cluster_13_members_are_not_ready_while_a_partition_has_no_owner() {
    let cluster = start(1, 2).await;
    commit(&cluster, 0).await;
    let mut client = connect(&cluster, OFFSETS).await;
    let member = join(&mut client, &["t"]).await;
    assign(&mut client, &member, &[0]).await;

    assert_succeeds_at_timeout(|| cluster.wait_for_group("g")).await;
}

#[tokio::test]
async fn cluster_14_rebalance_does_not_hide_a_topic_without_commits() {
    let cluster = start(1, 1).await;
    cluster.create_topic("u", 1, 1).await.unwrap();
    cluster.produce("u", 0, &[NewRecord::default()]).await.unwrap();
    commit(&cluster, 0).await;
    join(&mut connect(&cluster, OFFSETS).await, &["t", "u"]).await;

    assert_times_out(|| cluster.wait_for_group("g").caught_up(), "u-0: no commit, end 1").await;
}

#[tokio::test]
async fn cluster_14_unreplicated_record_keeps_a_group_from_being_caught_up() {
    let cluster = start(2, 1).await;
    commit(&cluster, 0).await;
    assert!(cluster.group("g").await.unwrap().is_caught_up());

    let _fault = cluster.partition(1, 2).unwrap();
    connect(&cluster, "t").await.call(9, &produce_request("t", 0, batch(&["a"]), 1)).await;

    assert!(!cluster.group("g").await.unwrap().is_caught_up());
}

#[tokio::test]
async fn cluster_15_records_include_a_write_with_acks_1() {
    let cluster = start(2, 1).await;
    let follower = 3 - cluster.leader("t", 0).unwrap();
    let _fault = cluster.delay(follower, DELAY).unwrap();

    connect(&cluster, "t").await.call(9, &produce_request("t", 0, batch(&["a"]), 1)).await;

    assert_eq!(cluster.records("t").await.unwrap().len(), 1);
}

#[tokio::test]
async fn cluster_16_groups_are_listed_while_their_coordinator_moves() {
    let builder = EmbeddedCluster::builder()
        .session_timeout(Duration::from_millis(500))
        .set("offsets.topic.num.partitions", "1");
    let cluster = builder.start().await.unwrap();
    cluster.create_topic("t", 1, 3).await.unwrap();
    connect(&cluster, "t").await.coordinator("g").await;
    commit(&cluster, 0).await;

    // The controller has elected the successor some time before that broker learns of it.
    let roles = Intercept::on(ApiKey::LeaderAndIsr).include_inter_broker();
    let _fault = cluster.intercept(roles, InterceptAction::delay(DELAY)).unwrap();
    cluster.kill(cluster.leader(OFFSETS, 0).unwrap()).unwrap();

    assert_eq!(cluster.groups().await.unwrap(), ["g"]);
}
