// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{
    ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, Uuid, VersionRange,
};

/// `RemoveRaftVoterRequest` (API key 81), versions 0.
#[derive(Debug, Clone, PartialEq)]
pub struct RemoveRaftVoterRequest {
    /// `ClusterId`: `string`, versions 0, nullable.
    pub cluster_id: Option<String>,
    /// `VoterId`: `int32`, versions 0.
    pub voter_id: i32,
    /// `VoterDirectoryId`: `uuid`, versions 0.
    pub voter_directory_id: Uuid,
}

impl Default for RemoveRaftVoterRequest {
    fn default() -> Self {
        Self { cluster_id: Some(String::new()), voter_id: 0, voter_directory_id: Uuid::ZERO }
    }
}

impl Message for RemoveRaftVoterRequest {
    const NAME: &'static str = "RemoveRaftVoterRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.nullable_string(self.cluster_id.as_deref(), true, "RemoveRaftVoterRequest.cluster_id")?;
        enc.i32(self.voter_id);
        enc.uuid(self.voter_directory_id);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            cluster_id: dec.nullable_string(true, "RemoveRaftVoterRequest.cluster_id")?,
            voter_id: dec.i32("RemoveRaftVoterRequest.voter_id")?,
            voter_directory_id: dec.uuid("RemoveRaftVoterRequest.voter_directory_id")?,
        };
        dec.skip_tagged_fields("RemoveRaftVoterRequest")?;

        Ok(out)
    }
}

impl Request for RemoveRaftVoterRequest {
    const API_KEY: ApiKey = ApiKey::RemoveRaftVoter;
    type Response = super::RemoveRaftVoterResponse;
}
