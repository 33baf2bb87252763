//! One partition's state in virtual time.

use crate::replica_manager::replica::*;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;

const LAG: Duration = Duration::from_secs(30);

fn at(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn roles(leader: i32, leader_epoch: i32, isr: &[i32]) -> Roles {
    Roles {
        leader,
        leader_epoch,
        partition_epoch: leader_epoch,
        isr: isr.to_vec(),
        replicas: vec![1, 2, 3],
    }
}

/// The state of broker 1, leader of epoch 1 from offset `end` on.
fn leader(isr: &[i32], end: i64) -> ReplicationState {
    let mut state = ReplicationState::new(1, LAG, end, 0);
    let _changes = state.update_roles(roles(1, 1, isr), end, at(0)).unwrap();
    state
}

fn fetch(state: &mut ReplicationState, replica: i32, offset: i64, now: Duration) -> Changes {
    state
        .update_follower_fetch_state(FollowerFetch { replica, broker_epoch: 7, offset }, now)
        .unwrap()
}

fn altered(request: &AlterPartition) -> AlterPartitionResult {
    AlterPartitionResult::Altered {
        leader_epoch: request.leader_epoch,
        partition_epoch: request.partition_epoch + 1,
        isr: request.isr.iter().map(|(id, _)| *id).collect(),
    }
}

#[test]
fn replication_23_follower_joins_at_the_high_watermark() {
    let mut state = leader(&[1, 2], 10);
    let _changes = state.record_leader_append(12, at(1));
    // The high watermark is still 0, but the leader epoch starts at 10.
    assert_eq!(fetch(&mut state, 3, 9, at(2)).alter_partition, None);
    let request = fetch(&mut state, 3, 10, at(3)).alter_partition.unwrap();
    assert_eq!(request.isr, [(1, -1), (2, -1), (3, 7)]);
    assert_eq!((request.leader_epoch, request.partition_epoch), (1, 1));
    // One pending change at a time. Until the controller responds, the larger ISR counts.
    assert_eq!(fetch(&mut state, 3, 12, at(4)).alter_partition, None);
    assert_eq!((state.isr().len(), state.maximal_isr_len()), (2, 3));
    let _changes = state.handle_alter_partition_response(&request, altered(&request), at(5));
    assert_eq!((state.isr().len(), state.pending_alter_partition()), (3, None));
    assert_eq!(state.roles().partition_epoch, 2);

    // After the start of the epoch, but below the high watermark.
    let mut state = leader(&[1, 2], 10);
    let _changes = state.record_leader_append(12, at(1));
    assert_eq!(fetch(&mut state, 2, 12, at(2)).high_watermark, Some(12));
    assert_eq!(fetch(&mut state, 3, 11, at(3)).alter_partition, None);
    assert!(fetch(&mut state, 3, 12, at(4)).alter_partition.is_some());
}

#[test]
fn replication_27_read_replica_has_the_requested_offset() {
    let mut state = leader(&[1, 2, 3], 10);
    let _changes = fetch(&mut state, 2, 8, at(1));
    let _changes = fetch(&mut state, 3, 10, at(1));
    assert_eq!(state.preferred_read_replicas(8), [3, 2]);
    assert_eq!(state.preferred_read_replicas(9), [3]);
    // Broker 3 deleted old segments earlier than the leader.
    assert!(state.update_follower_log_start(3, 5));
    assert_eq!(state.preferred_read_replicas(5), [3, 2]);
    assert_eq!(state.preferred_read_replicas(4), [2]);
}

#[test]
fn replication_23_fetch_with_an_old_broker_epoch_is_rejected() {
    let mut state = leader(&[1, 2], 0);
    let fetch = |replica, broker_epoch| FollowerFetch { replica, broker_epoch, offset: 0 };
    assert_eq!(
        state.update_follower_fetch_state(fetch(4, 7), at(1)),
        Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
    );
    assert!(state.update_follower_fetch_state(fetch(2, 7), at(1)).is_ok());
    assert_eq!(
        state.update_follower_fetch_state(fetch(2, 6), at(2)),
        Err(ErrorCode::STALE_BROKER_EPOCH)
    );
    let _changes = state.update_roles(roles(2, 2, &[1, 2]), 0, at(3)).unwrap();
    assert_eq!(
        state.update_follower_fetch_state(fetch(2, 7), at(4)),
        Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)
    );
}

