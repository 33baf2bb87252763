// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, VersionRange};

/// `ListConfigResourcesResponse` (API key 74), versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ListConfigResourcesResponse {
    /// `ThrottleTimeMs`: `int32`, versions 0-1.
    pub throttle_time_ms: i32,
    /// `ErrorCode`: `int16`, versions 0-1.
    pub error_code: ErrorCode,
    /// `ConfigResources`: `[]ConfigResource`, versions 0-1.
    pub config_resources: Vec<ConfigResource>,
}

impl Message for ListConfigResourcesResponse {
    const NAME: &'static str = "ListConfigResourcesResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 1);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.throttle_time_ms);
        enc.i16(self.error_code.0);
        enc.array(
            &self.config_resources,
            true,
            "ListConfigResourcesResponse.config_resources",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            throttle_time_ms: dec.i32("ListConfigResourcesResponse.throttle_time_ms")?,
            error_code: dec.i16("ListConfigResourcesResponse.error_code").map(ErrorCode)?,
            config_resources: dec.array(
                true,
                2,
                "ListConfigResourcesResponse.config_resources",
                |dec| ConfigResource::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ListConfigResourcesResponse")?;

        Ok(out)
    }
}

/// `ConfigResource` in a `ListConfigResourcesResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq)]
pub struct ConfigResource {
    /// `ResourceName`: `string`, versions 0-1.
    pub resource_name: String,
    /// `ResourceType`: `int8`, versions 1; 16 by default.
    pub resource_type: i8,
}

impl Default for ConfigResource {
    fn default() -> Self {
        Self { resource_name: String::new(), resource_type: 16 }
    }
}

impl ConfigResource {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.string(
            &self.resource_name,
            true,
            "ListConfigResourcesResponse.ConfigResource.resource_name",
        )?;
        if version == 1 {
            enc.i8(self.resource_type);
        }
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            resource_name: dec
                .string(true, "ListConfigResourcesResponse.ConfigResource.resource_name")?,
            resource_type: if version == 1 {
                dec.i8("ListConfigResourcesResponse.ConfigResource.resource_type")?
            } else {
                16
            },
        };
        dec.skip_tagged_fields("ListConfigResourcesResponse.ConfigResource")?;

        Ok(out)
    }
}
