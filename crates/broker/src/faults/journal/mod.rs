//! [`Journal`]: what a cluster did and saw, for scenarios and reports.
//!
//! The journal is off until a test starts it, and while it is off, a request costs only one atomic
//! load. It has one entry for each batch, fetch or commit, never for a record. All its lists have a
//! limit, and it counts what it drops. Handlers write to it through a [`JournalRecorder`].

mod events;
mod trace;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use milena_protocol::ApiKey;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::tasks::Clock;

pub(crate) use self::events::{
    ClientAction, ClientIndex, ClientRole, CoordinatorKey, FaultScope, JournalCopy, JournalEvent,
    JournalPartition, JournalStatus, LastCommit, Millis, ResponseStatus, SeenAppend, SeenClient,
    SeenCommit, SeenFault, SeenFetch, SeenLeader, SeenMember, SeenResponse, Work,
};
pub use self::events::{ClientName, RequestCounts};
pub(crate) use self::trace::{AcknowledgementStatus, ConnectionTrace};

/// About 80 MB.
const MAX_EVENTS: usize = 500_000;
/// The limit of each other list.
const MAX_ENTRIES: usize = 50_000;
const MAX_CLIENTS: usize = 1_000;
/// The length to which names are shortened. Clients choose them, and can send up to 32 KB.
const MAX_NAME_CHARS: usize = 255;

/// Identifies a fault in the journal.
pub(crate) type FaultNumber = u64;

/// The journal of a cluster.
#[derive(Debug, Default)]
pub(crate) struct Journal {
    started: OnceLock<JournalStart>,
    state: Mutex<JournalState>,
}

#[derive(Debug)]
struct JournalStart {
    at: Instant,
    at_unix_ms: i64,
}

#[derive(Debug)]
struct EventEntry {
    event: JournalEvent,
    /// For an append whose client expects a response.
    receipt: Option<Arc<AcknowledgementStatus>>,
}

#[derive(Debug)]
struct ClientEntry {
    client: SeenClient,
    connections: Vec<Arc<ConnectionTrace>>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct MemberKey {
    group: String,
    member_id: String,
}

#[derive(Debug)]
struct MemberEntry {
    member: SeenMember,
    /// The connection of its last request.
    connection: Arc<ConnectionTrace>,
}

#[derive(Debug, Default)]
struct JournalState {
    dropped: u64,
    events: VecDeque<EventEntry>,
    leaders: Vec<SeenLeader>,
    clients: Vec<ClientEntry>,
    members: BTreeMap<MemberKey, MemberEntry>,
    work: BTreeMap<(ClientIndex, ClientRole, JournalPartition), Work>,
    commits: BTreeMap<CoordinatorKey, LastCommit>,
    requests: RequestCounts,
    last_rejection: Option<Arc<str>>,
    last_unsupported_request: Option<Arc<str>>,
    last_fault: FaultNumber,
    /// The active faults. They are tracked even while the journal is off, because they are logged.
    active_faults: BTreeMap<FaultNumber, SeenFault>,
    ended_faults: Vec<SeenFault>,
}

impl Journal {
    /// Returns false if it was on already.
    pub(crate) fn start(&self) -> bool {
        let start = JournalStart { at: Instant::now(), at_unix_ms: Clock::default().now_ms() };
        self.started.set(start).is_ok()
    }

    pub(crate) fn is_on(&self) -> bool {
        self.started.get().is_some()
    }

    pub(crate) fn now(&self) -> Millis {
        self.started.get().map_or(0, |start| to_millis(start.at.elapsed()))
    }

    /// Records a fault, and writes it to the log.
    pub(crate) fn begin_fault(&self, what: String, scope: FaultScope) -> FaultNumber {
        tracing::info!("a fault begins: {what}");

        let state = &mut *self.state.lock();
        state.last_fault += 1;
        let fault = SeenFault { what, scope, from: self.now(), to: None };
        state.active_faults.insert(state.last_fault, fault);
        state.last_fault
    }

