//! Members of groups.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use rdkafka::consumer::base_consumer::PartitionQueue;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext, Rebalance};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::producer::{BaseRecord, Producer as _};
use rdkafka::types::{RDKafkaApiKey, RDKafkaRespErr};
use rdkafka::{ClientContext, Message as _, Offset, TopicPartitionList};

use crate::support::*;

/// Starts partitions at offset 5, and commits when they are revoked.
#[derive(Default)]
struct Hooks {
    empty_assignments: AtomicUsize,
    has_been_assigned: AtomicBool,
}

impl ClientContext for Hooks {}

impl ConsumerContext for Hooks {
    fn pre_rebalance(&self, consumer: &BaseConsumer<Self>, rebalance: &Rebalance<'_>) {
        match rebalance {
            Rebalance::Assign(added) => {
                self.has_been_assigned.store(true, Ordering::SeqCst);
                self.empty_assignments.fetch_add(usize::from(added.count() == 0), Ordering::SeqCst);
                added
                    .elements()
                    .iter_mut()
                    .for_each(|partition| partition.set_offset(Offset::Offset(5)).unwrap());
            }
            _ => {
                assert!(self.has_been_assigned.load(Ordering::SeqCst), "a revocation came first");
                consumer.commit_consumer_state(CommitMode::Sync).unwrap();
            }
        }
    }
}

fn member<C: ConsumerContext + Default>(
    cluster: &TestCluster,
    topic: &str,
    properties: &[(&str, &str)],
) -> BaseConsumer<C> {
    let consumer: BaseConsumer<C> =
        cluster.config(properties).create_with_context(C::default()).unwrap();
    consumer.subscribe(&[topic]).unwrap();
    consumer
}

#[test]
fn rdkafka_20_hooks_set_the_start_and_commit() {
    for protocol in [
        ("group.protocol", "classic"),
        ("group.protocol", "consumer"),
        ("partition.assignment.strategy", "cooperative-sticky"),
    ] {
        let cluster = TestCluster::new(1, 1);
        cluster.fill(1, 9, 1);
        let consumer =
            member::<Hooks>(&cluster, "^t$", &[protocol, ("enable.auto.commit", "false")]);
        assert_eq!(next_offset(&consumer), 5);
        consumer.unsubscribe();
        consumer.assign(&list(1, Offset::Stored)).unwrap();
        assert_eq!(next_offset(&consumer), 6);
    }
}

#[test]
fn rdkafka_20_hook_gets_an_empty_assignment() {
    let cluster = TestCluster::new(1, 1);
    let members = [(); 2].map(|()| member::<Hooks>(&cluster, "t", &[]));
    assert_eventually(|| {
        members.iter().any(|member| {
            member.poll(SHORT).is_none()
                && member.context().empty_assignments.load(Ordering::SeqCst) > 0
        })
    });
}

#[test]
fn rdkafka_21_drop_commits_and_leaves() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 9, 1);
    for offset in 0..2 {
        assert_eq!(
            next_offset(&member::<Recorder>(&cluster, "t", &[("session.timeout.ms", "200000")])),
            offset
        );
    }
}

/// If the drop waited for the slow commit, the context would get its result.
#[tokio::test]
async fn rdkafka_21_async_drop_does_not_wait_for_the_broker() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 1, 1);
    let consumer = member::<Recorder>(&cluster, "t", &[("auto.commit.interval.ms", "0")]);
    next_offset(&consumer);
    cluster.0.broker_round_trip_time(1, Duration::from_secs(2)).unwrap();
    let context = Arc::clone(consumer.context());
    drop(consumer);
    assert!(!context.log.lock().contains("commit result"));
    cluster.0.broker_round_trip_time(1, Duration::ZERO).unwrap();
    assert_eventually(|| cluster.committed() == Offset::Offset(1));
}

#[test]
fn rdkafka_31_close_ends_without_brokers() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 1, 1);
    let consumer = member::<Recorder>(&cluster, "t", &[]);
    next_offset(&consumer);
    cluster.0.broker_down(-1).unwrap();
    consumer.close_queue().unwrap();
    assert_eventually(|| consumer.poll(SHORT).is_none() && consumer.closed());
}

