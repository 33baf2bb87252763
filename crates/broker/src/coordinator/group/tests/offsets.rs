//! Committed offsets.

use super::super::offsets::TopicPartitions;
use super::super::state::MAX_STATE_BYTES;
use super::*;

const RETENTION: Duration = Duration::from_hours(7 * 24);
const CHECK_INTERVAL: Duration = Duration::from_mins(10);

/// Commits for a consumer that assigns partitions to itself.
fn commit_alone(
    groups: &mut Groups,
    group: &str,
    topic: &str,
    topic_id: u8,
) -> Result<(), ErrorCode> {
    let alone = MemberInGeneration { group_id: group.to_owned(), ..member("", -1) };
    let offset = offset(topic_id, 7, groups.shard.now_ms);
    response_of(groups.commit(alone, topic, offset))
}

#[test]
fn coordinator_31_members_and_standalone_consumers_can_commit() {
    let mut groups = Groups::pair();
    assert_eq!(groups.commit_as("m1", 2), Ok(()));
    assert_eq!(groups.commit_as("m1", 1), Err(ErrorCode::ILLEGAL_GENERATION));
    assert_eq!(groups.commit_as("m9", 2), Err(ErrorCode::UNKNOWN_MEMBER_ID));
    assert_eq!(
        groups.commit_as("", -1),
        Err(ErrorCode::UNKNOWN_MEMBER_ID),
        "the group has members"
    );
    let _join = groups.join("m1");
    assert_eq!(groups.commit_as("m2", 2), Ok(()), "before it joins again");
    let _join = groups.join("m2");
    assert_eq!(groups.commit_as("m2", 3), Err(ErrorCode::REBALANCE_IN_PROGRESS));

    assert_eq!(commit_alone(&mut groups, "other", "t", 1), Ok(()));
    assert_eq!(commit_alone(&mut groups, "", "t", 1), Ok(()));
    let unknown = MemberInGeneration { group_id: "new".to_owned(), ..member("m1", 2) };
    let offset = offset(1, 7, 0);
    assert_eq!(
        response_of(groups.commit(unknown, "t", offset)),
        Err(ErrorCode::GROUP_ID_NOT_FOUND)
    );
    let listed = groups.list();
    let expected = [("", "Empty"), ("g", "CompletingRebalance"), ("other", "Empty")];
    assert_eq!(listed, expected.map(|(id, state)| (id.to_owned(), state)));
}

#[test]
fn coordinator_33_commit_and_fetch_are_answered_when_replicated() {
    let mut groups = Groups::pair();
    groups.shard.is_stalled = true;
    let first = offset(1, 7, 0);
    let mut commit = groups.commit(member("m1", 2), "t", first.clone());
    let key = OperationKey::Shared("g".to_owned());
    let fetch = |context: &mut GroupContext<'_>, to| committed::fetch(context, to, "g", None, None);
    let mut fetched = groups.shard.submit(key, fetch);
    assert!(commit.try_receive().is_none() && fetched.try_receive().is_none());
    assert_eq!(groups.offsets("quiet"), GroupOffsets::new(), "other groups do not wait");
    groups.shard.replicate();
    assert_eq!(response_of(commit), Ok(()));
    assert_eq!(response_of(fetched).unwrap().committed["t"][&0], first);

    groups.shard.is_stalled = true;
    let late = groups.commit(member("m1", 2), "t", offset(1, 8, 0));
    groups.shard.advance(Duration::from_secs(5));
    assert_eq!(response_of(late), Err(ErrorCode::COORDINATOR_NOT_AVAILABLE));
    groups.shard.replicate();
    assert_eq!(groups.offsets("g")["t"][&0].offset, 8, "it is in the log nevertheless");
}

#[test]
fn refused_commit_changes_nothing() {
    let mut groups = Groups::pair();
    assert_eq!(groups.commit_as("m1", 2), Ok(()));
    groups.shard.refuses_with = Some(ErrorCode::NOT_COORDINATOR);
    let refused = groups.commit(member("m1", 2), "t", offset(1, 9, 0));
    assert_eq!(response_of(refused), Err(ErrorCode::NOT_COORDINATOR));
    assert_eq!(groups.offsets("g")["t"][&0].offset, 7);
}

/// A commit of the old generation must not be written after the new generation.
#[test]
fn commit_after_a_new_generation_waits_for_the_next_turn() {
    let mut groups = Groups::pair();
    let _join = groups.join("m1");
    groups.leave(&[("m2", None)]);
    let sync = SyncGroup {
        group_id: "g".to_owned(),
        member_id: "m1".to_owned(),
        instance_id: None,
        generation: 3,
        protocol_type: None,
        protocol: None,
        assignments: vec![("m1".to_owned(), "all".into())],
    };
    let commit = |committer: MemberInGeneration| {
        let key = OperationKey::Shared(committer.group_id.clone());
        let offsets =
            vec![OffsetToCommit { topic: "t".to_owned(), partition: 0, value: offset(1, 7, 0) }];
        let commit = move |context: &mut GroupContext<'_>, to| {
            committed::commit(context, to, &committer, offsets, None);
        };
        ShardHarness::<GroupShard>::operation(key, commit)
    };
    let (sync, synced) =
        ShardHarness::operation(key(), move |context, to| membership::sync(context, to, &sync));
    let (own, own_response) = commit(member("m1", 3));
    let (other, other_response) =
        commit(MemberInGeneration { group_id: "h".to_owned(), ..member("", -1) });
    assert_eq!(groups.shard.run(vec![sync, own, other]), 2);
    assert_eq!(response_of(synced).unwrap().assignment, "all");
    assert_eq!((response_of(own_response), response_of(other_response)), (Ok(()), Ok(())));
}

