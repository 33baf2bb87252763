//! [`OffsetFetchManager`]: fetches committed offsets. Kafka: a part of `CommitRequestManager`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use milena_protocol::messages::{OffsetFetchRequest, OffsetFetchResponse};
use milena_protocol::{ErrorCode, Uuid};

use super::{ConsumerTurn, GroupConfig, GroupProtocol, OffsetsByPartition};
use crate::backoff::RetrySchedule;
use crate::client::{CallReceiver, Completion, RequestManager, Slot, UnsentRequest};
use crate::cluster::TopicPartition;
use crate::consumer::partition_offsets::ResumePoint;
use crate::consumer::{ConsumerState, FetchId, FetchState, ResetReason, errors};
use crate::error::Error;
use crate::metadata::RefreshReason;
use crate::network::RequestToken;
use crate::requests::{FetchOffsets, OffsetAndMetadata, TopicIds, committed_offsets};
use crate::time::Instant;

/// A lookup of committed offsets that the application waits for.
#[derive(Debug)]
pub(super) struct CommittedCall {
    pub(super) partitions: BTreeSet<TopicPartition>,
    pub(super) deadline: Instant,
    pub(super) slot: Slot<OffsetsByPartition>,
}

/// The request for the start positions of partitions. There is only one at a time.
#[derive(Debug)]
struct PositionLookup {
    token: RequestToken,
    partitions: BTreeMap<TopicPartition, RequestedStart>,
    topic_ids: TopicIds,
}

/// For which assignment or seek, and for which topic, a committed offset was requested.
#[derive(Clone, Copy, Debug)]
struct RequestedStart {
    id: FetchId,
    /// [`Uuid::ZERO`] if the topic's id was not known yet.
    topic_id: Uuid,
}

/// Fetches the committed offsets of new partitions, and those that the application asks for.
#[derive(Debug)]
pub(super) struct OffsetFetchManager {
    config: Arc<GroupConfig>,
    new_calls: CallReceiver<CommittedCall>,
    lookup: Option<PositionLookup>,
    /// Partitions that are asked for again after the backoff.
    failed: BTreeSet<TopicPartition>,
    retry: RetrySchedule,
    /// The application's lookups, each with a request of its own.
    calls: BTreeMap<RequestToken, CommittedCall>,
}

impl OffsetFetchManager {
    pub(super) fn new(config: &Arc<GroupConfig>, new_calls: CallReceiver<CommittedCall>) -> Self {
        Self {
            config: Arc::clone(config),
            new_calls,
            lookup: None,
            failed: BTreeSet::new(),
            retry: RetrySchedule::default(),
            calls: BTreeMap::new(),
        }
    }

    fn submit(
        &self,
        request: FetchOffsets,
        deadline: Instant,
        turn: &mut ConsumerTurn<'_>,
    ) -> RequestToken {
        let request = UnsentRequest { retries_lost: true, ..UnsentRequest::new(request, deadline) };
        turn.client.submit(self.config.coordinator(), request, turn.now)
    }

    /// Fetches the committed offsets of all partitions that need one, in one request.
    fn look_up_positions(&mut self, turn: &mut ConsumerTurn<'_>) {
        let ConsumerState { group, subscription, .. } = &mut *turn.state;
        let due: Vec<_> = group
            .unpositioned
            .extract_if(.., |partition| !group.committing.contains(partition))
            .collect();
        let cluster = turn.client.metadata.cluster();
        let mut partitions = BTreeMap::new();
        for partition in due {
            if let Some(known) = subscription.get(&partition)
                && known.state == FetchState::AwaitCommitted
            {
                let topic_id = known.wanted_topic_id(&partition.topic, cluster);
                partitions.insert(partition, RequestedStart { id: known.id, topic_id });
            }
        }
        if partitions.is_empty() {
            return;
        }

        let topics = partitions.iter().map(|(partition, start)| (&partition.topic, start.topic_id));
        let topic_ids = TopicIds::new(topics);

        // Only a KIP-848 coordinator checks the member id and epoch of this request.
        let names_member =
            self.config.protocol == GroupProtocol::Consumer && group.member.has_generation();
        let member =
            names_member.then_some((group.member.member_id.as_str(), group.member.generation));
        let request = FetchOffsets::of_partitions(
            &self.config.group_id,
            member,
            partitions.keys(),
            &topic_ids,
        );

        let token = self.submit(request, Instant::FAR_FUTURE, turn);
        self.lookup = Some(PositionLookup { token, partitions, topic_ids });
    }

