//! What a client with some permissions can see and change.

use super::*;

fn all_offsets() -> OffsetFetchRequest {
    message!(OffsetFetchRequest { group_id: "g".into(), topics: None })
}

#[tokio::test]
async fn security_49_allowed_topics_of_a_request_are_served() {
    let broker = start().await;
    set_acls(&broker, [on_topic(All, "t")]);
    let topics = ["secret", "t", "missing"];
    let produced = call(&broker, "alice", 9, &produce(&broker, &topics, 1)).await.responses;
    assert_eq!(
        each(&produced, |topic| topic.partition_responses[0].error_code),
        [TOPIC_DENIED, OK, TOPIC_DENIED]
    );
    for (user, expected) in [("alice", [-1, 1, -1]), ("admin", [0, 1, -1])] {
        let fetched = call(&broker, user, 12, &fetch(&broker, &topics)).await.responses;
        assert_eq!(each(&fetched, |topic| topic.partitions[0].high_watermark), expected);
    }
}

#[tokio::test]
async fn security_49_denied_requests_change_nothing() {
    let broker = start().await;
    set_acls(&broker, [on_topic(Describe, "*"), on_group(All)]);
    let state = async || {
        (broker.context().registry.cluster_state(), call(&broker, "admin", 7, &all_offsets()).await)
    };
    let before = state().await;
    let mut commit = commit(&broker, "g", &["t"]);
    commit.topics[0].partitions[0].committed_offset = 7;
    call(&broker, "alice", 8, &commit).await;
    call(&broker, "alice", 0, &delete_offsets("t")).await;
    call(&broker, "bob", 2, &DeleteGroupsRequest { groups_names: vec!["g".into()] }).await;
    call(&broker, "alice", 12, &metadata(&["new"])).await;
    call(&broker, "alice", 7, &create_topic("new", 1)).await;
    call(&broker, "alice", 3, &create_partitions("t", 2)).await;
    call(&broker, "alice", 1, &set_retention(2, &["t"])).await;
    call(&broker, "alice", 5, &delete_topic("t")).await;
    assert_eq!(state().await, before);
}

#[tokio::test]
async fn security_49_lists_leave_out_hidden_topics() {
    let broker = start().await;
    set_acls(&broker, [on_topic(Read, "t"), on_group(Read)]);
    let listed =
        call(&broker, "alice", 12, &message!(MetadataRequest { topics: None })).await.topics;
    assert_eq!(each(&listed, |topic| topic.name.clone().unwrap()), ["t"]);
    assert_eq!(
        each(&call(&broker, "alice", 7, &all_offsets()).await.topics, |topic| topic.name.clone()),
        ["t"]
    );
}

#[tokio::test]
async fn security_49_hidden_and_missing_topics_look_the_same() {
    let broker = start().await;
    set_acls(&broker, [on_group(All)]);
    let responses = async |name| {
        let responses = (
            call(&broker, "alice", 12, &metadata(&[name])).await,
            call(&broker, "alice", 12, &produce(&broker, &[name], 1)).await,
            call(&broker, "alice", 12, &fetch(&broker, &[name])).await,
            call(&broker, "alice", 8, &commit(&broker, "g", &[name])).await,
            call(&broker, "alice", 0, &delete_offsets(name)).await,
            call(&broker, "alice", 7, &create_topic(name, 1)).await,
            call(&broker, "alice", 5, &delete_topic(name)).await,
        );
        format!("{responses:?}").replace(name, "")
    };
    assert_eq!(responses("secret").await, responses("missing").await);
}

#[tokio::test]
async fn security_49_topic_id_does_not_reveal_the_name() {
    let broker = start().await;
    let topic_id = topic_id(&broker, "secret");
    let metadata = message!(MetadataRequest {
        topics: Some(vec![MetadataRequestTopic { name: None, topic_id }])
    });
    let delete = message!(DeleteTopicsRequest {
        topics: vec![DeleteTopicState { name: None, topic_id }],
        timeout_ms: 60_000
    });
    for response in [
        format!("{:?}", call(&broker, "alice", 12, &metadata).await),
        format!("{:?}", call(&broker, "alice", 6, &delete).await),
        format!("{:?}", call(&broker, "alice", 13, &produce(&broker, &["secret"], 1)).await),
    ] {
        assert!(
            response.contains("TOPIC_AUTHORIZATION_FAILED") && !response.contains("secret"),
            "{response}"
        );
    }
}

#[tokio::test]
async fn security_49_creator_needs_a_right_to_see_the_settings() {
    let broker = start().await;
    set_acls(&broker, [on_cluster(Create)]);
    let created = call(&broker, "alice", 7, &create_topic("new", 1)).await.topics.remove(0);
    assert_eq!((created.error_code, created.topic_config_error_code), (OK, TOPIC_DENIED));
    assert_eq!(created.configs.unwrap_or_default(), []);
}

