//! The futures of the public API can be passed to `tokio::spawn`, with the arguments that a program
//! has at hand.
//!
//! The compiler is the test, so no function here is ever called. A future that is `Send` for an
//! array can still fail for an iterator with a closure, with "implementation of `FnOnce` is not
//! general enough". So each method that takes an iterator also gets such an argument.
#![allow(dead_code, unused_must_use, reason = "the functions only have to compile")]

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use milena::admin::{
    AclBinding, AclFilter, ConfigAlteration, ConfigResource, ElectionType, FeatureUpdate,
    NewPartitions, NewTopic, OffsetSpec, QuotaAlteration, RaftVoterEndpoint, ResetTarget,
    ScramAlteration, ScramMechanism, TopicPartitionReplica, TransactionFilter,
};
use milena::consumer::{GroupControl, GroupMembershipOperation, OffsetAndMetadata, StartAt};
use milena::doctor::Doctor;
use milena::metadata::{MetadataWatch, Uuid};
use milena::producer::{Serializer, TransactSession, TypedProducer};
use milena::record::{Header, RecordBuf};
use milena::{
    Admin, ClientConfig, Consumer, ConsumerRecord, GroupConsumer, Producer, Record, Result,
    ShareConsumer, TopicPartition, TransactionalProducer,
};

const TIMEOUT: Duration = Duration::from_secs(10);

fn spawn(task: impl Future<Output = Result<()>> + Send + 'static) {
    tokio::spawn(task);
}

fn producer(producer: Producer, topic: String, lines: Vec<String>) {
    spawn(async move {
        for line in lines.iter().filter(|line| !line.is_empty()) {
            let headers = [Header::new("line", line)];
            producer
                .send(Record::to(&topic).key(line).value(line).headers(&headers))
                .await?
                .await?;
            producer
                .send_and_wait(Record::to(&topic).key(line).value(line).headers(&headers))
                .await?;
        }
        producer.partitions_for(&topic).await?;
        producer.flush().await?;
        producer.close(TIMEOUT).await
    });
}

fn send_all_as_documented(producer: Producer, lines: Vec<String>) {
    spawn(async move {
        producer
            .send_all(lines.iter().map(|line| Record::to("lines").value(line)))
            .await?
            .all()
            .await
    });
}

fn send_all(
    producer: Producer,
    files: HashMap<String, String>,
    owned: Vec<RecordBuf>,
    consumed: Vec<ConsumerRecord>,
) {
    spawn(async move {
        producer.send_all([Record::to("lines")]).await?;
        producer.send_all(vec![Record::to("lines")]).await?;
        producer.send_all(owned.iter().map(RecordBuf::as_record)).await?;
        producer.send_all(consumed.iter().map(Record::from)).await?;
        producer
            .send_all(
                consumed
                    .iter()
                    .filter(|record| record.key.is_some())
                    .map(|record| Record::from(record).topic("copy")),
            )
            .await?;

        let lines = files.iter().flat_map(|(name, text)| {
            text.lines().map(move |line| Record::to("lines").key(name).value(line))
        });
        let mut deliveries = producer.send_all(lines).await?;
        deliveries.next().await;
        deliveries.all().await
    });
}

fn typed_producer<S: Serializer<str> + 'static>(
    producer: TypedProducer<S, S>,
    serializer: S,
    line: String,
) {
    spawn(async move {
        producer.send(Record::to("lines"), line.as_str()).await?.await?;
        producer.send_and_wait(Record::to("lines"), line.as_str()).await?;
        producer.send_with_key(Record::to("lines"), "key", line.as_str()).await?;
        producer.send_tombstone(Record::to("lines"), line.as_str()).await?;
        serializer
            .serialize_record(Record::to("lines"), milena::record::Part::Value, &line)
            .await?;
        Ok(())
    });
}

fn transactions(properties: HashMap<String, String>, consumer: GroupConsumer, topic: String) {
    spawn(async move {
        let properties = properties.iter().map(|(key, value)| (key.trim(), value.trim()));
        let mut producer = TransactionalProducer::from_properties(properties).build().await?;
        producer.partitions_for(&topic).await?;

        let mut transaction = producer.begin().await?;
        transaction.send(Record::to(&topic)).await?;
        transaction.send_with_delivery(Record::to(&topic)).await?.await?;
        transaction.send_offsets(&consumer).await?;
        let prepared = transaction.prepare().await?;
        transaction.commit().await?;
        transaction.abort().await?;
        drop(transaction);

        producer.complete(Some(prepared)).await?;
        producer.close(TIMEOUT).await
    });
}

fn transact_session(mut session: TransactSession) {
    spawn(async move {
        while let Some(mut batch) = session.next().await? {
            for record in batch.records() {
                batch.send(Record::from(&record?).topic("copy")).await?;
            }
            batch.commit().await?;
        }
        session.close(TIMEOUT).await
    });
}

