//! [`Reading`]: the loop of all programs. It polls, handles the records, and commits them.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use milena::consumer::{ConsumerStream, GroupControl, GroupStream, PartitionReader, StartAt};
use milena::{Consumer, ConsumerRecord, ConsumerRecords, Error, ErrorKind, GroupConsumer, Result};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::memory;
use super::operator::Control;
use super::program::{Polled, Program, error_partition, partition_of};
use crate::history::{EventId, NO_PARTITION, Partition, Release, Step};
use crate::plan::{CommitStyle, ReadStyle, UsagePattern, ms};
use crate::process;
use crate::sim::Phase;

/// A program without auto-commit commits when it has had no records for this time.
const IDLE_TIMEOUT: Duration = Duration::from_millis(700);
/// The pause after an error of a poll.
pub(super) const ERROR_BACKOFF: Duration = Duration::from_millis(200);
/// How many records may wait for the worker.
const WORKER_QUEUE: usize = 30;

/// What the machine asks of the program between two polls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Stop,
    /// Like `Stop`, but in a healthy cluster, so the consumer must manage to commit and leave.
    StopWithoutFaults,
    Resubscribe,
    LookUp,
}

/// Why the loop has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LoopEnd {
    /// All polled records are handled, or wait for the worker.
    Ordered(Order),
    /// The program drops its stream, and makes a new one.
    NewStream,
    /// The poll has returned None.
    NoMoreRecords,
    /// A handler has failed, or the error of a poll was fatal.
    Failed,
}

