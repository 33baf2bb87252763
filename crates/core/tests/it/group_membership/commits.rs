//! Commits and their errors.

use milena_core::consumer::group::{CommitMode, CommitScope};
use milena_core::consumer::{RecordOrigin, StartAt};
use milena_protocol::messages::fetch_response::PartitionData;
use milena_protocol::messages::{FetchResponse, FetchableTopicResponse, OffsetCommitResponse};
use milena_protocol::records::EndTransactionMarker;

use super::*;
use crate::support::{Reply, assert_gaps};

const MANUAL: (&str, &str) = ("enable.auto.commit", "false");
const STORING: (&str, &str) = ("enable.auto.offset.store", "false");
const LOADING: ErrorCode = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;

/// The records before the marker at offset 9 were compacted away.
#[test]
fn consumer_19_position_after_a_marker_is_committed() {
    let mut world = World::of_one(1, &[]);
    let mut marker =
        EndTransactionMarker { commit: true, coordinator_epoch: 0 }.to_batch(0, 1, 0, Vec::new());
    marker[..8].copy_from_slice(&9_i64.to_be_bytes());
    let mut records = Some(marker.into());
    world.peer().script(ApiKey::Fetch, move |request, cluster| {
        let partitions = vec![PartitionData {
            records: records.take(),
            high_watermark: 10,
            ..Default::default()
        }];
        let responses = vec![FetchableTopicResponse {
            topic_id: cluster.topic("t").id,
            partitions,
            ..Default::default()
        }];
        Reply::After(
            ms(500),
            Box::new(request.respond(&FetchResponse { responses, ..Default::default() })),
        )
    });
    world.run(secs(10));
    assert_eq!(world.group().committed[&partition(0)], 10);
    assert_eq!(world.members[0].handle.consumer().lag(&partition(0)), Some(0));
}

#[test]
fn consumer_20_offset_of_a_deleted_topic_is_not_committed() {
    // While old records are unread, there is nothing to commit. After them, the position is the
    // start of the new log.
    for (taken, committed) in [("5", None), ("10", Some(&0))] {
        let settings = [
            MANUAL,
            ("metadata.max.age.ms", "1000"),
            ("auto.offset.reset", "earliest"),
            ("max.poll.records", taken),
        ];
        let mut world = World::of_one(1, &settings);
        world.append(10);
        world.members[0].polls = false;
        world.run(secs(1));
        world.members[0].take_records();
        world.peer().cluster.create("t", &[1]);
        world.run(secs(3));
        let pending = world.members[0].commit_all();
        assert_eq!(outcome(&mut world, pending).is_ok(), committed.is_some(), "consumer_80");
        assert_eq!(world.group().committed.get(&partition(0)), committed);
    }
}

#[test]
fn consumer_20_lagging_broker_does_not_reset_the_position() {
    let mut world = World::of_one(1, &[("metadata.max.age.ms", "1000")]);
    let outdated = world.peer().cluster.clone();
    world.peer().cluster.create("t", &[1]);
    world.run(secs(3));
    world.append(3);
    world.run(secs(1));
    let mut lagging = None;
    world.peer().script(ApiKey::Metadata, move |request, _| {
        let lags = *lagging.get_or_insert(request.broker) == request.broker;
        if lags { request.respond(&outdated.metadata(&request.decode())) } else { Reply::AsUsual }
    });
    world.run(secs(20));
    world.append(1);
    world.run(secs(1));
    assert_eq!(world.members[0].read[&partition(0)], [0, 1, 2, 3]);
}

#[test]
fn consumer_20_same_offset_is_committed_again_for_a_new_topic() {
    let mut world = World::of_one(1, &[MANUAL, ("metadata.max.age.ms", "1000")]);
    world.append(5);
    for _ in 0..2 {
        world.run(secs(3));
        let pending = world.members[0].commit_all();
        assert!(outcome(&mut world, pending).is_ok());
        assert_eq!(world.group().committed.remove(&partition(0)), Some(5));
        world.peer().cluster.create("t", &[1]);
    }
}

#[test]
fn consumer_60_position_of_a_seek_is_committed() {
    let mut world = World::of_one(1, &[]);
    world.append(7);
    world.members[0].handle.consumer().seek(&partition(0), StartAt::End);
    world.run(secs(6));
    assert_eq!((world.group().committed[&partition(0)], world.members[0].read.len()), (7, 0));
}

