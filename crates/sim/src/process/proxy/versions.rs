//! [`OlderVersions`]: brokers that offer only older versions of some APIs, until they are upgraded
//! at the end of the faults.

use std::collections::BTreeMap;

use bytes::Bytes;
use milena_protocol::messages::ApiVersionsResponse;
use milena_protocol::{ApiKey, Decoder, Message, decode_response_header, encode_response};

use crate::plan::Plan;
use crate::sim::Sim;

/// The newest version of each API in Kafka 2.1, the oldest release that Kafka 4's clients support
/// (KIP-896).
const OLDEST: [(ApiKey, i16); 20] = [
    (ApiKey::Produce, 7),
    (ApiKey::Fetch, 10),
    (ApiKey::ListOffsets, 4),
    (ApiKey::Metadata, 7),
    (ApiKey::OffsetCommit, 6),
    (ApiKey::OffsetFetch, 5),
    (ApiKey::FindCoordinator, 2),
    (ApiKey::JoinGroup, 3),
    (ApiKey::Heartbeat, 2),
    (ApiKey::LeaveGroup, 2),
    (ApiKey::SyncGroup, 2),
    (ApiKey::InitProducerId, 1),
    (ApiKey::OffsetForLeaderEpoch, 2),
    (ApiKey::AddPartitionsToTxn, 1),
    (ApiKey::AddOffsetsToTxn, 1),
    (ApiKey::EndTxn, 1),
    (ApiKey::TxnOffsetCommit, 2),
    // Newer APIs, with their first stable versions.
    (ApiKey::ConsumerGroupHeartbeat, 0),
    (ApiKey::ShareFetch, 1),
    (ApiKey::ShareAcknowledge, 1),
];

/// The newest versions in Kafka 3.9, for the APIs that have gained one since. Its Produce, its
/// commits and its lookups of commits name a topic without its id.
const KAFKA_3_9: [(ApiKey, i16); 9] = [
    (ApiKey::Produce, 11),
    (ApiKey::Fetch, 17),
    (ApiKey::ListOffsets, 9),
    (ApiKey::Metadata, 12),
    (ApiKey::OffsetCommit, 9),
    (ApiKey::OffsetFetch, 9),
    (ApiKey::InitProducerId, 5),
    (ApiKey::EndTxn, 4),
    (ApiKey::TxnOffsetCommit, 4),
];

/// The highest versions that old brokers offer.
pub(super) struct OlderVersions {
    /// For each API: the oldest version, and a random number that selects one from there to the
    /// newest.
    limits: BTreeMap<ApiKey, (i16, u64)>,
    /// Whether only the brokers with odd ids are old, as during a rolling upgrade.
    is_mixed: bool,
}

impl OlderVersions {
    pub(super) fn draw(plan: &Plan) -> Self {
        if plan.has_kafka_3_9() {
            let limits = KAFKA_3_9.into_iter().map(|(api, newest)| (api, (newest, 0)));
            return Self { limits: limits.collect(), is_mixed: false };
        }

        let choices = &plan.choices;
        let is_on = plan.has_faults && choices.has("versions", 12);
        let limits = OLDEST
            .into_iter()
            .filter(|(api, _)| is_on && choices.has(&format!("versions/{api:?}"), 35));
        let limits = limits.map(|(api, oldest)| (api, (oldest, choices.rng(api.name()).number())));
        Self { limits: limits.collect(), is_mixed: is_on && choices.has("versions/mixed", 30) }
    }

    pub(super) fn apply_to(&self, broker: i32) -> bool {
        !self.limits.is_empty() && (!self.is_mixed || broker % 2 == 1)
    }

    /// Changes an ApiVersions response without its length prefix, and notes the lowered versions in
    /// the history.
    pub(super) fn lower(&self, frame: &Bytes, version: i16, sim: &Sim) -> Option<Bytes> {
        let mut decoder = Decoder::new(frame.clone());
        let id = decode_response_header(&mut decoder, ApiKey::ApiVersions, version).ok()?;
        let mut response = ApiVersionsResponse::decode(&mut decoder, version).ok()?;
        for api in &mut response.api_keys {
            if let Some((key, (oldest, number))) =
                self.limits.iter().find(|(key, _)| **key as i16 == api.api_key)
            {
                let older = u64::try_from(api.max_version - oldest).ok()?.max(1);
                api.max_version = api.min_version.max(oldest + i16::try_from(number % older).ok()?);
                sim.history().old_versions.insert(*key, api.max_version);
            }
        }
        // A cluster finalizes transaction.version 2 only if all brokers have its APIs.
        let of_transactions =
            [ApiKey::Produce, ApiKey::InitProducerId, ApiKey::EndTxn, ApiKey::TxnOffsetCommit];
        if of_transactions.iter().any(|api| self.limits.contains_key(api)) {
            response.finalized_features.retain(|feature| feature.name != "transaction.version");
        }
        Some(
            encode_response(ApiKey::ApiVersions, version, id, &response)
                .ok()?
                .to_bytes()
                .slice(4..),
        )
    }
}
