//! Callers append, flush, purge and close, while the real Sender drains, splits, moves and expires
//! their batches.

use std::cell::RefCell;
use std::ops::ControlFlow;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::records::Compression;

use super::random::{draw, one_in, pick};
use super::runner::{cancel, check, drive, go_on, join_callers, now, spawn, wait};
use super::scheduler::pause;
use crate::config::ProducerConfig;
use crate::engine::Engine;
use crate::metadata::MetadataWait;
use crate::producer::{Append, Delivery, ProduceError, ProducerEngine, ProducerShared};
use crate::record::Record;
use crate::support::producer::{Fault, INVALID_VALUE, Outcome, Test, config};
use crate::support::{Harness, ms, secs};

/// With this linger.ms, a batch stays in its queue unless a caller wakes the driver.
const LONG_LINGER: Duration = secs(30);

/// Queues a record in the steps of `Producer::send`. None if it is refused, or after max.block.ms.
pub(super) async fn send(
    shared: &ProducerShared,
    record: Record<'_>,
    timestamp: i64,
) -> Option<Delivery> {
    let metadata = shared.metadata();
    let deadline = now() + shared.config().max_block;
    let mut topic_wait = MetadataWait::new(record.topic, record.partition, deadline);
    let mut memory = None;
    loop {
        let view = metadata.view_full();
        let Some(topic) = view.cluster.topic(record.topic) else {
            let changed = metadata.listen();
            match topic_wait.poll(metadata, now()) {
                Poll::Ready(result) => result.ok()?,
                Poll::Pending => drop(shared.client().until(deadline, changed).await),
            }
            continue;
        };
        if memory.is_none()
            && let Some(delivery) = shared.accumulator().append_to_open(topic, &record, timestamp)
        {
            return Some(delivery);
        }
        match shared.append(topic, &record, timestamp, now(), memory.take()).ok()? {
            Append::Appended(delivery) => return Some(delivery),
            Append::NeedsMemory(wait) => memory = shared.client().until(deadline, wait).await?.ok(),
        }
    }
}

/// A record that `send` has accepted.
struct AcceptedRecord {
    value: String,
    has_partition: bool,
    delivery: Delivery,
    /// The result, if the caller has read it.
    result: Option<Outcome>,
}

/// A producer for two partitions, and the records of each of its callers.
struct Model {
    test: Test,
    accepted: Rc<RefCell<Vec<Vec<AcceptedRecord>>>>,
}

fn drawn_config() -> ProducerConfig {
    ProducerConfig {
        linger: pick(&[Duration::ZERO, ms(2), LONG_LINGER, LONG_LINGER]),
        batch_size: pick(&[512, 1024]),
        buffer_memory: pick(&[1 << 10, 2 << 10, 1 << 20, 1 << 20]),
        idempotence: !one_in(4),
        ..config()
    }
}

impl Model {
    /// Creates a producer without metadata and connections.
    fn cold(mut config: ProducerConfig) -> Self {
        // Otherwise the records may change their order.
        if !config.idempotence {
            config.client.max_in_flight = 1;
        }
        // A second broker takes much time in each schedule.
        let brokers = if config.client.unresponsive_timeout_min < ms(100) { 2 } else { 1 };
        Self { test: Test::new(config, brokers, &[1, brokers]), accepted: Rc::default() }
    }

    fn warm(config: ProducerConfig) -> Self {
        let mut model = Self::cold(config);
        let _flush = model.test.shared.flush();
        model.test.warm_up(2);
        model
    }

    /// Adds a caller that sends records. `read` decides after each one whether the caller waits for
    /// results.
    fn spawn_sender(&self, name: char, read: fn(&ProducerShared, &mut [AcceptedRecord])) {
        let shared = Arc::clone(&self.test.shared);
        let accepted = Rc::clone(&self.accepted);
        let has_invalid_records = self.test.logs.borrow().max_batch < usize::MAX;
        spawn(move || {
            let mut records = Vec::new();
            for number in 0..4 {
                pause();
                let value = match has_invalid_records && one_in(8) {
                    true => INVALID_VALUE.to_owned(),
                    false => format!("{name}{number}{}", "-".repeat(pick(&[0, 200, 400]))),
                };
                let partition = pick(&[Some(0), Some(0), Some(1), None, None]);
                let sent = send(&shared, Record { partition, ..Record::to("t").value(&value) }, 0);
                let Some(delivery) = (if one_in(8) { cancel(sent).flatten() } else { wait(sent) })
                else {
                    continue;
                };
                records.push(AcceptedRecord {
                    value,
                    has_partition: partition.is_some(),
                    delivery,
                    result: None,
                });
                read(&shared, &mut records);
            }
            accepted.borrow_mut().push(records);
        });
    }

