// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, Uuid, VersionRange};

/// `ConsumerGroupCurrentMemberAssignmentValue` (record type 8), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ConsumerGroupCurrentMemberAssignmentValue {
    /// `MemberEpoch`: `int32`, versions 0.
    pub member_epoch: i32,
    /// `PreviousMemberEpoch`: `int32`, versions 0.
    pub previous_member_epoch: i32,
    /// `State`: `int8`, versions 0.
    pub state: i8,
    /// `AssignedPartitions`: `[]TopicPartitions`, versions 0.
    pub assigned_partitions: Vec<TopicPartitions>,
    /// `PartitionsPendingRevocation`: `[]TopicPartitions`, versions 0.
    pub partitions_pending_revocation: Vec<TopicPartitions>,
}

impl Message for ConsumerGroupCurrentMemberAssignmentValue {
    const NAME: &'static str = "ConsumerGroupCurrentMemberAssignmentValue";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.member_epoch);
        enc.i32(self.previous_member_epoch);
        enc.i8(self.state);
        enc.array(
            &self.assigned_partitions,
            true,
            "ConsumerGroupCurrentMemberAssignmentValue.assigned_partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.array(
            &self.partitions_pending_revocation,
            true,
            "ConsumerGroupCurrentMemberAssignmentValue.partitions_pending_revocation",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            member_epoch: dec.i32("ConsumerGroupCurrentMemberAssignmentValue.member_epoch")?,
            previous_member_epoch: dec
                .i32("ConsumerGroupCurrentMemberAssignmentValue.previous_member_epoch")?,
            state: dec.i8("ConsumerGroupCurrentMemberAssignmentValue.state")?,
            assigned_partitions: dec.array(
                true,
                18,
                "ConsumerGroupCurrentMemberAssignmentValue.assigned_partitions",
                |dec| TopicPartitions::read(dec, version),
            )?,
            partitions_pending_revocation: dec.array(
                true,
                18,
                "ConsumerGroupCurrentMemberAssignmentValue.partitions_pending_revocation",
                |dec| TopicPartitions::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ConsumerGroupCurrentMemberAssignmentValue")?;

        Ok(out)
    }
}

/// `TopicPartitions` in a `ConsumerGroupCurrentMemberAssignmentValue`, versions 0.
#[derive(Debug, Clone, PartialEq)]
pub struct TopicPartitions {
    /// `TopicId`: `uuid`, versions 0.
    pub topic_id: Uuid,
    /// `Partitions`: `[]int32`, versions 0.
    pub partitions: Vec<i32>,
    /// `AssignmentEpochs`: `[]int32`, versions 0, tag 0, nullable.
    pub assignment_epochs: Option<Vec<i32>>,
}

impl Default for TopicPartitions {
    fn default() -> Self {
        Self { topic_id: Uuid::ZERO, partitions: Vec::new(), assignment_epochs: Some(Vec::new()) }
    }
}

impl TopicPartitions {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions.partitions",
            |enc, value| {
                enc.i32(*value);
                Ok(())
            },
        )?;
        enc.unsigned_varint(u32::from(
            self.assignment_epochs.as_ref().is_none_or(|value| !value.is_empty()),
        ));
        if self.assignment_epochs.as_ref().is_none_or(|value| !value.is_empty()) {
            enc.tagged_field(
                0,
                "ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions.assignment_epochs",
                |enc| {
                    enc.nullable_array(
                        self.assignment_epochs.as_deref(),
                        true,
                        "ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions.assignment_epochs",
                        |enc, value| {
                            enc.i32(*value);
                            Ok(())
                        },
                    )?;
                    Ok(())
                },
            )?;
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let mut out = Self {
            topic_id: dec
                .uuid("ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions.topic_id")?,
            partitions: dec.array(
                true,
                4,
                "ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions.partitions",
                |dec| {
                    dec.i32("ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions.partitions")
                },
            )?,
            assignment_epochs: Some(Vec::new()),
        };
        dec.tagged_fields("ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions", |tag, dec| {
            match tag {
                0 => {
                    out.assignment_epochs = dec.nullable_array(
                        true,
                        4,
                        "ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions.assignment_epochs",
                        |dec| {
                            dec.i32(
                                "ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions.assignment_epochs",
                            )
                        },
                    )?;
                }
                _ => return Ok(false),
            }
            Ok(true)
        })?;

        Ok(out)
    }
}
