//! Where a member without commits continues after an outage that outlasts its session.

use milena_core::consumer::{Handling, RecordOrigin};
use milena_protocol::messages::OffsetForLeaderEpochRequest;
use milena_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};

use super::*;
use crate::support::{FakeCluster, Reach, Reply};

type Setting = (&'static str, &'static str);

/// The classic protocol, with a short session that keeps the tests quick.
const CLASSIC: Setting = ("session.timeout.ms", "4000");
const PROTOCOLS: [Setting; 2] = [CLASSIC, ASSIGNED];
const STORES: Setting = ("enable.auto.offset.store", "false");

/// A member with `latest` that never commits. It has started at offset 10 of each partition.
fn listener(partitions: usize, set: &[Setting]) -> World {
    let mut world = World::new(partitions);
    world.append(10);
    world.add(&[&[("auto.offset.reset", "latest"), ("enable.auto.commit", "false")], set].concat());
    world.settle();
    world
}

/// A [`listener`] of one partition that has received the records 10 to 12.
fn busy_listener(set: &[Setting]) -> World {
    let mut world = listener(1, set);
    world.append(3);
    assert_eq!(read(&mut world), [10, 11, 12], "{set:?}");
    world
}

/// Cuts the member off for longer than its session timeout. Meanwhile, each partition gets five
/// records.
fn outage(world: &mut World) {
    for broker in 1..=3 {
        world.peer().broker(broker).reach = Reach::Refuses;
        world.members[0].harness.disconnect(broker, "reset");
    }
    let config = world.members[0].handle.config();
    world.run(config.heartbeat_interval + config.session_timeout + secs(1));
    assert_eq!(world.members[0].handle.owned(), [], "the session has timed out");

    world.append(5);
    for broker in 1..=3 {
        world.peer().broker(broker).reach = Reach::Accepts;
    }
}

/// Returns the offsets that the member gets from partition 0 in the next five seconds.
fn read(world: &mut World) -> Vec<i64> {
    world.members[0].polls = true;
    world.run(secs(5));
    world.members[0].read.remove(&partition(0)).unwrap_or_default()
}

/// Checks that the member has started partition 0 again at the end of the log.
#[track_caller]
fn assert_starts_at_the_end(world: &mut World) {
    let end = world.group().logs[&partition(0)];
    assert_eq!(read(world), [0_i64; 0]);
    world.append(1);
    assert_eq!(read(world), [end]);
}

/// Makes the coordinator expel the member while five records wait for a poll.
fn expel(world: &mut World) {
    world.members[0].polls = false;
    world.append(5);
    world.group().members.clear();
    world.refuse(ApiKey::ConsumerGroupHeartbeat, ErrorCode::UNKNOWN_MEMBER_ID, 1);
    world.run(secs(5));
}

/// Makes the coordinator of KIP-848 assign these partitions.
fn force_assignment(world: &mut World, partitions: &[i32]) {
    let topic_id = world.peer().cluster.topic("t").id;
    let topic = TopicPartitions { topic_id, partitions: partitions.to_vec() };
    world.group().forced = Some(Assignment { topic_partitions: vec![topic] });
}

/// Lets the member seek in the `assigned` callback that follows an outage.
fn seek_when_assigned(world: &mut World, start: StartAt) {
    assert_eq!(world.enter_callback(), RebalanceEvent::Assigned(vec![partition(0)]));
    assert!(world.members[0].handle.consumer().seek(&partition(0), start));
}

#[test]
fn consumer_103_member_continues_after_its_handled_records_in_each_outage() {
    for set in [&[CLASSIC][..], &[CLASSIC, COOPERATIVE], &[ASSIGNED]] {
        let mut world = busy_listener(set);
        for first in [13, 18] {
            outage(&mut world);
            assert_eq!(read(&mut world), Vec::from_iter(first..first + 5), "{set:?}");
        }
        assert_eq!((world.members[0].lost(), world.group().commits.len()), (2, 0));
    }
}

#[test]
fn consumer_103_idle_partition_continues_at_its_first_position() {
    for protocol in PROTOCOLS {
        for set in [&[protocol][..], &[protocol, STORES]] {
            let mut world = listener(1, set);
            outage(&mut world);
            assert_eq!(read(&mut world), Vec::from_iter(10..15), "{set:?}");
        }
    }
}

