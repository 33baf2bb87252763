// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `DeleteShareGroupOffsetsRequest` (API key 92), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DeleteShareGroupOffsetsRequest {
    /// `GroupId`: `string`, versions 0.
    pub group_id: String,
    /// `Topics`: `[]DeleteShareGroupOffsetsRequestTopic`, versions 0.
    pub topics: Vec<DeleteShareGroupOffsetsRequestTopic>,
}

impl Message for DeleteShareGroupOffsetsRequest {
    const NAME: &'static str = "DeleteShareGroupOffsetsRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.string(&self.group_id, true, "DeleteShareGroupOffsetsRequest.group_id")?;
        enc.array(&self.topics, true, "DeleteShareGroupOffsetsRequest.topics", |enc, value| {
            value.write(enc, version)
        })?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            group_id: dec.string(true, "DeleteShareGroupOffsetsRequest.group_id")?,
            topics: dec.array(true, 2, "DeleteShareGroupOffsetsRequest.topics", |dec| {
                DeleteShareGroupOffsetsRequestTopic::read(dec, version)
            })?,
        };
        dec.skip_tagged_fields("DeleteShareGroupOffsetsRequest")?;

        Ok(out)
    }
}

impl Request for DeleteShareGroupOffsetsRequest {
    const API_KEY: ApiKey = ApiKey::DeleteShareGroupOffsets;
    type Response = super::DeleteShareGroupOffsetsResponse;
}

/// `DeleteShareGroupOffsetsRequestTopic` in a `DeleteShareGroupOffsetsRequest`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DeleteShareGroupOffsetsRequestTopic {
    /// `TopicName`: `string`, versions 0.
    pub topic_name: String,
}

impl DeleteShareGroupOffsetsRequestTopic {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.string(
            &self.topic_name,
            true,
            "DeleteShareGroupOffsetsRequest.DeleteShareGroupOffsetsRequestTopic.topic_name",
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            topic_name: dec.string(
                true,
                "DeleteShareGroupOffsetsRequest.DeleteShareGroupOffsetsRequestTopic.topic_name",
            )?,
        };
        dec.skip_tagged_fields(
            "DeleteShareGroupOffsetsRequest.DeleteShareGroupOffsetsRequestTopic",
        )?;

        Ok(out)
    }
}
