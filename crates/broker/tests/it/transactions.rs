//! Transactions on an embedded cluster, request by request.

use std::time::Duration;

use milena_broker::{EmbeddedCluster, Intercept, InterceptAction, NewRecord};
use milena_protocol::messages::*;
use milena_protocol::records::{RecordBatches, Seal};
use milena_protocol::{ApiKey, ErrorCode, Request};

use crate::support::{Client, SOON, eventually, fetch_request, produce_request, sealed};

/// The hash codes of `y` and `g` are 121 and 103, and both topics have 6 partitions.
const COORDINATOR: (&str, i32) = ("__transaction_state", 1);
const GROUP_COORDINATOR: (&str, i32) = ("__consumer_offsets", 1);
/// Parts of the names of the errors that a client retries.
const RETRIED: [&str; 6] =
    ["NOT_COORDINATOR", "COORDINATOR_", "CONCURRENT_", "NOT_LEADER", "NOT_ENOUGH", "TIMED_OUT"];

/// The producer with the transactional id `y`, on a cluster whose topic `t` has one partition for
/// each broker.
struct Producer {
    cluster: EmbeddedCluster,
    is_v2: bool,
    id: i64,
    epoch: i16,
}

impl Producer {
    async fn start(brokers: i16, version: i16) -> Self {
        // No leader changes on a busy machine.
        Self::start_with(brokers, version, SOON).await
    }

    async fn start_with(brokers: i16, version: i16, session_timeout: Duration) -> Self {
        let builder =
            EmbeddedCluster::builder().brokers(brokers.into()).session_timeout(session_timeout);
        Self::start_on(
            builder
                .configure(move |config| config.transactions.version = version)
                .start()
                .await
                .unwrap(),
            brokers,
            version,
        )
        .await
    }

    async fn start_on(cluster: EmbeddedCluster, brokers: i16, version: i16) -> Self {
        cluster.create_topic("t", brokers.into(), brokers).await.unwrap();
        let mut producer = Self { cluster, is_v2: version == 2, id: -1, epoch: -1 };
        producer
            .call(
                ("t", 0),
                3,
                &FindCoordinatorRequest { key: "y".into(), key_type: 1, ..Default::default() },
            )
            .await;
        let init = InitProducerIdRequest {
            transactional_id: Some("y".into()),
            transaction_timeout_ms: 600_000,
            ..Default::default()
        };
        let response = producer.call(COORDINATOR, 5, &init).await;
        producer.id = response.producer_id;
        producer.epoch = response.producer_epoch;
        producer
    }

    async fn connect(&self, (topic, partition): (&str, i32)) -> Client {
        let leader = || {
            self.cluster.leader(topic, partition).filter(|id| self.cluster.running().contains(id))
        };
        let leader = eventually(async || leader().ok_or(format!("{topic} has no leader"))).await;
        Client::connect(
            self.cluster.bootstrap().split(',').nth(leader as usize - 1).unwrap().parse().unwrap(),
        )
        .await
    }

    /// Sends a request to the leader of a partition until the error is not retriable.
    async fn call<R: Request>(&self, to: (&str, i32), version: i16, request: &R) -> R::Response {
        eventually(async || {
            let response = self.connect(to).await.call(version, request).await;
            let text = format!("{response:?}");
            if RETRIED.iter().any(|error| text.contains(error)) { Err(text) } else { Ok(response) }
        })
        .await
    }

