// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `AlterReplicaLogDirsRequest` (API key 34), versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterReplicaLogDirsRequest {
    /// `Dirs`: `[]AlterReplicaLogDir`, versions 1-2.
    pub dirs: Vec<AlterReplicaLogDir>,
}

impl Message for AlterReplicaLogDirsRequest {
    const NAME: &'static str = "AlterReplicaLogDirsRequest";
    const VERSIONS: VersionRange = VersionRange::new(1, 2);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version == 2;
        enc.array(&self.dirs, flexible, "AlterReplicaLogDirsRequest.dirs", |enc, value| {
            value.write(enc, version)
        })?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let flexible = version == 2;
        let out = Self {
            dirs: dec.array(flexible, 3, "AlterReplicaLogDirsRequest.dirs", |dec| {
                AlterReplicaLogDir::read(dec, version)
            })?,
        };
        if flexible {
            dec.skip_tagged_fields("AlterReplicaLogDirsRequest")?;
        }
        Ok(out)
    }
}

impl Request for AlterReplicaLogDirsRequest {
    const API_KEY: ApiKey = ApiKey::AlterReplicaLogDirs;
    type Response = super::AlterReplicaLogDirsResponse;
}

/// `AlterReplicaLogDir` in a `AlterReplicaLogDirsRequest`, versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterReplicaLogDir {
    /// `Path`: `string`, versions 1-2.
    pub path: String,
    /// `Topics`: `[]AlterReplicaLogDirTopic`, versions 1-2.
    pub topics: Vec<AlterReplicaLogDirTopic>,
}

impl AlterReplicaLogDir {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version == 2;
        enc.string(&self.path, flexible, "AlterReplicaLogDirsRequest.AlterReplicaLogDir.path")?;
        enc.array(
            &self.topics,
            flexible,
            "AlterReplicaLogDirsRequest.AlterReplicaLogDir.topics",
            |enc, value| value.write(enc, version),
        )?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version == 2;
        let out = Self {
            path: dec.string(flexible, "AlterReplicaLogDirsRequest.AlterReplicaLogDir.path")?,
            topics: dec.array(
                flexible,
                3,
                "AlterReplicaLogDirsRequest.AlterReplicaLogDir.topics",
                |dec| AlterReplicaLogDirTopic::read(dec, version),
            )?,
        };
        if flexible {
            dec.skip_tagged_fields("AlterReplicaLogDirsRequest.AlterReplicaLogDir")?;
        }
        Ok(out)
    }
}

/// `AlterReplicaLogDirTopic` in a `AlterReplicaLogDirsRequest`, versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterReplicaLogDirTopic {
    /// `Name`: `string`, versions 1-2.
    pub name: String,
    /// `Partitions`: `[]int32`, versions 1-2.
    pub partitions: Vec<i32>,
}

impl AlterReplicaLogDirTopic {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version == 2;
        enc.string(
            &self.name,
            flexible,
            "AlterReplicaLogDirsRequest.AlterReplicaLogDirTopic.name",
        )?;
        enc.array(
            &self.partitions,
            flexible,
            "AlterReplicaLogDirsRequest.AlterReplicaLogDirTopic.partitions",
            |enc, value| {
                enc.i32(*value);
                Ok(())
            },
        )?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version == 2;
        let out = Self {
            name: dec
                .string(flexible, "AlterReplicaLogDirsRequest.AlterReplicaLogDirTopic.name")?,
            partitions: dec.array(
                flexible,
                4,
                "AlterReplicaLogDirsRequest.AlterReplicaLogDirTopic.partitions",
                |dec| dec.i32("AlterReplicaLogDirsRequest.AlterReplicaLogDirTopic.partitions"),
            )?,
        };
        if flexible {
            dec.skip_tagged_fields("AlterReplicaLogDirsRequest.AlterReplicaLogDirTopic")?;
        }
        Ok(out)
    }
}
