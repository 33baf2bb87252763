// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, VersionRange};

/// `StreamsGroupDescribeResponse` (API key 89), versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct StreamsGroupDescribeResponse {
    /// `ThrottleTimeMs`: `int32`, versions 0-1.
    pub throttle_time_ms: i32,
    /// `Groups`: `[]DescribedGroup`, versions 0-1.
    pub groups: Vec<DescribedGroup>,
}

impl Message for StreamsGroupDescribeResponse {
    const NAME: &'static str = "StreamsGroupDescribeResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 1);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.throttle_time_ms);
        enc.array(&self.groups, true, "StreamsGroupDescribeResponse.groups", |enc, value| {
            value.write(enc, version)
        })?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            throttle_time_ms: dec.i32("StreamsGroupDescribeResponse.throttle_time_ms")?,
            groups: dec.array(true, 20, "StreamsGroupDescribeResponse.groups", |dec| {
                DescribedGroup::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("StreamsGroupDescribeResponse")?;

        Ok(out)
    }
}

/// `DescribedGroup` in a `StreamsGroupDescribeResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq)]
pub struct DescribedGroup {
    /// `ErrorCode`: `int16`, versions 0-1.
    pub error_code: ErrorCode,
    /// `ErrorMessage`: `string`, versions 0-1, nullable; null by default.
    pub error_message: Option<String>,
    /// `GroupId`: `string`, versions 0-1.
    pub group_id: String,
    /// `GroupState`: `string`, versions 0-1.
    pub group_state: String,
    /// `GroupEpoch`: `int32`, versions 0-1.
    pub group_epoch: i32,
    /// `AssignmentEpoch`: `int32`, versions 0-1.
    pub assignment_epoch: i32,
    /// `Topology`: `Topology`, versions 0-1, nullable; null by default.
    pub topology: Option<Topology>,
    /// `Members`: `[]Member`, versions 0-1.
    pub members: Vec<Member>,
    /// `AuthorizedOperations`: `int32`, versions 0-1; i32::MIN by default.
    pub authorized_operations: i32,
    /// `TopologyDescription`: `TopologyDescription`, versions 1, nullable; null by default.
    pub topology_description: Option<TopologyDescription>,
    /// `TopologyDescriptionStatus`: `int8`, versions 1.
    pub topology_description_status: i8,
    /// `AssignorName`: `string`, versions 1, nullable; null by default.
    pub assignor_name: Option<String>,
}

impl Default for DescribedGroup {
    fn default() -> Self {
        Self {
            error_code: ErrorCode::NONE,
            error_message: None,
            group_id: String::new(),
            group_state: String::new(),
            group_epoch: 0,
            assignment_epoch: 0,
            topology: None,
            members: Vec::new(),
            authorized_operations: i32::MIN,
            topology_description: None,
            topology_description_status: 0,
            assignor_name: None,
        }
    }
}

impl DescribedGroup {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.i16(self.error_code.0);
        enc.nullable_string(
            self.error_message.as_deref(),
            true,
            "StreamsGroupDescribeResponse.DescribedGroup.error_message",
        )?;
        enc.string(&self.group_id, true, "StreamsGroupDescribeResponse.DescribedGroup.group_id")?;
        enc.string(
            &self.group_state,
            true,
            "StreamsGroupDescribeResponse.DescribedGroup.group_state",
        )?;
        enc.i32(self.group_epoch);
        enc.i32(self.assignment_epoch);
        match &self.topology {
            None => enc.i8(-1),
            Some(value) => {
                enc.i8(1);
                value.write(enc, version)?;
            }
        }
        enc.array(
            &self.members,
            true,
            "StreamsGroupDescribeResponse.DescribedGroup.members",
            |enc, value| value.write(enc, version),
        )?;
        enc.i32(self.authorized_operations);
        if version == 1 {
            match &self.topology_description {
                None => enc.i8(-1),
                Some(value) => {
                    enc.i8(1);
                    value.write(enc, version)?;
                }
            }
        } else if self.topology_description.is_some() {
            return Err(EncodeError::UnsupportedField {
                message: "StreamsGroupDescribeResponse",
                field: "DescribedGroup.topology_description",
                version,
            });
        }
        if version == 1 {
            enc.i8(self.topology_description_status);
        } else if self.topology_description_status != 0 {
            return Err(EncodeError::UnsupportedField {
                message: "StreamsGroupDescribeResponse",
                field: "DescribedGroup.topology_description_status",
                version,
            });
        }
        if version == 1 {
            enc.nullable_string(
                self.assignor_name.as_deref(),
                true,
                "StreamsGroupDescribeResponse.DescribedGroup.assignor_name",
            )?;
        }
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            error_code: dec
                .i16("StreamsGroupDescribeResponse.DescribedGroup.error_code")
                .map(ErrorCode)?,
            error_message: dec.nullable_string(
                true,
                "StreamsGroupDescribeResponse.DescribedGroup.error_message",
            )?,
            group_id: dec.string(true, "StreamsGroupDescribeResponse.DescribedGroup.group_id")?,
            group_state: dec
                .string(true, "StreamsGroupDescribeResponse.DescribedGroup.group_state")?,
            group_epoch: dec.i32("StreamsGroupDescribeResponse.DescribedGroup.group_epoch")?,
            assignment_epoch: dec
                .i32("StreamsGroupDescribeResponse.DescribedGroup.assignment_epoch")?,
            topology: if dec.i8("StreamsGroupDescribeResponse.DescribedGroup.topology")? < 0 {
                None
            } else {
                Some(Topology::read(dec, version)?)
            },
            members: dec.array(
                true,
                28,
                "StreamsGroupDescribeResponse.DescribedGroup.members",
                |dec| Member::read(dec, version),
            )?,
            authorized_operations: dec
                .i32("StreamsGroupDescribeResponse.DescribedGroup.authorized_operations")?,
            topology_description: if version == 1 {
                if dec.i8("StreamsGroupDescribeResponse.DescribedGroup.topology_description")? < 0 {
                    None
                } else {
                    Some(TopologyDescription::read(dec, version)?)
                }
            } else {
                None
            },
            topology_description_status: if version == 1 {
                dec.i8("StreamsGroupDescribeResponse.DescribedGroup.topology_description_status")?
            } else {
                0
            },
            assignor_name: if version == 1 {
                dec.nullable_string(
                    true,
                    "StreamsGroupDescribeResponse.DescribedGroup.assignor_name",
                )?
            } else {
                None
            },
        };
        dec.skip_tagged_fields("StreamsGroupDescribeResponse.DescribedGroup")?;

