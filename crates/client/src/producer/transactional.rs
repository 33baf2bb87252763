//! [`TransactionalProducer`] and its [`Transaction`]s.

use std::sync::Arc;
use std::time::Duration;

use milena_core::cluster::PartitionInfo;
use milena_core::metrics::SensorId;
use milena_core::producer::{ProducerIdentity, TransactionFailure, TransactionHandle};
use milena_core::record::Record;
use milena_metrics::Metrics;
use tracing::{Instrument, Span, field};

use super::builder::ProducerBuilder;
use super::client::Producer;
use super::delivery::Delivery;
use crate::consumer::group::GroupControl;
use crate::error::{Error, ErrorKind, Result};
use crate::metadata::MetadataWatch;

/// Starts a [`TransactionalProducer`]. [`ProducerBuilder::transactional`] returns it.
#[derive(Clone, Debug)]
pub struct TransactionalProducerBuilder {
    producer: ProducerBuilder,
    keeps_prepared: bool,
}

impl ProducerBuilder {
    /// Makes the producer transactional (transactional.id). Each running instance of a program
    /// needs its own id, and should keep it after a restart.
    pub fn transactional(self, id: impl AsRef<str>) -> TransactionalProducerBuilder {
        TransactionalProducerBuilder {
            producer: self.set("transactional.id", id.as_ref()),
            keeps_prepared: false,
        }
    }
}

impl TransactionalProducerBuilder {
    /// Sets a setting by its Kafka name. [`build`](Self::build) returns the first error.
    #[must_use]
    pub fn set(self, key: &str, value: &str) -> Self {
        Self { producer: self.producer.set(key, value), ..self }
    }

    /// The time from the first request of a transaction until the coordinator aborts it
    /// (transaction.timeout.ms; 60 s).
    #[must_use]
    pub fn transaction_timeout(self, timeout: Duration) -> Self {
        self.set("transaction.timeout.ms", &timeout.as_millis().to_string())
    }

    /// Enables two-phase commits, and keeps the open transaction of an earlier instance (KIP-939).
    /// Call [`TransactionalProducer::complete`] before the first transaction.
    #[must_use]
    pub fn keep_prepared(self) -> Self {
        Self { keeps_prepared: true, ..self.set("transaction.two.phase.commit.enable", "true") }
    }

    /// Starts the producer. This fences earlier producers with the same id, and waits until their
    /// open transaction is aborted. If this future is dropped, they may be fenced anyway. Kafka:
    /// `initTransactions`.
    ///
    /// # Errors
    /// A setting is invalid, the client has no permission to the id, or the coordinator has not
    /// answered within max.block.ms.
    pub async fn build(self) -> Result<TransactionalProducer> {
        let producer = self.producer.start()?;
        let Some(handle) = producer.shared.transactions().cloned() else {
            return Err(Error::new(ErrorKind::Config, "`transactional.id` is missing or empty"));
        };

        let timer = producer.meter().time(SensorId::TxnInitTime);
        handle.init(self.keeps_prepared).await?;
        drop(timer);
        Ok(TransactionalProducer { producer, handle, keeps_prepared: self.keeps_prepared })
    }
}

/// Sends records in transactions. Consumers with `isolation.level=read_committed` get all records
/// of a transaction, or none.
///
/// ```no_run
/// # async fn run() -> milena::Result<()> {
/// use milena::{Producer, Record};
///
/// let mut producer = Producer::builder("localhost:9092").transactional("billing-1").build().await?;
/// let mut transaction = producer.begin().await?;
/// transaction.send(Record::to("debits").value("alice: 5")).await?;
/// transaction.send(Record::to("credits").value("bob: 5")).await?;
/// transaction.commit().await?;
/// # Ok(())
/// # }
/// ```
///
/// [`Error`] explains how to continue after an error. To process the records of a consumer exactly
/// once, use a [`TransactSession`](crate::producer::TransactSession). Without async, wrap the calls
/// in [`blocking::wait`](crate::blocking::wait).
#[derive(Debug)]
pub struct TransactionalProducer {
    producer: Producer,
    pub(crate) handle: Arc<TransactionHandle>,
    keeps_prepared: bool,
}

impl TransactionalProducer {
    /// Returns a builder with settings by their Kafka names. One of them is `transactional.id`.
    pub fn from_properties<K: AsRef<str>, V: AsRef<str>>(
        properties: impl IntoIterator<Item = (K, V)>,
    ) -> TransactionalProducerBuilder {
        TransactionalProducerBuilder {
            producer: Producer::from_properties(properties),
            keeps_prepared: false,
        }
    }

