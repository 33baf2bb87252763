//! [`Warnings`]: tells the operator about problems that the client handles by itself, so that no
//! call returns them as an error.
//!
//! There are two kinds. One is a retry without an end, which looks like an idle client from
//! outside. The other is a reset of a consumer's position, which skips or repeats records.
//!
//! # The rule for retries
//!
//! Work that has failed for ten seconds causes a warning with its last cause, and then one a
//! minute. Shorter trouble is not reported, because Kafka needs up to nine seconds to replace a
//! dead leader or coordinator.
//!
//! The owner of a retry loop keeps a `FailureStreak`, reports each failed attempt, and ends the
//! streak after a success. Only a report can cause a warning, so work that is abandoned needs no
//! cleanup. An attempt that hangs is reported by the timers of its connection.
//!
//! All work with the same [`Activity`] shares one warning, such as "cannot fetch orders-0 and 999
//! more". If a subject that the last warning did not cover has failed for long enough, it is
//! reported without waiting for the minute. But two warnings for one activity are always at least
//! ten seconds apart.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;

use crate::sync::OnceLock;
use crate::time::Instant;

/// How long work must fail before its first warning.
pub(crate) const WARNING_DELAY: Duration = Duration::from_secs(10);
/// The delay for an address that has never answered. That is usually a wrong setting, and not a
/// failover.
const FIRST_CONTACT_DELAY: Duration = Duration::from_secs(1);
/// The delay for a group that keeps rebalancing. Several instances that start together also cause
/// one rebalance after the other.
const REBALANCE_LOOP_DELAY: Duration = Duration::from_mins(1);
/// The time between two warnings about the same work.
pub(crate) const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// The kinds of work that the client retries without a limit, or with a limit that may be very
/// long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Activity {
    /// Connecting to a bootstrap address, before any broker has answered.
    Bootstrap,
    /// Connecting to a bootstrap address, after all brokers were lost.
    Rebootstrap,
    /// Connecting to a broker that has never answered.
    FirstConnect,
    /// Connecting to a broker again.
    Reconnect,
    /// Waiting for a response on an open connection.
    AwaitResponse,
    /// Getting metadata, of the cluster or of a topic.
    Metadata,
    /// Looking up the coordinator of a group or a transactional.id.
    FindCoordinator,
    /// Any other submitted request without a deadline, such as InitProducerId.
    Request,
    /// Joining a classic group.
    Join,
    /// Waiting for the first partition from a share group.
    AwaitAssignment,
    /// Staying in a group without another rebalance.
    KeepAssignment,
    /// The heartbeats of any kind of group.
    Heartbeat,
    /// Getting the committed offset at which a partition starts.
    FetchCommitted,
    /// Committing offsets.
    Commit,
    /// ListOffsets, and the validation of a position with OffsetForLeaderEpoch.
    LookUpOffset,
    /// Fetching from a partition or a broker.
    Fetch,
    /// Sending the records of a partition.
    Produce,
    /// A request of a transactional producer to its coordinators.
    Transaction,
    /// Calling the handler of a processor.
    Handle,
    /// Writing a dead letter.
    DeadLetter,
    /// Getting an OAuth token.
    RefreshToken,
    /// Getting a schema from the registry.
    LoadSchema,
}

impl Activity {
    /// The words between "cannot" and the subject.
    fn verb(self) -> &'static str {
        match self {
            Self::Bootstrap => "reach the bootstrap address",
            Self::Rebootstrap => "reach any known broker, nor the bootstrap address",
            Self::FirstConnect | Self::Reconnect => "reach broker",
            Self::AwaitResponse => "get a response from broker",
            Self::Metadata => "get the metadata of",
            Self::FindCoordinator => "find",
            Self::Request => "complete",
            Self::Join => "join group",
            Self::AwaitAssignment => "get a partition from group",
            Self::KeepAssignment => "keep an assignment in group",
            Self::Heartbeat => "complete a heartbeat of group",
            Self::FetchCommitted => "get the committed offset of",
            Self::Commit => "commit the offsets of group",
            Self::LookUpOffset => "look up an offset of",
            Self::Fetch => "fetch from",
            Self::Produce => "deliver records to",
            Self::Transaction => "complete a request of transactional.id",
            Self::Handle => "handle a record of",
            Self::DeadLetter => "write the dead letter for a record of",
            Self::RefreshToken => "refresh",
            Self::LoadSchema => "load schema",
        }
    }

    /// Whether a consumer gets no records from a partition while this work fails.
    fn is_needed_to_read(self) -> bool {
        matches!(self, Self::FetchCommitted | Self::LookUpOffset | Self::Fetch)
    }

    fn delay(self) -> Duration {
        match self {
            Self::Bootstrap | Self::FirstConnect => FIRST_CONTACT_DELAY,
            Self::KeepAssignment => REBALANCE_LOOP_DELAY,
            _ => WARNING_DELAY,
        }
    }
}