        Ok(out)
    }
}

/// `Topology` in a `StreamsGroupDescribeResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Topology {
    /// `Epoch`: `int32`, versions 0-1.
    pub epoch: i32,
    /// `Subtopologies`: `[]Subtopology`, versions 0-1, nullable; null by default.
    pub subtopologies: Option<Vec<Subtopology>>,
}

impl Topology {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.i32(self.epoch);
        enc.nullable_array(
            self.subtopologies.as_deref(),
            true,
            "StreamsGroupDescribeResponse.Topology.subtopologies",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            epoch: dec.i32("StreamsGroupDescribeResponse.Topology.epoch")?,
            subtopologies: dec.nullable_array(
                true,
                6,
                "StreamsGroupDescribeResponse.Topology.subtopologies",
                |dec| Subtopology::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("StreamsGroupDescribeResponse.Topology")?;

        Ok(out)
    }
}

/// `Subtopology` in a `StreamsGroupDescribeResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Subtopology {
    /// `SubtopologyId`: `string`, versions 0-1.
    pub subtopology_id: String,
    /// `SourceTopics`: `[]string`, versions 0-1.
    pub source_topics: Vec<String>,
    /// `RepartitionSinkTopics`: `[]string`, versions 0-1.
    pub repartition_sink_topics: Vec<String>,
    /// `StateChangelogTopics`: `[]TopicInfo`, versions 0-1.
    pub state_changelog_topics: Vec<TopicInfo>,
    /// `RepartitionSourceTopics`: `[]TopicInfo`, versions 0-1.
    pub repartition_source_topics: Vec<TopicInfo>,
}

