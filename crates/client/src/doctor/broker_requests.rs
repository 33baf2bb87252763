//! The requests that go to every broker: for its settings, and for the groups, transactions and
//! partitions that it is responsible for.
//!
//! Clients find a coordinator with FindCoordinator, but that request creates the coordinators'
//! internal topic if it is missing. So the doctor asks every broker about the group or the
//! transactional id instead. All but the coordinator respond with NOT_COORDINATOR.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use milena_core::cluster::NodeId;
use milena_core::consumer::group::GroupProtocol;
use milena_core::consumer::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};
use milena_core::network::Versioned;
use milena_protocol::messages::describe_producers_request::TopicRequest;
use milena_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, DescribeProducersRequest,
    DescribeTransactionsRequest, JoinGroupRequest, JoinGroupRequestProtocol, ListGroupsRequest,
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic, ListTransactionsRequest,
    OffsetFetchRequest, OffsetFetchRequestTopic, ProducerState,
};
use milena_protocol::{ApiKey, ErrorCode, Request};

use super::broker_details::{
    BrokerDetails, BrokerSettings, CommittedOffset, Coordination, Group, GroupDetails, GroupKind,
    Log, OFFSETS_TOPIC, OngoingTransaction, OpenTransaction, PartitionName, TransactionStatus,
    coordinator_partition,
};
use super::observation::{BrokerView, Setup};
use super::probe::Probe;
use super::requests::{BROKER_RESOURCE, UNKNOWN_MEMBER, describe_settings, unexpected};
use crate::transport::Connector;

const BROKER_SETTINGS: [&str; 16] = [
    "auto.create.topics.enable",
    "message.max.bytes",
    "inter.broker.listener.name",
    "advertised.listeners",
    "offsets.topic.replication.factor",
    "min.insync.replicas",
    "group.min.session.timeout.ms",
    "group.max.session.timeout.ms",
    "group.max.size",
    "group.consumer.max.size",
    "group.consumer.assignors",
    "group.consumer.migration.policy",
    "transaction.state.log.replication.factor",
    "transaction.state.log.min.isr",
    "transaction.max.timeout.ms",
    "transaction.two.phase.commit.enable",
];
// Each of these is the first version of its request that has the named feature.
const JOIN_WITH_INSTANCE_ID: i16 = 5;
const LIST_GROUPS_WITH_TYPES: i16 = 5;
const LIST_OFFSETS_WITH_ISOLATION: i16 = 2;
const OFFSET_FETCH_WITH_GROUP_ERROR: i16 = 2;
/// Version 7 adds `require_stable`. It is also the last version that asks about a single group.
const OFFSET_FETCH_WITH_STABLE: i16 = 7;
const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;
/// The epoch of a static member that has left, so that its group.instance.id is free (KIP-848).
const LEFT_STATIC_MEMBER_EPOCH: i32 = -2;
/// The maximum number of open transactions that one coordinator describes.
const TRANSACTIONS_MAX: usize = 1_000;

/// The numbers of partitions, by topic.
type Partitions = BTreeMap<String, BTreeSet<i32>>;

pub(super) async fn broker_details<C: Connector>(
    probe: &mut Probe<C>,
    id: NodeId,
    view: &BrokerView,
    setup: &Setup,
) -> BrokerDetails {
    let settings = broker_settings(probe, id).await;
    let mut groups = Vec::new();
    for group in &setup.groups {
        groups.push(group_details(probe, group, view, setup).await);
    }

    let transaction = match setup.transactional_id() {
        Some(id) => Some(transaction_status(probe, id).await.unwrap_or_else(Coordination::Unknown)),
        None => None,
    };

    let logs = logs(probe, &led_partitions(id, view, setup), setup).await;
    // Without these, the age of a transaction is estimated from its last record.
    let ongoing = ongoing_transactions(probe).await.unwrap_or_default();
    BrokerDetails { settings, groups, transaction, logs, ongoing }
}

async fn ask<C: Connector, R: Request>(
    probe: &mut Probe<C>,
    request: Versioned<R>,
) -> Result<R::Response, String> {
    probe.request(request).await.map_err(|error| error.to_string())
}

fn only<T>(items: Vec<T>) -> Result<T, String> {
    items.into_iter().next().ok_or_else(|| "the broker's response is empty".to_owned())
}

