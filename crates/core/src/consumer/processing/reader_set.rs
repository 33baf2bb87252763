//! [`ReaderSet`]: decides when the partitions of a run are committed and given up, and when the run
//! ends.

use std::time::Duration;

use milena_protocol::ErrorCode;

use crate::cluster::TopicPartition;
use crate::error::{Error, ErrorKind, Result};
use crate::time::Instant;

/// The pause before the last commit of a partition is sent again.
const COMMIT_BACKOFF: Duration = Duration::from_millis(100);
/// The shortest commit interval. With an interval of 0, commits without offsets would follow each
/// other without a pause.
const COMMIT_INTERVAL_MIN: Duration = Duration::from_millis(10);

/// A partition with a reader. Its index is used again after the reader is released.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReaderId(pub usize);

/// The times for drains and commits.
#[derive(Clone, Copy, Debug)]
pub struct CommitRules {
    /// How long a revocation or a shutdown waits for the work on a partition.
    pub drain_timeout: Duration,
    /// How long a drained partition waits for its commit in a shutdown.
    pub commit_timeout: Duration,
    /// How long it waits during a rebalance.
    pub revoked_commit_timeout: Duration,
    /// The time between regular commits. None if the consumer commits automatically.
    pub commit_interval: Option<Duration>,
}

impl CommitRules {
    fn next_commit_at(self, now: Instant) -> Instant {
        match self.commit_interval {
            Some(interval) => now + interval.max(COMMIT_INTERVAL_MIN),
            None => Instant::FAR_FUTURE,
        }
    }
}

/// Something that has happened to the consumer.
#[derive(Debug)]
pub enum ReaderEvent {
    /// A partition has a new reader, with an id that is not in use.
    Assigned(ReaderId, TopicPartition),
    /// A rebalance waits for the partition.
    Revoked(ReaderId),
    /// The partition may have another owner.
    Lost(ReaderId),
    /// The result of [`ReaderAction::Commit`].
    Committed(Result<()>),
    /// The result of [`ReaderAction::CommitLast`].
    LastCommitted(ReaderId, Result<()>),
    /// The program asks for the shutdown, or the consumer is closed or has failed.
    Stop(Result<()>),
}

/// Something that the caller must do with the consumer.
#[derive(Clone, Copy, Debug)]
pub enum ReaderAction {
    /// Commit the stored positions of all partitions.
    Commit,
    /// Commit only this partition, so that the error of another one cannot affect it.
    CommitLast(ReaderId),
    /// Drop the reader.
    Release(ReaderId),
}

/// The progress of a partition towards its release. A phase with a `deadline` ends then at the
/// latest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReaderPhase {
    Reading,
    Draining {
        deadline: Instant,
    },
    /// The work has ended. The last commit is sent at `send_at`, which is in the far future while a
    /// commit is in flight.
    Committing {
        send_at: Instant,
        deadline: Instant,
    },
    /// The reader is dropped when the partition is revoked, or when the run ends. If it were
    /// dropped earlier, the partition would get a new reader.
    Done,
}

/// A partition with a reader. It is read, then drained, then committed, and then released. A lost
/// one is released at once.
#[derive(Debug)]
pub struct ReaderState<W> {
    /// The partition.
    pub partition: TopicPartition,
    /// The state of the partition's records. It belongs to the owner of the [`ReaderSet`], such as
    /// the batcher.
    pub work: W,
    phase: ReaderPhase,
    is_revoked: bool,
}

impl<W> ReaderState<W> {
    /// Whether new records may enter.
    pub fn is_reading(&self) -> bool {
        self.phase == ReaderPhase::Reading
    }

    /// Returns the time by which the owner must call [`ReaderSet::end_drain`], if the partition is
    /// being drained.
    pub fn drain_deadline(&self) -> Option<Instant> {
        if let ReaderPhase::Draining { deadline } = self.phase { Some(deadline) } else { None }
    }
}

/// The readers of a run, with its regular commits and its result.
#[derive(Debug)]
pub struct ReaderSet<W> {
    rules: CommitRules,
    readers: Vec<Option<ReaderState<W>>>,
    is_commit_in_flight: bool,
    commit_due_at: Instant,
    /// The result of the run, from the start of its shutdown on.
    ending: Option<Result<()>>,
}

