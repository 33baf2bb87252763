// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, VersionRange};

/// `DeleteAclsResponse` (API key 31), versions 1-3.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DeleteAclsResponse {
    /// `ThrottleTimeMs`: `int32`, versions 1-3.
    pub throttle_time_ms: i32,
    /// `FilterResults`: `[]DeleteAclsFilterResult`, versions 1-3.
    pub filter_results: Vec<DeleteAclsFilterResult>,
}

impl Message for DeleteAclsResponse {
    const NAME: &'static str = "DeleteAclsResponse";
    const VERSIONS: VersionRange = VersionRange::new(1, 3);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version >= 2;
        enc.i32(self.throttle_time_ms);
        enc.array(
            &self.filter_results,
            flexible,
            "DeleteAclsResponse.filter_results",
            |enc, value| value.write(enc, version),
        )?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let flexible = version >= 2;
        let out = Self {
            throttle_time_ms: dec.i32("DeleteAclsResponse.throttle_time_ms")?,
            filter_results: dec.array(flexible, 5, "DeleteAclsResponse.filter_results", |dec| {
                DeleteAclsFilterResult::read(dec, version)
            })?,
        };
        if flexible {
            dec.skip_tagged_fields("DeleteAclsResponse")?;
        }
        Ok(out)
    }
}

/// `DeleteAclsFilterResult` in a `DeleteAclsResponse`, versions 1-3.
#[derive(Debug, Clone, PartialEq)]
pub struct DeleteAclsFilterResult {
    /// `ErrorCode`: `int16`, versions 1-3.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 1-3, nullable.
    pub error_message: Option<String>,
    /// `MatchingAcls`: `[]DeleteAclsMatchingAcl`, versions 1-3.
    pub matching_acls: Vec<DeleteAclsMatchingAcl>,
}

impl Default for DeleteAclsFilterResult {
    fn default() -> Self {
        Self {
            error_code: ErrorCode::NONE,
            error_message: Some(String::new()),
            matching_acls: Vec::new(),
        }
    }
}

impl DeleteAclsFilterResult {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version >= 2;
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            flexible,
            "DeleteAclsResponse.DeleteAclsFilterResult.error_message",
        )?;
        enc.array(
            &self.matching_acls,
            flexible,
            "DeleteAclsResponse.DeleteAclsFilterResult.matching_acls",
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
            error_code: dec
                .i16("DeleteAclsResponse.DeleteAclsFilterResult.error_code")
                .map(ErrorCode)?,
            error_message: dec.nullable_string(
                flexible,
                "DeleteAclsResponse.DeleteAclsFilterResult.error_message",
            )?,
            matching_acls: dec.array(
                flexible,
                11,
                "DeleteAclsResponse.DeleteAclsFilterResult.matching_acls",
                |dec| DeleteAclsMatchingAcl::read(dec, version),
            )?,
        };
        if flexible {
            dec.skip_tagged_fields("DeleteAclsResponse.DeleteAclsFilterResult")?;
        }
        Ok(out)
    }
}

/// `DeleteAclsMatchingAcl` in a `DeleteAclsResponse`, versions 1-3.
#[derive(Debug, Clone, PartialEq)]
pub struct DeleteAclsMatchingAcl {
    /// `ErrorCode`: `int16`, versions 1-3.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 1-3, nullable.
    pub error_message: Option<String>,
    /// `ResourceType`: `int8`, versions 1-3.
    pub resource_type: i8,
    /// `ResourceName`: `string`, versions 1-3.
    pub resource_name: String,
    /// `PatternType`: `int8`, versions 1-3; 3 by default.
    pub pattern_type: i8,
    /// `Principal`: `string`, versions 1-3.
    pub principal: String,
    /// `Host`: `string`, versions 1-3.
    pub host: String,
    /// `Operation`: `int8`, versions 1-3.
    pub operation: i8,
    /// `PermissionType`: `int8`, versions 1-3.
    pub permission_type: i8,
}

impl Default for DeleteAclsMatchingAcl {
    fn default() -> Self {
        Self {
            error_code: ErrorCode::NONE,
            error_message: Some(String::new()),
            resource_type: 0,
            resource_name: String::new(),
            pattern_type: 3,
            principal: String::new(),
            host: String::new(),
            operation: 0,
            permission_type: 0,
        }
    }
}

impl DeleteAclsMatchingAcl {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version >= 2;
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            flexible,
            "DeleteAclsResponse.DeleteAclsMatchingAcl.error_message",
        )?;
        enc.i8(self.resource_type);
        enc.string(
            &self.resource_name,
            flexible,
            "DeleteAclsResponse.DeleteAclsMatchingAcl.resource_name",
        )?;
        enc.i8(self.pattern_type);
        enc.string(
            &self.principal,
            flexible,
            "DeleteAclsResponse.DeleteAclsMatchingAcl.principal",
        )?;
        enc.string(&self.host, flexible, "DeleteAclsResponse.DeleteAclsMatchingAcl.host")?;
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
            error_code: dec
                .i16("DeleteAclsResponse.DeleteAclsMatchingAcl.error_code")
                .map(ErrorCode)?,
            error_message: dec.nullable_string(
                flexible,
                "DeleteAclsResponse.DeleteAclsMatchingAcl.error_message",
            )?,
            resource_type: dec.i8("DeleteAclsResponse.DeleteAclsMatchingAcl.resource_type")?,
            resource_name: dec
                .string(flexible, "DeleteAclsResponse.DeleteAclsMatchingAcl.resource_name")?,
            pattern_type: dec.i8("DeleteAclsResponse.DeleteAclsMatchingAcl.pattern_type")?,
            principal: dec
                .string(flexible, "DeleteAclsResponse.DeleteAclsMatchingAcl.principal")?,
            host: dec.string(flexible, "DeleteAclsResponse.DeleteAclsMatchingAcl.host")?,
            operation: dec.i8("DeleteAclsResponse.DeleteAclsMatchingAcl.operation")?,
            permission_type: dec.i8("DeleteAclsResponse.DeleteAclsMatchingAcl.permission_type")?,
        };
        if flexible {
            dec.skip_tagged_fields("DeleteAclsResponse.DeleteAclsMatchingAcl")?;
        }
        Ok(out)
    }
}