/// Interprets an error that is not specific to a request.
fn coordination<T>(code: ErrorCode) -> Coordination<T> {
    match code {
        ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_NOT_AVAILABLE => {
            Coordination::NotCoordinator
        }
        ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => Coordination::Loading,
        ErrorCode::GROUP_AUTHORIZATION_FAILED
        | ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED => Coordination::Denied,
        code => Coordination::Unknown(unexpected(code)),
    }
}

async fn broker_settings<C: Connector>(
    probe: &mut Probe<C>,
    id: NodeId,
) -> Result<BrokerSettings, String> {
    let request = describe_settings(BROKER_RESOURCE, [id.to_string()], &BROKER_SETTINGS);
    let result = only(ask(probe, request).await?.results)?;
    match result.error_code {
        ErrorCode::NONE => {
            let values =
                result.configs.into_iter().filter_map(|entry| Some((entry.name, entry.value?)));
            Ok(BrokerSettings(values.collect()))
        }
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED => {
            Err("it needs the DescribeConfigs permission on the cluster".to_owned())
        }
        code => Err(unexpected(code)),
    }
}

async fn group_details<C: Connector>(
    probe: &mut Probe<C>,
    id: &str,
    view: &BrokerView,
    setup: &Setup,
) -> GroupDetails {
    let mut coordination =
        describe_group(probe, id, setup).await.unwrap_or_else(Coordination::Unknown);

    let mut trial_join = None;
    let mut has_consumer_protocol = None;
    match (setup.clients.member.protocol, &coordination) {
        (GroupProtocol::Consumer, _) => {
            has_consumer_protocol = supports_consumer_protocol(probe, id).await;
        }
        // A JoinGroup can turn an empty group of another kind into a classic group. The doctor must
        // change nothing, so such a group gets no trial join.
        (
            GroupProtocol::Classic,
            Coordination::NotCoordinator
            | Coordination::Coordinator(Group {
                kind: GroupKind::Absent | GroupKind::Classic { .. },
                ..
            }),
        ) => trial_join = try_to_join(probe, id, setup).await,
        (GroupProtocol::Classic, _) => {}
    }

    if let Coordination::Coordinator(group) = &mut coordination {
        group.offsets = committed_offsets(probe, id, view, setup).await;
    }
    GroupDetails { coordination, trial_join, has_consumer_protocol }
}

/// Describes a group of any kind. Each kind has its own request, which reports groups of other
/// kinds as missing, so this tries one after the other.
async fn describe_group<C: Connector>(
    probe: &mut Probe<C>,
    id: &str,
    setup: &Setup,
) -> Result<Coordination<Group>, String> {
    let own_instance = &setup.clients.member.group_instance_id;
    let is_own = |instance: &Option<String>| instance.is_some() && instance == own_instance;
    let found = |kind, members, instance_host| {
        Ok(Coordination::Coordinator(Group {
            kind,
            members,
            instance_host,
            offsets: Ok(BTreeMap::new()),
        }))
    };

    let request = DescribeGroupsRequest { groups: vec![id.to_owned()], ..Default::default() };
    let group = only(ask(probe, Versioned::new(request)).await?.groups)?;
    match group.error_code {
        ErrorCode::NONE if group.group_state != "Dead" => {
            let same_instance =
                group.members.iter().find(|member| is_own(&member.group_instance_id));
            let host = same_instance.map(|member| member.client_host.clone());
            let kind = GroupKind::Classic {
                protocol_type: group.protocol_type,
                assignor: group.protocol_data,
            };
            return found(kind, group.members.len(), host);
        }
        ErrorCode::NONE | ErrorCode::GROUP_ID_NOT_FOUND => {}
        code => return Ok(coordination(code)),
    }

    if probe.supports(ApiKey::ConsumerGroupDescribe, 0) {
        let group = only(ask(probe, describe_consumer_group(id)).await?.groups)?;
        match group.error_code {
            ErrorCode::NONE => {
                let same_instance = group.members.iter().find(|member| is_own(&member.instance_id));
                let members = group.members.len();
                return match same_instance {
                    // That member has left, and the client would take its place. So it neither
                    // counts nor holds the group.instance.id.
                    Some(member) if member.member_epoch == LEFT_STATIC_MEMBER_EPOCH => {
                        found(GroupKind::Consumer, members - 1, None)
                    }
                    Some(member) => {
                        found(GroupKind::Consumer, members, Some(member.client_host.clone()))
                    }
                    None => found(GroupKind::Consumer, members, None),
                };
            }
            ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::UNSUPPORTED_VERSION => {}
            code => return Ok(coordination(code)),
        }
    }

    if probe.supports(ApiKey::ListGroups, LIST_GROUPS_WITH_TYPES) {
        let types_filter = vec!["share".to_owned(), "streams".to_owned()];
        let request = Versioned::new(ListGroupsRequest { types_filter, ..Default::default() });
        let response = ask(probe, request).await?;
        if !response.error_code.is_ok() {
            return Err(unexpected(response.error_code));
        }

        if let Some(group) = response.groups.iter().find(|group| group.group_id == id) {
            let is_share = group.group_type.eq_ignore_ascii_case("share");
            let kind = if is_share { GroupKind::Share } else { GroupKind::Streams };
            // The list does not show the number of members, only whether there are any.
            let members = usize::from(group.group_state != "Empty");
            return found(kind, members, None);
        }
    }

    found(GroupKind::Absent, 0, None)
}

