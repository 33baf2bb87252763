//! Tests of group members with a fake coordinator.

mod callbacks;
mod classic;
mod closing;
mod commits;
mod consumer_protocol;
pub(crate) mod coordinator;
mod many_callers;
mod outages;
mod processor_watch;
mod readers;
mod subscriptions;
mod timeouts;
pub(crate) mod world;

use std::collections::BTreeMap;

use milena_core::consumer::StartAt;
use milena_core::consumer::group::RebalanceEvent;
use milena_protocol::messages::{
    ConsumerGroupHeartbeatRequest, JoinGroupRequest, LeaveGroupRequest,
};
use milena_protocol::{ApiKey, ErrorCode};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use world::{World, is_not_owned, outcome, partition};

use crate::support::{PeerRequest, ms, secs};

const ASSIGNED: (&str, &str) = ("group.protocol", "consumer");
const COOPERATIVE: (&str, &str) = ("partition.assignment.strategy", "cooperative-sticky");

#[test]
fn consumer_38_given_member_id_is_used_at_once() {
    let mut world = World::new(2);
    world.add(&[]);
    world.settle();
    let joins = world.members[0].harness.peer.asked(ApiKey::JoinGroup);
    let ids: Vec<String> =
        joins.iter().map(|join| join.decode::<JoinGroupRequest>().member_id).collect();
    assert_eq!(ids, ["", "member-1"]);
    assert!(joins[1].at - joins[0].at < ms(5));
}

/// If the member joined again with a new id, the next rebalance would wait for the old one
/// (field_34).
#[test]
fn consumer_38_lost_join_is_sent_again_with_the_same_id() {
    let mut world = World::new(2);
    world.add(&[]);
    world.run_until(secs(1), |world| world.members[0].harness.peer.count(ApiKey::JoinGroup) == 2);
    world.members[0].harness.disconnect(2, "reset");
    world.settle();
    let last = world.members[0].harness.peer.asked(ApiKey::JoinGroup).pop().expect("a join");
    assert_eq!(last.decode::<JoinGroupRequest>().member_id, "member-1");
    assert_eq!(world.group().members.len(), 1);
}

#[test]
fn consumer_39_heartbeats_do_not_depend_on_polls() {
    let mut world = World::new(2);
    world.add(&[]);
    world.settle();
    world.members[0].polls = false;
    let before = world.members[0].harness.peer.count(ApiKey::Heartbeat);
    world.run(secs(60));
    let sent = world.members[0].harness.peer.count(ApiKey::Heartbeat) - before;
    assert!((19..=21).contains(&sent), "{sent} in a minute");
    assert_eq!(world.group().members.len(), 1);
}

#[test]
fn consumer_39_heartbeats_come_within_the_rebalance_timeout() {
    let mut world = World::new(2);
    world.add(&[("max.poll.interval.ms", "2000")]);
    world.settle();
    let before = world.members[0].harness.peer.count(ApiKey::Heartbeat);
    world.run(secs(20));
    let sent = world.members[0].harness.peer.count(ApiKey::Heartbeat) - before;
    assert!((19..=21).contains(&sent), "{sent} in 20 s");
}

/// A second member joins, and the application is busy.
#[test]
fn consumer_39_heartbeats_go_on_during_a_rebalance() {
    let mut world = World::new(2);
    world.add(&[]);
    world.settle();
    world.members[0].polls = false;
    world.add(&[]);
    world.run(secs(100));
    assert_eq!(world.group().members.len(), 2, "longer than session.timeout.ms");
    world.members[0].polls = true;
    world.settle();
    assert_eq!(world.sizes(), [1, 1]);
}

