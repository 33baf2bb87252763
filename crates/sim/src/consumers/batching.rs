//! The loop of a member that writes its records to a database in batches. It selects on its
//! consumer and a timer, and shares the [`UnwrittenBatch`] with its `revoked` callback through a
//! mutex.
//!
//! The callback holds that lock while it writes, so the loop hangs if the callback only continues
//! while the loop polls. And a callback whose write fails drops the records, against the advice of
//! the book, so they are lost if a commit of the loop overtakes the error.

use std::sync::Arc;
use std::time::Duration;

use milena::consumer::GroupControl;
use tokio::sync::{Mutex, mpsc};
use tokio::time::{Instant, sleep, sleep_until};

use super::program::{Polled, Program};
use super::reading::{LoopEnd, Order, Reading, Source};
use crate::plan::{UsagePattern, ms};
use crate::sim::Phase;

/// The loop writes a batch at once when it has this many records.
const BATCH_RECORDS: usize = 30;
/// The longest interval of the timer.
const BATCH_WAIT_MAX: Duration = ms(1_000);
/// The longest time of a write, unless the handler stalls.
const WRITE_TIME_MAX: Duration = ms(300);

pub(super) type SharedBatch = Arc<Mutex<UnwrittenBatch>>;

/// The records that the program has received, but not written yet.
#[derive(Default)]
pub(super) struct UnwrittenBatch {
    records: Vec<Polled>,
    has_dropped_records: bool,
}

impl UnwrittenBatch {
    /// Writes the records, and returns whether that has succeeded. They stay in the batch if it
    /// fails or is cancelled.
    async fn write(&mut self, program: &Program, control: &GroupControl) -> bool {
        if self.records.is_empty() {
            return true;
        }
        if program.sim.phase() == Phase::Running {
            sleep(program.up_to(WRITE_TIME_MAX)).await;
        }
        if !program.work().await {
            return false;
        }
        let stores_offsets = program.with_state(|state| state.stores_offsets());
        for polled in self.records.drain(..) {
            program.finish(&polled);
            if stores_offsets {
                control.store(&polled.0).expect("the program stores offsets");
            }
        }
        true
    }

    /// Writes the records for `revoked`, and returns whether that has succeeded. It drops them if
    /// the write fails. Few revocations find records, so the write of an empty batch can fail too.
    pub(super) async fn write_or_drop(
        &mut self,
        program: &Program,
        control: &GroupControl,
    ) -> bool {
        if self.must_stop(program) {
            return false;
        }
        if !self.records.is_empty() {
            program.sim.visit("a revocation found an open batch");
        }
        if program.plan.writes_batches && program.follows(UsagePattern::Fails, 2) {
            sleep(program.up_to(BATCH_WAIT_MAX)).await;
        } else if self.write(program, control).await {
            return true;
        }
        if !self.records.is_empty() {
            program.sim.visit("a callback dropped its batch");
            self.records.clear();
            self.has_dropped_records = true;
        }
        false
    }

    /// Forgets the records of lost partitions. Their next owner gets them again.
    pub(super) fn clear(&mut self) {
        self.records.clear();
    }

    /// Whether the program has received the error of a callback that dropped records. Until then,
    /// it is up to the client to refuse commits.
    fn must_stop(&self, program: &Program) -> bool {
        self.has_dropped_records && !program.listener.lock().has_unseen_error
    }
}

/// Reads until an order comes, or something ends the loop. The batch may still have records then.
pub(super) async fn run(
    reading: &Reading,
    control: &GroupControl,
    batch: &SharedBatch,
    mut source: Source<'_>,
    orders: &mut mpsc::UnboundedReceiver<Order>,
) -> LoopEnd {
    let program = &reading.program;
    // The loop waits for the lock only when its timer fires. In between, it does not know what a
    // callback has done to the batch.
    let mut write_at = Instant::now();
    loop {
        let polled = tokio::select! {
            biased;
            order = orders.recv() => return order.map_or(LoopEnd::Failed, LoopEnd::Ordered),
            () = timer(program, write_at) => {
                if !flush(reading, control, batch).await {
                    return LoopEnd::Failed;
                }
                write_at = Instant::now() + ms(1) + program.up_to(BATCH_WAIT_MAX);
                continue;
            }
            polled = source.next() => polled,
        };
        let Some(polled) = polled else { return LoopEnd::NoMoreRecords };
        let mut locked = batch.try_lock().expect("a poll returns only between callbacks");
        let mut errors = Vec::new();
        for record in polled {
            match record {
                Ok(record) => locked.records.push(program.receive(record)),
                Err(error) => errors.push(error),
            }
        }
        for error in &errors {
            if !reading.handle_error(error).await || locked.must_stop(program) {
                return LoopEnd::Failed;
            }
        }
        let is_full = locked.records.len() >= BATCH_RECORDS;
        drop(locked);
        if is_full && !flush(reading, control, batch).await {
            return LoopEnd::Failed;
        }
    }
}

/// Waits until `write_at`, or until a callback has failed. The next poll returns that error, so a
/// timer would rarely fire in between by chance.
async fn timer(program: &Program, write_at: Instant) {
    tokio::select! {
        biased;
        () = sleep_until(write_at) => {}
        () = program.callback_failures.notified() => {}
    }
}

/// Writes the batch and commits, as the timer does. Returns whether the program continues.
async fn flush(reading: &Reading, control: &GroupControl, batch: &SharedBatch) -> bool {
    let program = &reading.program;
    let mut batch = batch.lock().await;
    if batch.must_stop(program) || !batch.write(program, control).await {
        return false;
    }
    // While faults last, the timer also commits after an empty batch, because a callback may have
    // emptied it.
    let is_due = program.sim.phase() == Phase::Running || reading.must_commit();
    if is_due && !program.with_state(|state| state.has_auto_commit()) {
        reading.commit(None).await;
    }
    true
}