impl<W> ReaderSet<W> {
    /// Creates a set without readers.
    pub fn new(rules: CommitRules) -> Self {
        let commit_due_at = rules.next_commit_at(Instant::ORIGIN);
        Self { rules, readers: Vec::new(), is_commit_in_flight: false, commit_due_at, ending: None }
    }

    /// Returns a reader, unless it was released.
    pub fn get_mut(&mut self, id: ReaderId) -> Option<&mut ReaderState<W>> {
        self.readers.get_mut(id.0)?.as_mut()
    }

    /// Returns all readers.
    pub fn iter(&self) -> impl Iterator<Item = &ReaderState<W>> {
        self.readers.iter().flatten()
    }

    /// Returns the ids of all readers, and some that are not in use.
    pub fn ids(&self) -> impl Iterator<Item = ReaderId> + use<W> {
        (0..self.readers.len()).map(ReaderId)
    }

    /// Applies an event. `new_work` creates the state for an assigned partition.
    pub fn handle_event(&mut self, event: ReaderEvent, now: Instant, new_work: impl FnOnce() -> W) {
        let rules = self.rules;
        match event {
            ReaderEvent::Assigned(id, partition) => {
                let phase =
                    if self.is_stopping() { ReaderPhase::Done } else { ReaderPhase::Reading };
                self.readers.resize_with(self.readers.len().max(id.0 + 1), || None);
                self.readers[id.0] =
                    Some(ReaderState { partition, work: new_work(), phase, is_revoked: false });
            }
            ReaderEvent::Revoked(id) => {
                let Some(reader) = self.get_mut(id) else { return };
                reader.is_revoked = true;
                if reader.is_reading() {
                    reader.phase = ReaderPhase::Draining { deadline: now + rules.drain_timeout };
                } else if let ReaderPhase::Committing { deadline, .. } = &mut reader.phase {
                    *deadline = (now + rules.revoked_commit_timeout).min(*deadline);
                }
            }
            ReaderEvent::Lost(id) => {
                let Some(reader) = self.get_mut(id) else { return };
                reader.phase = ReaderPhase::Done;
                reader.is_revoked = true;
            }
            ReaderEvent::Committed(result) => {
                self.is_commit_in_flight = false;
                if let Err(error) = &result
                    && CommitFailure::of(error) == CommitFailure::Permanent
                {
                    self.stop(result, now);
                }
            }
            ReaderEvent::LastCommitted(id, result) => self.complete_last_commit(id, result, now),
            ReaderEvent::Stop(result) => self.stop(result, now),
        }
    }

    fn complete_last_commit(&mut self, id: ReaderId, result: Result<()>, now: Instant) {
        let Some(reader) = self.get_mut(id) else { return };
        let ReaderPhase::Committing { deadline, .. } = reader.phase else { return };
        reader.phase = ReaderPhase::Done;

        let Err(error) = result else { return };
        match CommitFailure::of(&error) {
            CommitFailure::Temporary => {
                reader.phase = ReaderPhase::Committing { send_at: now + COMMIT_BACKOFF, deadline };
            }
            CommitFailure::PartitionGone => {
                tracing::warn!(%error, "the last commit of a partition failed");
            }
            CommitFailure::Permanent => self.stop(Err(error), now),
        }
    }

    /// Makes a commit due at the first poll of a partition. The group may have no offset for it
    /// yet, and after a crash, auto.offset.reset=latest would then skip the polled records.
    pub fn note_first_poll(&mut self, now: Instant) {
        self.commit_due_at = now;
    }

    /// Ends the run because a poll has failed. The exception is a broker that could not read its
    /// log: the consumer fetches that offset again, so the run continues.
    pub fn fail_poll(&mut self, error: Error, now: Instant) {
        if error.kind() == ErrorKind::Corrupt && error.is_retriable() {
            tracing::warn!(%error, "a fetch failed: the processor waits for the next one");
        } else {
            self.stop(Err(error), now);
        }
    }

