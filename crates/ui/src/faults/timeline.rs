//! [`Timeline`]: the leaders of the probe's partitions over time, and the effect of each fault. It
//! does no I/O.

use std::collections::{BTreeMap, VecDeque};

use milena_control::{Command, ReportedFault, WatchedCluster};
use serde::Serialize;
use serde_json::{Value, json};

use super::probe::Waits;

/// The time span of the chart.
const BAND_MS: i64 = 60_000;
const MAX_CHANGES: usize = 100;
/// How long after a fault's end the waits of records are still attributed to it. Records that a
/// fault has held up are acknowledged only afterwards.
const AFTERMATH_MS: i64 = 5_000;

/// The state of a partition from a time on.
#[derive(Serialize)]
struct BandSegment {
    at: i64,
    /// `None` also while the leader is silent.
    leader: Option<i32>,
    #[serde(skip)]
    isr: Vec<i32>,
}

/// The effect of a fault on one partition.
#[derive(Serialize)]
struct PartitionEffect {
    /// The role of the broken broker when the fault began: `leader`, `follower` or `none`.
    role: &'static str,
    longest_wait_ms: f64,
    /// The records that got an error.
    failed: u64,
    /// When another broker became the leader in place of the broken one.
    moved_at: Option<i64>,
}

#[derive(Default)]
pub(super) struct Timeline {
    pub(super) report: WatchedCluster,
    /// For each partition, its leaders and ISRs over time. The chart draws each as a band.
    bands: Vec<VecDeque<BandSegment>>,
    /// By the fault's handle. Only for faults that began while the probe ran.
    effects: BTreeMap<u64, Vec<PartitionEffect>>,
    changes: VecDeque<Value>,
    probing_since: Option<i64>,
}

impl Timeline {
    /// Returns the changes of leaders and ISRs, with the names of their events.
    pub(super) fn apply(&mut self, report: WatchedCluster) -> Vec<(&'static str, Value)> {
        let mut changes = Vec::new();
        for (id, (old, new)) in self.report.partitions.iter().zip(&report.partitions).enumerate() {
            for (kind, old, new) in [
                ("leaders", json!(old.leader), json!(new.leader)),
                ("isr", json!(old.isr), json!(new.isr)),
            ] {
                if old != new {
                    let change = json!({
                        "kind": kind,
                        "partition": id,
                        "old": old,
                        "new": new,
                        "at": report.at,
                    });
                    changes.push((kind, change));
                }
            }
        }

        self.changes.extend(changes.iter().map(|(_, change)| change.clone()));
        self.changes.drain(..self.changes.len().saturating_sub(MAX_CHANGES));

        self.report = report;
        self.update_effects();
        self.extend_bands();
        changes
    }

    fn update_effects(&mut self) {
        let WatchedCluster { at, faults, partitions, .. } = &self.report;
        self.effects.retain(|id, _| faults.iter().any(|fault| fault.fault == *id));

        let Some(probing_since) = self.probing_since else { return };
        for fault in faults.iter().filter(|fault| probing_since <= fault.began_at) {
            let new_effect = |band| PartitionEffect {
                role: role_in(band, fault),
                longest_wait_ms: 0.0,
                failed: 0,
                moved_at: None,
            };
            let effects = self
                .effects
                .entry(fault.fault)
                .or_insert_with(|| self.bands.iter().map(new_effect).collect());

            for (effect, partition) in effects.iter_mut().zip(partitions) {
                let has_moved = effect.role == "leader"
                    && partition.leader.is_some()
                    && partition.leader != fault.command.broker();
                if has_moved && fault.ended_at.is_none() {
                    effect.moved_at.get_or_insert(*at);
                }
            }
        }
    }

    fn extend_bands(&mut self) {
        let WatchedCluster { at, partitions, .. } = &self.report;
        let silent = silent_brokers(&self.report);
        self.bands.resize_with(partitions.len(), VecDeque::new);

        for (band, partition) in self.bands.iter_mut().zip(partitions) {
            let leader = partition.leader.filter(|leader| !silent.contains(leader));
            if band.back().is_none_or(|last| last.leader != leader || last.isr != partition.isr) {
                band.push_back(BandSegment { at: *at, leader, isr: partition.isr.clone() });
            }

            while band.get(1).is_some_and(|next| next.at < at - BAND_MS) {
                band.pop_front();
            }
        }
    }

