//! [`WireObserver`]: reads the frames of a client, so that the checkers do not depend on the
//! client's own code.
//!
//! It records what the client has produced, fetched, acquired and committed, and the assignments of
//! a member.

mod acquired;
mod fetched;
mod grouped;
mod initialized;
mod produced;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_core::network::ConnectionId;
use milena_protocol::messages::{
    AddOffsetsToTxnResponse, AddPartitionsToTxnResponse, EndTxnRequest, EndTxnResponse,
    FetchRequest, FetchResponse, FindCoordinatorResponse, InitProducerIdRequest, ProduceRequest,
    ProduceResponse, ShareAcknowledgeRequest, ShareFetchRequest, TxnOffsetCommitResponse,
};
use milena_protocol::{
    ApiKey, Decoder, ErrorCode, Message, decode_request_head, decode_response_header,
};

use crate::history::{ConsumerId, History, TRANSACTIONS_TOPIC};
use crate::sim::{Sim, Trigger};
use acquired::PendingShareFetch;
use fetched::{FetchObserver, PendingFetch};
use grouped::{GroupObserver, PendingGroupRequest};
use initialized::PendingInit;
use produced::RequestRecords;

/// The maximum size of a batch.
const MAX_INFLATED: usize = 1 << 24;

/// The default of batch.size.
const DEFAULT_BATCH_SIZE: usize = 16_384;

/// Reads the frames of a client and adds the results to the history.
pub(crate) struct WireObserver {
    sim: Arc<Sim>,
    client: u32,
    /// The broker of each connection.
    brokers: BTreeMap<ConnectionId, i32>,
    /// Requests without a response, by connection and correlation id, with their versions and
    /// times.
    asked: BTreeMap<(ConnectionId, i32), (i16, Duration, PendingRequest)>,
    fetches: FetchObserver,
}

enum PendingRequest {
    Produce(Vec<RequestRecords>),
    Fetch(Option<ConsumerId>, PendingFetch),
    ShareFetch(PendingShareFetch),
    Init(PendingInit),
    Transaction(ApiKey),
    FindCoordinator,
    Coordinator(Option<ConsumerId>, PendingGroupRequest),
}

impl WireObserver {
    pub(crate) fn new(sim: Arc<Sim>, client: u32) -> Self {
        let fetches = FetchObserver::default();
        Self { sim, client, brokers: BTreeMap::new(), asked: BTreeMap::new(), fetches }
    }

    /// Adds a connection.
    pub(crate) fn connect(&mut self, connection: ConnectionId, broker: i32) {
        self.brokers.insert(connection, broker);
    }

    /// Notes that the client has closed a connection, even if the broker had closed it first.
    pub(crate) fn disconnect(&self) {
        self.sim.history().disconnects.entry(self.client).or_default().push(self.sim.now());
    }

