//! [`Diagnosis`]: finds the symptoms in one round. It is pure.

mod coordinators;
mod logs;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use milena_core::cluster::NodeId;
use milena_core::config::Acks;
use milena_core::network::{Route, Router};

use super::broker_details::{BrokerDetails, OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC};
use super::findings::{Scope, Symptom, Tunnel, counted, listing};
use super::observation::{
    Address, BrokerView, Certificate, ClusterDetails, PartitionEntry, ProbeRound, Setup,
    TopicAccess, TopicEntry, Visit,
};
use super::report::{
    Endpoint, FailureKind, FindingCode, Severity, SkippedCheck, StepFailure, StepKind,
};

const NOT_ASKED: &str = "no broker has responded to the request";
const HOUR: u64 = 3_600;
const DAY: u64 = 24 * HOUR;
/// A certificate is reported if it expires within this time. For a short-lived certificate, only
/// the last quarter of its lifetime counts.
const CERTIFICATE_NOTICE: Duration = Duration::from_secs(30 * DAY);

/// The advertised addresses, with the brokers that have them.
pub(super) type AdvertisedAddresses<'a> = BTreeMap<&'a Address, BTreeSet<NodeId>>;

/// A visit that has returned metadata with the id of the examined cluster. It is not a group
/// member.
#[derive(Clone, Copy)]
struct Member<'a> {
    visit: &'a Visit,
    view: &'a BrokerView,
}

pub(super) struct Diagnosis<'a> {
    setup: &'a Setup,
    router: Router,
    pub(super) cluster_id: Option<&'a str>,
    pub(super) advertised: AdvertisedAddresses<'a>,
    /// The visits to bootstrap addresses and to advertised addresses, in the order of the report.
    visits: Vec<&'a Visit>,
    members: Vec<Member<'a>>,
    pub(super) brokers: BTreeSet<NodeId>,
    broker_details: BTreeMap<NodeId, &'a BrokerDetails>,
    /// The newest state of the partitions in which the coordinators keep their state.
    internal_topics: BTreeMap<&'a str, BTreeMap<i32, &'a PartitionEntry>>,
    pub(super) partitions: usize,
    pub(super) symptoms: Vec<Symptom>,
    pub(super) skipped: Vec<SkippedCheck>,
}

/// Returns the most frequent value. Of several, it returns the first.
fn most_common<T: PartialEq>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut counts: Vec<(T, usize)> = Vec::new();
    for value in values {
        match counts.iter_mut().find(|(known, _)| *known == value) {
            Some((_, count)) => *count += 1,
            None => counts.push((value, 1)),
        }
    }

    counts.into_iter().min_by_key(|(_, count)| Reverse(*count)).map(|(value, _)| value)
}

fn id_list<'a>(ids: impl ExactSizeIterator<Item = &'a NodeId>) -> String {
    listing(ids.map(ToString::to_string), ", ")
}

/// A problem is a fault if it affects the clients with the given settings.
fn fault_if(affects_clients: bool) -> Severity {
    if affects_clients { Severity::Fault } else { Severity::Advice }
}

fn has_connected(visit: &Visit) -> bool {
    visit.steps.iter().any(|step| step.kind == StepKind::Connection)
}

fn code_of(failure: &StepFailure) -> FindingCode {
    match (failure.step, failure.kind) {
        (StepKind::Name, _) => FindingCode::NameNotResolved,
        (StepKind::Connection, FailureKind::Timeout) => FindingCode::HostUnresponsive,
        (StepKind::Connection, _) => FindingCode::ConnectionRefused,
        (_, FailureKind::Timeout) => FindingCode::BrokerUnresponsive,
        _ if failure.is_wrong_protocol => FindingCode::WrongSecurityProtocol,
        (StepKind::Login, _) => FindingCode::LoginFailed,
        (_, FailureKind::Refused) => FindingCode::ConnectionClosed,
        (StepKind::Tls, _) => FindingCode::TlsFailed,
        (StepKind::Versions | StepKind::Metadata, _) => FindingCode::NotABroker,
    }
}

