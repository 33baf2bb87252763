//! Tests of dead and slow brokers, and their partitions' records (docs/dev/behaviours/client.md,
//! unhealthy_35 to unhealthy_41, connections_42).

use std::cell::Cell;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use milena_core::config::{Acks, ProducerConfig};
use milena_core::engine::Engine as _;
use milena_core::metadata::RefreshReason;
use milena_core::producer::{
    Append, Delivery, MemoryWait, PoolClosed, ProduceError, QueueId, Reservation,
};
use milena_core::record::Record;
use milena_core::time::Instant;
use milena_protocol::messages::ProduceResponse;
use milena_protocol::{ApiKey, ErrorCode};

use crate::support::producer::{Fault, INVALID_VALUE, Test, config};
use crate::support::{Peer, Reach, Reply, ms, secs};

/// Kills a broker's host: open connections get no responses, and new connections hang.
fn host_down(test: &mut Test, broker: i32) {
    let broker = test.harness.peer.broker(broker);
    broker.silent = true;
    broker.reach = Reach::BlackHole;
}

fn host_up(test: &mut Test, broker: i32) {
    let broker = test.harness.peer.broker(broker);
    broker.silent = false;
    broker.reach = Reach::Accepts;
}

/// Three brokers, each the leader of one partition of `t`. All are connected.
fn three(config: ProducerConfig) -> Test {
    Test::warm(config, 3, &[1, 2, 3])
}

/// A record in flight, and when it was sent.
struct Sent {
    at: Instant,
    partition: i32,
    delivery: Delivery,
}

/// Sends a record to each partition every 10 ms. Returns the partition and the duration of each
/// acknowledged record.
fn send_for(
    test: &mut Test,
    time: Duration,
    partitions: &[i32],
    in_flight: &mut Vec<Sent>,
) -> Vec<(i32, Duration)> {
    let end = test.harness.now + time;
    let mut took = Vec::new();
    while test.harness.now < end {
        for &partition in partitions {
            let value = format!("{:?}", test.harness.now);
            let delivery = test.send_now(partition, &value);
            in_flight.push(Sent { at: test.harness.now, partition, delivery });
        }
        test.harness.advance(ms(10));
        let now = test.harness.now;
        in_flight.retain_mut(|sent| {
            let Some(outcome) = sent.delivery.result() else { return true };
            outcome.expect("nothing fails here");
            took.push((sent.partition, now - sent.at));
            false
        });
    }
    took
}

fn longest(took: &[(i32, Duration)], partitions: &[i32]) -> Duration {
    let of_them = took.iter().filter(|(partition, _)| partitions.contains(partition));
    of_them.map(|(_, took)| *took).max().unwrap_or_default()
}

/// Checks that all acknowledged records are in the log once and in order. The value of each record
/// is the time when it was sent.
fn assert_in_order(test: &mut Test, partition: i32) {
    let values = test.values(partition);
    let times: Vec<f64> = values
        .iter()
        .map(|value| value.trim_start_matches("t+").trim_end_matches('s').parse().expect("a time"))
        .collect();
    assert!(times.windows(2).all(|pair| pair[0] < pair[1]), "{}", test.transcript(partition));
    assert!(!values.is_empty());
}

#[test]
fn unhealthy_35_and_36_only_partitions_of_a_dead_host_wait() {
    let mut test = three(config());
    let mut in_flight = Vec::new();
    let before = send_for(&mut test, secs(2), &[0, 1, 2], &mut in_flight);
    assert!(longest(&before, &[0, 1, 2]) <= ms(20), "healthy");
    host_down(&mut test, 3);
    let died_at = test.harness.now;
    let during = send_for(&mut test, secs(10), &[0, 1, 2], &mut in_flight);
    assert!(longest(&during, &[0, 1]) <= ms(20), "the others do not notice");
    assert!(in_flight.iter().all(|sent| sent.partition == 2) && in_flight.len() > 990);
    test.harness.peer.cluster.move_leader("t", 2, 1);
    let moved_at = test.harness.now;
    let after = send_for(&mut test, secs(1), &[0, 1, 2], &mut in_flight);
    assert!(longest(&after, &[2]) <= moved_at - died_at + ms(500), "half a second after the move");
    assert!(longest(&after, &[0, 1]) <= ms(20));
    send_for(&mut test, secs(1), &[], &mut in_flight);
    assert!(in_flight.is_empty());
    for partition in 0..3 {
        assert_in_order(&mut test, partition);
    }
}

