//! Simulates a caller that sends at full speed and a broker that needs time for each batch, to
//! measure how many records a batch gets.

use std::cell::RefCell;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use milena_core::cluster::TopicInfo;
use milena_core::config::ProducerConfig;
use milena_core::producer::{Append, MemoryWait, ProducerEngine, ProducerShared, Reservation};
use milena_core::record::Record;
use milena_core::time::Instant;
use milena_core::work;
use milena_protocol::ApiKey;
use milena_protocol::messages::{
    InitProducerIdResponse, PartitionProduceResponse, ProduceRequest, ProduceResponse,
    TopicProduceResponse,
};
use milena_protocol::records::RecordBatches;

use crate::support::{Harness, Peer, START, secs};

const SMALL_RECORDS: Load =
    Load { value_bytes: 100, record_time: Duration::from_nanos(200), round_trip: None };
/// The time that the driver needs to check a partition or batch.
const CHECK_TIME: Duration = Duration::from_nanos(10);
/// The time that the driver needs for a batch.
const DRIVER_BATCH_TIME: Duration = Duration::from_micros(2);
/// The time that the broker needs for a request, without its batches.
const REQUEST_TIME: Duration = Duration::from_micros(10);

/// The parameters of a simulation.
#[derive(Clone, Debug)]
pub struct FullSpeed {
    pub config: ProducerConfig,
    pub partitions: usize,
    /// Whether records have keys, which determine their partitions. Otherwise they go to all
    /// partitions in turn.
    pub has_keys: bool,
    pub records: u64,
    /// The time that the broker needs for a batch.
    pub batch_time: Duration,
}

/// The records that the caller sends, and their way to the broker.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    pub value_bytes: usize,
    /// The time that the caller needs for a record.
    pub record_time: Duration,
    /// `None` for the usual latency of the peer.
    pub round_trip: Option<Duration>,
}

/// A produce request, as the broker has seen it.
#[derive(Clone, Copy, Debug)]
pub struct SeenRequest {
    /// The time since the first record.
    pub at: Duration,
    pub batches: u32,
    pub records: usize,
}

/// The result of a simulation.
#[derive(Clone, Copy, Debug, Default)]
pub struct Measured {
    pub records: u64,
    pub batches: u64,
    pub requests: u64,
    pub turns: u64,
    /// The number of partitions and batches that the driver has checked.
    pub checked_items: u64,
    pub took: Duration,
}

impl Measured {
    pub fn records_in_a_batch(&self) -> f64 {
        self.records as f64 / self.batches.max(1) as f64
    }
}

/// The caller's thread.
struct Caller {
    shared: Arc<ProducerShared>,
    topic: Arc<TopicInfo>,
    has_keys: bool,
    value: Vec<u8>,
    record_time: Duration,
    sent: u64,
    /// When the caller can send its next record.
    free_at: Instant,
    waits: Option<MemoryWait>,
    memory: Option<Reservation>,
}

impl Caller {
    fn send(&mut self) {
        let key = self.sent.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
        let mut record = Record::to("t").value(self.value.as_slice());
        if self.has_keys {
            record.key = Some(&key);
        } else {
            let partition = self.sent % self.topic.partitions.len() as u64;
            record = record.partition(i32::try_from(partition).expect("a small number"));
        }
        let timestamp = 1_000;
        if self.memory.is_some()
            || self.shared.accumulator().append_to_open(&self.topic, &record, timestamp).is_none()
        {
            let memory = self.memory.take();
            match self.shared.append(&self.topic, &record, timestamp, self.free_at, memory) {
                Ok(Append::Appended(_)) => {}
                Ok(Append::NeedsMemory(wait)) => {
                    self.waits = Some(wait);
                    return;
                }
                Err(error) => panic!("{error}"),
            }
        }
        self.sent += 1;
        self.free_at += self.record_time;
    }

    /// Continues if the memory is available.
    fn poll_memory(&mut self, now: Instant) {
        let Some(wait) = &mut self.waits else { return };
        if let Poll::Ready(memory) = Pin::new(wait).poll(&mut Context::from_waker(Waker::noop())) {
            self.memory = Some(memory.expect("the producer is open"));
            self.waits = None;
            self.free_at = self.free_at.max(now);
        }
    }
}

impl FullSpeed {
    pub fn run(&self) -> Measured {
        self.run_with(SMALL_RECORDS).0
    }