    fn handle_positions(
        &mut self,
        lookup: PositionLookup,
        completion: &Completion,
        turn: &mut ConsumerTurn<'_>,
    ) {
        let outcome =
            turn.client.decode::<OffsetFetchRequest>(completion, turn.now).map_err(Error::from);
        let mut offsets = outcome.and_then(|response| {
            committed_offsets(response, &lookup.topic_ids).map_err(Error::from_code)
        });

        for (partition, requested) in lookup.partitions {
            // Ignore the offset if the partition has had a seek since the request, because the seek
            // has priority (behaviour field_38). Ignore it after a new assignment too, because
            // another member may have committed in between (behaviour field_31).
            let Some(known) = turn.state.subscription.get(&partition) else { continue };
            if known.id != requested.id {
                continue;
            }

            // The topic was recreated while the request was in flight, so the offset may be one of
            // the deleted topic.
            if !requested.topic_id.is_zero() && requested.topic_id != known.topic_id {
                turn.state.group.unpositioned.insert(partition);
                continue;
            }

            let offset = match &mut offsets {
                Ok(offsets) => match offsets.remove(&partition) {
                    Some(offset) => offset.map_err(Error::from_code),
                    None => Err(errors::partition_missing(&partition)),
                },
                Err(error) => Err(error.clone()),
            };
            match offset {
                Ok(offset) => self.start(&partition, offset, turn.state),
                Err(error) => self.ask_again(partition, error, turn),
            }
        }

        if self.failed.is_empty() {
            self.retry.reset();
        } else {
            self.retry.back_off(turn.client.backoff(), turn.now);
        }
    }

    fn start(
        &self,
        partition: &TopicPartition,
        committed: Option<OffsetAndMetadata>,
        state: &mut ConsumerState,
    ) {
        let offset = committed.as_ref().map(|committed| committed.offset);
        state.subscription.note_success(partition);
        state.buffer.with_offsets(partition, |offsets| offsets.commit_fetched(offset));

        match (committed, inherited_start(partition, state)) {
            (Some(committed), _) => {
                // If the leader's epoch is newer, the position is validated first (behaviour
                // field_32).
                state.move_to(partition, committed.position(), committed.leader_epoch);
            }
            (None, Some(ResumePoint { position, topic_id })) => {
                tracing::info!(
                    %partition,
                    offset = position.offset,
                    "the group has no commit: continuing where the session has timed out"
                );
                // The metadata may lack the topic after a long outage. With the old id attached,
                // the start is looked up again if the topic turns out to be a new one (behaviour
                // consumer_100).
                state.subscription.update_topic_id(partition, topic_id);
                state.move_to(partition, position, position.offset_epoch);
            }
            (None, None) if self.config.consumer.reset_lookup().is_some() => {
                state.subscription.await_reset(partition, ResetReason::NothingCommitted);
            }
            (None, None) => {
                state.fail(partition, errors::nothing_committed(partition, &self.config.group_id));
            }
        }
    }

