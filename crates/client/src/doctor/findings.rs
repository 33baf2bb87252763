//! [`Symptom`], and the texts of the findings.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use super::report::{Finding, FindingCode, Severity};

/// A text names at most this number of addresses or partitions.
const NAMED_MAX: usize = 5;

/// One problem of one address, partition or right.
#[derive(Clone, Debug)]
pub(super) struct Symptom {
    pub(super) severity: Severity,
    pub(super) code: FindingCode,
    pub(super) scope: Scope,
    /// The address or partition. With `code`, it identifies the symptom when the cluster is probed
    /// a second time.
    pub(super) item: String,
    /// Added to the item in the summary.
    pub(super) detail: String,
    /// Whether it is certain after one round.
    pub(super) is_final: bool,
    /// How the address is reached, if the symptom is about an address behind a tunnel.
    pub(super) tunnel: Option<Tunnel>,
}

impl Symptom {
    /// Returns a symptom of the cluster, which a second round may not confirm.
    pub(super) fn new(severity: Severity, code: FindingCode, item: String, detail: String) -> Self {
        Self { severity, code, scope: Scope::Cluster, item, detail, is_final: false, tunnel: None }
    }
}

/// The setting that decides where a connection leads. If both apply, that is the map.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tunnel {
    AddressMap,
    Socks5Proxy,
}

/// Symptoms share a finding if they have the same severity, code, scope and tunnel.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    Cluster,
    /// Addresses that are only in bootstrap.servers.
    Bootstrap,
    /// Addresses that are only in the metadata.
    AdvertisedAddresses,
    BootstrapAndAdvertised,
    /// The broker with this description.
    Broker(String),
}

/// Lists the first items, and counts the others.
pub(super) fn listing(
    items: impl ExactSizeIterator<Item = impl AsRef<str>>,
    separator: &str,
) -> String {
    let more = items.len().saturating_sub(NAMED_MAX);
    let mut text = String::new();
    for item in items.take(NAMED_MAX) {
        let separator = if text.is_empty() { "" } else { separator };
        _ = write!(text, "{separator}{:.2000}", item.as_ref());
    }

    if more > 0 {
        _ = write!(text, "{separator}and {more} more");
    }
    text
}

pub(super) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Groups symptoms into findings. `can_start` is whether any bootstrap address works.
pub(super) fn findings<'a>(
    symptoms: impl Iterator<Item = &'a Symptom>,
    can_start: bool,
) -> Vec<Finding> {
    let mut groups: BTreeMap<_, Vec<&Symptom>> = BTreeMap::new();
    for symptom in symptoms {
        let key = FindingKey {
            severity: symptom.severity,
            code: symptom.code,
            scope: &symptom.scope,
            tunnel: symptom.tunnel,
        };
        let group = groups.entry(key).or_default();
        let is_repeated = group.last().is_some_and(|last| last.item == symptom.item);
        if !is_repeated {
            group.push(symptom);
        }
    }

    groups.into_iter().map(|(key, symptoms)| finding(key, &symptoms, can_start)).collect()
}

/// What the symptoms of one finding have in common. The order of the fields sorts the findings.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct FindingKey<'a> {
    severity: Severity,
    code: FindingCode,
    scope: &'a Scope,
    tunnel: Option<Tunnel>,
}

fn finding(key: FindingKey<'_>, symptoms: &[&Symptom], can_start: bool) -> Finding {
    let FindingKey { severity, code, scope, tunnel } = key;
    Finding {
        severity,
        code,
        summary: format!("{}: {}", headline(code, scope, symptoms.len()), items(symptoms)),
        effect: effect(code, severity, scope, can_start).to_owned(),
        remedy: match tunnel {
            Some(tunnel) => remedy_behind_tunnel(code, scope, tunnel),
            None => remedy(code, scope) + &suggest_tunnel(code, scope, symptoms),
        },
    }
}

