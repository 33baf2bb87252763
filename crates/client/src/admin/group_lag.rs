//! [`GroupLag`]: how far groups are behind the ends of their partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use milena_core::cluster::TopicPartition;

use super::client::Admin;
use super::{
    AdminRequest, Call, GroupDescription, GroupProgress, GroupState, OffsetSpec, PerItem, names,
};
use crate::error::{Error, ErrorKind, Result};

/// How long to wait for the end offsets of a partition whose leader has just died. It is longer
/// than the default broker.session.timeout.ms, after which another replica becomes the leader.
const END_OFFSET_TIMEOUT: Duration = Duration::from_secs(15);

/// The result of [`Admin::describe_group_lag`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LagReport {
    /// The groups, in the order of the call.
    pub groups: PerItem<String, GroupLag>,
    /// Why start or end offsets are missing: an error for each such topic or partition.
    pub end_errors: Vec<Error>,
}

/// A consumer group or a share group with its lag.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GroupLag {
    /// The type, the state and the members.
    pub description: GroupDescription,
    /// The partitions with an owner or a committed offset, and the other partitions of their topics
    /// that have got records.
    pub partitions: BTreeMap<TopicPartition, PartitionLag>,
    /// Why the group's offsets could not be read. No partition has a committed offset then.
    pub offsets_error: Option<Error>,
}

/// The position and lag of a group in one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionLag {
    /// The committed offset, or the start offset of a share group.
    pub committed: Option<i64>,
    /// The log start offset: earlier records are deleted. `None` if no leader has returned it.
    pub start: Option<i64>,
    /// The high watermark. `None` if no leader has returned it.
    pub end: Option<i64>,
    /// The unfinished records of a share group, according to the broker.
    pub share_lag: Option<i64>,
    /// The members that have the partition, as indexes of [`GroupDescription::members`]. Only a
    /// share group has several.
    pub owners: Vec<usize>,
    /// Whether the group's members read other topics, but not this one. Such a partition is not
    /// included in any total.
    ///
    /// It is `false` while the assignment is unknown: without members, and during the rebalance of
    /// a classic group.
    pub is_topic_unassigned: bool,
}

impl PartitionLag {
    /// Returns the number of offsets that the group has not finished, and that still exist.
    ///
    /// `None` without a committed offset or an end, and if the committed offset [is beyond the
    /// end](Self::is_beyond_end).
    pub fn lag(&self) -> Option<i64> {
        if self.is_beyond_end() {
            return None;
        }

        let unread = match (self.end, self.next_offset()) {
            (Some(end), Some(next)) => Some(end.saturating_sub(next).max(0)),
            _ => None,
        };

        // Take the smaller figure: the broker's lag of a share group excludes finished records, but
        // includes deleted ones.
        [self.share_lag, unread].into_iter().flatten().min()
    }

    /// Whether the committed offset is larger than the end, for example after a restore or an
    /// unclean leader election.
    ///
    /// A member that starts now follows auto.offset.reset. One that starts after the log has grown
    /// skips records without an error.
    pub fn is_beyond_end(&self) -> bool {
        self.committed.zip(self.end).is_some_and(|(committed, end)| committed > end)
    }

    /// Returns the number of offsets from the committed offset to the start of the log. Their
    /// records were deleted unread.
    pub fn deleted_unread(&self) -> i64 {
        match (self.committed, self.start) {
            (Some(committed), Some(start)) => start.saturating_sub(committed).max(0),
            _ => 0,
        }
    }

    /// Returns the first offset that the group has not finished, and that still exists.
    pub fn next_offset(&self) -> Option<i64> {
        self.committed.map(|committed| committed.max(self.start.unwrap_or(0)))
    }

    fn is_empty(&self) -> bool {
        self.end.is_some_and(|end| end <= self.start.unwrap_or(0))
    }
}

/// The lag of several partitions, without those of topics that the group has left. Collect it from
/// [`PartitionLag`]s.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LagSummary {
    /// The sum over the partitions whose lag is known. `None` if there are none.
    pub total: Option<i64>,
    /// The number of partitions that may have records, but have no committed offset or no known
    /// end.
    pub unknown_partitions: usize,
    /// The number of partitions whose committed offset [is beyond the
    /// end](PartitionLag::is_beyond_end).
    pub partitions_beyond_end: usize,
    /// The sum of [`PartitionLag::deleted_unread`].
    pub deleted_unread: i64,
}

