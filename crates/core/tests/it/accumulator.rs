//! Tests of the RecordAccumulator: accumulator_22 to accumulator_30.

use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use milena_core::config::ProducerConfig;
use milena_core::engine::{Command, Engine, Event};
use milena_core::producer::{
    Append, AppendError, Delivery, MemoryWait, ProduceError, QueueId, Reservation,
};
use milena_core::record::{Header, Record};
use milena_protocol::records::Compression;
use milena_protocol::{ApiKey, ErrorCode};

use crate::support::producer::{Fault, Produced, Test, config};
use crate::support::{ms, secs};

/// The time for which a batch lingers in virtual time, where the timer is exact (accumulator_75).
const LINGER: Duration = ms(49);

fn lingering() -> ProducerConfig {
    ProducerConfig { linger: ms(50), ..config() }
}

/// A value of this size.
fn large(bytes: usize) -> String {
    "x".repeat(bytes)
}

/// The time until the next produce request.
fn until_sent(test: &mut Test) -> Duration {
    let start = test.harness.now;
    let before = test.produce_requests();
    test.harness.run_until(secs(100), |harness| harness.peer.count(ApiKey::Produce) > before);
    test.harness.now - start
}

fn poll(wait: &mut MemoryWait) -> Option<Reservation> {
    match std::pin::Pin::new(wait).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(memory) => Some(memory.expect("not closed")),
        Poll::Pending => None,
    }
}

#[test]
fn accumulator_22_batch_is_ready_after_linger_ms() {
    let mut test = Test::warm(lingering(), 1, &[1]);
    let _delivery = test.send(0, "a");
    test.harness.advance(ms(10));
    let _delivery = test.send(0, "b");
    assert_eq!(until_sent(&mut test), LINGER - ms(10));
    assert_eq!(test.values(0), ["a", "b"]);
}

#[test]
fn accumulator_75_linger_timer_is_aimed_early_but_never_turned_off() {
    for (setting, aimed_micros) in [(0, 0), (1, 500), (2, 1_000), (5, 4_000), (100, 99_000)] {
        let mut test = Test::warm(ProducerConfig { linger: ms(setting), ..config() }, 1, &[1]);
        let _delivery = test.send(0, "a");
        assert_eq!(
            until_sent(&mut test),
            Duration::from_micros(aimed_micros),
            "linger.ms={setting}"
        );
    }
}

#[test]
fn accumulator_22_full_batch_is_ready_at_once() {
    let mut test = Test::warm(lingering(), 1, &[1]).with_proven_link();
    let _small = test.send(0, &large(10_000));
    test.harness.advance(ms(1));
    assert_eq!(test.values(0).len(), 0);
    let _full = test.send(0, &large(10_000));
    assert_eq!(until_sent(&mut test), Duration::ZERO);
    assert_eq!(test.produced().len(), 1, "both in one batch");
}

#[test]
fn accumulator_22_batches_grow_while_their_broker_is_busy() {
    let mut test = Test::warm(lingering(), 1, &[1]).with_proven_link();
    for _ in 0..2 {
        test.fault(Fault::Slow(ms(20)));
    }
    let _first = test.send_now(0, &large(17_000));
    let _second = test.send_now(0, &large(17_000));
    assert_eq!(
        test.produced().len(),
        1,
        "one request in flight: a batch of twice batch.size goes, this one grows"
    );
    let _third = test.send_now(0, &large(17_000));
    let sizes: Vec<usize> = test.produced().iter().map(|p| p.bytes.len()).collect();
    assert!(sizes.len() == 2 && sizes[1] > 34_000, "{sizes:?}");
    let _fourth = test.send_now(0, &large(40_000));
    assert_eq!(test.produced().len(), 2, "two in flight: not below four times batch.size");
    assert_eq!(until_sent(&mut test), ms(21), "but it goes when the broker is less busy");
}

#[test]
fn accumulator_22_full_buffer_memory_makes_all_batches_ready() {
    let config = ProducerConfig { buffer_memory: 32 << 10, ..lingering() };
    let mut test = Test::warm(config, 1, &[1, 1, 1]);
    let topic = test.topic();
    let _both = [0, 1].map(|partition| test.send(partition, &large(15_000)));
    let third = Record::to("t").partition(2).value("c");
    let Ok(Append::NeedsMemory(mut wait)) = test.append(&topic, &third, 0) else {
        panic!("there is memory for two")
    };
    assert_eq!(until_sent(&mut test), Duration::ZERO);
    test.harness.advance(ms(2));
    let memory = poll(&mut wait).expect("both are acknowledged");
    let again = test.shared.append(&topic, &third, 0, test.harness.now, Some(memory));
    assert!(matches!(again, Ok(Append::Appended(_))));
}