#[test]
fn rdkafka_72_member_with_the_consumer_protocol_waits_for_a_missing_topic() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 1, 1);
    let properties =
        [("group.protocol", "consumer"), ("topic.metadata.refresh.interval.ms", "100")];
    let consumer: BaseConsumer = cluster.config(&properties).create().unwrap();
    consumer.subscribe(&["t", "new"]).unwrap();

    // The consumer asks for both topics together, so it now knows that one of them is missing.
    assert_eq!(next_offset(&consumer), 0);

    cluster.0.create_topic("new", 1, 1).unwrap();
    let producer = cluster.producer(&[]);
    producer.send(BaseRecord::<str, str>::to("new").payload("first")).unwrap();
    producer.flush(LONG).unwrap();
    assert_eq!(consumer.poll(LONG).unwrap().unwrap().topic(), "new");
}

#[test]
fn rdkafka_73_offset_that_a_subscription_discards_causes_a_warning() {
    for subscribes_first in [false, true] {
        for start in [Offset::Offset(6), Offset::Invalid] {
            let cluster = TestCluster::new(1, 1);
            cluster.fill(1, 9, 1);
            let consumer = cluster.consumer(0, &[]);
            if subscribes_first {
                consumer.subscribe(&["t"]).unwrap();
            }
            consumer.assign(&list(1, start)).unwrap();
            if !subscribes_first {
                consumer.subscribe(&["t"]).unwrap();
            }

            assert_eq!(next_offset(&consumer), 0);
            let log = consumer.context().log.lock().clone();
            let has_warned = log.contains("Warning FAIL: the offset that `assign` has set for t-0");
            assert_eq!(has_warned, start != Offset::Invalid, "{subscribes_first}: {log}");

            // Now that the group has assigned the partition, an offset takes effect.
            consumer.context().log.lock().clear();
            consumer.assign(&list(1, Offset::Offset(6))).unwrap();
            assert_eq!(next_offset(&consumer), 6);
            assert!(!consumer.context().log.lock().contains("`assign`"));
        }
    }
}

#[test]
fn rdkafka_05_subscription_creates_a_topic_only_if_allowed() {
    let cluster = TestCluster::new(1, 1);
    let error = member::<Recorder>(&cluster, "new", &[]).poll(LONG).unwrap().unwrap_err();
    assert_eq!(error, KafkaError::MessageConsumption(RDKafkaErrorCode::UnknownTopicOrPartition));
    let consumer = member::<Recorder>(
        &cluster,
        "new",
        &[("allow.auto.create.topics", "true"), ("group.id", "other")],
    );
    assert_eventually(|| {
        consumer.poll(SHORT).is_none() && consumer.assignment().unwrap().count() == 4
    });
}

#[test]
fn rdkafka_26_member_without_polls_gets_poll_exceeded() {
    let cluster = TestCluster::new(1, 1);
    let consumer = Arc::new(member::<Recorder>(&cluster, "t", &[("max.poll.interval.ms", "500")]));
    let _queue = consumer.split_partition_queue("t", 0);
    let is_assigned =
        || consumer.poll(SHORT).is_none() && consumer.assignment().unwrap().count() == 1;
    assert_eventually(is_assigned);
    assert_eventually(|| {
        cluster.fill(1, 1, 1);
        consumer
            .fetch_group_list(Some("g"), LONG)
            .unwrap()
            .groups()
            .iter()
            .all(|group| group.members().is_empty())
    });
    assert_eq!(
        consumer.poll(LONG).unwrap().unwrap_err(),
        KafkaError::MessageConsumption(RDKafkaErrorCode::PollExceeded)
    );
    assert_eventually(is_assigned);
}

/// Returns a member that has its partition, and the queue of that partition.
fn member_with_queue(
    cluster: &TestCluster,
) -> (Arc<BaseConsumer<Recorder>>, PartitionQueue<Recorder>) {
    let consumer = Arc::new(member::<Recorder>(cluster, "t", &[("max.poll.interval.ms", "500")]));
    let queue = consumer.split_partition_queue("t", 0).unwrap();
    assert_eventually(|| {
        _ = consumer.poll(SHORT);
        consumer.assignment().unwrap().count() == 1
    });
    (consumer, queue)
}

#[test]
fn rdkafka_65_waiting_partition_queue_keeps_the_member() {
    let cluster = TestCluster::new(1, 1);
    // A machine that stalls can make the member miss the interval, so the test may need another
    // attempt.
    assert_eventually(|| {
        let (consumer, queue) = member_with_queue(&cluster);
        queue.poll(Duration::from_millis(700)).is_none() && consumer.poll(Duration::ZERO).is_none()
    });
}

