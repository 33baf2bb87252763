//! Rebalances of the classic protocol, and their callbacks.

use milena_core::cluster::TopicPartition;
use milena_protocol::messages::{
    HeartbeatRequest, OffsetCommitRequest, SyncGroupRequest, SyncGroupResponse,
};

use super::*;
use crate::support::{Reach, Reply};

#[test]
fn consumer_35_silent_coordinator_is_replaced_at_once() {
    let mut world =
        World::of_one(1, &[("session.timeout.ms", "6000"), ("heartbeat.interval.ms", "1000")]);
    world.peer().broker(2).silent = true;
    world.group().node = 3;
    world.run(secs(20));
    assert_eq!((world.group().generation, world.members[0].lost()), (1, 0));
}

/// A new member sends no heartbeats that could show the death.
#[test]
fn consumer_35_first_join_follows_a_dead_coordinator() {
    let mut world = World::new(1);
    world.add(&[]);
    world.peer().script(ApiKey::JoinGroup, |_, _| Reply::Nothing);
    world.run(secs(1));
    world.group().node = 3;
    world.run(secs(5));
    assert_eq!(world.peer().asked(ApiKey::JoinGroup).pop().map(|join| join.broker), Some(3));
}

#[test]
fn consumer_37_only_a_moved_coordinator_is_looked_up() {
    for (code, lookups) in [
        (Some(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS), 0),
        (Some(ErrorCode::COORDINATOR_NOT_AVAILABLE), 1),
        (None, 1),
    ] {
        let mut world = World::of_one(1, &[]);
        world.peer().requests.clear();
        if let Some(code) = code {
            world.refuse(ApiKey::Heartbeat, code, 1);
        } else {
            world.members[0]
                .harness
                .run_until(secs(5), |harness| harness.peer.count(ApiKey::Heartbeat) == 1);
            world.members[0].harness.disconnect(2, "reset");
        }
        world.run(secs(10));
        assert_eq!(
            (world.peer().count(ApiKey::FindCoordinator), world.group().generation),
            (lookups, 1),
            "{code:?}"
        );
    }
}

#[test]
fn consumer_38_join_waits_five_seconds_more_than_a_rebalance() {
    let mut world = World::new(1);
    world.add(&[("max.poll.interval.ms", "60000")]);
    world.peer().script(ApiKey::JoinGroup, |_, _| Reply::Nothing);
    world.run(secs(70));
    assert_eq!(world.peer().gaps(ApiKey::JoinGroup)[0].as_secs(), 65);
}

#[test]
fn consumer_40_time_in_a_poll_does_not_count() {
    let mut world = World::of_one(1, &[("max.poll.interval.ms", "5000")]);
    world.members[0].polls = false;
    world.members[0].handle.begin_poll(None);
    world.run(secs(20));
    assert_eq!(world.peer().count(ApiKey::LeaveGroup), 0);
}

#[test]
fn consumer_41_refused_sync_or_commit_joins_again() {
    for api in [ApiKey::SyncGroup, ApiKey::OffsetCommit] {
        for (code, lost, id) in [
            (ErrorCode::REBALANCE_IN_PROGRESS, 0, "member-1"),
            (ErrorCode::ILLEGAL_GENERATION, 1, "member-1"),
            (ErrorCode::UNKNOWN_MEMBER_ID, 1, "member-2"),
        ] {
            let mut world = World::of_one(1, &[COOPERATIVE]);
            world.refuse(api, code, 1);
            drop(world.members[0].commit(0, 0));
            world.refuse(
                ApiKey::Heartbeat,
                ErrorCode::REBALANCE_IN_PROGRESS,
                usize::from(api == ApiKey::SyncGroup),
            );
            world.run(secs(5));
            assert!(
                world.peer().count(ApiKey::JoinGroup) > 2 + usize::from(api == ApiKey::SyncGroup)
            );
            assert_eq!(
                (world.members[0].lost(), &*world.last_sent::<JoinGroupRequest>().member_id),
                (lost, id),
                "{api} {code}"
            );
        }
    }
}

