//! What the calls of a producer report about records that fail.

use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Waker};
use std::time::Duration;

use milena::admin::NewTopic;
use milena::producer::{Deliveries, HeaderSink, ProducerInterceptor, RecordInfo, RecordMetadata};
use milena::{Admin, Error, ErrorKind, Producer, Record};
use milena_broker::EmbeddedCluster;

type TestResult<T = ()> = Result<T, Box<dyn std::error::Error>>;

const LIMIT: Duration = Duration::from_secs(120);
/// A value that the producer accepts, but the topic `t` does not.
const TOO_LARGE: [u8; 2_000] = [0; 2_000];

/// Starts a cluster whose topic `t` has two partitions.
async fn start_cluster() -> TestResult<EmbeddedCluster> {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    let topic = NewTopic::new("t").partitions(2).config("max.message.bytes", "1000");
    Admin::new(cluster.bootstrap())?.create_topic(topic).wait_for_leaders().await?;
    Ok(cluster)
}

/// Returns the deliveries of records that have failed, one for each of the partitions.
async fn fail_records(producer: &Producer, partitions: &[i32]) -> TestResult<Deliveries> {
    let record = |partition: &i32| Record::to("t").partition(*partition).value(&TOO_LARGE);
    let deliveries = producer.send_all(partitions.iter().map(record)).await?;
    producer.flush().await.expect_err("the records are too large");
    Ok(deliveries)
}

#[tokio::test]
async fn accumulator_83_cancelled_all_leaves_its_failures_to_close() -> TestResult {
    let cluster = start_cluster().await?;
    let producer = Producer::builder(cluster.bootstrap()).linger(LIMIT).build()?;
    let mut deliveries = fail_records(&producer, &[0]).await?;
    deliveries.push(producer.send(Record::to("t").value("lingers")).await?);

    let polled = pin!(deliveries.all()).poll(&mut Context::from_waker(Waker::noop()));
    assert!(polled.is_pending());

    let error = producer.close(LIMIT).await.expect_err("no call has returned the failure");
    assert_eq!(error.kind(), ErrorKind::RecordTooLarge, "{error}");
    Ok(())
}

#[tokio::test]
async fn accumulator_83_close_names_the_failure_that_was_not_returned() -> TestResult {
    let cluster = start_cluster().await?;
    for partitions in [[0, 1], [1, 0]] {
        let producer = Producer::builder(cluster.bootstrap()).linger(LIMIT).build()?;
        let mut deliveries = fail_records(&producer, &partitions).await?;

        let handled = deliveries.next().await.ok_or("no delivery")?.map(drop);
        let unseen = producer.close(LIMIT).await;

        let named = [handled, unseen].map(|result| result.err()?.partition());
        assert_eq!(named, partitions.map(Some));
    }
    Ok(())
}

#[tokio::test]
async fn accumulator_83_error_of_all_stands_for_all_of_its_failures() -> TestResult {
    let cluster = start_cluster().await?;
    let producer = Producer::builder(cluster.bootstrap()).linger(LIMIT).build()?;
    let deliveries = fail_records(&producer, &[1, 0]).await?;

    let error = deliveries.all().await.expect_err("both have failed");
    assert_eq!((error.kind(), error.partition()), (ErrorKind::RecordTooLarge, Some(1)));
    assert!(error.to_string().starts_with("2 records were not delivered"), "{error}");
    Ok(producer.close(LIMIT).await?)
}

/// Notes each call: `None` for `on_send`, and the error for `on_acknowledgement`.
#[derive(Clone, Debug, Default)]
struct Calls(Arc<Mutex<Vec<Option<ErrorKind>>>>);

impl ProducerInterceptor for Calls {
    fn on_send(&self, _: &Record<'_>, _: &mut HeaderSink) {
        self.0.lock().expect("no panic").push(None);
    }

    fn on_acknowledgement(&self, _: &RecordInfo<'_>, outcome: Result<&RecordMetadata, &Error>) {
        self.0.lock().expect("no panic").extend(outcome.err().map(|error| Some(error.kind())));
    }
}

/// Lets the producer refuse three records: one for missing metadata, and two for their size.
async fn send_refused_records(producer: &Producer) {
    let value = vec![0; 2 << 20];
    let record = Record::to("t").value(&value);
    producer.try_send(record).expect_err("the topic is not known yet");
    producer.send(record).await.expect_err("above max.request.size");
    producer.try_send(record).expect_err("above max.request.size");
}

#[tokio::test]
async fn accumulator_84_interceptor_gets_the_error_of_a_refused_record() -> TestResult {
    let cluster = start_cluster().await?;
    let calls = Calls::default();
    let producer = Producer::builder(cluster.bootstrap()).interceptor(calls.clone()).build()?;
    send_refused_records(&producer).await;

    let errors = [ErrorKind::WouldBlock, ErrorKind::RecordTooLarge, ErrorKind::RecordTooLarge];
    assert_eq!(*calls.0.lock().expect("no panic"), errors.map(|kind| [None, Some(kind)]).concat());
    Ok(())
}

/// Sends a record about each failure through its own producer, and counts its calls.
#[derive(Clone, Debug, Default)]
struct FailureReporter(Arc<Mutex<(Option<Producer>, usize)>>);

impl ProducerInterceptor for FailureReporter {
    fn on_acknowledgement(&self, _: &RecordInfo<'_>, _: Result<&RecordMetadata, &Error>) {
        let mut state = self.0.lock().expect("no panic");
        state.1 += 1;
        let producer = state.0.clone();
        drop(state);

        let report = Record::to("t").value("failed");
        let _refused = producer.map(|producer| producer.try_send(report));
    }
}

#[tokio::test]
async fn accumulator_84_interceptor_is_not_told_of_the_refusal_of_its_own_record() -> TestResult {
    let cluster = start_cluster().await?;
    let reporter = FailureReporter::default();
    let producer = Producer::builder(cluster.bootstrap()).interceptor(reporter.clone()).build()?;
    reporter.0.lock().expect("no panic").0 = Some(producer.clone());
    producer.close(LIMIT).await?;

    producer.try_send(Record::to("t").value("late")).expect_err("the producer is closed");
    assert_eq!(std::mem::take(&mut *reporter.0.lock().expect("no panic")).1, 1);
    Ok(())
}

#[tokio::test]
async fn refused_records_count_as_errors_unless_they_would_block() -> TestResult {
    let cluster = start_cluster().await?;
    let producer = Producer::builder(cluster.bootstrap()).build()?;
    send_refused_records(&producer).await;

    assert_eq!(producer.metrics().get("record-error-total"), Some(2.0));
    Ok(())
}

#[tokio::test]
async fn longest_times_are_valid_settings() -> TestResult {
    let cluster = start_cluster().await?;
    let builder = Producer::builder(cluster.bootstrap()).linger(Duration::MAX);

    let conflict = builder.clone().delivery_timeout(LIMIT / 2).build().expect_err("too short");
    assert_eq!(conflict.kind(), ErrorKind::Config);

    let producer = builder.max_block(Duration::MAX).build()?;
    producer.send_and_wait(Record::to("t").value("awaited")).await?;
    let delivery = producer.send(Record::to("t").value("lingers")).await?;
    producer.close(Duration::MAX).await?;
    delivery.await?;
    Ok(())
}