#[test]
fn consumer_40_member_without_polls_leaves_and_rejoins() {
    for (instance, leaves) in [(None, 1), (Some(("group.instance.id", "i")), 0)] {
        let mut world = World::new(2);
        let set: Vec<_> = [("max.poll.interval.ms", "60000")].into_iter().chain(instance).collect();
        world.add(&set);
        world.settle();
        world.members[0].polls = false;
        world.run(secs(59));
        assert_eq!(world.members[0].harness.peer.count(ApiKey::LeaveGroup), 0);
        world.run(secs(2));
        let left = world.members[0].harness.peer.asked(ApiKey::LeaveGroup);
        assert_eq!(left.len(), leaves, "a static member only stops its heartbeats");
        for left in left {
            let reason = left.decode::<LeaveGroupRequest>().members[0].reason.clone();
            assert_eq!(reason.as_deref(), Some("max.poll.interval.ms is over"));
        }
        world.run(secs(50));
        assert!(world.group().members.is_empty());
        world.members[0].polls = true;
        world.run_until(secs(5), |world| world.members[0].lost() == 1);
        world.settle();
    }
}

/// Each case is an error in a heartbeat response, and the reaction of the member.
#[test]
fn consumer_41_refused_heartbeat_joins_again() {
    for (code, is_lost, keeps_id) in [
        (ErrorCode::REBALANCE_IN_PROGRESS, false, true),
        (ErrorCode::ILLEGAL_GENERATION, true, true),
        (ErrorCode::UNKNOWN_MEMBER_ID, true, false),
    ] {
        let mut world = World::new(2);
        world.add(&[]);
        world.settle();
        let joins = world.members[0].harness.peer.count(ApiKey::JoinGroup);
        world.group().refusals.push_back((ApiKey::Heartbeat, code));
        world.run_until(secs(4), |world| {
            world.members[0].harness.peer.count(ApiKey::JoinGroup) > joins
        });
        let join: JoinGroupRequest =
            world.members[0].harness.peer.asked(ApiKey::JoinGroup)[joins].decode();
        assert_eq!(join.member_id.is_empty(), !keeps_id, "{code}");
        assert_eq!(world.members[0].lost(), usize::from(is_lost), "{code}");
        world.run(secs(1));
        world.settle();
    }
}

#[test]
fn consumer_42_refused_member_gets_an_error_and_backs_off() {
    for code in [
        ErrorCode::GROUP_MAX_SIZE_REACHED,
        ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
        ErrorCode::INVALID_SESSION_TIMEOUT,
        ErrorCode::GROUP_AUTHORIZATION_FAILED,
    ] {
        let mut world = World::new(2);
        world.group().refusals.extend([(ApiKey::JoinGroup, code); 100]);
        world.add(&[]);
        world.run(secs(10));
        let joins = world.members[0].harness.peer.count(ApiKey::JoinGroup);
        assert!((8..20).contains(&joins), "{joins} tries in 10 s");
        let errors = &world.members[0].errors;
        assert!((joins - 1..=joins).contains(&errors.len()), "each try has one error");
        assert!(
            errors[0].to_string().starts_with(&format!("group `g` rejected this member: {code}"))
        );
        world.group().refusals.clear();
        world.settle();
    }
}

/// If two consumers have the same group.instance.id, the older one stops.
#[test]
fn consumer_50_fenced_member_does_not_join_again() {
    let mut world = World::new(2);
    world.add(&[("group.instance.id", "i")]);
    world.settle();
    world.group().refusals.push_back((ApiKey::Heartbeat, ErrorCode::FENCED_INSTANCE_ID));
    world.run_until(secs(4), |world| !world.members[0].errors.is_empty());
    let joins = world.members[0].harness.peer.count(ApiKey::JoinGroup);
    world.run(secs(60));
    assert_eq!(world.members[0].harness.peer.count(ApiKey::JoinGroup), joins);
    assert!(
        world.members[0].errors.len() > 1 && world.members[0].errors[1].is_fatal(),
        "each poll returns the error"
    );
    assert!(world.members[0].owned.is_empty());
}

#[test]
fn consumer_50_static_member_rejoins_without_a_rebalance() {
    let mut world = World::new(4);
    world.add(&[("group.instance.id", "a")]);
    world.add(&[("group.instance.id", "b")]);
    world.run_until(secs(10), |world| world.sizes() == [2, 2]);
    let generation = world.group().generation;
    let had = world.members[1].owned.clone();
    world.kill(1);
    world.run(secs(20));
    world.add(&[("group.instance.id", "b")]);
    world.settle();
    assert_eq!(world.members[2].owned, had);
    assert_eq!(world.group().generation, generation);
}