    fn spawn_senders(&self) {
        self.spawn_sender('a', read_sometimes);
        self.spawn_sender('b', read_sometimes);
    }

    /// Runs the threads, closes the producer, and checks what always holds. Returns the errors of
    /// the valid records.
    fn play(
        self,
        after_turn: impl FnMut(&mut Harness<ProducerEngine>) -> ControlFlow<()>,
        is_driver_lost: bool,
    ) -> Vec<ProduceError> {
        let Self { mut test, accepted } = self;
        drive(&mut test.harness, test.shared.signal(), after_turn);
        if !test.harness.engine.is_closed() && !is_driver_lost {
            test.close(secs(10));
        }
        let Test { mut harness, shared, logs } = test;
        let topic_id = harness.peer.cluster.topic("t").id;
        drop(harness);
        join_callers();

        let accumulator = shared.accumulator();
        let mut accepted = accepted.take();
        let mut unread = shared.unread_failures().map_or(0, |unread| unread.records);
        for record in accepted.iter_mut().flatten().filter(|record| record.result.is_none()) {
            let result =
                record.delivery.result().expect("a record was queued after the last drain");
            unread = unread
                .checked_sub(usize::from(result.is_err()))
                .expect("`close` would miss a failed record");
            record.result = Some(result);
        }
        assert_eq!(unread, 0, "`close` would report failures that a caller has read");
        assert_eq!(accumulator.pool().free(), accumulator.pool().total(), "memory was lost");
        assert_eq!(accumulator.incomplete_batches(), 0);

        let logs = logs.borrow();
        let logs = [0, 1].map(|id| {
            (logs.logs.get(&(topic_id, id)).map_or(0, |log| log.first), logs.values(topic_id, id))
        });
        accepted.iter().for_each(|records| check_logs(records, &logs));
        let is_accepted =
            |value: &String| accepted.iter().flatten().any(|record| record.value == *value);
        assert!(
            logs.iter().flat_map(|(_, values)| values).all(is_accepted),
            "a refused record was written"
        );
        let valid = accepted.into_iter().flatten().filter(|record| record.value != INVALID_VALUE);
        let errors = valid.filter_map(|record| record.result?.err());
        errors.filter(|error| !matches!(error, ProduceError::BatchMate { .. })).collect()
    }
}

fn read_sometimes(shared: &ProducerShared, records: &mut [AcceptedRecord]) {
    match (draw(7), records.last_mut()) {
        (0 | 1, _) => {
            let is_delivered = wait(shared.flush()).is_ok();
            for record in records.iter_mut().filter(|record| record.result.is_none()) {
                record.result = record.delivery.result();
                assert!(
                    record.result.is_some(),
                    "`flush` has returned (Ok: {is_delivered}) before {}",
                    record.value
                );
            }
        }
        (2, Some(last)) if shared.config().linger < LONG_LINGER => {
            last.result = Some(wait(&mut last.delivery));
        }
        (3, Some(last)) => last.result = cancel(&mut last.delivery),
        (4, Some(_)) => wait_without_linger(shared, records),
        _ => {}
    }
}

/// Waits for the last record as `send_and_wait` does.
fn wait_without_linger(shared: &ProducerShared, records: &mut [AcceptedRecord]) {
    let Some(last) = records.last_mut() else { return };
    shared.accumulator().end_linger(&last.delivery);
    last.result = Some(wait(&mut last.delivery));
}

