//! [`SortedMap`] and [`SortedSet`]: `BTreeMap` and `BTreeSet` with a fraction of their machine code.
//!
//! Client and broker each have maps of more than a hundred types, and a `BTreeMap` compiles to about 45 KB for each. A `HashMap` is no
//! replacement: requests, responses and the simulation depend on the order of the keys.
//!
//! The methods behave like those of the standard library with the same names. Use the standard types in public APIs and with serde.

use std::borrow::Borrow;
use std::ops::{Bound, Index, RangeBounds};
use std::{fmt, iter, mem, vec};

/// An insertion or a removal moves at most this many entries.
const MAX_CHUNK_LEN: usize = 128;

/// A map whose entries are sorted by key.
#[derive(Clone)]
pub struct SortedMap<K, V> {
    /// All entries in the order of their keys. No chunk is empty.
    chunks: Vec<Vec<(K, V)>>,
    len: usize,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    chunk: usize,
    index: usize,
}

impl<K, V> SortedMap<K, V> {
    /// Creates an empty map, without an allocation.
    pub const fn new() -> Self {
        Self { chunks: Vec::new(), len: 0 }
    }

    /// The number of entries.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether the map has no entries.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        *self = Self::new();
    }

    /// The entries in the order of their keys.
    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter { map: self, front: Position::default(), back: Position { chunk: self.chunks.len(), index: 0 } }
    }

    /// The entries in the order of their keys, to change the values.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.chunks.iter_mut().flatten().map(|(key, value)| (&*key, value))
    }

    /// The keys in their order.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + Clone {
        self.iter().map(|(key, _)| key)
    }

    /// The values in the order of their keys.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + Clone {
        self.iter().map(|(_, value)| value)
    }

    /// The values in the order of their keys, to change them.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.iter_mut().map(|(_, value)| value)
    }

    /// Takes the keys in their order.
    pub fn into_keys(self) -> impl Iterator<Item = K> {
        self.into_iter().map(|(key, _)| key)
    }

    /// Takes the values in the order of their keys.
    pub fn into_values(self) -> impl Iterator<Item = V> {
        self.into_iter().map(|(_, value)| value)
    }

    /// Removes the entry with the lowest key.
    pub fn pop_first(&mut self) -> Option<(K, V)> {
        if self.is_empty() { None } else { Some(self.remove_at(Position::default())) }
    }

    /// Removes the entries for which `keep` returns false. Visits them in the order of their keys.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.extract_dyn(&mut |key, value| !keep(key, value));
    }

    fn extract_dyn(&mut self, is_wanted: &mut dyn FnMut(&K, &mut V) -> bool) -> Vec<(K, V)> {
        let (mut at, mut extracted) = (Position::default(), Vec::new());
        while at.chunk < self.chunks.len() {
            let (key, value) = &mut self.chunks[at.chunk][at.index];
            if is_wanted(key, value) {
                extracted.push(self.remove_at(at));
            } else {
                at.index += 1;
            }
            at = self.skip_chunk_end(at);
        }
        extracted
    }

    /// Moves a position after the last entry of a chunk to the start of the next chunk.
    fn skip_chunk_end(&self, at: Position) -> Position {
        let is_end = at.chunk < self.chunks.len() && at.index == self.chunks[at.chunk].len();
        if is_end { Position { chunk: at.chunk + 1, index: 0 } } else { at }
    }

    fn insert_at(&mut self, mut at: Position, entry: (K, V)) -> &mut V {
        const HALF: usize = MAX_CHUNK_LEN / 2;
        if self.chunks.is_empty() {
            self.chunks.insert(0, Vec::new());
        } else if self.chunks[at.chunk].len() == MAX_CHUNK_LEN {
            let upper = self.chunks[at.chunk].split_off(HALF);
            self.chunks.insert(at.chunk + 1, upper);
            if at.index > HALF {
                at = Position { chunk: at.chunk + 1, index: at.index - HALF };
            }
        }
        self.len += 1;
        let chunk = &mut self.chunks[at.chunk];
        chunk.insert(at.index, entry);
        &mut chunk[at.index].1
    }

    fn remove_at(&mut self, at: Position) -> (K, V) {
        let chunk = &mut self.chunks[at.chunk];
        let entry = chunk.remove(at.index);
        if chunk.is_empty() {
            self.chunks.remove(at.chunk);
        } else if chunk.len() < chunk.capacity() / 4 {
            // Chunks are never merged, so they must give back their memory.
            chunk.shrink_to_fit();
        }
        self.len -= 1;
        entry
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    /// Returns the position of the key, or as the error the position at which it would be inserted.
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        let [_, later @ ..] = &self.chunks[..] else { return Err(Position::default()) };
        let chunk = later.partition_point(|chunk| chunk[0].0.borrow() <= key);
        match self.chunks[chunk].binary_search_by(|(other, _)| other.borrow().cmp(key)) {
            Ok(index) => Ok(Position { chunk, index }),
            Err(index) => Err(Position { chunk, index }),
        }
    }

    /// The value of a key.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.find(key) else { return None };
        Some(&self.chunks[at.chunk][at.index].1)
    }

    /// The value of a key, to change it.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.find(key) else { return None };
        Some(&mut self.chunks[at.chunk][at.index].1)
    }

    /// Whether the map has the key.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).is_ok()
    }

    /// Removes a key, and returns its value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.find(key) else { return None };
        Some(self.remove_at(at).1)
    }

    /// Sets the value of a key, and returns the previous one.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find(&key) {
            Ok(at) => return Some(mem::replace(&mut self.chunks[at.chunk][at.index].1, value)),
            Err(at) => self.insert_at(at, (key, value)),
        };
        None
    }

    /// The place of a key, to insert a value if it has none.
    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        Entry { found: self.find(&key), map: self, key }
    }

    /// Removes the entries for which `is_wanted` returns true, and returns them in the order of their keys.
    pub fn extract(&mut self, mut is_wanted: impl FnMut(&K, &mut V) -> bool) -> Vec<(K, V)> {
        self.extract_dyn(&mut is_wanted)
    }

    /// The entries whose keys are in a range, to change the values.
    pub fn range_mut(&mut self, keys: impl RangeBounds<K>) -> impl Iterator<Item = (&K, &mut V)> {
        let Iter { front, back, .. } = self.range(keys);
        let chunks = self.chunks.iter_mut().enumerate().take(back.chunk + 1).skip(front.chunk);
        let entries = chunks.flat_map(move |(number, chunk)| {
            let start = if number == front.chunk { front.index } else { 0 };
            let end = if number == back.chunk { back.index } else { chunk.len() };
            &mut chunk[start..end]
        });
        entries.map(|(key, value)| (&*key, value))
    }

    /// The entries whose keys are in a range.
    pub fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(&self, keys: R) -> Iter<'_, K, V>
    where
        K: Borrow<Q>,
    {
        let position = |key: &Q, is_after: bool| match self.find(key) {
            Ok(at) => self.skip_chunk_end(Position { index: at.index + usize::from(is_after), ..at }),
            Err(at) => self.skip_chunk_end(at),
        };
        let mut entries = self.iter();
        if let bound @ (Bound::Included(key) | Bound::Excluded(key)) = keys.start_bound() {
            entries.front = position(key, matches!(bound, Bound::Excluded(_)));
        }
        if let bound @ (Bound::Included(key) | Bound::Excluded(key)) = keys.end_bound() {
            entries.back = position(key, matches!(bound, Bound::Included(_))).max(entries.front);
        }
        entries
    }
}

