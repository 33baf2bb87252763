//! Narrow links and small size limits: growing batches and suspicion must do no harm there.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use milena_core::config::{Acks, ProducerConfig};
use milena_core::producer::Delivery;
use milena_protocol::messages::ProduceRequest;
use milena_protocol::records::Compression;
use milena_protocol::{ApiKey, ErrorCode};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::support::producer::full_speed::{FullSpeed, Load};
use crate::support::producer::transactions::TransactionTest;
use crate::support::producer::{Fault, Test, config};
use crate::support::{Reach, Reply, ms, secs};

const RECORD_BYTES: usize = 2_000;
const BATCH_SIZE: usize = 16 << 10;
const MIB: usize = 1 << 20;

/// The configuration of a user who has set these values.
fn config_with(settings: &[(&str, &str)]) -> ProducerConfig {
    let mut config = config();
    settings.iter().for_each(|(name, value)| config.set(name, value).expect("a valid setting"));
    config.adapt_defaults(|name| settings.iter().any(|(set, _)| *set == name));
    config
}

/// Queues numbered records for the partitions in turn. A codec can make them about half as large.
fn queue(test: &mut Test, numbers: Range<usize>, partitions: usize) -> Vec<Delivery> {
    let mut rng = SmallRng::seed_from_u64(1);
    let noise: String = (0..200_000).map(|_| char::from(rng.random_range(b'!'..=b'~'))).collect();
    let topic = test.topic();
    let half = RECORD_BYTES / 2;
    let send = |n: usize| {
        let value = format!("{n:<half$}{}", &noise[n % 199 * half..][..half]);
        test.send_to(&topic, (n % partitions) as i32, &value)
    };
    numbers.map(send).collect()
}

/// Checks that the records are acknowledged, and in the log once and in order. Returns how long
/// that took.
#[track_caller]
fn assert_delivered(test: &mut Test, sent: Vec<Delivery>, partitions: usize) -> Duration {
    let count = sent.len();
    let started_at = test.harness.now;
    let errors: Vec<_> = test.outcomes(sent).into_iter().filter_map(Result::err).collect();
    assert!(errors.is_empty(), "{} failed: {}", errors.len(), errors[0]);
    assert_log_has(test, count, partitions);
    test.logs.borrow_mut().forget_records();
    test.harness.now - started_at
}

/// Checks that the log has the numbers below `count` once and in order.
#[track_caller]
fn assert_log_has(test: &mut Test, count: usize, partitions: usize) {
    for partition in 0..partitions {
        let values = test.values(partition as i32);
        let numbers =
            values.iter().map(|value| value[..9].trim().parse::<usize>().expect("a number"));
        assert!(
            numbers.eq((partition..count).step_by(partitions)),
            "{} in {partition}",
            values.len()
        );
    }
}

#[track_caller]
fn deliver(test: &mut Test, count: usize, partitions: usize) -> Duration {
    let sent = queue(test, 0..count, partitions);
    assert_delivered(test, sent, partitions)
}

/// Delivers the records, and checks that this takes hardly more time and bytes than the link needs
/// for them.
#[track_caller]
fn assert_link_is_used_well(test: &mut Test, rate: usize, count: usize, partitions: usize) {
    test.harness.uplink.rate = Some(rate);
    test.harness.uplink.sent_bytes = 0;
    let connects = test.harness.peer.connects.len();
    let took = deliver(test, count, partitions);
    let bytes = test.harness.uplink.sent_bytes;
    let allowed = count * RECORD_BYTES * 105 / 100;
    assert!(
        bytes < allowed && took < secs((allowed / rate + 1) as u64),
        "{bytes} bytes in {took:?}"
    );
    assert_eq!(test.harness.peer.connects.len(), connects, "no further connection");
}

fn largest_batch(test: &Test) -> usize {
    test.produced().iter().map(|batch| batch.bytes.len()).max().expect("a batch")
}

