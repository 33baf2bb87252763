//! [`ThrottledReplicas`]: the value of `leader.replication.throttled.replicas` and `follower.replication.throttled.replicas`.

use std::collections::BTreeSet;

use super::dynamic_settings::list_items;

#[derive(Debug)]
pub(crate) enum ThrottledReplicas {
    All,
    /// Pairs of partition and broker.
    Listed(BTreeSet<(i32, i32)>),
}

impl ThrottledReplicas {
    pub(crate) fn parse(value: &str) -> Option<Self> {
        if value.trim() == "*" {
            return Some(Self::All);
        }
        let parse = |item: &str| {
            let (partition, broker) = item.split_once(':')?;
            Some((partition.parse().ok()?, broker.parse().ok()?))
        };
        list_items(value).map(parse).collect::<Option<_>>().map(Self::Listed)
    }

    pub(crate) fn contains(&self, partition: i32, broker: i32) -> bool {
        match self {
            Self::All => true,
            Self::Listed(replicas) => replicas.contains(&(partition, broker)),
        }
    }
}
