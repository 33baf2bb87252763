//! One task for each connection to a broker. It connects, writes and reads frames, and reports what
//! happens. The core makes all decisions.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::mem;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, Bytes};
use milena_core::engine::Event;
use milena_core::network::ConnectionId;
use milena_protocol::HostPort;
use milena_protocol::frame::FrameError;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::receive_buffer::ReceiveBuffer;
use crate::transport::{ChannelBuilder, Connector, ProgressReporter, alert_or};

/// The maximum number of slices in one vectored write.
const MAX_SLICES: usize = 64;
/// The maximum size of a response in the first handshake, when the broker is not authenticated yet.
/// The largest real one lists the brokers of the cluster.
const MAX_HANDSHAKE_FRAME: usize = 1 << 20;
/// The minimum time between two reports that a part of a response has arrived.
const PARTIAL_RESPONSE_INTERVAL: Duration = Duration::from_millis(100);

/// A frame to write, as the driver queues it.
pub(crate) struct Outgoing {
    pub(crate) chunks: Vec<Bytes>,
    /// Whether to report when the frame is written completely.
    pub(crate) notify: bool,
    pub(crate) is_handshake: bool,
}

/// Connects, then writes and reads frames until either side closes the connection. Reports
/// everything to `events`.
///
/// The task ends when the core closes `frames`, or when the stream fails.
pub(crate) async fn run<C: Connector>(
    connection: ConnectionId,
    channels: &ChannelBuilder<C>,
    (broker, address): (HostPort<'_>, SocketAddr),
    mut frames: mpsc::UnboundedReceiver<Outgoing>,
    events: mpsc::Sender<Event>,
    max_frame: usize,
) {
    let serve = async {
        let stream = channels.connector.connect(broker, address).await?;
        let stream = ProgressReporter::new(stream, C::unsent_bytes, connection, &events);

        // Report the connection before the TLS handshake. Otherwise the core would start more
        // connections to a broker whose handshakes are already slow.
        report(&events, Event::Connected { connection }).await?;

        let Some(tls) = &channels.security.tls else {
            return Connection::new(connection, stream, &events).run(&mut frames, max_frame).await;
        };

        let mut stream = channels.start_tls(tls, stream, broker, address).await?;
        match Connection::new(connection, &mut stream, &events).run(&mut frames, max_frame).await {
            Ok(()) => Ok(()),
            Err(error) => Err(alert_or(error, &mut stream).await),
        }
    };

    let Err(error) = serve.await else { return };
    let event = channels.explain_tls_failure(connection, &error).unwrap_or_else(|| {
        // The client uses the kinds `Other` and `InvalidData` when it rejects data itself, and the
        // operating system never returns them. Every other kind means that the peer or the network
        // has ended the connection.
        let is_hang_up = !matches!(error.kind(), io::ErrorKind::Other | io::ErrorKind::InvalidData);
        Event::Disconnected { connection, reason: error.to_string(), is_hang_up }
    });
    // Ignore the error: the driver may already have ended.
    let _ = events.send(event).await;
}

/// An open stream with its buffers.
///
/// One task both reads and writes. Two tasks would need a lock for streams that are not sockets.
struct Connection<'a, S> {
    id: ConnectionId,
    stream: S,
    events: &'a mpsc::Sender<Event>,
    inbox: ReceiveBuffer,
    outbox: Outbox,
    /// Whether bytes were written since the last flush. The stream may still buffer them.
    needs_flush: bool,
    /// The number of frames since the last flush whose completion must be reported.
    unreported: usize,
    /// When a part of a response was last reported.
    partial_response_at: Option<Instant>,
}

/// The next event of a connection.
enum Progress {
    /// This number of frames was written completely. Only counts frames with `notify`.
    Transmitted(usize),
    /// The driver has queued a frame, or closed the connection (`None`).
    Queued(Option<Outgoing>),
    /// Bytes have arrived from the broker.
    Received,
}

impl<'a, S: AsyncRead + AsyncWrite + Unpin> Connection<'a, S> {
    fn new(id: ConnectionId, stream: S, events: &'a mpsc::Sender<Event>) -> Self {
        let inbox = ReceiveBuffer::default();
        let outbox = Outbox::default();
        Self {
            id,
            stream,
            events,
            inbox,
            outbox,
            needs_flush: false,
            unreported: 0,
            partial_response_at: None,
        }
    }