#[test]
fn replication_24_high_watermark_is_the_smallest_end_in_the_isr() {
    let mut state = leader(&[1, 2, 3], 0);
    assert_eq!(state.record_leader_append(5, at(1)).high_watermark, None);
    assert_eq!(fetch(&mut state, 2, 5, at(2)).high_watermark, None);
    assert_eq!(fetch(&mut state, 3, 3, at(3)).high_watermark, Some(3));
    assert_eq!(fetch(&mut state, 3, 5, at(4)).high_watermark, Some(5));
    // A follower that restarts from 0 does not decrease it.
    assert_eq!(fetch(&mut state, 3, 0, at(5)).high_watermark, None);
    assert_eq!(state.high_watermark(), 5);
    // Neither does a new epoch, although the followers' offsets are unknown then.
    let changes = state.update_roles(roles(1, 2, &[1, 2]), 5, at(6)).unwrap();
    assert_eq!((changes.high_watermark, state.high_watermark()), (None, 5));
    assert_eq!(state.follower_end_offset(2), None);
    assert_eq!(state.record_leader_append(6, at(7)).high_watermark, None);
    assert_eq!(fetch(&mut state, 2, 6, at(8)).high_watermark, Some(6));
}

#[test]
fn replication_24_leader_alone_in_the_isr_waits_for_no_follower() {
    let mut state = leader(&[1], 4);
    assert_eq!(state.high_watermark(), 4);
    assert_eq!(state.record_leader_append(9, at(1)).high_watermark, Some(9));
}

#[test]
fn replication_24_high_watermark_waits_for_a_current_follower() {
    let mut state = leader(&[1], 0);
    let _changes = state.record_leader_append(10, at(1));
    // At each fetch, the follower has the records of its previous fetch. Without the wait, it would
    // never reach the high watermark.
    assert_eq!(fetch(&mut state, 2, 0, at(2)).alter_partition, None);
    let _changes = state.record_leader_append(20, at(3));
    assert_eq!(fetch(&mut state, 2, 10, at(4)).alter_partition, None);
    assert_eq!(state.record_leader_append(30, at(5)).high_watermark, None);
    let request = fetch(&mut state, 2, 20, at(6)).alter_partition.unwrap();
    assert_eq!(request.isr, [(1, -1), (2, 7)]);
}

#[test]
fn replication_24_high_watermark_waits_for_a_pending_isr_member() {
    let mut state = leader(&[1, 2], 0);
    let request = fetch(&mut state, 3, 0, at(1)).alter_partition.unwrap();
    // The controller may have added broker 3 and may elect it. Time does not change that.
    let _changes = state.record_leader_append(4, at(2));
    assert_eq!(fetch(&mut state, 2, 4, LAG * 3).high_watermark, None);
    let lost = AlterPartitionResult::Failed(ErrorCode::REQUEST_TIMED_OUT);
    let _changes = state.handle_alter_partition_response(&request, lost, LAG * 3);
    assert_eq!(state.maybe_shrink_isr(LAG * 3).high_watermark, None);
    let refused = AlterPartitionResult::Failed(ErrorCode::INELIGIBLE_REPLICA);
    assert_eq!(
        state.handle_alter_partition_response(&request, refused, LAG * 3).high_watermark,
        Some(4)
    );
}

