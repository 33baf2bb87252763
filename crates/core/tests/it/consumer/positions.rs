//! Positions: resets, seeks, validation, and offsets by time.

use super::*;

#[test]
fn consumer_03_consumer_without_a_group_needs_no_coordinator() {
    let consumer = Consumer::reading(&[]);
    assert_eq!((&consumer.read[&0], consumer.count(ApiKey::FindCoordinator)), (&all(0..5), 0));
}

/// The reset runs shortly after second 21, long after the client was built.
#[test]
fn consumer_10_by_duration_starts_at_that_age_or_at_the_end() {
    for (policy, first) in
        [("by_duration:PT15S", 7), ("by_duration:PT1S", 10), ("by_duration:P9D", 0)]
    {
        let mut consumer = Consumer::new(&[1], &[("auto.offset.reset", policy)]);
        consumer.append(0, 10);
        consumer.run(secs(20));
        consumer.assign(&[(0, 77)]);
        consumer.run(secs(1));
        consumer.append(0, 1);
        consumer.run(secs(1));
        assert_eq!(consumer.read[&0], all(first..11), "{policy}");
    }
}

#[test]
fn consumer_10_end_of_read_committed_is_the_last_stable_offset() {
    let mut consumer = Consumer::new(
        &[1],
        &[("auto.offset.reset", "latest"), ("isolation.level", "read_committed")],
    );
    consumer.assign(&[(0, 77)]);
    consumer.run(secs(1));
    let asked: ListOffsetsRequest = consumer.harness.peer.asked(ApiKey::ListOffsets)[0].decode();
    assert_eq!(
        (asked.isolation_level, asked.topics[0].partitions[0].timestamp),
        (1, LATEST_TIMESTAMP)
    );
}

#[test]
fn consumer_11_seek_wins_over_answers_in_flight() {
    for (api, start) in [
        (ApiKey::Fetch, 0),
        (ApiKey::Fetch, 77),
        (ApiKey::ListOffsets, 77),
        (ApiKey::OffsetForLeaderEpoch, 0),
    ] {
        let mut consumer = Consumer::new(&[1], &[("auto.offset.reset", "earliest")]);
        consumer.append(0, 10);
        consumer.assign(&[(0, start)]);
        if api == ApiKey::OffsetForLeaderEpoch {
            consumer.harness.advance(secs(1));
            consumer.cluster().move_leader("t", 0, 2);
        }
        consumer.harness.run_until(secs(5), |harness| harness.peer.count(api) == 1);
        consumer.handle.seek(&partition(0), StartAt::Offset(7));
        consumer.run(secs(2));
        assert_eq!(consumer.read[&0], all(7..10), "{api} from {start}");
    }
}

#[test]
fn consumer_17_fenced_epoch_refreshes_and_then_validates() {
    let mut consumer = Consumer::reading(&[]);
    consumer.harness.peer.requests.clear();
    consumer.cluster().move_leader("t", 0, 1);
    consumer.run(secs(2));
    let apis = consumer.harness.peer.requests.iter().map(|request| request.api);
    let apis: Vec<_> = apis.filter(|api| *api != ApiKey::ApiVersions).collect();
    assert_eq!(
        apis[..4],
        [ApiKey::Fetch, ApiKey::Metadata, ApiKey::OffsetForLeaderEpoch, ApiKey::Fetch]
    );
}

#[test]
fn consumer_15_old_broker_is_not_asked_to_validate() {
    let mut consumer = Consumer::reading(&[]);
    consumer.harness.peer.broker(2).max_versions.insert(ApiKey::OffsetForLeaderEpoch as i16, 2);
    consumer.harness.disconnect(2, "downgraded");
    consumer.cluster().move_leader("t", 0, 2);
    consumer.append(0, 5);
    consumer.run(secs(2));
    assert_eq!(
        (&consumer.read[&0], consumer.count(ApiKey::OffsetForLeaderEpoch)),
        (&all(0..10), 0)
    );
}

#[test]
fn consumer_16_unknown_end_of_the_epoch_applies_the_policy() {
    let mut consumer = Consumer::reading(&[("auto.offset.reset", "earliest")]);
    consumer.harness.peer.script(ApiKey::OffsetForLeaderEpoch, |request, _| {
        let topic = OffsetForLeaderTopicResult {
            topic: "t".to_owned(),
            partitions: vec![EpochEndOffset::default()],
        };
        request.respond(&OffsetForLeaderEpochResponse { topics: vec![topic], ..Default::default() })
    });
    consumer.cluster().move_leader("t", 0, 2);
    consumer.run(secs(2));
    assert_eq!(consumer.read[&0], all(0..5).repeat(2));
}

