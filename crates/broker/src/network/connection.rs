//! A connection: reads requests, and writes the responses in the same order.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use milena_protocol::{Frame, FrameReader};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use super::connection_quotas::ConnectionSlot;
use super::{Answer, CloseReason, ConnectionSession, ListenerContext, Reply, stopped};
use crate::faults::{FaultyStream, ReadHalf, WriteHalf};
use crate::tasks::{BoxFuture, MemoryReservation};

/// Size of a request up to which it needs no reserved memory. Most requests are smaller, and a length field alone proves nothing.
const UNRESERVED_BYTES: usize = 64 * 1024;
/// How long a connection keeps the buffer of a large request for the next one. An idle client must not occupy memory.
pub(super) const LARGE_BUFFER_KEPT_FOR: Duration = Duration::from_secs(1);
/// How long the broker continues to read after it has closed its side because of an error.
const LINGER: Duration = Duration::from_secs(1);
/// Responses that are ready together are written together, up to about this size.
const WRITE_BATCH: usize = 256 * 1024;
/// Maximum number of buffers in one write. No operating system has a lower limit.
const WRITE_BUFFERS: usize = 64;

/// Handles a connection until the client closes it, an error occurs, or the broker stops.
pub(super) async fn serve(
    shared: &Arc<ListenerContext>,
    mut stream: FaultyStream,
    session: Arc<ConnectionSession>,
    slot: ConnectionSlot,
) {
    let Some((mut read, write)) = stream.split() else { return };
    let (replies, queue) = mpsc::channel(shared.config.max_pipelined_requests.max(1));
    let connection = Connection {
        shared,
        session: &session,
        slot,
        memory: Arc::new(Semaphore::new(shared.config.max_pipelined_bytes.clamp(1, Semaphore::MAX_PERMITS))),
    };
    let mut writer = pin!(connection.write_responses(write, queue));
    let end = tokio::select! {
        end = connection.read_requests(&mut read, replies) => end,
        written = &mut writer => return connection.log_end(&written.map(drop)),
    };
    connection.log_end(&end);
    if matches!(end, Err(ConnectionEnd::Gone | ConnectionEnd::Overdue(_))) {
        return;
    }
    // The client has closed its side, the broker is stopping, or a request was invalid. Answer the requests before it, but do not wait for
    // a slow client for too long.
    match timeout(shared.config.write_timeout, writer).await.unwrap_or(Err(ConnectionEnd::Gone)) {
        Ok(write) if end.is_err() => connection.read_until_closed(read, write).await,
        Ok(_) => {}
        Err(end) => connection.log_end(&Err(end)),
    }
}

/// Why a connection ends early.
enum ConnectionEnd {
    /// The client or the network closed it. Not worth a warning.
    Gone,
    /// The client sent an invalid request.
    Fault(CloseReason),
    /// The client is slow, and other requests wait for the memory that it uses.
    Overdue(CloseReason),
}

impl From<CloseReason> for ConnectionEnd {
    fn from(reason: CloseReason) -> Self {
        Self::Fault(reason)
    }
}

impl From<io::Error> for ConnectionEnd {
    fn from(error: io::Error) -> Self {
        tracing::debug!(%error, "a connection broke");
        Self::Gone
    }
}

struct Connection<'a> {
    shared: &'a Arc<ListenerContext>,
    session: &'a Arc<ConnectionSession>,
    slot: ConnectionSlot,
    /// One permit for each byte of `max_pipelined_bytes`. Used by requests that are being handled, and by waiting responses.
    memory: Arc<Semaphore>,
}

struct QueuedReply {
    reply: Reply,
    memory: OwnedSemaphorePermit,
}

/// The memory for reading and handling a request.
struct RequestMemory {
    _memory: OwnedSemaphorePermit,
    /// For a large request: its share of the memory for all connections.
    reservation: Option<MemoryReservation>,
}

