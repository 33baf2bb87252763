//! The rebalance callbacks of a consumer, and the calls that a script can make both inside and
//! outside of them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Display;
use std::sync::{OnceLock, Weak};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rdkafka::consumer::base_consumer::PartitionQueue;
use rdkafka::consumer::{
    BaseConsumer, CommitMode, Consumer, ConsumerContext, Rebalance, RebalanceProtocol,
};
use rdkafka::error::KafkaResult;
use rdkafka::types::RDKafkaRespErr;
use rdkafka::{ClientContext, TopicPartitionList};

use super::host::{Host, PARTITIONS, topic_and_index};
use super::wait::{STUCK_TIMEOUT, wait_for};
use super::words::{
    self, parse_list, parse_number, parse_offset, partition_names, show_list, show_result,
};

/// How long `on revoke defer` and `on assign defer` wait. In this time, a client that does not wait
/// for the program can finish a rebalance.
const DEFERRAL: Duration = Duration::from_millis(700);

/// How far the program has read a partition since its assignment or its last seek.
#[derive(Default)]
pub(super) struct ReadProgress {
    pub(super) next_offset: Option<i64>,
    /// Whether records were appended, so that the end of the partition cannot be reached without a
    /// record.
    pub(super) has_grown: bool,
    /// Whether records were appended since the last resume, so that the client may have seen an
    /// earlier end.
    pub(super) has_grown_unpaused: bool,
    /// Whether the program has all records, and the end-of-partition event if that is enabled.
    pub(super) is_drained: bool,
    /// Whether `auto.offset.reset=error` has stopped the partition.
    pub(super) is_stopped: bool,
}

/// One run of the rebalance callbacks.
pub(super) struct RebalanceCall {
    pub(super) is_assignment: bool,
    pub(super) is_lost: bool,
    pub(super) partitions: Vec<String>,
    /// The calls that the hooks have made, with their results.
    pub(super) results: Vec<(String, String)>,
}

/// A callback of [`OwnRebalance`] that has returned without changing the assignment.
pub(super) struct DeferredRebalance {
    is_assignment: bool,
    list: TopicPartitionList,
    due_at: Instant,
}

/// What the program knows about its consumer.
#[derive(Default)]
pub(super) struct ProgramState {
    pub(super) assigned: BTreeMap<String, ReadProgress>,
    /// The partitions that the script has paused.
    pub(super) paused: BTreeSet<String>,
    /// The partitions whose queue the script has dropped, and not split off again.
    pub(super) dropped_queues: BTreeSet<String>,
    /// The partitions that the callbacks have got from the group.
    pub(super) owned: BTreeSet<String>,
    /// The generation in which the last assignment arrived. KIP-848 has none.
    pub(super) generation: Option<i32>,
    /// Whether a call of the program has given up all partitions, and their revocation has not
    /// arrived yet.
    pub(super) expects_revocation: bool,
    pub(super) unreported_rebalances: Vec<RebalanceCall>,
    pub(super) deferred_rebalances: VecDeque<DeferredRebalance>,
    pub(super) has_commit_callback: bool,
}

impl ProgramState {
    /// Whether the last callback revokes an assignment that has arrived since the group was last
    /// stable. Whether a member gets such an assignment at all depends on timing, so neither of the
    /// two callbacks is reported.
    fn ends_with_reversal(&self) -> bool {
        let [.., first, second] = &self.unreported_rebalances[..] else { return false };
        first.is_assignment && !second.is_assignment && first.partitions == second.partitions
    }
}

pub(super) struct Hooks<C: ConsumerContext> {
    pub(super) name: String,
    pub(super) host: Host,
    pub(super) is_eager: bool,
    /// The script's lines that begin with `on`.
    pub(super) lines: Vec<String>,
    pub(super) state: Mutex<ProgramState>,
    pub(super) queues: Mutex<BTreeMap<String, PartitionQueue<C>>>,
    pub(super) consumer: OnceLock<Weak<BaseConsumer<C>>>,
}

