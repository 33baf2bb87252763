//! [`SubscriptionState`]: the assigned partitions with their positions.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::Uuid;

use super::StartAt;
use super::start_at::{LookupStep, OffsetLookup};
use crate::backoff::{RetryBackoff, RetrySchedule};
use crate::cluster::{Cluster, NodeId, TopicPartition};
use crate::config::ClientConfig;
use crate::metadata::{Metadata, RequestMark};
use crate::time::Instant;
use crate::warnings::{Activity, Warnings};

/// How long the consumer ignores a leader with an older epoch. After that it accepts it, because a
/// cluster that was restored from a backup never returns to the newer epoch.
const OLDER_EPOCH_TIMEOUT: Duration = Duration::from_secs(60);

/// Identifies an assignment or seek of a partition. Records that were fetched for an earlier one
/// are dropped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct FetchId(u64);

impl FetchId {
    /// Returns a first id that is far from those of other consumers, and from the end of the range.
    pub(super) fn from_seed(seed: u64) -> Self {
        // The low 32 bits of the seed become bits 31 to 62. So different starts are at least 2^31
        // apart, and the top bit is clear, so that counting up never overflows.
        Self((seed << 32) >> 1)
    }

    /// Moves to the next id, and returns it.
    pub(super) fn advance(&mut self) -> Self {
        self.0 += 1;
        *self
    }
}

/// Where the driver starts to fetch a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FetchStart {
    At(StartAt),
    /// A position that was reached before, in the topic with this id.
    Resume(FetchPosition, Uuid),
}

/// How the application wants a partition to be fetched.
#[derive(Clone, Copy, Debug)]
pub(super) struct WantedFetch {
    pub(super) id: FetchId,
    pub(super) start: FetchStart,
    pub(super) owned_topic_id: Uuid,
    pub(super) is_paused: bool,
}

/// The position in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct FetchPosition {
    pub(super) offset: i64,
    /// The leader epoch of the batch before `offset`, if known. [`FetchState::AwaitValidation`]
    /// checks it.
    pub(super) offset_epoch: Option<i32>,
}

impl FetchPosition {
    pub(super) fn new(offset: i64) -> Self {
        Self { offset, offset_epoch: None }
    }
}

/// Whether a partition can be fetched, or what must happen before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FetchState {
    /// The group's coordinator must return the committed offset.
    AwaitCommitted,
    /// The leader must return the start offset.
    AwaitOffset(OffsetLookup),
    /// The position is not in the log. The leader must return the offset for auto.offset.reset.
    AwaitReset,
    /// The position is not in the log, and auto.offset.reset is `none`. The leader must return the
    /// start of the log, and then its end, for the error.
    AwaitRange { start: Option<i64> },
    /// There is a new leader, whose log may end before the position (KIP-320).
    AwaitValidation,
    /// The partition can be fetched.
    Fetching,
}

/// The most entries in `former_positions`. It limits the memory of a consumer whose pattern keeps
/// matching new topics.
const FORMER_POSITIONS_MAX: usize = 100_000;

/// Why the consumer chooses a position itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ResetReason {
    /// The ordinary start of a group. There was no position before.
    NothingCommitted,
    OutOfRange,
    /// A new leader does not know the epoch of the last records.
    UnknownEpoch,
    TopicRecreated,
}

impl ResetReason {
    /// Returns the reason for the warning. `None` if this move neither skips nor repeats records.
    pub(super) fn explain(self, old: i64, new: i64) -> Option<&'static str> {
        match self {
            Self::NothingCommitted => None,
            // This warns even if both offsets are equal, because they belong to different logs.
            Self::TopicRecreated => {
                Some("the topic was deleted and recreated, so auto.offset.reset applies")
            }
            _ if old == new => None,
            Self::OutOfRange if old < new => Some(
                "the offset is out of range, so auto.offset.reset applies and the records in \
                 between are skipped",
            ),
            Self::OutOfRange => Some(
                "the offset is out of range, so auto.offset.reset applies and records may be read \
                 again",
            ),
            Self::UnknownEpoch => Some(
                "the new leader does not know the epoch of the last records, so auto.offset.reset \
                 applies",
            ),
        }
    }
}

/// What a partition needs after its topic id was taken from the metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TopicIdChange {
    /// Its position, or the lookup of that, is for this topic.
    Harmless,
    /// The topic was recreated before the first fetch, and the lookup of the start begins again.
    StartDiscarded,
    /// The position belongs to a deleted topic, so auto.offset.reset applies.
    PositionLost,
}

