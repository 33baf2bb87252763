// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use bytes::Bytes;

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, Uuid, VersionRange};

/// `ShareFetchResponse` (API key 78), versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShareFetchResponse {
    /// `ThrottleTimeMs`: `int32`, versions 1-2.
    pub throttle_time_ms: i32,
    /// `ErrorCode`: `int16`, versions 1-2.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 1-2, nullable; null by default.
    pub error_message: Option<String>,
    /// `AcquisitionLockTimeoutMs`: `int32`, versions 1-2.
    pub acquisition_lock_timeout_ms: i32,
    /// `Responses`: `[]ShareFetchableTopicResponse`, versions 1-2.
    pub responses: Vec<ShareFetchableTopicResponse>,
    /// `NodeEndpoints`: `[]NodeEndpoint`, versions 1-2.
    pub node_endpoints: Vec<NodeEndpoint>,
}

impl Message for ShareFetchResponse {
    const NAME: &'static str = "ShareFetchResponse";
    const VERSIONS: VersionRange = VersionRange::new(1, 2);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.throttle_time_ms);
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "ShareFetchResponse.error_message",
        )?;
        enc.i32(self.acquisition_lock_timeout_ms);
        enc.array(&self.responses, true, "ShareFetchResponse.responses", |enc, value| {
            value.write(enc, version)
        })?;
        enc.array(
            &self.node_endpoints,
            true,
            "ShareFetchResponse.node_endpoints",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            throttle_time_ms: dec.i32("ShareFetchResponse.throttle_time_ms")?,
            error_code: dec.i16("ShareFetchResponse.error_code").map(ErrorCode)?,
            error_message: dec.nullable_string(true, "ShareFetchResponse.error_message")?,
            acquisition_lock_timeout_ms: dec
                .i32("ShareFetchResponse.acquisition_lock_timeout_ms")?,
            responses: dec.array(true, 18, "ShareFetchResponse.responses", |dec| {
                ShareFetchableTopicResponse::read(dec, version)
            })?,
            node_endpoints: dec.array(true, 11, "ShareFetchResponse.node_endpoints", |dec| {
                NodeEndpoint::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("ShareFetchResponse")?;

        Ok(out)
    }
}

/// `ShareFetchableTopicResponse` in a `ShareFetchResponse`, versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShareFetchableTopicResponse {
    /// `TopicId`: `uuid`, versions 1-2.
    pub topic_id: Uuid,
    /// `Partitions`: `[]PartitionData`, versions 1-2.
    pub partitions: Vec<PartitionData>,
}

impl ShareFetchableTopicResponse {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "ShareFetchResponse.ShareFetchableTopicResponse.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_id: dec.uuid("ShareFetchResponse.ShareFetchableTopicResponse.topic_id")?,
            partitions: dec.array(
                true,
                22,
                "ShareFetchResponse.ShareFetchableTopicResponse.partitions",
                |dec| PartitionData::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ShareFetchResponse.ShareFetchableTopicResponse")?;

        Ok(out)
    }
}

/// `PartitionData` in a `ShareFetchResponse`, versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PartitionData {
    /// `PartitionIndex`: `int32`, versions 1-2.
    pub partition_index: i32,
    /// `ErrorCode`: `int16`, versions 1-2.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 1-2, nullable; null by default.
    pub error_message: Option<String>,
    /// `AcknowledgeErrorCode`: `int16`, versions 1-2.
    pub acknowledge_error_code: ErrorCode,
    /// `AcknowledgeErrorMessage`: `string`, versions 1-2, nullable; null by default.
    pub acknowledge_error_message: Option<String>,
    /// `CurrentLeader`: `LeaderIdAndEpoch`, versions 1-2.
    pub current_leader: LeaderIdAndEpoch,
    /// `Records`: `records`, versions 1-2.
    pub records: Bytes,
    /// `AcquiredRecords`: `[]AcquiredRecords`, versions 1-2.
    pub acquired_records: Vec<AcquiredRecords>,
}

