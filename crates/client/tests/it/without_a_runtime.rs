//! All calls work on any executor. These tests use [`milena::blocking::wait`], on a thread without
//! a runtime.

use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::thread;
use std::time::Duration;

use milena::admin::NewTopic;
use milena::blocking::{self, wait};
use milena::consumer::StartAt;
use milena::metadata::TopicInfo;
use milena::producer::{HeaderSink, Partitioner, ProducerInterceptor, RecordInfo, RecordMetadata};
use milena::record::{Header, RecordBuf};
use milena::{Admin, ClientConfig, Consumer, ErrorKind, Producer, Record, TopicPartition};
use milena_broker::{Broker, BrokerConfig};

type TestResult = Result<(), Box<dyn std::error::Error>>;

const LIMIT: Duration = Duration::from_secs(120);

#[test]
fn every_client_runs_without_a_runtime() -> TestResult {
    let dir = tempfile::tempdir()?;
    let runtime = tokio::runtime::Runtime::new()?;
    let broker = runtime.block_on(Broker::start(BrokerConfig::new(dir.path())))?;

    let cluster = ClientConfig::new(broker.bootstrap()).client_id("no-runtime");
    wait(cluster.check())?;
    let admin = Admin::new(&cluster)?;
    wait(admin.create_topic(NewTopic::new("orders").partitions(2)).timeout(LIMIT))?;
    assert_eq!(wait(admin.list_topics())?.len(), 1);

    let producer = Producer::builder(&cluster).build()?;
    assert_eq!(wait(producer.partitions_for("orders"))?.len(), 2);
    let values = ["a", "b", "c"];
    let records = values.iter().map(|value| Record::to("orders").partition(0).value(value));
    wait(wait(producer.send_all(records))?.all())?;

    let mut consumer = Consumer::builder(&cluster).build()?;
    let partition = TopicPartition::new("orders", 0);
    consumer.assign([(partition.clone(), StartAt::Tail(2))])?;
    let control = consumer.control();
    let mut stream = consumer.stream();
    let mut next = || wait(stream.next());
    let first = next().ok_or("closed")??;
    assert_eq!((first.offset, first.value_str()?), (1, "b"));
    assert_eq!((control.position(&partition), control.lag(&partition)), (Some(2), Some(1)));
    control.seek(&partition, StartAt::Beginning)?;
    assert_eq!(next().ok_or("closed")??.value_str()?, "a");
    control.close();
    while next().is_some() {}

    wait(producer.close(LIMIT))?;
    wait(admin.close());
    runtime.block_on(broker.shutdown())?;
    Ok(())
}

#[test]
fn blocking_member_continues_at_the_committed_offset() -> TestResult {
    let dir = tempfile::tempdir()?;
    let runtime = tokio::runtime::Runtime::new()?;
    let broker = runtime.block_on(Broker::start(BrokerConfig::new(dir.path())))?;
    let producer = blocking::Producer::builder(broker.bootstrap()).build()?;
    for value in ["first", "second"] {
        producer.send(Record::to("orders").partition(0).value(value))?.wait()?;
        let builder =
            blocking::Consumer::builder(broker.bootstrap()).group("billing").auto_commit(false);
        let mut member = builder.set("auto.offset.reset", "earliest").build()?;
        member.subscribe(["orders"])?;
        let records = member.poll()?.ok_or("closed")?;
        assert_eq!(records.iter().next().ok_or("no record")??.value_str()?, value);
        member.commit()?;
        member.close(LIMIT)?;
    }
    Ok(())
}

