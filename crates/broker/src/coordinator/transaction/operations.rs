//! The coordinator's decisions about one transactional id. Each writes at most one record.

use std::collections::BTreeSet;

use milena_protocol::ErrorCode;
use milena_protocol::records::EndTransactionMarker;
use milena_storage::TopicPartition;

use super::metadata::{LAST_EPOCH, NO_TIMEOUT, TransactionMetadata, TransactionStatus};
use super::shard::{
    TransactionContext, TransactionShard, TransactionTimer, abort_and_fence, write_state,
};
use crate::coordinator::runtime::{
    CoordinatorShard, ProducerInstance, TxnMarker, warn_of_full_memory,
};

/// The memory limit for the ids of one partition of `__transaction_state`. Above it, new ids are
/// refused. It is lower in tests.
const MAX_STATE_BYTES: usize = if cfg!(test) { 1 << 20 } else { 256 << 20 };
/// Further memory for the partitions of transactions, so that new ids cannot stop a running
/// application.
const PARTITION_RESERVE_BYTES: usize = MAX_STATE_BYTES / 4;

/// An InitProducerId with a transactional id.
#[derive(Debug, Clone, Copy)]
pub(crate) struct InitProducer {
    /// None for a two-phase commit.
    pub(crate) timeout_ms: Option<i32>,
    /// The instance that asks for its next epoch (KIP-360). None for a new instance.
    pub(crate) sender: Option<ProducerInstance>,
    /// Whether an open transaction stays open, so that the new instance can end it (KIP-939).
    pub(crate) keeps_transaction: bool,
    /// An unused producer id. It is taken if the transactional id is new or has run out of epochs.
    pub(crate) new_id: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct InitializedProducer {
    pub(crate) producer: ProducerInstance,
    /// The id and epoch of the transaction that was kept.
    pub(crate) ongoing: Option<ProducerInstance>,
}

#[derive(Debug, Clone)]
pub(crate) struct AddPartitions {
    pub(crate) sender: ProducerInstance,
    pub(crate) partitions: BTreeSet<TopicPartition>,
    pub(crate) mode: AddPartitionsMode,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AddPartitionsMode {
    /// Below transaction version 2, the producer adds partitions before it writes to them.
    ByProducer,
    /// A partition's leader only verifies that the producer has added the partition to its
    /// transaction.
    VerifyOnly,
    /// With transaction version 2, the leader adds them.
    ByLeader,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct EndTransaction {
    pub(crate) sender: ProducerInstance,
    pub(crate) commit: bool,
    /// Whether the producer gets a new epoch (transaction version 2).
    pub(crate) is_v2: bool,
    /// An unused producer id. Required if the sender has [`LAST_EPOCH`] and `is_v2` bumps the
    /// epoch.
    pub(crate) new_id: Option<i64>,
}

/// Gives a producer a new epoch, which fences all earlier instances.
pub(super) fn init_producer(
    context: &mut TransactionContext<'_>,
    id: &str,
    init: InitProducer,
) -> Result<InitializedProducer, ErrorCode> {
    let config = &context.config.broker;
    let max_timeout_ms = i32::try_from(config.max_timeout.as_millis()).unwrap_or(i32::MAX);
    let timeout_ms = match init.timeout_ms {
        // Stay below NO_TIMEOUT, which marks a two-phase commit.
        Some(ms) if (1..=max_timeout_ms).contains(&ms) => ms.min(NO_TIMEOUT - 1),
        Some(_) => return Err(ErrorCode::INVALID_TRANSACTION_TIMEOUT),
        None => NO_TIMEOUT,
    };

    let Some(current) = context.state.ids.get(id) else {
        check_memory(context, id, MAX_STATE_BYTES)?;
        let producer =
            ProducerInstance::new(init.new_id, config.first_producer_epoch.clamp(0, LAST_EPOCH));
        write_state(context, id, Some(TransactionMetadata::new(producer, timeout_ms)), init.sender);
        return Ok(InitializedProducer { producer, ongoing: None });
    };

    // A sender with an outdated epoch is fenced, unless it may just not have learned its new epoch:
    // the response was lost, or its transaction timed out.
    if let Some(sender) = init.sender
        && sender != current.client()
    {
        if context.transient.last_producers.get(id) != Some(&sender) {
            return Err(ErrorCode::PRODUCER_FENCED);
        }
        if current.status == TransactionStatus::Empty {
            return Ok(InitializedProducer { producer: current.producer, ongoing: None });
        }
    }

    let producer = match current.client() {
        ProducerInstance { epoch: LAST_EPOCH.., .. } => ProducerInstance::new(init.new_id, 0),
        ProducerInstance { id, epoch } => ProducerInstance::new(id, epoch + 1),
    };
    let (next, ongoing) = match current.status {
        status if status.needs_markers() => return Err(ErrorCode::CONCURRENT_TRANSACTIONS),
        TransactionStatus::Ongoing if init.keeps_transaction => (
            TransactionMetadata { next_producer: Some(producer), timeout_ms, ..current.clone() },
            Some(current.producer),
        ),
        TransactionStatus::Ongoing => {
            // The producer retries this error, and gets its epoch when the abort is complete.
            let last_producer = init.sender.unwrap_or(ProducerInstance::NONE);
            abort_and_fence(context, id, current, Some(last_producer));
            return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
        }
        _ => (TransactionMetadata::new(producer, timeout_ms), None),
    };

    write_state(context, id, Some(next), init.sender);
    Ok(InitializedProducer { producer, ongoing })
}

/// Adds partitions to the transaction, and begins it if necessary. Returns those that are not in it
/// afterwards.
pub(super) fn add_partitions(
    context: &mut TransactionContext<'_>,
    id: &str,
    add: AddPartitions,
) -> Result<BTreeSet<TopicPartition>, ErrorCode> {
    let current = context.state.ids.get(id).ok_or(ErrorCode::INVALID_PRODUCER_ID_MAPPING)?;
    current.check_client(add.sender)?;
    if current.status.needs_markers() {
        return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
    }
    // A transaction that was kept for a two-phase commit can only be ended.
    if current.next_producer.is_some() {
        return Err(ErrorCode::INVALID_TXN_STATE);
    }

    let mut missing = add.partitions;
    missing.retain(|partition| !current.partitions.contains(partition));
    let is_change = !missing.is_empty() || current.status != TransactionStatus::Ongoing;
    if add.mode != AddPartitionsMode::VerifyOnly && is_change {
        check_memory(context, id, MAX_STATE_BYTES + PARTITION_RESERVE_BYTES)?;
        let mut next = TransactionMetadata {
            is_v2: add.mode == AddPartitionsMode::ByLeader,
            ..current.clone()
        };
        if next.status != TransactionStatus::Ongoing {
            next.status = TransactionStatus::Ongoing;
            next.started_at_ms = context.now_ms;
        }
        next.partitions.extend(std::mem::take(&mut missing));
        write_state(context, id, Some(next), None);
    }

    Ok(missing)
}

fn check_memory(context: &TransactionContext<'_>, id: &str, limit: usize) -> Result<(), ErrorCode> {
    if context.state.bytes <= limit {
        return Ok(());
    }
    warn_of_full_memory(
        id,
        limit,
        "the memory for transactions is full: reuse transactional ids, or lower \
         transactional.id.expiration.ms",
    );
    Err(ErrorCode::POLICY_VIOLATION)
}

/// Decides a transaction. Returns the id and epoch for the next one.
pub(super) fn end_transaction(
    context: &mut TransactionContext<'_>,
    id: &str,
    end: EndTransaction,
) -> Result<ProducerInstance, ErrorCode> {
    let mut metadata =
        context.state.ids.get(id).ok_or(ErrorCode::INVALID_PRODUCER_ID_MAPPING)?.clone();
    let status = metadata.status;

    // With transaction version 2, ending a transaction bumps the epoch. So a retried EndTxn has the
    // epoch before the current one.
    let may_be_repetition = if end.is_v2 {
        metadata.is_one_epoch_behind(end.sender)
    } else {
        end.sender == metadata.client()
    };
    if may_be_repetition && status.is_committed().is_some() {
        return repeat_end(context, id, metadata, end);
    }

    metadata.check_client(end.sender)?;
    match status {
        TransactionStatus::Ongoing => {}
        _ if status.needs_markers() => return Err(ErrorCode::CONCURRENT_TRANSACTIONS),
        // Accept the abort of an empty transaction, because the producer cannot know whether a
        // leader has added a partition, or still will.
        _ if end.is_v2 && !end.commit => metadata.started_at_ms = context.now_ms,
        _ => return Err(ErrorCode::INVALID_TXN_STATE),
    }

    metadata.status =
        if end.commit { TransactionStatus::PrepareCommit } else { TransactionStatus::PrepareAbort };
    metadata.is_v2 = end.is_v2;
    if end.is_v2 {
        metadata.bump_epoch();
        metadata.replace_exhausted_id(end.new_id);
    } else if metadata.next_producer.is_some() {
        // A new instance has kept this transaction (KIP-939). Bump the epoch in the markers, so
        // that they fence the old instance, which began it.
        metadata.producer.epoch = metadata.producer.epoch.saturating_add(1);
    }

    let client = metadata.client();
    write_state(context, id, Some(metadata), Some(end.sender));
    Ok(client)
}

/// Aborts an open transaction before its timeout. A two-phase commit has no timeout, and stays
/// open.
pub(super) fn expire(context: &mut TransactionContext<'_>, id: &str) -> bool {
    let Some(open) = context.state.ids.get(id).cloned() else { return false };
    let can_expire = open.status == TransactionStatus::Ongoing && open.timeout_ms != NO_TIMEOUT;
    if can_expire {
        abort_and_fence(context, id, &open, Some(open.client()));
    }
    can_expire
}

/// Answers an EndTxn for a transaction that is already decided, by an earlier request or by its
/// timeout.
fn repeat_end(
    context: &mut TransactionContext<'_>,
    id: &str,
    mut metadata: TransactionMetadata,
    end: EndTransaction,
) -> Result<ProducerInstance, ErrorCode> {
    if metadata.status.is_committed() != Some(end.commit) {
        return Err(ErrorCode::INVALID_TXN_STATE);
    }
    // A new instance has aborted the transaction, so the sender must not learn the new epoch.
    if context.transient.last_producers.get(id) == Some(&ProducerInstance::NONE) {
        return Err(ErrorCode::PRODUCER_FENCED);
    }
    if metadata.status.needs_markers() {
        return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
    }

    // The abort after a timeout bumps the epoch too, and may have used up the last one. The
    // producer then needs a new id.
    if metadata.replace_exhausted_id(end.new_id) {
        metadata.complete();
        write_state(context, id, Some(metadata.clone()), Some(end.sender));
    }
    Ok(metadata.client())
}

/// Returns the marker and the partitions of a transaction that was decided or loaded in
/// `coordinator_epoch`.
pub(super) fn pending_markers(
    context: &TransactionContext<'_>,
    id: &str,
    coordinator_epoch: i32,
) -> Result<(TxnMarker, BTreeSet<TopicPartition>), ErrorCode> {
    let metadata = context.state.ids.get(id).ok_or(ErrorCode::NOT_COORDINATOR)?;
    if !metadata.status.needs_markers() || coordinator_epoch != context.coordinator_epoch {
        return Err(ErrorCode::NOT_COORDINATOR);
    }

    let end = EndTransactionMarker {
        commit: metadata.status == TransactionStatus::PrepareCommit,
        coordinator_epoch,
    };

    let marker = TxnMarker { producer: metadata.producer, end, bumps_epoch: metadata.is_v2 };
    // The partitions of a deleted topic need no marker.
    let partitions = metadata
        .partitions
        .iter()
        .filter(|name| context.cluster.partition(&name.topic, name.partition).is_some());
    Ok((marker, partitions.cloned().collect()))
}

/// Writes the Complete record after all markers were written, so that the id can begin its next
/// transaction. This runs as a timer, which retries the write if it is refused.
pub(super) fn complete_transaction(
    context: &mut TransactionContext<'_>,
    id: &str,
    coordinator_epoch: i32,
) -> Result<(), ErrorCode> {
    // Called only for its check that the transaction still awaits completion in this epoch.
    pending_markers(context, id, coordinator_epoch)?;
    TransactionShard::on_timer(context, TransactionTimer::Complete(id.to_owned()));
    Ok(())
}