/// A follower from which the consumer reads instead of the leader (KIP-392).
#[derive(Clone, Copy, Debug)]
struct ReadReplica {
    node: NodeId,
    /// When to ask the leader again.
    valid_until: Instant,
}

/// The position that a partition had before it was revoked, or before a seek.
#[derive(Clone, Copy, Debug)]
struct FormerPosition {
    topic_id: Uuid,
    offset: i64,
}

/// A partition that the consumer reads. Kafka: `TopicPartitionState`.
#[derive(Debug)]
pub(super) struct AssignedPartition {
    /// Changes with each assignment and seek.
    pub(super) id: FetchId,
    /// When `id` changed. Responses to earlier metadata requests cannot refuse the partition.
    started_at: RequestMark,
    /// The id of the topic that the position belongs to. [`Uuid::ZERO`] if it is not known.
    pub(super) topic_id: Uuid,
    /// The id of the assigned topic (KIP-848). A recreated topic with the same name is not read.
    /// [`Uuid::ZERO`] if the partition is assigned by name.
    owned_topic_id: Uuid,
    pub(super) state: FetchState,
    /// A start that must be looked up again if the topic's id changes. `None` once a fetch has
    /// succeeded, and for the other kinds of starts. See
    /// [`update_topic_id`](SubscriptionState::update_topic_id).
    unconfirmed_start: Option<StartAt>,
    /// Set during all lookups of a reset. `position` is then still the old one.
    reset_reason: Option<ResetReason>,
    /// The position of the next fetch. The application may not have read that far.
    pub(super) position: FetchPosition,
    /// The newest leader epoch in which the position was valid. It is kept when the partition is
    /// assigned again.
    leader_epoch: Option<i32>,
    /// The topic id that `leader_epoch` belongs to, if it is from an earlier assignment.
    assigned_topic_id: Uuid,
    /// When to stop ignoring a leader whose epoch is older than `leader_epoch`.
    accept_older_epoch_at: Option<Instant>,
    /// None if the partition is read from its leader.
    read_replica: Option<ReadReplica>,
    retry: RetrySchedule,
    /// Whether the application has paused the partition.
    is_paused: bool,
    /// Whether the partition was in a full fetch, or in any response, since the assignment or seek.
    pub(super) is_reported: bool,
}

impl AssignedPartition {
    pub(super) fn is_fetchable(&self, now: Instant) -> bool {
        self.state == FetchState::Fetching && !self.is_paused && now >= self.retry.next_at
    }

    /// Returns the id of the topic to read. With KIP-848, a new topic with the same name may belong
    /// to other members (behaviour consumer_96).
    pub(super) fn wanted_topic_id(&self, topic: &str, cluster: &Cluster) -> Uuid {
        if self.owned_topic_id.is_zero() {
            cluster.topic_id(topic).unwrap_or(Uuid::ZERO)
        } else {
            self.owned_topic_id
        }
    }

    /// Takes the position of a start, or begins to wait for it.
    fn begin_at(&mut self, start: StartAt) {
        if matches!(start, StartAt::Beginning | StartAt::Timestamp(_) | StartAt::Committed) {
            self.unconfirmed_start = Some(start);
        }

        match start.first_step() {
            _ if start == StartAt::Committed => {
                self.state = FetchState::AwaitCommitted;
                self.leader_epoch = None;
            }
            LookupStep::Found(offset) => self.position.offset = offset,
            LookupStep::Ask(lookup) => self.state = FetchState::AwaitOffset(lookup),
        }
    }

    fn last_topic_id(&self) -> Uuid {
        if self.topic_id.is_zero() { self.assigned_topic_id } else { self.topic_id }
    }

    /// Returns the follower to read from instead of the leader.
    pub(super) fn read_replica(&self, now: Instant) -> Option<NodeId> {
        self.read_replica.filter(|replica| now < replica.valid_until).map(|replica| replica.node)
    }
}

/// The assigned partitions. Only the driver uses this. Managers process only the partitions that
/// have changed.
#[derive(Debug)]
pub(super) struct SubscriptionState {
    partitions: BTreeMap<TopicPartition, AssignedPartition>,
    /// The partitions that have lost their position, until they have a new one.
    former_positions: BTreeMap<TopicPartition, FormerPosition>,
    /// Changed partitions that the `Fetcher` must process.
    changed: BTreeSet<TopicPartition>,
    /// Partitions that wait for an offset from their leader, for the `OffsetsManager`.
    unpositioned: BTreeSet<TopicPartition>,
    /// When to process partitions again that had an error, or are read from a follower.
    retries: BTreeSet<(Instant, TopicPartition)>,
    /// After this time without an error, the backoff starts again with its first value.
    backoff_max: Duration,
}