/// Items with the same detail are listed together.
fn items(symptoms: &[&Symptom]) -> String {
    let mut by_detail: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for symptom in symptoms {
        by_detail.entry(&symptom.detail).or_default().push(&symptom.item);
    }

    let lists = by_detail.into_iter().map(|(detail, items)| {
        let items = listing(items.iter(), ", ");
        if detail.is_empty() { items } else { format!("{items}: {detail}") }
    });
    listing(lists, "; ")
}

fn headline(code: FindingCode, scope: &Scope, count: usize) -> String {
    let (article, role) = match scope {
        Scope::Bootstrap => ("a", "bootstrap"),
        Scope::BootstrapAndAdvertised => ("a", "bootstrap and advertised"),
        _ => ("an", "advertised"),
    };
    let addresses = if count == 1 {
        format!("{article} {role} address")
    } else {
        format!("{count} {role} addresses")
    };
    let partitions = counted(count, "partition");

    match code {
        FindingCode::NameNotResolved => format!("cannot resolve {addresses}"),
        FindingCode::ConnectionRefused => format!("cannot connect to {addresses}"),
        FindingCode::HostUnresponsive => format!("packets to {addresses} are dropped"),
        FindingCode::BrokerUnresponsive => {
            format!("the connection to {addresses} is accepted, but gets no response")
        }
        FindingCode::ConnectionClosed => {
            format!("the connection to {addresses} is accepted, but not served")
        }
        FindingCode::NotABroker => {
            format!("no Kafka broker that this client can use is at {addresses}")
        }
        FindingCode::WrongSecurityProtocol => {
            format!("security.protocol does not match {addresses}")
        }
        FindingCode::TlsFailed => format!("TLS fails at {addresses}"),
        FindingCode::LoginFailed => format!("the login fails at {addresses}"),
        FindingCode::TwoClusters => "bootstrap.servers leads to more than one cluster".to_owned(),
        FindingCode::WrongCluster => format!("another cluster responds at {addresses}"),
        FindingCode::WrongBroker => format!("another broker responds at {addresses}"),
        FindingCode::StaleMetadata => match scope {
            Scope::Broker(name) => format!("the metadata of {name:.400} is stale"),
            _ => "metadata is stale".to_owned(),
        },
        FindingCode::LeadersDisagree => {
            format!("the brokers disagree about the leader of {partitions}")
        }
        FindingCode::NoLeader => format!("{partitions} without a leader"),
        FindingCode::BelowMinIsr => format!("{partitions} below min.insync.replicas"),
        FindingCode::LeaderNotServing => format!("the leader refuses requests for {partitions}"),
        FindingCode::InternalTopicUnusable => {
            format!("the brokers cannot set up {}", counted(count, "internal topic"))
        }
        FindingCode::CoordinatorUnavailable => "no coordinator is available".to_owned(),
        FindingCode::SettingRefused => format!("{} cannot be used", counted(count, "setting")),
        FindingCode::GroupIncompatible => {
            format!("this consumer cannot join {}", counted(count, "group"))
        }
        FindingCode::GroupFull => counted(count, "full group"),
        FindingCode::InstanceIdInUse => "group.instance.id is in use".to_owned(),
        FindingCode::NoValidOffset => {
            format!("auto.offset.reset=none, but there is no valid offset for {partitions}")
        }
        FindingCode::OffsetOutOfRange => {
            format!("the committed offset is outside the log of {partitions}")
        }
        FindingCode::OpenTransaction => "a transaction stays open".to_owned(),
        FindingCode::RecordSizeLimit => {
            format!("the size of records is limited in {}", counted(count, "topic"))
        }
        FindingCode::TopicMissing => counted(count, "missing topic"),
        FindingCode::TopicInternal => {
            format!("producers cannot write to {}", counted(count, "internal topic"))
        }
        FindingCode::MissingPermission => format!("this user lacks {}", counted(count, "right")),
        FindingCode::CertificateExpiresSoon => {
            format!("{} close to expiry", counted(count, "certificate"))
        }
        FindingCode::NoSpareReplica => format!("{partitions} without a replica to spare"),
        FindingCode::UnderReplicated => format!("{partitions} with replicas that are not in sync"),
        FindingCode::MinIsrAboveReplicas => {
            format!("{partitions} with fewer replicas than min.insync.replicas")
        }
        FindingCode::OneRack => format!("{partitions} with all replicas in one rack"),
        FindingCode::SingleBootstrapAddress => "bootstrap.servers has a single address".to_owned(),
    }
}

