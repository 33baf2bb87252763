//! [`Readers`]: Java's and Milena's consumers read the output during the whole run. Its values must count up without gaps and repeats.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use milena::{Producer, Record};
use milena_interop::Program;
use tokio::time::interval;

use super::OUTPUT;
use super::milena_clients::from_beginning;
use crate::support::{Library, PARTITIONS, TIMEOUT};

/// The key of the last record of each partition.
const END: &str = "END";

/// Which records form one series of values.
#[derive(Debug, Clone, Copy)]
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

impl ReadCounts {
    fn add(&mut self, series: Series, line: &str) -> Result<()> {
        let [partition, key, value] = line.split(' ').collect::<Vec<_>>()[..] else {
            bail!("expected three words")
        };
        if key == END {
            self.ends += 1;
            return Ok(());
        }
        let of_partition = &mut self.by_partition[partition.parse::<usize>()?];
        let of_key = self.by_key.entry(key.to_owned()).or_default();
        let expected = match series {
            Series::Partition => *of_partition,
            Series::Key => *of_key + 1,
        };
        ensure!(value.parse() == Ok(expected), "expected the value {expected}");
        *of_partition += 1;
        *of_key += 1;
        Ok(())
    }
}

pub(crate) struct Readers {
    series: Series,
    readers: Vec<(Library, Program, ReadCounts)>,
}

impl Readers {
    pub(crate) fn start(bootstrap: &str, series: Series) -> Result<Self> {
        let start = |library: Library| {
            Ok((library, library.start(&["read", bootstrap, OUTPUT])?, ReadCounts::default()))
        };
        Ok(Self {
            series,
            readers: [Library::Milena, Library::Java].into_iter().map(start).collect::<Result<_>>()?,
        })
    }

    pub(crate) fn counts(&self) -> &ReadCounts {
        &self.readers[0].2
    }

    /// Checks the output until `is_done` is true for both readers.
    pub(crate) async fn read_until(
        &mut self,
        mut is_done: impl FnMut(&ReadCounts) -> Result<bool>,
    ) -> Result<()> {
        let (started_at, mut ticks) = (Instant::now(), interval(Duration::from_millis(50)));
        loop {
            let mut are_done = true;
            for (library, program, counts) in &mut self.readers {
                for line in program.available_lines()? {
                    counts
                        .add(self.series, &line)
                        .with_context(|| format!("{library:?} has read `{line}`"))?;
                }
                are_done &= is_done(counts)?;
                ensure!(
                    are_done || started_at.elapsed() < TIMEOUT,
                    "timed out: {library:?} has read {counts:?}"
                );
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
            producer.send(Record::to(OUTPUT).partition(partition).key(END).value("0")).await?.await?;
        }
        self.read_until(|counts| Ok(counts.ends == PARTITIONS)).await?;
        ensure!(self.readers[0].2 == self.readers[1].2, "the readers have read different records");
        let (mut consumer, mut written, mut ends) =
            (from_beginning(bootstrap, OUTPUT, "read_uncommitted")?, 0, 0);
        while ends < i64::from(PARTITIONS) {
            for record in &consumer.poll().await?.context("the consumer was closed")? {
                ends += i64::from(record?.key.is_some_and(|key| key == END));
                written += 1;
            }
        }
        let committed: i64 = self.counts().by_partition.iter().sum();
        Ok(format!("{committed} records read once, {} aborted ones hidden", written - ends - committed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_and_missing_values_are_errors() {
        let is_valid = |series, lines: &[&str]| {
            let mut counts = ReadCounts::default();
            lines.iter().all(|line| counts.add(series, line).is_ok())
        };
        assert!(is_valid(Series::Partition, &["0 a 0", "1 a 0", "0 b 1"]));
        assert!(!is_valid(Series::Partition, &["0 a 0", "0 b 0"]));
        assert!(is_valid(Series::Key, &["0 a 1", "0 b 1", "0 a 2"]));
        assert!(!is_valid(Series::Key, &["0 a 1", "0 a 3"]));
    }
}
