//! Fetches: their errors, their limits, and unhealthy brokers.

use milena_protocol::messages::fetch_response::{AbortedTransaction, LeaderIdAndEpoch};
use milena_protocol::records::EndTransactionMarker;

use super::*;

#[test]
fn consumer_26_retriable_errors_keep_the_position() {
    for (code, refreshes) in [
        (ErrorCode::NOT_LEADER_OR_FOLLOWER, true),
        (ErrorCode::FENCED_LEADER_EPOCH, true),
        (ErrorCode::REPLICA_NOT_AVAILABLE, true),
        (ErrorCode::KAFKA_STORAGE_ERROR, true),
        (ErrorCode::OFFSET_NOT_AVAILABLE, true),
        (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, true),
        (ErrorCode::UNKNOWN_SERVER_ERROR, false),
    ] {
        assert_eq!(is_refreshed_after(code), refreshes, "{code}");
    }
}

#[test]
fn consumer_25_errors_of_topic_ids_refresh_the_metadata() {
    assert!(
        is_refreshed_after(ErrorCode::UNKNOWN_TOPIC_ID)
            && is_refreshed_after(ErrorCode::INCONSISTENT_TOPIC_ID)
    );
}

#[test]
fn consumer_17_unknown_leader_epoch_only_backs_off() {
    assert!(!is_refreshed_after(ErrorCode::UNKNOWN_LEADER_EPOCH));
}

/// Checks that the consumer continues after an error. Returns whether it has refreshed the
/// metadata.
fn is_refreshed_after(code: ErrorCode) -> bool {
    let mut consumer = Consumer::reading(&[]);
    let before = consumer.count(ApiKey::Metadata);
    consumer.refuse(code);
    consumer.append(0, 5);
    consumer.run(secs(2));
    assert_eq!((&consumer.read[&0], consumer.errors.len()), (&all(0..10), 0), "{code}");
    consumer.count(ApiKey::Metadata) > before
}

#[test]
fn consumer_26_server_error_of_a_whole_fetch_is_retried() {
    let mut consumer = Consumer::reading(&[]);
    let logs = Arc::clone(&consumer.logs);
    let mut errors = vec![ErrorCode::UNKNOWN_SERVER_ERROR];
    consumer.harness.peer.script(ApiKey::Fetch, move |request, cluster| match errors.pop() {
        Some(error_code) => request.respond(&FetchResponse { error_code, ..Default::default() }),
        None => logs.lock().expect("no panic").fetch(request, cluster),
    });
    consumer.append(0, 5);
    consumer.run(secs(2));
    assert_eq!((&consumer.read[&0], consumer.errors.len()), (&all(0..10), 0));
}

#[test]
fn consumer_26_server_error_of_a_validation_is_retried() {
    let mut consumer = Consumer::reading(&[]);
    let logs = Arc::clone(&consumer.logs);
    let mut errors = vec![ErrorCode::UNKNOWN_SERVER_ERROR];
    consumer.harness.peer.script(ApiKey::OffsetForLeaderEpoch, move |request, cluster| {
        let Some(error_code) = errors.pop() else {
            return logs.lock().expect("no panic").epoch_ends(request, cluster);
        };
        let partitions = vec![EpochEndOffset { error_code, ..Default::default() }];
        let topics = vec![OffsetForLeaderTopicResult { topic: "t".to_owned(), partitions }];
        request.respond(&OffsetForLeaderEpochResponse { topics, ..Default::default() })
    });
    consumer.cluster().move_leader("t", 0, 2);
    consumer.append(0, 5);
    consumer.run(secs(2));
    assert_eq!((&consumer.read[&0], consumer.errors.len()), (&all(0..10), 0));
}

/// The places in which a leader can return an error to a consumer.
#[derive(Clone, Copy, Debug)]
enum ErrorPlace {
    FetchedPartition,
    WholeFetch,
    Validation,
    Reset,
}

