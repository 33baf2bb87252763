//! Measures the memory that each kind of consumer holds, with its driver and its sockets.
//!
//! The counter is for the whole process, so the tests take turns.

#![allow(
    unsafe_code,
    reason = "counting memory needs an allocator, and GlobalAlloc is an unsafe trait"
)]
#![allow(clippy::unwrap_used, reason = "helpers of tests")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicIsize, Ordering};
use std::time::{Duration, Instant};

use milena::admin::NewTopic;
use milena::blocking::wait;
use milena::consumer::StartAt;
use milena::{Admin, Consumer, Producer, Record, TopicPartition};
use milena_broker::{Broker, BrokerConfig};
use parking_lot::{Mutex, MutexGuard};
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::{ClientConfig, Message, Offset, TopicPartitionList};

/// Only a test that fails waits this long.
const LONG: Duration = Duration::from_secs(60);
/// Partition 0 is the busy one.
const PARTITIONS: i32 = 25;
const LARGE: usize = 200_000;
/// The buffers of a connection and of the producer need up to half of this. The large records of a
/// test have 4.8 MB.
const GROWTH_MAX: isize = 3_200_000;
/// With this, a response has a large record and the small ones before it.
const LARGE_FETCHES: (&str, &str) = ("fetch.min.bytes", "100000");

static HELD: AtomicIsize = AtomicIsize::new(0);
static TURN: Mutex<()> = Mutex::new(());

thread_local! {
    static IS_BROKER: Cell<bool> = const { Cell::new(false) };
}

struct ClientMemory;

fn count(bytes: isize) {
    HELD.fetch_add(if IS_BROKER.get() { 0 } else { bytes }, Ordering::Relaxed);
}

// SAFETY: every call is passed to the system's allocator unchanged.
unsafe impl GlobalAlloc for ClientMemory {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size().cast_signed());
        // SAFETY: the caller guarantees the requirements of the system's allocator.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(-layout.size().cast_signed());
        // SAFETY: `pointer` comes from the system's allocator.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: ClientMemory = ClientMemory;

#[track_caller]
fn assert_bounded(what: &str, work: impl FnOnce()) {
    let before = HELD.load(Ordering::Relaxed);
    work();
    let growth = HELD.load(Ordering::Relaxed) - before;
    assert!(growth < GROWTH_MAX, "{what}: the memory has grown by {growth} bytes");
}

fn partition(id: i32) -> TopicPartition {
    TopicPartition::new("t", id)
}

fn list(ids: impl IntoIterator<Item = i32>) -> TopicPartitionList {
    ids.into_iter().map(|id| ("t".to_owned(), id, Offset::Offset(0))).collect()
}

fn starts() -> impl Iterator<Item = (TopicPartition, StartAt)> {
    (0..PARTITIONS).map(|id| (partition(id), StartAt::Offset(0)))
}

#[derive(Clone, Copy, Debug)]
enum ConsumerKind {
    Plain,
    Group,
    Stream,
    DropIn,
}

/// A broker with the topic `t`.
struct Fixture {
    producer: Producer,
    broker: Broker,
    _runtime: tokio::runtime::Runtime,
    _dir: tempfile::TempDir,
    _turn: MutexGuard<'static, ()>,
}

impl Fixture {
    fn new(compression: &str) -> Self {
        let turn = TURN.lock();
        let dir = tempfile::tempdir().unwrap();
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.enable_all().on_thread_start(|| IS_BROKER.set(true)).build().unwrap();
        let broker = runtime.block_on(Broker::start(BrokerConfig::new(dir.path()))).unwrap();
        let admin = Admin::new(broker.bootstrap()).unwrap();
        wait(admin.create_topic(NewTopic::new("t").partitions(PARTITIONS))).unwrap();
        let producer = Producer::builder(broker.bootstrap())
            .set("compression.type", compression)
            .set("linger.ms", "60000")
            .set("batch.size", "250000");
        Self {
            producer: producer.build().unwrap(),
            broker,
            _runtime: runtime,
            _dir: dir,
            _turn: turn,
        }
    }

    /// Writes one batch with values of these sizes.
    fn write(&self, partition: i32, sizes: &[usize]) {
        for size in sizes {
            let value = vec![0; *size];
            drop(
                wait(self.producer.send(Record::to("t").partition(partition).value(&value)))
                    .unwrap(),
            );
        }
        wait(self.producer.flush()).unwrap();
    }

    fn builder(&self, (key, value): (&str, &str)) -> milena::ConsumerBuilder {
        Consumer::builder(self.broker.bootstrap()).set(key, value).set("max.poll.records", "1")
    }

    fn member(&self, setting: (&str, &str)) -> milena::GroupConsumer {
        let mut member = self.builder(setting).group("g").auto_commit(false).build().unwrap();
        member.assign(starts()).unwrap();
        member
    }

