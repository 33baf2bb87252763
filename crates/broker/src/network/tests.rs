//! The socket server with a test handler. Tests in virtual time connect in memory, the others
//! through sockets.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use milena_protocol::{ApiKey, Decoder, decode_request_head, encode_request, encode_response};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::{Instant, timeout};

use super::connection::LARGE_BUFFER_KEPT_FOR;
use super::connection_quotas::MIN_IDLE;
use super::{CloseReason, ConnectionSession, Reply, RequestHandler, SocketServer};
use crate::configs::{ListenerConfig, SocketConfig};
use crate::faults::Host;
use crate::tasks::client_memory::{RESERVATION_GRACE_PERIOD, STALL_TIMEOUT};
use crate::tasks::{BoxFuture, ClientMemory, TaskGate};

/// How much a connection in memory holds in each direction.
const BUFFER_BYTES: usize = 128 * 1024;

/// Responds with the correlation id: to odd ones at once, to even ones after `release` is notified.
/// −1 closes the connection.
struct Echo {
    release: Arc<Notify>,
    response_padding: usize,
    handled: Arc<AtomicUsize>,
}

impl RequestHandler for Echo {
    fn handle(
        &self,
        _session: Arc<ConnectionSession>,
        frame: Bytes,
    ) -> BoxFuture<'_, Result<Reply, CloseReason>> {
        let head = decode_request_head(&mut Decoder::new(frame)).unwrap();
        let id = head.correlation_id;
        self.handled.fetch_add(1, Ordering::Relaxed);
        let api_keys = vec![Default::default(); self.response_padding];
        let response = ApiVersionsResponse { api_keys, ..Default::default() };
        let outcome = encode_response(ApiKey::ApiVersions, 0, id, &response).unwrap();
        let release = self.release.clone();
        Box::pin(async move {
            match id {
                -1 => Err(CloseReason("asked for".to_owned())),
                id if id % 2 == 1 => Ok(Reply::Now(Some(outcome))),
                _ => Ok(Reply::Later(Box::pin(async move {
                    release.notified().await;
                    Ok(Some(outcome))
                }))),
            }
        })
    }
}

struct Server {
    sockets: SocketServer,
    address: std::net::SocketAddr,
    release: Arc<Notify>,
    handled: Arc<AtomicUsize>,
}

impl Server {
    fn connect_in_memory(&self) -> DuplexStream {
        self.sockets.connect_in_memory(0, BUFFER_BYTES)
    }
}

async fn serve_with(
    config: SocketConfig,
    handler: Arc<dyn RequestHandler>,
) -> (SocketServer, std::net::SocketAddr) {
    let listener = SocketServer::bind(&ListenerConfig::loopback(0), &Host::alone(1), true).unwrap();
    let address = listener.address;
    let gate = TaskGate::new(tokio::runtime::Handle::current());
    (
        SocketServer::start(
            vec![listener],
            &config,
            &handler,
            &gate,
            &Default::default(),
            &Default::default(),
        ),
        address,
    )
}

async fn serve(config: SocketConfig, response_padding: usize) -> Server {
    let release = Arc::new(Notify::new());
    let handled = Arc::new(AtomicUsize::new(0));
    let echo = Echo { release: release.clone(), response_padding, handled: handled.clone() };
    let (sockets, address) = serve_with(config, Arc::new(echo)).await;
    Server { sockets, address, release, handled }
}

fn request(id: i32) -> Bytes {
    encode_request(&ApiVersionsRequest::default(), 0, id, None).unwrap().to_bytes()
}

/// Reads a response and returns its correlation id. `None` at the end of the stream.
async fn next_response(stream: &mut (impl AsyncRead + Unpin)) -> Option<i32> {
    let length = stream.read_i32().await.ok()?;
    let mut body = vec![0; length as usize];
    stream.read_exact(&mut body).await.ok()?;
    Some(i32::from_be_bytes(body[..4].try_into().unwrap()))
}

async fn is_closed(stream: &mut (impl AsyncRead + Unpin)) -> bool {
    !matches!(stream.read(&mut [0; 1]).await, Ok(1))
}

#[tokio::test]
async fn pipelined_requests_are_answered_in_order() {
    let server = serve(SocketConfig::default(), 0).await;
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    let pipelined: Vec<u8> =
        [2, 3, 5, 4, 7].into_iter().flat_map(|id| request(id).to_vec()).collect();
    stream.write_all(&pipelined).await.unwrap();
    // The responses to 3 and 5 are ready first, but must wait for 2.
    server.release.notify_one();
    assert_eq!(next_response(&mut stream).await, Some(2));
    assert_eq!(next_response(&mut stream).await, Some(3));
    assert_eq!(next_response(&mut stream).await, Some(5));
    server.release.notify_one();
    assert_eq!(next_response(&mut stream).await, Some(4));
    assert_eq!(next_response(&mut stream).await, Some(7));
}

