// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, VersionRange};

/// `UpdateFeaturesResponse` (API key 57), versions 0-2.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdateFeaturesResponse {
    /// `ThrottleTimeMs`: `int32`, versions 0-2.
    pub throttle_time_ms: i32,
    /// `ErrorCode`: `int16`, versions 0-2.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 0-2, nullable.
    pub error_message: Option<String>,
    /// `Results`: `[]UpdatableFeatureResult`, versions 0-1.
    pub results: Vec<UpdatableFeatureResult>,
}

impl Default for UpdateFeaturesResponse {
    fn default() -> Self {
        Self {
            throttle_time_ms: 0,
            error_code: ErrorCode::NONE,
            error_message: Some(String::new()),
            results: Vec::new(),
        }
    }
}

impl Message for UpdateFeaturesResponse {
    const NAME: &'static str = "UpdateFeaturesResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 2);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.throttle_time_ms);
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "UpdateFeaturesResponse.error_message",
        )?;
        if version <= 1 {
            enc.array(&self.results, true, "UpdateFeaturesResponse.results", |enc, value| {
                value.write(enc, version)
            })?;
        }
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            throttle_time_ms: dec.i32("UpdateFeaturesResponse.throttle_time_ms")?,
            error_code: dec.i16("UpdateFeaturesResponse.error_code").map(ErrorCode)?,
            error_message: dec.nullable_string(true, "UpdateFeaturesResponse.error_message")?,
            results: if version <= 1 {
                dec.array(true, 5, "UpdateFeaturesResponse.results", |dec| {
                    UpdatableFeatureResult::read(dec, version)
                })?
            } else {
                Vec::new()
            },
        };
        dec.skip_tagged_fields("UpdateFeaturesResponse")?;

        Ok(out)
    }
}

/// `UpdatableFeatureResult` in a `UpdateFeaturesResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdatableFeatureResult {
    /// `Feature`: `string`, versions 0-1.
    pub feature: String,
    /// `ErrorCode`: `int16`, versions 0-1.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 0-1, nullable.
    pub error_message: Option<String>,
}

impl Default for UpdatableFeatureResult {
    fn default() -> Self {
        Self {
            feature: String::new(),
            error_code: ErrorCode::NONE,
            error_message: Some(String::new()),
        }
    }
}

impl UpdatableFeatureResult {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.string(&self.feature, true, "UpdateFeaturesResponse.UpdatableFeatureResult.feature")?;
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "UpdateFeaturesResponse.UpdatableFeatureResult.error_message",
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            feature: dec.string(true, "UpdateFeaturesResponse.UpdatableFeatureResult.feature")?,
            error_code: dec
                .i16("UpdateFeaturesResponse.UpdatableFeatureResult.error_code")
                .map(ErrorCode)?,
            error_message: dec.nullable_string(
                true,
                "UpdateFeaturesResponse.UpdatableFeatureResult.error_message",
            )?,
        };
        dec.skip_tagged_fields("UpdateFeaturesResponse.UpdatableFeatureResult")?;

        Ok(out)
    }
}
