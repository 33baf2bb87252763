//! What groups cost: a heartbeat of each protocol with ten groups and with 25,000, a rebalance, and
//! the loading of committed offsets.
//!
//! `cargo bench -p milena-broker --bench groups`. One embedded broker on a real disk, one partition
//! of `__consumer_offsets`, requests over a socket, 50 heartbeats at a time, to all groups in turn.
//! The start with offsets is compared with one without; nothing is asserted.

#![allow(clippy::print_stdout, reason = "a benchmark prints its results")]
#![allow(clippy::unwrap_used, reason = "a benchmark fails by panicking")]

#[path = "../tests/it/support/mod.rs"]
mod support;

use std::collections::VecDeque;
use std::path::Path;
use std::time::{Duration, Instant};

use milena_broker::config::BoundedTime;
use milena_broker::{Broker, BrokerConfig};
use milena_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use milena_protocol::messages::{
    ConsumerGroupHeartbeatRequest, HeartbeatRequest, JoinGroupRequest, JoinGroupRequestProtocol,
    OffsetCommitRequest, SyncGroupRequest,
};
use milena_protocol::{ErrorCode, Request};
use support::Client;

/// Heartbeats in one round. The fastest round counts.
const HEARTBEATS: usize = 2_500;
const ROUNDS: usize = 100;
const AT_ONCE: usize = 50;
/// Commits, and offsets in each.
const COMMITS: i64 = 1_000;
const PARTITIONS: i32 = 1_000;

fn main() {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(async {
        heartbeats(join, |response| response.error_code).await;
        heartbeats(join_consumer_group, |response| response.error_code).await;
        rebalance().await;
        let dir = tempfile::tempdir().unwrap();
        loading(dir.path()).await;
    });
}

async fn start(dir: &Path) -> Broker {
    let mut config = BrokerConfig::new(dir);
    config.offsets_topic_num_partitions = 1;
    config.groups.consumer.session_timeout = BoundedTime::fixed(Duration::from_mins(30));
    Broker::start(config).await.unwrap()
}

/// Starts a broker that coordinates groups, with the topic `t`.
async fn start_with_topic(dir: &Path, partitions: i32) -> (Broker, Client) {
    let broker = start(dir).await;
    let mut client = Client::to(&broker).await;
    client.create_topic("t", partitions, &[]).await;
    client.coordinator("0").await;
    (broker, client)
}

async fn heartbeats<R: Request>(
    join: impl AsyncFn(&mut Client, String) -> R,
    error_of: fn(R::Response) -> ErrorCode,
) {
    let dir = tempfile::tempdir().unwrap();
    let (broker, mut client) = start_with_topic(dir.path(), 4).await;
    let mut groups = Vec::new();
    for count in [10, 25_000] {
        while groups.len() < count {
            groups.push(join(&mut client, groups.len().to_string()).await);
        }
        let mut members = groups.iter().cycle();
        let mut fastest = Duration::MAX;
        for _ in 0..ROUNDS {
            let started = Instant::now();
            for _ in 0..HEARTBEATS / AT_ONCE {
                for member in members.by_ref().take(AT_ONCE) {
                    client.send(R::VERSIONS.max, member).await;
                }
                for _ in 0..AT_ONCE {
                    assert_eq!(
                        error_of(client.receive(R::API_KEY, R::VERSIONS.max).await.1),
                        ErrorCode::NONE
                    );
                }
            }
            fastest = fastest.min(started.elapsed());
        }
        let micros = fastest.as_secs_f64() * 1e6 / HEARTBEATS as f64;
        println!("{count:>6} groups: {micros:.2} µs for a {}", R::API_KEY.name());
    }
    broker.shutdown().await.unwrap();
}

fn joining(group_id: String, member_id: String) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id,
        member_id,
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec!["t".to_owned()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    }
}