#[test]
fn unhealthy_36_leader_requests_avoid_suspects_and_are_limited() {
    let mut test = three(config());
    host_down(&mut test, 3);
    let died_at = test.harness.now;
    let mut in_flight = Vec::new();
    send_for(&mut test, secs(20), &[0, 1, 2], &mut in_flight);
    let unresponsive_at = died_at + ms(500);
    let later = |api| {
        let asked = test.harness.peer.asked(api);
        asked.into_iter().filter(|request| request.at > unresponsive_at).collect::<Vec<_>>()
    };
    let metadata = later(ApiKey::Metadata);
    assert!(metadata.iter().all(|request| request.broker != 3), "a suspect is asked nothing");
    assert!(metadata.len() <= 80 && metadata.len() >= 70, "{} in 20 s", metadata.len());
    let to_suspect = later(ApiKey::Produce).iter().filter(|request| request.broker == 3).count();
    assert_eq!(to_suspect, 0, "no new work for it");
}

#[test]
fn unhealthy_36_second_suspect_adds_no_metadata_requests() {
    let mut test = Test::warm(config(), 4, &[1, 2, 3, 4]);
    let began_at = test.harness.now;
    let mut in_flight = Vec::new();
    // Three brokers are suspected within one interval, as if leaders waited for the same slow
    // follower.
    for broker in 2..=4 {
        host_down(&mut test, broker);
        send_for(&mut test, ms(80), &[0, 1, 2, 3], &mut in_flight);
    }
    send_for(&mut test, secs(3), &[0, 1, 2, 3], &mut in_flight);
    let asked = test.harness.peer.asked(ApiKey::Metadata);
    let asked: Vec<Instant> =
        asked.into_iter().map(|request| request.at).filter(|at| *at > began_at).collect();
    assert!(asked.len() > 8, "{asked:?}");
    assert!(asked.windows(2).all(|pair| pair[1] - pair[0] >= ms(250)), "{asked:?}");
}

#[test]
fn unhealthy_36_leader_hint_is_used_at_once() {
    let mut test = three(config());
    // Broker 3 does not respond to the first batch, and then reports another leader for the second
    // one.
    test.fault(Fault::Slow(secs(20)));
    let first = test.send_now(2, "a");
    test.harness.advance(ms(5));
    test.harness.peer.cluster.move_leader("t", 2, 2);
    let moved_at = test.harness.now;
    let outcomes = test.outcomes(vec![first]);
    assert!(outcomes[0].is_ok());
    assert!(test.harness.now - moved_at < secs(1), "not after 20 s");
    let second = test.send_now(2, "b");
    assert!(test.outcome(second).is_ok());
    test.harness.advance(secs(30));
    assert_eq!(test.values(2), ["a", "b"], "{}", test.transcript(2));
}

#[test]
fn unhealthy_36_late_response_of_the_old_leader_is_ignored() {
    for fault in [Fault::Swallow, Fault::WriteAndSwallow] {
        let mut test = three(config());
        test.fault(fault);
        let first = test.send_now(2, "a");
        test.harness.advance(ms(600));
        test.harness.peer.cluster.move_leader("t", 2, 1);
        let more: Vec<Delivery> = ["b", "c", "d"].map(|value| test.send_now(2, value)).into();
        assert!(test.outcome(first).is_ok());
        assert!(test.outcomes(more).iter().all(Result::is_ok));
        assert_eq!(test.values(2), ["a", "b", "c", "d"], "{}", test.transcript(2));
        test.settle();
    }
}

#[test]
fn unhealthy_36_returning_leader_writes_no_duplicates() {
    let mut test = three(config());
    let mut in_flight = Vec::new();
    send_for(&mut test, ms(100), &[2], &mut in_flight);
    for (from, to) in [(3, 1), (1, 3), (3, 2), (2, 3)] {
        test.fault(Fault::WriteAndSwallow);
        send_for(&mut test, ms(700), &[2], &mut in_flight);
        host_down(&mut test, from);
        test.harness.peer.cluster.move_leader("t", 2, to);
        send_for(&mut test, ms(1_500), &[2], &mut in_flight);
        host_up(&mut test, from);
        send_for(&mut test, secs(1), &[2], &mut in_flight);
    }
    send_for(&mut test, secs(40), &[], &mut in_flight);
    assert!(in_flight.is_empty());
    assert_in_order(&mut test, 2);
    test.settle();
}

