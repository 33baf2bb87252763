// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{
    ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, Uuid, VersionRange,
};

/// `InitializeShareGroupStateRequest` (API key 83), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct InitializeShareGroupStateRequest {
    /// `GroupId`: `string`, versions 0.
    pub group_id: String,
    /// `Topics`: `[]InitializeStateData`, versions 0.
    pub topics: Vec<InitializeStateData>,
}

impl Message for InitializeShareGroupStateRequest {
    const NAME: &'static str = "InitializeShareGroupStateRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.string(&self.group_id, true, "InitializeShareGroupStateRequest.group_id")?;
        enc.array(&self.topics, true, "InitializeShareGroupStateRequest.topics", |enc, value| {
            value.write(enc, version)
        })?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            group_id: dec.string(true, "InitializeShareGroupStateRequest.group_id")?,
            topics: dec.array(true, 18, "InitializeShareGroupStateRequest.topics", |dec| {
                InitializeStateData::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("InitializeShareGroupStateRequest")?;

        Ok(out)
    }
}

impl Request for InitializeShareGroupStateRequest {
    const API_KEY: ApiKey = ApiKey::InitializeShareGroupState;
    type Response = super::InitializeShareGroupStateResponse;
}

/// `InitializeStateData` in a `InitializeShareGroupStateRequest`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct InitializeStateData {
    /// `TopicId`: `uuid`, versions 0.
    pub topic_id: Uuid,
    /// `Partitions`: `[]PartitionData`, versions 0.
    pub partitions: Vec<PartitionData>,
}

impl InitializeStateData {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "InitializeShareGroupStateRequest.InitializeStateData.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_id: dec.uuid("InitializeShareGroupStateRequest.InitializeStateData.topic_id")?,
            partitions: dec.array(
                true,
                17,
                "InitializeShareGroupStateRequest.InitializeStateData.partitions",
                |dec| PartitionData::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("InitializeShareGroupStateRequest.InitializeStateData")?;

        Ok(out)
    }
}

/// `PartitionData` in a `InitializeShareGroupStateRequest`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PartitionData {
    /// `Partition`: `int32`, versions 0.
    pub partition: i32,
    /// `StateEpoch`: `int32`, versions 0.
    pub state_epoch: i32,
    /// `StartOffset`: `int64`, versions 0.
    pub start_offset: i64,
}

impl PartitionData {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition);
        enc.i32(self.state_epoch);
        enc.i64(self.start_offset);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            partition: dec.i32("InitializeShareGroupStateRequest.PartitionData.partition")?,
            state_epoch: dec.i32("InitializeShareGroupStateRequest.PartitionData.state_epoch")?,
            start_offset: dec.i64("InitializeShareGroupStateRequest.PartitionData.start_offset")?,
        };
        dec.skip_tagged_fields("InitializeShareGroupStateRequest.PartitionData")?;

        Ok(out)
    }
}
