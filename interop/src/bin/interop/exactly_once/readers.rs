//! [`Readers`]: Java's and Milena's consumers read the output during the whole run. Its values must
//! count up without gaps and repeats.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use milena::{Producer, Record};
use milena_interop::Program;
use milena_interop::record_checker::{DeliverySemantics, ReadHistory, RecordReport, SendStatus};
use tokio::time::interval;

use super::OUTPUT;
use super::milena_clients::from_beginning;
use crate::support::{Library, PARTITIONS, TIMEOUT};

/// The key of the last record of each partition.
const END: &str = "END";

/// Which records form one series of values.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Series {
    /// Those of a partition, from 0.
    Partition,
    /// Those of a key, from 1.
    Key,
}

/// The numbers of records that one consumer has read.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct ReadCounts {
    pub(crate) by_partition: [i64; PARTITIONS as usize],
    pub(crate) by_key: BTreeMap<String, i64>,
    ends: i32,
}

/// What one consumer has read.
struct OutputHistory {
    series: Series,
    counts: ReadCounts,
    /// The name of the series and the value of each record.
    values: ReadHistory<(String, i64)>,
}

impl OutputHistory {
    fn new(series: Series) -> Self {
        Self { series, counts: ReadCounts::default(), values: ReadHistory::default() }
    }

    fn add(&mut self, line: &str) -> Result<()> {
        let [partition, key, value] = line.split(' ').collect::<Vec<_>>()[..] else {
            bail!("expected three words")
        };
        if key == END {
            self.counts.ends += 1;
            return Ok(());
        }
        self.counts.by_partition[partition.parse::<usize>()?] += 1;
        *self.counts.by_key.entry(key.to_owned()).or_default() += 1;
        let series = if self.series == Series::Key { key } else { partition };
        self.values.add_ordered(series, (series.to_owned(), value.parse()?));
        Ok(())
    }

    /// The values of a series are committed in order, so each value below the highest one that was
    /// read must have been read as well.
    fn check(&self) -> RecordReport<(String, i64)> {
        let first = i64::from(self.series == Series::Key);
        let sends = self.values.highest_records().map(|(series, last)| {
            ((first..=*last).map(|value| (series.clone(), value)), SendStatus::Acknowledged)
        });
        self.values.check(sends, DeliverySemantics::ExactlyOnce)
    }
}

pub(crate) struct Readers {
    readers: [(Library, Program, OutputHistory); 2],
}

impl Readers {
    pub(crate) fn start(bootstrap: &str, series: Series) -> Result<Self> {
        let start = |library: Library| {
            anyhow::Ok((
                library,
                library.start(&["read", bootstrap, OUTPUT])?,
                OutputHistory::new(series),
            ))
        };
        Ok(Self { readers: [start(Library::Milena)?, start(Library::Java)?] })
    }

    pub(crate) fn counts(&self) -> &ReadCounts {
        &self.readers[0].2.counts
    }

    /// Checks the output that was read so far.
    pub(crate) fn check(&self) -> Result<()> {
        for (library, _, history) in &self.readers {
            history
                .check()
                .into_result()
                .with_context(|| format!("{library:?} has read wrong records"))?;
        }
        Ok(())
    }

    /// Reads the output until `is_done` is true for both readers.
    pub(crate) async fn read_until(
        &mut self,
        mut is_done: impl FnMut(&ReadCounts) -> Result<bool>,
    ) -> Result<()> {
        let started_at = Instant::now();
        let mut ticks = interval(Duration::from_millis(50));
        loop {
            let mut are_done = true;
            for (library, program, history) in &mut self.readers {
                for line in program.available_lines()? {
                    history.add(&line).with_context(|| format!("{library:?} has read `{line}`"))?;
                }
                are_done &= is_done(&history.counts)?;
                if !are_done && started_at.elapsed() >= TIMEOUT {
                    bail!(
                        "timed out: {library:?} has read {:?}; {}",
                        history.counts,
                        history.check()
                    );
                }
            }
            if are_done {
                return Ok(());
            }
            ticks.tick().await;
        }
    }

    /// Reads the output to its end, which no open transaction may block. Returns a summary.
    pub(crate) async fn finish(&mut self, bootstrap: &str) -> Result<String> {
        let producer = Producer::builder(bootstrap).build()?;
        for partition in 0..PARTITIONS {
            producer
                .send(Record::to(OUTPUT).partition(partition).key(END).value("0"))
                .await?
                .await?;
        }
        self.read_until(|counts| Ok(counts.ends == PARTITIONS)).await?;
        self.check()?;
        ensure!(
            self.readers[0].2.counts == self.readers[1].2.counts,
            "the readers have read different records"
        );
        let mut consumer = from_beginning(bootstrap, OUTPUT, "read_uncommitted")?;
        let mut written = 0;
        let mut ends = 0;
        while ends < i64::from(PARTITIONS) {
            for record in &consumer.poll().await?.context("the consumer was closed")? {
                ends += i64::from(record?.key.is_some_and(|key| key == END));
                written += 1;
            }
        }
        let committed: i64 = self.counts().by_partition.iter().sum();
        Ok(format!(
            "{committed} records read once, {} aborted ones hidden",
            written - ends - committed
        ))
    }
}

#[test]
fn repeated_and_missing_values_are_errors() {
    let is_valid = |series, lines: &[&str]| {
        let mut history = OutputHistory::new(series);
        lines.iter().all(|line| history.add(line).is_ok()) && history.check().into_result().is_ok()
    };
    assert!(is_valid(Series::Partition, &["0 a 0", "1 a 0", "0 b 1"]));
    assert!(!is_valid(Series::Partition, &["0 a 0", "0 b 0"]));
    assert!(is_valid(Series::Key, &["0 a 1", "0 b 1", "0 a 2"]));
    assert!(!is_valid(Series::Key, &["0 a 1", "0 a 3"]));
}
