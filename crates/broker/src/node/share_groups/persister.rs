//! [`StatePersister`]: sends requests to the share coordinators, on this broker or on others.
//! Kafka: `DefaultStatePersister`.

use std::collections::BTreeMap;
use std::time::Duration;

use milena_protocol::ErrorCode;
use tokio::time::{Instant, sleep};

use crate::coordinator::group::TopicIdPartition;
use crate::coordinator::share::{
    SharePartitionKey, StateOperation, StateResults, submit_state_request,
};
use crate::metadata_cache::SHARE_STATE_TOPIC;
use crate::network::BROKER_CLIENT_ID;
use crate::node::context::BrokerContext;

const MIN_BACKOFF: Duration = Duration::from_millis(5);
const MAX_BACKOFF: Duration = Duration::from_millis(250);
/// How long requests are repeated.
const RETRY_TIMEOUT: Duration = Duration::from_secs(3);

/// The pauses between the tries of a request.
pub(super) struct RetrySchedule {
    started_at: Instant,
}

impl RetrySchedule {
    pub(super) fn new() -> Self {
        Self { started_at: Instant::now() }
    }

    /// Waits before the next attempt. Returns false if [`RETRY_TIMEOUT`] has passed. Each pause is
    /// as long as the time since the first attempt, so the backoff doubles up to its maximum.
    pub(super) async fn wait(&self) -> bool {
        sleep(self.started_at.elapsed().clamp(MIN_BACKOFF, MAX_BACKOFF)).await;
        self.started_at.elapsed() < RETRY_TIMEOUT
    }
}

pub(super) struct StatePersister<'a> {
    pub(super) broker: &'a BrokerContext,
    pub(super) group_id: &'a str,
}

impl StatePersister<'_> {
    /// Sends a request with retries, and returns a result for each partition. The result is
    /// COORDINATOR_NOT_AVAILABLE if the retries are exhausted. In that case the request may still
    /// take effect.
    pub(super) async fn call<R: StateOperation>(
        &self,
        mut parts: BTreeMap<TopicIdPartition, R::Input>,
    ) -> StateResults<R> {
        let mut results = BTreeMap::new();
        let retries = RetrySchedule::new();

        loop {
            for (key, result) in self.send::<R>(&parts).await {
                let is_final = matches!(
                    result,
                    Ok(_)
                        | Err(ErrorCode::FENCED_LEADER_EPOCH
                            | ErrorCode::FENCED_STATE_EPOCH
                            | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
                );
                if is_final {
                    parts.remove(&key);
                    results.insert(key, result);
                }
            }

            if parts.is_empty() || !retries.wait().await {
                results.extend(
                    parts.into_keys().map(|key| (key, Err(ErrorCode::COORDINATOR_NOT_AVAILABLE))),
                );
                return results;
            }
        }
    }

    /// Sends one request to each broker. Partitions without a response have no result.
    async fn send<R: StateOperation>(
        &self,
        parts: &BTreeMap<TopicIdPartition, R::Input>,
    ) -> StateResults<R> {
        let Self { broker, group_id } = *self;
        let snapshot = broker.metadata_cache.snapshot();

        let mut brokers = BTreeMap::new();
        for (key, input) in parts {
            let share_key = SharePartitionKey::new(group_id, *key).to_string();
            let Some(number) = broker.share_coordinator.partition_for(&share_key) else { continue };
            let Some(coordinator) = snapshot.leader(SHARE_STATE_TOPIC, number) else { continue };

            let (_, inputs) = brokers.entry(coordinator.id).or_insert((coordinator, Vec::new()));
            inputs.push((*key, input.clone()));
        }

        let mut results = BTreeMap::new();
        for (coordinator, parts) in brokers.into_values() {
            let request = R::from_parts(group_id, parts);
            if coordinator.id == broker.config.node_id {
                results.extend(submit_state_request(&broker.share_coordinator, &request).await);
            } else if let Ok(response) = broker
                .share_channels
                .call(coordinator, BROKER_CLIENT_ID, R::VERSIONS.max, &request)
                .await
            {
                results.extend(R::from_response(response));
            }
        }
        results
    }
}
