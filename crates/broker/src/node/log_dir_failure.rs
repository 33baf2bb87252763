//! [`LogDirFailureHandler`]: handles the failure of the log directory, and brings it back.
//!
//! After an I/O error, Kafka does not use a log directory again until a restart. If it was the last
//! one, the broker halts, and the controller moves its leaderships. An embedded broker has only one
//! directory, and nothing would restart it. So it stays in the cluster, reports the failure to the
//! registry, and checks the disk until it works again.

use std::sync::Arc;
use std::time::Duration;

use milena_storage::StorageError;
use tokio::time::{Instant, sleep};

use super::context::BrokerContext;
use crate::tasks::blocking;

/// First pause before checking a failed directory. It doubles up to the longest pause.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(2);
/// The pause is reset to [`FIRST_PAUSE`] if the directory has worked for this long since its last
/// failure.
const PAUSE_RESET_AFTER: Duration = Duration::from_secs(30);

/// Takes a broker's partitions offline when its log directory fails, and online again when it works
/// (Kafka: `ReplicaManager.LogDirFailureHandler`).
pub(crate) struct LogDirFailureHandler {
    broker: Arc<BrokerContext>,
    pause: Duration,
}

impl LogDirFailureHandler {
    pub(crate) fn new(broker: Arc<BrokerContext>) -> Self {
        Self { broker, pause: FIRST_PAUSE }
    }

    /// Runs until the runtime shuts down.
    pub(crate) async fn run(mut self) {
        let mut online_since = Instant::now();
        loop {
            let failure = tokio::select! {
                biased;
                failure = self.broker.replica_manager.wait_for_log_dir_failure() => failure,
                () = self.broker.disk_reserve.wait_until_freed() => "the disk is full".to_owned(),
            };
            let dir = self.broker.replica_manager.logs().dir().display().to_string();
            tracing::error!(
                dir,
                failure,
                "the log directory has failed: all partitions of this broker are offline"
            );

            if online_since.elapsed() >= PAUSE_RESET_AFTER {
                self.pause = FIRST_PAUSE;
            }

            let mut state = OfflineDirState::Failed;
            while state != OfflineDirState::BackOnline {
                let broker = self.broker.clone();
                if blocking(move || go_offline(&broker)).await.is_err() {
                    return;
                }

                sleep(self.pause).await;
                self.pause = (self.pause * 2).min(LONGEST_PAUSE);

                let broker = self.broker.clone();
                let Ok(next) = blocking(move || try_to_bring_back(&broker, state)).await else {
                    return;
                };
                let has_become_full = next == OfflineDirState::Full && state != next;
                if has_become_full {
                    tracing::warn!(
                        dir,
                        "the disk is full: free some space, delete topics, or lower their retention"
                    );
                }
                state = next;
            }

            online_since = Instant::now();
            tracing::info!(dir, "the log directory is recovered: the broker is online again");
        }
    }
}

/// The state of a failed log directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OfflineDirState {
    /// It does not work.
    Failed,
    /// Its logs are recovered, but there is not enough space for new records. Topics can be
    /// deleted, and retention continues.
    Full,
    /// Its partitions are online again.
    BackOnline,
}

/// Takes all partitions offline and reports the failure to the registry. Repeated with each check,
/// because the broker may have a new epoch, or the registry may have been unreachable.
fn go_offline(broker: &BrokerContext) {
    broker.replica_manager.go_offline();

    if broker.faults.host.is_unreachable() {
        return;
    }

    let reported = broker
        .registry
        .log_dir_failed(broker.config.node_id, broker.control_requests.broker_epoch());
    if let Err(error) = reported {
        tracing::debug!(
            %error,
            "cannot report the failed log directory to the registry: trying again"
        );
    }
}

/// If the directory works again, recovers it and registers the broker again. Requests for the old
/// broker epoch are then rejected, and the controller sends all roles and metadata again.
fn try_to_bring_back(broker: &BrokerContext, state: OfflineDirState) -> OfflineDirState {
    if broker.faults.host.is_unreachable() {
        return state;
    }

    // In the state `Full`, an earlier check has recovered the logs. They need no further recovery
    // unless they have failed again.
    let is_recovered = state == OfflineDirState::Full
        && broker.replica_manager.logs().failures().failure().is_none();
    if !is_recovered && !recover(broker) {
        return OfflineDirState::Failed;
    }

    if let Err(error) = broker.disk_reserve.allocate() {
        tracing::debug!(%error, "the disk is still full");
        broker.replica_manager.delete_old_segments_offline();
        return OfflineDirState::Full;
    }

    if let Err(error) = broker.control_requests.register_recovered(broker.info.clone()) {
        tracing::error!(%error, "cannot register");
        return OfflineDirState::Failed;
    }

    // A single broker has no task that watches the registry, so it must elect itself here.
    if broker.controller.is_alone() {
        broker.controller.check_registry(broker.control_requests.broker_epoch());
        if !broker.controller.is_active() {
            return OfflineDirState::Failed;
        }
    }

    OfflineDirState::BackOnline
}

/// Recovers the logs, if a test file can be written and synced.
fn recover(broker: &BrokerContext) -> bool {
    let manager = &broker.replica_manager;
    if let Err(error) =
        broker.disk_reserve.write(|| manager.logs().probe(), StorageError::is_disk_full)
    {
        tracing::debug!(%error, "the log directory does not work yet");
        return false;
    }

    if let Err(error) = manager.recover_logs(&broker.registry.cluster_state()) {
        tracing::error!(%error, "cannot recover the log directory: trying again");
        return false;
    }
    true
}
