// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{
    ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, Uuid, VersionRange,
};

/// `ShareAcknowledgeRequest` (API key 79), versions 1-2.
#[derive(Debug, Clone, PartialEq)]
pub struct ShareAcknowledgeRequest {
    /// `GroupId`: `string`, versions 1-2, nullable; null by default.
    pub group_id: Option<String>,
    /// `MemberId`: `string`, versions 1-2, nullable.
    pub member_id: Option<String>,
    /// `ShareSessionEpoch`: `int32`, versions 1-2.
    pub share_session_epoch: i32,
    /// `IsRenewAck`: `bool`, versions 2.
    pub is_renew_ack: bool,
    /// `Topics`: `[]AcknowledgeTopic`, versions 1-2.
    pub topics: Vec<AcknowledgeTopic>,
}

impl Default for ShareAcknowledgeRequest {
    fn default() -> Self {
        Self {
            group_id: None,
            member_id: Some(String::new()),
            share_session_epoch: 0,
            is_renew_ack: false,
            topics: Vec::new(),
        }
    }
}

impl Message for ShareAcknowledgeRequest {
    const NAME: &'static str = "ShareAcknowledgeRequest";
    const VERSIONS: VersionRange = VersionRange::new(1, 2);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.nullable_string(self.group_id.as_deref(), true, "ShareAcknowledgeRequest.group_id")?;
        enc.nullable_string(self.member_id.as_deref(), true, "ShareAcknowledgeRequest.member_id")?;
        enc.i32(self.share_session_epoch);
        if version == 2 {
            enc.bool(self.is_renew_ack);
        } else if self.is_renew_ack {
            return Err(EncodeError::UnsupportedField {
                message: "ShareAcknowledgeRequest",
                field: "is_renew_ack",
                version,
            });
        }
        enc.array(&self.topics, true, "ShareAcknowledgeRequest.topics", |enc, value| {
            value.write(enc, version)
        })?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            group_id: dec.nullable_string(true, "ShareAcknowledgeRequest.group_id")?,
            member_id: dec.nullable_string(true, "ShareAcknowledgeRequest.member_id")?,
            share_session_epoch: dec.i32("ShareAcknowledgeRequest.share_session_epoch")?,
            is_renew_ack: if version == 2 {
                dec.bool("ShareAcknowledgeRequest.is_renew_ack")?
            } else {
                false
            },
            topics: dec.array(true, 18, "ShareAcknowledgeRequest.topics", |dec| {
                AcknowledgeTopic::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("ShareAcknowledgeRequest")?;

        Ok(out)
    }
}

impl Request for ShareAcknowledgeRequest {
    const API_KEY: ApiKey = ApiKey::ShareAcknowledge;
    type Response = super::ShareAcknowledgeResponse;
}

/// `AcknowledgeTopic` in a `ShareAcknowledgeRequest`, versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AcknowledgeTopic {
    /// `TopicId`: `uuid`, versions 1-2.
    pub topic_id: Uuid,
    /// `Partitions`: `[]AcknowledgePartition`, versions 1-2.
    pub partitions: Vec<AcknowledgePartition>,
}

impl AcknowledgeTopic {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "ShareAcknowledgeRequest.AcknowledgeTopic.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_id: dec.uuid("ShareAcknowledgeRequest.AcknowledgeTopic.topic_id")?,
            partitions: dec.array(
                true,
                6,
                "ShareAcknowledgeRequest.AcknowledgeTopic.partitions",
                |dec| AcknowledgePartition::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ShareAcknowledgeRequest.AcknowledgeTopic")?;

        Ok(out)
    }
}

/// `AcknowledgePartition` in a `ShareAcknowledgeRequest`, versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AcknowledgePartition {
    /// `PartitionIndex`: `int32`, versions 1-2.
    pub partition_index: i32,
    /// `AcknowledgementBatches`: `[]AcknowledgementBatch`, versions 1-2.
    pub acknowledgement_batches: Vec<AcknowledgementBatch>,
}

impl AcknowledgePartition {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition_index);
        enc.array(
            &self.acknowledgement_batches,
            true,
            "ShareAcknowledgeRequest.AcknowledgePartition.acknowledgement_batches",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            partition_index: dec
                .i32("ShareAcknowledgeRequest.AcknowledgePartition.partition_index")?,
            acknowledgement_batches: dec.array(
                true,
                18,
                "ShareAcknowledgeRequest.AcknowledgePartition.acknowledgement_batches",
                |dec| AcknowledgementBatch::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ShareAcknowledgeRequest.AcknowledgePartition")?;

        Ok(out)
    }
}

/// `AcknowledgementBatch` in a `ShareAcknowledgeRequest`, versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AcknowledgementBatch {
    /// `FirstOffset`: `int64`, versions 1-2.
    pub first_offset: i64,
    /// `LastOffset`: `int64`, versions 1-2.
    pub last_offset: i64,
    /// `AcknowledgeTypes`: `[]int8`, versions 1-2.
    pub acknowledge_types: Vec<i8>,
}

impl AcknowledgementBatch {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i64(self.first_offset);
        enc.i64(self.last_offset);
        enc.array(
            &self.acknowledge_types,
            true,
            "ShareAcknowledgeRequest.AcknowledgementBatch.acknowledge_types",
            |enc, value| {
                enc.i8(*value);
                Ok(())
            },
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            first_offset: dec.i64("ShareAcknowledgeRequest.AcknowledgementBatch.first_offset")?,
            last_offset: dec.i64("ShareAcknowledgeRequest.AcknowledgementBatch.last_offset")?,
            acknowledge_types: dec.array(
                true,
                1,
                "ShareAcknowledgeRequest.AcknowledgementBatch.acknowledge_types",
                |dec| dec.i8("ShareAcknowledgeRequest.AcknowledgementBatch.acknowledge_types"),
            )?,
        };
        dec.skip_tagged_fields("ShareAcknowledgeRequest.AcknowledgementBatch")?;

        Ok(out)
    }
}
