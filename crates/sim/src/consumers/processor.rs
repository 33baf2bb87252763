//! A member that runs a processor. Its handlers are slow, fail and panic, and record each step for `checkers/processor.rs`.
//!
//! The processor may have a batch handler instead. That one checks its batches itself, and records which records it has finished.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use milena::consumer::GroupControl;
use milena::processor::observer::{ProcessorEvent, ProcessorObserver};
use milena::processor::{Backoff, BatchProcessor, HandlerError, Processor};
use milena::producer::{ProducerInterceptor, RecordInfo, RecordMetadata};
use milena::{
    ConsumerRecord, ConsumerRecords, Error, ErrorKind, GroupConsumer, Producer, Result, TopicPartition,
};
use parking_lot::Mutex;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use super::operator::Control;
use super::program::{Polled, Program, error_partition, partition_of};
use super::reading::Order;
use crate::choices::DrawnSettings;
use crate::history::{
    CallEnd, DEAD_LETTER_TOPIC, EventId, InputId, NO_PARTITION, Partition, ProcessorRules, Release, Step,
    WorkMetrics, WorkStep, content_hash,
};
use crate::operator::topics;
use crate::plan::{BatchPlan, DatabasePlan, ProcessorPlan, UsagePattern, ms, secs};
use crate::sim::{Phase, Sim};
use crate::{note, process};

/// The time until a program that has failed starts again. Meanwhile, the error explains why it has no partitions.
const RESTART_PAUSE: Duration = Duration::from_secs(7);

pub(super) async fn create_dead_letter_topic(sim: Arc<Sim>) {
    let mut settings = DrawnSettings::default();
    for (name, value) in
        [("cleanup.policy", "delete"), ("min.insync.replicas", "1"), ("message.timestamp.type", "CreateTime")]
    {
        settings.set(name, value);
    }
    // The first dead letters may have to wait for their topic.
    sleep(secs(sim.plan.choices.pick("dead-letter-topic-delay", &[0, 0, 6]))).await;
    // A cluster that has lost all its data needs the topic again.
    loop {
        topics::create(&sim, DEAD_LETTER_TOPIC, 1, &settings, Instant::now() + secs(10)).await;
        sleep(secs(1)).await;
    }
}

/// The records of each partition from the oldest unfinished one on, and whether each is finished.
type Windows = BTreeMap<Partition, VecDeque<(Polled, bool)>>;

struct Service {
    program: Arc<Program>,
    plan: ProcessorPlan,
    windows: Mutex<Windows>,
    has_reported_stop: Mutex<bool>,
    /// The only record of a batch handler's last call, once that call has got past the database. No other may become a dead letter.
    blamed: Mutex<Option<EventId>>,
    started_at: Instant,
}

enum AnyProcessor {
    Records(Processor),
    Batches(BatchProcessor, BatchPlan),
}

/// Runs until it is stopped or cancelled, or the processor returns an error.
pub(super) async fn run(
    program: &Arc<Program>,
    plan: ProcessorPlan,
    consumer: GroupConsumer,
    mut orders: UnboundedReceiver<Order>,
    cancelled: oneshot::Receiver<()>,
) {
    process::spawn(Control::Member(consumer.control()).operate(Arc::clone(program)));
    let measuring = process::spawn(measure(Arc::clone(program), consumer.control()));
    let (windows, has_reported_stop, blamed) = Default::default();
    let service = Arc::new(Service {
        program: Arc::clone(program),
        plan,
        windows,
        has_reported_stop,
        blamed,
        started_at: Instant::now(),
    });
    let processor = match service.configure(consumer) {
        Ok(processor) => processor,
        Err(error) => return program.note_error(&error),
    };
    let mut stable_since = None;
    let shutdown = async {
        let mut order = orders.recv().await;
        while matches!(order, Some(Order::LookUp | Order::Resubscribe)) {
            order = orders.recv().await;
        }
        program.with_state(|state| state.topics.clear());
        stable_since = Some(service.record(NO_PARTITION, WorkStep::Shutdown))
            .filter(|_| order == Some(Order::StopWithoutFaults));
    };
    let abort = async {
        let _any = cancelled.await;
        service.record(NO_PARTITION, WorkStep::Aborted);
    };
    let run = async {
        match processor {
            AnyProcessor::Records(processor) => {
                processor.run_until(shutdown, |record| service.handle(record)).await
            }
            AnyProcessor::Batches(processor, plan) => {
                let service = Arc::clone(&service);
                processor
                    .run_until(shutdown, async move |records| service.handle_batch(plan, records).await)
                    .await
            }
        }
    };
    let result = tokio::select! {
        biased;
        () = abort => None,
        result = run => Some(result),
    };
    measuring.abort();
    match result {
        Some(Ok(())) => {
            service.record(NO_PARTITION, WorkStep::Completed);
            if let Some(called) = stable_since.filter(|_| program.settings.get("group.instance.id").is_none())
            {
                program.record(NO_PARTITION, Step::Closed { called });
            }
        }
        Some(Err(error)) => {
            service.note_error(&error, stable_since.is_some());
            sleep(RESTART_PAUSE).await;
        }
        // The consumer closes in the background, until the process ends.
        None => sleep(program.up_to(secs(1))).await,
    }
}