#[test]
fn rdkafka_65_context_learns_of_a_rebalance_without_polls() {
    let cluster = TestCluster::new(1, 1);
    let (consumer, queue) = member_with_queue(&cluster);
    let other = member::<Recorder>(&cluster, "t", &[]);
    assert_eventually(|| {
        _ = (queue.poll(SHORT), other.poll(Duration::ZERO));
        consumer.context().log.lock().contains("poll the consumer itself")
    });
}

/// Another member may have processed the same records by now.
#[test]
fn rdkafka_26_former_member_cannot_commit_in_a_transaction() {
    let cluster = TestCluster::new(1, 1);
    let producer = cluster.producer(&[("transactional.id", "tx")]);
    producer.init_transactions(LONG).unwrap();
    let consumer = member::<Recorder>(&cluster, "t", &[("max.poll.interval.ms", "500")]);
    assert_eventually(|| {
        _ = consumer.poll(SHORT);
        consumer.assignment().unwrap().count() == 1
    });
    assert_eventually(|| {
        let listed = consumer.fetch_group_list(Some("g"), LONG).unwrap();
        listed.groups().iter().all(|group| group.members().is_empty())
    });
    producer.begin_transaction().unwrap();
    let offsets = list(1, Offset::Offset(1));
    let membership = consumer.group_metadata().unwrap();
    let refusal = producer.send_offsets_to_transaction(&offsets, &membership, LONG).unwrap_err();
    assert!(
        matches!(&refusal, KafkaError::Transaction(error) if error.txn_requires_abort()),
        "{refusal}"
    );
}

#[test]
fn rdkafka_67_lost_partition_can_seek_until_it_is_revoked() {
    let cluster = TestCluster::new(1, 1);
    let (consumer, _queue) = member_with_queue(&cluster);
    assert_eventually(|| {
        let listed = consumer.fetch_group_list(Some("g"), LONG).unwrap();
        listed.groups().iter().all(|group| group.members().is_empty())
    });
    assert_eq!(consumer.seek("t", 0, Offset::Offset(0), LONG), Ok(()));
    assert!(consumer.seek("t", 1, Offset::Offset(0), LONG).is_err());
}

/// The test runs itself as the program that exits.
#[tokio::test]
async fn rdkafka_21_exit_waits_for_the_last_commit() {
    const BOOTSTRAP: &str = "MILENA_TEST_EXITING_CONSUMER";
    if let Ok(bootstrap) = std::env::var(BOOTSTRAP) {
        let consumer: BaseConsumer = config(&[
            ("bootstrap.servers", &bootstrap),
            ("group.id", "g"),
            ("auto.commit.interval.ms", "0"),
        ])
        .create()
        .unwrap();
        consumer.assign(&list(1, Offset::Beginning)).unwrap();
        next_offset(&consumer);
        return;
    }
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 1, 1);
    assert_eq!(cluster.committed(), Offset::Invalid);
    // The retries take longer than the drop waits.
    cluster.0.request_errors(
        RDKafkaApiKey::OffsetCommit,
        &[RDKafkaRespErr::RD_KAFKA_RESP_ERR_COORDINATOR_LOAD_IN_PROGRESS; 2],
    );
    let program = std::process::Command::new(std::env::current_exe().unwrap())
        .arg("exit_waits_for_the_last_commit")
        .env(BOOTSTRAP, cluster.0.bootstrap_servers())
        .output()
        .unwrap();
    assert!(program.status.success(), "{program:?}");
    assert_eq!(cluster.committed(), Offset::Offset(1));
}

/// Returns a consumer whose stored offset belongs to a topic that was deleted and recreated.
fn with_replaced_topic() -> (TestCluster, BaseConsumer<Recorder>) {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 1, 1);
    let properties = [("auto.commit.interval.ms", "0"), ("statistics.interval.ms", "5")];
    let consumer = cluster.consumer(1, &properties);
    assert_eq!(next_offset(&consumer), 0);
    cluster.delete_topic();
    cluster.0.create_topic("t", 1, 1).unwrap();
    *consumer.context().statistics.lock() = Default::default();
    // The end of the new log shows that the consumer has moved there.
    assert_eventually(|| {
        _ = consumer.poll(SHORT);
        let statistics = consumer.context().statistics.lock();
        let partition = statistics.topics.get("t").and_then(|topic| topic.partitions.get(&0));
        partition.is_some_and(|known| {
            (known.app_offset, known.next_offset, known.hi_offset) == (-1001, 0, 0)
        })
    });
    (cluster, consumer)
}

