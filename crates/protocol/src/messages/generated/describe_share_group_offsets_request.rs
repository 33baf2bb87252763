// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `DescribeShareGroupOffsetsRequest` (API key 90), versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DescribeShareGroupOffsetsRequest {
    /// `Groups`: `[]DescribeShareGroupOffsetsRequestGroup`, versions 0-1.
    pub groups: Vec<DescribeShareGroupOffsetsRequestGroup>,
}

impl Message for DescribeShareGroupOffsetsRequest {
    const NAME: &'static str = "DescribeShareGroupOffsetsRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 1);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.array(&self.groups, true, "DescribeShareGroupOffsetsRequest.groups", |enc, value| {
            value.write(enc, version)
        })?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            groups: dec.array(true, 3, "DescribeShareGroupOffsetsRequest.groups", |dec| {
                DescribeShareGroupOffsetsRequestGroup::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("DescribeShareGroupOffsetsRequest")?;

        Ok(out)
    }
}

impl Request for DescribeShareGroupOffsetsRequest {
    const API_KEY: ApiKey = ApiKey::DescribeShareGroupOffsets;
    type Response = super::DescribeShareGroupOffsetsResponse;
}

/// `DescribeShareGroupOffsetsRequestGroup` in a `DescribeShareGroupOffsetsRequest`, versions 0-1.
#[derive(Debug, Clone, PartialEq)]
pub struct DescribeShareGroupOffsetsRequestGroup {
    /// `GroupId`: `string`, versions 0-1.
    pub group_id: String,
    /// `Topics`: `[]DescribeShareGroupOffsetsRequestTopic`, versions 0-1, nullable.
    pub topics: Option<Vec<DescribeShareGroupOffsetsRequestTopic>>,
}

impl Default for DescribeShareGroupOffsetsRequestGroup {
    fn default() -> Self {
        Self { group_id: String::new(), topics: Some(Vec::new()) }
    }
}

impl DescribeShareGroupOffsetsRequestGroup {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.string(
            &self.group_id,
            true,
            "DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestGroup.group_id",
        )?;
        enc.nullable_array(
            self.topics.as_deref(),
            true,
            "DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestGroup.topics",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            group_id: dec.string(
                true,
                "DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestGroup.group_id",
            )?,
            topics: dec.nullable_array(
                true,
                3,
                "DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestGroup.topics",
                |dec| DescribeShareGroupOffsetsRequestTopic::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields(
            "DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestGroup",
        )?;

        Ok(out)
    }
}

/// `DescribeShareGroupOffsetsRequestTopic` in a `DescribeShareGroupOffsetsRequest`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DescribeShareGroupOffsetsRequestTopic {
    /// `TopicName`: `string`, versions 0-1.
    pub topic_name: String,
    /// `Partitions`: `[]int32`, versions 0-1.
    pub partitions: Vec<i32>,
}

impl DescribeShareGroupOffsetsRequestTopic {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.string(
            &self.topic_name,
            true,
            "DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestTopic.topic_name",
        )?;
        enc.array(
            &self.partitions,
            true,
            "DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestTopic.partitions",
            |enc, value| {
                enc.i32(*value);
                Ok(())
            },
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_name: dec.string(
                true,
                "DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestTopic.topic_name",
            )?,
            partitions: dec.array(
                true,
                4,
                "DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestTopic.partitions",
                |dec| {
                    dec.i32(
                        "DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestTopic.partitions",
                    )
                },
            )?,
        };
        dec.skip_tagged_fields(
            "DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestTopic",
        )?;

        Ok(out)
    }
}
