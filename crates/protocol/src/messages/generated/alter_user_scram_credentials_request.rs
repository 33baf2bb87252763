// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use bytes::Bytes;

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `AlterUserScramCredentialsRequest` (API key 51), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterUserScramCredentialsRequest {
    /// `Deletions`: `[]ScramCredentialDeletion`, versions 0.
    pub deletions: Vec<ScramCredentialDeletion>,
    /// `Upsertions`: `[]ScramCredentialUpsertion`, versions 0.
    pub upsertions: Vec<ScramCredentialUpsertion>,
}

impl Message for AlterUserScramCredentialsRequest {
    const NAME: &'static str = "AlterUserScramCredentialsRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.array(
            &self.deletions,
            true,
            "AlterUserScramCredentialsRequest.deletions",
            |enc, value| value.write(enc, version),
        )?;
        enc.array(
            &self.upsertions,
            true,
            "AlterUserScramCredentialsRequest.upsertions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            deletions: dec.array(true, 3, "AlterUserScramCredentialsRequest.deletions", |dec| {
                ScramCredentialDeletion::read(dec, version)
            })?,
            upsertions: dec.array(
                true,
                9,
                "AlterUserScramCredentialsRequest.upsertions",
                |dec| ScramCredentialUpsertion::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("AlterUserScramCredentialsRequest")?;

        Ok(out)
    }
}

impl Request for AlterUserScramCredentialsRequest {
    const API_KEY: ApiKey = ApiKey::AlterUserScramCredentials;
    type Response = super::AlterUserScramCredentialsResponse;
}

/// `ScramCredentialDeletion` in a `AlterUserScramCredentialsRequest`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ScramCredentialDeletion {
    /// `Name`: `string`, versions 0.
    pub name: String,
    /// `Mechanism`: `int8`, versions 0.
    pub mechanism: i8,
}

impl ScramCredentialDeletion {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.string(
            &self.name,
            true,
            "AlterUserScramCredentialsRequest.ScramCredentialDeletion.name",
        )?;
        enc.i8(self.mechanism);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            name: dec
                .string(true, "AlterUserScramCredentialsRequest.ScramCredentialDeletion.name")?,
            mechanism: dec
                .i8("AlterUserScramCredentialsRequest.ScramCredentialDeletion.mechanism")?,
        };
        dec.skip_tagged_fields("AlterUserScramCredentialsRequest.ScramCredentialDeletion")?;

        Ok(out)
    }
}

/// `ScramCredentialUpsertion` in a `AlterUserScramCredentialsRequest`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ScramCredentialUpsertion {
    /// `Name`: `string`, versions 0.
    pub name: String,
    /// `Mechanism`: `int8`, versions 0.
    pub mechanism: i8,
    /// `Iterations`: `int32`, versions 0.
    pub iterations: i32,
    /// `Salt`: `bytes`, versions 0.
    pub salt: Bytes,
    /// `SaltedPassword`: `bytes`, versions 0.
    pub salted_password: Bytes,
}

impl ScramCredentialUpsertion {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.string(
            &self.name,
            true,
            "AlterUserScramCredentialsRequest.ScramCredentialUpsertion.name",
        )?;
        enc.i8(self.mechanism);
        enc.i32(self.iterations);
        enc.bytes(
            &self.salt,
            true,
            "AlterUserScramCredentialsRequest.ScramCredentialUpsertion.salt",
        )?;
        enc.bytes(
            &self.salted_password,
            true,
            "AlterUserScramCredentialsRequest.ScramCredentialUpsertion.salted_password",
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            name: dec
                .string(true, "AlterUserScramCredentialsRequest.ScramCredentialUpsertion.name")?,
            mechanism: dec
                .i8("AlterUserScramCredentialsRequest.ScramCredentialUpsertion.mechanism")?,
            iterations: dec
                .i32("AlterUserScramCredentialsRequest.ScramCredentialUpsertion.iterations")?,
            salt: dec
                .bytes(true, "AlterUserScramCredentialsRequest.ScramCredentialUpsertion.salt")?,
            salted_password: dec.bytes(
                true,
                "AlterUserScramCredentialsRequest.ScramCredentialUpsertion.salted_password",
            )?,
        };
        dec.skip_tagged_fields("AlterUserScramCredentialsRequest.ScramCredentialUpsertion")?;

        Ok(out)
    }
}
