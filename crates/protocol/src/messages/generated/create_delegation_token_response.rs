// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use bytes::Bytes;

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, VersionRange};

/// `CreateDelegationTokenResponse` (API key 38), versions 1-3.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct CreateDelegationTokenResponse {
    /// `ErrorCode`: `int16`, versions 1-3.
    pub error_code: ErrorCode,
    /// `PrincipalType`: `string`, versions 1-3.
    pub principal_type: String,
    /// `PrincipalName`: `string`, versions 1-3.
    pub principal_name: String,
    /// `TokenRequesterPrincipalType`: `string`, versions 3.
    pub token_requester_principal_type: String,
    /// `TokenRequesterPrincipalName`: `string`, versions 3.
    pub token_requester_principal_name: String,
    /// `IssueTimestampMs`: `int64`, versions 1-3.
    pub issue_timestamp_ms: i64,
    /// `ExpiryTimestampMs`: `int64`, versions 1-3.
    pub expiry_timestamp_ms: i64,
    /// `MaxTimestampMs`: `int64`, versions 1-3.
    pub max_timestamp_ms: i64,
    /// `TokenId`: `string`, versions 1-3.
    pub token_id: String,
    /// `Hmac`: `bytes`, versions 1-3.
    pub hmac: Bytes,
    /// `ThrottleTimeMs`: `int32`, versions 1-3.
    pub throttle_time_ms: i32,
}

impl Message for CreateDelegationTokenResponse {
    const NAME: &'static str = "CreateDelegationTokenResponse";
    const VERSIONS: VersionRange = VersionRange::new(1, 3);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version >= 2;
        enc.i16(self.error_code.0);
        enc.string(&self.principal_type, flexible, "CreateDelegationTokenResponse.principal_type")?;
        enc.string(&self.principal_name, flexible, "CreateDelegationTokenResponse.principal_name")?;
        if version == 3 {
            enc.string(
                &self.token_requester_principal_type,
                flexible,
                "CreateDelegationTokenResponse.token_requester_principal_type",
            )?;
        } else if !self.token_requester_principal_type.is_empty() {
            return Err(EncodeError::UnsupportedField {
                message: "CreateDelegationTokenResponse",
                field: "token_requester_principal_type",
                version,
            });
        }
        if version == 3 {
            enc.string(
                &self.token_requester_principal_name,
                flexible,
                "CreateDelegationTokenResponse.token_requester_principal_name",
            )?;
        } else if !self.token_requester_principal_name.is_empty() {
            return Err(EncodeError::UnsupportedField {
                message: "CreateDelegationTokenResponse",
                field: "token_requester_principal_name",
                version,
            });
        }
        enc.i64(self.issue_timestamp_ms);
        enc.i64(self.expiry_timestamp_ms);
        enc.i64(self.max_timestamp_ms);
        enc.string(&self.token_id, flexible, "CreateDelegationTokenResponse.token_id")?;
        enc.bytes(&self.hmac, flexible, "CreateDelegationTokenResponse.hmac")?;
        enc.i32(self.throttle_time_ms);
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let flexible = version >= 2;
        let out = Self {
            error_code: dec.i16("CreateDelegationTokenResponse.error_code").map(ErrorCode)?,
            principal_type: dec.string(flexible, "CreateDelegationTokenResponse.principal_type")?,
            principal_name: dec.string(flexible, "CreateDelegationTokenResponse.principal_name")?,
            token_requester_principal_type: if version == 3 {
                dec.string(
                    flexible,
                    "CreateDelegationTokenResponse.token_requester_principal_type",
                )?
            } else {
                String::new()
            },
            token_requester_principal_name: if version == 3 {
                dec.string(
                    flexible,
                    "CreateDelegationTokenResponse.token_requester_principal_name",
                )?
            } else {
                String::new()
            },
            issue_timestamp_ms: dec.i64("CreateDelegationTokenResponse.issue_timestamp_ms")?,
            expiry_timestamp_ms: dec.i64("CreateDelegationTokenResponse.expiry_timestamp_ms")?,
            max_timestamp_ms: dec.i64("CreateDelegationTokenResponse.max_timestamp_ms")?,
            token_id: dec.string(flexible, "CreateDelegationTokenResponse.token_id")?,
            hmac: dec.bytes(flexible, "CreateDelegationTokenResponse.hmac")?,
            throttle_time_ms: dec.i32("CreateDelegationTokenResponse.throttle_time_ms")?,
        };
        if flexible {
            dec.skip_tagged_fields("CreateDelegationTokenResponse")?;
        }
        Ok(out)
    }
}
