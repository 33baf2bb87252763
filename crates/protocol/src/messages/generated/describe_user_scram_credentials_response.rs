// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, VersionRange};

/// `DescribeUserScramCredentialsResponse` (API key 50), versions 0.
#[derive(Debug, Clone, PartialEq)]
pub struct DescribeUserScramCredentialsResponse {
    /// `ThrottleTimeMs`: `int32`, versions 0.
    pub throttle_time_ms: i32,
    /// `ErrorCode`: `int16`, versions 0.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 0, nullable.
    pub error_message: Option<String>,
    /// `Results`: `[]DescribeUserScramCredentialsResult`, versions 0.
    pub results: Vec<DescribeUserScramCredentialsResult>,
}

impl Default for DescribeUserScramCredentialsResponse {
    fn default() -> Self {
        Self {
            throttle_time_ms: 0,
            error_code: ErrorCode::NONE,
            error_message: Some(String::new()),
            results: Vec::new(),
        }
    }
}

impl Message for DescribeUserScramCredentialsResponse {
    const NAME: &'static str = "DescribeUserScramCredentialsResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.throttle_time_ms);
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "DescribeUserScramCredentialsResponse.error_message",
        )?;
        enc.array(
            &self.results,
            true,
            "DescribeUserScramCredentialsResponse.results",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            throttle_time_ms: dec.i32("DescribeUserScramCredentialsResponse.throttle_time_ms")?,
            error_code: dec
                .i16("DescribeUserScramCredentialsResponse.error_code")
                .map(ErrorCode)?,
            error_message: dec
                .nullable_string(true, "DescribeUserScramCredentialsResponse.error_message")?,
            results: dec.array(true, 6, "DescribeUserScramCredentialsResponse.results", |dec| {
                DescribeUserScramCredentialsResult::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("DescribeUserScramCredentialsResponse")?;

        Ok(out)
    }
}

/// `DescribeUserScramCredentialsResult` in a `DescribeUserScramCredentialsResponse`, versions 0.
#[derive(Debug, Clone, PartialEq)]
pub struct DescribeUserScramCredentialsResult {
    /// `User`: `string`, versions 0.
    pub user: String,
    /// `ErrorCode`: `int16`, versions 0.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 0, nullable.
    pub error_message: Option<String>,
    /// `CredentialInfos`: `[]CredentialInfo`, versions 0.
    pub credential_infos: Vec<CredentialInfo>,
}

impl Default for DescribeUserScramCredentialsResult {
    fn default() -> Self {
        Self {
            user: String::new(),
            error_code: ErrorCode::NONE,
            error_message: Some(String::new()),
            credential_infos: Vec::new(),
        }
    }
}

impl DescribeUserScramCredentialsResult {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.string(
            &self.user,
            true,
            "DescribeUserScramCredentialsResponse.DescribeUserScramCredentialsResult.user",
        )?;
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "DescribeUserScramCredentialsResponse.DescribeUserScramCredentialsResult.error_message",
        )?;
        enc.array(
            &self.credential_infos,
            true,
            "DescribeUserScramCredentialsResponse.DescribeUserScramCredentialsResult.credential_infos",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            user: dec.string(
                true,
                "DescribeUserScramCredentialsResponse.DescribeUserScramCredentialsResult.user",
            )?,
            error_code: dec
                .i16("DescribeUserScramCredentialsResponse.DescribeUserScramCredentialsResult.error_code")
                .map(ErrorCode)?,
            error_message: dec.nullable_string(
                true,
                "DescribeUserScramCredentialsResponse.DescribeUserScramCredentialsResult.error_message",
            )?,
            credential_infos: dec.array(
                true,
                6,
                "DescribeUserScramCredentialsResponse.DescribeUserScramCredentialsResult.credential_infos",
                |dec| CredentialInfo::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields(
            "DescribeUserScramCredentialsResponse.DescribeUserScramCredentialsResult",
        )?;

        Ok(out)
    }
}

/// `CredentialInfo` in a `DescribeUserScramCredentialsResponse`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct CredentialInfo {
    /// `Mechanism`: `int8`, versions 0.
    pub mechanism: i8,
    /// `Iterations`: `int32`, versions 0.
    pub iterations: i32,
}

impl CredentialInfo {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i8(self.mechanism);
        enc.i32(self.iterations);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            mechanism: dec.i8("DescribeUserScramCredentialsResponse.CredentialInfo.mechanism")?,
            iterations: dec
                .i32("DescribeUserScramCredentialsResponse.CredentialInfo.iterations")?,
        };
        dec.skip_tagged_fields("DescribeUserScramCredentialsResponse.CredentialInfo")?;

        Ok(out)
    }
}
