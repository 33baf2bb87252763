//! The classic protocol.

use super::super::classic::{MAX_BYTES, MAX_MEMBER_BYTES};
use super::*;

type ChangeJoin = fn(&mut JoinGroup);

fn known(join: &mut JoinGroup) {
    join.require_known_member = true;
}

fn with_instance(join: &mut JoinGroup) {
    join.instance_id = Some("i".to_owned());
}

#[test]
fn coordinator_01_joins_that_do_not_match_the_group_are_refused() {
    let mut groups = Groups::pair();
    let cases: [(ErrorCode, &str, ChangeJoin); 6] = [
        (ErrorCode::INVALID_GROUP_ID, "", |join| join.group_id = String::new()),
        (ErrorCode::INVALID_SESSION_TIMEOUT, "", |join| {
            join.session_timeout = Duration::from_secs(1);
        }),
        (ErrorCode::INVALID_SESSION_TIMEOUT, "", |join| {
            join.session_timeout = Duration::from_hours(1);
        }),
        (ErrorCode::UNKNOWN_MEMBER_ID, "m9", |_| {}),
        (ErrorCode::INCONSISTENT_GROUP_PROTOCOL, "", |join| {
            join.protocol_type = "connect".to_owned();
        }),
        (ErrorCode::INCONSISTENT_GROUP_PROTOCOL, "", |join| {
            join.protocols[0].0 = "sticky".to_owned();
        }),
    ];
    for (expected, member_id, change) in cases {
        assert_eq!(refused(groups.join_as(member_id, change)), expected);
    }
    assert_eq!(
        refused(groups.join_as("m9", |join| join.group_id = "new".to_owned())),
        ErrorCode::UNKNOWN_MEMBER_ID
    );
    assert_eq!(groups.state(), "Stable");
}