/// A KIP-848 group with one member, and its heartbeat.
async fn join_consumer_group(
    client: &mut Client,
    group_id: String,
) -> ConsumerGroupHeartbeatRequest {
    let member_epoch =
        client.call(1, &joining(group_id.clone(), "m".to_owned())).await.member_epoch;
    ConsumerGroupHeartbeatRequest {
        group_id,
        member_id: "m".to_owned(),
        member_epoch,
        ..Default::default()
    }
}

/// Members join a KIP-848 group one after another, and send heartbeats until each has its share.
async fn rebalance() {
    let members = 1_000;
    let share = 10;
    let dir = tempfile::tempdir().unwrap();
    let (broker, mut client) = start_with_topic(dir.path(), members * share).await;
    let mut waiting: VecDeque<_> =
        (0..members).map(|id| joining("g".to_owned(), id.to_string())).collect();
    let started = Instant::now();
    let mut slowest = Duration::ZERO;
    while let Some(member) = waiting.pop_front() {
        let sent = Instant::now();
        let assignment = client.call(1, &member).await.assignment.unwrap();
        slowest = slowest.max(sent.elapsed());
        if assignment
            .topic_partitions
            .first()
            .is_none_or(|topic| topic.partitions.len() != share as usize)
        {
            waiting.push_back(member);
        }
    }
    println!(
        "{members} members get {share} partitions each: {:.2?}, slowest heartbeat {slowest:.1?}",
        started.elapsed()
    );
    broker.shutdown().await.unwrap();
}

/// A group with one member, and its heartbeat.
async fn join(client: &mut Client, group_id: String) -> HeartbeatRequest {
    let protocol = JoinGroupRequestProtocol { name: "range".to_owned(), metadata: "m".into() };
    let join = JoinGroupRequest {
        group_id: group_id.clone(),
        session_timeout_ms: 1_800_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "consumer".to_owned(),
        protocols: vec![protocol],
        ..Default::default()
    };
    let joined = client.call(3, &join).await;
    let generation_id = joined.generation_id;
    let member_id = joined.member_id;
    let sync = SyncGroupRequest {
        group_id: group_id.clone(),
        generation_id,
        member_id: member_id.clone(),
        ..Default::default()
    };
    assert_eq!(client.call(3, &sync).await.error_code, ErrorCode::NONE);
    HeartbeatRequest { group_id, generation_id, member_id, ..Default::default() }
}

async fn loading(dir: &Path) {
    let (broker, _) = start_with_topic(dir, PARTITIONS).await;
    broker.shutdown().await.unwrap();
    let without = start_time(dir).await;

    let broker = start(dir).await;
    let mut client = Client::to(&broker).await;
    for group in 0..COMMITS {
        let partitions = (0..PARTITIONS).map(|partition_index| OffsetCommitRequestPartition {
            partition_index,
            committed_offset: group,
            ..Default::default()
        });
        let topic = OffsetCommitRequestTopic {
            name: "t".to_owned(),
            partitions: partitions.collect(),
            ..Default::default()
        };
        let commit = OffsetCommitRequest {
            group_id: group.to_string(),
            generation_id_or_member_epoch: -1,
            topics: vec![topic],
            ..Default::default()
        };
        let response = client.call(8, &commit).await;
        assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::NONE);
    }
    broker.shutdown().await.unwrap();
    let with = start_time(dir).await;
    let records = COMMITS * i64::from(PARTITIONS);
    let loading = with.saturating_sub(without).as_secs_f64();
    println!(
        "{records} offsets: {loading:.2} s to load, {:.2} M records/s",
        records as f64 / loading / 1e6
    );
}

/// How long a broker needs until it serves: the offsets are loaded by then.
async fn start_time(dir: &Path) -> Duration {
    let mut times = Vec::new();
    for _ in 0..3 {
        let started = Instant::now();
        let broker = start(dir).await;
        times.push(started.elapsed());
        broker.shutdown().await.unwrap();
    }
    times.into_iter().min().unwrap_or_default()
}
