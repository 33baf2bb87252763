//! Subscriptions, manual assignments, and the positions of new partitions.

use std::sync::Arc;

use milena_core::cluster::TopicPartition;
use milena_core::consumer::StartAt;
use milena_core::consumer::group::TopicSelection;
use milena_protocol::messages::{
    OffsetCommitRequest, OffsetFetchRequest, OffsetForLeaderEpochRequest,
};

use super::*;
use crate::support::Reply;

#[test]
fn consumer_02_only_a_poll_joins_the_group() {
    let mut world = World::new(1);
    world.add(&[]);
    world.members[0].polls = false;
    world.run(secs(5));
    assert_eq!(world.peer().count(ApiKey::JoinGroup), 0);
    world.members[0].polls = true;
    world.settle();
}

#[test]
fn consumer_02_records_of_a_former_topic_are_not_returned() {
    let mut world = World::of_one(1, &[COOPERATIVE]);
    world.members[0].polls = false;
    world.append(10);
    world.run(secs(1));
    let member = &mut world.members[0];
    member.subscribe(&["other"]);
    assert!(member.poll_once().is_none() && member.handle.owned() == [partition(0)]);
    member.subscribe(&["t"]);
    assert!(member.poll_once().is_none(), "the topic needs a new assignment");
    member.subscribe(&["other"]);
    member.polls = true;
    world.run(secs(1));
    assert_eq!((world.members[0].revoked(), world.members[0].read.len()), (1, 0));
}

#[test]
fn consumer_04_pattern_follows_new_and_deleted_topics() {
    let mut world = World::new(2);
    world.add_unsubscribed(&[("metadata.max.age.ms", "2000")]);
    world.peer().cluster.create("t-internal", &[1]).internal = true;
    world.peer().cluster.create("other", &[1]);
    // The request in flight does not ask for all topics.
    world.members[0]
        .harness
        .run_until(secs(1), |harness| harness.peer.count(ApiKey::Metadata) == 1);
    world.members[0]
        .handle
        .select(Some(TopicSelection::Matching(Arc::new(|topic| topic.starts_with('t')))));
    world.settle();
    assert_eq!(world.group().generation, 1, "the first join has the topics");
    world.peer().cluster.create("t2", &[1]);
    world.run_until(secs(5), |world| world.sizes() == [3]);
    world.peer().cluster.topics.remove("t");
    world.run_until(secs(10), |world| {
        world.members[0].owned.iter().eq([&TopicPartition::new("t2", 0)])
    });
}

#[test]
fn consumer_04_pattern_for_the_broker_is_sent_as_text() {
    let mut world = World::new(1);
    world.add_unsubscribed(&[ASSIGNED]);
    world.peer().cluster.topic("t").internal = true;
    world.members[0].handle.select(Some(TopicSelection::BrokerRegex("(".to_owned())));
    world.append(1);
    world.run(secs(2));
    assert_eq!(
        world.sent::<ConsumerGroupHeartbeatRequest>()[0].subscribed_topic_regex.as_deref(),
        Some("(")
    );
    assert_eq!(world.members[0].read[&partition(0)], [0]);
}

#[test]
fn consumer_05_assign_commits_first_without_membership() {
    let mut world = World::new(2);
    world.add_unsubscribed(&[("group.instance.id", "i")]);
    world.members[0].owned.extend([0, 1].map(partition));
    world.append(5);
    let assign = |world: &World, id| {
        world.members[0]
            .handle
            .assign([(partition(id), StartAt::Committed)].into(), world.members[0].harness.now);
    };
    assign(&world, 0);
    world.run(secs(1));
    world.refuse(ApiKey::OffsetCommit, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, 2);
    assign(&world, 1);
    assign(&world, 0);
    world.run(secs(2));
    assert_eq!(
        world.members[0].read[&partition(0)],
        [0, 1, 2, 3, 4],
        "the look-up waits for the commit"
    );
    assert_eq!(world.members[0].handle.consumer().position(&partition(0)), Some(5));
    let commit: OffsetCommitRequest = world.last_sent();
    assert_eq!(
        (&*commit.member_id, commit.generation_id_or_member_epoch, commit.group_instance_id),
        ("", -1, None)
    );
    assert_eq!(world.peer().count(ApiKey::JoinGroup), 0);
}

