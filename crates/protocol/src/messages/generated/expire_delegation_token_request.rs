// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use bytes::Bytes;

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `ExpireDelegationTokenRequest` (API key 40), versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ExpireDelegationTokenRequest {
    /// `Hmac`: `bytes`, versions 1-2.
    pub hmac: Bytes,
    /// `ExpiryTimePeriodMs`: `int64`, versions 1-2.
    pub expiry_time_period_ms: i64,
}

impl Message for ExpireDelegationTokenRequest {
    const NAME: &'static str = "ExpireDelegationTokenRequest";
    const VERSIONS: VersionRange = VersionRange::new(1, 2);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version == 2;
        enc.bytes(&self.hmac, flexible, "ExpireDelegationTokenRequest.hmac")?;
        enc.i64(self.expiry_time_period_ms);
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let flexible = version == 2;
        let out = Self {
            hmac: dec.bytes(flexible, "ExpireDelegationTokenRequest.hmac")?,
            expiry_time_period_ms: dec.i64("ExpireDelegationTokenRequest.expiry_time_period_ms")?,
        };
        if flexible {
            dec.skip_tagged_fields("ExpireDelegationTokenRequest")?;
        }
        Ok(out)
    }
}

impl Request for ExpireDelegationTokenRequest {
    const API_KEY: ApiKey = ApiKey::ExpireDelegationToken;
    type Response = super::ExpireDelegationTokenResponse;
}
