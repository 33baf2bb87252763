//! Consumers of one group with their applications, and the fake coordinator, in virtual time.

#![allow(unreachable_pub, reason = "the parts of a test binary")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use milena_core::client::Pending;
use milena_core::cluster::TopicPartition;
use milena_core::consumer::group::{
    CommitMode, CommitScope, GroupConfig, GroupEvent, GroupHandle, PendingCommit, PendingCommitted,
    RebalanceEvent, TopicSelection,
};
use milena_core::consumer::{ConsumerEngine, Handling, OffsetReset};
use milena_core::engine::Event;
use milena_core::error::{Error, ErrorKind};
use milena_core::time::WallClock;
use milena_protocol::{ApiKey, ErrorCode, Request, Uuid};

use super::coordinator::FakeGroup;
use crate::support::{FakeCluster, Harness, Peer, PeerRequest, START, config, ms, secs};

/// The time step. All consumers run for this time, one after the other.
const TICK: Duration = ms(50);

pub fn partition(id: i32) -> TopicPartition {
    TopicPartition::new("t", id)
}

/// A consumer and its application.
pub struct Member {
    pub harness: Harness<ConsumerEngine>,
    pub handle: GroupHandle,
    /// The partitions that the application owns, according to its callbacks.
    pub owned: BTreeSet<TopicPartition>,
    pub events: Vec<RebalanceEvent>,
    pub errors: Vec<Error>,
    pub failed: Vec<Error>,
    pub read: BTreeMap<TopicPartition, Vec<i64>>,
    /// Whether the application polls.
    pub polls: bool,
    /// Whether the application commits all its records in the `revoked` callback.
    pub commits_when_revoked: bool,
    callback_commit: Option<PendingCommit>,
    /// The group that gets the member's transactions, if the application works like a
    /// `TransactSession`.
    transacts_with: Option<Arc<Mutex<FakeGroup>>>,
    /// The ids of the topics that [`World::recreate_topic`] has deleted. Their records are not in
    /// `read`.
    deleted_topics: Vec<Uuid>,
    pub is_alive: bool,
}

/// A group of consumers of topic `t`.
pub struct World {
    pub group: Arc<Mutex<FakeGroup>>,
    pub members: Vec<Member>,
    /// The auto.offset.reset of new members, unless their settings have one.
    pub offset_reset: Option<OffsetReset>,
    partitions: usize,
}

impl World {
    /// Creates topic `t` with this number of partitions. Broker 1 leads them, and broker 2 is the
    /// coordinator.
    pub fn new(partitions: usize) -> Self {
        let mut group = FakeGroup::new(2);
        for id in 0..partitions {
            group.logs.insert(partition(i32::try_from(id).expect("few partitions")), 0);
        }
        let offset_reset = Some(OffsetReset::Earliest);
        Self { group: Arc::new(Mutex::new(group)), members: Vec::new(), offset_reset, partitions }
    }

