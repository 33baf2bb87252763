// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, VersionRange};

/// `ConsumerGroupTargetAssignmentMetadataValue` (record type 6), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ConsumerGroupTargetAssignmentMetadataValue {
    /// `AssignmentEpoch`: `int32`, versions 0.
    pub assignment_epoch: i32,
    /// `AssignmentTimestamp`: `int64`, versions 0, tag 0.
    pub assignment_timestamp: i64,
}

impl Message for ConsumerGroupTargetAssignmentMetadataValue {
    const NAME: &'static str = "ConsumerGroupTargetAssignmentMetadataValue";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.assignment_epoch);
        enc.unsigned_varint(u32::from(self.assignment_timestamp != 0));
        if self.assignment_timestamp != 0 {
            enc.tagged_field(
                0,
                "ConsumerGroupTargetAssignmentMetadataValue.assignment_timestamp",
                |enc| {
                    enc.i64(self.assignment_timestamp);
                    Ok(())
                },
            )?;
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let mut out = Self {
            assignment_epoch: dec
                .i32("ConsumerGroupTargetAssignmentMetadataValue.assignment_epoch")?,
            assignment_timestamp: 0,
        };
        dec.tagged_fields("ConsumerGroupTargetAssignmentMetadataValue", |tag, dec| {
            match tag {
                0 => {
                    out.assignment_timestamp =
                        dec.i64("ConsumerGroupTargetAssignmentMetadataValue.assignment_timestamp")?;
                }
                _ => return Ok(false),
            }
            Ok(true)
        })?;

        Ok(out)
    }
}