/// Where records come from.
pub(super) enum Source<'a> {
    Consumer(&'a mut Consumer),
    ConsumerStream(ConsumerStream<'a>),
    Member(&'a mut GroupConsumer),
    MemberStream(GroupStream<'a>),
    Reader(&'a mut PartitionReader),
}

impl Source<'_> {
    pub(super) async fn next(&mut self) -> Option<Vec<Result<ConsumerRecord>>> {
        let all = |polled: Result<Option<ConsumerRecords>>| match polled {
            Ok(records) => records.map(|records| records.iter().collect()),
            Err(error) => Some(vec![Err(error)]),
        };
        match self {
            Self::Consumer(consumer) => all(consumer.poll().await),
            Self::Member(consumer) => all(consumer.poll().await),
            Self::Reader(reader) => all(reader.poll().await),
            Self::ConsumerStream(stream) => stream.next().await.map(|record| vec![record]),
            Self::MemberStream(stream) => stream.next().await.map(|record| vec![record]),
        }
    }

    fn reader(&self) -> Option<&PartitionReader> {
        if let Self::Reader(reader) = self { Some(reader) } else { None }
    }
}

#[derive(Clone)]
pub(super) struct Reading {
    pub(super) program: Arc<Program>,
    pub(super) control: Control,
    worker: Option<mpsc::Sender<Polled>>,
    /// An early record of each partition. It outlasts its assignment.
    kept: Arc<Mutex<BTreeMap<Partition, Polled>>>,
}

impl Reading {
    /// Starts the other tasks of the program.
    pub(super) fn start(program: &Arc<Program>, control: Control) -> Self {
        process::spawn(control.clone().operate(Arc::clone(program)));
        process::spawn(memory::watch(Arc::clone(program)));
        let mut reading =
            Self { program: Arc::clone(program), control, worker: None, kept: Arc::default() };
        if program.plan.has_worker {
            let (worker, queue) = mpsc::channel(WORKER_QUEUE);
            process::spawn(reading.clone().run_worker(queue));
            reading.worker = Some(worker);
        }
        reading
    }

    pub(super) fn group(&self) -> Option<&GroupControl> {
        if let Control::Member(control) = &self.control { Some(control) } else { None }
    }

    /// Reads until an order comes, or something ends the loop.
    pub(super) async fn run(
        &self,
        mut source: Source<'_>,
        mut orders: Option<&mut mpsc::UnboundedReceiver<Order>>,
    ) -> LoopEnd {
        let program = &self.program;
        loop {
            if program.follows(UsagePattern::CallsInBursts, 8) {
                let owned = program.owned();
                let index = program.rng().index(owned.len());
                owned
                    .get(index)
                    .into_iter()
                    .for_each(|partition| self.control.call_in_burst(program, *partition));
            }
            let has_timeout = program.follows(UsagePattern::DropsFutures, 1);
            let commits_when_idle = self.worker.is_none() && self.must_commit();
            let polled = tokio::select! {
                biased;
                order = next_order(&mut orders, self.worker.as_ref()) => {
                    return order.map_or(LoopEnd::Failed, LoopEnd::Ordered);
                }
                polled = source.next() => polled,
                () = sleep(ms(1) + program.up_to(ms(200))), if has_timeout => {
                    match program.plan.style {
                        ReadStyle::Stream if program.rng().one_in(4) => return LoopEnd::NewStream,
                        _ => continue,
                    }
                }
                () = sleep(IDLE_TIMEOUT), if commits_when_idle => {
                    if program.sim.phase() != Phase::Running {
                        self.commit(source.reader()).await;
                    }
                    continue;
                }
            };
            let Some(polled) = polled else { return LoopEnd::NoMoreRecords };
            let _collected = memory::CollectedPoll::new(program, &polled);
            let polled: Vec<_> = polled
                .into_iter()
                .map(|record| record.map(|record| program.receive(record)))
                .collect();
            let mut last = None;
            for record in polled {
                let goes_on = match (record, &self.worker) {
                    (Ok(record), Some(worker)) => worker.send(record).await.is_ok(),
                    (Ok(record), None) => self.handle(last.insert(record)).await,
                    (Err(error), _) => self.handle_error(&error).await,
                };
                if !goes_on {
                    return LoopEnd::Failed;
                }
            }
            if let Some((record, _)) = last
                && !self.commit_after(&record, source.reader()).await
                && program.follows(UsagePattern::Fails, 1)
            {
                return LoopEnd::Failed;
            }
        }
    }

    async fn run_worker(self, mut queue: mpsc::Receiver<Polled>) {
        loop {
            match timeout(IDLE_TIMEOUT, queue.recv()).await {
                Ok(Some(record)) if self.handle(&record).await => {
                    self.commit_after(&record.0, None).await;
                }
                Ok(_) => return,
                Err(_) if self.must_commit() && self.program.sim.phase() != Phase::Running => {
                    self.commit(None).await;
                }
                Err(_) => {}
            }
        }
    }

    /// Returns whether the work has succeeded.
    async fn handle(&self, polled: &Polled) -> bool {
        if !self.program.work().await {
            self.program.sim.visit("a consumer's handler failed");
            return false;
        }
        self.program.finish(polled);
        if let Some(control) = self.group().filter(|_| self.stores_offsets()) {
            control.store(&polled.0).expect("the program stores offsets");
        }
        true
    }

    /// Follows the table of errors in docs/consume.md. Returns whether the program polls again.
    pub(super) async fn handle_error(&self, error: &Error) -> bool {
        let stops = [
            ErrorKind::OffsetOutOfRange,
            ErrorKind::LogTruncated,
            ErrorKind::Corrupt,
            ErrorKind::UnknownTopic,
        ];
        if error.kind() == ErrorKind::Other {
            self.program.listener.lock().has_unseen_error = false;
        } else if !is_without_partitions(error) {
            self.program.note_error(error);
        }
        if let Some(partition) = error_partition(error).filter(|_| stops.contains(&error.kind())) {
            let diverges_at = error.offset().filter(|_| error.kind() == ErrorKind::LogTruncated);
            self.control.seek(
                &self.program,
                partition,
                diverges_at.map_or(StartAt::Beginning, StartAt::Offset),
            );
            return true;
        }
        sleep(ERROR_BACKOFF).await;
        !error.is_fatal()
    }

    fn stores_offsets(&self) -> bool {
        self.program.with_state(|state| state.stores_offsets())
    }

    pub(super) fn must_commit(&self) -> bool {
        self.program.with_state(|state| {
            !state.has_auto_commit() && state.owned.values().any(|owned| owned.is_uncommitted)
        })
    }

    /// Commits in the program's style, after the work on a poll's last record. Returns false if a
    /// commit has failed.
    async fn commit_after(&self, last: &ConsumerRecord, reader: Option<&PartitionReader>) -> bool {
        let (program, Some(control)) = (&self.program, self.group()) else { return true };
        let partition = partition_of(&last.topic, last.partition);
        self.use_kept_record(control, partition, last).await;
        // A commit of each record would be too slow to catch up.
        let is_single = program.plan.style == ReadStyle::Stream || program.plan.has_worker;
        if control.lag(&super::program::public(partition)) > Some(10)
            && !program.rng().one_in(if is_single { 10 } else { 3 })
        {
            return true;
        }
        match program.plan.commits {
            CommitStyle::Automatic | CommitStyle::WhenRevoked => true,
            CommitStyle::Sync => self.commit(reader).await,
            CommitStyle::Async => {
                drop(control.commit_async());
                true
            }
            CommitStyle::Record => {
                confirm(program, Some(partition), control.commit_record(last)).await
            }
        }
    }

    /// Commits or stores a record of an earlier assignment. That must have no effect.
    async fn use_kept_record(
        &self,
        control: &GroupControl,
        partition: Partition,
        last: &ConsumerRecord,
    ) {
        let program = &self.program;
        if !program.follows(UsagePattern::KeepsRecords, 2) {
            return;
        }
        let fresh = (last.clone(), program.next_event());
        let Some((old, kept_at)) = self.kept.lock().insert(partition, fresh) else { return };
        if is_outdated(program, partition, kept_at) {
            program.sim.visit("a record of an earlier assignment was committed");
            if self.stores_offsets() {
                control.store(&old).expect("the program stores offsets");
            }
            let _refused = program
                .within("commit_record", program.api_timeout(), control.commit_record(&old))
                .await;
        }
    }

    /// Commits all handled records, of one reader or of the whole consumer. Returns whether that
    /// has succeeded.
    pub(super) async fn commit(&self, reader: Option<&PartitionReader>) -> bool {
        match (reader, self.group()) {
            (Some(reader), _) => {
                let of = reader.topic_partition();
                confirm(&self.program, Some(partition_of(&of.topic, of.partition)), reader.commit())
                    .await
            }
            (None, Some(control)) => confirm(&self.program, None, control.commit()).await,
            (None, None) => true,
        }
    }
}

/// The next order. None if the worker has failed.
async fn next_order(
    orders: &mut Option<&mut mpsc::UnboundedReceiver<Order>>,
    worker: Option<&mpsc::Sender<Polled>>,
) -> Option<Order> {
    let Some(orders) = orders else { return pending().await };
    let Some(worker) = worker else { return orders.recv().await };
    tokio::select! {
        biased;
        () = worker.closed() => None,
        order = orders.recv() => order,
    }
}

/// The error of a standalone consumer whose partitions have all failed. The errors of these
/// partitions come before it.
fn is_without_partitions(error: &Error) -> bool {
    error.kind() == ErrorKind::Refused && error.code().is_none() && error.partition().is_none()
}

/// Whether the partition was revoked or lost since an event.
fn is_outdated(program: &Program, partition: Partition, since: EventId) -> bool {
    program.sim.history().consumers.events[since..].iter().any(|event| {
        (event.consumer, event.partition) == (program.id, partition)
            && matches!(event.step, Step::Released(Release::Revoked | Release::Lost))
    })
}

/// Awaits a commit of the handled records of one partition, or of all. Records what its success
/// means, and returns whether it has succeeded.
pub(super) async fn confirm(
    program: &Program,
    of: Option<Partition>,
    commit: impl Future<Output = Result<()>>,
) -> bool {
    let listener = *program.listener.lock();
    if listener.is_running || listener.has_unseen_error {
        program.sim.visit(if listener.has_unseen_error {
            "a commit came after a failed callback"
        } else {
            "a commit came during a callback"
        });
        match program.within("commit during a callback", Duration::ZERO, commit).await {
            Ok(()) => {
                program.report(&format!(
                    "overtaken callback: a commit has succeeded despite {listener:?}"
                ));
            }
            Err(error) => program.sim.ignore_error(&error),
        }
        return false;
    }
    let called = program.next_event();
    let covered: Vec<_> = program.with_state(|state| {
        let owned =
            state.owned.iter().filter(|(partition, _)| of.is_none_or(|of| of == **partition));
        owned.filter_map(|(partition, owned)| Some((*partition, owned.handled?))).collect()
    });
    let patience = if program.follows(UsagePattern::DropsFutures, 4) {
        program.up_to(ms(20))
    } else {
        Duration::MAX
    };
    match timeout(patience, program.within("commit", program.api_timeout(), commit)).await {
        Ok(Ok(())) => {
            for (partition, offset) in covered {
                program.record(partition, Step::Confirmed { called, offset });
            }
            return true;
        }
        Ok(Err(error)) => {
            program.sim.visit("a commit failed");
            program.record(NO_PARTITION, Step::CommitFailed((&error).into()));
        }
        Err(_) => program.sim.visit("a commit was dropped"),
    }
    false
}
