//! [`Difference`]: what a result lacks or has too much of, compared with what is expected.

use std::collections::{BTreeMap, BTreeSet};

use super::alteration::{AlteredItem, pair};
use super::dead_letters::{DeadLetter, LetterCoverage, MissingResults, cover};
use super::ids::MIN_ID_CHARS;
use super::items::{Item, Items, MAX_EXAMPLES};
use super::judgement::{Advice, Fact, Source};
use super::result::RunResult;
use super::story::LineIndex;

#[derive(Debug, Clone)]
pub(crate) struct SourceDifference {
    pub(crate) source: Source,
    /// The number of expected items. 0 for a topic that the program does not write without faults.
    pub(crate) expected: u64,
    pub(crate) missing: Items,
    /// Items that are not expected at all. An altered record is both missing and unexpected.
    pub(crate) unexpected: Items,
    /// Extra copies of expected items.
    pub(crate) duplicates: Items,
    /// Whether the missing records may be intermediate states, in whose place the program has
    /// written later ones.
    pub(crate) may_be_superseded: bool,
    /// The missing items for which an unexpected one stands.
    pub(crate) altered: Vec<AlteredItem>,
    /// The other missing items that can be traced to their input, with their texts.
    pub(crate) origins: Vec<(LineIndex, String)>,
    /// The advice to use `--id-field`, if the records of this source list their inputs.
    pub(crate) id_field_advice: Option<Advice>,
    /// Whether the records differ, but still list all their inputs.
    pub(crate) is_regrouped: bool,
    /// What is missing although its ids of `--id-field` are there.
    pub(crate) beyond_ids: Option<Box<Self>>,
    /// The missing items, as dead letters are matched with them.
    pub(super) missing_results: MissingResults,
    /// The unexpected records of a topic, in case they are dead letters.
    pub(super) letters: Vec<DeadLetter>,
}

impl SourceDifference {
    pub(crate) fn new(source: Source, expected: &Items, actual: &Items) -> Self {
        let missing = expected.without(actual);
        let (duplicates, unexpected) = actual.without(expected).split_by(expected);
        Self {
            source,
            expected: expected.total(),
            altered: pair(expected, &missing, &unexpected),
            missing,
            unexpected,
            duplicates,
            may_be_superseded: false,
            origins: Vec::new(),
            id_field_advice: None,
            is_regrouped: false,
            beyond_ids: None,
            missing_results: MissingResults::default(),
            letters: Vec::new(),
        }
    }

    /// The missing items for which no altered one stands.
    pub(crate) fn lost(&self) -> Items {
        self.missing.without(
            &self.altered.iter().map(|item| (item.expected.clone(), String::new())).collect(),
        )
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.missing.is_empty() && self.unexpected.is_empty() && self.duplicates.is_empty()
    }

    pub(crate) fn facts(&self) -> Vec<Fact> {
        let mut facts = Vec::new();
        let source = || self.source.clone();
        let expected = self.expected;

        let lost = self.lost();
        if !lost.is_empty() {
            facts.push(Fact::Missing { source: source(), items: lost.excerpt(), expected });
        }

        if !self.altered.is_empty() {
            let examples = self
                .altered
                .iter()
                .take(MAX_EXAMPLES)
                .map(|item| item.alteration.clone())
                .collect();
            facts.push(Fact::Altered {
                source: source(),
                total: self.altered.len() as u64,
                expected,
                examples,
            });
        }

        let new = self.unexpected.without(
            &self.altered.iter().map(|item| (item.actual.clone(), String::new())).collect(),
        );
        if !new.is_empty() {
            facts.push(Fact::Unexpected(source(), new.excerpt()));
        }

        if !self.duplicates.is_empty() {
            facts.push(Fact::Duplicates(self.source.clone(), self.duplicates.excerpt()));
        }
        facts
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Difference {
    pub(crate) sources: Vec<SourceDifference>,
}

impl Difference {
    /// Looks for the ids that `--drive` has printed in all keys, values and observed lines.
    ///
    /// # Errors
    /// An id is too short or was printed twice, so finding it would prove nothing.
    pub(crate) fn of_ids(ids: &[String], result: &RunResult) -> Result<Self, String> {
        let mut is_found = BTreeMap::new();
        for id in ids {
            if id.chars().count() < MIN_ID_CHARS {
                return Err(format!(
                    "--drive printed `{id}`, but an id needs at least {MIN_ID_CHARS} characters"
                ));
            }
            if is_found.insert(id.as_bytes(), false).is_some() {
                return Err(format!(
                    "--drive printed `{id}` twice, but ids must be unique, also among several \
                     copies of the command. Use random ids"
                ));
            }
        }

        let lengths: BTreeSet<usize> = ids.iter().map(String::len).collect();
        let records = result.topics.values().flatten();
        for text in
            records.flat_map(|record| record.key.iter().chain(&record.value)).chain(&result.lines)
        {
            let mut rest = text.as_bytes();
            while !rest.is_empty() {
                // Only the longest id at a position counts: `order-1000` does not prove that
                // `order-100` is there.
                let mut prefixes = lengths.iter().rev().filter_map(|length| rest.get(..*length));
                let id = prefixes.find(|prefix| is_found.contains_key(prefix));
                match id {
                    Some(id) => {
                        is_found.insert(id, true);
                        rest = &rest[id.len()..];
                    }
                    None => rest = &rest[1..],
                }
            }
        }

        let entry = |id: &String| (Item::of_line(id), id.clone());
        let found = ids.iter().filter(|id| is_found[id.as_bytes()]).map(entry).collect();
        let expected = ids.iter().map(entry).collect();
        Ok(Self { sources: vec![SourceDifference::new(Source::Accepted, &expected, &found)] })
    }

    /// The number of items that are missing although their ids of `--id-field` are there. They may
    /// still arrive.
    pub(crate) fn missing_beyond_ids(&self) -> u64 {
        let stricter = self.sources.iter().filter_map(|source| source.beyond_ids.as_deref());
        stricter.map(|source| source.missing.total()).sum()
    }

    /// The number of missing items. Records that are only grouped differently do not count, because
    /// waiting for them would be in vain.
    pub(crate) fn missing(&self) -> u64 {
        self.sources
            .iter()
            .filter(|source| !source.is_regrouped)
            .map(|source| source.missing.total())
            .sum()
    }

    /// Returns how well the additional records in the topics that `is_for_letters` selects account
    /// for all that is missing.
    pub(super) fn letter_coverage(
        &self,
        is_for_letters: impl Fn(&SourceDifference) -> bool,
    ) -> LetterCoverage {
        let topics = self.sources.iter().filter(|part| is_for_letters(part));
        let letters: Vec<&DeadLetter> = topics.flat_map(|part| &part.letters).collect();
        if letters.is_empty() {
            return LetterCoverage::Incomplete;
        }

        let coverages = self
            .sources
            .iter()
            .map(|part| cover(&part.missing_results, &letters, is_for_letters(part)));
        coverages.max().unwrap_or(LetterCoverage::Complete)
    }

    /// Returns the topics that have gained records and lack none, if those records may be the dead
    /// letters of all that is missing.
    pub(crate) fn dead_letter_topics(&self) -> Vec<&str> {
        let has_only_gained =
            |part: &SourceDifference| !part.letters.is_empty() && part.missing.is_empty();
        if self.letter_coverage(has_only_gained) == LetterCoverage::Incomplete {
            return Vec::new();
        }

        self.sources
            .iter()
            .filter(|part| has_only_gained(part))
            .filter_map(|part| part.source.topic())
            .collect()
    }
}