#[test]
fn without_auto_store_only_stored_offsets_are_committed() {
    let mut world = World::of_one(1, &[("enable.auto.offset.store", "false")]);
    world.append(7);
    for expected in [0, 3] {
        world.run(secs(6));
        assert_eq!(world.group().committed[&partition(0)], expected);
        world.members[0].handle.store_record(&partition(0), &3.into(), RecordOrigin::default());
    }
}

#[test]
fn consumer_61_failed_auto_commit_is_repeated_after_the_backoff() {
    let mut world = World::of_one(1, &[]);
    world.peer().requests.clear();
    world.refuse(ApiKey::OffsetCommit, LOADING, 3);
    world.append(1);
    world.run(secs(6));
    assert_gaps(&world.peer().gaps(ApiKey::OffsetCommit), &[100, 200, 400]);
    assert!(world.members[0].errors.is_empty(), "consumer_73: retriable errors are not returned");
}

#[test]
fn consumer_62_failed_asynchronous_commit_is_not_repeated() {
    let mut world = World::of_one(1, &[MANUAL]);
    world.refuse(ApiKey::OffsetCommit, LOADING, 1);
    let member = &mut world.members[0];
    let mut first = member.handle.commit(CommitScope::All, CommitMode::Async, member.harness.now);
    member.harness.poll();
    let second = member.commit(0, 5);
    assert!(outcome(&mut world, second).is_ok());
    assert!(matches!(first.try_take(), Some(Err(error)) if error.code() == Some(LOADING)));
    assert_eq!(world.group().commits.iter().map(|commit| commit.offset).collect::<Vec<_>>(), [5]);
}

#[test]
fn consumer_63_timeout_of_a_commit_names_the_last_cause() {
    for (is_silent, cause) in
        [(false, "COORDINATOR_LOAD_IN_PROGRESS"), (true, "the coordinator of group `g`")]
    {
        let mut world = World::of_one(1, &[MANUAL, ("default.api.timeout.ms", "5000")]);
        world.refuse(ApiKey::OffsetCommit, LOADING, 100);
        world.peer().broker(2).silent = is_silent;
        let pending = world.members[0].commit_all();
        let error = outcome(&mut world, pending).expect_err("no success").to_string();
        assert!(error.contains("after 5000 ms") && error.contains(cause), "{error}");
    }
}

/// The second and the third call share a request, whose response arrives after 4 s.
#[test]
fn consumer_63_call_in_flight_times_out_without_ending_its_request() {
    let mut world = World::of_one(1, &[MANUAL, ("default.api.timeout.ms", "3000")]);
    world.peer().broker(2).delay = secs(2);
    let mut calls = [(1, ms(100)), (2, ms(1_800)), (3, ms(1_150))].map(|(offset, pause)| {
        let pending = world.members[0].commit(0, offset);
        world.run(pause);
        pending
    });
    assert!(calls[1].try_take().is_none());

    world.run(ms(100));
    let error = calls[1].try_take().expect("it has ended").expect_err("a timeout").to_string();
    assert!(error.contains("after 3000 ms") && error.contains("coordinator"), "{error}");

    world.run(secs(1));
    assert!(matches!(calls[2].try_take(), Some(Ok(()))));
    assert_eq!(world.peer().count(ApiKey::OffsetCommit), 2);
}

/// A consumer that has assigned partition 0 to itself, and whose calls time out after a second.
fn with_assigned_partition() -> World {
    let mut world = World::new(1);
    world.append(9);
    world.add_unsubscribed(&[MANUAL, ("default.api.timeout.ms", "1000")]);
    let member = &mut world.members[0];
    member.polls = false;
    member.owned.insert(partition(0));
    member.handle.assign([(partition(0), StartAt::Beginning)].into(), member.harness.now);
    world.run(secs(1));
    world
}

/// Without a generation, the coordinator would accept the offset however late it came.
#[test]
fn consumer_63_request_is_not_sent_after_all_its_calls_have_timed_out() {
    let mut world = with_assigned_partition();
    world.refuse(ApiKey::FindCoordinator, ErrorCode::COORDINATOR_NOT_AVAILABLE, 100);
    let pending = world.members[0].commit(0, 5);
    assert!(outcome(&mut world, pending).is_err());

    world.group().refusals.clear();
    world.run(secs(10));
    assert_eq!(world.peer().count(ApiKey::OffsetCommit), 0);
}

