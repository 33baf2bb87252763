//! [`ConsumerCore`]: a consumer without its context. It has the subscription and the assignment,
//! and runs the timers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use milena::consumer::{GroupControl, GroupMembershipOperation, GroupMetadata};
use milena::{ErrorCode, GroupConsumer, TopicPartition, engines};
use milena_core::consumer::group::{GroupEvent, GroupHandle, GroupProtocol, TopicSelection};
use milena_core::consumer::{CommitTrigger, Handling};
use milena_core::metadata::{RequestMark, check_topic_name};
use parking_lot::Mutex;
use regex_lite::Regex;
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::assignment::{AssignedPartition, Assignment};
use super::missing_partitions::Existence;
use super::queues::{FetchQueue, ReadResult};
use crate::client::{ClientEvent, EventQueue, NativeClient, OwnMetadata};
use crate::error::{KafkaError, KafkaResult, RDKafkaError, RDKafkaErrorCode};
use crate::statistics::ConsumerGroup;
use crate::{Offset, Statistics, TopicPartitionList};

/// If the program has not polled the main queue for a pending rebalance after this many checks,
/// that is reported. A check runs every quarter of max.poll.interval.ms, so the report is due after
/// at most half of that interval.
const STALLED_CHECKS: u32 = 2;

pub(super) struct ConsumerCore {
    pub(super) control: GroupControl,
    metadata: Arc<OwnMetadata>,
    pub(super) assignment: Mutex<Assignment>,
    pub(super) main_queue: FetchQueue,
    pub(super) subscription: Mutex<Vec<String>>,
    /// When `subscription` changed. Responses to earlier requests say nothing about its topics.
    subscribed_at: Mutex<RequestMark>,
    pub(super) events: Arc<EventQueue>,
    pub(super) runtime: Handle,
    pub(super) commits: watch::Sender<PendingCommits>,
    /// Set when a rebalance callback begins, until the program changes its assignment. As with
    /// librdkafka, the next callback waits for that.
    pub(super) awaits_assignment_change: AtomicBool,
    pub(super) has_group: bool,
    pub(super) commits_automatically: bool,
    pub(super) stores_automatically: bool,
    /// Whether the program has polled since the last check.
    has_polled: AtomicBool,
    /// The number of consecutive checks at which a rebalance has waited for a poll of the main
    /// queue.
    stalled_checks: AtomicU32,
    /// The member's identity at its last assignment.
    last_membership: Mutex<Option<GroupMetadata>>,
}

/// The commits without a result, numbered in the order in which they have started.
#[derive(Default)]
pub(super) struct PendingCommits {
    pub(super) numbers: BTreeSet<u64>,
    pub(super) last_number: u64,
}

impl ConsumerCore {
    pub(super) fn start(consumer: &GroupConsumer, client: &NativeClient) -> Arc<Self> {
        let config = &client.config;
        let control = consumer.control();
        let group = engines::group_core(&control);
        group.convert(Handling::Librdkafka {
            stores_on_delivery: config.flag("enable.auto.offset.store"),
        });

        let assignment = Mutex::new(Assignment::new(group.consumer(), config));
        let core = Arc::new(Self {
            control,
            metadata: client.attach_metadata(consumer.metadata()),
            assignment,
            main_queue: FetchQueue::new(None, Arc::clone(&client.events.notifier)),
            subscription: Mutex::default(),
            subscribed_at: Mutex::default(),
            events: Arc::clone(&client.events),
            runtime: client.runtime.clone(),
            commits: watch::Sender::default(),
            awaits_assignment_change: AtomicBool::new(false),
            has_group: config.given("group.id").is_some(),
            commits_automatically: config.flag("enable.auto.commit"),
            stores_automatically: config.flag("enable.auto.offset.store"),
            has_polled: AtomicBool::new(false),
            stalled_checks: AtomicU32::new(0),
            last_membership: Mutex::default(),
        });

        _ = client.group.set(consumer.control());
        client.start_events(core.group().consumer().client());
        client.spawn(Arc::clone(&core).report_missing_partitions());

        // With KIP-848, librdkafka leaves a missing topic to the coordinator, and reports nothing.
        let is_classic = core.group().config().protocol == GroupProtocol::Classic;
        if is_classic && !config.flag("allow.auto.create.topics") {
            client.spawn(Arc::clone(&core).report_missing_topics());
        }

        let committer = Arc::clone(&core);
        client.repeat(config.millis("auto.commit.interval.ms"), move || {
            committer.auto_commit(&mut committer.assignment.lock(), CommitTrigger::Timer, |_| true);
        });
        let checker = Arc::clone(&core);
        client.repeat(config.millis("max.poll.interval.ms") / 4, move || checker.check_polls());

        core.events.notifier.notify();
        core
    }

