//! The Sender takes batches when they are ready, sends them to the partition's leader, and handles
//! the results (Kafka: `Sender`, and the part of `RecordAccumulator` that it calls).
//!
//! The driver owns it. Start with `poll`, which lists the steps of a turn. Each step borrows only
//! the parts of the Sender that it needs.
//!
//! # Where a batch can be
//!
//! ```text
//!  queued ───────────────────────────────────► in flight ──► acknowledged or failed
//!     │                                         ▲     │
//!     └──► being compressed ──► waiting ────────┘     │ retried, split, or taken back
//!                                  ▲                  │ from a former leader
//!                                  └──────────────────┘
//! ```
//!
//! Callers append to the *queued* batches in the [`RecordAccumulator`]. The *waiting* batches and
//! those *in flight* belong to their `PartitionState`. A partition sends its waiting batches before
//! its queued ones, because they are older. This module decides when and where a batch is sent.
//! What the result of an attempt means for the batch is decided in `batch_state.rs`.
//!
//! # What the Sender ensures
//!
//! * Every record gets a result. A record that no response completes fails after
//!   delivery.timeout.ms, with its transaction, or when the producer fails or is dropped.
//! * Each attempt ends once. If the Sender has stopped waiting for a response, it ignores that
//!   response when it arrives.
//! * No batch is overlooked. Callers do not wake the Sender for every batch, so a step that leaves
//!   a batch for later must either ask for a turn ([`WakeTime`]) or wait for an event that causes
//!   one, such as a response.
//! * A turn looks only at the active partitions, unless the producer has failed or its cluster was
//!   replaced. To be deterministic, it goes through nodes by id, and through partitions in the
//!   order in which they became active.

mod active_partitions;
mod compression;
mod drain;
mod expiry;
mod failover;
mod idle_cleanup;
mod in_flight_produces;
mod partitioner_load;
mod produce_request;
mod produce_response;
mod readiness;
mod routes;
mod transactional;
mod turn;
mod unavailable_partitions;

use std::any::Any;
use std::sync::Arc;

use self::active_partitions::ActivePartitions;
use self::drain::Drain;
use self::expiry::BatchExpiry;
use self::idle_cleanup::IdleCleanup;
use self::in_flight_produces::InFlightProduces;
use self::partitioner_load::PartitionerLoad;
use self::produce_response::ProduceResponseHandler;
use self::routes::Routes;
use self::turn::{SenderSettings, SenderTurn, WakeTime};
use self::unavailable_partitions::UnavailablePartitions;
use super::completion::Outcome;
use super::compression_job::CompressionJob;
use super::partition_state::Partitions;
use super::producer_state::ProducerState;
use super::{AppendError, ProduceError, RecordAccumulator};
use crate::client::{Completion, RequestManager, Turn};
use crate::config::ProducerConfig;
use crate::engine::Job;
use crate::invariant::{CHECKED_PARTITIONS_MAX, bug};
use crate::network::{DisconnectCause, Lane, NodeStateChange, StateChange};
use crate::time::Instant;

/// What the engine passes to each of the producer's request managers.
type ProducerTurn<'a> = Turn<'a, ProducerState>;

/// The driver's part of the producer.
#[derive(Debug)]
pub struct Sender {
    settings: SenderSettings,
    accumulator: Arc<RecordAccumulator>,
    /// The state of each partition that has had records, with its sequence and the batches that
    /// wait or are in flight.
    partitions: Partitions,
    /// The partitions that a turn looks at.
    active: ActivePartitions,
    /// The active partitions, grouped by leader.
    routes: Routes,
    /// The produce requests without a response.
    requests: InFlightProduces,
    /// When to check delivery.timeout.ms.
    expiry: BatchExpiry,
    /// What the partitioners know about slow and unresponsive leaders.
    load: PartitionerLoad,
    /// What the buffer pool knows about partitions that cannot send.
    unavailable: UnavailablePartitions,
    /// When to free unused buffers and topics.
    cleanup: IdleCleanup,
    /// Whether the producer is closing. Then linger.ms is ignored.
    is_closing: bool,
    /// Whether the Sender has reacted to a fatal error, so that the accumulator rejects records.
    has_failed: bool,
}