#[tokio::test]
async fn requests_before_a_half_close_are_answered() {
    let server = serve(SocketConfig::default(), 0).await;
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    stream.write_all(&[request(1), request(3)].concat()).await.unwrap();
    stream.shutdown().await.unwrap();
    assert_eq!(next_response(&mut stream).await, Some(1));
    assert_eq!(next_response(&mut stream).await, Some(3));
    assert_eq!(next_response(&mut stream).await, None);
}

#[tokio::test(start_paused = true)]
async fn only_an_idle_connection_is_closed() {
    let config =
        SocketConfig { connections_max_idle: Duration::from_secs(600), ..Default::default() };
    let server = serve(config, 0).await;
    let started = Instant::now();
    let mut idle = server.connect_in_memory();
    assert!(is_closed(&mut idle).await);
    assert!(started.elapsed() >= Duration::from_secs(600));

    let mut waiting = server.connect_in_memory();
    waiting.write_all(&request(2)).await.unwrap();
    let early = timeout(Duration::from_secs(2_999), next_response(&mut waiting)).await;
    assert!(early.is_err(), "the connection is still open without a response");
    server.release.notify_one();
    assert_eq!(next_response(&mut waiting).await, Some(2));
    let answered = Instant::now();
    assert!(is_closed(&mut waiting).await, "the connection is idle now");
    assert!(answered.elapsed() >= Duration::from_secs(599), "its time counts from the response");
}

#[tokio::test(start_paused = true)]
async fn bad_input_34_incomplete_request_times_out() {
    let server = serve(SocketConfig::default(), 0).await;
    let mut slow = server.connect_in_memory();
    slow.write_all(&request(1)[..7]).await.unwrap();
    let started = Instant::now();
    assert!(is_closed(&mut slow).await);
    assert!(started.elapsed() >= Duration::from_secs(600));
}

#[tokio::test(start_paused = true)]
async fn bad_input_34_full_listener_closes_the_oldest_idle_client() {
    let server = serve(SocketConfig { max_connections: 3, ..Default::default() }, 0).await;
    let ask = async |stream: &mut DuplexStream| {
        let sent = stream.write_all(&request(1)).await;
        if sent.is_err() { None } else { next_response(stream).await }
    };
    let mut waits = server.connect_in_memory();
    waits.write_all(&request(2)).await.unwrap();
    let mut silent = server.connect_in_memory();
    silent.write_all(&request(1)[..5]).await.unwrap();
    let mut talks = server.connect_in_memory();
    assert_eq!(ask(&mut talks).await, Some(1));

    tokio::time::sleep(MIN_IDLE).await;
    assert_eq!(ask(&mut talks).await, Some(1));
    let mut second = server.connect_in_memory();
    assert_eq!(ask(&mut second).await, Some(1));
    assert!(is_closed(&mut silent).await, "an incomplete request does not count as activity");
    // A connection that was active before is closed, too, but not one that waits for a response.
    tokio::time::sleep(MIN_IDLE).await;
    let mut third = server.connect_in_memory();
    assert_eq!((ask(&mut third).await, ask(&mut second).await), (Some(1), Some(1)));
    assert!(is_closed(&mut talks).await);
    server.release.notify_one();
    assert_eq!(next_response(&mut waits).await, Some(2));
}

#[tokio::test(start_paused = true)]
async fn security_54_full_client_listener_leaves_room_for_brokers() {
    let loopback = ListenerConfig::loopback(0);
    let clients = SocketServer::bind(&loopback, &Host::alone(1), true).unwrap();
    let brokers = SocketServer::bind(&loopback, &Host::alone(1), false).unwrap();
    let for_clients = 0;
    let for_brokers = 1;
    let release = Arc::default();
    let handled = Arc::default();
    let handler: Arc<dyn RequestHandler> = Arc::new(Echo { release, response_padding: 0, handled });
    let gate = TaskGate::new(tokio::runtime::Handle::current());
    let config = SocketConfig { max_connections: 1, ..Default::default() };
    let sockets = SocketServer::start(
        vec![clients, brokers],
        &config,
        &handler,
        &gate,
        &Default::default(),
        &Default::default(),
    );

    // The first client is never idle, because its second request is not answered.
    let mut client = sockets.connect_in_memory(for_clients, BUFFER_BYTES);
    client.write_all(&[request(1), request(2)].concat()).await.unwrap();
    assert_eq!(next_response(&mut client).await, Some(1));
    let mut one_too_many = sockets.connect_in_memory(for_clients, BUFFER_BYTES);
    one_too_many.write_all(&request(1)).await.unwrap();
    let waited = timeout(10 * MIN_IDLE, next_response(&mut one_too_many)).await;
    assert!(waited.is_err(), "the connection is neither served nor closed");
    let mut broker = sockets.connect_in_memory(for_brokers, BUFFER_BYTES);
    broker.write_all(&request(3)).await.unwrap();
    assert_eq!(next_response(&mut broker).await, Some(3));
}