    async fn add(&self, version: i16, partitions: &[i32]) -> Vec<ErrorCode> {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: "y".into(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: "t".into(),
                partitions: partitions.into(),
            }],
            ..Default::default()
        };
        let topics = self.call(COORDINATOR, version, &request).await.results_by_topic_v3_and_below;
        topics[0].results_by_partition.iter().map(|result| result.partition_error_code).collect()
    }

    fn batch(&self, partition: i32, base_sequence: i32) -> ProduceRequest {
        let seal = Seal {
            producer_id: self.id,
            producer_epoch: self.epoch,
            base_sequence,
            transactional: true,
            ..Seal::default()
        };
        ProduceRequest {
            transactional_id: Some("y".into()),
            ..produce_request("t", partition, sealed(&["a"], seal), -1)
        }
    }

    async fn produce(&self, version: i16, partition: i32, sequence: i32) -> ErrorCode {
        self.call(("t", partition), version, &self.batch(partition, sequence)).await.responses[0]
            .partition_responses[0]
            .error_code
    }

    /// Writes the first record of this epoch to each partition.
    async fn write(&self, partitions: &[i32]) {
        if !self.is_v2 {
            self.add(3, partitions).await;
        }
        for partition in partitions {
            assert_eq!(
                self.produce(if self.is_v2 { 12 } else { 11 }, *partition, 0).await,
                ErrorCode::NONE
            );
        }
    }

    async fn end(&mut self, committed: bool) {
        let request = EndTxnRequest {
            transactional_id: "y".into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed,
        };
        let response = self.call(COORDINATOR, if self.is_v2 { 5 } else { 4 }, &request).await;
        assert_eq!(response.error_code, ErrorCode::NONE);
        self.epoch = self.epoch.max(response.producer_epoch);
    }

    async fn describe(&self, id: &str) -> describe_transactions_response::TransactionState {
        let request = DescribeTransactionsRequest { transactional_ids: vec![id.into()] };
        self.call(COORDINATOR, 0, &request).await.transaction_states.remove(0)
    }

    async fn wait_for_markers(&self) {
        eventually(async || {
            let state = self.describe("y").await.transaction_state;
            if state.starts_with("Complete") { Ok(()) } else { Err(state) }
        })
        .await;
    }

    /// Waits for a last stable offset. Returns the epochs of the batches before it, and the first
    /// offsets of aborted transactions.
    async fn read_committed(&self, partition: i32, stable: i64) -> (Vec<i16>, Vec<i64>) {
        let request = FetchRequest { isolation_level: 1, ..fetch_request("t", partition, 0, 0) };
        let data = eventually(async || {
            let data = self
                .call(("t", partition), 12, &request)
                .await
                .responses
                .remove(0)
                .partitions
                .remove(0);
            if data.last_stable_offset >= stable { Ok(data) } else { Err(format!("{data:?}")) }
        })
        .await;
        let epochs = RecordBatches::new(data.records.unwrap())
            .map(|batch| batch.unwrap().header().producer_epoch);
        (
            epochs.collect(),
            data.aborted_transactions.unwrap().iter().map(|aborted| aborted.first_offset).collect(),
        )
    }

    async fn commit_offset(
        &self,
        member_id: &str,
        generation_id_or_member_epoch: i32,
    ) -> ErrorCode {
        let partitions =
            vec![TxnOffsetCommitRequestPartition { committed_offset: 9, ..Default::default() }];
        let request = TxnOffsetCommitRequest {
            transactional_id: "y".into(),
            group_id: "g".into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            generation_id_or_member_epoch,
            member_id: member_id.into(),
            group_instance_id: None,
            topics: vec![TxnOffsetCommitRequestTopic {
                name: "t".into(),
                partitions,
                ..Default::default()
            }],
        };
        self.connect(("t", 0)).await.coordinator("g").await;
        self.call(GROUP_COORDINATOR, if self.is_v2 { 5 } else { 4 }, &request).await.topics[0]
            .partitions[0]
            .error_code
    }

    async fn committed(&self, require_stable: bool) -> (ErrorCode, i64) {
        let topics =
            Some(vec![OffsetFetchRequestTopic { name: "t".into(), partition_indexes: vec![0] }]);
        let request = OffsetFetchRequest {
            group_id: "g".into(),
            topics,
            require_stable,
            ..Default::default()
        };
        let found = &self.call(GROUP_COORDINATOR, 7, &request).await.topics[0].partitions[0];
        (found.error_code, found.committed_offset)
    }
}