impl SubscriptionState {
    pub(super) fn new(config: &ClientConfig) -> Self {
        Self {
            partitions: BTreeMap::new(),
            former_positions: BTreeMap::new(),
            changed: BTreeSet::new(),
            unpositioned: BTreeSet::new(),
            retries: BTreeSet::new(),
            backoff_max: config.retry_backoff_max,
        }
    }

    /// Applies a change of the application. Returns true if the partition starts again, after an
    /// assignment or a seek.
    pub(super) fn apply(
        &mut self,
        partition: &TopicPartition,
        wanted: WantedFetch,
        mark: RequestMark,
    ) -> bool {
        let WantedFetch { id, start, owned_topic_id, is_paused } = wanted;
        if let Some(known) = self.partitions.get_mut(partition).filter(|known| known.id == id) {
            known.is_paused = is_paused;
            self.note_change(partition);
            return false;
        }

        self.remember_position(partition);
        let before = self.partitions.get(partition);
        let mut assigned = AssignedPartition {
            id,
            started_at: mark,
            topic_id: Uuid::ZERO,
            owned_topic_id,
            state: FetchState::Fetching,
            unconfirmed_start: None,
            reset_reason: None,
            position: FetchPosition::new(0),
            leader_epoch: before.and_then(|before| before.leader_epoch),
            assigned_topic_id: before.map_or(Uuid::ZERO, AssignedPartition::last_topic_id),
            accept_older_epoch_at: None,
            read_replica: None,
            retry: RetrySchedule::default(),
            is_paused,
            is_reported: false,
        };

        match start {
            FetchStart::At(start) => assigned.begin_at(start),
            FetchStart::Resume(position, topic_id) => {
                assigned.position = position;
                assigned.topic_id = topic_id;
                assigned.leader_epoch = position.offset_epoch;
            }
        }

        let state = assigned.state;
        self.partitions.insert(partition.clone(), assigned);
        self.set_state(partition, state);
        true
    }

    /// Marks a partition as changed, so that the `Fetcher` processes it again.
    pub(super) fn note_change(&mut self, partition: &TopicPartition) {
        self.changed.insert(partition.clone());
    }

    /// Removes a partition.
    pub(super) fn remove(&mut self, partition: &TopicPartition) {
        self.remember_position(partition);
        if self.partitions.remove(partition).is_some() {
            self.changed.insert(partition.clone());
        }
    }

    fn remember_position(&mut self, partition: &TopicPartition) {
        let Some(known) = self.partitions.get(partition) else { return };
        let has_position =
            matches!(known.state, FetchState::Fetching | FetchState::AwaitValidation);
        if !has_position || known.topic_id.is_zero() {
            return;
        }

        if self.former_positions.len() >= FORMER_POSITIONS_MAX {
            self.former_positions.pop_last();
        }
        let former = FormerPosition { topic_id: known.topic_id, offset: known.position.offset };
        self.former_positions.insert(partition.clone(), former);
    }

    /// Returns why a partition is being reset, and the offset that it had.
    ///
    /// When a topic is deleted, a group revokes its partitions and the coordinator removes their
    /// offsets. If the topic is then recreated, each partition looks like one that the group has
    /// never read, and `latest` skips what was written meanwhile. Only the member's earlier
    /// position tells this from an ordinary start.
    pub(super) fn reset_of(&self, partition: &TopicPartition) -> Option<(ResetReason, i64)> {
        let known = self.partitions.get(partition)?;
        match (known.reset_reason?, self.former_positions.get(partition)) {
            (ResetReason::NothingCommitted, Some(&FormerPosition { topic_id, offset }))
                if !known.topic_id.is_zero() && known.topic_id != topic_id =>
            {
                Some((ResetReason::TopicRecreated, offset))
            }
            (reason, _) => Some((reason, known.position.offset)),
        }
    }

    pub(super) fn get(&self, partition: &TopicPartition) -> Option<&AssignedPartition> {
        self.partitions.get(partition)
    }

