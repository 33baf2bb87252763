//! Compares the text, the kind and the retry rule of errors with `table.txt`. Applications depend
//! on all of them.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::records::RecordsError;
use milena_protocol::{ApiKey, ErrorCode};

use super::{Error, ErrorKind};
use crate::admin::AdminEngine;
use crate::authentication::AuthenticationFailure;
use crate::client::calls;
use crate::cluster::TopicPartition;
use crate::config::ClientConfig;
use crate::consumer::errors;
use crate::consumer::share::UnconfirmedOffsets;
use crate::metadata::{MetadataError, MetadataTopics, MetadataView};
use crate::network::RequestFailure;
use crate::producer::{
    AppendError, ProduceError, TransactionError, TransactionFailure, Undelivered,
};
use crate::time::Instant;

const SECOND: Duration = Duration::from_secs(1);
const DAMAGE: RecordsError = RecordsError::Malformed { what: "damage" };

fn describe(error: &Error) -> String {
    let flags = [
        (error.is_retriable(), " retriable"),
        (error.is_fatal(), " fatal"),
        (error.is_abortable(), " abortable"),
        (error.maybe_written(), " maybe_written"),
    ];
    let mut line = format!("{:?}", error.kind());
    line.extend(flags.into_iter().filter_map(|(is_set, name)| is_set.then_some(name)));
    line.extend(error.code().map(|code| format!(" code={}", code.0)));
    line.extend(error.topic().map(|topic| format!(" topic={topic}")));
    line.extend(error.partition().map(|partition| format!(" partition={partition}")));
    line.extend(error.offset().map(|offset| format!(" offset={offset}")));
    format!("{line} | {error}")
}

/// The metadata of a client that no broker has responded to.
fn bootstrap_view() -> Arc<MetadataView> {
    let (_engine, handle) =
        AdminEngine::new(&ClientConfig::default(), MetadataTopics::Wanted, 1, Instant::ORIGIN);
    handle.metadata().view_full()
}

fn login_failure() -> AuthenticationFailure {
    AuthenticationFailure {
        code: Some(ErrorCode::SASL_AUTHENTICATION_FAILED),
        text: "wrong password".into(),
    }
}

fn unsupported(api: ApiKey) -> RequestFailure {
    RequestFailure::UnsupportedVersion {
        node_address: "b:1".into(),
        api,
        broker: milena_protocol::VersionRange::EMPTY,
        client: milena_protocol::VersionRange::new(0, 1),
    }
}

fn deadline_passed() -> RequestFailure {
    RequestFailure::DeadlinePassed {
        target: "broker 1".into(),
        waited: SECOND,
        cause: "refused".into(),
    }
}

fn request_failures() -> [RequestFailure; 7] {
    [
        RequestFailure::Disconnected { node_address: "b:1".into(), reason: "reset".into() },
        RequestFailure::TimedOut { node_address: "b:1".into(), timeout: SECOND },
        unsupported(ApiKey::Metadata),
        deadline_passed(),
        RequestFailure::Authentication(login_failure()),
        RequestFailure::NoCoordinator {
            coordinator: "g".into(),
            code: ErrorCode::GROUP_AUTHORIZATION_FAILED,
        },
        RequestFailure::Closed,
    ]
}

fn metadata_errors() -> [MetadataError; 8] {
    let topic = || Arc::from("t");
    [
        MetadataError::TimedOut {
            topic: topic(),
            subject: "topic `t` is not in the metadata".into(),
            waited: SECOND,
            code: None,
            cause: "refused".into(),
        },
        MetadataError::TopicAuthorization { topic: topic() },
        MetadataError::InvalidTopic { topic: topic() },
        MetadataError::Topic { topic: topic(), code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION },
        MetadataError::PartitionOutOfRange { topic: topic(), partition: 3, count: "[0, 2)".into() },
        MetadataError::Authentication(login_failure()),
        MetadataError::Closed,
        MetadataError::Fatal("too old".into()),
    ]
}

