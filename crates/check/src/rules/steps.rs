//! The steps of a program at its dependencies: what a step is, how many follow the input, and which
//! of them a fault plays.
//!
//! A *step* is what the program sends on a connection until the dependency answers. Steps are
//! numbered for each dependency, from the moment at which an idle program has received one line of
//! input. With a single line, a program that works on batches takes each of its steps exactly once.
//! With a burst, the first twenty steps could all be the same statement for different records.
//!
//! A single line does not fill a batch, though, and a program may handle errors differently where
//! it flushes a full one. So the faults that cause errors also have two rounds with a burst.

use std::ops::Range;

use crate::args::fault::DependencyFault;

/// The most steps at one dependency that are played. A program that polls its database never stops
/// taking steps.
pub(crate) const MAX_STEPS: u64 = 20;
/// So many lines are fed one by one before the portions grow, because the program may skip a line
/// or take a shorter way for it.
const SINGLE_LINES: usize = 6;

/// Divides the traffic of one connection into steps.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Turn {
    /// The next bytes of the program begin a step. What the dependency sends now, such as a
    /// greeting, belongs to none.
    #[default]
    Answered,
    /// Further bytes of the program belong to the same step, such as the body of a request after
    /// its headers.
    Unanswered,
}

impl Turn {
    /// Notes bytes of the program, and returns whether they begin a step.
    pub(crate) fn record_request(&mut self) -> bool {
        std::mem::replace(self, Self::Unanswered) == Self::Answered
    }

    /// Notes bytes of the dependency or the end of the connection, and returns whether that ends a
    /// step.
    pub(crate) fn record_response(&mut self) -> bool {
        std::mem::replace(self, Self::Answered) == Self::Unanswered
    }
}

/// The numbers of lines that are fed, one portion after the other, until the program has taken the
/// steps that the check waits for. They grow in the end, because a program may act only on a full
/// batch, or need a dependency for only one line in a hundred.
pub(crate) fn portions() -> impl Iterator<Item = usize> {
    let growing = std::iter::successors(Some(2_usize), |lines| Some(lines.saturating_mul(2)));
    std::iter::repeat_n(1, SINGLE_LINES).chain(growing)
}

/// The steps that followed each portion at one dependency, in a run without faults.
#[derive(Debug, Clone, Default)]
pub(crate) struct StepCounts(Vec<u64>);

impl StepCounts {
    pub(crate) fn record(&mut self, steps: u64) {
        self.0.push(steps);
    }

    /// Whether further portions are unlikely to change [`steps`](Self::steps).
    pub(crate) fn is_complete(&self) -> bool {
        self.0.len() >= SINGLE_LINES && self.used().count() >= 2
    }

    /// The steps of the longest work on a portion. The first use of a dependency counts only if it
    /// is the only one, because it may include a login and the preparation of statements.
    pub(crate) fn steps(&self) -> u64 {
        self.used().skip(1).max().or(self.used().next()).unwrap_or(0)
    }

    fn used(&self) -> impl Iterator<Item = u64> {
        self.0.iter().copied().filter(|steps| *steps > 0)
    }
}

/// The position of a dependency among the options `--dependency`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DependencyId(pub(crate) usize);

/// The protocol of a dependency, as far as the check tells protocols apart. It can make up an error
/// response only in plain HTTP/1.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum WireProtocol {
    Http1,
    Http2,
    Tls,
    #[default]
    Other,
}

impl WireProtocol {
    /// Recognises the first bytes of a step. HTTP/2 and TLS show only in the first step of a
    /// connection.
    pub(crate) fn of_step(bytes: &[u8]) -> Self {
        // The parser has no room for headers, so it stops after the request line.
        let mut request = httparse::Request::new(&mut []);
        let is_valid = matches!(request.parse(bytes), Ok(_) | Err(httparse::Error::TooManyHeaders));

        if is_valid && request.version.is_some() {
            Self::Http1
        } else if bytes.starts_with(b"PRI * HTTP/2.0") {
            Self::Http2
        } else if matches!(bytes, [0x16, 0x03, _, _, _, 0x01, ..]) {
            // A handshake record with a ClientHello.
            Self::Tls
        } else {
            Self::Other
        }
    }
}

/// The protocols of the steps at one dependency.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SeenProtocols {
    http1_steps: u64,
    other_steps: u64,
    /// HTTP/2 or TLS, if a connection has begun with it.
    opaque: Option<WireProtocol>,
}

