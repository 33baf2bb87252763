// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, RecordKey, VersionRange};

/// `ShareGroupStatePartitionMetadataKey` (record type 15), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShareGroupStatePartitionMetadataKey {
    /// `GroupId`: `string`, versions 0.
    pub group_id: String,
}

impl Message for ShareGroupStatePartitionMetadataKey {
    const NAME: &'static str = "ShareGroupStatePartitionMetadataKey";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.string(&self.group_id, false, "ShareGroupStatePartitionMetadataKey.group_id")?;
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        Ok(Self { group_id: dec.string(false, "ShareGroupStatePartitionMetadataKey.group_id")? })
    }
}

impl RecordKey for ShareGroupStatePartitionMetadataKey {
    const RECORD_TYPE: i16 = 15;
    type Value = super::ShareGroupStatePartitionMetadataValue;
}
