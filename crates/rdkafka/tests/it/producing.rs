//! The producers and the mock cluster.

use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Waker};
use std::time::Duration;

use milena::admin::{ConfigAlteration, ConfigResource};
use milena::blocking::wait;
use rdkafka::consumer::Consumer;
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::message::{Header, Headers, OwnedHeaders};
use rdkafka::producer::{
    BaseProducer, BaseRecord, DeliveryResult, FutureProducer, FutureRecord, Producer,
    ProducerContext, PurgeConfig,
};
use rdkafka::types::{RDKafkaApiKey, RDKafkaRespErr};
use rdkafka::{ClientContext, Message, Offset, Timestamp};

use crate::support::*;

#[test]
fn rdkafka_06_keys_go_to_the_partitions_of_librdkafka() {
    let cluster = TestCluster::new(1, 17);
    let producer: FutureProducer = cluster.config(&[]).create().unwrap();
    let partition = |key| {
        wait(producer.send(FutureRecord::<str, ()>::to("t").key(key), LONG)).unwrap().partition
    };
    assert_eq!(["hejsan", "23456"].map(partition), [14, 7]);
}

#[test]
fn rdkafka_74_delivery_has_the_timestamp_type_of_its_topic() {
    let cluster = TestCluster::new(1, 1);
    let admin = milena::Admin::new(cluster.0.bootstrap_servers()).unwrap();
    let change = ConfigAlteration::new(ConfigResource::Topic("stamped".into()))
        .set("message.timestamp.type", "LogAppendTime");
    cluster.0.create_topic("stamped", 1, 1).unwrap();
    wait(admin.incremental_alter_configs([change])).unwrap().one().unwrap();

    let producer: FutureProducer = cluster.config(&[]).create().unwrap();
    let timestamp = |topic| {
        let record = FutureRecord::<str, str>::to(topic).timestamp(7);
        wait(producer.send(record, LONG)).unwrap().timestamp
    };
    assert_eq!(timestamp("t"), Timestamp::CreateTime(7));
    assert!(matches!(timestamp("stamped"), Timestamp::LogAppendTime(8..)));
}

#[test]
fn callback_and_consumer_get_the_whole_record() {
    let cluster = TestCluster::new(1, 1);
    let producer = cluster.producer(&[]);
    let consumer = cluster.consumer(1, &[]);
    let headers = [Header { key: "a", value: Some(&b"1"[..]) }, Header { key: "a", value: None }];
    // The first record waits for metadata, and the second one does not.
    for offset in 0..2 {
        producer
            .send(
                record("value").key("key").timestamp(7).headers(
                    headers.iter().cloned().fold(OwnedHeaders::new(), OwnedHeaders::insert),
                ),
            )
            .unwrap();
        producer.flush(LONG).unwrap();
        for got in [
            producer.context().deliveries.lock().remove(0).1,
            consumer.poll(LONG).unwrap().unwrap().detach(),
        ] {
            assert_eq!(
                (got.key_view(), got.payload_view(), got.offset(), got.timestamp().to_millis()),
                (Some(Ok("key")), Some(Ok("value")), offset, Some(7))
            );
            assert_eq!(Vec::from_iter(got.headers().unwrap().iter()), headers);
        }
    }
}

