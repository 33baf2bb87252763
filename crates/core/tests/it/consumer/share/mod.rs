//! A share consumer with scripted brokers. Broker 3 is the coordinator.

mod acknowledging;
mod fetching;
mod membership;
mod sessions;

use std::cell::{RefCell, RefMut};
use std::collections::{BTreeMap, VecDeque};
use std::ops::{Range, RangeInclusive};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use milena_core::consumer::share::AcknowledgeType::{self, Accept, Gap, Reject, Release, Renew};
use milena_core::consumer::share::{LockedRecord, ShareConfig, ShareEngine, ShareHandle};
use milena_core::engine::Engine;
use milena_core::error::Error;
use milena_protocol::messages::find_coordinator_response::Coordinator;
use milena_protocol::messages::share_fetch_response::PartitionData;
use milena_protocol::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use milena_protocol::messages::{
    AcquiredRecords, FindCoordinatorResponse, ShareAcknowledgeRequest, ShareAcknowledgeResponse,
    ShareAcknowledgeTopicResponse, ShareFetchRequest, ShareFetchResponse, ShareFetchableTopicResponse,
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, share_acknowledge_response,
};
use milena_protocol::{ApiKey, ErrorCode, Request, Uuid};

use super::batch;
use crate::support::{Harness, Peer, PeerRequest, Reply, START, config, ms, secs};

const EXPLICIT: (&str, &str) = ("share.acknowledgement.mode", "explicit");

#[derive(Default)]
struct Script {
    topic_id: Uuid,
    assigned: Vec<i32>,
    /// Each fetch from a broker gets the next of these, at most one for each partition.
    offers: BTreeMap<i32, VecDeque<PartitionData>>,
    /// Errors for whole requests.
    refusals: VecDeque<(ApiKey, ErrorCode)>,
    /// The result of all acknowledgements of a partition.
    acknowledge_errors: BTreeMap<i32, ErrorCode>,
    /// The received acknowledgements: first offset, last offset and type.
    acknowledged: Vec<(i64, i64, AcknowledgeType)>,
}

impl Script {
    fn respond(&mut self, asked: &PeerRequest) -> Reply {
        let is_refused = self.refusals.front().is_some_and(|(api, _)| *api == asked.api);
        let error_code =
            is_refused.then(|| self.refusals.pop_front()).flatten().map_or(ErrorCode::NONE, |(_, code)| code);
        let (topic_id, acquisition_lock_timeout_ms) = (self.topic_id, 30_000);
        match asked.api {
            ApiKey::FindCoordinator => {
                let coordinator = Coordinator {
                    key: "g".to_owned(),
                    node_id: 3,
                    host: "b3".to_owned(),
                    port: 9092,
                    ..Default::default()
                };
                asked.respond(&FindCoordinatorResponse {
                    coordinators: vec![coordinator],
                    ..Default::default()
                })
            }
            ApiKey::ShareGroupHeartbeat => asked.respond(&ShareGroupHeartbeatResponse {
                error_code,
                member_epoch: 1,
                heartbeat_interval_ms: 1_000,
                assignment: Some(Assignment {
                    topic_partitions: vec![TopicPartitions { topic_id, partitions: self.assigned.clone() }],
                }),
                ..Default::default()
            }),
            ApiKey::ShareAcknowledge => {
                let topics = asked.decode::<ShareAcknowledgeRequest>().topics;
                let partitions = topics.into_iter().flat_map(|topic| topic.partitions).map(|one| {
                    let batches = one
                        .acknowledgement_batches
                        .iter()
                        .map(|b| (b.first_offset, b.last_offset, b.acknowledge_types[0]));
                    let error_code = self.acknowledge(one.partition_index, batches);
                    share_acknowledge_response::PartitionData {
                        partition_index: one.partition_index,
                        error_code,
                        ..Default::default()
                    }
                });
                let responses =
                    vec![ShareAcknowledgeTopicResponse { topic_id, partitions: partitions.collect() }];
                asked.respond(&ShareAcknowledgeResponse {
                    error_code,
                    acquisition_lock_timeout_ms,
                    responses,
                    ..Default::default()
                })
            }
            _ => {
                let request: ShareFetchRequest = asked.decode();
                let (offers, mut partitions) =
                    (self.offers.entry(asked.broker).or_default(), BTreeMap::<i32, PartitionData>::new());
                while let Some(offer) = offers
                    .pop_front_if(|offer| !is_refused && !partitions.contains_key(&offer.partition_index))
                {
                    partitions.insert(offer.partition_index, offer);
                }
                let wait = if partitions.is_empty() { request.max_wait_ms.unsigned_abs() } else { 0 };
                for one in request.topics.into_iter().flat_map(|topic| topic.partitions) {
                    let batches = one
                        .acknowledgement_batches
                        .iter()
                        .map(|b| (b.first_offset, b.last_offset, b.acknowledge_types[0]));
                    let data = partitions.entry(one.partition_index).or_default();
                    (data.partition_index, data.acknowledge_error_code) =
                        (one.partition_index, self.acknowledge(one.partition_index, batches));
                }
                let responses = vec![ShareFetchableTopicResponse {
                    topic_id,
                    partitions: partitions.into_values().collect(),
                }];
                let response = ShareFetchResponse {
                    error_code,
                    acquisition_lock_timeout_ms,
                    responses,
                    ..Default::default()
                };
                Reply::After(ms(wait.into()), Box::new(asked.respond(&response)))
            }
        }
    }

    fn acknowledge(&mut self, partition: i32, batches: impl Iterator<Item = (i64, i64, i8)>) -> ErrorCode {
        self.acknowledged.extend(
            batches.map(|(first, last, kind)| {
                (first, last, [Gap, Accept, Release, Reject, Renew][kind as usize])
            }),
        );
        self.acknowledge_errors.get(&partition).copied().unwrap_or(ErrorCode::NONE)
    }
}