/// Returns an error three times. Checks that the consumer continues, and returns the number of
/// errors that the application got.
fn errors_after(error_code: ErrorCode, place: ErrorPlace) -> usize {
    let mut consumer = Consumer::reading(&[]);
    let logs = Arc::clone(&consumer.logs);
    let mut codes = vec![error_code; 3];
    let api = match place {
        ErrorPlace::FetchedPartition => {
            codes.drain(..).for_each(|code| consumer.refuse(code));
            ApiKey::Fetch
        }
        ErrorPlace::WholeFetch => ApiKey::Fetch,
        ErrorPlace::Validation => {
            consumer.cluster().move_leader("t", 0, 2);
            ApiKey::OffsetForLeaderEpoch
        }
        ErrorPlace::Reset => {
            consumer.handle.seek(&partition(0), StartAt::Tail(5));
            ApiKey::ListOffsets
        }
    };
    consumer.harness.peer.script(api, move |request, cluster| {
        let mut logs = logs.lock().expect("no panic");
        let name = "t".to_owned();
        match (api, codes.pop()) {
            (ApiKey::Fetch, None) => logs.fetch(request, cluster),
            (ApiKey::Fetch, Some(_)) => {
                request.respond(&FetchResponse { error_code, ..Default::default() })
            }
            (ApiKey::ListOffsets, None) => logs.list_offsets(request, cluster),
            (ApiKey::ListOffsets, Some(_)) => {
                let partitions =
                    vec![ListOffsetsPartitionResponse { error_code, ..Default::default() }];
                let topics = vec![ListOffsetsTopicResponse { name, partitions }];
                request.respond(&ListOffsetsResponse { topics, ..Default::default() })
            }
            (_, None) => logs.epoch_ends(request, cluster),
            (_, Some(_)) => {
                let partitions = vec![EpochEndOffset { error_code, ..Default::default() }];
                let topics = vec![OffsetForLeaderTopicResult { topic: name, partitions }];
                request.respond(&OffsetForLeaderEpochResponse { topics, ..Default::default() })
            }
        }
    });
    consumer.append(0, 5);
    consumer.run(secs(5));
    assert_eq!(consumer.read[&0], all(0..10), "{error_code} in {place:?}");
    consumer.errors.len()
}

const ERROR_PLACES: [ErrorPlace; 4] = [
    ErrorPlace::FetchedPartition,
    ErrorPlace::WholeFetch,
    ErrorPlace::Validation,
    ErrorPlace::Reset,
];

#[test]
fn consumer_91_unknown_error_code_is_retried() {
    assert_eq!(ERROR_PLACES.map(|place| errors_after(ErrorCode(5120), place)), [0; 4]);
}

#[test]
fn consumer_91_unexpected_code_is_one_error_and_recovers() {
    assert_eq!(
        ERROR_PLACES.map(|place| errors_after(ErrorCode::BROKER_NOT_AVAILABLE, place)),
        [1; 4]
    );
}

