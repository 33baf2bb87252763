//! What groups cost: a heartbeat beside ten groups and beside 25,000, and the loading of committed offsets.
//!
//! `cargo bench -p milena-broker --bench groups`. One embedded broker on a real disk, one partition of `__consumer_offsets`, requests
//! over a socket, 50 heartbeats at a time. The start with offsets is compared with one without; nothing is asserted.

#![allow(clippy::print_stdout, reason = "a benchmark prints its results")]
#![allow(clippy::unwrap_used, reason = "a benchmark fails by panicking")]

#[path = "../tests/support/mod.rs"]
mod support;

use std::path::Path;
use std::time::{Duration, Instant};

use milena_broker::{Broker, BrokerConfig};
use milena_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use milena_protocol::messages::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupRequestProtocol, OffsetCommitRequest,
    SyncGroupRequest,
};
use milena_protocol::{ApiKey, ErrorCode};
use support::Client;

const HEARTBEATS: usize = 200_000;
const AT_ONCE: usize = 50;
/// Commits, and offsets in each.
const COMMITS: i64 = 1_000;
const PARTITIONS: i32 = 1_000;

fn main() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(async {
        let dir = tempfile::tempdir().unwrap();
        heartbeats(dir.path()).await;
        let dir = tempfile::tempdir().unwrap();
        loading(dir.path()).await;
    });
}

async fn start(dir: &Path) -> Broker {
    let config = BrokerConfig { offsets_topic_num_partitions: 1, ..BrokerConfig::new(dir) };
    Broker::start(config).await.unwrap()
}

async fn heartbeats(dir: &Path) {
    let broker = start(dir).await;
    let mut client = Client::to(&broker).await;
    client.coordinator("0").await;
    let mut groups = Vec::new();
    for count in [10, 25_000] {
        while groups.len() < count {
            groups.push(join(&mut client, groups.len().to_string()).await);
        }
        let started = Instant::now();
        for _ in 0..HEARTBEATS / AT_ONCE {
            for member in groups.iter().take(AT_ONCE).cycle().take(AT_ONCE) {
                client.send(4, member).await;
            }
            for _ in 0..AT_ONCE {
                let (_, answer) = client.receive::<HeartbeatResponse>(ApiKey::Heartbeat, 4).await;
                assert_eq!(answer.error_code, ErrorCode::NONE);
            }
        }
        let micros = started.elapsed().as_secs_f64() * 1e6 / HEARTBEATS as f64;
        println!("{count:>6} groups: {micros:.2} µs for a heartbeat");
    }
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
    let (generation_id, member_id) = (joined.generation_id, joined.member_id);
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
    let broker = start(dir).await;
    let mut client = Client::to(&broker).await;
    client.create_topic("t", PARTITIONS, &[]).await;
    client.coordinator("0").await;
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
    println!("{records} offsets: {loading:.2} s to load, {:.2} M records/s", records as f64 / loading / 1e6);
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
