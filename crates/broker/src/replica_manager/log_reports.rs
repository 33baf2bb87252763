//! What a broker reports about its logs, so that the controller elects no replica that has lost
//! records (KIP-966).

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::Uuid;
use milena_storage::{EpochEntry, LogIntegrity, StorageError, TopicPartition};

use super::{Partition, ReplicaManager};
use crate::cluster_state::{ClusterState, PartitionRegistration};
use crate::metadata_cache::NO_LEADER;

/// Maximum number of partitions in a warning.
const MAX_NAMED_PARTITIONS: usize = 10;

/// The logs of a broker that have lost nothing. By default, there are none.
///
/// A log is intact only relative to a broker epoch, which the controller compares with the last one
/// that it has seen. So a directory from a backup does not count as intact, and neither does one
/// that lost records before its last clean shutdown without the controller noticing.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct IntactLogs {
    /// The broker epoch since which all logs are open. `None` for the first registration after they
    /// were opened.
    pub(crate) open_since: Option<i64>,
    /// The broker epoch of the last clean shutdown.
    pub(crate) clean_shutdown_epoch: Option<i64>,
    /// The partitions whose logs were opened as that shutdown left them, by topic id and number.
    pub(crate) unchanged: BTreeSet<(Uuid, i32)>,
}

impl IntactLogs {
    /// Whether the log has all records that it had in `broker_epoch`.
    pub(crate) fn contains(&self, partition: (Uuid, i32), broker_epoch: i64) -> bool {
        let has_stayed_open = self.open_since.is_some_and(|since| since <= broker_epoch);
        let was_closed_cleanly = self.clean_shutdown_epoch == Some(broker_epoch);
        has_stayed_open || (was_closed_cleanly && self.unchanged.contains(&partition))
    }
}

/// The logs of a broker's partitions without a leader, by topic id and number.
pub(crate) type LeaderlessLogs = BTreeMap<(Uuid, i32), LeaderlessLog>;

/// The log of a replica without a leader. Its end does not change within the leader epoch.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct LeaderlessLog {
    /// The current leader epoch, in which the partition has no leader.
    pub(crate) leader_epoch: i32,
    /// The log start offset.
    pub(crate) start_offset: i64,
    /// The log end offset.
    pub(crate) end_offset: i64,
    /// The high watermark. After a crash, it comes from the last checkpoint.
    pub(crate) high_watermark: i64,
    /// Size of all segments in bytes.
    pub(crate) size: u64,
    /// The offset from which records are known to be missing.
    pub(crate) damaged_from: Option<i64>,
    /// The leader epochs of the records, oldest first.
    pub(crate) epochs: Vec<EpochEntry>,
}

impl ReplicaManager {
    /// The logs that were opened as the last clean shutdown left them. Warns of lost logs. Call it
    /// at the start. Blocking.
    pub(crate) fn find_intact_logs(&self, state: &ClusterState) -> IntactLogs {
        let mut unchanged = BTreeSet::new();
        let mut missing = Vec::new();
        let mut new_or_missing = Vec::new();

        for (name, topic) in &state.topics {
            let own = (0..)
                .zip(&topic.partitions)
                .filter(|(_, state)| state.replicas.contains(&self.node_id));
            for (number, partition) in own {
                let name = TopicPartition::new(name.as_str(), number);
                // A missing log is alarming only if this replica is known to have had all committed
                // records. Any other replica may have been assigned while this broker was down, and
                // in any case the partition does not depend on it.
                let had_all_records = [&partition.isr, &partition.elr, &partition.last_known_elr]
                    .iter()
                    .any(|replicas| replicas.contains(&self.node_id));
                match self.logs.get(&name).map(|log| log.log().lock().integrity()) {
                    Some(LogIntegrity::Intact) => {
                        unchanged.insert((topic.id, number));
                    }
                    Some(_) => {}
                    None if had_all_records => missing.push(name.to_string()),
                    None => new_or_missing.push(name.to_string()),
                }
            }
        }

        if !new_or_missing.is_empty() {
            let count = new_or_missing.len();
            new_or_missing.truncate(MAX_NAMED_PARTITIONS);
            tracing::info!(
                count,
                first = new_or_missing.join(" "),
                "replicas outside the ISR have no log yet: they fetch it from their leaders"
            );
        }

        if !missing.is_empty() {
            let dir = self.logs.dir().display();
            let count = missing.len();
            missing.truncate(MAX_NAMED_PARTITIONS);
            tracing::warn!(
                %dir,
                count,
                first = missing.join(" "),
                "logs are missing: their records are lost unless another replica has them"
            );
        }

        IntactLogs {
            open_since: None,
            clean_shutdown_epoch: self.logs.clean_shutdown_epoch(),
            unchanged,
        }
    }

    /// Describes the logs of the partitions that have no leader. Blocking.
    pub(crate) fn leaderless_logs(&self) -> LeaderlessLogs {
        let mut logs = LeaderlessLogs::new();

        for partition in &self.partitions() {
            let (leader, _) = partition.leader();
            if leader != NO_LEADER {
                continue;
            }

            let log = partition.log().log().lock();
            let described = LeaderlessLog {
                leader_epoch: partition.leader_epoch(),
                start_offset: log.log_start_offset(),
                end_offset: log.log_end_offset(),
                high_watermark: partition.high_watermark(),
                size: log.size(),
                damaged_from: match log.integrity() {
                    LogIntegrity::Damaged { from_offset } => Some(from_offset),
                    LogIntegrity::Intact | LogIntegrity::Unverified => None,
                },
                epochs: log.leader_epochs().entries().to_vec(),
            };
            logs.insert((partition.topic_id(), partition.name().partition), described);
        }

        logs
    }

    /// Truncates a damaged log before it follows its first leader, so that it fetches the missing
    /// records. It would otherwise join the ISR without them. Blocking.
    pub(super) fn repair_damage(&self, partition: &Partition, next: &PartitionRegistration) {
        if next.leader == NO_LEADER {
            return;
        }

        let (integrity, before) = {
            let log = partition.log().log().lock();
            (log.integrity(), log.checkpointed_offsets())
        };
        let LogIntegrity::Damaged { from_offset } = integrity else { return };

        // If the controller has kept or elected this replica as in sync, its log is the best one
        // left. It is then kept as it is, and only the damage marker is removed.
        if !next.isr.contains(&self.node_id) {
            let truncated =
                partition.truncate_to(partition.leader_epoch(), from_offset, self.clock.now_ms());
            if truncated.is_err() {
                // The log reports a failure of the disk itself, and its directory goes offline.
                return;
            }
            if let Err(error) = self.logs.checkpoint_truncation(partition.log(), before) {
                tracing::error!(
                    partition = %partition.name(),
                    %error,
                    "cannot write the checkpoints after a truncation"
                );
            }
        }

        if let Err(error) = partition.log().log().lock().clear_damage() {
            tracing::error!(
                partition = %partition.name(),
                %error,
                "cannot remove the marker of a damaged log"
            );
        }
    }

    /// Closes all logs, so that the next start finds them intact. Blocking.
    pub(crate) fn close_logs(&self) -> Result<(), StorageError> {
        self.checkpoint_high_watermarks();
        // If the directory is offline, do not save the broker epoch, so that the next start does
        // not report the logs as intact. The recovery of a failed directory may have truncated logs
        // in this broker epoch.
        self.logs.shutdown_in_epoch((!self.is_offline()).then(|| self.broker_epoch()))
    }
}
