//! Appending as the leader, on the connection's thread or on a blocking thread.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::ErrorCode;
use milena_storage::{
    AppendOrigin, ErrorKind, Log, LogAppendInfo, StorageError, TopicPartition, TransactionCheck,
    ValidatedRecords,
};

use super::{Partition, error_code};
use crate::tasks::blocking;

/// Records for the leader to append.
#[derive(Debug, Clone)]
pub(crate) struct LeaderAppend {
    pub(crate) records: Bytes,
    pub(crate) origin: AppendOrigin,
    pub(crate) check: Option<TransactionCheck>,
    /// For records that depend on the leader's state, such as those of a coordinator: the value of
    /// [`Partition::leads_since`] when they were created. The append is refused if it has changed,
    /// because another broker may have led in between. `None` for producers' records.
    pub(crate) led_since: Option<i32>,
    /// Whether to refuse the records when there are fewer than `min.insync.replicas` in sync.
    pub(crate) acks_all: bool,
    /// The time of day in milliseconds.
    pub(crate) now_ms: i64,
    /// [`ReplicaManager::now`](crate::replica_manager::ReplicaManager::now).
    pub(crate) now: Duration,
}

/// The result of an append on the leader.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Appended {
    pub(crate) info: LogAppendInfo,
    /// The leader epoch since which this broker leads without interruption.
    pub(crate) led_since: i32,
}

/// The error response for a request that a partition refuses.
#[derive(Debug, Clone)]
pub(crate) struct AppendRejection {
    pub(crate) code: ErrorCode,
    pub(crate) message: Option<String>,
    /// The indexes of the records that caused the error. Empty if the error is about the whole
    /// batch.
    pub(crate) refused_records: Vec<i32>,
    /// −1 if the response does not report it.
    pub(crate) log_start_offset: i64,
}

impl AppendRejection {
    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { message: Some(message.into()), ..code.into() }
    }
}

impl From<ErrorCode> for AppendRejection {
    fn from(code: ErrorCode) -> Self {
        Self { code, message: None, refused_records: Vec::new(), log_start_offset: -1 }
    }
}

impl Partition {
    /// Appends as the leader without blocking the calling thread.
    ///
    /// A short copy into the page cache runs on this thread. An append that may take longer runs on
    /// a blocking thread. A partition uses only one blocking thread at a time, however many
    /// producers are waiting. Dropping the future does not stop an append that has started.
    pub(crate) async fn append(
        self: &Arc<Self>,
        append: LeaderAppend,
    ) -> Result<Appended, AppendRejection> {
        if let Some(appended) = self.append_at_once(&append) {
            return appended;
        }
        self.run_blocking(move |partition| partition.append_and_wait(&append)).await?
    }

