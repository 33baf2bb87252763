// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `CreateAclsRequest` (API key 30), versions 1-3.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct CreateAclsRequest {
    /// `Creations`: `[]AclCreation`, versions 1-3.
    pub creations: Vec<AclCreation>,
}

impl Message for CreateAclsRequest {
    const NAME: &'static str = "CreateAclsRequest";
    const VERSIONS: VersionRange = VersionRange::new(1, 3);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version >= 2;
        enc.array(&self.creations, flexible, "CreateAclsRequest.creations", |enc, value| {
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
            creations: dec.array(flexible, 8, "CreateAclsRequest.creations", |dec| {
                AclCreation::read(dec, version)
            })?,
        };
        if flexible {
            dec.skip_tagged_fields("CreateAclsRequest")?;
        }
        Ok(out)
    }
}

impl Request for CreateAclsRequest {
    const API_KEY: ApiKey = ApiKey::CreateAcls;
    type Response = super::CreateAclsResponse;
}

/// `AclCreation` in a `CreateAclsRequest`, versions 1-3.
#[derive(Debug, Clone, PartialEq)]
pub struct AclCreation {
    /// `ResourceType`: `int8`, versions 1-3.
    pub resource_type: i8,
    /// `ResourceName`: `string`, versions 1-3.
    pub resource_name: String,
    /// `ResourcePatternType`: `int8`, versions 1-3; 3 by default.
    pub resource_pattern_type: i8,
    /// `Principal`: `string`, versions 1-3.
    pub principal: String,
    /// `Host`: `string`, versions 1-3.
    pub host: String,
    /// `Operation`: `int8`, versions 1-3.
    pub operation: i8,
    /// `PermissionType`: `int8`, versions 1-3.
    pub permission_type: i8,
}

impl Default for AclCreation {
    fn default() -> Self {
        Self {
            resource_type: 0,
            resource_name: String::new(),
            resource_pattern_type: 3,
            principal: String::new(),
            host: String::new(),
            operation: 0,
            permission_type: 0,
        }
    }
}

impl AclCreation {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version >= 2;
        enc.i8(self.resource_type);
        enc.string(&self.resource_name, flexible, "CreateAclsRequest.AclCreation.resource_name")?;
        enc.i8(self.resource_pattern_type);
        enc.string(&self.principal, flexible, "CreateAclsRequest.AclCreation.principal")?;
        enc.string(&self.host, flexible, "CreateAclsRequest.AclCreation.host")?;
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
            resource_type: dec.i8("CreateAclsRequest.AclCreation.resource_type")?,
            resource_name: dec.string(flexible, "CreateAclsRequest.AclCreation.resource_name")?,
            resource_pattern_type: dec.i8("CreateAclsRequest.AclCreation.resource_pattern_type")?,
            principal: dec.string(flexible, "CreateAclsRequest.AclCreation.principal")?,
            host: dec.string(flexible, "CreateAclsRequest.AclCreation.host")?,
            operation: dec.i8("CreateAclsRequest.AclCreation.operation")?,
            permission_type: dec.i8("CreateAclsRequest.AclCreation.permission_type")?,
        };
        if flexible {
            dec.skip_tagged_fields("CreateAclsRequest.AclCreation")?;
        }
        Ok(out)
    }
}
