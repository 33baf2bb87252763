//! Milena, the Java client, librdkafka and franz-go copy one topic together, exactly once, while
//! members and brokers are killed.
//!
//! `cargo run -p milena-interop -- exactly-once [CASE…]` runs the given cases, or all of [`CASES`].
//! A case is `embedded`, a version of Kafka, or `streams` for the word count of Kafka Streams on
//! the embedded cluster.
//!
//! The clients are processes:
//! - `copy BOOTSTRAP INPUT GROUP OUTPUT` copies each record to the same partition, with the
//!   library's name as the key. Each transaction stays open for 300 ms, so that most kills hit one.
//!   The programs of other projects exit after an error, and are started again.
//! - `read BOOTSTRAP TOPIC` reads with `read_committed`, and prints `PARTITION KEY VALUE`.

mod copy;
mod milena_clients;
mod readers;
mod word_count;

use std::time::Instant;

use anyhow::{Context as _, Result};

use crate::support::{self, Brokers};

const CASES: [&str; 4] = ["embedded", "streams", "4.4.0", "3.9.1"];
const INPUT: &str = "input";
const OUTPUT: &str = "output";
/// The leaders of these topics' first partitions are killed in turn: both coordinators, and leaders
/// of records.
const VICTIMS: [&str; 4] =
    ["__transaction_state", OUTPUT, "__consumer_offsets", "__transaction_state"];

#[tokio::main]
pub(crate) async fn run(arguments: &[&str]) -> Result<()> {
    let cases = match arguments {
        ["copy", bootstrap, input, group, output] => {
            return milena_clients::copy(bootstrap, input, group, output).await;
        }
        ["read", bootstrap, topic] => return milena_clients::read(bootstrap, topic).await,
        [] => &CASES,
        cases => cases,
    };
    for &case in cases {
        let started_at = Instant::now();
        let summary = match case {
            "streams" => Box::pin(word_count::run(&Brokers::start("embedded").await?)).await,
            cluster => Box::pin(copy::run(&Brokers::start(cluster).await?)).await,
        };
        println!(
            "{case}: ok in {:.0?}: {}",
            started_at.elapsed(),
            summary.with_context(|| format!("{case} failed"))?
        );
    }
    Ok(())
}

/// Waits until all replicas are in sync. Returns the leader of a topic's first partition.
async fn find_victim(brokers: &Brokers, topic: &str) -> Result<i32> {
    let admin = milena::Admin::new(brokers.bootstrap())?;
    support::wait_for_replicas(&admin, &[&[INPUT], &VICTIMS[..3]].concat()).await?;
    let broker = support::wait_for_replicas(&admin, &[topic]).await?;
    eprintln!("killing broker {broker} of {}, the leader of {topic}-0", support::BROKERS);
    Ok(broker)
}
