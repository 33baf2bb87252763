// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, VersionRange};

/// `ShareGroupHeartbeatRequest` (API key 76), versions 1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ShareGroupHeartbeatRequest {
    /// `GroupId`: `string`, versions 1.
    pub group_id: String,
    /// `MemberId`: `string`, versions 1.
    pub member_id: String,
    /// `MemberEpoch`: `int32`, versions 1.
    pub member_epoch: i32,
    /// `RackId`: `string`, versions 1, nullable; null by default.
    pub rack_id: Option<String>,
    /// `SubscribedTopicNames`: `[]string`, versions 1, nullable; null by default.
    pub subscribed_topic_names: Option<Vec<String>>,
}

impl Message for ShareGroupHeartbeatRequest {
    const NAME: &'static str = "ShareGroupHeartbeatRequest";
    const VERSIONS: VersionRange = VersionRange::new(1, 1);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.string(&self.group_id, true, "ShareGroupHeartbeatRequest.group_id")?;
        enc.string(&self.member_id, true, "ShareGroupHeartbeatRequest.member_id")?;
        enc.i32(self.member_epoch);
        enc.nullable_string(self.rack_id.as_deref(), true, "ShareGroupHeartbeatRequest.rack_id")?;
        enc.nullable_array(
            self.subscribed_topic_names.as_deref(),
            true,
            "ShareGroupHeartbeatRequest.subscribed_topic_names",
            |enc, value| {
                enc.string(value, true, "ShareGroupHeartbeatRequest.subscribed_topic_names")
            },
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            group_id: dec.string(true, "ShareGroupHeartbeatRequest.group_id")?,
            member_id: dec.string(true, "ShareGroupHeartbeatRequest.member_id")?,
            member_epoch: dec.i32("ShareGroupHeartbeatRequest.member_epoch")?,
            rack_id: dec.nullable_string(true, "ShareGroupHeartbeatRequest.rack_id")?,
            subscribed_topic_names: dec.nullable_array(
                true,
                1,
                "ShareGroupHeartbeatRequest.subscribed_topic_names",
                |dec| dec.string(true, "ShareGroupHeartbeatRequest.subscribed_topic_names"),
            )?,
        };
        dec.skip_tagged_fields("ShareGroupHeartbeatRequest")?;

        Ok(out)
    }
}

impl Request for ShareGroupHeartbeatRequest {
    const API_KEY: ApiKey = ApiKey::ShareGroupHeartbeat;
    type Response = super::ShareGroupHeartbeatResponse;
}
