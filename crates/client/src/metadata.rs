//! What a client knows about its cluster: brokers, topics and leaders.
//!
//! The method `metadata` of each client returns a [`MetadataWatch`]. Its [`MetadataView`] contains
//! the [`Cluster`].

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use milena_core::client::ClientHandle;
pub use milena_core::cluster::{Cluster, IntoTopicName, Node, NodeId, PartitionInfo, TopicInfo};
pub use milena_core::metadata::MetadataView;
use milena_core::metadata::{
    AuthenticationWatch, MetadataError, MetadataHandle, MetadataWait, RequestMark,
};
#[doc(hidden)]
pub use milena_core::metadata::{RefreshReason, RefreshReport};
pub use milena_protocol::Uuid;

use crate::clock::Clock;
use crate::error::{Error, ErrorKind, Result};
use crate::process::fork_error;

/// The current metadata of a client, and its changes.
#[derive(Clone, Debug)]
pub struct MetadataWatch {
    handle: MetadataHandle,
    clock: Arc<Clock>,
}

impl MetadataWatch {
    pub(crate) fn new(handle: MetadataHandle, clock: Arc<Clock>) -> Self {
        Self { handle, clock }
    }

    /// The current metadata, as an immutable snapshot.
    pub fn view(&self) -> Arc<MetadataView> {
        if let Err(error) = self.clock.process.check() {
            let mut view = MetadataView::clone(&self.handle.view_full());
            view.closed = true;
            view.fatal = Some(error.to_string().into());
            return Arc::new(view);
        }

        self.handle.view_full()
    }

    /// The time since `view` was created.
    pub fn age(&self, view: &MetadataView) -> std::time::Duration {
        self.clock.now() - view.updated_at
    }

    /// Requests the metadata of all topics that the client uses, and returns a future of the view
    /// that has it. Await the future, or drop it: the request is sent in either case.
    ///
    /// That view contains every change that all brokers reported before this call. It can take a
    /// few seconds, because refreshes are up to retry.backoff.max.ms apart, and because the client
    /// needs several responses to believe that a topic was recreated. While no broker answers, the
    /// future waits without a limit.
    ///
    /// # Errors
    /// The client is closed, no broker accepts its login, or it cannot work with these brokers.
    pub fn refresh(&self) -> impl Future<Output = Result<Arc<MetadataView>>> + Send + use<> {
        let requested = self.clock.process.check();
        let mark = requested.map(|()| self.handle.request_update(RefreshReason::Requested));

        let watch = self.clone();
        async move {
            let mark = mark?;
            watch.clock.process.check()?;
            unless_login_fails(&watch.handle, watch.refreshed_since(mark)).await?
        }
    }

    async fn refreshed_since(&self, mark: RequestMark) -> Result<Arc<MetadataView>> {
        loop {
            // Listen before reading the view, or a change between the two would be missed.
            let changed = self.handle.listen();
            let view = self.handle.view_full();
            if view.is_refreshed_since(mark) {
                return Ok(view);
            }
            if let Some(error) = fatal_error(&view) {
                return Err(error);
            }
            if view.closed {
                return Err(Error::of_metadata(&MetadataError::Closed, &view));
            }

            changed.await;
        }
    }

    /// The refreshes since the last call, oldest first. At most 64 are stored.
    #[doc(hidden)]
    pub fn take_refreshes(&self) -> Vec<RefreshReport> {
        if self.clock.process.is_forked() {
            return Vec::new();
        }
        self.handle.take_refreshes()
    }

    /// Waits until TLS or the login fails at all brokers, and returns the error. If the client has
    /// logged in before, its logins must fail for two minutes. Dropping the future has no effect.
    pub async fn authentication_failed(&self) -> Error {
        if self.clock.process.is_forked() {
            return fork_error();
        }

        let mut watch = AuthenticationWatch::new(&self.handle);
        let failure = match self.handle.authentication_failure() {
            Some(failure) => failure,
            None => poll_fn(|cx| watch.poll_failure(cx)).await,
        };
        Error::from(failure)
    }

    /// Waits until any broker has answered.
    ///
    /// # Errors
    /// Each address that the client knows has failed once.
    pub(crate) async fn first_contact(&self) -> Result<()> {
        drop(self.refresh());
        loop {
            // Listen before reading the view, or a change between the two would be missed.
            let changed = self.handle.listen();
            let view = self.view();
            if let Some(error) = fatal_error(&view) {
                return Err(error);
            }
            if !view.cluster.is_bootstrap() {
                return Ok(());
            }
            if let Some(failure) = self.handle.authentication_failure() {
                return Err(Error::from(failure));
            }

            if view.connection_failures.len() >= view.cluster.nodes().len() {
                let failures: Vec<&str> =
                    view.connection_failures.values().map(|failure| &**failure).collect();
                let text = format!("no broker can be reached: {}", failures.join("; "));
                return Err(Error::new(ErrorKind::Unreachable, text).retriable(true));
            }

            changed.await;
        }
    }

    /// Waits for a view that is newer than `version`. Returns immediately if there is one.
    ///
    /// That view may be about another topic, or from a request that was sent earlier. To see the
    /// cluster as it is now, await a [`refresh`](Self::refresh).
    ///
    /// Dropping the future has no effect.
    pub async fn changed(&self, version: u64) -> Arc<MetadataView> {
        if self.clock.process.is_forked() {
            return self.view();
        }

        loop {
            let changed = self.handle.listen();
            let view = self.view();
            if view.version > version || view.closed {
                return view;
            }
            changed.await;
        }
    }
}

/// Returns the error that keeps the client from getting any metadata, if there is one.
pub(crate) fn fatal_error(view: &MetadataView) -> Option<Error> {
    let reason = Arc::clone(view.fatal.as_ref()?);
    Some(Error::of_metadata(&MetadataError::Fatal(reason), view))
}

/// Waits for a topic until the deadline of `wait`.
pub(crate) async fn wait_for_topic(
    client: &ClientHandle,
    clock: &Clock,
    mut wait: MetadataWait,
) -> Result<Arc<TopicInfo>> {
    let metadata = client.metadata();
    loop {
        let changed = metadata.listen();
        if let Poll::Ready(outcome) = wait.poll_topic(metadata, clock.now()) {
            return outcome.map_err(|error| Error::of_metadata(&error, &metadata.view()));
        }
        // After the deadline, the next poll returns the cause.
        let _ = client.until(wait.deadline(), changed).await;
    }
}

/// Waits for a call, unless TLS or the login fails at all brokers first (behaviour security_30).
pub(crate) async fn unless_login_fails<T>(
    metadata: &MetadataHandle,
    call: impl Future<Output = T>,
) -> Result<T> {
    let mut call = pin!(call);
    let mut watch = None;
    poll_fn(|cx| {
        if let Poll::Ready(outcome) = call.as_mut().poll(cx) {
            return Poll::Ready(Ok(outcome));
        }

        let watch = watch.get_or_insert_with(|| AuthenticationWatch::new(metadata));
        watch.poll_failure(cx).map(|failure| Err(Error::from(failure)))
    })
    .await
}
