// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, VersionRange};

/// `ListTransactionsResponse` (API key 66), versions 0-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ListTransactionsResponse {
    /// `ThrottleTimeMs`: `int32`, versions 0-2.
    pub throttle_time_ms: i32,
    /// `ErrorCode`: `int16`, versions 0-2.
    pub error_code: ErrorCode,
    /// `UnknownStateFilters`: `[]string`, versions 0-2.
    pub unknown_state_filters: Vec<String>,
    /// `TransactionStates`: `[]TransactionState`, versions 0-2.
    pub transaction_states: Vec<TransactionState>,
}

impl Message for ListTransactionsResponse {
    const NAME: &'static str = "ListTransactionsResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 2);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.throttle_time_ms);
        enc.i16(self.error_code.0);
        enc.array(
            &self.unknown_state_filters,
            true,
            "ListTransactionsResponse.unknown_state_filters",
            |enc, value| enc.string(value, true, "ListTransactionsResponse.unknown_state_filters"),
        )?;
        enc.array(
            &self.transaction_states,
            true,
            "ListTransactionsResponse.transaction_states",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            throttle_time_ms: dec.i32("ListTransactionsResponse.throttle_time_ms")?,
            error_code: dec.i16("ListTransactionsResponse.error_code").map(ErrorCode)?,
            unknown_state_filters: dec.array(
                true,
                1,
                "ListTransactionsResponse.unknown_state_filters",
                |dec| dec.string(true, "ListTransactionsResponse.unknown_state_filters"),
            )?,
            transaction_states: dec.array(
                true,
                11,
                "ListTransactionsResponse.transaction_states",
                |dec| TransactionState::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ListTransactionsResponse")?;

        Ok(out)
    }
}

/// `TransactionState` in a `ListTransactionsResponse`, versions 0-2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TransactionState {
    /// `TransactionalId`: `string`, versions 0-2.
    pub transactional_id: String,
    /// `ProducerId`: `int64`, versions 0-2.
    pub producer_id: i64,
    /// `TransactionState`: `string`, versions 0-2.
    pub transaction_state: String,
}

impl TransactionState {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.string(
            &self.transactional_id,
            true,
            "ListTransactionsResponse.TransactionState.transactional_id",
        )?;
        enc.i64(self.producer_id);
        enc.string(
            &self.transaction_state,
            true,
            "ListTransactionsResponse.TransactionState.transaction_state",
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            transactional_id: dec
                .string(true, "ListTransactionsResponse.TransactionState.transactional_id")?,
            producer_id: dec.i64("ListTransactionsResponse.TransactionState.producer_id")?,
            transaction_state: dec
                .string(true, "ListTransactionsResponse.TransactionState.transaction_state")?,
        };
        dec.skip_tagged_fields("ListTransactionsResponse.TransactionState")?;

        Ok(out)
    }
}
