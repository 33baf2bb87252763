//! Closing a member.

use milena_core::consumer::group::GroupMembershipOperation as Operation;
use milena_core::engine::Engine;
use milena_protocol::messages::{FetchResponse, GetTelemetrySubscriptionsResponse};

use super::*;
use crate::support::Reply;

#[test]
fn consumer_32_silent_leader_delays_no_commit_and_no_leave() {
    let mut world = World::of_one(1, &[]);
    world.append(5);
    world.run(secs(1));
    world.peer().broker(1).silent = true;
    drop(world.members[0].commit(0, 5));
    world.members[0].close(secs(30));
    world.run(ms(50));
    let group = world.group();
    assert!(group.members.is_empty() && group.committed[&partition(0)] == 5);
}

#[test]
fn consumer_71_close_ends_in_time_with_dead_brokers() {
    for timeout in [secs(0), secs(5)] {
        let mut world = World::of_one(1, &[]);
        (1..=3).for_each(|id| world.peer().broker(id).silent = true);
        let member = &mut world.members[0];
        let mut pending = member.commit(0, 1);
        member.close(timeout);
        member.close(secs(60));
        member.harness.run_until(timeout, |harness| harness.engine.is_closed());
        assert!(matches!(pending.try_take(), Some(Err(_))), "no call waits on");
    }
}

#[test]
fn consumer_72_operation_decides_whether_a_member_leaves() {
    for (instance, operation, leaves, epoch) in [
        ("", Operation::Default, 1, -1),
        ("", Operation::RemainInGroup, 0, 1),
        ("i", Operation::Default, 0, -2),
        ("i", Operation::RemainInGroup, 0, -2),
        ("i", Operation::LeaveGroup, 1, -1),
    ] {
        let [mut classic, mut assigned] = ["classic", "consumer"].map(|protocol| {
            let mut world =
                World::of_one(1, &[("group.instance.id", instance), ("group.protocol", protocol)]);
            world.members[0].handle.set_leave_operation(operation);
            world.members[0].close(secs(5));
            world.run(ms(50));
            world
        });
        let last: ConsumerGroupHeartbeatRequest = assigned.last_sent();
        assert_eq!(
            (classic.peer().count(ApiKey::LeaveGroup), last.member_epoch),
            (leaves, epoch),
            "{instance:?} {operation:?}"
        );
    }
}

#[test]
fn consumer_85_failing_commit_leaves_time_for_the_leave() {
    let mut world = World::of_one(1, &[]);
    world.group().partition_errors.insert(partition(0), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    world.append(5);
    world.run(secs(1));
    world.members[0].close(secs(3));
    world.run(secs(3));
    assert!(world.group().members.is_empty());
}

#[test]
fn consumer_71_refused_leave_is_repeated() {
    let mut world = World::of_one(1, &[]);
    world.refuse(ApiKey::LeaveGroup, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, 1);
    world.members[0].close(secs(9));
    world.run(secs(2));
    assert_eq!(world.peer().count(ApiKey::LeaveGroup), 2);
    assert!(world.group().members.is_empty());
}

/// Each rebalance of the group would wait for an id that stays behind.
#[test]
fn consumer_72_member_that_leaves_at_any_moment_of_its_join_gives_its_id_back() {
    for closes in [false, true] {
        for moment in (0..600).step_by(20).map(ms) {
            let mut world = World::new(1);
            world.add(&[]);
            (1..=3).for_each(|id| world.peer().broker(id).delay = ms(40));
            world.run(moment);
            if closes {
                world.members[0].close(secs(5));
            } else {
                world.members[0].handle.select(None);
            }
            world.run(secs(1));
            let group = world.group();
            assert_eq!((group.pending.len(), group.members.len()), (0, 0), "{closes} {moment:?}");
        }
    }
}

/// Lets the leader open a fetch session, which a close then has to end.
fn open_fetch_sessions(world: &mut World) {
    world.peer().script(ApiKey::Fetch, |request, _| {
        let response = FetchResponse { session_id: 7, ..Default::default() };
        Reply::After(ms(100), Box::new(request.respond(&response)))
    });
    world.run(secs(2));
}

/// The member has no generation any more once it has left, but it must not return to the commit.
#[test]
fn consumer_85_close_does_not_wait_again_for_a_commit_that_it_has_given_up() {
    for instance in ["i", ""] {
        let settings = [("group.instance.id", instance), ("retry.backoff.ms", "5000")];
        let mut world = World::of_one(1, &settings);
        open_fetch_sessions(&mut world);
        world.refuse(ApiKey::OffsetCommit, ErrorCode::REQUEST_TIMED_OUT, 1);
        let mut pending = world.members[0].commit(0, 1);
        world.run(ms(100));

        let member = &mut world.members[0];
        member.handle.close_without_commit(member.harness.now + secs(30));
        member.harness.run_until(secs(2), |harness| harness.engine.is_closed());
        assert!(matches!(pending.try_take(), Some(Err(_))));
    }
}

/// The time for ending the fetch sessions is over while the close still waits for the telemetry.
/// The harness panics if the engine keeps asking for a turn at the same moment.
#[test]
fn consumer_71_close_sleeps_while_it_waits_for_silent_brokers() {
    let mut world = World::new(1);
    world.add(&[("group.instance.id", "i")]);
    (1..=3).for_each(|id| world.peer().broker(id).max_versions.clear());
    world.peer().script(ApiKey::GetTelemetrySubscriptions, |request, _| {
        request.respond(&GetTelemetrySubscriptionsResponse {
            push_interval_ms: 60_000,
            requested_metrics: vec!["*".to_owned()],
            ..Default::default()
        })
    });
    world.settle();
    open_fetch_sessions(&mut world);
    for api in [ApiKey::Fetch, ApiKey::PushTelemetry] {
        world.peer().script(api, |_, _| Reply::Nothing);
    }

    let member = &mut world.members[0];
    member.close(secs(30));
    member.harness.run_until(secs(3), |harness| harness.engine.is_closed());
    assert_eq!(world.peer().count(ApiKey::PushTelemetry), 1);
}
