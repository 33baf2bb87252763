//! Reads the groups from their coordinators, so that a test needs no admin client.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{ConsumerProtocolAssignment, ReadShareGroupStateSummaryRequest};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout_at};

use super::records::Remainder;
use super::{ClusterError, EmbeddedCluster, WAIT_TIMEOUT, is_unavailable, leads};
use crate::coordinator::group::{
    CONSUMER_PROTOCOL_TYPE, LeavingMember, decode_embedded, share_members, share_state,
};
use crate::coordinator::share::{
    NO_START_OFFSET, SharePartitionKey, StateRequest, submit_state_request,
};
use crate::metadata_cache::{OFFSETS_TOPIC, SHARE_STATE_TOPIC};
use crate::node::BrokerContext;
use crate::tasks::BoxFuture;

/// Pause before a coordinator is asked again.
pub(super) const RETRY_INTERVAL: std::time::Duration = std::time::Duration::from_millis(10);

/// A consumer group or a share group. See [`EmbeddedCluster::group`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupStatus {
    /// Its group.id.
    pub id: String,
    /// Kafka's name of its state, such as `Stable` or `Empty`. `Dead` if there is no such group.
    pub state: String,
    /// Its members.
    pub members: Vec<GroupMemberStatus>,
    /// All partitions of the topics for which it has a subscription, an assignment or a committed
    /// offset.
    pub offsets: Vec<GroupOffset>,
}

/// A member of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupMemberStatus {
    /// Its member id.
    pub member_id: String,
    /// Its client.id.
    pub client_id: String,
    /// Its topics and partitions.
    pub partitions: Vec<(String, i32)>,
}

/// How far a group has read a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupOffset {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The committed offset. For a share group, it is the start offset.
    pub committed: Option<i64>,
    /// The high watermark.
    pub end: i64,
    /// Whether only markers and aborted records follow the committed offset, and all of them are
    /// replicated.
    pub is_caught_up: bool,
}

impl GroupStatus {
    /// Whether the group reads a topic, and has committed all of its records. That can also hold
    /// for a group whose members have died, so check [`members`](Self::members) too.
    #[must_use]
    pub fn is_caught_up(&self) -> bool {
        !self.offsets.is_empty() && self.offsets.iter().all(|offset| offset.is_caught_up)
    }
}

/// What a coordinator reports about the members of a group.
#[derive(Default)]
struct Membership {
    state: String,
    members: Vec<GroupMemberStatus>,
}

/// The committed offsets of a group, by topic and partition.
type CommittedOffsets = BTreeMap<String, BTreeMap<i32, i64>>;

/// A group with the details that only waits need.
pub(super) struct GroupDetails {
    pub(super) status: GroupStatus,
    pub(super) subscribed_topics: BTreeSet<String>,
}

impl EmbeddedCluster {
    /// Returns the ids of the groups, sorted.
    ///
    /// # Errors
    /// [`ClusterError::TimedOut`] if a coordinator is missing for 30 s.
    pub async fn groups(&self) -> Result<Vec<String>, ClusterError> {
        let list = || -> BoxFuture<'_, _> {
            Box::pin(async {
                let mut ids = BTreeSet::new();
                for broker in self.coordinators(OFFSETS_TOPIC)? {
                    ids.extend(broker.groups.list().await?.into_iter().map(|group| group.group_id));
                }
                Ok(ids.into_iter().collect())
            })
        };

