//! Small clients without a producer: one with metadata only, one with plain connections.

use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use milena_core::admin::{AdminEngine, AdminHandle};
use milena_core::cluster::Cluster;
use milena_core::config::ClientConfig;
use milena_core::engine::{Command, Engine, Event};
use milena_core::metadata::{Metadata, MetadataError, MetadataTopics, MetadataWait, UpdateOutcome};
use milena_core::network::{
    ClientRequest, ClientResponse, NetworkClient, NodeStateChange, RequestOwner, RequestToken,
};
use milena_core::signal::Signal;
use milena_core::time::Instant;
use milena_protocol::Request;

use super::{FakeCluster, Harness, Peer, START, secs};

/// The newest version of Metadata. It has reliable epochs and topic ids.
pub const METADATA_VERSION: i16 = 13;

/// The default settings, with the first `bootstrap` brokers as bootstrap.servers.
pub fn config(bootstrap: i32) -> ClientConfig {
    ClientConfig {
        bootstrap: (1..=bootstrap).map(|id| (format!("b{id}"), 9092)).collect(),
        ..ClientConfig::default()
    }
}

/// A client that only refreshes its metadata and handles admin requests.
pub struct Client {
    pub harness: Harness<AdminEngine>,
    pub handle: AdminHandle,
}

impl Client {
    pub fn new(peer: Peer, config: &ClientConfig) -> Self {
        Self::seeded(peer, config, 7)
    }

    pub fn seeded(peer: Peer, config: &ClientConfig, seed: u64) -> Self {
        let (engine, handle) = AdminEngine::new(config, MetadataTopics::Wanted, seed, START);
        Self { harness: Harness::new(engine, peer), handle }
    }

    /// Creates a client and waits for its first metadata.
    pub fn connected(peer: Peer, config: &ClientConfig) -> Self {
        let mut client = Self::new(peer, config);
        let handle = client.handle.clone();
        client.harness.run_until(secs(5), |_| handle.metadata().view().version > 0);
        client
    }

    pub fn cluster(&self) -> Arc<Cluster> {
        Arc::clone(&self.handle.metadata().view().cluster)
    }

    pub fn version(&self) -> u64 {
        self.handle.metadata().view().version
    }

    /// Waits for a topic like `send`. Returns the result and the duration.
    pub fn wait(
        &mut self,
        topic: &str,
        partition: Option<i32>,
        max_block: Duration,
    ) -> (Result<(), MetadataError>, Duration) {
        let begun = self.harness.now;
        let mut wait = MetadataWait::new(topic, partition, begun + max_block);
        loop {
            if let Poll::Ready(outcome) = wait.poll(self.handle.metadata(), self.harness.now) {
                return (outcome, self.harness.now - begun);
            }
            self.harness.poll();
            if !self.harness.step(wait.deadline()) {
                let rest = wait.deadline() - self.harness.now;
                self.harness.advance(rest);
            }
        }
    }
}

/// The metadata component without a network. A simulated cluster answers its requests.
pub struct Pure {
    pub metadata: Metadata,
    pub cluster: FakeCluster,
    pub now: Instant,
}

impl Pure {
    pub fn new(brokers: i32) -> Self {
        let metadata = Metadata::new(&config(1), Arc::new(Signal::default()), 3, START);
        Self { metadata, cluster: FakeCluster::new(brokers), now: START }
    }

    /// Creates it with a known topic.
    pub fn with_topic(brokers: i32, topic: &str, leaders: &[i32]) -> Self {
        let mut pure = Self::new(brokers);
        pure.cluster.create(topic, leaders);
        pure.metadata.handle().want_topic(topic);
        pure.refresh();
        pure
    }

    /// Waits until the next request is due, and answers it.
    #[track_caller]
    pub fn refresh(&mut self) -> UpdateOutcome {
        self.refresh_in(METADATA_VERSION)
    }

    #[track_caller]
    pub fn refresh_in(&mut self, version: i16) -> UpdateOutcome {
        self.metadata.poll(self.now);
        self.now = self.now.max(self.metadata.next_update_at());
        let planned = self.metadata.next_request(self.now).expect("a request is due");
        let response = self.cluster.metadata(&planned.request);
        self.metadata.handle_response(&planned, &response, version, self.now)
    }

