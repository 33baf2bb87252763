// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, VersionRange};

/// `ShareGroupMemberMetadataValue` (record type 10), versions 0.
#[derive(Debug, Clone, PartialEq)]
pub struct ShareGroupMemberMetadataValue {
    /// `RackId`: `string`, versions 0, nullable.
    pub rack_id: Option<String>,
    /// `ClientId`: `string`, versions 0.
    pub client_id: String,
    /// `ClientHost`: `string`, versions 0.
    pub client_host: String,
    /// `SubscribedTopicNames`: `[]string`, versions 0.
    pub subscribed_topic_names: Vec<String>,
}

impl Default for ShareGroupMemberMetadataValue {
    fn default() -> Self {
        Self {
            rack_id: Some(String::new()),
            client_id: String::new(),
            client_host: String::new(),
            subscribed_topic_names: Vec::new(),
        }
    }
}

impl Message for ShareGroupMemberMetadataValue {
    const NAME: &'static str = "ShareGroupMemberMetadataValue";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.nullable_string(
            self.rack_id.as_deref(),
            true,
            "ShareGroupMemberMetadataValue.rack_id",
        )?;
        enc.string(&self.client_id, true, "ShareGroupMemberMetadataValue.client_id")?;
        enc.string(&self.client_host, true, "ShareGroupMemberMetadataValue.client_host")?;
        enc.array(
            &self.subscribed_topic_names,
            true,
            "ShareGroupMemberMetadataValue.subscribed_topic_names",
            |enc, value| {
                enc.string(value, true, "ShareGroupMemberMetadataValue.subscribed_topic_names")
            },
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            rack_id: dec.nullable_string(true, "ShareGroupMemberMetadataValue.rack_id")?,
            client_id: dec.string(true, "ShareGroupMemberMetadataValue.client_id")?,
            client_host: dec.string(true, "ShareGroupMemberMetadataValue.client_host")?,
            subscribed_topic_names: dec.array(
                true,
                1,
                "ShareGroupMemberMetadataValue.subscribed_topic_names",
                |dec| dec.string(true, "ShareGroupMemberMetadataValue.subscribed_topic_names"),
            )?,
        };
        dec.skip_tagged_fields("ShareGroupMemberMetadataValue")?;

        Ok(out)
    }
}
