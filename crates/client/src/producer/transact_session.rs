//! [`TransactSession`]: consume, transform and produce exactly once.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use milena_core::consumer::group::{GroupHandle, TransactLoop};
use milena_core::consumer::{FetchedBatches, IsolationLevel};
use milena_core::metrics::SensorId;
use milena_core::producer::TransactionError;
use milena_core::record::Record;
use tracing::Instrument;

use super::transactional::{Transaction, TransactionalProducer};
use crate::consumer::group::{GroupConsumer, GroupControl};
use crate::consumer::records::{ConsumerRecord, ConsumerRecords};
use crate::error::{Error, ErrorKind, Result};

/// Reads records, and commits their results together with their offsets. Consumers with
/// `isolation.level=read_committed` get the results of each record once, whichever process or
/// broker fails.
///
/// ```no_run
/// # async fn run() -> milena::Result<()> {
/// use milena::consumer::IsolationLevel;
/// use milena::producer::TransactSession;
/// use milena::{Consumer, Producer, Record};
///
/// let consumer = Consumer::builder("localhost:9092").isolation_level(IsolationLevel::ReadCommitted);
/// let mut consumer = consumer.group("billing").auto_commit(false).build()?;
/// consumer.subscribe(["orders"])?;
/// let producer = Producer::builder("localhost:9092").transactional("billing-1").build().await?;
///
/// let mut session = TransactSession::new(consumer, producer)?;
/// while let Some(mut batch) = session.next().await? {
///     for order in batch.records() {
///         batch.send(Record::from(&order?).topic("invoices")).await?;
///     }
///     batch.commit().await?;
/// }
/// # Ok(())
/// # }
/// ```
///
/// After a rebalance or a timeout, the session aborts the transaction, and this or another member
/// gets its records again. So effects outside of Kafka can happen more than once. A larger
/// max.poll.records gives larger transactions, and more records per second.
///
/// If a batch exceeds transaction.timeout.ms or max.poll.interval.ms, the next ones have at most
/// half as many records. They grow back to max.poll.records when they need less than half of both
/// times.
///
/// With `auto.offset.reset=latest`, the session commits where a partition starts before it returns
/// the first record. So a restart skips nothing. Every metadata.max.age.ms, it commits the offsets
/// of quiet partitions again, so that the broker does not let them expire.
///
/// Without `transaction.version=2` (Kafka 4.0), the coordinator fences a producer that cannot reach
/// it when transaction.timeout.ms ends. That error is fatal: build a new session.
///
/// With any version, the error is fatal if the client had to retry a commit and the coordinator
/// then refuses it, because an earlier attempt may have committed.
#[derive(Debug)]
pub struct TransactSession {
    consumer: GroupConsumer,
    producer: TransactionalProducer,
    rounds: TransactLoop,
    /// The error of a partition that followed the records of the last batch.
    next_error: Option<Error>,
}

impl TransactSession {
    /// Creates a session. The consumer must have its subscription or its partitions.
    ///
    /// # Errors
    /// The consumer uses auto-commit, which would commit the offsets of aborted transactions. Or it
    /// lacks `isolation.level=read_committed`, and would process the aborted records of an earlier
    /// stage.
    pub fn new(consumer: GroupConsumer, producer: TransactionalProducer) -> Result<Self> {
        let group = consumer.control().handle;
        if group.config().auto_commit
            || group.config().consumer.isolation_level != IsolationLevel::ReadCommitted
        {
            let text = "a TransactSession needs a consumer with `enable.auto.commit=false` and \
                `isolation.level=read_committed`";
            return Err(Error::new(ErrorKind::Config, text));
        }

        let rounds = TransactLoop::new(group, Arc::clone(&producer.handle));
        Ok(Self { consumer, producer, rounds, next_error: None })
    }

    /// Waits for records, and begins their transaction. The batch takes the results of polls until
    /// it has max.poll.records or no more are fetched. Returns None when the consumer was closed
    /// through its [control](Self::control).
    ///
    /// If the previous batch is not committed, its records are redelivered. Dropping this future
    /// loses no records.
    ///
    /// # Errors
    /// The errors of [`GroupConsumer::poll`] and [`Transaction::abort`]. [`ErrorKind::Timeout`],
    /// with the record's partition and offset, if three transactions with only that record have
    /// exceeded transaction.timeout.ms or max.poll.interval.ms. Unless the error [is
    /// fatal](Error::is_fatal), the next call continues.
    pub async fn next(&mut self) -> Result<Option<TransactBatch<'_>>> {
        self.consumer.as_ref().clock.process.check()?;
        let Some(polled) = self.poll_batches().await? else { return Ok(None) };

        let mut records = Vec::new();
        for outcome in self.rounds.begin(polled, self.consumer.as_ref().clock.now())? {
            match outcome {
                Ok(fetched) => records.push(ConsumerRecords::new(fetched)),
                Err(error) => self.next_error = Some(error),
            }
        }