/// The place of a key in a [`SortedMap`].
pub struct Entry<'a, K, V> {
    map: &'a mut SortedMap<K, V>,
    key: K,
    found: Result<Position, Position>,
}

impl<'a, K, V> Entry<'a, K, V> {
    /// Returns the value of the key. If it has none, inserts the result of `create`.
    pub fn or_insert_with(self, create: impl FnOnce() -> V) -> &'a mut V {
        match self.found {
            Ok(at) => &mut self.map.chunks[at.chunk][at.index].1,
            Err(at) => self.map.insert_at(at, (self.key, create())),
        }
    }

    /// Returns the value of the key. If it has none, inserts `value`.
    pub fn or_insert(self, value: V) -> &'a mut V {
        self.or_insert_with(|| value)
    }

    /// Returns the value of the key. If it has none, inserts the default.
    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }
}

/// Borrows the entries of a [`SortedMap`].
pub struct Iter<'a, K, V> {
    map: &'a SortedMap<K, V>,
    /// Neither position is at the end of a chunk. `back` is exclusive.
    front: Position,
    back: Position,
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        if self.front == self.back {
            return None;
        }
        let (key, value) = &self.map.chunks[self.front.chunk][self.front.index];
        self.front.index += 1;
        self.front = self.map.skip_chunk_end(self.front);
        Some((key, value))
    }
}

