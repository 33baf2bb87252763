//! Periodic cleanup: removes offsets of deleted topics, offsets older than
//! offsets.retention.minutes, and groups without offsets and members (Kafka:
//! `cleanupGroupMetadata`).
//!
//! One operation checks at most [`GROUPS_AT_ONCE`] groups, so that a cleanup does not delay
//! requests.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::time::Duration;

use milena_protocol::messages::{GroupMetadataValue, OffsetCommitKey, OffsetCommitValue};

use super::consumer_protocol::{CONSUMER_PROTOCOL_TYPE, topics_of};
use super::context::{Cleanup, GroupContext, GroupTimer};
use super::records::GroupRecord;
use super::state::GroupState;
use crate::cluster_state::ClusterState;
use crate::tasks::MAX_TIMEOUT;

/// How many groups one operation checks.
const GROUPS_AT_ONCE: usize = 1_000;
/// An operation stops after about this many records, and the next one continues.
const RECORDS_AT_ONCE: usize = 10_000;
/// Pause before a cleanup is repeated because its records could not be written.
const RETRY_BACKOFF: Duration = Duration::from_secs(5);

/// Starts a cleanup of the offsets of deleted topics.
pub(super) fn schedule_deleted_topics_check(context: &mut GroupContext<'_>) {
    context.set_timer(GroupTimer::Cleanup(Cleanup::DeletedTopics, None), context.now);
}

/// Schedules the next cleanup of expired offsets (offsets.retention.check.interval.ms).
pub(super) fn schedule_offset_expiry(context: &mut GroupContext<'_>) {
    let at = context.now + context.config.broker.offsets_retention_check_interval.min(MAX_TIMEOUT);
    context.set_timer(GroupTimer::Cleanup(Cleanup::Expiry, None), at);
}

/// Cleans up the next groups after `after`, or the first ones if it is `None`.
pub(super) fn clean_up(context: &mut GroupContext<'_>, cleanup: Cleanup, after: Option<String>) {
    let bound = after.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
    let mut records = Vec::new();
    let mut checked_groups = 0;
    let mut last = None;
    for group_id in context.state.sorted_ids.range::<str, _>((bound, Bound::Unbounded)) {
        if checked_groups == GROUPS_AT_ONCE || records.len() >= RECORDS_AT_ONCE {
            break;
        }
        records.extend(cleanup_records(
            context,
            cleanup,
            group_id,
            &context.state.groups[group_id],
        ));
        checked_groups += 1;
        last = Some(group_id);
    }

    let is_cut_short = checked_groups == GROUPS_AT_ONCE || records.len() >= RECORDS_AT_ONCE;
    if is_cut_short {
        context.set_timer(GroupTimer::Cleanup(cleanup, last.cloned()), context.now);
    } else if cleanup == Cleanup::Expiry {
        schedule_offset_expiry(context);
    }

    if records.is_empty() {
        return;
    }
    context.allow_several_batches();
    records.into_iter().for_each(|record| context.write(record));
    context.after_write(move |context, outcome| {
        if outcome.is_err() {
            context.set_timer(GroupTimer::Cleanup(cleanup, after), context.now + RETRY_BACKOFF);
        }
    });
}