    pub fn group(&self) -> MutexGuard<'_, FakeGroup> {
        self.group.lock().expect("no panic")
    }

    /// Adds a consumer that subscribes to `t` and polls. Returns its number.
    pub fn add(&mut self, set: &[(&str, &str)]) -> usize {
        let number = self.add_unsubscribed(set);
        self.members[number].subscribe(&["t"]);
        number
    }

    /// Like [`add`](Self::add), but the application commits in transactions. Only for the classic
    /// protocol.
    pub fn add_session(&mut self, set: &[(&str, &str)]) -> usize {
        let number = self.add(&[set, &[("enable.auto.commit", "false")]].concat());
        self.members[number].handle.convert(Handling::Transaction);
        self.members[number].transacts_with = Some(Arc::clone(&self.group));
        number
    }

    /// A group of one member that has its partitions, and has committed its start.
    pub fn of_one(partitions: usize, set: &[(&str, &str)]) -> Self {
        let mut world = Self::new(partitions);
        world.add(set);
        world.settle();
        world.run(secs(6));
        world
    }

    pub fn refuse(&self, api: ApiKey, code: ErrorCode, times: usize) {
        self.group().refusals.extend(std::iter::repeat_n((api, code), times));
    }

    /// The brokers of the first member.
    pub fn peer(&mut self) -> &mut Peer {
        &mut self.members[0].harness.peer
    }

    /// The requests of the first member.
    pub fn sent<R: Request>(&mut self) -> Vec<R> {
        self.peer().asked(R::API_KEY).iter().map(PeerRequest::decode).collect()
    }

    pub fn last_sent<R: Request>(&mut self) -> R {
        self.sent().pop().expect("a request")
    }

    /// Lets the first member poll until a callback is due. It stays in the callback until its
    /// `polls` is set again.
    pub fn enter_callback(&mut self) -> RebalanceEvent {
        self.members[0].polls = false;
        let mut event = None;
        self.run_until(secs(20), |world| {
            if let Some(GroupEvent::Rebalance(due)) = world.members[0].poll_once() {
                event = Some(due);
            }
            event.is_some()
        });
        event.expect("just checked")
    }

    pub fn add_unsubscribed(&mut self, set: &[(&str, &str)]) -> usize {
        let number = self.members.len();
        let mut peer = Peer::new(3);
        let deleted_topics =
            self.members.first().map_or(Vec::new(), |first| first.deleted_topics.clone());
        // Each member has its own copy of the cluster, in which the id of a topic is its serial
        // number.
        for _ in 0..=deleted_topics.len() {
            peer.cluster.create("t", &vec![1; self.partitions]);
        }
        for api in [
            ApiKey::FindCoordinator,
            ApiKey::JoinGroup,
            ApiKey::SyncGroup,
            ApiKey::Heartbeat,
            ApiKey::ConsumerGroupHeartbeat,
            ApiKey::LeaveGroup,
            ApiKey::DescribeGroups,
            ApiKey::OffsetCommit,
            ApiKey::OffsetFetch,
            ApiKey::Fetch,
            ApiKey::ListOffsets,
        ] {
            let group = Arc::clone(&self.group);
            peer.script(api, move |request: &PeerRequest, cluster: &mut FakeCluster| {
                group.lock().expect("no panic").respond(number, request, cluster)
            });
        }
        let mut settings = GroupConfig { group_id: "g".to_owned(), ..Default::default() };
        settings.consumer.client = config(3);
        settings.consumer.offset_reset = self.offset_reset;
        set.iter().for_each(|(key, value)| settings.set(key, value).expect("a valid setting"));
        settings.validate().expect("settings that go together");
        let seed = 7 + u64::try_from(number).expect("few members");
        let (engine, handle) =
            ConsumerEngine::new_member(&settings, WallClock::starting_at(0), seed, START);
        let mut harness = Harness::new(engine, peer);
        if let Some(other) = self.members.iter().max_by_key(|member| member.harness.now) {
            let late = other.harness.now - harness.now;
            harness.advance(late);
        }
        self.members.push(Member {
            harness,
            handle,
            owned: BTreeSet::new(),
            events: Vec::new(),
            errors: Vec::new(),
            failed: Vec::new(),
            read: BTreeMap::new(),
            polls: true,
            commits_when_revoked: false,
            callback_commit: None,
            transacts_with: None,
            deleted_topics,
            is_alive: true,
        });
        number
    }

    /// Advances the time for all consumers.
    pub fn run(&mut self, time: Duration) {
        let ticks = time.as_millis() / TICK.as_millis();
        for _ in 0..ticks {
            for number in 0..self.members.len() {
                if !self.members[number].is_alive {
                    continue;
                }
                self.members[number].harness.advance(TICK);
                let now = self.members[number].harness.now;
                self.group().tick(now);
                self.deliver();
                self.members[number].run_application();
            }
        }
    }

    /// Advances the time until the condition is true.
    #[track_caller]
    pub fn run_until(
        &mut self,
        limit: Duration,
        mut condition: impl FnMut(&mut Self) -> bool,
    ) -> Duration {
        let mut waited = Duration::ZERO;
        while !condition(self) {
            assert!(
                waited < limit,
                "not within {limit:?}; member 0 saw:\n{}",
                self.members[0].harness.peer.transcript()
            );
            self.run(TICK);
            waited += TICK;
        }
        waited
    }

    /// Delivers delayed answers of the coordinator.
    fn deliver(&mut self) {
        let due = std::mem::take(&mut self.group().due);
        for (delayed, frame) in due {
            let harness = &mut self.members[delayed.client].harness;
            let latency = harness.peer.latency;
            harness.schedule(latency, Event::Received { connection: delayed.connection, frame });
        }
    }

    /// Waits until all partitions have owners, and checks that none has two.
    #[track_caller]
    pub fn settle(&mut self) {
        self.run_until(secs(60), |world| {
            let owned: usize = world.alive().map(|member| member.owned.len()).sum();
            owned == world.partitions
                && world.alive().all(|member| !member.handle.owned().is_empty())
        });
        self.check_owners();
    }

    pub fn alive(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.is_alive)
    }

    /// Checks that no partition has two owners.
    #[track_caller]
    pub fn check_owners(&self) {
        let mut owners = BTreeSet::new();
        for partition in self.alive().flat_map(|member| &member.owned) {
            assert!(owners.insert(partition), "{partition} has two owners");
        }
    }

    /// Appends records to all partitions.
    pub fn append(&self, count: i64) {
        self.group().logs.values_mut().for_each(|end| *end += count);
    }

    /// Replaces the topic by an empty one, for which the group has no offsets.
    pub fn recreate_topic(&mut self) {
        for member in &mut self.members {
            let cluster = &mut member.harness.peer.cluster;
            member.deleted_topics.push(cluster.topic("t").id);
            cluster.create("t", &vec![1; self.partitions]);
            member.read.clear();
        }
        let mut group = self.group();
        group.logs.values_mut().for_each(|end| *end = 0);
        group.committed.clear();
    }

    /// Kills a member. It does not leave the group.
    pub fn kill(&mut self, number: usize) {
        self.members[number].is_alive = false;
        self.members[number].owned.clear();
    }

    pub fn sizes(&self) -> Vec<usize> {
        self.alive().map(|member| member.owned.len()).collect()
    }
}