impl SeenProtocols {
    pub(crate) fn record(&mut self, protocol: WireProtocol) {
        match protocol {
            WireProtocol::Http1 => self.http1_steps += 1,
            WireProtocol::Http2 | WireProtocol::Tls => self.opaque = Some(protocol),
            WireProtocol::Other => self.other_steps += 1,
        }
    }

    /// The protocol of the dependency. A single HTTP/1 request with other steps after it does not
    /// count as HTTP/1: it is the upgrade of a connection, for example to a WebSocket, and a fault
    /// would wait in vain for another request.
    pub(crate) fn protocol(self) -> WireProtocol {
        let is_http1 = self.http1_steps > 1 || (self.http1_steps == 1 && self.other_steps == 0);
        if is_http1 { WireProtocol::Http1 } else { self.opaque.unwrap_or_default() }
    }
}

/// How a program works at its dependencies.
#[derive(Debug, Clone, Default)]
pub(crate) struct StepProfile {
    /// The number of steps that follow a portion of input, by [`DependencyId`].
    pub(crate) steps: Vec<u64>,
    /// The protocol of each dependency, by [`DependencyId`].
    pub(crate) protocols: Vec<WireProtocol>,
    /// Whether the program commits even a single line, so that a commit shows when it has finished
    /// a portion.
    pub(crate) commits_each_portion: bool,
}

/// What happens at a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StepAction {
    KillBefore,
    KillAfter,
    LoseResponse,
    BriefOutage,
    /// For as long as a brief outage, each HTTP request gets the status 503.
    ErrorResponses,
    LongOutage,
    /// The dependency goes down, and the program is killed before it is back.
    KillDuringOutage,
    /// The same with SIGTERM.
    TerminateDuringOutage,
}

impl StepAction {
    pub(crate) fn stops_program(self) -> bool {
        matches!(
            self,
            Self::KillBefore
                | Self::KillAfter
                | Self::KillDuringOutage
                | Self::TerminateDuringOutage
        )
    }
}

/// The input whose steps a round counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RoundInput {
    Line,
    /// Half of the remaining lines at once.
    Burst,
    /// One of the last lines.
    Tail,
}

/// One disturbance of one step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StepRound {
    pub(crate) dependency: DependencyId,
    /// The first step is 1.
    pub(crate) step: u64,
    pub(crate) action: StepAction,
    pub(crate) input: RoundInput,
}

impl StepProfile {
    /// Returns the rounds of a fault. If later lines can overwrite the damage (`has_tail`), those
    /// with single lines are played again at the end of the input.
    ///
    /// An outage also begins at each step in turn. Suppose that a program exits if its `SELECT`
    /// fails, but swallows an error of the `INSERT` that follows. An outage that begins between two
    /// records would only ever meet the `SELECT`. The long outage is too slow for that, and begins
    /// only at the last step, which is the most likely one to write. So do the two stops during an
    /// outage. The kill catches a program that keeps its failed records in memory for a retry, and
    /// commits them in the meantime. SIGTERM catches one that leaves its retry loop at a shutdown,
    /// and then commits.
    ///
    /// Where a brief outage is played at an HTTP API, so are error responses. Most libraries raise
    /// an error if a connection fails, but leave it to the program to look at the status of a
    /// response.
    pub(crate) fn rounds(&self, fault: DependencyFault, has_tail: bool) -> Vec<StepRound> {
        use StepAction::*;

        // The crash has no rounds with a burst, because the crashes at Kafka's requests already
        // kill the program under load.
        let (at_each_step, at_last_step, in_burst): (&[_], &[_], &[_]) = match fault {
            DependencyFault::Crash => (&[KillBefore, KillAfter], &[], &[]),
            DependencyFault::LostResponse => (&[LoseResponse], &[], &[LoseResponse]),
            DependencyFault::Outage => (
                &[BriefOutage],
                &[KillDuringOutage, TerminateDuringOutage, LongOutage],
                &[BriefOutage],
            ),
        };

        let mut rounds = Vec::new();
        for (index, steps) in self.steps.iter().enumerate() {
            let mut add = |input, step, actions: &[StepAction]| {
                let dependency = DependencyId(index);
                rounds.extend(actions.iter().map(|&action| StepRound {
                    dependency,
                    step,
                    action,
                    input,
                }));
                let is_http1 = self.protocols.get(index) == Some(&WireProtocol::Http1);
                if is_http1 && actions.contains(&BriefOutage) {
                    rounds.push(StepRound { dependency, step, action: ErrorResponses, input });
                }
            };

            let last_step = MAX_STEPS.min(*steps);
            let inputs: &[_] =
                if has_tail { &[RoundInput::Line, RoundInput::Tail] } else { &[RoundInput::Line] };
            for &input in inputs {
                (1..=last_step).for_each(|step| add(input, step, at_each_step));
                add(input, last_step, at_last_step);
            }

            // After a pause, a program may flush the first line of a burst alone. Its first full
            // batch then begins with the next step.
            add(RoundInput::Burst, 1, in_burst);
            add(RoundInput::Burst, last_step + 1, in_burst);
        }

        rounds.sort_by_key(|round| round.input);
        rounds
    }
}

