//! The members of consumer groups (KIP-848).

use super::consumer_requests::*;
use super::*;

fn with_assignor(name: &str, request: Request) -> Request {
    Request { server_assignor: Some(name.to_owned()), ..request }
}

fn with_pattern(pattern: &str, request: Request) -> Request {
    Request {
        subscribed_topic_regex: Some(pattern.to_owned()),
        subscribed_topic_names: None,
        ..request
    }
}

/// The topics in the target assignment of the first member, after the assignment interval.
fn target_topics(groups: &mut Groups) -> Vec<String> {
    groups.shard.advance(ASSIGNMENT_INTERVAL);
    let target = groups.consumer_group().members.remove(0).target_assignment;
    target.topic_partitions.into_iter().map(|topic| topic.topic_name).collect()
}

#[test]
fn coordinator_15_invalid_heartbeats_change_nothing() {
    let mut groups = Groups::new();
    for invalid in [
        joining(""),
        Request { group_id: String::new(), ..joining("a") },
        Request { rebalance_timeout_ms: -1, ..joining("a") },
        Request { subscribed_topic_names: None, ..joining("a") },
        Request { topic_partitions: None, ..joining("a") },
        full("a", 0, &[1]),
        plain("a", -2),
        plain("a", -3),
    ] {
        assert_eq!(groups.error_of(invalid.clone()), ErrorCode::INVALID_REQUEST, "{invalid:?}");
    }
    let unsupported = groups.response_to(with_assignor("sticky", joining("a")));
    assert_eq!(unsupported.error_code, ErrorCode::UNSUPPORTED_ASSIGNOR);
    assert!(unsupported.error_message.unwrap().contains("uniform, range"));
    assert_eq!(groups.error_of(plain("a", 1)), ErrorCode::GROUP_ID_NOT_FOUND);
    assert!(groups.shard.log.is_empty());
    assert_eq!(Groups::consumer_pair().error_of(plain("c", 3)), ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn coordinator_16_epoch_follows_members_and_topics() {
    let mut groups = Groups::new();
    assert_eq!(groups.send(joining("a")).0, 2);
    let mut epoch_after = |change: fn(&mut Groups)| {
        change(&mut groups);
        groups.send(plain("a", 2));
        groups.consumer_group().group_epoch
    };
    assert_eq!(epoch_after(|groups| _ = groups.send(full("a", 2, &[0, 1, 2, 3]))), 2);
    assert_eq!(epoch_after(|groups| _ = groups.shard.cluster.topics.remove("u")), 2);
    assert_eq!(epoch_after(|groups| _ = groups.send(joining("b"))), 3);
    let subscribe = |groups: &mut Groups| {
        groups
            .send(Request { subscribed_topic_names: Some(vec!["u".to_owned()]), ..plain("b", 2) });
    };
    assert_eq!(epoch_after(subscribe), 4);
    assert_eq!(epoch_after(|groups| groups.set_topic("u", 2, 4)), 5);
    assert_eq!(epoch_after(|groups| groups.set_topic("u", 2, 5)), 6);
    assert_eq!(epoch_after(|groups| groups.set_topic("u", 3, 5)), 7);
    let move_to_rack = |groups: &mut Groups| {
        groups.shard.racks.insert(1, "east".to_owned());
        groups.shard.cluster.broker_epochs.insert(1, 2);
    };
    assert_eq!(epoch_after(move_to_rack), 8);
    assert_eq!(epoch_after(|groups| _ = groups.shard.cluster.topics.remove("u")), 9);
    assert_eq!(epoch_after(|groups| _ = groups.send(plain("b", -1))), 10);
}

#[test]
fn coordinator_17_one_assignment_covers_all_new_members() {
    let mut groups = Groups::new();
    groups.send(joining("a"));
    for id in ["b", "c", "d"] {
        assert_eq!(groups.send(joining(id)), (2, Some(vec![])));
    }
    groups.shard.advance(ASSIGNMENT_INTERVAL / 2);
    let group = groups.consumer_group();
    assert_eq!(
        (group.group_state.as_str(), group.group_epoch, group.assignment_epoch),
        ("Assigning", 5, 2)
    );
    groups.shard.advance(ASSIGNMENT_INTERVAL / 2);
    assert_eq!(
        (groups.consumer_group().assignment_epoch, groups.last_batch()),
        (5, vec![7, 7, 7, 7, 6])
    );
}

#[test]
fn unsubscribed_topic_is_revoked_before_the_next_assignment() {
    let mut groups = Groups::new();
    groups.send(joining("a"));
    assert_eq!(
        groups.send(Request { subscribed_topic_names: Some(vec![]), ..plain("a", 2) }),
        (2, Some(vec![]))
    );
}

#[test]
fn coordinator_18_only_a_lost_answer_excuses_an_old_epoch() {
    let mut groups = Groups::consumer_pair();
    for fenced in [plain("a", 4), owning("a", 1, &[0]), owning("a", 2, &[0, 2]), plain("a", 2)] {
        assert_eq!(groups.error_of(fenced), ErrorCode::FENCED_MEMBER_EPOCH);
    }
    assert_eq!(groups.send(owning("a", 2, &[0, 1])), (3, Some(vec![0, 1])));
    assert_eq!(groups.send(joining("a")), (3, Some(vec![0, 1])));
}

#[test]
fn coordinator_19_partition_moves_after_it_is_revoked() {
    let mut groups = Groups::revoking();
    assert_eq!(groups.send(plain("a", 2)), (2, None));
    assert_eq!(groups.send(owning("a", 2, &[0, 1, 3])), (2, None));
    assert_eq!(groups.send(plain("b", 3)), (3, None));
    groups.set_topic("t", 1, 6);
    groups.shard.advance(ASSIGNMENT_INTERVAL);
    assert_eq!(groups.send(plain("b", 3)), (4, Some(vec![5])), "a free partition does not wait");
    assert_eq!(groups.send(owning("a", 2, &[0, 1])), (4, Some(vec![0, 1, 4])));
    assert_eq!(groups.send(plain("b", 4)), (4, Some(vec![2, 3, 5])));
}

#[test]
fn coordinator_20_member_that_does_not_revoke_is_removed() {
    let mut groups = Groups::revoking();
    groups.shard.advance(REVOCATION_TIMEOUT / 2);
    groups.send(plain("a", 2));
    groups.shard.advance(REVOCATION_TIMEOUT / 2);
    assert_eq!(groups.error_of(plain("a", 2)), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(groups.send(plain("b", 3)), (4, Some(vec![0, 1, 2, 3])));
}

#[test]
fn coordinator_21_assignment_is_sent_only_when_needed() {
    let mut groups = Groups::consumer_pair();
    let writes = groups.shard.log.len();
    assert_eq!(groups.send(owning("a", 3, &[0, 1])), (3, None));
    assert_eq!(groups.send(full("a", 3, &[0, 1])), (3, Some(vec![0, 1])));
    assert_eq!(groups.response_to(plain("a", 3)).heartbeat_interval_ms, 5_000);
    groups
        .shard
        .config
        .set("g", &[("consumer.heartbeat.interval.ms".to_owned(), "7000".to_owned())].into());
    assert_eq!(groups.response_to(plain("a", 3)).heartbeat_interval_ms, 7_000);
    assert_eq!(groups.shard.log.len(), writes);
}

#[test]
fn coordinator_22_silent_member_is_removed() {
    let mut groups = Groups::consumer_pair();
    groups.shard.advance(CONSUMER_SESSION / 2);
    assert_eq!(groups.send(plain("a", 3)), (3, None));
    groups.shard.advance(CONSUMER_SESSION / 2);
    assert_eq!(groups.send(plain("a", 3)), (4, Some(vec![0, 1, 2, 3])));
    assert_eq!(groups.send(plain("a", -1)), (-1, None));
    assert_eq!(groups.consumer_group().members, []);
}

#[test]
fn coordinator_22_static_member_keeps_its_place() {
    let mut groups = Groups::new();
    let first = groups.send(as_static(joining("a")));
    assert_eq!(groups.error_of(as_static(joining("b"))), ErrorCode::UNRELEASED_INSTANCE_ID);
    assert_eq!(groups.send(as_static(plain("a", -2))), (-2, None));
    groups.shard.advance(CONSUMER_SESSION / 2);
    assert_eq!(
        (groups.send(as_static(joining("b"))), groups.consumer_group().group_epoch),
        (first, 2)
    );
    assert_eq!(groups.error_of(as_static(plain("a", 2))), ErrorCode::FENCED_INSTANCE_ID);
    groups.send(as_static(plain("b", -2)));
    groups.shard.advance(CONSUMER_SESSION);
    assert_eq!(groups.consumer_group().members, []);
}

#[test]
fn coordinator_14_admin_removes_a_consumer_by_instance_id() {
    let mut groups = Groups::new();
    groups.send(as_static(joining("a")));
    let responses = groups.leave(&[("b", Some("i")), ("", Some("i")), ("a", None)]);
    assert_eq!(
        responses,
        [Err(ErrorCode::FENCED_INSTANCE_ID), Ok(()), Err(ErrorCode::UNKNOWN_MEMBER_ID)]
    );
    assert_eq!(groups.consumer_group().members, []);
}

#[test]
fn coordinator_23_most_requested_assignor_is_used() {
    let mut groups = Groups::consumer_pair();
    assert_eq!(groups.consumer_group().assignor_name, "uniform");
    for (id, assignor) in [("1", "uniform"), ("2", "range"), ("3", "range")] {
        groups.send(with_assignor(assignor, joining(id)));
    }
    groups.shard.advance(ASSIGNMENT_INTERVAL);
    let group = groups.consumer_group();
    let targets =
        group.members.into_iter().flat_map(|member| member.target_assignment.topic_partitions);
    assert_eq!(targets.flat_map(|topic| topic.partitions).collect::<Vec<_>>(), [0, 1, 2, 3]);
    assert_eq!(group.assignor_name, "range");
}

#[test]
fn coordinator_24_pattern_is_resolved_after_the_join() {
    let mut groups = Groups::new();
    groups.set_topic("__consumer_offsets", 3, 1);
    groups.set_topic("secret", 4, 1);
    let invalid = groups.response_to(with_pattern("(?=t)", joining("a")));
    assert_eq!(invalid.error_code, ErrorCode::INVALID_REGULAR_EXPRESSION);
    assert!(invalid.error_message.unwrap().contains("look-around"));
    assert_eq!(groups.send(with_pattern("[^t].*", joining("a"))), (1, Some(vec![])));
    assert_eq!(groups.send(plain("a", 1)), (2, Some(vec![0, 1, 2, 3, 0])));
    groups.send(Request { subscribed_topic_names: Some(vec!["t".to_owned()]), ..plain("a", 2) });
    assert_eq!(target_topics(&mut groups), ["t", "u", "__consumer_offsets"]);
}

#[test]
fn coordinator_25_new_topics_are_found_every_ten_seconds() {
    let mut groups = Groups::new();
    groups.send(with_pattern("t.*", joining("a")));
    assert_eq!(groups.last_batch(), [16, 3, 7, 6]);
    groups.set_topic("t2", 3, 1);
    groups.shard.advance(Duration::from_secs(9));
    groups.send(plain("a", 1));
    assert_eq!(target_topics(&mut groups), ["t"]);
    groups.send(plain("a", 2));
    assert_eq!(target_topics(&mut groups), ["t", "t2"]);
    groups.send(plain("a", -1));
    assert_eq!(groups.last_batch(), [-8, -7, -5, -16, 3, 6]);
}

#[test]
fn coordinator_25_refresh_interval_finds_changed_rights() {
    let mut groups = Groups::new();
    groups.shard.config.broker.consumer.regex_refresh_interval = Duration::from_secs(30);
    groups.send(with_pattern(".", joining("a")));
    groups.hidden_topic = "u";
    groups.shard.advance(Duration::from_secs(29));
    groups.send(plain("a", 1));
    assert_eq!(target_topics(&mut groups), ["t", "u"]);
    groups.send(plain("a", 2));
    assert_eq!(target_topics(&mut groups), ["t"]);
}

#[test]
fn coordinator_26_states_are_listed() {
    assert_eq!(Groups::revoking().list()[0].1, "Reconciling");
    let mut groups = Groups::consumer_pair();
    assert_eq!(groups.list()[0].1, "Stable");
    groups.shard.advance(CONSUMER_SESSION);
    assert_eq!(groups.list()[0].1, "Empty");
    groups.shard.advance(Duration::from_mins(10));
    assert_eq!((groups.list(), groups.shard.state().bytes), (vec![], 0));
}

#[test]
fn coordinator_26_full_group_refuses_only_newcomers() {
    let mut groups = Groups::consumer_pair();
    groups.shard.config.broker.consumer.max_size = 2;
    assert_eq!(groups.error_of(joining("c")), ErrorCode::GROUP_MAX_SIZE_REACHED);
    assert_eq!(refused(groups.join("")), ErrorCode::GROUP_MAX_SIZE_REACHED);
    assert_eq!(groups.error_of(joining("a")), ErrorCode::NONE);
}

#[test]
fn coordinator_47_revocation_ends_with_the_next_coordinator() {
    let mut groups = Groups::revoking();
    let before = groups.consumer_group();
    groups.shard.change_leader();
    assert_eq!((groups.send(plain("b", 3)), groups.consumer_group()), ((3, None), before));
    groups.shard.is_stalled = true;
    let mut revoked = groups.submit_heartbeat(owning("a", 2, &[0, 1]));
    assert!(revoked.try_receive().is_none(), "the answer waits for replication");
    groups.shard.replicate();
    assert_eq!(response_of(revoked).unwrap().member_epoch, 3);
    assert_eq!(groups.send(plain("b", 3)), (3, Some(vec![2, 3])));
}

#[test]
fn coordinator_49_timeouts_of_consumers_restart_after_loading() {
    let mut groups = Groups::revoking();
    groups.shard.advance(REVOCATION_TIMEOUT / 2);
    groups.shard.change_leader();
    for (seconds, members) in [(19, 2), (1, 1), (24, 1), (1, 0)] {
        groups.shard.advance(Duration::from_secs(seconds));
        assert_eq!(groups.consumer_group().members.len(), members);
    }
}

/// A damaged log has lost the record of a member, but not that of its assignment.
#[test]
fn coordinator_49_assignment_without_a_member_expires_after_loading() {
    use super::super::consumer::ConsumerGroupRecord;
    use super::super::records::GroupRecord;

    let mut groups = Groups::consumer_pair();
    let lost =
        GroupRecord::Consumer("g".to_owned(), ConsumerGroupRecord::Member("a".to_owned(), None));
    let _written = groups.shard.submit::<()>(key(), |context, _| context.write(lost));
    groups.shard.change_leader();
    for _ in 0..2 {
        assert_eq!(groups.send(plain("b", 3)), (3, None));
        groups.shard.advance(CONSUMER_SESSION / 2);
    }
    assert_eq!(groups.send(plain("b", 3)), (4, Some(vec![0, 1, 2, 3])));
}

#[test]
fn coordinator_52_description_has_current_and_target() {
    let mut groups = Groups::revoking();
    let group = groups.consumer_group();
    assert_eq!(
        (group.group_state.as_str(), group.group_epoch, group.assignment_epoch),
        ("Reconciling", 3, 3)
    );
    let a = &group.members[0];
    let b = &group.members[1];
    assert_eq!(
        (a.member_epoch, a.member_type, a.subscribed_topic_names.concat()),
        (2, 1, "t".to_owned())
    );
    assert_eq!(a.assignment.topic_partitions[0].partitions, [0, 1]);
    assert_eq!(b.assignment.topic_partitions, []);
    assert_eq!(b.target_assignment.topic_partitions[0].partitions, [2, 3]);
    for mut other in [Groups::new(), Groups::pair()] {
        assert_eq!(other.consumer_group().error_code, ErrorCode::GROUP_ID_NOT_FOUND);
    }
}

#[test]
fn coordinator_51_consumer_group_is_not_a_classic_one() {
    assert_eq!(Groups::consumer_pair().describe(), None);
}