    pub(super) fn group(&self) -> &GroupHandle {
        engines::group_core(&self.control)
    }

    /// Returns the identity for the offsets in a transaction.
    ///
    /// The coordinator accepts such offsets without a generation from any consumer. So a former
    /// member keeps sending its old generation, which makes the coordinator reject its offsets.
    pub(super) fn group_metadata(&self) -> GroupMetadata {
        let current = self.control.group_metadata();
        if current.generation < 0 && self.is_managed() {
            return self.last_membership.lock().clone().unwrap_or(current);
        }
        current
    }

    /// Remembers the identity with which the member reads its partitions.
    pub(super) fn note_membership(&self) {
        let current = self.control.group_metadata();
        if current.generation >= 0 {
            *self.last_membership.lock() = Some(current);
        }
    }

    pub(super) fn check_group(&self) -> Result<(), RDKafkaErrorCode> {
        if self.events.process.is_forked() {
            return Err(RDKafkaErrorCode::Fatal);
        }
        if self.has_group { Ok(()) } else { Err(RDKafkaErrorCode::UnknownGroup) }
    }

    /// Restarts max.poll.interval.ms, and lets a rebalance continue. It is too slow to be called
    /// for each record.
    pub(super) fn note_poll(&self) {
        self.group().begin_poll(None);
        self.group().end_poll(engines::now(&self.control));
    }

    /// Restarts max.poll.interval.ms if the program has polled since the last check, and counts how
    /// long a rebalance has been waiting.
    ///
    /// It also wakes the polls that are blocked. They then look at their queue again, which counts
    /// as a poll at the next check. So a long wait for records does not exceed the interval.
    fn check_polls(&self) {
        if self.has_polled.swap(false, Ordering::Relaxed) {
            self.note_poll();
        }

        if self.group().has_rebalance_event() {
            self.stalled_checks.fetch_add(1, Ordering::Relaxed);
        } else {
            self.stalled_checks.store(0, Ordering::Relaxed);
        }

        self.events.notifier.notify();
        self.assignment.lock().wake_partition_queues();
    }

    /// Returns whether a rebalance has waited long for a poll of the main queue. If so, the count
    /// begins again.
    pub(super) fn take_stalled_rebalance(&self) -> bool {
        self.stalled_checks.load(Ordering::Relaxed) >= STALLED_CHECKS
            && self.stalled_checks.swap(0, Ordering::Relaxed) >= STALLED_CHECKS
    }

    /// Takes the next record of a queue.
    pub(super) fn pop(&self, queue: &FetchQueue) -> Option<ReadResult> {
        self.has_polled.store(true, Ordering::Relaxed);
        let mut decoder = queue.decoder.lock();

        loop {
            let now = decoder.recent_time.get(|| engines::now(&self.control));
            if !self.group().is_readable(now) {
                let waker = Waker::from(Arc::clone(&queue.notifier));
                if self.group().poll_readable(&Context::from_waker(&waker), now).is_pending() {
                    return None;
                }
            }

            if let Some(next) = decoder.next() {
                return Some(next);
            }

            *decoder = match self.assignment.lock().next_fetch(queue)? {
                Ok(next) => next,
                Err(stop) => return Some(Err(stop)),
            };
            self.note_poll();
        }
    }

    /// Returns the next rebalance or error of the group. If there is none, the main queue is woken
    /// when one occurs.
    pub(super) fn group_event(&self) -> Option<GroupEvent> {
        self.stalled_checks.store(0, Ordering::Relaxed);
        let waker = Waker::from(Arc::clone(&self.events.notifier));
        let event = self.group().poll_membership(&mut Context::from_waker(&waker));
        self.note_poll();

        let Poll::Ready(event) = event else { return None };
        event
    }

    async fn report_missing_topics(self: Arc<Self>) {
        let mut reported = BTreeSet::new();

        loop {
            let changed = self.group().consumer().metadata().listen();
            let view = self.metadata.watch.view();

            let is_missing = |topic: &&String| {
                view.topic_error_since(topic, *self.subscribed_at.lock())
                    == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
            };
            let missing: BTreeSet<_> =
                self.subscription.lock().iter().filter(is_missing).cloned().collect();

            for topic in missing.difference(&reported) {
                self.events.push(ClientEvent::Failure(RDKafkaError::new(
                    RDKafkaErrorCode::UnknownTopicOrPartition,
                    format!("the subscribed topic `{topic}` does not exist"),
                )));
            }

            reported = missing;
            changed.await;
        }
    }

