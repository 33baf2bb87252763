//! Selects the partition of a record: by the hash of its key, or the current sticky partition
//! (Kafka: `BuiltInPartitioner`, KIP-480, KIP-794).

use std::sync::Weak;

use crate::cluster::TopicInfo;
use crate::config::KeyPartitioner;
use crate::metadata::MetadataHandle;
use crate::sync::{ArcSwapOption, AtomicI32, AtomicU64, Ordering};

/// The murmur2 hash of Kafka's partitioner (`Utils.murmur2`), with the same results as in Java.
pub fn murmur2(data: &[u8]) -> i32 {
    const SEED: u32 = 0x9747_b28c;
    const M: u32 = 0x5bd1_e995;
    const R: u32 = 24;

    let mut h = SEED ^ (data.len() as u32);
    let (words, rest) = data.as_chunks::<4>();
    for word in words {
        let mut k = u32::from_le_bytes(*word).wrapping_mul(M);
        k = (k ^ (k >> R)).wrapping_mul(M);
        h = h.wrapping_mul(M) ^ k;
    }

    if !rest.is_empty() {
        for (i, byte) in rest.iter().enumerate() {
            h ^= u32::from(*byte) << (8 * i);
        }
        h = h.wrapping_mul(M);
    }

    h ^= h >> 13;
    h = h.wrapping_mul(M);
    (h ^ (h >> 15)).cast_signed()
}

/// The partition for a key, out of `count` partitions (Kafka:
/// `BuiltInPartitioner.partitionForKey`).
pub fn partition_for_key(key: &[u8], count: usize) -> i32 {
    let positive = murmur2(key) & 0x7fff_ffff;
    let count = i32::try_from(count).unwrap_or(i32::MAX).max(1);
    positive % count
}

/// The probability of each partition to be selected next. It is higher for shorter queues (Kafka:
/// `PartitionLoadStats`).
#[derive(Debug, PartialEq, Eq)]
pub struct PartitionLoad {
    /// The sum of the weights up to each partition.
    cumulative: Box<[u64]>,
    partitions: Box<[i32]>,
}

impl PartitionLoad {
    /// Calculates the weights from partitions and their queue lengths. The longest queue has
    /// weight 1.
    ///
    /// `None` if all queues are equally long, or there are fewer than two.
    pub fn new(queues: &[(i32, u64)]) -> Option<Self> {
        let longest = queues.iter().map(|(_, length)| *length).max()?;
        let shortest = queues.iter().map(|(_, length)| *length).min()?;
        if longest == shortest { None } else { Self::for_subset(queues) }
    }

    /// Like [`new`](Self::new), but also for equally long queues. Used if some partitions of the
    /// topic must not be selected.
    pub fn for_subset(queues: &[(i32, u64)]) -> Option<Self> {
        let longest = queues.iter().map(|(_, length)| *length).max()?;

        let mut sum = 0;
        let cumulative = queues.iter().map(|(_, length)| {
            sum += longest + 1 - length;
            sum
        });

        Some(Self {
            cumulative: cumulative.collect(),
            partitions: queues.iter().map(|(id, _)| *id).collect(),
        })
    }

    fn pick(&self, random: u64) -> Option<i32> {
        let random = random % self.cumulative.last()?;
        let index = self.cumulative.partition_point(|sum| *sum <= random);
        self.partitions.get(index).copied()
    }
}

/// A choice of the next partition that is not only random.
#[derive(Debug)]
pub(super) enum PartitionPolicy {
    /// The partitions in turn. Kafka: `RoundRobinPartitioner`.
    RoundRobin,
    /// A partition whose leader is in this rack, if one is usable (KIP-1123).
    LocalRack { rack: String, metadata: MetadataHandle },
}

/// The number of random choices before all partitions are searched for one in the rack. Random
/// choices keep the weights of the load.
const RACK_ATTEMPTS: usize = 32;

/// The sticky partition of a topic. Records without a key go there until they add up to batch.size.
///
/// It uses atomics instead of a lock: many threads read it for each record, but it changes only
/// once per batch.size.
#[derive(Debug)]
pub struct BuiltInPartitioner {
    current: AtomicI32,
    /// A counter. Its hash is a random number, without a lock.
    random: AtomicU64,
    load: ArcSwapOption<PartitionLoad>,
    /// Weak, because a policy can hold the metadata, whose topics hold their partitioners.
    policy: Weak<PartitionPolicy>,
}

const NO_PARTITION: i32 = -1;

impl BuiltInPartitioner {
    /// Creates a partitioner. `seed` determines its choices.
    pub fn new(seed: u64) -> Self {
        Self {
            current: AtomicI32::new(NO_PARTITION),
            random: AtomicU64::new(seed),
            load: ArcSwapOption::empty(),
            policy: Weak::new(),
        }
    }

    pub(super) fn with_policy(self, policy: Weak<PartitionPolicy>) -> Self {
        Self { policy, ..self }
    }

