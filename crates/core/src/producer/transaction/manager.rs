//! [`TransactionManager`]: sends the requests of a transactional producer to its coordinators, one
//! at a time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::{ApiKey, ErrorCode};

use super::error::is_always_fatal;
use super::requests::{ErrorEffect, NewPartition, TxnRequest, TxnResponse, unsupported};
use super::state::{TransactionCalls, TransactionEnd, TransactionPhase as Phase, UnfinishedCall};
use super::{TransactionError, TransactionFailure, TransactionHandle, TransactionOffsets};
use crate::client::{Completion, RequestManager, Turn, UnsentRequest};
use crate::config::ProducerConfig;
use crate::metadata::RefreshReason;
use crate::network::{
    Lane, NodeApiVersions, NodeId, NodeStateChange, RequestFailure, RequestToken, StateChange,
};
use crate::producer::policy::{CONCURRENT_BACKOFF, CONCURRENT_RETRIES};
use crate::producer::producer_state::{RecordHandling, TransactionProgress};
use crate::producer::{ProduceError, ProducerIdentity, ProducerState, RecordAccumulator};
use crate::time::Instant;
use crate::warnings::{Activity, FailureStreak};

type ProducerTurn<'a> = Turn<'a, ProducerState>;

/// An idle producer raises its epoch at this interval. Otherwise the coordinator forgets its
/// transactional.id after a week.
const RENEWAL_INTERVAL: Duration = Duration::from_hours(24);

/// The pause before the producer retries its first InitProducerId, if that got no response.
///
/// The first InitProducerId carries no epoch. If the unanswered request is only delayed, and
/// reaches the coordinator after the retry, the coordinator takes it for a newer producer and
/// fences us. The pause gives it time to arrive before the retry, when it does no harm (behaviour
/// transactions_20).
const FIRST_INIT_PAUSE: Duration = Duration::from_secs(2);

/// A coordinator counts as fast once it has answered EndTxn within this time, which is half of the
/// pause that the `MarkerWatch` tries to avoid.
const FAST_END_MAX: Duration = CONCURRENT_BACKOFF.checked_div(2).unwrap();

/// The failures since the last successful request.
#[derive(Debug, Default)]
struct FailedAttempts {
    count: u32,
    /// Whether a commit among them was sent to a broker. An attempt can also fail before that, in
    /// the lookup of the coordinator. Later failures do not clear this, because they say nothing
    /// about the earlier attempt.
    may_have_committed: bool,
    retry_at: Instant,
    last_error: Option<Arc<str>>,
    streak: FailureStreak,
}

/// A request that has no result yet.
#[derive(Debug)]
struct SubmittedRequest {
    token: RequestToken,
    request: TxnRequest,
}

/// Kafka: `TransactionManager`. The engine polls it after the Sender, so that it sees the Sender's
/// results in the same turn.
#[derive(Debug)]
pub(in crate::producer) struct TransactionManager {
    handle: Arc<TransactionHandle>,
    accumulator: Arc<RecordAccumulator>,
    max_block: Duration,
    features: TransactionFeatures,
    /// The producer id and epoch that the coordinator has assigned last. `None` only until the
    /// first InitProducerId has succeeded. The copy in [`ProducerState`] is also `None` while the
    /// epoch is being raised, so that the Sender waits.
    last_identity: Option<ProducerIdentity>,
    renew_at: Instant,
    /// The offsets in the open transaction.
    accepted_offsets: Vec<Arc<TransactionOffsets>>,
    submitted: Option<SubmittedRequest>,
    failed: FailedAttempts,
}

impl TransactionManager {
    pub(in crate::producer) fn new(
        config: &ProducerConfig,
        handle: Arc<TransactionHandle>,
        accumulator: Arc<RecordAccumulator>,
    ) -> Self {
        Self {
            handle,
            accumulator,
            max_block: config.max_block,
            features: TransactionFeatures::default(),
            last_identity: None,
            renew_at: Instant::FAR_FUTURE,
            accepted_offsets: Vec::new(),
            submitted: None,
            failed: FailedAttempts::default(),
        }
    }

