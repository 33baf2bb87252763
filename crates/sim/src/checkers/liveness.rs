//! Checks that the work resumes when all faults are healed: all replicas become equal, and the
//! consumers read all records.

use std::time::Duration;

use super::verdict::{Check, Verdict};
use crate::history::History;

/// How long the cluster may need to recover: one or two session timeouts and an election.
pub(crate) const RECOVERY: Duration = Duration::from_secs(12);

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    verdict.judge(Check::Recovery, None, history.unrecovered.clone());
    for excuse in &history.consumers.settling_excuses {
        verdict.judge(Check::Recovery, Some(*excuse), None);
    }
}
