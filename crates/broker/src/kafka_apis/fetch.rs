//! Fetch (key 1), versions 4 to 18.
//!
//! The readable records:
//! - Consumers read up to the high watermark, followers up to the log end offset. The offsets in
//!   followers' fetches advance the high watermark.
//! - From version 11, a consumer may read from followers (KIP-392). The leader redirects it to a
//!   follower in its rack if `replica.selector.class` is the rack-aware selector.
//! - With `read_committed`, consumers read up to the last stable offset, and get the aborted
//!   transactions among the records.
//!
//! A fetch waits until `min_bytes` can be read or `max_wait_ms` is over; appends and high watermark
//! changes wake it. As in Kafka's `DelayedFetch`, it does not wait if it reads from an older
//! segment, because it would then wait once for each segment of its backlog. The first batch may
//! exceed `max_bytes` and `partition_max_bytes` (KIP-74).
//!
//! Also supported: topic ids (from version 13), leader epoch checks (KIP-320), diverging epochs
//! (KIP-595), sessions (KIP-227), the high watermark in followers' fetches (KIP-1166), and the
//! current leader in the response (KIP-951, from version 16).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::messages::fetch_request::{FetchPartition, ForgottenTopic};
use milena_protocol::messages::fetch_response::{
    AbortedTransaction, LeaderIdAndEpoch, NodeEndpoint, PartitionData,
};
use milena_protocol::messages::{FetchRequest, FetchResponse, FetchableTopicResponse};
use milena_protocol::records::RecordBatches;
use milena_protocol::{ErrorCode, Frame, Uuid};
use milena_security::acl::AclOperation;
use milena_storage::{FetchData, LogView, StorageError};
use tokio::time::{Instant, timeout_at};

use super::leader_hints::LeaderHints;
use super::{ApiRow, RequestContext, each, row};
use crate::authorizer::{Authorized, Resource, Rights};
use crate::configs::{QuotaType, ReplicaSelector};
use crate::faults::journal::{ClientAction, JournalPartition, JournalRecorder, SeenFetch};
use crate::faults::{ClientFetch, MockedPartition};
use crate::network::{CloseReason, Reply};
use crate::node::BrokerContext;
use crate::replica_manager::fetch_session::{
    CachedPartition, CachedPartitions, FetchClient, FetchContext, PartitionRead, TopicKey,
};
use crate::replica_manager::replica::{FollowerFetch, Role};
use crate::replica_manager::{Partition, ReplicaManager, error_code};
use crate::tasks::{MemoryReservation, blocking, random_uuid};

pub(super) const API: ApiRow = row!(FetchRequest, 4..=18, replies, [rights], error_response);

/// The broker's `fetch.max.bytes`: upper limit of a response, whatever the client requests.
pub(super) const FETCH_MAX_BYTES: usize = 55 * 1024 * 1024;
/// Reads up to this size run on the current thread, because copying the data is faster than
/// switching to a blocking thread.
const SMALL_READ_BYTES: u64 = 128 * 1024;
/// Upper limit for `max_wait_ms`. Clients use 500 ms; a request that asks for years must not occupy
/// the broker for that long.
pub(super) const MAX_WAIT: Duration = Duration::from_mins(5);
/// The first version with which a consumer may read from a follower (KIP-392).
const FOLLOWER_READ_VERSION: i16 = 11;
const TOPIC_ID_VERSION: i16 = 13;
const READ_COMMITTED: i8 = 1;
/// The first version with `replica_state`: replica id and broker epoch (KIP-903).
const REPLICA_STATE_VERSION: i16 = 15;
const DEBUGGING_CONSUMER: i32 = -2;
/// The first version with the current leader in the response (KIP-951).
const LEADER_HINT_VERSION: i16 = 16;

/// Handles a fetch. The records are read only when all previous responses of the connection are
/// written, so that a connection never has two responses in memory. Memory for the records comes
/// from `fetch_memory`.
async fn handle(
    context: RequestContext,
    request: FetchRequest,
    rights: Rights,
) -> Result<Reply, CloseReason> {
    let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0)).min(MAX_WAIT);
    let deadline = Instant::now() + wait;
    Ok(Reply::InTurn(Box::pin(respond(request, context, rights, deadline))))
}

