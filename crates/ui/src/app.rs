//! [`App`]: the state that all requests and background tasks share.
//!
//! Each field has its own submodule. The request handlers of the pages are in other modules, and
//! share data only through `App`.

pub(crate) mod cluster;
mod commit_progress;
pub(crate) mod diagnosis;
pub(crate) mod groups;
mod health;
pub(crate) mod incident;
pub(crate) mod live;
pub(crate) mod place;
pub(crate) mod polled;
pub(crate) mod record_access;
pub(crate) mod topic_stats;
pub(crate) mod usage;

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::extract::State;
use milena::Admin;
use milena_schemas::dynamic::JsonDecoder;

use self::cluster::ClusterSnapshot;
use self::diagnosis::Diagnosis;
use self::groups::GroupsSnapshot;
use self::incident::Incident;
use self::live::Live;
use self::polled::Polled;
use self::record_access::RecordAccess;
use self::topic_stats::TopicStatsCache;
use self::usage::Usage;
use crate::config::ClusterConfig;

/// The timeout of a request that is repeated anyway. A dead broker delays the figures of the others
/// for this long.
pub(crate) const POLL_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) type AppState = State<Arc<App>>;

pub(crate) struct App {
    pub(crate) config: ClusterConfig,
    pub(crate) allows_writes: bool,
    pub(crate) admin: Admin,
    pub(crate) schema_decoder: Option<JsonDecoder>,
    pub(crate) live: Live,
    pub(crate) cluster: Polled<ClusterSnapshot>,
    pub(crate) diagnosis: Polled<Diagnosis>,
    pub(crate) usage: Polled<Usage>,
    pub(crate) groups: Polled<GroupsSnapshot>,
    pub(crate) topic_stats: TopicStatsCache,
    pub(crate) records: RecordAccess,
    pub(crate) incident: Incident,
}

/// Returns the milliseconds since 1970, the unit of all times in the HTTP interface.
pub(crate) fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as i64)
}

/// Adds counts of offsets. The sum saturates, because a single offset can already be near 2^63.
pub(crate) fn sum_offsets(counts: impl IntoIterator<Item = i64>) -> i64 {
    counts.into_iter().fold(0, i64::saturating_add)
}

pub(crate) fn millis(time: Duration) -> f64 {
    time.as_micros() as f64 / 1e3
}