#[test]
fn consumer_43_eager_members_release_all_before_joining() {
    let mut world = World::new(6);
    world.add(&[]);
    world.settle();
    world.add(&[]);
    world.run_until(secs(10), |world| world.sizes() == [3, 3]);
    assert_eq!(world.members[0].revoked(), 6);
    let first = &world.members[1].events[0];
    assert_eq!(
        *first,
        RebalanceEvent::Revoked(Vec::new()),
        "consumer_68: an eager rebalance begins with a revocation"
    );
}

#[test]
fn consumer_43_cooperative_members_release_only_moved_ones() {
    let mut world = World::new(6);
    world.add(&[COOPERATIVE]);
    world.settle();
    world.add(&[COOPERATIVE]);
    world.run_until(secs(10), |world| {
        world.check_owners();
        world.sizes() == [3, 3]
    });
    assert_eq!(world.members[0].revoked(), 3);
    assert_eq!(
        world.group().generation,
        3,
        "one rebalance takes them away, the next one gives them out"
    );
}

#[test]
fn consumer_45_leader_joins_again_for_new_partitions() {
    let mut world = World::new(2);
    world.add(&[("metadata.max.age.ms", "5000")]);
    world.settle();
    world.members[0].harness.peer.cluster.create("t", &[1; 3]);
    world.group().logs.insert(partition(2), 0);
    let waited = world.run_until(secs(10), |world| world.sizes() == [3]);
    assert!(waited < secs(7), "the metadata is no older than 5 s");
}

/// The coordinator's broker fails, and another one replaces it within session.timeout.ms.
#[test]
fn consumer_35_membership_survives_a_coordinator_move() {
    for is_silent in [false, true] {
        let mut world = World::new(2);
        world.add(&[]);
        world.settle();
        let generation = world.group().generation;
        let events = world.members[0].events.len();
        world.members[0].harness.peer.broker(2).silent = is_silent;
        world.group().node = 3;
        world.run(secs(60));
        assert_eq!((world.group().generation, world.members[0].events.len()), (generation, events));
        assert!(
            world.members[0]
                .harness
                .peer
                .asked(ApiKey::Heartbeat)
                .iter()
                .any(|beat| beat.broker == 3)
        );
    }
}

#[test]
fn consumer_37_loading_coordinator_is_asked_again() {
    let mut world = World::new(2);
    let code = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
    for api in [ApiKey::JoinGroup, ApiKey::OffsetFetch, ApiKey::Heartbeat] {
        world.group().refusals.extend([(api, code); 2]);
    }
    world.add(&[]);
    world.settle();
    world.run(secs(10));
    assert_eq!(world.group().generation, 1);
    assert!(world.members[0].errors.is_empty() && world.members[0].lost() == 0);
}

#[test]
fn field_26_former_coordinator_is_left_at_once() {
    let mut world = World::new(2);
    world.add(&[]);
    world.settle();
    for node in [3, 2, 3] {
        world.peer().requests.clear();
        world.group().node = node;
        world.run(secs(12));
        let misrouted = [ApiKey::Heartbeat, ApiKey::OffsetCommit]
            .map(|api| world.peer().asked(api).iter().filter(|sent| sent.broker != node).count());
        assert_eq!(misrouted.iter().max(), Some(&1), "the broker is no longer the coordinator");
    }
    assert_eq!(world.group().generation, 1);
}

/// The member learns from the response to a commit that it was removed.
#[test]
fn field_27_refused_commit_ends_the_ownership() {
    let mut world = World::new(1);
    world.add(&[("auto.commit.interval.ms", "100")]);
    world.settle();
    world.group().refusals.push_back((ApiKey::OffsetCommit, ErrorCode::UNKNOWN_MEMBER_ID));
    world.append(5);
    world.run(secs(1));
    assert_eq!(world.members[0].lost(), 1);
    world.settle();
}

