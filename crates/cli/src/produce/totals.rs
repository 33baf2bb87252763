//! The results of all records: counts, offsets, latencies and errors.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;

use crate::output::{Align, count, size, table};

/// The maximum number of different errors to list. Further ones are counted together.
const MAX_DISTINCT_ERRORS: usize = 20;
/// The time from a failure to its warning. A command that ends earlier prints only its totals.
const WARNING_DELAY: Duration = Duration::from_secs(10);
/// The maximum latency in the histogram: one hour.
const MAX_LATENCY_US: u64 = 3_600_000_000;

/// The results so far. Adding an acknowledged record allocates no memory.
#[derive(Debug)]
pub(crate) struct Totals {
    acknowledged: u64,
    bytes: u64,
    failed: u64,
    partitions: BTreeMap<i32, Offsets>,
    latencies: Option<Histogram<u64>>,
    errors: Vec<Failure>,
    /// The first failure since the last warning.
    unreported: Option<UnreportedFailure>,
}

#[derive(Debug)]
struct UnreportedFailure {
    failed_at: Instant,
    error: String,
}

/// The records of a partition.
#[derive(Debug, Default, PartialEq, Eq)]
struct Offsets {
    records: u64,
    /// The first and the last offset. `None` with acks=0.
    range: Option<(i64, i64)>,
}

/// Records that failed with the same error.
#[derive(Debug)]
struct Failure {
    text: String,
    records: u64,
    first_line: u64,
}

impl Totals {
    pub(crate) fn new() -> Self {
        Self {
            acknowledged: 0,
            bytes: 0,
            failed: 0,
            partitions: BTreeMap::new(),
            latencies: Histogram::new_with_max(MAX_LATENCY_US, 3).ok(),
            errors: Vec::new(),
            unreported: None,
        }
    }

    /// Adds an acknowledged record. Its offset is unknown with acks=0.
    pub(crate) fn acknowledged(
        &mut self,
        partition: i32,
        offset: Option<i64>,
        bytes: usize,
        latency: Duration,
    ) {
        self.acknowledged += 1;
        self.bytes += bytes as u64;

        let offsets = self.partitions.entry(partition).or_default();
        offsets.records += 1;
        if let Some(offset) = offset {
            let (first, last) = offsets.range.unwrap_or((offset, offset));
            offsets.range = Some((first.min(offset), last.max(offset)));
        }

        if let Some(latencies) = &mut self.latencies {
            let micros = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
            latencies.saturating_record(micros.max(1));
        }
    }

    /// Adds a failed record.
    pub(crate) fn failed(&mut self, line: u64, error: impl Display) {
        self.failed += 1;
        let text = error.to_string();
        self.unreported.get_or_insert_with(|| UnreportedFailure {
            failed_at: Instant::now(),
            error: text.clone(),
        });

        let known = self.errors.iter_mut().find(|failure| failure.text == text);
        if let Some(failure) = known {
            failure.records += 1;
            // The results of different partitions arrive in any order.
            failure.first_line = failure.first_line.min(line);
        } else if self.errors.len() < MAX_DISTINCT_ERRORS {
            self.errors.push(Failure { text, records: 1, first_line: line });
        } else {
            let text = "other errors".to_owned();
            match self.errors.get_mut(MAX_DISTINCT_ERRORS) {
                Some(others) => others.records += 1,
                None => self.errors.push(Failure { text, records: 1, first_line: line }),
            }
        }
    }

    /// Returns a warning about new failures, if one is due. An endless input such as `tail -f`
    /// never reaches the totals, so the user would otherwise not learn of them.
    pub(crate) fn take_warning(&mut self, now: Instant) -> Option<String> {
        let UnreportedFailure { error, .. } =
            self.unreported.take_if(|failure| now >= failure.failed_at + WARNING_DELAY)?;
        Some(format!("{} failed so far; a recent error: {error}", records(self.failed)))
    }

    pub(crate) fn records_acknowledged(&self) -> u64 {
        self.acknowledged
    }

    /// The number of records with a result.
    pub(crate) fn records(&self) -> u64 {
        self.acknowledged + self.failed
    }

    pub(crate) fn records_failed(&self) -> u64 {
        self.failed
    }

