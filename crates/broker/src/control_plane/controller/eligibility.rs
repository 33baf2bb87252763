//! Which replica may lead when no in-sync replica can (KIP-966).
//!
//! A replica that returns from a crash, or with a missing or changed log, may have lost records. So
//! it leaves the ISR and the ELR (the eligible leader replicas), even if it is their last member. A
//! partition with an empty ISR gets as its leader:
//!
//! 1. an eligible leader replica, or else
//! 2. the replica with the most complete log, when all replicas have reported their logs.
//!
//! Kafka elects the last known leader in the second case, whatever it has lost. Kafka also elects
//! an eligible leader replica while the last leader is down, which loses that leader's records of
//! acks=1.
//!
//! For example, brokers 1, 2 and 3 have the offsets 0 to 99. Brokers 2 and 3 go down, which leaves
//! broker 1 alone in the ISR. It then loses power, and returns with only 0 to 79. If it led again
//! because it was the last in-sync replica, the others would truncate their logs to match, and
//! destroy the last copies of twenty acknowledged records. The controller cannot know which log is
//! the most complete before it has seen all of them, so the partition stays offline until then,
//! unless an eligible leader replica returns intact or unclean elections are enabled.

use std::sync::Arc;

use milena_protocol::Uuid;

use super::engine::{Batch, ControllerEngine};
use super::{Election, ElectionKind, elect};
use crate::cluster_state::{PartitionRegistration, effective_min_isr};
use crate::metadata_cache::NO_LEADER;
use crate::replica_manager::LeaderlessLog;

impl ControllerEngine {
    /// Whether a broker that joins has all records of a partition that it had when a controller
    /// last saw it.
    pub(super) fn has_intact_log(&self, broker: i32, partition: (Uuid, i32)) -> bool {
        let Some(live) = self.live.get(&broker) else { return false };
        let Some(&last_seen_epoch) = self.state.broker_epochs.get(&broker) else { return false };

        let has_same_registration = last_seen_epoch >= live.epoch;
        has_same_registration || live.intact_logs.contains(partition, last_seen_epoch)
    }

    /// Elects a leader of a partition from the replicas in `isr`, or else as this module describes.
    pub(super) fn elect_leader(
        &self,
        kind: ElectionKind,
        (topic, number): (&str, i32),
        partition: &PartitionRegistration,
        isr: &[i32],
    ) -> Option<Election> {
        let replicas = &partition.replicas;
        let is_eligible = |id| self.is_eligible(id, topic, number);
        if kind == ElectionKind::Preferred {
            return elect(kind, replicas, isr, is_eligible);
        }

        if let Some(election) = elect(ElectionKind::Clean, replicas, isr, is_eligible) {
            return Some(election);
        }

        let is_unclean = kind == ElectionKind::Unclean;
        let may_look_outside_isr = is_unclean || partition.isr.is_empty();
        if may_look_outside_isr
            && let Some(leader) = self.best_outside_isr((topic, number), partition, is_unclean)
        {
            return Some(Election { leader, isr: vec![leader] });
        }

        // As the last resort, an unclean election takes any replica that is alive.
        elect(kind, replicas, isr, is_eligible)
    }

    /// Returns an eligible leader replica, or else the replica with the most complete log. Only an
    /// unclean election compares the logs before all replicas have reported theirs.
    fn best_outside_isr(
        &self,
        (topic, number): (&str, i32),
        partition: &PartitionRegistration,
        is_unclean: bool,
    ) -> Option<i32> {
        let replicas = &partition.replicas;
        // A replica is complete if it has all committed records. A sole replica counts as complete,
        // because no other log could have more.
        let is_complete = |id: &i32| partition.elr.contains(id) || replicas.len() == 1;
        let can_lead = |id: &i32| self.is_eligible(*id, topic, number) && is_complete(id);
        if let Some(leader) = replicas.iter().copied().find(can_lead) {
            return Some(leader);
        }

        let logs = self.reported_logs((topic, number), partition);
        let have_all_reported = logs.len() == replicas.len();
        if !is_unclean && !have_all_reported {
            return None;
        }
        most_complete(&logs, &partition.last_known_elr)
    }

    /// The logs of the eligible replicas, as reported in the current leader epoch.
    fn reported_logs(
        &self,
        (topic, number): (&str, i32),
        partition: &PartitionRegistration,
    ) -> Vec<ReportedLog<'_>> {
        let Some(topic_id) = self.state.topics.get(topic).map(|topic| topic.id) else {
            return Vec::new();
        };

