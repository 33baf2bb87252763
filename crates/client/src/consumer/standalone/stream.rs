//! [`ConsumerStream`]: the records one by one.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use milena_core::consumer::ConsumerHandle;

use super::Consumer;
use crate::consumer::records::{ConsumerRecord, ConsumerRecords, Cursor};
use crate::error::Result;
use crate::process::Process;

/// The records of a [`Consumer`] as a `Stream`, made by [`Consumer::stream`].
///
/// The stream continues after an error, which concerns one partition.
#[derive(Debug)]
#[must_use = "a stream does nothing until it is polled"]
pub struct ConsumerStream<'a> {
    consumer: &'a mut Consumer,
    records: StreamedRecords,
}

impl<'a> ConsumerStream<'a> {
    pub(super) fn new(consumer: &'a mut Consumer) -> Self {
        Self {
            records: StreamedRecords::new(&consumer.control.handle, consumer.control.clock.process),
            consumer,
        }
    }

    /// Waits for the next record. None when the consumer was closed. If this future is dropped, no
    /// record is lost.
    ///
    /// # Errors
    /// Like [`Consumer::poll`].
    pub async fn next(&mut self) -> Option<Result<ConsumerRecord>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }
}

impl Stream for ConsumerStream<'_> {
    type Item = Result<ConsumerRecord>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            if let Some(record) = self.records.next() {
                return Poll::Ready(Some(record));
            }

            match ready!(self.consumer.poll_records(cx)) {
                Ok(Some(records)) => self.records.set(records),
                Ok(None) => return Poll::Ready(None),
                Err(error) => return Poll::Ready(Some(Err(error))),
            }
        }
    }
}

/// The records of a stream's last poll. The consumer's position moves with each one that is
/// returned.
#[derive(Debug)]
pub(crate) struct StreamedRecords {
    handle: ConsumerHandle,
    process: Process,
    current: Option<(ConsumerRecords, Cursor)>,
}

impl StreamedRecords {
    pub(crate) fn new(handle: &ConsumerHandle, process: Process) -> Self {
        if !process.is_forked() {
            handle.set_streaming(true);
        }
        Self { handle: handle.clone(), process, current: None }
    }

    pub(crate) fn set(&mut self, records: ConsumerRecords) {
        self.current = Some((records, Cursor::default()));
    }

    /// Returns the next record. None at the end, and after a seek, a pause or a revocation of the
    /// partition.
    pub(crate) fn next(&mut self) -> Option<Result<ConsumerRecord>> {
        if self.process.is_forked() {
            return None;
        }

        let (records, cursor) = self.current.as_mut()?;
        let next = cursor.next(records);
        let next_offset = match &next {
            Some(Ok(record)) => record.offset + 1,
            Some(Err(_)) => return next,
            None => records.next_offset,
        };

        // Advance at the end too, so that the position moves past trailing transaction markers.
        let is_still_current = records.origin.advance_stream(next_offset);
        if is_still_current && next.is_some() {
            return next;
        }
        self.current = None;
        None
    }
}

impl Drop for StreamedRecords {
    fn drop(&mut self) {
        if self.process.is_forked() {
            return;
        }
        self.handle.set_streaming(false);
    }
}
