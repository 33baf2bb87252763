//! The Sender's part of a transaction: which partitions may send, and which records fail with it.

use std::sync::Arc;

use milena_protocol::ErrorCode;

use super::{ProducerTurn, Sender, take_out_of_request};
use crate::cluster::TopicPartition;
use crate::producer::completion::Outcome;
use crate::producer::partition_sequence::PartitionSequence;
use crate::producer::producer_state::RecordHandling;
use crate::producer::{ProduceError, ProducerState, QueueId};
use crate::time::Instant;
use crate::work;

impl Sender {
    /// Applies the state of the transaction to the active partitions. Returns whether batches may be sent.
    pub(super) fn follow_transaction(&mut self, turn: &mut ProducerTurn<'_>) -> bool {
        let (state, now) = (&mut *turn.state, turn.now);
        let (handling, has_timed_out) = (state.transaction.handling, now >= state.transaction_deadline());
        self.is_committing = handling == RecordHandling::Flush;
        work::count(self.active.len());
        for place in 0..self.active.len() {
            let id = self.active[place];
            self.check_sequence(id, state);
            if has_timed_out {
                self.time_out_records(id, state);
            } else if handling == RecordHandling::Discard {
                // With TV2, a leader refuses batches in flight after the end, because their epoch is old (behaviour transactions_24).
                self.fail_in_flight(id, &ProduceError::TransactionAborted, state.settings.is_v2, state);
                self.fail_queued(id, &ProduceError::TransactionAborted, state);
            } else {
                self.check_addition(id, state, now);
            }
        }
        for (node, queue) in self.routes.nodes.iter_mut() {
            queue.awaits_first_request = state.settings.is_v2 && !state.transaction.leaders.contains(node);
        }
        !has_timed_out && handling != RecordHandling::Discard && now >= state.transaction.held_until
    }

    /// Starts a new sequence with a new epoch. Within a transaction, a broken sequence stays broken: a new epoch would lose its records.
    fn check_sequence(&mut self, id: QueueId, state: &mut ProducerState) {
        let (Some(partition), Some(identity)) = (self.partitions.expected_mut(id), state.identity()) else {
            return;
        };
        if partition.sequence.is_older_than(identity) {
            partition.sequence = PartitionSequence::default();
            // These batches already have their results. Their responses must not change the new sequence.
            self.fail_in_flight(id, &ProduceError::TransactionAborted, false, state);
        } else if partition.sequence.is_unresolved() {
            state.transaction.needs_new_epoch = true;
            if partition.sequence.belongs_to_former_topic() && state.transaction.started_at.is_some() {
                let (topic, partition) = (Arc::clone(&partition.queue.topic), partition.queue.partition);
                let message = Some("the topic was deleted and recreated".into());
                let error =
                    ProduceError::Refused { topic, partition, code: ErrorCode::UNKNOWN_TOPIC_ID, message };
                self.fail_queued(id, &error, state);
            }
        }
    }

    /// Below TV2, holds the batches of a partition until the coordinator has added it (behaviour transactions_04).
    fn check_addition(&mut self, id: QueueId, state: &mut ProducerState, now: Instant) {
        let Some(partition) = self.partitions.expected_mut(id) else { return };
        partition.awaits_addition = !state.settings.is_v2 && !state.transaction.partitions.contains(&id);
        if !partition.awaits_addition {
            return;
        }
        // Send only one batch at first. The leader may have forgotten the producer since its last transaction, and would accept any
        // sequence number.
        partition.sequence.is_probing = true;
        let queue = &partition.queue;
        if queue.oldest().is_some() {
            let name = || TopicPartition::new(Arc::clone(&queue.topic), queue.partition);
            state.transaction.new_partitions.entry(id).or_insert_with(name);
        } else if !self.settings.linger.is_zero() {
            // A new batch of an active partition does not wake the Sender, so check again after linger.ms.
            self.wake_at = self.wake_at.min(now + self.settings.linger);
        }
    }

    fn time_out_records(&mut self, id: QueueId, state: &mut ProducerState) {
        let Some(partition) = self.partitions.expected(id) else { return };
        let waited_for = match partition.leader {
            _ if partition.awaits_addition => "the transaction coordinator".into(),
            Some(leader) => format!("broker {leader}").into(),
            None => "a leader".into(),
        };
        let (topic, partition) = (Arc::clone(&partition.queue.topic), partition.queue.partition);
        let error = ProduceError::TransactionTimedOut {
            topic,
            partition,
            timeout: state.settings.timeout,
            waited_for,
        };
        self.fail_in_flight(id, &error, true, state);
        self.fail_queued(id, &error, state);
    }

    /// Stops waiting for responses: for all batches of the partition, or only for those that have expired.
    fn fail_in_flight(
        &mut self,
        id: QueueId,
        error: &ProduceError,
        fails_all: bool,
        state: &mut ProducerState,
    ) {
        let Some(partition) = self.partitions.expected_mut(id) else { return };
        while let Some(sent) = partition.in_flight.pop_front_if(|sent| fails_all || sent.batch.is_complete())
        {
            state.transaction.needs_new_epoch = true;
            sent.batch.complete(Outcome::Failed(error.clone()));
            take_out_of_request(&mut self.in_flight, sent.token);
        }
    }

    fn fail_queued(&mut self, id: QueueId, error: &ProduceError, state: &mut ProducerState) {
        let Some(partition) = self.partitions.expected_mut(id) else { return };
        for batch in partition.waiting.drain(..) {
            state.transaction.needs_new_epoch |= batch.sequence.is_some();
            batch.complete(Outcome::Failed(error.clone()));
        }
        while let Some(batch) = partition.queue.take() {
            batch.completer.complete(Outcome::Failed(error.clone()));
        }
    }
}
