//! Tests the consumer's managers against fake brokers that hold logs and fetch sessions.

mod deleted_topics;
mod fetching;
mod leaders;
mod links;
mod metrics;
mod positions;
mod read_replicas;
mod resets;
mod sessions;
mod share;
mod stale_metadata;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use milena_core::cluster::TopicPartition;
use milena_core::consumer::{
    ConsumerConfig, ConsumerEngine, ConsumerHandle, FetchedBatches, LATEST_TIMESTAMP, Offsets,
    PendingOffsets, StartAt,
};
use milena_core::engine::Engine;
use milena_core::error::{Error, ErrorKind};
use milena_core::time::{Instant, WallClock};
use milena_protocol::messages::fetch_request::FetchPartition;
use milena_protocol::messages::fetch_response::PartitionData;
use milena_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use milena_protocol::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};
use milena_protocol::messages::{
    FetchRequest, FetchResponse, FetchableTopicResponse, ListOffsetsRequest, ListOffsetsResponse,
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
};
use milena_protocol::records::{AnyRecordBatch, BatchBuilder, Seal};
use milena_protocol::{ApiKey, ErrorCode, Uuid};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::support::{
    FakeCluster, Harness, Peer, PeerRequest, Reply, START, batch, config, ms, secs,
};

/// The records of one partition: one in each batch, and the epoch in which each was written. The
/// record at offset n was written in second n.
#[derive(Clone, Debug, Default)]
struct FakeLog {
    start: i64,
    epochs: Vec<i32>,
}

impl FakeLog {
    fn end(&self) -> i64 {
        self.start + i64::try_from(self.epochs.len()).expect("few records")
    }

    /// All batches from `offset` on, up to `count`.
    fn read(&self, offset: i64, count: usize) -> Vec<u8> {
        let skipped = usize::try_from(offset - self.start).expect("not before the start");
        let batches = (offset..).zip(self.epochs.iter().skip(skipped)).take(count);
        batches.flat_map(|(offset, epoch)| batch(offset, *epoch)).collect()
    }
}

/// The state of a fetch session in a broker.
#[derive(Debug, Default)]
struct FakeSession {
    next_epoch: i32,
    partitions: BTreeMap<(Uuid, i32), FetchPartition>,
}

/// The logs and fetch sessions of all brokers.
#[derive(Debug, Default)]
struct Logs {
    logs: BTreeMap<(String, i32), FakeLog>,
    sessions: BTreeMap<(i32, i32), FakeSession>,
    last_session: i32,
    /// How many partitions each fetch has named, and how many it has forgotten.
    named: Vec<(usize, usize)>,
    /// Each response has its partitions twice.
    repeats_partitions: bool,
    /// The preferred read replica for all clients with a rack. It also answers fetches.
    close_replica: Option<i32>,
    /// Answers for the next partitions of fetches, instead of those of the logs.
    responses: VecDeque<PartitionData>,
    /// throttle_time_ms in the next fetch response of a broker.
    throttles: BTreeMap<i32, i32>,
}

impl Logs {
    /// The partition's log, if this broker may answer for it.
    fn led_by(
        &self,
        broker: i32,
        topic: &str,
        partition: i32,
        epoch: i32,
        cluster: &FakeCluster,
    ) -> Result<&FakeLog, ErrorCode> {
        let known = cluster.topics.get(topic).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        let index = usize::try_from(partition).expect("a partition");
        let known = known.partitions.get(index).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        match epoch {
            _ if known.leader != broker => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            epoch if epoch >= 0 && epoch < known.epoch => Err(ErrorCode::FENCED_LEADER_EPOCH),
            _ => Ok(&self.logs[&(topic.to_owned(), partition)]),
        }
    }

