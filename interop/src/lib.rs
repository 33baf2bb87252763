//! Runs a real Apache Kafka 4.4.0 and clients of other projects in tests, for example Kafka's own
//! command-line tools and kcat.
//!
//! [`RealKafka`] starts a cluster of N brokers (`KRaft`, each broker is also a controller) on
//! 127.0.0.1, without Docker. It needs Java 17 and Maven, which downloads the jars on the first
//! use. The functions in [`tools`] work with any bootstrap list, for example with that of an
//! embedded cluster.
//!
//! The tests of a binary share a cluster, because its start takes several seconds:
//!
//! ```no_run
//! use milena_interop::{RealKafka, tools};
//!
//! # fn main() -> anyhow::Result<()> {
//! let Some(kafka) = RealKafka::shared_or_skip(1) else { return Ok(()) };
//! tools::create_topic(&kafka.bootstrap(), "lines", 3, 1)?;
//! tools::console_producer(&kafka.bootstrap(), "lines", "one\ntwo\n", &[])?;
//! assert_eq!(tools::console_consumer(&kafka.bootstrap(), "lines", 2, &[])?, "one\ntwo\n");
//! # Ok(())
//! # }
//! ```
//!
//! Without Java or Maven, such a test prints the reason and passes. With `MILENA_REQUIRE_KAFKA=1`,
//! it fails.

#[cfg(doctest)]
mod book;
mod broker;
mod clients;
mod cluster;
pub mod conversations;
mod jars;
mod jvm;
mod milena;
mod ports;
mod postgres;
mod process;
mod program;
pub mod proxy;
pub mod record_checker;
pub mod tools;

pub use clients::Client;
pub use cluster::{Builder, RealKafka};
pub use milena::{milena, start_milena};
pub use postgres::Postgres;
pub use process::Output;
pub use program::Program;

/// Whether `MILENA_REQUIRE_KAFKA=1`: tests that need Kafka must then fail if it cannot run.
#[must_use]
pub fn required() -> bool {
    std::env::var("MILENA_REQUIRE_KAFKA").is_ok_and(|value| value == "1")
}

/// Prints the reason why a test is skipped.
///
/// # Panics
/// With `MILENA_REQUIRE_KAFKA=1`, so that the test fails.
pub fn skip(why: &str) {
    assert!(!required(), "MILENA_REQUIRE_KAFKA=1, but {why}");
    print_skipped(why);
}

/// Writes to the standard error directly, because the test harness would hide `eprintln!`.
fn print_skipped(why: &str) {
    let _ =
        std::io::Write::write_all(&mut std::io::stderr(), format!("skipped: {why}\n").as_bytes());
}
