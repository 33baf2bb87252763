// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `ListConfigResourcesRequest` (API key 74), versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ListConfigResourcesRequest {
    /// `ResourceTypes`: `[]int8`, versions 1.
    pub resource_types: Vec<i8>,
}

impl Message for ListConfigResourcesRequest {
    const NAME: &'static str = "ListConfigResourcesRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 1);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        if version == 1 {
            enc.array(
                &self.resource_types,
                true,
                "ListConfigResourcesRequest.resource_types",
                |enc, value| {
                    enc.i8(*value);
                    Ok(())
                },
            )?;
        } else if !self.resource_types.is_empty() {
            return Err(EncodeError::UnsupportedField {
                message: "ListConfigResourcesRequest",
                field: "resource_types",
                version,
            });
        }
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            resource_types: if version == 1 {
                dec.array(true, 1, "ListConfigResourcesRequest.resource_types", |dec| {
                    dec.i8("ListConfigResourcesRequest.resource_types")
                })?
            } else {
                Vec::new()
            },
        };
        dec.skip_tagged_fields("ListConfigResourcesRequest")?;

        Ok(out)
    }
}

impl Request for ListConfigResourcesRequest {
    const API_KEY: ApiKey = ApiKey::ListConfigResources;
    type Response = super::ListConfigResourcesResponse;
}
