// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{
    ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, Uuid, VersionRange,
};

/// `ReadShareGroupStateRequest` (API key 84), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ReadShareGroupStateRequest {
    /// `GroupId`: `string`, versions 0.
    pub group_id: String,
    /// `Topics`: `[]ReadStateData`, versions 0.
    pub topics: Vec<ReadStateData>,
}

impl Message for ReadShareGroupStateRequest {
    const NAME: &'static str = "ReadShareGroupStateRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.string(&self.group_id, true, "ReadShareGroupStateRequest.group_id")?;
        enc.array(&self.topics, true, "ReadShareGroupStateRequest.topics", |enc, value| {
            value.write(enc, version)
        })?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            group_id: dec.string(true, "ReadShareGroupStateRequest.group_id")?,
            topics: dec.array(true, 18, "ReadShareGroupStateRequest.topics", |dec| {
                ReadStateData::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("ReadShareGroupStateRequest")?;

        Ok(out)
    }
}

impl Request for ReadShareGroupStateRequest {
    const API_KEY: ApiKey = ApiKey::ReadShareGroupState;
    type Response = super::ReadShareGroupStateResponse;
}

/// `ReadStateData` in a `ReadShareGroupStateRequest`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ReadStateData {
    /// `TopicId`: `uuid`, versions 0.
    pub topic_id: Uuid,
    /// `Partitions`: `[]PartitionData`, versions 0.
    pub partitions: Vec<PartitionData>,
}

impl ReadStateData {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "ReadShareGroupStateRequest.ReadStateData.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_id: dec.uuid("ReadShareGroupStateRequest.ReadStateData.topic_id")?,
            partitions: dec.array(
                true,
                9,
                "ReadShareGroupStateRequest.ReadStateData.partitions",
                |dec| PartitionData::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ReadShareGroupStateRequest.ReadStateData")?;

        Ok(out)
    }
}

/// `PartitionData` in a `ReadShareGroupStateRequest`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PartitionData {
    /// `Partition`: `int32`, versions 0.
    pub partition: i32,
    /// `LeaderEpoch`: `int32`, versions 0.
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
            partition: dec.i32("ReadShareGroupStateRequest.PartitionData.partition")?,
            leader_epoch: dec.i32("ReadShareGroupStateRequest.PartitionData.leader_epoch")?,
        };
        dec.skip_tagged_fields("ReadShareGroupStateRequest.PartitionData")?;

        Ok(out)
    }
}
