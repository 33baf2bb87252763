//! [`ProducerPool`]: a [`SyncProducer`] per broker (`kafka.producer.ProducerPool`).

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{BrokerAddress, Environment, ProducerConfig, SyncProducer};

/// The connections to the partition leaders, by broker id.
#[derive(Debug)]
pub(crate) struct ProducerPool {
    config: Arc<ProducerConfig>,
    environment: Arc<dyn Environment>,
    sync_producers: BTreeMap<i32, SyncProducer>,
}

impl ProducerPool {
    pub(crate) fn new(config: Arc<ProducerConfig>, environment: Arc<dyn Environment>) -> Self {
        Self { config, environment, sync_producers: BTreeMap::new() }
    }

    /// Replaces the connections to these brokers with new ones, even if nothing has changed. Keeps
    /// the connections to brokers that no longer lead partitions, like in 0.8.
    pub(crate) fn update_producer(&mut self, leaders: BTreeMap<i32, BrokerAddress>) {
        for (id, broker) in leaders {
            self.sync_producers
                .insert(id, SyncProducer::of(broker, &self.config, &self.environment));
        }
    }

    pub(crate) fn get(&mut self, broker: i32) -> Option<&mut SyncProducer> {
        self.sync_producers.get_mut(&broker)
    }

    pub(crate) fn close(&mut self) {
        self.sync_producers.clear();
    }
}