#[test]
fn rdkafka_61_offset_of_a_deleted_topic_is_no_longer_stored() {
    let (cluster, consumer) = with_replaced_topic();
    consumer.store_offset("t", 0, 0).unwrap();
    consumer.commit_consumer_state(CommitMode::Sync).unwrap();
    assert_eq!(cluster.committed(), Offset::Invalid);
}

#[test]
fn rdkafka_61_offset_of_a_deleted_topic_is_not_committed() {
    let (cluster, consumer) = with_replaced_topic();
    drop(consumer);
    assert_eq!(cluster.committed(), Offset::Invalid);
}

#[test]
fn rdkafka_61_message_of_an_earlier_ownership_is_refused() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 9, 1);
    let consumer = member::<Recorder>(&cluster, "t", &[]);
    let old = consumer.poll(LONG).unwrap().unwrap();
    while next_offset(&consumer) < 4 {}
    consumer.unsubscribe();
    assert_eventually(|| {
        _ = consumer.poll(SHORT);
        consumer.assignment().unwrap().count() == 0
    });
    consumer.subscribe(&["t"]).unwrap();
    next_offset(&consumer);
    assert!(consumer.store_offset_from_message(&old).is_err());
    consumer.commit_consumer_state(CommitMode::Sync).unwrap();
    assert!(consumer.commit_message(&old, CommitMode::Sync).is_err());
    assert_eq!(
        consumer.commit_consumer_state(CommitMode::Sync),
        Ok(()),
        "it does not repeat the old offset"
    );
}

#[test]
fn rdkafka_63_no_message_arrives_after_unsubscribe() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 9, 1);
    let consumer = member::<Recorder>(&cluster, "t", &[]);
    assert_eq!(next_offset(&consumer), 0);
    consumer.unsubscribe();
    assert_eventually(|| {
        assert!(consumer.poll(Duration::ZERO).is_none());
        consumer.assignment().unwrap().count() == 0
    });
    consumer.subscribe(&["t"]).unwrap();
    assert_eq!(next_offset(&consumer), 1);
}

#[test]
fn rdkafka_61_transaction_refuses_a_deleted_topics_offset() {
    use rdkafka::producer::Producer;

    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 1, 1);
    let consumer = cluster.consumer(1, &[("enable.auto.commit", "false")]);
    assert_eq!(next_offset(&consumer), 0);
    cluster.delete_topic();
    cluster.0.create_topic("t", 1, 1).unwrap();
    let producer = cluster.producer(&[("transactional.id", "tx")]);
    producer.init_transactions(LONG).unwrap();
    producer.begin_transaction().unwrap();
    let member = consumer.group_metadata().unwrap();
    let result = producer.send_offsets_to_transaction(&list(1, Offset::Offset(1)), &member, LONG);
    assert!(
        matches!(
            &result,
            Err(rdkafka::error::KafkaError::Transaction(error)) if error.txn_requires_abort()
        ),
        "{result:?}"
    );
}

/// The handler has failed at offset 5, and the program wants to return to its last commit.
#[test]
fn rdkafka_63_new_subscription_returns_to_the_last_commit() {
    for protocol in ["classic", "consumer"] {
        let cluster = TestCluster::new(1, 1);
        cluster.fill(1, 20, 1);
        let properties = [("group.protocol", protocol), ("enable.auto.commit", "false")];
        let consumer = member::<Recorder>(&cluster, "t", &properties);
        while next_offset(&consumer) < 5 {}
        consumer.commit(&list(1, Offset::Offset(5)), CommitMode::Sync).unwrap();
        for _ in 0..3 {
            consumer.unsubscribe();
            consumer.subscribe(&["t"]).unwrap();
            assert_eq!(next_offset(&consumer), 5, "{protocol}");
        }
    }
}

/// Polls a partition queue at the beginning of a revocation, as another thread could.
#[derive(Default)]
struct ReadingHook(parking_lot::Mutex<Option<PartitionQueue<Self>>>);