    /// Fails the transaction if one of its records has failed, or if it has timed out.
    fn check_records(&self, turn: &mut ProducerTurn<'_>) {
        match self.accumulator.take_first_failure() {
            Some((_, ProduceError::TransactionAborted)) | None => {}
            Some((partition, error)) => {
                let failure = TransactionFailure::of_record(partition, &error);
                let is_fatal =
                    failure.code.is_some_and(|code| is_always_fatal(code, &turn.state.settings));
                if is_fatal {
                    self.fail_producer(failure, turn);
                } else {
                    self.fail_transaction(failure, turn);
                }
            }
        }

        if turn.now >= turn.state.transaction_deadline() {
            let timeout = turn.state.settings.timeout;
            let cause =
                self.wait_reason(turn).map(|cause| format!(": {cause}")).unwrap_or_default();
            let text = format!("it timed out after `transaction.timeout.ms` ({timeout:?}){cause}");
            self.fail_transaction(TransactionFailure::temporary(text), turn);
        }
    }

    /// Fails the transaction if the topic of one of its offsets was recreated. Offsets can wait for
    /// a coordinator for a long time.
    fn check_offsets(&self, turn: &mut ProducerTurn<'_>) {
        let waiting = self.handle.lock().offsets.front().map(Arc::clone);
        if turn.state.transaction.handling != RecordHandling::Discard
            && let Some(failure) = waiting.and_then(|offsets| offsets.recreation_failure())
        {
            self.fail_transaction(failure, turn);
        }
    }

    fn fail_transaction(&self, failure: TransactionFailure, turn: &mut ProducerTurn<'_>) {
        // If a broker may know the transaction, one of its requests may still be on its way, and
        // must not affect the next transaction. See `check_epoch`.
        let is_known_to_broker = turn.state.transaction.started_at.is_some();
        turn.state.transaction.needs_new_epoch |= is_known_to_broker;
        self.handle.update(|calls| calls.fail(failure));
    }

    fn fail_producer(&self, failure: TransactionFailure, turn: &mut ProducerTurn<'_>) {
        turn.state
            .fail(ProduceError::Fatal { code: failure.code, cause: Arc::clone(&failure.text) });
        turn.poll_again = true;
        self.handle.update(|calls| calls.finish(Phase::FatalError(failure)));
    }

    /// Tells the Sender what to do with the records, and cancels a request that adds partitions or
    /// offsets if the abort does not have to wait for it.
    fn follow_phase(&mut self, phase: &Phase, turn: &mut ProducerTurn<'_>) {
        let handling = match phase {
            Phase::Preparing | Phase::Committing => RecordHandling::Flush,
            Phase::Aborting | Phase::AbortableError(_) | Phase::FatalError(_) => {
                RecordHandling::Discard
            }
            _ => RecordHandling::Send,
        };
        if turn.state.transaction.handling != handling {
            turn.state.transaction.handling = handling;
            turn.poll_again = true;
        }

        // A transaction that will be aborted needs no more partitions or offsets. But below TV2, an
        // addition that is in flight could reopen the transaction after its end. So there we cancel
        // only an unsent request, and otherwise wait for the response.
        let is_obsolete = |SubmittedRequest { token, request }: &mut SubmittedRequest| {
            let is_in_flight = turn.client.asked_node(*token).is_some();
            let can_cancel = turn.state.settings.is_v2 || !is_in_flight;
            handling == RecordHandling::Discard && request.is_addition() && can_cancel
        };
        if let Some(obsolete) = self.submitted.take_if(is_obsolete) {
            turn.client.cancel(obsolete.token);
        }
    }

