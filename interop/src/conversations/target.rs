//! [`Target`]: a real Kafka or an embedded cluster, with the same settings.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use milena_broker::EmbeddedCluster;
use milena_protocol::ApiKey;
use serde_json::json;

use super::connection::{Connection, TIMEOUT};
use super::transcript::read_data;
use crate::cluster::RealKafka;

const LISTENER: &str = "SASL_PLAINTEXT";
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A cluster that plays conversations, many at a time.
#[derive(Debug)]
pub struct Target {
    /// The first one is that of broker 1.
    pub(super) addresses: Vec<String>,
    /// A conversation that changes all ACLs, all quotas or the group with the empty id holds the
    /// lock for that.
    pub(super) shared_state: [Mutex<()>; 3],
    kafka: Option<RealKafka>,
    _milena: Option<EmbeddedCluster>,
}

impl Target {
    /// Starts a real Kafka.
    ///
    /// # Errors
    /// It does not start, for example without Java.
    pub fn kafka(brokers: usize) -> Result<Self> {
        let mut builder = RealKafka::builder().brokers(brokers).listener(LISTENER, LISTENER);
        for (name, value) in settings()? {
            builder = builder.property(&name, value);
        }
        let kafka = builder.start()?;
        Self::warmed_up(&kafka.bootstrap_of(LISTENER), Some(kafka), None)
    }

    /// Starts an embedded cluster.
    ///
    /// # Errors
    /// It does not start.
    pub fn milena(brokers: usize) -> Result<Self> {
        let mut builder = EmbeddedCluster::builder()
            .brokers(brokers.try_into()?)
            .set("listeners", &format!("{LISTENER}://127.0.0.1:0"));
        for (name, value) in settings()? {
            builder = builder.set(&name, &value);
        }
        let milena = builder.start_blocking()?;
        Self::warmed_up(&milena.bootstrap(), None, Some(milena))
    }

    /// Creates the internal topics, so that the first conversation gets the same answers as later
    /// ones.
    fn warmed_up(
        bootstrap: &str,
        kafka: Option<RealKafka>,
        _milena: Option<EmbeddedCluster>,
    ) -> Result<Self> {
        let addresses = bootstrap.split(',').map(str::to_owned).collect();
        let target = Self { addresses, shared_state: Default::default(), kafka, _milena };
        let mut connections = target.connect_to_all()?;
        for connection in &mut connections {
            for key_type in 0..3 {
                let request = json!({
                    "key_type": key_type,
                    "coordinator_keys": ["group:AAAAAAAAAAAAAAAAAAAAAg:0"],
                });
                wait_until(|| {
                    let response = connection.call(ApiKey::FindCoordinator, 6, &request)?;
                    Ok(response["coordinators"][0]["error_code"] == "NONE")
                })?;
            }
            let request = json!({"transactional_id": null});
            wait_until(|| {
                Ok(connection.call(ApiKey::InitProducerId, 0, &request)?["error_code"] == "NONE")
            })?;
        }
        // A new Kafka cluster sets this itself. Otherwise each list of a topic's settings would
        // differ in the source of this one.
        let default =
            json!({"resource_type": 4, "configs": [{"name": "min.insync.replicas", "value": "1"}]});
        connections[0].call(
            ApiKey::IncrementalAlterConfigs,
            1,
            &json!({"resources": [default]}),
        )?;
        target.wait_for_metadata(&mut connections)?;
        Ok(target)
    }

    pub(super) fn connect_to_all(&self) -> Result<Vec<Connection>> {
        self.addresses.iter().map(|address| Connection::open(address, "test")).collect()
    }

    /// Waits until all brokers have applied all changes that the controller has confirmed. The
    /// embedded cluster needs no such wait.
    ///
    /// A Kafka broker applies the metadata log in order, so we append a marker, a quota for a
    /// client that does not exist, and wait until we can read it. That takes two markers, because a
    /// broker shows a change before all of its parts have reacted to it.
    pub(super) fn wait_for_metadata(&self, connections: &mut [Connection]) -> Result<()> {
        if self.kafka.is_none() {
            return Ok(());
        }
        let name = unique_prefix();
        let entity = json!([{"entity_type": "client-id", "entity_name": name}]);
        let describe = json!({"components": [{"entity_type": "client-id", "match": name}]});
        for remove in [false, true] {
            let ops = json!([{"key": "producer_byte_rate", "value": 1, "remove": remove}]);
            connections[0].call(
                ApiKey::AlterClientQuotas,
                1,
                &json!({"entries": [{"entity": entity, "ops": ops}]}),
            )?;
            for connection in &mut *connections {
                wait_until(|| {
                    Ok(connection.call(ApiKey::DescribeClientQuotas, 1, &describe)?["entries"][0]
                        .is_null()
                        == remove)
                })?;
            }
        }
        Ok(())
    }
}

fn settings() -> Result<Vec<(String, String)>> {
    Ok(milena::properties::parse(&read_data("server.properties")?)?)
}

/// What each prefix starts with.
pub(super) const PREFIX_MARK: &str = "conversation-";

/// Returns a prefix for names that no other conversation uses. All prefixes have the same length.
pub(super) fn unique_prefix() -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    format!("{PREFIX_MARK}{:08}-", NEXT.fetch_add(1, Ordering::Relaxed))
}

pub(super) fn wait_until(mut condition: impl FnMut() -> Result<bool>) -> Result<()> {
    let started_at = Instant::now();
    while !condition()? {
        ensure!(
            started_at.elapsed() < TIMEOUT,
            "the cluster has not applied a change within {TIMEOUT:?}"
        );
        thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}
