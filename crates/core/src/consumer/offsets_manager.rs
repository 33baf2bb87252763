//! [`OffsetsManager`]: looks up offsets of partitions. Kafka: `OffsetsRequestManager`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use milena_protocol::ErrorCode;
use milena_protocol::records::NO_TIMESTAMP;

use super::consumer_handle::OffsetsCall;
use super::default_starts::DefaultStarts;
use super::offset_query::{FoundOffset, OffsetQuery, OffsetTarget, QueriedOffset, QueryOutcome};
use super::start_at::{EARLIEST_TIMESTAMP, LookupStep, OffsetLookup};
use super::{
    ConsumerConfig, ConsumerState, FetchId, FetchPosition, FetchState, OffsetAndTimestamp, Offsets,
    ResetReason, errors,
};
use crate::client::{CallReceiver, Completion, RequestManager, Slot, Turn};
use crate::cluster::TopicPartition;
use crate::error::Error;
use crate::invariant::bug;
use crate::metadata::{Metadata, MetadataChange, RequestMark};
use crate::network::RequestFailure;
use crate::time::{Instant, WallClock};
use crate::warnings::Warnings;

/// The purpose of a query.
#[derive(Debug)]
enum Purpose {
    /// A call of the application.
    Call(WaitingCall),
    /// Finds positions that are not known yet, or not in the log.
    Position,
    /// Validates positions after a change of the leader.
    Validation,
    /// Finds out whether the default of auto.offset.reset has skipped any records.
    SkippedRecords(DefaultStarts),
}

#[derive(Debug)]
struct WaitingCall {
    slot: Slot<Offsets>,
    /// The partitions whose lookup is not complete.
    lookups: BTreeMap<TopicPartition, OffsetLookup>,
    falls_back_to_end: bool,
    found: Offsets,
    /// `called_at` in milliseconds since the Unix epoch.
    wall_millis: i64,
    called_at: Instant,
    /// `called_at` among the metadata requests.
    mark: RequestMark,
    deadline: Instant,
}

#[derive(Debug)]
struct Query {
    purpose: Purpose,
    asked: OffsetQuery,
}

/// Looks up offsets for calls of the application and for auto.offset.reset, and finds where the log
/// of a new leader differs from that of the old one (KIP-320).
#[derive(Debug)]
pub(super) struct OffsetsManager {
    config: Arc<ConsumerConfig>,
    new_calls: CallReceiver<OffsetsCall>,
    clock: WallClock,
    /// At most one query for each waiting call, and one for each turn in which partitions have lost
    /// their position.
    queries: Vec<Query>,
}

impl OffsetsManager {
    pub(super) fn new(
        config: &Arc<ConsumerConfig>,
        new_calls: CallReceiver<OffsetsCall>,
        clock: WallClock,
    ) -> Self {
        Self { config: Arc::clone(config), new_calls, clock, queries: Vec::new() }
    }

    fn take_calls(&mut self, turn: &mut Turn<'_, ConsumerState>) {
        for OffsetsCall { starts, falls_back_to_end, deadline, slot } in self.new_calls.drain() {
            let mut call = WaitingCall {
                slot,
                lookups: BTreeMap::new(),
                falls_back_to_end,
                found: Offsets::new(),
                wall_millis: self.clock.millis_at(turn.now),
                called_at: turn.now,
                mark: turn.client.metadata.mark(),
                deadline,
            };

            let mut asked = OffsetQuery::default();
            for (partition, start) in starts {
                call.take_step(partition, start.first_step(), FoundOffset::default(), &mut asked);
            }
            self.queries.push(Query { purpose: Purpose::Call(call), asked });
        }
    }