#[test]
fn replication_24_dead_follower_outside_the_isr_is_ignored() {
    let mut state = leader(&[1, 2], 10);
    let _changes = state.record_leader_append(12, at(1));
    assert_eq!(fetch(&mut state, 2, 12, at(1)).high_watermark, Some(12));
    assert_eq!(fetch(&mut state, 3, 11, at(2)), Changes::default());
    let _changes = state.record_leader_append(14, at(3));
    assert_eq!(fetch(&mut state, 2, 14, at(4)).high_watermark, Some(14));
    // Broker 3 has the records of its previous fetch, so it is about to join, and new records wait
    // for it.
    assert_eq!(fetch(&mut state, 3, 12, at(5)), Changes::default());
    let _changes = state.record_leader_append(16, at(6));
    assert_eq!(fetch(&mut state, 2, 16, at(7)).high_watermark, None);
    assert_eq!(
        state.handle_follower_failure(2, at(8)),
        Changes::default(),
        "only the controller removes a dead broker from the ISR"
    );
    assert_eq!(state.handle_follower_failure(3, at(8)).high_watermark, Some(16));
    assert_eq!(state.isr().len(), 2);
}

#[test]
fn replication_24_follower_refused_by_the_controller_is_ignored() {
    // Broker 3 is shutting down: it fetches once from its new leader and then stops.
    let mut state = leader(&[1, 2], 0);
    let request = fetch(&mut state, 3, 0, at(1)).alter_partition.unwrap();
    let refused = AlterPartitionResult::Failed(ErrorCode::INELIGIBLE_REPLICA);
    let _changes = state.handle_alter_partition_response(&request, refused, at(2));
    let _changes = state.record_leader_append(4, at(3));
    assert_eq!(fetch(&mut state, 2, 4, at(4)).high_watermark, Some(4));
    // If it fetches again, it can join.
    assert!(fetch(&mut state, 3, 4, at(5)).alter_partition.is_some());
}

#[test]
fn replication_25_only_a_lagging_replica_leaves_the_isr() {
    let mut state = leader(&[1, 2, 3], 0);
    let _changes = state.record_leader_append(5, at(10));
    let _changes = fetch(&mut state, 2, 5, at(20));
    let _changes = fetch(&mut state, 3, 2, at(20));
    assert_eq!(state.maybe_shrink_isr(LAG).alter_partition, None);
    // Neither has fetched for too long, but broker 2 has all records.
    let request = state.maybe_shrink_isr(LAG + at(10_000)).alter_partition.unwrap();
    assert_eq!(request.isr, [(1, -1), (2, 7)]);
    // Until the controller responds, broker 3 still counts.
    assert_eq!((state.high_watermark(), state.maximal_isr_len()), (2, 3));
    let changes =
        state.handle_alter_partition_response(&request, altered(&request), LAG + at(10_001));
    assert_eq!((changes.high_watermark, state.isr().len()), (Some(5), 2));
    assert_eq!(state.maybe_shrink_isr(LAG * 10).alter_partition, None);
}

#[test]
fn replication_25_replica_one_fetch_behind_stays_in_the_isr() {
    let mut state = leader(&[1, 2], 0);
    let mut end = 0;
    for second in 1..100 {
        end += 10;
        let _changes = state.record_leader_append(end, at(second * 1000));
        let _changes = fetch(&mut state, 2, end - 10, at(second * 1000 + 1));
        assert_eq!(
            state.maybe_shrink_isr(at(second * 1000 + 2)).alter_partition,
            None,
            "after {second} s"
        );
    }
}

#[test]
fn replication_26_pending_shrink_counts_for_min_insync_replicas() {
    let mut state = leader(&[1, 2], 0);
    let _changes = state.record_leader_append(1, at(1));
    let request = state.maybe_shrink_isr(LAG + at(1)).alter_partition.unwrap();
    // The change is requested but not confirmed, so the record still waits for both replicas.
    assert_eq!((state.isr().len(), state.maximal_isr_len()), (2, 2));
    let changes = state.handle_alter_partition_response(&request, altered(&request), LAG + at(2));
    // Now the high watermark passes the record, with only one replica in sync.
    assert_eq!(changes.high_watermark, Some(1));
    assert_eq!((state.isr().len(), state.maximal_isr_len()), (1, 1));
}

