//! Deletes the records of `__share_group_state` that snapshots have replaced.

use std::collections::BTreeMap;
use std::sync::Arc;

use milena_protocol::ErrorCode;
use tokio::time::sleep;

use crate::coordinator::runtime::OperationKey;
use crate::coordinator::share::snapshot_after;
use crate::metadata_cache::SHARE_STATE_TOPIC;
use crate::node::context::BrokerContext;
use crate::replica_manager::{Partition, error_code};
use crate::tasks::blocking;

/// Every share.coordinator.state.topic.prune.interval.ms, prunes the partitions that this broker
/// leads, if they have grown.
pub(crate) async fn prune_state_topic(broker: Arc<BrokerContext>) {
    let mut pruned_ends = BTreeMap::new();
    loop {
        sleep(broker.shares.config.state_topic.prune_interval).await;

        let led: Vec<_> = broker.replica_manager.led_partitions(SHARE_STATE_TOPIC).collect();
        for (number, (log, led_since)) in led {
            let pruned_end = pruned_ends.entry(number).or_insert(0);
            if *pruned_end == log.reader().log_end_offset() {
                continue;
            }

            match prune(&broker, log, led_since).await {
                Ok(end) => *pruned_end = end,
                Err(error) => tracing::debug!(number, %error, "cannot prune {SHARE_STATE_TOPIC}"),
            }
        }
    }
}

/// Writes a snapshot of each state, and deletes all records before them. Returns the old log end
/// offset plus the number of snapshots, so that the caller can tell whether anything else has been
/// written since.
async fn prune(
    broker: &BrokerContext,
    log: Arc<Partition>,
    led_since: i32,
) -> Result<i64, ErrorCode> {
    let replaced_end = log.reader().log_end_offset();
    let mut pruned_end = replaced_end;
    let mut last_key = None;

    // Each operation writes the snapshots of some states, and the next one continues after the last
    // key.
    loop {
        let written = broker.share_coordinator.submit(
            log.name().partition,
            OperationKey::All,
            |context, to| {
                snapshot_after(context, to, last_key);
            },
        );
        let mut keys = written.await.receive().await?;
        pruned_end += keys.len() as i64;
        last_key = keys.pop();
        if last_key.is_none() {
            break;
        }
    }

    // Stop if this broker has lost the leadership meanwhile, because it may then have truncated the
    // log to before `replaced_end`.
    if log.leads_since() != Some(led_since) {
        return Err(ErrorCode::NOT_COORDINATOR);
    }

    let deleted = blocking(move || {
        // Flush the snapshots first. Otherwise a power failure could lose the snapshots after the
        // old records are gone.
        let end = log.reader().log_end_offset();
        log.log().log().lock().flush(end).map_err(|error| error_code(&error))?;
        log.delete_records(replaced_end).and(Ok(pruned_end))
    });
    deleted.await.unwrap_or(Err(ErrorCode::NOT_COORDINATOR))
}
