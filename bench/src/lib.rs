//! The benchmarks. README.md describes the commands, and `sections/` has the measurements.

mod bench;
mod check;
mod client;
mod comparison;
mod details;
mod failover_plot;
mod host_down;
mod page;
mod plot;
mod program;
mod results;
mod runtime;
mod saved;
mod sections;
mod summary;
mod wire;
mod workload;

use std::path::Path;

use anyhow::{Result, ensure};
use clap::Parser;
use clap::builder::PossibleValuesParser;

use crate::bench::Bench;
use crate::client::Client;
use crate::results::Results;
use crate::sections::{QUICK, SECTIONS, stall};

const WORKSPACE: &str = env!("CARGO_MANIFEST_DIR");

/// Builds all clients, measures them, and writes docs/benchmarks.md. The sections with a dead host
/// or a new address need root and iptables
#[derive(Parser)]
struct Args {
    /// Repeat only these sections, and keep the results of the others
    #[arg(
        long,
        value_delimiter = ',',
        value_parser = PossibleValuesParser::new(SECTIONS.iter().map(|section| section.name))
    )]
    only: Vec<String>,
    /// Where clients run in turns, run only these. The page goes to the folder of this program
    #[arg(
        long,
        value_delimiter = ',',
        value_parser = PossibleValuesParser::new(Client::ALL.map(Client::name))
    )]
    clients: Vec<String>,
    /// Measure nothing: write the pages from the saved results, and print all figures
    #[arg(long, conflicts_with = "only")]
    render: bool,
    /// Try the sections with few records. The page goes to the folder of this program
    #[arg(long)]
    smoke: bool,
    /// Use the programs as they were built before
    #[arg(long)]
    no_build: bool,
    /// Only build the programs
    #[arg(long, conflicts_with = "no_build")]
    build: bool,
}

/// The command `all`.
///
/// # Errors
/// A build or a section has failed. The other sections have their results.
pub fn all() -> Result<()> {
    let args = Args::parse();
    let is_partial = args.smoke || !args.clients.is_empty();
    let docs =
        if is_partial { program::programs_folder() } else { Path::new(WORKSPACE).join("../docs") };
    if args.render {
        for section in SECTIONS {
            println!("{}", details::section(section, &Results::load(&docs, section.name)?));
        }
        return page::write(&docs);
    }
    let mut failed = Vec::new();
    if !args.no_build && !build_for(&args.only) {
        failed.push("a build");
    }
    if args.build {
        ensure!(failed.is_empty(), "a build has failed");
        return Ok(());
    }
    let mut bench = Bench::new(args.smoke)?;
    bench.only_clients = args.clients;
    for section in SECTIONS
        .iter()
        .filter(|section| args.only.is_empty() || args.only.iter().any(|name| name == section.name))
    {
        let results = bench.measure(section.name, section.run, section.columns);
        println!("{}", details::section(section, &results));
        failed.extend((!results.errors.is_empty()).then_some(section.name));
        results.save(&docs, section.name)?;
        page::write(&docs)?;
    }
    ensure!(failed.is_empty(), "failed: {}. Repeat a section with --only", failed.join(","));
    Ok(())
}

/// Builds the programs for the sections of `--only`. Returns whether all builds have succeeded.
fn build_for(only: &[String]) -> bool {
    // The stall needs none of the peers in Rust, whose builds take most of the time.
    if only == [stall::STALL.name] {
        Client::build_all(&stall::CLIENTS, Some("stall"))
    } else {
        Client::build_all(&Client::ALL, None)
    }
}

/// The command `quick`.
///
/// # Errors
/// A build or a run has failed.
pub fn quick() -> Result<()> {
    ensure!(Client::build_all(&Client::FASTEST, None), "a build has failed");
    let results = Bench::new(false)?.measure(QUICK.name, QUICK.run, QUICK.columns);
    println!("{}\n\n{}", QUICK.text, details::table(&QUICK, &results));
    ensure!(results.errors.is_empty(), "a run has failed");
    Ok(())
}
