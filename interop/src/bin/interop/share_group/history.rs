//! [`QueueHistory`]: checks the output of the workers.
//!
//! A line is `EVENT PARTITION OFFSET VALUE`. A worker prints `accept`, `reject` or `release` before it acknowledges a record, and
//! `confirmed` when the broker has saved an accept or a reject. After any input, it prints `hold` for its next records, and hangs.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, bail, ensure};

use crate::support::Library;

#[derive(Default)]
pub(crate) struct QueueHistory {
    /// The partitions and offsets that were accepted or rejected.
    processed: BTreeSet<(i32, i64)>,
    confirmed: BTreeSet<(i32, i64)>,
    pub(crate) counts: BTreeMap<Library, BTreeMap<String, usize>>,
}

impl QueueHistory {
    pub(crate) fn add(&mut self, library: Library, line: &str) -> Result<()> {
        let [event, partition, offset, value] = line.split(' ').collect::<Vec<_>>()[..] else {
            bail!("{library:?}: malformed line `{line}`")
        };
        ensure!(offset == value, "{library:?}: wrong value in `{line}`");
        let record = (partition.parse()?, offset.parse()?);
        match event {
            "accept" | "reject" => _ = self.processed.insert(record),
            "confirmed" => {
                ensure!(self.confirmed.insert(record), "{library:?}: {record:?} was settled twice");
            }
            _ => {}
        }
        *self.counts.entry(library).or_default().entry(event.to_owned()).or_default() += 1;
        Ok(())
    }

    pub(crate) fn count(&self, library: Library, event: &str) -> usize {
        self.counts.get(&library).and_then(|counts| counts.get(event)).copied().unwrap_or(0)
    }

    /// Returns the first offset of a partition that was neither accepted nor rejected.
    pub(crate) fn first_missing(&self, partition: i32) -> i64 {
        (0..i64::MAX).take_while(|offset| self.processed.contains(&(partition, *offset))).count() as i64
    }
}

#[test]
fn lost_and_twice_settled_records_are_found() -> Result<()> {
    let mut history = QueueHistory::default();
    for line in ["accept 0 0 0", "confirmed 0 0 0", "release 0 1 1", "hold 0 1 1", "reject 0 2 2"] {
        history.add(Library::Java, line)?;
    }
    assert_eq!(history.first_missing(0), 1);
    assert!(history.add(Library::Milena, "confirmed 0 0 0").is_err());
    Ok(())
}
