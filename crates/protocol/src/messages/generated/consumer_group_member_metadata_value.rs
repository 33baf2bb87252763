// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use bytes::Bytes;

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, VersionRange};

/// `ConsumerGroupMemberMetadataValue` (record type 5), versions 0.
#[derive(Debug, Clone, PartialEq)]
pub struct ConsumerGroupMemberMetadataValue {
    /// `InstanceId`: `string`, versions 0, nullable.
    pub instance_id: Option<String>,
    /// `RackId`: `string`, versions 0, nullable.
    pub rack_id: Option<String>,
    /// `ClientId`: `string`, versions 0.
    pub client_id: String,
    /// `ClientHost`: `string`, versions 0.
    pub client_host: String,
    /// `SubscribedTopicNames`: `[]string`, versions 0.
    pub subscribed_topic_names: Vec<String>,
    /// `SubscribedTopicRegex`: `string`, versions 0, nullable.
    pub subscribed_topic_regex: Option<String>,
    /// `RebalanceTimeoutMs`: `int32`, versions 0; -1 by default.
    pub rebalance_timeout_ms: i32,
    /// `ServerAssignor`: `string`, versions 0, nullable.
    pub server_assignor: Option<String>,
    /// `ClassicMemberMetadata`: `ClassicMemberMetadata`, versions 0, tag 0, nullable.
    pub classic_member_metadata: Option<ClassicMemberMetadata>,
}

impl Default for ConsumerGroupMemberMetadataValue {
    fn default() -> Self {
        Self {
            instance_id: Some(String::new()),
            rack_id: Some(String::new()),
            client_id: String::new(),
            client_host: String::new(),
            subscribed_topic_names: Vec::new(),
            subscribed_topic_regex: Some(String::new()),
            rebalance_timeout_ms: -1,
            server_assignor: Some(String::new()),
            classic_member_metadata: Some(ClassicMemberMetadata::default()),
        }
    }
}

impl Message for ConsumerGroupMemberMetadataValue {
    const NAME: &'static str = "ConsumerGroupMemberMetadataValue";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.nullable_string(
            self.instance_id.as_deref(),
            true,
            "ConsumerGroupMemberMetadataValue.instance_id",
        )?;
        enc.nullable_string(
            self.rack_id.as_deref(),
            true,
            "ConsumerGroupMemberMetadataValue.rack_id",
        )?;
        enc.string(&self.client_id, true, "ConsumerGroupMemberMetadataValue.client_id")?;
        enc.string(&self.client_host, true, "ConsumerGroupMemberMetadataValue.client_host")?;
        enc.array(
            &self.subscribed_topic_names,
            true,
            "ConsumerGroupMemberMetadataValue.subscribed_topic_names",
            |enc, value| {
                enc.string(value, true, "ConsumerGroupMemberMetadataValue.subscribed_topic_names")
            },
        )?;
        enc.nullable_string(
            self.subscribed_topic_regex.as_deref(),
            true,
            "ConsumerGroupMemberMetadataValue.subscribed_topic_regex",
        )?;
        enc.i32(self.rebalance_timeout_ms);
        enc.nullable_string(
            self.server_assignor.as_deref(),
            true,
            "ConsumerGroupMemberMetadataValue.server_assignor",
        )?;
        enc.unsigned_varint(u32::from(
            self.classic_member_metadata != Some(ClassicMemberMetadata::default()),
        ));
        if self.classic_member_metadata != Some(ClassicMemberMetadata::default()) {
            enc.tagged_field(
                0,
                "ConsumerGroupMemberMetadataValue.classic_member_metadata",
                |enc| {
                    match &self.classic_member_metadata {
                        None => enc.i8(0),
                        Some(value) => {
                            enc.i8(1);
                            value.write(enc, version)?;
                        }
                    }
                    Ok(())
                },
            )?;
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let mut out = Self {
            instance_id: dec
                .nullable_string(true, "ConsumerGroupMemberMetadataValue.instance_id")?,
            rack_id: dec.nullable_string(true, "ConsumerGroupMemberMetadataValue.rack_id")?,
            client_id: dec.string(true, "ConsumerGroupMemberMetadataValue.client_id")?,
            client_host: dec.string(true, "ConsumerGroupMemberMetadataValue.client_host")?,
            subscribed_topic_names: dec.array(
                true,
                1,
                "ConsumerGroupMemberMetadataValue.subscribed_topic_names",
                |dec| dec.string(true, "ConsumerGroupMemberMetadataValue.subscribed_topic_names"),
            )?,
            subscribed_topic_regex: dec
                .nullable_string(true, "ConsumerGroupMemberMetadataValue.subscribed_topic_regex")?,
            rebalance_timeout_ms: dec
                .i32("ConsumerGroupMemberMetadataValue.rebalance_timeout_ms")?,
            server_assignor: dec
                .nullable_string(true, "ConsumerGroupMemberMetadataValue.server_assignor")?,
            classic_member_metadata: Some(ClassicMemberMetadata::default()),
        };
        dec.tagged_fields("ConsumerGroupMemberMetadataValue", |tag, dec| {
            match tag {
                0 => {
                    out.classic_member_metadata =
                        if dec.i8("ConsumerGroupMemberMetadataValue.classic_member_metadata")? <= 0
                        {
                            None
                        } else {
                            Some(ClassicMemberMetadata::read(dec, version)?)
                        };
                }
                _ => return Ok(false),
            }
            Ok(true)
        })?;

        Ok(out)
    }
}

/// `ClassicMemberMetadata` in a `ConsumerGroupMemberMetadataValue`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ClassicMemberMetadata {
    /// `SessionTimeoutMs`: `int32`, versions 0.
    pub session_timeout_ms: i32,
    /// `SupportedProtocols`: `[]ClassicProtocol`, versions 0.
    pub supported_protocols: Vec<ClassicProtocol>,
}

impl ClassicMemberMetadata {
    fn write(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        enc.i32(self.session_timeout_ms);
        enc.array(
            &self.supported_protocols,
            true,
            "ConsumerGroupMemberMetadataValue.ClassicMemberMetadata.supported_protocols",
            |enc, value| value.write(enc, version),
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            session_timeout_ms: dec
                .i32("ConsumerGroupMemberMetadataValue.ClassicMemberMetadata.session_timeout_ms")?,
            supported_protocols: dec.array(
                true,
                3,
                "ConsumerGroupMemberMetadataValue.ClassicMemberMetadata.supported_protocols",
                |dec| ClassicProtocol::read(dec, version),
            )?,
        };
        dec.skip_tagged_fields("ConsumerGroupMemberMetadataValue.ClassicMemberMetadata")?;

        Ok(out)
    }
}

/// `ClassicProtocol` in a `ConsumerGroupMemberMetadataValue`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ClassicProtocol {
    /// `Name`: `string`, versions 0.
    pub name: String,
    /// `Metadata`: `bytes`, versions 0.
    pub metadata: Bytes,
}

impl ClassicProtocol {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.string(&self.name, true, "ConsumerGroupMemberMetadataValue.ClassicProtocol.name")?;
        enc.bytes(
            &self.metadata,
            true,
            "ConsumerGroupMemberMetadataValue.ClassicProtocol.metadata",
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            name: dec.string(true, "ConsumerGroupMemberMetadataValue.ClassicProtocol.name")?,
            metadata: dec
                .bytes(true, "ConsumerGroupMemberMetadataValue.ClassicProtocol.metadata")?,
        };
        dec.skip_tagged_fields("ConsumerGroupMemberMetadataValue.ClassicProtocol")?;

        Ok(out)
    }
}