#[test]
fn consumer_41_answer_for_an_older_generation_is_ignored() {
    let mut world = World::of_one(1, &[COOPERATIVE]);
    // The heartbeat is repeated until the next generation has begun, and then gets
    // ILLEGAL_GENERATION.
    world.refuse(ApiKey::Heartbeat, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, 5);
    world.run_until(secs(5), |world| world.group().refusals.len() < 5);
    world.members[0].subscribe(&["t", "other"]);
    world.run(secs(10));
    assert_eq!(
        (world.members[0].lost(), world.last_sent::<HeartbeatRequest>().generation_id),
        (0, 2)
    );
}

/// The second member is dead, so the rebalance lasts until its session ends.
#[test]
fn consumer_63_commit_in_a_rebalance_costs_no_partition() {
    let mut world = World::of_one(2, &[COOPERATIVE]);
    world.add(&[COOPERATIVE]);
    world.run_until(secs(10), |world| world.sizes() == [1, 1]);
    world.kill(1);
    world.members[0].subscribe(&["t", "other"]);
    world.run(secs(1));
    let kept = world.members[0].owned.first().expect("one").clone();
    for code in [ErrorCode::REBALANCE_IN_PROGRESS, ErrorCode::ILLEGAL_GENERATION] {
        world.refuse(ApiKey::OffsetCommit, code, 1);
        let pending = world.members[0].commit(kept.partition, 0);
        let error = outcome(&mut world, pending).expect_err("the group rebalances");
        assert_eq!(
            (error.code(), error.partition()),
            (Some(ErrorCode::REBALANCE_IN_PROGRESS), None)
        );
    }
    world.append(1);
    world.run(secs(1));
    assert_eq!(
        world.members[0].read[&kept],
        [0],
        "consumer_43: kept partitions are read throughout"
    );
    world.run(secs(60));
    assert_eq!((world.members[0].lost(), world.group().generation), (0, 4));
}

#[test]
fn slow_revocation_causes_no_second_rebalance() {
    let mut world = World::of_one(2, &[]);
    world.add(&[]);
    world.enter_callback();
    world.run(secs(10));
    world.members[0].polls = true;
    world.run(secs(10));
    assert_eq!((world.sizes(), world.group().generation), (vec![1, 1], 2));
}

#[test]
fn rebootstrap_causes_no_rebalance() {
    for set in [&[][..], &[ASSIGNED]] {
        let mut world = World::of_one(2, set);
        let events = world.members[0].events.len();
        for reach in [Reach::Refuses, Reach::Accepts] {
            for id in 1..=3 {
                world.peer().broker(id).reach = reach;
                world.members[0].harness.disconnect(id, "reset");
            }
            world.run(secs(10));
        }
        assert_eq!(world.members[0].events.len(), events);
    }
}

#[test]
fn consumer_41_backoff_ends_within_the_rebalance_timeout() {
    let mut world = World::of_one(
        1,
        &[
            ("max.poll.interval.ms", "2000"),
            ("retry.backoff.ms", "5000"),
            ("retry.backoff.max.ms", "5000"),
        ],
    );
    world.peer().requests.clear();
    world.refuse(ApiKey::Heartbeat, ErrorCode::REBALANCE_IN_PROGRESS, 1);
    world.refuse(ApiKey::SyncGroup, ErrorCode::REBALANCE_IN_PROGRESS, 2);
    world.run(secs(20));
    let gaps = world.peer().gaps(ApiKey::JoinGroup);
    assert!(gaps.len() == 2 && (secs(1)..ms(1_500)).contains(&gaps[1]), "{gaps:?}");
}

#[test]
fn consumer_45_returning_static_leader_only_watches() {
    let set = [("group.instance.id", "i"), ("metadata.max.age.ms", "2000")];
    let mut world = World::of_one(2, &set);
    world.kill(0);
    world.add(&set);
    world.settle();
    let peer = &mut world.members[1].harness.peer;
    assert!(peer.asked(ApiKey::SyncGroup)[0].decode::<SyncGroupRequest>().assignments.is_empty());
    peer.cluster.create("t", &[1; 3]);
    world.run_until(secs(5), |world| world.sizes() == [3]);
}

