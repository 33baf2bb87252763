// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, Uuid, VersionRange};

/// `ShareGroupStatePartitionMetadataValue` (record type 15), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShareGroupStatePartitionMetadataValue {
    /// `InitializingTopics`: `[]TopicPartitionsInfo`, versions 0.
    pub initializing_topics: Vec<TopicPartitionsInfo>,
    /// `InitializedTopics`: `[]TopicPartitionsInfo`, versions 0.
    pub initialized_topics: Vec<TopicPartitionsInfo>,
    /// `DeletingTopics`: `[]TopicInfo`, versions 0.
    pub deleting_topics: Vec<TopicInfo>,
}

impl Message for ShareGroupStatePartitionMetadataValue {
    const NAME: &'static str = "ShareGroupStatePartitionMetadataValue";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.array(
            &self.initializing_topics,
            true,
            "ShareGroupStatePartitionMetadataValue.initializing_topics",
            |enc, value| value.write(enc, version),
        )?;
        enc.array(
            &self.initialized_topics,
            true,
            "ShareGroupStatePartitionMetadataValue.initialized_topics",
            |enc, value| value.write(enc, version),
        )?;
        enc.array(
            &self.deleting_topics,
            true,
            "ShareGroupStatePartitionMetadataValue.deleting_topics",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            initializing_topics: dec.array(
                true,
                19,
                "ShareGroupStatePartitionMetadataValue.initializing_topics",
                |dec| TopicPartitionsInfo::read(dec, version),
            )?,
            initialized_topics: dec.array(
                true,
                19,
                "ShareGroupStatePartitionMetadataValue.initialized_topics",
                |dec| TopicPartitionsInfo::read(dec, version),
            )?,
            deleting_topics: dec.array(
                true,
                18,
                "ShareGroupStatePartitionMetadataValue.deleting_topics",
                |dec| TopicInfo::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ShareGroupStatePartitionMetadataValue")?;

        Ok(out)
    }
}

/// `TopicPartitionsInfo` in a `ShareGroupStatePartitionMetadataValue`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TopicPartitionsInfo {
    /// `TopicId`: `uuid`, versions 0.
    pub topic_id: Uuid,
    /// `TopicName`: `string`, versions 0.
    pub topic_name: String,
    /// `Partitions`: `[]int32`, versions 0.
    pub partitions: Vec<i32>,
}

impl TopicPartitionsInfo {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.string(
            &self.topic_name,
            true,
            "ShareGroupStatePartitionMetadataValue.TopicPartitionsInfo.topic_name",
        )?;
        enc.array(
            &self.partitions,
            true,
            "ShareGroupStatePartitionMetadataValue.TopicPartitionsInfo.partitions",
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
                .uuid("ShareGroupStatePartitionMetadataValue.TopicPartitionsInfo.topic_id")?,
            topic_name: dec.string(
                true,
                "ShareGroupStatePartitionMetadataValue.TopicPartitionsInfo.topic_name",
            )?,
            partitions: dec.array(
                true,
                4,
                "ShareGroupStatePartitionMetadataValue.TopicPartitionsInfo.partitions",
                |dec| {
                    dec.i32("ShareGroupStatePartitionMetadataValue.TopicPartitionsInfo.partitions")
                },
            )?,
        };
        dec.skip_tagged_fields("ShareGroupStatePartitionMetadataValue.TopicPartitionsInfo")?;

        Ok(out)
    }
}

/// `TopicInfo` in a `ShareGroupStatePartitionMetadataValue`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TopicInfo {
    /// `TopicId`: `uuid`, versions 0.
    pub topic_id: Uuid,
    /// `TopicName`: `string`, versions 0.
    pub topic_name: String,
}

impl TopicInfo {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.string(
            &self.topic_name,
            true,
            "ShareGroupStatePartitionMetadataValue.TopicInfo.topic_name",
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_id: dec.uuid("ShareGroupStatePartitionMetadataValue.TopicInfo.topic_id")?,
            topic_name: dec
                .string(true, "ShareGroupStatePartitionMetadataValue.TopicInfo.topic_name")?,
        };
        dec.skip_tagged_fields("ShareGroupStatePartitionMetadataValue.TopicInfo")?;

        Ok(out)
    }
}
