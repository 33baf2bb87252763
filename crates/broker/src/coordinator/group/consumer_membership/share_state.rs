//! Tracks for which partitions a share group has state in the share coordinators.
//!
//! A change has three steps. A `begin_` operation writes the intent and returns a
//! [`ShareStateChange`]. The caller sends it to the share coordinators. Then [`complete`] writes
//! the result. A group has one change at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use milena_protocol::messages::AlterShareGroupOffsetsRequestTopic;
use milena_protocol::{ErrorCode, Uuid};

use super::draft::GroupDraft;
use super::requests::{GroupRefusal, group_not_found, is_id_in_use};
use crate::cluster_state::TopicState;
use crate::coordinator::group::consumer::{
    ConsumerGroupRecord, INITIAL_EPOCH, PartitionSet, TopicIdPartition, of_topic,
};
use crate::coordinator::group::context::GroupContext;
use crate::coordinator::group::records::GroupRecord;
use crate::coordinator::group::share::{ShareGroup, ShareGroupRecord, ShareTopic, ShareTopics};
use crate::coordinator::group::state::MAX_STATE_BYTES;

/// After this time, a change that was not completed no longer blocks the next one.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

static NO_TOPICS: ShareTopics = ShareTopics::new();

/// Requests to the share coordinators. They are sent in the order of the fields.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ShareStateChange {
    pub(crate) deleted: PartitionSet,
    /// These partitions get a state, unless they have one.
    pub(crate) initialized: PartitionSet,
    /// The partitions in `initialized` that were added to a topic which the group already consumes.
    /// They start at offset 0 (KAFKA-20742).
    pub(crate) added: PartitionSet,
    pub(crate) start_offsets: BTreeMap<TopicIdPartition, i64>,
}

/// Returns a draft of the share group with this id, or of a new one.
pub(super) fn find_or_create<'a, 'c: 'a>(
    context: &GroupContext<'c>,
    group_id: &'a str,
) -> Result<GroupDraft<'a>, GroupRefusal> {
    match context.state.share(group_id) {
        Some(group) => Ok(GroupDraft::of_any_type(context, group_id, &group.membership)),
        None if is_id_in_use(context, group_id) => Err(group_not_found(context, group_id, "share")),
        None => {
            let mut draft = GroupDraft::create(group_id, INITIAL_EPOCH);
            draft.share_topics = Some(&NO_TOPICS);
            Ok(draft)
        }
    }
}

fn find_empty<'a>(context: &GroupContext<'a>, group_id: &str) -> Result<&'a ShareGroup, ErrorCode> {
    let group = context.state.share(group_id).ok_or(ErrorCode::GROUP_ID_NOT_FOUND)?;
    if group.membership.members.is_empty() { Ok(group) } else { Err(ErrorCode::NON_EMPTY_GROUP) }
}

fn partitions_of(topic: &TopicState) -> impl Iterator<Item = TopicIdPartition> {
    of_topic(topic.id, (0..).take(topic.partitions.len()))
}

/// Returns the group's topics that still exist. Share coordinators remove the state of deleted
/// topics themselves.
fn existing_topics(context: &GroupContext<'_>, group_id: &str) -> ShareTopics {
    let mut topics =
        context.state.share(group_id).map(|group| group.topics.clone()).unwrap_or_default();
    topics.retain(|id, topic| {
        context.cluster.topics.get(&topic.name).is_some_and(|existing| existing.id == *id)
    });
    topics
}

/// Returns the initialized partitions by topic name.
pub(crate) fn initialized_partitions(
    context: &GroupContext<'_>,
    group_id: &str,
) -> BTreeMap<String, BTreeSet<i32>> {
    let topics = existing_topics(context, group_id)
        .into_values()
        .filter(|topic| !topic.initialized.is_empty());
    topics.map(|topic| (topic.name, topic.initialized)).collect()
}

pub(super) fn has_uninitialized_topic(context: &GroupContext<'_>, draft: &GroupDraft<'_>) -> bool {
    let initialized = |id: &Uuid| Some(draft.share_topics?.get(id)?.initialized.len());
    let mut subscribed =
        draft.group.subscribed_topics().filter_map(|name| context.cluster.topics.get(name));
    subscribed
        .any(|topic| initialized(&topic.id).is_none_or(|count| count < topic.partitions.len()))
}

/// Begins to initialize the subscribed topics. Every new coordinator does this at least once, which
/// recreates any state that was lost in a disk failure.
pub(super) fn begin_initialization(
    context: &mut GroupContext<'_>,
    draft: &GroupDraft<'_>,
) -> Option<ShareStateChange> {
    let is_checked =
        context.transient.consumer.get(draft.id).is_some_and(|sessions| sessions.has_share_state);
    if is_checked && !has_uninitialized_topic(context, draft) {
        return None;
    }

    let mut plan = ChangePlan::new(context, draft.id).ok()?;
    for name in draft.group.subscribed_topics() {
        let Some(topic) = context.cluster.topics.get(name) else { continue };
        for partition in partitions_of(topic) {
            plan.initialize(name, partition);
        }
    }
    Some(plan.begin(context, draft.id))
}

