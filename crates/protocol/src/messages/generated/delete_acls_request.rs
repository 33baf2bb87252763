// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `DeleteAclsRequest` (API key 31), versions 1-3.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DeleteAclsRequest {
    /// `Filters`: `[]DeleteAclsFilter`, versions 1-3.
    pub filters: Vec<DeleteAclsFilter>,
}

impl Message for DeleteAclsRequest {
    const NAME: &'static str = "DeleteAclsRequest";
    const VERSIONS: VersionRange = VersionRange::new(1, 3);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version >= 2;
        enc.array(&self.filters, flexible, "DeleteAclsRequest.filters", |enc, value| {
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
            filters: dec.array(flexible, 8, "DeleteAclsRequest.filters", |dec| {
                DeleteAclsFilter::read(dec, version)
            })?,
        };
        if flexible {
            dec.skip_tagged_fields("DeleteAclsRequest")?;
        }
        Ok(out)
    }
}

impl Request for DeleteAclsRequest {
    const API_KEY: ApiKey = ApiKey::DeleteAcls;
    type Response = super::DeleteAclsResponse;
}

/// `DeleteAclsFilter` in a `DeleteAclsRequest`, versions 1-3.
#[derive(Debug, Clone, PartialEq)]
pub struct DeleteAclsFilter {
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

impl Default for DeleteAclsFilter {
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

impl DeleteAclsFilter {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version >= 2;
        enc.i8(self.resource_type_filter);
        enc.nullable_string(
            self.resource_name_filter.as_deref(),
            flexible,
            "DeleteAclsRequest.DeleteAclsFilter.resource_name_filter",
        )?;
        enc.i8(self.pattern_type_filter);
        enc.nullable_string(
            self.principal_filter.as_deref(),
            flexible,
            "DeleteAclsRequest.DeleteAclsFilter.principal_filter",
        )?;
        enc.nullable_string(
            self.host_filter.as_deref(),
            flexible,
            "DeleteAclsRequest.DeleteAclsFilter.host_filter",
        )?;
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
            resource_type_filter: dec
                .i8("DeleteAclsRequest.DeleteAclsFilter.resource_type_filter")?,
            resource_name_filter: dec.nullable_string(
                flexible,
                "DeleteAclsRequest.DeleteAclsFilter.resource_name_filter",
            )?,
            pattern_type_filter: dec
                .i8("DeleteAclsRequest.DeleteAclsFilter.pattern_type_filter")?,
            principal_filter: dec
                .nullable_string(flexible, "DeleteAclsRequest.DeleteAclsFilter.principal_filter")?,
            host_filter: dec
                .nullable_string(flexible, "DeleteAclsRequest.DeleteAclsFilter.host_filter")?,
            operation: dec.i8("DeleteAclsRequest.DeleteAclsFilter.operation")?,
            permission_type: dec.i8("DeleteAclsRequest.DeleteAclsFilter.permission_type")?,
        };
        if flexible {
            dec.skip_tagged_fields("DeleteAclsRequest.DeleteAclsFilter")?;
        }
        Ok(out)
    }
}
