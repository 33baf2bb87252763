//! [`FetchSessionCache`]: incremental fetch sessions of consumers and followers (KIP-227).
//!
//! A request in a session names only the partitions that changed since the previous request; the
//! response names only partitions with new data. The session registers a waiter with all of its
//! partitions. So a request reads only the partitions that it names, those that changed since the
//! previous request, and those with more data to return. Idle partitions cost nothing.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use foldhash::HashMap;
use milena_protocol::messages::fetch_request::FetchPartition;
use milena_protocol::messages::fetch_response::PartitionData;
use milena_protocol::messages::{FetchRequest, FetchableTopicResponse};
use milena_protocol::{ErrorCode, Uuid};
use parking_lot::Mutex;

use super::replica::SessionClock;
use super::{Partition, PartitionProgress, Waiter, WaiterRegistration};
use crate::principal::Principal;

/// `max.incremental.fetch.session.cache.slots`.
const MAX_SESSIONS: usize = 1_000;
/// Memory limit for all sessions together. Kafka limits only their number, but one request of 10 MB
/// creates a session of 130 MB.
const MAX_BYTES: usize = 64 << 20;
/// Memory limit for one session, about 40,000 partitions, so that a few large sessions cannot take
/// all the memory.
const MAX_SESSION_BYTES: usize = MAX_BYTES / 4;
/// A session that was idle for this long may be evicted
/// (`min.incremental.fetch.session.eviction.ms`).
const MIN_EVICTION: Duration = Duration::from_mins(2);
/// The session id of a client without a session.
const NO_SESSION: i32 = 0;
/// The session epoch of a request that asks for a new session.
const INITIAL_EPOCH: i32 = 0;
/// The session epoch of a request that closes its session, or does not want one.
const FINAL_EPOCH: i32 = -1;

/// The fetch sessions of one broker, limited in number and in bytes.
///
/// A new session evicts idle sessions. A follower's session may evict any client's session. A
/// client gets no session if there is no room: it then names all partitions in each request.
#[derive(Debug, Default)]
pub(crate) struct FetchSessionCache {
    sessions: HashMap<i32, FetchSession>,
    /// Sum of all [`FetchSession::bytes`].
    bytes: usize,
    /// Partitions of closed sessions. [`drop_ended`] drops them after the cache's lock is released,
    /// because unregistering the waiter takes one lock for each partition.
    ended: Vec<CachedPartitions>,
    hasher: RandomState,
}

#[derive(Debug)]
struct FetchSession {
    next_epoch: i32,
    used_at: Duration,
    client: FetchClient,
    /// Approximate memory use.
    bytes: usize,
    /// `None` while a request uses them.
    partitions: Option<CachedPartitions>,
}

/// The client that owns a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FetchClient {
    /// Whether the client identifies topics by id.
    pub(crate) by_id: bool,
    /// The broker id, if the client is a follower.
    pub(crate) follower: Option<i32>,
    /// See [`FetchSessionCache::owner`].
    pub(crate) owner: u64,
}

/// A fetch request, within a session or without one (Kafka: `FetchContext`).
///
/// If it is dropped without [`finish`](Self::finish), the session is closed, because the client has
/// got no response.
#[derive(Debug)]
pub(crate) struct FetchContext {
    sessions: Arc<Mutex<FetchSessionCache>>,
    /// [`NO_SESSION`] for a request without a session.
    session_id: i32,
    client: FetchClient,
    /// Whether the response omits unchanged partitions.
    is_incremental: bool,
    pub(crate) partitions: CachedPartitions,
}