    /// Begins a transaction. It sends no request, and waits only for the end of a transaction that
    /// was dropped. Dropping this future has no effect.
    ///
    /// There is one transaction at a time:
    ///
    /// ```compile_fail,E0499
    /// # async fn run(mut producer: milena::TransactionalProducer) -> milena::Result<()> {
    /// let first = producer.begin().await?;
    /// let second = producer.begin().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The producer has failed, or the dropped transaction has not ended within max.block.ms.
    /// [`ErrorKind::Aborted`] means that its commit was in progress and has failed. The next call
    /// then begins a transaction.
    pub async fn begin(&mut self) -> Result<Transaction<'_>> {
        self.producer.clock.process.check()?;
        let _timer = self.producer.meter().time(SensorId::TxnBeginTime);
        self.handle.finish_abandoned().await?;
        self.handle.begin()?;
        Ok(Transaction::new(self))
    }

    /// Ends the prepared transaction, if there is one (KIP-939). Commits it if it is `decided`,
    /// which is the last value of [`Transaction::prepare`] that the application has stored. Aborts
    /// any other. If this future is dropped, call it again to continue.
    ///
    /// # Errors
    /// No transaction is prepared, and the producer was built without `keep_prepared`. Otherwise
    /// like [`Transaction::commit`].
    pub async fn complete(
        &mut self,
        decided: Option<PreparedTransaction>,
    ) -> Result<PreparedOutcome> {
        self.producer.clock.process.check()?;

        let decided = decided
            .map(|decided| ProducerIdentity { id: decided.producer_id, epoch: decided.epoch });
        match self.handle.complete(decided).await? {
            Some(true) => Ok(PreparedOutcome::Committed),
            Some(false) => Ok(PreparedOutcome::Aborted),
            None if self.keeps_prepared => Ok(PreparedOutcome::NothingPrepared),
            None => {
                let text = "no transaction is prepared: without `keep_prepared`, `build` aborts an \
                    earlier producer's transaction";
                Err(Error::new(ErrorKind::Config, text))
            }
        }
    }

    /// Like [`Producer::partitions_for`].
    ///
    /// # Errors
    /// The same as there.
    pub async fn partitions_for(&self, topic: &str) -> Result<Vec<PartitionInfo>> {
        self.producer.partitions_for(topic).await
    }

    /// Returns a snapshot of the metrics. docs/metrics.md lists them.
    pub fn metrics(&self) -> Metrics {
        self.producer.metrics()
    }

    /// Returns the metadata of the cluster that this producer has.
    pub fn metadata(&self) -> MetadataWatch {
        self.producer.metadata()
    }

    /// Waits for the end of a dropped transaction for at most `timeout`, and closes the
    /// connections. If this future or the producer is dropped, that happens in the background.
    ///
    /// # Errors
    /// The transaction has failed or has not ended. It then stays open until its timeout, or until
    /// the next producer with this id starts.
    pub async fn close(self, timeout: Duration) -> Result<()> {
        self.producer.clock.process.check()?;

        let Producer { shared, clock, driver, .. } = &self.producer;
        let deadline = clock.now() + timeout;
        let ended = shared.client().until(deadline, self.handle.finish_abandoned()).await;
        shared.begin_close(deadline);
        driver.ended().await;

        let Some(result) = ended else {
            let text =
                format!("close timed out after {timeout:?} waiting for the end of a transaction");
            return Err(Error::new(ErrorKind::Timeout, text));
        };
        Ok(result?)
    }
}

/// What [`TransactionalProducer::complete`] has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PreparedOutcome {
    /// The prepared transaction was the decided one, and is committed.
    Committed,
    /// The prepared transaction was not the one that the program had decided to commit, so it is
    /// aborted.
    Aborted,
    /// The last transaction had ended before.
    NothingPrepared,
}

/// Identifies a prepared transaction. The application stores it in the other system of the
/// two-phase commit. Kafka: `PreparedTxnState`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PreparedTransaction {
    /// The producer id of the transaction.
    pub producer_id: i64,
    /// The producer epoch of the transaction.
    pub epoch: i16,
}

impl PreparedTransaction {
    /// Creates it from stored values.
    pub fn new(producer_id: i64, epoch: i16) -> Self {
        Self { producer_id, epoch }
    }
}

/// An open transaction. If it is dropped before [`commit`](Self::commit) is called, it is aborted
/// in the background.
///
/// It has the `tracing` span `transaction`, with the fields `transactional_id` and `outcome`.
///
/// ```no_run
/// # async fn run(mut producer: milena::TransactionalProducer) -> milena::Result<()> {
/// use milena::Record;
///
/// let mut transaction = producer.begin().await?;
/// transaction.send(Record::to("debits").key("alice").value("5")).await?; // an early return aborts
/// transaction.send(Record::to("credits").key("bob").value("5")).await?;
/// transaction.commit().await?; // waits for both records
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use = "a transaction that is dropped is aborted: call `commit`"]
pub struct Transaction<'a> {
    pub(crate) producer: &'a Producer,
    pub(crate) handle: &'a TransactionHandle,
    pub(crate) span: Span,
}

impl<'a> Transaction<'a> {
    /// Wraps the transaction that the caller has begun.
    pub(crate) fn new(
        TransactionalProducer { producer, handle, .. }: &'a TransactionalProducer,
    ) -> Self {
        let transactional_id = producer.shared.config().transactional_id.as_deref();
        Self {
            producer,
            handle,
            span: tracing::info_span!("transaction", transactional_id, outcome = field::Empty),
        }
    }

