//! [`Run`]: connects a [`Scheduler`] with the readers of a consumer, the handlers and the clock.

use std::future::poll_fn;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use milena_core::consumer::processing::ReaderId;
use milena_core::time::Instant;
use tokio::task::coop;

#[cfg(feature = "simulation")]
use super::observer::ProcessorEvent;
use super::readers::Readers;
use super::scheduler::{Action, Scheduler, Task, TaskId, TaskOutcome};
use super::task_pool::TaskPool;
use crate::error::Result;

/// A turn polls woken tasks, and then starts new ones. Each of the two phases is limited, so that it cannot starve the other or delay a
/// revocation.
const POLLS_MAX: usize = 120;
const POLL_TIME_MAX: Duration = Duration::from_millis(5);

/// `F` is the future of a task. If the run is dropped, its tasks end before its readers let other members begin.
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
    pub(super) async fn run(mut self, shutdown: impl Future, start: impl Fn(Task) -> F) -> Result<()> {
        let mut shutdown = pin!(Some(shutdown));
        poll_fn(|cx| {
            while let Some(event) = self.readers.next_event(cx, shutdown.as_mut()) {
                self.scheduler.handle_event(event, self.readers.now());
            }
            self.poll_turn(cx, &start)
        })
        .await
    }

    fn poll_turn(&mut self, cx: &mut Context<'_>, start: &impl Fn(Task) -> F) -> Poll<Result<()>> {
        let now = self.readers.now();
        while let Some(id) = self.readers.next_with_records(cx) {
            self.poll_records(id, now);
        }
        // The handlers of a lost partition must not be polled again.
        let mut has_more = self.run_actions(cx, now);
        has_more |= self.poll_woken_tasks(cx);
        let now = self.start_tasks(start);
        let now = self.poll_overdue_tasks(now);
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

    /// Returns whether the scheduler has got an event.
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
        let mut now = self.readers.now();
        let end_at = now + POLL_TIME_MAX;
        for _ in 0..POLLS_MAX {
            // After a freeze of the process, no task starts until the coordinator has confirmed the membership (behaviour consumer_98).
            if now >= end_at || !self.readers.control.handle.is_readable(now) {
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
        let now = self.readers.now();
        let call_end = self.tasks.take_call_end(task.0);
        self.scheduler.note_poll(task, &(began_at..now), call_end, self.tasks.wait_cause(task.0));
        if let Some(outcome) = outcome {
            self.scheduler.complete_task(task, outcome, now);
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
                Action::Cancel(task) => self.tasks.cancel(task.0),
                Action::Store(id, position) => self.readers.store(id, position),
                Action::Reader(action) => self.readers.run_action(cx, action),
            }
        }
        has_more
    }
}
