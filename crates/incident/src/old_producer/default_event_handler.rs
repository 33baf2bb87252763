//! [`DefaultEventHandler`]: the send loop with refresh, dispatch and retries
//! (`kafka.producer.async.DefaultEventHandler`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::messages::{
    PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData,
};
use milena_protocol::records::{
    BatchBuilder, NO_PARTITION_LEADER_EPOCH, NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE, Seal,
};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use super::broker_partition_info::{BrokerPartitionInfo, OnRefresh, PartitionAndLeader};
use super::producer_pool::ProducerPool;
use super::{
    BrokerAddress, Environment, KeyedMessage, Partitioner, ProducerConfig, RequestError, SendError,
};

/// Kafka 0.8 had no idempotent producer.
const NOT_IDEMPOTENT: Seal = Seal {
    producer_id: NO_PRODUCER_ID,
    producer_epoch: NO_PRODUCER_EPOCH,
    base_sequence: NO_SEQUENCE,
    transactional: false,
    control: false,
    partition_leader_epoch: NO_PARTITION_LEADER_EPOCH,
    base_offset: 0,
};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct TopicAndPartition {
    topic: String,
    partition: i32,
}

/// The messages for each broker. `None` has the partitions without a leader.
type MessagesByBroker = BTreeMap<Option<i32>, BTreeMap<TopicAndPartition, Vec<KeyedMessage>>>;

/// Sends messages in the thread of the caller.
#[derive(Debug)]
pub(crate) struct DefaultEventHandler {
    config: Arc<ProducerConfig>,
    environment: Arc<dyn Environment>,
    partitioner: Box<dyn Partitioner>,
    rng: SmallRng,
    broker_partition_info: BrokerPartitionInfo,
    producer_pool: ProducerPool,
    correlation_id: i32,
    /// When the last regular refresh was. `None` before the first one. Refreshes for retries do not
    /// count.
    last_topic_metadata_refresh_time: Option<Duration>,
    /// Topics with messages since the last refresh.
    topic_metadata_to_refresh: BTreeSet<String>,
    /// The partition of messages without a key, until the next refresh.
    send_partition_per_topic_cache: BTreeMap<String, i32>,
}

/// The messages that failed, and the last error.
struct FailedMessages {
    messages: Vec<KeyedMessage>,
    cause: Option<SendError>,
}

impl DefaultEventHandler {
    pub(crate) fn new(
        config: ProducerConfig,
        environment: Arc<dyn Environment>,
        partitioner: Box<dyn Partitioner>,
        mut rng: SmallRng,
        on_refresh: Option<OnRefresh>,
    ) -> Self {
        let config = Arc::new(config);
        let order = SmallRng::seed_from_u64(rng.random());
        let info = BrokerPartitionInfo::new(
            Arc::clone(&config),
            Arc::clone(&environment),
            order,
            on_refresh,
        );

        Self {
            broker_partition_info: info,
            producer_pool: ProducerPool::new(Arc::clone(&config), Arc::clone(&environment)),
            config,
            environment,
            partitioner,
            rng,
            correlation_id: 0,
            last_topic_metadata_refresh_time: None,
            topic_metadata_to_refresh: BTreeSet::new(),
            send_partition_per_topic_cache: BTreeMap::new(),
        }
    }

    /// Sends messages. Repeats the failed ones until no retries are left.
    ///
    /// # Errors
    /// [`SendError::FailedToSend`].
    pub(crate) fn handle(&mut self, messages: Vec<KeyedMessage>) -> Result<(), SendError> {
        let tries = self.config.message_send_max_retries.saturating_add(1);
        let mut outstanding = FailedMessages { messages, cause: None };

        for _ in 0..tries {
            if outstanding.messages.is_empty() {
                return Ok(());
            }

            let topics = topics_of(&outstanding.messages);
            self.topic_metadata_to_refresh.extend(topics);
            if self.refresh_is_due() {
                let topics = std::mem::take(&mut self.topic_metadata_to_refresh);
                self.refresh(&topics);
                // Also after a failed refresh: the next one is due after the interval.
                self.last_topic_metadata_refresh_time = Some(self.environment.now());
            }

            outstanding = self.dispatch(outstanding.messages);
            if !outstanding.messages.is_empty() {
                self.environment.sleep(self.config.retry_backoff);
                // Also after the last attempt, like in 0.8, although no retry follows.
                self.refresh(&topics_of(&outstanding.messages));
            }
        }

        if outstanding.messages.is_empty() {
            return Ok(());
        }

        let topics: Vec<String> = topics_of(&outstanding.messages).into_iter().collect();
        let cause = Box::new(outstanding.cause.unwrap_or(SendError::Closed));
        tracing::error!(?topics, "failed to send: {cause}");
        Err(SendError::FailedToSend { messages: outstanding.messages.len(), topics, tries, cause })
    }