/// The second member gets a partition, reads further, and releases it again.
#[test]
fn field_31_returned_partition_starts_at_the_committed_offset() {
    let mut world = World::new(2);
    world.add(&[]);
    world.append(5);
    world.settle();
    world.run(secs(1));
    world.add(&[]);
    world.run_until(secs(10), |world| world.sizes() == [1, 1]);
    world.append(5);
    world.run(secs(6));
    let deadline = world.members[1].harness.now + secs(1);
    world.members[1].handle.close(deadline);
    world.members[1].polls = false;
    world.run(secs(1));
    world.kill(1);
    world.settle();
    world.append(5);
    world.run(secs(6));
    for id in 0..2 {
        let read: Vec<&i64> = world
            .members
            .iter()
            .filter_map(|member| member.read.get(&partition(id)))
            .flatten()
            .collect();
        assert_eq!(read.len(), 15, "each record once");
    }
}

/// A rebalance that takes longer than request.timeout.ms, because of a slow member.
#[test]
fn field_34_join_has_no_request_timeout() {
    let mut world = World::new(2);
    world.add(&[]);
    world.settle();
    world.members[0].polls = false;
    world.add(&[("request.timeout.ms", "5000")]);
    world.run(secs(60));
    assert_eq!(
        world.members[1].harness.peer.count(ApiKey::JoinGroup),
        2,
        "one JoinGroup to get the member id, and one to join"
    );
    world.members[0].polls = true;
    world.run_until(secs(10), |world| world.sizes() == [1, 1]);
    assert_eq!(world.group().members.len(), 2, "there is no member without a consumer");
}

/// Otherwise the group would start again at the beginning.
#[test]
fn field_37_failed_offset_lookup_does_not_reset_the_group() {
    let mut world = World::new(1);
    world.append(9);
    world.group().committed.insert(partition(0), 7);
    let code = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
    world.group().refusals.extend([(ApiKey::OffsetFetch, code); 5]);
    world.add(&[]);
    world.run(secs(5));
    assert_eq!(world.members[0].read[&partition(0)], [7, 8]);
}

#[test]
fn field_22_silent_broker_delays_only_its_own_partitions() {
    let mut world = World::new(2);
    world.add(&[]);
    world.members[0].harness.peer.cluster.move_leader("t", 1, 3);
    world.settle();
    world.members[0].harness.peer.broker(3).silent = true;
    for _ in 0..10 {
        world.append(1);
        world.run(secs(1));
    }
    assert!(world.members[0].read[&partition(0)].len() >= 9);
}

/// Another member has had the partition in between.
#[test]
fn field_28_pause_lasts_as_long_as_the_ownership() {
    let mut world = World::new(2);
    world.add(&[COOPERATIVE]);
    world.settle();
    (0..2).for_each(|id| assert!(world.members[0].handle.consumer().pause(&partition(id))));
    world.append(5);
    let second = world.add(&[COOPERATIVE]);
    world.run_until(secs(10), |world| world.sizes() == [1, 1]);
    world.run(secs(2));
    assert!(world.members[0].read.is_empty(), "consumer_07: the kept partition is still paused");
    let moved = world.members[second].owned.first().expect("one").clone();
    world.kill(second);
    world.settle();
    world.append(5);
    world.run(secs(2));
    assert_eq!(world.members[0].read.keys().collect::<Vec<_>>(), [&moved]);
}

/// With the epoch, the next member detects whether the log was truncated in the meantime.
#[test]
fn field_32_leader_epoch_is_committed_with_the_offset() {
    let mut world = World::new(1);
    world.append(5);
    world.add(&[]);
    world.settle();
    world.run(secs(6));
    let last = world.group().commits.last().cloned().expect("a commit");
    assert_eq!((last.offset, last.leader_epoch), (5, 0));
}

