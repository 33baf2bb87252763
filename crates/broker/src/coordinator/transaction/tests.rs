//! Tests of the transaction coordinator in virtual time, with a vector as the log.

use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::messages::TransactionLogValue;
use milena_storage::TopicPartition;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::TransactionStatus::{
    CompleteAbort, CompleteCommit, Empty, Ongoing, PrepareAbort, PrepareCommit,
};
use super::metadata::{TransactionMetadata, TransactionRecord};
use super::shard::{TransactionContext, TransactionShard};
use super::*;
use crate::cluster_state::{ClusterState, PartitionRegistration, TopicState};
use crate::configs::TransactionConfig;
use crate::coordinator::runtime::harness::ShardHarness;
use crate::coordinator::runtime::record_format::decode_value;
use crate::coordinator::runtime::{
    CoordinatorRecord, OperationKey, PendingResponse, ProducerInstance, TxnMarker,
};

type InitResult = Result<ProducerInstance, ErrorCode>;

const FENCED: InitResult = Err(ErrorCode::PRODUCER_FENCED);
const INVALID: InitResult = Err(ErrorCode::INVALID_TXN_STATE);
const CONCURRENT: InitResult = Err(ErrorCode::CONCURRENT_TRANSACTIONS);
const TIMEOUT: Duration = Duration::from_mins(1);
const WEEK: Duration = Duration::from_hours(7 * 24);
/// The producer after the epochs of producer 4 have run out.
const SUCCESSOR: ProducerInstance = ProducerInstance::new(5, 0);
const INIT: InitProducer = InitProducer {
    timeout_ms: Some(60_000),
    sender: None,
    keeps_transaction: false,
    new_id: SUCCESSOR.id,
};

fn epoch(epoch: i16) -> ProducerInstance {
    ProducerInstance::new(4, epoch)
}

/// The coordinator of the id `x`, which has producer id 4.
struct Transactions {
    shard: ShardHarness<TransactionShard>,
    decided: UnboundedReceiver<DecidedTransaction>,
}

impl Transactions {
    fn new(version: i16, first_producer_epoch: i16) -> Self {
        let mut cluster = ClusterState::new("c".to_owned());
        let partitions = vec![PartitionRegistration::new(vec![1], |_| true); 2];
        cluster
            .topics
            .insert("t".to_owned(), TopicState { partitions, ..Default::default() }.into());
        let (sender, decided) = unbounded_channel();
        let broker = TransactionConfig { version, first_producer_epoch, ..Default::default() };
        let mut new = Self {
            shard: ShardHarness::new(cluster, TransactionShardConfig { broker, decided: sender }),
            decided,
        };
        new.init_with(InitProducer { new_id: 4, ..INIT }).unwrap();
        new
    }

    fn ongoing(version: i16, first_epoch: i16) -> Self {
        let mut new = Self::new(version, first_epoch);
        new.add(epoch(first_epoch), 0).unwrap();
        new
    }

    fn submit<T: Send + 'static>(
        &mut self,
        operation: impl FnOnce(&mut TransactionContext<'_>) -> Result<T, ErrorCode> + Send + 'static,
    ) -> PendingResponse<T> {
        self.shard.submit(OperationKey::Exclusive("x".to_owned()), |context, to| {
            let response = operation(context);
            context.respond(to, response);
        })
    }

    fn init_with(&mut self, init: InitProducer) -> Result<InitializedProducer, ErrorCode> {
        self.submit(move |context| operations::init_producer(context, "x", init))
            .try_receive()
            .unwrap()
    }

    fn init(&mut self, sender: Option<ProducerInstance>) -> InitResult {
        self.init_with(InitProducer { sender, ..INIT }).map(|initialized| initialized.producer)
    }

    fn add(&mut self, sender: ProducerInstance, partition: i32) -> InitResult {
        let add = AddPartitions {
            sender,
            partitions: [TopicPartition::new("t", partition)].into(),
            mode: AddPartitionsMode::ByProducer,
        };
        self.submit(|context| operations::add_partitions(context, "x", add))
            .try_receive()
            .unwrap()
            .map(|_| sender)
    }

    fn start_end(
        &mut self,
        sender: ProducerInstance,
        commit: bool,
    ) -> PendingResponse<ProducerInstance> {
        let end = EndTransaction {
            sender,
            commit,
            is_v2: self.shard.config.broker.version == 2,
            new_id: Some(SUCCESSOR.id),
        };
        self.submit(move |context| operations::end_transaction(context, "x", end))
    }

    fn end(&mut self, sender: ProducerInstance, commit: bool) -> InitResult {
        self.start_end(sender, commit).try_receive().unwrap()
    }