#[tokio::test]
async fn bad_input_34_client_that_never_reads_is_closed() {
    let config = SocketConfig {
        write_timeout: Duration::from_millis(200),
        max_pipelined_bytes: 256 * 1024,
        ..Default::default()
    };
    // Each response has about 200 KB, so a few of them fill the socket's buffers.
    let server = serve(config, 32_000).await;
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    // The broker stops reading at its memory limit, and closes the connection after the write
    // timeout.
    let requests: Vec<u8> = (0..1_000).flat_map(|_| request(1).to_vec()).collect();
    let cut_off = async { while stream.write_all(&requests).await.is_ok() {} };
    timeout(Duration::from_secs(90), cut_off).await.unwrap();
    let handled = server.handled.load(Ordering::Relaxed);
    assert!(
        (1..200).contains(&handled),
        "{handled} responses of 200 KB for a client that does not read"
    );
}

#[tokio::test]
async fn handler_error_closes_the_connection() {
    let server = serve(SocketConfig::default(), 0).await;
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    stream.write_all(&request(-1)).await.unwrap();
    assert!(is_closed(&mut stream).await);
}

#[tokio::test]
async fn requests_before_an_invalid_one_are_answered() {
    let server = serve(SocketConfig::default(), 0).await;
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    let pipelined: Vec<u8> =
        [1, 2, 3, -1, 5].into_iter().flat_map(|id| request(id).to_vec()).collect();
    stream.write_all(&pipelined).await.unwrap();
    assert_eq!(next_response(&mut stream).await, Some(1));
    server.release.notify_one();
    assert_eq!(next_response(&mut stream).await, Some(2));
    assert_eq!(next_response(&mut stream).await, Some(3));
    assert_eq!(next_response(&mut stream).await, None);
}

#[tokio::test]
async fn shutdown_answers_pending_requests_but_drop_does_not() {
    let server = serve(SocketConfig::default(), 0).await;
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    stream.write_all(&[request(1), request(2)].concat()).await.unwrap();
    assert_eq!(next_response(&mut stream).await, Some(1));
    let stopping = tokio::spawn(server.sockets.shutdown(Duration::from_secs(20)));
    server.release.notify_one();
    assert_eq!(next_response(&mut stream).await, Some(2));
    assert!(is_closed(&mut stream).await);
    stopping.await.unwrap();
    assert!(TcpStream::connect(server.address).await.is_err());

    let server = serve(SocketConfig::default(), 0).await;
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    stream.write_all(&[request(1), request(2)].concat()).await.unwrap();
    assert_eq!(next_response(&mut stream).await, Some(1));
    drop(server);
    assert!(is_closed(&mut stream).await);
}

/// A request of 1 MB with the correlation id `id`. The server does not decode its body.
fn large_request(id: i32) -> Vec<u8> {
    let small = request(id);
    let body = [&small[4..], &vec![0; 1_000_000][..]].concat();
    [&i32::try_from(body.len()).unwrap().to_be_bytes()[..], &body].concat()
}

#[tokio::test]
async fn bad_input_34_waiting_requests_count_as_pipelined_bytes() {
    let config = SocketConfig { max_pipelined_bytes: 2 * request(2).len(), ..Default::default() };
    let server = serve(config, 0).await;
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    stream.write_all(&request(2).repeat(10)).await.unwrap();
    for answered in 1..=10 {
        server.release.notify_one();
        assert_eq!(next_response(&mut stream).await, Some(2));
        assert!(server.handled.load(Ordering::Relaxed) <= answered + 2);
    }
}

