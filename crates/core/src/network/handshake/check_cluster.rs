//! Checks that the connection leads to the expected cluster. From ApiVersions 5 on the broker checks this itself (KIP-1242). For older
//! brokers this step compares the cluster id in a metadata response. Kafka's clients do not check older brokers, and may write to the wrong
//! cluster.

use std::sync::Arc;

use milena_protocol::messages::MetadataRequest;
use milena_protocol::{ApiKey, VersionRange};

use super::{BrokerIdentity, HandshakeAction, HandshakeError, HandshakeStep, Next, throttle_of};
use crate::network::{NodeApiVersions, Response, SharedRequest};

/// From this ApiVersions version on the broker checks the cluster id and the node id itself.
const FIRST_VERSION_WITH_IDENTITY: i16 = 5;
/// From this version on metadata responses contain the cluster id.
const FIRST_METADATA_WITH_CLUSTER_ID: i16 = 2;

/// Compares the cluster id in a metadata response with the expected one.
#[derive(Debug)]
pub(super) struct CheckCluster {
    pub(super) expected: BrokerIdentity,
}

impl HandshakeStep for CheckCluster {
    fn next(
        &mut self,
        answer: Option<&Response>,
        versions: &mut NodeApiVersions,
    ) -> Result<Next, HandshakeError> {
        const NOTHING_TO_CHECK: Next = Next::Done { throttle: std::time::Duration::ZERO };
        let Some(answer) = answer else {
            let is_checked =
                self.expected.node.is_some() && versions.asked_in() >= FIRST_VERSION_WITH_IDENTITY;
            let known =
                VersionRange::new(FIRST_METADATA_WITH_CLUSTER_ID, ApiKey::Metadata.stable_versions().max);
            return Ok(match versions.latest(ApiKey::Metadata, known).filter(|_| !is_checked) {
                // Without topics.
                Some(version) => Next::Act(HandshakeAction::Send(
                    SharedRequest(Arc::new(MetadataRequest::default())),
                    version,
                )),
                None => NOTHING_TO_CHECK,
            });
        };
        let metadata = answer.decode::<MetadataRequest>()?;
        match metadata.cluster_id {
            Some(id) if *id != *self.expected.cluster_id => {
                let expected = self.expected.clone();
                Err(HandshakeError::Misrouted { expected, found: Some(id.into()) })
            }
            _ => Ok(Next::Done { throttle: throttle_of(metadata.throttle_time_ms) }),
        }
    }
}