#[test]
fn accumulator_22_flush_makes_all_batches_ready() {
    let mut test = Test::warm(lingering(), 1, &[1, 1]);
    let mut delivery = test.send(0, "a");
    let mut flush = test.shared.flush();
    assert_eq!(until_sent(&mut test), Duration::ZERO);
    let mut context = Context::from_waker(Waker::noop());
    assert!(std::pin::Pin::new(&mut flush).poll(&mut context).is_pending());
    let _later = test.send_now(1, "sent while the flush is under way");
    test.harness
        .run_until(secs(1), |_| std::pin::Pin::new(&mut flush).poll(&mut context).is_ready());
    assert!(delivery.result().is_some(), "a flush ends after what was queued before it");
    drop(flush);
    test.settle();
    let _after = test.send(0, "b");
    assert_eq!(until_sent(&mut test), LINGER, "after the flush batches linger again");
}

#[test]
fn accumulator_22_close_makes_all_batches_ready() {
    let mut test = Test::warm(lingering(), 1, &[1]);
    let mut delivery = test.send(0, "a");
    let start = test.harness.now;
    test.close(secs(5));
    assert!(test.harness.now - start < ms(10));
    assert!(delivery.result().expect("closed").is_ok());
}

#[test]
fn accumulator_22_missing_leader_triggers_a_metadata_refresh() {
    let mut test = Test::warm(config(), 1, &[1, 1]);
    test.harness.peer.cluster.partition("t", 0).leader = -1;
    test.fault(Fault::Refuse(ErrorCode::LEADER_NOT_AVAILABLE));
    let delivery = test.send_now(0, "a");
    test.harness.advance(secs(3));
    assert_eq!(test.produced().len(), 1, "sent once, while the leader was known");
    let refreshes = test.harness.peer.count(ApiKey::Metadata);
    test.harness.advance(secs(3));
    let asked = test.harness.peer.count(ApiKey::Metadata) - refreshes;
    assert!((1..=10).contains(&asked), "{asked} in 3 s");
    let healthy = test.send(1, "b");
    test.outcome(healthy).expect("the other partition has a leader");
    test.harness.peer.cluster.move_leader("t", 0, 1);
    test.outcome(delivery).expect("written when there is a leader");
}

#[test]
fn accumulator_22_batch_in_backoff_is_not_ready() {
    let mut test = Test::warm(config(), 1, &[1]);
    test.fault(Fault::Refuse(ErrorCode::NOT_ENOUGH_REPLICAS));
    test.fault(Fault::Refuse(ErrorCode::NOT_ENOUGH_REPLICAS));
    let delivery = test.send(0, "a");
    test.outcome(delivery).expect("written at the third try");
    let at: Vec<_> = test.produced().iter().map(|p| p.at).collect();
    let waits = [(at[1] - at[0]).as_secs_f64(), (at[2] - at[1]).as_secs_f64()];
    assert!((0.08..0.13).contains(&waits[0]) && (0.16..0.25).contains(&waits[1]), "{waits:?}");
}

#[test]
fn accumulator_22_partition_waits_with_one_request_in_flight() {
    let mut config = ProducerConfig { idempotence: false, ..config() };
    config.client.max_in_flight = 1;
    let mut test = Test::warm(config, 2, &[1]);
    test.harness.peer.cluster.move_leader("t", 0, 2);
    test.fault(Fault::Slow(ms(500)));
    let first = test.send_now(0, "a");
    // The next leader is known and idle. But "a" may still fail and be sent again.
    test.shared.metadata().request_update(milena_core::metadata::RefreshReason::Requested);
    test.harness.advance(ms(200));
    let second = test.send_now(0, "b");
    test.outcome(first).expect("written");
    test.outcome(second).expect("written");
    assert_eq!(test.values(0), ["a", "b"]);
    assert!(test.produced().windows(2).all(|pair| pair[0].at < pair[1].at));
}

#[test]
fn accumulator_23_large_record_has_its_own_batch() {
    let mut test = Test::warm(lingering(), 1, &[1]).with_proven_link();
    let small = test.send(0, "small");
    let topic = test.topic();
    let big = large(990_000);
    let record = Record::to("t").partition(0).value(&big);
    let Ok(Append::Appended(big)) = test.append(&topic, &record, 0) else {
        panic!("it is below max.request.size")
    };
    let medium = large(60_000);
    let medium = test.send(0, &medium);
    for outcome in test.outcomes(vec![small, big, medium]) {
        outcome.expect("written");
    }
    let counts: Vec<i32> = test.produced().iter().map(|p| p.header.record_count).collect();
    assert_eq!(counts, [2, 1], "it grew into the open batch, and nothing else fits beside it");
    test.settle();

    let too_large = large(1 << 20);
    let record = Record::to("t").partition(0).value(&too_large);
    let refused = test.append(&topic, &record, 0).expect_err("larger than max.request.size");
    assert!(refused.to_string().contains("`max.request.size` (1048576 bytes)"), "{refused}");
    assert_eq!(test.shared.accumulator().pool().free(), test.shared.accumulator().pool().total());
}