/// A producer whose batches have grown to their maximum.
fn grown() -> Test {
    let mut test = Test::warm(config(), 1, &[1]);
    deliver(&mut test, 2_000, 1);
    assert!(largest_batch(&test) > 500_000);
    test
}

#[test]
fn accumulator_60_batches_double_with_each_round_trip() {
    let mut test = Test::warm(config(), 1, &[1]);
    test.harness.peer.latency = ms(20);
    let took = deliver(&mut test, 2_000, 1);
    let sizes: Vec<usize> = test.produced().iter().map(|batch| batch.bytes.len()).collect();
    let mut largest = BATCH_SIZE / 2;
    for size in &sizes {
        assert!(*size <= 2 * largest + 500, "{sizes:?}");
        largest = largest.max(*size);
    }
    assert!(largest > 500_000 && took <= ms(20) * 10, "{took:?}: {sizes:?}");
}

#[test]
fn accumulator_60_slow_link_delivers_all_records() {
    for (rate, partitions, hides_progress) in
        [(25_000, 1, false), (25_000, 1, true), (200_000, 12, true)]
    {
        let mut test = Test::warm(config(), 1, &vec![1; partitions]);
        test.harness.uplink.hides_progress = hides_progress;
        assert_link_is_used_well(&mut test, rate, 1_000, partitions);
    }
}

#[test]
fn accumulator_60_slow_link_delivers_compressed_records() {
    let mut test =
        Test::warm(ProducerConfig { compression: Compression::Lz4, ..config() }, 1, &[1]);
    test.harness.uplink.rate = Some(10_000);
    test.harness.uplink.hides_progress = true;
    assert!(deliver(&mut test, 600, 1) < secs(70));
}

/// The limit of Azure Event Hubs, which closes the connection at a larger request.
const EVENT_HUBS_BYTES: usize = 1_046_528;

#[test]
fn accumulator_61_event_hubs_needs_no_setting() {
    for (partitions, compression) in [
        (1, Compression::None),
        (1, Compression::Lz4),
        (6, Compression::None),
        (100, Compression::None),
    ] {
        let mut test =
            Test::warm(ProducerConfig { compression, ..config() }, 1, &vec![1; partitions]);
        test.harness.uplink.closes_above = Some(EVENT_HUBS_BYTES);
        assert!(deliver(&mut test, 6_000, partitions) < secs(2), "{partitions} partitions");
    }
}

/// The setting limits each batch. A request with too many batches is sent again as smaller
/// requests, also with a single retry.
#[test]
fn accumulator_61_smaller_gateway_works_with_batch_max_bytes() {
    for (limit, partitions, count) in [(100_000, 1, 600), (20_000, 1, 300), (100_000, 30, 600)] {
        for compression in [Compression::None, Compression::Lz4] {
            let config = ProducerConfig {
                batch_max_bytes: limit - 1_000,
                compression,
                retries: 1,
                ..config()
            };
            let mut test = Test::warm(config, 1, &vec![1; partitions]);
            test.harness.uplink.closes_above = Some(limit);
            assert!(deliver(&mut test, count, partitions) < secs(2), "{limit}");
        }
    }
}

#[test]
fn accumulator_61_event_hubs_limit_in_a_transaction() {
    for version in [1, 2] {
        let mut test = TransactionTest::ready(version);
        test.harness.uplink.closes_above = Some(EVENT_HUBS_BYTES);
        test.begin();
        deliver(&mut test, 3_000, 1);
        assert_eq!(test.commit(), Ok(()));
    }
}

