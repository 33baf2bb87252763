//! [`SharePartitionTask`]: loads a share partition, saves its changes, expires its locks and
//! copies its dead letters.

use std::convert::Infallible;
use std::sync::Arc;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    InitializeShareGroupStateRequest, ReadShareGroupStateRequest, WriteShareGroupStateRequest,
};
use tokio::time::{Instant, timeout_at};

use super::dead_letters::copy_dead_letters;
use super::persister::StatePersister;
use crate::configs::{ShareGroupSettings, ShareOffsetReset};
use crate::coordinator::share::{
    NO_START_OFFSET, OffsetRanges, SavedDelivery, StateOperation, from_state_batches,
    to_state_batches,
};
use crate::metadata_cache::SHARE_STATE_TOPIC;
use crate::node::context::BrokerContext;
use crate::node::share_partition::{InFlightRecords, ShareAttachment, SharePartition};
use crate::replica_manager::Partition;
use crate::tasks::blocking;

/// Attaches a session to a share partition. If the share partition is not in memory yet, starts the
/// task that loads it.
pub(crate) fn attach(
    broker: &Arc<BrokerContext>,
    group_id: &str,
    log: Arc<Partition>,
) -> Result<ShareAttachment, ErrorCode> {
    let (attachment, is_new) = broker.shares.attach(group_id, log)?;
    if is_new {
        let task =
            SharePartitionTask { broker: Arc::clone(broker), share: Arc::clone(&attachment.0) };
        broker.request_tasks.spawn(task.run());
    }
    Ok(attachment)
}

struct SharePartitionTask {
    broker: Arc<BrokerContext>,
    share: Arc<SharePartition>,
}

impl SharePartitionTask {
    async fn run(self) {
        let outcome = tokio::select! {
            biased;
            outcome = self.load_and_save() => outcome,
            never = self.expire_locks() => match never {},
            never = self.archive_dead_letters() => match never {},
        };

        if let Err(error) = outcome {
            tracing::debug!(
                share_partition = %self.share.key,
                %error,
                "unloading a share partition"
            );
            self.share.update(|state| state.error = Some(error));
            self.broker.shares.try_remove(&self.share);
        }
    }

    fn settings(&self) -> ShareGroupSettings {
        self.broker.shares.settings(&self.share.key.group_id)
    }

    /// Loads the state, then saves each change until no session uses the partition and everything
    /// is saved. If share.auto.offset.reset has chosen the start offset, the first write saves it,
    /// before any record is delivered.
    async fn load_and_save(&self) -> Result<(), ErrorCode> {
        let share = &self.share;
        let state_epoch = self.load().await?;

        loop {
            let needs_write_or_is_unused = share.wait_for(|state| {
                let needs_write = state.needs_write();
                (needs_write || state.is_unused()).then_some(needs_write)
            });
            let is_unused = !needs_write_or_is_unused.await;
            if is_unused && self.broker.shares.try_remove(share) {
                return Ok(());
            }

            let (version, attachments, (start_offset, changes)) = share.update(|state| {
                (state.records.version(), state.attachments, state.records.take_changes())
            });
            self.call::<WriteShareGroupStateRequest>(|write| {
                write.state_epoch = state_epoch;
                write.leader_epoch = share.leader_epoch;
                write.start_offset = start_offset;
                write.state_batches = to_state_batches!(write_share_group_state_request, changes);
            })
            .await?;

            share.update(|state| {
                state.saved_version = version;
                state.confirmed_attachments = attachments;
            });
        }
    }