#[tokio::test(start_paused = true)]
async fn bad_input_34_incoming_requests_share_limited_memory() {
    // Memory for one and a half requests.
    let config = SocketConfig { queued_max_request_bytes: 1_500_000, ..Default::default() };
    let server = serve(config, 0).await;
    let bytes = large_request(1);
    let (half, rest) = bytes.split_at(500_000);
    let mut first = server.connect_in_memory();
    first.write_all(half).await.unwrap();
    // No other request needs the memory, so this one may take its time.
    tokio::time::sleep(Duration::from_secs(300)).await;

    let mut others = Vec::new();
    for _ in 0..3 {
        let mut other = server.connect_in_memory();
        let sent = bytes.clone();
        others.push(tokio::spawn(async move {
            other.write_all(&sent).await.unwrap();
            next_response(&mut other).await
        }));
    }
    let mut small = server.connect_in_memory();
    small.write_all(&request(3)).await.unwrap();
    assert_eq!(next_response(&mut small).await, Some(3), "small requests need no reserved memory");
    // The first client sends nothing more, so it is closed. The others get the memory one after the
    // other.
    assert!(is_closed(&mut first).await);
    assert!(first.write_all(rest).await.is_err() || is_closed(&mut first).await);
    for other in others {
        assert_eq!(other.await.unwrap(), Some(1));
    }

    // A request that is larger than all the memory is allowed when it is alone.
    let config = SocketConfig { queued_max_request_bytes: 1_000, ..Default::default() };
    let server = serve(config, 0).await;
    let mut alone = server.connect_in_memory();
    alone.write_all(&[&bytes[..], &bytes].concat()).await.unwrap();
    assert_eq!(
        (next_response(&mut alone).await, next_response(&mut alone).await),
        (Some(1), Some(1))
    );
}

#[tokio::test]
async fn bad_input_34_large_waiting_request_keeps_common_memory() {
    let config = SocketConfig {
        queued_max_request_bytes: 1_500_000,
        max_pipelined_bytes: 100_000,
        ..Default::default()
    };
    let server = serve(config, 0).await;
    let mut waiting = TcpStream::connect(server.address).await.unwrap();
    server.release.notify_one();
    waiting.write_all(&large_request(2).repeat(2)).await.unwrap();
    assert_eq!(next_response(&mut waiting).await, Some(2));
    while server.handled.load(Ordering::Relaxed) < 2 {
        tokio::task::yield_now().await;
    }
    let mut other = TcpStream::connect(server.address).await.unwrap();
    other.write_all(&large_request(1)).await.unwrap();
    assert_eq!(next_response(&mut other).await, Some(1));
    server.release.notify_one();
    assert_eq!(next_response(&mut waiting).await, None, "the other request needed its memory");
}

/// Passes all frames to the test, without responses.
struct FrameKeeper(UnboundedSender<Bytes>);

impl RequestHandler for FrameKeeper {
    fn handle(
        &self,
        _session: Arc<ConnectionSession>,
        frame: Bytes,
    ) -> BoxFuture<'_, Result<Reply, CloseReason>> {
        self.0.send(frame).unwrap();
        Box::pin(async { Ok(Reply::Now(None)) })
    }
}

#[tokio::test(start_paused = true)]
async fn bad_input_34_idle_connection_frees_its_large_buffer() {
    let (frames, mut handled) = unbounded_channel();
    let (sockets, _) = serve_with(SocketConfig::default(), Arc::new(FrameKeeper(frames))).await;
    let mut stream = sockets.connect_in_memory(0, BUFFER_BYTES);
    // The next request has started.
    stream.write_all(&[&large_request(1)[..], &[0]].concat()).await.unwrap();
    let frame = handled.recv().await.unwrap();
    assert!(!frame.is_unique(), "the connection keeps its buffer");
    tokio::time::sleep(2 * LARGE_BUFFER_KEPT_FOR).await;
    assert!(frame.is_unique());
    stream.write_all(&request(3)[1..]).await.unwrap();
    assert_eq!(handled.recv().await.unwrap(), request(3)[4..]);
}

/// Sends the start of a request of `bytes`, and nothing more.
async fn begin_request(server: &Server, bytes: i32) -> DuplexStream {
    let mut stream = server.connect_in_memory();
    stream.write_i32(bytes).await.unwrap();
    stream.write_all(&request(1)[4..]).await.unwrap();
    stream.write_all(&[0; 100_000]).await.unwrap();
    stream
}

