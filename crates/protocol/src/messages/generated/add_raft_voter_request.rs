// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{
    ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, Uuid, VersionRange,
};

/// `AddRaftVoterRequest` (API key 80), versions 0-1.
#[derive(Debug, Clone, PartialEq)]
pub struct AddRaftVoterRequest {
    /// `ClusterId`: `string`, versions 0-1, nullable.
    pub cluster_id: Option<String>,
    /// `TimeoutMs`: `int32`, versions 0-1.
    pub timeout_ms: i32,
    /// `VoterId`: `int32`, versions 0-1.
    pub voter_id: i32,
    /// `VoterDirectoryId`: `uuid`, versions 0-1.
    pub voter_directory_id: Uuid,
    /// `Listeners`: `[]Listener`, versions 0-1.
    pub listeners: Vec<Listener>,
    /// `AckWhenCommitted`: `bool`, versions 1; true by default.
    pub ack_when_committed: bool,
}

impl Default for AddRaftVoterRequest {
    fn default() -> Self {
        Self {
            cluster_id: Some(String::new()),
            timeout_ms: 0,
            voter_id: 0,
            voter_directory_id: Uuid::ZERO,
            listeners: Vec::new(),
            ack_when_committed: true,
        }
    }
}

impl Message for AddRaftVoterRequest {
    const NAME: &'static str = "AddRaftVoterRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 1);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.nullable_string(self.cluster_id.as_deref(), true, "AddRaftVoterRequest.cluster_id")?;
        enc.i32(self.timeout_ms);
        enc.i32(self.voter_id);
        enc.uuid(self.voter_directory_id);
        enc.array(&self.listeners, true, "AddRaftVoterRequest.listeners", |enc, value| {
            value.write(enc, version)
        })?;
        if version == 1 {
            enc.bool(self.ack_when_committed);
        } else if !self.ack_when_committed {
            return Err(EncodeError::UnsupportedField {
                message: "AddRaftVoterRequest",
                field: "ack_when_committed",
                version,
            });
        }
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            cluster_id: dec.nullable_string(true, "AddRaftVoterRequest.cluster_id")?,
            timeout_ms: dec.i32("AddRaftVoterRequest.timeout_ms")?,
            voter_id: dec.i32("AddRaftVoterRequest.voter_id")?,
            voter_directory_id: dec.uuid("AddRaftVoterRequest.voter_directory_id")?,
            listeners: dec.array(true, 5, "AddRaftVoterRequest.listeners", |dec| {
                Listener::read(dec, version)
            })?,
            ack_when_committed: if version == 1 {
                dec.bool("AddRaftVoterRequest.ack_when_committed")?
            } else {
                true
            },
        };
        dec.skip_tagged_fields("AddRaftVoterRequest")?;

        Ok(out)
    }
}

impl Request for AddRaftVoterRequest {
    const API_KEY: ApiKey = ApiKey::AddRaftVoter;
    type Response = super::AddRaftVoterResponse;
}

/// `Listener` in a `AddRaftVoterRequest`, versions 0-1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Listener {
    /// `Name`: `string`, versions 0-1.
    pub name: String,
    /// `Host`: `string`, versions 0-1.
    pub host: String,
    /// `Port`: `uint16`, versions 0-1.
    pub port: u16,
}

impl Listener {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.string(&self.name, true, "AddRaftVoterRequest.Listener.name")?;
        enc.string(&self.host, true, "AddRaftVoterRequest.Listener.host")?;
        enc.u16(self.port);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            name: dec.string(true, "AddRaftVoterRequest.Listener.name")?,
            host: dec.string(true, "AddRaftVoterRequest.Listener.host")?,
            port: dec.u16("AddRaftVoterRequest.Listener.port")?,
        };
        dec.skip_tagged_fields("AddRaftVoterRequest.Listener")?;

        Ok(out)
    }
}
