//! Scripted brokers for a share consumer. Broker 3 is the coordinator.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::rc::Rc;

use milena_core::consumer::share::AcknowledgeType::{self, Accept, Gap, Reject, Release, Renew};
use milena_protocol::messages::find_coordinator_response::Coordinator;
use milena_protocol::messages::share_fetch_response::PartitionData;
use milena_protocol::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use milena_protocol::messages::{
    AcquiredRecords, FindCoordinatorResponse, ShareAcknowledgeRequest, ShareAcknowledgeResponse,
    ShareAcknowledgeTopicResponse, ShareFetchRequest, ShareFetchResponse,
    ShareFetchableTopicResponse, ShareGroupHeartbeatResponse, share_acknowledge_response,
};
use milena_protocol::{ApiKey, ErrorCode, Uuid};

use super::{Peer, PeerRequest, Reply, batch, ms};

#[derive(Default)]
pub struct Script {
    pub topic_id: Uuid,
    pub assigned: Vec<i32>,
    /// Each fetch from a broker gets the next of these, at most one for each partition.
    pub offers: BTreeMap<i32, VecDeque<PartitionData>>,
    /// Errors for whole requests.
    pub refusals: VecDeque<(ApiKey, ErrorCode)>,
    /// The result of all acknowledgements of a partition.
    pub acknowledge_errors: BTreeMap<i32, ErrorCode>,
    /// The received acknowledgements: first offset, last offset and type.
    pub acknowledged: Vec<(i64, i64, AcknowledgeType)>,
}

impl Script {
    /// Creates topic `t` with these leaders, and makes the brokers respond by the returned script.
    pub fn install(peer: &mut Peer, leaders: &[i32]) -> Rc<RefCell<Self>> {
        let topic_id = peer.cluster.create("t", leaders).id;
        let script = Rc::new(RefCell::new(Self {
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
        script
    }

    fn respond(&mut self, asked: &PeerRequest) -> Reply {
        let is_refused = self.refusals.front().is_some_and(|(api, _)| *api == asked.api);
        let error_code = is_refused
            .then(|| self.refusals.pop_front())
            .flatten()
            .map_or(ErrorCode::NONE, |(_, code)| code);
        let topic_id = self.topic_id;
        let acquisition_lock_timeout_ms = 30_000;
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
                    topic_partitions: vec![TopicPartitions {
                        topic_id,
                        partitions: self.assigned.clone(),
                    }],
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
                let responses = vec![ShareAcknowledgeTopicResponse {
                    topic_id,
                    partitions: partitions.collect(),
                }];
                asked.respond(&ShareAcknowledgeResponse {
                    error_code,
                    acquisition_lock_timeout_ms,
                    responses,
                    ..Default::default()
                })
            }
            _ => {
                let request: ShareFetchRequest = asked.decode();
                let offers = self.offers.entry(asked.broker).or_default();
                let mut partitions = BTreeMap::<i32, PartitionData>::new();
                while let Some(offer) = offers.pop_front_if(|offer| {
                    !is_refused && !partitions.contains_key(&offer.partition_index)
                }) {
                    partitions.insert(offer.partition_index, offer);
                }
                let wait =
                    if partitions.is_empty() { request.max_wait_ms.unsigned_abs() } else { 0 };
                for one in request.topics.into_iter().flat_map(|topic| topic.partitions) {
                    let batches = one
                        .acknowledgement_batches
                        .iter()
                        .map(|b| (b.first_offset, b.last_offset, b.acknowledge_types[0]));
                    let data = partitions.entry(one.partition_index).or_default();
                    data.partition_index = one.partition_index;
                    data.acknowledge_error_code = self.acknowledge(one.partition_index, batches);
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

    fn acknowledge(
        &mut self,
        partition: i32,
        batches: impl Iterator<Item = (i64, i64, i8)>,
    ) -> ErrorCode {
        self.acknowledged.extend(batches.map(|(first, last, kind)| {
            (first, last, [Gap, Accept, Release, Reject, Renew][kind as usize])
        }));
        self.acknowledge_errors.get(&partition).copied().unwrap_or(ErrorCode::NONE)
    }
}

/// Locked records, each in a batch of its own.
pub fn locked(partition_index: i32, offsets: Range<i64>) -> PartitionData {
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