impl ClientContext for ReadingHook {}

impl ConsumerContext for ReadingHook {
    fn pre_rebalance(&self, _: &BaseConsumer<Self>, rebalance: &Rebalance<'_>) {
        if let Some(queue) = self.0.lock().take_if(|_| matches!(rebalance, Rebalance::Revoke(_))) {
            assert!(queue.poll(SHORT).is_none(), "the next owner would get this record too");
        }
    }
}

#[test]
fn rdkafka_20_partition_queue_stops_before_the_revoke_hook() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 100, 1);
    let consumer = Arc::new(member::<ReadingHook>(&cluster, "t", &[]));
    let queue = consumer.split_partition_queue("t", 0).unwrap();
    assert_eventually(|| consumer.poll(SHORT).is_none() && queue.poll(SHORT).is_some());
    *consumer.context().0.lock() = Some(queue);
    let other = member::<Recorder>(&cluster, "t", &[]);
    assert_eventually(|| {
        _ = (consumer.poll(SHORT), other.poll(Duration::ZERO));
        consumer.context().0.lock().is_none()
    });
}

/// Lets another thread commit in the middle of a revocation.
#[derive(Default)]
struct DelegatingHook(AtomicBool);

impl ClientContext for DelegatingHook {}

impl ConsumerContext for DelegatingHook {
    fn pre_rebalance(&self, consumer: &BaseConsumer<Self>, rebalance: &Rebalance<'_>) {
        if matches!(rebalance, Rebalance::Revoke(_)) && !self.0.swap(true, Ordering::SeqCst) {
            let commit = || consumer.commit_consumer_state(CommitMode::Sync);
            std::thread::scope(|scope| scope.spawn(commit).join()).unwrap().unwrap();
        }
    }
}

/// Milena's own consumer would refuse this commit (listener_02), but librdkafka sends it.
#[test]
fn rdkafka_20_another_thread_can_commit_while_a_hook_runs() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 3, 1);
    let consumer = member::<DelegatingHook>(&cluster, "t", &[("enable.auto.commit", "false")]);
    assert_eq!(next_offset(&consumer), 0);
    consumer.unsubscribe();
    consumer.assign(&list(1, Offset::Stored)).unwrap();
    assert_eq!(next_offset(&consumer), 1);
}

/// Without the position, the program's transaction would have no offsets, and the coordinator could
/// not refuse it.
#[test]
fn rdkafka_67_lost_partition_has_its_position_and_cannot_commit() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 3, 1);
    let properties = [("max.poll.interval.ms", "500"), ("enable.auto.commit", "false")];
    let consumer = member::<Recorder>(&cluster, "t", &properties);
    assert_eventually(|| matches!(consumer.poll(SHORT), Some(Ok(_))));
    assert_eventually(|| {
        let listed = consumer.fetch_group_list(Some("g"), LONG).unwrap();
        listed.groups().iter().all(|group| group.members().is_empty())
    });
    assert_eq!(first_offset(&consumer.position().unwrap()), Offset::Offset(1));
    assert!(consumer.commit_consumer_state(CommitMode::Sync).is_err());
}

/// The usual loop polls, handles a message and stores it. Here the member loses its partition while
/// it handles the message.
#[test]
fn rdkafka_67_message_of_a_lost_partition_is_stored_but_not_committed() {
    let cluster = TestCluster::new(1, 1);
    cluster.fill(1, 3, 1);
    let consumer = member::<Recorder>(&cluster, "t", &[("enable.auto.offset.store", "false")]);
    let message = consumer.poll(LONG).unwrap().unwrap();

    let expired = RDKafkaRespErr::RD_KAFKA_RESP_ERR_ILLEGAL_GENERATION;
    cluster.0.request_errors(RDKafkaApiKey::Heartbeat, &[expired]);
    assert_eventually(|| consumer.commit_consumer_state(CommitMode::Sync).is_err());
    assert_eq!(consumer.store_offset_from_message(&message), Ok(()));

    assert_eq!(next_offset(&consumer), 0);
    assert!(consumer.store_offset_from_message(&message).is_err(), "a poll has revoked it");
    drop(message);
    drop(consumer);
    assert_eq!(cluster.committed(), Offset::Invalid);
}

/// The session of a static member outlasts the test.
const STATIC_MEMBER: [(&str, &str); 2] =
    [("group.instance.id", "one"), ("session.timeout.ms", "200000")];

