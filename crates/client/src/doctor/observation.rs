//! What the doctor has gathered, as plain data.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use milena_core::cluster::NodeId;
use milena_core::consumer::OffsetReset;
use milena_protocol::messages::MetadataResponse;
use milena_protocol::{HostPort, Uuid};
use milena_security::tls::CertificateFields;

use super::broker_details::BrokerDetails;
use super::client_settings::ClientSettings;
use super::report::{FailureKind, Step, StepFailure};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Address {
    pub(super) host: String,
    pub(super) port: u16,
}

impl Address {
    pub(super) fn new(host: &str, port: u16) -> Self {
        Self { host: host.to_ascii_lowercase(), port }
    }

    pub(super) fn host_port(&self) -> HostPort<'_> {
        HostPort { host: &self.host, port: self.port }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.host_port().fmt(f)
    }
}

/// The facts that are the same for each [`ProbeRound`].
#[derive(Debug, Default)]
pub(super) struct Setup {
    /// Without duplicates.
    pub(super) bootstrap: Vec<Address>,
    pub(super) topics: Vec<String>,
    pub(super) groups: Vec<String>,
    pub(super) clients: ClientSettings,
    pub(super) client_certificates: Vec<Certificate>,
    /// The time since the Unix epoch.
    pub(super) started_at: Duration,
}

impl Setup {
    /// Whether the clients use this topic. If no topic is named, they may use any.
    pub(super) fn uses_topic(&self, name: &str) -> bool {
        self.topics.is_empty() || self.topics.iter().any(|topic| topic == name)
    }

    /// Whether the settings are certainly those of a consumer.
    pub(super) fn has_consumer(&self) -> bool {
        !self.groups.is_empty() || self.clients.has_consumer_setting
    }

    pub(super) fn may_have_producer(&self) -> bool {
        self.clients.has_producer_setting || !self.has_consumer()
    }

    /// Whether one of the clients would ask the brokers to create a missing topic. By default, only
    /// producers do.
    pub(super) fn may_create_topics(&self) -> bool {
        self.clients.producer.client.allow_auto_create_topics.unwrap_or(self.may_have_producer())
    }

    pub(super) fn transactional_id(&self) -> Option<&str> {
        self.clients.producer.transactional_id.as_deref()
    }

    pub(super) fn forbids_offset_reset(&self) -> bool {
        self.clients.member.consumer.offset_reset == Some(OffsetReset::None)
    }
}

/// One round over all addresses.
#[derive(Debug, Default)]
pub(super) struct ProbeRound {
    pub(super) visits: Vec<Visit>,
    /// The addresses that were left out, because there are too many.
    pub(super) omitted: Vec<Address>,
}

impl ProbeRound {
    /// Adds a visit. If an earlier one has returned the same metadata, the two share one copy.
    pub(super) fn add_visit(&mut self, mut visit: Visit) {
        if let Some(view) = &mut visit.view {
            let mut earlier = self.visits.iter().filter_map(|visit| visit.view.as_ref());
            if let Some(same) = earlier.find(|earlier| **earlier == *view) {
                *view = Arc::clone(same);
            }
        }
        self.visits.push(visit);
    }

    pub(super) fn has_visit(&self, address: &Address, ip: Option<IpAddr>) -> bool {
        self.visits.iter().any(|visit| visit.address == *address && visit.ip == ip)
    }
}

/// One connection to one IP address.
#[derive(Clone, Debug)]
pub(super) struct Visit {
    pub(super) address: Address,
    pub(super) ip: Option<IpAddr>,
    pub(super) steps: Vec<Step>,
    pub(super) failure: Option<StepFailure>,
    pub(super) certificates: Vec<Certificate>,
    /// Visits with the same metadata share it.
    pub(super) view: Option<Arc<BrokerView>>,
    /// For the ids that the metadata has at this address: whether the peer is that broker. An id is
    /// missing if that is unknown.
    pub(super) identities: BTreeMap<NodeId, bool>,
    /// Only one visit to each cluster has them.
    pub(super) details: Option<ClusterDetails>,
    /// The peer's id and its details. Only a visit to an advertised address has them, unless
    /// another broker responds there.
    pub(super) broker: Option<(NodeId, BrokerDetails)>,
    /// Whether the connection or the time ended between the metadata and the last request.
    pub(super) is_interrupted: bool,
    pub(super) fastest_response: Option<Duration>,
}

impl Visit {
    pub(super) fn new(address: Address, ip: Option<IpAddr>) -> Self {
        Self {
            address,
            ip,
            steps: Vec::new(),
            failure: None,
            certificates: Vec::new(),
            view: None,
            identities: BTreeMap::new(),
            details: None,
            broker: None,
            is_interrupted: false,
            fastest_response: None,
        }
    }

    /// Whether the time limit was reached before there was a result.
    pub(super) fn is_unfinished(&self) -> bool {
        self.view.is_none() && self.failure.is_none()
    }

