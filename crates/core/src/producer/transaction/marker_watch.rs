//! [`MarkerWatch`]: holds the first batches of a TV2 transaction until the previous one is
//! complete.
//!
//! The coordinator answers EndTxn before it writes the markers. If a batch arrives in between,
//! Kafka's leader cannot add its partition, and sleeps for add.partitions.to.txn.retry.backoff.ms
//! (20 ms). The markers usually take much less, so asking is faster.

use std::sync::Arc;
use std::time::Duration;

use milena_protocol::messages::DescribeTransactionsRequest;

use crate::client::{
    Completion, CoordinatorKey, CoordinatorType, RequestManager, Target, Turn, UnsentRequest,
};
use crate::network::Lane;
use crate::producer::{ProducerState, RecordAccumulator};
use crate::time::Instant;

/// The pause between two requests after [`QUICK_REPEATS`].
const ASK_INTERVAL: Duration = Duration::from_millis(1);

/// How often the request is repeated without a pause. A timer needs up to 2 ms for the shortest
/// pause, and markers often need less.
const QUICK_REPEATS: u32 = 16;

/// Asks the coordinator for the state of the previous transaction while records are held. Holding
/// them is only an optimization, so any error releases them.
#[derive(Debug)]
pub(in crate::producer) struct MarkerWatch {
    accumulator: Arc<RecordAccumulator>,
    /// The earliest time of the next request. It is in the far future while a request is in flight.
    ask_at: Instant,
    /// How often the request was repeated for the previous transaction.
    repeats: u32,
}

impl MarkerWatch {
    pub(in crate::producer) fn new(accumulator: Arc<RecordAccumulator>) -> Self {
        Self { accumulator, ask_at: Instant::ORIGIN, repeats: 0 }
    }
}

impl RequestManager<ProducerState> for MarkerWatch {
    fn poll(&mut self, turn: &mut Turn<'_, ProducerState>) -> Instant {
        let held_until = turn.state.transaction.held_until;
        if turn.now >= held_until {
            self.repeats = 0;
            return Instant::FAR_FUTURE;
        }
        if turn.now < self.ask_at {
            return held_until.min(self.ask_at);
        }

        if self.accumulator.incomplete_batches() > 0 {
            let id = Arc::clone(&turn.state.settings.transactional_id);
            let request = DescribeTransactionsRequest { transactional_ids: vec![id.to_string()] };
            let request = UnsentRequest {
                lane: Lane::Transaction,
                ..UnsentRequest::new(request, held_until)
            };

            let coordinator = CoordinatorKey { coordinator_type: CoordinatorType::Transaction, id };
            turn.client.submit(Target::Coordinator(coordinator), request, turn.now);
            self.ask_at = Instant::FAR_FUTURE;
        }

        held_until
    }

    fn handle_completion(&mut self, completion: Completion, turn: &mut Turn<'_, ProducerState>) {
        let response = turn.client.decode::<DescribeTransactionsRequest>(&completion, turn.now);
        let mut states = response.iter().flat_map(|response| &response.transaction_states);

        // The state is PrepareCommit or PrepareAbort until all markers are written.
        if states.any(|described| described.transaction_state.starts_with("Prepare")) {
            self.ask_at =
                if self.repeats < QUICK_REPEATS { turn.now } else { turn.now + ASK_INTERVAL };
            self.repeats += 1;
        } else {
            self.ask_at = turn.now;
            turn.state.transaction.held_until = turn.now;
        }
    }
}
