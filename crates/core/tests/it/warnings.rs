//! Checks the warnings about retries without an end.

use std::collections::BTreeMap;
use std::ops::Range;
use std::task::{Context, Waker};
use std::time::Duration;

use milena_core::backoff::ExponentialBackoff;
use milena_core::cluster::TopicPartition;
use milena_core::consumer::processing::{
    FailureHistory, FailureOrigin, FailurePolicy, FailureRules, FailureStep,
};
use milena_core::consumer::share::{ShareConfig, ShareEngine};
use milena_core::consumer::{ConsumerConfig, ConsumerEngine, OffsetReset, StartAt};
use milena_core::error::Error;
use milena_core::time::WallClock;
use milena_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use milena_protocol::messages::fetch_response::PartitionData;
use milena_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use milena_protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, FetchRequest, FetchResponse,
    FetchableTopicResponse, InitProducerIdResponse, ListOffsetsResponse,
};
use milena_protocol::{ApiKey, ErrorCode, Uuid};

use crate::group_membership::world::{World, partition};
use crate::support::producer::transactions::TransactionTest;
use crate::support::producer::{self, Fault, Test};
use crate::support::share::Script;
use crate::support::{
    Client, Harness, Peer, Reach, Reply, START, Warnings, config, ms, secs, subscribe,
};

/// A client whose trouble has just begun. Calling it lets time pass.
type Stuck = Box<dyn FnMut(Duration)>;

/// More refusals than any test uses up.
const ALWAYS: usize = 300;
const KIP_848: &[(&str, &str)] = &[("group.protocol", "consumer")];

fn joining(set: &[(&str, &str)], api: ApiKey, code: ErrorCode) -> Stuck {
    let mut world = World::new(1);
    world.refuse(api, code, ALWAYS);
    world.add(set);
    Box::new(move |time| world.run(time))
}

fn member(fault: impl FnOnce(&mut World)) -> Stuck {
    let mut world =
        World::of_one(1, &[("heartbeat.interval.ms", "500"), ("auto.commit.interval.ms", "500")]);
    fault(&mut world);
    Box::new(move |time| world.run(time))
}

/// A consumer of topic `t`, whose partitions are empty and have broker 2 as their leader. The fault
/// precedes the assignment.
fn consumer(partitions: i32, start: StartAt, fault: impl FnOnce(&mut Peer)) -> Stuck {
    let mut peer = Peer::new(2);
    peer.cluster.create("t", &vec![2; usize::try_from(partitions).unwrap()]);
    peer.script(ApiKey::Fetch, |request, _| {
        Reply::After(ms(500), Box::new(request.respond(&FetchResponse::default())))
    });
    fault(&mut peer);
    let config = ConsumerConfig { client: config(1), ..Default::default() };
    let (engine, handle) = ConsumerEngine::new(&config, WallClock::starting_at(0), 7, START);
    let mut harness = Harness::new(engine, peer);
    handle.assign(BTreeMap::from_iter((0..partitions).map(|id| (partition(id), start))));
    Box::new(move |time| {
        let _keeps_running = &handle;
        harness.advance(time);
    })
}

fn reader(fault: impl FnOnce(&mut Peer)) -> Stuck {
    consumer(1, StartAt::Offset(0), fault)
}

pub(crate) fn refuse_partitions(peer: &mut Peer, error_code: ErrorCode) {
    peer.script(ApiKey::Fetch, move |request, _| {
        let topics = request.decode::<FetchRequest>().topics.into_iter().map(|topic| {
            let refused = |partition_index| PartitionData {
                partition_index,
                error_code,
                ..Default::default()
            };
            let partitions =
                topic.partitions.iter().map(|wanted| refused(wanted.partition)).collect();
            FetchableTopicResponse { topic_id: topic.topic_id, partitions, ..Default::default() }
        });
        let response =
            request.respond(&FetchResponse { responses: topics.collect(), ..Default::default() });
        Reply::After(ms(100), Box::new(response))
    });
}

