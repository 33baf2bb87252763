//! The calls of a client right after a healthy cluster was changed on purpose.
//!
//! Each test is one known case. The world `changed-cluster` of the simulation generates whole
//! sequences of such changes and calls.

use std::sync::Arc;
use std::time::Duration;

use milena::admin::{AclBinding, AclOperation, NewPartitions, ResetTarget, ResourcePattern};
use milena::consumer::StartAt;
use milena::{
    Admin, Consumer, ConsumerRecords, ErrorKind, GroupConsumer, Producer, Record, ShareConsumer,
    TopicPartition,
};
use milena_broker::protocol::ApiKey;
use milena_broker::{EmbeddedCluster, Intercept, InterceptAction, NewRecord};
use milena_protocol::messages::{ApiVersionsRequest, ListOffsetsRequest};
use tokio::sync::Notify;
use tokio::time::{interval, timeout};

type TestResult<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// Far less than metadata.max.age.ms, which would hide a missing refresh.
const LIMIT: Duration = Duration::from_secs(60);
const LATENCY: Duration = Duration::from_millis(20);
const TOPIC: &str = "orders";

/// A cluster with an authorizer, whose topic has one partition.
struct Fixture {
    cluster: EmbeddedCluster,
    admin: Admin,
}

impl Fixture {
    async fn start(brokers: i16) -> TestResult<Self> {
        let cluster = EmbeddedCluster::builder().brokers(brokers.into()).configure(|config| {
            config.auto_create_topics = false;
            config.authorizer.enabled = true;
            config.authorizer.allow_everyone_if_no_acl_found = true;
        });
        let cluster = cluster.start().await?;
        cluster.create_topic(TOPIC, 1, brokers).await?;
        let admin = Admin::new(cluster.bootstrap())?;
        Ok(Self { cluster, admin })
    }

    /// A client needs several responses to believe a recreation, so the backoff is short.
    fn properties(&self) -> Vec<(&'static str, String)> {
        vec![("bootstrap.servers", self.cluster.bootstrap()), ("retry.backoff.ms", "10".into())]
    }

    fn producer(&self) -> TestResult<Producer> {
        Ok(Producer::from_properties(self.properties()).build()?)
    }

    fn consumer(&self) -> TestResult<Consumer> {
        Ok(Consumer::from_properties(self.properties()).build()?)
    }

    fn member(&self, reset: &str) -> TestResult<GroupConsumer> {
        let builder = Consumer::from_properties(self.properties()).group("billing");
        // A commit that meets a recreation would make the consumer refresh its metadata.
        let builder = builder.set("enable.auto.commit", "false").set("auto.offset.reset", reset);
        Ok(builder.set("group.protocol", "consumer").build()?)
    }

    async fn write(&self, count: usize) -> TestResult {
        self.cluster.produce(TOPIC, 0, &vec![NewRecord::new("key", "value"); count]).await?;
        Ok(())
    }

    async fn grow(&self, total: i32) -> TestResult {
        Ok(self.admin.create_partitions([NewPartitions::new(TOPIC, total)]).await?.one()?)
    }

    async fn recreate(&self, partitions: i32) -> TestResult {
        self.cluster.delete_topic(TOPIC).await?;
        Ok(self.cluster.create_topic(TOPIC, partitions, 1).await?)
    }

    async fn set_denied(&self, is_denied: bool) -> TestResult {
        let acl = AclBinding::deny("User:*", AclOperation::All, ResourcePattern::topic(TOPIC));
        if is_denied {
            self.admin.create_acls([acl]).await?.one()?;
        } else {
            self.admin.delete_acls([acl]).await?.one()?;
        }
        Ok(())
    }

    /// Makes `call` while the response to `lookup` is on its way.
    async fn beside<T>(
        &self,
        lookup: impl Future,
        call: impl Future<Output = milena::Result<T>>,
    ) -> TestResult<T> {
        let _latency = self.cluster.delay(self.cluster.broker_ids()[0], LATENCY)?;
        let _still_waiting = timeout(LATENCY / 2, lookup).await;
        Ok(timeout(LIMIT, call).await??)
    }
}