/// Returns the records that a cleanup writes for one group: mostly tombstones.
fn cleanup_records(
    context: &GroupContext<'_>,
    cleanup: Cleanup,
    group_id: &str,
    group: &GroupState,
) -> Vec<GroupRecord> {
    let is_live = context.transient.classic.contains_key(group_id) || group.has_consumer_members();
    let retention_ms =
        i64::try_from(context.config.broker.offsets_retention.as_millis()).unwrap_or(i64::MAX);
    let retention = match cleanup {
        Cleanup::DeletedTopics => Retention::Never,
        Cleanup::Expiry => Retention::of(group, is_live),
    };

    let pending = context.state.pending.partitions(group_id);
    let mut records = Vec::new();
    let mut has_offsets_left = !pending.is_empty();
    for (topic, partitions) in &group.offsets {
        for (partition, offset) in partitions {
            // Skip a partition for which an open transaction has an offset. Any record written here
            // would be later in the log, and so would supersede that offset.
            if !pending.is_empty() && pending.contains(&(topic.clone(), *partition)) {
                continue;
            }

            let key = || OffsetCommitKey {
                group: group_id.to_owned(),
                topic: topic.clone(),
                partition: *partition,
            };
            let exists = is_of_existing_topic(context.cluster, topic, offset);
            if !exists || retention.is_over(topic, offset, retention_ms, context.now_ms) {
                records.push(GroupRecord::Offset(key(), None));
                continue;
            }

            has_offsets_left = true;
            if offset.topic_id.is_zero()
                && offset.expire_timestamp < 0
                && let Some(existing) = context.cluster.topics.get(topic)
            {
                // Versions 0 to 3 of Kafka's record have no topic id, so a log that Kafka wrote can
                // have such offsets. Add the id, so that a later topic of the same name does not
                // inherit the offset. An offset with an expiry time is left alone, because the only
                // record version with that field has no topic id.
                let offset = OffsetCommitValue { topic_id: existing.id, ..offset.clone() };
                records.push(GroupRecord::Offset(key(), Some(offset)));
            }
        }
    }

    if cleanup == Cleanup::Expiry && !has_offsets_left && !is_live {
        records.extend(group.tombstones(group_id));
    } else if !has_offsets_left {
        records.extend(group.placeholder(group_id));
    }
    records
}

/// Whether the offset's topic still exists. A new topic with the same name is another topic.
pub(super) fn is_of_existing_topic(
    cluster: &ClusterState,
    topic: &str,
    offset: &OffsetCommitValue,
) -> bool {
    let topic = cluster.topics.get(topic);
    topic.is_some_and(|topic| offset.topic_id.is_zero() || offset.topic_id == topic.id)
}

/// When the retention time of a group's offsets begins (Kafka: `OffsetExpirationCondition`).
enum Retention {
    /// Offsets do not expire, because members of the group may still use them.
    Never,
    /// Retention starts when the last member left, which is given in milliseconds since the epoch.
    /// A later commit restarts it, unlike in Kafka.
    Since(i64),
    /// Retention starts when each offset is committed.
    FromCommit,
    /// Retention starts when each offset is committed. Offsets of topics to which members subscribe
    /// do not expire.
    FromCommitUnless(BTreeSet<String>),
}

impl Retention {
    fn of(group: &GroupState, has_members: bool) -> Self {
        if let Some(consumer) = &group.consumer {
            return Self::FromCommitUnless(consumer.subscribed_topics().cloned().collect());
        }

        match &group.classic {
            None if has_members => Self::Never,
            None => Self::FromCommit,
            Some(group) if group.members.is_empty() && has_members => Self::Never,
            // The first versions of the record have no timestamp.
            Some(group) if group.members.is_empty() && group.current_state_timestamp < 0 => {
                Self::FromCommit
            }
            Some(group) if group.members.is_empty() => Self::Since(group.current_state_timestamp),
            Some(group) => subscribed_topics(group).map_or(Self::Never, Self::FromCommitUnless),
        }
    }

    fn is_over(
        &self,
        topic: &str,
        offset: &OffsetCommitValue,
        retention_ms: i64,
        now_ms: i64,
    ) -> bool {
        let since = match self {
            Self::Never => return false,
            Self::FromCommitUnless(subscribed) if subscribed.contains(topic) => return false,
            Self::Since(at) => offset.commit_timestamp.max(*at),
            Self::FromCommit | Self::FromCommitUnless(_) => offset.commit_timestamp,
        };

        match offset.expire_timestamp {
            // Only a commit with its own retention time has an expiry time.
            ..0 => since <= now_ms.saturating_sub(retention_ms),
            expires_at => expires_at <= now_ms,
        }
    }
}

/// Returns the topics to which members subscribe; None when the broker cannot read the
/// subscriptions.
fn subscribed_topics(group: &GroupMetadataValue) -> Option<BTreeSet<String>> {
    if group.protocol_type != CONSUMER_PROTOCOL_TYPE {
        return None;
    }
    topics_of(group.members.iter().map(|member| &member.subscription))
}
