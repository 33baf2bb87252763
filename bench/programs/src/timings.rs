//! The result of each record. Milena's program writes the results to a file, so that they can be compared with the times of a fault.

use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};

/// An acknowledged record. Times are those of [`monotonic`](crate::monotonic).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordTiming {
    /// When the record was given to the client.
    pub sent: Duration,
    /// When the program noticed the acknowledgement.
    pub acknowledged: Duration,
    /// The record's partition.
    pub partition: usize,
}

/// The waits of records in milliseconds. NaN if there are no records.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Waits {
    /// The number of records.
    pub count: usize,
    /// The median.
    pub p50: f64,
    /// The 99.9th percentile.
    pub p999: f64,
    /// The longest.
    pub max: f64,
}

impl RecordTiming {
    /// The time from sending to the acknowledgement.
    #[must_use]
    pub fn wait(&self) -> Duration {
        self.acknowledged.saturating_sub(self.sent)
    }

    /// Writes the results to a file, one line each.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write_all(timings: &[Self], path: &Path) -> Result<()> {
        let mut text = String::new();
        for Self { sent, acknowledged, partition } in timings {
            _ = writeln!(text, "{} {} {partition}", sent.as_nanos(), acknowledged.as_nanos());
        }
        std::fs::write(path, text).with_context(|| format!("writing {}", path.display()))
    }

    /// Reads a file from [`write_all`](Self::write_all).
    ///
    /// # Errors
    /// The file has another format.
    pub fn read_all(path: &Path) -> Result<Vec<Self>> {
        let text = std::fs::read_to_string(path).with_context(|| format!("reading {}", path.display()))?;
        text.lines()
            .map(|line| Self::read(line).with_context(|| format!("`{line}` is not a record timing")))
            .collect()
    }

    fn read(line: &str) -> Option<Self> {
        let mut words = line.split(' ');
        let mut nanos = || Some(Duration::from_nanos(words.next()?.parse().ok()?));
        let (sent, acknowledged) = (nanos()?, nanos()?);
        let partition = words.next()?.parse().ok()?;
        Some(Self { sent, acknowledged, partition })
    }
}

impl Waits {
    /// The waits of these records.
    #[must_use]
    pub fn of<'a>(timings: impl Iterator<Item = &'a RecordTiming>) -> Self {
        let mut waits: Vec<Duration> = timings.map(RecordTiming::wait).collect();
        waits.sort_unstable();
        let at = |quantile: f64| {
            let rank = (quantile * waits.len() as f64).ceil() as usize;
            waits.get(rank.saturating_sub(1)).map_or(f64::NAN, |wait| wait.as_secs_f64() * 1e3)
        };
        Self { count: waits.len(), p50: at(0.5), p999: at(0.999), max: at(1.0) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timing(sent: u64, acknowledged: u64) -> RecordTiming {
        let [sent, acknowledged] = [sent, acknowledged].map(Duration::from_millis);
        RecordTiming { sent, acknowledged, partition: 4 }
    }

    #[test]
    fn written_timings_are_read_back() -> Result<()> {
        let folder = tempfile::tempdir()?;
        let path = folder.path().join("timings");
        let timings = [timing(1, 2), timing(5_000_000_000, 5_000_000_001)];
        RecordTiming::write_all(&timings, &path)?;
        assert_eq!(RecordTiming::read_all(&path)?, timings);
        std::fs::write(&path, "1 2")?;
        assert!(RecordTiming::read_all(&path).is_err());
        Ok(())
    }

    #[test]
    fn quantile_excludes_only_the_slowest_of_a_thousand() {
        let timings: Vec<RecordTiming> = (1..=2_000).map(|wait| timing(10, 10 + wait)).collect();
        let waits = Waits::of(timings.iter());
        assert_eq!(waits, Waits { count: 2_000, p50: 1_000.0, p999: 1_998.0, max: 2_000.0 });
        assert!(Waits::of([].iter()).max.is_nan());
    }
}
