//! [`Warning`]: what the user must know besides the verdict. Most warnings say what looks wrong in
//! the runs without faults.
//!
//! These runs define the right result, so a mistake that needs no fault would become a part of the
//! reference. Only the user knows whether it is one. A program may write a record twice on purpose,
//! or keep its offsets in a database. So a warning never changes a verdict.

use std::collections::{BTreeMap, BTreeSet};

use super::completion::{Commits, Sample};
use super::ids::{InputLines, Tracer};
use super::items::{Excerpt, Item, Items};
use super::judgement::Source;
use super::reference::{CompareOptions, WholeOutput};
use super::result::{OutputRecord, RunResult};
use super::story::LineIndex;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Warning {
    /// With the extra copies.
    Duplicates(Source, Excerpt),
    /// With the records that follow the result of a later input with the same key.
    Reordered(Source, Excerpt),
    NoCommits,
    /// With the number of records at the end of the input that were not committed.
    UncommittedEnd(u64),
    /// The lines of `--observe` are compared, but no proxy can hold the writes behind them. A crash
    /// then has to fall between an early commit and its write, which may be milliseconds apart.
    WritesNotHeld,
}

/// Returns the warnings about the results of the runs without faults, which need not agree. Each is
/// about the run in which it is worst.
pub(crate) fn inspect_results(runs: &[&RunResult], options: &CompareOptions) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for output in WholeOutput::all(runs, options) {
        let mut duplicates = Items::default();
        let mut reordered = Items::default();

        for records in &output.runs {
            let items: Items = records.iter().map(entry).collect();
            let tracer = options.input.tracer(&items);

            // Equal records that cannot be traced may be the results of different inputs, such as a
            // count that has not changed.
            if tracer.has_links() || output.differs_in_copies {
                keep_larger(&mut duplicates, items.without(&items.clone().without_duplicates()));
            }
            // The observed lines are sorted, so their order says nothing.
            if output.source.topic().is_some() {
                keep_larger(&mut reordered, find_late_records(records, &tracer, &options.input));
            }
        }

        if !duplicates.is_empty() {
            warnings.push(Warning::Duplicates(output.source.clone(), duplicates.excerpt()));
        }
        if !reordered.is_empty() {
            warnings.push(Warning::Reordered(output.source, reordered.excerpt()));
        }
    }
    warnings
}

/// `last` is the end of a run without faults, in which the program has had the whole timeout to
/// commit its input.
pub(crate) fn inspect_commits(last: Sample) -> Option<Warning> {
    match last.commits {
        _ if last.fed == 0 || !last.is_fetched => None,
        Commits::None => Some(Warning::NoCommits),
        Commits::Behind(records @ 1..) => Some(Warning::UncommittedEnd(records)),
        Commits::Behind(0) | Commits::AtEnd => None,
    }
}

/// Returns the records that a later input has overtaken.
///
/// Kafka orders only the records of one partition, and a program owes that order only to inputs
/// with the same topic and key. Only the first result of each input counts, because a duplicate, or
/// a shipment that follows a batch of invoices, does not change the order.
fn find_late_records(
    records: &[(Item, OutputRecord)],
    tracer: &Tracer,
    input: &InputLines,
) -> Items {
    let mut seen_by_key = BTreeMap::<_, BTreeSet<LineIndex>>::new();
    let mut late = Vec::new();

    for pair @ (item, record) in records {
        let Some(line) = tracer.line_of(item) else { continue };
        let Some(input_key) = input.ordering_key(line) else { continue };

        let seen = seen_by_key.entry((input_key, &record.key, record.partition)).or_default();
        // This is the first result of its input, and a later input has had a result already.
        if seen.insert(line) && seen.last() != Some(&line) {
            late.push(entry(pair));
        }
    }
    late.into_iter().collect()
}

fn entry((item, record): &(Item, OutputRecord)) -> (Item, String) {
    (item.clone(), record.describe())
}

fn keep_larger(kept: &mut Items, other: Items) {
    if other.total() > kept.total() {
        *kept = other;
    }
}
