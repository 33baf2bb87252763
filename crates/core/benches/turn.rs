//! Measures a turn of the driver in which nothing is due, while many partitions have records that
//! wait for linger.ms.
//!
//! `cargo bench -p milena-core --bench turn`. The fastest round counts, because other processes may
//! slow down the others.

#![allow(clippy::print_stdout, reason = "a benchmark prints its results")]
#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]

#[path = "../tests/it/support/mod.rs"]
mod support;

use std::sync::Arc;
use std::time::{Duration, Instant as Clock};

use milena_core::config::ProducerConfig;
use milena_core::engine::Engine;
use milena_core::producer::{Append, ProducerEngine};
use milena_core::record::Record;
use milena_core::work;
use milena_protocol::ApiKey;
use milena_protocol::messages::InitProducerIdResponse;
use support::{Harness, Peer, START, secs};

const TURNS: u32 = 200;
const ROUNDS: usize = 10;
const BETWEEN_TURNS: Duration = Duration::from_micros(10);

fn main() {
    println!("partitions  ns/turn    checked/turn");
    for partitions in [6, 1_000, 10_000] {
        let mut harness = lingering(partitions);
        let before = work::checked_items();
        let rounds = (0..ROUNDS).map(|_| {
            let begun = Clock::now();
            for _ in 0..TURNS {
                harness.now += BETWEEN_TURNS;
                harness.engine.poll(harness.now);
            }
            begun.elapsed() / TURNS
        });
        let fastest = rounds.min().unwrap_or_default().as_nanos();
        let checked_items = (work::checked_items() - before) / (u64::from(TURNS) * ROUNDS as u64);
        println!("{partitions:10}  {fastest:7}  {checked_items:14}");
    }
}

/// Creates a connected producer with a queued record for each partition. linger.ms is a minute.
fn lingering(partitions: usize) -> Harness<ProducerEngine> {
    let mut config = ProducerConfig { linger: secs(60), ..ProducerConfig::default() };
    config.client.bootstrap = vec![("b1".to_owned(), 9092)];
    let mut peer = Peer::new(1);
    peer.cluster.create("t", &vec![1; partitions]);
    peer.script(ApiKey::InitProducerId, |request, _| {
        request.respond(&InitProducerIdResponse { producer_id: 1, ..Default::default() })
    });
    let (engine, shared) = ProducerEngine::new(config, 1, START);
    let mut harness = Harness::new(engine, peer);
    shared.metadata().want_topic("t");
    harness.run_until(secs(10), |_| shared.metadata().view().cluster.topic("t").is_some());
    harness.advance(secs(1));
    let topic = Arc::clone(shared.metadata().view().cluster.topic("t").expect("known"));
    for partition in 0..i32::try_from(partitions).expect("a small number") {
        let record = Record::to("t").partition(partition).value("lingers");
        let appended = shared.append(&topic, &record, 0, harness.now, None);
        assert!(matches!(appended, Ok(Append::Appended(_))), "{appended:?}");
    }
    harness.poll();
    harness
}
