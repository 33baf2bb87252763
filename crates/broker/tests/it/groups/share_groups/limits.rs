//! What a request waits for, and how much it gets.

use std::pin::pin;
use std::time::{Duration, Instant};

use milena_broker::{FaultGuard, Intercept, InterceptAction};
use milena_protocol::ApiKey;
use milena_protocol::messages::*;
use tokio::time::timeout;

use super::queue::{Queue, acquired};
use super::{ACCEPT, OK, REJECT};
use crate::support::{batch, produce_request};

/// A correct broker never answers within this time, so a slow machine cannot fail a test.
const SILENCE: Duration = Duration::from_millis(200);

fn stop_replication(queue: &Queue) -> FaultGuard {
    let delay = InterceptAction::delay(Duration::from_secs(3_600));
    queue.cluster.intercept(Intercept::on(ApiKey::Fetch).include_inter_broker(), delay).unwrap()
}

#[tokio::test]
async fn share_25_acknowledgement_waits_for_replication() {
    let queue = Queue::start(2, &[]).await;
    let mut member = queue.member("a").await;
    member.fetch().await;
    let stopped = stop_replication(&queue);
    let mut response = pin!(member.acknowledge(0, &[ACCEPT]));
    assert!(timeout(SILENCE, &mut response).await.is_err());
    drop(stopped);
    assert_eq!(response.await, OK);
}

#[tokio::test]
async fn record_is_delivered_only_after_its_replication() {
    let queue = Queue::start(2, &[]).await;
    let mut member = queue.member("a").await;
    member.fetch().await;
    let stopped = stop_replication(&queue);
    queue.call("t", 9, produce_request("t", 0, batch(&["e"]), 1)).await;
    let mut fetched = pin!(member.fetch());
    assert!(timeout(SILENCE, &mut fetched).await.is_err());
    drop(stopped);
    assert_eq!(fetched.await, [(4..5, 1)]);
}

#[tokio::test]
async fn share_27_new_session_waits_for_altered_offsets() {
    let queue = Queue::start(1, &[]).await;
    let mut earlier = queue.member("a").await;
    earlier.next.max_records = 1;
    earlier.fetch().await;
    assert_eq!(queue.alter(3).await, OK);
    assert_eq!(queue.member("b").await.fetch().await, [(3..4, 1)]);
}

#[tokio::test]
async fn fetch_waits_for_min_bytes() {
    let queue = Queue::start(1, &[]).await;
    let mut member = queue.member("a").await;
    member.next.max_records = 1;
    member.fetch().await;
    member.next.min_bytes = 1 << 20;
    member.next.max_wait_ms = 200;
    let sent_at = Instant::now();
    assert_eq!(member.fetch().await, [(1..2, 1)]);
    assert!(sent_at.elapsed() >= SILENCE);
}

#[tokio::test]
async fn partitions_take_turns_and_share_max_records() {
    let queue = Queue::start(1, &[]).await;
    let topics = vec![CreatePartitionsTopic { name: "t".into(), count: 2, assignments: None }];
    queue
        .call("t", 3, CreatePartitionsRequest { topics, timeout_ms: 60_000, validate_only: false })
        .await;
    queue.alter_partition(1, 0).await;
    let mut member = queue.member("a").await;
    let second = share_fetch_request::FetchPartition { partition_index: 1, ..Default::default() };
    member.next.topics[0].partitions.push(second);
    // Each partition delivers once, so that both are loaded.
    member.fetch().await;
    queue.call("t", 9, produce_request("t", 1, batch(&["x"]), -1)).await;
    member.fetch().await;
    for partition in [0, 1] {
        queue.call("t", 9, produce_request("t", partition, batch(&["x"; 8]), -1)).await;
    }
    member.next.max_records = 2;
    for (partition, offsets) in [(0, 4..6), (1, 1..3), (0, 6..8), (1, 3..5)] {
        member.send_fetch().await;
        let response = member.receive().await;
        let partitions = response.responses[0].partitions.iter().map(|data| data.partition_index);
        assert_eq!(
            (partitions.collect(), acquired(&response)),
            (vec![partition], vec![(offsets, 1)])
        );
    }
}

#[tokio::test]
async fn share_28_dead_letters_are_split_into_batches_that_fit() {
    let queue = Queue::start(1, &[]).await;
    let settings = [("errors.deadletterqueue.group.enable", "true"), ("max.message.bytes", "400")];
    queue.cluster.create_topic_with("dlq.g", 1, 1, &settings).await.unwrap();
    queue.configure(&[("errors.deadletterqueue.topic.name", "dlq.g")]).await;
    let mut member = queue.member("a").await;
    member.fetch().await;
    member.acknowledge(0, &[REJECT; 4]).await;
    queue.wait_for_start_offset(4).await;
    assert_eq!(queue.cluster.records("dlq.g").await.unwrap().len(), 4);
}
