//! [`QueueHistory`]: collects the output of the workers.
//!
//! A line is `EVENT PARTITION OFFSET VALUE`. A worker prints `accept`, `reject` or `release` before
//! it acknowledges a record, and `confirmed` when the broker has saved an accept or a reject. After
//! any input, it prints `hold` for its next records, and hangs.

use std::collections::BTreeMap;

use anyhow::{Result, bail, ensure};
use milena_interop::record_checker::ReadHistory;

use crate::support::Library;

#[derive(Default)]
pub(crate) struct QueueHistory {
    /// The partitions and offsets that were accepted or rejected.
    pub(crate) processed: ReadHistory<(i64, i64)>,
    pub(crate) confirmed: ReadHistory<(i64, i64)>,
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
            "accept" | "reject" => self.processed.add_unordered(record),
            "confirmed" => self.confirmed.add_unordered(record),
            _ => {}
        }
        *self.counts.entry(library).or_default().entry(event.to_owned()).or_default() += 1;
        Ok(())
    }

    pub(crate) fn count(&self, library: Library, event: &str) -> usize {
        self.counts.get(&library).and_then(|counts| counts.get(event)).copied().unwrap_or(0)
    }
}
