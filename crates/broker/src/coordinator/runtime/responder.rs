//! [`Responder`] sends the answer to a request, and [`PendingAnswer`] receives it.

use milena_protocol::ErrorCode;
use tokio::sync::oneshot;

/// Sends the answer to a request. Dropping it answers with NOT_COORDINATOR.
#[derive(Debug)]
pub(crate) struct Responder<T>(oneshot::Sender<Result<T, ErrorCode>>);

impl<T> Responder<T> {
    pub(crate) fn new() -> (Self, PendingAnswer<T>) {
        let (sender, receiver) = oneshot::channel();
        (Self(sender), PendingAnswer(receiver))
    }

    /// Whether the receiver is gone, because the connection is closed.
    pub(crate) fn is_closed(&self) -> bool {
        self.0.is_closed()
    }

    pub(super) fn send(self, answer: Result<T, ErrorCode>) {
        // The receiver is gone when the connection has closed.
        let _gone = self.0.send(answer);
    }
}

/// Receives the answer to a request.
#[derive(Debug)]
pub(crate) struct PendingAnswer<T>(oneshot::Receiver<Result<T, ErrorCode>>);

impl<T> PendingAnswer<T> {
    /// The answer to a request that was not passed to the coordinator.
    pub(crate) fn failed(error: ErrorCode) -> Self {
        let (responder, answer) = Responder::new();
        responder.send(Err(error));
        answer
    }

    /// Waits for the answer.
    ///
    /// # Errors
    /// The coordinator's error code. It is NOT_COORDINATOR if this broker has lost the role while the
    /// request waited.
    pub(crate) async fn receive(self) -> Result<T, ErrorCode> {
        // The shard was dropped, and the responder with it.
        self.0.await.unwrap_or(Err(ErrorCode::NOT_COORDINATOR))
    }

    /// Returns the answer if there is one; does not wait.
    #[cfg(test)]
    pub(crate) fn try_receive(&mut self) -> Option<Result<T, ErrorCode>> {
        match self.0.try_recv() {
            Ok(answer) => Some(answer),
            Err(oneshot::error::TryRecvError::Closed) => Some(Err(ErrorCode::NOT_COORDINATOR)),
            Err(oneshot::error::TryRecvError::Empty) => None,
        }
    }
}
