//! [`TransactionCoordinator`]: passes requests to the transactional ids that this broker
//! coordinates.

use std::collections::BTreeSet;
use std::sync::Arc;

use milena_protocol::ErrorCode;
use milena_protocol::messages::list_transactions_response::TransactionState;
use milena_storage::TopicPartition;
use tokio::sync::Mutex;
use tokio::sync::mpsc::UnboundedReceiver;

use super::metadata::TransactionMetadata;
use super::operations::{self, AddPartitions, EndTransaction, InitProducer, InitializedProducer};
use super::shard::{DecidedTransaction, TransactionContext, TransactionShard};
use crate::coordinator::runtime::{
    CoordinatorRuntime, OperationKey, PendingResponse, ProducerInstance, RuntimeDeps, TxnMarker,
};

/// The longest id that the key of a record can hold.
const MAX_ID_BYTES: usize = i16::MAX as usize;

/// Coordinates the transactional ids whose partition of `__transaction_state` this broker leads.
///
/// Awaiting a method queues the request. The [`PendingResponse`] completes when the id's last
/// record is replicated.
#[derive(Debug)]
pub(crate) struct TransactionCoordinator {
    runtime: CoordinatorRuntime<TransactionShard>,
    decided: Mutex<UnboundedReceiver<DecidedTransaction>>,
}

impl TransactionCoordinator {
    pub(crate) fn new(
        deps: RuntimeDeps<TransactionShard>,
        decided: UnboundedReceiver<DecidedTransaction>,
    ) -> Self {
        Self { runtime: CoordinatorRuntime::new(deps), decided: Mutex::new(decided) }
    }

    pub(crate) fn runtime(&self) -> &CoordinatorRuntime<TransactionShard> {
        &self.runtime
    }

    pub(crate) async fn init_producer(
        &self,
        id: &str,
        init: InitProducer,
    ) -> PendingResponse<InitializedProducer> {
        self.submit(id, move |context, id| operations::init_producer(context, id, init)).await
    }

    /// Adds or verifies partitions. The response has those that are not in the transaction.
    pub(crate) async fn add_partitions(
        &self,
        id: &str,
        add: AddPartitions,
    ) -> PendingResponse<BTreeSet<TopicPartition>> {
        self.submit(id, |context, id| operations::add_partitions(context, id, add)).await
    }

    /// Commits or aborts. The response has the id and epoch for the next transaction, and does not
    /// wait for the markers.
    pub(crate) async fn end_transaction(
        &self,
        id: &str,
        end: EndTransaction,
    ) -> PendingResponse<ProducerInstance> {
        self.submit(id, move |context, id| operations::end_transaction(context, id, end)).await
    }

    /// Aborts the open transaction of an id, as its timeout would. The response says whether there
    /// was one.
    pub(crate) async fn expire(&self, id: &str) -> PendingResponse<bool> {
        self.submit(id, |context, id| Ok(operations::expire(context, id))).await
    }

    /// Waits for the next transaction that needs markers.
    pub(crate) async fn next_decided(&self) -> Option<DecidedTransaction> {
        self.decided.lock().await.recv().await
    }

    /// Returns a transaction's marker and partitions. The response is NOT_COORDINATOR if a later
    /// coordinator has taken over.
    pub(crate) async fn pending_markers(
        &self,
        decided: &DecidedTransaction,
    ) -> PendingResponse<(TxnMarker, BTreeSet<TopicPartition>)> {
        let epoch = decided.coordinator_epoch;
        self.submit(&decided.id, move |context, id| operations::pending_markers(context, id, epoch))
            .await
    }

    /// Whether this broker is no longer the coordinator in the epoch in which the transaction was
    /// decided or loaded.
    pub(crate) fn is_deposed(&self, decided: &DecidedTransaction) -> bool {
        // A broker that has just started becomes a leader before it gets its metadata. It does not
        // know the id's partition yet, but that does not mean that it has lost the role.
        let Some(partition) = self.runtime.partition_for(&decided.id) else { return false };
        self.runtime.coordinator_epoch(partition) != Some(decided.coordinator_epoch)
    }

    /// Reports that all markers of a transaction are replicated.
    pub(crate) async fn complete_transaction(&self, decided: DecidedTransaction) {
        let epoch = decided.coordinator_epoch;
        self.submit(&decided.id, move |context, id| {
            operations::complete_transaction(context, id, epoch)
        })
        .await;
    }

    pub(crate) async fn describe(&self, id: &str) -> PendingResponse<TransactionMetadata> {
        self.submit(id, |context, id| {
            context.state.ids.get(id).cloned().ok_or(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND)
        })
        .await
    }

    /// Lists the ids that this broker coordinates and whose state matches the filter.
    pub(crate) async fn list(
        &self,
        filter: impl Fn(&TransactionMetadata) -> bool + Send + Sync + 'static,
    ) -> Result<Vec<TransactionState>, ErrorCode> {
        let filter = Arc::new(filter);
        let all = self.runtime.collect(move |context, to| {
            let matching = context.state.ids.iter().filter(|(_, metadata)| filter(metadata));
            let listed = matching.map(|(id, metadata)| TransactionState {
                transactional_id: id.clone(),
                producer_id: metadata.producer.id,
                transaction_state: metadata.status.name().to_owned(),
            });
            context.respond(to, Ok(listed.collect()));
        });
        all.await
    }

    async fn submit<T: Send + 'static>(
        &self,
        id: &str,
        operation: impl FnOnce(&mut TransactionContext<'_>, &str) -> Result<T, ErrorCode>
        + Send
        + 'static,
    ) -> PendingResponse<T> {
        if !(1..=MAX_ID_BYTES).contains(&id.len()) {
            return PendingResponse::failed(ErrorCode::INVALID_REQUEST);
        }

        let id = id.to_owned();
        let submitted =
            self.runtime.submit_by_key(OperationKey::Exclusive(id.clone()), move |context, to| {
                let response = operation(context, &id);
                context.respond(to, response);
            });
        submitted.await
    }
}