#[test]
fn commits_over_the_memory_limit_are_refused() {
    let mut groups = Groups::new();
    let metadata = "x".repeat(MAX_STATE_BYTES);
    let large = OffsetCommitValue { metadata, ..offset(1, 7, 0) };
    let refused = groups.commit(member("", -1), "t", large);
    assert_eq!(response_of(refused), Err(ErrorCode::INVALID_COMMIT_OFFSET_SIZE));
    assert_eq!(groups.commit_as("", -1), Ok(()));
}

#[test]
fn metadata_cannot_grow_over_the_memory_limit() {
    let mut groups = Groups::new();
    assert_eq!(groups.commit_as("", -1), Ok(()));
    let large = OffsetCommitValue { metadata: "x".repeat(MAX_STATE_BYTES), ..offset(1, 8, 0) };
    assert_eq!(
        response_of(groups.commit(member("", -1), "t", large)),
        Err(ErrorCode::INVALID_COMMIT_OFFSET_SIZE)
    );
}

#[test]
fn coordinator_36_offsets_expire_after_the_last_member() {
    let mut groups = Groups::pair();
    let offset = |groups: &Groups, topic_id| offset(topic_id, 7, groups.shard.now_ms);
    let subscribed = offset(&groups, 1);
    let other = offset(&groups, 2);
    assert_eq!(response_of(groups.commit(member("m1", 2), "t", subscribed)), Ok(()));
    assert_eq!(response_of(groups.commit(member("m1", 2), "u", other)), Ok(()));
    let live = |groups: &mut Groups, time: Duration| {
        for _ in 0..time.as_secs() / 5 {
            assert_eq!((groups.heartbeat("m1", 2), groups.heartbeat("m2", 2)), (Ok(()), Ok(())));
            groups.shard.advance(Duration::from_secs(5));
        }
    };
    groups.shard.config.broker.offsets_retention = Duration::from_hours(1);
    live(&mut groups, Duration::from_mins(50));
    assert_eq!(groups.offsets("g").len(), 2);
    live(&mut groups, Duration::from_mins(20));
    let topics: Vec<_> = groups.offsets("g").into_keys().collect();
    assert_eq!(topics, ["t"], "no member subscribes to the other one");

    groups.leave(&[("m1", None), ("m2", None)]);
    groups.shard.advance(Duration::from_mins(50));
    assert_eq!(groups.offsets("g").len(), 1);
    groups.shard.advance(Duration::from_mins(20));
    assert_eq!(groups.list(), [], "the group has nothing left");
    assert!(groups.shard.state().groups.is_empty() && groups.shard.state().bytes == 0);
}

#[test]
fn coordinator_36_offsets_without_members_expire_after_commit() {
    let mut groups = Groups::new();
    assert_eq!(commit_alone(&mut groups, "old", "t", 1), Ok(()));
    groups.shard.advance(RETENTION - CHECK_INTERVAL);
    assert_eq!(commit_alone(&mut groups, "new", "t", 1), Ok(()));
    assert_eq!(groups.list().len(), 2);
    groups.shard.advance(2 * CHECK_INTERVAL);
    assert_eq!(groups.list(), [("new".to_owned(), "Empty")]);
}

#[test]
fn groups_are_cleaned_up_in_steps() {
    let mut groups = Groups::new();
    for group in 0..2_500 {
        assert_eq!(commit_alone(&mut groups, &group.to_string(), "t", 1), Ok(()));
    }
    let writes = groups.shard.log.len();
    groups.shard.cluster.topics.remove("t");
    groups.shard.delete_topics();
    assert!(groups.shard.state().groups.values().all(|group| group.offsets.is_empty()));
    assert_eq!(groups.shard.log.len() - writes, 3);
    assert_eq!(groups.list().len(), 2_500, "the empty groups stay until the next expiry");
    groups.shard.advance(CHECK_INTERVAL);
    assert_eq!(groups.list(), []);
}

