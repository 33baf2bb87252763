// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, Uuid, VersionRange};

/// `DescribeQuorumResponse` (API key 55), versions 0-2.
#[derive(Debug, Clone, PartialEq)]
pub struct DescribeQuorumResponse {
    /// `ErrorCode`: `int16`, versions 0-2.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 2, nullable.
    pub error_message: Option<String>,
    /// `Topics`: `[]TopicData`, versions 0-2.
    pub topics: Vec<TopicData>,
    /// `Nodes`: `[]Node`, versions 2.
    pub nodes: Vec<Node>,
}

impl Default for DescribeQuorumResponse {
    fn default() -> Self {
        Self {
            error_code: ErrorCode::NONE,
            error_message: Some(String::new()),
            topics: Vec::new(),
            nodes: Vec::new(),
        }
    }
}

impl Message for DescribeQuorumResponse {
    const NAME: &'static str = "DescribeQuorumResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 2);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i16(self.error_code.0);
        if version == 2 {
            enc.nullable_string(
                self.error_message.as_deref(),
                true,
                "DescribeQuorumResponse.error_message",
            )?;
        }
        enc.array(&self.topics, true, "DescribeQuorumResponse.topics", |enc, value| {
            value.write(enc, version)
        })?;
        if version == 2 {
            enc.array(&self.nodes, true, "DescribeQuorumResponse.nodes", |enc, value| {
                value.write(enc, version)
            })?;
        } else if !self.nodes.is_empty() {
            return Err(EncodeError::UnsupportedField {
                message: "DescribeQuorumResponse",
                field: "nodes",
                version,
            });
        }
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            error_code: dec.i16("DescribeQuorumResponse.error_code").map(ErrorCode)?,
            error_message: if version == 2 {
                dec.nullable_string(true, "DescribeQuorumResponse.error_message")?
            } else {
                Some(String::new())
            },
            topics: dec.array(true, 3, "DescribeQuorumResponse.topics", |dec| {
                TopicData::read(dec, version)
            })?,
            nodes: if version == 2 {
                dec.array(true, 6, "DescribeQuorumResponse.nodes", |dec| Node::read(dec, version))?
            } else {
                Vec::new()
            },
        };
        dec.skip_tagged_fields("DescribeQuorumResponse")?;

        Ok(out)
    }
}

/// `TopicData` in a `DescribeQuorumResponse`, versions 0-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TopicData {
    /// `TopicName`: `string`, versions 0-2.
    pub topic_name: String,
    /// `Partitions`: `[]PartitionData`, versions 0-2.
    pub partitions: Vec<PartitionData>,
}

impl TopicData {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.string(&self.topic_name, true, "DescribeQuorumResponse.TopicData.topic_name")?;
        enc.array(
            &self.partitions,
            true,
            "DescribeQuorumResponse.TopicData.partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_name: dec.string(true, "DescribeQuorumResponse.TopicData.topic_name")?,
            partitions: dec.array(
                true,
                25,
                "DescribeQuorumResponse.TopicData.partitions",
                |dec| PartitionData::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("DescribeQuorumResponse.TopicData")?;

        Ok(out)
    }
}

/// `PartitionData` in a `DescribeQuorumResponse`, versions 0-2.
#[derive(Debug, Clone, PartialEq)]
pub struct PartitionData {
    /// `PartitionIndex`: `int32`, versions 0-2.
    pub partition_index: i32,
    /// `ErrorCode`: `int16`, versions 0-2.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 2, nullable.
    pub error_message: Option<String>,
    /// `LeaderId`: `int32`, versions 0-2.
    pub leader_id: i32,
    /// `LeaderEpoch`: `int32`, versions 0-2.
    pub leader_epoch: i32,
    /// `HighWatermark`: `int64`, versions 0-2.
    pub high_watermark: i64,
    /// `CurrentVoters`: `[]ReplicaState`, versions 0-2.
    pub current_voters: Vec<ReplicaState>,
    /// `Observers`: `[]ReplicaState`, versions 0-2.
    pub observers: Vec<ReplicaState>,
}

impl Default for PartitionData {
    fn default() -> Self {
        Self {
            partition_index: 0,
            error_code: ErrorCode::NONE,
            error_message: Some(String::new()),
            leader_id: 0,
            leader_epoch: 0,
            high_watermark: 0,
            current_voters: Vec::new(),
            observers: Vec::new(),
        }
    }
}

impl PartitionData {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition_index);
        enc.i16(self.error_code.0);
        if version == 2 {
            enc.nullable_string(
                self.error_message.as_deref(),
                true,
                "DescribeQuorumResponse.PartitionData.error_message",
            )?;
        }
        enc.i32(self.leader_id);
        enc.i32(self.leader_epoch);
        enc.i64(self.high_watermark);
        enc.array(
            &self.current_voters,
            true,
            "DescribeQuorumResponse.PartitionData.current_voters",
            |enc, value| value.write(enc, version),
        )?;
        enc.array(
            &self.observers,
            true,
            "DescribeQuorumResponse.PartitionData.observers",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            partition_index: dec.i32("DescribeQuorumResponse.PartitionData.partition_index")?,
            error_code: dec
                .i16("DescribeQuorumResponse.PartitionData.error_code")
                .map(ErrorCode)?,
            error_message: if version == 2 {
                dec.nullable_string(true, "DescribeQuorumResponse.PartitionData.error_message")?
            } else {
                Some(String::new())
            },
            leader_id: dec.i32("DescribeQuorumResponse.PartitionData.leader_id")?,
            leader_epoch: dec.i32("DescribeQuorumResponse.PartitionData.leader_epoch")?,
            high_watermark: dec.i64("DescribeQuorumResponse.PartitionData.high_watermark")?,
            current_voters: dec.array(
                true,
                13,
                "DescribeQuorumResponse.PartitionData.current_voters",
                |dec| ReplicaState::read(dec, version),
            )?,
            observers: dec.array(
                true,
                13,
                "DescribeQuorumResponse.PartitionData.observers",
                |dec| ReplicaState::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("DescribeQuorumResponse.PartitionData")?;

        Ok(out)
    }
}

/// `Node` in a `DescribeQuorumResponse`, versions 2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Node {
    /// `NodeId`: `int32`, versions 2.
    pub node_id: i32,
    /// `Listeners`: `[]Listener`, versions 2.
    pub listeners: Vec<Listener>,
}

