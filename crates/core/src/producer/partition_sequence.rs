//! The sequence numbers of a partition, and the batches whose result is unknown.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::records::increment_sequence;
use milena_protocol::{ErrorCode, Uuid};

use super::ProduceError;
use super::batch_state::{Action, BatchEvent};
use super::completion::Outcome;
use super::policy::{Guarantee, Policy};
use super::producer_batch::{FormerTopicSequence, ProducerBatch, ProducerIdentity, Sequence};
use super::producer_state::ProducerState;
use crate::metadata::Metadata;
use crate::network::NodeId;
use crate::time::Instant;

/// How many former topics of the same name the partition remembers.
const FORMER_TOPICS_MAX: usize = 4;

/// How long a broker must keep answering that it does not have a possibly written batch before the
/// producer believes it. If that broker is a former leader, the other brokers learn of its
/// successor within this time, unless they are isolated.
const LEADER_CHECK_MIN: Duration = Duration::from_secs(5);

/// How long after an acknowledgement we assume that the leader still has the producer's state, and
/// so allow several batches in flight.
///
/// The time is short because brokers expire that state by record timestamps: if the records carry
/// old timestamps, it can vanish at any moment. Being cautious costs only one round trip after each
/// idle period.
const STATE_TRUSTED_FOR: Duration = Duration::from_millis(250);

/// A value for `PartitionSequence::unresolved` that is beyond every real batch. No acknowledgement
/// can clear it, so it forces a new producer epoch.
const NEVER_ACKNOWLEDGED: u64 = u64::MAX;

/// The sequence of a partition's batches (KIP-98). Without idempotence it has no producer id, and
/// most functions do nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct PartitionSequence {
    identity: Option<ProducerIdentity>,
    next: i32,
    /// Whether to send only one batch at a time, until one is acknowledged. After a failure, this
    /// avoids resending up to five batches that would all fail again.
    ///
    /// At the start of a sequence, after a pause and at a new leader it protects the order: a
    /// broker without state for this producer accepts any sequence number. If the first batch
    /// failed and the second one was written, the first could only be written after it.
    pub(crate) is_probing: bool,
    /// The former topic that the current sequence belongs to, if the topic was recreated.
    former_topic_id: Option<Uuid>,
    /// Whether a batch of this sequence was sent in a request without topic ids (Produce 12 or
    /// older).
    pub(crate) was_sent_by_name: bool,
    /// The sequences of former topics. Outdated metadata may return to one of them.
    former_topics: Vec<FormerTopic>,
    /// The position (`ProducerBatch::order`) of a batch that has failed, and may have left a gap in
    /// the sequence numbers. The responses to the following batches show whether there is a gap.
    /// Until then, the producer sends no new batch (behaviour idempotence_33).
    unresolved: Option<u64>,
    leader_check: Option<LeaderCheck>,
    last_acknowledgement: Option<Acknowledgement>,
}

/// Where the sequence stood when its topic was replaced.
#[derive(Clone, Copy, Debug)]
struct FormerTopic {
    id: Uuid,
    identity: ProducerIdentity,
    next: i32,
}

/// The latest acknowledgement in this sequence. It does not prove that earlier batches were
/// written, because a broker without state for the producer accepts any sequence number (behaviour
/// idempotence_60).
#[derive(Clone, Copy, Debug)]
struct Acknowledgement {
    node: NodeId,
    at: Instant,
    /// The highest `order` that was acknowledged in this sequence.
    order: u64,
}

/// A broker claims not to have a possibly written batch, and the producer asks the others whether
/// that broker is really the leader.
#[derive(Clone, Copy, Debug)]
struct LeaderCheck {
    node: NodeId,
    since: Instant,
    /// The metadata version at the start of the check.
    version: u64,
}

impl PartitionSequence {
    /// Whether a failed batch may have left a gap in the sequence numbers.
    pub(crate) fn is_unresolved(&self) -> bool {
        self.unresolved.is_some()
    }