        let mut logs = Vec::new();
        for &id in &partition.replicas {
            if self.is_eligible(id, topic, number)
                && let Some(broker) = self.live.get(&id)
                && let Some(log) = broker.leaderless_logs.get(&(topic_id, number))
                && log.leader_epoch == partition.leader_epoch
            {
                logs.push((id, log));
            }
        }
        logs
    }

    /// Elects the leaders of partitions that have waited for the reports of their replicas.
    pub(super) fn elect_by_reported_logs(&mut self) {
        let mut batch = Batch::default();
        for (name, topic) in &Arc::clone(&self.state).topics {
            for (number, partition) in (0..).zip(&topic.partitions) {
                if !partition.isr.is_empty() {
                    continue;
                }

                let election =
                    self.elect_leader(ElectionKind::Clean, (name, number), partition, &[]);
                if let Some(Election { leader, isr }) = election {
                    tracing::info!(
                        topic = name,
                        number,
                        leader,
                        "elected the replica with the most complete log"
                    );
                    self.set_partition(name, number, partition.with_leader(leader, isr));
                    batch.change(name, number);
                }
            }
        }

        if !batch.is_empty() {
            self.commit(&batch);
        }
    }

    /// Updates the ELR for a change of a partition (Kafka:
    /// `PartitionChangeBuilder.maybePopulateTargetElr`).
    pub(super) fn update_elr(
        &self,
        topic: &str,
        before: &PartitionRegistration,
        next: &mut PartitionRegistration,
    ) {
        let was_complete = |id: &i32| before.isr.contains(id) || before.elr.contains(id);
        let can_advance_high_watermark =
            next.isr.len() >= effective_min_isr(self.min_insync_replicas(topic), &next.replicas);

        // A replica outside the ISR is complete while it has all committed records. That ends when
        // the high watermark can advance without it, or when a replica leads that was not complete
        // itself.
        if next.leader != NO_LEADER && (can_advance_high_watermark || !was_complete(&next.leader)) {
            next.elr = Vec::new();
            next.last_known_elr = Vec::new();
            return;
        }

        let outside_isr = next.replicas.iter().copied().filter(|id| !next.isr.contains(id));
        let (last_known_elr, others): (Vec<_>, Vec<_>) =
            outside_isr.partition(|id| next.last_known_elr.contains(id));
        next.last_known_elr = last_known_elr;
        next.elr = others.into_iter().filter(was_complete).collect();
    }

    fn min_insync_replicas(&self, topic: &str) -> i32 {
        let own =
            self.state.topics.get(topic).and_then(|topic| topic.configs.get("min.insync.replicas"));
        let count = match own {
            Some(value) => value.trim().parse().ok(),
            None => self.default_min_insync_replicas,
        };
        count.unwrap_or(1)
    }

    /// Sets the default of `min.insync.replicas`.
    pub(super) fn set_default_min_insync_replicas(&mut self, count: i32) {
        if self.default_min_insync_replicas.replace(count) == Some(count) {
            return;
        }

        let before = Arc::clone(&self.state);
        before.topics.keys().for_each(|topic| self.apply_min_insync_replicas(topic));
        if !Arc::ptr_eq(&before, &self.state) {
            self.commit(&Batch { configs_changed: true, ..Batch::default() });
        }
    }

    /// Clears the ELRs of partitions whose high watermark can advance after a change of the
    /// setting.
    pub(super) fn apply_min_insync_replicas(&mut self, name: &str) {
        let Some(topic) = self.state.topics.get(name).cloned() else { return };
        for (number, partition) in (0..).zip(&topic.partitions) {
            if !partition.elr.is_empty() || !partition.last_known_elr.is_empty() {
                // `set_partition` recomputes the ELR.
                self.set_partition(name, number, partition.clone());
            }
        }
    }
}

/// A broker id, and the log of its replica.
type ReportedLog<'a> = (i32, &'a LeaderlessLog);