/// Both kinds of consumers have these methods.
macro_rules! look_up_offsets {
    ($consumer:ident, $topics:ident) => {
        let infos = $consumer.partitions_for(&$topics[0]).await?;
        let partitions = infos.iter().map(|info| TopicPartition::new(&info.topic, info.partition));
        let ends =
            $consumer.offsets_for(partitions.map(|partition| (partition, StartAt::End))).await?;

        $consumer.offsets_for([(TopicPartition::new("orders", 0), StartAt::End)]).await?;
        $consumer
            .offsets_for(ends.keys().cloned().map(|partition| (partition, StartAt::Beginning)))
            .await?;
        let names = $topics.iter().map(|topic| topic.trim()).filter(|topic| !topic.is_empty());
        $consumer
            .offsets_for(names.map(|topic| (TopicPartition::new(topic, 0), StartAt::End)))
            .await?;

        $consumer.offsets_for_times(ends).await?;
        let times = $topics
            .iter()
            .flat_map(|topic| (0..3).map(move |id| (TopicPartition::new(topic, id), 0)));
        $consumer.offsets_for_times(times).await?;
    };
}

fn consumer(mut consumer: Consumer, producer: Producer, topics: Vec<String>) {
    spawn(async move {
        look_up_offsets!(consumer, topics);
        consumer
            .assign(topics.iter().map(|topic| (TopicPartition::new(topic, 0), StartAt::End)))?;
        while let Some(records) = consumer.poll().await? {
            for record in &records {
                producer.send(Record::from(&record?)).await?;
            }
        }
        consumer.stream().next().await;
        consumer.last_record(&TopicPartition::new(&topics[0], 0)).await?;
        consumer.close().await;
        Ok(())
    });
}

fn group_consumer(mut consumer: GroupConsumer, other: GroupConsumer, topics: Vec<String>) {
    spawn(async move {
        look_up_offsets!(consumer, topics);
        consumer.subscribe(&topics)?;
        while let Some(records) = consumer.poll().await? {
            for record in &records {
                consumer.commit_record(&record?).await?;
            }
            consumer.commit().await?;
        }
        consumer.stream().next().await;
        consumer.unsubscribe().await?;
        consumer.close(TIMEOUT).await?;
        other.close_with(TIMEOUT, GroupMembershipOperation::Default).await
    });
}

fn group_control(
    control: GroupControl,
    records: Vec<ConsumerRecord>,
    offsets: BTreeMap<TopicPartition, i64>,
) {
    spawn(control.commit_async());
    spawn(async move {
        control.commit().await?;
        control.commit_record(&records[0]).await?;

        let partition_of =
            |record: &ConsumerRecord| TopicPartition::new(&record.topic, record.partition);
        control
            .commit_offsets(records.iter().map(|record| (partition_of(record), record.offset + 1)))
            .await?;
        control
            .commit_offsets(
                offsets.iter().map(|(partition, offset)| {
                    (partition.clone(), OffsetAndMetadata::from(*offset))
                }),
            )
            .await?;
        control.commit_offsets(offsets.clone()).await?;

        control.committed(control.assignment()).await?;
        control
            .committed(
                records
                    .iter()
                    .map(|record| &record.topic)
                    .map(|topic| TopicPartition::new(topic, 0)),
            )
            .await?;
        control
            .committed_with_metadata(
                offsets.keys().filter(|partition| partition.partition > 0).cloned(),
            )
            .await?;
        Ok(())
    });
}

fn partition_readers(consumer: GroupConsumer) {
    spawn(async move {
        let mut partitions = consumer.into_partitions();
        while let Some(mut reader) = partitions.next().await? {
            tokio::spawn(reader.revoked());
            tokio::spawn(reader.lost());
            spawn(async move {
                while let Some(records) = reader.poll().await? {
                    for record in &records {
                        reader.commit_record(&record?).await?;
                    }
                }
                reader.commit().await
            });
        }
        partitions.close(TIMEOUT).await
    });
}

fn share_consumer(mut consumer: ShareConsumer, producer: Producer) {
    spawn(async move {
        while let Some(records) = consumer.poll().await? {
            for record in records {
                producer.send(Record::to("copy").value(record.value_str()?)).await?;
                record.accept();
            }
            consumer.commit().await?;
            consumer.commit_per_partition().await;
        }
        consumer.close(TIMEOUT).await
    });
}

fn checks_and_metadata(cluster: ClientConfig, metadata: MetadataWatch, names: Vec<String>) {
    spawn(async move {
        cluster.check().await?;
        Doctor::new(&cluster)
            .topics(names.iter().map(|name| name.trim()))
            .groups(&names)
            .run()
            .await?;
        metadata.changed(metadata.view().version).await;
        milena::dependency(async {
            names
                .iter()
                .map(|name| name.trim())
                .try_for_each(|name| std::fs::remove_file(name.trim()))
        })
        .await;
        Err(metadata.authentication_failed().await)
    });
}