        self.ask_coordinator("the coordinators of all groups", list).await
    }

    /// Returns the members and offsets of a consumer group or a share group. A group that does not
    /// exist has the state `Dead`.
    ///
    /// # Errors
    /// [`ClusterError::TimedOut`] if the coordinator or a leader is missing for 30 s;
    /// [`ClusterError::UnreadableLog`].
    pub async fn group(&self, id: &str) -> Result<GroupStatus, ClusterError> {
        Ok(self.group_details(id).await?.status)
    }

    pub(super) async fn group_details(&self, id: &str) -> Result<GroupDetails, ClusterError> {
        let status = GroupStatus {
            id: id.to_owned(),
            state: "Dead".to_owned(),
            members: Vec::new(),
            offsets: Vec::new(),
        };
        if self.partition_count(OFFSETS_TOPIC).is_none() {
            let subscribed_topics = BTreeSet::new();
            return Ok(GroupDetails { status, subscribed_topics });
        }

        let describe = || -> BoxFuture<'_, _> {
            Box::pin(async {
                let broker = self.group_coordinator(id)?;
                let mut details =
                    GroupDetails { status: status.clone(), subscribed_topics: BTreeSet::new() };

                let mut membership = describe_members(&broker, id).await?;
                let mut is_share_group = false;
                if membership.is_none() {
                    membership = describe_share_members(&broker, id).await?;
                    is_share_group = membership.is_some();
                }
                if let Some(Membership { state, members }) = membership {
                    details.status.state = state;
                    details.status.members = members;
                }

                let subscribed = broker.groups.subscribed_topics(id.to_owned()).await;
                details.subscribed_topics = subscribed.receive().await?;

                let committed = if is_share_group {
                    self.start_offsets(&broker, id).await?
                } else {
                    committed_offsets(&broker, id).await?
                };
                Ok((details, committed))
            })
        };
        let (mut details, committed) =
            self.ask_coordinator(&format!("the coordinator of group {id}"), describe).await?;
        let status = &mut details.status;

        // The assignments alone are not enough, because the members of a classic group have none
        // during a rebalance. A topic without a commit would then be missing, and the group would
        // seem to have caught up.
        let assigned =
            status.members.iter().flat_map(|member| &member.partitions).map(|(topic, _)| topic);
        let topics: BTreeSet<String> =
            assigned.chain(&details.subscribed_topics).chain(committed.keys()).cloned().collect();

        for topic in topics {
            for partition in 0..self.partition_count(&topic).unwrap_or(0) {
                let committed =
                    committed.get(&topic).and_then(|topic| topic.get(&partition)).copied();
                let Remainder { end, is_empty: is_caught_up } =
                    self.remainder(&topic, partition, committed.unwrap_or(0)).await?;
                status.offsets.push(GroupOffset {
                    topic: topic.clone(),
                    partition,
                    committed,
                    end,
                    is_caught_up,
                });
            }
        }

        Ok(details)
    }

    /// Returns the members of a consumer group, and none for a share group. Unlike
    /// [`group`](Self::group), it needs only the group's coordinator.
    pub(super) async fn consumer_group_members(
        &self,
        id: &str,
    ) -> Result<Vec<GroupMemberStatus>, ClusterError> {
        let describe = || -> BoxFuture<'_, _> {
            Box::pin(async {
                let broker = self.group_coordinator(id)?;
                Ok(describe_members(&broker, id).await?.unwrap_or_default().members)
            })
        };

        self.ask_coordinator(&format!("the coordinator of group {id}"), describe).await
    }

    /// Returns the start offsets of a share group. A partition has none before its first fetch.
    ///
    /// It asks each share coordinator directly. The group's coordinator would ask them over the
    /// network, which a fault may have cut.
    async fn start_offsets(
        &self,
        broker: &BrokerContext,
        group: &str,
    ) -> Result<CommittedOffsets, ErrorCode> {
        let response = broker.groups.submit_to_share_group(group, |context, id| {
            Ok(share_state::initialized_partitions(context, id))
        });

        let mut offsets = CommittedOffsets::new();
        for (topic, numbers) in response.await.receive().await? {
            let Some(id) = broker.metadata_cache.load().topic(&topic).map(|topic| topic.id) else {
                continue;
            };

            let started = offsets.entry(topic).or_default();
            for number in numbers {
                let key = SharePartitionKey::new(group, (id, number)).to_string();
                let state_partition = broker.share_coordinator.partition_for(&key);
                let coordinator = self.coordinator(SHARE_STATE_TOPIC, state_partition)?;

                let parts = vec![((id, number), Default::default())];
                let request = ReadShareGroupStateSummaryRequest::from_parts(group, parts);
                let results = submit_state_request(&coordinator.share_coordinator, &request).await;
                for result in results.into_values() {
                    match result {
                        Ok(summary) if summary.start_offset != NO_START_OFFSET => {
                            started.insert(number, summary.start_offset);
                        }
                        Ok(_) | Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {}
                        Err(code) => return Err(code),
                    }
                }
            }
        }
        Ok(offsets)
    }

    /// Removes the members with this `client.id` from their consumer groups, as if their sessions
    /// had timed out. Returns how many were removed.
    ///
    /// # Errors
    /// Like [`groups`](Self::groups).
    pub async fn expire_client(&self, client_id: &str) -> Result<usize, ClusterError> {
        self.expire_members(Some(client_id)).await
    }

    /// Removes the members with this client.id, or all members.
    pub(super) async fn expire_members(
        &self,
        client_id: Option<&str>,
    ) -> Result<usize, ClusterError> {
        let matches = |id: &str| client_id.is_none_or(|wanted| wanted == id);

        // These members are removed on purpose, so the report must not blame their clients for not
        // leaving.
        self.journal.excuse_members(|name| matches(&name.id));

        let mut count = 0;
        for group in self.groups().await? {
            let expire = || -> BoxFuture<'_, _> {
                Box::pin(async {
                    let broker = self.group_coordinator(&group)?;
                    let membership = describe_members(&broker, &group).await?.unwrap_or_default();
                    let leaving: Vec<_> = membership
                        .members
                        .into_iter()
                        .filter(|member| matches(&member.client_id))
                        .map(|member| LeavingMember {
                            member_id: member.member_id,
                            instance_id: None,
                        })
                        .collect();
                    if leaving.is_empty() {
                        return Ok(0);
                    }

                    let reply = broker.groups.leave(group.clone(), leaving).await;
                    let results = reply.receive().await?;
                    Ok(results.iter().flatten().count())
                })
            };
            count +=
                self.ask_coordinator(&format!("the coordinator of group {group}"), expire).await?;
        }

        Ok(count)
    }

    /// Returns a broker that is running, and neither paused nor in a black hole.
    pub(super) fn available_broker(&self, id: i32) -> Option<Arc<BrokerContext>> {
        let broker = Arc::clone(self.brokers.lock().get(&id)?.context());
        (!is_unavailable(&broker)).then_some(broker)
    }

    /// Returns the leaders of an internal topic, if all of them have got their roles. A broker
    /// learns of its election after the controller has saved it. Until then, it would answer with a
    /// list that silently lacks the groups or transactions of that partition.
    pub(super) fn coordinators(&self, topic: &str) -> Result<Vec<Arc<BrokerContext>>, ErrorCode> {
        let mut ids = BTreeSet::new();
        for partition in 0..self.partition_count(topic).unwrap_or(0) {
            match self.leader(topic, partition) {
                Some(id) if leads(&self.brokers.lock(), id, topic, partition) => ids.insert(id),
                _ => return Err(ErrorCode::COORDINATOR_NOT_AVAILABLE),
            };
        }

        let available = |id| self.available_broker(id).ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE);
        ids.into_iter().map(available).collect()
    }

    pub(super) fn group_coordinator(&self, group: &str) -> Result<Arc<BrokerContext>, ErrorCode> {
        // Any available broker can compute which partition of `__consumer_offsets` holds the group.
        // The leader of that partition is the coordinator.
        let partition_on = |id| self.available_broker(id)?.groups.runtime().partition_for(group);
        let partition = self.running().into_iter().find_map(partition_on);

        self.coordinator(OFFSETS_TOPIC, partition)
    }

    /// Returns the leader of a partition of an internal topic, if it is known and available.
    fn coordinator(
        &self,
        topic: &str,
        partition: Option<i32>,
    ) -> Result<Arc<BrokerContext>, ErrorCode> {
        partition
            .and_then(|number| self.leader(topic, number))
            .and_then(|leader| self.available_broker(leader))
            .ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)
    }

    /// Repeats `ask` until it succeeds. Any error is taken to mean that the coordinator is moving.
    pub(super) async fn ask_coordinator<'a, T>(
        &self,
        what: &str,
        ask: impl Fn() -> BoxFuture<'a, Result<T, ErrorCode>>,
    ) -> Result<T, ClusterError> {
        let retries = async {
            let until = Instant::now() + WAIT_TIMEOUT;
            let mut last = ErrorCode::REQUEST_TIMED_OUT;

            while Instant::now() < until {
                match timeout_at(until, ask()).await {
                    Ok(Ok(response)) => return Ok(response),
                    Ok(Err(code)) => last = code,
                    Err(_) => break,
                }
                sleep(RETRY_INTERVAL).await;
            }

            Err(ClusterError::TimedOut { what: format!("{what} ({last})"), waited: WAIT_TIMEOUT })
        };

        self.runtime.run(retries).await
    }
}