    /// Returns `Ok` if the driver has closed the connection.
    async fn run(
        mut self,
        frames: &mut mpsc::UnboundedReceiver<Outgoing>,
        max_frame: usize,
    ) -> io::Result<()> {
        loop {
            match poll_fn(|cx| self.poll_progress(frames, cx)).await? {
                Progress::Transmitted(count) => {
                    for _ in 0..count {
                        report(self.events, Event::Transmitted { connection: self.id }).await?;
                    }
                }
                Progress::Queued(None) => return Ok(()),
                Progress::Queued(Some(outgoing)) => {
                    self.outbox.push(outgoing);
                    while !self.outbox.is_full()
                        && let Ok(more) = frames.try_recv()
                    {
                        self.outbox.push(more);
                    }
                }
                Progress::Received => {
                    while let Some(frame) = self.next_frame(max_frame)? {
                        report(self.events, Event::Received { connection: self.id, frame }).await?;
                    }
                    self.report_partial_response().await?;
                }
            }
        }
    }

    /// Reports progress when part of a response arrives. On a slow link, a fetch response can take
    /// longer than request.timeout.ms, and every retry would time out too (behaviour unhealthy_65).
    async fn report_partial_response(&mut self) -> io::Result<()> {
        if self.inbox.is_empty() || !self.outbox.is_handshake_done {
            return Ok(());
        }
        if self.partial_response_at.is_some_and(|at| at.elapsed() < PARTIAL_RESPONSE_INTERVAL) {
            return Ok(());
        }

        self.partial_response_at = Some(Instant::now());
        report(self.events, Event::Progressed { connection: self.id }).await
    }

    /// Returns the next complete frame. Until the handshake is done, [`MAX_HANDSHAKE_FRAME`] limits
    /// its size too.
    fn next_frame(&mut self, max_frame: usize) -> io::Result<Option<Bytes>> {
        if self.outbox.is_handshake_done || max_frame <= MAX_HANDSHAKE_FRAME {
            return self.inbox.next_frame(max_frame).map_err(io::Error::other);
        }

        self.inbox.next_frame(MAX_HANDSHAKE_FRAME).map_err(|error| match error {
            FrameError::TooLong { len, max } => io::Error::other(format!(
                "response of {len} bytes in the handshake, but the limit is {max}"
            )),
            error => io::Error::other(error),
        })
    }

    /// Writes before it reads the queue again, so that all queued frames are written together.
    fn poll_progress(
        &mut self,
        frames: &mut mpsc::UnboundedReceiver<Outgoing>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<Progress>> {
        if let Poll::Ready(count) = self.poll_write(cx)? {
            return Poll::Ready(Ok(Progress::Transmitted(count)));
        }

        if !self.outbox.is_full()
            && let Poll::Ready(next) = frames.poll_recv(cx)
        {
            return Poll::Ready(Ok(Progress::Queued(next)));
        }

        self.poll_read(cx).map_ok(|()| Progress::Received)
    }

    /// Writes until the stream accepts no more bytes. Ready if frames with `notify` were written.
    fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        loop {
            // A frame counts as transmitted only after a flush, because a TLS stream buffers what
            // is written to it.
            if self.needs_flush && (self.unreported > 0 || self.outbox.is_empty()) {
                ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
                self.needs_flush = false;
            }

            if self.unreported > 0 {
                return Poll::Ready(Ok(mem::take(&mut self.unreported)));
            }
            if self.outbox.is_empty() {
                return Poll::Pending;
            }

            let mut slices = [IoSlice::new(&[]); MAX_SLICES];
            let count = self.outbox.slices(&mut slices);
            let written =
                ready!(Pin::new(&mut self.stream).poll_write_vectored(cx, &slices[..count]))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }

            self.unreported = self.outbox.advance(written);
            self.needs_flush = true;
        }
    }

    /// Reads once into the buffer.
    fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The future has no state, so it can be recreated for each poll.
        match ready!(pin!(self.stream.read_buf(self.inbox.make_room())).poll(cx)) {
            Ok(0) => {}
            // A TLS stream that ends without close_notify counts as an ordinary close. That is safe
            // because frames have a length, so an attacker cannot shorten one unnoticed.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
            result => return Poll::Ready(result.map(drop)),
        }

        let when = if self.inbox.is_empty() { "" } else { " in the middle of a response" };
        Poll::Ready(Err(io::Error::new(
            io::ErrorKind::UnexpectedEof,
            format!("the broker closed the connection{when}"),
        )))
    }
}