#[test]
fn consumer_45_leader_syncs_in_time_without_metadata() {
    let mut world = World::of_one(2, &[("max.poll.interval.ms", "4000")]);
    world.peer().script(ApiKey::Metadata, |request, cluster| {
        let mut response = cluster.metadata(&request.decode());
        response.topics.retain(|topic| topic.name.as_deref() != Some("other"));
        request.respond(&response)
    });
    world.peer().requests.clear();
    let other = world.add_unsubscribed(&[]);
    world.members[other].subscribe(&["t", "other"]);
    world.run(secs(20));
    let joined_at = world.peer().asked(ApiKey::JoinGroup)[0].at;
    let waited = world.peer().asked(ApiKey::SyncGroup)[0].at - joined_at;
    assert!((secs(2)..secs(3)).contains(&waited), "{waited:?}");
}

#[test]
fn consumer_45_only_the_leader_joins_again_for_new_racks() {
    for (rack, member, generation) in [("r", 0, 2), ("r", 1, 1), ("", 0, 1)] {
        let mut world = World::new(2);
        for _ in 0..2 {
            world.add(&[("client.rack", rack), ("metadata.max.age.ms", "2000")]);
        }
        world.settle();
        world.members[member].harness.peer.script(ApiKey::Metadata, |request, cluster| {
            let mut response = cluster.metadata(&request.decode());
            response.brokers[0].rack = Some("r".to_owned());
            request.respond(&response)
        });
        world.run(secs(10));
        assert_eq!(world.group().generation, generation, "{rack:?} {member}");
    }
}

#[test]
fn consumer_67_group_metadata_changes_before_the_callbacks() {
    let mut world = World::new(1);
    world.add(&[COOPERATIVE, ("group.instance.id", "i")]);
    for (generation, id) in [(1, "member-1"), (-1, "")] {
        let event = world.enter_callback();
        let member = world.members[0].handle.group_metadata();
        assert_eq!(
            (
                &*member.group_id,
                member.generation,
                &*member.member_id,
                member.instance_id.as_deref()
            ),
            ("g", generation, id, Some("i"))
        );
        world.members[0].handle.complete_rebalance_event(&event, true);
        world.refuse(ApiKey::Heartbeat, ErrorCode::UNKNOWN_MEMBER_ID, 1);
    }
}

#[test]
fn consumer_68_assigned_ends_every_rebalance() {
    for (set, expected) in
        [(&[][..], "-0 +2 -2 +1"), (&[COOPERATIVE], "+2 -1 +0 +0"), (&[ASSIGNED], "+2 -1 +0")]
    {
        let mut world = World::of_one(2, set);
        world.add(set);
        world.run(secs(10));
        let events = world.members[0].events.iter().map(|event| match event {
            RebalanceEvent::Assigned(partitions) => format!("+{}", partitions.len()),
            RebalanceEvent::Revoked(partitions) => format!("-{}", partitions.len()),
            RebalanceEvent::Lost(_) => "lost".to_owned(),
        });
        assert_eq!(events.collect::<Vec<_>>().join(" "), expected);
    }
}

/// The coordinator keeps a static member that does not join in time, and gives its partitions to
/// the others.
#[test]
fn consumer_75_member_that_missed_a_generation_has_lost() {
    let settings = |id| [COOPERATIVE, ("group.instance.id", id), ("max.poll.interval.ms", "60000")];
    let mut world = World::of_one(2, &settings("a"));
    world.group().loses_next_join_of = Some(0);
    world.add(&settings("b"));
    world.run(secs(80));
    assert_eq!((world.members[0].lost(), world.sizes()), (1, vec![1, 1]));
    let RebalanceEvent::Lost(lost) = &world.members[0].events[1] else {
        panic!("the loss comes first")
    };
    assert_eq!(lost, &[partition(0), partition(1)]);
}

#[test]
fn consumer_75_generation_that_is_refused_before_the_assignment_is_lost() {
    let settings = [COOPERATIVE, ("max.poll.interval.ms", "60000")];
    let mut world = World::of_one(2, &settings);
    world.group().loses_next_sync_of = Some(0);
    world.add(&settings);
    world.run(secs(10));
    assert_eq!((world.group().loses_next_sync_of, world.members[0].lost()), (None, 0));
    world.refuse(ApiKey::Heartbeat, ErrorCode::ILLEGAL_GENERATION, 2);
    world.run(secs(10));
    assert_eq!(world.members[0].lost(), 1);
}

