//! A whole broker in virtual time, with connections in memory.
//!
//! These tests need the feature `simulation`, which the command does not have. So they belong to
//! the second tier, and `cargo test` does not compile the broker once more for them.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod it {
    pub(crate) mod support;
}

use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use milena_broker::simulation::{BoxFuture, ReplicaView, Stream, World, WorldGuard, enter};
use milena_broker::{Broker, BrokerConfig, BrokerError};
use milena_protocol::ErrorCode;
use milena_protocol::messages::{MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use milena_protocol::records::BatchHeader;
use tokio::io::DuplexStream;
use tokio::time::{Instant, sleep};

use crate::it::support::{Client, batch, config_on, fetch_request, now_ms, start};

/// Runs the brokers' blocking work on this thread, until the result is dropped.
fn without_threads() -> WorldGuard {
    struct OneThread;

    impl World for OneThread {
        fn connect(
            &self,
            _: i32,
            _: &str,
            _: u16,
        ) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
            Box::pin(async { Err(io::ErrorKind::ConnectionRefused.into()) })
        }

        fn wall_clock_ms(&self, _: i32) -> i64 {
            now_ms()
        }

        fn blocking_delay(&self, _: i32) -> Duration {
            Duration::ZERO
        }

        fn random(&self, _: i32) -> u64 {
            rand::random()
        }

        fn observe_replica(&self, _: i32, _: &ReplicaView, _: &milena_storage::LogReader) {}

        fn observe_unknown_sequence(&self, _: &ReplicaView, _: &BatchHeader, _: bool) {}

        fn preempt(&self, _: i32) {}
    }
    enter(Rc::new(OneThread))
}

/// Connects without a socket. A writer waits while 64 KiB are unread.
fn connect_in_memory(broker: &Broker) -> Client<DuplexStream> {
    Client::over(broker.connect_in_memory(64 * 1024))
}

#[tokio::test(start_paused = true)]
async fn bad_input_34_clients_that_do_not_read_share_fetch_memory() {
    const BATCH: usize = 100_000;
    let _one_thread = without_threads();
    let dir = tempfile::tempdir().unwrap();
    let mut config = config_on(dir.path(), 0);
    config.fetch_memory = 4 * BATCH;
    let broker = Broker::start(config).await.unwrap();
    let mut client = connect_in_memory(&broker);
    client.create_topic("t", 1, &[]).await;
    let value = "x".repeat(BATCH);
    for _ in 0..20 {
        assert!(client.produce("t", 0, batch(&[&value])).await.error_code.is_ok());
    }
    let healthy = client.fetch("t", 0, 0).await.records.unwrap().len();
    assert!((2 * BATCH..5 * BATCH).contains(&healthy), "{healthy}");
    // A batch that is larger than the fetch memory.
    client.create_topic("large", 1, &[]).await;
    let large = batch(&["x".repeat(8 * BATCH).as_str()]);
    assert!(client.produce("large", 0, large.clone()).await.error_code.is_ok());
    let topics = ["t", "t", "large", "t", "large"];
    let mut silent = Vec::new();
    for topic in topics {
        let mut one = connect_in_memory(&broker);
        for _ in 0..3 {
            one.send(12, &fetch_request(topic, 0, 0, 0)).await;
        }
        silent.push(one);
    }
    // No response fits into its connection. So each of these clients now has fetch memory, or waits
    // for it.
    sleep(Duration::from_millis(100)).await;
    // Small fetches and all produce requests are not affected.
    let started = Instant::now();
    client.create_topic("small", 1, &[]).await;
    assert!(client.produce("small", 0, batch(&["a", "b"])).await.error_code.is_ok());
    assert_eq!(client.read_all("small", 0, 0).await.len(), 2);
    assert_eq!(started.elapsed(), Duration::ZERO, "small requests do not wait");
    // Larger fetches close the connections of the clients that do not read. Each fetch gets at
    // least one batch.
    assert_eq!(client.read_all("t", 0, 0).await.len(), 20);
    assert_eq!(client.fetch("large", 0, 0).await.records.unwrap().len(), large.len());
    for mut one in silent {
        one.expect_closed().await;
    }
    assert_eq!(client.fetch("t", 0, 0).await.records.unwrap().len(), healthy);
}

