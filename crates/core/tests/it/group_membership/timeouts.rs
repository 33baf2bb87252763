//! Members that cannot reach their coordinator, and applications that hang.

use std::task::{Context, Waker};
use std::time::Duration;

use milena_core::consumer::group::GroupEvent;

use super::*;
use crate::support::Reach;

#[test]
fn consumer_39_member_without_coordinator_loses_its_partitions() {
    for set in [&[][..], &[COOPERATIVE], &[ASSIGNED]] {
        let mut world = World::of_one(1, set);
        world.peer().broker(2).silent = true;
        let waited = world.run_until(secs(49), |world| world.members[0].lost() == 1);
        assert!(waited >= secs(45), "{set:?}: {waited:?}");
        world.append(2);
        world.run(secs(60));
        assert!(world.members[0].read.is_empty(), "{set:?}");
        world.group().node = 3;
        world.settle();
        world.run(secs(60));
        let member = &world.members[0];
        assert_eq!(
            (&member.read[&partition(0)], member.lost(), member.errors.len()),
            (&vec![0, 1], 1, 0)
        );
    }
}

#[test]
fn consumer_37_long_load_of_the_coordinator_costs_no_partitions() {
    for (set, api) in [(COOPERATIVE, ApiKey::Heartbeat), (ASSIGNED, ApiKey::ConsumerGroupHeartbeat)]
    {
        let mut world = World::of_one(1, &[set]);
        world.refuse(api, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, 1_000);
        world.run(secs(100));
        assert_eq!(world.members[0].lost(), 0, "{api}");
    }
}

#[test]
fn consumer_40_stream_counts_as_a_poll_only_while_it_is_polled() {
    let mut world = World::of_one(1, &[("max.poll.interval.ms", "20000")]);
    world.members[0].polls = false;
    let handle = world.members[0].handle.clone();
    let cx = Context::from_waker(Waker::noop());
    handle.begin_poll(None);
    for (pause, is_member) in [(19, true), (19, true), (19, true), (26, false), (1, true)] {
        handle.note_waiting_stream(&cx);
        world.run(secs(pause));
        assert_eq!(handle.is_member(), is_member, "after {pause} s");
    }
    assert_eq!(world.peer().count(ApiKey::LeaveGroup), 1);
}

/// A member with fetched records, whose process has stood still for this time. Its driver has not
/// run since.
fn frozen(set: (&str, &str), time: Duration, has_heartbeat_in_flight: bool) -> World {
    let mut world = World::of_one(1, &[set, ("max.poll.records", "1")]);
    world.members[0].polls = false;
    world.append(5);
    world.run(secs(1));
    let harness = &mut world.members[0].harness;
    if has_heartbeat_in_flight {
        harness.peer.requests.clear();
        harness.run_until(secs(5), |harness| {
            harness.peer.count(ApiKey::Heartbeat)
                + harness.peer.count(ApiKey::ConsumerGroupHeartbeat)
                == 1
        });
    }
    harness.now += time;
    let now = harness.now;
    world.group().tick(now);
    world
}

/// The response to a heartbeat from before the freeze proves nothing.
#[test]
fn consumer_98_frozen_member_returns_no_lost_records() {
    for (set, in_flight) in
        [(COOPERATIVE, false), (COOPERATIVE, true), (ASSIGNED, false), (ASSIGNED, true)]
    {
        let mut world = frozen(set, secs(46), in_flight);
        let member = &mut world.members[0];
        let event = (0..100).find_map(|_| {
            member.poll_once().or_else(|| {
                member.harness.step(member.harness.now + secs(1));
                None
            })
        });
        assert!(
            matches!(event, Some(GroupEvent::Rebalance(RebalanceEvent::Lost(_)))),
            "{set:?}: {event:?}"
        );
    }
}

