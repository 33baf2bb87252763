//! [`OffsetQuery`]: looks up offsets of many partitions. Only the leader of a partition can answer.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    ListOffsetsRequest, OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};

use super::{FetchId, IsolationLevel, errors};
use crate::backoff::RetrySchedule;
use crate::client::{ClientCore, Completion, Target};
use crate::cluster::{NodeId, TopicPartition};
use crate::error::Error;
use crate::metadata::RefreshReason;
use crate::network::{ClientRequest, RequestFailure, RequestToken, Versioned};
use crate::requests::{by_topic, list_offsets_request, listed_offsets, of_topic};
use crate::time::Instant;
use crate::warnings::Activity;

/// The first version of OffsetForLeaderEpoch for consumers (KIP-320).
const EPOCH_VERSION_MIN: i16 = 3;

/// The maximum number of partitions that the error of a timeout lists.
const NAMED_MAX: usize = 20;

/// The offset to look up in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OffsetTarget {
    /// The offset for a timestamp, or for a special value such as [`super::EARLIEST_TIMESTAMP`].
    Timestamp(i64),
    /// The end offset of this leader epoch.
    EndOfEpoch(i32),
}

/// The leader's result for one partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct FoundOffset {
    /// `None` if there is no such offset.
    pub(super) offset: Option<i64>,
    pub(super) timestamp: Option<i64>,
    pub(super) offset_epoch: Option<i32>,
    /// The leader epoch in the request.
    pub(super) leader_epoch: Option<i32>,
    /// The timestamp in the request, if that was a ListOffsets.
    pub(super) requested_timestamp: i64,
}

impl FoundOffset {
    /// Returns the leader epoch that belongs to `offset`. It is known only if `offset` is the one
    /// that the leader returned, and not one that was computed from it.
    pub(super) fn epoch_of(self, offset: i64) -> Option<i32> {
        self.offset_epoch.filter(|_| self.offset == Some(offset))
    }
}

/// What a request has found out about a partition.
#[derive(Debug)]
pub(super) enum QueryOutcome {
    Ended(Result<FoundOffset, RequestFailure>),
    /// The response has an error for the application. The query asks again.
    Refused(Error),
}

/// The outcome for one partition.
#[derive(Debug)]
pub(super) struct QueriedOffset {
    pub(super) partition: TopicPartition,
    /// The assignment or seek for which the offset was requested.
    pub(super) id: FetchId,
    pub(super) outcome: QueryOutcome,
}

/// A partition in a request.
struct PartitionTarget {
    partition: TopicPartition,
    leader_epoch: Option<i32>,
    question: OffsetTarget,
}

#[derive(Debug)]
struct QueriedPartition {
    question: OffsetTarget,
    id: FetchId,
    asked: Option<QueryInFlight>,
    retry: RetrySchedule,
}

#[derive(Clone, Copy, Debug)]
struct QueryInFlight {
    token: RequestToken,
    node: NodeId,
    leader_epoch: Option<i32>,
}

/// Looks up offsets with one request per leader. Repeats requests after temporary errors.
#[derive(Debug, Default)]
pub(super) struct OffsetQuery {
    /// The partitions without a result.
    partitions: BTreeMap<TopicPartition, QueriedPartition>,
    last_error: Option<Arc<str>>,
}

impl OffsetQuery {
    /// Adds a partition.
    pub(super) fn insert(
        &mut self,
        partition: TopicPartition,
        id: FetchId,
        question: OffsetTarget,
    ) {
        let queried =
            QueriedPartition { question, id, asked: None, retry: RetrySchedule::default() };
        self.partitions.insert(partition, queried);
    }

    /// Removes the partitions whose result is no longer needed.
    pub(super) fn retain(&mut self, mut is_wanted: impl FnMut(&TopicPartition, FetchId) -> bool) {
        self.partitions.retain(|partition, queried| is_wanted(partition, queried.id));
    }

