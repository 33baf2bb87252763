//! The queues of all partitions that a producer has sent to, by topic.

use std::collections::HashMap;
use std::sync::Arc;

use foldhash::fast::FixedState;

use super::BuiltInPartitioner;
use super::buffer_pool::QueueId;
use super::open_batch::AppendClock;
use super::partition_queue::PartitionQueue;
use super::partitioner::PartitionPolicy;
use super::size_limits::SizeLimits;
use crate::cluster::TopicInfo;
use crate::config::ProducerConfig;
use crate::sync::OnceLock;

/// All queues of one accumulator.
#[derive(Debug)]
pub(super) struct AllQueues {
    /// Identifies the accumulator.
    owner: usize,
    seed: u64,
    pub(super) policy: Option<Arc<PartitionPolicy>>,
    pub(super) clock: AppendClock,
    batch_size: usize,
    limits: SizeLimits,
    max_records: u32,
    topics: HashMap<Arc<str>, Arc<TopicQueues>, FixedState>,
    /// The index is the queue's id.
    queues: Vec<Option<Arc<PartitionQueue>>>,
    /// The ids of freed queues.
    unused_ids: Vec<QueueId>,
}

/// The queues of one topic.
///
/// When a topic gets more partitions, it gets a larger table, while callers with an older snapshot
/// still use the smaller one. So only [`AllQueues::queue`] may create queues: two queues for one
/// partition would break its order.
#[derive(Debug)]
pub(super) struct TopicQueues {
    /// The accumulator that owns the queues. Needed because producers may share a topic snapshot.
    owner: usize,
    pub(super) partitioner: Arc<BuiltInPartitioner>,
    /// Each queue is created for the first record of its partition.
    partitions: Vec<OnceLock<Arc<PartitionQueue>>>,
}

impl AllQueues {
    pub(super) fn new(config: &ProducerConfig, owner: usize, seed: u64) -> Self {
        let ProducerConfig { batch_size, batch_max_records: max_records, .. } = *config;
        Self {
            owner,
            seed,
            batch_size,
            limits: SizeLimits::new(config),
            max_records,
            policy: None,
            clock: AppendClock::default(),
            topics: HashMap::default(),
            queues: Vec::new(),
            unused_ids: Vec::new(),
        }
    }

    /// All queues, sorted by id.
    pub(super) fn all(&self) -> Vec<Arc<PartitionQueue>> {
        self.queues.iter().flatten().cloned().collect()
    }

    /// Frees the unused topics whose queues are all empty and can be forgotten. Returns the ids of
    /// their queues.
    pub(super) fn free_topics(
        &mut self,
        is_unused: impl Fn(&str) -> bool,
        can_forget: impl Fn(QueueId) -> bool,
    ) -> Vec<QueueId> {
        let mut freed = Vec::new();
        self.topics.retain(|name, topic| {
            if !is_unused(name) {
                return true;
            }

            let queues: Vec<_> = topic.partitions.iter().filter_map(OnceLock::get).collect();
            let is_freed = queues.iter().all(|queue| can_forget(queue.id))
                && PartitionQueue::free_all(&queues);
            if is_freed {
                freed.extend(queues.iter().map(|queue| queue.id));
            }
            !is_freed
        });

        for id in &freed {
            self.queues[id.index()] = None;
        }
        self.unused_ids.extend(&freed);
        freed
    }

    /// The table of a topic. `None` if no record was sent to the topic.
    pub(super) fn known_topic(&self, name: &str) -> Option<&Arc<TopicQueues>> {
        self.topics.get(name)
    }

    /// The queue of a partition. `None` if no record was sent to the partition, or if its topic was
    /// freed.
    pub(super) fn known_queue(&self, topic: &str, partition: i32) -> Option<Arc<PartitionQueue>> {
        let place = self.topics.get(topic)?.partitions.get(usize::try_from(partition).ok()?)?;
        place.get().cloned()
    }

