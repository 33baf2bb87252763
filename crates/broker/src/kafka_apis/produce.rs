//! Produce (key 0), versions 3 to 13.
//!
//! - With acks=all, the response waits until the high watermark has passed the records, at most
//!   `timeout_ms`. Later requests of the connection are processed meanwhile.
//! - Sequence numbers are checked. A repeated batch is acknowledged again with its original
//!   offsets.
//! - All records are validated, even in compressed batches (Kafka: `LogValidator`). The batch is
//!   then stored unchanged, except for the largest timestamp in its header, unless the topic's
//!   `compression.type` names another codec.
//! - Topic ids are supported in version 13, and the current leader in the response from version 10
//!   (KIP-951).
//! - Versions 0 to 2 close the connection, as in Kafka 4, although ApiVersions lists them.
//! - A transaction's first batch for a partition waits until the coordinator has verified it. Later
//!   requests of the connection wait too.
//! - A batch is rejected as a whole. `record_errors` names the records with a missing key or a bad
//!   timestamp (KIP-467).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse,
    TopicProduceResponse,
};
use milena_protocol::messages::{ProduceRequest, ProduceResponse, TopicProduceData};
use milena_protocol::records::{BatchHeader, Compression, RecordBatches};
use milena_protocol::{ErrorCode, Uuid};
use milena_security::acl::AclOperation;
use milena_storage::{AppendOrigin, TransactionCheck};
use tokio::time::{Instant, timeout_at};

use super::leader_hints::LeaderHints;
use super::{ApiRow, RequestContext, each, row};
use crate::authorizer::{Authorized, Resource, Rights};
use crate::configs::QuotaType;
use crate::coordinator::runtime::ProducerInstance;
use crate::faults::ClientActivity;
use crate::faults::journal::{
    AcknowledgementStatus, ClientAction, JournalPartition, JournalRecorder, SeenAppend,
    SeenResponse,
};
use crate::metadata_cache::is_internal_topic;
use crate::network::{CloseReason, Reply};
use crate::node::BrokerContext;
use crate::node::transactions::{Verification, VerifiedPartitions};
use crate::replica_manager::{AppendRejection, Appended, LeaderAppend, Partition, Waiter};

pub(super) const API: ApiRow = row!(ProduceRequest, 3..=13, replies, [rights], error_response);

const NO_ACKS: i16 = 0;
const LEADER_ACKS: i16 = 1;
const ALL_ACKS: i16 = -1;

/// The first version that allows zstd (KIP-110).
const ZSTD_VERSION: i16 = 7;
/// The first version with topic ids (KIP-516).
const TOPIC_ID_VERSION: i16 = 13;
/// The first version with the current leader in the response (KIP-951).
const LEADER_HINT_VERSION: i16 = 10;
/// The length field of an empty message in the oldest format (`LegacyRecord.RECORD_OVERHEAD_V0`).
const MIN_BATCH_LENGTH: i32 = 14;
/// Above this many partitions, a request is worth moving to another thread, because the lookups
/// take longer than the switch.
const LARGE_REQUEST_PARTITIONS: usize = 1_000;
/// Upper limit for `timeout_ms`. Clients use 30 s; a request that asks for weeks must not occupy
/// the broker for that long.
const MAX_WAIT: Duration = Duration::from_mins(5);

async fn handle(
    context: RequestContext,
    request: ProduceRequest,
    rights: Rights,
) -> Result<Reply, CloseReason> {
    let partitions: usize = request.topic_data.iter().map(|topic| topic.partition_data.len()).sum();
    if partitions > LARGE_REQUEST_PARTITIONS {
        let large_requests = context.large_requests.clone();
        return large_requests.serve(Box::pin(append(request, context, rights))).await;
    }
    append(request, context, rights).await
}