#[tokio::test(start_paused = true)]
async fn bad_input_34_stalled_requests_do_not_block_small_ones() {
    const MB: i32 = 1_000_000;
    let config = SocketConfig { queued_max_request_bytes: 20_000_000, ..Default::default() };
    let server = serve(config, 0).await;
    let ask = async || {
        let started = Instant::now();
        let mut stream = server.connect_in_memory();
        stream.write_all(&large_request(1)).await.unwrap();
        (next_response(&mut stream).await, started.elapsed())
    };
    let mut stopped = Vec::new();
    for _ in 0..10 {
        stopped.push(begin_request(&server, 7 * MB).await);
    }
    assert_eq!(
        ask().await,
        (Some(1), Duration::ZERO),
        "large requests do not use the memory for small ones"
    );
    // A stalled request may keep its memory while no other needs it. Now eight requests wait for
    // the memory of two.
    for stream in &mut stopped {
        assert!(is_closed(stream).await);
    }
    let mut alone = begin_request(&server, 14 * MB).await;
    // Small requests use all remaining memory, five of them, and more are waiting.
    let mut modest = Vec::new();
    for _ in 0..30 {
        modest.push(begin_request(&server, MB).await);
    }
    let (response, waited) = ask().await;
    assert_eq!(response, Some(1));
    assert!(
        (RESERVATION_GRACE_PERIOD..=RESERVATION_GRACE_PERIOD + 7 * STALL_TIMEOUT).contains(&waited),
        "{waited:?}"
    );
    // Closing this one would not help: small requests cannot use its memory.
    assert!(timeout(10 * STALL_TIMEOUT, is_closed(&mut alone)).await.is_err());
}

/// Responds to each request with 1 MB, or 1 KB if the correlation id is odd, after reserving the
/// memory.
struct Large {
    memory: Arc<ClientMemory>,
    large_ones: Arc<AtomicUsize>,
}

impl RequestHandler for Large {
    fn handle(
        &self,
        _session: Arc<ConnectionSession>,
        frame: Bytes,
    ) -> BoxFuture<'_, Result<Reply, CloseReason>> {
        let id = decode_request_head(&mut Decoder::new(frame)).unwrap().correlation_id;
        let is_small = id % 2 == 1;
        let padding = if is_small { 1 << 10 } else { 1 << 20 };
        let memory = self.memory.clone();
        let large_ones = self.large_ones.clone();
        Box::pin(async move {
            Ok(Reply::InTurn(Box::pin(async move {
                let reservation = memory.reserve(padding).await;
                large_ones.fetch_add(usize::from(!is_small), Ordering::Relaxed);
                // Each key is 6 bytes long.
                let api_keys = vec![Default::default(); padding / 6];
                let response = ApiVersionsResponse { api_keys, ..Default::default() };
                let outcome = encode_response(ApiKey::ApiVersions, 0, id, &response).unwrap();
                Ok((outcome, Some(reservation)))
            })))
        })
    }
}

#[tokio::test(start_paused = true)]
async fn bad_input_34_unread_responses_give_way_to_other_clients() {
    let large_ones = Arc::new(AtomicUsize::new(0));
    // Less than one large response.
    let handler: Arc<dyn RequestHandler> =
        Arc::new(Large { memory: ClientMemory::new(768 << 10), large_ones: large_ones.clone() });
    let (sockets, _) = serve_with(SocketConfig::default(), handler).await;
    let ask = async |ids: &[i32]| {
        let mut stream = sockets.connect_in_memory(0, BUFFER_BYTES);
        let requests: Vec<u8> = ids.iter().flat_map(|id| request(*id).to_vec()).collect();
        stream.write_all(&requests).await.unwrap();
        stream
    };
    let mut unread = ask(&[2, 4]).await;
    // No other client needs the memory, so this one may take its time.
    tokio::time::sleep(Duration::from_secs(20)).await;
    let mut others = Vec::new();
    for _ in 0..4 {
        others.push(ask(&[3, 2, 4]).await);
    }
    let started = Instant::now();
    let mut small = ask(&[5, 7]).await;
    assert_eq!(
        (next_response(&mut small).await, next_response(&mut small).await),
        (Some(5), Some(7))
    );
    assert_eq!((started.elapsed(), large_ones.load(Ordering::Relaxed)), (Duration::ZERO, 1));

    let mut honest = ask(&[6, 8]).await;
    assert_eq!(next_response(&mut honest).await, Some(6));
    let waited = started.elapsed();
    assert!(
        (RESERVATION_GRACE_PERIOD..=RESERVATION_GRACE_PERIOD + 5 * STALL_TIMEOUT).contains(&waited),
        "{waited:?}"
    );
    assert_eq!(next_response(&mut honest).await, Some(8));
    assert_eq!(large_ones.load(Ordering::Relaxed), 7, "each other client got one large response");
    assert_eq!(next_response(&mut unread).await, None, "the rest of the responses was dropped");
    for mut other in others {
        assert_eq!(
            (next_response(&mut other).await, next_response(&mut other).await),
            (Some(3), None)
        );
    }
}