    /// Stops the Sender between two transactions, if the next one needs a new epoch.
    fn check_epoch(&self, turn: &mut ProducerTurn<'_>) {
        // Below TV2, consecutive transactions share a producer epoch, so a broker cannot tell which
        // of them a request belongs to. Suppose that the EndTxn of one transaction is delayed, and
        // its retry succeeds. If the first copy arrives in the middle of the next transaction, the
        // coordinator commits half of that one. A delayed batch can join the wrong transaction in
        // the same way.
        //
        // So every event that may leave a request on its way sets `needs_new_epoch`. Raising the
        // epoch aborts an open transaction, so it waits until this one has ended. Clearing the
        // identity then stops the Sender, and makes `next_request` send InitProducerId. With TV2,
        // the response to EndTxn already brings a new epoch.
        let ProducerState { transaction, settings, .. } = &*turn.state;
        let is_due = transaction.needs_new_epoch
            || turn.now >= self.renew_at
            || self.features.has_v2() != settings.is_v2;
        if is_due && transaction.started_at.is_none() {
            turn.state.clear_identity();
        }
    }

    /// Returns the request that is due. Completes a call that needs no further request.
    fn next_request(&mut self, phase: &Phase, turn: &mut ProducerTurn<'_>) -> Option<TxnRequest> {
        match *phase {
            Phase::Uninitialized | Phase::FatalError(_) => return None,
            Phase::Initializing { keeps_prepared } => {
                return Some(TxnRequest::InitProducerId { keeps_prepared });
            }
            _ => self.check_epoch(turn),
        }

        let Some(identity) = turn.state.identity() else {
            return Some(TxnRequest::InitProducerId { keeps_prepared: false });
        };

        // A transaction ends only when all its partitions and offsets are added, and all its
        // records have their results.
        let has_records = self.accumulator.has_open_results();
        let addition = self.next_addition(turn.state, has_records);
        if addition.is_some() || has_records {
            return addition;
        }

        match phase {
            Phase::Committing | Phase::Aborting if turn.state.transaction.started_at.is_some() => {
                return Some(TxnRequest::End { commits: *phase == Phase::Committing });
            }
            // No broker knows the transaction, so it needs no EndTxn.
            Phase::Committing | Phase::Aborting => {
                let is_committed_by_coordinator = false;
                self.end_transaction(is_committed_by_coordinator, turn);
            }
            // Abort now, without waiting for the application, which may be busy for a long time.
            // Below transaction version 2, the coordinator's own abort would fence this producer.
            Phase::AbortableError(_) if turn.state.is_transaction_overdue(turn.now) => {
                return Some(TxnRequest::End { commits: false });
            }
            Phase::Preparing => {
                // The epoch identifies the prepared transaction, so no later one may have it.
                turn.state.transaction.needs_new_epoch = true;
                turn.state.transaction.is_prepared = true;
                self.handle.update(|calls| {
                    if calls.phase == Phase::Preparing {
                        calls.finish(Phase::Prepared(identity));
                    }
                });
            }
            _ => {}
        }
        None
    }

    fn next_addition(&self, state: &ProducerState, has_records: bool) -> Option<TxnRequest> {
        let transaction = &state.transaction;
        if transaction.handling == RecordHandling::Discard {
            return None;
        }

        if !transaction.new_partitions.is_empty() {
            let mut partitions: Vec<_> = transaction
                .new_partitions
                .iter()
                .map(|(queue, partition)| NewPartition {
                    partition: partition.clone(),
                    queue: *queue,
                })
                .collect();
            partitions.sort_unstable();
            return Some(TxnRequest::AddPartitions(partitions));
        }

        let offsets = Arc::clone(self.handle.lock().offsets.front()?);
        if state.settings.is_v2 {
            // Send the offsets after the records. If two brokers add partitions to the transaction
            // concurrently, Kafka's coordinator rejects one of them, and that broker then waits for
            // 20 ms.
            if has_records && transaction.handling == RecordHandling::Flush {
                return None;
            }
        } else if !transaction.groups.contains(&offsets.group_id) {
            return Some(TxnRequest::AddOffsets(Arc::clone(&offsets.group_id)));
        }
        Some(TxnRequest::CommitOffsets(offsets))
    }