#[test]
fn blocking_clients_forward_consumed_records() -> TestResult {
    let dir = tempfile::tempdir()?;
    let runtime = tokio::runtime::Runtime::new()?;
    let broker = runtime.block_on(Broker::start(BrokerConfig::new(dir.path())))?;
    let producer = blocking::Producer::builder(broker.bootstrap()).build()?;
    let headers = [Header::new("trace", "ab12"), Header::null("deleted-by")];
    let record = Record::to("orders").key("42").value("created").headers(&headers).timestamp(1_000);
    producer.send(record)?.wait()?;

    let mut consumer = blocking::Consumer::builder(broker.bootstrap()).build()?;
    let mut read = |topic: &str| -> Result<RecordBuf, Box<dyn std::error::Error>> {
        consumer.assign([(TopicPartition::new(topic, 0), StartAt::Beginning)])?;
        let records = consumer.poll()?.ok_or("closed")?;
        let record = records.iter().next().ok_or("no record")??;
        Ok(RecordBuf::from(&record))
    };
    let first = read("orders")?;
    let added = [Header::new("attempt", "2")];
    producer.send(first.as_record().topic("orders-retry").headers(&added))?.wait()?;
    let second = read("orders-retry")?;
    assert_eq!(
        (&second.key, &second.value, second.timestamp),
        (&first.key, &first.value, Some(1_000))
    );
    let keys: Vec<_> =
        second.headers.iter().map(|h| h.key.to_string_lossy().into_owned()).collect();
    assert_eq!(keys, ["trace", "deleted-by", "attempt"]);
    producer.close(LIMIT)?;
    runtime.block_on(broker.shutdown())?;
    Ok(())
}

/// Partition and offset of a record.
type Place = (i32, Option<i64>);

#[derive(Clone, Debug, Default)]
struct Audit(Arc<Mutex<Vec<Place>>>);

impl ProducerInterceptor for Audit {
    fn on_send(&self, record: &Record<'_>, headers: &mut HeaderSink) {
        headers.add("length", &record.value.map_or(0, <[u8]>::len).to_string());
    }

    fn on_acknowledgement(
        &self,
        record: &RecordInfo<'_>,
        outcome: milena::Result<&RecordMetadata, &milena::Error>,
    ) {
        let offset = outcome.ok().and_then(|placed| placed.offset);
        self.0.lock().expect("no panic").push((record.partition.expect("it is queued"), offset));
    }
}

#[derive(Debug)]
struct LastPartition;

impl Partitioner for LastPartition {
    fn partition(&self, _: &Record<'_>, topic: &TopicInfo) -> Option<i32> {
        topic.partitions.last().map(|last| last.partition)
    }
}

#[test]
fn interceptor_and_partitioner_see_every_record() -> TestResult {
    let dir = tempfile::tempdir()?;
    let runtime = tokio::runtime::Runtime::new()?;
    let broker = runtime.block_on(Broker::start(BrokerConfig::new(dir.path())))?;
    wait(Admin::new(broker.bootstrap())?.create_topic(NewTopic::new("t").partitions(3)))?;
    let audit = Audit::default();
    let builder = Producer::builder(broker.bootstrap()).partitioner(LastPartition);
    let producer = builder.interceptor(audit.clone()).build()?;
    let values = ["a", "bb", "ccc"];
    wait(
        wait(producer.send_all(values.iter().map(|value| Record::to("t").key("k").value(value))))?
            .all(),
    )?;
    wait(producer.close(LIMIT))?;
    assert_eq!(*audit.0.lock().expect("no panic"), [(2, Some(0)), (2, Some(1)), (2, Some(2))]);

    let mut consumer = Consumer::builder(broker.bootstrap()).build()?;
    consumer.assign([(TopicPartition::new("t", 2), StartAt::Beginning)])?;
    let mut stream = consumer.stream();
    for value in values {
        let record = wait(stream.next()).ok_or("closed")??;
        let length = record.headers.last("length").and_then(|header| header.value);
        assert_eq!((record.value_str()?, length), (value, Some(value.len().to_string().into())));
    }
    runtime.block_on(broker.shutdown())?;
    Ok(())
}

#[test]
fn check_names_each_address_that_refuses() -> TestResult {
    // The sockets do not listen, and no other test gets their ports.
    let sockets = [tokio::net::TcpSocket::new_v4()?, tokio::net::TcpSocket::new_v4()?];
    sockets.iter().try_for_each(|socket| socket.bind(([127, 0, 0, 1], 0).into()))?;
    let first = sockets[0].local_addr()?;
    let second = sockets[1].local_addr()?;
    let error = wait(ClientConfig::new(format!("{first},{second}")).check()).expect_err("refused");
    assert_eq!((error.kind(), error.is_retriable()), (ErrorKind::Unreachable, true));
    for address in [first, second] {
        assert!(error.to_string().contains(&address.to_string()), "{error}");
    }
    Ok(())
}

