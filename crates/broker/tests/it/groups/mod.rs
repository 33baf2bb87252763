//! Consumer groups over real sockets.

mod share_groups;

use std::collections::BTreeMap;

use milena_broker::{Broker, BrokerConfig, EmbeddedCluster};
use milena_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use milena_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use milena_protocol::messages::{
    ApiVersionsRequest, ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest,
    DeleteGroupsRequest, DeleteTopicsRequest, DescribeGroupsRequest, HeartbeatRequest,
    JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse, LeaveGroupRequest,
    LeaveGroupResponse, ListGroupsRequest, MemberIdentity, OffsetCommitRequest,
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
    OffsetFetchRequest, SyncGroupRequest, SyncGroupRequestAssignment, SyncGroupResponse,
};
use milena_protocol::{ApiKey, ErrorCode, Request, Uuid, encode_request};

use crate::support::{Client, SOON, start};

fn join(member_id: &str) -> JoinGroupRequest {
    JoinGroupRequest {
        group_id: "g".to_owned(),
        session_timeout_ms: 30_000,
        rebalance_timeout_ms: 60_000,
        member_id: member_id.to_owned(),
        protocol_type: "consumer".to_owned(),
        protocols: vec![JoinGroupRequestProtocol {
            name: "range".to_owned(),
            metadata: "m".into(),
        }],
        ..Default::default()
    }
}

/// Joins like current clients: one request to get the member id, and one with it.
async fn become_member(client: &mut Client) -> JoinGroupResponse {
    client.coordinator("g").await;
    let with_id = client.call(9, &join("")).await;
    assert_eq!(with_id.error_code, ErrorCode::MEMBER_ID_REQUIRED);
    client.call(9, &join(&with_id.member_id)).await
}

/// Joins as the only member, and completes the rebalance.
async fn become_stable(client: &mut Client) -> JoinGroupResponse {
    let member = become_member(client).await;
    assert_eq!(client.call(5, &sync_all(&member)).await.assignment, "all");
    member
}

/// The assignment that the only member of a group gives itself.
fn sync_all(member: &JoinGroupResponse) -> SyncGroupRequest {
    let assignment = SyncGroupRequestAssignment {
        member_id: member.member_id.clone(),
        assignment: "all".into(),
    };
    SyncGroupRequest {
        group_id: "g".to_owned(),
        generation_id: member.generation_id,
        member_id: member.member_id.clone(),
        protocol_type: Some("consumer".to_owned()),
        protocol_name: Some("range".to_owned()),
        assignments: vec![assignment],
        ..Default::default()
    }
}

/// The member of commits without a group protocol.
fn no_member() -> JoinGroupResponse {
    JoinGroupResponse { generation_id: -1, ..Default::default() }
}

fn commit(member: &JoinGroupResponse, partitions: &[(i32, i64)]) -> OffsetCommitRequest {
    let partition =
        |(partition_index, committed_offset): &(i32, i64)| OffsetCommitRequestPartition {
            partition_index: *partition_index,
            committed_offset: *committed_offset,
            committed_metadata: Some("note".to_owned()),
            ..Default::default()
        };
    OffsetCommitRequest {
        group_id: "g".to_owned(),
        generation_id_or_member_epoch: member.generation_id,
        member_id: member.member_id.clone(),
        topics: vec![OffsetCommitRequestTopic {
            name: "t".to_owned(),
            partitions: partitions.iter().map(partition).collect(),
            ..Default::default()
        }],
        ..Default::default()
    }
}

async fn committed(client: &mut Client, partition: i32) -> (i64, String) {
    let topic =
        OffsetFetchRequestTopic { name: "t".to_owned(), partition_indexes: vec![partition] };
    let request = OffsetFetchRequest {
        group_id: "g".to_owned(),
        topics: Some(vec![topic]),
        ..Default::default()
    };
    let response = client.call(7, &request).await.topics[0].partitions[0].clone();
    assert_eq!(response.error_code, ErrorCode::NONE);
    (response.committed_offset, response.metadata.unwrap())
}