impl Subtopology {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.string(
            &self.subtopology_id,
            true,
            "StreamsGroupDescribeResponse.Subtopology.subtopology_id",
        )?;
        enc.array(
            &self.source_topics,
            true,
            "StreamsGroupDescribeResponse.Subtopology.source_topics",
            |enc, value| {
                enc.string(value, true, "StreamsGroupDescribeResponse.Subtopology.source_topics")
            },
        )?;
        enc.array(
            &self.repartition_sink_topics,
            true,
            "StreamsGroupDescribeResponse.Subtopology.repartition_sink_topics",
            |enc, value| {
                enc.string(
                    value,
                    true,
                    "StreamsGroupDescribeResponse.Subtopology.repartition_sink_topics",
                )
            },
        )?;
        enc.array(
            &self.state_changelog_topics,
            true,
            "StreamsGroupDescribeResponse.Subtopology.state_changelog_topics",
            |enc, value| value.write(enc, version),
        )?;
        enc.array(
            &self.repartition_source_topics,
            true,
            "StreamsGroupDescribeResponse.Subtopology.repartition_source_topics",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            subtopology_id: dec
                .string(true, "StreamsGroupDescribeResponse.Subtopology.subtopology_id")?,
            source_topics: dec.array(
                true,
                1,
                "StreamsGroupDescribeResponse.Subtopology.source_topics",
                |dec| dec.string(true, "StreamsGroupDescribeResponse.Subtopology.source_topics"),
            )?,
            repartition_sink_topics: dec.array(
                true,
                1,
                "StreamsGroupDescribeResponse.Subtopology.repartition_sink_topics",
                |dec| {
                    dec.string(
                        true,
                        "StreamsGroupDescribeResponse.Subtopology.repartition_sink_topics",
                    )
                },
            )?,
            state_changelog_topics: dec.array(
                true,
                9,
                "StreamsGroupDescribeResponse.Subtopology.state_changelog_topics",
                |dec| TopicInfo::read(dec, version),
            )?,
            repartition_source_topics: dec.array(
                true,
                9,
                "StreamsGroupDescribeResponse.Subtopology.repartition_source_topics",
                |dec| TopicInfo::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("StreamsGroupDescribeResponse.Subtopology")?;

        Ok(out)
    }
}

/// `Member` in a `StreamsGroupDescribeResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Member {
    /// `MemberId`: `string`, versions 0-1.
    pub member_id: String,
    /// `MemberEpoch`: `int32`, versions 0-1.
    pub member_epoch: i32,
    /// `InstanceId`: `string`, versions 0-1, nullable; null by default.
    pub instance_id: Option<String>,
    /// `RackId`: `string`, versions 0-1, nullable; null by default.
    pub rack_id: Option<String>,
    /// `ClientId`: `string`, versions 0-1.
    pub client_id: String,
    /// `ClientHost`: `string`, versions 0-1.
    pub client_host: String,
    /// `TopologyEpoch`: `int32`, versions 0-1.
    pub topology_epoch: i32,
    /// `ProcessId`: `string`, versions 0-1.
    pub process_id: String,
    /// `UserEndpoint`: `Endpoint`, versions 0-1, nullable; null by default.
    pub user_endpoint: Option<Endpoint>,
    /// `ClientTags`: `[]KeyValue`, versions 0-1.
    pub client_tags: Vec<KeyValue>,
    /// `TaskOffsets`: `[]TaskOffset`, versions 0-1.
    pub task_offsets: Vec<TaskOffset>,
    /// `TaskEndOffsets`: `[]TaskOffset`, versions 0-1.
    pub task_end_offsets: Vec<TaskOffset>,
    /// `Assignment`: `Assignment`, versions 0-1.
    pub assignment: Assignment,
    /// `TargetAssignment`: `Assignment`, versions 0-1.
    pub target_assignment: Assignment,
    /// `IsClassic`: `bool`, versions 0-1.
    pub is_classic: bool,
}

