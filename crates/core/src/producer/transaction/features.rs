//! [`TransactionFeatures`]: what the brokers support, from their ApiVersions responses.

use std::collections::BTreeMap;

use milena_protocol::ApiKey;

use crate::network::{NodeApiVersions, NodeId};

#[derive(Clone, Copy, Debug)]
struct BrokerSupport {
    has_v2: bool,
    verifies_partitions: bool,
}

#[derive(Debug, Default)]
pub(super) struct TransactionFeatures {
    /// The highest epoch of the finalized features, and its transaction.version.
    finalized: Option<(i64, i16)>,
    brokers: BTreeMap<NodeId, BrokerSupport>,
}

impl TransactionFeatures {
    pub(super) fn update(&mut self, node: NodeId, versions: &NodeApiVersions) {
        self.finalized = self.finalized.max(Some(versions.finalized_feature("transaction.version")));
        let has = |api, version| versions.versions(api).is_some_and(|range| range.max >= version);
        // A bootstrap address is not connected again, so its entry would never be updated.
        if node >= 0 {
            let has_v2 = has(ApiKey::Produce, 12) && has(ApiKey::EndTxn, 5);
            let verifies_partitions = has(ApiKey::AddPartitionsToTxn, 4);
            self.brokers.insert(node, BrokerSupport { has_v2, verifies_partitions });
        }
    }

    pub(super) fn has_v2(&self) -> bool {
        self.finalized.is_some_and(|(_, level)| level >= 2)
            && self.brokers.values().all(|broker| broker.has_v2)
    }

    /// Whether all leaders refuse a batch that is not part of an open transaction (Kafka 3.6 and later).
    pub(super) fn verifies_partitions(&self) -> bool {
        self.brokers.values().all(|broker| broker.verifies_partitions)
    }
}
