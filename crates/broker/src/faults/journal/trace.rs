//! [`ConnectionTrace`]: which responses have reached a client, and who has closed its connection.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use tokio::time::Instant;

use super::events::{ClientIndex, ResponseStatus, SeenResponse};

/// How a connection has ended. The latest end is the greatest.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ConnectionEnd {
    at: Instant,
    pub(super) is_by_client: bool,
}

/// The part of a connection that the journal keeps.
#[derive(Debug, Default)]
pub(crate) struct ConnectionTrace {
    queued: AtomicU64,
    written: AtomicU64,
    pub(super) end: OnceLock<ConnectionEnd>,
    /// `None` inside if the journal's list of clients is full.
    pub(super) client: OnceLock<Option<ClientIndex>>,
}

impl ConnectionTrace {
    /// Counts a reply that has got its place in the order of the responses.
    pub(crate) fn count_queued(&self) {
        self.queued.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts responses that were written to the socket. A client that has closed its connection
    /// does not read them.
    pub(crate) fn count_written(&self, responses: usize) {
        if !self.is_closed_by_client() {
            self.written.fetch_add(responses as u64, Ordering::Release);
        }
    }

    /// Records the end of the connection. Later calls have no effect.
    pub(crate) fn close(&self, is_by_client: bool) {
        self.end.get_or_init(|| ConnectionEnd { at: Instant::now(), is_by_client });
    }

    pub(super) fn is_closed_by_client(&self) -> bool {
        self.end.get().is_some_and(|end| end.is_by_client)
    }

    /// Returns the receipt for the request that is being handled.
    pub(super) fn receipt(self: &Arc<Self>) -> Arc<AcknowledgementStatus> {
        let response = self.queued.load(Ordering::Relaxed);
        Arc::new(AcknowledgementStatus {
            connection: Arc::clone(self),
            response,
            has_failed: AtomicBool::new(false),
        })
    }
}

/// Tells later whether a client got the acknowledgement of a batch.
#[derive(Debug)]
pub(crate) struct AcknowledgementStatus {
    connection: Arc<ConnectionTrace>,
    /// The number of responses before this one.
    response: u64,
    has_failed: AtomicBool,
}

impl AcknowledgementStatus {
    /// The response has an error for the batch, although the batch was appended.
    pub(crate) fn fail(&self) {
        self.has_failed.store(true, Ordering::Release);
    }

    pub(super) fn response(&self) -> SeenResponse {
        // Read the end first. In the other order, a response that is written just before the
        // connection ends could count as lost.
        let has_ended = self.connection.end.get().is_some();
        let is_written = self.connection.written.load(Ordering::Acquire) > self.response;
        let has_failed = self.has_failed.load(Ordering::Acquire);

        let status = if is_written && has_failed {
            ResponseStatus::Failed
        } else if is_written {
            ResponseStatus::Acknowledged
        } else if has_ended {
            ResponseStatus::Lost
        } else {
            ResponseStatus::Pending
        };
        SeenResponse {
            status,
            connection: Arc::as_ptr(&self.connection).addr(),
            number: self.response,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ResponseStatus::{Acknowledged, Failed, Lost, Pending};
    use super::*;

    #[test]
    fn check_03_only_a_written_success_is_an_acknowledgement() {
        let connection = Arc::new(ConnectionTrace::default());
        let receipts = [(); 4].map(|()| {
            let receipt = connection.receipt();
            connection.count_queued();
            receipt
        });
        receipts[1].fail();
        connection.count_written(3);
        assert_eq!(receipts[3].response().status, Pending);
        connection.close(true);
        connection.count_written(1);
        assert_eq!(
            receipts.map(|receipt| receipt.response().status),
            [Acknowledged, Failed, Acknowledged, Lost]
        );
    }
}
