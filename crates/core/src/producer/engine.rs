//! The engine of a producer with its request managers, and the part that callers' threads use.

use std::sync::Arc;

use super::idempotence_manager::IdempotenceManager;
use super::partitioner::PartitionPolicy;
use super::producer_state::ProducerState;
use super::transaction::{MarkerWatch, TransactionHandle, TransactionManager};
use super::unseen_failures::UnseenFailuresLog;
use super::write_check::{WriteCheck, WriteCheckManager};
use super::{
    Append, AppendError, Flush, RecordAccumulator, Reservation, Sender, Undelivered,
    producer_metrics,
};
use crate::client::{CallQueue, ClientEngine, ClientHandle, Pending};
use crate::cluster::TopicInfo;
use crate::config::ProducerConfig;
use crate::metadata::{MetadataHandle, MetadataTopics, RefreshReport};
use crate::metrics::MetricsRole;
use crate::record::Record;
use crate::signal::Signal;
use crate::time::Instant;

/// The callers' side of a producer, shared with its driver.
#[derive(Debug)]
pub struct ProducerShared {
    config: ProducerConfig,
    accumulator: Arc<RecordAccumulator>,
    client: ClientHandle,
    transactions: Option<Arc<TransactionHandle>>,
    write_checks: Arc<CallQueue<WriteCheck>>,
}

impl ProducerShared {
    /// The producer's configuration.
    pub fn config(&self) -> &ProducerConfig {
        &self.config
    }

    /// The metadata. `send` waits here until the topic is known.
    pub fn metadata(&self) -> &MetadataHandle {
        self.client.metadata()
    }

    /// The callers' side of the client.
    pub fn client(&self) -> &ClientHandle {
        &self.client
    }

    /// The transactions, if the producer has a transactional.id.
    pub fn transactions(&self) -> Option<&Arc<TransactionHandle>> {
        self.transactions.as_ref()
    }

    /// Wakes the driver.
    pub fn signal(&self) -> &Arc<Signal> {
        self.client.signal()
    }

    /// The queues of records.
    pub fn accumulator(&self) -> &Arc<RecordAccumulator> {
        &self.accumulator
    }

    /// Queues a record, see [`RecordAccumulator::append`].
    ///
    /// # Errors
    /// See [`AppendError`]. The record is not queued.
    pub fn append(
        &self,
        topic: &TopicInfo,
        record: &Record<'_>,
        timestamp: i64,
        now: Instant,
        memory: Option<Reservation>,
    ) -> Result<Append, AppendError> {
        self.accumulator.append(topic, record, timestamp, now, memory)
    }

    /// Waits until all records that are queued now are acknowledged or have failed.
    pub fn flush(&self) -> Flush {
        self.accumulator.flush()
    }

    /// Asks the brokers whether a topic exists and may be written, and lets them create it on
    /// demand. The result is an error only if they have said no, or if the producer has ended.
    pub fn check_writable(&self, topic: &Arc<str>) -> Pending<()> {
        self.write_checks.submit(|slot| Some(WriteCheck::new(Arc::clone(topic), slot)))
    }

    /// Returns the failed records whose error no caller has read from their `Delivery`.
    pub fn unread_failures(&self) -> Option<Undelivered> {
        self.accumulator.unseen_failures().unread()
    }

    /// Rejects new records. The driver sends the queued ones until `deadline`, then fails the rest
    /// and stops. It aborts an open transaction.
    pub fn begin_close(&self, deadline: Instant) {
        self.accumulator.refuse(AppendError::Closed);
        self.write_checks.close();
        self.client.begin_close(deadline);
        if let Some(transactions) = &self.transactions {
            transactions.abandon();
        }
    }

    /// The metadata refreshes since the last call.
    pub fn take_refreshes(&self) -> Vec<RefreshReport> {
        self.metadata().take_refreshes()
    }
}

/// The driver's side of a producer.
pub type ProducerEngine = ClientEngine<ProducerState>;

impl ProducerEngine {
    /// Creates a producer. The caller must have validated `config`. `seed` determines all random
    /// decisions.
    pub fn new(config: ProducerConfig, seed: u64, now: Instant) -> (Self, Arc<ProducerShared>) {
        let topics = MetadataTopics::Wanted;
        let (mut engine, client) =
            Self::without_managers(&config.client, topics, ProducerState::new(&config), seed, now);
        engine.set_awaits_removed_brokers(config.awaits_removed_brokers());

        let accumulator =
            Arc::new(RecordAccumulator::new(&config, Arc::clone(client.signal()), seed));
        if config.partitioner_round_robin {
            accumulator.set_policy(PartitionPolicy::RoundRobin);
        } else if config.partitioner_rack_aware {
            let rack = config.rack.clone();
            let metadata = client.metadata().clone();
            accumulator.set_policy(PartitionPolicy::LocalRack { rack, metadata });
        }

        let transactions = config
            .transactional_id
            .as_ref()
            .map(|_| Arc::new(TransactionHandle::new(Arc::clone(client.signal()))));
        if config.idempotence && transactions.is_none() {
            engine = engine.with(IdempotenceManager::default());
        }
        let engine = engine.with(Sender::new(&config, Arc::clone(&accumulator)));
        let engine = match &transactions {
            Some(handle) => engine
                .with(TransactionManager::new(
                    &config,
                    Arc::clone(handle),
                    Arc::clone(&accumulator),
                ))
                .with(MarkerWatch::new(Arc::clone(&accumulator))),
            // Without transactions, no commit reports the failed records, so log them.
            None => engine.with(UnseenFailuresLog(Arc::clone(accumulator.unseen_failures()))),
        };

        let (write_checks, new_checks) = CallQueue::new(client.signal());
        let may_create_topics = config.client.allow_auto_create_topics.unwrap_or(true);
        let engine = engine.with(WriteCheckManager::new(new_checks, may_create_topics));

        accumulator.set_metrics(client.metrics());
        client.metrics().lock().describe_client(
            "transactional_id",
            config.transactional_id.as_deref().unwrap_or_default(),
        );
        let pool = Arc::clone(accumulator.pool());
        let metadata = client.metadata().clone();
        let engine =
            engine.with_metrics(MetricsRole::Producer, &config.client, seed, move |sensors| {
                producer_metrics::probe(&pool, &metadata, sensors);
            });

        let shared = ProducerShared { config, accumulator, client, transactions, write_checks };
        (engine, Arc::new(shared))
    }
}