/// Compares the results of one caller with the logs, each of which has its first offset.
fn check_logs(records: &[AcceptedRecord], logs: &[(i64, Vec<String>); 2]) {
    let mut last_offsets = [-1, -1];
    for AcceptedRecord { value, has_partition, delivery, result } in records {
        let copies =
            logs.iter().flat_map(|(_, values)| values).filter(|written| *written == value).count();
        let Some(Ok(written)) = result else {
            assert!(
                copies <= usize::from(delivery.maybe_written()),
                "{value} is in the log after {result:?}"
            );
            continue;
        };
        let partition = written.partition as usize;
        let offset = written.offset.unwrap();
        let (first, values) = &logs[partition];
        assert_eq!(
            (values.get((offset - first) as usize), copies),
            (Some(value), 1),
            "{written:?}"
        );
        if *has_partition {
            assert!(
                std::mem::replace(&mut last_offsets[partition], offset) < offset,
                "{value} is out of order"
            );
        }
    }
}

/// Brokers refuse large batches and invalid records, so results also come from the pieces of a
/// batch.
#[test]
fn accepted_records_are_written_once_and_in_order() {
    check(150, || {
        let model =
            if one_in(4) { Model::cold(drawn_config()) } else { Model::warm(drawn_config()) };
        model.test.logs.borrow_mut().max_batch = pick(&[520, usize::MAX]);
        model.spawn_senders();
        assert_eq!(model.play(go_on, false), []);
    });
}

#[test]
fn accumulator_22_batches_do_not_linger_while_callers_wait() {
    check(150, || {
        let max_block = pick(&[ms(1), secs(10), secs(10)]);
        let model =
            Model::warm(ProducerConfig { linger: LONG_LINGER, max_block, ..drawn_config() });
        model.spawn_senders();
        if one_in(2) {
            let shared = Arc::clone(&model.test.shared);
            spawn(move || {
                for _ in 0..3 {
                    pause();
                    wait(shared.flush()).unwrap();
                }
            });
        }
        assert_eq!(model.play(go_on, false), []);
    });
}

/// Four callers wait for each other's memory and add it to open batches, or cancel their waits.
#[test]
fn accumulator_85_waiters_fill_open_batches_without_losing_memory_or_lingering() {
    check(100, || {
        let buffer_memory = pick(&[1 << 10, 2 << 10, 3 << 10]);
        let config = ProducerConfig { linger: LONG_LINGER, buffer_memory, ..config() };
        let model = Model::warm(config);
        "abcd".chars().for_each(|name| model.spawn_sender(name, |_, _| {}));

        let start = model.test.harness.now;
        let before_linger_ends = |harness: &mut Harness<ProducerEngine>| {
            assert!(harness.now - start < LONG_LINGER / 2, "a caller has waited for linger.ms");
            ControlFlow::Continue(())
        };
        assert_eq!(model.play(before_linger_ends, false), []);
    });
}

/// A caller marks its batch while the Sender changes its mind about whether the leader is busy, or
/// takes that batch.
#[test]
fn accumulator_78_awaited_batch_is_never_left_to_linger() {
    check(150, || {
        let compression = pick(&[Compression::None, Compression::Lz4]);
        let mut model =
            Model::warm(ProducerConfig { linger: LONG_LINGER, compression, ..drawn_config() });
        model.test.harness.job_times = vec![ms(pick(&[0, 1]))];
        model.spawn_sender('a', wait_without_linger);
        model.spawn_sender('b', wait_without_linger);

        let start = model.test.harness.now;
        let before_linger_ends = |harness: &mut Harness<ProducerEngine>| {
            assert!(harness.now - start < LONG_LINGER / 2, "a batch has lingered");
            ControlFlow::Continue(())
        };
        assert_eq!(model.play(before_linger_ends, false), []);
    });
}

/// The first record of a partition arrives while the Sender plans its next turn, or retires that
/// partition.
#[test]
fn accumulator_76_record_for_an_idle_partition_is_sent_after_its_linger_time() {
    check(100, || {
        let mut model = Model::warm(ProducerConfig { linger: ms(2), ..config() });
        model.test.harness.advance(ms(pick(&[0, 1, 100])));
        for name in ['a', 'b'] {
            model.spawn_sender(name, |_, records| {
                if let Some(last) = records.last_mut() {
                    last.result = Some(wait(&mut last.delivery));
                }
            });
        }

        // Without a record, the Sender's next timer is that for its spare buffers, after 10 s.
        let start = model.test.harness.now;
        let before_other_timers = |harness: &mut Harness<ProducerEngine>| {
            assert!(harness.now - start < secs(1), "a record was overlooked");
            ControlFlow::Continue(())
        };
        assert_eq!(model.play(before_other_timers, false), []);
    });
}

