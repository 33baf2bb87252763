// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, Uuid, VersionRange};

/// `DeleteShareGroupOffsetsResponse` (API key 92), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DeleteShareGroupOffsetsResponse {
    /// `ThrottleTimeMs`: `int32`, versions 0.
    pub throttle_time_ms: i32,
    /// `ErrorCode`: `int16`, versions 0.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 0, nullable; null by default.
    pub error_message: Option<String>,
    /// `Responses`: `[]DeleteShareGroupOffsetsResponseTopic`, versions 0.
    pub responses: Vec<DeleteShareGroupOffsetsResponseTopic>,
}

impl Message for DeleteShareGroupOffsetsResponse {
    const NAME: &'static str = "DeleteShareGroupOffsetsResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.throttle_time_ms);
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "DeleteShareGroupOffsetsResponse.error_message",
        )?;
        enc.array(
            &self.responses,
            true,
            "DeleteShareGroupOffsetsResponse.responses",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            throttle_time_ms: dec.i32("DeleteShareGroupOffsetsResponse.throttle_time_ms")?,
            error_code: dec.i16("DeleteShareGroupOffsetsResponse.error_code").map(ErrorCode)?,
            error_message: dec
                .nullable_string(true, "DeleteShareGroupOffsetsResponse.error_message")?,
            responses: dec.array(true, 21, "DeleteShareGroupOffsetsResponse.responses", |dec| {
                DeleteShareGroupOffsetsResponseTopic::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("DeleteShareGroupOffsetsResponse")?;

        Ok(out)
    }
}

/// `DeleteShareGroupOffsetsResponseTopic` in a `DeleteShareGroupOffsetsResponse`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DeleteShareGroupOffsetsResponseTopic {
    /// `TopicName`: `string`, versions 0.
    pub topic_name: String,
    /// `TopicId`: `uuid`, versions 0.
    pub topic_id: Uuid,
    /// `ErrorCode`: `int16`, versions 0.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 0, nullable; null by default.
    pub error_message: Option<String>,
}

impl DeleteShareGroupOffsetsResponseTopic {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.string(
            &self.topic_name,
            true,
            "DeleteShareGroupOffsetsResponse.DeleteShareGroupOffsetsResponseTopic.topic_name",
        )?;
        enc.uuid(self.topic_id);
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "DeleteShareGroupOffsetsResponse.DeleteShareGroupOffsetsResponseTopic.error_message",
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_name: dec.string(
                true,
                "DeleteShareGroupOffsetsResponse.DeleteShareGroupOffsetsResponseTopic.topic_name",
            )?,
            topic_id: dec
                .uuid("DeleteShareGroupOffsetsResponse.DeleteShareGroupOffsetsResponseTopic.topic_id")?,
            error_code: dec
                .i16("DeleteShareGroupOffsetsResponse.DeleteShareGroupOffsetsResponseTopic.error_code")
                .map(ErrorCode)?,
            error_message: dec.nullable_string(
                true,
                "DeleteShareGroupOffsetsResponse.DeleteShareGroupOffsetsResponseTopic.error_message",
            )?,
        };
        dec.skip_tagged_fields(
            "DeleteShareGroupOffsetsResponse.DeleteShareGroupOffsetsResponseTopic",
        )?;

        Ok(out)
    }
}
