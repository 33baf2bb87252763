//! Gets the producer id of an idempotent producer without transactions (KIP-98). Kafka: a part of
//! `TransactionManager`.

use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::messages::InitProducerIdRequest;

use super::ProduceError;
use super::producer_batch::ProducerIdentity;
use super::producer_state::ProducerState;
use crate::client::{Completion, RequestManager, Target, Turn, UnsentRequest};
use crate::metadata::MetadataChange;
use crate::network::{ConnectionState, NodeId, NodeStateChange, RequestFailure, RequestToken};
use crate::time::Instant;

/// If a broker does not respond within this time, the client asks another one too, so that a silent
/// broker does not delay the first record (behaviour unhealthy_35). Unused producer ids do no harm.
const ASK_ANOTHER_AFTER: Duration = Duration::from_millis(500);

/// Requests a producer id from any broker when [`ProducerState`] has none.
#[derive(Debug, Default)]
pub(crate) struct IdempotenceManager {
    /// The request in progress.
    request: Option<RequestToken>,
    /// The cluster that the producer id is from.
    cluster_id: Option<Arc<str>>,
    /// Whether the request was submitted before the first metadata. The client does not know its
    /// cluster id yet, so it cannot check which cluster a bootstrap address leads to.
    is_early: bool,
    /// The bootstrap address that has returned the producer id, until its cluster is known.
    unconfirmed_source: Option<NodeId>,
}

impl IdempotenceManager {
    /// Keeps an early producer id only if the first metadata comes on the same connection.
    /// Otherwise the id could come from a different cluster. Our cluster may have given the same id
    /// to another producer, and its leaders would acknowledge our batches as duplicates without
    /// writing them (behaviour metadata_70).
    fn confirm_source(&mut self, turn: &mut Turn<'_, ProducerState>) {
        let Some(source) = self.unconfirmed_source else { return };
        let is_same_cluster = match turn.client.metadata.first_source() {
            Some(first) => first == source,
            // The first metadata may still come on this connection, so decide later.
            None if turn.client.network.state(source) == ConnectionState::Ready => return,
            None => false,
        };

        self.unconfirmed_source = None;
        if !is_same_cluster {
            turn.state.clear_identity();
            turn.poll_again = true;
        }
    }
}

impl RequestManager<ProducerState> for IdempotenceManager {
    fn poll(&mut self, turn: &mut Turn<'_, ProducerState>) -> Instant {
        let needs_identity = turn.state.identity().is_none() && turn.state.fatal().is_none();
        if needs_identity && self.request.is_none() {
            if turn.now < turn.state.id_requests.next_at {
                return turn.state.id_requests.next_at;
            }

            // The broker ignores the timeout without a transactional id, but it must be valid.
            let request = InitProducerIdRequest {
                transactional_id: None,
                transaction_timeout_ms: i32::MAX,
                producer_id: -1,
                producer_epoch: -1,
                ..Default::default()
            };
            let request = UnsentRequest {
                retries_lost: true,
                may_repeat: true,
                hedge_after: Some(ASK_ANOTHER_AFTER),
                ..UnsentRequest::new(request, Instant::FAR_FUTURE)
            };

            self.is_early = turn.client.metadata.first_source().is_none();
            self.request = Some(turn.client.submit(Target::Any, request, turn.now));
        }
        Instant::FAR_FUTURE
    }

    /// Requests a new producer id after a switch of clusters, because the new cluster may give our
    /// old id to another producer (behaviour metadata_62).
    fn handle_metadata(&mut self, _: &MetadataChange, turn: &mut Turn<'_, ProducerState>) {
        self.confirm_source(turn);

        let Some(id) = turn.client.metadata.cluster().expected_id() else { return };
        let former = self.cluster_id.replace(Arc::clone(id));
        if former.is_some_and(|former| former != *id) {
            turn.state.clear_identity();
        }
    }

    fn handle_node(&mut self, _: &NodeStateChange, turn: &mut Turn<'_, ProducerState>) {
        self.confirm_source(turn);
    }

    fn handle_completion(&mut self, completion: Completion, turn: &mut Turn<'_, ProducerState>) {
        let response = match turn.client.decode::<InitProducerIdRequest>(&completion, turn.now) {
            Ok(response) => response,
            Err(
                failure @ (RequestFailure::UnsupportedVersion { .. } | RequestFailure::Encode(_)),
            ) => {
                return turn.state.fail(no_idempotence(&failure));
            }
            Err(failure) => return turn.client.retry_failed(completion, &failure, turn.now),
        };

        match response.error_code {
            ErrorCode::NONE => {
                self.request = None;
                let id = response.producer_id;
                let epoch = response.producer_epoch;
                turn.state.set_identity(ProducerIdentity { id, epoch });

                // Bootstrap addresses have negative ids.
                self.unconfirmed_source = match completion.node {
                    Some(node) if self.is_early && node.id < 0 => Some(node.id),
                    _ => None,
                };
                self.confirm_source(turn);
            }
            // Retry, because another request can do no harm and might succeed.
            code if code.is_retriable() || code == ErrorCode::UNKNOWN_SERVER_ERROR => {
                turn.client.retry(completion, code, turn.now);
            }
            // The permission may be granted later, so only the queued records fail (behaviour
            // idempotence_35).
            code @ ErrorCode::CLUSTER_AUTHORIZATION_FAILED => {
                turn.state.is_identity_refused = true;
                turn.poll_again = true;
                turn.client.retry(completion, code, turn.now);
            }
            code => {
                let cause =
                    format!("the broker returned no producer id: {code}: {}", code.message());
                turn.state.fail(ProduceError::Fatal { code: Some(code), cause: cause.into() });
            }
        }
    }
}

/// The text for CLUSTER_AUTHORIZATION_FAILED, with the possible solutions.
pub(crate) const NOT_AUTHORIZED: &str = "not authorized to produce idempotently: grant this \
    client's principal IDEMPOTENT_WRITE on the cluster, or WRITE on the topics with brokers from \
    2.8 on, or set `enable.idempotence=false`";

fn no_idempotence(failure: &RequestFailure) -> ProduceError {
    let cause = format!(
        "this cluster does not support idempotent producers ({failure}): set \
         `enable.idempotence=false`"
    );
    ProduceError::Fatal { code: None, cause: cause.into() }
}
