//! What groups and transactions need: a coordinator that can write to its internal topic, and that
//! accepts the client's settings.

use std::collections::BTreeSet;

use milena_core::cluster::NodeId;
use milena_core::consumer::group::{GroupConfig, GroupProtocol};
use milena_protocol::ErrorCode;

use super::{Diagnosis, NOT_ASKED, fault_if};
use crate::doctor::broker_details::{
    BrokerDetails, BrokerSettings, Coordination, Group, GroupDetails, GroupKind, OFFSETS_TOPIC,
    TRANSACTION_STATE_TOPIC, TransactionStatus, coordinator_partition,
};
use crate::doctor::findings::counted;
use crate::doctor::report::{FindingCode, Severity};

/// The topic in which coordinators keep their state, and the broker settings with which the first
/// client's request creates it.
struct InternalTopic {
    name: &'static str,
    users: &'static str,
    replication_factor: &'static str,
    min_isr: &'static str,
}

const GROUPS: InternalTopic = InternalTopic {
    name: OFFSETS_TOPIC,
    users: "consumer groups",
    replication_factor: "offsets.topic.replication.factor",
    min_isr: "min.insync.replicas",
};
const TRANSACTIONS: InternalTopic = InternalTopic {
    name: TRANSACTION_STATE_TOPIC,
    users: "transactions",
    replication_factor: "transaction.state.log.replication.factor",
    min_isr: "transaction.state.log.min.isr",
};

/// The result of the search for a coordinator.
enum Lookup<'a, T> {
    Found(NodeId, &'a T),
    /// The internal topic does not exist yet, so there are no groups or transactions either.
    NoInternalTopic,
    /// The reason is already a symptom or a skipped check.
    Failed,
}

impl<T> Lookup<'_, T> {
    fn coordinator(&self) -> Option<NodeId> {
        if let Self::Found(id, _) = self { Some(*id) } else { None }
    }
}

impl<'a> Diagnosis<'a> {
    /// Checks the settings that keep a client from starting, whatever the cluster does.
    pub(super) fn check_own_settings(&mut self) {
        let clients = &self.setup.clients;
        let mut errors = Vec::new();
        for id in &self.setup.groups {
            let member = GroupConfig { group_id: id.clone(), ..clients.member.clone() };
            errors.extend(member.validate().err());
        }
        if self.setup.may_have_producer() {
            errors.extend(clients.producer.validate().err());
        }

        for error in errors {
            self.add_final_fault(FindingCode::SettingRefused, error.to_string(), String::new());
        }
    }

    pub(super) fn check_coordinators(&mut self) {
        let setup = self.setup;
        for (index, id) in setup.groups.iter().enumerate() {
            self.check_group(index, id);
        }
        if let Some(id) = setup.transactional_id() {
            self.check_transactional_id(id);
        }

        // Also check the internal topics that these clients do not need, because the next
        // application probably does. That is only advice.
        for (topic, is_used) in [
            (&GROUPS, !setup.groups.is_empty()),
            (&TRANSACTIONS, setup.transactional_id().is_some()),
        ] {
            if !is_used
                && self.is_missing(topic)
                && let Ok(Some(obstacle)) = self.creation_obstacle(topic)
            {
                self.add_unusable_topic(Severity::Advice, topic, obstacle);
            }
        }
    }

    fn is_missing(&self, topic: &InternalTopic) -> bool {
        !self.internal_topics.contains_key(topic.name)
            && self.details().is_some_and(|details| details.missing_topics.contains(topic.name))
    }

    fn add_unusable_topic(&mut self, severity: Severity, topic: &InternalTopic, obstacle: String) {
        let item = format!("{}, which {} need", topic.name, topic.users);
        self.add(severity, FindingCode::InternalTopicUnusable, item, obstacle);
    }

