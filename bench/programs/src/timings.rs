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
    /// How often the client sent it to a broker.
    pub attempts: u32,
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

/// Acknowledgements per second.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Pace {
    /// The average over the whole time.
    pub mean: f64,
    /// The lowest number within one second.
    pub least: u64,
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
        for Self { sent, acknowledged, partition, attempts } in timings {
            _ = writeln!(text, "{} {} {partition} {attempts}", sent.as_nanos(), acknowledged.as_nanos());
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
        let (partition, attempts) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
        Some(Self { sent, acknowledged, partition, attempts })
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

impl Pace {
    /// `mean / least`.
    #[must_use]
    pub fn describe(&self) -> String {
        format!("{:.0} / {}", self.mean, self.least)
    }

    /// The rate of these records' acknowledgements between `from` and `to`.
    #[must_use]
    pub fn of<'a>(timings: impl Iterator<Item = &'a RecordTiming>, from: Duration, to: Duration) -> Self {
        let time = to.saturating_sub(from);
        let mut seconds = vec![0_u64; usize::try_from(time.as_secs()).unwrap_or(0)];
        let mut count = 0;
        for timing in timings {
            count += 1;
            let second = timing.acknowledged.saturating_sub(from).as_secs();
            if let Some(second) = usize::try_from(second).ok().and_then(|second| seconds.get_mut(second)) {
                *second += 1;
            }
        }
        Self { mean: f64::from(count) / time.as_secs_f64(), least: seconds.into_iter().min().unwrap_or(0) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timing(sent: u64, acknowledged: u64) -> RecordTiming {
        let [sent, acknowledged] = [sent, acknowledged].map(Duration::from_millis);
        RecordTiming { sent, acknowledged, partition: 4, attempts: 2 }
    }

    #[test]
    fn written_timings_are_read_back() -> Result<()> {
        let folder = tempfile::tempdir()?;
        let path = folder.path().join("timings");
        let timings = [timing(1, 2), timing(5_000_000_000, 5_000_000_001)];
        RecordTiming::write_all(&timings, &path)?;
        assert_eq!(RecordTiming::read_all(&path)?, timings);
        std::fs::write(&path, "1 2 3")?;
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

    #[test]
    fn seconds_without_acknowledgements_are_reported() {
        let at = |millis: u64| timing(0, millis);
        let timings = [at(1_000), at(1_500), at(2_100), at(4_000), at(4_999), at(5_100)];
        let [from, to] = [1_000, 5_250].map(Duration::from_millis);
        assert_eq!(Pace::of(timings.iter(), from, to).least, 0);
        assert_eq!(Pace::of(timings[..3].iter(), from, from + Duration::from_millis(2_500)).least, 1);
        let mean = Pace::of(timings.iter(), from, from + Duration::from_secs(6)).mean;
        assert!((mean - 1.0).abs() < 1e-9, "{mean}");
    }
}
