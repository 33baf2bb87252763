//! The serializers with the embedded registry.

use milena::admin::{ConfigAlteration, ConfigResource};
use milena::consumer::StartAt;
use milena::producer::Serializer;
use milena::record::{Header, Headers, RecordBuf};
use milena::{
    Admin, BoxError, Consumer, ConsumerRecord, Producer, Record, ShareRecord, TopicPartition,
};
use milena_broker::EmbeddedCluster;
use milena_schemas::dynamic::{JsonDecoder, JsonEncoder};
use milena_schemas::server::{ClusterBuilderExt, ClusterExt};
use milena_schemas::{
    AvroDeserializer, AvroSerializer, ErrorKind, Format, JsonDeserializer, JsonSerializer,
    ParsedSchema, Part, ProtobufDeserializer, ProtobufSerializer, Schema, SchemaRegistry, Version,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::support::{TestResult, assert_error, parse, record, with_id};

const PROTO: &str = "syntax = 'proto3'; package shop; message Other {} message Outer { message \
    Order { int32 count = 1; } }";

#[derive(Clone, PartialEq, Serialize, Deserialize, prost::Message)]
struct Order {
    #[prost(int32, tag = "1")]
    count: i32,
}

const ORDER: Order = Order { count: 3 };

fn avro(more_fields: &str) -> Schema {
    let text =
        r#"{"type":"record","name":"shop.Order","fields":[{"name":"count","type":"int"}MORE]}"#;
    Schema::new(Format::Avro, text.replace("MORE", more_fields))
}

async fn cluster() -> Result<EmbeddedCluster, BoxError> {
    Ok(EmbeddedCluster::builder().brokers(1).schema_registry().start().await?)
}

fn client(
    cluster: &EmbeddedCluster,
    settings: &[(&str, &str)],
) -> Result<SchemaRegistry, BoxError> {
    let url = cluster.schema_registry_url().ok_or("no registry")?;
    Ok(SchemaRegistry::from_settings([&[("schema.registry.url", &*url)], settings].concat())?)
}

async fn write<T: Sync>(
    serializer: &impl Serializer<T>,
    topic: &str,
    value: &T,
) -> Result<ConsumerRecord, BoxError> {
    Ok(consumed(serializer.serialize_record(Record::to(topic), Part::Value, value).await?))
}

fn consumed(written: RecordBuf) -> ConsumerRecord {
    let mut record = record(&[]);
    record.key = written.key;
    record.value = written.value;
    record.headers = written.headers;
    record
}

#[tokio::test]
async fn schemas_01_id_is_in_the_prefix_or_in_a_header() -> TestResult {
    let cluster = cluster().await?;
    for (place, prefix_bytes) in [
        ("PrefixSchemaIdSerializer", 5),
        ("io.confluent.kafka.serializers.schema.id.HeaderSchemaIdSerializer", 0),
    ] {
        let registry = client(&cluster, &[("value.schema.id.serializer", place)])?;
        let payload = |record: &ConsumerRecord| {
            record.value.as_ref().map(|value| value[prefix_bytes..].to_vec())
        };
        let record = write(&AvroSerializer::new(&registry, avro(""))?, "a", &ORDER).await?;
        assert_eq!(payload(&record), Some(vec![6]));
        assert_eq!(AvroDeserializer::new(&registry).value::<Order>(&record).await?, ORDER);
        assert_error(JsonDeserializer::new(&registry).value::<Order>(&record).await, "it is AVRO");

        let record =
            write(&JsonSerializer::new(&registry, Schema::new(Format::Json, "{}"))?, "j", &ORDER)
                .await?;
        assert_eq!(payload(&record), Some(br#"{"count":3}"#.to_vec()));
        assert_eq!(JsonDeserializer::new(&registry).value::<Order>(&record).await?, ORDER);

        let writer = ProtobufSerializer::new(
            &registry,
            Schema::new(Format::Protobuf, PROTO),
            "shop.Outer.Order",
        )?;
        let record = write(&writer, "p", &ORDER).await?;
        assert_eq!(
            payload(&record),
            Some(if prefix_bytes > 0 { vec![4, 2, 0, 8, 3] } else { vec![8, 3] })
        );
        assert_eq!(
            ProtobufDeserializer::new(&registry, "shop.Outer.Order")
                .value::<Order>(&record)
                .await?,
            ORDER
        );
        let other = ProtobufDeserializer::new(&registry, "shop.Other");
        assert_error(
            other.value::<Order>(&record).await,
            "it is the message `shop.Outer.Order`, not `shop.Other`",
        );
    }
    Ok(())
}

#[tokio::test]
async fn schemas_01_json_encoder_removes_the_id_header_of_a_forwarded_record() -> TestResult {
    let cluster = cluster().await?;
    let registry = client(&cluster, &[("value.schema.id.serializer", "HeaderSchemaIdSerializer")])?;
    let input = write(&AvroSerializer::new(&registry, avro(""))?, "a", &ORDER).await?;
    assert_eq!(input.headers.iter().count(), 1);

    let encoder = JsonEncoder::for_subject(&registry, "a-value", Version::Latest, None).await?;
    let json = &br#"{"count":7}"#[..];
    let output = consumed(encoder.serialize_record(Record::from(&input), Part::Value, json).await?);

    assert!(output.headers.is_empty());
    assert_eq!(AvroDeserializer::new(&registry).value::<Order>(&output).await?, Order { count: 7 });
    assert_error(encoder.serialize_record(Record::to("a"), Part::Value, "{}").await, "count");
    Ok(())
}

#[tokio::test]
async fn schemas_01_producer_sends_keys_and_replaces_old_id_headers() -> TestResult {
    let cluster = cluster().await?;
    cluster.create_topic("t", 1, 1).await?;
    let registry = client(&cluster, &[("key.schema.id.serializer", "HeaderSchemaIdSerializer")])?;
    let keys = AvroSerializer::new(&registry, Schema::new(Format::Avro, "\"string\""))?;
    let producer = Producer::builder(cluster.bootstrap())
        .build()?
        .typed(AvroSerializer::new(&registry, avro(""))?)
        .keys(keys);
    let mut forwarded = ConsumerRecord::new("t", 0, 0);
    forwarded.headers = Headers::default()
        .with(&[Header::new("__value_schema_id", &[1; 17]), Header::new("own", "1")]);
    producer.send_with_key(Record::from(&forwarded), "k", &ORDER).await?.await?;
    producer
        .send_tombstone(Record::to("t").headers(&[Header::new("own", "2")]), "k")
        .await?
        .await?;

    let mut consumer = Consumer::builder(cluster.bootstrap()).build()?;
    consumer.assign([(TopicPartition::new("t", 0), StartAt::Beginning)])?;
    let reader = AvroDeserializer::new(&registry);
    let mut stream = consumer.stream();
    for expected in [Some(ORDER), None] {
        let record = stream.next().await.ok_or("closed")??;
        assert_eq!(
            Vec::from_iter(record.headers.iter().map(|header| header.key.to_string())),
            ["own", "__key_schema_id"]
        );
        assert_eq!(reader.key::<String>(&record).await?, "k");
        assert_eq!(
            (record.value.is_some(), reader.value(&record).await.ok()),
            (expected.is_some(), expected)
        );
    }
    assert_eq!(registry.subjects().await?, ["t-key", "t-value"]);
    Ok(())
}

/// Tries all pipelines of three steps. Each step replaces the key or the value, puts its id into a
/// prefix or a header, and keeps the rest.
#[tokio::test]
async fn schemas_01_each_part_is_read_as_it_was_last_written() -> TestResult {
    let cluster = cluster().await?;
    let mut steps = Vec::new();
    for place in ["PrefixSchemaIdSerializer", "HeaderSchemaIdSerializer"] {
        let registry = client(
            &cluster,
            &[("key.schema.id.serializer", place), ("value.schema.id.serializer", place)],
        )?;
        let serializer = AvroSerializer::new(&registry, avro(""))?;
        steps.extend([Part::Key, Part::Value].map(|part| (part, serializer.clone())));
    }
    let reader = AvroDeserializer::new(&client(&cluster, &[])?);
    for pipeline in 0..64 {
        let mut record = consumed(Record::to("t").headers(&[Header::new("own", "1")]).to_owned());
        let mut expected = [None, None];
        for count in 1..=3 {
            let (part, serializer) = &steps[pipeline >> (2 * count - 2) & 3];
            let order = Order { count };
            record =
                consumed(serializer.serialize_record(Record::from(&record), *part, &order).await?);
            expected[usize::from(*part == Part::Value)] = Some(order);
            let read = [reader.key(&record).await.ok(), reader.value(&record).await.ok()];
            assert_eq!(read, expected, "pipeline {pipeline}");
            assert!(record.headers.last("own").is_some());
        }
    }
    Ok(())
}

#[tokio::test]
async fn schemas_02_strategies_name_the_subject() -> TestResult {
    let cluster = cluster().await?;
    for strategy in ["TopicNameStrategy", "RecordNameStrategy", "TopicRecordNameStrategy"] {
        let registry = client(&cluster, &[("value.subject.name.strategy", strategy)])?;
        write(&AvroSerializer::new(&registry, avro(""))?, "t", &ORDER).await?;
    }
    assert_eq!(client(&cluster, &[])?.subjects().await?, ["shop.Order", "t-shop.Order", "t-value"]);
    Ok(())
}

#[tokio::test]
async fn schemas_02_settings_choose_the_version() -> TestResult {
    let cluster = cluster().await?;
    let registry = client(&cluster, &[])?;
    let newer = avro(r#",{"name":"gift","type":"boolean","default":true}"#);
    let looking =
        AvroSerializer::new(&client(&cluster, &[("auto.register.schemas", "false")])?, avro(""))?;
    let latest = client(&cluster, &[("use.latest.version", "true")])?;
    assert_error(write(&looking, "new", &ORDER).await, "subject `new-value`");
    let ids = [
        registry.register("t-value", &avro("")).await?,
        registry.register("t-value", &newer).await?,
    ];
    let old = write(&looking, "t", &ORDER).await?;
    assert_eq!(old.value, Some(with_id(ids[0], &[6]).into()));
    assert_eq!(
        write(&AvroSerializer::new(&latest, avro(""))?, "t", &ORDER).await?.value,
        Some(with_id(ids[1], &[6, 1]).into())
    );
    let reader =
        AvroDeserializer::new(&registry).reader_schema(parse(Format::Avro, &newer.text)?)?;
    assert_eq!(reader.value::<serde_json::Value>(&old).await?, json!({"count": 3, "gift": true}));

    let timed = |unit| {
        avro(&format!(
            r#",{{"name":"at","type":{{"type":"long","logicalType":"timestamp-{unit}"}}}}"#
        ))
    };
    registry.register("u-value", &timed("micros")).await?;
    let writer = AvroSerializer::new(&latest, timed("millis"))?;
    assert_error(
        write(&writer, "u", &json!({"count": 3, "at": 1})).await,
        "field `at`: the writer has long (Timestamp",
    );

    registry
        .register("p-value", &Schema::new(Format::Protobuf, PROTO.replace("int32", "sint32")))
        .await?;
    let writer =
        ProtobufSerializer::new(&latest, Schema::new(Format::Protobuf, PROTO), "Outer.Order")?;
    assert_error(
        write(&writer, "p", &ORDER).await,
        "field `shop.Outer.Order.count`: it has another type",
    );
    Ok(())
}

/// `Customer` refers to version 1 of `Address`, and the order refers to an `Address` of its own
/// choice. The registry gives both orders of these references the same id.
#[tokio::test]
async fn schemas_19_serializer_refuses_two_versions_of_one_avro_type() -> TestResult {
    let schema = |name, fields| {
        let text = json!({"type": "record", "name": name, "fields": fields});
        Schema::new(Format::Avro, text.to_string())
    };
    let zip = json!({"name": "zip", "type": "int"});
    let floor = json!({"name": "floor", "type": "int", "default": 9});
    let customer = schema("Customer", json!([{"name": "home", "type": "Address"}]));
    let order = schema("Order", json!([{"name": "by", "type": "Customer"}]));

    let cluster = cluster().await?;
    let registry = client(&cluster, &[])?;
    registry.register("address", &schema("Address", json!([zip]))).await?;
    registry.register("address", &schema("Address", json!([floor, zip]))).await?;
    registry.register("copy", &schema("Address", json!([zip]))).await?;
    registry.register("customer", &customer.reference("Address", "address", 1)).await?;

    let value = json!({"by": {"home": {"zip": 1}}});
    for (subject, version, is_same) in
        [("address", 1, true), ("copy", 1, true), ("address", 2, false)]
    {
        let mut order = (order.clone())
            .reference("Customer", "customer", 1)
            .reference("Address", subject, version);

        for _ in 0..2 {
            let written = write(&AvroSerializer::new(&registry, order.clone())?, "t", &value).await;
            if is_same {
                let reader = AvroDeserializer::new(&registry);
                assert_eq!(reader.value::<serde_json::Value>(&written?).await?, value);
            } else {
                assert_error(written, "two schemas for `Address`");
            }
            order.references.reverse();
        }
    }
    Ok(())
}

/// Python writes with the last version of `Address`, and Java with the first.
#[tokio::test]
async fn schemas_21_unread_bytes_are_an_error_only_with_two_versions_of_a_type() -> TestResult {
    let schema = |name, fields| {
        let text = json!({"type": "record", "name": name, "fields": fields});
        Schema::new(Format::Avro, text.to_string())
    };
    let zip = json!({"name": "zip", "type": "int"});
    let floor = json!({"name": "floor", "type": "int", "default": 9});
    let customer = schema("Customer", json!([{"name": "home", "type": "Address"}]));
    let order = schema("Order", json!([{"name": "by", "type": "Customer"}]))
        .reference("Customer", "customer", 1);

    let cluster = cluster().await?;
    let registry = client(&cluster, &[])?;
    registry.register("address", &schema("Address", json!([zip]))).await?;
    registry.register("address", &schema("Address", json!([floor, zip]))).await?;
    registry.register("customer", &customer.reference("Address", "address", 1)).await?;

    let plain = AvroDeserializer::new(&registry);
    let converting =
        plain.clone().reader_schema(parse(Format::Avro, schema("Order", json!([])).text)?)?;
    let printer = JsonDecoder::new(&registry);
    for version in [1, 2] {
        let order = order.clone().reference("Address", "address", version);
        let id = registry.register(&format!("order-{version}"), &order).await?;

        for (data, has_floor) in [(&[2][..], false), (&[18, 2], true)] {
            let record = record(&with_id(id, data));
            let results = [
                plain.value::<serde_json::Value>(&record).await.map(drop),
                converting.value::<serde_json::Value>(&record).await.map(drop),
                printer.decode(&record, Part::Value, &mut Vec::new()).await.map(drop),
            ];
            for result in results {
                if version == 2 && has_floor {
                    assert_error(result, "two versions of `Address`");
                } else {
                    result?;
                }
            }
        }
    }
    Ok(())
}

#[tokio::test]
async fn schemas_19_two_versions_are_refused_only_if_their_encodings_differ() -> TestResult {
    let record = |name, fields| {
        let text = json!({"type": "record", "name": name, "fields": fields});
        Schema::new(Format::Avro, text.to_string())
    };
    let address = |zip| {
        let next = json!({"name": "next", "type": ["null", "Address"]});
        let fields = json!([zip, next, {"name": "geo", "type": "Geo"}]);
        record("Address", fields).reference("Geo", "geo", 1)
    };
    let point = |names: [&str; 2]| {
        record("Point", json!(names.map(|name| json!({"name": name, "type": "int"}))))
    };
    let plain = address(json!({"name": "zip", "type": "int"}));
    let geo = record("Geo", json!([{"name": "at", "type": "Point"}]));
    let customer = record("Customer", json!([{"name": "home", "type": "Address"}]));
    let order = record("Order", json!([{"name": "by", "type": "Customer"}]));

    let cluster = cluster().await?;
    let registry = client(&cluster, &[])?;
    registry.register("point", &point(["x", "y"])).await?;
    registry.register("reversed", &point(["y", "x"])).await?;
    registry.register("geo", &geo.reference("Point", "point", 1)).await?;
    registry.register("address", &plain).await?;
    registry.register("customer", &customer.reference("Address", "address", 1)).await?;

    let mut tagged = plain.clone();
    tagged.metadata = Some(json!({"properties": {"owner": "sales"}}));
    let date = json!({"type": "int", "logicalType": "date"});
    let cases = [
        ("doc", address(json!({"name": "zip", "type": "int", "doc": "Where"})), None),
        ("default", address(json!({"name": "zip", "type": "int", "default": 0})), None),
        ("alias", address(json!({"name": "zip", "type": "int", "aliases": ["code"]})), None),
        ("spelling", address(json!({"name": "zip", "type": {"type": "int"}})), None),
        ("metadata", tagged, None),
        ("name", address(json!({"name": "code", "type": "int"})), Some("Address")),
        ("type", address(json!({"name": "zip", "type": "float"})), Some("Address")),
        ("logical", address(json!({"name": "zip", "type": date})), Some("Address")),
        ("indirect", plain.reference("Point", "reversed", 1), Some("Point")),
    ];

    let value = json!({"by": {"home": {"zip": 1, "next": null, "geo": {"at": {"x": 2, "y": 3}}}}});
    for (subject, other, ambiguous) in cases {
        registry.register(subject, &other).await?;
        let order =
            order.clone().reference("Customer", "customer", 1).reference("Address", subject, 1);

        let written = write(&AvroSerializer::new(&registry, order)?, subject, &value).await;
        if let Some(name) = ambiguous {
            assert_error(written, &format!("two schemas for `{name}`"));
        } else {
            let reader = AvroDeserializer::new(&registry);
            assert_eq!(reader.value::<serde_json::Value>(&written?).await?, value, "{subject}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn schemas_10_value_that_does_not_fit_names_its_field() -> TestResult {
    let cluster = cluster().await?;
    let registry = client(&cluster, &[])?;
    let writer = AvroSerializer::new(
        &registry,
        Schema::new(Format::Avro, avro("").text.replace("int", "string")),
    )?;
    assert_error(
        write(&writer, "a", &ORDER).await,
        "field `count`: the Rust type i32 does not fit",
    );
    let small = Schema::new(Format::Json, r#"{"properties":{"count":{"maximum":2}}}"#);
    assert_error(
        write(&JsonSerializer::new(&registry, small.clone())?, "j", &ORDER).await,
        "field `count`: ",
    );
    let [lenient, strict] =
        ["false", "true"].map(|value| client(&cluster, &[("json.fail.invalid.schema", value)]));
    let writer = JsonSerializer::new(&lenient?, small)?;
    let reader = JsonDeserializer::new(&registry);
    let record = write(&writer, "j", &ORDER).await?;
    assert_eq!(reader.value::<Order>(&record).await?, ORDER);
    assert_error(JsonDeserializer::new(&strict?).value::<Order>(&record).await, "field `count`: ");
    assert_error(
        reader.value::<Order>(&write(&writer, "j", &json!({"count": "x"})).await?).await,
        "field `count`: ",
    );
    Ok(())
}

#[tokio::test]
async fn subjects_are_checked_and_deleted() -> TestResult {
    let cluster = cluster().await?;
    let registry = client(&cluster, &[])?;
    let subject = "a/b c";
    let [int, long, text] =
        ["\"int\"", "\"long\"", "\"string\""].map(|text| Schema::new(Format::Avro, text));
    let ids = [registry.register(subject, &int).await?, registry.register(subject, &long).await?];
    assert_eq!(registry.compatibility_level(subject).await?, "BACKWARD");
    assert!(
        registry.check(subject, &long).await?.is_empty()
            && !registry.check(subject, &text).await?.is_empty()
    );
    assert_eq!(
        registry.register(subject, &text).await.map_err(|error| error.kind()),
        Err(ErrorKind::Incompatible)
    );
    assert_eq!(registry.delete(subject, Some(Version::Latest), true).await?, [2]);
    assert_eq!(registry.versions(subject).await?, [1]);
    assert_eq!(registry.delete(subject, None, false).await?, [1]);
    assert_eq!(registry.schema_by_id(ids[0]).await?, int);
    assert_eq!(registry.delete(subject, None, true).await?, [1]);
    assert_eq!(
        registry.schema_by_id(ids[0]).await.map_err(|error| error.kind()),
        Err(ErrorKind::NotFound)
    );
    Ok(())
}

#[tokio::test]
async fn imports_of_a_file_are_registered_under_their_names() -> TestResult {
    let cluster = cluster().await?;
    let folder = tempfile::tempdir()?;
    for (name, text) in [
        ("a", "import 'b.proto'; message A { optional B b = 1; }"),
        ("b", "import 'c.proto'; message B { optional C c = 1; }"),
        ("c", "message C {}"),
    ] {
        std::fs::write(folder.path().join(format!("{name}.proto")), text)?;
    }
    let registry = client(&cluster, &[])?;
    let schema = registry
        .register_imports(&ParsedSchema::from_file(&folder.path().join("a.proto"))?)
        .await?;
    assert_eq!(
        Vec::from_iter(schema.references.iter().map(|reference| &*reference.subject)),
        ["b.proto"]
    );
    assert_eq!(registry.parse(&schema).await?.references().len(), 2);
    Ok(())
}

/// Gives sound and damaged data of each format to each way of reading a record, in a program that
/// ignores the errors.
#[tokio::test]
async fn share_record_is_redelivered_exactly_if_it_could_not_be_read() -> TestResult {
    const WAYS: usize = 8;
    let cluster = cluster().await?;
    let registry = client(&cluster, &[])?;
    let avro_reader = AvroDeserializer::new(&registry);
    let json_reader = JsonDeserializer::new(&registry);
    let protobuf_reader = ProtobufDeserializer::new(&registry, "shop.Outer.Order");
    let can_read = async |record: &ShareRecord| match record.offset as usize % WAYS {
        0 => avro_reader.value::<Order>(record).await.is_ok(),
        1 => avro_reader.key::<Order>(&record).await.is_ok(),
        2 => json_reader.value::<Order>(record).await.is_ok(),
        3 => protobuf_reader.value::<Order>(record).await.is_ok(),
        4 => JsonDecoder::new(&registry).decode(record, Part::Value, &mut Vec::new()).await.is_ok(),
        5 => record.parse_value(serde_json::from_slice::<Order>).is_ok(),
        6 => record.value_str().is_ok(),
        _ => record.key_str().is_ok(),
    };
    let mut samples = vec![None, Some(vec![0xff].into()), Some(with_id(99, &[6]).into())];
    let protobuf = ProtobufSerializer::new(
        &registry,
        Schema::new(Format::Protobuf, PROTO),
        "shop.Outer.Order",
    )?;
    for sound in [
        write(&AvroSerializer::new(&registry, avro(""))?, "a", &ORDER).await?,
        write(&JsonSerializer::new(&registry, Schema::new(Format::Json, "{}"))?, "j", &ORDER)
            .await?,
        write(&protobuf, "p", &ORDER).await?,
    ] {
        samples
            .extend([sound.value.as_ref().map(|data| data.slice(..data.len() - 1)), sound.value]);
    }
    cluster.create_topic("t", 1, 1).await?;
    let producer = Producer::builder(cluster.bootstrap()).build()?;
    let records = samples.iter().flat_map(|data| {
        [Record { key: data.as_deref(), value: data.as_deref(), ..Record::to("t") }; WAYS]
    });
    producer.send_all(records).await?.all().await?;
    let group = ConfigAlteration::new(ConfigResource::Group("g".to_owned()))
        .set("share.auto.offset.reset", "earliest");
    Admin::new(cluster.bootstrap())?.incremental_alter_configs([group]).await?.all()?;
    let mut queue = Consumer::builder(cluster.bootstrap()).share_group("g").build()?;
    queue.subscribe(["t"])?;

    let end = i64::try_from(samples.len() * WAYS)?;
    let mut unreadable = Vec::new();
    let mut redelivered = Vec::new();
    loop {
        for record in queue.poll().await?.ok_or("closed")? {
            if record.offset == end {
                assert_eq!(redelivered, unreadable);
                return Ok(());
            } else if record.delivery_count > 1 {
                redelivered.push(record.offset);
                continue;
            } else if !can_read(&record).await {
                unreadable.push(record.offset);
            }
            if record.offset == end - 1 {
                // The broker delivers the released records before a newer one, which therefore
                // marks the end.
                queue.commit().await?;
                producer.send(Record::to("t")).await?.await?;
            }
        }
    }
}