    /// Runs a short function on the leader's log, without blocking the calling thread.
    pub(crate) async fn with_leader_log<T: Send + 'static>(
        self: &Arc<Self>,
        access: impl FnOnce(&mut Log) -> T + Send + 'static,
    ) -> Result<T, ErrorCode> {
        self.check_leader(-1)?;
        if let Some(mut log) = self.log.log().try_lock() {
            return Ok(access(&mut log));
        }
        self.run_blocking(|partition| access(&mut partition.log.log().lock())).await
    }

    /// Waits until all in-sync replicas have the records.
    pub(crate) async fn wait_for_replication(&self, appended: &Appended) -> Result<(), ErrorCode> {
        let waiter = Arc::default();
        let _registration = self.register(&waiter, 0);
        loop {
            if let Some(outcome) = self.check_enough_replicas(appended) {
                return outcome;
            }
            waiter.wait_for_changes().await;
        }
    }

    async fn run_blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Result<T, ErrorCode> {
        // This cannot fail, because the semaphore is never closed.
        let permit = Arc::clone(&self.blocking_appends).acquire_owned().await;
        let partition = Arc::clone(self);
        let done = blocking(move || {
            let _permit = permit;
            work(&partition)
        });
        // An error means that the task was cancelled because the broker is stopping.
        done.await.map_err(|_| ErrorCode::NOT_LEADER_OR_FOLLOWER)
    }

    /// Appends on this thread, or returns `None` if that may take longer than a switch to another
    /// thread: the append may sync or roll a segment, the records take long to validate, the log is
    /// locked, or the disk was slow lately.
    fn append_at_once(&self, append: &LeaderAppend) -> Option<Result<Appended, AppendRejection>> {
        // This path is only an optimization. If a change makes it always return `None`, appends get
        // slower, but no quick test fails.
        if !self.disk_writes.is_fast() {
            return None;
        }

        let log = self.log.log().try_lock()?;
        if log.leader_append_may_wait(&append.records, append.now_ms) {
            return None;
        }

        let records = ValidatedRecords::at_once(append.records.clone(), append.origin)?;
        if records.needs_recompression(log.config()) {
            return None;
        }

        Some(self.disk_writes.measure(|| self.append_to(log, append, Ok(records))))
    }

    /// Whether an append as a follower may take longer than a switch to another thread.
    pub(crate) fn follower_append_may_wait(&self, records: &[u8], now_ms: i64) -> bool {
        self.log.log().try_lock().is_none_or(|log| log.follower_append_may_wait(records, now_ms))
    }

    /// Appends as the leader. Blocking: waits for the log's lock, and for the disk if the flush
    /// settings say so.
    pub(crate) fn append_and_wait(
        &self,
        append: &LeaderAppend,
    ) -> Result<Appended, AppendRejection> {
        self.check_leader(-1)?;

        // Validate without the log's lock: it takes long for compressed records.
        let mut records = ValidatedRecords::new(append.records.clone(), append.origin);
        let mut log = self.log.log().lock();
        if records.as_ref().is_ok_and(|records| records.needs_recompression(log.config())) {
            let config = log.config().clone();
            records = parking_lot::MutexGuard::unlocked(&mut log, || {
                records?.recompress(&config, append.now_ms)
            });
        }

        self.append_to(log, append, records)
    }

    fn append_to(
        &self,
        mut log: parking_lot::MutexGuard<'_, Log>,
        append: &LeaderAppend,
        records: Result<ValidatedRecords, StorageError>,
    ) -> Result<Appended, AppendRejection> {
        self.check_leader(-1)?;

        // Roles change only under the log's lock, so this broker stays the leader until the records
        // are in the log.
        let led_since = self.led_since();
        if append.led_since.is_some_and(|decided_in| decided_in != led_since) {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER.into());
        }

        let (leader_epoch, in_sync, min_in_sync) = {
            let state = self.state.lock();
            (state.roles().leader_epoch, state.isr().len(), state.min_isr())
        };
        if append.acks_all && in_sync < min_in_sync {
            let message = format!(
                "The size of the current ISR is {in_sync}, insufficient for \
                 min.insync.replicas={min_in_sync}"
            );
            return Err(AppendRejection::new(ErrorCode::NOT_ENOUGH_REPLICAS, message));
        }

        // Kafka checks the size of a batch before its content. So a batch that is both invalid and
        // too large is reported as too large.
        let size = append.records.len();
        let limit = usize::try_from(log.config().max_message_bytes).unwrap_or(0);
        let records = records.map_err(|error| {
            if size > limit { StorageError::MessageTooLarge { size, limit } } else { error }
        });

        let appended = records.and_then(|records| {
            #[cfg(any(test, feature = "simulation"))]
            self.report_unknown_sequence(&log, append);
            log.append_validated(records.with_check(append.check), leader_epoch, append.now_ms)
        });
        let info = match appended {
            Ok(info) => info,
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::InvalidRecord | ErrorKind::InvalidTimestamp
                ) =>
            {
                // The search for the offending records reads the whole batch again, so it runs
                // without the log's lock.
                let config = log.config().clone();
                drop(log);
                let refused_records =
                    ValidatedRecords::find_refused(append.records.clone(), &config, append.now_ms)
                        .unwrap_or_default();
                return Err(AppendRejection { refused_records, ..refusal(self.name(), &error) });
            }
            Err(error) => return Err(refusal(self.name(), &error)),
        };

        if !info.duplicate {
            let bytes = info.size_in_bytes as u64;
            let mut state = self.state.lock();
            // If all earlier records were readable already, the new ones are all that can become
            // readable. That does not hold for a coordinator's append, because a marker also
            // releases the earlier records of its transaction.
            let adds_only_own_bytes = state.high_watermark() == info.first_offset
                && append.origin == AppendOrigin::Client;

            let changes = state.record_leader_append(log.log_end_offset(), append.now);
            self.progress.add_appended(bytes);
            if adds_only_own_bytes && state.high_watermark() == log.log_end_offset() {
                // No follower had to acknowledge: exactly these bytes became readable for
                // consumers.
                self.high_watermark.store(state.high_watermark(), Ordering::SeqCst);
                self.progress.add_visible(bytes);
                #[cfg(any(test, feature = "simulation"))]
                self.report_to_world(&state);
            } else {
                self.publish(&state, &changes);
            }

            drop((state, log));
            self.waiting.wake();
        }

        Ok(Appended { info, led_since })
    }
}

fn refusal(partition: &TopicPartition, error: &StorageError) -> AppendRejection {
    let code = error_code(error);
    if matches!(error.kind(), ErrorKind::Storage | ErrorKind::InvalidState) {
        tracing::error!(%partition, %error, "cannot append to the log");
    }
    AppendRejection::new(code, error.to_string())
}
