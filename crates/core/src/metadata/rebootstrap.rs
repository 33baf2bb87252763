//! Starts again from bootstrap.servers, and decides when the client changes its cluster (behaviours
//! metadata_60 to metadata_62).

use std::sync::Arc;

use super::answers::TopicAnswers;
use super::merge::drop_unknown_leaders;
use super::stale_metadata_guard::UnconfirmedChanges;
use super::{Metadata, MetadataChange};
use crate::cluster::{Cluster, Node};
use crate::config::ClientConfig;
use crate::network::NetworkClient;
use crate::time::Instant;

/// The maximum number of former broker addresses to keep in addition to bootstrap.servers after a
/// rebootstrap.
const LEARNED_ADDRESSES_MAX: usize = 16;

/// bootstrap.servers, and how often they were used.
#[derive(Debug)]
pub(super) struct BootstrapList {
    addresses: Vec<(Arc<str>, u16)>,
    /// metadata.cluster.check.enable.
    checks_cluster: bool,
    /// The number of rebootstraps since a broker from the metadata was connected.
    attempts: u32,
    not_before: Instant,
    /// Why the client waits, while only some addresses lead to another cluster.
    pub(super) other_cluster: Option<Arc<str>>,
}

impl BootstrapList {
    pub(super) fn new(config: &ClientConfig, now: Instant) -> Self {
        Self {
            addresses: config
                .bootstrap
                .iter()
                .map(|(host, port)| (Arc::from(host.as_str()), *port))
                .collect(),
            checks_cluster: config.checks_identity(),
            attempts: 0,
            not_before: now,
            other_cluster: None,
        }
    }

    /// A cluster of only these addresses.
    pub(super) fn cluster(&self) -> Cluster {
        Cluster::bootstrap(self.addresses.iter().map(|(host, port)| (&**host, *port)))
    }
}

impl Metadata {
    /// Removes all known brokers and starts again from bootstrap.servers, whose names are resolved
    /// again (KIP-899). The addresses of the former brokers are tried after them, because one of
    /// them may come back first.
    ///
    /// The cluster id and the topics stay, without leaders. So records are still queued, and old
    /// epochs and ids are still recognized.
    ///
    /// The first rebootstrap happens immediately, further ones after a backoff, until a broker is
    /// connected. Returns false if it is too early.
    pub fn rebootstrap(&mut self, now: Instant) -> bool {
        if now < self.bootstrap.not_before {
            return false;
        }

        self.bootstrap.not_before = now + self.refresh.backoff_after(self.bootstrap.attempts);
        self.bootstrap.attempts = self.bootstrap.attempts.saturating_add(1);

        let old = &self.view.cluster;
        let addresses = &self.bootstrap.addresses;
        let is_new = |node: &&Arc<Node>| !addresses.contains(&(Arc::clone(&node.host), node.port));
        let learned = old.nodes().filter(is_new).take(LEARNED_ADDRESSES_MAX);
        let learned = learned.map(|node| (&*node.host, node.port));
        let mut cluster = self
            .bootstrap
            .cluster()
            .with_learned(old.expected_id().cloned(), learned)
            .with_topics_of(old);
        drop_unknown_leaders(&mut cluster);

        self.restart_with(cluster, now);
        self.publish();
        true
    }

    /// Marks the rebootstrap as successful, because a broker from the metadata is connected.
    pub fn note_broker_ready(&mut self) {
        self.bootstrap.attempts = 0;
    }

    /// Why the client can use no broker at all: only some of bootstrap.servers lead to another
    /// cluster, or its login has stopped working. The errors of timeouts prefer this reason to an
    /// earlier failure of their own request, such as a lost connection.
    pub(crate) fn lockout_reason(&self) -> Option<Arc<str>> {
        let refused_login = self.view.authentication.outage.as_ref().map(|failure| &failure.text);
        self.bootstrap.other_cluster.as_ref().or(refused_login).cloned()
    }

