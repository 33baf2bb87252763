// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, Uuid, VersionRange};

/// `ShareAcknowledgeResponse` (API key 79), versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShareAcknowledgeResponse {
    /// `ThrottleTimeMs`: `int32`, versions 1-2.
    pub throttle_time_ms: i32,
    /// `ErrorCode`: `int16`, versions 1-2.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 1-2, nullable; null by default.
    pub error_message: Option<String>,
    /// `AcquisitionLockTimeoutMs`: `int32`, versions 2.
    pub acquisition_lock_timeout_ms: i32,
    /// `Responses`: `[]ShareAcknowledgeTopicResponse`, versions 1-2.
    pub responses: Vec<ShareAcknowledgeTopicResponse>,
    /// `NodeEndpoints`: `[]NodeEndpoint`, versions 1-2.
    pub node_endpoints: Vec<NodeEndpoint>,
}

impl Message for ShareAcknowledgeResponse {
    const NAME: &'static str = "ShareAcknowledgeResponse";
    const VERSIONS: VersionRange = VersionRange::new(1, 2);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.throttle_time_ms);
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "ShareAcknowledgeResponse.error_message",
        )?;
        if version == 2 {
            enc.i32(self.acquisition_lock_timeout_ms);
        }
        enc.array(&self.responses, true, "ShareAcknowledgeResponse.responses", |enc, value| {
            value.write(enc, version)
        })?;
        enc.array(
            &self.node_endpoints,
            true,
            "ShareAcknowledgeResponse.node_endpoints",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            throttle_time_ms: dec.i32("ShareAcknowledgeResponse.throttle_time_ms")?,
            error_code: dec.i16("ShareAcknowledgeResponse.error_code").map(ErrorCode)?,
            error_message: dec.nullable_string(true, "ShareAcknowledgeResponse.error_message")?,
            acquisition_lock_timeout_ms: if version == 2 {
                dec.i32("ShareAcknowledgeResponse.acquisition_lock_timeout_ms")?
            } else {
                0
            },
            responses: dec.array(true, 18, "ShareAcknowledgeResponse.responses", |dec| {
                ShareAcknowledgeTopicResponse::read(dec, version)
            })?,
            node_endpoints: dec.array(
                true,
                11,
                "ShareAcknowledgeResponse.node_endpoints",
                |dec| NodeEndpoint::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ShareAcknowledgeResponse")?;

        Ok(out)
    }
}

/// `ShareAcknowledgeTopicResponse` in a `ShareAcknowledgeResponse`, versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShareAcknowledgeTopicResponse {
    /// `TopicId`: `uuid`, versions 1-2.
    pub topic_id: Uuid,
    /// `Partitions`: `[]PartitionData`, versions 1-2.
    pub partitions: Vec<PartitionData>,
}

impl ShareAcknowledgeTopicResponse {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "ShareAcknowledgeResponse.ShareAcknowledgeTopicResponse.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_id: dec
                .uuid("ShareAcknowledgeResponse.ShareAcknowledgeTopicResponse.topic_id")?,
            partitions: dec.array(
                true,
                17,
                "ShareAcknowledgeResponse.ShareAcknowledgeTopicResponse.partitions",
                |dec| PartitionData::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ShareAcknowledgeResponse.ShareAcknowledgeTopicResponse")?;

        Ok(out)
    }
}

/// `PartitionData` in a `ShareAcknowledgeResponse`, versions 1-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PartitionData {
    /// `PartitionIndex`: `int32`, versions 1-2.
    pub partition_index: i32,
    /// `ErrorCode`: `int16`, versions 1-2.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 1-2, nullable; null by default.
    pub error_message: Option<String>,
    /// `CurrentLeader`: `LeaderIdAndEpoch`, versions 1-2.
    pub current_leader: LeaderIdAndEpoch,
}

impl PartitionData {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition_index);
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "ShareAcknowledgeResponse.PartitionData.error_message",
        )?;
        self.current_leader.write(enc, version)?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            partition_index: dec.i32("ShareAcknowledgeResponse.PartitionData.partition_index")?,
            error_code: dec
                .i16("ShareAcknowledgeResponse.PartitionData.error_code")
                .map(ErrorCode)?,
            error_message: dec
                .nullable_string(true, "ShareAcknowledgeResponse.PartitionData.error_message")?,
            current_leader: LeaderIdAndEpoch::read(dec, version)?,
        };
        dec.skip_tagged_fields("ShareAcknowledgeResponse.PartitionData")?;

        Ok(out)
    }
}

/// `LeaderIdAndEpoch` in a `ShareAcknowledgeResponse`, versions 1-2.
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
            leader_id: dec.i32("ShareAcknowledgeResponse.LeaderIdAndEpoch.leader_id")?,
            leader_epoch: dec.i32("ShareAcknowledgeResponse.LeaderIdAndEpoch.leader_epoch")?,
        };
        dec.skip_tagged_fields("ShareAcknowledgeResponse.LeaderIdAndEpoch")?;

        Ok(out)
    }
}

/// `NodeEndpoint` in a `ShareAcknowledgeResponse`, versions 1-2.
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
        enc.string(&self.host, true, "ShareAcknowledgeResponse.NodeEndpoint.host")?;
        enc.i32(self.port);
        enc.nullable_string(
            self.rack.as_deref(),
            true,
            "ShareAcknowledgeResponse.NodeEndpoint.rack",
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            node_id: dec.i32("ShareAcknowledgeResponse.NodeEndpoint.node_id")?,
            host: dec.string(true, "ShareAcknowledgeResponse.NodeEndpoint.host")?,
            port: dec.i32("ShareAcknowledgeResponse.NodeEndpoint.port")?,
            rack: dec.nullable_string(true, "ShareAcknowledgeResponse.NodeEndpoint.rack")?,
        };
        dec.skip_tagged_fields("ShareAcknowledgeResponse.NodeEndpoint")?;

        Ok(out)
    }
}