/// The consecutive failures of one piece of work.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FailureStreak {
    span: Option<FailureSpan>,
}

/// The times of the first and the latest failure of a streak.
#[derive(Clone, Copy, Debug)]
struct FailureSpan {
    first_at: Instant,
    latest_at: Instant,
}

impl FailureStreak {
    /// Ends the streak after a success.
    pub(crate) fn end(&mut self) {
        self.span = None;
    }
}

/// What a warning is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WarningKind {
    /// Work keeps failing.
    Retry,
    /// A consumer has skipped records, or will read some again.
    OffsetReset,
}

/// Receives the warnings instead of the log. It runs on the driver, and must not call the client.
pub type WarningObserver = Box<dyn Fn(WarningKind, &str) + Send + Sync>;

/// The place for the observer of a client, which its callers share with the driver.
#[derive(Clone, Default)]
pub(crate) struct ObserverSlot(Arc<OnceLock<WarningObserver>>);

impl ObserverSlot {
    pub(crate) fn set(&self, observer: WarningObserver) {
        self.0.get_or_init(|| observer);
    }
}

impl fmt::Debug for ObserverSlot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ObserverSlot")
    }
}

/// Decides when to warn, and writes the warnings. The default suits owners that only call
/// [`note_failing`](Self::note_failing).
#[derive(Debug, Default)]
pub struct Warnings {
    /// The longest pause that the settings allow between two attempts.
    backoff_max: Duration,
    activities: BTreeMap<Activity, FailingWork>,
    failing_read: Option<FailingRead>,
    lost_memberships: LostMemberships,
    /// The earliest time of the next warning about a shared producer id.
    shared_id_warning_at: Instant,
    pub(crate) observer: ObserverSlot,
}

/// The latest failure of work that a consumer needs to get records, if that work has failed for
/// long enough to cause a warning.
#[derive(Clone, Debug)]
pub(crate) struct FailingRead {
    pub(crate) text: Arc<str>,
    pub(crate) since: Instant,
    /// When to assume that the work has recovered, if no further failure comes. An owner ends its
    /// streak after a success, but does not tell the [`Warnings`].
    pub(crate) expires_at: Instant,
}

/// How often the coordinator has removed the member since the last warning about that.
#[derive(Debug, Default)]
struct LostMemberships {
    count: u64,
    next_warning_at: Instant,
}

/// The work of one activity that has been failing for a while.
#[derive(Debug, Default)]
struct FailingWork {
    /// By subject. Each warning removes the subjects that have not failed for [`WARNING_INTERVAL`].
    subjects: BTreeMap<String, FailingSubject>,
    /// The earliest time of the next warning about any subject.
    next_warning_at: Instant,
}

#[derive(Debug, Default)]
struct FailingSubject {
    failed_at: Instant,
    next_warning_at: Instant,
}

impl FailingWork {
    /// Records a warning. Returns the number of subjects that it covers: those that have failed
    /// within [`WARNING_DELAY`].
    fn note_warning(&mut self, now: Instant) -> usize {
        self.next_warning_at = now + WARNING_DELAY;
        self.subjects.retain(|_, failing| now < failing.failed_at + WARNING_INTERVAL);

        let mut count = 0;
        for failing in self.subjects.values_mut() {
            if now < failing.failed_at + WARNING_DELAY {
                failing.next_warning_at = now + WARNING_INTERVAL;
                count += 1;
            }
        }
        count
    }
}

/// The maximum number of failing subjects that are remembered for one activity. Only a warning
/// removes old subjects, so work that always recovers in time would otherwise fill the memory. At
/// the limit, each report evicts one subject, so the number in "and N more" may be too low.
const SUBJECTS_MAX: usize = 100_000;

impl Warnings {
    pub(crate) fn new(backoff_max: Duration) -> Self {
        Self { backoff_max, ..Self::default() }
    }

    /// Adds a failure at this time to a streak, and returns when the streak began.
    ///
    /// A failure that comes much later than a retry would have come starts a new streak. The work
    /// was then abandoned in between, or it succeeded without a sign, like an idle partition that
    /// fetch responses leave out.
    pub(crate) fn extend(&self, streak: &mut FailureStreak, at: Instant) -> Instant {
        let span = match streak.span {
            Some(span) if at <= self.streak_ends_at(span.latest_at) => {
                FailureSpan { latest_at: span.latest_at.max(at), ..span }
            }
            _ => FailureSpan { first_at: at, latest_at: at },
        };

        streak.span = Some(span);
        span.first_at
    }

