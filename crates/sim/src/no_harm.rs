//! Checks that our inventions do no harm: a producer that delivers everything without them also does with them.
//!
//! The inventions are what Kafka's producer lacks: growing batches, suspicion, hedging, and early resends to a new leader. Faults
//! come at fixed times, so both runs have the same world. Luck still differs, so a difference must persist in most schedules of that world.
//!
//! The consumer's invention is a fetch that fits the link. With it, no partition's records may arrive much later than with Kafka's sizes.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::checkers::{has_lost_nothing, shortfalls};
use crate::history::{History, Partition, Step};
use crate::run::{Options, Report, run_once};
use crate::trace::TraceMode;

/// The choice that turns the comparison on, and its share of the seeds.
const COMPARISON: (&str, u64) = ("no-harm", 5);
const SCHEDULES: u64 = 10;
/// By how much the records of a partition may arrive later on average. A fetch may be on a narrow link for one second or more.
const DELAY_MAX: Duration = Duration::from_secs(3);

/// Runs a seed. In some seeds, a producer that has not delivered everything is compared with one without inventions.
///
/// # Panics
/// The system has not enough memory for a runtime.
#[must_use]
pub fn run(seed: u64, options: Options) -> Report {
    let swarm = crate::swarm::Swarm::new(seed, options.forced.clone());
    let mut report = run_once(seed, options.clone());
    if report.violations.is_empty() && report.history.consumers.has_steady_backlog {
        report.violations.extend(compare_fetches(seed, &options, &report.history));
    }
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

/// Plays the world again with fetches of Kafka's sizes. Returns the harm, if most schedules show it.
fn compare_fetches(seed: u64, options: &Options, first: &History) -> Option<String> {
    let with = Options { trace: TraceMode::Off, ..options.clone() };
    let mut without = with.clone();
    without.forced.turn_on("fixed-fetches");
    let play = |options: &Options, schedule| run_once(seed, Options { schedule, ..options.clone() }).history;
    let (partition, delay) = delayed_partition(first, &play(&without, with.schedule))?;
    let others = (1..SCHEDULES).map(|step| with.schedule + step);
    let harmless = others
        .filter(|schedule| delayed_partition(&play(&with, *schedule), &play(&without, *schedule)).is_none());
    (harmless.take(SCHEDULES as usize / 2).count() < SCHEDULES as usize / 2).then(|| {
        format!("harm: with fixed fetches, the records of {partition:?} arrive {delay:?} earlier on average")
    })
}

/// Returns a partition whose records arrive more than [`DELAY_MAX`] later in the first history, with that delay.
fn delayed_partition(with: &History, without: &History) -> Option<(Partition, Duration)> {
    let arrivals = |history: &History| {
        let events = history.consumers.events.iter().rev();
        let returned = events.filter_map(|event| match event.step {
            Step::Returned(point) => Some(((event.partition, point.offset), event.at)),
            _ => None,
        });
        returned.collect::<BTreeMap<_, _>>()
    };
    let (mut sums, earlier) = (BTreeMap::<_, (Duration, Duration, u32)>::new(), arrivals(without));
    for (record, at) in arrivals(with) {
        if let Some(other_at) = earlier.get(&record) {
            let (own, other, count) = sums.entry(record.0).or_default();
            (*own, *other, *count) = (*own + at, *other + *other_at, *count + 1);
        }
    }
    let mut delays =
        sums.into_iter().map(|(of, (own, other, count))| (of, own.saturating_sub(other) / count));
    delays.find(|(_, delay)| *delay > DELAY_MAX)
}
