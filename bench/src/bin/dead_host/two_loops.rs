//! Two loops that share a producer: one for healthy partitions, one for partitions whose leader dies.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::Result;
use milena_bench::wire::{self, Wire};
use milena_bench::{Client, Pace, Program, Stage, TwoLoops, table};

use crate::{Args, DEAD, RECOVERY_TIMEOUT, REPLICAS, SICK, Topic};

pub fn run(args: &Args, stage: &Stage, programs: &[(Client, Program)]) -> Result<()> {
    let (seconds, rate) = (args.seconds(), args.rate());
    let mut rows = Vec::new();
    let mut lines = String::new();
    for (client, program) in programs {
        let topic = Topic::create(stage, &format!("{}-loops", client.name()))?;
        let bootstrap = stage.bootstrap();
        let mut probe = Wire::connect(bootstrap.split(',').next().unwrap_or_default())?;
        let (for_seconds, at_rate, size) = (seconds.to_string(), rate.to_string(), args.size().to_string());
        let mut arguments = vec![bootstrap.as_str(), &topic.name, &for_seconds, &at_rate, &size];
        if *client == Client::Milena {
            arguments.extend(args.milena.iter().map(String::as_str));
        }
        let (started, running) = (Instant::now(), program.start(&arguments)?);
        thread::sleep(Duration::from_secs(args.fault_after));
        let down = stage.host_down(DEAD)?;
        let fault_s = (down.since - started).as_secs() as usize;
        let moved = wire::wait_for_leaders(&mut probe, &topic.name, &SICK, DEAD)?;
        let moved_s = (moved - down.since).as_secs_f64();
        let ended = running.wait(RECOVERY_TIMEOUT)?;
        drop(down);
        let loops = TwoLoops::read(&ended.stdout)?;
        let row = LoopsRow::of(&loops, args.settle as usize, fault_s);
        // A program that starts late sends faster for a while. Limit the rate before the fault to the intended one.
        let base = row.before.mean.min((rate * 2 / 3) as f64);
        lines.push_str(&format!("{}\n", ended.stdout.trim()));
        eprintln!("{}, leaders moved after {moved_s:.2} s", ended.stdout.trim());
        let back = row.back.map_or_else(|| "not at all".to_owned(), |second| format!("{second} s"));
        rows.push([
            client.name().to_owned(),
            row.before.describe(),
            row.after.describe(),
            format!("{:.1} %", 100.0 * row.after.mean / base),
            back,
            format!("{moved_s:.2} s"),
        ]);
        wire::wait_until_whole(&bootstrap, &topic.name, REPLICAS.len())?;
    }
    println!(
        "Two loops on one producer: {}; {rate} records/s of {} B, two thirds to healthy partitions; the fault after {} s of {seconds}\n",
        args.on.describe(),
        args.size(),
        args.fault_after
    );
    let heads = [
        "client",
        "healthy acks/s before: mean / worst second",
        "after the fault",
        "mean, of what was before",
        "sick partitions back after",
        "leaders moved after",
    ];
    println!("{}\n\nSecond by second:\n{lines}", table(heads, &rows));
    Ok(())
}

/// The results of a run with two loops.
struct LoopsRow {
    /// The acknowledgements on healthy partitions before the fault.
    before: Pace,
    /// The same after the fault.
    after: Pace,
    /// The full seconds from the fault to the first acknowledgement on a partition of the dead host.
    back: Option<usize>,
}

impl LoopsRow {
    /// Ignores the first seconds, in which the program starts, the second of the fault, and the last second, which may be incomplete.
    fn of(loops: &TwoLoops, settle: usize, fault_s: usize) -> Self {
        let pace = |counts: &[u64]| Pace {
            mean: counts.iter().sum::<u64>() as f64 / counts.len().max(1) as f64,
            least: counts.iter().copied().min().unwrap_or(0),
        };
        let before = loops.healthy.get(settle..fault_s).unwrap_or_default();
        let end = loops.healthy.len().saturating_sub(1);
        let after = loops.healthy.get(fault_s + 1..end).unwrap_or_default();
        // Ignore the first two seconds: they contain acknowledgements of records that were in flight when the host died.
        let sick = loops.sick.get(fault_s + 2..).unwrap_or_default();
        let back = sick.iter().position(|count| *count > 0).map(|second| second + 2);
        Self { before: pace(before), after: pace(after), back }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds_before_and_after_the_fault_are_counted_separately() {
        let loops = TwoLoops {
            healthy: vec![0, 500, 900, 1_000, 1_000, 700, 980, 990, 1_000, 3],
            sick: vec![0, 500, 500, 500, 500, 100, 0, 0, 40, 900],
        };
        let row = LoopsRow::of(&loops, 2, 5);
        let before = Pace { mean: 2_900.0 / 3.0, least: 900 };
        let after = Pace { mean: 990.0, least: 980 };
        assert_eq!((row.before, row.after, row.back), (before, after, Some(3)));
        let row = LoopsRow::of(&TwoLoops::default(), 2, 5);
        assert_eq!((row.after.least, row.back), (0, None));
    }
}