    /// The partition for the next record without a key. `None` if the topic has no partitions.
    #[inline]
    pub fn partition(&self, topic: &TopicInfo) -> Option<i32> {
        let current = self.current.load(Ordering::Relaxed);
        // A partition without a leader is kept only if no other one has a leader either.
        let is_usable = topic
            .partition(current)
            .is_some_and(|partition| partition.leader.is_some() || topic.available.is_empty());
        if is_usable { Some(current) } else { self.switch(current, topic) }
    }

    /// Selects another partition after `from` has received batch.size bytes, unless another thread
    /// has done so.
    pub fn switch(&self, from: i32, topic: &TopicInfo) -> Option<i32> {
        let next = self.choose(from, topic)?;
        match self.current.compare_exchange(from, next, Ordering::Relaxed, Ordering::Relaxed) {
            Ok(_) => Some(next),
            // Another thread has switched. Its choice may come from a different snapshot of the
            // topic.
            Err(current) if topic.partition(current).is_some() => Some(current),
            Err(_) => Some(next),
        }
    }

    /// Whether the partitioner was ever used. Many topics have only records with a key or a fixed
    /// partition.
    pub(crate) fn is_in_use(&self) -> bool {
        self.current.load(Ordering::Relaxed) != NO_PARTITION
    }

    /// Selects another partition if the current one is not usable. Keeps it if none is usable.
    pub fn leave_unusable(&self, topic: &TopicInfo, is_usable: impl Fn(i32) -> bool) {
        let current = self.current.load(Ordering::Relaxed);
        if self.is_in_use() && !is_usable(current) {
            self.switch(current, topic);
        }
    }

    /// Sets the partitions' weights. With `None` all partitions with a leader are equally likely.
    pub fn set_load(&self, load: Option<PartitionLoad>) {
        if load.is_some() || self.load.load().is_some() {
            self.load.store(load.map(Into::into));
        }
    }

    fn choose(&self, from: i32, topic: &TopicInfo) -> Option<i32> {
        let Some(policy) = self.policy.upgrade() else { return self.choose_randomly(topic) };

        let load = self.load.load();
        let usable = load.as_deref().map_or(&topic.available[..], |load| &load.partitions[..]);
        let starting_at = |index: usize| usable[index..].iter().chain(&usable[..index]).copied();
        let leader = |partition: i32| topic.partition(partition)?.leader;

        let preferred = match &*policy {
            PartitionPolicy::RoundRobin => {
                let next_index = usable.partition_point(|id| *id <= from);
                starting_at(next_index).find(|id| leader(*id).is_some())
            }
            PartitionPolicy::LocalRack { rack, metadata } => {
                let view = metadata.view();
                let rack_of = |partition| view.cluster.node(leader(partition)?)?.rack.as_deref();

                let random = (0..RACK_ATTEMPTS).filter_map(|_| self.choose_randomly(topic));
                let all = starting_at(self.next_random() as usize % usable.len().max(1));
                random.chain(all).find(|id| rack_of(*id) == Some(rack.as_str()))
            }
        };

        preferred.or_else(|| self.choose_randomly(topic))
    }

    fn next_random(&self) -> u64 {
        // The increment of SplitMix64.
        splitmix64(self.random.fetch_add(0x9e37_79b9_7f4a_7c15, Ordering::Relaxed))
    }

    fn choose_randomly(&self, topic: &TopicInfo) -> Option<i32> {
        let random = self.next_random();

        if let Some(load) = &*self.load.load()
            && let Some(partition) = load.pick(random)
            && topic.partition(partition).is_some_and(|p| p.leader.is_some())
        {
            return Some(partition);
        }

        if topic.available.is_empty() {
            // No partition has a leader, so all are equally good.
            let count = topic.partitions.len() as u64;
            return (count > 0).then(|| (random % count) as i32);
        }

        topic.available.get((random % topic.available.len() as u64) as usize).copied()
    }
}

