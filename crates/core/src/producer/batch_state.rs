//! The decision whether a batch is complete, sent again, split, renumbered or failed (Kafka:
//! `Sender.completeBatch`, `TransactionManager.canRetry`).
//!
//! This file decides whether a record is written once, twice or never. Each batch has one
//! [`BatchState`], and only [`decide`] changes it. That function is pure: `produce_attempt.rs`
//! collects its inputs, and carries out the [`Action`] that it returns.
//!
//! # What the leader does
//!
//! For each producer and partition, the leader remembers the epoch and the sequence numbers of the
//! last five batches. It handles a batch in this order:
//!
//! 1. It validates the size and the records. So such a refusal says nothing about an earlier
//!    attempt of the same batch.
//! 2. It refuses an epoch that is older than the one it has seen last.
//! 3. If it remembers exactly this range of sequence numbers, it acknowledges the batch without
//!    writing it again.
//! 4. It writes the batch if that continues the sequence, or starts a newer epoch at 0. Otherwise
//!    it answers OUT_OF_ORDER_SEQUENCE_NUMBER. But a leader that has forgotten the producer accepts
//!    any sequence number.
//!
//! # What follows for the producer
//!
//! * Only a response about the batch itself acknowledges it. A later batch proves nothing, because
//!   of the exception in step 4.
//! * A batch that may be in the log is *in doubt*. It is sent again with the same bytes, because
//!   nothing else is recognised in step 3.
//! * The doubt ends only with an acknowledgement, or when the real leader *denies* the batch, which
//!   means that the leader's sequence error shows that the batch is not in its log. Only then may
//!   the batch get new sequence numbers.
//! * If none of this can decide, the batch fails, and `maybe_written()` tells the caller that it
//!   may be in the log.
//!
//! A batch can also end without this function, when delivery.timeout.ms passes or the producer
//! closes. Its state then stays as it is.
//!
//! `batch_state/table.rs` pins the result for every state and error code. `batch_state/model.rs`
//! runs this function and the bookkeeping of sequences against a small broker, through all short
//! histories of faults.

#[cfg(test)]
mod model;
#[cfg(test)]
mod table;

use milena_protocol::ErrorCode;

use super::policy::{CONCURRENT_RETRIES, Guarantee, Policy};

/// A batch fails when it gets INVALID_PRODUCER_EPOCH this often. Each of these attempts had another
/// producer id, so a further one is unlikely to help.
const FENCED_ATTEMPTS_MAX: u32 = 3;

/// What the attempts that have ended say about a batch and its partition's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BatchState {
    /// The batch was never sent, or brokers have refused each attempt before the append. Only in
    /// this state is `maybe_written()` false.
    NotWritten,
    /// An attempt may have written it with its present sequence numbers, or may still do so.
    InDoubt,
    /// The batch is a piece of a batch that was in doubt when it had to be split. The leader may
    /// have the whole batch, but does not look for pieces.
    PieceInDoubt,
    /// It was in doubt, but the leader has denied having it, or its topic was replaced. It may get
    /// new sequence numbers. The caller still hears that it may be written, because a leader that
    /// has forgotten the producer gives the same answer.
    Denied,
    /// The leader has confirmed that it is in the log.
    Acknowledged,
}

/// Something that has happened to a batch.
#[derive(Clone, Copy, Debug)]
pub(crate) enum BatchEvent {
    /// An attempt to send it has ended.
    Attempt(AttemptOutcome, BatchContext),
    /// The batch is about to get new sequence numbers, although the leader has acknowledged a later
    /// batch of the old sequence.
    Overtaken,
    /// Its topic was deleted and recreated.
    TopicReplaced,
    /// The metadata has returned to a former topic, where the batch had this state. The replacement
    /// was only outdated metadata.
    TopicRestored(BatchState),
}

/// How an attempt has ended.
#[derive(Clone, Copy, Debug)]
pub(crate) enum AttemptOutcome {
    /// The leader has answered without an error. With acks=0, the socket has taken the request.
    Acknowledged,
    Error(BrokerError),
    /// The request has timed out, its connection was closed, or the producer has stopped waiting
    /// because there is a new leader.
    NoResponse {
        /// Whether a request that was larger than those of Java's producer may have ended the
        /// connection.
        is_request_oversized: bool,
    },
    /// The request could not be built, for example because the broker supports none of its
    /// versions.
    NotSent,
}

/// A broker's error for a batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BrokerError {
    pub(crate) code: ErrorCode,
    /// Whether the response names some records of the batch as invalid, but not all of them
    /// (KIP-467).
    pub(crate) names_some_records: bool,
    pub(crate) has_log_start_offset: bool,
    /// Whether other brokers have confirmed that this one is the leader, or there are no others.
    pub(crate) is_leader_confirmed: bool,
}