impl<C: ConsumerContext> Hooks<C> {
    /// Makes one call of the consumer, and returns its result.
    pub(super) fn call(&self, consumer: &BaseConsumer<C>, step: &[&str]) -> String {
        let parse_mode = |mode| if mode == "async" { CommitMode::Async } else { CommitMode::Sync };
        let result = show_result(match *step {
            ["position"] => return show_list(consumer.position()),
            ["assignment"] => return show_list(consumer.assignment()),
            ["committed"] => {
                return show_list(
                    consumer.committed_offsets(parse_list(&PARTITIONS), STUCK_TIMEOUT),
                );
            }
            ["commit", mode] => {
                let result = consumer.commit_consumer_state(parse_mode(mode));
                // librdkafka reads the stored offsets later, on its own thread. This call waits for
                // that thread.
                if self.host.needs_workarounds {
                    _ = consumer.assignment();
                }
                result
            }
            ["commit", "repeatedly", offset] => {
                return self.look_up_between_commits(consumer, offset);
            }
            ["commit", mode, ref offsets @ ..] => {
                consumer.commit(&parse_list(offsets), parse_mode(mode))
            }
            ["store-list", ref offsets @ ..] => consumer.store_offsets(&parse_list(offsets)),
            ["store", partition, offset] => {
                let (topic, index) = topic_and_index(partition);
                consumer.store_offset(topic, index, parse_number(offset))
            }
            ["seek", partition, offset] => self.seek(consumer, partition, offset),
            ["pause", partition] if self.state.lock().assigned.contains_key(partition) => {
                self.state.lock().paused.insert(partition.to_owned());
                consumer.pause(&parse_list(&[partition]))
            }
            ["resume", partition] if self.state.lock().paused.remove(partition) => {
                self.state.lock().assigned.entry(partition.to_owned()).and_modify(|progress| {
                    progress.is_drained = false;
                    progress.has_grown_unpaused = false;
                });
                consumer.resume(&parse_list(&[partition]))
            }
            // Whether librdkafka knows a partition that is not assigned depends on when it got the
            // metadata.
            ["pause" | "resume", _] => return "skipped".to_owned(),
            ["split", partition] => self.split(partition),
            ["drop-queue", partition] => {
                if self.queues.lock().remove(partition).is_some() {
                    self.state.lock().dropped_queues.insert(partition.to_owned());
                }
                Ok(())
            }
            // librdkafka can deliver records during a long revocation, if the partition was still
            // looking up its start.
            ["poll-queue", _] if self.host.needs_workarounds && self.defers("revoke") => {
                return "no record".to_owned();
            }
            ["poll-queue", partition] => {
                let queues = self.queues.lock();
                let next = queues.get(partition).and_then(|queue| queue.poll(Duration::ZERO));
                return if matches!(next, Some(Ok(_))) { "a record" } else { "no record" }
                    .to_owned();
            }
            _ => panic!("unknown call {step:?}"),
        });
        // Which of the two errors a client returns depends on whether it has the metadata of the
        // topic.
        match result.as_str() {
            "State"
            | "UnknownPartition"
            | "Seek error: Local: Erroneous state"
            | "Seek error: Local: Unknown partition" => "not assigned".to_owned(),
            _ => result,
        }
    }

    /// Commits an offset again and again, faster than the broker answers, until another thread has
    /// looked it up.
    fn look_up_between_commits(&self, consumer: &BaseConsumer<C>, offset: &str) -> String {
        let commit = || _ = consumer.commit(&parse_list(&[offset]), CommitMode::Async);
        self.host.fail_requests(&self.name, "OffsetCommit", "delay", None);
        commit();
        let committed = thread::scope(|scope| {
            let lookup = scope
                .spawn(|| consumer.committed_offsets(parse_list(&[&offset[..2]]), STUCK_TIMEOUT));
            while !lookup.is_finished() {
                commit();
                thread::sleep(Duration::from_millis(20));
            }
            lookup.join().expect("the lookup does not panic")
        });
        self.host.heal(&self.name, "OffsetCommit");
        show_list(committed)
    }

    fn seek(&self, consumer: &BaseConsumer<C>, partition: &str, offset: &str) -> KafkaResult<()> {
        let (topic, index) = topic_and_index(partition);
        let seek = || consumer.seek(topic, index, parse_offset(offset), STUCK_TIMEOUT);
        let is_starting = self
            .state
            .lock()
            .assigned
            .get(partition)
            .is_some_and(|progress| progress.next_offset.is_none());
        if self.host.needs_workarounds && is_starting {
            // librdkafka refuses a seek until it has the committed offset. And a lookup of the
            // start that is in flight undoes the seek, so the seek is repeated after another
            // request to the same broker.
            _ = wait_for("a seek", || seek().is_ok());
            _ = consumer.fetch_watermarks(topic, index, STUCK_TIMEOUT);
        }
        seek()?;
        // The lookup of this target could likewise replace the start of the next assignment.
        if self.host.needs_workarounds && offset.parse::<i64>().is_err() {
            _ = consumer.fetch_watermarks(topic, index, STUCK_TIMEOUT);
        }
        self.state
            .lock()
            .assigned
            .entry(partition.to_owned())
            .and_modify(|progress| *progress = ReadProgress::default());
        Ok(())
    }