#[test]
fn coordinator_37_offsets_in_use_are_not_deleted() {
    let mut groups = Groups::pair();
    assert_eq!(groups.commit_as("m1", 2), Ok(()));
    let other = offset(2, 7, 0);
    assert_eq!(response_of(groups.commit(member("m1", 2), "u", other)), Ok(()));
    let delete = |groups: &mut Groups, group: &'static str| {
        let topics: TopicPartitions = vec![("t".to_owned(), vec![0]), ("u".to_owned(), vec![0, 3])];
        let key = OperationKey::Exclusive(group.to_owned());
        let delete = move |context: &mut GroupContext<'_>, to| {
            committed::delete_offsets(context, to, group, topics);
        };
        response_of(groups.shard.submit(key, delete))
    };
    let deleted = delete(&mut groups, "g").unwrap();
    assert_eq!(
        (deleted["t"], deleted["u"]),
        (ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC, ErrorCode::NONE)
    );
    assert_eq!(groups.offsets("g").into_keys().collect::<Vec<_>>(), ["t"]);
    assert_eq!(delete(&mut groups, "h"), Err(ErrorCode::GROUP_ID_NOT_FOUND));
    groups.leave(&[("m1", None), ("m2", None)]);
    assert_eq!(delete(&mut groups, "g").unwrap()["t"], ErrorCode::NONE);
    assert!(groups.offsets("g").is_empty());
}

#[test]
fn coordinator_37_subscription_counts_before_sync_group() {
    let mut groups = Groups::new();
    assert_eq!(commit_alone(&mut groups, "g", "t", 1), Ok(()));
    assert_eq!(joined(&mut groups.join("")).generation, 1);
    let topics = vec![("t".to_owned(), vec![0]), ("u".to_owned(), vec![0])];
    let delete =
        |context: &mut GroupContext<'_>, to| committed::delete_offsets(context, to, "g", topics);
    let deleted = response_of(groups.shard.submit(key(), delete)).unwrap();
    assert_eq!(
        (deleted["t"], deleted["u"]),
        (ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC, ErrorCode::NONE)
    );
    assert_eq!(groups.offsets("g").len(), 1);
}

#[test]
fn coordinator_37_subscription_needs_only_version_0_fields() {
    let mut groups = Groups::new();
    let labelled_1 = Bytes::from_static(b"\0\x01\0\0\0\x01\0\x01t\xff\xff\xff\xff");
    let _join = groups.join_as("", |join| join.protocols[0].1 = labelled_1.clone());
    groups.sync("m1", 1, &[]);
    let topics = vec![("t".to_owned(), vec![0]), ("u".to_owned(), vec![0])];
    let delete =
        |context: &mut GroupContext<'_>, to| committed::delete_offsets(context, to, "g", topics);
    let deleted =
        response_of(groups.shard.submit(OperationKey::Exclusive("g".to_owned()), delete)).unwrap();
    assert_eq!(
        (deleted["t"], deleted["u"]),
        (ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC, ErrorCode::NONE)
    );
}

#[test]
fn coordinator_37_offsets_of_another_protocol_type_stay() {
    let mut groups = Groups::new();
    let _join = groups.join_as("", |join| join.protocol_type = "connect".to_owned());
    groups.sync("m1", 1, &[]);
    let key = OperationKey::Exclusive("g".to_owned());
    let topics = vec![("t".to_owned(), vec![0])];
    let delete =
        |context: &mut GroupContext<'_>, to| committed::delete_offsets(context, to, "g", topics);
    assert_eq!(response_of(groups.shard.submit(key, delete)), Err(ErrorCode::NON_EMPTY_GROUP));
}

#[test]
fn coordinator_37_only_groups_without_members_are_deleted() {
    let mut groups = Groups::pair();
    assert_eq!(groups.commit_as("m1", 2), Ok(()));
    assert_eq!(groups.delete("g"), Err(ErrorCode::NON_EMPTY_GROUP));
    assert_eq!(groups.delete("h"), Err(ErrorCode::GROUP_ID_NOT_FOUND));
    groups.leave(&[("m1", None), ("m2", None)]);
    assert_eq!(groups.delete("g"), Ok(()));
    assert_eq!(groups.describe(), None);
    let last = groups.shard.records().into_iter().rev().take(2);
    assert!(
        last.map(|record| record.value).all(|value| value.is_none()),
        "the offset, then the group"
    );
}

#[test]
fn coordinator_38_recreated_topic_starts_without_offsets() {
    let mut groups = Groups::pair();
    assert_eq!(groups.commit_as("m1", 2), Ok(()));
    assert_eq!(commit_alone(&mut groups, "other", "t", 1), Ok(()));
    groups.shard.cluster.topics.insert("t".to_owned(), topic(3));
    assert!(groups.offsets("g").is_empty(), "before any tombstone");
    groups.shard.refuses_with = Some(ErrorCode::COORDINATOR_NOT_AVAILABLE);
    groups.shard.delete_topics();
    assert_eq!(groups.shard.state().groups["other"].offsets.len(), 1);
    groups.shard.refuses_with = None;
    groups.shard.advance(Duration::from_secs(5));
    assert!(groups.shard.state().groups["other"].offsets.is_empty());
    assert_eq!(groups.state(), "Stable");
}

/// An offset that an older Kafka wrote has no topic id; a topic that is created later must not
/// get it.
#[test]
fn coordinator_38_offset_without_topic_id_gets_it() {
    let mut groups = Groups::new();
    assert_eq!(commit_alone(&mut groups, "g", "t", 0), Ok(()));
    groups.shard.change_leader();
    assert_eq!(groups.offsets("g")["t"][&0].topic_id, Uuid([1; 16]));
    assert_eq!(groups.offsets("g")["t"][&0].offset, 7);
}
