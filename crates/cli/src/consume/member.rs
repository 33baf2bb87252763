//! Reads as a member of a group.
//!
//! The member does not use auto-commit, which would also commit records that `-c` or a closed
//! output kept from being written.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use milena::consumer::{GroupControl, Pattern, RebalanceListener, StartAt};
use milena::properties::ClientKind;
use milena::{ConsumerRecords, ErrorKind, GroupConsumer, TopicPartition};
use parking_lot::Mutex;
use tokio::time::timeout;

use super::log_end::at_log_end;
use super::pieces::Membership;
use super::{Printer, read_until_stopped, setting, stopped_outcome};
use crate::args::{ConsumeArgs, Global};
use crate::client::{self, Scope, topic_error};
use crate::cluster::Cluster;
use crate::offsets::Offsets;
use crate::output::{for_command, partition_list};
use crate::settings::Property;
use crate::signals::Stop;
use crate::{Outcome, say, usage_error};

/// The default of auto.commit.interval.ms for the command.
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
/// How often the member checks whether a commit is due, and whether `-e` has reached the end.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// How long a poll waits if its only purpose is to keep the membership.
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_millis(1);
/// How long `-e` waits after an empty assignment. Other members may need two heartbeats of 5 s to
/// hand partitions over.
const EMPTY_ASSIGNMENT_TIMEOUT: Duration = Duration::from_secs(15);
pub(super) const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The metadata refresh interval with a pattern, and so the time until a new topic is found.
const PATTERN_METADATA_AGE: (&str, &str) = ("metadata.max.age.ms", "5000");

pub(super) async fn consume(
    global: &Global,
    cluster: &Cluster,
    group: &str,
    args: &ConsumeArgs,
    printer: Printer<'_>,
    stop: &Stop,
) -> anyhow::Result<Outcome> {
    let commits = setting(global, args, "enable.auto.commit")
        .is_none_or(|value| !value.eq_ignore_ascii_case("false"));
    let millis =
        setting(global, args, "auto.commit.interval.ms").and_then(|millis| millis.parse().ok());

    // Whether a partition without a committed offset may start after the beginning of its log.
    let skips_old_records = match args.offset {
        Some(start) => !matches!(start, StartAt::Beginning),
        None => setting(global, args, "auto.offset.reset").is_some_and(|reset| reset != "earliest"),
    };
    let member = Member {
        progress: Arc::default(),
        start: args.offset.filter(|start| !matches!(start, StartAt::Beginning | StartAt::End)),
        until: args.until,
        commit_interval: commits.then(|| millis.map_or(COMMIT_INTERVAL, Duration::from_millis)),
        commits_start: commits && skips_old_records,
        is_verbose: global.verbose,
    };

    if args.exits_at_end() {
        tokio::select! {
            checked = check_topics(cluster, args) => checked?,
            () = stop.first_signal() => return Ok(stopped_outcome(args, stop).await),
        }
    }

    let mut consumer = subscribe(cluster, group, args, member.clone())?;
    let reading = Box::pin(member.read(&mut consumer, printer, args.exits_at_end()));
    let read = read_until_stopped(reading, args, stop).await;

    // This revokes the partitions, and the listener commits.
    let closed = consumer.close(CLOSE_TIMEOUT).await;
    let outcome = read?;
    closed.context("the last records may be redelivered to the group")?;
    Ok(outcome)
}

fn subscribe(
    cluster: &Cluster,
    group: &str,
    args: &ConsumeArgs,
    member: Member,
) -> anyhow::Result<GroupConsumer> {
    let mut defaults =
        vec![("auto.offset.reset", "earliest"), ("allow.auto.create.topics", "false")];
    if args.exits_at_end() {
        defaults.push(client::MISSING_TOPIC_TIMEOUT);
    }
    if args.pattern.is_some() {
        defaults.push(PATTERN_METADATA_AGE);
    }

    let mut overrides = args.properties.properties.clone();
    overrides
        .extend([Property::new("group.id", group), Property::new("enable.auto.commit", "false")]);
    match args.offset {
        Some(StartAt::Beginning) => overrides.push(Property::new("auto.offset.reset", "earliest")),
        Some(StartAt::End) => overrides.push(Property::new("auto.offset.reset", "latest")),
        _ => {}
    }

    let mut consumer = client::group_consumer(cluster, &defaults, &overrides, member)?;
    // A member changes the offsets of its group.
    cluster.announce();

    let subscribed = match &args.pattern {
        Some(pattern) => {
            Pattern::new(pattern).and_then(|pattern| consumer.subscribe_pattern(pattern))
        }
        None => consumer.subscribe(args.topics()),
    };
    subscribed.map_err(usage_error)?;
    Ok(consumer)
}

