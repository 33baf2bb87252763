// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{
    ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, Uuid, VersionRange,
};

/// `DeleteShareGroupStateRequest` (API key 86), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DeleteShareGroupStateRequest {
    /// `GroupId`: `string`, versions 0.
    pub group_id: String,
    /// `Topics`: `[]DeleteStateData`, versions 0.
    pub topics: Vec<DeleteStateData>,
}

impl Message for DeleteShareGroupStateRequest {
    const NAME: &'static str = "DeleteShareGroupStateRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.string(&self.group_id, true, "DeleteShareGroupStateRequest.group_id")?;
        enc.array(&self.topics, true, "DeleteShareGroupStateRequest.topics", |enc, value| {
            value.write(enc, version)
        })?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            group_id: dec.string(true, "DeleteShareGroupStateRequest.group_id")?,
            topics: dec.array(true, 18, "DeleteShareGroupStateRequest.topics", |dec| {
                DeleteStateData::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("DeleteShareGroupStateRequest")?;

        Ok(out)
    }
}

impl Request for DeleteShareGroupStateRequest {
    const API_KEY: ApiKey = ApiKey::DeleteShareGroupState;
    type Response = super::DeleteShareGroupStateResponse;
}

/// `DeleteStateData` in a `DeleteShareGroupStateRequest`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DeleteStateData {
    /// `TopicId`: `uuid`, versions 0.
    pub topic_id: Uuid,
    /// `Partitions`: `[]PartitionData`, versions 0.
    pub partitions: Vec<PartitionData>,
}

impl DeleteStateData {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "DeleteShareGroupStateRequest.DeleteStateData.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_id: dec.uuid("DeleteShareGroupStateRequest.DeleteStateData.topic_id")?,
            partitions: dec.array(
                true,
                5,
                "DeleteShareGroupStateRequest.DeleteStateData.partitions",
                |dec| PartitionData::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("DeleteShareGroupStateRequest.DeleteStateData")?;

        Ok(out)
    }
}

/// `PartitionData` in a `DeleteShareGroupStateRequest`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PartitionData {
    /// `Partition`: `int32`, versions 0.
    pub partition: i32,
}

impl PartitionData {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out =
            Self { partition: dec.i32("DeleteShareGroupStateRequest.PartitionData.partition")? };
        dec.skip_tagged_fields("DeleteShareGroupStateRequest.PartitionData")?;

        Ok(out)
    }
}
