//! Members with the protocol of KIP-848.

use milena_core::cluster::TopicPartition;
use milena_core::consumer::StartAt;
use milena_protocol::Uuid;
use milena_protocol::messages::OffsetFetchRequest;
use milena_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};

use super::*;

const HEARTBEAT: ApiKey = ApiKey::ConsumerGroupHeartbeat;

/// Sets the assignment: the partitions of the first topic that was created, then those of the
/// second one.
fn assign(world: &World, topics: &[&[i32]]) {
    let topic = |(id, partitions): (u128, &&[i32])| TopicPartitions {
        topic_id: Uuid(id.to_be_bytes()),
        partitions: partitions.to_vec(),
    };
    world.group().forced =
        Some(Assignment { topic_partitions: (1..).zip(topics).map(topic).collect() });
}

fn heartbeats(world: &mut World) -> Vec<ConsumerGroupHeartbeatRequest> {
    world.sent()
}

/// The partitions of all heartbeats that have this field.
fn acknowledged(world: &mut World) -> Vec<Vec<i32>> {
    let lists = heartbeats(world).into_iter().filter_map(|heartbeat| heartbeat.topic_partitions);
    lists.map(|topics| topics.into_iter().flat_map(|topic| topic.partitions).collect()).collect()
}

#[test]
fn consumer_51_one_heartbeat_a_minute_has_all_fields() {
    let mut world = World::of_one(1, &[ASSIGNED]);
    world.peer().requests.clear();
    world.run(secs(130));
    assert_eq!(acknowledged(&mut world), [[0], [0]]);
}

#[test]
fn consumer_51_all_fields_follow_an_error_or_a_timeout() {
    for is_silent in [false, true] {
        let mut world = World::of_one(
            1,
            &[ASSIGNED, ("group.remote.assignor", "range"), ("request.timeout.ms", "2000")],
        );
        world.peer().requests.clear();
        world.peer().broker(2).silent = is_silent;
        world.refuse(HEARTBEAT, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, usize::from(!is_silent));
        world.run(ms(1_100));
        world.peer().broker(2).silent = false;
        world.run(secs(5));
        let last = heartbeats(&mut world).pop().expect("a heartbeat");
        assert_eq!(
            last.topic_partitions.is_some(),
            is_silent,
            "an unanswered heartbeat may still arrive"
        );
        let next = &heartbeats(&mut world)[1];
        assert!(next.subscribed_topic_names.is_some() && next.topic_partitions.is_some());
        assert_eq!(
            (next.member_epoch, next.rebalance_timeout_ms, next.server_assignor.as_deref()),
            (1, 300_000, Some("range"))
        );
    }
}

#[test]
fn consumer_52_acknowledgement_does_not_wait_for_the_interval() {
    let mut world = World::of_one(1, &[ASSIGNED]);
    let gaps = world.peer().gaps(HEARTBEAT);
    assert!(gaps[0] <= ms(100) && gaps[1..].iter().all(|gap| *gap == ms(1_001)), "{gaps:?}");
    world.peer().broker(2).silent = true;
    world.peer().requests.clear();
    world.run(secs(10));
    assert_eq!(world.peer().count(HEARTBEAT), 1, "one in flight");
}

#[test]
fn consumer_53_empty_first_assignment_is_acknowledged() {
    let mut world = World::new(1);
    assign(&world, &[]);
    world.add(&[ASSIGNED]);
    world.run(secs(5));
    assert_eq!(world.members[0].events, [RebalanceEvent::Assigned(Vec::new())]);
    assign(&world, &[&[0]]);
    world.run(secs(2));
    assert_eq!(acknowledged(&mut world), [vec![], vec![], vec![0]]);
}

#[test]
fn consumer_54_commit_and_callback_precede_the_acknowledgement() {
    let mut world = World::of_one(2, &[ASSIGNED]);
    world.append(5);
    world.run(secs(1));
    assign(&world, &[&[0]]);
    assert_eq!(world.enter_callback(), RebalanceEvent::Revoked(vec![partition(1)]));
    assert_eq!(world.group().committed[&partition(1)], 5);
    world.run(secs(50));
    assert_eq!(acknowledged(&mut world).pop(), Some(vec![0, 1]));
    world.members[0].polls = true;
    world.run(ms(300));
    assert_eq!((acknowledged(&mut world).pop(), world.members[0].lost()), (Some(vec![0]), 0));
}

