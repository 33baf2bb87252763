//! The requests of a transactional producer to its coordinators, and what their error codes lead to
//! (KIP-1050).

use std::fmt;
use std::sync::Arc;

use milena_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use milena_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use milena_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, EndTxnRequest,
    InitProducerIdRequest, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use milena_protocol::{ErrorCode, Uuid};

use super::TransactionFailure;
use super::error::{is_always_fatal, is_stale_membership};
use crate::client::{ClientCore, Completion, CoordinatorKey, CoordinatorType, Target};
use crate::cluster::TopicPartition;
use crate::metadata::MetadataHandle;
use crate::network::{RequestFailure, SharedRequest, Versioned};
use crate::producer::producer_state::TransactionSettings;
use crate::producer::{ProducerIdentity, ProducerState, QueueId};
use crate::requests::TopicIds;
use crate::time::Instant;

/// From this version, InitProducerId can raise the epoch of a running producer (KIP-360).
const INIT_WITH_EPOCH: i16 = 3;
const INIT_WITH_TWO_PHASES: i16 = 6;
/// The last version of AddPartitionsToTxn for clients. Later ones are for brokers.
const ADD_PARTITIONS_OF_CLIENTS: i16 = 3;
/// From this version, TxnOffsetCommit has the membership (KIP-447).
const OFFSETS_WITH_MEMBER: i16 = 3;
const OFFSETS_WITH_TOPIC_NAMES: i16 = 5;
/// From this version, EndTxn and TxnOffsetCommit select transaction version 2 (KIP-890).
const FIRST_OF_TV2: i16 = 5;

const NO_IDENTITY: ProducerIdentity = ProducerIdentity { id: -1, epoch: -1 };

/// A request to a coordinator. Kafka: `TxnRequestHandler`.
#[derive(Debug)]
pub(super) enum TxnRequest {
    InitProducerId {
        keeps_prepared: bool,
    },
    /// Sorted by partition.
    AddPartitions(Vec<NewPartition>),
    AddOffsets(Arc<str>),
    CommitOffsets(Arc<TransactionOffsets>),
    End {
        commits: bool,
    },
}

/// A partition that the coordinator must add to the transaction.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NewPartition {
    pub(super) partition: TopicPartition,
    pub(super) queue: QueueId,
}

/// The fields of a response that the manager needs.
#[derive(Debug, Default)]
pub(super) struct TxnResponse {
    pub(super) code: ErrorCode,
    /// The partition with the error.
    partition: Option<TopicPartition>,
    /// The producer id and epoch for the next transaction.
    pub(super) identity: Option<ProducerIdentity>,
    /// The transaction that InitProducerId has kept.
    pub(super) prepared: Option<ProducerIdentity>,
}

/// What a response says about one partition.
struct PartitionResult<'a> {
    topic: &'a str,
    index: i32,
    code: ErrorCode,
}

/// What an error code leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ErrorEffect {
    Retry,
    Abortable,
    Fatal,
}

impl TxnRequest {
    pub(super) fn target(&self, settings: &TransactionSettings) -> Target {
        let (coordinator_type, id) = match self {
            Self::CommitOffsets(offsets) => (CoordinatorType::Group, &offsets.group_id),
            _ => (CoordinatorType::Transaction, &settings.transactional_id),
        };
        Target::Coordinator(CoordinatorKey { coordinator_type, id: Arc::clone(id) })
    }

    /// Whether the request adds partitions or offsets to a transaction.
    pub(super) fn is_addition(&self) -> bool {
        !matches!(self, Self::InitProducerId { .. } | Self::End { .. })
    }