#[test]
fn dropped_send_does_not_queue_the_record() -> TestResult {
    // A listener that accepts connections but never answers, so there is no metadata of the topic.
    let broker = std::net::TcpListener::bind("127.0.0.1:0")?;
    let producer = Producer::builder(broker.local_addr()?.to_string()).build()?;
    {
        let mut send = pin!(producer.send(Record::to("t").value("v")));
        let mut cx = Context::from_waker(Waker::noop());
        for _ in 0..10 {
            assert!(matches!(send.as_mut().poll(&mut cx), Poll::Pending));
            thread::yield_now();
        }
    }
    wait(producer.flush())?;
    wait(producer.close(Duration::ZERO))?;
    Ok(())
}

/// Returns 0, 1, 2, … modulo its limit.
#[derive(Debug)]
struct Counting(Arc<std::sync::atomic::AtomicI32>, i32);

impl Partitioner for Counting {
    fn partition(&self, _: &Record<'_>, _: &TopicInfo) -> Option<i32> {
        let calls = self.0.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        assert!(calls < 1_000, "the partitioner is called in a loop");
        Some(if self.1 < 0 { 7 } else { calls % self.1 })
    }
}

/// Runs a test with the address of a broker whose topic `t` has four partitions.
fn with_four_partitions(test: impl FnOnce(&str) -> TestResult) -> TestResult {
    let dir = tempfile::tempdir()?;
    let runtime = tokio::runtime::Runtime::new()?;
    let broker = runtime.block_on(Broker::start(BrokerConfig::new(dir.path())))?;
    wait(
        Admin::new(broker.bootstrap())?
            .create_topic(NewTopic::new("t").partitions(4))
            .timeout(LIMIT),
    )?;
    test(&broker.bootstrap())
}

#[test]
fn accumulator_80_partitioner_is_asked_once_for_a_record() -> TestResult {
    with_four_partitions(|address| {
        let producer =
            Producer::builder(address).partitioner(Counting(Arc::default(), 4)).build()?;
        for number in 0..12 {
            let record = Record::to("t").value("v");
            let delivery = if number % 3 == 2 {
                producer.try_send(record)
            } else {
                wait(producer.send(record))
            };
            assert_eq!(wait(delivery?)?.partition, number % 4);
        }
        Ok(())
    })
}

#[test]
fn accumulator_80_partition_out_of_range_is_an_error() -> TestResult {
    with_four_partitions(|address| {
        let producer =
            Producer::builder(address).partitioner(Counting(Arc::default(), -1)).build()?;
        let record = Record::to("t").value("v");
        let blocking = blocking::Producer::from(producer.clone()).send(record).map(drop);
        for result in [blocking, producer.try_send(record).map(drop)] {
            let error = result.expect_err("the topic has four partitions");
            assert_eq!(
                (error.kind(), error.partition()),
                (ErrorKind::UnknownPartition, Some(7)),
                "{error}"
            );
        }
        Ok(())
    })
}

#[test]
fn accumulator_81_refused_send_all_keeps_its_deliveries() -> TestResult {
    with_four_partitions(|address| {
        let producer = Producer::builder(address).build()?;
        let records = [0, 1, 9, 2].map(|partition| Record::to("t").partition(partition).value("v"));
        let error = wait(producer.send_all(records)).expect_err("there is no partition 9");
        assert_eq!(
            (error.kind(), error.maybe_written()),
            (ErrorKind::UnknownPartition, true),
            "{error}"
        );
        let queued = milena::producer::Deliveries::take_from(&error).ok_or("no deliveries")?;
        assert_eq!(queued.len(), 2);
        wait(queued.all())?;
        Ok(())
    })
}

#[test]
fn deliveries_return_their_results_in_order() -> TestResult {
    with_four_partitions(|address| {
        let producer = Producer::builder(address).linger(LIMIT).build()?;
        let send = |partition| wait(producer.send(Record::to("t").partition(partition).value("v")));
        let mut single = send(3)?;
        let mut deliveries = milena::producer::Deliveries::new();
        assert_eq!(
            (single.partition(), single.attempts(), single.result().is_some()),
            (3, 0, false)
        );
        assert!(deliveries.is_empty());
        deliveries.extend([send(2)?, send(0)?, send(1)?]);
        assert!(deliveries.try_next().is_none() && !deliveries.is_empty(), "the records linger");
        assert_eq!(futures_core::Stream::size_hint(&deliveries), (3, Some(3)));

        blocking::Producer::from(producer.clone()).flush()?;
        assert_eq!(
            (single.result().ok_or("not flushed")??.offset, single.attempts()),
            (Some(0), 1)
        );
        let poll_next = |cx: &mut Context<'_>| {
            futures_core::Stream::poll_next(std::pin::Pin::new(&mut deliveries), cx)
        };
        let results =
            [wait(std::future::poll_fn(poll_next)), deliveries.try_next(), wait(deliveries.next())];
        assert_eq!(
            results.map(|result| Some(result?.ok()?.partition)),
            [Some(2), Some(0), Some(1)]
        );
        assert!(wait(deliveries.next()).is_none());

        deliveries
            .push(wait(producer.send(Record::to("__consumer_offsets").partition(0).value("v")))?);
        deliveries.push(send(0)?);
        assert!(blocking::Producer::from(producer).close(LIMIT).is_err());
        assert!(wait(deliveries.all()).is_err(), "a later success does not hide the error");
        Ok(())
    })
}