#[test]
fn long_protocol_type_is_refused() {
    let join = Groups::new().join_as("", |join| join.protocol_type = "x".repeat(1_000));
    assert_eq!(refused(join), ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
}

#[test]
fn coordinator_02_new_member_gets_its_id_first() {
    let mut groups = Groups::new();
    let response_to_first = response_of(groups.join_as("", known));
    assert_eq!(response_to_first, Ok(JoinResult::MemberIdRequired("m1".to_owned())));
    assert_eq!(joined(&mut groups.join_as("m1", known)).generation, 1);
    groups.sync("m1", 1, &[("m1", "all")]);
    // A new member that never joins again delays the rebalance only for its session timeout.
    let _gone = groups.join_as("", known);
    let mut waiting = groups.join("m1");
    assert!(waiting.try_receive().is_none());
    groups.shard.advance(SESSION);
    assert_eq!(joined(&mut waiting).generation, 2);
}

#[test]
fn coordinator_02_new_member_that_never_returns_is_forgotten() {
    let mut groups = Groups::new();
    let _gone = groups.join_as("", known);
    assert_eq!(groups.list().len(), 1);
    groups.shard.advance(SESSION);
    assert_eq!((groups.list(), groups.shard.log.len()), (Vec::new(), 0));
}

#[test]
fn coordinator_03_new_group_waits_for_more_members() {
    let second = Duration::from_secs(1);
    let config = GroupConfig { initial_rebalance_delay: 3 * second, ..GroupConfig::default() };
    let mut groups = Groups::with_config(config);
    let mut joins = vec![groups.join("")];
    for _ in 0..2 {
        groups.shard.advance(2 * second);
        joins.push(groups.join(""));
    }
    // The member that joined at second 2 has extended the wait to second 6, and the one of second 4
    // to second 9.
    groups.shard.advance(2 * second);
    assert!(joins[0].try_receive().is_none());
    groups.shard.advance(3 * second);
    let generations: Vec<_> = joins.iter_mut().map(|join| joined(join).generation).collect();
    assert_eq!(generations, [1; 3]);
}

#[test]
fn coordinator_04_dynamic_members_that_do_not_join_are_removed() {
    let mut groups = Groups::pair();
    let mut newcomer = groups.join("");
    for _ in 0..12 {
        // m1 and m2 send heartbeats, but do not join.
        let heartbeats = [groups.heartbeat("m1", 2), groups.heartbeat("m2", 2)];
        assert_eq!(heartbeats, [Err(ErrorCode::REBALANCE_IN_PROGRESS); 2]);
        assert!(newcomer.try_receive().is_none());
        groups.shard.advance(REBALANCE / 12);
    }
    let newcomer = joined(&mut newcomer);
    assert_eq!((newcomer.generation, &newcomer.leader), (3, &newcomer.member_id));
    assert_eq!(newcomer.members.len(), 1);
    assert_eq!(groups.heartbeat("m1", 2), Err(ErrorCode::UNKNOWN_MEMBER_ID));
}

#[test]
fn coordinator_04_static_member_stays_until_its_session_ends() {
    let mut groups = Groups::new();
    let first = groups.join_as("", |join| {
        with_instance(join);
        join.session_timeout = 2 * REBALANCE;
    });
    drop(first);
    groups.sync("m1", 1, &[("m1", "all")]);
    let mut second = groups.join("");
    groups.shard.advance(REBALANCE);
    let leader = joined(&mut second);
    let ids: Vec<_> = leader.members.iter().map(|member| member.member_id.as_str()).collect();
    assert_eq!((leader.leader.as_str(), ids), ("m2", vec!["m1", "m2"]));
    groups.sync("m2", 2, &[("m1", "one"), ("m2", "two")]);
    for _ in 0..12 {
        groups.shard.advance(REBALANCE / 12);
        if groups.heartbeat("m2", 2).is_err() {
            break;
        }
    }
    assert_eq!(groups.state(), "PreparingRebalance");
    assert_eq!(joined(&mut groups.join("m2")).members.len(), 1);
}

#[test]
fn coordinator_05_all_members_support_the_chosen_protocol() {
    let mut groups = Groups::new();
    let protocols = |names: &'static [&'static str]| {
        move |join: &mut JoinGroup| {
            join.protocols =
                names.iter().map(|name| ((*name).to_owned(), (*name).into())).collect();
        }
    };
    let _first = groups.join_as("", protocols(&["sticky", "range"]));
    let mut second = groups.join_as("", protocols(&["range", "roundrobin"]));
    let leader = joined(&mut groups.join_as("m1", protocols(&["sticky", "range"])));
    assert_eq!(joined(&mut second).protocol.as_deref(), Some("range"));
    assert!(
        leader.members.iter().all(|member| member.metadata == "range"),
        "that protocol's metadata"
    );
}

#[test]
fn coordinator_06_join_without_a_change_gets_the_generation() {
    let mut groups = Groups::pair();
    assert_eq!(joined(&mut groups.join("m2")).generation, 2);
    assert_eq!(groups.state(), "Stable");
    let _leader = groups.join("m1");
    assert_eq!(groups.state(), "PreparingRebalance", "a join of the leader starts a rebalance");
    let mut follower = groups.join("m2");
    assert_eq!(joined(&mut follower).generation, 3);
    assert_eq!(joined(&mut groups.join("m2")).generation, 3, "a retry after a lost response");
    let _changed = groups.join_as("m2", |join| join.protocols[0].1 = subscription(&["u"]));
    assert_eq!(groups.state(), "PreparingRebalance");
}

#[test]
fn coordinator_07_assignments_are_answered_when_replicated() {
    let mut groups = Groups::pair();
    let _joins = (groups.join("m1"), groups.join("m2"));
    groups.shard.is_stalled = true;
    let mut follower = groups.sync("m2", 3, &[]);
    let mut leader = groups.sync("m1", 3, &[("m1", "one")]);
    assert!(leader.try_receive().is_none() && follower.try_receive().is_none());
    groups.shard.replicate();
    assert_eq!(response_of(leader).unwrap().assignment, "one");
    assert_eq!(
        response_of(follower).unwrap().assignment,
        "",
        "the leader assigned nothing to this member"
    );
}