impl FetchContext {
    /// Starts a request. `random_id` generates session ids.
    ///
    /// # Errors
    /// FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH, or FETCH_SESSION_TOPIC_ID_ERROR if
    /// the client switched between topic names and topic ids within the session. The client then
    /// starts a new session.
    pub(crate) fn begin(
        sessions: &Arc<Mutex<FetchSessionCache>>,
        request: &FetchRequest,
        client: FetchClient,
        now: Duration,
        random_id: impl FnMut() -> i32,
    ) -> Result<Self, ErrorCode> {
        let is_incremental = ![INITIAL_EPOCH, FINAL_EPOCH].contains(&request.session_epoch);
        let mut partitions = CachedPartitions::default();
        let mut session_id = NO_SESSION;
        if is_incremental {
            session_id = request.session_id;
            partitions = sessions.lock().take_partitions(request, client, now)?;
        }

        let bytes_before = partitions.bytes;
        partitions.change(request);
        let bytes = partitions.bytes;

        if !is_incremental {
            let mut cache = sessions.lock();
            if cache.session_of(request.session_id, client).is_some() {
                cache.remove(request.session_id);
            }
            cache.remove_older_sessions_of(client);
            if request.session_epoch == INITIAL_EPOCH {
                session_id = cache.create_session(bytes, client, now, random_id);
            }
        }

        let is_emptied = is_incremental && bytes == 0 && client.follower.is_none();
        if is_emptied {
            // A client that has removed its last partition needs no session any more. This request
            // is then one without a session.
            sessions.lock().remove(std::mem::replace(&mut session_id, NO_SESSION));
            partitions.add_all(request);
        }

        partitions.clock.set(now);
        let fetch =
            Self { sessions: sessions.clone(), session_id, client, is_incremental, partitions };

        let has_new_size = is_incremental && session_id != NO_SESSION && bytes != bytes_before;
        if has_new_size && !sessions.lock().resize(session_id, bytes) {
            // The session has grown too large, and dropping `fetch` closes it. The client sends a
            // full request next, and gets a new session if there is room.
            return Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
        }

        drop_ended(sessions);
        Ok(fetch)
    }

    /// The session id for the response; [`NO_SESSION`] for a request without a session.
    pub(crate) fn session_id(&self) -> i32 {
        self.session_id
    }

    /// Builds the response from the last read of each partition, and keeps the session. An
    /// incremental response omits unchanged partitions.
    pub(crate) fn finish(mut self, reads: Vec<PartitionRead>) -> Vec<FetchableTopicResponse> {
        let follower = if self.session_id == NO_SESSION { None } else { self.client.follower };
        let responses = self.partitions.build_response(reads, self.is_incremental, follower);
        self.keep_session();
        responses
    }

    /// Ends a request without reading. Returns the session id for the response: a full fetch then
    /// gets no session.
    pub(crate) fn finish_without_reading(self) -> i32 {
        if self.is_incremental { self.keep_session() } else { NO_SESSION }
    }

    fn keep_session(mut self) -> i32 {
        let session_id = std::mem::replace(&mut self.session_id, NO_SESSION);
        if let Some(session) = self.sessions.lock().sessions.get_mut(&session_id) {
            session.partitions = Some(std::mem::take(&mut self.partitions));
        }
        session_id
    }
}

impl Drop for FetchContext {
    fn drop(&mut self) {
        if self.session_id != NO_SESSION {
            self.sessions.lock().remove(self.session_id);
            drop_ended(&self.sessions);
        }
    }
}

fn drop_ended(sessions: &Mutex<FetchSessionCache>) {
    let ended = std::mem::take(&mut sessions.lock().ended);
    drop(ended);
}

impl FetchSessionCache {
    /// Returns the hash that identifies a principal as the owner of sessions. Other principals can
    /// neither use nor close those sessions.
    pub(crate) fn owner(&self, principal: &Principal) -> u64 {
        self.hasher.hash_one(principal)
    }

    fn session_of(&mut self, id: i32, client: FetchClient) -> Option<&mut FetchSession> {
        self.sessions.get_mut(&id).filter(|session| session.client.owner == client.owner)
    }

