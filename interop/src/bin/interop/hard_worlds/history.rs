//! [`RunHistory`]: what the programs of a run have reported, and the [`Figures`] that follow from
//! it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use anyhow::{Context as _, Result, bail};
use milena_interop::record_checker::{DeliverySemantics, ReadHistory, RecordReport, SendStatus};

/// The result of one client in one world. Less is better. [`RecordReport`] defines the first four
/// figures.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Figures {
    pub(super) lost: usize,
    pub(super) doubled: usize,
    pub(super) reordered: usize,
    pub(super) phantom: usize,
    /// Records that were read again after a session timeout, as expected. They are no defect.
    pub(super) redelivered: usize,
    /// Records with an error.
    pub(super) failed: usize,
    /// Fatal errors, after which the program needed a new client.
    pub(super) restarts: usize,
    /// 1 if the work did not end, or the program crashed.
    pub(super) stalled: usize,
    pub(super) seconds: usize,
    /// The traffic of both directions.
    pub(super) kilobytes: usize,
}

/// The redeliveries that a session timeout must cause (behaviour consumer_39): each record from the
/// group's commit to the last one that the member has read, once.
#[derive(Default)]
struct ExpectedRedeliveries {
    /// The numbers of the records that were read, by partition. They ascend with the offsets, which
    /// begin at 0 and have no gaps.
    logs: BTreeMap<usize, BTreeSet<usize>>,
    /// The records that must still be redelivered.
    due: BTreeSet<usize>,
    count: usize,
}

impl ExpectedRedeliveries {
    fn expect_from(&mut self, partition: usize, committed: usize) {
        self.due.extend(self.logs.entry(partition).or_default().iter().skip(committed));
    }

    /// Notes a record that was read. Returns whether it is an expected redelivery.
    fn note_record(&mut self, partition: usize, number: usize) -> bool {
        self.logs.entry(partition).or_default().insert(number);
        let is_expected = self.due.remove(&number);
        self.count += usize::from(is_expected);
        is_expected
    }
}

#[derive(Default)]
pub(super) struct RunHistory {
    /// The results of single records, or of transactions.
    results: Vec<(Range<usize>, SendStatus)>,
    /// The numbers of the records that were sent, and have no result yet.
    pub(super) in_flight: BTreeSet<usize>,
    pub(super) reads: ReadHistory<usize>,
    redeliveries: ExpectedRedeliveries,
    pub(super) failed_records: usize,
    restarts: usize,
    pub(super) first_error: Option<String>,
}

impl RunHistory {
    /// Adds a line that a program has printed. `programs` describes the lines.
    pub(super) fn add_line(&mut self, process: usize, line: &str) -> Result<()> {
        let (kind, rest) = line.split_once(' ').unwrap_or((line, ""));
        let mut words = rest.splitn(3, ' ');
        let mut number = || {
            words
                .next()
                .and_then(|word| word.parse::<usize>().ok())
                .with_context(|| format!("invalid line: {line}"))
        };
        let status = match kind {
            "ready" | "closed" => return Ok(()),
            "restarted" => {
                self.restarts += 1;
                self.first_error.get_or_insert_with(|| line.to_owned());
                return Ok(());
            }
            "record" => {
                let partition = number()?;
                let number = number()?;
                if !self.redeliveries.note_record(partition, number) {
                    self.reads.add_ordered(&format!("{process} {partition}"), number);
                }
                return Ok(());
            }
            "timed-out" => {
                let partition = number()?;
                self.redeliveries.expect_from(partition, number()?);
                return Ok(());
            }
            "ok" => SendStatus::Acknowledged,
            "failed" => SendStatus::InDoubt,
            "refused" | "aborted" => SendStatus::NotWritten,
            _ => bail!("invalid line: {line}"),
        };
        let first = number()?;
        let count = number()?;
        if matches!(kind, "failed" | "refused") {
            self.failed_records += count;
            self.first_error.get_or_insert_with(|| line.to_owned());
        }
        self.results.push((first..first + count, status));
        (first..first + count).for_each(|number| _ = self.in_flight.remove(&number));
        Ok(())
    }

