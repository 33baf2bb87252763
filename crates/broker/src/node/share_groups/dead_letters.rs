//! Dead-letter queues (KIP-1191): copies rejected records, and records that have reached the
//! delivery limit, to a topic.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    CreatableTopicConfig, PartitionProduceData, ProduceRequest, TopicProduceData,
};
use milena_protocol::records::{
    BatchBuilder, Header, Record, RecordBatches, Seal, batch_size_upper_bound,
};
use milena_storage::AppendOrigin;
use tokio::time::timeout;

use super::persister::RetrySchedule;
use crate::network::BROKER_CLIENT_ID;
use crate::node::auto_create;
use crate::node::context::BrokerContext;
use crate::node::share_partition::{DeadLetters, SharePartition};
use crate::replica_manager::{LeaderAppend, Partition};
use crate::tasks::blocking;

const TOPIC_ENABLE: &str = "errors.deadletterqueue.group.enable";
const AUTO_CREATE: &str = "errors.deadletterqueue.auto.create.topics.enable";
const PRODUCE_VERSION: i16 = 9;
/// The largest decompressed batch whose records are copied.
const MAX_BATCH_INFLATED: usize = 64 * 1024 * 1024;

/// Copies records to the group's dead-letter topic. Logs a failure.
pub(super) async fn copy_dead_letters(
    broker: &BrokerContext,
    share: &SharePartition,
    letters: &[DeadLetters],
) {
    let settings = broker.shares.settings(&share.key.group_id);
    let Some(topic) = &settings.dead_letter_topic else { return };

    let queue = DeadLetterQueue { broker, share, topic };
    if let Err(reason) = queue.copy(letters, settings.copies_dead_records).await {
        let offsets: Vec<_> = letters.iter().map(|letters| &letters.offsets).collect();
        let group_id = &share.key.group_id;
        let partition = share.log.name();
        tracing::error!(
            group_id,
            %partition,
            ?offsets,
            "cannot copy records to the dead-letter topic {topic}: {reason}"
        );
    }
}

struct DeadLetterQueue<'a> {
    broker: &'a BrokerContext,
    share: &'a SharePartition,
    topic: &'a str,
}