impl Member {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.string(&self.member_id, true, "StreamsGroupDescribeResponse.Member.member_id")?;
        enc.i32(self.member_epoch);
        enc.nullable_string(
            self.instance_id.as_deref(),
            true,
            "StreamsGroupDescribeResponse.Member.instance_id",
        )?;
        enc.nullable_string(
            self.rack_id.as_deref(),
            true,
            "StreamsGroupDescribeResponse.Member.rack_id",
        )?;
        enc.string(&self.client_id, true, "StreamsGroupDescribeResponse.Member.client_id")?;
        enc.string(&self.client_host, true, "StreamsGroupDescribeResponse.Member.client_host")?;
        enc.i32(self.topology_epoch);
        enc.string(&self.process_id, true, "StreamsGroupDescribeResponse.Member.process_id")?;
        match &self.user_endpoint {
            None => enc.i8(-1),
            Some(value) => {
                enc.i8(1);
                value.write(enc, version)?;
            }
        }
        enc.array(
            &self.client_tags,
            true,
            "StreamsGroupDescribeResponse.Member.client_tags",
            |enc, value| value.write(enc, version),
        )?;
        enc.array(
            &self.task_offsets,
            true,
            "StreamsGroupDescribeResponse.Member.task_offsets",
            |enc, value| value.write(enc, version),
        )?;
        enc.array(
            &self.task_end_offsets,
            true,
            "StreamsGroupDescribeResponse.Member.task_end_offsets",
            |enc, value| value.write(enc, version),
        )?;
        self.assignment.write(enc, version)?;
        self.target_assignment.write(enc, version)?;
        enc.bool(self.is_classic);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            member_id: dec.string(true, "StreamsGroupDescribeResponse.Member.member_id")?,
            member_epoch: dec.i32("StreamsGroupDescribeResponse.Member.member_epoch")?,
            instance_id: dec
                .nullable_string(true, "StreamsGroupDescribeResponse.Member.instance_id")?,
            rack_id: dec.nullable_string(true, "StreamsGroupDescribeResponse.Member.rack_id")?,
            client_id: dec.string(true, "StreamsGroupDescribeResponse.Member.client_id")?,
            client_host: dec.string(true, "StreamsGroupDescribeResponse.Member.client_host")?,
            topology_epoch: dec.i32("StreamsGroupDescribeResponse.Member.topology_epoch")?,
            process_id: dec.string(true, "StreamsGroupDescribeResponse.Member.process_id")?,
            user_endpoint: if dec.i8("StreamsGroupDescribeResponse.Member.user_endpoint")? < 0 {
                None
            } else {
                Some(Endpoint::read(dec, version)?)
            },
            client_tags: dec.array(
                true,
                3,
                "StreamsGroupDescribeResponse.Member.client_tags",
                |dec| KeyValue::read(dec, version),
            )?,
            task_offsets: dec.array(
                true,
                14,
                "StreamsGroupDescribeResponse.Member.task_offsets",
                |dec| TaskOffset::read(dec, version),
            )?,
            task_end_offsets: dec.array(
                true,
                14,
                "StreamsGroupDescribeResponse.Member.task_end_offsets",
                |dec| TaskOffset::read(dec, version),
            )?,
            assignment: Assignment::read(dec, version)?,
            target_assignment: Assignment::read(dec, version)?,
            is_classic: dec.bool("StreamsGroupDescribeResponse.Member.is_classic")?,
        };
        dec.skip_tagged_fields("StreamsGroupDescribeResponse.Member")?;

        Ok(out)
    }
}

/// `Endpoint` in a `StreamsGroupDescribeResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Endpoint {
    /// `Host`: `string`, versions 0-1.
    pub host: String,
    /// `Port`: `uint16`, versions 0-1.
    pub port: u16,
}

impl Endpoint {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.string(&self.host, true, "StreamsGroupDescribeResponse.Endpoint.host")?;
        enc.u16(self.port);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            host: dec.string(true, "StreamsGroupDescribeResponse.Endpoint.host")?,
            port: dec.u16("StreamsGroupDescribeResponse.Endpoint.port")?,
        };
        dec.skip_tagged_fields("StreamsGroupDescribeResponse.Endpoint")?;

        Ok(out)
    }
}