    pub fn run_with(&self, load: Load) -> (Measured, Vec<SeenRequest>) {
        let (mut harness, shared, seen) = self.start(load);
        let topic = Arc::clone(shared.metadata().view().cluster.topic("t").expect("known"));
        let sent = 0;
        let free_at = harness.now;
        let mut caller = Caller {
            shared: Arc::clone(&shared),
            topic,
            has_keys: self.has_keys,
            value: vec![b'v'; load.value_bytes],
            record_time: load.record_time,
            sent,
            free_at,
            waits: None,
            memory: None,
        };
        let begun = harness.now;
        let checked_before = work::checked_items();
        let mut turns = 0;
        let mut driver_free_at = harness.now;
        while caller.sent < self.records || shared.accumulator().incomplete_batches() > 0 {
            let woken = harness.next_at().unwrap_or(Instant::FAR_FUTURE).max(driver_free_at);
            while caller.sent < self.records && caller.waits.is_none() && caller.free_at < woken {
                caller.send();
                if shared.signal().take() {
                    harness.wake_at(caller.free_at.max(driver_free_at));
                    break;
                }
            }
            let woken = harness.next_at().unwrap_or(Instant::FAR_FUTURE).max(driver_free_at);
            if caller.sent < self.records && caller.waits.is_none() && caller.free_at < woken {
                continue;
            }
            let requests = seen.borrow().len();
            let checked_items = work::checked_items();
            harness.turn_at(woken);
            harness.peer.requests.clear();
            turns += 1;
            let new_batches =
                seen.borrow()[requests..].iter().map(|request| request.batches).sum::<u32>();
            let new_checks =
                u32::try_from(work::checked_items() - checked_items).expect("a small number");
            driver_free_at =
                harness.now + DRIVER_BATCH_TIME * new_batches + CHECK_TIME * new_checks;
            caller.poll_memory(driver_free_at);
        }
        let seen = seen.take();
        let requests = seen.len() as u64;
        let batches = seen.iter().map(|request| u64::from(request.batches)).sum();
        let checked_items = work::checked_items() - checked_before;
        let took = harness.now - begun;
        (Measured { records: self.records, batches, requests, turns, checked_items, took }, seen)
    }

    /// A producer that knows its topic and has a producer id, and the list of the requests that the
    /// broker gets.
    fn start(
        &self,
        load: Load,
    ) -> (Harness<ProducerEngine>, Arc<ProducerShared>, Rc<RefCell<Vec<SeenRequest>>>) {
        let mut config = self.config.clone();
        config.client.bootstrap = vec![("b1".to_owned(), 9092)];
        let mut peer = Peer::new(1);
        peer.cluster.create("t", &vec![1; self.partitions]);
        peer.script(ApiKey::InitProducerId, |request, _| {
            request.respond(&InitProducerIdResponse { producer_id: 1, ..Default::default() })
        });
        let (engine, shared) = ProducerEngine::new(config, 1, START);
        let mut harness = Harness::new(engine, peer);
        shared.metadata().want_topic("t");
        harness.run_until(secs(10), |_| shared.metadata().view().cluster.topic("t").is_some());
        if let Some(round_trip) = load.round_trip {
            harness.advance(secs(1));
            harness.peer.latency = round_trip;
        }
        let seen = Rc::new(RefCell::new(Vec::new()));
        let noted = Rc::clone(&seen);
        let batch_time = self.batch_time;
        let begun = harness.now;
        let mut free_at = START;
        harness.peer.script(ApiKey::Produce, move |request, _| {
            let (response, batches, records) = acknowledge(&request.decode());
            noted.borrow_mut().push(SeenRequest { at: request.at - begun, batches, records });
            free_at = free_at.max(request.at) + REQUEST_TIME + batch_time * batches;
            crate::support::Reply::After(free_at - request.at, Box::new(request.respond(&response)))
        });
        (harness, shared, seen)
    }
}

/// Returns the response, and the numbers of batches and records.
fn acknowledge(request: &ProduceRequest) -> (ProduceResponse, u32, usize) {
    let mut batches = 0;
    let partitions = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
    let all_batches =
        partitions.flat_map(|data| RecordBatches::new(data.records.clone().expect("a batch")));
    let records =
        all_batches.map(|batch| batch.expect("a valid batch").header().record_count as usize).sum();
    let topics = request.topic_data.iter().map(|topic| {
        let respond = |index| PartitionProduceResponse { index, ..Default::default() };
        let partition_responses: Vec<_> =
            topic.partition_data.iter().map(|data| respond(data.index)).collect();
        batches += u32::try_from(partition_responses.len()).expect("a small number");
        TopicProduceResponse {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partition_responses,
        }
    });
    (ProduceResponse { responses: topics.collect(), ..Default::default() }, batches, records)
}
