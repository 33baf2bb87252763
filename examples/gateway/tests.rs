//! The gateway with real sockets and an embedded broker.

use std::net::SocketAddr;
use std::time::Duration;

use milena::{BoxError, ErrorCode};
use milena_broker::{EmbeddedCluster, FaultGuard, Intercept, InterceptAction};
use milena_protocol::ApiKey;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{interval, timeout};

use crate::records::MAX_BODY_BYTES;
use crate::{Config, serve};

type TestResult<T = ()> = Result<T, BoxError>;

const TOPIC: &str = "orders";
/// Much longer than any step of these tests.
const PATIENCE: Duration = Duration::from_secs(60);
/// For the timeouts that a test wants to expire.
const SHORT_TIMEOUT: Duration = Duration::from_millis(500);

struct Fixture {
    cluster: EmbeddedCluster,
    requests: SocketAddr,
    probes: SocketAddr,
    shutdown: watch::Sender<()>,
    gateway: JoinHandle<milena::Result<()>>,
}

impl Fixture {
    /// Starts a broker and a gateway, and waits until the gateway is ready.
    async fn start(configure: impl FnOnce(&mut Config)) -> TestResult<Self> {
        let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
        cluster.create_topic(TOPIC, 1, 1).await?;

        let mut config = Config::new(cluster.bootstrap(), TOPIC.to_owned());
        config.delivery_timeout = PATIENCE;
        config.shutdown_delay = Duration::ZERO;
        config.drain_timeout = PATIENCE;
        config.close_timeout = PATIENCE;
        configure(&mut config);

        let request_listener = TcpListener::bind("127.0.0.1:0").await?;
        let probe_listener = TcpListener::bind("127.0.0.1:0").await?;
        let requests = request_listener.local_addr()?;
        let probes = probe_listener.local_addr()?;
        let (shutdown, mut signal) = watch::channel(());
        let signal = async move { signal.changed().await };
        let gateway = tokio::spawn(serve(config, request_listener, probe_listener, signal));

        let fixture = Self { cluster, requests, probes, shutdown, gateway };
        fixture.wait_for_readiness(200, "ready").await?;
        Ok(fixture)
    }

    async fn wait_for_readiness(&self, status: u16, text: &str) -> TestResult {
        wait_until(text, async || {
            let reply = get(self.probes, "/ready").await?;
            Ok(reply.status == status && reply.body.trim() == text)
        })
        .await
    }

    /// Posts a record that stays in flight until the fault is dropped, because the broker refuses
    /// it with a retriable error.
    async fn post_and_hold(
        &self,
        value: &'static str,
    ) -> TestResult<(JoinHandle<TestResult<Reply>>, FaultGuard)> {
        let refusal = InterceptAction::error(ErrorCode::NOT_ENOUGH_REPLICAS);
        let fault = self.cluster.intercept(Intercept::on(ApiKey::Produce), refusal)?;
        let request = tokio::spawn(post(self.requests, value));

        self.cluster.wait("a produce request", |_| fault.hits() > Some(0)).await?;
        Ok((request, fault))
    }

    /// Returns the values in the topic, in the order of their offsets.
    async fn values(&self) -> TestResult<Vec<String>> {
        let mut values = Vec::new();
        for record in self.cluster.records(TOPIC).await? {
            let value = record.value.as_deref().ok_or("no value")?;
            values.push(str::from_utf8(value)?.to_owned());
        }
        Ok(values)
    }

    async fn wait_for_exit(&mut self) -> TestResult<milena::Result<()>> {
        Ok(timeout(PATIENCE, &mut self.gateway).await??)
    }
}

#[derive(Debug)]
struct Reply {
    status: u16,
    head: String,
    body: String,
}

