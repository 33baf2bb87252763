//! Joining and leaving.

use super::*;

#[test]
fn share_01_member_joins_with_its_own_id_and_leaves() {
    let (mut worker, _) = Worker::holding(1, &[]);
    worker.poll_nothing();
    worker.handle.subscribe([].into());
    worker.harness.advance(secs(5));
    let first = worker.sent::<ShareGroupHeartbeatRequest>().remove(0);
    assert_eq!(
        (first.member_id.len(), first.subscribed_topic_names),
        (22, Some(vec!["t".to_owned()]))
    );
    assert_eq!(worker.member_epochs(), [0, 1, -1]);
    assert!(worker.poll().unwrap_err().to_string().contains("has no subscription"));
}

#[test]
fn share_02_fenced_member_joins_again_with_the_same_id() {
    for code in [ErrorCode::FENCED_MEMBER_EPOCH, ErrorCode::UNKNOWN_MEMBER_ID] {
        let (mut worker, _) = Worker::holding(1, &[]);
        worker.script().refusals.push_back((ApiKey::ShareGroupHeartbeat, code));
        worker.poll_nothing();
        assert_eq!(worker.member_epochs(), [0, 1, 0, 1]);
        let sent = worker.sent::<ShareGroupHeartbeatRequest>();
        assert!(sent.iter().all(|one| one.member_id == sent[0].member_id));
    }
}

#[test]
fn share_48_group_of_another_type_is_named_in_the_error() {
    let mut worker = Worker::new(&[1], &[]);
    worker
        .script()
        .refusals
        .push_back((ApiKey::ShareGroupHeartbeat, ErrorCode::GROUP_ID_NOT_FOUND));
    let error = worker.poll().unwrap_err().to_string();
    assert!(error.contains("a group of another type"), "{error}");
    assert_eq!(worker.receive(1, locked(0, 0..1)).len(), 1, "the next poll joins again");
}

#[test]
fn share_49_member_without_polls_leaves_until_the_next_one() {
    let (mut worker, _) = Worker::holding(1, &[("max.poll.interval.ms", "2000")]);
    worker.harness.advance(secs(10));
    assert_eq!(worker.member_epochs(), [0, 1, -1]);
    worker.poll_nothing();
    assert_eq!(worker.member_epochs(), [0, 1, -1, 0, 1], "the time in a poll does not count");
}

#[test]
fn share_43_moving_or_loading_coordinator_is_asked_again() {
    let mut worker = Worker::new(&[1], &[]);
    let codes = [
        ErrorCode::NOT_COORDINATOR,
        ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode::COORDINATOR_NOT_AVAILABLE,
    ];
    worker.script().refusals.extend(codes.map(|code| (ApiKey::ShareGroupHeartbeat, code)));
    assert_eq!(worker.receive(1, locked(0, 0..1)).len(), 1);
    assert_eq!(worker.harness.peer.count(ApiKey::FindCoordinator), 3);
}

#[test]
fn broker_without_share_groups_is_named_in_the_error() {
    let mut worker = Worker::new(&[1], &[]);
    worker.harness.peer.broker(3).max_versions.insert(ApiKey::ShareGroupHeartbeat as i16, -1);
    assert!(worker.poll().unwrap_err().to_string().contains("need Kafka 4.2"));
}

#[test]
fn listener_without_find_coordinator_is_an_error() {
    let mut worker = Worker::new(&[1], &[]);
    for id in 1..=3 {
        worker.harness.peer.broker(id).max_versions.insert(ApiKey::FindCoordinator as i16, -1);
    }
    let error = worker.poll().unwrap_err().to_string();
    assert!(error.contains("the port of a controller"), "{error}");
}

#[test]
fn share_01_subscription_directly_after_unsubscribe_joins_again() {
    let (mut worker, _) = Worker::holding(1, &[]);
    worker.poll_nothing();
    worker.handle.subscribe([].into());
    worker.handle.subscribe(["t".into()].into());
    worker.poll_nothing();
    assert_eq!(worker.member_epochs(), [0, 1, 0, 1], "the join replaces the unsent leave");
}

#[test]
fn broker_without_topic_ids_causes_an_error() {
    let mut worker = Worker::new(&[1], &[]);
    worker.harness.peer.cluster.topic("t").id = milena_protocol::Uuid::ZERO;
    let error = worker.poll().unwrap_err().to_string();
    assert!(error.contains("cannot read topic `t`") && error.contains("topic id"), "{error}");
}