    /// Whether all partitions have a result.
    pub(super) fn is_done(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Sends requests to all leaders that can get one now. Returns when to call it again, if there
    /// is no event before.
    pub(super) fn poll(
        &mut self,
        isolation_level: IsolationLevel,
        request_timeout: Duration,
        client: &mut ClientCore,
        now: Instant,
    ) -> Instant {
        let mut check_again_at = Instant::FAR_FUTURE;
        let mut by_leader: BTreeMap<NodeId, Vec<PartitionTarget>> = BTreeMap::new();

        for (partition, queried) in
            self.partitions.iter_mut().filter(|(_, queried)| queried.asked.is_none())
        {
            if now < queried.retry.next_at {
                check_again_at = check_again_at.min(queried.retry.next_at);
                continue;
            }

            let cluster = client.metadata.cluster();
            let Some(leader) = cluster.leader(&partition.topic, partition.partition) else {
                if client.metadata.version() > 0 {
                    let target = Target::leader_of(partition);
                    self.last_error = Some(target.missing_in(cluster).into());
                }
                if let Some(cause) = client.metadata.missing_leader_cause(partition) {
                    queried.note_failure(partition, cause, client, now);
                }
                client.metadata.add_topic(&partition.topic, now);
                queried.retry.back_off(client.backoff(), now);
                check_again_at = check_again_at.min(queried.retry.next_at);
                continue;
            };

            let known = cluster.partition(&partition.topic, partition.partition);
            let leader_epoch = known.and_then(|known| known.leader_epoch);
            let target = PartitionTarget {
                partition: partition.clone(),
                leader_epoch,
                question: queried.question,
            };
            by_leader.entry(leader.id).or_default().push(target);
        }

        for (node, partitions) in by_leader {
            if !client.network.ready(node, now) {
                check_again_at = check_again_at.min(client.network.poll_delay(node, now));
                continue;
            }

            let request = request_for(&partitions, isolation_level, request_timeout);
            // Sending fails if the broker has too many requests in flight. No timer is needed then,
            // because `poll` runs again after the next response.
            let Ok(token) = client.send(node, request, now) else { continue };
            for PartitionTarget { partition, leader_epoch, .. } in partitions {
                if let Some(queried) = self.partitions.get_mut(&partition) {
                    queried.asked = Some(QueryInFlight { token, node, leader_epoch });
                }
            }
        }

        check_again_at
    }

    /// Handles the result of a request. Returns the partitions with an offset, or with an error for
    /// the application.
    pub(super) fn handle_completion(
        &mut self,
        completion: &Completion,
        client: &mut ClientCore,
        now: Instant,
    ) -> Vec<QueriedOffset> {
        let is_asked = |queried: &QueriedPartition| {
            queried.asked.is_some_and(|asked| asked.token == completion.token)
        };
        let Some(first) = self.partitions.values().find(|queried| is_asked(queried)) else {
            return Vec::new();
        };

        let responses = decode(first.question, completion, client, now);

        if let Err(failure) = &responses
            && is_retriable_failure(failure)
        {
            client.metadata.request_update(RefreshReason::Requested);
        }

        let mut ended = Vec::new();
        let mut refused = Vec::new();
        for (partition, queried) in self.partitions.iter_mut() {
            let Some(asked) = queried.asked.take_if(|asked| asked.token == completion.token) else {
                continue;
            };
            let id = queried.id;
            let with = |outcome| QueriedOffset { partition: partition.clone(), id, outcome };

            let error = match responses.as_ref().map(|responses| responses.get(partition).copied())
            {
                Ok(Some(Ok(found))) => {
                    let mut response = FoundOffset { leader_epoch: asked.leader_epoch, ..found };
                    if let OffsetTarget::Timestamp(timestamp) = queried.question {
                        response.requested_timestamp = timestamp;
                    }
                    ended.push(with(QueryOutcome::Ended(Ok(response))));
                    continue;
                }
                Ok(Some(Err(code))) => {
                    if let Some(error) = handle_error_code(partition, code, completion, client, now)
                    {
                        refused.push(with(QueryOutcome::Refused(error)));
                    }
                    Error::from_code(code)
                }
                Ok(None) => {
                    refused.push(with(QueryOutcome::Refused(errors::partition_missing(partition))));
                    errors::partition_missing(partition)
                }
                Err(failure) if is_retriable_failure(failure) => failure.clone().into(),
                Err(failure) => {
                    ended.push(with(QueryOutcome::Ended(Err(failure.clone()))));
                    continue;
                }
            };

            self.last_error = Some(error.to_string().into());
            queried.note_failure(partition, error, client, now);
            queried.retry.back_off(client.backoff(), now);
        }

        for queried in &ended {
            self.partitions.remove(&queried.partition);
        }
        ended.append(&mut refused);
        ended
    }

    /// Repeats the lookup immediately for partitions of a changed topic, unless the request went to
    /// the current leader.
    pub(super) fn handle_topic_change(&mut self, topic: &Arc<str>, client: &ClientCore) {
        let first = TopicPartition::new(Arc::clone(topic), i32::MIN);
        let of_topic = self
            .partitions
            .range_mut(first..)
            .take_while(|(partition, _)| partition.topic == *topic);
        for (partition, queried) in of_topic {
            let leader = client
                .metadata
                .cluster()
                .leader(topic, partition.partition)
                .map(|leader| leader.id);
            queried.asked.take_if(|asked| Some(asked.node) != leader);
            queried.retry.next_at = Instant::ORIGIN;
        }
    }

    /// The error for partitions without a result after `waited`.
    pub(super) fn time_out(
        &self,
        waited: Duration,
        client: &ClientCore,
        now: Instant,
    ) -> RequestFailure {
        let first = self.partitions.keys().next();
        let wait_reason = || {
            let partition = first?;
            let leader = client.metadata.cluster().leader(&partition.topic, partition.partition)?;
            client.network.unavailability(leader.id, now)
        };
        let cause = client
            .metadata
            .lockout_reason()
            .or_else(|| self.last_error.clone())
            .or_else(wait_reason);
        let cause = cause.or_else(|| client.metadata.last_failure().cloned());

        let mut target =
            first.map_or_else(String::new, |partition| Target::leader_of(partition).to_string());
        // The first partition is already in `target`.
        target.extend(
            self.partitions
                .keys()
                .take(NAMED_MAX)
                .skip(1)
                .map(|partition| format!(", {partition}")),
        );
        if self.partitions.len() > NAMED_MAX {
            target += &format!(" and {} more", self.partitions.len() - NAMED_MAX);
        }

        let cause = cause.unwrap_or_else(|| "no broker has answered".into());
        RequestFailure::DeadlinePassed { target: target.into(), waited, cause }
    }
}

impl QueriedPartition {
    fn note_failure(
        &mut self,
        partition: &TopicPartition,
        cause: impl Display,
        client: &mut ClientCore,
        now: Instant,
    ) {
        let streak = &mut self.retry.streak;
        client.warnings().note_failure(streak, Activity::LookUpOffset, partition, cause, now);
    }
}

/// Reacts to the error code of a partition. Returns an error if the application must learn of it.
fn handle_error_code(
    partition: &TopicPartition,
    code: ErrorCode,
    completion: &Completion,
    client: &mut ClientCore,
    now: Instant,
) -> Option<Error> {
    if code == ErrorCode::TOPIC_AUTHORIZATION_FAILED {
        return Some(errors::not_authorized(partition));
    }
    if code.is_unknown() {
        // As in Java, an unexpected exception in the broker is retried (behaviour consumer_91).
        tracing::info!(%partition, %code, "the lookup of an offset failed and will be retried");
        return None;
    }
    if !code.is_retriable() {
        return Some(Error::from_code(code));
    }

    // UNKNOWN_LEADER_EPOCH usually means that the broker has to catch up. But the request names no
    // topic id, and the epochs of a recreated topic begin again at 0. Then only new metadata helps.
    if code.is_invalid_metadata() || code == ErrorCode::UNKNOWN_LEADER_EPOCH {
        client.metadata.request_update(RefreshReason::Stale(code));
        if code == ErrorCode::NOT_LEADER_OR_FOLLOWER
            && let Some(node) = completion.node
        {
            client.network.note_wrong_broker(node.id, now);
        }
    }
    None
}

/// Whether a retry may help after this error.
pub(super) fn is_retriable_failure(failure: &RequestFailure) -> bool {
    matches!(failure, RequestFailure::Disconnected { .. } | RequestFailure::TimedOut { .. })
}

/// Creates a request for partitions of one leader. All of them have the same kind of question.
fn request_for(
    partitions: &[PartitionTarget],
    isolation_level: IsolationLevel,
    timeout: Duration,
) -> ClientRequest {
    let mut times = Vec::new();
    let mut epochs = Vec::new();
    for PartitionTarget { partition: at, leader_epoch: current_epoch, question } in partitions {
        match *question {
            OffsetTarget::Timestamp(timestamp) => times.push((at, *current_epoch, timestamp)),
            OffsetTarget::EndOfEpoch(leader_epoch) => {
                let partition = at.partition;
                let current_leader_epoch = current_epoch.unwrap_or(-1);
                epochs.push((
                    at,
                    OffsetForLeaderPartition { partition, current_leader_epoch, leader_epoch },
                ));
            }
        }
    }

    let request = if epochs.is_empty() {
        let is_read_committed = isolation_level == IsolationLevel::ReadCommitted;
        ClientRequest::new(list_offsets_request(times.into_iter(), is_read_committed, 0), timeout)
    } else {
        let topics = by_topic(epochs.into_iter())
            .map(|(topic, partitions)| OffsetForLeaderTopic { topic, partitions });
        let request = OffsetForLeaderEpochRequest { replica_id: -1, topics: topics.collect() };
        ClientRequest::new(Versioned::new(request).at_least(EPOCH_VERSION_MIN), timeout)
    };
    ClientRequest { may_repeat: true, ..request }
}

type FoundOffsets = BTreeMap<TopicPartition, Result<FoundOffset, ErrorCode>>;

fn decode(
    question: OffsetTarget,
    completion: &Completion,
    client: &mut ClientCore,
    now: Instant,
) -> Result<FoundOffsets, RequestFailure> {
    let mut responses = FoundOffsets::new();
    match question {
        OffsetTarget::Timestamp(_) => {
            let response = client.decode::<ListOffsetsRequest>(completion, now)?;
            for (partition, listed) in listed_offsets(response) {
                let found = match listed {
                    Ok(Some(found)) => Ok(FoundOffset {
                        offset: Some(found.offset),
                        timestamp: Some(found.timestamp),
                        offset_epoch: found.leader_epoch,
                        ..FoundOffset::default()
                    }),
                    Ok(None) => Ok(FoundOffset::default()),
                    Err(code) => Err(code),
                };
                responses.insert(partition, found);
            }
        }
        OffsetTarget::EndOfEpoch(_) => {
            for topic in client.decode::<OffsetForLeaderEpochRequest>(completion, now)?.topics {
                responses.extend(of_topic(topic.topic, topic.partitions, |found| {
                    if !found.error_code.is_ok() {
                        return (found.partition, Err(found.error_code));
                    }

                    let offset = (found.end_offset >= 0).then_some(found.end_offset);
                    let offset_epoch = (found.leader_epoch >= 0).then_some(found.leader_epoch);
                    (
                        found.partition,
                        Ok(FoundOffset { offset, offset_epoch, ..Default::default() }),
                    )
                }));
            }
        }
    }
    Ok(responses)
}