/// The batch that has timed out keeps its size. Later ones start small again, and grow only as far
/// as the slow link allows.
#[test]
fn accumulator_61_timeout_shrinks_only_later_batches() {
    let mut test = grown();
    test.logs.borrow_mut().produced.clear();
    test.fault(Fault::Swallow);
    let mut sent = queue(&mut test, 0..200, 1);
    test.harness.advance(secs(29));
    test.harness.peer.broker(1).silent = true;
    test.harness.advance(secs(2));
    sent.extend(queue(&mut test, 200..1_000, 1));
    test.harness.uplink.rate = Some(25_000);
    test.harness.uplink.hides_progress = true;
    test.harness.peer.broker(1).silent = false;
    assert_delivered(&mut test, sent, 1);
    let sizes: Vec<usize> = test.produced().iter().map(|batch| batch.bytes.len()).collect();
    assert!(sizes[0] > 200 * RECORD_BYTES && sizes[1] == sizes[0], "{sizes:?}");
    assert!(sizes[2..].iter().all(|size| *size <= 30_000), "{sizes:?}");
}

/// All records that fail get the advice, including those that have only waited behind the large
/// batch, and expire some time after it.
#[test]
fn accumulator_62_batch_above_a_gateway_limit_fails_with_advice() {
    let mut test = Test::warm(ProducerConfig { delivery_timeout: secs(31), ..config() }, 1, &[1]);
    test.harness.uplink.closes_above = Some(100_000);
    test.harness.peer.latency = ms(20);
    let mut sent = Vec::new();
    for _ in 0..20 {
        sent.extend(queue(&mut test, 0..300, 1));
        test.harness.advance(ms(10));
    }
    let errors: Vec<_> = test.outcomes(sent).into_iter().filter_map(Result::err).collect();
    assert!(errors.len() > 1_000, "{}", errors.len());
    for error in errors.iter().map(ToString::to_string) {
        let size = error
            .split_once("the batch has ")
            .and_then(|(_, rest)| rest.split(' ').next()?.parse().ok());
        assert!(size.is_some_and(|size: usize| (100_000..=1_000_000).contains(&size)), "{error}");
        assert!(error.ends_with("lower `milena.batch.max.bytes`"), "{error}");
    }
}

#[test]
fn accumulator_62_dead_broker_gets_no_advice_about_sizes() {
    let mut test = grown();
    let broker = test.harness.peer.broker(1);
    broker.silent = true;
    broker.reach = Reach::BlackHole;
    let sent = queue(&mut test, 0..1_000, 1);
    for outcome in test.outcomes(sent) {
        let error = outcome.expect_err("the only broker is dead").to_string();
        assert!(error.contains("b1:9092") && !error.contains("milena.batch.max.bytes"), "{error}");
    }
}

/// The response to the first attempt is lost, and the topic's max.message.bytes is lowered before
/// the second one.
#[test]
fn accumulator_62_pieces_of_a_batch_in_doubt_are_never_written_twice() {
    for (fault, is_written) in [(Fault::WriteAndLose, true), (Fault::Lose, false)] {
        let mut test = grown();
        test.fault(fault);
        let mut sent = queue(&mut test, 0..200, 1);
        test.harness.advance(ms(2));
        test.logs.borrow_mut().max_batch = 20_000;
        test.harness.advance(secs(10));
        for delivery in &mut sent {
            match delivery.result().expect("the leader has answered") {
                Ok(_) => assert!(!is_written),
                Err(error) => {
                    assert_eq!(error.code(), Some(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER));
                    assert!(is_written && delivery.maybe_written());
                }
            }
        }
        let later = queue(&mut test, 200..210, 1);
        assert!(test.outcomes(later).iter().all(Result::is_ok));
        assert_log_has(&mut test, 210, 1);
        test.settle();
    }
}