async fn respond(
    request: FetchRequest,
    context: RequestContext,
    rights: Rights,
    deadline: Instant,
) -> Result<(Frame, Option<MemoryReservation>), CloseReason> {
    let is_client = *context.session.listener != *context.broker.config.inter_broker_listener();
    let is_follower = replica_id(&request, &context) >= 0;
    if is_follower
        && (is_client || rights.authorize(AclOperation::ClusterAction, Resource::Cluster).is_err())
    {
        // A follower's fetch offset advances the high watermark, so clients must not fetch as a
        // follower. The partitions have the error too, because the response has no code of its own
        // before version 7.
        let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
        let response = FetchResponse { error_code, ..error_response(&request, error_code) };
        return Ok((context.reply(response)?, None));
    }

    let fetch = Arc::new(FetchParams::new(&request, &context, rights));
    let sessions = &context.broker.fetch_sessions;
    let owner = sessions.lock().owner(&context.session.principal);
    let follower = fetch.follower.map(|follower| follower.id);
    let client = FetchClient { by_id: fetch.by_id, follower, owner };
    let begun =
        FetchContext::begin(sessions, &request, client, fetch.replicas.now(), random_session_id);
    let mut session = match begun {
        Ok(session) => session,
        Err(error_code) => {
            return Ok((context.reply(FetchResponse { error_code, ..Default::default() })?, None));
        }
    };
    fetch.end_follower_sessions(&request.forgotten_topics_data);
    if !is_follower {
        record_in_watches(&context, &session.partitions);
    }

    // As in Kafka, an unknown isolation level is an error only if there is a partition to read, and
    // its code is UNKNOWN_SERVER_ERROR. Reading uncommitted records instead would hide the client's
    // mistake.
    if !(0..=READ_COMMITTED).contains(&request.isolation_level)
        && session.partitions.keys().any(|(topic, partition)| fetch.find(topic, partition).is_ok())
    {
        session.finish_without_reading();
        let error_code = ErrorCode::UNKNOWN_SERVER_ERROR;
        let mut response = FetchResponse { error_code, ..error_response(&request, error_code) };
        if context.version() >= TOPIC_ID_VERSION {
            response.responses.clear();
        }
        return Ok((context.reply(response)?, None));
    }

    // Free the request now, because it may be large and the wait may take minutes.
    drop(request);
    let throttle_time_ms = context.throttle(QuotaType::Fetch);
    if throttle_time_ms > 0 {
        let empty = FetchResponse {
            throttle_time_ms,
            session_id: session.finish_without_reading(),
            ..Default::default()
        };
        return Ok((context.reply(empty)?, None));
    }

    session.partitions.set_rights_version(fetch.rights.version());
    let result = fetch.wait_and_read(&mut session.partitions, deadline).await?;
    fetch.record_in_journal(&session.partitions, &result.reads);

    let session_id = session.session_id();
    let responses = session.finish(result.reads);
    let mut response = FetchResponse { session_id, responses, ..Default::default() };
    add_leader_hints(&mut response, &context);
    fetch.count_bytes(&response);

    let frame = context.reply(response)?;
    if let Some(quota) = context.quota(QuotaType::Fetch) {
        quota.record(frame.len() as f64);
    }
    Ok((frame, result.reservation))
}

/// Tells the waits for a group that this client has positions in these partitions.
fn record_in_watches(context: &RequestContext, partitions: &CachedPartitions) {
    let fetches = partitions.keys().filter_map(|(key, partition)| {
        let topic = if context.version() >= TOPIC_ID_VERSION {
            context.topic_name(key.id).ok()?.to_string()
        } else {
            key.name.clone()
        };
        let client_id = context.head.client_id.clone().unwrap_or_default();
        Some(ClientFetch { client_id, topic, partition })
    });

    context.broker.faults.clients.fetch_watches.record(fetches);
}

fn random_session_id() -> i32 {
    let Uuid([a, b, c, d, ..]) = random_uuid();
    i32::from_le_bytes([a, b, c, d])
}