async fn append(
    request: ProduceRequest,
    context: RequestContext,
    rights: Rights,
) -> Result<Reply, CloseReason> {
    let acks = request.acks;
    let version = context.version();
    let wait = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0)).min(MAX_WAIT);

    if let Some(quota) = context.quota(QuotaType::Produce) {
        quota.record(context.request_bytes as f64);
    }
    // Apply the throttle now, because the response may come much later, or never.
    context.throttle_response();

    let is_measuring = context.broker.faults.clients.is_measuring();
    let client = is_measuring.then(|| Arc::clone(context.client_activity("")));
    let appender = RequestAppender {
        broker: context.broker.clone(),
        version,
        request,
        client,
        recorder: context.recorder(),
        transaction: None,
        waiting: Vec::new(),
    };

    let (mut response, waiting) = appender.append_all(&rights).await;

    if acks == NO_ACKS {
        context.count(&response);
        return reply_without_acks(&response);
    }
    if waiting.is_empty() {
        add_leader_hints(&mut response, &context);
        return context.reply(response).map(Reply::from);
    }

    let deadline = Instant::now() + wait;
    Ok(Reply::Later(Box::pin(async move {
        wait_for_replication(&mut response, waiting, &context, deadline).await;
        add_leader_hints(&mut response, &context);
        context.reply(response).map(Some)
    })))
}

/// Records of an acks=all request that wait for in-sync replicas, with the position of their result
/// in the response (Kafka: `DelayedProduce`).
struct DelayedProduce {
    topic_position: usize,
    partition_position: usize,
    partition: Arc<Partition>,
    appended: Appended,
    /// The append's entry in the journal, which is marked as failed if the wait ends in an error.
    receipt: Option<Arc<AcknowledgementStatus>>,
}

/// Waits until all in-sync replicas have the records, an error occurs, or the deadline is over.
/// Writes the errors into the response.
async fn wait_for_replication(
    response: &mut ProduceResponse,
    waiting: Vec<DelayedProduce>,
    context: &RequestContext,
    deadline: Instant,
) {
    let waiter = Arc::new(Waiter::default());
    // Register before the first check, so that no change of the high watermark is missed.
    let register =
        |(index, delayed): (usize, &DelayedProduce)| delayed.partition.register(&waiter, index);
    let _registrations: Vec<_> = waiting.iter().enumerate().map(register).collect();

    let mut changed: Vec<usize> = (0..waiting.len()).collect();
    let mut waiting: Vec<_> = waiting.into_iter().map(Some).collect();
    let mut pending = waiting.len();

    loop {
        for index in changed {
            let Some(delayed) = &waiting[index] else { continue };
            let Some(result) = delayed.partition.check_enough_replicas(&delayed.appended) else {
                continue;
            };
            if let Err(code) = result {
                fail_partition(response, delayed, code);
            }
            waiting[index] = None;
            pending -= 1;
        }
        if pending == 0 {
            return;
        }

        let woken = if context.broker.replica_manager.is_stopping() {
            None
        } else {
            timeout_at(deadline, waiter.wait_for_changes()).await.ok()
        };
        let Some(woken) = woken else {
            for delayed in waiting.iter().flatten() {
                fail_partition(response, delayed, ErrorCode::REQUEST_TIMED_OUT);
            }
            return;
        };
        changed = woken;
    }
}

fn fail_partition(response: &mut ProduceResponse, delayed: &DelayedProduce, code: ErrorCode) {
    if let Some(receipt) = &delayed.receipt {
        receipt.fail();
    }

    if let Some(topic) = response.responses.get_mut(delayed.topic_position)
        && let Some(partition) = topic.partition_responses.get_mut(delayed.partition_position)
    {
        *partition = to_response(partition.index, Err(&code.into()));
    }
}

