//! [`Selection`]: the records that a request asks for, and how to reach their partitions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use milena::admin::OffsetSpec;
use milena::consumer::StartAt;
use milena::metadata::PartitionInfo;
use milena::{Consumer, ConsumerRecord, TopicPartition};

use super::decoding::RecordDecoder;
use super::json::row_line;
use super::search::Search;
use crate::app::place::Place;
use crate::app::{App, POLL_TIMEOUT};
use crate::http::{ApiError, ApiResult};

/// fetch.max.wait.ms of a consumer that seeks. It is short, because the fetch after a seek has to
/// wait for the one in flight.
pub(crate) const SHORT_POLL_MS: u32 = 10;
/// The time that leaders get for a response, while a broker is known to be silent.
const SILENT_TIMEOUT: Duration = Duration::from_secs(2);
pub(super) const MAX_PROGRESS_PARTITIONS: usize = 200;
/// The approximate size of a record without key, value and headers.
const RECORD_OVERHEAD: usize = 8;

/// The records that a request asks for.
pub(super) struct Selection {
    pub(super) topic: Arc<str>,
    pub(super) partitions: Vec<TopicPartition>,
    /// The partitions that have no leader, or whose leader does not respond.
    pub(super) unavailable: Vec<TopicPartition>,
    /// Whether the request names no partition.
    pub(super) is_whole_topic: bool,
    pub(super) is_committed_only: bool,
    pub(super) search: Search,
    pub(super) columns: String,
}

impl Selection {
    /// Whether the search needs the key or value that `decoder` has just failed to decode because
    /// the registry is down. The caller must not skip such a record, because it might match.
    pub(super) fn is_blocked(&self, decoder: &RecordDecoder) -> bool {
        (decoder.key.outage().is_some() && self.search.reads_key())
            || (decoder.value.outage().is_some() && self.search.reads_value())
    }

    /// Returns the row of `record` if it matches the search. `decoder` must have just decoded it.
    pub(super) fn row_of(
        &self,
        record: &ConsumerRecord,
        decoder: &RecordDecoder,
    ) -> Option<String> {
        self.search
            .matches(decoder.content(record))
            .then(|| row_line(record, decoder, &self.columns))
    }
}

/// Partitions by whether their leaders answer.
#[derive(Default)]
pub(super) struct Availability {
    pub(super) available: Vec<TopicPartition>,
    pub(super) unavailable: Vec<TopicPartition>,
}

/// Finds the partitions whose leaders answer. One silent broker must not hide a topic, or keep a
/// reader waiting.
pub(super) async fn split_by_availability(
    app: &App,
    partitions: &[PartitionInfo],
) -> ApiResult<Availability> {
    let _waiting =
        app.records.waiting_readers.try_acquire().map_err(|_| ApiError::busy("reads"))?;

    // Ask each leader about one of its partitions.
    let samples: BTreeMap<i32, TopicPartition> =
        partitions.iter().filter_map(|info| Some((info.leader?, id_of(info)))).collect();
    let timeout =
        if app.groups.latest().silent_brokers.is_empty() { POLL_TIMEOUT } else { SILENT_TIMEOUT };
    let specs: Vec<_> = samples.values().map(|id| (id.clone(), OffsetSpec::Latest)).collect();
    let responses = app.admin.list_offsets(specs).timeout(timeout).await?;

    let mut answering = Vec::new();
    for (leader, (_, response)) in samples.into_keys().zip(responses) {
        match response {
            Ok(_) => answering.push(Some(leader)),
            Err(error) if error.is_retriable() => {}
            Err(error) => return Err(error.into()),
        }
    }

    let mut split = Availability::default();
    for info in partitions {
        if answering.contains(&info.leader) {
            split.available.push(id_of(info));
        } else {
            split.unavailable.push(id_of(info));
        }
    }
    Ok(split)
}

fn id_of(info: &PartitionInfo) -> TopicPartition {
    TopicPartition::new(Arc::clone(&info.topic), info.partition)
}

/// Returns the offset of each partition by its id.
pub(super) async fn offsets_at(
    consumer: &Consumer,
    partitions: &[TopicPartition],
    at: StartAt,
) -> ApiResult<BTreeMap<i32, i64>> {
    offsets_of_place(consumer, partitions, &Place::Common(at)).await
}

/// Like [`offsets_at`], for the partitions that the place has.
pub(super) async fn offsets_of_place(
    consumer: &Consumer,
    partitions: &[TopicPartition],
    place: &Place,
) -> ApiResult<BTreeMap<i32, i64>> {
    let starts: Vec<_> = partitions
        .iter()
        .filter_map(|id| Some((id.clone(), place.start_of(id.partition)?)))
        .collect();
    if starts.is_empty() {
        return Ok(BTreeMap::new());
    }

    let found = consumer.offsets_for(starts).await?;
    Ok(found.into_iter().map(|(partition, offset)| (partition.partition, offset)).collect())
}

/// Reads only these partitions, from these starts.
pub(super) fn read_from(
    consumer: &mut Consumer,
    starts: impl IntoIterator<Item = (TopicPartition, StartAt)>,
) -> ApiResult<()> {
    // Clear the assignment first. Otherwise a partition with the same start as before would keep
    // its position, and stay paused.
    consumer.assign([])?;
    Ok(consumer.assign(starts)?)
}

pub(super) fn size_of_record(record: &ConsumerRecord) -> usize {
    let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let headers: usize = record
        .headers
        .iter()
        .map(|header| header.key.as_bytes().len() + length(header.value.as_deref()))
        .sum();
    RECORD_OVERHEAD + length(record.key.as_deref()) + length(record.value.as_deref()) + headers
}