/// The commit waits for a retry when the partition is assigned again. It then succeeds, or times
/// out.
#[test]
fn lookup_of_the_start_waits_until_the_commit_of_its_partition_has_ended() {
    for (refusals, first) in [(2, 5), (100, 3)] {
        let mut world = with_assigned_partition();
        world.group().committed.insert(partition(0), 3);
        world.refuse(ApiKey::OffsetCommit, LOADING, refusals);
        drop([4, 5].map(|offset| world.members[0].commit(0, offset)));

        for starts in [BTreeMap::new(), [(partition(0), StartAt::Committed)].into()] {
            world.run(ms(50));
            world.members[0].handle.assign(starts, world.members[0].harness.now);
        }
        world.members[0].polls = true;
        world.run(secs(2));
        assert_eq!(world.members[0].read[&partition(0)][0], first);
    }
}

#[test]
fn consumer_63_unknown_topic_is_retried_while_it_exists() {
    for code in [ErrorCode::UNKNOWN_TOPIC_ID, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION] {
        let mut world = World::new(1);
        world.add_unsubscribed(&[MANUAL]);
        let member = &world.members[0];
        member.handle.assign([(partition(0), StartAt::Beginning)].into(), member.harness.now);
        world.run(secs(1));
        world.refuse(ApiKey::OffsetCommit, code, 3);
        let pending = world.members[0].commit(0, 5);
        assert!(outcome(&mut world, pending).is_ok());
        assert_eq!(world.group().committed[&partition(0)], 5);

        world.peer().cluster.topics.clear();
        world.refuse(ApiKey::OffsetCommit, code, 10);
        let pending = world.members[0].commit(0, 6);
        let error = outcome(&mut world, pending).expect_err("refused");
        assert_eq!((error.code(), error.partition()), (Some(code), Some(0)));
    }
}

#[test]
fn field_27_waiting_commit_ends_with_the_ownership() {
    let mut world = World::of_one(1, &[MANUAL, ("retry.backoff.ms", "10000")]);
    world.refuse(ApiKey::OffsetCommit, LOADING, 1);
    world.refuse(ApiKey::Heartbeat, ErrorCode::ILLEGAL_GENERATION, 1);
    let pending = world.members[0].commit(0, 3);
    assert!(is_not_owned(&outcome(&mut world, pending)));
    assert_eq!(
        (world.sizes(), world.group().commits.len()),
        (vec![1], 0),
        "although it has the partition again"
    );
}

#[test]
fn consumer_65_refused_partition_is_named_and_others_commit() {
    for code in [ErrorCode::OFFSET_METADATA_TOO_LARGE, ErrorCode::TOPIC_AUTHORIZATION_FAILED] {
        let mut world = World::of_one(3, &[MANUAL]);
        world.append(5);
        world.run(secs(1));
        world.group().partition_errors.insert(partition(1), code);
        let pending = world.members[0].commit_all();
        let error = outcome(&mut world, pending).expect_err("refused").to_string();
        assert!(
            error.starts_with(&format!("the offset of t-1 was not committed: {code}")),
            "{error}"
        );
        assert_eq!(
            world.group().commits.iter().map(|of| (of.offset, of.leader_epoch)).collect::<Vec<_>>(),
            [(5, 0); 2]
        );
    }
}