    pub(super) fn build(
        &self,
        settings: &TransactionSettings,
        identity: Option<ProducerIdentity>,
    ) -> SharedRequest {
        let ProducerIdentity { id: producer_id, epoch: producer_epoch } =
            identity.unwrap_or(NO_IDENTITY);
        let transactional_id = settings.transactional_id.to_string();
        let (min, max) =
            if settings.is_v2 { (FIRST_OF_TV2, i16::MAX) } else { (0, FIRST_OF_TV2 - 1) };

        match self {
            Self::InitProducerId { keeps_prepared } => {
                let request = InitProducerIdRequest {
                    transactional_id: Some(transactional_id),
                    transaction_timeout_ms: i32::try_from(settings.timeout.as_millis())
                        .unwrap_or(i32::MAX),
                    producer_id,
                    producer_epoch,
                    enable2_pc: settings.has_two_phases,
                    keep_prepared_txn: *keeps_prepared,
                };

                let min =
                    if settings.has_two_phases { INIT_WITH_TWO_PHASES } else { INIT_WITH_EPOCH };
                Versioned::new(request).at_least(min).into()
            }
            Self::AddPartitions(partitions) => {
                let topics = partitions
                    .chunk_by(|a, b| a.partition.topic == b.partition.topic)
                    .map(partitions_of_topic);
                let request = AddPartitionsToTxnRequest {
                    v3_and_below_transactional_id: transactional_id,
                    v3_and_below_producer_id: producer_id,
                    v3_and_below_producer_epoch: producer_epoch,
                    v3_and_below_topics: topics.collect(),
                    transactions: Vec::new(),
                };
                Versioned::new(request).at_most(ADD_PARTITIONS_OF_CLIENTS).into()
            }
            Self::AddOffsets(group) => {
                let group_id = group.to_string();
                Versioned::new(AddOffsetsToTxnRequest {
                    transactional_id,
                    producer_id,
                    producer_epoch,
                    group_id,
                })
                .into()
            }
            Self::CommitOffsets(of_group) => {
                let topics =
                    of_group.offsets.chunk_by(|a, b| a.partition.topic == b.partition.topic);
                let request = TxnOffsetCommitRequest {
                    transactional_id,
                    group_id: of_group.group_id.to_string(),
                    producer_id,
                    producer_epoch,
                    generation_id_or_member_epoch: of_group.generation,
                    member_id: of_group.member_id.clone(),
                    group_instance_id: of_group.instance_id.clone(),
                    topics: topics.map(offsets_of_topic).collect(),
                };

                let lacks_id = request.topics.iter().any(|topic| topic.topic_id.is_zero());
                let max = if lacks_id { max.min(OFFSETS_WITH_TOPIC_NAMES) } else { max };
                Versioned::new(request).at_least(min.max(OFFSETS_WITH_MEMBER)).at_most(max).into()
            }
            Self::End { commits } => {
                let request = EndTxnRequest {
                    transactional_id,
                    producer_id,
                    producer_epoch,
                    committed: *commits,
                };
                Versioned::new(request).at_least(min).at_most(max).into()
            }
        }
    }

    pub(super) fn decode(
        &self,
        completion: &Completion,
        client: &mut ClientCore,
        now: Instant,
    ) -> Result<TxnResponse, RequestFailure> {
        if let Err(RequestFailure::NoCoordinator { code, .. }) = completion.result {
            // An earlier attempt may have ended the transaction. The error of a lookup says nothing
            // about that.
            let is_outcome_unknown = matches!(self, Self::End { .. })
                && code != ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
            let code = if is_outcome_unknown { ErrorCode::COORDINATOR_NOT_AVAILABLE } else { code };
            return Ok(TxnResponse::of_code(code));
        }

        // The id is −1 if the response has none.
        let identity = |id, epoch| (id >= 0).then_some(ProducerIdentity { id, epoch });
        Ok(match self {
            Self::InitProducerId { .. } => {
                let response = client.decode::<InitProducerIdRequest>(completion, now)?;
                TxnResponse {
                    identity: Some(ProducerIdentity {
                        id: response.producer_id,
                        epoch: response.producer_epoch,
                    }),
                    prepared: identity(
                        response.ongoing_txn_producer_id,
                        response.ongoing_txn_producer_epoch,
                    ),
                    ..TxnResponse::of_code(response.error_code)
                }
            }
            Self::AddPartitions(partitions) => TxnResponse::of_addition(
                &client.decode::<AddPartitionsToTxnRequest>(completion, now)?,
                partitions.len(),
            ),
            Self::AddOffsets(_) => TxnResponse::of_code(
                client.decode::<AddOffsetsToTxnRequest>(completion, now)?.error_code,
            ),
            Self::CommitOffsets(of_group) => TxnResponse::of_offsets(
                &client.decode::<TxnOffsetCommitRequest>(completion, now)?,
                &of_group.offsets,
            ),
            Self::End { .. } => {
                let response = client.decode::<EndTxnRequest>(completion, now)?;
                let identity = identity(response.producer_id, response.producer_epoch);
                TxnResponse { identity, ..TxnResponse::of_code(response.error_code) }
            }
        })
    }

