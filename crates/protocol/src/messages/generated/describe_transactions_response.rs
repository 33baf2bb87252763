// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, VersionRange};

/// `DescribeTransactionsResponse` (API key 65), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DescribeTransactionsResponse {
    /// `ThrottleTimeMs`: `int32`, versions 0.
    pub throttle_time_ms: i32,
    /// `TransactionStates`: `[]TransactionState`, versions 0.
    pub transaction_states: Vec<TransactionState>,
}

impl Message for DescribeTransactionsResponse {
    const NAME: &'static str = "DescribeTransactionsResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.throttle_time_ms);
        enc.array(
            &self.transaction_states,
            true,
            "DescribeTransactionsResponse.transaction_states",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            throttle_time_ms: dec.i32("DescribeTransactionsResponse.throttle_time_ms")?,
            transaction_states: dec.array(
                true,
                28,
                "DescribeTransactionsResponse.transaction_states",
                |dec| TransactionState::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("DescribeTransactionsResponse")?;

        Ok(out)
    }
}

/// `TransactionState` in a `DescribeTransactionsResponse`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TransactionState {
    /// `ErrorCode`: `int16`, versions 0.
    pub error_code: ErrorCode,
    /// `TransactionalId`: `string`, versions 0.
    pub transactional_id: String,
    /// `TransactionState`: `string`, versions 0.
    pub transaction_state: String,
    /// `TransactionTimeoutMs`: `int32`, versions 0.
    pub transaction_timeout_ms: i32,
    /// `TransactionStartTimeMs`: `int64`, versions 0.
    pub transaction_start_time_ms: i64,
    /// `ProducerId`: `int64`, versions 0.
    pub producer_id: i64,
    /// `ProducerEpoch`: `int16`, versions 0.
    pub producer_epoch: i16,
    /// `Topics`: `[]TopicData`, versions 0.
    pub topics: Vec<TopicData>,
}

impl TransactionState {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.i16(self.error_code.0);
        enc.string(
            &self.transactional_id,
            true,
            "DescribeTransactionsResponse.TransactionState.transactional_id",
        )?;
        enc.string(
            &self.transaction_state,
            true,
            "DescribeTransactionsResponse.TransactionState.transaction_state",
        )?;
        enc.i32(self.transaction_timeout_ms);
        enc.i64(self.transaction_start_time_ms);
        enc.i64(self.producer_id);
        enc.i16(self.producer_epoch);
        enc.array(
            &self.topics,
            true,
            "DescribeTransactionsResponse.TransactionState.topics",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            error_code: dec
                .i16("DescribeTransactionsResponse.TransactionState.error_code")
                .map(ErrorCode)?,
            transactional_id: dec
                .string(true, "DescribeTransactionsResponse.TransactionState.transactional_id")?,
            transaction_state: dec
                .string(true, "DescribeTransactionsResponse.TransactionState.transaction_state")?,
            transaction_timeout_ms: dec
                .i32("DescribeTransactionsResponse.TransactionState.transaction_timeout_ms")?,
            transaction_start_time_ms: dec
                .i64("DescribeTransactionsResponse.TransactionState.transaction_start_time_ms")?,
            producer_id: dec.i64("DescribeTransactionsResponse.TransactionState.producer_id")?,
            producer_epoch: dec
                .i16("DescribeTransactionsResponse.TransactionState.producer_epoch")?,
            topics: dec.array(
                true,
                3,
                "DescribeTransactionsResponse.TransactionState.topics",
                |dec| TopicData::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("DescribeTransactionsResponse.TransactionState")?;

        Ok(out)
    }
}

/// `TopicData` in a `DescribeTransactionsResponse`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TopicData {
    /// `Topic`: `string`, versions 0.
    pub topic: String,
    /// `Partitions`: `[]int32`, versions 0.
    pub partitions: Vec<i32>,
}

impl TopicData {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.string(&self.topic, true, "DescribeTransactionsResponse.TopicData.topic")?;
        enc.array(
            &self.partitions,
            true,
            "DescribeTransactionsResponse.TopicData.partitions",
            |enc, value| {
                enc.i32(*value);
                Ok(())
            },
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic: dec.string(true, "DescribeTransactionsResponse.TopicData.topic")?,
            partitions: dec.array(
                true,
                4,
                "DescribeTransactionsResponse.TopicData.partitions",
                |dec| dec.i32("DescribeTransactionsResponse.TopicData.partitions"),
            )?,
        };
        dec.skip_tagged_fields("DescribeTransactionsResponse.TopicData")?;

        Ok(out)
    }
}
