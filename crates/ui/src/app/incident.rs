//! [`Incident`]: the state of a run of `milena incident`.

use std::sync::Arc;

use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::Semaphore;

/// Plays the incident at a speed from 1 to 10, and reports its progress. It may block. Returns the
/// plot as SVG, or an error text.
pub type IncidentPlayer = fn(u32, &dyn Fn(&IncidentProgress)) -> Result<String, String>;

/// The progress of a run so far. Times are milliseconds since its start.
#[derive(Debug, Clone, Default, Serialize)]
pub struct IncidentProgress {
    /// The length of the whole play.
    pub duration_ms: f64,
    /// When the host died.
    pub fault_at: Option<f64>,
    /// When its partitions had other leaders.
    pub moved_at: Option<f64>,
    /// The longest wait of the Kafka 0.8 producer, as a time series.
    pub old_waits: Vec<(f64, f64)>,
    /// The longest wait of Milena's producer, as a time series.
    pub new_waits: Vec<(f64, f64)>,
    /// The lines that the command prints.
    pub events: Vec<String>,
    /// At the end: the result in a sentence.
    pub verdict: Option<String>,
    /// At the end: the cells of the command's table.
    pub rows: Vec<Vec<String>>,
}

pub(crate) struct Incident {
    pub(crate) player: IncidentPlayer,
    /// One play at a time.
    pub(crate) turn: Arc<Semaphore>,
    pub(crate) plot: Mutex<Option<String>>,
}

impl Incident {
    pub(crate) fn new(player: IncidentPlayer) -> Self {
        Self { player, turn: Arc::new(Semaphore::new(1)), plot: Mutex::default() }
    }
}
