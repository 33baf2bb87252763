//! Measures the cost of a record, on the caller's thread (`append`) and on the driver's thread.
//!
//! `cargo bench -p milena-core --bench append [-- --records N --size BYTES --partitions N --keys
//! --codec NAME --threads 1,2]`. Caller threads append records to a topic; a driver thread runs the
//! whole engine against a broker that acknowledges at once. Record i goes to partition i modulo
//! their number, or where its key's hash says with `--keys`; without `--partitions` the sticky
//! partitioner chooses among six. CPU times are the threads' own, from /proc; nothing is asserted.

#![allow(clippy::print_stdout, reason = "a benchmark prints its results")]
#![allow(clippy::disallowed_methods, reason = "a benchmark uses clocks and threads")]

#[path = "../tests/it/support/mod.rs"]
mod support;

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Instant as Clock;
use std::{env, fs};

use milena_core::cluster::TopicInfo;
use milena_core::config::ProducerConfig;
use milena_core::engine::{Command, Engine, Event, Job};
use milena_core::network::ConnectionId;
use milena_core::producer::{Append, Delivery, ProducerEngine, ProducerShared, Reservation};
use milena_core::record::Record;
use milena_core::time::Instant;
use milena_protocol::messages::{
    MetadataRequest, PartitionProduceResponse, ProduceRequest, ProduceResponse,
    TopicProduceResponse,
};
use milena_protocol::records::Compression;
use milena_protocol::{ApiKey, Decoder, Message, decode_request_head, encode_response};
use support::{FakeCluster, Harness, Peer, START, secs};

/// The maximum number of deliveries before a caller waits for the oldest one.
const WINDOW: usize = 100_000;

