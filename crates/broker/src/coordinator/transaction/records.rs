//! [`TransactionRecord`]: the records of `__transaction_state`, in Kafka's own format (Kafka: `TransactionLog`).

use bytes::Bytes;
use milena_protocol::messages::transaction_log_value::PartitionsSchema;
use milena_protocol::messages::{TransactionLogKey, TransactionLogValue};
use milena_protocol::{DecodeError, Decoder, EncodeError, Message, RecordKey};
use milena_storage::TopicPartition;

use super::metadata::{TransactionMetadata, TransactionStatus, by_topic};
use crate::coordinator::runtime::record_format::{KEY_VERSION, decode_value, encode};
use crate::coordinator::runtime::{CoordinatorRecord, EncodedRecord, ProducerInstance};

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
            metadata.is_v2 || metadata.next_producer.is_some() || metadata.previous_producer_id.is_some()
        });
        let key = TransactionLogKey { transactional_id: self.id.clone() };
        encode(&key, self.metadata.as_ref().map(to_value).as_ref(), i16::from(self.is_flexible || has_tags))
    }

    fn decode(key: Bytes, value: Option<Bytes>) -> Result<Option<Self>, DecodeError> {
        let mut key = Decoder::new(key);
        if key.i16("record type")? != TransactionLogKey::RECORD_TYPE {
            return Ok(None);
        }
        let id = TransactionLogKey::decode(&mut key, KEY_VERSION)?.transactional_id;
        let record = |metadata| Self { id, metadata, is_flexible: true };
        Ok(match decode_value(value)? {
            Some(value) => from_value(&value).map(Some).map(record),
            None => Some(record(None)),
        })
    }
}

fn to_value(metadata: &TransactionMetadata) -> TransactionLogValue {
    let next = metadata.next_producer.unwrap_or(ProducerInstance::NONE);
    let partitions =
        by_topic(&metadata.partitions, |topic, partition_ids| PartitionsSchema { topic, partition_ids });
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
