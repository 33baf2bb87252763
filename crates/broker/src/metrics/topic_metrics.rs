//! [`TopicMetrics`]: bytes and records, by topic. Kafka: `BrokerTopicStats`.

use foldhash::HashMap;
use milena_protocol::Uuid;
use parking_lot::Mutex;

use super::metrics_writer::MetricsWriter;
use crate::metadata_cache::{MetadataCache, MetadataSnapshot};

#[derive(Debug, Default)]
pub(crate) struct TopicMetrics(Mutex<HashMap<Uuid, TopicTraffic>>);

#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct TopicTraffic {
    pub(crate) messages_in: u64,
    pub(crate) bytes_in: u64,
    pub(crate) bytes_out: u64,
    pub(crate) replication_bytes_out: u64,
}

impl TopicMetrics {
    pub(crate) fn record(&self, topic: Uuid, metadata: &MetadataCache, add: impl FnOnce(&mut TopicTraffic)) {
        let mut topics = self.0.lock();
        // Deleted topics are removed before the table grows.
        if topics.len() == topics.capacity() && !topics.contains_key(&topic) {
            let metadata = metadata.load();
            topics.retain(|id, _| metadata.topic_by_id(*id).is_some());
        }
        add(topics.entry(topic).or_default());
    }

    pub(crate) fn write(&self, metadata: &MetadataSnapshot, out: &mut MetricsWriter<'_>) {
        let mut out = out.group("kafka.server:type=BrokerTopicMetrics");
        let topics = self.0.lock().clone();
        for (id, traffic) in topics {
            let Some(topic) = metadata.topic_by_id(id) else { continue };
            out.label("topic", &topic.name)
                .counter("MessagesInPerSec", traffic.messages_in, "Records that producers have appended.")
                .counter("BytesInPerSec", traffic.bytes_in, "Bytes that producers have appended.")
                .counter("BytesOutPerSec", traffic.bytes_out, "Bytes that consumers have read.")
                .counter(
                    "ReplicationBytesOutPerSec",
                    traffic.replication_bytes_out,
                    "Bytes that followers have read.",
                );
        }
    }
}
