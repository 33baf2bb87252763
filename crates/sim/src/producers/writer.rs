//! [`Writer`]: a task that sends bursts of records in one of the styles.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use milena::producer::Deliveries;
use milena::{Delivery, ErrorCode, ErrorKind, Producer, Result};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::records::{Draft, RecordSource};
use super::session::{QueuedDeliveries, Session};
use crate::checkers::liveness::RECOVERY;
use crate::history::RecordId;
use crate::memory::AccountGuard;
use crate::plan::{SendStyle, TOPIC, ms, secs};
use crate::process::held_bytes;
use crate::rng::SimRng;
use crate::sim::Phase;

/// The maximum pause between two bursts after all faults are healed.
const PAUSE_WHEN_HEALED: Duration = Duration::from_millis(1_500);
/// A machine sends no further flood when it has created this number of records.
const FLOODS_UNTIL: u64 = 1_000;
const STYLES: [SendStyle; 7] = [
    SendStyle::Collect,
    SendStyle::AwaitEach,
    SendStyle::SendAndWait,
    SendStyle::TrySend,
    SendStyle::SendAll,
    SendStyle::Flush,
    SendStyle::Forget,
];

/// A task of the program.
pub(super) struct Writer {
    session: Arc<Session>,
    producer: Producer,
    collector: mpsc::UnboundedSender<QueuedDeliveries>,
    records: RecordSource,
    rng: SimRng,
}

impl Writer {
    pub(super) fn new(
        session: &Arc<Session>,
        producer: &Producer,
        collector: &mpsc::UnboundedSender<QueuedDeliveries>,
        mut rng: SimRng,
    ) -> Self {
        let records = RecordSource::new(session.recorder.clone(), rng.fork());
        Self {
            session: Arc::clone(session),
            producer: producer.clone(),
            collector: collector.clone(),
            records,
            rng,
        }
    }

    /// Sends until the session ends.
    pub(super) async fn run(mut self) {
        let session = Arc::clone(&self.session);
        let sim = &session.recorder.sim;
        let plan = &session.recorder.plan;
        let mut was_idle = false;
        while !session.is_over() {
            let is_wild = sim.phase() == Phase::Running;
            let may_flood = is_wild
                && plan.usage.flood > 0
                && session.recorder.update_machine(|machine| machine.created) < FLOODS_UNTIL;
            let count = match may_flood && self.rng.one_in(if was_idle { 2 } else { 10 }) {
                true => self.rng.range(plan.usage.flood / 2, plan.usage.flood),
                false if was_idle => self.rng.range(1, plan.burst * 3),
                false => self.rng.range(1, plan.burst),
            };
            if was_idle || self.rng.one_in(15) {
                self.records.add_large_record();
            }
            self.send_burst(count, is_wild).await;
            was_idle = is_wild && plan.usage.idles && self.rng.one_in(5);
            let pause = match (was_idle, is_wild) {
                (true, _) => self.rng.time(ms(300), secs(8)),
                (false, true) => {
                    self.rng.time(ms(1), plan.pause * u32::try_from(plan.tasks).unwrap_or(1))
                }
                (false, false) => self.rng.time(ms(1), PAUSE_WHEN_HEALED),
            };
            let _slept = timeout(pause, session.ended()).await;
        }
    }

    /// Sends one record and waits for its result, as the handler of a request does. One call in
    /// three has a timeout around it.
    pub(super) async fn send_one(mut self) {
        let drafts = [self.records.next(true)];
        let style = self.rng.pick(&[SendStyle::SendAndWait, SendStyle::AwaitEach]);
        let longest = self.rng.pick(&[ms(30), ms(300), secs(3)]);
        let patience = self.rng.time(ms(0), longest);
        let has_timeout = self.rng.one_in(3);

        let no_pauses = (usize::MAX, Duration::ZERO);
        let call = self.send_each(&drafts, style, no_pauses, false);
        if !has_timeout {
            call.await;
            return;
        }

        let recorder = &self.session.recorder;
        let is_cancelled = timeout(patience, call).await.is_err();
        if is_cancelled && recorder.update_record(drafts[0].id, |sent| sent.queued.is_none()) {
            recorder.sim.visit("many waiters: a caller gave up before its record was queued");
        }
    }

