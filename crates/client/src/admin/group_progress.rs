//! [`GroupProgress`]: the members and offsets of consumer groups and share groups, in one form.

use std::collections::BTreeMap;

use milena_core::cluster::TopicPartition;
use milena_protocol::ErrorCode;

use super::client::Admin;
use super::{AdminRequest, Call, GroupDescription, GroupType, PerItem, names};
use crate::error::{ErrorKind, Result};

/// A consumer group or a share group with its offsets.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GroupProgress {
    /// The type, the state and the members.
    pub description: GroupDescription,
    /// The partitions in which the group has an offset.
    pub offsets: Result<BTreeMap<TopicPartition, PartitionProgress>>,
}

/// How far a group has read a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionProgress {
    /// The committed offset, or the start offset of a share group.
    pub offset: i64,
    /// The unfinished records of a share group. It may have finished records after its start
    /// offset.
    pub share_lag: Option<i64>,
}

impl GroupDescription {
    /// Whether this is a share group (KIP-932). Its offsets have their own calls.
    pub fn is_share_group(&self) -> bool {
        self.group_type == GroupType::Share
    }
}

impl Admin {
    /// Returns the members and offsets of groups that may be consumer groups or share groups.
    /// Groups of other types have the error GROUP_ID_NOT_FOUND.
    ///
    /// Share groups need a second round of requests. The timeout applies to each round.
    pub fn describe_group_progress<T: AsRef<str>>(
        &self,
        groups: impl IntoIterator<Item = T>,
    ) -> AdminRequest<PerItem<String, GroupProgress>> {
        let groups = names(groups);
        AdminRequest::new(self, async move |call: Call| {
            let admin = &call.admin;
            let timeout = call.timeout();

            let described = admin.describe_groups(&groups).timeout(timeout).into_future();
            let offsets = admin.list_group_offsets(&groups).timeout(timeout).into_future();
            let both = tokio::try_join!(described, offsets)?;
            let mut all = combine(both, |committed| PartitionProgress {
                offset: committed.offset,
                share_lag: None,
            });

            // A share group is not found by the requests for consumer groups.
            let others = not_found(&all);
            if !others.is_empty() {
                let described = admin.describe_share_groups(&others).timeout(timeout).into_future();
                let offsets =
                    admin.list_share_group_offsets(&others).timeout(timeout).into_future();
                let both = tokio::try_join!(described, offsets)?;
                let mut shared = combine(both, |start| PartitionProgress {
                    offset: start.start_offset,
                    share_lag: start.lag,
                });

                // A broker that does not support share groups cannot have this one. Drop its error,
                // so that the caller gets the GROUP_ID_NOT_FOUND of the first round.
                shared.retain(|_, result| {
                    !result.as_ref().is_err_and(|error| error.kind() == ErrorKind::Unsupported)
                });
                all.extend(shared);
            }

            Ok(PerItem::in_order(groups, all))
        })
    }
}

type OffsetsByGroup<O> = PerItem<String, BTreeMap<TopicPartition, O>>;

/// Joins the description of each group with its offsets. Both lists must have the same groups in
/// the same order.
fn combine<O>(
    (described, offsets): (PerItem<String, GroupDescription>, OffsetsByGroup<O>),
    convert: fn(O) -> PartitionProgress,
) -> BTreeMap<String, Result<GroupProgress>> {
    let offsets = offsets
        .map(|offsets| offsets.into_iter().map(|(at, offset)| (at, convert(offset))).collect());
    let both = described.into_iter().zip(offsets);
    both.map(|((id, described), (_, offsets))| {
        (id, described.map(|description| GroupProgress { description, offsets }))
    })
    .collect()
}

fn not_found(groups: &BTreeMap<String, Result<GroupProgress>>) -> Vec<String> {
    let mut ids = Vec::new();
    for (id, result) in groups {
        if let Err(error) = result
            && error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND)
        {
            ids.push(id.clone());
        }
    }
    ids
}
