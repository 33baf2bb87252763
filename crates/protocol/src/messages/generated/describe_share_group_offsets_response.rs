// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, Uuid, VersionRange};

/// `DescribeShareGroupOffsetsResponse` (API key 90), versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DescribeShareGroupOffsetsResponse {
    /// `ThrottleTimeMs`: `int32`, versions 0-1.
    pub throttle_time_ms: i32,
    /// `Groups`: `[]DescribeShareGroupOffsetsResponseGroup`, versions 0-1.
    pub groups: Vec<DescribeShareGroupOffsetsResponseGroup>,
}

impl Message for DescribeShareGroupOffsetsResponse {
    const NAME: &'static str = "DescribeShareGroupOffsetsResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 1);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.throttle_time_ms);
        enc.array(&self.groups, true, "DescribeShareGroupOffsetsResponse.groups", |enc, value| {
            value.write(enc, version)
        })?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            throttle_time_ms: dec.i32("DescribeShareGroupOffsetsResponse.throttle_time_ms")?,
            groups: dec.array(true, 6, "DescribeShareGroupOffsetsResponse.groups", |dec| {
                DescribeShareGroupOffsetsResponseGroup::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("DescribeShareGroupOffsetsResponse")?;

        Ok(out)
    }
}

/// `DescribeShareGroupOffsetsResponseGroup` in a `DescribeShareGroupOffsetsResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DescribeShareGroupOffsetsResponseGroup {
    /// `GroupId`: `string`, versions 0-1.
    pub group_id: String,
    /// `Topics`: `[]DescribeShareGroupOffsetsResponseTopic`, versions 0-1.
    pub topics: Vec<DescribeShareGroupOffsetsResponseTopic>,
    /// `ErrorCode`: `int16`, versions 0-1.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 0-1, nullable; null by default.
    pub error_message: Option<String>,
}

impl DescribeShareGroupOffsetsResponseGroup {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.string(
            &self.group_id,
            true,
            "DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup.group_id",
        )?;
        enc.array(
            &self.topics,
            true,
            "DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup.topics",
            |enc, value| value.write(enc, version),
        )?;
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup.error_message",
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            group_id: dec.string(
                true,
                "DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup.group_id",
            )?,
            topics: dec.array(
                true,
                19,
                "DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup.topics",
                |dec| DescribeShareGroupOffsetsResponseTopic::read(dec, version),
            )?,
            error_code: dec
                .i16("DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup.error_code")
                .map(ErrorCode)?,
            error_message: dec.nullable_string(
                true,
                "DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup.error_message",
            )?,
        };
        dec.skip_tagged_fields(
            "DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup",
        )?;

        Ok(out)
    }
}

/// `DescribeShareGroupOffsetsResponseTopic` in a `DescribeShareGroupOffsetsResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DescribeShareGroupOffsetsResponseTopic {
    /// `TopicName`: `string`, versions 0-1.
    pub topic_name: String,
    /// `TopicId`: `uuid`, versions 0-1.
    pub topic_id: Uuid,
    /// `Partitions`: `[]DescribeShareGroupOffsetsResponsePartition`, versions 0-1.
    pub partitions: Vec<DescribeShareGroupOffsetsResponsePartition>,
}

impl DescribeShareGroupOffsetsResponseTopic {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.string(
            &self.topic_name,
            true,
            "DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseTopic.topic_name",
        )?;
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseTopic.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_name: dec.string(
                true,
                "DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseTopic.topic_name",
            )?,
            topic_id: dec
                .uuid("DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseTopic.topic_id")?,
            partitions: dec.array(
                true,
                20,
                "DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseTopic.partitions",
                |dec| DescribeShareGroupOffsetsResponsePartition::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields(
            "DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseTopic",
        )?;

        Ok(out)
    }
}

/// `DescribeShareGroupOffsetsResponsePartition` in a `DescribeShareGroupOffsetsResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq)]
pub struct DescribeShareGroupOffsetsResponsePartition {
    /// `PartitionIndex`: `int32`, versions 0-1.
    pub partition_index: i32,
    /// `StartOffset`: `int64`, versions 0-1.
    pub start_offset: i64,
    /// `LeaderEpoch`: `int32`, versions 0-1.
    pub leader_epoch: i32,
    /// `Lag`: `int64`, versions 1; -1 by default.
    pub lag: i64,
    /// `ErrorCode`: `int16`, versions 0-1.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 0-1, nullable; null by default.
    pub error_message: Option<String>,
}

impl Default for DescribeShareGroupOffsetsResponsePartition {
    fn default() -> Self {
        Self {
            partition_index: 0,
            start_offset: 0,
            leader_epoch: 0,
            lag: -1,
            error_code: ErrorCode::NONE,
            error_message: None,
        }
    }
}

impl DescribeShareGroupOffsetsResponsePartition {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition_index);
        enc.i64(self.start_offset);
        enc.i32(self.leader_epoch);
        if version == 1 {
            enc.i64(self.lag);
        }
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponsePartition.error_message",
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self { partition_index: dec.i32("DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponsePartition.partition_index")?,
start_offset: dec.i64("DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponsePartition.start_offset")?,
leader_epoch: dec.i32("DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponsePartition.leader_epoch")?,
lag: if version == 1 { dec.i64("DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponsePartition.lag")? } else { -1 },
error_code: dec.i16("DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponsePartition.error_code").map(ErrorCode)?,
error_message: dec.nullable_string(true, "DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponsePartition.error_message")?,
 };
        dec.skip_tagged_fields(
            "DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponsePartition",
        )?;

        Ok(out)
    }
}
