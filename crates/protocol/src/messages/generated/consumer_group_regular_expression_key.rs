// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, RecordKey, VersionRange};

/// `ConsumerGroupRegularExpressionKey` (record type 16), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ConsumerGroupRegularExpressionKey {
    /// `GroupId`: `string`, versions 0.
    pub group_id: String,
    /// `RegularExpression`: `string`, versions 0.
    pub regular_expression: String,
}

impl Message for ConsumerGroupRegularExpressionKey {
    const NAME: &'static str = "ConsumerGroupRegularExpressionKey";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.string(&self.group_id, false, "ConsumerGroupRegularExpressionKey.group_id")?;
        enc.string(
            &self.regular_expression,
            false,
            "ConsumerGroupRegularExpressionKey.regular_expression",
        )?;
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        Ok(Self {
            group_id: dec.string(false, "ConsumerGroupRegularExpressionKey.group_id")?,
            regular_expression: dec
                .string(false, "ConsumerGroupRegularExpressionKey.regular_expression")?,
        })
    }
}

impl RecordKey for ConsumerGroupRegularExpressionKey {
    const RECORD_TYPE: i16 = 16;
    type Value = super::ConsumerGroupRegularExpressionValue;
}