    /// Submits one attempt. The client never hedges or repeats it: a second copy could fence this
    /// producer or end its next transaction.
    fn submit(&mut self, request: TxnRequest, turn: &mut ProducerTurn<'_>) {
        let ProducerState { transaction, settings, .. } = &mut *turn.state;
        if request.is_addition() {
            transaction.started_at.get_or_insert(turn.now);
        }
        if matches!(request, TxnRequest::End { .. }) {
            transaction.ending_at = Some(turn.now);
        }

        let unsent =
            UnsentRequest::new(request.build(settings, self.last_identity), Instant::FAR_FUTURE);
        let unsent = UnsentRequest { lane: Lane::Transaction, ..unsent };
        let token = turn.client.submit(request.target(settings), unsent, turn.now);
        self.submitted = Some(SubmittedRequest { token, request });
    }

    fn handle_success(
        &mut self,
        request: TxnRequest,
        response: &TxnResponse,
        turn: &mut ProducerTurn<'_>,
    ) {
        self.failed = FailedAttempts::default();
        self.renew_at = turn.now + RENEWAL_INTERVAL;

        let is_first_init = self.last_identity.is_none();
        if let Some(identity) = response.identity {
            self.last_identity = Some(identity);
            turn.state.set_identity(identity);
            turn.state.transaction.needs_new_epoch = false;
        }

        let ProducerState { transaction, settings, .. } = &mut *turn.state;
        match request {
            TxnRequest::InitProducerId { .. } => {
                settings.is_v2 = self.features.has_v2();
                // With TV2, new partitions need no request. Below TV2, the Sender lists them again
                // if they still have to be added.
                transaction.new_partitions.clear();

                if is_first_init {
                    transaction.started_at = response.prepared.map(|_| turn.now);
                    transaction.is_prepared = response.prepared.is_some();
                    self.handle.update(|calls| {
                        calls.finish(response.prepared.map_or(Phase::Ready, Phase::Prepared));
                    });
                }
            }
            TxnRequest::AddPartitions(partitions) => {
                for NewPartition { queue, .. } in partitions {
                    transaction.new_partitions.remove(&queue);
                    transaction.partitions.insert(queue);
                }
            }
            TxnRequest::AddOffsets(group) => {
                transaction.groups.insert(group);
            }
            TxnRequest::CommitOffsets(offsets) => {
                self.accepted_offsets.push(offsets);
                self.handle.update(TransactionCalls::pop_offsets);
            }
            TxnRequest::End { commits } => {
                settings.is_coordinator_fast |=
                    transaction.ending_at.is_some_and(|at| turn.now - at < FAST_END_MAX);

                // With TV2, a batch that arrives before the markers are written makes its leader
                // sleep for 20 ms. So hold the next transaction's batches until the `MarkerWatch`
                // finds the markers written. With a slow coordinator, asking it about the markers
                // would cost more time than it saves.
                if settings.is_v2 && settings.is_coordinator_fast {
                    transaction.held_until = turn.now + CONCURRENT_BACKOFF;
                }

                self.end_transaction(commits, turn);
            }
        }
    }

    fn end_transaction(&mut self, is_committed: bool, turn: &mut ProducerTurn<'_>) {
        for of_group in self.accepted_offsets.drain(..) {
            if is_committed {
                (of_group.on_commit)(&of_group.offsets);
            }
        }

        let TransactionProgress { needs_new_epoch, held_until, started_at, .. } =
            turn.state.transaction;
        let timeout = turn.state.settings.timeout;
        if is_committed && let Some(started_at) = started_at {
            self.handle.lock().last_end =
                Some(TransactionEnd::Committed { duration: turn.now - started_at, timeout });
        } else if turn.state.is_transaction_overdue(turn.now) {
            self.handle.lock().last_end = Some(TransactionEnd::TimedOut { timeout });
        }

        turn.state.transaction =
            TransactionProgress { needs_new_epoch, held_until, ..TransactionProgress::default() };
        self.check_epoch(turn);

        if is_committed {
            return self.handle.update(|calls| calls.finish(Phase::Ready));
        }

        // If `check_epoch` has asked for a new epoch, the abort waits for it, so that it can report
        // a fenced producer. After InitProducerId, `next_request` calls this function again.
        if turn.state.identity().is_none() {
            return;
        }

        self.handle.update(|calls| {
            // If the driver has aborted by itself at the timeout, the error stays until the
            // application has aborted too.
            if !matches!(calls.phase, Phase::AbortableError(_)) {
                calls.finish(Phase::Ready);
            }
        });
    }

