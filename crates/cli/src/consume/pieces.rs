//! [`PieceWriter`]: writes records to standard output without losing them to a slow reader.
//!
//! A poll can have 500 records, and a reader that takes a line per second needs more than eight
//! minutes for them. If one call wrote them all, the group would remove the member meanwhile, or
//! the locks of a share group would expire. The records would be redelivered, and the same would
//! happen again. So the records go out in small pieces, and between two pieces the member commits
//! and shows that it is alive.
//!
//! A piece is written only when the output has room for it, so the write itself does not block.
//! That lets the member commit while it waits, and lets a signal or a rebalance drop the piece as a
//! whole. Only a record that is larger than a piece can still block.

use std::time::{Duration, Instant};

use crate::os;
use crate::output::StdoutBuffer;

/// The size of a piece, unless it is a single record. On Linux, a pipe that has any room takes this
/// much at once.
const PIECE_BYTES: usize = 4 << 10;
/// How often a member that waits for room looks for a signal and for a commit that is due.
const ROOM_CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// How often a member shows that it is alive while it prints the records of one poll.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(100);

/// The reader has closed standard output, as `head` does.
#[derive(Debug, thiserror::Error)]
#[error("standard output is closed")]
pub(super) struct OutputClosed;

/// What a consumer owes its group while the records of one poll are printed.
pub(super) trait Membership {
    /// The place of a record in the poll.
    type Position: Copy;

    /// Notes that all records before `next` are written out.
    fn note_written(&mut self, next: Self::Position);

    /// Tells the group what is written out, if it is time for that.
    async fn commit_if_due(&mut self) -> anyhow::Result<()>;

    /// Restarts max.poll.interval.ms. Returns false if the rest of the poll must not be printed.
    ///
    /// This is called only when the reader has made progress. A reader that stops, such as a pager,
    /// must not keep the records from the other members forever.
    async fn keep_alive(&mut self) -> anyhow::Result<bool>;

    /// Keeps the locks of a share group for `extra` longer than max.poll.interval.ms from now.
    fn keep_locks(&mut self, _extra: Duration) {}
}

/// A consumer without a group owes nothing.
pub(super) struct NoMembership;

impl Membership for NoMembership {
    type Position = i64;

    fn note_written(&mut self, _: i64) {}

    async fn commit_if_due(&mut self) -> anyhow::Result<()> {
        Ok(())
    }

    async fn keep_alive(&mut self) -> anyhow::Result<bool> {
        Ok(true)
    }
}

pub(super) struct PieceWriter {
    /// The next piece. It has only whole records.
    buffer: StdoutBuffer,
    buffered_records: u64,
    written_records: u64,
    polled_at: Instant,
}

impl PieceWriter {
    pub(super) fn new() -> Self {
        Self {
            buffer: StdoutBuffer::for_stdout(),
            buffered_records: 0,
            written_records: 0,
            polled_at: Instant::now(),
        }
    }

    /// The number of records that are written out, or are in the next piece.
    pub(super) fn records(&self) -> u64 {
        self.written_records + self.buffered_records
    }

    pub(super) fn begin_poll(&mut self) {
        self.polled_at = Instant::now();
    }

    /// Adds the record at `position`, whose text `format` writes. If it does not fit into the
    /// piece, it begins the next one. Returns false like [`flush`](Self::flush).
    pub(super) async fn add<M: Membership>(
        &mut self,
        format: impl FnOnce(&mut StdoutBuffer) -> std::io::Result<()>,
        position: M::Position,
        membership: &mut M,
    ) -> anyhow::Result<bool> {
        let piece_bytes = self.buffer.len();
        format(&mut self.buffer)?;

        let is_full = self.buffer.len() > PIECE_BYTES;
        if is_full && !self.write(piece_bytes, position, membership).await? {
            return Ok(false);
        }
        self.buffered_records += 1;
        Ok(true)
    }

    /// Writes out the records that were added, which are those before `next`. Returns false if it
    /// has dropped them instead, because they no longer belong to the member.
    ///
    /// If this future is dropped, the records are either written and noted, or not written at all.
    ///
    /// # Errors
    /// [`OutputClosed`], any other failure of the write, or an error of the `membership`.
    pub(super) async fn flush<M: Membership>(
        &mut self,
        next: M::Position,
        membership: &mut M,
    ) -> anyhow::Result<bool> {
        self.write(self.buffer.len(), next, membership).await
    }

    /// Like [`flush`](Self::flush), for the first `bytes` of the buffer.
    async fn write<M: Membership>(
        &mut self,
        bytes: usize,
        next: M::Position,
        membership: &mut M,
    ) -> anyhow::Result<bool> {
        // Each yield lets the caller see a signal, even if records are always ready.
        tokio::task::yield_now().await;

        // A pipe has room only after a whole page is read, which can be hundreds of short records.
        // So the reader's progress is also measured by the bytes that remain in the pipe.
        let mut unread_bytes = None;
        while bytes > 0 && !os::wait_for_room_in_stdout(ROOM_CHECK_INTERVAL) {
            let before = std::mem::replace(&mut unread_bytes, os::unread_bytes_in_stdout());
            let has_progress = unread_bytes.zip(before).is_some_and(|(now, before)| now < before);
            if has_progress && !self.keep_alive_if_due(membership).await? {
                return Ok(false);
            }

            membership.commit_if_due().await?;
            tokio::task::yield_now().await;
        }

        // This comes after the wait, in which the member may have lost its partitions.
        if !self.keep_alive_if_due(membership).await? {
            return Ok(false);
        }

        if !self.buffer.print(bytes)? {
            return Err(OutputClosed.into());
        }
        self.written_records += std::mem::take(&mut self.buffered_records);
        membership.note_written(next);
        Ok(true)
    }

    /// Returns false if it has dropped the buffer, whose records no longer belong to the member.
    async fn keep_alive_if_due(
        &mut self,
        membership: &mut impl Membership,
    ) -> anyhow::Result<bool> {
        if self.polled_at.elapsed() < KEEP_ALIVE_INTERVAL {
            return Ok(true);
        }

        if !membership.keep_alive().await? {
            self.buffer.clear();
            self.buffered_records = 0;
            return Ok(false);
        }

        membership.commit_if_due().await?;
        self.polled_at = Instant::now();
        Ok(true)
    }
}
