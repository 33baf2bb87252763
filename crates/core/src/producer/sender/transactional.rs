//! The Sender's part of a transaction: which partitions may send, and which records fail with it.
//!
//! The `TransactionManager` talks to the coordinator, and writes into `ProducerState` what the
//! Sender must do with the records. The Sender reports back through the same state: the partitions
//! that must be added, and whether the next transaction needs a new epoch.

use std::sync::Arc;

use milena_protocol::ErrorCode;

use super::in_flight_produces::InFlightProduces;
use super::routes::Routes;
use super::turn::{SenderTurn, WakeTime};
use crate::cluster::TopicPartition;
use crate::producer::buffer_pool::QueueId;
use crate::producer::completion::Outcome;
use crate::producer::error::ProduceError;
use crate::producer::partition_sequence::PartitionSequence;
use crate::producer::partition_state::{PartitionState, Partitions};
use crate::producer::producer_state::{ProducerState, RecordHandling};
use crate::time::Instant;
use crate::work;

/// Whether the transaction allows any batch to be sent now.
pub(super) fn allows_sending(state: &ProducerState, now: Instant) -> bool {
    let is_aborting = state.transaction.handling == RecordHandling::Discard;
    let awaits_previous_markers = now < state.transaction.held_until;
    !has_timed_out(state, now) && !is_aborting && !awaits_previous_markers
}

/// Whether a commit waits for the records.
pub(super) fn is_committing(state: &ProducerState) -> bool {
    state.is_transactional() && state.transaction.handling == RecordHandling::Flush
}

fn has_timed_out(state: &ProducerState, now: Instant) -> bool {
    now >= state.transaction_deadline()
}

/// Marks the nodes that have not yet got a request of this TV2 transaction.
pub(super) fn apply_to_nodes(routes: &mut Routes, state: &ProducerState) {
    for (node, queue) in routes.nodes_mut() {
        queue.awaits_first_request =
            state.settings.is_v2 && !state.transaction.leaders.contains(&node);
    }
}

/// Fails the records of a transaction that has timed out or is being aborted. Otherwise prepares
/// the partitions for sending.
pub(super) fn apply_to_partitions(
    active: &[QueueId],
    partitions: &mut Partitions,
    requests: &mut InFlightProduces,
    wake: &mut WakeTime,
    turn: &mut SenderTurn<'_>,
) {
    let has_timed_out = has_timed_out(turn.state, turn.now);
    let is_aborting = turn.state.transaction.handling == RecordHandling::Discard;

    work::count(active.len());
    for id in active {
        let Some(partition) = partitions.expected_mut(*id) else { continue };
        check_sequence(partition, requests, turn.state);
        if has_timed_out {
            time_out_records(partition, requests, turn.state);
        } else if is_aborting {
            abort_records(partition, requests, turn.state);
        } else {
            check_addition(partition, wake, turn);
        }
    }
}

/// Starts a new sequence if the producer has a new epoch, and asks for a new epoch if the sequence
/// may have a gap.
///
/// Within a transaction, a broken sequence stays broken. A new epoch aborts the open transaction,
/// so the records that it has already written would be lost, while the later ones could still be
/// committed.
fn check_sequence(
    partition: &mut PartitionState,
    requests: &mut InFlightProduces,
    state: &mut ProducerState,
) {
    let Some(identity) = state.identity() else { return };
    if partition.sequence.is_older_than(identity) {
        partition.sequence = PartitionSequence::default();
        // These batches already have their results. Their responses must not change the new
        // sequence.
        give_up_in_flight(
            partition,
            GiveUp::Expired,
            &ProduceError::TransactionAborted,
            requests,
            state,
        );
    } else if partition.sequence.is_unresolved() {
        state.transaction.needs_new_epoch = true;
        // The batches can reach the new topic only in a new epoch. If the transaction has not
        // started, they wait for that epoch.
        if partition.sequence.belongs_to_former_topic() && state.transaction.started_at.is_some() {
            let error = ProduceError::Refused {
                topic: Arc::clone(&partition.queue.topic),
                partition: partition.queue.partition,
                code: ErrorCode::UNKNOWN_TOPIC_ID,
                message: Some("the topic was deleted and recreated".into()),
            };
            fail_unsent(partition, &error, state);
        }
    }
}

