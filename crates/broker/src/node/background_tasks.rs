//! [`Background`]: the periodic tasks of a broker: retention, compaction, checkpoints, replication,
//! group timeouts, and flushes.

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

/// The background tasks of a broker. They are aborted when this is dropped.
#[derive(Debug)]
pub(crate) struct Background {
    tasks: Vec<JoinHandle<()>>,
    request_tasks: Arc<TaskSet>,
    _replication: Replication,
}

impl Background {
    pub(crate) fn start(broker: &Arc<BrokerContext>) -> Self {
        let config = &broker.config;
        let spawn_every = |period: Duration, work: fn(&BrokerContext)| {
            broker.gate.spawn(every(period, Arc::clone(broker), work))
        };

        let mut tasks = vec![
            spawn_every(config.retention_check_interval, |broker| {
                broker.replica_manager.delete_old_segments();
            }),
            spawn_every(config.producer_id_expiration_check_interval, |broker| {
                broker.replica_manager.remove_expired_producers();
            }),
            broker.gate.spawn(clean_logs(Arc::clone(broker))),
            spawn_every(config.flush_offset_checkpoint_interval, write_checkpoints),
            spawn_every(config.high_watermark_checkpoint_interval, |broker| {
                broker.replica_manager.checkpoint_high_watermarks();
            }),
            // As in Kafka, check twice per lag time, so that a follower leaves the ISR after at
            // most 1.5 times that time.
            spawn_every(config.replica_lag_time_max / 2, |broker| {
                broker.replica_manager.shrink_isrs();
            }),
            broker.gate.spawn(LogDirFailureHandler::new(Arc::clone(broker)).run()),
        ];

        let groups = broker.clone();
        tasks.push(broker.gate.spawn(async move { groups.groups.runtime().run().await }));

        let coordinator = Arc::clone(broker);
        tasks
            .push(broker.gate.spawn(async move { coordinator.transactions.runtime().run().await }));
        tasks.push(broker.gate.spawn(transactions::send_markers(Arc::clone(broker))));
        tasks.push(broker.gate.spawn(transactions::report_hanging(Arc::clone(broker))));

        let shares = Arc::clone(broker);
        tasks.push(broker.gate.spawn(async move { shares.share_coordinator.run().await }));
        tasks.push(broker.gate.spawn(share_groups::prune_state_topic(Arc::clone(broker))));

        if broker.config.auto_leader_rebalance {
            tasks.push(broker.gate.spawn(broker.controller.clone().run_timeouts()));
        }
        if let FsyncPolicy::Interval(wait) = broker.config.fsync {
            tasks.push(spawn_every(wait, |broker| {
                if let Err(error) = broker.replica_manager.logs().flush_due(broker.clock.now_ms()) {
                    tracing::error!(%error, "cannot sync a log");
                }
            }));
        }

        let _replication = Replication::start(ReplicationDeps {
            replica_manager: broker.replica_manager.clone(),
            metadata_cache: broker.metadata_cache.clone(),
            listener: broker.config.inter_broker_listener().to_owned(),
            gate: broker.gate.clone(),
            connector: broker.connector.clone(),
        });
        Self { tasks, request_tasks: Arc::clone(&broker.request_tasks), _replication }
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

fn write_checkpoints(broker: &BrokerContext) {
    // Do nothing while the directory is offline. The logs of a failed directory are recovered from
    // the last checkpoint.
    if broker.replica_manager.is_offline() {
        return;
    }

    if let Err(error) = broker.replica_manager.logs().checkpoint() {
        tracing::warn!(%error, "cannot write the checkpoints: a recovery will take longer");
    }
}

/// Compacts the logs periodically. A change of `log.cleaner.backoff.ms` takes effect with the next
/// pause.
async fn clean_logs(broker: Arc<BrokerContext>) {
    if !broker.config.log_cleaner_enable {
        return;
    }

    loop {
        let dynamic =
            broker.configs.broker_value("log.cleaner.backoff.ms").map(Duration::from_millis);
        let backoff = dynamic.unwrap_or(broker.config.log_cleaner_backoff);
        sleep(backoff.clamp(Duration::from_millis(1), MAX_TIMEOUT)).await;

        let broker = Arc::clone(&broker);
        if blocking(move || broker.replica_manager.clean_logs()).await.is_err() {
            return;
        }
    }
}

/// Runs `work` on a blocking thread once in each `period`, never concurrently.
async fn every(period: Duration, broker: Arc<BrokerContext>, work: fn(&BrokerContext)) {
    let mut ticks = interval(period.clamp(Duration::from_millis(1), MAX_TIMEOUT));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

    // The first tick completes at once. Skip it, so that the first run is after one period.
    ticks.tick().await;

    loop {
        ticks.tick().await;
        let broker = broker.clone();
        if blocking(move || work(&broker)).await.is_err() {
            return;
        }
    }
}
