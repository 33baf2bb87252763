//! [`Gatherer`]: visits all addresses at the same time, and judges nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use milena_core::admin::metadata_request;
use milena_core::cluster::NodeId;
use milena_core::config::ClientConfig;
use milena_protocol::HostPort;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::broker_requests::broker_details;
use super::observation::{Address, BrokerView, ProbeRound, Setup, Visit};
use super::probe::{Limits, Probe, ProbeError};
use super::report::{FailureKind, Step, StepFailure, StepKind};
use super::requests;
use crate::machine::Machine;
use crate::security::Security;
use crate::transport::Connector;

/// The maximum number of host names, and of connections, in one round of probes. Each name needs a
/// thread, and each connection a file descriptor.
pub(super) const ADDRESSES_MAX: usize = 400;

pub(super) struct Gatherer<N> {
    pub(super) config: ClientConfig,
    pub(super) network: N,
    pub(super) security: Security,
    pub(super) setup: Setup,
    pub(super) limits: Limits,
}

/// The result of a task of a round.
enum Progress {
    Resolved(Address, Step, Vec<SocketAddr>),
    Visited(Box<Visit>),
}

/// The ids of the clusters whose details a visit has asked for.
type AskedClusters = Arc<Mutex<BTreeSet<Option<String>>>>;
/// Passes the metadata of an address to the round before its visit ends, so that the visits to the
/// advertised brokers can start early. The queue can be unbounded, because each visit sends once.
type ViewSender = mpsc::UnboundedSender<(Address, Arc<BrokerView>)>;

impl<N: Connector + Clone> Gatherer<N> {
    /// Visits the bootstrap addresses, and each advertised address as soon as a broker names it.
    /// The visits in `already_settled` are not repeated, but become part of the result.
    pub(super) async fn probe_all(self: &Arc<Self>, already_settled: Vec<Visit>) -> ProbeRound {
        let mut round = ProbeRound { visits: already_settled, omitted: Vec::new() };
        let mut tasks = JoinSet::new();
        let asked = AskedClusters::default();
        // The known addresses, with the brokers that should be there.
        let mut known: BTreeMap<Address, BTreeSet<NodeId>> = BTreeMap::new();
        let mut new: Vec<_> =
            self.setup.bootstrap.iter().map(|address| (address.clone(), None)).collect();
        let mut bootstrap_clusters = BTreeSet::new();
        let mut connections = 0;
        let (sender, mut views): (ViewSender, _) = mpsc::unbounded_channel();

        loop {
            for (address, id) in new.drain(..) {
                if !known.contains_key(&address) && !round.has_visit(&address, None) {
                    if known.len() < ADDRESSES_MAX {
                        tasks.spawn(Arc::clone(self).resolve(address.clone()));
                    } else {
                        round.omitted.push(address.clone());
                    }
                }
                known.entry(address).or_default().extend(id);
            }

            let progress = tokio::select! {
                biased;
                Some((address, view)) = views.recv() => {
                    if self.setup.bootstrap.contains(&address) {
                        bootstrap_clusters.insert(view.cluster_id.clone());
                    }
                    // An advertised address may lead to another cluster. The brokers of that one
                    // are not our concern.
                    if bootstrap_clusters.contains(&view.cluster_id) {
                        let brokers = view.brokers.iter();
                        new.extend(brokers.map(|(id, broker)| (broker.address.clone(), Some(*id))));
                    }
                    continue;
                }
                progress = tasks.join_next() => progress,
            };

            match progress {
                None => return round,
                Some(Err(error)) => std::panic::resume_unwind(error.into_panic()),
                Some(Ok(Progress::Resolved(address, step, targets))) => {
                    for target in targets {
                        if connections == ADDRESSES_MAX {
                            round.omitted.push(address);
                            break;
                        }
                        if !round.has_visit(&address, Some(target.ip())) {
                            connections += 1;
                            let visit = Visit {
                                steps: vec![step],
                                ..Visit::new(address.clone(), Some(target.ip()))
                            };
                            let ids = known.get(&address).cloned().unwrap_or_default();
                            let asked = Arc::clone(&asked);
                            let sender = sender.clone();
                            tasks.spawn(Arc::clone(self).visit(visit, target, ids, asked, sender));
                        }
                    }
                }
                Some(Ok(Progress::Visited(visit))) => round.add_visit(*visit),
            }
        }
    }

