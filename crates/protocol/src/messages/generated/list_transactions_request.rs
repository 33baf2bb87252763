// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `ListTransactionsRequest` (API key 66), versions 0-2.
#[derive(Debug, Clone, PartialEq)]
pub struct ListTransactionsRequest {
    /// `StateFilters`: `[]string`, versions 0-2.
    pub state_filters: Vec<String>,
    /// `ProducerIdFilters`: `[]int64`, versions 0-2.
    pub producer_id_filters: Vec<i64>,
    /// `DurationFilter`: `int64`, versions 1-2; -1 by default.
    pub duration_filter: i64,
    /// `TransactionalIdPattern`: `string`, versions 2, nullable; null by default.
    pub transactional_id_pattern: Option<String>,
}

impl Default for ListTransactionsRequest {
    fn default() -> Self {
        Self {
            state_filters: Vec::new(),
            producer_id_filters: Vec::new(),
            duration_filter: -1,
            transactional_id_pattern: None,
        }
    }
}

impl Message for ListTransactionsRequest {
    const NAME: &'static str = "ListTransactionsRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 2);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.array(
            &self.state_filters,
            true,
            "ListTransactionsRequest.state_filters",
            |enc, value| enc.string(value, true, "ListTransactionsRequest.state_filters"),
        )?;
        enc.array(
            &self.producer_id_filters,
            true,
            "ListTransactionsRequest.producer_id_filters",
            |enc, value| {
                enc.i64(*value);
                Ok(())
            },
        )?;
        if version >= 1 {
            enc.i64(self.duration_filter);
        } else if self.duration_filter != -1 {
            return Err(EncodeError::UnsupportedField {
                message: "ListTransactionsRequest",
                field: "duration_filter",
                version,
            });
        }
        if version == 2 {
            enc.nullable_string(
                self.transactional_id_pattern.as_deref(),
                true,
                "ListTransactionsRequest.transactional_id_pattern",
            )?;
        } else if self.transactional_id_pattern.is_some() {
            return Err(EncodeError::UnsupportedField {
                message: "ListTransactionsRequest",
                field: "transactional_id_pattern",
                version,
            });
        }
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            state_filters: dec.array(true, 1, "ListTransactionsRequest.state_filters", |dec| {
                dec.string(true, "ListTransactionsRequest.state_filters")
            })?,
            producer_id_filters: dec.array(
                true,
                8,
                "ListTransactionsRequest.producer_id_filters",
                |dec| dec.i64("ListTransactionsRequest.producer_id_filters"),
            )?,
            duration_filter: if version >= 1 {
                dec.i64("ListTransactionsRequest.duration_filter")?
            } else {
                -1
            },
            transactional_id_pattern: if version == 2 {
                dec.nullable_string(true, "ListTransactionsRequest.transactional_id_pattern")?
            } else {
                None
            },
        };
        dec.skip_tagged_fields("ListTransactionsRequest")?;

        Ok(out)
    }
}

impl Request for ListTransactionsRequest {
    const API_KEY: ApiKey = ApiKey::ListTransactions;
    type Response = super::ListTransactionsResponse;
}
