// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `DescribeAclsRequest` (API key 29), versions 1-3.
#[derive(Debug, Clone, PartialEq)]
pub struct DescribeAclsRequest {
    /// `ResourceTypeFilter`: `int8`, versions 1-3.
    pub resource_type_filter: i8,
    /// `ResourceNameFilter`: `string`, versions 1-3, nullable.
    pub resource_name_filter: Option<String>,
    /// `PatternTypeFilter`: `int8`, versions 1-3; 3 by default.
    pub pattern_type_filter: i8,
    /// `PrincipalFilter`: `string`, versions 1-3, nullable.
    pub principal_filter: Option<String>,
    /// `HostFilter`: `string`, versions 1-3, nullable.
    pub host_filter: Option<String>,
    /// `Operation`: `int8`, versions 1-3.
    pub operation: i8,
    /// `PermissionType`: `int8`, versions 1-3.
    pub permission_type: i8,
}

impl Default for DescribeAclsRequest {
    fn default() -> Self {
        Self {
            resource_type_filter: 0,
            resource_name_filter: Some(String::new()),
            pattern_type_filter: 3,
            principal_filter: Some(String::new()),
            host_filter: Some(String::new()),
            operation: 0,
            permission_type: 0,
        }
    }
}

impl Message for DescribeAclsRequest {
    const NAME: &'static str = "DescribeAclsRequest";
    const VERSIONS: VersionRange = VersionRange::new(1, 3);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version >= 2;
        enc.i8(self.resource_type_filter);
        enc.nullable_string(
            self.resource_name_filter.as_deref(),
            flexible,
            "DescribeAclsRequest.resource_name_filter",
        )?;
        enc.i8(self.pattern_type_filter);
        enc.nullable_string(
            self.principal_filter.as_deref(),
            flexible,
            "DescribeAclsRequest.principal_filter",
        )?;
        enc.nullable_string(
            self.host_filter.as_deref(),
            flexible,
            "DescribeAclsRequest.host_filter",
        )?;
        enc.i8(self.operation);
        enc.i8(self.permission_type);
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let flexible = version >= 2;
        let out = Self {
            resource_type_filter: dec.i8("DescribeAclsRequest.resource_type_filter")?,
            resource_name_filter: dec
                .nullable_string(flexible, "DescribeAclsRequest.resource_name_filter")?,
            pattern_type_filter: dec.i8("DescribeAclsRequest.pattern_type_filter")?,
            principal_filter: dec
                .nullable_string(flexible, "DescribeAclsRequest.principal_filter")?,
            host_filter: dec.nullable_string(flexible, "DescribeAclsRequest.host_filter")?,
            operation: dec.i8("DescribeAclsRequest.operation")?,
            permission_type: dec.i8("DescribeAclsRequest.permission_type")?,
        };
        if flexible {
            dec.skip_tagged_fields("DescribeAclsRequest")?;
        }
        Ok(out)
    }
}

impl Request for DescribeAclsRequest {
    const API_KEY: ApiKey = ApiKey::DescribeAcls;
    type Response = super::DescribeAclsResponse;
}
