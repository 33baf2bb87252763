//! What the requests of share groups have in common.

use std::collections::BTreeMap;
use std::sync::Arc;

use milena_protocol::{ApiKey, ErrorCode, Uuid};
use milena_security::acl::AclOperation;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use super::RequestContext;
use crate::authorizer::{Resource, Rights};
use crate::configs::ShareGroupSettings;
use crate::coordinator::group::TopicIdPartition;
use crate::node::share_partition::{
    AcknowledgedRanges, FINAL_EPOCH, OPENING_EPOCH, PendingSave, ShareSession,
};
use crate::replica_manager::Partition;

/// The length of a UUID with its hyphens.
const MAX_MEMBER_ID_BYTES: usize = 36;

pub(super) fn is_valid_member_id(id: &str) -> bool {
    (1..=MAX_MEMBER_ID_BYTES).contains(&id.len())
}

pub(super) fn check_group(context: &RequestContext, group_id: &str) -> Result<(), ErrorCode> {
    context.broker.shares.check_enabled()?;
    if group_id.is_empty() { Err(ErrorCode::INVALID_GROUP_ID) } else { Ok(()) }
}

/// Returns the id of a topic; the zero id if it does not exist.
pub(super) fn authorized_topic_id(
    context: &RequestContext,
    rights: &Rights,
    operation: AclOperation,
    name: &str,
) -> Result<Uuid, ErrorCode> {
    rights.authorize(operation, Resource::Topic(name))?;
    Ok(context.broker.configs.load().cluster.topics.get(name).map_or(Uuid::ZERO, |topic| topic.id))
}

pub(super) fn missing_as_error(exists: Result<bool, ErrorCode>) -> ErrorCode {
    match exists {
        Ok(true) => ErrorCode::NONE,
        Ok(false) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        Err(error) => error,
    }
}

/// Returns each partition of a ShareFetch or ShareAcknowledge with its acknowledgements. This is a
/// macro because the two requests have different types with the same fields.
macro_rules! acknowledgements {
    ($request:ident) => {
        $request.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|partition| {
                let batches = partition.acknowledgement_batches.iter();
                let batches = batches.map(|batch| {
                    (batch.first_offset, batch.last_offset, &*batch.acknowledge_types)
                });
                ((topic.topic_id, partition.partition_index), batches)
            })
        })
    };
}
pub(super) use acknowledgements;

/// A ShareFetch or ShareAcknowledge that its session has accepted.
pub(super) struct ShareSessionRequest {
    pub(super) session: Arc<ShareSession>,
    pub(super) settings: ShareGroupSettings,
    epoch: i32,
    rights: Rights,
    acknowledged: BTreeMap<TopicIdPartition, Result<PendingSave, ErrorCode>>,
}

impl ShareSessionRequest {
    /// Finds the session, or opens one that ends with the connection.
    pub(super) fn begin(
        context: &RequestContext,
        rights: Rights,
        group_and_member: Option<(String, String)>,
        epoch: i32,
    ) -> Result<Self, ErrorCode> {
        let shares = &context.broker.shares;
        shares.check_enabled()?;
        let key = match group_and_member {
            Some((group, member)) if is_valid_member_id(&member) => {
                rights.authorize(AclOperation::Read, Resource::Group(&group))?;
                (group, member)
            }
            _ => return Err(ErrorCode::INVALID_REQUEST),
        };

        let session = match epoch {
            OPENING_EPOCH if context.api == ApiKey::ShareAcknowledge => {
                return Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH);
            }
            OPENING_EPOCH => {
                let permit = Arc::clone(&context.session.share_sessions).try_acquire_owned();
                let permit = permit.or(Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED))?;
                let session = shares.open_session(key)?;
                close_with_connection(context, Arc::clone(&session), permit);
                session
            }
            _ => shares.continue_session(&key, epoch)?,
        };

        Ok(Self {
            settings: shares.settings(&session.group_id),
            session,
            epoch,
            rights,
            acknowledged: BTreeMap::new(),
        })
    }

    /// Returns a partition that this broker leads, and that the member may read.
    pub(super) fn find_log(
        &self,
        context: &RequestContext,
        (id, number): TopicIdPartition,
    ) -> Result<Arc<Partition>, ErrorCode> {
        let name = context.topic_name(id)?;
        let topic = self.rights.authorize(AclOperation::Read, Resource::Topic(&name))?;
        let log = context.broker.partition_of(topic, id, number)?;
        let no_leader_epoch = -1;
        log.check_leader(no_leader_epoch)?;
        Ok(log)
    }

    /// Applies the acknowledgements. Then closes the session if this is its last request.
    pub(super) fn acknowledge<'a, B: Iterator<Item = (i64, i64, &'a [i8])>>(
        &mut self,
        context: &RequestContext,
        partitions: impl Iterator<Item = (TopicIdPartition, B)>,
        may_renew: bool,
    ) {
        // A partition that is listed twice still gets one result.
        let mut merged = BTreeMap::<_, Vec<B>>::new();
        partitions.for_each(|(key, batches)| merged.entry(key).or_default().push(batches));

        for (key @ (topic_id, _), batches) in merged {
            let applied = context.topic_name(topic_id).and_then(|_| {
                let ranges = AcknowledgedRanges::parse(batches.into_iter().flatten(), may_renew)?;
                self.find_log(context, key)?;
                self.session.acknowledge(key, &ranges, &self.settings)
            });
            self.acknowledged.insert(key, applied);
        }

        if self.epoch == FINAL_EPOCH {
            context.broker.shares.close_session(&self.session);
        }
    }

    /// Waits until the acknowledgements are replicated. Returns the result of each partition.
    pub(super) async fn wait_until_saved(
        &mut self,
        context: &RequestContext,
    ) -> Vec<(TopicIdPartition, ErrorCode)> {
        let mut results = Vec::new();
        let deadline = Instant::now() + context.broker.shares.config.write_timeout;
        for (key, applied) in std::mem::take(&mut self.acknowledged) {
            results.push(match applied {
                Ok(pending) => (key, pending.wait(deadline).await),
                Err(error) => (key, error),
            });
        }
        results
    }

    pub(super) fn lock_timeout_ms(&self) -> i32 {
        i32::try_from(self.settings.lock_duration.as_millis()).unwrap_or(i32::MAX)
    }
}

fn close_with_connection(
    context: &RequestContext,
    session: Arc<ShareSession>,
    permit: OwnedSemaphorePermit,
) {
    let broker = Arc::clone(&context.broker);
    let reading = context.session.reading.clone();
    context.broker.request_tasks.spawn(async move {
        let _permit = permit;
        tokio::select! {
            biased;
            () = session.wait_for_epoch(|epoch| *epoch == FINAL_EPOCH) => {}
            () = reading.closed() => broker.shares.close_session(&session),
        }
    });
}