/// The facts about a batch and its partition at the end of an attempt.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchContext {
    /// The attempts that count against `retries`, including this one unless it is exempt.
    pub(crate) attempts: u32,
    pub(crate) size: BatchSize,
    /// Whether delivery.timeout.ms has passed during the attempt, so that the records have already
    /// failed.
    pub(crate) has_expired: bool,
    /// Whether an earlier batch of the same sequence is in flight, or will be sent again with its
    /// present sequence numbers.
    pub(crate) follows_pending_batch: bool,
    /// The attempts that have ended with INVALID_PRODUCER_EPOCH, including this one.
    pub(crate) fenced_attempts: u32,
}

/// Whether a batch can be split, and whether Java's producer would have built it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BatchSize {
    SingleRecord,
    /// Several records within batch.size.
    Normal,
    /// Several records, and more than batch.size.
    Grown,
}

/// What the producer does with the batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// The producer reports success for the records.
    Complete,
    /// The producer sends the batch again after a backoff.
    Retry,
    /// The producer sends the batch again without a backoff, as soon as the batches before it are
    /// sent.
    RetryInTurn,
    /// Like `Retry`, and meanwhile it asks other brokers who the leader is.
    ConfirmLeader,
    /// The producer gives up the partition's sequence. When no batch is in flight or in doubt any
    /// more, the waiting ones get new sequence numbers in the next epoch (KIP-360), or with the
    /// next producer id.
    StartNewEpoch,
    /// The producer replaces the batch by smaller ones, which share its sequence numbers and
    /// inherit its new state.
    Split,
    /// The producer fails the records that the response names, and sends the others in a new epoch.
    RemoveInvalidRecords,
    /// The producer fails the records. The responses to the following batches show whether that has
    /// left a gap in the sequence (behaviour idempotence_33).
    Fail,
    /// The producer fails the records, and accepts no more.
    FailProducer,
}

impl BatchState {
    /// Whether the log may have the batch, or the whole of which it is a piece, with the present
    /// sequence numbers.
    pub(crate) fn is_in_doubt(self) -> bool {
        matches!(self, Self::InDoubt | Self::PieceInDoubt)
    }

    /// The state after one more attempt that may have written the batch.
    fn with_doubt(self) -> Self {
        if self == Self::PieceInDoubt { self } else { Self::InDoubt }
    }

    /// The state when the log does not have the batch.
    fn without_doubt(self) -> Self {
        if self.is_in_doubt() { Self::Denied } else { self }
    }
}

/// Returns the new state of a batch after `event`, and what to do with the batch.
pub(crate) fn decide(state: BatchState, event: BatchEvent, policy: Policy) -> (BatchState, Action) {
    match event {
        BatchEvent::Attempt(outcome, circumstances) => {
            let (state, action) = after_attempt(state, outcome, circumstances, policy);

            // The caller has been told that the records have failed, and may have sent them again.
            // So this batch is never retried. An acknowledgement still helps, because it shows that
            // the sequence has no gap.
            let must_end = circumstances.has_expired && action != Action::Complete;
            (state, if must_end { Action::Fail } else { action })
        }
        // A leader accepts a batch behind a missing one only if it has forgotten the producer, or
        // if a delayed request has filled the gap. In both cases its denial of the earlier batch
        // proves nothing. So that batch fails if an unanswered attempt may have written it. If
        // every attempt was refused, it cannot be in the log, and is written late, as in Java
        // (behaviour idempotence_60).
        BatchEvent::Overtaken if state == BatchState::NotWritten => (state, Action::RetryInTurn),
        BatchEvent::Overtaken => (state, Action::Fail),
        // The new topic has a new log, without any of our batches (behaviour field_10).
        BatchEvent::TopicReplaced => (state.without_doubt(), Action::RetryInTurn),
        // The batch gets its former sequence numbers back, so it is in doubt again.
        BatchEvent::TopicRestored(former) if former.is_in_doubt() => (former, Action::RetryInTurn),
        BatchEvent::TopicRestored(_) => (state, Action::RetryInTurn),
    }
}

fn after_attempt(
    state: BatchState,
    outcome: AttemptOutcome,
    circumstances: BatchContext,
    policy: Policy,
) -> (BatchState, Action) {
    match outcome {
        AttemptOutcome::Acknowledged => (BatchState::Acknowledged, Action::Complete),
        AttemptOutcome::Error(error) if is_refused_before_append(error.code) => {
            after_error(state, error, circumstances, policy)
        }
        AttemptOutcome::Error(error) => {
            after_error(state.with_doubt(), error, circumstances, policy)
        }
        // The leader may or may not have written the batch, and recognises a duplicate only by the
        // exact range of its sequence numbers. Suppose that it did write 60..=69. If we now sent
        // 60..=64, it would answer OUT_OF_ORDER_SEQUENCE_NUMBER, and we would report a failure for
        // records that are in the log. So a missing response never splits a batch, however large it
        // is (behaviour accumulator_62).
        //
        // If the request had too many batches for a gateway, the next requests carry fewer of them.
        // Java's producer would not have sent so large a request, so such a failure is retried even
        // if `retries` is used up.
        AttemptOutcome::NoResponse { is_request_oversized } => {
            let may_retry = circumstances.attempts <= policy.retries || is_request_oversized;
            (state.with_doubt(), if may_retry { Action::Retry } else { Action::Fail })
        }
        AttemptOutcome::NotSent => (state, Action::Fail),
    }
}