fn describe_consumer_group(id: &str) -> Versioned<ConsumerGroupDescribeRequest> {
    Versioned::new(ConsumerGroupDescribeRequest {
        group_ids: vec![id.to_owned()],
        ..Default::default()
    })
}

/// A broker lists the APIs of KIP-848 even if the protocol is turned off, and then responds with
/// UNSUPPORTED_VERSION.
async fn supports_consumer_protocol<C: Connector>(probe: &mut Probe<C>, id: &str) -> Option<bool> {
    if !probe.supports(ApiKey::ConsumerGroupHeartbeat, 0)
        || !probe.supports(ApiKey::ConsumerGroupDescribe, 0)
    {
        // After the connection has ended, it is unknown what the broker supports.
        return if probe.has_ended() { None } else { Some(false) };
    }

    let response = ask(probe, describe_consumer_group(id)).await.ok()?;
    Some(response.groups.first()?.error_code != ErrorCode::UNSUPPORTED_VERSION)
}

/// Asks the coordinator whether it would accept the client's settings, without joining.
///
/// No request shows which assignors the members of a group support, but a coordinator checks the
/// session timeout, the size of the group and the assignors before it looks the member up. This
/// request claims to come from an existing static member. There is no such member, so the
/// coordinator always rejects it, at the latest with UNKNOWN_MEMBER_ID. It creates no group and
/// starts no rebalance.
async fn try_to_join<C: Connector>(
    probe: &mut Probe<C>,
    id: &str,
    setup: &Setup,
) -> Option<ErrorCode> {
    let member = &setup.clients.member;
    let millis = |time: Duration| i32::try_from(time.as_millis()).unwrap_or(i32::MAX);
    let protocols = member.assignors.iter().map(|assignor| JoinGroupRequestProtocol {
        name: assignor.name().to_owned(),
        metadata: Bytes::new(),
    });

    let request = JoinGroupRequest {
        group_id: id.to_owned(),
        session_timeout_ms: millis(member.session_timeout),
        rebalance_timeout_ms: millis(member.max_poll_interval),
        member_id: UNKNOWN_MEMBER.to_owned(),
        group_instance_id: Some(UNKNOWN_MEMBER.to_owned()),
        protocol_type: "consumer".to_owned(),
        protocols: protocols.collect(),
        reason: None,
    };

    let response =
        ask(probe, Versioned::new(request).at_least(JOIN_WITH_INSTANCE_ID)).await.ok()?;
    Some(response.error_code)
}