/// Checks that the cluster and the topics exist. A group member normally waits for them
/// indefinitely, but with `-e` their absence is an error.
async fn check_topics(cluster: &Cluster, args: &ConsumeArgs) -> anyhow::Result<()> {
    let admin = client::admin(cluster, &args.properties.of(ClientKind::Admin), Scope::Requests)?;
    for (topic, described) in admin.describe_topics(BTreeSet::from_iter(args.topics())).await? {
        described.map_err(|error| topic_error(&topic, error))?;
    }
    Ok(())
}

/// The reading loop and the rebalance listener each have a clone.
#[derive(Clone)]
struct Member {
    progress: Arc<Mutex<MemberProgress>>,
    /// The start of partitions without a committed offset, if auto.offset.reset cannot express it.
    start: Option<StartAt>,
    until: Option<StartAt>,
    /// `None` if the member commits nothing.
    commit_interval: Option<Duration>,
    /// Whether to commit the start position of a partition that has returned no records. Without
    /// that, a second run with `-o end` would skip the records that were written between the two
    /// runs.
    commits_start: bool,
    is_verbose: bool,
}

#[derive(Default)]
struct MemberProgress {
    /// The owned partitions. With `-e`, each gets its end offset after its first fetch.
    ends: BTreeMap<TopicPartition, Option<i64>>,
    /// The offsets of `--until`, for the partitions that have returned records.
    limits: BTreeMap<TopicPartition, i64>,
    /// The offsets after the records that were written out since the last commit.
    uncommitted: BTreeMap<TopicPartition, i64>,
    /// The partitions whose start must still be committed. They have returned no records, so their
    /// position is that start.
    unread: BTreeSet<TopicPartition>,
    /// The partition of the last poll. `None` once it was revoked or lost, even if it has been
    /// assigned again: it then continues at the group's offset, and not after that poll.
    polled: Option<TopicPartition>,
    /// The end of the last rebalance. `None` during a rebalance.
    assigned_at: Option<Instant>,
    /// Whether a callback of the rebalance listener is running. See [`Member::poll`].
    is_in_listener: bool,
    /// The error with which applying `-o` has failed. It is kept here, because `poll` may return an
    /// earlier error of the same rebalance instead.
    start_error: Option<milena::Error>,
}

impl Member {
    async fn read(
        &self,
        consumer: &mut GroupConsumer,
        mut printer: Printer<'_>,
        exits_at_end: bool,
    ) -> anyhow::Result<Outcome> {
        let control = consumer.control();
        let mut checked_at = Instant::now();
        let mut committed_at = Instant::now();

        while !printer.is_done() {
            let polled = self.poll(consumer, CHECK_INTERVAL).await;

            // If -o has failed, the partitions would start at auto.offset.reset instead, and a
            // commit would keep that start.
            let start_error = self.progress.lock().start_error.take();
            if let Some(error) = start_error {
                return Err(error).context("cannot look up the start offset for -o");
            }

            match polled {
                Some(Ok(Some(records))) => {
                    let partition =
                        TopicPartition::new(Arc::clone(&records.topic), records.partition);
                    self.progress.lock().note_poll(&partition, &records);
                    let limit = self.limit(consumer, &partition).await?;
                    if records.next_offset >= limit {
                        // An error means that the member has lost the partition.
                        let _ = control.pause(&partition);
                    }

                    let mut membership = PrintingMember {
                        member: self,
                        consumer,
                        committed_at: &mut committed_at,
                        paused: BTreeSet::new(),
                    };
                    printer.print(&records, limit, &mut membership).await?;
                    membership.resume_partitions();
                }
                Some(Ok(None)) => break,
                Some(Err(error)) => tolerate(error)?,
                None if exits_at_end => self.end_at_log_ends(consumer).await.or_else(tolerate)?,
                None => {}
            }

            self.commit_if_due(&control, &mut committed_at).await?;

            if checked_at.elapsed() >= CHECK_INTERVAL {
                if exits_at_end && self.progress.lock().is_at_end(&control) {
                    break;
                }
                checked_at = Instant::now();
            }
        }
        Ok(Outcome::Done)
    }

    /// Moves the ends of `-e` back in the partitions whose logs have become shorter.
    async fn end_at_log_ends(&self, consumer: &GroupConsumer) -> milena::Result<()> {
        let positions = self.progress.lock().positions_before_lost_ends(&consumer.control());
        let ended =
            at_log_end(positions, async |wanted| consumer.offsets_for(wanted).await).await?;
        self.progress
            .lock()
            .ends
            .extend(ended.into_iter().map(|(partition, end)| (partition, Some(end))));
        Ok(())
    }

