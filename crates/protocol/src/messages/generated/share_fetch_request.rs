// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{
    ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, Uuid, VersionRange,
};

/// `ShareFetchRequest` (API key 78), versions 1-2.
#[derive(Debug, Clone, PartialEq)]
pub struct ShareFetchRequest {
    /// `GroupId`: `string`, versions 1-2, nullable; null by default.
    pub group_id: Option<String>,
    /// `MemberId`: `string`, versions 1-2, nullable.
    pub member_id: Option<String>,
    /// `ShareSessionEpoch`: `int32`, versions 1-2.
    pub share_session_epoch: i32,
    /// `MaxWaitMs`: `int32`, versions 1-2.
    pub max_wait_ms: i32,
    /// `MinBytes`: `int32`, versions 1-2.
    pub min_bytes: i32,
    /// `MaxBytes`: `int32`, versions 1-2; i32::MAX by default.
    pub max_bytes: i32,
    /// `MaxRecords`: `int32`, versions 1-2.
    pub max_records: i32,
    /// `BatchSize`: `int32`, versions 1-2.
    pub batch_size: i32,
    /// `ShareAcquireMode`: `int8`, versions 2.
    pub share_acquire_mode: i8,
    /// `IsRenewAck`: `bool`, versions 2.
    pub is_renew_ack: bool,
    /// `Topics`: `[]FetchTopic`, versions 1-2.
    pub topics: Vec<FetchTopic>,
    /// `ForgottenTopicsData`: `[]ForgottenTopic`, versions 1-2.
    pub forgotten_topics_data: Vec<ForgottenTopic>,
}

impl Default for ShareFetchRequest {
    fn default() -> Self {
        Self {
            group_id: None,
            member_id: Some(String::new()),
            share_session_epoch: 0,
            max_wait_ms: 0,
            min_bytes: 0,
            max_bytes: i32::MAX,
            max_records: 0,
            batch_size: 0,
            share_acquire_mode: 0,
            is_renew_ack: false,
            topics: Vec::new(),
            forgotten_topics_data: Vec::new(),
        }
    }
}

impl Message for ShareFetchRequest {
    const NAME: &'static str = "ShareFetchRequest";
    const VERSIONS: VersionRange = VersionRange::new(1, 2);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.nullable_string(self.group_id.as_deref(), true, "ShareFetchRequest.group_id")?;
        enc.nullable_string(self.member_id.as_deref(), true, "ShareFetchRequest.member_id")?;
        enc.i32(self.share_session_epoch);
        enc.i32(self.max_wait_ms);
        enc.i32(self.min_bytes);
        enc.i32(self.max_bytes);
        enc.i32(self.max_records);
        enc.i32(self.batch_size);
        if version == 2 {
            enc.i8(self.share_acquire_mode);
        }
        if version == 2 {
            enc.bool(self.is_renew_ack);
        } else if self.is_renew_ack {
            return Err(EncodeError::UnsupportedField {
                message: "ShareFetchRequest",
                field: "is_renew_ack",
                version,
            });
        }
        enc.array(&self.topics, true, "ShareFetchRequest.topics", |enc, value| {
            value.write(enc, version)
        })?;
        enc.array(
            &self.forgotten_topics_data,
            true,
            "ShareFetchRequest.forgotten_topics_data",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            group_id: dec.nullable_string(true, "ShareFetchRequest.group_id")?,
            member_id: dec.nullable_string(true, "ShareFetchRequest.member_id")?,
            share_session_epoch: dec.i32("ShareFetchRequest.share_session_epoch")?,
            max_wait_ms: dec.i32("ShareFetchRequest.max_wait_ms")?,
            min_bytes: dec.i32("ShareFetchRequest.min_bytes")?,
            max_bytes: dec.i32("ShareFetchRequest.max_bytes")?,
            max_records: dec.i32("ShareFetchRequest.max_records")?,
            batch_size: dec.i32("ShareFetchRequest.batch_size")?,
            share_acquire_mode: if version == 2 {
                dec.i8("ShareFetchRequest.share_acquire_mode")?
            } else {
                0
            },
            is_renew_ack: if version == 2 {
                dec.bool("ShareFetchRequest.is_renew_ack")?
            } else {
                false
            },
            topics: dec.array(true, 18, "ShareFetchRequest.topics", |dec| {
                FetchTopic::read(dec, version)
            })?,
            forgotten_topics_data: dec.array(
                true,
                18,
                "ShareFetchRequest.forgotten_topics_data",
                |dec| ForgottenTopic::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ShareFetchRequest")?;

        Ok(out)
    }
}

impl Request for ShareFetchRequest {
    const API_KEY: ApiKey = ApiKey::ShareFetch;
    type Response = super::ShareFetchResponse;
}

/// `FetchTopic` in a `ShareFetchRequest`, versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct FetchTopic {
    /// `TopicId`: `uuid`, versions 1-2.
    pub topic_id: Uuid,
    /// `Partitions`: `[]FetchPartition`, versions 1-2.
    pub partitions: Vec<FetchPartition>,
}

