//! [`ProduceQueue`]: all records from `send` to their callback, within the limits of the producer.
//!
//! rdkafka's `send` never waits. So a record is held here while Milena's producer cannot take it,
//! usually for lack of metadata.

use std::collections::{BTreeMap, VecDeque};
use std::ffi::c_void;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Waker;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use milena::metadata::TopicInfo;
use milena::producer::KeyPartitioner;
use milena::{Delivery, ErrorCode, ErrorKind, Record, TopicPartition, engines};
use milena_core::producer::{ProducerShared, TransactionFailure};
use parking_lot::Mutex;
use rand::seq::IndexedRandom as _;

use super::PurgeConfig;
use super::retained::{DeliveryReport, RetainedRecord, memory_of, size_of_record, wire_overhead};
use super::sent::{SentPartitionId, SentRecords};
use crate::Statistics;
use crate::client::{EventQueue, NativeClient};
use crate::error::{KafkaError, KafkaResult, RDKafkaError, RDKafkaErrorCode};
use crate::message::{Headers as _, OwnedHeaders};
use crate::notifier::Notifier;

/// How often held records are tried again and checked for their timeout, if no metadata arrives.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// The least time for which a record waits for metadata. librdkafka checks timeouts only once a
/// second, and programs rely on that.
const HOLD_MIN: Duration = Duration::from_millis(250);

/// The partitioner of the context, if it has one.
pub(super) type CustomPartitioner<'a> = Option<&'a dyn Fn(&TopicInfo, Option<&[u8]>) -> i32>;

pub(super) struct ProduceQueue {
    producer: milena::Producer,
    limits: QueueLimits,
    state: Mutex<QueuedRecords>,
    events: Arc<EventQueue>,
    /// Wakes the program's polls.
    polls: Waker,
    /// Notified when records have left the queue.
    pub(super) room: Notifier,
    /// Notified when a topic gets its first held record.
    holding: Notifier,
}

struct QueueLimits {
    records: usize,
    memory: usize,
    sticky_millis: u64,
    missing_topic_timeout: Duration,
}

#[derive(Default)]
struct QueuedRecords {
    topics: BTreeMap<Arc<str>, ProducedTopic>,
    held: BTreeMap<Arc<str>, HeldRecords>,
    sent: SentRecords,
    failed: Vec<DeliveryReport>,
    records: usize,
    bytes: usize,
    /// The records that have left the queue, but whose callback has not returned.
    reporting: usize,
    /// Whether a commit or an abort has begun. New records are then refused, because a record that
    /// arrives after the flush would miss the transaction.
    is_transaction_ending: bool,
}

#[derive(Default)]
struct ProducedTopic {
    partitions: BTreeMap<i32, SentPartitionId>,
    /// The partition for records without a key.
    sticky: Option<StickyChoice>,
}

#[derive(Clone, Copy)]
struct StickyChoice {
    partition: i32,
    /// In milliseconds since the Unix epoch.
    chosen_at: i64,
}

#[derive(Default)]
struct HeldRecords {
    records: VecDeque<HeldRecord>,
    /// The shared allocation into which the next records are copied.
    block: BytesMut,
}

struct HeldRecord {
    partition: Option<i32>,
    held_at: Instant,
    record: RetainedRecord,
}

impl HeldRecord {
    fn fail(self, topic: &Arc<str>, code: RDKafkaErrorCode) -> DeliveryReport {
        DeliveryReport {
            topic: Arc::clone(topic),
            partition: self.partition.unwrap_or(-1),
            offset: Err(code),
            record: self.record,
        }
    }
}

impl ProduceQueue {
    pub(super) fn start(client: &NativeClient, has_partitioner: bool) -> KafkaResult<Arc<Self>> {
        let config = &client.config;
        let queue = Arc::new(Self {
            producer: config
                .start_producer(client.cluster.clone())
                .map_err(KafkaError::creation)?,
            limits: QueueLimits {
                records: config.number("queue.buffering.max.messages"),
                memory: config.number("queue.buffering.max.kbytes").saturating_mul(1024),
                sticky_millis: config.number("sticky.partitioning.linger.ms") as u64,
                missing_topic_timeout: config.millis("topic.metadata.propagation.max.ms"),
            },
            state: Mutex::default(),
            events: Arc::clone(&client.events),
            polls: Arc::clone(&client.events.notifier).into(),
            room: Notifier::default(),
            holding: Notifier::default(),
        });

        client.attach_metadata(queue.producer.metadata());
        client.start_events(queue.core().client());
        client.spawn(Arc::clone(&queue).retry_held(has_partitioner));
        Ok(queue)
    }

