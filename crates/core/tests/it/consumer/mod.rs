//! Tests the consumer's managers against fake brokers that hold logs and fetch sessions.

mod fetching;
mod links;
mod metrics;
mod positions;
mod resets;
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
                    data.preferred_read_replica = close_replica.unwrap_or(-1)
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

#[test]
fn consumer_24_idle_partitions_are_named_once() {
    let mut consumer = Consumer::new(&[1; 50], &[]);
    consumer.append(3, 25);
    consumer.assign(&(0..50).map(|id| (id, 0)).collect::<Vec<_>>());
    consumer.run(secs(5));
    assert_eq!(consumer.read, BTreeMap::from([(3, all(0..25))]));
    let named = std::mem::take(&mut consumer.logs().named);
    assert_eq!(named[..4], [(50, 0), (1, 0), (1, 0), (1, 0)], "all, then the one that had records");
    assert!(named.len() < 16 && named[4..].iter().all(|named| *named == (0, 0)), "{named:?}");
}

#[test]
fn consumer_24_lost_session_repeats_nothing() {
    let mut consumer = Consumer::new(&[1, 1], &[]);
    consumer.append(0, 5);
    consumer.assign(&[(0, 0), (1, 0)]);
    consumer.run(secs(1));
    consumer.logs().sessions.clear();
    consumer.append(0, 5);
    consumer.run(secs(1));
    consumer.harness.disconnect(1, "reset");
    consumer.append(1, 5);
    consumer.run(secs(2));
    assert_eq!(consumer.read, BTreeMap::from([(0, all(0..10)), (1, all(0..5))]));
}

#[test]
fn partition_that_comes_twice_in_an_answer_is_read_once() {
    let mut consumer = Consumer::new(&[1], &[]);
    consumer.logs().repeats_partitions = true;
    consumer.append(0, 25);
    consumer.assign(&[(0, 0)]);
    consumer.run(secs(1));
    assert_eq!(consumer.read, BTreeMap::from([(0, all(0..25))]));
}

#[test]
fn consumer_26_moved_leader_is_followed_from_the_same_position() {
    let mut consumer = Consumer::new(&[1, 2], &[]);
    consumer.append(0, 7);
    consumer.assign(&[(0, 0), (1, 0)]);
    consumer.run(secs(1));
    consumer.cluster().move_leader("t", 0, 3);
    consumer.append(0, 7);
    consumer.run(secs(2));
    assert_eq!(consumer.read, BTreeMap::from([(0, all(0..14))]));
    assert!(consumer.errors.is_empty());
}

/// The request to the dead broker would time out only after 30 s.
#[test]
fn consumer_33_new_leader_replaces_a_silent_broker() {
    let mut consumer = Consumer::new(&[1, 2], &[]);
    consumer.assign(&[(0, 0), (1, 0)]);
    consumer.run(secs(3));
    consumer.harness.peer.broker(1).silent = true;
    consumer.run(secs(1));
    consumer.cluster().move_leader("t", 0, 3);
    consumer.append(0, 7);
    consumer.append(1, 7);
    consumer.run(secs(5));
    assert_eq!(consumer.read, BTreeMap::from([(0, all(0..7)), (1, all(0..7))]));
}

/// One partition is busy, the other idle. The client prefetches a quarter of fetch.max.bytes.
#[test]
fn consumer_21_slow_application_stops_the_fetching() {
    let fetch =
        10 * (batch(0, 0).len() + size_of::<AnyRecordBatch>()) + size_of::<FetchedBatches>();
    let limit = (4 * 8 * fetch).to_string();
    let mut consumer = Consumer::new(&[1, 1], &[("fetch.max.bytes", &limit)]);
    consumer.append(0, 1_000);
    consumer.assign(&[(0, 0), (1, 0)]);
    consumer.harness.advance(secs(5));
    assert_eq!(consumer.logs().named.len(), 8, "each brings 10 records");
    let begun = consumer.harness.now;
    while consumer.read.get(&0).is_none_or(|read| read.len() < 1_000) {
        consumer.run(ms(1));
    }
    assert!(consumer.harness.now - begun < ms(400), "no fetch waits for the idle partition");
    assert_eq!(consumer.read, BTreeMap::from([(0, all(0..1_000))]));
}

