//! [`Scheduler`]: the decisions of a processor, as a state machine without a clock and without futures.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use milena_core::cluster::TopicPartition;
use milena_core::consumer::processing::CircuitBreaker;
use milena_core::time::Instant;
use rand::SeedableRng;
use rand::rngs::SmallRng;

use super::dead_letter::DeadLetter;
use super::gauges::WorkCounts;
use super::handler::HandlerError;
use super::handler_timer::{BlockedTime, HandlerTimer};
use super::offset_window::Place;
use super::partition_work::{PartitionWork, PendingDeadLetter, WorkPhase};
use super::ready_queue::{CallKind, JobId, ReaderId, ReadyQueue};
use super::rules::{Backoff, Rules};
use super::task_pool::Slots;
use crate::consumer::records::{ConsumerRecord, ConsumerRecords, HandledPosition};
use crate::dependency::{CallEnd, WaitCause};
use crate::error::{Error, ErrorCode, ErrorKind, Result};

/// The pauses between the writes of a dead letter.
const DEAD_LETTER_RETRY: Backoff = Backoff::exponential(Duration::from_millis(100)).attempts(u32::MAX);
/// The pause before the last commit of a partition is sent again.
const COMMIT_BACKOFF: Duration = Duration::from_millis(100);
/// The longest backoff after an outage. The circuit breaker protects the dependency, so a longer backoff would only delay the recovery.
const OUTAGE_BACKOFF_MAX: Duration = Duration::from_secs(2);

/// A task in work. Its index is used again when it has completed, or after [`Action::Cancel`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TaskId(pub(super) usize);

/// The work for a record.
#[derive(Debug)]
pub(super) enum Task {
    Handle(ConsumerRecord),
    WriteDeadLetter(Box<DeadLetter>),
}

/// The result of a [`Task`].
#[derive(Debug)]
pub(super) enum TaskOutcome {
    Handled(Result<(), HandlerError>),
    Written(Result<()>),
}

/// What the caller must do, in this order.
#[derive(Debug)]
pub(super) enum Action {
    /// Poll the reader, and pass the records to [`Scheduler::add_records`].
    Poll(ReaderId),
    /// Drop the future of the task.
    Cancel(TaskId),
    /// Mark the records before the position as handled.
    Store(ReaderId, HandledPosition),
    /// Commit the stored positions of all partitions, and pass the result to [`Scheduler::complete_commit`].
    Commit,
    /// Commit one partition, and pass the result to [`Scheduler::complete_last_commit`]. The error of another partition must not affect it.
    CommitLast(ReaderId),
    /// Drop the reader.
    Release(ReaderId),
}

/// The records that are first in their lanes, and do not run.
#[derive(Debug)]
struct JobQueues {
    ready: ReadyQueue,
    /// The dead letters to write. They do not count against the concurrency limit. Otherwise a dead-letter topic without a leader would
    /// stop all keys.
    dead_letters: VecDeque<JobId>,
    /// Records in the backoff before a retry, with its end.
    delayed: BinaryHeap<Reverse<(Instant, JobId, TaskKind)>>,
}

