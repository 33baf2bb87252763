// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use bytes::Bytes;

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `RenewDelegationTokenRequest` (API key 39), versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct RenewDelegationTokenRequest {
    /// `Hmac`: `bytes`, versions 1-2.
    pub hmac: Bytes,
    /// `RenewPeriodMs`: `int64`, versions 1-2.
    pub renew_period_ms: i64,
}

impl Message for RenewDelegationTokenRequest {
    const NAME: &'static str = "RenewDelegationTokenRequest";
    const VERSIONS: VersionRange = VersionRange::new(1, 2);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version == 2;
        enc.bytes(&self.hmac, flexible, "RenewDelegationTokenRequest.hmac")?;
        enc.i64(self.renew_period_ms);
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let flexible = version == 2;
        let out = Self {
            hmac: dec.bytes(flexible, "RenewDelegationTokenRequest.hmac")?,
            renew_period_ms: dec.i64("RenewDelegationTokenRequest.renew_period_ms")?,
        };
        if flexible {
            dec.skip_tagged_fields("RenewDelegationTokenRequest")?;
        }
        Ok(out)
    }
}

impl Request for RenewDelegationTokenRequest {
    const API_KEY: ApiKey = ApiKey::RenewDelegationToken;
    type Response = super::RenewDelegationTokenResponse;
}