/// Begins to set start offsets, skipping unknown partitions. If the group does not exist, it is
/// created, unless none of the topics exists either.
pub(crate) fn begin_alter(
    context: &mut GroupContext<'_>,
    group_id: &str,
    topics: &[AlterShareGroupOffsetsRequestTopic],
) -> Result<ShareStateChange, ErrorCode> {
    let draft = find_or_create(context, group_id)?;
    if !draft.group.members.is_empty() {
        return Err(ErrorCode::NON_EMPTY_GROUP);
    } else if context.state.bytes > MAX_STATE_BYTES {
        return Err(ErrorCode::GROUP_MAX_SIZE_REACHED);
    }

    let mut plan = ChangePlan::new(context, group_id)?;
    for AlterShareGroupOffsetsRequestTopic { topic_name, partitions } in topics {
        let Some(topic) = context.cluster.topics.get(topic_name) else { continue };
        for altered in partitions {
            if topic.partition(altered.partition_index).is_some() {
                let partition = (topic.id, altered.partition_index);
                plan.initialize(topic_name, partition);
                plan.change.start_offsets.insert(partition, altered.start_offset);
            }
        }
    }

    if topics.iter().any(|topic| context.cluster.topics.contains_key(&topic.topic_name)) {
        draft.write(context);
    }
    Ok(plan.begin(context, group_id))
}

/// Begins to delete the state of these topics, or of all if it is `None`.
pub(crate) fn begin_delete(
    context: &mut GroupContext<'_>,
    group_id: &str,
    names: Option<&BTreeSet<String>>,
) -> Result<ShareStateChange, ErrorCode> {
    find_empty(context, group_id)?;

    let mut plan = ChangePlan::new(context, group_id)?;
    for topic in plan.topics.values_mut() {
        if names.is_none_or(|names| names.contains(&topic.name)) {
            *topic =
                ShareTopic { name: topic.name.clone(), is_deleting: true, ..Default::default() };
        }
    }
    Ok(plan.begin(context, group_id))
}

/// Ends the running change. `change` is None if it has failed; the next heartbeat then begins the
/// initialization again.
pub(crate) fn complete(
    context: &mut GroupContext<'_>,
    group_id: &str,
    change: Option<ShareStateChange>,
) {
    context.transient.share_changes.remove(group_id);
    let (Some(group), Some(change)) = (context.state.share(group_id), change) else { return };
    if let Some(sessions) = context.transient.consumer.get_mut(group_id) {
        sessions.has_share_state = true;
    }

    let mut topics = group.topics.clone();
    topics.retain(|id, topic| {
        // A deletion always covers a whole topic, so its first partition stands for all.
        if change.deleted.contains(&(*id, 0)) {
            topic.is_deleting = false;
            topic.initialized.clear();
        }

        let is_done =
            |number: &i32| !topic.is_deleting && change.initialized.contains(&(*id, *number));
        topic.initialized.extend(topic.initializing.iter().copied().filter(is_done));
        topic.initializing.retain(|number| !is_done(number));

        topic.is_deleting || topic.initializing.len() + topic.initialized.len() > 0
    });

    if topics != group.topics {
        let mut draft = GroupDraft::of(group_id, &group.membership);
        draft.share_topics = Some(&topics);
        draft.needs_epoch = true;
        draft.write(context);
        context.write(GroupRecord::Share(group_id.to_owned(), ShareGroupRecord::Topics(topics)));
    }
}

/// Deletes a group whose state was deleted.
pub(crate) fn delete_group(
    context: &mut GroupContext<'_>,
    group_id: &str,
) -> Result<(), ErrorCode> {
    if !find_empty(context, group_id)?.topics.is_empty() {
        return Err(ErrorCode::NON_EMPTY_GROUP);
    }

    for record in [ConsumerGroupRecord::TargetEpoch(None), ConsumerGroupRecord::Epoch(None)] {
        let record = ShareGroupRecord::Membership(record);
        context.write(GroupRecord::Share(group_id.to_owned(), record));
    }
    Ok(())
}

/// A change, and the group's topics while it runs.
struct ChangePlan {
    change: ShareStateChange,
    topics: ShareTopics,
}

impl ChangePlan {
    /// Fails with a retriable error while another change is running.
    fn new(context: &GroupContext<'_>, group_id: &str) -> Result<Self, ErrorCode> {
        if let Some(times_out_at) = context.transient.share_changes.get(group_id)
            && context.now < *times_out_at
        {
            return Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
        }
        Ok(Self { change: ShareStateChange::default(), topics: existing_topics(context, group_id) })
    }

    fn initialize(&mut self, name: &str, (id, number): TopicIdPartition) {
        let topic = self
            .topics
            .entry(id)
            .or_insert_with(|| ShareTopic { name: name.to_owned(), ..Default::default() });
        if !topic.initialized.contains(&number) {
            topic.initializing.insert(number);
            if !topic.initialized.is_empty() {
                self.change.added.insert((id, number));
            }
        }
        self.change.initialized.insert((id, number));
    }

    /// Writes the intent. The change also completes deletions that have failed before.
    fn begin(mut self, context: &mut GroupContext<'_>, group_id: &str) -> ShareStateChange {
        let deleting = self.topics.values().filter(|topic| topic.is_deleting);
        self.change.deleted = deleting
            .flat_map(|topic| partitions_of(&context.cluster.topics[&topic.name]))
            .collect();

        let group_id = group_id.to_owned();
        let stored = context.state.share(&group_id).map_or(&NO_TOPICS, |group| &group.topics);
        if self.topics != *stored {
            let record = ShareGroupRecord::Topics(self.topics);
            context.write(GroupRecord::Share(group_id.clone(), record));
        }

        context.transient.share_changes.insert(group_id.clone(), context.now + CHANGE_TIMEOUT);
        context.after_write(move |context, outcome| {
            if outcome.is_err() {
                context.transient.share_changes.remove(&group_id);
            }
        });
        self.change
    }
}