    fn drop_in(&self, (key, value): (&str, &str)) -> Arc<BaseConsumer> {
        let consumer: BaseConsumer = ClientConfig::new()
            .set("bootstrap.servers", self.broker.bootstrap())
            .set("group.id", "g")
            .set("enable.auto.commit", "false")
            .set(key, value)
            .create()
            .unwrap();
        consumer.assign(&list(0..PARTITIONS)).unwrap();
        Arc::new(consumer)
    }

    /// Gives `test` a function that reads one record, pauses its partition unless that is the busy
    /// one, and returns the partition.
    fn read_and_pause(
        &self,
        kind: ConsumerKind,
        setting: (&str, &str),
        test: impl Fn(&mut dyn FnMut() -> i32),
    ) {
        let run = |next: &mut dyn FnMut() -> i32, pause: &dyn Fn(i32)| {
            test(&mut || {
                let id = next();
                if id > 0 {
                    pause(id);
                }
                id
            });
        };
        let first_of = |polled: milena::Result<Option<milena::ConsumerRecords>>| {
            polled.unwrap().unwrap().iter().next().unwrap().unwrap().partition
        };
        match kind {
            ConsumerKind::Plain => {
                let mut consumer = self.builder(setting).build().unwrap();
                consumer.assign(starts()).unwrap();
                let control = consumer.control();
                run(&mut || first_of(wait(consumer.poll())), &|id| {
                    control.pause(&partition(id)).unwrap();
                });
            }
            ConsumerKind::Group => {
                let mut member = self.member(setting);
                let control = member.control();
                run(&mut || first_of(wait(member.poll())), &|id| {
                    control.pause(&partition(id)).unwrap();
                });
            }
            ConsumerKind::Stream => {
                let mut member = self.member(setting);
                let control = member.control();
                let mut stream = member.stream();
                let mut next = || wait(stream.next()).unwrap().unwrap().partition;
                run(&mut next, &|id| control.pause(&partition(id)).unwrap());
            }
            ConsumerKind::DropIn => {
                let consumer = self.drop_in(setting);
                let mut next = || consumer.poll(LONG).unwrap().unwrap().partition();
                run(&mut next, &|id| consumer.pause(&list([id])).unwrap());
            }
        }
    }

    /// Each response has a large record, which `read_busy` reads, and a small one, which stays
    /// unread.
    fn check_quiet_partition(&self, what: &str, mut read_busy: impl FnMut()) {
        let mut round = |size| {
            self.write(1, &[size]);
            self.write(0, &[LARGE]);
            read_busy();
        };
        round(5);
        for size in [5, 8_000] {
            assert_bounded(what, || (1..PARTITIONS).for_each(|_| round(size)));
        }
    }
}

/// Each paused partition has an unread record of another large response.
fn check_paused_responses(kind: ConsumerKind) {
    let fixture = Fixture::new("none");
    fixture.read_and_pause(kind, LARGE_FETCHES, |next| {
        assert_bounded("paused partitions", || {
            for id in 1..PARTITIONS {
                fixture.write(id, &[4_000, 4_000]);
                fixture.write(0, &[LARGE]);
                assert_eq!(next() + next(), id);
            }
        });
    });
}

/// Each partition is paused in the middle of a compressed batch.
fn check_paused_batches(kinds: &[ConsumerKind]) {
    let fixture = Fixture::new("lz4");
    (1..PARTITIONS).for_each(|id| fixture.write(id, &[LARGE / 2; 2]));
    for kind in kinds {
        fixture.read_and_pause(*kind, ("fetch.min.bytes", "1"), |next| {
            assert_bounded(&format!("{kind:?}"), || (1..PARTITIONS).for_each(|_| _ = next()));
        });
    }
}

#[test]
fn consumer_94_sleeping_reader_holds_only_its_records() {
    let fixture = Fixture::new("none");
    let mut partitions = fixture.member(LARGE_FETCHES).into_partitions();
    let [mut busy, _sleeping] = [(); 2].map(|()| wait(partitions.next()).unwrap().unwrap());
    fixture.check_quiet_partition("into_partitions", || drop(wait(busy.poll()).unwrap()));
}

#[test]
fn consumer_94_small_responses_hold_only_their_records() {
    let fixture = Fixture::new("none");
    let member = fixture.member(("fetch.min.bytes", "1"));
    let control = member.control();
    let started_at = Instant::now();
    assert_bounded("small responses", || {
        for count in 1..=60 {
            fixture.write(0, &[5_000]);
            while control.lag(&partition(0)) != Some(count) {
                assert!(started_at.elapsed() < LONG, "the record was not fetched");
                std::thread::yield_now();
            }
        }
    });
}

