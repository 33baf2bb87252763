// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `DescribeQuorumRequest` (API key 55), versions 0-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DescribeQuorumRequest {
    /// `Topics`: `[]TopicData`, versions 0-2.
    pub topics: Vec<TopicData>,
}

impl Message for DescribeQuorumRequest {
    const NAME: &'static str = "DescribeQuorumRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 2);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.array(&self.topics, true, "DescribeQuorumRequest.topics", |enc, value| {
            value.write(enc, version)
        })?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            topics: dec.array(true, 3, "DescribeQuorumRequest.topics", |dec| {
                TopicData::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("DescribeQuorumRequest")?;

        Ok(out)
    }
}

impl Request for DescribeQuorumRequest {
    const API_KEY: ApiKey = ApiKey::DescribeQuorum;
    type Response = super::DescribeQuorumResponse;
}

/// `TopicData` in a `DescribeQuorumRequest`, versions 0-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TopicData {
    /// `TopicName`: `string`, versions 0-2.
    pub topic_name: String,
    /// `Partitions`: `[]PartitionData`, versions 0-2.
    pub partitions: Vec<PartitionData>,
}

impl TopicData {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.string(&self.topic_name, true, "DescribeQuorumRequest.TopicData.topic_name")?;
        enc.array(
            &self.partitions,
            true,
            "DescribeQuorumRequest.TopicData.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_name: dec.string(true, "DescribeQuorumRequest.TopicData.topic_name")?,
            partitions: dec.array(
                true,
                5,
                "DescribeQuorumRequest.TopicData.partitions",
                |dec| PartitionData::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("DescribeQuorumRequest.TopicData")?;

        Ok(out)
    }
}

/// `PartitionData` in a `DescribeQuorumRequest`, versions 0-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PartitionData {
    /// `PartitionIndex`: `int32`, versions 0-2.
    pub partition_index: i32,
}

impl PartitionData {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition_index);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            partition_index: dec.i32("DescribeQuorumRequest.PartitionData.partition_index")?,
        };
        dec.skip_tagged_fields("DescribeQuorumRequest.PartitionData")?;

        Ok(out)
    }
}