#[test]
fn consumer_18_time_gives_offset_and_epoch_or_nothing() {
    let mut consumer = Consumer::new(&[1, 1, 2], &[]);
    (0..2).for_each(|id| consumer.append(id, 10));
    let times = (0..).map(partition).zip([2_500, 99_000, 0]).collect();
    let pending = consumer.handle.find_times(times, Instant::FAR_FUTURE);
    let found = consumer.offsets(pending).expect("offsets");
    let found: Vec<_> = found
        .iter()
        .map(|(of, found)| (of.partition, found.offset, found.timestamp, found.leader_epoch))
        .collect();
    assert_eq!((found, consumer.count(ApiKey::ListOffsets)), (vec![(0, 3, 3_000, Some(0))], 2));
}

#[test]
fn refused_look_up_fails_its_call_and_its_partition() {
    for code in [ErrorCode::TOPIC_AUTHORIZATION_FAILED, ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT] {
        let mut consumer = Consumer::new(&[1], &[("auto.offset.reset", "earliest")]);
        consumer.harness.peer.script(ApiKey::ListOffsets, move |asked, _| {
            let partitions =
                vec![ListOffsetsPartitionResponse { error_code: code, ..Default::default() }];
            let topics = vec![ListOffsetsTopicResponse { name: "t".to_owned(), partitions }];
            asked.respond(&ListOffsetsResponse { topics, ..Default::default() })
        });
        let pending = consumer.find(StartAt::End, 1, consumer.harness.now + secs(9));
        let mut errors = vec![consumer.offsets(pending).expect_err("refused")];
        consumer.assign(&[(0, 77)]);
        consumer.run(secs(1));
        errors.push(consumer.errors[0].clone());
        assert!(errors.iter().all(|error| error.code() == Some(code)), "{errors:?}");
        assert_eq!((errors[1].topic(), errors[1].partition()), (Some("t"), Some(0)));
        let is_denied = code == ErrorCode::TOPIC_AUTHORIZATION_FAILED;
        assert_eq!(
            errors[1].to_string().contains("cannot be fetched"),
            !is_denied,
            "{}",
            errors[1]
        );
    }
}

#[test]
fn dropped_look_up_is_not_repeated() {
    let mut consumer = Consumer::new(&[1], &[]);
    consumer.harness.peer.script(ApiKey::ListOffsets, |_, _| Reply::Disconnect);
    let pending = consumer.find(StartAt::End, 1, consumer.harness.now + secs(60));
    consumer.run(secs(1));
    drop(pending);
    consumer.run(secs(1));
    let count = consumer.count(ApiKey::ListOffsets);
    consumer.run(secs(9));
    assert!(count > 0 && consumer.count(ApiKey::ListOffsets) == count);
}

#[test]
fn denial_from_before_a_look_up_does_not_fail_it() {
    let mut consumer = Consumer::new(&[1], &[]);
    for error in [ErrorCode::TOPIC_AUTHORIZATION_FAILED, ErrorCode::NONE] {
        consumer.cluster().topic("t").error = error;
        let pending = consumer.find(StartAt::End, 1, consumer.harness.now + secs(9));
        assert_eq!(consumer.offsets(pending).is_ok(), error.is_ok());
    }
}

#[test]
fn consumer_13_position_out_of_range_is_an_error() {
    let mut consumer = Consumer::new(&[1, 1], &[]);
    consumer.append(1, 3);
    consumer.assign(&[(0, 7), (1, 0)]);
    consumer.run(secs(1));
    assert_eq!(
        consumer.only_error().to_string(),
        "offset 7 of t-0 is not in the log; the log starts at 0 and ends at 0"
    );
    assert_eq!(consumer.read, BTreeMap::from([(1, all(0..3))]), "others are read");
    assert_eq!(consumer.handle.position(&partition(0)), Some(7));
}

#[test]
fn consumer_12_position_out_of_range_is_reset_by_the_policy() {
    for (policy, expected) in [("earliest", all(2..9)), ("latest", all(6..9))] {
        let mut consumer = Consumer::new(&[1], &[("auto.offset.reset", policy)]);
        consumer.logs().logs.insert(("t".to_owned(), 0), FakeLog { start: 2, epochs: vec![0; 4] });
        consumer.assign(&[(0, 77)]);
        consumer.run(secs(1));
        consumer.append(0, 3);
        consumer.run(secs(1));
        assert_eq!(consumer.read, BTreeMap::from([(0, expected)]), "{policy}");
        assert_eq!(consumer.harness.peer.count(ApiKey::ListOffsets), 1, "once");
    }
}

