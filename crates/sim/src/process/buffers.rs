//! [`Buffers`]: the two buffers of a socket in the operating system.

use std::collections::VecDeque;
use std::io;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::ReadBuf;

/// The size of the buffer for written bytes.
const SEND_BUFFER: usize = 64 << 10;

/// The bytes between a process and its machine's link.
#[derive(Default)]
pub(super) struct Buffers {
    unsent: BytesMut,
    unread: VecDeque<Bytes>,
    /// Whether the process has closed the connection.
    pub(super) is_closed: bool,
    /// How the other side has ended the connection.
    end: Option<Result<(), io::ErrorKind>>,
    /// When it has done that, since the start of the run.
    pub(super) ended_at: Option<Duration>,
    /// The number of reads that find nothing, because the runtime has not yet asked the operating
    /// system for events.
    pub(super) late_reads: u64,
    process: Option<Waker>,
    machine: Option<Waker>,
}

/// The side of the process.
impl Buffers {
    pub(super) fn poll_read(
        &mut self,
        context: &Context<'_>,
        target: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.late_reads > 0 {
            self.late_reads -= 1;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        if self.unread.is_empty() {
            self.process = Some(context.waker().clone());
            return self.end.map_or(Poll::Pending, |end| Poll::Ready(end.map_err(io::Error::from)));
        }
        while target.remaining() > 0
            && let Some(mut bytes) = self.unread.pop_front()
        {
            target.put_slice(&bytes.split_to(bytes.len().min(target.remaining())));
            if !bytes.is_empty() {
                self.unread.push_front(bytes);
            }
        }
        Poll::Ready(Ok(()))
    }

    pub(super) fn poll_write(
        &mut self,
        context: &Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if matches!(self.end, Some(Err(_))) {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        if self.unsent.len() == SEND_BUFFER {
            self.process = Some(context.waker().clone());
            return Poll::Pending;
        }
        let length = bytes.len().min(SEND_BUFFER - self.unsent.len());
        self.unsent.extend_from_slice(&bytes[..length]);
        wake(&mut self.machine);
        Poll::Ready(Ok(length))
    }

    pub(super) fn unsent_bytes(&self) -> u64 {
        self.unsent.len() as u64
    }

    pub(super) fn close(&mut self) {
        self.is_closed = true;
        wake(&mut self.machine);
    }
}

/// The side of the machine.
impl Buffers {
    /// Takes up to `limit` written bytes. `None` if there will be no more.
    pub(super) fn poll_unsent(
        &mut self,
        context: &Context<'_>,
        limit: usize,
    ) -> Poll<Option<Bytes>> {
        if !self.unsent.is_empty() {
            if self.unsent.len() == SEND_BUFFER {
                wake(&mut self.process);
            }
            return Poll::Ready(Some(self.unsent.split_to(limit.min(self.unsent.len())).freeze()));
        }
        self.machine = Some(context.waker().clone());
        if self.is_closed { Poll::Ready(None) } else { Poll::Pending }
    }

    pub(super) fn receive(&mut self, bytes: impl IntoIterator<Item = Bytes>) {
        self.unread.extend(bytes);
        wake(&mut self.process);
    }

    pub(super) fn end(&mut self, end: Result<(), io::ErrorKind>, at: Duration) {
        self.end = Some(end);
        self.ended_at = Some(at);
        wake(&mut self.process);
    }
}

fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}
