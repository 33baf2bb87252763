//! [`ScriptMember`]: one consumer of a script, and its polls.
//!
//! The order in which the main queue mixes partitions depends on timing, and so does the number of
//! records that arrive before a rebalance. So while the interpreter polls for one partition or for
//! a callback, it *holds* the other partitions that may have records: it pauses them until the end
//! of the step. A partition with its own queue needs no pause, because that queue is not polled.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::message::BorrowedMessage;
use rdkafka::{ClientConfig, Message};

use super::hooks::{HookContext, Hooks, ProgramState, ReadProgress};
use super::host::{Host, HostCall, topic_and_index};
use super::wait::{STUCK_TIMEOUT, Stuck, wait_for};
use super::words::{parse_list, partition_names, show_error, show_result};

/// The end offset of each partition.
pub(super) type LogEnds = BTreeMap<String, i64>;

pub(super) struct ScriptMember<C: HookContext> {
    pub(super) consumer: Arc<BaseConsumer<C>>,
    pub(super) topics: BTreeSet<String>,
    pub(super) reports_eof: bool,
    held: BTreeSet<String>,
    /// Whether `topics` waits for the next poll, as a workaround.
    has_postponed_subscription: bool,
}

impl<C: HookContext> ScriptMember<C> {
    pub(super) fn new(
        name: &str,
        config: &ClientConfig,
        hook_lines: &[String],
        host: &Host,
    ) -> Self {
        let context = C::new(Hooks {
            name: name.to_owned(),
            host: host.clone(),
            is_eager: config.get("group.protocol") != Some("consumer")
                && config.get("partition.assignment.strategy") != Some("cooperative-sticky"),
            lines: hook_lines.to_vec(),
            state: Mutex::default(),
            queues: Mutex::default(),
            consumer: OnceLock::new(),
        });
        let consumer: Arc<BaseConsumer<C>> = Arc::new(
            config
                .clone()
                .set("client.id", name)
                .create_with_context(context)
                .expect("valid properties"),
        );
        // Until librdkafka has the metadata of a partition, it refuses to store its offsets and may
        // forget its pause.
        if host.needs_workarounds {
            consumer.fetch_metadata(None, STUCK_TIMEOUT).expect("the broker answers");
        }
        _ = consumer.context().hooks().consumer.set(Arc::downgrade(&consumer));
        Self {
            consumer,
            topics: BTreeSet::new(),
            reports_eof: config.get("enable.partition.eof") == Some("true"),
            held: BTreeSet::new(),
            has_postponed_subscription: false,
        }
    }

    pub(super) fn hooks(&self) -> &Hooks<C> {
        self.consumer.context().hooks()
    }

