//! [`Report`]: the result of the doctor.

use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use serde::{Serialize, Serializer};

/// Defines an enum whose variants have stable names, for `Display` and for JSON.
macro_rules! named_enum {
    (
        $(#[$attribute:meta])*
        $type:ident { $($(#[$doc:meta])* $variant:ident = $name:literal,)* }
    ) => {
        $(#[$attribute])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $type {
            $($(#[$doc])* $variant,)*
        }

        impl $type {
            /// Returns the name. `Display` and JSON use the same.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(self.as_str())
            }
        }
    };
}

/// What the doctor has seen. Its texts contain names from the brokers: escape them for a terminal
/// or a web page.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// The cluster to which most bootstrap addresses lead.
    pub cluster_id: Option<String>,
    /// The number of brokers in the metadata.
    pub brokers: usize,
    /// The number of checked partitions. Brokers hide the topics that the user is not allowed to
    /// describe.
    pub partitions: usize,
    /// The topics that the clients use. If none was named, the permissions on topics were not
    /// checked.
    pub topics: Vec<String>,
    /// The groups that were checked. If there is none, the report does not say whether a group can
    /// work.
    pub groups: Vec<String>,
    /// The transactional.id that was checked. Without one, the report does not say whether
    /// transactions can work.
    pub transactional_id: Option<String>,
    /// The bootstrap addresses in their order, then the other advertised addresses.
    pub endpoints: Vec<Endpoint>,
    /// The faults, then the advice. All addresses or partitions with the same problem share one
    /// finding.
    pub findings: Vec<Finding>,
    /// The checks without a result. They may hide faults.
    pub skipped: Vec<SkippedCheck>,
}

impl Report {
    /// Whether a finding is a fault.
    pub fn has_fault(&self) -> bool {
        self.findings.iter().any(|finding| finding.severity == Severity::Fault)
    }
}

/// One IP address of a bootstrap address or an advertised address.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Endpoint {
    /// `host:port`.
    pub address: String,
    /// `None` if the name was not resolved.
    pub ip: Option<IpAddr>,
    /// Whether bootstrap.servers has the address.
    pub is_bootstrap: bool,
    /// The brokers that have the address in the metadata.
    pub advertised_by: Vec<i32>,
    /// The steps that have succeeded, in order. If the time limit was reached, the list ends early
    /// without a failure.
    pub steps: Vec<Step>,
    /// The step that has failed.
    pub failure: Option<StepFailure>,
}

/// A step on the way to a broker that has succeeded.
#[derive(Clone, Copy, Debug, Serialize)]
#[non_exhaustive]
pub struct Step {
    /// The step.
    pub kind: StepKind,
    /// Its duration. In JSON it is `ms`.
    #[serde(rename = "ms", serialize_with = "as_millis")]
    pub elapsed: Duration,
}

fn as_millis<S: Serializer>(time: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64(time.as_micros() as f64 / 1_000.0)
}

/// A step on the way to a broker that has failed.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct StepFailure {
    /// The step.
    pub step: StepKind,
    /// How it has failed.
    pub kind: FailureKind,
    /// The error that a client gets.
    pub reason: String,
    /// Whether the listener has a different security.protocol than the client. The report has that
    /// as the code of a finding.
    #[serde(skip)]
    pub(super) is_wrong_protocol: bool,
}

impl StepFailure {
    pub(super) fn new(step: StepKind, kind: FailureKind, reason: &str) -> Self {
        // The reason can quote the peer, so its length is limited.
        Self { step, kind, reason: format!("{reason:.600}"), is_wrong_protocol: false }
    }
}

named_enum! {
    /// The steps on the way to a broker, in their order.
    StepKind {
        /// The DNS lookup.
        Name = "name",
        /// The TCP connection.
        Connection = "connection",
        /// The TLS handshake.
        Tls = "tls",
        /// ApiVersions.
        Versions = "versions",
        /// SASL.
        Login = "login",
        /// The metadata of all topics.
        Metadata = "metadata",
    }
}

named_enum! {
    /// How a step has failed.
    FailureKind {
        /// The name is unknown, or the connection was refused or closed.
        Refused = "refused",
        /// There was no response.
        Timeout = "timeout",
        /// The peer has responded, but it does not fit the client's settings.
        Mismatch = "mismatch",
    }
}

/// A problem, with its consequences and its remedy.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Finding {
    /// Whether clients are affected now.
    pub severity: Severity,
    /// The kind of problem, for programs.
    pub code: FindingCode,
    /// What is wrong, and where.
    pub summary: String,
    /// What it does to clients.
    pub effect: String,
    /// What to change.
    pub remedy: String,
}

named_enum! {
    /// The weight of a finding.
    Severity {
        /// Clients with the given settings fail or wait now.
        Fault = "fault",
        /// These clients work, but other clients do not, or the next failure may stop them.
        Advice = "advice",
    }
}

named_enum! {
    /// The kinds of findings.
    #[non_exhaustive]
    FindingCode {
        /// DNS does not know a host, or does not respond.
        NameNotResolved = "name_not_resolved",
        /// No program listens at an address, or there is no route to it.
        ConnectionRefused = "connection_refused",
        /// The packets to an address vanish.
        HostUnresponsive = "host_unresponsive",
        /// An address accepts connections, but does not respond on them.
        BrokerUnresponsive = "broker_unresponsive",
        /// An address accepts connections, and closes them.
        ConnectionClosed = "connection_closed",
        /// A program other than a broker listens at an address.
        NotABroker = "not_a_broker",
        /// The listener has a different security.protocol than the client.
        WrongSecurityProtocol = "wrong_security_protocol",
        /// The client or the broker has refused the TLS handshake.
        TlsFailed = "tls_failed",
        /// The login has failed.
        LoginFailed = "login_failed",
        /// The bootstrap addresses lead to several clusters.
        TwoClusters = "two_clusters",
        /// An advertised address leads to another cluster.
        WrongCluster = "wrong_cluster",
        /// An advertised address leads to another broker.
        WrongBroker = "wrong_broker",
        /// The metadata of a broker stays behind that of the others.
        StaleMetadata = "stale_metadata",
        /// Brokers name different leaders for the same leader epoch.
        LeadersDisagree = "leaders_disagree",
        /// Partitions have no leader.
        NoLeader = "no_leader",
        /// Partitions have fewer in-sync replicas than min.insync.replicas.
        BelowMinIsr = "below_min_isr",
        /// The leader of partitions refuses requests for them.
        LeaderNotServing = "leader_not_serving",
        /// A named topic does not exist.
        TopicMissing = "topic_missing",
        /// A named topic is one of Kafka's internal topics, to which producers may not write.
        TopicInternal = "topic_internal",
        /// The user lacks a permission on a named topic, a group or the transactional id.
        MissingPermission = "missing_permission",
        /// `__consumer_offsets` or `__transaction_state` cannot be created with the brokers'
        /// settings, or would accept no writes.
        InternalTopicUnusable = "internal_topic_unusable",
        /// A group or the transactional id has no coordinator, or the coordinator cannot write.
        CoordinatorUnavailable = "coordinator_unavailable",
        /// The brokers refuse a setting of the client or are too slow for it, or two settings
        /// contradict each other.
        SettingRefused = "setting_refused",
        /// A group is of another type, or its members have other assignors or another protocol.
        GroupIncompatible = "group_incompatible",
        /// A group has as many members as the brokers allow.
        GroupFull = "group_full",
        /// A member of the group has the client's group.instance.id.
        InstanceIdInUse = "instance_id_in_use",
        /// A group has no offset in the log of a partition, and auto.offset.reset is `none`.
        NoValidOffset = "no_valid_offset",
        /// A group's committed offset is outside the log, so auto.offset.reset decides where it
        /// continues.
        OffsetOutOfRange = "offset_out_of_range",
        /// A transaction has been open for more than a minute, and consumers wait for it.
        OpenTransaction = "open_transaction",
        /// A topic refuses records of a size that the producer allows, or that a group needs.
        RecordSizeLimit = "record_size_limit",
        /// The certificate of a broker or of the client expires soon.
        CertificateExpiresSoon = "certificate_expires_soon",
        /// Partitions stop accepting records if one more replica fails.
        NoSpareReplica = "no_spare_replica",
        /// Partitions have replicas that are not in sync, but can lose another one.
        UnderReplicated = "under_replicated",
        /// Partitions have fewer replicas than min.insync.replicas, and the brokers accept that.
        MinIsrAboveReplicas = "min_isr_above_replicas",
        /// All replicas of partitions are in one rack.
        OneRack = "one_rack",
        /// bootstrap.servers has one address for several brokers.
        SingleBootstrapAddress = "single_bootstrap_address",
    }
}

/// A check without a result.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct SkippedCheck {
    /// What was not checked.
    pub check: String,
    /// Why.
    pub reason: String,
}
