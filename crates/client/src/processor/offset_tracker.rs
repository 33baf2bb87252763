//! [`OffsetTracker`]: safe commits for records that are finished in any order.

use std::sync::atomic::{AtomicU64, Ordering};

use super::offset_window::{OffsetWindow, Place};
use crate::consumer::group::PartitionReader;
use crate::consumer::records::ConsumerRecord;
use crate::error::{Error, Result};

static NEXT_TRACKER_ID: AtomicU64 = AtomicU64::new(0);

/// Reads a partition whose records are finished in any order. No commit, including an auto-commit,
/// moves past an unfinished record.
///
/// It is for programs that cannot use a [`Processor`](super::Processor), for example because they
/// have a pool of workers of their own.
///
/// ```no_run
/// # async fn work(_: milena::ConsumerRecord) {}
/// # async fn run(reader: milena::consumer::PartitionReader) -> Result<(), milena::BoxError> {
/// use milena::processor::OffsetTracker;
///
/// let mut revoked = std::pin::pin!(reader.revoked());
/// let (mut tracker, mut tasks) = (OffsetTracker::new(reader)?, tokio::task::JoinSet::new());
/// loop {
///     tokio::select! {
///         polled = tracker.poll(), if tracker.waiting() < 1000 => {
///             let Some(records) = polled? else { break };
///             for (record, ticket) in records {
///                 tasks.spawn(async move { work(record).await; ticket });
///             }
///         }
///         Some(ticket) = tasks.join_next() => tracker.finish(ticket?),
///         () = &mut revoked => break, // also while the tracker is full, and does not poll
///     }
/// }
/// while let Some(ticket) = tasks.join_next().await {
///     tracker.finish(ticket?);
/// }
/// tracker.reader().commit().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct OffsetTracker {
    id: u64,
    reader: PartitionReader,
    window: OffsetWindow<()>,
    safe_offset: Option<i64>,
    /// The error of a batch that cannot be decoded. The records before it are returned first.
    error: Option<Error>,
}

/// Stands for an unfinished record of an [`OffsetTracker`].
#[derive(Debug)]
#[must_use = "no commit passes the record until its ticket is finished"]
pub struct Ticket {
    tracker_id: u64,
    place: Place,
}

impl OffsetTracker {
    /// Takes a reader that has not polled yet.
    ///
    /// # Errors
    /// The consumer lacks `enable.auto.offset.store=false`, so its polls would mark unfinished
    /// records as handled.
    pub fn new(reader: PartitionReader) -> Result<Self> {
        reader.control.check_store()?;
        let id = NEXT_TRACKER_ID.fetch_add(1, Ordering::Relaxed);
        Ok(Self { id, reader, window: OffsetWindow::new(), safe_offset: None, error: None })
    }

    /// Waits for the next records. Returns None when the partition was revoked. You can still
    /// finish records and commit then.
    ///
    /// If this future is dropped, no record is lost.
    ///
    /// # Errors
    /// Like [`PartitionReader::poll`], or a batch cannot be decoded.
    pub async fn poll(&mut self) -> Result<Option<Vec<(ConsumerRecord, Ticket)>>> {
        if let Some(error) = self.error.take() {
            return Err(error);
        }

        let Some(polled) = self.reader.poll().await? else { return Ok(None) };
        // The partition may have moved backwards, for example after a seek.
        self.safe_offset = self.safe_offset.map(|offset| offset.min(polled.from));
        self.window.set_polled(polled);

        let mut records = Vec::new();
        while self.window.has_polled() {
            // The window stores nothing for a record, so take the record out of the closure.
            let mut record = None;
            match self.window.admit(|admitted| record = Some(admitted)) {
                Ok(place) => {
                    if let (Some(record), Some(place)) = (record, place) {
                        records.push((record, Ticket { tracker_id: self.id, place }));
                    }
                }
                Err(error) => self.error = Some(error),
            }
        }

        self.store_advance();
        Ok(Some(records))
    }

    /// Marks a record as finished. Commits cover it when all earlier records are finished too.
    /// Ignores a ticket of another tracker.
    #[expect(clippy::needless_pass_by_value, reason = "a record is finished only once")]
    pub fn finish(&mut self, ticket: Ticket) {
        if ticket.tracker_id == self.id {
            self.window.finish(ticket.place);
            self.store_advance();
        }
    }

    fn store_advance(&mut self) {
        if let Some(position) = self.window.take_advance() {
            self.reader.control.store_position(self.reader.topic_partition(), position);
            self.safe_offset = Some(position.offset);
        }
    }

    /// Returns the offset before which all polled records are finished. None until the first record
    /// is finished.
    ///
    /// To commit it, call [`commit`](PartitionReader::commit) of the [reader](Self::reader), or
    /// rely on auto-commit. Unlike a number, these also notice that the partition has moved, or
    /// that its log was truncated.
    pub fn safe_offset(&self) -> Option<i64> {
        self.safe_offset
    }

    /// Returns the number of records from the oldest unfinished one on. They are redelivered after
    /// a crash. Do not poll while it is large.
    pub fn waiting(&self) -> usize {
        self.window.len()
    }

    /// Returns the reader, to commit and to wait for its revocation.
    pub fn reader(&self) -> &PartitionReader {
        &self.reader
    }
}