    pub(super) fn core(&self) -> &ProducerShared {
        engines::producer_core(&self.producer)
    }

    /// Returns the number of records whose callback has not returned.
    pub(super) fn unreported(&self) -> usize {
        let state = self.state.lock();
        state.records + state.reporting
    }

    /// Queues a record. Takes the headers and `opaque` only if it succeeds.
    pub(super) fn push(
        &self,
        mut record: Record<'_>,
        headers: &mut Option<OwnedHeaders>,
        opaque: *mut c_void,
        custom: CustomPartitioner<'_>,
    ) -> Result<(), RDKafkaErrorCode> {
        let size = size_of_record(&record, headers.as_ref());
        let now = crate::util::current_time_millis();
        record.timestamp = record.timestamp.filter(|millis| *millis > 0).or(Some(now));

        let state = &mut *self.state.lock();
        self.admit(state, size, headers.as_ref())?;

        // A record must not overtake the held records of its topic.
        let appended = if state.held.contains_key(record.topic) {
            None
        } else {
            self.append(state, &mut record, headers.as_ref(), now, Duration::ZERO, custom)
                .map_err(|error| self.events.report_and_get_code(error))?
        };

        let mut retain = |block: &mut BytesMut, queued| {
            RetainedRecord::new(&record, headers.take(), opaque, block, queued)
        };
        if let Some((partition, delivery)) = appended {
            state.sent.push(partition, delivery, &self.polls, retain);
        } else {
            let HeldRecords { records, block } =
                state.held.entry(record.topic.into()).or_insert_with(|| {
                    self.holding.notify();
                    HeldRecords::default()
                });
            records.push_back(HeldRecord {
                partition: record.partition,
                held_at: Instant::now(),
                record: retain(block, records.len()),
            });
        }

        state.records += 1;
        state.bytes += size;
        Ok(())
    }

    fn admit(
        &self,
        state: &QueuedRecords,
        size: usize,
        headers: Option<&OwnedHeaders>,
    ) -> Result<(), RDKafkaErrorCode> {
        if self.events.fatal.get().is_some() {
            return Err(RDKafkaErrorCode::Fatal);
        }

        if let Some(transactions) = self.core().transactions()
            && let Err(error) = transactions.check_open()
        {
            self.events.report_and_get_code(milena::Error::from(error));
            return Err(RDKafkaErrorCode::State);
        }
        if state.is_transaction_ending {
            return Err(RDKafkaErrorCode::State);
        }

        if size + wire_overhead(headers) > self.core().config().max_request_size {
            return Err(RDKafkaErrorCode::MessageSizeTooLarge);
        }

        let is_full = state.records == self.limits.records
            || memory_of(state.records + 1, state.bytes + size) > self.limits.memory;

        // An empty queue accepts any record. Otherwise a record that alone exceeds the memory limit
        // could never be sent.
        if is_full && state.records > 0 { Err(RDKafkaErrorCode::QueueFull) } else { Ok(()) }
    }

