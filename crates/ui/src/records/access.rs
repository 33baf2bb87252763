//! [`RecordAccess`]: the limits and caches that all requests for records share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use milena::admin::OffsetSpec;
use milena::consumer::StartAt;
use milena::metadata::PartitionInfo;
use milena::{Consumer, Producer, TopicPartition};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};

use super::histogram::HistogramCache;
use super::place::{Place, SavedPlaces};
use crate::app::{App, POLL_TIMEOUT};
use crate::http::{ApiError, ApiResult};

/// fetch.max.wait.ms of a consumer that seeks. Its next fetch waits for the one in flight.
pub(crate) const SHORT_POLL_MS: u32 = 10;
/// Each reader holds a few MiB (ui_06).
const MAX_READERS: usize = 4;
const MAX_WAITING_READERS: usize = 32;
const MAX_FOLLOWERS: usize = 10;
/// The time that leaders get for an answer, while a broker is known to be silent.
const SILENT_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct RecordAccess {
    readers: Arc<Semaphore>,
    waiting_readers: Semaphore,
    followers: Arc<Semaphore>,
    pub(super) places: SavedPlaces,
    pub(super) histograms: Mutex<HistogramCache>,
    /// `None` before the first record, and after a record has failed.
    pub(super) producer: parking_lot::Mutex<Option<Producer>>,
}

impl RecordAccess {
    pub(crate) fn new() -> Self {
        Self {
            readers: Arc::new(Semaphore::new(MAX_READERS)),
            waiting_readers: Semaphore::new(MAX_WAITING_READERS),
            followers: Arc::new(Semaphore::new(MAX_FOLLOWERS)),
            places: SavedPlaces::default(),
            histograms: Mutex::default(),
            producer: parking_lot::Mutex::default(),
        }
    }

    pub(super) async fn admit_reader(&self) -> ApiResult<OwnedSemaphorePermit> {
        let _waiting = self.waiting_readers.try_acquire().map_err(|_| ApiError::busy("reads"))?;
        Arc::clone(&self.readers).acquire_owned().await.map_err(|_| ApiError::busy("reads"))
    }

    pub(super) fn admit_follower(&self) -> ApiResult<OwnedSemaphorePermit> {
        Arc::clone(&self.followers).try_acquire_owned().map_err(|_| ApiError::busy("followed topics"))
    }
}

/// Returns the partitions whose leaders answer, and the others. One silent broker must not hide a topic, or keep a reader waiting.
pub(super) async fn split_by_availability(
    app: &App,
    partitions: &[PartitionInfo],
) -> ApiResult<[Vec<TopicPartition>; 2]> {
    let _waiting = app.records.waiting_readers.try_acquire().map_err(|_| ApiError::busy("reads"))?;
    let samples: BTreeMap<i32, TopicPartition> =
        partitions.iter().filter_map(|info| Some((info.leader?, id_of(info)))).collect();
    let timeout = if app.groups.latest().silent_brokers.is_empty() { POLL_TIMEOUT } else { SILENT_TIMEOUT };
    let specs: Vec<_> = samples.values().map(|id| (id.clone(), OffsetSpec::Latest)).collect();
    let answers = app.admin.list_offsets(specs).timeout(timeout).await?;
    let mut answering = Vec::new();
    for (leader, (_, answer)) in samples.into_keys().zip(answers) {
        match answer {
            Ok(_) => answering.push(Some(leader)),
            Err(error) if error.is_retriable() => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok([true, false].map(|answers| {
        partitions.iter().filter(|info| answering.contains(&info.leader) == answers).map(id_of).collect()
    }))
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
    let starts: Vec<_> =
        partitions.iter().filter_map(|id| Some((id.clone(), place.start_of(id.partition)?))).collect();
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
    // Otherwise a partition with the same start as before would keep its position and its pause.
    consumer.assign([])?;
    Ok(consumer.assign(starts)?)
}
