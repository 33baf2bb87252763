//! AlterClientQuotas, DescribeClientQuotas and throttling. The rates are so low that the duration
//! of a test does not matter.

use std::time::Duration;

use milena_protocol::messages::alter_client_quotas_request::{EntityData, EntryData};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::*;

/// `entity` has the form `user=alice client-id`, where a type without a name is the default.
fn entry(entity: &str, key: &str, value: f64) -> EntryData {
    let entity = entity.split_whitespace().map(|part| {
        let mut words = part.split('=').map(str::to_owned);
        EntityData { entity_type: words.next().unwrap(), entity_name: words.next() }
    });
    EntryData {
        entity: entity.collect(),
        ops: vec![OpData { key: key.into(), value, remove: false }],
    }
}

async fn alter(broker: &Broker, entries: Vec<EntryData>, validate_only: bool) -> Vec<ErrorCode> {
    let response =
        call(broker, "admin", 1, &AlterClientQuotasRequest { entries, validate_only }).await;
    each(&response.entries, |entry| entry.error_code)
}

/// Starts a broker without an authorizer, with topic `t` and one quota.
async fn start_with(entity: &str, key: &str, value: f64) -> Broker {
    let broker = Broker::start(in_memory()).await.unwrap();
    call(&broker, "admin", 7, &create_topic("t", 1)).await;
    assert_eq!(alter(&broker, vec![entry(entity, key, value)], false).await, [OK]);
    broker
}

async fn describe(broker: &Broker, components: Vec<ComponentData>, strict: bool) -> Vec<f64> {
    let response =
        call(broker, "admin", 1, &DescribeClientQuotasRequest { components, strict }).await;
    each(&response.entries.unwrap(), |entry| entry.values[0].value)
}

const PRODUCE: &str = "producer_byte_rate";

#[tokio::test]
async fn security_52_invalid_quota_does_not_affect_the_others() {
    let broker = start_with("user=a", PRODUCE, 1.0).await;
    let values =
        [0.0, -1.0, 1.5, f64::NAN, f64::INFINITY].map(|value| entry("user", PRODUCE, value));
    let entities = ["", "group", "user=", "ip"].map(|entity| entry(entity, PRODUCE, 1.0));
    let addresses =
        ["user", "ip user", "ip=host"].map(|entity| entry(entity, "connection_creation_rate", 1.0));
    for invalid in
        values.into_iter().chain(entities).chain(addresses).chain([entry("user", "no_such", 1.0)])
    {
        let codes =
            alter(&broker, vec![invalid.clone(), entry("user=a", PRODUCE, 2.0)], false).await;
        assert_eq!(codes, [ErrorCode::INVALID_REQUEST, OK], "{invalid:?}");
    }
    assert_eq!(alter(&broker, vec![entry("user=a", PRODUCE, 3.0)], true).await, [OK]);
    assert_eq!(describe(&broker, vec![], false).await, [2.0]);
    assert_eq!(alter(&broker, vec![entry("user user=a", PRODUCE, 4.0)], false).await, [OK]);
    assert_eq!(describe(&broker, vec![], false).await, [4.0], "the last part of a type counts");
}

#[tokio::test]
async fn filter_selects_saved_quotas_by_name_default_or_type() {
    let broker = start_with("user", PRODUCE, 1.0).await;
    let others = [("user=a", 2.0), ("user=a client-id=c", 3.0), ("client-id", 4.0)];
    alter(&broker, each(&others, |(entity, rate)| entry(entity, PRODUCE, *rate)), false).await;
    let broker = restart(broker).await;
    for (match_type, name, strict, expected) in [
        (0, Some("a"), true, &[2.0][..]),
        (0, Some("a"), false, &[2.0, 3.0]),
        (1, None, false, &[1.0]),
        (2, None, true, &[1.0, 2.0]),
    ] {
        let user = ComponentData {
            entity_type: "user".into(),
            match_type,
            r#match: name.map(str::to_owned),
        };
        assert_eq!(describe(&broker, vec![user], strict).await, expected);
    }
}

#[tokio::test]
async fn security_53_producer_over_its_rate_is_throttled() {
    let broker = start_with("user", PRODUCE, 100.0).await;
    let response = call(&broker, "alice", 9, &produce(&broker, &["t"], 101_000)).await;
    assert_eq!(response.responses[0].partition_responses[0].error_code, OK);
    assert!((800_000..1_002_000).contains(&response.throttle_time_ms), "{response:?}");
    assert_eq!(call(&broker, "bob", 9, &produce(&broker, &["t"], 1)).await.throttle_time_ms, 0);
}

