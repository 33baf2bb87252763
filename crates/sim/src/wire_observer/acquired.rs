//! The records that responses to ShareFetch have locked, and their acknowledgements.

use std::time::Duration;

use milena_core::consumer::share::AcknowledgeType;
use milena_protocol::Uuid;
use milena_protocol::messages::{ShareAcknowledgeRequest, ShareFetchRequest, ShareFetchResponse};
use milena_protocol::records::RecordBatches;

use super::MAX_INFLATED;
use crate::history::{InputId, SentShareFetch, ShareHistory};
use crate::sim::Sim;

pub(super) struct PendingShareFetch {
    client: u32,
    at: Duration,
    /// Its index in `ShareHistory::fetches`.
    index: usize,
    /// The partitions that the broker led at that time, and whether it knew their newest leader
    /// epoch.
    led: Vec<((Uuid, i32), bool)>,
}

impl PendingShareFetch {
    pub(super) fn new(sim: &Sim, client: u32, broker: i32, request: &ShareFetchRequest) -> Self {
        for topic in &request.topics {
            for data in &topic.partitions {
                for batch in &data.acknowledgement_batches {
                    let first = (topic.topic_id, data.partition_index, batch.first_offset);
                    note_acknowledgements(
                        sim,
                        client,
                        first,
                        batch.last_offset,
                        &batch.acknowledge_types,
                    );
                }
            }
        }
        let state = sim.registry.cluster_state();
        let replicas = sim.host(broker).into_iter().flat_map(|host| host.replicas());
        let led = replicas.filter(|view| view.leads).map(|view| {
            let topic = state.topics.get(&view.topic).filter(|topic| topic.id == view.topic_id);
            let newest =
                topic.and_then(|topic| Some(topic.partition(view.partition)?.leader_epoch));
            ((view.topic_id, view.partition), newest == Some(view.leader_epoch))
        });
        let at = sim.now();
        let led = led.collect::<Vec<_>>();
        let fetches = &mut sim.history().share.fetches;
        let partitions = led.iter().map(|(partition, _)| *partition).collect();
        fetches.push(SentShareFetch { partitions, at, has_response: false });
        Self { client, at, index: fetches.len() - 1, led }
    }

    pub(super) fn note_response(
        self,
        response: &ShareFetchResponse,
        now: Duration,
        history: &mut ShareHistory,
    ) {
        if let Some(fetch) = history.fetches.get_mut(self.index) {
            let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
            fetch.has_response =
                response.error_code.is_ok() && partitions.all(|data| data.error_code.is_ok());
        }
        for topic in &response.responses {
            for data in &topic.partitions {
                let partition = data.partition_index;
                let fetched_at =
                    self.led.contains(&((topic.topic_id, partition), true)).then_some(self.at);
                let batches = RecordBatches::new(data.records.clone()).flatten();
                for batch in batches.filter(|batch| !batch.header().attributes.is_control()) {
                    for read in batch.records(MAX_INFLATED).into_iter().flatten().flatten() {
                        let mut ranges = data.acquired_records.iter();
                        let Some(range) = ranges.find(|range| {
                            (range.first_offset..=range.last_offset).contains(&read.offset)
                        }) else {
                            continue;
                        };
                        let id = InputId::of_logged(partition, &read);
                        history
                            .locked
                            .insert((self.client, topic.topic_id, partition, read.offset), id);
                        let record = history.records.entry(id).or_default();
                        record.delivery_count = record.delivery_count.max(range.delivery_count);
                        (record.delivered_at, record.fetched_at) =
                            (now, record.fetched_at.max(fetched_at));
                    }
                }
            }
        }
    }
}

pub(super) fn note_acknowledge(sim: &Sim, client: u32, request: &ShareAcknowledgeRequest) {
    for topic in &request.topics {
        for data in &topic.partitions {
            for batch in &data.acknowledgement_batches {
                let first = (topic.topic_id, data.partition_index, batch.first_offset);
                note_acknowledgements(
                    sim,
                    client,
                    first,
                    batch.last_offset,
                    &batch.acknowledge_types,
                );
            }
        }
    }
}

/// Records each final acknowledgement that the client sends although its program never asked for
/// it.
fn note_acknowledgements(
    sim: &Sim,
    client: u32,
    (topic_id, partition, first): (Uuid, i32, i64),
    last: i64,
    types: &[i8],
) {
    let history = &mut sim.history().share;
    // A single type applies to all offsets.
    for (offset, kind) in (first..=last).zip(types.iter().cycle()) {
        let Some(id) = history.locked.get(&(client, topic_id, partition, offset)) else { continue };
        let Some(record) = history.records.get(id) else { continue };
        let is_founded = match *kind {
            kind if kind == AcknowledgeType::Accept as i8 => record.accepted_on.contains(&client),
            kind if kind == AcknowledgeType::Reject as i8 => record.rejected_on.contains(&client),
            _ => true,
        };
        if !is_founded {
            history.unfounded.push(format!(
                "acknowledged but not handled: c{client} has sent type {kind} for {id:?}"
            ));
        }
    }
}