    async fn resolve(self: Arc<Self>, address: Address) -> Progress {
        let started_at = Instant::now();
        let refused =
            |reason: String| Some(StepFailure::new(StepKind::Name, FailureKind::Refused, &reason));
        let machine = Machine::current();
        let lookup =
            self.network.resolve(&machine, HostPort { host: &address.host, port: address.port });

        let failure = match timeout_at(self.limits.step_deadline(started_at), lookup).await {
            Err(_) => self.limits.expire(StepKind::Name, started_at).into_failure(),
            Ok(Err(error)) => refused(error.to_string()),
            Ok(Ok(mut targets)) => {
                let family = self.config.address_family;
                targets.retain(|target| family == "any" || target.is_ipv4() == (family == "v4"));
                targets.sort_unstable();
                targets.dedup();
                if !targets.is_empty() {
                    let step = Step { kind: StepKind::Name, elapsed: started_at.elapsed() };
                    return Progress::Resolved(address, step, targets);
                }
                refused(format!("the host has no address (milena.address.family={family})"))
            }
        };
        Progress::Visited(Box::new(Visit { failure, ..Visit::new(address, None) }))
    }

    /// Connects to one IP address, and asks for everything that the diagnosis needs. `ids` are the
    /// brokers that are expected there.
    async fn visit(
        self: Arc<Self>,
        mut visit: Visit,
        target: SocketAddr,
        mut ids: BTreeSet<NodeId>,
        asked: AskedClusters,
        sender: ViewSender,
    ) -> Progress {
        let transport = (self.network.clone(), self.security.clone());
        let broker = HostPort { host: &visit.address.host, port: visit.address.port };
        let mut probe = Probe::new(&self.config, transport, (broker, target), self.limits);

        let view = read_view(&mut probe).await;
        visit.steps.append(&mut probe.steps.done);
        visit.certificates = std::mem::take(&mut probe.certificates);
        match view {
            Err(error) => visit.failure = error.into_failure(),
            Ok(view) => {
                let view = Arc::new(view);
                // Ignore the error: the round has been dropped.
                let _ = sender.send((visit.address.clone(), Arc::clone(&view)));

                let here =
                    view.brokers.iter().filter(|(_, broker)| broker.address == visit.address);
                ids.extend(here.map(|(id, _)| *id));
                for &id in &ids {
                    if let Some(is_it) = requests::is_broker(&mut probe, &view, id).await {
                        visit.identities.insert(id, is_it);
                    }
                }

                // Any broker can describe the whole cluster, so only the first visit asks.
                let cluster_id = view.cluster_id.clone();
                let is_first =
                    asked.lock().unwrap_or_else(PoisonError::into_inner).insert(cluster_id);
                if is_first {
                    visit.details =
                        Some(requests::cluster_details(&mut probe, &view, &self.setup).await);
                }

                // Ask for a broker's own details only if it is clear which broker this is.
                ids.retain(|id| visit.identities.get(id) != Some(&false));
                if let [id] = Vec::from_iter(ids)[..] {
                    visit.broker =
                        Some((id, broker_details(&mut probe, id, &view, &self.setup).await));
                }

                visit.fastest_response = probe.fastest_response;
                visit.is_interrupted = probe.has_ended();
                visit.view = Some(view);
            }
        }

        Progress::Visited(Box::new(visit))
    }
}

async fn read_view<C: Connector>(probe: &mut Probe<C>) -> Result<BrokerView, ProbeError> {
    let response = probe.request(metadata_request(None)).await?;
    if !response.error_code.is_ok() {
        return Err(
            probe.reject_metadata(&format!("the metadata has the error {}", response.error_code))
        );
    }
    if response.brokers.is_empty() {
        return Err(probe.reject_metadata("the metadata names no broker: it may still be starting"));
    }

    Ok(response.into())
}