/// Returns the state and the members of a classic group or a consumer group; `None` for other
/// groups.
async fn describe_members(
    broker: &BrokerContext,
    group: &str,
) -> Result<Option<Membership>, ErrorCode> {
    if let Some(classic) = broker.groups.describe(group.to_owned()).await.receive().await? {
        let is_of_consumers = classic.protocol_type == CONSUMER_PROTOCOL_TYPE;
        let members = classic.members.into_iter().map(|member| {
            let assignment = decode_embedded::<ConsumerProtocolAssignment>(&member.assignment)
                .filter(|_| is_of_consumers);
            let topics = assignment.unwrap_or_default().assigned_partitions.into_iter();
            let partitions =
                topics.flat_map(|topic| flatten(topic.topic, topic.partitions)).collect();
            GroupMemberStatus {
                member_id: member.member_id,
                client_id: member.client_id,
                partitions,
            }
        });
        return Ok(Some(Membership {
            state: classic.state.to_owned(),
            members: members.collect(),
        }));
    }

    let described = broker.groups.describe_consumer_group(group.to_owned()).await.receive().await?;
    if !described.error_code.is_ok() {
        return Ok(None);
    }

    let members = described.members.into_iter().map(|member| {
        let topics = member.assignment.topic_partitions.into_iter();
        let partitions =
            topics.flat_map(|topic| flatten(topic.topic_name, topic.partitions)).collect();
        GroupMemberStatus { member_id: member.member_id, client_id: member.client_id, partitions }
    });
    Ok(Some(Membership { state: described.group_state, members: members.collect() }))
}