/// `TaskOffset` in a `StreamsGroupDescribeResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TaskOffset {
    /// `SubtopologyId`: `string`, versions 0-1.
    pub subtopology_id: String,
    /// `Partition`: `int32`, versions 0-1.
    pub partition: i32,
    /// `Offset`: `int64`, versions 0-1.
    pub offset: i64,
}

impl TaskOffset {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.string(
            &self.subtopology_id,
            true,
            "StreamsGroupDescribeResponse.TaskOffset.subtopology_id",
        )?;
        enc.i32(self.partition);
        enc.i64(self.offset);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            subtopology_id: dec
                .string(true, "StreamsGroupDescribeResponse.TaskOffset.subtopology_id")?,
            partition: dec.i32("StreamsGroupDescribeResponse.TaskOffset.partition")?,
            offset: dec.i64("StreamsGroupDescribeResponse.TaskOffset.offset")?,
        };
        dec.skip_tagged_fields("StreamsGroupDescribeResponse.TaskOffset")?;

        Ok(out)
    }
}

/// `Assignment` in a `StreamsGroupDescribeResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Assignment {
    /// `ActiveTasks`: `[]TaskIds`, versions 0-1.
    pub active_tasks: Vec<TaskIds>,
    /// `StandbyTasks`: `[]TaskIds`, versions 0-1.
    pub standby_tasks: Vec<TaskIds>,
    /// `WarmupTasks`: `[]TaskIds`, versions 0-1.
    pub warmup_tasks: Vec<TaskIds>,
}

impl Assignment {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.array(
            &self.active_tasks,
            true,
            "StreamsGroupDescribeResponse.Assignment.active_tasks",
            |enc, value| value.write(enc, version),
        )?;
        enc.array(
            &self.standby_tasks,
            true,
            "StreamsGroupDescribeResponse.Assignment.standby_tasks",
            |enc, value| value.write(enc, version),
        )?;
        enc.array(
            &self.warmup_tasks,
            true,
            "StreamsGroupDescribeResponse.Assignment.warmup_tasks",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            active_tasks: dec.array(
                true,
                3,
                "StreamsGroupDescribeResponse.Assignment.active_tasks",
                |dec| TaskIds::read(dec, version),
            )?,
            standby_tasks: dec.array(
                true,
                3,
                "StreamsGroupDescribeResponse.Assignment.standby_tasks",
                |dec| TaskIds::read(dec, version),
            )?,
            warmup_tasks: dec.array(
                true,
                3,
                "StreamsGroupDescribeResponse.Assignment.warmup_tasks",
                |dec| TaskIds::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("StreamsGroupDescribeResponse.Assignment")?;

        Ok(out)
    }
}

/// `TaskIds` in a `StreamsGroupDescribeResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TaskIds {
    /// `SubtopologyId`: `string`, versions 0-1.
    pub subtopology_id: String,
    /// `Partitions`: `[]int32`, versions 0-1.
    pub partitions: Vec<i32>,
}

impl TaskIds {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.string(
            &self.subtopology_id,
            true,
            "StreamsGroupDescribeResponse.TaskIds.subtopology_id",
        )?;
        enc.array(
            &self.partitions,
            true,
            "StreamsGroupDescribeResponse.TaskIds.partitions",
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
            subtopology_id: dec
                .string(true, "StreamsGroupDescribeResponse.TaskIds.subtopology_id")?,
            partitions: dec.array(
                true,
                4,
                "StreamsGroupDescribeResponse.TaskIds.partitions",
                |dec| dec.i32("StreamsGroupDescribeResponse.TaskIds.partitions"),
            )?,
        };
        dec.skip_tagged_fields("StreamsGroupDescribeResponse.TaskIds")?;

        Ok(out)
    }
}

/// `KeyValue` in a `StreamsGroupDescribeResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct KeyValue {
    /// `Key`: `string`, versions 0-1.
    pub key: String,
    /// `Value`: `string`, versions 0-1.
    pub value: String,
}

impl KeyValue {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.string(&self.key, true, "StreamsGroupDescribeResponse.KeyValue.key")?;
        enc.string(&self.value, true, "StreamsGroupDescribeResponse.KeyValue.value")?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            key: dec.string(true, "StreamsGroupDescribeResponse.KeyValue.key")?,
            value: dec.string(true, "StreamsGroupDescribeResponse.KeyValue.value")?,
        };
        dec.skip_tagged_fields("StreamsGroupDescribeResponse.KeyValue")?;

        Ok(out)
    }
}