async fn measure(program: Arc<Program>, control: GroupControl) {
    while program.sim.phase() == Phase::Running {
        sleep(ms(1) + program.up_to(secs(4))).await;
        let metrics = control.metrics();
        let value = |name| metrics.get(name).unwrap_or_default();
        if value("circuit-breaker-open") > 0.0 {
            program.sim.visit("the circuit breaker of a processor was open");
        }
        let measured = WorkMetrics {
            in_work: value("records-in-progress") as usize,
            waiting: value("records-waiting") as usize,
            retries: value("retries-total") as usize,
            dead_letters: value("dead-letters-total") as usize,
            oldest_age: Duration::from_secs_f64(value("oldest-record-age-ms") / 1e3),
        };
        program.record(NO_PARTITION, Step::Work(WorkStep::Measured(measured)));
    }
}

struct Acknowledgements(Arc<Program>);

impl std::fmt::Debug for Acknowledgements {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Acknowledgements")
    }
}

impl ProducerInterceptor for Acknowledgements {
    fn on_acknowledgement(&self, _: &RecordInfo<'_>, outcome: Result<&RecordMetadata, &Error>) {
        if outcome.is_ok() {
            self.0.record(NO_PARTITION, Step::Work(WorkStep::Acknowledged));
        }
    }
}

/// A call of the handler. It records its end when it is dropped.
struct Call<'a> {
    service: &'a Service,
    partition: Partition,
    returned: EventId,
    end: CallEnd,
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        // The tasks of a crashed process are dropped after the history was taken.
        if self.service.program.sim.phase() != Phase::Over {
            self.service.record(self.partition, WorkStep::Ended(self.returned, self.end));
            if self.end == CallEnd::Succeeded {
                self.service.finish(self.partition, self.returned);
            }
        }
    }
}

impl Service {
    fn record(&self, partition: Partition, step: WorkStep) -> EventId {
        self.program.record(partition, Step::Work(step))
    }

    fn max_poll_interval(&self) -> Duration {
        ms(self.program.settings.number("max.poll.interval.ms").unwrap_or(300_000).unsigned_abs())
    }

    /// Whether max.poll.interval.ms is so short that the member can lose its partitions without any fault.
    fn has_short_rebalance_timeout(&self) -> bool {
        let (plan, own) = (&self.program.sim.plan, self.max_poll_interval());
        // Half of max.poll.interval.ms remains after a drain. Two commits and three heartbeats can follow, with round trips of up to 300
        // ms.
        let may_revoke_late = plan.has_distant_links() && own / 2 < ms(5 * 300);
        // A rebalance can take the longest interval of any member, but JoinGroup times out 5 s after the member's own. A static member
        // then cannot rule out that it has missed a generation.
        let mut others =
            plan.consumers.machines.iter().filter_map(|other| other.settings.number("max.poll.interval.ms"));
        let may_time_out = others.any(|other| ms(other.unsigned_abs()) >= own + secs(5));
        may_revoke_late || (may_time_out && self.program.settings.get("group.instance.id").is_some())
    }

