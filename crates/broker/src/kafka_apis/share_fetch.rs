//! ShareFetch (key 78), versions 1 and 2.
//!
//! The acknowledgements are saved first. Then the fetch waits until it can lock records, or
//! `max_wait_ms` is over, or the next request of the session arrives. `batch_size` is ignored: the
//! broker tracks ranges of any size.

use std::collections::BTreeMap;
use std::sync::Arc;

use milena_protocol::messages::share_fetch_response::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareFetchableTopicResponse,
};
use milena_protocol::messages::{ShareFetchRequest, ShareFetchResponse};
use milena_protocol::{ErrorCode, Frame};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::fetch::{FETCH_MAX_BYTES, MAX_WAIT};
use super::leader_hints::LeaderHints;
use super::share_requests::{ShareSessionRequest, acknowledgements};
use super::{ApiRow, RequestContext, row, timeout};
use crate::authorizer::Rights;
use crate::configs::QuotaType;
use crate::coordinator::group::TopicIdPartition;
use crate::network::{CloseReason, Reply};
use crate::node::share_groups::attach;
use crate::node::share_partition::{
    AcquireLimit, FINAL_EPOCH, OPENING_EPOCH, SharePartition, ShareRead, ShareReader,
};
use crate::tasks::MemoryReservation;

pub(super) const API: ApiRow = row!(ShareFetchRequest, 1..=2, replies, [rights], error_code);

/// The value of `share_acquire_mode` with which `max_records` is a strict limit, even within a
/// batch (KIP-1206).
const RECORD_LIMIT: i8 = 1;
/// A session also stores partitions that do not exist. To bound its memory, it is closed if it has
/// more partitions than the whole cluster plus this many.
const MAX_UNKNOWN_PARTITIONS: usize = 500;

async fn handle(
    context: RequestContext,
    request: ShareFetchRequest,
    rights: Rights,
) -> Result<Reply, CloseReason> {
    let deadline = Instant::now() + timeout(request.max_wait_ms).min(MAX_WAIT);
    Ok(match begin(&context, &request, rights) {
        Ok(begun) => Reply::InTurn(Box::pin(respond(context, request, begun, deadline))),
        Err(error_code) => {
            let reading = context.session.reading.clone();
            context.reply_later(async move {
                if error_code == ErrorCode::SHARE_SESSION_LIMIT_REACHED {
                    // The client retries immediately, so the broker delays the response to avoid a
                    // busy loop.
                    let _elapsed = timeout_at(deadline, reading.closed()).await;
                }
                ShareFetchResponse { error_code, ..Default::default() }
            })
        }
    })
}

/// Applies the acknowledgements, and the changes of the session's partitions.
fn begin(
    context: &RequestContext,
    request: &ShareFetchRequest,
    rights: Rights,
) -> Result<ShareSessionRequest, ErrorCode> {
    let epoch = request.share_session_epoch;
    let mut acknowledged =
        acknowledgements!(request).filter(|(_, batches)| batches.len() > 0).peekable();
    let has_limits =
        [request.max_wait_ms, request.min_bytes, request.max_bytes, request.max_records] != [0; 4];
    let acknowledges_in_new_session = epoch == OPENING_EPOCH && acknowledged.peek().is_some();
    if acknowledges_in_new_session || (request.is_renew_ack && has_limits) {
        return Err(ErrorCode::INVALID_REQUEST);
    }

    let mut begun = ShareSessionRequest::begin(
        context,
        rights,
        request.group_id.clone().zip(request.member_id.clone()),
        epoch,
    )?;
    begun.acknowledge(context, acknowledged, request.is_renew_ack);

    let forgotten = request
        .forgotten_topics_data
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|number| (topic.topic_id, *number)));
    let session_size =
        begun.session.update_partitions(acknowledgements!(request).map(|(key, _)| key), forgotten);

    let existing = || {
        let configs = context.broker.configs.load();
        configs.cluster.topics.values().map(|topic| topic.partitions.len()).sum::<usize>()
    };
    if session_size > MAX_UNKNOWN_PARTITIONS
        && !request.topics.is_empty()
        && session_size > MAX_UNKNOWN_PARTITIONS + existing()
    {
        context.broker.shares.close_session(&begun.session);
        return Err(ErrorCode::SHARE_SESSION_NOT_FOUND);
    }

    // As in Kafka, an unknown mode is noticed only after the session was updated, and gets
    // UNKNOWN_SERVER_ERROR.
    if !(0..=RECORD_LIMIT).contains(&request.share_acquire_mode) {
        return Err(ErrorCode::UNKNOWN_SERVER_ERROR);
    }
    Ok(begun)
}

