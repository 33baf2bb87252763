// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `DescribeTransactionsRequest` (API key 65), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DescribeTransactionsRequest {
    /// `TransactionalIds`: `[]string`, versions 0.
    pub transactional_ids: Vec<String>,
}

impl Message for DescribeTransactionsRequest {
    const NAME: &'static str = "DescribeTransactionsRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.array(
            &self.transactional_ids,
            true,
            "DescribeTransactionsRequest.transactional_ids",
            |enc, value| enc.string(value, true, "DescribeTransactionsRequest.transactional_ids"),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            transactional_ids: dec.array(
                true,
                1,
                "DescribeTransactionsRequest.transactional_ids",
                |dec| dec.string(true, "DescribeTransactionsRequest.transactional_ids"),
            )?,
        };
        dec.skip_tagged_fields("DescribeTransactionsRequest")?;

        Ok(out)
    }
}

impl Request for DescribeTransactionsRequest {
    const API_KEY: ApiKey = ApiKey::DescribeTransactions;
    type Response = super::DescribeTransactionsResponse;
}