#[test]
fn field_30_newest_of_many_commits_stays() {
    let mut world = World::new(1);
    world.add(&[("enable.auto.commit", "false")]);
    world.append(9);
    world.settle();
    let mut pending = Vec::new();
    for offset in 1..9 {
        world
            .group()
            .refusals
            .push_back((ApiKey::OffsetCommit, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS));
        pending.push(world.members[0].commit(0, offset));
        world.run(ms(100));
    }
    for pending in pending {
        outcome(&mut world, pending).expect("committed");
    }
    assert!(world.group().commits.is_sorted_by_key(|commit| commit.offset));
    assert_eq!(world.group().committed[&partition(0)], 8);
}

#[test]
fn field_29_records_of_the_last_poll_are_not_committed() {
    let mut world = World::new(1);
    world.add(&[("auto.commit.interval.ms", "1000")]);
    world.settle();
    world.members[0].polls = false;
    world.append(5);
    world.run(secs(5));
    world.members[0].take_records();
    world.run(secs(5));
    assert_eq!(world.group().committed[&partition(0)], 0, "they may not be handled yet");
    world.members[0].polls = true;
    world.run(secs(2));
    assert_eq!(
        world.group().committed[&partition(0)],
        5,
        "the next poll marks the records as handled"
    );
}

#[test]
fn committed_offsets_are_those_of_the_coordinator() {
    let mut world = World::new(2);
    world.group().committed.insert(partition(0), 7);
    world.add(&[("enable.auto.commit", "false")]);
    world.settle();
    let mut ask = |refusal: Option<ErrorCode>| {
        world.group().refusals.extend(refusal.map(|code| (ApiKey::OffsetFetch, code)));
        let pending = world.members[0].committed(&[0, 1]);
        outcome(&mut world, pending)
    };
    let expected = BTreeMap::from([(partition(0), 7.into())]);
    assert_eq!(ask(None).expect("an answer"), expected, "none of partition 1");
    assert_eq!(ask(Some(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)).expect("asked again"), expected);
    let error = ask(Some(ErrorCode::GROUP_AUTHORIZATION_FAILED)).expect_err("refused").to_string();
    assert!(error.starts_with("committed offsets of group `g` unavailable: GROUP_AUTH"), "{error}");
}

#[test]
fn consumer_10_no_offset_and_no_policy_is_an_error() {
    let mut world = World::new(1);
    world.add(&[("auto.offset.reset", "none")]);
    world.run(secs(5));
    let failed = &world.members[0].failed;
    assert!(
        matches!(
            &failed[..],
            [error] if error.to_string().starts_with("group `g` has no committed offset")
        ),
        "{failed:?}"
    );
}

/// Otherwise a group that starts at the end would miss records that arrive while no member runs.
#[test]
fn consumer_60_position_of_the_reset_is_committed() {
    let mut world = World::new(1);
    world.append(7);
    world.add(&[("auto.offset.reset", "latest")]);
    world.settle();
    world.run(secs(6));
    assert_eq!(world.group().committed[&partition(0)], 7);
}

#[test]
fn consumer_62_commits_take_effect_in_order() {
    let mut world = World::new(1);
    world.add(&[("enable.auto.commit", "false")]);
    world.append(9);
    world.settle();
    world
        .group()
        .refusals
        .push_back((ApiKey::OffsetCommit, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS));
    let first = world.members[0].commit(0, 3);
    world.run(ms(50));
    let second = world.members[0].commit(0, 5);
    assert!(outcome(&mut world, first).is_ok() && outcome(&mut world, second).is_ok());
    let offsets: Vec<i64> = world.group().commits.iter().map(|commit| commit.offset).collect();
    assert_eq!(offsets, [5], "the retry shares a request with the later call, which wins");
}

#[test]
fn consumer_63_commit_of_a_lost_partition_is_an_error() {
    let mut world = World::new(1);
    world.add(&[("enable.auto.commit", "false")]);
    world.append(5);
    world.run(ms(50));
    world.members[0].polls = true;
    world.settle();
    world.members[0].polls = false;
    world.append(5);
    world.run(secs(1));
    world.members[0].take_records();
    world.group().refusals.push_back((ApiKey::Heartbeat, ErrorCode::UNKNOWN_MEMBER_ID));
    world.run(secs(4));
    for pending in [world.members[0].commit_all(), world.members[0].commit(0, 7)] {
        let result = outcome(&mut world, pending);
        assert!(is_not_owned(&result), "field_27: {result:?}");
    }
    assert!(world.group().commits.is_empty());
}

