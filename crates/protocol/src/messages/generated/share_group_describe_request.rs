// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `ShareGroupDescribeRequest` (API key 77), versions 1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShareGroupDescribeRequest {
    /// `GroupIds`: `[]string`, versions 1.
    pub group_ids: Vec<String>,
    /// `IncludeAuthorizedOperations`: `bool`, versions 1.
    pub include_authorized_operations: bool,
}

impl Message for ShareGroupDescribeRequest {
    const NAME: &'static str = "ShareGroupDescribeRequest";
    const VERSIONS: VersionRange = VersionRange::new(1, 1);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.array(&self.group_ids, true, "ShareGroupDescribeRequest.group_ids", |enc, value| {
            enc.string(value, true, "ShareGroupDescribeRequest.group_ids")
        })?;
        enc.bool(self.include_authorized_operations);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            group_ids: dec.array(true, 1, "ShareGroupDescribeRequest.group_ids", |dec| {
                dec.string(true, "ShareGroupDescribeRequest.group_ids")
            })?,
            include_authorized_operations: dec
                .bool("ShareGroupDescribeRequest.include_authorized_operations")?,
        };
        dec.skip_tagged_fields("ShareGroupDescribeRequest")?;

        Ok(out)
    }
}

impl Request for ShareGroupDescribeRequest {
    const API_KEY: ApiKey = ApiKey::ShareGroupDescribe;
    type Response = super::ShareGroupDescribeResponse;
}
