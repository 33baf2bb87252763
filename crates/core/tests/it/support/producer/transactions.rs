//! A transactional producer with a scripted coordinator.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::ops::{Deref, DerefMut};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use milena_core::cluster::TopicPartition;
use milena_core::config::ProducerConfig;
use milena_core::producer::{
    ConsumedOffset, TransactionError, TransactionHandle, TransactionOffsets,
};
use milena_protocol::ApiKey::{
    self, AddOffsetsToTxn, AddPartitionsToTxn, EndTxn, FindCoordinator, InitProducerId,
    TxnOffsetCommit,
};
use milena_protocol::messages::add_partitions_to_txn_response::*;
use milena_protocol::messages::describe_transactions_response::*;
use milena_protocol::messages::find_coordinator_response::*;
use milena_protocol::messages::txn_offset_commit_response::*;
use milena_protocol::messages::{
    AddOffsetsToTxnResponse, AddPartitionsToTxnRequest, EndTxnResponse, InitProducerIdRequest,
    InitProducerIdResponse,
};
use milena_protocol::{ErrorCode, Uuid};

use super::{Fault, Test, config};
use crate::support::{PeerRequest, Reply, secs};

pub type CallResult = Result<(), TransactionError>;

/// The coordinator of the transactions and of the group.
#[derive(Default)]
pub struct ScriptedCoordinator {
    pub node: i32,
    /// How often the coordinator still reports that it writes markers.
    pub unwritten_markers: u32,
    pub identity: (i64, i16),
    /// The faults of the next requests of each API.
    pub faults: VecDeque<(ApiKey, Fault)>,
}

impl ScriptedCoordinator {
    fn serve(&mut self, request: &PeerRequest) -> Reply {
        let place = self.faults.iter().position(|(api, _)| *api == request.api);
        match place.and_then(|place| self.faults.remove(place)) {
            None => self.respond(request, ErrorCode::NONE),
            Some((_, Fault::Refuse(code))) => self.respond(request, code),
            Some((_, Fault::Slow(delay))) => {
                Reply::After(delay, Box::new(self.respond(request, ErrorCode::NONE)))
            }
            Some((_, Fault::Lose)) => Reply::Disconnect,
            Some(other) => panic!("{other:?}"),
        }
    }

    fn respond(&mut self, request: &PeerRequest, error_code: ErrorCode) -> Reply {
        let before = self.identity;
        if error_code.is_ok()
            && (request.api == InitProducerId || (request.api == EndTxn && request.version >= 5))
        {
            self.identity =
                if before.1 == i16::MAX - 1 { (before.0 + 1, 0) } else { (before.0, before.1 + 1) };
        }
        let (producer_id, producer_epoch) = self.identity;
        match request.api {
            FindCoordinator => {
                let coordinators =
                    vec![Coordinator { error_code, node_id: self.node, ..Default::default() }];
                request.respond(&FindCoordinatorResponse { coordinators, ..Default::default() })
            }
            ApiKey::DescribeTransactions => {
                let transaction_state =
                    if self.unwritten_markers > 0 { "PrepareCommit" } else { "CompleteCommit" }
                        .to_owned();
                self.unwritten_markers = self.unwritten_markers.saturating_sub(1);
                let transaction_states =
                    vec![TransactionState { transaction_state, ..Default::default() }];
                request.respond(&DescribeTransactionsResponse {
                    transaction_states,
                    throttle_time_ms: 0,
                })
            }
            InitProducerId => {
                let mut response = InitProducerIdResponse {
                    error_code,
                    producer_id,
                    producer_epoch,
                    ..Default::default()
                };
                if request.decode::<InitProducerIdRequest>().keep_prepared_txn {
                    (response.ongoing_txn_producer_id, response.ongoing_txn_producer_epoch) =
                        before;
                }
                request.respond(&response)
            }
            AddPartitionsToTxn => {
                let topic =
                    request.decode::<AddPartitionsToTxnRequest>().v3_and_below_topics.remove(0);
                let result = |partition_index| AddPartitionsToTxnPartitionResult {
                    partition_index,
                    partition_error_code: error_code,
                };
                let results_by_partition = topic.partitions.into_iter().map(result).collect();
                let results_by_topic_v3_and_below =
                    vec![AddPartitionsToTxnTopicResult { name: topic.name, results_by_partition }];
                request.respond(&AddPartitionsToTxnResponse {
                    results_by_topic_v3_and_below,
                    ..Default::default()
                })
            }
            AddOffsetsToTxn => {
                request.respond(&AddOffsetsToTxnResponse { error_code, throttle_time_ms: 0 })
            }
            TxnOffsetCommit => {
                let partitions =
                    vec![TxnOffsetCommitResponsePartition { partition_index: 0, error_code }];
                let topics = vec![TxnOffsetCommitResponseTopic {
                    name: "in".to_owned(),
                    topic_id: INPUT_ID,
                    partitions,
                }];
                request.respond(&TxnOffsetCommitResponse { topics, throttle_time_ms: 0 })
            }
            _ => request.respond(&EndTxnResponse {
                error_code,
                producer_id,
                producer_epoch,
                throttle_time_ms: 0,
            }),
        }
    }
}

const INPUT_ID: Uuid = Uuid([9; 16]);

/// Three brokers. Broker `n` leads partition `n - 1` of topic `t`, and broker 1 is the coordinator.
pub struct TransactionTest {
    test: Test,
    pub handle: Arc<TransactionHandle>,
    pub coordinator: Rc<RefCell<ScriptedCoordinator>>,
}

