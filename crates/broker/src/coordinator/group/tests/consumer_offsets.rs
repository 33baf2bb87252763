//! The offsets of consumer groups (KIP-848).

use super::consumer_requests::*;
use super::*;

#[test]
fn coordinator_32_old_epoch_may_commit_what_it_still_holds() {
    let mut groups = Groups::consumer_pair();
    let stale = Err(ErrorCode::STALE_MEMBER_EPOCH);
    assert_eq!(
        [1, 2, 3, 4].map(|epoch| groups.commit_as("a", epoch)),
        [stale, Ok(()), Ok(()), stale]
    );
    assert_eq!(groups.commit_as("b", 2), stale);
    assert_eq!(groups.commit_as("", -1), Err(ErrorCode::UNKNOWN_MEMBER_ID));
    let old_version = MemberInGeneration { supports_member_epochs: false, ..member("a", 3) };
    assert_eq!(
        response_of(groups.commit(old_version, "t", offset(1, 7, 0))),
        Err(ErrorCode::UNSUPPORTED_VERSION)
    );
    groups.send(Request { subscribed_topic_names: Some(vec![]), ..plain("a", 3) });
    assert_eq!(groups.commit_as("a", 2), Ok(()), "while it revokes the partition");
    groups.send(owning("a", 3, &[]));
    assert_eq!(groups.commit_as("a", 3), stale);
}

#[test]
fn coordinator_34_fetch_of_a_member_needs_its_epoch() {
    let mut groups = Groups::consumer_pair();
    let mut error_of = |id: &str, epoch| {
        let member = Some((id.to_owned(), epoch));
        response_of(
            groups
                .shard
                .submit(key(), |context, to| committed::fetch(context, to, "g", member, None)),
        )
        .err()
    };
    assert_eq!(error_of("a", 3), None);
    assert_eq!(error_of("a", 2), Some(ErrorCode::STALE_MEMBER_EPOCH));
    assert_eq!(error_of("c", 3), Some(ErrorCode::UNKNOWN_MEMBER_ID));
}

/// A group that subscribes to `t`, with offsets of `t` and `u`.
fn with_offsets() -> Groups {
    let mut groups = Groups::new();
    groups.send(joining("a"));
    groups.commit_as("a", 2).unwrap();
    response_of(groups.commit(member("a", 2), "u", offset(2, 7, groups.shard.now_ms))).unwrap();
    groups
}

#[test]
fn coordinator_36_consumer_offsets_expire_from_the_commit() {
    let mut groups = with_offsets();
    groups.shard.config.broker.offsets_retention = Duration::from_mins(15);
    for _ in 0..40 {
        groups.send(plain("a", 2));
        groups.shard.advance(Duration::from_secs(30));
    }
    assert_eq!(groups.offsets("g").into_keys().collect::<Vec<_>>(), ["t"]);
    groups.shard.advance(Duration::from_mins(10));
    assert_eq!(groups.list(), []);
}

#[test]
fn coordinator_37_consumer_group_in_use_is_not_deleted() {
    let mut groups = with_offsets();
    let topics = vec![("t".to_owned(), vec![0]), ("u".to_owned(), vec![0])];
    let deleted = groups
        .shard
        .submit(key(), |context, to| committed::delete_offsets(context, to, "g", topics));
    let errors: Vec<_> = response_of(deleted).unwrap().into_values().collect();
    assert_eq!(errors, [ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC, ErrorCode::NONE]);
    assert_eq!(groups.delete("g"), Err(ErrorCode::NON_EMPTY_GROUP));
    groups.send(plain("a", -1));
    assert_eq!((groups.commit_as("", -1), groups.delete("g")), (Ok(()), Ok(())));
    assert_eq!((groups.last_batch(), groups.list()), (vec![-1, -6, -4, -3], vec![]));
}

#[test]
fn coordinator_40_join_of_a_consumer_is_one_batch() {
    let mut groups = Groups::consumer_pair();
    groups.send(joining("c"));
    assert_eq!(groups.last_batch(), [5, 3, 7, 7, 6, 8]);
}
