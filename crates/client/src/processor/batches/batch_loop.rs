//! [`BatchLoop`]: connects a [`Batcher`] with the readers of a consumer, the handler and the clock.

use std::future::poll_fn;
use std::ops::{ControlFlow, Range};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use milena_core::consumer::processing::{
    BatchAction, BatchCall, BatchOutcome, Batcher, CallLimits, PolledRecords, ReaderEvent,
};
use milena_core::time::Instant;

use super::Batch;
use crate::consumer::records::{ConsumerRecord, ConsumerRecords, Cursor, HandledPosition};
use crate::error::Result;
use crate::processor::dead_letter::DeadLetter;
use crate::processor::handler::{self, HandlerError};
use crate::processor::handler_timer::{BlockedTime, HandlerTimer};
use crate::processor::partition_work::size_of_record;
use crate::processor::readers::Readers;
use crate::processor::settings::HandlerSettings;
use crate::processor::task_pool::TaskPool;

/// The index of the only task in the pool of a call.
const TASK: usize = 0;
/// The write of a dead letter needs no limits, because the producer's own timeouts end it.
const NO_LIMITS: CallLimits =
    CallLimits { handler_timeout: None, max_poll_interval: Duration::MAX };

pub(super) struct BatchLoop<'a> {
    batcher: Batcher<PollCursor>,
    readers: Readers<'a>,
}

impl<'a> BatchLoop<'a> {
    pub(super) fn new(batcher: Batcher<PollCursor>, readers: Readers<'a>) -> Self {
        Self { batcher, readers }
    }

    /// Runs until all partitions are committed or given up, after `shutdown` or an error. If this
    /// future is dropped, the call ends before the readers let other members begin, because local
    /// variables are dropped before `self`.
    pub(super) async fn run<F: Future<Output = Result<(), HandlerError>>>(
        mut self,
        settings: &HandlerSettings,
        shutdown: impl Future,
        mut handler: impl FnMut(Batch) -> F,
    ) -> Result<()> {
        let mut shutdown = pin!(Some(shutdown));
        let limits = settings.call_limits(&self.readers.control);
        let group_id = self.readers.control.group_metadata().group_id;
        #[cfg(feature = "opentelemetry")]
        let spans = crate::processor::span::HandlerSpans::new(&self.readers.control);

        loop {
            let call = match poll_fn(|cx| self.poll_next_call(cx, shutdown.as_mut())).await {
                ControlFlow::Continue(call) => call,
                ControlFlow::Break(result) => return result,
            };

            self.readers.watch.begin_call(TASK, call.ranges().iter().cloned(), self.readers.now());
            let outcome = if let Some((record, attempts, message)) = call.dead_letter() {
                let letter =
                    DeadLetter { record: record.clone(), attempts, message: message.to_owned() };
                let write = async {
                    match settings.write_dead_letter(&letter, &group_id).await {
                        Ok(()) => BatchOutcome::Finished,
                        Err(error) => BatchOutcome::NotWritten(error),
                    }
                };
                self.run_call(write, NO_LIMITS, shutdown.as_mut()).await
            } else {
                let batch = Batch(Arc::clone(call.records()));
                let handled = async { handler::finish(handler::start(&mut handler, batch)).await };
                #[cfg(feature = "opentelemetry")]
                let handled = spans.start_batch(call.records()).around(handled);
                let handled = async {
                    match handled.await {
                        Ok(()) => BatchOutcome::Finished,
                        Err(error) => match error.find_bad_record(call.records()) {
                            Some(index) => BatchOutcome::BadRecord(index, error.to_string()),
                            None => BatchOutcome::Failed(error.origin(), error.to_string()),
                        },
                    }
                };
                self.run_call(handled, limits, shutdown.as_mut()).await
            };

            let now = self.readers.now();
            self.readers.watch.end_call(TASK, now);
            self.batcher.complete_call(call, outcome, now);

            // Yield once, and run the actions of the finished call first. With a backlog and a
            // handler that never waits, this loop would otherwise keep the thread from all other
            // tasks.
            let mut has_yielded = false;
            poll_fn(|cx| {
                if std::mem::replace(&mut has_yielded, true) {
                    return Poll::Ready(());
                }
                self.run_actions(cx);
                cx.waker().wake_by_ref();
                Poll::Pending
            })
            .await;
        }
    }

    /// Waits for the next call, or for the result of the run.
    fn poll_next_call(
        &mut self,
        cx: &mut Context<'_>,
        shutdown: Pin<&mut Option<impl Future>>,
    ) -> Poll<ControlFlow<Result<()>, BatchCall<ConsumerRecord>>> {
        self.turn(cx, shutdown);
        if let Some(result) = self.batcher.result() {
            return Poll::Ready(ControlFlow::Break(result));
        }

        let now = self.readers.now();
        let handle = &self.readers.control.handle;
        // After a freeze of the process, no call starts until the coordinator has confirmed the
        // membership (behaviour consumer_98).
        if handle.is_readable(now) {
            if let Some(call) = self.batcher.next_call(now) {
                self.readers.publish(self.batcher.counts());
                return Poll::Ready(ControlFlow::Continue(call));
            }
        } else if handle.poll_readable(cx, now).is_ready() {
            cx.waker().wake_by_ref();
        }

        self.readers.wake_at(cx, self.batcher.next_timeout(now));
        Poll::Pending
    }