    async fn report_missing_partitions(self: Arc<Self>) {
        let mut version = 0;

        // Only a response counts, and not the time alone: while no broker answers, the partition
        // may have been created.
        while !self.metadata.watch.changed(version).await.closed {
            // Read the view under the lock, so that it is not older than that of an assignment.
            let mut assignment = self.assignment.lock();
            let view = self.metadata.watch.view();
            version = view.version;
            assignment.check_existence(&view, &self.events.notifier);
        }
    }

    /// Whether the group assigns the partitions.
    pub(super) fn is_managed(&self) -> bool {
        !self.subscription.lock().is_empty() || self.group().is_member()
    }

    pub(super) fn is_reading(&self) -> bool {
        self.is_managed() || !self.assignment.lock().partitions.is_empty()
    }

    /// With `revokes_all`, the member first gives up its partitions, even if the topics stay the
    /// same. Programs use that to return to their committed offsets.
    pub(super) fn subscribe(
        self: &Arc<Self>,
        topics: &[&str],
        revokes_all: bool,
    ) -> KafkaResult<()> {
        self.check_group().map_err(|code| KafkaError::Subscription(code.description()))?;
        let selection = selection_of(topics).map_err(KafkaError::Subscription)?;

        // A subscription replaces a manual assignment. But if a rebalance callback still waits for
        // the program's change, only the program may unassign the partitions.
        if !self.is_managed() && !self.awaits_assignment_change.load(Ordering::Acquire) {
            self.warn_of_lost_offset(self.assignment().offsets());
            self.change_assignment(|_| true, &TopicPartitionList::new())?;
        } else if revokes_all {
            self.group().select(None);
        }

        self.set_subscription(topics, Some(selection));
        self.note_poll();
        Ok(())
    }

    /// Warns if one of these manually assigned partitions has an offset, which a subscription
    /// discards. librdkafka reads from that offset until its first rebalance.
    pub(super) fn warn_of_lost_offset<'a>(
        &self,
        mut assigned: impl Iterator<Item = (&'a TopicPartition, Offset)>,
    ) {
        let is_explicit = |start| !matches!(start, Offset::Invalid | Offset::Stored);
        if let Some((name, _)) = assigned.find(|&(_, start)| is_explicit(start)) {
            self.events.push(ClientEvent::Reason(format!(
                "the offset that `assign` has set for {name} is lost when the group assigns that \
                 partition, because the consumer also subscribes: set it in `pre_rebalance`, or \
                 do not subscribe"
            )));
        }
    }

    pub(super) fn unsubscribe(&self) {
        if self.events.process.is_forked() {
            return;
        }

        if self.is_managed() {
            self.set_subscription(&[], None);
            self.events.notifier.notify();
        }
    }

    fn set_subscription(&self, topics: &[&str], selection: Option<TopicSelection>) {
        *self.subscribed_at.lock() = self.group().consumer().metadata().mark();
        *self.subscription.lock() = topics.iter().map(|&topic| topic.to_owned()).collect();
        self.metadata.set_has_all_topics(matches!(selection, Some(TopicSelection::Matching(_))));
        self.group().set_leave_operation(self.leave_operation());
        self.group().select(selection);
    }

    /// Returns what the member tells its coordinator when its membership ends.
    ///
    /// After `unsubscribe`, even a static member leaves, because its partitions would otherwise
    /// have no reader until its session ends. librdkafka does that only in a classic group.
    pub(super) fn leave_operation(&self) -> GroupMembershipOperation {
        let is_classic = self.group().config().protocol == GroupProtocol::Classic;
        if is_classic && self.subscription.lock().is_empty() {
            GroupMembershipOperation::LeaveGroup
        } else {
            GroupMembershipOperation::Default
        }
    }

    pub(super) fn assignment(&self) -> TopicPartitionList {
        let assignment = self.assignment.lock();
        let partitions = assignment.partitions.iter();
        TopicPartitionList::of(partitions.map(|(name, assigned)| (name.clone(), assigned.start)))
    }

