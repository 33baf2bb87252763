//! Measures consumer groups: the start of a large subscription, and rebalances of many members. See README.md.

mod rebalance;
mod subscribe;

use anyhow::Result;
use clap::{Parser, Subcommand};
use milena_interop::RealKafka;

#[derive(Parser)]
#[command(about = "Measures consumer groups against one real Kafka broker")]
struct Args {
    /// Use this running cluster instead of starting one
    #[arg(long, global = true)]
    bootstrap: Option<String>,
    #[command(subcommand)]
    measurement: Measurement,
}

#[derive(Subcommand)]
enum Measurement {
    /// The time from a new consumer to a record of each of 10,000 partitions
    Subscribe,
    /// Members join and leave a group of 50 on 200 partitions, while records arrive
    Rebalance,
}

fn main() -> Result<()> {
    let args = Args::parse();
    let kafka;
    let bootstrap = match args.bootstrap {
        Some(bootstrap) => bootstrap,
        None => {
            kafka = RealKafka::builder().jvm(&["-Xmx2g"]).start()?;
            kafka.bootstrap()
        }
    };
    let runtime = tokio::runtime::Runtime::new()?;
    match args.measurement {
        Measurement::Subscribe => subscribe::run(&runtime, &bootstrap),
        Measurement::Rebalance => runtime.block_on(rebalance::run(&bootstrap)),
    }
}
