// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, RecordKey, VersionRange};

/// `ConsumerGroupTargetAssignmentMetadataKey` (record type 6), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ConsumerGroupTargetAssignmentMetadataKey {
    /// `GroupId`: `string`, versions 0.
    pub group_id: String,
}

impl Message for ConsumerGroupTargetAssignmentMetadataKey {
    const NAME: &'static str = "ConsumerGroupTargetAssignmentMetadataKey";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.string(&self.group_id, false, "ConsumerGroupTargetAssignmentMetadataKey.group_id")?;
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        Ok(Self {
            group_id: dec.string(false, "ConsumerGroupTargetAssignmentMetadataKey.group_id")?,
        })
    }
}

impl RecordKey for ConsumerGroupTargetAssignmentMetadataKey {
    const RECORD_TYPE: i16 = 6;
    type Value = super::ConsumerGroupTargetAssignmentMetadataValue;
}
