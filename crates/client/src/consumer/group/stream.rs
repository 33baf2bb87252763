//! [`GroupStream`]: the records one by one.

use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_core::Stream;
use milena_core::consumer::group::GroupHandle;

use super::GroupConsumer;
use crate::consumer::records::{ConsumerRecord, ConsumerRecords};
use crate::consumer::standalone::StreamedRecords;
use crate::error::Result;

/// A running poll, which returns the consumer when it completes.
type PendingPoll<'a> = Pin<
    Box<dyn Future<Output = (&'a mut GroupConsumer, Result<Option<ConsumerRecords>>)> + Send + 'a>,
>;

enum StreamState<'a> {
    Reading(&'a mut GroupConsumer),
    Polling(PendingPoll<'a>),
    Ended,
}

/// The records of a [`GroupConsumer`] as a `Stream`, made by [`GroupConsumer::stream`].
///
/// **With each request for a record, the records before it count as handled.** So
/// `for_each_concurrent` and `buffered` would commit records whose work has not ended:
/// [`GroupConsumer::stream`] says what to do instead.
///
/// A [commit](super::GroupControl::commit) covers the records that the stream has returned. The
/// stream continues after an error.
#[must_use = "a stream does nothing until it is polled"]
pub struct GroupStream<'a> {
    state: StreamState<'a>,
    records: StreamedRecords,
    handle: GroupHandle,
}

impl<'a> GroupStream<'a> {
    pub(super) fn new(consumer: &'a mut GroupConsumer) -> Self {
        Self {
            records: StreamedRecords::new(
                consumer.control.handle.consumer(),
                consumer.control.clock.process,
            ),
            handle: consumer.control.handle.clone(),
            state: StreamState::Reading(consumer),
        }
    }

    /// Waits for the next record. None when the consumer was closed. If this future is dropped, no
    /// record is lost.
    ///
    /// # Errors
    /// Like [`GroupConsumer::poll`].
    pub async fn next(&mut self) -> Option<Result<ConsumerRecord>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }
}

impl fmt::Debug for GroupStream<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GroupStream").finish_non_exhaustive()
    }
}

impl Stream for GroupStream<'_> {
    type Item = Result<ConsumerRecord>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            if let Some(record) = self.records.next() {
                return Poll::Ready(Some(record));
            }

            let mut pending = match std::mem::replace(&mut self.state, StreamState::Ended) {
                StreamState::Polling(pending) => pending,
                StreamState::Reading(consumer) => Box::pin(async move {
                    let polled = consumer.poll().await;
                    (consumer, polled)
                }),
                StreamState::Ended => return Poll::Ready(None),
            };

            let Poll::Ready((consumer, polled)) = pending.as_mut().poll(cx) else {
                self.state = StreamState::Polling(pending);
                // A program can stop awaiting a stream without dropping it. The core must know that
                // this poll belongs to a stream, so that it can check max.poll.interval.ms.
                self.handle.note_waiting_stream(cx);
                return Poll::Pending;
            };

            let Some(records) = polled.transpose() else { return Poll::Ready(None) };
            self.state = StreamState::Reading(consumer);
            self.records.set(records?);
        }
    }
}