async fn open_session(broker: &Broker) -> impl Fn(i32) -> FetchRequest {
    set_acls(broker, [on_topic(Read, "t")]);
    let id = call(broker, "alice", 12, &FetchRequest { session_epoch: 0, ..fetch(broker, &["t"]) })
        .await
        .session_id;
    move |epoch| message!(FetchRequest { session_id: id, session_epoch: epoch })
}

#[tokio::test]
async fn security_48_idle_fetch_session_follows_the_acls() {
    let broker = start().await;
    let in_session = open_session(&broker).await;
    for (epoch, acl, expected) in [(1, None, TOPIC_DENIED), (2, Some(on_topic(Read, "t")), OK)] {
        set_acls(&broker, acl);
        let fetched = call(&broker, "alice", 12, &in_session(epoch)).await;
        assert_eq!(fetched.responses[0].partitions[0].error_code, expected);
    }
}

#[tokio::test]
async fn security_48_waiting_fetch_gets_no_later_records() {
    let broker = start().await;
    set_acls(&broker, [on_topic(Read, "t")]);
    let waiting = FetchRequest { min_bytes: 1, max_wait_ms: 60_000, ..fetch(&broker, &["t"]) };
    let (fetched, _) = tokio::join!(biased; call(&broker, "alice", 12, &waiting), async {
        set_acls(&broker, []);
        call(&broker, "admin", 9, &produce(&broker, &["t"], 1)).await
    });
    assert_eq!(fetched.responses[0].partitions[0].error_code, TOPIC_DENIED);
}

#[tokio::test]
async fn denied_produce_has_one_message_for_each_topic() {
    let broker = start().await;
    let mut request = produce(&broker, &["secret"], 1);
    request.topic_data[0].partition_data.push(PartitionProduceData { index: 1, records: None });
    let topics = call(&broker, "alice", 9, &request).await.responses;
    assert_eq!(
        each(&topics[0].partition_responses, |partition| (
            partition.error_code,
            partition.error_message.is_some()
        )),
        [(TOPIC_DENIED, true), (TOPIC_DENIED, false)]
    );
}

#[tokio::test]
async fn other_principal_cannot_use_or_close_a_fetch_session() {
    let broker = start().await;
    let in_session = open_session(&broker).await;
    assert_eq!(
        call(&broker, "bob", 12, &in_session(1)).await.error_code,
        ErrorCode::FETCH_SESSION_ID_NOT_FOUND
    );
    call(&broker, "bob", 12, &in_session(-1)).await;
    assert_eq!(call(&broker, "alice", 12, &in_session(1)).await.error_code, OK);
}

#[tokio::test]
async fn security_50_authorized_operations_are_a_bit_set() {
    let broker = start().await;
    set_acls(&broker, [on_topic(Write, "t"), on_group(Read), on_cluster(Create)]);
    for (is_requested, expected) in
        [(true, [1 << 4 | 1 << 8, i32::MIN, 1 << 3 | 1 << 8, 0]), (false, [i32::MIN; 4])]
    {
        let topics = MetadataRequest {
            include_topic_authorized_operations: is_requested,
            ..metadata(&["t", "secret"])
        };
        let group = DescribeGroupsRequest {
            groups: vec!["g".into()],
            include_authorized_operations: is_requested,
        };
        let cluster = message!(DescribeClusterRequest {
            include_cluster_authorized_operations: is_requested
        });
        let mut operations = each(&call(&broker, "alice", 12, &topics).await.topics, |topic| {
            topic.topic_authorized_operations
        });
        operations.push(call(&broker, "alice", 5, &group).await.groups[0].authorized_operations);
        operations.push(call(&broker, "alice", 1, &cluster).await.cluster_authorized_operations);
        assert_eq!(operations, expected);
    }
}

#[tokio::test]
async fn security_49_pattern_follows_the_visible_topics() {
    let broker = start().await;
    let mut heartbeat = join_consumer_group(&[]);
    heartbeat.subscribed_topic_regex = Some(".*".into());
    let mut assigned = Vec::new();
    for visible in ["t", "secret"] {
        set_acls(&broker, [on_topic(Read, visible), on_group(Read)]);
        let before = assigned.clone();
        while assigned.is_empty() || assigned == before {
            let response = call(&broker, "alice", 1, &heartbeat).await;
            assert_eq!(response.error_code, OK);
            heartbeat.member_epoch = response.member_epoch;
            assigned = response.assignment.unwrap_or_default().topic_partitions;
        }
        assert_eq!(each(&assigned, |topic| topic.topic_id), [topic_id(&broker, visible)]);
    }
}