impl Reply {
    #[track_caller]
    fn assert_outcome(&self, status: u16, outcome: &str) {
        assert_eq!(self.status, status, "{self:?}");
        assert!(self.body.contains(&format!(r#""outcome":"{outcome}""#)), "{self:?}");

        // The gateway must invite a retry only where it is safe and can help.
        assert_eq!(self.head.contains("retry-after: 1"), status == 503, "{self:?}");
    }
}

async fn post(address: SocketAddr, value: &str) -> TestResult<Reply> {
    exchange(address, "POST /records?key=42", value).await
}

async fn get(address: SocketAddr, path: &str) -> TestResult<Reply> {
    exchange(address, &format!("GET {path}"), "").await
}

async fn exchange(address: SocketAddr, method_and_path: &str, body: &str) -> TestResult<Reply> {
    let length = body.len();
    let headers = format!("Host: gateway\r\nConnection: close\r\nContent-Length: {length}");
    let request = format!("{method_and_path} HTTP/1.1\r\n{headers}\r\n\r\n{body}");
    let mut socket = TcpStream::connect(address).await?;
    socket.write_all(request.as_bytes()).await?;

    let mut response = String::new();
    timeout(PATIENCE, socket.read_to_string(&mut response)).await??;
    let (head, body) = response.split_once("\r\n\r\n").ok_or("no response")?;
    let status = head.split(' ').nth(1).ok_or("no status")?.parse()?;
    Ok(Reply { status, head: head.to_owned(), body: body.to_owned() })
}

async fn wait_until(
    what: &str,
    mut condition: impl AsyncFnMut() -> TestResult<bool>,
) -> TestResult {
    let mut pause = interval(Duration::from_millis(20));
    let wait = async {
        while !condition().await? {
            pause.tick().await;
        }
        Ok(())
    };
    timeout(PATIENCE, wait).await.map_err(|_| format!("timed out waiting for: {what}"))?
}

#[tokio::test]
async fn accepted_record_is_in_the_topic_at_the_reported_offset() -> TestResult {
    let fixture = Fixture::start(|_| {}).await?;

    for (offset, value) in ["tea", "cake"].into_iter().enumerate() {
        let reply = post(fixture.requests, value).await?;
        reply.assert_outcome(200, "written");

        let body: serde_json::Value = serde_json::from_str(&reply.body)?;
        assert_eq!(body["offset"], offset);
        let records = fixture.cluster.records(TOPIC).await?;
        assert_eq!(records[offset].key.as_deref(), Some("42".as_bytes()));
        assert_eq!(records[offset].value.as_deref(), Some(value.as_bytes()));
    }
    Ok(())
}

#[tokio::test]
async fn invalid_or_repeated_key_is_refused() -> TestResult {
    let fixture = Fixture::start(|_| {}).await?;

    for query in ["key=%FF%01", "key=a&key=b"] {
        let reply = exchange(fixture.requests, &format!("POST /records?{query}"), "tea").await?;
        reply.assert_outcome(400, "not-written");
    }
    assert!(fixture.values().await?.is_empty());
    Ok(())
}

#[tokio::test]
async fn body_above_the_limit_is_refused() -> TestResult {
    let fixture = Fixture::start(|_| {}).await?;
    let largest = "x".repeat(MAX_BODY_BYTES);

    post(fixture.requests, &format!("{largest}x")).await?.assert_outcome(413, "not-written");
    post(fixture.requests, &largest).await?.assert_outcome(200, "written");
    assert_eq!(fixture.values().await?, [largest]);
    Ok(())
}

#[tokio::test]
async fn overload_is_refused_until_a_request_has_finished() -> TestResult {
    let fixture = Fixture::start(|config| config.max_requests_in_flight = 1).await?;
    let (held, fault) = fixture.post_and_hold("held").await?;

    post(fixture.requests, "refused").await?.assert_outcome(503, "not-written");
    assert!(!held.is_finished(), "the response has come before the acknowledgement");

    drop(fault);
    held.await??.assert_outcome(200, "written");
    post(fixture.requests, "later").await?.assert_outcome(200, "written");
    assert_eq!(fixture.values().await?, ["held", "later"]);
    Ok(())
}

#[tokio::test]
async fn outage_refuses_records_and_fails_only_the_readiness_probe() -> TestResult {
    let fixture = Fixture::start(|config| config.delivery_timeout = SHORT_TIMEOUT).await?;

    fixture.cluster.kill(1)?;
    fixture.wait_for_readiness(503, "Kafka is not available").await?;
    post(fixture.requests, "refused").await?.assert_outcome(503, "not-written");
    assert_eq!(get(fixture.probes, "/live").await?.status, 200);

    fixture.cluster.restart(1).await?;
    fixture.wait_for_readiness(200, "ready").await?;
    assert!(fixture.values().await?.is_empty());
    Ok(())
}

#[tokio::test]
async fn lost_acknowledgement_is_reported_as_unknown() -> TestResult {
    let fixture = Fixture::start(|config| config.delivery_timeout = SHORT_TIMEOUT).await?;
    let _fault = fixture
        .cluster
        .intercept(Intercept::on(ApiKey::Produce), InterceptAction::lose_response())?;

    // On a busy machine, the record can expire before it is sent, so retry as a caller would.
    wait_until("an attempt that reaches the broker", async || {
        let reply = post(fixture.requests, "tea").await?;
        if reply.status == 503 {
            return Ok(false);
        }
        reply.assert_outcome(504, "unknown");
        Ok(true)
    })
    .await?;

    // The record is in the topic, so `not-written` would have been wrong.
    fixture.cluster.wait_for_records(TOPIC, 1).await?;
    Ok(())
}

#[tokio::test]
async fn record_that_the_broker_refuses_for_good_is_not_written() -> TestResult {
    let fixture = Fixture::start(|_| {}).await?;
    let refusal = InterceptAction::error(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    let _fault = fixture.cluster.intercept(Intercept::on(ApiKey::Produce), refusal)?;

    post(fixture.requests, "tea").await?.assert_outcome(500, "not-written");
    Ok(())
}

#[tokio::test]
async fn fatal_error_of_the_producer_fails_the_liveness_probe() -> TestResult {
    let fixture = Fixture::start(|_| {}).await?;
    let refusal = InterceptAction::error(ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
    let _fault = fixture.cluster.intercept(Intercept::on(ApiKey::Produce), refusal)?;

    wait_until("a failed liveness probe", async || {
        assert_ne!(post(fixture.requests, "tea").await?.status, 200);
        Ok(get(fixture.probes, "/live").await?.status == 503)
    })
    .await
}

#[tokio::test]
async fn gateway_is_not_ready_but_still_accepts_records_during_the_shutdown_delay() -> TestResult {
    let fixture = Fixture::start(|config| config.shutdown_delay = PATIENCE * 10).await?;

    fixture.shutdown.send(())?;
    fixture.wait_for_readiness(503, "shutting down").await?;
    post(fixture.requests, "tea").await?.assert_outcome(200, "written");
    Ok(())
}

#[tokio::test]
async fn shutdown_finishes_the_request_in_flight() -> TestResult {
    let mut fixture = Fixture::start(|config| config.close_timeout = Duration::ZERO).await?;
    let _idle_connection = TcpStream::connect(fixture.requests).await?;
    let (held, fault) = fixture.post_and_hold("held").await?;

    fixture.shutdown.send(())?;
    wait_until("a closed port", async || Ok(TcpStream::connect(fixture.requests).await.is_err()))
        .await?;

    drop(fault);
    held.await??.assert_outcome(200, "written");
    fixture.wait_for_exit().await??;
    assert_eq!(fixture.values().await?, ["held"]);
    Ok(())
}

#[tokio::test]
async fn shutdown_under_load_leaves_exactly_the_acknowledged_records() -> TestResult {
    let mut fixture = Fixture::start(|_| {}).await?;

    // Each caller posts until the gateway no longer takes its connection.
    let mut callers = JoinSet::new();
    for caller in 0..8 {
        let address = fixture.requests;
        callers.spawn(async move {
            let mut acknowledged = Vec::new();
            loop {
                let value = format!("{caller}-{}", acknowledged.len());
                let Ok(reply) = post(address, &value).await else { return acknowledged };
                reply.assert_outcome(200, "written");
                acknowledged.push(value);
            }
        });
    }

    fixture.cluster.wait_for_records(TOPIC, 100).await?;
    fixture.shutdown.send(())?;
    fixture.wait_for_exit().await??;

    let mut acknowledged = callers.join_all().await.concat();
    let mut written = fixture.values().await?;
    acknowledged.sort();
    written.sort();
    assert_eq!(written, acknowledged);
    Ok(())
}

#[tokio::test]
async fn shutdown_fails_if_a_record_cannot_be_delivered() -> TestResult {
    let mut fixture = Fixture::start(|config| {
        config.drain_timeout = SHORT_TIMEOUT;
        config.close_timeout = SHORT_TIMEOUT;
    })
    .await?;
    let (held, _fault) = fixture.post_and_hold("held").await?;

    fixture.shutdown.send(())?;
    fixture.wait_for_exit().await?.expect_err("the record was not delivered");
    held.await?.expect_err("the connection is closed without a response");
    Ok(())
}