    /// During a rebootstrap, switches to a new cluster if all of bootstrap.servers report it. One
    /// address is not enough, because it may have been given to another cluster.
    pub(super) fn check_bootstrap_addresses(&mut self, network: &NetworkClient, now: Instant) {
        let cluster = &self.view.cluster;
        let Some(expected) = cluster.expected_id() else { return };
        if !cluster.is_bootstrap() {
            return;
        }

        // The addresses from bootstrap.servers have the ids −1, −2, ….
        let mut nodes = (1..).map(|number: i32| -number).take(self.bootstrap.addresses.len());

        // Right after a switch of clusters, an address that has not been retried still lists our
        // new cluster as a foreign one. Ignore it.
        let first = nodes.clone().find_map(|node| {
            let other = network.other_cluster_at(node).filter(|other| other.id != expected)?;
            Some((node, other.id))
        });
        let Some((node, id)) = first else {
            self.bootstrap.other_cluster = None;
            return;
        };

        let agrees = |node| {
            network
                .other_cluster_at(node)
                .is_some_and(|other| other.is_at_all_addresses && other.id == id)
        };

        // Two situations look the same at a single address. A test cluster may have been wiped and
        // restarted with a new id, and then the client should follow it. Or our brokers are down,
        // and one of their addresses has been given to a broker of an unrelated cluster. Following
        // that one would write the queued records into the wrong cluster, and report them as
        // delivered. So the client switches only if every configured address leads to the same new
        // cluster.
        if nodes.all(agrees) {
            self.change_cluster(id, now);
            self.publish();
        } else if self.bootstrap.other_cluster.is_none() {
            let text: Arc<str> = format!(
                "{} leads to cluster `{id}`, not to cluster `{expected}`: the client waits for \
                 its own brokers, and switches clusters only if all of `bootstrap.servers` lead \
                 to the new one",
                network.address(node)
            )
            .into();
            tracing::warn!("{text}");
            self.bootstrap.other_cluster = Some(Arc::clone(&text));
            self.view.last_failure = Some(text);
            self.publish();
        }
    }

    /// Checks the cluster id of a response. The handshake checks it too, but cannot do so for a
    /// connection that was opened before the client knew its cluster.
    ///
    /// # Errors
    /// Why the response must not be used.
    pub(super) fn check_cluster_id(
        &mut self,
        id: Option<&str>,
        now: Instant,
    ) -> Result<(), String> {
        let (Some(expected), Some(id)) = (self.view.cluster.expected_id(), id) else {
            return Ok(());
        };
        if **expected == *id {
            return Ok(());
        }

        if self.bootstrap.checks_cluster {
            return Err(format!(
                "the response is from cluster `{id}`, not from cluster `{expected}`"
            ));
        }

        self.change_cluster(id, now);
        Ok(())
    }

    /// Starts again with nothing of the old cluster: its topics, epochs and ids mean nothing in the
    /// new one.
    fn change_cluster(&mut self, id: &str, now: Instant) {
        let former = self.view.cluster.expected_id().map_or("", |former| former);
        tracing::warn!(
            "cluster `{former}` was replaced by cluster `{id}`: the client continues with the new \
             cluster"
        );

        self.guard.unconfirmed = UnconfirmedChanges::default();
        self.bootstrap.other_cluster = None;
        self.view.answers = TopicAnswers::default();
        self.view.last_failure = None;
        self.restart_with(self.bootstrap.cluster().with_learned(Some(id.into()), []), now);
    }

    fn restart_with(&mut self, cluster: Cluster, now: Instant) {
        let topics = self.view.cluster.topics().map(|topic| Arc::clone(&topic.name)).collect();
        self.change.add(MetadataChange { topics, nodes_changed: true });
        self.view.cluster = Arc::new(cluster);
        self.view.topic_errors = Arc::default();
        self.refresh.restart(now);
    }
}