/// A producer with a record for broker 2, and a delivery.timeout.ms of a day.
fn sending(is_warm: bool, fault: impl FnOnce(&mut Test)) -> Stuck {
    let mut config = producer::config();
    config.set("delivery.timeout.ms", "86400000").unwrap();
    let mut test =
        if is_warm { Test::warm(config, 2, &[1, 2]) } else { Test::new(config, 2, &[1, 2]) };
    fault(&mut test);
    let delivery = test.send_now(1, "a");
    Box::new(move |time| {
        let _waits = &delivery;
        test.harness.advance(time);
    })
}

fn kill(test: &mut Test, broker: i32) {
    test.harness.peer.broker(broker).reach = Reach::Refuses;
    test.harness.disconnect(broker, "connection reset");
}

fn share_member(api: ApiKey, code: ErrorCode) -> Stuck {
    share_member_with(|script| script.refusals.extend([(api, code); ALWAYS]))
}

fn share_member_with(fault: impl FnOnce(&mut Script)) -> Stuck {
    let mut peer = Peer::new(3);
    fault(&mut Script::install(&mut peer, &[1]).borrow_mut());
    let mut settings = ShareConfig { group_id: "g".to_owned(), ..Default::default() };
    settings.consumer.client = config(3);
    let (engine, handle) = ShareEngine::new(&settings, 7, START);
    handle.subscribe(["t".into()].into());
    handle.begin_poll(START).unwrap();
    let mut harness = Harness::new(engine, peer);
    Box::new(move |time| {
        assert!(
            handle.poll_records(&mut Context::from_waker(Waker::noop()), harness.now).is_pending()
        );
        harness.advance(time);
    })
}

fn initializing(code: ErrorCode) -> Stuck {
    let mut test = TransactionTest::new(2, &[("max.block.ms", "1")]);
    (0..ALWAYS).for_each(|_| test.inject(ApiKey::InitProducerId, Fault::Refuse(code)));
    assert!(test.init().is_err());
    Box::new(move |time| test.harness.advance(time))
}

/// A record whose handler always fails. With a limit of attempts, its dead letter cannot be written
/// either.
fn processing(attempts: u32) -> Stuck {
    let backoff = ExponentialBackoff::new(ms(100), secs(1));
    let rules = FailureRules {
        backoff,
        attempts,
        dead_letter_topic: Some("dead".into()),
        max_dead_letters_in_a_row: None,
    };
    let mut policy = FailurePolicy::new(rules, Default::default(), 7);
    let mut history = FailureHistory::default();
    let mut now = START;
    let mut retry_at = START;
    Box::new(move |time| {
        now += time;
        while retry_at <= now {
            let record = (&TopicPartition::new("t", 0), 5);
            let error = Error::from_code(ErrorCode::NOT_ENOUGH_REPLICAS);
            let step = match history.dead_letter() {
                Some(_) => policy.note_failed_write(&mut history, record, error, retry_at),
                None => policy.note_failure(
                    &mut history,
                    record,
                    FailureOrigin::Unknown,
                    &error,
                    retry_at,
                ),
            };
            let FailureStep::RetryAt(at) = step else { panic!("{step:?}") };
            retry_at = at;
        }
    })
}

/// Each loop has the start of its warning, a part of the cause, and the client that is stuck in it.
type Loop = (&'static str, &'static str, fn() -> Stuck);

