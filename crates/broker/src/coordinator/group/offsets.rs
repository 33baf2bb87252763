//! Operations on the committed offsets of a group.

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::messages::{OffsetCommitKey, OffsetCommitValue};
use milena_protocol::{ErrorCode, Uuid};

use super::classic::MemberInGeneration;
use super::consumer_protocol::{CONSUMER_PROTOCOL_TYPE, topics_of};
use super::context::GroupContext;
use super::expiry::is_of_existing_topic;
use super::records::GroupRecord;
use super::state::{GroupOffsets, GroupShardState, GroupState, MAX_STATE_BYTES, new_offset_bytes};
use super::{classic_membership, consumer_membership};
use crate::coordinator::runtime::{Responder, TransactionalWrite, TxnMarker, warn_of_full_memory};

/// Even when the memory is full, the metadata of an existing offset may grow to this size.
const SMALL_METADATA_BYTES: usize = 64;

/// Partitions by topic.
pub(crate) type TopicPartitions = Vec<(String, Vec<i32>)>;

/// The response to an OffsetFetch.
#[derive(Debug)]
pub(crate) struct FetchedOffsets {
    pub(crate) committed: GroupOffsets,
    /// The id of each topic name, as the coordinator knows it. A deleted topic is missing, even if
    /// the MetadataCache still has it.
    pub(crate) topic_ids: BTreeMap<String, Uuid>,
    /// The topics and partitions that have offsets in open transactions.
    pub(crate) unstable: BTreeSet<(String, i32)>,
}

/// One offset of a commit.
#[derive(Debug)]
pub(crate) struct OffsetToCommit {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) value: OffsetCommitValue,
}

/// Commits offsets, if `committer` is allowed to.
pub(super) fn commit(
    context: &mut GroupContext<'_>,
    to: Responder<()>,
    committer: &MemberInGeneration,
    offsets: Vec<OffsetToCommit>,
    transaction: Option<TransactionalWrite>,
) {
    let group = &committer.group_id;
    let is_transactional = transaction.is_some();
    if let Err(error) = check_committer(context, committer, &offsets, is_transactional) {
        return context.respond(to, Err(error));
    }
    if !has_room_for(context.state, group, &offsets, is_transactional) {
        warn_of_full_memory(group, MAX_STATE_BYTES, "no room for more committed offsets");
        return context.respond(to, Err(ErrorCode::INVALID_COMMIT_OFFSET_SIZE));
    }

    for OffsetToCommit { topic, partition, value } in offsets {
        // The topic may have been deleted since the request was checked. The offset is then dropped
        // without an error, as if the commit had come just before the deletion.
        if is_of_existing_topic(context.cluster, &topic, &value) {
            let key = OffsetCommitKey { group: group.clone(), topic, partition };
            context.write(GroupRecord::Offset(key, Some(value)));
        }
    }
    if let Some(transaction) = transaction {
        context.write_for_transaction(transaction);
    }

    // Offsets are independent of each other, so they need not be in one batch.
    context.allow_several_batches();
    context.respond(to, Ok(()));
}

fn check_committer(
    context: &mut GroupContext<'_>,
    committer: &MemberInGeneration,
    offsets: &[OffsetToCommit],
    is_transactional: bool,
) -> Result<(), ErrorCode> {
    let group_id = &committer.group_id;
    let consumer_group = context.state.consumer(group_id);
    let has_no_epoch = match consumer_group {
        Some(_) => committer.generation == -1,
        None => committer.generation < 0,
    };
    let has_no_member =
        has_no_epoch && committer.member_id.is_empty() && committer.instance_id.is_none();

    match consumer_group {
        None if context.state.share(group_id).is_some() => Err(ErrorCode::GROUP_ID_NOT_FOUND),
        // Producers from before KIP-447 send only the group id, so there is no member to check.
        _ if is_transactional && has_no_member => Ok(()),
        Some(group) => {
            let partitions = offsets.iter().map(|offset| (offset.value.topic_id, offset.partition));
            consumer_membership::check_commit(group, committer, partitions)
        }
        None => match classic_membership::check_commit(context, committer) {
            // A transactional commit is safe during a rebalance, because the next owner of the
            // partitions waits for the end of the transaction.
            Err(ErrorCode::REBALANCE_IN_PROGRESS) if is_transactional => Ok(()),
            checked => checked,
        },
    }
}

/// Whether the offsets fit into the memory limit of the shard.
fn has_room_for(
    state: &GroupShardState,
    group_id: &str,
    offsets: &[OffsetToCommit],
    is_transactional: bool,
) -> bool {
    // An offset with larger metadata counts as new. Otherwise a client could use 20 times the
    // memory limit by replacing offsets.
    let is_new = |offset: &OffsetToCommit| {
        let Some(before) = state.offset(group_id, &offset.topic, offset.partition) else {
            return true;
        };
        offset.value.metadata.len() > before.metadata.len().max(SMALL_METADATA_BYTES)
    };

    // A transaction needs memory even to replace existing offsets, because both values are kept
    // until it ends. Such a commit may exceed the limit by a quarter, so that new groups cannot
    // stop a running application.
    let reserve = if offsets.iter().any(is_new) { 0 } else { MAX_STATE_BYTES / 4 };
    let added = offsets.iter().filter(|offset| is_transactional || is_new(offset));
    let new_bytes: usize =
        added.map(|offset| new_offset_bytes(group_id, &offset.topic, &offset.value)).sum();
    new_bytes == 0 || state.bytes + new_bytes <= MAX_STATE_BYTES + reserve
}

/// Commits or discards the offsets of a transaction.
pub(super) fn write_marker(context: &mut GroupContext<'_>, to: Responder<()>, marker: TxnMarker) {
    context.write_for_transaction(TransactionalWrite::Marker(marker));
    context.respond(to, Ok(()));
}