/// A new coordinator may give the number of the incomplete generation to one in which another
/// member has the partition.
#[test]
fn consumer_75_commit_does_not_use_an_incomplete_generation() {
    let settings = [COOPERATIVE, ("max.poll.interval.ms", "60000")];
    let mut world = World::of_one(2, &settings);
    world.group().loses_next_sync_of = Some(0);
    world.add(&settings);
    world.run(secs(10));
    let pending = world.members[0].commit(0, 7);
    assert!(outcome(&mut world, pending).is_err());
    let commit: OffsetCommitRequest = world.last_sent();
    let heartbeat: HeartbeatRequest = world.last_sent();
    assert_eq!((commit.generation_id_or_member_epoch, heartbeat.generation_id), (1, 2));
}

/// Returns a group in which the first member owns both partitions, has joined generation 2, and
/// waits in vain for its SyncGroup.
fn with_unanswered_sync(first: &[(&str, &str)]) -> World {
    let common = [COOPERATIVE, ("max.poll.interval.ms", "10000"), ("heartbeat.interval.ms", "300")];
    let mut world = World::of_one(2, &[&common, first].concat());
    world.group().loses_next_sync_of = Some(0);
    world.add(&common);
    world.run_until(secs(5), |world| world.group().loses_next_sync_of.is_none());
    world.peer().requests.clear();
    world
}

#[test]
fn consumer_75_member_joins_again_when_its_coordinator_changes_during_sync() {
    let mut world = with_unanswered_sync(&[("group.instance.id", "a")]);
    world.group().node = 3;
    world.run(secs(1));
    assert_eq!(world.peer().asked(ApiKey::JoinGroup).first().map(|join| join.broker), Some(3));
}

/// A coordinator that loads the group has lost the generation. Kafka's answers SyncGroup with
/// REBALANCE_IN_PROGRESS for that reason.
#[test]
fn consumer_75_sync_is_not_repeated_at_a_loading_coordinator() {
    let mut world = World::new(2);
    world.refuse(ApiKey::SyncGroup, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, 2);
    world.add(&[]);
    world.settle();
    let generations: Vec<_> =
        world.sent::<SyncGroupRequest>().iter().map(|sync| sync.generation_id).collect();
    assert_eq!(generations, [1, 2, 3]);
    assert!(world.members[0].errors.is_empty() && world.members[0].lost() == 0);
}

/// The leader waits for the metadata of another member's topic while the coordinator moves.
#[test]
fn consumer_75_assignment_is_not_sent_to_another_coordinator() {
    let mut world =
        World::of_one(2, &[("max.poll.interval.ms", "4000"), ("heartbeat.interval.ms", "300")]);
    world.peer().script(ApiKey::Metadata, |request, cluster| {
        let mut response = cluster.metadata(&request.decode());
        response.topics.retain(|topic| topic.name.as_deref() != Some("other"));
        request.respond(&response)
    });
    let other = world.add_unsubscribed(&[]);
    world.members[other].subscribe(&["t", "other"]);
    world.run_until(secs(5), |world| world.group().generation == 2);
    world.run(ms(100));
    world.peer().requests.clear();
    world.group().node = 3;
    world.run(secs(15));
    assert_eq!(world.sent::<SyncGroupRequest>().first().map(|sync| sync.generation_id), Some(3));
}

/// The new coordinator has loaded generation 1. It completes a generation 2 of its own without the
/// static member, whose JoinGroup is lost.
#[test]
fn consumer_75_static_member_that_joined_only_the_former_coordinator_has_lost() {
    let mut world = with_unanswered_sync(&[("group.instance.id", "a")]);
    world.members[0].harness.disconnect(2, "reset");
    {
        let mut group = world.group();
        group.node = 3;
        group.generation = 1;
        group.loses_next_join_of = Some(0);
    }
    world.run(secs(40));
    assert_eq!((world.members[0].lost(), world.sizes()), (1, vec![1, 1]));
}

