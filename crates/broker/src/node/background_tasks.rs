//! [`Background`]: the periodic tasks of a broker: retention, compaction, checkpoints, replication, group timeouts, and flushes.

use std::sync::Arc;
use std::time::Duration;

use milena_storage::FsyncPolicy;
use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::context::BrokerContext;
use super::log_dir_failure::LogDirFailureHandler;
use super::{share_groups, transactions};
use crate::replica_manager::{Replication, ReplicationDeps};
use crate::tasks::{MAX_TIMEOUT, TaskSet, blocking};

/// The tasks. They end on drop.
#[derive(Debug)]
pub(crate) struct Background {
    tasks: Vec<JoinHandle<()>>,
    request_tasks: Arc<TaskSet>,
    _replication: Replication,
}

impl Background {
    pub(crate) fn start(node: &Arc<BrokerContext>) -> Self {
        let mut tasks = vec![
            node.gate.spawn(every(node.config.retention_check_interval, node.clone(), |node| {
                node.replica_manager.delete_old_segments();
            })),
            node.gate.spawn(every(node.config.producer_id_expiration_check_interval, node.clone(), |node| {
                node.replica_manager.remove_expired_producers();
            })),
            node.gate.spawn(clean_logs(node.clone())),
            node.gate.spawn(every(node.config.flush_offset_checkpoint_interval, node.clone(), |node| {
                // The logs of a failed directory are recovered from the last checkpoint.
                if node.replica_manager.is_offline() {
                    return;
                }
                if let Err(error) = node.replica_manager.logs().checkpoint() {
                    tracing::warn!(%error, "cannot write the checkpoints: a recovery will take longer");
                }
            })),
            node.gate.spawn(every(node.config.high_watermark_checkpoint_interval, node.clone(), |node| {
                node.replica_manager.checkpoint_high_watermarks();
            })),
            node.gate.spawn(every(node.config.replica_lag_time_max / 2, node.clone(), |node| {
                node.replica_manager.shrink_isrs();
            })),
        ];
        tasks.push(node.gate.spawn(LogDirFailureHandler::new(node.clone()).run()));
        let groups = node.clone();
        tasks.push(node.gate.spawn(async move { groups.groups.runtime().run().await }));
        let coordinator = Arc::clone(node);
        tasks.push(node.gate.spawn(async move { coordinator.transactions.runtime().run().await }));
        tasks.push(node.gate.spawn(transactions::send_markers(Arc::clone(node))));
        tasks.push(node.gate.spawn(transactions::report_hanging(Arc::clone(node))));
        let shares = Arc::clone(node);
        tasks.push(node.gate.spawn(async move { shares.share_coordinator.run().await }));
        tasks.push(node.gate.spawn(share_groups::prune_state_topic(Arc::clone(node))));
        if node.config.auto_leader_rebalance {
            tasks.push(node.gate.spawn(node.controller.clone().run_timeouts()));
        }
        if let FsyncPolicy::Interval(wait) = node.config.fsync {
            tasks.push(node.gate.spawn(every(wait, node.clone(), |node| {
                if let Err(error) = node.replica_manager.logs().flush_due(node.clock.now_ms()) {
                    tracing::error!(%error, "cannot sync a log");
                }
            })));
        }
        let _replication = Replication::start(ReplicationDeps {
            replica_manager: node.replica_manager.clone(),
            metadata_cache: node.metadata_cache.clone(),
            listener: node.config.inter_broker_listener().to_owned(),
            gate: node.gate.clone(),
            connector: node.connector.clone(),
        });
        Self { tasks, request_tasks: Arc::clone(&node.request_tasks), _replication }
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.request_tasks.stop();
        for task in &self.tasks {
            task.abort();
        }
    }
}

/// A change of `log.cleaner.backoff.ms` counts from the next pause.
async fn clean_logs(node: Arc<BrokerContext>) {
    loop {
        let dynamic = node.configs.broker_value("log.cleaner.backoff.ms").map(Duration::from_millis);
        sleep(
            dynamic.unwrap_or(node.config.log_cleaner_backoff).clamp(Duration::from_millis(1), MAX_TIMEOUT),
        )
        .await;
        let node = Arc::clone(&node);
        if blocking(move || node.replica_manager.clean_logs()).await.is_err() {
            return;
        }
    }
}

/// Runs `work` on a blocking thread once in each `period`, never concurrently.
async fn every(period: Duration, node: Arc<BrokerContext>, work: fn(&BrokerContext)) {
    let mut ticks = interval(period.clamp(Duration::from_millis(1), MAX_TIMEOUT));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // The first tick completes at once. Skip it, so that the first run is after one period.
    ticks.tick().await;
    loop {
        ticks.tick().await;
        let node = node.clone();
        if blocking(move || work(&node)).await.is_err() {
            return;
        }
    }
}