fn effect(code: FindingCode, severity: Severity, scope: &Scope, can_start: bool) -> &'static str {
    use FindingCode as Code;

    match code {
        Code::NameNotResolved
        | Code::ConnectionRefused
        | Code::HostUnresponsive
        | Code::BrokerUnresponsive
        | Code::ConnectionClosed
        | Code::NotABroker
        | Code::WrongSecurityProtocol
        | Code::TlsFailed
        | Code::LoginFailed => match (scope, code) {
            _ if severity == Severity::Advice => {
                "The host's other IP version works. A client that tries this one first waits for \
                 its connection timeout."
            }
            _ if !can_start => "No client with these settings can start on this machine.",
            (Scope::Bootstrap, Code::HostUnresponsive | Code::BrokerUnresponsive) => {
                "A client that picks this address waits for a timeout before it tries the next \
                 one. So some starts and metadata refreshes hang, and others do not."
            }
            (Scope::Bootstrap, _) => {
                "A client that picks this address must try another one. Some clients give up \
                 instead."
            }
            _ => {
                "Clients get the metadata, but cannot use this broker. Its partitions and groups \
                 time out, while the others work."
            }
        },
        Code::TwoClusters => {
            "Each client picks a cluster at random. Records and offsets are split between them."
        }
        Code::WrongCluster => {
            "Clients that do not check the cluster id write to the wrong cluster, or report \
             unknown topics. The others time out."
        }
        Code::WrongBroker => {
            "Requests reach a broker that is not the leader. Clients retry NOT_LEADER_OR_FOLLOWER \
             until they time out."
        }
        Code::StaleMetadata | Code::LeadersDisagree => {
            "A client gets right or wrong leaders and topics, depending on the broker that it \
             asks. Some clients fail, and others work."
        }
        Code::NoLeader | Code::LeaderNotServing => {
            "These partitions can be neither written nor read."
        }
        Code::InternalTopicUnusable => {
            "Clients that need the topic get COORDINATOR_NOT_AVAILABLE and retry. Group members \
             receive no records, and transactional producers time out when they start."
        }
        Code::CoordinatorUnavailable => {
            "Members of such a group can neither join nor commit, and such a transactional \
             producer cannot start. Other groups and ids may work."
        }
        Code::SettingRefused => {
            "A client with this setting fails when it starts or joins its group."
        }
        Code::GroupIncompatible => {
            "The coordinator rejects the consumer, usually with INCONSISTENT_GROUP_PROTOCOL."
        }
        Code::GroupFull => {
            "The present members work, but another one fails with GROUP_MAX_SIZE_REACHED."
        }
        Code::InstanceIdInUse => {
            "Only one of two consumers with this id can work. The other fails with \
             FENCED_INSTANCE_ID or UNRELEASED_INSTANCE_ID."
        }
        Code::NoValidOffset => {
            "The consumer returns an error instead of records from these partitions."
        }
        Code::OffsetOutOfRange => {
            "The group never gets the deleted records. Its next member continues where \
             auto.offset.reset says, so with the default `latest` it also skips the records that \
             are still there."
        }
        Code::OpenTransaction => {
            "Consumers with isolation.level=read_committed see no later record until the \
             transaction ends. If it contains offsets of a group, no new member of that group \
             starts to read."
        }
        Code::RecordSizeLimit => {
            "Records that are larger after compression fail with MESSAGE_TOO_LARGE. A group that \
             does not fit into one record cannot finish its rebalance."
        }
        Code::BelowMinIsr => {
            "Producers with acks=all get NOT_ENOUGH_REPLICAS. Since Kafka 3.7, consumers do not \
             see new records either."
        }
        Code::TopicMissing if severity == Severity::Advice => {
            "The first producer creates the topic with the defaults of the cluster. Until then, \
             consumers get no records."
        }
        Code::TopicMissing => {
            "Consumers get no records, and producers time out unless the brokers create the topic \
             for them."
        }
        Code::TopicInternal => {
            "Each record fails with INVALID_TOPIC_EXCEPTION. Consumers can read the topic."
        }
        Code::MissingPermission if severity == Severity::Advice => {
            "This user can either produce or consume, but not both. That may be intended."
        }
        Code::MissingPermission => {
            "Clients fail with TOPIC_AUTHORIZATION_FAILED, GROUP_AUTHORIZATION_FAILED or \
             TRANSACTIONAL_ID_AUTHORIZATION_FAILED."
        }
        Code::CertificateExpiresSoon => {
            "Once it expires, new connections fail. Existing connections keep working, so the \
             failure may show only at the next restart."
        }
        Code::NoSpareReplica => {
            "If one more broker stops, even for a restart, producers with acks=all fail."
        }
        Code::UnderReplicated => {
            "Clients work, but these partitions survive fewer failures than planned."
        }
        Code::MinIsrAboveReplicas => {
            "Records are acknowledged with fewer copies than the setting promises."
        }
        Code::OneRack => "If that rack fails, these partitions can be neither written nor read.",
        Code::SingleBootstrapAddress => {
            "While it is down, no client can start, although the other brokers work."
        }
    }
}

