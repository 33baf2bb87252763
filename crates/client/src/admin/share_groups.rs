//! The calls for share groups (KIP-932). `list_groups` and `delete_groups` cover them too.

use std::collections::BTreeMap;

use milena_core::admin::{ItemCall, ItemError, ItemRoute, Subject, Target};
use milena_core::cluster::TopicPartition;
use milena_core::requests::{by_topic, of_topic, partitions_in};
use milena_protocol::messages::share_group_describe_response::DescribedGroup;
use milena_protocol::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition as AlteredPartition,
    AlterShareGroupOffsetsRequestTopic as AlteredTopic, DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsRequestTopic, DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsResponseGroup,
    ShareGroupDescribeRequest,
};

use super::client::Admin;
use super::{
    AdminRequest, GroupDescription, GroupState, GroupType, MemberDescription, PerItem, known, names,
};

/// The progress of a share group in a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SharePartitionOffset {
    /// The first record that the group has not finished.
    pub start_offset: i64,
    /// The leader epoch of the partition.
    pub leader_epoch: Option<i32>,
    /// The number of records that the group has not finished. Needs Kafka 4.2.
    pub lag: Option<i64>,
}

impl Admin {
    /// Returns share groups with their members.
    pub fn describe_share_groups<T: AsRef<str>>(
        &self,
        groups: impl IntoIterator<Item = T>,
    ) -> AdminRequest<PerItem<String, GroupDescription>> {
        self.request_items(ItemCall::new(
            ItemRoute::group_coordinators(),
            names(groups),
            |group_ids, _| ShareGroupDescribeRequest { group_ids, ..Default::default() },
            |_, response| {
                Ok(response
                    .groups
                    .into_iter()
                    .map(|group| (group.group_id.clone(), share_group(group))))
            },
        ))
    }

    /// Returns the start offsets of share groups.
    pub fn list_share_group_offsets<T: AsRef<str>>(
        &self,
        groups: impl IntoIterator<Item = T>,
    ) -> AdminRequest<PerItem<String, BTreeMap<TopicPartition, SharePartitionOffset>>> {
        self.request_items(ItemCall::new(
            ItemRoute::group_coordinators(),
            names(groups),
            |ids, _| {
                let groups = ids.into_iter().map(|group_id| {
                    DescribeShareGroupOffsetsRequestGroup { group_id, topics: None }
                });
                DescribeShareGroupOffsetsRequest { groups: groups.collect() }
            },
            |_, response| {
                Ok(response
                    .groups
                    .into_iter()
                    .map(|group| (group.group_id.clone(), offsets(group))))
            },
        ))
    }

    /// Sets start offsets of a share group without members.
    pub fn alter_share_group_offsets(
        &self,
        group: &str,
        offsets: impl IntoIterator<Item = (TopicPartition, i64)>,
    ) -> AdminRequest<PerItem<TopicPartition, ()>> {
        let group_id = group.to_owned();
        self.request_items(ItemCall::with_inputs(
            ItemRoute::to(Target::group_coordinator(group), Subject::Partition),
            offsets,
            move |offsets, _| {
                let entries = offsets.iter().map(|(at, offset)| {
                    (at, AlteredPartition { partition_index: at.partition, start_offset: *offset })
                });
                let topics = by_topic(entries)
                    .map(|(topic_name, partitions)| AlteredTopic { topic_name, partitions })
                    .collect();
                AlterShareGroupOffsetsRequest { group_id: group_id.clone(), topics }
            },
            |_, response| {
                ItemError::check(response.error_code, response.error_message)?;
                let results = response.responses.into_iter().flat_map(|topic| {
                    of_topic(topic.topic_name, topic.partitions, |one| {
                        (one.partition_index, ItemError::check(one.error_code, one.error_message))
                    })
                });
                Ok(results)
            },
        ))
    }

    /// Deletes the offsets that a share group without members has in these topics.
    pub fn delete_share_group_offsets<T: AsRef<str>>(
        &self,
        group: &str,
        topics: impl IntoIterator<Item = T>,
    ) -> AdminRequest<PerItem<String, ()>> {
        let group_id = group.to_owned();
        self.request_items(ItemCall::new(
            ItemRoute::to(Target::group_coordinator(group), Subject::Topic),
            names(topics),
            move |topics, _| {
                let topics = topics
                    .into_iter()
                    .map(|topic_name| DeleteShareGroupOffsetsRequestTopic { topic_name });
                DeleteShareGroupOffsetsRequest {
                    group_id: group_id.clone(),
                    topics: topics.collect(),
                }
            },
            |_, response| {
                ItemError::check(response.error_code, response.error_message)?;
                let topics = response.responses.into_iter();
                Ok(topics.map(|topic| {
                    (topic.topic_name, ItemError::check(topic.error_code, topic.error_message))
                }))
            },
        ))
    }
}

fn share_group(group: DescribedGroup) -> Result<GroupDescription, ItemError> {
    ItemError::check(group.error_code, group.error_message)?;

    let members = group.members.into_iter().map(|member| {
        let topics = member.assignment.topic_partitions.into_iter();
        MemberDescription {
            member_id: member.member_id,
            instance_id: None,
            client_id: member.client_id,
            host: member.client_host,
            assignment: topics
                .flat_map(|topic| partitions_in(topic.topic_name, topic.partitions))
                .collect(),
            target_assignment: None,
            member_epoch: Some(member.member_epoch),
        }
    });

    Ok(GroupDescription {
        group_id: group.group_id,
        group_type: GroupType::Share,
        protocol_type: "share".to_owned(),
        state: GroupState::from_name(group.group_state),
        assignor: group.assignor_name,
        group_epoch: Some(group.group_epoch),
        members: members.collect(),
    })
}

fn offsets(
    group: DescribeShareGroupOffsetsResponseGroup,
) -> Result<BTreeMap<TopicPartition, SharePartitionOffset>, ItemError> {
    ItemError::check(group.error_code, group.error_message)?;

    let mut offsets = BTreeMap::new();
    for topic in group.topics {
        let partitions =
            of_topic(topic.topic_name, topic.partitions, |one| (one.partition_index, one));
        for (at, one) in partitions {
            ItemError::check(one.error_code, one.error_message)?;
            if let Some(start_offset) = known(one.start_offset) {
                let leader_epoch = known(one.leader_epoch);
                let lag = known(one.lag);
                offsets.insert(at, SharePartitionOffset { start_offset, leader_epoch, lag });
            }
        }
    }

    Ok(offsets)
}
