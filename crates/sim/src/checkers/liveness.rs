//! Checks that the cluster works again when all faults are healed: new records are delivered, and all replicas become equal.

use std::time::Duration;

use crate::history::{History, Outcome};

/// How long the cluster may need to recover: one or two session timeouts and an election.
const RECOVERY: Duration = Duration::from_secs(12);

pub(super) fn check(history: &History) -> Vec<String> {
    let mut violations = Vec::new();
    if history.calm_at.is_none() {
        violations.push("no calm: long after everything was healed, not every replica is in sync".to_owned());
    }
    let recovery_deadline = history.healed_at + RECOVERY;
    for producer in 0..history.producers {
        if !history.sent.iter().any(|sent| sent.producer == producer && sent.at > recovery_deadline) {
            violations.push(format!("silent: producer {producer} sends nothing though all is well"));
        }
    }
    for sent in &history.sent {
        match &sent.outcome {
            None => violations.push(format!("no outcome: {sent:?}")),
            Some((_, Outcome::Failed(error))) if sent.at > recovery_deadline => {
                violations.push(format!("failed though all was well: {sent:?}: {error}"));
            }
            Some(_) => {}
        }
    }
    violations
}
