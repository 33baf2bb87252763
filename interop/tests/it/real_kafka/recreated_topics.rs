//! Calls right after a topic was deleted and recreated. Kafka 3.9 names a topic without its id in
//! more requests, so the test of that version runs these cases too.

use anyhow::{Context as _, Result, ensure};
use milena::admin::{NewPartitions, NewTopic};
use milena::consumer::StartAt;
use milena::{
    Admin, Consumer, ConsumerRecords, ErrorCode, ErrorKind, GroupConsumer, Producer, Record,
    TopicPartition, TransactionalProducer,
};
use milena_protocol::messages::MetadataResponseTopic;
use tokio::time::timeout;

use super::cluster::cluster;
use crate::support::{LIMIT, create_topic, ticks, wait_for_metadata};

#[tokio::test(flavor = "multi_thread")]
async fn clients_follow_a_recreated_topic() -> Result<()> {
    let Some(kafka) = cluster().await else { return Ok(()) };
    let bootstrap = kafka.bootstrap();
    tokio::try_join!(Box::pin(run_cases(&bootstrap)), lookup_meets_a_lower_epoch(&bootstrap))?;
    Ok(())
}

/// Runs the cases that need only one broker.
pub(super) async fn run_cases(bootstrap: &str) -> Result<()> {
    tokio::try_join!(
        async { calls_find_new_partitions(bootstrap).await.context("new partitions") },
        async { start_reads_the_whole_new_topic(bootstrap).await.context("start") },
        async { idle_member_continues_at_the_commit(bootstrap).await.context("takeover") },
        async { transaction_notices_a_deleted_partition(bootstrap).await.context("transaction") },
    )?;
    Ok(())
}

async fn create(bootstrap: &str, topic: &str, partitions: i32) -> Result<()> {
    create_topic(bootstrap, NewTopic::new(topic).partitions(partitions)).await
}

async fn recreate(bootstrap: &str, topic: &str, partitions: i32) -> Result<()> {
    replace(bootstrap, topic, NewTopic::new(topic).partitions(partitions)).await
}

/// Deletes `topic`, and creates `successor`, which has the same name.
async fn replace(bootstrap: &str, topic: &str, successor: NewTopic) -> Result<()> {
    Admin::new(bootstrap)?.delete_topics([topic]).await?.one()?;
    let is_deleted = |other: &MetadataResponseTopic| other.name.as_deref() != Some(topic);
    wait_for_metadata(bootstrap, |topics| topics.iter().all(is_deleted)).await?;

    // With ZooKeeper, the name stays taken for a moment after the topic has left the metadata.
    let is_taken = |error: &anyhow::Error| {
        error.downcast_ref().and_then(milena::Error::code) == Some(ErrorCode::TOPIC_ALREADY_EXISTS)
    };
    let mut ticks = ticks();
    let created = async {
        loop {
            match create_topic(bootstrap, successor.clone()).await {
                Err(error) if is_taken(&error) => ticks.tick().await,
                result => return result,
            };
        }
    };
    timeout(LIMIT, created).await.with_context(|| format!("{topic} still exists"))?
}

/// A producer that does not bring a deleted topic back.
fn producer(bootstrap: &str) -> milena::ProducerBuilder {
    Producer::builder(bootstrap).set("allow.auto.create.topics", "false")
}

async fn write(bootstrap: &str, topic: &str, count: usize) -> Result<()> {
    let producer = producer(bootstrap).build()?;
    let records = (0..count).map(|_| Record::to(topic).partition(0).value("value"));
    producer.send_all(records).await?.all().await?;
    Ok(producer.close(LIMIT).await?)
}

fn offsets_of(records: Option<ConsumerRecords>) -> Result<Vec<i64>> {
    records.context("the consumer is closed")?.iter().map(|record| Ok(record?.offset)).collect()
}

async fn calls_find_new_partitions(bootstrap: &str) -> Result<()> {
    let topic = "recreated-wider";
    create(bootstrap, topic, 1).await?;
    let producer = producer(bootstrap).build()?;
    let consumer = Consumer::builder(bootstrap).build()?;
    producer.send_and_wait(Record::to(topic).value("old")).await?;
    ensure!(consumer.partitions_for(topic).await?.len() == 1);

    recreate(bootstrap, topic, 4).await?;
    let send = producer.send_and_wait(Record::to(topic).partition(3).value("new"));
    let (written, partitions) = tokio::try_join!(send, consumer.partitions_for(topic))?;
    ensure!(written.offset == Some(0) && partitions.len() == 4, "{written:?}, {partitions:?}");

    // Some brokers do not know the partition yet when this call returns.
    Admin::new(bootstrap)?.create_partitions([NewPartitions::new(topic, 5)]).await?.one()?;
    let refused = producer.send_and_wait(Record::to(topic).partition(5).value("none")).await;
    ensure!(refused.is_err_and(|error| error.kind() == ErrorKind::UnknownPartition));
    producer.send_and_wait(Record::to(topic).partition(4).value("added")).await?;
    Ok(())
}

async fn start_reads_the_whole_new_topic(bootstrap: &str) -> Result<()> {
    let topic = "recreated-start";
    let partition = TopicPartition::new(topic, 0);
    create(bootstrap, topic, 1).await?;
    write(bootstrap, topic, 3).await?;
    let builder = Consumer::builder(bootstrap).group(topic).set("enable.auto.commit", "false");
    let mut consumer = builder.set("fetch.max.wait.ms", "1").build()?;
    consumer.assign([(partition.clone(), StartAt::Beginning)])?;
    timeout(LIMIT, consumer.poll()).await??;
    consumer.control().pause(&partition)?;

    recreate(bootstrap, topic, 1).await?;
    write(bootstrap, topic, 10).await?;
    consumer.control().seek(&partition, StartAt::Beginning)?;
    consumer.control().resume(&partition)?;
    let offsets = offsets_of(timeout(LIMIT, consumer.poll()).await??)?;
    ensure!(offsets.first() == Some(&0), "{offsets:?}");
    Ok(consumer.close(LIMIT).await?)
}

