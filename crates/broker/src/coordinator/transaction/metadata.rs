//! [`TransactionMetadata`]: the state of one transactional id, and its record in
//! `__transaction_state` (Kafka: `TransactionLog`).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use milena_protocol::messages::transaction_log_value::PartitionsSchema;
use milena_protocol::messages::{TransactionLogKey, TransactionLogValue};
use milena_protocol::{DecodeError, Decoder, EncodeError, ErrorCode, Message, RecordKey};
use milena_storage::TopicPartition;

use crate::coordinator::runtime::record_format::{KEY_VERSION, decode_value, encode};
use crate::coordinator::runtime::{CoordinatorRecord, EncodedRecord, ProducerInstance};

/// The highest epoch that a producer gets. `i16::MAX` is reserved for markers, which may need an
/// epoch above the producer's to fence it.
pub(crate) const LAST_EPOCH: i16 = i16::MAX - 1;
/// The timeout of a producer that takes part in a two-phase commit (KIP-939).
pub(super) const NO_TIMEOUT: i32 = i32::MAX;

/// The states that are written to the log, with Kafka's names and numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TransactionStatus {
    Empty = 0,
    Ongoing = 1,
    PrepareCommit = 2,
    PrepareAbort = 3,
    CompleteCommit = 4,
    CompleteAbort = 5,
}

impl TransactionStatus {
    pub(crate) const ALL: [Self; 6] = [
        Self::Empty,
        Self::Ongoing,
        Self::PrepareCommit,
        Self::PrepareAbort,
        Self::CompleteCommit,
        Self::CompleteAbort,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::PrepareCommit => "PrepareCommit",
            Self::PrepareAbort => "PrepareAbort",
            Self::CompleteCommit => "CompleteCommit",
            Self::CompleteAbort => "CompleteAbort",
        }
    }

    pub(crate) fn needs_markers(self) -> bool {
        matches!(self, Self::PrepareCommit | Self::PrepareAbort)
    }

    /// Whether the last transaction was committed; None if there is no decision.
    pub(super) fn is_committed(self) -> Option<bool> {
        match self {
            Self::Empty | Self::Ongoing => None,
            Self::PrepareCommit | Self::CompleteCommit => Some(true),
            Self::PrepareAbort | Self::CompleteAbort => Some(false),
        }
    }
}

/// The state of one transactional id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TransactionMetadata {
    /// The id and epoch in the batches of the open transaction, or in the markers of the decided
    /// one.
    pub(crate) producer: ProducerInstance,
    /// The client's id and epoch while they differ from `producer`. That happens when the epoch has
    /// reached its maximum, or when a new instance kept the transaction.
    pub(super) next_producer: Option<ProducerInstance>,
    /// The producer id whose epochs ran out at the end of a transaction.
    pub(super) previous_producer_id: Option<i64>,
    pub(crate) timeout_ms: i32,
    pub(crate) status: TransactionStatus,
    pub(crate) partitions: BTreeSet<TopicPartition>,
    /// −1 before the first transaction of an instance.
    pub(crate) started_at_ms: i64,
    pub(super) updated_at_ms: i64,
    /// Whether the last change followed transaction version 2.
    pub(super) is_v2: bool,
}

impl TransactionMetadata {
    pub(super) fn new(producer: ProducerInstance, timeout_ms: i32) -> Self {
        Self {
            producer,
            next_producer: None,
            previous_producer_id: None,
            timeout_ms,
            status: TransactionStatus::Empty,
            partitions: BTreeSet::new(),
            started_at_ms: -1,
            updated_at_ms: -1,
            is_v2: false,
        }
    }

    /// The id and epoch that the client must send.
    pub(super) fn client(&self) -> ProducerInstance {
        self.next_producer.unwrap_or(self.producer)
    }

    pub(super) fn check_client(&self, sender: ProducerInstance) -> Result<(), ErrorCode> {
        if sender == self.client() && sender.epoch <= LAST_EPOCH {
            return Ok(());
        }

        let is_known_id = sender.id == self.client().id
            || sender.id == self.producer.id
            || self.previous_producer_id == Some(sender.id);
        if is_known_id {
            Err(ErrorCode::PRODUCER_FENCED)
        } else {
            Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING)
        }
    }

    /// Whether the sender has the epoch before the client's current one.
    pub(super) fn is_one_epoch_behind(&self, sender: ProducerInstance) -> bool {
        match self.client() {
            ProducerInstance { id, epoch: epoch @ 1.. } => {
                sender == ProducerInstance::new(id, epoch - 1)
            }
            // Epoch 0 follows the last epoch of the previous producer id.
            _ => self.previous_producer_id == Some(sender.id) && sender.epoch == LAST_EPOCH,
        }
    }

    /// Fences the batches and the requests of the current epoch.
    pub(super) fn bump_epoch(&mut self) {
        for producer in std::iter::once(&mut self.producer).chain(&mut self.next_producer) {
            producer.epoch = producer.epoch.saturating_add(1);
        }
    }

    /// Gives the client `new_id` if its epochs have run out. Returns whether it did.
    pub(super) fn replace_exhausted_id(&mut self, new_id: Option<i64>) -> bool {
        let Some(new_id) = new_id else { return false };
        if self.client().epoch <= LAST_EPOCH {
            return false;
        }

        self.previous_producer_id = Some(self.client().id);
        self.next_producer = Some(ProducerInstance::new(new_id, 0));
        true
    }

    /// Changes to the state after the markers.
    pub(super) fn complete(&mut self) {
        let is_committed = self.status.is_committed() == Some(true);
        self.status = if is_committed {
            TransactionStatus::CompleteCommit
        } else {
            TransactionStatus::CompleteAbort
        };
        self.producer = self.next_producer.take().unwrap_or(self.producer);
        self.partitions.clear();
    }
}

