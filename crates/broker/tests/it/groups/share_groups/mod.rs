//! Share groups on an embedded cluster, request by request.

mod limits;
mod queue;

use std::time::{Duration, Instant};

use milena_broker::scenario::Scenario;
use milena_broker::{Intercept, InterceptAction};
use milena_protocol::messages::*;
use milena_protocol::records::Seal;
use milena_protocol::{ApiKey, ErrorCode};

use self::queue::{OFFSETS, Queue, STATE, acquired};
use crate::support::{eventually, produce_request, sealed};

const OK: ErrorCode = ErrorCode::NONE;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;

#[tokio::test]
async fn share_51_added_partition_starts_at_its_first_record() {
    let queue = Queue::start(1, &[]).await;
    let topics = vec![CreatePartitionsTopic { name: "t".into(), count: 2, assignments: None }];
    queue
        .call("t", 3, CreatePartitionsRequest { topics, timeout_ms: 60_000, validate_only: false })
        .await;
    queue.call("t", 9, produce_request("t", 1, sealed(&["x"; 4], Seal::default()), -1)).await;
    let offsets = eventually(async || {
        let join = ShareGroupHeartbeatRequest {
            group_id: "g".into(),
            member_id: "a".into(),
            member_epoch: 0,
            rack_id: None,
            subscribed_topic_names: Some(vec!["t".into()]),
        };
        queue.call(OFFSETS, 1, join).await;
        let groups =
            vec![DescribeShareGroupOffsetsRequestGroup { group_id: "g".into(), topics: None }];
        let response = queue.call(OFFSETS, 1, DescribeShareGroupOffsetsRequest { groups }).await;
        let mut partitions = response.groups[0].topics.iter().flat_map(|topic| &topic.partitions);
        let added = partitions.find(|partition| partition.partition_index == 1);
        added
            .map(|partition| (partition.start_offset, partition.lag))
            .ok_or("not initialized".to_owned())
    })
    .await;
    assert_eq!(offsets, (0, 4));
}

#[tokio::test]
async fn cluster_17_waits_know_share_groups() {
    let queue = Queue::start(1, &[]).await;
    let join = ShareGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "a".into(),
        subscribed_topic_names: Some(vec!["t".into()]),
        ..Default::default()
    };
    queue.call(OFFSETS, 1, join).await;
    assert_eq!(queue.cluster.group("g").await.unwrap().state, "Stable");

    let group = queue.cluster.wait_for_group("g").members(1).await.unwrap();
    assert_eq!((group.offsets[0].committed, group.is_caught_up()), (Some(0), false));

    let mut member = queue.member("a").await;
    member.fetch().await;
    assert_eq!(member.acknowledge(0, &[ACCEPT; 4]).await, OK);
    let group = queue.cluster.wait_for_group("g").caught_up().await.unwrap();
    assert_eq!(group.offsets[0].committed, Some(4));
}

/// The states of twelve partitions are spread over the share coordinators of all brokers.
#[tokio::test]
async fn cluster_17_share_group_is_described_while_brokers_are_partitioned() {
    let queue = Queue::start(3, &[("share.coordinator.state.topic.num.partitions", "3")]).await;
    let topics = vec![CreatePartitionsTopic { name: "t".into(), count: 12, assignments: None }];
    let request = CreatePartitionsRequest { topics, timeout_ms: 60_000, validate_only: false };
    queue.call("t", 3, request).await;
    for partition in 0..12 {
        eventually(async || {
            let code = queue.alter_partition(partition, partition.into()).await;
            if code.is_ok() { Ok(()) } else { Err(code.to_string()) }
        })
        .await;
    }
    let before = queue.cluster.group("g").await.unwrap();
    let starts: Vec<_> = before.offsets.iter().filter_map(|offset| offset.committed).collect();
    assert_eq!(starts, (0..12).collect::<Vec<i64>>());

    let _faults = [(1, 2), (1, 3), (2, 3)].map(|(a, b)| queue.cluster.partition(a, b).unwrap());

    assert_eq!(queue.cluster.group("g").await.unwrap(), before);
}

