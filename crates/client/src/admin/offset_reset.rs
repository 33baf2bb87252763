//! [`OffsetResetPlan`]: new offsets for a group, before they are written.

use std::collections::{BTreeMap, BTreeSet};

use milena_core::cluster::TopicPartition;
use milena_protocol::ErrorCode;

use super::client::Admin;
use super::{AdminRequest, Call, OffsetSpec, PerItem};
use crate::error::{Error, ErrorKind, Result};

/// Where a reset moves a group. An offset outside of a log becomes its start or its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ResetTarget {
    /// The first record in the log.
    Earliest,
    /// The end of the log.
    Latest,
    /// This offset.
    Offset(i64),
    /// The first record with this timestamp or a later one, or else the end. In milliseconds since
    /// the Unix epoch.
    Timestamp(i64),
    /// The committed offset plus this number. The plan leaves out partitions without a committed
    /// offset.
    Shift(i64),
}

/// The result of [`Admin::plan_offset_reset`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct OffsetResetPlan {
    /// The name of the group.
    pub group_id: String,
    /// Whether it is a share group. False for a group that does not exist. Set it to `true` to
    /// create a share group.
    pub is_share_group: bool,
    /// The new offsets, sorted by partition.
    pub changes: Vec<OffsetChange>,
}

/// The move of a group in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OffsetChange {
    /// The partition.
    pub partition: TopicPartition,
    /// The committed offset, or the start offset of a share group.
    pub old: Option<i64>,
    /// The offset after the reset.
    pub new: i64,
}

impl OffsetResetPlan {
    /// Writes the new offsets, and returns the results in the order of `changes`. Brokers refuse
    /// this while the group has members.
    pub fn apply(&self, admin: &Admin) -> AdminRequest<PerItem<TopicPartition, ()>> {
        let offsets = self.changes.iter().map(|change| (change.partition.clone(), change.new));
        if self.is_share_group {
            admin.alter_share_group_offsets(&self.group_id, offsets)
        } else {
            admin.alter_group_offsets(&self.group_id, offsets)
        }
    }
}

impl Admin {
    /// Computes new offsets for a consumer group or a share group, and changes nothing. A group
    /// that does not exist has no old offsets.
    ///
    /// The error of one partition fails the call. The timeout applies to each round of requests.
    ///
    /// ```no_run
    /// # async fn run(admin: milena::Admin) -> milena::Result<()> {
    /// use milena::TopicPartition;
    /// use milena::admin::ResetTarget;
    ///
    /// let partitions = (0..6).map(|id| TopicPartition::new("orders", id));
    /// let plan = admin.plan_offset_reset("billing", partitions, ResetTarget::Shift(-100)).await?;
    /// println!("{:?}", plan.changes);
    /// plan.apply(&admin).await?.all()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Kafka: `kafka-consumer-groups --reset-offsets --dry-run`.
    pub fn plan_offset_reset(
        &self,
        group: &str,
        partitions: impl IntoIterator<Item = TopicPartition>,
        target: ResetTarget,
    ) -> AdminRequest<OffsetResetPlan> {
        let group_id = group.to_owned();
        let partitions = partitions.into_iter().collect();
        AdminRequest::new(self, move |call| plan(call, group_id, partitions, target))
    }
}

async fn plan(
    call: Call,
    group_id: String,
    mut partitions: BTreeSet<TopicPartition>,
    target: ResetTarget,
) -> Result<OffsetResetPlan> {
    let described = call.admin.describe_group_progress([&group_id]).timeout(call.timeout()).await?;
    let (is_share_group, committed) = match described.one() {
        Ok(group) => (group.description.is_share_group(), group.offsets?),
        Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => {
            (false, BTreeMap::new())
        }
        Err(error) => return Err(error),
    };

    if let ResetTarget::Shift(_) = target {
        partitions.retain(|partition| committed.contains_key(partition));
    }

    let list = |spec| {
        let specs: Vec<_> = partitions.iter().map(|partition| (partition.clone(), spec)).collect();
        call.admin.list_offsets(specs).timeout(call.timeout())
    };
    let starts = list(OffsetSpec::Earliest).await?.all()?;
    let ends = list(OffsetSpec::Latest).await?.all()?;

    // A time without a record leads to the end, so the end must be the older answer. Otherwise the
    // group would skip the records that arrive between the two requests.
    let at_time = match target {
        ResetTarget::Timestamp(millis) => list(OffsetSpec::AtTimestamp(millis)).await?.all()?,
        _ => vec![None; partitions.len()],
    };

    let mut changes = Vec::new();
    for (index, partition) in partitions.into_iter().enumerate() {
        let (start, end) = match (starts[index], ends[index]) {
            (Some(start), Some(end)) if start <= end => (start, end),
            _ => {
                let text = format!("the leader of {partition} returned no valid offsets");
                return Err(Error::new(ErrorKind::Unreachable, text)
                    .at(&partition)
                    .retriable(true));
            }
        };

        let old = committed.get(&partition).map(|committed| committed.offset);
        let new = match target {
            ResetTarget::Earliest => start,
            ResetTarget::Latest => end,
            ResetTarget::Offset(offset) => offset,
            ResetTarget::Timestamp(_) => at_time[index].unwrap_or(end),
            ResetTarget::Shift(shift) => old.map_or(end, |old| old.saturating_add(shift)),
        };
        changes.push(OffsetChange { partition, old, new: new.clamp(start, end) });
    }

    Ok(OffsetResetPlan { group_id, is_share_group, changes })
}
