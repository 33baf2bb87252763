//! [`RecordAccess`]: the limits and caches that all requests for records share.

use std::collections::VecDeque;
use std::sync::Arc;

use milena::Producer;
use milena::metadata::Uuid;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};

use super::place::SavedPlaces;
use crate::http::{ApiError, ApiResult};

/// Each reader holds a few MiB (behaviour ui_06).
const MAX_READERS: usize = 4;
const MAX_WAITING_READERS: usize = 32;
const MAX_FOLLOWERS: usize = 10;

pub(crate) struct RecordAccess {
    readers: Arc<Semaphore>,
    pub(crate) waiting_readers: Semaphore,
    followers: Arc<Semaphore>,
    pub(crate) places: SavedPlaces,
    pub(crate) histograms: Mutex<HistogramCache>,
    /// `None` before the first record, and after a record has failed.
    pub(crate) producer: parking_lot::Mutex<Option<Producer>>,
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

    pub(crate) async fn admit_reader(&self) -> ApiResult<OwnedSemaphorePermit> {
        let _waiting = self.waiting_readers.try_acquire().map_err(|_| ApiError::busy("reads"))?;
        Arc::clone(&self.readers).acquire_owned().await.map_err(|_| ApiError::busy("reads"))
    }

    /// Forgets the histograms of a topic, unless that would have to wait for a measurement.
    pub(crate) fn expire_histograms(&self, topic: &str) {
        if let Ok(mut cache) = self.histograms.try_lock() {
            cache.retain(|kept| *kept.key.topic != *topic);
        }
    }

    pub(crate) fn admit_follower(&self) -> ApiResult<OwnedSemaphorePermit> {
        Arc::clone(&self.followers)
            .try_acquire_owned()
            .map_err(|_| ApiError::busy("followed topics"))
    }
}

#[derive(Deserialize, Default, Clone, Copy, PartialEq)]
#[serde(default)]
pub(crate) struct HistogramParams {
    pub(crate) from: Option<i64>,
    pub(crate) to: Option<i64>,
    pub(crate) buckets: Option<i64>,
    pub(crate) force: bool,
}

/// The latest histograms, oldest first.
pub(crate) type HistogramCache = VecDeque<KeptHistogram>;

/// A cached histogram is reused only for a request with the same key.
#[derive(PartialEq)]
pub(crate) struct HistogramKey {
    pub(crate) topic: Arc<str>,
    pub(crate) topic_id: Uuid,
    pub(crate) available_partitions: usize,
    pub(crate) params: HistogramParams,
}

pub(crate) struct KeptHistogram {
    pub(crate) key: HistogramKey,
    pub(crate) expires_at: i64,
    pub(crate) json: Value,
}
