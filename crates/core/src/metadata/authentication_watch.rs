//! [`AuthenticationWatch`]: ends a caller's wait when no broker accepts the client (security_30).

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use event_listener::EventListener;

use super::MetadataHandle;
use crate::authentication::AuthenticationFailure;

/// Reports each authentication failure that happens after its creation. So a new call waits for a new attempt.
#[derive(Debug)]
pub struct AuthenticationWatch {
    metadata: MetadataHandle,
    seen_failures: u64,
    listener: Option<EventListener>,
}

impl AuthenticationWatch {
    /// Starts to watch.
    pub fn new(metadata: &MetadataHandle) -> Self {
        Self {
            metadata: metadata.clone(),
            seen_failures: metadata.view().authentication.count,
            listener: None,
        }
    }

    /// Ready with the next failure.
    pub fn poll_failure(&mut self, cx: &mut Context<'_>) -> Poll<AuthenticationFailure> {
        loop {
            let listener = self.listener.get_or_insert_with(|| self.metadata.listen());
            let view = self.metadata.view();
            if let Some(failure) = view.authentication.after(self.seen_failures) {
                self.seen_failures = view.authentication.count;
                return Poll::Ready(failure);
            }
            ready!(Pin::new(listener).poll(cx));
            self.listener = None;
        }
    }
}
