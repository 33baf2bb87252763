//! Runs the groups of one partition of `__consumer_offsets` as a shard of the coordinator runtime.

use super::context::{GroupContext, GroupShard, GroupTimer, GroupTransient};
use super::records::GroupRecord;
use super::state::GroupShardState;
use super::{classic_membership, consumer_membership, expiry};
use crate::configs::GroupConfigs;
use crate::coordinator::runtime::CoordinatorShard;
use crate::metadata_cache::OFFSETS_TOPIC;

impl CoordinatorShard for GroupShard {
    const TOPIC: &'static str = OFFSETS_TOPIC;
    const WATCHES_TOPICS: bool = true;

    type Record = GroupRecord;
    type State = GroupShardState;
    type Transient = GroupTransient;
    type Timer = GroupTimer;
    type Config = GroupConfigs;

    fn replay(state: &mut GroupShardState, record: GroupRecord) {
        state.replay(record);
    }

    fn replay_pending(state: &mut GroupShardState, producer_id: i64, record: GroupRecord) {
        if let GroupRecord::Offset(key, Some(offset)) = record {
            state.replay_pending(producer_id, &key, offset);
        }
    }

    fn replay_marker(state: &mut GroupShardState, producer_id: i64, commit: bool) {
        state.replay_marker(producer_id, commit);
    }

    fn on_loaded(context: &mut GroupContext<'_>) {
        classic_membership::load(context);
        consumer_membership::load(context);
        // Topics may have been deleted while the groups had no coordinator, so check for that now.
        expiry::schedule_deleted_topics_check(context);
        expiry::schedule_offset_expiry(context);
    }

    fn on_timer(context: &mut GroupContext<'_>, timer: GroupTimer) {
        match timer {
            GroupTimer::Group(group_id) => classic_membership::handle_timeout(context, &group_id),
            GroupTimer::ConsumerMember(group_id, member_id) => {
                consumer_membership::expire_member(context, group_id, member_id);
            }
            GroupTimer::TargetAssignment(group_id) => {
                consumer_membership::update_target(context, &group_id);
            }
            GroupTimer::SilentMembers => classic_membership::remove_silent_members(context),
            GroupTimer::Cleanup(cleanup, after) => expiry::clean_up(context, cleanup, after),
        }
    }

    fn on_topics_deleted(context: &mut GroupContext<'_>) {
        expiry::schedule_deleted_topics_check(context);
    }
}