    /// Reports the markers of the next decided transaction as written. Returns the marker and the
    /// number of partitions.
    fn write_markers(&mut self) -> Result<(TxnMarker, usize), ErrorCode> {
        let epoch = self.decided.try_recv().unwrap().coordinator_epoch;
        let mut pending =
            self.submit(move |context| operations::pending_markers(context, "x", epoch));
        self.submit(move |context| operations::complete_transaction(context, "x", epoch));
        pending.try_receive().unwrap().map(|(marker, partitions)| (marker, partitions.len()))
    }

    fn status(&self) -> TransactionStatus {
        self.shard.state().ids["x"].status
    }

    fn values(&self) -> Vec<TransactionLogValue> {
        self.shard
            .records()
            .into_iter()
            .filter_map(|record| decode_value(record.value).unwrap())
            .collect()
    }
}

#[test]
fn transactions_30_id_is_busy_until_markers_are_written() {
    let mut x = Transactions::ongoing(2, 0);
    assert_eq!(x.end(epoch(0), true), Ok(epoch(1)));
    assert_eq!(
        [x.add(epoch(1), 0), x.init(None), x.end(epoch(0), true), x.end(epoch(1), false)],
        [CONCURRENT; 4]
    );
    x.write_markers().unwrap();
    x.add(epoch(1), 0).unwrap();
    x.add(epoch(1), 0).unwrap();
    let written: Vec<_> = x.values().iter().map(|value| value.transaction_status).collect();
    assert_eq!(written, [0, 1, 2, 4, 1]);
}

#[test]
fn transactions_30_answer_and_markers_wait_for_replication() {
    let mut x = Transactions::ongoing(2, 0);
    x.shard.is_stalled = true;
    let mut end = x.start_end(epoch(0), true);
    let mut markers = x.submit(|context| operations::pending_markers(context, "x", 0));
    assert!(end.try_receive().is_none() && markers.try_receive().is_none());
    x.shard.replicate();
    assert!(end.try_receive().unwrap().is_ok() && markers.try_receive().unwrap().is_ok());
}

#[test]
fn transactions_31_value_version_follows_the_feature() {
    for (feature, version) in [(0, 0), (1, 1), (2, 1)] {
        let record = Transactions::ongoing(feature, 0).shard.records().pop().unwrap();
        assert_eq!(record.key.unwrap()[..], *b"\0\0\0\x01x");
        assert_eq!(record.value.unwrap()[..2], [0, version]);
    }
}

#[test]
fn transactions_31_tags_have_both_ids_when_epochs_run_out() {
    let mut x = Transactions::ongoing(2, LAST_EPOCH);
    assert_eq!(x.end(epoch(LAST_EPOCH), true), Ok(SUCCESSOR));
    assert_eq!(x.add(SUCCESSOR, 0), CONCURRENT);
    assert_eq!(x.write_markers().unwrap().0.producer, epoch(i16::MAX));
    let [.., prepare, complete] = &x.values()[..] else { panic!() };
    assert_eq!(
        (prepare.producer_id, prepare.next_producer_id, prepare.client_transaction_version),
        (4, 5, 2)
    );
    assert_eq!(
        (complete.producer_id, complete.previous_producer_id, complete.next_producer_id),
        (5, 4, -1)
    );
    x.shard.change_leader();
    assert_eq!([x.end(epoch(LAST_EPOCH), true), x.add(SUCCESSOR, 0)], [Ok(SUCCESSOR); 2]);
}

#[test]
fn transactions_32_init_aborts_and_fences() {
    for (version, first, next) in [(0, 0, epoch(2)), (2, 0, epoch(2)), (0, LAST_EPOCH, SUCCESSOR)] {
        let mut x = Transactions::ongoing(version, first);
        assert_eq!([x.init(None), x.init(None)], [CONCURRENT; 2]);
        let (marker, _) = x.write_markers().unwrap();
        assert_eq!((marker.producer, marker.end.commit), (epoch(first + 1), false));
        assert_eq!(
            [x.init(Some(epoch(first))), x.add(epoch(first), 0), x.end(epoch(first), false)],
            [FENCED; 3]
        );
        assert_eq!(x.init(None), Ok(next));
    }
}

#[test]
fn transactions_32_init_accepts_current_and_last_epoch() {
    for (first, next) in [(7, epoch(8)), (LAST_EPOCH, SUCCESSOR)] {
        let mut x = Transactions::new(0, first);
        assert_eq!([x.init(Some(epoch(first))), x.init(Some(epoch(first)))], [Ok(next); 2]);
        assert_eq!(x.init(Some(epoch(first - 1))), FENCED);
        x.init(None).unwrap();
        assert_eq!([x.init(Some(epoch(first))), x.init(Some(next))], [FENCED; 2]);
    }
}

