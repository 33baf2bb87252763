// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, VersionRange};

/// `CreateAclsResponse` (API key 30), versions 1-3.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct CreateAclsResponse {
    /// `ThrottleTimeMs`: `int32`, versions 1-3.
    pub throttle_time_ms: i32,
    /// `Results`: `[]AclCreationResult`, versions 1-3.
    pub results: Vec<AclCreationResult>,
}

impl Message for CreateAclsResponse {
    const NAME: &'static str = "CreateAclsResponse";
    const VERSIONS: VersionRange = VersionRange::new(1, 3);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version >= 2;
        enc.i32(self.throttle_time_ms);
        enc.array(&self.results, flexible, "CreateAclsResponse.results", |enc, value| {
            value.write(enc, version)
        })?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let flexible = version >= 2;
        let out = Self {
            throttle_time_ms: dec.i32("CreateAclsResponse.throttle_time_ms")?,
            results: dec.array(flexible, 4, "CreateAclsResponse.results", |dec| {
                AclCreationResult::read(dec, version)
            })?,
        };
        if flexible {
            dec.skip_tagged_fields("CreateAclsResponse")?;
        }
        Ok(out)
    }
}

/// `AclCreationResult` in a `CreateAclsResponse`, versions 1-3.
#[derive(Debug, Clone, PartialEq)]
pub struct AclCreationResult {
    /// `ErrorCode`: `int16`, versions 1-3.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 1-3, nullable.
    pub error_message: Option<String>,
}

impl Default for AclCreationResult {
    fn default() -> Self {
        Self { error_code: ErrorCode::NONE, error_message: Some(String::new()) }
    }
}

impl AclCreationResult {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version >= 2;
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            flexible,
            "CreateAclsResponse.AclCreationResult.error_message",
        )?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version >= 2;
        let out = Self {
            error_code: dec
                .i16("CreateAclsResponse.AclCreationResult.error_code")
                .map(ErrorCode)?,
            error_message: dec
                .nullable_string(flexible, "CreateAclsResponse.AclCreationResult.error_message")?,
        };
        if flexible {
            dec.skip_tagged_fields("CreateAclsResponse.AclCreationResult")?;
        }
        Ok(out)
    }
}