    /// Passes a record to Milena's producer. Returns None if it must be held.
    ///
    /// Stores the choice of the context's partitioner in `record`, so that the next attempt does
    /// not ask again.
    fn append(
        &self,
        state: &mut QueuedRecords,
        record: &mut Record<'_>,
        headers: Option<&OwnedHeaders>,
        now: i64,
        age: Duration,
        custom: CustomPartitioner<'_>,
    ) -> milena::Result<Option<(SentPartitionId, Delivery)>> {
        let topic = match state.topics.get_mut(record.topic) {
            Some(topic) => topic,
            None => state.topics.entry(record.topic.into()).or_default(),
        };

        let partition = match (record.partition, custom) {
            (Some(partition), _) => Some(partition),
            (None, Some(choose)) if record.key.is_some() || self.limits.sticky_millis == 0 => {
                let metadata = self.core().metadata();
                let chosen = metadata
                    .view()
                    .cluster
                    .topic(record.topic)
                    .filter(|info| !info.partitions.is_empty())
                    .map(|info| choose(info, record.key));
                if chosen.is_none() {
                    return hold_or_fail(engines::request_metadata(&self.producer, record.topic));
                }
                record.partition = chosen;
                chosen
            }
            (None, _) => self.sticky_partition(topic, record, now),
        };

        let headers = headers.map_or_else(Vec::new, |all| {
            all.iter()
                .map(|header| milena::record::Header { key: header.key, value: header.value })
                .collect()
        });
        let to_send = Record { partition, headers: &headers, ..*record };

        match engines::try_send(&self.producer, to_send, age) {
            Ok(delivery) => {
                let index = delivery.partition();
                let id = topic.partitions.entry(index).or_insert_with(|| {
                    state.sent.add_partition(TopicPartition::new(record.topic, index))
                });
                Ok(Some((*id, delivery)))
            }
            Err(error) => hold_or_fail(error),
        }
    }

    /// Returns the sticky partition, if the partitioner does not place this record by its key. As
    /// in librdkafka, the choice changes after sticky.partitioning.linger.ms. Kafka's producer
    /// changes it after a number of bytes instead.
    fn sticky_partition(
        &self,
        topic: &mut ProducedTopic,
        record: &Record<'_>,
        now: i64,
    ) -> Option<i32> {
        use KeyPartitioner::{ConsistentRandom, Fnv1aRandom, Murmur2Random, Random};
        let is_sticky = matches!(
            (self.core().config().key_partitioner, record.key),
            (Random, _) | (ConsistentRandom, None | Some([])) | (Murmur2Random | Fnv1aRandom, None)
        );
        if !is_sticky {
            return None;
        }

        if let Some(sticky) = topic.sticky
            && now.abs_diff(sticky.chosen_at) < self.limits.sticky_millis
        {
            return Some(sticky.partition);
        }

        let view = self.core().metadata().view();
        let partition = *view.cluster.topic(record.topic)?.available.choose(&mut rand::rng())?;
        topic.sticky = Some(StickyChoice { partition, chosen_at: now });
        Some(partition)
    }

    async fn retry_held(self: Arc<Self>, has_partitioner: bool) {
        loop {
            poll_fn(|cx| {
                self.holding.poll(cx, || (!self.state.lock().held.is_empty()).then_some(()))
            })
            .await;

            let changed = self.core().metadata().listen();
            // The context need not be `'static`, so only the program's polls can call its
            // partitioner.
            if has_partitioner {
                self.polls.wake_by_ref();
            } else {
                self.release_held(None);
            }

            _ = tokio::time::timeout(RETRY_INTERVAL, changed).await;
        }
    }

    /// Passes held records to Milena's producer, and fails those that have waited too long.
    pub(super) fn release_held(&self, custom: CustomPartitioner<'_>) {
        let state = &mut *self.state.lock();
        let now = crate::util::current_time_millis();

        for (topic, mut held) in std::mem::take(&mut state.held) {
            let mut last_error = None;
            while let Some(mut first) = held.records.pop_front() {
                let mut record = first.record.as_record(&topic, first.partition);
                let headers = first.record.headers.as_ref();
                let age = first.held_at.elapsed().saturating_sub(HOLD_MIN);
                let appended = self.append(state, &mut record, headers, now, age, custom);
                first.partition = record.partition;

                let error = match appended {
                    Ok(Some((partition, delivery))) => {
                        state.sent.push(partition, delivery, &self.polls, |_, _| first.record);
                        continue;
                    }
                    Ok(None) => self.expiry(&topic, first.held_at.elapsed()),
                    Err(error) => Some(error.into()),
                };

                let Some(error) = error else {
                    // This record keeps waiting, and so do the later ones, to keep their order.
                    held.records.push_front(first);
                    state.held.insert(topic, held);
                    break;
                };

                state.failed.push(first.fail(&topic, error.code()));
                last_error = Some(error);
            }

            if let Some(error) = last_error {
                self.fail_transaction(&error.string());
                self.events.report_and_get_code(error);
            }
        }
    }

