// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, VersionRange};

/// `AlterReplicaLogDirsResponse` (API key 34), versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterReplicaLogDirsResponse {
    /// `ThrottleTimeMs`: `int32`, versions 1-2.
    pub throttle_time_ms: i32,
    /// `Results`: `[]AlterReplicaLogDirTopicResult`, versions 1-2.
    pub results: Vec<AlterReplicaLogDirTopicResult>,
}

impl Message for AlterReplicaLogDirsResponse {
    const NAME: &'static str = "AlterReplicaLogDirsResponse";
    const VERSIONS: VersionRange = VersionRange::new(1, 2);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version == 2;
        enc.i32(self.throttle_time_ms);
        enc.array(&self.results, flexible, "AlterReplicaLogDirsResponse.results", |enc, value| {
            value.write(enc, version)
        })?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let flexible = version == 2;
        let out = Self {
            throttle_time_ms: dec.i32("AlterReplicaLogDirsResponse.throttle_time_ms")?,
            results: dec.array(flexible, 3, "AlterReplicaLogDirsResponse.results", |dec| {
                AlterReplicaLogDirTopicResult::read(dec, version)
            })?,
        };
        if flexible {
            dec.skip_tagged_fields("AlterReplicaLogDirsResponse")?;
        }
        Ok(out)
    }
}

/// `AlterReplicaLogDirTopicResult` in a `AlterReplicaLogDirsResponse`, versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterReplicaLogDirTopicResult {
    /// `TopicName`: `string`, versions 1-2.
    pub topic_name: String,
    /// `Partitions`: `[]AlterReplicaLogDirPartitionResult`, versions 1-2.
    pub partitions: Vec<AlterReplicaLogDirPartitionResult>,
}

impl AlterReplicaLogDirTopicResult {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version == 2;
        enc.string(
            &self.topic_name,
            flexible,
            "AlterReplicaLogDirsResponse.AlterReplicaLogDirTopicResult.topic_name",
        )?;
        enc.array(
            &self.partitions,
            flexible,
            "AlterReplicaLogDirsResponse.AlterReplicaLogDirTopicResult.partitions",
            |enc, value| value.write(enc, version),
        )?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version == 2;
        let out = Self {
            topic_name: dec.string(
                flexible,
                "AlterReplicaLogDirsResponse.AlterReplicaLogDirTopicResult.topic_name",
            )?,
            partitions: dec.array(
                flexible,
                6,
                "AlterReplicaLogDirsResponse.AlterReplicaLogDirTopicResult.partitions",
                |dec| AlterReplicaLogDirPartitionResult::read(dec, version),
            )?,
        };
        if flexible {
            dec.skip_tagged_fields("AlterReplicaLogDirsResponse.AlterReplicaLogDirTopicResult")?;
        }
        Ok(out)
    }
}

/// `AlterReplicaLogDirPartitionResult` in a `AlterReplicaLogDirsResponse`, versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterReplicaLogDirPartitionResult {
    /// `PartitionIndex`: `int32`, versions 1-2.
    pub partition_index: i32,
    /// `ErrorCode`: `int16`, versions 1-2.
    pub error_code: ErrorCode,
}

impl AlterReplicaLogDirPartitionResult {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version == 2;
        enc.i32(self.partition_index);
        enc.i16(self.error_code.0);
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version == 2;
        let out = Self {
            partition_index: dec.i32(
                "AlterReplicaLogDirsResponse.AlterReplicaLogDirPartitionResult.partition_index",
            )?,
            error_code: dec
                .i16("AlterReplicaLogDirsResponse.AlterReplicaLogDirPartitionResult.error_code")
                .map(ErrorCode)?,
        };
        if flexible {
            dec.skip_tagged_fields(
                "AlterReplicaLogDirsResponse.AlterReplicaLogDirPartitionResult",
            )?;
        }
        Ok(out)
    }
}
