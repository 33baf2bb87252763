// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, Uuid, VersionRange};

/// `ConsumerGroupPartitionMetadataValue` (record type 4), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ConsumerGroupPartitionMetadataValue {
    /// `Topics`: `[]TopicMetadata`, versions 0.
    pub topics: Vec<TopicMetadata>,
}

impl Message for ConsumerGroupPartitionMetadataValue {
    const NAME: &'static str = "ConsumerGroupPartitionMetadataValue";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.array(
            &self.topics,
            true,
            "ConsumerGroupPartitionMetadataValue.topics",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            topics: dec.array(true, 23, "ConsumerGroupPartitionMetadataValue.topics", |dec| {
                TopicMetadata::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("ConsumerGroupPartitionMetadataValue")?;

        Ok(out)
    }
}

/// `TopicMetadata` in a `ConsumerGroupPartitionMetadataValue`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TopicMetadata {
    /// `TopicId`: `uuid`, versions 0.
    pub topic_id: Uuid,
    /// `TopicName`: `string`, versions 0.
    pub topic_name: String,
    /// `NumPartitions`: `int32`, versions 0.
    pub num_partitions: i32,
    /// `PartitionMetadata`: `[]PartitionMetadata`, versions 0.
    pub partition_metadata: Vec<PartitionMetadata>,
}

impl TopicMetadata {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.uuid(self.topic_id);
        enc.string(
            &self.topic_name,
            true,
            "ConsumerGroupPartitionMetadataValue.TopicMetadata.topic_name",
        )?;
        enc.i32(self.num_partitions);
        enc.array(
            &self.partition_metadata,
            true,
            "ConsumerGroupPartitionMetadataValue.TopicMetadata.partition_metadata",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_id: dec.uuid("ConsumerGroupPartitionMetadataValue.TopicMetadata.topic_id")?,
            topic_name: dec
                .string(true, "ConsumerGroupPartitionMetadataValue.TopicMetadata.topic_name")?,
            num_partitions: dec
                .i32("ConsumerGroupPartitionMetadataValue.TopicMetadata.num_partitions")?,
            partition_metadata: dec.array(
                true,
                6,
                "ConsumerGroupPartitionMetadataValue.TopicMetadata.partition_metadata",
                |dec| PartitionMetadata::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ConsumerGroupPartitionMetadataValue.TopicMetadata")?;

        Ok(out)
    }
}

/// `PartitionMetadata` in a `ConsumerGroupPartitionMetadataValue`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PartitionMetadata {
    /// `Partition`: `int32`, versions 0.
    pub partition: i32,
    /// `Racks`: `[]string`, versions 0.
    pub racks: Vec<String>,
}

impl PartitionMetadata {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i32(self.partition);
        enc.array(
            &self.racks,
            true,
            "ConsumerGroupPartitionMetadataValue.PartitionMetadata.racks",
            |enc, value| {
                enc.string(
                    value,
                    true,
                    "ConsumerGroupPartitionMetadataValue.PartitionMetadata.racks",
                )
            },
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            partition: dec
                .i32("ConsumerGroupPartitionMetadataValue.PartitionMetadata.partition")?,
            racks: dec.array(
                true,
                1,
                "ConsumerGroupPartitionMetadataValue.PartitionMetadata.racks",
                |dec| {
                    dec.string(true, "ConsumerGroupPartitionMetadataValue.PartitionMetadata.racks")
                },
            )?,
        };
        dec.skip_tagged_fields("ConsumerGroupPartitionMetadataValue.PartitionMetadata")?;

        Ok(out)
    }
}
