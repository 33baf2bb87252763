// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use bytes::Bytes;

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, VersionRange};

/// `DescribeDelegationTokenResponse` (API key 41), versions 1-3.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DescribeDelegationTokenResponse {
    /// `ErrorCode`: `int16`, versions 1-3.
    pub error_code: ErrorCode,
    /// `Tokens`: `[]DescribedDelegationToken`, versions 1-3.
    pub tokens: Vec<DescribedDelegationToken>,
    /// `ThrottleTimeMs`: `int32`, versions 1-3.
    pub throttle_time_ms: i32,
}

impl Message for DescribeDelegationTokenResponse {
    const NAME: &'static str = "DescribeDelegationTokenResponse";
    const VERSIONS: VersionRange = VersionRange::new(1, 3);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version >= 2;
        enc.i16(self.error_code.0);
        enc.array(
            &self.tokens,
            flexible,
            "DescribeDelegationTokenResponse.tokens",
            |enc, value| value.write(enc, version),
        )?;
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
            error_code: dec.i16("DescribeDelegationTokenResponse.error_code").map(ErrorCode)?,
            tokens: dec.array(flexible, 30, "DescribeDelegationTokenResponse.tokens", |dec| {
                DescribedDelegationToken::read(dec, version)
            })?,
            throttle_time_ms: dec.i32("DescribeDelegationTokenResponse.throttle_time_ms")?,
        };
        if flexible {
            dec.skip_tagged_fields("DescribeDelegationTokenResponse")?;
        }
        Ok(out)
    }
}

/// `DescribedDelegationToken` in a `DescribeDelegationTokenResponse`, versions 1-3.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DescribedDelegationToken {
    /// `PrincipalType`: `string`, versions 1-3.
    pub principal_type: String,
    /// `PrincipalName`: `string`, versions 1-3.
    pub principal_name: String,
    /// `TokenRequesterPrincipalType`: `string`, versions 3.
    pub token_requester_principal_type: String,
    /// `TokenRequesterPrincipalName`: `string`, versions 3.
    pub token_requester_principal_name: String,
    /// `IssueTimestamp`: `int64`, versions 1-3.
    pub issue_timestamp: i64,
    /// `ExpiryTimestamp`: `int64`, versions 1-3.
    pub expiry_timestamp: i64,
    /// `MaxTimestamp`: `int64`, versions 1-3.
    pub max_timestamp: i64,
    /// `TokenId`: `string`, versions 1-3.
    pub token_id: String,
    /// `Hmac`: `bytes`, versions 1-3.
    pub hmac: Bytes,
    /// `Renewers`: `[]DescribedDelegationTokenRenewer`, versions 1-3.
    pub renewers: Vec<DescribedDelegationTokenRenewer>,
}