#[test]
fn coordinator_07_refused_assignments_begin_a_new_rebalance() {
    let mut groups = Groups::pair();
    let _joins = (groups.join("m1"), groups.join("m2"));
    let follower = groups.sync("m2", 3, &[]);
    groups.shard.refuses_with = Some(ErrorCode::COORDINATOR_NOT_AVAILABLE);
    let leader = groups.sync("m1", 3, &[("m1", "one"), ("m2", "two")]);
    let errors = (response_of(leader).unwrap_err(), response_of(follower).unwrap_err());
    assert_eq!(
        errors,
        (ErrorCode::COORDINATOR_NOT_AVAILABLE, ErrorCode::COORDINATOR_NOT_AVAILABLE)
    );
    assert_eq!(groups.heartbeat("m1", 3), Err(ErrorCode::REBALANCE_IN_PROGRESS));
    groups.shard.refuses_with = None;
    let mut first = groups.join("m1");
    assert_eq!(joined(&mut groups.join("m2")).generation, 4);
    assert_eq!(joined(&mut first).generation, 4);
}

#[test]
fn coordinator_08_unknown_member_and_old_generation_are_refused() {
    let mut groups = Groups::pair();
    assert_eq!(groups.heartbeat("m1", 1), Err(ErrorCode::ILLEGAL_GENERATION));
    assert_eq!(groups.heartbeat("m9", 2), Err(ErrorCode::UNKNOWN_MEMBER_ID));
    assert_eq!(response_of(groups.sync("m1", 1, &[])), Err(ErrorCode::ILLEGAL_GENERATION));
    assert_eq!(response_of(groups.sync("m9", 2, &[])), Err(ErrorCode::UNKNOWN_MEMBER_ID));
    let sync = SyncGroup {
        group_id: "g".to_owned(),
        member_id: "m1".to_owned(),
        instance_id: None,
        generation: 2,
        protocol_type: Some("consumer".to_owned()),
        protocol: Some("sticky".to_owned()),
        assignments: Vec::new(),
    };
    let synced =
        groups.shard.submit(key(), move |context, to| membership::sync(context, to, &sync));
    assert_eq!(response_of(synced), Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL));
    assert_eq!(
        response_of(groups.sync("m2", 2, &[])).unwrap().assignment,
        "two",
        "a retry after a lost response"
    );
}

#[test]
fn coordinator_08_leader_without_an_assignment_is_replaced() {
    let mut groups = Groups::pair();
    let _joins = (groups.join("m1"), groups.join("m2"));
    let waiting = groups.sync("m2", 3, &[]);
    for _ in 0..12 {
        assert_eq!(groups.heartbeat("m1", 3), Ok(()));
        groups.shard.advance(REBALANCE / 12);
    }
    assert_eq!(response_of(waiting), Err(ErrorCode::REBALANCE_IN_PROGRESS));
    assert_eq!(joined(&mut groups.join("m2")).leader, "m2");
}

#[test]
fn coordinator_09_heartbeat_in_a_rebalance_renews_the_session() {
    let mut groups = Groups::pair();
    let _newcomer = groups.join("");
    for _ in 0..4 {
        assert_eq!(groups.heartbeat("m1", 2), Err(ErrorCode::REBALANCE_IN_PROGRESS));
        groups.shard.advance(SESSION / 2);
    }
    assert_eq!(groups.heartbeat("m1", 2), Err(ErrorCode::REBALANCE_IN_PROGRESS));
    assert_eq!(
        groups.heartbeat("m2", 2),
        Err(ErrorCode::UNKNOWN_MEMBER_ID),
        "the member sent no heartbeat"
    );
}