#[tokio::test]
async fn group_rebalances_and_keeps_its_offsets() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut one = Client::to(&broker).await;
    let mut two = Client::to(&broker).await;
    one.create_topic("t", 2, &[]).await;
    let leader = become_member(&mut one).await;
    assert_eq!((leader.generation_id, &leader.leader), (1, &leader.member_id));

    // The second member's join waits until the first has joined again.
    let first = two.call(9, &join("")).await;
    let waiting = two.send(9, &join(&first.member_id)).await;
    while one.call(4, &heartbeat(&leader)).await.error_code != ErrorCode::REBALANCE_IN_PROGRESS {}
    let leader = one.call(9, &join(&leader.member_id)).await;
    let (answered, follower) = two.receive::<JoinGroupResponse>(ApiKey::JoinGroup, 9).await;
    assert_eq!((answered, follower.generation_id, leader.generation_id), (waiting, 2, 2));
    assert_eq!((leader.members.len(), follower.members.len()), (2, 0));

    let assign = |member: &JoinGroupResponse, to: &'static str| SyncGroupRequestAssignment {
        member_id: member.member_id.clone(),
        assignment: to.into(),
    };
    let sync = |member: &JoinGroupResponse, assignments| SyncGroupRequest {
        group_id: "g".to_owned(),
        generation_id: 2,
        member_id: member.member_id.clone(),
        protocol_type: Some("consumer".to_owned()),
        protocol_name: Some("range".to_owned()),
        assignments,
        ..Default::default()
    };
    let assignments = vec![assign(&leader, "first"), assign(&follower, "second")];
    assert_eq!(one.call(5, &sync(&leader, assignments)).await.assignment, "first");
    assert_eq!(two.call(5, &sync(&follower, Vec::new())).await.assignment, "second");
    assert_eq!(two.call(4, &heartbeat(&follower)).await.error_code, ErrorCode::NONE);

    assert_eq!(committed(&mut one, 0).await, (-1, String::new()));
    let response = one.call(8, &commit(&leader, &[(0, 7), (9, 1)])).await;
    let codes: Vec<_> = response.topics[0].partitions.iter().map(|p| p.error_code).collect();
    assert_eq!(codes, [ErrorCode::NONE, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION]);
    let stale = JoinGroupResponse { generation_id: 1, ..leader.clone() };
    let response = one.call(8, &commit(&stale, &[(0, 1)])).await;
    assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(committed(&mut two, 0).await, (7, "note".to_owned()));

    let described = one
        .call(5, &DescribeGroupsRequest { groups: vec!["g".to_owned()], ..Default::default() })
        .await;
    let group = &described.groups[0];
    assert_eq!((group.group_state.as_str(), group.members.len()), ("Stable", 2));
    assert_eq!(group.members[0].client_id, "test");
    let delete = DeleteGroupsRequest { groups_names: vec!["g".to_owned()] };
    assert_eq!(one.call(2, &delete).await.results[0].error_code, ErrorCode::NON_EMPTY_GROUP);

    for member in [&leader, &follower] {
        assert_eq!(
            one.call(5, &leave(&member.member_id)).await.members[0].error_code,
            ErrorCode::NONE
        );
    }

    // The offsets remain after the members have left and the broker has restarted.
    drop(broker);
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    assert_eq!(committed(&mut client, 0).await, (7, "note".to_owned()));
    let listed = client.call(5, &ListGroupsRequest::default()).await;
    let listed: Vec<_> =
        listed.groups.iter().map(|g| (g.group_id.as_str(), g.group_state.as_str())).collect();
    assert_eq!(listed, [("g", "Empty")]);
    assert_eq!(client.call(2, &delete).await.results[0].error_code, ErrorCode::NONE);
    assert_eq!(committed(&mut client, 0).await.0, -1);
}