#[test]
fn unhealthy_36_leader_with_an_older_epoch_can_acknowledge_but_not_deny() {
    let lead = |test: &mut Test, leader: i32, epoch: i32| {
        let partition = test.harness.peer.cluster.partition("t", 2);
        partition.leader = leader;
        partition.epoch = epoch;
        for _ in 0..20 {
            test.shared.metadata().request_update(RefreshReason::Requested);
            test.harness.advance(secs(2));
        }
    };
    for is_former_leader in [true, false] {
        let mut test = three(config());
        lead(&mut test, 3, 2);
        // The batch is written but not acknowledged. Then all brokers return the earlier leader,
        // broker 2.
        test.fault(Fault::WriteAndRefuse(ErrorCode::REQUEST_TIMED_OUT));
        let logs = Rc::clone(&test.logs);
        test.harness.peer.script(ApiKey::Produce, move |request, cluster| {
            if is_former_leader && request.broker == 2 && cluster.partition("t", 2).leader == 2 {
                logs.borrow_mut()
                    .faults
                    .push_back(Fault::Refuse(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER));
            }
            logs.borrow_mut().serve(request, cluster)
        });
        let in_doubt = test.send_now(2, "a");
        lead(&mut test, 2, 1);
        if is_former_leader {
            lead(&mut test, 3, 2);
        }
        assert!(test.outcome(in_doubt).is_ok());
        assert_eq!(test.values(2), ["a"], "{}", test.transcript(2));
    }
}

#[test]
fn unhealthy_36_gap_reported_by_a_former_leader_is_ignored() {
    let mut test = three(config());
    let mut in_flight = Vec::new();
    send_for(&mut test, ms(100), &[2], &mut in_flight);
    test.logs.borrow_mut().produced.clear();
    // Broker 1 was the leader in epoch 1, and broker 3 is the leader again in epoch 2. Broker 1
    // does not know this yet, and broker 2 learns it late.
    let partition = test.harness.peer.cluster.partition("t", 2);
    partition.leader = 3;
    partition.epoch = 2;
    let is_informed = Rc::new(Cell::new(false));
    let knows = Rc::clone(&is_informed);
    test.harness.peer.script(ApiKey::Metadata, move |request, cluster| {
        let mut known = cluster.clone();
        if request.broker == 1 || !knows.get() {
            let partition = known.partition("t", 2);
            partition.leader = 1;
            partition.epoch = 1;
        }
        request.respond(&known.metadata(&request.decode()))
    });
    test.fault(Fault::WriteAndSwallow);
    for _ in 0..20 {
        test.fault(Fault::Refuse(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER));
    }
    let in_doubt = test.send_now(2, "a");
    test.harness.advance(ms(2));
    host_down(&mut test, 3);
    test.harness.run_until(secs(5), |harness| {
        let asked = harness.peer.asked(ApiKey::Produce);
        asked.last().is_some_and(|request| request.broker == 1)
    });
    test.harness.advance(secs(1));
    is_informed.set(true);
    test.harness.advance(secs(1));
    let produced = test.produced();
    let sequence =
        |at: usize| (produced[at].header.producer_epoch, produced[at].header.base_sequence);
    assert!((0..produced.len()).all(|at| sequence(at) == sequence(0)), "{produced:?}");
    assert!((2..10).contains(&produced.len()), "it is asked again, with pauses: {produced:?}");
    test.logs.borrow_mut().faults.clear();
    host_up(&mut test, 3);
    assert!(test.outcome(in_doubt).is_ok());
    let values = test.values(2);
    assert_eq!(values.iter().filter(|value| *value == "a").count(), 1, "{}", test.transcript(2));
    test.settle();
}

#[test]
fn unhealthy_36_gap_reported_by_a_confirmed_leader_counts() {
    let mut test = three(config());
    for value in ["a", "b", "c"] {
        let sent = test.send_now(2, value);
        test.harness.advance(ms(20));
        assert!(test.outcome(sent).is_ok());
    }
    test.fault(Fault::Swallow);
    let in_doubt = test.send_now(2, "d");
    test.harness.advance(ms(2));
    host_down(&mut test, 3);
    test.logs.borrow_mut().lose_the_last_batch();
    test.harness.peer.cluster.move_leader("t", 2, 1);
    let moved_at = test.harness.now;
    assert!(test.outcome(in_doubt).is_ok());
    assert_eq!(test.values(2), ["a", "b", "d"], "{}", test.transcript(2));
    assert!(test.harness.now - moved_at < secs(8));
    test.settle();
}