    /// Starts queries for partitions whose position is unknown or must be validated.
    fn query_positions(
        &mut self,
        unpositioned: &BTreeSet<TopicPartition>,
        turn: &mut Turn<'_, ConsumerState>,
    ) {
        if unpositioned.is_empty() {
            return;
        }

        // Remove these partitions from earlier queries, so that a late response to one of those is
        // not taken as the answer to the new query.
        for query in &mut self.queries {
            if matches!(query.purpose, Purpose::Position | Purpose::Validation) {
                query.asked.retain(|partition, _| !unpositioned.contains(partition));
            }
        }

        let state = &mut *turn.state;
        let mut lookups = OffsetQuery::default();
        let mut validations = OffsetQuery::default();
        for partition in unpositioned {
            let Some(known) = state.subscription.get(partition) else { continue };
            if let Some(lookup) = lookup_of(known.state, &self.config) {
                let timestamp = lookup.timestamp(self.clock.millis_at(turn.now));
                lookups.insert(partition.clone(), known.id, OffsetTarget::Timestamp(timestamp));
            } else if known.state == FetchState::AwaitReset {
                // auto.offset.reset is `none`. The error names the range of the log, so look that
                // up.
                state.subscription.set_state(partition, FetchState::AwaitRange { start: None });
                turn.poll_again = true;
            } else if known.state == FetchState::AwaitValidation
                && let Some(epoch) = known.position.offset_epoch
            {
                validations.insert(partition.clone(), known.id, OffsetTarget::EndOfEpoch(epoch));
            }
        }

        for (purpose, asked) in [(Purpose::Position, lookups), (Purpose::Validation, validations)] {
            if !asked.is_done() {
                self.queries.push(Query { purpose, asked });
            }
        }
    }

    /// Looks up the log start offsets of these partitions. They have their positions already, so no
    /// fetch waits for this.
    fn query_skipped_records(&mut self, starts: DefaultStarts, state: &ConsumerState) {
        let mut asked = OffsetQuery::default();
        for partition in starts.partitions() {
            if let Some(known) = state.subscription.get(partition) {
                asked.insert(
                    partition.clone(),
                    known.id,
                    OffsetTarget::Timestamp(EARLIEST_TIMESTAMP),
                );
            }
        }

        if !asked.is_done() {
            self.queries.push(Query { purpose: Purpose::SkippedRecords(starts), asked });
        }
    }
}

impl RequestManager<ConsumerState> for OffsetsManager {
    fn poll(&mut self, turn: &mut Turn<'_, ConsumerState>) -> Instant {
        turn.poll_again |= turn.state.apply_changes(turn.client.metadata.mark());
        self.take_calls(turn);
        let unpositioned = turn.state.subscription.take_unpositioned();
        self.query_positions(&unpositioned, turn);

        let Self { config, queries, .. } = self;
        let timeout = config.client.request_timeout;
        let mut poll_at = Instant::FAR_FUTURE;
        queries.retain_mut(|query| {
            if !query.is_wanted(turn) {
                return false;
            }

            let check_again_at =
                query.asked.poll(config.isolation_level, timeout, turn.client, turn.now);
            poll_at = poll_at.min(check_again_at);
            if let Purpose::Call(call) = &query.purpose {
                poll_at = poll_at.min(call.deadline);
            }
            true
        });
        poll_at
    }

    fn handle_completion(&mut self, completion: Completion, turn: &mut Turn<'_, ConsumerState>) {
        let Self { config, queries, .. } = self;
        let mut default_starts = DefaultStarts::default();

        for query in queries {
            let ended = query.asked.handle_completion(&completion, turn.client, turn.now);
            for QueriedOffset { partition, id, outcome } in ended {
                let is_current =
                    turn.state.subscription.get(&partition).is_some_and(|known| known.id == id);
                match (&mut query.purpose, outcome) {
                    (Purpose::Call(call), QueryOutcome::Ended(Ok(response))) => {
                        call.take_response(partition, response, &mut query.asked);
                    }
                    (Purpose::Call(call), QueryOutcome::Ended(Err(failure))) => {
                        call.fail(failure.into(), &mut query.asked);
                    }
                    (Purpose::Call(call), QueryOutcome::Refused(error)) => {
                        call.fail(error, &mut query.asked);
                    }
                    // The partition was removed, or has had a seek since the request.
                    _ if !is_current => {}
                    (Purpose::SkippedRecords(starts), QueryOutcome::Ended(Ok(response))) => {
                        starts.note_log_start(partition, response.offset);
                    }
                    // Only a warning depends on this lookup. If the error lasts, the fetch reports
                    // it.
                    (Purpose::SkippedRecords(_), _) => {}
                    (_, QueryOutcome::Refused(error)) => {
                        let error = match error.code() {
                            Some(code @ ErrorCode::TOPIC_AUTHORIZATION_FAILED) => {
                                errors::partition_refused(&partition, code)
                            }
                            _ => errors::fetch_failed(&partition, error),
                        };
                        turn.state.report(&partition, error);
                    }
                    (Purpose::Position, QueryOutcome::Ended(result)) => {
                        let warnings = turn.client.warnings();
                        take_position(
                            &partition,
                            result,
                            config,
                            turn.state,
                            warnings,
                            &mut default_starts,
                        );
                    }
                    (Purpose::Validation, QueryOutcome::Ended(result)) => {
                        validate(&partition, result, config, turn.state, turn.client.warnings());
                    }
                }
            }

            if let Purpose::SkippedRecords(starts) = &mut query.purpose {
                starts.warn(&turn.state.group.member.group_id, turn.client.warnings());
            }
        }

        self.query_skipped_records(default_starts, turn.state);
    }

