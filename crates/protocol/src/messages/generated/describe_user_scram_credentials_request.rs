// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `DescribeUserScramCredentialsRequest` (API key 50), versions 0.
#[derive(Debug, Clone, PartialEq)]
pub struct DescribeUserScramCredentialsRequest {
    /// `Users`: `[]UserName`, versions 0, nullable.
    pub users: Option<Vec<UserName>>,
}

impl Default for DescribeUserScramCredentialsRequest {
    fn default() -> Self {
        Self { users: Some(Vec::new()) }
    }
}

impl Message for DescribeUserScramCredentialsRequest {
    const NAME: &'static str = "DescribeUserScramCredentialsRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.nullable_array(
            self.users.as_deref(),
            true,
            "DescribeUserScramCredentialsRequest.users",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            users: dec.nullable_array(
                true,
                2,
                "DescribeUserScramCredentialsRequest.users",
                |dec| UserName::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("DescribeUserScramCredentialsRequest")?;

        Ok(out)
    }
}

impl Request for DescribeUserScramCredentialsRequest {
    const API_KEY: ApiKey = ApiKey::DescribeUserScramCredentials;
    type Response = super::DescribeUserScramCredentialsResponse;
}

/// `UserName` in a `DescribeUserScramCredentialsRequest`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct UserName {
    /// `Name`: `string`, versions 0.
    pub name: String,
}

impl UserName {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.string(&self.name, true, "DescribeUserScramCredentialsRequest.UserName.name")?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out =
            Self { name: dec.string(true, "DescribeUserScramCredentialsRequest.UserName.name")? };
        dec.skip_tagged_fields("DescribeUserScramCredentialsRequest.UserName")?;

        Ok(out)
    }
}