/// The batch has grown beyond batch.size, its first attempt is lost, and its second one is refused
/// because of its first record.
#[test]
fn accumulator_26_invalid_record_in_a_resent_batch_causes_no_sequence_error() {
    let mut test = Test::warm(config(), 1, &[1]).with_proven_link();
    test.fault(Fault::Lose);
    let topic = test.topic();
    let mut sent = vec![test.send_to(&topic, 0, INVALID_VALUE)];
    sent.extend((0..40).map(|_| test.send_to(&topic, 0, &"x".repeat(1_000))));
    for outcome in test.outcomes(sent) {
        let gap = ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER;
        assert!(
            !matches!(outcome, Err(ProduceError::Refused { code, .. }) if code == gap),
            "{outcome:?}"
        );
    }
}

#[test]
fn unhealthy_36_batches_without_sequences_stay_by_default() {
    for (allowed, waits) in [(false, true), (true, false)] {
        let settings =
            ProducerConfig { idempotence: false, failover_allows_duplicates: allowed, ..config() };
        let mut test = three(settings);
        test.fault(Fault::Swallow);
        let sent_at = test.harness.now;
        let first = test.send_now(2, "a");
        test.harness.advance(ms(600));
        test.harness.peer.cluster.move_leader("t", 2, 1);
        assert!(test.outcome(first).is_ok());
        assert_eq!(test.harness.now - sent_at > secs(30), waits, "request.timeout.ms");
        assert_eq!(test.values(2), ["a"]);
    }
}

#[test]
fn unhealthy_36_slow_broker_keeps_its_batches() {
    let mut test = three(config());
    let mut in_flight = Vec::new();
    let began_at = test.harness.now;
    for _ in 0..20 {
        // Like a garbage collection that stops the broker for 700 ms.
        test.harness.peer.broker(3).delay = ms(700);
        send_for(&mut test, ms(700), &[0, 1, 2], &mut in_flight);
        test.harness.peer.broker(3).delay = Duration::ZERO;
        send_for(&mut test, ms(300), &[0, 1, 2], &mut in_flight);
    }
    send_for(&mut test, secs(5), &[], &mut in_flight);
    assert!(in_flight.is_empty());
    let asked = test.harness.peer.asked(ApiKey::Metadata);
    let asked = asked.iter().filter(|request| request.at > began_at).count();
    assert!(asked <= 80, "{asked} in 20 s");
    let produced = test.produced();
    let mut sequences: Vec<i32> =
        produced.iter().filter(|p| p.partition == 2).map(|p| p.header.base_sequence).collect();
    sequences.dedup();
    assert_eq!(
        sequences.len(),
        produced.iter().filter(|p| p.partition == 2).count(),
        "each batch once"
    );
    assert!(produced.iter().filter(|p| p.partition == 2).all(|p| p.broker == 3));
    assert_in_order(&mut test, 2);
}

#[test]
fn unhealthy_38_records_without_a_key_avoid_a_suspect() {
    for adaptive in [true, false] {
        let mut test = three(ProducerConfig { partitioner_adaptive: adaptive, ..config() });
        host_down(&mut test, 3);
        let to_it = test.send_now(2, "finds out");
        test.harness.advance(secs(1));
        let topic = test.topic();
        test.harness.peer.requests.clear();
        let mut last = None;
        for n in 0..200 {
            let value = vec![b'x'; 1 << 12];
            let record = Record::to("t").value(&value);
            let Ok(Append::Appended(delivery)) = test.append(&topic, &record, n) else {
                panic!("there is memory")
            };
            assert_ne!(delivery.partition(), 2, "record {n}, adaptive: {adaptive}");
            test.harness.advance(ms(5));
            last = Some(delivery);
        }
        assert!(test.outcome(last.expect("many")).is_ok());
        drop(to_it);
    }
}

#[test]
fn unhealthy_39_dead_bootstrap_address_costs_milliseconds() {
    for seed in 0..100 {
        let mut settings = config();
        settings.client.bootstrap = (1..=3).map(|id| (format!("b{id}"), 9092)).collect();
        let mut test = Test::seeded(settings, 3, &[1, 2], seed);
        host_down(&mut test, 3);
        let began_at = test.harness.now;
        let first = {
            test.topic();
            test.send_now(0, "first")
        };
        assert!(test.outcome(first).is_ok());
        let took = test.harness.now - began_at;
        assert!(took <= ms(25), "seed {seed}: {took:?}");
    }
}