#[test]
fn consumer_14_offsets_are_asked_of_each_leader_once() {
    let mut consumer = Consumer::new(&[1, 2, 1, 2, 1], &[]);
    (0..5).for_each(|id| consumer.append(id, usize::try_from(id).expect("positive")));
    let deadline = consumer.harness.now + secs(30);
    let pending = consumer.find(StartAt::End, 5, deadline);
    let found = consumer.offsets(pending).expect("offsets");
    assert_eq!(
        found.into_values().map(|found| found.offset).collect::<Vec<_>>(),
        (0..5).collect::<Vec<_>>()
    );
    assert_eq!(consumer.harness.peer.count(ApiKey::ListOffsets), 2);
    // One of a broker's three partitions has a new leader. Only its offset is requested again.
    consumer.cluster().move_leader("t", 4, 3);
    let pending = consumer.find(StartAt::Beginning, 5, deadline);
    assert_eq!(consumer.offsets(pending).expect("offsets").len(), 5);
    let asked = consumer.harness.peer.asked(ApiKey::ListOffsets);
    assert_eq!(asked.iter().map(|asked| asked.broker).collect::<Vec<_>>(), [1, 2, 1, 2, 3]);
    let last: ListOffsetsRequest = asked[4].decode();
    assert_eq!(last.topics[0].partitions.len(), 1);
}

#[test]
fn partitions_are_read_from_their_starts() {
    let mut consumer = Consumer::new(&[1, 1, 2, 2], &[]);
    (0..4).for_each(|id| consumer.append(id, 10));
    let starts = [StartAt::Beginning, StartAt::End, StartAt::Tail(3), StartAt::Tail(99)];
    consumer.handle.assign((0..).map(partition).zip(starts).collect());
    assert_eq!(consumer.handle.position(&partition(0)), None, "its leader was not asked yet");
    consumer.run(secs(1));
    consumer.append(1, 2);
    consumer.run(secs(1));
    let read: Vec<_> = consumer.read.values().cloned().collect();
    assert_eq!(read, [all(0..10), all(10..12), all(7..10), all(0..10)]);
    assert_eq!([0, 1].map(|id| consumer.handle.position(&partition(id))), [Some(10), Some(12)]);
    assert_eq!(consumer.handle.lag(&partition(1)), Some(0));
}

#[test]
fn consumer_06_seek_and_pause_concern_one_partition() {
    let mut consumer = Consumer::new(&[1, 1], &[]);
    consumer.assign(&[(0, 0), (1, 0)]);
    consumer.append(0, 5);
    consumer.run(secs(1));
    assert!(consumer.handle.seek(&partition(0), StartAt::Offset(3)));
    assert!(consumer.handle.pause(&partition(1)));
    (0..2).for_each(|id| consumer.append(id, 2));
    consumer.run(secs(1));
    assert_eq!(consumer.read[&0], [all(0..5), all(3..7)].concat());
    assert_eq!(consumer.read.get(&1), None, "paused");
    assert!(consumer.handle.resume(&partition(1)));
    consumer.run(secs(1));
    assert_eq!(consumer.read[&1], all(0..2));
    assert!(!consumer.handle.seek(&partition(7), StartAt::End), "not assigned");
}

#[test]
fn consumer_13_seek_after_an_error_continues_the_partition() {
    let mut consumer = Consumer::new(&[1, 1], &[]);
    consumer.append(0, 5);
    consumer.assign(&[(0, 77), (1, 0)]);
    consumer.run(secs(1));
    assert_eq!(
        consumer.only_error().to_string(),
        "offset 77 of t-0 is not in the log; the log starts at 0 and ends at 5"
    );
    assert!(consumer.handle.seek(&partition(0), StartAt::Beginning));
    consumer.run(secs(1));
    assert_eq!(consumer.read[&0], all(0..5));
}

#[test]
fn consumer_18_offset_timeout_names_the_partition_and_cause() {
    let mut consumer = Consumer::new(&[1, 2], &[]);
    consumer.cluster().partition("t", 1).leader = -1;
    let deadline = consumer.harness.now + secs(5);
    let pending = consumer.find(StartAt::End, 2, deadline);
    let error = consumer.offsets(pending).expect_err("one has no leader");
    assert_eq!(error.kind(), ErrorKind::Timeout);
    assert_eq!(
        error.to_string(),
        "no answer from the leader of t-1 within 5000 ms: t-1 has no leader"
    );
    assert_eq!(consumer.harness.now, deadline);
}

#[test]
fn consumer_that_is_dropped_leaves_no_call_waiting() {
    let mut consumer = Consumer::new(&[1], &[]);
    consumer.assign(&[(0, 0)]);
    let deadline = consumer.harness.now + secs(30);
    let mut pending = consumer.find(StartAt::End, 1, deadline);
    assert!(consumer.poll().is_pending());
    let Consumer { harness, handle, .. } = consumer;
    drop(harness);
    let mut late = handle.find_offsets(BTreeMap::from([(partition(0), StartAt::End)]), deadline);
    for pending in [&mut pending, &mut late] {
        assert!(
            matches!(pending.try_take(), Some(Err(error)) if error.kind() == ErrorKind::Bug),
            "the caller closed nothing"
        );
    }
    assert!(matches!(handle.poll_next(&mut Context::from_waker(Waker::noop())), Poll::Ready(None)));
    assert!(handle.metadata().view().fatal.is_some());
}