    /// Lends the partitions of a session to a request.
    fn take_partitions(
        &mut self,
        request: &FetchRequest,
        client: FetchClient,
        now: Duration,
    ) -> Result<CachedPartitions, ErrorCode> {
        let session = self
            .session_of(request.session_id, client)
            .ok_or(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)?;

        if session.next_epoch != request.session_epoch {
            return Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        }
        if session.client != client {
            return Err(ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR);
        }

        // The client must not send the next request of a session before it has received the
        // response to the previous one.
        let partitions = session.partitions.take().ok_or(ErrorCode::INVALID_FETCH_SESSION_EPOCH)?;
        session.next_epoch =
            if session.next_epoch == i32::MAX { 1 } else { session.next_epoch + 1 };
        session.used_at = now;
        Ok(partitions)
    }

    /// Creates a session with `bytes` of partitions and returns its id; [`NO_SESSION`] when there
    /// is no room.
    fn create_session(
        &mut self,
        bytes: usize,
        client: FetchClient,
        now: Duration,
        mut random_id: impl FnMut() -> i32,
    ) -> i32 {
        if !self.try_evict(bytes, client, now) {
            return NO_SESSION;
        }

        let session_id = loop {
            let id = random_id();
            if id > 0 && !self.sessions.contains_key(&id) {
                break id;
            }
        };

        self.bytes += bytes;
        let session = FetchSession { next_epoch: 1, used_at: now, client, bytes, partitions: None };
        self.sessions.insert(session_id, session);
        session_id
    }

    /// Records the new size of a session. Returns false if it is too large.
    fn resize(&mut self, session_id: i32, bytes: usize) -> bool {
        let Some(session) = self.sessions.get_mut(&session_id) else { return false };
        let before = std::mem::replace(&mut session.bytes, bytes);
        self.bytes = self.bytes - before + bytes;
        bytes <= before || (bytes <= MAX_SESSION_BYTES && self.bytes <= MAX_BYTES)
    }

    /// Evicts sessions until there is room for `bytes` more. Returns false if that is impossible
    /// (Kafka: `FetchSessionCache.tryEvict`).
    fn try_evict(&mut self, bytes: usize, client: FetchClient, now: Duration) -> bool {
        if bytes > MAX_SESSION_BYTES {
            return false;
        }

        while self.sessions.len() >= MAX_SESSIONS || self.bytes + bytes > MAX_BYTES {
            let is_evictable = |session: &FetchSession| {
                let is_unused = now.saturating_sub(session.used_at) > MIN_EVICTION;
                is_unused || (client.follower.is_some() && session.client.follower.is_none())
            };

            let evictable = self.sessions.iter().filter(|(_, session)| is_evictable(session));
            let oldest = evictable.min_by_key(|(id, session)| (session.used_at, **id));
            let Some(id) = oldest.map(|(id, _)| *id) else { return false };
            self.remove(id);
        }
        true
    }

    /// Removes a follower's earlier sessions, because it needs only one. An older one is from
    /// before a restart of the follower, or from its previous role.
    fn remove_older_sessions_of(&mut self, client: FetchClient) {
        if client.follower.is_none() {
            return;
        }

        let older = self.sessions.iter().filter(|(_, session)| session.client == client);
        let older: Vec<i32> = older.map(|(id, _)| *id).collect();
        for id in older {
            self.remove(id);
        }
    }

    fn remove(&mut self, id: i32) {
        if let Some(session) = self.sessions.remove(&id) {
            self.bytes -= session.bytes;
            self.ended.extend(session.partitions);
        }
    }
}

/// A topic by name or, in newer versions, by id; the other field is empty.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct TopicKey {
    pub(crate) name: String,
    pub(crate) id: Uuid,
}

/// The partitions of a session, or of a request without a session.
#[derive(Debug, Default)]
pub(crate) struct CachedPartitions {
    /// Indexed by the index that was passed to [`Partition::register`].
    partitions: Vec<Option<CachedPartition>>,
    indexes: HashMap<(Arc<TopicKey>, i32), usize>,
    /// Unused indexes of `partitions`.
    free: Vec<usize>,
    /// Indexes of the partitions to read, in this order. A partition that returned records moves to
    /// the end.
    due: Vec<usize>,
    /// Approximate memory use.
    bytes: usize,
    waiter: Arc<Waiter>,
    /// The time of a follower's last fetch in this session.
    clock: Arc<SessionClock>,
    /// The version of the client's permissions at the last request.
    rights_version: u64,
}