/// 64 KiB of memory, of which suspected brokers may use half. Batches have 1 KiB.
fn little_memory() -> ProducerConfig {
    ProducerConfig { buffer_memory: 64 << 10, batch_size: 1 << 10, ..config() }
}

/// Appends a record of 800 bytes. Returns the wait if there is no memory.
fn try_append(test: &mut Test, partition: Option<i32>) -> Result<Delivery, MemoryWait> {
    let topic = test.topic();
    let value = vec![b'x'; 800];
    let mut record = Record::to("t").value(&value);
    record.partition = partition;
    match test.append(&topic, &record, 1).expect("not refused") {
        Append::Appended(delivery) => Ok(delivery),
        Append::NeedsMemory(wait) => Err(wait),
    }
}

#[test]
fn unhealthy_37_suspected_broker_cannot_use_all_memory() {
    let mut test = three(little_memory());
    host_down(&mut test, 3);
    let mut kept = vec![test.send_now(2, "finds out")];
    test.harness.advance(secs(1));
    // Records for the suspected broker may use only their share, even if more memory is free.
    let mut wait = loop {
        match try_append(&mut test, Some(2)) {
            Ok(delivery) => kept.push(delivery),
            Err(wait) => break wait,
        }
        test.harness.advance(ms(10));
        assert!(kept.len() < 100, "no bound");
    };
    let pool = Arc::clone(test.shared.accumulator().pool());
    assert!(pool.free() >= pool.total() / 2 - (2 << 10), "{} of {}", pool.free(), pool.total());
    assert!(kept.len() > 20, "half of the memory is used");
    assert_eq!(wait.unavailable_reason().as_deref(), Some("broker 3 (b3:9092) does not answer"));
    assert!(!pool.has_waiters(), "it waits alone");
    // Records for the other brokers are not affected, and may use the rest.
    for _ in 0..500 {
        for partition in [0, 1] {
            let delivery =
                try_append(&mut test, Some(partition)).unwrap_or_else(|_| panic!("it has memory"));
            test.harness.poll();
            assert!(test.outcome(delivery).is_ok());
        }
    }
    assert!(poll_once(&mut wait).is_pending());
    // After the leader change there is memory for the waiting callers.
    test.harness.peer.cluster.move_leader("t", 2, 1);
    test.harness.advance(secs(1));
    assert!(matches!(poll_once(&mut wait), Poll::Ready(Ok(memory)) if memory.bytes() > 0));
    assert!(test.outcomes(kept).iter().all(Result::is_ok));
    test.settle();
}

#[test]
fn unhealthy_37_full_buffer_is_shared_after_a_suspicion() {
    let mut test = three(little_memory());
    host_down(&mut test, 3);
    let mut kept = vec![test.send_now(2, "finds out")];
    // Before the broker is suspected, its records fill the memory.
    while let Ok(delivery) = try_append(&mut test, Some(2)) {
        kept.push(delivery);
        test.harness.poll();
    }
    // The next batch waits for a larger buffer, so a little memory may be left.
    let pool = Arc::clone(test.shared.accumulator().pool());
    assert!(pool.free() <= pool.total() / 8);
    let rest = pool.try_reserve(pool.free(), QueueId::default());
    let mut to_healthy = try_append(&mut test, Some(0)).expect_err("the memory is full");
    let mut to_suspect = try_append(&mut test, Some(2)).expect_err("the memory is full");
    let mut keyless = try_append(&mut test, None).expect_err("the memory is full");
    test.harness.advance(secs(1));
    // Now the memory that becomes free goes to the other brokers first.
    assert!(poll_once(&mut to_suspect).is_pending());
    test.harness.peer.cluster.move_leader("t", 2, 1);
    test.harness.advance(secs(1));
    for wait in [&mut to_healthy, &mut to_suspect, &mut keyless] {
        assert!(matches!(poll_once(wait), Poll::Ready(Ok(_))));
    }
    drop((rest, to_healthy, to_suspect, keyless));
    assert!(test.outcomes(kept).iter().all(Result::is_ok));
    test.settle();
}