#[test]
fn accumulator_23_records_of_mixed_sizes_are_written() {
    let config = ProducerConfig { batch_size: 100, max_request_size: 5_000, ..lingering() };
    let mut test = Test::warm(config, 1, &[1]);
    let sent: Vec<_> =
        [10, 3_000, 10, 4_000, 10].iter().map(|size| test.send(0, &large(*size))).collect();
    for outcome in test.outcomes(sent) {
        outcome.expect("written");
    }
    assert!(test.produced().iter().all(|p| p.bytes.len() <= 5_000));
    test.settle();
}

#[test]
fn accumulator_24_each_drain_begins_with_another_partition() {
    // A request has space for two batches, three partitions always have one, and only one request
    // may be in flight.
    let mut config = ProducerConfig { max_request_size: 4_000, batch_size: 1_000, ..config() };
    config.client.max_in_flight = 1;
    let mut test = Test::warm(config, 1, &[1, 1, 1]);
    let mut deliveries: Vec<Delivery> = (0..3).map(|n| test.send(n, &large(1_900))).collect();
    while test.produced().len() < 18 {
        test.harness.poll();
        test.harness.advance(ms(1));
        for (n, delivery) in (0..).zip(&mut deliveries) {
            if delivery.result().is_some() {
                *delivery = test.send(n, &large(1_900));
            }
        }
    }
    let produced = test.produced();
    let of =
        |request: usize| produced.iter().filter(move |p| p.request == request).map(|p| p.partition);
    let requests = produced[0].request..produced[17].request;
    let firsts: Vec<i32> = requests.clone().filter_map(|request| of(request).next()).collect();
    assert!(firsts.windows(2).all(|pair| pair[0] != pair[1]), "{firsts:?}");
    let counts = [0, 1, 2].map(|n| requests.clone().flat_map(of).filter(|p| *p == n).count());
    assert!(counts.iter().all(|count| count.abs_diff(counts[0]) <= 1), "none starves: {counts:?}");
}

/// Eight compressions can run at the same time. Here each batch is one compression, and each
/// partition has three batches.
#[test]
fn compression_takes_partitions_in_turn() {
    const PARTITIONS: usize = 24;
    let config =
        ProducerConfig { compression: Compression::Lz4, max_request_size: 200_000, ..config() };
    let mut test = Test::warm(config, 1, &[1; PARTITIONS]);
    let value = large(140_000);
    let sent = (0..PARTITIONS * 3).map(|n| test.send((n % PARTITIONS) as i32, &value)).collect();
    for outcome in test.outcomes(sent) {
        outcome.expect("written");
    }
    // A request may contain another partition's second batch before the last partition's first
    // batch.
    let order: Vec<i32> = test.produced().iter().map(|produced| produced.partition).collect();
    let early: std::collections::BTreeSet<i32> =
        order.iter().take(PARTITIONS * 3 / 2).copied().collect();
    assert_eq!(early.len(), PARTITIONS, "{order:?}");
}

#[test]
fn accumulator_24_batch_above_max_request_size_is_sent_alone() {
    let config = ProducerConfig { batch_size: 4_000, ..config() };
    let mut test = Test::warm(config, 1, &[1, 1]);
    // This record was queued when larger records were allowed. Its batch cannot be split further.
    let topic = test.topic();
    let value = large(1_040_000);
    let record = Record::to("t").partition(0).value(&value);
    let Ok(Append::Appended(big)) = test.append(&topic, &record, 0) else {
        panic!("below max.request.size")
    };
    let other = test.send(1, &large(20_000));
    for outcome in test.outcomes(vec![big, other]) {
        outcome.expect("written");
    }
    let produced = test.produced();
    assert_ne!(
        produced[0].request, produced[1].request,
        "one request holds at most max.request.size"
    );
}