/// The driver has fetched the records 10 to 14. The program has handled 10, and still works on 11.
#[test]
fn consumer_103_fetched_and_unhandled_records_are_not_skipped() {
    for protocol in PROTOCOLS {
        let mut world = listener(1, &[protocol, ("max.poll.records", "1")]);
        world.members[0].polls = false;
        world.append(5);
        world.run(secs(1));
        world.members[0].take_records();
        world.members[0].take_records();

        outage(&mut world);
        assert_eq!(read(&mut world), Vec::from_iter(11..20), "{protocol:?}");
    }
}

#[test]
fn consumer_103_only_stored_records_count_as_handled() {
    for handling in [Handling::Store, Handling::Processor] {
        for (stored, first) in [(None, 10), (Some(12), 12)] {
            let mut world = busy_listener(&[CLASSIC, STORES]);
            let handle = world.members[0].handle.clone();
            if let Some(offset) = stored {
                assert!(handle.store_record(
                    &partition(0),
                    &offset.into(),
                    RecordOrigin::default()
                ));
            }
            handle.convert(handling);

            outage(&mut world);
            world.members[0].read.clear();
            assert_eq!(read(&mut world), Vec::from_iter(first..18), "{handling:?}");
        }
    }
}

/// With stored offsets, a start that the program has chosen is never committed.
#[test]
fn consumer_103_chosen_start_counts_as_the_first_position() {
    let mut world = busy_listener(&[CLASSIC, STORES]);
    outage(&mut world);
    seek_when_assigned(&mut world, StartAt::Offset(16));
    assert_eq!(read(&mut world), [16, 17]);

    outage(&mut world);
    assert_eq!(read(&mut world), Vec::from_iter(16..23));
}

#[test]
fn consumer_103_second_outage_before_the_start_is_known_skips_nothing() {
    for protocol in PROTOCOLS {
        let mut world = busy_listener(&[protocol]);
        world.group().partition_errors.insert(partition(0), ErrorCode::UNSTABLE_OFFSET_COMMIT);
        outage(&mut world);
        world.run_until(secs(15), |world| !world.members[0].owned.is_empty());
        outage(&mut world);
        assert_eq!(world.members[0].lost(), 2);

        world.group().partition_errors.clear();
        assert_eq!(read(&mut world), Vec::from_iter(13..23), "{protocol:?}");
    }
}

#[test]
fn consumer_103_new_leader_validates_the_position_by_its_epoch() {
    for protocol in PROTOCOLS {
        let mut world = busy_listener(&[protocol]);
        let no_answer = |_: &PeerRequest, _: &mut FakeCluster| Reply::Nothing;
        world.peer().script(ApiKey::OffsetForLeaderEpoch, no_answer);
        outage(&mut world);
        world.peer().cluster.move_leader("t", 0, 3);

        assert_eq!(read(&mut world), [0_i64; 0], "{protocol:?}");
        let request: OffsetForLeaderEpochRequest = world.last_sent();
        assert_eq!(request.topics[0].partitions[0].leader_epoch, 0);
    }
}

#[test]
fn consumer_103_empty_assignment_in_between_changes_nothing() {
    for protocol in PROTOCOLS {
        let mut world = busy_listener(&[protocol]);
        outage(&mut world);
        world.members[0].subscribe(&["missing"]);
        force_assignment(&mut world, &[]);
        world.run(secs(15));
        assert_eq!(world.members[0].events.last(), Some(&RebalanceEvent::Assigned(Vec::new())));

        world.members[0].subscribe(&["t"]);
        force_assignment(&mut world, &[0]);
        assert_eq!(read(&mut world), Vec::from_iter(13..18), "{protocol:?}");
    }
}

#[test]
fn consumer_103_commit_of_the_group_has_priority() {
    for protocol in PROTOCOLS {
        for committed in [11, 16] {
            let mut world = busy_listener(&[protocol]);
            outage(&mut world);
            world.group().committed.insert(partition(0), committed);
            assert_eq!(read(&mut world), Vec::from_iter(committed..18), "{protocol:?}");
        }
    }
}

#[test]
fn consumer_103_seek_has_priority() {
    for protocol in PROTOCOLS {
        for (start, first) in [
            (StartAt::Offset(16), 16),
            (StartAt::Beginning, 0),
            (StartAt::End, 18),
            (StartAt::Committed, 18),
        ] {
            let mut world = busy_listener(&[protocol]);
            outage(&mut world);
            seek_when_assigned(&mut world, start);
            assert_eq!(read(&mut world), Vec::from_iter(first..18), "{protocol:?}, {start:?}");
        }
    }
}