impl JobQueues {
    fn remove_reader(&mut self, reader: ReaderId) {
        self.ready.reset_reader(reader);
        self.dead_letters.retain(|job| job.reader != reader);
        self.delayed.retain(|Reverse((_, job, _))| job.reader != reader);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum TaskKind {
    Handler(CallKind),
    DeadLetter,
}

#[derive(Clone, Copy, Debug)]
struct RunningTask {
    job: JobId,
    kind: TaskKind,
    /// None if the task has no timeout.
    timer: Option<HandlerTimer>,
}

#[derive(Debug)]
struct RunningTasks {
    slots: Slots<RunningTask>,
    blocked: BlockedTime,
    /// No handler times out before this.
    first_timeout_at: Instant,
}

/// The commits of all partitions. One is in flight at a time.
#[derive(Debug)]
struct CommitSchedule {
    is_in_flight: bool,
    due_at: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CommitFailure {
    Temporary,
    /// The partition has moved, its topic was deleted, or the consumer is closed.
    PartitionGone,
    Permanent,
}

impl CommitFailure {
    fn of(error: &Error) -> Self {
        match (error.kind(), error.code()) {
            (ErrorKind::UnknownTopic | ErrorKind::Closed, _) | (ErrorKind::CommitFailed, None) => {
                Self::PartitionGone
            }
            // These errors may concern only an earlier membership. If not, the member loses its partitions, or its poll fails.
            (ErrorKind::RebalanceInProgress | ErrorKind::CommitFailed | ErrorKind::Fenced, _)
            | (_, Some(ErrorCode::GROUP_ID_NOT_FOUND)) => Self::Temporary,
            _ if error.is_retriable() => Self::Temporary,
            _ => Self::Permanent,
        }
    }
}

/// Decides which record runs, what is committed, and when a partition is given up.
///
/// In each turn, the caller passes its events, starts all tasks of [`next_task`](Self::next_task), calls [`advance`](Self::advance), and
/// runs all actions of [`next_action`](Self::next_action). It must run the actions before it passes the result of a task.
#[derive(Debug)]
pub(super) struct Scheduler {
    rules: Rules,
    partitions: Slots<(TopicPartition, PartitionWork)>,
    queues: JobQueues,
    tasks: RunningTasks,
    commits: CommitSchedule,
    actions: VecDeque<Action>,
    /// The result of the run, from the start of its shutdown on.
    ending: Option<Result<()>>,
    breaker: CircuitBreaker,
    totals: WorkCounts,
    rng: SmallRng,
}

/// Events of the partitions and of the run.
impl Scheduler {
    pub(super) fn new(rules: Rules, seed: u64) -> Self {
        let due_at = rules.next_commit_at(Instant::ORIGIN);
        let concurrency = rules.concurrency;
        Self {
            rules,
            partitions: Slots::new(),
            queues: JobQueues {
                ready: ReadyQueue::new(concurrency),
                dead_letters: VecDeque::new(),
                delayed: BinaryHeap::new(),
            },
            tasks: RunningTasks {
                slots: Slots::new(),
                blocked: BlockedTime::new(concurrency),
                first_timeout_at: Instant::FAR_FUTURE,
            },
            commits: CommitSchedule { is_in_flight: false, due_at },
            actions: VecDeque::new(),
            ending: None,
            breaker: CircuitBreaker::default(),
            totals: WorkCounts::default(),
            rng: SmallRng::seed_from_u64(seed),
        }
    }

    fn work(&mut self, reader: ReaderId) -> Option<&mut PartitionWork> {
        self.partitions.get_mut(reader.0).map(|(_, work)| work)
    }

    pub(super) fn add_reader(&mut self, partition: TopicPartition) -> ReaderId {
        let phase = if self.ending.is_some() { WorkPhase::Done } else { WorkPhase::Reading };
        let reader =
            ReaderId(self.partitions.insert((partition, PartitionWork::new(self.rules.order, phase))));
        self.queues.ready.reset_reader(reader);
        reader
    }

    /// Whether the caller must poll this reader.
    pub(super) fn wants_records(&mut self, reader: ReaderId) -> bool {
        self.work(reader).is_some_and(|work| work.is_polling && work.phase == WorkPhase::Reading)
    }

    pub(super) fn add_records(&mut self, reader: ReaderId, records: ConsumerRecords, now: Instant) {
        let Some((_, work)) = self.partitions.get_mut(reader.0) else { return };
        // Commit immediately at the partition's first poll. The group may have no offset yet. After a crash, auto.offset.reset=latest would
        // otherwise skip these records.
        if work.window.end() == Place::default() {
            self.commits.due_at = now;
        }
        work.is_polling = false;
        work.window.set_polled(records);
    }

    /// Ends the run because a partition cannot be read. Its records before the error are finished, so that the commit shows its offset.
    pub(super) fn fail_reader(&mut self, reader: ReaderId, error: Error, now: Instant) {
        // The broker could not read its log, and the consumer fetches the same offset again.
        if error.kind() == ErrorKind::Corrupt
            && error.is_retriable()
            && let Some(work) = self.work(reader)
            && work.is_polling
        {
            tracing::warn!(%error, "a fetch failed: the processor waits for the next one");
            work.is_polling = false;
            return;
        }
        self.begin_drain(reader, |work| work.window.end(), now);
        self.stop(Err(error), now);
    }

    /// Notes that a rebalance waits for a partition.
    pub(super) fn revoke(&mut self, reader: ReaderId, now: Instant) {
        self.begin_drain(reader, |work| work.started_until, now);
        let Some((_, work)) = self.partitions.get_mut(reader.0) else { return };
        work.is_revoked = true;
        if let WorkPhase::Committing { deadline, .. } = &mut work.phase {
            *deadline = (now + self.rules.revoked_commit_timeout).min(*deadline);
        }
    }

    /// Notes that a partition may have another owner.
    pub(super) fn lose(&mut self, reader: ReaderId) {
        self.cancel_work(reader);
        if let Some(work) = self.work(reader) {
            (work.phase, work.is_revoked) = (WorkPhase::Done, true);
        }
    }

    /// Begins the shutdown. The run returns the first error.
    pub(super) fn stop(&mut self, result: Result<()>, now: Instant) {
        match (&self.ending, result) {
            (Some(Err(_)), Err(error)) => {
                tracing::warn!(%error, "another error occurred while the processor was stopping");
            }
            (Some(Err(_)), Ok(())) => {}
            (_, result) => self.ending = Some(result),
        }
        for index in 0..self.partitions.capacity() {
            self.begin_drain(ReaderId(index), |work| work.started_until, now);
        }
    }

    fn begin_drain(&mut self, reader: ReaderId, limit: fn(&PartitionWork) -> Place, now: Instant) {
        let Some((_, work)) = self.partitions.get_mut(reader.0) else { return };
        if work.phase == WorkPhase::Reading {
            work.phase = WorkPhase::Draining { limit: limit(work), deadline: now + self.rules.drain_timeout };
            let own = self.queues.delayed.iter().filter(|Reverse((_, job, _))| job.reader == reader);
            own.for_each(|Reverse((at, job, _))| work.note_delay(job.place, *at));
        }
    }

    fn cancel_work(&mut self, reader: ReaderId) {
        for index in 0..self.tasks.slots.capacity() {
            if self.tasks.slots.get_mut(index).is_some_and(|task| task.job.reader == reader) {
                self.end_task(TaskId(index));
                self.actions.push_back(Action::Cancel(TaskId(index)));
            }
        }
        self.queues.remove_reader(reader);
    }

    #[cfg(feature = "simulation")]
    pub(super) fn is_stopping(&self) -> bool {
        self.ending.is_some()
    }

    /// Returns the result of the run when all partitions are committed or given up.
    pub(super) fn result(&self) -> Option<Result<()>> {
        self.ending.clone().filter(|_| self.partitions.iter().all(|(_, work)| work.phase == WorkPhase::Done))
    }
}

/// Tasks.
impl Scheduler {
    /// Whether [`next_task`](Self::next_task) may have a task.
    pub(super) fn has_ready_jobs(&self, now: Instant) -> bool {
        !self.queues.dead_letters.is_empty()
            || (now >= self.breaker.next_call_at() && self.queues.ready.peek().is_some())
    }

    /// Returns the next task that the caller must start now.
    #[inline]
    pub(super) fn next_task(&mut self, now: Instant) -> Option<(TaskId, Task)> {
        while let Some(job) = self.queues.dead_letters.pop_front() {
            if let Some(started) = self.start_task(job, TaskKind::DeadLetter, now) {
                return Some(started);
            }
        }
        while now >= self.breaker.next_call_at() {
            let call = self.queues.ready.peek()?;
            let job = self.queues.ready.pop(call)?;
            if let Some(started) = self.start_task(job, TaskKind::Handler(call.kind), now) {
                self.breaker.note_call(now);
                return Some(started);
            }
        }
        None
    }

    /// Returns None if the drain of the partition leaves the record to the next owner.
    #[inline]
    fn start_task(&mut self, id: JobId, kind: TaskKind, now: Instant) -> Option<(TaskId, Task)> {
        let work = self.work(id.reader).filter(|work| work.may_start(id.place))?;
        let job = work.window.get_mut(id.place)?;
        let record = job.record.clone();
        let task = match &job.dead_letter {
            None => Task::Handle(record),
            Some(pending) => {
                let letter = DeadLetter { record, attempts: job.failures, message: pending.message.clone() };
                Task::WriteDeadLetter(Box::new(letter))
            }
        };
        work.running += 1;
        work.started_until = work.started_until.max(id.place.next());
        let mut running = RunningTask { job: id, kind, timer: None };
        if let TaskKind::Handler(call) = kind {
            self.queues.ready.take_slot(id.reader, call);
            self.totals.retries += u64::from(call != CallKind::First);
            if let Some(timeout) = self.rules.handler_timeout {
                running.timer = Some(HandlerTimer::start(now, &self.tasks.blocked));
                self.tasks.first_timeout_at = self.tasks.first_timeout_at.min(now + timeout);
            }
        }
        Some((TaskId(self.tasks.slots.insert(running)), task))
    }

    /// Notes when a task was polled, whether a call to a dependency has ended in that poll, and what it waits for afterwards.
    #[inline]
    pub(super) fn note_poll(
        &mut self,
        task: TaskId,
        poll: &Range<Instant>,
        call_end: Option<CallEnd>,
        waits_for: WaitCause,
    ) {
        let RunningTasks { slots, blocked, first_timeout_at } = &mut self.tasks;
        let Some(task) = slots.get_mut(task.0) else { return blocked.note_poll(poll) };
        if let Some(timeout) = self.rules.handler_timeout
            && let Some(timer) = &mut task.timer
        {
            timer.note_poll(poll, call_end, waits_for, blocked);
            *first_timeout_at = timer.timeout_at(timeout, blocked).min(*first_timeout_at);
        } else {
            blocked.note_poll(poll);
        }
    }

    #[inline]
    fn end_task(&mut self, task: TaskId) -> Option<RunningTask> {
        let task = self.tasks.slots.remove(task.0)?;
        if let TaskKind::Handler(call) = task.kind {
            self.queues.ready.free_slot(task.job.reader, call);
        }
        self.work(task.job.reader)?.running -= 1;
        Some(task)
    }

    #[inline]
    pub(super) fn complete_task(&mut self, task: TaskId, outcome: TaskOutcome, now: Instant) {
        let Some(RunningTask { job, .. }) = self.end_task(task) else {
            return;
        };
        let Some((_, work)) = self.partitions.get_mut(job.reader.0) else { return };
        match outcome {
            TaskOutcome::Handled(Ok(())) => {
                self.totals.successes += 1;
                self.breaker.note_success();
            }
            TaskOutcome::Written(Ok(())) => self.totals.dead_letters += 1,
            TaskOutcome::Handled(Err(error)) if error.is_unavailable() => {
                return self.handle_outage(job, &error, now);
            }
            TaskOutcome::Handled(Err(error)) => return self.handle_failure(job, &error, now),
            TaskOutcome::Written(Err(error)) => return self.handle_failed_write(job, error, now),
        }
        if let Some(place) = work.finish(job.place) {
            self.queues.ready.push_untried(JobId { place, ..job });
        }
    }

    #[cold]
    fn handle_outage(&mut self, id: JobId, error: &HandlerError, now: Instant) {
        let Some(job) = self.work(id.reader).and_then(|work| work.window.get_mut(id.place)) else { return };
        job.outages = job.outages.saturating_add(1);
        let outages = job.outages;
        self.breaker.note_outage(error, now);
        let pause =
            self.rules.retry.attempts(u32::MAX).pause_after(outages, &mut self.rng).unwrap_or_default();
        self.delay(id, TaskKind::Handler(CallKind::Retry), now + pause.min(OUTAGE_BACKOFF_MAX));
    }

    #[cold]
    fn handle_failure(&mut self, id: JobId, error: &HandlerError, now: Instant) {
        let Some((partition, work)) = self.partitions.get_mut(id.reader.0) else { return };
        let Some(job) = work.window.get_mut(id.place) else { return };
        // If this record hit an outage last time and has now got past it, the dependency is back. The failure of any other record proves
        // nothing, because it may fail before it makes a call.
        if std::mem::take(&mut job.outages) > 0 {
            self.breaker.note_success();
        }
        job.failures = job.failures.saturating_add(1);
        let (offset, attempts) = (job.record.offset, job.failures);
        let can_retry = !error.is_permanent() && !error.is_of_ended_producer();
        if let Some(pause) = self.rules.retry.pause_after(attempts, &mut self.rng).filter(|_| can_retry) {
            tracing::info!(%partition, offset, attempts, %error, "a handler failed: retrying in {pause:?}");
            return self.delay(id, TaskKind::Handler(CallKind::Retry), now + pause);
        }
        let reason = match &self.rules.dead_letter_topic {
            // If the dead letters have a producer of their own, the whole input would otherwise end up in their topic.
            _ if error.is_of_ended_producer() => "all other records would fail too",
            None => "the processor has no dead-letter topic",
            // A pattern can match the dead-letter topic. The record would then circle forever.
            Some(topic) if *topic == partition.topic => "it is already in the dead-letter topic",
            Some(topic) => {
                tracing::warn!(%partition, offset, attempts, %error, "sending a record to the dead-letter topic {topic}");
                job.dead_letter =
                    Some(Box::new(PendingDeadLetter { message: error.to_string(), failed_writes: 0 }));
                return self.queues.dead_letters.push_back(id);
            }
        };
        let text = format!(
            "the record at offset {offset} of {partition} failed on attempt {attempts}, and {reason}: {error}"
        );
        let error = Error::other(text).at(partition).at_offset(offset);
        self.give_up(id, error, now);
    }

    #[cold]
    fn handle_failed_write(&mut self, id: JobId, error: Error, now: Instant) {
        let Some((partition, work)) = self.partitions.get_mut(id.reader.0) else { return };
        let Some(job) = work.window.get_mut(id.place) else { return };
        let (offset, Some(pending)) = (job.record.offset, &mut job.dead_letter) else { return };
        pending.failed_writes = pending.failed_writes.saturating_add(1);
        let pause = DEAD_LETTER_RETRY.pause_after(pending.failed_writes, &mut self.rng);
        if let Some(pause) = pause.filter(|_| error.is_retriable()) {
            tracing::warn!(%partition, offset, %error, "a dead letter cannot be written: retrying in {pause:?}");
            return self.delay(id, TaskKind::DeadLetter, now + pause);
        }
        let topic = self.rules.dead_letter_topic.as_ref().map_or("", Arc::as_ref);
        let context = format!(
            "the record at offset {offset} of {partition} failed ({}), and cannot be written to the dead-letter topic `{topic}`",
            pending.message
        );
        let error = error.context(context).at(partition).at_offset(offset);
        self.give_up(id, error, now);
    }

    fn delay(&mut self, job: JobId, next: TaskKind, until: Instant) {
        self.queues.delayed.push(Reverse((until, job, next)));
        self.work(job.reader).into_iter().for_each(|work| work.note_delay(job.place, until));
    }

    /// Ends the run. The record stays unfinished, so the last commit stops at it.
    fn give_up(&mut self, job: JobId, error: Error, now: Instant) {
        self.stop(Err(error), now);
        self.work(job.reader).into_iter().for_each(|work| work.note_delay(job.place, Instant::FAR_FUTURE));
    }
}

/// Time, commits and actions.
impl Scheduler {
    /// Handles the time that has passed, and the effects of the last events.
    pub(super) fn advance(&mut self, now: Instant) {
        self.tasks.blocked.note_turn();
        self.time_out_handlers(now);
        while let Some(&Reverse((at, id, next))) = self.queues.delayed.peek()
            && at <= now
        {
            self.queues.delayed.pop();
            match next {
                TaskKind::Handler(_) => self.queues.ready.push_retry(id),
                TaskKind::DeadLetter => self.queues.dead_letters.push_back(id),
            }
        }
        let readers = (0..self.partitions.capacity()).map(ReaderId);
        readers.clone().for_each(|reader| self.admit(reader, now));
        for reader in readers {
            self.store_and_poll(reader);
            self.advance_release(reader, now);
        }
        if now >= self.commit_at() {
            self.commits.is_in_flight = true;
            self.commits.due_at = self.rules.next_commit_at(now);
            self.actions.push_back(Action::Commit);
        }
    }

    /// Returns the handlers whose time is over. The caller polls them once more before [`advance`](Self::advance): their results may be there.
    pub(super) fn overdue_tasks(&mut self, now: Instant) -> Vec<TaskId> {
        let RunningTasks { slots, blocked, first_timeout_at } = &mut self.tasks;
        let mut overdue = Vec::new();
        let Some(timeout) = self.rules.handler_timeout.filter(|_| now >= *first_timeout_at) else {
            return overdue;
        };
        for index in 0..slots.capacity() {
            let Some(RunningTask { timer: Some(timer), .. }) = slots.get_mut(index) else { continue };
            timer.check_silence(timeout, blocked, now);
            if now >= timer.timeout_at(timeout, blocked) {
                timer.grant_grace(timeout, blocked, now);
                overdue.push(TaskId(index));
            }
        }
        overdue
    }

    fn time_out_handlers(&mut self, now: Instant) {
        let Some(timeout) = self.rules.handler_timeout.filter(|_| now >= self.tasks.first_timeout_at) else {
            return;
        };
        self.tasks.first_timeout_at = Instant::FAR_FUTURE;
        for id in (0..self.tasks.slots.capacity()).map(TaskId) {
            let Some(RunningTask { timer: Some(timer), .. }) = self.tasks.slots.get_mut(id.0) else {
                continue;
            };
            let timeout_at = timer.timeout_at(timeout, &self.tasks.blocked);
            if now < timeout_at {
                self.tasks.first_timeout_at = self.tasks.first_timeout_at.min(timeout_at);
                continue;
            }
            self.actions.push_back(Action::Cancel(id));
            let error = timer.timeout_error(timeout);
            self.complete_task(id, TaskOutcome::Handled(Err(error)), now);
        }
    }

    /// Lets polled records wait for their handlers while the partition is below its bound.
    fn admit(&mut self, reader: ReaderId, now: Instant) {
        let Some((_, work)) = self.partitions.get_mut(reader.0) else { return };
        work.copy_old_records(now);
        while work.window.has_polled()
            && work.has_room(self.rules.waiting_limit)
            && work.phase == WorkPhase::Reading
        {
            match work.admit(now) {
                Ok(Some(place)) => self.queues.ready.push_untried(JobId { reader, place }),
                Ok(None) => {}
                Err(error) => return self.fail_reader(reader, error, now),
            }
        }
    }

    /// Stores the finished position, and then polls. The order matters: the poll may reveal that the partition has moved backwards, and
    /// storing the old position afterwards would skip the new records.
    fn store_and_poll(&mut self, reader: ReaderId) {
        let Some((_, work)) = self.partitions.get_mut(reader.0) else { return };
        self.actions.extend(work.window.take_advance().map(|position| Action::Store(reader, position)));
        let wants_records = !self.queues.ready.has_enough(reader)
            && work.phase == WorkPhase::Reading
            && work.has_room(self.rules.waiting_limit);
        if wants_records && !work.window.has_polled() && !std::mem::replace(&mut work.is_polling, true) {
            self.actions.push_back(Action::Poll(reader));
        }
    }

    fn advance_release(&mut self, reader: ReaderId, now: Instant) {
        let Some((partition, work)) = self.partitions.get_mut(reader.0) else { return };
        match work.phase {
            WorkPhase::Draining { limit, deadline }
                if now >= deadline || work.running == 0 && work.window.first() >= limit =>
            {
                if work.window.first() < work.started_until {
                    let offset = work.window.oldest().map(|job| job.record.offset);
                    let redelivered = work.window.first().count_until(work.started_until);
                    let finished = work.window.len() - work.unfinished;
                    tracing::warn!(%partition, offset, "the drain ended at an unfinished record: {redelivered} records will be \
                         redelivered, of which {finished} were already finished");
                }
                let Rules { commit_timeout, revoked_commit_timeout, .. } = self.rules;
                let deadline = now + if work.is_revoked { revoked_commit_timeout } else { commit_timeout };
                work.phase = WorkPhase::Committing { send_at: Instant::FAR_FUTURE, deadline };
                self.cancel_work(reader);
                self.actions.push_back(Action::CommitLast(reader));
            }
            WorkPhase::Committing { deadline, .. } if now >= deadline => {
                work.phase = WorkPhase::Done;
                let text = format!("the coordinator did not confirm the last commit of {partition} in time");
                let error = Error::new(ErrorKind::Timeout, text).at(partition);
                if work.is_revoked {
                    tracing::warn!(%error, "finished records may be redelivered");
                } else {
                    self.stop(Err(error), now);
                }
            }
            WorkPhase::Committing { send_at, deadline } if now >= send_at => {
                work.phase = WorkPhase::Committing { send_at: Instant::FAR_FUTURE, deadline };
                self.actions.push_back(Action::CommitLast(reader));
            }
            _ => {}
        }
        if self.work(reader).is_some_and(|work| work.phase == WorkPhase::Done && work.is_revoked) {
            self.partitions.remove(reader.0);
            self.actions.push_back(Action::Release(reader));
        }
    }

    fn commit_at(&self) -> Instant {
        let is_possible = !self.commits.is_in_flight
            && self.partitions.iter().any(|(_, work)| work.phase == WorkPhase::Reading);
        if is_possible { self.commits.due_at } else { Instant::FAR_FUTURE }
    }

    pub(super) fn complete_commit(&mut self, result: Result<()>, now: Instant) {
        self.commits.is_in_flight = false;
        if let Err(error) = result
            && CommitFailure::of(&error) == CommitFailure::Permanent
        {
            self.stop(Err(error), now);
        }
    }

    pub(super) fn complete_last_commit(&mut self, reader: ReaderId, result: Result<()>, now: Instant) {
        let Some(work) = self.work(reader) else { return };
        let WorkPhase::Committing { deadline, .. } = work.phase else { return };
        work.phase = WorkPhase::Done;
        let Err(error) = result else { return };
        match CommitFailure::of(&error) {
            CommitFailure::Temporary => {
                work.phase = WorkPhase::Committing { send_at: now + COMMIT_BACKOFF, deadline }
            }
            CommitFailure::PartitionGone => {
                tracing::warn!(%error, "the last commit of a partition failed");
            }
            CommitFailure::Permanent => self.stop(Err(error), now),
        }
    }

    pub(super) fn next_action(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    /// Returns when [`advance`](Self::advance) must be called at the latest.
    pub(super) fn next_timeout(&self, now: Instant) -> Instant {
        let deadlines = self.partitions.iter().filter_map(|(_, work)| match work.phase {
            WorkPhase::Draining { deadline, .. } => Some(deadline),
            WorkPhase::Committing { send_at, deadline } => Some(send_at.min(deadline)),
            WorkPhase::Reading | WorkPhase::Done => None,
        });
        let retry_at = self.queues.delayed.peek().map(|Reverse((at, ..))| *at);
        let probe_at = Some(self.breaker.next_call_at()).filter(|at| *at > now);
        deadlines
            .chain(retry_at)
            .chain(probe_at)
            .fold(self.tasks.first_timeout_at.min(self.commit_at()), Instant::min)
    }

    pub(super) fn is_breaker_open(&self) -> bool {
        self.breaker.is_open()
    }

    pub(super) fn counts(&self) -> WorkCounts {
        let mut counts = WorkCounts { in_work: self.queues.ready.running(), ..self.totals };
        for (_, work) in self.partitions.iter() {
            counts.unfinished += work.unfinished;
            counts.paused_partitions += usize::from(!work.has_room(self.rules.waiting_limit));
            let admitted_at = work.window.oldest().map(|job| job.admitted_at);
            counts.oldest_admitted_at = counts.oldest_admitted_at.into_iter().chain(admitted_at).min();
        }
        // Only a success closes the breaker. A member whose records have moved to another one has nothing to try, and is not unhealthy.
        counts.is_breaker_open = self.is_breaker_open() && counts.unfinished > 0;
        counts
    }
}