/// A partition in a fetch request or session (Kafka: `CachedPartition`).
#[derive(Debug)]
pub(crate) struct CachedPartition {
    pub(crate) topic: Arc<TopicKey>,
    pub(crate) requested: FetchPartition,
    /// The offsets in the last response; `None` if the next response must include the partition.
    pub(crate) last_response: Option<ResponseOffsets>,
    /// The partition while a request reads it, or the reason why it cannot be read.
    pub(crate) partition: Result<Arc<Partition>, ErrorCode>,
    /// The partition's progress at the last read.
    pub(crate) last_progress: PartitionProgress,
    registration: Option<WaiterRegistration>,
    is_due: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ResponseOffsets {
    pub(crate) high_watermark: i64,
    pub(crate) last_stable_offset: i64,
    pub(crate) log_start_offset: i64,
}

/// The result of reading one partition for a fetch.
#[derive(Debug)]
pub(crate) struct PartitionRead {
    /// Index in [`CachedPartitions`].
    pub(crate) index: usize,
    pub(crate) data: PartitionData,
    /// Whether the next read can wait until the partition changes.
    pub(crate) is_idle: bool,
}

/// Approximate memory use of one partition in a session.
fn partition_bytes(topic: &TopicKey) -> usize {
    /// The memory for the waiter's registration at the partition, and the entry in the index.
    const REGISTRATION: usize = 128;
    size_of::<Option<CachedPartition>>() + topic.name.len() + REGISTRATION
}

impl CachedPartitions {
    /// Adds and removes the partitions that a request names.
    ///
    /// A request may both add and remove the same partition. For a client, the removal wins, as in
    /// Kafka. For a follower, the partition is removed and then added again, which is how a
    /// follower asks for the partition's full state.
    fn change(&mut self, request: &FetchRequest) {
        let is_follower = request.replica_state.replica_id >= 0;
        if is_follower {
            self.forget_all(request);
        }
        self.add_all(request);
        // A full request has nothing to forget.
        if !is_follower && ![INITIAL_EPOCH, FINAL_EPOCH].contains(&request.session_epoch) {
            self.forget_all(request);
        }
    }

    fn add_all(&mut self, request: &FetchRequest) {
        for topic in &request.topics {
            let key = Arc::new(TopicKey { name: topic.topic.clone(), id: topic.topic_id });
            for requested in &topic.partitions {
                self.add(&key, requested);
            }
        }
    }

    fn forget_all(&mut self, request: &FetchRequest) {
        for forgotten in &request.forgotten_topics_data {
            let topic =
                Arc::new(TopicKey { name: forgotten.topic.clone(), id: forgotten.topic_id });
            for partition in &forgotten.partitions {
                self.forget(&topic, *partition);
            }
        }

        if !request.forgotten_topics_data.is_empty() {
            self.due.retain(|index| self.partitions[*index].is_some());
        }
    }

    fn forget(&mut self, topic: &Arc<TopicKey>, partition: i32) {
        let Some(index) = self.indexes.remove(&(topic.clone(), partition)) else { return };
        self.partitions[index] = None;
        self.free.push(index);
        self.bytes -= partition_bytes(topic);
    }

    fn add(&mut self, topic: &Arc<TopicKey>, requested: &FetchPartition) {
        if let Some(&index) = self.indexes.get(&(topic.clone(), requested.partition)) {
            if let Some(known) = &mut self.partitions[index] {
                known.requested = requested.clone();
            }
            return self.set_due(index);
        }

        let new = CachedPartition {
            topic: topic.clone(),
            requested: requested.clone(),
            last_response: None,
            partition: Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            last_progress: PartitionProgress::default(),
            registration: None,
            is_due: false,
        };

        let index = match self.free.pop() {
            Some(index) => index,
            None => {
                self.partitions.push(None);
                self.partitions.len() - 1
            }
        };
        self.partitions[index] = Some(new);
        self.indexes.insert((topic.clone(), requested.partition), index);
        self.bytes += partition_bytes(topic);
        self.set_due(index);
    }