impl DescribedDelegationToken {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version >= 2;
        enc.string(
            &self.principal_type,
            flexible,
            "DescribeDelegationTokenResponse.DescribedDelegationToken.principal_type",
        )?;
        enc.string(
            &self.principal_name,
            flexible,
            "DescribeDelegationTokenResponse.DescribedDelegationToken.principal_name",
        )?;
        if version == 3 {
            enc.string(
                &self.token_requester_principal_type,
                flexible,
                "DescribeDelegationTokenResponse.DescribedDelegationToken.token_requester_principal_type",
            )?;
        } else if !self.token_requester_principal_type.is_empty() {
            return Err(EncodeError::UnsupportedField {
                message: "DescribeDelegationTokenResponse",
                field: "DescribedDelegationToken.token_requester_principal_type",
                version,
            });
        }
        if version == 3 {
            enc.string(
                &self.token_requester_principal_name,
                flexible,
                "DescribeDelegationTokenResponse.DescribedDelegationToken.token_requester_principal_name",
            )?;
        } else if !self.token_requester_principal_name.is_empty() {
            return Err(EncodeError::UnsupportedField {
                message: "DescribeDelegationTokenResponse",
                field: "DescribedDelegationToken.token_requester_principal_name",
                version,
            });
        }
        enc.i64(self.issue_timestamp);
        enc.i64(self.expiry_timestamp);
        enc.i64(self.max_timestamp);
        enc.string(
            &self.token_id,
            flexible,
            "DescribeDelegationTokenResponse.DescribedDelegationToken.token_id",
        )?;
        enc.bytes(
            &self.hmac,
            flexible,
            "DescribeDelegationTokenResponse.DescribedDelegationToken.hmac",
        )?;
        enc.array(
            &self.renewers,
            flexible,
            "DescribeDelegationTokenResponse.DescribedDelegationToken.renewers",
            |enc, value| value.write(enc, version),
        )?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version >= 2;
        let out = Self {
            principal_type: dec.string(
                flexible,
                "DescribeDelegationTokenResponse.DescribedDelegationToken.principal_type",
            )?,
            principal_name: dec.string(
                flexible,
                "DescribeDelegationTokenResponse.DescribedDelegationToken.principal_name",
            )?,
            token_requester_principal_type: if version == 3 {
                dec.string(
                    flexible,
                    "DescribeDelegationTokenResponse.DescribedDelegationToken.token_requester_principal_type",
                )?
            } else {
                String::new()
            },
            token_requester_principal_name: if version == 3 {
                dec.string(
                    flexible,
                    "DescribeDelegationTokenResponse.DescribedDelegationToken.token_requester_principal_name",
                )?
            } else {
                String::new()
            },
            issue_timestamp: dec
                .i64("DescribeDelegationTokenResponse.DescribedDelegationToken.issue_timestamp")?,
            expiry_timestamp: dec
                .i64("DescribeDelegationTokenResponse.DescribedDelegationToken.expiry_timestamp")?,
            max_timestamp: dec
                .i64("DescribeDelegationTokenResponse.DescribedDelegationToken.max_timestamp")?,
            token_id: dec.string(
                flexible,
                "DescribeDelegationTokenResponse.DescribedDelegationToken.token_id",
            )?,
            hmac: dec
                .bytes(flexible, "DescribeDelegationTokenResponse.DescribedDelegationToken.hmac")?,
            renewers: dec.array(
                flexible,
                3,
                "DescribeDelegationTokenResponse.DescribedDelegationToken.renewers",
                |dec| DescribedDelegationTokenRenewer::read(dec, version),
            )?,
        };
        if flexible {
            dec.skip_tagged_fields("DescribeDelegationTokenResponse.DescribedDelegationToken")?;
        }
        Ok(out)
    }
}

/// `DescribedDelegationTokenRenewer` in a `DescribeDelegationTokenResponse`, versions 1-3.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DescribedDelegationTokenRenewer {
    /// `PrincipalType`: `string`, versions 1-3.
    pub principal_type: String,
    /// `PrincipalName`: `string`, versions 1-3.
    pub principal_name: String,
}

impl DescribedDelegationTokenRenewer {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version >= 2;
        enc.string(
            &self.principal_type,
            flexible,
            "DescribeDelegationTokenResponse.DescribedDelegationTokenRenewer.principal_type",
        )?;
        enc.string(
            &self.principal_name,
            flexible,
            "DescribeDelegationTokenResponse.DescribedDelegationTokenRenewer.principal_name",
        )?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version >= 2;
        let out = Self {
            principal_type: dec.string(
                flexible,
                "DescribeDelegationTokenResponse.DescribedDelegationTokenRenewer.principal_type",
            )?,
            principal_name: dec.string(
                flexible,
                "DescribeDelegationTokenResponse.DescribedDelegationTokenRenewer.principal_name",
            )?,
        };
        if flexible {
            dec.skip_tagged_fields(
                "DescribeDelegationTokenResponse.DescribedDelegationTokenRenewer",
            )?;
        }
        Ok(out)
    }
}
