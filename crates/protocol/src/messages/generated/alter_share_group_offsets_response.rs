// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, Uuid, VersionRange};

/// `AlterShareGroupOffsetsResponse` (API key 91), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterShareGroupOffsetsResponse {
    /// `ThrottleTimeMs`: `int32`, versions 0.
    pub throttle_time_ms: i32,
    /// `ErrorCode`: `int16`, versions 0.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 0, nullable; null by default.
    pub error_message: Option<String>,
    /// `Responses`: `[]AlterShareGroupOffsetsResponseTopic`, versions 0.
    pub responses: Vec<AlterShareGroupOffsetsResponseTopic>,
}

impl Message for AlterShareGroupOffsetsResponse {
    const NAME: &'static str = "AlterShareGroupOffsetsResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.throttle_time_ms);
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "AlterShareGroupOffsetsResponse.error_message",
        )?;
        enc.array(
            &self.responses,
            true,
            "AlterShareGroupOffsetsResponse.responses",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            throttle_time_ms: dec.i32("AlterShareGroupOffsetsResponse.throttle_time_ms")?,
            error_code: dec.i16("AlterShareGroupOffsetsResponse.error_code").map(ErrorCode)?,
            error_message: dec
                .nullable_string(true, "AlterShareGroupOffsetsResponse.error_message")?,
            responses: dec.array(true, 19, "AlterShareGroupOffsetsResponse.responses", |dec| {
                AlterShareGroupOffsetsResponseTopic::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("AlterShareGroupOffsetsResponse")?;

        Ok(out)
    }
}

/// `AlterShareGroupOffsetsResponseTopic` in a `AlterShareGroupOffsetsResponse`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterShareGroupOffsetsResponseTopic {
    /// `TopicName`: `string`, versions 0.
    pub topic_name: String,
    /// `TopicId`: `uuid`, versions 0.
    pub topic_id: Uuid,
    /// `Partitions`: `[]AlterShareGroupOffsetsResponsePartition`, versions 0.
    pub partitions: Vec<AlterShareGroupOffsetsResponsePartition>,
}

impl AlterShareGroupOffsetsResponseTopic {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.string(
            &self.topic_name,
            true,
            "AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponseTopic.topic_name",
        )?;
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponseTopic.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_name: dec.string(
                true,
                "AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponseTopic.topic_name",
            )?,
            topic_id: dec.uuid(
                "AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponseTopic.topic_id",
            )?,
            partitions: dec.array(
                true,
                8,
                "AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponseTopic.partitions",
                |dec| AlterShareGroupOffsetsResponsePartition::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields(
            "AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponseTopic",
        )?;

        Ok(out)
    }
}

/// `AlterShareGroupOffsetsResponsePartition` in a `AlterShareGroupOffsetsResponse`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterShareGroupOffsetsResponsePartition {
    /// `PartitionIndex`: `int32`, versions 0.
    pub partition_index: i32,
    /// `ErrorCode`: `int16`, versions 0.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 0, nullable; null by default.
    pub error_message: Option<String>,
}

impl AlterShareGroupOffsetsResponsePartition {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition_index);
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponsePartition.error_message",
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            partition_index: dec.i32(
                "AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponsePartition.partition_index",
            )?,
            error_code: dec
                .i16("AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponsePartition.error_code")
                .map(ErrorCode)?,
            error_message: dec.nullable_string(
                true,
                "AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponsePartition.error_message",
            )?,
        };
        dec.skip_tagged_fields(
            "AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponsePartition",
        )?;

        Ok(out)
    }
}
