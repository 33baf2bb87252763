//! The cluster that these tests share.

use std::ops::Deref;
use std::path::PathBuf;
use std::sync::OnceLock;

use anyhow::{Context as _, Result};
use milena::Admin;
use milena_interop::RealKafka;
use tokio::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use tokio::time::timeout;

use crate::support::{LIMIT, ticks};

/// Read-locked by tests that need all brokers, and write-locked by tests that stop brokers. Waiting
/// takes less time than starting another cluster.
static HEALTHY: RwLock<()> = RwLock::const_new(());

/// An authorizer that allows everything to clients without a login.
pub(crate) const AUTHORIZER: [(&str, &str); 2] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
];

/// A lock on the shared cluster of three brokers.
pub(crate) struct Cluster<Guard> {
    kafka: &'static RealKafka,
    _guard: Guard,
}

impl<Guard> Cluster<Guard> {
    /// The cluster with a static lifetime, for other threads.
    pub(crate) fn brokers(&self) -> &'static RealKafka {
        self.kafka
    }

    /// The leader's log file of a partition that has only one segment.
    pub(crate) async fn log(&self, topic: &str, partition: i32) -> Result<PathBuf> {
        let leader = leader(&self.kafka.bootstrap(), topic, partition).await?;
        let folder = self.kafka.log_dir(leader).join(format!("{topic}-{partition}"));
        Ok(folder.join("00000000000000000000.log"))
    }
}

impl<Guard> Deref for Cluster<Guard> {
    type Target = RealKafka;

    fn deref(&self) -> &RealKafka {
        self.kafka
    }
}

/// The cluster with all brokers running.
pub(crate) async fn cluster() -> Option<Cluster<RwLockReadGuard<'static, ()>>> {
    let guard = HEALTHY.read().await;
    Some(Cluster { kafka: shared()?, _guard: guard })
}

/// The cluster for one test that stops brokers. The test must restart all of them.
pub(crate) async fn exclusive_cluster() -> Option<Cluster<RwLockWriteGuard<'static, ()>>> {
    let guard = HEALTHY.write().await;
    Some(Cluster { kafka: shared()?, _guard: guard })
}

/// The leader of a partition. Waits for it: each of Kafka's brokers learns of a new topic a little
/// after its creation.
pub(crate) async fn leader(bootstrap: &str, topic: &str, partition: i32) -> Result<usize> {
    let admin = Admin::builder(bootstrap).build()?;
    let mut ticks = ticks();
    let known = async {
        loop {
            if let Some(described) =
                admin.describe_topics([topic]).await?.into_iter().find_map(|(_, d)| d.ok())
                && let Some(known) =
                    described.partitions.iter().find(|known| known.partition == partition)
                && let Some(leader) = known.leader
            {
                return anyhow::Ok(usize::try_from(leader)?);
            }
            ticks.tick().await;
        }
    };
    let leader = timeout(LIMIT, known)
        .await
        .with_context(|| format!("{topic}-{partition} has no leader"))??;
    admin.close().await;
    Ok(leader)
}

fn shared() -> Option<&'static RealKafka> {
    static SHARED: OnceLock<Option<RealKafka>> = OnceLock::new();
    // A shorter session timeout than in Kafka's defaults: the cluster then replaces a dead broker
    // earlier.
    let builder = RealKafka::builder().brokers(3).property("broker.session.timeout.ms", "4500");
    let login =
        r#"org.apache.kafka.common.security.plain.PlainLoginModule required user_ada="secret";"#;
    let properties = [
        ("auto.create.topics.enable", "false"),
        ("auto.leader.rebalance.enable", "false"),
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("delegation.token.secret.key", "secret"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("listener.name.login.plain.sasl.jaas.config", login),
    ];
    let builder = properties
        .into_iter()
        .chain(AUTHORIZER)
        .fold(builder.listener("LOGIN", "SASL_PLAINTEXT"), |builder, (key, value)| {
            builder.property(key, value)
        });
    SHARED.get_or_init(|| builder.start_or_skip()).as_ref()
}