#[test]
fn unhealthy_38_queued_keyless_records_keep_their_partition() {
    // With one request in flight, later records wait in the queue.
    let mut settings = ProducerConfig { batch_size: 1 << 10, ..config() };
    settings.client.max_in_flight = 1;
    let mut test = three(settings);
    host_down(&mut test, 3);
    let mut waiting = Vec::new();
    while waiting.len() < 8 {
        let delivery = try_append(&mut test, None).expect("there is memory");
        waiting.extend(Some(delivery).filter(|delivery| delivery.partition() == 2));
        test.harness.poll();
    }
    test.harness.advance(secs(10));
    assert!(waiting.iter_mut().all(|delivery| delivery.result().is_none()));
    test.harness.peer.cluster.move_leader("t", 2, 1);
    let placed =
        test.outcomes(waiting).into_iter().map(|outcome| outcome.expect("it has a new leader"));
    assert!(
        placed
            .map(|placed| (placed.partition, placed.offset))
            .eq((1..=8).map(|offset| (2, Some(offset))))
    );
    test.settle();
}

#[test]
fn unhealthy_38_keyless_records_fill_their_batches_if_all_brokers_are_silent() {
    let mut test = three(config());
    (1..=3).for_each(|broker| host_down(&mut test, broker));
    let finds_out: Vec<_> = (0..3).map(|partition| test.send_now(partition, "finds out")).collect();
    test.harness.advance(secs(1));
    let before = test.shared.accumulator().incomplete_batches();
    let mut kept = Vec::new();
    for n in 0..1_000 {
        kept.push(try_append(&mut test, None).unwrap_or_else(|_| panic!("there is memory")));
        test.harness.poll();
        test.harness.advance(ms(n % 2));
    }
    let batches = test.shared.accumulator().incomplete_batches() - before;
    assert!(
        batches <= 60,
        "batches of 16 KiB would do for 1,000 records of 800 bytes, there are {batches}"
    );
    (1..=3).for_each(|broker| host_up(&mut test, broker));
    kept.extend(finds_out);
    assert!(test.outcomes(kept).iter().all(Result::is_ok));
    test.settle();
}

#[test]
fn unhealthy_38_new_suspect_is_avoided_immediately() {
    for seed in 0..10 {
        let mut test = Test::seeded(config(), 3, &[1, 2, 3], seed);
        test.warm_up(3);
        host_down(&mut test, 3);
        let mut kept = Vec::new();
        // Queues are measured every 10 ms. Vary the time between the last measurement and the
        // suspicion.
        for _ in 0..seed {
            kept.push(test.send_now(0, "before"));
            test.harness.advance(ms(1));
        }
        kept.push(test.send_now(2, "finds out"));
        while !test.harness.engine.network().is_unresponsive(3) {
            kept.push(test.send_now(0, "meanwhile"));
            test.harness.advance(ms(1));
        }
        for n in 0..20 {
            let delivery =
                try_append(&mut test, None).unwrap_or_else(|_| panic!("there is memory"));
            assert_ne!(delivery.partition(), 2, "seed {seed}, record {n}");
        }
    }
}

fn poll_once(wait: &mut MemoryWait) -> Poll<Result<Reservation, PoolClosed>> {
    Pin::new(wait).poll(&mut Context::from_waker(Waker::noop()))
}

#[test]
fn unhealthy_39_unanswered_refresh_goes_to_the_next_broker() {
    for seed in 0..20 {
        let mut settings = config();
        settings.client.unresponsive_timeout_min = Duration::ZERO;
        let mut test = Test::seeded(settings, 3, &[1, 2, 3], seed);
        test.warm_up(3);
        test.harness.advance(secs(5));
        test.harness.peer.requests.clear();
        // The first two brokers that are asked do not respond.
        let mut silent = Vec::new();
        test.harness.peer.script(ApiKey::Metadata, move |request, _| {
            if silent.len() < 2 {
                silent.push(request.broker);
                return Reply::Nothing;
            }
            assert!(!silent.contains(&request.broker), "each is asked once");
            Reply::AsUsual
        });
        let asked_at = test.harness.now;
        let before = test.harness.engine.metadata().version();
        test.shared.metadata().request_update(RefreshReason::Requested);
        test.harness.run_until(secs(2), |harness| harness.engine.metadata().version() > before);
        assert_eq!(test.harness.now - asked_at, ms(501), "two silences and an answer");
        // This counts as one refresh, even though several brokers were asked.
        test.harness.advance(secs(20));
        assert_eq!(test.harness.engine.metadata().version(), before + 1);
        assert_eq!(test.harness.peer.count(ApiKey::Metadata), 3);
    }
}

