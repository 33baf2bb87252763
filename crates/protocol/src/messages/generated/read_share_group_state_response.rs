// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, Uuid, VersionRange};

/// `ReadShareGroupStateResponse` (API key 84), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ReadShareGroupStateResponse {
    /// `Results`: `[]ReadStateResult`, versions 0.
    pub results: Vec<ReadStateResult>,
}

impl Message for ReadShareGroupStateResponse {
    const NAME: &'static str = "ReadShareGroupStateResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.array(&self.results, true, "ReadShareGroupStateResponse.results", |enc, value| {
            value.write(enc, version)
        })?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            results: dec.array(true, 18, "ReadShareGroupStateResponse.results", |dec| {
                ReadStateResult::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("ReadShareGroupStateResponse")?;

        Ok(out)
    }
}

/// `ReadStateResult` in a `ReadShareGroupStateResponse`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ReadStateResult {
    /// `TopicId`: `uuid`, versions 0.
    pub topic_id: Uuid,
    /// `Partitions`: `[]PartitionResult`, versions 0.
    pub partitions: Vec<PartitionResult>,
}

impl ReadStateResult {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "ReadShareGroupStateResponse.ReadStateResult.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_id: dec.uuid("ReadShareGroupStateResponse.ReadStateResult.topic_id")?,
            partitions: dec.array(
                true,
                21,
                "ReadShareGroupStateResponse.ReadStateResult.partitions",
                |dec| PartitionResult::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ReadShareGroupStateResponse.ReadStateResult")?;

        Ok(out)
    }
}

/// `PartitionResult` in a `ReadShareGroupStateResponse`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PartitionResult {
    /// `Partition`: `int32`, versions 0.
    pub partition: i32,
    /// `ErrorCode`: `int16`, versions 0.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 0, nullable; null by default.
    pub error_message: Option<String>,
    /// `StateEpoch`: `int32`, versions 0.
    pub state_epoch: i32,
    /// `StartOffset`: `int64`, versions 0.
    pub start_offset: i64,
    /// `StateBatches`: `[]StateBatch`, versions 0.
    pub state_batches: Vec<StateBatch>,
}

impl PartitionResult {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition);
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "ReadShareGroupStateResponse.PartitionResult.error_message",
        )?;
        enc.i32(self.state_epoch);
        enc.i64(self.start_offset);
        enc.array(
            &self.state_batches,
            true,
            "ReadShareGroupStateResponse.PartitionResult.state_batches",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            partition: dec.i32("ReadShareGroupStateResponse.PartitionResult.partition")?,
            error_code: dec
                .i16("ReadShareGroupStateResponse.PartitionResult.error_code")
                .map(ErrorCode)?,
            error_message: dec.nullable_string(
                true,
                "ReadShareGroupStateResponse.PartitionResult.error_message",
            )?,
            state_epoch: dec.i32("ReadShareGroupStateResponse.PartitionResult.state_epoch")?,
            start_offset: dec.i64("ReadShareGroupStateResponse.PartitionResult.start_offset")?,
            state_batches: dec.array(
                true,
                20,
                "ReadShareGroupStateResponse.PartitionResult.state_batches",
                |dec| StateBatch::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ReadShareGroupStateResponse.PartitionResult")?;

        Ok(out)
    }
}

/// `StateBatch` in a `ReadShareGroupStateResponse`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct StateBatch {
    /// `FirstOffset`: `int64`, versions 0.
    pub first_offset: i64,
    /// `LastOffset`: `int64`, versions 0.
    pub last_offset: i64,
    /// `DeliveryState`: `int8`, versions 0.
    pub delivery_state: i8,
    /// `DeliveryCount`: `int16`, versions 0.
    pub delivery_count: i16,
}

impl StateBatch {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i64(self.first_offset);
        enc.i64(self.last_offset);
        enc.i8(self.delivery_state);
        enc.i16(self.delivery_count);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            first_offset: dec.i64("ReadShareGroupStateResponse.StateBatch.first_offset")?,
            last_offset: dec.i64("ReadShareGroupStateResponse.StateBatch.last_offset")?,
            delivery_state: dec.i8("ReadShareGroupStateResponse.StateBatch.delivery_state")?,
            delivery_count: dec.i16("ReadShareGroupStateResponse.StateBatch.delivery_count")?,
        };
        dec.skip_tagged_fields("ReadShareGroupStateResponse.StateBatch")?;

        Ok(out)
    }
}
