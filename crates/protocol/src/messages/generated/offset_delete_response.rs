// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, VersionRange};

/// `OffsetDeleteResponse` (API key 47), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct OffsetDeleteResponse {
    /// `ErrorCode`: `int16`, versions 0.
    pub error_code: ErrorCode,
    /// `ThrottleTimeMs`: `int32`, versions 0.
    pub throttle_time_ms: i32,
    /// `Topics`: `[]OffsetDeleteResponseTopic`, versions 0.
    pub topics: Vec<OffsetDeleteResponseTopic>,
}

impl Message for OffsetDeleteResponse {
    const NAME: &'static str = "OffsetDeleteResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i16(self.error_code.0);
        enc.i32(self.throttle_time_ms);
        enc.array(&self.topics, false, "OffsetDeleteResponse.topics", |enc, value| {
            value.write(enc, version)
        })?;
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        Ok(Self {
            error_code: dec.i16("OffsetDeleteResponse.error_code").map(ErrorCode)?,
            throttle_time_ms: dec.i32("OffsetDeleteResponse.throttle_time_ms")?,
            topics: dec.array(false, 6, "OffsetDeleteResponse.topics", |dec| {
                OffsetDeleteResponseTopic::read(dec, version)
            })?,
        })
    }
}

/// `OffsetDeleteResponseTopic` in a `OffsetDeleteResponse`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct OffsetDeleteResponseTopic {
    /// `Name`: `string`, versions 0.
    pub name: String,
    /// `Partitions`: `[]OffsetDeleteResponsePartition`, versions 0.
    pub partitions: Vec<OffsetDeleteResponsePartition>,
}

impl OffsetDeleteResponseTopic {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.string(&self.name, false, "OffsetDeleteResponse.OffsetDeleteResponseTopic.name")?;
        enc.array(
            &self.partitions,
            false,
            "OffsetDeleteResponse.OffsetDeleteResponseTopic.partitions",
            |enc, value| value.write(enc, version),
        )?;
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Ok(Self {
            name: dec.string(false, "OffsetDeleteResponse.OffsetDeleteResponseTopic.name")?,
            partitions: dec.array(
                false,
                6,
                "OffsetDeleteResponse.OffsetDeleteResponseTopic.partitions",
                |dec| OffsetDeleteResponsePartition::read(dec, version),
            )?,
        })
    }
}

/// `OffsetDeleteResponsePartition` in a `OffsetDeleteResponse`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct OffsetDeleteResponsePartition {
    /// `PartitionIndex`: `int32`, versions 0.
    pub partition_index: i32,
    /// `ErrorCode`: `int16`, versions 0.
    pub error_code: ErrorCode,
}

impl OffsetDeleteResponsePartition {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition_index);
        enc.i16(self.error_code.0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        Ok(Self {
            partition_index: dec
                .i32("OffsetDeleteResponse.OffsetDeleteResponsePartition.partition_index")?,
            error_code: dec
                .i16("OffsetDeleteResponse.OffsetDeleteResponsePartition.error_code")
                .map(ErrorCode)?,
        })
    }
}