    /// Returns the settings of the coordinator. If there is none yet, any broker could become it.
    fn settings_of(&self, coordinator: Option<NodeId>) -> Result<&'a BrokerSettings, String> {
        let details = match coordinator {
            Some(id) => self.broker_details.get(&id),
            // Prefer a broker that has returned its settings: `false` sorts first.
            None => self.broker_details.values().min_by_key(|details| details.settings.is_err()),
        };
        let details: &'a BrokerDetails = details.ok_or(NOT_ASKED)?;
        details.settings.as_ref().map_err(Clone::clone)
    }

    /// Returns why the internal topic cannot be created, or would accept no writes. The error is
    /// the reason why that is unknown.
    ///
    /// A client asks one broker after another for its coordinator, so one broker with suitable
    /// settings is enough.
    fn creation_obstacle(&self, topic: &InternalTopic) -> Result<Option<String>, String> {
        let live = self.brokers.len();
        let registered = self.details().and_then(|details| details.registered_brokers);
        let partitions = self
            .members
            .iter()
            .flat_map(|member| member.view.topics.values())
            .flat_map(|topic| topic.partitions.values());
        // A KRaft controller also places replicas on brokers that are down, so they count for the
        // replication factor. Before Kafka 4.0 no request lists them, and we know them only from
        // the replica lists of partitions.
        let known = BTreeSet::from_iter(
            partitions.flat_map(|partition| &partition.replicas).chain(&self.brokers),
        );

        let mut obstacle = Err(NOT_ASKED.to_owned());
        for id in self.broker_details.keys() {
            let settings = self.settings_of(Some(*id))?;
            let Some(factor) = settings.get::<usize>(topic.replication_factor) else {
                return Err(format!("the brokers do not report {}", topic.replication_factor));
            };

            let min_isr = settings.get(topic.min_isr).unwrap_or(1);
            let setting = format!("{}={factor}", topic.replication_factor);
            if factor > registered.unwrap_or(known.len()) {
                obstacle =
                    Ok(Some(format!("{setting}, but the cluster has {}", counted(live, "broker"))));
            } else if factor > live && registered.is_none() {
                return Err(format!("{setting} needs brokers that are down"));
            } else if factor.min(live) < self.required_in_sync(min_isr, factor) {
                let in_sync = counted(factor.min(live), "replica");
                obstacle = Ok(Some(format!(
                    "{}={min_isr}, but it would have {in_sync} in sync",
                    topic.min_isr
                )));
            } else {
                return Ok(None);
            }
        }

        obstacle
    }

    /// Finds the coordinator of `id` among the responses of all brokers, and checks that it can
    /// write. `owner` describes the id.
    fn find_coordinator<T>(
        &mut self,
        topic: &InternalTopic,
        (id, owner): (&str, &str),
        response_of: impl Fn(&'a BrokerDetails) -> Option<&'a Coordination<T>>,
    ) -> Lookup<'a, T> {
        let check = format!("the coordinator of {owner}");
        if self.is_missing(topic) {
            match self.creation_obstacle(topic) {
                Ok(None) => {}
                Ok(Some(obstacle)) => self.add_unusable_topic(Severity::Fault, topic, obstacle),
                Err(reason) => self.skip(format!("whether {} can be created", topic.name), reason),
            }
            return Lookup::NoInternalTopic;
        }

        let mut found = None;
        let mut loading = None;
        let mut unknown = None;
        for broker in &self.brokers {
            match self.broker_details.get(broker).and_then(|details| response_of(details)) {
                Some(Coordination::Coordinator(state)) => {
                    found = Some(Lookup::Found(*broker, state));
                }
                Some(Coordination::Loading) => loading = Some(*broker),
                Some(Coordination::NotCoordinator) => {}
                Some(Coordination::Denied) => return Lookup::Failed,
                Some(Coordination::Unknown(reason)) => unknown = Some(reason.clone()),
                None => unknown = Some(format!("broker {broker} could not be asked")),
            }
        }

        let is_visible = self.internal_topics.contains_key(topic.name);
        let partition_problem = self.coordinator_partition_problem(topic, id);
        let problem = match (partition_problem, &found, loading, unknown) {
            (Some(problem), ..) => problem,
            (None, Some(_), ..) => {
                if !self.details().is_some_and(|details| details.min_isr.contains_key(topic.name)) {
                    let reason =
                        format!("it needs the DescribeConfigs permission on {}", topic.name);
                    self.skip(format!("the in-sync replicas of {check}"), reason);
                }
                return found.unwrap_or(Lookup::Failed);
            }
            (None, None, Some(broker), _) => {
                format!("broker {broker} is still loading {}", topic.name)
            }
            (None, None, None, Some(reason)) => {
                self.skip(check, reason);
                return Lookup::Failed;
            }
            (None, None, None, None) if is_visible => {
                "every broker responds with NOT_COORDINATOR".to_owned()
            }
            (None, None, None, None) => {
                self.check_hidden_topic(topic, check);
                return Lookup::Failed;
            }
        };

        self.add(Severity::Fault, FindingCode::CoordinatorUnavailable, owner.to_owned(), problem);
        found.unwrap_or(Lookup::Failed)
    }

    /// Handles an internal topic that is hidden from this user and has no coordinator. Either it
    /// does not exist, which is harmless if it can be created, or it is offline.
    fn check_hidden_topic(&mut self, topic: &InternalTopic, check: String) {
        if let Ok(Some(obstacle)) = self.creation_obstacle(topic) {
            self.add_unusable_topic(Severity::Fault, topic, obstacle);
            return;
        }

        let reason = format!(
            "there is none, which is normal only if the cluster has never had {}. To tell, the \
             doctor needs the DescribeConfigs permission on {} and on the cluster",
            topic.users, topic.name
        );
        self.skip(check, reason);
    }

    /// Returns why the coordinator of `id` cannot write to its partition of the internal topic.
    /// Coordinators write with acks=all, so min.insync.replicas applies whatever the client's
    /// settings are.
    fn coordinator_partition_problem(&self, topic: &InternalTopic, id: &str) -> Option<String> {
        let partitions = self.internal_topics.get(topic.name)?;
        let index = coordinator_partition(id, partitions.len())?;
        let state = partitions.get(&index)?;
        if state.leader.is_none() {
            return Some(format!("{}-{index} has no leader", topic.name));
        }

        let min_isr = *self.details()?.min_isr.get(topic.name)?;
        if state.isr_size >= self.required_in_sync(min_isr, state.replicas.len()) {
            return None;
        }

        let in_sync = counted(state.isr_size, "replica");
        Some(format!("{}-{index} has {in_sync} in sync, min.insync.replicas={min_isr}", topic.name))
    }

    fn refuse_setting(&mut self, setting: String, reason: String) {
        self.add_final_fault(FindingCode::SettingRefused, setting, reason);
    }

    fn check_group(&mut self, index: usize, id: &str) {
        let owner = format!("group {id}");
        let lookup = self.find_coordinator(&GROUPS, (id, &owner), |details| {
            Some(&details.groups.get(index)?.coordination)
        });

        // If there is no coordinator yet, any broker could become it.
        let coordinator = lookup.coordinator();
        let broker = coordinator.or(self.broker_details.keys().next().copied());
        let details: Option<&'a BrokerDetails> =
            broker.and_then(|id| self.broker_details.get(&id).copied());
        let Some(details) = details.and_then(|details| details.groups.get(index)) else { return };
        if matches!(details.coordination, Coordination::Denied) {
            return;
        }

        let settings = self.settings_of(coordinator);
        let group = if let Lookup::Found(_, group) = lookup { Some(group) } else { None };
        self.check_group_record_size(settings.clone().ok());
        let is_complete = match self.setup.clients.member.protocol {
            GroupProtocol::Classic => self.check_classic_settings(details, settings.clone().ok()),
            GroupProtocol::Consumer => self.check_consumer_settings(details, settings.clone().ok()),
        };
        if !is_complete {
            self.skip_limits(&owner, &settings);
        }

        if let Some(group) = group {
            self.check_members(&owner, group, details, settings.ok());
        }
        if !matches!(lookup, Lookup::Failed) {
            self.check_committed_offsets(id, group);
        }
    }

    /// Notes that the brokers' limits for `owner` could not be checked, and why.
    fn skip_limits(&mut self, owner: &str, settings: &Result<&BrokerSettings, String>) {
        let reason = match settings {
            Ok(_) => "the brokers do not report them",
            Err(reason) => reason.as_str(),
        };
        self.skip(format!("the brokers' limits for {owner}"), reason);
    }

    /// The coordinator writes all members of a classic group and their assignments as one record.
    /// If that is too large, every SyncGroup fails with UNKNOWN_SERVER_ERROR.
    fn check_group_record_size(&mut self, settings: Option<&BrokerSettings>) {
        /// The size of that record for one member with one partition, if all names are short.
        const SMALLEST_GROUP: usize = 240;
        /// Slightly less than Kafka's default.
        const USUAL_LIMIT: usize = 1_000_000;

        let of_topic =
            self.details().and_then(|details| details.max_message_bytes.get(OFFSETS_TOPIC));
        let limit = of_topic.copied().or_else(|| settings?.get("message.max.bytes"));
        if let Some(limit) = limit
            && limit < USUAL_LIMIT
            && self.setup.clients.member.protocol == GroupProtocol::Classic
        {
            let item = format!("topic {OFFSETS_TOPIC}");
            let detail = format!(
                "max.message.bytes={limit} must hold all members and assignments of a group"
            );
            self.add(fault_if(limit < SMALLEST_GROUP), FindingCode::RecordSizeLimit, item, detail);
        }
    }

    /// A coordinator sends the markers of a transaction through the listener between brokers, even
    /// to itself. That address often works only inside the cluster's network, so the doctor cannot
    /// try it. It sees the failure once a transaction is stuck.
    fn note_listener_between_brokers(&mut self, settings: &BrokerSettings) {
        let Some(name) = settings.0.get("inter.broker.listener.name") else { return };
        let listeners = settings.0.get("advertised.listeners").map_or("", String::as_str);
        let entries = listeners.split(',').filter_map(|entry| entry.trim().split_once("://"));

        for (listener, address) in entries {
            let is_checked =
                self.advertised.keys().any(|known| known.to_string().eq_ignore_ascii_case(address));
            if listener.eq_ignore_ascii_case(name) && !is_checked {
                let reason = format!(
                    "transactions need it, but only the brokers can tell whether they reach \
                     {address}"
                );
                self.skip(format!("the listener {name} between brokers"), reason);
            }
        }
    }

    /// Checks session.timeout.ms against the brokers' limits. Returns `false` if neither their
    /// settings nor the trial JoinGroup have shown whether they accept it.
    fn check_classic_settings(
        &mut self,
        details: &GroupDetails,
        settings: Option<&BrokerSettings>,
    ) -> bool {
        let timeout = self.setup.clients.member.session_timeout.as_millis();
        let limit = |name| settings.and_then(|settings| settings.get::<u128>(name));

        let min_timeout = limit("group.min.session.timeout.ms");
        let max_timeout = limit("group.max.session.timeout.ms");
        let reason = match (min_timeout, max_timeout) {
            (Some(min), _) if timeout < min => {
                format!("the brokers have group.min.session.timeout.ms={min}")
            }
            (_, Some(max)) if timeout > max => {
                format!("the brokers have group.max.session.timeout.ms={max}")
            }
            _ if details.trial_join == Some(ErrorCode::INVALID_SESSION_TIMEOUT) => {
                "it is not between the brokers' group.min.session.timeout.ms and \
                 group.max.session.timeout.ms"
                    .to_owned()
            }
            (Some(_), Some(_)) => return true,
            _ => return details.trial_join.is_some_and(|code| TRIAL_VERDICTS.contains(&code)),
        };

        self.refuse_setting(format!("session.timeout.ms={timeout}"), reason);
        true
    }

    /// Checks that the brokers support group.protocol=consumer and the client's
    /// group.remote.assignor. Returns `false` if that remains unknown.
    fn check_consumer_settings(
        &mut self,
        details: &GroupDetails,
        settings: Option<&BrokerSettings>,
    ) -> bool {
        if details.has_consumer_protocol == Some(false) {
            let reason = "the brokers are older than Kafka 4.0, or have this protocol turned off";
            self.refuse_setting("group.protocol=consumer".to_owned(), reason.to_owned());
            return true;
        }

        let Some(assignors) =
            settings.and_then(|settings| settings.0.get("group.consumer.assignors"))
        else {
            return false;
        };

        if let Some(assignor) = &self.setup.clients.member.remote_assignor
            && !assignors.split(',').any(|name| name.trim() == assignor)
        {
            // A name with a dot is a Java class. Only the brokers know which assignor name it has,
            // so it may be the client's.
            if assignors.contains('.') {
                return false;
            }
            let reason = format!("the brokers have group.consumer.assignors={assignors}");
            self.refuse_setting(format!("group.remote.assignor={assignor}"), reason);
        }

        details.has_consumer_protocol.is_some()
    }

    /// Checks whether the present members of a group leave room for the client.
    fn check_members(
        &mut self,
        owner: &str,
        group: &Group,
        details: &GroupDetails,
        settings: Option<&BrokerSettings>,
    ) {
        let member = &self.setup.clients.member;
        if let Some(reason) = incompatibility(member, group, details, settings) {
            self.add(Severity::Fault, FindingCode::GroupIncompatible, owner.to_owned(), reason);
            return;
        }

        let is_classic = member.protocol == GroupProtocol::Classic;
        let is_classic_group = is_classic && group.kind != GroupKind::Consumer;
        if is_classic_group && group.members > 0 && details.trial_join.is_none() {
            self.skip(format!("the assignors of {owner}"), "the coordinator could not be asked");
        }

        if let (Some(instance), Some(host)) = (&member.group_instance_id, &group.instance_host) {
            // A new classic member takes the id over and fences the old one, so the client works.
            // With KIP-848 the new member is refused, which is a fault.
            let severity = fault_if(!is_classic);
            let detail = format!("a member at {} has it", host.trim_start_matches('/'));
            let item = format!("{instance} in {owner}");
            self.add(severity, FindingCode::InstanceIdInUse, item, detail);
            return;
        }

        let setting = if is_classic_group { "group.max.size" } else { "group.consumer.max.size" };
        let max_size = settings.and_then(|settings| settings.get::<usize>(setting));
        let is_full = max_size.is_some_and(|max_size| group.members >= max_size);
        if is_full || details.trial_join == Some(ErrorCode::GROUP_MAX_SIZE_REACHED) {
            let detail =
                format!("{setting} allows no more than its {}", counted(group.members, "member"));
            self.add(Severity::Fault, FindingCode::GroupFull, owner.to_owned(), detail);
        }
    }

    fn check_transactional_id(&mut self, id: &str) {
        let owner = format!("transactional id {id}");
        let lookup = self
            .find_coordinator(&TRANSACTIONS, (id, &owner), |details| details.transaction.as_ref());
        if let Lookup::Found(_, TransactionStatus::Completing { started_at_ms }) = lookup {
            // A busy producer completes transactions all the time. Put the start time into the
            // item, so that the second round confirms the fault only if the same transaction is
            // still stuck.
            let item = format!("{owner} (transaction of timestamp {started_at_ms})");
            let detail = "it cannot write the markers to the partitions, so check the listener \
                between brokers";
            self.add(Severity::Fault, FindingCode::CoordinatorUnavailable, item, detail.to_owned());
        }

        let producer = &self.setup.clients.producer;
        let settings = self.settings_of(lookup.coordinator());
        let timeout = producer.transaction_timeout.as_millis();
        let known = settings.clone().ok();
        if let Some(settings) = known {
            self.note_listener_between_brokers(settings);
        }

        let max_timeout =
            known.and_then(|settings| settings.get::<u128>("transaction.max.timeout.ms"));
        match max_timeout {
            None => self.skip_limits(&owner, &settings),
            // A transaction with a two-phase commit has no timeout, so the limit does not apply.
            Some(_) if producer.two_phase_commit => {
                const SETTING: &str = "transaction.two.phase.commit.enable";
                if known.and_then(|settings| settings.get(SETTING)) == Some(true) {
                    self.skip(
                        format!("the TwoPhaseCommit permission on {owner}"),
                        "no request shows it",
                    );
                } else {
                    self.refuse_setting(
                        format!("{SETTING}=true"),
                        "the brokers do not enable it".to_owned(),
                    );
                }
            }
            Some(max) if !(1..=max).contains(&timeout) => {
                let reason = format!(
                    "it must be between 1 and the brokers' transaction.max.timeout.ms={max}"
                );
                self.refuse_setting(format!("transaction.timeout.ms={timeout}"), reason);
            }
            Some(_) => {}
        }
    }
}