/// The doctor cannot tell a tunnel from the broker behind it. The tunnel is the likelier cause, and
/// the easier one to check.
fn remedy_behind_tunnel(code: FindingCode, scope: &Scope, tunnel: Tunnel) -> String {
    use FindingCode::{
        LoginFailed, TlsFailed, TwoClusters, WrongBroker, WrongCluster, WrongSecurityProtocol,
    };

    // A server has answered, so the tunnel works, although it may lead to the wrong place.
    if matches!(code, LoginFailed | TlsFailed | WrongSecurityProtocol) {
        return remedy(code, scope) + " Also check that the tunnel leads to this listener.";
    }

    let first_step = match tunnel {
        Tunnel::AddressMap if matches!(code, WrongBroker | WrongCluster | TwoClusters) => {
            return "Correct this entry of milena.address.map, or the port that its tunnel forwards."
                .to_owned();
        }
        Tunnel::AddressMap => {
            "this entry of milena.address.map, and that its tunnel is running and leads to this \
             broker"
        }
        Tunnel::Socks5Proxy => {
            "that the proxy of milena.socks5.proxy is running, and that it can reach this broker"
        }
    };
    format!("First check {first_step}. If that is not the cause: {}", remedy(code, scope))
}

/// Returns a further sentence for addresses that this machine cannot reach, and otherwise nothing.
fn suggest_tunnel(code: FindingCode, scope: &Scope, symptoms: &[&Symptom]) -> String {
    use FindingCode::{ConnectionRefused, HostUnresponsive, NameNotResolved};

    // Behind a tunnel, the name of a bootstrap server does not resolve either.
    let is_advertised = *scope != Scope::Bootstrap;
    let is_unreachable = matches!(code, ConnectionRefused | HostUnresponsive);
    let may_need_tunnel = code == NameNotResolved || (is_advertised && is_unreachable);
    if !may_need_tunnel {
        return String::new();
    }

    // An item begins with the address, and a host with several IP addresses has several items.
    let addresses =
        BTreeSet::from_iter(symptoms.iter().filter_map(|symptom| symptom.item.split(' ').next()));
    let entries = addresses.iter().map(|address| format!("{address}=HOST:PORT"));
    format!(
        " If you reach the brokers through a tunnel or other ports, set milena.address.map={}, or \
         set milena.socks5.proxy.",
        Vec::from_iter(entries).join(",")
    )
}

