//! State that the managers of a producer share: the producer id, the transaction, and a fatal
//! error.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::producer_batch::ProducerIdentity;
use super::{ProduceError, QueueId};
use crate::backoff::{RetryBackoff, RetrySchedule};
use crate::cluster::{NodeId, TopicPartition};
use crate::config::{Compatibility, ProducerConfig};
use crate::time::Instant;

/// The state of a producer's [`ClientEngine`](crate::client::ClientEngine).
#[derive(Debug, Default)]
pub struct ProducerState {
    identity: Option<ProducerIdentity>,
    /// When a producer that has given up its id may request the next one. The backoff grows until a
    /// batch is acknowledged.
    pub(crate) id_requests: RetrySchedule,
    /// The id that the producer has just given up. The Sender then ends its sequences, and resets
    /// this.
    pub(crate) given_up_id: Option<i64>,
    fatal: Option<ProduceError>,
    /// Whether a broker has refused a producer id because a permission is missing. The Sender then
    /// fails the queued records, and resets this.
    pub(crate) is_identity_refused: bool,
    pub(crate) settings: TransactionSettings,
    pub(crate) transaction: TransactionProgress,
}

impl ProducerState {
    pub(crate) fn new(config: &ProducerConfig) -> Self {
        let settings = TransactionSettings {
            transactional_id: config.transactional_id.as_deref().unwrap_or_default().into(),
            timeout: config.transaction_timeout,
            has_two_phases: config.two_phase_commit,
            survives_id_expiry: config.client.compatibility == Compatibility::Librdkafka,
            ..TransactionSettings::default()
        };
        Self { settings, ..Self::default() }
    }

    pub(crate) fn is_transactional(&self) -> bool {
        !self.settings.transactional_id.is_empty()
    }

    /// When the open transaction times out (behaviour transactions_25).
    pub(crate) fn transaction_deadline(&self) -> Instant {
        // A two-phase transaction has no timeout, and after EndTxn only the coordinator decides.
        if self.settings.has_two_phases || self.transaction.ending_at.is_some() {
            return Instant::FAR_FUTURE;
        }

        match self.transaction.started_at {
            Some(started_at) => started_at + self.settings.timeout,
            None => Instant::FAR_FUTURE,
        }
    }

    /// Whether the open transaction is older than transaction.timeout.ms, even if its end has
    /// begun.
    pub(crate) fn is_transaction_overdue(&self, now: Instant) -> bool {
        !self.settings.has_two_phases
            && self.transaction.started_at.is_some_and(|at| now >= at + self.settings.timeout)
    }

    /// The current producer id and epoch. `None` if a broker must assign new ones.
    pub(crate) fn identity(&self) -> Option<ProducerIdentity> {
        self.identity
    }

    pub(crate) fn set_identity(&mut self, identity: ProducerIdentity) {
        self.identity = Some(identity);
    }

    pub(crate) fn clear_identity(&mut self) {
        self.identity = None;
    }

    /// Gives up a producer id that another producer may have too, so that a new one is requested.
    /// Does nothing if the producer has already left this id.
    pub(crate) fn give_up_id(&mut self, id: i64, backoff: &RetryBackoff, now: Instant) {
        if self.identity.take_if(|identity| identity.id == id).is_some() {
            self.given_up_id = Some(id);
            self.id_requests.back_off(&mut backoff.clone(), now);
        }
    }

    /// Raises the epoch of `identity` by one, so that sequences start again at 0. This needs no
    /// request, because leaders accept a higher epoch of the same producer id (KIP-360). If the
    /// epoch would overflow, the identity is cleared, so that a new producer id is requested.
    ///
    /// Does nothing if another partition has already raised the epoch.
    pub(crate) fn bump(&mut self, identity: ProducerIdentity) {
        if self.identity != Some(identity) {
            return;
        }

        self.identity =
            identity.epoch.checked_add(1).map(|epoch| ProducerIdentity { epoch, ..identity });
        tracing::info!(
            id = identity.id,
            epoch = identity.epoch,
            "starting new sequences with the next producer epoch"
        );
    }

    /// Marks the producer as failed. Keeps the first reason.
    pub(crate) fn fail(&mut self, error: ProduceError) {
        self.fatal.get_or_insert(error);
    }

    /// The fatal error, if the producer has failed.
    pub(crate) fn fatal(&self) -> Option<&ProduceError> {
        self.fatal.as_ref()
    }
}

/// The settings of a producer's transactions, and the protocol of its cluster.
#[derive(Debug, Default)]
pub(crate) struct TransactionSettings {
    /// Empty for a producer without transactions.
    pub(crate) transactional_id: Arc<str>,
    pub(crate) timeout: Duration,
    pub(crate) has_two_phases: bool,
    /// Whether INVALID_PRODUCER_ID_MAPPING only fails the transaction (behaviour
    /// transaction_errors_08).
    pub(crate) survives_id_expiry: bool,
    /// Whether the producer uses transaction version 2. It changes only together with the epoch.
    pub(crate) is_v2: bool,
    /// Whether a broker would append a batch after the end of its transaction. That transaction
    /// would hang (KIP-890).
    pub(crate) accepts_late_batches: bool,
    /// Whether the coordinator has ever answered EndTxn quickly. Otherwise, asking it about the
    /// markers costs more than it saves.
    pub(crate) is_coordinator_fast: bool,
}

/// What the Sender does with the records of the transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum RecordHandling {
    #[default]
    Send,
    /// Queued records are sent without waiting for linger.ms.
    Flush,
    /// Queued records fail.
    Discard,
}

/// The requests of the current transaction so far.
#[derive(Debug, Default)]
pub(crate) struct TransactionProgress {
    /// When the first request was sent. Until then, no broker knows the transaction.
    pub(crate) started_at: Option<Instant>,
    /// The Sender waits at most until this time for the markers of the previous transaction.
    pub(crate) held_until: Instant,
    pub(crate) handling: RecordHandling,
    /// Below TV2: the partitions with records that wait for AddPartitionsToTxn.
    pub(crate) new_partitions: BTreeMap<QueueId, TopicPartition>,
    /// Below TV2: the partitions and groups that the coordinator has added.
    pub(crate) partitions: BTreeSet<QueueId>,
    pub(crate) groups: BTreeSet<Arc<str>>,
    /// The brokers that have received batches.
    pub(crate) leaders: BTreeSet<NodeId>,
    /// Whether the first of two phases has ended, so that other systems may rely on the commit
    /// (KIP-939).
    pub(crate) is_prepared: bool,
    /// When EndTxn was last submitted. From then on, only the coordinator decides the result.
    pub(crate) ending_at: Option<Instant>,
    /// Whether the next transaction must not use this epoch: a sequence has a gap, or a broker may
    /// still read an old request.
    pub(crate) needs_new_epoch: bool,
}
