//! Runs three brokers through faults of their machines, disks and networks, then reads back every record.
//!
//! `cargo run --release -p milena-interop -- chaos --seconds 120 --seed 7`
//!
//! Two producers send at full speed, and the process may open 600 files. Each round has topics of its own. It takes half a minute
//! of faults, then the cluster recovers, and the round checks that
//! - each acknowledged record is there once, in the order of sending,
//! - the replicas' logs are equal byte for byte,
//! - a broker without a fault has served all the time.

mod availability;
mod faults;
mod records;
mod round;
#[cfg(test)]
mod tests;

use std::time::{Duration, Instant};

use clap::Parser;
use rustix::process::{Resource, Rlimit, setrlimit};

use self::round::Round;

type Error = Box<dyn std::error::Error + Send + Sync>;

const ROUND: Duration = Duration::from_secs(30);
/// Fewer than the number of log files, so that the brokers must close some.
const MAX_OPEN_FILES: u64 = 600;
/// Ten times the usual time on a busy machine with two cores.
const SERVED_WITHIN: Duration = Duration::from_secs(3);
const DISK_HANGS_FOR: Duration = Duration::from_secs(5);

/// Runs three brokers through faults of their machines, disks and networks, then reads back every record.
#[derive(Debug, Parser)]
struct Options {
    /// The duration of the faults in seconds.
    #[arg(long, default_value_t = 600)]
    seconds: u64,
    /// The seed that determines the faults. Random by default.
    #[arg(long)]
    seed: Option<u64>,
    /// The number of partitions without records, with three replicas each.
    #[arg(long, default_value_t = 0)]
    idle_partitions: i32,
}

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
pub(crate) async fn run(arguments: &[&str]) -> Result<(), Error> {
    let options = Options::parse_from(["chaos"].iter().chain(arguments));
    limit_open_files()?;
    let seed = options.seed.unwrap_or_else(rand::random);
    println!("seed {seed}");
    let folder = tempfile::tempdir()?;
    let cluster = round::start_cluster(folder.path(), options.idle_partitions).await?;
    let (began, mut left, mut number) = (Instant::now(), Duration::from_secs(options.seconds), 0);
    let mut total = records::Totals::default();
    while !left.is_zero() {
        let faults_for = ROUND.min(left);
        left -= faults_for;
        let (disk_hangs_for, served_within) = (DISK_HANGS_FOR, SERVED_WITHIN);
        let round = Round { number, seed, faults_for, disk_hangs_for, served_within };
        let (totals, failures) = round.run(&cluster, folder.path()).await?;
        println!("{:>6.1} s  round {number}: {totals}", began.elapsed().as_secs_f64());
        failures.iter().for_each(|failure| println!("         {failure}"));
        total += totals;
        number += 1;
    }
    // All tasks of the rounds have ended, so this is the last reference.
    if let Some(cluster) = std::sync::Arc::into_inner(cluster) {
        cluster.shutdown().await?;
    }
    println!("{number} rounds: {total}");
    Ok(())
}

/// Sets the hard limit too, because brokers raise the soft limit.
fn limit_open_files() -> Result<(), Error> {
    let limit = Some(MAX_OPEN_FILES);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: limit, maximum: limit })?)
}