    fn split(&self, partition: &str) -> KafkaResult<()> {
        let Some(consumer) = self.consumer.get().and_then(Weak::upgrade) else { return Ok(()) };
        let (topic, index) = topic_and_index(partition);
        let queue = consumer.split_partition_queue(topic, index).expect("the partition is valid");
        self.queues.lock().insert(partition.to_owned(), queue);
        let state = &mut *self.state.lock();
        // The next worker must find the records that the last one has left.
        if state.dropped_queues.remove(partition) {
            return Ok(());
        }
        // librdkafka leaves the records that it has prefetched in the main queue. A pause discards
        // them.
        if let Some(progress) = state.assigned.get_mut(partition)
            && !state.paused.contains(partition)
        {
            progress.is_drained = false;
            consumer.pause(&parse_list(&[partition]))?;
            consumer.resume(&parse_list(&[partition]))?;
        }
        Ok(())
    }

    /// Reports the callbacks since the group was last stable.
    pub(super) fn report_rebalances(&self) {
        for call in std::mem::take(&mut self.state.lock().unreported_rebalances) {
            let kind = if call.is_assignment { "assign" } else { "revoke" };
            let loss = if call.is_lost { " lost" } else { "" };
            self.observe("callbacks", format!("{kind}{loss} [{}]", call.partitions.join(" ")));
            for (subject, result) in call.results {
                self.observe(subject, result);
            }
        }
    }

    pub(super) fn observe(&self, subject: impl Display, value: impl Display) {
        self.host.observe(format!("{} {subject}", self.name), value);
    }

    pub(super) fn defers(&self, change: &str) -> bool {
        self.lines.contains(&format!("on {change} defer"))
    }

    fn is_closing(&self) -> bool {
        self.consumer.get().and_then(Weak::upgrade).is_none()
    }

    pub(super) fn apply_due_rebalance(&self, consumer: &BaseConsumer<C>) {
        let due = self
            .state
            .lock()
            .deferred_rebalances
            .pop_front_if(|next| next.due_at <= Instant::now());
        if let Some(due) = due {
            self.apply_rebalance(consumer, due.is_assignment, &due.list);
        }
    }

    /// Changes the assignment with the program's own calls.
    fn apply_rebalance(
        &self,
        consumer: &BaseConsumer<C>,
        is_assignment: bool,
        list: &TopicPartitionList,
    ) {
        let change = if is_assignment { Rebalance::Assign(list) } else { Rebalance::Revoke(list) };
        self.before_change(consumer, &change);
        let result = match (consumer.rebalance_protocol(), is_assignment) {
            (RebalanceProtocol::Cooperative, true) => consumer.incremental_assign(list),
            (RebalanceProtocol::Cooperative, false) => consumer.incremental_unassign(list),
            (_, true) => consumer.assign(list),
            (_, false) => consumer.unassign(),
        };
        if result.is_err() {
            self.observe("rebalance", show_result(result));
        }
        self.after_change(consumer, &change);
    }

    /// Must run when an assignment arrives, and not when it is applied. While an assignment is
    /// deferred, the group can reach its next generation, whose callback is still to come.
    fn note_generation(&self) {
        self.state.lock().generation = self.host.group().generations.get(&self.name).copied();
    }

    fn before_change(&self, consumer: &BaseConsumer<C>, change: &Rebalance<'_>) {
        let (is_assignment, list) = parts_of(change);
        self.state.lock().unreported_rebalances.push(RebalanceCall {
            is_assignment,
            is_lost: consumer.assignment_lost(),
            partitions: partition_names(list),
            results: Vec::new(),
        });
        self.run_hook(consumer, if is_assignment { "pre-assign" } else { "pre-revoke" }, list);
    }

    fn after_change(&self, consumer: &BaseConsumer<C>, change: &Rebalance<'_>) {
        let (is_assignment, list) = parts_of(change);
        let mut state = self.state.lock();
        for partition in partition_names(list) {
            if is_assignment {
                state.owned.insert(partition.clone());
                state.assigned.insert(partition, ReadProgress::default());
            } else {
                state.owned.remove(&partition);
                state.assigned.remove(&partition);
            }
        }
        if state.owned.is_empty() {
            state.expects_revocation = false;
        }
        drop(state);
        self.run_hook(consumer, if is_assignment { "post-assign" } else { "post-revoke" }, list);
        let mut state = self.state.lock();
        // The number of empty assignments in a cooperative group depends on timing too.
        let is_empty_round = is_assignment && !self.is_eager && list.count() == 0;
        let transient_count =
            if state.ends_with_reversal() { 2 } else { usize::from(is_empty_round) };
        for _ in 0..transient_count {
            state.unreported_rebalances.pop();
        }
    }