fn append_errors() -> [AppendError; 6] {
    [
        AppendError::RecordTooLarge { size: 2, limit: 1, setting: "max.request.size" },
        AppendError::UnknownPartition { topic: "t".into(), partition: 3, count: 2 },
        AppendError::NegativeTimestamp(-5),
        AppendError::BufferFull { needed: 1, total: 2, waited: SECOND },
        AppendError::Closed,
        AppendError::Fatal(ProduceError::Fatal {
            code: Some(ErrorCode::PRODUCER_FENCED),
            cause: "old".into(),
        }),
    ]
}

fn produce_errors() -> [ProduceError; 13] {
    let topic = || Arc::from("t");
    let partition = 3;
    let code = ErrorCode::INVALID_RECORD;
    [
        ProduceError::Refused {
            topic: topic(),
            partition,
            code: ErrorCode::NOT_ENOUGH_REPLICAS,
            message: None,
        },
        ProduceError::InvalidRecord { topic: topic(), partition, code, message: "no key".into() },
        ProduceError::BatchMate { topic: topic(), partition, code },
        ProduceError::TimedOut { topic: topic(), partition, timeout: SECOND, cause: None },
        ProduceError::PartitionDeleted { topic: topic(), partition, count: 2 },
        ProduceError::TransactionAborted,
        ProduceError::Disconnected { topic: topic(), partition, cause: "reset".into() },
        ProduceError::Unusable { topic: topic(), partition, cause: "too old".into() },
        ProduceError::Encoding {
            topic: topic(),
            partition,
            cause: "level".into(),
            kind: ErrorKind::Config,
        },
        ProduceError::Fatal { code: None, cause: "too old".into() },
        ProduceError::Authentication { topic: topic(), partition, failure: login_failure() },
        ProduceError::DriverLost,
        ProduceError::Closed,
    ]
}

fn transaction_errors() -> [TransactionError; 6] {
    let failure = |code, is_temporary| TransactionFailure {
        text: "why".into(),
        code,
        partition: Some(TopicPartition::new("t", 3)),
        is_temporary,
    };
    [
        TransactionError::WrongState { call: "commit", state: "Ready" },
        TransactionError::TimedOut { call: "commit", timeout: SECOND, cause: "why".into() },
        TransactionError::Authentication(login_failure()),
        TransactionError::NotAuthorized(failure(
            Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED),
            false,
        )),
        TransactionError::Abortable(failure(Some(ErrorCode::NOT_ENOUGH_REPLICAS), true)),
        TransactionError::Fatal(failure(None, false)),
    ]
}

fn errors_of_all_clients(view: &MetadataView) -> Vec<Error> {
    let mut errors =
        Vec::from(request_failures().map(|failure| Error::from_failure(failure, &view.cluster)));
    errors.extend([calls::queue_full(9), calls::closed(), calls::driver_lost()]);
    errors.extend(metadata_errors().map(|error| Error::of_metadata(&error, view)));
    errors
}

fn errors_of_producers() -> Vec<Error> {
    let mut errors = Vec::from(append_errors().map(Error::from));
    errors.extend(produce_errors().map(|error| Error::of_delivery(&error, false)));
    let undelivered =
        |records| Undelivered { records, error: ProduceError::Closed, maybe_written: true };
    errors.extend([1, 2].map(undelivered).map(Error::from));
    errors.extend(transaction_errors().map(Error::from));
    errors
}