    /// Whether this error counts only after a lookup has confirmed that its broker is still the
    /// coordinator (behaviour transaction_errors_09).
    ///
    /// With TV2, the leaders add the partitions to the transaction, so EndTxn is its first request
    /// to the coordinator. That can reach a broker that was replaced and does not know it yet. Such
    /// a broker cannot write, but it returns these errors from its memory, where the transaction
    /// has never begun. Java's producer believes it and fails permanently.
    ///
    /// The lookup can be outdated too, and lead from the real coordinator to a former one. With TV2
    /// that is harmless: each transaction has an epoch of its own, so a broker reports success only
    /// if it has ended this very transaction. Below TV2, a former coordinator would take the
    /// request for a repetition of the previous commit, and report success for an aborted
    /// transaction.
    pub(super) fn needs_confirmed_coordinator(
        &self,
        code: ErrorCode,
        settings: &TransactionSettings,
    ) -> bool {
        let depends_on_state = matches!(
            code,
            ErrorCode::INVALID_TXN_STATE
                | ErrorCode::PRODUCER_FENCED
                | ErrorCode::INVALID_PRODUCER_EPOCH
                | ErrorCode::INVALID_PRODUCER_ID_MAPPING
        );
        depends_on_state && settings.is_v2 && matches!(self, Self::End { .. })
    }

    pub(super) fn effect_of(&self, code: ErrorCode, state: &ProducerState) -> ErrorEffect {
        let settings = &state.settings;

        // An abortable error tells the application that nothing was committed, so that it can
        // safely send the records again. For EndTxn, we may say that only if the error proves it.
        // After UNKNOWN_SERVER_ERROR, for example, the coordinator may already have written the
        // commit to its log, so we ask again. If the outcome can no longer be found out, the error
        // is fatal. Before EndTxn nothing can be committed, so an unexpected error for an addition
        // is abortable.
        match (self, code) {
            // The consumer has read these topics, so one was probably deleted. A retry by name
            // could reach a new topic with the same name.
            (
                Self::CommitOffsets(of_group),
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::UNKNOWN_TOPIC_ID,
            ) if of_group.offsets.iter().all(|consumed| !consumed.topic_id.is_zero()) => {
                ErrorEffect::Abortable
            }
            _ if code.is_retriable() => ErrorEffect::Retry,
            _ if is_always_fatal(code, settings) => ErrorEffect::Fatal,
            // The coordinator no longer knows whether an earlier attempt has committed.
            (Self::End { .. }, ErrorCode::INVALID_PRODUCER_ID_MAPPING) => ErrorEffect::Fatal,
            // Others may rely on the commit of a prepared transaction, so the client must not abort
            // it. A new producer can complete it.
            (
                Self::End { commits: true },
                ErrorCode::INVALID_TXN_STATE
                | ErrorCode::TRANSACTION_ABORTABLE
                | ErrorCode::UNKNOWN_PRODUCER_ID,
            ) if state.transaction.is_prepared => ErrorEffect::Fatal,
            (Self::End { commits: true }, ErrorCode::INVALID_TXN_STATE) if settings.is_v2 => {
                ErrorEffect::Abortable
            }
            (Self::InitProducerId { .. }, _)
            | (_, ErrorCode::INVALID_PRODUCER_EPOCH | ErrorCode::INVALID_TXN_STATE) => {
                ErrorEffect::Fatal
            }
            (
                Self::End { commits },
                ErrorCode::TRANSACTION_ABORTABLE | ErrorCode::UNKNOWN_PRODUCER_ID,
            ) => {
                if *commits {
                    ErrorEffect::Abortable
                } else {
                    ErrorEffect::Fatal
                }
            }
            // Any other error does not say whether the transaction has ended.
            (Self::End { .. }, _) => ErrorEffect::Retry,
            _ => ErrorEffect::Abortable,
        }
    }