    /// The producer id and epoch of the sequence. `None` before its first batch.
    pub(crate) fn identity(&self) -> Option<ProducerIdentity> {
        self.identity
    }

    /// Whether the sequence belongs to an earlier epoch or producer id.
    pub(crate) fn is_older_than(&self, current: ProducerIdentity) -> bool {
        self.identity.is_some_and(|identity| identity != current)
    }

    /// Whether the sequence belongs to a topic that was deleted and recreated.
    pub(crate) fn belongs_to_former_topic(&self) -> bool {
        self.former_topic_id.is_some()
    }

    /// Assigns sequence numbers to a batch before it is sent for the first time.
    pub(crate) fn assign(&mut self, batch: &mut ProducerBatch, current: ProducerIdentity) {
        if batch.sequence.is_some() {
            return;
        }

        if self.identity.is_none() {
            self.identity = Some(current);
            self.is_probing = true;
        }

        let identity = self.identity.unwrap_or(current);
        batch.sequence = Some(Sequence { identity, base: self.next });
        let records = i32::try_from(batch.records).unwrap_or(i32::MAX);
        self.next = increment_sequence(self.next, records);
    }

    /// Handles the acknowledgement of the batch with this `order`. The leader now expects the
    /// sequence number after it. Returns the highest `order` that was acknowledged in this
    /// sequence.
    pub(crate) fn note_acknowledgement(&mut self, order: u64, node: NodeId, now: Instant) -> u64 {
        self.leader_check = None;
        let highest = self.last_acknowledgement.map_or(order, |last| last.order.max(order));
        self.last_acknowledgement = Some(Acknowledgement { node, at: now, order: highest });

        if self.unresolved.is_some_and(|unresolved| unresolved <= order) {
            self.unresolved = None;
        }
        highest
    }

    /// Whether `node` has just shown that it has the producer's state, so that it refuses a batch
    /// after a missing one (behaviour idempotence_61).
    pub(crate) fn is_known_to(&self, node: NodeId, now: Instant) -> bool {
        self.last_acknowledgement
            .is_some_and(|last| last.node == node && now < last.at + STATE_TRUSTED_FOR)
    }

    /// Handles a batch that has failed permanently, and that may be missing from the log.
    pub(crate) fn mark_unresolved(&mut self, batch: &ProducerBatch) {
        // Suppose that the batch 10..=19 expires without a response. The leader now expects either
        // 10 or 20, and we cannot tell which. Reusing 10..=19 for new records would lose them if
        // the leader has the expired batch, because it would acknowledge them as a duplicate.
        // Starting a new epoch at once is not safe either: if 20..=29 is in doubt, it could be
        // written in both epochs.
        //
        // So the partition sends only its batches in doubt, unchanged. If one at or after this
        // batch is acknowledged, the sequence continues. Otherwise `resolve` starts a new epoch
        // when no doubt is left.
        if batch.sequence.is_some() {
            self.unresolved = self.unresolved.max(Some(batch.order));
        }
    }

    /// Fails the records of a batch that may have sequence numbers.
    pub(crate) fn fail(&mut self, batch: &ProducerBatch, failure: Outcome) {
        self.mark_unresolved(batch);
        batch.complete(failure);
    }

    /// Marks the current sequence as unusable, because it has a gap, the partition was recreated,
    /// or the producer has given up its id.
    pub(crate) fn invalidate(&mut self) {
        if self.identity.is_some() {
            self.unresolved = Some(NEVER_ACKNOWLEDGED);
        }
    }

    /// Notes that `node` claims not to have a possibly written batch. The check goes on until a
    /// batch is acknowledged, or the sequence ends.
    pub(crate) fn begin_leader_check(&mut self, node: NodeId, metadata: &Metadata, now: Instant) {
        if self.leader_check.is_none_or(|check| check.node != node) {
            self.leader_check = Some(LeaderCheck { node, since: now, version: metadata.version() });
        }
    }

