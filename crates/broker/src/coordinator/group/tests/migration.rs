//! Upgrades, downgrades, and groups with members of both protocols.

use milena_protocol::messages::ConsumerProtocolAssignment;

use super::super::consumer_protocol::encode_embedded;
use super::consumer_requests::*;
use super::*;
use crate::configs::ConsumerGroupMigrationPolicy as Policy;

const REJOIN: Result<(), ErrorCode> = Err(ErrorCode::REBALANCE_IN_PROGRESS);

/// A stable classic group with an offset. Its member m1 has this assignment in generation 1.
fn classic_with(assignment: Bytes) -> Groups {
    let mut groups = Groups::new();
    joined(&mut groups.join(""));
    groups.sync_bytes("m1", 1, vec![("m1".to_owned(), assignment)]);
    groups.commit_as("m1", 1).unwrap();
    groups
}

fn classic() -> Groups {
    classic_with(classic_assignment(&[0, 1, 2, 3]))
}

/// Joins and syncs as m1. Returns the generation and the assignment.
fn rejoin(groups: &mut Groups, owned: &[i32]) -> (i32, Vec<i32>) {
    let generation = joined(&mut groups.join_owning("m1", owned)).generation;
    (
        generation,
        classic_partitions(&response_of(groups.sync("m1", generation, &[])).unwrap().assignment),
    )
}

/// A stable group in epoch 2: the classic member m1 has partitions 0 and 1, and the static member
/// `a` has 2 and 3.
fn mixed() -> Groups {
    let mut groups = classic();
    groups.send(as_static(joining("a")));
    assert_eq!(rejoin(&mut groups, &[]), (2, vec![0, 1]));
    assert_eq!(groups.send(plain("a", 2)), (2, Some(vec![2, 3])));
    groups
}

#[test]
fn coordinator_27_upgrade_keeps_assignments_and_offsets() {
    let mut groups = classic();
    let waiting = groups.join("");
    let writes = groups.shard.log.len();
    assert_eq!(groups.send(joining("a")), (2, Some(vec![])));
    assert_eq!((groups.shard.log.len(), groups.last_batch()[0]), (writes + 1, -2));
    assert_eq!((Err(refused(waiting)), groups.heartbeat("m1", 1)), (REJOIN, REJOIN));
    let m1 = groups.consumer_group().members.remove(1);
    assert_eq!((m1.member_epoch, m1.member_type), (1, 0));
    assert_eq!(m1.assignment.topic_partitions[0].partitions, [0, 1, 2, 3]);
    assert_eq!(groups.offsets("g")["t"][&0].offset, 7);
}

#[test]
fn coordinator_27_upgrade_ends_a_waiting_sync() {
    let mut groups = classic();
    let _joins = (groups.join(""), groups.join("m1"));
    let waiting = groups.sync("m2", 2, &[]);
    groups.send(joining("a"));
    assert_eq!(response_of(waiting).map(drop), REJOIN);
}

#[test]
fn coordinator_28_impossible_upgrade_leaves_the_group_alone() {
    let mut by_policy = classic();
    let mut too_large = classic();
    by_policy.shard.config.broker.consumer.migration_policy = Policy::Downgrade;
    too_large.shard.config.broker.consumer.max_size = 0;
    let custom =
        ConsumerProtocolAssignment { user_data: Some("tasks".into()), ..Default::default() };
    for (mut groups, reason) in [
        (by_policy, "migration.policy"),
        (too_large, "max.size"),
        (classic_with("x".into()), "malformed"),
        (classic_with(encode_embedded(&custom, 0).unwrap()), "custom assignor"),
    ] {
        let response = groups.response_to(joining("a"));
        assert_eq!(response.error_code, ErrorCode::GROUP_ID_NOT_FOUND);
        assert!(response.error_message.unwrap().contains(reason), "{reason}");
        assert_eq!((groups.heartbeat("m1", 1), groups.state()), (Ok(()), "Stable"));
    }
}

#[test]
fn coordinator_28_empty_group_changes_under_any_policy() {
    let mut groups = classic();
    groups.shard.config.broker.consumer.migration_policy = Policy::Disabled;
    groups.leave(&[("m1", None)]);
    assert_eq!(groups.send(joining("a")), (2, Some(vec![0, 1, 2, 3])));
    groups.send(plain("a", -1));
    assert_eq!(joined(&mut groups.join("")).leader, "m2");
    assert_eq!(groups.consumer_group().error_code, ErrorCode::GROUP_ID_NOT_FOUND);
    assert_eq!(groups.offsets("g")["t"][&0].offset, 7);
}