#[test]
fn coordinator_09_join_on_a_closed_connection_does_not_count() {
    let mut groups = Groups::pair();
    let closed = groups.join("m1");
    let mut waiting = groups.join("");
    drop(closed);
    let _m2 = groups.join("m2");
    assert!(waiting.try_receive().is_none(), "m1 has not joined");
    groups.shard.advance(SESSION);
    let generation = joined(&mut waiting);
    assert_eq!((generation.generation, generation.leader.as_str()), (3, "m2"));
}

#[test]
fn coordinator_10_silent_and_leaving_members_are_removed() {
    let mut groups = Groups::pair();
    groups.shard.advance(SESSION / 2);
    assert_eq!(groups.heartbeat("m1", 2), Ok(()));
    groups.shard.advance(SESSION / 2);
    // m2 was silent for a whole session.
    assert_eq!(groups.state(), "PreparingRebalance");
    let leader = joined(&mut groups.join("m1"));
    assert_eq!((leader.generation, leader.members.len()), (3, 1));
    groups.sync("m1", 3, &[("m1", "all")]);
    assert_eq!(groups.leave(&[("m1", None)]), [Ok(())]);
    let written = groups.shard.state().classic("g").unwrap();
    assert_eq!((written.generation, written.members.len()), (4, 0));
    assert_eq!(written.current_state_timestamp, groups.shard.now_ms);
    assert_eq!(groups.state(), "Empty");
    // The group has no offsets and no members, so it is removed.
    groups.shard.advance(GroupConfig::default().offsets_retention_check_interval);
    assert_eq!(groups.describe(), None);
    assert_eq!(groups.shard.records().last().unwrap().value, None);
}

#[test]
fn coordinator_11_full_group_refuses_new_members() {
    let config = GroupConfig { max_size: 2, ..GroupConfig::default() };
    let mut groups = Groups::with_config(config);
    let _joins = (groups.join(""), groups.join(""));
    let _again = groups.join("m1");
    assert_eq!(refused(groups.join("")), ErrorCode::GROUP_MAX_SIZE_REACHED);
    groups.sync("m1", 2, &[]);
    assert_eq!(refused(groups.join("")), ErrorCode::GROUP_MAX_SIZE_REACHED);
    assert_eq!(joined(&mut groups.join("m2")).generation, 2);
}

#[test]
fn coordinator_11_loaded_group_shrinks_to_the_size_limit() {
    let mut groups = Groups::pair();
    groups.shard.config.broker.max_size = 1;
    groups.shard.change_leader();
    assert_eq!(groups.heartbeat("m1", 2), Err(ErrorCode::REBALANCE_IN_PROGRESS));
    let mut first = groups.join("m2");
    assert_eq!(refused(groups.join("m1")), ErrorCode::GROUP_MAX_SIZE_REACHED);
    assert_eq!(joined(&mut first).members.len(), 1);
}

/// A stable group of a static member, which leads, and a dynamic one.
fn with_static_member() -> Groups {
    let mut groups = Groups::new();
    let _joins = (groups.join_as("", with_instance), groups.join(""));
    let leader = joined(&mut groups.join_as("m1", with_instance));
    assert_eq!((leader.leader.as_str(), leader.generation), ("m1", 2));
    groups.sync("m2", 2, &[]);
    groups.sync("m1", 2, &[("m1", "one"), ("m2", "two")]);
    groups
}

#[test]
fn coordinator_12_static_member_rejoins_without_a_rebalance() {
    let mut groups = with_static_member();
    let back = joined(&mut groups.join_as("", with_instance));
    assert_eq!((back.member_id.as_str(), back.generation), ("m4", 2));
    assert!(back.skip_assignment && back.leader == "m4" && back.members.len() == 2);
    assert_eq!(response_of(groups.sync("m4", 2, &[])).unwrap().assignment, "one");
    assert_eq!(groups.heartbeat("m2", 2), Ok(()));
    assert_eq!(refused(groups.join_as("m1", with_instance)), ErrorCode::FENCED_INSTANCE_ID);

    // A client without `skip_assignment` must not see that it is the leader.
    let old = joined(&mut groups.join_as("", |join| {
        with_instance(join);
        join.supports_skipping_assignment = false;
    }));
    assert_eq!((old.leader.as_str(), old.skip_assignment, old.members.len()), ("m4", false, 0));

    groups.shard.change_leader();
    assert_eq!(groups.heartbeat(&old.member_id, 2), Ok(()), "it was written");
}

