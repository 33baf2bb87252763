//! Schemas and data that could use up the stack, the memory or the time. The tests run on threads
//! with 2 MiB of stack.

use milena_schemas::{Format, ParsedSchema};
use serde_json::{Map, Value, json};

use crate::support::{TestResult, assert_error, decode, encode, parse};

const LIST: &str = r#"{"type":"record","name":"L","fields":[{"name":"next","type":["null","L"]}]}"#;

fn nested(open: &str, middle: &str, close: &str, levels: usize) -> String {
    [&open.repeat(levels), middle, &close.repeat(levels)].concat()
}

/// Each record has two fields of the one before.
fn doubling_records(default: Option<&Value>) -> Value {
    let field = |name: &str, inner: Value| {
        let members = [("name", json!(name)), ("type", inner)]
            .into_iter()
            .chain(default.cloned().map(|value| ("default", value)));
        Value::Object(members.map(|(key, value)| (key.to_owned(), value)).collect())
    };
    (1..35).fold(json!({"type": "record", "name": "R0", "fields": []}), |inner, level| {
        let fields = [field("a", inner), field("b", json!(format!("R{}", level - 1)))];
        json!({"type": "record", "name": format!("R{level}"), "fields": fields})
    })
}

fn length_delimited(tag: u8, bytes: &[u8]) -> Vec<u8> {
    let mut out = vec![tag];
    prost::encode_length_delimiter(bytes.len(), &mut out).expect("a vector grows");
    [&out, bytes].concat()
}