    /// Returns the offset before which `--until` ends a partition.
    async fn limit(
        &self,
        consumer: &GroupConsumer,
        partition: &TopicPartition,
    ) -> milena::Result<i64> {
        let Some(until) = self.until else { return Ok(i64::MAX) };
        if !self.progress.lock().limits.contains_key(partition) {
            let found = consumer.offsets_for([(partition.clone(), until)]).await?;
            self.progress.lock().limits.extend(found);
        }
        Ok(self.progress.lock().limits.get(partition).copied().unwrap_or(i64::MAX))
    }

    /// Returns `None` after `wait`, but not while the listener runs: the caller must not commit or
    /// exit in the middle of it.
    async fn poll(
        &self,
        consumer: &mut GroupConsumer,
        wait: Duration,
    ) -> Option<milena::Result<Option<ConsumerRecords>>> {
        let mut poll = pin!(consumer.poll());
        loop {
            let polled = timeout(wait, &mut poll).await.ok();
            if polled.is_some() || !self.progress.lock().is_in_listener {
                return polled;
            }
        }
    }

    async fn commit_if_due(
        &self,
        control: &GroupControl,
        committed_at: &mut Instant,
    ) -> milena::Result<()> {
        if self.commit_interval.is_some_and(|interval| committed_at.elapsed() >= interval) {
            self.commit(control).await.or_else(tolerate)?;
            *committed_at = Instant::now();
        }
        Ok(())
    }

    async fn commit(&self, control: &GroupControl) -> milena::Result<()> {
        let offsets = self.progress.lock().offsets_to_commit(control);
        if !offsets.is_empty() {
            control
                .commit_offsets(offsets)
                .await
                .inspect_err(|error| self.progress.lock().drop_refused(error))?;
            self.progress.lock().uncommitted.clear();
        }
        Ok(())
    }

    async fn seek_to_start(
        &self,
        control: &GroupControl,
        partitions: &[TopicPartition],
    ) -> milena::Result<()> {
        let Some(start) = self.start else { return Ok(()) };
        if partitions.is_empty() {
            return Ok(());
        }

        let committed = control.committed(partitions.iter().cloned()).await?;
        for partition in partitions {
            if !committed.contains_key(partition) {
                control.seek(partition, start)?;
            }
        }
        Ok(())
    }

    fn release(&self, event: &str, partitions: &[TopicPartition]) {
        self.end_event(event, partitions);

        let mut progress = self.progress.lock();
        progress.assigned_at = None;
        progress.polled.take_if(|polled| partitions.contains(polled));
        for partition in partitions {
            progress.ends.remove(partition);
            progress.unread.remove(partition);
            progress.uncommitted.remove(partition);
        }
    }

    fn end_event(&self, event: &str, partitions: &[TopicPartition]) {
        if self.is_verbose {
            say(&format!("{event}: {}", partition_list(partitions)));
        }
        self.progress.lock().is_in_listener = false;
    }
}

impl RebalanceListener for Member {
    async fn assigned(
        &mut self,
        control: &GroupControl,
        partitions: &[TopicPartition],
    ) -> milena::Result<()> {
        self.progress.lock().is_in_listener = true;
        let sought = self.seek_to_start(control, partitions).await;

        if let Err(error) = &sought {
            self.progress.lock().start_error = Some(error.clone());
        } else if self.commits_start {
            self.progress.lock().unread.extend(partitions.iter().cloned());
        }

        self.progress
            .lock()
            .ends
            .extend(partitions.iter().map(|partition| (partition.clone(), None)));
        self.progress.lock().assigned_at = Some(Instant::now());
        self.end_event("assigned", partitions);
        sought
    }

    async fn revoked(
        &mut self,
        control: &GroupControl,
        partitions: &[TopicPartition],
    ) -> milena::Result<()> {
        self.progress.lock().is_in_listener = true;
        let committed = self.commit(control).await;
        self.release("revoked", partitions);
        committed
    }

    async fn lost(
        &mut self,
        _: &GroupControl,
        partitions: &[TopicPartition],
    ) -> milena::Result<()> {
        self.release("lost", partitions);
        Ok(())
    }
}

/// A member while the records of its last poll are printed.
struct PrintingMember<'a> {
    member: &'a Member,
    consumer: &'a mut GroupConsumer,
    committed_at: &'a mut Instant,
    /// The partitions that are paused only until these records are printed. It lacks those that
    /// `--until` has paused for good.
    paused: BTreeSet<TopicPartition>,
}

impl PrintingMember<'_> {
    fn pause_partitions(&mut self) {
        let control = self.consumer.control();
        let already_paused = BTreeSet::from_iter(control.paused());
        let owned: Vec<_> = self.member.progress.lock().ends.keys().cloned().collect();

        for partition in owned {
            // An error means that the member has lost the partition.
            if !already_paused.contains(&partition) && control.pause(&partition).is_ok() {
                self.paused.insert(partition);
            }
        }
    }

    fn resume_partitions(self) {
        let control = self.consumer.control();
        for partition in &self.paused {
            // An error means that the member has lost the partition.
            let _ = control.resume(partition);
        }
    }
}

