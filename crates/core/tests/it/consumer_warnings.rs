//! Tests the log of a consumer.

use std::collections::BTreeMap;

use milena_core::cluster::TopicPartition;
use milena_core::consumer::{ConsumerConfig, ConsumerEngine, StartAt};
use milena_core::time::WallClock;
use milena_protocol::messages::FetchResponse;
use milena_protocol::{ApiKey, ErrorCode};

use crate::support::{Harness, Peer, Reach, Reply, START, Warnings, config, ms, secs, subscribe};

/// The consumer reads topic `t` of one broker, which has no records.
#[test]
fn consumer_warns_once_when_it_cannot_read() {
    type Fault = fn(&mut Harness<ConsumerEngine>);
    let delete_topic: Fault = |harness| drop(harness.peer.cluster.topics.remove("t"));
    // The broker's host refuses connections immediately, so no turn sees a connection attempt in progress.
    let kill_broker: Fault = |harness| {
        harness.peer.latency = ms(0);
        harness.peer.broker(1).reach = Reach::Refuses;
        harness.disconnect(1, "connection reset");
    };
    let cases = [
        (delete_topic, "the topic does not exist; the consumer will read it once it is created"),
        (
            kill_broker,
            "cannot reach any known broker, nor a bootstrap address: cannot connect to b1:9092: connection refused",
        ),
    ];
    for (fault, expected) in cases {
        let warnings = Warnings::default();
        let _guard = subscribe(warnings.clone());
        let mut peer = Peer::new(1);
        peer.cluster.create("t", &[1]);
        peer.script(ApiKey::Fetch, |request, cluster| {
            let is_deleted = cluster.topics.is_empty();
            let error_code = if is_deleted { ErrorCode::UNKNOWN_TOPIC_ID } else { ErrorCode::NONE };
            let response = request.respond(&FetchResponse { error_code, ..Default::default() });
            Reply::After(ms(500), Box::new(response))
        });
        let config = ConsumerConfig { client: config(1), ..Default::default() };
        let (engine, handle) = ConsumerEngine::new(&config, WallClock::starting_at(0), 7, START);
        let mut harness = Harness::new(engine, peer);
        handle.assign(BTreeMap::from([(TopicPartition::new("t", 0), StartAt::Offset(0))]));
        harness.advance(secs(5));
        assert!(warnings.0.lock().is_empty(), "{:?}", warnings.0.lock());
        fault(&mut harness);
        harness.advance(secs(25));
        // The metadata module also logs a warning every ten seconds.
        warnings.0.lock().retain(|warning| warning != "no metadata for a topic");
        assert_eq!(*warnings.0.lock(), [expected]);
    }
}