#[test]
fn rdkafka_07_full_queue_returns_the_record_or_waits() {
    let cluster = TestCluster::new(1, 1);
    let value = [0; 400];
    for limit in ["queue.buffering.max.messages", "queue.buffering.max.kbytes"] {
        let producer: FutureProducer =
            cluster.config(&[(limit, "1"), ("linger.ms", "200000")]).create().unwrap();
        let record = || FutureRecord::<(), [u8]>::to("t").payload(&value);
        producer.send_result(record()).unwrap();
        let (error, returned) = producer.send_result(record()).err().unwrap();
        assert_eq!(error, KafkaError::MessageProduction(Code::QueueFull));
        assert_eq!(wait(producer.send(record(), SHORT)).unwrap_err().0, error);
        let mut waiting = pin!(producer.send(returned, None));
        assert!(waiting.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        std::thread::scope(|scope| {
            let sender = scope.spawn(|| wait(waiting).unwrap());
            assert_eventually(|| producer.flush(LONG).is_ok() && sender.is_finished());
        });
    }
}

#[test]
fn rdkafka_08_batch_limits_are_upper_limits() {
    let cluster = TestCluster::new(1, 1);
    for limit in ["batch.num.messages", "batch.size"] {
        let producer = cluster.producer(&[(limit, "1"), ("linger.ms", "200000")]);
        cluster.0.request_errors(
            RDKafkaApiKey::Produce,
            &[RDKafkaRespErr::RD_KAFKA_RESP_ERR_POLICY_VIOLATION],
        );
        for value in ["a", "b"] {
            producer.send(record(value)).unwrap();
        }
        producer.flush(LONG).unwrap();
        assert_eq!(producer.context().errors(), [Some(Code::PolicyViolation), None]);
    }
}

/// Its callbacks count their calls, and each call causes another one.
#[derive(Default)]
struct BusyContext {
    calls: AtomicUsize,
    producer: OnceLock<Weak<BaseProducer<Self>>>,
}

impl ClientContext for BusyContext {
    fn stats_raw(&self, _: &[u8]) {
        if self.calls.fetch_add(1, Ordering::Relaxed) == 0 {
            // The callback lasts for several intervals, as a second producer counts them.
            let clock: BaseProducer<_> = config(&[("statistics.interval.ms", "1")])
                .create_with_context(Recorder::default())
                .unwrap();
            assert_eventually(|| {
                clock.poll(Duration::ZERO);
                clock.context().history.lock().len() >= 3
            });
        }
    }
}

impl ProducerContext for BusyContext {
    type DeliveryOpaque = ();

    fn delivery(&self, _: &DeliveryResult<'_>, (): ()) {
        if self.calls.fetch_add(1, Ordering::Relaxed) < 10_000
            && let Some(producer) = self.producer.get().and_then(Weak::upgrade)
        {
            producer.send(record("again")).unwrap();
            producer.purge(PurgeConfig::default().queue());
        }
    }
}

#[test]
fn rdkafka_34_poll_leaves_new_statistics_for_the_next_one() {
    let producer: BaseProducer<_> = config(&[("statistics.interval.ms", "1")])
        .create_with_context(BusyContext::default())
        .unwrap();
    let calls = || producer.context().calls.load(Ordering::Relaxed);
    assert_eventually(|| {
        producer.poll(Duration::ZERO);
        calls() > 0
    });
    assert_eq!(calls(), 1);
}

#[test]
fn rdkafka_34_poll_leaves_new_reports_for_the_next_one() {
    let producer: Arc<BaseProducer<_>> =
        Arc::new(config(&[]).create_with_context(BusyContext::default()).unwrap());
    producer.context().producer.get_or_init(|| Arc::downgrade(&producer));
    for _ in 0..1_000 {
        producer.send(record("first")).unwrap();
    }
    producer.purge(PurgeConfig::default().queue());
    for calls in [1_000, 2_000] {
        producer.poll(Duration::ZERO);
        assert_eq!(producer.context().calls.load(Ordering::Relaxed), calls);
    }
}

#[test]
fn accumulator_69_large_batch_is_split_only_in_order() {
    let cluster = TestCluster::new(1, 1);
    for (idempotence, error) in [("false", Some(Code::MessageSizeTooLarge)), ("true", None)] {
        let settings = [
            ("enable.idempotence", idempotence),
            ("batch.num.messages", "2"),
            ("linger.ms", "200000"),
        ];
        let producer = cluster.producer(&settings);
        cluster.0.request_errors(
            RDKafkaApiKey::Produce,
            &[RDKafkaRespErr::RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE],
        );
        for value in ["a", "b"] {
            producer.send(record(value)).unwrap();
        }
        // A flush could send the first record alone.
        assert_eventually(|| {
            producer.poll(SHORT);
            producer.context().errors().len() >= 2
        });
        assert_eq!(producer.context().errors()[..2], [error, error]);
    }
}

/// Each row ends with the largest value that librdkafka 2.16 has accepted.
#[test]
fn rdkafka_36_largest_record_is_that_of_librdkafka() {
    let cluster = TestCluster::new(1, 1);
    let text = "x".repeat(1_000_000);
    let header = |key_len: usize, value_len: Option<usize>| Header {
        key: &text[..key_len],
        value: value_len.map(|len| &text[..len]),
    };

    for (limit, key, headers, largest) in [
        ("1000000", None, vec![], 999_964),
        ("1000", None, vec![], 964),
        ("1000", Some(&text[..100]), vec![], 864),
        ("1000", None, vec![header(1, None)], 961),
        ("1000", None, vec![header(1, Some(63))], 898),
        ("1000", None, vec![header(1, Some(64))], 896),
        ("1000", None, vec![header(64, Some(0))], 897),
        ("1000", None, vec![header(1, Some(1)); 100], 564),
    ] {
        let headers = headers.into_iter().fold(OwnedHeaders::new(), OwnedHeaders::insert);
        for idempotence in ["false", "true"] {
            let producer = cluster
                .producer(&[("message.max.bytes", limit), ("enable.idempotence", idempotence)]);
            let send = |size: usize| {
                let record = BaseRecord { key, ..record(&text[..size]).headers(headers.clone()) };
                producer.send(record).err().and_then(|(error, _)| error.rdkafka_error_code())
            };

            // The first record waits for metadata, and the second one does not.
            for count in 1..=2 {
                assert_eq!(send(largest), None, "{largest}");
                producer.flush(LONG).unwrap();
                assert_eq!(producer.context().errors(), vec![None; count], "{largest}");
                assert_eq!(send(largest + 1), Some(Code::MessageSizeTooLarge), "{largest}");
            }
        }
    }
}

#[test]
fn rdkafka_36_largest_record_is_accepted_with_a_small_queue() {
    let cluster = TestCluster::new(1, 1);
    let producer =
        cluster.producer(&[("message.max.bytes", "40000000"), ("queue.buffering.max.kbytes", "1")]);
    // With the metadata at hand, `send` itself reports a record that does not fit the buffer.
    producer.send(record("first")).unwrap();
    producer.flush(LONG).unwrap();

    let value = "x".repeat(39_999_964);
    assert_eq!(producer.send(record(&value)).map_err(|(error, _)| error), Ok(()));
}

/// The results are those of librdkafka 2.16.
#[test]
fn rdkafka_37_leader_change_leaves_the_retries_for_other_errors() {
    const MOVED: RDKafkaRespErr = RDKafkaRespErr::RD_KAFKA_RESP_ERR_NOT_LEADER_FOR_PARTITION;
    const OTHER: RDKafkaRespErr = RDKafkaRespErr::RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS;

    let cluster = TestCluster::new(1, 1);
    for (errors, result) in [
        (&[MOVED, MOVED, MOVED][..], None),
        (&[MOVED, MOVED, OTHER], None),
        (&[OTHER, MOVED, MOVED], None),
        (&[MOVED, OTHER, MOVED, OTHER], Some(Code::NotEnoughReplicas)),
    ] {
        for idempotence in ["false", "true"] {
            let producer = cluster.producer(&[
                ("retries", "1"),
                ("retry.backoff.ms", "1"),
                ("enable.idempotence", idempotence),
            ]);
            cluster.0.request_errors(RDKafkaApiKey::Produce, errors);
            producer.send(record("v")).unwrap();
            producer.flush(LONG).unwrap();
            assert_eq!(producer.context().errors(), [result], "{errors:?}");
        }
    }
}

#[test]
fn rdkafka_09_purged_record_is_reported_and_never_sent() {
    let cluster = TestCluster::new(1, 1);
    let producer = cluster.producer(&[("linger.ms", "200000")]);
    for written in 1..=2 {
        producer.send(record("purged")).unwrap();
        producer.purge(PurgeConfig::default().queue());
        producer.send(record("kept")).unwrap();
        producer.flush(LONG).unwrap();
        assert_eq!(producer.client().fetch_watermarks("t", 0, LONG), Ok((0, written)));
    }
    producer.send(record("dropped")).unwrap();
    let context = producer.context().clone();
    drop(producer);
    let purged = Some(Code::PurgeQueue);
    assert_eq!(context.errors(), [purged, None, purged, None, purged]);
}

#[test]
fn rdkafka_09_record_without_a_broker_times_out() {
    let cluster = TestCluster::new(1, 1);
    cluster.0.broker_down(-1).unwrap();
    let producer = cluster.producer(&[("message.timeout.ms", "50")]);
    producer.send(record("v")).unwrap();
    producer.flush(LONG).unwrap();
    assert_eq!(producer.context().errors(), [Some(Code::MessageTimedOut)]);
}

#[test]
fn record_without_metadata_prevents_the_commit() {
    let cluster = TestCluster::new(1, 1);
    let producer = cluster.producer(&[
        ("transactional.id", "tx"),
        ("allow.auto.create.topics", "false"),
        ("topic.metadata.propagation.max.ms", "1"),
    ]);
    producer.init_transactions(LONG).unwrap();
    producer.begin_transaction().unwrap();
    producer.send(record("written")).unwrap();
    producer.send(BaseRecord::<str, str>::to("missing")).unwrap();
    let result = producer.commit_transaction(LONG);
    assert!(
        matches!(&result, Err(KafkaError::Transaction(error)) if error.txn_requires_abort()),
        "{result:?}"
    );
}

#[test]
fn rdkafka_10_end_is_reported_behind_transaction_markers() {
    let cluster = TestCluster::new(1, 1);
    let producer = cluster.producer(&[("transactional.id", "tx")]);
    let consumer =
        cluster.consumer(1, &[("enable.partition.eof", "true"), ("enable.auto.commit", "false")]);
    let assert_end =
        || assert_eq!(consumer.poll(LONG).unwrap().unwrap_err(), KafkaError::PartitionEOF(0));
    assert_end();
    producer.init_transactions(LONG).unwrap();
    assert_eq!(
        producer.send(record("early")).unwrap_err().0,
        KafkaError::MessageProduction(Code::State)
    );
    producer.begin_transaction().unwrap();
    producer.send(record("aborted")).unwrap();
    producer.flush(LONG).unwrap();
    producer.abort_transaction(LONG).unwrap();
    assert_end();
    producer.begin_transaction().unwrap();
    producer.send(record("committed")).unwrap();
    let offsets = list(1, Offset::Offset(1));
    offsets.elements()[0].set_metadata("note");
    producer
        .send_offsets_to_transaction(&offsets, &consumer.group_metadata().unwrap(), LONG)
        .unwrap();
    producer.commit_transaction(LONG).unwrap();
    assert_eq!(next_offset(&consumer), 2);
    assert_end();
    assert_eq!(first_offset(&consumer.position().unwrap()), Offset::Offset(4));
    assert_eventually(|| cluster.committed() == Offset::Offset(1));
    assert_eq!(consumer.committed(LONG).unwrap().elements()[0].metadata(), "note");
    consumer.seek("t", 0, Offset::End, LONG).unwrap();
    assert_end();
    assert!(consumer.poll(SHORT * 20).is_none());
}

#[test]
fn rdkafka_11_statistics_follow_the_state_of_the_broker() {
    let cluster = TestCluster::new(1, 1);
    let producer =
        cluster.producer(&[("statistics.interval.ms", "10"), ("reconnect.backoff.max.ms", "100")]);
    let has = |state: &str, queued, sent| {
        producer.poll(SHORT);
        let statistics = producer.context().statistics.lock();
        (statistics.msg_cnt, statistics.txmsgs) == (queued, sent)
            && statistics.brokers.values().any(|broker| broker.state == state)
    };
    assert_eventually(|| has("UP", 0, 0));
    cluster.0.broker_down(1).unwrap();
    producer.send(record("v")).unwrap();
    assert_eventually(|| has("DOWN", 1, 0));
    cluster.0.broker_up(1).unwrap();
    assert_eventually(|| has("UP", 0, 1));
    assert!(producer.context().log.lock().contains("Global error"));
}

#[test]
fn rdkafka_12_mock_cluster_moves_leaders_and_sets_errors() {
    let producer: FutureProducer = config(&[("test.mock.num.brokers", "2")]).create().unwrap();
    let cluster = producer.client().mock_cluster().unwrap();
    let describe = || producer.client().fetch_metadata(Some("t"), LONG).unwrap();
    cluster.create_topic("t", 1, 1).unwrap();
    for leader in [1, 2] {
        cluster.partition_leader("t", 0, Some(leader)).unwrap();
        assert_eventually(|| describe().topics()[0].partitions()[0].leader() == leader);
    }
    let error = RDKafkaRespErr::RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
    cluster.topic_error("t", error).unwrap();
    assert_eq!(describe().topics()[0].error(), Some(error));
}

#[test]
fn rdkafka_24_last_record_is_found_behind_aborted_ones() {
    let cluster = TestCluster::new(1, 2);
    cluster.fill(1, 3, 1);
    let producer = cluster.producer(&[("transactional.id", "tx")]);
    producer.init_transactions(LONG).unwrap();
    producer.begin_transaction().unwrap();
    for index in 0..80 {
        producer.send(record("aborted").partition(index % 2)).unwrap();
    }
    producer.flush(LONG).unwrap();
    producer.abort_transaction(LONG).unwrap();
    assert_eventually(|| producer.client().fetch_watermarks("t", 0, LONG) == Ok((0, 44)));
    let mut consumer = milena::Consumer::builder(cluster.0.bootstrap_servers())
        .set("isolation.level", "read_committed")
        .set("fetch.max.wait.ms", "10")
        .build()
        .unwrap();
    let last = |partition| {
        wait(consumer.last_record(&milena::TopicPartition::new("t", partition)))
            .unwrap()
            .map(|record| record.offset)
    };
    assert_eq!([0, 1].map(last), [Some(2), None]);
}

/// A busy machine may need several attempts.
#[test]
fn rdkafka_25_dropped_producer_sends_its_last_record() {
    let cluster = TestCluster::new(1, 1);
    assert_eventually(|| {
        let producer: FutureProducer = cluster.config(&[("linger.ms", "200000")]).create().unwrap();
        let delivery = producer.send_result(FutureRecord::<(), ()>::to("t")).unwrap();
        drop(producer);
        wait(delivery).unwrap().is_ok()
    });
}

#[test]
fn rdkafka_09_time_without_metadata_counts_for_the_batch() {
    let cluster = TestCluster::new(1, 1);
    cluster.0.broker_down(1).unwrap();
    let producer =
        cluster.producer(&[("statistics.interval.ms", "10"), ("reconnect.backoff.max.ms", "100")]);
    producer.send(record("v")).unwrap();
    producer.poll(SHORT * 150);
    cluster.0.broker_up(1).unwrap();
    assert_eventually(|| {
        producer.poll(SHORT);
        producer
            .context()
            .history
            .lock()
            .iter()
            .flat_map(|statistics| statistics.brokers.values())
            .any(|broker| broker.int_latency.as_ref().unwrap().max > 400_000)
    });
}

#[test]
fn rdkafka_11_statistics_have_percentiles_and_failures() {
    let cluster = TestCluster::new(1, 1);
    let producer =
        cluster.producer(&[("statistics.interval.ms", "10"), ("enable.idempotence", "true")]);
    cluster.0.broker_round_trip_time(1, SHORT * 4).unwrap();
    cluster
        .0
        .request_errors(RDKafkaApiKey::Produce, &[RDKafkaRespErr::RD_KAFKA_RESP_ERR__TRANSPORT]);
    producer.send(record("v")).unwrap();
    assert_eventually(|| {
        producer.poll(SHORT);
        producer.context().statistics.lock().txmsgs == 1
    });
    let history = producer.context().history.lock();
    let brokers = Vec::from_iter(history.iter().flat_map(|statistics| statistics.brokers.values()));
    assert!(brokers.iter().any(|broker| broker.rtt.as_ref().unwrap().p99 >= 19_000));
    let batches = history.iter().filter_map(|statistics| statistics.topics.get("t"));
    assert_eq!(batches.map(|topic| topic.batchcnt.p50).sum::<i64>(), 1);
    let last = brokers.last().unwrap();
    assert!(
        last.txerrs > 0
            && last.txretries > 0
            && last.disconnects > Some(0)
            && last.req["Produce"] > 1,
        "{last:?}"
    );
    assert!(history.last().unwrap().eos.as_ref().unwrap().producer_id >= 0);
}

/// A record that is accepted after the commit's flush would miss its transaction.
#[test]
fn rdkafka_28_send_is_refused_when_the_commit_has_begun() {
    let cluster = TestCluster::new(1, 1);
    let producer =
        cluster.producer(&[("transactional.id", "tx"), ("allow.auto.create.topics", "false")]);
    producer.init_transactions(LONG).unwrap();
    producer.begin_transaction().unwrap();
    producer.send(BaseRecord::<str, str>::to("missing")).unwrap();
    assert!(producer.commit_transaction(SHORT).is_err(), "the flush waits for the record");
    assert_eq!(
        producer.send(record("late")).unwrap_err().0,
        KafkaError::MessageProduction(Code::State)
    );
    producer.abort_transaction(LONG).unwrap();
    producer.begin_transaction().unwrap();
    producer.send(record("next")).unwrap();
    producer.commit_transaction(LONG).unwrap();
}

/// Counts its calls, and chooses the last partition plus its second field.
struct CountingPartitioner(std::sync::atomic::AtomicUsize, i32);

impl rdkafka::producer::Partitioner for CountingPartitioner {
    fn partition(&self, _: &str, _: Option<&[u8]>, count: i32, _: impl Fn(i32) -> bool) -> i32 {
        self.0.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        count - 1 + self.1
    }
}

impl rdkafka::ClientContext for CountingPartitioner {}

impl rdkafka::producer::ProducerContext<Self> for CountingPartitioner {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &rdkafka::producer::DeliveryResult<'_>, (): ()) {
        let code = result.as_ref().err().and_then(|(error, _)| error.rdkafka_error_code());
        assert_eq!(code, (self.1 > 0).then_some(Code::UnknownPartition));
    }

    fn get_custom_partitioner(&self) -> Option<&Self> {
        Some(self)
    }
}

