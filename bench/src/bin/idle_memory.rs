//! Measures the memory of idle producers: one that has sent many records to many partitions, and one that has sent a single record to each
//! of them. See README.md.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::Parser;
use milena_bench::wire::{self, Placement};
use milena_bench::{Program, table};
use milena_broker::EmbeddedCluster;

#[derive(Parser)]
struct Args {
    /// The builds of the program `idle` to measure [default: the one next to this program]
    programs: Vec<PathBuf>,
    #[arg(long, default_value_t = 10_000)]
    partitions: i32,
    /// The number of records of the busy producer
    #[arg(long, default_value_t = 3_000_000)]
    records: i32,
    /// The idle time in seconds
    #[arg(long, default_value_t = 60)]
    idle: u64,
}

fn main() -> Result<()> {
    let mut args = Args::parse();
    if args.programs.is_empty() {
        args.programs.push(std::env::current_exe()?.with_file_name("idle"));
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let cluster = runtime.block_on(EmbeddedCluster::builder().brokers(1).memory().start())?;
    let (bootstrap, partitions) = (cluster.bootstrap(), args.partitions.to_string());
    wire::create_topic(&bootstrap, "idle", &Placement::Any(args.partitions, 1))?;
    let mut running = Vec::new();
    // Start all of them at the same time, because they are idle for most of it.
    for path in &args.programs {
        for records in [args.partitions, args.records] {
            let (count, idle) = (records.to_string(), args.idle.to_string());
            let arguments = ["--bootstrap", &bootstrap, "--topic", "idle", "--partitions", &partitions];
            let arguments = [&arguments[..], &["--records", &count, "--idle", &idle]].concat();
            running.push((path, records, Program::new(path.clone()).start(&arguments)?));
        }
    }
    let mut rows = Vec::new();
    for (path, records, program) in running {
        let stdout = program.wait(Duration::from_secs(args.idle + 300))?.stdout;
        let (now, peak) = stdout.trim().split_once(' ').with_context(|| format!("no figures: {stdout}"))?;
        rows.push([path.display().to_string(), records.to_string(), now.to_owned(), peak.to_owned()]);
    }
    println!("{partitions} partitions, {} s after the last record\n", args.idle);
    println!("{}", table(["program", "records", "MB", "peak MB"], &rows));
    runtime.block_on(cluster.shutdown())?;
    Ok(())
}