    fn set_due(&mut self, index: usize) {
        // A partition that was removed from the session may still report a change.
        if let Some(Some(partition)) = self.partitions.get_mut(index)
            && !partition.is_due
        {
            partition.is_due = true;
            self.due.push(index);
        }
    }

    /// Makes all partitions due if the client's permissions have changed, so that idle ones are
    /// authorized again, too.
    pub(crate) fn set_rights_version(&mut self, version: u64) {
        if std::mem::replace(&mut self.rights_version, version) != version {
            (0..self.partitions.len()).for_each(|index| self.set_due(index));
        }
    }

    /// The partitions to read, with their indexes.
    pub(crate) fn due(&self) -> impl Iterator<Item = (usize, &CachedPartition)> {
        self.due.iter().filter_map(|index| Some((*index, self.partitions.get(*index)?.as_ref()?)))
    }

    /// Looks up the partitions to read, and registers the session's waiter with new ones.
    pub(crate) fn find_due(
        &mut self,
        find: &impl Fn(&TopicKey, i32) -> Result<Arc<Partition>, ErrorCode>,
    ) {
        for index in self.waiter.take_changed() {
            self.set_due(index);
        }

        for position in 0..self.due.len() {
            self.find(self.due[position], find);
        }
    }

    /// The topic and the number of each partition, including idle ones.
    pub(crate) fn keys(&self) -> impl Iterator<Item = (&TopicKey, i32)> {
        self.indexes.keys().map(|(topic, partition)| (&**topic, *partition))
    }

    /// Looks up a partition, and registers the waiter with it if necessary. Returns true if the
    /// lookup fails, or finds a different partition than the last time.
    fn find(
        &mut self,
        index: usize,
        find: &impl Fn(&TopicKey, i32) -> Result<Arc<Partition>, ErrorCode>,
    ) -> bool {
        let Some(Some(cached)) = self.partitions.get_mut(index) else { return false };
        cached.partition = find(&cached.topic, cached.requested.partition);
        let Ok(partition) = &cached.partition else { return true };

        let is_known =
            cached.registration.as_ref().is_some_and(|known| partition.has_registered(known));
        if !is_known {
            // Register before reading, so that no append between the two is missed.
            cached.registration = Some(partition.register(&self.waiter, index));
        }
        !is_known
    }

    /// Records the progress of all partitions that are read next.
    pub(crate) fn record_progress(&mut self, is_follower: bool) {
        for index in &self.due {
            if let Some(Some(cached)) = self.partitions.get_mut(*index)
                && let Ok(partition) = &cached.partition
            {
                cached.last_progress = partition.progress(is_follower);
            }
        }
    }

    /// Waits until at least `missing` bytes have become readable since the last read, or until
    /// another event, such as a new leader. Cancel safe.
    pub(crate) async fn wait_for_changes(
        &mut self,
        missing: u64,
        is_follower: bool,
        find: &impl Fn(&TopicKey, i32) -> Result<Arc<Partition>, ErrorCode>,
    ) {
        let waiter = self.waiter.clone();
        let mut bytes = 0_u64;
        let mut has_event = false;

        while !has_event && bytes < missing {
            for index in waiter.wait_for_changes().await {
                has_event |= self.find(index, find);
                self.set_due(index);

                let Some(Some(cached)) = self.partitions.get_mut(index) else { continue };
                let Ok(partition) = &cached.partition else { continue };
                let before =
                    std::mem::replace(&mut cached.last_progress, partition.progress(is_follower));
                has_event |= cached.last_progress.events != before.events;
                bytes = bytes.saturating_add(cached.last_progress.bytes.wrapping_sub(before.bytes));
            }
        }
    }