#[test]
fn accumulator_24_blocked_partition_does_not_end_the_drain() {
    let mut test = Test::warm(config(), 1, &[1, 1, 1]);
    test.logs.borrow_mut().refusals.entry(1).or_default().push_back(ErrorCode::NOT_ENOUGH_REPLICAS);
    let blocked = test.send_now(1, "b");
    test.harness.advance(ms(3));
    let start = test.harness.now;
    let others = vec![test.send(0, "a"), test.send(2, "c")];
    for outcome in test.outcomes(others) {
        outcome.expect("written");
    }
    assert!(test.harness.now - start < ms(5), "while partition 1 is in backoff");
    test.outcome(blocked).expect("written later");
}

#[test]
fn accumulator_25_new_leader_gets_the_batch_without_backoff() {
    let mut test = Test::warm(config(), 2, &[1, 2]);
    test.harness.peer.cluster.move_leader("t", 0, 2);
    let start = test.harness.now;
    let delivery = test.send(0, "a");
    test.outcome(delivery).expect("written");
    assert!(test.harness.now - start < ms(10), "two round trips and no backoff");
    let brokers: Vec<i32> = test.produced().iter().map(|p| p.broker).collect();
    assert_eq!(brokers, [1, 2]);
}

#[test]
fn accumulator_25_only_a_new_partition_has_a_short_backoff() {
    let mut test = Test::new(config(), 1, &[1]);
    test.harness.peer.cluster.partition("t", 0).epoch = 0;
    let [first, second] = ["a", "b"].map(|value| {
        test.fault(Fault::Refuse(ErrorCode::NOT_LEADER_OR_FOLLOWER));
        let delivery = test.send(0, value);
        let start = test.harness.now;
        test.outcome(delivery).expect("written");
        test.harness.now - start
    });
    assert!(first < ms(40) && second >= ms(80), "{first:?}, {second:?}");
    assert_eq!(test.produced().len(), 4);
}

#[test]
fn accumulator_25_retries_keep_their_order_and_bytes() {
    let mut test = Test::warm(config(), 1, &[1]);
    test.fault(Fault::Refuse(ErrorCode::NOT_ENOUGH_REPLICAS));
    let sent: Vec<_> =
        ["a", "b", "c", "d", "e"].iter().map(|value| test.send_now(0, value)).collect();
    assert_eq!(test.produced().len(), 5, "five in flight");
    for outcome in test.outcomes(sent) {
        outcome.expect("written");
    }
    assert_eq!(test.values(0), ["a", "b", "c", "d", "e"]);
    let produced = test.produced();
    for again in &produced[5..] {
        let first = produced.iter().find(|p| p.header.base_sequence == again.header.base_sequence);
        assert_eq!(
            first.map(|p| &p.bytes),
            Some(&again.bytes),
            "a retried batch has the same bytes"
        );
    }
    assert!(produced.len() > 5);
}

fn assert_split_with(compression: Compression) {
    let config = ProducerConfig { compression, ..lingering() };
    let mut test = Test::warm(config, 1, &[1]);
    test.logs.borrow_mut().max_batch = 3_000;
    let topic = test.topic();
    let headers = [
        Header { key: "h", value: Some(&b"1"[..]) },
        Header { key: "h", value: None },
        Header { key: "h", value: Some(&b"\xff"[..]) },
    ];
    let mut state = 12_345_u32;
    let mut noise = |bytes: usize| -> Vec<u8> {
        let mut byte = || {
            state = state.wrapping_mul(1_103_515_245).wrapping_add(12_345);
            (state >> 16) as u8
        };
        (0..bytes).map(|_| byte()).collect()
    };
    // Compression makes these batches only slightly smaller.
    let values: Vec<Vec<u8>> = (0..20).map(|_| [noise(800), vec![0; 100]].concat()).collect();
    let sent: Vec<Delivery> = values
        .iter()
        .enumerate()
        .map(|(n, value)| {
            let key = n.to_string();
            let record = Record::to("t").partition(0).key(&key).value(value).headers(&headers);
            match test.append(&topic, &record, 1_000 + n as i64) {
                Ok(Append::Appended(delivery)) => delivery,
                other => panic!("{other:?}"),
            }
        })
        .collect();
    let more = test.send(0, &"behind it ".repeat(50));
    let base = test.logs.borrow().logs.values().map(|log| log.first).max().expect("warm");
    for (n, outcome) in test.outcomes(sent).into_iter().enumerate() {
        let metadata = outcome.expect("written in pieces");
        assert_eq!(metadata.offset, Some(base + n as i64));
        assert_eq!(metadata.timestamp, 1_000 + n as i64);
    }
    test.outcome(more).expect("written");
    let logs = test.logs.borrow();
    let log = logs.logs.values().next().expect("one partition");
    for (n, record) in log.records.iter().take(20).enumerate() {
        assert_eq!(record.value.as_deref(), Some(&values[n][..]));
        assert_eq!(record.key.as_deref(), Some(n.to_string().as_bytes()));
        let expected = [Some(&b"1"[..]), None, Some(&b"\xff"[..])];
        assert!(
            record
                .headers
                .iter()
                .map(|(key, value)| (key.as_str(), value.as_deref()))
                .eq(expected.map(|v| ("h", v)))
        );
    }
    let accepted: Vec<&Produced> = logs.produced.iter().filter(|p| p.response.is_ok()).collect();
    assert!(accepted.len() > 5 && accepted.iter().all(|p| p.bytes.len() <= 3_000));
    assert!(
        accepted.iter().all(|p| p.header.attributes.compression() == Ok(compression)),
        "the codec survives"
    );
    assert!(accepted.iter().all(|p| p.header.producer_epoch == 0));
    for pair in accepted.windows(2) {
        assert_eq!(
            pair[1].header.base_sequence,
            pair[0].header.last_sequence() + 1,
            "the sequence is gapless"
        );
    }
    drop(logs);
    test.settle();
}

