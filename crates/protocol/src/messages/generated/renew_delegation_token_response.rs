// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, VersionRange};

/// `RenewDelegationTokenResponse` (API key 39), versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct RenewDelegationTokenResponse {
    /// `ErrorCode`: `int16`, versions 1-2.
    pub error_code: ErrorCode,
    /// `ExpiryTimestampMs`: `int64`, versions 1-2.
    pub expiry_timestamp_ms: i64,
    /// `ThrottleTimeMs`: `int32`, versions 1-2.
    pub throttle_time_ms: i32,
}

impl Message for RenewDelegationTokenResponse {
    const NAME: &'static str = "RenewDelegationTokenResponse";
    const VERSIONS: VersionRange = VersionRange::new(1, 2);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version == 2;
        enc.i16(self.error_code.0);
        enc.i64(self.expiry_timestamp_ms);
        enc.i32(self.throttle_time_ms);
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let flexible = version == 2;
        let out = Self {
            error_code: dec.i16("RenewDelegationTokenResponse.error_code").map(ErrorCode)?,
            expiry_timestamp_ms: dec.i64("RenewDelegationTokenResponse.expiry_timestamp_ms")?,
            throttle_time_ms: dec.i32("RenewDelegationTokenResponse.throttle_time_ms")?,
        };
        if flexible {
            dec.skip_tagged_fields("RenewDelegationTokenResponse")?;
        }
        Ok(out)
    }
}