    /// Ends the active faults that match.
    pub(crate) fn end_faults(&self, matches: impl Fn(FaultNumber, &SeenFault) -> bool) {
        let mut ended = Vec::new();
        let mut state = self.state.lock();
        for (_, fault) in
            state.active_faults.extract_if(.., |number, fault| matches(*number, fault))
        {
            ended.push(SeenFault { to: Some(self.now()), ..fault });
        }

        if self.is_on() && state.has_room(|state| state.ended_faults.len()) {
            state.ended_faults.extend(ended.iter().cloned());
        }
        drop(state);

        for fault in ended {
            tracing::info!("a fault ends: {}", fault.what);
        }
    }

    pub(crate) fn record_leader(
        &self,
        partition: JournalPartition,
        leader: i32,
        is_internal: bool,
    ) {
        let mut state = self.state.lock();
        if state.has_room(|state| state.leaders.len()) {
            state.leaders.push(SeenLeader { at: self.now(), partition, leader, is_internal });
        }
    }

    /// Records an append of the cluster itself.
    pub(crate) fn record_own_append(&self, broker: i32, append: SeenAppend) {
        if self.is_on() {
            let mut state = self.state.lock();
            let action = ClientAction::Append(append);
            state.push(JournalEvent { at: self.now(), client: None, broker, action }, None);
        }
    }

    pub(crate) fn record_rejection(&self, reason: &str) {
        if self.is_on() {
            let state = &mut *self.state.lock();
            state.requests.rejections += 1;
            state.last_rejection = Some(reason.into());
        }
    }

    pub(crate) fn record_unsupported_request(&self, reason: &str) {
        if self.is_on() {
            self.state.lock().last_unsupported_request = Some(reason.into());
        }
    }

    /// The members of matching clients were ended on purpose, and need not leave.
    pub(crate) fn excuse_members(&self, matches: impl Fn(&ClientName) -> bool) {
        let JournalState { members, clients, .. } = &mut *self.state.lock();
        for MemberEntry { member, .. } in members.values_mut() {
            if clients.get(member.client.0).is_some_and(|entry| matches(&entry.client.name)) {
                member.must_leave = false;
            }
        }
    }

    /// Forgets the positions of all readers, because their program has ended.
    pub(crate) fn forget_positions(&self) {
        self.state.lock().work.values_mut().for_each(|work| work.position = -1);
    }

    /// Returns the recorder for a client's request; `None` if the journal is off.
    pub(crate) fn recorder(
        self: &Arc<Self>,
        broker: i32,
        connection: &Arc<ConnectionTrace>,
        name: impl FnOnce() -> ClientName,
    ) -> Option<JournalRecorder> {
        if !self.is_on() {
            return None;
        }

        let client = (*connection.client.get_or_init(|| self.connect(name(), connection)))?;

        Some(JournalRecorder {
            journal: Arc::clone(self),
            connection: Arc::clone(connection),
            client,
            broker,
        })
    }

    /// Adds a connection to its client, which may be new. Returns `None` if the list of clients is
    /// full.
    fn connect(
        &self,
        mut name: ClientName,
        connection: &Arc<ConnectionTrace>,
    ) -> Option<ClientIndex> {
        name.id = shorten(&name.id);
        let now = self.now();
        let state = &mut *self.state.lock();

        // Some libraries send their name only on their first connection.
        let is_same =
            |known: &ClientName| *known == name || (known.id == name.id && name.library.is_empty());
        let index = match state.clients.iter().position(|entry| is_same(&entry.client.name)) {
            Some(index) => index,
            None if state.clients.len() >= MAX_CLIENTS => {
                state.dropped += 1;
                return None;
            }
            None => {
                let client = SeenClient { name, first_request_at: now, ..Default::default() };
                state.clients.push(ClientEntry { client, connections: Vec::new() });
                state.clients.len() - 1
            }
        };

        let connections = &mut state.clients.get_mut(index)?.connections;
        connections.retain(|connection| connection.end.get().is_none());
        connections.push(Arc::clone(connection));
        Some(ClientIndex(index))
    }

