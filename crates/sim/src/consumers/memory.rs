//! Compares the heap of a process with the limits in docs/consume.md.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use milena::{ConsumerRecord, Result};
use tokio::time::sleep;

use super::program::Program;
use crate::plan::ms;
use crate::process;

/// The memory of a client without connections, and of its program.
const BASE: usize = 300 << 10;
/// The receive buffers of a broker's connections.
const PER_BROKER: usize = 256 << 10;
/// The responses of one broker: the unread ones, the one in flight, and the buffers that the
/// connection reuses.
const RESPONSES: usize = 6;

/// Runs in the process until that ends.
pub(super) async fn watch(program: Arc<Program>) {
    let Some(fetch_max) =
        program.settings.number("fetch.max.bytes").and_then(|bytes| usize::try_from(bytes).ok())
    else {
        return;
    };
    let mut partitions = 0;
    let mut largest_batch = 0;
    loop {
        sleep(ms(500)).await;
        let (owned, largest_received) =
            program.with_state(|state| (state.owned.len(), state.largest_batch));
        partitions = owned.max(partitions);
        largest_batch = largest_batch.max(largest_received).max(largest_stored_batch(&program));
        // A first batch that is larger than the limit is still returned.
        let response = fetch_max + largest_batch;
        let limit = BASE
            + program.sim.hosts.len() * (PER_BROKER + RESPONSES * response)
            + partitions * 2 * response;
        // The program collects all records of a poll before it handles the first, and so
        // decompresses all its batches at once. A response of 7 kB can become 4 MB that way. What
        // exceeds the responses themselves is the program's memory, and not the client's.
        let collected = program.collected_bytes.load(Ordering::Relaxed);
        let expanded = collected.saturating_sub(program.sim.hosts.len() * response);
        let held = process::held_bytes();
        if held > limit + expanded {
            return program
                .report(&format!("too much memory: {held} bytes, with a limit of {limit}"));
        }
        if held > limit {
            program.sim.visit(
                "a program exceeded the limit for memory by the records that it had decompressed",
            );
        }
    }
}

/// Counts the values of a poll as collected, until it is dropped.
pub(super) struct CollectedPoll<'a> {
    program: &'a Program,
    bytes: usize,
}

impl<'a> CollectedPoll<'a> {
    pub(super) fn new(program: &'a Program, records: &[Result<ConsumerRecord>]) -> Self {
        let bytes = records
            .iter()
            .flatten()
            .filter_map(|record| record.value.as_ref())
            .map(Bytes::len)
            .sum();
        program.collected_bytes.fetch_add(bytes, Ordering::Relaxed);
        Self { program, bytes }
    }
}

impl Drop for CollectedPoll<'_> {
    fn drop(&mut self) {
        self.program.collected_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// Returns the size of the largest batch in the program's partitions. On a slow link, a batch
/// occupies a buffer long before it has arrived completely.
fn largest_stored_batch(program: &Program) -> usize {
    let owned = program.owned();
    let mut largest = 0;
    for ((_, partition), log) in &program.sim.history().archive.logs {
        if owned.iter().any(|(topic, number)| *topic == log.topic && number == partition) {
            largest = log.batches.iter().map(|batch| batch.bytes().len()).fold(largest, usize::max);
        }
    }
    largest
}
