//! Tests of the client with an embedded broker and real sockets.

mod settings;

use std::collections::BTreeMap;
use std::time::Duration;

use milena::admin::NewTopic;
use milena::consumer::StartAt;
use milena::producer::{Serialized, Serializer};
use milena::record::{Header, Part};
use milena::{Admin, BoxError, Consumer, ErrorKind, Producer, Record, TopicPartition};
use milena_broker::{Broker, BrokerConfig};

type TestResult = Result<(), Box<dyn std::error::Error>>;

const LIMIT: Duration = Duration::from_secs(120);

async fn broker() -> Result<(Broker, tempfile::TempDir), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    Ok((Broker::start(BrokerConfig::new(dir.path())).await?, dir))
}

async fn create(bootstrap: &str, name: &str, partitions: i32) -> TestResult {
    let admin = Admin::builder(bootstrap).build()?;
    admin.create_topic(NewTopic::new(name).partitions(partitions)).await?;
    admin.close().await;
    Ok(())
}

/// Reads all records of a topic: key and value, in order, by partition.
async fn read_all(
    bootstrap: &str,
    topic: &str,
    count: usize,
) -> Result<BTreeMap<i32, Vec<(String, String)>>, Box<dyn std::error::Error>> {
    let mut consumer = Consumer::builder(bootstrap).build()?;
    let partitions = consumer.partitions_for(topic).await?.into_iter();
    consumer.assign(
        partitions.map(|p| (TopicPartition::new(topic, p.partition), StartAt::Beginning)),
    )?;
    let mut all: BTreeMap<i32, Vec<(String, String)>> = BTreeMap::new();
    let mut seen = 0;
    while seen < count {
        let fetched = tokio::time::timeout(LIMIT, consumer.poll()).await??.ok_or("closed")?;
        let partition = all.entry(fetched.partition).or_default();
        for record in &fetched {
            let record = record?;
            assert_eq!(record.offset, i64::try_from(partition.len())?);
            let text =
                |bytes: Option<bytes::Bytes>| String::from_utf8(bytes.unwrap_or_default().to_vec());
            partition.push((text(record.key)?, text(record.value)?));
            seen += 1;
        }
    }
    assert_eq!(seen, count, "more came back than was produced");
    consumer.close().await;
    Ok(all)
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_records_keep_their_order_per_key() -> TestResult {
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let (broker, _dir) = broker().await?;
        create(&broker.bootstrap(), "orders", 3).await?;
        let producer =
            Producer::builder(broker.bootstrap()).set("compression.type", codec).build()?;
        let mut deliveries = Vec::new();
        for i in 0..5_000 {
            let key = format!("key-{}", i % 7);
            let value = format!("value {i} of {codec}");
            deliveries.push((
                key.clone(),
                producer.send(Record::to("orders").key(&key).value(&value)).await?,
            ));
        }
        producer.flush().await?;
        let mut partition_of = BTreeMap::new();
        for (key, delivery) in deliveries {
            let placed = delivery.await?;
            assert!(placed.offset.is_some());
            let partition = *partition_of.entry(key).or_insert(placed.partition);
            assert_eq!(partition, placed.partition, "one key, one partition");
        }
        producer.close(LIMIT).await?;

        let all = read_all(&broker.bootstrap(), "orders", 5_000).await?;
        for k in 0..7 {
            let key = format!("key-{k}");
            let of_key = all
                .values()
                .flatten()
                .filter(|(found, _)| *found == key)
                .map(|(_, value)| value.clone());
            let expected =
                (0..5_000).filter(|i| i % 7 == k).map(|i| format!("value {i} of {codec}"));
            assert!(of_key.eq(expected), "{codec}: {key} is not in order");
        }
        broker.shutdown().await?;
    }
    Ok(())
}