/// Locked records, each in a batch of its own.
fn locked(partition_index: i32, offsets: Range<i64>) -> PartitionData {
    PartitionData {
        partition_index,
        acquired_records: vec![AcquiredRecords {
            first_offset: offsets.start,
            last_offset: offsets.end - 1,
            delivery_count: 1,
        }],
        records: offsets.flat_map(|offset| batch(offset, 0)).collect(),
        ..Default::default()
    }
}

fn offsets(records: &[LockedRecord]) -> Vec<i64> {
    records.iter().map(|locked| locked.record.offset).collect()
}

/// The result of a commit for one partition. The code is None if there was no response.
type Committed = Result<(), (Option<ErrorCode>, Vec<RangeInclusive<i64>>)>;

struct Worker {
    harness: Harness<ShareEngine>,
    handle: ShareHandle,
    script: Rc<RefCell<Script>>,
}

impl Worker {
    /// Subscribes to topic `t`, whose partitions have these leaders.
    fn new(leaders: &[i32], set: &[(&str, &str)]) -> Self {
        let mut peer = Peer::new(3);
        let topic_id = peer.cluster.create("t", leaders).id;
        let script = Rc::new(RefCell::new(Script {
            topic_id,
            assigned: (0..).take(leaders.len()).collect(),
            ..Default::default()
        }));
        for api in [
            ApiKey::FindCoordinator,
            ApiKey::ShareGroupHeartbeat,
            ApiKey::ShareFetch,
            ApiKey::ShareAcknowledge,
        ] {
            let script = Rc::clone(&script);
            peer.script(api, move |asked, _| script.borrow_mut().respond(asked));
        }
        let mut settings = ShareConfig { group_id: "g".to_owned(), ..Default::default() };
        settings.consumer.client = config(3);
        set.iter().for_each(|(key, value)| settings.set(key, value).expect("a valid setting"));
        let (engine, handle) = ShareEngine::new(&settings, 7, START);
        handle.subscribe(["t".into()].into());
        Self { harness: Harness::new(engine, peer), handle, script }
    }

    /// A worker that has polled the first records of its only partition.
    fn holding(count: i64, set: &[(&str, &str)]) -> (Self, Vec<LockedRecord>) {
        let mut worker = Self::new(&[1], set);
        let records = worker.receive(1, locked(0, 0..count));
        (worker, records)
    }

    /// A worker with one detached record of each of the brokers 1 and 2.
    fn holding_of_two_brokers() -> (Self, [LockedRecord; 2]) {
        let mut worker = Self::new(&[1, 2], &[]);
        let records = [(1, 0..1), (2, 10..11)].map(|(broker, offsets)| {
            let record = worker.receive(broker, locked(broker - 1, offsets)).remove(0);
            assert!(worker.handle.detach(&record));
            record
        });
        worker.harness.advance(secs(1));
        (worker, records)
    }

    fn script(&self) -> RefMut<'_, Script> {
        self.script.borrow_mut()
    }

    fn offer(&self, broker: i32, data: PartitionData) {
        self.script().offers.entry(broker).or_default().push_back(data);
    }

    fn receive(&mut self, broker: i32, data: PartitionData) -> Vec<LockedRecord> {
        self.offer(broker, data);
        self.poll().expect("records")
    }

    /// Polls for at most three seconds.
    fn poll(&mut self) -> Result<Vec<LockedRecord>, Error> {
        let deadline = self.harness.now + secs(3);
        self.handle.begin_poll(self.harness.now)?;
        let outcome = loop {
            let polled = self.handle.poll_records(&mut Context::from_waker(Waker::noop()), self.harness.now);
            self.harness.poll();
            match polled {
                Poll::Ready(outcome) => break outcome.expect("not closed"),
                Poll::Pending if self.harness.step(deadline) => {}
                Poll::Pending => break Ok(Vec::new()),
            }
        };
        self.handle.end_poll(self.harness.now);
        outcome
    }

    #[track_caller]
    fn poll_nothing(&mut self) {
        assert!(self.poll().expect("no error").is_empty());
    }

    #[track_caller]
    fn commit(&mut self, limit: Duration) -> Vec<Committed> {
        self.handle.begin_commit();
        let mut polled = Poll::Pending;
        self.harness.run_until(limit, |_| {
            polled = self.handle.poll_commit(&mut Context::from_waker(Waker::noop()));
            polled.is_ready()
        });
        let Poll::Ready(results) = polled else { unreachable!() };
        results
            .into_values()
            .map(|result| result.map_err(|failed| (failed.error.code(), failed.offsets)))
            .collect()
    }

    fn close(&mut self, timeout: Duration) {
        self.handle.close(self.harness.now + timeout);
        self.harness.run_until(timeout, |harness| harness.engine.is_closed());
        // A driver drops its closed engine, which ends the application's waits.
        let mut idle = ShareConfig::default();
        idle.consumer.client = config(3);
        self.harness.engine = ShareEngine::new(&idle, 0, self.harness.now).0;
    }

    fn sent<R: Request>(&self) -> Vec<R> {
        self.harness.peer.asked(R::API_KEY).iter().map(PeerRequest::decode).collect()
    }

    /// The epochs in the heartbeats, without repetitions.
    fn member_epochs(&self) -> Vec<i32> {
        let mut epochs: Vec<_> =
            self.sent::<ShareGroupHeartbeatRequest>().iter().map(|sent| sent.member_epoch).collect();
        epochs.dedup();
        epochs
    }
}