#[test]
fn consumer_07_pause_survives_only_if_the_partition_is_kept() {
    for (set, paused) in [(&[][..], 0), (&[COOPERATIVE], 1), (&[ASSIGNED], 1)] {
        let mut world = World::of_one(2, &[set, &[("max.poll.interval.ms", "5000")]].concat());
        (0..2).for_each(|id| assert!(world.members[0].handle.consumer().pause(&partition(id))));
        world.run(secs(10));
        assert_eq!(
            world.members[0].lost(),
            0,
            "consumer_06: polls of paused partitions keep the membership"
        );
        world.add(set);
        world.run_until(secs(10), |world| world.sizes() == [1, 1]);
        assert_eq!(world.members[0].handle.consumer().paused().len(), paused, "{set:?}");
    }
}

#[test]
fn consumer_09_seek_overrides_committed_offset_and_reset() {
    let mut world = World::new(3);
    world.append(9);
    world.group().committed.extend([(partition(0), 3), (partition(1), 3)]);
    world.add(&[COOPERATIVE]);
    world.enter_callback();
    assert!(world.members[0].handle.consumer().seek(&partition(0), StartAt::Offset(7)));
    world.run(secs(2));
    assert_eq!(
        world.peer().count(ApiKey::Fetch),
        0,
        "consumer_69: not before the callback has returned"
    );
    world.members[0].polls = true;
    world.run(secs(2));
    assert_eq!([0, 1, 2].map(|id| world.members[0].read[&partition(id)][0]), [7, 3, 0]);
    let [lookup] = &world.sent::<OffsetFetchRequest>()[..] else { panic!("one request for all") };
    assert_eq!(lookup.groups[0].topics.as_ref().expect("topics")[0].partition_indexes, [1, 2]);
}

#[test]
fn consumer_66_unstable_offset_delays_only_its_partition() {
    let mut world = World::new(2);
    world.append(9);
    world.group().committed.insert(partition(0), 8);
    world.group().partition_errors.insert(partition(0), ErrorCode::UNSTABLE_OFFSET_COMMIT);
    world.add(&[]);
    world.run(secs(5));
    assert!(world.members[0].read.keys().eq([&partition(1)]));
    let lookups = world.sent::<OffsetFetchRequest>();
    assert!(lookups.len() < 12 && lookups.iter().all(|lookup| lookup.require_stable));
    world.group().partition_errors.clear();
    world.run(secs(3));
    assert_eq!(world.members[0].read[&partition(0)], [8]);
}

#[test]
fn field_32_committed_epoch_is_validated_by_the_next_member() {
    let mut world = World::of_one(1, &[]);
    world.append(5);
    world.run(secs(1));
    world.members[0].close(secs(1));
    world.run(secs(1));
    world.add(&[]);
    let peer = &mut world.members[1].harness.peer;
    peer.cluster.move_leader("t", 0, 3);
    peer.script(ApiKey::OffsetForLeaderEpoch, |_, _| Reply::Nothing);
    world.run(secs(1));
    let peer = &world.members[1].harness.peer;
    let asked: OffsetForLeaderEpochRequest = peer.asked(ApiKey::OffsetForLeaderEpoch)[0].decode();
    assert_eq!((asked.topics[0].partitions[0].leader_epoch, peer.count(ApiKey::Fetch)), (0, 0));
}

