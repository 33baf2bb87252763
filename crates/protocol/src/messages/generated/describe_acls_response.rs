// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, VersionRange};

/// `DescribeAclsResponse` (API key 29), versions 1-3.
#[derive(Debug, Clone, PartialEq)]
pub struct DescribeAclsResponse {
    /// `ThrottleTimeMs`: `int32`, versions 1-3.
    pub throttle_time_ms: i32,
    /// `ErrorCode`: `int16`, versions 1-3.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 1-3, nullable.
    pub error_message: Option<String>,
    /// `Resources`: `[]DescribeAclsResource`, versions 1-3.
    pub resources: Vec<DescribeAclsResource>,
}

impl Default for DescribeAclsResponse {
    fn default() -> Self {
        Self {
            throttle_time_ms: 0,
            error_code: ErrorCode::NONE,
            error_message: Some(String::new()),
            resources: Vec::new(),
        }
    }
}

impl Message for DescribeAclsResponse {
    const NAME: &'static str = "DescribeAclsResponse";
    const VERSIONS: VersionRange = VersionRange::new(1, 3);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version >= 2;
        enc.i32(self.throttle_time_ms);
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            flexible,
            "DescribeAclsResponse.error_message",
        )?;
        enc.array(&self.resources, flexible, "DescribeAclsResponse.resources", |enc, value| {
            value.write(enc, version)
        })?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let flexible = version >= 2;
        let out = Self {
            throttle_time_ms: dec.i32("DescribeAclsResponse.throttle_time_ms")?,
            error_code: dec.i16("DescribeAclsResponse.error_code").map(ErrorCode)?,
            error_message: dec.nullable_string(flexible, "DescribeAclsResponse.error_message")?,
            resources: dec.array(flexible, 5, "DescribeAclsResponse.resources", |dec| {
                DescribeAclsResource::read(dec, version)
            })?,
        };
        if flexible {
            dec.skip_tagged_fields("DescribeAclsResponse")?;
        }
        Ok(out)
    }
}

/// `DescribeAclsResource` in a `DescribeAclsResponse`, versions 1-3.
#[derive(Debug, Clone, PartialEq)]
pub struct DescribeAclsResource {
    /// `ResourceType`: `int8`, versions 1-3.
    pub resource_type: i8,
    /// `ResourceName`: `string`, versions 1-3.
    pub resource_name: String,
    /// `PatternType`: `int8`, versions 1-3; 3 by default.
    pub pattern_type: i8,
    /// `Acls`: `[]AclDescription`, versions 1-3.
    pub acls: Vec<AclDescription>,
}

impl Default for DescribeAclsResource {
    fn default() -> Self {
        Self { resource_type: 0, resource_name: String::new(), pattern_type: 3, acls: Vec::new() }
    }
}

impl DescribeAclsResource {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version >= 2;
        enc.i8(self.resource_type);
        enc.string(
            &self.resource_name,
            flexible,
            "DescribeAclsResponse.DescribeAclsResource.resource_name",
        )?;
        enc.i8(self.pattern_type);
        enc.array(
            &self.acls,
            flexible,
            "DescribeAclsResponse.DescribeAclsResource.acls",
            |enc, value| value.write(enc, version),
        )?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version >= 2;
        let out = Self {
            resource_type: dec.i8("DescribeAclsResponse.DescribeAclsResource.resource_type")?,
            resource_name: dec
                .string(flexible, "DescribeAclsResponse.DescribeAclsResource.resource_name")?,
            pattern_type: dec.i8("DescribeAclsResponse.DescribeAclsResource.pattern_type")?,
            acls: dec.array(
                flexible,
                5,
                "DescribeAclsResponse.DescribeAclsResource.acls",
                |dec| AclDescription::read(dec, version),
            )?,
        };
        if flexible {
            dec.skip_tagged_fields("DescribeAclsResponse.DescribeAclsResource")?;
        }
        Ok(out)
    }
}

/// `AclDescription` in a `DescribeAclsResponse`, versions 1-3.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AclDescription {
    /// `Principal`: `string`, versions 1-3.
    pub principal: String,
    /// `Host`: `string`, versions 1-3.
    pub host: String,
    /// `Operation`: `int8`, versions 1-3.
    pub operation: i8,
    /// `PermissionType`: `int8`, versions 1-3.
    pub permission_type: i8,
}

impl AclDescription {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version >= 2;
        enc.string(&self.principal, flexible, "DescribeAclsResponse.AclDescription.principal")?;
        enc.string(&self.host, flexible, "DescribeAclsResponse.AclDescription.host")?;
        enc.i8(self.operation);
        enc.i8(self.permission_type);
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version >= 2;
        let out = Self {
            principal: dec.string(flexible, "DescribeAclsResponse.AclDescription.principal")?,
            host: dec.string(flexible, "DescribeAclsResponse.AclDescription.host")?,
            operation: dec.i8("DescribeAclsResponse.AclDescription.operation")?,
            permission_type: dec.i8("DescribeAclsResponse.AclDescription.permission_type")?,
        };
        if flexible {
            dec.skip_tagged_fields("DescribeAclsResponse.AclDescription")?;
        }
        Ok(out)
    }
}