fn remedy(code: FindingCode, scope: &Scope) -> String {
    use FindingCode as Code;

    let or_address = |first: &str| match scope {
        Scope::Bootstrap => format!("{first}, or take the address out of bootstrap.servers."),
        _ => format!(
            "{first}, or set advertised.listeners of the broker to an address that reaches it \
             from this machine."
        ),
    };

    let text = match code {
        Code::NameNotResolved => return or_address("Make the name known to this machine's DNS"),
        Code::ConnectionRefused => {
            return or_address("Start the broker, check its listeners and published ports");
        }
        Code::HostUnresponsive => return or_address("Bring the host back, open the firewall"),
        Code::ConnectionClosed => {
            return or_address("Read the broker's log, check any proxy in between");
        }
        Code::NotABroker => return or_address("Check the port"),
        Code::WrongCluster | Code::WrongBroker => {
            return or_address("Correct the DNS entry or the port mapping");
        }
        Code::BrokerUnresponsive => {
            "Check whether the broker is frozen or overloaded, and any proxy in between. For a \
             login, also check the identity provider."
        }
        Code::WrongSecurityProtocol => {
            "Set security.protocol as shown, or use the port of another listener. An advertised \
             address must lead to the same listener as the bootstrap address."
        }
        Code::TlsFailed => "Correct the certificate or the ssl.* setting that the error names.",
        Code::LoginFailed => {
            "Follow the error's advice, or check sasl.mechanism and the credentials. The broker's \
             log may have the reason."
        }
        Code::TwoClusters => "Keep only the addresses of one cluster in bootstrap.servers.",
        Code::StaleMetadata => {
            "Check this broker's connection to the controller, and restart it if it does not \
             catch up."
        }
        Code::LeadersDisagree => {
            "Check each broker's connection to the controller, and that each has this listener. \
             Restart the broker that is wrong."
        }
        Code::NoLeader => {
            "Start the brokers that have their replicas, and check that they have this listener. \
             An unclean election also helps, but loses records."
        }
        Code::BelowMinIsr | Code::UnderReplicated => {
            "Start the missing brokers, or find out why their replicas fall behind."
        }
        Code::LeaderNotServing => {
            "Check the broker's log and its disks, and that its advertised address leads to it."
        }
        Code::InternalTopicUnusable => {
            "Start more brokers, or lower this setting and restart the brokers. A single broker \
             needs offsets.topic.replication.factor=1, transaction.state.log.replication.factor=1 \
             and transaction.state.log.min.isr=1."
        }
        Code::CoordinatorUnavailable => {
            "Start the brokers that have the replicas of the internal topic. If they run, read \
             the coordinator's log."
        }
        Code::SettingRefused => {
            "Change the client's setting, or the brokers' setting that is named."
        }
        Code::GroupIncompatible => {
            "Use another group.id, or the same settings as the members. To change the assignor of \
             a running group, first add the new one to the list of every member."
        }
        Code::GroupFull => "Stop a member, or raise the brokers' limit.",
        Code::InstanceIdInUse => {
            "Give each consumer its own group.instance.id. If that member is the application \
             itself, nothing is wrong."
        }
        Code::NoValidOffset => {
            "Set the offsets with `milena groups reset`, or choose another auto.offset.reset."
        }
        Code::OffsetOutOfRange => {
            "Choose where the group continues with `milena groups reset`. If it was too slow or \
             down for too long, raise the topic's retention."
        }
        Code::OpenTransaction => {
            "Let its producer commit, or restart that producer, which aborts it. If the producer \
             is gone, find and abort the transaction with `milena transactions`."
        }
        Code::RecordSizeLimit => {
            "If records can be that large, raise max.message.bytes with `milena configs alter`."
        }
        Code::TopicMissing => "Check the name, or create the topic with `milena topics create`.",
        Code::TopicInternal => "Produce to another topic.",
        Code::MissingPermission => {
            "If the user needs the permission, an administrator can grant it with `milena acls \
             add`."
        }
        Code::CertificateExpiresSoon => "Renew the certificate.",
        Code::NoSpareReplica | Code::MinIsrAboveReplicas => {
            "Keep more replicas in sync than min.insync.replicas requires. The usual setup is 3 \
             replicas and min.insync.replicas=2."
        }
        Code::OneRack => {
            "Move a replica to a broker in another rack, with `milena topics reassign`."
        }
        Code::SingleBootstrapAddress => {
            "List two or three brokers, unless this address belongs to a load balancer in front \
             of all of them."
        }
    };
    text.to_owned()
}