    /// Whether to believe that `node` is the leader, when it claims not to have a possibly written
    /// batch. `leader` is the one in the metadata.
    ///
    /// The metadata of a former leader proves nothing. So the producer believes `node` only if it
    /// has given this answer for a while, other brokers have responded in that time, and it is
    /// still the known leader.
    pub(crate) fn is_leader_confirmed(
        &self,
        node: NodeId,
        leader: Option<NodeId>,
        metadata: &Metadata,
        now: Instant,
    ) -> bool {
        if metadata.cluster().nodes().len() < 2 {
            return true;
        }

        let Some(check) = self.leader_check else { return false };
        check.node == node
            && leader == Some(node)
            && now >= check.since + LEADER_CHECK_MIN
            && metadata.has_response_from_another(node, check.version)
    }

    /// Handles a partition whose topic was recreated: the topic id changes from `former` to `id`,
    /// and the log is a new one (behaviour field_10).
    ///
    /// The sequence ends with its topic only if all of its batches were addressed to that topic's
    /// id. A request with the name reaches whichever topic has the name, so the new log may have a
    /// batch before the producer has heard of the new id. With new sequence numbers, that batch
    /// would be written again. So such a sequence goes on, as in Java: the new leader either knows
    /// it, or accepts any start.
    ///
    /// In a transaction, the end of the sequence causes an abort. That is right if the former topic
    /// has acknowledged a record of the transaction, because a commit would lack it. Otherwise all
    /// of its batches for this partition are still here, so the sequence goes on too, unless one
    /// that is in flight is yet acknowledged. That is the usual case for the first transaction
    /// after a recreation (behaviour transaction_errors_12).
    pub(crate) fn change_topic(
        &mut self,
        former: Uuid,
        id: Uuid,
        waiting: &mut VecDeque<ProducerBatch>,
        policy: Policy,
        transaction_started_at: Option<Instant>,
    ) {
        let is_transaction_intact = transaction_started_at.is_some_and(|started_at| {
            self.last_acknowledgement.is_none_or(|last| last.at < started_at)
        });
        let may_be_in_new_log = self.was_sent_by_name && policy.guarantee == Guarantee::Idempotent;

        if is_transaction_intact || may_be_in_new_log {
            self.is_probing = true;
        } else {
            self.end_with_topic(former);
        }

        if self.identity.is_none() {
            self.restore_former_sequence(id, waiting, policy);
        }
    }

    /// Ends the sequence, because it belongs to a deleted topic with this id.
    pub(crate) fn end_with_topic(&mut self, former: Uuid) {
        if !former.is_zero() && self.identity.is_some() {
            self.former_topic_id = self.former_topic_id.or(Some(former));
            self.invalidate();
        }
    }

    /// Ends the sequence because the client has changed its cluster. Call it only if no batch is in
    /// flight (behaviour metadata_62).
    ///
    /// A producer id means something only in the cluster that has assigned it. Suppose that we had
    /// the id 0, and that the new cluster has given 0 to another producer, which has written the
    /// sequence number 0. If our sequence went on, as it does for a topic that is addressed by its
    /// name, the leader would acknowledge our batch as a duplicate without writing it.
    pub(crate) fn change_cluster(&mut self, waiting: &mut VecDeque<ProducerBatch>, policy: Policy) {
        *self = Self::default();
        for batch in waiting {
            batch.apply(BatchEvent::TopicReplaced, policy);
            batch.sequence = None;
            batch.former_sequences.clear();
        }
    }

    /// Remembers the sequence of a former topic. If the metadata was only outdated and returns to
    /// that topic, the waiting batches must use their old sequence numbers, because they may
    /// already be written there.
    fn save_former_sequence(
        &mut self,
        topic_id: Uuid,
        waiting: &mut VecDeque<ProducerBatch>,
        policy: Policy,
    ) {
        let Some(identity) = self.identity else { return };

        if self.former_topics.len() == FORMER_TOPICS_MAX {
            let forgotten = self.former_topics.remove(0).id;
            for batch in &mut *waiting {
                batch.former_sequences.retain(|former| former.topic_id != forgotten);
            }
        }
        self.former_topics.push(FormerTopic { id: topic_id, identity, next: self.next });

        for batch in waiting {
            if let Some(sequence) = batch.sequence {
                let attempted_epoch = batch.attempted_epoch;
                let state = batch.state();
                batch.former_sequences.push(FormerTopicSequence {
                    topic_id,
                    sequence,
                    attempted_epoch,
                    state,
                });
            }
            batch.apply(BatchEvent::TopicReplaced, policy);
        }
    }