async fn idle_member_continues_at_the_commit(bootstrap: &str) -> Result<()> {
    let topic = "recreated-takeover";
    create(bootstrap, topic, 1).await?;
    write(bootstrap, topic, 1).await?;
    let join = async || {
        let builder = Consumer::builder(bootstrap).group(topic).set("enable.auto.commit", "false");
        let builder = builder.set("heartbeat.interval.ms", "200").set("fetch.max.wait.ms", "50");
        let mut member = builder.set("auto.offset.reset", "earliest").build()?;

        // A new connection causes a refresh, so let the member open all of its connections now.
        member.assign([(TopicPartition::new(topic, 0), StartAt::Committed)])?;
        timeout(LIMIT, member.poll()).await??;
        member.unsubscribe().await?;

        member.subscribe([topic])?;
        member.metadata().refresh().await?;
        anyhow::Ok(member)
    };
    let mut members = [join().await?, join().await?];
    timeout(LIMIT, wait_until_both_have_joined(&mut members)).await??;

    recreate(bootstrap, topic, 1).await?;
    write(bootstrap, topic, 10).await?;
    timeout(LIMIT, commit_as_first_member(&mut members, 10)).await??;
    let [active, mut idle] = members;
    active.close(LIMIT).await?;

    write(bootstrap, topic, 5).await?;
    let offsets = offsets_of(timeout(LIMIT, idle.poll()).await??)?;
    ensure!(offsets.first() == Some(&10), "{offsets:?}");
    Ok(idle.close(LIMIT).await?)
}

/// Polls both members for a moment. Returns the index of the one that has got records, with their
/// offsets.
async fn poll_both(members: &mut [GroupConsumer; 2]) -> Result<Option<(usize, Vec<i64>)>> {
    let [first, second] = members;
    let polled = async {
        tokio::select! {
            records = first.poll() => (0, records),
            records = second.poll() => (1, records),
        }
    };
    match timeout(std::time::Duration::from_millis(100), polled).await {
        Ok((index, records)) => Ok(Some((index, offsets_of(records?)?))),
        Err(_) => Ok(None),
    }
}

async fn wait_until_both_have_joined(members: &mut [GroupConsumer; 2]) -> Result<()> {
    loop {
        poll_both(members).await?;
        let [first, second] = members.each_ref().map(|member| member.control().group_metadata());
        if first.generation > 0 && first.generation == second.generation {
            return Ok(());
        }
    }
}

/// Polls until a member has committed `end`, and puts that member first.
async fn commit_as_first_member(members: &mut [GroupConsumer; 2], end: i64) -> Result<()> {
    loop {
        let Some((index, offsets)) = poll_both(members).await? else { continue };
        if offsets.last() != Some(&(end - 1)) {
            continue;
        }

        // If the deletion has caused a rebalance, the commit can fail. The records then come again.
        if members[index].commit().await.is_ok() {
            members.swap(0, index);
            return Ok(());
        }
        members[index].control().rewind()?;
    }
}

async fn transaction_notices_a_deleted_partition(bootstrap: &str) -> Result<()> {
    let topic = "recreated-narrower";
    create(bootstrap, topic, 2).await?;
    let mut producer = producer(bootstrap).transactional(topic).build().await?;
    let commit_to = async |producer: &mut TransactionalProducer, partition| {
        let mut transaction = producer.begin().await?;
        transaction.send(Record::to(topic).partition(partition).value("value")).await?;
        transaction.commit().await
    };
    commit_to(&mut producer, 1).await?;

    recreate(bootstrap, topic, 1).await?;
    let error = commit_to(&mut producer, 1).await.err().context("the transaction has committed")?;
    ensure!(matches!(error.kind(), ErrorKind::Aborted | ErrorKind::UnknownPartition), "{error}");
    commit_to(&mut producer, 0).await?;
    Ok(producer.close(LIMIT).await?)
}

async fn lookup_meets_a_lower_epoch(bootstrap: &str) -> Result<()> {
    let topic = "recreated-epoch";
    let partition = TopicPartition::new(topic, 0);
    let on_broker = |broker| NewTopic::new(topic).assignments(vec![vec![broker]]);
    create_topic(bootstrap, on_broker(1)).await?;
    let admin = Admin::new(bootstrap)?;
    admin.alter_partition_reassignments([(partition.clone(), Some(vec![2]))]).await?.one()?;
    let has_moved = |other: &MetadataResponseTopic| {
        other.name.as_deref() == Some(topic) && other.partitions[0].leader_id == 2
    };
    wait_for_metadata(bootstrap, |topics| topics.iter().any(has_moved)).await?;

    let consumer = Consumer::builder(bootstrap).build()?;
    let end = || consumer.offsets_for([(partition.clone(), StartAt::End)]);
    end().await?;
    consumer.metadata().refresh().await?;

    // The new topic has the same leader, so only its epoch shows the change.
    replace(bootstrap, topic, on_broker(2)).await?;
    write(bootstrap, topic, 2).await?;
    ensure!(end().await?[&partition] == 2);
    Ok(())
}