impl Membership for PrintingMember<'_> {
    type Position = i64;

    fn note_written(&mut self, next_offset: i64) {
        let mut progress = self.member.progress.lock();
        if self.member.commit_interval.is_some()
            && let Some(partition) = progress.polled.clone()
        {
            progress.uncommitted.insert(partition, next_offset);
        }
    }

    async fn commit_if_due(&mut self) -> anyhow::Result<()> {
        Ok(self.member.commit_if_due(&self.consumer.control(), self.committed_at).await?)
    }

    /// Polls with all partitions paused. That also runs the listener, so a rebalance need not wait
    /// for the rest of the records.
    async fn keep_alive(&mut self) -> anyhow::Result<bool> {
        self.pause_partitions();

        match self.member.poll(self.consumer, KEEP_ALIVE_TIMEOUT).await {
            // A partition that this very poll has assigned is not paused yet. Its records must
            // come again, or a later commit would pass them.
            Some(Ok(Some(records))) => {
                let partition = TopicPartition::new(Arc::clone(&records.topic), records.partition);
                if let Some(first) = records.iter().next() {
                    // An error of the seek means that the member has lost the partition.
                    let _ =
                        self.consumer.control().seek(&partition, StartAt::Offset(first?.offset));
                }
            }
            Some(Err(error)) => tolerate(error)?,
            Some(Ok(None)) | None => {}
        }

        Ok(self.member.progress.lock().polled.is_some())
    }
}

impl MemberProgress {
    /// Notes the records of a poll. The offset of a partition's first record becomes the offset to
    /// commit, so that the start is committed even if these records cannot be written out.
    fn note_poll(&mut self, partition: &TopicPartition, records: &ConsumerRecords) {
        self.polled = Some(partition.clone());
        if self.unread.remove(partition)
            && let Some(Ok(first)) = records.iter().next()
        {
            self.uncommitted.insert(partition.clone(), first.offset);
        }
    }

    /// Drops an offset that can never be committed, for example because its topic was recreated.
    fn drop_refused(&mut self, error: &milena::Error) {
        if let (ErrorKind::CommitFailed, Some(topic), Some(partition)) =
            (error.kind(), error.topic(), error.partition())
        {
            self.uncommitted.remove(&TopicPartition::new(topic, partition));
        }
    }

    fn offsets_to_commit(&mut self, control: &GroupControl) -> BTreeMap<TopicPartition, i64> {
        // The position of an unread partition is its start, as soon as the consumer knows it.
        self.unread.retain(|partition| {
            let start = control.position(partition);
            self.uncommitted.extend(start.map(|start| (partition.clone(), start)));
            start.is_none()
        });
        self.uncommitted.clone()
    }

    /// Returns the positions of the partitions that have no lag, but are still before the end that
    /// `-e` expects. Their logs may have become shorter.
    fn positions_before_lost_ends(&self, control: &GroupControl) -> Offsets {
        let mut positions = Offsets::new();
        for (partition, end) in &self.ends {
            if control.lag(partition) == Some(0)
                && let Some(position) = control.position(partition)
                && end.is_some_and(|end| position < end)
            {
                positions.insert(partition.clone(), position);
            }
        }
        positions
    }

    /// Whether `-e` has read all owned partitions to their ends. A partition's end is fixed the
    /// first time that its position and lag are known here.
    fn is_at_end(&mut self, control: &GroupControl) -> bool {
        if self.ends.is_empty() {
            let has_timed_out =
                self.assigned_at.is_some_and(|at| at.elapsed() >= EMPTY_ASSIGNMENT_TIMEOUT);
            if has_timed_out {
                say("the group has assigned no partitions to this member");
            }
            return has_timed_out;
        }

        let mut is_at_end = true;
        for (partition, end) in &mut self.ends {
            let position = control.position(partition);
            if end.is_none()
                && let Some(position) = position
            {
                *end = control.lag(partition).map(|lag| position + lag);
            }

            let has_reached = |offset: &i64| position >= Some(*offset);
            is_at_end &= end.as_ref().is_some_and(has_reached)
                || self.limits.get(partition).is_some_and(has_reached);
        }
        is_at_end
    }
}

/// Prints an error after which the member can continue, and returns any other.
pub(super) fn tolerate(error: milena::Error) -> milena::Result<()> {
    let is_temporary =
        matches!(error.kind(), ErrorKind::CommitFailed | ErrorKind::RebalanceInProgress)
            || (error.is_retriable() && error.partition().is_none());
    if !is_temporary {
        return Err(error);
    }

    say(&for_command(&error));
    Ok(())
}
