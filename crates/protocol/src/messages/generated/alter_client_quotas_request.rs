// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `AlterClientQuotasRequest` (API key 49), versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterClientQuotasRequest {
    /// `Entries`: `[]EntryData`, versions 0-1.
    pub entries: Vec<EntryData>,
    /// `ValidateOnly`: `bool`, versions 0-1.
    pub validate_only: bool,
}

impl Message for AlterClientQuotasRequest {
    const NAME: &'static str = "AlterClientQuotasRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 1);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version == 1;
        enc.array(&self.entries, flexible, "AlterClientQuotasRequest.entries", |enc, value| {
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
        let flexible = version == 1;
        let out = Self {
            entries: dec.array(flexible, 3, "AlterClientQuotasRequest.entries", |dec| {
                EntryData::read(dec, version)
            })?,
            validate_only: dec.bool("AlterClientQuotasRequest.validate_only")?,
        };
        if flexible {
            dec.skip_tagged_fields("AlterClientQuotasRequest")?;
        }
        Ok(out)
    }
}

impl Request for AlterClientQuotasRequest {
    const API_KEY: ApiKey = ApiKey::AlterClientQuotas;
    type Response = super::AlterClientQuotasResponse;
}

/// `EntryData` in a `AlterClientQuotasRequest`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct EntryData {
    /// `Entity`: `[]EntityData`, versions 0-1.
    pub entity: Vec<EntityData>,
    /// `Ops`: `[]OpData`, versions 0-1.
    pub ops: Vec<OpData>,
}

impl EntryData {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version == 1;
        enc.array(
            &self.entity,
            flexible,
            "AlterClientQuotasRequest.EntryData.entity",
            |enc, value| value.write(enc, version),
        )?;
        enc.array(&self.ops, flexible, "AlterClientQuotasRequest.EntryData.ops", |enc, value| {
            value.write(enc, version)
        })?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version == 1;
        let out = Self {
            entity: dec.array(flexible, 3, "AlterClientQuotasRequest.EntryData.entity", |dec| {
                EntityData::read(dec, version)
            })?,
            ops: dec.array(flexible, 11, "AlterClientQuotasRequest.EntryData.ops", |dec| {
                OpData::read(dec, version)
            })?,
        };
        if flexible {
            dec.skip_tagged_fields("AlterClientQuotasRequest.EntryData")?;
        }
        Ok(out)
    }
}

/// `EntityData` in a `AlterClientQuotasRequest`, versions 0-1.
#[derive(Debug, Clone, PartialEq)]
pub struct EntityData {
    /// `EntityType`: `string`, versions 0-1.
    pub entity_type: String,
    /// `EntityName`: `string`, versions 0-1, nullable.
    pub entity_name: Option<String>,
}

impl Default for EntityData {
    fn default() -> Self {
        Self { entity_type: String::new(), entity_name: Some(String::new()) }
    }
}

impl EntityData {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version == 1;
        enc.string(&self.entity_type, flexible, "AlterClientQuotasRequest.EntityData.entity_type")?;
        enc.nullable_string(
            self.entity_name.as_deref(),
            flexible,
            "AlterClientQuotasRequest.EntityData.entity_name",
        )?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version == 1;
        let out = Self {
            entity_type: dec.string(flexible, "AlterClientQuotasRequest.EntityData.entity_type")?,
            entity_name: dec
                .nullable_string(flexible, "AlterClientQuotasRequest.EntityData.entity_name")?,
        };
        if flexible {
            dec.skip_tagged_fields("AlterClientQuotasRequest.EntityData")?;
        }
        Ok(out)
    }
}

/// `OpData` in a `AlterClientQuotasRequest`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct OpData {
    /// `Key`: `string`, versions 0-1.
    pub key: String,
    /// `Value`: `float64`, versions 0-1.
    pub value: f64,
    /// `Remove`: `bool`, versions 0-1.
    pub remove: bool,
}

impl OpData {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version == 1;
        enc.string(&self.key, flexible, "AlterClientQuotasRequest.OpData.key")?;
        enc.f64(self.value);
        enc.bool(self.remove);
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version == 1;
        let out = Self {
            key: dec.string(flexible, "AlterClientQuotasRequest.OpData.key")?,
            value: dec.f64("AlterClientQuotasRequest.OpData.value")?,
            remove: dec.bool("AlterClientQuotasRequest.OpData.remove")?,
        };
        if flexible {
            dec.skip_tagged_fields("AlterClientQuotasRequest.OpData")?;
        }
        Ok(out)
    }
}
