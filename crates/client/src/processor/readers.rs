//! [`Readers`]: the consumer's side of a run. It has the partition readers, the commits in flight,
//! the timer, the metrics and the watch.

use std::future::{pending, ready};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use milena_core::consumer::processing::{
    CallLimits, ProcessorWatch, ReaderAction, ReaderEvent, ReaderId, WorkCounts,
};
use milena_core::time::Instant;

#[cfg(feature = "simulation")]
use super::observer::{ProcessorEvent, ProcessorObserver};
use super::task_pool::WakeQueue;
use crate::consumer::group::{GroupControl, PartitionReader, Partitions};
use crate::consumer::records::{ConsumerRecords, HandledPosition};
use crate::error::Result;

type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;
type NextReader<'a> = BoxFuture<'a, (&'a mut Partitions, Result<Option<PartitionReader>>)>;

struct Reader {
    reader: PartitionReader,
    /// Waits for the revocation, and after that for the loss. None after both.
    next_change: Option<BoxFuture<'static, ()>>,
    is_revoked: bool,
    last_commit: Option<BoxFuture<'static, Result<()>>>,
}

/// Wakes the task of the run at `due_at`.
struct Timer {
    due_at: Instant,
    expired: BoxFuture<'static, ()>,
}

/// Dropping this releases the partitions to other members, so the handlers must be dropped first.
pub(super) struct Readers<'a> {
    pub(super) control: GroupControl,
    /// The loop reports each turn and each call to the watch. If the loop has not run for
    /// max.poll.interval.ms, the member leaves its group.
    pub(super) watch: Arc<ProcessorWatch>,
    /// The longest time for which the task may sleep.
    check_interval: Duration,
    next_reader: Option<NextReader<'a>>,
    readers: Vec<Option<Reader>>,
    /// The readers that may have a revocation, a loss or the result of their last commit.
    event_wakes: WakeQueue,
    /// The readers that may have records.
    record_wakes: WakeQueue,
    commit: Option<BoxFuture<'static, Result<()>>>,
    timer: Option<Timer>,
    counts: Arc<Mutex<WorkCounts>>,
    #[cfg(feature = "simulation")]
    pub(super) observer: ProcessorObserver,
}

/// Waits for the next reader, once `precondition` has succeeded.
fn next_reader<'a>(
    partitions: &'a mut Partitions,
    precondition: impl Future<Output = Result<()>> + Send + 'a,
) -> NextReader<'a> {
    Box::pin(async move {
        let next = match precondition.await {
            Ok(()) => partitions.next().await,
            Err(error) => Err(error),
        };
        (partitions, next)
    })
}

impl<'a> Readers<'a> {
    /// Begins a run. The consumer does not join its group before `start_check` has succeeded, and
    /// an error of that check ends the run.
    pub(super) fn new(
        partitions: &'a mut Partitions,
        limits: CallLimits,
        start_check: impl Future<Output = Result<()>> + Send + 'a,
    ) -> Self {
        let control = partitions.control();
        let counts = Arc::<Mutex<WorkCounts>>::default();
        let shared = Arc::clone(&counts);
        control.handle.consumer().client().metrics().set_extension(Box::new(
            move |metrics, labels, now| {
                shared.lock().unwrap_or_else(PoisonError::into_inner).add_to(metrics, labels, now);
            },
        ));

        let watch = Arc::clone(control.handle.processor_watch());
        watch.begin_run(limits, control.clock.now());
        Self {
            control,
            watch,
            check_interval: limits.check_interval(),
            next_reader: Some(next_reader(partitions, start_check)),
            readers: Vec::new(),
            event_wakes: WakeQueue::default(),
            record_wakes: WakeQueue::default(),
            commit: None,
            timer: None,
            counts,
            #[cfg(feature = "simulation")]
            observer: ProcessorObserver::default(),
        }
    }