#[tokio::test]
async fn transactions_33_partitions_are_added_all_or_none() {
    let mut producer = Producer::start(1, 0).await;
    assert_eq!(
        producer.add(3, &[0, 9]).await,
        [ErrorCode::OPERATION_NOT_ATTEMPTED, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION]
    );
    assert_eq!(producer.describe("y").await.transaction_state, "Empty");
    producer.epoch += 1;
    assert_eq!(producer.add(2, &[0]).await, [ErrorCode::PRODUCER_FENCED]);
    assert_eq!(producer.add(1, &[0]).await, [ErrorCode::INVALID_PRODUCER_EPOCH]);
}

/// The coordinator acknowledges a commit before it writes the markers.
#[tokio::test]
async fn cluster_15_committed_records_include_an_acknowledged_commit() {
    let mut producer = Producer::start(2, 2).await;
    producer.write(&[0, 1]).await;
    assert_eq!(producer.cluster.committed_records("t").await.unwrap(), []);

    let delay = InterceptAction::delay(Duration::from_millis(100));
    let _fault = producer.cluster.intercept(Intercept::on(ApiKey::WriteTxnMarkers), delay).unwrap();
    producer.end(true).await;

    assert_eq!(producer.cluster.committed_records("t").await.unwrap().len(), 2);
}

#[tokio::test]
async fn cluster_15_report_finds_the_keys_of_an_acknowledged_commit() {
    let mut producer = Producer::start(2, 2).await;
    producer.cluster.start_journal();
    producer.cluster.create_topic("input", 1, 1).await.unwrap();
    producer.cluster.produce("input", 0, &[NewRecord::new("key", "a")]).await.unwrap();

    // The intercept can only delay a marker that goes to another broker.
    let coordinator = producer.cluster.leader(COORDINATOR.0, COORDINATOR.1);
    let remote = i32::from(producer.cluster.leader("t", 0) == coordinator);
    producer.write(&[remote]).await;

    let delay = InterceptAction::delay(Duration::from_millis(100));
    let _fault = producer.cluster.intercept(Intercept::on(ApiKey::WriteTxnMarkers), delay).unwrap();
    producer.end(true).await;

    producer.cluster.report().expect_keys("input", "t").await.unwrap().assert_clean();
}