/// The leader appends each batch at once, but with acks=all it cannot respond before its follower
/// has caught up. That also holds for the duplicate of a batch. Only a refusal comes at once.
#[test]
fn accumulator_62_stalled_follower_fails_no_record() {
    for compression in [Compression::None, Compression::Lz4] {
        let mut config = ProducerConfig { compression, ..config() };
        config.client.request_timeout = secs(5);
        let mut test = Test::warm(config, 1, &[1]);
        deliver(&mut test, 2_000, 1);
        test.logs.borrow_mut().produced.clear();
        let logs = Rc::clone(&test.logs);
        let stalls_until = test.harness.now + secs(27);
        test.harness.peer.script(ApiKey::Produce, move |request, cluster| {
            let reply = logs.borrow_mut().serve(request, cluster);
            let is_appended =
                logs.borrow().produced.last().is_some_and(|batch| batch.response.is_ok());
            if is_appended && request.at < stalls_until {
                Reply::After(stalls_until - request.at, Box::new(reply))
            } else {
                reply
            }
        });
        assert!(deliver(&mut test, 4_000, 1) < secs(30));
        let produced = test.produced();
        let first = &produced[0];
        let attempts = produced
            .iter()
            .filter(|batch| batch.header.base_sequence == first.header.base_sequence);
        assert!(first.bytes.len() > BATCH_SIZE && attempts.clone().count() > 4);
        assert!(
            attempts.clone().all(|attempt| attempt.bytes == first.bytes),
            "always the same bytes"
        );
        test.settle();
    }
}

#[test]
fn accumulator_71_default_of_batch_max_bytes_is_at_least_batch_size() {
    for (settings, expected) in [
        (&[][..], 1_000_000),
        (&[("batch.size", "2000000")], 2_000_000),
        (&[("batch.size", "2000000"), ("milena.batch.max.bytes", "1000000")], 1_000_000),
    ] {
        assert_eq!(config_with(settings).batch_max_bytes, expected);
    }
}

#[test]
fn accumulator_63_request_with_overhead_fits_max_request_size() {
    for partitions in [1, 40] {
        let config = ProducerConfig { max_request_size: 10_000, ..config() };
        let mut test = Test::warm(config, 1, &vec![1; partitions]);
        let topic = test.topic();
        let sent =
            (0..4_000).map(|n| test.send_to(&topic, (n % partitions) as i32, "value")).collect();
        assert!(test.outcomes(sent).iter().all(Result::is_ok));
        let largest = test.harness.uplink.largest_request;
        assert!((8_000..=10_000).contains(&largest), "{largest}");
    }
}

/// Returns the kilobytes of values in each round trip of 50 ms, from the first request on, and the
/// values in the largest request. The caller can send 400 MB/s to six partitions.
fn send_to_distant_broker(config: ProducerConfig, megabytes: u64) -> (Vec<usize>, usize) {
    let load = Load {
        value_bytes: 5_000,
        record_time: Duration::from_nanos(12_500),
        round_trip: Some(ms(50)),
    };
    let records = megabytes * 200;
    let batch_time = Duration::from_micros(300);
    let (_, requests) =
        FullSpeed { config, partitions: 6, has_keys: true, records, batch_time }.run_with(load);
    let mut kilobytes = Vec::new();
    let mut largest = 0;
    for request in &requests {
        let round_trip = ((request.at - requests[0].at).as_millis() / 50) as usize;
        kilobytes.resize(round_trip + 1, 0);
        kilobytes[round_trip] += request.records * load.value_bytes / 1_000;
        largest = largest.max(request.records * load.value_bytes);
    }
    (kilobytes, largest)
}

/// Five requests of 1 MiB would be 5,243 kB. The limit is now buffer.memory: about half of it is in
/// flight, while the caller fills the rest.
#[test]
fn accumulator_72_distant_link_is_filled_within_ten_round_trips() {
    let (kilobytes, _) = send_to_distant_broker(ProducerConfig::default(), 300);
    assert!(kilobytes[..10].iter().any(|sent| *sent >= 15_000), "{kilobytes:?}");
    let later = &kilobytes[10..20];
    assert!(later.iter().all(|sent| *sent > 10_000), "{kilobytes:?}");
    assert!(later.iter().sum::<usize>() > 10 * 15_000, "{kilobytes:?}");
}