#[tokio::test]
async fn scenario_skips_a_share_group_whose_offsets_are_unavailable() {
    let queue = Queue::start(3, &[]).await;
    queue.cluster.create_topic("u", 3, 1).await.unwrap();
    let partitions = vec![AlterShareGroupOffsetsRequestPartition::default()];
    let topics = vec![AlterShareGroupOffsetsRequestTopic { topic_name: "u".into(), partitions }];
    queue.call(OFFSETS, 0, AlterShareGroupOffsetsRequest { group_id: "g".into(), topics }).await;
    assert_eq!(queue.cluster.group("g").await.unwrap().offsets.len(), 4);

    // Each broker has the only replica of one partition of `u`.
    let needed = [queue.leader("t").await, queue.leader(OFFSETS).await];
    queue.cluster.kill((1..=3).find(|id| !needed.contains(id)).unwrap()).unwrap();

    let write_forever = async {
        let mut ticks = tokio::time::interval(Duration::from_millis(10));
        loop {
            queue.call("t", 9, produce_request("t", 0, sealed(&["x"], Seal::default()), 1)).await;
            ticks.tick().await;
        }
    };
    let played = tokio::select! {
        played = queue.cluster.play(Scenario::Rebalance, "t").into_future() => played.unwrap(),
        () = write_forever => unreachable!(),
    };
    assert_eq!(played.not_tested.unwrap(), "no client is a member of a consumer group");
}

#[tokio::test]
async fn share_21_group_is_listed_and_deleted_with_its_state() {
    let queue = Queue::start(1, &[]).await;
    let listed = queue
        .call(
            OFFSETS,
            5,
            ListGroupsRequest { types_filter: vec!["Share".into()], ..Default::default() },
        )
        .await;
    assert_eq!(
        (&*listed.groups[0].protocol_type, &*listed.groups[0].group_state),
        ("share", "Empty")
    );
    for code in [OK, ErrorCode::GROUP_ID_NOT_FOUND] {
        let deleted =
            queue.call(OFFSETS, 2, DeleteGroupsRequest { groups_names: vec!["g".into()] }).await;
        assert_eq!(deleted.results[0].error_code, code);
    }
    assert_eq!(queue.cluster.records(STATE).await.unwrap().pop().unwrap().value, None);
}

#[tokio::test]
async fn share_22_ended_lock_wakes_a_waiting_fetch() {
    let queue = Queue::start(1, &[]).await;
    assert_eq!(queue.configure(&[("share.record.lock.duration.ms", "1000")]).await, OK);
    let mut slow = queue.member("a").await;
    slow.fetch().await;
    assert_eq!(queue.member("b").await.fetch().await, [(0..4, 2)]);
    assert_eq!(slow.acknowledge(0, &[ACCEPT]).await, ErrorCode::INVALID_RECORD_STATE);
}

#[tokio::test]
async fn share_22_start_offset_stays_within_the_log() {
    let queue = Queue::start(1, &[]).await;
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: 3 }];
    queue
        .call(
            "t",
            2,
            DeleteRecordsRequest {
                topics: vec![DeleteRecordsTopic { name: "t".into(), partitions }],
                timeout_ms: 0,
            },
        )
        .await;
    assert_eq!(queue.member("a").await.fetch().await, [(3..4, 1)]);
    queue.alter(100).await;
    let mut member = queue.member("b").await;
    member.send_fetch().await;
    queue.wait_for_start_offset(4).await;
    queue.produce(&["e"]).await;
    assert_eq!(acquired(&member.receive().await), [(4..5, 1)]);
}

#[tokio::test]
async fn share_22_compacted_offsets_are_skipped() {
    let queue = Queue::start(
        1,
        &[("log.cleanup.policy", "compact"), ("log.roll.ms", "1"), ("log.cleaner.backoff.ms", "5")],
    )
    .await;
    eventually(async || {
        queue.produce(&["same key"]).await;
        queue
            .cluster
            .records("t")
            .await
            .ok()
            .filter(|records| records[0].offset >= 4)
            .ok_or("not compacted".to_owned())
    })
    .await;
    let mut member = queue.member("a").await;
    member.next.max_records = 1;
    let first = member.fetch().await[0].0.start;
    assert!(first >= 4);
    queue.wait_for_start_offset(first).await;
}