#[test]
fn accumulator_80_drop_in_asks_its_partitioner_once() {
    let cluster = TestCluster::new(1, 2);
    for beyond in [0, 1] {
        let context = CountingPartitioner(0.into(), beyond);
        let producer: rdkafka::producer::BaseProducer<_, _> =
            cluster.config(&[]).create_with_context(context).unwrap();
        for _ in 0..10 {
            if let Err((error, _)) = producer.send(record("v").key("k")) {
                assert_eq!(
                    (beyond, error),
                    (1, KafkaError::MessageProduction(Code::UnknownPartition))
                );
            }
        }
        producer.flush(LONG).unwrap();
        assert_eq!(producer.context().0.load(std::sync::atomic::Ordering::Relaxed), 10);
    }
}

/// Has a partitioner, and records its deliveries.
struct PartitioningRecorder(CountingPartitioner, Recorder);

impl ClientContext for PartitioningRecorder {}

impl ProducerContext<CountingPartitioner> for PartitioningRecorder {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        self.1.delivery(result, ());
    }

    fn get_custom_partitioner(&self) -> Option<&CountingPartitioner> {
        Some(&self.0)
    }
}

#[test]
fn rdkafka_09_refused_topic_fails_with_own_partitioner() {
    let cluster = TestCluster::new(1, 1);
    cluster
        .0
        .topic_error("t", RDKafkaRespErr::RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED)
        .unwrap();
    let context = PartitioningRecorder(CountingPartitioner(0.into(), 0), Recorder::default());
    let producer: BaseProducer<_, CountingPartitioner> =
        cluster.config(&[("message.timeout.ms", "0")]).create_with_context(context).unwrap();
    // The first response may come before `send` returns.
    let refusal =
        producer.send(record("v").key("k")).err().map(|(error, _)| error.rdkafka_error_code());
    producer.flush(LONG).unwrap();
    let errors: Vec<_> = refusal.into_iter().chain(producer.context().1.errors()).collect();
    assert_eq!(errors, [Some(Code::TopicAuthorizationFailed)]);
}