/// A firewall has forgotten the connection, but the broker is healthy and its name still has the
/// same address.
#[test]
fn unhealthy_41_silent_connection_costs_the_request_timeout() {
    for idempotence in [true, false] {
        let mut test = three(ProducerConfig { idempotence, ..config() });
        test.harness.peer.forget_connections_of(3);
        let sent_at = test.harness.now;
        let connects = test.harness.peer.connects.len();
        let sent: Vec<Delivery> = ["a", "b", "c"].map(|value| test.send_now(2, value)).into();
        test.harness.advance(secs(29));
        assert_eq!(test.harness.peer.connects.len(), connects);
        assert!(test.outcomes(sent).iter().all(Result::is_ok));
        assert!((secs(30)..secs(31)).contains(&(test.harness.now - sent_at)));
        assert_eq!(test.values(2), ["a", "b", "c"], "{}", test.transcript(2));
        test.settle();
    }
}

/// The former leader does not respond. The new one refuses the batch until it has enough replicas.
#[test]
fn unhealthy_67_early_attempts_do_not_use_up_retries() {
    for (refusals, is_delivered) in [(10, true), (1_000, false)] {
        let mut test = three(ProducerConfig { retries: 1, ..config() });
        test.fault(Fault::WriteAndSwallow);
        let sent_at = test.harness.now;
        let sent = test.send_now(2, "a");
        test.harness.peer.cluster.move_leader("t", 2, 1);
        (0..refusals).for_each(|_| test.fault(Fault::Refuse(ErrorCode::NOT_ENOUGH_REPLICAS)));
        assert_eq!(test.outcome(sent).is_ok(), is_delivered, "{}", test.transcript(2));
        assert!(test.harness.now - sent_at < secs(40), "then `retries` counts again");
    }
}

#[test]
fn unhealthy_70_connection_to_a_distant_broker_is_kept() {
    let mut config = ProducerConfig { idempotence: false, ..config() };
    config.client.unresponsive_timeout_min = ms(6);
    let mut test = Test::new(config, 1, &[1]);
    test.harness.peer.latency = ms(280);
    test.harness.advance(secs(3));
    test.topic();
    let sent = test.send_now(0, "a");
    assert!(test.outcome(sent).is_ok());
    test.harness.advance(secs(3));
    let connections = test.harness.peer.connections_of(1);
    for _ in 0..3 {
        test.shared.metadata().request_update(RefreshReason::Requested);
        test.harness.advance(ms(250));
        let sent = test.send_now(0, "b");
        assert!(test.outcome(sent).is_ok());
    }
    assert_eq!(test.harness.peer.connections_of(1).first(), connections.first());
}

#[test]
fn metadata_71_suspected_leader_does_not_hold_up_a_full_refresh() {
    let mut test = three(config());
    test.harness.peer.cluster.create("other", &[1]);
    test.topic_named("other");
    test.harness.advance(secs(1));
    host_down(&mut test, 3);
    let _waits = test.send_now(2, "a");
    test.harness.advance(secs(8));
    test.harness.peer.cluster.move_leader("other", 0, 2);
    test.shared.metadata().request_update(RefreshReason::Requested);
    test.harness.advance(secs(2));
    let cluster = Arc::clone(&test.shared.metadata().view().cluster);
    assert_eq!(cluster.topic("other").expect("it is in use").partitions[0].leader, Some(2));
}

/// After the longer delay, the broker counts as unresponsive.
#[test]
fn unhealthy_69_close_with_acks_0_awaits_open_responses() {
    for delay in [ms(100), secs(8)] {
        let mut test = Test::warm(
            ProducerConfig { acks: Acks::None, idempotence: false, ..config() },
            1,
            &[1],
        );
        test.harness.advance(secs(1));
        test.harness
            .peer
            .script(ApiKey::Metadata, move |_, _| Reply::After(delay, Box::new(Reply::AsUsual)));
        let sent = test.send_now(0, "a");
        assert!(test.outcome(sent).is_ok());
        test.shared.metadata().request_update(RefreshReason::Requested);
        test.harness.poll();
        let asked_at = test.harness.now;
        test.shared.begin_close(asked_at + secs(60));
        test.harness.run_until(delay + secs(1), |harness| harness.engine.is_closed());
        assert!(test.harness.now - asked_at >= delay);
    }
}

