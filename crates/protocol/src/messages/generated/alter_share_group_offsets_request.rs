// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `AlterShareGroupOffsetsRequest` (API key 91), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterShareGroupOffsetsRequest {
    /// `GroupId`: `string`, versions 0.
    pub group_id: String,
    /// `Topics`: `[]AlterShareGroupOffsetsRequestTopic`, versions 0.
    pub topics: Vec<AlterShareGroupOffsetsRequestTopic>,
}

impl Message for AlterShareGroupOffsetsRequest {
    const NAME: &'static str = "AlterShareGroupOffsetsRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.string(&self.group_id, true, "AlterShareGroupOffsetsRequest.group_id")?;
        enc.array(&self.topics, true, "AlterShareGroupOffsetsRequest.topics", |enc, value| {
            value.write(enc, version)
        })?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            group_id: dec.string(true, "AlterShareGroupOffsetsRequest.group_id")?,
            topics: dec.array(true, 3, "AlterShareGroupOffsetsRequest.topics", |dec| {
                AlterShareGroupOffsetsRequestTopic::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("AlterShareGroupOffsetsRequest")?;

        Ok(out)
    }
}

impl Request for AlterShareGroupOffsetsRequest {
    const API_KEY: ApiKey = ApiKey::AlterShareGroupOffsets;
    type Response = super::AlterShareGroupOffsetsResponse;
}

/// `AlterShareGroupOffsetsRequestTopic` in a `AlterShareGroupOffsetsRequest`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterShareGroupOffsetsRequestTopic {
    /// `TopicName`: `string`, versions 0.
    pub topic_name: String,
    /// `Partitions`: `[]AlterShareGroupOffsetsRequestPartition`, versions 0.
    pub partitions: Vec<AlterShareGroupOffsetsRequestPartition>,
}

impl AlterShareGroupOffsetsRequestTopic {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.string(
            &self.topic_name,
            true,
            "AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestTopic.topic_name",
        )?;
        enc.array(
            &self.partitions,
            true,
            "AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestTopic.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_name: dec.string(
                true,
                "AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestTopic.topic_name",
            )?,
            partitions: dec.array(
                true,
                13,
                "AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestTopic.partitions",
                |dec| AlterShareGroupOffsetsRequestPartition::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestTopic")?;

        Ok(out)
    }
}

/// `AlterShareGroupOffsetsRequestPartition` in a `AlterShareGroupOffsetsRequest`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AlterShareGroupOffsetsRequestPartition {
    /// `PartitionIndex`: `int32`, versions 0.
    pub partition_index: i32,
    /// `StartOffset`: `int64`, versions 0.
    pub start_offset: i64,
}

impl AlterShareGroupOffsetsRequestPartition {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition_index);
        enc.i64(self.start_offset);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            partition_index: dec.i32(
                "AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestPartition.partition_index",
            )?,
            start_offset: dec
                .i64("AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestPartition.start_offset")?,
        };
        dec.skip_tagged_fields(
            "AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestPartition",
        )?;

        Ok(out)
    }
}
