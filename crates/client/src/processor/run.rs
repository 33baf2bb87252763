//! [`Run`]: connects a [`Scheduler`] with the readers of a consumer, the handlers and the clock.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use milena_core::cluster::TopicPartition;
use milena_core::consumer::processing::{OffsetRange, ReaderId};
use milena_core::time::Instant;
use tokio::task::coop;

#[cfg(feature = "simulation")]
use super::observer::ProcessorEvent;
use super::readers::Readers;
use super::scheduler::{Action, Scheduler, Task, TaskId, TaskOutcome};
use super::task_pool::TaskPool;
use crate::error::Result;

/// A turn polls woken tasks, and then starts new ones. Each of the two phases is limited, so that
/// it cannot starve the other or delay a revocation.
const POLLS_MAX: usize = 120;
const POLL_TIME_MAX: Duration = Duration::from_millis(5);

/// `F` is the future of a task. The order of the fields matters: if the run is dropped, its tasks
/// must end before its readers release the partitions to other members.
pub(super) struct Run<'a, F> {
    tasks: TaskPool<F>,
    readers: Readers<'a>,
    scheduler: Scheduler,
}

impl<'a, F: Future<Output = TaskOutcome>> Run<'a, F> {
    pub(super) fn new(scheduler: Scheduler, readers: Readers<'a>) -> Self {
        Self { tasks: TaskPool::new(), readers, scheduler }
    }

    /// Runs until all partitions are committed or given up, after `shutdown` or an error.
    pub(super) async fn run(
        mut self,
        shutdown: impl Future,
        mut start: impl FnMut(Task) -> F,
    ) -> Result<()> {
        let mut shutdown = pin!(Some(shutdown));
        poll_fn(|cx| self.poll_turn(cx, shutdown.as_mut(), &mut start)).await
    }

    fn poll_turn(
        &mut self,
        cx: &mut Context<'_>,
        mut shutdown: Pin<&mut Option<impl Future>>,
        start: &mut impl FnMut(Task) -> F,
    ) -> Poll<Result<()>> {
        self.handle_events(cx, shutdown.as_mut());
        let began_at = self.readers.now();
        self.readers.watch.note_turn(began_at);
        while let Some(id) = self.readers.next_with_records(cx) {
            self.poll_records(id, began_at);
        }

        // Run the actions before polling any task, because they cancel the handlers of lost
        // partitions, which must not be polled again.
        let mut has_more = self.run_actions(cx, began_at);
        has_more |= self.poll_woken_tasks(cx);
        has_more |= self.catch_up(cx, shutdown.as_mut(), began_at);
        self.start_tasks(start);
        has_more |= self.catch_up(cx, shutdown.as_mut(), began_at);

        let now = self.poll_overdue_tasks(self.readers.now());
        self.scheduler.advance(now);
        has_more |= self.run_actions(cx, now);
        self.readers.publish(self.scheduler.counts());
        if let Some(result) = self.scheduler.readers().result() {
            return Poll::Ready(result);
        }

        has_more |= self.scheduler.has_ready_jobs(now)
            && self.readers.control.handle.poll_readable(cx, now).is_ready();
        if has_more {
            cx.waker().wake_by_ref();
        } else {
            self.readers.wake_at(cx, self.scheduler.next_timeout(now));
        }
        Poll::Pending
    }

    fn handle_events(&mut self, cx: &mut Context<'_>, mut shutdown: Pin<&mut Option<impl Future>>) {
        while let Some(event) = self.readers.next_event(cx, shutdown.as_mut()) {
            self.scheduler.handle_event(event, self.readers.now());
        }
    }

    /// Looks at the consumer again if handlers have held up this turn. Returns whether the actions
    /// need another turn.
    ///
    /// A handler may have blocked the thread for so long that the member has left its group. The
    /// rest of the turn would then start and continue calls for partitions that already have
    /// another owner.
    fn catch_up(
        &mut self,
        cx: &mut Context<'_>,
        shutdown: Pin<&mut Option<impl Future>>,
        turn_began_at: Instant,
    ) -> bool {
        let now = self.readers.now();
        if now < turn_began_at + POLL_TIME_MAX {
            return false;
        }
        self.handle_events(cx, shutdown);
        self.run_actions(cx, now)
    }