impl Connection<'_> {
    fn log_end(&self, end: &Result<(), ConnectionEnd>) {
        let ConnectionSession { address, listener, .. } = &**self.session;
        match end {
            Ok(()) | Err(ConnectionEnd::Gone) => tracing::debug!(peer = %address, "the connection has ended"),
            Err(ConnectionEnd::Fault(reason) | ConnectionEnd::Overdue(reason)) => {
                self.shared.log.closed(listener, *address, &reason.0);
            }
        }
    }

    async fn read_requests(
        &self,
        read: &mut ReadHalf<'_>,
        replies: mpsc::Sender<QueuedReply>,
    ) -> Result<(), ConnectionEnd> {
        let frames = FrameReader::new(self.shared.config.request_max_bytes);
        let mut buffer = BytesMut::new();
        let mut stopping = self.shared.stopping.clone();
        // The memory for a large request that is being received.
        let mut request_memory: Option<RequestMemory> = None;
        // When the last large request was complete. The buffer still has its size.
        let mut large_request_at: Option<Instant> = None;
        loop {
            // A large request that has its memory is not delayed: other connections may wait for that memory.
            while (request_memory.is_some() || self.wait_while_muted().await)
                && let Some(frame) =
                    frames.next_frame(&mut buffer).map_err(|error| CloseReason(error.to_string()))?
            {
                if !self.slot.count_request() {
                    return Ok(());
                }
                if request_memory.is_some() {
                    large_request_at = Some(Instant::now());
                }
                let Some(queued) = self.handle(frame, request_memory.take()).await? else { return Ok(()) };
                if replies.send(queued).await.is_err() {
                    return Ok(());
                }
            }
            if request_memory.is_none()
                && let Some(bytes) = large_request(&buffer)
            {
                // Read nothing until there is memory.
                tokio::select! {
                    memory = self.reserve_for_large_request(bytes) => request_memory = memory,
                    () = stopped(&mut stopping) => return Ok(()),
                }
            }
            let reservation =
                request_memory.as_ref().and_then(|request_memory| request_memory.reservation.as_ref());
            if request_memory.is_some() {
                self.slot.record_progress();
            }
            let progress = Instant::now();
            let unused_since = if request_memory.is_none() { large_request_at } else { None };
            tokio::select! {
                biased;
                () = stopped(&mut stopping) => return Ok(()),
                more = self.read_more(read, &mut buffer) => if !more? { return Ok(()) },
                () = overdue(reservation, progress) => return Err(too_slow("send a request")),
                () = buffer_expires(unused_since) => {
                    // Only a small part of the next request has arrived, so copying it is cheap.
                    buffer = BytesMut::from(&buffer[..]);
                    large_request_at = None;
                }
            }
        }
    }

    /// Waits until the client is no longer throttled. Returns false if the broker stops before.
    async fn wait_while_muted(&self) -> bool {
        while let Some(until) = self.session.mute.ends_at() {
            if timeout_at(until, stopped(&mut self.shared.stopping.clone())).await.is_ok() {
                return false;
            }
        }
        true
    }

    /// Reserves the memory for a large request. The memory shared with other connections comes last, so that the request holds it only
    /// while it waits for its client.
    async fn reserve_for_large_request(&self, bytes: usize) -> Option<RequestMemory> {
        let memory = self.reserve(bytes).await?;
        Some(RequestMemory {
            _memory: memory,
            reservation: Some(self.shared.request_memory.reserve(bytes).await),
        })
    }

    /// Passes a request to the handler. Frees its memory when the handler has accepted it.
    async fn handle(
        &self,
        frame: Bytes,
        request_memory: Option<RequestMemory>,
    ) -> Result<Option<QueuedReply>, ConnectionEnd> {
        let request_memory = match request_memory {
            Some(request_memory) => Some(request_memory),
            // The request is in memory already. The permits limit the requests after it.
            None => self
                .reserve(frame.len())
                .await
                .map(|memory| RequestMemory { _memory: memory, reservation: None }),
        };
        let Some(request_memory) = request_memory else { return Ok(None) };
        let reply = self.shared.handler.handle(self.session.clone(), frame).await?;
        drop(request_memory);
        let answer_bytes = match &reply {
            Reply::Now(Some(frame)) => frame.len(),
            // The response does not exist yet.
            Reply::Now(None) | Reply::Later(_) | Reply::InTurn(_) => 0,
        };
        Ok(self.reserve(answer_bytes).await.map(|memory| QueuedReply { reply, memory }))
    }

    /// Reserves `bytes`, or everything if `bytes` is above the limit. `None` if the connection is closing.
    async fn reserve(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let permits = bytes.min(self.shared.config.max_pipelined_bytes.max(1));
        self.memory.clone().acquire_many_owned(u32::try_from(permits).unwrap_or(u32::MAX)).await.ok()
    }

    /// Reads available data. Returns false at the end of the stream.
    async fn read_more(&self, read: &mut ReadHalf<'_>, buffer: &mut BytesMut) -> Result<bool, ConnectionEnd> {
        let max_idle = self.shared.config.connections_max_idle;
        loop {
            match timeout(max_idle, read.read_buf(buffer)).await {
                Ok(Ok(0)) if buffer.is_empty() => return Ok(false),
                Ok(Ok(0)) => {
                    return Err(CloseReason(
                        "the connection was closed in the middle of a request".to_owned(),
                    )
                    .into());
                }
                Ok(Ok(_)) => return Ok(true),
                Ok(Err(error)) => return Err(error.into()),
                // A client that waits for a response is not idle.
                Err(_) if self.slot.has_unanswered_requests() => {}
                Err(_) if buffer.is_empty() => {
                    tracing::debug!(peer = %self.session.address, ?max_idle, "closing an idle connection");
                    return Ok(false);
                }
                Err(_) => {
                    return Err(CloseReason(format!(
                        "received no data of an incomplete request for {max_idle:?}"
                    ))
                    .into());
                }
            }
        }
    }

    /// Closes a connection after an error, when the client may have sent more requests. The operating system resets a socket that is closed
    /// with unread data, and the client could lose responses. So the broker reads on until the client closes its side, for at most
    /// [`LINGER`].
    async fn read_until_closed(&self, mut read: ReadHalf<'_>, mut write: WriteHalf<'_>) {
        let mut stopping = self.shared.stopping.clone();
        let mut discarded = vec![0; 16 * 1024];
        let closed = async {
            if write.shutdown().await.is_ok() {
                while matches!(read.read(&mut discarded).await, Ok(1..)) {}
            }
        };
        tokio::select! {
            _in_time = timeout(LINGER, closed) => {}
            () = stopped(&mut stopping) => {}
        }
    }

    /// Writes the responses in order, until there are no more.
    async fn write_responses<'w>(
        &self,
        mut write: WriteHalf<'w>,
        mut queue: mpsc::Receiver<QueuedReply>,
    ) -> Result<WriteHalf<'w>, ConnectionEnd> {
        let mut batch = WriteBatch::default();
        while let Some(QueuedReply { reply, memory }) = queue.recv().await {
            batch.memory.push(memory);
            match reply {
                Reply::Now(answer) => batch.add(answer),
                Reply::Later(later) => batch.add(later.await?),
                Reply::InTurn(later) => batch.add_large(later.await?),
            }
            self.add_ready_responses(&mut batch, &mut write, &mut queue).await?;
            self.write(&mut batch, &mut write).await?;
        }
        Ok(write)
    }

    /// Adds more responses that are ready. If the next one is not ready, writes the others before waiting for it.
    async fn add_ready_responses(
        &self,
        batch: &mut WriteBatch,
        write: &mut WriteHalf<'_>,
        queue: &mut mpsc::Receiver<QueuedReply>,
    ) -> Result<(), ConnectionEnd> {
        while batch.bytes < WRITE_BATCH {
            let Ok(QueuedReply { reply, memory }) = queue.try_recv() else { return Ok(()) };
            match reply {
                Reply::Now(answer) => batch.add(answer),
                Reply::Later(mut later) => match poll_once(&mut later).await {
                    Some(answer) => batch.add(answer?),
                    None => {
                        self.write(batch, write).await?;
                        batch.add(later.await?);
                    }
                },
                Reply::InTurn(later) => {
                    self.write(batch, write).await?;
                    batch.add_large(later.await?);
                }
            }
            batch.memory.push(memory);
        }
        Ok(())
    }

    async fn write(&self, batch: &mut WriteBatch, write: &mut WriteHalf<'_>) -> Result<(), ConnectionEnd> {
        let limit = self.shared.config.write_timeout;
        while batch.has_remaining() {
            let mut slices = [io::IoSlice::new(&[]); WRITE_BUFFERS];
            let count = batch.chunks_vectored(&mut slices);
            let progress = Instant::now();
            let written = tokio::select! {
                biased;
                written = timeout(limit, write.write_vectored(&slices[..count])) => written,
                () = overdue(batch.reservation.as_ref(), progress) => return Err(too_slow("read a response")),
            };
            match written {
                Ok(Ok(0)) => return Err(ConnectionEnd::Gone),
                Ok(Ok(written)) => batch.advance(written),
                Ok(Err(error)) => return Err(error.into()),
                Err(_) => {
                    let reason = format!("the client read no data of a response for {limit:?}");
                    return Err(CloseReason(reason).into());
                }
            }
        }
        self.slot.count_responses(batch.responses);
        *batch = WriteBatch::default();
        Ok(())
    }
}

