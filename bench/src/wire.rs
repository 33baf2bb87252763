//! A small blocking client. The benchmarks use it to observe the cluster independently of the
//! measured clients.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs as _};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use milena_protocol::messages::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
    DeleteTopicsRequest, ElectLeadersRequest, FindCoordinatorRequest, ListOffsetsPartition,
    ListOffsetsRequest, ListOffsetsTopic, MetadataRequest, MetadataRequestTopic, MetadataResponse,
};
use milena_protocol::{
    Decoder, ErrorCode, Message as _, Request, decode_response_header, encode_request,
};

/// The timeout for connecting and for a response.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for creating a topic, and for the recovery of all replicas.
const WAIT_TIMEOUT: Duration = Duration::from_secs(90);
/// How often to check the cluster while waiting.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The maximum size of a response.
const RESPONSE_MAX: usize = 64 << 20;

/// These versions are supported by Kafka 4.
const METADATA: i16 = 12;
const CREATE_TOPICS: i16 = 7;
const DELETE_TOPICS: i16 = 5;
const ELECT_LEADERS: i16 = 2;
const FIND_COORDINATOR: i16 = 3;
const LIST_OFFSETS: i16 = 7;

/// A connection to one broker.
#[derive(Debug)]
pub struct Wire {
    stream: TcpStream,
    correlation_id: i32,
}

/// The brokers and a topic, as one broker describes them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct View {
    /// The ids and addresses of the live brokers.
    pub brokers: Vec<(i32, String)>,
    /// The controller, which handles changes.
    pub controller: i32,
    /// The partitions in order.
    pub partitions: Vec<Partition>,
}

/// A partition, as one broker describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Partition {
    /// The leader. Negative if there is none.
    pub leader: i32,
    /// All replicas.
    pub replicas: Vec<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
}

impl Wire {
    /// Connects to `host:port`.
    ///
    /// # Errors
    /// The connection fails or takes longer than 30 s.
    pub fn connect(address: &str) -> Result<Self> {
        let resolved: SocketAddr =
            address.to_socket_addrs()?.next().with_context(|| format!("no address {address}"))?;
        let stream = TcpStream::connect_timeout(&resolved, TIMEOUT)
            .with_context(|| format!("connecting to {address}"))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        Ok(Self { stream, correlation_id: 0 })
    }

    /// Sends a request and waits for its response.
    ///
    /// # Errors
    /// The connection fails, the response takes too long, or it cannot be decoded.
    fn ask<R: Request>(&mut self, request: &R, version: i16) -> Result<R::Response> {
        self.correlation_id += 1;
        let frame = encode_request(request, version, self.correlation_id, Some("probe"))?;
        self.stream.write_all(&frame.to_bytes()).context("sending a request")?;
        let mut length = [0; 4];
        self.stream.read_exact(&mut length).context("waiting for an answer")?;
        let length = usize::try_from(i32::from_be_bytes(length)).context("a negative length")?;
        ensure!(length <= RESPONSE_MAX, "an answer of {length} bytes");
        let mut body = vec![0; length];
        self.stream.read_exact(&mut body).context("reading an answer")?;
        let mut decoder = Decoder::new(Bytes::from(body));
        let answered = decode_response_header(&mut decoder, R::API_KEY, version)?;
        ensure!(answered == self.correlation_id, "an answer to another request");
        Ok(R::Response::decode(&mut decoder, version)?)
    }

    /// The brokers and a topic. There are no partitions if the topic does not exist.
    ///
    /// # Errors
    /// Like [`ask`](Self::ask).
    pub fn view(&mut self, topic: &str) -> Result<View> {
        let named = MetadataRequestTopic { name: Some(topic.to_owned()), ..Default::default() };
        let request = MetadataRequest {
            topics: Some(vec![named]),
            allow_auto_topic_creation: false,
            ..Default::default()
        };
        Ok(View::of(&self.ask(&request, METADATA)?, topic))
    }