impl LagSummary {
    /// Whether the total leaves out partitions that may have unread records.
    pub fn is_partial(&self) -> bool {
        self.unknown_partitions + self.partitions_beyond_end > 0
    }
}

impl<'a> FromIterator<&'a PartitionLag> for LagSummary {
    fn from_iter<I: IntoIterator<Item = &'a PartitionLag>>(partitions: I) -> Self {
        let mut summary = Self::default();
        for partition in partitions.into_iter().filter(|partition| !partition.is_topic_unassigned) {
            summary.deleted_unread =
                summary.deleted_unread.saturating_add(partition.deleted_unread());
            match partition.lag() {
                Some(lag) => summary.total = Some(summary.total.unwrap_or(0).saturating_add(lag)),
                None if partition.is_beyond_end() => summary.partitions_beyond_end += 1,
                None => summary.unknown_partitions += usize::from(!partition.is_empty()),
            }
        }
        summary
    }
}

impl GroupLag {
    /// Returns the sums over the topics that the group has not left.
    pub fn summary(&self) -> LagSummary {
        self.partitions.values().collect()
    }

    /// Returns [`LagSummary::total`]. Also check [`is_total_partial`](Self::is_total_partial)
    /// before you call a group healthy.
    pub fn total(&self) -> Option<i64> {
        self.summary().total
    }

    /// Whether [`total`](Self::total) leaves out partitions that may have unread records.
    pub fn is_total_partial(&self) -> bool {
        self.summary().is_partial()
    }

    /// Lists the partitions that have a committed offset or an owner.
    /// [`with_ends`](Self::with_ends) adds their log offsets later.
    fn without_ends(GroupProgress { description, offsets }: GroupProgress) -> Self {
        let mut partitions: BTreeMap<_, PartitionLag> = BTreeMap::new();
        for (partition, committed) in offsets.iter().flatten() {
            let lag = partitions.entry(partition.clone()).or_default();
            lag.committed = Some(committed.offset);
            lag.share_lag = committed.share_lag;
        }

        for (index, member) in description.members.iter().enumerate() {
            for partition in &member.assignment {
                partitions.entry(partition.clone()).or_default().owners.push(index);
            }
        }

        Self { description, partitions, offsets_error: offsets.err() }
    }

    fn with_ends(mut self, logs: &BTreeMap<TopicPartition, LogRange>) -> Self {
        let topics: BTreeSet<_> =
            self.partitions.keys().map(|partition| Arc::clone(&partition.topic)).collect();

        for topic in topics {
            let all =
                TopicPartition::new(Arc::clone(&topic), 0)..=TopicPartition::new(topic, i32::MAX);
            for (partition, log) in logs.range(all) {
                // A group that has stopped early has neither a commit nor an assignment in some
                // partitions of its topics. If such a partition has ever had records, add it,
                // because the group has not read them.
                if log.end > 0 || self.partitions.contains_key(partition) {
                    let lag = self.partitions.entry(partition.clone()).or_default();
                    lag.start = log.start;
                    lag.end = Some(log.end);
                }
            }
        }

        if let Some(assigned) = assigned_topics(&self.description) {
            for (partition, lag) in &mut self.partitions {
                lag.is_topic_unassigned = !assigned.contains(&*partition.topic);
            }
        }

        self
    }
}

/// Returns the topics that the members have or will get. `None` if that is unknown.
fn assigned_topics(group: &GroupDescription) -> Option<BTreeSet<&str>> {
    let partitions = group.members.iter().flat_map(|member| {
        member.assignment.iter().chain(member.target_assignment.iter().flatten())
    });
    let topics: BTreeSet<&str> = partitions.map(|partition| &*partition.topic).collect();
    let is_assigned = matches!(group.state, GroupState::Stable | GroupState::Reconciling);
    (is_assigned && !topics.is_empty()).then_some(topics)
}

struct LogRange {
    start: Option<i64>,
    end: i64,
}

impl Admin {
    /// Returns the members, offsets and lag of consumer groups and share groups. Groups of other
    /// types have the error GROUP_ID_NOT_FOUND.
    ///
    /// The groups share several rounds of requests. The timeout applies to each round, but end
    /// offsets get at most 15 s, so that a dead leader does not hide the lag of the other
    /// partitions for long.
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
            let described =
                call.admin.describe_group_progress(groups).timeout(call.timeout()).await?;
            let groups = described.map(GroupLag::without_ends);