    pub(super) fn now(&self) -> Instant {
        self.control.clock.now()
    }

    /// Returns the next event. If there is none, the next one wakes the task. `shutdown` is set to
    /// None when it has completed.
    pub(super) fn next_event(
        &mut self,
        cx: &mut Context<'_>,
        mut shutdown: Pin<&mut Option<impl Future>>,
    ) -> Option<ReaderEvent> {
        if shutdown.as_mut().as_pin_mut().is_some_and(|shutdown| shutdown.poll(cx).is_ready()) {
            shutdown.set(None);
            return Some(ReaderEvent::Stop(Ok(())));
        }

        if let Some(pending) = &mut self.next_reader
            && let Poll::Ready((partitions, next)) = pending.as_mut().poll(cx)
        {
            self.next_reader = None;
            let Ok(Some(reader)) = next else { return Some(ReaderEvent::Stop(next.map(drop))) };
            self.next_reader = Some(next_reader(partitions, ready(Ok(()))));
            return Some(self.insert(reader));
        }

        while let Some(index) = self.event_wakes.next(cx) {
            if let Some(event) = self.poll_reader(ReaderId(index)) {
                // The reader may have another event.
                self.event_wakes.waker(index).wake_by_ref();
                return Some(event);
            }
        }

        let Poll::Ready(result) = self.commit.as_mut()?.as_mut().poll(cx) else { return None };
        self.commit = None;
        Some(ReaderEvent::Committed(result))
    }

    fn poll_reader(&mut self, id: ReaderId) -> Option<ReaderEvent> {
        let own = self.readers.get_mut(id.0)?.as_mut()?;
        let mut cx = Context::from_waker(self.event_wakes.waker(id.0));

        let has_changed =
            own.next_change.as_mut().is_some_and(|change| change.as_mut().poll(&mut cx).is_ready());
        if has_changed {
            // The first change is the revocation, and the second one is the loss.
            if std::mem::replace(&mut own.is_revoked, true) {
                #[cfg(feature = "simulation")]
                self.observer.report(ProcessorEvent::Lost(own.reader.topic_partition()));
                own.next_change = None;
                return Some(ReaderEvent::Lost(id));
            }

            #[cfg(feature = "simulation")]
            self.observer.report(ProcessorEvent::Revoked(own.reader.topic_partition()));
            own.next_change = Some(Box::pin(own.reader.lost()));
            return Some(ReaderEvent::Revoked(id));
        }

        let Poll::Ready(result) = own.last_commit.as_mut()?.as_mut().poll(&mut cx) else {
            return None;
        };
        own.last_commit = None;
        Some(ReaderEvent::LastCommitted(id, result))
    }

    fn insert(&mut self, reader: PartitionReader) -> ReaderEvent {
        let partition = reader.topic_partition().clone();
        #[cfg(feature = "simulation")]
        self.observer.report(ProcessorEvent::Assigned(&partition));

        // Reuse the id of a released reader, if there is one.
        let free_index = self.readers.iter().position(Option::is_none);
        let id = ReaderId(free_index.unwrap_or(self.readers.len()));
        if free_index.is_none() {
            self.readers.push(None);
        }
        let next_change: BoxFuture<'static, ()> = Box::pin(reader.revoked());
        self.readers[id.0] = Some(Reader {
            reader,
            next_change: Some(next_change),
            is_revoked: false,
            last_commit: None,
        });

        self.event_wakes.waker(id.0).wake_by_ref();
        ReaderEvent::Assigned(id, partition)
    }

    /// Returns the reader that was first to be woken for its records. If there is none, the next
    /// one wakes the task.
    pub(super) fn next_with_records(&self, cx: &Context<'_>) -> Option<ReaderId> {
        self.record_wakes.next(cx).map(ReaderId)
    }

    /// Makes [`next_with_records`](Self::next_with_records) return this reader, after those that
    /// are woken already.
    pub(super) fn poll_again(&mut self, id: ReaderId) {
        self.record_wakes.waker(id.0).wake_by_ref();
    }

