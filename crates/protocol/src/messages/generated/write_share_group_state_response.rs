// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, Uuid, VersionRange};

/// `WriteShareGroupStateResponse` (API key 85), versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct WriteShareGroupStateResponse {
    /// `Results`: `[]WriteStateResult`, versions 0-1.
    pub results: Vec<WriteStateResult>,
}

impl Message for WriteShareGroupStateResponse {
    const NAME: &'static str = "WriteShareGroupStateResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 1);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.array(&self.results, true, "WriteShareGroupStateResponse.results", |enc, value| {
            value.write(enc, version)
        })?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            results: dec.array(true, 18, "WriteShareGroupStateResponse.results", |dec| {
                WriteStateResult::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("WriteShareGroupStateResponse")?;

        Ok(out)
    }
}

/// `WriteStateResult` in a `WriteShareGroupStateResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct WriteStateResult {
    /// `TopicId`: `uuid`, versions 0-1.
    pub topic_id: Uuid,
    /// `Partitions`: `[]PartitionResult`, versions 0-1.
    pub partitions: Vec<PartitionResult>,
}

impl WriteStateResult {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "WriteShareGroupStateResponse.WriteStateResult.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_id: dec.uuid("WriteShareGroupStateResponse.WriteStateResult.topic_id")?,
            partitions: dec.array(
                true,
                8,
                "WriteShareGroupStateResponse.WriteStateResult.partitions",
                |dec| PartitionResult::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("WriteShareGroupStateResponse.WriteStateResult")?;

        Ok(out)
    }
}

/// `PartitionResult` in a `WriteShareGroupStateResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PartitionResult {
    /// `Partition`: `int32`, versions 0-1.
    pub partition: i32,
    /// `ErrorCode`: `int16`, versions 0-1.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 0-1, nullable; null by default.
    pub error_message: Option<String>,
}

impl PartitionResult {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition);
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "WriteShareGroupStateResponse.PartitionResult.error_message",
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            partition: dec.i32("WriteShareGroupStateResponse.PartitionResult.partition")?,
            error_code: dec
                .i16("WriteShareGroupStateResponse.PartitionResult.error_code")
                .map(ErrorCode)?,
            error_message: dec.nullable_string(
                true,
                "WriteShareGroupStateResponse.PartitionResult.error_message",
            )?,
        };
        dec.skip_tagged_fields("WriteShareGroupStateResponse.PartitionResult")?;

        Ok(out)
    }
}