    /// Fails all waiting calls.
    fn close(&mut self, _: &mut Turn<'_, ConsumerState>) -> bool {
        self.queries.clear();
        true
    }

    fn handle_metadata(&mut self, change: &MetadataChange, turn: &mut Turn<'_, ConsumerState>) {
        for topic in &change.topics {
            turn.state.subscription.handle_topic_change(topic);
            for query in &mut self.queries {
                query.asked.handle_topic_change(topic, turn.client);
            }
        }
    }
}

impl Query {
    /// Whether the query is still needed. Fails a call whose deadline has passed.
    fn is_wanted(&mut self, turn: &Turn<'_, ConsumerState>) -> bool {
        let is_position = match &mut self.purpose {
            Purpose::Call(call) if call.slot.is_abandoned() => return false,
            Purpose::Call(call) if self.asked.is_done() => {
                call.slot.complete(Ok(std::mem::take(&mut call.found)));
                return false;
            }
            Purpose::Call(call) if turn.now >= call.deadline => {
                let failure = self.asked.time_out(turn.now - call.called_at, turn.client, turn.now);
                call.slot
                    .complete(Err(Error::from_failure(failure, turn.client.metadata.cluster())));
                return false;
            }
            Purpose::Call(call) => {
                let Some(error) = call.refusal(&turn.client.metadata) else { return true };
                call.slot.complete(Err(error));
                return false;
            }
            Purpose::SkippedRecords(_) => {
                // After a seek, the application has chosen the position itself.
                let subscription = &turn.state.subscription;
                self.asked.retain(|partition, id| {
                    subscription.get(partition).is_some_and(|known| known.id == id)
                });
                return !self.asked.is_done();
            }
            Purpose::Position => true,
            Purpose::Validation => false,
        };

        let is_wanted = |partition: &TopicPartition, id| {
            let Some(known) = turn.state.subscription.get(partition) else { return false };
            let awaits_this_query = match known.state {
                FetchState::AwaitOffset(_)
                | FetchState::AwaitReset
                | FetchState::AwaitRange { .. } => is_position,
                FetchState::AwaitValidation => !is_position,
                FetchState::Fetching | FetchState::AwaitCommitted => false,
            };
            known.id == id && awaits_this_query
        };
        self.asked.retain(is_wanted);
        !self.asked.is_done()
    }
}

impl WaitingCall {
    /// Returns an error if the brokers refuse to describe one of the call's topics.
    fn refusal(&self, metadata: &Metadata) -> Option<Error> {
        let mut refused = metadata.refused_topics();
        refused.find_map(|(topic, code)| {
            let partition = self.lookups.keys().find(|partition| partition.topic == *topic)?;
            metadata.is_answered_since(topic, self.mark).then(|| match code {
                ErrorCode::TOPIC_AUTHORIZATION_FAILED => errors::not_authorized(partition),
                _ => errors::partition_refused(partition, code),
            })
        })
    }

    /// The first error of a partition ends the whole call.
    fn fail(&mut self, error: Error, asked: &mut OffsetQuery) {
        self.slot.complete(Err(error));
        *asked = OffsetQuery::default();
    }

    fn take_response(
        &mut self,
        partition: TopicPartition,
        response: FoundOffset,
        asked: &mut OffsetQuery,
    ) {
        if let Some(lookup) = self.lookups.remove(&partition)
            && (response.offset.is_some() || self.falls_back_to_end)
        {
            let step = lookup.next_step(response.requested_timestamp, response.offset);
            self.take_step(partition, step, response, asked);
        }
    }

    fn take_step(
        &mut self,
        partition: TopicPartition,
        step: LookupStep,
        response: FoundOffset,
        asked: &mut OffsetQuery,
    ) {
        match step {
            LookupStep::Found(offset) => {
                let timestamp = response.timestamp.unwrap_or(NO_TIMESTAMP);
                let leader_epoch = response.epoch_of(offset);
                self.found
                    .insert(partition, OffsetAndTimestamp { offset, timestamp, leader_epoch });
            }
            LookupStep::Ask(lookup) => {
                let question = OffsetTarget::Timestamp(lookup.timestamp(self.wall_millis));
                asked.insert(partition.clone(), FetchId::default(), question);
                self.lookups.insert(partition, lookup);
            }
        }
    }
}

