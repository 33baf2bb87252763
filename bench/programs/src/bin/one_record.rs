//! Sends one record with the settings of a properties file. Prints the monotonic clock at its acknowledgement, in seconds.

use std::path::PathBuf;

use anyhow::Result;
use clap::Parser;
use milena::{Producer, Record};
use milena_bench_programs::monotonic;

#[derive(Parser)]
struct Args {
    properties: PathBuf,
    topic: String,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let args = Args::parse();
    let producer = Producer::from_properties(milena::properties::read(&args.properties)?).build()?;
    producer.send(Record::to(&args.topic).value("v")).await?.await?;
    println!("{}", monotonic().as_secs_f64());
    Ok(())
}