#[tokio::test]
async fn share_23_fetch_of_zero_bytes_acquires_nothing() {
    let queue = Queue::start(1, &[]).await;
    let mut member = queue.member("a").await;
    member.next.max_bytes = 0;
    member.send_fetch().await;
    assert!(acquired(&member.receive().await).is_empty());
    assert_eq!(queue.member("b").await.fetch().await, [(0..4, 1)]);
}

#[tokio::test]
async fn share_23_concurrent_fetches_get_different_records() {
    let queue = Queue::start(1, &[]).await;
    let mut members = Vec::new();
    let mut offsets = Vec::new();
    for id in ["a", "b", "c", "d"] {
        let mut member = queue.member(id).await;
        // The first batch is returned although it is larger.
        member.next.max_records = 1;
        member.next.max_bytes = 1;
        member.send_fetch().await;
        members.push(member);
    }
    for member in &mut members {
        offsets.extend(acquired(&member.receive().await).remove(0).0);
    }
    offsets.sort_unstable();
    assert_eq!(offsets, [0, 1, 2, 3]);
}

#[tokio::test]
async fn share_24_last_delivery_is_alone_among_all_partitions() {
    let queue = Queue::start(1, &[("group.share.delivery.count.limit", "3")]).await;
    let topics = vec![CreatePartitionsTopic { name: "t".into(), count: 2, assignments: None }];
    queue
        .call("t", 3, CreatePartitionsRequest { topics, timeout_ms: 60_000, validate_only: false })
        .await;
    queue.call("t", 9, produce_request("t", 1, sealed(&["x"; 4], Seal::default()), -1)).await;
    queue.alter_partition(1, 0).await;
    let mut member = queue.member("a").await;
    let mut last_deliveries = 0;
    member.next.topics[0]
        .partitions
        .push(share_fetch_request::FetchPartition { partition_index: 1, ..Default::default() });
    for count in 1..=3 {
        // A new session releases the records of the previous one.
        let opening = member.next.clone();
        let mut missing = 8;
        while missing > 0 {
            member.send_fetch().await;
            let partitions = member.receive().await.responses.remove(0).partitions;
            let all = partitions.iter().flat_map(|partition| &partition.acquired_records);
            missing -=
                all.map(|records| records.last_offset - records.first_offset + 1).sum::<i64>();
            last_deliveries += i32::from(count == 3);
        }
        member.next = opening;
    }
    assert_eq!(last_deliveries, 8);
}

#[tokio::test]
async fn share_26_read_committed_skips_open_and_aborted_records() {
    let queue = Queue::start(1, &[("transaction.partition.verification.enable", "false")]).await;
    queue.configure(&[("share.isolation.level", "read_committed")]).await;
    for producer_id in [7, 8] {
        let seal = Seal {
            producer_id,
            producer_epoch: 0,
            base_sequence: 0,
            transactional: true,
            ..Seal::default()
        };
        queue
            .call(
                "t",
                9,
                ProduceRequest {
                    transactional_id: Some("x".into()),
                    ..produce_request("t", 0, sealed(&["x"], seal), -1)
                },
            )
            .await;
    }
    queue.produce(&["e"]).await;
    let mut member = queue.member("a").await;
    assert_eq!(member.fetch().await, [(0..4, 1)]);
    let markers = [(7, false), (8, true)].map(|(producer_id, transaction_result)| {
        let topics = vec![WritableTxnMarkerTopic { name: "t".into(), partition_indexes: vec![0] }];
        WritableTxnMarker { producer_id, transaction_result, topics, ..Default::default() }
    });
    queue.call("t", 1, WriteTxnMarkersRequest { markers: markers.into() }).await;
    assert_eq!(member.fetch().await, [(5..7, 1)]);
    assert_eq!(member.acknowledge(5, &[ACCEPT; 2]).await, OK);
    assert_eq!(queue.offsets().await, Some((0, 4)));
}

