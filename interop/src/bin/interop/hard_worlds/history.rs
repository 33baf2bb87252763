//! [`RunHistory`]: what the programs of a run have reported, and the [`Figures`] that follow from it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use anyhow::{Context as _, Result, bail};

/// The result of one client in one world. Less is better.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Figures {
    /// Records that are acknowledged but not in the log, or committed by a group but not handled. Also the rest of half a transaction.
    pub(super) lost: usize,
    pub(super) doubled: usize,
    /// Records that follow a later record of their partition.
    pub(super) reordered: usize,
    /// Records that are in the log, although the client has reported them as aborted or not written.
    pub(super) phantom: usize,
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

#[derive(Clone, Copy, PartialEq, Eq)]
enum SendResult {
    Acknowledged,
    MaybeWritten,
    NotWritten,
    AbortedOnPurpose,
}

#[derive(Default)]
pub(super) struct RunHistory {
    /// The results of single records, or of transactions.
    results: Vec<(Range<usize>, SendResult)>,
    /// The partitions and numbers of the records that each process has read, in its order.
    reads: BTreeMap<usize, Vec<(i32, usize)>>,
    restarts: usize,
    /// The numbers of the records that any process has read.
    pub(super) read_numbers: BTreeSet<usize>,
    pub(super) records_with_result: usize,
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
        let result = match kind {
            "ready" | "closed" => return Ok(()),
            "restarted" => {
                self.restarts += 1;
                self.first_error.get_or_insert_with(|| line.to_owned());
                return Ok(());
            }
            "record" => {
                let (partition, number) = (number()?.try_into()?, number()?);
                self.reads.entry(process).or_default().push((partition, number));
                self.read_numbers.insert(number);
                return Ok(());
            }
            "ok" => SendResult::Acknowledged,
            "failed" => SendResult::MaybeWritten,
            "refused" => SendResult::NotWritten,
            "aborted" => SendResult::AbortedOnPurpose,
            _ => bail!("invalid line: {line}"),
        };
        let (first, count) = (number()?, number()?);
        if matches!(result, SendResult::MaybeWritten | SendResult::NotWritten) {
            self.first_error.get_or_insert_with(|| line.to_owned());
        }
        self.results.push((first..first + count, result));
        self.records_with_result += count;
        Ok(())
    }

    /// The topic was deleted, so the records so far are in no log.
    pub(super) fn forget_results(&mut self) {
        self.results.clear();
    }

    /// Returns the figures that are about records.
    pub(super) fn figures(&self) -> Figures {
        let mut copies: Vec<usize> = Vec::new();
        for &(_, number) in self.reads.values().flatten() {
            copies.resize(copies.len().max(number + 1), 0);
            copies[number] += 1;
        }
        let doubled = copies.iter().map(|count| count.saturating_sub(1)).sum();
        let mut figures = Figures { doubled, restarts: self.restarts, ..Figures::default() };
        for (numbers, result) in &self.results {
            let present =
                numbers.clone().filter(|&number| copies.get(number).is_some_and(|&count| count > 0)).count();
            match result {
                SendResult::MaybeWritten if present == 0 => {}
                SendResult::Acknowledged | SendResult::MaybeWritten => {
                    figures.lost += numbers.len() - present;
                }
                SendResult::NotWritten | SendResult::AbortedOnPurpose => figures.phantom += present,
            }
            if matches!(result, SendResult::MaybeWritten | SendResult::NotWritten) {
                figures.failed += numbers.len();
            }
        }
        for records in self.reads.values() {
            let mut highest = BTreeMap::new();
            for &(partition, number) in records {
                let highest = highest.entry(partition).or_insert(number);
                // A step back to a record with two copies is a repeat, which counts as doubled.
                figures.reordered += usize::from(number < *highest && copies[number] == 1);
                *highest = number.max(*highest);
            }
        }
        figures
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
        history.figures()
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
            (["failed 0 1 timeout, failed 1 1 timeout", "record 0 0"], Figures { failed: 2, ..none() }),
            (["failed 0 3 fenced", "record 0 0"], Figures { lost: 2, failed: 3, ..none() }),
            (["restarted fenced", "closed"], Figures { restarts: 1, ..none() }),
        ];
        for (processes, expected) in cases {
            assert_eq!(figures(&processes), expected, "{processes:?}");
        }
    }
}