/// The responses to a trial JoinGroup which show that the coordinator has accepted the session
/// timeout.
const TRIAL_VERDICTS: [ErrorCode; 3] = [
    ErrorCode::UNKNOWN_MEMBER_ID,
    ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
    ErrorCode::GROUP_MAX_SIZE_REACHED,
];

/// Returns why a consumer with these settings cannot be in this group. A group without members
/// adapts to its first one, unless it is a share group.
fn incompatibility(
    member: &GroupConfig,
    group: &Group,
    details: &GroupDetails,
    settings: Option<&BrokerSettings>,
) -> Option<String> {
    let policy =
        settings.and_then(|settings| settings.get::<String>("group.consumer.migration.policy"));
    match (&group.kind, member.protocol, policy.as_deref()) {
        (GroupKind::Share, ..) => Some("it is a share group".to_owned()),
        _ if group.members == 0 => None,
        (GroupKind::Streams, ..) => Some("it is a streams group".to_owned()),
        (GroupKind::Classic { protocol_type, .. }, ..) if protocol_type != "consumer" => Some(
            format!("its members are not consumers, but have the protocol type `{protocol_type}`"),
        ),
        (GroupKind::Classic { assignor, .. }, ..)
            if details.trial_join == Some(ErrorCode::INCONSISTENT_GROUP_PROTOCOL) =>
        {
            let own =
                Vec::from_iter(member.assignors.iter().map(|assignor| assignor.name())).join(",");
            Some(format!(
                "its members use `{assignor}`, and support none of \
                 partition.assignment.strategy={own}"
            ))
        }
        (
            GroupKind::Classic { .. },
            GroupProtocol::Consumer,
            Some(policy @ ("disabled" | "downgrade")),
        )
        | (GroupKind::Consumer, GroupProtocol::Classic, Some(policy @ "disabled")) => {
            Some(format!(
                "its members have another group.protocol, and the brokers have \
                 group.consumer.migration.policy={policy}"
            ))
        }
        _ => None,
    }
}