/// Like [`describe_members`], for a share group.
async fn describe_share_members(
    broker: &BrokerContext,
    group: &str,
) -> Result<Option<Membership>, ErrorCode> {
    let response = broker
        .groups
        .submit_to_share_group(group, |context, id| Ok(share_members::describe(context, id)));
    let described = response.await.receive().await?;
    if !described.error_code.is_ok() {
        return Ok(None);
    }

    let members = described.members.into_iter().map(|member| {
        let topics = member.assignment.topic_partitions.into_iter();
        let partitions =
            topics.flat_map(|topic| flatten(topic.topic_name, topic.partitions)).collect();
        GroupMemberStatus { member_id: member.member_id, client_id: member.client_id, partitions }
    });
    Ok(Some(Membership { state: described.group_state, members: members.collect() }))
}

fn flatten(topic: String, numbers: Vec<i32>) -> impl Iterator<Item = (String, i32)> {
    numbers.into_iter().map(move |number| (topic.clone(), number))
}

async fn committed_offsets(
    broker: &BrokerContext,
    group: &str,
) -> Result<CommittedOffsets, ErrorCode> {
    let fetched = broker.groups.offsets(group.to_owned(), None, None).await.receive().await?;

    let mut offsets = CommittedOffsets::new();
    for (topic, partitions) in &fetched.committed {
        let partitions = partitions.iter().map(|(number, value)| (*number, value.offset));
        offsets.insert(topic.clone(), partitions.collect());
    }
    Ok(offsets)
}
