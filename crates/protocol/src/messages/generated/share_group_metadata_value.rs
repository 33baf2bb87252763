// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, VersionRange};

/// `ShareGroupMetadataValue` (record type 11), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShareGroupMetadataValue {
    /// `Epoch`: `int32`, versions 0.
    pub epoch: i32,
    /// `MetadataHash`: `int64`, versions 0.
    pub metadata_hash: i64,
}

impl Message for ShareGroupMetadataValue {
    const NAME: &'static str = "ShareGroupMetadataValue";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.epoch);
        enc.i64(self.metadata_hash);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            epoch: dec.i32("ShareGroupMetadataValue.epoch")?,
            metadata_hash: dec.i64("ShareGroupMetadataValue.metadata_hash")?,
        };
        dec.skip_tagged_fields("ShareGroupMetadataValue")?;

        Ok(out)
    }
}