/// A coordinator removes a dynamic member that does not join, so such a member cannot miss a
/// generation unnoticed.
#[test]
fn consumer_75_lost_sync_costs_a_dynamic_member_no_partition() {
    let mut world = with_unanswered_sync(&[]);
    world.members[0].harness.disconnect(2, "reset");
    world.run(secs(20));
    assert_eq!((world.members[0].lost(), world.sizes()), (0, vec![1, 1]));
}

/// The leader has withheld a partition, and the successor has nothing to revoke.
#[test]
fn consumer_97_successor_completes_a_cooperative_rebalance() {
    let settings = |id| [COOPERATIVE, ("group.instance.id", id)];
    let mut world = World::of_one(2, &settings("a"));
    world.add(&settings("b"));
    assert!(matches!(world.enter_callback(), RebalanceEvent::Revoked(_)));
    world.run(secs(10));
    assert_eq!(world.group().generation, 2, "the new member waits for the owner");
    world.kill(0);
    world.refuse(ApiKey::DescribeGroups, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, 1);
    world.refuse(ApiKey::DescribeGroups, ErrorCode::UNKNOWN_SERVER_ERROR, 1);
    world.add(&settings("a"));
    world.run(secs(100));
    assert_eq!((world.sizes(), world.group().generation), (vec![1, 1], 3));
}

#[test]
fn consumer_97_successor_joins_only_for_a_free_partition() {
    for (partitions, refusals, expected) in [(2, 0, (2, 1)), (3, 0, (3, 2)), (3, 1, (2, 1))] {
        let set = [("group.instance.id", "i")];
        let mut world = World::of_one(2, &set);
        world.kill(0);
        world.refuse(ApiKey::DescribeGroups, ErrorCode::GROUP_AUTHORIZATION_FAILED, refusals);
        world.add(&set);
        world.members[1].harness.peer.cluster.create("t", &vec![1; partitions]);
        world.run(secs(60));
        assert_eq!((world.sizes()[0], world.group().generation), expected);
        let successor = &world.members[1];
        assert_eq!(
            (successor.harness.peer.count(ApiKey::DescribeGroups), successor.errors.len()),
            (1, 0)
        );
    }
}

#[test]
fn consumer_97_leading_successor_checks_the_topics_of_other_members() {
    let set = [("group.instance.id", "i")];
    let mut world = World::of_one(2, &set);
    // This member may lead the next generation, so it must know the new partition by then.
    let other = world.add_unsubscribed(&[("metadata.max.age.ms", "1000")]);
    for member in &mut world.members {
        member.harness.peer.cluster.create("u", &[1]);
    }
    world.group().logs.extend([0, 1].map(|id| (TopicPartition::new("u", id), 0)));
    world.members[other].subscribe(&["u"]);
    world.run(secs(20));
    assert_eq!(world.sizes(), [2, 1]);
    world.kill(0);
    world.add(&set);
    for member in &mut world.members {
        member.harness.peer.cluster.create("u", &[1, 1]);
    }
    world.run(secs(60));
    assert_eq!(world.sizes(), [2, 2]);
}

#[test]
fn undecodable_subscription_is_reported_with_its_member() {
    let mut world = World::of_one(2, &[]);
    world.add(&[]);
    world.run_until(secs(5), |world| world.group().members.len() == 2);
    let foreign = world.group().members.keys().last().expect("two members").clone();
    for (_, subscription) in
        &mut world.group().members.get_mut(&foreign).expect("a member").protocols
    {
        subscription.truncate(3);
    }
    world.run_until(secs(20), |world| !world.members[0].errors.is_empty());
    let error = world.members[0].errors[0].to_string();
    assert!(error.contains(&format!("member `{foreign}` sent a subscription")), "{error}");
}

#[test]
fn undecodable_assignment_is_reported_with_the_leader() {
    let mut world = World::new(1);
    world.add(&[]);
    world.peer().script(ApiKey::SyncGroup, |request, _| {
        request
            .respond(&SyncGroupResponse { assignment: vec![0, 1, 2].into(), ..Default::default() })
    });
    world.run_until(secs(20), |world| !world.members[0].errors.is_empty());
    let error = world.members[0].errors[0].to_string();
    let leader = world.group().leader.clone();
    assert!(error.contains(&format!("member `{leader}` sent an assignment")), "{error}");
}
