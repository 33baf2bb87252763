//! Milena with a real Apache Kafka, with Kafka's programs, and with the clients of other projects.

mod cluster;
mod conversations;
mod embedded;
mod fuzz_targets;
mod harness;
mod java_reads_our_batches;
mod properties;
mod real_kafka;
mod support;

// The targets in `fuzz/` import `libfuzzer_sys::fuzz_target`.
extern crate self as libfuzzer_sys;
use fuzz_targets::fuzz_target;