#[test]
fn consumer_55_only_the_newest_waiting_target_counts() {
    let mut world = World::new(3);
    assign(&world, &[&[0]]);
    world.add(&[ASSIGNED]);
    world.enter_callback();
    for next in [1, 2] {
        assign(&world, &[&[0, next]]);
        world.run(secs(2));
    }
    world.members[0].polls = true;
    world.run(secs(1));
    assert_eq!(
        world.members[0].events,
        [0, 2].map(|id| RebalanceEvent::Assigned(vec![partition(id)]))
    );
}

#[test]
fn consumer_55_unknown_topic_id_waits_for_the_metadata() {
    let mut world = World::new(1);
    assign(&world, &[&[0], &[0]]);
    world.add(&[ASSIGNED]);
    world.members[0].subscribe(&["t", "new"]);
    world.settle();
    world.peer().cluster.create("new", &[1]);
    world.run(secs(3));
    assert!(world.members[0].owned.iter().eq(&[TopicPartition::new("new", 0), partition(0)]));
}

/// The metadata could arrive while the heartbeat waits for its connection. The member would then
/// take the partition.
#[test]
fn consumer_55_heartbeat_reports_a_partition_that_waits() {
    let mut world = World::of_one(1, &[ASSIGNED]);
    assign(&world, &[&[0], &[7]]);
    world.run(secs(70));
    assert_eq!(acknowledged(&mut world).pop(), Some(vec![0, 7]));
    assign(&world, &[&[0], &[8]]);
    world.run(secs(2));
    assert_eq!(acknowledged(&mut world).pop(), Some(vec![0, 8]), "partition 7 is released");
}

#[test]
fn field_36_fenced_member_joins_when_all_is_released() {
    let mut world = World::of_one(1, &[ASSIGNED]);
    world.refuse(HEARTBEAT, ErrorCode::GROUP_ID_NOT_FOUND, 1);
    assert_eq!(world.enter_callback(), RebalanceEvent::Lost(vec![partition(0)]));
    world.peer().requests.clear();
    world.run(secs(5));
    assert_eq!(world.peer().count(HEARTBEAT), 0);
    world.members[0].polls = true;
    world.run(ms(100));
    assert_eq!(heartbeats(&mut world)[0].member_epoch, 0);
}

#[test]
fn field_36_refused_commit_only_sends_a_heartbeat() {
    for code in [ErrorCode::UNKNOWN_MEMBER_ID, ErrorCode::STALE_MEMBER_EPOCH] {
        let mut world = World::of_one(1, &[ASSIGNED]);
        world.run(ms(300));
        world.peer().requests.clear();
        world.refuse(ApiKey::OffsetCommit, code, 1);
        let pending = world.members[0].commit(0, 0);
        assert!(
            outcome(&mut world, pending).is_err(),
            "consumer_64: the application's commit fails"
        );
        assert_eq!((heartbeats(&mut world)[0].member_epoch, world.members[0].lost()), (1, 0));
    }
}

#[test]
fn consumer_57_fatal_errors_end_the_membership() {
    for code in [
        ErrorCode::UNRELEASED_INSTANCE_ID,
        ErrorCode::FENCED_INSTANCE_ID,
        ErrorCode::UNSUPPORTED_ASSIGNOR,
        ErrorCode::INVALID_REGULAR_EXPRESSION,
        ErrorCode::GROUP_MAX_SIZE_REACHED,
        ErrorCode::GROUP_AUTHORIZATION_FAILED,
        ErrorCode::INVALID_REQUEST,
        ErrorCode::UNSUPPORTED_VERSION,
        // In answer to a join: the group has another protocol.
        ErrorCode::GROUP_ID_NOT_FOUND,
    ] {
        let mut world = World::of_one(1, &[ASSIGNED]);
        world.refuse(HEARTBEAT, code, 100);
        world.run(secs(5));
        let error = world.members[0].errors[0].to_string();
        assert!(error.contains(&code.to_string()) && world.members[0].lost() == 1, "{error}");
        assert_eq!(
            error.contains("group.protocol=classic"),
            code == ErrorCode::UNSUPPORTED_VERSION
        );
        assert_eq!(error.contains("poll again"), code == ErrorCode::UNRELEASED_INSTANCE_ID);
        assert!(world.group().refusals.len() > 85, "no loop at full speed");
    }
}

