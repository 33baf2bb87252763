//! The calls for groups and offsets. They are in the core because they choose between APIs and
//! versions, or share them with consumers.

use std::collections::BTreeMap;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    ConsumerGroupDescribeRequest, DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest,
    ListedGroup, OffsetCommitRequest, OffsetDeleteRequest, OffsetDeleteRequestPartition,
    OffsetDeleteRequestTopic, consumer_group_describe_response, describe_groups_response,
};

use super::item_call::ItemCall;
use super::items::{ItemError, ItemRoute, only_item};
use crate::cluster::{NodeId, TopicPartition};
use crate::requests::{
    FetchOffsets, FetchedOffsets, OffsetAndMetadata, OffsetAndTimestamp, TopicIds, by_topic,
    commit_request, commit_results, committed_offsets, list_offsets_request, listed_offsets,
    of_topic, offsets_of_group,
};

/// The maximum number of partitions in one request. The coordinator writes the partitions of a
/// request as one record batch, which must fit into message.max.bytes.
pub const WRITTEN_PARTITIONS_MAX: usize = 1_000;

/// A call that changes offsets of one group. Its only item is the group, with the error code of
/// each partition.
pub type OffsetWrite = ItemCall<String, Vec<(TopicPartition, ErrorCode)>>;

/// A coordinator's description of a group of either protocol.
#[derive(Debug)]
pub enum AnyDescribedGroup {
    /// From DescribeGroups.
    Classic(describe_groups_response::DescribedGroup),
    /// From ConsumerGroupDescribe (KIP-848).
    Consumer(consumer_group_describe_response::DescribedGroup),
}

/// Lists the groups of brokers.
pub fn list_groups(brokers: Vec<NodeId>) -> ItemCall<NodeId, Vec<ListedGroup>> {
    ItemCall::new(
        ItemRoute::brokers(),
        brokers,
        |_, _| ListGroupsRequest::default(),
        |broker, response| {
            ItemError::check(response.error_code, None)?;
            Ok(only_item(broker, Ok(response.groups)))
        },
    )
}

/// Describes groups with ConsumerGroupDescribe, and those that it does not know with
/// DescribeGroups.
pub fn describe_groups(groups: Vec<String>) -> ItemCall<String, AnyDescribedGroup> {
    ItemCall::new(
        ItemRoute::group_coordinators(),
        groups,
        |group_ids, _| ConsumerGroupDescribeRequest { group_ids, ..Default::default() },
        |_, response| {
            let results = response.groups.into_iter().map(|mut group| {
                let checked = ItemError::check(group.error_code, group.error_message.take());
                (group.group_id.clone(), checked.map(|()| AnyDescribedGroup::Consumer(group)))
            });
            Ok(results)
        },
    )
    .fallback(
        &[ErrorCode::GROUP_ID_NOT_FOUND, ErrorCode::UNSUPPORTED_VERSION],
        |groups, _| DescribeGroupsRequest { groups, ..Default::default() },
        |_, response| {
            let results = response.groups.into_iter().map(|mut group| {
                // Before version 6, a group that does not exist has this state and no error
                // (KIP-1043).
                if group.error_code.is_ok() && group.group_state == "Dead" {
                    group.error_code = ErrorCode::GROUP_ID_NOT_FOUND;
                }
                let checked = ItemError::check(group.error_code, group.error_message.take());
                (group.group_id.clone(), checked.map(|()| AnyDescribedGroup::Classic(group)))
            });
            Ok(results)
        },
    )
}

/// Deletes groups.
pub fn delete_groups(groups: Vec<String>) -> ItemCall<String, ()> {
    ItemCall::new(
        ItemRoute::group_coordinators(),
        groups,
        |groups_names, _| DeleteGroupsRequest { groups_names },
        |_, response| {
            let groups = response.results.into_iter();
            Ok(groups.map(|group| {
                (group.group_id, ItemError::check(group.error_code, group.error_message))
            }))
        },
    )
}

