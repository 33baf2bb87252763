//! Runs the transactional ids of one partition of `__transaction_state` as a shard of the
//! coordinator runtime.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::mpsc::UnboundedSender;

use super::metadata::{NO_TIMEOUT, TransactionMetadata, TransactionRecord, TransactionStatus};
use crate::configs::TransactionConfig;
use crate::coordinator::runtime::{CoordinatorShard, ProducerInstance, ShardContext};
use crate::metadata_cache::TRANSACTION_STATE_TOPIC;
use crate::tasks::MAX_TIMEOUT;

/// Pause before a timer runs again because its record could not be written.
const RETRY_BACKOFF: Duration = Duration::from_millis(500);
/// Estimated memory of a transactional id with its timer, without the strings that hold the id.
const ENTRY_BYTES: usize = 500;
/// Estimated memory of a partition in a transaction, without the name of its topic.
const PARTITION_BYTES: usize = 64;

pub(super) type TransactionContext<'a> = ShardContext<'a, TransactionShard>;

/// The logic behind `__transaction_state`.
#[derive(Debug)]
pub(crate) struct TransactionShard;

#[derive(Debug, Clone)]
pub(crate) struct TransactionShardConfig {
    pub(crate) broker: TransactionConfig,
    /// Receives each transaction that needs markers. The channel can be unbounded, because a
    /// transactional id has at most one such transaction.
    pub(crate) decided: UnboundedSender<DecidedTransaction>,
}

/// A transaction whose Prepare record is in the log, but may not be replicated yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DecidedTransaction {
    pub(crate) id: String,
    pub(super) coordinator_epoch: i32,
}

#[derive(Debug, Default, PartialEq)]
pub(crate) struct TransactionShardState {
    pub(super) ids: BTreeMap<String, TransactionMetadata>,
    /// The estimated memory of `ids`.
    pub(super) bytes: usize,
}

#[derive(Debug, Default)]
pub(crate) struct TransactionTransient {
    /// For each transactional id, the producer that may not know its new epoch yet, and may ask for
    /// it with InitProducerId. Kafka: `lastProducerEpoch`.
    ///
    /// The entry is [`ProducerInstance::NONE`] while a new instance takes over, so that the old
    /// instance cannot obtain the new epoch, not even by aborting.
    pub(super) last_producers: BTreeMap<String, ProducerInstance>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TransactionTimer {
    /// The timeout of an id's open transaction, or else the expiry of the id.
    Deadline(String),
    /// Writes the Complete record of a transaction that has all its markers.
    Complete(String),
}

impl CoordinatorShard for TransactionShard {
    const TOPIC: &'static str = TRANSACTION_STATE_TOPIC;

    type Record = TransactionRecord;
    type State = TransactionShardState;
    type Transient = TransactionTransient;
    type Timer = TransactionTimer;
    type Config = TransactionShardConfig;

    fn replay(state: &mut TransactionShardState, record: TransactionRecord) {
        let bytes = |metadata: &TransactionMetadata| {
            let partitions =
                metadata.partitions.iter().map(|name| PARTITION_BYTES + name.topic.len());
            ENTRY_BYTES + 4 * record.id.len() + partitions.sum::<usize>()
        };

        state.bytes -= state.ids.remove(&record.id).as_ref().map_or(0, bytes);
        if let Some(metadata) = record.metadata {
            state.bytes += bytes(&metadata);
            state.ids.insert(record.id, metadata);
        }
    }

    fn on_loaded(context: &mut TransactionContext<'_>) {
        for id in context.state.ids.keys() {
            schedule_next_step(context, id);
        }
    }

    fn on_timer(context: &mut TransactionContext<'_>, timer: TransactionTimer) {
        let (TransactionTimer::Deadline(id) | TransactionTimer::Complete(id)) = &timer;
        let Some(mut metadata) = context.state.ids.get(id).cloned() else { return };

        match (&timer, metadata.status) {
            (TransactionTimer::Complete(_), _) => {
                metadata.complete();
                let last_producer = context.transient.last_producers.get(id).copied();
                write_state(context, id, Some(metadata), last_producer);
            }
            (_, TransactionStatus::PrepareCommit | TransactionStatus::PrepareAbort) => {}
            (_, TransactionStatus::Ongoing) if metadata.timeout_ms == NO_TIMEOUT => {}
            (_, TransactionStatus::Ongoing) => {
                tracing::info!(
                    transactional_id = id,
                    metadata.timeout_ms,
                    "aborting a transaction that timed out"
                );
                abort_and_fence(context, id, &metadata, Some(metadata.client()));
            }
            // The id has been unused for transactional.id.expiration.ms: write its tombstone.
            _ => write_state(context, id, None, None),
        }

        context.after_write(|context, outcome| {
            if outcome.is_err() {
                context.set_timer(timer, context.now + RETRY_BACKOFF);
            }
        });
    }
}

/// Aborts an open transaction under a higher epoch, without a request of its producer.
pub(super) fn abort_and_fence(
    context: &mut TransactionContext<'_>,
    id: &str,
    open: &TransactionMetadata,
    last_producer: Option<ProducerInstance>,
) {
    let is_v2 = context.config.broker.version >= 2;
    let mut aborted =
        TransactionMetadata { status: TransactionStatus::PrepareAbort, is_v2, ..open.clone() };
    aborted.bump_epoch();
    write_state(context, id, Some(aborted), last_producer);
}

/// Writes the new state of an id, or a tombstone. `last_producer` is its new entry in
/// [`TransactionTransient::last_producers`].
pub(super) fn write_state(
    context: &mut TransactionContext<'_>,
    id: &str,
    metadata: Option<TransactionMetadata>,
    last_producer: Option<ProducerInstance>,
) {
    let id = id.to_owned();
    let metadata =
        metadata.map(|metadata| TransactionMetadata { updated_at_ms: context.now_ms, ..metadata });
    context.write(TransactionRecord {
        id: id.clone(),
        metadata,
        is_flexible: context.config.broker.version >= 1,
    });

    context.after_write(move |context, outcome| {
        if outcome.is_ok() {
            schedule_next_step(context, &id);
            match last_producer {
                Some(producer) => context.transient.last_producers.insert(id, producer),
                None => context.transient.last_producers.remove(&id),
            };
        }
    });
}

/// Requests the markers of a decided transaction, or sets the deadline of any other state.
fn schedule_next_step(context: &mut TransactionContext<'_>, id: &str) {
    let Some(metadata) = context.state.ids.get(id) else { return };
    let millis = |ms: i64| Duration::from_millis(u64::try_from(ms).unwrap_or(0));
    let (since_ms, timeout) = match metadata.status {
        TransactionStatus::PrepareCommit | TransactionStatus::PrepareAbort => {
            let decided = DecidedTransaction {
                id: id.to_owned(),
                coordinator_epoch: context.coordinator_epoch,
            };
            let _broker_is_stopping = context.config.decided.send(decided);
            return;
        }
        TransactionStatus::Ongoing => (metadata.started_at_ms, millis(metadata.timeout_ms.into())),
        _ => (metadata.updated_at_ms, context.config.broker.id_expiration),
    };

    let remaining = timeout.saturating_sub(millis(context.now_ms.saturating_sub(since_ms)));
    context.set_timer(
        TransactionTimer::Deadline(id.to_owned()),
        context.now + remaining.min(MAX_TIMEOUT),
    );
}
