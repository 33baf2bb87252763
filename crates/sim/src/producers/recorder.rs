//! [`ProducerRecorder`]: writes the calls of a producer's program and their results into the
//! history.

use std::sync::Arc;
use std::time::Duration;

use milena::Result;
use milena::producer::RecordMetadata;

use crate::history::{Failure, Outcome, Overrun, ProducerHistory, Queued, RecordId, Sent};
use crate::memory::AccountGuard;
use crate::note;
use crate::plan::ProducerPlan;
use crate::sim::Sim;

/// The access of a machine's tasks to the run.
#[derive(Debug, Clone)]
pub(super) struct ProducerRecorder {
    pub(super) sim: Arc<Sim>,
    pub(super) id: u32,
    pub(super) plan: Arc<ProducerPlan>,
}

impl ProducerRecorder {
    pub(super) fn update_machine<T>(&self, update: impl FnOnce(&mut ProducerHistory) -> T) -> T {
        update(self.sim.history().producers.entry(self.id).or_default())
    }

    pub(super) fn update_record<T>(
        &self,
        record: RecordId,
        update: impl FnOnce(&mut Sent) -> T,
    ) -> T {
        update(self.sim.history().sent.entry(record).or_default())
    }

    pub(super) fn next_record_id(&self) -> RecordId {
        let number = self.update_machine(|machine| post_increment(&mut machine.created));
        RecordId { producer: self.id, number }
    }

    /// Notes that producer number `client` has accepted a record.
    pub(super) fn note_queued(&self, record: RecordId, client: u32) {
        let order = self.update_machine(|machine| post_increment(&mut machine.queued));
        self.update_record(record, |sent| {
            sent.queued = Some(Queued { at: self.sim.now(), client, order });
        });
    }

    /// Notes the result of a delivery.
    pub(super) fn note_result(&self, record: RecordId, result: &Result<RecordMetadata>) {
        let _uncharged = AccountGuard::to_nobody();
        let outcome = match result {
            Ok(placed) => {
                Outcome::Acknowledged { partition: Some(placed.partition), offset: placed.offset }
            }
            Err(error) => Outcome::Failed(Failure::from(error)),
        };
        self.note_outcome(record, outcome);
    }

    pub(super) fn note_outcome(&self, record: RecordId, outcome: Outcome) {
        note!(self.sim.trace, "c{} record {}: {outcome:?}", self.id, record.number);
        self.update_record(record, |sent| sent.outcome = Some((self.sim.now(), outcome)));
    }

    /// Notes the end of a wait for `record`, or for all records, if it is late.
    ///
    /// The timeout of a batch that was sent counts from its youngest record (behaviour
    /// accumulator_65). That one was queued before the batch's first attempt, and before the
    /// awaited record could have expired in its queue.
    ///
    /// A record in an open batch gets its start time from the driver, up to 2 % of the timeout
    /// after `send`. If the process freezes before that, the timeout starts only after the freeze.
    pub(super) fn note_end_of_wait(
        &self,
        call: &'static str,
        record: Option<RecordId>,
        from: Duration,
    ) {
        let setting = self.plan.config.delivery_timeout;
        let timeout = setting + setting / 50;
        if self.sim.now() <= from + timeout {
            return;
        }
        let history = self.sim.history();
        let freezes = history.producers.get(&self.id).map_or(&[][..], |machine| &machine.freezes);
        let precision = (setting / 50).max(Duration::from_millis(20));
        let dated_at = |queued_at: Duration| {
            freezes.iter().fold(queued_at, |at, freeze| {
                if (at..=at + precision).contains(freeze.start()) { *freeze.end() } else { at }
            })
        };
        let first_attempt = record.and_then(|record| history.sent.get(&record)?.attempts.first());
        // A frozen driver cannot expire the batch, so records can still join it at the moment at
        // which the process continues.
        let expired_at = freezes.iter().fold(dated_at(from) + timeout, |at, freeze| {
            if freeze.contains(&at) { *freeze.end() } else { at }
        });
        let closed_at = first_attempt.map_or(Duration::MAX, |attempt| attempt.at).min(expired_at);
        let queued_at = history.sent_by(self.id).filter_map(|sent| Some(sent.queued?.at));
        let youngest = dated_at(queued_at.filter(|at| *at <= closed_at).fold(from, Duration::max));
        drop(history);
        self.note_end(call, youngest, timeout);
    }

    /// Notes the end of a call that began at `from`, if it is late.
    pub(super) fn note_end(&self, call: &'static str, from: Duration, timeout: Duration) {
        let deadline = from.saturating_add(timeout);
        let ended_at = self.sim.now();
        if ended_at > deadline {
            self.update_machine(|machine| {
                machine.overruns.push(Overrun { call, deadline, ended_at });
            });
        }
    }

    /// Reports a broken guarantee that the program sees by itself.
    pub(super) fn report(&self, kind: &str, details: std::fmt::Arguments<'_>) {
        let now = self.sim.now();
        self.sim.history().broken.push(format!("{kind}: c{} at {now:?}: {details}", self.id));
    }
}

fn post_increment(count: &mut u64) -> u64 {
    std::mem::replace(count, *count + 1)
}
