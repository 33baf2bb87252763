// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, VersionRange};

/// `TransactionLogValue` (record type 0), versions 0-1.
#[derive(Debug, Clone, PartialEq)]
pub struct TransactionLogValue {
    /// `ProducerId`: `int64`, versions 0-1.
    pub producer_id: i64,
    /// `PreviousProducerId`: `int64`, versions 1, tag 0; -1 by default.
    pub previous_producer_id: i64,
    /// `NextProducerId`: `int64`, versions 1, tag 1; -1 by default.
    pub next_producer_id: i64,
    /// `ProducerEpoch`: `int16`, versions 0-1.
    pub producer_epoch: i16,
    /// `NextProducerEpoch`: `int16`, versions 1, tag 3; -1 by default.
    pub next_producer_epoch: i16,
    /// `TransactionTimeoutMs`: `int32`, versions 0-1.
    pub transaction_timeout_ms: i32,
    /// `TransactionStatus`: `int8`, versions 0-1.
    pub transaction_status: i8,
    /// `TransactionPartitions`: `[]PartitionsSchema`, versions 0-1, nullable.
    pub transaction_partitions: Option<Vec<PartitionsSchema>>,
    /// `TransactionLastUpdateTimestampMs`: `int64`, versions 0-1.
    pub transaction_last_update_timestamp_ms: i64,
    /// `TransactionStartTimestampMs`: `int64`, versions 0-1.
    pub transaction_start_timestamp_ms: i64,
    /// `ClientTransactionVersion`: `int16`, versions 1, tag 2.
    pub client_transaction_version: i16,
}

impl Default for TransactionLogValue {
    fn default() -> Self {
        Self {
            producer_id: 0,
            previous_producer_id: -1,
            next_producer_id: -1,
            producer_epoch: 0,
            next_producer_epoch: -1,
            transaction_timeout_ms: 0,
            transaction_status: 0,
            transaction_partitions: Some(Vec::new()),
            transaction_last_update_timestamp_ms: 0,
            transaction_start_timestamp_ms: 0,
            client_transaction_version: 0,
        }
    }
}

impl Message for TransactionLogValue {
    const NAME: &'static str = "TransactionLogValue";
    const VERSIONS: VersionRange = VersionRange::new(0, 1);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version == 1;
        enc.i64(self.producer_id);
        if version < 1 && self.previous_producer_id != -1 {
            return Err(EncodeError::UnsupportedField {
                message: "TransactionLogValue",
                field: "previous_producer_id",
                version,
            });
        }
        if version < 1 && self.next_producer_id != -1 {
            return Err(EncodeError::UnsupportedField {
                message: "TransactionLogValue",
                field: "next_producer_id",
                version,
            });
        }
        enc.i16(self.producer_epoch);
        if version < 1 && self.next_producer_epoch != -1 {
            return Err(EncodeError::UnsupportedField {
                message: "TransactionLogValue",
                field: "next_producer_epoch",
                version,
            });
        }
        enc.i32(self.transaction_timeout_ms);
        enc.i8(self.transaction_status);
        enc.nullable_array(
            self.transaction_partitions.as_deref(),
            flexible,
            "TransactionLogValue.transaction_partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.i64(self.transaction_last_update_timestamp_ms);
        enc.i64(self.transaction_start_timestamp_ms);
        if version < 1 && self.client_transaction_version != 0 {
            return Err(EncodeError::UnsupportedField {
                message: "TransactionLogValue",
                field: "client_transaction_version",
                version,
            });
        }
        if flexible {
            enc.unsigned_varint(
                u32::from(self.previous_producer_id != -1)
                    + u32::from(self.next_producer_id != -1)
                    + u32::from(self.client_transaction_version != 0)
                    + u32::from(self.next_producer_epoch != -1),
            );
            if self.previous_producer_id != -1 {
                enc.tagged_field(0, "TransactionLogValue.previous_producer_id", |enc| {
                    enc.i64(self.previous_producer_id);
                    Ok(())
                })?;
            }
            if self.next_producer_id != -1 {
                enc.tagged_field(1, "TransactionLogValue.next_producer_id", |enc| {
                    enc.i64(self.next_producer_id);
                    Ok(())
                })?;
            }
            if self.client_transaction_version != 0 {
                enc.tagged_field(2, "TransactionLogValue.client_transaction_version", |enc| {
                    enc.i16(self.client_transaction_version);
                    Ok(())
                })?;
            }
            if self.next_producer_epoch != -1 {
                enc.tagged_field(3, "TransactionLogValue.next_producer_epoch", |enc| {
                    enc.i16(self.next_producer_epoch);
                    Ok(())
                })?;
            }
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let flexible = version == 1;
        let mut out = Self {
            producer_id: dec.i64("TransactionLogValue.producer_id")?,
            previous_producer_id: -1,
            next_producer_id: -1,
            producer_epoch: dec.i16("TransactionLogValue.producer_epoch")?,
            next_producer_epoch: -1,
            transaction_timeout_ms: dec.i32("TransactionLogValue.transaction_timeout_ms")?,
            transaction_status: dec.i8("TransactionLogValue.transaction_status")?,
            transaction_partitions: dec.nullable_array(
                flexible,
                3,
                "TransactionLogValue.transaction_partitions",
                |dec| PartitionsSchema::read(dec, version),
            )?,
            transaction_last_update_timestamp_ms: dec
                .i64("TransactionLogValue.transaction_last_update_timestamp_ms")?,
            transaction_start_timestamp_ms: dec
                .i64("TransactionLogValue.transaction_start_timestamp_ms")?,
            client_transaction_version: 0,
        };
        if flexible {
            dec.tagged_fields("TransactionLogValue", |tag, dec| {
                match tag {
                    0 => {
                        out.previous_producer_id =
                            dec.i64("TransactionLogValue.previous_producer_id")?;
                    }
                    1 => {
                        out.next_producer_id = dec.i64("TransactionLogValue.next_producer_id")?;
                    }
                    2 => {
                        out.client_transaction_version =
                            dec.i16("TransactionLogValue.client_transaction_version")?;
                    }
                    3 => {
                        out.next_producer_epoch =
                            dec.i16("TransactionLogValue.next_producer_epoch")?;
                    }
                    _ => return Ok(false),
                }
                Ok(true)
            })?;
        }
        Ok(out)
    }
}

/// `PartitionsSchema` in a `TransactionLogValue`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PartitionsSchema {
    /// `Topic`: `string`, versions 0-1.
    pub topic: String,
    /// `PartitionIds`: `[]int32`, versions 0-1.
    pub partition_ids: Vec<i32>,
}

impl PartitionsSchema {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version == 1;
        enc.string(&self.topic, flexible, "TransactionLogValue.PartitionsSchema.topic")?;
        enc.array(
            &self.partition_ids,
            flexible,
            "TransactionLogValue.PartitionsSchema.partition_ids",
            |enc, value| {
                enc.i32(*value);
                Ok(())
            },
        )?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version == 1;
        let out = Self {
            topic: dec.string(flexible, "TransactionLogValue.PartitionsSchema.topic")?,
            partition_ids: dec.array(
                flexible,
                4,
                "TransactionLogValue.PartitionsSchema.partition_ids",
                |dec| dec.i32("TransactionLogValue.PartitionsSchema.partition_ids"),
            )?,
        };
        if flexible {
            dec.skip_tagged_fields("TransactionLogValue.PartitionsSchema")?;
        }
        Ok(out)
    }
}