            let wanted = groups
                .iter()
                .flat_map(|(_, group)| group)
                .flat_map(|group| group.partitions.keys());
            let wanted: BTreeSet<_> = wanted.cloned().collect();

            // Members and committed offsets are worth showing even if the end offsets are
            // unavailable. The end offsets are read after the commits. Otherwise a new commit could
            // seem to be beyond an old end.
            let mut end_errors = Vec::new();
            let ends = match log_ranges(&call, &wanted, &mut end_errors).await {
                Ok(ends) => ends,
                Err(error) => {
                    end_errors.push(error);
                    BTreeMap::new()
                }
            };

            Ok(LagReport { groups: groups.map(|group| group.with_ends(&ends)), end_errors })
        })
    }
}

/// Returns the starts and ends of all partitions of the topics in `wanted`. Leaves out those
/// without a leader, which would delay all others until the timeout.
async fn log_ranges(
    call: &Call,
    wanted: &BTreeSet<TopicPartition>,
    errors: &mut Vec<Error>,
) -> Result<BTreeMap<TopicPartition, LogRange>> {
    let topics: BTreeSet<_> = wanted.iter().map(|partition| Arc::clone(&partition.topic)).collect();

    let mut available = Vec::new();
    for (_, topic) in call.admin.describe_topics(topics).timeout(call.timeout()).await? {
        let topic = match topic {
            Ok(topic) => topic,
            Err(error) => {
                errors.push(error);
                continue;
            }
        };

        for info in &topic.partitions {
            let partition = TopicPartition::new(topic.name.as_str(), info.partition);
            if info.leader.is_some() {
                available.push(partition);
            } else if wanted.contains(&partition) {
                let text = format!("{partition} has no leader, so its lag is unknown");
                errors
                    .push(Error::new(ErrorKind::Unreachable, text).at(&partition).retriable(true));
            }
        }
    }

    let list = |spec| {
        let partitions = available.iter().map(|partition| (partition.clone(), spec));
        call.admin
            .list_offsets(partitions)
            .timeout(call.timeout().min(END_OFFSET_TIMEOUT))
            .into_future()
    };
    let (starts, ends) = tokio::try_join!(list(OffsetSpec::Earliest), list(OffsetSpec::Latest))?;

    let mut logs = BTreeMap::new();
    // Both results are in the order of `available`.
    for ((partition, end), (_, start)) in ends.into_iter().zip(starts) {
        let end = match end {
            Ok(Some(end)) => end,
            Ok(None) => continue,
            Err(error) => {
                errors.push(error);
                continue;
            }
        };
        let start = match start {
            Ok(start) => start,
            Err(error) => {
                errors.push(error);
                None
            }
        };
        logs.insert(partition, LogRange { start, end });
    }

    Ok(logs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_counts_only_records_that_exist() {
        // Committed offset, start, end and lag of a share group; then lag, deleted records, and
        // whether the sum is partial.
        for (committed, start, end, share_lag, expected) in [
            (Some(5), Some(0), Some(9), None, (Some(4), 0, false)),
            (Some(100), Some(100), Some(100), None, (Some(0), 0, false)),
            (Some(500), Some(0), Some(100), None, (None, 0, true)),
            (Some(500), Some(0), Some(0), Some(0), (None, 0, true)),
            (Some(5), Some(990), Some(1_000), None, (Some(10), 985, false)),
            (Some(5), Some(990), Some(1_000), Some(993), (Some(10), 985, false)),
            (Some(5), Some(0), Some(9), Some(2), (Some(2), 0, false)),
            (Some(5), None, None, Some(2), (Some(2), 0, false)),
            (Some(5), Some(12), Some(10), None, (Some(0), 7, false)),
            (Some(5), None, None, None, (None, 0, true)),
            (None, Some(0), Some(7), None, (None, 0, true)),
            (None, Some(7), Some(7), None, (None, 0, false)),
        ] {
            let partition = PartitionLag { committed, start, end, share_lag, ..Default::default() };
            let summary = LagSummary::from_iter([&partition]);
            assert_eq!(
                (summary.total, summary.deleted_unread, summary.is_partial()),
                expected,
                "{partition:?}"
            );
        }
    }
}