    fn configure(self: &Arc<Self>, consumer: GroupConsumer) -> Result<AnyProcessor> {
        let Self { program, plan, .. } = &**self;
        let is_extreme = program.with_state(|state| state.is_extreme);
        let rules = ProcessorRules {
            order: plan.order,
            concurrency: plan.concurrency,
            attempts: plan.attempts,
            pause: plan.pause,
            handler_timeout: plan.handler_timeout,
            waiting_records: plan.waiting_records,
            waiting_bytes: plan.waiting_bytes,
            has_dead_letters: plan.has_dead_letters,
            drain_timeout: (self.max_poll_interval() / 3).min(secs(10)) * plan.drain_percent / 100,
            commit_timeout: (self.max_poll_interval() / 6).min(secs(10)),
            is_healthy: !program.sim.plan.has_faults && !is_extreme,
            has_short_rebalance_timeout: self.has_short_rebalance_timeout(),
            may_freeze: program.sim.plan.consumers.has(UsagePattern::Freezes),
            has_batches: plan.batches.is_some(),
        };
        program.with_state(|state| state.processor = Some(rules));
        let service = Arc::clone(self);
        let observer = ProcessorObserver(Some(Arc::new(move |event| service.observe(event))));
        let retry = Backoff::exponential(plan.pause).max_pause(plan.pause).attempts(plan.attempts);
        // Both builders have these methods.
        macro_rules! with_common_settings {
            ($processor:expr) => {{
                let mut processor =
                    $processor.retry(retry).drain_timeout(rules.drain_timeout).observer(observer);
                if let Some(timeout) = plan.handler_timeout {
                    processor = processor.handler_timeout(timeout);
                }
                if plan.has_dead_letters {
                    processor = processor.dead_letter(&self.dead_letter_producer()?, DEAD_LETTER_TOPIC);
                }
                processor
            }};
        }
        if let Some(batches @ BatchPlan { max_records, max_bytes, max_wait }) = plan.batches {
            let processor =
                consumer.process_batches().max_records(max_records).max_bytes(max_bytes).max_wait(max_wait);
            return Ok(AnyProcessor::Batches(with_common_settings!(processor), batches));
        }
        let processor = consumer
            .process(plan.order)
            .concurrency(plan.concurrency)
            .max_waiting_records(plan.waiting_records)
            .max_waiting_bytes(plan.waiting_bytes);
        Ok(AnyProcessor::Records(with_common_settings!(processor)))
    }

    fn dead_letter_producer(&self) -> Result<Producer> {
        Producer::builder(self.program.sim.plan.bootstrap())
            .set("allow.auto.create.topics", "false")
            .set("request.timeout.ms", "3000")
            .delivery_timeout(secs(4))
            .max_block(secs(2))
            .interceptor(Acknowledgements(Arc::clone(&self.program)))
            .build()
    }

    fn observe(&self, event: ProcessorEvent<'_>) {
        let own = |partition: &TopicPartition| partition_of(&partition.topic, partition.partition);
        match event {
            ProcessorEvent::Assigned(partition) => self.program.begin(own(partition), Step::GotReader),
            ProcessorEvent::Polled(records) => self.receive(records),
            ProcessorEvent::Written(record, is_written) => self.note_write(record, is_written),
            ProcessorEvent::Revoked(partition) => {
                self.record(own(partition), WorkStep::Revoked);
            }
            ProcessorEvent::Lost(partition) => {
                self.program.sim.visit("a processor lost a partition");
                self.record(own(partition), WorkStep::Lost);
            }
            ProcessorEvent::Stopping if !std::mem::replace(&mut *self.has_reported_stop.lock(), true) => {
                self.record(NO_PARTITION, WorkStep::Stopping);
            }
            ProcessorEvent::Stopping => {}
            ProcessorEvent::Released(partition) if self.program.sim.phase() != Phase::Over => {
                let window = self.windows.lock().remove(&own(partition)).unwrap_or_default();
                if window.iter().any(|(_, is_finished)| *is_finished) {
                    self.program.sim.visit("a processor gave up finished records");
                }
                self.program.with_state(|state| state.unfinished -= window.len());
                self.program.release(own(partition), Release::Lost);
            }
            ProcessorEvent::Released(_) => {}
        }
    }