#[test]
fn accumulator_26_too_large_batch_is_split() {
    assert_split_with(Compression::None);
}

#[test]
fn accumulator_26_too_large_compressed_batch_is_split() {
    for codec in [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
        assert_split_with(codec);
    }
}

#[test]
fn accumulator_26_too_large_record_fails_alone() {
    let mut test = Test::warm(config(), 1, &[1]);
    test.logs.borrow_mut().max_batch = 500;
    let large = test.send_now(0, &large(600));
    let small = test.send_now(0, "small");
    let error = test.outcome(large).expect_err("it cannot be split");
    assert_eq!(error.code(), Some(ErrorCode::MESSAGE_TOO_LARGE));
    test.outcome(small).expect("written, in a new epoch");
    assert_eq!(test.values(0), ["small"]);
    test.settle();
}

/// Sends ten large records. The first requests have these faults. Returns the number of errors and
/// of records in the log.
fn send_large_batch(faults: &[Fault]) -> (usize, usize) {
    let mut test = Test::warm(lingering(), 1, &[1]).with_proven_link();
    faults.iter().for_each(|fault| test.fault(fault.clone()));
    let sent: Vec<Delivery> = (0..10).map(|_| test.send(0, &large(5_000))).collect();
    let errors = test.outcomes(sent).iter().filter(|outcome| outcome.is_err()).count();
    let next = test.send(0, "next");
    test.outcome(next).expect("the producer continues");
    (errors, test.values(0).len() - 1)
}

#[test]
fn accumulator_26_batch_above_segment_bytes_is_split() {
    assert_eq!(send_large_batch(&[Fault::Refuse(ErrorCode::RECORD_LIST_TOO_LARGE)]), (0, 10));
}

#[test]
fn accumulator_26_invalid_record_fails_only_its_piece() {
    let (errors, written) = send_large_batch(&vec![Fault::Refuse(ErrorCode::INVALID_RECORD); 2]);
    assert!(
        (1..5).contains(&errors) && errors + written == 10,
        "{errors} errors, {written} written"
    );
}

#[test]
fn accumulator_26_batch_is_split_after_an_unknown_result() {
    for fault in [Fault::Lose, Fault::Refuse(ErrorCode::NOT_LEADER_OR_FOLLOWER)] {
        assert_eq!(
            send_large_batch(&[fault, Fault::Refuse(ErrorCode::MESSAGE_TOO_LARGE)]),
            (0, 10)
        );
    }
}

/// The topic's max.message.bytes was lowered between the attempts.
#[test]
fn accumulator_26_pieces_of_a_written_batch_are_no_duplicates() {
    let too_large = Fault::Refuse(ErrorCode::MESSAGE_TOO_LARGE);
    // The third request has the first piece, and the fourth one the whole batch again.
    let faults = [Fault::WriteAndLose, too_large.clone(), Fault::None, too_large];
    assert_eq!(send_large_batch(&faults), (4, 10), "the first batch has four records");
}

/// The topic's max.message.bytes may have been increased.
#[test]
fn accumulator_26_batches_grow_again_after_a_while() {
    let mut test = Test::warm(lingering(), 1, &[1]);
    let largest_batch = |test: &mut Test| {
        test.logs.borrow_mut().produced.clear();
        let sent: Vec<Delivery> = (0..10).map(|_| test.send(0, &large(900))).collect();
        for outcome in test.outcomes(sent) {
            outcome.expect("written");
        }
        test.produced().iter().map(|batch| batch.bytes.len()).max().expect("a batch")
    };
    test.logs.borrow_mut().max_batch = 3_000;
    assert!(largest_batch(&mut test) > 9_000, "one batch of all, which is refused");
    test.logs.borrow_mut().max_batch = usize::MAX;
    assert!(largest_batch(&mut test) <= 3_000, "the limit is remembered");
    test.harness.advance(secs(300));
    assert!(largest_batch(&mut test) > 9_000, "and forgotten");
}

