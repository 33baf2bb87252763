//! What the supervisor of a program, such as `milena check`, needs from the cluster. All clients of
//! the cluster belong to that program, except for those of the
//! [`tool_listener`](crate::EmbeddedClusterBuilder::tool_listener).
//!
//! None of this is a part of the stable API.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use milena_protocol::ErrorCode;

use crate::cluster::{ClusterError, EmbeddedCluster};
use crate::coordinator::transaction::TransactionStatus;
use crate::faults::FaultGuard;
use crate::faults::journal::{ClientAction, ClientRole, FaultScope, RequestCounts};
use crate::tasks::BoxFuture;

/// A supervised program. See [`Play::program`](super::Play::program).
pub trait Program: Sync {
    /// Starts it, unless it is running. A scenario calls this once, when the cluster is ready for
    /// the program.
    fn start(&self);

    /// Whether it has no more work. The scenario then no longer waits for it.
    fn is_done(&self) -> bool;

    /// How long a scenario should wait for its next write or commit.
    fn request_timeout(&self) -> Duration;
}

/// What the clients have done since the journal started. See [`EmbeddedCluster::traffic`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientTraffic {
    /// Whether any client has an open connection.
    pub is_connected: bool,
    /// The `client.id` of each client that has connected.
    pub client_ids: BTreeSet<String>,
    /// The numbers of their requests.
    pub requests: RequestCounts,
    /// The reason for the last of the [`rejections`](RequestCounts::rejections).
    pub last_rejection: Option<String>,
    /// The reason for the last rejection of a request whose version the brokers do not support.
    pub last_unsupported_request: Option<String>,
    /// The topics to which they have written.
    pub written_topics: BTreeSet<String>,
    /// Those of the topics to which a client writes with acks=0 or acks=1.
    pub topics_without_acks_all: BTreeSet<String>,
    /// Whether any client writes with acks=1 or acks=all.
    pub awaits_acknowledgements: bool,
    /// The next offset of each partition from which a client has fetched since
    /// [`expire_sessions`](EmbeddedCluster::expire_sessions).
    pub positions: BTreeMap<(String, i32), i64>,
    /// For each partition, how often a client went back to the same offset as the time before.
    pub rereads: BTreeMap<(String, i32), u64>,
}

/// What the clients have read from one partition. Each entry begins with its time, in milliseconds
/// since the journal started.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReadHistory {
    /// The offsets that were sent to a client in each response, in the order of time.
    pub deliveries: Vec<(u64, Range<i64>)>,
    /// The offsets that were committed for any group, in the order of time. This includes those of
    /// transactions that were then aborted.
    pub commits: Vec<(u64, i64)>,
}

/// What a program has left behind. See [`EmbeddedCluster::expire_sessions`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ExpiredSessions {
    /// The members that were removed from their groups.
    pub members: usize,
    /// The open transactions that were aborted.
    pub transactions: usize,
}

impl EmbeddedCluster {
    /// Returns what the clients have done since the [journal started](Self::start_journal).
    #[doc(hidden)]
    pub fn traffic(&self) -> ClientTraffic {
        let status = self.journal.status();
        let state = self.registry.cluster_state();
        let mut traffic = ClientTraffic {
            is_connected: status.clients.iter().any(|client| client.is_connected),
            client_ids: status.clients.iter().map(|client| client.name.id.clone()).collect(),
            requests: status.requests,
            last_rejection: status.last_rejection.as_deref().map(str::to_owned),
            last_unsupported_request: status.last_unsupported_request.as_deref().map(str::to_owned),
            ..ClientTraffic::default()
        };

        for work in &status.work {
            let Some((topic, _)) = state.topic_by_id(work.partition.topic) else { continue };
            if work.role == ClientRole::Writer {
                traffic.written_topics.insert(topic.clone());
                if work.acks >= 0 {
                    traffic.topics_without_acks_all.insert(topic.clone());
                }
                traffic.awaits_acknowledgements |= work.acks != 0;
                continue;
            }

            let partition = (topic.clone(), work.partition.number);
            *traffic.rereads.entry(partition.clone()).or_default() += work.rereads;
            if work.position >= 0 {
                let position = traffic.positions.entry(partition).or_default();
                *position = work.position.max(*position);
            }
        }

        traffic
    }

    /// Whether a client has joined this group, or has committed offsets for it, since the [journal
    /// started](Self::start_journal). The groups of tools do not count.
    #[doc(hidden)]
    pub fn is_group_of_clients(&self, group: &str) -> bool {
        self.journal.has_seen_group(group)
    }

    /// Returns the deliveries and commits since the [journal started](Self::start_journal), by
    /// topic and partition.
    #[doc(hidden)]
    pub fn read_history(&self) -> BTreeMap<(String, i32), ReadHistory> {
        let mut histories = BTreeMap::<_, ReadHistory>::new();
        for event in self.journal.copy().unwrap_or_default().events {
            match event.action {
                ClientAction::Fetch(fetch) if fetch.from < fetch.to => {
                    let history = histories.entry(fetch.partition).or_default();
                    history.deliveries.push((event.at, fetch.from..fetch.to));
                }
                ClientAction::Commit(commit) => {
                    let history = histories.entry(commit.partition).or_default();
                    history.commits.push((event.at, commit.offset));
                }
                _ => {}
            }
        }

        let state = self.registry.cluster_state();
        let named = histories.into_iter().filter_map(|(partition, history)| {
            let (topic, _) = state.topic_by_id(partition.topic)?;
            Some(((topic.clone(), partition.number), history))
        });
        named.collect()
    }

    /// Records that the program is down until the guard is dropped. The report shows this time as a
    /// fault, and not as a stall.
    #[doc(hidden)]
    pub fn record_downtime(&self, description: &str) -> FaultGuard {
        self.guard(description.to_owned(), FaultScope::Crash, Vec::new(), None)
    }

    /// Does at once what the timeouts would do after the program has ended: removes all members
    /// from their groups, and aborts all open transactions. When it returns, the markers of all
    /// decided transactions are written.
    ///
    /// # Errors
    /// [`ClusterError::TimedOut`] if a coordinator is missing for 30 s.
    #[doc(hidden)]
    pub async fn expire_sessions(&self) -> Result<ExpiredSessions, ClusterError> {
        self.journal.forget_positions();
        let members = self.expire_members(None).await?;

        let aborted = AtomicUsize::new(0);
        let abort = || -> BoxFuture<'_, _> {
            Box::pin(async {
                for id in self.running() {
                    let Some(broker) = self.available_broker(id) else { continue };
                    let coordinator = &broker.transactions;
                    let ongoing =
                        coordinator.list(|txn| txn.status == TransactionStatus::Ongoing).await?;
                    for open in ongoing {
                        let is_aborted =
                            coordinator.expire(&open.transactional_id).await.receive().await?;
                        aborted.fetch_add(is_aborted.into(), Ordering::Relaxed);
                    }

                    // The error makes `ask_coordinator` try again, until all markers are written.
                    if !coordinator.list(|txn| txn.status.needs_markers()).await?.is_empty() {
                        return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
                    }
                }
                Ok(())
            })
        };

        self.ask_coordinator("the end of all transactions", abort).await?;
        Ok(ExpiredSessions { members, transactions: aborted.into_inner() })
    }
}
