// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, RecordKey, Uuid, VersionRange};

/// `ShareSnapshotKey` (record type 0), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShareSnapshotKey {
    /// `GroupId`: `string`, versions 0.
    pub group_id: String,
    /// `TopicId`: `uuid`, versions 0.
    pub topic_id: Uuid,
    /// `Partition`: `int32`, versions 0.
    pub partition: i32,
}

impl Message for ShareSnapshotKey {
    const NAME: &'static str = "ShareSnapshotKey";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.string(&self.group_id, false, "ShareSnapshotKey.group_id")?;
        enc.uuid(self.topic_id);
        enc.i32(self.partition);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        Ok(Self {
            group_id: dec.string(false, "ShareSnapshotKey.group_id")?,
            topic_id: dec.uuid("ShareSnapshotKey.topic_id")?,
            partition: dec.i32("ShareSnapshotKey.partition")?,
        })
    }
}

impl RecordKey for ShareSnapshotKey {
    const RECORD_TYPE: i16 = 0;
    type Value = super::ShareSnapshotValue;
}