#[test]
fn accumulator_27_expiry_covers_batches_in_flight() {
    let mut config = ProducerConfig { delivery_timeout: secs(10), ..config() };
    config.client.request_timeout = secs(8);
    let mut test = Test::warm(config, 1, &[1]);
    test.harness.peer.broker(1).silent = true;
    let start = test.harness.now;
    let first = test.send_now(0, "first");
    test.harness.advance(secs(7));
    let second = test.send_now(0, "second");
    let error = test.outcome(first).expect_err("no broker answers");
    assert_eq!(test.harness.now - start, secs(10), "not a moment earlier, and not later");
    assert!(error.to_string().contains("no answer from"), "it names the cause: {error}");
    test.harness.peer.broker(1).silent = false;
    test.outcome(second).expect("it had its own time");
    assert_eq!(test.values(0), ["second"], "nothing is sent after its time");
    test.settle();
}

#[test]
fn accumulator_27_queued_batch_expires_at_its_deadline() {
    let mut config = ProducerConfig { delivery_timeout: secs(10), ..config() };
    config.client.request_timeout = secs(3);
    let mut test = Test::warm(config, 1, &[1]);
    test.harness.peer.cluster.partition("t", 0).leader = -1;
    test.fault(Fault::Refuse(ErrorCode::NOT_LEADER_OR_FOLLOWER));
    let start = test.harness.now;
    let first = test.send_now(0, "a");
    test.harness.advance(secs(4));
    let second = test.send_now(0, "b");
    let error = test.outcome(first).expect_err("no leader");
    assert!(matches!(error, ProduceError::TimedOut { .. }) && error.is_retriable(), "{error:?}");
    assert_eq!(test.harness.now - start, secs(10));
    let error = test.outcome(second).expect_err("no leader");
    assert_eq!(test.harness.now - start, secs(14));
    assert!(error.to_string().contains("no leader"), "{error}");
    test.settle();
}

#[test]
fn accumulator_28_memory_is_first_come_first_served() {
    let config = ProducerConfig { buffer_memory: 48 << 10, ..lingering() };
    let mut test = Test::warm(config, 1, &[1, 1, 1, 1]);
    let topic = test.topic();
    test.fault(Fault::Slow(secs(1)));
    let _three = [test.send(0, "a"), test.send(1, "b"), test.send(2, "c")];
    let wait = |test: &Test, bytes: usize| {
        let value = large(bytes);
        match test.append(&topic, &Record::to("t").partition(3).value(&value), 0) {
            Ok(Append::NeedsMemory(wait)) => wait,
            other => panic!("{other:?}"),
        }
    };
    let mut waits = [wait(&test, 40_000), wait(&test, 10), wait(&test, 10)];
    let pool = Arc::clone(test.shared.accumulator().pool());
    assert!(
        pool.has_waiters() && pool.try_reserve(1, QueueId(0)).is_none(),
        "a new caller cannot overtake the waiting ones"
    );
    test.harness.advance(ms(2_000));
    let first = poll(&mut waits[0]).expect("enough for the first");
    assert!(poll(&mut waits[1]).is_none(), "there is not enough memory left for the second caller");
    drop(first);
    let second = poll(&mut waits[1]).expect("served in turn");
    let third = poll(&mut waits[2]).expect("served in turn");
    drop((second, third, waits));
    assert_eq!(pool.free(), pool.total());
}

#[test]
fn accumulator_28_cancelled_wait_leaks_no_memory() {
    let pool = Arc::new(milena_core::producer::BufferPool::new(100, 100));
    let all = pool.try_reserve(100, QueueId(0)).expect("all is free");
    let mut waits: Vec<MemoryWait> =
        [60, 30, 80].into_iter().map(|bytes| pool.wait(bytes, QueueId(0), false)).collect();
    // This caller is cancelled while it waits.
    drop(waits.remove(0));
    drop(all);
    // This caller is cancelled after it got memory, but before it has used it.
    assert!(!pool.has_waiters() || pool.free() < 80);
    drop(waits.remove(0));
    let memory = poll(&mut waits[0]).expect("the last one is served");
    assert_eq!((memory.bytes(), pool.free()), (80, 20));
    drop((memory, waits));
    assert_eq!(pool.free(), 100);
    assert!(!pool.has_waiters());
}