/// Finds a round that fails a run by itself, by playing half of the suspected rounds at a time.
///
/// A total that is too low cannot be traced to a line of the input, so only an experiment can tell
/// which round has done the damage.
#[derive(Debug)]
pub(crate) struct Bisection {
    suspects: Range<usize>,
    /// Whether a run with exactly these rounds has failed. Otherwise they are suspected only
    /// because the others have passed.
    is_confirmed: bool,
}

impl Bisection {
    pub(crate) fn new(failed_rounds: Range<usize>) -> Self {
        Self { suspects: failed_rounds, is_confirmed: true }
    }

    /// The rounds to play in the next run; `None` when the search is over.
    pub(crate) fn next_trial(&self) -> Option<Range<usize>> {
        let Range { start, end } = self.suspects;
        match self.suspects.len() {
            0 => None,
            1 if self.is_confirmed => None,
            _ => Some(start..start + (end - start).div_ceil(2)),
        }
    }

    pub(crate) fn record(&mut self, trial: Range<usize>, has_failed: bool) {
        self.suspects = if has_failed { trial } else { trial.end..self.suspects.end };
        self.is_confirmed = has_failed;
    }

    /// The round that has failed a run in which it was the only one.
    pub(crate) fn culprit(&self) -> Option<usize> {
        (self.suspects.len() == 1 && self.is_confirmed).then_some(self.suspects.start)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn bisect(rounds: Range<usize>, fails: impl Fn(&Range<usize>) -> bool) -> (Option<usize>, u32) {
        let mut bisection = Bisection::new(rounds);
        let mut runs = 0;
        while let Some(trial) = bisection.next_trial() {
            let has_failed = fails(&trial);
            bisection.record(trial, has_failed);
            runs += 1;
        }
        (bisection.culprit(), runs)
    }

    proptest! {
        #[test]
        fn check_48_error_responses_meet_the_steps_of_a_brief_outage_only_in_http_1(
            steps in 1..2 * MAX_STEPS,
            protocol in prop::sample::select(&[
                WireProtocol::Http1,
                WireProtocol::Http2,
                WireProtocol::Tls,
                WireProtocol::Other,
            ][..]),
            has_tail: bool,
        ) {
            let profile = StepProfile {
                steps: vec![steps],
                protocols: vec![protocol],
                ..StepProfile::default()
            };
            let rounds = profile.rounds(DependencyFault::Outage, has_tail);
            let places = |action| -> Vec<_> {
                let matching = rounds.iter().filter(|round| round.action == action);
                matching.map(|round| (round.input, round.step)).collect()
            };
            let expected = if protocol == WireProtocol::Http1 {
                places(StepAction::BriefOutage)
            } else {
                Vec::new()
            };
            prop_assert_eq!(places(StepAction::ErrorResponses), expected);
        }

        /// Each exchange has its numbers of reads for the request and for the response.
        #[test]
        fn check_30_round_trip_is_one_step_however_its_bytes_are_split(
            greeting in 0..3,
            exchanges in prop::collection::vec((1..4, 1..4), 0..8),
        ) {
            let mut turn = Turn::default();
            for _ in 0..greeting {
                prop_assert!(!turn.record_response());
            }
            for (requests, responses) in exchanges {
                for read in 0..requests {
                    prop_assert_eq!(turn.record_request(), read == 0);
                }
                for read in 0..responses {
                    prop_assert_eq!(turn.record_response(), read == 0);
                }
            }
        }

        #[test]
        fn check_31_each_fault_meets_each_step_of_each_dependency(
            steps in prop::collection::vec(1..2 * MAX_STEPS, 1..4),
            has_tail: bool,
        ) {
            use StepAction::*;
            let profile = StepProfile { steps: steps.clone(), ..StepProfile::default() };
            for (fault, actions) in [
                (DependencyFault::Crash, &[KillBefore, KillAfter][..]),
                (DependencyFault::LostResponse, &[LoseResponse]),
                (
                    DependencyFault::Outage,
                    &[BriefOutage, KillDuringOutage, TerminateDuringOutage, LongOutage],
                ),
            ] {
                let rounds = profile.rounds(fault, has_tail);
                prop_assert!(rounds.is_sorted_by_key(|round| round.input));
                for (index, steps) in steps.iter().enumerate() {
                    let last = MAX_STEPS.min(*steps);
                    let played = |action, input| -> Vec<u64> {
                        let is_meant = |round: &&StepRound| {
                            (round.dependency.0, round.action, round.input)
                                == (index, action, input)
                        };
                        rounds.iter().filter(is_meant).map(|round| round.step).collect()
                    };
                    for &action in actions {
                        let is_only_at_last_step =
                            matches!(action, KillDuringOutage | TerminateDuringOutage | LongOutage);
                        let first = if is_only_at_last_step { last } else { 1 };
                        let with_lines = Vec::from_iter(first..=last);
                        let has_bursts = matches!(action, LoseResponse | BriefOutage);
                        let in_bursts = if has_bursts { vec![1, last + 1] } else { vec![] };

                        let at_lines = played(action, RoundInput::Line);
                        prop_assert_eq!(&at_lines, &with_lines, "{:?}", action);
                        let in_tail = if has_tail { with_lines } else { vec![] };
                        prop_assert_eq!(played(action, RoundInput::Tail), in_tail);
                        let at_bursts = played(action, RoundInput::Burst);
                        prop_assert_eq!(at_bursts, in_bursts, "{:?}", action);
                    }
                }
            }
        }

        #[test]
        fn check_33_bisection_finds_the_first_harmful_round(
            first in 0..5_usize,
            is_harmful in prop::collection::vec(prop::bool::weighted(0.1), 2..64),
        ) {
            let fails = |trial: &Range<usize>| trial.clone().any(|round| is_harmful[round - first]);
            let (culprit, runs) = bisect(first..first + is_harmful.len(), fails);
            let expected = is_harmful.iter().position(|is| *is).map(|index| first + index);
            prop_assert_eq!(culprit, expected);
            prop_assert!(runs <= is_harmful.len().ilog2() + 2);
        }
    }

    #[test]
    fn check_48_protocol_is_recognised_by_the_first_bytes_of_the_steps() {
        use WireProtocol::{Http1, Http2, Other, Tls};

        let post = b"POST /pay HTTP/1.1\r\nHost: a\r\n\r\n{}";
        let cases: [(&[&[u8]], _); 8] = [
            (&[post], Http1),
            (&[b"GET / HTTP/1.0\r\n\r\n"], Http1),
            (&[post, b"a body after 100 Continue", post], Http1),
            (&[b"GET /socket HTTP/1.1\r\nUpgrade: websocket\r\n\r\n", b"\x81\x05hello"], Other),
            (&[b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", b"\0\0\x04"], Http2),
            (&[b"\x16\x03\x01\x02\0\x01\0", b"\x17\x03\x03"], Tls),
            (&[b"GET price\r\n", b"GET price"], Other),
            (&[b"Q\0\0\0\x0dselect 1\0"], Other),
        ];
        for (steps, expected) in cases {
            let mut seen = SeenProtocols::default();
            steps.iter().for_each(|bytes| seen.record(WireProtocol::of_step(bytes)));
            assert_eq!(seen.protocol(), expected, "{steps:?}");
        }
    }

    #[test]
    fn check_33_damage_that_needs_two_rounds_is_blamed_on_neither() {
        assert_eq!(bisect(0..8, |trial| trial.contains(&1) && trial.contains(&2)).0, None);
    }

    #[test]
    fn check_31_steps_are_those_of_the_longest_work_without_the_login() {
        let cases: [(&[u64], u64, bool); 6] = [
            (&[7, 3, 3, 3, 3, 3], 3, true),
            (&[0, 5, 1, 0, 3, 1], 3, true),
            (&[3, 3, 3], 3, false),
            (&[0, 0, 0, 0, 0, 0, 6], 6, false),
            (&[0, 0, 0, 0, 0, 0, 6, 0, 2], 2, true),
            (&[0; 12], 0, false),
        ];
        for (portions, steps, is_complete) in cases {
            let counts = StepCounts(portions.to_vec());
            assert_eq!(
                (counts.steps(), counts.is_complete()),
                (steps, is_complete),
                "{portions:?}"
            );
        }
    }
}
