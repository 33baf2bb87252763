//! A cluster with the topic `t`, and a context that records its callbacks.

use std::thread;
use std::time::{Duration, Instant};

use milena::admin::NewPartitions;
use milena::blocking::wait;
use parking_lot::Mutex;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::OwnedMessage;
use rdkafka::mocking::MockCluster;
use rdkafka::producer::{
    BaseProducer, BaseRecord, DefaultProducerContext, DeliveryResult, Producer, ProducerContext,
};
use rdkafka::{ClientConfig, ClientContext, Message, Offset, Statistics, TopicPartitionList};

/// Only a test that fails waits this long.
pub(crate) const LONG: Duration = Duration::from_secs(60);
pub(crate) const SHORT: Duration = Duration::from_millis(5);
pub(crate) fn config(properties: &[(&str, &str)]) -> ClientConfig {
    properties.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect()
}

pub(crate) struct TestCluster(pub(crate) MockCluster<'static, DefaultProducerContext>);
impl TestCluster {
    pub(crate) fn new(brokers: i32, partitions: i32) -> Self {
        let cluster = MockCluster::new(brokers).unwrap();
        cluster.create_topic("t", partitions, 1).unwrap();
        Self(cluster)
    }

    pub(crate) fn config(&self, properties: &[(&str, &str)]) -> ClientConfig {
        let common = [
            ("bootstrap.servers", &*self.0.bootstrap_servers()),
            ("group.id", "g"),
            ("auto.offset.reset", "earliest"),
            ("heartbeat.interval.ms", "50"),
            ("fetch.wait.max.ms", "20"),
        ];
        config(&[&common, properties].concat())
    }

    pub(crate) fn producer(&self, properties: &[(&str, &str)]) -> BaseProducer<Recorder> {
        self.config(properties).create_with_context(Recorder::default()).unwrap()
    }

    /// Returns a consumer of the first partitions of `t`.
    pub(crate) fn consumer(
        &self,
        partitions: i32,
        properties: &[(&str, &str)],
    ) -> BaseConsumer<Recorder> {
        let consumer: BaseConsumer<_> =
            self.config(properties).create_with_context(Recorder::default()).unwrap();
        consumer.assign(&list(partitions, Offset::Beginning)).unwrap();
        consumer
    }

    /// Writes `count` records of `size` bytes to each of the first partitions.
    pub(crate) fn fill(&self, partitions: i32, count: i32, size: usize) {
        let producer = self.producer(&[("batch.size", "10000"), ("enable.idempotence", "true")]);
        let value = "v".repeat(size);
        for index in 0..partitions * count {
            producer.send(record(&value).partition(index / count)).unwrap();
        }
        producer.flush(LONG).unwrap();
    }

    fn admin(&self) -> milena::Admin {
        milena::Admin::new(self.0.bootstrap_servers()).unwrap()
    }

    /// Adds partitions to `t`, and returns when the metadata has their leaders.
    pub(crate) fn grow(&self, partitions: i32) {
        let admin = self.admin();
        wait(admin.create_partitions([NewPartitions::new("t", partitions)]))
            .unwrap()
            .all()
            .unwrap();

        let observer = self.consumer(0, &[]);
        assert_eventually(|| observer.fetch_watermarks("t", partitions - 1, LONG).is_ok());
    }

    pub(crate) fn delete_topic(&self) {
        wait(self.admin().delete_topics(["t"])).unwrap().all().unwrap();
    }

    pub(crate) fn committed(&self) -> Offset {
        first_offset(
            &self.consumer(0, &[]).committed_offsets(list(1, Offset::Invalid), LONG).unwrap(),
        )
    }
}

pub(crate) fn record(value: &str) -> BaseRecord<'_, str, str> {
    BaseRecord::to("t").payload(value)
}

pub(crate) fn list(partitions: i32, offset: Offset) -> TopicPartitionList {
    (0..partitions).map(|partition| ("t".to_owned(), partition, offset)).collect()
}

pub(crate) fn first_offset(list: &TopicPartitionList) -> Offset {
    list.elements()[0].offset()
}

#[track_caller]
pub(crate) fn next_offset(consumer: &BaseConsumer<impl ConsumerContext>) -> i64 {
    consumer.poll(LONG).unwrap().unwrap().offset()
}

/// Repeats a poll or a request until it has the expected result.
#[track_caller]
pub(crate) fn assert_eventually(mut condition: impl FnMut() -> bool) {
    let started_at = Instant::now();
    while !condition() {
        assert!(started_at.elapsed() < LONG, "the condition is still false");
        thread::park_timeout(Duration::from_millis(1));
    }
}

#[derive(Default)]
pub(crate) struct Recorder {
    pub(crate) deliveries: Mutex<Vec<(Option<RDKafkaErrorCode>, OwnedMessage)>>,
    pub(crate) statistics: Mutex<Statistics>,
    pub(crate) history: Mutex<Vec<Statistics>>,
    pub(crate) log: Mutex<String>,
}

impl Recorder {
    pub(crate) fn errors(&self) -> Vec<Option<RDKafkaErrorCode>> {
        self.deliveries.lock().iter().map(|(code, _)| *code).collect()
    }
}

impl ClientContext for Recorder {
    fn log(&self, level: RDKafkaLogLevel, facility: &str, text: &str) {
        self.log.lock().push_str(&format!("{level:?} {facility}: {text}\n"));
    }

    fn stats(&self, statistics: Statistics) {
        self.history.lock().push(statistics.clone());
        *self.statistics.lock() = statistics;
    }

    fn error(&self, error: KafkaError, reason: &str) {
        self.log.lock().push_str(&format!("{error}: {reason}\n"));
    }
}

impl ConsumerContext for Recorder {
    fn commit_callback(&self, result: Result<(), KafkaError>, _: &TopicPartitionList) {
        self.log.lock().push_str(&format!("commit result: {result:?}"));
    }
}

impl ProducerContext for Recorder {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        self.deliveries.lock().push(match result {
            Ok(message) => (None, message.detach()),
            Err((error, message)) => (error.rdkafka_error_code(), message.detach()),
        });
    }
}
