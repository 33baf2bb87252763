//! Makes [`Statistics`] of Milena's metadata and metrics. Producers and consumers add their queues.

use milena::metadata::{MetadataView, MetadataWatch, Node};
use milena::metrics::Metrics;

use super::NativeClient;
use crate::enums::RDKafkaType;
use crate::statistics::{
    Broker, ExactlyOnceSemantics, Partition, Statistics, Topic, TopicPartition,
};
use crate::topic_partition_list::NO_OFFSET;
use crate::util::current_time_millis;

impl NativeClient {
    pub(crate) fn statistics(&self, metadata: &MetadataWatch, metrics: &Metrics) -> Statistics {
        let view = metadata.view();
        let client_id = self.config.text("client.id");
        let kind =
            if self.kind == RDKafkaType::RD_KAFKA_PRODUCER { "producer" } else { "consumer" };
        let total = |name| metrics.get(name).unwrap_or(0.0) as i64;

        let topics = view.cluster.topics().map(|topic| {
            let partitions = topic
                .partitions
                .iter()
                .map(|info| (info.partition, partition(info.partition, info.leader.unwrap_or(-1))))
                .collect();
            let metadata_age = metadata.age(&view).as_millis() as i64;
            let windows = self.traffic.lock().take_topic(&topic.name);
            (topic.name.to_string(), Topic { metadata_age, partitions, ..windows })
        });
        let brokers = view.cluster.nodes().map(|node| {
            let counters = self.traffic.lock().take_broker(node.id);
            let broker = broker(node, &view, metrics, counters);
            (broker.name.clone(), broker)
        });

        let age = self.created_at.elapsed().as_micros() as i64;
        Statistics {
            name: format!("{client_id}#{kind}-{}", self.number),
            client_id: client_id.to_owned(),
            client_type: kind.to_owned(),
            ts: age,
            time: current_time_millis() / 1000,
            age,
            replyq: self.events.len() as i64,
            tx: total("request-total"),
            tx_bytes: total("outgoing-byte-total"),
            rx: total("response-total"),
            rx_bytes: total("incoming-byte-total"),
            rxmsgs: total("records-consumed-total"),
            rxmsg_bytes: total("bytes-consumed-total"),
            metadata_cache_cnt: view.cluster.topic_count() as i64,
            brokers: brokers.collect(),
            topics: topics.collect(),
            ..Default::default()
        }
    }

    /// Describes an idempotent producer. `is_in_transaction` is None without a transactional.id.
    pub(crate) fn idempotence(&self, is_in_transaction: Option<bool>) -> ExactlyOnceSemantics {
        let traffic = self.traffic.lock();
        let (idemp_state, txn_state) = match (is_in_transaction, traffic.identity) {
            _ if self.events.fatal.get().is_some() => ("FatalError", "FatalError"),
            (Some(true), _) => ("Assigned", "InTransaction"),
            (Some(false), Some(_)) => ("Assigned", "Ready"),
            (None, Some(_)) => ("Assigned", "Init"),
            (_, None) => ("Init", "Init"),
        };

        let (producer_id, epoch) = traffic.identity.unwrap_or((-1, -1));
        ExactlyOnceSemantics {
            idemp_state: idemp_state.to_owned(),
            txn_state: txn_state.to_owned(),
            txn_may_enq: is_in_transaction == Some(true),
            producer_id,
            producer_epoch: epoch.into(),
            epoch_cnt: traffic.identity_changes,
            ..Default::default()
        }
    }
}

impl Statistics {
    pub(crate) fn partition_mut(&mut self, of: &milena::TopicPartition) -> Option<&mut Partition> {
        self.topics.get_mut(&*of.topic)?.partitions.get_mut(&of.partition)
    }
}

fn broker(node: &Node, view: &MetadataView, metrics: &Metrics, counters: Broker) -> Broker {
    let nodename = format!("{}:{}", node.host, node.port);
    let label = format!("node-{}", node.id);
    let labels = [("node_id", label.as_str())];
    let total = |name| metrics.get_with(name, &labels).unwrap_or(0.0) as u64;

    let (suffix, source, state) = if view.cluster.is_bootstrap() {
        ("bootstrap".to_owned(), "configured", "CONNECT")
    } else {
        (node.id.to_string(), "learned", "UP")
    };

    let is_down = view.connection_failures.contains_key(nodename.as_str());
    let state = if is_down { "DOWN" } else { state };

    let led = view.cluster.partitions_by_node(node.id).map(|info| {
        let name = format!("{}-{}", info.topic, info.partition);
        (name, TopicPartition { topic: info.topic.to_string(), partition: info.partition })
    });

    Broker {
        name: format!("{nodename}/{suffix}"),
        nodeid: node.id.max(-1),
        source: source.to_owned(),
        state: state.to_owned(),
        nodename,
        tx: total("request-total"),
        txbytes: total("outgoing-byte-total"),
        rx: total("response-total"),
        rxbytes: total("incoming-byte-total"),
        toppars: led.collect(),
        ..counters
    }
}

fn partition(partition: i32, leader: i32) -> Partition {
    Partition {
        partition,
        broker: leader,
        leader,
        fetch_state: "none".to_owned(),
        query_offset: NO_OFFSET,
        app_offset: NO_OFFSET,
        stored_offset: NO_OFFSET,
        committed_offset: NO_OFFSET,
        eof_offset: NO_OFFSET,
        lo_offset: NO_OFFSET,
        hi_offset: NO_OFFSET,
        ls_offset: NO_OFFSET,
        consumer_lag: -1,
        consumer_lag_stored: -1,
        ..Default::default()
    }
}
