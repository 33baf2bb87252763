//! Collects the members, offsets and lag of groups. The number of requests depends only on the number of brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use milena::admin::{GroupDescription, GroupListing, GroupProgress, OffsetSpec};
use milena::{Admin, ErrorCode, TopicPartition};

use crate::offsets::{Offsets, partitions_of};

/// How long to wait for a leader that has just died. Longer than broker.session.timeout.ms, after which another replica leads.
const END_OFFSET_TIMEOUT: Duration = Duration::from_secs(15);

/// The groups at one time.
#[derive(Default)]
pub(super) struct GroupsSnapshot {
    pub(super) groups: Vec<GroupLag>,
    /// Groups that cannot be described, such as streams groups.
    pub(super) only_listed: Vec<GroupListing>,
    /// The errors of single brokers, groups and partitions.
    pub(super) errors: Vec<String>,
}

pub(super) struct GroupLag {
    pub(super) description: GroupDescription,
    /// The partitions with an owner or a committed offset, and the other partitions of their topics that have got records.
    pub(super) partitions: BTreeMap<TopicPartition, PartitionLag>,
}

#[derive(Default)]
pub(super) struct PartitionLag {
    pub(super) committed: Option<i64>,
    pub(super) end: Option<i64>,
    share_lag: Option<i64>,
    /// The indexes in the group's members. Only a share group has several.
    owners: Vec<usize>,
}

impl GroupsSnapshot {
    /// Collects these groups, or all if `names` is empty.
    pub(super) async fn collect(admin: &Admin, names: &BTreeSet<&str>) -> milena::Result<Self> {
        let mut snapshot = Self::default();
        let mut listed = BTreeMap::new();
        if names.is_empty() {
            let groups =
                admin.list_groups().await?.into_iter().filter_map(|(_, groups)| snapshot.keep_error(groups));
            listed.extend(groups.flatten().map(|group| (group.group_id.clone(), group)));
        }
        let ids = names.iter().copied().chain(listed.keys().map(String::as_str));
        let described = admin.describe_group_progress(ids).await?;
        for (id, progress) in described {
            let GroupProgress { description, offsets, .. } = match progress {
                Ok(progress) => progress,
                Err(error) => {
                    if error.code() != Some(ErrorCode::GROUP_ID_NOT_FOUND) {
                        snapshot.errors.push(error.to_string());
                    } else if !names.is_empty() {
                        snapshot.errors.push(format!(
                            "there is no consumer or share group {id}; list the groups with `milena groups list`"
                        ));
                    }
                    snapshot.only_listed.extend(listed.remove(&id));
                    continue;
                }
            };
            let mut partitions: BTreeMap<_, PartitionLag> = BTreeMap::new();
            for (partition, committed) in snapshot.keep_error(offsets).unwrap_or_default() {
                let lag = partitions.entry(partition).or_default();
                (lag.committed, lag.share_lag) = (Some(committed.offset), committed.share_lag);
            }
            for (index, member) in description.members.iter().enumerate() {
                for partition in &member.assignment {
                    partitions.entry(partition.clone()).or_default().owners.push(index);
                }
            }
            snapshot.groups.push(GroupLag { description, partitions });
        }
        let ends = snapshot.end_offsets(admin).await?;
        snapshot.groups.iter_mut().for_each(|group| group.add_unread_partitions(&ends));
        for (partition, lag) in snapshot.groups.iter_mut().flat_map(|group| &mut group.partitions) {
            lag.end = ends.get(partition).copied();
        }
        Ok(snapshot)
    }

    /// Leaves out partitions without a leader, which would delay all others until the timeout.
    async fn end_offsets(&mut self, admin: &Admin) -> milena::Result<Offsets> {
        let wanted: BTreeSet<_> =
            self.groups.iter().flat_map(|group| group.partitions.keys().cloned()).collect();
        let topics: BTreeSet<_> = wanted.iter().map(|partition| &partition.topic).collect();
        let mut available = Vec::new();
        for (_, topic) in admin.describe_topics(topics).await? {
            let Some(topic) = self.keep_error(topic) else { continue };
            for (partition, info) in partitions_of(&topic)
                .zip(&topic.partitions)
                .filter(|(partition, info)| info.leader.is_some() || wanted.contains(partition))
            {
                match info.leader {
                    Some(_) => available.push((partition, OffsetSpec::Latest)),
                    None => self.errors.push(format!("{partition} has no leader, so its lag is unknown")),
                }
            }
        }
        let ends = admin.list_offsets(available).timeout(END_OFFSET_TIMEOUT).await?;
        Ok(ends
            .into_iter()
            .filter_map(|(partition, end)| Some((partition, self.keep_error(end)??)))
            .collect())
    }

    fn keep_error<T>(&mut self, result: milena::Result<T>) -> Option<T> {
        result.map_err(|error| self.errors.push(error.to_string())).ok()
    }
}

impl GroupLag {
    /// The sum over the partitions whose lag is known.
    pub(super) fn total(&self) -> Option<i64> {
        self.partitions.values().filter_map(PartitionLag::lag).reduce(i64::saturating_add)
    }

    /// Whether the total leaves out partitions that may have records.
    pub(super) fn is_total_partial(&self) -> bool {
        self.partitions.values().any(|partition| partition.lag().is_none() && partition.end != Some(0))
    }

    fn add_unread_partitions(&mut self, ends: &Offsets) {
        let topics: BTreeSet<_> =
            self.partitions.keys().map(|partition| Arc::clone(&partition.topic)).collect();
        for topic in topics {
            let all = TopicPartition::new(Arc::clone(&topic), 0)..=TopicPartition::new(topic, i32::MAX);
            for (partition, _) in ends.range(all).filter(|(_, end)| **end > 0) {
                self.partitions.entry(partition.clone()).or_default();
            }
        }
    }

    pub(super) fn owners(&self, partition: &PartitionLag) -> Vec<&str> {
        partition.owners.iter().map(|index| &*self.description.members[*index].member_id).collect()
    }
}

impl PartitionLag {
    pub(super) fn lag(&self) -> Option<i64> {
        self.share_lag.or_else(|| Some((self.end? - self.committed?).max(0)))
    }
}
