//! Brokers that return with less than they had.

use std::fs;
use std::path::PathBuf;

use milena_protocol::records::Seal;
use tempfile::TempDir;

use crate::cluster::*;
use crate::tests::test_cluster::{connect, produce_request, record};

const RECORDS: i64 = 10;
/// Three records fit into a segment.
static VALUE: [u8; 300_000] = [7; 300_000];

async fn start(dir: &TempDir) -> EmbeddedCluster {
    let builder = EmbeddedCluster::builder().data_dir(dir.path()).session_timeout(WAIT_TIMEOUT);
    builder.start().await.unwrap()
}

/// Starts a cluster in which broker 1 is the controller, and leads the topic `t`. All brokers have
/// its records.
async fn filled(min_isr: &str) -> (TempDir, EmbeddedCluster) {
    let dir = tempfile::tempdir().unwrap();
    let cluster = start(&dir).await;
    let configs = [("min.insync.replicas", min_isr), ("segment.bytes", "1048576")];
    cluster.create_topic_with("t", 1, 3, &configs).await.unwrap();
    assert_eq!((cluster.controller(), cluster.leader("t", 0)), (Some(1), Some(1)));
    let topic = cluster.registry.cluster_state().topics["t"].id;
    let address = cluster.brokers.lock()[&1].address();
    let mut connection = connect(address).await.unwrap();
    for _ in 0..RECORDS {
        let request = produce_request(topic, 0, record(&VALUE, Seal::default()), -1);
        let response = connection.call(13, &request).await.unwrap();
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    }
    (dir, cluster)
}

fn log_dir(dir: &TempDir, broker: i32) -> PathBuf {
    dir.path().join(format!("broker-{broker}/logs/t-0"))
}

fn segment(dir: &TempDir, broker: i32, base_offset: i64) -> PathBuf {
    log_dir(dir, broker).join(format!("{base_offset:020}.log"))
}

fn change_byte(segment: &Path) {
    let mut bytes = fs::read(segment).unwrap();
    bytes[1_000] ^= 1;
    fs::write(segment, bytes).unwrap();
}

/// Waits for a full ISR, and checks that each replica has all records.
async fn assert_complete(cluster: &EmbeddedCluster) {
    let is_healed =
        |cluster: &EmbeddedCluster| cluster.is_ready("t") && cluster.isr("t", 0).len() == 3;
    cluster.wait("a full ISR", is_healed).await.unwrap();
    let size = |broker: &Broker| {
        broker.context().replica_manager.partition("t", 0).unwrap().reader().size()
    };
    let sizes: Vec<_> = cluster.brokers.lock().values().map(size).collect();
    let record_bytes = record(&VALUE, Seal::default()).len() as u64;
    assert_eq!(
        sizes.iter().map(|size| (size / record_bytes) as i64).collect::<Vec<_>>(),
        [RECORDS; 3]
    );
}

async fn assert_survives_after_a_stop(min_isr: &str, damage: impl FnOnce(&TempDir)) {
    let (dir, cluster) = filled(min_isr).await;
    cluster.shutdown().await.unwrap();
    damage(&dir);
    assert_complete(&start(&dir).await).await;
}

#[tokio::test]
async fn elections_70_empty_directory_erases_nothing() {
    let remove = |dir: &TempDir| fs::remove_dir_all(dir.path().join("broker-1")).unwrap();
    tokio::join!(
        assert_survives_after_a_stop("1", remove),
        assert_survives_after_a_stop("2", remove)
    );
}

#[tokio::test]
async fn elections_70_missing_partition_erases_nothing() {
    assert_survives_after_a_stop("1", |dir| fs::remove_dir_all(log_dir(dir, 1)).unwrap()).await;
}

#[tokio::test]
async fn elections_70_shortened_log_erases_nothing() {
    assert_survives_after_a_stop("1", |dir| fs::write(segment(dir, 1, 9), []).unwrap()).await;
}

#[tokio::test]
async fn replication_73_missing_segment_is_fetched_again() {
    let without = |base_offset| {
        assert_survives_after_a_stop("1", move |dir| {
            fs::remove_file(segment(dir, 1, base_offset)).unwrap();
        })
    };
    tokio::join!(without(0), without(3));
}

#[tokio::test]
async fn elections_70_changed_byte_after_a_kill_erases_nothing() {
    let (dir, cluster) = filled("2").await;
    drop(cluster);
    change_byte(&segment(&dir, 1, 3));
    assert_complete(&start(&dir).await).await;
}

/// The clean shutdown in between says nothing about the records that were lost before it.
#[tokio::test]
async fn elections_70_last_leader_waits_for_the_other_replicas() {
    let (dir, cluster) = filled("1").await;
    for id in [2, 3] {
        cluster.stop(id).await.unwrap();
    }
    cluster.kill(1).unwrap();
    change_byte(&segment(&dir, 1, 3));
    cluster.restart(1).await.unwrap();
    cluster.stop(1).await.unwrap();
    for id in [1, 2, 3] {
        cluster.restart(id).await.unwrap();
    }
    assert_complete(&cluster).await;
}

#[tokio::test]
async fn elections_71_intact_replica_leads_without_the_others() {
    let (dir, cluster) = filled("2").await;
    for id in [2, 3] {
        cluster.stop(id).await.unwrap();
    }
    cluster.kill(1).unwrap();
    fs::remove_dir_all(log_dir(&dir, 1)).unwrap();
    for id in [1, 3] {
        cluster.restart(id).await.unwrap();
    }
    cluster.wait("two in-sync replicas", |cluster| cluster.isr("t", 0).len() == 2).await.unwrap();
    assert_eq!(cluster.records("t").await.unwrap().len() as i64, RECORDS);
}

#[tokio::test]
async fn elections_72_broker_without_a_directory_is_counted() {
    let (dir, cluster) = filled("1").await;
    cluster.shutdown().await.unwrap();
    fs::remove_dir_all(dir.path().join("broker-3")).unwrap();
    assert_eq!(EmbeddedCluster::broker_count_in(dir.path()), Some(3));
}

#[tokio::test]
async fn elections_72_directory_of_an_earlier_version_starts() {
    assert_survives_after_a_stop("2", |dir| {
        for id in 1..=3 {
            let marker = dir.path().join(format!("broker-{id}/logs/.kafka_cleanshutdown"));
            fs::write(marker, r#"{"version":0,"brokerEpoch":-1}"#).unwrap();
        }
    })
    .await;
}