#[test]
fn accumulator_28_close_ends_the_wait_for_memory() {
    let pool = Arc::new(milena_core::producer::BufferPool::new(10, 10));
    let all = pool.try_reserve(10, QueueId(0)).expect("all is free");
    let mut wait = pool.wait(5, QueueId(0), false);
    pool.close();
    let mut context = Context::from_waker(Waker::noop());
    assert!(matches!(std::pin::Pin::new(&mut wait).poll(&mut context), Poll::Ready(Err(_))));
    let mut late = pool.wait(5, QueueId(0), false);
    assert!(matches!(std::pin::Pin::new(&mut late).poll(&mut context), Poll::Ready(Err(_))));
    drop((all, wait, late));
    assert_eq!(pool.free(), 10);
}

/// The frame of the next produce request, before the driver writes it to a socket.
fn hold_produce_frame(
    test: &mut Test,
) -> (milena_core::network::ConnectionId, milena_protocol::Frame) {
    test.harness.engine.poll(test.harness.now);
    loop {
        match test.harness.engine.poll_command().expect("a produce request") {
            Command::Transmit { connection, frame, .. } => return (connection, frame),
            _ => continue,
        }
    }
}

#[test]
fn accumulator_29_buffer_is_reused_only_after_the_socket_write() {
    let config = ProducerConfig { delivery_timeout: secs(40), ..config() };
    let mut test = Test::warm(config, 1, &[1]);
    let mut first = test.send(0, &large(8_000));
    let (connection, frame) = hold_produce_frame(&mut test);
    let written = frame.to_bytes();
    // The batch expires, its connection ends and its records fail. But the socket may still read
    // the bytes.
    test.harness.schedule(
        secs(1),
        Event::Disconnected { connection, reason: "gone".to_owned(), is_hang_up: true },
    );
    test.harness.peer.broker(1).silent = true;
    test.harness.advance(secs(60));
    assert!(matches!(first.result(), Some(Err(ProduceError::TimedOut { .. }))));
    let pool = Arc::clone(test.shared.accumulator().pool());
    assert_eq!(pool.total() - pool.free(), 8 << 10, "its memory is still charged");
    test.harness.peer.broker(1).silent = false;
    let second = test.send(0, "other other other");
    test.outcome(second).expect("written");
    assert_eq!(frame.to_bytes(), written, "the bytes on the way are as they were");
    drop(frame);
    test.settle();
}

#[test]
fn accumulator_29_buffers_are_reused() {
    let mut test = Test::warm(config(), 1, &[1]);
    let mut addresses = Vec::new();
    for _ in 0..3 {
        let delivery = test.send(0, &large(8_000));
        let (_, frame) = hold_produce_frame(&mut test);
        addresses.push(
            frame
                .chunks()
                .max_by_key(|chunk| chunk.len())
                .map(|chunk: &Bytes| chunk.as_ptr() as usize),
        );
        drop(frame);
        test.harness.disconnect(1, "so that it is sent again");
        test.outcome(delivery).expect("written");
    }
    assert_eq!(addresses[1], addresses[2]);
}

/// A burst leaves many buffers behind. Afterwards the producer sends one record of the same size
/// every 100 ms, so it is never idle.
#[test]
fn accumulator_82_busy_producer_frees_the_buffers_that_it_does_not_need() {
    let mut test = Test::warm(config(), 1, &[1; 50]);
    let burst = (0..50).map(|partition| test.send(partition, &large(8_000))).collect();
    assert!(test.outcomes(burst).iter().all(Result::is_ok));
    let pool = Arc::clone(test.shared.accumulator().pool());
    assert!(pool.spare() > 50 * 8_000, "{pool:?}");
    for _ in 0..600 {
        let spare = pool.spare();
        let delivery = test.send(0, &large(8_000));
        assert!(pool.spare() < spare, "each batch reuses a buffer");
        test.outcome(delivery).expect("written");
        test.harness.advance(ms(100));
    }
    assert!(pool.spare() < 5 * 8_000, "{pool:?}");
}

#[test]
fn idle_producer_frees_its_spare_buffers() {
    let mut test = Test::warm(config(), 1, &[1]);
    let delivery = test.send(0, &large(8_000));
    test.outcome(delivery).expect("written");
    let pool = Arc::clone(test.shared.accumulator().pool());
    test.harness.advance(secs(9));
    assert!(pool.spare() > 8_000, "the next batch may want it soon");
    test.harness.advance(secs(2));
    assert_eq!(pool.spare(), 0);
}