async fn report(events: &mpsc::Sender<Event>, event: Event) -> io::Result<()> {
    events.send(event).await.map_err(|_| io::Error::other("the client has ended"))
}

/// Chunks to write. Dropping a written chunk returns its memory to the buffer pool.
#[derive(Default)]
struct Outbox {
    chunks: VecDeque<Chunk>,
    /// Whether a request after the first handshake was queued.
    is_handshake_done: bool,
}

struct Chunk {
    bytes: Bytes,
    /// Whether this is the last chunk of a frame with `notify`.
    notify: bool,
}

impl Outbox {
    /// When this many chunks are waiting to be written, no more frames are taken from the driver's
    /// queue.
    const CAPACITY: usize = 4 * MAX_SLICES;

    fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    fn is_full(&self) -> bool {
        self.chunks.len() >= Self::CAPACITY
    }

    fn push(&mut self, outgoing: Outgoing) {
        self.is_handshake_done |= !outgoing.is_handshake;
        self.chunks.extend(outgoing.chunks.into_iter().map(|bytes| Chunk { bytes, notify: false }));
        if let Some(last) = self.chunks.back_mut() {
            last.notify = outgoing.notify;
        }
    }

    /// Fills `slices` with the first chunks, and returns their number.
    fn slices<'a>(&'a self, slices: &mut [IoSlice<'a>; MAX_SLICES]) -> usize {
        let mut count = 0;
        for (slot, chunk) in slices.iter_mut().zip(&self.chunks) {
            *slot = IoSlice::new(&chunk.bytes);
            count += 1;
        }
        count
    }