    /// Builds the response from the results of the last read.
    fn build_response(
        &mut self,
        reads: Vec<PartitionRead>,
        is_incremental: bool,
        follower: Option<i32>,
    ) -> Vec<FetchableTopicResponse> {
        let mut responses: Vec<FetchableTopicResponse> = Vec::new();
        let mut last_topic = None;
        let mut got_records = Vec::new();
        self.due.clear();

        for PartitionRead { index, data, is_idle } in reads {
            let Some(Some(cached)) = self.partitions.get_mut(index) else { continue };
            let has_changed = cached.update_response_data(&data);

            // Take the reference out of the session, or an idle session would keep a deleted
            // partition in memory.
            let found = std::mem::replace(
                &mut cached.partition,
                Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            );
            cached.is_due = !is_idle;
            if has_records(&data) {
                got_records.push(index);
            } else if !is_idle {
                self.due.push(index);
            } else if let (Ok(partition), Some(replica)) = (found, follower) {
                partition.set_follower_idle(replica, &self.clock);
            }

            if is_incremental && !has_changed {
                continue;
            }

            match responses.last_mut() {
                Some(response) if last_topic.as_ref() == Some(&cached.topic) => {
                    response.partitions.push(data);
                }
                _ => responses.push(FetchableTopicResponse {
                    topic: cached.topic.name.clone(),
                    topic_id: cached.topic.id,
                    partitions: vec![data],
                }),
            }
            last_topic = Some(cached.topic.clone());
        }

        // Partitions that returned records are read last next time, so that they cannot starve the
        // others.
        self.due.extend(got_records);
        responses
    }
}

impl CachedPartition {
    /// Whether an earlier lookup has found the partition.
    pub(crate) fn was_found(&self) -> bool {
        self.registration.is_some()
    }

