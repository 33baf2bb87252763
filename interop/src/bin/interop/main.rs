//! Tests that take minutes, and tools for manual tests:
//! `cargo run -p milena-interop -- SUBCOMMAND`. Each module describes its arguments.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "the command prints its results")]

mod check_records;
mod conversations;
mod doctor;
mod exactly_once;
mod hard_worlds;
mod mixed_group;
mod real_kafka;
mod share_group;
mod support;

use anyhow::{Result, bail};

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments.as_slice() {
        ["check-records", arguments @ ..] => check_records::run(arguments),
        ["conversations", arguments @ ..] => conversations::run(arguments),
        ["doctor", arguments @ ..] => doctor::run(arguments),
        ["exactly-once", arguments @ ..] => exactly_once::run(arguments),
        ["hard-worlds", arguments @ ..] => hard_worlds::run(arguments),
        ["mixed-group", arguments @ ..] => mixed_group::run(arguments),
        ["real-kafka", arguments @ ..] => real_kafka::run(arguments),
        ["share-group", arguments @ ..] => share_group::run(arguments),
        _ => bail!(
            "name a subcommand: check-records, conversations, doctor, exactly-once, hard-worlds, \
             mixed-group, real-kafka or share-group"
        ),
    }
}