    /// Retries the lookup after an error. We must never treat an error as "no committed offset",
    /// because auto.offset.reset would then skip or repeat records (behaviour field_37).
    fn ask_again(&mut self, partition: TopicPartition, error: Error, turn: &mut ConsumerTurn<'_>) {
        let advice = match error.code() {
            Some(ErrorCode::UNSTABLE_OFFSET_COMMIT) => {
                " (an open transaction has offsets of this group)"
            }
            _ => "",
        };
        let cause = format_args!("{error}{advice}");
        turn.state.subscription.report_failure(&partition, cause, turn.client.warnings(), turn.now);

        match error.code() {
            Some(code @ (ErrorCode::STALE_MEMBER_EPOCH | ErrorCode::UNKNOWN_MEMBER_ID)) => {
                turn.state.group.commit_refusal = Some(code);
            }
            Some(code @ ErrorCode::UNKNOWN_TOPIC_ID) => {
                turn.client.metadata.request_update(RefreshReason::Stale(code));
            }
            Some(code) if error.is_retriable() => {
                turn.client.note_coordinator_error(&self.config.coordinator(), code);
            }
            _ => turn.state.report(
                &partition,
                errors::start_unavailable(&partition, &self.config.group_id, error),
            ),
        }

        self.failed.insert(partition);
    }

    fn handle_call(&mut self, completion: Completion, turn: &mut ConsumerTurn<'_>) {
        let response = turn.client.decode::<OffsetFetchRequest>(&completion, turn.now);
        let outcome = match response.map(all_offsets_of) {
            Ok(Ok(offsets)) => Ok(offsets),
            Ok(Err(LookupRefusal { code, .. })) if code.is_retriable() => {
                return turn.client.retry(completion, code, turn.now);
            }
            Ok(Err(LookupRefusal { partition, code })) => {
                Err(errors::committed_unavailable(&self.config.group_id, partition.as_ref(), code))
            }
            Err(failure) => Err(Error::from_failure(failure, turn.client.metadata.cluster())),
        };

        if let Some(mut call) = self.calls.remove(&completion.token) {
            call.slot.complete(outcome);
        }
    }
}

/// Returns the start of a partition that has no commit and returns after a session timeout.
fn inherited_start(partition: &TopicPartition, state: &ConsumerState) -> Option<ResumePoint> {
    let topic_id = state.subscription.get(partition)?.topic_id;
    state.buffer.with_offsets(partition, |offsets| offsets.inherited_start(topic_id))?
}

/// The first error in the response to a lookup of the application.
struct LookupRefusal {
    /// None if the error concerns the whole group.
    partition: Option<TopicPartition>,
    code: ErrorCode,
}

/// Returns the committed offsets in a response, unless it has any error.
fn all_offsets_of(response: OffsetFetchResponse) -> Result<OffsetsByPartition, LookupRefusal> {
    let offsets = committed_offsets(response, &TopicIds::default())
        .map_err(|code| LookupRefusal { partition: None, code })?;

    let mut found = OffsetsByPartition::new();
    for (partition, offset) in offsets {
        match offset {
            Ok(Some(offset)) => {
                found.insert(partition, offset);
            }
            Ok(None) => {}
            Err(code) => return Err(LookupRefusal { partition: Some(partition), code }),
        }
    }
    Ok(found)
}

impl RequestManager<ConsumerState> for OffsetFetchManager {
    fn poll(&mut self, turn: &mut ConsumerTurn<'_>) -> Instant {
        for call in self.new_calls.drain() {
            let request = FetchOffsets::of_partitions(
                &self.config.group_id,
                None,
                &call.partitions,
                &TopicIds::default(),
            );
            self.calls.insert(self.submit(request, call.deadline, turn), call);
        }

        if turn.now >= self.retry.next_at {
            turn.state.group.unpositioned.extend(std::mem::take(&mut self.failed));
        }
        if self.lookup.is_none() {
            self.look_up_positions(turn);
        }

        if self.failed.is_empty() { Instant::FAR_FUTURE } else { self.retry.next_at }
    }

    fn handle_completion(&mut self, completion: Completion, turn: &mut ConsumerTurn<'_>) {
        match self.lookup.take_if(|lookup| lookup.token == completion.token) {
            Some(lookup) => self.handle_positions(lookup, &completion, turn),
            None => self.handle_call(completion, turn),
        }
    }
}