    /// Reads the state, which fences earlier leaders. Returns the state epoch.
    async fn load(&self) -> Result<i32, ErrorCode> {
        if !self.broker.configs.load().cluster.topics.contains_key(SHARE_STATE_TOPIC) {
            return Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        }

        loop {
            let saved = self
                .call::<ReadShareGroupStateRequest>(|read| {
                    read.leader_epoch = self.share.leader_epoch;
                })
                .await?;
            let deliveries = from_state_batches!(saved.state_batches);

            let saved_end =
                deliveries.iter().last().map_or(saved.start_offset, |(offsets, _)| offsets.end);
            let log_end = self.share.log.reader().log_end_offset();
            if saved_end <= log_end {
                let start_offset = match saved.start_offset {
                    NO_START_OFFSET => self.reset_offset().await?,
                    offset => offset,
                };
                let records = InFlightRecords::load(start_offset, &deliveries, &self.settings());
                self.share.update(|state| state.records = records);
                return Ok(saved.state_epoch);
            }

            // The log has lost records, for example in an unclean election. New records will reuse
            // offsets that the saved state marks as delivered, so the group would skip them.
            // Replace the state, and load it again.
            tracing::warn!(
                share_partition = %self.share.key,
                saved_end,
                log_end,
                "the state of a share group is ahead of the log: resetting it"
            );
            self.call::<InitializeShareGroupStateRequest>(|state| {
                state.state_epoch = saved.state_epoch.saturating_add(1);
                state.start_offset = saved.start_offset.min(log_end);
            })
            .await?;
        }
    }

    /// Applies share.auto.offset.reset.
    async fn reset_offset(&self) -> Result<i64, ErrorCode> {
        let group_id = &self.share.key.group_id;
        let log = Arc::clone(&self.share.log);
        let earliest = log.reader().log_start_offset();
        let latest = log.high_watermark();

        match self.settings().offset_reset {
            ShareOffsetReset::Earliest => Ok(earliest),
            ShareOffsetReset::Latest => {
                if latest > earliest {
                    tracing::info!(
                        group_id,
                        partition = %log.name(),
                        "the share group skips the existing records, because its \
                         share.auto.offset.reset is latest"
                    );
                }
                Ok(latest)
            }
            ShareOffsetReset::ByDuration(age) => {
                let age_ms = age.as_millis().try_into().unwrap_or(i64::MAX);
                let since_ms = self.broker.clock.now_ms().saturating_sub(age_ms);
                match blocking(move || log.reader().offset_for_timestamp(since_ms.max(0))).await {
                    Ok(Ok(found)) => Ok(found.map_or(latest, |found| found.offset.min(latest))),
                    _ => Err(ErrorCode::KAFKA_STORAGE_ERROR),
                }
            }
        }
    }

    /// Repeats a request until the share coordinator answers, or this broker is no longer the
    /// leader.
    async fn call<R: StateOperation>(
        &self,
        fill: impl FnOnce(&mut R::Input),
    ) -> Result<R::Output, ErrorCode> {
        let key = &self.share.key;
        let mut input = R::Input::default();
        fill(&mut input);
        let persister = StatePersister { broker: &self.broker, group_id: &key.group_id };

        loop {
            self.share.check()?;
            // Boxed, so that the task of an idle partition is small.
            let mut results = Box::pin(
                persister.call::<R>([((key.topic_id, key.partition), input.clone())].into()),
            )
            .await;
            match results.pop_first() {
                // Pause the fetches while acknowledgements cannot be saved: they wait until the
                // next successful write sets `confirmed_attachments` again.
                None | Some((_, Err(ErrorCode::COORDINATOR_NOT_AVAILABLE))) => {
                    self.share.update(|state| state.confirmed_attachments = 0);
                }
                Some((_, result)) => return result,
            }
        }
    }

    async fn expire_locks(&self) -> Infallible {
        loop {
            let at = self.share.wait_for(|state| state.records.next_expiry()).await;
            let expiry_changed = self
                .share
                .wait_for(|state| (state.records.next_expiry() != Some(at)).then_some(()));
            let is_due = timeout_at(at, expiry_changed).await.is_err();
            if is_due {
                self.share
                    .update(|state| state.records.expire_locks(Instant::now(), &self.settings()));
            }
        }
    }

    async fn archive_dead_letters(&self) -> Infallible {
        loop {
            let letters = self.share.wait_for(|state| {
                let letters = Vec::from_iter(state.records.dead_letters());
                if letters.is_empty() { None } else { Some(letters) }
            });
            let letters = letters.await;

            Box::pin(copy_dead_letters(&self.broker, &self.share, &letters)).await;
            self.share.update(|state| {
                for copied in letters {
                    state.records.archive(copied);
                }
            });
        }
    }
}