#[test]
fn transactions_32_timeout_outside_the_limits_is_refused() {
    for timeout_ms in [Some(0), Some(900_001)] {
        let response = Transactions::new(2, 0).init_with(InitProducer { timeout_ms, ..INIT });
        assert_eq!(response, Err(ErrorCode::INVALID_TRANSACTION_TIMEOUT));
    }
}

#[test]
fn transactions_33_other_producer_cannot_add() {
    let mut x = Transactions::new(1, 3);
    assert_eq!(x.add(SUCCESSOR, 0), Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING));
    assert_eq!([x.add(epoch(2), 0), x.add(epoch(4), 0)], [FENCED; 2]);
}

#[test]
fn transactions_34_end_in_each_state() {
    let same = Ok(epoch(1));
    let next = Ok(epoch(2));
    let table = [
        (2, Empty, [FENCED, next, FENCED, INVALID]),
        (2, CompleteAbort, [same, next, INVALID, INVALID]),
        (2, CompleteCommit, [INVALID, next, same, INVALID]),
        (1, Empty, [FENCED, INVALID, FENCED, INVALID]),
        (1, CompleteAbort, [FENCED, same, FENCED, INVALID]),
        (1, CompleteCommit, [FENCED, INVALID, FENCED, same]),
    ];
    for (version, status, expected) in table {
        let responses = [(false, 0), (false, 1), (true, 0), (true, 1)].map(|(commit, sent)| {
            let first = i16::from(version < 2 || status == Empty);
            let mut x = Transactions::new(version, first);
            if let Some(commit) = status.is_committed() {
                x.add(epoch(first), 0).unwrap();
                x.end(epoch(first), commit).unwrap();
                x.write_markers().unwrap();
            }
            x.end(epoch(sent), commit)
        });
        assert_eq!(responses, expected, "version {version}, {status:?}");
    }
}

#[test]
fn transactions_35_deleted_topic_gets_no_marker() {
    let mut x = Transactions::ongoing(2, 0);
    x.end(epoch(0), true).unwrap();
    x.shard.cluster.topics.clear();
    assert_eq!((x.write_markers().unwrap().1, x.status()), (0, CompleteCommit));
}

#[test]
fn transactions_36_producer_goes_on_after_a_timeout() {
    for (first, next) in [(0, epoch(1)), (LAST_EPOCH, SUCCESSOR)] {
        let mut x = Transactions::ongoing(2, first);
        x.shard.advance(TIMEOUT / 2);
        x.shard.change_leader();
        x.add(epoch(first), 1).unwrap();
        x.shard.advance(TIMEOUT / 2);
        assert_eq!(x.write_markers().unwrap().0.producer, epoch(first + 1));
        assert_eq!(x.end(epoch(first), true), INVALID);
        assert_eq!(
            [x.end(epoch(first), false), x.end(epoch(first), false), x.add(next, 0)],
            [Ok(next); 3]
        );
    }
}

#[test]
fn transactions_36_refused_writes_are_repeated() {
    let mut x = Transactions::ongoing(2, 0);
    for (before, after) in [(Ongoing, PrepareAbort), (PrepareAbort, CompleteAbort)] {
        x.shard.refuses_with = Some(ErrorCode::COORDINATOR_NOT_AVAILABLE);
        if before.needs_markers() {
            x.write_markers().unwrap();
        }
        x.shard.advance(TIMEOUT);
        assert_eq!(x.status(), before);
        x.shard.refuses_with = None;
        x.shard.advance(TIMEOUT);
        assert_eq!(x.status(), after);
    }
}

#[test]
fn transactions_37_new_coordinator_sends_markers_again() {
    let mut x = Transactions::ongoing(2, 0);
    x.end(epoch(0), true).unwrap();
    x.shard.change_leader();
    assert_eq!((x.write_markers(), x.status()), (Err(ErrorCode::NOT_COORDINATOR), PrepareCommit));
    assert_eq!(
        (x.write_markers().unwrap().0.end.coordinator_epoch, x.status()),
        (1, CompleteCommit)
    );
}

#[test]
fn transactions_38_only_ids_without_a_transaction_expire() {
    let mut x = Transactions::ongoing(2, 0);
    x.shard.advance(2 * WEEK);
    x.write_markers().unwrap();
    x.shard.advance(WEEK - TIMEOUT);
    assert_eq!(x.status(), CompleteAbort);
    x.shard.advance(TIMEOUT);
    assert_eq!((x.shard.records().pop().unwrap().value, x.shard.state().bytes), (None, 0));
    assert_eq!(x.add(epoch(1), 0), Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING));
}

