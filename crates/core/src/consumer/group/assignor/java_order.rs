//! The iteration order of Java's `HashMap`. In Kafka's sticky assignors it decides which member
//! keeps an additional partition.

use crate::cluster::TopicPartition;

/// The minimum table size of a `HashMap`.
const TABLE_MIN: usize = 16;

/// Java's `String.hashCode`.
fn string_hash(text: &str) -> i32 {
    text.encode_utf16().fold(0, |hash: i32, unit| hash.wrapping_mul(31).wrapping_add(unit.into()))
}

/// Kafka's `TopicPartition.hashCode`.
fn partition_hash(partition: &TopicPartition) -> i32 {
    let hash = 31_i32.wrapping_add(partition.partition);
    hash.wrapping_mul(31).wrapping_add(string_hash(&partition.topic))
}

/// The bucket of a key in a table that has had at most `most_keys` keys. Keys in the same bucket
/// are iterated in the order of insertion.
fn bucket(hash: i32, most_keys: usize) -> usize {
    // Java doubles the table when it is more than three quarters full.
    let mut table = TABLE_MIN;
    while most_keys > table / 4 * 3 {
        table *= 2;
    }

    // Like `HashMap.hash`, mix the high bits into the low ones that select the bucket.
    let hash = hash.cast_unsigned();
    (hash ^ (hash >> 16)) as usize & (table - 1)
}

/// The indices of the keys in the iteration order of a `HashMap` to which they were added one by
/// one.
pub(super) fn iteration_order<'a>(keys: impl ExactSizeIterator<Item = &'a str>) -> Vec<usize> {
    let count = keys.len();
    let buckets: Vec<usize> = keys.map(|key| bucket(string_hash(key), count)).collect();
    let mut order: Vec<usize> = (0..count).collect();
    order.sort_by_key(|index| buckets[*index]);
    order
}

/// A `HashSet` of partitions with the functions that the assignors need.
#[derive(Debug, Default)]
pub(super) struct JavaPartitionSet {
    /// In the order of insertion.
    partitions: Vec<TopicPartition>,
    /// The maximum number of partitions so far, because the table never shrinks.
    most: usize,
}

impl JavaPartitionSet {
    pub(super) fn insert(&mut self, partition: TopicPartition) {
        self.partitions.push(partition);
        self.most = self.most.max(self.partitions.len());
    }

    pub(super) fn remove(&mut self, partition: &TopicPartition) {
        self.partitions.retain(|other| other != partition);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// The first partition in the iteration order.
    pub(super) fn first(&self) -> Option<&TopicPartition> {
        self.partitions.iter().min_by_key(|partition| bucket(partition_hash(partition), self.most))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values of `"…".hashCode()` in Java.
    #[test]
    fn hashes_match_java() {
        assert_eq!(string_hash(""), 0);
        assert_eq!(string_hash("consumer-1"), -166_239_206);
        assert_eq!(string_hash("größe"), 98_762_257);
    }
}