#[test]
fn consumer_73_error_of_auto_commit_is_returned_once() {
    let mut world = World::of_one(1, &[]);
    world.group().partition_errors.insert(partition(0), ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    world.append(5);
    world.run(secs(30));
    let [error] = &world.members[0].errors[..] else { panic!("{:?}", world.members[0].errors) };
    assert!(error.to_string().starts_with("the offset of t-0 was not committed"), "{error}");
}

#[test]
fn consumer_69_rebalance_waits_for_a_commit_of_the_callback() {
    let mut world = World::of_one(2, &[MANUAL]);
    world.add(&[MANUAL]);
    world.enter_callback();
    world.refuse(ApiKey::OffsetCommit, LOADING, 3);
    let pending = world.members[0].commit_all();
    world.members[0].polls = true;
    assert!(outcome(&mut world, pending).is_ok());
}

/// A member that has handled 20 records and committed them. Then a delayed OffsetCommit has
/// arrived.
fn with_delayed_commit(set: &[(&str, &str)]) -> World {
    let mut world = World::of_one(1, set);
    world.append(20);
    world.run(secs(2));
    let pending = world.members[0].commit_all();
    assert!(outcome(&mut world, pending).is_ok());
    assert_eq!(world.group().committed.insert(partition(0), 10), Some(20));
    world
}

#[test]
fn consumer_80_commit_of_an_unchanged_offset_is_sent() {
    let mut world = with_delayed_commit(&[MANUAL]);
    let pending = world.members[0].commit_all();
    assert!(outcome(&mut world, pending).is_ok());
    assert_eq!(world.group().committed[&partition(0)], 20);
}

#[test]
fn consumer_80_auto_commit_repairs_a_delayed_commit() {
    for closes in [false, true] {
        let mut world = with_delayed_commit(&[]);
        if closes {
            world.members[0].close(secs(1));
        }
        world.run(secs(6));
        assert_eq!(world.group().committed[&partition(0)], 20);
    }
}

#[test]
fn consumer_80_response_without_the_partition_is_an_error() {
    let mut world = World::of_one(1, &[MANUAL]);
    world.peer().script(ApiKey::OffsetCommit, |request, _| {
        request.respond(&OffsetCommitResponse::default())
    });
    let pending = world.members[0].commit(0, 5);
    let error = outcome(&mut world, pending).expect_err("not confirmed").to_string();
    assert!(error.contains("t-0"), "{error}");
}

/// A member that has polled 500 records, and stored the first 300.
fn with_stored_offset(set: &[(&str, &str)]) -> World {
    let mut world = World::of_one(1, &[set, &[STORING]].concat());
    world.append(500);
    world.run_until(secs(20), |world| {
        world.members[0].handle.consumer().position(&partition(0)) == Some(500)
    });
    world.members[0].handle.store_record(&partition(0), &300.into(), RecordOrigin::default());
    world
}

#[test]
fn consumer_82_commit_covers_only_stored_offsets() {
    for (scope, mode) in [
        (CommitScope::All, CommitMode::Sync),
        (CommitScope::All, CommitMode::Async),
        (CommitScope::Partition(partition(0)), CommitMode::Sync),
    ] {
        let mut world = with_stored_offset(&[MANUAL]);
        let pending = world.members[0].handle.commit(scope, mode, world.members[0].harness.now);
        assert!(outcome(&mut world, pending).is_ok());
        assert_eq!(world.group().committed[&partition(0)], 300);
    }
}

#[test]
fn consumer_82_seek_can_only_lower_the_stored_offset() {
    for (start, committed) in [
        (StartAt::Offset(700), 300),
        (StartAt::End, 300),
        (StartAt::Offset(100), 100),
        (StartAt::Beginning, 0),
    ] {
        let mut world = with_stored_offset(&[]);
        world.members[0].handle.consumer().seek(&partition(0), start);
        world.run(secs(6));
        assert_eq!(world.group().committed[&partition(0)], committed, "{start:?}");
    }
}

#[test]
fn consumer_82_assigned_start_is_not_a_stored_offset() {
    for start in [StartAt::Offset(7), StartAt::End] {
        let mut world = World::new(1);
        world.append(9);
        world.add_unsubscribed(&[STORING]);
        world.members[0].polls = false;
        world.members[0]
            .handle
            .assign([(partition(0), start)].into(), world.members[0].harness.now);
        world.run(secs(6));
        assert_eq!(world.group().committed.get(&partition(0)), None, "{start:?}");
    }
}

#[test]
fn consumer_83_assign_does_not_commit_the_last_poll() {
    let mut world = World::new(1);
    world.append(9);
    world.add_unsubscribed(&[("max.poll.records", "3")]);
    world.members[0].polls = false;
    world.members[0]
        .handle
        .assign([(partition(0), StartAt::Beginning)].into(), world.members[0].harness.now);
    world.run(secs(1));
    world.members[0].take_records();
    world.members[0].take_records();
    let unhandled = world.members[0].handle.consumer().position(&partition(0));
    world.members[0].handle.assign(BTreeMap::new(), world.members[0].harness.now);
    world.run(secs(1));
    assert_eq!((world.group().committed[&partition(0)], unhandled), (3, Some(5)));
}

/// The position is in the new topic already, but the application has only seen the old one.
#[test]
fn consumer_84_plain_offset_is_of_the_topic_that_was_read() {
    let mut world = World::of_one(1, &[MANUAL, ("metadata.max.age.ms", "1000")]);
    world.append(10);
    world.run(secs(1));
    world.group().logs.insert(partition(0), 0);
    world.peer().cluster.create("t", &[1]);
    world.run(secs(3));
    let pending = world.members[0].commit(0, 10);
    assert!(outcome(&mut world, pending).is_err());
    assert_eq!(world.group().committed.get(&partition(0)), None);
}

/// No fetch has returned records, and auto.offset.reset does not move the position.
#[test]
fn consumer_84_idle_position_is_not_committed_for_a_new_topic() {
    let mut world = World::new(1);
    world.append(7);
    world.add_unsubscribed(&[("auto.offset.reset", "none"), ("metadata.max.age.ms", "1000")]);
    world.members[0]
        .handle
        .assign([(partition(0), StartAt::Offset(7))].into(), world.members[0].harness.now);
    world.run(secs(6));
    world.peer().cluster.create("t", &[1]);
    world.run(secs(3));
    assert_eq!(world.group().committed.remove(&partition(0)), Some(7));
    world.run(secs(6));
    assert_eq!(world.group().committed.get(&partition(0)), None);
}

#[test]
fn consumer_84_paused_offset_is_not_committed_for_a_new_topic() {
    let mut world = World::of_one(1, &[]);
    world.append(7);
    world.run_until(secs(10), |world| world.group().committed[&partition(0)] == 7);
    world.members[0].handle.consumer().pause(&partition(0));
    world.run(secs(2));
    world.peer().cluster.create("t", &[1]);
    world.group().commits.clear();
    world.run(secs(12));
    assert!(world.group().commits.iter().all(|commit| commit.offset != 7));
}

/// The commit waits for the auto-commit after the callback. It must not fail because the partition
/// is gone by then.
#[test]
fn consumer_80_commit_after_revoked_leaves_its_partitions_out() {
    let mut world = World::of_one(2, &[COOPERATIVE]);
    world.add(&[COOPERATIVE]);
    while let event @ RebalanceEvent::Assigned(_) = world.enter_callback() {
        world.members[0].handle.complete_rebalance_event(&event, true);
    }
    let revoked = world.enter_callback();
    world.members[0].handle.complete_rebalance_event(&revoked, true);
    world.members[0].harness.poll();
    let pending = world.members[0].commit_all();
    let result = outcome(&mut world, pending);
    assert!(!is_not_owned(&result), "{result:?}");
}

#[test]
fn field_37_failed_look_up_of_the_start_is_repeated() {
    for (code, is_reported) in [
        (ErrorCode::UNSTABLE_OFFSET_COMMIT, false),
        (ErrorCode::UNKNOWN_TOPIC_ID, false),
        (ErrorCode::TOPIC_AUTHORIZATION_FAILED, true),
    ] {
        let mut world = World::new(1);
        world.append(5);
        world.group().committed.insert(partition(0), 3);
        world.group().partition_errors.insert(partition(0), code);
        world.add(&[MANUAL]);
        world.run(secs(3));
        world.group().partition_errors.clear();
        world.run(secs(3));
        let member = &world.members[0];
        assert_eq!(
            (&member.read[&partition(0)][..], !member.failed.is_empty()),
            (&[3, 4][..], is_reported),
            "{code}"
        );
    }
}

#[test]
fn consumer_84_only_a_pause_makes_auto_commit_refresh_first() {
    for is_paused in [false, true] {
        let mut world = World::of_one(2, &[]);
        if is_paused {
            world.members[0].handle.consumer().pause(&partition(1));
        }
        let before = world.peer().count(ApiKey::Metadata);
        world.append(5);
        world.run(secs(9));
        assert_eq!(world.peer().count(ApiKey::Metadata) > before, is_paused);
        assert_eq!(world.group().committed[&partition(0)], 5);
    }
}

#[test]
fn consumer_83_seek_does_not_cover_the_poll_in_work() {
    let mut world = World::of_one(1, &[("max.poll.records", "5")]);
    world.members[0].polls = false;
    world.append(20);
    world.run(secs(1));
    world.members[0].take_records();
    world.members[0].handle.consumer().seek(&partition(0), StartAt::Offset(20));
    for expected in [0, 20] {
        world.run(secs(6));
        assert_eq!(world.group().committed[&partition(0)], expected);
        world.members[0].polls = true;
    }
}
