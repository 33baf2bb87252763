//! Checks that our inventions do no harm: a producer that delivers everything without them also does with them.
//!
//! The inventions are what Kafka's producer lacks: growing batches, suspicion, the second connection, hedging, and moved records. Faults
//! come at fixed times, so both runs have the same world. Luck still differs, so a difference must persist in most schedules of that world.

use crate::checkers::{has_lost_nothing, shortfalls};
use crate::run::{Options, Report, run_once};
use crate::trace::TraceMode;

/// The choice that turns the comparison on, and its share of the seeds.
const COMPARISON: (&str, u64) = ("no-harm", 5);
const SCHEDULES: u64 = 10;

/// Runs a seed. In some seeds, a producer that has not delivered everything is compared with one without inventions.
///
/// # Panics
/// The system has not enough memory for a runtime.
#[must_use]
pub fn run(seed: u64, options: Options) -> Report {
    let swarm = crate::swarm::Swarm::new(seed, options.forced.clone());
    let mut report = run_once(seed, options.clone());
    if !swarm.has(COMPARISON.0, COMPARISON.1) || !report.violations.is_empty() {
        return report;
    }
    report.choices.extend(swarm.choices());
    let with = Options { trace: TraceMode::Off, ..options };
    let mut without = with.clone();
    without.forced.turn_on("no-inventions");
    for (producer, shortfall) in shortfalls(&report.history) {
        let play =
            |options: &Options, schedule| run_once(seed, Options { schedule, ..options.clone() }).history;
        let falls_short = |schedule| shortfalls(&play(&with, schedule)).contains_key(&producer);
        let is_perfect_without = |schedule| {
            let history = play(&without, schedule);
            has_lost_nothing(&history, producer) && !shortfalls(&history).contains_key(&producer)
        };
        report.visits.insert("no harm: a producer fell short".to_owned());
        if !is_perfect_without(with.schedule) {
            continue;
        }
        report.visits.insert("no harm: one schedule differed".to_owned());
        let others = (1..SCHEDULES).map(|step| with.schedule + step);
        let harmless = others.filter(|schedule| !falls_short(*schedule) || !is_perfect_without(*schedule));
        if harmless.take(SCHEDULES as usize / 2).count() < SCHEDULES as usize / 2 {
            report.violations.push(format!(
                "harm: only without inventions does producer {producer} deliver all: {shortfall}"
            ));
        }
    }
    report
}
