//! [`ProducerIdManager`]: gives producers their ids.

use std::ops::Range;
use std::sync::Arc;

use tokio::sync::Mutex;
use tokio::task::JoinHandle;

use crate::control_plane::controller::{Controller, ControllerError};
use crate::tasks::TaskGate;

/// The next block is requested when this many ids are left, so that no producer waits for the
/// controller's disk.
const PREFETCH_AT: i64 = 100;

/// Assigns producer ids from a block. The controller gives each block to one broker only. The
/// unused ids of a block are lost when the broker stops.
#[derive(Debug, Default)]
pub(crate) struct ProducerIdManager {
    blocks: Mutex<ProducerIdBlocks>,
}

#[derive(Debug, Default)]
struct ProducerIdBlocks {
    current: Range<i64>,
    next: Option<JoinHandle<Result<Range<i64>, ControllerError>>>,
}

impl ProducerIdManager {
    /// Returns a producer id that was never used before.
    pub(crate) async fn next(
        &self,
        controller: &Arc<Controller>,
        gate: &TaskGate,
    ) -> Result<i64, ControllerError> {
        let mut blocks = self.blocks.lock().await;
        if blocks.current.is_empty() {
            let prefetched = match blocks.next.take() {
                Some(next) => next.await.ok(),
                None => None,
            };
            blocks.current = match prefetched {
                Some(Ok(block)) => block,
                _ => controller.allocate_producer_ids().await?,
            };
        }

        let id = blocks.current.start;
        blocks.current.start += 1;
        if blocks.current.end - id == PREFETCH_AT {
            let controller = Arc::clone(controller);
            blocks.next = Some(gate.spawn(async move { controller.allocate_producer_ids().await }));
        }
        Ok(id)
    }
}
