//! Counts the allocations for each record of whole clients: the caller, the driver and its sockets.
//!
//! The counter is for the whole process, so this file has only one test.

#![allow(
    unsafe_code,
    reason = "counting allocations needs an allocator, and GlobalAlloc is an unsafe trait"
)]
#![allow(clippy::print_stdout, reason = "the counts show the distance to the limit")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering};

use milena::blocking::wait;
use milena::consumer::{OffsetReset, StartAt};
use milena::record::Header;
use milena::{Consumer, Producer, Record, TopicPartition};
use milena_broker::EmbeddedCluster;

type TestResult = Result<(), Box<dyn std::error::Error>>;

const RECORDS: usize = 100_000;
/// Batches, requests and polls allocate, and their number depends on timing. One allocation for
/// each record is far above this.
const ALLOWED: usize = RECORDS / 5;

static ALLOCATIONS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static IS_BROKER: Cell<bool> = const { Cell::new(false) };
}

struct ClientAllocations;

// SAFETY: every call is passed to the system's allocator unchanged.
unsafe impl GlobalAlloc for ClientAllocations {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.fetch_add(usize::from(!IS_BROKER.get()), Ordering::Relaxed);
        // SAFETY: the caller guarantees the requirements of the system's allocator.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        // SAFETY: `pointer` comes from the system's allocator.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: ClientAllocations = ClientAllocations;

fn check(what: &str, work: impl Future<Output = TestResult>) -> TestResult {
    ALLOCATIONS.store(0, Ordering::Relaxed);
    wait(work)?;
    let count = ALLOCATIONS.load(Ordering::Relaxed);
    assert!(count <= ALLOWED, "{what}: {count} allocations for {RECORDS} records");
    println!("{what}: {count} allocations");
    Ok(())
}

#[test]
fn clients_do_not_allocate_for_each_record() -> TestResult {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .on_thread_start(|| IS_BROKER.set(true))
        .build()?;
    let cluster = runtime.block_on(
        EmbeddedCluster::builder().runtime(runtime.handle().clone()).brokers(1).start(),
    )?;
    runtime.block_on(cluster.create_topic("t", 1, 1))?;

    check("produce", async {
        // Only full batches are sent, however slow the machine is.
        let producer = Producer::builder(cluster.bootstrap())
            .set("linger.ms", "60000")
            .set("batch.size", "500000")
            .build()?;
        let headers = [Header::new("h", "1")];
        let record = Record::to("t").key("k").value(&[b'v'; 100]).headers(&headers);
        let deliveries = producer.send_all(std::iter::repeat_n(record, RECORDS)).await?;
        producer.flush().await?;
        Ok(deliveries.all().await?)
    })?;
    check("poll", async {
        let mut consumer = Consumer::builder(cluster.bootstrap()).build()?;
        let mut headers = 0;
        consumer.assign([(TopicPartition::new("t", 0), StartAt::Beginning)])?;
        while headers < RECORDS {
            for record in &consumer.poll().await?.ok_or("closed")? {
                headers += record?.headers.iter().count();
            }
        }
        Ok(())
    })?;
    check("batch handler", async {
        let builder = Consumer::builder(cluster.bootstrap()).group("batches");
        let mut member = builder.auto_offset_reset(OffsetReset::Earliest).build()?;
        member.subscribe(["t"])?;
        let done = tokio::sync::Notify::new();
        let mut count = 0;
        let run = member.process_batches().run_until(done.notified(), |records| {
            count += records.len();
            if count == RECORDS {
                done.notify_one();
            }
            std::future::ready(Ok(()))
        });
        Ok(run.await?)
    })?;
    check("stream in a group", async {
        let mut member = Consumer::builder(cluster.bootstrap())
            .group("g")
            .auto_offset_reset(OffsetReset::Earliest)
            .build()?;
        member.subscribe(["t"])?;
        let mut stream = member.stream();
        for _ in 0..RECORDS {
            stream.next().await.ok_or("closed")??;
        }
        Ok(())
    })
}
