//! [`ScriptGroup`]: the steps of the consumers `a` and `b`.
//!
//! A change of the membership does not wait for its rebalance, so the next calls meet a client that
//! is in the middle of it. Only a step whose result would depend on the progress of the rebalance
//! first *settles* the group: it polls until the members and the coordinator agree on a complete
//! assignment.

use std::collections::{BTreeMap, BTreeSet};

use rdkafka::ClientConfig;
use rdkafka::consumer::Consumer;

use super::hooks::HookContext;
use super::host::{
    ADDED_PARTITION, GroupView, Host, HostCall, INITIAL_RECORDS, PARTITIONS, topic_and_index,
};
use super::member::{LogEnds, ScriptMember};
use super::wait::{STUCK_TIMEOUT, Stuck, wait_for};
use super::words::{parse_number, show_partition_count};

/// The properties that apply unless the script sets them. The timer of auto-commit is off, because
/// it would race with the steps.
const DEFAULTS: [(&str, &str); 5] = [
    ("group.id", "g"),
    ("auto.offset.reset", "earliest"),
    ("auto.commit.interval.ms", "3600000"),
    ("fetch.wait.max.ms", "300"),
    ("fetch.error.backoff.ms", "20"),
];

pub(super) struct ScriptGroup<C: HookContext> {
    config: ClientConfig,
    hook_lines: Vec<String>,
    host: Host,
    members: BTreeMap<String, ScriptMember<C>>,
    ends: LogEnds,
    /// The committed offsets that were last reported.
    committed: BTreeMap<String, i64>,
    has_commit_timer: bool,
    /// The number of changes of the membership since the group was last stable.
    unsettled_changes: usize,
}

impl<C: HookContext> ScriptGroup<C> {
    pub(super) fn new(mut config: ClientConfig, script: &[String], host: &Host) -> Self {
        let has_commit_timer = config.get("auto.commit.interval.ms").is_some();
        for (name, value) in DEFAULTS {
            if config.get(name).is_none() {
                config.set(name, value);
            }
        }
        if config.get("group.protocol") != Some("consumer") {
            config.set("heartbeat.interval.ms", "400");
        }
        Self {
            config,
            hook_lines: script.iter().filter(|line| line.starts_with("on ")).cloned().collect(),
            host: host.clone(),
            members: BTreeMap::new(),
            ends: PARTITIONS.map(|name| (name.to_owned(), INITIAL_RECORDS)).into(),
            committed: BTreeMap::new(),
            has_commit_timer,
            unsettled_changes: 0,
        }
    }

    /// Returns a member. The first step after its close creates it again.
    fn member(&mut self, name: &str) -> &mut ScriptMember<C> {
        self.members
            .entry(name.to_owned())
            .or_insert_with(|| ScriptMember::new(name, &self.config, &self.hook_lines, &self.host))
    }

    pub(super) fn run_step(&mut self, name: &str, step: &[&str]) -> Result<(), Stuck> {
        let names_added_partition = step.iter().any(|word| word.starts_with(ADDED_PARTITION));
        if names_added_partition && !self.ends.contains_key(ADDED_PARTITION) {
            return Ok(());
        }
        if self.needs_stable_group(name, step[0]) {
            self.settle()?;
        }
        if !self.pass_starts_of_named_partitions(name, step)? {
            return Ok(());
        }
        match *step {
            ["settle"] => {}
            ["subscribe" | "unsubscribe", ref topics @ ..] => self.subscribe(name, topics),
            [
                call @ ("assign" | "unassign" | "incremental-assign" | "incremental-unassign"),
                ref partitions @ ..,
            ] => {
                if self.member(name).topics.is_empty() {
                    self.member(name).find_coordinator();
                    self.member(name).change_assignment(call, partitions);
                }
            }
            ["read", ref handling @ ..] => self.read(name, handling)?,
            ["read-to-eof"] if self.has_commit_timer => self.read(name, &[])?,
            ["read-to-eof"] if self.members[name].reports_eof => {
                self.members[name].drain(&[], &self.ends)?;
            }
            ["read-to-eof"] => {}
            ["poll", partition, count, ref handling @ ..] => {
                self.poll(name, partition, parse_number(count), handling)?;
            }
            ["commit", ..] => {
                self.member(name).find_coordinator();
                self.member(name).call(step);
            }
            ["failing-commit", error, ref offsets @ ..] => {
                self.member(name).wait_for_commits();
                self.host.fail_requests(name, "OffsetCommit", error, Some(1));
                self.member(name).call(&[&["commit", "sync"], offsets].concat());
                self.host.heal(name, "OffsetCommit");
            }
            ["failing-fetch", partition, error, times] => {
                self.fail_fetches(name, partition, error, parse_number(times))?;
            }
            ["fail", api, error] => self.host.fail_requests(name, api, error, Some(1)),
            ["expire"] if self.members[name].state().owned.is_empty() => {}
            // A sticky assignor's result would depend on which member joins first.
            ["expire"] if self.has_company(name) && !self.members[name].hooks().is_eager => {}
            ["expire"] => {
                self.report_commits();
                self.host.execute(HostCall::Expire { client: name.to_owned() });
                self.unsettled_changes += 1;
                self.settle()?;
            }
            ["grow"] => self.grow()?,
            ["close"] => {
                self.members.remove(name).into_iter().for_each(ScriptMember::close);
                self.unsettled_changes += 1;
                self.settle()?;
            }
            _ => self.member(name).call(step),
        }
        if matches!(step[0], "read" | "read-to-eof" | "poll" | "failing-fetch") {
            self.wait_for_commit_timer(name)?;
        }
        if matches!(
            step,
            [
                "read" | "read-to-eof" | "poll" | "failing-fetch" | "failing-commit" | "committed",
                ..
            ] | ["commit", "sync", ..]
                | ["commit", "async", _, _, ..]
        ) {
            self.report_commits();
        }
        Ok(())
    }