#[test]
fn two_phase_transaction_waits_for_the_next_instance() {
    let mut x = Transactions::new(2, 0);
    let keep = InitProducer { timeout_ms: None, keeps_transaction: true, ..INIT };
    assert_eq!(x.init_with(keep), Ok(InitializedProducer { producer: epoch(1), ongoing: None }));
    x.add(epoch(1), 0).unwrap();
    x.shard.advance(10 * WEEK);
    for producer in [epoch(2), epoch(3)] {
        assert_eq!(
            x.init_with(keep),
            Ok(InitializedProducer { producer, ongoing: Some(epoch(1)) })
        );
    }
    assert_eq!(
        [x.end(epoch(1), false), x.end(epoch(2), false), x.add(epoch(3), 1)],
        [FENCED, FENCED, INVALID]
    );
    assert_eq!(x.end(epoch(3), true), Ok(epoch(4)));
    assert_eq!(x.write_markers().unwrap().0.producer, epoch(2));
    assert_eq!(x.add(epoch(4), 0), Ok(epoch(4)));
}

#[test]
fn markers_of_a_kept_transaction_fence_its_producer() {
    for version in [1, 2] {
        let mut x = Transactions::ongoing(version, 0);
        let keep = InitProducer { timeout_ms: None, keeps_transaction: true, ..INIT };
        let InitializedProducer { producer, ongoing } = x.init_with(keep).unwrap();
        x.end(producer, false).unwrap();
        assert!(x.write_markers().unwrap().0.producer.epoch > ongoing.unwrap().epoch);
    }
}

#[test]
fn full_shard_lets_a_known_id_begin_a_transaction() {
    let mut transactions = Transactions::new(2, 0);
    let refusal = (0..100).find_map(|number| {
        let id = format!("{number:30000}");
        let mut response =
            transactions.submit(move |context| operations::init_producer(context, &id, INIT));
        response.try_receive().unwrap().err()
    });
    assert_eq!(refusal, Some(ErrorCode::POLICY_VIOLATION));
    assert_eq!(transactions.add(epoch(0), 0), Ok(epoch(0)));
}

/// Producer id 0 and epoch 0 are valid, and the record has −1 for a missing value.
#[test]
fn transactions_31_each_field_survives_a_new_coordinator() {
    let plain = TransactionMetadata::new(epoch(3), 7);
    let ongoing = TransactionMetadata {
        status: Ongoing,
        partitions: [("a", 0), ("b", 1), ("b", 2)]
            .map(|(topic, id)| TopicPartition::new(topic, id))
            .into(),
        started_at_ms: 8,
        updated_at_ms: 9,
        ..plain.clone()
    };
    for metadata in [
        TransactionMetadata { next_producer: Some(ProducerInstance::new(0, 0)), ..ongoing.clone() },
        TransactionMetadata { previous_producer_id: Some(0), ..ongoing.clone() },
        TransactionMetadata { is_v2: true, ..ongoing.clone() },
        ongoing,
        plain,
    ] {
        let record =
            TransactionRecord { id: "x".to_owned(), metadata: Some(metadata), is_flexible: false };
        let encoded = record.encode().unwrap();
        let decoded = TransactionRecord::decode(encoded.key.into(), encoded.value.map(Into::into))
            .unwrap()
            .unwrap();
        assert_eq!(decoded.metadata, record.metadata);
    }
}

#[test]
fn transactions_33_earlier_producer_id_stays_fenced() {
    let mut x = Transactions::ongoing(2, LAST_EPOCH);
    assert_eq!(x.end(epoch(LAST_EPOCH), true), Ok(SUCCESSOR));
    x.write_markers().unwrap();
    assert_eq!([x.add(epoch(LAST_EPOCH), 0), x.end(epoch(LAST_EPOCH - 1), true)], [FENCED; 2]);
    let stranger = ProducerInstance::new(9, LAST_EPOCH);
    assert_eq!(x.end(stranger, true), Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING));
}

#[test]
fn only_the_two_phase_commit_has_no_timeout() {
    let mut x = Transactions::new(2, 0);
    x.shard.config.broker.max_timeout = Duration::MAX;
    for (timeout_ms, stored) in [(Some(i32::MAX), i32::MAX - 1), (None, i32::MAX)] {
        x.init_with(InitProducer { timeout_ms, ..INIT }).unwrap();
        assert_eq!(x.shard.state().ids["x"].timeout_ms, stored);
    }
}

#[test]
fn transaction_has_the_version_of_its_last_added_partition() {
    let mut x = Transactions::ongoing(2, 0);
    assert!(!x.shard.state().ids["x"].is_v2);
    let partitions = [TopicPartition::new("t", 1)].into();
    let add = AddPartitions { sender: epoch(0), partitions, mode: AddPartitionsMode::ByLeader };
    x.submit(|context| operations::add_partitions(context, "x", add))
        .try_receive()
        .unwrap()
        .unwrap();
    assert!(x.shard.state().ids["x"].is_v2);
}