    /// Removes partitions after their last auto-commit, and then adds others.
    ///
    /// In a group, Milena's consumer has all partitions of the member. Those that the program has
    /// not assigned stay paused there.
    pub(super) fn change_assignment(
        self: &Arc<Self>,
        is_removed: impl Fn(&TopicPartition) -> bool,
        added: &TopicPartitionList,
    ) -> KafkaResult<()> {
        self.check_group().map_err(|code| KafkaError::Subscription(code.description()))?;

        let is_managed = self.is_managed();
        let core = self.group().consumer();
        let assignment = &mut *self.assignment.lock();

        let stays_assigned =
            |name: &TopicPartition| assignment.partitions.contains_key(name) && !is_removed(name);
        if added.partitions().any(stays_assigned) {
            return Err(KafkaError::Subscription(RDKafkaErrorCode::Conflict.c_name()));
        }

        if self.awaits_assignment_change.swap(false, Ordering::AcqRel) {
            self.events.notifier.notify();
        }

        // Pause before the commit. Otherwise another thread could still get a record that the
        // commit does not include.
        for name in assignment.partitions.keys().filter(|name| is_removed(name)) {
            core.pause(name);
        }
        self.start_deferred_commits(assignment);
        self.auto_commit(assignment, CommitTrigger::Unassignment, &is_removed);
        assignment.partitions.retain(|name, _| !is_removed(name));

        let added = Vec::from_iter(added.offsets().filter(|(name, _)| name.partition >= 0));
        for &(name, start) in &added {
            let start = if start == Offset::Invalid { Offset::Stored } else { start };
            let assigned = AssignedPartition { start, totals: Arc::default() };
            assignment.partitions.insert(name.clone(), assigned);
        }

        // Only now, so that a partition which this call has added again keeps its watch.
        assignment.missing.retain(|name| !is_managed && assignment.partitions.contains_key(name));

        if !is_managed {
            let view = self.metadata.watch.view();
            for (name, _) in &added {
                assignment.missing.watch(name, Existence::of(name, &view), Instant::now());
            }

            let partitions = assignment.partitions.iter();
            let starts =
                partitions.map(|(name, assigned)| (name.clone(), assigned.start.to_start()));
            core.assign(starts.collect());
        }

        for (name, start) in added {
            // A partition may be lost while its callback runs. The next callback then revokes it.
            if !assignment.start(name, start) {
                self.events.push(ClientEvent::Reason(format!(
                    "{name} is not read, because the group has not assigned it to this member"
                )));
            }
        }

        Ok(())
    }

    pub(super) fn statistics(&self, client: &NativeClient) -> Statistics {
        let metrics = self.control.metrics();
        let mut statistics = client.statistics(&self.metadata.watch, &metrics);
        let assignment = self.assignment.lock();
        assignment.describe(&mut statistics);

        let is_member = self.group().is_member();
        let generation = self.control.group_metadata().generation;
        let join_state = match (is_member, generation) {
            (false, _) => "init",
            (true, ..=0) => "wait-join",
            (true, _) => "steady",
        };
        let is_up = statistics.brokers.values().any(|broker| broker.state == "UP");
        let seconds_since_rebalance = metrics.get("last-rebalance-seconds-ago").unwrap_or(0.0);

        statistics.cgrp = self.has_group.then(|| ConsumerGroup {
            state: if is_up { "up" } else { "query-coord" }.to_owned(),
            join_state: join_state.to_owned(),
            rebalance_age: (seconds_since_rebalance.max(0.0) * 1e3) as i64,
            rebalance_cnt: metrics.get("rebalance-total").unwrap_or(0.0) as i64,
            assignment_size: assignment.partitions.len() as i32,
            ..Default::default()
        });
        statistics
    }
}

/// A name that starts with `^` is a regular expression.
fn selection_of(topics: &[&str]) -> Result<TopicSelection, String> {
    if topics.is_empty() || topics.contains(&"") {
        return Err("a subscription needs topics, and their names must not be empty".to_owned());
    }
    topics.iter().copied().try_for_each(check_topic_name).map_err(|error| error.to_string())?;

    let names: BTreeSet<Arc<str>> = topics.iter().map(|&topic| topic.into()).collect();
    let patterns = topics.iter().filter(|topic| topic.starts_with('^')).map(|pattern| {
        Regex::new(pattern).map_err(|error| format!("invalid topic pattern `{pattern}`: {error}"))
    });
    let patterns = patterns.collect::<Result<Vec<_>, _>>()?;

    if patterns.is_empty() {
        return Ok(TopicSelection::Names(names.into_iter().collect()));
    }
    Ok(TopicSelection::Matching(Arc::new(move |topic| {
        names.contains(topic) || patterns.iter().any(|pattern| pattern.is_match(topic))
    })))
}
