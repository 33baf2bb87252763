//! Bad input.

use serde_json::json;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;

use super::start;

#[tokio::test]
async fn schema_server_08_bad_requests_get_errors() {
    let (_cluster, rest) = start().await;
    let schema =
        |format: &str, text: &str| json!({ "schemaType": format, "schema": text }).to_string();
    let itself = json!({
        "schema": "\"int\"",
        "references": [{ "name": "n", "subject": "s", "version": 1 }],
    });
    let cases = [
        ("", " ".repeat((4 << 20) + 1), 413),
        ("", format!(r#"{{"metadata": {}"#, "[".repeat(100_000)), 400),
        ("", schema("AVRO", &"[".repeat(100_000)), 42201),
        ("", schema("AVRO", &format!("\"int\"{}", " ".repeat(2 << 20))), 42201),
        ("", schema("PROTOBUF", &"message A {".repeat(50_000)), 42201),
        ("", schema("JSON", r#"{"$ref": "file:///etc/passwd"}"#), 42201),
        ("", itself.to_string(), 42201),
        ("content-type: text/plain\r\n", schema("JSON", "{}"), 415),
        ("origin: http://example.com\r\n", schema("JSON", "{}"), 415),
        ("host: example.com\r\n", schema("JSON", "{}"), 421),
    ];
    for (headers, body, code) in cases {
        let response = rest.raw("POST /subjects/s/versions", headers, &body).await;
        assert_eq!(response["error_code"], code, "{headers}{body:.100}: {response}");
    }
    assert_eq!(rest.register(&"s".repeat(1001), "JSON", "{}").await["error_code"], 42208);
    assert_eq!(rest.get("/subjects/%ff/versions").await["error_code"], 400);
    assert_eq!(rest.get("/subjects").await, json!([]));
}

#[tokio::test]
async fn schema_server_08_new_connection_closes_an_idle_one() {
    let (_cluster, rest) = start().await;
    let mut idle = Vec::new();
    for _ in 0..256 {
        idle.push(TcpStream::connect(&rest.0).await.unwrap());
    }
    assert_eq!(rest.get("/subjects").await, json!([]));
    assert_eq!(idle[0].read(&mut [0]).await.unwrap_or(0), 0);
}

#[tokio::test]
async fn schema_server_08_endless_comparison_is_undecidable() {
    let (_cluster, rest) = start().await;
    let choices: Vec<_> =
        (0..40).map(|n| json!({ "anyOf": [{ "minimum": n }, { "maximum": n }] })).collect();
    let link = |n: usize| {
        (n.to_string(), json!({ "items": { "$ref": format!("#/definitions/{}", (n + 1) % 300) } }))
    };
    let chain = json!({
        "$ref": "#/definitions/0",
        "definitions": (0..300).map(link).collect::<serde_json::Map<_, _>>(),
    });
    let cases = [
        ("complex", json!({ "allOf": choices }), json!({ "minLength": 0 })),
        ("deep", chain, json!({ "items": { "$ref": "#" }, "minItems": 0 })),
    ];
    for (subject, old, new) in cases {
        assert!(rest.register(subject, "JSON", &old.to_string()).await.is_i64());
        let error = rest.register(subject, "JSON", &new.to_string()).await.to_string();
        assert!(error.contains(&format!("undecidable: the schemas are too {subject}")), "{error}");
    }
}