/// What to measure.
#[derive(Clone, Debug)]
struct Args {
    records: u64,
    size: usize,
    partitions: usize,
    placement: Placement,
    codec: Compression,
    threads: Vec<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Placement {
    Sticky,
    InTurn,
    Keys,
}

impl Args {
    fn read() -> Self {
        let mut args = Self {
            records: 4_000_000,
            size: 100,
            partitions: 6,
            placement: Placement::Sticky,
            codec: Compression::None,
            threads: vec![1, 2, 1, 2],
        };
        let mut words = env::args().skip(1);
        while let Some(word) = words.next() {
            let mut value = || words.next().unwrap_or_else(|| panic!("{word} wants a value"));
            match word.as_str() {
                "--records" => args.records = value().parse().expect("a number"),
                "--size" => args.size = value().parse().expect("a number"),
                "--partitions" => {
                    args.partitions = value().parse().expect("a number");
                    if args.placement == Placement::Sticky {
                        args.placement = Placement::InTurn;
                    }
                }
                "--keys" => args.placement = Placement::Keys,
                "--codec" => args.codec = value().parse().expect("a codec"),
                "--threads" => {
                    args.threads =
                        value().split(',').map(|n| n.parse().expect("a number")).collect();
                }
                // `cargo bench` adds this argument.
                "--bench" => {}
                word => panic!("unknown argument {word}"),
            }
        }
        args
    }
}

struct Measured {
    records: u64,
    append_cpu: u64,
    driver_cpu: u64,
    wall: u64,
    requests: u64,
    batches: u64,
}

fn main() {
    let args = Args::read();
    println!("{args:?}, every outcome observed");
    println!("threads  append ns/record  driver ns/record  records/s  batches  requests");
    for &threads in &args.threads {
        let m = measure(&args, threads);
        println!(
            "{threads:7}  {:16.1}  {:16.1}  {:9.0}  {:7}  {:8}",
            m.append_cpu as f64 / m.records as f64,
            m.driver_cpu as f64 / m.records as f64,
            m.records as f64 / (m.wall as f64 / 1e9),
            m.batches,
            m.requests
        );
    }
}

fn measure(args: &Args, threads: usize) -> Measured {
    let (harness, shared, topic) = connected(args);
    let records = args.records / threads as u64;
    let engine = harness.engine;
    let cluster = harness.peer.cluster;
    let stop = Arc::new(AtomicBool::new(false));
    let start = Clock::now();
    let driver = {
        let stop = Arc::clone(&stop);
        let shared = Arc::clone(&shared);
        thread::spawn(move || drive(engine, &cluster, &shared, start, &stop))
    };
    let callers: Vec<_> = (0..threads)
        .map(|_| {
            let shared = Arc::clone(&shared);
            let topic = Arc::clone(&topic);
            let args = args.clone();
            thread::spawn(move || call(&shared, &topic, records, &args, start))
        })
        .collect();
    let append_cpu = callers.into_iter().map(|caller| caller.join().expect("a caller")).sum();
    let wall = start.elapsed().as_nanos() as u64;
    stop.store(true, Ordering::Release);
    shared.signal().notify();
    driver.thread().unpark();
    let (driver_cpu, batches, requests) = driver.join().expect("the driver");
    Measured { records: records * threads as u64, append_cpu, driver_cpu, wall, requests, batches }
}

/// Creates a producer that is connected and has the metadata of the topic and a producer id.
fn connected(args: &Args) -> (Harness<ProducerEngine>, Arc<ProducerShared>, Arc<TopicInfo>) {
    let mut config = ProducerConfig { compression: args.codec, ..ProducerConfig::default() };
    config.client.bootstrap = vec![("b1".to_owned(), 9092)];
    let mut peer = Peer::new(1);
    peer.cluster.create("t", &vec![1; args.partitions]);
    peer.script(ApiKey::InitProducerId, |request, _| {
        let response = milena_protocol::messages::InitProducerIdResponse {
            producer_id: 1,
            ..Default::default()
        };
        request.respond(&response)
    });
    peer.script(ApiKey::Produce, |request, _| request.respond(&respond(&request.decode()).0));
    let (engine, shared) = ProducerEngine::new(config, 1, START);
    let mut harness = Harness::new(engine, peer);
    shared.metadata().want_topic("t");
    harness.run_until(secs(10), |_| shared.metadata().view().cluster.topic("t").is_some());
    let topic = Arc::clone(shared.metadata().view().cluster.topic("t").expect("known"));
    // Send only as many records at a time as fit into buffer.memory.
    for partitions in (0..args.partitions as i32).collect::<Vec<_>>().chunks(1_000) {
        for partition in partitions {
            let record = Record::to("t").partition(*partition).value("warm");
            let appended = shared.append(&topic, &record, 0, harness.now, None);
            assert!(matches!(appended, Ok(Append::Appended(_))), "{appended:?}");
        }
        harness.run_until(secs(10), |_| shared.accumulator().incomplete_batches() == 0);
    }
    (harness, shared, topic)
}

fn now(start: Clock) -> Instant {
    START + secs(10) + start.elapsed()
}

const TIMESTAMP: i64 = 1_700_000_000_000;

/// Runs a caller, which appends records and reads every result. Returns its CPU time in
/// nanoseconds.
fn call(
    shared: &ProducerShared,
    topic: &TopicInfo,
    records: u64,
    args: &Args,
    start: Clock,
) -> u64 {
    let value = vec![b'x'; args.size];
    let mut deliveries: VecDeque<Delivery> = VecDeque::with_capacity(WINDOW);
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let cpu = thread_cpu();
    for number in 0..records {
        let key = number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
        let mut record = Record::to("t").value(&value);
        match args.placement {
            Placement::Sticky => {}
            Placement::InTurn => record.partition = Some((number % args.partitions as u64) as i32),
            Placement::Keys => record.key = Some(&key),
        }
        let mut appended = shared.accumulator().append_to_open(topic, &record, TIMESTAMP);
        let mut memory: Option<Reservation> = None;
        while appended.is_none() {
            match shared.append(topic, &record, TIMESTAMP, now(start), memory.take()) {
                Ok(Append::Appended(delivery)) => appended = Some(delivery),
                Ok(Append::NeedsMemory(wait)) => {
                    memory = Some(block_on(wait, &waker).expect("open"));
                }
                Err(error) => panic!("{error}"),
            }
        }
        deliveries.extend(appended);
        if deliveries.len() == WINDOW {
            let oldest = deliveries.pop_front().expect("a full window");
            block_on(oldest, &waker).expect("acknowledged");
        }
    }
    for delivery in deliveries {
        block_on(delivery, &waker).expect("acknowledged");
    }
    thread_cpu() - cpu
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

fn block_on<F: Future>(future: F, waker: &Waker) -> F::Output {
    let mut future = pin!(future);
    loop {
        match future.as_mut().poll(&mut Context::from_waker(waker)) {
            Poll::Ready(output) => return output,
            Poll::Pending => thread::park(),
        }
    }
}

/// Runs the driver with the engine and a broker that acknowledges at once. Returns its CPU time,
/// and the number of batches and requests.
fn drive(
    mut engine: ProducerEngine,
    cluster: &FakeCluster,
    shared: &Arc<ProducerShared>,
    start: Clock,
    stop: &AtomicBool,
) -> (u64, u64, u64) {
    let cpu = thread_cpu();
    let mut batches = 0;
    let mut requests = 0;
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut responses: Vec<(ConnectionId, milena_protocol::Frame)> = Vec::new();
    let (jobs, waiting) = channel::<Box<dyn Job>>();
    let (done, compressed) = channel();
    compress(waiting, done, Arc::clone(shared));
    while !stop.load(Ordering::Acquire) {
        for job in compressed.try_iter() {
            engine.handle_event(Event::JobEnded(job), now(start));
        }
        engine.poll(now(start));
        while let Some(command) = engine.poll_command() {
            match command {
                Command::Transmit { connection, frame, .. } => responses.push((connection, frame)),
                Command::Run(job) => drop(jobs.send(job)),
                _ => {}
            }
        }
        if responses.is_empty() {
            if shared.signal().poll_notified(&mut Context::from_waker(&waker)).is_pending() {
                let next = engine.next_timeout().map(|at| at - now(start));
                thread::park_timeout(next.unwrap_or(secs(1)));
            }
            continue;
        }
        for (connection, frame) in responses.drain(..) {
            let (event, count) = acknowledge(connection, cluster, &frame);
            requests += 1;
            batches += count;
            drop(frame);
            engine.handle_event(event, now(start));
        }
    }
    (thread_cpu() - cpu, batches, requests)
}

/// A thread that runs compression jobs. Each finished job wakes the driver.
fn compress(
    waiting: Receiver<Box<dyn Job>>,
    done: Sender<Box<dyn Job>>,
    shared: Arc<ProducerShared>,
) {
    thread::spawn(move || {
        for mut job in waiting {
            job.run();
            if done.send(job).is_err() {
                return;
            }
            shared.signal().notify();
        }
    });
}

/// The broker copies the frame, like a socket, and decodes everything except the records.
fn acknowledge(
    connection: ConnectionId,
    cluster: &FakeCluster,
    frame: &milena_protocol::Frame,
) -> (Event, u64) {
    let mut decoder = Decoder::new(frame.to_bytes().slice(4..));
    let head = decode_request_head(&mut decoder).expect("a header");
    if head.api() == Some(ApiKey::Metadata) {
        let request = MetadataRequest::decode(&mut decoder, head.api_version).expect("a request");
        let response = cluster.metadata(&request);
        let frame =
            encode_response(ApiKey::Metadata, head.api_version, head.correlation_id, &response)
                .expect("fits");
        return (Event::Received { connection, frame: frame.to_bytes().slice(4..) }, 0);
    }
    let request = ProduceRequest::decode(&mut decoder, head.api_version).expect("a request");
    let (response, batches) = respond(&request);
    let frame = encode_response(ApiKey::Produce, head.api_version, head.correlation_id, &response)
        .expect("fits");
    (Event::Received { connection, frame: frame.to_bytes().slice(4..) }, batches)
}

fn respond(request: &ProduceRequest) -> (ProduceResponse, u64) {
    let mut batches = 0;
    let mut response = ProduceResponse::default();
    for topic in &request.topic_data {
        let mut responses = TopicProduceResponse { topic_id: topic.topic_id, ..Default::default() };
        responses.name.clone_from(&topic.name);
        for data in &topic.partition_data {
            batches += 1;
            responses
                .partition_responses
                .push(PartitionProduceResponse { index: data.index, ..Default::default() });
        }
        response.responses.push(responses);
    }
    (response, batches)
}

/// The CPU time of this thread, in nanoseconds.
fn thread_cpu() -> u64 {
    let schedstat = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    schedstat.split_whitespace().next().and_then(|text| text.parse().ok()).unwrap_or(0)
}
