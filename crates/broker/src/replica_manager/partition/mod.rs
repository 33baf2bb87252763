//! [`Partition`]: a replica with its role and its log.

mod append;
mod view;

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use milena_protocol::messages::fetch_response::EpochEndOffset;
use milena_protocol::{ErrorCode, Uuid};
use milena_storage::{
    ErrorKind, Log, LogConfig, LogHandle, LogReader, StorageError, TopicPartition,
};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::disk_write_monitor::DiskWriteMonitor;
use super::purgatory::{Waiter, WaiterRegistration, Watchers};
use super::replication_queues::{AlterPartitionItem, FetchCommand, ReplicationQueues};
use crate::cluster_state;
use crate::replica_manager::replica::{
    AlterPartition, AlterPartitionResult, Changes, FollowedPartition, FollowerAppend,
    FollowerFetch, LogEnd, ReplicationState, Role, Roles, SessionClock, divergence,
    truncation_offset,
};

pub(crate) use self::append::{AppendRejection, Appended, LeaderAppend};
use self::view::ProgressCounters;
pub(crate) use self::view::{PartitionProgress, PartitionView};

/// `DeleteRecordsRequest.HIGH_WATERMARK`.
const HIGH_WATERMARK: i64 = -1;

/// A partition of which this broker has a replica (Kafka: `Partition`).
///
/// Lock order: [`LogHandle::change_files`] when the log is truncated, then the log, then `state`.
///
/// Roles change under the locks of log and state; records are appended and logs truncated under the
/// log's lock. So no change to the log is made in an outdated role. No code waits for the disk
/// while it holds the lock of `state`.
#[derive(Debug)]
pub(crate) struct Partition {
    topic_id: Uuid,
    log: Arc<LogHandle>,
    state: Mutex<ReplicationState>,
    /// Copy of the high watermark in `state`, for readers without its lock.
    high_watermark: AtomicI64,
    /// The leader epoch since which this broker leads without interruption.
    led_since: AtomicI64,
    /// Increases before and after each truncation, so it is odd during one.
    truncation_steps: AtomicU64,
    progress: ProgressCounters,
    /// Set when this broker stops serving the partition: the error for requests that still hold a
    /// reference.
    gone: OnceLock<ErrorCode>,
    /// Whether the broker is stopping, so that nothing may be appended as a follower.
    closing: AtomicBool,
    waiting: Arc<Watchers>,
    queues: ReplicationQueues,
    disk_writes: Arc<DiskWriteMonitor>,
    /// One permit: of all appends that may wait for the disk, only one uses a thread.
    blocking_appends: Arc<Semaphore>,
}

impl Partition {
    /// Creates a partition without a role.
    pub(super) fn new(
        topic_id: Uuid,
        log: Arc<LogHandle>,
        state: ReplicationState,
        queues: ReplicationQueues,
        disk_writes: Arc<DiskWriteMonitor>,
    ) -> Self {
        Self {
            topic_id,
            log,
            high_watermark: AtomicI64::new(state.high_watermark()),
            state: Mutex::new(state),
            led_since: AtomicI64::new(-1),
            truncation_steps: AtomicU64::new(0),
            progress: ProgressCounters::default(),
            gone: OnceLock::new(),
            closing: AtomicBool::new(false),
            waiting: Arc::default(),
            queues,
            disk_writes,
            blocking_appends: Arc::new(Semaphore::new(1)),
        }
    }