/// Fetches the committed offsets for `topics`, or all of them if it is `None`. The response leaves
/// out partitions without an offset. `member` is the id and epoch of the sender, if it is a member
/// of a consumer group.
pub(super) fn fetch(
    context: &mut GroupContext<'_>,
    to: Responder<FetchedOffsets>,
    group_id: &str,
    member: Option<(String, i32)>,
    topics: Option<&TopicPartitions>,
) {
    let state = context.state;
    let cluster = context.cluster;

    if let (Some(group), Some((member_id, epoch))) = (state.consumer(group_id), member)
        && let Err(error) = consumer_membership::check_fetch(group, &member_id, epoch)
    {
        return context.respond(to, Err(error));
    }

    let mut found = GroupOffsets::new();
    let mut add = |topic: &String, partition: i32, offset: &OffsetCommitValue| {
        if is_of_existing_topic(cluster, topic, offset) {
            found.entry(topic.clone()).or_default().insert(partition, offset.clone());
        }
    };
    match topics {
        Some(topics) => {
            for (topic, partitions) in topics {
                for partition in partitions {
                    if let Some(offset) = state.offset(group_id, topic, *partition) {
                        add(topic, *partition, offset);
                    }
                }
            }
        }
        None => {
            let group = state.groups.get(group_id);
            for (topic, partitions) in group.iter().flat_map(|group| &group.offsets) {
                for (partition, offset) in partitions {
                    add(topic, *partition, offset);
                }
            }
        }
    }

    let names = topics.into_iter().flatten().map(|(topic, _)| topic).chain(found.keys());
    let topic_ids =
        names.filter_map(|name| Some((name.clone(), cluster.topics.get(name)?.id))).collect();
    let unstable = state.pending.partitions(group_id);
    context.respond(to, Ok(FetchedOffsets { committed: found, topic_ids, unstable }));
}

/// Deletes offsets of a group. The response has a result for each topic: an error if members
/// subscribe to it.
pub(super) fn delete_offsets(
    context: &mut GroupContext<'_>,
    to: Responder<BTreeMap<String, ErrorCode>>,
    group_id: &str,
    topics: TopicPartitions,
) {
    let group = context.state.groups.get(group_id).filter(|group| group.share.is_none());
    // Look in memory too, because the log has the members of a classic group only after their
    // SyncGroup.
    let classic = context.transient.classic.get(group_id);
    if group.is_none() && classic.is_none() {
        return context.respond(to, Err(ErrorCode::GROUP_ID_NOT_FOUND));
    }

    // The topics to which members subscribe, or None if their subscriptions cannot be read.
    let subscribed: Option<BTreeSet<String>> = match classic.filter(|classic| !classic.is_empty()) {
        None => {
            let consumer = group.and_then(|group| group.consumer.as_ref());
            Some(consumer.iter().flat_map(|group| group.subscribed_topics()).cloned().collect())
        }
        Some(classic) if classic.protocol_type() == CONSUMER_PROTOCOL_TYPE => {
            topics_of(classic.subscriptions())
        }
        Some(_) => return context.respond(to, Err(ErrorCode::NON_EMPTY_GROUP)),
    };

    let pending = context.state.pending.partitions(group_id);
    let mut responses = BTreeMap::new();
    for (topic, partitions) in topics {
        // If the subscriptions cannot be read, every topic may be in use.
        if subscribed.as_ref().is_none_or(|subscribed| subscribed.contains(&topic)) {
            responses.insert(topic, ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC);
            continue;
        }
        for partition in partitions {
            if context.state.offset(group_id, &topic, partition).is_some()
                || pending.contains(&(topic.clone(), partition))
            {
                let key =
                    OffsetCommitKey { group: group_id.to_owned(), topic: topic.clone(), partition };
                context.write(GroupRecord::Offset(key, None));
            }
        }
        responses.insert(topic, ErrorCode::NONE);
    }

    if let Some(record) = group.and_then(|group| group.placeholder(group_id)) {
        context.write(record);
    }
    context.allow_several_batches();
    context.respond(to, Ok(responses));
}

/// Deletes a group that has no members, with its offsets. A share group gets GROUP_ID_NOT_FOUND.
pub(super) fn delete_group(context: &mut GroupContext<'_>, to: Responder<()>, group_id: &str) {
    let known = context.state.groups.get(group_id).filter(|group| group.share.is_none());
    if context.transient.has_members(group_id)
        || known.is_some_and(GroupState::has_consumer_members)
    {
        return context.respond(to, Err(ErrorCode::NON_EMPTY_GROUP));
    }

    let Some(group) = known else {
        // A group whose first member has only asked for its id is not in the log yet.
        let removed = context.transient.classic.remove(group_id);
        return context.respond(to, removed.map(drop).ok_or(ErrorCode::GROUP_ID_NOT_FOUND));
    };

    let mut deleted = context.state.pending.partitions(group_id);
    for (topic, partitions) in &group.offsets {
        deleted.extend(partitions.keys().map(|partition| (topic.clone(), *partition)));
    }
    for (topic, partition) in deleted {
        let key = OffsetCommitKey { group: group_id.to_owned(), topic, partition };
        context.write(GroupRecord::Offset(key, None));
    }

    // These records must be the last: if a crash loses some of the tombstones, the group still
    // exists and can be deleted again.
    group.tombstones(group_id).for_each(|record| context.write(record));
    context.allow_several_batches();

    let deleted = group_id.to_owned();
    context.after_write(move |context, outcome| {
        if outcome.is_ok() {
            context.transient.classic.remove(&deleted);
        }
    });
    context.respond(to, Ok(()));
}
