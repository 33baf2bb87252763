//! Runs one partition of `__share_group_state` as a shard of the coordinator runtime.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::ops::Bound;

use milena_protocol::messages::{ShareSnapshotValue, ShareUpdateValue};

use super::records::{
    OffsetRanges, SavedDelivery, SharePartitionKey, ShareStateRecord, from_state_batches,
    to_state_batches,
};
use crate::configs::ShareStateTopicConfig;
use crate::coordinator::runtime::{CoordinatorShard, Responder, ShardContext};
use crate::metadata_cache::SHARE_STATE_TOPIC;

/// The start offset of a partition that the group has not fetched yet. The first fetch replaces it
/// according to share.auto.offset.reset.
pub(crate) const NO_START_OFFSET: i64 = -1;
/// How many snapshots one operation writes, so that it does not delay requests.
const SNAPSHOTS_AT_ONCE: usize = 1_000;

pub(super) type ShareContext<'a> = ShardContext<'a, ShareShard>;

/// The logic behind `__share_group_state`.
#[derive(Debug)]
pub(crate) struct ShareShard;

/// The last snapshot of a share partition, with the updates after it.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct SavedShareState {
    pub(super) snapshot_epoch: i32,
    /// Rises when the start offset is altered.
    pub(super) state_epoch: i32,
    /// The epoch of the last leader that has read this state; −1 if none has.
    pub(super) leader_epoch: i32,
    pub(super) start_offset: i64,
    pub(super) deliveries: OffsetRanges<SavedDelivery>,
    pub(super) created_at_ms: i64,
    /// The number of updates after the snapshot.
    pub(super) updates: usize,
}

impl SavedShareState {
    fn merge(&mut self, start_offset: i64, changes: &OffsetRanges<SavedDelivery>) {
        self.start_offset = self.start_offset.max(start_offset);
        changes.iter().for_each(|(offsets, delivery)| self.deliveries.raise(offsets, delivery));
        self.deliveries.clear_before(self.start_offset);
    }

    pub(super) fn write_snapshot(&self, context: &mut ShareContext<'_>, key: SharePartitionKey) {
        let snapshot_epoch = match context.state.get(&key) {
            Some(before) => before.snapshot_epoch.wrapping_add(1),
            None => 0,
        };
        let snapshot = ShareSnapshotValue {
            snapshot_epoch,
            state_epoch: self.state_epoch,
            leader_epoch: self.leader_epoch,
            start_offset: self.start_offset,
            delivery_complete_count: self.deliveries.complete_count(),
            create_timestamp: self.created_at_ms,
            write_timestamp: context.now_ms,
            state_batches: to_state_batches!(share_snapshot_value, self.deliveries),
        };
        context.write(ShareStateRecord::Snapshot(key, Some(snapshot)));
    }

    /// Writes an update, or a snapshot if one is due.
    pub(super) fn write_changes(
        mut self,
        context: &mut ShareContext<'_>,
        key: SharePartitionKey,
        start_offset: i64,
        changes: &OffsetRanges<SavedDelivery>,
    ) {
        self.merge(start_offset, changes);
        if self.updates >= context.config.updates_per_snapshot {
            return self.write_snapshot(context, key);
        }

        let update = ShareUpdateValue {
            snapshot_epoch: self.snapshot_epoch,
            leader_epoch: self.leader_epoch,
            start_offset: self.start_offset,
            delivery_complete_count: self.deliveries.complete_count(),
            state_batches: to_state_batches!(share_update_value, changes),
        };
        context.write(ShareStateRecord::Update(key, update));
    }
}

impl CoordinatorShard for ShareShard {
    const TOPIC: &'static str = SHARE_STATE_TOPIC;

    type Record = ShareStateRecord;
    type State = BTreeMap<SharePartitionKey, SavedShareState>;
    type Transient = ();
    type Timer = Infallible;
    type Config = ShareStateTopicConfig;

    fn replay(states: &mut Self::State, record: ShareStateRecord) {
        match record {
            ShareStateRecord::Snapshot(key, None) => _ = states.remove(&key),
            ShareStateRecord::Snapshot(key, Some(snapshot)) => {
                let state = SavedShareState {
                    snapshot_epoch: snapshot.snapshot_epoch,
                    state_epoch: snapshot.state_epoch,
                    leader_epoch: snapshot.leader_epoch,
                    start_offset: snapshot.start_offset,
                    deliveries: from_state_batches!(snapshot.state_batches),
                    created_at_ms: snapshot.create_timestamp,
                    updates: 0,
                };
                states.insert(key, state);
            }
            ShareStateRecord::Update(key, update) => {
                // Pruning may have removed the snapshot before this update. The update can then be
                // ignored, because a later snapshot includes it.
                let Some(state) = states.get_mut(&key) else { return };
                state.merge(update.start_offset, &from_state_batches!(update.state_batches));
                state.leader_epoch = state.leader_epoch.max(update.leader_epoch);
                state.updates += 1;
            }
        }
    }

    fn on_loaded(_: &mut ShareContext<'_>) {}

    fn on_timer(_: &mut ShareContext<'_>, timer: Infallible) {
        match timer {}
    }
}

/// Writes snapshots of up to [`SNAPSHOTS_AT_ONCE`] states whose keys follow `after`. A state of a
/// deleted topic gets a tombstone instead. The response has the keys of all these states.
pub(crate) fn snapshot_after(
    context: &mut ShareContext<'_>,
    to: Responder<Vec<SharePartitionKey>>,
    after: Option<SharePartitionKey>,
) {
    let topics: BTreeSet<_> = context.cluster.topics.values().map(|topic| topic.id).collect();
    let states =
        context.state.range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));

    let mut keys = Vec::new();
    for (key, state) in states.take(SNAPSHOTS_AT_ONCE) {
        if topics.contains(&key.topic_id) {
            state.write_snapshot(context, key.clone());
        } else {
            context.write(ShareStateRecord::Snapshot(key.clone(), None));
        }
        keys.push(key.clone());
    }

    context.allow_several_batches();
    context.respond(to, Ok(keys));
}
