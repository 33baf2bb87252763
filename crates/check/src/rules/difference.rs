//! [`Difference`]: what a result lacks or has too much of, compared with what is expected.

use std::collections::{BTreeMap, BTreeSet};

use super::alteration::{AlteredItem, pair};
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
    /// Whether the missing records may be intermediate states, in whose place the program has written later ones.
    pub(crate) may_be_superseded: bool,
    /// The missing items for which an unexpected one stands.
    pub(crate) altered: Vec<AlteredItem>,
    /// The other missing items that can be traced to their input, with their texts.
    pub(crate) origins: Vec<(LineIndex, String)>,
    /// The advice to use `--id-field`, if the records of this source list their inputs.
    pub(crate) id_field_advice: Option<Advice>,
    /// Whether the records differ, but still list all their inputs.
    pub(crate) is_regrouped: bool,
    /// What is missing although all ids of `--id-field` are there.
    pub(crate) beyond_ids: Option<Box<Self>>,
}

impl SourceDifference {
    pub(crate) fn new(source: Source, expected: &Items, actual: &Items) -> Self {
        let (missing, (duplicates, unexpected)) =
            (expected.without(actual), actual.without(expected).split_by(expected));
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
        }
    }

    /// The missing items for which no altered one stands.
    pub(crate) fn lost(&self) -> Items {
        self.missing
            .without(&self.altered.iter().map(|item| (item.expected.clone(), String::new())).collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.missing.is_empty() && self.unexpected.is_empty() && self.duplicates.is_empty()
    }

    pub(crate) fn facts(&self) -> Vec<Fact> {
        let mut facts = Vec::new();
        let (source, expected, lost) = (|| self.source.clone(), self.expected, self.lost());
        if !lost.is_empty() {
            facts.push(Fact::Missing { source: source(), items: lost.excerpt(), expected });
        }
        if !self.altered.is_empty() {
            let examples =
                self.altered.iter().take(MAX_EXAMPLES).map(|item| item.alteration.clone()).collect();
            facts.push(Fact::Altered {
                source: source(),
                total: self.altered.len() as u64,
                expected,
                examples,
            });
        }
        let new = self
            .unexpected
            .without(&self.altered.iter().map(|item| (item.actual.clone(), String::new())).collect());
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
                    "--drive printed `{id}` twice, but ids must be unique, also among several copies of the command. Use random ids"
                ));
            }
        }
        let lengths: BTreeSet<usize> = ids.iter().map(String::len).collect();
        let records = result.topics.values().flatten();
        for text in records.flat_map(|record| record.key.iter().chain(&record.value)).chain(&result.lines) {
            let mut rest = text.as_bytes();
            while !rest.is_empty() {
                // Only the longest id at a position counts: `order-1000` does not prove that `order-100` is there.
                let mut prefixes = lengths.iter().rev().filter_map(|length| rest.get(..*length));
                let id = prefixes.find(|prefix| is_found.contains_key(prefix));
                is_found.extend(id.map(|id| (id, true)));
                rest = &rest[id.map_or(1, <[u8]>::len)..];
            }
        }
        let entry = |id: &String| (Item::of_line(id), id.clone());
        let found = ids.iter().filter(|id| is_found[id.as_bytes()]).map(entry).collect();
        Ok(Self {
            sources: vec![SourceDifference::new(Source::Accepted, &ids.iter().map(entry).collect(), &found)],
        })
    }

    /// The number of items that are missing although all ids of `--id-field` are there. They may still arrive.
    pub(crate) fn missing_beyond_ids(&self) -> u64 {
        let stricter = self.sources.iter().filter_map(|source| source.beyond_ids.as_deref());
        stricter.map(|source| source.missing.total()).sum()
    }

    /// Records that are only grouped differently do not count, because waiting for them would be in vain.
    pub(crate) fn missing(&self) -> u64 {
        self.sources.iter().filter(|source| !source.is_regrouped).map(|source| source.missing.total()).sum()
    }

    /// Returns the topics that have gained records and lack none, if those records can be the dead letters of all that is missing.
    ///
    /// A dead letter usually holds the input, so its value cannot be compared with the missing output. If any missing record shares its
    /// key with a dead letter, the program evidently keeps its keys, and each missing record needs such a letter. Otherwise only the
    /// numbers can be compared. With `--id-field`, the ids are the keys, and a letter with another id excuses nothing.
    pub(crate) fn dead_letter_topics(&self) -> Vec<&str> {
        let (mut topics, mut keys, mut letters) = (Vec::new(), BTreeSet::new(), 0);
        let mut has_ids = false;
        for difference in &self.sources {
            if let Source::Topic(name, _) = &difference.source
                && difference.missing.is_empty()
                && !difference.unexpected.is_empty()
            {
                topics.push(name.as_str());
                has_ids |= difference.source.is_ids();
                keys.extend(difference.unexpected.keys().flatten());
                letters += difference.unexpected.distinct();
            }
        }
        let has_letter = |key: Option<&str>| key.is_some_and(|key| keys.contains(key));
        let is_covered = |SourceDifference { missing, source, .. }: &SourceDifference| match (has_ids
            && source.is_ids())
            || missing.keys().any(has_letter)
        {
            true => missing.keys().all(has_letter),
            false => missing.distinct() <= letters,
        };
        if self.sources.iter().all(is_covered) { topics } else { Vec::new() }
    }
}