    /// Whether the response must include this partition. Remembers the offsets as sent (Kafka:
    /// `CachedPartition.maybeUpdateResponseData`).
    fn update_response_data(&mut self, data: &PartitionData) -> bool {
        let current = ResponseOffsets {
            high_watermark: data.high_watermark,
            last_stable_offset: data.last_stable_offset,
            log_start_offset: data.log_start_offset,
        };
        let failed = !data.error_code.is_ok() || data.diverging_epoch.end_offset >= 0;
        let redirected = data.preferred_read_replica >= 0;
        let has_changed =
            has_records(data) || failed || redirected || self.last_response != Some(current);

        // After an error, forget the offsets, so that the next response includes the partition even
        // if they are unchanged.
        self.last_response = (!failed).then_some(current);
        has_changed
    }
}

fn has_records(data: &PartitionData) -> bool {
    data.records.as_ref().is_some_and(|records| !records.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use milena_protocol::messages::fetch_request::{FetchTopic, ForgottenTopic};

    const CONSUMER: FetchClient = FetchClient { by_id: false, follower: None, owner: 0 };
    const FOLLOWER: FetchClient = FetchClient { by_id: false, follower: Some(2), owner: 0 };

    type Sessions = Arc<Mutex<FetchSessionCache>>;

    fn topic(partitions: &[i32]) -> FetchTopic {
        let requested =
            |partition: &i32| FetchPartition { partition: *partition, ..Default::default() };
        let partitions = partitions.iter().map(requested).collect();
        FetchTopic { topic: "t".to_owned(), partitions, ..Default::default() }
    }

    fn request(session_id: i32, session_epoch: i32, partitions: &[i32]) -> FetchRequest {
        let topics = if partitions.is_empty() { Vec::new() } else { vec![topic(partitions)] };
        FetchRequest { session_id, session_epoch, topics, ..Default::default() }
    }

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn due(fetch: &FetchContext) -> Vec<i32> {
        fetch.partitions.due().map(|(_, cached)| cached.requested.partition).collect()
    }

    /// Ends a fetch with one read result for each partition that is due. Returns the partitions in
    /// the response.
    fn finish(fetch: FetchContext, found: Vec<(PartitionData, bool)>) -> Vec<i32> {
        let indexes: Vec<_> = fetch.partitions.due().map(|(index, _)| index).collect();
        assert_eq!(indexes.len(), found.len());
        let to_partition_read = |(index, (data, is_idle))| PartitionRead { index, data, is_idle };
        let responses =
            fetch.finish(indexes.into_iter().zip(found).map(to_partition_read).collect());
        responses
            .iter()
            .flat_map(|topic| &topic.partitions)
            .map(|data| data.partition_index)
            .collect()
    }

    #[test]
    fn partition_that_is_added_and_forgotten_stays_for_followers() {
        for (replica_id, expected) in [(-1, vec![0]), (2, vec![0, 1])] {
            let mut change = request(7, 1, &[0, 1]);
            change.replica_state.replica_id = replica_id;
            change.forgotten_topics_data = vec![ForgottenTopic {
                topic: "t".to_owned(),
                partitions: vec![1],
                ..Default::default()
            }];
            let mut partitions = CachedPartitions::default();
            partitions.change(&change);
            assert!(partitions.due().map(|(_, cached)| cached.requested.partition).eq(expected));
        }
    }

    fn data(partition_index: i32, high_watermark: i64, records: &'static [u8]) -> PartitionData {
        let records = Some(Bytes::from_static(records));
        PartitionData {
            partition_index,
            high_watermark,
            preferred_read_replica: -1,
            records,
            ..Default::default()
        }
    }

    #[test]
    fn session_reads_and_returns_only_changed_partitions() {
        let sessions = Sessions::default();
        let begin = |request: &FetchRequest| {
            FetchContext::begin(&sessions, request, CONSUMER, at(0), || 77)
        };
        let fetch = begin(&request(0, 0, &[0, 1, 2, 3])).unwrap();
        assert_eq!((fetch.session_id(), due(&fetch)), (77, vec![0, 1, 2, 3]));
        let failed =
            PartitionData { error_code: ErrorCode::NOT_LEADER_OR_FOLLOWER, ..data(1, -1, b"") };
        let found = vec![
            (data(0, 5, b"abc"), false),
            (failed.clone(), false),
            (data(2, 5, b""), true),
            (data(3, 5, b""), false),
        ];
        assert_eq!(finish(fetch, found), [0, 1, 2, 3]);

        // Partition 0 returned records and is read last. 2 is idle. 1 repeats its error, 3 is
        // unchanged.
        let fetch = begin(&request(77, 1, &[])).unwrap();
        assert_eq!(due(&fetch), [1, 3, 0]);
        let found = vec![(failed, false), (data(3, 5, b""), true), (data(0, 6, b""), true)];
        assert_eq!(finish(fetch, found), [1, 0]);

        let mut next = request(77, 2, &[2, 4]);
        let forgotten =
            ForgottenTopic { topic: "t".to_owned(), partitions: vec![1, 9], ..Default::default() };
        next.forgotten_topics_data = vec![forgotten];
        assert_eq!(due(&begin(&next).unwrap()), [2, 4]);
    }

    #[test]
    fn wrong_session_epoch_or_topic_format_is_rejected() {
        let sessions = Sessions::default();
        let begin = |id, epoch, client| {
            FetchContext::begin(&sessions, &request(id, epoch, &[0]), client, at(0), || 5)
        };
        let error = |id, epoch, client| begin(id, epoch, client).err();
        let first = begin(0, 0, CONSUMER).unwrap();
        assert_eq!(
            error(5, 1, CONSUMER),
            Some(ErrorCode::INVALID_FETCH_SESSION_EPOCH),
            "not answered yet"
        );
        finish(first, vec![(data(0, 0, b""), true)]);
        assert_eq!(error(6, 1, CONSUMER), Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
        assert_eq!(error(5, 2, CONSUMER), Some(ErrorCode::INVALID_FETCH_SESSION_EPOCH));
        let by_id = FetchClient { by_id: true, follower: None, owner: 0 };
        assert_eq!(error(5, 1, by_id), Some(ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR));
        // A full fetch without a session closes the old session.
        let closed = begin(5, -1, CONSUMER).unwrap();
        assert_eq!((closed.session_id(), closed.is_incremental), (0, false));
        assert_eq!(error(5, 1, CONSUMER), Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
    }

    #[test]
    fn session_closes_when_its_client_disconnects() {
        let sessions = Sessions::default();
        let fetch =
            FetchContext::begin(&sessions, &request(0, 0, &[0]), CONSUMER, at(0), || 5).unwrap();
        drop(fetch);
        let cache = sessions.lock();
        assert_eq!((cache.sessions.len(), cache.bytes), (0, 0));
    }

    /// Opens a session with this many partitions. Returns its id, 0 if there was no room.
    fn create_session(
        sessions: &Sessions,
        client: FetchClient,
        partitions: i32,
        now: Duration,
    ) -> i32 {
        let next = sessions.lock().sessions.keys().max().map_or(1, |last| last + 1);
        let all: Vec<i32> = (0..partitions).collect();
        let fetch =
            FetchContext::begin(sessions, &request(0, 0, &all), client, now, || next).unwrap();
        let id = fetch.session_id();
        finish(fetch, all.into_iter().map(|partition| (data(partition, 0, b""), true)).collect());
        id
    }

    #[test]
    fn session_limit_evicts_only_idle_sessions() {
        let sessions = Sessions::default();
        for _ in 0..MAX_SESSIONS {
            assert_ne!(create_session(&sessions, CONSUMER, 1, at(0)), 0);
        }
        assert_eq!(create_session(&sessions, CONSUMER, 1, at(60)), 0);
        // At 121 s, all sessions but the first one have been idle for too long.
        let fetch =
            FetchContext::begin(&sessions, &request(1, 1, &[]), CONSUMER, at(61), || 0).unwrap();
        finish(fetch, Vec::new());
        assert_ne!(create_session(&sessions, CONSUMER, 1, at(121)), 0);
        let keys =
            || sessions.lock().sessions.keys().copied().collect::<std::collections::BTreeSet<_>>();
        assert!(keys().contains(&1) && !keys().contains(&2));
        // A follower evicts a client's session that is not idle.
        assert_ne!(create_session(&sessions, FOLLOWER, 1, at(121)), 0);
        assert_eq!(keys().len(), MAX_SESSIONS);
    }

    #[test]
    fn session_memory_is_limited() {
        let sessions = Sessions::default();
        let key = TopicKey { name: "t".to_owned(), id: Uuid::ZERO };
        let most = i32::try_from(MAX_SESSION_BYTES / partition_bytes(&key)).unwrap();
        assert!(most > 30_000, "{most}");
        assert_eq!(
            create_session(&sessions, CONSUMER, most + 1, at(0)),
            0,
            "larger than the limit of one session"
        );
        for _ in 0..4 {
            assert_ne!(create_session(&sessions, CONSUMER, most, at(0)), 0);
        }
        assert_eq!(create_session(&sessions, CONSUMER, most, at(60)), 0, "all are in use");
        let newest = create_session(&sessions, CONSUMER, most, at(121));
        assert_eq!(sessions.lock().sessions.len(), 4);
        // A session that grows too large is rejected and frees its memory.
        let grown = request(newest, 1, &[most]);
        let error = FetchContext::begin(&sessions, &grown, CONSUMER, at(121), || 0).err();
        assert_eq!(error, Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
        assert_eq!(sessions.lock().sessions.len(), 3);
        // Removing partitions from a session frees memory, too.
        let left = *sessions.lock().sessions.keys().max().unwrap();
        let mut forget = request(left, 1, &[]);
        let partitions = (0..most).collect();
        forget.forgotten_topics_data =
            vec![ForgottenTopic { topic: "t".to_owned(), partitions, ..Default::default() }];
        let fetch = FetchContext::begin(&sessions, &forget, CONSUMER, at(121), || 0).unwrap();
        finish(fetch, Vec::new());
        let cache = sessions.lock();
        assert_eq!(
            cache.bytes,
            cache.sessions.values().map(|session| session.bytes).sum::<usize>()
        );
        assert!(cache.bytes <= 2 * MAX_SESSION_BYTES);
    }
}