    /// Drops the written bytes. Returns the number of completed frames with `notify`.
    fn advance(&mut self, mut written: usize) -> usize {
        let mut ended = 0;
        while let Some(chunk) = self.chunks.front_mut() {
            if written < chunk.bytes.len() {
                chunk.bytes.advance(written);
                break;
            }

            written -= chunk.bytes.len();
            ended += usize::from(chunk.notify);
            self.chunks.pop_front();
        }
        ended
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    /// Sends a request, and returns the error of the connection if the broker answers with a large
    /// frame and hangs up.
    async fn end_after_large_response(is_handshake: bool) -> String {
        let (stream, mut broker) = tokio::io::duplex(2 * MAX_HANDSHAKE_FRAME);
        let (events, _received) = mpsc::channel(100);
        let (requests, mut frames) = mpsc::unbounded_channel();
        let request =
            Outgoing { chunks: vec![Bytes::from_static(b"r")], notify: false, is_handshake };
        assert!(requests.send(request).is_ok());
        broker.write_u32(MAX_HANDSHAKE_FRAME as u32 + 1).await.expect("writes");
        broker.write_all(&vec![0; MAX_HANDSHAKE_FRAME + 1]).await.expect("writes");
        broker.shutdown().await.expect("shuts down");
        let connection = Connection::new(ConnectionId(1), stream, &events);
        connection.run(&mut frames, usize::MAX).await.expect_err("ends").to_string()
    }

    #[tokio::test]
    async fn large_response_is_refused_only_in_the_handshake() {
        assert!(end_after_large_response(true).await.contains("in the handshake"));
        assert_eq!(end_after_large_response(false).await, "the broker closed the connection");
    }

    /// The response arrives in ten parts, with 60 ms between them.
    #[tokio::test(start_paused = true)]
    async fn unhealthy_65_part_of_a_response_is_progress() {
        for (is_handshake, expected_reports) in [(false, 5), (true, 0)] {
            let (stream, mut broker) = tokio::io::duplex(100);
            let (events, mut received) = mpsc::channel(100);
            let (requests, mut frames) = mpsc::unbounded_channel();
            let request =
                Outgoing { chunks: vec![Bytes::from_static(b"r")], notify: false, is_handshake };
            assert!(requests.send(request).is_ok());
            let respond = async {
                for byte in [0, 0, 0, 6, 1, 2, 3, 4, 5, 6] {
                    broker.write_u8(byte).await.expect("writes");
                    tokio::time::sleep(Duration::from_millis(60)).await;
                }
                drop(requests);
            };
            let connection = Connection::new(ConnectionId(1), stream, &events);
            tokio::join!(connection.run(&mut frames, usize::MAX), respond)
                .0
                .expect("the driver has closed it");
            let reports: Vec<Event> = std::iter::from_fn(|| received.try_recv().ok()).collect();
            let [parts @ .., Event::Received { .. }] = &reports[..] else { panic!("{reports:?}") };
            assert!(parts.iter().all(|event| matches!(event, Event::Progressed { .. })));
            assert_eq!(parts.len(), expected_reports);
        }
    }

    #[test]
    fn written_chunks_are_dropped() {
        let frames = [&b"first frame"[..], &b"second"[..]].map(|body| {
            let request = milena_protocol::messages::ApiVersionsRequest {
                client_software_name: String::from_utf8_lossy(body).into_owned(),
                client_software_version: "1".to_owned(),
                ..Default::default()
            };
            milena_protocol::encode_request(&request, 3, 1, None).expect("encodes")
        });
        let total: usize = frames.iter().map(milena_protocol::Frame::len).sum();
        let first = frames[0].len();
        let mut outbox = Outbox::default();
        for frame in frames {
            outbox.push(Outgoing { chunks: frame.into_chunks(), notify: true, is_handshake: true });
        }
        assert_eq!(outbox.advance(first - 1), 0, "one byte is missing");
        assert_eq!(outbox.advance(1), 1);
        let mut slices = [IoSlice::new(&[]); MAX_SLICES];
        let count = outbox.slices(&mut slices);
        assert_eq!(slices[..count].iter().map(|slice| slice.len()).sum::<usize>(), total - first);
        assert_eq!(outbox.advance(total - first), 1);
        assert!(outbox.is_empty());
    }

    /// The stream takes three bytes at a time, and the outbox cannot hold all frames.
    #[tokio::test(start_paused = true)]
    async fn frames_are_written_whole_and_reported_if_wanted() {
        let (stream, mut broker) = tokio::io::duplex(3);
        let (events, mut received) = mpsc::channel(1_000);
        let (requests, mut frames) = mpsc::unbounded_channel();
        let mut expected = Vec::new();
        for number in 0..=u8::MAX {
            let chunks = vec![Bytes::from(vec![number; 4]), Bytes::from(vec![!number])];
            expected.extend(chunks.concat());
            assert!(
                requests
                    .send(Outgoing { chunks, notify: number % 4 == 0, is_handshake: false })
                    .is_ok()
            );
        }
        let connection = Connection::new(
            ConnectionId(1),
            tokio::io::BufWriter::with_capacity(7, stream),
            &events,
        );
        let read_and_hang_up = async move {
            let mut written = vec![0; expected.len()];
            let read = tokio::time::timeout(
                std::time::Duration::from_secs(1),
                broker.read_exact(&mut written),
            );
            read.await.expect("the last bytes are flushed").expect("reads");
            assert_eq!(written, expected);
            broker.write_u16(0).await.expect("writes");
        };
        let (ended, ()) = tokio::join!(connection.run(&mut frames, usize::MAX), read_and_hang_up);
        assert!(
            ended
                .expect_err("the broker has hung up")
                .to_string()
                .ends_with("in the middle of a response")
        );
        let reports: Vec<Event> = std::iter::from_fn(|| received.try_recv().ok()).collect();
        let [written @ .., Event::Progressed { .. }] = &reports[..] else { panic!("{reports:?}") };
        assert!(
            written.len() == 64
                && written.iter().all(|event| matches!(event, Event::Transmitted { .. }))
        );
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_stream_leaves_frames_in_the_queue() {
        let (stream, _broker) = tokio::io::duplex(1);
        let (events, _received) = mpsc::channel(1);
        let (requests, mut frames) = mpsc::unbounded_channel();
        for _ in 0..Outbox::CAPACITY + 10 {
            let chunks = vec![Bytes::from_static(b"request")];
            assert!(requests.send(Outgoing { chunks, notify: false, is_handshake: false }).is_ok());
        }
        let run = Connection::new(ConnectionId(1), stream, &events).run(&mut frames, usize::MAX);
        assert!(tokio::time::timeout(std::time::Duration::from_secs(1), run).await.is_err());
        assert_eq!(frames.len(), 10);
    }
}