    fn receive(&self, records: &mut ConsumerRecords) {
        let partition = partition_of(&records.topic, records.partition);
        self.record(partition, WorkStep::Polled);
        // The records share this copy of the name. Its address distinguishes them from the same records in another poll.
        records.topic = Arc::from(&*records.topic);
        for record in records.iter().flatten() {
            let key = record.key.as_deref().map(|key| content_hash(Some(key), None, []));
            let parts = [&record.key, &record.value].into_iter().flatten();
            let bytes = parts.map(bytes::Bytes::len).sum::<usize>() + record.headers.encoded_len();
            let polled = self.program.receive(record);
            self.record(partition, WorkStep::Queued { key, bytes });
            self.windows.lock().entry(partition).or_default().push_back((polled, false));
            self.program.with_state(|state| state.unfinished += 1);
        }
    }

    /// Returns the partition of a record, and the event in which it was returned.
    fn find(&self, record: &ConsumerRecord) -> Option<(Partition, EventId)> {
        let partition = partition_of(&record.topic, record.partition);
        let is_same = |known: &ConsumerRecord| {
            known.offset == record.offset && Arc::ptr_eq(&known.topic, &record.topic)
        };
        let windows = self.windows.lock();
        let found =
            windows.get(&partition).and_then(|window| window.iter().find(|((known, _), _)| is_same(known)));
        if found.is_none() {
            self.program.report(&format!(
                "worked on a record that does not wait, at {} of {partition:?}",
                record.offset
            ));
        }
        found.map(|((_, returned), _)| (partition, *returned))
    }

    fn finish(&self, partition: Partition, returned: EventId) {
        let mut windows = self.windows.lock();
        let window = windows.entry(partition).or_default();
        if let Some((_, is_finished)) = window.iter_mut().find(|((_, known), _)| *known == returned) {
            *is_finished = true;
        }
        while let Some((polled, _)) = window.pop_front_if(|(_, is_finished)| *is_finished) {
            self.program.finish(&polled);
            self.program.with_state(|state| state.unfinished -= 1);
        }
    }

    fn note_write(&self, record: &ConsumerRecord, is_written: bool) {
        let Some((partition, returned)) = self.find(record) else { return };
        if self.plan.batches.is_some() && *self.blamed.lock() != Some(returned) {
            self.program.report("wrote a dead letter for a record that has not failed alone");
        }
        if is_written {
            self.program.sim.visit("a processor wrote a dead letter");
            self.record(partition, WorkStep::Written(returned, InputId::of(record).digest));
            self.finish(partition, returned);
        } else {
            self.program.sim.visit("a processor could not write a dead letter");
            self.record(partition, WorkStep::NotWritten(returned));
        }
    }

    async fn handle(&self, record: ConsumerRecord) -> Result<(), HandlerError> {
        let Self { program, plan, .. } = self;
        let Some((partition, returned)) = self.find(&record) else { return Ok(()) };
        self.record(partition, WorkStep::Started(returned));
        let mut call = Call { service: self, partition, returned, end: CallEnd::Dropped };
        if let Some(database) = plan.database {
            call.end = CallEnd::DroppedInDependency;
            milena::dependency(self.query(database, &record))
                .await
                .inspect_err(|_| call.end = CallEnd::Unavailable)?;
            call.end = CallEnd::Dropped;
            self.record(partition, WorkStep::DependencyAnswered(returned));
        }
        let is_running = program.sim.phase() == Phase::Running;
        if is_running && !plan.work_time.is_zero() {
            sleep(program.up_to(plan.work_time)).await;
        }
        let has_fault = is_running && program.rng().below(1_000) < plan.faults_per_mille;
        let fault = has_fault.then(|| program.rng().below(10));
        if fault == Some(0) {
            sleep(program.up_to(self.max_poll_interval().min(secs(20)) * 2)).await;
        }
        call.end = match (program.work().await, fault) {
            (true, None | Some(0)) => CallEnd::Succeeded,
            (_, Some(1 | 2)) => CallEnd::Refused,
            _ => CallEnd::Failed,
        };
        match call.end {
            CallEnd::Succeeded => Ok(()),
            CallEnd::Refused => Err(HandlerError::permanent("the record is invalid")),
            // Unlike `panic!`, this does not call the hook that reports panics as errors of the run.
            _ if fault == Some(3) => std::panic::resume_unwind(Box::new("the handler has a bug")),
            _ => Err("the database is busy".into()),
        }
    }

