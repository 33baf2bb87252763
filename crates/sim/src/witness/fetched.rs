//! Observes the brokers' responses to the fetches of a consumer.
//!
//! In a fetch session (KIP-227), requests contain only changes, and responses do not repeat the requested offsets. So this module keeps
//! track of the sessions.

use std::collections::BTreeMap;
use std::time::Duration;

use milena_core::network::ConnectionId;
use milena_protocol::messages::fetch_response::PartitionData;
use milena_protocol::messages::{FetchRequest, FetchResponse};
use milena_protocol::{ErrorCode, Uuid};

use super::record_ids;
use crate::history::{History, Refused, Served, Watermark};

/// The topic id and the partition.
type Partition = (Uuid, i32);

/// The last request for a partition.
#[derive(Clone, Copy)]
struct AskedPartition {
    offset: i64,
    leader_epoch: i32,
}

/// A fetch request without a response yet.
pub(super) struct AskedFetch {
    partitions: BTreeMap<Partition, AskedPartition>,
    /// The number of responses before the request was sent.
    responses_before: u64,
}

/// The connection and time of a response.
#[derive(Clone, Copy)]
pub(super) struct Source {
    pub(super) at: Duration,
    pub(super) connection: ConnectionId,
    pub(super) broker: i32,
}

/// Observes the fetches of a consumer.
#[derive(Default)]
pub(super) struct FetchWitness {
    /// The partitions in each session of each broker.
    sessions: BTreeMap<(i32, i32), BTreeMap<Partition, AskedPartition>>,
    responses: u64,
    /// For each partition: the number of the last response, and its connection.
    last: BTreeMap<Partition, (u64, ConnectionId)>,
    /// The highest high watermark from a leader.
    max_high_watermark: BTreeMap<Partition, i64>,
}

impl FetchWitness {
    pub(super) fn note_request(&self, broker: i32, request: &FetchRequest) -> AskedFetch {
        let session = self.sessions.get(&(broker, request.session_id));
        let mut partitions = session.filter(|_| request.session_epoch > 0).cloned().unwrap_or_default();
        for topic in &request.topics {
            for data in &topic.partitions {
                let asked =
                    AskedPartition { offset: data.fetch_offset, leader_epoch: data.current_leader_epoch };
                partitions.insert((topic.topic_id, data.partition), asked);
            }
        }
        for topic in &request.forgotten_topics_data {
            for partition in &topic.partitions {
                partitions.remove(&(topic.topic_id, *partition));
            }
        }
        AskedFetch { partitions, responses_before: self.responses }
    }

    pub(super) fn note_response(
        &mut self,
        consumer: u32,
        source: Source,
        asked: AskedFetch,
        response: FetchResponse,
        history: &mut History,
    ) {
        self.responses += 1;
        for topic in response.responses {
            for data in topic.partitions {
                let partition = (topic.topic_id, data.partition_index);
                let Some(known) = asked.partitions.get(&partition) else { continue };
                // Responses in flight on two connections at the same time have no order.
                let last = self.last.insert(partition, (self.responses, source.connection));
                let is_overtaken = last.is_some_and(|(number, connection)| {
                    connection != source.connection && number > asked.responses_before
                });
                if !is_overtaken {
                    self.note_partition(consumer, source, partition, *known, &data, history);
                }
                let records = data.records.map(record_ids).unwrap_or_default().into_iter();
                history.served.extend(records.map(|(offset, record)| Served {
                    topic_id: partition.0,
                    partition: partition.1,
                    offset,
                    record,
                }));
            }
        }
        if response.error_code.is_ok() && response.session_id != 0 {
            self.sessions.insert((source.broker, response.session_id), asked.partitions);
        }
    }

    fn note_partition(
        &mut self,
        consumer: u32,
        source: Source,
        partition: Partition,
        asked: AskedPartition,
        data: &PartitionData,
        history: &mut History,
    ) {
        let (broker, AskedPartition { offset, leader_epoch }) = (source.broker, asked);
        let max_high_watermark = self.max_high_watermark.entry(partition).or_insert(-1);
        match data.error_code {
            ErrorCode::NONE => {
                *max_high_watermark = data.high_watermark.max(*max_high_watermark);
                history.consumer_watermarks.entry(consumer).or_default().push(Watermark {
                    at: source.at,
                    broker,
                    start_count: 0,
                    topic_id: partition.0,
                    partition: partition.1,
                    leader_epoch,
                    offset: data.high_watermark,
                });
            }
            ErrorCode::OFFSET_OUT_OF_RANGE if offset <= *max_high_watermark => {
                let (topic_id, partition) = partition;
                history.refused.push(Refused { broker, topic_id, partition, leader_epoch, offset });
            }
            _ => {}
        }
    }
}