fn member_ids(cluster: &TestCluster) -> Vec<String> {
    let listed = cluster.consumer(0, &[]).fetch_group_list(Some("g"), LONG).unwrap();
    let members = listed.groups().iter().flat_map(rdkafka::groups::GroupInfo::members);
    members.map(|member| member.id().to_owned()).collect()
}

fn wait_for_partitions(consumer: &BaseConsumer<Recorder>, count: usize) {
    assert_eventually(|| {
        consumer.poll(SHORT).is_none() && consumer.assignment().unwrap().count() == count
    });
}

#[test]
fn rdkafka_69_static_member_leaves_when_it_unsubscribes() {
    for is_dropped in [false, true] {
        let cluster = TestCluster::new(1, 1);
        let consumer = member::<Recorder>(&cluster, "t", &STATIC_MEMBER);
        wait_for_partitions(&consumer, 1);
        consumer.unsubscribe();
        wait_for_partitions(&consumer, 0);
        if is_dropped {
            drop(consumer);
        }

        let successor = member::<Recorder>(&cluster, "t", &[]);
        wait_for_partitions(&successor, 1);
        assert_eq!(member_ids(&cluster).len(), 1, "dropped: {is_dropped}");
    }
}

/// Many programs unsubscribe as the last step before they exit, and must still restart without a
/// rebalance.
#[test]
fn rdkafka_69_static_member_remains_when_it_closes() {
    let cluster = TestCluster::new(1, 1);
    let consumer = member::<Recorder>(&cluster, "t", &STATIC_MEMBER);
    wait_for_partitions(&consumer, 1);
    let first = member_ids(&cluster);

    // A further subscription is no reason to leave, either.
    cluster.fill(1, 1, 1);
    consumer.subscribe(&["t"]).unwrap();
    assert_eq!(next_offset(&consumer), 0);

    consumer.unsubscribe();
    drop(consumer);
    assert_eq!(member_ids(&cluster), first);
}

/// The close follows the `unsubscribe` so soon that the member may not have left yet. That must not
/// change the result, so the test has several rounds.
#[test]
fn rdkafka_69_static_member_without_partitions_leaves_when_it_unsubscribes_and_closes() {
    let cluster = TestCluster::new(1, 1);
    let owner = member::<Recorder>(&cluster, "t", &STATIC_MEMBER);
    wait_for_partitions(&owner, 1);
    let only_owner = member_ids(&cluster);

    for _ in 0..6 {
        let properties = [("group.instance.id", "standby"), STATIC_MEMBER[1]];
        let standby = member::<Hooks>(&cluster, "t", &properties);
        assert_eventually(|| {
            assert!(owner.poll(SHORT).is_none() && standby.poll(SHORT).is_none());
            standby.context().empty_assignments.load(Ordering::SeqCst) > 0
        });

        standby.unsubscribe();
        drop(standby);
        assert_eventually(|| owner.poll(SHORT).is_none() && member_ids(&cluster) == only_owner);
    }
}

/// Records the arguments of the commit callback.
#[derive(Default)]
struct CommitResults(parking_lot::Mutex<Vec<(Result<(), KafkaError>, TopicPartitionList)>>);

impl ClientContext for CommitResults {}

impl ConsumerContext for CommitResults {
    fn commit_callback(&self, result: Result<(), KafkaError>, offsets: &TopicPartitionList) {
        self.0.lock().push((result, offsets.clone()));
    }
}

const LOST: RDKafkaErrorCode = RDKafkaErrorCode::AssignmentLost;

/// Changes the subscription, and waits for the one partition of each topic.
fn move_to(consumer: &BaseConsumer<CommitResults>, topics: &[&str]) {
    consumer.subscribe(topics).unwrap();
    assert_eventually(|| {
        consumer.poll(SHORT).is_none() && consumer.assignment().unwrap().count() == topics.len()
    });
}

fn member_of_t_and_u(protocol: (&str, &str)) -> (TestCluster, BaseConsumer<CommitResults>) {
    let cluster = TestCluster::new(1, 1);
    cluster.0.create_topic("u", 1, 1).unwrap();
    let config = cluster.config(&[protocol, ("enable.auto.commit", "false")]);
    let consumer = config.create_with_context(CommitResults::default()).unwrap();
    move_to(&consumer, &["t", "u"]);
    (cluster, consumer)
}