    pub(crate) fn status(&self) -> JournalStatus {
        let state = self.state.lock();
        JournalStatus {
            now: self.now(),
            clients: state.clients(),
            work: state.work.values().copied().collect(),
            commits: state.commits.values().cloned().collect(),
            requests: state.requests,
            last_rejection: state.last_rejection.clone(),
            last_unsupported_request: state.last_unsupported_request.clone(),
        }
    }

    /// Whether a client has been a member of this group, or has committed offsets for it.
    pub(crate) fn has_seen_group(&self, group: &str) -> bool {
        let state = self.state.lock();
        let group = shorten(group);
        state.members.keys().any(|key| key.group == group)
            || state.commits.contains_key(&CoordinatorKey::Group(group.into()))
    }

    /// `None` if the journal is off.
    pub(crate) fn copy(&self) -> Option<JournalCopy> {
        let started_at_unix_ms = self.started.get()?.at_unix_ms;
        let state = self.state.lock();

        let events = state.events.iter().map(|EventEntry { event, receipt }| {
            let mut event = event.clone();
            if let (ClientAction::Append(append), Some(receipt)) = (&mut event.action, receipt) {
                append.response = receipt.response();
            }
            event
        });
        let members = state.members.values().map(|MemberEntry { member, connection }| SeenMember {
            has_hung_up: connection.is_closed_by_client(),
            ..member.clone()
        });

        let mut faults: Vec<_> =
            state.ended_faults.iter().chain(state.active_faults.values()).cloned().collect();
        faults.sort_by_key(|fault| fault.from);

        Some(JournalCopy {
            now: self.now(),
            started_at_unix_ms,
            dropped: state.dropped,
            clients: state.clients(),
            events: events.collect(),
            leaders: state.leaders.clone(),
            members: members.collect(),
            faults,
        })
    }
}

impl JournalState {
    /// Whether a list can take another entry. If not, the entry counts as dropped.
    fn has_room(&mut self, len: impl FnOnce(&Self) -> usize) -> bool {
        let has_room = len(self) < MAX_ENTRIES;
        self.dropped += u64::from(!has_room);
        has_room
    }

    fn push(&mut self, event: JournalEvent, receipt: Option<Arc<AcknowledgementStatus>>) {
        if self.events.len() >= MAX_EVENTS {
            self.events.pop_front();
            self.dropped += 1;
        }
        self.events.push_back(EventEntry { event, receipt });
    }

    fn clients(&self) -> Vec<SeenClient> {
        let clients = self.clients.iter().map(|ClientEntry { client, connections }| {
            let ends = || connections.iter().map(|connection| connection.end.get());
            let is_connected = ends().any(|end| end.is_none());
            let is_last_by_client = ends().flatten().max().is_some_and(|end| end.is_by_client);
            SeenClient {
                is_connected,
                has_ended: !is_connected && is_last_by_client,
                ..client.clone()
            }
        });
        clients.collect()
    }
}

/// Writes the actions of one request to the journal.
#[derive(Debug, Clone)]
pub(crate) struct JournalRecorder {
    journal: Arc<Journal>,
    connection: Arc<ConnectionTrace>,
    client: ClientIndex,
    broker: i32,
}

impl JournalRecorder {
    pub(crate) fn record(&self, action: ClientAction) {
        self.push(&mut self.journal.state.lock(), action, None);
    }

    /// The time is read under the lock, so that the events are sorted.
    fn push(
        &self,
        state: &mut JournalState,
        action: ClientAction,
        receipt: Option<Arc<AcknowledgementStatus>>,
    ) {
        let at = self.journal.now();
        state.push(
            JournalEvent { at, client: Some(self.client), broker: self.broker, action },
            receipt,
        );
    }

    /// Returns the entry for this client's work on a partition; `None` if it is new and the list is
    /// full.
    fn work<'a>(
        &self,
        state: &'a mut JournalState,
        role: ClientRole,
        partition: JournalPartition,
    ) -> Option<&'a mut Work> {
        let Self { client, broker, .. } = *self;
        let key = (client, role, partition);
        if !state.work.contains_key(&key) && !state.has_room(|state| state.work.len()) {
            return None;
        }

