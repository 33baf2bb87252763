//! [`GroupsSnapshot`]: the groups of the last poll.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use milena::TopicPartition;
use milena::admin::{GroupDescription, LagSummary, PartitionLag};
use serde::Deserialize;
use serde_json::{Value, json};

use super::commit_progress::CommitProgress;
use super::topic_stats::History;
use crate::http::Paging;

pub(crate) const CHANNEL: &str = "groups";
pub(crate) const MAX_GROUPS: usize = 500;
const MAX_ROWS: usize = 50;

#[derive(Default, Clone)]
pub(crate) struct GroupsSnapshot {
    pub(crate) groups: BTreeMap<String, WatchedGroup>,
    /// The groups beyond [`MAX_GROUPS`].
    pub(crate) omitted: Arc<[String]>,
    /// The number of streams groups (KIP-1071). Their lag is not read.
    pub(crate) streams_groups: usize,
    /// The brokers that are in the metadata, but have not answered ListGroups.
    pub(crate) silent_brokers: Vec<i32>,
    /// Why some groups are missing or old.
    pub(crate) error: Option<String>,
    /// For each topic, the lag of its slowest group.
    pub(crate) largest_lags: BTreeMap<Arc<str>, i64>,
}

#[derive(Clone)]
pub(crate) struct WatchedGroup {
    pub(crate) description: GroupDescription,
    /// Sorted for display: first the partitions whose committed offset is beyond the log end, then
    /// the others by lag, and last those of topics that the group no longer reads.
    pub(crate) partitions: Vec<(TopicPartition, PartitionLag)>,
    pub(crate) updated_at: i64,
    /// If the last poll has failed for the group or for an end offset: the time of the last
    /// complete one.
    pub(crate) old_since: Option<i64>,
    /// The partitions whose end offset is from an earlier poll.
    pub(crate) old_ends: BTreeSet<TopicPartition>,
    pub(crate) history: History,
    pub(crate) progress: CommitProgress,
    pub(crate) first_unread: Option<FirstUnread>,
}

/// The first unread record of the partition with the largest lag.
#[derive(Clone)]
pub(crate) struct FirstUnread {
    pub(crate) position: (TopicPartition, i64),
    /// `None` if the record cannot be read.
    pub(crate) timestamp: Option<i64>,
    pub(crate) read_at: i64,
}

impl WatchedGroup {
    fn partitions_of(&self, topic: Option<&str>) -> impl Iterator<Item = &PartitionLag> {
        let of_topic = self
            .partitions
            .iter()
            .filter(move |(id, _)| topic.is_none_or(|topic| *id.topic == *topic));
        of_topic.map(|(_, partition)| partition)
    }

    fn summary(&self, topic: Option<&str>) -> LagSummary {
        self.partitions_of(topic).collect()
    }

    /// Returns the sum of the known lags, on one topic or on all.
    pub(crate) fn lag(&self, topic: Option<&str>) -> Option<i64> {
        self.summary(topic).total
    }

    /// Returns the partition with the largest lag.
    pub(crate) fn slowest(&self) -> Option<&(TopicPartition, PartitionLag)> {
        self.partitions
            .iter()
            .find(|(_, partition)| !partition.is_topic_unassigned && partition.lag().is_some())
    }

    /// Whether `first_unread` is still the first unread record.
    pub(crate) fn knows_first_unread(&self) -> bool {
        let Some(unread) = &self.first_unread else { return false };
        let Some((id, slowest)) = self.slowest() else { return false };

        let (unread_id, unread_offset) = &unread.position;
        unread_id == id && Some(*unread_offset) == slowest.next_offset()
    }

    /// Returns since when the group has been stuck in any partition, of one topic or of all.
    fn stuck_since(&self, topic: Option<&str>) -> Option<i64> {
        let ids = self.partitions.iter().map(|(id, _)| id);
        let of_topic = ids.filter(|id| topic.is_none_or(|topic| *id.topic == *topic));
        of_topic.filter_map(|id| self.progress.stuck_since(id, self.updated_at)).min()
    }

    /// Returns the lag as a time: the age of the first unread record. If the group has moved past
    /// that record, this is the age that it had when we read it.
    fn behind_ms(&self) -> Option<i64> {
        if self.lag(None)? == 0 {
            return Some(0);
        }

        let unread = self.first_unread.as_ref()?;
        let at = if self.knows_first_unread() { self.updated_at } else { unread.read_at };
        Some((at - unread.timestamp?).max(0))
    }

