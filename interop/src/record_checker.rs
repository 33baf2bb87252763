//! Decides which records of a test were lost, doubled, phantom or reordered. The checker knows
//! nothing about clients and brokers.
//!
//! A test adds each record that its consumers read to a [`ReadHistory`]. [`ReadHistory::check`]
//! compares this history with what the producers have reported, and returns a [`RecordReport`]. A
//! record is represented by any value that identifies it and that sorts in the order of sending,
//! such as its number, or its partition and offset.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug, Display};

use anyhow::{Result, ensure};

/// The text of a report names this many records for each kind of defect.
const NAMED_RECORDS: usize = 10;

/// How often the consumers may read a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliverySemantics {
    /// Every further copy of a record is a defect.
    ExactlyOnce,
    /// Further copies are only counted. For example, a group reads its uncommitted records again
    /// after a rebalance.
    AtLeastOnce,
}

/// What is known about records that were sent together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendStatus {
    /// All of the records must be read.
    Acknowledged,
    /// The producer has failed without knowing the result. The records are one transaction, so
    /// either all or none of them must be read.
    InDoubt,
    /// Each of the records may be missing, for example because it is still in flight, or because
    /// compaction may have removed it.
    Optional,
    /// None of the records may be read, because they were refused or aborted.
    NotWritten,
}

/// The records that the consumers of a test have read.
#[derive(Debug, Default)]
pub struct ReadHistory<R> {
    copies: BTreeMap<R, usize>,
    highest_by_sequence: BTreeMap<String, R>,
    /// The records that were read after a higher record of their sequence.
    late: BTreeSet<R>,
}

impl<R: Clone + Ord> ReadHistory<R> {
    /// Adds a record whose order is not guaranteed, as in a share group.
    pub fn add_unordered(&mut self, record: R) {
        *self.copies.entry(record).or_default() += 1;
    }

    /// Adds the next record of a sequence that must be in ascending order, such as the records that
    /// one consumer reads from one partition.
    pub fn add_ordered(&mut self, sequence: &str, record: R) {
        let highest =
            self.highest_by_sequence.entry(sequence.to_owned()).or_insert_with(|| record.clone());
        if record < *highest {
            self.late.insert(record.clone());
        } else {
            highest.clone_from(&record);
        }
        self.add_unordered(record);
    }

    /// Returns the number of different records that were read.
    pub fn record_count(&self) -> usize {
        self.copies.len()
    }

    /// Returns the highest record of each sequence.
    pub fn highest_records(&self) -> impl Iterator<Item = &R> {
        self.highest_by_sequence.values()
    }

    /// Compares the history with `sends`, which must contain all records that were sent. Any other
    /// record that was read is a phantom.
    pub fn check(
        &self,
        sends: impl IntoIterator<Item = (impl IntoIterator<Item = R>, SendStatus)>,
        semantics: DeliverySemantics,
    ) -> RecordReport<R> {
        let mut lost = Vec::new();
        let mut excused = 0;
        let mut never_sent: BTreeSet<&R> = self.copies.keys().collect();
        let mut phantom = Vec::new();
        for (records, status) in sends {
            let (present, missing): (Vec<R>, Vec<R>) =
                records.into_iter().partition(|record| self.copies.contains_key(record));
            for record in &present {
                never_sent.remove(record);
            }
            match status {
                SendStatus::Optional => excused += missing.len(),
                SendStatus::InDoubt if present.is_empty() => excused += missing.len(),
                SendStatus::Acknowledged | SendStatus::InDoubt => lost.extend(missing),
                SendStatus::NotWritten => phantom.extend(present),
            }
        }
        phantom.extend(never_sent.into_iter().cloned());

        let repeats =
            self.copies.iter().flat_map(|(record, copies)| std::iter::repeat_n(record, copies - 1));
        let (doubled, redelivered) = match semantics {
            DeliverySemantics::ExactlyOnce => (repeats.cloned().collect(), 0),
            DeliverySemantics::AtLeastOnce => (Vec::new(), repeats.count()),
        };
        // A consumer that reads 1, 2, 1 has gone back, but the second 1 is a repeat, and is already
        // counted as one.
        let reordered =
            self.late.iter().filter(|record| self.copies[record] == 1).cloned().collect();
        RecordReport {
            read: self.record_count(),
            redelivered,
            excused,
            lost,
            doubled,
            phantom,
            reordered,
        }
    }
}

/// The defects of a history, and the number of records to which an exception applies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordReport<R> {
    /// The number of different records that were read.
    pub read: usize,
    /// The number of further copies that [`DeliverySemantics::AtLeastOnce`] allows.
    pub redelivered: usize,
    /// The number of missing records whose [`SendStatus`] allows that.
    pub excused: usize,
    /// Acknowledged records that were not read, and the rest of a transaction that was only read in
    /// part.
    pub lost: Vec<R>,
    /// Records that were read more than once, with one entry for each further copy.
    pub doubled: Vec<R>,
    /// Records that were read although they were refused, aborted or never sent.
    pub phantom: Vec<R>,
    /// Records that were read after a higher record of their sequence.
    pub reordered: Vec<R>,
}

impl<R: Debug> RecordReport<R> {
    /// Returns the report if it has no defects.
    ///
    /// # Errors
    /// If it has defects. The error is the text of the report.
    pub fn into_result(self) -> Result<Self> {
        ensure!(self.defects().iter().all(|(_, records)| records.is_empty()), "{self}");
        Ok(self)
    }

