// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `DescribeDelegationTokenRequest` (API key 41), versions 1-3.
#[derive(Debug, Clone, PartialEq)]
pub struct DescribeDelegationTokenRequest {
    /// `Owners`: `[]DescribeDelegationTokenOwner`, versions 1-3, nullable.
    pub owners: Option<Vec<DescribeDelegationTokenOwner>>,
}

impl Default for DescribeDelegationTokenRequest {
    fn default() -> Self {
        Self { owners: Some(Vec::new()) }
    }
}

impl Message for DescribeDelegationTokenRequest {
    const NAME: &'static str = "DescribeDelegationTokenRequest";
    const VERSIONS: VersionRange = VersionRange::new(1, 3);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version >= 2;
        enc.nullable_array(
            self.owners.as_deref(),
            flexible,
            "DescribeDelegationTokenRequest.owners",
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
            owners: dec.nullable_array(
                flexible,
                3,
                "DescribeDelegationTokenRequest.owners",
                |dec| DescribeDelegationTokenOwner::read(dec, version),
            )?,
        };
        if flexible {
            dec.skip_tagged_fields("DescribeDelegationTokenRequest")?;
        }
        Ok(out)
    }
}

impl Request for DescribeDelegationTokenRequest {
    const API_KEY: ApiKey = ApiKey::DescribeDelegationToken;
    type Response = super::DescribeDelegationTokenResponse;
}

/// `DescribeDelegationTokenOwner` in a `DescribeDelegationTokenRequest`, versions 1-3.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DescribeDelegationTokenOwner {
    /// `PrincipalType`: `string`, versions 1-3.
    pub principal_type: String,
    /// `PrincipalName`: `string`, versions 1-3.
    pub principal_name: String,
}

impl DescribeDelegationTokenOwner {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version >= 2;
        enc.string(
            &self.principal_type,
            flexible,
            "DescribeDelegationTokenRequest.DescribeDelegationTokenOwner.principal_type",
        )?;
        enc.string(
            &self.principal_name,
            flexible,
            "DescribeDelegationTokenRequest.DescribeDelegationTokenOwner.principal_name",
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
                "DescribeDelegationTokenRequest.DescribeDelegationTokenOwner.principal_type",
            )?,
            principal_name: dec.string(
                flexible,
                "DescribeDelegationTokenRequest.DescribeDelegationTokenOwner.principal_name",
            )?,
        };
        if flexible {
            dec.skip_tagged_fields("DescribeDelegationTokenRequest.DescribeDelegationTokenOwner")?;
        }
        Ok(out)
    }
}