/// The replica with the most committed records.
///
/// The replicas in `last_known_elr` once had all committed records, so the longest of their logs is
/// the baseline. Another log can win only if it contains that baseline, because it may end with
/// records that a later leader has replaced, even in a higher epoch. `tests/most_complete_log.rs`
/// checks this rule against all small partitions.
pub(super) fn most_complete(logs: &[ReportedLog<'_>], last_known_elr: &[i32]) -> Option<i32> {
    let base = longest(logs, |(id, _)| last_known_elr.contains(id));
    let (best_id, best) =
        longest(logs, |(_, log)| base.is_none_or(|(_, base)| contains(log, base)))?;

    // If the best log is damaged, prefer an undamaged one that reaches past the start of the damage
    // and has everything that the best one knows to be committed.
    let fills_gap = |(_, log): &ReportedLog<'_>| {
        let reaches_gap = best.damaged_from.is_some_and(|from| log.end_offset > from);
        reaches_gap && log.damaged_from.is_none() && log.end_offset >= best.high_watermark
    };
    match longest(logs, fills_gap) {
        Some((id, _)) => Some(id),
        None => Some(best_id),
    }
}

/// Returns the longest of the selected logs, or the first one among equals. Logs that reach the
/// highest reported high watermark come first; then the last leader epoch decides, and then the end
/// offset.
fn longest<'a>(
    logs: &[ReportedLog<'a>],
    is_selected: impl Fn(&ReportedLog<'a>) -> bool,
) -> Option<ReportedLog<'a>> {
    let selected = || logs.iter().copied().filter(&is_selected);
    // A log that retention has emptied may have no epoch, and still be ahead of the others. So the
    // epoch is compared only among the logs that reach the highest high watermark.
    let committed = selected().map(|(_, log)| log.high_watermark).max()?;

    // `max_by_key` returns the last one among equals, hence `rev`.
    let (best_id, best) = selected().rev().max_by_key(|(_, log)| {
        let end = log.end_offset;
        let is_emptied = log.start_offset == end && end > 0;
        let kept_entry = if is_emptied { log.epochs.last() } else { None };
        let last_epoch = kept_entry.map(|entry| entry.epoch).or_else(|| epoch_before(log, end));
        (end >= committed, last_epoch, end, log.size, log.start_offset)
    })?;

    // If the best log ends at `committed` but does not know that its last records are committed, a
    // later leader may have replaced them. A log that was emptied at the same offset is safer,
    // because it lacks only records that retention has deleted.
    let is_emptied =
        |(_, log): &ReportedLog<'a>| log.start_offset == committed && log.end_offset == committed;
    let is_doubtful = best.end_offset == committed && best.high_watermark < committed;
    if is_doubtful && let Some(emptied) = selected().find(is_emptied) {
        return Some(emptied);
    }

    Some((best_id, best))
}

/// Whether the reports prove that `log` has the records of `base`, or has deleted them.
///
/// Without proof, this returns false, and the baseline becomes the leader, as it would in Kafka.
/// Wrongly returning true would be far worse: the other log would replace committed records even if
/// the baseline has lost nothing.
fn contains(log: &LeaderlessLog, base: &LeaderlessLog) -> bool {
    let end = base.end_offset;
    let last_epoch = epoch_before(base, base.end_offset);
    // A follower that fetched compacted records may have other start offsets for their epochs, so
    // the epochs at `end` can differ although the history is the same. A high watermark beyond
    // `end`, in the same or a later epoch, is proof too.
    let has_committed_more =
        log.high_watermark > end && epoch_before(log, log.end_offset) >= last_epoch;

    let has_same_end = match last_epoch {
        Some(_) => epoch_before(log, end) == last_epoch,
        None => continues_emptied(log, base),
    };

    log.end_offset >= end && (has_same_end || has_committed_more || log.start_offset >= end)
}

/// Whether `log` provably belongs to the same history as a log without records.
///
/// A log that retention has emptied keeps at most one epoch: that of its last record, or that of
/// the next one. Two logs with the same epoch at an offset are equal up to there. So if a log was
/// emptied at offset 2 in epoch 5, another one continues it if its record 1 or its record 2 has
/// epoch 5. Epochs that merely fit around it prove nothing: a log with the epochs 4, 4 and 6 may
/// come from a leader of epoch 6 that has never fetched record 1 of epoch 5, and was deposed before
/// it had committed anything.
fn continues_emptied(log: &LeaderlessLog, emptied: &LeaderlessLog) -> bool {
    let end = emptied.end_offset;
    let around_end = [epoch_before(log, end), epoch_before(log, end + 1)];
    let shares_epoch =
        emptied.epochs.first().is_some_and(|entry| around_end.contains(&Some(entry.epoch)));
    shares_epoch || log.high_watermark >= end
}