impl RequestManager<ProducerState> for Sender {
    /// Does everything that is due (Kafka: `Sender.runOnce`).
    ///
    /// The order matters. Batches expire before anything is sent, because nothing else keeps a
    /// batch from being retried after its delivery.timeout.ms. The routes are updated before their
    /// readers run, so that no batch goes to a leader that is known to be replaced.
    fn poll(&mut self, turn: &mut ProducerTurn<'_>) -> Instant {
        self.follow_fatal_error(turn.state);
        self.take_arrivals(turn.now);
        self.fail_undeliverable_batches(turn);
        self.follow_metadata(turn);
        self.steer_new_records(turn);
        let wake_at = self.send_ready_batches(turn);
        self.release_idle_partitions(turn);

        let wanted_at = if self.active.ids().is_empty() {
            self.cleanup.free_buffers_at()
        } else {
            wake_at.min(self.expiry.next_check_at())
        };
        self.accumulator.arrivals().plan_turn(wanted_at)
    }

    fn handle_completion(&mut self, completion: Completion, turn: &mut ProducerTurn<'_>) {
        let token = completion.token;
        let Some(request) = self.requests.remove(token) else {
            return bug!("the Sender has not sent {token:?}");
        };

        let handler = ProduceResponseHandler {
            token,
            request: &request,
            partitions: &mut self.partitions,
            routes: &mut self.routes,
            turn: SenderTurn::new(&self.settings, &self.accumulator, turn),
        };
        handler.handle_result(completion.result);
    }

    fn handle_node(&mut self, change: &NodeStateChange, turn: &mut ProducerTurn<'_>) {
        let turn = &mut SenderTurn::new(&self.settings, &self.accumulator, turn);
        if let Some(failure) = turn.client.network.authentication_failure_of_all_nodes(change) {
            expiry::fail_unauthenticated(self.active.ids(), &mut self.partitions, &failure, turn);
        }

        if let StateChange::Disconnected { cause: DisconnectCause::Abandoned, .. } = change.change
            && change.node.lane == Lane::Main
        {
            failover::note_abandoned_connection(change.node.id, &mut self.partitions, turn);
        }
    }

    /// Handles the result of a compression job. A producer has no other jobs.
    fn handle_job(&mut self, job: Box<dyn Job>, _: &mut ProducerTurn<'_>) {
        let Ok(job) = (job as Box<dyn Any>).downcast::<CompressionJob>() else {
            return bug!("the Sender's job is no compression");
        };

        if let Some(queue) = self.routes.node_mut(job.node) {
            queue.compression.note_job_ended();
        }

        for batch in job.batches {
            compression::finish_batch(
                batch,
                &mut self.partitions,
                &mut self.expiry,
                &self.settings,
            );
        }
    }

    /// Returns whether no record is queued or in flight.
    fn close(&mut self, _: &mut ProducerTurn<'_>) -> bool {
        self.is_closing = true;
        self.accumulator.incomplete_batches() == 0
    }

    fn check_invariants(&self, _: &ProducerState) {
        let active = self.active.ids();
        if active.len() > CHECKED_PARTITIONS_MAX {
            return;
        }

        self.routes.check_invariants(active, &self.partitions);
        self.active.check_invariants(&self.partitions, self.settings.policy);
        self.expiry.check_invariants(active, &self.partitions, &self.settings);
        self.requests.check_invariants(active, &self.partitions);
    }
}

impl Sender {
    /// Creates a sender for the batches of `accumulator`.
    pub fn new(config: &ProducerConfig, accumulator: Arc<RecordAccumulator>) -> Self {
        Self {
            settings: SenderSettings::new(config),
            accumulator,
            partitions: Partitions::default(),
            active: ActivePartitions::default(),
            routes: Routes::default(),
            requests: InFlightProduces::default(),
            expiry: BatchExpiry::new(),
            load: PartitionerLoad::new(config.partitioner_adaptive),
            unavailable: UnavailablePartitions::default(),
            cleanup: IdleCleanup::new(),
            is_closing: false,
            has_failed: false,
        }
    }

    /// After a fatal error, rejects new records and fails those that are not in flight. A batch in
    /// flight may still be acknowledged, so it waits for its response.
    fn follow_fatal_error(&mut self, state: &ProducerState) {
        let Some(error) = state.fatal() else { return };
        if !self.has_failed {
            // A transactional producer returns the error from its commit, so it cannot go
            // unnoticed.
            if !state.is_transactional() {
                tracing::error!(%error, "the producer has failed permanently");
            }
            self.has_failed = true;
            self.accumulator.refuse(AppendError::Fatal(error.clone()));
            self.accumulator.abort(error);
        }

        // This is repeated in each turn, because a response or a compression job may have added a
        // waiting batch since the last one.
        self.fail_waiting_batches(error);
    }

    /// Activates the partitions that have got their first record since the last turn.
    fn take_arrivals(&mut self, now: Instant) {
        self.active.take_arrivals(&self.accumulator, &mut self.partitions, now, |queue| {
            self.expiry.watch_queue(queue, &self.settings, now);
        });
    }

