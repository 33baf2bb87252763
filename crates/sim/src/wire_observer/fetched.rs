//! Observes the brokers' responses to the fetches of a consumer.
//!
//! In a fetch session (KIP-227), requests contain only changes, and responses do not repeat the
//! requested offsets. So this module keeps track of the sessions.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use milena_core::network::ConnectionId;
use milena_protocol::messages::fetch_response::{AbortedTransaction, PartitionData};
use milena_protocol::messages::{FetchRequest, FetchResponse};
use milena_protocol::records::RecordBatches;
use milena_protocol::{ErrorCode, Uuid};

use super::MAX_INFLATED;
use super::grouped::GroupObserver;
use crate::history::{Partition, Refused, Step, Watermark, record_hash};
use crate::plan::TOPIC;

/// The topic id, or the name in an old version, and the partition.
type FetchedPartition = (Uuid, String, i32);

/// The last request for a partition.
#[derive(Clone, Copy)]
struct RequestedPartition {
    offset: i64,
    leader_epoch: i32,
}

/// A fetch request without a response yet.
pub(super) struct PendingFetch {
    partitions: BTreeMap<FetchedPartition, RequestedPartition>,
    is_read_committed: bool,
    /// The number of responses before the request was sent.
    responses_before: u64,
}

/// Where a response comes from.
#[derive(Clone, Copy)]
pub(super) struct Source {
    pub(super) connection: ConnectionId,
    pub(super) broker: i32,
}

/// Observes the fetches of a consumer.
#[derive(Default)]
pub(super) struct FetchObserver {
    /// The partitions in each session of each broker.
    sessions: BTreeMap<(i32, i32), BTreeMap<FetchedPartition, RequestedPartition>>,
    responses: u64,
    /// For each partition: the number of the last response, and its connection.
    last: BTreeMap<FetchedPartition, (u64, ConnectionId)>,
    /// The highest high watermark from a leader.
    max_high_watermark: BTreeMap<(Uuid, i32), i64>,
    /// Distinguishes the processes of one machine: a frozen one reads its responses after those of
    /// its successor.
    process_number: Option<u32>,
}

impl FetchObserver {
    pub(super) fn note_request(&self, broker: i32, request: &FetchRequest) -> PendingFetch {
        let session = self.sessions.get(&(broker, request.session_id));
        let mut partitions =
            session.filter(|_| request.session_epoch > 0).cloned().unwrap_or_default();
        for topic in &request.topics {
            for data in &topic.partitions {
                let asked = RequestedPartition {
                    offset: data.fetch_offset,
                    leader_epoch: data.current_leader_epoch,
                };
                partitions.insert((topic.topic_id, topic.topic.clone(), data.partition), asked);
            }
        }
        for topic in &request.forgotten_topics_data {
            for partition in &topic.partitions {
                partitions.remove(&(topic.topic_id, topic.topic.clone(), *partition));
            }
        }
        PendingFetch {
            partitions,
            is_read_committed: request.isolation_level == 1,
            responses_before: self.responses,
        }
    }

    pub(super) fn note_response(
        &mut self,
        mut wire_observer: GroupObserver<'_>,
        source: Source,
        asked: PendingFetch,
        response: FetchResponse,
    ) {
        self.responses += 1;
        if let Ok(throttle_ms @ 1..) = u64::try_from(response.throttle_time_ms) {
            let until = wire_observer.sim.now() + Duration::from_millis(throttle_ms);
            wire_observer.history.fetch_throttled_until =
                wire_observer.history.fetch_throttled_until.max(until);
        }
        for topic in response.responses {
            let name = wire_observer.topic(&topic.topic, topic.topic_id);
            for data in topic.partitions {
                let key = (topic.topic_id, topic.topic.clone(), data.partition_index);
                let Some(known) = asked.partitions.get(&key) else { continue };
                // Responses in flight on two connections at the same time have no order.
                let last = self.last.insert(key, (self.responses, source.connection));
                let is_overtaken = last.is_some_and(|(number, connection)| {
                    connection != source.connection && number > asked.responses_before
                });
                if !is_overtaken && wire_observer.history.archive.topic_id(TOPIC) == topic.topic_id
                {
                    self.note_watermark(
                        &mut wire_observer,
                        source.broker,
                        topic.topic_id,
                        *known,
                        &data,
                    );
                }
                let partition = (name, data.partition_index);
                match data.error_code {
                    ErrorCode::NONE => {
                        asked.note_records(&mut wire_observer, partition, known.offset, data);
                    }
                    ErrorCode::OFFSET_OUT_OF_RANGE => {
                        wire_observer.push(partition, Step::OutOfRange(known.offset));
                    }
                    _ => {}
                }
            }
        }
        if response.error_code.is_ok() && response.session_id != 0 {
            self.sessions.insert((source.broker, response.session_id), asked.partitions);
        }
    }

