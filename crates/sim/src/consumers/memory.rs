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
    let mut partitions = 0;
    loop {
        sleep(ms(500)).await;
        let (owned, largest_batch) = program.with_state(|state| (state.owned.len(), state.largest_batch));
        partitions = owned.max(partitions);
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
