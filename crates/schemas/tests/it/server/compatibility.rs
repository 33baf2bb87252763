//! The rules of compatibility. In the tables, each line has the writer, the reader, and `ok` or a
//! part of the reason.

use serde_json::{Value, json};

use super::{Rest, start};

const AVRO: &str = r#"
"int" | {"type": "long", "logicalType": "timestamp-millis"} | ok
"long" | "int" | the reader's int cannot read long
["null", "int"] | "int" | the reader's int cannot read null
["bytes", "int"] | ["null", "double", "string"] | ok
{"type": "map", "values": "long"} | ["null", {"type": "map", "values": "int"}] | at /*: the reader's int
{"type": "enum", "name": "E", "symbols": ["A", "B"]} | {"type": "enum", "name": "E", "symbols": ["A"]} | the symbol B
{"type": "enum", "name": "E", "symbols": ["B"]} | {"type": "enum", "name": "x.E", "symbols": ["A"], "default": "A"} | ok
{"type": "fixed", "name": "a.F", "size": 1} | {"type": "fixed", "name": "a.G", "aliases": ["F"], "size": 1} | ok
{"type": "fixed", "name": "a.F", "size": 1} | {"type": "fixed", "name": "b.G", "aliases": ["F"], "size": 1} | cannot read fixed a.F
{"type": "fixed", "name": "F", "size": 1} | {"type": "fixed", "name": "F", "size": 2} | expects 2 bytes
R[] | R[{"name": "a", "type": "int"}] | at /a: the reader's field has no default
R[] | R[{"name": "a", "type": "null", "default": null}] | ok
R[{"name": "a", "type": "int"}] | R[{"name": "b", "aliases": ["a"], "type": "int"}] | ok
R[{"name": "a", "aliases": ["b"], "type": "int"}] | R[{"name": "b", "type": "int"}] | no default
R[{"name": "a", "type": "int"}] | R[{"name": "b", "aliases": ["a"], "type": "int"}, {"name": "a", "type": "long"}] | ok
R[{"name": "a", "type": {"type": "enum", "name": "E", "aliases": ["R"], "symbols": ["A"]}}, {"name": "b", "type": ["null", "R"]}] | R[{"name": "b", "type": ["null", "R"]}] | ok
R[{"name": "n", "type": ["null", "R"]}] | R[{"name": "n", "type": ["R", "null", "int"]}] | ok
"#;

const PROTOBUF: &str = r#"
message M { optional int32 a = 1; optional float b = 2; } | message M { optional bool c = 1; optional string d = 3; } | ok
message M { optional int32 a = 1; } | message M { optional E a = 1; enum E { X = 0; } } message N {} | ok
message M { optional int32 a = 1; } | message M { optional sint32 a = 1; } | at /M/a: the reader's sint32 cannot read int32
message M { optional float a = 1; } | message M { optional double a = 1; } | cannot read float
message M { optional string a = 1; } | message M { repeated bytes a = 1; } | ok
message M { optional int32 a = 1; } | message M { repeated int32 a = 1; } | repeated in only one
package a; message M {} | package b; message M {} | package is `b`
message M { message N {} } | message M {} | at /M/N: the reader lacks this message
message M { optional M a = 1; } | message M { optional N a = 1; } message N {} | .N cannot read .M
message M {} | message M { required int32 a = 1; } | requires a field
message M { required int32 a = 1; } | message M {} | lacks this required field
message M { map<int32, M> a = 1; } | message M { map<int64, M> b = 1; } | ok
message M { map<int32, M> a = 1; } | message M { map<string, M> a = 1; } | string cannot read int32
message M { optional int32 a = 1; } | message M { oneof o { int32 a = 1; int32 b = 2; } } | ok
message M { oneof o { int32 a = 1; int32 b = 2; } } | message M { oneof o { int32 a = 1; } } | oneof o lacks
message M { oneof o { int32 a = 1; } optional int32 b = 2; } | message M { oneof o { int32 a = 1; int32 b = 2; } } | together
"#;

const JSON: &str = r##"
{"type": "integer", "exclusiveMinimum": 0} | {"type": ["number", "null"], "minimum": 1} | ok
{"maximum": 9223372036854775807} | {"maximum": 9223372036854775806} | at /: the reader's `maximum` is stricter
{"type": "number"} | {"type": "integer"} | allows the type number
{"multipleOf": 6} | {"multipleOf": 3} | ok
{"enum": ["ab", "ac"]} | {"type": "string", "pattern": "^a", "maxLength": 2} | ok
{"enum": ["a", "b"]} | {"const": "a"} | does not list the value "b"
{"pattern": "^(?!a)"} | {"pattern": "^(?!a)", "title": "b"} | ok
{"pattern": "^ab"} | {"pattern": "^a"} | undecidable
{"format": "email", "title": "a"} | {"format": "email", "title": "b"} | ok
{"$schema": "https://json-schema.org/draft/2020-12/schema", "format": "email"} | {"format": "email"} | undecidable
{"type": "integer"} | {"$schema": "http://json-schema.org/draft-04/schema#", "type": "integer"} | undecidable
{"type": "object"} | {"type": "object", "dependentRequired": {"a": ["b"]}} | undecidable
{"type": "array"} | {"type": "array", "prefixItems": [{"type": "string"}]} | undecidable
{"prefixItems": [{"type": "string"}]} | {"prefixItems": [{"type": "string"}], "title": "a"} | ok
{} | {"if": {"type": "string"}, "then": {"minLength": 1}} | undecidable
{"type": "object"} | {"properties": {"a": {"type": "string"}}} | `additionalProperties: false`
{"additionalProperties": false} | {"properties": {"a": {"type": "string"}}, "additionalProperties": false} | ok
{"properties": {"a": {}}, "additionalProperties": false} | {"additionalProperties": false} | at /a:
{"properties": {"a": {"type": "string"}}} | {"type": "object"} | allows the type null
{"type": "object"} | {"required": ["a"]} | at /a: the reader requires
{"patternProperties": {"^x": {"type": "integer"}}} | {"properties": {"xy": {"type": "number"}}} | ok
{"items": [{"type": "integer"}], "additionalItems": false} | {"items": {"type": "number"}, "maxItems": 1} | ok
{"items": {"items": {"type": "string"}}} | {"items": {"items": {"type": "null"}}} | at /*/*:
{"type": "integer"} | {"oneOf": [{"type": "integer"}, {"type": "number"}]} | undecidable
{"type": "object", "required": ["k"], "properties": {"k": {"enum": [1, 2]}}} | {"anyOf": [{"properties": {"k": {"const": 1}}}, {"properties": {"k": {"const": 2}}}]} | undecidable
{"type": "object", "required": ["k"], "properties": {"k": {"const": 1}}} | {"oneOf": [{"properties": {"k": {"const": 1}}}, {"properties": {"k": {"const": 2}}}]} | ok
{"type": "array", "items": {"$ref": "#"}} | {"type": ["array", "null"], "items": {"$ref": "#"}} | ok
{"items": {"$ref": "#/definitions/a"}, "definitions": {"a": {}}} | {"items": {"$ref": "#/definitions/a"}, "definitions": {"a": false}} | at /*:
{"$ref": "#/definitions/a", "type": "null", "definitions": {"a": {}}} | {"type": "null"} | allows the type boolean
{} | {"$ref": "#/definitions/a", "type": "null", "definitions": {"a": {}}} | allows the type boolean
"##;

/// Returns the reasons why `reader` cannot read `writer`, or `ok`.
async fn verdict(rest: &Rest, subject: &str, format: &str, reader: &str) -> String {
    let request = format!("POST /compatibility/subjects/{subject}/versions/1?verbose=true");
    let response = rest.send(&request, &json!({ "schemaType": format, "schema": reader })).await;
    let reasons = response["messages"].as_array().unwrap_or_else(|| panic!("{reader}: {response}"));
    assert_eq!(response["is_compatible"], reasons.is_empty());
    reasons.iter().filter_map(Value::as_str).next().unwrap_or("ok").to_owned()
}

#[tokio::test]
async fn schema_server_05_rules_of_each_format() {
    let (_cluster, rest) = start().await;
    let expand = |text: &str| match text.strip_prefix('R') {
        Some(fields) => format!(r#"{{"type": "record", "name": "R", "fields": {fields}}}"#),
        None => text.to_owned(),
    };
    for (format, table) in [("AVRO", AVRO), ("PROTOBUF", PROTOBUF), ("JSON", JSON)] {
        for (number, line) in table.trim().lines().enumerate() {
            let cells: Vec<_> = line.split(" | ").collect();
            let subject = format!("{format}{number}");
            let id = rest.register(&subject, format, &expand(cells[0])).await;
            let verdict = verdict(&rest, &subject, format, &expand(cells[1])).await;
            assert!(id.is_i64() && verdict.contains(cells[2]), "{line}: {id} {verdict}");
            assert_eq!(
                verdict.contains("undecidable"),
                cells[2] == "undecidable",
                "{line}: {verdict}"
            );
        }
    }
}

#[tokio::test]
async fn schema_server_05_level_selects_direction_and_versions() {
    let (_cluster, rest) = start().await;
    let levels = [
        "NONE",
        "BACKWARD",
        "FORWARD",
        "FULL",
        "BACKWARD_TRANSITIVE",
        "FORWARD_TRANSITIVE",
        "FULL_TRANSITIVE",
    ];
    // The new schema is always "long". The flags are for the levels above.
    let cases = [
        ("double int", "++-----"),
        ("int double", "+-+----"),
        ("int long", "+++++--"),
        ("double long", "++++-+-"),
    ];
    for (number, (history, expected)) in cases.into_iter().enumerate() {
        let subject = format!("s{number}");
        let mut verdicts = String::new();
        let config = format!("PUT /config/{subject}");
        rest.send(&config, &json!({ "compatibility": "NONE" })).await;
        for name in history.split(' ') {
            assert!(rest.register(&subject, "AVRO", &json!(name).to_string()).await.is_i64());
        }
        for level in levels {
            rest.send(&config, &json!({ "compatibility": level })).await;
            let check = format!("POST /compatibility/subjects/{subject}/versions");
            let is_compatible =
                rest.send(&check, &json!({ "schema": "\"long\"" })).await["is_compatible"] == true;
            verdicts.push(if is_compatible { '+' } else { '-' });
        }
        assert_eq!(verdicts, expected, "{history}");
    }
    assert_eq!(rest.register("s0", "JSON", "{}").await["error_code"], 409);
}

#[tokio::test]
async fn schema_server_05_change_within_a_reference_counts() {
    let (_cluster, rest) = start().await;
    let cases = [
        (
            "AVRO",
            "F",
            r#"{"type": "array", "items": "F"}"#,
            r#"{"type": "fixed", "name": "F", "size": @}"#,
            ["1", "2"],
        ),
        ("JSON", "f.json", r#"{"items": {"$ref": "f.json"}}"#, r#"{"minimum": @}"#, ["1", "2"]),
        (
            "PROTOBUF",
            "f.proto",
            r#"import "f.proto"; message M { optional F f = 1; }"#,
            "message F { optional @ a = 1; }",
            ["int32", "float"],
        ),
    ];
    for (format, name, outer, inner, changes) in cases {
        let mut codes = Vec::new();
        for change in changes {
            let subject = format!("{format}{change}");
            assert!(rest.register(&subject, format, &inner.replace('@', change)).await.is_i64());
            let references = [json!({ "name": name, "subject": subject, "version": -1 })];
            let body = json!({ "schemaType": format, "schema": outer, "references": references });
            codes.push(
                rest.send(&format!("POST /subjects/{format}/versions"), &body).await["error_code"]
                    .take(),
            );
        }
        assert_eq!(json!(codes), json!([null, 409]), "{format}");
    }
}

/// Random JSON, from few parts so that schemas and values often meet.
struct Dice(u64);

impl Dice {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) as usize % limit
    }

    fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())].clone()
    }

    fn value(&mut self, depth: usize) -> Value {
        match self.below(if depth == 0 { 1 } else { 3 }) {
            0 => self.pick(
                json!([null, true, 0, 1, 1.0, 2, 3, 1.5, -1, "", "a", "ab", "b"])
                    .as_array()
                    .unwrap(),
            ),
            1 => (0..self.below(4)).map(|_| self.value(depth - 1)).collect(),
            _ => (0..self.below(4))
                .map(|_| (self.pick(&["a", "b", "ab"]), self.value(depth - 1)))
                .collect(),
        }
    }

    fn schema(&mut self, depth: usize) -> Value {
        match self.below(12) {
            0 => json!(self.below(2) == 0),
            _ => (0..=self.below(3)).map(|_| self.keyword(depth)).collect(),
        }
    }

    /// The schema of a property or an item. Only that can be the whole schema again.
    fn part(&mut self, depth: usize) -> Value {
        if self.below(8) == 0 { json!({ "$ref": "#" }) } else { self.schema(depth - 1) }
    }

    fn keyword(&mut self, depth: usize) -> (&'static str, Value) {
        let types = ["null", "boolean", "integer", "number", "string", "array", "object", "object"];
        let limits = ["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"];
        let sizes =
            ["minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties"];
        let name = self.pick(&["a", "b"]);
        match self.below(if depth == 0 { 9 } else { 19 }) {
            0 | 1 => ("type", json!(self.pick(&types))),
            2 => (self.pick(&limits), self.pick(&[json!(1), json!(1.5), json!(2)])),
            3 => (self.pick(&sizes), json!(self.below(3))),
            4 => ("enum", json!([self.value(1), "ab "])),
            5 => ("const", self.value(0)),
            6 => ("required", json!([name])),
            7 => self.pick(&[
                ("pattern", json!(name)),
                ("uniqueItems", json!(true)),
                ("dependencies", json!({ name: ["ab"] })),
            ]),
            8 => (self.pick(&["additionalProperties", "additionalItems"]), json!(false)),
            9 | 10 => ("properties", json!({ name: self.part(depth) })),
            11 => ("patternProperties", json!({ name: self.part(depth) })),
            12 => (
                self.pick(&["items", "additionalProperties", "contains", "propertyNames"]),
                self.part(depth),
            ),
            13 => ("items", json!([self.part(depth)])),
            14 => (self.pick(&["not", "not", "if", "then"]), self.schema(depth - 1)),
            15 => ("dependencies", json!({ name: self.schema(depth - 1) })),
            _ => (
                self.pick(&["anyOf", "oneOf", "oneOf", "allOf"]),
                json!([self.schema(depth - 1), self.schema(depth - 1)]),
            ),
        }
    }

    fn change(&mut self, schema: &mut Value) {
        let Some(keywords) = schema.as_object_mut().filter(|keywords| !keywords.is_empty()) else {
            *schema = self.schema(1);
            return;
        };
        let keyword = self.pick(&keywords.keys().cloned().collect::<Vec<_>>());
        match (self.below(4), &*keyword, &mut keywords[&keyword]) {
            (1.., "anyOf" | "oneOf" | "allOf" | "items", Value::Array(parts)) => {
                self.change(&mut parts[0]);
            }
            (1.., "properties" | "patternProperties", Value::Object(parts)) => {
                parts.values_mut().for_each(|part| self.change(part));
            }
            (1.., "not" | "items" | "additionalProperties" | "contains" | "if", part) => {
                self.change(part);
            }
            (0 | 1, ..) => drop(keywords.remove(&keyword)),
            _ => keywords.extend([self.keyword(1)].map(|(name, value)| (name.to_owned(), value))),
        }
    }
}

/// A validator is the judge: no value may fit the writer and not the reader.
/// `MILENA_JSON_SCHEMAS=2000` makes a long run.
#[tokio::test]
async fn schema_server_06_accepted_change_loses_no_value() {
    let (_cluster, rest) = start().await;
    let count = std::env::var("MILENA_JSON_SCHEMAS").map_or(60, |count| count.parse().unwrap());
    let mut dice = Dice(1);
    let mut accepted = 0;
    let values: Vec<_> = (0..400).map(|_| dice.value(2)).collect();
    let fitting = |schema: &Value| -> Vec<bool> {
        let mut compiler = boon::Compiler::new();
        let mut schemas = boon::Schemas::new();
        compiler.set_default_draft(boon::Draft::V7);
        compiler.add_resource("urn:schema", schema.clone()).unwrap();
        let index = compiler.compile("urn:schema", &mut schemas).unwrap();
        values.iter().map(|value| schemas.validate(value, index).is_ok()).collect()
    };
    for number in 0..count {
        let writer = dice.schema(2);
        let subject = format!("s{number}");
        assert!(rest.register(&subject, "JSON", &writer.to_string()).await.is_i64(), "{writer}");
        let written = fitting(&writer);
        for _ in 0..5 {
            let mut reader = writer.clone();
            dice.change(&mut reader);
            if verdict(&rest, &subject, "JSON", &reader.to_string()).await == "ok" {
                let lost = fitting(&reader)
                    .iter()
                    .zip(&written)
                    .position(|(is_read, is_written)| is_written > is_read);
                assert_eq!(
                    lost.map(|index| &values[index]),
                    None,
                    "writer {writer}, reader {reader}"
                );
                accepted += 1;
            }
        }
    }
    assert!(accepted > count, "only {accepted} of {} changes were accepted", count * 5);
}