impl TransactionTest {
    /// Creates an uninitialized producer in a cluster with this transaction.version.
    pub fn new(version: i16, settings: &[(&str, &str)]) -> Self {
        let mut config = config();
        settings.iter().for_each(|(key, value)| config.set(key, value).expect("a valid setting"));
        Self::with_config(version, config)
    }

    pub fn with_config(version: i16, config: ProducerConfig) -> Self {
        let config = ProducerConfig { transactional_id: Some("tx".to_owned()), ..config };
        let mut test = Test::new(config, 3, &[1, 2, 3]);
        test.harness.peer.cluster.transaction_version = Some((1, version));
        let coordinator = Rc::new(RefCell::new(ScriptedCoordinator {
            node: 1,
            identity: (4, -1),
            ..Default::default()
        }));
        for api in [
            FindCoordinator,
            InitProducerId,
            AddPartitionsToTxn,
            AddOffsetsToTxn,
            TxnOffsetCommit,
            EndTxn,
            ApiKey::DescribeTransactions,
        ] {
            let coordinator = Rc::clone(&coordinator);
            test.harness
                .peer
                .script(api, move |request, _| coordinator.borrow_mut().serve(request));
        }
        Self {
            handle: Arc::clone(test.shared.transactions().expect("a transactional.id")),
            test,
            coordinator,
        }
    }

    /// Creates a producer with id 4 and epoch 0.
    pub fn ready(version: i16) -> Self {
        Self::new(version, &[]).initialized()
    }

    pub fn initialized(mut self) -> Self {
        self.init().expect("no fault is injected");
        self.take_requests();
        self
    }

    /// Begins a transaction, and waits until a record is written to this partition.
    pub fn with_record(mut self, partition: i32) -> Self {
        self.begin();
        let delivery = self.send(partition, "first");
        self.outcome(delivery).expect("no fault is injected");
        self.take_requests();
        self
    }

    pub fn with_max_version(mut self, api: ApiKey, version: i16) -> Self {
        for broker in self.harness.peer.brokers.values_mut() {
            broker.max_versions.insert(api as i16, version);
        }
        self
    }

    /// Runs the driver until a call returns.
    pub fn call<T>(&mut self, call: impl AsyncFnOnce(&TransactionHandle) -> T) -> T {
        let mut call = pin!(call(&self.handle));
        let mut poll = || call.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        let mut polled = poll();
        self.test.harness.run_until(secs(600), |_| {
            if polled.is_pending() {
                polled = poll();
            }
            polled.is_ready()
        });
        let Poll::Ready(result) = polled else { unreachable!("the wait has ended") };
        result
    }

    pub fn init(&mut self) -> CallResult {
        self.call(async |handle| handle.init(false).await)
    }

    #[track_caller]
    pub fn begin(&self) {
        self.handle.begin().expect("the producer is ready");
    }

    pub fn commit(&mut self) -> CallResult {
        self.call(TransactionHandle::commit)
    }

    pub fn abort(&mut self) -> CallResult {
        self.call(TransactionHandle::abort)
    }

    /// Sends offset 7 with leader epoch 2 of `in-0`, as member `m` of group `g` in generation 5.
    pub fn send_offsets(&mut self) -> CallResult {
        self.send_offsets_of("in")
    }

    /// Like [`send_offsets`](Self::send_offsets), for a topic with the id of `in`. The consumer has
    /// the producer's metadata.
    pub fn send_offsets_of(&mut self, topic: &str) -> CallResult {
        let partition = TopicPartition::new(topic, 0);
        let offsets = TransactionOffsets {
            group_id: "g".into(),
            generation: 5,
            member_id: "m".to_owned(),
            instance_id: None,
            offsets: vec![ConsumedOffset {
                partition,
                topic_id: INPUT_ID,
                offset: 7,
                leader_epoch: Some(2),
                metadata: String::new(),
            }],
            on_commit: Box::new(|_| ()),
            consumer_metadata: Some(self.shared.metadata().clone()),
        };
        self.call(async |handle| handle.send_offsets(offsets).await)
    }

    /// Runs a transaction with a record for this partition. Returns the producer id, epoch and
    /// sequence number of its batch.
    #[track_caller]
    pub fn transact(&mut self, partition: i32) -> (i64, i16, i32) {
        self.begin();
        self.send(partition, "v");
        self.commit().expect("committed");
        let header = self.produced().pop().expect("a batch").header;
        assert!(header.attributes.is_transactional());
        (header.producer_id, header.producer_epoch, header.base_sequence)
    }

    pub fn inject(&self, api: ApiKey, fault: Fault) {
        match api {
            ApiKey::Produce => self.fault(fault),
            _ => self.coordinator.borrow_mut().faults.push_back((api, fault)),
        }
    }

    /// Returns the names and versions of the requests since the last call, without those that only
    /// read.
    pub fn take_requests(&mut self) -> String {
        let all = self.harness.peer.requests.drain(..);
        let writing = all.filter(|request| {
            ![ApiKey::ApiVersions, ApiKey::Metadata, ApiKey::DescribeTransactions, FindCoordinator]
                .contains(&request.api)
        });
        writing
            .map(|request| format!("{} {}", request.api.name(), request.version))
            .collect::<Vec<_>>()
            .join(", ")
    }
}

impl Deref for TransactionTest {
    type Target = Test;

    fn deref(&self) -> &Test {
        &self.test
    }
}

impl DerefMut for TransactionTest {
    fn deref_mut(&mut self) -> &mut Test {
        &mut self.test
    }
}