    fn fetch(&mut self, asked: &PeerRequest, cluster: &FakeCluster) -> Reply {
        let request: FetchRequest = asked.decode();
        let named = request.topics.iter().map(|topic| topic.partitions.len()).sum();
        let forgotten =
            request.forgotten_topics_data.iter().map(|topic| topic.partitions.len()).sum();
        self.named.push((named, forgotten));
        let mut session_id = request.session_id;
        if request.session_epoch <= 0 {
            self.sessions.remove(&(asked.broker, session_id));
            if request.session_epoch < 0 {
                return asked.respond(&FetchResponse::default());
            }
            self.last_session += 1;
            session_id = self.last_session;
            self.sessions.insert((asked.broker, session_id), FakeSession::default());
        }
        let refuse =
            |error_code| asked.respond(&FetchResponse { error_code, ..Default::default() });
        let Some(mut session) = self.sessions.remove(&(asked.broker, session_id)) else {
            return refuse(ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
        };
        if session.next_epoch != request.session_epoch {
            return refuse(ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        }
        session.next_epoch += 1;
        for topic in request.topics {
            for partition in topic.partitions {
                session.partitions.insert((topic.topic_id, partition.partition), partition);
            }
        }
        for topic in request.forgotten_topics_data {
            for partition in topic.partitions {
                session.partitions.remove(&(topic.topic_id, partition));
            }
        }
        let mut responses = Vec::new();
        for ((topic_id, partition), wanted) in &session.partitions {
            let name = cluster
                .topics
                .iter()
                .find(|(_, topic)| topic.id == *topic_id)
                .map(|(name, _)| name);
            let log = name.ok_or(ErrorCode::UNKNOWN_TOPIC_ID).and_then(|name| {
                if self.close_replica == Some(asked.broker) {
                    return Ok(&self.logs[&(name.clone(), *partition)]);
                }
                self.led_by(asked.broker, name, *partition, wanted.current_leader_epoch, cluster)
            });
            let mut data = PartitionData { partition_index: *partition, ..Default::default() };
            let close_replica =
                self.close_replica.filter(|id| *id != asked.broker && !request.rack_id.is_empty());
            match log {
                Ok(_) if close_replica.is_some() => {
                    data.preferred_read_replica = close_replica.unwrap_or(-1);
                }
                Ok(log) if (log.start..=log.end()).contains(&wanted.fetch_offset) => {
                    data.high_watermark = log.end();
                    data.records = Some(log.read(wanted.fetch_offset, 10).into());
                }
                Ok(_) => data.error_code = ErrorCode::OFFSET_OUT_OF_RANGE,
                Err(code) => data.error_code = code,
            }
            let data = self.responses.pop_front().unwrap_or(data);
            let has_records = data.records.as_ref().is_some_and(|records| !records.is_empty());
            if !data.error_code.is_ok() || has_records || data.preferred_read_replica >= 0 {
                let topic_id = *topic_id;
                responses.push(FetchableTopicResponse {
                    topic_id,
                    partitions: vec![data],
                    ..Default::default()
                });
            }
        }
        if self.repeats_partitions {
            responses.extend_from_within(..);
        }
        self.sessions.insert((asked.broker, session_id), session);
        let waits = responses.is_empty();
        let throttle_time_ms = self.throttles.remove(&asked.broker).unwrap_or(0);
        let response = asked.respond(&FetchResponse {
            session_id,
            throttle_time_ms,
            responses,
            ..Default::default()
        });
        if waits { Reply::After(ms(500), Box::new(response)) } else { response }
    }

    fn list_offsets(&self, asked: &PeerRequest, cluster: &FakeCluster) -> Reply {
        let request: ListOffsetsRequest = asked.decode();
        let topics = request.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|wanted| {
                let partition = wanted.partition_index;
                let epoch = wanted.current_leader_epoch;
                let log = self.led_by(asked.broker, &topic.name, partition, epoch, cluster);
                let offset = log.map(|log| match wanted.timestamp {
                    LATEST_TIMESTAMP => log.end(),
                    ..0 => log.start,
                    millis => {
                        (log.start..log.end()).find(|offset| offset * 1_000 >= millis).unwrap_or(-1)
                    }
                });
                ListOffsetsPartitionResponse {
                    partition_index: partition,
                    error_code: offset.err().unwrap_or_default(),
                    offset: offset.unwrap_or(-1),
                    timestamp: offset.unwrap_or(0) * 1_000,
                    leader_epoch: if wanted.timestamp < 0 { -1 } else { epoch },
                }
            });
            ListOffsetsTopicResponse { partitions: partitions.collect(), name: topic.name.clone() }
        });
        asked.respond(&ListOffsetsResponse { topics: topics.collect(), ..Default::default() })
    }

    fn epoch_ends(&self, asked: &PeerRequest, cluster: &FakeCluster) -> Reply {
        let request: OffsetForLeaderEpochRequest = asked.decode();
        let topics = request.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|wanted| {
                let epoch = wanted.current_leader_epoch;
                let log = self.led_by(asked.broker, &topic.topic, wanted.partition, epoch, cluster);
                let end = log.map(|log| {
                    let later = log.epochs.iter().position(|epoch| *epoch > wanted.leader_epoch);
                    log.start
                        + i64::try_from(later.unwrap_or(log.epochs.len())).expect("few records")
                });
                EpochEndOffset {
                    partition: wanted.partition,
                    error_code: end.err().unwrap_or_default(),
                    leader_epoch: if end.is_ok() { wanted.leader_epoch } else { -1 },
                    end_offset: end.unwrap_or(-1),
                }
            });
            OffsetForLeaderTopicResult {
                partitions: partitions.collect(),
                topic: topic.topic.clone(),
            }
        });
        asked.respond(&OffsetForLeaderEpochResponse {
            topics: topics.collect(),
            ..Default::default()
        })
    }
}