    /// Describes the error of a response.
    pub(super) fn failure(
        &self,
        response: TxnResponse,
        settings: &TransactionSettings,
    ) -> TransactionFailure {
        let code = response.code;
        let is_about_partition =
            code == ErrorCode::TOPIC_AUTHORIZATION_FAILED || code.is_invalid_metadata();
        let partition = if is_about_partition { response.partition } else { None };

        let subject = match (&partition, self) {
            (Some(partition), _) => partition.to_string(),
            (None, Self::AddOffsets(group)) => format!("group `{group}`"),
            (None, Self::CommitOffsets(of_group)) => format!("group `{}`", of_group.group_id),
            (None, _) => format!("transactional.id `{}`", settings.transactional_id),
        };

        let explanation = match code {
            ErrorCode::PRODUCER_FENCED | ErrorCode::INVALID_PRODUCER_EPOCH => {
                "a newer producer has the same `transactional.id`, or the coordinator aborted a \
                 transaction after `transaction.timeout.ms`, or the network delayed a request \
                 from this producer's initialization"
            }
            ErrorCode::INVALID_TXN_STATE if matches!(self, Self::End { commits: true }) => {
                "the transaction timed out (`transaction.timeout.ms`), or the coordinator aborted \
                 it for a newer producer"
            }
            ErrorCode::CONCURRENT_TRANSACTIONS => {
                "the previous transaction has not ended; `milena transactions describe` shows its \
                 partitions"
            }
            ErrorCode::INVALID_TRANSACTION_TIMEOUT => {
                "`transaction.timeout.ms` must be from 1 to the brokers' \
                 `transaction.max.timeout.ms`"
            }
            ErrorCode::UNSUPPORTED_VERSION if settings.has_two_phases => {
                "the cluster does not support `transaction.two.phase.commit.enable`"
            }
            ErrorCode::UNSUPPORTED_VERSION | ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT => {
                "the cluster does not support producers with a `transactional.id`"
            }
            _ if is_stale_membership(code) => {
                "the offset commit failed, because the group has rebalanced"
            }
            _ => code.message(),
        };

        TransactionFailure {
            partition,
            ..TransactionFailure::of_code(code, format!("{subject}: {code}: {explanation}"))
        }
    }
}

/// The failure of a request for which the broker has no suitable version.
pub(super) fn unsupported(
    cause: &RequestFailure,
    settings: &TransactionSettings,
) -> TransactionFailure {
    let need = if settings.has_two_phases {
        "`transaction.two.phase.commit.enable` needs brokers with KIP-939, which Kafka 4.4 \
         has not released"
    } else {
        "`transactional.id` needs Kafka 2.5 or later"
    };
    TransactionFailure::of_code(ErrorCode::UNSUPPORTED_VERSION, format!("{need} ({cause})"))
}

fn partitions_of_topic(partitions: &[NewPartition]) -> AddPartitionsToTxnTopic {
    AddPartitionsToTxnTopic {
        name: partitions[0].partition.topic.to_string(),
        partitions: partitions.iter().map(|new| new.partition.partition).collect(),
    }
}

fn offsets_of_topic(offsets: &[ConsumedOffset]) -> TxnOffsetCommitRequestTopic {
    let partitions = offsets.iter().map(|consumed| TxnOffsetCommitRequestPartition {
        partition_index: consumed.partition.partition,
        committed_offset: consumed.offset,
        committed_leader_epoch: consumed.leader_epoch.unwrap_or(-1),
        committed_metadata: Some(consumed.metadata.clone()),
    });
    let name = offsets[0].partition.topic.to_string();
    let topic_id = offsets[0].topic_id;
    TxnOffsetCommitRequestTopic { name, topic_id, partitions: partitions.collect() }
}

impl TxnResponse {
    fn of_code(code: ErrorCode) -> Self {
        Self { code, ..Self::default() }
    }

    fn of_addition(response: &AddPartitionsToTxnResponse, expected: usize) -> Self {
        let results = response.results_by_topic_v3_and_below.iter().flat_map(|topic| {
            topic.results_by_partition.iter().map(|result| PartitionResult {
                topic: &topic.name,
                index: result.partition_index,
                code: result.partition_error_code,
            })
        });
        Self::of_partitions(results, expected)
    }

    fn of_offsets(response: &TxnOffsetCommitResponse, sent: &[ConsumedOffset]) -> Self {
        let results = response.topics.iter().flat_map(|topic| {
            // The newest version has only the topic's id. The name is needed only for an error.
            let needs_name = topic.name.is_empty()
                && topic.partitions.iter().any(|result| !result.error_code.is_ok());
            let name: &str = if needs_name
                && let Some(consumed) =
                    sent.iter().find(|consumed| consumed.topic_id == topic.topic_id)
            {
                &consumed.partition.topic
            } else {
                &topic.name
            };

            topic.partitions.iter().map(move |result| PartitionResult {
                topic: name,
                index: result.partition_index,
                code: result.error_code,
            })
        });
        Self::of_partitions(results, sent.len())
    }