/// Whether the coordinator of a classic group has completed the rebalance that takes `u` away. A
/// cooperative member gives `u` up before it joins, so its own commits cannot show that. Other
/// groups have no such description, and pass.
fn has_coordinator_taken_u(consumer: &BaseConsumer<CommitResults>) -> bool {
    const ENCODED_NAME: &[u8] = b"\x00\x01u";
    let listed = consumer.fetch_group_list(Some("g"), LONG).unwrap();
    listed.groups().iter().all(|group| {
        let mut assignments = group.members().iter().filter_map(|member| member.assignment());
        let has_u = assignments
            .any(|bytes| bytes.windows(ENCODED_NAME.len()).any(|part| part == ENCODED_NAME));
        !has_u && !group.state().ends_with("Rebalance")
    })
}

fn t_and_u(offset: i64) -> TopicPartitionList {
    ["t", "u"].map(|topic| (topic.to_owned(), 0, Offset::Offset(offset))).into_iter().collect()
}

fn errors_of(list: &TopicPartitionList) -> Vec<Option<RDKafkaErrorCode>> {
    list.elements().iter().map(|element| element.error().err()?.rdkafka_error_code()).collect()
}

/// Checks that the last commit has committed `t` and refused `u`.
#[track_caller]
fn assert_only_t_is_committed(consumer: &BaseConsumer<CommitResults>, offset: i64) {
    let committed = consumer.committed_offsets(t_and_u(0), LONG).unwrap();
    let is_committed =
        |index: usize| committed.elements()[index].offset() == Offset::Offset(offset);
    assert!(is_committed(0) && !is_committed(1), "{committed:?}");
    let results = &consumer.context().0;
    assert_eventually(|| {
        consumer.poll(SHORT).is_none()
            && results.lock().last().is_some_and(|(_, list)| *list == t_and_u(offset))
    });
    let (result, list) = &results.lock().pop().unwrap();
    assert_eq!(*result, Err(KafkaError::ConsumerCommit(LOST)));
    assert_eq!(errors_of(list), [None, Some(LOST)]);
}

/// The program keeps its offsets in a map, and never removes a partition from it.
#[test]
fn rdkafka_68_revoked_partition_does_not_fail_the_others() {
    for protocol in [
        ("group.protocol", "classic"),
        ("group.protocol", "consumer"),
        ("partition.assignment.strategy", "cooperative-sticky"),
    ] {
        let (_cluster, consumer) = member_of_t_and_u(protocol);
        move_to(&consumer, &["t"]);
        let offsets = t_and_u(3);
        // After the callback, the member still has to give `u` up, and to finish the rebalance that
        // follows.
        let only_t = list(1, Offset::Offset(1));
        let only_u: TopicPartitionList =
            [("u".to_owned(), 0, Offset::Offset(1))].into_iter().collect();
        assert_eventually(|| {
            _ = consumer.poll(SHORT);
            has_coordinator_taken_u(&consumer)
                && consumer.commit(&only_u, CommitMode::Sync)
                    == Err(KafkaError::ConsumerCommit(LOST))
                && consumer.commit(&only_t, CommitMode::Sync).is_ok()
        });
        assert_eq!(
            consumer.commit(&offsets, CommitMode::Sync),
            Err(KafkaError::ConsumerCommit(LOST))
        );
        assert_only_t_is_committed(&consumer, 3);
        assert_eq!(errors_of(&offsets), [None, Some(LOST)]);
        consumer.commit(&t_and_u(5), CommitMode::Async).unwrap();
        assert_only_t_is_committed(&consumer, 5);
    }
}

#[test]
fn rdkafka_68_revoked_partition_does_not_hide_the_error_of_an_owned_one() {
    let (_cluster, consumer) = member_of_t_and_u(("group.protocol", "classic"));
    move_to(&consumer, &["u"]);
    let offsets = t_and_u(3);
    let too_large = RDKafkaErrorCode::OffsetMetadataTooLarge;
    offsets.elements()[1].set_metadata("m".repeat(5_000));
    assert_eq!(
        consumer.commit(&offsets, CommitMode::Sync),
        Err(KafkaError::ConsumerCommit(too_large))
    );
    assert_eq!(errors_of(&offsets), [Some(LOST), Some(too_large)]);
}
