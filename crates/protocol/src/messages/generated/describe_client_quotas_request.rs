// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `DescribeClientQuotasRequest` (API key 48), versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DescribeClientQuotasRequest {
    /// `Components`: `[]ComponentData`, versions 0-1.
    pub components: Vec<ComponentData>,
    /// `Strict`: `bool`, versions 0-1.
    pub strict: bool,
}

impl Message for DescribeClientQuotasRequest {
    const NAME: &'static str = "DescribeClientQuotasRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 1);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version == 1;
        enc.array(
            &self.components,
            flexible,
            "DescribeClientQuotasRequest.components",
            |enc, value| value.write(enc, version),
        )?;
        enc.bool(self.strict);
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let flexible = version == 1;
        let out = Self {
            components: dec.array(
                flexible,
                4,
                "DescribeClientQuotasRequest.components",
                |dec| ComponentData::read(dec, version),
            )?,
            strict: dec.bool("DescribeClientQuotasRequest.strict")?,
        };
        if flexible {
            dec.skip_tagged_fields("DescribeClientQuotasRequest")?;
        }
        Ok(out)
    }
}

impl Request for DescribeClientQuotasRequest {
    const API_KEY: ApiKey = ApiKey::DescribeClientQuotas;
    type Response = super::DescribeClientQuotasResponse;
}

/// `ComponentData` in a `DescribeClientQuotasRequest`, versions 0-1.
#[derive(Debug, Clone, PartialEq)]
pub struct ComponentData {
    /// `EntityType`: `string`, versions 0-1.
    pub entity_type: String,
    /// `MatchType`: `int8`, versions 0-1.
    pub match_type: i8,
    /// `Match`: `string`, versions 0-1, nullable.
    pub r#match: Option<String>,
}

impl Default for ComponentData {
    fn default() -> Self {
        Self { entity_type: String::new(), match_type: 0, r#match: Some(String::new()) }
    }
}

impl ComponentData {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version == 1;
        enc.string(
            &self.entity_type,
            flexible,
            "DescribeClientQuotasRequest.ComponentData.entity_type",
        )?;
        enc.i8(self.match_type);
        enc.nullable_string(
            self.r#match.as_deref(),
            flexible,
            "DescribeClientQuotasRequest.ComponentData.match",
        )?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version == 1;
        let out = Self {
            entity_type: dec
                .string(flexible, "DescribeClientQuotasRequest.ComponentData.entity_type")?,
            match_type: dec.i8("DescribeClientQuotasRequest.ComponentData.match_type")?,
            r#match: dec
                .nullable_string(flexible, "DescribeClientQuotasRequest.ComponentData.match")?,
        };
        if flexible {
            dec.skip_tagged_fields("DescribeClientQuotasRequest.ComponentData")?;
        }
        Ok(out)
    }
}