    /// Fails the batches that cannot get a producer id, and those whose delivery.timeout.ms has
    /// passed.
    fn fail_undeliverable_batches(&mut self, turn: &mut ProducerTurn<'_>) {
        let turn = &mut SenderTurn::new(&self.settings, &self.accumulator, turn);
        if turn.state.is_identity_refused {
            turn.state.is_identity_refused = false;
            expiry::fail_unauthorized(self.active.ids(), &mut self.partitions, turn);
        }
        if turn.now >= self.expiry.next_check_at() {
            self.expiry.fail_expired(self.active.ids(), &mut self.partitions, turn);
        }
    }

    /// Finds the leader of each active partition, and handles the batches that a change of the
    /// metadata affects (behaviour field_12).
    fn follow_metadata(&mut self, turn: &mut ProducerTurn<'_>) {
        let Self { settings, accumulator, partitions, active, routes, requests, .. } = self;
        let turn = &mut SenderTurn::new(settings, accumulator, turn);

        // This comes first, because the update forgets which cluster the routes belonged to.
        if routes.belong_to_former_cluster(turn.client.metadata.cluster()) {
            failover::end_sequences_of_former_cluster(partitions, requests, turn);
        }

        let has_new_metadata = routes.update(active.ids(), partitions, turn);
        if has_new_metadata {
            failover::take_back_from_former_leaders(active.ids(), partitions, requests, turn);
        }

        if !routes.leaderless().is_empty() {
            expiry::fail_deleted_partitions(routes.leaderless(), partitions, turn);
            routes.request_missing_leaders(partitions, has_new_metadata, turn);
        }
    }

    /// Tells the callers' side which partitions are slow or unavailable: the partitioners avoid
    /// them, and the pool limits their memory.
    fn steer_new_records(&mut self, turn: &mut ProducerTurn<'_>) {
        let turn = &SenderTurn::new(&self.settings, &self.accumulator, turn);
        self.load.update(self.active.ids(), &self.partitions, &self.routes, turn);
        self.unavailable.update(self.active.ids(), &self.partitions, &self.routes, turn);
    }

    /// Sends the batches that are ready, as far as the transaction allows. Returns when more
    /// batches may be ready without any event.
    fn send_ready_batches(&mut self, turn: &mut ProducerTurn<'_>) -> Instant {
        let Self { settings, accumulator, partitions, active, routes, requests, .. } = self;
        let mut turn = SenderTurn::new(settings, accumulator, turn);
        let mut wake = WakeTime::NEVER;

        if turn.state.is_transactional() {
            transactional::apply_to_partitions(
                active.ids(),
                partitions,
                requests,
                &mut wake,
                &mut turn,
            );
            transactional::apply_to_nodes(routes, turn.state);
            if !transactional::allows_sending(turn.state, turn.now) {
                return wake.at();
            }
        }

        let must_flush = self.is_closing || transactional::is_committing(turn.state);
        Drain { partitions, requests, must_flush, wake: &mut wake, turn }.send_to_all(routes);
        wake.at()
    }

    /// Stops looking at the partitions without records, and frees what the producer has not used
    /// for a while.
    fn release_idle_partitions(&mut self, turn: &mut ProducerTurn<'_>) {
        let turn = &mut SenderTurn::new(&self.settings, &self.accumulator, turn);

        let was_active = !self.active.ids().is_empty();
        let retired = self.active.retire_idle(&mut self.partitions, turn);
        self.routes.remove(retired);
        let is_active = !self.active.ids().is_empty();

        self.cleanup.free_spare_buffers(was_active, is_active, turn);
        self.cleanup.free_unused_topics(&mut self.partitions, turn);
    }

    fn fail_waiting_batches(&mut self, error: &ProduceError) {
        for partition in self.partitions.iter_mut() {
            for batch in partition.waiting.drain(..) {
                batch.complete(Outcome::Failed(error.clone()));
            }
        }
    }

    fn fail_in_flight_batches(&mut self, error: &ProduceError) {
        self.requests.clear();
        for partition in self.partitions.iter_mut() {
            for sent in partition.in_flight.drain(..) {
                sent.batch.complete(Outcome::Failed(error.clone()));
            }
        }
    }
}

impl Drop for Sender {
    /// Fails the remaining records, including those in flight. If new records were not rejected
    /// before, the driver has panicked.
    fn drop(&mut self) {
        let (refusal, error) = if self.accumulator.is_refusing() {
            (AppendError::Closed, ProduceError::Closed)
        } else {
            (AppendError::Fatal(ProduceError::DriverLost), ProduceError::DriverLost)
        };

        self.accumulator.refuse(refusal);
        self.accumulator.abort(&error);
        self.fail_waiting_batches(&error);
        self.fail_in_flight_batches(&error);
    }
}
