//! Checks that the producer allocates memory only per batch, not per record. The allocator counts
//! for each thread, so other tests do not change the counts.

#![allow(
    unsafe_code,
    reason = "counting allocations needs an allocator, and GlobalAlloc is an unsafe trait"
)]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

use milena_core::config::{Acks, ProducerConfig};
use milena_core::producer::{Append, Delivery};
use milena_core::record::{Header, Record};
use milena_protocol::ApiKey;

use crate::support::producer::transactions::TransactionTest;
use crate::support::producer::{Test, config};
use crate::support::{Reply, ms, secs};

struct Counting;

thread_local! {
    static COUNT: Cell<u64> = const { Cell::new(0) };
    /// The bytes that this thread has allocated and not freed.
    static HELD: Cell<i64> = const { Cell::new(0) };
}

fn count_allocated(bytes: usize) {
    HELD.with(|held| held.set(held.get() + bytes as i64));
}

fn count_freed(bytes: usize) {
    HELD.with(|held| held.set(held.get() - bytes as i64));
}

// SAFETY: every call is passed to the system's allocator unchanged. The counter is a thread-local
// cell without a destructor, which needs no allocation.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        COUNT.with(|count| count.set(count.get() + 1));
        count_allocated(layout.size());
        // SAFETY: the caller guarantees the requirements of the system's allocator.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count_freed(layout.size());
        // SAFETY: `pointer` comes from `alloc` above, so from the system's allocator.
        unsafe { System.dealloc(pointer, layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        COUNT.with(|count| count.set(count.get() + 1));
        count_allocated(size);
        count_freed(layout.size());
        // SAFETY: as in `dealloc`. The caller guarantees a valid size.
        unsafe { System.realloc(pointer, layout, size) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

const RECORDS: usize = 20_000;

#[test]
fn records_cost_no_allocation_in_the_steady_state() {
    let config = ProducerConfig { linger: ms(1), ..config() };
    let mut test = Test::warm(config, 1, &[1; 6]);
    let topic = test.topic();
    let value = [b'v'; 100];
    let headers = [Header { key: "h", value: Some(b"1") }];
    let record = Record::to("t").value(&value).headers(&headers);
    let keyed = record.key("some key");
    let mut deliveries: Vec<Delivery> = Vec::with_capacity(RECORDS);
    let mut allocations = 0;
    let mut batches = 0;
    for round in 0..4 {
        let before_batches = test.shared.accumulator().incomplete_batches();
        let before = COUNT.with(Cell::get);
        for n in 0..RECORDS {
            let record = if n % 2 == 0 { &record } else { &keyed };
            match test.append(&topic, record, 1) {
                Ok(Append::Appended(delivery)) => deliveries.push(delivery),
                other => panic!("{other:?}"),
            }
        }
        allocations = COUNT.with(Cell::get) - before;
        batches = test.shared.accumulator().incomplete_batches() - before_batches;
        test.harness.advance(ms(100));
        let before = COUNT.with(Cell::get);
        let delivered =
            deliveries.iter_mut().filter_map(Delivery::result).filter(Result::is_ok).count();
        assert_eq!(COUNT.with(Cell::get), before, "looking at outcomes allocates nothing");
        assert_eq!(delivered, RECORDS, "round {round}");
        deliveries.clear();
    }
    // A batch allocates its completion, its entry in the list of incomplete batches, and the growth
    // of its buffer.
    let allowed = 8 * batches as u64 + 8;
    assert!(
        allocations <= allowed,
        "{allocations} allocations for {RECORDS} records in {batches} batches"
    );
}

#[test]
fn records_in_a_transaction_cost_no_further_allocation() {
    let allocations_of = |test: &mut Test| {
        let topic = test.topic();
        let record = Record::to("t").partition(0).value(&[b'v'; 100]);
        let before = COUNT.with(Cell::get);
        for _ in 0..RECORDS {
            test.shared
                .transactions()
                .inspect(|transactions| transactions.check_open().expect("open"));
            assert!(matches!(test.append(&topic, &record, 1), Ok(Append::Appended(_))));
        }
        let allocations = COUNT.with(Cell::get) - before;
        test.harness.advance(ms(100));
        allocations
    };
    let mut plain = Test::new(config(), 3, &[1, 2, 3]);
    let mut transactional = TransactionTest::ready(2);
    for round in 0..3 {
        transactional.begin();
        // The buffers grow in other steps, because the batches of a transaction are cut at other
        // sizes.
        let with = allocations_of(&mut transactional);
        let without = allocations_of(&mut plain);
        assert!(with <= without + 16, "round {round}: {with} allocations instead of {without}");
        transactional.commit().expect("committed");
    }
}

/// The memory of an idle producer depends on the number of its partitions, not on the records that
/// were sent.
#[test]
#[ignore = "second tier: it is slow"]
fn idle_producer_holds_no_memory_for_batches() {
    const PARTITIONS: usize = 200;
    let held_after = |rounds: usize| {
        // Each round fills several batches of each partition, so that they wait in the queue.
        let config = ProducerConfig { max_request_size: 20_000, ..config() };
        let mut test = Test::warm(config, 1, &[1; PARTITIONS]);
        let value = "v".repeat(9_000);
        for _ in 0..rounds {
            let sent =
                (0..PARTITIONS * 5).map(|n| test.send((n % PARTITIONS) as i32, &value)).collect();
            for outcome in test.outcomes(sent) {
                outcome.expect("written");
            }
        }
        test.settle();
        let Test { harness, shared, .. } = test;
        let before = HELD.with(Cell::get);
        drop((harness.engine, shared));
        before - HELD.with(Cell::get)
    };
    let [little, much] = [0, 3].map(held_after);
    assert!(
        much < little + little / 20,
        "{much} bytes after many records, {little} after one to each partition"
    );
}

#[test]
fn accumulator_68_queues_of_unused_topics_are_freed() {
    let held_after = |rounds: usize| {
        let mut test = Test::warm(config(), 1, &[1]);
        for round in 0..rounds {
            for name in (0..5).map(|n| format!("t-{round}-{n}")) {
                test.harness.peer.cluster.create(&name, &[1; 20]);
                let topic = test.topic_named(&name);
                let sent = (0..20).map(|partition| test.send_to(&topic, partition, "v")).collect();
                assert!(test.outcomes(sent).iter().all(Result::is_ok));
            }
            test.harness.advance(secs(4_000));
        }
        let Test { harness, shared, .. } = test;
        let before = HELD.with(Cell::get);
        drop((harness.engine, shared));
        before - HELD.with(Cell::get)
    };
    let [few, many] = [2, 6].map(held_after);
    assert!(many < few + few / 10, "{many} bytes after 30 topics, {few} after 10");
}

/// Counts the allocations of the caller, of the driver and of the snapshot, in seconds with one
/// batch each.
#[test]
fn metrics_06_reading_each_second_costs_nothing_per_record() {
    let allocations_with = |records: usize| {
        let mut test = Test::warm(
            ProducerConfig {
                acks: Acks::None,
                idempotence: false,
                batch_size: 500_000,
                ..config()
            },
            1,
            &[1],
        );
        // The simulated log allocates for each record.
        test.harness.peer.script(ApiKey::Produce, |_, _| Reply::Nothing);
        let topic = test.topic();
        let before = COUNT.with(Cell::get);
        for second in 1..=10 {
            (0..records).for_each(|_| drop(test.send_to(&topic, 0, "v")));
            test.harness.advance(ms(1000));
            assert_eq!(
                test.metrics().get("record-send-total"),
                Some((1 + second * records) as f64)
            );
        }
        COUNT.with(Cell::get) - before
    };
    let [few, many] = [200, RECORDS].map(allocations_with);
    println!("{few} allocations for 2,000 records, {many} for 200,000");
    // The buffer of a larger batch grows in a few steps.
    assert!(many <= few + 50);
}
