//! [`Verdict`]: whether our client has done worse in a world than the client that it is compared
//! with.

use super::history::Figures;
use super::world::{Role, World};

/// A figure that depends on the moment of a fault must be worse in this number of tries.
const TRIES: usize = 3;

/// The promises that the settings of a world make. One try is enough to show a broken promise.
#[derive(Clone, Copy)]
pub(super) struct Promises {
    loses_nothing: bool,
    is_exactly_once: bool,
}

impl Promises {
    pub(super) fn of(world: &World, is_idempotent_by_default: bool) -> Self {
        let has = |setting| world.producer_settings.contains(setting);
        let loses_nothing = !has("acks=0") && !has("acks=1");
        let is_exactly_once = match world.role {
            Role::Produce => {
                has("enable.idempotence=true") || (is_idempotent_by_default && loses_nothing)
            }
            Role::Transact | Role::Copy => true,
            Role::Consume => false,
        };
        Self { loses_nothing, is_exactly_once }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    NotWorse,
    /// These figures were worse in all tries so far.
    NeedsAnotherTry(Vec<&'static str>),
    Worse(Vec<&'static str>),
}

/// The result of one try: our figures, and those of the other client.
pub(super) type FigurePair = [Figures; 2];

impl Verdict {
    pub(super) fn of(tries: &[FigurePair], promises: Promises) -> Self {
        let worse: Vec<_> = tries.iter().map(|pair| worse_figures(pair, promises)).collect();
        let broken: Vec<_> = worse
            .iter()
            .flatten()
            .filter(|(_, is_promised)| *is_promised)
            .map(|&(name, _)| name)
            .collect();
        if !broken.is_empty() {
            return Self::Worse(broken);
        }
        let of_first_try = worse.iter().take(1).flatten();
        let lasting: Vec<_> = of_first_try
            .filter(|figure| worse.iter().all(|of_try| of_try.contains(figure)))
            .map(|&(name, _)| name)
            .collect();
        if lasting.is_empty() {
            Self::NotWorse
        } else if tries.len() < TRIES {
            Self::NeedsAnotherTry(lasting)
        } else {
            Self::Worse(lasting)
        }
    }
}

/// Returns the names of the figures that are worse, each with whether that breaks a promise.
fn worse_figures([ours, theirs]: &FigurePair, promises: Promises) -> Vec<(&'static str, bool)> {
    // If both clients have a defect, its size depends on their batches and timers.
    let count_limit = |theirs: usize| if theirs == 0 { 0 } else { 2 * theirs + 20 };
    // A client that gives up, or loses records, needs less time and traffic.
    let did_less = theirs.failed + theirs.lost > ours.failed + ours.lost || theirs.stalled > 0;
    let cost_limit =
        |theirs: usize, slack| if did_less { usize::MAX } else { theirs + theirs / 5 + slack };
    // Records that the other client loses in silence are no better than errors.
    let figures = [
        ("lost", ours.lost, count_limit(theirs.lost), promises.loses_nothing),
        ("doubled", ours.doubled, count_limit(theirs.doubled), promises.is_exactly_once),
        ("reordered", ours.reordered, count_limit(theirs.reordered), promises.is_exactly_once),
        ("phantom", ours.phantom, 0, true),
        ("failed", ours.failed, count_limit(theirs.failed + theirs.lost), false),
        ("restarts", ours.restarts, theirs.restarts, false),
        ("stalled", ours.stalled, theirs.stalled, true),
        ("seconds", ours.seconds, cost_limit(theirs.seconds, 10), false),
        ("traffic", ours.kilobytes, cost_limit(theirs.kilobytes, 1000), false),
    ];
    figures
        .into_iter()
        .filter(|(_, ours, limit, _)| ours > limit)
        .map(|(name, _, _, is_promised)| (name, is_promised))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clean() -> Figures {
        Figures { seconds: 50, kilobytes: 10_000, ..Figures::default() }
    }

    fn verdict(settings: &'static str, tries: &[FigurePair]) -> Verdict {
        Verdict::of(
            tries,
            Promises::of(&World::new(Role::Produce, "test").producer(settings), true),
        )
    }

    fn defects() -> [(&'static str, Figures); 9] {
        [
            ("lost", Figures { lost: 1, ..clean() }),
            ("doubled", Figures { doubled: 1, ..clean() }),
            ("reordered", Figures { reordered: 1, ..clean() }),
            ("phantom", Figures { phantom: 1, ..clean() }),
            ("stalled", Figures { stalled: 1, ..clean() }),
            ("failed", Figures { failed: 1, ..clean() }),
            ("restarts", Figures { restarts: 1, ..clean() }),
            ("seconds", Figures { seconds: 71, ..clean() }),
            ("traffic", Figures { kilobytes: 13_001, ..clean() }),
        ]
    }

    #[test]
    fn figure_that_is_worse_in_all_tries_fails() {
        for (name, ours) in defects() {
            let Verdict::Worse(names) = verdict("acks=1", &vec![[ours, clean()]; TRIES]) else {
                panic!("{name}")
            };
            assert!(names.iter().all(|&worse| worse == name), "{name}: {names:?}");
        }
    }

    #[test]
    fn broken_promise_fails_in_one_try() {
        for (name, ours) in defects().into_iter().take(5) {
            assert_eq!(verdict("", &[[ours, clean()]]), Verdict::Worse(vec![name]));
        }
    }

    #[test]
    fn difference_without_a_promise_must_repeat() {
        let worse = [Figures { doubled: 1, ..clean() }, clean()];
        assert_eq!(
            verdict("acks=1", std::slice::from_ref(&worse)),
            Verdict::NeedsAnotherTry(vec!["doubled"])
        );
        assert_eq!(verdict("acks=1", &[worse, [clean(), clean()]]), Verdict::NotWorse);
    }

    #[test]
    fn defect_of_both_clients_fails_only_if_much_larger() {
        let lost = |ours, theirs| [ours, theirs].map(|lost| Figures { lost, ..clean() });
        assert_eq!(verdict("acks=1", &vec![lost(150, 100); TRIES]), Verdict::NotWorse);
        assert_eq!(verdict("acks=1", &vec![lost(500, 100); TRIES]), Verdict::Worse(vec!["lost"]));
    }

    #[test]
    fn defect_of_the_other_client_passes() {
        for (_, theirs) in defects() {
            assert_eq!(verdict("", &[[clean(), theirs]]), Verdict::NotWorse);
        }
    }
}