#[test]
fn coordinator_12_failed_write_keeps_the_old_static_member() {
    let mut groups = with_static_member();
    groups.shard.refuses_with = Some(ErrorCode::COORDINATOR_NOT_AVAILABLE);
    assert_eq!(refused(groups.join_as("", with_instance)), ErrorCode::COORDINATOR_NOT_AVAILABLE);
    assert_eq!(groups.heartbeat("m1", 2), Ok(()));
}

#[test]
fn coordinator_12_static_member_with_new_protocol_rebalances() {
    let mut groups = Groups::new();
    let _first = groups.join_as("", with_instance);
    groups.sync("m1", 1, &[("m1", "all")]);
    let mut back = groups.join_as("", |join| {
        with_instance(join);
        join.protocols.insert(0, ("sticky".to_owned(), Bytes::new()));
    });
    let back = joined(&mut back);
    assert_eq!(
        (back.generation, back.protocol.as_deref(), back.skip_assignment),
        (2, Some("sticky"), false)
    );
}

#[test]
fn coordinator_13_unknown_instance_is_an_unknown_member() {
    let mut groups = Groups::pair();
    assert_eq!(refused(groups.join_as("m1", with_instance)), ErrorCode::UNKNOWN_MEMBER_ID);
    let joining = groups.join_as("", |join| {
        with_instance(join);
        known(join);
    });
    drop(joining);
    assert_eq!(groups.state(), "PreparingRebalance", "a new static member joins at once");
}

#[test]
fn coordinator_14_members_leave_together_in_one_rebalance() {
    let mut groups = with_static_member();
    let pending = groups.join_as("", known);
    let Ok(JoinResult::MemberIdRequired(pending)) = response_of(pending) else { panic!("no id") };
    let left = groups.leave(&[("", Some("i")), (&pending, None), ("m9", None), ("", Some("j"))]);
    let unknown = Err(ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(left, [Ok(()), Ok(()), unknown, unknown]);
    assert_eq!(joined(&mut groups.join("m2")).generation, 3);
}

#[test]
fn silent_members_are_removed_when_memory_is_full() {
    let mut groups = Groups::new();
    let join = |groups: &mut Groups, group: usize| {
        let join = groups.join_as("", |join| {
            join.group_id = group.to_string();
            join.session_timeout = Duration::from_mins(30);
            join.protocols = vec![("range".to_owned(), Bytes::from(vec![0; MAX_MEMBER_BYTES / 2]))];
        });
        response_of(join)
    };
    assert!(join(&mut groups, 0).is_ok());
    let most = (1..100).take_while(|group| join(&mut groups, *group).is_ok()).count() + 1;
    assert_eq!(
        most,
        2 * MAX_BYTES / MAX_MEMBER_BYTES - 1,
        "one less, because the ids of members take memory too"
    );
    assert_eq!(join(&mut groups, 99), Err(ErrorCode::COORDINATOR_NOT_AVAILABLE));
    groups.shard.advance(Duration::from_secs(10));
    // This request still finds the memory full, and starts the removal of silent members.
    assert_eq!(join(&mut groups, 99), Err(ErrorCode::COORDINATOR_NOT_AVAILABLE));
    assert!(join(&mut groups, 99).is_ok());
}

#[test]
fn member_with_too_much_metadata_is_refused() {
    let mut groups = Groups::new();
    let metadata = Bytes::from(vec![0; MAX_MEMBER_BYTES]);
    let join = groups.join_as("", |join| join.protocols[0].1 = metadata);
    assert_eq!(refused(join), ErrorCode::GROUP_MAX_SIZE_REACHED);
}