#[test]
fn consumer_94_paused_partitions_hold_no_responses() {
    check_paused_responses(ConsumerKind::Plain);
}

#[test]
fn consumer_94_paused_stream_holds_no_responses() {
    check_paused_responses(ConsumerKind::Stream);
}

#[test]
fn consumer_95_paused_partitions_hold_no_decompressed_batch() {
    check_paused_batches(&[ConsumerKind::Plain, ConsumerKind::Group, ConsumerKind::Stream]);
}

/// A batch handler keeps records in this way, and its limit counts only their keys, values and
/// headers.
#[test]
fn consumer_94_kept_records_of_small_batches_hold_no_large_buffers() {
    const BATCHES: usize = 100;
    let value: String =
        (0..100).map(|number| format!("item-{:04};", number * 7_919 % 10_000)).collect();

    for compression in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let fixture = Fixture::new(compression);
        for _ in 0..BATCHES {
            drop(wait(fixture.producer.send(Record::to("t").partition(0).value(&value))).unwrap());
            wait(fixture.producer.flush()).unwrap();
        }

        let mut consumer = Consumer::builder(fixture.broker.bootstrap()).build().unwrap();
        consumer.assign([(partition(0), StartAt::Offset(0))]).unwrap();
        let mut kept = Vec::new();
        assert_bounded(compression, || {
            while kept.len() < BATCHES {
                kept.extend(wait(consumer.poll()).unwrap().unwrap().iter().map(Result::unwrap));
            }
        });
    }
}

/// Each response has a large aborted record in partition 0, and a small committed record in
/// partitions 0 and 1.
#[test]
fn consumer_94_kept_records_hold_no_aborted_records() {
    let fixture = Fixture::new("none");
    let aborter = Producer::builder(fixture.broker.bootstrap()).transactional("aborter");
    let mut aborter = wait(aborter.build()).unwrap();
    wait(async {
        let mut transaction = aborter.begin().await?;
        transaction
            .send_with_delivery(Record::to("t").partition(0).value(&vec![0; LARGE]))
            .await?
            .await?;
        transaction.abort().await
    })
    .unwrap();
    fixture.write(0, &[5]);
    fixture.write(1, &[8_000]);

    let consumer =
        fixture.builder(("isolation.level", "read_committed")).set("fetch.max.wait.ms", "5");
    let mut consumer = consumer.build().unwrap();
    for kept_partition in [1, 0] {
        let mut kept = Vec::new();
        assert_bounded(&format!("partition {kept_partition}"), || {
            for _ in 0..40 {
                consumer.assign([]).unwrap();
                consumer.assign(starts().take(2)).unwrap();
                let mut records = Vec::new();
                while records.len() < 2 {
                    records
                        .extend(wait(consumer.poll()).unwrap().unwrap().iter().map(Result::unwrap));
                }
                kept.extend(
                    records.into_iter().filter(|record| record.partition == kept_partition),
                );
            }
        });
    }
}

#[test]
fn rdkafka_66_unread_queue_holds_only_its_records() {
    let fixture = Fixture::new("none");
    let consumer = fixture.drop_in(LARGE_FETCHES);
    let [busy, _unread] = [0, 1].map(|id| consumer.split_partition_queue("t", id).unwrap());
    fixture.check_quiet_partition("partition queues", || drop(busy.poll(LONG).unwrap().unwrap()));
}

#[test]
fn rdkafka_66_paused_partitions_hold_no_responses() {
    check_paused_responses(ConsumerKind::DropIn);
}

#[test]
fn rdkafka_66_paused_partitions_hold_no_decompressed_batch() {
    check_paused_batches(&[ConsumerKind::DropIn]);
}

#[test]
fn share_90_small_detached_record_holds_no_response() {
    let fixture = Fixture::new("none");
    let admin = Admin::new(fixture.broker.bootstrap()).unwrap();
    wait(admin.alter_share_group_offsets("q", [0, 1].map(|id| (partition(id), 0))))
        .unwrap()
        .all()
        .unwrap();
    let worker = Consumer::builder(fixture.broker.bootstrap()).share_group("q");
    let mut worker = worker.set("share.acquire.mode", "record_limit").build().unwrap();
    worker.subscribe(["t"]).unwrap();
    let mut detached = Vec::new();
    let mut round = |count| {
        fixture.write(1, &[5]);
        fixture.write(0, &[LARGE]);
        let mut has_large = false;
        while !has_large || detached.len() < count {
            for record in wait(worker.poll()).unwrap().unwrap() {
                has_large |= record.partition == 0;
                detached.extend((record.partition == 1).then(|| record.detach()));
            }
        }
    };
    round(1);
    assert_bounded("detached records", || (2..=PARTITIONS as usize).for_each(round));
}
