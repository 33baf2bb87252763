// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, RecordKey, VersionRange};

/// `TransactionLogKey` (record type 0), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TransactionLogKey {
    /// `TransactionalId`: `string`, versions 0.
    pub transactional_id: String,
}

impl Message for TransactionLogKey {
    const NAME: &'static str = "TransactionLogKey";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.string(&self.transactional_id, false, "TransactionLogKey.transactional_id")?;
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        Ok(Self { transactional_id: dec.string(false, "TransactionLogKey.transactional_id")? })
    }
}

impl RecordKey for TransactionLogKey {
    const RECORD_TYPE: i16 = 0;
    type Value = super::TransactionLogValue;
}
