//! [`Run`]: connects a [`Scheduler`] with the readers of a consumer, the handlers and the clock.

use std::future::{pending, poll_fn};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use milena_core::time::Instant;
use tokio::task::coop;

use super::gauges::WorkCounts;
#[cfg(feature = "simulation")]
use super::observer::{ProcessorEvent, ProcessorObserver};
use super::ready_queue::ReaderId;
use super::scheduler::{Action, Scheduler, Task, TaskId, TaskOutcome};
use super::task_pool::{TaskPool, WakeQueue};
use crate::consumer::group::{GroupControl, PartitionReader, Partitions};
use crate::error::Result;

/// A turn polls woken tasks, and then starts new ones. Each of the two phases is limited, so that it cannot starve the other or delay a
/// revocation.
const POLLS_MAX: usize = 120;
const POLL_TIME_MAX: Duration = Duration::from_millis(5);

type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

struct Reader {
    reader: PartitionReader,
    /// Waits for the revocation, and after that for the loss. None after both.
    next_change: Option<BoxFuture<()>>,
    is_revoked: bool,
    last_commit: Option<BoxFuture<Result<()>>>,
}

/// `F` is the future of a task. If the run is dropped, its tasks end before its readers let other members begin.
pub(super) struct Run<F> {
    tasks: TaskPool<F>,
    readers: Vec<Option<Reader>>,
    reader_wakes: WakeQueue,
    scheduler: Scheduler,
    control: GroupControl,
    commit: Option<BoxFuture<Result<()>>>,
    timer: Option<(Instant, BoxFuture<()>)>,
    counts: Arc<Mutex<WorkCounts>>,
    #[cfg(feature = "simulation")]
    pub(super) observer: ProcessorObserver,
}

impl<F> Drop for Run<F> {
    fn drop(&mut self) {
        #[cfg(feature = "simulation")]
        {
            self.tasks = TaskPool::new();
            for own in self.readers.iter().flatten() {
                self.observer.report(ProcessorEvent::Released(own.reader.topic_partition()));
            }
        }
        *self.counts.lock().unwrap_or_else(PoisonError::into_inner) = self.scheduler.counts().totals();
    }
}

impl<F: Future<Output = TaskOutcome>> Run<F> {
    pub(super) fn new(scheduler: Scheduler, control: GroupControl) -> Self {
        let counts = Arc::<Mutex<WorkCounts>>::default();
        let shared = Arc::clone(&counts);
        control.handle.consumer().client().metrics().set_extension(Box::new(move |metrics, labels, now| {
            shared.lock().unwrap_or_else(PoisonError::into_inner).add_to(metrics, labels, now);
        }));
        Self {
            tasks: TaskPool::new(),
            readers: Vec::new(),
            reader_wakes: WakeQueue::default(),
            scheduler,
            control,
            commit: None,
            timer: None,
            counts,
            #[cfg(feature = "simulation")]
            observer: ProcessorObserver::default(),
        }
    }

    /// Runs until all partitions are committed or given up, after `shutdown` or an error.
    pub(super) async fn run(
        mut self,
        partitions: &mut Partitions,
        shutdown: impl Future,
        start: impl Fn(Task) -> F,
    ) -> Result<()> {
        let mut shutdown = pin!(Some(shutdown));
        let mut takes_readers = true;
        loop {
            // While this call waits, the consumer counts as polling. So max.poll.interval.ms does not limit the handlers.
            let mut next = pin!(partitions.next());
            let step = poll_fn(|cx| {
                if shutdown.as_mut().as_pin_mut().is_some_and(|shutdown| shutdown.poll(cx).is_ready()) {
                    shutdown.set(None);
                    self.stop(Ok(()));
                }
                if takes_readers && let Poll::Ready(next) = next.as_mut().poll(cx) {
                    return Poll::Ready(Err(next));
                }
                self.poll_turn(cx, &start).map(Ok)
            });
            match step.await {
                Ok(result) => return result,
                Err(Ok(Some(reader))) => self.add_reader(reader),
                Err(ended) => {
                    takes_readers = false;
                    self.stop(ended.map(drop));
                }
            }
        }
    }

    fn stop(&mut self, result: Result<()>) {
        self.scheduler.stop(result, self.control.clock.now());
    }

