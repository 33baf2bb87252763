// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `StreamsGroupDescribeRequest` (API key 89), versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct StreamsGroupDescribeRequest {
    /// `GroupIds`: `[]string`, versions 0-1.
    pub group_ids: Vec<String>,
    /// `IncludeAuthorizedOperations`: `bool`, versions 0-1.
    pub include_authorized_operations: bool,
    /// `IncludeTopologyDescription`: `bool`, versions 1.
    pub include_topology_description: bool,
}

impl Message for StreamsGroupDescribeRequest {
    const NAME: &'static str = "StreamsGroupDescribeRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 1);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.array(&self.group_ids, true, "StreamsGroupDescribeRequest.group_ids", |enc, value| {
            enc.string(value, true, "StreamsGroupDescribeRequest.group_ids")
        })?;
        enc.bool(self.include_authorized_operations);
        if version == 1 {
            enc.bool(self.include_topology_description);
        } else if self.include_topology_description {
            return Err(EncodeError::UnsupportedField {
                message: "StreamsGroupDescribeRequest",
                field: "include_topology_description",
                version,
            });
        }
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            group_ids: dec.array(true, 1, "StreamsGroupDescribeRequest.group_ids", |dec| {
                dec.string(true, "StreamsGroupDescribeRequest.group_ids")
            })?,
            include_authorized_operations: dec
                .bool("StreamsGroupDescribeRequest.include_authorized_operations")?,
            include_topology_description: if version == 1 {
                dec.bool("StreamsGroupDescribeRequest.include_topology_description")?
            } else {
                false
            },
        };
        dec.skip_tagged_fields("StreamsGroupDescribeRequest")?;

        Ok(out)
    }
}

impl Request for StreamsGroupDescribeRequest {
    const API_KEY: ApiKey = ApiKey::StreamsGroupDescribe;
    type Response = super::StreamsGroupDescribeResponse;
}