#[test]
fn schemas_11_huge_deep_and_cyclic_schemas_are_refused() {
    let aliases = Vec::from_iter((0..9_000).map(|number| format!("A{number}")));
    let doubling = Map::from_iter((0..40).map(|level| {
        let next = if level < 39 {
            json!({"$ref": format!("#/$defs/{}", level + 1)})
        } else {
            json!(true)
        };
        (level.to_string(), json!({"allOf": [next, next]}))
    }));
    let option = format!("message A {{ option (x) = {}; }}", nested("{a", "{}", "}", 50_000));
    for (format, text, reason) in [
        (Format::Avro, format!("\"int\"{}", " ".repeat(1 << 20)), "more than 1048576 bytes"),
        (Format::Avro, nested("[", "", "]", 100_000), "recursion limit"),
        (
            Format::Avro,
            json!({"type": "fixed", "name": "F", "size": 1, "aliases": aliases}).to_string(),
            "too many aliases",
        ),
        (Format::Avro, doubling_records(Some(&json!({}))).to_string(), "invalid default"),
        (Format::Protobuf, nested("message A {", "", "}", 10_000), "recursion limit"),
        (Format::Protobuf, option, "too many brackets"),
        (Format::Protobuf, format!("package {};", "a".repeat(501)), "more than 500 bytes"),
        (Format::Protobuf, "import '/etc/passwd';".into(), "invalid PROTOBUF schema"),
        (Format::Protobuf, "import 'default';".into(), "cycle"),
        (Format::Protobuf, "YgFh".into(), "unknown syntax `a`"),
        (
            Format::Protobuf,
            "message A { option map_entry = true; }".into(),
            "no valid key and value",
        ),
        (
            Format::Protobuf,
            "package google.protobuf; message Any {}".into(),
            "defines `google.protobuf.Any` again",
        ),
        (Format::Protobuf, "edition = '2023';".into(), "editions are not supported"),
        (Format::Json, r#"{"pattern": "w)"}"#.into(), "cannot use the pattern `w)`"),
        (Format::Json, nested(r#"{"not":"#, "true", "}", 10_000), "recursion limit"),
        (
            Format::Json,
            r##"{"properties":{"a":{"anyOf":[{"$ref":"#/properties/a"}]}}}"##.into(),
            "cycle",
        ),
        (
            Format::Json,
            json!({"$ref": "#/$defs/0", "$defs": doubling}).to_string(),
            "too many subschemas",
        ),
        (Format::Json, r#"{"$ref":"file:///etc/passwd"}"#.into(), "never read"),
        (Format::Json, r#"{"$ref":"http://localhost:1/a.json"}"#.into(), "never read"),
        (Format::Json, r#"{"$schema":"file:///etc/passwd"}"#.into(), "unsupported scheme"),
        (
            Format::Json,
            json!({"allOf": vec![json!({"pattern": "(a{1000}){200}"}); 100]}).to_string(),
            "patterns are too large",
        ),
    ] {
        assert_error(parse(format, text), reason);
    }
    assert_error(
        ParsedSchema::parse(Format::Avro, "\"int\"", &vec![("a".into(), "\"int\"".into()); 201]),
        "more than 200 references",
    );
}

#[tokio::test]
async fn schemas_11_avro_data_cannot_claim_more_than_it_has() -> TestResult {
    let many = b"\xfe\xff\xff\xff\x0f";
    for (schema, data, reason) in [
        (
            json!({"type": "array", "items": "null"}).to_string(),
            &many[..],
            "more values than its size allows",
        ),
        (
            json!({"type": "array", "items": {"type": "array", "items": "null"}}).to_string(),
            &b"\x08\xe0\xd4\x03\0\xe0\xd4\x03\0\xe0\xd4\x03\0"[..],
            "more values",
        ),
        (doubling_records(None).to_string(), b"", "more values"),
        ("\"string\"".into(), many, "ends too early"),
        (
            json!({"type": "fixed", "name": "F", "size": 1u64 << 31}).to_string(),
            b"x",
            "ends too early",
        ),
        (LIST.into(), &[2; 100_000], "nested more than 100 levels"),
        (LIST.into(), b"\x02\x02", "field `next.next.next`: the data ends too early"),
        (LIST.into(), b"\x05", "no index -3"),
    ] {
        let schema = parse(Format::Avro, schema)?;
        assert_error(decode(&schema, data).await, reason);
        assert_error(schema.read_avro::<Value>(data, None), reason);
        assert_error(schema.read_avro::<Value>(data, Some(&schema)), reason);
    }
    Ok(())
}

#[tokio::test]
async fn schemas_11_long_names_cannot_fill_the_memory() -> TestResult {
    let items = json!({"type": "enum", "name": "E", "symbols": ["A".repeat(500)]});
    let schema = parse(Format::Avro, json!({"type": "array", "items": items}))?;
    assert_error(
        decode(&schema, &[&b"\xe0\xd4\x03"[..], &[0; 30_001]].concat()).await,
        "grows too much",
    );
    Ok(())
}

#[tokio::test]
async fn schemas_11_protobuf_data_has_a_limited_depth() -> TestResult {
    let text = "syntax = 'proto3'; import 'google/protobuf/any.proto'; message A { A a = 1; \
        google.protobuf.Any any = 2; }";
    let schema = parse(Format::Protobuf, text)?;
    let deep = |levels| (0..levels).fold(Vec::new(), |inner, _| length_delimited(0x0a, &inner));
    decode(&schema, &deep(99)).await?;
    assert_error(decode(&schema, &deep(2_000)).await, "nested more than 100 levels");
    let any = |inner: Vec<u8>, _| {
        length_delimited(
            0x12,
            &[length_delimited(0x0a, b"x/A"), length_delimited(0x12, &inner)].concat(),
        )
    };
    // At the limit, the rest is shown as bytes.
    assert_eq!(
        decode(&schema, &(0..2_000).fold(Vec::new(), any)).await?.matches("@type").count(),
        98
    );
    assert_error(decode(&schema, b"\x12\xff\xff\xff\x7f").await, "offset 7 of t-2: field `any`: ");
    assert_error(decode(&schema, b"\0\0\0\0\x01\xfe\xff\xff\x01").await, "message indexes");
    assert_error(decode(&schema, b"\0\0\0\0\x01\x02\x08").await, "no message with the indexes [4]");
    Ok(())
}

#[test]
fn schemas_11_validation_has_limited_time_and_depth() -> TestResult {
    let branch = json!({"items": {"$ref": "#"}, "minItems": 2});
    let doubling = parse(Format::Json, json!({"anyOf": [branch, branch]}))?;
    assert_error(encode(&doubling, &nested("[", "", "]", 40)), "too many steps");
    let names = Vec::from_iter((0..5_000).map(|number: u32| number.to_string()));
    let demanding = parse(Format::Json, json!({"items": {"required": names}}))?;
    assert_error(encode(&demanding, &json!(vec![json!({}); 8_000]).to_string()), "too many steps");
    let tree = parse(Format::Json, json!({"items": {"$ref": "#"}}))?;
    encode(&tree, &nested("[", "", "]", 64))?;
    assert_error(encode(&tree, &nested("[", "", "]", 120)), "nested too deeply");
    assert_error(encode(&tree, &nested("[", "", "]", 100_000)), "recursion limit");
    Ok(())
}