    /// Whether the visit has failed in a way that the second round does not try again. A timeout
    /// has already lasted for a while, and a second attempt with a wrong password could lock the
    /// account.
    pub(super) fn has_final_failure(&self) -> bool {
        self.failure.as_ref().is_some_and(|failure| failure.kind != FailureKind::Refused)
    }
}

/// The metadata of one broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct BrokerView {
    pub(super) cluster_id: Option<String>,
    pub(super) brokers: BTreeMap<NodeId, BrokerEntry>,
    pub(super) topics: BTreeMap<String, TopicEntry>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct BrokerEntry {
    pub(super) address: Address,
    pub(super) rack: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct TopicEntry {
    pub(super) id: Uuid,
    pub(super) partitions: BTreeMap<i32, PartitionEntry>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PartitionEntry {
    pub(super) leader: Option<NodeId>,
    /// -1 if the broker has none.
    pub(super) leader_epoch: i32,
    pub(super) replicas: Vec<NodeId>,
    pub(super) isr_size: usize,
}

impl From<MetadataResponse> for BrokerView {
    fn from(response: MetadataResponse) -> Self {
        let mut view = Self { cluster_id: response.cluster_id, ..Self::default() };
        for broker in response.brokers {
            let address = Address::new(&broker.host, u16::try_from(broker.port).unwrap_or(0));
            let rack = broker.rack.filter(|rack| !rack.is_empty());
            view.brokers.insert(broker.node_id, BrokerEntry { address, rack });
        }

        for topic in response.topics {
            let mut entry = TopicEntry { id: topic.topic_id, ..TopicEntry::default() };
            for partition in topic.partitions {
                let state = PartitionEntry {
                    leader: Some(partition.leader_id).filter(|id| *id >= 0),
                    leader_epoch: partition.leader_epoch,
                    replicas: partition.replica_nodes,
                    isr_size: partition.isr_nodes.len(),
                };
                entry.partitions.insert(partition.partition_index, state);
            }
            view.topics.insert(topic.name.unwrap_or_default(), entry);
        }

        view
    }
}

/// What any broker can say about the whole cluster. An error is the reason why a fact is unknown.
#[derive(Clone, Debug, Default)]
pub(super) struct ClusterDetails {
    pub(super) min_isr: BTreeMap<String, usize>,
    /// The first reason why a topic is not in `min_isr`.
    pub(super) min_isr_error: Option<String>,
    pub(super) max_message_bytes: BTreeMap<String, usize>,
    /// The settings with which the named topics refuse records.
    pub(super) record_rules: Vec<RecordRule>,
    /// The internal topics that certainly do not exist. The metadata also lacks those that the user
    /// may not describe.
    pub(super) missing_topics: BTreeSet<String>,
    /// The named topics that are missing, and that this user could create with the defaults of the
    /// cluster.
    pub(super) creatable_topics: BTreeSet<String>,
    /// The number of brokers, including those that are down. Brokers report it since Kafka 4.0.
    pub(super) registered_brokers: Option<usize>,
    /// Whether a min.insync.replicas above the number of replicas counts as that number
    /// (KAFKA-15583).
    pub(super) limits_min_isr: bool,
    /// In the order of [`Setup::topics`].
    pub(super) topics: Vec<Result<TopicAccess, String>>,
    /// Whether the user may join each of [`Setup::groups`].
    pub(super) groups: Vec<Result<bool, String>>,
    /// Whether the user may write with the transactional.id, if there is one.
    pub(super) transactional_id: Option<Result<bool, String>>,
}

/// A setting with which a topic refuses some records.
#[derive(Clone, Debug)]
pub(super) struct RecordRule {
    pub(super) topic: String,
    /// The part of a record that it concerns, in the plural.
    pub(super) field: &'static str,
    pub(super) setting: String,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum TopicAccess {
    Missing,
    /// The user is not even allowed to describe it.
    Denied,
    Visible {
        can_read: bool,
        can_write: bool,
    },
}

#[derive(Clone, Debug)]
pub(super) struct Certificate {
    pub(super) common_name: Option<String>,
    /// Times since the Unix epoch.
    pub(super) not_before: Duration,
    pub(super) not_after: Duration,
}

impl Certificate {
    /// Reads the certificates of a chain. A root CA after the first certificate is left out,
    /// because the peer checks against its own copy, so the expiry of this one does not matter.
    pub(super) fn of_chain(chain: &[impl AsRef<[u8]>]) -> Vec<Self> {
        let read = |index, der: &[u8]| {
            let fields = CertificateFields::parse(der)?;
            if index > 0 && fields.is_self_issued {
                return None;
            }

            let [not_before, not_after] =
                fields.validity()?.map(|time| Duration::from_secs(time.as_secs()));
            Some(Self { common_name: fields.common_name(), not_before, not_after })
        };
        chain.iter().enumerate().filter_map(|(index, der)| read(index, der.as_ref())).collect()
    }
}
