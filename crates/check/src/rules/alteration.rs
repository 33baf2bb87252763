//! Pairs missing results with the unexpected ones that have taken their places. This changes no
//! verdict, but only what the report shows.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use super::items::{Item, Items};
use super::judgement::{Alteration, Change};
use super::result::KEY_FIELD;

type Parts = BTreeMap<String, String>;

/// Records with more fields are paired only by a single field, because the search would take too
/// long.
const MAX_COMPOUND_PARTS: usize = 16;

#[derive(Debug, Clone)]
pub(crate) struct AlteredItem {
    pub(crate) expected: Item,
    pub(crate) actual: Item,
    pub(crate) alteration: Alteration,
}

/// Pairs the items by whatever identifies them in the reference: the key, one field or column, or
/// all of them except one.
pub(super) fn pair(expected: &Items, missing: &Items, unexpected: &Items) -> Vec<AlteredItem> {
    if missing.is_empty() || unexpected.is_empty() {
        return Vec::new();
    }

    let expected = with_parts(expected);
    let missing = with_parts(missing);
    let unexpected = with_parts(unexpected);
    let identities = possible_identities(&missing[0].1);

    let mut best = Vec::new();
    for identity in identities {
        let name = |parts: &Parts| -> Vec<_> {
            identity.iter().map(|path| parts.get(*path).cloned()).collect()
        };

        // Fields that two expected items share do not identify an item.
        let names: BTreeSet<_> = expected.iter().map(|(_, parts)| name(parts)).collect();
        if names.len() < expected.len() {
            continue;
        }

        let candidates: BTreeMap<_, _> =
            unexpected.iter().map(|entry| (name(&entry.1), entry)).collect();
        let mut pairs = Vec::new();
        for (item, parts) in &missing {
            let Some((actual, actual_parts)) = candidates.get(&name(parts)) else { continue };
            let changes = changes(parts, actual_parts);
            if !changes.is_empty() {
                let alteration =
                    Alteration { identity: name(parts).into_iter().flatten().collect(), changes };
                pairs.push(AlteredItem {
                    expected: (*item).clone(),
                    actual: (*actual).clone(),
                    alteration,
                });
            }
        }

        if pairs.len() > best.len() {
            best = pairs;
        }
    }
    best
}

/// Returns the sets of fields that may identify an item with these parts: each single field, the
/// key first, and then all fields but one.
fn possible_identities(parts: &Parts) -> Vec<Vec<&String>> {
    let mut paths: Vec<&String> = parts.keys().collect();
    paths.sort_by_key(|path| *path != KEY_FIELD);

    let mut identities: Vec<Vec<&String>> = paths.iter().map(|path| vec![*path]).collect();
    if (3..=MAX_COMPOUND_PARTS).contains(&paths.len()) {
        let without =
            |left_out: &&String| paths.iter().copied().filter(|path| path != left_out).collect();
        identities.extend(paths.iter().rev().map(without));
    }
    identities
}

/// Whether all numbers that have changed are smaller than expected, or all larger. `None` if they
/// go both ways, or if there are none.
pub(super) fn direction(altered: &[AlteredItem]) -> Option<Ordering> {
    let size = |text: &Option<String>| Some(text.as_ref()?.parse::<f64>().ok()?.abs());
    let changes = altered.iter().flat_map(|item| &item.alteration.changes);
    let mut directions =
        changes.filter_map(|change| size(&change.actual)?.partial_cmp(&size(&change.expected)?));

    let first = directions.next()?;
    directions.all(|direction| direction == first).then_some(first)
}

fn with_parts(items: &Items) -> Vec<(&Item, Parts)> {
    items.iter().map(|(item, _)| (item, item.parts())).collect()
}

fn changes(expected: &Parts, actual: &Parts) -> Vec<Change> {
    let paths: BTreeSet<&String> = expected.keys().chain(actual.keys()).collect();
    let changed = paths.into_iter().filter(|path| expected.get(*path) != actual.get(*path));
    changed
        .map(|path| {
            let is_column = path != KEY_FIELD && path.starts_with('@');
            Change {
                field: if is_column { None } else { Some(path.clone()) },
                expected: expected.get(path).cloned(),
                actual: actual.get(path).cloned(),
            }
        })
        .collect()
}
