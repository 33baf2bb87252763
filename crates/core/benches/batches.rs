//! How many records a batch gets, and how many partitions the driver looks at, when a caller sends
//! as fast as it can.
//!
//! `cargo bench -p milena-core --bench batches`. In virtual time, so the figures are the same on
//! every machine. The broker needs 1 µs for a batch, as the embedded one, or 25 µs, as a real Kafka
//! in its worst hours.

#![allow(clippy::print_stdout, reason = "a benchmark prints its results")]

#[path = "../tests/it/support/mod.rs"]
mod support;

use std::time::Duration;

use milena_core::config::ProducerConfig;
use support::producer::full_speed::FullSpeed;

fn main() {
    println!(
        "partitions  keys  broker µs/batch  buffer MiB  records/batch  batches/request    \
         checked/turn  records/s"
    );
    for partitions in [6, 100, 1_000, 10_000] {
        for has_keys in [false, true] {
            for batch_micros in [1, 25] {
                let config = ProducerConfig::default();
                let records = 1_000_000;
                let batch_time = Duration::from_micros(batch_micros);
                let buffer = config.buffer_memory >> 20;
                let m = FullSpeed { config, partitions, has_keys, records, batch_time }.run();
                println!(
                    "{partitions:10}  {:>4}  {batch_micros:15}  {buffer:10}  {:13.1}  {:15.1}  \
                     {:14.0}  {:9.0}",
                    if has_keys { "yes" } else { "no" },
                    m.records_in_a_batch(),
                    m.batches as f64 / m.requests.max(1) as f64,
                    m.checked_items as f64 / m.turns.max(1) as f64,
                    m.records as f64 / m.took.as_secs_f64(),
                );
            }
        }
    }
}