        let new = Work {
            client,
            role,
            partition,
            count: 0,
            first_at: 0,
            last_at: 0,
            broker,
            acks: 0,
            position: -1,
            started_from: None,
            rereads: 0,
            committed: 0,
            committed_at: None,
        };
        Some(state.work.entry(key).or_insert(new))
    }

    fn count(&self, work: &mut Work) {
        work.last_at = self.journal.now();
        work.broker = self.broker;
        if work.count == 0 {
            work.first_at = work.last_at;
        }
        work.count += 1;
    }

    /// Records an append. Call this before the response to the request is queued.
    pub(crate) fn record_append(&self, append: SeenAppend) -> Arc<AcknowledgementStatus> {
        let state = &mut *self.journal.state.lock();
        let receipt = self.connection.receipt();
        if let Some(work) = self.work(state, ClientRole::Writer, append.partition) {
            work.acks = append.acks;
            self.count(work);
        }

        state.requests.writes += 1;
        let awaited = (append.acks != 0).then(|| Arc::clone(&receipt));
        self.push(state, ClientAction::Append(append), awaited);
        receipt
    }

    pub(crate) fn record_fetch(&self, fetch: SeenFetch) {
        // A fetch that waits for records can outlive its program. Its response reaches no client.
        if self.connection.is_closed_by_client() {
            return;
        }

        let state = &mut *self.journal.state.lock();
        let Some(work) = self.work(state, ClientRole::Reader, fetch.partition) else { return };
        let previous = std::mem::replace(&mut work.position, fetch.to);
        let has_records = fetch.to > fetch.from;

        // The reader begins, or has gone back to an earlier offset.
        if previous < 0 || fetch.from < previous {
            work.rereads += u64::from(has_records && work.started_from == Some(fetch.from));
            work.started_from = Some(fetch.from);
        }

        if has_records {
            self.count(work);
            state.requests.fetches += 1;
        } else if previous == fetch.to {
            return;
        }

        self.push(state, ClientAction::Fetch(fetch), None);
    }

    pub(crate) fn record_commit(
        &self,
        group: &str,
        is_by_member: bool,
        is_transactional: bool,
        offsets: Vec<(JournalPartition, i64)>,
    ) {
        let state = &mut *self.journal.state.lock();
        let group = Arc::<str>::from(shorten(group));
        state.requests.commits += u64::from(!is_transactional);

        for (partition, offset) in offsets {
            if let Some(work) = state.work.get_mut(&(self.client, ClientRole::Reader, partition))
                && offset > work.committed
            {
                work.committed = offset;
                work.committed_at = Some(self.journal.now());
            }

            let commit = SeenCommit { group: Arc::clone(&group), partition, offset, is_by_member };
            self.push(state, ClientAction::Commit(commit), None);
        }

        self.record_last_commit(state, CoordinatorKey::Group(group));
    }

    pub(crate) fn record_end_of_transaction(&self, transactional_id: &str, producer_id: i64) {
        let state = &mut *self.journal.state.lock();
        state.requests.transactions += 1;
        self.push(state, ClientAction::EndTransaction { producer_id }, None);
        self.record_last_commit(state, CoordinatorKey::Transaction(shorten(transactional_id)));
    }

    pub(crate) fn record_late_transaction_commit(&self) {
        self.journal.state.lock().requests.late_transaction_commits += 1;
    }

    fn record_last_commit(&self, state: &mut JournalState, of: CoordinatorKey) {
        if state.commits.contains_key(&of) || state.has_room(|state| state.commits.len()) {
            let Self { client, broker, .. } = *self;
            let commit = LastCommit { of: of.clone(), client, broker, at: self.journal.now() };
            state.commits.insert(of, commit);
        }
    }

    /// Records a request of a member. `must_leave` is false for a member that stays in its group on
    /// purpose, and for a request to leave.
    pub(crate) fn record_member(
        &self,
        group: &str,
        member_id: &str,
        session_timeout: Option<Duration>,
        must_leave: bool,
    ) {
        let state = &mut *self.journal.state.lock();
        let key = MemberKey { group: shorten(group), member_id: shorten(member_id) };
        let before = state.members.remove(&key).map(|entry| entry.member);
        let now = self.journal.now();
        let before = before.as_ref();
        if before.is_none() && !state.has_room(|state| state.members.len()) {
            return;
        }

        let member = SeenMember {
            group: key.group.clone(),
            client: self.client,
            first_seen_at: before.map_or(now, |member| member.first_seen_at),
            seen_at: now,
            session_timeout_ms: session_timeout
                .map(to_millis)
                .or(before.and_then(|member| member.session_timeout_ms)),
            must_leave: must_leave && before.is_none_or(|member| member.must_leave),
            has_hung_up: false,
        };
        state.members.insert(key, MemberEntry { member, connection: Arc::clone(&self.connection) });
    }

    /// Recognizes kafkajs, which does not send its name, by the name of its assignor.
    pub(crate) fn record_assignor(&self, assignor: &str) {
        if assignor == "RoundRobinAssigner"
            && let Some(ClientEntry { client, .. }) =
                self.journal.state.lock().clients.get_mut(self.client.0)
            && client.name.library.is_empty()
        {
            "kafkajs".clone_into(&mut client.name.library);
        }
    }

    pub(crate) fn record_request(&self, api: ApiKey) {
        let state = &mut *self.journal.state.lock();
        state.requests.total += 1;

        if api == ApiKey::OffsetFetch {
            self.push(state, ClientAction::PositionLookup, None);
        } else if api == ApiKey::Metadata
            && let Some(ClientEntry { client, .. }) = state.clients.get_mut(self.client.0)
        {
            client.metadata_broker = Some(self.broker);
        }
    }
}

