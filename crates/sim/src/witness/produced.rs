//! Observes the records that producers send, and the brokers' responses to them.
//!
//! A topic that is deleted and created again keeps its name. So only the requests show which topic a record belongs to.

use std::time::Duration;

use milena_protocol::messages::{ProduceRequest, ProduceResponse};
use milena_protocol::records::{Record, RecordBatches};
use milena_protocol::{ErrorCode, Uuid};

use super::MAX_INFLATED;
use crate::history::{Content, History, RecordId};

/// After a shorter pause, the client does not read its sockets first.
const NOTICE_TIME: Duration = Duration::from_millis(200);

/// The records of a partition in a request.
pub(super) struct Carried {
    partition: i32,
    records: Vec<RecordId>,
}

/// Handles a request of `size` bytes from the machine `client`.
pub(super) fn note_request(
    client: u32,
    request: &ProduceRequest,
    size: usize,
    history: &mut History,
) -> Vec<Carried> {
    let mut carried = Vec::new();
    if !history.producers.contains_key(&client) {
        return carried;
    }
    let (mut count, mut largest_batch) = (0, 0);
    for topic in &request.topic_data {
        for data in &topic.partition_data {
            let batches = data.records.clone().unwrap_or_default();
            let bytes = batches.len();
            let mut records = Vec::new();
            for batch in RecordBatches::new(batches).flatten() {
                let decoded = batch.records(MAX_INFLATED).into_iter().flatten().flatten();
                records.extend(decoded.filter_map(|record| note_record(&record, topic.topic_id, history)));
            }
            count += records.len();
            largest_batch = largest_batch.max(if records.len() > 1 { bytes } else { 0 });
            carried.push(Carried { partition: data.index, records });
        }
    }
    let machine = history.producers.entry(client).or_default();
    machine.largest_batch = machine.largest_batch.max(largest_batch);
    machine.largest_request = machine.largest_request.max(if count > 1 { size } else { 0 });
    carried
}

/// A process that was frozen must read its sockets before it sends new records (unhealthy_64).
pub(super) fn check_closed_connection(carried: &[Carried], closed_at: Duration, history: &mut History) {
    let queued_at = |id| Some(history.sent.get(id)?.queued?.at);
    let mut records = carried.iter().flat_map(|one| &one.records);
    if let Some(id) = records.find(|id| queued_at(id).is_some_and(|at| at > closed_at + NOTICE_TIME)) {
        history.broken.push(format!("sent on a closed connection: {id:?}, closed at {closed_at:?}"));
    }
}

/// Compares a record with what the program has sent. The producer copies records when it cuts, splits or moves batches.
fn note_record(record: &Record, topic_id: Uuid, history: &mut History) -> Option<RecordId> {
    let (key, value) = (record.key.as_deref(), record.value.as_deref());
    let id = RecordId::of(key, value);
    let headers = Vec::from_iter(record.headers.iter());
    let headers = headers.iter().map(|header| (header.key.as_bytes(), header.value.as_deref()));
    let expected = id.and_then(|id| history.sent.get(&id)).map(|sent| sent.content);
    let timestamp = expected.and_then(|content| content.timestamp).map(|_| record.timestamp);
    let found = Content::of(key, value, headers, timestamp);
    if expected != Some(found) {
        history.broken.push(format!("changed: record {id:?} was {expected:?}, but is sent as {found:?}"));
    }
    history.carried.extend(id.map(|id| (id, topic_id)));
    id
}

pub(super) fn note_response(carried: &[Carried], response: &ProduceResponse, history: &mut History) {
    // The producers use one topic, which older versions identify by its name.
    for topic in &response.responses {
        for outcome in &topic.partition_responses {
            if matches!(outcome.error_code, ErrorCode::NONE | ErrorCode::DUPLICATE_SEQUENCE_NUMBER) {
                let is_meant = |one: &&Carried| one.partition == outcome.index;
                history.answered.extend(carried.iter().filter(is_meant).flat_map(|one| &one.records));
            }
        }
    }
}
