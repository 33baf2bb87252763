//! [`ProgressReporter`]: shows the core that a slow link still moves bytes, so that it does not
//! count as silent (behaviour unhealthy_60).

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use milena_core::engine::Event;
use milena_core::network::ConnectionId;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc;
use tokio::time::{Instant, Sleep, sleep};

/// The time between two checks of a stream that has bytes to send.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A stream that reports when bytes that were waiting in the send buffer are transmitted. A write
/// alone proves nothing: Linux accepts 4 MiB without sending them.
///
/// It must be below TLS, which has its own buffer.
pub(crate) struct ProgressReporter<'a, S> {
    stream: S,
    /// See [`Connector::unsent_bytes`](super::Connector::unsent_bytes).
    unsent_bytes: fn(&S) -> u64,
    connection: ConnectionId,
    events: &'a mpsc::Sender<Event>,
    written_bytes: u64,
    /// Whether the last write has found no room.
    is_full: bool,
    /// The total of transmitted bytes at the last check. None if no bytes were waiting then,
    /// because only a shrinking backlog counts as progress.
    sent_at_backlog: Option<u64>,
    timer: Pin<Box<Sleep>>,
    /// False while there is nothing to send.
    is_timer_running: bool,
}

impl<'a, S> ProgressReporter<'a, S> {
    pub(crate) fn new(
        stream: S,
        unsent_bytes: fn(&S) -> u64,
        connection: ConnectionId,
        events: &'a mpsc::Sender<Event>,
    ) -> Self {
        Self {
            stream,
            unsent_bytes,
            connection,
            events,
            written_bytes: 0,
            is_full: false,
            sent_at_backlog: None,
            timer: Box::pin(sleep(CHECK_INTERVAL)),
            is_timer_running: false,
        }
    }

    fn record_write(
        &mut self,
        result: Poll<io::Result<usize>>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        self.is_full = result.is_pending();
        if let Poll::Ready(Ok(bytes)) = result {
            self.written_bytes += bytes as u64;
        }

        if !std::mem::replace(&mut self.is_timer_running, true) {
            self.timer.as_mut().reset(Instant::now() + CHECK_INTERVAL);
        }
        self.poll_timer(cx);
        result
    }

    fn poll_timer(&mut self, cx: &mut Context<'_>) {
        while self.is_timer_running && self.timer.as_mut().poll(cx).is_ready() {
            let unsent = (self.unsent_bytes)(&self.stream);
            let sent = self.written_bytes.saturating_sub(unsent);
            if self.sent_at_backlog.is_some_and(|before| sent > before) {
                // If the driver's queue is full, the next check reports the progress.
                let _ = self.events.try_send(Event::Progressed { connection: self.connection });
            }

            let has_backlog = unsent > 0 || self.is_full;
            self.sent_at_backlog = has_backlog.then_some(sent);
            self.is_timer_running = has_backlog;
            if self.is_timer_running {
                self.timer.as_mut().reset(Instant::now() + CHECK_INTERVAL);
            }
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ProgressReporter<'_, S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.poll_timer(cx);
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ProgressReporter<'_, S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.record_write(result, cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        self.record_write(result, cx)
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
    use std::sync::atomic::{AtomicU64, Ordering};

    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
    use tokio::time::timeout;

    use super::*;

    const WHILE: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn unhealthy_60_only_a_full_socket_shows_progress() -> io::Result<()> {
        let (stream, mut peer) = duplex(4);
        let (events, mut reports) = mpsc::channel(4);
        let mut stream = ProgressReporter::new(stream, |_| 0, ConnectionId(1), &events);
        assert!(timeout(WHILE, stream.write_all(b"too much")).await.is_err());
        assert!(reports.try_recv().is_err());
        peer.read_exact(&mut [0; 2]).await?;
        assert!(timeout(WHILE, stream.write_all(b"more")).await.is_err());
        assert!(matches!(reports.try_recv(), Ok(Event::Progressed { .. })));
        Ok(())
    }

    #[tokio::test(start_paused = true)]
    async fn unhealthy_60_draining_socket_shows_progress() -> io::Result<()> {
        static UNSENT: AtomicU64 = AtomicU64::new(0);
        let (stream, _peer) = duplex(4);
        let (events, mut reports) = mpsc::channel(4);
        let mut stream = ProgressReporter::new(
            stream,
            |_| UNSENT.load(Ordering::Relaxed),
            ConnectionId(1),
            &events,
        );
        stream.write_all(b"fits").await?;
        for (unsent, has_moved) in [(4, false), (3, true), (3, false), (0, true), (0, false)] {
            UNSENT.store(unsent, Ordering::Relaxed);
            assert!(timeout(WHILE, stream.read_u8()).await.is_err());
            assert_eq!(reports.try_recv().is_ok(), has_moved, "{unsent}");
        }
        Ok(())
    }
}