async fn committed_offsets<C: Connector>(
    probe: &mut Probe<C>,
    id: &str,
    view: &BrokerView,
    setup: &Setup,
) -> Result<BTreeMap<PartitionName, CommittedOffset>, String> {
    let topics = setup.topics.iter().filter_map(|name| {
        let partition_indexes = view.topics.get(name)?.partitions.keys().copied().collect();
        Some(OffsetFetchRequestTopic { name: name.clone(), partition_indexes })
    });
    let request = OffsetFetchRequest {
        group_id: id.to_owned(),
        // If no topic is named, null asks for all offsets of the group.
        topics: (!setup.topics.is_empty()).then(|| topics.collect()),
        require_stable: probe.supports(ApiKey::OffsetFetch, OFFSET_FETCH_WITH_STABLE),
        ..Default::default()
    };

    let request = Versioned::new(request)
        .at_least(OFFSET_FETCH_WITH_GROUP_ERROR)
        .at_most(OFFSET_FETCH_WITH_STABLE);
    let response = ask(probe, request).await?;
    if !response.error_code.is_ok() {
        return Err(unexpected(response.error_code));
    }

    let mut offsets = BTreeMap::new();
    for topic in response.topics {
        for partition in topic.partitions {
            let offset = match partition.error_code {
                ErrorCode::NONE if partition.committed_offset < 0 => continue,
                ErrorCode::NONE => CommittedOffset::Stable(partition.committed_offset),
                ErrorCode::UNSTABLE_OFFSET_COMMIT => CommittedOffset::Pending,
                code => return Err(unexpected(code)),
            };
            offsets.insert((topic.name.clone(), partition.partition_index), offset);
        }
    }
    Ok(offsets)
}

async fn transaction_status<C: Connector>(
    probe: &mut Probe<C>,
    id: &str,
) -> Result<Coordination<TransactionStatus>, String> {
    let request = DescribeTransactionsRequest { transactional_ids: vec![id.to_owned()] };
    let state = only(ask(probe, Versioned::new(request)).await?.transaction_states)?;
    Ok(match state.error_code {
        ErrorCode::NONE
            if matches!(&*state.transaction_state, "PrepareCommit" | "PrepareAbort") =>
        {
            let started_at_ms = state.transaction_start_time_ms;
            Coordination::Coordinator(TransactionStatus::Completing { started_at_ms })
        }
        ErrorCode::NONE | ErrorCode::TRANSACTIONAL_ID_NOT_FOUND => {
            Coordination::Coordinator(TransactionStatus::Available)
        }
        code => coordination(code),
    })
}

async fn ongoing_transactions<C: Connector>(
    probe: &mut Probe<C>,
) -> Result<BTreeMap<i64, OngoingTransaction>, String> {
    let state_filters = ["Ongoing", "PrepareCommit", "PrepareAbort"].map(str::to_owned).into();
    let request = Versioned::new(ListTransactionsRequest { state_filters, ..Default::default() });
    let listed = ask(probe, request).await?.transaction_states;
    if listed.is_empty() {
        return Ok(BTreeMap::new());
    }

    let ids = listed.into_iter().take(TRANSACTIONS_MAX).map(|state| state.transactional_id);
    let request = Versioned::new(DescribeTransactionsRequest { transactional_ids: ids.collect() });

    let mut ongoing = BTreeMap::new();
    for state in ask(probe, request).await?.transaction_states {
        if state.error_code == ErrorCode::NONE
            && let Ok(millis) = state.transaction_start_time_ms.try_into()
        {
            let transactional_id = state.transactional_id;
            let started_at = Duration::from_millis(millis);
            ongoing.insert(state.producer_id, OngoingTransaction { transactional_id, started_at });
        }
    }
    Ok(ongoing)
}

/// Returns the partitions that the broker leads and that the clients use, including those with the
/// offsets of their groups.
fn led_partitions(id: NodeId, view: &BrokerView, setup: &Setup) -> Partitions {
    let mut led = Partitions::new();
    for (name, topic) in &view.topics {
        let has_group = |index| {
            let partition_of =
                |group: &String| coordinator_partition(group, topic.partitions.len());
            name == OFFSETS_TOPIC
                && setup.groups.iter().any(|group| partition_of(group) == Some(index))
        };

        for (index, partition) in &topic.partitions {
            let is_used = (setup.uses_topic(name) && name != OFFSETS_TOPIC) || has_group(*index);
            if is_used && partition.leader == Some(id) {
                led.entry(name.clone()).or_default().insert(*index);
            }
        }
    }

    led
}

