// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, RecordKey, VersionRange};

/// `ShareGroupTargetAssignmentMetadataKey` (record type 12), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShareGroupTargetAssignmentMetadataKey {
    /// `GroupId`: `string`, versions 0.
    pub group_id: String,
}

impl Message for ShareGroupTargetAssignmentMetadataKey {
    const NAME: &'static str = "ShareGroupTargetAssignmentMetadataKey";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.string(&self.group_id, false, "ShareGroupTargetAssignmentMetadataKey.group_id")?;
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        Ok(Self { group_id: dec.string(false, "ShareGroupTargetAssignmentMetadataKey.group_id")? })
    }
}

impl RecordKey for ShareGroupTargetAssignmentMetadataKey {
    const RECORD_TYPE: i16 = 12;
    type Value = super::ShareGroupTargetAssignmentMetadataValue;
}