/// Looks up offsets in the logs of partitions. Each partition has a timestamp, as in the request.
pub fn list_offsets(
    timestamps: Vec<(TopicPartition, i64)>,
) -> ItemCall<TopicPartition, Option<OffsetAndTimestamp>> {
    ItemCall::with_inputs(
        ItemRoute::leaders(),
        timestamps,
        |timestamps, options| {
            let partitions =
                timestamps.iter().map(|(partition, timestamp)| (partition, None, *timestamp));
            list_offsets_request(partitions, options.is_read_committed, options.timeout_ms)
        },
        |_, response| {
            Ok(listed_offsets(response).map(|(at, found)| (at, found.map_err(ItemError::from))))
        },
    )
}

/// Fetches all committed offsets of groups.
pub fn list_group_offsets(
    groups: Vec<String>,
) -> ItemCall<String, BTreeMap<TopicPartition, OffsetAndMetadata>> {
    // A partition with an error, or without a committed offset, is left out.
    let only_committed = |fetched: Result<FetchedOffsets, ErrorCode>| {
        let committed = fetched?.into_iter().filter_map(|(partition, offset)| match offset {
            Ok(Some(offset)) => Some((partition, offset)),
            Ok(None) | Err(_) => None,
        });
        Ok(committed.collect())
    };

    ItemCall::new(
        ItemRoute::group_coordinators(),
        groups,
        |groups, _| FetchOffsets::of_groups(groups),
        move |_, response| {
            let results = response.groups.into_iter().map(move |group| {
                let group_id = group.group_id.clone();
                (group_id, only_committed(offsets_of_group(group, &TopicIds::default())))
            });
            Ok(results)
        },
    )
    .fallback(
        &[],
        // Before version 8, OffsetFetch takes only one group. So `group` has one element, and
        // `concat` returns it.
        |group, _| FetchOffsets::of_one_group(group.concat()),
        move |group, response| {
            Ok(only_item(group, only_committed(committed_offsets(response, &TopicIds::default()))))
        },
    )
    .one_item_per_request()
}

/// Commits at most [`WRITTEN_PARTITIONS_MAX`] offsets for a group, without being its member.
pub fn alter_group_offsets(
    group: &str,
    offsets: &[(TopicPartition, OffsetAndMetadata)],
) -> OffsetWrite {
    let offsets: BTreeMap<_, _> = offsets.iter().cloned().collect();

    ItemCall::new(
        ItemRoute::group_coordinators(),
        [group.to_owned()],
        move |group, _| {
            // The call has only one item, so `concat` returns the group's id.
            let request = OffsetCommitRequest { group_id: group.concat(), ..Default::default() };
            commit_request(request, offsets.iter(), &TopicIds::default())
        },
        |group, response| {
            let topic_ids = TopicIds::default();

            // The response has no field for an error of the whole group. It repeats such an error
            // for each partition.
            let codes = commit_results(response, &topic_ids).map(|(partition, code)| match code {
                ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::REBALANCE_IN_PROGRESS => {
                    let message = "the group has members: stop them before you change its offsets";
                    Err(ItemError::Refused { code, message: Some(message.to_owned()) })
                }
                ErrorCode::GROUP_AUTHORIZATION_FAILED => Err(code.into()),
                _ if code.is_retriable() && code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
                    Err(code.into())
                }
                _ => Ok((partition, code)),
            });
            Ok(only_item(group, codes.collect()))
        },
    )
}

/// Deletes at most [`WRITTEN_PARTITIONS_MAX`] committed offsets of a group.
pub fn delete_group_offsets(group: &str, partitions: &[TopicPartition]) -> OffsetWrite {
    let mut partitions = partitions.to_vec();
    partitions.sort();

    ItemCall::new(
        ItemRoute::group_coordinators(),
        [group.to_owned()],
        move |group, _| {
            let entries = partitions
                .iter()
                .map(|at| (at, OffsetDeleteRequestPartition { partition_index: at.partition }));
            let topics = by_topic(entries)
                .map(|(name, partitions)| OffsetDeleteRequestTopic { name, partitions });
            OffsetDeleteRequest { group_id: group.concat(), topics: topics.collect() }
        },
        |group, response| {
            ItemError::check(response.error_code, None)?;

            let codes = response.topics.into_iter().flat_map(|topic| {
                of_topic(topic.name, topic.partitions, |entry| {
                    (entry.partition_index, entry.error_code)
                })
            });
            Ok(only_item(group, Ok(codes.collect())))
        },
    )
}
