//! [`TopicMap`]: a map by topic name. Its copies share all unchanged parts.

use std::array;
use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashTable;

/// The number of shards. More shards make a change cheaper, because it copies one shard, but a copy
/// of the map more expensive.
const SHARDS: usize = 256;

/// A part of the map.
type Shard<V> = HashTable<(Arc<str>, V)>;

/// A map by topic name. Copying it is cheap, and the cost of a change to a copy does not depend on
/// the number of topics.
///
/// The iteration order depends on hashes.
#[derive(Clone, Debug)]
pub(crate) struct TopicMap<V> {
    shards: Arc<[Arc<Shard<V>>; SHARDS]>,
    len: usize,
}

#[inline]
fn hash_of(topic: &str) -> u64 {
    FixedState::with_seed(0).hash_one(topic)
}

/// Uses the middle bits, because the hash table in the shard uses the lowest and highest ones.
#[inline]
fn shard_of(hash: u64) -> usize {
    (hash >> 32) as usize % SHARDS
}

impl<V: Clone> TopicMap<V> {
    #[inline]
    pub(crate) fn get(&self, topic: &str) -> Option<&V> {
        let hash = hash_of(topic);
        let found = self.shards[shard_of(hash)].find(hash, |(name, _)| **name == *topic);
        found.map(|(_, value)| value)
    }

    /// The value of a topic, for changing it. If another copy shares the shard, the shard is copied
    /// first.
    pub(crate) fn get_mut(&mut self, topic: &str) -> Option<&mut V> {
        // Check first, to avoid copying the shard unnecessarily.
        self.get(topic)?;

        let hash = hash_of(topic);
        let found = self.shard_mut(hash).find_mut(hash, |(name, _)| **name == *topic);
        found.map(|(_, value)| value)
    }

    /// Adds a topic, or replaces its value.
    pub(crate) fn insert(&mut self, topic: Arc<str>, value: V) {
        if let Some(known) = self.get_mut(&topic) {
            *known = value;
            return;
        }

        let hash = hash_of(&topic);
        self.shard_mut(hash).insert_unique(hash, (topic, value), |(name, _)| hash_of(name));
        self.len += 1;
    }

    pub(crate) fn remove(&mut self, topic: &str) {
        if self.get(topic).is_none() {
            return;
        }

        let hash = hash_of(topic);
        if let Ok(entry) = self.shard_mut(hash).find_entry(hash, |(name, _)| **name == *topic) {
            entry.remove();
            self.len -= 1;
        }
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.shards.iter().flat_map(|shard| shard.iter()).map(|(name, _)| name)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.shards.iter().flat_map(|shard| shard.iter()).map(|(_, value)| value)
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    fn shard_mut(&mut self, hash: u64) -> &mut Shard<V> {
        Arc::make_mut(&mut Arc::make_mut(&mut self.shards)[shard_of(hash)])
    }
}

impl<V> Default for TopicMap<V> {
    fn default() -> Self {
        let empty = Arc::new(HashTable::new());
        Self { shards: Arc::new(array::from_fn(|_| Arc::clone(&empty))), len: 0 }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rand::rngs::SmallRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn each_copy_keeps_its_own_topics() {
        let mut rng = SmallRng::seed_from_u64(1);
        let mut copies = vec![(TopicMap::default(), BTreeMap::new())];
        for value in 0..20_000 {
            let place = rng.random_range(0..copies.len());
            let (map, model) = &mut copies[place];
            let topic: Arc<str> = format!("topic-{}", rng.random_range(0..1_000)).into();
            match rng.random_range(0..8) {
                0..4 => {
                    map.insert(Arc::clone(&topic), value);
                    model.insert(topic, value);
                }
                4..6 => {
                    map.remove(&topic);
                    model.remove(&topic);
                }
                _ => assert_eq!(map.get_mut(&topic), model.get_mut(&topic)),
            }
            if rng.random_ratio(1, 1_000) {
                let copy = copies[place].clone();
                copies.push(copy);
            }
        }
        for (map, model) in copies {
            assert_eq!(map.len(), model.len());
            assert_eq!(map.values().count(), model.len());
            assert!(model.iter().all(|(topic, value)| map.get(topic) == Some(value)));
        }
    }

    #[test]
    fn change_copies_one_shard() {
        let mut map = TopicMap::default();
        for number in 0..10_000 {
            map.insert(format!("topic-{number}").into(), number);
        }
        let snapshot = map.clone();
        map.insert("new".into(), 0);
        let shared = map.shards.iter().zip(&*snapshot.shards).filter(|(a, b)| Arc::ptr_eq(a, b));
        assert_eq!(shared.count(), SHARDS - 1);
        let largest = map.shards.iter().map(|shard| shard.len()).max();
        assert!(largest < Some(10_000 / SHARDS * 3), "the names are spread evenly: {largest:?}");
    }
}