    /// Takes the waits of each partition in the interval that ends `now`.
    pub(super) fn add_waits(&mut self, now: i64, partitions: &[Waits]) {
        self.probing_since.get_or_insert(now);

        for fault in &self.report.faults {
            if fault.ended_at.is_some_and(|end| now >= end + AFTERMATH_MS) {
                continue;
            }

            for (effect, waits) in
                self.effects.get_mut(&fault.fault).into_iter().flatten().zip(partitions)
            {
                // Count only the part of a wait that came after the start of the fault.
                let wait_ms = waits.longest_ms.min((now - fault.began_at) as f64);
                effect.longest_wait_ms = effect.longest_wait_ms.max(wait_ms);
                effect.failed += u64::from(waits.failed);
            }
        }
    }

    /// Whether a fault is active, or has ended within the time of the chart.
    pub(super) fn has_recent_fault(&self) -> bool {
        self.report
            .faults
            .iter()
            .any(|fault| fault.ended_at.is_none_or(|end| self.report.at < end + BAND_MS))
    }

    pub(super) fn to_json(&self) -> Value {
        json!({
            "brokers": self.report.brokers,
            "faults": self.report.faults,
            "effects": self.effects,
            "bands": self.bands,
            "changes": self.changes,
            "probing": self.probing_since.is_some(),
        })
    }
}

/// Returns the brokers that cannot work as leaders, although the controller may not have replaced
/// them yet.
fn silent_brokers(cluster: &WatchedCluster) -> Vec<i32> {
    let mut silent = Vec::new();
    for fault in cluster.faults.iter().filter(|fault| fault.ended_at.is_none()) {
        match fault.command {
            Command::Kill { broker }
            | Command::Pause { broker }
            | Command::BlackHole { broker } => {
                silent.push(broker);
            }
            // The faults of a scenario show only in the states of the brokers.
            Command::Play { .. } => {
                let away = cluster
                    .brokers
                    .iter()
                    .filter(|broker| broker.state != "running" || broker.black_hole);
                silent.extend(away.map(|broker| broker.broker));
            }
            _ => {}
        }
    }
    silent
}

/// Takes the role from the partition's history, because a clean shutdown is reported only after
/// leadership has moved away from the broker.
fn role_in(band: &VecDeque<BandSegment>, fault: &ReportedFault) -> &'static str {
    match (band.iter().rfind(|segment| segment.at <= fault.began_at), fault.command.broker()) {
        (Some(segment), Some(broker)) if segment.leader == Some(broker) => "leader",
        (Some(segment), Some(broker)) if segment.isr.contains(&broker) => "follower",
        _ => "none",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Broker 2 dies at 100. Broker 3 leads its partition from 1100 on.
    fn timeline() -> Value {
        let mut timeline = Timeline::default();
        let fault = json!([{ "fault": 7, "command": "black-hole", "broker": 2, "began_at": 100 }]);
        for (at, leader, waits) in
            [(0, 2, [5000.0; 3]), (110, 2, [1.0; 3]), (1100, 3, [900.0, 1000.0, 3.0])]
        {
            let partitions = json!([{ "leader": 1, "isr": [1, 2] }, { "leader": leader, "isr": [leader] }, { "leader": 3, "isr": [3, 1] }]);
            let faults = if at == 0 { json!([]) } else { fault.clone() };
            let report = json!({ "at": at, "brokers": [], "clients": [], "faults": faults, "partitions": partitions });
            timeline.apply(serde_json::from_value(report).unwrap());
            timeline.add_waits(
                at,
                &waits.map(|longest_ms| Waits { longest_ms, acknowledged: 0, failed: 1 }),
            );
        }
        timeline.to_json()
    }

    #[test]
    fn ui_16_effects_keep_the_roles_from_the_start_of_the_fault() {
        let expected = json!([
            { "role": "follower", "longest_wait_ms": 900.0, "failed": 2, "moved_at": null },
            { "role": "leader", "longest_wait_ms": 1000.0, "failed": 2, "moved_at": 1100 },
            { "role": "none", "longest_wait_ms": 3.0, "failed": 2, "moved_at": null },
        ]);
        assert_eq!(timeline()["effects"]["7"], expected);
    }

    #[test]
    fn ui_17_silent_leader_is_no_leader() {
        let expected = json!([{ "at": 0, "leader": 2 }, { "at": 110, "leader": null }, { "at": 1100, "leader": 3 }]);
        assert_eq!(timeline()["bands"][1], expected);
    }
}