/// The id of the broker that fetches; negative for a client.
fn replica_id(request: &FetchRequest, context: &RequestContext) -> i32 {
    let has_replica_state = context.version() >= REPLICA_STATE_VERSION;
    if has_replica_state { request.replica_state.replica_id } else { request.replica_id }
}

/// Adds the current leaders of partitions that have another leader, with their endpoints.
fn add_leader_hints(response: &mut FetchResponse, context: &RequestContext) {
    if context.version() < LEADER_HINT_VERSION {
        return;
    }

    let mut hints = LeaderHints::new(context);
    for topic in &mut response.responses {
        let name = || context.topic_name(topic.topic_id).ok();
        for data in &mut topic.partitions {
            if let Some(leader) = hints.leader(data.error_code, name, data.partition_index) {
                data.current_leader =
                    LeaderIdAndEpoch { leader_id: leader.id, leader_epoch: leader.epoch };
            }
        }
    }

    response.node_endpoints = hints.endpoints(|node_id, at| NodeEndpoint {
        node_id,
        host: at.host,
        port: at.port,
        rack: at.rack,
    });
}

/// The parameters of a request, without its partitions (Kafka: `FetchParams`).
struct FetchParams {
    /// Whether the request identifies topics by id.
    by_id: bool,
    max_bytes: usize,
    min_bytes: usize,
    read_committed: bool,
    /// The follower that fetches; `None` for a client.
    follower: Option<FetchingFollower>,
    /// A tool that compares replicas. It reads up to the log end offset of any replica
    /// (`FetchRequest.DEBUGGING_CONSUMER_ID`).
    is_debugging_consumer: bool,
    may_read_from_follower: bool,
    /// The consumer's rack, if it sends one.
    rack: Option<String>,
    broker: Arc<BrokerContext>,
    /// The listener that the request arrived on.
    listener: Arc<str>,
    replicas: Arc<ReplicaManager>,
    rights: Rights,
    recorder: Option<JournalRecorder>,
}

#[derive(Clone, Copy)]
struct FetchingFollower {
    id: i32,
    broker_epoch: i64,
}

/// The result of one read of all partitions that are due. A fetch session skips its idle partitions
/// (see [`FetchParams::is_idle`]); the others are due.
#[derive(Default)]
struct PartitionReads {
    reads: Vec<PartitionRead>,
    bytes: usize,
    /// Memory reserved for the records. Followers' fetches reserve none.
    reservation: Option<MemoryReservation>,
    /// Memory reserved for a first batch that did not fit in the previous read.
    reserved: Option<MemoryReservation>,
    /// The size of the first batch, if there was no memory for it. The read must then be repeated.
    first_batch_bytes_needed: Option<usize>,
    /// Whether the response must be sent now, for example because of an error.
    must_respond: bool,
}

impl PartitionReads {
    fn keep(&mut self, reservation: MemoryReservation, records: &Bytes) {
        self.bytes += records.len();
        match &mut self.reservation {
            Some(all) => all.merge(reservation),
            None => self.reservation = Some(reservation),
        }
    }
}

impl FetchParams {
    fn new(request: &FetchRequest, context: &RequestContext, rights: Rights) -> Self {
        // Limit the response to the burst that the client's quota allows. A larger response would
        // be followed by a very long pause.
        let burst =
            context.quota(QuotaType::Fetch).map_or(usize::MAX, |quota| quota.burst() as usize);

        let replica_id = replica_id(request, context);
        let is_follower = replica_id >= 0;
        let is_debugging_consumer = replica_id == DEBUGGING_CONSUMER;
        let follower =
            FetchingFollower { id: replica_id, broker_epoch: request.replica_state.replica_epoch };
        let has_rack = !is_follower && !request.rack_id.is_empty();

        Self {
            by_id: context.version() >= TOPIC_ID_VERSION,
            max_bytes: usize::try_from(request.max_bytes)
                .unwrap_or(0)
                .min(FETCH_MAX_BYTES)
                .min(burst),
            min_bytes: usize::try_from(request.min_bytes).unwrap_or(0).min(burst),
            read_committed: request.isolation_level == READ_COMMITTED,
            follower: is_follower.then_some(follower),
            is_debugging_consumer,
            may_read_from_follower: is_debugging_consumer
                || (!is_follower && context.version() >= FOLLOWER_READ_VERSION),
            rack: has_rack.then(|| request.rack_id.clone()),
            broker: context.broker.clone(),
            listener: context.session.listener.clone(),
            rights,
            recorder: context.recorder().filter(|_| !is_follower),
            replicas: context.broker.replica_manager.clone(),
        }
    }

