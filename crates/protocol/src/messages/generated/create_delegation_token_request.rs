// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `CreateDelegationTokenRequest` (API key 38), versions 1-3.
#[derive(Debug, Clone, PartialEq)]
pub struct CreateDelegationTokenRequest {
    /// `OwnerPrincipalType`: `string`, versions 3, nullable.
    pub owner_principal_type: Option<String>,
    /// `OwnerPrincipalName`: `string`, versions 3, nullable.
    pub owner_principal_name: Option<String>,
    /// `Renewers`: `[]CreatableRenewers`, versions 1-3.
    pub renewers: Vec<CreatableRenewers>,
    /// `MaxLifetimeMs`: `int64`, versions 1-3.
    pub max_lifetime_ms: i64,
}

impl Default for CreateDelegationTokenRequest {
    fn default() -> Self {
        Self {
            owner_principal_type: Some(String::new()),
            owner_principal_name: Some(String::new()),
            renewers: Vec::new(),
            max_lifetime_ms: 0,
        }
    }
}

impl Message for CreateDelegationTokenRequest {
    const NAME: &'static str = "CreateDelegationTokenRequest";
    const VERSIONS: VersionRange = VersionRange::new(1, 3);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version >= 2;
        if version == 3 {
            enc.nullable_string(
                self.owner_principal_type.as_deref(),
                flexible,
                "CreateDelegationTokenRequest.owner_principal_type",
            )?;
        } else if self.owner_principal_type.as_ref().is_none_or(|value| !value.is_empty()) {
            return Err(EncodeError::UnsupportedField {
                message: "CreateDelegationTokenRequest",
                field: "owner_principal_type",
                version,
            });
        }
        if version == 3 {
            enc.nullable_string(
                self.owner_principal_name.as_deref(),
                flexible,
                "CreateDelegationTokenRequest.owner_principal_name",
            )?;
        } else if self.owner_principal_name.as_ref().is_none_or(|value| !value.is_empty()) {
            return Err(EncodeError::UnsupportedField {
                message: "CreateDelegationTokenRequest",
                field: "owner_principal_name",
                version,
            });
        }
        enc.array(
            &self.renewers,
            flexible,
            "CreateDelegationTokenRequest.renewers",
            |enc, value| value.write(enc, version),
        )?;
        enc.i64(self.max_lifetime_ms);
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let flexible = version >= 2;
        let out = Self {
            owner_principal_type: if version == 3 {
                dec.nullable_string(flexible, "CreateDelegationTokenRequest.owner_principal_type")?
            } else {
                Some(String::new())
            },
            owner_principal_name: if version == 3 {
                dec.nullable_string(flexible, "CreateDelegationTokenRequest.owner_principal_name")?
            } else {
                Some(String::new())
            },
            renewers: dec.array(flexible, 3, "CreateDelegationTokenRequest.renewers", |dec| {
                CreatableRenewers::read(dec, version)
            })?,
            max_lifetime_ms: dec.i64("CreateDelegationTokenRequest.max_lifetime_ms")?,
        };
        if flexible {
            dec.skip_tagged_fields("CreateDelegationTokenRequest")?;
        }
        Ok(out)
    }
}

impl Request for CreateDelegationTokenRequest {
    const API_KEY: ApiKey = ApiKey::CreateDelegationToken;
    type Response = super::CreateDelegationTokenResponse;
}

/// `CreatableRenewers` in a `CreateDelegationTokenRequest`, versions 1-3.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct CreatableRenewers {
    /// `PrincipalType`: `string`, versions 1-3.
    pub principal_type: String,
    /// `PrincipalName`: `string`, versions 1-3.
    pub principal_name: String,
}

impl CreatableRenewers {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version >= 2;
        enc.string(
            &self.principal_type,
            flexible,
            "CreateDelegationTokenRequest.CreatableRenewers.principal_type",
        )?;
        enc.string(
            &self.principal_name,
            flexible,
            "CreateDelegationTokenRequest.CreatableRenewers.principal_name",
        )?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version >= 2;
        let out = Self {
            principal_type: dec.string(
                flexible,
                "CreateDelegationTokenRequest.CreatableRenewers.principal_type",
            )?,
            principal_name: dec.string(
                flexible,
                "CreateDelegationTokenRequest.CreatableRenewers.principal_name",
            )?,
        };
        if flexible {
            dec.skip_tagged_fields("CreateDelegationTokenRequest.CreatableRenewers")?;
        }
        Ok(out)
    }
}