impl PartitionData {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition_index);
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "ShareFetchResponse.PartitionData.error_message",
        )?;
        enc.i16(self.acknowledge_error_code.0);
        enc.nullable_string(
            self.acknowledge_error_message.as_deref(),
            true,
            "ShareFetchResponse.PartitionData.acknowledge_error_message",
        )?;
        self.current_leader.write(enc, version)?;
        enc.bytes(&self.records, true, "ShareFetchResponse.PartitionData.records")?;
        enc.array(
            &self.acquired_records,
            true,
            "ShareFetchResponse.PartitionData.acquired_records",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            partition_index: dec.i32("ShareFetchResponse.PartitionData.partition_index")?,
            error_code: dec.i16("ShareFetchResponse.PartitionData.error_code").map(ErrorCode)?,
            error_message: dec
                .nullable_string(true, "ShareFetchResponse.PartitionData.error_message")?,
            acknowledge_error_code: dec
                .i16("ShareFetchResponse.PartitionData.acknowledge_error_code")
                .map(ErrorCode)?,
            acknowledge_error_message: dec.nullable_string(
                true,
                "ShareFetchResponse.PartitionData.acknowledge_error_message",
            )?,
            current_leader: LeaderIdAndEpoch::read(dec, version)?,
            records: dec.bytes(true, "ShareFetchResponse.PartitionData.records")?,
            acquired_records: dec.array(
                true,
                19,
                "ShareFetchResponse.PartitionData.acquired_records",
                |dec| AcquiredRecords::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ShareFetchResponse.PartitionData")?;

        Ok(out)
    }
}

/// `LeaderIdAndEpoch` in a `ShareFetchResponse`, versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct LeaderIdAndEpoch {
    /// `LeaderId`: `int32`, versions 1-2.
    pub leader_id: i32,
    /// `LeaderEpoch`: `int32`, versions 1-2.
    pub leader_epoch: i32,
}

impl LeaderIdAndEpoch {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i32(self.leader_id);
        enc.i32(self.leader_epoch);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            leader_id: dec.i32("ShareFetchResponse.LeaderIdAndEpoch.leader_id")?,
            leader_epoch: dec.i32("ShareFetchResponse.LeaderIdAndEpoch.leader_epoch")?,
        };
        dec.skip_tagged_fields("ShareFetchResponse.LeaderIdAndEpoch")?;

        Ok(out)
    }
}

/// `AcquiredRecords` in a `ShareFetchResponse`, versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AcquiredRecords {
    /// `FirstOffset`: `int64`, versions 1-2.
    pub first_offset: i64,
    /// `LastOffset`: `int64`, versions 1-2.
    pub last_offset: i64,
    /// `DeliveryCount`: `int16`, versions 1-2.
    pub delivery_count: i16,
}

impl AcquiredRecords {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i64(self.first_offset);
        enc.i64(self.last_offset);
        enc.i16(self.delivery_count);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            first_offset: dec.i64("ShareFetchResponse.AcquiredRecords.first_offset")?,
            last_offset: dec.i64("ShareFetchResponse.AcquiredRecords.last_offset")?,
            delivery_count: dec.i16("ShareFetchResponse.AcquiredRecords.delivery_count")?,
        };
        dec.skip_tagged_fields("ShareFetchResponse.AcquiredRecords")?;

        Ok(out)
    }
}

/// `NodeEndpoint` in a `ShareFetchResponse`, versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct NodeEndpoint {
    /// `NodeId`: `int32`, versions 1-2.
    pub node_id: i32,
    /// `Host`: `string`, versions 1-2.
    pub host: String,
    /// `Port`: `int32`, versions 1-2.
    pub port: i32,
    /// `Rack`: `string`, versions 1-2, nullable; null by default.
    pub rack: Option<String>,
}

impl NodeEndpoint {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i32(self.node_id);
        enc.string(&self.host, true, "ShareFetchResponse.NodeEndpoint.host")?;
        enc.i32(self.port);
        enc.nullable_string(self.rack.as_deref(), true, "ShareFetchResponse.NodeEndpoint.rack")?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            node_id: dec.i32("ShareFetchResponse.NodeEndpoint.node_id")?,
            host: dec.string(true, "ShareFetchResponse.NodeEndpoint.host")?,
            port: dec.i32("ShareFetchResponse.NodeEndpoint.port")?,
            rack: dec.nullable_string(true, "ShareFetchResponse.NodeEndpoint.rack")?,
        };
        dec.skip_tagged_fields("ShareFetchResponse.NodeEndpoint")?;

        Ok(out)
    }
}