    async fn send_burst(&mut self, count: u64, is_wild: bool) {
        let plan = Arc::clone(&self.session.recorder.plan);
        let mut drafts = {
            let _uncharged = AccountGuard::to_nobody();
            Vec::from_iter((0..count).map(|_| self.records.next(is_wild)))
        };
        let style =
            if plan.style == SendStyle::Mixed { self.rng.pick(&STYLES) } else { plan.style };
        if matches!(style, SendStyle::AwaitEach | SendStyle::SendAndWait) {
            drafts.truncate(usize::try_from(plan.burst).unwrap_or(1));
        }
        // Some bursts take a while, so that records arrive while earlier ones are in flight.
        let pause_every = self.rng.pick(&[usize::MAX, drafts.len().div_ceil(20)]);
        let pauses = (pause_every, self.rng.pick(&[ms(2), ms(10)]));
        let drops_deliveries = self.rng.one_in(2);
        let longest = self.rng.pick(&[ms(0), ms(10), secs(1)]);
        let patience = self.rng.time(ms(0), longest);
        let is_cancelled = is_wild && plan.usage.cancels && self.rng.one_in(3);
        let burst = async {
            match style {
                SendStyle::SendAll => self.send_all(&drafts).await,
                _ => self.send_each(&drafts, style, pauses, drops_deliveries).await,
            }
        };
        if !is_cancelled {
            burst.await;
        } else if timeout(patience, burst).await.is_err() {
            self.session.recorder.sim.visit("a producer's call was dropped");
        }
    }

    async fn send_each(
        &self,
        drafts: &[Draft],
        style: SendStyle,
        (pause_every, pause): (usize, Duration),
        drops_deliveries: bool,
    ) {
        let session = &self.session;
        let mut unflushed = Vec::new();
        for (count, draft) in (1..).zip(drafts) {
            if session.is_over() {
                break;
            }
            if count % pause_every == 0 {
                sleep(pause).await;
            }
            if style == SendStyle::SendAndWait {
                self.send_and_wait(draft).await;
                continue;
            }
            let Ok(delivery) = self.send(draft, style == SendStyle::TrySend).await else {
                continue;
            };
            let now = session.recorder.sim.now();
            match style {
                SendStyle::AwaitEach => session.note_delivery(draft.id, &delivery.await, now),
                SendStyle::Flush => unflushed.push((draft.id, delivery)),
                SendStyle::Forget if drops_deliveries => drop(delivery),
                SendStyle::Forget => session.unread.lock().push((draft.id, delivery)),
                _ => self.hand_over(draft.id, delivery),
            }
        }
        self.check_memory();
        if style == SendStyle::Flush {
            self.flush(unflushed).await;
        }
    }

    async fn send(&self, draft: &Draft, is_try: bool) -> Result<Delivery> {
        let recorder = &self.session.recorder;
        let record = draft.begin(recorder);
        recorder.update_record(draft.id, |sent| sent.is_try = is_try);
        let from = recorder.sim.now();
        let result =
            if is_try { self.producer.try_send(record) } else { self.producer.send(record).await };
        recorder.note_end("`send`", from, recorder.plan.config.max_block);
        match &result {
            Ok(_) => self.session.note_queued(draft.id),
            Err(error) => self.session.note_refused(draft.id, error),
        }
        result
    }

    async fn send_and_wait(&self, draft: &Draft) {
        let recorder = &self.session.recorder;
        let from = recorder.sim.now();
        let mut call = pin!(self.producer.send_and_wait(draft.begin(recorder)));

        // The call does not say when it has queued its record. But no other task runs during a
        // poll, so the producer's count does.
        let mut queued_at = None;
        let observed = poll_fn(|context| {
            let before = self.producer.incomplete_records();
            let polled = call.as_mut().poll(context);
            if self.producer.incomplete_records() > before {
                queued_at = Some(recorder.sim.now());
                recorder.note_end("`send_and_wait`", from, recorder.plan.config.max_block);
                self.session.note_queued(draft.id);
            }
            polled
        });
        let result = observed.await;

        match (queued_at, &result) {
            (Some(queued_at), _) => self.session.note_delivery(draft.id, &result, queued_at),
            (None, Err(error)) => {
                recorder.note_end("`send_and_wait`", from, recorder.plan.config.max_block);
                self.session.note_refused(draft.id, error);
            }
            (None, Ok(_)) => {
                recorder.report("not queued", format_args!("{:?} is acknowledged", draft.id));
            }
        }
    }

