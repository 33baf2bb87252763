//! A connection: reads requests, and writes the responses in the same order.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use milena_protocol::{ApiKey, Frame, FrameReader};
use milena_server_security::LoginStep;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, sleep_until, timeout};

use super::connection_quotas::ConnectionSlot;
use super::login::{Login, response_and_failure, take_secret_frame};
use super::transport::{
    ConnectionEnd, ReadHalf, Socket, Transport, WriteBatch, WriteHalf, read_until_closed,
};
use super::{
    CloseReason, ConnectionSession, ListenerContext, LoggedName, Reply, ResponseFrame, stopped,
};
use crate::faults::CutProbe;
use crate::principal::Principal;
use crate::tasks::{BoxFuture, MemoryReservation};

/// Requests up to this size need no memory reservation, and most are smaller. A larger request
/// reserves memory only after this much has arrived, because anyone can send a large length field.
const UNRESERVED_BYTES: usize = 64 * 1024;
/// How long a connection keeps the buffer of a large request for the next one. An idle client must
/// not occupy memory.
pub(super) const LARGE_BUFFER_KEPT_FOR: Duration = Duration::from_secs(1);
/// Responses that are ready together are written together, up to about this size.
const WRITE_BATCH: usize = 256 * 1024;
/// Maximum number of buffers in one write. No operating system has a lower limit.
const WRITE_BUFFERS: usize = 64;

/// Handles a connection until the client closes it, an error occurs, or the broker stops.
pub(super) async fn serve(
    shared: &Arc<ListenerContext>,
    mut stream: Box<dyn Socket>,
    anonymous: ConnectionSession,
    slot: ConnectionSlot,
    pending_login: Option<OwnedSemaphorePermit>,
) {
    let mut stopping = shared.stopping.clone();
    let memory = Arc::new(Semaphore::new(
        shared.config.max_pipelined_bytes.clamp(1, Semaphore::MAX_PERMITS),
    ));
    let mut connection =
        Connection { shared, session: Arc::new(anonymous), slot, memory, cut: stream.cut_probe() };

    let must_linger = match tokio::select! {
        biased;
        opened = Box::pin(connection.open(&mut *stream)) => opened,
        reason = shared.pending_logins.overdue() => Err(ConnectionEnd::Overdue(reason)),
        () = stopped(&mut stopping) => Err(ConnectionEnd::Gone),
    } {
        Ok(opened) => {
            drop(pending_login);
            connection.serve_requests(opened).await
        }
        Err(end) => {
            let is_fault = matches!(end, ConnectionEnd::Fault(_));
            connection.log_end(&Err(end));
            is_fault
        }
    };

    if must_linger {
        read_until_closed(shared, &mut *stream).await;
    }
}

/// A connection after its TLS handshake and its login.
struct OpenedConnection<'a, 's> {
    transport: Transport<'s>,
    login: Option<Login<'a>>,
    /// Requests that arrived together with the login.
    buffer: BytesMut,
}

struct Connection<'a> {
    shared: &'a Arc<ListenerContext>,
    session: Arc<ConnectionSession>,
    slot: ConnectionSlot,
    /// One permit for each byte of `max_pipelined_bytes`. Used by requests that are being handled,
    /// and by waiting responses.
    memory: Arc<Semaphore>,
    cut: Option<CutProbe>,
}

impl Drop for Connection<'_> {
    /// Records that the broker closed the connection, which covers the case that the broker is
    /// killed.
    fn drop(&mut self) {
        self.session.trace.close(false);
    }
}

struct QueuedReply {
    reply: Reply,
    memory: OwnedSemaphorePermit,
}

/// The memory for reading and handling a request.
struct RequestMemory {
    memory: OwnedSemaphorePermit,
    /// For a large request: its share of the memory for all connections.
    reservation: Option<MemoryReservation>,
}