/// The broker is slower than the caller and needs its time for each batch, whatever the size. So
/// small batches would keep it slow.
#[test]
fn accumulator_74_batches_stay_large_while_the_buffer_is_full() {
    let load = Load { value_bytes: 100, record_time: Duration::from_nanos(200), round_trip: None };
    for compression in [Compression::None, Compression::Lz4] {
        for (partitions, buffer_memory) in [(1, 300_000), (2, MIB), (6, MIB), (30, 2 * MIB)] {
            let config = ProducerConfig { buffer_memory, compression, ..ProducerConfig::default() };
            let run = FullSpeed {
                config,
                partitions,
                has_keys: true,
                records: 100_000,
                batch_time: ms(2),
            };
            let (_, requests) = run.run_with(load);
            let later = &requests[requests.len() / 2..];
            let batches: u32 = later.iter().map(|request| request.batches).sum();
            let records: usize = later.iter().map(|request| request.records).sum();
            let batch_bytes = records * load.value_bytes / batches as usize;
            // A partition's share of the memory holds five batches in flight and an open one, whose
            // buffers are at least half full.
            let least = buffer_memory / partitions / 12;
            assert!(
                batch_bytes >= least,
                "{compression:?}, {partitions} partitions: {batch_bytes} < {least}"
            );
        }
    }
}

#[test]
fn accumulator_72_request_grows_only_with_idempotence_and_without_a_setting() {
    for (settings, limit) in [
        (&[("buffer.memory", "16777216")][..], 4 * MIB),
        (&[("buffer.memory", "4000000")], MIB),
        (&[("max.request.size", "1048576")], MIB),
        (&[("max.request.size", "3000000")], 3_000_000),
        (&[("acks", "1"), ("batch.size", "400000")], MIB),
        (&[("enable.idempotence", "false"), ("batch.size", "400000")], MIB),
    ] {
        let (_, largest) = send_to_distant_broker(config_with(settings), 60);
        assert!((limit / 2..=limit).contains(&largest), "{largest} bytes with {settings:?}");
    }
}

/// Kafka closes the connection at a request above socket.request.max.bytes.
#[test]
#[ignore = "second tier: it is slow"]
fn accumulator_72_request_that_was_too_large_is_resent_with_the_same_batches() {
    for (limit, compression) in
        [(MIB, Compression::None), (MIB, Compression::Lz4), (3 * MIB, Compression::None)]
    {
        let mut test =
            Test::warm(ProducerConfig { compression, retries: 1, ..config() }, 1, &[1; 6]);
        test.harness.uplink.closes_above = Some(limit);
        test.harness.peer.latency = ms(50);
        let connects = test.harness.peer.connects.len();
        let took = deliver(&mut test, 14_000, 6);
        let lost = test.harness.peer.connects.len() - connects;
        assert!(
            (1..=4).contains(&lost) && took < secs(3),
            "{lost} connections lost in {took:?} at {limit}"
        );
        let mut first_attempts = BTreeMap::new();
        for batch in test.produced() {
            let first = first_attempts
                .entry((batch.partition, batch.header.base_sequence))
                .or_insert(batch.bytes.clone());
            assert!(*first == batch.bytes, "a retry has other bytes");
        }
    }
}

