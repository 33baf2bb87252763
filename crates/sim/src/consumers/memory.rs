//! Compares the heap of a process with the limits in docs/consume.md.

use std::sync::Arc;

use tokio::time::sleep;

use super::program::Program;
use crate::plan::ms;
use crate::process;

/// The memory of a client without connections, and of its program.
const BASE: usize = 300 << 10;
/// The receive buffers of a broker's connections.
const PER_BROKER: usize = 256 << 10;
/// The responses of one broker: the unread ones, the one in flight, and the buffers that the connection reuses.
const RESPONSES: usize = 6;

/// Runs in the process until that ends.
pub(super) async fn watch(program: Arc<Program>) {
    let Some(fetch_max) =
        program.settings.number("fetch.max.bytes").and_then(|bytes| usize::try_from(bytes).ok())
    else {
        return;
    };
    let (mut partitions, mut largest_batch) = (0, 0);
    loop {
        sleep(ms(500)).await;
        let (owned, largest_received) = program.with_state(|state| (state.owned.len(), state.largest_batch));
        partitions = owned.max(partitions);
        largest_batch = largest_batch.max(largest_received).max(largest_stored_batch(&program));
        // A first batch that is larger than the limit is still returned.
        let response = fetch_max + largest_batch;
        let limit =
            BASE + program.sim.hosts.len() * (PER_BROKER + RESPONSES * response) + partitions * 2 * response;
        let held = process::held_bytes();
        if held > limit {
            return program.report(&format!("too much memory: {held} bytes, with a limit of {limit}"));
        }
    }
}

/// Returns the size of the largest batch in the program's partitions. On a slow link, a batch occupies a buffer long before it has arrived
/// completely.
fn largest_stored_batch(program: &Program) -> usize {
    let (owned, mut largest) = (program.owned(), 0);
    for ((_, partition), log) in &program.sim.history().archive.logs {
        if owned.iter().any(|(topic, number)| *topic == log.topic && number == partition) {
            largest = log.batches.iter().map(|batch| batch.bytes().len()).fold(largest, usize::max);
        }
    }
    largest
}