        Ok(Some(TransactBatch {
            records,
            transaction: Transaction::new(&self.producer),
            rounds: &self.rounds,
        }))
    }

    /// Polls between two transactions, and commits the starts of partitions meanwhile.
    async fn poll_batches(&mut self) -> Result<Option<FetchedBatches>> {
        loop {
            let now = self.consumer.as_ref().clock.now();
            if let Some(error) = self.rounds.finish_previous(now).await? {
                return Err(error);
            }
            if let Some(error) = self.next_error.take() {
                return Err(error);
            }

            // The start offset of a new partition must be committed, and the offsets of quiet
            // partitions renewed, even if no record arrives. So the poll is interrupted for that,
            // with the result None.
            let polled = {
                let mut poll = pin!(self.consumer.poll_batches());
                poll_fn(|cx| match poll.as_mut().poll(cx) {
                    Poll::Pending if self.rounds.has_start_to_commit() => Poll::Ready(None),
                    polled => polled.map(Some),
                })
                .await
            };

            match polled {
                Some(polled) => return polled,
                None => self.rounds.commit_starts().await?,
            }
        }
    }

    /// Returns a handle that can pause partitions or end the session from other tasks.
    ///
    /// A seek in a partition of the current batch is part of its transaction: it takes effect with
    /// the commit, and an abort discards it. If you drop the batch after such a seek,
    /// [`next`](Self::next) reports that with [`ErrorKind::Aborted`]. To skip a record that cannot
    /// be handled, drop its batch first, and then seek. That also skips the earlier records of its
    /// partition in that batch. The following `next` commits the new position.
    ///
    /// Only the session commits offsets: a commit through the control fails with
    /// [`ErrorKind::Refused`], even in a rebalance listener.
    pub fn control(&self) -> GroupControl {
        self.consumer.control()
    }

    /// Returns the producer, for its metadata and metrics.
    pub fn producer(&self) -> &TransactionalProducer {
        &self.producer
    }

    /// Waits for the end of the last transaction, and then leaves the group. Takes at most
    /// `timeout`, and keeps a part of it for leaving. If this future is dropped, both happen in the
    /// background.
    ///
    /// # Errors
    /// Those of [`TransactionalProducer::close`] and [`GroupConsumer::close`].
    pub async fn close(self, timeout: Duration) -> Result<()> {
        let clock = self.consumer.control().clock;
        let deadline = clock.now() + timeout;
        let closed = self.producer.close(GroupHandle::release_timeout(timeout)).await;
        closed.and(self.consumer.close(deadline - clock.now()).await)
    }
}

/// Consumed records with their transaction. If it is dropped without a commit, the transaction is
/// aborted, and the records are redelivered.
#[derive(Debug)]
#[must_use = "a batch that is dropped is aborted: call `commit`"]
pub struct TransactBatch<'a> {
    records: Vec<ConsumerRecords>,
    transaction: Transaction<'a>,
    rounds: &'a TransactLoop,
}

impl Drop for TransactBatch<'_> {
    fn drop(&mut self) {
        if !self.transaction.producer.clock.process.is_forked() {
            self.rounds.end_batch();
        }
    }
}

/// How the transaction of a [`TransactBatch`] has ended.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum TransactionOutcome {
    /// The results and the offsets are committed.
    Committed,
    /// Nothing is committed, for this reason. The records are redelivered.
    Aborted(Error),
}

impl TransactBatch<'_> {
    /// Returns the consumed records. Those of one partition are in order. There are none if the
    /// consumer has only passed transaction markers or aborted records.
    ///
    /// An error is the last item of its partition, as in [`ConsumerRecords::iter`].
    pub fn records(&self) -> impl Iterator<Item = Result<ConsumerRecord>> + Send {
        // After a decoding error, the commit has the offset of that error. Skip the later polls of
        // the same partition, or their records would be processed now and again after a restart.
        let mut stopped = Vec::new();
        let all = self
            .records
            .iter()
            .flat_map(|poll| poll.iter().map(|record| ((&poll.topic, poll.partition), record)));
        all.filter_map(move |(partition, record)| {
            if stopped.contains(&partition) {
                return None;
            }
            if record.is_err() {
                stopped.push(partition);
            }
            Some(record)
        })
    }

    /// Queues a result, like [`Transaction::send`]. If the transaction has failed for a temporary
    /// reason, the record is dropped, and [`commit`](Self::commit) reports the abort. If this
    /// future is dropped, the record is not queued.
    ///
    /// # Errors
    /// This record or an earlier one has failed for a reason that would repeat, or the producer has
    /// failed.
    pub async fn send(&self, record: Record<'_>) -> Result<()> {
        self.transaction.producer.clock.process.check()?;
        self.transaction.send(record).await.or_else(|error| {
            match self.transaction.handle.check_open() {
                Err(TransactionError::Abortable(failure)) if failure.is_temporary => Ok(()),
                _ => Err(error),
            }
        })
    }

    /// Commits the results, and the offsets of all records of the batch. If this future is dropped,
    /// the commit continues, and [`TransactSession::next`] waits for it.
    ///
    /// # Errors
    /// The transaction was aborted for a reason that would repeat, such as a missing permission. Or
    /// max.block.ms has passed, or the producer has failed.
    pub async fn commit(&mut self) -> Result<TransactionOutcome> {
        self.transaction.producer.clock.process.check()?;
        let _timer = self.transaction.producer.meter().time(SensorId::TxnCommitTime);

        let span = &self.transaction.span;
        let Some(cause) = self.rounds.commit().instrument(span.clone()).await? else {
            span.record("outcome", "committed");
            return Ok(TransactionOutcome::Committed);
        };

        span.record("outcome", "aborted");
        tracing::warn!(
            parent: span,
            %cause,
            "the transaction was aborted: its records will be redelivered"
        );
        Ok(TransactionOutcome::Aborted(TransactionError::Abortable(cause).into()))
    }
}