    /// Returns the most severe error. A response that lacks a partition is not a success.
    fn of_partitions<'a>(
        results: impl Iterator<Item = PartitionResult<'a>> + Clone,
        expected: usize,
    ) -> Self {
        // A permanent error comes before a retriable one. OPERATION_NOT_ATTEMPTED comes last,
        // because it only says that another partition has failed.
        let errors = results.clone().filter(|result| !result.code.is_ok());
        let most_severe = errors.min_by_key(|PartitionResult { code, .. }| {
            (*code == ErrorCode::OPERATION_NOT_ATTEMPTED, code.is_retriable())
        });

        match most_severe {
            Some(PartitionResult { topic, index, code }) => {
                Self { partition: Some(TopicPartition::new(topic, index)), ..Self::of_code(code) }
            }
            None if results.count() < expected => Self::of_code(ErrorCode::UNKNOWN_SERVER_ERROR),
            None => Self::default(),
        }
    }
}

/// The position of a consumer in a partition.
#[derive(Clone, Debug)]
pub struct ConsumedOffset {
    /// The partition.
    pub partition: TopicPartition,
    /// The id of the topic. [`Uuid::ZERO`] if it is not known.
    pub topic_id: Uuid,
    /// The offset of the next record.
    pub offset: i64,
    /// The leader epoch of the last record, if it is known.
    pub leader_epoch: Option<i32>,
    /// The text that the application stores with the offset.
    pub metadata: String,
}

type CommitCallback = Box<dyn Fn(&[ConsumedOffset]) + Send + Sync>;

/// The offsets that a transaction commits for a group, with the membership under which their
/// records were consumed (KIP-447).
pub struct TransactionOffsets {
    /// The group.
    pub group_id: Arc<str>,
    /// The generation or member epoch. −1 for a consumer that assigns its partitions itself.
    pub generation: i32,
    /// The member id.
    pub member_id: String,
    /// group.instance.id.
    pub instance_id: Option<String>,
    /// The offsets, sorted by partition.
    pub offsets: Vec<ConsumedOffset>,
    /// The driver calls this when the transaction is committed, before the application gets the
    /// result.
    pub on_commit: CommitCallback,
    /// The metadata of the consumer. It shows if a topic is recreated while its offsets wait.
    pub consumer_metadata: Option<MetadataHandle>,
}

impl TransactionOffsets {
    /// The failure for an offset of a topic that was deleted and recreated (behaviour
    /// transactions_81).
    ///
    /// Without TV2, and on older brokers, the request has only the topic's name. The offset would
    /// skip records of the new topic.
    pub(crate) fn recreation_failure(&self) -> Option<TransactionFailure> {
        let cluster =
            self.consumer_metadata.as_ref().map(|metadata| Arc::clone(&metadata.view().cluster));
        // Offsets with different ids for one topic name also show a recreation.
        let mixed = TopicIds::ambiguous(
            self.offsets.iter().map(|consumed| (&consumed.partition.topic, consumed.topic_id)),
        );

        let ConsumedOffset { partition, .. } = self.offsets.iter().find(|consumed| {
            let current =
                cluster.as_ref().and_then(|cluster| cluster.topic_id(&consumed.partition.topic));
            let is_former = !consumed.topic_id.is_zero()
                && current.is_some_and(|id| !id.is_zero() && id != consumed.topic_id);
            is_former || mixed.contains(&consumed.partition.topic)
        })?;

        let text =
            format!("the offset commit failed, because the topic of {partition} was recreated");
        Some(TransactionFailure {
            partition: Some(partition.clone()),
            ..TransactionFailure::temporary(text)
        })
    }
}

impl fmt::Debug for TransactionOffsets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TransactionOffsets({}: {:?})", self.group_id, self.offsets)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn worst_result_of_a_partition_decides() {
        let ok = ErrorCode::NONE;
        let skipped = ErrorCode::OPERATION_NOT_ATTEMPTED;
        let busy = ErrorCode::CONCURRENT_TRANSACTIONS;
        let denied = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
        for (codes, expected) in [
            (&[ok, ok][..], (ok, None)),
            (&[ok], (ErrorCode::UNKNOWN_SERVER_ERROR, None)),
            (&[skipped, busy], (busy, Some(1))),
            (&[busy, denied], (denied, Some(1))),
        ] {
            let results = (0..).zip(codes).map(|(index, code)| PartitionResult {
                topic: "t",
                index,
                code: *code,
            });
            let response = TxnResponse::of_partitions(results, 2);
            assert_eq!((response.code, response.partition.map(|it| it.partition)), expected);
        }
    }
}
