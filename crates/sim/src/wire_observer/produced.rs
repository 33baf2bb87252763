//! Observes the records that producers send, and the brokers' responses to them.

use std::time::Duration;

use milena_protocol::Uuid;
use milena_protocol::messages::{ProduceRequest, ProduceResponse};
use milena_protocol::records::{Record, RecordBatches};

use super::MAX_INFLATED;
use crate::history::{History, ProduceAttempt, RecordId};

/// The shortest freeze after which the client must read its sockets before it sends.
const NOTICE_TIME: Duration = Duration::from_millis(200);

/// The records of a partition in a request, each with the index of this attempt.
pub(super) struct RequestRecords {
    /// A request has either the name or the id of its topic.
    topic: (String, Uuid),
    partition: i32,
    records: Vec<(RecordId, usize)>,
}

/// Handles a request of `size` bytes from the machine `client`.
pub(super) fn note_request(
    client: u32,
    request: &ProduceRequest,
    size: usize,
    at: Duration,
    history: &mut History,
) -> Vec<RequestRecords> {
    let mut carried = Vec::new();
    if history.sent_by(client).next().is_none() {
        return carried;
    }
    let mut count = 0;
    let mut largest_batch = 0;
    for topic in &request.topic_data {
        for data in &topic.partition_data {
            let batches = data.records.clone().unwrap_or_default();
            let bytes = batches.len();
            let mut records = Vec::new();
            for batch in RecordBatches::new(batches).flatten() {
                let decoded = batch.records(MAX_INFLATED).into_iter().flatten().flatten();
                let header = batch.header();
                let producer_id = header.producer_id;
                let sequence = (header.producer_epoch, header.base_sequence);
                let attempt = ProduceAttempt {
                    at,
                    partition: data.index,
                    producer_id,
                    sequence,
                    response: None,
                };
                records
                    .extend(decoded.filter_map(|record| note_attempt(&record, attempt, history)));
            }
            count += records.len();
            largest_batch = largest_batch.max(if records.len() > 1 { bytes } else { 0 });
            carried.push(RequestRecords {
                topic: (topic.name.clone(), topic.topic_id),
                partition: data.index,
                records,
            });
        }
    }
    if let Some(machine) = history.producers.get_mut(&client) {
        machine.largest_batch = machine.largest_batch.max(largest_batch);
        machine.largest_request = machine.largest_request.max(if count > 1 { size } else { 0 });
    }
    carried
}

/// A process that was frozen must read its sockets before it sends new records (behaviour
/// unhealthy_64).
pub(super) fn check_closed_connection(
    carried: &[RequestRecords],
    closed_at: Duration,
    history: &mut History,
) {
    let queued_at = |id| Some(history.sent.get(id)?.queued?.at);
    let mut records = carried.iter().flat_map(|one| &one.records).map(|(id, _)| id);
    if let Some(id) =
        records.find(|id| queued_at(id).is_some_and(|at| at > closed_at + NOTICE_TIME))
    {
        history
            .broken
            .push(format!("sent on a closed connection: {id:?}, closed at {closed_at:?}"));
    }
}

fn note_attempt(
    record: &Record,
    attempt: ProduceAttempt,
    history: &mut History,
) -> Option<(RecordId, usize)> {
    let id = RecordId::of(record.key.as_deref(), record.value.as_deref())?;
    let attempts = &mut history.sent.get_mut(&id)?.attempts;
    attempts.push(attempt);
    Some((id, attempts.len() - 1))
}

pub(super) fn note_response(
    carried: &[RequestRecords],
    response: &ProduceResponse,
    at: Duration,
    history: &mut History,
) {
    for RequestRecords { topic: (name, topic_id), partition, records } in carried {
        let topics = response
            .responses
            .iter()
            .filter(|topic| topic.name == *name && topic.topic_id == *topic_id);
        let mut outcomes = topics.flat_map(|topic| &topic.partition_responses);
        let Some(outcome) = outcomes.find(|outcome| outcome.index == *partition) else { continue };
        for (id, index) in records {
            if let Some(sent) = history.sent.get_mut(id) {
                sent.attempts[*index].response = Some((at, outcome.error_code));
            }
        }
    }
}