fn first_partition() -> TopicPartition {
    TopicPartition::new(TOPIC, 0)
}

fn record_to(partition: i32) -> Record<'static> {
    Record::to(TOPIC).partition(partition).value("value")
}

async fn first_offset(
    poll: impl Future<Output = milena::Result<Option<ConsumerRecords>>>,
) -> TestResult<i64> {
    let records = timeout(LIMIT, poll).await??.ok_or("the consumer is closed")?;
    Ok(records.iter().next().ok_or("a poll without records")??.offset)
}

fn kind_of<T>(result: milena::Result<T>) -> Option<ErrorKind> {
    result.err().map(|error| error.kind())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_74_send_finds_a_partition_of_the_recreated_topic() -> TestResult {
    let fixture = Fixture::start(3).await?;
    let producer = fixture.producer()?;
    producer.send_and_wait(record_to(0)).await?;

    fixture.recreate(4).await?;
    assert_eq!(producer.send_and_wait(record_to(3)).await?.offset, Some(0));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_74_send_finds_an_added_partition_beside_another_lookup() -> TestResult {
    let fixture = Fixture::start(1).await?;
    let producer = fixture.producer()?;
    producer.send_and_wait(record_to(0)).await?;

    fixture.grow(2).await?;
    let send = producer.send_and_wait(record_to(1));
    assert_eq!(fixture.beside(producer.partitions_for("other"), send).await?.partition, 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_74_calls_succeed_beside_another_lookup_once_the_acl_is_granted() -> TestResult {
    let fixture = Fixture::start(1).await?;
    let producer = fixture.producer()?;
    let [describer, seeker] = [fixture.consumer()?, fixture.consumer()?];
    let end = || [(first_partition(), StartAt::End)];

    fixture.set_denied(true).await?;
    let refusals = [
        kind_of(producer.send(record_to(0)).await),
        kind_of(describer.partitions_for(TOPIC).await),
        kind_of(seeker.offsets_for(end()).await),
    ];
    assert_eq!(refusals, [Some(ErrorKind::NotAuthorized); 3]);

    fixture.set_denied(false).await?;
    let send = producer.send_and_wait(record_to(0));
    fixture.beside(producer.partitions_for("other"), send).await?;
    fixture.beside(describer.partitions_for("other"), describer.partitions_for(TOPIC)).await?;
    let ends = fixture.beside(seeker.partitions_for("other"), seeker.offsets_for(end())).await?;
    assert_eq!(ends[&first_partition()], 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_74_first_poll_succeeds_once_the_acl_is_granted() -> TestResult {
    let fixture = Fixture::start(1).await?;
    fixture.write(1).await?;
    let mut member = fixture.member("earliest")?;
    let mut standalone = fixture.consumer()?;

    fixture.set_denied(true).await?;
    assert_eq!(kind_of(member.partitions_for(TOPIC).await), Some(ErrorKind::NotAuthorized));
    assert_eq!(kind_of(standalone.partitions_for(TOPIC).await), Some(ErrorKind::NotAuthorized));

    fixture.set_denied(false).await?;
    member.subscribe([TOPIC])?;
    assert_eq!(first_offset(member.poll()).await?, 0);

    let _latency = fixture.cluster.delay(fixture.cluster.broker_ids()[0], LATENCY)?;
    let _still_waiting = timeout(LATENCY / 2, standalone.partitions_for("other")).await;
    standalone.assign([(first_partition(), StartAt::Beginning)])?;
    assert_eq!(first_offset(standalone.poll()).await?, 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_74_new_subscription_does_not_return_the_refusal_of_an_earlier_one() -> TestResult
{
    let fixture = Fixture::start(1).await?;
    fixture.write(1).await?;
    fixture.set_denied(true).await?;

    // The first refresh may end before the driver has seen the subscription.
    let mut member = fixture.member("earliest")?;
    member.subscribe([TOPIC])?;
    for _ in 0..3 {
        member.metadata().refresh().await?;
    }

    fixture.set_denied(false).await?;
    member.subscribe([TOPIC])?;
    assert_eq!(first_offset(member.poll()).await?, 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_76_refresh_returns_the_present_state_beside_another_lookup() -> TestResult {
    let fixture = Fixture::start(3).await?;
    let producer = fixture.producer()?;
    producer.partitions_for(TOPIC).await?;
    let count_after_refresh = async || {
        let view = producer.metadata().refresh().await?;
        Ok(view.cluster.topic(TOPIC).map(|topic| topic.partitions.len()))
    };

    fixture.recreate(3).await?;
    let count = fixture.beside(producer.partitions_for("other"), count_after_refresh()).await?;
    assert_eq!(count, Some(3));

    producer.close(LIMIT).await?;
    assert_eq!(kind_of(producer.metadata().refresh().await), Some(ErrorKind::Closed));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_76_consumer_asks_anew_for_a_topic_that_it_does_not_read() -> TestResult {
    let fixture = Fixture::start(1).await?;
    let consumer = fixture.consumer()?;
    assert_eq!(consumer.partitions_for(TOPIC).await?.len(), 1);

    fixture.grow(2).await?;
    assert_eq!(consumer.partitions_for(TOPIC).await?.len(), 2);

    fixture.cluster.delete_topic(TOPIC).await?;
    assert_eq!(kind_of(consumer.partitions_for(TOPIC).await), Some(ErrorKind::UnknownTopic));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_76_producer_never_returns_an_empty_list_of_partitions() -> TestResult {
    let fixture = Fixture::start(1).await?;
    let producer = Producer::from_properties(fixture.properties()).set("max.block.ms", "0");
    let producer = producer.set("metadata.max.age.ms", "1").build()?;

    for _ in 0..10 {
        let mut ticks = interval(Duration::from_millis(5));
        while producer.partitions_for(TOPIC).await.is_err() {
            ticks.tick().await;
        }

        let asker = producer.clone();
        let asking = tokio::spawn(async move {
            loop {
                match asker.partitions_for(TOPIC).await {
                    Ok(partitions) if !partitions.is_empty() => {}
                    other => return other,
                }
            }
        });
        fixture.cluster.delete_topic(TOPIC).await?;
        assert_eq!(kind_of(asking.await?), Some(ErrorKind::UnknownTopic));
        fixture.cluster.create_topic(TOPIC, 1, 1).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumer_100_seek_to_the_beginning_reads_the_whole_recreated_topic() -> TestResult {
    let fixture = Fixture::start(1).await?;
    fixture.write(3).await?;
    let mut consumer = fixture.member("latest")?;
    consumer.assign([(first_partition(), StartAt::Beginning)])?;
    first_offset(consumer.poll()).await?;
    consumer.assign([])?;

    // The record ends the last fetch, which would otherwise notice the deletion.
    consumer.offsets_for([(first_partition(), StartAt::End)]).await?;
    fixture.write(1).await?;

    fixture.recreate(1).await?;
    fixture.write(10).await?;
    consumer.assign([(first_partition(), StartAt::Beginning)])?;
    assert_eq!(first_offset(consumer.poll()).await?, 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumer_102_lookup_succeeds_in_a_recreated_topic_with_a_lower_epoch() -> TestResult {
    let fixture = Fixture::start(1).await?;
    let broker = fixture.cluster.broker_ids()[0];
    fixture.cluster.stop(broker).await?;
    fixture.cluster.restart(broker).await?;
    fixture.write(1).await?;

    let consumer = fixture.consumer()?;
    let end = || [(first_partition(), StartAt::End)];
    consumer.offsets_for(end()).await?;
    let view = consumer.metadata().refresh().await?;
    assert!(view.cluster.partition(TOPIC, 0).is_some_and(|known| known.leader_epoch > Some(0)));

    fixture.recreate(1).await?;
    fixture.write(2).await?;
    assert_eq!(consumer.offsets_for(end()).await?[&first_partition()], 2);
    Ok(())
}

/// A record is written as soon as the broker has answered the first ListOffsets.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumer_101_time_without_a_record_skips_none_that_arrives_meanwhile() -> TestResult {
    for is_reset_of_group in [false, true] {
        let fixture = Fixture::start(1).await?;
        let answered = Arc::new(Notify::new());
        let notify = Arc::clone(&answered);
        let action = InterceptAction::change::<ListOffsetsRequest>(move |_| notify.notify_one());
        let _observer = fixture.cluster.intercept(Intercept::on(ApiKey::ListOffsets), action)?;
        let _latency = fixture.cluster.delay(fixture.cluster.broker_ids()[0], LATENCY)?;

        let lookup = async {
            if is_reset_of_group {
                let target = ResetTarget::Timestamp(1);
                let plan = fixture.admin.plan_offset_reset("billing", [first_partition()], target);
                return TestResult::Ok(plan.await?.changes[0].new);
            }
            let start = [(first_partition(), StartAt::Timestamp(1))];
            Ok(fixture.consumer()?.offsets_for(start).await?[&first_partition()])
        };
        let write = async {
            answered.notified().await;
            fixture.write(1).await
        };
        assert_eq!(tokio::try_join!(lookup, write)?.0, 0, "reset of a group: {is_reset_of_group}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_77_name_that_cannot_be_encoded_fails_only_its_call() -> TestResult {
    let fixture = Fixture::start(1).await?;
    let name = "x".repeat(32_768);
    let partition = || TopicPartition::new(&name, 0);
    let producer = fixture.producer()?;
    let mut consumer = fixture.consumer()?;
    let mut member = fixture.member("earliest")?;
    let mut worker = ShareConsumer::from_properties(fixture.properties());
    worker = worker.set("group.id", "mailers");

    let refusals = [
        producer.send(Record::to(&name)).await.map(drop),
        producer.try_send(Record::to(&name)).map(drop),
        producer.partitions_for(&name).await.map(drop),
        consumer.partitions_for(&name).await.map(drop),
        consumer.offsets_for([(partition(), StartAt::End)]).await.map(drop),
        consumer.offsets_for_times([(partition(), 0)]).await.map(drop),
        consumer.assign([(partition(), StartAt::End)]),
        member.subscribe([TOPIC, &name]),
        member.assign([(partition(), StartAt::End)]),
        member.control().commit_offsets([(partition(), 0)]).await,
        worker.build()?.subscribe([&name]),
    ];
    for (call, refusal) in refusals.into_iter().enumerate() {
        let text = refusal.err().ok_or(format!("call {call} has succeeded"))?.to_string();
        assert!(text.contains("has 32768 bytes") && text.len() < 300, "call {call}: {text}");
    }
    assert!(fixture.admin.describe_topics([&name]).await.is_err());

    // The longest name that can be encoded is left to the broker.
    let error = producer.send(Record::to(&name[1..])).await.err().ok_or("it is queued")?;
    assert!(error.to_string().contains("is not a valid topic name"));

    for metadata in [producer.metadata(), consumer.metadata(), fixture.admin.metadata()] {
        timeout(LIMIT, metadata.refresh()).await??;
    }
    producer.send_and_wait(record_to(0)).await?;
    assert!(producer.fatal_error().is_none());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_77_fatal_error_of_a_producer_includes_that_of_its_metadata() -> TestResult {
    let fixture = Fixture::start(1).await?;
    let without_metadata = InterceptAction::change::<ApiVersionsRequest>(|response| {
        response.api_keys.retain(|api| api.api_key != ApiKey::Metadata as i16);
    });
    let _old = fixture.cluster.intercept(Intercept::on(ApiKey::ApiVersions), without_metadata)?;

    let producer = fixture.producer()?;
    assert_eq!(kind_of(producer.send(record_to(0)).await), Some(ErrorKind::Unsupported));
    assert_eq!(producer.fatal_error().map(|error| error.kind()), Some(ErrorKind::Unsupported));
    Ok(())
}