#[test]
fn blocking_member_commits_what_it_has_handled() -> TestResult {
    with_four_partitions(|address| {
        let producer = blocking::Producer::builder(address).linger(LIMIT).build()?;
        for _ in 0..3 {
            drop(producer.send(Record::to("t").partition(0).value("v"))?);
        }
        producer.close(LIMIT)?;
        assert_eq!(blocking::Consumer::builder(address).build()?.partitions_for("t")?.len(), 4);
        let builder =
            || blocking::Consumer::builder(address).group("g").set("auto.offset.reset", "earliest");
        let observer = builder().build()?;
        let partition = TopicPartition::new("t", 0);
        let committed =
            || wait(observer.control().committed([partition.clone()])).map(|all| all[&partition]);

        let mut member = builder().auto_commit(false).build()?;
        member.subscribe_pattern(milena::consumer::Pattern::new("t")?)?;
        member
            .commit_record(&milena::ConsumerRecord::new("t", 0, -7))
            .expect_err("a negative offset");
        let first = member.poll()?.ok_or("closed")?.iter().next().ok_or("no record")??;
        member.commit_record(&first)?;
        member.unsubscribe()?;
        assert_eq!((committed()?, member.control().assignment()), (1, vec![]));

        let mut member = builder().build()?;
        member.subscribe(["t"])?;
        member.poll()?;
        member.mark_handled();
        member.close(LIMIT)?;
        assert_eq!(committed()?, 3);
        Ok(())
    })
}

/// Writes the text, and then fails if it is "invalid".
struct Text;

impl milena::producer::Serializer<str> for Text {
    async fn serialize(
        &self,
        _: &str,
        _: milena::record::Part,
        value: &str,
        out: &mut milena::producer::Serialized,
    ) -> Result<(), milena::BoxError> {
        out.bytes.extend(value.bytes());
        if value == "invalid" { Err("refused".into()) } else { Ok(()) }
    }
}

#[test]
fn typed_producer_sends_each_value_alone() -> TestResult {
    with_four_partitions(|address| {
        let producer = Producer::builder(address).build()?.typed(Text);
        let send = |value| wait(producer.send(Record::to("t").partition(0), value));
        wait(send("first")?)?;
        assert_eq!(send("invalid").expect_err("the serializer fails").kind(), ErrorKind::Refused);
        wait(send("second")?)?;
        wait(send("third")?)?;
        let mut consumer = Consumer::builder(address).build()?;
        consumer.assign([(TopicPartition::new("t", 0), StartAt::Beginning)])?;
        let mut stream = consumer.stream();
        for value in ["first", "second", "third"] {
            assert_eq!(wait(stream.next()).ok_or("closed")??.value_str()?, value);
        }
        Ok(())
    })
}

#[test]
fn interceptor_works_without_a_partitioner() -> TestResult {
    with_four_partitions(|address| {
        let audit = Audit::default();
        let producer = blocking::Producer::builder(address).interceptor(audit.clone()).build()?;
        producer.send(Record::to("t").partition(1).value("v"))?.wait()?;
        producer.close(LIMIT)?;
        assert_eq!(*audit.0.lock().expect("no panic"), [(1, Some(0))]);
        let mut consumer = blocking::Consumer::builder(address).build()?;
        consumer.assign([(TopicPartition::new("t", 1), StartAt::Beginning)])?;
        let record = consumer.poll()?.ok_or("closed")?.iter().next().ok_or("no record")??;
        assert!(record.headers.last("length").is_some());
        Ok(())
    })
}