    /// Formats the totals. `to` is the topic and the cluster.
    pub(crate) fn report(&self, to: &str, took: Duration) -> String {
        let seconds = took.as_secs_f64().max(1e-6);
        let mut text = format!(
            "{} acknowledged, {} of keys and values, in {seconds:.2} s: {} records/s, {}/s\n",
            records(self.acknowledged),
            size(self.bytes),
            count((self.acknowledged as f64 / seconds) as u64),
            size((self.bytes as f64 / seconds) as u64),
        );
        text.push_str(&format!("to {to}\n"));
        if self.acknowledged == 0 {
            return text;
        }

        if let Some(latencies) = &self.latencies {
            let at = |quantile| Duration::from_micros(latencies.value_at_quantile(quantile));
            let p50 = milliseconds(at(0.5));
            let p99 = milliseconds(at(0.99));
            text.push_str(&format!("from send to acknowledgement: p50 {p50}, p99 {p99}\n"));
        }

        let rows = self.partitions.iter().map(|(partition, offsets)| {
            let range = offsets
                .range
                .map_or("unknown".to_owned(), |(first, last)| format!("{first}–{last}"));
            [partition.to_string(), count(offsets.records).to_string(), range]
        });
        let columns =
            [("PARTITION", Align::Right), ("RECORDS", Align::Right), ("OFFSETS", Align::Left)];
        text.push('\n');
        text.push_str(&table(columns, rows));
        text
    }

    /// One line for each different error, the most frequent one first.
    pub(crate) fn failures(&self) -> Vec<String> {
        let mut failures: Vec<&Failure> = self.errors.iter().collect();
        failures.sort_by_key(|failure| std::cmp::Reverse(failure.records));
        let lines = failures.into_iter().map(|failure| {
            let Failure { text, records: number, first_line } = failure;
            format!("{} failed, the first in line {first_line}: {text}", records(*number))
        });
        lines.collect()
    }
}

/// Formats a number of records as `1 record` or `1,707 records`.
pub(crate) fn records(n: u64) -> String {
    if n == 1 { "1 record".to_owned() } else { format!("{} records", count(n)) }
}

/// Formats milliseconds with three digits: `0.412 ms`, `23.1 ms`.
fn milliseconds(duration: Duration) -> String {
    let ms = duration.as_secs_f64() * 1000.0;
    let digits = if ms < 1.0 { 3 } else { 1 };
    format!("{ms:.digits$} ms")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_failures_get_one_delayed_warning() {
        let mut totals = Totals::new();
        let started_at = Instant::now();
        totals.failed(1, "too large");
        totals.failed(2, "too large");
        assert_eq!(totals.take_warning(started_at), None);
        let later = Instant::now() + WARNING_DELAY;
        assert_eq!(
            totals.take_warning(later).unwrap(),
            "2 records failed so far; a recent error: too large"
        );
        assert_eq!(totals.take_warning(later), None);
    }

    #[test]
    fn report_has_rates_waits_and_partitions() {
        let mut totals = Totals::new();
        for offset in 0..1500 {
            totals.acknowledged(0, Some(offset + 7), 100, Duration::from_millis(2));
        }
        totals.acknowledged(11, Some(3), 50, Duration::from_millis(40));
        let report = totals.report("topic t on a:1", Duration::from_secs(2));
        assert_eq!(
            report,
            "1,501 records acknowledged, 150.05 kB of keys and values, in 2.00 s: 750 records/s, \
             75.03 kB/s\nto topic t on a:1\nfrom send to acknowledgement: p50 2.0 ms, p99 2.0 \
             ms\n\nPARTITION  RECORDS  OFFSETS\n        0    1,500  7–1506\n       11        1  \
             3–3\n"
        );
    }

    #[test]
    fn without_offsets_and_without_records() {
        let mut totals = Totals::new();
        assert_eq!(totals.report("x", Duration::ZERO).lines().count(), 2);
        totals.acknowledged(0, None, 1, Duration::ZERO);
        assert!(totals.report("x", Duration::ZERO).contains("1 record acknowledged"));
        assert!(totals.report("x", Duration::ZERO).ends_with("        0        1  unknown\n"));
    }

    #[test]
    fn each_error_has_one_line() {
        let mut totals = Totals::new();
        totals.failed(3, "too large");
        for line in 4..1_300 {
            totals.failed(line, "timed out");
        }
        assert_eq!(totals.records_failed(), 1_297);
        assert_eq!(
            totals.failures(),
            [
                "1,296 records failed, the first in line 4: timed out",
                "1 record failed, the first in line 3: too large"
            ]
        );
    }

    #[test]
    fn number_of_listed_errors_is_limited() {
        let mut totals = Totals::new();
        for line in 0..100 {
            totals.failed(line, line);
        }
        let failures = totals.failures();
        assert_eq!(failures.len(), MAX_DISTINCT_ERRORS + 1);
        assert_eq!(failures[0], "80 records failed, the first in line 20: other errors");
    }
}