    fn handle_error(
        &mut self,
        request: TxnRequest,
        response: TxnResponse,
        turn: &mut ProducerTurn<'_>,
    ) {
        let ProducerState { transaction, settings, .. } = &*turn.state;
        let code = response.code;

        // If no partition or group was added successfully, the coordinator may have nothing to
        // abort.
        let may_be_empty =
            !settings.is_v2 && transaction.partitions.is_empty() && transaction.groups.is_empty();

        // This error means that the transactional.id has expired. That happens only without an open
        // transaction, so there is nothing to abort. With librdkafka's behaviour the producer then
        // goes on: InitProducerId gets it a new producer id, unless a successor has taken over.
        let has_expired =
            settings.survives_id_expiry && code == ErrorCode::INVALID_PRODUCER_ID_MAPPING;

        let is_abort = matches!(request, TxnRequest::End { commits: false });
        let has_nothing_to_abort =
            has_expired || (may_be_empty && code == ErrorCode::INVALID_TXN_STATE);
        if is_abort && has_nothing_to_abort {
            turn.state.transaction.needs_new_epoch |= has_expired;
            return self.handle_success(request, &TxnResponse::default(), turn);
        }

        let failure = request.failure(response, settings);
        let lacks_rights = matches!(
            code,
            ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
                | ErrorCode::CLUSTER_AUTHORIZATION_FAILED
        );
        match request.effect_of(code, turn.state) {
            ErrorEffect::Retry => {
                turn.client.note_coordinator_error(&request.target(settings), code);

                // The topic may have returned with fewer partitions. The batch is not sent before
                // its partition is added, so no produce response would show that.
                let is_addition = matches!(request, TxnRequest::AddPartitions(_));
                if is_addition && code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION {
                    turn.client.metadata.request_update(RefreshReason::Stale(code));
                }

                let is_busy = code == ErrorCode::CONCURRENT_TRANSACTIONS
                    && self.failed.count < CONCURRENT_RETRIES;
                self.retry(is_busy.then_some(CONCURRENT_BACKOFF), failure.text, turn);
            }
            // A refusal says only that this attempt has not committed (behaviour
            // transaction_errors_11). Suppose that the coordinator has written the commit, but its
            // response was lost. The retry can reach a former coordinator, or a successor whose log
            // has lost that commit. Neither knows the transaction, so both answer
            // INVALID_TXN_STATE, exactly as for one that has timed out. If we reported an abort,
            // the application would send its records again, and they would be written twice.
            ErrorEffect::Abortable | ErrorEffect::Fatal if self.failed.may_have_committed => {
                let text = format!(
                    "an earlier attempt may have committed the transaction, but its retry was \
                     refused: {failure}"
                );
                self.fail_producer(TransactionFailure { text: text.into(), ..failure }, turn);
            }
            ErrorEffect::Abortable => self.fail_transaction(failure, turn),
            // The permission may be granted later, so `init` can be called again.
            ErrorEffect::Fatal if lacks_rights && self.last_identity.is_none() => {
                self.handle.update(|calls| {
                    calls.set_result(Err(TransactionError::NotAuthorized(failure)));
                    calls.phase = Phase::Uninitialized;
                });
            }
            ErrorEffect::Fatal => self.fail_producer(failure, turn),
        }
    }

