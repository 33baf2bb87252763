//! State that the managers of a producer share: the producer id, the transaction, and a fatal error.

use super::ProduceError;
use super::producer_batch::ProducerIdentity;
use super::transaction_progress::{TransactionProgress, TransactionSettings};
use crate::config::ProducerConfig;
use crate::time::Instant;

/// The state of a producer's [`ClientEngine`](crate::client::ClientEngine).
#[derive(Debug, Default)]
pub struct ProducerState {
    identity: Option<ProducerIdentity>,
    fatal: Option<ProduceError>,
    /// Whether a broker has refused a producer id for lack of a right. The Sender then fails the queued records, and resets this.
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
            ..TransactionSettings::default()
        };
        Self { settings, ..Self::default() }
    }

    pub(crate) fn is_transactional(&self) -> bool {
        !self.settings.transactional_id.is_empty()
    }

    /// When the open transaction times out (transactions_25).
    pub(crate) fn transaction_deadline(&self) -> Instant {
        let started_at = self
            .transaction
            .started_at
            .filter(|_| !self.settings.has_two_phases && self.transaction.ending_at.is_none());
        started_at.map_or(Instant::FAR_FUTURE, |at| at + self.settings.timeout)
    }

    /// Whether the open transaction is older than transaction.timeout.ms, also if its end has begun.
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

    /// Increases the epoch after `identity`, so that sequences start again. If there is no higher epoch, a new producer id is needed.
    ///
    /// Does nothing if another partition has already increased it. This needs no request: each partition accepts a higher epoch of the same
    /// producer id (KIP-360).
    pub(crate) fn bump(&mut self, identity: ProducerIdentity) {
        if self.identity != Some(identity) {
            return;
        }
        self.identity = identity.epoch.checked_add(1).map(|epoch| ProducerIdentity { epoch, ..identity });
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