#[tokio::test]
async fn share_27_altered_offsets_replace_the_leaders_state() {
    let queue = Queue::start(1, &[]).await;
    let mut earlier = queue.member("a").await;
    earlier.fetch().await;
    assert_eq!(queue.alter(1).await, OK);
    assert_eq!(queue.member("b").await.fetch().await, [(1..4, 1)]);
    assert_eq!(earlier.acknowledge(0, &[ACCEPT; 4]).await, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(queue.offsets().await, Some((1, 3)));
}

/// Each record has its own topic, so that some of these topics have their leader on another broker.
#[tokio::test]
async fn share_28_failed_records_go_to_the_dead_letter_topic() {
    let queue = Queue::start(
        3,
        &[
            ("errors.deadletterqueue.auto.create.topics.enable", "true"),
            ("group.share.delivery.count.limit", "2"),
        ],
    )
    .await;
    let mut member = queue.member("a").await;
    member.fetch().await;
    member.acknowledge(2, &[RELEASE]).await;
    member.fetch().await;
    for (offset, kind, value, end) in [
        (0, REJECT, None, "1 Offset rejected by client."),
        (1, REJECT, Some("b"), "1 Offset rejected by client."),
        (2, RELEASE, Some("c"), "2 Offset delivery count exceeded the threshold."),
    ] {
        let topic = format!("dlq.{offset}");
        let copies = value.is_some().to_string();
        queue
            .configure(&[
                ("errors.deadletterqueue.topic.name", &topic),
                ("errors.deadletterqueue.copy.record.enable", &copies),
            ])
            .await;
        assert_eq!(member.acknowledge(offset, &[kind]).await, OK);
        queue.wait_for_start_offset(offset + 1).await;
        let letter = queue.cluster.records(&topic).await.unwrap().remove(0);
        let headers =
            ["topic", "partition", "offset", "group", "delivery.count", "message"].map(|name| {
                String::from_utf8(
                    letter
                        .headers
                        .last(&format!("__dlq.errors.{name}"))
                        .unwrap()
                        .value
                        .unwrap()
                        .to_vec(),
                )
                .unwrap()
            });
        assert_eq!(
            (letter.value, headers.join(" ")),
            (value.map(Into::into), format!("t 0 {offset} g {end}"))
        );
    }
}

/// One round of tries has fewer than 20 of them.
#[tokio::test]
async fn share_28_dead_letter_outlasts_an_unavailable_topic() {
    let queue = Queue::start(2, &[]).await;
    let mut member = queue.member("a").await;
    member.fetch().await;
    // Only a write to another broker is a request.
    let mut topics = (0..).map(|number| format!("dlq.{number}"));
    let topic = loop {
        let topic = topics.next().unwrap();
        let settings = [("errors.deadletterqueue.group.enable", "true")];
        queue.cluster.create_topic_with(&topic, 1, 1, &settings).await.unwrap();
        if queue.leader(&topic).await != queue.leader("t").await {
            break topic;
        }
    };
    queue.configure(&[("errors.deadletterqueue.topic.name", &topic)]).await;
    let refusal = InterceptAction::error(ErrorCode::NOT_ENOUGH_REPLICAS);
    let _fault =
        queue.cluster.intercept(Intercept::on(ApiKey::Produce).times(20), refusal).unwrap();
    member.acknowledge(0, &[REJECT]).await;
    queue.wait_for_start_offset(1).await;
    assert_eq!(queue.cluster.records(&topic).await.unwrap().len(), 1);
}

#[tokio::test]
async fn share_28_unsuitable_topic_gets_nothing_and_blocks_nothing() {
    let queue = Queue::start(1, &[]).await;
    let mut member = queue.member("a").await;
    member.fetch().await;
    for (offset, topic, enabled, letters) in
        [(0, "other", "true", 0), (1, "dlq.off", "false", 0), (2, "dlq.on", "true", 1)]
    {
        queue
            .cluster
            .create_topic_with(topic, 1, 1, &[("errors.deadletterqueue.group.enable", enabled)])
            .await
            .unwrap();
        queue.configure(&[("errors.deadletterqueue.topic.name", topic)]).await;
        member.acknowledge(offset, &[REJECT]).await;
        queue.wait_for_start_offset(offset + 1).await;
        assert_eq!(queue.cluster.records(topic).await.unwrap().len(), letters);
    }
}

#[tokio::test]
async fn share_29_key_has_the_partition_of_its_java_hash() {
    let queue = Queue::start(3, &[("share.coordinator.state.topic.num.partitions", "7")]).await;
    let key = format!("g:{}:0", queue.topic_id);
    let partition =
        (key.bytes().fold(0, |hash: i32, byte| hash.wrapping_mul(31).wrapping_add(byte.into()))
            % 7)
        .abs();
    assert_eq!(queue.cluster.records(STATE).await.unwrap()[0].partition, partition);
    let found = queue
        .call(
            "t",
            6,
            FindCoordinatorRequest {
                key_type: 2,
                coordinator_keys: vec![key, "g".into()],
                ..Default::default()
            },
        )
        .await;
    assert_eq!(Some(found.coordinators[0].node_id), queue.cluster.leader(STATE, partition));
    assert_eq!(found.coordinators[1].error_code, ErrorCode::INVALID_REQUEST);
}

#[tokio::test]
async fn share_29_pruned_log_still_has_the_state() {
    let queue = Queue::start(1, &[("share.coordinator.state.topic.prune.interval.ms", "10")]).await;
    let mut member = queue.member("a").await;
    member.fetch().await;
    member.acknowledge(0, &[ACCEPT, RELEASE, REJECT, ACCEPT]).await;
    eventually(async || {
        queue
            .cluster
            .records(STATE)
            .await
            .ok()
            .filter(|records| records.len() == 1)
            .ok_or("not pruned".to_owned())
    })
    .await;
    queue.cluster.stop(1).await.unwrap();
    queue.cluster.restart(1).await.unwrap();
    assert_eq!(queue.offsets().await.unwrap().0, 1);
}

#[tokio::test]
async fn share_30_lag_leaves_out_complete_records() {
    let queue = Queue::start(3, &[]).await;
    let mut member = queue.member("a").await;
    member.fetch().await;
    assert_eq!(member.acknowledge(0, &[ACCEPT, RELEASE, REJECT]).await, OK);
    assert_eq!(queue.offsets().await, Some((1, 2)));
}

#[tokio::test]
async fn share_31_settled_records_stay_settled_after_kills() {
    let queue = Queue::start(3, &[]).await;
    let mut member = queue.member("a").await;
    member.fetch().await;
    assert_eq!(member.acknowledge(0, &[RELEASE, ACCEPT, REJECT]).await, OK);
    for topic in ["t", STATE] {
        let leader = queue.leader(topic).await;
        queue.cluster.kill(leader).unwrap();
        queue.cluster.restart(leader).await.unwrap();
    }
    let delivered = eventually(async || {
        Some(queue.member("b").await.fetch().await)
            .filter(|all| !all.is_empty())
            .ok_or("no leader".to_owned())
    });
    // Record 3 was locked, and never settled. Its first delivery counts only if its release was
    // written before the kill.
    let delivered = delivered.await;
    assert!([1, 2].iter().any(|count| delivered == [(0..1, 2), (3..4, *count)]), "{delivered:?}");
}

#[tokio::test]
async fn share_32_group_starts_at_its_offset_reset() {
    let queue = Queue::start(1, &[]).await;
    let name = "share.auto.offset.reset";
    assert_eq!(queue.configure(&[(name, "by_duration:Px")]).await, ErrorCode::INVALID_CONFIG);
    for (reset, offset) in
        [(None, 4), (Some((name, "earliest")), 0), (Some((name, "by_duration:PT1H")), 0)]
    {
        assert_eq!(queue.configure(reset.as_slice()).await, OK);
        queue.alter(-1).await;
        let mut member = queue.member("a").await;
        member.send_fetch().await;
        queue.wait_for_start_offset(offset).await;
    }
}

#[tokio::test]
async fn share_32_version_0_refuses_share_groups() {
    let queue = Queue::start(1, &[("share.version", "0")]).await;
    let heartbeat = queue.call(OFFSETS, 1, ShareGroupHeartbeatRequest::default()).await;
    let codes =
        [heartbeat.error_code, queue.alter(0).await, queue.member("a").await.fetch_error().await];
    assert_eq!(codes, [ErrorCode::UNSUPPORTED_VERSION; 3]);
}

#[tokio::test]
async fn share_33_session_checks_its_epochs() {
    let queue = Queue::start(1, &[]).await;
    let mut member = queue.member("a").await;
    member.next.topics[0].partitions[0].acknowledgement_batches.push(Default::default());
    member.next.max_wait_ms = 0;
    let missing = ErrorCode::SHARE_SESSION_NOT_FOUND;
    let invalid = ErrorCode::INVALID_SHARE_SESSION_EPOCH;
    assert_eq!(member.acknowledge(0, &[ACCEPT]).await, invalid);
    for (epoch, code) in [
        (0, ErrorCode::INVALID_REQUEST),
        (1, missing),
        (0, OK),
        (2, invalid),
        (1, OK),
        (1, invalid),
        (-1, OK),
        (2, missing),
    ] {
        member.next.share_session_epoch = epoch;
        assert_eq!(member.fetch_error().await, code, "{epoch}");
    }
}

#[tokio::test]
async fn share_33_forgotten_partition_keeps_its_locks() {
    let queue = Queue::start(1, &[]).await;
    let mut member = queue.member("a").await;
    member.next.max_records = 1;
    assert_eq!([member.fetch().await, member.fetch().await], [[(0..1, 1)], [(1..2, 1)]]);
    member.next.forgotten_topics_data =
        vec![share_fetch_request::ForgottenTopic { topic_id: queue.topic_id, partitions: vec![0] }];
    member.next.max_wait_ms = 0;
    assert_eq!(member.fetch().await, []);
    assert_eq!(member.acknowledge(0, &[ACCEPT; 2]).await, OK);
}

#[tokio::test]
async fn share_34_closed_connection_releases_its_locks() {
    let queue = Queue::start(1, &[]).await;
    let mut killed = queue.member("a").await;
    killed.fetch().await;
    killed.send_fetch().await;
    drop(killed);
    assert_eq!(queue.member("b").await.fetch().await, [(0..4, 2)]);
}

#[tokio::test]
async fn share_35_session_limit_is_reported_after_max_wait() {
    let queue = Queue::start(1, &[("group.share.max.share.sessions", "1")]).await;
    let mut first = queue.member("a").await;
    let mut second = queue.member("b").await;
    first.fetch().await;
    second.next.max_wait_ms = 100;
    let sent_at = Instant::now();
    assert_eq!(second.fetch_error().await, ErrorCode::SHARE_SESSION_LIMIT_REACHED);
    assert!(sent_at.elapsed() >= Duration::from_millis(100));
}

#[tokio::test]
async fn share_35_one_connection_cannot_exhaust_the_broker() {
    let queue = Queue::start(1, &[]).await;
    let mut member = queue.member("a").await;
    let partitions = (0..1_000).map(|partition_index| share_fetch_request::FetchPartition {
        partition_index,
        ..Default::default()
    });
    member.next.topics[0].partitions = partitions.collect();
    assert_eq!(member.fetch_error().await, ErrorCode::SHARE_SESSION_NOT_FOUND);
    let mut member = queue.member("b").await;
    member.next.max_wait_ms = 0;
    for id in 0..=16 {
        member.next.member_id = Some(id.to_string());
        member.next.share_session_epoch = 0;
        assert_eq!(
            member.fetch_error().await,
            if id < 16 { OK } else { ErrorCode::SHARE_SESSION_LIMIT_REACHED }
        );
    }
}
