// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, VersionRange};

/// `DescribeClientQuotasResponse` (API key 48), versions 0-1.
#[derive(Debug, Clone, PartialEq)]
pub struct DescribeClientQuotasResponse {
    /// `ThrottleTimeMs`: `int32`, versions 0-1.
    pub throttle_time_ms: i32,
    /// `ErrorCode`: `int16`, versions 0-1.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 0-1, nullable.
    pub error_message: Option<String>,
    /// `Entries`: `[]EntryData`, versions 0-1, nullable.
    pub entries: Option<Vec<EntryData>>,
}

impl Default for DescribeClientQuotasResponse {
    fn default() -> Self {
        Self {
            throttle_time_ms: 0,
            error_code: ErrorCode::NONE,
            error_message: Some(String::new()),
            entries: Some(Vec::new()),
        }
    }
}

impl Message for DescribeClientQuotasResponse {
    const NAME: &'static str = "DescribeClientQuotasResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 1);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version == 1;
        enc.i32(self.throttle_time_ms);
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            flexible,
            "DescribeClientQuotasResponse.error_message",
        )?;
        enc.nullable_array(
            self.entries.as_deref(),
            flexible,
            "DescribeClientQuotasResponse.entries",
            |enc, value| value.write(enc, version),
        )?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let flexible = version == 1;
        let out = Self {
            throttle_time_ms: dec.i32("DescribeClientQuotasResponse.throttle_time_ms")?,
            error_code: dec.i16("DescribeClientQuotasResponse.error_code").map(ErrorCode)?,
            error_message: dec
                .nullable_string(flexible, "DescribeClientQuotasResponse.error_message")?,
            entries: dec.nullable_array(
                flexible,
                3,
                "DescribeClientQuotasResponse.entries",
                |dec| EntryData::read(dec, version),
            )?,
        };
        if flexible {
            dec.skip_tagged_fields("DescribeClientQuotasResponse")?;
        }
        Ok(out)
    }
}

/// `EntryData` in a `DescribeClientQuotasResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct EntryData {
    /// `Entity`: `[]EntityData`, versions 0-1.
    pub entity: Vec<EntityData>,
    /// `Values`: `[]ValueData`, versions 0-1.
    pub values: Vec<ValueData>,
}

impl EntryData {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version == 1;
        enc.array(
            &self.entity,
            flexible,
            "DescribeClientQuotasResponse.EntryData.entity",
            |enc, value| value.write(enc, version),
        )?;
        enc.array(
            &self.values,
            flexible,
            "DescribeClientQuotasResponse.EntryData.values",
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
            entity: dec.array(
                flexible,
                3,
                "DescribeClientQuotasResponse.EntryData.entity",
                |dec| EntityData::read(dec, version),
            )?,
            values: dec.array(
                flexible,
                10,
                "DescribeClientQuotasResponse.EntryData.values",
                |dec| ValueData::read(dec, version),
            )?,
        };
        if flexible {
            dec.skip_tagged_fields("DescribeClientQuotasResponse.EntryData")?;
        }
        Ok(out)
    }
}

/// `EntityData` in a `DescribeClientQuotasResponse`, versions 0-1.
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
            "DescribeClientQuotasResponse.EntityData.entity_type",
        )?;
        enc.nullable_string(
            self.entity_name.as_deref(),
            flexible,
            "DescribeClientQuotasResponse.EntityData.entity_name",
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
                .string(flexible, "DescribeClientQuotasResponse.EntityData.entity_type")?,
            entity_name: dec
                .nullable_string(flexible, "DescribeClientQuotasResponse.EntityData.entity_name")?,
        };
        if flexible {
            dec.skip_tagged_fields("DescribeClientQuotasResponse.EntityData")?;
        }
        Ok(out)
    }
}

/// `ValueData` in a `DescribeClientQuotasResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ValueData {
    /// `Key`: `string`, versions 0-1.
    pub key: String,
    /// `Value`: `float64`, versions 0-1.
    pub value: f64,
}

impl ValueData {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version == 1;
        enc.string(&self.key, flexible, "DescribeClientQuotasResponse.ValueData.key")?;
        enc.f64(self.value);
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version == 1;
        let out = Self {
            key: dec.string(flexible, "DescribeClientQuotasResponse.ValueData.key")?,
            value: dec.f64("DescribeClientQuotasResponse.ValueData.value")?,
        };
        if flexible {
            dec.skip_tagged_fields("DescribeClientQuotasResponse.ValueData")?;
        }
        Ok(out)
    }
}