#[test]
fn consumer_61_failed_commit_does_not_stop_a_rebalance() {
    let mut world = World::new(2);
    world.add(&[("request.timeout.ms", "5000")]);
    world.append(5);
    world.settle();
    world
        .group()
        .refusals
        .extend([(ApiKey::OffsetCommit, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS); 1000]);
    world.add(&[]);
    let waited = world.run_until(secs(20), |world| world.sizes() == [1, 1]);
    assert!(waited > secs(4), "the member waits for request.timeout.ms");
}

#[test]
fn consumer_69_callback_can_commit() {
    let mut world = World::new(2);
    for _ in 0..2 {
        let member = world.add(&[("enable.auto.commit", "false")]);
        world.members[member].commits_when_revoked = true;
        world.append(5);
        world.run(secs(8));
    }
    assert_eq!(world.sizes(), [1, 1]);
    assert!(world.group().commits.iter().any(|commit| commit.generation == 1 && commit.offset > 0));
}

#[test]
fn consumer_71_dropped_consumer_commits_and_leaves() {
    let mut world = World::new(2);
    world.add(&[]);
    world.append(5);
    world.settle();
    world.run(secs(1));
    let deadline = world.members[0].harness.now + secs(10);
    world.members[0].handle.close(deadline);
    world.members[0].polls = false;
    world.run(ms(50));
    assert!(world.group().members.is_empty());
    assert_eq!(world.group().committed.values().copied().collect::<Vec<_>>(), [5, 5]);
    assert!(milena_core::engine::Engine::is_closed(&world.members[0].harness.engine));
}

#[test]
fn consumer_54_partitions_move_only_when_they_are_given_up() {
    let mut world = World::new(6);
    world.add(&[ASSIGNED]);
    world.settle();
    world.add(&[ASSIGNED]);
    world.run_until(secs(10), |world| {
        world.check_owners();
        world.sizes() == [3, 3]
    });
    assert_eq!(world.members[0].revoked(), 3);
    world.append(5);
    world.run(secs(6));
    assert_eq!(world.group().committed.values().sum::<i64>(), 30);
}

#[test]
fn consumer_56_fenced_member_joins_again_with_its_id() {
    for code in [
        ErrorCode::FENCED_MEMBER_EPOCH,
        ErrorCode::UNKNOWN_MEMBER_ID,
        ErrorCode::GROUP_ID_NOT_FOUND,
    ] {
        let mut world = World::new(2);
        world.add(&[ASSIGNED]);
        world.settle();
        let before = world.members[0].harness.peer.count(ApiKey::ConsumerGroupHeartbeat);
        world.group().refusals.push_back((ApiKey::ConsumerGroupHeartbeat, code));
        world.run_until(secs(5), |world| world.members[0].lost() == 1);
        world.run(secs(1));
        world.settle();
        let sent = world.members[0].harness.peer.asked(ApiKey::ConsumerGroupHeartbeat);
        let sent: Vec<ConsumerGroupHeartbeatRequest> =
            sent.iter().map(PeerRequest::decode).collect();
        assert!(sent.iter().all(|beat| beat.member_id == sent[0].member_id), "{code}");
        assert!(sent[before..].iter().any(|beat| beat.member_epoch == 0), "field_36: {code}");
    }
}

