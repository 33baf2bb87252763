// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{
    ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, Uuid, VersionRange,
};

/// `WriteShareGroupStateRequest` (API key 85), versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct WriteShareGroupStateRequest {
    /// `GroupId`: `string`, versions 0-1.
    pub group_id: String,
    /// `Topics`: `[]WriteStateData`, versions 0-1.
    pub topics: Vec<WriteStateData>,
}

impl Message for WriteShareGroupStateRequest {
    const NAME: &'static str = "WriteShareGroupStateRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 1);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.string(&self.group_id, true, "WriteShareGroupStateRequest.group_id")?;
        enc.array(&self.topics, true, "WriteShareGroupStateRequest.topics", |enc, value| {
            value.write(enc, version)
        })?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            group_id: dec.string(true, "WriteShareGroupStateRequest.group_id")?,
            topics: dec.array(true, 18, "WriteShareGroupStateRequest.topics", |dec| {
                WriteStateData::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("WriteShareGroupStateRequest")?;

        Ok(out)
    }
}

impl Request for WriteShareGroupStateRequest {
    const API_KEY: ApiKey = ApiKey::WriteShareGroupState;
    type Response = super::WriteShareGroupStateResponse;
}

/// `WriteStateData` in a `WriteShareGroupStateRequest`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct WriteStateData {
    /// `TopicId`: `uuid`, versions 0-1.
    pub topic_id: Uuid,
    /// `Partitions`: `[]PartitionData`, versions 0-1.
    pub partitions: Vec<PartitionData>,
}

impl WriteStateData {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "WriteShareGroupStateRequest.WriteStateData.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_id: dec.uuid("WriteShareGroupStateRequest.WriteStateData.topic_id")?,
            partitions: dec.array(
                true,
                22,
                "WriteShareGroupStateRequest.WriteStateData.partitions",
                |dec| PartitionData::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("WriteShareGroupStateRequest.WriteStateData")?;

        Ok(out)
    }
}

/// `PartitionData` in a `WriteShareGroupStateRequest`, versions 0-1.
#[derive(Debug, Clone, PartialEq)]
pub struct PartitionData {
    /// `Partition`: `int32`, versions 0-1.
    pub partition: i32,
    /// `StateEpoch`: `int32`, versions 0-1.
    pub state_epoch: i32,
    /// `LeaderEpoch`: `int32`, versions 0-1.
    pub leader_epoch: i32,
    /// `StartOffset`: `int64`, versions 0-1.
    pub start_offset: i64,
    /// `DeliveryCompleteCount`: `int32`, versions 1; -1 by default.
    pub delivery_complete_count: i32,
    /// `StateBatches`: `[]StateBatch`, versions 0-1.
    pub state_batches: Vec<StateBatch>,
}

impl Default for PartitionData {
    fn default() -> Self {
        Self {
            partition: 0,
            state_epoch: 0,
            leader_epoch: 0,
            start_offset: 0,
            delivery_complete_count: -1,
            state_batches: Vec::new(),
        }
    }
}

impl PartitionData {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition);
        enc.i32(self.state_epoch);
        enc.i32(self.leader_epoch);
        enc.i64(self.start_offset);
        if version == 1 {
            enc.i32(self.delivery_complete_count);
        }
        enc.array(
            &self.state_batches,
            true,
            "WriteShareGroupStateRequest.PartitionData.state_batches",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            partition: dec.i32("WriteShareGroupStateRequest.PartitionData.partition")?,
            state_epoch: dec.i32("WriteShareGroupStateRequest.PartitionData.state_epoch")?,
            leader_epoch: dec.i32("WriteShareGroupStateRequest.PartitionData.leader_epoch")?,
            start_offset: dec.i64("WriteShareGroupStateRequest.PartitionData.start_offset")?,
            delivery_complete_count: if version == 1 {
                dec.i32("WriteShareGroupStateRequest.PartitionData.delivery_complete_count")?
            } else {
                -1
            },
            state_batches: dec.array(
                true,
                20,
                "WriteShareGroupStateRequest.PartitionData.state_batches",
                |dec| StateBatch::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("WriteShareGroupStateRequest.PartitionData")?;

        Ok(out)
    }
}

/// `StateBatch` in a `WriteShareGroupStateRequest`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct StateBatch {
    /// `FirstOffset`: `int64`, versions 0-1.
    pub first_offset: i64,
    /// `LastOffset`: `int64`, versions 0-1.
    pub last_offset: i64,
    /// `DeliveryState`: `int8`, versions 0-1.
    pub delivery_state: i8,
    /// `DeliveryCount`: `int16`, versions 0-1.
    pub delivery_count: i16,
}

impl StateBatch {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i64(self.first_offset);
        enc.i64(self.last_offset);
        enc.i8(self.delivery_state);
        enc.i16(self.delivery_count);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            first_offset: dec.i64("WriteShareGroupStateRequest.StateBatch.first_offset")?,
            last_offset: dec.i64("WriteShareGroupStateRequest.StateBatch.last_offset")?,
            delivery_state: dec.i8("WriteShareGroupStateRequest.StateBatch.delivery_state")?,
            delivery_count: dec.i16("WriteShareGroupStateRequest.StateBatch.delivery_count")?,
        };
        dec.skip_tagged_fields("WriteShareGroupStateRequest.StateBatch")?;

        Ok(out)
    }
}