impl<'a> Connection<'a> {
    /// Runs the TLS handshake and the login, as far as the listener has them, and sets the
    /// principal.
    async fn open<'s>(
        &mut self,
        stream: &'s mut dyn Socket,
    ) -> Result<OpenedConnection<'a, 's>, ConnectionEnd> {
        self.wait_while_muted().await?;
        let mut transport = Transport::accept(self.shared, stream).await?;

        let mut login = Login::new(self.shared, self.session.address);
        let mut buffer = BytesMut::new();
        let user = match &mut login {
            Some(login) => Some(
                login
                    .run(&mut *transport.read, &mut *transport.write, &mut buffer, &self.session)
                    .await?,
            ),
            None => transport.user.take(),
        };

        if let Some(user) = user {
            let session = Arc::make_mut(&mut self.session);
            session.principal = Principal::user(&user);
            session.is_broker = self.shared.security.load().is_for_brokers();
            tracing::debug!(
                peer = %session.address,
                user = %LoggedName(&user),
                "the client has logged in"
            );
        }

        self.slot.set_logging_in(false);
        Ok(OpenedConnection { transport, login, buffer })
    }

    /// Returns true if the connection ends with an error, and the client may not have read the last
    /// responses yet.
    async fn serve_requests(&self, opened: OpenedConnection<'_, '_>) -> bool {
        let OpenedConnection { mut transport, login, buffer } = opened;
        let (replies, queue) = mpsc::channel(self.shared.config.max_pipelined_requests.max(1));

        let (end, written) = {
            let mut writer = pin!(self.write_responses(&mut *transport.write, queue));
            let end = tokio::select! {
                biased;
                end = self.read_requests(&mut *transport.read, buffer, login, replies) => end,
                written = &mut writer => {
                    self.log_end(&written);
                    return false;
                }
            };
            self.log_end(&end);
            if matches!(end, Err(ConnectionEnd::Gone | ConnectionEnd::Overdue(_))) {
                return false;
            }

            // The client has closed its side, the broker is stopping, or a request was invalid.
            // Answer the requests before it, but do not wait for a slow client for too long.
            let written = timeout(self.shared.config.write_timeout, writer).await;
            (end, written.unwrap_or(Err(ConnectionEnd::Gone)))
        };

        if written.is_err() {
            self.log_end(&written);
            return false;
        }
        transport.close().await;
        end.is_err()
    }

    fn log_end(&self, end: &Result<(), ConnectionEnd>) {
        let ConnectionSession { address, listener, trace, .. } = &*self.session;
        // A kill drops the sender, which also ends the reader without an error.
        let is_stopping =
            self.shared.stopping.has_changed().is_err() || *self.shared.stopping.borrow();
        trace.close(matches!(end, Ok(()) | Err(ConnectionEnd::Gone)) && !is_stopping);

        match end {
            // The timeouts of the connection have ended, but the client has done nothing wrong.
            Err(_) if self.cut.as_ref().is_some_and(CutProbe::is_cut) => {
                tracing::debug!(
                    peer = %address,
                    "the connection ended while an injected fault was blocking it"
                );
            }
            Ok(()) | Err(ConnectionEnd::Gone) => {
                tracing::debug!(peer = %address, "the connection has ended");
            }
            Err(ConnectionEnd::Fault(reason) | ConnectionEnd::Overdue(reason)) => {
                self.shared.log.closed(listener, *address, &reason.0);
                self.shared.handler.record_rejection(&self.session, &reason.0);
            }
        }
    }

    async fn read_requests(
        &self,
        read: ReadHalf<'_>,
        mut buffer: BytesMut,
        mut login: Option<Login<'_>>,
        replies: mpsc::Sender<QueuedReply>,
    ) -> Result<(), ConnectionEnd> {
        let mut stopping = self.shared.stopping.clone();
        let _reading = self.session.reading.subscribe();
        // The memory for a large request that is being received.
        let mut request_memory: Option<RequestMemory> = None;
        // When the last large request was complete. The buffer still has its size.
        let mut large_request_at: Option<Instant> = None;

        loop {
            // A large request that has its memory is not delayed: other connections may wait for
            // that memory.
            while (request_memory.is_some() || self.wait_while_muted().await?)
                && let Some(frame) = self.next_frame(&mut buffer, login.as_ref())?
            {
                if !self.slot.count_request() {
                    return Ok(());
                }
                if request_memory.is_some() {
                    large_request_at = Some(Instant::now());
                }

                if let Some(login) = &mut login
                    && self.reauthenticate(login, &frame, &replies).await?
                {
                    request_memory = None;
                    continue;
                }

                if frame.len() > self.shared.config.max_pipelined_bytes {
                    // Move the remaining bytes to a new buffer. Otherwise a small request would
                    // keep the whole large buffer in memory while it waits.
                    buffer = BytesMut::from(&buffer[..]);
                }
                if !self.handle(frame, request_memory.take(), &replies).await? {
                    return Ok(());
                }
            }

            if request_memory.is_none()
                && let Some(bytes) = large_request(&buffer)
            {
                // Read nothing until there is memory.
                tokio::select! {
                    biased;
                    memory = self.reserve_for_large_request(bytes) => request_memory = memory,
                    () = stopped(&mut stopping) => return Ok(()),
                }
            }

            let reservation = request_memory
                .as_ref()
                .and_then(|request_memory| request_memory.reservation.as_ref());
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
    async fn wait_while_muted(&self) -> Result<bool, CloseReason> {
        // A pause can last for days, and the broker does not notice meanwhile that the client is
        // gone.
        let max_idle = self.shared.config.connections_max_idle;
        while let Some(until) = self.session.mute.ends_at() {
            let pause = until - Instant::now();
            let mut stopping = self.shared.stopping.clone();
            let has_stopped = timeout(pause.min(max_idle), stopped(&mut stopping)).await.is_ok();
            if has_stopped {
                return Ok(false);
            }
            if pause > max_idle {
                return Err(CloseReason(format!(
                    "throttled for {pause:?}, longer than connections.max.idle.ms"
                )));
            }
        }
        Ok(true)
    }

    fn next_frame(
        &self,
        buffer: &mut BytesMut,
        login: Option<&Login<'_>>,
    ) -> Result<Option<Bytes>, CloseReason> {
        if let Some(limit) = login.and_then(Login::frame_limit) {
            return take_secret_frame(buffer, limit);
        }
        let frames = FrameReader::new(self.shared.config.request_max_bytes);
        frames.next_frame(buffer).map_err(|error| CloseReason(error.to_string()))
    }

    /// Answers a frame of a repeated login (KIP-368). Returns false for a normal request within the
    /// session.
    async fn reauthenticate(
        &self,
        login: &mut Login<'_>,
        frame: &Bytes,
        replies: &mpsc::Sender<QueuedReply>,
    ) -> Result<bool, ConnectionEnd> {
        let (response, failure) = match login.receive(frame).await {
            LoginStep::Serve => return Ok(false),
            step => response_and_failure(step),
        };

        let bytes = response.as_ref().map_or(0, Frame::len);
        let memory = self.reserve(bytes).await.ok_or(ConnectionEnd::Gone)?;
        self.session.trace.count_queued();
        replies
            .send(QueuedReply { reply: Reply::Now(response), memory })
            .await
            .map_err(|_| ConnectionEnd::Gone)?;

        match failure {
            Some(reason) => Err(reason.into()),
            None => Ok(true),
        }
    }

    /// Reserves the memory for a large request. The memory shared with other connections comes
    /// last, so that the request holds it only while it waits for its client.
    async fn reserve_for_large_request(&self, bytes: usize) -> Option<RequestMemory> {
        let memory = self.reserve(bytes).await?;
        let reservation = self.shared.request_memory.reserve(bytes).await;
        Some(RequestMemory { memory, reservation: Some(reservation) })
    }

    /// Passes a request to the handler, and queues its reply. Returns false if the connection is
    /// closing.
    async fn handle(
        &self,
        frame: Bytes,
        request_memory: Option<RequestMemory>,
        replies: &mpsc::Sender<QueuedReply>,
    ) -> Result<bool, ConnectionEnd> {
        let RequestMemory { memory, reservation } = match request_memory {
            Some(request_memory) => request_memory,
            // The request is in memory already. The permits limit the requests after it.
            None => match self.reserve(frame.len()).await {
                Some(memory) => RequestMemory { memory, reservation: None },
                None => return Ok(false),
            },
        };

        // A waiting Produce request has passed its records to the log. Other requests keep their
        // content until the response.
        let is_produce = frame.starts_with(&(ApiKey::Produce as i16).to_be_bytes());
        let waiting_bytes = if is_produce { 0 } else { frame.len() };
        let reply = self.shared.handler.handle(self.session.clone(), frame).await?;
        self.session.trace.count_queued();
        drop(memory);

        let queued_bytes = match &reply {
            Reply::Now(Some(frame)) => frame.len(),
            Reply::Now(None) => 0,
            Reply::Later(_) | Reply::InTurn(_) => waiting_bytes,
        };
        let queued = async {
            let Some(memory) = self.reserve(queued_bytes).await else { return false };
            replies.send(QueuedReply { reply, memory }).await.is_ok()
        };

        // A reply above the limit of its connection keeps the common memory of its request until it
        // is written.
        let Some(reservation) =
            reservation.filter(|_| queued_bytes > self.shared.config.max_pipelined_bytes)
        else {
            return Ok(queued.await);
        };

        // Until it is written, the reply holds all of the connection's memory permits.
        let written = async { queued.await && self.reserve(1).await.is_some() };
        // Only the minimum rate counts here: the writer notices a client that stalls.
        let progress = Instant::now() + self.shared.config.write_timeout;
        tokio::select! {
            biased;
            is_written = written => Ok(is_written),
            () = reservation.wait_until_overdue(progress) => {
                Err(too_slow("complete a large request"))
            }
        }
    }

    /// Reserves `bytes`, or everything if `bytes` is above the limit. `None` if the connection is
    /// closing.
    async fn reserve(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let permits = bytes.min(self.shared.config.max_pipelined_bytes.max(1));
        let permits = u32::try_from(permits).unwrap_or(u32::MAX);
        self.memory.clone().acquire_many_owned(permits).await.ok()
    }

    /// Reads available data. Returns false at the end of the stream.
    async fn read_more(
        &self,
        read: ReadHalf<'_>,
        buffer: &mut BytesMut,
    ) -> Result<bool, ConnectionEnd> {
        let max_idle = self.shared.config.connections_max_idle;
        let mut remaining = max_idle;
        loop {
            let received = timeout(remaining, read.read_buf(buffer)).await;
            if received.is_err() {
                // A client that waits for a response is not idle, and its time starts again with
                // that response.
                remaining = max_idle.saturating_sub(self.slot.idle_time().unwrap_or_default());
            }

            match received {
                Ok(Ok(0)) if buffer.is_empty() => return Ok(false),
                Ok(Ok(0)) => {
                    let reason = "the connection was closed in the middle of a request";
                    return Err(CloseReason(reason.to_owned()).into());
                }
                Ok(Ok(_)) => return Ok(true),
                // Many clients end TLS without close_notify.
                Ok(Err(error))
                    if error.kind() == io::ErrorKind::UnexpectedEof && buffer.is_empty() =>
                {
                    return Ok(false);
                }
                Ok(Err(error)) => return Err(error.into()),
                Err(_) if !remaining.is_zero() => {}
                Err(_) if buffer.is_empty() => {
                    tracing::debug!(
                        peer = %self.session.address,
                        ?max_idle,
                        "closing an idle connection"
                    );
                    return Ok(false);
                }
                Err(_) => {
                    let reason =
                        format!("received no data of an incomplete request for {max_idle:?}");
                    return Err(CloseReason(reason).into());
                }
            }
        }
    }

    /// Writes the responses in order, until there are no more.
    async fn write_responses(
        &self,
        write: WriteHalf<'_>,
        mut queue: mpsc::Receiver<QueuedReply>,
    ) -> Result<(), ConnectionEnd> {
        let mut batch = WriteBatch::default();
        while let Some(QueuedReply { reply, memory }) = queue.recv().await {
            batch.memory.push(memory);
            match reply {
                Reply::Now(response) => batch.add(response),
                Reply::Later(later) => batch.add(later.await?),
                Reply::InTurn(later) => batch.add_large(later.await?),
            }
            self.add_ready_responses(&mut batch, write, &mut queue).await?;
            self.write(&mut batch, write).await?;
        }
        Ok(())
    }

    /// Adds more responses that are ready. If the next one is not ready, writes the others before
    /// waiting for it.
    async fn add_ready_responses(
        &self,
        batch: &mut WriteBatch,
        write: WriteHalf<'_>,
        queue: &mut mpsc::Receiver<QueuedReply>,
    ) -> Result<(), ConnectionEnd> {
        while batch.bytes < WRITE_BATCH {
            let Ok(QueuedReply { reply, memory }) = queue.try_recv() else { return Ok(()) };
            match reply {
                Reply::Now(response) => batch.add(response),
                Reply::Later(mut later) => match poll_once(&mut later).await {
                    Some(response) => batch.add(response?),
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

    async fn write(
        &self,
        batch: &mut WriteBatch,
        write: WriteHalf<'_>,
    ) -> Result<(), ConnectionEnd> {
        let limit = self.shared.config.write_timeout;
        let not_reading =
            || CloseReason(format!("the client read no data of a response for {limit:?}"));

        while batch.has_remaining() {
            let mut slices = [io::IoSlice::new(&[]); WRITE_BUFFERS];
            let count = batch.chunks_vectored(&mut slices);
            let progress = Instant::now();
            let written = tokio::select! {
                biased;
                written = timeout(limit, write.write_vectored(&slices[..count])) => written,
                () = overdue(batch.reservation.as_ref(), progress) => {
                    return Err(too_slow("read a response"));
                }
            };

            match written {
                Ok(Ok(0)) => return Err(ConnectionEnd::Gone),
                Ok(Ok(written)) => batch.advance(written),
                Ok(Err(error)) => return Err(error.into()),
                Err(_) => return Err(not_reading().into()),
            }
        }

        let responses = std::mem::take(batch).responses;
        // TLS may still have the end of the last response.
        timeout(limit, write.flush()).await.map_err(|_| not_reading())??;
        self.slot.count_responses(responses);
        self.session.trace.count_written(responses);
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

async fn poll_once(later: &mut BoxFuture<'static, ResponseFrame>) -> Option<ResponseFrame> {
    std::future::poll_fn(|context| match later.as_mut().poll(context) {
        Poll::Ready(response) => Poll::Ready(Some(response)),
        Poll::Pending => Poll::Ready(None),
    })
    .await
}