    /// Handles a frame that the client sends, with its length prefix. `closed_at` is when the
    /// broker's close has arrived.
    pub(crate) fn send(
        &mut self,
        connection: ConnectionId,
        frame: &Bytes,
        closed_at: Option<Duration>,
    ) {
        let mut decoder = Decoder::new(frame.slice(4..));
        let Ok(head) = decode_request_head(&mut decoder) else { return };
        let version = head.api_version;
        let consumer = head.client_id.as_deref().and_then(ConsumerId::parse);
        if let Some(api) = head.api().filter(|api| !matches!(api, ApiKey::Fetch | ApiKey::Produce))
        {
            self.sim.trigger(Trigger::Request(self.client, api), self.broker(connection));
        }
        let asked = match head.api() {
            Some(ApiKey::Produce) => {
                ProduceRequest::decode(&mut decoder, version).ok().map(|request| {
                    if request.transactional_id.is_some() {
                        self.sim.trigger(
                            Trigger::Request(self.client, ApiKey::Produce),
                            self.broker(connection),
                        );
                        self.note_oversized_batch(&request, frame.len() - 4);
                    }
                    let history = &mut self.sim.history();
                    let carried = produced::note_request(
                        self.client,
                        &request,
                        frame.len() - 4,
                        self.sim.now(),
                        history,
                    );
                    if let Some(closed_at) = closed_at {
                        produced::check_closed_connection(&carried, closed_at, history);
                    }
                    PendingRequest::Produce(carried)
                })
            }
            Some(ApiKey::Fetch) => {
                FetchRequest::decode(&mut decoder, version).ok().map(|request| {
                    PendingRequest::Fetch(
                        consumer,
                        self.fetches.note_request(self.broker(connection), &request),
                    )
                })
            }
            Some(ApiKey::ShareFetch) => {
                let broker = self.broker(connection);
                let request = ShareFetchRequest::decode(&mut decoder, version).ok();
                request.map(|request| {
                    PendingRequest::ShareFetch(PendingShareFetch::new(
                        &self.sim,
                        self.client,
                        broker,
                        &request,
                    ))
                })
            }
            Some(ApiKey::ShareAcknowledge) => {
                if let Ok(request) = ShareAcknowledgeRequest::decode(&mut decoder, version) {
                    acquired::note_acknowledge(&self.sim, self.client, &request);
                }
                None
            }
            Some(ApiKey::InitProducerId) => {
                let request = InitProducerIdRequest::decode(&mut decoder, version).ok();
                request
                    .and_then(|request| {
                        PendingInit::new(&self.sim, head.client_id.as_deref(), &request)
                    })
                    .map(PendingRequest::Init)
            }
            Some(api @ (ApiKey::AddPartitionsToTxn | ApiKey::AddOffsetsToTxn | ApiKey::EndTxn)) => {
                if api == ApiKey::EndTxn
                    && let Ok(end) = EndTxnRequest::decode(&mut decoder, version)
                    && end.committed
                {
                    let request =
                        (self.client, self.sim.now(), (end.producer_id, end.producer_epoch));
                    self.sim.history().transactions.commit_requests.push(request);
                }
                Some(PendingRequest::Transaction(api))
            }
            // The group's coordinator verifies the producer with the transaction's coordinator, and
            // may still take itself for that.
            Some(api @ ApiKey::TxnOffsetCommit) => Some(PendingRequest::Transaction(api)),
            Some(ApiKey::FindCoordinator) => Some(PendingRequest::FindCoordinator),
            Some(api) => {
                let history = &mut self.sim.history();
                let wire_observer =
                    GroupObserver { sim: &self.sim, client: self.client, consumer, history };
                wire_observer
                    .note_request(api, version, &mut decoder)
                    .map(|asked| PendingRequest::Coordinator(consumer, asked))
            }
            None => None,
        };
        if let Some(asked) = asked {
            self.asked.insert((connection, head.correlation_id), (version, self.sim.now(), asked));
        }
    }