    /// Queues a record, like [`Producer::send`]. The commit waits for its delivery. If this future
    /// is dropped, the record is not queued.
    ///
    /// # Errors
    /// The record was not queued, and the transaction cannot be committed.
    pub async fn send(&self, record: Record<'_>) -> Result<()> {
        self.send_with_delivery(record).await.map(drop)
    }

    /// Like [`send`](Self::send), and returns a future of the record's partition and offset. A
    /// delivered record is not committed yet.
    ///
    /// # Errors
    /// The same as there.
    pub async fn send_with_delivery(&self, record: Record<'_>) -> Result<Delivery> {
        self.producer.clock.process.check()?;
        self.handle.check_open()?;
        self.producer.send(record).await.map_err(|error| {
            self.handle.fail(TransactionFailure::of_unqueued(&error));
            error.into_abortable()
        })
    }

    /// Adds the positions of a [`GroupConsumer`](crate::GroupConsumer) to the transaction. The
    /// commit then covers all records that its polls have returned, including those that are not
    /// [stored](GroupControl::store). If this future is dropped, the offsets are still sent.
    ///
    /// After an abort, call [`GroupControl::rewind`] to get these records again. A seek forgets the
    /// old position, so seek only between transactions.
    ///
    /// # Errors
    /// [`ErrorKind::Aborted`] if the consumer uses auto-commit or [partition
    /// readers](crate::GroupConsumer::into_partitions), has lost partitions whose records are not
    /// committed, or if the offsets would overtake a [rebalance
    /// callback](crate::consumer::RebalanceListener#commits). Otherwise like
    /// [`commit`](Self::commit).
    pub async fn send_offsets(&mut self, consumer: &impl AsRef<GroupControl>) -> Result<()> {
        self.producer.clock.process.check()?;
        let _timer = self.producer.meter().time(SensorId::TxnSendOffsetsTime);
        match consumer.as_ref().committing_handle().transaction_offsets() {
            Ok(offsets) => {
                Ok(self.handle.send_offsets(offsets).instrument(self.span.clone()).await?)
            }
            Err(failure) => {
                // Fail the transaction. `check_open` then returns the error for the caller.
                self.handle.fail(failure);
                Ok(self.handle.check_open()?)
            }
        }
    }

    /// Sends all records without waiting for linger.ms, waits for their acknowledgements, and
    /// commits.
    ///
    /// If this future is dropped, the commit continues. Only another `commit` is accepted then,
    /// which returns the result.
    ///
    /// # Errors
    /// - [`ErrorKind::Aborted`]: nothing is committed. Abort or drop the transaction, and begin
    ///   another one.
    /// - [`ErrorKind::Timeout`]: max.block.ms has passed, and the commit continues. Call it again.
    /// - An error that [is fatal](Error::is_fatal), such as [`ErrorKind::Fenced`]: the producer
    ///   cannot find out the result.
    pub async fn commit(&mut self) -> Result<()> {
        self.producer.clock.process.check()?;
        let _timer = self.producer.meter().time(SensorId::TxnCommitTime);
        self.handle.commit().instrument(self.span.clone()).await?;
        self.span.record("outcome", "committed");
        Ok(())
    }

    /// Aborts the transaction. Records that were not sent fail with [`ErrorKind::Aborted`]. If this
    /// future is dropped, the abort continues.
    ///
    /// # Errors
    /// max.block.ms has passed, a commit is in progress, or the producer has failed.
    pub async fn abort(&mut self) -> Result<()> {
        self.producer.clock.process.check()?;
        let _timer = self.producer.meter().time(SensorId::TxnAbortTime);
        self.handle.abort().instrument(self.span.clone()).await?;
        self.span.record("outcome", "aborted");
        Ok(())
    }

    /// Runs the first phase of a two-phase commit: waits for all records and offsets (KIP-939). The
    /// transaction then stays open, even if it is dropped, until `commit`, `abort` or
    /// [`TransactionalProducer::complete`]. If this future is dropped, call it again to continue.
    ///
    /// # Errors
    /// transaction.two.phase.commit.enable is not set. Otherwise like [`commit`](Self::commit).
    pub async fn prepare(&mut self) -> Result<PreparedTransaction> {
        self.producer.clock.process.check()?;
        if !self.producer.shared.config().two_phase_commit {
            let text = "`prepare` needs `transaction.two.phase.commit.enable=true`";
            return Err(Error::new(ErrorKind::Config, text));
        }

        let _timer = self.producer.meter().time(SensorId::TxnPrepareTime);
        let identity = self.handle.prepare().instrument(self.span.clone()).await?;
        Ok(PreparedTransaction::new(identity.id, identity.epoch))
    }
}

impl Drop for Transaction<'_> {
    fn drop(&mut self) {
        if self.producer.clock.process.is_forked() {
            return;
        }
        self.handle.abandon();
    }
}