    /// The topic was deleted, so the records that have a result by now may be missing.
    pub(super) fn excuse_deleted_records(&mut self) {
        self.results.iter_mut().for_each(|(_, status)| *status = SendStatus::Optional);
    }

    /// Returns the figures that are about records, and the report that names these records.
    pub(super) fn figures(&self) -> (Figures, RecordReport<usize>) {
        let in_flight =
            self.in_flight.iter().map(|&number| (number..number + 1, SendStatus::Optional));
        // Duplicates count in all worlds, because we compare them with those of the other client
        // even where the settings allow them.
        let mut report = self
            .reads
            .check(self.results.iter().cloned().chain(in_flight), DeliverySemantics::ExactlyOnce);
        report.redelivered = self.redeliveries.count;
        // A member that starts after the group's commit has skipped these records.
        report.lost.extend(&self.redeliveries.due);

        let figures = Figures {
            lost: report.lost.len(),
            doubled: report.doubled.len(),
            reordered: report.reordered.len(),
            phantom: report.phantom.len(),
            redelivered: report.redelivered,
            failed: self.failed_records,
            restarts: self.restarts,
            ..Figures::default()
        };
        (figures, report)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each text has the lines of one process, separated by commas.
    fn figures(processes: &[&str]) -> Figures {
        let mut history = RunHistory::default();
        for (process, lines) in processes.iter().enumerate() {
            lines.split(", ").for_each(|line| history.add_line(process, line).unwrap());
        }
        history.figures().0
    }

    #[test]
    fn each_defect_is_counted_as_its_figure() {
        let none = Figures::default;
        let cases = [
            (["ok 0 3", "record 0 0, record 1 2, record 0 1"], none()),
            (["ok 0 3", "record 0 1"], Figures { lost: 2, ..none() }),
            (["ok 0 2", "record 0 0, record 0 1, record 0 0"], Figures { doubled: 1, ..none() }),
            (["ok 0 1, record 0 0", "record 0 0"], Figures { doubled: 1, ..none() }),
            (["ok 0 3", "record 0 2, record 0 0, record 0 1"], Figures { reordered: 2, ..none() }),
            (["ok 0 2, record 0 1", "record 0 0"], none()),
            (["aborted 0 2", "record 0 1"], Figures { phantom: 1, ..none() }),
            (["refused 0 1 too large", "record 0 0"], Figures { phantom: 1, failed: 1, ..none() }),
            (
                ["failed 0 1 timeout, failed 1 1 timeout", "record 0 0"],
                Figures { failed: 2, ..none() },
            ),
            (["failed 0 3 fenced", "record 0 0"], Figures { lost: 2, failed: 3, ..none() }),
            (["restarted fenced", "closed"], Figures { restarts: 1, ..none() }),
        ];
        for (processes, expected) in cases {
            assert_eq!(figures(&processes), expected, "{processes:?}");
        }
    }

    #[test]
    fn session_timeout_explains_exactly_the_uncommitted_records_of_its_partition() {
        let before = "ok 0 4, record 0 0, record 1 1, record 0 2, record 0 3, timed-out 0 1";
        let expected = || Figures { redelivered: 2, ..Figures::default() };
        let cases = [
            ("record 0 2, record 0 3", expected()),
            ("record 0 0, record 0 2, record 0 3", Figures { doubled: 1, ..expected() }),
            ("record 0 2, record 0 3, record 0 3", Figures { doubled: 1, ..expected() }),
            ("record 0 2, record 0 3, record 1 1", Figures { doubled: 1, ..expected() }),
            ("record 0 3", Figures { lost: 1, redelivered: 1, ..expected() }),
        ];
        for (after, expected) in cases {
            assert_eq!(figures(&[&format!("{before}, {after}")]), expected, "{after}");
        }
    }
}