/// `TopicInfo` in a `StreamsGroupDescribeResponse`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TopicInfo {
    /// `Name`: `string`, versions 0-1.
    pub name: String,
    /// `Partitions`: `int32`, versions 0-1.
    pub partitions: i32,
    /// `ReplicationFactor`: `int16`, versions 0-1.
    pub replication_factor: i16,
    /// `TopicConfigs`: `[]KeyValue`, versions 0-1.
    pub topic_configs: Vec<KeyValue>,
}

impl TopicInfo {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.string(&self.name, true, "StreamsGroupDescribeResponse.TopicInfo.name")?;
        enc.i32(self.partitions);
        enc.i16(self.replication_factor);
        enc.array(
            &self.topic_configs,
            true,
            "StreamsGroupDescribeResponse.TopicInfo.topic_configs",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            name: dec.string(true, "StreamsGroupDescribeResponse.TopicInfo.name")?,
            partitions: dec.i32("StreamsGroupDescribeResponse.TopicInfo.partitions")?,
            replication_factor: dec
                .i16("StreamsGroupDescribeResponse.TopicInfo.replication_factor")?,
            topic_configs: dec.array(
                true,
                3,
                "StreamsGroupDescribeResponse.TopicInfo.topic_configs",
                |dec| KeyValue::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("StreamsGroupDescribeResponse.TopicInfo")?;

        Ok(out)
    }
}

/// `TopologyDescription` in a `StreamsGroupDescribeResponse`, versions 1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TopologyDescription {
    /// `Subtopologies`: `[]TopologyDescriptionSubtopology`, versions 1.
    pub subtopologies: Vec<TopologyDescriptionSubtopology>,
    /// `GlobalStores`: `[]TopologyDescriptionGlobalStore`, versions 1.
    pub global_stores: Vec<TopologyDescriptionGlobalStore>,
}

impl TopologyDescription {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.array(
            &self.subtopologies,
            true,
            "StreamsGroupDescribeResponse.TopologyDescription.subtopologies",
            |enc, value| value.write(enc, version),
        )?;
        enc.array(
            &self.global_stores,
            true,
            "StreamsGroupDescribeResponse.TopologyDescription.global_stores",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            subtopologies: dec.array(
                true,
                3,
                "StreamsGroupDescribeResponse.TopologyDescription.subtopologies",
                |dec| TopologyDescriptionSubtopology::read(dec, version),
            )?,
            global_stores: dec.array(
                true,
                15,
                "StreamsGroupDescribeResponse.TopologyDescription.global_stores",
                |dec| TopologyDescriptionGlobalStore::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("StreamsGroupDescribeResponse.TopologyDescription")?;

        Ok(out)
    }
}

/// `TopologyDescriptionSubtopology` in a `StreamsGroupDescribeResponse`, versions 1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TopologyDescriptionSubtopology {
    /// `SubtopologyId`: `string`, versions 1.
    pub subtopology_id: String,
    /// `Nodes`: `[]TopologyDescriptionNode`, versions 1.
    pub nodes: Vec<TopologyDescriptionNode>,
}

impl TopologyDescriptionSubtopology {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.string(
            &self.subtopology_id,
            true,
            "StreamsGroupDescribeResponse.TopologyDescriptionSubtopology.subtopology_id",
        )?;
        enc.array(
            &self.nodes,
            true,
            "StreamsGroupDescribeResponse.TopologyDescriptionSubtopology.nodes",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            subtopology_id: dec.string(
                true,
                "StreamsGroupDescribeResponse.TopologyDescriptionSubtopology.subtopology_id",
            )?,
            nodes: dec.array(
                true,
                7,
                "StreamsGroupDescribeResponse.TopologyDescriptionSubtopology.nodes",
                |dec| TopologyDescriptionNode::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("StreamsGroupDescribeResponse.TopologyDescriptionSubtopology")?;

        Ok(out)
    }
}

/// `TopologyDescriptionNode` in a `StreamsGroupDescribeResponse`, versions 1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TopologyDescriptionNode {
    /// `Name`: `string`, versions 1.
    pub name: String,
    /// `NodeType`: `int8`, versions 1.
    pub node_type: i8,
    /// `SourceTopics`: `[]string`, versions 1.
    pub source_topics: Vec<String>,
    /// `SinkTopic`: `string`, versions 1, nullable; null by default.
    pub sink_topic: Option<String>,
    /// `Stores`: `[]string`, versions 1.
    pub stores: Vec<String>,
    /// `Successors`: `[]string`, versions 1.
    pub successors: Vec<String>,
}