    /// Handles a frame that the client has read, without its length prefix.
    pub(crate) fn receive(&mut self, connection: &ConnectionId, frame: &Bytes) {
        let Some(correlation_id) = frame.first_chunk().map(|id| i32::from_be_bytes(*id)) else {
            return;
        };
        let Some((version, asked_at, asked)) = self.asked.remove(&(*connection, correlation_id))
        else {
            return;
        };
        let mut history = self.sim.history();
        match asked {
            PendingRequest::Coordinator(consumer, asked) => {
                let wire_observer = GroupObserver {
                    sim: &self.sim,
                    client: self.client,
                    consumer,
                    history: &mut history,
                };
                wire_observer.note_response(asked, asked_at, version, frame);
            }
            PendingRequest::Produce(carried) => {
                if let Some(response) = decode::<ProduceResponse>(ApiKey::Produce, version, frame) {
                    produced::note_response(&carried, &response, self.sim.now(), &mut history);
                    let broker = self.broker(*connection);
                    if !self.sim.registry.watch().borrow().brokers.contains_key(&broker) {
                        self.sim.visit(
                            "wire: a broker without a session has answered a Produce request",
                        );
                    }
                    // A leader that still takes itself for the coordinator verifies batches with
                    // its own, outdated state.
                    let partitions =
                        response.responses.iter().flat_map(|topic| &topic.partition_responses);
                    for partition in partitions {
                        let code = partition.error_code;
                        self.note_refusal(*connection, asked_at, code, &mut history);
                    }
                }
            }
            PendingRequest::ShareFetch(asked) => {
                if let Some(response) = decode(ApiKey::ShareFetch, version, frame) {
                    asked.note_response(&response, self.sim.now(), &mut history.share);
                }
            }
            PendingRequest::FindCoordinator => {
                if let Some(response) =
                    decode::<FindCoordinatorResponse>(ApiKey::FindCoordinator, version, frame)
                    && !(response.error_code.is_ok()
                        && response.coordinators.iter().all(|of| of.error_code.is_ok()))
                {
                    history.transactions.failed_approaches.push((self.client, self.sim.now()));
                }
            }
            PendingRequest::Init(asked) => asked.note_response(&mut history),
            PendingRequest::Transaction(api) => {
                if let Some(code) = transaction_error(api, version, frame) {
                    self.note_refusal(*connection, asked_at, code, &mut history);
                }
            }
            PendingRequest::Fetch(consumer, asked) => {
                if let Some(response) = decode::<FetchResponse>(ApiKey::Fetch, version, frame) {
                    let broker = self.brokers.get(connection).copied().unwrap_or(-1);
                    let source = fetched::Source { connection: *connection, broker };
                    let wire_observer = GroupObserver {
                        sim: &self.sim,
                        client: self.client,
                        consumer,
                        history: &mut history,
                    };
                    self.fetches.note_response(wire_observer, source, asked, response);
                }
            }
        }
    }

    /// Notes a request that the broker refuses for its size, if it has only one batch of a usual
    /// size.
    fn note_oversized_batch(&self, request: &ProduceRequest, size: usize) {
        let limit = self.sim.plan.cluster.broker_settings.number("socket.request.max.bytes");
        if limit.is_some_and(|limit| size as i64 > limit)
            && let [topic] = &request.topic_data[..]
            && let [partition] = &topic.partition_data[..]
            && partition.records.as_ref().is_some_and(|batch| batch.len() <= DEFAULT_BATCH_SIZE)
        {
            self.sim.history().transactions.oversized_batches.push((self.client, self.sim.now()));
        }
    }

    /// Notes a permanent error if it comes from a broker that was replaced as a coordinator of
    /// transactions, and did not know that when the request was sent.
    fn note_refusal(
        &self,
        connection: ConnectionId,
        asked_at: Duration,
        code: ErrorCode,
        history: &mut History,
    ) {
        if !code.is_ok()
            && !code.is_retriable()
            && history.was_stale_leader(TRANSACTIONS_TOPIC, self.broker(connection), asked_at)
        {
            history.transactions.former_coordinator_refusals.push((
                self.client,
                self.sim.now(),
                code,
            ));
        }
    }

    fn broker(&self, connection: ConnectionId) -> i32 {
        self.brokers.get(&connection).copied().unwrap_or(-1)
    }
}

/// The error code in the response to one of a transaction's requests to a coordinator.
fn transaction_error(api: ApiKey, version: i16, frame: &Bytes) -> Option<ErrorCode> {
    Some(match api {
        ApiKey::EndTxn => decode::<EndTxnResponse>(api, version, frame)?.error_code,
        ApiKey::AddOffsetsToTxn => {
            decode::<AddOffsetsToTxnResponse>(api, version, frame)?.error_code
        }
        ApiKey::TxnOffsetCommit => {
            let topics = decode::<TxnOffsetCommitResponse>(api, version, frame)?.topics;
            topics.first()?.partitions.first()?.error_code
        }
        _ => {
            let topics = decode::<AddPartitionsToTxnResponse>(api, version, frame)?
                .results_by_topic_v3_and_below;
            topics.first()?.results_by_partition.first()?.partition_error_code
        }
    })
}

fn decode<M: Message>(api: ApiKey, version: i16, frame: &Bytes) -> Option<M> {
    let mut decoder = Decoder::new(frame.clone());
    decode_response_header(&mut decoder, api, version).ok()?;
    M::decode(&mut decoder, version).ok()
}
