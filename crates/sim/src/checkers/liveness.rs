//! Checks that the cluster works again when all faults are healed: all replicas become equal.

use std::time::Duration;

use crate::history::History;

/// How long the cluster may need to recover: one or two session timeouts and an election.
pub(crate) const RECOVERY: Duration = Duration::from_secs(12);

pub(super) fn check(history: &History) -> Vec<String> {
    let mut violations = Vec::new();
    if history.recovered_at.is_none() {
        violations.push(
            "no calm: long after everything was healed, the replicas or the consumers have not settled"
                .to_owned(),
        );
    }
    violations
}