    /// Polls a reader if the scheduler wants its records. Returns whether it had records or an
    /// error.
    fn poll_records(&mut self, id: ReaderId, now: Instant) -> bool {
        if !self.scheduler.wants_records(id) {
            return false;
        }
        match self.readers.poll_records(id) {
            Some(Ok(records)) => self.scheduler.add_records(id, records, now),
            Some(Err(error)) => self.scheduler.fail_reader(id, error, now),
            None => return false,
        }
        true
    }

    /// Returns whether more tasks may be woken.
    fn poll_woken_tasks(&mut self, cx: &Context<'_>) -> bool {
        let mut now = self.readers.now();
        let end_at = now + POLL_TIME_MAX;
        for _ in 0..POLLS_MAX {
            let Some(index) = self.tasks.next_woken(cx) else { return false };
            self.readers.watch.begin_poll(index, now);
            let outcome = self.tasks.poll(index);
            now = self.note_poll(TaskId(index), outcome, now);

            // When tokio's budget is used up, the next handlers could not work, and would lose
            // their places in the queue.
            if now >= end_at || !coop::has_budget_remaining() {
                break;
            }
        }
        true
    }

    fn start_tasks(&mut self, start: &mut impl FnMut(Task) -> F) {
        let mut now = self.readers.now();
        let end_at = now + POLL_TIME_MAX;
        for _ in 0..POLLS_MAX {
            // After a freeze of the process, no task starts until the coordinator has confirmed the
            // membership (behaviour consumer_98).
            if now >= end_at || !self.readers.control.handle.is_readable(now) {
                break;
            }
            let Some((id, task)) = self.scheduler.next_task(now) else { break };

            let record = task.record();
            let partition = TopicPartition::new(Arc::clone(&record.topic), record.partition);
            let range = OffsetRange { partition, first: record.offset, last: record.offset };
            self.readers.watch.begin_call(id.0, [range], now);

            let outcome = self.tasks.start(id.0, start(task));
            now = self.note_poll(id, outcome, now);
        }
    }

    /// Polls each handler whose time is over once more, because its result may be ready. Returns
    /// the time afterwards.
    fn poll_overdue_tasks(&mut self, mut now: Instant) -> Instant {
        for id in self.scheduler.overdue_tasks(now) {
            self.readers.watch.begin_poll(id.0, now);
            // This last poll must reach the handler's result even if tokio's budget is used up.
            let poll = coop::unconstrained(poll_fn(|_| Poll::Ready(self.tasks.poll(id.0))));
            let polled = pin!(poll).poll(&mut Context::from_waker(Waker::noop()));
            if let Poll::Ready(outcome) = polled {
                now = self.note_poll(id, outcome, now);
            }
        }

        now
    }

    /// Reports the poll of a task to the scheduler and to the watch. Returns the time after the
    /// poll.
    #[inline]
    fn note_poll(
        &mut self,
        task: TaskId,
        outcome: Option<TaskOutcome>,
        began_at: Instant,
    ) -> Instant {
        let now = self.readers.now();
        let call_end = self.tasks.take_call_end(task.0);
        let waits_for = self.tasks.wait_cause(task.0);
        self.scheduler.note_poll(task, &(began_at..now), call_end, waits_for);

        if let Some(outcome) = outcome {
            self.readers.watch.end_call(task.0, now);
            self.scheduler.complete_task(task, outcome, now);
        } else {
            self.readers.watch.end_poll(task.0, waits_for, now);
        }
        now
    }

    /// Returns whether the actions need another turn.
    fn run_actions(&mut self, cx: &Context<'_>, now: Instant) -> bool {
        #[cfg(feature = "simulation")]
        if self.scheduler.readers().is_stopping() {
            self.readers.observer.report(ProcessorEvent::Stopping);
        }

        let mut has_more = false;
        while let Some(action) = self.scheduler.next_action() {
            match action {
                Action::Poll(id) => has_more |= self.poll_records(id, now),
                Action::Cancel(task) => {
                    self.tasks.cancel(task.0);
                    self.readers.watch.end_call(task.0, now);
                }
                Action::Store(id, position) => self.readers.store(id, position),
                Action::Reader(action) => self.readers.run_action(cx, action),
            }
        }
        has_more
    }
}
