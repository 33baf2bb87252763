//! Sessions and unhealthy brokers.

use super::*;

/// The named and the forgotten partitions of the fetches that have any.
fn changes(worker: &Worker) -> Vec<(Vec<i32>, Vec<i32>)> {
    let all = worker.sent::<ShareFetchRequest>().into_iter().map(|request| {
        let named = request
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .map(|one| one.partition_index);
        (
            named.collect(),
            request.forgotten_topics_data.into_iter().flat_map(|topic| topic.partitions).collect(),
        )
    });
    all.filter(|(named, forgotten): &(Vec<i32>, Vec<i32>)| named.len() + forgotten.len() > 0)
        .collect()
}

#[test]
fn share_14_epochs_count_up_and_only_changes_are_sent() {
    let mut worker = Worker::new(&[1, 1, 1], &[]);
    for assigned in [[0, 1], [1, 2]] {
        worker.script().assigned = assigned.into();
        worker.poll_nothing();
    }
    assert_eq!(changes(&worker), [(vec![0, 1], vec![]), (vec![2], vec![0])]);
    assert!(
        (0..)
            .zip(worker.sent::<ShareFetchRequest>())
            .all(|(epoch, sent)| sent.share_session_epoch == epoch)
    );
}

#[test]
fn share_14_lost_session_begins_without_acknowledgements() {
    for code in [ErrorCode::SHARE_SESSION_NOT_FOUND, ErrorCode::INVALID_SHARE_SESSION_EPOCH] {
        let (mut worker, _) = Worker::holding(1, &[]);
        worker.script().refusals.push_back((ApiKey::ShareFetch, code));
        worker.poll_nothing();
        let opening = worker.sent::<ShareFetchRequest>().remove(2);
        assert_eq!(
            (
                opening.share_session_epoch,
                opening.topics[0].partitions[0].acknowledgement_batches.len()
            ),
            (0, 0)
        );
        assert_eq!(worker.commit(ms(0)), [Err((Some(code), vec![0..=0]))]);
    }
}

#[test]
fn share_15_locks_are_lost_with_the_connection() {
    let (mut worker, records) = Worker::holding(1, &[]);
    worker.harness.disconnect(1, "reset");
    worker.harness.advance(ms(1));
    assert!(records[0].is_lost(worker.harness.now));
    worker.poll_nothing();
    assert_eq!(worker.commit(ms(0)), [Err((None, vec![0..=0]))]);
    assert_eq!(worker.script().acknowledged, []);
}

#[test]
fn share_15_connection_survives_idleness_and_suspicion() {
    let (mut worker, _) = Worker::holding(1, &[("connections.max.idle.ms", "2000")]);
    worker.harness.advance(secs(10));
    worker.harness.peer.broker(1).delay = secs(10);
    assert_eq!(worker.commit(secs(11)), [Ok(())]);
}

#[test]
fn share_16_silent_leader_delays_nothing_and_is_replaced() {
    let (mut worker, [record, _]) = Worker::holding_of_two_brokers();
    worker.harness.peer.broker(1).silent = true;
    worker.harness.peer.requests.clear();
    worker.poll_nothing();
    assert_eq!(offsets(&worker.receive(2, locked(1, 11..12))), [11]);
    assert!(!record.is_lost(worker.harness.now));
    worker.harness.peer.cluster.move_leader("t", 0, 3);
    assert_eq!(offsets(&worker.receive(3, locked(0, 0..1))), [0]);
    assert!(record.is_lost(worker.harness.now));
    let fetches = worker.harness.peer.asked(ApiKey::ShareFetch);
    assert_eq!(
        fetches.iter().filter(|fetch| fetch.broker == 1).count(),
        1,
        "a fetch is never repeated"
    );
}

#[test]
fn share_16_commit_does_not_wait_for_a_replaced_leader() {
    let (mut worker, _) = Worker::holding(1, &[]);
    worker.harness.peer.broker(1).silent = true;
    worker.harness.peer.cluster.move_leader("t", 0, 2);
    assert_eq!(
        worker.commit(secs(2)),
        [Err((Some(ErrorCode::NOT_LEADER_OR_FOLLOWER), vec![0..=0]))]
    );
}

#[test]
fn share_17_session_limit_is_retried_without_a_refresh() {
    let mut worker = Worker::new(&[1], &[]);
    worker
        .script()
        .refusals
        .extend([(ApiKey::ShareFetch, ErrorCode::SHARE_SESSION_LIMIT_REACHED); 2]);
    assert_eq!(worker.receive(1, locked(0, 0..1)).len(), 1);
    let peer = &worker.harness.peer;
    let refused_at = peer.asked(ApiKey::ShareFetch)[0].at + ms(500);
    assert!(peer.asked(ApiKey::Metadata).iter().all(|refresh| refresh.at < refused_at));
    assert!(peer.gaps(ApiKey::ShareFetch).iter().all(|gap| *gap > ms(550)));
    assert!(worker.sent::<ShareFetchRequest>().iter().all(|sent| sent.share_session_epoch == 0));
}

#[test]
fn share_40_acknowledgement_adds_no_partition_to_a_session() {
    let mut worker = Worker::new(&[1, 1], &[]);
    worker.receive(1, locked(0, 0..1));
    worker.script().assigned = vec![1];
    worker.harness.advance(secs(2));
    worker.poll_nothing();
    assert_eq!(worker.script().acknowledged, [(0, 0, Accept)]);
    assert_eq!(changes(&worker), [(vec![0, 1], vec![]), (vec![], vec![0])]);
}

#[test]
fn share_41_failing_partition_backs_off_and_finds_its_leader() {
    let mut worker = Worker::new(&[1], &[]);
    (0..100).for_each(|_| {
        worker.offer(
            1,
            PartitionData { error_code: ErrorCode::NOT_LEADER_OR_FOLLOWER, ..Default::default() },
        );
    });
    worker.poll_nothing();
    crate::support::assert_gaps(
        &worker.harness.peer.gaps(ApiKey::ShareFetch),
        &[100, 200, 400, 800],
    );
    worker.harness.peer.cluster.move_leader("t", 0, 2);
    assert_eq!(worker.receive(2, locked(0, 0..1)).len(), 1);
}
