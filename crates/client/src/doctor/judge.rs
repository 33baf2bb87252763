//! Builds the report from one or two rounds of probes. This code does no I/O.
//!
//! Brokers learn of each change at slightly different times, and a partition has no leader for a
//! moment in each election. So such a fault is reported only if a second round finds exactly the
//! same. If a slow broker leaves no time for that, the first round's findings are reported, except
//! for differences between brokers: their responses were seconds apart.

use std::collections::BTreeSet;

use super::diagnosis::{AdvertisedAddresses, Diagnosis};
use super::findings::{Symptom, findings, listing};
use super::observation::{ProbeRound, Setup};
use super::report::{FindingCode, Report, Severity, SkippedCheck};

fn may_be_transient(symptom: &Symptom) -> bool {
    // Offsets and logs are read at different times, so the offset of a busy group can seem to be
    // outside the log.
    let needs_confirmation =
        symptom.severity == Severity::Fault || symptom.code == FindingCode::OffsetOutOfRange;
    needs_confirmation && !symptom.is_final
}

pub(super) fn needs_second_round(setup: &Setup, first: &ProbeRound) -> bool {
    Diagnosis::new(setup, first, &AdvertisedAddresses::new()).symptoms.iter().any(may_be_transient)
}

pub(super) fn judge(setup: &Setup, first: &ProbeRound, second: Option<&ProbeRound>) -> Report {
    // If the deadline cut the second round short, it cannot show that a fault has gone away.
    let unfinished = |round: &ProbeRound| {
        round.visits.iter().filter(|visit| visit.is_unfinished() || visit.is_interrupted).count()
    };
    let second = second.filter(|second| unfinished(second) <= unfinished(first));

    let first = Diagnosis::new(setup, first, &AdvertisedAddresses::new());
    let second = second.map(|second| Diagnosis::new(setup, second, &first.advertised));
    let (last, earlier) = match &second {
        Some(second) => (second, &first.symptoms[..]),
        None => (&first, &[][..]),
    };
    let earlier = BTreeSet::from_iter(earlier.iter().map(|symptom| (symptom.code, &symptom.item)));

    let (certain, unconfirmed): (Vec<&Symptom>, Vec<&Symptom>) =
        last.symptoms.iter().partition(|symptom| {
            let is_confirmed = earlier.contains(&(symptom.code, &symptom.item));
            let is_difference =
                matches!(symptom.code, FindingCode::StaleMetadata | FindingCode::LeadersDisagree);
            !may_be_transient(symptom) || is_confirmed || (second.is_none() && !is_difference)
        });

    let mut skipped = last.skipped.clone();
    if !unconfirmed.is_empty() {
        let items = unconfirmed.iter().map(|symptom| format!("{}: {}", symptom.code, symptom.item));
        skipped.push(SkippedCheck {
            check: format!("whether these persist: {}", listing(items, "; ")),
            reason: "they were seen only once: run the doctor again".to_owned(),
        });
    }

    Report {
        cluster_id: last.cluster_id.map(str::to_owned),
        brokers: last.brokers.len(),
        partitions: last.partitions,
        topics: setup.topics.clone(),
        groups: setup.groups.clone(),
        transactional_id: setup.transactional_id().map(str::to_owned),
        endpoints: last.endpoints(),
        findings: findings(certain.into_iter(), last.can_start()),
        skipped,
    }
}