    async fn handle_batch(&self, limits: BatchPlan, records: &[ConsumerRecord]) -> Result<(), HandlerError> {
        let Self { program, plan, .. } = self;
        if !(1..=limits.max_records).contains(&records.len()) {
            program.report(&format!("called a batch handler with {} records", records.len()));
        }
        let batch = self.find_batch(records);
        *self.blamed.lock() = None;
        if let (Some(database), Some(record)) = (plan.database, records.first()) {
            milena::dependency(self.query(database, record)).await?;
        }
        if let [(_, returned)] = batch[..] {
            *self.blamed.lock() = Some(returned);
        }
        let is_running = program.sim.phase() == Phase::Running;
        if is_running && !plan.work_time.is_zero() {
            sleep(program.up_to(plan.work_time)).await;
        }
        // A record is bad in every call that has it, so that halving can find it.
        let hashes =
            batch.iter().map(|(_, returned)| content_hash(Some(&(*returned as u64).to_be_bytes()), None, []));
        let fault = hashes.filter(|hash| is_running && hash % 1_000 < plan.faults_per_mille).min();
        match (program.work().await, fault.map(|hash| hash / 1_000 % 4)) {
            (true, None) => {}
            (_, Some(0 | 1)) => return Err(HandlerError::permanent("a record is invalid")),
            (_, Some(2)) => std::panic::resume_unwind(Box::new("the handler has a bug")),
            _ => return Err("a constraint is violated".into()),
        }
        program.sim.visit("a batch handler stored its records");
        // This reports a call that has outlived one of its partitions.
        for (partition, returned) in self.find_batch(records) {
            self.finish(partition, returned);
        }
        Ok(())
    }

    /// Like [`find`](Self::find) for a batch, which must have the oldest unfinished records of each of its partitions, in order.
    fn find_batch(&self, records: &[ConsumerRecord]) -> Vec<(Partition, EventId)> {
        let windows = self.windows.lock();
        let mut oldest_first: BTreeMap<_, _> =
            windows.iter().map(|(partition, window)| (*partition, window.iter())).collect();
        let mut batch = Vec::new();
        for record in records {
            let partition = partition_of(&record.topic, record.partition);
            match oldest_first.get_mut(&partition).and_then(Iterator::next) {
                Some(((known, returned), _)) if known.offset == record.offset => {
                    batch.push((partition, *returned));
                }
                _ => self.program.report(&format!(
                    "a batch has a record that is not next, at {} of {partition:?}",
                    record.offset
                )),
            }
        }
        batch
    }

    async fn query(&self, database: DatabasePlan, record: &ConsumerRecord) -> Result<(), &'static str> {
        let program = &self.program;
        let is_concerned = record.partition % database.partition_step == 0
            && content_hash(record.key.as_deref(), None, []).is_multiple_of(database.key_step);
        let is_down = || {
            let period = self.started_at.elapsed().as_millis() / database.outage_time.as_millis();
            is_concerned && period % 2 == 1 && program.sim.phase() == Phase::Running
        };
        if is_down() && program.rng().below(100) >= database.hang_percent {
            program.sim.visit("the database of a handler failed");
            return Err("the database is down");
        }
        while is_down() {
            program.sim.visit("the database of a handler hung");
            sleep(ms(200)).await;
        }
        Ok(())
    }

    fn note_error(&self, error: &Error, is_stable: bool) {
        let program = &self.program;
        note!(program.sim.trace, "c{} ends: {error}", program.machine);
        match (error_partition(error), error.offset()) {
            (Some(partition), Some(offset)) if error.to_string().starts_with("the record at offset") => {
                program.sim.visit("a record ended a processor");
                self.record(partition, WorkStep::GaveUp(offset));
            }
            _ if error.kind() == ErrorKind::Timeout && error.code().is_none() && !is_stable => {
                program.sim.visit("a processor could not commit at its end");
            }
            _ => program.note_error(error),
        }
        let has_no_position = matches!(error.kind(), ErrorKind::OffsetOutOfRange | ErrorKind::LogTruncated);
        program.pending_faults.lock().needs_offset_reset = has_no_position;
    }
}