/// Azure Event Hubs responds to batches with acks=0. A response that meets a closed socket would
/// destroy the batches behind it.
#[test]
fn connections_63_close_awaits_the_last_response_to_acks_0_for_the_request_timeout() {
    for (delay, expected) in [(Some(secs(2)), secs(2)), (None, secs(30))] {
        let mut test = Test::warm(
            ProducerConfig { acks: Acks::None, idempotence: false, ..config() },
            1,
            &[1],
        );
        let mut delays = [Some(Duration::ZERO), delay].into_iter();
        test.harness.advance(secs(1));
        test.harness.peer.script(ApiKey::Produce, move |request, _| {
            match delays.next().flatten() {
                Some(delay) => {
                    Reply::After(delay, Box::new(request.respond(&ProduceResponse::default())))
                }
                None => Reply::Nothing,
            }
        });

        for value in ["answered at once", "last"] {
            let sent = test.send_now(0, value);
            assert!(test.outcome(sent).is_ok());
            test.harness.advance(ms(10));
        }

        let closed_at = test.harness.now;
        test.close(secs(200));
        let waited = test.harness.now - closed_at;
        assert!(waited.abs_diff(expected) < ms(50), "{waited:?} instead of {expected:?}");
    }
}

/// A program may exit as soon as its records have a result, so no response may then be on its way
/// to the socket.
#[test]
fn unhealthy_71_record_with_acks_0_awaits_an_earlier_response_and_is_written_once() {
    for delay in [ms(100), secs(8)] {
        let mut test = Test::warm(
            ProducerConfig { acks: Acks::None, idempotence: false, ..config() },
            1,
            &[1],
        );
        test.harness.advance(secs(1));
        test.harness
            .peer
            .script(ApiKey::Metadata, move |_, _| Reply::After(delay, Box::new(Reply::AsUsual)));
        test.shared.metadata().request_update(RefreshReason::Requested);
        let asked_at = test.harness.now;
        let sent = test.send_now(0, "a");
        assert!(test.outcome(sent).is_ok());
        assert!((delay..delay + ms(50)).contains(&(test.harness.now - asked_at)));
        test.harness.advance(secs(60));
        assert_eq!(test.values(0).iter().filter(|value| *value == "a").count(), 1);
    }
}

/// The error of a record whose leader, broker 2, has never been reachable.
fn error_when(change: impl FnOnce(&mut Peer)) -> String {
    let mut test = Test::new(ProducerConfig { delivery_timeout: secs(40), ..config() }, 2, &[1, 2]);
    test.topic();
    change(&mut test.harness.peer);
    let sent = test.send_now(1, "a");
    let error = test.outcome(sent).expect_err("its leader is out of reach");
    assert!(matches!(error, ProduceError::TimedOut { .. }), "{error:?}");
    error.to_string()
}

#[test]
fn connections_42_errors_name_the_address_that_is_out_of_reach() {
    let errors = [
        (error_when(|peer| peer.broker(2).reach = Reach::Refuses), "connection refused"),
        (
            error_when(|peer| peer.broker(2).reach = Reach::BlackHole),
            "no answer to the connection request",
        ),
        (error_when(|peer| drop(peer.dns.remove("b2"))), "cannot resolve `b2`: no such host"),
        (error_when(|peer| peer.dns_silent = true), "no answer from DNS"),
        (
            error_when(|peer| peer.broker(2).silent = true),
            "it accepts connections, but does not answer on them",
        ),
    ];
    for (error, cause) in errors {
        assert!(
            error.ends_with(&format!("the last error: cannot connect to b2:9092: {cause}")),
            "{error}"
        );
    }
}

#[test]
fn connections_42_silent_cluster_is_named_without_a_leader() {
    let mut test = Test::warm(ProducerConfig { delivery_timeout: secs(60), ..config() }, 1, &[1]);
    let topic = test.topic();
    test.harness.peer.broker(1).silent = true;
    let finds_out = test.send_now(0, "a");
    test.harness.advance(secs(50));
    let sent = test.send_to(&topic, 0, "b");
    for sent in [finds_out, sent] {
        let error = test.outcome(sent).expect_err("no broker answers").to_string();
        assert!(error.contains("b1:9092"), "{error}");
    }
}