    fn note_watermark(
        &mut self,
        wire_observer: &mut GroupObserver<'_>,
        broker: i32,
        topic_id: Uuid,
        asked: RequestedPartition,
        data: &PartitionData,
    ) {
        let at = wire_observer.sim.now();
        let partition = data.partition_index;
        let RequestedPartition { offset, leader_epoch } = asked;
        let max_high_watermark = self.max_high_watermark.entry((topic_id, partition)).or_insert(-1);
        match data.error_code {
            ErrorCode::NONE => {
                *max_high_watermark = data.high_watermark.max(*max_high_watermark);
                let seen = wire_observer
                    .history
                    .consumer_watermarks
                    .entry(wire_observer.client)
                    .or_default();
                let watermark = Watermark {
                    at,
                    broker,
                    start_count: *self
                        .process_number
                        .get_or_insert(u32::try_from(seen.len()).unwrap_or(0)),
                    topic_id,
                    partition,
                    leader_epoch,
                    offset: data.high_watermark,
                };
                seen.push(watermark);
            }
            ErrorCode::OFFSET_OUT_OF_RANGE if offset <= *max_high_watermark => {
                wire_observer.history.refused.push(Refused {
                    at,
                    broker,
                    topic_id,
                    partition,
                    leader_epoch,
                    offset,
                });
            }
            _ => {}
        }
    }
}

impl PendingFetch {
    /// Notes the records from the offset `next` on, and the offsets between them.
    fn note_records(
        &self,
        wire_observer: &mut GroupObserver<'_>,
        partition: Partition,
        mut next: i64,
        data: PartitionData,
    ) {
        let Some(consumer) = wire_observer.consumer else { return };
        let mut pass = |wire_observer: &mut GroupObserver<'_>, end: i64, step: i64, is_hole| {
            if next < end {
                wire_observer.push(partition, Step::Passed { offsets: next..end, is_hole });
            }
            next = next.max(end + step);
        };
        // The aborted transactions whose markers are still to come. They may be in any order.
        let mut aborted =
            data.aborted_transactions.filter(|_| self.is_read_committed).unwrap_or_default();
        for batch in RecordBatches::new(data.records.unwrap_or_default()).flatten() {
            let header = batch.header();
            let mut size = batch.bytes().len();
            let is_own = |transaction: &AbortedTransaction| {
                transaction.producer_id == header.producer_id
                    && transaction.first_offset <= header.base_offset
            };
            if batch.is_control() {
                aborted.retain(|transaction| !is_own(transaction));
            }
            let is_hidden = batch.is_control()
                || (header.attributes.is_transactional() && aborted.iter().any(is_own));
            if is_hidden {
                pass(wire_observer, header.base_offset, 0, true);
                pass(wire_observer, header.next_offset(), 0, false);
            }
            for record in
                batch.records(MAX_INFLATED).into_iter().flatten().flatten().filter(|_| !is_hidden)
            {
                pass(wire_observer, record.offset, 1, true);
                size += record.value.as_ref().map_or(0, Bytes::len);
                let content = record_hash(&record.key, &record.value, record.headers.iter());
                let served = &mut wire_observer.history.consumers.consumers[consumer.0].served;
                served.insert((partition, record.offset, record.timestamp, content));
            }
            pass(wire_observer, header.next_offset(), 0, true);
            let largest = &mut wire_observer.history.consumers.consumers[consumer.0].largest_batch;
            *largest = size.max(*largest);
        }
    }
}
