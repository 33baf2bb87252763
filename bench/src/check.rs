//! Reads all records back. Each acknowledged record must be in the topic once, and in order.

use std::collections::HashSet;

use anyhow::{Context as _, Result};
use milena::consumer::StartAt;
use milena::{Consumer, TopicPartition};

use crate::bench::block_on;

/// The content of a topic: the first eight bytes of each value as a number, in order, by partition.
#[derive(Debug, Clone, Default)]
pub struct Found(Vec<Vec<u64>>);

/// The errors in a topic. All numbers are zero if there are none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Verdict {
    /// Acknowledged records that are missing.
    pub lost: u64,
    /// Duplicate records.
    pub twice: u64,
    /// Records that come after a later one of their partition. None if the program does not number its records.
    pub disordered: Option<u64>,
}

impl Found {
    /// Reads a topic with this number of partitions from beginning to end.
    ///
    /// # Errors
    /// The topic cannot be read within two minutes.
    pub fn read(bootstrap: &str, topic: &str, partitions: usize) -> Result<Self> {
        block_on(read(bootstrap, topic, partitions))
    }

    /// The number of records.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.0.iter().map(|partition| partition.len() as u64).sum()
    }

    /// Checks the records of a program that numbers them from 0 to `sent`.
    #[must_use]
    pub fn judge_numbered(&self, sent: u64, acknowledged: u64) -> Verdict {
        let distinct: HashSet<u64> = self.0.iter().flatten().copied().collect();
        let known = distinct.iter().filter(|number| **number < sent).count() as u64;
        let disordered = |partition: &Vec<u64>| {
            let mut newest = None;
            let late = partition.iter().filter(|&&number| {
                let late = newest.is_some_and(|newest| number < newest);
                newest = newest.max(Some(number));
                late
            });
            late.count() as u64
        };
        Verdict {
            lost: acknowledged.saturating_sub(known),
            twice: self.len() - distinct.len() as u64,
            disordered: Some(self.0.iter().map(disordered).sum()),
        }
    }

    /// Checks only the number of records, for programs that do not number them.
    #[must_use]
    pub fn judge_counted(&self, sent: u64, acknowledged: u64) -> Verdict {
        let found = self.len();
        Verdict {
            lost: acknowledged.saturating_sub(found),
            twice: found.saturating_sub(sent),
            disordered: None,
        }
    }
}

async fn read(bootstrap: &str, topic: &str, partitions: usize) -> Result<Found> {
    let mut consumer = Consumer::builder(bootstrap).build().context("building a consumer")?;
    let ids = 0..i32::try_from(partitions)?;
    let all_at = |start| ids.clone().map(move |id| (TopicPartition::new(topic, id), start));
    let ends = consumer.offsets_for(all_at(StartAt::End)).await.context("asking for the logs' ends")?;
    let ends: Vec<i64> = ends.into_values().collect();
    consumer.assign(all_at(StartAt::Beginning))?;
    let mut found = vec![Vec::new(); partitions];
    let mut left: HashSet<usize> = (0..partitions).filter(|partition| ends[*partition] > 0).collect();
    while !left.is_empty() {
        let fetched = consumer.poll().await.context("fetching")?.context("the consumer was closed")?;
        let partition = usize::try_from(fetched.partition)?;
        for record in &fetched {
            let value = record.context("reading a record")?.value;
            let number =
                value.as_deref().and_then(|value| value.first_chunk()).copied().map(u64::from_be_bytes);
            found[partition].push(number.unwrap_or(u64::MAX));
        }
        if fetched.next_offset >= ends[partition] {
            left.remove(&partition);
        }
    }
    consumer.close().await;
    Ok(Found(found))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_duplicate_and_reordered_records_are_counted() {
        let found = Found(vec![vec![0, 2, 4], vec![1, 5, 3, 3]]);
        let verdict = Verdict { lost: 0, twice: 1, disordered: Some(2) };
        assert_eq!(found.judge_numbered(6, 6), verdict);
        assert_eq!(found.judge_numbered(8, 7), Verdict { lost: 1, ..verdict });
        assert_eq!(found.judge_counted(6, 6), Verdict { lost: 0, twice: 1, disordered: None });
        assert_eq!(found.judge_counted(9, 9), Verdict { lost: 2, twice: 0, disordered: None });
    }
}