    /// The time after which a further failure starts a new streak.
    fn streak_ends_at(&self, last_failure_at: Instant) -> Instant {
        // Allow twice the longest backoff, because jitter can make a pause longer than its setting.
        last_failure_at + WARNING_DELAY + self.backoff_max + self.backoff_max
    }

    /// Returns what last kept a consumer from reading, for the status of its processor.
    pub(crate) fn failing_read(&self) -> Option<&FailingRead> {
        self.failing_read.as_ref()
    }

    /// Notes a failed attempt that will be repeated.
    pub(crate) fn note_failure(
        &mut self,
        streak: &mut FailureStreak,
        activity: Activity,
        subject: impl Display,
        cause: impl Display,
        now: Instant,
    ) {
        let since = self.extend(streak, now);
        self.note_failing(activity, subject, cause, since, now);
    }

    /// Notes that work is still failing, for an owner that knows since when. Logs a warning if one
    /// is due.
    pub fn note_failing(
        &mut self,
        activity: Activity,
        subject: impl Display,
        cause: impl Display,
        since: Instant,
        now: Instant,
    ) {
        // A subject is counted from half of the delay on. Partitions that fail together then share
        // the first warning, although their backoffs differ.
        let duration = now - since;
        if duration < activity.delay() / 2 {
            return;
        }

        if activity.is_needed_to_read() && duration >= activity.delay() {
            let text = format!("cannot {} {subject}: {cause}", activity.verb()).into();
            self.failing_read =
                Some(FailingRead { text, since, expires_at: self.streak_ends_at(now) });
        }

        let work = self.activities.entry(activity).or_default();
        if work.subjects.len() >= SUBJECTS_MAX {
            work.subjects.pop_last();
        }
        let failing = work.subjects.entry(subject.to_string()).or_default();
        failing.failed_at = now;

        let is_due = duration >= activity.delay()
            && now >= failing.next_warning_at
            && now >= work.next_warning_at;
        if !is_due {
            return;
        }

        let count = work.note_warning(now);
        let others = if count > 1 { format!(" and {} more", count - 1) } else { String::new() };
        let verb = activity.verb();
        let seconds = duration.as_secs();
        let text =
            format!("cannot {verb} {subject}{others} (still trying after {seconds} s): {cause}");

        match self.observer.0.get() {
            Some(observer) => observer(WarningKind::Retry, &text),
            // A separate log target lets a program hide this warning if it reports the problem
            // itself, like the `milena` command.
            None if activity == Activity::Bootstrap => {
                tracing::warn!(target: "milena_core::bootstrap", "{text}");
            }
            None => tracing::warn!("{text}"),
        }
    }

    /// Warns that the coordinator has refused a member with `code`. A member that is refused after
    /// each join warns once a minute, and says how often that has happened.
    pub(crate) fn note_lost_membership(&mut self, group: &str, code: ErrorCode, now: Instant) {
        let lost = &mut self.lost_memberships;
        lost.count += 1;
        if now < lost.next_warning_at {
            return tracing::info!(group, %code, "the membership is lost again");
        }

        tracing::warn!(group, %code, times = lost.count, "the membership is lost; joining again");
        *lost = LostMemberships { count: 0, next_warning_at: now + WARNING_INTERVAL };
    }

    /// Warns that a producer has given up its id after INVALID_PRODUCER_EPOCH, at most once a
    /// minute.
    pub(crate) fn note_shared_producer_id(&mut self, id: i64, now: Instant) {
        if now < self.shared_id_warning_at {
            return tracing::info!(id, "requesting a new producer id again");
        }

        self.shared_id_warning_at = now + WARNING_INTERVAL;
        tracing::warn!(
            id,
            "requesting a new producer id after INVALID_PRODUCER_EPOCH: another producer probably \
             has the same id, because the cluster was wiped and has kept its cluster id. If so, \
             restart all producers from before the wipe, or acknowledged records can be lost"
        );
    }

    /// Warns that the position in a partition has moved, although the application did not seek.
    /// There is no rate limit, because an operator needs the offsets of each partition to repair
    /// the damage.
    pub(crate) fn note_reset(
        &self,
        partition: impl Display,
        old: i64,
        new: i64,
        reason: impl Display,
    ) {
        self.warn_of_reset(&format!(
            "the position in {partition} was reset from offset {old} to offset {new}: {reason}"
        ));
    }

    /// Warns that a consumer has skipped records, or will read some again.
    pub(crate) fn warn_of_reset(&self, text: &str) {
        match self.observer.0.get() {
            Some(observer) => observer(WarningKind::OffsetReset, text),
            None => tracing::warn!("{text}"),
        }
    }
}