/// The partitions of records without a key, in order.
fn keyless(test: &mut Test, count: usize, value: &str) -> Vec<i32> {
    let topic = test.topic();
    let record = Record::to("t").value(value);
    (0..count)
        .map(|_| match test.append(&topic, &record, 0) {
            Ok(Append::Appended(delivery)) => delivery.partition(),
            other => panic!("{other:?}"),
        })
        .collect()
}

#[test]
fn accumulator_30_sticky_partition_switches_at_batch_size() {
    let config = ProducerConfig { batch_size: 1_000, ..lingering() };
    let mut test = Test::warm(config, 1, &[1; 12]);
    let partitions = keyless(&mut test, 300, &large(90));
    let mut runs: Vec<(i32, usize)> = Vec::new();
    for partition in partitions {
        match runs.last_mut() {
            Some((last, count)) if *last == partition => *count += 1,
            _ => runs.push((partition, 1)),
        }
    }
    let (_last, whole) = runs.split_last().expect("some");
    // A record has 97 or 98 bytes, so the eleventh one reaches 1,000. Two consecutive runs may use
    // the same partition.
    assert!(whole.iter().all(|(_, count)| count % 11 == 0), "{runs:?}");
    let used: std::collections::BTreeSet<i32> =
        runs.iter().map(|(partition, _)| *partition).collect();
    assert!(used.len() > 6, "{used:?}");
}

#[test]
fn accumulator_30_brokers_with_short_queues_are_preferred() {
    let config = ProducerConfig { batch_size: 500, buffer_memory: 64 << 20, ..lingering() };
    let mut test = Test::warm(config, 2, &[1, 2]);
    test.harness.peer.broker(1).silent = true;
    // The queue of partition 0 grows, because its broker does not respond.
    for _ in 0..400 {
        let _delivery = test.send(0, &large(400));
    }
    test.harness.advance(ms(100));
    let mut counts = [0_usize; 2];
    for _ in 0..200 {
        for partition in keyless(&mut test, 6, &large(100)) {
            counts[partition as usize] += 1;
        }
        test.harness.advance(ms(11));
    }
    assert!(counts[1] > counts[0] * 10, "{counts:?}");
}

#[test]
fn accumulator_30_partitions_without_a_leader_are_avoided() {
    let mut test = Test::warm(lingering(), 1, &[1, 1, 1]);
    test.harness.peer.cluster.partition("t", 1).leader = -1;
    test.shared.metadata().request_update(milena_core::metadata::RefreshReason::Requested);
    test.harness.advance(secs(1));
    let partitions = keyless(&mut test, 3_000, &large(100));
    assert!(partitions.iter().all(|partition| *partition != 1));
    assert!(partitions.contains(&0) && partitions.contains(&2));
}

#[test]
fn accumulator_30_unavailable_brokers_are_avoided() {
    let config = ProducerConfig { partitioner_availability_timeout: ms(500), ..config() };
    let mut test = Test::warm(config, 2, &[1, 2]);
    test.harness.peer.broker(1).silent = true;
    for _ in 0..100 {
        let _delivery = test.send_now(0, "not sent");
        test.harness.advance(ms(20));
    }
    for _ in 0..50 {
        let partitions = keyless(&mut test, 40, &large(1_000));
        assert!(partitions[17..].iter().all(|partition| *partition == 1), "{partitions:?}");
        test.harness.advance(ms(20));
    }
}

#[test]
fn field_07_full_buffer_is_not_reported_as_missing_metadata() {
    let full = AppendError::BufferFull { needed: 10, total: 20, waited: secs(60) };
    assert!(
        full.to_string().contains("the buffer is full") && !full.to_string().contains("metadata"),
        "{full}"
    );
}

#[test]
fn field_07_after_an_outage_all_memory_is_free_again() {
    let mut config =
        ProducerConfig { buffer_memory: 64 << 10, delivery_timeout: secs(30), ..config() };
    config.client.request_timeout = secs(5);
    let mut test = Test::warm(config, 2, &[1, 2]);
    let topic = test.topic();
    test.harness.peer.broker(1).silent = true;
    let mut waits = Vec::new();
    for n in 0..200 {
        let value = large(1_000);
        match test.append(&topic, &Record::to("t").partition(n % 2).value(&value), 0) {
            Ok(Append::Appended(_)) => {}
            Ok(Append::NeedsMemory(wait)) => waits.push(wait),
            Err(error) => panic!("{error}"),
        }
        test.harness.advance(ms(10));
    }
    assert!(!waits.is_empty(), "the outage filled the buffer");
    test.harness.advance(secs(20));
    drop(waits);
    test.harness.peer.broker(1).silent = false;
    test.settle();
    let delivery = test.send(0, "after");
    test.outcome(delivery).expect("it works again");
}
