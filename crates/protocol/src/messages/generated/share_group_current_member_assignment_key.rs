// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, RecordKey, VersionRange};

/// `ShareGroupCurrentMemberAssignmentKey` (record type 14), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShareGroupCurrentMemberAssignmentKey {
    /// `GroupId`: `string`, versions 0.
    pub group_id: String,
    /// `MemberId`: `string`, versions 0.
    pub member_id: String,
}

impl Message for ShareGroupCurrentMemberAssignmentKey {
    const NAME: &'static str = "ShareGroupCurrentMemberAssignmentKey";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.string(&self.group_id, false, "ShareGroupCurrentMemberAssignmentKey.group_id")?;
        enc.string(&self.member_id, false, "ShareGroupCurrentMemberAssignmentKey.member_id")?;
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        Ok(Self {
            group_id: dec.string(false, "ShareGroupCurrentMemberAssignmentKey.group_id")?,
            member_id: dec.string(false, "ShareGroupCurrentMemberAssignmentKey.member_id")?,
        })
    }
}

impl RecordKey for ShareGroupCurrentMemberAssignmentKey {
    const RECORD_TYPE: i16 = 14;
    type Value = super::ShareGroupCurrentMemberAssignmentValue;
}
