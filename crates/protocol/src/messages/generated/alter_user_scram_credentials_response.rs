// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, VersionRange};

/// `AlterUserScramCredentialsResponse` (API key 51), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterUserScramCredentialsResponse {
    /// `ThrottleTimeMs`: `int32`, versions 0.
    pub throttle_time_ms: i32,
    /// `Results`: `[]AlterUserScramCredentialsResult`, versions 0.
    pub results: Vec<AlterUserScramCredentialsResult>,
}

impl Message for AlterUserScramCredentialsResponse {
    const NAME: &'static str = "AlterUserScramCredentialsResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.throttle_time_ms);
        enc.array(
            &self.results,
            true,
            "AlterUserScramCredentialsResponse.results",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            throttle_time_ms: dec.i32("AlterUserScramCredentialsResponse.throttle_time_ms")?,
            results: dec.array(true, 5, "AlterUserScramCredentialsResponse.results", |dec| {
                AlterUserScramCredentialsResult::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("AlterUserScramCredentialsResponse")?;

        Ok(out)
    }
}

/// `AlterUserScramCredentialsResult` in a `AlterUserScramCredentialsResponse`, versions 0.
#[derive(Debug, Clone, PartialEq)]
pub struct AlterUserScramCredentialsResult {
    /// `User`: `string`, versions 0.
    pub user: String,
    /// `ErrorCode`: `int16`, versions 0.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 0, nullable.
    pub error_message: Option<String>,
}

impl Default for AlterUserScramCredentialsResult {
    fn default() -> Self {
        Self {
            user: String::new(),
            error_code: ErrorCode::NONE,
            error_message: Some(String::new()),
        }
    }
}

impl AlterUserScramCredentialsResult {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.string(
            &self.user,
            true,
            "AlterUserScramCredentialsResponse.AlterUserScramCredentialsResult.user",
        )?;
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "AlterUserScramCredentialsResponse.AlterUserScramCredentialsResult.error_message",
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            user: dec.string(
                true,
                "AlterUserScramCredentialsResponse.AlterUserScramCredentialsResult.user",
            )?,
            error_code: dec
                .i16("AlterUserScramCredentialsResponse.AlterUserScramCredentialsResult.error_code")
                .map(ErrorCode)?,
            error_message: dec.nullable_string(
                true,
                "AlterUserScramCredentialsResponse.AlterUserScramCredentialsResult.error_message",
            )?,
        };
        dec.skip_tagged_fields(
            "AlterUserScramCredentialsResponse.AlterUserScramCredentialsResult",
        )?;

        Ok(out)
    }
}