    fn add_reader(&mut self, reader: PartitionReader) {
        #[cfg(feature = "simulation")]
        self.observer.report(ProcessorEvent::Assigned(reader.topic_partition()));
        let ReaderId(index) = self.scheduler.add_reader(reader.topic_partition().clone());
        self.readers.resize_with(self.readers.len().max(index + 1), || None);
        self.readers[index] = Some(Reader {
            next_change: Some(Box::pin(reader.revoked())),
            reader,
            is_revoked: false,
            last_commit: None,
        });
        self.reader_wakes.waker(index).wake_by_ref();
    }

    fn poll_turn(&mut self, cx: &mut Context<'_>, start: &impl Fn(Task) -> F) -> Poll<Result<()>> {
        let now = self.control.clock.now();
        while let Some(index) = self.reader_wakes.next(cx) {
            self.poll_ownership(ReaderId(index), now);
            self.poll_records(ReaderId(index), now);
            self.poll_last_commit(ReaderId(index), now);
        }
        if let Some(Poll::Ready(result)) = self.commit.as_mut().map(|commit| commit.as_mut().poll(cx)) {
            self.commit = None;
            self.scheduler.complete_commit(result, now);
        }
        // The handlers of a lost partition must not be polled again.
        let mut has_more = self.run_actions(now);
        has_more |= self.poll_woken_tasks(cx);
        let now = self.start_tasks(start);
        let now = self.poll_overdue_tasks(now);
        self.scheduler.advance(now);
        has_more |= self.run_actions(now);
        *self.counts.lock().unwrap_or_else(PoisonError::into_inner) = self.scheduler.counts();
        if let Some(result) = self.scheduler.result() {
            return Poll::Ready(result);
        }
        has_more |=
            self.scheduler.has_ready_jobs(now) && self.control.handle.poll_readable(cx, now).is_ready();
        if has_more || self.poll_timer(cx, now).is_ready() {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }

    fn poll_ownership(&mut self, id: ReaderId, now: Instant) {
        let Some(Some(own)) = self.readers.get_mut(id.0) else { return };
        let mut cx = Context::from_waker(self.reader_wakes.waker(id.0));
        while own.next_change.as_mut().is_some_and(|change| change.as_mut().poll(&mut cx).is_ready()) {
            if std::mem::replace(&mut own.is_revoked, true) {
                #[cfg(feature = "simulation")]
                self.observer.report(ProcessorEvent::Lost(own.reader.topic_partition()));
                own.next_change = None;
                self.scheduler.lose(id);
            } else {
                #[cfg(feature = "simulation")]
                self.observer.report(ProcessorEvent::Revoked(own.reader.topic_partition()));
                own.next_change = Some(Box::pin(own.reader.lost()));
                self.scheduler.revoke(id, now);
            }
        }
    }

    /// Returns whether the scheduler has got an event.
    fn poll_records(&mut self, id: ReaderId, now: Instant) -> bool {
        let Some(Some(own)) = self.readers.get_mut(id.0).filter(|_| self.scheduler.wants_records(id)) else {
            return false;
        };
        // The waker stays with the partition when this future is dropped.
        let polled = pin!(own.reader.poll()).poll(&mut Context::from_waker(self.reader_wakes.waker(id.0)));
        match polled {
            Poll::Ready(Ok(Some(records))) => {
                #[cfg(feature = "simulation")]
                let records = self.observer.report_poll(records);
                self.scheduler.add_records(id, records, now);
            }
            Poll::Ready(Err(error)) => self.scheduler.fail_reader(id, error, now),
            // `poll_ownership` gets the revocation.
            Poll::Ready(Ok(None)) | Poll::Pending => return false,
        }
        true
    }

    fn poll_last_commit(&mut self, id: ReaderId, now: Instant) {
        let Some(Some(own)) = self.readers.get_mut(id.0) else { return };
        let mut cx = Context::from_waker(self.reader_wakes.waker(id.0));
        if let Some(Poll::Ready(result)) =
            own.last_commit.as_mut().map(|commit| commit.as_mut().poll(&mut cx))
        {
            own.last_commit = None;
            self.scheduler.complete_last_commit(id, result, now);
        }
    }

    /// Returns whether more tasks may be woken.
    fn poll_woken_tasks(&mut self, cx: &Context<'_>) -> bool {
        let mut now = self.control.clock.now();
        let end_at = now + POLL_TIME_MAX;
        for _ in 0..POLLS_MAX {
            let Some(index) = self.tasks.next_woken(cx) else { return false };
            let outcome = self.tasks.poll(index);
            now = self.note_poll(TaskId(index), outcome, now);
            // When tokio's budget is used up, the next handlers could not work, and would lose their places in the queue.
            if now >= end_at || !coop::has_budget_remaining() {
                break;
            }
        }
        true
    }

    /// Returns the time afterwards.
    fn start_tasks(&mut self, start: &impl Fn(Task) -> F) -> Instant {
        let mut now = self.control.clock.now();
        let end_at = now + POLL_TIME_MAX;
        for _ in 0..POLLS_MAX {
            // After a freeze of the process, no task starts until the coordinator has confirmed the membership (behaviour consumer_98).
            if now >= end_at || !self.control.handle.is_readable(now) {
                break;
            }
            let Some((id, task)) = self.scheduler.next_task(now) else { break };
            let outcome = self.tasks.start(id.0, start(task));
            now = self.note_poll(id, outcome, now);
        }
        now
    }

    /// Returns the time afterwards.
    fn poll_overdue_tasks(&mut self, mut now: Instant) -> Instant {
        for id in self.scheduler.overdue_tasks(now) {
            let poll = coop::unconstrained(poll_fn(|_| Poll::Ready(self.tasks.poll(id.0))));
            let polled = pin!(poll).poll(&mut Context::from_waker(Waker::noop()));
            if let Poll::Ready(outcome) = polled {
                now = self.note_poll(id, outcome, now);
            }
        }
        now
    }

    /// Returns the time after the poll of a task.
    #[inline]
    fn note_poll(&mut self, task: TaskId, outcome: Option<TaskOutcome>, began_at: Instant) -> Instant {
        let now = self.control.clock.now();
        let call_end = self.tasks.take_call_end(task.0);
        self.scheduler.note_poll(task, &(began_at..now), call_end, self.tasks.wait_cause(task.0));
        if let Some(outcome) = outcome {
            self.scheduler.complete_task(task, outcome, now);
        }
        now
    }

    /// Returns whether the actions need another turn.
    fn run_actions(&mut self, now: Instant) -> bool {
        #[cfg(feature = "simulation")]
        if self.scheduler.is_stopping() {
            self.observer.report(ProcessorEvent::Stopping);
        }
        let mut has_more = false;
        while let Some(action) = self.scheduler.next_action() {
            match action {
                Action::Poll(id) => has_more |= self.poll_records(id, now),
                Action::Cancel(task) => self.tasks.cancel(task.0),
                Action::Store(id, position) => {
                    if let Some(own) = &self.readers[id.0] {
                        self.control.store_position(own.reader.topic_partition(), position);
                    }
                }
                Action::Commit => {
                    let control = self.control.clone();
                    self.commit = Some(Box::pin(async move { control.commit().await }));
                    has_more = true;
                }
                Action::CommitLast(id) => {
                    if let Some(own) = &mut self.readers[id.0] {
                        let (control, partition) =
                            (self.control.clone(), own.reader.topic_partition().clone());
                        own.last_commit =
                            Some(Box::pin(async move { control.commit_partition(&partition).await }));
                        self.reader_wakes.waker(id.0).wake_by_ref();
                    }
                }
                Action::Release(id) => {
                    #[cfg(feature = "simulation")]
                    if let Some(own) = &self.readers[id.0] {
                        self.observer.report(ProcessorEvent::Released(own.reader.topic_partition()));
                    }
                    self.readers[id.0] = None;
                }
            }
        }
        has_more
    }

    /// Uses the timer of the consumer's thread, which works with any executor. A timer that is too early only costs a turn.
    fn poll_timer(&mut self, cx: &mut Context<'_>, now: Instant) -> Poll<()> {
        let due_at = self.scheduler.next_timeout(now);
        if due_at < self.timer.as_ref().map_or(Instant::FAR_FUTURE, |(at, _)| *at) {
            let client = self.control.handle.consumer().client().clone();
            let timer = async move { client.until(due_at, pending()).await.unwrap_or(()) };
            self.timer = Some((due_at, Box::pin(timer)));
        }
        let is_due = self.timer.take_if(|(_, timer)| timer.as_mut().poll(cx).is_ready()).is_some();
        if is_due { Poll::Ready(()) } else { Poll::Pending }
    }
}
