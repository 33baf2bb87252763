//! [`Items`]: the records or lines of one output, reduced to what is compared.

use std::collections::BTreeMap;

use super::result::{KEY_FIELD, plain_value};

pub(super) const MAX_EXAMPLES: usize = 3;

/// The part of a record or line that is compared.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Item {
    pub(crate) key: Option<String>,
    /// A value that is no JSON object.
    pub(crate) content: Option<String>,
    pub(crate) fields: Vec<(String, String)>,
}

impl Item {
    pub(crate) fn of_line(line: &str) -> Self {
        Self { content: Some(line.to_owned()), ..Self::default() }
    }

    pub(crate) fn of_id(id: &str) -> Self {
        Self { key: Some(id.to_owned()), ..Self::default() }
    }

    /// Returns the key and the fields by their paths. Text is split into columns, which are named
    /// `@000`, `@001` and so on.
    pub(crate) fn parts(&self) -> BTreeMap<String, String> {
        let mut parts: BTreeMap<_, _> =
            self.key.iter().map(|key| (KEY_FIELD.to_owned(), key.clone())).collect();

        if let Some(text) = &self.content {
            let separator =
                ['\t', '|', ',', ';'].into_iter().find(|separator| text.contains(*separator));
            let columns: Vec<_> = match separator {
                Some(separator) => text.split(separator).map(str::trim).collect(),
                None => text.split_whitespace().collect(),
            };
            parts.extend(
                columns
                    .into_iter()
                    .enumerate()
                    .map(|(index, text)| (format!("@{index:03}"), text.to_owned())),
            );
        }

        // The elements of an array have the same path, and become one part.
        for elements in self.fields.chunk_by(|a, b| a.0 == b.0) {
            let values: Vec<_> = elements.iter().map(|(_, text)| plain_value(text).text).collect();
            parts.insert(elements[0].0.clone(), values.join(", "));
        }
        parts
    }
}

/// A multiset of items.
#[derive(Debug, Clone, Default)]
pub(crate) struct Items(BTreeMap<Item, Copies>);

#[derive(Debug, Clone)]
struct Copies {
    count: u64,
    /// The text of the first copy, for the report.
    text: String,
}

impl Items {
    pub(crate) fn total(&self) -> u64 {
        self.0.values().map(|copies| copies.count).sum()
    }

    pub(crate) fn distinct(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The distinct items, with their texts.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Item, &str)> {
        self.0.iter().map(|(item, copies)| (item, copies.text.as_str()))
    }

    pub(crate) fn without_duplicates(mut self) -> Self {
        self.0.values_mut().for_each(|copies| copies.count = 1);
        self
    }

    pub(super) fn contains(&self, item: &Item) -> bool {
        self.0.contains_key(item)
    }

    /// Keeps the items whose text satisfies `keep`.
    pub(super) fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        self.0.retain(|_, copies| keep(&copies.text));
    }

    /// Returns the number of items with each key, including their copies.
    pub(super) fn count_by_key(&self) -> BTreeMap<&str, u64> {
        let mut counts = BTreeMap::new();
        for (item, copies) in &self.0 {
            if let Some(key) = &item.key {
                *counts.entry(key.as_str()).or_default() += copies.count;
            }
        }
        counts
    }

    pub(crate) fn contains_all(&self, other: &Self) -> bool {
        other.without(self).is_empty()
    }

    /// Returns the items that `other` has too, and the rest.
    pub(super) fn split_by(self, other: &Self) -> (Self, Self) {
        let (shared, rest) = self.0.into_iter().partition(|(item, _)| other.0.contains_key(item));
        (Self(shared), Self(rest))
    }

    pub(super) fn without(&self, other: &Self) -> Self {
        let mut rest = Self::default();
        for (item, Copies { count, text }) in &self.0 {
            let others = other.0.get(item).map_or(0, |copies| copies.count);
            if *count > others {
                rest.0.insert(item.clone(), Copies { count: count - others, text: text.clone() });
            }
        }
        rest
    }

    pub(super) fn excerpt(&self) -> Excerpt {
        let examples =
            self.0.values().take(MAX_EXAMPLES).map(|copies| copies.text.clone()).collect();
        Excerpt { total: self.total(), examples }
    }
}

impl FromIterator<(Item, String)> for Items {
    fn from_iter<T: IntoIterator<Item = (Item, String)>>(entries: T) -> Self {
        let mut items = Self::default();
        for (item, text) in entries {
            items.0.entry(item).or_insert(Copies { count: 0, text }).count += 1;
        }
        items
    }
}

/// A number of items, and the first of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Excerpt {
    pub(crate) total: u64,
    pub(crate) examples: Vec<String>,
}
