//! Compares the text, the kind and the retry rule of errors with `table.txt`. Applications depend on all of them.

use std::sync::Arc;
use std::time::Duration;

use milena_core::admin::{AdminEngine, AdminError};
use milena_core::authentication::AuthenticationFailure;
use milena_core::cluster::TopicPartition;
use milena_core::config::ClientConfig;
use milena_core::consumer::group::{CommitError, MembershipError};
use milena_core::consumer::share::{ShareError, UnconfirmedOffsets};
use milena_core::consumer::{LeaderRequestError, PartitionError};
use milena_core::metadata::{MetadataError, MetadataTopics, MetadataView};
use milena_core::network::RequestFailure;
use milena_core::producer::{AppendError, ProduceError, TransactionError, TransactionFailure, Undelivered};
use milena_core::time::Instant;
use milena_protocol::records::RecordsError;
use milena_protocol::{ApiKey, ErrorCode};

use super::{Error, Fault};

const SECOND: Duration = Duration::from_secs(1);
const DAMAGE: RecordsError = RecordsError::Malformed { what: "damage" };

fn describe(error: &Error) -> String {
    let flags = [
        (error.is_retriable(), " retriable"),
        (error.is_fatal(), " fatal"),
        (error.is_abortable(), " abortable"),
        (error.maybe_written(), " maybe_written"),
    ];
    let mut line = format!("{:?} {:?}", error.kind(), error.fault());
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
    AuthenticationFailure { code: Some(ErrorCode::SASL_AUTHENTICATION_FAILED), text: "wrong password".into() }
}

fn unsupported(api: ApiKey) -> RequestFailure {
    RequestFailure::UnsupportedVersion {
        node_address: "b:1".into(),
        api,
        broker: "none".into(),
        client: "0-1".into(),
    }
}

fn deadline_passed() -> RequestFailure {
    RequestFailure::DeadlinePassed { target: "broker 1".into(), waited: SECOND, cause: "refused".into() }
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
        MetadataError::TimedOut { topic: topic(), waited: SECOND, cause: "refused".into() },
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

fn produce_errors() -> [ProduceError; 12] {
    let (topic, partition, code) = (|| Arc::from("t"), 3, ErrorCode::INVALID_RECORD);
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
        ProduceError::TransactionAborted,
        ProduceError::Disconnected { topic: topic(), partition, cause: "reset".into() },
        ProduceError::Unusable { topic: topic(), partition, cause: "too old".into() },
        ProduceError::Encoding { topic: topic(), partition, cause: "level".into(), fault: Fault::Caller },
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
        TransactionError::NotAuthorized(failure(Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED), false)),
        TransactionError::Abortable(failure(Some(ErrorCode::NOT_ENOUGH_REPLICAS), true)),
        TransactionError::Fatal(failure(None, false)),
    ]
}

fn errors_of_all_clients(view: &MetadataView) -> Vec<Error> {
    let mut errors = Vec::new();
    errors.extend(request_failures().map(|failure| Error::of_request(failure.into(), view)));
    let calls = [AdminError::QueueFull(9), AdminError::Closed, AdminError::DriverLost];
    errors.extend(calls.map(|error| Error::of_request(error, view)));
    errors.extend(metadata_errors().map(|error| Error::of_metadata(&error, view)));
    errors
}

fn errors_of_producers() -> Vec<Error> {
    let mut errors = Vec::from(append_errors().map(Error::from));
    errors.extend(produce_errors().map(|error| Error::of_delivery(&error, false)));
    let undelivered = |records| Undelivered { records, error: ProduceError::Closed, maybe_written: true };
    errors.extend([1, 2].map(undelivered).map(Error::of_undelivered));
    errors.extend(transaction_errors().map(Error::from));
    errors
}

fn errors_of_consumers(view: &MetadataView) -> Vec<Error> {
    let (at, group) = (TopicPartition::new("t", 3), || "g".to_owned());
    let (code, denied) = (ErrorCode::INVALID_REQUEST, ErrorCode::GROUP_AUTHORIZATION_FAILED);
    let of_leaders = [
        LeaderRequestError::Refused(code),
        LeaderRequestError::NotAuthorized(at.clone()),
        LeaderRequestError::Incomplete(at.clone()),
    ];
    let of_partitions = [
        PartitionError::OffsetOutOfRange { offset: 7, range: Some((0, 5)) },
        PartitionError::OffsetOutOfRange { offset: 7, range: None },
        PartitionError::LogTruncated { offset: 7, diverging_offset: 5 },
        PartitionError::CommittedUnavailable { group: group(), source: LeaderRequestError::Refused(denied) },
        PartitionError::NotCommitted { group: group() },
        PartitionError::TopicDeleted,
        PartitionError::TopicRecreated,
        PartitionError::Refused(ErrorCode::TOPIC_AUTHORIZATION_FAILED),
        PartitionError::Records { offset: 7, source: DAMAGE },
        PartitionError::Request(deadline_passed().into()),
    ];
    let of_members = [
        MembershipError::Refused { group: group(), code: ErrorCode::FENCED_INSTANCE_ID, message: None },
        MembershipError::Refused { group: group(), code, message: Some("Why.".into()) },
        MembershipError::Topic { topic: "t".into(), code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION },
        MembershipError::Request { group: group(), source: unsupported(ApiKey::ConsumerGroupHeartbeat) },
    ];
    let of_commits = [
        CommitError::NotOwned(at.clone()),
        CommitError::TopicRecreated(at.clone()),
        CommitError::Incomplete(at.clone()),
        CommitError::Refused { group: group(), code: ErrorCode::ILLEGAL_GENERATION },
        CommitError::Partition { partition: at.clone(), code: ErrorCode::OFFSET_METADATA_TOO_LARGE },
        CommitError::Unavailable { partition: Some(at.clone()), group: group(), code },
        CommitError::Unavailable { partition: None, group: group(), code: denied },
        CommitError::TimedOut { waited: SECOND, cause: "why".into() },
    ];
    let of_shares = [
        ShareError::NotSubscribed,
        ShareError::Unacknowledged(at.clone(), 7),
        ShareError::Refused { group: group(), code: ErrorCode::GROUP_ID_NOT_FOUND, message: "Why.".into() },
        ShareError::Fetch(LeaderRequestError::Refused(denied)),
    ];
    let unconfirmed =
        [LeaderRequestError::Refused(ErrorCode::INVALID_RECORD_STATE), deadline_passed().into()];
    let unconfirmed = unconfirmed.map(|error| UnconfirmedOffsets { error, offsets: vec![7..=8, 2..=3] });
    let mut errors = Vec::from(of_leaders.map(|error| Error::of_leader(error, view)));
    errors.extend(of_partitions.map(|error| Error::of_partition(&at, error)));
    errors.extend(of_members.map(|error| Error::of_membership(error, view)));
    errors.extend(of_commits.map(|error| Error::of_commit(error, view)));
    errors.extend(of_shares.map(|error| Error::of_share(error, view)));
    errors.extend(unconfirmed.map(|failed| Error::of_acknowledgements(&at, &failed)));
    errors
}

#[test]
fn errors_keep_their_text_kind_and_retry_rule() {
    let view = bootstrap_view();
    let errors = [errors_of_all_clients(&view), errors_of_producers(), errors_of_consumers(&view)].concat();
    let lines: Vec<String> = errors.iter().map(describe).collect();
    let table: Vec<&str> = include_str!("table.txt").lines().collect();
    for (line, expected) in lines.iter().zip(&table) {
        assert_eq!(line, expected);
    }
    assert_eq!(lines.len(), table.len(), "the whole table:\n{}\n", lines.join("\n"));
}
