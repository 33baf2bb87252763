//! [`ProgressReporter`]: shows the core that a slow link still moves bytes, so that it does not count as silent (unhealthy_60).

use std::{
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use milena_core::{engine::Event, network::ConnectionId, time::Instant};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::mpsc,
};

use crate::clock::Clock;

/// The minimum time between two reports. At full speed the socket is full many times in a millisecond.
const REPORT_INTERVAL: Duration = Duration::from_millis(100);

/// A stream that reports when it accepts bytes again after it was full. Other writes prove nothing: they only fill the socket's buffer.
///
/// It must be below TLS, which has its own buffer.
pub(crate) struct ProgressReporter<'a, S> {
    stream: S,
    connection: ConnectionId,
    events: &'a mpsc::Sender<Event>,
    clock: &'a Clock,
    is_full: bool,
    next_report_at: Instant,
}

impl<'a, S> ProgressReporter<'a, S> {
    pub(crate) fn new(
        stream: S,
        connection: ConnectionId,
        events: &'a mpsc::Sender<Event>,
        clock: &'a Clock,
    ) -> Self {
        Self { stream, connection, events, clock, is_full: false, next_report_at: Instant::ORIGIN }
    }

    fn record_write(&mut self, result: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        let was_full = std::mem::replace(&mut self.is_full, result.is_pending());
        if was_full && matches!(result, Poll::Ready(Ok(_))) {
            let now = self.clock.now();
            // If the driver's queue is full, the next write reports.
            let event = Event::Progressed { connection: self.connection };
            if now >= self.next_report_at && self.events.try_send(event).is_ok() {
                self.next_report_at = now + REPORT_INTERVAL;
            }
        }
        result
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ProgressReporter<'_, S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ProgressReporter<'_, S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.record_write(result)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        self.record_write(result)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    #[tokio::test]
    async fn unhealthy_60_only_a_full_socket_shows_progress() -> io::Result<()> {
        let ((stream, mut peer), (events, mut reports), clock) = (duplex(4), mpsc::channel(4), Clock::new());
        let mut stream = ProgressReporter::new(stream, ConnectionId(1), &events, &clock);
        stream.write_all(b"fits").await?;
        assert!(reports.try_recv().is_err());
        let mut received = [0; 8];
        tokio::try_join!(stream.write_all(b"more"), peer.read_exact(&mut received))?;
        assert!(matches!(reports.try_recv(), Ok(Event::Progressed { .. })));
        Ok(())
    }
}