/// Adds the current leaders of partitions that have another leader, with their endpoints.
fn add_leader_hints(response: &mut ProduceResponse, context: &RequestContext) {
    if context.version() < LEADER_HINT_VERSION {
        return;
    }

    let mut hints = LeaderHints::new(context);
    for topic in &mut response.responses {
        let name = || {
            if context.version() < TOPIC_ID_VERSION {
                Some(topic.name.as_str().into())
            } else {
                context.topic_name(topic.topic_id).ok()
            }
        };
        for partition in &mut topic.partition_responses {
            if let Some(leader) = hints.leader(partition.error_code, name, partition.index) {
                partition.current_leader =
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

/// With acks=0 there is no response. The only way to report an error is to close the connection.
fn reply_without_acks(response: &ProduceResponse) -> Result<Reply, CloseReason> {
    for topic in &response.responses {
        if let Some(failed) =
            topic.partition_responses.iter().find(|partition| !partition.error_code.is_ok())
        {
            return Err(CloseReason(format!(
                "a produce request with acks=0 failed for {}-{}: {}",
                topic.name, failed.index, failed.error_code
            )));
        }
    }
    Ok(Reply::Now(None))
}

/// Appends the records of one request, partition by partition.
struct RequestAppender {
    broker: Arc<BrokerContext>,
    client: Option<Arc<ClientActivity>>,
    recorder: Option<JournalRecorder>,
    version: i16,
    request: ProduceRequest,
    waiting: Vec<DelayedProduce>,
    transaction: Option<TransactionalBatches>,
}

impl RequestAppender {
    async fn append_all(mut self, rights: &Rights) -> (ProduceResponse, Vec<DelayedProduce>) {
        if let Err(code) = self.authorize_transaction(rights) {
            let mut response = error_response(&self.request, code);
            let mut topics = response.responses.iter_mut();
            if let Some(first) = topics.find_map(|topic| topic.partition_responses.first_mut()) {
                first.error_message = Some(
                    "A transactional batch needs a transactional id with the WRITE permission."
                        .to_owned(),
                );
            }
            return (response, Vec::new());
        }

        let topics = std::mem::take(&mut self.request.topic_data);
        if let Some(id) = &self.request.transactional_id {
            let batches = topics
                .iter()
                .filter_map(|topic| self.batches_of(topic, rights))
                .flatten()
                .collect();
            // Boxed, so that the future of other requests stays small.
            let verified =
                Box::pin(TransactionalBatches::verify(&self.broker, id, self.version, batches));
            self.transaction = Some(verified.await);
        }

        let mut responses = Vec::with_capacity(topics.len());
        for (number, topic) in topics.into_iter().enumerate() {
            responses.push(self.append_topic(number, topic, rights).await);
        }
        (ProduceResponse { responses, ..Default::default() }, self.waiting)
    }

    /// A request with a transactional batch needs a transactional id, and the permission to write
    /// with it. In any other request, that id has no meaning. As in Kafka, this is the first check,
    /// and it fails all partitions.
    fn authorize_transaction(&self, rights: &Rights) -> Result<(), ErrorCode> {
        let partitions = self.request.topic_data.iter().flat_map(|topic| &topic.partition_data);
        let is_transactional = |records: &Bytes| {
            BatchHeader::parse(records).is_ok_and(|header| {
                header.attributes.is_transactional() && header.size_in_bytes() <= records.len()
            })
        };

        if partitions.flat_map(|data| &data.records).any(is_transactional) {
            let id = self.request.transactional_id.as_ref();
            let id = id.ok_or(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)?;
            rights.authorize(AclOperation::Write, Resource::TransactionalId(id))?;
        }
        Ok(())
    }

    /// Returns the headers of the batches that the client may write, with their partitions.
    fn batches_of(
        &self,
        topic: &TopicProduceData,
        rights: &Rights,
    ) -> Option<Vec<(Arc<Partition>, BatchHeader)>> {
        let name = self.topic_name(topic).ok()?;
        let name = self.authorize(rights, &name).ok()?;
        let batches = topic.partition_data.iter().filter_map(|data| {
            let records = data.records.as_ref()?;
            let partition = self.find_partition(name, topic.topic_id, data.index, records).ok()?;
            let header = BatchHeader::parse(records).ok()?;
            Some((partition, header))
        });
        Some(batches.collect())
    }

    async fn append_topic(
        &mut self,
        number: usize,
        topic: TopicProduceData,
        rights: &Rights,
    ) -> TopicProduceResponse {
        let name = self.topic_name(&topic);
        let name = name
            .as_deref()
            .map_err(|code| (*code).into())
            .and_then(|name| self.authorize(rights, name));

        let mut partition_responses = Vec::with_capacity(topic.partition_data.len());
        for data in topic.partition_data {
            // The journal needs the header after the append, which consumes the records.
            let header = match (&self.recorder, &data.records) {
                (Some(_), Some(records)) => BatchHeader::parse(records).ok(),
                _ => None,
            };

            let result = match &name {
                _ if data.records.as_ref().is_some_and(has_impossible_header) => {
                    Err(AppendRejection::new(
                        ErrorCode::CORRUPT_MESSAGE,
                        "The batch has an invalid length or format.",
                    ))
                }
                Ok(name) => {
                    self.append_partition(*name, topic.topic_id, data.index, data.records).await
                }
                // Only the first partition gets the message: copies could make the response 200
                // times the size of the request.
                Err(rejection) if partition_responses.is_empty() => Err(rejection.clone()),
                Err(rejection) => Err(AppendRejection::from(rejection.code)),
            };

            let receipt = match (header, &name) {
                (Some(header), Ok(name)) => {
                    self.record_in_journal(name.name(), data.index, &header, &result)
                }
                _ => None,
            };
            partition_responses
                .push(to_response(data.index, result.as_ref().map(|(_, appended)| appended)));

            if let Ok((partition, appended)) = result
                && self.request.acks == ALL_ACKS
                && partition.check_enough_replicas(&appended) != Some(Ok(()))
            {
                self.waiting.push(DelayedProduce {
                    topic_position: number,
                    partition_position: partition_responses.len() - 1,
                    partition,
                    appended,
                    receipt,
                });
            }
        }

        TopicProduceResponse { name: topic.name, topic_id: topic.topic_id, partition_responses }
    }

    fn record_in_journal(
        &self,
        topic: &str,
        number: i32,
        header: &BatchHeader,
        result: &Result<(Arc<Partition>, Appended), AppendRejection>,
    ) -> Option<Arc<AcknowledgementStatus>> {
        let recorder = self.recorder.as_ref()?;
        let acks = self.request.acks;
        match result {
            Ok((partition, Appended { info, led_since })) => {
                Some(recorder.record_append(SeenAppend {
                    partition: JournalPartition { topic: partition.topic_id(), number },
                    offsets: info.first_offset..=info.last_offset,
                    // An earlier leader may have appended the original of a duplicate.
                    epochs: if info.duplicate { 0 } else { *led_since }..=partition.leader_epoch(),
                    acks,
                    producer_id: header.producer_id,
                    producer_epoch: header.producer_epoch,
                    is_transactional: header.attributes.is_transactional(),
                    is_duplicate: info.duplicate,
                    created_at_unix_ms: header.base_timestamp,
                    response: SeenResponse::default(),
                }))
            }
            Err(rejection) => {
                let topic = self.broker.metadata_cache.load().topic(topic)?.id;
                let partition = JournalPartition { topic, number };
                let records = header.record_count.unsigned_abs();
                recorder.record(ClientAction::Refusal {
                    partition,
                    records: records.into(),
                    acks,
                    code: rejection.code,
                });
                None
            }
        }
    }

    fn authorize<'a>(
        &self,
        rights: &'a Rights,
        topic: &'a str,
    ) -> Result<Authorized<'a>, AppendRejection> {
        rights.authorize(AclOperation::Write, Resource::Topic(topic)).map_err(|denied| {
            // The message names the topic. A client that sent only the topic id gets it only if it
            // may describe the topic.
            let knows_name = self.version < TOPIC_ID_VERSION || rights.can_describe_topic(topic);
            AppendRejection {
                message: knows_name.then(|| denied.to_string()),
                ..denied.code().into()
            }
        })
    }

    fn topic_name(&self, topic: &TopicProduceData) -> Result<Arc<str>, ErrorCode> {
        if self.version < TOPIC_ID_VERSION {
            return Ok(topic.name.as_str().into());
        }

        let snapshot = self.broker.metadata_cache.load();
        snapshot
            .topic_by_id(topic.topic_id)
            .map(|topic| topic.name.clone())
            .ok_or(ErrorCode::UNKNOWN_TOPIC_ID)
    }

    async fn append_partition(
        &self,
        topic: Authorized<'_>,
        topic_id: Uuid,
        index: i32,
        records: Option<Bytes>,
    ) -> Result<(Arc<Partition>, Appended), AppendRejection> {
        let mut records = records.unwrap_or_default();
        let partition = self.find_partition(topic, topic_id, index, &records)?;
        let header = only_batch_header(&records)?;
        // As in Kafka, bytes after the batch are ignored if they are too few for another one.
        records.truncate(header.size_in_bytes());

        let check = match &self.transaction {
            Some(batches) => batches.check_for(&partition, &records)?,
            None => None,
        };
        self.check_acks()?;
        if header.base_offset != 0 {
            return Err(AppendRejection::new(
                ErrorCode::INVALID_RECORD,
                "The base offset of a produced batch must be 0.",
            ));
        }

        let append = LeaderAppend {
            check,
            records,
            origin: AppendOrigin::Client,
            led_since: None,
            acks_all: self.request.acks == ALL_ACKS,
            now_ms: self.broker.clock.now_ms(),
            now: self.broker.replica_manager.now(),
        };
        let appended =
            partition.append(append).await.map_err(|rejection| match rejection.code {
                ErrorCode::NOT_LEADER_OR_FOLLOWER
                | ErrorCode::MESSAGE_TOO_LARGE
                | ErrorCode::CORRUPT_MESSAGE => rejection,
                // A producer learns from this offset whether retention has removed its last batch.
                _ => AppendRejection {
                    log_start_offset: partition.reader().log_start_offset(),
                    ..rejection
                },
            })?;

        self.count_append(topic.name(), index, &partition, &appended);
        Ok((partition, appended))
    }

    /// Adds an append to the activity of the client and to the traffic of the topic.
    fn count_append(&self, topic: &str, index: i32, partition: &Partition, appended: &Appended) {
        let info = &appended.info;
        let records = info.last_offset.abs_diff(info.first_offset) + 1;
        if let Some(client) = &self.client {
            client.record_append(topic, index, records, Instant::now());
        }

        if !info.duplicate {
            let metadata = &self.broker.metadata_cache;
            self.broker.counters.topics.record(partition.topic_id(), metadata, |traffic| {
                traffic.messages_in += records;
                traffic.bytes_in += info.size_in_bytes as u64;
            });
        }
    }

    /// Returns the partition, if the request may write these records to it.
    fn find_partition(
        &self,
        topic: Authorized<'_>,
        topic_id: Uuid,
        index: i32,
        records: &Bytes,
    ) -> Result<Arc<Partition>, AppendRejection> {
        let partition = if self.version < TOPIC_ID_VERSION {
            self.broker.partition(topic, index)
        } else {
            self.broker.partition_of(topic, topic_id, index)
        };

        // The order of these checks is Kafka's.
        if let Err(code @ ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) = partition
            && !is_internal_topic(topic.name())
        {
            return Err(code.into());
        }
        self.check_first_batch(records)?;

        if is_internal_topic(topic.name()) {
            return Err(ErrorCode::INVALID_TOPIC_EXCEPTION.into());
        }
        if self.broker.faults.intercepts.partitions.get(topic.name(), index).is_leaderless {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER.into());
        }

        // An invalid `acks` takes precedence over the other errors of the lookup.
        if partition.is_err() {
            self.check_acks()?;
        }
        Ok(partition?)
    }

    fn check_acks(&self) -> Result<(), ErrorCode> {
        match self.request.acks {
            NO_ACKS | LEADER_ACKS | ALL_ACKS => Ok(()),
            _ => Err(ErrorCode::INVALID_REQUIRED_ACKS),
        }
    }

    /// Checks the first batch against the request's version (Kafka:
    /// `ProduceRequest.validateRecords`).
    fn check_first_batch(&self, records: &Bytes) -> Result<(), AppendRejection> {
        let header = only_batch_header(records)?;

        if self.version < ZSTD_VERSION && header.attributes.compression() == Ok(Compression::Zstd) {
            return Err(AppendRejection::new(
                ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
                "Produce requests before version 7 are not allowed to use ZStandard compression.",
            ));
        }

        Ok(())
    }
}

/// Whether a batch has a length or a format that no batch can have. Kafka notices that before it
/// looks at the topic.
fn has_impossible_header(records: &Bytes) -> bool {
    // All formats have the length at byte 8, and the magic byte at 16.
    let length = records.get(8..).and_then(<[u8]>::first_chunk).copied().map(i32::from_be_bytes);
    let is_too_short = length.is_some_and(|length| length < MIN_BATCH_LENGTH);
    let is_unknown_format = records.get(16).is_some_and(|magic| *magic > 2);
    is_too_short || is_unknown_format
}

/// Returns the header of a partition's only batch.
///
/// A batch that is missing, incomplete or in an old format gets INVALID_RECORD, not
/// CORRUPT_MESSAGE. Producers retry the latter, so it is reserved for damage that a retry can cure:
/// an impossible header, or a wrong checksum.
fn only_batch_header(records: &Bytes) -> Result<BatchHeader, AppendRejection> {
    let code = ErrorCode::INVALID_RECORD;
    match BatchHeader::parse(records) {
        Ok(header) if header.size_in_bytes() == records.len() => Ok(header),
        // Trailing bytes are tolerated only if they parse as an incomplete second batch.
        Ok(header) if RecordBatches::new(records.clone()).take(2).count() == 1 => Ok(header),
        Ok(_) => {
            Err(AppendRejection::new(code, "A partition needs exactly one complete record batch."))
        }
        Err(error) => Err(AppendRejection::new(code, error.to_string())),
    }
}

fn to_response(
    index: i32,
    result: Result<&Appended, &AppendRejection>,
) -> PartitionProduceResponse {
    match result {
        Ok(Appended { info, .. }) => PartitionProduceResponse {
            index,
            base_offset: info.first_offset,
            log_append_time_ms: info.log_append_time.unwrap_or(-1),
            log_start_offset: info.log_start_offset,
            ..Default::default()
        },
        Err(refusal) => PartitionProduceResponse {
            index,
            error_code: refusal.code,
            base_offset: -1,
            log_start_offset: refusal.log_start_offset,
            error_message: refusal.message.clone(),
            // Clients fall back to `error_message`. A message for each record could make the
            // response much larger than the request.
            record_errors: each(&refusal.refused_records, |&batch_index| {
                BatchIndexAndErrorMessage { batch_index, batch_index_error_message: None }
            }),
            ..Default::default()
        },
    }
}

/// Creates the response with the same error for all parts of the request.
fn error_response(request: &ProduceRequest, code: ErrorCode) -> ProduceResponse {
    let responses = request.topic_data.iter().map(|topic| TopicProduceResponse {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partition_responses: each(&topic.partition_data, |data| {
            to_response(data.index, Err(&code.into()))
        }),
    });
    ProduceResponse { responses: responses.collect(), ..Default::default() }
}

/// The first version of Produce with TRANSACTION_ABORTABLE.
const ABORTABLE_VERSION: i16 = 11;
/// The first version of Produce that adds its partitions to the transaction.
const ADDING_VERSION: i16 = 12;

/// The coordinator's response for the batches of one request.
pub(super) struct TransactionalBatches {
    version: i16,
    producer: ProducerInstance,
    verified: VerifiedPartitions,
}

impl TransactionalBatches {
    pub(super) async fn verify(
        broker: &BrokerContext,
        transactional_id: &str,
        version: i16,
        mut batches: Vec<(Arc<Partition>, BatchHeader)>,
    ) -> Self {
        let producer = batches
            .iter()
            .find_map(|(_, header)| producer_of(header))
            .unwrap_or(ProducerInstance::NONE);
        batches.retain(|(_, header)| producer_of(header) == Some(producer));
        let batches = batches
            .into_iter()
            .map(|(partition, header)| (partition, header.base_sequence))
            .collect();

        let verification = Verification {
            broker,
            transactional_id,
            producer,
            adds_partitions: version >= ADDING_VERSION,
        };
        Self { version, producer, verified: verification.run(batches).await }
    }

    /// Returns the condition for appending a batch, or the reason to refuse it.
    pub(super) fn check_for(
        &self,
        partition: &Partition,
        records: &[u8],
    ) -> Result<Option<TransactionCheck>, AppendRejection> {
        let refuse = |code, message: &str| Err(AppendRejection::new(code, message));
        let Some(producer) = BatchHeader::parse(records).ok().as_ref().and_then(producer_of) else {
            return Ok(None);
        };

        if producer != self.producer {
            return refuse(
                ErrorCode::INVALID_RECORD,
                "All transactional batches of a request need the same producer id and epoch.",
            );
        }

        // A partition has no result if its replica appeared on this broker during the verification.
        let verified = self.verified.get(partition.name()).copied();
        match verified.unwrap_or(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)) {
            Err(code @ ErrorCode::TRANSACTION_ABORTABLE) => {
                let code = if self.version < ABORTABLE_VERSION {
                    ErrorCode::INVALID_TXN_STATE
                } else {
                    code
                };
                refuse(code, "The partition is not in an open transaction of this producer.")
            }
            // Use NOT_ENOUGH_REPLICAS, because all producers retry it without looking for a new
            // leader.
            Err(ErrorCode::COORDINATOR_NOT_AVAILABLE) => refuse(
                ErrorCode::NOT_ENOUGH_REPLICAS,
                "The leader cannot reach the transaction coordinator.",
            ),
            verified => Ok(verified?),
        }
    }
}

/// Returns the producer of a transactional batch.
fn producer_of(header: &BatchHeader) -> Option<ProducerInstance> {
    header
        .attributes
        .is_transactional()
        .then_some(ProducerInstance::new(header.producer_id, header.producer_epoch))
}
