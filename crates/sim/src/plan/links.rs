//! The network links of the clients' machines. A slow or distant link does not count as a fault, so
//! a run without faults can have one too.

use super::Plan;
use crate::choices::spread;

/// The range of the size above which a proxy closes the connection. The upper end is the limit of
/// Azure's Event Hubs.
const SIZE_LIMITS: (i64, i64) = (2_000, 1_046_528);

impl Plan {
    /// Whether the links have a limited bandwidth.
    #[must_use]
    pub fn has_narrow_links(&self) -> bool {
        self.choices.has("link/narrow", 20)
            || self.consumers.has_backlog && self.choices.has("backlog/narrow", 40)
    }

    /// Whether the clients are far away from the brokers.
    #[must_use]
    pub fn has_distant_links(&self) -> bool {
        self.choices.has("link/distant", 15)
            || self.consumers.has_backlog && self.choices.has("backlog/distant", 70)
    }

    /// The size of a request, with its length prefix, above which a proxy closes the connection.
    #[must_use]
    pub fn proxy_size_limit(&self) -> Option<usize> {
        let limit =
            spread(&mut self.choices.rng("link/size-limit/bytes"), SIZE_LIMITS.0, SIZE_LIMITS.1);
        usize::try_from(limit).ok().filter(|_| self.choices.has("link/size-limit", 8))
    }

    /// Whether one of a client's bootstrap addresses may be given to another cluster. The client
    /// must then stay with its own cluster, if it is a producer that checks the cluster id, has
    /// other addresses, and has no earlier producer still running in its process.
    #[must_use]
    pub fn may_meet_other_cluster(&self, client: u32) -> bool {
        let Some(producer) = self.producers.get(client as usize) else { return false };
        self.has_faults
            && self.brokers.len() > 1
            && producer.config.client.metadata_cluster_check
            && producer.config.client.rebootstrap
            && !producer.usage.rebuilds
            && self.choices.has("wire/other-cluster", 8)
    }

    /// Whether a client keeps its bad link after the faults are healed. Only producers do, because
    /// the run waits for all readers.
    #[must_use]
    pub fn has_lasting_link(&self, client: u32) -> bool {
        let is_bad = self.has_narrow_links()
            || self.has_distant_links()
            || self.proxy_size_limit().is_some();
        is_bad && (client as usize) < self.producers.len() && self.choices.has("link/lasting", 25)
    }
}