/// A consumer and its brokers.
struct Consumer {
    harness: Harness<ConsumerEngine>,
    handle: ConsumerHandle,
    logs: Arc<Mutex<Logs>>,
    /// The offsets that were read from each partition, in order.
    read: BTreeMap<i32, Vec<i64>>,
    errors: Vec<Error>,
}

impl Consumer {
    /// Creates a consumer of topic `t`, whose partitions have these leaders and no records.
    fn new(leaders: &[i32], set: &[(&str, &str)]) -> Self {
        let mut peer = Peer::new(3);
        peer.cluster.create("t", leaders);
        let logs = Arc::new(Mutex::new(Logs::default()));
        for partition in 0..leaders.len() {
            let partition = i32::try_from(partition).expect("few partitions");
            logs.lock()
                .expect("no panic")
                .logs
                .insert(("t".to_owned(), partition), FakeLog::default());
        }
        let script = |respond: fn(&mut Logs, &PeerRequest, &FakeCluster) -> Reply| {
            let logs = Arc::clone(&logs);
            move |asked: &PeerRequest, cluster: &mut FakeCluster| {
                respond(&mut logs.lock().expect("no panic"), asked, cluster)
            }
        };
        peer.script(ApiKey::Fetch, script(Logs::fetch));
        peer.script(
            ApiKey::ListOffsets,
            script(|logs, asked, cluster| logs.list_offsets(asked, cluster)),
        );
        let epochs = script(|logs, asked, cluster| logs.epoch_ends(asked, cluster));
        peer.script(ApiKey::OffsetForLeaderEpoch, epochs);
        let mut config = ConsumerConfig { client: config(3), ..Default::default() };
        set.iter().for_each(|(key, value)| config.set(key, value).expect("a valid setting"));
        let (engine, handle) = ConsumerEngine::new(&config, WallClock::starting_at(0), 7, START);
        let harness = Harness::new(engine, peer);
        Self { harness, handle, logs, read: BTreeMap::new(), errors: Vec::new() }
    }