    /// The high watermark of a partition that this broker leads.
    pub fn end_offset(&mut self, topic: &str, partition: usize) -> Result<i64> {
        const LATEST: i64 = -1;
        const CONSUMER: i32 = -1;
        let partitions = vec![ListOffsetsPartition {
            partition_index: i32::try_from(partition)?,
            timestamp: LATEST,
            ..Default::default()
        }];
        let topics = vec![ListOffsetsTopic { name: topic.to_owned(), partitions }];
        let request = ListOffsetsRequest { replica_id: CONSUMER, topics, ..Default::default() };

        let response = self.ask(&request, LIST_OFFSETS)?;
        let found = response.topics.first().and_then(|topic| topic.partitions.first());
        let found = found.context("no answer for the partition")?;
        ensure!(
            found.error_code == ErrorCode::NONE,
            "the end of {topic}-{partition}: {:?}",
            found.error_code
        );
        Ok(found.offset)
    }
}

impl View {
    fn of(response: &MetadataResponse, topic: &str) -> Self {
        let brokers = response
            .brokers
            .iter()
            .map(|broker| (broker.node_id, format!("{}:{}", broker.host, broker.port)));
        let found = response.topics.iter().find(|found| found.name.as_deref() == Some(topic));
        let mut partitions: Vec<_> =
            found.into_iter().flat_map(|topic| &topic.partitions).collect();
        partitions.sort_by_key(|partition| partition.partition_index);
        let partitions = partitions.into_iter().map(|partition| Partition {
            leader: partition.leader_id,
            replicas: partition.replica_nodes.clone(),
            isr: partition.isr_nodes.clone(),
        });
        Self {
            brokers: brokers.collect(),
            controller: response.controller_id,
            partitions: partitions.collect(),
        }
    }

    /// Whether the topic has this number of partitions, and all replicas are alive and in sync.
    #[must_use]
    pub fn is_whole(&self, partitions: usize) -> bool {
        let alive = |id: &i32| self.brokers.iter().any(|(broker, _)| broker == id);
        self.partitions.len() == partitions
            && self.partitions.iter().all(|partition| {
                partition.isr.len() == partition.replicas.len()
                    && partition.isr.iter().all(alive)
                    && partition.leader >= 0
            })
    }
}

/// Returns a group id (type 0) or a transactional id (type 1) that this broker coordinates.
///
/// # Errors
/// It takes longer than 90 s, or the broker does not respond.
pub fn key_coordinated_by(
    wire: &mut Wire,
    key_type: i8,
    broker: i32,
    new_key: fn() -> String,
) -> Result<String> {
    let start = Instant::now();
    loop {
        let key = new_key();
        let request = FindCoordinatorRequest { key, key_type, ..Default::default() };
        if wire.ask(&request, FIND_COORDINATOR)?.node_id == broker {
            return Ok(request.key);
        }
        ensure!(start.elapsed() < WAIT_TIMEOUT, "broker {broker} is no coordinator");
        // After a fault, Kafka would return the broker's partitions only after minutes.
        wire.ask(
            &ElectLeadersRequest { topic_partitions: None, ..Default::default() },
            ELECT_LEADERS,
        )?;
        thread::sleep(POLL_INTERVAL);
    }
}

/// The placement of a topic's replicas.
#[derive(Debug, Clone)]
pub enum Placement {
    /// The replicas of each partition, the leader first. With three of them, the topic gets
    /// min.insync.replicas=2, as the book advises.
    Given(Vec<Vec<i32>>),
    /// The number of partitions and of replicas. The controller selects the brokers.
    Any(i32, i16),
}

impl Placement {
    /// The number of partitions.
    #[must_use]
    pub fn partitions(&self) -> usize {
        match self {
            Self::Given(replicas) => replicas.len(),
            Self::Any(partitions, _) => usize::try_from(*partitions).unwrap_or(0),
        }
    }
}