pub(crate) fn to_millis(time: Duration) -> Millis {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Keeps the end of a long name: a member id ends with its random part.
fn shorten(name: &str) -> String {
    name.chars().skip(name.chars().count().saturating_sub(MAX_NAME_CHARS)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_02_journal_is_off_until_it_is_started() {
        let journal = Arc::new(Journal::default());
        assert!(journal.recorder(1, &Arc::default(), ClientName::default).is_none());
        journal.begin_fault("black hole 1".to_owned(), FaultScope::BlackHole(1));
        journal.end_faults(|_, _| true);
        journal.start();
        assert!(journal.copy().unwrap().faults.is_empty());
    }

    #[test]
    fn only_a_return_to_the_same_offset_is_a_reread() {
        let journal = Arc::new(Journal::default());
        journal.start();
        let recorder = journal.recorder(1, &Arc::default(), ClientName::default).unwrap();
        let partition = JournalPartition { topic: milena_protocol::Uuid([1; 16]), number: 0 };
        for (from, to, rereads) in
            [(0, 5, 0), (5, 9, 0), (0, 9, 1), (3, 9, 1), (6, 9, 1), (6, 9, 2), (9, 9, 2)]
        {
            recorder.record_fetch(SeenFetch { partition, from, to, reads_committed: false });
            assert_eq!(journal.status().work[0].rereads, rereads, "{from}..{to}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn check_07_only_a_higher_commit_is_progress() {
        let journal = Arc::new(Journal::default());
        journal.start();
        let recorder = journal.recorder(1, &Arc::default(), ClientName::default).unwrap();
        let partition = JournalPartition { topic: milena_protocol::Uuid([1; 16]), number: 0 };
        recorder.record_fetch(SeenFetch { partition, from: 0, to: 9, reads_committed: false });
        for (offset, at) in [(0, None), (2, Some(20)), (2, Some(20)), (1, Some(20)), (3, Some(50))]
        {
            tokio::time::advance(Duration::from_millis(10)).await;
            recorder.record_commit("g", true, false, vec![(partition, offset)]);
            assert_eq!(journal.status().work[0].committed_at, at, "{offset}");
        }
    }

    #[test]
    fn check_02_full_journal_counts_what_it_drops() {
        let journal = Arc::new(Journal::default());
        journal.start();
        let recorder = journal.recorder(1, &Arc::default(), ClientName::default).unwrap();
        for _ in 0..MAX_EVENTS + 3 {
            recorder.record(ClientAction::PositionLookup);
        }
        let state = journal.state.lock();
        assert_eq!((state.events.len(), state.dropped), (MAX_EVENTS, 3));
    }
}