    /// Stops serving the partition. All requests get an error, including those that are waiting.
    pub(super) fn stop(&self) {
        self.stop_serving(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    }

    /// Like [`stop`](Self::stop), because the log directory has failed (Kafka:
    /// `Partition.markOffline`).
    pub(super) fn go_offline(&self) {
        self.stop_serving(ErrorCode::KAFKA_STORAGE_ERROR);
    }

    fn stop_serving(&self, reason: ErrorCode) {
        // Keep the first error.
        let _already_stopped = self.gone.set(reason);
        self.queues.send_fetch_command(FetchCommand::Unfollow(self.name().clone()));
        self.wake_for_event();
    }

    /// Refuses further appends as a follower, because the broker is stopping. An append that is in
    /// progress finishes before the log is closed.
    pub(super) fn stop_following(&self) {
        self.closing.store(true, Ordering::SeqCst);
    }

    /// Makes this broker leader or follower. Ignores an epoch that is not newer. Blocking.
    pub(super) fn update_roles(&self, state: &cluster_state::PartitionRegistration, now: Duration) {
        let log = self.log.log().lock();
        let mut own = self.state.lock();
        // This broker leads without interruption only if it has not missed a leader epoch, because
        // another broker may have led in that epoch.
        let continues_leading =
            own.role() == Role::Leader && own.roles().leader_epoch >= state.leader_epoch - 1;
        let Some(changes) = own.update_roles(roles(state), log.log_end_offset(), now) else {
            return;
        };

        self.publish(&own, &changes);
        let role = own.role();
        if role == Role::Leader && !continues_leading {
            // Store it under the lock of `state`, so that a reader that sees the new role sees this
            // epoch, too.
            self.led_since.store(i64::from(state.leader_epoch), Ordering::SeqCst);
        }
        drop(own);

        let command = match role {
            Role::Leader => {
                log.assign_leader_epoch(state.leader_epoch);
                FetchCommand::Unfollow(self.name().clone())
            }
            Role::Follower(leader) if leader >= 0 => {
                let partition = FollowedPartition {
                    name: self.name().clone(),
                    topic_id: self.topic_id,
                    leader_epoch: state.leader_epoch,
                };
                FetchCommand::Follow { leader, partition }
            }
            Role::Follower(_) => FetchCommand::Unfollow(self.name().clone()),
        };

        // Send it under the log's lock, so that the commands are in the order of the leader epochs.
        self.queues.send_fetch_command(command);
        drop(log);
        self.wake_for_event();
    }

    /// Applies the topic's settings. `config` runs with the lock of the log, so that older settings
    /// never replace newer ones. Blocking.
    pub(super) fn update_config(&self, config: impl FnOnce() -> LogConfig, now: Duration) {
        let mut log = self.log.log().lock();
        log.set_config(config());
        let mut state = self.state.lock();
        let changes = state.set_min_insync_replicas(log.config().min_insync_replicas, now);
        self.apply_changes(&state, changes);
    }

    pub(crate) fn topic_id(&self) -> Uuid {
        self.topic_id
    }

    pub(crate) fn name(&self) -> &TopicPartition {
        self.log.topic_partition()
    }

    pub(crate) fn log(&self) -> &LogHandle {
        &self.log
    }

    pub(crate) fn reader(&self) -> &LogReader {
        self.log.reader()
    }

    /// The leader's id, −1 for none, and the leader epoch.
    pub(crate) fn leader(&self) -> (i32, i32) {
        let state = self.state.lock();
        (state.roles().leader, state.roles().leader_epoch)
    }

    /// The leader's epoch.
    pub(crate) fn leader_epoch(&self) -> i32 {
        self.state.lock().roles().leader_epoch
    }

    /// Checks that this broker leads the partition, and that the client has the current leader
    /// epoch (Kafka: `Partition.checkCurrentLeaderEpoch`). An epoch of −1 checks only the role.
    pub(crate) fn check_leader(&self, current_leader_epoch: i32) -> Result<(), ErrorCode> {
        match self.check_replica(current_leader_epoch)? {
            Role::Leader => Ok(()),
            Role::Follower(_) => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        }
    }

    /// Like [`check_leader`](Self::check_leader), for a client that may read from a follower, too.
    /// Returns this broker's role.
    pub(crate) fn check_replica(&self, current_leader_epoch: i32) -> Result<Role, ErrorCode> {
        if let Some(reason) = self.gone.get() {
            return Err(*reason);
        }

        let state = self.state.lock();
        let leader_epoch = state.roles().leader_epoch;
        if current_leader_epoch != -1 && current_leader_epoch < leader_epoch {
            return Err(ErrorCode::FENCED_LEADER_EPOCH);
        }
        if current_leader_epoch > leader_epoch {
            return Err(ErrorCode::UNKNOWN_LEADER_EPOCH);
        }
        Ok(state.role())
    }

    /// The offset after the last record that all in-sync replicas have.
    pub(crate) fn high_watermark(&self) -> i64 {
        self.high_watermark.load(Ordering::SeqCst)
    }

    /// The offset up to which all transactions have a replicated marker.
    pub(crate) fn last_stable_offset(&self) -> i64 {
        self.reader().last_stable_offset(self.high_watermark())
    }

    /// Whether this new leader's high watermark has reached the log end offset of its election, so
    /// that it can answer ListOffsets (KIP-207).
    pub(crate) fn knows_high_watermark(&self) -> bool {
        self.is_known_high_watermark(self.high_watermark())
    }

    /// Like [`knows_high_watermark`](Self::knows_high_watermark), for the high watermark of a view.
    pub(crate) fn is_known_high_watermark(&self, high_watermark: i64) -> bool {
        high_watermark >= self.state.lock().takeover_offset()
    }

    /// Whether an append with acks=all is complete: `None` while it waits for followers (Kafka:
    /// `Partition.checkEnoughReplicasReachOffset`).
    pub(crate) fn check_enough_replicas(
        &self,
        appended: &Appended,
    ) -> Option<Result<(), ErrorCode>> {
        match self.gone.get() {
            Some(&ErrorCode::KAFKA_STORAGE_ERROR) => {
                return Some(Err(ErrorCode::KAFKA_STORAGE_ERROR));
            }
            Some(_) => return Some(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)),
            None => {}
        }

        let state = self.state.lock();
        // If this broker was a follower since the append, it may have truncated the record.
        if state.role() != Role::Leader || self.led_since() != appended.led_since {
            return Some(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER));
        }
        if state.high_watermark() <= appended.info.last_offset {
            return None;
        }