impl Member {
    /// Runs the applications. They poll in a loop and handle records at once.
    fn run_application(&mut self) {
        if !self.polls {
            return;
        }
        self.handle.begin_poll(None);
        while self.polls && self.handle_event() {
            // The application has handled its records, and polls again.
            self.handle.end_poll(self.harness.now);
            self.handle.begin_poll(None);
        }
        self.handle.end_poll(self.harness.now);
        self.end_transaction();
    }

    /// Commits the offsets of a session at once, or aborts if the coordinator would refuse them.
    fn end_transaction(&self) {
        let Some(group) = &self.transacts_with else { return };
        let mut group = group.lock().expect("no panic");
        if let Ok(transaction) = self.handle.transaction_offsets()
            && transaction.generation == group.generation
            && group.members.contains_key(&transaction.member_id)
            && !transaction
                .offsets
                .iter()
                .any(|offset| self.deleted_topics.contains(&offset.topic_id))
        {
            let offsets = &transaction.offsets;
            group
                .committed
                .extend(offsets.iter().map(|offset| (offset.partition.clone(), offset.offset)));
            (transaction.on_commit)(offsets);
        } else {
            // The handle refuses the rewind of a session, unless it comes from a `TransactLoop`.
            self.handle.convert(Handling::NextPoll);
            self.handle.rewind().expect("the application owns the consumer");
            self.handle.convert(Handling::Transaction);
        }
    }