#[test]
fn consumer_13_position_out_of_range_is_an_error() {
    let mut consumer = Consumer::new(&[1, 1], &[]);
    consumer.append(1, 3);
    consumer.assign(&[(0, 7), (1, 0)]);
    consumer.run(secs(1));
    assert_eq!(
        consumer.only_error().to_string(),
        "offset 7 of t-0 is not in the log; the log starts at 0 and ends at 0"
    );
    assert_eq!(consumer.read, BTreeMap::from([(1, all(0..3))]), "others are read");
    assert_eq!(consumer.handle.position(&partition(0)), Some(7));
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

#[test]
fn consumer_29_named_replica_is_read_until_metadata_max_age() {
    let mut consumer = consumer_in_a_rack();
    consumer.run(secs(30));
    assert_eq!(last_fetched(&consumer), [3; 4]);
    let asked_leaders = |consumer: &Consumer| {
        let asked = consumer.harness.peer.asked(ApiKey::Fetch);
        asked.iter().filter(|asked| asked.broker != 3).count()
    };
    assert_eq!(asked_leaders(&consumer), 2);
    consumer.run(secs(300));
    assert_eq!(asked_leaders(&consumer), 4, "each leader is asked once more");
}

#[test]
fn consumer_29_replica_has_time_for_its_response() {
    let mut consumer = Consumer::new(&[1], &[("client.rack", "r"), ("metadata.max.age.ms", "200")]);
    consumer.cluster().partition("t", 0).replicas.push(3);
    consumer.logs().close_replica = Some(3);
    consumer.assign(&[(0, 0)]);
    consumer.run(secs(5));
    let asked = consumer.harness.peer.asked(ApiKey::Fetch);
    assert_eq!(
        asked.iter().filter(|asked| asked.broker == 1).count(),
        1,
        "the leader is asked once"
    );
}

/// If fetches contained the rack, the leaders would name the silent replica again.
#[test]
fn consumer_36_silent_read_replica_is_left_for_the_leader() {
    let mut consumer = consumer_in_a_rack();
    consumer.harness.peer.broker(3).silent = true;
    consumer.append(0, 5);
    consumer.append(1, 5);
    consumer.run(secs(3));
    assert_eq!(consumer.read, BTreeMap::from([(0, all(0..10)), (1, all(0..5))]));
    assert!(last_fetched(&consumer).iter().all(|broker| *broker != 3));
    assert!(consumer.errors.is_empty());
}

/// The consumer's metadata or the leader's may be outdated.
#[test]
fn replica_that_the_metadata_lacks_is_not_read() {
    let mut consumer = Consumer::new(&[1], &[("client.rack", "r")]);
    consumer.logs().close_replica = Some(3);
    consumer.append(0, 5);
    consumer.assign(&[(0, 0)]);
    consumer.run(secs(1));
    assert_eq!(consumer.read, BTreeMap::from([(0, all(0..5))]));
    assert!(consumer.harness.peer.count(ApiKey::Fetch) < 6);
}

/// In the second case, one broker does not respond. This must delay the close only briefly.
#[test]
fn consumer_71_close_ends_the_fetch_sessions() {
    for (silent, left) in [(None, 0), (Some(2), 1)] {
        let mut consumer = Consumer::new(&[1, 2], &[]);
        consumer.assign(&[(0, 0), (1, 0)]);
        consumer.run(secs(2));
        assert_eq!(consumer.logs().sessions.len(), 2);
        if let Some(id) = silent {
            consumer.harness.peer.broker(id).silent = true;
        }
        let closed_at = consumer.harness.now;
        consumer.handle.close(closed_at);
        consumer.harness.poll();
        consumer.harness.run_until(secs(5), |harness| harness.engine.is_closed());
        assert_eq!(consumer.logs().sessions.len(), left);
        let waited = consumer.harness.now - closed_at;
        assert!(waited <= if silent.is_none() { ms(100) } else { secs(1) }, "{waited:?}");
    }
}

/// Brokers that restart may lack topics for a while, and may be silent at the end of the timeout.
#[test]
fn topic_that_is_missing_for_the_timeout_ends_with_an_error() {
    let timeout = [("milena.missing.topic.timeout.ms", "10000")];
    for (set, expected) in [(&timeout[..], 2), (&[], 0)] {
        let mut consumer = Consumer::new(&[1, 2], set);
        consumer.assign(&[(0, 0), (1, 0)]);
        consumer.run(secs(1));
        let topic = consumer.cluster().topics.remove("t").expect("a topic");
        consumer.run(secs(8));
        consumer.cluster().topics.insert("t".to_owned(), topic.clone());
        consumer.run(secs(20));
        consumer.append(0, 3);
        consumer.run(secs(1));
        assert!(consumer.errors.is_empty(), "it is back in time: {:?}", consumer.errors);
        assert_eq!(consumer.read, BTreeMap::from([(0, all(0..3))]));
        consumer.cluster().topics.remove("t");
        consumer.run(secs(9));
        assert!(consumer.errors.is_empty(), "too early: {:?}", consumer.errors);
        consumer.run(secs(5));
        let deleted = |error: &Error| error.to_string().contains("no longer exists");
        assert_eq!(consumer.errors.iter().filter(|error| deleted(error)).count(), expected);
    }
}

/// An application that seeks after each error must not spin.
#[test]
fn seek_in_a_missing_topic_fails_only_after_a_new_metadata_response() {
    let mut consumer = Consumer::new(&[1], &[("milena.missing.topic.timeout.ms", "0")]);
    consumer.cluster().topics.remove("t");
    consumer.assign(&[(0, 0)]);
    consumer.run(secs(3));
    for errors in 1..4 {
        assert_eq!(consumer.errors.len(), errors);
        consumer.handle.seek(&partition(0), StartAt::Beginning);
        (0..10).for_each(|_| consumer.run(Duration::ZERO));
        assert_eq!(consumer.errors.len(), errors, "the old response has caused another error");
        consumer.run(secs(3));
    }
}

/// The new topic has more records than the old one had, so that the old position is in its log.
#[test]
fn consumer_20_topic_created_again_is_read_by_the_policy() {
    for (policy, expected) in
        [("earliest", all(0..12)), ("latest", all(9..12)), ("none", Vec::new())]
    {
        for time_between in [secs(0), secs(5)] {
            let mut consumer = Consumer::new(&[1, 2], &[("auto.offset.reset", policy)]);
            consumer.append(0, 5);
            consumer.assign(&[(0, 0), (1, 0)]);
            consumer.run(secs(1));
            assert_eq!(std::mem::take(&mut consumer.read), BTreeMap::from([(0, all(0..5))]));
            consumer.cluster().topics.remove("t");
            consumer.run(time_between);
            consumer.cluster().create("t", &[2, 1]);
            consumer
                .logs()
                .logs
                .insert(("t".to_owned(), 0), FakeLog { start: 0, epochs: vec![0; 9] });
            consumer.run(secs(5));
            consumer.append(0, 3);
            consumer.run(secs(1));
            assert_eq!(
                consumer.read.remove(&0).unwrap_or_default(),
                expected,
                "{policy} {time_between:?}"
            );
            let recreated = |error: &Error| error.to_string().contains("was deleted and recreated");
            let errors = consumer.errors.iter().filter(|error| recreated(error)).count();
            assert_eq!(errors, if policy == "none" { 2 } else { 0 }, "{:?}", consumer.errors);
        }
    }
}

/// The old log starts at 6, and its leader's response is slow.
#[test]
fn consumer_20_offset_of_the_deleted_log_is_not_used() {
    for is_seek in [false, true] {
        let set = [
            ("auto.offset.reset", "earliest"),
            ("metadata.max.age.ms", "500"),
            ("milena.unresponsive.timeout.min.ms", "0"),
        ];
        let mut consumer = Consumer::new(&[1], &set);
        consumer.logs().logs.insert(("t".to_owned(), 0), FakeLog { start: 6, epochs: vec![0; 6] });
        let logs = Arc::clone(&consumer.logs);
        let mut delay = secs(8);
        consumer.harness.peer.script(ApiKey::ListOffsets, move |asked, cluster| {
            let response = logs.lock().expect("no panic").list_offsets(asked, cluster);
            Reply::After(std::mem::take(&mut delay), Box::new(response))
        });
        consumer.assign(&[(0, 0)]);
        if is_seek {
            consumer.handle.seek(&partition(0), StartAt::Beginning);
        }
        consumer.run(ms(300));
        consumer.cluster().topics.remove("t");
        consumer.cluster().create("t", &[1]);
        consumer.logs().logs.insert(("t".to_owned(), 0), FakeLog { start: 0, epochs: vec![0; 9] });
        consumer.run(secs(15));
        assert_eq!(consumer.read[&0], all(0..9), "{is_seek}");
    }
}

/// One response lacks the topic, then no response comes for a long time. This does not prove that
/// the topic is still missing.
#[test]
fn silence_of_the_brokers_does_not_make_a_topic_missing() {
    let mut consumer = Consumer::new(&[1], &[("milena.missing.topic.timeout.ms", "3000")]);
    consumer.assign(&[(0, 0)]);
    consumer.run(secs(1));
    let topic = consumer.cluster().topics.remove("t").expect("a topic");
    consumer.run(secs(1));
    (1..=3).for_each(|id| consumer.harness.peer.broker(id).silent = true);
    consumer.run(secs(20));
    consumer.cluster().topics.insert("t".to_owned(), topic);
    (1..=3).for_each(|id| consumer.harness.peer.broker(id).silent = false);
    consumer.append(0, 3);
    consumer.run(secs(60));
    assert!(consumer.errors.is_empty(), "{:?}", consumer.errors);
    assert_eq!(consumer.read, BTreeMap::from([(0, all(0..3))]));
}

#[test]
fn consumer_12_position_out_of_range_is_reset_by_the_policy() {
    for (policy, expected) in [("earliest", all(2..9)), ("latest", all(6..9))] {
        let mut consumer = Consumer::new(&[1], &[("auto.offset.reset", policy)]);
        consumer.logs().logs.insert(("t".to_owned(), 0), FakeLog { start: 2, epochs: vec![0; 4] });
        consumer.assign(&[(0, 77)]);
        consumer.run(secs(1));
        consumer.append(0, 3);
        consumer.run(secs(1));
        assert_eq!(consumer.read, BTreeMap::from([(0, expected)]), "{policy}");
        assert_eq!(consumer.harness.peer.count(ApiKey::ListOffsets), 1, "once");
    }
}

/// The new leader lacks the last records, and has others in their place.
#[test]
fn consumer_16_truncated_position_moves_back_to_the_common_log() {
    for (policy, expected) in
        [("earliest", Some([all(0..10), all(6..11)].concat())), ("none", None)]
    {
        let mut consumer = Consumer::new(&[1], &[("auto.offset.reset", policy)]);
        consumer.append(0, 10);
        consumer.assign(&[(0, 0)]);
        consumer.run(secs(1));
        consumer.cluster().move_leader("t", 0, 2);
        consumer.logs().logs.insert(("t".to_owned(), 0), FakeLog { start: 0, epochs: vec![0; 6] });
        consumer.append(0, 5);
        consumer.run(secs(2));
        assert_eq!(consumer.harness.peer.count(ApiKey::OffsetForLeaderEpoch), 1);
        match expected {
            Some(expected) => assert_eq!(consumer.read[&0], expected),
            None => {
                let error = &consumer.errors[0];
                assert!(
                    error.to_string().contains("truncated to offset 6, below the position 10"),
                    "{error}"
                );
            }
        }
    }
}

/// The first leader is cut off: it does not know that it was replaced, and it is the only one that
/// answers for a while. In the end the cluster keeps the older state permanently.
#[test]
fn consumer_26_leader_with_an_older_epoch_is_ignored_for_a_time() {
    let mut consumer = Consumer::new(&[1], &[("auto.offset.reset", "earliest")]);
    consumer.append(0, 7);
    consumer.assign(&[(0, 0)]);
    consumer.run(secs(1));
    consumer.cluster().move_leader("t", 0, 2);
    consumer.append(0, 7);
    consumer.run(secs(2));
    let newer = (consumer.cluster().topic("t").clone(), consumer.logs().logs.clone());
    let go_back = |consumer: &mut Consumer| {
        let partition = consumer.cluster().partition("t", 0);
        partition.leader = 1;
        partition.epoch = 0;
        consumer.logs().logs.insert(("t".to_owned(), 0), FakeLog { start: 0, epochs: vec![0; 7] });
    };
    go_back(&mut consumer);
    consumer.run(secs(20));
    consumer.assign(&[(0, 14)]);
    consumer.run(secs(40));
    assert_eq!(consumer.read[&0], all(0..14));
    *consumer.cluster().topic("t") = newer.0;
    consumer.logs().logs = newer.1;
    consumer.append(0, 3);
    consumer.run(secs(5));
    assert_eq!(consumer.read[&0], all(0..17));
    go_back(&mut consumer);
    consumer.run(secs(120));
    assert_eq!(consumer.read[&0], [all(0..17), all(0..7)].concat());
}

/// Each of these would fail again in the same way, however often it is sent.
#[test]
fn permanent_failure_of_a_fetch_reaches_its_partitions() {
    let refuse = |request: &PeerRequest, _: &mut FakeCluster| {
        request.respond(&FetchResponse {
            error_code: ErrorCode::INVALID_REQUEST,
            ..Default::default()
        })
    };
    let mut refused = Consumer::new(&[1, 2], &[]);
    refused.harness.peer.script(ApiKey::Fetch, refuse);
    let mut unsupported = Consumer::new(&[1, 2], &[]);
    for id in 1..=2 {
        unsupported.harness.peer.broker(id).max_versions.insert(ApiKey::Fetch as i16, 3);
    }
    for (mut consumer, reason, ends) in
        [(refused, "INVALID_REQUEST", false), (unsupported, "does not support", true)]
    {
        consumer.assign(&[(0, 0), (1, 0)]);
        consumer.run(secs(1));
        assert_eq!(consumer.errors.len(), 2);
        assert!(
            consumer.errors.iter().all(|error| error.to_string().contains(reason)),
            "{:?}",
            consumer.errors
        );
        assert_eq!(
            matches!(consumer.poll(), Poll::Ready(None)),
            ends,
            "a refusal is retried (consumer_91)"
        );
    }
}

#[test]
fn retriable_fetch_failure_is_retried_with_backoff() {
    let mut consumer = Consumer::new(&[1], &[]);
    consumer.harness.peer.script(ApiKey::Fetch, |request, _| {
        request.respond(&FetchResponse {
            error_code: ErrorCode::REQUEST_TIMED_OUT,
            ..Default::default()
        })
    });
    consumer.assign(&[(0, 0)]);
    consumer.run(secs(10));
    crate::support::assert_gaps(
        &consumer.harness.peer.gaps(ApiKey::Fetch),
        &[100, 200, 400, 800, 1000, 1000],
    );
    assert!(consumer.errors.is_empty());
}

#[test]
fn consumer_14_offsets_are_asked_of_each_leader_once() {
    let mut consumer = Consumer::new(&[1, 2, 1, 2, 1], &[]);
    (0..5).for_each(|id| consumer.append(id, usize::try_from(id).expect("positive")));
    let deadline = consumer.harness.now + secs(30);
    let pending = consumer.find(StartAt::End, 5, deadline);
    let found = consumer.offsets(pending).expect("offsets");
    assert_eq!(
        found.into_values().map(|found| found.offset).collect::<Vec<_>>(),
        (0..5).collect::<Vec<_>>()
    );
    assert_eq!(consumer.harness.peer.count(ApiKey::ListOffsets), 2);
    // One of a broker's three partitions has a new leader. Only its offset is requested again.
    consumer.cluster().move_leader("t", 4, 3);
    let pending = consumer.find(StartAt::Beginning, 5, deadline);
    assert_eq!(consumer.offsets(pending).expect("offsets").len(), 5);
    let asked = consumer.harness.peer.asked(ApiKey::ListOffsets);
    assert_eq!(asked.iter().map(|asked| asked.broker).collect::<Vec<_>>(), [1, 2, 1, 2, 3]);
    let last: ListOffsetsRequest = asked[4].decode();
    assert_eq!(last.topics[0].partitions.len(), 1);
}

#[test]
fn partitions_are_read_from_their_starts() {
    let mut consumer = Consumer::new(&[1, 1, 2, 2], &[]);
    (0..4).for_each(|id| consumer.append(id, 10));
    let starts = [StartAt::Beginning, StartAt::End, StartAt::Tail(3), StartAt::Tail(99)];
    consumer.handle.assign((0..).map(partition).zip(starts).collect());
    assert_eq!(consumer.handle.position(&partition(0)), None, "its leader was not asked yet");
    consumer.run(secs(1));
    consumer.append(1, 2);
    consumer.run(secs(1));
    let read: Vec<_> = consumer.read.values().cloned().collect();
    assert_eq!(read, [all(0..10), all(10..12), all(7..10), all(0..10)]);
    assert_eq!([0, 1].map(|id| consumer.handle.position(&partition(id))), [Some(10), Some(12)]);
    assert_eq!(consumer.handle.lag(&partition(1)), Some(0));
}

#[test]
fn consumer_06_seek_and_pause_concern_one_partition() {
    let mut consumer = Consumer::new(&[1, 1], &[]);
    consumer.assign(&[(0, 0), (1, 0)]);
    consumer.append(0, 5);
    consumer.run(secs(1));
    assert!(consumer.handle.seek(&partition(0), StartAt::Offset(3)));
    assert!(consumer.handle.pause(&partition(1)));
    (0..2).for_each(|id| consumer.append(id, 2));
    consumer.run(secs(1));
    assert_eq!(consumer.read[&0], [all(0..5), all(3..7)].concat());
    assert_eq!(consumer.read.get(&1), None, "paused");
    assert!(consumer.handle.resume(&partition(1)));
    consumer.run(secs(1));
    assert_eq!(consumer.read[&1], all(0..2));
    assert!(!consumer.handle.seek(&partition(7), StartAt::End), "not assigned");
}

#[test]
fn consumer_13_seek_after_an_error_continues_the_partition() {
    let mut consumer = Consumer::new(&[1, 1], &[]);
    consumer.append(0, 5);
    consumer.assign(&[(0, 77), (1, 0)]);
    consumer.run(secs(1));
    assert_eq!(
        consumer.only_error().to_string(),
        "offset 77 of t-0 is not in the log; the log starts at 0 and ends at 5"
    );
    assert!(consumer.handle.seek(&partition(0), StartAt::Beginning));
    consumer.run(secs(1));
    assert_eq!(consumer.read[&0], all(0..5));
}

#[test]
fn consumer_18_offset_timeout_names_the_partition_and_cause() {
    let mut consumer = Consumer::new(&[1, 2], &[]);
    consumer.cluster().partition("t", 1).leader = -1;
    let deadline = consumer.harness.now + secs(5);
    let pending = consumer.find(StartAt::End, 2, deadline);
    let error = consumer.offsets(pending).expect_err("one has no leader");
    assert_eq!(error.kind(), ErrorKind::Timeout);
    assert_eq!(
        error.to_string(),
        "no answer from the leader of t-1 within 5000 ms: t-1 has no leader"
    );
    assert_eq!(consumer.harness.now, deadline);
}

#[test]
fn consumer_that_is_dropped_leaves_no_call_waiting() {
    let mut consumer = Consumer::new(&[1], &[]);
    consumer.assign(&[(0, 0)]);
    let deadline = consumer.harness.now + secs(30);
    let mut pending = consumer.find(StartAt::End, 1, deadline);
    assert!(consumer.poll().is_pending());
    let Consumer { harness, handle, .. } = consumer;
    drop(harness);
    let mut late = handle.find_offsets(BTreeMap::from([(partition(0), StartAt::End)]), deadline);
    for pending in [&mut pending, &mut late] {
        assert!(
            matches!(pending.try_take(), Some(Err(error)) if error.kind() == ErrorKind::Bug),
            "the caller closed nothing"
        );
    }
    assert!(matches!(handle.poll_next(&mut Context::from_waker(Waker::noop())), Poll::Ready(None)));
    assert!(handle.metadata().view().fatal.is_some());
}

/// Whatever happens to brokers, leaders and sessions: each record once, in order. And neither a
/// paused partition nor one with an endless backlog keeps the others from being read.
#[test]
#[ignore = "second tier: it is slow"]
fn consumer_26_random_faults_skip_or_repeat_no_record() {
    for seed in 0..25 {
        let mut chance = SmallRng::seed_from_u64(seed);
        let mut consumer = Consumer::new(&[1, 2, 3, 1], &[("fetch.max.bytes", "8000")]);
        consumer.assign(&[(0, 0), (1, 0), (2, 0), (3, 0)]);
        for _ in 0..50 {
            let id = chance.random_range(0..4_i32);
            let broker = chance.random_range(1..=3);
            match chance.random_range(0..10) {
                0 => consumer.cluster().move_leader(
                    "t",
                    usize::try_from(id).expect("positive"),
                    broker,
                ),
                1 => consumer.harness.disconnect(broker, "reset"),
                2 => consumer.logs().sessions.clear(),
                3 => consumer.harness.peer.broker(broker).silent ^= true,
                4 => _ = consumer.handle.pause(&partition(id)),
                5 => _ = consumer.handle.resume(&partition(id)),
                _ => consumer.append(id, chance.random_range(1..30)),
            }
            let time = ms(chance.random_range(0..700));
            // Sometimes the application is busy elsewhere.
            if chance.random_bool(0.3) {
                consumer.harness.advance(time)
            } else {
                consumer.run(time)
            }
        }
        (1..=3).for_each(|id| consumer.harness.peer.broker(id).silent = false);
        (0..4).for_each(|id| consumer.append(id, chance.random_range(1..60)));
        consumer.harness.advance(secs(60));
        let is_complete = |consumer: &Consumer, id| {
            consumer.read.get(&id)
                == Some(&all(0..consumer.logs().logs[&("t".to_owned(), id)].end()))
        };

        let paused = chance.random_range(0..4);
        let busy = chance.random_range(0..4);
        (0..4).for_each(|id| _ = consumer.handle.resume(&partition(id)));
        consumer.handle.pause(&partition(paused));
        let deadline = consumer.harness.now + secs(30);
        while let Some(id) =
            (0..4).find(|&id| id != paused && id != busy && !is_complete(&consumer, id))
        {
            assert!(
                consumer.harness.now < deadline,
                "seed {seed}: partition {id} is not read to its end"
            );
            consumer.append(busy, 10);
            consumer.harness.advance(ms(100));
            if let Poll::Ready(Some(polled)) = consumer.poll() {
                consumer.note_poll(polled);
            }
        }

        consumer.handle.resume(&partition(paused));
        consumer.run(secs(30));
        let Consumer { read, errors, .. } = &consumer;
        assert!(
            (0..4).all(|id| is_complete(&consumer, id)),
            "seed {seed}: {read:?}, errors {errors:?}"
        );
    }
}
