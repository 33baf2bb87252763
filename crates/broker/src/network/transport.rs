//! [`Transport`]: the stream of an accepted connection, with or without TLS.

use std::io;
use std::time::Duration;

use bytes::{Buf, Bytes};
use milena_protocol::Frame;
use milena_security::tls::explain_to_server;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use super::{CloseReason, ListenerContext, stopped};
use crate::faults::{CutProbe, FaultyStream};
use crate::tasks::MemoryReservation;

/// How long the broker continues to read after it has closed its side because of an error.
const LINGER: Duration = Duration::from_secs(1);

pub(super) type ReadHalf<'a> = &'a mut (dyn AsyncRead + Send + Unpin);
pub(super) type WriteHalf<'a> = &'a mut (dyn AsyncWrite + Send + Unpin);
pub(super) type Halves<'a> =
    (Box<dyn AsyncRead + Send + Unpin + 'a>, Box<dyn AsyncWrite + Send + Unpin + 'a>);

/// The stream of an accepted connection, below TLS.
pub(super) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {
    /// Splits the stream for reading and writing. `None` only while it is being dropped.
    fn halves(&mut self) -> Option<Halves<'_>>;

    /// `None` if the faults of the network do not affect the stream.
    fn cut_probe(&self) -> Option<CutProbe> {
        None
    }
}

impl Socket for FaultyStream {
    fn cut_probe(&self) -> Option<CutProbe> {
        Some(Self::cut_probe(self))
    }

    fn halves(&mut self) -> Option<Halves<'_>> {
        let (read, write) = self.split()?;
        Some((Box::new(read), Box::new(write)))
    }
}

/// Why a connection ends early.
pub(super) enum ConnectionEnd {
    /// The client or the network closed it. Not worth a warning.
    Gone,
    /// The client sent an invalid request.
    Fault(CloseReason),
    /// The client is slow, and other clients wait for the resources that it uses.
    Overdue(CloseReason),
}

impl From<CloseReason> for ConnectionEnd {
    fn from(reason: CloseReason) -> Self {
        Self::Fault(reason)
    }
}

impl From<io::Error> for ConnectionEnd {
    fn from(error: io::Error) -> Self {
        // Only rustls returns this kind.
        if error.kind() == io::ErrorKind::InvalidData {
            return CloseReason(format!("TLS failed: {}", explain_to_server(&error))).into();
        }
        tracing::debug!(%error, "a connection broke");
        Self::Gone
    }
}

/// Both halves of a connection. TLS lies on top of the faults, so all of them work with it. Kafka:
/// `TransportLayer`.
pub(super) struct Transport<'a> {
    pub(super) read: Box<dyn AsyncRead + Send + Unpin + 'a>,
    pub(super) write: Box<dyn AsyncWrite + Send + Unpin + 'a>,
    /// The user of the client's certificate, on a listener without SASL.
    pub(super) user: Option<String>,
}

impl<'a> Transport<'a> {
    /// Runs the TLS handshake, if the listener has TLS.
    pub(super) async fn accept(
        shared: &ListenerContext,
        stream: &'a mut dyn Socket,
    ) -> Result<Self, ConnectionEnd> {
        let security = shared.security.load_full();
        let Some(tls) = &security.tls else {
            let (read, write) = stream.halves().ok_or(ConnectionEnd::Gone)?;
            return Ok(Self { read, write, user: None });
        };

        let stream = TlsAcceptor::from(tls.config()).accept(stream).await?;
        let (_, session) = stream.get_ref();
        let user = match security.sasl {
            None => tls.user_of(session).map_err(|error| CloseReason(error.to_string()))?,
            Some(_) => None,
        };

        let (read, write) = tokio::io::split(stream);
        Ok(Self { read: Box::new(read), write: Box::new(write), user })
    }

    /// Sends close_notify if that is possible without waiting.
    pub(super) async fn close(&mut self) {
        tokio::select! {
            biased;
            _sent = self.write.shutdown() => {}
            () = std::future::ready(()) => {}
        }
    }
}

/// Closes a connection after an error, when the client may have sent more requests. The operating
/// system resets a socket that is closed with unread data, and the client could lose responses. So
/// the broker reads on until the client closes its side, for at most [`LINGER`].
pub(super) async fn read_until_closed(shared: &ListenerContext, stream: &mut dyn Socket) {
    let mut stopping = shared.stopping.clone();
    let mut discarded = vec![0; 16 * 1024];
    let closed = async {
        // It fails if this side is already closed.
        let _closed = stream.shutdown().await;
        while matches!(stream.read(&mut discarded).await, Ok(1..)) {}
    };

    tokio::select! {
        biased;
        _in_time = timeout(LINGER, closed) => {}
        () = stopped(&mut stopping) => {}
    }
}

/// Responses that are written together.
#[derive(Default)]
pub(super) struct WriteBatch {
    chunks: std::collections::VecDeque<Bytes>,
    pub(super) bytes: usize,
    pub(super) responses: usize,
    pub(super) memory: Vec<OwnedSemaphorePermit>,
    /// The memory of the large response at the start, if there is one.
    pub(super) reservation: Option<MemoryReservation>,
}

impl WriteBatch {
    pub(super) fn add_large(&mut self, (frame, reservation): (Frame, Option<MemoryReservation>)) {
        self.reservation = reservation;
        self.add(Some(frame));
    }

    pub(super) fn add(&mut self, response: Option<Frame>) {
        self.responses += 1;
        if let Some(frame) = response {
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
