//! [`elect`]: elects the next leader of a partition (Kafka: `Election`).

/// The kind of an election, which decides which replicas are eligible.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ElectionKind {
    /// The first replica that is alive and in sync. For a leader that is dead, shutting down, or
    /// loses its replica.
    Clean,
    /// Like [`Clean`](Self::Clean). If there is no such replica, the first one that is alive,
    /// although it may lack acknowledged records.
    Unclean,
    /// Only the first replica.
    Preferred,
}

/// The result of an election.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Election {
    /// The new leader, a member of `isr`.
    pub(crate) leader: i32,
    /// The new in-sync replicas.
    pub(crate) isr: Vec<i32>,
}

/// Elects a leader from `replicas`, in their order. `None` if no replica is eligible.
pub(crate) fn elect(
    kind: ElectionKind,
    replicas: &[i32],
    isr: &[i32],
    is_eligible: impl Fn(i32) -> bool,
) -> Option<Election> {
    let may_lead = |id: i32| is_eligible(id) && isr.contains(&id);

    if kind == ElectionKind::Preferred {
        let preferred = *replicas.first()?;
        if !may_lead(preferred) {
            return None;
        }
        return Some(Election { leader: preferred, isr: isr.to_vec() });
    }

    if let Some(leader) = replicas.iter().copied().find(|id| may_lead(*id)) {
        let isr = isr.iter().copied().filter(|id| is_eligible(*id)).collect();
        return Some(Election { leader, isr });
    }

    if kind == ElectionKind::Unclean {
        let leader = replicas.iter().copied().find(|id| is_eligible(*id))?;
        return Some(Election { leader, isr: vec![leader] });
    }

    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn elected(kind: ElectionKind, isr: &[i32], eligible: &[i32]) -> Option<(i32, Vec<i32>)> {
        let election = elect(kind, &[1, 2, 3], isr, |id| eligible.contains(&id))?;
        Some((election.leader, election.isr))
    }

    #[test]
    fn elections_19_first_live_in_sync_replica_is_elected() {
        let clean = |isr: &[i32], eligible: &[i32]| elected(ElectionKind::Clean, isr, eligible);
        assert_eq!(
            clean(&[3, 2], &[2, 3]),
            Some((2, vec![3, 2])),
            "the order of the replicas counts, not that of the ISR"
        );
        assert_eq!(clean(&[1, 3], &[2, 3]), Some((3, vec![3])), "2 is alive, but not in sync");
        assert_eq!(clean(&[1], &[2, 3]), None);
    }

    #[test]
    fn elections_20_unclean_election_prefers_in_sync_replicas() {
        let unclean = |isr: &[i32], eligible: &[i32]| elected(ElectionKind::Unclean, isr, eligible);
        assert_eq!(unclean(&[3], &[2, 3]), Some((3, vec![3])));
        assert_eq!(unclean(&[1], &[3, 2]), Some((2, vec![2])));
        assert_eq!(unclean(&[1], &[]), None);
    }

    #[test]
    fn elections_21_preferred_leader_is_the_first_replica() {
        let preferred =
            |isr: &[i32], eligible: &[i32]| elected(ElectionKind::Preferred, isr, eligible);
        assert_eq!(preferred(&[2, 1], &[1, 2]), Some((1, vec![2, 1])));
        assert_eq!(preferred(&[2, 1], &[2, 3]), None);
        assert_eq!(preferred(&[2, 3], &[1, 2, 3]), None);
    }
}
