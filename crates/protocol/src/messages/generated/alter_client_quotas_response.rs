// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, VersionRange};

/// `AlterClientQuotasResponse` (API key 49), versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterClientQuotasResponse {
    /// `ThrottleTimeMs`: `int32`, versions 0-1.
    pub throttle_time_ms: i32,
    /// `Entries`: `[]EntryData`, versions 0-1.
    pub entries: Vec<EntryData>,
}

impl Message for AlterClientQuotasResponse {
    const NAME: &'static str = "AlterClientQuotasResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 1);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version == 1;
        enc.i32(self.throttle_time_ms);
        enc.array(&self.entries, flexible, "AlterClientQuotasResponse.entries", |enc, value| {
            value.write(enc, version)
        })?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let flexible = version == 1;
        let out = Self {
            throttle_time_ms: dec.i32("AlterClientQuotasResponse.throttle_time_ms")?,
            entries: dec.array(flexible, 5, "AlterClientQuotasResponse.entries", |dec| {
                EntryData::read(dec, version)
            })?,
        };
        if flexible {
            dec.skip_tagged_fields("AlterClientQuotasResponse")?;
        }
        Ok(out)
    }
}

/// `EntryData` in a `AlterClientQuotasResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq)]
pub struct EntryData {
    /// `ErrorCode`: `int16`, versions 0-1.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 0-1, nullable.
    pub error_message: Option<String>,
    /// `Entity`: `[]EntityData`, versions 0-1.
    pub entity: Vec<EntityData>,
}

impl Default for EntryData {
    fn default() -> Self {
        Self { error_code: ErrorCode::NONE, error_message: Some(String::new()), entity: Vec::new() }
    }
}

impl EntryData {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version == 1;
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            flexible,
            "AlterClientQuotasResponse.EntryData.error_message",
        )?;
        enc.array(
            &self.entity,
            flexible,
            "AlterClientQuotasResponse.EntryData.entity",
            |enc, value| value.write(enc, version),
        )?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version == 1;
        let out = Self {
            error_code: dec.i16("AlterClientQuotasResponse.EntryData.error_code").map(ErrorCode)?,
            error_message: dec
                .nullable_string(flexible, "AlterClientQuotasResponse.EntryData.error_message")?,
            entity: dec.array(
                flexible,
                3,
                "AlterClientQuotasResponse.EntryData.entity",
                |dec| EntityData::read(dec, version),
            )?,
        };
        if flexible {
            dec.skip_tagged_fields("AlterClientQuotasResponse.EntryData")?;
        }
        Ok(out)
    }
}

/// `EntityData` in a `AlterClientQuotasResponse`, versions 0-1.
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
        enc.string(
            &self.entity_type,
            flexible,
            "AlterClientQuotasResponse.EntityData.entity_type",
        )?;
        enc.nullable_string(
            self.entity_name.as_deref(),
            flexible,
            "AlterClientQuotasResponse.EntityData.entity_name",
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
                .string(flexible, "AlterClientQuotasResponse.EntityData.entity_type")?,
            entity_name: dec
                .nullable_string(flexible, "AlterClientQuotasResponse.EntityData.entity_name")?,
        };
        if flexible {
            dec.skip_tagged_fields("AlterClientQuotasResponse.EntityData")?;
        }
        Ok(out)
    }
}