    pub(crate) fn close(&mut self) {
        self.producer_pool.close();
    }

    /// Kafka 0.8 compared whole milliseconds with `>`, so with an interval of 0 it skipped
    /// refreshes within one millisecond.
    fn refresh_is_due(&self) -> bool {
        let Some(interval) = self.config.topic_metadata_refresh_interval else { return false };
        let last = self.last_topic_metadata_refresh_time;
        last.is_none_or(|last| self.environment.now().saturating_sub(last) >= interval)
    }

    /// Refreshes the metadata in the thread of the sender. Only logs errors.
    fn refresh(&mut self, topics: &BTreeSet<String>) {
        let correlation_id = self.next_correlation_id();
        let updated =
            self.broker_partition_info.update_info(topics, &mut self.producer_pool, correlation_id);
        if let Err(error) = updated {
            tracing::error!("{error}");
        }
        self.send_partition_per_topic_cache.clear();
    }

    /// Sends the messages, one broker after the other. Returns the messages that failed
    /// (`dispatchSerializedData`).
    fn dispatch(&mut self, messages: Vec<KeyedMessage>) -> FailedMessages {
        let by_broker = match self.partition_and_collate(&messages) {
            Ok(by_broker) => by_broker,
            Err(cause) => {
                tracing::warn!("failed to collate messages by topic and partition: {cause}");
                return FailedMessages { messages, cause: Some(cause) };
            }
        };

        let mut outstanding = FailedMessages { messages: Vec::new(), cause: None };
        for (broker, mut partitions) in by_broker {
            let failed = match broker {
                None => without_leader(&partitions),
                Some(broker) => self.send(broker, &partitions),
            };
            for (at, cause) in failed {
                tracing::warn!(
                    topic = at.topic,
                    partition = at.partition,
                    "failed to send: {cause}"
                );
                outstanding.messages.extend(partitions.remove(&at).unwrap_or_default());
                outstanding.cause = Some(cause);
            }
        }

        outstanding
    }

    fn partition_and_collate(
        &mut self,
        messages: &[KeyedMessage],
    ) -> Result<MessagesByBroker, SendError> {
        let mut by_broker = MessagesByBroker::new();
        for message in messages {
            let correlation_id = self.next_correlation_id();
            let topic = &message.topic;
            let partitions =
                self.broker_partition_info.get(topic, &mut self.producer_pool, correlation_id)?;
            let number = self.partition_of(message, &partitions)?;

            // Partitions without a leader fail later, so that the other messages are still sent.
            let known = partitions.iter().find(|known| known.partition == number);
            let leader = known.and_then(|known| known.leader);
            let at = TopicAndPartition { topic: topic.clone(), partition: number };
            by_broker.entry(leader).or_default().entry(at).or_default().push(message.clone());
        }
        Ok(by_broker)
    }

    fn partition_of(
        &mut self,
        message: &KeyedMessage,
        partitions: &[PartitionAndLeader],
    ) -> Result<i32, SendError> {
        let topic = &message.topic;
        let Some(key) = message.partition_key_or_key() else {
            return self.sticky_partition(topic, partitions);
        };

        let count = i32::try_from(partitions.len()).unwrap_or(i32::MAX);
        let partition = self.partitioner.partition(key, count);
        if (0..count).contains(&partition) {
            return Ok(partition);
        }
        Err(SendError::NoSuchPartition { topic: topic.clone(), partition, partitions: count })
    }