#[tokio::test(start_paused = true)]
async fn bad_input_34_incomplete_requests_share_request_memory() {
    const MB: usize = 1 << 20;
    let _one_thread = without_threads();
    let dir = tempfile::tempdir().unwrap();
    let mut config = BrokerConfig::new(dir.path());
    config.socket.queued_max_request_bytes = 4 * MB;
    let broker = Broker::start(config).await.unwrap();
    let mut client = connect_in_memory(&broker);
    client.create_topic("t", 1, &[]).await;
    let mut half = connect_in_memory(&broker);
    half.send_raw(&u32::try_from(3 * MB).unwrap().to_be_bytes()).await;
    half.send_raw(&vec![0; 100_000]).await;
    sleep(Duration::from_secs(10)).await;
    let started = Instant::now();
    assert!(client.produce("t", 0, batch(&["x".repeat(MB / 2).as_str()])).await.error_code.is_ok());
    assert_eq!(started.elapsed(), Duration::from_secs(1));
    half.expect_closed().await;
}

#[tokio::test(start_paused = true)]
async fn bad_input_34_waiting_fetch_holds_no_fetch_memory() {
    const BATCH: usize = 100_000;
    let _one_thread = without_threads();
    let dir = tempfile::tempdir().unwrap();
    let mut config = config_on(dir.path(), 0);
    config.fetch_memory = 4 * BATCH;
    let broker = Broker::start(config).await.unwrap();
    let mut client = connect_in_memory(&broker);
    client.create_topic("t", 1, &[]).await;
    let value = "x".repeat(BATCH);
    for _ in 0..2 {
        assert!(client.produce("t", 0, batch(&[&value])).await.error_code.is_ok());
    }
    let whole = client.fetch("t", 0, 0).await.records.unwrap().len();
    let mut waiting = Vec::new();
    for _ in 0..10 {
        let mut one = connect_in_memory(&broker);
        let mut request = fetch_request("t", 0, 0, 60_000);
        request.min_bytes = 10_000_000;
        one.send(12, &request).await;
        waiting.push(one);
    }
    sleep(Duration::from_secs(10)).await;
    let started = Instant::now();
    assert_eq!(client.fetch("t", 0, 0).await.records.unwrap().len(), whole);
    assert_eq!(started.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn security_40_connection_logs_in_again_or_is_closed() {
    let _one_thread = without_threads();
    let dir = tempfile::tempdir().unwrap();
    let mut config = BrokerConfig::new(dir.path());
    for (name, value) in [
        ("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        (
            "listener.name.sasl_plaintext.plain.sasl.jaas.config",
            "PlainLoginModule required user_ada=right;",
        ),
        ("connections.max.reauth.ms", "3600000"),
    ] {
        config.set(name, value).unwrap();
    }
    let broker = Broker::start(config).await.unwrap();
    let mut client = connect_in_memory(&broker);
    for _ in 0..2 {
        let handshake = SaslHandshakeRequest { mechanism: "PLAIN".to_owned() };
        assert_eq!(client.call(1, &handshake).await.error_code, ErrorCode::NONE);
        let login = SaslAuthenticateRequest { auth_bytes: Bytes::from_static(b"\0ada\0right") };
        assert_eq!(client.call(2, &login).await.session_lifetime_ms, 3_600_000);
        // Advance the time in steps that are shorter than connections.max.idle.ms.
        for _ in 0..7 {
            sleep(Duration::from_mins(8)).await;
            client.metadata(&[]).await;
        }
    }
    sleep(Duration::from_mins(4) + Duration::from_secs(1)).await;
    client.send(12, &MetadataRequest::default()).await;
    client.expect_closed().await;
}

#[tokio::test(start_paused = true)]
async fn data_dir_error_names_the_running_broker() {
    let _one_thread = without_threads();
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let error = Broker::start(BrokerConfig::new(dir.path())).await.unwrap_err();
    assert!(matches!(error, BrokerError::DataDirInUse { .. }));
    let text = error.to_string();
    assert!(
        text.contains(&broker.bootstrap()) && text.contains(&std::process::id().to_string()),
        "{text}"
    );
}
