//! `cargo run -p milena-interop -- check-records`: the record checker for tests in other languages,
//! such as `interop/soak.py`.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context as _, Result};
use clap::Parser;
use milena_interop::record_checker::{DeliverySemantics, ReadHistory, SendStatus};

/// Checks that consumers have read the numbers from 0 to SENT - 1, and those of each key in order.
/// The key of a number N is N % KEYS.
#[derive(Parser)]
struct Options {
    /// The number of acknowledged records.
    #[arg(long)]
    sent: i64,
    /// The number of keys.
    #[arg(long, value_parser = clap::value_parser!(i64).range(1..))]
    keys: i64,
    /// Allows redelivered records.
    #[arg(long)]
    at_least_once: bool,
    /// Requires only the last record of each key.
    #[arg(long)]
    compacted: bool,
    /// The output of a consumer, or of each member of a group, with one number in each line.
    files: Vec<PathBuf>,
}

pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    let Options { sent, keys, at_least_once, compacted, files } =
        Options::parse_from(["check-records"].iter().chain(arguments));
    let mut history = ReadHistory::default();
    for file in &files {
        let name = file.display();
        let text = fs::read_to_string(file).with_context(|| format!("cannot read {name}"))?;
        // A consumer that is still running may have written only a part of its last line.
        for line in text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')) {
            let number: i64 =
                line.parse().with_context(|| format!("invalid line in {name}: `{line}`"))?;
            history.add_ordered(&format!("{name} {}", number % keys), number);
        }
    }
    let first_required = if compacted { (sent - keys).max(0) } else { 0 };
    let sends = [
        (0..first_required, SendStatus::Optional),
        (first_required..sent, SendStatus::Acknowledged),
    ];
    let semantics =
        if at_least_once { DeliverySemantics::AtLeastOnce } else { DeliverySemantics::ExactlyOnce };
    println!("{}", history.check(sends, semantics).into_result()?);
    Ok(())
}
