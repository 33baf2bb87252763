//! Acknowledgements, commits and the close.

use super::*;

#[test]
fn share_07_acknowledgements_are_sent_with_the_next_poll() {
    let (mut worker, records) = Worker::holding(5, &[EXPLICIT]);
    for (record, kind) in records.iter().zip([Accept, Accept, Renew, Release, Reject]) {
        worker.handle.acknowledge(record, kind);
    }
    worker.harness.advance(secs(10));
    assert_eq!(worker.script().acknowledged, []);
    let again = worker.poll().unwrap();
    assert_eq!(
        worker.script().acknowledged,
        [(0, 1, Accept), (3, 3, Release), (4, 4, Reject), (2, 2, Renew)]
    );
    assert_eq!((offsets(&again), again[0].delivery_count), (vec![2], 1));
    assert!(again[0].deadline() >= records[0].deadline() + secs(10));
}

#[test]
fn share_08_poll_and_commit_accept_implicitly() {
    let (mut worker, _) = Worker::holding(3, &[]);
    worker.receive(1, locked(0, 3..5));
    assert_eq!(worker.harness.peer.count(ApiKey::ShareAcknowledge), 0, "the fetch carries them");
    assert_eq!(worker.commit(ms(5)), [Ok(())]);
    assert_eq!(worker.script().acknowledged, [(0, 2, Accept), (3, 4, Accept)]);
}

#[test]
fn share_08_explicit_poll_fails_until_all_are_acknowledged() {
    let (mut worker, records) = Worker::holding(2, &[EXPLICIT]);
    worker.handle.acknowledge(&records[0], Accept);
    assert!(worker.poll().unwrap_err().to_string().contains("offset 1 of t-0 is not acknowledged"));
    worker.handle.acknowledge(&records[1], Reject);
    worker.poll_nothing();
    assert_eq!(worker.script().acknowledged, [(0, 0, Accept), (1, 1, Reject)]);
}

#[test]
fn share_06_unreadable_record_is_not_accepted_implicitly() {
    let (mut worker, records) = Worker::holding(2, &[]);
    worker.handle.release_by_default(&records[0]);
    worker.commit(ms(5));
    assert_eq!(worker.script().acknowledged, [(0, 0, Release), (1, 1, Accept)]);
}

#[test]
fn consecutive_offsets_of_two_partitions_stay_apart() {
    let mut worker = Worker::new(&[1, 1], &[]);
    worker.offer(1, locked(0, 0..1));
    assert_eq!(offsets(&worker.receive(1, locked(1, 1..2))), [0, 1]);
    assert_eq!(worker.commit(ms(5)), [Ok(()), Ok(())]);
    assert_eq!(worker.script().acknowledged, [(0, 0, Accept), (1, 1, Accept)]);
}

#[test]
fn acknowledgement_is_not_added_to_one_in_flight() {
    let (mut worker, records) = Worker::holding(2, &[]);
    assert!(records.iter().all(|record| worker.handle.detach(record)));
    worker.harness.peer.broker(1).delay = ms(100);
    for record in &records {
        worker.handle.acknowledge(record, Accept);
        worker.harness.advance(ms(10));
    }
    assert_eq!(worker.commit(secs(1)), [Ok(())]);
    assert_eq!(worker.script().acknowledged, [(0, 0, Accept), (1, 1, Accept)]);
}

#[test]
fn share_09_detached_record_is_independent_of_polls() {
    for mode in ["implicit", "explicit"] {
        let (mut worker, records) = Worker::holding(1, &[(EXPLICIT.0, mode)]);
        worker.handle.detach(&records[0]);
        worker.poll_nothing();
        [Reject, Release].into_iter().for_each(|kind| worker.handle.acknowledge(&records[0], kind));
        worker.harness.advance(secs(1));
        assert_eq!(worker.script().acknowledged, [(0, 0, Reject)]);
    }
}

#[test]
fn share_10_commit_has_a_result_for_each_partition() {
    let (mut worker, records) = Worker::holding_of_two_brokers();
    worker.script().acknowledge_errors.insert(1, ErrorCode::INVALID_RECORD_STATE);
    records.iter().for_each(|record| worker.handle.acknowledge(record, Accept));
    assert_eq!(
        worker.commit(ms(5)),
        [Ok(()), Err((Some(ErrorCode::INVALID_RECORD_STATE), vec![10..=10]))]
    );
}

#[test]
fn share_10_ended_lock_does_not_fail_other_records() {
    let (mut worker, old) = Worker::holding(1, &[]);
    worker.handle.detach(&old[0]);
    worker.harness.advance(secs(31));
    worker.receive(1, locked(0, 1..3));
    worker.handle.acknowledge(&old[0], Accept);
    assert_eq!(worker.commit(ms(5)), [Err((Some(ErrorCode::INVALID_RECORD_STATE), vec![0..=0]))]);
    assert_eq!(worker.script().acknowledged, [(1, 2, Accept)]);
}