/// Like Kafka, the broker allows a burst of eleven seconds of its quota. Above that it reads no
/// request until the excess is paid for.
#[test]
fn accumulator_72_quota_fails_no_record() {
    for (quota, count) in [(100_000, 4_000), (1_000_000, 15_000)] {
        let mut test = Test::warm(config(), 1, &[1; 6]);
        let logs = Rc::clone(&test.logs);
        let started_at = test.harness.now;
        let mut received = 0;
        let mut muted_until = started_at;
        test.harness.peer.script(ApiKey::Produce, move |request, cluster| {
            let topics = request.decode::<ProduceRequest>().topic_data;
            let batches = topics
                .iter()
                .flat_map(|topic| &topic.partition_data)
                .flat_map(|data| &data.records);
            received += batches.map(|batch| batch.len() as u64).sum::<u64>();
            let read_at = muted_until.max(request.at);
            muted_until =
                read_at.max(started_at + ms(received * 1_000 / quota).saturating_sub(secs(11)));
            logs.borrow_mut().throttle = muted_until - read_at;
            Reply::After(read_at - request.at, Box::new(logs.borrow_mut().serve(request, cluster)))
        });
        let connects = test.harness.peer.connects.len();
        let took = deliver(&mut test, count, 6);
        assert!(took < secs((count * RECORD_BYTES) as u64 / quota), "{took:?}");
        assert_eq!(test.harness.peer.connects.len(), connects, "no further connection");
    }
}

#[test]
fn accumulator_61_sizes_that_are_set_also_shrink() {
    for idempotence in ["true", "false"] {
        let settings = [
            ("batch.size", "400000"),
            ("max.request.size", "4000000"),
            ("enable.idempotence", idempotence),
        ];
        let mut config = config_with(&settings);
        config.batch_max_bytes = config.batch_size;
        let mut test = Test::warm(config, 1, &[1; 6]);
        test.harness.uplink.closes_above = Some(500_000);
        let sent = queue(&mut test, 0..6_000, 6);
        assert!(test.outcomes(sent).iter().all(Result::is_ok));
        let largest = test.harness.uplink.largest_request;
        assert!(largest > 2_000_000, "the first request has the size that is set: {largest}");
    }
}

#[test]
fn accumulator_73_busy_broker_gets_compressed_batches_together() {
    let mut test =
        Test::warm(ProducerConfig { compression: Compression::Lz4, ..config() }, 1, &[1; 6]);
    test.harness.peer.latency = ms(50);
    deliver(&mut test, 6_000, 6);
    test.logs.borrow_mut().produced.clear();
    let took = deliver(&mut test, 14_000, 6);
    let requests: BTreeSet<_> = test.produced().iter().map(|batch| batch.request).collect();
    assert!(
        took <= ms(100) && test.produced().len() >= 3 * requests.len(),
        "{requests:?} in {took:?}"
    );
}

#[test]
fn accumulator_64_batches_do_not_grow_without_idempotence() {
    for acks in [Acks::None, Acks::Leader] {
        for compression in [Compression::None, Compression::Lz4] {
            let config = ProducerConfig { acks, compression, idempotence: false, ..config() };
            let mut test = Test::warm(config, 1, &[1]);
            test.logs.borrow_mut().max_batch = BATCH_SIZE;
            deliver(&mut test, 300, 1);
            assert!(largest_batch(&test) <= BATCH_SIZE);
        }
    }
}

