// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `AlterConfigsRequest` (API key 33), versions 0-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterConfigsRequest {
    /// `Resources`: `[]AlterConfigsResource`, versions 0-2.
    pub resources: Vec<AlterConfigsResource>,
    /// `ValidateOnly`: `bool`, versions 0-2.
    pub validate_only: bool,
}

impl Message for AlterConfigsRequest {
    const NAME: &'static str = "AlterConfigsRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 2);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version == 2;
        enc.array(&self.resources, flexible, "AlterConfigsRequest.resources", |enc, value| {
            value.write(enc, version)
        })?;
        enc.bool(self.validate_only);
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let flexible = version == 2;
        let out = Self {
            resources: dec.array(flexible, 4, "AlterConfigsRequest.resources", |dec| {
                AlterConfigsResource::read(dec, version)
            })?,
            validate_only: dec.bool("AlterConfigsRequest.validate_only")?,
        };
        if flexible {
            dec.skip_tagged_fields("AlterConfigsRequest")?;
        }
        Ok(out)
    }
}

impl Request for AlterConfigsRequest {
    const API_KEY: ApiKey = ApiKey::AlterConfigs;
    type Response = super::AlterConfigsResponse;
}

/// `AlterConfigsResource` in a `AlterConfigsRequest`, versions 0-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterConfigsResource {
    /// `ResourceType`: `int8`, versions 0-2.
    pub resource_type: i8,
    /// `ResourceName`: `string`, versions 0-2.
    pub resource_name: String,
    /// `Configs`: `[]AlterableConfig`, versions 0-2.
    pub configs: Vec<AlterableConfig>,
}

impl AlterConfigsResource {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version == 2;
        enc.i8(self.resource_type);
        enc.string(
            &self.resource_name,
            flexible,
            "AlterConfigsRequest.AlterConfigsResource.resource_name",
        )?;
        enc.array(
            &self.configs,
            flexible,
            "AlterConfigsRequest.AlterConfigsResource.configs",
            |enc, value| value.write(enc, version),
        )?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version == 2;
        let out = Self {
            resource_type: dec.i8("AlterConfigsRequest.AlterConfigsResource.resource_type")?,
            resource_name: dec
                .string(flexible, "AlterConfigsRequest.AlterConfigsResource.resource_name")?,
            configs: dec.array(
                flexible,
                3,
                "AlterConfigsRequest.AlterConfigsResource.configs",
                |dec| AlterableConfig::read(dec, version),
            )?,
        };
        if flexible {
            dec.skip_tagged_fields("AlterConfigsRequest.AlterConfigsResource")?;
        }
        Ok(out)
    }
}

/// `AlterableConfig` in a `AlterConfigsRequest`, versions 0-2.
#[derive(Debug, Clone, PartialEq)]
pub struct AlterableConfig {
    /// `Name`: `string`, versions 0-2.
    pub name: String,
    /// `Value`: `string`, versions 0-2, nullable.
    pub value: Option<String>,
}

impl Default for AlterableConfig {
    fn default() -> Self {
        Self { name: String::new(), value: Some(String::new()) }
    }
}

impl AlterableConfig {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version == 2;
        enc.string(&self.name, flexible, "AlterConfigsRequest.AlterableConfig.name")?;
        enc.nullable_string(
            self.value.as_deref(),
            flexible,
            "AlterConfigsRequest.AlterableConfig.value",
        )?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version == 2;
        let out = Self {
            name: dec.string(flexible, "AlterConfigsRequest.AlterableConfig.name")?,
            value: dec.nullable_string(flexible, "AlterConfigsRequest.AlterableConfig.value")?,
        };
        if flexible {
            dec.skip_tagged_fields("AlterConfigsRequest.AlterableConfig")?;
        }
        Ok(out)
    }
}
