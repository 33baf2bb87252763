// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, Uuid, VersionRange};

/// `OffsetCommitValue` (record type 1), versions 0-4.
#[derive(Debug, Clone, PartialEq)]
pub struct OffsetCommitValue {
    /// `offset`: `int64`, versions 0-4.
    pub offset: i64,
    /// `leaderEpoch`: `int32`, versions 3-4; -1 by default.
    pub leader_epoch: i32,
    /// `metadata`: `string`, versions 0-4.
    pub metadata: String,
    /// `commitTimestamp`: `int64`, versions 0-4.
    pub commit_timestamp: i64,
    /// `expireTimestamp`: `int64`, versions 1; -1 by default.
    pub expire_timestamp: i64,
    /// `topicId`: `uuid`, versions 4, tag 0.
    pub topic_id: Uuid,
}

impl Default for OffsetCommitValue {
    fn default() -> Self {
        Self {
            offset: 0,
            leader_epoch: -1,
            metadata: String::new(),
            commit_timestamp: 0,
            expire_timestamp: -1,
            topic_id: Uuid::ZERO,
        }
    }
}

impl Message for OffsetCommitValue {
    const NAME: &'static str = "OffsetCommitValue";
    const VERSIONS: VersionRange = VersionRange::new(0, 4);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version == 4;
        enc.i64(self.offset);
        if version >= 3 {
            enc.i32(self.leader_epoch);
        }
        enc.string(&self.metadata, flexible, "OffsetCommitValue.metadata")?;
        enc.i64(self.commit_timestamp);
        if version == 1 {
            enc.i64(self.expire_timestamp);
        }
        if flexible {
            enc.unsigned_varint(u32::from(self.topic_id != Uuid::ZERO));
            if self.topic_id != Uuid::ZERO {
                enc.tagged_field(0, "OffsetCommitValue.topic_id", |enc| {
                    enc.uuid(self.topic_id);
                    Ok(())
                })?;
            }
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let flexible = version == 4;
        let mut out = Self {
            offset: dec.i64("OffsetCommitValue.offset")?,
            leader_epoch: if version >= 3 {
                dec.i32("OffsetCommitValue.leader_epoch")?
            } else {
                -1
            },
            metadata: dec.string(flexible, "OffsetCommitValue.metadata")?,
            commit_timestamp: dec.i64("OffsetCommitValue.commit_timestamp")?,
            expire_timestamp: if version == 1 {
                dec.i64("OffsetCommitValue.expire_timestamp")?
            } else {
                -1
            },
            topic_id: Uuid::ZERO,
        };
        if flexible {
            dec.tagged_fields("OffsetCommitValue", |tag, dec| {
                match tag {
                    0 => {
                        out.topic_id = dec.uuid("OffsetCommitValue.topic_id")?;
                    }
                    _ => return Ok(false),
                }
                Ok(true)
            })?;
        }
        Ok(out)
    }
}