#[test]
fn consumer_31_buffered_records_need_no_broker() {
    let mut world = World::of_one(2, &[COOPERATIVE]);
    world.members[0].polls = false;
    world.append(5);
    world.run(secs(1));
    (1..=3).for_each(|id| world.peer().broker(id).silent = true);
    world.members[0].subscribe(&["t", "new"]);
    world.members[0].handle.consumer().seek(&partition(0), StartAt::End);
    world.run(secs(5));
    assert_eq!(world.members[0].take_records(), partition(1));
}

#[test]
fn consumer_74_denied_topic_blocks_no_other_and_recovers() {
    let mut world = World::of_one(1, &[]);
    world.peer().cluster.create("secret", &[1]).error = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
    world.members[0].subscribe(&["t", "secret"]);
    world.append(1);
    world.run(secs(10));
    let [error] = &world.members[0].errors[..] else { panic!("{:?}", world.members[0].errors) };
    assert!(error.to_string().contains("`secret`: TOPIC_AUTHORIZATION_FAILED"), "{error}");
    assert_eq!(world.members[0].read[&partition(0)], [0]);
    assert!(world.peer().count(ApiKey::Metadata) < 30);
    world.peer().cluster.topic("secret").error = ErrorCode::NONE;
    world.run_until(secs(5), |world| world.sizes() == [2]);
}

#[test]
fn consumer_74_denied_group_is_named_and_recovers() {
    for api in [ApiKey::FindCoordinator, ApiKey::OffsetFetch, ApiKey::OffsetCommit] {
        let mut world = World::new(1);
        world.refuse(api, ErrorCode::GROUP_AUTHORIZATION_FAILED, 2);
        world.append(1);
        world.add(&[]);
        world.run(secs(20));
        let errors = world.members[0].errors.iter().map(ToString::to_string);
        let error = errors
            .chain(world.members[0].failed.iter().map(ToString::to_string))
            .next()
            .expect("an error");
        assert!(
            error.contains("group `g`") && error.contains("GROUP_AUTHORIZATION_FAILED"),
            "{error}"
        );
        assert_eq!(world.group().committed[&partition(0)], 1, "{api}");
    }
}

#[test]
fn missing_topic_is_reported_and_read_when_it_is_created() {
    let mut world = World::of_one(1, &[("milena.missing.topic.timeout.ms", "5000")]);
    world.members[0].subscribe(&["later"]);
    world.run(secs(20));
    assert_eq!(
        world.members[0].errors.len(),
        1,
        "more errors could keep the records of other topics waiting"
    );
    assert!(world.members[0].errors[0].to_string().contains("`later`: UNKNOWN_TOPIC_OR_PARTITION"));
    world.peer().cluster.create("later", &[1, 1]);
    world.run_until(secs(5), |world| world.sizes() == [2]);
}

#[test]
fn consumer_02_former_topic_returns_no_more_records() {
    let mut world = World::of_one(1, &[]);
    world.members[0].polls = false;
    world.append(5);
    world.run(secs(1));
    world.members[0].subscribe(&["other"]);
    let polled = world.members[0].poll_once();
    assert!(polled.is_none(), "{polled:?}");
}

/// The result must not depend on whether the driver has had a turn between the two calls.
#[test]
fn consumer_02_topic_that_returns_starts_at_the_commit() {
    for protocol in [("group.protocol", "classic"), COOPERATIVE, ASSIGNED] {
        for between in [None, Some(TopicSelection::Names(["other".into()].into()))] {
            for pause in [ms(0), ms(50), secs(10)] {
                let mut world = World::of_one(1, &[protocol, ("enable.auto.commit", "false")]);
                world.append(3);
                world.run(secs(1));
                let pending = world.members[0].commit(0, 2);
                assert!(outcome(&mut world, pending).is_ok());
                world.members[0].handle.select(between.clone());
                world.run(pause);
                world.members[0].subscribe(&["t"]);
                world.run(secs(10));
                let read = &world.members[0].read[&partition(0)];
                assert_eq!(read, &[0, 1, 2, 2], "{protocol:?}, {between:?}, {pause:?}");
            }
        }
    }
}