    /// Polls a reader. If it has no records now, [`next_with_records`](Self::next_with_records)
    /// returns it when it may have some.
    pub(super) fn poll_records(&mut self, id: ReaderId) -> Option<Result<ConsumerRecords>> {
        let own = self.readers.get_mut(id.0)?.as_mut()?;
        // The future is polled only once. Its waker stays registered with the partition after it is
        // dropped, so new records still wake this reader.
        match pin!(own.reader.poll()).poll(&mut Context::from_waker(self.record_wakes.waker(id.0)))
        {
            Poll::Ready(Ok(Some(records))) => {
                #[cfg(feature = "simulation")]
                let records = self.observer.report_poll(records);
                Some(Ok(records))
            }
            Poll::Ready(Err(error)) => Some(Err(error)),
            // `next_event` reports the revocation.
            Poll::Ready(Ok(None)) | Poll::Pending => None,
        }
    }

    /// Marks the records before the position as handled.
    pub(super) fn store(&self, id: ReaderId, position: HandledPosition) {
        if let Some(own) = &self.readers[id.0] {
            self.control.store_position(own.reader.topic_partition(), position);
        }
    }

    /// Carries out an action. A commit wakes the task, and is sent in its next turn.
    pub(super) fn run_action(&mut self, cx: &Context<'_>, action: ReaderAction) {
        let control = self.control.clone();
        match action {
            ReaderAction::Commit => {
                self.commit = Some(Box::pin(async move { control.commit().await }));
                cx.waker().wake_by_ref();
            }
            ReaderAction::CommitLast(id) => {
                let Some(own) = &mut self.readers[id.0] else { return };
                let partition = own.reader.topic_partition().clone();
                own.last_commit =
                    Some(Box::pin(async move { control.commit_partition(&partition).await }));
                self.event_wakes.waker(id.0).wake_by_ref();
            }
            ReaderAction::Release(id) => self.release(id),
        }
    }

    fn release(&mut self, id: ReaderId) {
        #[cfg(feature = "simulation")]
        if let Some(own) = &self.readers[id.0] {
            self.observer.report(ProcessorEvent::Released(own.reader.topic_partition()));
        }
        self.readers[id.0] = None;
    }

    pub(super) fn publish(&self, counts: WorkCounts) {
        *self.counts.lock().unwrap_or_else(PoisonError::into_inner) = counts;
    }

    /// Wakes the task at this time. It uses the timer of the consumer's thread, which works with
    /// any executor. A timer that is too early only costs a turn.
    ///
    /// The task is woken regularly even if nothing is due, because the driver could not otherwise
    /// tell an idle task from one that cannot run.
    pub(super) fn wake_at(&mut self, cx: &mut Context<'_>, due_at: Instant) {
        let due_at = due_at.min(self.now() + self.check_interval);
        let timer_due_at = self.timer.as_ref().map_or(Instant::FAR_FUTURE, |timer| timer.due_at);
        if due_at < timer_due_at {
            let client = self.control.handle.consumer().client().clone();
            let expired = async move { client.until(due_at, pending()).await.unwrap_or(()) };
            self.timer = Some(Timer { due_at, expired: Box::pin(expired) });
        }

        if let Some(timer) = &mut self.timer
            && timer.expired.as_mut().poll(cx).is_ready()
        {
            self.timer = None;
            cx.waker().wake_by_ref();
        }
    }
}

impl Drop for Readers<'_> {
    fn drop(&mut self) {
        self.next_reader = None;
        for index in 0..self.readers.len() {
            self.release(ReaderId(index));
        }

        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        *counts = counts.totals();
        drop(counts);

        if !self.control.clock.process.is_forked() {
            self.watch.end_run("the future of the run was dropped".to_owned(), self.now());
        }
    }
}