#[test]
fn close_sends_all_accepted_records() {
    check(150, || {
        let model = Model::warm(drawn_config());
        model.spawn_senders();
        let shared = Arc::clone(&model.test.shared);
        spawn(move || {
            (0..draw(3)).for_each(|_| pause());
            shared.begin_close(now() + secs(10));
        });
        assert_eq!(model.play(go_on, false), []);
    });
}

/// The producer ends by a close without time, a fatal error, or a panic of its driver.
#[test]
fn each_accepted_record_has_a_result_after_an_abort() {
    check(150, || {
        let model =
            if one_in(4) { Model::cold(drawn_config()) } else { Model::warm(drawn_config()) };
        model.spawn_senders();
        let shared = Arc::clone(&model.test.shared);
        match draw(3) {
            0 => {
                _ = spawn(move || {
                    (0..draw(3)).for_each(|_| pause());
                    shared.begin_close(now());
                });
            }
            1 => model.test.fault(Fault::Refuse(ErrorCode::CLUSTER_AUTHORIZATION_FAILED)),
            _ => {
                model.play(
                    |_| if one_in(4) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) },
                    true,
                );
                return;
            }
        }
        model.play(go_on, false);
    });
}

/// Records without a partition move to the other broker, and the others expire.
#[test]
fn records_for_a_silent_broker_move_or_expire() {
    check(150, || {
        let mut config = ProducerConfig {
            linger: ms(pick(&[0, 2])),
            delivery_timeout: ms(40),
            ..drawn_config()
        };
        config.client.unresponsive_timeout_min = ms(3);
        config.client.request_timeout = ms(100);
        // Records stay in their queue behind the first request.
        config.client.max_in_flight = 1;
        let mut model = Model::warm(config);
        model.test.harness.peer.broker(1).silent = true;
        model.spawn_senders();
        let errors = model.play(go_on, false);
        assert!(
            errors.iter().all(|error| matches!(error, ProduceError::TimedOut { .. })),
            "{errors:?}"
        );
    });
}

/// A purge takes batches on a caller's thread. The driver must not expire the next batch in place
/// of a purged one.
#[test]
fn accumulator_27_record_after_a_purge_gets_its_whole_time() {
    check(100, || {
        const TIMEOUT: Duration = ms(4);
        let mut model = Model::cold(ProducerConfig {
            linger: LONG_LINGER,
            delivery_timeout: TIMEOUT,
            ..config()
        });
        model.test.topic();
        let shared = Arc::clone(&model.test.shared);
        spawn(move || {
            for _ in 0..8 {
                shared.accumulator().purge();
                let sent_at = now();
                let mut delivery = wait(send(&shared, Record::to("t").partition(0), 0)).unwrap();
                pause();
                assert!(
                    delivery.result().is_none() || now() >= sent_at + TIMEOUT,
                    "{delivery:?} has expired early"
                );
            }
        });
        drive(&mut model.test.harness, model.test.shared.signal(), go_on);
        join_callers();
    });
}

/// The callers still have the old metadata of the topic while the driver frees its queues.
#[test]
fn accumulator_68_record_for_a_freed_topic_is_delivered() {
    check(40, || {
        let mut config = config();
        config.client.metadata_max_idle = secs(20);
        config.client.metadata_max_age = secs(25);
        let mut model = Model::warm(config);
        let topic = model.test.topic();
        let shared = Arc::clone(&model.test.shared);
        model
            .test
            .harness
            .run_until(secs(59), |_| shared.metadata().view().cluster.topic("t").is_none());
        // The next turn looks for unused topics.
        model.test.harness.now += secs(60);
        model.spawn_sender('a', read_sometimes);
        for partition in 0..2 {
            let topic = Arc::clone(&topic);
            let shared = Arc::clone(&shared);
            let accepted = Rc::clone(&model.accepted);
            spawn(move || {
                let value = partition.to_string();
                let record = Record::to("t").partition(partition).value(&value);
                let Ok(Append::Appended(delivery)) = shared.append(&topic, &record, 0, now(), None)
                else {
                    panic!("the record was refused");
                };
                accepted.borrow_mut().push(vec![AcceptedRecord {
                    value,
                    has_partition: true,
                    delivery,
                    result: None,
                }]);
            });
        }
        assert_eq!(model.play(go_on, false), []);
    });
}
