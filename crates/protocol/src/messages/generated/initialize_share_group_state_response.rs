// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, Uuid, VersionRange};

/// `InitializeShareGroupStateResponse` (API key 83), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct InitializeShareGroupStateResponse {
    /// `Results`: `[]InitializeStateResult`, versions 0.
    pub results: Vec<InitializeStateResult>,
}

impl Message for InitializeShareGroupStateResponse {
    const NAME: &'static str = "InitializeShareGroupStateResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.array(
            &self.results,
            true,
            "InitializeShareGroupStateResponse.results",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            results: dec.array(true, 18, "InitializeShareGroupStateResponse.results", |dec| {
                InitializeStateResult::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("InitializeShareGroupStateResponse")?;

        Ok(out)
    }
}

/// `InitializeStateResult` in a `InitializeShareGroupStateResponse`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct InitializeStateResult {
    /// `TopicId`: `uuid`, versions 0.
    pub topic_id: Uuid,
    /// `Partitions`: `[]PartitionResult`, versions 0.
    pub partitions: Vec<PartitionResult>,
}

impl InitializeStateResult {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "InitializeShareGroupStateResponse.InitializeStateResult.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_id: dec
                .uuid("InitializeShareGroupStateResponse.InitializeStateResult.topic_id")?,
            partitions: dec.array(
                true,
                8,
                "InitializeShareGroupStateResponse.InitializeStateResult.partitions",
                |dec| PartitionResult::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("InitializeShareGroupStateResponse.InitializeStateResult")?;

        Ok(out)
    }
}

/// `PartitionResult` in a `InitializeShareGroupStateResponse`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PartitionResult {
    /// `Partition`: `int32`, versions 0.
    pub partition: i32,
    /// `ErrorCode`: `int16`, versions 0.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 0, nullable; null by default.
    pub error_message: Option<String>,
}

impl PartitionResult {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition);
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "InitializeShareGroupStateResponse.PartitionResult.error_message",
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            partition: dec.i32("InitializeShareGroupStateResponse.PartitionResult.partition")?,
            error_code: dec
                .i16("InitializeShareGroupStateResponse.PartitionResult.error_code")
                .map(ErrorCode)?,
            error_message: dec.nullable_string(
                true,
                "InitializeShareGroupStateResponse.PartitionResult.error_message",
            )?,
        };
        dec.skip_tagged_fields("InitializeShareGroupStateResponse.PartitionResult")?;

        Ok(out)
    }
}
