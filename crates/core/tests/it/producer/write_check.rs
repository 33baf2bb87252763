//! The check whether a topic may be written, which a processor makes for its dead-letter topic.

use std::time::Duration;

use milena_core::error::{ErrorKind, Result};
use milena_protocol::messages::MetadataRequest;
use milena_protocol::{ApiKey, ErrorCode};

use crate::support::producer::{Test, config};
use crate::support::{PeerRequest, Reach, secs};

const READ: i32 = 1 << 3;
const WRITE: i32 = 1 << 4;
const DESCRIBE: i32 = 1 << 8;

/// Returns the result of the check, and how long it has taken.
fn check(test: &mut Test, topic: &str) -> (Result<()>, Duration) {
    let began_at = test.harness.now;
    let mut pending = test.shared.check_writable(&topic.into());
    let mut result = None;
    test.harness.run_until(secs(30), |_| {
        result = pending.try_take();
        result.is_some()
    });
    (result.unwrap(), test.harness.now - began_at)
}

#[test]
fn processor_26_only_a_definite_no_fails_the_check() {
    for (code, operations, expected) in [
        (ErrorCode::NONE, WRITE | DESCRIBE, None),
        (ErrorCode::NONE, READ | DESCRIBE, Some(ErrorKind::NotAuthorized)),
        (ErrorCode::NONE, 0, None),
        (ErrorCode::NONE, i32::MIN, None),
        (ErrorCode::TOPIC_AUTHORIZATION_FAILED, i32::MIN, Some(ErrorKind::NotAuthorized)),
        (ErrorCode::INVALID_TOPIC_EXCEPTION, i32::MIN, Some(ErrorKind::Refused)),
        (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, WRITE | DESCRIBE, Some(ErrorKind::UnknownTopic)),
        (ErrorCode::LEADER_NOT_AVAILABLE, i32::MIN, None),
        (ErrorCode::UNKNOWN_SERVER_ERROR, i32::MIN, None),
    ] {
        let mut test = Test::new(config(), 1, &[1]);
        test.harness.peer.script(ApiKey::Metadata, move |request, cluster| {
            let mut response = cluster.metadata(&request.decode());
            for topic in &mut response.topics {
                topic.error_code = code;
                topic.topic_authorized_operations = operations;
            }
            request.respond(&response)
        });

        let (result, time) = check(&mut test, "t");
        assert_eq!(result.err().map(|error| error.kind()), expected, "{code} with {operations:b}");
        assert_eq!(
            time >= secs(10),
            code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            "{code}: {time:?}"
        );
    }
}

/// Like Kafka, this broker says that the topic is unknown while it creates it.
#[test]
fn processor_26_topic_that_is_created_on_demand_passes_if_the_producer_allows_that() {
    for may_create in [true, false] {
        let mut config = config();
        config.client.allow_auto_create_topics = Some(may_create);
        let mut test = Test::new(config, 1, &[1]);
        let mut wishes = 0;
        test.harness.peer.script(ApiKey::Metadata, move |request, cluster| {
            let asked: MetadataRequest = request.decode();
            wishes += u32::from(asked.allow_auto_topic_creation);
            if wishes == 50 {
                cluster.create("new", &[1]);
            }
            request.respond(&cluster.metadata(&asked))
        });

        assert_eq!(check(&mut test, "new").0.is_ok(), may_create);
    }
}

#[test]
fn processor_26_broker_that_is_down_does_not_fail_the_check() {
    let mut test = Test::new(config(), 1, &[1]);
    test.harness.peer.broker(1).reach = Reach::Refuses;
    let (result, time) = check(&mut test, "t");
    assert!(result.is_ok() && time == secs(10), "{result:?} after {time:?}");
}

#[test]
fn processor_26_old_broker_is_asked_only_whether_the_topic_exists() {
    for (topic, expected) in [("t", None), ("missing", Some(ErrorKind::UnknownTopic))] {
        let mut test = Test::new(config(), 1, &[1]);
        test.harness.peer.broker(1).max_versions.insert(ApiKey::Metadata as i16, 7);

        assert_eq!(check(&mut test, topic).0.err().map(|error| error.kind()), expected);
        let requests = test.harness.peer.asked(ApiKey::Metadata);
        assert!(
            requests
                .iter()
                .map(PeerRequest::decode::<MetadataRequest>)
                .any(|asked| asked.topics.is_some())
        );
    }
}