    /// A client looks up the start of a new partition in the background, and may or may not see a
    /// commit that follows the assignment. So a step that names an offset first polls a record of
    /// that partition. Returns false if that is not possible.
    fn pass_starts_of_named_partitions(
        &mut self,
        name: &str,
        step: &[&str],
    ) -> Result<bool, Stuck> {
        let words = match step {
            ["store" | "store-list", word, ..] => std::slice::from_ref(word),
            ["commit" | "failing-commit", _, words @ ..] => words,
            _ => &[],
        };
        for word in words {
            if !self.pass_start(name, &word[..2])? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn pass_start(&mut self, name: &str, partition: &str) -> Result<bool, Stuck> {
        let is_starting = |member: &ScriptMember<C>| {
            member
                .state()
                .assigned
                .get(partition)
                .is_some_and(|progress| progress.next_offset.is_none())
        };
        if self.unsettled_changes == 0 && is_starting(&self.members[name]) {
            self.poll(name, partition, 1, &[])?;
            self.report_commits();
        }
        Ok(!self.members.values().any(is_starting))
    }

    /// Whether another member is in the group.
    fn has_company(&self, name: &str) -> bool {
        self.members.iter().any(|(other, member)| {
            other != name && (!member.topics.is_empty() || !member.state().owned.is_empty())
        })
    }

    fn needs_stable_group(&mut self, name: &str, call: &str) -> bool {
        // Until the member polls, the group cannot get past the revocation.
        let is_waiting_for_poll = self.member(name).state().expects_revocation;
        match call {
            "store" | "store-list" | "pause" | "resume" | "split" | "drop-queue" | "position"
            | "assignment" | "fail" => false,
            // A joining member may or may not get an assignment for its earlier subscription, which
            // could be taken for the final one.
            "subscribe" => self.has_company(name) || !is_waiting_for_poll,
            "unsubscribe" => {
                self.has_company(name)
                    || !is_waiting_for_poll && !self.members[name].state().owned.is_empty()
            }
            "commit" => !is_waiting_for_poll,
            // librdkafka postpones a second change of the subscription. A close then aborts the
            // process, or loses the last commit.
            "close" => {
                !is_waiting_for_poll
                    || self.unsettled_changes > 1
                    || !self.members[name].topics.is_empty()
            }
            _ => true,
        }
    }

    fn subscribe(&mut self, name: &str, topics: &[&str]) {
        let member = self.member(name);
        let assigned: Vec<_> = member.state().assigned.keys().cloned().collect();
        if !assigned.is_empty() && member.state().owned.is_empty() {
            let call = if member.hooks().is_eager { "unassign" } else { "incremental-unassign" };
            member
                .change_assignment(call, &assigned.iter().map(String::as_str).collect::<Vec<_>>());
            member.wait_for_commits();
        }
        member.subscribe(topics);
        self.unsettled_changes += 1;
    }

    /// Adds a partition to `t`, and lets all members look it up. librdkafka rebalances only after a
    /// lookup of all topics.
    fn grow(&mut self) -> Result<(), Stuck> {
        self.host.grow();
        self.ends.entry(ADDED_PARTITION.to_owned()).or_insert(INITIAL_RECORDS);
        for member in self.members.values() {
            let metadata = member.consumer.fetch_metadata(None, STUCK_TIMEOUT);
            member.hooks().observe("partitions", show_partition_count(metadata));
        }
        self.unsettled_changes += 1;
        self.settle()
    }

    fn settle(&mut self) -> Result<(), Stuck> {
        if std::mem::take(&mut self.unsettled_changes) == 0 {
            return Ok(());
        }
        // librdkafka pauses all partitions during a rebalance, and then reports their ends again.
        for member in self.members.values().filter(|member| member.reports_eof) {
            member.state().assigned.values_mut().for_each(|progress| progress.is_drained = false);
        }
        let result = wait_for("a stable group", || {
            self.members.values_mut().for_each(|member| member.poll_for_callbacks(&self.ends));
            self.has_complete_assignment() && self.agrees_with(&self.host.group())
        });
        for member in self.members.values_mut() {
            // The change may have caused no rebalance for this member.
            if member.reports_eof {
                member.hold_for_new_ends();
            }
            member.release_held();
            member.hooks().report_rebalances();
        }
        self.report_commits();
        result
    }

    /// Whether each subscribed partition has an owner, and no member is about to give one up.
    fn has_complete_assignment(&self) -> bool {
        let owned_count = |member: &ScriptMember<C>| member.state().owned.len();
        self.ends.keys().all(|partition| {
            let is_subscribed =
                |member: &ScriptMember<C>| member.topics.contains(topic_and_index(partition).0);
            let mut subscribers = self.members.values().filter(|member| is_subscribed(member));
            let Some(owner) =
                self.members.values().find(|member| member.state().owned.contains(partition))
            else {
                return subscribers.count() == 0;
            };
            let is_balanced = owner.hooks().is_eager
                || subscribers.all(|other| owned_count(owner) < owned_count(other) + 2);
            is_subscribed(owner) && is_balanced && !owner.state().expects_revocation
        })
    }

    fn agrees_with(&self, group: &GroupView) -> bool {
        let mut assignments = BTreeMap::new();
        for (name, member) in &self.members {
            // librdkafka postpones a new subscription during a rebalance.
            let subscription = member.consumer.subscription().expect("the consumer has a group");
            let topics: BTreeSet<_> =
                subscription.elements().iter().map(|element| element.topic().to_owned()).collect();
            if topics != member.topics || !member.state().deferred_rebalances.is_empty() {
                return false;
            }
            if !topics.is_empty() {
                if member.state().generation != group.generations.values().max().copied() {
                    return false;
                }
                assignments.insert(name.clone(), member.state().owned.clone());
            }
        }
        !group.is_rebalancing && assignments == group.assignments
    }

    fn append(&mut self, partition: &str, count: i64) {
        self.host.execute(HostCall::Append { partition: partition.to_owned(), count });
        *self.ends.entry(partition.to_owned()).or_default() += count;
        for member in self.members.values() {
            if let Some(progress) = member.state().assigned.get_mut(partition) {
                progress.has_grown = true;
                progress.has_grown_unpaused = true;
                progress.is_drained = false;
            }
        }
    }

    /// Appends a record to each assigned partition, and polls until these records arrive. No wait
    /// could prove that a client has nothing more to deliver, but the arrival of the last record
    /// does.
    fn read(&mut self, name: &str, handling: &[&str]) -> Result<(), Stuck> {
        let assigned: Vec<_> = self.member(name).state().assigned.keys().cloned().collect();
        for partition in assigned {
            self.append(&partition, 1);
        }
        self.members[name].drain(handling, &self.ends)
    }

    fn poll(
        &mut self,
        name: &str,
        partition: &str,
        count: i64,
        handling: &[&str],
    ) -> Result<(), Stuck> {
        if !self.member(name).readable().iter().any(|readable| readable == partition) {
            return Ok(());
        }
        self.append(partition, count + 1);
        let ends = self.ends.clone();
        self.member(name).poll_records(partition, count, handling, &ends)?;
        // A client need not commit an offset below the group's, so the wait for the timer only
        // works for a higher one.
        let next_offset = self
            .member(name)
            .state()
            .assigned
            .get(partition)
            .and_then(|progress| progress.next_offset);
        if self.has_commit_timer && next_offset <= self.committed.get(partition).copied() {
            self.read(name, handling)?;
        }
        Ok(())
    }

    fn fail_fetches(
        &mut self,
        name: &str,
        partition: &str,
        error: &str,
        times: usize,
    ) -> Result<(), Stuck> {
        // After this, only the record that is appended below can meet the error, unless the client
        // is still fetching for a dropped queue.
        self.read(name, &[])?;
        let readable = self.member(name).readable();
        if readable == self.member(name).fetched() && readable.iter().any(|name| name == partition)
        {
            self.host.execute(HostCall::FailFetches {
                client: name.to_owned(),
                error: error.to_owned(),
                times,
            });
            self.append(partition, 1);
        }
        self.members[name].drain(&[], &self.ends)
    }

    fn wait_for_commit_timer(&self, name: &str) -> Result<(), Stuck> {
        if !self.has_commit_timer {
            return Ok(());
        }
        wait_for("an automatic commit", || {
            let committed = self.host.group().committed;
            self.members[name].state().assigned.iter().all(|(partition, progress)| {
                committed.get(partition).copied() >= progress.next_offset
            })
        })
    }

    /// Reports the offsets that have changed at the coordinator.
    fn report_commits(&mut self) {
        self.members.values().for_each(ScriptMember::wait_for_commits);
        for (partition, offset) in self.host.group().committed {
            if self.committed.insert(partition.clone(), offset) != Some(offset) {
                self.host.observe(format!("group offset {partition}"), offset);
            }
        }
    }
}
