//! A disk operation that hangs affects only its own partition. Each test runs on one thread. If a
//! task blocked this thread, the whole broker and the test would stop.

use std::path::Path;
use std::sync::{Arc, Condvar, Mutex};

use milena_broker::{Broker, BrokerConfig};
use milena_protocol::messages::{
    ApiVersionsRequest, FetchResponse, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
    OffsetForLeaderPartition, OffsetForLeaderTopic, ProduceResponse,
};
use milena_protocol::{ApiKey, ErrorCode};
use milena_storage::FsyncPolicy;
use milena_storage::fs::{FaultyFileSystem, FsOperation, MemoryFileSystem};

use crate::support::{Client, SOON, batch, fetch_request, produce_request};

/// A disk in memory. Tests choose which of its syncs hang.
#[derive(Clone)]
struct HangingDisk {
    disk: FaultyFileSystem,
    state: Arc<(Mutex<State>, Condvar)>,
}

#[derive(Default)]
struct State {
    released: bool,
    waiting: usize,
}

impl HangingDisk {
    fn new() -> Self {
        Self { disk: FaultyFileSystem::new(MemoryFileSystem::shared()), state: Arc::default() }
    }

    async fn broker(&self, fsync: FsyncPolicy) -> Broker {
        let file_system = Arc::new(self.disk.clone());
        let mut config = BrokerConfig::new("data");
        config.file_system = file_system;
        config.fsync = fsync;
        Broker::start(config).await.unwrap()
    }

    /// Makes all later syncs in the directory of a log hang.
    fn hang_syncs_of(&self, log: &'static str) {
        let state = Arc::clone(&self.state);
        self.disk.on_operation(move |operation, path: &Path| {
            let is_sync = matches!(operation, FsOperation::Sync | FsOperation::SyncDir);
            if !is_sync || !path.components().any(|part| part.as_os_str() == log) {
                return;
            }
            let (state, changed) = &*state;
            let mut state = state.lock().unwrap();
            state.waiting += 1;
            let (_state, waited) =
                changed.wait_timeout_while(state, SOON, |state| !state.released).unwrap();
            assert!(!waited.timed_out(), "a sync of {} stopped the broker", path.display());
        });
    }

    fn hangs(&self) -> bool {
        self.state.0.lock().unwrap().waiting > 0
    }

    fn release(&self) {
        self.state.0.lock().unwrap().released = true;
        self.state.1.notify_all();
    }
}

#[tokio::test]
async fn first_append_to_a_partition_does_not_wait_for_a_sync() {
    let disk = HangingDisk::new();
    let broker = disk.broker(FsyncPolicy::Os).await;
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 1, &[]).await;
    disk.hang_syncs_of("t-0");
    assert_eq!(client.produce("t", 0, batch(&["a"])).await.error_code, ErrorCode::NONE);
    disk.release();
}

#[tokio::test]
async fn hanging_flush_affects_only_its_partition() {
    // With `EveryBatch`, a record is visible only after its sync.
    for (fsync, visible_end) in [(FsyncPolicy::Os, 1), (FsyncPolicy::EveryBatch, 0)] {
        flush_hangs(fsync, visible_end).await;
    }
}

async fn flush_hangs(fsync: FsyncPolicy, visible_end: i64) {
    let disk = HangingDisk::new();
    let broker = disk.broker(fsync).await;
    let mut client = Client::to(&broker).await;
    let mut bystander = Client::to(&broker).await;
    let mut consumer = Client::to(&broker).await;
    let mut other = Client::to(&broker).await;
    client.create_topic("synced", 1, &[("flush.messages", "1")]).await;
    client.create_topic("t", 1, &[]).await;
    disk.hang_syncs_of("synced-0");
    client.send(9, &produce_request("synced", 0, batch(&["a"]), -1)).await;
    while !disk.hangs() {
        bystander.call(0, &ApiVersionsRequest::default()).await;
    }

    // Requests that read from the same log still work.
    let mut fetch = fetch_request("synced", 0, 0, 0);
    fetch.topics[0].partitions[0].last_fetched_epoch = 0;
    consumer.send(12, &fetch).await;
    let asked =
        OffsetForLeaderPartition { partition: 0, current_leader_epoch: -1, leader_epoch: 0 };
    let topics = vec![OffsetForLeaderTopic { topic: "synced".to_owned(), partitions: vec![asked] }];
    other.send(4, &OffsetForLeaderEpochRequest { replica_id: -1, topics }).await;
    let (_, fetched) = consumer.receive::<FetchResponse>(ApiKey::Fetch, 12).await;
    assert_eq!(fetched.responses[0].partitions[0].error_code, ErrorCode::NONE);
    let (_, end) =
        other.receive::<OffsetForLeaderEpochResponse>(ApiKey::OffsetForLeaderEpoch, 4).await;
    assert_eq!(end.topics[0].partitions[0].end_offset, visible_end);

    // A second producer waits without blocking a thread.
    other.send(9, &produce_request("synced", 0, batch(&["b"]), -1)).await;
    for offset in 0..10 {
        assert_eq!(bystander.produce("t", 0, batch(&["a"])).await.base_offset, offset);
        bystander.metadata(&["t"]).await;
    }
    disk.release();
    for client in [&mut client, &mut other] {
        let (_, produced) = client.receive::<ProduceResponse>(ApiKey::Produce, 9).await;
        assert_eq!(produced.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    }
}
