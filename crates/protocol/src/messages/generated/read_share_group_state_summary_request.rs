// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{
    ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, Uuid, VersionRange,
};

/// `ReadShareGroupStateSummaryRequest` (API key 87), versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ReadShareGroupStateSummaryRequest {
    /// `GroupId`: `string`, versions 0-1.
    pub group_id: String,
    /// `Topics`: `[]ReadStateSummaryData`, versions 0-1.
    pub topics: Vec<ReadStateSummaryData>,
}

impl Message for ReadShareGroupStateSummaryRequest {
    const NAME: &'static str = "ReadShareGroupStateSummaryRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 1);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.string(&self.group_id, true, "ReadShareGroupStateSummaryRequest.group_id")?;
        enc.array(&self.topics, true, "ReadShareGroupStateSummaryRequest.topics", |enc, value| {
            value.write(enc, version)
        })?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            group_id: dec.string(true, "ReadShareGroupStateSummaryRequest.group_id")?,
            topics: dec.array(true, 18, "ReadShareGroupStateSummaryRequest.topics", |dec| {
                ReadStateSummaryData::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("ReadShareGroupStateSummaryRequest")?;

        Ok(out)
    }
}

impl Request for ReadShareGroupStateSummaryRequest {
    const API_KEY: ApiKey = ApiKey::ReadShareGroupStateSummary;
    type Response = super::ReadShareGroupStateSummaryResponse;
}

/// `ReadStateSummaryData` in a `ReadShareGroupStateSummaryRequest`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ReadStateSummaryData {
    /// `TopicId`: `uuid`, versions 0-1.
    pub topic_id: Uuid,
    /// `Partitions`: `[]PartitionData`, versions 0-1.
    pub partitions: Vec<PartitionData>,
}

impl ReadStateSummaryData {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "ReadShareGroupStateSummaryRequest.ReadStateSummaryData.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_id: dec
                .uuid("ReadShareGroupStateSummaryRequest.ReadStateSummaryData.topic_id")?,
            partitions: dec.array(
                true,
                9,
                "ReadShareGroupStateSummaryRequest.ReadStateSummaryData.partitions",
                |dec| PartitionData::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ReadShareGroupStateSummaryRequest.ReadStateSummaryData")?;

        Ok(out)
    }
}

/// `PartitionData` in a `ReadShareGroupStateSummaryRequest`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PartitionData {
    /// `Partition`: `int32`, versions 0-1.
    pub partition: i32,
    /// `LeaderEpoch`: `int32`, versions 0-1.
    pub leader_epoch: i32,
}

impl PartitionData {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition);
        enc.i32(self.leader_epoch);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            partition: dec.i32("ReadShareGroupStateSummaryRequest.PartitionData.partition")?,
            leader_epoch: dec
                .i32("ReadShareGroupStateSummaryRequest.PartitionData.leader_epoch")?,
        };
        dec.skip_tagged_fields("ReadShareGroupStateSummaryRequest.PartitionData")?;

        Ok(out)
    }
}