/// Records arrive at random times during an outage that is longer than their timeout. The kind of
/// the outage decides whether their batches are queued, in flight or waiting for a retry when they
/// expire. In half of the runs, the leader first refuses connections for a while.
#[test]
#[ignore = "second tier: it is slow"]
fn accumulator_65_each_record_fails_within_two_percent_after_its_own_timeout() {
    for seed in 0..48 {
        let mut rng = SmallRng::seed_from_u64(seed);
        let mut config = config_with(&[
            ("request.timeout.ms", "1500"),
            ("linger.ms", ["0", "5"][rng.random_range(0..2)]),
            ("enable.idempotence", ["true", "false"][rng.random_range(0..2)]),
            ("compression.type", ["none", "lz4"][rng.random_range(0..2)]),
        ]);
        let timeout = secs(rng.random_range(2..40));
        config.delivery_timeout = timeout;
        let mut test = Test::warm(config, 1, &[1]);
        let topic = test.topic();
        let fault = match seed % 3 {
            0 => Fault::Swallow,
            1 => Fault::Refuse(ErrorCode::NOT_ENOUGH_REPLICAS),
            _ => Fault::WriteAndRefuse(ErrorCode::REQUEST_TIMED_OUT),
        };
        test.logs.borrow_mut().faults.extend(std::iter::repeat_n(fault, 20_000));
        let step = timeout / 400;
        let share = rng.random_range(0.02..1.0);
        let value = "x".repeat([10, 4_000][rng.random_range(0..2)]);
        let mut pending = Vec::new();
        if seed >= 24 {
            test.harness.peer.broker(1).reach = Reach::Refuses;
            test.harness.disconnect(1, "the broker has stopped");
        }
        for number in 0..1_000 {
            if number == 200 {
                test.harness.peer.broker(1).reach = Reach::Accepts;
            }
            if number < 550 && rng.random_bool(share) {
                pending.push((test.harness.now, test.send_to(&topic, 0, &value)));
            }
            test.harness.advance(step);
            pending.retain_mut(|(sent_at, delivery)| {
                let age = test.harness.now - *sent_at;
                let result = delivery.result();
                match &result {
                    Some(result) => {
                        assert!(age >= timeout, "seed {seed}: {result:?} after {age:?}");
                    }
                    None => assert!(
                        age <= timeout + timeout / 50,
                        "seed {seed}: no result after {age:?}"
                    ),
                }
                result.is_none()
            });
        }
        assert!(pending.is_empty());
    }
}

/// 1 % of the timeout is 30 ms, but the leader takes only one batch in 800 ms.
#[test]
fn accumulator_65_slow_leader_is_not_flooded_with_small_batches() {
    let settings = [
        ("request.timeout.ms", "2000"),
        ("delivery.timeout.ms", "3000"),
        ("max.in.flight.requests.per.connection", "1"),
    ];
    let mut test = Test::warm(config_with(&settings), 1, &[1]);
    test.harness.peer.broker(1).delay = ms(800);
    let mut sent = Vec::new();
    for _ in 0..2_000 {
        sent.push(test.send(0, "x"));
        test.harness.advance(ms(10));
    }
    assert_eq!(test.outcomes(sent).iter().filter(|outcome| outcome.is_err()).count(), 0);
}

#[test]
fn accumulator_66_size_limit_of_a_topic_is_found_once() {
    let mut test = Test::warm(config(), 1, &[1; 8]);
    test.logs.borrow_mut().max_batch = 20_000;
    test.harness.uplink.sent_bytes = 0;
    deliver(&mut test, 2_000, 8);
    let bytes = test.harness.uplink.sent_bytes;
    assert!(bytes < 2_000 * RECORD_BYTES * 130 / 100, "{bytes}");
}

#[test]
fn accumulator_66_refused_record_limits_later_batches() {
    let mut test = Test::warm(config(), 1, &[1]);
    test.logs.borrow_mut().max_batch = 500_000;
    let huge = test.send(0, &"x".repeat(600_000));
    test.outcome(huge).expect_err("too large");
    test.logs.borrow_mut().produced.clear();
    deliver(&mut test, 2_000, 1);
    assert!((250_000..=500_000).contains(&largest_batch(&test)), "{}", largest_batch(&test));
}

#[test]
fn accumulator_70_batch_at_its_limit_does_not_linger() {
    let lingering = || ProducerConfig { linger: secs(10), ..config() };
    let limits = [
        (ProducerConfig { batch_max_records: 3, ..lingering() }, 3),
        (ProducerConfig { batch_max_bytes: RECORD_BYTES, ..lingering() }, 1),
    ];
    for (config, count) in limits {
        let mut test = Test::warm(config, 1, &[1]);
        let mut sent = queue(&mut test, 0..count - 1, 1);
        test.harness.advance(secs(1));
        assert!(test.produced().is_empty());
        sent.extend(queue(&mut test, count - 1..count, 1));
        assert!(assert_delivered(&mut test, sent, 1) < ms(10));
        // The second batch is at its limit when the first one leaves the queue.
        assert!(deliver(&mut test, 2 * count, 1) < ms(10));
    }
}

