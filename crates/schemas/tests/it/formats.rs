//! The three formats without a registry.

use std::collections::BTreeMap;

use milena::ConsumerRecord;
use milena_schemas::dynamic::{JsonDecoder, JsonEncoder};
use milena_schemas::{Format, ParsedSchema, Part};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::support::{TestResult, assert_error, decode, encode, parse, with_id};

fn logical(base: &str, name: &str) -> Value {
    json!({"type": base, "logicalType": name, "precision": 6, "scale": 2})
}

fn fixed(size: usize, name: &str) -> Value {
    json!({
        "type": "fixed",
        "name": "F",
        "size": size,
        "logicalType": name,
        "precision": 6,
        "scale": 2,
    })
}

fn avro_record(name: &str, fields: &Value) -> Value {
    json!({"type": "record", "name": name, "fields": fields})
}

#[tokio::test]
async fn schemas_09_avro_is_plain_json_in_both_directions() -> TestResult {
    let cases: [(Value, &str, &[u8]); 21] = [
        (json!("long"), "-64", b"\x7f"),
        (json!("float"), "0.1", &0.1f32.to_le_bytes()),
        (json!("double"), "94.95886283158103", &94.958_862_831_581_03_f64.to_le_bytes()),
        (json!("double"), "\"-Infinity\"", &f64::NEG_INFINITY.to_le_bytes()),
        (json!("bytes"), "\"/wA=\"", b"\xff\0"),
        (json!(["null", "bytes", "string"]), "\"abcd\"", b"\x04\x08abcd"),
        (json!(["float", "int", "long"]), "4294967296", b"\x04\x80\x80\x80\x80\x20"),
        (
            json!({"type": "array", "items": ["null", "boolean"]}),
            "[null,true]",
            b"\x04\0\x02\x01\0",
        ),
        (json!({"type": "map", "values": "int"}), r#"{"a":1}"#, b"\x02\x02a\x02\0"),
        (json!({"type": "enum", "name": "E", "symbols": ["A", "B"]}), "\"B\"", b"\x02"),
        (logical("int", "date"), "\"1969-12-31\"", b"\x01"),
        (logical("int", "time-millis"), "\"00:00:00.001\"", b"\x02"),
        (logical("long", "timestamp-micros"), "\"1969-12-31T23:59:59.999999Z\"", b"\x01"),
        (logical("long", "local-timestamp-millis"), "\"1970-01-01T00:00:00.002\"", b"\x04"),
        (
            logical("long", "timestamp-millis"),
            "9223372036854775807",
            b"\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01",
        ),
        (json!(["null", logical("bytes", "decimal")]), "\"-0.05\"", b"\x02\x02\xfb"),
        (json!(["null", logical("bytes", "big-decimal")]), "\"1.5\"", b"\x02\x06\x02\x0f\x02"),
        (fixed(3, "decimal"), "\"-1.28\"", b"\xff\xff\x80"),
        (fixed(16, "uuid"), "\"11111111-1111-1111-1111-111111111111\"", &[0x11; 16]),
        (fixed(12, "duration"), "\"P1M2DT0.003S\"", b"\x01\0\0\0\x02\0\0\0\x03\0\0\0"),
        (
            avro_record(
                "L",
                &json!([{"name": "z", "type": "int"}, {"name": "a", "type": ["null", "L"]}]),
            ),
            r#"{"z":1,"a":{"z":2,"a":null}}"#,
            b"\x02\x02\x04\0",
        ),
    ];
    for (text, json, bytes) in cases {
        let schema = parse(Format::Avro, &text)?;
        assert_eq!(encode(&schema, json)?, bytes, "{text}");
        assert_eq!(decode(&schema, bytes).await?, json);
        encode(&schema, &JsonEncoder::local(schema.clone(), None)?.example())?;
    }
    Ok(())
}

#[tokio::test]
async fn schemas_09_wrong_local_message_is_an_error() -> TestResult {
    let schema = parse(Format::Protobuf, "syntax = 'proto3'; message A { string name = 9; }")?;
    assert_error(decode(&schema, b"\x08\x01").await, "it has another schema");
    assert_eq!(decode(&schema, b"\x08\x01\x4a\x01a").await?, r#"{"name":"a","@unknown":"CAE="}"#);
    Ok(())
}

#[tokio::test]
async fn schemas_09_union_of_records_keeps_its_branch() -> TestResult {
    let event = |name: &str| avro_record(name, &json!([{"name": "id", "type": "long"}]));
    let schema = parse(Format::Avro, json!([event("Created"), event("Deleted")]))?;
    let printed = decode(&schema, b"\x02\x02").await?;
    assert_eq!(printed, r#"{"Deleted":{"id":1}}"#);
    assert_eq!(encode(&schema, &printed)?, b"\x02\x02");
    let schema = parse(Format::Avro, json!(["string", "bytes"]))?;
    assert_eq!(encode(&schema, &decode(&schema, b"\x02\x02a").await?)?, b"\x02\x02a");
    Ok(())
}

#[tokio::test]
async fn schemas_09_earthquakes_keep_their_values_in_all_formats() -> TestResult {
    let data = std::path::Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/data"));
    let line = r#"{"id":"a","net":"b","time":TIME,"mag":0.31,"place":"","lon":-122.197,"lat":46.2,"depth_km":0.0}"#;
    for (file, time, indexes) in [
        ("avsc", "\"1970-01-01T00:00:01Z\"", &[][..]),
        ("proto", "1000", &[0]),
        ("schema.json", "1000", &[]),
    ] {
        let schema = ParsedSchema::from_file(&data.join(format!("earthquake.{file}")))?;
        let payload = encode(&schema, &line.replace("TIME", "1000"))?;
        for bytes in [with_id(5, &[indexes, &payload].concat()), payload] {
            assert_eq!(decode(&schema, &bytes).await?, line.replace("TIME", time));
        }
        encode(&schema, &JsonEncoder::local(schema.clone(), None)?.example())?;
    }
    Ok(())
}

#[tokio::test]
async fn protobuf_has_the_imports_that_clients_never_register() -> TestResult {
    let google = "calendar_period color date datetime dayofweek decimal expr fraction interval latlng localized_text money month
                  phone_number postal_address quaternion timeofday";
    let imports = String::from_iter(
        google.split_whitespace().map(|name| format!("import 'google/type/{name}.proto';")),
    );
    let text = format!(
        "syntax = 'proto3'; {imports} import 'confluent/meta.proto'; import 'confluent/type/decimal.proto';
         message A {{ google.type.Date day = 1 [(confluent.field_meta) = {{ doc: 'x' }}]; confluent.type.Decimal price = 2; }}"
    );
    let printed = decode(&parse(Format::Protobuf, text)?, b"\x0a\x02\x10\x03").await?;
    assert_eq!(printed, r#"{"day":{"year":0,"month":3,"day":0}}"#);
    Ok(())
}

#[test]
fn schemas_10_json_that_does_not_fit_names_its_field() -> TestResult {
    let item = avro_record("I", &json!([{"name": "price", "type": logical("bytes", "decimal")}]));
    let avro = parse(
        Format::Avro,
        avro_record(
            "O",
            &json!([{"name": "items", "type": ["null", {"type": "array", "items": item}]}]),
        ),
    )?;
    let protobuf = parse(
        Format::Protobuf,
        "message O { repeated I items = 1; } message I { required int32 price = 1; }",
    )?;
    let json = parse(
        Format::Json,
        json!({"properties": {"items": {"items": {"properties": {"price": {"type": "integer"}}}}}}),
    )?;
    for schema in [&avro, &protobuf, &json] {
        assert_error(
            encode(schema, r#"{"items":[{"price":1},{"price":1.005}]}"#),
            "field `items[1].price`: ",
        );
        assert_error(encode(schema, r#"{"items":"#), "invalid JSON");
    }
    assert_error(
        encode(&avro, r#"{"items":null,"itmes":1}"#),
        "field `itmes`: the schema has no such field",
    );
    assert_error(encode(&avro, "{}"), "field `items`: it is missing");
    for (base, name) in
        [("int", "date"), ("int", "time-millis"), ("long", "local-timestamp-millis")]
    {
        let schema = parse(Format::Avro, logical(base, name))?;
        assert_error(encode(&schema, r#""2024-01-31T23:59:00-08:00""#), "expected a text like");
    }
    assert_error(encode(&protobuf, r#"{"items":[{}]}"#), "field `items[0].price`: it is required");
    Ok(())
}

#[test]
fn schemas_03_reader_schema_has_avros_rules() -> TestResult {
    let suit = |symbols: &[&str]| {
        json!({
            "type": "enum",
            "name": "Suit",
            "symbols": symbols,
            "default": "A",
        })
    };
    let writer = json!([
        {"name": "gone", "type": {"type": "map", "values": "string"}},
        {"name": "old", "type": {"type": "array", "items": ["int", "null"]}},
        {"name": "suit", "type": suit(&["A", "B", "C"])},
        {"name": "text", "type": "string"},
    ]);
    let writer = parse(Format::Avro, avro_record("Old", &writer))?;
    let data = encode(&writer, r#"{"gone":{"k":"v"},"old":[3,null],"suit":"C","text":"t"}"#)?;
    let read = |fields: Value| {
        let reader = parse(
            Format::Avro,
            json!({"type": "record", "name": "New", "aliases": ["Old"], "fields": fields}),
        )?;
        writer.read_avro::<Value>(&data, Some(&reader))
    };
    let fields = json!([
        {"name": "text", "type": ["null", "string"]},
        {
            "name": "added",
            "type": avro_record("R", &json!([{"name": "x", "type": "int", "default": 4}])),
            "default": {},
        },
        {"name": "suit", "type": suit(&["B", "A"])},
        {"name": "new", "aliases": ["old"], "type": {"type": "array", "items": ["null", "double"]}},
    ]);
    assert_eq!(
        read(fields)?,
        json!({"text": "t", "added": {"x": 4}, "suit": "A", "new": [3.0, null]})
    );
    assert_error(read(json!([{"name": "x", "type": "int"}])), "field `x`: the writer lacks it");
    assert_error(
        read(json!([{"name": "text", "type": "int"}])),
        "field `text`: the writer has string",
    );
    let [millis, micros] = ["timestamp-millis", "timestamp-micros"]
        .map(|name| parse(Format::Avro, logical("long", name)));
    assert_error(millis?.read_avro::<i64>(b"\x02", Some(&micros?)), "cannot read");
    let event = |name: &str, field: &str| {
        avro_record(name, &json!([{"name": field, "type": "int", "default": 0}]))
    };
    let first = event("a.Event", "x");
    let second = event("b.Event", "y");
    let one = parse(Format::Avro, &second)?;
    let both = parse(Format::Avro, json!([first, second]))?;
    assert_eq!(one.read_avro::<Value>(b"\x02", Some(&both))?, json!({"y": 1}));
    Ok(())
}

#[test]
fn schemas_03_null_is_not_the_first_symbol_of_an_enum() -> TestResult {
    #[derive(Debug, PartialEq, Deserialize)]
    enum Status {
        Open,
        Closed,
    }
    let status = json!({"type": "enum", "name": "Status", "symbols": ["Open", "Closed"]});
    let writer = parse(Format::Avro, json!(["null", status]))?;
    assert_eq!(writer.read_avro::<Status>(b"\x02\x02", None)?, Status::Closed);
    assert_error(writer.read_avro::<Status>(b"\0", None), "unknown variant `null`");
    Ok(())
}

#[test]
fn schemas_03_rust_type_may_differ_from_the_writer() -> TestResult {
    #[derive(Debug, PartialEq, Deserialize)]
    enum Payment {
        Long(i64),
        Card { last: String },
    }
    #[derive(Debug, PartialEq, Deserialize)]
    struct Mine {
        count: u64,
        payments: Vec<Option<Payment>>,
        tags: Option<BTreeMap<String, Vec<u8>>>,
        added: Option<bool>,
    }
    let card = avro_record("Card", &json!([{"name": "last", "type": "string"}]));
    let fields = json!([
        {"name": "payments", "type": {"type": "array", "items": [card, "null", "long"]}},
        {"name": "skipped", "type": {"type": "enum", "name": "E", "symbols": ["A"]}},
        {"name": "tags", "type": {"type": "map", "values": "bytes"}},
        {"name": "count", "type": "int"},
    ]);
    let writer = parse(Format::Avro, avro_record("Theirs", &fields))?;
    let json = r#"{"payments":[5,null,{"last":"42"}],"skipped":"A","tags":{"k":"AQ=="},"count":1}"#;
    let payments = vec![Some(Payment::Long(5)), None, Some(Payment::Card { last: "42".into() })];
    let expected =
        Mine { count: 1, payments, tags: Some([("k".into(), vec![1])].into()), added: None };
    assert_eq!(writer.read_avro::<Mine>(&encode(&writer, json)?, None)?, expected);
    assert_error(
        writer.read_avro::<Mine>(&encode(&writer, &json.replace(":1}", ":-1}"))?, None),
        "field `count`: ",
    );
    Ok(())
}

/// Plays all sequences of up to three records before one that fits the schema both with and without
/// a schema id.
#[tokio::test]
async fn schemas_20_ambiguous_record_follows_the_last_clear_one_of_its_topic() -> TestResult {
    let fields = json!([{"name": "n", "type": "int"}, {"name": "data", "type": "bytes"}]);
    let schema = parse(Format::Avro, avro_record("R", &fields))?;

    // Without an id, this is the number 0 and five bytes.
    let ambiguous = &b"\0\x0a\0\0\x01\x06\0"[..];
    let as_bare = r#"{"n":0,"data":"AAABBgA="}"#;
    let as_framed = r#"{"n":3,"data":""}"#;

    // Each record, and whether it shows that the values of `t` have an id.
    let framed = &b"\0\0\0\0\x01\x02\0"[..];
    let bare = &b"\x02\0"[..];
    let kinds = [
        ("t", Part::Value, framed, Some(true)),
        ("t", Part::Value, bare, Some(false)),
        ("t", Part::Value, b"\0\x08abcd", Some(false)),
        ("t", Part::Value, ambiguous, None),
        ("t", Part::Value, b"neither", None),
        ("t", Part::Key, bare, None),
        ("t", Part::Key, framed, None),
        ("other", Part::Value, bare, None),
    ];
    let decode = async |decoder: &JsonDecoder, topic: &str, part, data: &[u8]| {
        let mut record = ConsumerRecord::new(topic, 0, 0);
        record.key = Some(data.to_vec().into());
        record.value.clone_from(&record.key);
        let mut out = b"kept ".to_vec();
        decoder.decode(&record, part, &mut out).await.map(|info| (out, info))
    };

    for length in 0..=3 {
        for number in 0..kinds.len().pow(length) {
            let decoder = JsonDecoder::local(schema.clone(), None)?;
            let mut has_id = None;
            for place in 0..length {
                let (topic, part, data, shows) =
                    kinds[number / kinds.len().pow(place) % kinds.len()];
                let is_read = decode(&decoder, topic, part, data).await.is_ok();
                assert_eq!(is_read, data != b"neither");
                has_id = shows.or(has_id);
            }

            let (out, info) = decode(&decoder, "t", Part::Value, ambiguous).await?;
            let expected = if has_id == Some(false) { as_bare } else { as_framed };
            assert_eq!(String::from_utf8(out)?, format!("kept {expected}"), "{length}, {number}");
            assert_eq!(info.id.is_some(), has_id != Some(false));
            assert_eq!(info.is_id_guessed, has_id.is_none());
        }
    }
    Ok(())
}