/// Decides what happens to a batch after a broker's error. If the error leaves open whether this
/// attempt was written, `state` already says so.
fn after_error(
    state: BatchState,
    error: BrokerError,
    circumstances: BatchContext,
    policy: Policy,
) -> (BatchState, Action) {
    let BatchContext { attempts, size, fenced_attempts, .. } = circumstances;
    let guarantee = policy.guarantee;
    let has_retries = attempts <= policy.retries;

    // Removing records changes the range of sequence numbers, which a batch in doubt must keep. A
    // transaction fails with its first invalid record anyway. And without an ordering guarantee,
    // later batches would overtake the valid records (behaviours accumulator_67, accumulator_69).
    let may_remove_records = !state.is_in_doubt()
        && has_retries
        && matches!(guarantee, Guarantee::Ordered | Guarantee::Idempotent);

    match error.code {
        // Some brokers answer a duplicate with this error instead of its offset (behaviour
        // idempotence_31). If no attempt can have written the batch, the broker has only found a
        // lower sequence number than it expects, and the next arm applies.
        ErrorCode::DUPLICATE_SEQUENCE_NUMBER if state.is_in_doubt() => {
            (BatchState::Acknowledged, Action::Complete)
        }
        ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
        | ErrorCode::DUPLICATE_SEQUENCE_NUMBER
        | ErrorCode::UNKNOWN_PRODUCER_ID
            if policy.is_idempotent() =>
        {
            after_sequence_error(state, error, circumstances, guarantee)
        }
        // The producer gives up its id (see `may_share_id`), and the leader will accept the next
        // one. But the leader rejects an old epoch before it checks for duplicates, so a batch that
        // may already be written has to fail.
        ErrorCode::INVALID_PRODUCER_EPOCH
            if guarantee == Guarantee::Idempotent
                && fenced_attempts < FENCED_ATTEMPTS_MAX
                && !state.is_in_doubt() =>
        {
            (state, Action::StartNewEpoch)
        }
        // With transactions, the `TransactionManager` decides whether a failed batch ends the
        // transaction or the producer.
        ErrorCode::PRODUCER_FENCED if guarantee == Guarantee::Idempotent => {
            (state, Action::FailProducer)
        }
        // Kafka sends this error only in transactions, but Azure Event Hubs is reported to send it
        // to other producers too, and then for each later batch. Only a fatal error tells the
        // application to build a new producer (behaviour idempotence_65).
        ErrorCode::INVALID_PRODUCER_ID_MAPPING if policy.is_invalid_id_fatal() => {
            (state, Action::FailProducer)
        }
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED => (state, Action::FailProducer),
        // The coordinator is still completing the previous transaction. These retries are quick, so
        // they would use up a small `retries`.
        ErrorCode::CONCURRENT_TRANSACTIONS
            if guarantee == Guarantee::Transactional && attempts <= CONCURRENT_RETRIES =>
        {
            (state, Action::Retry)
        }
        _ if error.names_some_records && may_remove_records => {
            (state, Action::RemoveInvalidRecords)
        }
        // The leader will never take these bytes, so even a batch in doubt is split, as in Java. If
        // the whole is not in the log, the pieces continue the sequence and are written.
        // RECORD_LIST_TOO_LARGE means that a grown batch exceeds the topic's segment.bytes.
        ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE
            if size != BatchSize::SingleRecord && policy.splits_large_batches() =>
        {
            (if state.is_in_doubt() { BatchState::PieceInDoubt } else { state }, Action::Split)
        }
        // An invalid record fails its whole batch. A grown batch is split first, so that no more
        // records fail than in Java. That cannot help a batch in doubt: the piece with the invalid
        // record would leave a gap, which the pieces behind it could never cross.
        ErrorCode::INVALID_RECORD | ErrorCode::INVALID_TIMESTAMP
            if size == BatchSize::Grown && !state.is_in_doubt() =>
        {
            (state, Action::Split)
        }
        code if policy.is_exempt_from_retries(code) => (state, Action::Retry),
        code if code.is_retriable() && has_retries => (state, Action::Retry),
        _ => (state, Action::Fail),
    }
}

