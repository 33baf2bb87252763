// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use bytes::Bytes;

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, VersionRange};

/// `GroupMetadataValue` (record type 2), versions 0-4.
#[derive(Debug, Clone, PartialEq)]
pub struct GroupMetadataValue {
    /// `protocolType`: `string`, versions 0-4.
    pub protocol_type: String,
    /// `generation`: `int32`, versions 0-4.
    pub generation: i32,
    /// `protocol`: `string`, versions 0-4, nullable.
    pub protocol: Option<String>,
    /// `leader`: `string`, versions 0-4, nullable.
    pub leader: Option<String>,
    /// `currentStateTimestamp`: `int64`, versions 2-4; -1 by default.
    pub current_state_timestamp: i64,
    /// `members`: `[]MemberMetadata`, versions 0-4.
    pub members: Vec<MemberMetadata>,
}

impl Default for GroupMetadataValue {
    fn default() -> Self {
        Self {
            protocol_type: String::new(),
            generation: 0,
            protocol: Some(String::new()),
            leader: Some(String::new()),
            current_state_timestamp: -1,
            members: Vec::new(),
        }
    }
}

impl Message for GroupMetadataValue {
    const NAME: &'static str = "GroupMetadataValue";
    const VERSIONS: VersionRange = VersionRange::new(0, 4);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        let flexible = version == 4;
        enc.string(&self.protocol_type, flexible, "GroupMetadataValue.protocol_type")?;
        enc.i32(self.generation);
        enc.nullable_string(self.protocol.as_deref(), flexible, "GroupMetadataValue.protocol")?;
        enc.nullable_string(self.leader.as_deref(), flexible, "GroupMetadataValue.leader")?;
        if version >= 2 {
            enc.i64(self.current_state_timestamp);
        }
        enc.array(&self.members, flexible, "GroupMetadataValue.members", |enc, value| {
            value.write(enc, version)
        })?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let flexible = version == 4;
        let out = Self {
            protocol_type: dec.string(flexible, "GroupMetadataValue.protocol_type")?,
            generation: dec.i32("GroupMetadataValue.generation")?,
            protocol: dec.nullable_string(flexible, "GroupMetadataValue.protocol")?,
            leader: dec.nullable_string(flexible, "GroupMetadataValue.leader")?,
            current_state_timestamp: if version >= 2 {
                dec.i64("GroupMetadataValue.current_state_timestamp")?
            } else {
                -1
            },
            members: dec.array(flexible, 15, "GroupMetadataValue.members", |dec| {
                MemberMetadata::read(dec, version)
            })?,
        };
        if flexible {
            dec.skip_tagged_fields("GroupMetadataValue")?;
        }
        Ok(out)
    }
}

/// `MemberMetadata` in a `GroupMetadataValue`, versions 0-4.
#[derive(Debug, Clone, PartialEq)]
pub struct MemberMetadata {
    /// `memberId`: `string`, versions 0-4.
    pub member_id: String,
    /// `groupInstanceId`: `string`, versions 3-4, nullable; null by default.
    pub group_instance_id: Option<String>,
    /// `clientId`: `string`, versions 0-4.
    pub client_id: String,
    /// `clientHost`: `string`, versions 0-4.
    pub client_host: String,
    /// `rebalanceTimeout`: `int32`, versions 1-4; -1 by default.
    pub rebalance_timeout: i32,
    /// `sessionTimeout`: `int32`, versions 0-4.
    pub session_timeout: i32,
    /// `subscription`: `bytes`, versions 0-4.
    pub subscription: Bytes,
    /// `assignment`: `bytes`, versions 0-4.
    pub assignment: Bytes,
}

impl Default for MemberMetadata {
    fn default() -> Self {
        Self {
            member_id: String::new(),
            group_instance_id: None,
            client_id: String::new(),
            client_host: String::new(),
            rebalance_timeout: -1,
            session_timeout: 0,
            subscription: Bytes::new(),
            assignment: Bytes::new(),
        }
    }
}

impl MemberMetadata {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        let flexible = version == 4;
        enc.string(&self.member_id, flexible, "GroupMetadataValue.MemberMetadata.member_id")?;
        if version >= 3 {
            enc.nullable_string(
                self.group_instance_id.as_deref(),
                flexible,
                "GroupMetadataValue.MemberMetadata.group_instance_id",
            )?;
        }
        enc.string(&self.client_id, flexible, "GroupMetadataValue.MemberMetadata.client_id")?;
        enc.string(&self.client_host, flexible, "GroupMetadataValue.MemberMetadata.client_host")?;
        if version >= 1 {
            enc.i32(self.rebalance_timeout);
        }
        enc.i32(self.session_timeout);
        enc.bytes(&self.subscription, flexible, "GroupMetadataValue.MemberMetadata.subscription")?;
        enc.bytes(&self.assignment, flexible, "GroupMetadataValue.MemberMetadata.assignment")?;
        if flexible {
            enc.unsigned_varint(0);
        }
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let flexible = version == 4;
        let out = Self {
            member_id: dec.string(flexible, "GroupMetadataValue.MemberMetadata.member_id")?,
            group_instance_id: if version >= 3 {
                dec.nullable_string(
                    flexible,
                    "GroupMetadataValue.MemberMetadata.group_instance_id",
                )?
            } else {
                None
            },
            client_id: dec.string(flexible, "GroupMetadataValue.MemberMetadata.client_id")?,
            client_host: dec.string(flexible, "GroupMetadataValue.MemberMetadata.client_host")?,
            rebalance_timeout: if version >= 1 {
                dec.i32("GroupMetadataValue.MemberMetadata.rebalance_timeout")?
            } else {
                -1
            },
            session_timeout: dec.i32("GroupMetadataValue.MemberMetadata.session_timeout")?,
            subscription: dec.bytes(flexible, "GroupMetadataValue.MemberMetadata.subscription")?,
            assignment: dec.bytes(flexible, "GroupMetadataValue.MemberMetadata.assignment")?,
        };
        if flexible {
            dec.skip_tagged_fields("GroupMetadataValue.MemberMetadata")?;
        }
        Ok(out)
    }
}