#[test]
fn unhealthy_60_link_that_turns_slow_sends_nothing_twice() {
    assert_link_is_used_well(&mut grown(), 25_000, 1_000, 1);
}

#[test]
fn unhealthy_60_moving_bytes_raise_no_suspicion() {
    let mut test = grown();
    test.harness.uplink.rate = Some(800_000);
    let sent = queue(&mut test, 0..500, 1);
    for _ in 0..10 {
        test.harness.advance(ms(100));
        assert!(!test.harness.engine.network().is_unresponsive(1));
    }
    assert_delivered(&mut test, sent, 1);
}

/// Kafka answers the first request at once, and does not read the next one before the throttle time
/// has passed.
#[test]
fn unhealthy_61_throttle_time_is_no_silence() {
    let mut test = Test::warm(config(), 1, &[1]);
    let logs = Rc::clone(&test.logs);
    let is_muted = Cell::new(false);
    test.harness.peer.script(ApiKey::Produce, move |request, cluster| {
        let (throttle, delay) =
            if is_muted.replace(true) { (ms(0), secs(40)) } else { (secs(40), ms(0)) };
        logs.borrow_mut().throttle = throttle;
        Reply::After(delay, Box::new(logs.borrow_mut().serve(request, cluster)))
    });
    let sent = vec![test.send_now(0, "a"), test.send_now(0, "b")];
    test.harness.advance(secs(39));
    assert!(!test.harness.engine.network().is_unresponsive(1));
    assert!(test.outcomes(sent).iter().all(Result::is_ok));
    assert_eq!(test.produced().len(), 2);
}

/// Returns how long 2,000 records need at a broker that handles one request at a time, and needs
/// seconds for every tenth.
fn deliver_to_starved_broker(config: ProducerConfig) -> Duration {
    let mut test = Test::warm(ProducerConfig { delivery_timeout: secs(500), ..config }, 1, &[1]);
    test.logs.borrow_mut().max_batch = 100_000;
    let busy_until = Rc::new(Cell::new(test.harness.now));
    for api in [ApiKey::Produce, ApiKey::Metadata] {
        let logs = Rc::clone(&test.logs);
        let busy_until = Rc::clone(&busy_until);
        let mut rng = SmallRng::seed_from_u64(api as u64);
        test.harness.peer.script(api, move |request, cluster| {
            let work = ms(if rng.random_bool(0.1) { rng.random_range(600..3_000) } else { 20 });
            busy_until.set(busy_until.get().max(request.at) + work);
            let reply = if api == ApiKey::Produce {
                logs.borrow_mut().serve(request, cluster)
            } else {
                Reply::AsUsual
            };
            Reply::After(busy_until.get() - request.at, Box::new(reply))
        });
    }
    deliver(&mut test, 2_000, 1)
}

#[test]
fn suspicion_does_not_slow_down_a_starved_broker() {
    for (acks, idempotence) in [(Acks::All, true), (Acks::Leader, false)] {
        let ours = ProducerConfig { acks, idempotence, ..config() };
        let mut plain = ours.clone();
        plain.turn_off_inventions();
        let [ours, plain] = [ours, plain].map(deliver_to_starved_broker);
        assert!(ours < plain * 12 / 10, "{ours:?} against {plain:?}");
    }
}

/// The old socket would still deliver its bytes, behind those of the new one.
#[test]
fn unhealthy_62_acks_0_stays_on_its_connection() {
    let mut test =
        Test::warm(ProducerConfig { acks: Acks::None, idempotence: false, ..config() }, 1, &[1]);
    assert_link_is_used_well(&mut test, 20_000, 200, 1);
}

#[test]
fn unhealthy_60_very_slow_link_keeps_its_connection() {
    let mut test = Test::warm(config(), 1, &[1]);
    assert_link_is_used_well(&mut test, 4_000, 80, 1);
}