    /// The leader and epoch that the client knows.
    pub fn leader(&self, topic: &str, partition: i32) -> (Option<i32>, Option<i32>) {
        let known = self.metadata.cluster().partition(topic, partition).expect("a known partition");
        (known.leader, known.leader_epoch)
    }
}

/// Connections without metadata.
pub struct Bare {
    pub network: NetworkClient,
    pub completions: Vec<ClientResponse>,
    pub changes: Vec<NodeStateChange>,
    /// The nodes to stay connected to.
    pub wanted: Vec<i32>,
    /// Whether new requests may be repeated without harm.
    pub may_repeat: bool,
    now: Instant,
}

impl Bare {
    /// Creates a harness that knows brokers 1 to `brokers` by their ids.
    pub fn harness(brokers: i32, config: &ClientConfig) -> Harness<Self> {
        let mut network = NetworkClient::new(config, 5);
        network.set_nodes(&named(brokers), START);
        let bare = Self {
            network,
            completions: Vec::new(),
            changes: Vec::new(),
            wanted: Vec::new(),
            may_repeat: false,
            now: START,
        };
        Harness::new(bare, Peer::new(brokers))
    }

    /// Like [`harness`](Self::harness), but already connected to all brokers.
    pub fn connected(brokers: i32, config: &ClientConfig) -> Harness<Self> {
        let mut harness = Self::harness(brokers, config);
        harness.engine.wanted = (1..=brokers).collect();
        let all_ready =
            |h: &mut Harness<Self>| (1..=brokers).all(|id| h.engine.network.is_ready(id, h.now));
        harness.run_until(secs(1), all_ready);
        harness
    }

    pub fn send<R: Request>(
        &mut self,
        node: i32,
        request: R,
        timeout: Duration,
        now: Instant,
    ) -> RequestToken {
        self.submit(node, request, timeout, true, now)
    }

    /// Sends a request without a response, like a produce request with acks=0.
    pub fn send_unanswered<R: Request>(
        &mut self,
        node: i32,
        request: R,
        now: Instant,
    ) -> RequestToken {
        self.submit(node, request, secs(30), false, now)
    }

    fn submit<R: Request>(
        &mut self,
        node: i32,
        request: R,
        timeout: Duration,
        expects_response: bool,
        now: Instant,
    ) -> RequestToken {
        let may_repeat = self.may_repeat;
        let request =
            ClientRequest { expects_response, may_repeat, ..ClientRequest::new(request, timeout) };
        self.network
            .send(node, RequestOwner::Manager(0), request, now)
            .expect("the node takes a request")
    }

    fn collect(&mut self) {
        while let Some(change) = self.network.poll_state_change() {
            self.changes.push(change);
        }
        while let Some(completion) = self.network.poll_response() {
            self.completions.push(completion);
        }
    }
}

/// The metadata of the simulated cluster.
pub fn named(brokers: i32) -> Cluster {
    let mut pure = Pure::new(brokers);
    pure.refresh();
    Cluster::clone(pure.metadata.cluster())
}

impl Engine for Bare {
    fn handle_event(&mut self, event: Event, now: Instant) {
        self.network.handle_event(event, now);
    }

    fn poll(&mut self, now: Instant) {
        self.now = now;
        self.network.poll(now);
        for node in self.wanted.clone() {
            self.network.ready(node, now);
        }
        self.collect();
    }

    fn poll_command(&mut self) -> Option<Command> {
        self.network.poll_command()
    }

    fn next_timeout(&self) -> Option<Instant> {
        let far = Instant::FAR_FUTURE;
        let retries = self.wanted.iter().map(|node| self.network.poll_delay(*node, self.now));
        self.network.next_timeout().into_iter().chain(retries.filter(|at| *at != far)).min()
    }

    fn is_closed(&self) -> bool {
        false
    }

    fn check_invariants(&self) {
        self.network.check_invariants();
    }
}