/// The killed broker also leads a partition of the transaction.
async fn kill_coordinator(version: i16, is_decided: bool, commit: bool) -> Vec<Vec<i64>> {
    let mut producer = Producer::start_with(3, version, Duration::from_secs(2)).await;
    producer.write(&[0, 1, 2]).await;
    let refuse = InterceptAction::error(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    let no_markers =
        producer.cluster.intercept(Intercept::on(ApiKey::WriteTxnMarkers), refuse).unwrap();
    if is_decided {
        producer.end(commit).await;
    }
    producer.cluster.kill(producer.cluster.leader(COORDINATOR.0, COORDINATOR.1).unwrap()).unwrap();
    drop(no_markers);
    if !is_decided {
        producer.end(commit).await;
    }
    producer.wait_for_markers().await;
    let mut aborted = Vec::new();
    for partition in 0..3 {
        aborted.push(producer.read_committed(partition, 2).await.1);
    }
    aborted
}

#[tokio::test]
async fn transactions_35_markers_follow_a_moved_leader() {
    assert_eq!(kill_coordinator(0, true, false).await, [[0]; 3]);
}

#[tokio::test]
async fn transactions_37_new_coordinator_completes_a_commit() {
    assert!(kill_coordinator(2, true, true).await.concat().is_empty());
}

#[tokio::test]
async fn transactions_37_open_transaction_survives_a_kill() {
    assert!(kill_coordinator(2, false, true).await.concat().is_empty());
}

#[tokio::test]
async fn transactions_40_batch_outside_a_transaction_is_refused() {
    let mut producer = Producer::start(3, 1).await;
    for partition in 0..3 {
        assert_eq!(producer.produce(10, partition, 0).await, ErrorCode::INVALID_TXN_STATE);
        producer.write(&[partition]).await;
        producer.end(true).await;
        producer.wait_for_markers().await;
        assert_eq!(producer.produce(11, partition, 1).await, ErrorCode::TRANSACTION_ABORTABLE);
    }
}

#[tokio::test]
async fn transactions_40_unreachable_coordinator_is_retriable() {
    let producer = Producer::start(3, 2).await;
    let cluster = &producer.cluster;
    let remote = (0..3)
        .find(|number| cluster.leader("t", *number) != cluster.leader(COORDINATOR.0, COORDINATOR.1))
        .unwrap();
    let refuse = InterceptAction::error(ErrorCode::NOT_COORDINATOR);
    let fault = cluster
        .intercept(Intercept::on(ApiKey::AddPartitionsToTxn).include_inter_broker(), refuse)
        .unwrap();
    let response = producer.connect(("t", remote)).await.call(12, &producer.batch(remote, 0)).await;
    assert_eq!(
        response.responses[0].partition_responses[0].error_code,
        ErrorCode::NOT_ENOUGH_REPLICAS
    );
    drop(fault);
    assert_eq!(producer.produce(12, remote, 1).await, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
    producer.write(&[remote]).await;
}

#[tokio::test]
async fn transactions_40_only_version_2_requires_sequence_0() {
    for (version, expected) in [(1, ErrorCode::NONE), (2, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER)]
    {
        assert_eq!(Producer::start(1, version).await.produce(12, 0, 1).await, expected);
    }
}

#[tokio::test]
async fn transactions_40_leader_waits_only_to_add_a_partition() {
    let builder = EmbeddedCluster::builder().brokers(2).session_timeout(SOON);
    let builder = builder.configure(|config| config.transactions.add_partitions_timeout = SOON);
    let producer = Producer::start_on(builder.start().await.unwrap(), 2, 2).await;
    let cluster = &producer.cluster;
    let remote = (0..2)
        .find(|number| cluster.leader("t", *number) != cluster.leader(COORDINATOR.0, COORDINATOR.1))
        .unwrap();
    let busy = move |_: &AddPartitionsToTxnRequest| {
        use add_partitions_to_txn_response::*;
        let partition_error_code = ErrorCode::CONCURRENT_TRANSACTIONS;
        let result =
            AddPartitionsToTxnPartitionResult { partition_index: remote, partition_error_code };
        let topic =
            AddPartitionsToTxnTopicResult { name: "t".into(), results_by_partition: vec![result] };
        let result =
            AddPartitionsToTxnResult { transactional_id: "y".into(), topic_results: vec![topic] };
        AddPartitionsToTxnResponse { results_by_transaction: vec![result], ..Default::default() }
    };
    for (version, expected) in [(11, ErrorCode::TRANSACTION_ABORTABLE), (12, ErrorCode::NONE)] {
        let once = Intercept::on(ApiKey::AddPartitionsToTxn).include_inter_broker().times(1);
        let _fault = cluster.intercept(once, InterceptAction::respond(busy)).unwrap();
        let response =
            producer.connect(("t", remote)).await.call(version, &producer.batch(remote, 0)).await;
        assert_eq!(response.responses[0].partition_responses[0].error_code, expected);
    }
}

#[tokio::test]
async fn transactions_43_readers_stop_at_the_open_transaction() {
    let mut producer = Producer::start(1, 2).await;
    for commit in [false, true, false] {
        producer.write(&[0]).await;
        producer.end(commit).await;
    }
    producer.write(&[0]).await;
    assert_eq!(producer.read_committed(0, 6).await, (vec![0, 1, 1, 2, 2, 3], vec![0, 4]));
    for (isolation_level, latest) in [(0, 7), (1, 6)] {
        let partitions = vec![ListOffsetsPartition { timestamp: -1, ..Default::default() }];
        let topics = vec![ListOffsetsTopic { name: "t".into(), partitions }];
        let request =
            ListOffsetsRequest { replica_id: -1, isolation_level, topics, ..Default::default() };
        assert_eq!(
            producer.call(("t", 0), 8, &request).await.topics[0].partitions[0].offset,
            latest
        );
    }
}

#[tokio::test]
async fn transactions_48_ids_are_listed_and_described() {
    let producer = Producer::start(1, 2).await;
    producer.write(&[0]).await;
    assert_eq!(producer.describe("y").await.topics[0].partitions, [0]);
    assert_eq!(producer.describe("z").await.error_code, ErrorCode::TRANSACTIONAL_ID_NOT_FOUND);
    let all = ListTransactionsRequest::default;
    for (request, listed, unknown) in [
        (all(), 1, 0),
        (
            ListTransactionsRequest {
                state_filters: vec!["Ongoing".into(), "Open".into()],
                ..all()
            },
            1,
            1,
        ),
        (ListTransactionsRequest { state_filters: vec!["Dead".into()], ..all() }, 0, 0),
        (ListTransactionsRequest { producer_id_filters: vec![producer.id + 1], ..all() }, 0, 0),
        (ListTransactionsRequest { duration_filter: 600_000, ..all() }, 0, 0),
        (ListTransactionsRequest { transactional_id_pattern: Some("[x-z]".into()), ..all() }, 1, 0),
        (ListTransactionsRequest { transactional_id_pattern: Some("x".into()), ..all() }, 0, 0),
    ] {
        let response = producer.call(COORDINATOR, 2, &request).await;
        assert_eq!(
            (response.transaction_states.len(), response.unknown_state_filters.len()),
            (listed, unknown),
            "{request:?}"
        );
    }
}

#[tokio::test]
async fn coordinator_35_offsets_are_unstable_until_the_marker() {
    for version in [0, 2] {
        let mut producer = Producer::start(3, version).await;
        if !producer.is_v2 {
            assert_eq!(producer.commit_offset("", -1).await, ErrorCode::TRANSACTION_ABORTABLE);
            let add = AddOffsetsToTxnRequest {
                transactional_id: "y".into(),
                producer_id: producer.id,
                producer_epoch: producer.epoch,
                group_id: "g".into(),
            };
            producer.call(COORDINATOR, 4, &add).await;
        }
        assert_eq!(producer.commit_offset("", -1).await, ErrorCode::NONE);
        assert_eq!(producer.committed(false).await, (ErrorCode::NONE, -1));
        assert_eq!(producer.committed(true).await.0, ErrorCode::UNSTABLE_OFFSET_COMMIT);
        producer.end(true).await;
        producer.wait_for_markers().await;
        assert_eq!(producer.committed(true).await, (ErrorCode::NONE, 9));
    }
}

#[tokio::test]
async fn coordinator_35_stale_member_epoch_is_illegal_generation() {
    let producer = Producer::start(1, 2).await;
    producer.connect(("t", 0)).await.coordinator("g").await;
    let join = ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec!["t".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    let epoch = producer.call(GROUP_COORDINATOR, 1, &join).await.member_epoch;
    assert_eq!(producer.commit_offset("m", epoch - 1).await, ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(producer.commit_offset("m", epoch).await, ErrorCode::NONE);
}

/// @platformatic/kafka sends the newest version that the broker offers.
#[tokio::test]
async fn client_adds_partitions_with_the_version_of_brokers() {
    let mut producer = Producer::start(1, 2).await;
    let add = async |partition| {
        let transaction = AddPartitionsToTxnTransaction {
            transactional_id: "y".into(),
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            verify_only: false,
            topics: vec![AddPartitionsToTxnTopic { name: "t".into(), partitions: vec![partition] }],
        };
        let request =
            AddPartitionsToTxnRequest { transactions: vec![transaction], ..Default::default() };
        let response = producer.call(COORDINATOR, 5, &request).await;
        response.results_by_transaction[0].topic_results[0].results_by_partition[0]
            .partition_error_code
    };
    assert_eq!(
        [add(99).await, add(0).await],
        [ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, ErrorCode::NONE]
    );
    assert_eq!(producer.produce(11, 0, 0).await, ErrorCode::NONE);
    producer.end(true).await;
    assert_eq!(producer.read_committed(0, 2).await.1, [0_i64; 0]);
}
