//! [`GroupLag`]: how far groups are behind the ends of their partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use milena_core::cluster::TopicPartition;

use super::client::Admin;
use super::{AdminRequest, Call, GroupDescription, GroupProgress, OffsetSpec, PerItem, names};
use crate::error::{Error, ErrorKind, Fault, Result};

/// How long to wait for a leader that has just died. Longer than broker.session.timeout.ms, after which another replica leads.
const END_OFFSET_TIMEOUT: Duration = Duration::from_secs(15);

/// The result of [`Admin::describe_group_lag`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LagReport {
    /// The groups, in the order of the call.
    pub groups: PerItem<String, GroupLag>,
    /// Why end offsets are missing: an error for each such topic or partition.
    pub end_errors: Vec<Error>,
}

/// A consumer group or a share group with its lag.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GroupLag {
    /// The type, the state and the members.
    pub description: GroupDescription,
    /// The partitions with an owner or a committed offset, and the other partitions of their topics that have got records.
    pub partitions: BTreeMap<TopicPartition, PartitionLag>,
    /// Why the group's offsets could not be read. No partition has a committed offset then.
    pub offsets_error: Option<Error>,
}

/// The place of a group in a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionLag {
    /// The committed offset, or the start offset of a share group.
    pub committed: Option<i64>,
    /// The high watermark. `None` if no leader has returned it.
    pub end: Option<i64>,
    /// The unfinished records of a share group, according to the broker.
    pub share_lag: Option<i64>,
    /// The members that have the partition, as indexes of [`GroupDescription::members`]. Only a share group has several.
    pub owners: Vec<usize>,
}

impl PartitionLag {
    /// Returns the number of offsets that the group has not finished. `None` without a committed offset or an end.
    pub fn lag(&self) -> Option<i64> {
        self.share_lag.or_else(|| Some(self.end?.saturating_sub(self.committed?).max(0)))
    }
}

impl GroupLag {
    /// Returns the sum over the partitions whose lag is known. `None` if there are none.
    pub fn total(&self) -> Option<i64> {
        self.partitions.values().filter_map(PartitionLag::lag).reduce(i64::saturating_add)
    }

    /// Whether [`total`](Self::total) leaves out partitions that may have records.
    pub fn is_total_partial(&self) -> bool {
        self.partitions.values().any(|partition| partition.lag().is_none() && partition.end != Some(0))
    }

    fn without_ends(GroupProgress { description, offsets }: GroupProgress) -> Self {
        let mut partitions: BTreeMap<_, PartitionLag> = BTreeMap::new();
        for (partition, committed) in offsets.iter().flatten() {
            let lag = partitions.entry(partition.clone()).or_default();
            (lag.committed, lag.share_lag) = (Some(committed.offset), committed.share_lag);
        }
        for (index, member) in description.members.iter().enumerate() {
            for partition in &member.assignment {
                partitions.entry(partition.clone()).or_default().owners.push(index);
            }
        }
        Self { description, partitions, offsets_error: offsets.err() }
    }

    fn with_ends(mut self, ends: &BTreeMap<TopicPartition, i64>) -> Self {
        let topics: BTreeSet<_> =
            self.partitions.keys().map(|partition| Arc::clone(&partition.topic)).collect();
        for topic in topics {
            let all = TopicPartition::new(Arc::clone(&topic), 0)..=TopicPartition::new(topic, i32::MAX);
            for (partition, end) in ends.range(all) {
                // A group that has stopped early has neither a commit nor an assignment in some partitions. Their records are unread, too.
                if *end > 0 || self.partitions.contains_key(partition) {
                    self.partitions.entry(partition.clone()).or_default().end = Some(*end);
                }
            }
        }
        self
    }
}

impl Admin {
    /// Returns the members, offsets and lag of consumer groups and share groups. Others have the error GROUP_ID_NOT_FOUND.
    ///
    /// The groups share several rounds of requests. The timeout applies to each round, but end offsets get at most 15 s, so that a dead
    /// leader does not hide the lag of the other partitions for long.
    ///
    /// ```no_run
    /// # async fn run(admin: milena::Admin) -> milena::Result<()> {
    /// let billing = admin.describe_group_lag(["billing"]).await?.groups.one()?;
    /// println!("{:?} records behind", billing.total());
    /// # Ok(())
    /// # }
    /// ```
    pub fn describe_group_lag<T: AsRef<str>>(
        &self,
        groups: impl IntoIterator<Item = T>,
    ) -> AdminRequest<LagReport> {
        self.lag_request(names(groups))
    }

    fn lag_request(&self, groups: Vec<String>) -> AdminRequest<LagReport> {
        AdminRequest::new(self, async move |call: Call| {
            let described = call.admin.describe_group_progress(groups).timeout(call.timeout()).await?;
            let groups = described.map(GroupLag::without_ends);
            let wanted = groups.iter().flat_map(|(_, group)| group).flat_map(|group| group.partitions.keys());
            let wanted: BTreeSet<_> = wanted.cloned().collect();
            let mut end_errors = Vec::new();
            // Members and commits are worth showing also without the ends.
            let ends = end_offsets(&call, &wanted, &mut end_errors).await;
            let ends = ends.map_err(|error| end_errors.push(error)).unwrap_or_default();
            Ok(LagReport { groups: groups.map(|group| group.with_ends(&ends)), end_errors })
        })
    }
}

/// Returns the ends of all partitions of the topics in `wanted`. Leaves out those without a leader, which would delay all others until the
/// timeout.
async fn end_offsets(
    call: &Call,
    wanted: &BTreeSet<TopicPartition>,
    errors: &mut Vec<Error>,
) -> Result<BTreeMap<TopicPartition, i64>> {
    let topics: BTreeSet<_> = wanted.iter().map(|partition| Arc::clone(&partition.topic)).collect();
    let mut available = Vec::new();
    for (_, topic) in call.admin.describe_topics(topics).timeout(call.timeout()).await? {
        let Ok(topic) = topic.map_err(|error| errors.push(error)) else { continue };
        for info in &topic.partitions {
            let partition = TopicPartition::new(topic.name.as_str(), info.partition);
            if info.leader.is_some() {
                available.push((partition, OffsetSpec::Latest));
            } else if wanted.contains(&partition) {
                let text = format!("{partition} has no leader, so its lag is unknown");
                errors.push(
                    Error::new(ErrorKind::Unreachable, Fault::Peer, text).at(&partition).retriable(true),
                );
            }
        }
    }
    let ends = call.admin.list_offsets(available).timeout(call.timeout().min(END_OFFSET_TIMEOUT)).await?;
    let ends = ends.into_iter().map(|(partition, end)| (partition, end.map_err(|error| errors.push(error))));
    Ok(ends.filter_map(|(partition, end)| Some((partition, end.ok()??))).collect())
}
