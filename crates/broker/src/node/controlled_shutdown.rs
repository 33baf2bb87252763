//! Controlled shutdown: a broker that leaves a cluster asks the controller to move its leaderships
//! first.

use std::io;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{ControlledShutdownRequest, ControlledShutdownResponse};
use tokio::time::{sleep, timeout};

use super::context::BrokerContext;

/// `controlled.shutdown.max.retries`, plus the first attempt.
const MAX_ATTEMPTS: usize = 4;
/// `controlled.shutdown.retry.backoff.ms`. Kafka waits 5 s, but here the brokers are in one
/// process.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const VERSION: i16 = 3;

/// Asks the controller to move all leaderships away, until this broker is not the leader of any
/// partition. The broker stops anyway if there is no other leader for a partition, or no
/// controller.
pub(crate) async fn start_controlled_shutdown(broker: &BrokerContext) {
    for _ in 0..MAX_ATTEMPTS {
        if broker.faults.host.is_unreachable() {
            tracing::info!(
                broker = broker.config.node_id,
                "cannot reach the controller: stopping without moving the leaderships"
            );
            return;
        }

        let outcome = tokio::select! {
            biased;
            response = timeout(REQUEST_TIMEOUT, send_request(broker)) => response,
            () = wait_for_new_controller(broker) => {
                Ok(Err(io::Error::other("another controller was elected")))
            }
        };

        let reason = match outcome {
            Ok(Ok(response)) if !response.error_code.is_ok() => response.error_code.to_string(),
            Ok(Ok(response)) if response.remaining_partitions.is_empty() => return,
            Ok(Ok(response)) => {
                format!("{} partitions have no other leader", response.remaining_partitions.len())
            }
            Ok(Err(error)) => error.to_string(),
            Err(_) => ErrorCode::REQUEST_TIMED_OUT.to_string(),
        };
        tracing::info!(
            broker = broker.config.node_id,
            reason,
            "not all leaderships were moved to other brokers"
        );
        sleep(RETRY_BACKOFF).await;
    }
}

/// Waits until this broker knows of a new controller. A request to the old controller should then
/// be given up, because a dead controller never responds.
pub(crate) async fn wait_for_new_controller(broker: &BrokerContext) {
    let controller_id = || broker.metadata_cache.load().controller_id();
    let previous = controller_id();
    while controller_id() == previous {
        sleep(RETRY_BACKOFF).await;
    }
}

async fn send_request(broker: &BrokerContext) -> io::Result<ControlledShutdownResponse> {
    let request = ControlledShutdownRequest {
        broker_id: broker.config.node_id,
        broker_epoch: broker.control_requests.broker_epoch(),
    };
    broker.send_to_controller(VERSION, &request).await
}
