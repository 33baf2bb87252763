//! [`TransactionalBatches`]: the verification of a Produce request with a transactional id.

use std::sync::Arc;

use milena_protocol::ErrorCode;
use milena_protocol::records::BatchHeader;
use milena_storage::TransactionCheck;

use crate::coordinator::runtime::ProducerInstance;
use crate::node::BrokerContext;
use crate::node::transactions::{Verification, VerifiedPartitions};
use crate::replica_manager::{AppendRejection, Partition};

/// The first version of Produce with TRANSACTION_ABORTABLE.
const ABORTABLE_VERSION: i16 = 11;
/// The first version of Produce that adds its partitions to the transaction.
const ADDING_VERSION: i16 = 12;

/// The coordinator's answer for the batches of one request.
pub(super) struct TransactionalBatches {
    version: i16,
    producer: ProducerInstance,
    verified: VerifiedPartitions,
}

impl TransactionalBatches {
    pub(super) async fn verify(
        broker: &BrokerContext,
        transactional_id: &str,
        version: i16,
        mut batches: Vec<(Arc<Partition>, BatchHeader)>,
    ) -> Self {
        let producer =
            batches.iter().find_map(|(_, header)| producer_of(header)).unwrap_or(ProducerInstance::NONE);
        batches.retain(|(_, header)| producer_of(header) == Some(producer));
        let batches =
            batches.into_iter().map(|(partition, header)| (partition, header.base_sequence)).collect();
        let verification =
            Verification { broker, transactional_id, producer, adds_partitions: version >= ADDING_VERSION };
        Self { version, producer, verified: verification.run(batches).await }
    }

    /// Returns the condition for appending a batch, or the reason to refuse it.
    pub(super) fn check_for(
        &self,
        partition: &Partition,
        records: &[u8],
    ) -> Result<Option<TransactionCheck>, AppendRejection> {
        let refuse = |code, message: &str| Err(AppendRejection::new(code, message));
        let Some(producer) = BatchHeader::parse(records).ok().as_ref().and_then(producer_of) else {
            return Ok(None);
        };
        if producer != self.producer {
            return refuse(
                ErrorCode::INVALID_RECORD,
                "All transactional batches of a request need the same producer id and epoch.",
            );
        }
        // A partition is missing if this broker got it during the verification.
        match self.verified.get(partition.name()).copied().unwrap_or(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)) {
            Err(code @ ErrorCode::TRANSACTION_ABORTABLE) => {
                let code = if self.version < ABORTABLE_VERSION { ErrorCode::INVALID_TXN_STATE } else { code };
                refuse(code, "The partition is not in an open transaction of this producer.")
            }
            // All producers retry this error, and none looks for a new leader.
            Err(ErrorCode::COORDINATOR_NOT_AVAILABLE) => {
                refuse(ErrorCode::NOT_ENOUGH_REPLICAS, "The leader cannot reach the transaction coordinator.")
            }
            verified => Ok(verified?),
        }
    }
}

/// Returns the producer of a transactional batch.
fn producer_of(header: &BatchHeader) -> Option<ProducerInstance> {
    header
        .attributes
        .is_transactional()
        .then_some(ProducerInstance::new(header.producer_id, header.producer_epoch))
}