async fn respond(
    context: RequestContext,
    request: ShareFetchRequest,
    mut begun: ShareSessionRequest,
    deadline: Instant,
) -> Result<(Frame, Option<MemoryReservation>), CloseReason> {
    let saved = begun.wait_until_saved(&context).await;

    let quota = context.quota(QuotaType::Fetch);
    let burst = quota.as_ref().map_or(usize::MAX, |quota| quota.burst() as usize);
    let reader = ShareReader {
        session: &begun.session,
        settings: &begun.settings,
        memory: &context.broker.fetch_memory,
        limit: AcquireLimit {
            owner: begun.session.id,
            max_records: request.max_records.into(),
            is_exact: request.share_acquire_mode == RECORD_LIMIT,
            has_records: false,
        },
        max_bytes: usize::try_from(request.max_bytes).unwrap_or(0).min(FETCH_MAX_BYTES).min(burst),
        reservation: None,
    };
    let mut fetch =
        WaitingShareFetch { context: &context, begun: &begun, reader, results: BTreeMap::new() };

    let throttle_time_ms = context.throttle(QuotaType::Fetch);
    let wants_records = request.max_records > 0 && request.max_bytes > 0;
    if throttle_time_ms == 0 && wants_records && request.share_session_epoch != FINAL_EPOCH {
        let min_bytes = u64::try_from(request.min_bytes).unwrap_or(0);
        fetch.run(request.share_session_epoch, min_bytes, deadline).await;
    }

    for (key, code) in saved {
        fetch.results.entry(key).or_default().acknowledge_error_code = code;
    }

    let mut hints = LeaderHints::new(&context);
    let errors = |data: &PartitionData| [data.error_code, data.acknowledge_error_code];
    let topics =
        hints.by_topic(fetch.results, errors, |partition_index, data, leader| PartitionData {
            partition_index,
            current_leader: LeaderIdAndEpoch { leader_id: leader.id, leader_epoch: leader.epoch },
            ..data
        });

    let frame = context.reply(ShareFetchResponse {
        throttle_time_ms,
        acquisition_lock_timeout_ms: begun.lock_timeout_ms(),
        responses: topics
            .into_iter()
            .map(|(topic_id, partitions)| ShareFetchableTopicResponse { topic_id, partitions })
            .collect(),
        node_endpoints: hints.endpoints(|node_id, at| NodeEndpoint {
            node_id,
            host: at.host,
            port: at.port,
            rack: at.rack,
        }),
        ..Default::default()
    })?;

    if let Some(quota) = quota {
        quota.record(frame.len() as f64);
    }
    Ok((frame, fetch.reader.reservation))
}

/// Kafka: `DelayedShareFetch`.
struct WaitingShareFetch<'a> {
    context: &'a RequestContext,
    begun: &'a ShareSessionRequest,
    reader: ShareReader<'a>,
    /// The partitions with records or an error.
    results: BTreeMap<TopicIdPartition, PartitionData>,
}

impl WaitingShareFetch<'_> {
    async fn run(&mut self, epoch: i32, min_bytes: u64, deadline: Instant) {
        let session = self.reader.session;
        loop {
            let ready = self.find_ready();
            // The wait ends at the deadline, when the session's next request has arrived, or when
            // there is an error to report.
            let is_last =
                Instant::now() >= deadline || session.epoch() != epoch || !self.results.is_empty();
            let should_read = is_last || min_bytes <= 1 || self.estimate_bytes(&ready) >= min_bytes;
            let can_continue = should_read && self.read(ready).await;
            if is_last || !self.results.is_empty() {
                return;
            }

            if !can_continue {
                tokio::select! {
                    biased;
                    () = session.wait_for_changes() => {}
                    () = session.wait_for_epoch(|last| *last != epoch) => {}
                    () = sleep_until(deadline) => {}
                }
            }
        }
    }

    /// Returns partitions that have records to deliver, and adds the errors of others to the
    /// results.
    fn find_ready(&mut self) -> Vec<Arc<SharePartition>> {
        let ShareSessionRequest { session, settings, .. } = self.begun;
        let mut ready = Vec::new();
        for key in session.due_partitions() {
            let polled = self.begun.find_log(self.context, key).and_then(|log| {
                session.poll_partition(key, settings, || {
                    attach(&self.context.broker, &session.group_id, log)
                })
            });
            match polled {
                Ok(share) => ready.extend(share),
                Err(error) => self.fail(key, error),
            }

            if ready.len() as i64 >= self.reader.limit.max_records {
                break;
            }
        }
        ready
    }

    fn estimate_bytes(&self, ready: &[Arc<SharePartition>]) -> u64 {
        let bytes = ready.iter().filter_map(|share| {
            let max_records = 1;
            let next = share.next_fetch(max_records, self.reader.settings)?;
            Some(share.log.reader().recent_bytes_from(next.start).unwrap_or(u64::MAX))
        });
        bytes.fold(0, u64::saturating_add)
    }

    /// Reads and locks records. Returns whether another try may find records without a wait.
    async fn read(&mut self, ready: Vec<Arc<SharePartition>>) -> bool {
        let broker = &self.context.broker;
        let mut can_continue = false;
        for share in ready {
            let key = (share.key.topic_id, share.key.partition);
            match self.reader.read(&share).await {
                Ok(ShareRead::Acquired(records, acquired_records)) => {
                    broker.counters.topics.record(
                        share.key.topic_id,
                        &broker.metadata_cache,
                        |traffic| {
                            traffic.bytes_out += records.len() as u64;
                        },
                    );
                    self.results.insert(
                        key,
                        PartitionData { records, acquired_records, ..Default::default() },
                    );
                    self.reader.session.record_read(key);
                }
                Ok(ShareRead::Again) => can_continue = true,
                // The next batch does not fit. The next fetch begins with this partition.
                Ok(ShareRead::Nothing) if self.reader.reservation.is_some() => break,
                Ok(ShareRead::Nothing) => {}
                Err(error) => self.fail(key, error),
            }

            if self.reader.is_full() {
                break;
            }
        }
        can_continue
    }

    fn fail(&mut self, key: TopicIdPartition, error: ErrorCode) {
        self.results.entry(key).or_default().error_code = match error {
            // Clients do not expect the errors of the share coordinator.
            ErrorCode::FENCED_STATE_EPOCH | ErrorCode::FENCED_LEADER_EPOCH => {
                ErrorCode::NOT_LEADER_OR_FOLLOWER
            }
            error => error,
        };
    }
}