    /// Handles one event. Returns false if there is none, or if the callback waits for a commit.
    fn handle_event(&mut self) -> bool {
        let mut cx = Context::from_waker(Waker::noop());
        let Poll::Ready(Some(event)) = self.handle.poll_event(&mut cx, self.harness.now) else {
            return false;
        };
        match event {
            GroupEvent::Rebalance(event) => {
                if self.commits_when_revoked && matches!(event, RebalanceEvent::Revoked(_)) {
                    let pending = self.callback_commit.take();
                    let mut pending = pending.unwrap_or_else(|| self.commit_all());
                    let Some(result) = pending.try_take() else {
                        self.callback_commit = Some(pending);
                        return false;
                    };
                    result.expect("the member may still commit");
                }
                match &event {
                    RebalanceEvent::Assigned(partitions) => {
                        self.owned.extend(partitions.iter().cloned());
                    }
                    RebalanceEvent::Revoked(partitions) | RebalanceEvent::Lost(partitions) => {
                        self.owned.retain(|owned| !partitions.contains(owned));
                    }
                }
                self.handle.complete_rebalance_event(&event, true);
                self.events.push(event);
            }
            GroupEvent::Fetched(Ok(fetched)) if self.deleted_topics.contains(&fetched.topic_id) => {
            }
            GroupEvent::Fetched(Ok(fetched)) => {
                assert!(
                    self.owned.contains(&fetched.partition),
                    "{} is not owned",
                    fetched.partition
                );
                let read = self.read.entry(fetched.partition.clone()).or_default();
                read.extend(fetched.from..fetched.next_offset);
            }
            GroupEvent::Fetched(Err(error)) => self.failed.push(error),
            GroupEvent::Failed(error) => {
                self.errors.push(error);
                // Stop here: otherwise the application would poll a fenced consumer without end.
                return false;
            }
        }
        true
    }

    pub fn commit_all(&self) -> PendingCommit {
        self.handle.commit(CommitScope::All, CommitMode::Sync, self.harness.now)
    }

    pub fn commit(&self, id: i32, offset: i64) -> PendingCommit {
        let offsets = BTreeMap::from([(partition(id), offset.into())]);
        self.handle.commit(CommitScope::Offsets(offsets), CommitMode::Sync, self.harness.now)
    }

    pub fn committed(&self, ids: &[i32]) -> PendingCommitted {
        let partitions = ids.iter().map(|id| partition(*id)).collect();
        self.handle.committed(partitions, self.harness.now)
    }

    pub fn subscribe(&self, topics: &[&str]) {
        self.handle.select(Some(TopicSelection::Names(
            topics.iter().map(|topic| (*topic).into()).collect(),
        )));
    }

    pub fn close(&self, timeout: Duration) {
        self.handle.close(self.harness.now + timeout);
    }

    /// Polls once, without waiting.
    pub fn poll_once(&self) -> Option<GroupEvent> {
        self.handle.begin_poll(None);
        let polled =
            self.handle.poll_event(&mut Context::from_waker(Waker::noop()), self.harness.now);
        self.handle.end_poll(self.harness.now);
        if let Poll::Ready(event) = polled { event } else { None }
    }

    /// Takes one batch of records without handling it.
    pub fn take_records(&mut self) -> TopicPartition {
        let polled = self.poll_once();
        let Some(GroupEvent::Fetched(Ok(fetched))) = polled else { panic!("{polled:?}") };
        fetched.partition
    }

    pub fn revoked(&self) -> usize {
        let revoked = |event: &RebalanceEvent| match event {
            RebalanceEvent::Revoked(partitions) => partitions.len(),
            _ => 0,
        };
        self.events.iter().map(revoked).sum()
    }

    pub fn lost(&self) -> usize {
        let is_lost = |event: &&RebalanceEvent| matches!(event, RebalanceEvent::Lost(_));
        self.events.iter().filter(is_lost).count()
    }
}

/// Whether a commit has failed because its partition belongs to another member.
pub fn is_not_owned<T>(result: &Result<T, Error>) -> bool {
    result.as_ref().is_err_and(|error| error.to_string().contains("does not belong to this member"))
}

/// Advances the time until a commit has ended.
#[track_caller]
pub fn outcome<T>(world: &mut World, mut pending: Pending<T>) -> Result<T, Error> {
    let mut outcome = None;
    world.run_until(secs(70), |_| {
        outcome = outcome.take().or_else(|| pending.try_take());
        outcome.is_some()
    });
    outcome.expect("it has ended").inspect_err(|error| assert_ne!(error.kind(), ErrorKind::Closed))
}