    /// The partition of messages without a key. It stays the same until the next refresh, even
    /// without a leader: "we want to postpone the failure until the send operation anyways".
    fn sticky_partition(
        &mut self,
        topic: &str,
        partitions: &[PartitionAndLeader],
    ) -> Result<i32, SendError> {
        if let Some(partition) = self.send_partition_per_topic_cache.get(topic) {
            return Ok(*partition);
        }

        let available: Vec<i32> = partitions
            .iter()
            .filter(|known| known.leader.is_some())
            .map(|known| known.partition)
            .collect();
        if available.is_empty() {
            return Err(SendError::NoLeader(topic.to_owned()));
        }

        let chosen = available[self.rng.random_range(0..available.len())];
        self.send_partition_per_topic_cache.insert(topic.to_owned(), chosen);
        Ok(chosen)
    }

    /// Sends one request to a broker. Returns the partitions that failed, with their errors.
    fn send(
        &mut self,
        broker: i32,
        partitions: &BTreeMap<TopicAndPartition, Vec<KeyedMessage>>,
    ) -> Vec<(TopicAndPartition, SendError)> {
        let correlation_id = self.next_correlation_id();
        let request = self.request(partitions);
        let Some(producer) = self.producer_pool.get(broker) else {
            // Leaders without an address are left out of the metadata, and each refresh creates the
            // producers of all leaders.
            return without_leader(partitions);
        };

        let address = producer.broker().clone();
        match producer.produce(&request, correlation_id) {
            Ok(None) => Vec::new(),
            Ok(Some(response)) => failures(&response, partitions, &address),
            Err(error) => partitions.keys().map(|at| (at.clone(), error.clone().into())).collect(),
        }
    }

    fn request(
        &self,
        partitions: &BTreeMap<TopicAndPartition, Vec<KeyedMessage>>,
    ) -> ProduceRequest {
        let timestamp = self.environment.wall_millis();
        let mut topics: Vec<TopicProduceData> = Vec::new();
        for (TopicAndPartition { topic, partition }, messages) in partitions {
            let mut batch = BatchBuilder::new(Vec::new());
            for message in messages {
                batch.append(timestamp, message.key.as_deref(), Some(&message.message), &[]);
            }
            let records = Some(batch.seal(NOT_IDEMPOTENT).into());
            let data = PartitionProduceData { index: *partition, records };

            match topics.last_mut() {
                Some(last) if last.name == *topic => last.partition_data.push(data),
                _ => topics.push(TopicProduceData {
                    name: topic.clone(),
                    partition_data: vec![data],
                    ..Default::default()
                }),
            }
        }

        ProduceRequest {
            transactional_id: None,
            acks: self.config.request_required_acks,
            timeout_ms: i32::try_from(self.config.request_timeout.as_millis()).unwrap_or(i32::MAX),
            topic_data: topics,
        }
    }

    fn next_correlation_id(&mut self) -> i32 {
        let id = self.correlation_id;
        self.correlation_id = id.wrapping_add(1);
        id
    }
}

fn topics_of(messages: &[KeyedMessage]) -> BTreeSet<String> {
    messages.iter().map(|message| message.topic.clone()).collect()
}

/// Fails all of these partitions, because they have no leader.
fn without_leader(
    partitions: &BTreeMap<TopicAndPartition, Vec<KeyedMessage>>,
) -> Vec<(TopicAndPartition, SendError)> {
    partitions.keys().map(|at| (at.clone(), SendError::NoLeader(at.topic.clone()))).collect()
}

/// The partitions with an error, and those that the response does not contain.
fn failures(
    response: &ProduceResponse,
    partitions: &BTreeMap<TopicAndPartition, Vec<KeyedMessage>>,
    broker: &BrokerAddress,
) -> Vec<(TopicAndPartition, SendError)> {
    let mut codes = BTreeMap::new();
    for topic in &response.responses {
        for partition in &topic.partition_responses {
            codes.insert((topic.name.as_str(), partition.index), partition.error_code);
        }
    }

    let failure = |at: &TopicAndPartition| {
        let TopicAndPartition { topic, partition } = at.clone();
        let error = match codes.get(&(at.topic.as_str(), partition)).copied() {
            Some(code) if code.is_ok() => return None,
            Some(code) => SendError::Rejected { broker: broker.clone(), topic, partition, code },
            None => {
                let what = format!("{topic}-{partition} is missing");
                RequestError::Mismatch { broker: broker.clone(), what }.into()
            }
        };
        Some((at.clone(), error))
    };
    partitions.keys().filter_map(failure).collect()
}