/// With KIP-848, the member drops the partitions of a failed callback, and assigns them again.
#[test]
fn consumer_103_position_survives_a_failed_assigned_callback() {
    let mut world = busy_listener(&[ASSIGNED]);
    outage(&mut world);

    let event = world.enter_callback();
    assert_eq!(event, RebalanceEvent::Assigned(vec![partition(0)]));
    world.members[0].handle.complete_rebalance_event(&event, false);
    assert_eq!(read(&mut world), Vec::from_iter(13..18));
}

/// The metadata may have the old id, the new one, or none when the coordinator answers.
#[test]
fn consumer_103_position_is_not_used_in_a_recreated_topic() {
    for protocol in PROTOCOLS {
        for is_noticed_late in [false, true] {
            let mut world = busy_listener(&[protocol]);
            outage(&mut world);
            if is_noticed_late {
                world.run_until(secs(15), |world| !world.members[0].owned.is_empty());
            }
            world.recreate_topic();
            world.append(30);
            if protocol == ASSIGNED {
                force_assignment(&mut world, &[0]);
            }
            assert_starts_at_the_end(&mut world);
        }
    }
}

#[test]
fn consumer_103_other_policies_still_apply() {
    for policy in ["earliest", "by_duration:PT1H", "none"] {
        let mut world = World::new(1);
        world.append(13);
        world.group().committed.insert(partition(0), 10);
        world.add(&[CLASSIC, ("auto.offset.reset", policy), ("enable.auto.commit", "false")]);
        assert_eq!(read(&mut world), [10, 11, 12]);
        outage(&mut world);
        world.group().committed.clear();

        let is_refused = policy == "none";
        let first = if is_refused { 18 } else { 0 };
        assert_eq!(read(&mut world), Vec::from_iter(first..18), "{policy}");
        assert_eq!(world.members[0].failed.len(), usize::from(is_refused), "{policy}");
    }
}

#[test]
fn consumer_103_other_losses_still_start_at_the_end() {
    for protocol in PROTOCOLS {
        let mut world = busy_listener(&[protocol]);
        expel(&mut world);
        assert_starts_at_the_end(&mut world);

        let mut world = busy_listener(&[protocol, ("max.poll.interval.ms", "10000")]);
        world.members[0].polls = false;
        world.append(5);
        world.run(secs(11));
        assert_starts_at_the_end(&mut world);
    }
}

#[test]
fn consumer_103_position_is_forgotten_after_the_assignment_that_has_used_it() {
    for protocol in PROTOCOLS {
        let mut world = busy_listener(&[protocol]);
        outage(&mut world);
        assert_eq!(read(&mut world), Vec::from_iter(13..18), "{protocol:?}");
        expel(&mut world);
        assert_starts_at_the_end(&mut world);
    }
}

#[test]
fn consumer_103_position_is_forgotten_after_an_assignment_of_other_partitions() {
    let mut world = listener(2, &[ASSIGNED]);
    outage(&mut world);
    force_assignment(&mut world, &[1]);
    world.run(secs(5));
    assert_eq!(world.members[0].read[&partition(1)], Vec::from_iter(10..15));

    force_assignment(&mut world, &[0, 1]);
    assert_starts_at_the_end(&mut world);
}

#[test]
fn consumer_103_position_is_forgotten_when_the_program_unsubscribes() {
    for protocol in PROTOCOLS {
        let mut world = busy_listener(&[protocol]);
        outage(&mut world);
        world.members[0].handle.select(None);
        world.members[0].subscribe(&["t"]);
        assert_starts_at_the_end(&mut world);
    }
}

/// A session commits its start, so it has no commit only if that has expired.
#[test]
fn consumer_103_transactions_still_start_at_the_end() {
    let mut world = World::new(1);
    world.append(10);
    world.add_session(&[CLASSIC, ("auto.offset.reset", "latest")]);
    world.settle();
    world.append(3);
    assert_eq!(read(&mut world), [10, 11, 12]);

    outage(&mut world);
    world.group().committed.clear();
    assert_starts_at_the_end(&mut world);
}

#[test]
fn consumer_103_rules_of_librdkafka_still_start_at_the_end() {
    for protocol in PROTOCOLS {
        let mut world = listener(1, &[protocol]);
        world.members[0].handle.convert(Handling::Librdkafka { stores_on_delivery: true });
        world.append(3);
        assert_eq!(read(&mut world), [10, 11, 12]);

        outage(&mut world);
        assert_starts_at_the_end(&mut world);
    }
}