impl<'a> Diagnosis<'a> {
    /// Runs all checks on one round. `earlier` has the advertised addresses of the round before,
    /// because a dead broker may have left the metadata since, and its failure must still be
    /// reported.
    pub(super) fn new(
        setup: &'a Setup,
        round: &'a ProbeRound,
        earlier: &AdvertisedAddresses<'a>,
    ) -> Self {
        let position =
            |visit: &Visit| setup.bootstrap.iter().position(|address| *address == visit.address);
        let mut visits = Vec::from_iter(&round.visits);
        visits.sort_by_cached_key(|visit| {
            (position(visit).unwrap_or(usize::MAX), &visit.address, visit.ip)
        });

        // The cluster is the one to which most bootstrap addresses lead.
        let responses = || {
            visits.iter().filter_map(|visit| Some(Member { visit, view: visit.view.as_deref()? }))
        };
        let at_bootstrap = responses().filter(|member| position(member.visit).is_some());
        let cluster_id = most_common(at_bootstrap.map(|member| member.view.cluster_id.as_deref()));
        let members = Vec::from_iter(
            responses().filter(|member| Some(member.view.cluster_id.as_deref()) == cluster_id),
        );

        let mut advertised = AdvertisedAddresses::new();
        for (id, broker) in members.iter().flat_map(|member| &member.view.brokers) {
            advertised.entry(&broker.address).or_default().insert(*id);
        }
        let brokers = advertised.values().flatten().copied().collect();

        for visit in visits.iter().filter(|visit| visit.has_final_failure()) {
            if let Some(ids) = earlier.get(&visit.address) {
                advertised.entry(&visit.address).or_insert_with(|| ids.clone());
            }
        }
        visits.retain(|visit| position(visit).is_some() || advertised.contains_key(&visit.address));

        let responded = members.iter().filter_map(|member| member.visit.broker.as_ref());
        let broker_details = responded.map(|(id, details)| (*id, details)).collect();

        let mut diagnosis = Self {
            setup,
            router: Router::new(&setup.clients.producer.client),
            cluster_id: cluster_id.flatten(),
            advertised,
            visits,
            members,
            brokers,
            broker_details,
            internal_topics: BTreeMap::new(),
            partitions: 0,
            symptoms: Vec::new(),
            skipped: Vec::new(),
        };

        diagnosis.run_checks(&round.omitted);
        diagnosis
    }

    fn run_checks(&mut self, omitted: &[Address]) {
        self.check_addresses(omitted);
        self.check_certificates();
        self.check_own_settings();

        if !self.can_start() {
            self.skip(
                "metadata, partitions, coordinators and permissions",
                "no bootstrap address has returned metadata",
            );
            return;
        }

        self.check_identities();
        self.check_metadata();
        self.check_rights();
        self.check_coordinators();
        self.check_logs();
        self.check_records();
        self.check_request_timeout();
    }

    pub(super) fn can_start(&self) -> bool {
        !self.members.is_empty()
    }

    pub(super) fn endpoints(&self) -> Vec<Endpoint> {
        let endpoint = |visit: &&Visit| Endpoint {
            address: visit.address.to_string(),
            ip: visit.ip,
            is_bootstrap: self.setup.bootstrap.contains(&visit.address),
            advertised_by: self.brokers_at(visit).collect(),
            steps: visit.steps.clone(),
            failure: visit.failure.clone(),
        };
        self.visits.iter().map(endpoint).collect()
    }

    fn brokers_at(&self, visit: &Visit) -> impl Iterator<Item = NodeId> {
        self.advertised.get(&visit.address).into_iter().flatten().copied()
    }