/// The size of the request in `buffer`, if it needs reserved memory and a part of it has arrived.
fn large_request(buffer: &BytesMut) -> Option<usize> {
    let length = usize::try_from(i32::from_be_bytes(*buffer.first_chunk()?)).ok()?;
    (length > UNRESERVED_BYTES && buffer.len() >= UNRESERVED_BYTES).then_some(length)
}

/// Waits until other requests have waited too long for this memory.
async fn overdue(reservation: Option<&MemoryReservation>, progress: Instant) {
    match reservation {
        Some(reservation) => reservation.wait_until_overdue(progress).await,
        None => std::future::pending().await,
    }
}

/// Waits until the buffer of a large request is to be freed.
async fn buffer_expires(unused_since: Option<Instant>) {
    match unused_since {
        Some(at) => sleep_until(at + LARGE_BUFFER_KEPT_FOR).await,
        None => std::future::pending().await,
    }
}

fn too_slow(what: &str) -> ConnectionEnd {
    ConnectionEnd::Overdue(CloseReason(format!(
        "the client is too slow to {what}, and other requests wait for its memory"
    )))
}

async fn poll_once(later: &mut BoxFuture<'static, Answer>) -> Option<Answer> {
    std::future::poll_fn(|context| match later.as_mut().poll(context) {
        Poll::Ready(answer) => Poll::Ready(Some(answer)),
        Poll::Pending => Poll::Ready(None),
    })
    .await
}