fn splitmix64(state: u64) -> u64 {
    let mut z = state;
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// The partition of a key, as Kafka's client and librdkafka choose it.
impl KeyPartitioner {
    /// Returns the partition for a key. `None` if the key does not determine it.
    #[inline]
    pub(crate) fn partition(self, key: Option<&[u8]>, count: usize) -> Option<i32> {
        if self == Self::Murmur2Random {
            return key.map(|key| partition_for_key(key, count));
        }
        self.partition_as_librdkafka(key, count)
    }

    #[cold]
    fn partition_as_librdkafka(self, key: Option<&[u8]>, count: usize) -> Option<i32> {
        let bytes = key.unwrap_or_default();
        let hash = match self {
            Self::Random => return None,
            Self::ConsistentRandom if bytes.is_empty() => return None,
            Self::Murmur2Random | Self::Fnv1aRandom if key.is_none() => return None,
            Self::Consistent | Self::ConsistentRandom => crc32(bytes),
            Self::Murmur2 | Self::Murmur2Random => murmur2(bytes).cast_unsigned() & 0x7fff_ffff,
            Self::Fnv1a | Self::Fnv1aRandom => fnv1a(bytes),
        };

        let count = u32::try_from(count).unwrap_or(u32::MAX).max(1);
        i32::try_from(hash % count).ok()
    }
}

/// The CRC-32 of zlib.
fn crc32(bytes: &[u8]) -> u32 {
    const POLYNOMIAL: u32 = 0xedb8_8320;
    !bytes.iter().fold(u32::MAX, |crc, byte| {
        (0..8).fold(crc ^ u32::from(*byte), |crc, _| {
            (crc >> 1) ^ (POLYNOMIAL & (crc & 1).wrapping_neg())
        })
    })
}

/// The 32-bit FNV-1a hash. Like Sarama, it reads the result as a signed number, and returns its
/// absolute value.
fn fnv1a(bytes: &[u8]) -> u32 {
    let hash = bytes
        .iter()
        .fold(0x811c_9dc5, |hash: u32, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193));
    hash.cast_signed().unsigned_abs()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Computed with `org.apache.kafka.common.utils.Utils` of kafka-clients 4.4.0: the hash, and
    /// the partition out of 6 and out of 100.
    const JAVA: [(&str, i32, i32, i32); 16] = [
        ("", 275_646_681, 3, 81),
        ("a", -1_563_381_124, 4, 24),
        ("ab", 316_155_434, 2, 34),
        ("abc", 479_470_107, 3, 7),
        ("abcd", -1_323_649_548, 2, 0),
        ("abcde", 461_995_741, 1, 41),
        ("21", -973_932_308, 0, 40),
        ("foobar", -790_332_482, 0, 66),
        ("a-little-bit-long-string", -985_981_536, 2, 12),
        ("a-little-bit-longer-string", -1_486_304_829, 5, 19),
        ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971, 5, 77),
        ("Z\u{fc}rich", -1_551_140_815, 1, 33),
        ("us", 153_622_729, 1, 29),
        ("ci", -1_001_998_726, 4, 22),
        ("nc", 1_631_369_160, 0, 60),
        ("\0\u{ff}", -1_951_946_001, 5, 47),
    ];

    #[test]
    fn murmur2_equals_that_of_java() {
        for (key, hash, of_6, of_100) in JAVA {
            assert_eq!(murmur2(key.as_bytes()), hash, "{key:?}");
            assert_eq!(partition_for_key(key.as_bytes(), 6), of_6, "{key:?}");
            assert_eq!(partition_for_key(key.as_bytes(), 100), of_100, "{key:?}");
        }
        let long: Vec<u8> = (0..1000_u32).map(|i| (i * 31) as u8).collect();
        assert_eq!(murmur2(&long), 1_556_061_414);
        assert_eq!(murmur2(&[0xff, 0x80, 0xfe]), 957_058_525);
    }

    #[test]
    fn partitions_with_shorter_queues_are_preferred() {
        let load = PartitionLoad::new(&[(0, 0), (2, 3), (5, 1)]).expect("unequal");
        // Weights 4, 1 and 3.
        let picks: Vec<i32> = (0..8).filter_map(|random| load.pick(random)).collect();
        assert_eq!(picks, [0, 0, 0, 0, 2, 5, 5, 5]);
        assert_eq!(PartitionLoad::new(&[(0, 2), (1, 2)]), None);
        assert_eq!(PartitionLoad::new(&[]), None);
        let some =
            PartitionLoad::for_subset(&[(1, 2), (3, 2)]).expect("a subset always has weights");
        assert_eq!(
            [0, 1, 2, 3].map(|random| some.pick(random)),
            [Some(1), Some(3), Some(1), Some(3)]
        );
    }

    const KEYS: [Option<&str>; 5] = [
        None,
        Some(""),
        Some("23456"),
        Some("this is another string with more length to it perhaps"),
        Some("hejsan"),
    ];

    /// The hashes are from librdkafka's tests, which have them from zlib, Java and Go.
    #[test]
    fn partitions_of_keys_equal_those_of_librdkafka() {
        let crc = [0, 0, 0xb1b4_51d7, 0xb015_0df7, 0xd077_037e].map(Some);
        let murmur2 = [0x106e_08d9, 0x106e_08d9, 0x058d_780f, 0x4f77_03da, 0x5ec1_9395].map(Some);
        let fnv1a = [0x7ee3_623b, 0x7ee3_623b, 0x27e6_f469, 0x155e_3e5f, 0x17b1_e27a].map(Some);
        let without = |count: usize, mut hashes: [Option<u32>; 5]| {
            hashes[..count].fill(None);
            hashes
        };
        for (name, hashes) in [
            ("random", [None; 5]),
            ("consistent", crc),
            ("consistent_random", without(2, crc)),
            ("murmur2", murmur2),
            ("murmur2_random", without(1, murmur2)),
            ("fnv1a", fnv1a),
            ("fnv1a_random", without(1, fnv1a)),
        ] {
            let partitioner: KeyPartitioner = name.parse().expect("a known name");
            for count in [1, 7, 17] {
                let found = KEYS.map(|key| partitioner.partition(key.map(str::as_bytes), count));
                let expected =
                    hashes.map(|hash| hash.map(|hash| (hash % count as u32).cast_signed()));
                assert_eq!(found, expected, "{name} of {count}");
            }
        }
    }
}