/// Groups partitions by topic, and creates a message's entry for each topic.
pub(crate) fn by_topic<T>(
    partitions: &BTreeSet<TopicPartition>,
    entry: impl Fn(String, Vec<i32>) -> T,
) -> Vec<T> {
    let mut topics = BTreeMap::<&str, Vec<i32>>::new();
    for name in partitions {
        topics.entry(&name.topic).or_default().push(name.partition);
    }
    topics.into_iter().map(|(topic, numbers)| entry(topic.to_owned(), numbers)).collect()
}

/// The whole state of one transactional id.
#[derive(Debug)]
pub(crate) struct TransactionRecord {
    pub(super) id: String,
    /// None for a tombstone.
    pub(super) metadata: Option<TransactionMetadata>,
    /// Whether to write version 1 of the value even if no field needs it.
    pub(super) is_flexible: bool,
}

impl CoordinatorRecord for TransactionRecord {
    fn encode(&self) -> Result<EncodedRecord, EncodeError> {
        let has_tags = self.metadata.as_ref().is_some_and(|metadata| {
            metadata.is_v2
                || metadata.next_producer.is_some()
                || metadata.previous_producer_id.is_some()
        });

        let version = if self.is_flexible || has_tags { 1 } else { 0 };

        let key = TransactionLogKey { transactional_id: self.id.clone() };
        encode(&key, self.metadata.as_ref().map(to_value).as_ref(), version)
    }

    fn decode(key: Bytes, value: Option<Bytes>) -> Result<Option<Self>, DecodeError> {
        let mut key = Decoder::new(key);
        if key.i16("record type")? != TransactionLogKey::RECORD_TYPE {
            return Ok(None);
        }

        let id = TransactionLogKey::decode(&mut key, KEY_VERSION)?.transactional_id;
        let metadata = match decode_value(value)? {
            Some(value) => match from_value(&value) {
                Some(metadata) => Some(metadata),
                None => return Ok(None),
            },
            None => None,
        };
        Ok(Some(Self { id, metadata, is_flexible: true }))
    }
}

fn to_value(metadata: &TransactionMetadata) -> TransactionLogValue {
    let next = metadata.next_producer.unwrap_or(ProducerInstance::NONE);
    let partitions = by_topic(&metadata.partitions, |topic, partition_ids| PartitionsSchema {
        topic,
        partition_ids,
    });

    TransactionLogValue {
        producer_id: metadata.producer.id,
        producer_epoch: metadata.producer.epoch,
        previous_producer_id: metadata.previous_producer_id.unwrap_or(-1),
        next_producer_id: next.id,
        next_producer_epoch: next.epoch,
        transaction_timeout_ms: metadata.timeout_ms,
        transaction_status: metadata.status as i8,
        transaction_partitions: (metadata.status != TransactionStatus::Empty).then_some(partitions),
        transaction_last_update_timestamp_ms: metadata.updated_at_ms,
        transaction_start_timestamp_ms: metadata.started_at_ms,
        client_transaction_version: if metadata.is_v2 { 2 } else { 0 },
    }
}

/// Returns None for a state that this version does not know.
fn from_value(value: &TransactionLogValue) -> Option<TransactionMetadata> {
    let next = ProducerInstance::new(value.next_producer_id, value.next_producer_epoch.max(0));
    let topics = value.transaction_partitions.iter().flatten();
    let partitions = topics.flat_map(|topic| {
        topic.partition_ids.iter().map(|number| TopicPartition::new(&topic.topic, *number))
    });

    Some(TransactionMetadata {
        producer: ProducerInstance::new(value.producer_id, value.producer_epoch),
        next_producer: Some(next).filter(|next| next.id >= 0),
        previous_producer_id: Some(value.previous_producer_id).filter(|id| *id >= 0),
        timeout_ms: value.transaction_timeout_ms,
        status: TransactionStatus::ALL
            .into_iter()
            .find(|status| *status as i8 == value.transaction_status)?,
        partitions: partitions.collect(),
        started_at_ms: value.transaction_start_timestamp_ms,
        updated_at_ms: value.transaction_last_update_timestamp_ms,
        is_v2: value.client_transaction_version >= 2,
    })
}