/// The broker says that the batch neither continues the sequence nor repeats a batch that it
/// remembers.
///
/// These retries ignore `retries`, as in Java: the cause is another batch or the broker's state,
/// and delivery.timeout.ms still applies.
fn after_sequence_error(
    state: BatchState,
    error: BrokerError,
    circumstances: BatchContext,
    guarantee: Guarantee,
) -> (BatchState, Action) {
    // This is the usual cause: with 0..=9 and 10..=19 in flight, any failure of the first batch
    // makes the leader refuse the second one. The gap will close, so the sequence goes on
    // (behaviour idempotence_32). A batch in doubt stays in doubt, because delayed copies of both
    // batches may still be written.
    if circumstances.follows_pending_batch {
        return (state, Action::RetryInTurn);
    }

    // The gap is real, and only a new epoch gets past it. In a transaction, that would abort the
    // records that are already written.
    if guarantee == Guarantee::Transactional {
        return (state, Action::Fail);
    }

    // Without log_start_offset, the partition has left the broker while the broker was building the
    // response. Java also just tries again.
    if error.code == ErrorCode::UNKNOWN_PRODUCER_ID && !error.has_log_start_offset {
        return (state, Action::Retry);
    }

    // A former leader that does not know of its successor also lacks the batch, while the successor
    // may have written it. If we believed the former leader, the successor would write the batch
    // again in the new epoch (behaviour unhealthy_36).
    if state.is_in_doubt() && !error.is_leader_confirmed {
        return (state, Action::ConfirmLeader);
    }

    // A leader that has written 60..=69 answers the piece 60..=64 exactly as it would if earlier
    // records were missing. So this is not a denial, and in a new epoch the piece could be written
    // a second time (behaviour accumulator_62).
    if state == BatchState::PieceInDoubt {
        return (state, Action::Fail);
    }

    // The leader has looked for this very batch, and does not have it (behaviour idempotence_62).
    // One risk remains, as in every Kafka client. If the gap comes from a batch that has expired,
    // delayed requests with that batch and this one can still arrive before the new epoch does.
    // This batch is then written twice.
    (state.without_doubt(), Action::StartNewEpoch)
}

/// Whether this error for a batch means that another producer may have the batch's producer id.
/// The producer must then give up that id, whatever becomes of the batch (behaviour
/// idempotence_66).
///
/// A cluster that was wiped, but has kept its cluster id, assigns producer ids from 0 again.
/// Suppose that A from before the wipe and B from after it both have the id 0, and that A has moved
/// on to epoch 1, so that the leader refuses B's epoch 0. If B just raised its epoch, both would
/// count from 0 in epoch 1, and the leader would acknowledge the batches of one as duplicates of
/// the other's, without writing them.
///
/// The error can also concern a former epoch of the producer itself. It cannot tell these cases
/// apart, and an unnecessary new id costs only a backoff and a request.
pub(crate) fn may_share_id(code: ErrorCode, policy: Policy) -> bool {
    code == ErrorCode::INVALID_PRODUCER_EPOCH && policy.guarantee == Guarantee::Idempotent
}

/// Whether brokers return this error only before they append the batch.
///
/// Any other error leaves a doubt. For example, a leader answers NOT_LEADER_OR_FOLLOWER or
/// REQUEST_TIMED_OUT also while it waits for its followers, and those may have copied the batch by
/// then.
fn is_refused_before_append(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NOT_ENOUGH_REPLICAS
            | ErrorCode::CONCURRENT_TRANSACTIONS
            | ErrorCode::UNKNOWN_TOPIC_ID
            | ErrorCode::INCONSISTENT_TOPIC_ID
            | ErrorCode::CORRUPT_MESSAGE
            | ErrorCode::INVALID_RECORD
            | ErrorCode::INVALID_TIMESTAMP
            | ErrorCode::MESSAGE_TOO_LARGE
            | ErrorCode::RECORD_LIST_TOO_LARGE
            | ErrorCode::INVALID_TOPIC_EXCEPTION
            | ErrorCode::INVALID_REQUIRED_ACKS
            | ErrorCode::UNSUPPORTED_COMPRESSION_TYPE
            | ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT
            | ErrorCode::POLICY_VIOLATION
            | ErrorCode::TOPIC_AUTHORIZATION_FAILED
            | ErrorCode::CLUSTER_AUTHORIZATION_FAILED
            | ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
            | ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
            | ErrorCode::DUPLICATE_SEQUENCE_NUMBER
            | ErrorCode::UNKNOWN_PRODUCER_ID
            | ErrorCode::INVALID_PRODUCER_EPOCH
            | ErrorCode::INVALID_PRODUCER_ID_MAPPING
            | ErrorCode::PRODUCER_FENCED
            | ErrorCode::INVALID_TXN_STATE
            | ErrorCode::TRANSACTION_ABORTABLE
    )
}