    fn defects(&self) -> [(&str, &[R]); 4] {
        [
            ("lost", &self.lost),
            ("doubled", &self.doubled),
            ("phantom", &self.phantom),
            ("reordered", &self.reordered),
        ]
    }
}

impl<R: Debug> Display for RecordReport<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} records read", self.read)?;
        for (name, count) in
            [("redelivered", self.redelivered), ("allowed to be missing", self.excused)]
        {
            if count > 0 {
                write!(f, ", {count} {name}")?;
            }
        }
        for (name, records) in self.defects() {
            if !records.is_empty() {
                let first = &records[..records.len().min(NAMED_RECORDS)];
                write!(f, ", {} {name} (first: {first:?})", records.len())?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom as _;
    use rand::{RngExt as _, SeedableRng as _};

    use super::DeliverySemantics::{AtLeastOnce, ExactlyOnce};
    use super::SendStatus::{Acknowledged, InDoubt, NotWritten, Optional};
    use super::*;

    const PARTITIONS: usize = 3;
    const SENDS: usize = 20;
    /// Each send has this many records, so that it has two in each partition.
    const SEND_SIZE: usize = 2 * PARTITIONS;

    /// Generates a correct history for each seed, and checks it after `plant` has added a defect to
    /// the reads and to the expected report. `plant` also gets the first record of a send with
    /// `status`. All records of that send were read, unless they were not written.
    fn check_histories(
        status: SendStatus,
        plant: impl Fn(usize, &mut Vec<usize>, &mut RecordReport<usize>),
    ) {
        for seed in 0..500 {
            let mut random = StdRng::seed_from_u64(seed);
            let semantics = *[ExactlyOnce, AtLeastOnce].choose(&mut random).unwrap();
            let mut sends = Vec::new();
            let mut reads = Vec::new();
            let mut expected = RecordReport::default();
            let target = random.random_range(0..SENDS) * SEND_SIZE;
            for first in (0..SENDS * SEND_SIZE).step_by(SEND_SIZE) {
                let other =
                    *[Acknowledged, InDoubt, Optional, NotWritten].choose(&mut random).unwrap();
                let (status, has_gaps) =
                    if first == target { (status, false) } else { (other, random.random()) };
                for record in first..first + SEND_SIZE {
                    match status {
                        NotWritten => {}
                        InDoubt if has_gaps => expected.excused += 1,
                        Optional if has_gaps && random.random() => expected.excused += 1,
                        _ => reads.push(record),
                    }
                }
                sends.push((first..first + SEND_SIZE, status));
            }
            let mut repeats = reads.clone();
            repeats
                .retain(|record| semantics == AtLeastOnce && *record < target && random.random());
            // The consumer reads one partition first, which changes the order between partitions,
            // but not within them.
            reads.sort_by_key(|record| record % PARTITIONS != 1);
            plant(target, &mut reads, &mut expected);
            expected.read = BTreeSet::from_iter(&reads).len();
            if semantics == AtLeastOnce {
                expected.redelivered = repeats.len() + std::mem::take(&mut expected.doubled).len();
            }

            let mut history = ReadHistory::default();
            for record in reads.into_iter().chain(repeats) {
                history.add_ordered(&(record % PARTITIONS).to_string(), record);
            }
            assert_eq!(history.check(sends, semantics), expected, "seed {seed}");
        }
    }

    #[test]
    fn correct_histories_have_no_defects() {
        check_histories(Acknowledged, |_, _, _| {});
    }

    #[test]
    fn missing_record_of_an_acknowledged_or_partly_read_send_is_lost() {
        for status in [Acknowledged, InDoubt] {
            check_histories(status, |record, reads, expected| {
                reads.retain(|read| *read != record);
                expected.lost = vec![record];
            });
        }
    }

    #[test]
    fn further_copies_are_doubled_unless_redelivery_is_allowed() {
        for status in [Acknowledged, InDoubt, Optional] {
            check_histories(status, |record, reads, expected| {
                reads.extend([record, record]);
                expected.doubled = vec![record, record];
            });
        }
    }

    #[test]
    fn aborted_record_and_record_that_was_never_sent_are_phantoms() {
        check_histories(NotWritten, |record, reads, expected| {
            expected.phantom = vec![record, record + SENDS * SEND_SIZE];
            reads.extend(&expected.phantom);
            reads.sort_unstable();
        });
    }

    #[test]
    fn record_after_a_later_one_of_its_partition_is_reordered() {
        check_histories(Acknowledged, |record, reads, expected| {
            reads.retain(|read| *read != record);
            reads.push(record);
            expected.reordered = vec![record];
        });
    }

    #[test]
    fn each_defect_is_an_error_that_names_its_records() {
        let correct =
            || RecordReport { read: 9, redelivered: 2, excused: 3, ..RecordReport::default() };
        assert!(correct().into_result().is_ok());
        for (name, report) in [
            ("lost", RecordReport { lost: vec![7], ..correct() }),
            ("doubled", RecordReport { doubled: vec![7], ..correct() }),
            ("phantom", RecordReport { phantom: vec![7], ..correct() }),
            ("reordered", RecordReport { reordered: vec![7], ..correct() }),
        ] {
            let text = format!(
                "9 records read, 2 redelivered, 3 allowed to be missing, 1 {name} (first: [7])"
            );
            assert_eq!(report.into_result().unwrap_err().to_string(), text);
        }
    }
}