#[tokio::test]
async fn coordinator_47_consumer_with_a_pattern_survives_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 2, &[]).await;
    client.coordinator("g").await;
    let mut request = ConsumerGroupHeartbeatRequest {
        group_id: "g".to_owned(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(Vec::new()),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    assert_eq!(client.call(1, &request).await.error_code, ErrorCode::INVALID_REQUEST);
    let mut response = client.call(0, &request).await;
    request.member_id = response.member_id.clone().expect("in version 0 the broker creates the id");
    request.subscribed_topic_regex = Some("t.*".to_owned());
    let assigned = async {
        while response.assignment.as_ref().unwrap().topic_partitions.is_empty() {
            response = client.call(1, &request).await;
        }
    };
    tokio::time::timeout(SOON, assigned).await.unwrap();
    broker.shutdown().await.unwrap();

    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    request.member_epoch = response.member_epoch;
    assert_eq!(client.call(1, &request).await, response);
    let describe =
        ConsumerGroupDescribeRequest { group_ids: vec!["g".to_owned()], ..Default::default() };
    assert_eq!(client.call(1, &describe).await.groups[0].group_state, "Stable");
    let list =
        ListGroupsRequest { types_filter: vec!["Consumer".to_owned()], ..Default::default() };
    assert_eq!(client.call(5, &list).await.groups[0].group_type, "consumer");
    let member = JoinGroupResponse {
        member_id: request.member_id,
        generation_id: request.member_epoch,
        ..no_member()
    };
    for (version, error) in [(8, ErrorCode::UNSUPPORTED_VERSION), (9, ErrorCode::NONE)] {
        assert_eq!(
            client.call(version, &commit(&member, &[(0, 7)])).await.topics[0].partitions[0]
                .error_code,
            error
        );
    }
}

#[tokio::test]
async fn group_version_is_a_finalized_feature() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let client_software_name = "test".to_owned();
    let client_software_version = "1".to_owned();
    let request =
        ApiVersionsRequest { client_software_name, client_software_version, ..Default::default() };
    let response = Client::to(&broker).await.call(4, &request).await;
    let feature =
        response.finalized_features.iter().find(|feature| feature.name == "group.version");
    assert!(feature.unwrap().max_version_level == 1 && response.finalized_features_epoch >= 0);
}

#[tokio::test]
async fn coordinator_33_invalid_offsets_fail_alone() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 2, &[]).await;
    client.coordinator("g").await;
    let mut request = commit(&no_member(), &[(0, 7), (1, 7), (2, 7)]);
    request.topics[0].partitions[1].committed_metadata = Some("x".repeat(4_097));
    request.topics[0].topic_id = Uuid([1; 16]);
    let by_name = [
        ErrorCode::NONE,
        ErrorCode::OFFSET_METADATA_TOO_LARGE,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
    ];
    for (version, expected) in [(9, by_name), (10, [ErrorCode::UNKNOWN_TOPIC_ID; 3])] {
        let partitions = client.call(version, &request).await.topics.remove(0).partitions;
        assert_eq!(
            partitions.iter().map(|partition| partition.error_code).collect::<Vec<_>>(),
            expected
        );
    }
    assert_eq!((committed(&mut client, 0).await.0, committed(&mut client, 1).await.0), (7, -1));
}

fn leave(member_id: &str) -> LeaveGroupRequest {
    let member = MemberIdentity { member_id: member_id.to_owned(), ..Default::default() };
    LeaveGroupRequest { group_id: "g".to_owned(), members: vec![member], ..Default::default() }
}

/// Sends a request and the LeaveGroup of the same member in one write.
async fn send_and_leave<R: Request>(
    client: &mut Client,
    version: i16,
    request: &R,
    member_id: &str,
) {
    let request = encode_request(request, version, 100, Some("test")).unwrap().to_bytes();
    let leave = encode_request(&leave(member_id), 5, 101, Some("test")).unwrap().to_bytes();
    client.send_raw(&[request, leave].concat()).await;
}

#[tokio::test]
async fn join_is_handled_before_the_following_leave() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    client.coordinator("g").await;
    let member_id = client.call(9, &join("")).await.member_id;
    send_and_leave(&mut client, 9, &join(&member_id), &member_id).await;
    let (_, joined) = client.receive::<JoinGroupResponse>(ApiKey::JoinGroup, 9).await;
    assert_eq!((joined.error_code, joined.generation_id), (ErrorCode::NONE, 1));
    let (_, left) = client.receive::<LeaveGroupResponse>(ApiKey::LeaveGroup, 5).await;
    assert_eq!(left.members[0].error_code, ErrorCode::NONE);
}