        let enough = state.maximal_isr_len() >= state.min_isr();
        Some(if enough { Ok(()) } else { Err(ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND) })
    }

    /// The in-sync followers that a consumer can read `offset` from, the one with the longest log
    /// first (KIP-392).
    pub(crate) fn preferred_read_replicas(&self, offset: i64) -> Vec<i32> {
        self.state.lock().preferred_read_replicas(offset)
    }

    /// Records that a follower fetches from `offset`, so it has all records before it.
    ///
    /// `leader_epoch` is the epoch in which the request was checked against this log, or −1 if the
    /// follower sends no epoch. If the epoch has changed since, the fetch is rejected, because the
    /// follower's records may differ from this log's.
    pub(crate) fn update_follower_fetch_state(
        &self,
        fetch: FollowerFetch,
        leader_epoch: i32,
        now: Duration,
    ) -> Result<(), ErrorCode> {
        let mut state = self.state.lock();
        if leader_epoch >= 0 && leader_epoch != state.roles().leader_epoch {
            return Err(ErrorCode::FENCED_LEADER_EPOCH);
        }

        let changes = state.update_follower_fetch_state(fetch, now)?;
        self.apply_changes(&state, changes);
        Ok(())
    }

    /// Whether the replica is in the ISR that the controller has confirmed.
    pub(crate) fn is_in_sync(&self, replica: i32) -> bool {
        self.state.lock().isr().contains(&replica)
    }

    /// See [`ReplicationState::set_follower_idle`].
    pub(crate) fn set_follower_idle(&self, replica: i32, session: &Arc<SessionClock>) {
        self.state.lock().set_follower_idle(replica, session);
    }

    /// See [`ReplicationState::end_follower_session`].
    pub(crate) fn end_follower_session(&self, replica: i32) {
        self.state.lock().end_follower_session(replica);
    }

    /// Records the log start offset of a follower.
    pub(crate) fn update_follower_log_start(&self, replica: i32, log_start_offset: i64) {
        if self.state.lock().update_follower_log_start(replica, log_start_offset) {
            self.waiting.wake();
        }
    }

    /// Moves the log start offset to `offset`, or to the high watermark if it is −1. Returns the
    /// new log start offset (Kafka: `Partition.deleteRecordsOnLeader`).
    ///
    /// Followers get it with the response to their next fetch.
    pub(crate) fn delete_records(&self, offset: i64) -> Result<i64, ErrorCode> {
        let mut log = self.log.log().lock();
        self.check_leader(-1)?;
        let policy = log.config().cleanup_policy;
        if policy.compact && !policy.delete {
            return Err(ErrorCode::POLICY_VIOLATION);
        }

        let high_watermark = self.high_watermark();
        let offset = if offset == HIGH_WATERMARK { high_watermark } else { offset };
        log.delete_records(offset, high_watermark).map_err(|error| error_code(&error))?;

        drop(log);
        self.wake_for_event();
        Ok(offset)
    }

    /// The smallest log start offset of all live replicas (Kafka:
    /// `Partition.lowWatermarkIfLeader`).
    pub(crate) fn low_watermark(&self, is_alive: impl Fn(i32) -> bool) -> Result<i64, ErrorCode> {
        self.check_leader(-1)?;
        let own = self.reader().log_start_offset();
        Ok(self.state.lock().low_watermark(own, is_alive))
    }

    /// Removes lagging followers from the ISR, and advances the high watermark without them. Called
    /// periodically.
    pub(super) fn maybe_shrink_isr(&self, now: Duration) {
        let mut state = self.state.lock();
        let changes = state.maybe_shrink_isr(now);
        self.apply_changes(&state, changes);
    }

    /// Called when a replica's broker is no longer alive.
    pub(super) fn handle_follower_failure(&self, replica: i32, now: Duration) {
        let mut state = self.state.lock();
        let changes = state.handle_follower_failure(replica, now);
        self.apply_changes(&state, changes);
        // DeleteRecords waits for live replicas only.
        self.waiting.wake();
    }

    /// Whether `request` is still to be sent to the controller.
    pub(super) fn is_pending(&self, request: &AlterPartition) -> bool {
        self.state.lock().pending_alter_partition() == Some(request)
    }

    /// Applies the controller's response to `request`.
    pub(super) fn handle_alter_partition_response(
        &self,
        request: &AlterPartition,
        result: AlterPartitionResult,
        now: Duration,
    ) {
        let is_altered = matches!(result, AlterPartitionResult::Altered { .. });
        let mut state = self.state.lock();
        let changes = state.handle_alter_partition_response(request, result, now);
        self.apply_changes(&state, changes);
        drop(state);

        if is_altered {
            // Only one ISR change can be pending, so another follower may have been unable to join
            // the ISR. Wake its waiting fetch, so that it is checked again.
            self.wake_for_event();
        }
    }

    /// Whether the state is locked, so that requests for the role would wait.
    #[cfg(test)]
    pub(super) fn state_is_locked(&self) -> bool {
        self.state.is_locked()
    }

    /// The current counters for a fetch of a follower, or of a consumer.
    pub(crate) fn progress(&self, follower: bool) -> PartitionProgress {
        self.progress.get(follower)
    }

    /// Wakes `waiter` at every append, and at every other event that changes the result of a
    /// request. `index` identifies the partition to the waiter.
    pub(crate) fn register(&self, waiter: &Arc<Waiter>, index: usize) -> WaiterRegistration {
        self.waiting.register(waiter, index)
    }

    /// Whether the registration is with this partition, and not with one of a deleted topic of this
    /// name.
    pub(crate) fn has_registered(&self, registration: &WaiterRegistration) -> bool {
        registration.is_in(&self.waiting)
    }

    /// Wakes all waiters for an event other than an append. Call it after every change that affects
    /// what a fetch returns.
    pub(crate) fn wake_for_event(&self) {
        #[cfg(any(test, feature = "simulation"))]
        if let Some(state) = self.state.try_lock() {
            self.report_to_world(&state);
        }
        self.progress.add_event();
        self.waiting.wake();
    }

    /// The end offset of the reader's last epoch in this log, if the reader has records that this
    /// log does not have (KIP-595, diverging epoch).
    pub(crate) fn diverging_epoch(
        &self,
        last_fetched_epoch: i32,
        fetch_offset: i64,
    ) -> Option<EpochEndOffset> {
        if last_fetched_epoch < 0 {
            return None;
        }
        self.reader().with_leader_epochs(|epochs, end| {
            divergence(epochs, end, last_fetched_epoch, fetch_offset)
        })
    }

    /// The largest known epoch at or below `leader_epoch`, with the offset after its last record;
    /// (−1, −1) for none.
    pub(crate) fn end_offset_for_epoch(&self, leader_epoch: i32) -> (i32, i64) {
        let end_offset = self
            .reader()
            .with_leader_epochs(|epochs, end| epochs.end_offset_for(leader_epoch, end));
        end_offset.unwrap_or((-1, -1))
    }

    /// The leader epoch of the record at `offset`. For a log without epochs it is the current
    /// leader epoch.
    pub(crate) fn epoch_for_offset(&self, offset: i64) -> i32 {
        let epoch = self.reader().with_leader_epochs(|epochs, _| {
            epochs.epoch_for_offset(offset).or(epochs.latest_epoch())
        });
        epoch.unwrap_or_else(|| self.leader_epoch())
    }

    /// The end of this replica's log.
    pub(super) fn log_end(&self) -> LogEnd {
        let reader = self.reader();
        let (end_offset, last_epoch) =
            reader.with_leader_epochs(|epochs, end| (end, epochs.latest_epoch()));
        LogEnd {
            start_offset: reader.log_start_offset(),
            end_offset,
            last_epoch,
            high_watermark: self.high_watermark(),
        }
    }

    /// Appends records that were fetched from the leader of `leader_epoch`.
    pub(super) fn append_as_follower(
        &self,
        leader_epoch: i32,
        append: FollowerAppend,
        now_ms: i64,
    ) -> Result<(), ErrorCode> {
        let reader = self.reader();
        // An empty log may have to restart at the offset of the leader's first batch. That replaces
        // files, so take the lock for such changes, which comes before the log's lock.
        let is_empty = reader.log_start_offset() == reader.log_end_offset();
        let _files = is_empty.then(|| self.log.change_files());

        self.follow(leader_epoch, |log| {
            log.append_as_follower(append.records, now_ms)?;
            let (changes, high_watermark) = {
                let mut state = self.state.lock();
                let changes =
                    state.record_follower_append(log.log_end_offset(), append.high_watermark);
                (changes, state.high_watermark())
            };

            if append.log_start_offset > log.log_start_offset() {
                log.delete_records(append.log_start_offset, high_watermark)?;
            }
            Ok(changes)
        })
    }

    /// Truncates the records that the leader of `leader_epoch` does not have.
    pub(super) fn truncate(
        &self,
        leader_epoch: i32,
        leader_end: &EpochEndOffset,
        now_ms: i64,
    ) -> Result<(), ErrorCode> {
        self.run_truncation(leader_epoch, |log| {
            let offset = truncation_offset(&log.leader_epochs(), log.log_end_offset(), leader_end);
            log.truncate_to(offset, now_ms)
        })
    }

    /// Truncates all records from `offset` on.
    pub(super) fn truncate_to(
        &self,
        leader_epoch: i32,
        offset: i64,
        now_ms: i64,
    ) -> Result<(), ErrorCode> {
        self.run_truncation(leader_epoch, |log| log.truncate_to(offset, now_ms))
    }

    /// Deletes all records and restarts the log at `offset`.
    pub(super) fn truncate_fully_and_start_at(
        &self,
        leader_epoch: i32,
        offset: i64,
        now_ms: i64,
    ) -> Result<(), ErrorCode> {
        self.run_truncation(leader_epoch, |log| log.truncate_fully_and_start_at(offset, now_ms))
    }

    /// Runs a truncation as a follower. It invalidates all open views of the partition.
    fn run_truncation(
        &self,
        leader_epoch: i32,
        truncate: impl FnOnce(&mut Log) -> Result<(), StorageError>,
    ) -> Result<(), ErrorCode> {
        let _files = self.log.change_files();
        self.follow(leader_epoch, |log| {
            let old_end = log.log_end_offset();
            let high_watermark = self.high_watermark();

            // The counter is odd until the second increment, so that `PartitionView::check` also
            // fails for a view that is taken during the truncation.
            self.truncation_steps.fetch_add(1, Ordering::SeqCst);
            let truncated = truncate(log);
            let partition = self.name();
            let end = log.log_end_offset();
            {
                let mut state = self.state.lock();
                state.record_truncation(end);
                state.record_log_start(log.log_start_offset());
                self.publish(&state, &Changes::default());
            }

            self.truncation_steps.fetch_add(1, Ordering::SeqCst);

            if end < high_watermark {
                tracing::warn!(
                    %partition,
                    leader_epoch,
                    old_end,
                    end,
                    high_watermark,
                    "truncating the log below its high watermark: committed records are lost \
                     unless the leader has them"
                );
            } else if end < old_end {
                tracing::info!(
                    %partition,
                    leader_epoch,
                    old_end,
                    end,
                    "truncating the log to match the leader's"
                );
            }
            truncated.map(|()| Changes::default())
        })?;

        self.wake_for_event();
        Ok(())
    }

    /// Changes the log, if this broker still follows the leader of `leader_epoch`.
    ///
    /// The role cannot change while the log is locked. `state` is not locked meanwhile, since
    /// requests that check the role must not wait for the disk.
    fn follow(
        &self,
        leader_epoch: i32,
        change: impl FnOnce(&mut Log) -> Result<Changes, StorageError>,
    ) -> Result<(), ErrorCode> {
        let mut log = self.log.log().lock();
        let is_stopped = self.gone.get().is_some() || self.closing.load(Ordering::SeqCst);
        let (role, current_epoch) = {
            let state = self.state.lock();
            (state.role(), state.roles().leader_epoch)
        };
        if is_stopped || role == Role::Leader || current_epoch != leader_epoch {
            return Err(ErrorCode::FENCED_LEADER_EPOCH);
        }

        match change(&mut log) {
            Ok(changes) => {
                self.publish(&self.state.lock(), &changes);
                if changes.high_watermark.is_some() {
                    // Wake the waiting fetches, because consumers may read from this follower.
                    self.waiting.wake();
                }
                Ok(())
            }
            Err(error) => {
                tracing::error!(
                    partition = %log.topic_partition(),
                    %error,
                    "cannot apply the leader's records to the log"
                );
                Err(error_code(&error))
            }
        }
    }

    /// The leader epoch since which this broker leads without interruption; `None` if it does not
    /// lead.
    pub(crate) fn leads_since(&self) -> Option<i32> {
        let state = self.state.lock();
        let leads = state.role() == Role::Leader && self.gone.get().is_none();
        leads.then(|| self.led_since())
    }

    fn led_since(&self) -> i32 {
        i32::try_from(self.led_since.load(Ordering::SeqCst)).unwrap_or(-1)
    }

    /// Publishes the high watermark, wakes the requests that wait for it, and sends an ISR change
    /// to the controller.
    fn apply_changes(&self, state: &ReplicationState, changes: Changes) {
        self.publish(state, &changes);
        if changes.high_watermark.is_some() {
            self.waiting.wake();
        }

        if let Some(request) = changes.alter_partition {
            let topic_id = self.topic_id;
            let partition = self.name().clone();
            self.queues.send_alter_partition(AlterPartitionItem { topic_id, partition, request });
        }
    }

    /// Copies the high watermark to the places where readers find it without the lock of `state`.
    /// Wakes no request.
    fn publish(&self, state: &ReplicationState, changes: &Changes) {
        self.high_watermark.store(state.high_watermark(), Ordering::SeqCst);
        if changes.high_watermark.is_some() {
            self.reader().remove_replicated_transactions(state.high_watermark());
            self.progress.add_unknown_bytes();
        }
        #[cfg(any(test, feature = "simulation"))]
        self.report_to_world(state);
    }
}