impl<K, V> DoubleEndedIterator for Iter<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        if self.front == self.back {
            return None;
        }
        if self.back.index == 0 {
            self.back.chunk -= 1;
            self.back.index = self.map.chunks[self.back.chunk].len();
        }
        self.back.index -= 1;
        let (key, value) = &self.map.chunks[self.back.chunk][self.back.index];
        Some((key, value))
    }
}

impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Self { ..*self }
    }
}

/// Takes the entries of a [`SortedMap`].
pub struct IntoIter<K, V> {
    current: vec::IntoIter<(K, V)>,
    later: vec::IntoIter<Vec<(K, V)>>,
}

impl<K, V> Iterator for IntoIter<K, V> {
    type Item = (K, V);

    fn next(&mut self) -> Option<(K, V)> {
        if self.current.as_slice().is_empty() {
            self.current = self.later.next()?.into_iter();
        }
        self.current.next()
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = IntoIter<K, V>;

    fn into_iter(self) -> Self::IntoIter {
        IntoIter { current: Vec::new().into_iter(), later: self.chunks.into_iter() }
    }
}

impl<'a, K, V> IntoIterator for &'a SortedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<K: Ord, V> Extend<(K, V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for SortedMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        Self::from_iter(entries)
    }
}

impl<K: Ord + Borrow<Q>, Q: Ord + ?Sized, V> Index<&Q> for SortedMap<K, V> {
    type Output = V;

    #[track_caller]
    fn index(&self, key: &Q) -> &V {
        let Some(value) = self.get(key) else { panic!("the map has no entry for the key") };
        value
    }
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

/// Equal maps can have different chunks.
impl<K: PartialEq, V: PartialEq> PartialEq for SortedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().zip(other).all(|(own, other)| own == other)
    }
}

impl<K: Eq, V: Eq> Eq for SortedMap<K, V> {}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SortedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

/// A set whose items are sorted.
#[derive(Clone, PartialEq, Eq)]
pub struct SortedSet<T>(SortedMap<T, ()>);

/// Borrows the items of a [`SortedSet`].
pub type SetIter<'a, T> = iter::Map<Iter<'a, T, ()>, fn((&'a T, &'a ())) -> &'a T>;

impl<T> SortedSet<T> {
    /// Creates an empty set, without an allocation.
    pub const fn new() -> Self {
        Self(SortedMap::new())
    }

    /// The number of items.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether the set has no items.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes all items.
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// The items in their order.
    pub fn iter(&self) -> SetIter<'_, T> {
        self.0.iter().map(|(item, ())| item)
    }

    /// The lowest item.
    pub fn first(&self) -> Option<&T> {
        self.iter().next()
    }

    /// Removes the lowest item.
    pub fn pop_first(&mut self) -> Option<T> {
        Some(self.0.pop_first()?.0)
    }

    /// Removes the items for which `keep` returns false. Visits them in their order.
    pub fn retain(&mut self, mut keep: impl FnMut(&T) -> bool) {
        self.0.retain(|item, ()| keep(item));
    }
}

impl<T: Ord> SortedSet<T> {
    /// Adds an item. Returns whether it is new.
    pub fn insert(&mut self, item: T) -> bool {
        self.0.insert(item, ()).is_none()
    }

    /// Whether the set has the item.
    pub fn contains<Q: Ord + ?Sized>(&self, item: &Q) -> bool
    where
        T: Borrow<Q>,
    {
        self.0.contains_key(item)
    }

    /// Removes an item. Returns whether the set had it.
    pub fn remove<Q: Ord + ?Sized>(&mut self, item: &Q) -> bool
    where
        T: Borrow<Q>,
    {
        self.0.remove(item).is_some()
    }