    /// Returns the error for a held record that has waited too long, or None if it may wait on.
    fn expiry(&self, topic: &str, waited: Duration) -> Option<RDKafkaError> {
        let view = self.core().metadata().view();
        let topic_error = view.topic_errors.get(topic).copied();

        let is_missing = topic_error == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        let code = if is_missing && waited >= self.limits.missing_topic_timeout {
            RDKafkaErrorCode::UnknownTopicOrPartition
        } else if waited >= self.core().config().delivery_timeout.max(HOLD_MIN) {
            RDKafkaErrorCode::MessageTimedOut
        } else {
            return None;
        };

        let cause = topic_error
            .map(ErrorCode::message)
            .or(view.last_failure.as_deref())
            .unwrap_or("no broker has answered");
        Some(RDKafkaError::new(
            code,
            format!("records for topic `{topic}` were not sent within {waited:.1?}: {cause}"),
        ))
    }

    /// Sets whether `push` refuses records because their transaction is ending. This takes the same
    /// lock as `push`, so a concurrent record is either queued before this call returns, or
    /// refused.
    pub(super) fn set_transaction_ending(&self, is_ending: bool) {
        self.state.lock().is_transaction_ending = is_ending;
    }

    /// Prevents the commit of a transaction that has lost a held record.
    fn fail_transaction(&self, reason: &str) {
        if let Some(transactions) = self.core().transactions() {
            transactions.fail(TransactionFailure {
                text: reason.into(),
                code: None,
                partition: None,
                is_temporary: false,
            });
        }
    }

    /// Fills the empty `reports` with records that have a result. The reports of the previous call
    /// then count as reported.
    pub(super) fn take_reports(&self, reports: &mut Vec<DeliveryReport>) {
        let mut state = self.state.lock();
        reports.append(&mut state.failed);
        state.sent.take_completed(&self.polls, &self.events, reports);

        state.records -= reports.len();
        state.bytes -= reports.iter().map(|report| report.record.size()).sum::<usize>();
        state.reporting = reports.len();

        drop(state);
        if !reports.is_empty() {
            self.room.notify();
        }
    }

    /// Notes that the callbacks of the last reports have returned.
    pub(super) fn end_reports(&self) {
        self.state.lock().reporting = 0;
        self.room.notify();
    }

    pub(super) fn purge(&self, what: PurgeConfig) {
        let state = &mut *self.state.lock();
        if what.has_queued {
            for (topic, held) in std::mem::take(&mut state.held) {
                self.fail_transaction("records were purged");
                let records = held.records.into_iter();
                let reports = records.map(|held| held.fail(&topic, RDKafkaErrorCode::PurgeQueue));
                state.failed.extend(reports);
            }
            self.core().accumulator().purge();
        }

        if what.has_in_flight {
            state.sent.purge(what.has_queued, &mut state.failed);
        }

        self.polls.wake_by_ref();
    }

    /// Closes Milena's producer in the background. Only the abort of a transaction takes time.
    pub(super) fn close(&self) {
        let is_transactional = self.core().transactions().is_some();
        let timeout =
            if is_transactional { crate::background::CLOSE_TIMEOUT } else { Duration::ZERO };

        // With this deadline, the future is polled once, which starts the close.
        crate::notifier::block_on(Some(Instant::now()), self.producer.close(timeout));
    }

    pub(super) fn statistics(&self, client: &NativeClient) -> Statistics {
        let mut statistics = client.statistics(&self.producer.metadata(), &self.producer.metrics());
        statistics.eos = self.core().config().idempotence.then(|| {
            let transactions = self.core().transactions();
            client.idempotence(transactions.map(|transactions| transactions.check_open().is_ok()))
        });

        let state = self.state.lock();
        state.sent.describe(&mut statistics);
        Statistics {
            msg_cnt: state.records as u64,
            msg_size: memory_of(state.records, state.bytes) as u64,
            msg_max: self.limits.records as u64,
            msg_size_max: self.limits.memory as u64,
            ..statistics
        }
    }
}

/// Returns None if the record must be held, because a later attempt can succeed.
fn hold_or_fail<T>(error: milena::Error) -> milena::Result<Option<T>> {
    if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::NotAuthenticated) {
        Ok(None)
    } else {
        Err(error)
    }
}