#[tokio::test]
async fn sync_is_handled_before_the_following_leave() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    let member = become_member(&mut client).await;
    send_and_leave(&mut client, 5, &sync_all(&member), &member.member_id).await;
    let (_, synced) = client.receive::<SyncGroupResponse>(ApiKey::SyncGroup, 5).await;
    assert_eq!((synced.error_code, synced.assignment), (ErrorCode::NONE, "all".into()));
    let (_, left) = client.receive::<LeaveGroupResponse>(ApiKey::LeaveGroup, 5).await;
    assert_eq!(left.members[0].error_code, ErrorCode::NONE);
}

async fn delete_topic(client: &mut Client, name: &str) {
    let request = DeleteTopicsRequest {
        topic_names: vec![name.to_owned()],
        timeout_ms: 60_000,
        ..Default::default()
    };
    assert_eq!(client.call(5, &request).await.responses[0].error_code, ErrorCode::NONE);
}

async fn groups(client: &mut Client) -> Vec<String> {
    let listed = client.call(5, &ListGroupsRequest::default()).await;
    listed.groups.into_iter().map(|group| group.group_id).collect()
}

#[tokio::test]
async fn coordinator_38_recreated_topic_has_no_offsets() {
    let dir = tempfile::tempdir().unwrap();
    let mut broker = start(dir.path()).await;
    for killed_between in [false, true] {
        let mut client = Client::to(&broker).await;
        client.create_topic("t", 1, &[]).await;
        client.coordinator("g").await;
        assert_eq!(committed(&mut client, 0).await.0, -1, "{killed_between}");
        let response = client.call(8, &commit(&no_member(), &[(0, 7)])).await;
        assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::NONE);
        delete_topic(&mut client, "t").await;
        if killed_between {
            drop(broker);
            broker = start(dir.path()).await;
            client = Client::to(&broker).await;
        }
        client.create_topic("t", 1, &[]).await;
        assert_eq!(committed(&mut client, 0).await.0, -1, "{killed_between}");
        delete_topic(&mut client, "t").await;
    }
}

/// The group has only offsets, so the next expiry deletes it. That is still so after the log is
/// loaded again.
#[tokio::test]
async fn deleted_topic_deletes_its_offsets() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = BrokerConfig::new(dir.path());
    config.set("offsets.retention.check.interval.ms", "20").unwrap();
    let broker = Broker::start(config).await.unwrap();
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 1, &[]).await;
    client.coordinator("g").await;
    client.call(8, &commit(&no_member(), &[(0, 7)])).await;
    assert_eq!(groups(&mut client).await, ["g"]);
    delete_topic(&mut client, "t").await;
    let gone = async { while !groups(&mut client).await.is_empty() {} };
    tokio::time::timeout(SOON, gone).await.expect("the group was not deleted");
    drop(broker);
    let broker = start(dir.path()).await;
    assert_eq!(groups(&mut Client::to(&broker).await).await, [""; 0]);
}

#[tokio::test]
async fn coordinator_34_offsets_are_fetched_in_every_version() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 1, &[]).await;
    let id = client.metadata(&["t"]).await.topics[0].topic_id;
    client.coordinator("g").await;
    for version in 2..=10 {
        let mut request = commit(&no_member(), &[(0, i64::from(version))]);
        if version >= 10 {
            request.topics[0].topic_id = id;
            request.topics[0].name = String::new();
        }
        let response = client.call(version, &request).await;
        assert_eq!(
            response.topics[0].partitions[0].error_code,
            ErrorCode::NONE,
            "version {version}"
        );
        assert_eq!(committed(&mut client, 0).await.0, i64::from(version));
    }
    for version in 8..=10 {
        let topic = OffsetFetchRequestTopics {
            name: if version < 10 { "t".to_owned() } else { String::new() },
            topic_id: if version < 10 { Uuid::ZERO } else { id },
            partition_indexes: vec![0],
        };
        for topics in [Some(vec![topic]), None] {
            let group = OffsetFetchRequestGroup {
                group_id: "g".to_owned(),
                member_id: None,
                member_epoch: -1,
                topics,
            };
            let request = OffsetFetchRequest { groups: vec![group], ..Default::default() };
            let response = client.call(version, &request).await;
            let partition = &response.groups[0].topics[0].partitions[0];
            assert_eq!((partition.error_code, partition.committed_offset), (ErrorCode::NONE, 10));
        }
    }
}