/// Unchanged fields are sent again only after an error.
#[test]
fn consumer_51_heartbeat_contains_only_changed_fields() {
    let mut world = World::new(2);
    world.add(&[ASSIGNED]);
    world.settle();
    world.run(secs(10));
    let sent = world.members[0].harness.peer.asked(ApiKey::ConsumerGroupHeartbeat);
    let sent: Vec<ConsumerGroupHeartbeatRequest> = sent.iter().map(PeerRequest::decode).collect();
    assert_eq!((sent[0].member_epoch, sent[0].rebalance_timeout_ms), (0, 300_000));
    assert_eq!(sent[0].subscribed_topic_names, Some(vec!["t".to_owned()]));
    let last = sent.last().expect("heartbeats");
    assert_eq!((&last.subscribed_topic_names, &last.topic_partitions), (&None, &None));
    assert!(
        (10..15).contains(&sent.len()),
        "consumer_52: the coordinator sets the interval: {}",
        sent.len()
    );
    let deadline = world.members[0].harness.now + secs(1);
    world.members[0].handle.close(deadline);
    world.members[0].polls = false;
    world.run(secs(1));
    let last: ConsumerGroupHeartbeatRequest = world.members[0]
        .harness
        .peer
        .asked(ApiKey::ConsumerGroupHeartbeat)
        .pop()
        .expect("one")
        .decode();
    assert_eq!(last.member_epoch, -1, "consumer_59");
}

/// Members join, leave, stall, rewind and fail, and the coordinator moves. Members that commit in
/// transactions also seek, and their topic is recreated. No partition may have two owners, and each
/// record must be read.
#[test]
#[ignore = "second tier: it is slow"]
fn consumer_43_random_groups_skip_no_record() {
    for seed in 0..20 {
        let mut chance = SmallRng::seed_from_u64(seed);
        let mut world = World::new(5);
        let kinds: [(&[_], bool); 5] = [
            (&[], false),
            (&[COOPERATIVE], false),
            (&[ASSIGNED], false),
            (&[], true),
            (&[COOPERATIVE], true),
        ];
        let (set, has_sessions) = kinds[seed as usize % kinds.len()];
        let add_member = if has_sessions { World::add_session } else { World::add };
        add_member(&mut world, set);
        // A rebalance restarts a partition that is stuck, which would hide that. So some sessions
        // stay alone.
        let members_max = if has_sessions { chance.random_range(1..=2) } else { 4 };
        for _ in 0..30 {
            let member = chance.random_range(0..world.members.len());
            match chance.random_range(0..10) {
                0 if world.alive().count() < members_max => _ = add_member(&mut world, set),
                1 if world.alive().count() > 1 => world.kill(member),
                2 => world.group().node = chance.random_range(2..=3),
                3 => world.members[member].polls ^= true,
                4 => world.members[member].harness.disconnect(2, "reset"),
                5 if has_sessions => world.recreate_topic(),
                6 | 7 => {
                    let member = &mut world.members[member];
                    if has_sessions {
                        for partition in &member.owned {
                            member.handle.consumer().seek(partition, StartAt::Offset(0));
                        }
                    } else {
                        member.handle.rewind().expect("the application owns the consumer");
                    }
                    member.polls = chance.random();
                }
                _ => world.append(chance.random_range(1..9)),
            }
            world.run(ms(chance.random_range(0..4_000)));
        }
        world.append(1);
        world.members.iter_mut().for_each(|member| member.polls = true);
        let logs = world.group().logs.clone();
        for _ in 0..60 {
            if world.group().committed != logs {
                world.run(secs(1));
            }
        }
        world.settle();
        world.run(secs(10));
        for (partition, end) in logs {
            let mut read: Vec<i64> = world
                .members
                .iter()
                .filter_map(|member| member.read.get(&partition))
                .flatten()
                .copied()
                .collect();
            read.sort_unstable();
            read.dedup();
            assert_eq!(read, (0..end).collect::<Vec<_>>(), "{partition}, seed {seed}");
            assert_eq!(world.group().committed[&partition], end, "{partition}, seed {seed}");
        }
        // Within a generation, committed offsets must not decrease.
        let mut last = std::collections::BTreeMap::new();
        for commit in &world.group().commits {
            let before = last.insert((commit.generation, commit.partition.clone()), commit.offset);
            assert!(
                before.is_none_or(|before| before <= commit.offset),
                "{commit:?} after {before:?}, seed {seed}"
            );
        }
    }
}