impl DeadLetterQueue<'_> {
    async fn copy(&self, letters: &[DeadLetters], with_content: bool) -> Result<(), String> {
        let Self { broker, share, topic } = *self;
        self.check_topic().await?;

        let max_bytes = broker
            .configs
            .load()
            .log_config(&broker.config.log, broker.config.node_id, topic)
            .max_message_bytes;
        let max_bytes = usize::try_from(max_bytes).unwrap_or(0);

        let now_ms = broker.clock.now_ms();
        let mut batch = BatchBuilder::new(Vec::new());
        let mut originals = VecDeque::new();

        for DeadLetters { offsets, delivery_count, is_rejected } in letters {
            let message = if *is_rejected {
                "Offset rejected by client."
            } else {
                "Offset delivery count exceeded the threshold."
            };
            let partition = share.key.partition.to_string();
            let delivery_count = delivery_count.to_string();

            for offset in offsets.clone() {
                let original = if with_content {
                    find_record(&share.log, offset, &mut originals).await
                } else {
                    None
                };

                let offset = offset.to_string();
                let headers = [
                    Header::new("__dlq.errors.topic", share.log.name().topic.as_bytes()),
                    Header::new("__dlq.errors.partition", &partition),
                    Header::new("__dlq.errors.offset", &offset),
                    Header::new("__dlq.errors.group", &share.key.group_id),
                    Header::new("__dlq.errors.delivery.count", &delivery_count),
                    Header::new("__dlq.errors.message", message),
                ];

                // A record that is gone, or too large for the topic, is still reported by the
                // headers.
                let content = original
                    .as_ref()
                    .map(|record| (record.key.as_deref(), record.value.as_deref()));
                let content = content.filter(|(key, value)| {
                    batch_size_upper_bound(*key, *value, &headers) <= max_bytes
                });
                if with_content && content.is_none() {
                    tracing::warn!(
                        partition = %share.log.name(),
                        offset,
                        "the dead letter in {topic} has only headers: the record is deleted or \
                         too large"
                    );
                }

                let (key, value) = content.unwrap_or_default();
                let is_full = !batch.is_empty()
                    && batch.len() + batch.record_size(now_ms, key, value, &headers) > max_bytes;
                if is_full {
                    self.send(std::mem::replace(&mut batch, BatchBuilder::new(Vec::new()))).await?;
                }
                batch.append(now_ms, key, value, &headers);
            }
        }

        self.send(batch).await
    }

    /// Checks that the topic is meant for dead letters, because the broker writes to it without an
    /// ACL. Creates it if that is allowed.
    async fn check_topic(&self) -> Result<(), String> {
        let Self { broker, topic, .. } = *self;
        let setting = |name| {
            broker
                .configs
                .broker_value(name)
                .or_else(|| broker.config.get(name))
                .unwrap_or_default()
        };

        let prefix: String = setting("errors.deadletterqueue.topic.name.prefix");
        if !topic.starts_with(&prefix) {
            return Err(format!("its name must start with `{prefix}`"));
        }

        let exists = broker.configs.load().cluster.topics.contains_key(topic);
        if !exists && setting(AUTO_CREATE).eq_ignore_ascii_case("true") {
            let mut wanted = auto_create::creatable_topic(broker, topic);
            wanted.configs.push(CreatableTopicConfig {
                name: TOPIC_ENABLE.to_owned(),
                value: Some(true.to_string()),
            });
            auto_create::create_with(broker, vec![wanted]).await;
        }

        match broker.configs.load().topic_settings(topic).get(TOPIC_ENABLE) {
            Some(value) if value.trim().eq_ignore_ascii_case("true") => Ok(()),
            _ => Err(format!("it must exist and have {TOPIC_ENABLE}=true")),
        }
    }

    /// Writes a batch to the dead-letter topic. Retries for as long as the topic is unavailable,
    /// because the group never delivers these records again, so they would be lost.
    async fn send(&self, batch: BatchBuilder) -> Result<(), String> {
        let Self { broker, share, topic } = *self;
        let records = Bytes::from(batch.seal(Seal::default()));
        let mut retries = RetrySchedule::new();

        while let Err(error) = self.produce(records.clone()).await {
            if !error.is_retriable() {
                return Err(error.to_string());
            }
            if retries.wait().await {
                continue;
            }

            // A whole round of retries has failed. Before the next one, check that the copy is
            // still this broker's job and still wanted.
            share
                .check()
                .map_err(|code| format!("{code}: the next leader of the partition copies them"))?;
            let is_still_used =
                broker.shares.settings(&share.key.group_id).dead_letter_topic.as_deref()
                    == Some(topic);
            if !is_still_used {
                return Err(format!("{error}, and the group no longer uses this topic"));
            }

            self.check_topic().await?;
            tracing::warn!(
                share_partition = %share.key,
                %error,
                "the dead-letter topic {topic} is unavailable: trying again"
            );
            retries = RetrySchedule::new();
        }
        Ok(())
    }

    /// Appends a batch with acks=all.
    async fn produce(&self, records: Bytes) -> Result<(), ErrorCode> {
        let Self { broker, share, topic } = *self;
        let snapshot = broker.metadata_cache.snapshot();
        let wait = broker.shares.config.write_timeout;
        let partitions =
            snapshot.topic(topic).and_then(|topic| i32::try_from(topic.partitions().len()).ok());
        // All dead letters of one source partition go to the same partition.
        let index = share.key.partition % partitions.unwrap_or(0).max(1);
        let leader = snapshot.leader(topic, index).ok_or(ErrorCode::LEADER_NOT_AVAILABLE)?;

        if leader.id == broker.config.node_id {
            return timeout(wait, self.append_here(index, records))
                .await
                .unwrap_or(Err(ErrorCode::REQUEST_TIMED_OUT));
        }

        let partition_data = vec![PartitionProduceData { index, records: Some(records) }];
        let request = ProduceRequest {
            transactional_id: None,
            acks: -1,
            timeout_ms: i32::try_from(wait.as_millis()).unwrap_or(i32::MAX),
            topic_data: vec![TopicProduceData {
                name: topic.to_owned(),
                partition_data,
                ..Default::default()
            }],
        };

        let response =
            broker.share_channels.call(leader, BROKER_CLIENT_ID, PRODUCE_VERSION, &request).await;
        let code = response.ok().and_then(|response| {
            Some(response.responses.first()?.partition_responses.first()?.error_code)
        });
        match code.unwrap_or(ErrorCode::NETWORK_EXCEPTION) {
            ErrorCode::NONE => Ok(()),
            error => Err(error),
        }
    }

    async fn append_here(&self, index: i32, records: Bytes) -> Result<(), ErrorCode> {
        let log = self.broker.replica_manager.partition(self.topic, index)?;
        let origin = AppendOrigin::Client;
        let now_ms = self.broker.clock.now_ms();
        let now = self.broker.replica_manager.now();
        let append = LeaderAppend {
            records,
            origin,
            check: None,
            led_since: None,
            acks_all: true,
            now_ms,
            now,
        };

        let appended = log.append(append).await.map_err(|rejection| rejection.code)?;
        log.wait_for_replication(&appended).await
    }
}

/// Returns the record at `offset`, if it can be read. `rest` keeps the later records of its batch
/// for the next call.
async fn find_record(
    log: &Arc<Partition>,
    offset: i64,
    rest: &mut VecDeque<Record>,
) -> Option<Record> {
    if rest.back().is_none_or(|last| last.offset < offset) {
        let log = Arc::clone(log);
        let read = blocking(move || {
            // Read only the batch that contains the offset.
            let max_bytes = 0;
            let min_one_message = true;
            let data = log.reader().read(offset, max_bytes, offset + 1, min_one_message).ok()?;
            let batch = RecordBatches::new(data.records).next()?.ok()?;
            Some(batch.records(MAX_BATCH_INFLATED).ok()?.map_while(Result::ok).collect())
        });
        *rest = read.await.ok()??;
    }

    rest.drain(..rest.partition_point(|record| record.offset < offset));
    rest.pop_front_if(|record| record.offset == offset)
}
