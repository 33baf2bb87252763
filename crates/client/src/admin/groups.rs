//! The calls of an [`Admin`] for groups and their offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use milena_core::admin::calls::{self, AnyDescribedGroup, OffsetWrite, WRITTEN_PARTITIONS_MAX};
use milena_core::admin::{ItemCall, ItemError, ItemRoute, Subject, Target, check_unique};
use milena_core::cluster::{NodeId, TopicPartition};
use milena_core::consumer::group::decode_assignment;
use milena_core::requests::{OffsetAndMetadata, partitions_in};
use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    LeaveGroupRequest, ListedGroup, MemberIdentity, consumer_group_describe_response,
    describe_groups_response,
};

use super::client::Admin;
use super::{AdminRequest, Call, PerItem, names};
use crate::error::{Error, Result};

/// The protocol type of consumers.
const CONSUMER: &str = "consumer";

/// Defines an enum whose variants brokers send by their names.
macro_rules! named_enum {
    (
        $(#[$doc:meta])*
        $type:ident { $($(#[$variant_doc:meta])* $variant:ident = $name:literal,)* }
    ) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum $type {
            $($(#[$variant_doc])* $variant,)*
            /// A name that this client does not know.
            Unknown(String),
        }

        impl $type {
            /// Returns Kafka's name. `Display` prints the same.
            pub fn as_str(&self) -> &str {
                match self {
                    $(Self::$variant => $name,)*
                    Self::Unknown(name) => name,
                }
            }

            pub(super) fn from_name(name: String) -> Self {
                match name.as_str() {
                    $($name => Self::$variant,)*
                    _ => Self::Unknown(name),
                }
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }
    };
}

named_enum! {
    /// The protocol of a group.
    GroupType {
        /// The members join with JoinGroup, and one of them assigns the partitions.
        Classic = "classic",
        /// The coordinator assigns the partitions (KIP-848).
        Consumer = "consumer",
        /// The members read topics as a queue (KIP-932).
        Share = "share",
        /// A group of Kafka Streams (KIP-1071).
        Streams = "streams",
    }
}

named_enum! {
    /// The state of a group.
    GroupState {
        /// It has no members.
        Empty = "Empty",
        /// A classic group waits until its members have joined.
        PreparingRebalance = "PreparingRebalance",
        /// A classic group waits for the assignment of its leader.
        CompletingRebalance = "CompletingRebalance",
        /// The coordinator computes a new assignment.
        Assigning = "Assigning",
        /// Some members do not have their new assignment yet.
        Reconciling = "Reconciling",
        /// All members have their assignment.
        Stable = "Stable",
        /// A streams group lacks topics.
        NotReady = "NotReady",
        /// It is being deleted.
        Dead = "Dead",
    }
}

/// A group in the list of a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupListing {
    /// The name of the group.
    pub group_id: String,
    /// Its protocol.
    pub group_type: GroupType,
    /// The kind of its members, such as `consumer` or `connect`. Empty if the group has only stored
    /// offsets.
    pub protocol_type: String,
    /// Its state. With brokers before Kafka 2.6, it is `Unknown` with an empty name.
    pub state: GroupState,
}

/// A classic, KIP-848 or share group with its members.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupDescription {
    /// The name of the group.
    pub group_id: String,
    /// Its protocol.
    pub group_type: GroupType,
    /// The kind of its members, such as `consumer` or `connect`. Empty if the group has only stored
    /// offsets.
    pub protocol_type: String,
    /// Its state.
    pub state: GroupState,
    /// The assignor. It may be empty unless the group is stable.
    pub assignor: String,
    /// The epoch of a KIP-848 group.
    pub group_epoch: Option<i32>,
    /// The members.
    pub members: Vec<MemberDescription>,
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberDescription {
    /// The id of the member.
    pub member_id: String,
    /// group.instance.id of a static member.
    pub instance_id: Option<String>,
    /// Its client.id.
    pub client_id: String,
    /// Its address, as the coordinator sees it.
    pub host: String,
    /// The partitions that it owns. Empty if the member is not a consumer.
    pub assignment: Vec<TopicPartition>,
    /// In a KIP-848 group, the partitions that it will own after the rebalance.
    pub target_assignment: Option<Vec<TopicPartition>>,
    /// Its epoch in a KIP-848 group.
    pub member_epoch: Option<i32>,
}

impl Admin {
    /// Returns the groups that each broker coordinates. The result has an entry for each broker, so
    /// a dead broker fails only its own entry.
    ///
    /// Each group is listed once. While its coordinator moves, two brokers report it, and it is
    /// listed under the broker with the lower id.
    ///
    /// ```no_run
    /// # async fn run(admin: milena::Admin) -> milena::Result<()> {
    /// let groups = admin.list_groups().await?.all()?.concat();
    /// for (group, offsets) in admin.list_group_offsets(groups.iter().map(|group| &group.group_id)).await? {
    ///     println!("{group}: {:?}", offsets?);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn list_groups(&self) -> AdminRequest<PerItem<NodeId, Vec<GroupListing>>> {
        AdminRequest::new(self, async move |call: Call| {
            let listed = call.send_items(calls::list_groups(call.brokers().await?)).await?;
            let mut listed = listed.map(|groups| Vec::from_iter(groups.into_iter().map(listing)));

            let mut seen = BTreeSet::new();
            for groups in listed.0.iter_mut().filter_map(|(_, groups)| groups.as_mut().ok()) {
                groups.retain(|group| seen.insert(group.group_id.clone()));
            }
            Ok(listed)
        })
    }

    /// Returns classic and KIP-848 groups with their members. A group that does not exist has the
    /// error GROUP_ID_NOT_FOUND.
    pub fn describe_groups<T: AsRef<str>>(
        &self,
        groups: impl IntoIterator<Item = T>,
    ) -> AdminRequest<PerItem<String, GroupDescription>> {
        let groups = names(groups);
        AdminRequest::new(self, async move |call: Call| describe(&call, groups).await)
    }

    /// Removes static members by their group.instance.id, so that the group does not wait for their
    /// session timeout.
    pub fn remove_members_from_group<T: AsRef<str>>(
        &self,
        group: &str,
        instance_ids: impl IntoIterator<Item = T>,
    ) -> AdminRequest<PerItem<String, ()>> {
        self.request_items(remove_members(
            group.to_owned(),
            names(instance_ids).into_iter().map(|id| (id, MemberIdKind::InstanceId)),
        ))
    }

    /// Removes all members of a group. The keys of the result are instance ids for static members,
    /// and member ids for all others. A running member joins again.
    pub fn remove_all_members_from_group(&self, group: &str) -> AdminRequest<PerItem<String, ()>> {
        let group = group.to_owned();
        AdminRequest::new(self, async move |call: Call| {
            let members = describe(&call, vec![group.clone()]).await?.one()?.members.into_iter();
            let ids: Vec<_> = members
                .map(|member| match member.instance_id {
                    Some(id) => (id, MemberIdKind::InstanceId),
                    None => (member.member_id, MemberIdKind::MemberId),
                })
                .collect();
            call.send_items(remove_members(group, ids)).await
        })
    }

    /// Deletes groups of any type with their offsets. A group with members has the error
    /// NON_EMPTY_GROUP.
    ///
    /// After a lost response the request is repeated, so GROUP_ID_NOT_FOUND can mean that this call
    /// has deleted the group.
    pub fn delete_groups<T: AsRef<str>>(
        &self,
        groups: impl IntoIterator<Item = T>,
    ) -> AdminRequest<PerItem<String, ()>> {
        self.request_items(calls::delete_groups(names(groups)))
    }

    /// Returns all committed offsets of groups. A group that does not exist has none.
    pub fn list_group_offsets<T: AsRef<str>>(
        &self,
        groups: impl IntoIterator<Item = T>,
    ) -> AdminRequest<PerItem<String, BTreeMap<TopicPartition, OffsetAndMetadata>>> {
        self.request_items(calls::list_group_offsets(names(groups)))
    }

    /// Commits offsets, as `i64` or [`OffsetAndMetadata`], for a group without members. Creates the
    /// group if it does not exist.
    ///
    /// More than 1,000 partitions need several requests. After an error, some of them may have been
    /// written.
    pub fn alter_group_offsets<O: Into<OffsetAndMetadata>>(
        &self,
        group: &str,
        offsets: impl IntoIterator<Item = (TopicPartition, O)>,
    ) -> AdminRequest<PerItem<TopicPartition, ()>> {
        let offsets: Vec<_> =
            offsets.into_iter().map(|(partition, offset)| (partition, offset.into())).collect();
        let writes = offsets
            .chunks(WRITTEN_PARTITIONS_MAX)
            .map(|chunk| calls::alter_group_offsets(group, chunk));
        self.write_offsets(
            writes.collect(),
            offsets.into_iter().map(|(partition, _)| partition).collect(),
        )
    }

    /// Deletes committed offsets of a group. A partition of a topic that the group still reads has
    /// the error GROUP_SUBSCRIBED_TO_TOPIC.
    pub fn delete_group_offsets(
        &self,
        group: &str,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) -> AdminRequest<PerItem<TopicPartition, ()>> {
        let partitions: Vec<_> = partitions.into_iter().collect();
        let writes = partitions
            .chunks(WRITTEN_PARTITIONS_MAX)
            .map(|chunk| calls::delete_group_offsets(group, chunk));
        self.write_offsets(writes.collect(), partitions)
    }

    /// Sends all chunks of a change of offsets at the same time, and returns the results in the
    /// order of `partitions`.
    fn write_offsets(
        &self,
        writes: Vec<OffsetWrite>,
        partitions: Vec<TopicPartition>,
    ) -> AdminRequest<PerItem<TopicPartition, ()>> {
        AdminRequest::new(self, async move |call: Call| {
            check_unique(&partitions)?;
            let sent: Vec<_> = writes.into_iter().map(|write| call.send_items(write)).collect();

            let mut results = Vec::new();
            for response in sent {
                for (partition, code) in response.await?.all()?.into_iter().flatten() {
                    let checked = Error::check_partition(&partition, code);
                    results.push((partition, checked));
                }
            }

            Ok(PerItem::in_order(partitions, results))
        })
    }
}

async fn describe(call: &Call, groups: Vec<String>) -> Result<PerItem<String, GroupDescription>> {
    let mut described = call.send_items(calls::describe_groups(groups)).await?;

    // Classic groups and KIP-848 groups are described by different requests. If a group changes its
    // type between the two, as it does when its first KIP-848 member joins, neither finds it. So
    // ask once more for the groups that were not found.
    let is_missed = |result: &Result<_>| {
        result.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND))
    };
    let missed: Vec<_> = described.0.iter_mut().filter(|(_, result)| is_missed(result)).collect();
    if !missed.is_empty() {
        let ids = missed.iter().map(|(id, _)| id.clone()).collect();
        let repeated = call.send_items(calls::describe_groups(ids)).await?;
        for (first, second) in missed.into_iter().zip(repeated) {
            *first = second;
        }
    }

    Ok(described.map(|group| match group {
        AnyDescribedGroup::Classic(group) => classic_group(group),
        AnyDescribedGroup::Consumer(group) => consumer_group(group),
    }))
}

/// Which of its two ids names a member that is to be removed.
#[derive(Clone, Copy)]
enum MemberIdKind {
    /// The group.instance.id of a static member.
    InstanceId,
    MemberId,
}

/// Builds the call that removes members.
fn remove_members(
    group: String,
    ids: impl IntoIterator<Item = (String, MemberIdKind)>,
) -> ItemCall<String, ()> {
    ItemCall::with_inputs(
        ItemRoute::to(Target::group_coordinator(&group), |id| {
            Subject::Other(format!("member `{id}`"))
        }),
        ids,
        move |ids, _| {
            let members = ids.into_iter().map(|(id, kind)| {
                let (member_id, group_instance_id) = match kind {
                    MemberIdKind::InstanceId => (String::new(), Some(id)),
                    MemberIdKind::MemberId => (id, None),
                };
                MemberIdentity {
                    member_id,
                    group_instance_id,
                    reason: Some("removed by an admin client".to_owned()),
                }
            });
            LeaveGroupRequest {
                group_id: group.clone(),
                members: members.collect(),
                ..Default::default()
            }
        },
        |_, response| {
            ItemError::check(response.error_code, None)?;
            let members = response.members.into_iter();
            Ok(members.map(|member| {
                let id = member.group_instance_id.unwrap_or(member.member_id);
                (id, ItemError::check(member.error_code, None))
            }))
        },
    )
}

fn listing(group: ListedGroup) -> GroupListing {
    // Brokers before Kafka 3.8 do not return the type.
    let group_type = if group.group_type.is_empty() {
        GroupType::Classic
    } else {
        GroupType::from_name(group.group_type.to_lowercase())
    };
    GroupListing {
        group_id: group.group_id,
        group_type,
        protocol_type: group.protocol_type,
        state: GroupState::from_name(group.group_state),
    }
}

fn classic_group(group: describe_groups_response::DescribedGroup) -> GroupDescription {
    let has_consumers = group.protocol_type == CONSUMER;
    let members = group.members.into_iter().map(|member| MemberDescription {
        member_id: member.member_id,
        instance_id: member.group_instance_id,
        client_id: member.client_id,
        host: member.client_host,
        // The group's leader wrote these bytes. A mistake there must not hide the members.
        assignment: if has_consumers {
            decode_assignment(&member.member_assignment).unwrap_or_default()
        } else {
            Vec::new()
        },
        target_assignment: None,
        member_epoch: None,
    });

    GroupDescription {
        group_id: group.group_id,
        group_type: GroupType::Classic,
        protocol_type: group.protocol_type,
        state: GroupState::from_name(group.group_state),
        assignor: group.protocol_data,
        group_epoch: None,
        members: members.collect(),
    }
}

fn consumer_group(group: consumer_group_describe_response::DescribedGroup) -> GroupDescription {
    let members = group.members.into_iter().map(|member| MemberDescription {
        member_id: member.member_id,
        instance_id: member.instance_id,
        client_id: member.client_id,
        host: member.client_host,
        assignment: partitions_of(member.assignment),
        target_assignment: Some(partitions_of(member.target_assignment)),
        member_epoch: Some(member.member_epoch),
    });

    GroupDescription {
        group_id: group.group_id,
        group_type: GroupType::Consumer,
        protocol_type: CONSUMER.to_owned(),
        state: GroupState::from_name(group.group_state),
        assignor: group.assignor_name,
        group_epoch: Some(group.group_epoch),
        members: members.collect(),
    }
}

fn partitions_of(assignment: consumer_group_describe_response::Assignment) -> Vec<TopicPartition> {
    assignment
        .topic_partitions
        .into_iter()
        .flat_map(|topic| partitions_in(topic.topic_name, topic.partitions))
        .collect()
}