/// The leader epoch of the last record before `offset`.
fn epoch_before(log: &LeaderlessLog, offset: i64) -> Option<i32> {
    log.epochs.iter().rev().find(|entry| entry.start_offset < offset).map(|entry| entry.epoch)
}

#[cfg(test)]
mod tests {
    use milena_storage::EpochEntry;

    use super::*;

    /// A log with one record for each digit, which is its leader epoch.
    fn log(records: &str) -> LeaderlessLog {
        let entry = |(start_offset, digit)| EpochEntry { epoch: i32::from(digit), start_offset };
        let mut epochs: Vec<_> = (0..).zip(records.bytes()).map(entry).collect();
        epochs.dedup_by_key(|entry| entry.epoch);
        LeaderlessLog { end_offset: records.len() as i64, epochs, ..LeaderlessLog::default() }
    }

    #[test]
    fn elections_72_most_complete_log_wins() {
        let emptied =
            LeaderlessLog { start_offset: 5, end_offset: 5, high_watermark: 5, ..log("") };
        let emptied_in = |digit| LeaderlessLog {
            epochs: vec![EpochEntry { epoch: i32::from(digit), start_offset: 5 }],
            ..emptied.clone()
        };
        let with_gap = LeaderlessLog { damaged_from: Some(1), high_watermark: 3, ..log("0000") };
        let damaged = |from, records| LeaderlessLog { damaged_from: Some(from), ..log(records) };
        let committed = |high_watermark, records| LeaderlessLog { high_watermark, ..log(records) };
        for (case, first, second, last_known_elr, leader) in [
            ("equal", log("001"), log("001"), &[1, 2][..], 1),
            ("empty", log(""), log("001"), &[1], 2),
            ("shortened", log("00"), log("001"), &[1], 2),
            ("later epoch", log("0000"), log("001"), &[1, 2], 2),
            ("replaced records", log("001"), log("0000"), &[1], 1),
            ("replaced records of a later epoch", log("00"), log("011"), &[1], 1),
            ("emptied by retention", log("001"), emptied.clone(), &[1, 2], 2),
            (
                "emptied, and the other log has replaced records",
                log("00000"),
                emptied.clone(),
                &[1, 2],
                2,
            ),
            ("emptied in a later epoch", log("000000"), emptied_in(b'1'), &[1, 2], 2),
            ("emptied in the same epoch", log("000000"), emptied_in(b'0'), &[1, 2], 1),
            (
                "emptied, and the other log is of a deposed leader",
                log("000000"),
                emptied_in(b'1'),
                &[2],
                2,
            ),
            (
                "emptied, and the other log diverges in a later epoch",
                log("011111"),
                emptied_in(b'0'),
                &[2],
                2,
            ),
            (
                "emptied, and the other log continues its epoch",
                log("011111"),
                emptied_in(b'1'),
                &[2],
                1,
            ),
            (
                "emptied, and the other log has a next epoch",
                log("000002"),
                emptied_in(b'0'),
                &[2],
                1,
            ),
            (
                "emptied in an epoch that the other log lacks",
                log("000002"),
                emptied_in(b'1'),
                &[2],
                2,
            ),
            (
                "the same, but the other log is committed",
                committed(5, "000002"),
                emptied_in(b'1'),
                &[2],
                1,
            ),
            ("emptied in an unknown epoch", log("000000"), emptied.clone(), &[2], 2),
            (
                "the same, but the other log is committed",
                committed(5, "000000"),
                emptied.clone(),
                &[2],
                1,
            ),
            ("gap", with_gap.clone(), log("000"), &[1], 2),
            ("gap, but the other log is far behind", with_gap, log("00"), &[1], 1),
            ("gap where the other log ends", damaged(2, "0000"), log("00"), &[1], 1),
            ("gap in both logs", damaged(1, "0000"), damaged(2, "000"), &[1], 1),
            ("other start offsets of the epochs", log("001"), committed(4, "0001"), &[1], 2),
            ("nothing more committed", log("001"), committed(3, "0001"), &[1], 1),
            ("more committed in an older epoch", log("001"), committed(4, "0000"), &[1], 1),
        ] {
            assert_eq!(
                most_complete(&[(1, &first), (2, &second)], last_known_elr),
                Some(leader),
                "{case}"
            );
        }
    }
}