#[test]
fn replication_28_follower_ignores_old_epochs_and_responses() {
    let mut state = leader(&[1, 2, 3], 8);
    let _changes = state.record_leader_append(9, at(1));
    let request = state.maybe_shrink_isr(LAG + at(1)).alter_partition.unwrap();
    let _changes = state.update_roles(roles(2, 2, &[1, 2]), 9, LAG).unwrap();
    assert_eq!(
        (state.role(), state.pending_alter_partition(), state.isr().len()),
        (Role::Follower(2), None, 0)
    );
    let late = state.handle_alter_partition_response(&request, altered(&request), LAG + at(2));
    assert_eq!((late, state.isr().len()), (Changes::default(), 0));
    assert_eq!(state.update_roles(roles(1, 2, &[1]), 9, LAG), None);
    assert_eq!(state.update_roles(roles(1, 1, &[1]), 9, LAG), None);
    assert_eq!(state.role(), Role::Follower(2));

    // A lower high watermark of the new leader does not decrease the follower's; a truncation does.
    assert_eq!(state.record_follower_append(9, 7).high_watermark, Some(7));
    assert_eq!(state.record_follower_append(9, 5).high_watermark, None);
    assert_eq!(state.record_follower_append(9, 20).high_watermark, Some(9));
    state.record_truncation(6);
    assert_eq!((state.high_watermark(), state.log_end_offset()), (6, 6));
}

#[test]
fn isr_change_is_retried_until_the_controller_decides() {
    let ask = || {
        let mut state = leader(&[1, 2], 0);
        let request = fetch(&mut state, 3, 0, at(1)).alter_partition.unwrap();
        (state, request)
    };
    for code in
        [ErrorCode::NOT_CONTROLLER, ErrorCode::REQUEST_TIMED_OUT, ErrorCode::UNKNOWN_SERVER_ERROR]
    {
        let (mut state, request) = ask();
        let again = state.handle_alter_partition_response(
            &request,
            AlterPartitionResult::Failed(code),
            at(2),
        );
        assert_eq!(
            (again.alter_partition.as_ref(), state.maximal_isr_len()),
            (Some(&request), 3),
            "{code}"
        );
    }
    // The change may have been made: the next LeaderAndIsr shows it.
    let (mut state, request) = ask();
    let refused = AlterPartitionResult::Failed(ErrorCode::INVALID_UPDATE_VERSION);
    assert_eq!(state.handle_alter_partition_response(&request, refused, at(2)), Changes::default());
    assert_eq!((state.isr().len(), state.maximal_isr_len()), (2, 3));
    // The change was certainly not made, so the follower's next fetch requests it again.
    let (mut state, request) = ask();
    let refused = AlterPartitionResult::Failed(ErrorCode::INELIGIBLE_REPLICA);
    assert_eq!(state.handle_alter_partition_response(&request, refused, at(2)), Changes::default());
    assert_eq!((state.maximal_isr_len(), state.pending_alter_partition()), (2, None));
    assert_eq!(fetch(&mut state, 3, 0, at(3)).alter_partition, Some(request));
}

