//! Endpoints, ids and faults.

use std::time::{Duration, Instant};

use milena_broker::EmbeddedCluster;
use milena_schemas::server::ClusterExt as _;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::start;

/// Each line has a request, and after `=>` its response, some fields of that, or its error code.
const CONVERSATION: &str = r#"
GET /associations/resources/-/orders => 404
GET /subjects//versions => 404
GET /subjects/a%2Fb/versions => 40401
POST /subjects/a%2Fb/versions?normalize=False {"schema": "\"int\"", "references": null, "new": 1} => {"id": 1, "version": 1}
POST /subjects/a%2Fb/versions {"schema": "\"long\"", "metadata": {"properties": {"major": "2"}}} => {"id": 2}
POST /subjects/a%2Fb/versions {"schema": "\"long\"", "ruleSet": {"domainRules": []}} => {"id": 3}
POST /subjects/a%2Fb/versions {"schema": "\"what\""} => 42201
POST /subjects/a%2Fb/versions {"schema": "\"int\"", "schemaType": "XML"} => 422
POST /subjects/a%2Fb/versions {"schema": "\"double\"", "id": 9} => 42205
POST /subjects/a%2Fb {"schema": "\"float\""} => 40403
GET /subjects?limit=-1 => ["a/b"]
GET /subjects/a%2Fb/versions?offset=1&limit=1 => [2]
GET /subjects/a%2Fb/versions/0 => 42202
GET /subjects/a%2Fb/versions/4 => 40402
GET /subjects/a%2Fb/metadata?key=major&value=2 => {"version": 2, "metadata": {"properties": {"major": "2"}}}
GET /schemas/ids/3 => {"ruleSet": {"domainRules": []}}
DELETE /subjects/a%2Fb/versions/3?permanent=true => 40407
DELETE /subjects/a%2Fb/versions/latest => 3
DELETE /subjects/a%2Fb/versions/3 => 40406
GET /subjects/a%2Fb/versions/latest => {"version": 2}
GET /subjects/a%2Fb/versions?deleted=True => [1, 2, 3]
GET /schemas/ids/3/schema => "long"
DELETE /subjects/a%2Fb/versions/3?permanent=true => 3
GET /schemas/ids/3 => 40403
PUT /config {"compatibility": "SOME"} => 42203
PUT /config {"compatibilityGroup": "major"} => 422
PUT /config/a%2Fb {"compatibility": "none"} => {"compatibility": "NONE"}
GET /config/a%2Fb => {"compatibilityLevel": "NONE"}
PUT /mode {"mode": "IMPORT"} => 42205
PUT /mode {"mode": "SOME"} => 42204
PUT /mode {"mode": "READONLY"} => {"mode": "READONLY"}
GET /mode/a%2Fb => 40409
POST /subjects/a%2Fb/versions {"schema": "\"int\""} => {"id": 1}
POST /subjects/a%2Fb/versions {"schema": "\"string\""} => 42205
DELETE /subjects/a%2Fb => 42205
PUT /mode/old {"mode": "IMPORT"} => {"mode": "IMPORT"}
POST /subjects/old/versions {"schema": "\"string\"", "id": 1} => 42205
POST /subjects/old/versions {"schema": "\"string\"", "id": 2147483647, "version": 5} => {"version": 5}
PUT /mode {"mode": "READWRITE"} => {"mode": "READWRITE"}
POST /subjects/new/versions {"schema": "\"bytes\""} => 42205
DELETE /subjects/a%2Fb?permanent=true => 40405
DELETE /subjects/a%2Fb => [1, 2]
DELETE /subjects/a%2Fb => 40404
GET /config/a%2Fb => 40408
POST /subjects/a%2Fb/versions {"schema": "\"int\""} => {"id": 1, "version": 3}
"#;

#[tokio::test]
async fn schema_server_01_responses_and_error_codes() {
    let (_cluster, rest) = start().await;
    for line in CONVERSATION.trim().lines() {
        let (request, expected) = line.split_once(" => ").unwrap();
        let (request, body) = request.split_at(request.find(" {").unwrap_or(request.len()));
        let response = rest.raw(request, "", body).await;
        let expected = expected.parse::<Value>().unwrap();
        let is_expected = match expected.as_object() {
            Some(fields) => fields.iter().all(|(name, value)| response[name] == *value),
            None => *response.get("error_code").unwrap_or(&response) == expected,
        };
        assert!(is_expected, "{line}: {response}");
    }
}

#[tokio::test]
async fn schema_server_02_spellings_of_avro_have_one_id() {
    let (_cluster, rest) = start().await;
    let first = r#"{"type": "record", "name": "a.R", "doc": "x \" y", "fields": [{"name": "f", "type": ["int", "a.R"]}]}"#;
    let second = r#"{"fields": [{"type": [{"type": "int"}, "R"], "name": "f"}],
                     "namespace": "a", "name": "R", "doc": "x \" y", "type": "record"}"#;
    assert_eq!(rest.register("one", "AVRO", first).await, 1);
    assert_eq!(rest.register("two", "AVRO", second).await, 1);
    assert_eq!(rest.register("two", "AVRO", &second.replace("x ", "x")).await, 2);
    let stored = rest.get("/schemas/ids/1").await;
    assert_eq!(stored["schema"], first.replace(", ", ",").replace(": ", ":"));
    assert_eq!(
        rest.get(&format!("/schemas/guids/{}", stored["guid"].as_str().unwrap())).await,
        stored
    );
}