/// Responses that are written together.
#[derive(Default)]
struct WriteBatch {
    chunks: std::collections::VecDeque<Bytes>,
    bytes: usize,
    responses: usize,
    memory: Vec<OwnedSemaphorePermit>,
    /// The memory of the large response at the start, if there is one.
    reservation: Option<MemoryReservation>,
}

impl WriteBatch {
    fn add_large(&mut self, (frame, reservation): (Frame, Option<MemoryReservation>)) {
        self.reservation = reservation;
        self.add(Some(frame));
    }

    fn add(&mut self, answer: Option<Frame>) {
        self.responses += 1;
        if let Some(frame) = answer {
            self.bytes += frame.len();
            self.chunks.extend(frame.into_chunks());
        }
    }
}

impl Buf for WriteBatch {
    fn remaining(&self) -> usize {
        self.bytes
    }

    fn chunk(&self) -> &[u8] {
        self.chunks.front().map_or(&[], |chunk| chunk)
    }

    fn chunks_vectored<'b>(&'b self, slices: &mut [io::IoSlice<'b>]) -> usize {
        let mut count = 0;
        for (slice, chunk) in slices.iter_mut().zip(&self.chunks) {
            *slice = io::IoSlice::new(chunk);
            count += 1;
        }
        count
    }

    fn advance(&mut self, mut written: usize) {
        self.bytes = self.bytes.saturating_sub(written);
        while let Some(front) = self.chunks.front_mut() {
            if written < front.len() {
                front.advance(written);
                return;
            }
            written -= front.len();
            self.chunks.pop_front();
        }
    }
}
