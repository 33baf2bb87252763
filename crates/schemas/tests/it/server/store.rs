//! The topic `_schemas`.

use std::collections::BTreeSet;
use std::time::Duration;

use milena_broker::{EmbeddedCluster, NewRecord};
use milena_schemas::server::ClusterBuilderExt as _;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{Rest, start};

fn fixed(size: usize) -> String {
    json!({ "type": "fixed", "name": "F", "size": size }).to_string()
}

#[tokio::test]
async fn schema_server_03_schemas_survive_the_leader_and_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let builder = || EmbeddedCluster::builder().data_dir(dir.path()).schema_registry();
    let cluster = builder().start().await.unwrap();
    let rest = Rest::of(&cluster);
    assert_eq!(rest.register("a", "AVRO", &fixed(1)).await, 1);
    cluster
        .wait("three in-sync replicas", |cluster| cluster.isr("_schemas", 0).len() == 3)
        .await
        .unwrap();
    cluster.kill(cluster.leader("_schemas", 0).unwrap()).unwrap();
    assert_eq!(rest.get("/subjects").await, json!(["a"]));
    assert_eq!(rest.register("b", "AVRO", &fixed(2)).await, 2);
    drop(cluster);

    let cluster = builder().start().await.unwrap();
    let rest = Rest::of(&cluster);
    assert_eq!(rest.get("/subjects").await, json!(["a", "b"]));
    assert_eq!(rest.register("c", "AVRO", &fixed(2)).await, 2);
    assert_eq!(rest.register("d", "AVRO", &fixed(3)).await, 3);
    cluster.shutdown().await.unwrap();
}

#[tokio::test]
async fn schema_server_03_write_that_was_given_up_keeps_its_id() {
    let builder = EmbeddedCluster::builder().brokers(2).session_timeout(Duration::from_secs(600));
    let cluster =
        builder.set("replica.lag.time.max.ms", "600000").schema_registry().start().await.unwrap();
    let rest = Rest::of(&cluster);
    let follower = 3 - cluster.leader("_schemas", 0).unwrap();
    cluster.pause(follower).unwrap();
    assert!(
        timeout(Duration::from_millis(300), rest.register("a", "AVRO", &fixed(1))).await.is_err()
    );
    assert_eq!(rest.get("/subjects").await, json!([]));
    let second = fixed(2);
    let resume = async {
        assert!(
            timeout(Duration::from_millis(100), rest.register("c", "AVRO", &second)).await.is_err()
        );
        cluster.resume(follower).unwrap();
    };
    let (id, ()) = tokio::join!(rest.register("b", "AVRO", &second), resume);
    assert!(id.is_i64(), "{id}");
    assert_ne!(rest.register("a", "AVRO", &fixed(1)).await, id);
}

#[tokio::test]
async fn schema_server_03_concurrent_schemas_get_different_ids() {
    let (_cluster, rest) = start().await;
    let register = |size| {
        let rest = Rest(rest.0.clone());
        async move { rest.register(&format!("s{size}"), "AVRO", &fixed(size)).await.as_i64().unwrap() }
    };
    let ids = (1..=20).map(register).collect::<JoinSet<_>>().join_all().await;
    assert_eq!(BTreeSet::from_iter(ids), (1..=20).collect());
}

#[tokio::test]
async fn schema_server_04_reads_and_writes_confluents_records() {
    let (cluster, rest) = start().await;
    let key =
        |version| format!(r#"{{"keytype":"SCHEMA","subject":"t","version":{version},"magic":1}}"#);
    let records = [
        NewRecord::new(
            key(1),
            r#"{"subject":"t","version":1,"id":41,"schema":"\"int\"","deleted":false}"#,
        ),
        NewRecord::new("not JSON", "at all"),
        NewRecord::new(
            r#"{"keytype":"DELETE_SUBJECT","subject":"t","magic":0}"#,
            r#"{"subject":"t","version":1}"#,
        ),
        NewRecord::new(
            r#"{"keytype":"CONFIG","subject":null,"magic":0}"#,
            r#"{"compatibilityLevel":"FULL"}"#,
        ),
    ];
    cluster.produce("_schemas", 0, &records).await.unwrap();
    assert_eq!(rest.get("/subjects?deletedOnly=true").await, json!(["t"]));
    assert_eq!(rest.get("/config").await, json!({ "compatibilityLevel": "FULL" }));
    assert_eq!(rest.register("u", "AVRO", r#"{"type": "int"}"#).await, 41);
    assert_eq!(rest.register("t", "JSON", "{}").await, 42);
    let last = cluster.records("_schemas").await.unwrap().pop().unwrap();
    let mut value: serde_json::Value = serde_json::from_slice(&last.value.unwrap()).unwrap();
    assert!(value["guid"].take().is_string());
    let expected = json!({
        "subject": "t",
        "version": 2,
        "id": 42,
        "guid": null,
        "schemaType": "JSON",
        "schema": "{}",
        "deleted": false,
    });
    assert_eq!((last.key.unwrap(), value), (key(2).into(), expected));
}