#[test]
fn coordinator_29_classic_member_revokes_by_joining_twice() {
    let mut groups = classic();
    groups.send(joining("a"));
    assert_eq!(rejoin(&mut groups, &[0, 1, 2, 3]), (1, vec![0, 1]));
    assert_eq!((groups.send(plain("a", 2)), groups.heartbeat("m1", 1)), ((2, None), REJOIN));
    assert_eq!(rejoin(&mut groups, &[0, 1]), (2, vec![0, 1]));
    assert_eq!(
        (groups.send(plain("a", 2)), groups.heartbeat("m1", 2)),
        ((2, Some(vec![2, 3])), Ok(()))
    );
}

#[test]
fn coordinator_29_classic_member_rejoins_for_freed_partitions() {
    let mut groups = Groups::new();
    groups.send(joining("a"));
    groups.shard.advance(ASSIGNMENT_INTERVAL);
    let first = groups.join_as("", |join| join.require_known_member = true);
    assert_eq!(response_of(first), Ok(JoinResult::MemberIdRequired("m1".to_owned())));
    assert_eq!((rejoin(&mut groups, &[]), groups.heartbeat("m1", 3)), ((3, vec![]), Ok(())));
    groups.send(owning("a", 2, &[0, 1]));
    assert_eq!((groups.heartbeat("m1", 3), rejoin(&mut groups, &[])), (REJOIN, (3, vec![2, 3])));
}

#[test]
fn coordinator_29_classic_member_must_rejoin_in_time() {
    let mut groups = classic();
    groups.send(joining("a"));
    for _ in 0..12 {
        assert_eq!((groups.heartbeat("m1", 1), groups.send(plain("a", 2))), (REJOIN, (2, None)));
        groups.shard.advance(REBALANCE / 12);
    }
    assert_eq!(groups.heartbeat("m1", 1), Err(ErrorCode::UNKNOWN_MEMBER_ID));
}

#[test]
fn coordinator_29_other_protocols_cannot_join() {
    let changes: [fn(&mut JoinGroup); 3] = [
        |join| join.protocol_type = "connect".to_owned(),
        |join| join.protocols[0].0 = "sticky".to_owned(),
        |join| join.protocols[0].1 = "x".into(),
    ];
    for change in changes {
        assert_eq!(refused(mixed().join_as("", change)), ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    }
}

#[test]
fn coordinator_32_classic_member_gets_illegal_generation() {
    assert_eq!(
        [2, 3].map(|epoch| mixed().commit_as("m1", epoch)),
        [Ok(()), Err(ErrorCode::ILLEGAL_GENERATION)]
    );
}

#[test]
fn coordinator_30_group_is_classic_after_its_last_consumer() {
    let ends: [fn(&mut Groups); 3] = [
        |groups| _ = groups.send(plain("a", -1)),
        |groups| _ = groups.join_as("", |join| join.instance_id = Some("i".to_owned())),
        |groups| {
            for _ in 0..9 {
                groups.heartbeat("m1", 2).unwrap();
                groups.shard.advance(CONSUMER_SESSION / 9);
            }
        },
    ];
    for end in ends {
        let mut groups = mixed();
        end(&mut groups);
        assert_eq!((groups.state(), groups.offsets("g").len()), ("PreparingRebalance", 1));
        assert_eq!(
            classic_partitions(&groups.shard.state().classic("g").unwrap().members[0].assignment),
            [0, 1]
        );
        groups.shard.change_leader();
        assert_eq!(groups.heartbeat("m1", 2), REJOIN, "the next coordinator rebalances too");
    }
}

#[test]
fn coordinator_30_policy_can_forbid_the_downgrade() {
    for policy in [Policy::Upgrade, Policy::Disabled] {
        let mut groups = mixed();
        groups.shard.config.broker.consumer.migration_policy = policy;
        groups.send(plain("a", -1));
        groups.shard.advance(ASSIGNMENT_INTERVAL);
        assert_eq!(rejoin(&mut groups, &[0, 1]), (3, vec![0, 1, 2, 3]));
        groups.set_topic("t", 1, 5);
        groups.heartbeat("m1", 3).unwrap();
        groups.shard.advance(ASSIGNMENT_INTERVAL);
        assert_eq!(groups.heartbeat("m1", 3), REJOIN, "a classic heartbeat finds new partitions");
    }
}