    /// Begins the shutdown, and the drain of each partition. The run returns the first error.
    pub fn stop(&mut self, result: Result<()>, now: Instant) {
        match (&self.ending, result) {
            (Some(Err(_)), Err(error)) => {
                tracing::warn!(%error, "another error occurred while the processor was stopping");
            }
            (Some(Err(_)), Ok(())) => {}
            (_, result) => self.ending = Some(result),
        }

        for reader in self.readers.iter_mut().flatten().filter(|reader| reader.is_reading()) {
            reader.phase = ReaderPhase::Draining { deadline: now + self.rules.drain_timeout };
        }
    }

    /// Notes that the work on a partition has ended, so that its last commit can follow.
    pub fn end_drain(&mut self, id: ReaderId, now: Instant) {
        let rules = self.rules;
        let Some(reader) = self.get_mut(id) else { return };
        let timeout =
            if reader.is_revoked { rules.revoked_commit_timeout } else { rules.commit_timeout };
        reader.phase = ReaderPhase::Committing { send_at: now, deadline: now + timeout };
    }

    /// Passes the actions that are due to `run`. The owner must first have ended the work on lost
    /// partitions, because they are released.
    pub fn advance(&mut self, now: Instant, mut run: impl FnMut(ReaderAction)) {
        for id in self.ids() {
            let Some(reader) = self.get_mut(id) else { continue };
            match reader.phase {
                ReaderPhase::Committing { deadline, .. } if now >= deadline => {
                    reader.phase = ReaderPhase::Done;
                    let partition = &reader.partition;
                    let text = format!(
                        "the coordinator did not confirm the last commit of {partition} in time"
                    );
                    let error = Error::new(ErrorKind::Timeout, text).at(partition);
                    if reader.is_revoked {
                        tracing::warn!(%error, "finished records may be redelivered");
                    } else {
                        self.stop(Err(error), now);
                    }
                }
                ReaderPhase::Committing { send_at, deadline } if now >= send_at => {
                    reader.phase =
                        ReaderPhase::Committing { send_at: Instant::FAR_FUTURE, deadline };
                    run(ReaderAction::CommitLast(id));
                }
                _ => {}
            }

            let is_finished = |reader: &mut ReaderState<W>| {
                reader.phase == ReaderPhase::Done && reader.is_revoked
            };
            if self.readers[id.0].take_if(is_finished).is_some() {
                run(ReaderAction::Release(id));
            }
        }

        if now >= self.next_commit_at() {
            self.is_commit_in_flight = true;
            self.commit_due_at = self.rules.next_commit_at(now);
            run(ReaderAction::Commit);
        }
    }

    fn next_commit_at(&self) -> Instant {
        let is_possible = !self.is_commit_in_flight && self.iter().any(ReaderState::is_reading);
        if is_possible { self.commit_due_at } else { Instant::FAR_FUTURE }
    }

    /// Returns when a drain ends, or when [`advance`](Self::advance) has something to do.
    pub fn next_timeout(&self) -> Instant {
        let deadlines = self.iter().filter_map(|reader| match reader.phase {
            ReaderPhase::Committing { send_at, deadline } => Some(send_at.min(deadline)),
            _ => reader.drain_deadline(),
        });
        deadlines.fold(self.next_commit_at(), Instant::min)
    }

    /// Whether the shutdown has begun.
    pub fn is_stopping(&self) -> bool {
        self.ending.is_some()
    }

    /// Returns the result of the run when all partitions are committed or given up.
    pub fn result(&self) -> Option<Result<()>> {
        let result = self.ending.as_ref()?;
        let is_done = self.iter().all(|reader| reader.phase == ReaderPhase::Done);
        if is_done { Some(result.clone()) } else { None }
    }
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
            // These errors may concern only an earlier membership, so a retry can succeed. If they
            // concern the current one, the member soon loses its partitions or its poll fails, and
            // that ends the retries.
            (ErrorKind::RebalanceInProgress | ErrorKind::CommitFailed | ErrorKind::Fenced, _)
            | (_, Some(ErrorCode::GROUP_ID_NOT_FOUND)) => Self::Temporary,
            _ if error.is_retriable() => Self::Temporary,
            _ => Self::Permanent,
        }
    }
}
