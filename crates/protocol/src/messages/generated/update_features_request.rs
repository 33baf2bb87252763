// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `UpdateFeaturesRequest` (API key 57), versions 0-2.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdateFeaturesRequest {
    /// `timeoutMs`: `int32`, versions 0-2; 60000 by default.
    pub timeout_ms: i32,
    /// `FeatureUpdates`: `[]FeatureUpdateKey`, versions 0-2.
    pub feature_updates: Vec<FeatureUpdateKey>,
    /// `ValidateOnly`: `bool`, versions 1-2.
    pub validate_only: bool,
}

impl Default for UpdateFeaturesRequest {
    fn default() -> Self {
        Self { timeout_ms: 60000, feature_updates: Vec::new(), validate_only: false }
    }
}

impl Message for UpdateFeaturesRequest {
    const NAME: &'static str = "UpdateFeaturesRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 2);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.timeout_ms);
        enc.array(
            &self.feature_updates,
            true,
            "UpdateFeaturesRequest.feature_updates",
            |enc, value| value.write(enc, version),
        )?;
        if version >= 1 {
            enc.bool(self.validate_only);
        } else if self.validate_only {
            return Err(EncodeError::UnsupportedField {
                message: "UpdateFeaturesRequest",
                field: "validate_only",
                version,
            });
        }
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            timeout_ms: dec.i32("UpdateFeaturesRequest.timeout_ms")?,
            feature_updates: dec.array(
                true,
                5,
                "UpdateFeaturesRequest.feature_updates",
                |dec| FeatureUpdateKey::read(dec, version),
            )?,
            validate_only: if version >= 1 {
                dec.bool("UpdateFeaturesRequest.validate_only")?
            } else {
                false
            },
        };
        dec.skip_tagged_fields("UpdateFeaturesRequest")?;

        Ok(out)
    }
}

impl Request for UpdateFeaturesRequest {
    const API_KEY: ApiKey = ApiKey::UpdateFeatures;
    type Response = super::UpdateFeaturesResponse;
}

/// `FeatureUpdateKey` in a `UpdateFeaturesRequest`, versions 0-2.
#[derive(Debug, Clone, PartialEq)]
pub struct FeatureUpdateKey {
    /// `Feature`: `string`, versions 0-2.
    pub feature: String,
    /// `MaxVersionLevel`: `int16`, versions 0-2.
    pub max_version_level: i16,
    /// `AllowDowngrade`: `bool`, versions 0.
    pub allow_downgrade: bool,
    /// `UpgradeType`: `int8`, versions 1-2; 1 by default.
    pub upgrade_type: i8,
}

impl Default for FeatureUpdateKey {
    fn default() -> Self {
        Self {
            feature: String::new(),
            max_version_level: 0,
            allow_downgrade: false,
            upgrade_type: 1,
        }
    }
}

impl FeatureUpdateKey {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.string(&self.feature, true, "UpdateFeaturesRequest.FeatureUpdateKey.feature")?;
        enc.i16(self.max_version_level);
        if version == 0 {
            enc.bool(self.allow_downgrade);
        } else if self.allow_downgrade {
            return Err(EncodeError::UnsupportedField {
                message: "UpdateFeaturesRequest",
                field: "FeatureUpdateKey.allow_downgrade",
                version,
            });
        }
        if version >= 1 {
            enc.i8(self.upgrade_type);
        } else if self.upgrade_type != 1 {
            return Err(EncodeError::UnsupportedField {
                message: "UpdateFeaturesRequest",
                field: "FeatureUpdateKey.upgrade_type",
                version,
            });
        }
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            feature: dec.string(true, "UpdateFeaturesRequest.FeatureUpdateKey.feature")?,
            max_version_level: dec
                .i16("UpdateFeaturesRequest.FeatureUpdateKey.max_version_level")?,
            allow_downgrade: if version == 0 {
                dec.bool("UpdateFeaturesRequest.FeatureUpdateKey.allow_downgrade")?
            } else {
                false
            },
            upgrade_type: if version >= 1 {
                dec.i8("UpdateFeaturesRequest.FeatureUpdateKey.upgrade_type")?
            } else {
                1
            },
        };
        dec.skip_tagged_fields("UpdateFeaturesRequest.FeatureUpdateKey")?;

        Ok(out)
    }
}