impl FetchTopic {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "ShareFetchRequest.FetchTopic.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_id: dec.uuid("ShareFetchRequest.FetchTopic.topic_id")?,
            partitions: dec.array(true, 6, "ShareFetchRequest.FetchTopic.partitions", |dec| {
                FetchPartition::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("ShareFetchRequest.FetchTopic")?;

        Ok(out)
    }
}

/// `FetchPartition` in a `ShareFetchRequest`, versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct FetchPartition {
    /// `PartitionIndex`: `int32`, versions 1-2.
    pub partition_index: i32,
    /// `AcknowledgementBatches`: `[]AcknowledgementBatch`, versions 1-2.
    pub acknowledgement_batches: Vec<AcknowledgementBatch>,
}

impl FetchPartition {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition_index);
        enc.array(
            &self.acknowledgement_batches,
            true,
            "ShareFetchRequest.FetchPartition.acknowledgement_batches",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            partition_index: dec.i32("ShareFetchRequest.FetchPartition.partition_index")?,
            acknowledgement_batches: dec.array(
                true,
                18,
                "ShareFetchRequest.FetchPartition.acknowledgement_batches",
                |dec| AcknowledgementBatch::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ShareFetchRequest.FetchPartition")?;

        Ok(out)
    }
}

/// `AcknowledgementBatch` in a `ShareFetchRequest`, versions 1-2.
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
            "ShareFetchRequest.AcknowledgementBatch.acknowledge_types",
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
            first_offset: dec.i64("ShareFetchRequest.AcknowledgementBatch.first_offset")?,
            last_offset: dec.i64("ShareFetchRequest.AcknowledgementBatch.last_offset")?,
            acknowledge_types: dec.array(
                true,
                1,
                "ShareFetchRequest.AcknowledgementBatch.acknowledge_types",
                |dec| dec.i8("ShareFetchRequest.AcknowledgementBatch.acknowledge_types"),
            )?,
        };
        dec.skip_tagged_fields("ShareFetchRequest.AcknowledgementBatch")?;

        Ok(out)
    }
}

/// `ForgottenTopic` in a `ShareFetchRequest`, versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ForgottenTopic {
    /// `TopicId`: `uuid`, versions 1-2.
    pub topic_id: Uuid,
    /// `Partitions`: `[]int32`, versions 1-2.
    pub partitions: Vec<i32>,
}

impl ForgottenTopic {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "ShareFetchRequest.ForgottenTopic.partitions",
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
            topic_id: dec.uuid("ShareFetchRequest.ForgottenTopic.topic_id")?,
            partitions: dec.array(
                true,
                4,
                "ShareFetchRequest.ForgottenTopic.partitions",
                |dec| dec.i32("ShareFetchRequest.ForgottenTopic.partitions"),
            )?,
        };
        dec.skip_tagged_fields("ShareFetchRequest.ForgottenTopic")?;

        Ok(out)
    }
}