#[test]
fn consumer_58_new_coordinator_gets_the_same_epoch_at_once() {
    for (is_silent, limit) in [(false, ms(10)), (true, secs(2))] {
        let mut world = World::of_one(1, &[ASSIGNED]);
        world.peer().requests.clear();
        world.peer().broker(2).silent = is_silent;
        world.group().node = 3;
        world.run(secs(5));
        assert!(
            world.peer().gaps(HEARTBEAT)[0] < limit && world.peer().asked(HEARTBEAT)[1].broker == 3
        );
        assert_eq!((heartbeats(&mut world)[1].member_epoch, world.members[0].events.len()), (1, 1));
    }
}

#[test]
fn consumer_59_member_without_polls_leaves_and_rejoins() {
    for (instance, epoch) in [("", -1), ("i", -2)] {
        let mut world = World::of_one(
            1,
            &[ASSIGNED, ("max.poll.interval.ms", "5000"), ("group.instance.id", instance)],
        );
        world.members[0].polls = false;
        world.run(secs(20));
        assert_eq!(heartbeats(&mut world).pop().map(|last| last.member_epoch), Some(epoch));
        world.members[0].polls = true;
        world.run(secs(1));
        assert_eq!((world.members[0].lost(), world.sizes()), (1, vec![1]));
    }
}

#[test]
fn consumer_64_stale_epoch_repeats_lookup_and_last_commit() {
    for auto_commit in ["true", "false"] {
        let mut world = World::new(1);
        world.refuse(ApiKey::OffsetFetch, ErrorCode::STALE_MEMBER_EPOCH, 1);
        world.refuse(ApiKey::OffsetCommit, ErrorCode::STALE_MEMBER_EPOCH, 2);
        world.append(5);
        world.add(&[ASSIGNED, ("enable.auto.commit", auto_commit)]);
        world.members[0].commits_when_revoked = true;
        world.run(secs(1));
        assert_eq!(world.sent::<OffsetFetchRequest>()[1].groups[0].member_epoch, 1);
        assign(&world, &[]);
        world.run(secs(2));
        assert_eq!((world.members[0].revoked(), world.group().committed[&partition(0)]), (1, 5));
    }
}

#[test]
fn consumer_64_commit_is_never_below_version_9() {
    let mut world = World::new(1);
    world.add(&[ASSIGNED]);
    world.peer().broker(2).max_versions.insert(ApiKey::OffsetCommit as i16, 8);
    world.settle();
    let pending = world.members[0].commit(0, 0);
    assert!(outcome(&mut world, pending).is_err() && world.peer().count(ApiKey::OffsetCommit) == 0);
}

#[test]
fn consumer_70_partitions_of_a_failed_callback_are_not_read() {
    let mut world = World::new(1);
    world.add(&[ASSIGNED]);
    let event = world.enter_callback();
    world.members[0].handle.complete_rebalance_event(&event, false);
    assert_eq!((world.enter_callback(), world.peer().count(ApiKey::Fetch)), (event, 0));
    world.members[0].polls = true;
    world.settle();
}

#[test]
fn consumer_74_heartbeats_leave_out_a_denied_topic() {
    let mut world = World::of_one(1, &[ASSIGNED]);
    world.peer().cluster.create("secret", &[1]);
    world.refuse(HEARTBEAT, ErrorCode::TOPIC_AUTHORIZATION_FAILED, 1);
    world.members[0].subscribe(&["t", "secret"]);
    for (code, names) in
        [(ErrorCode::TOPIC_AUTHORIZATION_FAILED, "t"), (ErrorCode::NONE, "secret t")]
    {
        world.peer().cluster.topic("secret").error = code;
        world.run(secs(5));
        let last = heartbeats(&mut world)
            .into_iter()
            .rev()
            .find_map(|heartbeat| heartbeat.subscribed_topic_names);
        assert_eq!(last.expect("a subscription").join(" "), names);
    }
    assert_eq!((world.members[0].errors.len(), world.members[0].lost()), (1, 0));
}

