//! A schema never changes the meaning of a record. `interop/schema-registry/compare.py` checks the
//! same rules on random schemas.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use milena::producer::Serializer;
use milena::{BoxError, Record};
use milena_schemas::dynamic::{JsonDecoder, JsonEncoder};
use milena_schemas::{AvroDeserializer, AvroSerializer, Format, Part, Schema, SchemaRegistry};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::support::{
    self, ScriptedRegistry, TestResult, assert_error, decode, encode, parse, record, with_id,
};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Paid {
    id: i32,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Event {
    Created { id: i32 },
    Paid(Paid),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum State {
    Unknown,
    Open,
}

fn event(name: &str) -> Value {
    json!({"type": "record", "name": name, "fields": [{"name": "id", "type": "int"}]})
}

fn states(symbols: &[&str]) -> Value {
    json!({"type": "enum", "name": "State", "symbols": symbols, "default": "Unknown"})
}

/// Returns a registry in which this is the schema 1, and the latest version of each subject.
fn registry_with(
    format: Format,
    text: &str,
    uses_latest: &str,
) -> Result<SchemaRegistry, BoxError> {
    let body =
        json!({"subject": "t-value", "version": 2, "id": 1, "schemaType": format, "schema": text});
    let url = ScriptedRegistry::start(move |_| support::json(200, &body)).url;
    Ok(SchemaRegistry::from_settings([
        ("schema.registry.url", &*url),
        ("use.latest.version", uses_latest),
    ])?)
}

fn serializer(own: &Value, latest: &Value) -> Result<AvroSerializer, BoxError> {
    let registry = registry_with(Format::Avro, &latest.to_string(), "true")?;
    Ok(AvroSerializer::new(&registry, Schema::new(Format::Avro, own.to_string()))?)
}

async fn write<T: Serialize + Sync>(
    serializer: &AvroSerializer,
    value: &T,
) -> Result<Vec<u8>, BoxError> {
    let written = serializer.serialize_record(Record::to("t"), Part::Value, value).await?;
    Ok(written.value.unwrap()[5..].to_vec())
}

fn read<T: DeserializeOwned>(writer: &Value, data: &[u8]) -> milena_schemas::Result<T> {
    parse(Format::Avro, writer)?.read_avro(data, None)
}

#[tokio::test]
async fn schemas_13_new_branch_does_not_turn_a_payment_into_a_failure() -> TestResult {
    let old = json!(["Created", "Paid"].map(event));
    let new = json!(["Created", "Failed", "Paid"].map(event));
    assert_eq!(write(&serializer(&old, &new)?, &Event::Paid(Paid { id: 1 })).await?, [4, 2]);
    Ok(())
}

/// Like a `Uuid`, an address asks the deserializer whether to expect text or bytes.
#[test]
fn schemas_03_type_with_two_forms_is_read_after_its_field_became_nullable() -> TestResult {
    let text = [&[18][..], b"127.0.0.1"].concat();
    let bytes = [127, 0, 0, 1];
    let fixed = json!({"type": "fixed", "name": "Ip", "size": 4});

    for (writer, data) in [
        (json!("string"), text.clone()),
        (json!(["null", "string"]), [&[2], &text[..]].concat()),
        (json!([fixed, "string"]), [&[2], &text[..]].concat()),
        (json!([fixed, "string"]), [&[0], &bytes[..]].concat()),
    ] {
        assert_eq!(read::<Ipv4Addr>(&writer, &data)?, Ipv4Addr::LOCALHOST, "{writer}");
    }
    Ok(())
}

#[test]
fn schemas_13_failure_is_not_read_as_a_payment() -> TestResult {
    #[derive(Debug, PartialEq, Deserialize)]
    enum PaidOrOther {
        Paid(Paid),
        #[serde(other)]
        Other,
    }
    let writer = json!(["Created", "Failed", "Paid"].map(event));
    assert_error(read::<Event>(&writer, &[2, 2]), "unknown variant `Failed`");
    assert_error(read::<Option<Paid>>(&writer, &[2, 2]), "Failed does not match");
    assert_eq!(read::<Option<Paid>>(&writer, &[4, 2])?, Some(Paid { id: 1 }));
    assert_eq!(read::<PaidOrOther>(&writer, &[2, 2])?, PaidOrOther::Other);
    Ok(())
}

#[tokio::test]
async fn schemas_13_each_branch_is_found_at_each_position() -> TestResult {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Any {
        Small(i32),
        Large(i64),
        Ratio(f32),
        Text(String),
        List(Vec<bool>),
        Table(BTreeMap<String, i32>),
        Paid(Paid),
        Refunded(Paid),
        Renamed { id: i32 },
        State(State),
        Ping,
    }
    let mut renamed = event("shop.NewName");
    renamed["aliases"] = json!(["Renamed"]);
    let mut cases: [(Value, Option<Any>, &[u8]); 12] = [
        (json!("null"), None, b""),
        (json!("int"), Some(Any::Small(1)), b"\x02"),
        (json!("long"), Some(Any::Large(1)), b"\x02"),
        (json!("float"), Some(Any::Ratio(0.0)), b"\0\0\0\0"),
        (json!("string"), Some(Any::Text("a".into())), b"\x02a"),
        (json!({"type": "array", "items": "boolean"}), Some(Any::List(vec![true])), b"\x02\x01\0"),
        (
            json!({"type": "map", "values": "int"}),
            Some(Any::Table([("a".into(), 1)].into())),
            b"\x02\x02a\x02\0",
        ),
        (event("shop.Paid"), Some(Any::Paid(Paid { id: 1 })), b"\x02"),
        (event("shop.Refunded"), Some(Any::Refunded(Paid { id: 1 })), b"\x02"),
        (renamed, Some(Any::Renamed { id: 1 }), b"\x02"),
        (states(&["Open", "Unknown"]), Some(Any::State(State::Open)), b"\0"),
        (json!({"type": "record", "name": "Ping", "fields": []}), Some(Any::Ping), b""),
    ];
    for _ in 0..cases.len() {
        let union = Value::from_iter(cases.iter().map(|case| case.0.clone()));
        let serializer = serializer(&union, &union)?;
        for (index, (_, value, data)) in cases.iter().enumerate() {
            let expected = [&[2 * index as u8], *data].concat();
            assert_eq!(write(&serializer, value).await?, expected, "{value:?}");
            assert_eq!(read::<Option<Any>>(&union, &expected)?, *value);
        }
        cases.rotate_left(1);
    }
    Ok(())
}

#[tokio::test]
async fn schemas_13_no_match_or_several_matches_are_errors() -> TestResult {
    #[derive(Debug, PartialEq, Deserialize)]
    enum Amount {
        Cents(i64),
        Points(i64),
    }
    let paid = Event::Paid(Paid { id: 1 });
    let twins = json!(["a.Paid", "b.Paid"].map(event));
    let others = json!(["Created", "Failed"].map(event));
    assert_error(write(&serializer(&others, &others)?, &paid).await, "variant Paid does not fit");
    assert_error(write(&serializer(&twins, &twins)?, &paid).await, "more than one match");
    assert_error(read::<Event>(&twins, &[2, 2]), "more than one match");
    assert_error(read::<Amount>(&json!(["long", "string"]), &[0, 2]), "more than one match");
    let writer = parse(Format::Avro, event("c.Paid"))?;
    let reader = parse(Format::Avro, twins)?;
    assert_error(writer.read_avro::<Value>(&[2], Some(&reader)), "more than one match");
    assert_error(encode(&reader, r#"{"id":1}"#), "fits both a.Paid and b.Paid");
    Ok(())
}

#[tokio::test]
async fn schemas_13_default_of_an_enum_replaces_a_missing_symbol() -> TestResult {
    let old = states(&["Unknown", "Open"]);
    let new = states(&["Closed", "Late", "Unknown"]);
    assert_eq!(write(&serializer(&old, &new)?, &State::Open).await?, [4]);
    assert_error(write(&serializer(&new, &new)?, &State::Open).await, "lacks `Open`");
    assert_eq!(read::<State>(&new, &[2])?, State::Unknown);
    Ok(())
}

#[tokio::test]
async fn schemas_13_fields_are_written_by_name_in_each_order() -> TestResult {
    #[derive(Serialize)]
    struct Row {
        a: i32,
        b: Vec<i32>,
        old: Option<Paid>,
    }
    let fields: [(Value, &[u8]); 4] = [
        (json!({"name": "a", "type": "long"}), &[2]),
        (json!({"name": "b", "type": {"type": "array", "items": "int"}}), &[2, 4, 0]),
        (json!({"name": "new", "aliases": ["old"], "type": ["null", event("Paid")]}), &[2, 6]),
        (json!({"name": "added", "type": "int", "default": 4}), &[8]),
    ];
    let row = Row { a: 1, b: vec![2], old: Some(Paid { id: 3 }) };
    let orders = (0..256).map(|number| [0, 2, 4, 6].map(|shift| number >> shift & 3));
    for order in orders.filter(|order| (0..4).all(|index| order.contains(&index))) {
        let schema =
            json!({"type": "record", "name": "Row", "fields": order.map(|index| &fields[index].0)});
        let serializer = serializer(&schema, &schema)?;
        let expected = order.map(|index| fields[index].1).concat();
        assert_eq!(write(&serializer, &row).await?, expected);
        assert_eq!(write(&serializer, &json!(row)).await?, expected);
        assert_error(
            write(&serializer, &json!({"a": 1, "b": [], "new": null, "old": null})).await,
            "two values",
        );
        assert_error(
            write(&serializer, &json!({"a": 1, "new": null})).await,
            "field `b`: it is missing",
        );
    }
    Ok(())
}

async fn write_with<T: Serialize + Sync>(schema: &Value, value: &T) -> Result<Vec<u8>, BoxError> {
    write(&serializer(schema, schema)?, value).await
}

/// Tries all unions of these branches as the program's schema, as the latest version, and as the
/// schema of a record.
#[tokio::test]
async fn schemas_13_event_has_the_branch_of_its_name_or_none() -> TestResult {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct OrderPaid {
        id: i32,
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Refunded(OrderPaid);
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Change {
        Paid(OrderPaid),
        Refunded(OrderPaid),
    }
    async fn check<T: Serialize + DeserializeOwned + PartialEq + Sync>(
        name: &str,
        value: T,
    ) -> TestResult {
        const NAMES: [&str; 4] = ["null", "Failed", "OrderPaid", "Refunded"];
        let union = |names: &[&str]| {
            Value::from_iter(
                names.iter().map(|name| if *name == "null" { json!(name) } else { event(name) }),
            )
        };
        for subset in 1..16 {
            let names = Vec::from_iter(
                (0..4).rev().filter(|bit| subset >> bit & 1 == 1).map(|bit| NAMES[bit]),
            );
            let expected =
                names.iter().position(|other| *other == name).map(|index| vec![2 * index as u8, 2]);
            for own in [&names[..], &NAMES] {
                let written = write(&serializer(&union(own), &union(&names))?, &value).await;
                assert_eq!(written.ok(), expected, "{name} from {own:?} to {names:?}");
            }
            for (index, branch) in names.iter().enumerate() {
                let is_read = read::<T>(&union(&names), &[2 * index as u8, 2])
                    .is_ok_and(|read| read == value);
                assert_eq!(is_read, *branch == name, "{branch} of {names:?} as {name}");
            }
        }
        Ok(())
    }
    check("Refunded", Change::Refunded(OrderPaid { id: 1 })).await?;
    check("OrderPaid", Change::Paid(OrderPaid { id: 1 })).await?;
    check("OrderPaid", Some(OrderPaid { id: 1 })).await?;
    let both = json!(["OrderPaid", "Refunded"].map(event));
    let refund = Refunded(OrderPaid { id: 1 });
    assert_error(read::<Refunded>(&both, &[0, 2]), "OrderPaid does not match");
    let mut longer = both;
    longer[1]["fields"] =
        json!([{"name": "id", "type": "int"}, {"name": "fee", "type": "int", "default": 0}]);
    assert_eq!(write_with(&longer, &refund).await?, [2, 2, 0]);
    assert_eq!(read::<Refunded>(&longer, &[2, 2, 0])?, refund);
    Ok(())
}

#[tokio::test]
async fn schemas_13_two_rust_values_never_get_the_same_bytes() -> TestResult {
    #[derive(Serialize)]
    enum Amount {
        Cents(i64),
        Points(i64),
        Null,
    }
    #[derive(Serialize)]
    enum Entry {
        Debit(Amount),
        Undo(Event),
    }
    let union = json!(["null", "long", event("Created")]);
    let amounts = serializer(&union, &union)?;
    assert_eq!(write(&amounts, &Amount::Cents(1)).await?, [2, 2]);
    assert_error(write(&amounts, &Amount::Points(1)).await, "Cents and Points both match");
    for entry in [
        Entry::Debit(Amount::Cents(1)),
        Entry::Debit(Amount::Null),
        Entry::Undo(Event::Created { id: 1 }),
    ] {
        assert_error(write(&amounts, &entry).await, "no union within a union");
    }
    assert_eq!(write(&amounts, &Some(Some(1))).await?, [2, 2]);
    assert_error(write(&amounts, &Some(None::<i64>)).await, "would be read as `None`");
    assert_error(write(&amounts, &Some(Amount::Null)).await, "would be read as `None`");
    Ok(())
}

#[tokio::test]
async fn schemas_13_latest_version_gets_the_whole_value_or_nothing() -> TestResult {
    let paid = json!({"id": 1});
    let decimal = json!({"type": "bytes", "logicalType": "decimal", "precision": 4});
    for (own, latest, value, reason) in [
        (event("Paid"), event("Failed"), &paid, "Failed cannot read"),
        (
            event("Paid"),
            json!({"type": "record", "name": "Paid", "fields": []}),
            &paid,
            "no such field",
        ),
        (json!("long"), json!("float"), &json!(16_777_217), "float cannot read"),
        (json!("long"), json!("double"), &json!(i64::MAX), "double cannot read"),
        (json!("string"), decimal, &json!("1"), "cannot read"),
        (json!("bytes"), json!("string"), &json!([255]), "not valid UTF-8"),
    ] {
        assert_error(write(&serializer(&own, &latest)?, value).await, reason);
    }
    assert_eq!(write(&serializer(&json!("long"), &json!("float"))?, &3).await?, 3f32.to_le_bytes());
    assert_eq!(write(&serializer(&json!("string"), &json!("bytes"))?, &"a").await?, b"a");
    assert_eq!(
        write(
            &serializer(
                &json!({"type": "array", "items": "int"}),
                &json!({"type": "array", "items": "long"})
            )?,
            &[1, 2]
        )
        .await?,
        [4, 2, 4, 0]
    );
    Ok(())
}

#[test]
fn schemas_13_branch_is_not_taken_for_its_namesake_in_another_namespace() -> TestResult {
    let writer = parse(Format::Avro, json!(["orders.Deleted", "users.Deleted"].map(event)))?;
    let reader = parse(Format::Avro, json!([event("users.Deleted")]))?;
    assert_error(
        writer.read_avro::<Value>(&[0, 2], Some(&reader)),
        "the writer has orders.Deleted",
    );
    assert_eq!(writer.read_avro::<Value>(&[2, 2], Some(&reader))?, json!({"id": 1}));
    Ok(())
}

#[test]
fn schemas_13_rust_type_without_a_name_does_not_guess_its_branch() -> TestResult {
    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(untagged)]
    enum Untagged {
        Paid(Paid),
    }
    #[derive(Debug, PartialEq, Deserialize)]
    struct Flat {
        #[serde(flatten)]
        paid: Paid,
    }
    let mut union = json!(["Failed", "Paid"].map(event));
    assert_error(read::<Untagged>(&union, &[0, 2]), "cannot tell it from Paid");
    assert_error(read::<Flat>(&union, &[0, 2]), "cannot tell it from Paid");
    assert_eq!(read::<Value>(&union, &[0, 2])?, json!({"id": 1}));
    union[0]["fields"][0]["name"] = json!("code");
    assert_error(read::<(i32,)>(&union, &[0, 2]), "cannot tell it from Paid");
    assert_eq!(read::<Untagged>(&union, &[2, 2])?, Untagged::Paid(Paid { id: 1 }));
    assert_eq!(read::<Flat>(&union, &[2, 2])?.paid, Paid { id: 1 });
    Ok(())
}

/// Serde buffers the field `event` in each of these types, so the decoder never learns that it is
/// read into a `Paid`.
#[test]
fn schemas_13_field_that_serde_buffers_does_not_guess_its_branch() -> TestResult {
    #[derive(Debug, PartialEq, Deserialize)]
    struct Payment {
        event: Paid,
    }
    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(untagged)]
    enum Untagged {
        Payment(Payment),
    }
    #[derive(Debug, PartialEq, Deserialize)]
    struct Flat {
        #[serde(flatten)]
        payment: Payment,
    }
    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(tag = "kind")]
    enum Internal {
        Payment(Payment),
    }
    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(tag = "kind", content = "event")]
    enum Adjacent {
        Payment(Paid),
    }
    let kind = json!({"type": "enum", "name": "Kind", "symbols": ["Payment"]});
    let fields = json!([
        {"name": "event", "type": (["Failed", "Paid"].map(event))},
        {"name": "kind", "type": kind},
    ]);
    let mut row = json!({"type": "record", "name": "Row", "fields": fields});
    let failed = &[0, 2, 0];
    let paid = &[2, 2, 0];
    assert_error(read::<Untagged>(&row, failed), "cannot tell it from Paid");
    assert_error(read::<Flat>(&row, failed), "cannot tell it from Paid");
    assert_error(read::<Internal>(&row, failed), "cannot tell it from Paid");
    assert_error(read::<Adjacent>(&row, failed), "cannot tell it from Paid");
    assert_eq!(read::<Value>(&row, failed)?, json!({"event": {"id": 1}, "kind": "Payment"}));

    // With different fields, the branches cannot be confused.
    row["fields"][0]["type"][0]["fields"][0]["name"] = json!("code");
    let payment = || Payment { event: Paid { id: 1 } };
    assert_eq!(read::<Untagged>(&row, paid)?, Untagged::Payment(payment()));
    assert_eq!(read::<Flat>(&row, paid)?.payment, payment());
    assert_eq!(read::<Internal>(&row, paid)?, Internal::Payment(payment()));
    assert_eq!(read::<Adjacent>(&row, paid)?, Adjacent::Payment(Paid { id: 1 }));
    Ok(())
}

#[test]
fn schemas_13_renamed_field_is_read_through_its_alias() -> TestResult {
    #[derive(Deserialize)]
    struct Row {
        old: Option<i32>,
    }
    let row = |fields: Value| json!({"type": "record", "name": "Row", "fields": fields});
    let renamed = json!({"name": "new", "aliases": ["old"], "type": "int"});
    assert_eq!(read::<Row>(&row(json!([renamed])), &[2])?.old, Some(1));
    assert_eq!(
        read::<Row>(&row(json!([{"name": "old", "type": "int"}, renamed])), &[4, 2])?.old,
        Some(2)
    );
    Ok(())
}

#[test]
fn schemas_13_bytes_of_a_decimal_are_not_read_as_its_text() {
    let decimal =
        json!(["null", {"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 2}]);
    assert_error(read::<String>(&decimal, b"\x02\x021"), "not a text");
}

#[test]
fn schemas_13_decimal_that_serde_buffers_is_read_as_bytes_or_refused() -> TestResult {
    #[derive(Debug, PartialEq, Deserialize)]
    struct Money<T> {
        amount: T,
    }
    #[derive(Debug, PartialEq, Deserialize)]
    struct Flat<T> {
        #[serde(flatten)]
        rest: T,
    }
    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(untagged)]
    enum Untagged<T> {
        Amount(T),
    }

    // The only byte of 0.49 is also the text "1".
    let bytes = json!({"type": "bytes", "logicalType": "decimal", "precision": 2, "scale": 2});
    let mut fixed = json!({"type": "fixed", "name": "F", "size": 1, "logicalType": "decimal"});
    fixed["precision"] = json!(2);
    for (decimal, data) in [(bytes, &b"\x021"[..]), (fixed, b"1")] {
        let fields = json!([{"name": "amount", "type": decimal}]);
        let row = json!({"type": "record", "name": "Row", "fields": fields});
        let money = read::<Flat<Option<Money<Vec<u8>>>>>(&row, data)?.rest;
        assert_eq!(money, Some(Money { amount: vec![49] }));
        let money = read::<Untagged<Money<[u8; 1]>>>(&row, data)?;
        assert_eq!(money, Untagged::Amount(Money { amount: [49] }));

        assert_error(read::<Flat<Money<String>>>(&row, data), "expected a string");
        assert_error(read::<Untagged<String>>(&decimal, data), "did not match any variant");
        assert_error(read::<Flat<Option<Money<String>>>>(&row, data), "has a decimal");
        assert_error(read::<Flat<Option<Money<f64>>>>(&row, data), "has a decimal");
        assert_error(read::<Flat<Option<Money<[u8; 4]>>>>(&row, data), "has a decimal");

        // A program that does not know the field still reads the record.
        read::<Flat<()>>(&row, data)?;
    }
    Ok(())
}

#[tokio::test]
async fn schemas_13_rust_arrays_are_written_as_they_are_read() -> TestResult {
    for (schema, data) in [
        (json!({"type": "array", "items": "int"}), &[2, 4, 2, 4, 0][..]),
        (json!({"type": "fixed", "name": "F", "size": 2}), &[2, 1, 2]),
        (json!("bytes"), &[2, 4, 1, 2]),
    ] {
        let schema = json!(["null", schema]);
        assert_eq!(read::<[u8; 2]>(&schema, data)?, [1, 2]);
        assert_eq!(write_with(&schema, &Some([1u8, 2])).await?, data);
        assert_eq!(write_with(&schema, &Some(vec![1u8, 2])).await?, data);
    }
    assert_error(
        write_with(&json!({"type": "fixed", "name": "F", "size": 2}), &[1u8]).await,
        "1 bytes",
    );
    assert_error(write_with(&json!("bytes"), &[256]).await, "does not fit");
    assert_error(write_with(&event("Paid"), &vec![1]).await, "does not fit");
    assert_eq!(write_with(&json!(["null", event("Paid")]), &Some((1,))).await?, [2, 2]);
    Ok(())
}

/// The values are chosen so that their JSON looks like that of other branches.
#[tokio::test]
async fn schemas_14_each_pair_of_branches_keeps_its_values() -> TestResult {
    let one_field = |name, field| {
        json!({
            "type": "record",
            "name": name,
            "fields": [{"name": field, "type": "string"}],
        })
    };
    let branches: [(Value, &[&[u8]]); 16] = [
        (json!("null"), &[b""]),
        (json!("int"), &[b"\x0e"]),
        (json!("long"), &[b"\x0e", b"\x80\x80\x80\x80\x20"]),
        (
            json!("float"),
            &[&7f32.to_le_bytes(), &f32::NAN.to_le_bytes(), &7.038_531e-26_f32.to_le_bytes()],
        ),
        (json!("double"), &[&7f64.to_le_bytes(), &f64::NAN.to_le_bytes(), &(-0f64).to_le_bytes()]),
        (json!("string"), &[b"\x06007", b"\x06NaN", b"\x08AAAA", b"\x141970-01-01"]),
        (json!("bytes"), &[b"\x06\0\0\0", b"\x06\xd7\x6d\xf8"]),
        (json!({"type": "fixed", "name": "F", "size": 3}), &[b"\0\0\0"]),
        (
            json!({
                "type": "fixed",
                "name": "D",
                "size": 2,
                "logicalType": "decimal",
                "precision": 4,
            }),
            &[b"\x04\xd2"],
        ),
        (
            json!({"type": "bytes", "logicalType": "big-decimal"}),
            &[b"\x06\x02\x07\0", b"\x06\x02\x07\x05"],
        ),
        (json!({"type": "int", "logicalType": "date"}), &[b"\0", b"\xfe\xff\xff\xff\x0f"]),
        (json!({"type": "enum", "name": "E", "symbols": ["AAAA", "NaN"]}), &[b"\0", b"\x02"]),
        (json!({"type": "enum", "name": "G", "symbols": ["AAAA"]}), &[b"\0"]),
        (
            json!({"type": "map", "values": "string"}),
            &[b"\0", b"\x02\x0cstring\x02v\0", b"\x02\x02E\x06NaN\0"],
        ),
        (one_field("R", "string"), &[b"\x02v"]),
        (one_field("S", "E"), &[b"\x06NaN"]),
    ];
    let name = |branch: &Value| branch.get("name").or(branch.get("type")).unwrap_or(branch).clone();
    for (branch, values) in &branches {
        for (other, _) in branches.iter().filter(|(other, _)| name(other) != name(branch)) {
            for (index, union) in [(0, json!([branch, other])), (2, json!([other, branch]))] {
                let schema = parse(Format::Avro, &union)?;
                for data in values.iter().map(|value| [&[index], *value].concat()) {
                    let printed = decode(&schema, &data).await?;
                    assert_eq!(encode(&schema, &printed)?, data, "{printed} in {union}");
                }
            }
        }
    }
    Ok(())
}

async fn assert_round_trips(format: Format, schema: &str, cases: &[(&[u8], &str)]) -> TestResult {
    let schema = parse(format, schema)?;
    for (data, json) in cases {
        assert_eq!(decode(&schema, data).await?, *json);
        assert_eq!(encode(&schema, json)?, *data, "{json}");
    }
    Ok(())
}

#[tokio::test]
async fn schemas_14_branch_is_named_only_where_it_is_ambiguous() -> TestResult {
    let decimal = json!({"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 2});
    let union =
        json!(["null", "string", {"type": "map", "values": "string"}, decimal, "int", "long"]);
    let cases: [(&[u8], &str); 6] = [
        (b"\x04\x02\x0cstring\x02v\0", r#"{"map":{"string":"v"}}"#),
        (b"\x04\x02\x02k\x02v\0", r#"{"k":"v"}"#),
        (b"\x02\x06007", r#""007""#),
        (b"\x06\x02\x07", r#"{"bytes":"0.07"}"#),
        (b"\x0a\x0a", r#"{"long":5}"#),
        (b"\x0a\x80\x80\x80\x80\x20", "4294967296"),
    ];
    assert_round_trips(Format::Avro, &union.to_string(), &cases).await
}

#[tokio::test]
async fn schemas_14_protobuf_message_is_kept() -> TestResult {
    let text = "message Paid { optional int32 n = 1; } message Refunded { optional int32 n = 1; }";
    let registry = registry_with(Format::Protobuf, text, "false")?;
    for data in [&[0, 8, 5][..], &[2, 2, 8, 5], &[2, 2]].map(|data| with_id(1, data)) {
        let mut printed = Vec::new();
        let mut written = Vec::new();
        JsonDecoder::new(&registry).decode(&record(&data), Part::Value, &mut printed).await?;
        JsonEncoder::for_id(&registry, 1, None).await?.encode(&printed, &mut written)?;
        assert_eq!(written, data);
    }
    let payments = JsonEncoder::for_id(&registry, 1, Some("Paid")).await?;
    let refund = r#"{"@type":"Refunded"}"#;
    assert_error(payments.encode(refund.as_bytes(), &mut Vec::new()), "`Refunded`, not `Paid`");
    assert_error(encode(payments.schema(), refund), "`Refunded`, not `Paid`");
    Ok(())
}

#[tokio::test]
async fn schemas_14_first_message_does_not_become_that_of_another_version() -> TestResult {
    let [paid, refunded] =
        ["Paid", "Refunded"].map(|name| format!("message {name} {{ optional int32 n = 1; }}"));
    let target = registry_with(Format::Protobuf, &format!("{refunded} {paid}"), "false")?;
    let encoder = JsonEncoder::for_id(&target, 1, None).await?;
    let mut written = Vec::new();
    let print = async |other: &str| {
        decode(&parse(Format::Protobuf, format!("{paid} {other}"))?, &with_id(1, &[0, 8, 5])).await
    };
    encoder.encode(print(&refunded).await?.as_bytes(), &mut written)?;
    assert_eq!(written, with_id(1, &[2, 2, 8, 5]));
    let short = print("message Item { optional int32 price = 1; }").await?;
    assert_eq!(short, r#"{"n":5}"#);
    assert_error(encoder.encode(short.as_bytes(), &mut written), "fits both `Refunded` and `Paid`");
    Ok(encoder.encode(encoder.example().as_bytes(), &mut written)?)
}

/// Python writes decimals with more digits than their precision, which the encoder refuses.
#[tokio::test]
async fn schemas_14_refused_value_of_a_named_branch_does_not_become_a_map() -> TestResult {
    let decimal = json!({"type": "bytes", "logicalType": "decimal", "precision": 1});
    let schema = parse(Format::Avro, json!([decimal, {"type": "map", "values": "string"}]))?;
    assert_error(encode(&schema, &decode(&schema, b"\0\x02\x63").await?), "at most 1 digits");
    Ok(())
}

#[tokio::test]
async fn schemas_14_each_key_of_a_map_is_kept() -> TestResult {
    let avro = parse(Format::Avro, json!(["int", "string", {"type": "map", "values": "string"}]))?;
    let protobuf = parse(Format::Protobuf, "message A { map<string, string> m = 1; }")?;
    for key in
        [&b"$serde_json::private::RawValue"[..], b"\xff", b"@bytes", b"@bytes:/w==", b"@bytes:?"]
    {
        let length = key.len() as u8;
        for (schema, data) in [
            (&avro, [&[4, 2, 2 * length], key, b"\x081234\0"].concat()),
            (&protobuf, [&[10, length + 5, 10, length], key, b"\x12\x011"].concat()),
        ] {
            assert_eq!(encode(schema, &decode(schema, &data).await?)?, data);
        }
    }
    Ok(())
}

#[tokio::test]
async fn schemas_15_odd_avro_field_hides_nothing_and_is_kept() -> TestResult {
    let odd = json!(["string", {"type": "bytes", "logicalType": "big-decimal"}]);
    let fields = json!([
        {"name": "s", "type": "string"},
        {"name": "u", "type": odd},
        {"name": "id", "type": "int"},
    ]);
    let schema = json!({"type": "record", "name": "Paid", "fields": fields});
    let cases: [(&[u8], &str); 2] = [
        (
            b"\x02\xff\0\x02\xff\x02",
            r#"{"s":{"@bytes":"/w=="},"u":{"string":{"@bytes":"/w=="}},"id":1}"#,
        ),
        (b"\x02a\x02\x02\xff\x02", r#"{"s":"a","u":{"bytes":{"@bytes":"/w=="}},"id":1}"#),
    ];
    assert_eq!(read::<Paid>(&schema, cases[0].0)?, Paid { id: 1 });
    assert_round_trips(Format::Avro, &schema.to_string(), &cases).await
}

#[test]
fn schemas_15_each_price_is_a_multiple_of_a_cent() -> TestResult {
    let price =
        json!({"oneOf": [{"type": "null"}, {"type": "number", "multipleOf": 0.01, "maximum": 20}]});
    let schema = parse(
        Format::Json,
        json!({"items": {"$ref": "#/$defs/price"}, "$defs": {"price": price}}),
    )?;
    for mills in 19_000..21_000 {
        let json = format!("[-0.07,{}.{:03}]", mills / 1_000, mills % 1_000);
        assert_eq!(encode(&schema, &json).is_ok(), mills % 10 == 0 && mills <= 20_000, "{json}");
    }
    assert_error(encode(&schema, "[19.99,0.001]"), "field `[1]`");
    Ok(())
}

#[tokio::test]
async fn schemas_14_protobuf_floats_keep_their_bits() -> TestResult {
    let cases: [(&[u8], &str); 2] =
        [(b"\x0d\0\0\0\x80", r#"{"f":-0.0}"#), (b"\x0d\xff\xff\x7f\x7f", r#"{"f":3.4028235e+38}"#)];
    assert_round_trips(Format::Protobuf, "syntax = 'proto3'; message A { float f = 1; }", &cases)
        .await
}

#[test]
fn schemas_14_protobuf_integers_are_never_rounded() -> TestResult {
    let schema =
        parse(Format::Protobuf, "syntax = 'proto3'; message A { int64 i = 1; uint64 u = 2; }")?;
    for json in [
        r#"{"i":-9223372036854775809}"#,
        r#"{"u":18446744073709551616}"#,
        r#"{"i":9007199254740993.0}"#,
    ] {
        assert_error(encode(&schema, json), "int64, found");
    }
    assert_eq!(encode(&schema, r#"{"i":1e2,"u":"3"}"#)?, [8, 100, 16, 3]);
    Ok(())
}

#[tokio::test]
async fn schemas_15_odd_protobuf_field_hides_nothing_and_is_kept() -> TestResult {
    let schema = "import 'google/protobuf/timestamp.proto'; import 'google/protobuf/any.proto'; import 'google/protobuf/struct.proto';
        message A { optional int32 n = 1; optional google.protobuf.Timestamp at = 2; optional google.protobuf.Any any = 3;
                    optional google.protobuf.Value v = 4; optional string s = 5; }";
    let cases: [(&[u8], &str); 7] = [
        (
            b"\x08\x01\x12\x07\x08\x80\x80\x80\x80\x80\x20",
            r#"{"n":1,"at":{"seconds":1099511627776,"nanos":0}}"#,
        ),
        (b"\x1a\x08\x0a\x03x/B\x12\x01\x01", r#"{"any":{"type_url":"x/B","value":"AQ=="}}"#),
        (b"\x1a\x09\x0a\x03x/A\x12\x02\x08\x01", r#"{"any":{"@type":"x/A","n":1}}"#),
        (b"\x22\0", r#"{"v":{"@bytes":""}}"#),
        (b"\x22\x02\x08\0", r#"{"v":null}"#),
        (b"\x2a\x01\xff", r#"{"s":{"@bytes":"/w=="}}"#),
        (b"\x08\x01\x28\x01", r#"{"n":1,"@unknown":"KAE="}"#),
    ];
    assert_round_trips(Format::Protobuf, schema, &cases).await
}

#[tokio::test]
async fn schemas_15_last_day_of_the_calendar_is_text() -> TestResult {
    for (base, name, number, text) in [
        ("int", "date", "2932896", r#""9999-12-31""#),
        ("long", "timestamp-millis", "253402300799999", r#""9999-12-31T23:59:59.999Z""#),
        ("long", "local-timestamp-micros", "253402300799999999", r#""9999-12-31T23:59:59.999999""#),
    ] {
        let schema = json!({"type": base, "logicalType": name}).to_string();
        let data = encode(&parse(Format::Avro, &schema)?, number)?;
        assert_round_trips(Format::Avro, &schema, &[(&data, text)]).await?;
    }
    Ok(())
}

#[tokio::test]
async fn schemas_15_unusual_names_are_read_but_not_registered() -> TestResult {
    for (namespace, field) in [("my-db.public.t", "size"), ("db", "größe")] {
        let fields = json!([{"name": field, "type": "int"}]);
        let text =
            json!({"type": "record", "name": "Value", "namespace": namespace, "fields": fields})
                .to_string();
        let registry = registry_with(Format::Avro, &text, "false")?;
        let value = json!({field: 1});
        assert_eq!(
            AvroDeserializer::new(&registry).value::<Value>(&record(&with_id(1, &[2]))).await?,
            value
        );
        let serializer = AvroSerializer::new(&registry, Schema::new(Format::Avro, text))?;
        assert_error(write(&serializer, &value).await, "invalid name");
    }
    Ok(())
}

#[tokio::test]
async fn schemas_15_spellings_that_java_accepts_are_read() -> TestResult {
    let schema = r#"/* A licence. */ {"type": "error", "name": "E", "doc": 1, "fields": [ // A comment.
        {"name": "a", "type": "Later", "doc": "\"// no comment"},
        {"name": "b", "type": {"type": "enum", "name": "Later", "symbols": ["x y"], "logicalType": 1}}]}"#;
    assert_round_trips(Format::Avro, schema, &[(b"\0\0", r#"{"a":"x y","b":"x y"}"#)]).await
}

#[tokio::test]
async fn schemas_09_protobuf_option_packed_decides_the_bytes() -> TestResult {
    let schema = "syntax = 'proto3'; message A { repeated int32 a = 1; repeated int32 b = 2 \
        [packed = false]; }";
    assert_round_trips(
        Format::Protobuf,
        schema,
        &[(b"\x0a\x01\x07\x10\x07", r#"{"a":[7],"b":[7]}"#)],
    )
    .await
}

/// Tries all pairs of types that have the same encoding, with a reader's schema and with a latest
/// version. Java is no reference here, because it ignores logical types in a resolution. Instead, a
/// conversion is right if both types print the same data alike.
#[tokio::test]
async fn schemas_03_no_conversion_changes_what_a_value_means() -> TestResult {
    let logical = |base, name| json!({"type": base, "logicalType": name});
    let decimal = |precision, scale| {
        json!({
            "type": "bytes",
            "logicalType": "decimal",
            "precision": precision,
            "scale": scale,
        })
    };
    let texts = [json!("string"), logical("string", "uuid")];
    let bytes = [
        json!("bytes"),
        decimal(8, 0),
        decimal(8, 2),
        decimal(9, 2),
        logical("bytes", "big-decimal"),
    ];
    let ints = [json!("int"), logical("int", "date"), logical("int", "time-millis")];
    let longs = ["time-micros", "timestamp-millis", "timestamp-micros", "local-timestamp-millis"];
    let longs = longs.map(|name| logical("long", name));
    let strings = [&texts[..], &bytes].concat();
    let numbers = [&ints[..], &longs, &[json!("long")]].concat();
    let base = |kind: &Value| kind.get("type").unwrap_or(kind).clone();
    // A plain number or plain bytes claim no meaning.
    let is_plain = |kind: &Value| kind.is_string() && kind != "string";
    for (types, data) in [(strings, &b"\0\x06\x021\x02"[..]), (numbers, b"\0\x0e")] {
        for (from, to) in types.iter().flat_map(|from| types.iter().map(move |to| (from, to))) {
            let own = json!([from, "null"]);
            let other = json!([to, "null"]);
            let writer = parse(Format::Avro, &own)?;
            let reader = parse(Format::Avro, &other)?;
            let is_same = decode(&writer, data).await? == decode(&reader, data).await?;
            let is_narrowed = base(from) == "long" && base(to) == "int";
            let expected = (is_same || is_plain(from) || is_plain(to)) && !is_narrowed;
            let is_read = writer.read_avro::<IgnoredAny>(data, Some(&reader)).is_ok();
            assert_eq!(is_read, expected, "reading {from} as {to}");
            let value = match base(from).as_str() {
                Some("bytes") => json!(data[2..]),
                _ => read(&own, data)?,
            };
            let written = write(&serializer(&own, &other)?, &Some(value)).await;
            assert_eq!(written.ok().as_deref(), expected.then_some(data), "writing {from} as {to}");
        }
    }
    Ok(())
}

/// Lets serde skip each value of a field, with each default, in plain and nullable types, and in a
/// plain and a flattened struct.
#[tokio::test]
async fn schemas_13_skipped_field_is_never_read_as_another_value() -> TestResult {
    #[derive(Serialize)]
    struct Row {
        #[serde(skip_serializing_if = "always")]
        field: Value,
    }
    #[derive(Serialize)]
    struct Flattened<'a> {
        #[serde(flatten)]
        row: &'a Row,
    }
    fn always(_: &Value) -> bool {
        true
    }
    for (kind, values) in [
        (json!("int"), [json!(10), json!(0)]),
        (json!("boolean"), [json!(true), json!(false)]),
        (json!("string"), [json!("a"), json!("")]),
        (json!({"type": "array", "items": "int"}), [json!([1]), json!([])]),
        (json!({"type": "map", "values": "int"}), [json!({"a": 1}), json!({})]),
    ] {
        let mut fields = vec![(json!(["null", kind]), &Value::Null)];
        for kind in [json!([kind, "null"]), kind] {
            fields.extend(values.iter().map(|default| (kind.clone(), default)));
        }
        for (kind, default) in fields {
            let field = json!({"name": "field", "type": kind, "default": default});
            let schema = json!({"type": "record", "name": "Row", "fields": [field]});
            let serializer = serializer(&schema, &schema)?;
            for value in [&Value::Null, &values[0], &values[1]] {
                let row = &Row { field: value.clone() };
                for written in
                    [write(&serializer, row).await, write(&serializer, &Flattened { row }).await]
                {
                    if written.is_err() && !default.is_null() {
                        assert_error(written, "`skip_serializing_if`");
                        continue;
                    }
                    // A null only says that the value is absent, as a missing member does in JSON.
                    let read = &read::<Value>(&schema, &written?)?["field"];
                    assert!(
                        read == value || read.is_null(),
                        "{value} is read as {read} with {field}"
                    );
                }
            }
        }
    }
    Ok(())
}