    fn handle_failure(
        &mut self,
        completion: &Completion,
        failure: &RequestFailure,
        turn: &mut ProducerTurn<'_>,
    ) {
        let pause = match failure {
            RequestFailure::UnsupportedVersion { .. } | RequestFailure::Encode(_) => {
                return self.fail_producer(unsupported(failure, &turn.state.settings), turn);
            }
            RequestFailure::Authentication(failure) => {
                self.interrupt_call(|_| Some(TransactionError::Authentication(failure.clone())));
                None
            }
            _ => {
                // The broker may still read the request, so get a new epoch, which keeps it from
                // affecting the next transaction.
                turn.state.transaction.needs_new_epoch = true;
                if let Some(node) = completion.node {
                    turn.client.network.close(
                        (node.id, Lane::Transaction),
                        "its request is sent again",
                        turn.now,
                    );
                }

                match self.last_identity {
                    None => Some(FIRST_INIT_PAUSE),
                    // The first retry is immediate, and later ones back off.
                    Some(_) if self.failed.count == 0 => Some(Duration::ZERO),
                    Some(_) => None,
                }
            }
        };

        self.retry(pause, failure.to_string().into(), turn);
    }

    /// Delays the next request by `pause`, or else by the usual backoff.
    fn retry(&mut self, pause: Option<Duration>, error: Arc<str>, turn: &mut ProducerTurn<'_>) {
        tracing::debug!(%error, "repeating a request of the transaction");
        let pause = pause.unwrap_or_else(|| turn.client.backoff().after(self.failed.count));
        let id = format_args!("`{}`", turn.state.settings.transactional_id);
        turn.client.warnings().note_failure(
            &mut self.failed.streak,
            Activity::Transaction,
            id,
            &error,
            turn.now,
        );

        self.failed.count = self.failed.count.saturating_add(1);
        self.failed.retry_at = turn.now + pause;
        self.failed.last_error = Some(error);
    }

    /// Describes the coordinator that the manager waits for.
    fn wait_reason(&self, turn: &ProducerTurn<'_>) -> Option<Arc<str>> {
        let last_error = self.failed.last_error.clone();
        let Some(SubmittedRequest { token, request }) = &self.submitted else { return last_error };

        let cause = turn.client.wait_reason(*token, turn.now).or(last_error);
        let cause = cause.as_deref().unwrap_or("it is not available");
        let target = request.target(&turn.state.settings);
        Some(format!("waiting for {target}: {cause}").into())
    }

    /// Ends the application's wait after max.block.ms. Returns the deadline.
    fn check_call_deadline(&self, turn: &ProducerTurn<'_>) -> Instant {
        let timeout = self.max_block;
        let deadline = match &mut self.handle.lock().unfinished {
            Some(unfinished) => *unfinished.deadline.get_or_insert(turn.now + timeout),
            None => Instant::FAR_FUTURE,
        };

        if turn.now < deadline {
            return deadline;
        }

        let cause = self.wait_reason(turn).unwrap_or_else(|| {
            let records = self.accumulator.incomplete_records();
            format!("{records} records are not acknowledged").into()
        });
        self.interrupt_call(|unfinished| {
            // The application may have begun or repeated a call meanwhile.
            if unfinished.deadline != Some(deadline) {
                return None;
            }
            Some(TransactionError::TimedOut { call: unfinished.call.name(), timeout, cause })
        });
        deadline
    }

    /// Ends the application's wait if `error` returns one. The driver continues with the call.
    fn interrupt_call(&self, error: impl FnOnce(&UnfinishedCall) -> Option<TransactionError>) {
        self.handle.update(|calls| {
            if let Some(unfinished) = &mut calls.unfinished
                && let Some(error) = error(unfinished)
            {
                unfinished.interruption = Some(error);
                unfinished.deadline = Some(Instant::FAR_FUTURE);
            }
        });
    }
}

impl RequestManager<ProducerState> for TransactionManager {
    fn poll(&mut self, turn: &mut ProducerTurn<'_>) -> Instant {
        self.check_records(turn);
        self.check_offsets(turn);

        let phase = self.handle.lock().phase.clone();
        self.follow_phase(&phase, turn);

        if matches!(phase, Phase::AbortableError(_)) && self.accumulator.incomplete_batches() == 0 {
            self.handle.update(TransactionCalls::report_error);
        }

        if self.submitted.is_none()
            && turn.now >= self.failed.retry_at
            && let Some(request) = self.next_request(&phase, turn)
        {
            self.submit(request, turn);
        }

        let times = [
            self.check_call_deadline(turn),
            self.failed.retry_at,
            self.renew_at,
            turn.state.transaction_deadline(),
        ];
        times.into_iter().filter(|at| *at > turn.now).fold(Instant::FAR_FUTURE, Instant::min)
    }