    /// Continues with the sequence of a former topic, if the metadata has returned to it.
    fn restore_former_sequence(
        &mut self,
        id: Uuid,
        waiting: &mut VecDeque<ProducerBatch>,
        policy: Policy,
    ) {
        let Some(place) = self.former_topics.iter().position(|former| former.id == id) else {
            return;
        };

        let FormerTopic { identity, next, .. } = self.former_topics.remove(place);
        self.identity = Some(identity);
        self.next = next;
        self.is_probing = true;

        for batch in waiting {
            let Some(place) =
                batch.former_sequences.iter().position(|former| former.topic_id == id)
            else {
                continue;
            };

            let former = batch.former_sequences.remove(place);
            batch.sequence = Some(former.sequence);
            batch.attempted_topic = id;
            batch.attempted_epoch = former.attempted_epoch;
            batch.apply(BatchEvent::TopicRestored(former.state), policy);
        }
    }

    /// Starts a new sequence if the current one is unusable and no batch has an unknown result.
    /// Call it only if no batch is in flight. `topic_id` is the partition's current topic, and
    /// `waiting` are its batches to be sent again.
    ///
    /// The waiting batches get new sequence numbers when they are sent. This is safe, because the
    /// leader has confirmed that it has none of those that might have been written (behaviour
    /// idempotence_62). A topic that was recreated has none of them either.
    pub(crate) fn resolve(
        &mut self,
        topic_id: Uuid,
        waiting: &mut VecDeque<ProducerBatch>,
        policy: Policy,
        state: &mut ProducerState,
    ) {
        if !self.is_unresolved() {
            return;
        }

        // A doubt about the log of a former topic does not matter for the new one.
        if !self.belongs_to_former_topic() && waiting.iter().any(ProducerBatch::is_in_doubt) {
            return;
        }

        let former_topic_id = self.former_topic_id.take();
        let acknowledgement = self.last_acknowledgement.take();
        match (former_topic_id, acknowledgement) {
            (Some(former), _) => self.save_former_sequence(former, waiting, policy),
            (None, Some(acknowledgement)) => {
                handle_overtaken(waiting, acknowledgement.order, policy);
            }
            (None, None) => {}
        }

        if let Some(identity) = self.identity.take() {
            state.bump(identity);
        }
        self.unresolved = None;
        self.leader_check = None;
        self.next = 0;
        self.was_sent_by_name = false;
        for batch in &mut *waiting {
            batch.sequence = None;
        }

        if former_topic_id.is_some() {
            self.restore_former_sequence(topic_id, waiting, policy);
        }
    }
}

/// Handles the waiting batches that a later, acknowledged batch has overtaken. A leader that knows
/// the producer rejects any batch that follows a gap, so this leader must have lost the producer's
/// state. Each overtaken batch is either written out of order or failed.
fn handle_overtaken(waiting: &mut VecDeque<ProducerBatch>, order: u64, policy: Policy) {
    waiting.retain_mut(|batch| {
        if batch.order >= order {
            return true;
        }

        let topic = Arc::clone(batch.completion().topic());
        let partition = batch.completion().partition();
        if batch.apply(BatchEvent::Overtaken, policy) != Action::Fail {
            tracing::warn!(
                %topic,
                partition,
                "a batch is written after later ones: the leader had lost the producer's state"
            );
            return true;
        }

        let message = "the leader has lost the producer's state, so it is unknown whether it has \
                       the record";
        let message = Some(message.into());
        let code = ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER;
        batch.complete(Outcome::Failed(ProduceError::Refused { topic, partition, code, message }));
        false
    });
}
