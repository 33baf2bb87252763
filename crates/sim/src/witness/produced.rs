//! Observes the topic ids with which records are sent and acknowledged.
//!
//! A topic that is deleted and created again keeps its name. So only the requests and responses show which topic a record belongs to.

use milena_protocol::messages::{ProduceRequest, ProduceResponse};
use milena_protocol::{ErrorCode, Uuid};

use super::record_ids;
use crate::history::{History, RecordId};

/// The records of a partition in a request.
pub(super) struct Carried {
    topic_id: Uuid,
    partition: i32,
    records: Vec<RecordId>,
}

pub(super) fn carried(request: &ProduceRequest) -> Vec<Carried> {
    let partitions = request.topic_data.iter().flat_map(|topic| {
        topic.partition_data.iter().map(|data| {
            let records = data.records.clone().map(record_ids).unwrap_or_default();
            let records = records.into_iter().map(|(_, record)| record).collect();
            Carried { topic_id: topic.topic_id, partition: data.index, records }
        })
    });
    partitions.collect()
}

pub(super) fn note_request(carried: &[Carried], history: &mut History) {
    let records = carried.iter().flat_map(|one| one.records.iter().map(|record| (*record, one.topic_id)));
    history.carried.extend(records);
}

pub(super) fn note_response(
    producer: u32,
    carried: &[Carried],
    response: &ProduceResponse,
    history: &mut History,
) {
    for topic in &response.responses {
        for outcome in &topic.partition_responses {
            if !matches!(outcome.error_code, ErrorCode::NONE | ErrorCode::DUPLICATE_SEQUENCE_NUMBER) {
                continue;
            }
            history.last_answered.insert((producer, outcome.index), topic.topic_id);
            let is_meant = |one: &&Carried| (one.topic_id, one.partition) == (topic.topic_id, outcome.index);
            for record in carried.iter().filter(is_meant).flat_map(|one| &one.records) {
                history.answered.insert(*record, topic.topic_id);
            }
        }
    }
}