    /// The table of a topic, with an entry for each of its partitions. Creates it if necessary.
    pub(super) fn topic(&mut self, topic: &TopicInfo) -> Arc<TopicQueues> {
        let known = self.topics.get(&topic.name);
        if let Some(known) = known
            && known.has_places_for(topic)
        {
            return Arc::clone(known);
        }

        // A topic that has got more partitions keeps its partitioner and its queues.
        let (partitioner, mut partitions) = match known {
            Some(known) => (Arc::clone(&known.partitioner), known.partitions.clone()),
            None => {
                let partitioner = BuiltInPartitioner::new(self.seed ^ self.topics.len() as u64);
                let policy = self.policy.as_ref().map(Arc::downgrade).unwrap_or_default();
                (Arc::new(partitioner.with_policy(policy)), Vec::new())
            }
        };
        partitions.resize_with(topic.partitions.len(), OnceLock::new);

        let queues = Arc::new(TopicQueues { owner: self.owner, partitioner, partitions });
        self.topics.insert(Arc::clone(&topic.name), Arc::clone(&queues));
        queues
    }

    /// The queue of a partition. Creates it if necessary.
    pub(super) fn queue(
        &mut self,
        topic: &TopicInfo,
        partition: i32,
    ) -> Option<Arc<PartitionQueue>> {
        let queues = self.topic(topic);
        let place = queues.partitions.get(usize::try_from(partition).ok()?)?;

        let queue = place.get_or_init(|| {
            let id = self.unused_ids.pop().unwrap_or_else(|| {
                self.queues.push(None);
                QueueId(u32::try_from(self.queues.len() - 1).unwrap_or(u32::MAX))
            });

            let mut queue = PartitionQueue::new(
                Arc::clone(&topic.name),
                partition,
                Arc::clone(&queues.partitioner),
                id,
                self.batch_size,
                self.limits.queued_batch(&topic.name),
                self.max_records,
            );
            queue.clock = self.clock.clone();

            let queue = Arc::new(queue);
            self.queues[id.index()] = Some(Arc::clone(&queue));
            queue
        });
        Some(Arc::clone(queue))
    }
}

impl TopicQueues {
    /// Whether the table belongs to `owner` and has entries for all partitions of the topic.
    #[inline]
    pub(super) fn serves(&self, topic: &TopicInfo, owner: usize) -> bool {
        self.owner == owner && self.has_places_for(topic)
    }

    #[inline]
    fn has_places_for(&self, topic: &TopicInfo) -> bool {
        self.partitions.len() >= topic.partitions.len()
    }

    /// The queue of a partition. `None` if no record was sent to the partition.
    #[inline]
    pub(super) fn known_queue(
        &self,
        topic: &TopicInfo,
        partition: i32,
    ) -> Option<&Arc<PartitionQueue>> {
        topic.partition(partition)?;
        self.partitions.get(usize::try_from(partition).ok()?)?.get()
    }

    /// Stores a queue from [`AllQueues::queue`].
    pub(super) fn remember(&self, queue: &Arc<PartitionQueue>) {
        if let Ok(index) = usize::try_from(queue.partition)
            && let Some(place) = self.partitions.get(index)
        {
            place.get_or_init(|| Arc::clone(queue));
        }
    }
}

#[cfg(test)]
mod tests {
    use milena_protocol::Uuid;

    use super::*;
    use crate::cluster::PartitionInfo;

    #[test]
    fn all_snapshots_of_a_topic_have_the_same_queues() {
        let topic = |partitions| {
            let partitions =
                (0..partitions).map(|id| PartitionInfo::unknown("t".into(), id)).collect();
            TopicInfo::new("t".into(), Uuid::ZERO, false, partitions)
        };
        let mut queues = AllQueues::new(&ProducerConfig::default(), 1, 0);
        let small = topic(1);
        let large = topic(3);
        let old_table = queues.topic(&small);
        assert!(queues.all().is_empty(), "queues are created for the first record");
        let of_new = queues.queue(&large, 0).expect("a partition of it");
        let of_old = queues.queue(&small, 0).expect("a partition of it");
        assert!(Arc::ptr_eq(&of_new, &of_old));
        assert!(!old_table.serves(&large, 1) && queues.topic(&small).serves(&large, 1));
        assert_eq!(queues.all().len(), 1);
    }
}