    pub(super) fn state(&self) -> MutexGuard<'_, ProgramState> {
        self.hooks().state.lock()
    }

    pub(super) fn call(&self, step: &[&str]) {
        let is_foreign = |word: &&str| {
            let owned = &self.state().owned;
            (!self.topics.is_empty() || !owned.is_empty()) && !owned.contains(&word[..2])
        };
        match step {
            // The package refuses this, which an asynchronous call would not show.
            ["commit", _, offset] if is_foreign(offset) => self.hooks().observe(
                "commit of a foreign partition",
                self.hooks().call(&self.consumer, &["commit", "sync", offset]),
            ),
            ["commit", _, offsets @ ..] if offsets.iter().any(is_foreign) => {
                for offset in offsets.iter().copied().filter(is_foreign) {
                    self.hooks().host.observe("foreign offsets", offset);
                }
                self.hooks().observe(
                    "commit with foreign offsets",
                    self.hooks().call(&self.consumer, step),
                );
            }
            _ => self.hooks().observe(step[0], self.hooks().call(&self.consumer, step)),
        }
    }

    /// Returns when the coordinator is known and has handled the commits in flight.
    pub(super) fn wait_for_commits(&self) {
        self.hooks().call(&self.consumer, &["committed"]);
    }

    /// librdkafka can change the order of the calls that wait for the coordinator.
    pub(super) fn find_coordinator(&self) {
        if self.hooks().host.needs_workarounds {
            self.wait_for_commits();
        }
    }

    /// Subscribes, or without topics unsubscribes.
    pub(super) fn subscribe(&mut self, topics: &[&str]) {
        let mut state = self.state();
        state.expects_revocation |=
            !state.owned.is_empty() && (topics.is_empty() || self.hooks().is_eager);
        if self.hooks().is_eager {
            state.generation = None;
        }
        drop(state);
        // If the subscription changes during a join, librdkafka can leave a member behind that
        // blocks the group until its session ends.
        let is_outside = self.has_postponed_subscription
            || self.topics.is_empty() && self.state().owned.is_empty();
        self.has_postponed_subscription = self.hooks().host.needs_workarounds && is_outside;
        self.topics = topics.iter().map(|&topic| topic.to_owned()).collect();
        if !self.has_postponed_subscription {
            self.apply_subscription();
        }
    }

    fn apply_subscription(&self) {
        if self.topics.is_empty() {
            self.consumer.unsubscribe();
        } else {
            self.consumer
                .subscribe(&Vec::from_iter(self.topics.iter().map(String::as_str)))
                .expect("valid topics");
        }
    }

    pub(super) fn change_assignment(&self, call: &str, partitions: &[&str]) {
        // librdkafka applies a lookup that is in flight to the partition's next assignment. No call
        // shows when the lookup has ended.
        if self.hooks().host.needs_workarounds
            && self.state().assigned.values().any(|progress| progress.next_offset.is_none())
        {
            std::thread::sleep(Duration::from_millis(1500));
        }
        let list = parse_list(partitions);
        let result = match call {
            "assign" => self.consumer.assign(&list),
            "unassign" => self.consumer.unassign(),
            "incremental-assign" => self.consumer.incremental_assign(&list),
            _ => self.consumer.incremental_unassign(&list),
        };
        if result.is_ok() {
            let assigned = &mut self.state().assigned;
            let names = partition_names(&list);
            assigned.retain(|name, _| call.starts_with("incremental") && !names.contains(name));
            if !call.ends_with("unassign") {
                assigned.extend(names.into_iter().map(|name| (name, ReadProgress::default())));
            }
        }
        self.hooks().observe(call, show_result(result));
    }

    /// Returns the partitions that the client fetches.
    pub(super) fn fetched(&self) -> Vec<String> {
        let state = self.state();
        let fetched = state
            .assigned
            .iter()
            .filter(|(name, progress)| !progress.is_stopped && !state.paused.contains(*name));
        fetched.map(|(name, _)| name.clone()).collect()
    }

    /// Returns the partitions from which the program can expect records. Those with a dropped queue
    /// are not among them, so they are never held, and a record of theirs in the main queue shows.
    pub(super) fn readable(&self) -> Vec<String> {
        let mut readable = self.fetched();
        readable.retain(|name| !self.state().dropped_queues.contains(name));
        readable
    }

    fn undrained(&self) -> Vec<String> {
        self.readable().into_iter().filter(|name| !self.state().assigned[name].is_drained).collect()
    }

    fn hold_all_except(&mut self, wanted: Option<&str>) {
        for name in self.undrained() {
            if wanted != Some(&name)
                && !self.hooks().queues.lock().contains_key(&name)
                && self.held.insert(name.clone())
            {
                self.consumer.pause(&parse_list(&[name])).expect("a pause succeeds");
            }
        }
    }

    /// Makes the client report the ends of all partitions again when they are released.
    pub(super) fn hold_for_new_ends(&mut self) {
        let fetched = self.fetched();
        self.consumer.pause(&parse_list(&fetched)).expect("a pause succeeds");
        self.held.extend(fetched);
    }

    pub(super) fn release_held(&mut self) {
        for name in std::mem::take(&mut self.held) {
            if !self.state().paused.contains(&name) {
                self.consumer.resume(&parse_list(&[name])).expect("a resume succeeds");
            }
        }
    }

    pub(super) fn poll_for_callbacks(&mut self, ends: &LogEnds) {
        if std::mem::take(&mut self.has_postponed_subscription) {
            self.apply_subscription();
        }
        // After the program has given up its partitions, the client itself must keep their records
        // back. librdkafka does not during a long revocation, if it was still looking up a start.
        let needs_hold = self.hooks().host.needs_workarounds && self.hooks().defers("revoke");
        if needs_hold || !self.state().expects_revocation {
            self.hold_all_except(None);
        }
        self.poll_once(None, &[], ends);
        self.hooks().apply_due_rebalance(&self.consumer);
    }

    /// Polls all queues until all readable partitions are drained.
    pub(super) fn drain(&self, handling: &[&str], ends: &LogEnds) -> Result<(), Stuck> {
        wait_for("the end of all partitions", || {
            let queues: Vec<_> = self.hooks().queues.lock().keys().cloned().collect();
            for queue in queues.iter().map(|name| Some(name.as_str())).chain([None]) {
                while self.poll_once(queue, handling, ends).is_some() {}
            }
            self.undrained().is_empty()
        })
    }

    /// Polls exactly `count` records of one partition. The rest stays in the client's buffer.
    pub(super) fn poll_records(
        &mut self,
        partition: &str,
        mut count: i64,
        handling: &[&str],
        ends: &LogEnds,
    ) -> Result<(), Stuck> {
        let queue = self.hooks().queues.lock().contains_key(partition).then_some(partition);
        if queue.is_none() {
            self.hold_all_except(Some(partition));
        }
        wait_for("records", || {
            while count > 0
                && let Some(records) = self.poll_once(queue, handling, ends)
            {
                count -= records;
            }
            count == 0 || !self.readable().iter().any(|name| name == partition)
        })?;
        self.release_held();
        Ok(())
    }

    /// Returns the number of records that a poll has returned, which is 0 for an error. None if the
    /// queue was empty.
    fn poll_once(&self, queue: Option<&str>, handling: &[&str], ends: &LogEnds) -> Option<i64> {
        let source = if queue.is_some() { "queue" } else { "records" };
        let handle = |polled: KafkaResult<BorrowedMessage<'_>>| {
            match &polled {
                Ok(message) => self.handle_record(source, message, handling, ends),
                Err(error) => self.handle_error(source, error, ends),
            }
            i64::from(polled.is_ok())
        };
        match queue {
            Some(name) => self.hooks().queues.lock()[name].poll(Duration::ZERO).map(handle),
            None => self.consumer.poll(Duration::ZERO).map(handle),
        }
    }

    fn handle_record(
        &self,
        source: &str,
        message: &BorrowedMessage<'_>,
        handling: &[&str],
        ends: &LogEnds,
    ) {
        let name = format!("{}{}", message.topic(), message.partition());
        let next_offset = message.offset() + 1;
        self.hooks().observe(format!("{source} {name}"), message.offset());
        if let Some(progress) = self.state().assigned.get_mut(&name) {
            progress.next_offset = Some(next_offset);
            progress.is_drained = next_offset == ends[&name] && !self.reports_eof;
        }
        let result = match handling {
            [] => Ok(()),
            ["store"] => self.consumer.store_offset_from_message(message),
            ["commit"] => self.consumer.commit_message(message, CommitMode::Sync),
            _ => panic!("unknown handling {handling:?}"),
        };
        if result.is_err() {
            self.hooks().observe(handling[0], show_result(result));
        }
    }

    fn handle_error(&self, source: &str, error: &KafkaError, ends: &LogEnds) {
        let assigned = &mut self.state().assigned;
        // Neither of the following events names its topic, so scripts that can get them read only
        // one topic or one partition.
        if let KafkaError::PartitionEOF(index) = error
            && let Some((name, progress)) =
                assigned.iter_mut().find(|(name, _)| topic_and_index(name).1 == *index)
        {
            // Whether the client has also seen an earlier end of the partition depends on timing.
            if progress.next_offset.map_or(!progress.has_grown, |next| next == ends[name]) {
                progress.is_drained = true;
                self.hooks().observe(format!("{source} {name}"), "end");
            } else if !progress.has_grown_unpaused {
                self.hooks().observe(format!("{source} {name}"), "outdated end");
            }
            return;
        }
        if error.rdkafka_error_code() == Some(RDKafkaErrorCode::AutoOffsetReset) {
            assigned.values_mut().for_each(|progress| progress.is_stopped = true);
        }
        self.hooks().observe(format!("{source} errors"), show_error(error));
    }

    pub(super) fn close(mut self) {
        // rdkafka's `drop` polls, and would store the offsets of records that the program never
        // sees.
        self.hold_all_except(None);
        let context = Arc::clone(self.consumer.context());
        let hooks = context.hooks();
        let is_idle_member = !self.topics.is_empty() && self.state().owned.is_empty();
        drop(self);
        // A cooperative member of librdkafka that has no partitions closes without leaving its
        // group.
        if hooks.host.needs_workarounds && is_idle_member {
            hooks.host.execute(HostCall::Expire { client: hooks.name.clone() });
        }
        hooks.report_rebalances();
        if hooks.state.lock().has_commit_callback {
            hooks.observe("commit_callback", "has run");
        }
    }
}

impl<C: HookContext> Drop for ScriptMember<C> {
    fn drop(&mut self) {
        // The queues keep the consumer alive.
        self.hooks().queues.lock().clear();
    }
}