    fn handle_completion(&mut self, completion: Completion, turn: &mut ProducerTurn<'_>) {
        let is_completed = |submitted: &mut SubmittedRequest| submitted.token == completion.token;
        let Some(SubmittedRequest { request, .. }) = self.submitted.take_if(is_completed) else {
            return;
        };

        let is_sent_commit =
            matches!(request, TxnRequest::End { commits: true }) && completion.node.is_some();
        let earlier_failures = self.failed.count;

        match request.decode(&completion, turn.client, turn.now) {
            Ok(response) if response.code.is_ok() => self.handle_success(request, &response, turn),
            Ok(response)
                if request.needs_confirmed_coordinator(response.code, &turn.state.settings)
                    && !completion.is_coordinator_confirmed() =>
            {
                // A former coordinator may have answered, so look the coordinator up again. The
                // result comes back under the same token, so the request counts as submitted again.
                self.submitted = Some(SubmittedRequest { token: completion.token, request });
                turn.client.confirm_coordinator(completion, turn.now);
            }
            Ok(response) => self.handle_error(request, response, turn),
            Err(failure) => self.handle_failure(&completion, &failure, turn),
        }

        // Only `retry` raises the count of failures. It is called only if the result leaves the
        // outcome open, so a commit that was sent and is retried may have succeeded.
        let is_repeated = self.failed.count > earlier_failures;
        if is_sent_commit && is_repeated {
            self.failed.may_have_committed = true;
        }
    }

    fn handle_node(&mut self, change: &NodeStateChange, turn: &mut ProducerTurn<'_>) {
        turn.client.fail_unauthenticated(change);

        if change.change == StateChange::Ready
            && let Some(versions) = turn.client.network.api_versions(change.node)
        {
            self.features.update(change.node.id, versions);
            turn.state.settings.accepts_late_batches = !self.features.verifies_partitions();
        }
    }

    fn close(&mut self, _: &mut ProducerTurn<'_>) -> bool {
        self.handle.abandon();
        !matches!(self.handle.lock().phase, Phase::Committing | Phase::Aborting)
    }
}

impl Drop for TransactionManager {
    fn drop(&mut self) {
        let failure = TransactionFailure::permanent("its driver has ended");
        self.handle.update(|calls| calls.finish(Phase::FatalError(failure)));
    }
}

#[derive(Clone, Copy, Debug)]
struct BrokerSupport {
    has_v2: bool,
    verifies_partitions: bool,
}

/// What the brokers support, from their ApiVersions responses.
#[derive(Debug, Default)]
struct TransactionFeatures {
    /// The highest epoch of the finalized features, and its transaction.version.
    finalized: Option<(i64, i16)>,
    brokers: BTreeMap<NodeId, BrokerSupport>,
}

impl TransactionFeatures {
    fn update(&mut self, node: NodeId, versions: &NodeApiVersions) {
        self.finalized =
            self.finalized.max(Some(versions.finalized_feature("transaction.version")));

        // A bootstrap address is not connected again, so its entry would never be updated.
        if node >= 0 {
            let has =
                |api, version| versions.versions(api).is_some_and(|range| range.max >= version);
            let has_v2 = has(ApiKey::Produce, 12) && has(ApiKey::EndTxn, 5);
            let verifies_partitions = has(ApiKey::AddPartitionsToTxn, 4);
            self.brokers.insert(node, BrokerSupport { has_v2, verifies_partitions });
        }
    }

    fn has_v2(&self) -> bool {
        self.finalized.is_some_and(|(_, level)| level >= 2)
            && self.brokers.values().all(|broker| broker.has_v2)
    }

    /// Whether all leaders refuse a batch that is not part of an open transaction (Kafka 3.6 and
    /// later).
    fn verifies_partitions(&self) -> bool {
        self.brokers.values().all(|broker| broker.verifies_partitions)
    }
}