    /// All assigned partitions, by topic and id.
    pub(super) fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.keys()
    }

    /// Returns those assigned partitions of a topic for which the topic's metadata is newer than
    /// their assignment or seek, each with the mark of that.
    pub(super) fn answered_partitions_of(
        &self,
        topic: &Arc<str>,
        metadata: &Metadata,
    ) -> Vec<(TopicPartition, RequestMark)> {
        let first = TopicPartition::new(Arc::clone(topic), i32::MIN);
        self.partitions
            .range(first..)
            .take_while(|(partition, _)| partition.topic == *topic)
            .filter(|(_, known)| metadata.is_answered_since(topic, known.started_at))
            .map(|(partition, known)| (partition.clone(), known.started_at))
            .collect()
    }

    pub(super) fn mark_reported(&mut self, partition: &TopicPartition) {
        if let Some(known) = self.partitions.get_mut(partition) {
            known.is_reported = true;
        }
    }

    /// Moves the position after fetched batches.
    pub(super) fn advance(&mut self, partition: &TopicPartition, position: FetchPosition) {
        let Some(known) = self.partitions.get_mut(partition) else { return };
        known.position = position;
        known.retry.failures = 0;
        self.changed.insert(partition.clone());
    }

    /// Fetches a partition again after the retry backoff, which grows with each consecutive error.
    pub(super) fn retry_later(
        &mut self,
        partition: &TopicPartition,
        backoff: &mut RetryBackoff,
        now: Instant,
    ) {
        let Some(known) = self.partitions.get_mut(partition) else { return };
        if now > known.retry.next_at + self.backoff_max {
            known.retry.failures = 0;
        }

        known.retry.back_off(backoff, now);
        self.retries.insert((known.retry.next_at, partition.clone()));
        self.changed.insert(partition.clone());
    }

    /// Reports a failed attempt to fetch a partition, or to get its committed offset.
    pub(super) fn report_failure(
        &mut self,
        partition: &TopicPartition,
        cause: impl Display,
        warnings: &mut Warnings,
        now: Instant,
    ) {
        let Some(known) = self.partitions.get_mut(partition) else { return };
        let activity = match known.state {
            FetchState::AwaitCommitted => Activity::FetchCommitted,
            _ => Activity::Fetch,
        };
        warnings.note_failure(&mut known.retry.streak, activity, partition, cause, now);
    }

    /// Notes that the coordinator has answered for a partition without an error.
    pub(super) fn note_success(&mut self, partition: &TopicPartition) {
        if let Some(known) = self.partitions.get_mut(partition) {
            known.retry.streak.end();
        }
    }

    /// Notes that a fetch has succeeded. It named the topic's id, so the start is in that topic.
    pub(super) fn note_fetched(&mut self, partition: &TopicPartition) {
        if let Some(known) = self.partitions.get_mut(partition) {
            known.retry.streak.end();
            known.unconfirmed_start = None;
        }
    }

    /// Ends the backoff of a topic's partitions, because they have new leaders.
    pub(super) fn handle_topic_change(&mut self, topic: &Arc<str>) {
        let first = TopicPartition::new(Arc::clone(topic), i32::MIN);
        for (partition, known) in self.partitions.range_mut(first..) {
            if partition.topic != *topic {
                break;
            }
            known.retry.next_at = Instant::ORIGIN;
            self.changed.insert(partition.clone());
        }
    }

    /// Reads a partition from a follower, until it is time to ask the leader again.
    pub(super) fn read_from_follower(
        &mut self,
        partition: &TopicPartition,
        node: NodeId,
        valid_until: Instant,
    ) {
        let Some(known) = self.partitions.get_mut(partition) else { return };
        known.read_replica = Some(ReadReplica { node, valid_until });
        self.retries.insert((valid_until, partition.clone()));
        self.changed.insert(partition.clone());
    }

    /// Reads a partition from its leader again. Returns false if it was not read from a follower.
    pub(super) fn read_from_leader(&mut self, partition: &TopicPartition) -> bool {
        let replica =
            self.partitions.get_mut(partition).and_then(|known| known.read_replica.take());
        if replica.is_some() {
            self.changed.insert(partition.clone());
        }
        replica.is_some()
    }

    /// Updates the topic id from the metadata.
    ///
    /// ListOffsets names a topic without its id, and so does OffsetFetch before Kafka 4.2. So the
    /// consumer cannot know which topic a start was looked up in, until a fetch by id succeeds.
    /// Suppose that a topic is recreated and gets 10 records while the metadata still has the old
    /// id, and that the application then seeks to the beginning. The answer, 0, is from the new
    /// topic. If it counted as a position in the old one, the new id would apply auto.offset.reset,
    /// and `latest` would skip all 10 records. But we cannot keep the answer either, because it may
    /// as well be from the old topic. So such a start is looked up again (behaviour consumer_100).
    ///
    /// That holds for the starts that mean the same whenever they are looked up. `End`, `Tail` and
    /// an explicit offset do not, so they count as positions in the topic of the old id.
    pub(super) fn update_topic_id(
        &mut self,
        partition: &TopicPartition,
        topic_id: Uuid,
    ) -> TopicIdChange {
        let Some(known) = self.partitions.get_mut(partition) else {
            return TopicIdChange::Harmless;
        };
        if topic_id.is_zero() || known.topic_id == topic_id {
            return TopicIdChange::Harmless;
        }

        if known.topic_id.is_zero() {
            known.topic_id = topic_id;
            // A leader epoch from an earlier assignment counts only if it is of the same topic.
            if known.assigned_topic_id != topic_id || known.leader_epoch.is_none() {
                known.leader_epoch = known.position.offset_epoch;
            }
            return TopicIdChange::Harmless;
        }

        if let Some(start) = known.unconfirmed_start {
            self.discard_start(partition, start, topic_id);
            return TopicIdChange::StartDiscarded;
        }

        known.topic_id = topic_id;
        known.leader_epoch = None;
        known.position.offset_epoch = None;
        match known.state {
            // Restart the lookup, because the response in flight may be from the old log.
            FetchState::AwaitOffset(lookup) => {
                self.set_state(partition, FetchState::AwaitOffset(lookup.restarted()));
                TopicIdChange::Harmless
            }
            _ => TopicIdChange::PositionLost,
        }
    }

    /// Forgets what the lookup of a start has found, and begins it again in the topic with this id.
    fn discard_start(&mut self, partition: &TopicPartition, start: StartAt, topic_id: Uuid) {
        // If the group has no commit in the new topic, the warning names the one that is lost.
        self.remember_position(partition);
        let Some(known) = self.partitions.get_mut(partition) else { return };

        known.topic_id = topic_id;
        known.position = FetchPosition::new(0);
        known.leader_epoch = None;
        known.reset_reason = None;
        known.is_reported = false;
        known.begin_at(start);

        let state = known.state;
        self.set_state(partition, state);
    }

    /// Whether a lookup must start.
    pub(super) fn has_unpositioned(&self) -> bool {
        !self.unpositioned.is_empty()
    }

    /// Finds a new position by auto.offset.reset.
    pub(super) fn await_reset(&mut self, partition: &TopicPartition, reason: ResetReason) {
        // Keep `NothingCommitted` as the reason. Such a partition has never had a position, so it
        // loses none even if its topic is recreated.
        if let Some(known) = self.partitions.get_mut(partition)
            && known.reset_reason != Some(ResetReason::NothingCommitted)
        {
            known.reset_reason = Some(reason);
        }
        self.set_state(partition, FetchState::AwaitReset);
    }

    /// Whether the leader in the metadata is outdated: the position was read from a newer leader. A
    /// broker that is cut off from the cluster still reports itself as the leader, but lacks the
    /// newest records.
    pub(super) fn is_leader_replaced(
        &mut self,
        partition: &TopicPartition,
        leader_epoch: Option<i32>,
        now: Instant,
    ) -> bool {
        let Some(known) = self.partitions.get_mut(partition) else { return false };
        // Without a topic id, an older epoch may belong to a recreated topic, whose epochs start
        // again at 0, so the check is not possible. The same goes for the first epoch that arrives
        // with an id after an upgrade of the brokers. Setting `accept_older_epoch_at` to now lets
        // that epoch pass too.
        if known.topic_id.is_zero() {
            known.accept_older_epoch_at = Some(now);
            return false;
        }

        if leader_epoch.is_none() || leader_epoch >= known.leader_epoch {
            known.accept_older_epoch_at = None;
            return false;
        }

        let accept_at = *known.accept_older_epoch_at.get_or_insert(now + OLDER_EPOCH_TIMEOUT);
        if now >= accept_at {
            known.leader_epoch = leader_epoch;
            known.accept_older_epoch_at = None;
            return false;
        }
        true
    }

    /// Updates the leader epoch from the metadata. Returns true if the position must be validated
    /// before the next fetch. A position without an epoch cannot be validated.
    pub(super) fn await_validation(
        &mut self,
        partition: &TopicPartition,
        leader_epoch: Option<i32>,
    ) -> bool {
        let Some(known) = self.partitions.get_mut(partition) else { return false };
        if leader_epoch <= known.leader_epoch {
            return false;
        }

        if known.leader_epoch.is_none() || known.position.offset_epoch.is_none() {
            known.leader_epoch = leader_epoch;
            return false;
        }

        self.set_state(partition, FetchState::AwaitValidation);
        true
    }

    /// Continues at a position that is valid for the leader of this epoch.
    pub(super) fn complete(
        &mut self,
        partition: &TopicPartition,
        position: FetchPosition,
        leader_epoch: Option<i32>,
    ) {
        if let Some(known) = self.partitions.get_mut(partition) {
            known.position = position;
            known.reset_reason = None;
            known.leader_epoch = leader_epoch.max(known.leader_epoch);
            known.retry.failures = 0;
        }
        self.former_positions.remove(partition);
        self.set_state(partition, FetchState::Fetching);
    }

    pub(super) fn set_state(&mut self, partition: &TopicPartition, state: FetchState) {
        let Some(known) = self.partitions.get_mut(partition) else { return };
        known.state = state;
        self.changed.insert(partition.clone());
        if state == FetchState::Fetching {
            self.unpositioned.remove(partition);
        } else {
            self.unpositioned.insert(partition.clone());
        }
    }

    /// Takes the partitions that have changed since the last call, and those whose backoff is over.
    pub(super) fn take_changed(&mut self, now: Instant) -> BTreeSet<TopicPartition> {
        while self.next_retry_at() <= now
            && let Some((_, partition)) = self.retries.pop_first()
        {
            self.changed.insert(partition);
        }
        std::mem::take(&mut self.changed)
    }

    /// Returns when the next backoff is over.
    pub(super) fn next_retry_at(&self) -> Instant {
        self.retries.first().map_or(Instant::FAR_FUTURE, |(at, _)| *at)
    }

    /// Takes the partitions that need an offset from their leader.
    pub(super) fn take_unpositioned(&mut self) -> BTreeSet<TopicPartition> {
        std::mem::take(&mut self.unpositioned)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A subscription with partition 0 of topic `t`, at offset 5.
    fn subscription() -> (SubscriptionState, TopicPartition) {
        let mut subscription = SubscriptionState::new(&ClientConfig::default());
        let partition = TopicPartition::new("t", 0);
        let start = FetchStart::At(StartAt::Offset(5));
        let wanted = WantedFetch {
            id: FetchId::default(),
            start,
            owned_topic_id: Uuid::ZERO,
            is_paused: false,
        };
        subscription.apply(&partition, wanted, RequestMark::default());
        subscription.take_changed(Instant::ORIGIN);
        (subscription, partition)
    }

    #[test]
    fn consumer_15_newer_leader_epoch_validates_the_position() {
        let (mut subscription, partition) = subscription();
        assert!(
            !subscription.await_validation(&partition, Some(3)),
            "this is the first known epoch"
        );
        assert!(
            !subscription.await_validation(&partition, Some(4)),
            "no batch was read, so no epoch to compare"
        );
        subscription.advance(&partition, FetchPosition { offset: 9, offset_epoch: Some(4) });
        for epoch in [None, Some(3), Some(4)] {
            assert!(!subscription.await_validation(&partition, epoch), "{epoch:?}");
        }
        assert!(subscription.await_validation(&partition, Some(5)));
        assert_eq!(subscription.take_unpositioned().len(), 1);
        let position = subscription.get(&partition).expect("assigned").position;
        subscription.complete(&partition, position, Some(5));
        assert!(!subscription.await_validation(&partition, Some(5)), "once");
    }

    #[test]
    fn backoff_of_a_partition_grows_until_records_come() {
        let (mut subscription, partition) = subscription();
        let mut now = Instant::from_millis(10_000);
        let mut backoff = RetryBackoff::new(Duration::from_millis(100), Duration::from_secs(1), 1);
        let mut pauses = Vec::new();
        for attempt in 0..6 {
            if attempt == 4 {
                subscription.advance(&partition, FetchPosition::new(6));
            }
            subscription.retry_later(&partition, &mut backoff, now);
            assert!(!subscription.get(&partition).expect("assigned").is_fetchable(now));
            subscription.take_changed(now);
            let retry_at = subscription.next_retry_at();
            pauses.push((retry_at - now).as_millis());
            now = retry_at;
            assert_eq!(subscription.take_changed(now).len(), 1, "the partition is processed again");
        }
        for (pause, expected) in pauses.iter().zip([100, 200, 400, 800, 100, 200]) {
            assert!((expected * 79 / 100..=expected * 121 / 100).contains(pause), "{pauses:?}");
        }
    }
}
