//! [`Verification`]: a leader appends a transactional batch only if the coordinator will send a
//! marker for it (KIP-890).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use milena_storage::{TopicPartition, TransactionCheck};
use tokio::time::{Instant, sleep};

use crate::coordinator::runtime::ProducerInstance;
use crate::coordinator::transaction::{AddPartitions, AddPartitionsMode, by_topic};
use crate::metadata_cache::TRANSACTION_STATE_TOPIC;
use crate::network::BROKER_CLIENT_ID;
use crate::node::context::BrokerContext;
use crate::replica_manager::{Partition, error_code};

const VERSION: i16 = 5;
/// The first pause before a retry. A retry usually waits for the markers of the previous
/// transaction, which take about this long.
const MIN_BACKOFF: Duration = Duration::from_millis(1);

/// For each partition, the condition for its append, or the error. An unreachable coordinator is
/// COORDINATOR_NOT_AVAILABLE.
pub(crate) type VerifiedPartitions =
    BTreeMap<TopicPartition, Result<Option<TransactionCheck>, ErrorCode>>;

/// The transaction of a Produce or TxnOffsetCommit request.
pub(crate) struct Verification<'a> {
    pub(crate) broker: &'a BrokerContext,
    pub(crate) transactional_id: &'a str,
    pub(crate) producer: ProducerInstance,
    /// Whether the version of the request makes the leader add partitions to the transaction.
    pub(crate) adds_partitions: bool,
}

impl Verification<'_> {
    /// Verifies partitions, each with the first sequence number of its batch, in at most one
    /// request to the coordinator.
    pub(crate) async fn run(&self, batches: Vec<(Arc<Partition>, i32)>) -> VerifiedPartitions {
        let config = &self.broker.config.transactions;
        let producer = self.producer;
        if !self.adds_partitions && !self.is_verification_enabled() {
            return batches
                .iter()
                .map(|(partition, _)| (partition.name().clone(), Ok(None)))
                .collect();
        }

        let is_v2 = self.adds_partitions && config.version >= 2;
        let mut verified = VerifiedPartitions::new();
        let mut unverified = BTreeSet::new();

        for (partition, sequence) in batches {
            // With transaction version 2, each transaction has a new epoch, so its sequence numbers
            // start at 0.
            let first_sequence = if is_v2 { 0 } else { sequence };
            let guard = partition.with_leader_log(move |log| {
                log.begin_verification(producer.id, producer.epoch, first_sequence)
                    .map_err(|error| error_code(&error))
            });

            let check = guard.await.flatten().map(|guard| {
                if guard.needs_coordinator {
                    unverified.insert(partition.name().clone());
                }
                // With version 2, the previous transaction's marker may arrive during the
                // verification, and need not fail the append. A marker of the batch's own
                // transaction cannot slip through this way: it bumps the epoch, so the log refuses
                // the batch.
                Some(if is_v2 && guard.needs_coordinator {
                    TransactionCheck::KnowsMarkersSince(guard)
                } else {
                    TransactionCheck::NoMarkerSince(guard)
                })
            });
            verified.insert(partition.name().clone(), check);
        }

        if !unverified.is_empty() {
            let (refused, error) = match self.ask_with_retries(&unverified).await {
                Ok(missing) => (missing, ErrorCode::TRANSACTION_ABORTABLE),
                Err(error) => (unverified, error),
            };
            verified.extend(refused.into_iter().map(|name| (name, Err(error))));
        }

        verified
    }

    fn is_verification_enabled(&self) -> bool {
        let dynamic = self.broker.configs.broker_value("transaction.partition.verification.enable");
        dynamic.unwrap_or(self.broker.config.transactions.partition_verification)
    }

    async fn ask_with_retries(
        &self,
        partitions: &BTreeSet<TopicPartition>,
    ) -> Result<BTreeSet<TopicPartition>, ErrorCode> {
        let config = &self.broker.config.transactions;
        let started_at = Instant::now();
        let mut backoff = MIN_BACKOFF;

        loop {
            let error = match self.ask_coordinator(partitions).await {
                Err(ErrorCode::PRODUCER_FENCED) => return Err(ErrorCode::INVALID_PRODUCER_EPOCH),
                Err(error @ ErrorCode::CONCURRENT_TRANSACTIONS) if self.adds_partitions => error,
                // This producer adds its partitions itself before it sends a batch. So the batch
                // belongs to the transaction that is ending, and waiting would not help.
                Err(ErrorCode::CONCURRENT_TRANSACTIONS) => {
                    return Err(ErrorCode::TRANSACTION_ABORTABLE);
                }
                Err(
                    ErrorCode::NOT_COORDINATOR
                    | ErrorCode::COORDINATOR_NOT_AVAILABLE
                    | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                ) => ErrorCode::COORDINATOR_NOT_AVAILABLE,
                response => return response,
            };

            if started_at.elapsed() >= config.add_partitions_timeout {
                return Err(error);
            }
            sleep(backoff).await;
            backoff = config.add_partitions_backoff.min(2 * backoff);
        }
    }

    /// Returns the partitions that are not in the transaction.
    async fn ask_coordinator(
        &self,
        partitions: &BTreeSet<TopicPartition>,
    ) -> Result<BTreeSet<TopicPartition>, ErrorCode> {
        let Self { broker, transactional_id, producer, adds_partitions } = *self;
        let snapshot = broker.metadata_cache.snapshot();
        let number = broker.transactions.runtime().partition_for(transactional_id);
        let coordinator =
            number.and_then(|number| snapshot.leader(TRANSACTION_STATE_TOPIC, number));
        let coordinator = coordinator.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;

        if coordinator.id == broker.config.node_id {
            let mode = if adds_partitions {
                AddPartitionsMode::ByLeader
            } else {
                AddPartitionsMode::VerifyOnly
            };
            let add = AddPartitions { sender: producer, partitions: partitions.clone(), mode };
            return broker.transactions.add_partitions(transactional_id, add).await.receive().await;
        }

        let transactions = vec![AddPartitionsToTxnTransaction {
            transactional_id: transactional_id.to_owned(),
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            verify_only: !adds_partitions,
            topics: by_topic(partitions, |name, partitions| AddPartitionsToTxnTopic {
                name,
                partitions,
            }),
        }];
        let request = AddPartitionsToTxnRequest { transactions, ..Default::default() };
        let response = broker
            .transaction_channels
            .to_coordinators
            .call(coordinator, BROKER_CLIENT_ID, VERSION, &request)
            .await;
        let response = match response {
            Ok(response) if response.error_code.is_ok() => response,
            _ => return Err(ErrorCode::COORDINATOR_NOT_AVAILABLE),
        };

        let mut missing = partitions.clone();
        for topic in response.results_by_transaction.iter().flat_map(|result| &result.topic_results)
        {
            for result in &topic.results_by_partition {
                match result.partition_error_code {
                    ErrorCode::NONE => {
                        missing.remove(&TopicPartition::new(&topic.name, result.partition_index));
                    }
                    ErrorCode::TRANSACTION_ABORTABLE => {}
                    error => return Err(error),
                }
            }
        }

        Ok(missing)
    }
}
