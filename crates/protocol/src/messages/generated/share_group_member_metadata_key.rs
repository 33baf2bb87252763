// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, RecordKey, VersionRange};

/// `ShareGroupMemberMetadataKey` (record type 10), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShareGroupMemberMetadataKey {
    /// `GroupId`: `string`, versions 0.
    pub group_id: String,
    /// `MemberId`: `string`, versions 0.
    pub member_id: String,
}

impl Message for ShareGroupMemberMetadataKey {
    const NAME: &'static str = "ShareGroupMemberMetadataKey";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.string(&self.group_id, false, "ShareGroupMemberMetadataKey.group_id")?;
        enc.string(&self.member_id, false, "ShareGroupMemberMetadataKey.member_id")?;
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        Ok(Self {
            group_id: dec.string(false, "ShareGroupMemberMetadataKey.group_id")?,
            member_id: dec.string(false, "ShareGroupMemberMetadataKey.member_id")?,
        })
    }
}

impl RecordKey for ShareGroupMemberMetadataKey {
    const RECORD_TYPE: i16 = 10;
    type Value = super::ShareGroupMemberMetadataValue;
}