#[tokio::test]
async fn security_53_throttled_fetch_is_empty_and_loses_nothing() {
    let broker = start_with("client-id=test", "consumer_byte_rate", 100.0).await;
    call(&broker, "alice", 9, &produce(&broker, &["t"], 100_000)).await;
    let full = FetchRequest { session_epoch: 0, ..fetch(&broker, &["t"]) };
    let first = call(&broker, "alice", 12, &full).await;
    let in_session =
        |epoch| message!(FetchRequest { session_id: first.session_id, session_epoch: epoch });
    for (request, session_id) in [(in_session(1), first.session_id), (full, 0)] {
        let response = call(&broker, "alice", 12, &request).await;
        assert!(response.throttle_time_ms > 0);
        assert_eq!(
            (response.error_code, response.session_id, response.responses),
            (OK, session_id, vec![])
        );
    }
    let mut removal = entry("client-id=test", "consumer_byte_rate", 0.0);
    removal.ops[0].remove = true;
    alter(&broker, vec![removal], false).await;
    assert_eq!(call(&broker, "alice", 12, &in_session(2)).await.responses, first.responses);
}

#[tokio::test]
async fn security_53_request_time_pauses_for_at_most_a_window() {
    let broker = start_with("user=alice", "request_percentage", 1e-12).await;
    call(&broker, "alice", 12, &metadata(&["t"])).await;
    assert_eq!(call(&broker, "alice", 12, &metadata(&["t"])).await.throttle_time_ms, 1_000);
}

#[tokio::test]
async fn security_53_only_new_versions_fail_for_mutations() {
    let broker = start_with("user=alice", "controller_mutation_rate", 0.001).await;
    let first = call(&broker, "alice", 6, &create_topic("first", 2)).await;
    assert!(first.topics[0].error_code == OK && first.throttle_time_ms > 1_000_000, "{first:?}");
    for (older, expected) in [(0, ErrorCode::THROTTLING_QUOTA_EXCEEDED), (1, OK)] {
        let codes = [
            call(&broker, "alice", 6 - older, &create_topic("second", 1)).await.topics[0]
                .error_code,
            call(&broker, "alice", 3 - older, &create_partitions("t", 2)).await.results[0]
                .error_code,
            call(&broker, "alice", 5 - older, &delete_topic("t")).await.responses[0].error_code,
        ];
        assert_eq!(codes, [expected; 3]);
    }
}

/// Sends `first` and a request on a new connection. Returns whether a response comes.
async fn is_served(broker: &Broker, first: &[u8]) -> bool {
    let mut stream = TcpStream::connect(broker.address()).await.unwrap();
    let request = encode_request(&ApiVersionsRequest::default(), 0, 1, None).unwrap().to_bytes();
    stream.write_all(&[first, &request].concat()).await.is_ok() && stream.read_i32().await.is_ok()
}

#[tokio::test]
async fn security_53_connection_is_muted_also_without_acks() {
    let broker = start_with("user", PRODUCE, 1_000.0).await;
    let request = ProduceRequest { acks: 0, ..produce(&broker, &["t"], 10_300) };
    let started_at = Instant::now();
    assert!(is_served(&broker, &encode_request(&request, 9, 0, None).unwrap().to_bytes()).await);
    assert!(started_at.elapsed() >= Duration::from_millis(300));
}

#[tokio::test]
async fn muted_connection_ends_after_the_idle_timeout() {
    let mut config = in_memory();
    config.set("connections.max.idle.ms", "200").unwrap();
    let broker = Broker::start(config).await.unwrap();
    call(&broker, "admin", 7, &create_topic("t", 1)).await;
    alter(&broker, vec![entry("user", PRODUCE, 1.0)], false).await;
    let request = ProduceRequest { acks: 0, ..produce(&broker, &["t"], 10_000) };
    assert!(!is_served(&broker, &encode_request(&request, 9, 0, None).unwrap().to_bytes()).await);
}

#[tokio::test]
async fn security_52_address_over_its_connection_rate_is_closed() {
    let broker = start_with("ip=127.0.0.1", "connection_creation_rate", 1.0).await;
    assert!(is_served(&broker, &[]).await);
    let quota = broker.context().quotas.of_address(broker.address().ip()).unwrap();
    quota.record(1_000.0);
    assert!(!is_served(&broker, &[]).await);
}

#[tokio::test]
async fn security_54_connections_over_the_brokers_rate_wait() {
    let mut config = in_memory();
    config.set("max.connection.creation.rate", "10").unwrap();
    config.set("quota.window.num", "1").unwrap();
    let broker = Broker::start(config).await.unwrap();
    let started_at = Instant::now();
    for _ in 0..3 {
        assert!(is_served(&broker, &[]).await);
    }
    assert!(started_at.elapsed() >= Duration::from_millis(290));
}

#[tokio::test]
async fn security_54_connection_over_the_ip_limit_gets_no_byte() {
    let mut config = in_memory();
    config.set("max.connections.per.ip", "1").unwrap();
    let broker = Broker::start(config).await.unwrap();
    let _first = TcpStream::connect(broker.address()).await.unwrap();
    assert!(!is_served(&broker, &[]).await);
}