/// Creates a topic, and waits until every broker in `bootstrap` reports all its replicas as in
/// sync.
///
/// # Errors
/// The controller has rejected the request, or it takes longer than 90 s.
pub fn create_topic(bootstrap: &str, topic: &str, placement: &Placement) -> Result<()> {
    let (num_partitions, replication_factor) = match placement {
        Placement::Given(_) => (-1, -1),
        Placement::Any(partitions, replicas) => (*partitions, *replicas),
    };
    let assignments = match placement {
        Placement::Given(replicas) => replicas.as_slice(),
        Placement::Any(..) => &[],
    };

    let mut configs = Vec::new();
    if assignments.first().is_some_and(|replicas| replicas.len() == 3) {
        let name = "min.insync.replicas".to_owned();
        configs.push(CreatableTopicConfig { name, value: Some("2".to_owned()) });
    }

    let assignments = (0..)
        .zip(assignments)
        .map(|(partition_index, ids)| CreatableReplicaAssignment {
            partition_index,
            broker_ids: ids.clone(),
        })
        .collect();
    let name = topic.to_owned();
    let new = CreatableTopic { name, num_partitions, replication_factor, assignments, configs };
    let request =
        CreateTopicsRequest { topics: vec![new], timeout_ms: 30_000, ..Default::default() };
    let response = controller(bootstrap, topic)?.ask(&request, CREATE_TOPICS)?;
    let result = response.topics.first().context("no answer for the topic")?;
    let why = result.error_message.as_deref().unwrap_or("no reason given");
    ensure!(
        result.error_code == ErrorCode::NONE,
        "creating {topic}: {:?}, {why}",
        result.error_code
    );
    wait_until_whole(bootstrap, topic, placement.partitions())
}

/// Deletes a topic.
///
/// # Errors
/// The controller has rejected the request.
pub fn delete_topic(bootstrap: &str, topic: &str) -> Result<()> {
    let request = DeleteTopicsRequest {
        topic_names: vec![topic.to_owned()],
        timeout_ms: 30_000,
        ..Default::default()
    };
    let response = controller(bootstrap, topic)?.ask(&request, DELETE_TOPICS)?;
    let result = response.responses.first().context("no answer for the topic")?;
    ensure!(result.error_code == ErrorCode::NONE, "deleting {topic}: {:?}", result.error_code);
    Ok(())
}

/// Waits until every broker in `bootstrap` reports all replicas as alive and in sync.
///
/// # Errors
/// It takes longer than 90 s.
pub fn wait_until_whole(bootstrap: &str, topic: &str, partitions: usize) -> Result<()> {
    let until = Instant::now() + WAIT_TIMEOUT;
    let whole = |address: &str| -> Result<bool> {
        Ok(Wire::connect(address)?.view(topic)?.is_whole(partitions))
    };
    while !bootstrap.split(',').all(|address| whole(address).unwrap_or(false)) {
        ensure!(
            Instant::now() < until,
            "the replicas of {topic} were not whole within {WAIT_TIMEOUT:?}"
        );
        thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

fn controller(bootstrap: &str, topic: &str) -> Result<Wire> {
    for address in bootstrap.split(',') {
        let Ok(mut wire) = Wire::connect(address) else { continue };
        let view = wire.view(topic)?;
        let controller = view.brokers.iter().find(|(id, _)| *id == view.controller);
        let (_, controller) = controller.context("a cluster without a controller")?;
        return Wire::connect(controller);
    }
    bail!("no broker answers at {bootstrap}")
}

/// Waits until each of these partitions, which `leader` leads, has grown since the call.
///
/// # Errors
/// It takes longer than `timeout`, or the broker does not respond.
pub fn wait_for_writes(
    leader: &mut Wire,
    topic: &str,
    partitions: &[usize],
    timeout: Duration,
) -> Result<()> {
    let until = Instant::now() + timeout;
    for &partition in partitions {
        let before = leader.end_offset(topic, partition)?;
        while leader.end_offset(topic, partition)? == before {
            ensure!(Instant::now() < until, "nothing was written within {timeout:?}");
            thread::sleep(POLL_INTERVAL);
        }
    }
    Ok(())
}

/// Waits until all partitions in `sick` have a leader other than `dead`, and returns the time. Asks
/// one broker every 20 ms.
///
/// # Errors
/// It takes longer than 90 s, or the broker does not respond.
pub fn wait_for_leaders(
    wire: &mut Wire,
    topic: &str,
    sick: &[usize],
    dead: i32,
) -> Result<Instant> {
    let until = Instant::now() + WAIT_TIMEOUT;
    loop {
        let view = wire.view(topic)?;
        let moved = |&partition: &usize| {
            view.partitions
                .get(partition)
                .is_some_and(|found| found.leader >= 0 && found.leader != dead)
        };
        if sick.iter().all(moved) {
            return Ok(Instant::now());
        }
        ensure!(Instant::now() < until, "the leaders did not move within {WAIT_TIMEOUT:?}");
        thread::sleep(POLL_INTERVAL);
    }
}