#[test]
fn replication_25_fetch_session_keeps_idle_followers_in_the_isr() {
    let hour = 3_600_000;
    for (left, removed) in [(false, vec![3]), (true, vec![2, 3])] {
        let mut state = leader(&[1, 2, 3], 10);
        let sessions = [2, 3].map(|replica| {
            let _changes = fetch(&mut state, replica, 10, at(1));
            let session = Arc::new(SessionClock::default());
            state.set_follower_idle(replica, &session);
            session
        });
        // Broker 3 stops fetching. Broker 2 continues, but in one of two cases without this
        // partition.
        sessions.iter().for_each(|session| session.set(at(2)));
        if left {
            state.end_follower_session(2);
        }
        sessions[0].set(at(hour));
        assert_eq!(state.maybe_shrink_isr(at(hour)).alter_partition, None, "both have all records");
        let _changes = state.record_leader_append(11, at(hour + 1));
        let request = state.maybe_shrink_isr(at(hour + 2)).alter_partition.unwrap();
        let kept: Vec<i32> = request.isr.iter().map(|(id, _)| *id).collect();
        assert_eq!(
            kept,
            [1, 2, 3].into_iter().filter(|id| !removed.contains(id)).collect::<Vec<_>>()
        );
    }
}

#[test]
fn low_watermark_is_the_smallest_start_of_the_live_replicas() {
    let mut state = leader(&[1, 2, 3], 10);
    assert_eq!(
        [5, 5, 6].map(|start| state.update_follower_log_start(2, start)),
        [true, false, true]
    );
    assert!(!state.update_follower_log_start(9, 5), "not a replica");
    assert_eq!(state.low_watermark(7, |_| true), -1, "replica 3 has not fetched");
    assert_eq!([7, 4].map(|own| state.low_watermark(own, |id| id != 3)), [6, 4]);
}

#[test]
fn takeover_offset_stays_only_if_no_epoch_was_missed() {
    let mut state = leader(&[1, 2], 10);
    for (leader, epoch, end, takeover) in
        [(1, 2, 11, 10), (1, 4, 12, 12), (2, 5, 13, 12), (1, 6, 14, 14)]
    {
        let _changes = state.update_roles(roles(leader, epoch, &[1, 2]), end, at(0));
        assert_eq!(state.takeover_offset(), takeover, "epoch {epoch}");
    }
}

#[test]
fn followers_high_watermark_stays_within_its_log() {
    let mut state = ReplicationState::new(1, LAG, 0, 0);
    let _changes = state.update_roles(roles(2, 1, &[1, 2]), 0, at(0));
    assert_eq!(
        [4, 3, 9].map(|leaders| state.record_follower_append(6, leaders).high_watermark),
        [Some(4), None, Some(6)]
    );
    state.record_truncation(2);
    assert_eq!(state.high_watermark(), 2);
    state.record_truncation(20);
    state.record_log_start(20);
    assert_eq!(state.high_watermark(), 20);
}

#[test]
fn isr_of_another_epoch_is_not_applied() {
    for (leader_epoch, partition_epoch, size) in [(1, 1, 3), (2, 2, 2), (1, 0, 2)] {
        let mut state = leader(&[1, 2], 10);
        let request = fetch(&mut state, 3, 10, at(1)).alter_partition.unwrap();
        let result =
            AlterPartitionResult::Altered { leader_epoch, partition_epoch, isr: vec![1, 2, 3] };
        let _changes = state.handle_alter_partition_response(&request, result, at(2));
        assert_eq!(state.isr().len(), size, "{leader_epoch}, {partition_epoch}");
    }
}

#[test]
fn failed_follower_in_the_isr_is_left_to_the_controller() {
    let mut state = leader(&[1, 2], 10);
    let _changes = fetch(&mut state, 2, 10, at(1));
    let _changes = state.record_leader_append(12, at(2));
    let _changes = state.handle_follower_failure(2, at(3));
    assert_eq!((state.maybe_shrink_isr(at(4)).alter_partition, state.high_watermark()), (None, 10));
}

#[test]
fn response_to_another_isr_change_is_ignored() {
    let mut state = leader(&[1, 2], 10);
    let request = fetch(&mut state, 3, 10, at(1)).alter_partition.unwrap();
    let other = AlterPartition { isr: vec![(1, -1)], ..request.clone() };
    let _changes = state.handle_alter_partition_response(&other, altered(&other), at(2));
    assert_eq!((state.isr().len(), state.pending_alter_partition()), (2, Some(&request)));
}