/// Clients by broker.
async fn clients(cluster: &EmbeddedCluster) -> BTreeMap<i32, Client> {
    let mut clients = BTreeMap::new();
    let addresses: Vec<String> = cluster.bootstrap().split(',').map(str::to_owned).collect();
    for id in cluster.running() {
        let address = addresses[usize::try_from(id - 1).unwrap()].parse().unwrap();
        clients.insert(id, Client::connect(address).await);
    }
    clients
}

fn heartbeat(member: &JoinGroupResponse) -> HeartbeatRequest {
    HeartbeatRequest {
        group_id: "g".to_owned(),
        generation_id: member.generation_id,
        member_id: member.member_id.clone(),
        ..Default::default()
    }
}

/// The coordinator that comes after `first`, and a client of it. It has loaded the group.
async fn next_coordinator(
    clients: &mut BTreeMap<i32, Client>,
    first: i32,
    member: &JoinGroupResponse,
) -> i32 {
    clients.remove(&first);
    let other = clients.values_mut().next().unwrap();
    let next = loop {
        let next = other.coordinator("g").await;
        if next != first {
            break next;
        }
    };
    loop {
        match clients.get_mut(&next).unwrap().call(4, &heartbeat(member)).await.error_code {
            // It does not know yet that it leads, or it reads.
            ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => {}
            code => {
                assert_eq!(code, ErrorCode::NONE, "the member goes on");
                return next;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn coordinator_45_killed_coordinator_costs_no_membership() {
    let cluster = EmbeddedCluster::builder().brokers(3).start().await.unwrap();
    cluster.create_topic("t", 1, 3).await.unwrap();
    let mut clients = clients(&cluster).await;
    let first = clients.get_mut(&1).unwrap().coordinator("g").await;
    let coordinator = clients.get_mut(&first).unwrap();
    let member = become_stable(coordinator).await;
    let committed = coordinator.call(8, &commit(&member, &[(0, 7)])).await;
    assert_eq!(committed.topics[0].partitions[0].error_code, ErrorCode::NONE);
    cluster.kill(first).unwrap();

    let next = next_coordinator(&mut clients, first, &member).await;
    let client = clients.get_mut(&next).unwrap();
    assert_eq!(self::committed(client, 0).await.0, 7);
    let assignment =
        client.call(5, &SyncGroupRequest { assignments: Vec::new(), ..sync_all(&member) }).await;
    assert_eq!((assignment.error_code, assignment.assignment), (ErrorCode::NONE, "all".into()));
    let committed = client.call(8, &commit(&member, &[(0, 8)])).await;
    assert_eq!(committed.topics[0].partitions[0].error_code, ErrorCode::NONE);
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn coordinator_44_only_the_coordinator_answers() {
    let cluster = EmbeddedCluster::builder().brokers(3).start().await.unwrap();
    cluster.create_topic("t", 1, 3).await.unwrap();
    let mut clients = clients(&cluster).await;
    let first = clients.get_mut(&1).unwrap().coordinator("g").await;
    let member = become_stable(clients.get_mut(&first).unwrap()).await;
    for (id, client) in &mut clients {
        let code =
            client.call(8, &commit(&member, &[(0, 7)])).await.topics[0].partitions[0].error_code;
        let expected = if *id == first { ErrorCode::NONE } else { ErrorCode::NOT_COORDINATOR };
        assert_eq!(code, expected, "{id}");
        assert_eq!(client.coordinator("g").await, first);
    }

    // A second member waits for the first until the coordinator stops.
    let second = clients.get_mut(&first).unwrap();
    let with_id = second.call(9, &join("")).await;
    second.send(9, &join(&with_id.member_id)).await;
    // A broker that stops answers only the requests that it has read.
    let mut observer = self::clients(&cluster).await.remove(&first).unwrap();
    while observer.call(4, &heartbeat(&member)).await.error_code != ErrorCode::REBALANCE_IN_PROGRESS
    {
    }
    cluster.stop(first).await.unwrap();
    let (_, response) = second.receive::<JoinGroupResponse>(ApiKey::JoinGroup, 9).await;
    assert_eq!(response.error_code, ErrorCode::NOT_COORDINATOR);
    let next = next_coordinator(&mut clients, first, &member).await;

    // The restarted broker is no longer the leader of the partition.
    cluster.restart(first).await.unwrap();
    let mut clients = self::clients(&cluster).await;
    let restarted = clients.get_mut(&first).unwrap();
    assert_eq!(restarted.coordinator("g").await, next);
    assert_eq!(restarted.call(4, &heartbeat(&member)).await.error_code, ErrorCode::NOT_COORDINATOR);
    cluster.shutdown().await.unwrap();
}

#[tokio::test]
async fn coordinator_50_groups_are_listed_by_state_and_type() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 1, &[]).await;
    become_stable(&mut client).await;
    let alone =
        OffsetCommitRequest { group_id: "alone".to_owned(), ..commit(&no_member(), &[(0, 7)]) };
    client.call(8, &alone).await;
    for (states, types, expected) in [
        (vec![], vec![], vec!["alone", "g"]),
        (vec!["stable"], vec![], vec!["g"]),
        (vec!["Empty", "Dead"], vec!["Classic"], vec!["alone"]),
        (vec![], vec!["consumer"], vec![]),
        (vec!["none of them"], vec![], vec![]),
    ] {
        let owned = |names: Vec<&str>| names.into_iter().map(str::to_owned).collect();
        let request =
            ListGroupsRequest { states_filter: owned(states), types_filter: owned(types) };
        let mut listed: Vec<String> =
            client.call(5, &request).await.groups.into_iter().map(|group| group.group_id).collect();
        listed.sort();
        assert_eq!(listed, expected);
    }
}

#[tokio::test]
async fn coordinator_51_unknown_group_is_dead() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    client.coordinator("none").await;
    let request = DescribeGroupsRequest { groups: vec!["none".to_owned()], ..Default::default() };
    for (version, expected) in [(5, ErrorCode::NONE), (6, ErrorCode::GROUP_ID_NOT_FOUND)] {
        let group = client.call(version, &request).await.groups.remove(0);
        assert_eq!((group.group_state.as_str(), group.error_code), ("Dead", expected));
        assert_eq!(group.error_message.is_some(), version == 6);
    }
}

#[tokio::test]
async fn coordinator_37_offsets_are_deleted_by_request() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 1, &[]).await;
    client.coordinator("g").await;
    client.call(8, &commit(&no_member(), &[(0, 7)])).await;
    let partition = |partition_index| OffsetDeleteRequestPartition { partition_index };
    let topic = OffsetDeleteRequestTopic {
        name: "t".to_owned(),
        partitions: vec![partition(0), partition(9)],
    };
    let request = OffsetDeleteRequest { group_id: "g".to_owned(), topics: vec![topic] };
    let response = client.call(0, &request).await;
    let codes: Vec<_> = response.topics[0].partitions.iter().map(|p| p.error_code).collect();
    assert_eq!(codes, [ErrorCode::NONE, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION]);
    assert_eq!(committed(&mut client, 0).await.0, -1);
    assert_eq!(
        client.call(0, &request).await.error_code,
        ErrorCode::NONE,
        "the group outlasts its offsets"
    );
    client.coordinator("other").await;
    let request = OffsetDeleteRequest { group_id: "other".to_owned(), ..request };
    assert_eq!(client.call(0, &request).await.error_code, ErrorCode::GROUP_ID_NOT_FOUND);
}
