// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, Uuid, VersionRange};

/// `ShareGroupCurrentMemberAssignmentValue` (record type 14), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShareGroupCurrentMemberAssignmentValue {
    /// `MemberEpoch`: `int32`, versions 0.
    pub member_epoch: i32,
    /// `PreviousMemberEpoch`: `int32`, versions 0.
    pub previous_member_epoch: i32,
    /// `State`: `int8`, versions 0.
    pub state: i8,
    /// `AssignedPartitions`: `[]TopicPartitions`, versions 0.
    pub assigned_partitions: Vec<TopicPartitions>,
}

impl Message for ShareGroupCurrentMemberAssignmentValue {
    const NAME: &'static str = "ShareGroupCurrentMemberAssignmentValue";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.member_epoch);
        enc.i32(self.previous_member_epoch);
        enc.i8(self.state);
        enc.array(
            &self.assigned_partitions,
            true,
            "ShareGroupCurrentMemberAssignmentValue.assigned_partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            member_epoch: dec.i32("ShareGroupCurrentMemberAssignmentValue.member_epoch")?,
            previous_member_epoch: dec
                .i32("ShareGroupCurrentMemberAssignmentValue.previous_member_epoch")?,
            state: dec.i8("ShareGroupCurrentMemberAssignmentValue.state")?,
            assigned_partitions: dec.array(
                true,
                18,
                "ShareGroupCurrentMemberAssignmentValue.assigned_partitions",
                |dec| TopicPartitions::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ShareGroupCurrentMemberAssignmentValue")?;

        Ok(out)
    }
}

/// `TopicPartitions` in a `ShareGroupCurrentMemberAssignmentValue`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TopicPartitions {
    /// `TopicId`: `uuid`, versions 0.
    pub topic_id: Uuid,
    /// `Partitions`: `[]int32`, versions 0.
    pub partitions: Vec<i32>,
}

impl TopicPartitions {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "ShareGroupCurrentMemberAssignmentValue.TopicPartitions.partitions",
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
            topic_id: dec
                .uuid("ShareGroupCurrentMemberAssignmentValue.TopicPartitions.topic_id")?,
            partitions: dec.array(
                true,
                4,
                "ShareGroupCurrentMemberAssignmentValue.TopicPartitions.partitions",
                |dec| dec.i32("ShareGroupCurrentMemberAssignmentValue.TopicPartitions.partitions"),
            )?,
        };
        dec.skip_tagged_fields("ShareGroupCurrentMemberAssignmentValue.TopicPartitions")?;

        Ok(out)
    }
}
