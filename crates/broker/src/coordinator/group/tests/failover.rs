//! A new coordinator takes over the groups.

use super::*;

#[test]
fn coordinator_45_members_stay_when_the_coordinator_changes() {
    let mut groups = Groups::pair();
    groups.shard.advance(SESSION / 2);
    groups.shard.change_leader();
    // The new coordinator has restarted their session timeouts.
    groups.shard.advance(SESSION / 10 * 9);
    assert_eq!((groups.heartbeat("m1", 2), groups.heartbeat("m2", 2)), (Ok(()), Ok(())));
    assert_eq!(groups.commit_as("m2", 2), Ok(()));
    assert_eq!(response_of(groups.sync("m2", 2, &[])).unwrap().assignment, "two");
    let description = groups.describe().unwrap();
    assert_eq!((description.state, description.protocol.as_str()), ("Stable", "range"));
    assert_eq!(description.members[0].metadata, subscription(&["t"]));
}

#[test]
fn coordinator_46_group_record_has_all_member_fields() {
    let mut groups = Groups::new();
    let join = groups.join_as("", |join| join.instance_id = Some("i".to_owned()));
    drop(join);
    groups.sync("m1", 1, &[("m1", "all")]);
    let written = groups.shard.state().classic("g").unwrap();
    assert_eq!(
        (written.protocol_type.as_str(), written.protocol.as_deref()),
        ("consumer", Some("range"))
    );
    assert_eq!((written.generation, written.leader.as_deref()), (1, Some("m1")));
    let member = &written.members[0];
    assert_eq!((member.member_id.as_str(), member.group_instance_id.as_deref()), ("m1", Some("i")));
    assert_eq!((member.client_id.as_str(), member.client_host.as_str()), ("c", "/127.0.0.1"));
    assert_eq!((member.session_timeout, member.rebalance_timeout), (10_000, 60_000));
    assert_eq!(
        (&member.subscription, &member.assignment),
        (&subscription(&["t"]), &Bytes::from("all"))
    );
}

#[test]
fn coordinator_48_unfinished_rebalance_begins_again() {
    let mut groups = Groups::pair();
    let first = groups.join("m1");
    let second = groups.join("m2");
    groups.shard.change_leader();
    drop((first, second));
    assert_eq!(groups.heartbeat("m1", 3), Err(ErrorCode::ILLEGAL_GENERATION));
    assert_eq!(groups.heartbeat("m1", 2), Ok(()), "generation 2 was written last");
    let _first = groups.join("m1");
    assert_eq!(joined(&mut groups.join("m2")).generation, 3);
}

#[test]
fn coordinator_48_member_that_was_never_written_is_unknown() {
    let mut groups = Groups::pair();
    let newcomer = groups.join("");
    groups.shard.change_leader();
    assert_eq!(refused(newcomer), ErrorCode::NOT_COORDINATOR);
    assert_eq!(groups.heartbeat("m4", 2), Err(ErrorCode::UNKNOWN_MEMBER_ID));
}

#[test]
fn static_member_that_returned_in_a_rebalance_is_not_fenced() {
    let mut groups = Groups::new();
    let instance =
        |name: &'static str| move |join: &mut JoinGroup| join.instance_id = Some(name.to_owned());
    let _first = groups.join_as("", instance("i"));
    groups.sync("m1", 1, &[("m1", "all")]);
    let _other = groups.join_as("", instance("other"));
    let new_id = joined(&mut groups.join_as("", instance("i"))).member_id;
    groups.shard.change_leader();
    assert_eq!(refused(groups.join_as("m1", instance("i"))), ErrorCode::FENCED_INSTANCE_ID);
    assert_eq!(joined(&mut groups.join_as(&new_id, instance("i"))).member_id, new_id);
}

#[test]
fn coordinator_49_dead_members_are_removed_after_their_session() {
    let mut groups = Groups::pair();
    assert_eq!(groups.commit_as("m1", 2), Ok(()));
    groups.shard.change_leader();
    groups.shard.advance(SESSION);
    assert_eq!(groups.state(), "Empty");
    assert_eq!(groups.offsets("g")["t"][&0].offset, 7);
}

#[test]
fn loaded_empty_group_keeps_its_generation() {
    let mut groups = Groups::pair();
    groups.leave(&[("m1", None), ("m2", None)]);
    groups.shard.change_leader();
    assert_eq!(joined(&mut groups.join("")).generation, 4);
}

/// The harness loads the compacted log twice: with tombstones and without.
#[test]
fn coordinator_43_deleted_group_is_not_loaded_again() {
    let mut groups = Groups::pair();
    assert_eq!(groups.commit_as("m1", 2), Ok(()));
    groups.leave(&[("m1", None), ("m2", None)]);
    assert_eq!(groups.delete("g"), Ok(()));
    groups.shard.change_leader();
    assert_eq!((groups.describe(), groups.shard.state().groups.len()), (None, 0));
}

/// Kafka and later versions of this broker write record types that this version does not know.
#[test]
fn coordinator_41_unknown_record_types_are_skipped() {
    use super::super::records::GroupRecord;
    use crate::coordinator::runtime::CoordinatorRecord;

    let key = Bytes::from_static(&[0, 99, 1, 2, 3]);
    assert_eq!(GroupRecord::decode(key, Some(Bytes::from_static(b"x"))), Ok(None));
    assert!(GroupRecord::decode(Bytes::from_static(&[0, 2, 0]), None).is_err(), "malformed");
}

/// Old Kafka versions wrote `OffsetCommitKey` version 0 with `OffsetCommitValue` version 1.
#[test]
fn coordinator_40_records_of_earlier_versions_are_read() {
    use super::super::records::GroupRecord;
    use crate::coordinator::runtime::CoordinatorRecord;

    let mut key = Encoder::new();
    key.i16(0);
    key.string("g", false, "group").unwrap();
    key.string("t", false, "topic").unwrap();
    key.i32(3);
    let mut value = Encoder::new();
    value.i16(1);
    value.i64(7);
    value.string("note", false, "metadata").unwrap();
    value.i64(1_000);
    value.i64(2_000);
    let key = key.finish().concat().into();
    let value = value.finish().concat().into();
    let Ok(Some(GroupRecord::Offset(key, Some(value)))) = GroupRecord::decode(key, Some(value))
    else {
        panic!("no offset")
    };
    assert_eq!(
        (key.topic.as_str(), key.partition, value.offset, value.topic_id),
        ("t", 3, 7, Uuid::ZERO)
    );
}