    /// Removes the items for which `is_wanted` returns true, and returns them in their order.
    pub fn extract(&mut self, mut is_wanted: impl FnMut(&T) -> bool) -> Vec<T> {
        self.0.extract(|item, ()| is_wanted(item)).into_iter().map(|(item, ())| item).collect()
    }

    /// The items in a range.
    pub fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(&self, items: R) -> SetIter<'_, T>
    where
        T: Borrow<Q>,
    {
        self.0.range(items).map(|(item, ())| item)
    }

    /// The items that `other` does not have.
    pub fn difference<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a T> {
        self.iter().filter(|item| !other.contains(item))
    }

    /// The items that `other` has, too.
    pub fn intersection<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a T> {
        let (fewer, more) = if self.len() <= other.len() { (self, other) } else { (other, self) };
        fewer.iter().filter(|item| more.contains(item))
    }
}

impl<T> IntoIterator for SortedSet<T> {
    type Item = T;
    type IntoIter = iter::Map<IntoIter<T, ()>, fn((T, ())) -> T>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter().map(|(item, ())| item)
    }
}

impl<'a, T> IntoIterator for &'a SortedSet<T> {
    type Item = &'a T;
    type IntoIter = SetIter<'a, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<T: Ord> Extend<T> for SortedSet<T> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, items: I) {
        for item in items {
            self.insert(item);
        }
    }
}

impl<T: Ord> FromIterator<T> for SortedSet<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut set = Self::new();
        set.extend(items);
        set
    }
}

impl<T: Ord, const N: usize> From<[T; N]> for SortedSet<T> {
    fn from(items: [T; N]) -> Self {
        Self::from_iter(items)
    }
}

impl<T> Default for SortedSet<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T: fmt::Debug> fmt::Debug for SortedSet<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rand::rngs::SmallRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    fn bound(random: &mut SmallRng, key: u32) -> Bound<u32> {
        [Bound::Included(key), Bound::Excluded(key), Bound::Unbounded][random.random_range(0..3)]
    }

    /// The map grows to many chunks and shrinks to none, several times.
    #[test]
    fn random_operations_have_the_results_of_a_btree_map() {
        let mut random = SmallRng::seed_from_u64(1);
        let (mut map, mut model) = (SortedMap::new(), BTreeMap::new());
        let (mut most_chunks, mut times_empty) = (0, 0);
        for step in 0..40_000 {
            let key = random.random_range(0..2_000_u32);
            match (step / 5_000 % 2 == 0, random.random_range(0..10)) {
                (true, 0..4) | (false, 0) => assert_eq!(map.insert(key, step), model.insert(key, step)),
                (true, 4..8) => assert_eq!(map.entry(key).or_insert(step), model.entry(key).or_insert(step)),
                (false, 1..5) => assert_eq!(map.pop_first(), model.pop_first()),
                _ => assert_eq!(map.remove(&key), model.remove(&key)),
            }
            assert_eq!((map.len(), map.get(&(key + 1))), (model.len(), model.get(&(key + 1))));
            most_chunks = most_chunks.max(map.chunks.len());
            times_empty += usize::from(map.is_empty());
            if step % 50 == 0 {
                let end = key + random.random_range(1..300);
                let keys = (bound(&mut random, key), bound(&mut random, end));
                assert!(map.range(keys).eq(model.range(keys)));
                assert!(map.range(keys).rev().eq(model.range(keys).rev()));
                assert!(map.range_mut(keys).eq(model.range_mut(keys)));
            }
            if step % 1_000 == 999 {
                let keep = |other: &u32, _: &mut i32| !other.is_multiple_of(7) && other.abs_diff(key) > 150;
                let is_wanted = |other: &u32, _: &mut i32| other.is_multiple_of(11);
                assert_eq!(map.extract(is_wanted), Vec::from_iter(model.extract_if(.., is_wanted)));
                map.retain(keep);
                model.retain(keep);
                assert!(map.iter_mut().eq(model.iter_mut()));
                assert!(map.clone().into_iter().eq(model.clone()));
                assert_eq!(map, SortedMap::from_iter(model.clone()));
                assert_eq!(format!("{map:?}"), format!("{model:?}"));
            }
        }
        assert!(most_chunks > 10 && times_empty > 0, "{most_chunks} chunks, {times_empty} times empty");
    }
}