/// Each comment is tried between each two tokens. Clients in other languages need plain JSON.
#[tokio::test]
async fn schema_server_10_avro_is_stored_without_its_comments() {
    let (_cluster, rest) = start().await;
    let comments =
        ["// a \"b\n", "// a\r\n", "// a\r", "/* a \" // \\*/", "/** é\n */", "/*/ */", "// /*\n"];
    for (index, comment) in comments.iter().enumerate() {
        let size = (index + 1).to_string();
        let tokens = format!(
            r#"{{ "type" : "fixed" , "name" : "F" , "doc" : "\"//a/*b*/\\" , "size" : {size} }}"#
        );
        let subject = format!("s{size}");
        let plain = tokens.replace(' ', "");
        let commented = format!(" {tokens} ").replace(' ', comment);
        assert_eq!(rest.register(&subject, "AVRO", &commented).await, index + 1, "{commented}");
        assert_eq!(rest.get(&format!("/schemas/ids/{size}")).await["schema"], plain);
        assert_eq!(rest.register(&subject, "AVRO", &plain).await, index + 1);
    }
}

#[tokio::test]
async fn schema_server_10_json_schema_with_a_comment_is_refused() {
    let (_cluster, rest) = start().await;
    for text in ["// a\n{}", "{ /* a */ }", "{} // a"] {
        assert_eq!(rest.register("s", "JSON", text).await["error_code"], 42201, "{text}");
    }
}

/// Both files are as the printer writes them.
const PROTO2: &str = r#"syntax = "proto2";
package shop.v1;

import public "google/protobuf/descriptor.proto";

option (.shop.v1.rule) = { limit: -1.5, tags: ["a", "b"], size: LARGE, labels: [{ key: "k", value: 1 }, { key: "l", value: 2 }] };
option java_package = "a\"b";

extend .google.protobuf.FileOptions {
  optional .shop.v1.Rule rule = 50000;
}
message Rule {
  option deprecated = true;
  reserved 20;
  reserved 22 to 24;
  reserved "old";
  extensions 100 to 536870911;
  optional double limit = 1 [default = inf];
  repeated string tags = 2;
  optional .shop.v1.Size size = 3 [default = LARGE, json_name = "SIZE"];
  message First {
    required bytes raw = 1 [default = "\000\"x"];
    optional string text = 2 [default = "a\nb"];
  }
  map<string, int32> labels = 4;
  repeated group Item = 5 {
    repeated sint64 codes = 1 [packed = true];
  }
  message Last {
  }
}
enum Size {
  option allow_alias = true;
  reserved -5 to -2;
  SMALL = 3;
  LARGE = -1 [deprecated = true];
  LITTLE = 3;
}
service Shop {
  rpc Watch(.shop.v1.Rule) returns (stream .shop.v1.Rule) {
    option idempotency_level = IDEMPOTENT;
  }
}
"#;
const PROTO3: &str = r#"syntax = "proto3";

import "google/protobuf/timestamp.proto";

message Order {
  optional string order_id = 2;
  oneof payment {
    .google.protobuf.Timestamp paid_at = 1;
    bool is_free = 4;
  }
  repeated fixed32 codes = 3 [packed = false];
}
"#;

#[tokio::test]
async fn schema_server_02_descriptor_is_printed_as_its_text() {
    for text in [PROTO2, PROTO3] {
        let (_first, of_text) = start().await;
        let (_second, of_descriptor) = start().await;
        let commented = format!("// A comment.\n{}", text.replace("  .", "  "));
        assert_eq!(of_text.register("s", "PROTOBUF", &commented).await, 1);
        assert_eq!(of_text.get("/schemas/ids/1").await["schema"], commented);
        let descriptor = of_text.get("/schemas/ids/1?format=serialized").await;
        for rest in [&of_text, &of_descriptor] {
            assert_eq!(
                rest.register("s", "PROTOBUF", descriptor["schema"].as_str().unwrap()).await,
                1
            );
        }
        assert_eq!(of_descriptor.get("/schemas/ids/1").await["schema"].as_str().unwrap(), text);
    }
}

#[tokio::test]
async fn schema_server_07_black_hole_holds_requests_back() {
    let (cluster, rest) = start().await;
    cluster.black_hole_schema_registry().unwrap().keep();
    assert!(timeout(Duration::from_millis(200), rest.get("/subjects")).await.is_err());
    cluster.heal_all();
    assert_eq!(rest.get("/subjects").await, json!([]));
}

#[tokio::test]
async fn schema_server_07_delay_slows_each_request() {
    let (cluster, rest) = start().await;
    let delay = Duration::from_millis(200);
    let started_at = Instant::now();
    let _fault = cluster.delay_schema_registry(delay).unwrap();
    assert_eq!(rest.get("/subjects").await, json!([]));
    assert!(started_at.elapsed() >= delay);
}

#[tokio::test]
async fn cluster_without_the_option_has_no_registry() {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await.unwrap();
    assert_eq!((cluster.schema_registry_url(), cluster.partition_count("_schemas")), (None, None));
    assert!(
        cluster
            .black_hole_schema_registry()
            .unwrap_err()
            .to_string()
            .contains("has no schema registry")
    );
}
