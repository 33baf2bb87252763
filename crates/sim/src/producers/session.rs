//! [`Session`]: one producer of a program, and what its tasks share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use milena::producer::Deliveries;
use milena::{Delivery, Error, Producer, Result};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};

use super::extensions::{ResultCounter, RoundRobin};
use super::recorder::ProducerRecorder;
use crate::history::{Failure, Outcome, RecordId};
use crate::memory::AccountGuard;
use crate::plan::Placement;

/// Deliveries with their records, and the time at which the last one was queued.
pub(super) type QueuedDeliveries = (Vec<RecordId>, Deliveries, Duration);

/// The state of the program around one producer.
pub(super) struct Session {
    pub(super) recorder: ProducerRecorder,
    /// How many producers the machine had built before this one.
    pub(super) client: u32,
    is_over: AtomicBool,
    on_end: Notify,
    /// The number of records that were queued or refused.
    sent: AtomicU64,
    /// The number of results that the interceptor has seen.
    intercepted: Arc<AtomicU64>,
    /// Deliveries that nothing reads until the producer is closed.
    pub(super) unread: Mutex<Vec<(RecordId, Delivery)>>,
}

impl Session {
    /// Builds a producer.
    pub(super) fn open(recorder: &ProducerRecorder) -> Result<(Arc<Self>, Producer)> {
        let ProducerRecorder { sim, plan, .. } = recorder;
        let builder = Producer::builder(sim.plan.bootstrap());
        let mut builder =
            plan.settings.iter().fold(builder, |builder, (name, value)| builder.set(name, value));
        if matches!(plan.placement, Placement::Partitioner | Placement::WrongPartitioner) {
            builder = builder
                .partitioner(RoundRobin { recorder: recorder.clone(), calls: AtomicUsize::new(0) });
        }
        let intercepted = Arc::default();
        if plan.has_interceptor {
            builder = builder.interceptor(ResultCounter(Arc::clone(&intercepted)));
        }
        if sim.plan.choices.has("no-inventions", 0) {
            builder = builder.without_inventions();
        }
        let client = recorder.update_machine(|machine| {
            machine.clients += 1;
            machine.clients - 1
        });
        let session = Self {
            recorder: recorder.clone(),
            client,
            is_over: AtomicBool::new(false),
            on_end: Notify::new(),
            sent: AtomicU64::new(0),
            intercepted,
            unread: Mutex::default(),
        };
        Ok((Arc::new(session), builder.build()?))
    }

    /// Tells the tasks to send no further burst.
    pub(super) fn end(&self) {
        self.is_over.store(true, Ordering::Relaxed);
        self.on_end.notify_waiters();
    }

    pub(super) fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Relaxed)
    }

    pub(super) async fn ended(&self) {
        if !self.is_over() {
            self.on_end.notified().await;
        }
    }

    pub(super) fn note_queued(&self, record: RecordId) {
        self.sent.fetch_add(1, Ordering::Relaxed);
        self.recorder.note_queued(record, self.client);
    }

    /// Notes that a call has not queued its record.
    pub(super) fn note_refused(&self, record: RecordId, error: &Error) {
        let _uncharged = AccountGuard::to_nobody();
        self.sent.fetch_add(1, Ordering::Relaxed);

        // The error of `send_all` covers the earlier records too.
        let failure = Failure { maybe_written: false, ..Failure::from(error) };
        self.recorder.note_outcome(record, Outcome::Failed(failure));
        self.end_if_fatal(error);
    }

    /// Notes the result of a delivery that the program has waited for since `from`.
    pub(super) fn note_delivery(
        &self,
        record: RecordId,
        result: &Result<milena::producer::RecordMetadata>,
        from: Duration,
    ) {
        self.recorder.note_end_of_wait("a delivery", Some(record), from);
        self.recorder.note_result(record, result);
        if let Err(error) = result {
            self.end_if_fatal(error);
        }
    }

    fn end_if_fatal(&self, error: &Error) {
        if error.is_fatal() && !self.is_over() {
            self.recorder.sim.visit("a producer failed for good");
            self.end();
        }
    }

    /// Compares the result of `flush` or `close` with the deliveries that it has waited for.
    pub(super) fn compare(
        &self,
        call: &str,
        summary: &Result<()>,
        deliveries: Vec<(RecordId, Delivery)>,
    ) {
        for (record, mut delivery) in deliveries {
            let Some(result) = delivery.result() else {
                self.recorder
                    .report("ended early", format_args!("`{call}` has not waited for {record:?}"));
                continue;
            };
            self.recorder.note_result(record, &result);
            let Err(error) = result else { continue };
            self.end_if_fatal(&error);
            match summary {
                Ok(()) => {
                    self.recorder
                        .report("hidden failure", format_args!("`{call}` is Ok after: {error}"));
                }
                Err(summary) if error.maybe_written() && !summary.maybe_written() => {
                    self.recorder.report(
                        "not written",
                        format_args!("`{call}` says so without proof: {error}"),
                    );
                }
                Err(_) => {}
            }
        }
    }

    /// Handles the result of `close`, when all tasks have ended.
    pub(super) fn note_closed(&self, result: &Result<()>) {
        let seen = self.intercepted.load(Ordering::Relaxed);
        let sent = self.sent.load(Ordering::Relaxed);
        if self.recorder.plan.has_interceptor && seen != sent {
            self.recorder
                .report("interceptor", format_args!("it saw {seen} results of {sent} records"));
        }
        self.compare("close", result, std::mem::take(&mut self.unread.lock()));
        if result.is_err() {
            return;
        }
        // A successful `close` confirms the records whose deliveries were dropped.
        let now = self.recorder.sim.now();
        for (record, sent) in &mut self.recorder.sim.history().sent {
            if record.producer == self.recorder.id
                && sent.queued.is_some_and(|queued| queued.client == self.client)
            {
                sent.outcome
                    .get_or_insert((now, Outcome::Acknowledged { partition: None, offset: None }));
            }
        }
    }

    /// Reads the results that other tasks hand over, until all these tasks have ended.
    pub(super) async fn collect(
        self: Arc<Self>,
        mut handovers: mpsc::UnboundedReceiver<QueuedDeliveries>,
    ) {
        while let Some((records, mut deliveries, from)) = handovers.recv().await {
            if records.len() != deliveries.len() {
                let counts = (records.len(), deliveries.len());
                self.recorder.report(
                    "missing deliveries",
                    format_args!("records and deliveries: {counts:?}"),
                );
                continue;
            }
            for record in records {
                let (result, from) = match deliveries.try_next() {
                    // The result has arrived at an unknown time during the wait for an earlier
                    // record, whose deadline can be the later one.
                    Some(result) => (Some(result), self.recorder.sim.now()),
                    None => (deliveries.next().await, from),
                };
                result.iter().for_each(|result| self.note_delivery(record, result, from));
            }
        }
    }
}
