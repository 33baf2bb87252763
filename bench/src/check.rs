//! Reads all records back. Each acknowledged record must be in the topic once, and in order.

use std::collections::{BTreeMap, HashSet};

use anyhow::{Context as _, Result, ensure};
use milena::consumer::StartAt;
use milena::{Consumer, TopicPartition};

use crate::runtime::block_on;

/// The content of a topic: the first eight bytes of each value as a number, in order, by partition.
#[derive(Debug, Clone, Default)]
pub struct Found(Vec<Vec<u64>>);

/// The offset in each partition up to which it was read back.
pub type Positions = BTreeMap<TopicPartition, i64>;

/// The errors in a topic. All numbers are zero if there are none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Verdict {
    /// Acknowledged records that are missing.
    pub lost: u64,
    /// Duplicate records.
    pub twice: u64,
    /// Records that come after a later one of their partition. None if the program does not number
    /// its records.
    pub disordered: Option<u64>,
}

impl Found {
    /// Reads from `positions` to the ends of the logs, and moves `positions` there.
    ///
    /// # Errors
    /// The records cannot be read within two minutes.
    pub fn read(bootstrap: &str, positions: &mut Positions) -> Result<Self> {
        block_on(read(bootstrap, positions, 0)).context("reading the records back")
    }

    /// Reads the committed records. Each partition must end with the marker of a transaction.
    ///
    /// # Errors
    /// Like [`read`](Self::read).
    pub fn read_committed(bootstrap: &str, positions: &mut Positions) -> Result<Self> {
        block_on(read(bootstrap, positions, 1)).context("reading the records back")
    }

    /// It is an error unless the number of records is `acknowledged`.
    pub fn expect(&self, acknowledged: u64) -> Result<()> {
        ensure!(
            self.len() == acknowledged,
            "{acknowledged} records were acknowledged, but {} were read back",
            self.len()
        );
        Ok(())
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

/// The last `markers` offsets of each partition are no records.
async fn read(bootstrap: &str, positions: &mut Positions, markers: i64) -> Result<Found> {
    let mut consumer =
        Consumer::builder(bootstrap).set("isolation.level", "read_committed").build()?;
    let ends = consumer
        .offsets_for(positions.keys().map(|partition| (partition.clone(), StartAt::End)))
        .await?;
    let mut unread = positions.clone();
    unread.retain(|partition, from| *from < ends[partition] - markers);
    consumer.assign(
        unread.iter().map(|(partition, from)| (partition.clone(), StartAt::Offset(*from))),
    )?;
    let mut found = BTreeMap::<_, Vec<_>>::new();
    while !unread.is_empty() {
        let fetched = consumer.poll().await?.context("the consumer was closed")?;
        let partition = TopicPartition::new(&*fetched.topic, fetched.partition);
        if fetched.next_offset >= ends[&partition] - markers {
            unread.remove(&partition);
        }
        let numbers = found.entry(partition).or_default();
        for record in &fetched {
            let value = record?.value;
            let number = value.as_deref().and_then(|value| value.first_chunk()).copied();
            numbers.push(number.map_or(u64::MAX, u64::from_be_bytes));
        }
    }
    consumer.close().await;
    *positions = ends;
    Ok(Found(found.into_values().collect()))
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
        assert_eq!([6, 7, 8].map(|count| found.expect(count).is_ok()), [false, true, false]);
        assert_eq!(found.judge_counted(6, 6), Verdict { lost: 0, twice: 1, disordered: None });
        assert_eq!(found.judge_counted(9, 9), Verdict { lost: 2, twice: 0, disordered: None });
    }
}
