// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, Uuid, VersionRange};

/// `ShareGroupTargetAssignmentMemberValue` (record type 13), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShareGroupTargetAssignmentMemberValue {
    /// `TopicPartitions`: `[]TopicPartition`, versions 0.
    pub topic_partitions: Vec<TopicPartition>,
}

impl Message for ShareGroupTargetAssignmentMemberValue {
    const NAME: &'static str = "ShareGroupTargetAssignmentMemberValue";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.array(
            &self.topic_partitions,
            true,
            "ShareGroupTargetAssignmentMemberValue.topic_partitions",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            topic_partitions: dec.array(
                true,
                18,
                "ShareGroupTargetAssignmentMemberValue.topic_partitions",
                |dec| TopicPartition::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ShareGroupTargetAssignmentMemberValue")?;

        Ok(out)
    }
}

/// `TopicPartition` in a `ShareGroupTargetAssignmentMemberValue`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TopicPartition {
    /// `TopicId`: `uuid`, versions 0.
    pub topic_id: Uuid,
    /// `Partitions`: `[]int32`, versions 0.
    pub partitions: Vec<i32>,
}

impl TopicPartition {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.array(
            &self.partitions,
            true,
            "ShareGroupTargetAssignmentMemberValue.TopicPartition.partitions",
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
            topic_id: dec.uuid("ShareGroupTargetAssignmentMemberValue.TopicPartition.topic_id")?,
            partitions: dec.array(
                true,
                4,
                "ShareGroupTargetAssignmentMemberValue.TopicPartition.partitions",
                |dec| dec.i32("ShareGroupTargetAssignmentMemberValue.TopicPartition.partitions"),
            )?,
        };
        dec.skip_tagged_fields("ShareGroupTargetAssignmentMemberValue.TopicPartition")?;

        Ok(out)
    }
}