/// The coordinator may give the partitions of the new topic to other members at once.
#[test]
fn consumer_96_new_topic_is_not_read_before_it_is_assigned() {
    let mut world = World::of_one(1, &[ASSIGNED, ("metadata.max.age.ms", "1000")]);
    assign(&world, &[&[0]]);
    world.peer().cluster.create("t", &[1]);
    world.run(secs(3));
    world.append(2);
    world.group().commits.clear();
    for seeks in [false, true] {
        if seeks {
            world.members[0].handle.consumer().seek(&partition(0), StartAt::Offset(1));
        }
        let pending = world.members[0].commit(0, 1);
        assert!(outcome(&mut world, pending).is_err());
        world.run(secs(10));
        assert!(world.members[0].read.is_empty() && world.group().commits.is_empty());
    }
    assign(&world, &[&[], &[0]]);
    world.run(secs(10));
    assert_eq!(world.members[0].read[&partition(0)], [0, 1]);
    assert_eq!(world.group().committed[&partition(0)], 2);
}

/// `TransactSession` would repeat the failing commit of that start without a pause.
#[test]
fn consumer_96_start_in_a_deleted_topic_is_not_committed() {
    let set = [
        ASSIGNED,
        ("metadata.max.age.ms", "1000"),
        ("auto.offset.reset", "latest"),
        ("enable.auto.commit", "false"),
    ];
    let mut world = World::of_one(1, &set);
    let starts =
        |world: &World| world.members[0].handle.transaction_offsets().map(|all| all.offsets.len());
    assert_eq!(starts(&world).ok(), Some(1));
    assign(&world, &[&[0]]);
    world.peer().cluster.create("t", &[1]);
    world.run(secs(3));
    assert_eq!(starts(&world).ok(), Some(0));
}

/// The coordinator would delete them when the group is empty for a moment, and the next member
/// would repeat or skip records.
#[test]
fn transactions_82_quiet_offsets_are_renewed() {
    let mut world = World::new(2);
    world.append(3);
    world.group().committed.extend([(partition(0), 3), (partition(1), 3)]);
    world.add(&[ASSIGNED, ("metadata.max.age.ms", "30000"), ("enable.auto.commit", "false")]);
    world.settle();
    let offsets = |world: &World| -> Option<Vec<i64>> {
        let all = world.members[0].handle.transaction_offsets().ok()?;
        Some(all.offsets.iter().map(|consumed| consumed.offset).collect())
    };
    world.run(secs(2));
    for _ in 0..2 {
        assert_eq!(offsets(&world), Some(Vec::new()));
        world.run(secs(30));
        assert_eq!(offsets(&world), Some(vec![3, 3]));
    }
}

#[test]
fn consumer_74_only_a_lasting_denial_of_heartbeats_is_reported() {
    for (times, is_reported) in [(1, false), (99, true)] {
        let mut world = World::of_one(1, &[ASSIGNED]);
        world.refuse(ApiKey::ConsumerGroupHeartbeat, ErrorCode::TOPIC_AUTHORIZATION_FAILED, times);
        world.run(secs(20));
        assert_eq!(!world.members[0].errors.is_empty(), is_reported);
    }
}

#[test]
fn consumer_57_coordinator_without_heartbeats_is_reported() {
    for (set, api) in [(&[ASSIGNED][..], ApiKey::ConsumerGroupHeartbeat), (&[], ApiKey::Heartbeat)]
    {
        let mut world = World::new(1);
        world.add(set);
        world.peer().broker(2).max_versions.insert(api as i16, -1);
        world.run(secs(5));
        assert_eq!(
            world.members[0].errors[0].kind(),
            milena_core::error::ErrorKind::Unsupported,
            "{api}"
        );
    }
}

#[test]
fn heartbeats_and_commits_name_the_group_and_the_instance() {
    let mut world = World::of_one(1, &[ASSIGNED, ("group.instance.id", "i")]);
    let heartbeat = heartbeats(&mut world).remove(0);
    let commit: milena_protocol::messages::OffsetCommitRequest = world.last_sent();
    for names in
        [(heartbeat.group_id, heartbeat.instance_id), (commit.group_id, commit.group_instance_id)]
    {
        assert_eq!(names, ("g".to_owned(), Some("i".to_owned())));
    }
}

#[test]
fn broker_without_topic_ids_causes_one_error() {
    let mut world = World::new(1);
    world.add(&[ASSIGNED]);
    for broker in 1..=3 {
        world.peer().broker(broker).max_versions.insert(ApiKey::Metadata as i16, 9);
    }
    world.run(secs(30));
    let [error] = &world.members[0].errors[..] else { panic!("{:?}", world.members[0].errors) };
    assert!(
        error.to_string().contains("by topic id, but the broker's Metadata response has none"),
        "{error}"
    );
}
