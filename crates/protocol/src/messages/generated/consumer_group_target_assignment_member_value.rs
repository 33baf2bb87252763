// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, Uuid, VersionRange};

/// `ConsumerGroupTargetAssignmentMemberValue` (record type 7), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ConsumerGroupTargetAssignmentMemberValue {
    /// `TopicPartitions`: `[]TopicPartition`, versions 0.
    pub topic_partitions: Vec<TopicPartition>,
}

impl Message for ConsumerGroupTargetAssignmentMemberValue {
    const NAME: &'static str = "ConsumerGroupTargetAssignmentMemberValue";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.array(
            &self.topic_partitions,
            true,
            "ConsumerGroupTargetAssignmentMemberValue.topic_partitions",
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
                "ConsumerGroupTargetAssignmentMemberValue.topic_partitions",
                |dec| TopicPartition::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ConsumerGroupTargetAssignmentMemberValue")?;

        Ok(out)
    }
}

/// `TopicPartition` in a `ConsumerGroupTargetAssignmentMemberValue`, versions 0.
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
            "ConsumerGroupTargetAssignmentMemberValue.TopicPartition.partitions",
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
                .uuid("ConsumerGroupTargetAssignmentMemberValue.TopicPartition.topic_id")?,
            partitions: dec.array(
                true,
                4,
                "ConsumerGroupTargetAssignmentMemberValue.TopicPartition.partitions",
                |dec| dec.i32("ConsumerGroupTargetAssignmentMemberValue.TopicPartition.partitions"),
            )?,
        };
        dec.skip_tagged_fields("ConsumerGroupTargetAssignmentMemberValue.TopicPartition")?;

        Ok(out)
    }
}