    /// Runs a call until it ends, times out or is cancelled. Meanwhile, the next batch fills, and
    /// rebalances and commits continue.
    async fn run_call(
        &mut self,
        call: impl Future<Output = BatchOutcome>,
        limits: CallLimits,
        mut shutdown: Pin<&mut Option<impl Future>>,
    ) -> BatchOutcome {
        let mut pool = TaskPool::new();
        let mut blocked = BlockedTime::without_warnings();
        let mut began_at = self.readers.now();
        let mut timer = HandlerTimer::start(began_at, &blocked);
        if let Some(outcome) = pool.start(TASK, call) {
            return outcome;
        }

        let first_poll = began_at..self.readers.now();
        self.readers.watch.end_poll(TASK, pool.wait_cause(TASK), first_poll.end);
        timer.note_poll(&first_poll, pool.take_call_end(TASK), pool.wait_cause(TASK), &mut blocked);

        let outcome = poll_fn(|cx| {
            // The call must not be polled again once one of its partitions is lost.
            let must_cancel = self.turn(cx, shutdown.as_mut());
            if must_cancel {
                return Poll::Ready(BatchOutcome::Cancelled);
            }

            // Poll the call if it was woken. Also poll it once more at its timeout, because its
            // result may be ready.
            began_at = self.readers.now();
            let mut needs_poll = began_at >= timer.timeout_at(limits, &blocked);
            while pool.next_woken(cx).is_some() {
                needs_poll = true;
            }

            if needs_poll {
                timer.grant_grace(limits, &blocked, began_at);
                self.readers.watch.begin_poll(TASK, began_at);
                if let Some(outcome) = pool.poll(TASK) {
                    return Poll::Ready(outcome);
                }

                let poll = began_at..self.readers.now();
                self.readers.watch.end_poll(TASK, pool.wait_cause(TASK), poll.end);
                let call_end = pool.take_call_end(TASK);
                timer.note_poll(&poll, call_end, pool.wait_cause(TASK), &mut blocked);
                if poll.end >= timer.timeout_at(limits, &blocked) {
                    return Poll::Ready(timeout_outcome(&timer.timeout_error(limits)));
                }
            }

            let due_at =
                self.batcher.next_timeout(began_at).min(timer.timeout_at(limits, &blocked));
            self.readers.wake_at(cx, due_at);
            Poll::Pending
        })
        .await;

        pool.cancel(TASK);
        outcome
    }

    /// Passes the events and the records of the consumer to the batcher. Returns whether the
    /// running call must be cancelled.
    fn turn(&mut self, cx: &mut Context<'_>, mut shutdown: Pin<&mut Option<impl Future>>) -> bool {
        while let Some(event) = self.readers.next_event(cx, shutdown.as_mut()) {
            if let ReaderEvent::Assigned(id, _) = event {
                self.readers.poll_again(id);
            }
            self.batcher.handle_event(event, self.readers.now());
        }

        let now = self.readers.now();
        self.readers.watch.note_turn(now);
        if self.advance(cx, now) {
            return true;
        }

        // The readers take turns, with one poll each, so that a partition with a backlog does not
        // keep the others out of the batch.
        let mut has_polled = false;
        while self.batcher.wants_records()
            && let Some(id) = self.readers.next_with_records(cx)
        {
            if self.batcher.is_reading(id)
                && let Some(polled) = self.readers.poll_records(id)
            {
                self.readers.poll_again(id);
                let polled =
                    polled.map(|records| PollCursor { records, cursor: Cursor::default() });
                self.batcher.add_records(id, polled, now);
                self.run_actions(cx);
                has_polled = true;
            }
        }

        has_polled && self.advance(cx, now)
    }

    /// Returns whether the running call must be cancelled.
    fn advance(&mut self, cx: &Context<'_>, now: Instant) -> bool {
        self.batcher.advance(now);
        self.readers.publish(self.batcher.counts());
        self.run_actions(cx)
    }

    /// Returns whether the running call must be cancelled.
    fn run_actions(&mut self, cx: &Context<'_>) -> bool {
        while let Some(action) = self.batcher.next_action() {
            match action {
                BatchAction::Store(id, position) => self.readers.store(id, position),
                BatchAction::CancelCall => return true,
                BatchAction::Reader(action) => self.readers.run_action(cx, action),
            }
        }
        false
    }
}

/// Returns the outcome of a call that is dropped at its timeout.
fn timeout_outcome(error: &HandlerError) -> BatchOutcome {
    if error.is_unavailable() {
        BatchOutcome::DependencyTimedOut(error.to_string())
    } else {
        BatchOutcome::Failed(error.origin(), error.to_string())
    }
}

/// A poll, and how far it is decoded.
pub(super) struct PollCursor {
    records: ConsumerRecords,
    cursor: Cursor,
}

impl PolledRecords for PollCursor {
    type Record = ConsumerRecord;
    type Position = HandledPosition;

    fn offsets(&self) -> Range<i64> {
        self.records.from..self.records.next_offset
    }

    #[inline(always)]
    fn next_record(&mut self) -> Option<Result<ConsumerRecord>> {
        self.cursor.next(&self.records)
    }

    fn end_position(&self) -> HandledPosition {
        self.records.position_after()
    }

    fn position_after(record: &ConsumerRecord) -> HandledPosition {
        record.position_after()
    }

    fn offset_of(position: HandledPosition) -> i64 {
        position.offset
    }

    #[inline]
    fn size_of(record: &ConsumerRecord) -> usize {
        size_of_record(record)
    }
}