#[test]
fn consumer_98_next_heartbeat_ends_the_wait_after_a_freeze() {
    for (set, in_flight) in
        [(COOPERATIVE, false), (COOPERATIVE, true), (ASSIGNED, false), (ASSIGNED, true)]
    {
        let mut world = frozen(set, secs(43), in_flight);
        assert!(world.members[0].poll_once().is_none());
        let member = &mut world.members[0];
        member.harness.turn_at(member.harness.now);
        member.polls = true;
        world.run(ms(100));
        let member = &world.members[0];
        let read = member.read.get(&partition(0));
        assert_eq!((read, member.lost()), (Some(&vec![0, 1, 2, 3, 4]), 0), "{set:?}, {in_flight}");
    }
}

#[test]
fn consumer_98_freeze_takes_back_the_records_of_a_stream() {
    let mut world = World::of_one(1, &[]);
    world.members[0].polls = false;
    world.append(5);
    world.run(secs(1));
    let member = &mut world.members[0];
    member.handle.consumer().set_streaming(true);
    let Some(GroupEvent::Fetched(Ok(polled))) = member.poll_once() else { panic!("no records") };
    assert!(polled.origin.advance_stream(1));
    member.harness.turn_at(member.harness.now + secs(43));
    assert!(!polled.origin.advance_stream(2));
    world.run(ms(100));
    assert!(matches!(
        world.members[0].poll_once(),
        Some(GroupEvent::Fetched(Ok(rest))) if rest.from == 1
    ));
}

#[test]
fn consumer_98_silent_coordinator_does_not_stop_the_records() {
    for set in [COOPERATIVE, ASSIGNED] {
        let mut world = World::of_one(1, &[set]);
        world.peer().broker(2).silent = true;
        for count in 1..=44 {
            world.append(1);
            world.run(secs(1));
            assert_eq!(world.members[0].read[&partition(0)].len(), count, "{set:?}");
        }
    }
}

/// A member that has reached no broker for 20 s. Only the leader of its new records accepts
/// connections again.
fn after_an_outage() -> World {
    let mut world = World::of_one(1, &[ASSIGNED]);
    for broker in world.peer().brokers.values_mut() {
        broker.reach = Reach::Refuses;
    }
    (1..=3).for_each(|broker| world.members[0].harness.disconnect(broker, "reset"));
    world.run(secs(20));
    world.append(5);
    world.peer().requests.clear();
    world.peer().broker(1).reach = Reach::Accepts;
    world.run_until(secs(3), |world| world.peer().count(ApiKey::Fetch) > 0);
    world.run(ms(100));
    world
}

#[test]
fn consumer_99_records_wait_for_a_heartbeat_after_an_outage() {
    for is_removed in [false, true] {
        let mut world = after_an_outage();
        assert!(world.members[0].read.is_empty());
        world.refuse(
            ApiKey::ConsumerGroupHeartbeat,
            ErrorCode::UNKNOWN_MEMBER_ID,
            usize::from(is_removed),
        );
        world.peer().broker(2).reach = Reach::Accepts;
        world.run(secs(20));
        let member = &world.members[0];
        assert_eq!(
            (&member.read[&partition(0)], member.lost()),
            (&vec![0, 1, 2, 3, 4], usize::from(is_removed))
        );
    }
}

#[test]
fn consumer_99_records_do_not_wait_for_a_dead_coordinator() {
    let mut world = after_an_outage();
    world.run_until(secs(3), |world| !world.members[0].read.is_empty());
    assert_eq!(world.members[0].lost(), 0);
}

/// Broker 3 leads a partition that the member has paused, so no request would show that it is back.
#[test]
fn unhealthy_72_leader_that_is_no_longer_needed_loses_its_mark_when_it_responds_again() {
    let mut world = World::new(2);
    // Auto-commit would ask for metadata too, because of the pause.
    world.add(&[("enable.auto.commit", "false")]);
    world.peer().cluster.move_leader("t", 1, 3);
    world.settle();
    world.run(secs(1));

    world.peer().broker(3).silent = true;
    world.run(secs(2));
    assert!(world.members[0].handle.consumer().pause(&partition(1)));
    world.run(secs(40));

    world.peer().broker(3).silent = false;
    world.run(secs(40));
    world.peer().requests.clear();
    world.run(secs(10));
    assert_eq!(world.peer().count(ApiKey::Metadata), 0);
}