    /// Makes the calls of the lines `on HOOK CALL`. A call with `*` is made for each partition of
    /// the rebalance.
    fn run_hook(&self, consumer: &BaseConsumer<C>, hook: &str, list: &TopicPartitionList) {
        if self.state.lock().ends_with_reversal() {
            return;
        }
        for call in self.lines.iter().filter_map(|line| line.strip_prefix(&format!("on {hook} "))) {
            // While librdkafka closes, it answers no lookup of offsets, and after the revocation
            // its threads end at any moment.
            if self.is_closing() && (call == "committed" || hook == "post-revoke") {
                continue;
            }
            let mut calls: Vec<_> = partition_names(list)
                .iter()
                .map(|partition| call.replace('*', partition))
                .collect();
            calls.dedup();
            for call in calls {
                let result = match words::split(&call)[..] {
                    ["start", offset] => show_result(
                        list.elements()
                            .iter_mut()
                            .try_for_each(|element| element.set_offset(parse_offset(offset))),
                    ),
                    ref step => self.call(consumer, step),
                };
                let mut state = self.state.lock();
                let rebalance =
                    state.unreported_rebalances.last_mut().expect("`before_change` has added one");
                rebalance.results.push((format!("{call} in {hook}"), result));
            }
        }
    }
}

fn parts_of<'a>(change: &Rebalance<'a>) -> (bool, &'a TopicPartitionList) {
    match change {
        Rebalance::Assign(list) => (true, list),
        Rebalance::Revoke(list) => (false, list),
        Rebalance::Error(error) => panic!("a rebalance has failed: {error}"),
    }
}

/// One of the two ways in which a program can take part in rebalances.
pub(super) trait HookContext: ConsumerContext {
    fn new(hooks: Hooks<Self>) -> Self;
    fn hooks(&self) -> &Hooks<Self>;
}

/// Has `pre_rebalance` and `post_rebalance`, and lets the client change the assignment.
pub(super) struct DefaultRebalance(Hooks<Self>);

impl ClientContext for DefaultRebalance {}

impl ConsumerContext for DefaultRebalance {
    fn pre_rebalance(&self, consumer: &BaseConsumer<Self>, change: &Rebalance<'_>) {
        if matches!(change, Rebalance::Assign(_)) {
            self.0.note_generation();
        }
        self.0.before_change(consumer, change);
    }

    fn post_rebalance(&self, consumer: &BaseConsumer<Self>, change: &Rebalance<'_>) {
        self.0.after_change(consumer, change);
    }

    fn commit_callback(&self, _: KafkaResult<()>, _: &TopicPartitionList) {
        self.0.state.lock().has_commit_callback = true;
    }
}

impl HookContext for DefaultRebalance {
    fn new(hooks: Hooks<Self>) -> Self {
        Self(hooks)
    }

    fn hooks(&self) -> &Hooks<Self> {
        &self.0
    }
}

/// Overrides `rebalance`, and changes the assignment with its own calls.
pub(super) struct OwnRebalance(Hooks<Self>);

impl ClientContext for OwnRebalance {}

impl ConsumerContext for OwnRebalance {
    fn rebalance(
        &self,
        consumer: &BaseConsumer<Self>,
        code: RDKafkaRespErr,
        list: &mut TopicPartitionList,
    ) {
        let is_assignment = code == RDKafkaRespErr::RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS;
        let hooks = &self.0;
        if !hooks.state.lock().deferred_rebalances.is_empty() {
            hooks.observe("rebalance", "has not waited for the previous one");
        }
        if is_assignment {
            hooks.note_generation();
        }
        if hooks.defers(if is_assignment { "assign" } else { "revoke" }) && !hooks.is_closing() {
            let deferred = DeferredRebalance {
                is_assignment,
                list: list.clone(),
                due_at: Instant::now() + DEFERRAL,
            };
            hooks.state.lock().deferred_rebalances.push_back(deferred);
        } else {
            hooks.apply_rebalance(consumer, is_assignment, list);
        }
    }
}

impl HookContext for OwnRebalance {
    fn new(hooks: Hooks<Self>) -> Self {
        Self(hooks)
    }

    fn hooks(&self) -> &Hooks<Self> {
        &self.0
    }
}
