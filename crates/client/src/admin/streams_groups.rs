//! The call for streams groups (KIP-1071). The calls of consumer groups list and delete them, and
//! manage their offsets.

use std::collections::BTreeMap;

use milena_core::admin::{ItemCall, ItemError, ItemRoute};
use milena_protocol::messages::StreamsGroupDescribeRequest;
use milena_protocol::messages::streams_group_describe_response::{
    Assignment, DescribedGroup, TaskIds, TopicInfo,
};

use super::client::Admin;
use super::{AdminRequest, GroupState, PerItem, names};

/// A group of Kafka Streams with group.protocol=streams.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamsGroupDescription {
    /// Its state.
    pub state: GroupState,
    /// The epoch of the group.
    pub group_epoch: i32,
    /// The epoch of its topology, if it has one.
    pub topology_epoch: Option<i32>,
    /// The parts of its topology.
    pub subtopologies: Vec<SubtopologyDescription>,
    /// Its members.
    pub members: Vec<StreamsMemberDescription>,
}

/// The topics of one part of a topology.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SubtopologyDescription {
    /// Its id.
    pub id: String,
    /// The application's topics that it reads.
    pub source_topics: Vec<String>,
    /// The internal topics that it reads.
    pub repartition_source_topics: Vec<String>,
    /// The internal topics that it writes.
    pub repartition_sink_topics: Vec<String>,
    /// The changelogs of its stores.
    pub state_changelog_topics: Vec<String>,
}

/// A member of a streams group.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamsMemberDescription {
    /// Its id.
    pub member_id: String,
    /// Its epoch.
    pub member_epoch: i32,
    /// group.instance.id of a static member.
    pub instance_id: Option<String>,
    /// Its client.id.
    pub client_id: String,
    /// Its address, as the coordinator sees it.
    pub host: String,
    /// The id that all members of one process share.
    pub process_id: String,
    /// Its tasks.
    pub assignment: StreamsAssignment,
    /// Its tasks after the rebalance.
    pub target_assignment: StreamsAssignment,
}

/// The tasks of a member: partitions by the id of their subtopology.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamsAssignment {
    /// The tasks that it processes.
    pub active: BTreeMap<String, Vec<i32>>,
    /// The tasks whose state it replicates.
    pub standby: BTreeMap<String, Vec<i32>>,
    /// The tasks that it takes over when it has their state.
    pub warmup: BTreeMap<String, Vec<i32>>,
}

impl Admin {
    /// Returns streams groups with their topologies and members. For their offsets, see
    /// [`Admin::list_group_offsets`].
    pub fn describe_streams_groups<T: AsRef<str>>(
        &self,
        groups: impl IntoIterator<Item = T>,
    ) -> AdminRequest<PerItem<String, StreamsGroupDescription>> {
        self.request_items(ItemCall::new(
            ItemRoute::group_coordinators(),
            names(groups),
            |group_ids, _| StreamsGroupDescribeRequest { group_ids, ..Default::default() },
            |_, response| {
                Ok(response
                    .groups
                    .into_iter()
                    .map(|group| (group.group_id.clone(), streams_group(group))))
            },
        ))
    }
}

fn streams_group(group: DescribedGroup) -> Result<StreamsGroupDescription, ItemError> {
    ItemError::check(group.error_code, group.error_message)?;

    let (topology_epoch, parts) = match group.topology {
        Some(topology) => (Some(topology.epoch), topology.subtopologies.unwrap_or_default()),
        None => (None, Vec::new()),
    };
    let names = |topics: Vec<TopicInfo>| topics.into_iter().map(|topic| topic.name).collect();
    let subtopologies = parts.into_iter().map(|part| SubtopologyDescription {
        id: part.subtopology_id,
        source_topics: part.source_topics,
        repartition_source_topics: names(part.repartition_source_topics),
        repartition_sink_topics: part.repartition_sink_topics,
        state_changelog_topics: names(part.state_changelog_topics),
    });

    let members = group.members.into_iter().map(|member| StreamsMemberDescription {
        member_id: member.member_id,
        member_epoch: member.member_epoch,
        instance_id: member.instance_id,
        client_id: member.client_id,
        host: member.client_host,
        process_id: member.process_id,
        assignment: tasks(member.assignment),
        target_assignment: tasks(member.target_assignment),
    });

    Ok(StreamsGroupDescription {
        state: GroupState::from_name(group.group_state),
        group_epoch: group.group_epoch,
        topology_epoch,
        subtopologies: subtopologies.collect(),
        members: members.collect(),
    })
}

fn tasks(assignment: Assignment) -> StreamsAssignment {
    let by_id = |tasks: Vec<TaskIds>| {
        tasks.into_iter().map(|ids| (ids.subtopology_id, ids.partitions)).collect()
    };
    StreamsAssignment {
        active: by_id(assignment.active_tasks),
        standby: by_id(assignment.standby_tasks),
        warmup: by_id(assignment.warmup_tasks),
    }
}
