// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, Uuid, VersionRange};

/// `ReadShareGroupStateSummaryResponse` (API key 87), versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ReadShareGroupStateSummaryResponse {
    /// `Results`: `[]ReadStateSummaryResult`, versions 0-1.
    pub results: Vec<ReadStateSummaryResult>,
}

impl Message for ReadShareGroupStateSummaryResponse {
    const NAME: &'static str = "ReadShareGroupStateSummaryResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 1);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.array(
            &self.results,
            true,
            "ReadShareGroupStateSummaryResponse.results",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            results: dec.array(true, 18, "ReadShareGroupStateSummaryResponse.results", |dec| {
                ReadStateSummaryResult::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("ReadShareGroupStateSummaryResponse")?;

        Ok(out)
    }
}

/// `ReadStateSummaryResult` in a `ReadShareGroupStateSummaryResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ReadStateSummaryResult {
    /// `TopicId`: `uuid`, versions 0-1.
    pub topic_id: Uuid,
    /// `Partitions`: `[]PartitionResult`, versions 0-1.
    pub partitions: Vec<PartitionResult>,
}

impl ReadStateSummaryResult {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "ReadShareGroupStateSummaryResponse.ReadStateSummaryResult.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_id: dec
                .uuid("ReadShareGroupStateSummaryResponse.ReadStateSummaryResult.topic_id")?,
            partitions: dec.array(
                true,
                24,
                "ReadShareGroupStateSummaryResponse.ReadStateSummaryResult.partitions",
                |dec| PartitionResult::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ReadShareGroupStateSummaryResponse.ReadStateSummaryResult")?;

        Ok(out)
    }
}

/// `PartitionResult` in a `ReadShareGroupStateSummaryResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq)]
pub struct PartitionResult {
    /// `Partition`: `int32`, versions 0-1.
    pub partition: i32,
    /// `ErrorCode`: `int16`, versions 0-1.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 0-1, nullable; null by default.
    pub error_message: Option<String>,
    /// `StateEpoch`: `int32`, versions 0-1.
    pub state_epoch: i32,
    /// `LeaderEpoch`: `int32`, versions 0-1.
    pub leader_epoch: i32,
    /// `StartOffset`: `int64`, versions 0-1.
    pub start_offset: i64,
    /// `DeliveryCompleteCount`: `int32`, versions 1; -1 by default.
    pub delivery_complete_count: i32,
}

impl Default for PartitionResult {
    fn default() -> Self {
        Self {
            partition: 0,
            error_code: ErrorCode::NONE,
            error_message: None,
            state_epoch: 0,
            leader_epoch: 0,
            start_offset: 0,
            delivery_complete_count: -1,
        }
    }
}

impl PartitionResult {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition);
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "ReadShareGroupStateSummaryResponse.PartitionResult.error_message",
        )?;
        enc.i32(self.state_epoch);
        enc.i32(self.leader_epoch);
        enc.i64(self.start_offset);
        if version == 1 {
            enc.i32(self.delivery_complete_count);
        }
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            partition: dec.i32("ReadShareGroupStateSummaryResponse.PartitionResult.partition")?,
            error_code: dec
                .i16("ReadShareGroupStateSummaryResponse.PartitionResult.error_code")
                .map(ErrorCode)?,
            error_message: dec.nullable_string(
                true,
                "ReadShareGroupStateSummaryResponse.PartitionResult.error_message",
            )?,
            state_epoch: dec
                .i32("ReadShareGroupStateSummaryResponse.PartitionResult.state_epoch")?,
            leader_epoch: dec
                .i32("ReadShareGroupStateSummaryResponse.PartitionResult.leader_epoch")?,
            start_offset: dec
                .i64("ReadShareGroupStateSummaryResponse.PartitionResult.start_offset")?,
            delivery_complete_count: if version == 1 {
                dec.i32(
                    "ReadShareGroupStateSummaryResponse.PartitionResult.delivery_complete_count",
                )?
            } else {
                -1
            },
        };
        dec.skip_tagged_fields("ReadShareGroupStateSummaryResponse.PartitionResult")?;

        Ok(out)
    }
}
