//! Members that cannot reach their coordinator, and applications that hang.

use std::task::{Context, Waker};

use super::*;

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
        assert_eq!((&member.read[&partition(0)], member.lost(), member.errors.len()), (&vec![0, 1], 1, 0));
    }
}

#[test]
fn consumer_37_long_load_of_the_coordinator_costs_no_partitions() {
    for (set, api) in [(COOPERATIVE, ApiKey::Heartbeat), (ASSIGNED, ApiKey::ConsumerGroupHeartbeat)] {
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
    let (handle, cx) = (world.members[0].handle.clone(), Context::from_waker(Waker::noop()));
    handle.begin_poll(None);
    for (pause, is_member) in [(19, true), (19, true), (19, true), (26, false), (1, true)] {
        handle.note_waiting_stream(&cx);
        world.run(secs(pause));
        assert_eq!(handle.is_member(), is_member, "after {pause} s");
    }
    assert_eq!(world.peer().count(ApiKey::LeaveGroup), 1);
}
