//! An environment with virtual time, and three simulated brokers.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use milena_incident::old_producer::{
    BrokerAddress, Environment, KeyedMessage, Partitioner, Producer, ProducerConfig, RefreshReport,
    Socket,
};
use milena_protocol::messages::{
    MetadataRequest, MetadataResponse, MetadataResponseBroker, MetadataResponsePartition,
    MetadataResponseTopic, PartitionProduceResponse, ProduceRequest, ProduceResponse,
    TopicProduceResponse,
};
use milena_protocol::records::RecordBatches;
use milena_protocol::{
    ApiKey, Decoder, ErrorCode, FrameReader, Message, decode_request_head, encode_response,
};

pub(crate) const TOPIC: &str = "t";

/// The default of request.timeout.ms.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The behaviour of a broker's host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Health {
    Serves,
    /// No process listens: connects are refused immediately.
    Refuses,
    /// There is no host: connects time out.
    Unreachable,
    /// The kernel accepts connections, but no process reads from them.
    Silent,
}

/// An event in the virtual world.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Event {
    Connecting(i32),
    AskedMetadata(i32),
    Produced { broker: i32, partition: i32, value: String },
    Closed(i32),
    Slept(Duration),
}

#[derive(Debug)]
struct State {
    now: Duration,
    health: BTreeMap<i32, Health>,
    /// The brokers in the metadata.
    live: Vec<i32>,
    /// The leader of each partition. -1 for none.
    leaders: Vec<i32>,
    /// The number of produce requests that still fail.
    rejections: u32,
    /// Whether the topic exists. A missing topic is not created.
    topic_exists: bool,
    events: Vec<(Duration, Event)>,
    refreshes: Vec<RefreshReport>,
}

/// Three brokers (1 to 3), and a topic with three partitions. Each broker leads one partition.
#[derive(Debug, Clone)]
pub(crate) struct World {
    state: Arc<Mutex<State>>,
}

impl World {
    pub(crate) fn new() -> Self {
        let state = State {
            now: Duration::from_secs(1_000),
            health: (1..=3).map(|id| (id, Health::Serves)).collect(),
            live: vec![1, 2, 3],
            leaders: vec![1, 2, 3],
            rejections: 0,
            topic_exists: true,
            events: Vec::new(),
            refreshes: Vec::new(),
        };
        Self { state: Arc::new(Mutex::new(state)) }
    }

    /// Creates a producer with all three brokers in its list, acks=-1, and these settings.
    pub(crate) fn producer(&self, seed: u64, settings: &[(&str, &str)]) -> Producer {
        let mut config = ProducerConfig::default();
        let common = [("metadata.broker.list", "b1:1,b2:2,b3:3"), ("request.required.acks", "-1")];
        for (key, value) in common.iter().chain(settings) {
            config.set(key, value).unwrap();
        }
        let world = self.clone();
        Producer::builder(config)
            .seed(seed)
            .environment(Arc::new(self.clone()))
            .partitioner(ByNumber)
            .on_refresh(move |report| world.lock().refreshes.push(report.clone()))
            .build()
            .unwrap()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(crate) fn advance(&self, by: Duration) {
        self.lock().now += by;
    }

    pub(crate) fn set(&self, broker: i32, health: Health) {
        self.lock().health.insert(broker, health);
    }

    /// Ends the host of a broker. The broker is removed from the metadata, and other brokers lead
    /// its partitions.
    pub(crate) fn kill_host(&self, broker: i32, health: Health) {
        let mut state = self.lock();
        state.health.insert(broker, health);
        state.live.retain(|live| *live != broker);
        let others = state.live.clone();
        for (partition, leader) in state.leaders.iter_mut().enumerate() {
            if *leader == broker {
                *leader = others[partition % others.len()];
            }
        }
    }

    pub(crate) fn set_leaders(&self, leaders: &[i32]) {
        self.lock().leaders = leaders.to_vec();
    }

    pub(crate) fn reject_next(&self, times: u32) {
        self.lock().rejections = times;
    }

    pub(crate) fn without_topic(&self) {
        self.lock().topic_exists = false;
    }

    /// The events since the last call.
    pub(crate) fn take_events(&self) -> Vec<Event> {
        self.lock().events.drain(..).map(|(_, events)| events).collect()
    }

    /// The refreshes since the last call.
    pub(crate) fn take_refreshes(&self) -> Vec<RefreshReport> {
        std::mem::take(&mut self.lock().refreshes)
    }

    /// The brokers that each refresh since the last call has asked.
    pub(crate) fn asked_brokers(&self) -> Vec<Vec<u16>> {
        let asked = |report: &RefreshReport| {
            report.attempts.iter().map(|attempt| attempt.broker.port).collect()
        };
        self.take_refreshes().iter().map(asked).collect()
    }

    fn record(&self, events: Event) {
        let mut state = self.lock();
        let now = state.now;
        state.events.push((now, events));
    }

    /// Runs `work`. Returns its duration in virtual time.
    pub(crate) fn measure<T>(&self, work: impl FnOnce() -> T) -> (Duration, T) {
        let before = self.lock().now;
        let done = work();
        (self.lock().now - before, done)
    }
}

impl Environment for World {
    fn now(&self) -> Duration {
        self.lock().now
    }

    fn wall_millis(&self) -> i64 {
        1_380_000_000_000
    }

    fn sleep(&self, time: Duration) {
        self.advance(time);
        self.record(Event::Slept(time));
    }