/// Below TV2, holds the batches of a partition until the coordinator has added it (behaviour
/// transactions_04). The coordinator writes the markers only to the partitions that it knows, so a
/// batch in any other one would be neither committed nor aborted.
fn check_addition(partition: &mut PartitionState, wake: &mut WakeTime, turn: &mut SenderTurn<'_>) {
    let queue = &partition.queue;
    let transaction = &mut turn.state.transaction;
    partition.awaits_addition =
        !turn.state.settings.is_v2 && !transaction.partitions.contains(&queue.id);
    if !partition.awaits_addition {
        return;
    }

    // Send only one batch at first. The leader may have forgotten the producer since its last
    // transaction, and would accept any sequence number.
    partition.sequence.is_probing = true;
    if queue.oldest().is_some() {
        let name = || TopicPartition::new(Arc::clone(&queue.topic), queue.partition);
        transaction.new_partitions.entry(queue.id).or_insert_with(name);
    } else if !turn.settings.linger.is_zero() {
        // A new batch of an active partition does not wake the Sender, so check again after
        // linger.ms.
        wake.no_later_than(turn.now + turn.settings.linger);
    }
}

/// Fails all records of the partition because transaction.timeout.ms has passed, and names what
/// they have waited for (behaviour transactions_25).
fn time_out_records(
    partition: &mut PartitionState,
    requests: &mut InFlightProduces,
    state: &mut ProducerState,
) {
    let waited_for = if partition.awaits_addition {
        "the transaction coordinator".into()
    } else if let Some(leader) = partition.leader {
        format!("broker {leader}").into()
    } else {
        "a leader".into()
    };
    let error = ProduceError::TransactionTimedOut {
        topic: Arc::clone(&partition.queue.topic),
        partition: partition.queue.partition,
        timeout: state.settings.timeout,
        waited_for,
    };

    give_up_in_flight(partition, GiveUp::All, &error, requests, state);
    fail_unsent(partition, &error, state);
}

/// Fails the records of the partition because the transaction is being aborted.
///
/// Below TV2, the abort waits for the batches in flight, because EndTxn does not change the epoch.
/// A batch that reached its leader after the marker could become a part of the next transaction,
/// and be committed with it. With TV2, the leader refuses such a batch because its epoch is old, so
/// the abort does not have to wait (behaviour transactions_24).
fn abort_records(
    partition: &mut PartitionState,
    requests: &mut InFlightProduces,
    state: &mut ProducerState,
) {
    let which = if state.settings.is_v2 { GiveUp::All } else { GiveUp::Expired };
    give_up_in_flight(partition, which, &ProduceError::TransactionAborted, requests, state);
    fail_unsent(partition, &ProduceError::TransactionAborted, state);
}

/// The batches in flight whose responses the Sender no longer waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum GiveUp {
    All,
    /// The oldest batches, as far as their records have already failed.
    Expired,
}

/// Stops waiting for the responses of batches in flight, and fails those of their records that have
/// no result yet.
fn give_up_in_flight(
    partition: &mut PartitionState,
    which: GiveUp,
    error: &ProduceError,
    requests: &mut InFlightProduces,
    state: &mut ProducerState,
) {
    while let Some(sent) =
        partition.in_flight.pop_front_if(|sent| which == GiveUp::All || sent.batch.is_complete())
    {
        // The request may still reach the leader. Only a new epoch keeps its batch out of the next
        // transaction.
        state.transaction.needs_new_epoch = true;
        sent.batch.complete(Outcome::Failed(error.clone()));
        requests.release_batch(sent.token);
    }
}

/// Fails the waiting and the queued batches of the partition.
fn fail_unsent(partition: &mut PartitionState, error: &ProduceError, state: &mut ProducerState) {
    for batch in partition.waiting.drain(..) {
        // A batch with sequence numbers may leave a gap, which the next transaction could not cross
        // in this epoch.
        if batch.sequence.is_some() {
            state.transaction.needs_new_epoch = true;
        }
        batch.complete(Outcome::Failed(error.clone()));
    }

    while let Some(batch) = partition.queue.take() {
        batch.completer.complete(Outcome::Failed(error.clone()));
    }
}
