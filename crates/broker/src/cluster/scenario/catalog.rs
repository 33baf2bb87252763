//! [`Scenario`]: the list of the scenarios, with their names.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::faults::journal::ClientName;

/// A short, scripted sequence of faults that exposes common mistakes in clients. See
/// [`EmbeddedCluster::play`](crate::EmbeddedCluster::play).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Scenario {
    /// The packets of a leader's host vanish, until the client uses the new leader, or for 70 s.
    DeadHost,
    /// The first bootstrap address is silent before the program starts. Start the client while this
    /// scenario plays, for example by passing both to `tokio::join!`, the scenario first. If the
    /// program creates topics with three replicas, the cluster needs four brokers.
    DeadBootstrapHost,
    /// A leader is cut off from its followers, acknowledges the writes that need no replication,
    /// and is killed.
    UnreplicatedLeaderDies,
    /// Writes succeed, and the connection closes before their responses.
    LostAcknowledgements,
    /// Each broker stops and returns in turn.
    RollingRestart,
    /// One broker's metadata stays behind while leaders move, until the client uses the new
    /// leaders, or for 15 s.
    StaleMetadata,
    /// The coordinator of the group or transaction is killed during a commit.
    CoordinatorDies,
    /// Another member, with the group's protocol and subscription, joins, holds partitions without
    /// reading for 2 s, and leaves.
    Rebalance,
    /// Just after a commit, while its writes are held, the client is
    /// [cut](crate::EmbeddedCluster::cut_client) permanently. The cluster expires the dead member
    /// at once. Give each instance of the program its own `client.id`.
    ClientCrashes,
    /// All brokers are away for 10 s. If the client writes, that begins during a write.
    Outage,
}

struct ScenarioTexts {
    name: &'static str,
    description: &'static str,
}

impl Scenario {
    /// All scenarios.
    pub const ALL: [Self; 10] = [
        Self::DeadHost,
        Self::DeadBootstrapHost,
        Self::UnreplicatedLeaderDies,
        Self::LostAcknowledgements,
        Self::RollingRestart,
        Self::StaleMetadata,
        Self::CoordinatorDies,
        Self::Rebalance,
        Self::ClientCrashes,
        Self::Outage,
    ];

    /// Its name on the command line, such as `dead-host`.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.texts().name
    }

    /// What happens, in one line.
    #[must_use]
    pub fn description(self) -> &'static str {
        self.texts().description
    }

    fn texts(self) -> ScenarioTexts {
        let (name, description) = match self {
            Self::DeadHost => ("dead-host", "the packets of a leader's host vanish"),
            Self::DeadBootstrapHost => (
                "dead-bootstrap-host",
                "the first bootstrap address is silent before the program starts",
            ),
            Self::UnreplicatedLeaderDies => (
                "unreplicated-leader-dies",
                "a leader is cut from its followers, acknowledges what it may, and is killed",
            ),
            Self::LostAcknowledgements => (
                "lost-acknowledgements",
                "writes succeed, and the connection closes before their responses",
            ),
            Self::RollingRestart => ("rolling-restart", "each broker stops and returns in turn"),
            Self::StaleMetadata => {
                ("stale-metadata", "one broker's metadata stays behind while leaders move")
            }
            Self::CoordinatorDies => {
                ("coordinator-dies", "the coordinator of the group or transaction is killed")
            }
            Self::Rebalance => {
                ("rebalance", "another member joins, holds partitions without reading, and leaves")
            }
            Self::ClientCrashes => (
                "client-crashes",
                "the client crashes just after a commit, while its writes are held",
            ),
            Self::Outage => ("outage", "all brokers are away for 10 s"),
        };
        ScenarioTexts { name, description }
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// A name that no [`Scenario`] has.
#[derive(Debug, Clone, thiserror::Error)]
#[error(
    "unknown scenario `{0}`: use one of {all}",
    all = Scenario::ALL.map(Scenario::name).join(", ")
)]
pub struct UnknownScenario(String);

impl FromStr for Scenario {
    type Err = UnknownScenario;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::ALL
            .into_iter()
            .find(|scenario| scenario.name() == name)
            .ok_or_else(|| UnknownScenario(name.to_owned()))
    }
}

/// A scenario that has ended. Its times are milliseconds since the journal started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PlayedScenario {
    /// The scenario.
    pub scenario: Scenario,
    /// The seed of its choices.
    pub seed: u64,
    /// When it began to wait for a client.
    pub from_ms: u64,
    /// When it ended.
    pub to_ms: u64,
    /// When it started the program, or was ready for a new client.
    pub program_started_ms: Option<u64>,
    /// The reason, if it met no traffic that it could hurt.
    pub not_tested: Option<String>,
    /// A client that did not work again, with the milliseconds that the scenario waited for it.
    pub stalled_client: Option<(ClientName, u64)>,
}