    async fn send_all(&self, drafts: &[Draft]) {
        let session = &self.session;
        let recorder = &self.session.recorder;
        // `send_all` takes the next record when it has queued the one before.
        let mut begun = Vec::new();
        let mut from = recorder.sim.now();
        let mut drafts = drafts.iter();
        let records = std::iter::from_fn(|| {
            let draft = drafts.next()?;
            begun.last().into_iter().for_each(|record| session.note_queued(*record));
            recorder.note_end("`send_all`", from, recorder.plan.config.max_block);
            begun.push(draft.id);
            from = recorder.sim.now();
            Some(draft.begin(recorder))
        });
        let result = self.producer.send_all(records).await;
        recorder.note_end("`send_all`", from, recorder.plan.config.max_block);
        let Some(last) = begun.last().copied() else { return };
        let deliveries = match result {
            Ok(deliveries) => {
                session.note_queued(last);
                deliveries
            }
            Err(error) => {
                begun.pop();
                session.note_refused(last, &error);
                if !begun.is_empty() && !error.maybe_written() {
                    recorder.report(
                        "not written",
                        format_args!("`send_all` has queued records: {error}"),
                    );
                }
                Deliveries::take_from(&error).unwrap_or_default()
            }
        };
        self.check_memory();
        let _collector_lives = self.collector.send((begun, deliveries, recorder.sim.now()));
    }

    async fn flush(&self, mut deliveries: Vec<(RecordId, Delivery)>) {
        let recorder = &self.session.recorder;
        // `flush` does not report the records that have failed before.
        deliveries.retain_mut(|(record, delivery)| {
            delivery.result().inspect(|result| recorder.note_result(*record, result)).is_none()
        });
        let from = recorder.sim.now();
        let result = self.producer.flush().await;
        recorder.note_end_of_wait("`flush`", None, from);
        self.session.compare("flush", &result, deliveries);
    }

    pub(super) fn hand_over(&self, record: RecordId, delivery: Delivery) {
        let _uncharged = AccountGuard::to_nobody();
        let mut deliveries = Deliveries::new();
        deliveries.push(delivery);
        let _collector_lives =
            self.collector.send((vec![record], deliveries, self.session.recorder.sim.now()));
    }

    /// Sends a plain record to each partition, and returns whether all of them have reached their
    /// leaders.
    pub(super) async fn reach_all_partitions(&mut self) -> Result<bool> {
        let recorder = self.session.recorder.clone();
        let from = recorder.sim.now();
        let partitions = self.producer.partitions_for(TOPIC).await;
        recorder.note_end("`partitions_for`", from, recorder.plan.config.max_block);
        let mut are_delivered = true;
        for partition in 0..partitions?.len() {
            let draft = self.records.plain(i32::try_from(partition).ok());
            let delivery = self.send(&draft, false).await?;
            let from = recorder.sim.now();
            // In a destructive world, the partition may be one of a deleted topic.
            let Ok(result) = timeout(recorder.plan.recovery_time().max(RECOVERY), delivery).await
            else {
                return Ok(false);
            };
            self.session.note_delivery(draft.id, &result, from);
            // The checkers decide whether the topic's settings explain a refusal.
            are_delivered &= result.as_ref().err().is_none_or(|error| {
                error.kind() == ErrorKind::RecordTooLarge
                    || error.code() == Some(ErrorCode::INVALID_TIMESTAMP)
            });
        }
        Ok(are_delivered)
    }

    fn check_memory(&self) {
        let held = held_bytes();
        self.session
            .recorder
            .update_machine(|machine| machine.memory.peak = machine.memory.peak.max(held));
    }
}