#[test]
fn share_11_acknowledgement_never_goes_to_a_new_leader() {
    let (mut worker, _) = Worker::holding(2, &[]);
    worker.harness.peer.cluster.move_leader("t", 0, 2);
    worker.script().acknowledge_errors.insert(0, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(worker.commit(ms(5)), [Err((Some(ErrorCode::NOT_LEADER_OR_FOLLOWER), vec![0..=1]))]);
    worker.script().acknowledge_errors.clear();
    assert_eq!(offsets(&worker.receive(2, locked(0, 0..2))), [0, 1]);
    assert_eq!(worker.script().acknowledged.len(), 1);
}

#[test]
fn share_11_retriable_error_is_retried_until_the_lock_ends() {
    let (mut worker, records) = Worker::holding(1, &[]);
    worker.script().refusals.push_back((ApiKey::ShareAcknowledge, ErrorCode::REQUEST_TIMED_OUT));
    worker.script().acknowledge_errors.insert(0, ErrorCode::COORDINATOR_NOT_AVAILABLE);
    assert!(worker.commit(secs(31))[0].is_err());
    assert!(worker.harness.now >= records[0].deadline());
    assert!((20..50).contains(&worker.script().acknowledged.len()));
}

#[test]
fn share_12_record_renews_itself_until_its_limit() {
    let (mut worker, records) = Worker::holding(1, &[]);
    worker.handle.keep_locked(&records[0], worker.harness.now + secs(70));
    worker.harness.advance(secs(70));
    assert!(!records[0].is_lost(worker.harness.now));
    worker.harness.advance(secs(60));
    assert_eq!(worker.script().acknowledged, [(0, 0, Renew); 3]);
    assert!(worker.sent::<ShareAcknowledgeRequest>().iter().all(|request| request.is_renew_ack));
    assert_eq!(worker.harness.peer.count(ApiKey::ShareFetch), 1);
}

#[test]
fn share_12_acknowledged_record_is_not_renewed() {
    let (mut worker, records) = Worker::holding(1, &[]);
    worker.handle.keep_locked(&records[0], worker.harness.now + secs(70));
    worker.commit(ms(5));
    worker.harness.advance(secs(70));
    assert_eq!(worker.script().acknowledged, [(0, 0, Accept)]);
}

#[test]
fn share_13_close_acknowledges_releases_and_leaves() {
    let (mut worker, records) = Worker::holding(3, &[]);
    worker.handle.acknowledge(&records[0], Accept);
    let began_at = worker.harness.now;
    worker.close(secs(30));
    assert!(worker.harness.now - began_at < ms(10));
    assert_eq!(worker.script().acknowledged, [(0, 0, Accept), (1, 2, Release)]);
    assert_eq!(
        worker.sent::<ShareAcknowledgeRequest>().last().map(|last| last.share_session_epoch),
        Some(-1)
    );
    assert_eq!(worker.member_epochs().last(), Some(&-1));
}

#[test]
fn share_45_acknowledgement_outlives_its_record() {
    let (mut worker, records) = Worker::holding(1, &[]);
    worker.handle.acknowledge(&records[0], Reject);
    drop(records);
    worker.receive(1, locked(0, 1..2));
    assert_eq!(worker.script().acknowledged, [(0, 0, Reject)]);
}

#[test]
fn share_46_silent_broker_does_not_delay_the_close_of_others() {
    let (mut worker, records) = Worker::holding_of_two_brokers();
    worker.harness.peer.broker(1).silent = true;
    records.iter().for_each(|record| worker.handle.acknowledge(record, Accept));
    worker.close(ms(100));
    assert_eq!(worker.commit(ms(0)), [Err((None, vec![0..=0])), Ok(())]);
    assert!(
        worker
            .sent::<ShareAcknowledgeRequest>()
            .iter()
            .any(|request| request.share_session_epoch == -1)
    );
}

/// Brokers refuse a request with overlapping batches.
#[test]
fn two_deliveries_of_an_offset_use_two_requests() {
    let (mut worker, old) = Worker::holding(1, &[]);
    worker.handle.detach(&old[0]);
    worker.receive(1, locked(0, 0..2));
    worker.handle.acknowledge(&old[0], Accept);
    worker.commit(ms(5));
    assert_eq!(worker.harness.peer.count(ApiKey::ShareAcknowledge), 2);
}

#[test]
fn unreadable_and_renewed_records_can_be_detached() {
    let (mut worker, records) = Worker::holding(2, &[]);
    worker.handle.release_by_default(&records[0]);
    worker.handle.acknowledge(&records[1], Renew);
    assert!(records.iter().all(|record| worker.handle.detach(record)));
    worker.poll_nothing();
    assert_eq!(worker.script().acknowledged, [(1, 1, Renew)]);
}

#[test]
fn share_80_late_acknowledgement_of_a_lost_record_fails() {
    let (mut worker, records) = Worker::holding(1, &[EXPLICIT]);
    worker.harness.advance(records[0].deadline() - worker.harness.now);
    worker.poll_nothing();
    worker.handle.acknowledge(&records[0], Accept);
    assert_eq!(worker.commit(ms(5)), [Err((Some(ErrorCode::INVALID_RECORD_STATE), vec![0..=0]))]);
}

/// Another task closes the consumer while the application handles the records.
#[test]
fn share_80_commit_of_records_that_a_close_released_fails() {
    let (mut worker, records) = Worker::holding(3, &[]);
    worker.handle.acknowledge(&records[0], Accept);
    worker.close(secs(1));
    assert_eq!(worker.commit(ms(5)), [Err((None, vec![1..=2]))]);
}