async fn logs<C: Connector>(
    probe: &mut Probe<C>,
    partitions: &Partitions,
    setup: &Setup,
) -> Result<BTreeMap<PartitionName, Result<Log, ErrorCode>>, String> {
    // Read the high watermark before the last stable offset. In this order, a last stable offset
    // below the high watermark proves an open transaction, even while producers append records.
    let ends = list_offsets(probe, partitions, LATEST_TIMESTAMP, READ_UNCOMMITTED).await?;
    let stable_ends = list_offsets(probe, partitions, LATEST_TIMESTAMP, READ_COMMITTED).await?;
    let starts = if setup.groups.is_empty() {
        BTreeMap::new()
    } else {
        list_offsets(probe, partitions, EARLIEST_TIMESTAMP, READ_UNCOMMITTED).await?
    };

    let mut logs = BTreeMap::new();
    let mut blocked = Partitions::new();
    for (name, end) in ends {
        let log = end.map(|high_watermark| {
            let open_transaction = match stable_ends.get(&name) {
                Some(Ok(stable_end)) if *stable_end >= high_watermark => Ok(None),
                _ => {
                    let (topic, index) = &name;
                    blocked.entry(topic.clone()).or_default().insert(*index);
                    Err("the leader has not described its producers".to_owned())
                }
            };
            let start_offset = starts.get(&name).and_then(|start| start.ok());
            Log { start_offset, high_watermark, open_transaction }
        });
        logs.insert(name, log);
    }

    // Ask for the producers of the blocked partitions. If that fails, they keep the error that was
    // set above.
    for (name, transaction) in oldest_transactions(probe, blocked).await.unwrap_or_default() {
        if let Some(Ok(log)) = logs.get_mut(&name) {
            log.open_transaction = transaction;
        }
    }
    Ok(logs)
}

async fn list_offsets<C: Connector>(
    probe: &mut Probe<C>,
    partitions: &Partitions,
    timestamp: i64,
    isolation_level: i8,
) -> Result<BTreeMap<PartitionName, Result<i64, ErrorCode>>, String> {
    let mut offsets = BTreeMap::new();
    if partitions.is_empty() {
        return Ok(offsets);
    }

    let partition = |index: &i32| ListOffsetsPartition {
        partition_index: *index,
        current_leader_epoch: -1,
        timestamp,
    };
    let topics = partitions.iter().map(|(name, indexes)| ListOffsetsTopic {
        name: name.clone(),
        partitions: indexes.iter().map(partition).collect(),
    });
    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level,
        topics: topics.collect(),
        ..Default::default()
    };
    let request = Versioned::new(request).at_least(LIST_OFFSETS_WITH_ISOLATION);

    for topic in ask(probe, request).await?.topics {
        for partition in topic.partitions {
            let offset = if partition.error_code.is_ok() {
                Ok(partition.offset)
            } else {
                Err(partition.error_code)
            };
            offsets.insert((topic.name.clone(), partition.partition_index), offset);
        }
    }

    Ok(offsets)
}

async fn oldest_transactions<C: Connector>(
    probe: &mut Probe<C>,
    partitions: Partitions,
) -> Result<BTreeMap<PartitionName, Result<Option<OpenTransaction>, String>>, String> {
    let mut oldest = BTreeMap::new();
    if partitions.is_empty() {
        return Ok(oldest);
    }

    let topics = partitions
        .into_iter()
        .map(|(name, indexes)| TopicRequest { name, partition_indexes: Vec::from_iter(indexes) });
    let request = Versioned::new(DescribeProducersRequest { topics: topics.collect() });

    for topic in ask(probe, request).await?.topics {
        for partition in topic.partitions {
            let transaction = match partition.error_code {
                ErrorCode::NONE => Ok(oldest_transaction(&partition.active_producers)),
                ErrorCode::TOPIC_AUTHORIZATION_FAILED => {
                    Err("it needs the Read permission on the topic".to_owned())
                }
                code => Err(unexpected(code)),
            };
            oldest.insert((topic.name.clone(), partition.partition_index), transaction);
        }
    }

    Ok(oldest)
}

fn oldest_transaction(producers: &[ProducerState]) -> Option<OpenTransaction> {
    let open = producers.iter().filter(|state| state.current_txn_start_offset >= 0);
    let oldest = open.min_by_key(|state| state.current_txn_start_offset)?;

    Some(OpenTransaction {
        producer_id: oldest.producer_id,
        first_offset: oldest.current_txn_start_offset,
        last_timestamp: oldest
            .last_timestamp
            .try_into()
            .map_or(Duration::MAX, Duration::from_millis),
    })
}