fn errors_of_consumers(view: &MetadataView) -> Vec<Error> {
    let at = &TopicPartition::new("t", 3);
    let code = ErrorCode::INVALID_REQUEST;
    let denied = ErrorCode::GROUP_AUTHORIZATION_FAILED;
    let unconfirmed =
        |error| UnconfirmedOffsets { error, offsets: vec![7..=8, 2..=3] }.to_error(at);
    vec![
        Error::from_code(code),
        errors::not_authorized(at),
        errors::partition_missing(at),
        errors::out_of_range(at, 7, Some((0, 5))),
        errors::out_of_range(at, 7, None),
        errors::log_truncated(at, 7, 5),
        errors::start_unavailable(at, "g", Error::from_code(denied)),
        errors::nothing_committed(at, "g"),
        errors::topic_deleted(at),
        errors::topic_recreated(at),
        errors::partition_refused(at, ErrorCode::TOPIC_AUTHORIZATION_FAILED),
        Error::of_records(at, 7, &DAMAGE),
        errors::fetch_failed(at, deadline_passed().into()),
        errors::member_refused("g", ErrorCode::FENCED_INSTANCE_ID, None),
        errors::member_refused("g", code, Some("Why.")),
        errors::topic_refused(&at.topic, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        errors::join_failed("g", unsupported(ApiKey::ConsumerGroupHeartbeat)),
        errors::commit_not_owned(at),
        errors::commit_of_deleted_topic(at),
        errors::commit_unconfirmed(at),
        errors::commit_refused("g", ErrorCode::ILLEGAL_GENERATION),
        errors::offset_refused(at, ErrorCode::OFFSET_METADATA_TOO_LARGE),
        errors::committed_unavailable("g", Some(at), code),
        errors::committed_unavailable("g", None, denied),
        errors::commit_timed_out(SECOND, "why", &view.cluster),
        errors::not_subscribed(),
        errors::unacknowledged(at, 7),
        errors::share_member_refused("g", ErrorCode::GROUP_ID_NOT_FOUND, Some("Why.")),
        errors::share_fetch_failed(Error::from_code(denied)),
        unconfirmed(Error::from_code(ErrorCode::INVALID_RECORD_STATE)),
        unconfirmed(deadline_passed().into()),
    ]
}

#[test]
fn errors_keep_their_text_kind_and_retry_rule() {
    let view = bootstrap_view();
    let errors =
        [errors_of_all_clients(&view), errors_of_producers(), errors_of_consumers(&view)].concat();
    let lines: Vec<String> = errors.iter().map(describe).collect();
    let table: Vec<&str> = include_str!("table.txt").lines().collect();
    for (line, expected) in lines.iter().zip(&table) {
        assert_eq!(line, expected);
    }
    assert_eq!(lines.len(), table.len(), "the whole table:\n{}\n", lines.join("\n"));
}

#[test]
fn error_is_one_pointer() {
    assert_eq!(size_of::<Result<(), Error>>(), size_of::<usize>());
}

#[test]
fn error_of_the_application_keeps_its_text_and_type() {
    let error = Error::other(fmt::Error);
    assert_eq!((error.kind(), error.to_string()), (ErrorKind::Other, fmt::Error.to_string()));
    assert_eq!(error.downcast_ref(), Some(&fmt::Error));
}

#[test]
fn broker_error_has_code_kind_and_retry_rule() {
    for (code, kind, is_retriable) in [
        (ErrorCode::NOT_ENOUGH_REPLICAS, ErrorKind::Refused, true),
        (ErrorCode::TOPIC_AUTHORIZATION_FAILED, ErrorKind::NotAuthorized, false),
        (ErrorCode::UNKNOWN_SERVER_ERROR, ErrorKind::Refused, false),
    ] {
        let error = Error::check_topic("t", code, None).expect_err("no success");
        assert_eq!((error.code(), error.kind()), (Some(code), kind));
        assert_eq!(error.is_retriable(), is_retriable, "{error}");
    }
    let error = Error::check_topic("t", ErrorCode::POLICY_VIOLATION, Some("too many"))
        .expect_err("refused");
    assert_eq!(error.to_string(), "topic `t`: POLICY_VIOLATION (44): too many");
    assert_eq!(error.topic(), Some("t"));
}

#[test]
fn change_of_an_error_leaves_its_clones_alone() {
    let original = Error::from_code(ErrorCode::INVALID_REQUEST);
    let changed = original.clone().at_offset(7);
    assert_eq!((original.offset(), changed.offset()), (None, Some(7)));
    assert_eq!((changed.code(), changed.to_string()), (original.code(), original.to_string()));
}

#[test]
fn advice_stays_a_value_in_a_changed_clone() {
    let original = Error::config("the log was truncated").with_advice(super::Advice::KeepLocks);
    let changed = original.clone().fatal(true).context("t-3");
    assert_eq!(changed.to_string(), "t-3: the log was truncated. Or use `keep_locked`.");
    assert_eq!(
        changed.text_with(|_| Some("Read faster.")),
        "t-3: the log was truncated. Read faster."
    );
    assert_eq!(changed.text_with(|_| None), "t-3: the log was truncated");
    assert!(!original.is_fatal());
}