/// Returns the offset to look up for a partition in this state. None if no lookup is needed, or
/// auto.offset.reset is `none`.
fn lookup_of(state: FetchState, config: &ConsumerConfig) -> Option<OffsetLookup> {
    match state {
        FetchState::AwaitOffset(lookup) => Some(lookup),
        FetchState::AwaitReset => config.reset_lookup(),
        FetchState::AwaitRange { start: None } => Some(OffsetLookup::First { min: 0 }),
        FetchState::AwaitRange { start: Some(_) } => Some(OffsetLookup::End { back: 0 }),
        _ => None,
    }
}

/// Continues at the offset from the leader, or requests the next offset if the lookup has several
/// steps.
fn take_position(
    partition: &TopicPartition,
    result: Result<FoundOffset, RequestFailure>,
    config: &ConsumerConfig,
    state: &mut ConsumerState,
    warnings: &Warnings,
    default_starts: &mut DefaultStarts,
) {
    let Some(known) = state.subscription.get(partition) else {
        return bug!("{partition} gets a position, but is not assigned");
    };

    // The position is out of range, and the partition is about to fail. For the error message,
    // first look up the start of the log, and then its end.
    if let FetchState::AwaitRange { start } = known.state {
        let offset = known.position.offset;
        let found = result.ok().and_then(|response| response.offset);
        return match (start, found) {
            (None, Some(_)) => {
                state.subscription.set_state(partition, FetchState::AwaitRange { start: found });
            }
            _ => state.fail(partition, errors::out_of_range(partition, offset, start.zip(found))),
        };
    }

    let Some(lookup) = lookup_of(known.state, config) else { return };
    let response = match result {
        Ok(response) => response,
        Err(failure) => {
            return state.fail(partition, errors::fetch_failed(partition, failure.into()));
        }
    };

    let offset = match lookup.next_step(response.requested_timestamp, response.offset) {
        LookupStep::Found(offset) => offset,
        LookupStep::Ask(lookup) => {
            return state.subscription.set_state(partition, FetchState::AwaitOffset(lookup));
        }
    };

    if let Some((reason, old_offset)) = state.subscription.reset_of(partition) {
        match reason.explain(old_offset, offset) {
            Some(reason) => warnings.note_reset(partition, old_offset, offset, reason),
            None => tracing::info!(%partition, offset, "the position was set by auto.offset.reset"),
        }
        if reason == ResetReason::NothingCommitted && state.group.has_default_reset {
            default_starts.add(partition, offset);
        }
    }

    let position = FetchPosition { offset, offset_epoch: response.epoch_of(offset) };
    state.move_to(partition, position, response.leader_epoch);
}

/// Continues at the position if the new leader has it. Otherwise continues where the new leader's
/// log differs from that of the old one.
fn validate(
    partition: &TopicPartition,
    result: Result<FoundOffset, RequestFailure>,
    config: &ConsumerConfig,
    state: &mut ConsumerState,
    warnings: &Warnings,
) {
    let Some(known) = state.subscription.get(partition) else {
        return bug!("{partition} is validated, but is not assigned");
    };
    let position = known.position;

    let response = match result {
        Ok(response) => response,
        // The broker is too old for this request. The next fetch shows whether the position is
        // valid.
        Err(RequestFailure::UnsupportedVersion { .. }) => {
            let position = FetchPosition::new(position.offset);
            return state.subscription.complete(partition, position, None);
        }
        Err(failure) => {
            return state.fail(partition, errors::fetch_failed(partition, failure.into()));
        }
    };

    // A response without an epoch means that the leader does not know the position's epoch.
    let end = if response.offset_epoch.is_some() { response.offset } else { None };
    match end {
        Some(end) if end >= position.offset => {
            state.subscription.complete(partition, position, response.leader_epoch);
        }
        Some(end) if config.reset_lookup().is_some() => {
            let reason = "the log was truncated in a change of the leader, so records that were \
                read are lost";
            warnings.note_reset(partition, position.offset, end, reason);
            let position = FetchPosition { offset: end, offset_epoch: response.offset_epoch };
            state.move_to(partition, position, response.leader_epoch);
        }
        Some(diverging_offset) => {
            let error = errors::log_truncated(partition, position.offset, diverging_offset);
            state.fail(partition, error);
        }
        None => state.subscription.await_reset(partition, ResetReason::UnknownEpoch),
    }
}