    /// Records the client's positions, and the offsets of the records in `reads`.
    fn record_in_journal(&self, partitions: &CachedPartitions, reads: &[PartitionRead]) {
        let Some(recorder) = &self.recorder else { return };

        for ((_, cached), PartitionRead { data, .. }) in partitions.due().zip(reads) {
            let Ok(partition) = &cached.partition else { continue };
            let from = cached.requested.fetch_offset;

            if data.error_code == ErrorCode::OFFSET_OUT_OF_RANGE {
                recorder.record(ClientAction::PositionLookup);
            } else if data.error_code.is_ok() && data.diverging_epoch.end_offset < 0 {
                let last = RecordBatches::new(data.records.clone().unwrap_or_default())
                    .map_while(Result::ok)
                    .last();
                recorder.record_fetch(SeenFetch {
                    partition: JournalPartition {
                        topic: partition.topic_id(),
                        number: data.partition_index,
                    },
                    from,
                    to: last.map_or(from, |batch| batch.header().next_offset()),
                    reads_committed: self.read_committed,
                });
            }
        }
    }

    fn count_bytes(&self, response: &FetchResponse) {
        let metadata = &self.broker.metadata_cache;
        for topic in &response.responses {
            let bytes: usize =
                topic.partitions.iter().flat_map(|data| &data.records).map(Bytes::len).sum();
            if bytes == 0 {
                continue;
            }

            let id = if self.by_id {
                Some(topic.topic_id)
            } else {
                metadata.load().topic(&topic.topic).map(|topic| topic.id)
            };
            let Some(id) = id else { continue };

            self.broker.counters.topics.record(id, metadata, |traffic| match self.follower {
                Some(_) => traffic.replication_bytes_out += bytes as u64,
                None => traffic.bytes_out += bytes as u64,
            });
        }
    }

    fn authorize<'a>(&'a self, topic: &'a str) -> Result<Authorized<'a>, ErrorCode> {
        Ok(self.rights.authorize(AclOperation::Read, Resource::Topic(topic))?)
    }