#[test]
fn consumer_26_leader_hint_is_followed_without_a_refresh() {
    let mut consumer = Consumer::reading(&[]);
    consumer.harness.peer.script(ApiKey::Metadata, |_, _| Reply::Nothing);
    consumer.cluster().move_leader("t", 0, 2);
    consumer.refuse(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    consumer.logs().responses[0].current_leader =
        LeaderIdAndEpoch { leader_id: 2, leader_epoch: 1 };
    consumer.append(0, 5);
    consumer.run(secs(1));
    assert_eq!(consumer.read[&0], all(0..10));
}

#[test]
fn consumer_27_corrupt_message_is_reported_and_fetched_again() {
    let mut consumer = Consumer::reading(&[]);
    consumer.refuse(ErrorCode::CORRUPT_MESSAGE);
    consumer.run(secs(1));
    let error = consumer.only_error();
    assert_eq!((error.kind(), error.offset()), (ErrorKind::Corrupt, Some(5)));
    assert_eq!(consumer.handle.position(&partition(0)), Some(5));
    consumer.append(0, 5);
    consumer.run(secs(1));
    assert_eq!(consumer.read[&0], all(0..10));
}

/// Reads a log with these batches after offset 4, whose last stable offset is 20. Producer 1 has
/// aborted a transaction.
fn read_committed(batches: &[Vec<u8>]) -> Consumer {
    let mut consumer = Consumer::reading(&[("isolation.level", "read_committed")]);
    consumer.append(0, 15);
    consumer.logs().responses.push_back(PartitionData {
        records: Some(batches.concat().into()),
        aborted_transactions: Some(vec![AbortedTransaction { producer_id: 1, first_offset: 5 }]),
        last_stable_offset: 20,
        high_watermark: 30,
        ..Default::default()
    });
    consumer.run(secs(1));
    consumer
}

fn transactional(base_offset: i64, producer_id: i64) -> Vec<u8> {
    let mut batch = BatchBuilder::new(Vec::new());
    batch.append(0, None, None, &[]);
    batch.seal(Seal { base_offset, producer_id, transactional: true, ..Default::default() })
}

fn marker(offset: i64, producer_id: i64, commit: bool) -> Vec<u8> {
    let mut batch = EndTransactionMarker { commit, coordinator_epoch: 0 }.to_batch(
        0,
        producer_id,
        0,
        Vec::new(),
    );
    batch[..8].copy_from_slice(&offset.to_be_bytes());
    batch
}

#[test]
fn consumer_28_compacted_transactions_are_left_out() {
    let without_data = [marker(7, 1, false), transactional(9, 1), marker(19, 1, true)];
    let without_marker = [transactional(7, 1), transactional(9, 2), transactional(19, 1)];
    for log in [without_data, without_marker] {
        let consumer = read_committed(&log);
        assert_eq!(consumer.read[&0][5..], [9]);
        assert_eq!(
            consumer.harness.peer.asked(ApiKey::Fetch)[0].decode::<FetchRequest>().isolation_level,
            1
        );
    }
}

#[test]
fn field_35_lag_of_a_transactional_topic_reaches_zero() {
    let Consumer { handle, .. } = &read_committed(&[transactional(5, 1), marker(19, 1, false)]);
    assert_eq!((handle.position(&partition(0)), handle.lag(&partition(0))), (Some(20), Some(0)));
}

#[test]
fn consumer_30_throttled_broker_gets_no_fetch() {
    let mut consumer = Consumer::new(&[1, 2], &[]);
    (0..2).for_each(|id| consumer.append(id, 30));
    consumer.logs().throttles.insert(1, 5_000);
    consumer.assign(&[(0, 0), (1, 0)]);
    consumer.run(ms(4_900));
    assert_eq!(consumer.read, BTreeMap::from([(0, all(0..10)), (1, all(0..30))]));
    consumer.run(ms(200));
    assert_eq!(consumer.read[&0], all(0..30));
}

/// The time for 1,000 fetches from broker 1, with a seek in between, is the same with and without a
/// silent broker 2.
#[test]
fn consumer_32_silent_broker_adds_no_latency_to_others() {
    let times = [false, true].map(|is_silent| {
        let mut consumer = Consumer::new(&[1, 2], &[]);
        consumer.append(0, 10_000);
        consumer.assign(&[(0, 0), (1, 0)]);
        consumer.run(ms(100));
        consumer.harness.peer.broker(2).silent = is_silent;
        consumer.handle.seek(&partition(1), StartAt::End);
        consumer.handle.seek(&partition(0), StartAt::Beginning);
        consumer.run(secs(3));
        assert_eq!(consumer.read[&0].last(), Some(&9_999));
        let fetches = consumer.harness.peer.asked(ApiKey::Fetch).into_iter();
        fetches.filter(|fetch| fetch.broker == 1).map(|fetch| fetch.at).collect::<Vec<_>>()
    });
    assert_eq!(times[0], times[1]);
}

#[test]
fn consumer_34_late_answer_of_the_old_leader_is_dropped() {
    let mut consumer = Consumer::reading(&[("fetch.max.bytes", "1")]);
    consumer.harness.peer.broker(1).delay = secs(10);
    consumer.append(0, 5);
    consumer.run(secs(1));
    consumer.cluster().move_leader("t", 0, 2);
    consumer.run(secs(5));
    assert_eq!(consumer.read[&0], all(0..10), "from the new leader");
    consumer.harness.peer.broker(1).delay = Duration::ZERO;
    consumer.run(secs(20));
    consumer.cluster().move_leader("t", 0, 1);
    consumer.append(0, 5);
    consumer.run(secs(2));
    assert_eq!(consumer.read[&0], all(0..15), "the old leader is used again");
}

#[test]
fn field_33_error_of_a_follower_returns_to_the_leader() {
    for code in [Some(ErrorCode::OFFSET_OUT_OF_RANGE), Some(ErrorCode::KAFKA_STORAGE_ERROR), None] {
        let mut consumer = consumer_in_a_rack();
        consumer.harness.peer.requests.clear();
        match code {
            Some(code) => consumer.refuse(code),
            None => consumer.harness.disconnect(3, "reset"),
        }
        consumer.append(0, 5);
        consumer.run(secs(2));
        assert!(
            consumer.harness.peer.asked(ApiKey::Fetch).iter().any(|fetch| fetch.broker == 1),
            "{code:?}"
        );
        assert_eq!(
            (&consumer.read[&0], consumer.count(ApiKey::ListOffsets)),
            (&all(0..10), 0),
            "no reset"
        );
    }
}

#[test]
fn consumer_29_offline_replica_is_left_for_the_leader() {
    let mut consumer = consumer_in_a_rack();
    consumer.harness.peer.script(ApiKey::Metadata, |request, cluster| {
        let mut response = cluster.metadata(&request.decode());
        let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        partitions.for_each(|partition| partition.offline_replicas = vec![3]);
        request.respond(&response)
    });
    // A lost connection to any broker refreshes the metadata.
    consumer.harness.disconnect(1, "reset");
    consumer.run(secs(5));
    assert!(!last_fetched(&consumer).contains(&3));
}

#[test]
fn consumer_06_paused_records_make_room_for_other_partitions() {
    let mut consumer =
        Consumer::new(&[1, 1], &[("fetch.max.bytes", "24000"), ("max.poll.records", "3")]);
    consumer.append(0, 100);
    consumer.assign(&[(0, 0), (1, 0)]);
    consumer.harness.advance(secs(1));
    assert!(consumer.poll().is_ready() && consumer.handle.pause(&partition(0)));
    consumer.append(1, 100);
    consumer.run(secs(1));
    assert_eq!(consumer.read, BTreeMap::from([(1, all(0..100))]));
    consumer.handle.resume(&partition(0));
    consumer.run(secs(1));
    assert_eq!(consumer.read[&0], all(3..100));
}

#[test]
fn consumer_74_denied_fetch_is_one_error_and_recovers() {
    let mut consumer = Consumer::reading(&[]);
    let code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
    (0..5).for_each(|_| consumer.refuse(code));
    consumer.append(0, 5);
    consumer.run(secs(5));
    assert_eq!(consumer.only_error().code(), Some(code));
    assert_eq!(consumer.read[&0], all(0..10));
}

#[test]
fn consumer_74_denied_metadata_is_one_error_and_recovers() {
    let mut consumer = Consumer::new(&[1], &[]);
    consumer.cluster().topic("t").error = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
    consumer.append(0, 5);
    consumer.handle.assign([(partition(0), StartAt::Beginning)].into());
    consumer.run(secs(5));
    let pending = consumer.find(StartAt::End, 1, Instant::FAR_FUTURE);
    assert_eq!(
        consumer.offsets(pending).expect_err("denied").to_string(),
        "not authorized to access topic `t`"
    );
    consumer.cluster().topic("t").error = ErrorCode::NONE;
    consumer.run(secs(3));
    assert_eq!((&consumer.read[&0], consumer.errors.len()), (&all(0..5), 1));
}

#[test]
fn partition_that_comes_twice_in_an_answer_is_read_once() {
    let mut consumer = Consumer::new(&[1], &[]);
    consumer.logs().repeats_partitions = true;
    consumer.append(0, 25);
    consumer.assign(&[(0, 0)]);
    consumer.run(secs(1));
    assert_eq!(consumer.read, BTreeMap::from([(0, all(0..25))]));
}

/// One partition is busy, the other idle. The client prefetches a quarter of fetch.max.bytes.
#[test]
fn consumer_21_slow_application_stops_the_fetching() {
    let fetch =
        10 * (batch(0, 0).len() + size_of::<AnyRecordBatch>()) + size_of::<FetchedBatches>();
    let limit = (4 * 8 * fetch).to_string();
    let mut consumer = Consumer::new(&[1, 1], &[("fetch.max.bytes", &limit)]);
    consumer.append(0, 1_000);
    consumer.assign(&[(0, 0), (1, 0)]);
    consumer.harness.advance(secs(5));
    assert_eq!(consumer.logs().named.len(), 8, "each brings 10 records");
    let begun = consumer.harness.now;
    while consumer.read.get(&0).is_none_or(|read| read.len() < 1_000) {
        consumer.run(ms(1));
    }
    assert!(consumer.harness.now - begun < ms(400), "no fetch waits for the idle partition");
    assert_eq!(consumer.read, BTreeMap::from([(0, all(0..1_000))]));
}

/// Each of these would fail again in the same way, however often it is sent.
#[test]
fn permanent_failure_of_a_fetch_reaches_its_partitions() {
    let refuse = |request: &PeerRequest, _: &mut FakeCluster| {
        request.respond(&FetchResponse {
            error_code: ErrorCode::INVALID_REQUEST,
            ..Default::default()
        })
    };
    let mut refused = Consumer::new(&[1, 2], &[]);
    refused.harness.peer.script(ApiKey::Fetch, refuse);
    let mut unsupported = Consumer::new(&[1, 2], &[]);
    for id in 1..=2 {
        unsupported.harness.peer.broker(id).max_versions.insert(ApiKey::Fetch as i16, 3);
    }
    for (mut consumer, reason, ends) in
        [(refused, "INVALID_REQUEST", false), (unsupported, "does not support", true)]
    {
        consumer.assign(&[(0, 0), (1, 0)]);
        consumer.run(secs(1));
        assert_eq!(consumer.errors.len(), 2);
        assert!(
            consumer.errors.iter().all(|error| error.to_string().contains(reason)),
            "{:?}",
            consumer.errors
        );
        assert_eq!(
            matches!(consumer.poll(), Poll::Ready(None)),
            ends,
            "a refusal is retried (consumer_91)"
        );
    }
}

#[test]
fn retriable_fetch_failure_is_retried_with_backoff() {
    let mut consumer = Consumer::new(&[1], &[]);
    consumer.harness.peer.script(ApiKey::Fetch, |request, _| {
        request.respond(&FetchResponse {
            error_code: ErrorCode::REQUEST_TIMED_OUT,
            ..Default::default()
        })
    });
    consumer.assign(&[(0, 0)]);
    consumer.run(secs(10));
    crate::support::assert_gaps(
        &consumer.harness.peer.gaps(ApiKey::Fetch),
        &[100, 200, 400, 800, 1000, 1000],
    );
    assert!(consumer.errors.is_empty());
}
