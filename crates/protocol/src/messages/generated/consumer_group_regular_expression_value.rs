// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, VersionRange};

/// `ConsumerGroupRegularExpressionValue` (record type 16), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ConsumerGroupRegularExpressionValue {
    /// `Topics`: `[]string`, versions 0.
    pub topics: Vec<String>,
    /// `Version`: `int64`, versions 0.
    pub version: i64,
    /// `Timestamp`: `int64`, versions 0.
    pub timestamp: i64,
}

impl Message for ConsumerGroupRegularExpressionValue {
    const NAME: &'static str = "ConsumerGroupRegularExpressionValue";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.array(
            &self.topics,
            true,
            "ConsumerGroupRegularExpressionValue.topics",
            |enc, value| enc.string(value, true, "ConsumerGroupRegularExpressionValue.topics"),
        )?;
        enc.i64(self.version);
        enc.i64(self.timestamp);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            topics: dec.array(true, 1, "ConsumerGroupRegularExpressionValue.topics", |dec| {
                dec.string(true, "ConsumerGroupRegularExpressionValue.topics")
            })?,
            version: dec.i64("ConsumerGroupRegularExpressionValue.version")?,
            timestamp: dec.i64("ConsumerGroupRegularExpressionValue.timestamp")?,
        };
        dec.skip_tagged_fields("ConsumerGroupRegularExpressionValue")?;

        Ok(out)
    }
}
