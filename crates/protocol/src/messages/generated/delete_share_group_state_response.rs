// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, Uuid, VersionRange};

/// `DeleteShareGroupStateResponse` (API key 86), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DeleteShareGroupStateResponse {
    /// `Results`: `[]DeleteStateResult`, versions 0.
    pub results: Vec<DeleteStateResult>,
}

impl Message for DeleteShareGroupStateResponse {
    const NAME: &'static str = "DeleteShareGroupStateResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.array(&self.results, true, "DeleteShareGroupStateResponse.results", |enc, value| {
            value.write(enc, version)
        })?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            results: dec.array(true, 18, "DeleteShareGroupStateResponse.results", |dec| {
                DeleteStateResult::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("DeleteShareGroupStateResponse")?;

        Ok(out)
    }
}

/// `DeleteStateResult` in a `DeleteShareGroupStateResponse`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DeleteStateResult {
    /// `TopicId`: `uuid`, versions 0.
    pub topic_id: Uuid,
    /// `Partitions`: `[]PartitionResult`, versions 0.
    pub partitions: Vec<PartitionResult>,
}

impl DeleteStateResult {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "DeleteShareGroupStateResponse.DeleteStateResult.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_id: dec.uuid("DeleteShareGroupStateResponse.DeleteStateResult.topic_id")?,
            partitions: dec.array(
                true,
                8,
                "DeleteShareGroupStateResponse.DeleteStateResult.partitions",
                |dec| PartitionResult::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("DeleteShareGroupStateResponse.DeleteStateResult")?;

        Ok(out)
    }
}

/// `PartitionResult` in a `DeleteShareGroupStateResponse`, versions 0.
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
            "DeleteShareGroupStateResponse.PartitionResult.error_message",
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            partition: dec.i32("DeleteShareGroupStateResponse.PartitionResult.partition")?,
            error_code: dec
                .i16("DeleteShareGroupStateResponse.PartitionResult.error_code")
                .map(ErrorCode)?,
            error_message: dec.nullable_string(
                true,
                "DeleteShareGroupStateResponse.PartitionResult.error_message",
            )?,
        };
        dec.skip_tagged_fields("DeleteShareGroupStateResponse.PartitionResult")?;

        Ok(out)
    }
}