fn roles(state: &cluster_state::PartitionRegistration) -> Roles {
    Roles {
        leader: state.leader,
        leader_epoch: state.leader_epoch,
        partition_epoch: state.partition_epoch,
        isr: state.isr.clone(),
        replicas: state.replicas.clone(),
    }
}

/// Maps an error of the log to Kafka's error code.
pub(crate) fn error_code(error: &StorageError) -> ErrorCode {
    match error.kind() {
        ErrorKind::CorruptMessage => ErrorCode::CORRUPT_MESSAGE,
        // Kafka returns INVALID_RECORD, too, since it supports only one message format
        // (`ProduceRequest.validateRecords`).
        ErrorKind::UnsupportedForMessageFormat | ErrorKind::InvalidRecord => {
            ErrorCode::INVALID_RECORD
        }
        ErrorKind::MessageTooLarge => ErrorCode::MESSAGE_TOO_LARGE,
        ErrorKind::RecordListTooLarge => ErrorCode::RECORD_LIST_TOO_LARGE,
        ErrorKind::InvalidTimestamp => ErrorCode::INVALID_TIMESTAMP,
        ErrorKind::OutOfOrderSequence => ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
        ErrorKind::InvalidProducerEpoch => ErrorCode::INVALID_PRODUCER_EPOCH,
        ErrorKind::InvalidTxnState => ErrorCode::INVALID_TXN_STATE,
        ErrorKind::CoordinatorFenced => ErrorCode::TRANSACTION_COORDINATOR_FENCED,
        // The batch must be verified again, and all producers retry this code.
        ErrorKind::StaleVerification => ErrorCode::NOT_ENOUGH_REPLICAS,
        ErrorKind::OffsetOutOfRange => ErrorCode::OFFSET_OUT_OF_RANGE,
        ErrorKind::InvalidConfig => ErrorCode::INVALID_CONFIG,
        ErrorKind::InvalidState => ErrorCode::UNKNOWN_SERVER_ERROR,
        ErrorKind::Storage => ErrorCode::KAFKA_STORAGE_ERROR,
    }
}