    fn logs(&self) -> MutexGuard<'_, Logs> {
        self.logs.lock().expect("no panic")
    }

    fn cluster(&mut self) -> &mut FakeCluster {
        &mut self.harness.peer.cluster
    }

    /// Appends records in the leader's epoch.
    fn append(&mut self, partition: i32, count: usize) {
        let epoch =
            self.cluster().partition("t", usize::try_from(partition).expect("a partition")).epoch;
        let mut logs = self.logs();
        let log = logs.logs.get_mut(&("t".to_owned(), partition)).expect("a log");
        log.epochs.extend(std::iter::repeat_n(epoch, count));
    }

    fn assign(&mut self, offsets: &[(i32, i64)]) {
        let starts =
            offsets.iter().map(|(id, offset)| (partition(*id), StartAt::Offset(*offset))).collect();
        self.handle.assign(starts);
    }

    /// A consumer that has read five records of partition 0, the only one.
    fn reading(set: &[(&str, &str)]) -> Self {
        let mut consumer = Self::new(&[1], set);
        consumer.append(0, 5);
        consumer.assign(&[(0, 0)]);
        consumer.run(secs(2));
        consumer
    }

    /// Answers the next fetch of partition 0 with an error.
    fn refuse(&self, error_code: ErrorCode) {
        self.logs().responses.push_back(PartitionData { error_code, ..Default::default() });
    }

    fn count(&self, api: ApiKey) -> usize {
        self.harness.peer.count(api)
    }

    fn poll(&self) -> Poll<Option<Result<FetchedBatches, Error>>> {
        self.handle.poll_next(&mut Context::from_waker(Waker::noop()))
    }

    /// Reads all available records. Returns false if there will be no more.
    fn drain(&mut self) -> bool {
        loop {
            match self.poll() {
                Poll::Pending => return true,
                Poll::Ready(None) => return false,
                Poll::Ready(Some(polled)) => self.note_poll(polled),
            }
        }
    }

    fn note_poll(&mut self, polled: Result<FetchedBatches, Error>) {
        match polled {
            Err(failed) => self.errors.push(failed),
            Ok(fetched) => {
                let read = self.read.entry(fetched.partition.partition).or_default();
                let offsets = fetched.batches.iter().map(AnyRecordBatch::base_offset);
                read.extend(offsets.filter(|offset| *offset >= fetched.from));
            }
        }
    }

    #[track_caller]
    fn only_error(&self) -> &Error {
        let [error] = &self.errors[..] else { panic!("{:?}", self.errors) };
        error
    }

    /// Lets time pass, and reads the records that arrive.
    fn run(&mut self, time: Duration) {
        let end = self.harness.now + time;
        self.drain();
        self.harness.poll();
        while self.harness.step(end) {
            if self.drain() && self.handle.client().signal().take() {
                self.harness.poll();
            }
        }
        let rest = end - self.harness.now;
        self.harness.advance(rest);
        self.drain();
    }

    #[track_caller]
    fn offsets(&mut self, mut pending: PendingOffsets) -> Result<Offsets, Error> {
        let mut found = None;
        self.harness.run_until(secs(120), |_| {
            found = pending.try_take();
            found.is_some()
        });
        found.expect("just checked")
    }

    fn find(&self, start: StartAt, partitions: i32, deadline: Instant) -> PendingOffsets {
        self.handle
            .find_offsets((0..partitions).map(|id| (partition(id), start)).collect(), deadline)
    }
}

fn partition(id: i32) -> TopicPartition {
    TopicPartition::new("t", id)
}

fn all(range: std::ops::Range<i64>) -> Vec<i64> {
    range.collect()
}

/// Broker 3 is in the consumer's rack.
fn consumer_in_a_rack() -> Consumer {
    let mut consumer = Consumer::new(&[1, 2], &[("client.rack", "r")]);
    for id in 0..2 {
        consumer.cluster().partition("t", id).replicas.push(3);
    }
    consumer.logs().close_replica = Some(3);
    consumer.append(0, 5);
    consumer.assign(&[(0, 0), (1, 0)]);
    consumer.run(secs(1));
    assert_eq!(consumer.read, BTreeMap::from([(0, all(0..5))]));
    consumer
}

fn last_fetched(consumer: &Consumer) -> Vec<i32> {
    let asked = consumer.harness.peer.asked(ApiKey::Fetch);
    asked.iter().rev().take(4).map(|asked| asked.broker).collect()
}