    pub(crate) fn topics(&self) -> BTreeSet<&str> {
        self.partitions.iter().map(|(id, _)| &*id.topic).collect()
    }

    pub(crate) fn row(&self, topic: Option<&str>) -> Value {
        let summary = self.summary(topic);
        let is_topic_unassigned = topic.is_some()
            && self.partitions_of(topic).all(|partition| partition.is_topic_unassigned);

        json!({
            "name": self.description.group_id,
            "type": self.description.group_type.as_str(),
            "state": self.description.state.as_str(),
            "members": self.description.members.len(),
            "lag": summary.total,
            "unknown": summary.unknown_partitions,
            "beyond_end": summary.partitions_beyond_end,
            "deleted_unread": summary.deleted_unread,
            "topic_unassigned": is_topic_unassigned,
            "old_since": self.old_since,
            "behind_ms": self.behind_ms(),
            "lags": self.history.spark(),
            "growing_since": self.history.growing_since(),
            "stuck_since": self.stuck_since(topic),
            "updated_at": self.updated_at,
        })
    }

    pub(crate) fn detail(&self, paging: &Paging) -> Value {
        let members = &self.description.members;
        let partitions = paging.select(&self.partitions, MAX_ROWS).iter().map(|(id, partition)| {
            let owner = partition.owners.first().map(|index| &members[*index]);
            json!({
                "topic": id.topic,
                "partition": id.partition,
                "committed": partition.committed,
                "end": partition.end,
                "lag": partition.lag(),
                "beyond_end": partition.is_beyond_end(),
                "deleted_unread": partition.deleted_unread(),
                "topic_unassigned": partition.is_topic_unassigned,
                "stuck_since": self.progress.stuck_since(id, self.updated_at),
                "old": self.old_ends.contains(id),
                "members": partition.owners.len(),
                "client_id": owner.map(|member| &member.client_id),
                "host": owner.map(|member| &member.host),
            })
        });
        let members = members.iter().map(|member| {
            json!({
                "id": member.member_id,
                "client_id": member.client_id,
                "host": member.host,
                "partitions": member.assignment.len(),
            })
        });

        let mut json = self.row(None);
        json["topics"] = json!(self.topics());
        json["history"] = json!(self.history);
        json["partitions"] = paging.to_json(self.partitions.len(), partitions);
        json["member_list"] = members.collect();
        json
    }
}

#[derive(Deserialize, Default)]
#[serde(default)]
pub(crate) struct GroupParams {
    /// A part of the name of a group, or of one of its topics.
    filter: String,
    topic: Option<String>,
}

impl GroupsSnapshot {
    /// Returns the groups in display order: an exact match of the filter, those with offsets beyond
    /// the log end, stuck ones, those whose lag is growing, and then the rest by lag.
    pub(crate) fn to_json(&self, params: &GroupParams, paging: &Paging) -> Value {
        let filter = params.filter.to_lowercase();
        let topic = params.topic.as_deref();
        let is_named = |name: &str| name.to_lowercase().contains(&filter);
        let mut groups: Vec<_> = self.groups.values().collect();
        groups.retain(|group| {
            is_named(&group.description.group_id) || group.topics().into_iter().any(is_named)
        });
        groups.retain(|group| topic.is_none_or(|topic| group.topics().contains(topic)));

        groups.sort_by_cached_key(|group| {
            (
                group.description.group_id != params.filter,
                group.summary(topic).partitions_beyond_end == 0,
                group.stuck_since(topic).is_none(),
                group.history.growing_since().is_none(),
                Reverse(group.lag(topic)),
            )
        });

        let mut list = paging.to_json(
            groups.len(),
            paging.select(&groups, MAX_ROWS).iter().map(|group| group.row(topic)),
        );
        list["omitted"] = self.omitted.len().into();
        list["omitted_matches"] = self
            .omitted
            .iter()
            .filter(|name| !filter.is_empty() && is_named(name))
            .take(MAX_ROWS)
            .cloned()
            .collect();
        list["streams_groups"] = self.streams_groups.into();
        list["incomplete"] = json!(self.error);
        list
    }
}
