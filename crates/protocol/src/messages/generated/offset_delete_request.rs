// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `OffsetDeleteRequest` (API key 47), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct OffsetDeleteRequest {
    /// `GroupId`: `string`, versions 0.
    pub group_id: String,
    /// `Topics`: `[]OffsetDeleteRequestTopic`, versions 0.
    pub topics: Vec<OffsetDeleteRequestTopic>,
}

impl Message for OffsetDeleteRequest {
    const NAME: &'static str = "OffsetDeleteRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.string(&self.group_id, false, "OffsetDeleteRequest.group_id")?;
        enc.array(&self.topics, false, "OffsetDeleteRequest.topics", |enc, value| {
            value.write(enc, version)
        })?;
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        Ok(Self {
            group_id: dec.string(false, "OffsetDeleteRequest.group_id")?,
            topics: dec.array(false, 6, "OffsetDeleteRequest.topics", |dec| {
                OffsetDeleteRequestTopic::read(dec, version)
            })?,
        })
    }
}

impl Request for OffsetDeleteRequest {
    const API_KEY: ApiKey = ApiKey::OffsetDelete;
    type Response = super::OffsetDeleteResponse;
}

/// `OffsetDeleteRequestTopic` in a `OffsetDeleteRequest`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct OffsetDeleteRequestTopic {
    /// `Name`: `string`, versions 0.
    pub name: String,
    /// `Partitions`: `[]OffsetDeleteRequestPartition`, versions 0.
    pub partitions: Vec<OffsetDeleteRequestPartition>,
}

impl OffsetDeleteRequestTopic {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.string(&self.name, false, "OffsetDeleteRequest.OffsetDeleteRequestTopic.name")?;
        enc.array(
            &self.partitions,
            false,
            "OffsetDeleteRequest.OffsetDeleteRequestTopic.partitions",
            |enc, value| value.write(enc, version),
        )?;
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Ok(Self {
            name: dec.string(false, "OffsetDeleteRequest.OffsetDeleteRequestTopic.name")?,
            partitions: dec.array(
                false,
                4,
                "OffsetDeleteRequest.OffsetDeleteRequestTopic.partitions",
                |dec| OffsetDeleteRequestPartition::read(dec, version),
            )?,
        })
    }
}

/// `OffsetDeleteRequestPartition` in a `OffsetDeleteRequest`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct OffsetDeleteRequestPartition {
    /// `PartitionIndex`: `int32`, versions 0.
    pub partition_index: i32,
}

impl OffsetDeleteRequestPartition {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition_index);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        Ok(Self {
            partition_index: dec
                .i32("OffsetDeleteRequest.OffsetDeleteRequestPartition.partition_index")?,
        })
    }
}
