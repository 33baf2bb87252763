// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, VersionRange};

/// `ConsumerGroupMetadataValue` (record type 3), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ConsumerGroupMetadataValue {
    /// `Epoch`: `int32`, versions 0.
    pub epoch: i32,
    /// `MetadataHash`: `int64`, versions 0, tag 0.
    pub metadata_hash: i64,
}

impl Message for ConsumerGroupMetadataValue {
    const NAME: &'static str = "ConsumerGroupMetadataValue";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.epoch);
        enc.unsigned_varint(u32::from(self.metadata_hash != 0));
        if self.metadata_hash != 0 {
            enc.tagged_field(0, "ConsumerGroupMetadataValue.metadata_hash", |enc| {
                enc.i64(self.metadata_hash);
                Ok(())
            })?;
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let mut out =
            Self { epoch: dec.i32("ConsumerGroupMetadataValue.epoch")?, metadata_hash: 0 };
        dec.tagged_fields("ConsumerGroupMetadataValue", |tag, dec| {
            match tag {
                0 => {
                    out.metadata_hash = dec.i64("ConsumerGroupMetadataValue.metadata_hash")?;
                }
                _ => return Ok(false),
            }
            Ok(true)
        })?;

        Ok(out)
    }
}