impl TopologyDescriptionNode {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.string(&self.name, true, "StreamsGroupDescribeResponse.TopologyDescriptionNode.name")?;
        enc.i8(self.node_type);
        enc.array(
            &self.source_topics,
            true,
            "StreamsGroupDescribeResponse.TopologyDescriptionNode.source_topics",
            |enc, value| {
                enc.string(
                    value,
                    true,
                    "StreamsGroupDescribeResponse.TopologyDescriptionNode.source_topics",
                )
            },
        )?;
        enc.nullable_string(
            self.sink_topic.as_deref(),
            true,
            "StreamsGroupDescribeResponse.TopologyDescriptionNode.sink_topic",
        )?;
        enc.array(
            &self.stores,
            true,
            "StreamsGroupDescribeResponse.TopologyDescriptionNode.stores",
            |enc, value| {
                enc.string(
                    value,
                    true,
                    "StreamsGroupDescribeResponse.TopologyDescriptionNode.stores",
                )
            },
        )?;
        enc.array(
            &self.successors,
            true,
            "StreamsGroupDescribeResponse.TopologyDescriptionNode.successors",
            |enc, value| {
                enc.string(
                    value,
                    true,
                    "StreamsGroupDescribeResponse.TopologyDescriptionNode.successors",
                )
            },
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            name: dec.string(true, "StreamsGroupDescribeResponse.TopologyDescriptionNode.name")?,
            node_type: dec.i8("StreamsGroupDescribeResponse.TopologyDescriptionNode.node_type")?,
            source_topics: dec.array(
                true,
                1,
                "StreamsGroupDescribeResponse.TopologyDescriptionNode.source_topics",
                |dec| {
                    dec.string(
                        true,
                        "StreamsGroupDescribeResponse.TopologyDescriptionNode.source_topics",
                    )
                },
            )?,
            sink_topic: dec.nullable_string(
                true,
                "StreamsGroupDescribeResponse.TopologyDescriptionNode.sink_topic",
            )?,
            stores: dec.array(
                true,
                1,
                "StreamsGroupDescribeResponse.TopologyDescriptionNode.stores",
                |dec| {
                    dec.string(true, "StreamsGroupDescribeResponse.TopologyDescriptionNode.stores")
                },
            )?,
            successors: dec.array(
                true,
                1,
                "StreamsGroupDescribeResponse.TopologyDescriptionNode.successors",
                |dec| {
                    dec.string(
                        true,
                        "StreamsGroupDescribeResponse.TopologyDescriptionNode.successors",
                    )
                },
            )?,
        };
        dec.skip_tagged_fields("StreamsGroupDescribeResponse.TopologyDescriptionNode")?;

        Ok(out)
    }
}

/// `TopologyDescriptionGlobalStore` in a `StreamsGroupDescribeResponse`, versions 1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TopologyDescriptionGlobalStore {
    /// `Source`: `TopologyDescriptionNode`, versions 1.
    pub source: TopologyDescriptionNode,
    /// `Processor`: `TopologyDescriptionNode`, versions 1.
    pub processor: TopologyDescriptionNode,
}

impl TopologyDescriptionGlobalStore {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        self.source.write(enc, version)?;
        self.processor.write(enc, version)?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            source: TopologyDescriptionNode::read(dec, version)?,
            processor: TopologyDescriptionNode::read(dec, version)?,
        };
        dec.skip_tagged_fields("StreamsGroupDescribeResponse.TopologyDescriptionGlobalStore")?;

        Ok(out)
    }
}
