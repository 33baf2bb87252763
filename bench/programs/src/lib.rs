//! Shared code of the measured programs: observing records and printing results.

mod observe;
mod timings;
mod usage;

pub use observe::{Observer, Sink};
pub use timings::{Pace, RecordTiming, Waits};
pub use usage::{Process, Usage, monotonic};

use serde::{Deserialize, Serialize};

/// The last output line of a produce program, for Milena and the other clients.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Figures {
    /// The name of the client.
    pub client: String,
    /// The number of records to send.
    pub records: u64,
    /// The size of each record's value in bytes.
    pub size: usize,
    /// The number of acknowledged records.
    pub ok: u64,
    /// The number of failed records.
    pub err: u64,
    /// The seconds from the first send to the last result.
    pub wall_s: f64,
    /// Acknowledged records per second.
    pub rec_per_s: f64,
    /// The CPU seconds (user and system) in that time.
    pub cpu_s: f64,
    /// The CPU time per acknowledged record in microseconds.
    pub cpu_us_per_rec: f64,
    /// The median time from sending to the acknowledgement in milliseconds.
    pub p50_ms: f64,
    /// The 99th percentile.
    pub p99_ms: f64,
    /// The 99.9th percentile.
    pub p999_ms: f64,
    /// The maximum.
    pub max_ms: f64,
    /// The maximum resident memory in MiB.
    pub rss_mb: i64,
}

/// Parses the value of `-X`.
///
/// # Errors
/// The text has no `=`.
pub fn property(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned())).ok_or("expected key=value")
}