    fn details(&self) -> Option<&'a ClusterDetails> {
        self.members.iter().find_map(|member| member.visit.details.as_ref())
    }

    /// Returns the visits to all IP addresses of the same host and port, including this visit.
    fn siblings(&self, visit: &Visit) -> impl Iterator<Item = &'a Visit> {
        self.visits.iter().copied().filter(move |other| other.address == visit.address)
    }

    /// Names a visit in a finding. The IP address is added only if the host has several, and not
    /// all of them have failed.
    fn label(&self, visit: &Visit) -> String {
        let needs_ip = self.siblings(visit).count() > 1
            && self.siblings(visit).any(|other| other.failure.is_none());
        let ip = visit.ip.filter(|_| needs_ip).map(|ip| format!(" [{ip}]"));
        let ids = self
            .advertised
            .get(&visit.address)
            .map(|ids| format!(" (broker {})", id_list(ids.iter())));
        let address = self.router.describe(visit.address.host_port());
        format!("{address}{}{}", ip.unwrap_or_default(), ids.unwrap_or_default())
    }

    fn scope(&self, visit: &Visit) -> Scope {
        let is_bootstrap = self.setup.bootstrap.contains(&visit.address);
        let is_advertised = self.advertised.contains_key(&visit.address);
        if !is_bootstrap {
            Scope::AdvertisedAddresses
        } else if is_advertised {
            Scope::BootstrapAndAdvertised
        } else {
            Scope::Bootstrap
        }
    }

    /// Returns a fault of the address of this visit.
    fn address_fault(&self, visit: &Visit, code: FindingCode, detail: String) -> Symptom {
        let address = visit.address.host_port();
        let tunnel = match self.router.route(address) {
            Route::Direct => None,
            _ if self.router.is_mapped(address) => Some(Tunnel::AddressMap),
            _ => Some(Tunnel::Socks5Proxy),
        };

        Symptom {
            scope: self.scope(visit),
            tunnel,
            ..Symptom::new(Severity::Fault, code, self.label(visit), detail)
        }
    }

    fn add(&mut self, severity: Severity, code: FindingCode, item: String, detail: String) {
        self.symptoms.push(Symptom::new(severity, code, item, detail));
    }

    /// Adds a fault that follows from settings, so that a second round would find the same.
    fn add_final_fault(&mut self, code: FindingCode, item: String, detail: String) {
        self.symptoms
            .push(Symptom { is_final: true, ..Symptom::new(Severity::Fault, code, item, detail) });
    }

    fn skip(&mut self, check: impl Into<String>, reason: impl Into<String>) {
        let check = check.into();
        if !self.skipped.iter().any(|skipped| skipped.check == check) {
            self.skipped.push(SkippedCheck { check, reason: reason.into() });
        }
    }

    fn skip_all(&mut self, check: &str, items: &[String], reason: &str) {
        if !items.is_empty() {
            self.skip(format!("{check} {}", listing(items.iter(), ", ")), reason);
        }
    }

    /// Whether this visit has not connected, and the host was reached only with the other IP
    /// version. For example, `localhost` has an IPv4 and an IPv6 address, but most brokers listen
    /// on only one.
    fn has_unused_ip_version(&self, visit: &Visit) -> bool {
        let is_ipv4 = |visit: &Visit| visit.ip.map(|ip| ip.is_ipv4());
        let mut connected = self.siblings(visit).filter(|other| has_connected(other)).peekable();
        connected.peek().is_some() && connected.all(|other| is_ipv4(other) != is_ipv4(visit))
    }

    fn check_addresses(&mut self, omitted: &[Address]) {
        // A client that is refused on the unused IP version tries the other one at once, so leave
        // those visits out of the report.
        let mut visits = self.visits.clone();
        visits.retain(|visit| {
            let is_refused =
                visit.failure.as_ref().is_some_and(|failure| failure.kind == FailureKind::Refused);
            !(is_refused && self.has_unused_ip_version(visit))
        });
        self.visits = visits;

        let mut unfinished = Vec::new();
        for visit in self.visits.clone() {
            if let Some(failure) = &visit.failure {
                let code = code_of(failure);
                let detail = match code {
                    FindingCode::BrokerUnresponsive => {
                        format!("{} in the step `{}`", failure.reason, failure.step)
                    }
                    _ => failure.reason.clone(),
                };
                self.symptoms.push(Symptom {
                    severity: fault_if(!self.has_unused_ip_version(visit)),
                    is_final: visit.has_final_failure(),
                    ..self.address_fault(visit, code, detail)
                });
            } else if visit.is_unfinished() && !self.can_start() {
                // No step was silent, but a report without any metadata must not look healthy.
                let detail =
                    "it is so slow that no metadata has arrived in the whole run".to_owned();
                let fault = self.address_fault(visit, FindingCode::BrokerUnresponsive, detail);
                self.symptoms.push(Symptom { is_final: true, ..fault });
            } else if visit.is_unfinished() {
                unfinished.push(self.label(visit));
            }
        }

        self.skip_all("the address", &unfinished, "the time limit was reached");
        let omitted = Vec::from_iter(omitted.iter().map(ToString::to_string));
        self.skip_all("the address", &omitted, "there are too many addresses");

        self.check_single_bootstrap_address();
    }

    /// Advises against a bootstrap list that leads to only one of several brokers.
    fn check_single_bootstrap_address(&mut self) {
        let [address] = &self.setup.bootstrap[..] else { return };
        if self.brokers.len() <= 1 {
            return;
        }

        // A name with one IPv4 address and one IPv6 address is probably still a single host.
        let visits = self.visits.iter().filter(|visit| visit.address == *address);
        let ips = Vec::from_iter(visits.filter_map(|visit| visit.ip));
        let ipv4 = ips.iter().filter(|ip| ip.is_ipv4()).count();
        let ipv6 = ips.len() - ipv4;
        if ipv4.max(ipv6) == 1 {
            let item = address.to_string();
            let detail = format!("the cluster has {} brokers", self.brokers.len());
            self.add(Severity::Advice, FindingCode::SingleBootstrapAddress, item, detail);
        }
    }

    /// Reports a request.timeout.ms that is too short for a broker. A single slow response proves
    /// nothing, so this compares it with the fastest response of each connection.
    fn check_request_timeout(&mut self) {
        let timeout = self.setup.clients.producer.client.request_timeout;
        for Member { visit, .. } in self.members.clone() {
            if let Some(fastest) = visit.fastest_response
                && fastest > timeout
            {
                let item = format!("request.timeout.ms={}", timeout.as_millis());
                let detail =
                    format!("the fastest response of {} took {fastest:.0?}", self.label(visit));
                self.add(Severity::Fault, FindingCode::SettingRefused, item, detail);
            }
        }
    }

    fn check_certificates(&mut self) {
        let now = self.setup.started_at;
        let own = self
            .setup
            .client_certificates
            .iter()
            .map(|certificate| (certificate, "this client".to_owned()));
        let of_brokers = self.visits.iter().flat_map(|visit| {
            visit
                .certificates
                .iter()
                .map(move |certificate| (certificate, visit.address.to_string()))
        });
        let certificates = Vec::from_iter(own.chain(of_brokers));

        for (Certificate { common_name, not_before, not_after }, owner) in certificates {
            let remaining = not_after.saturating_sub(now);
            let lifetime = not_after.saturating_sub(*not_before);
            if remaining >= CERTIFICATE_NOTICE.min(lifetime / 4) {
                continue;
            }

            let detail = match remaining.as_secs() {
                0 => "it has ended".to_owned(),
                seconds if seconds < 2 * DAY => {
                    format!("it expires within {} h", seconds.div_ceil(HOUR))
                }
                seconds => format!("it expires in {} days", seconds / DAY),
            };
            let item = match common_name {
                Some(name) => format!("CN={name} of {owner}"),
                None => format!("a certificate of {owner}"),
            };
            self.add(Severity::Advice, FindingCode::CertificateExpiresSoon, item, detail);
        }
    }

    fn check_identities(&mut self) {
        let mut unknown = Vec::new();
        for visit in self.visits.clone() {
            let Some(view) = &visit.view else { continue };
            if view.cluster_id.as_deref() != self.cluster_id {
                let [found, expected] =
                    [view.cluster_id.as_deref(), self.cluster_id].map(Option::unwrap_or_default);
                let code = if self.scope(visit) == Scope::Bootstrap {
                    FindingCode::TwoClusters
                } else {
                    FindingCode::WrongCluster
                };
                let detail = format!("it is cluster `{found}`, not `{expected}`");
                self.symptoms.push(self.address_fault(visit, code, detail));
                continue;
            }

            let ids = Vec::from_iter(self.brokers_at(visit));
            let wrong =
                Vec::from_iter(ids.iter().filter(|id| visit.identities.get(id) == Some(&false)));
            let advertisers =
                view.brokers.values().filter(|broker| broker.address == visit.address).count();
            let has_unconfirmed_id = ids.iter().any(|id| !visit.identities.contains_key(id));

            if !wrong.is_empty() {
                let detail = format!("it is not broker {}", id_list(wrong.into_iter()));
                self.symptoms.push(self.address_fault(visit, FindingCode::WrongBroker, detail));
            } else if advertisers > 1 {
                // No tunnel can cause this, so the remedy must be about the brokers.
                let detail = "several brokers advertise it".to_owned();
                let fault = self.address_fault(visit, FindingCode::WrongBroker, detail);
                self.symptoms.push(Symptom { tunnel: None, ..fault });
            } else if self.brokers.len() > 1 && has_unconfirmed_id {
                unknown.push(self.label(visit));
            }
        }

        let reason = "the broker does not report it: before Kafka 4.4, that needs the \
            DescribeConfigs permission on the cluster";
        self.skip_all("the id of the broker at", &unknown, reason);
    }

    fn add_stale(&mut self, member: Member<'_>, item: String) {
        let fault = Symptom::new(Severity::Fault, FindingCode::StaleMetadata, item, String::new());
        self.symptoms.push(Symptom { scope: Scope::Broker(self.label(member.visit)), ..fault });
    }

    /// Compares the metadata of all brokers, and checks each partition in its newest state.
    ///
    /// Only leader epochs show which metadata is newer. For brokers and topics, the majority is
    /// taken as right.
    fn check_metadata(&mut self) {
        let members = self.members.clone();

        // A broker that is also reached under a bootstrap name, or at several IP addresses, must
        // not get a second vote. So each advertised address votes once.
        let mut voters = members.clone();
        voters.retain(|member| self.advertised.contains_key(&member.visit.address));
        voters.dedup_by_key(|member| &member.visit.address);
        if voters.is_empty() {
            voters.clone_from(&members);
        }

        self.compare_broker_lists(&members, &voters);
        self.compare_topics(&members, &voters);

        if self.brokers.len() > 1 && self.brokers.iter().any(|id| self.rack_of(*id).is_none()) {
            self.skip("the racks of replicas", "not every broker has broker.rack");
        }
    }

    /// Reports each member whose list of brokers differs from that of most voters.
    fn compare_broker_lists(&mut self, members: &[Member<'a>], voters: &[Member<'a>]) {
        let ids_of = |member: &Member<'a>| Vec::from_iter(member.view.brokers.keys());
        let usual_ids = most_common(voters.iter().map(ids_of)).unwrap_or_default();

        for member in members {
            for id in self.brokers.clone() {
                let is_listed = member.view.brokers.contains_key(&id);
                let is_usual = usual_ids.contains(&&id);
                if is_usual && !is_listed {
                    self.add_stale(*member, format!("it lacks broker {id}"));
                } else if is_listed && !is_usual {
                    self.add_stale(*member, format!("it lists broker {id} unlike the others"));
                }
            }
        }
    }

    /// Reports each member whose topics differ from those of most voters, and checks the partitions
    /// with the members that agree.
    fn compare_topics(&mut self, members: &[Member<'a>], voters: &[Member<'a>]) {
        let names =
            BTreeSet::from_iter(members.iter().flat_map(|member| member.view.topics.keys()));
        let mut without_min_isr = Vec::new();
        for name in names {
            let outline = |member: &Member<'_>| {
                member.view.topics.get(name).map(|topic| (topic.id, topic.partitions.len()))
            };
            // In a tie, the brokers that have the topic come first.
            let with_topic = voters.iter().filter_map(outline).map(Some);
            let without_topic = voters.iter().map(outline).filter(Option::is_none);
            let usual = most_common(with_topic.chain(without_topic)).flatten();

            let mut agreeing = Vec::new();
            for member in members {
                match (member.view.topics.get(name), usual) {
                    (None, None) => {}
                    (None, Some(_)) => self.add_stale(*member, format!("it lacks topic {name}")),
                    (Some(_), None) => {
                        self.add_stale(*member, format!("it has topic {name} unlike the others"));
                    }
                    (Some(topic), _) if outline(member) == usual => agreeing.push((*member, topic)),
                    (Some(_), _) => {
                        self.add_stale(
                            *member,
                            format!("topic {name} has another id or other partitions"),
                        );
                    }
                }
            }

            let min_isr = self.details().and_then(|details| details.min_isr.get(name)).copied();
            if min_isr.is_none() && !agreeing.is_empty() {
                without_min_isr.push(name.clone());
            }
            self.check_topic(name, &agreeing, min_isr);
        }

        let reason = self.details().and_then(|details| details.min_isr_error.as_deref());
        self.skip_all(
            "min.insync.replicas of",
            &without_min_isr,
            reason.unwrap_or("no broker has returned it"),
        );
    }

    fn check_topic(
        &mut self,
        name: &'a str,
        views: &[(Member<'a>, &'a TopicEntry)],
        min_isr: Option<usize>,
    ) {
        let Some((_, first_view)) = views.first() else { return };

        for index in first_view.partitions.keys() {
            let states = || {
                views
                    .iter()
                    .filter_map(|(member, topic)| Some((*member, topic.partitions.get(index)?)))
            };
            // The highest leader epoch is the newest. Within an epoch, prefer the leader's own
            // view, because it knows its ISR best.
            let newest = states().max_by_key(|(member, state)| {
                let is_leader =
                    state.leader.is_some_and(|id| member.visit.identities.get(&id) == Some(&true));
                (state.leader_epoch, is_leader, state.leader.is_some(), state.isr_size)
            });
            let Some((_, newest)) = newest else { continue };

            let partition = format!("{name}-{index}");
            let mut leaders = BTreeSet::new();
            for (member, state) in states() {
                // The range starts at 0 because a broker without leader epochs reports -1.
                if (0..newest.leader_epoch).contains(&state.leader_epoch) {
                    self.add_stale(
                        member,
                        format!("{partition} has the old leader epoch {}", state.leader_epoch),
                    );
                } else {
                    leaders.insert(state.leader);
                }
            }

            if leaders.len() > 1 {
                let names = leaders
                    .iter()
                    .map(|id| id.map_or_else(|| "none".to_owned(), |id| id.to_string()));
                let item = format!("{partition} (leader {})", listing(names, " or "));
                self.add(Severity::Fault, FindingCode::LeadersDisagree, item, String::new());
            }

            if [OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC].contains(&name) {
                self.internal_topics.entry(name).or_default().insert(*index, newest);
            }
            self.check_partition(name, &partition, newest, min_isr);
        }
    }

    fn limits_min_isr(&self) -> bool {
        self.details().is_some_and(|details| details.limits_min_isr)
    }

    /// Returns the number of in-sync replicas that a write with acks=all needs.
    fn required_in_sync(&self, min_isr: usize, replicas: usize) -> usize {
        if self.limits_min_isr() { min_isr.min(replicas) } else { min_isr }
    }

    fn check_partition(
        &mut self,
        topic: &str,
        name: &str,
        state: &PartitionEntry,
        min_isr: Option<usize>,
    ) {
        self.partitions += 1;

        let replicas = state.replicas.len();
        let in_sync = state.isr_size;
        let configured = min_isr.unwrap_or(1);
        let required = self.required_in_sync(configured, replicas);
        let is_used = self.setup.uses_topic(topic);
        // Since Kafka 3.7, which also introduced the cap on min.insync.replicas, the high watermark
        // does not advance while the ISR is too small. So consumers are affected too.
        let needs_min_isr = self.setup.clients.producer.acks == Acks::All
            || (self.setup.has_consumer() && self.limits_min_isr());
        let has_several_brokers = self.brokers.len() > 1 || replicas > 1;

        let problem = if state.leader.is_none() {
            Some((fault_if(is_used), FindingCode::NoLeader))
        } else if in_sync < required {
            Some((fault_if(is_used && needs_min_isr), FindingCode::BelowMinIsr))
        } else if configured > replicas {
            Some((Severity::Advice, FindingCode::MinIsrAboveReplicas))
        } else if has_several_brokers && in_sync == required {
            Some((Severity::Advice, FindingCode::NoSpareReplica))
        } else if in_sync < replicas {
            Some((Severity::Advice, FindingCode::UnderReplicated))
        } else {
            None
        };

        if let Some((severity, code)) = problem {
            let detail = match min_isr {
                _ if code == FindingCode::NoLeader => {
                    format!("replicas on broker {}", id_list(state.replicas.iter()))
                }
                Some(min_isr) => format!(
                    "{in_sync} of {} in sync, min.insync.replicas={min_isr}",
                    counted(replicas, "replica")
                ),
                None => format!("{in_sync} of {} in sync", counted(replicas, "replica")),
            };
            self.add(severity, code, name.to_owned(), detail);
        }

        if let [first, others @ ..] = &state.replicas[..]
            && let Some(rack) = self.rack_of(*first)
            && !others.is_empty()
            && others.iter().all(|id| self.rack_of(*id) == Some(rack))
        {
            self.add(
                Severity::Advice,
                FindingCode::OneRack,
                name.to_owned(),
                format!("rack `{rack}`"),
            );
        }
    }

    fn rack_of(&self, id: NodeId) -> Option<&'a str> {
        self.members.iter().find_map(|member| member.view.brokers.get(&id))?.rack.as_deref()
    }

    fn check_rights(&mut self) {
        let setup = self.setup;
        let details = self.details();

        for (index, topic) in setup.topics.iter().enumerate() {
            self.check_topic_rights(topic, details.and_then(|details| details.topics.get(index)));
        }

        for (index, group) in setup.groups.iter().enumerate() {
            self.check_right(
                "Read",
                &format!("group {group}"),
                details.and_then(|details| details.groups.get(index)),
            );
        }
        if let Some(id) = setup.transactional_id() {
            let is_allowed = details.and_then(|details| details.transactional_id.as_ref());
            self.check_right("Write", &format!("transactional id {id}"), is_allowed);
        }
    }

    fn check_topic_rights(&mut self, topic: &str, access: Option<&Result<TopicAccess, String>>) {
        let setup = self.setup;
        let check = format!("the permissions on topic {topic}");
        let mut lacks = |severity, right| {
            let item = format!("{right} on topic {topic}");
            self.add(severity, FindingCode::MissingPermission, item, String::new());
        };

        match access {
            Some(Ok(
                TopicAccess::Denied | TopicAccess::Visible { can_read: false, can_write: false },
            )) => {
                lacks(Severity::Fault, "Read");
                lacks(Severity::Fault, "Write");
            }
            Some(Ok(TopicAccess::Visible { can_read: false, .. })) => {
                lacks(fault_if(setup.has_consumer()), "Read");
            }
            Some(Ok(TopicAccess::Visible { can_write: false, .. })) => {
                lacks(fault_if(setup.clients.has_producer_setting), "Write");
            }
            Some(Ok(TopicAccess::Visible { .. })) => {}
            Some(Ok(TopicAccess::Missing)) => {
                if self.members.iter().any(|member| member.view.topics.contains_key(topic)) {
                    self.skip(check, "not every broker knows the topic");
                } else {
                    self.add_missing_topic(topic);
                }
            }
            Some(Err(reason)) => self.skip(check, reason),
            None => self.skip(check, NOT_ASKED),
        }
    }

    /// A missing topic keeps the clients from working, unless they certainly create it.
    fn add_missing_topic(&mut self, topic: &str) {
        let is_creatable =
            self.details().is_some_and(|details| details.creatable_topics.contains(topic));
        let mut settings =
            self.broker_details.values().filter_map(|details| details.settings.as_ref().ok());
        let creates_topics =
            settings.find_map(|settings| settings.get("auto.create.topics.enable"));

        let (severity, detail) = match creates_topics {
            Some(true) if is_creatable => (Severity::Advice, ""),
            None if is_creatable => (
                Severity::Fault,
                "this user cannot see whether the brokers have auto.create.topics.enable",
            ),
            _ => (Severity::Fault, ""),
        };
        self.add(severity, FindingCode::TopicMissing, topic.to_owned(), detail.to_owned());
    }

    fn check_right(
        &mut self,
        right: &str,
        resource: &str,
        is_allowed: Option<&Result<bool, String>>,
    ) {
        match is_allowed {
            Some(Ok(true)) => {}
            Some(Ok(false)) => {
                let item = format!("{right} on {resource}");
                self.add(Severity::Fault, FindingCode::MissingPermission, item, String::new());
            }
            Some(Err(reason)) => self.skip(format!("the permission on {resource}"), reason),
            None => self.skip(format!("the permission on {resource}"), NOT_ASKED),
        }
    }
}