/// Every call of the admin client returns an `AdminRequest`, whose future is boxed. So only the
/// calls that take an iterator are listed.
fn admin_calls_with_names(admin: Admin, names: Vec<String>) {
    spawn(async move {
        let trimmed = || names.iter().map(|name| name.trim());
        admin.describe_topics(&names).await?;
        admin.describe_topics(["orders"]).timeout(TIMEOUT).await?;
        admin.describe_topics(names.iter().map(|name| name.trim())).await?;
        admin.delete_topics(trimmed()).await?;
        admin.create_topics(trimmed().map(NewTopic::new)).await?;
        admin.create_partitions(trimmed().map(|name| NewPartitions::new(name, 3))).await?;
        admin.describe_configs(trimmed().map(ConfigResource::topic)).await?;

        admin.describe_groups(trimmed()).await?;
        admin.describe_group_lag(trimmed()).await?;
        admin.describe_group_progress(trimmed()).await?;
        admin.list_group_offsets(trimmed()).await?;
        admin.remove_members_from_group(&names[0], trimmed()).await?;
        admin.delete_groups(trimmed()).await?;
        admin.describe_share_groups(trimmed()).await?;
        admin.list_share_group_offsets(trimmed()).await?;
        admin.delete_share_group_offsets(&names[0], trimmed()).await?;
        admin.describe_streams_groups(trimmed()).await?;

        admin.list_transactions(TransactionFilter::default().states(trimmed())).await?;
        admin.describe_transactions(trimmed()).await?;
        admin.fence_producers(trimmed()).await?;
        admin.describe_user_scram_credentials(trimmed()).await?;
        admin
            .alter_user_scram_credentials(
                trimmed().map(|user| ScramAlteration::delete(user, ScramMechanism::Sha256)),
            )
            .await?;
        admin
            .add_raft_voter(
                1,
                Uuid::ZERO,
                trimmed().map(|host| RaftVoterEndpoint::new("CONTROLLER", host, 9093)),
            )
            .await?;
        admin.close().await;
        Ok(())
    });
}

fn admin_calls_with_partitions(
    admin: Admin,
    group: String,
    topics: Vec<String>,
    target: ResetTarget,
) {
    spawn(async move {
        let partitions = || topics.iter().map(|topic| TopicPartition::new(topic, 0));
        let offsets = || partitions().map(|partition| (partition, 0));
        admin.list_offsets(partitions().map(|partition| (partition, OffsetSpec::Latest))).await?;
        admin
            .list_offsets_with_timestamps(
                partitions().map(|partition| (partition, OffsetSpec::Latest)),
            )
            .await?;
        admin.delete_records(offsets()).await?;
        admin.describe_producers(partitions()).await?;
        admin.elect_leaders(ElectionType::Preferred, partitions()).await?;
        admin
            .alter_partition_reassignments(partitions().map(|partition| (partition, None)))
            .await?;

        admin.alter_group_offsets(&group, offsets()).await?;
        admin.alter_share_group_offsets(&group, offsets()).await?;
        admin.delete_group_offsets(&group, partitions()).await?;
        admin.plan_offset_reset(&group, partitions(), target).await?.apply(&admin).await?;
        Ok(())
    });
}

struct AdminItems {
    acls: Vec<AclBinding>,
    acl_filters: Vec<AclFilter>,
    configs: Vec<ConfigAlteration>,
    quotas: Vec<QuotaAlteration>,
    features: BTreeMap<String, FeatureUpdate>,
    replicas: Vec<TopicPartitionReplica>,
    topic_ids: BTreeMap<String, Uuid>,
}

fn admin_calls_with_other_items(admin: Admin, items: AdminItems) {
    spawn(async move {
        admin.create_acls(items.acls.iter().cloned()).await?;
        admin.delete_acls(items.acl_filters.iter().cloned()).await?;
        admin.incremental_alter_configs(items.configs.iter().cloned()).await?;
        admin.alter_client_quotas(items.quotas.iter().cloned()).await?;
        admin.update_features(items.features.iter().map(|(name, update)| (name, *update))).await?;
        admin.describe_log_dirs(1..=3).await?;
        admin.describe_replica_log_dirs(items.replicas.iter().cloned()).await?;
        admin
            .alter_replica_log_dirs(
                items.replicas.iter().map(|replica| (replica.clone(), "logs".to_owned())),
            )
            .await?;
        admin.describe_topics_by_id(items.topic_ids.values().copied()).await?;
        admin.delete_topics_by_id(items.topic_ids.values().copied()).await?;
        Ok(())
    });
}