    fn find(&self, topic: &TopicKey, partition: i32) -> Result<Arc<Partition>, ErrorCode> {
        if !self.by_id {
            return self.broker.partition(self.authorize(&topic.name)?, partition);
        }

        let snapshot = self.broker.metadata_cache.load();
        let name = &snapshot.topic_by_id(topic.id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?.name;
        self.broker.partition_of(self.authorize(name)?, topic.id, partition)
    }

    /// Tells the partitions that a follower removes from its fetch session that the session no
    /// longer covers them.
    fn end_follower_sessions(&self, forgotten: &[ForgottenTopic]) {
        let Some(follower) = self.follower else { return };

        for topic in forgotten {
            let key = TopicKey { name: topic.topic.clone(), id: topic.topic_id };
            for partition in &topic.partitions {
                if let Ok(partition) = self.find(&key, *partition) {
                    partition.end_follower_session(follower.id);
                }
            }
        }
    }

    /// Reads at once. If that is less than `min_bytes`, waits for more data or for the deadline,
    /// and reads again.
    async fn wait_and_read(
        self: &Arc<Self>,
        partitions: &mut CachedPartitions,
        deadline: Instant,
    ) -> Result<PartitionReads, CloseReason> {
        let is_follower = self.follower.is_some();
        let find = |topic: &TopicKey, partition| self.find(topic, partition);
        partitions.find_due(&find);

        let mut is_first_read = true;
        loop {
            partitions.record_progress(is_follower);
            let result = self.read(partitions, is_first_read).await?;
            is_first_read = false;
            if self.replicas.is_stopping() || result.must_respond || result.bytes >= self.min_bytes
            {
                return Ok(result);
            }

            if result.bytes == 0 {
                self.record_in_journal(partitions, &result.reads);
            }
            let missing = (self.min_bytes - result.bytes) as u64;
            // Free the memory while this request waits.
            drop(result);

            let changes = partitions.wait_for_changes(missing, is_follower, &find);
            if timeout_at(deadline, changes).await.is_err() {
                return self.read(partitions, is_first_read).await;
            }
        }
    }

    /// Reads the partitions that are due. The first batch must be returned whatever its size
    /// (KIP-74). If there was no memory for it, this waits for the memory and reads again.
    async fn read(
        self: &Arc<Self>,
        partitions: &mut CachedPartitions,
        is_first_read: bool,
    ) -> Result<PartitionReads, CloseReason> {
        let mut reserved = None;
        loop {
            let result = self.read_on_suitable_thread(partitions, is_first_read, reserved).await?;
            let Some(bytes) = result.first_batch_bytes_needed else { return Ok(result) };
            // Free all memory before waiting for more: two waiting requests could block each other
            // otherwise.
            drop(result);
            reserved = Some(self.broker.fetch_memory.reserve(bytes).await);
        }
    }

    /// Reads the partitions that are due, on a blocking thread unless it is a short copy.
    async fn read_on_suitable_thread(
        self: &Arc<Self>,
        partitions: &mut CachedPartitions,
        is_first_read: bool,
        reserved: Option<MemoryReservation>,
    ) -> Result<PartitionReads, CloseReason> {
        if is_small_read(partitions) {
            return Ok(self.read_due(partitions, is_first_read, reserved));
        }

        // `large_reads` limits how many such reads run at once. Followers are exempt, because they
        // are few and producers wait for them. The exemption does not apply on a listener that
        // clients use, where any client could pose as a follower.
        let needs_permit =
            self.follower.is_none() || self.broker.config.is_for_clients(&self.listener);
        let permit = if needs_permit {
            self.broker.large_reads.clone().acquire_owned().await.ok()
        } else {
            None
        };

        let fetch = self.clone();
        let due = std::mem::take(partitions);
        let result = blocking(move || {
            // Keep the permit until the read is done, even if the client disconnects.
            let _permit = permit;
            let result = fetch.read_due(&due, is_first_read, reserved);
            (due, result)
        });
        let (due, reads) =
            result.await.map_err(|_| CloseReason("the broker is stopping".to_owned()))?;
        *partitions = due;
        Ok(reads)
    }

    /// Reads the partitions that are due. Only the first read of a request records the follower's
    /// fetch offset: a repeated read later would move it back. Blocking.
    fn read_due(
        &self,
        partitions: &CachedPartitions,
        is_first_read: bool,
        reserved: Option<MemoryReservation>,
    ) -> PartitionReads {
        let mut result = PartitionReads { reserved, ..Default::default() };

        for (index, cached) in partitions.due() {
            let data = self.read_partition(cached, is_first_read, &mut result);
            let is_idle = self.is_idle(cached, &data);
            result.reads.push(PartitionRead { index, data, is_idle });
            if result.first_batch_bytes_needed.is_some() {
                return result;
            }
        }

        result.reserved = None;
        result
    }

    fn read_partition(
        &self,
        cached: &CachedPartition,
        is_first_read: bool,
        result: &mut PartitionReads,
    ) -> PartitionData {
        let requested = &cached.requested;
        let partition = match &cached.partition {
            Ok(partition) => partition,
            // Kafka resolves a topic id only once per session. So if the topic is deleted later, it
            // returns the same error as for a topic that was requested by name.
            Err(ErrorCode::UNKNOWN_TOPIC_ID) if cached.was_found() && self.follower.is_none() => {
                return refused(requested, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, result);
            }
            Err(code) => return refused(requested, *code, result),
        };

        let mocked = self.mocked(partition, requested);
        let view = partition.view();
        let role = match self.check_role(partition, requested, &mocked) {
            Ok(role) => role,
            // This broker may have stopped serving the partition since the lookup.
            Err(code) => {
                let topic = &partition.name().topic;
                let code = self.broker.missing_replica_error(topic, requested.partition, code);
                return refused(requested, code, result);
            }
        };

        // A test can mock a follower that lags.
        let limit = match mocked.follower_end {
            Some(end) if role != Role::Leader => end,
            _ => i64::MAX,
        };
        let mut data = PartitionData {
            partition_index: requested.partition,
            high_watermark: view.high_watermark.min(limit),
            last_stable_offset: view.last_stable_offset.min(limit),
            log_start_offset: view.log.log_start_offset(),
            aborted_transactions: self.read_committed.then(Vec::new),
            preferred_read_replica: -1,
            records: Some(Bytes::new()),
            ..Default::default()
        };

        if self.follower.is_none() && requested.last_fetched_epoch > partition.leader_epoch() {
            return refused(requested, ErrorCode::OFFSET_OUT_OF_RANGE, result);
        }
        if let Some(end) =
            partition.diverging_epoch(requested.last_fetched_epoch, requested.fetch_offset)
        {
            if let Err(code) = view.check() {
                return refused(requested, code, result);
            }
            data.diverging_epoch = end;
            result.must_respond = true;
            return data;
        }

        if role == Role::Leader
            && let Some(replica) = self.find_preferred_read_replica(partition, requested)
        {
            data.preferred_read_replica = replica;
            result.must_respond = true;
            return data;
        }

        let is_held = self.is_replication_held(partition);
        let bound =
            if is_held { requested.fetch_offset } else { self.max_offset(partition, &data) };
        let read = self.read_records(partition, &view.log, requested, bound, result);
        if let Ok(read) = &read
            && self.read_committed
            && !read.records.is_empty()
        {
            let aborted = view.log.aborted_transactions(requested.fetch_offset, read.next_offset);
            data.aborted_transactions = Some(each(&aborted, |aborted| AbortedTransaction {
                producer_id: aborted.producer_id,
                first_offset: aborted.first_offset,
            }));
        }

        // The log may have been truncated during the read, which makes the result unreliable.
        if let Err(code) = view.check() {
            return refused(requested, code, result);
        }

        let FetchData { records, has_later_segment, .. } = match read {
            Ok(read) => read,
            Err(error) => {
                let code = error_code(&error);
                if code != ErrorCode::OFFSET_OUT_OF_RANGE {
                    tracing::error!(
                        partition = %partition.name(),
                        %error,
                        "cannot read from the log"
                    );
                }
                return refused(requested, code, result);
            }
        };
        result.must_respond |= has_later_segment && !records.is_empty();

        if let Some(follower) = self.follower {
            if let Err(code) = self.check_follower(partition, requested, follower, is_first_read) {
                return refused(requested, code, result);
            }

            // The follower's fetch offset may just have advanced the high watermark. The follower
            // learns of a new high watermark or log start offset at once, even without records.
            data.high_watermark = partition.high_watermark();
            let known = known_to_follower(cached);
            result.must_respond |= known.high_watermark < data.high_watermark;
            result.must_respond |= (0..data.log_start_offset).contains(&known.log_start_offset);
            result.bytes += records.len();
        }

        data.records = Some(records);
        data
    }

    /// Returns the role of this broker's replica, if it may serve the fetch.
    fn check_role(
        &self,
        partition: &Partition,
        requested: &FetchPartition,
        mocked: &MockedPartition,
    ) -> Result<Role, ErrorCode> {
        let role = partition.check_replica(requested.current_leader_epoch.max(-1))?;
        if mocked.is_leaderless {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }

        if matches!(role, Role::Follower(_)) {
            if mocked.follower_start.is_some_and(|start| requested.fetch_offset < start) {
                return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
            }
            let is_mocked_read_replica = mocked.read_replica == Some(self.broker.config.node_id);
            if !is_mocked_read_replica && !self.may_read_from_follower {
                return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
            }
        }
        Ok(role)
    }

    /// Only consumers see the mocked state of a partition.
    fn mocked(&self, partition: &Partition, requested: &FetchPartition) -> MockedPartition {
        if self.follower.is_some() {
            return MockedPartition::default();
        }
        self.broker.faults.intercepts.partitions.get(&partition.name().topic, requested.partition)
    }

    /// Whether an injected fault keeps the records of this leader from its followers.
    fn is_replication_held(&self, partition: &Partition) -> bool {
        let mocked = &self.broker.faults.intercepts.partitions;
        let name = partition.name();
        self.follower.is_some()
            && mocked.get(&name.topic, name.partition).unreplicated_on
                == Some(self.broker.config.node_id)
    }

    /// The offset up to which the client may read.
    fn max_offset(&self, partition: &Partition, data: &PartitionData) -> i64 {
        match self.follower {
            Some(_) => partition.reader().log_end_offset(),
            None if self.is_debugging_consumer => partition.reader().log_end_offset(),
            None if self.read_committed => data.last_stable_offset,
            None => data.high_watermark,
        }
    }

    /// Whether reading again is useless until the partition changes.
    fn is_idle(&self, cached: &CachedPartition, data: &PartitionData) -> bool {
        let Ok(partition) = &cached.partition else { return false };
        let is_empty = data.error_code.is_ok()
            && data.diverging_epoch.end_offset < 0
            && data.preferred_read_replica < 0
            && data.records.as_ref().is_none_or(Bytes::is_empty);

        // A follower outside the ISR can join it only with a fetch, so its partition is never idle.
        is_empty
            && cached.requested.fetch_offset >= self.max_offset(partition, data)
            && self.mocked(partition, &cached.requested).follower_end.is_none()
            && self.follower.is_none_or(|follower| partition.is_in_sync(follower.id))
    }

    /// Reads up to the limits of the request and, for a client, of the free memory. The first batch
    /// of a response is always returned whole, whatever its size.
    fn read_records(
        &self,
        partition: &Partition,
        log: &LogView,
        requested: &FetchPartition,
        bound: i64,
        result: &mut PartitionReads,
    ) -> Result<FetchData, StorageError> {
        let limit = usize::try_from(requested.partition_max_bytes).unwrap_or(0);
        let limit = limit.min(self.max_bytes.saturating_sub(result.bytes));
        let is_first = result.bytes == 0;

        if let Some(follower) = self.follower {
            // As in Kafka, the replication throttle applies only to followers outside the ISR.
            let quota = &self.replicas.leader_quota;
            let allowed = quota
                .available(partition.name(), || self.replicas.now())
                .filter(|_| !partition.is_in_sync(follower.id));
            let limit = allowed.map_or(limit, |allowed| allowed.min(limit));
            let may_exceed_limit = is_first && allowed != Some(0);

            let read = log.read(requested.fetch_offset, limit, bound, may_exceed_limit)?;
            if allowed.is_some() {
                quota.record(read.records.len());
            }
            return Ok(read);
        }

        let memory = &self.broker.fetch_memory;
        let mut reservation = memory.reserve_free(limit);
        // A batch is read only if it fits into the reservation, even the first one of the response.
        let may_exceed_limit = false;
        let mut read =
            log.read(requested.fetch_offset, reservation.bytes(), bound, may_exceed_limit)?;

        // The first batch is larger than the reservation, so reserve its full size and read again.
        // If that memory is not free, `Self::read` waits for it and repeats the whole read.
        if is_first && read.first_batch_bytes > reservation.bytes() {
            let first_batch_bytes_needed = read.first_batch_bytes;
            drop(reservation);
            let reserved = result
                .reserved
                .take()
                .filter(|reserved| reserved.bytes() >= first_batch_bytes_needed);
            let Some(reserved) = reserved.or_else(|| memory.try_reserve(first_batch_bytes_needed))
            else {
                result.first_batch_bytes_needed = Some(first_batch_bytes_needed);
                return Ok(read);
            };
            reservation = reserved;
            read =
                log.read(requested.fetch_offset, reservation.bytes(), bound, may_exceed_limit)?;
        }

        reservation.shrink_to(read.records.len());
        result.keep(reservation, &read.records);
        Ok(read)
    }

    /// Checks that the leader epoch has not changed while records were read for a follower. The
    /// first read of a request also records the follower's fetch offset.
    fn check_follower(
        &self,
        partition: &Partition,
        requested: &FetchPartition,
        FetchingFollower { id: replica, broker_epoch }: FetchingFollower,
        is_first_read: bool,
    ) -> Result<(), ErrorCode> {
        let leader_epoch = requested.current_leader_epoch;
        if !is_first_read {
            return partition.check_leader(leader_epoch);
        }

        let fetch = FollowerFetch { replica, broker_epoch, offset: requested.fetch_offset };
        partition.update_follower_fetch_state(fetch, leader_epoch, self.replicas.now())?;
        partition.update_follower_log_start(replica, requested.log_start_offset);
        Ok(())
    }

    /// An in-sync follower in the consumer's rack, if this broker is in another rack and the
    /// consumer can reach the follower (Kafka: `ReplicaManager.findPreferredReadReplica`).
    fn find_preferred_read_replica(
        &self,
        partition: &Partition,
        requested: &FetchPartition,
    ) -> Option<i32> {
        let config = &self.broker.config;
        if let Some(id) = self.mocked(partition, requested).read_replica {
            return (id != config.node_id && partition.is_in_sync(id)).then_some(id);
        }

        let rack = self.rack.as_ref()?;
        if config.replica_selector != ReplicaSelector::RackAware
            || config.rack.as_ref() == Some(rack)
        {
            return None;
        }

        let snapshot = self.broker.metadata_cache.load();
        let is_close = |id: &i32| {
            let broker = snapshot.broker(*id).filter(|broker| broker.rack.as_ref() == Some(rack));
            broker.is_some_and(|broker| broker.endpoint(&self.listener).is_some())
        };
        partition.preferred_read_replicas(requested.fetch_offset).into_iter().find(is_close)
    }
}

/// Whether the data to read is small, and recent enough to be probably in the page cache.
fn is_small_read(partitions: &CachedPartitions) -> bool {
    let mut budget = SMALL_READ_BYTES;
    for (_, CachedPartition { requested, partition, .. }) in partitions.due() {
        let Ok(partition) = partition else { continue };
        let Some(available) = partition.reader().recent_bytes_from(requested.fetch_offset) else {
            return false;
        };

        let wanted = available.min(u64::try_from(requested.partition_max_bytes).unwrap_or(0));
        if wanted > budget {
            return false;
        }
        budget -= wanted;
    }
    true
}

struct KnownOffsets {
    high_watermark: i64,
    log_start_offset: i64,
}

/// The offsets that the follower knows, from its request or from the last response.
fn known_to_follower(cached: &CachedPartition) -> KnownOffsets {
    let mut known = KnownOffsets {
        high_watermark: cached.requested.high_watermark,
        log_start_offset: cached.requested.log_start_offset,
    };
    if let Some(response) = &cached.last_response {
        known.high_watermark = known.high_watermark.max(response.high_watermark);
        known.log_start_offset = known.log_start_offset.max(response.log_start_offset);
    }
    known
}

fn refused(
    requested: &FetchPartition,
    error_code: ErrorCode,
    result: &mut PartitionReads,
) -> PartitionData {
    result.must_respond = true;

    let is_before_read = matches!(
        error_code,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            | ErrorCode::UNKNOWN_TOPIC_ID
            | ErrorCode::TOPIC_AUTHORIZATION_FAILED
    );
    PartitionData {
        partition_index: requested.partition,
        error_code,
        high_watermark: -1,
        last_stable_offset: -1,
        log_start_offset: -1,
        aborted_transactions: is_before_read.then(Vec::new),
        preferred_read_replica: -1,
        records: Some(Bytes::new()),
        ..Default::default()
    }
}

/// Creates the response with the same error for all parts of the request.
fn error_response(request: &FetchRequest, code: ErrorCode) -> FetchResponse {
    let responses = each(&request.topics, |topic| FetchableTopicResponse {
        topic: topic.topic.clone(),
        topic_id: topic.topic_id,
        partitions: each(&topic.partitions, |requested| PartitionData {
            partition_index: requested.partition,
            error_code: code,
            high_watermark: -1,
            ..Default::default()
        }),
    });

    // A request within a session may contain no partitions, so the error then goes into the
    // top-level field.
    let error_code = if responses.is_empty() { code } else { ErrorCode::NONE };
    FetchResponse { error_code, responses, ..Default::default() }
}