    fn connect(&self, broker: &BrokerAddress, timeout: Duration) -> io::Result<Box<dyn Socket>> {
        let id = i32::from(broker.port);
        assert_eq!(broker.host, format!("b{id}"));
        self.record(Event::Connecting(id));
        let health = self.lock().health[&id];
        match health {
            Health::Unreachable => {
                self.advance(timeout);
                Err(io::ErrorKind::TimedOut.into())
            }
            Health::Refuses => Err(io::ErrorKind::ConnectionRefused.into()),
            Health::Serves | Health::Silent => Ok(Box::new(Connection {
                world: self.clone(),
                broker: id,
                read_timeout: timeout,
                written: BytesMut::new(),
                response: Bytes::new(),
            })),
        }
    }
}

/// The client side of a connection, and the broker on the other side.
struct Connection {
    world: World,
    broker: i32,
    read_timeout: Duration,
    written: BytesMut,
    response: Bytes,
}

impl Write for Connection {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.written.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let frame = FrameReader::new(1 << 20).next_frame(&mut self.written).unwrap().unwrap();
        if self.world.lock().health[&self.broker] == Health::Serves {
            self.response = self.serve(frame);
        }
        Ok(())
    }
}

impl Read for Connection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.response.is_empty() {
            self.world.advance(self.read_timeout);
            // The error of a read timeout on Unix.
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let part = self.response.split_to(self.response.len().min(buffer.len()));
        buffer[..part.len()].copy_from_slice(&part);
        Ok(part.len())
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.world.record(Event::Closed(self.broker));
    }
}

impl Connection {
    fn serve(&self, frame: Bytes) -> Bytes {
        let mut decoder = Decoder::new(frame);
        let head = decode_request_head(&mut decoder).unwrap();
        let id = head.correlation_id;
        let version = head.api_version;
        match head.supported().unwrap() {
            ApiKey::Metadata => {
                let request = MetadataRequest::decode(&mut decoder, version).unwrap();
                let response = self.metadata(&request);
                encode_response(ApiKey::Metadata, version, id, &response).unwrap().to_bytes()
            }
            ApiKey::Produce => {
                let request = ProduceRequest::decode(&mut decoder, version).unwrap();
                let acks = request.acks;
                let response = self.produce(request);
                let outcome = encode_response(ApiKey::Produce, version, id, &response).unwrap();
                if acks == 0 { Bytes::new() } else { outcome.to_bytes() }
            }
            other => panic!("{other:?} is not a request of the 0.8 producer"),
        }
    }

    fn metadata(&self, request: &MetadataRequest) -> MetadataResponse {
        self.world.record(Event::AskedMetadata(self.broker));
        let state = self.world.lock();
        let broker = |id: &i32| MetadataResponseBroker {
            node_id: *id,
            host: format!("b{id}"),
            port: *id,
            ..Default::default()
        };
        let partition = |(index, leader): (i32, &i32)| MetadataResponsePartition {
            error_code: if *leader < 0 { ErrorCode::LEADER_NOT_AVAILABLE } else { ErrorCode::NONE },
            partition_index: index,
            leader_id: *leader,
            ..Default::default()
        };
        let topic = |name: Option<String>| {
            let topic = MetadataResponseTopic { name, ..Default::default() };
            if state.topic_exists {
                let partitions = (0..).zip(&state.leaders).map(partition).collect();
                MetadataResponseTopic { partitions, ..topic }
            } else {
                MetadataResponseTopic { error_code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, ..topic }
            }
        };
        let asked = request.topics.iter().flatten().map(|topic| topic.name.clone());
        MetadataResponse {
            brokers: state.live.iter().map(broker).collect(),
            topics: asked.map(topic).collect(),
            ..Default::default()
        }
    }

    fn produce(&self, request: ProduceRequest) -> ProduceResponse {
        let mut response = ProduceResponse::default();
        for topic in request.topic_data {
            let mut outcome = TopicProduceResponse { name: topic.name, ..Default::default() };
            for data in topic.partition_data {
                let error_code = self.append(data.index, data.records.unwrap());
                outcome.partition_responses.push(PartitionProduceResponse {
                    index: data.index,
                    error_code,
                    ..Default::default()
                });
            }
            response.responses.push(outcome);
        }
        response
    }

    fn append(&self, partition: i32, records: Bytes) -> ErrorCode {
        {
            let mut state = self.world.lock();
            if state.leaders[partition as usize] != self.broker {
                return ErrorCode::NOT_LEADER_OR_FOLLOWER;
            }
            if state.rejections > 0 {
                state.rejections -= 1;
                return ErrorCode::NOT_ENOUGH_REPLICAS;
            }
        }
        for batch in RecordBatches::new(records) {
            for record in batch.unwrap().records(1 << 20).unwrap() {
                let value = String::from_utf8(record.unwrap().value.unwrap().to_vec()).unwrap();
                self.world.record(Event::Produced { broker: self.broker, partition, value });
            }
        }
        ErrorCode::NONE
    }
}

/// The first byte of the key is the partition.
#[derive(Debug)]
struct ByNumber;

impl Partitioner for ByNumber {
    fn partition(&self, key: &[u8], _partitions: i32) -> i32 {
        i32::from(key[0])
    }
}

pub(crate) fn to_partition(partition: u8, value: &str) -> KeyedMessage {
    KeyedMessage::new(TOPIC, value.to_owned()).with_key(vec![partition])
}

pub(crate) fn keyless(value: &str) -> KeyedMessage {
    KeyedMessage::new(TOPIC, value.to_owned())
}

/// The broker, partition and value of each written record.
pub(crate) fn produced(events: &[Event]) -> Vec<(i32, i32, &str)> {
    let produced = events.iter().filter_map(|event| match event {
        Event::Produced { broker, partition, value } => Some((*broker, *partition, value.as_str())),
        _ => None,
    });
    produced.collect()
}