impl Node {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.i32(self.node_id);
        enc.array(&self.listeners, true, "DescribeQuorumResponse.Node.listeners", |enc, value| {
            value.write(enc, version)
        })?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            node_id: dec.i32("DescribeQuorumResponse.Node.node_id")?,
            listeners: dec.array(true, 5, "DescribeQuorumResponse.Node.listeners", |dec| {
                Listener::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("DescribeQuorumResponse.Node")?;

        Ok(out)
    }
}

/// `Listener` in a `DescribeQuorumResponse`, versions 2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Listener {
    /// `Name`: `string`, versions 2.
    pub name: String,
    /// `Host`: `string`, versions 2.
    pub host: String,
    /// `Port`: `uint16`, versions 2.
    pub port: u16,
}

impl Listener {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.string(&self.name, true, "DescribeQuorumResponse.Listener.name")?;
        enc.string(&self.host, true, "DescribeQuorumResponse.Listener.host")?;
        enc.u16(self.port);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            name: dec.string(true, "DescribeQuorumResponse.Listener.name")?,
            host: dec.string(true, "DescribeQuorumResponse.Listener.host")?,
            port: dec.u16("DescribeQuorumResponse.Listener.port")?,
        };
        dec.skip_tagged_fields("DescribeQuorumResponse.Listener")?;

        Ok(out)
    }
}

/// `ReplicaState` in a `DescribeQuorumResponse`, versions 0-2.
#[derive(Debug, Clone, PartialEq)]
pub struct ReplicaState {
    /// `ReplicaId`: `int32`, versions 0-2.
    pub replica_id: i32,
    /// `ReplicaDirectoryId`: `uuid`, versions 2.
    pub replica_directory_id: Uuid,
    /// `LogEndOffset`: `int64`, versions 0-2.
    pub log_end_offset: i64,
    /// `LastFetchTimestamp`: `int64`, versions 1-2; -1 by default.
    pub last_fetch_timestamp: i64,
    /// `LastCaughtUpTimestamp`: `int64`, versions 1-2; -1 by default.
    pub last_caught_up_timestamp: i64,
}

impl Default for ReplicaState {
    fn default() -> Self {
        Self {
            replica_id: 0,
            replica_directory_id: Uuid::ZERO,
            log_end_offset: 0,
            last_fetch_timestamp: -1,
            last_caught_up_timestamp: -1,
        }
    }
}

impl ReplicaState {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.i32(self.replica_id);
        if version == 2 {
            enc.uuid(self.replica_directory_id);
        } else if self.replica_directory_id != Uuid::ZERO {
            return Err(EncodeError::UnsupportedField {
                message: "DescribeQuorumResponse",
                field: "ReplicaState.replica_directory_id",
                version,
            });
        }
        enc.i64(self.log_end_offset);
        if version >= 1 {
            enc.i64(self.last_fetch_timestamp);
        }
        if version >= 1 {
            enc.i64(self.last_caught_up_timestamp);
        }
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            replica_id: dec.i32("DescribeQuorumResponse.ReplicaState.replica_id")?,
            replica_directory_id: if version == 2 {
                dec.uuid("DescribeQuorumResponse.ReplicaState.replica_directory_id")?
            } else {
                Uuid::ZERO
            },
            log_end_offset: dec.i64("DescribeQuorumResponse.ReplicaState.log_end_offset")?,
            last_fetch_timestamp: if version >= 1 {
                dec.i64("DescribeQuorumResponse.ReplicaState.last_fetch_timestamp")?
            } else {
                -1
            },
            last_caught_up_timestamp: if version >= 1 {
                dec.i64("DescribeQuorumResponse.ReplicaState.last_caught_up_timestamp")?
            } else {
                -1
            },
        };
        dec.skip_tagged_fields("DescribeQuorumResponse.ReplicaState")?;

        Ok(out)
    }
}