const GROUP_LOOPS: &[Loop] = &[
    ("cannot find the coordinator of group `g`", "offsets.topic.replication.factor", || {
        joining(&[], ApiKey::FindCoordinator, ErrorCode::COORDINATOR_NOT_AVAILABLE)
    }),
    ("cannot find the coordinator of group `g`", "COORDINATOR_NOT_AVAILABLE", || {
        joining(KIP_848, ApiKey::FindCoordinator, ErrorCode::COORDINATOR_NOT_AVAILABLE)
    }),
    ("cannot complete JoinGroup with the coordinator", "COORDINATOR_LOAD_IN_PROGRESS", || {
        joining(&[], ApiKey::JoinGroup, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
    }),
    ("cannot join group `g`", "NOT_COORDINATOR", || {
        joining(&[], ApiKey::JoinGroup, ErrorCode::NOT_COORDINATOR)
    }),
    ("cannot join group `g`", "REBALANCE_IN_PROGRESS", || {
        joining(&[], ApiKey::SyncGroup, ErrorCode::REBALANCE_IN_PROGRESS)
    }),
    ("cannot join group `g`", "COORDINATOR_NOT_AVAILABLE", || {
        joining(&[], ApiKey::SyncGroup, ErrorCode::COORDINATOR_NOT_AVAILABLE)
    }),
    ("cannot complete a heartbeat of group `g`", "COORDINATOR_LOAD_IN_PROGRESS", || {
        member(|world| {
            world.refuse(ApiKey::Heartbeat, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, ALWAYS);
        })
    }),
    ("cannot complete a heartbeat of group `g`", "COORDINATOR_LOAD_IN_PROGRESS", || {
        joining(KIP_848, ApiKey::ConsumerGroupHeartbeat, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
    }),
    ("cannot get the committed offset of t-0", "an open transaction", || {
        let mut world = World::new(1);
        world.group().partition_errors.insert(partition(0), ErrorCode::UNSTABLE_OFFSET_COMMIT);
        world.add(&[]);
        Box::new(move |time| world.run(time))
    }),
    ("cannot commit the offsets of group `g`", "REQUEST_TIMED_OUT", || {
        member(|world| world.refuse(ApiKey::OffsetCommit, ErrorCode::REQUEST_TIMED_OUT, ALWAYS))
    }),
    ("cannot complete a heartbeat of group `g`", "COORDINATOR_LOAD_IN_PROGRESS", || {
        share_member(ApiKey::ShareGroupHeartbeat, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
    }),
    ("cannot fetch from broker 1", "SHARE_SESSION_LIMIT_REACHED", || {
        share_member(ApiKey::ShareFetch, ErrorCode::SHARE_SESSION_LIMIT_REACHED)
    }),
    (
        "cannot get a partition from group `g`",
        "share.coordinator.state.topic.replication.factor",
        || share_member_with(|script| script.assigned.clear()),
    ),
    ("cannot get the metadata of topic `missing`", "UNKNOWN_TOPIC_OR_PARTITION", || {
        member(|world| world.members[0].subscribe(&["t", "missing"]))
    }),
    ("cannot get the metadata of the topic with id", "the coordinator has assigned it", || {
        let mut world = World::new(1);
        let topic_partitions =
            vec![TopicPartitions { topic_id: Uuid([9; 16]), partitions: vec![0] }];
        world.group().forced = Some(Assignment { topic_partitions });
        world.add(KIP_848);
        Box::new(move |time| world.run(time))
    }),
    ("cannot look up an offset of t-0", "reset", || {
        member(|world| {
            // The position must have an epoch, or there is nothing to validate.
            world.append(1);
            world.run(secs(1));
            world.peer().script(ApiKey::OffsetForLeaderEpoch, |_, _| Reply::Disconnect);
            world.peer().cluster.move_leader("t", 0, 3);
            world.members[0].harness.disconnect(1, "connection reset");
        })
    }),
    ("cannot handle a record of t-0", "at offset 5", || processing(u32::MAX)),
    ("cannot write the dead letter for a record of t-0", "NOT_ENOUGH_REPLICAS", || processing(1)),
];

const CONSUMER_LOOPS: &[Loop] = &[
    ("cannot get the metadata of the cluster", "reset", || {
        reader(|peer| peer.script(ApiKey::Metadata, |_, _| Reply::Disconnect))
    }),
    ("cannot get the metadata of topic `t`", "UNKNOWN_TOPIC_OR_PARTITION", || {
        reader(|peer| peer.cluster.topics.clear())
    }),
    ("cannot fetch from t-0", "has no leader", || {
        reader(|peer| peer.cluster.move_leader("t", 0, -1))
    }),
    ("cannot fetch from t-0", "KAFKA_STORAGE_ERROR", || {
        reader(|peer| refuse_partitions(peer, ErrorCode::KAFKA_STORAGE_ERROR))
    }),
    ("cannot fetch from broker 2", "reset", || {
        reader(|peer| peer.script(ApiKey::Fetch, |_, _| Reply::Disconnect))
    }),
    ("cannot look up an offset of t-0", "has no leader", || {
        consumer(1, StartAt::End, |peer| peer.cluster.move_leader("t", 0, -1))
    }),
    ("cannot look up an offset of t-0", "OFFSET_NOT_AVAILABLE", || {
        consumer(1, StartAt::End, |peer| {
            peer.script(ApiKey::ListOffsets, |request, _| {
                let error_code = ErrorCode::OFFSET_NOT_AVAILABLE;
                let partitions =
                    vec![ListOffsetsPartitionResponse { error_code, ..Default::default() }];
                let topics = vec![ListOffsetsTopicResponse { name: "t".to_owned(), partitions }];
                request.respond(&ListOffsetsResponse { topics, ..Default::default() })
            });
        })
    }),
    ("cannot reach any known broker, nor the bootstrap address", "connection refused", || {
        member(|world| {
            for broker in 1..=3 {
                world.peer().broker(broker).reach = Reach::Refuses;
                world.members[0].harness.disconnect(broker, "connection reset");
            }
        })
    }),
];

const PRODUCER_LOOPS: &[Loop] = &[
    ("cannot reach broker 2", "connection refused", || sending(true, |test| kill(test, 2))),
    ("cannot deliver records to t-1", "connection refused", || sending(true, |test| kill(test, 2))),
    ("cannot get a response from broker 2", "b2:9092", || {
        sending(true, |test| test.harness.peer.script(ApiKey::Produce, |_, _| Reply::Nothing))
    }),
    ("cannot deliver records to t-1", "NOT_ENOUGH_REPLICAS", || {
        sending(true, |test| {
            (0..ALWAYS).for_each(|_| test.fault(Fault::Refuse(ErrorCode::NOT_ENOUGH_REPLICAS)));
        })
    }),
    ("cannot deliver records to t-1", "has no leader", || {
        sending(false, |test| test.harness.peer.cluster.move_leader("t", 1, -1))
    }),
    ("cannot complete InitProducerId with any broker", "COORDINATOR_LOAD_IN_PROGRESS", || {
        sending(false, |test| {
            test.harness.peer.script(ApiKey::InitProducerId, |request, _| {
                let error_code = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
                request.respond(&InitProducerIdResponse { error_code, ..Default::default() })
            });
        })
    }),
    ("cannot complete a request of transactional.id `tx`", "CONCURRENT_TRANSACTIONS", || {
        initializing(ErrorCode::CONCURRENT_TRANSACTIONS)
    }),
];

/// Returns all warnings in this many seconds, each with the second in which it was logged.
fn warnings_during(seconds: u64, start: impl FnOnce() -> Stuck) -> Vec<(u64, String)> {
    let warnings = Warnings::default();
    let _guard = subscribe(warnings.clone());
    let mut stuck = start();
    let mut logged = Vec::new();
    for second in 0..seconds {
        stuck(secs(1));
        logged.extend(warnings.0.lock().drain(..).map(|text| (second, text)));
    }
    logged
}

#[test]
fn warnings_01_each_retry_loop_warns_after_ten_seconds_and_then_once_a_minute() {
    let mut wrong = Vec::new();
    for (start, cause, stuck) in [GROUP_LOOPS, CONSUMER_LOOPS, PRODUCER_LOOPS].concat() {
        let logged = warnings_during(90, stuck);
        let is_expected = |text: &str| text.starts_with(start) && text.contains(cause);
        let times =
            Vec::from_iter(logged.iter().filter(|(_, text)| is_expected(text)).map(|(at, _)| *at));
        let is_on_time = times.len() == 2
            && (9..=14).contains(&times[0])
            && (59..=75).contains(&(times[1] - times[0]));
        // One cause can stop several kinds of work, and each of them has its warning.
        if !is_on_time || logged.len() > 8 {
            wrong.push(format!("{start}, {cause}: at {times:?} in {logged:?}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn warnings_02_start_that_creates_the_offsets_topic_and_waits_for_a_rebalance_is_quiet() {
    let logged = warnings_during(120, || {
        let mut world = World::new(2);
        world.refuse(ApiKey::FindCoordinator, ErrorCode::COORDINATOR_NOT_AVAILABLE, 7);
        world.refuse(ApiKey::JoinGroup, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, 3);
        world.add(&[]);
        world.run_until(secs(20), |world| world.sizes() == [2]);
        // The second member waits in its JoinGroup, because the first one is busy.
        world.members[0].polls = false;
        world.add(&[]);
        Box::new(move |time| world.run(time))
    });
    assert_eq!(logged, []);
}

#[test]
fn warnings_02_failovers_within_nine_seconds_are_quiet() {
    for reach in [Reach::Refuses, Reach::BlackHole] {
        let warnings = Warnings::default();
        let _guard = subscribe(warnings.clone());
        let mut test = Test::warm(producer::config(), 3, &[1, 2, 3]);
        for _ in 0..3 {
            kill(&mut test, 2);
            test.harness.peer.broker(2).reach = reach;
            let delivery = test.send_now(1, "a");
            test.harness.advance(secs(8));
            test.harness.peer.cluster.move_leader("t", 1, 3);
            let address = test.harness.peer.cluster.brokers.remove(&2).unwrap();
            test.outcome(delivery).unwrap();
            test.harness.advance(secs(30));
            test.harness.peer.broker(2).reach = Reach::Accepts;
            test.harness.peer.cluster.brokers.insert(2, address);
            test.harness.peer.cluster.move_leader("t", 1, 2);
            test.warm_up(3);
        }
        assert_eq!(*warnings.0.lock(), [""; 0]);
    }
}

#[test]
fn warnings_02_move_of_the_coordinator_is_quiet() {
    for set in [&[], KIP_848] {
        let warnings = Warnings::default();
        let _guard = subscribe(warnings.clone());
        let mut world = World::of_one(1, set);
        world.peer().broker(2).reach = Reach::Refuses;
        world.members[0].harness.disconnect(2, "connection reset");
        world.run(secs(8));
        world.group().node = 3;
        world.peer().cluster.brokers.remove(&2);
        world.run(secs(60));
        assert_eq!(*warnings.0.lock(), [""; 0]);
    }
}

/// Each heartbeat starts a rebalance, which then succeeds.
#[test]
fn warnings_06_group_that_keeps_rebalancing_is_reported_once_a_minute() {
    for (rebalances, expected) in [(15, &[][..]), (ALWAYS, &[1, 2])] {
        let logged = warnings_during(150, || {
            let mut world = World::of_one(1, &[]);
            world.run(secs(20));
            world.refuse(ApiKey::Heartbeat, ErrorCode::REBALANCE_IN_PROGRESS, rebalances);
            Box::new(move |time| world.run(time))
        });
        assert_eq!(
            Vec::from_iter(logged.iter().map(|(second, _)| second / 60)),
            expected,
            "{logged:?}"
        );
        assert!(
            logged
                .iter()
                .all(|(_, text)| text.starts_with("cannot keep an assignment in group `g`"))
        );
    }
}

#[test]
fn warnings_06_member_that_is_fenced_after_each_join_warns_once_a_minute() {
    /// Accepts each join, and refuses each later heartbeat.
    fn fence(epoch: i32) -> ErrorCode {
        if epoch == 0 { ErrorCode::NONE } else { ErrorCode::FENCED_MEMBER_EPOCH }
    }

    let members: [fn() -> Stuck; 3] = [
        || joining(&[], ApiKey::Heartbeat, ErrorCode::UNKNOWN_MEMBER_ID),
        || joining(&[], ApiKey::SyncGroup, ErrorCode::ILLEGAL_GENERATION),
        || {
            let mut world = World::of_one(1, KIP_848);
            world.peer().script(ApiKey::ConsumerGroupHeartbeat, |request, _| {
                request.respond(&ConsumerGroupHeartbeatResponse {
                    error_code: fence(
                        request.decode::<ConsumerGroupHeartbeatRequest>().member_epoch,
                    ),
                    member_epoch: 1,
                    heartbeat_interval_ms: 1_000,
                    ..Default::default()
                })
            });
            Box::new(move |time| world.run(time))
        },
    ];
    for member in members {
        let logged = warnings_during(100, member);
        let losses = logged.iter().filter(|(_, text)| text.starts_with("the membership is lost"));
        assert_eq!(losses.count(), 2, "{logged:?}");
    }
}

#[test]
fn warnings_03_thousand_stuck_partitions_share_one_line() {
    let logged = warnings_during(80, || {
        consumer(1_000, StartAt::Offset(0), |peer| {
            (0..1_000).for_each(|id| peer.cluster.move_leader("t", id, -1));
        })
    });
    assert_eq!(logged.len(), 2, "{logged:?}");
    assert!(logged.iter().all(|(_, text)| text.contains(" and 999 more ")), "{logged:?}");
}

/// A deleted topic is revoked. Here the member's subscription has that effect.
#[test]
fn warnings_04_topic_that_is_recreated_between_two_assignments_is_a_reset() {
    for is_recreated in [true, false] {
        let warnings = Warnings::default();
        let _guard = subscribe(warnings.clone());
        let mut world = World::of_one(1, &[("metadata.max.age.ms", "1000")]);
        world.append(5);
        world.run(secs(5));
        let end = *world.group().logs.values().next().unwrap();
        world.members[0].subscribe(&["u"]);
        world.run_until(secs(30), |world| world.sizes() == [0]);
        if is_recreated {
            world.recreate_topic();
        }
        world.run(secs(5));
        world.members[0].subscribe(&["t"]);
        world.run_until(secs(30), |world| world.sizes() == [1]);
        world.run(secs(5));
        let mut resets = warnings.0.lock().clone();
        resets.retain(|text| text.contains("was reset"));
        let expected = format!(
            "the position in t-0 was reset from offset {end} to offset 0: the topic was deleted \
             and recreated, so auto.offset.reset applies"
        );
        assert_eq!(resets, Vec::from_iter(is_recreated.then_some(expected)));
    }
}

/// Returns the warnings of a group that starts on three partitions, whose logs have these offsets.
fn warnings_at_start(
    reset: Option<OffsetReset>,
    log: Range<i64>,
    committed: &[i32],
) -> Vec<String> {
    let logged = warnings_during(30, || {
        let mut world = World::new(3);
        world.offset_reset = reset;
        world.append(log.end);
        world.group().log_start = log.start;
        world.group().committed.extend(committed.iter().map(|id| (partition(*id), log.end)));
        world.add(&[]);
        Box::new(move |time| world.run(time))
    });
    logged.into_iter().map(|(_, text)| text).collect()
}

#[test]
fn warnings_05_group_without_offsets_warns_once_if_the_default_reset_skips_records() {
    for (log, committed, expected) in [
        (0..100, &[][..], "t-0 and 2 more, so it starts at the end and skips up to 300 records"),
        (40..100, &[0, 2], "t-1, so it starts at the end and skips up to 60 records"),
    ] {
        let logged = warnings_at_start(None, log, committed);
        let start = format!("group `g` has no committed offset for {expected}");
        assert!(matches!(&logged[..], [text] if text.starts_with(&start)), "{logged:?}");
    }
}

#[test]
fn warnings_05_start_is_quiet_if_it_skips_nothing_or_the_reset_was_chosen() {
    for (reset, log, committed) in [
        (None, 0..0, &[][..]),
        (None, 100..100, &[]),
        (None, 0..100, &[0, 1, 2]),
        (Some(OffsetReset::Latest), 0..100, &[]),
    ] {
        assert_eq!(warnings_at_start(reset, log.clone(), committed), [""; 0], "{reset:?} {log:?}");
    }
}

#[test]
fn connections_42_broker_that_has_never_answered_is_logged_after_1_s() {
    let causes = [
        (Reach::Refuses, "cannot connect to b2:9092: connection refused"),
        (Reach::BlackHole, "cannot connect to b2:9092: no answer to the connection request for 1s"),
    ];
    for (reach, cause) in causes {
        let logged =
            warnings_during(9, || sending(false, |test| test.harness.peer.broker(2).reach = reach));
        let expected = format!("cannot reach broker 2 (still trying after 1 s): {cause}");
        assert!(matches!(&logged[..], [(0 | 1, text)] if *text == expected), "{logged:?}");
    }
}

#[test]
fn consumer_says_at_once_that_its_topic_does_not_exist() {
    let logged = warnings_during(9, || reader(|peer| peer.cluster.topics.clear()));
    assert_eq!(
        logged,
        [(0, "the topic does not exist; the consumer will read it once it is created".to_owned())]
    );
}

#[test]
fn field_02_missing_topic_is_logged_once_a_minute() {
    let warnings = Warnings::default();
    let _guard = subscribe(warnings.clone());
    let mut client = Client::connected(Peer::new(3), &config(3));
    for count in [1, 2] {
        assert!(client.wait("nowhere", None, secs(59)).0.is_err());
        assert_eq!(warnings.0.lock().len(), count);
    }
}