/// With a linger time of an hour, a call that lingered would not end within the limit.
#[tokio::test(flavor = "multi_thread")]
async fn accumulator_78_no_form_of_send_and_wait_lingers() -> TestResult {
    struct Text;

    impl Serializer<str> for Text {
        async fn serialize(
            &self,
            _: &str,
            _: Part,
            value: &str,
            out: &mut Serialized,
        ) -> Result<(), BoxError> {
            out.bytes.extend_from_slice(value.as_bytes());
            Ok(())
        }
    }

    let (broker, _dir) = broker().await?;
    create(&broker.bootstrap(), "orders", 1).await?;
    let builder = Producer::builder(broker.bootstrap()).linger(Duration::from_secs(3_600));
    let producer = builder.set("compression.type", "lz4").build()?;
    let typed = producer.typed(Text).keys(Text);
    let blocking = milena::blocking::Producer::from(producer.clone());
    let record = Record::to("orders");

    let send_in_each_way = async {
        let placed = [
            producer.send_and_wait(record.value("plain")).await?,
            typed.send_and_wait(record, "typed").await?,
            typed.send_with_key_and_wait(record, "key", "keyed").await?,
            typed.send_tombstone_and_wait(record, "key").await?,
            tokio::task::spawn_blocking(move || blocking.send_and_wait(record.value("blocking")))
                .await??,
        ];
        Ok::<_, Box<dyn std::error::Error>>(placed.map(|placed| placed.offset))
    };
    let offsets = tokio::time::timeout(LIMIT, send_in_each_way).await??;
    assert_eq!(offsets, [0, 1, 2, 3, 4].map(Some));

    let expected = [("", "plain"), ("", "typed"), ("key", "keyed"), ("key", ""), ("", "blocking")];
    let written = read_all(&broker.bootstrap(), "orders", 5).await?;
    assert_eq!(written[&0], expected.map(|(key, value)| (key.to_owned(), value.to_owned())));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn headers_timestamps_and_nulls_survive() -> TestResult {
    let (broker, _dir) = broker().await?;
    let producer = Producer::builder(broker.bootstrap()).build()?;
    let headers = [
        Header { key: "a", value: Some(b"1") },
        Header { key: "a", value: Some(&[0xff, 0xfe]) },
        Header { key: "b", value: None },
    ];
    let record = Record {
        value: None,
        ..Record::to("auto").key("k").timestamp(1_517_363_399_650).headers(&headers)
    };
    let placed = producer.send(record).await?.await?;
    assert_eq!((placed.offset, placed.timestamp), (Some(0), 1_517_363_399_650));

    let mut consumer = Consumer::builder(broker.bootstrap()).build()?;
    consumer.assign([(TopicPartition::new("auto", 0), StartAt::Beginning)])?;
    let fetched = tokio::time::timeout(LIMIT, consumer.poll()).await??.ok_or("closed")?;
    let record = fetched.iter().next().ok_or("no record")??;
    assert_eq!(
        (record.key.as_deref(), record.value, record.timestamp),
        (Some(&b"k"[..]), None, 1_517_363_399_650)
    );
    let found: Vec<_> =
        record.headers.iter().map(|h| (h.key.to_string_lossy().into_owned(), h.value)).collect();
    let expected = [("a", Some(&b"1"[..])), ("a", Some(&[0xff, 0xfe][..])), ("b", None)];
    assert_eq!(
        found,
        expected.map(|(key, value)| (key.to_owned(), value.map(bytes::Bytes::from_static)))
    );
    producer.close(LIMIT).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn closed_producer_rejects_records() -> TestResult {
    let (broker, _dir) = broker().await?;
    let producer = Producer::builder(broker.bootstrap()).build()?;
    let delivery = producer.send(Record::to("t").value("queued before")).await?;
    producer.close(LIMIT).await?;
    assert_eq!(delivery.await?.offset, Some(0), "close sends what is queued");
    let late = Record::to("t").value("too late");
    let other = Record { topic: "never heard of", ..late };
    for refused in [producer.send(late).await, producer.try_send(other)] {
        assert_eq!(refused.expect_err("closed").kind(), ErrorKind::Closed);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn producing_to_consumer_offsets_is_refused() -> TestResult {
    let (broker, _dir) = broker().await?;
    let producer = Producer::builder(broker.bootstrap()).build()?;
    let refused = producer.send(Record::to("__consumer_offsets").value("v")).await?.await;
    let error = refused.err().ok_or("a client wrote committed offsets")?.to_string();
    assert!(
        error.contains("__consumer_offsets") && error.contains("INVALID_TOPIC_EXCEPTION"),
        "{error}"
    );
    producer.close(LIMIT).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn close_returns_the_earlier_error_of_a_dropped_delivery() -> TestResult {
    let (broker, _dir) = broker().await?;
    let producer = Producer::builder(broker.bootstrap()).build()?;
    let refused = Record::to("__consumer_offsets").partition(0).value("v");
    drop(producer.send(refused).await?);
    assert!(producer.send(refused).await?.await.is_err());
    let error = producer.close(LIMIT).await.expect_err("the first error was not read").to_string();
    assert!(error.starts_with("1 record was not delivered"), "{error}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn try_send_returns_the_error_of_an_unknown_partition() -> TestResult {
    let (broker, _dir) = broker().await?;
    create(&broker.bootstrap(), "t", 2).await?;
    let producer = Producer::builder(broker.bootstrap()).build()?;
    producer.send(Record::to("t").value("the topic is known from now on")).await?.await?;
    let error =
        producer.try_send(Record::to("t").partition(2).value("v")).expect_err("there are two");
    assert_eq!((error.kind(), error.partition()), (ErrorKind::UnknownPartition, Some(2)));
    assert!(error.to_string().contains("[0, 2)"), "{error}");
    producer.close(LIMIT).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn field_01_error_names_the_dead_bootstrap_address() -> TestResult {
    // The socket does not listen, and no other test gets its port.
    let socket = tokio::net::TcpSocket::new_v4()?;
    socket.bind(([127, 0, 0, 1], 0).into())?;
    // macOS drops the packets to a port that is bound, but does not listen. No program uses port 1.
    let address =
        if cfg!(target_os = "linux") { socket.local_addr()? } else { ([127, 0, 0, 1], 1).into() };
    let producer = Producer::builder(address.to_string()).set("max.block.ms", "3000").build()?;
    let error = producer
        .send(Record::to("t").value("v"))
        .await
        .expect_err("no process listens")
        .to_string();
    assert!(error.contains(&address.to_string()), "the address is missing: {error}");
    assert!(error.contains("refused"), "the cause is missing: {error}");
    producer.close(Duration::ZERO).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn field_08_producer_is_built_without_dns() -> TestResult {
    let producer =
        Producer::builder("no-such-host.invalid:9092").set("max.block.ms", "300").build()?;
    let error =
        producer.send(Record::to("t").value("v")).await.expect_err("no such host").to_string();
    assert!(error.contains("no-such-host.invalid"), "{error}");
    producer.close(Duration::ZERO).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn response_above_the_limit_is_refused() -> TestResult {
    let (broker, _dir) = broker().await?;
    let admin = Admin::builder(broker.bootstrap()).set("milena.response.max.bytes", "64");
    let admin = admin.timeout(Duration::from_secs(3)).build()?;
    let error = admin.list_topics().await.expect_err("too large").to_string();
    assert!(error.contains("but the limit is 64"), "{error}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn offset_out_of_range_error_has_the_valid_range() -> TestResult {
    let (broker, _dir) = broker().await?;
    let producer = Producer::builder(broker.bootstrap()).build()?;
    producer.send(Record::to("t").value("v")).await?.await?;
    let mut consumer = Consumer::builder(broker.bootstrap()).build()?;
    consumer.assign([(TopicPartition::new("t", 0), StartAt::Offset(7))])?;
    let error = tokio::time::timeout(LIMIT, consumer.poll()).await?.expect_err("out of range");
    assert_eq!((error.kind(), error.offset()), (ErrorKind::OffsetOutOfRange, Some(7)));
    assert_eq!(
        error.to_string(),
        "offset 7 of t-0 is not in the log; the log starts at 0 and ends at 1"
    );
    producer.close(LIMIT).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_topic_is_found_after_it_is_created() -> TestResult {
    let (broker, _dir) = broker().await?;
    let consumer = Consumer::builder(broker.bootstrap()).build()?;
    let error = consumer.partitions_for("later").await.expect_err("the topic does not exist");
    assert_eq!((error.kind(), error.topic()), (ErrorKind::UnknownTopic, Some("later")));
    create(&broker.bootstrap(), "later", 2).await?;
    assert_eq!(consumer.partitions_for("later").await?.len(), 2);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn dropped_delivery_and_producer_still_send_the_record() -> TestResult {
    let (broker, _dir) = broker().await?;
    let producer = Producer::builder(broker.bootstrap()).set("linger.ms", "50").build()?;
    for i in 0..100 {
        drop(producer.send(Record::to("t").value(&i.to_string())).await?);
    }
    drop(producer);
    let all = read_all(&broker.bootstrap(), "t", 100).await?;
    let values: Vec<_> = all.values().flatten().map(|(_, value)| value.clone()).collect();
    assert_eq!(values, (0..100).map(|i| i.to_string()).collect::<Vec<_>>());
    Ok(())
}
