//! [`RebalanceListener`]: callbacks for a rebalance.

use std::{
    future::{Future, poll_fn},
    pin::Pin,
    sync::{Mutex, PoisonError},
};

use milena_core::{
    cluster::TopicPartition, consumer::group::RebalanceEvent, metrics::SensorId, time::Instant,
};

use super::GroupControl;
use crate::error::{Error, Result};

/// Callbacks for a rebalance (Kafka: `ConsumerRebalanceListener`). [`poll`](super::GroupConsumer::poll) runs
/// them, one at a time.
///
/// If the future of `poll` is dropped while a method runs, the next `poll` calls the method again for the same partitions. An
/// error does not stop the rebalance: `poll` returns the first one afterwards. With `group.protocol=consumer`, partitions
/// whose `assigned` has failed are not read, and `assigned` is called for them again.
///
/// To return an error of your own, wrap it with [`Error::other`].
pub trait RebalanceListener: Send + 'static {
    /// These partitions were added. Their records are returned after this method has completed. A
    /// [seek](GroupControl::seek) has priority over the committed offset.
    fn assigned(
        &mut self,
        _control: &GroupControl,
        _partitions: &[TopicPartition],
    ) -> impl Future<Output = Result<()>> + Send {
        async { Ok(()) }
    }

    /// These partitions were revoked, and move to other members when this method has completed. You can still
    /// commit.
    fn revoked(
        &mut self,
        _control: &GroupControl,
        _partitions: &[TopicPartition],
    ) -> impl Future<Output = Result<()>> + Send {
        async { Ok(()) }
    }

    /// These partitions may already belong to other members. Commits fail.
    fn lost(
        &mut self,
        control: &GroupControl,
        partitions: &[TopicPartition],
    ) -> impl Future<Output = Result<()>> + Send {
        self.revoked(control, partitions)
    }
}

/// An object-safe version of [`RebalanceListener`].
pub(super) trait AnyListener: Send {
    fn handle<'a>(
        &'a mut self,
        control: &'a GroupControl,
        event: &'a RebalanceEvent,
    ) -> Pin<Box<dyn Future<Output = Result<()>> + Send + 'a>>;
}

impl<L: RebalanceListener> AnyListener for L {
    fn handle<'a>(
        &'a mut self,
        control: &'a GroupControl,
        event: &'a RebalanceEvent,
    ) -> Pin<Box<dyn Future<Output = Result<()>> + Send + 'a>> {
        match event {
            RebalanceEvent::Assigned(partitions) => Box::pin(self.assigned(control, partitions)),
            RebalanceEvent::Revoked(partitions) => Box::pin(self.revoked(control, partitions)),
            RebalanceEvent::Lost(partitions) => Box::pin(self.lost(control, partitions)),
        }
    }
}

/// Runs the listener, and keeps its first error until the rebalance is over.
pub(super) struct Callbacks {
    /// The mutex is never locked. It makes the consumer `Sync`, so that its futures can move between threads.
    listener: Option<Mutex<Box<dyn AnyListener>>>,
    /// The error, and the time until which it waits for the end of the rebalance.
    error: Option<(Error, Instant)>,
}

impl Callbacks {
    pub(super) fn new(listener: Option<Box<dyn AnyListener>>) -> Self {
        Self { listener: listener.map(Mutex::new), error: None }
    }

    /// Runs the listener for an event, and then lets the rebalance continue.
    pub(super) async fn run(&mut self, control: &GroupControl, event: &RebalanceEvent) {
        let _timer = control.meter().time(match event {
            RebalanceEvent::Assigned(_) => SensorId::AssignedCallback,
            RebalanceEvent::Revoked(_) => SensorId::RevokedCallback,
            RebalanceEvent::Lost(_) => SensorId::LostCallback,
        });
        let outcome = match &mut self.listener {
            Some(listener) => {
                listener.get_mut().unwrap_or_else(PoisonError::into_inner).handle(control, event).await
            }
            None => Ok(()),
        };
        control.handle.complete_rebalance_event(event, outcome.is_ok());
        if let Err(error) = outcome {
            self.error
                .get_or_insert((error, control.clock.now() + control.handle.config().consumer.api_timeout));
        }
        if let (Some((_, until)), RebalanceEvent::Assigned(_)) = (&mut self.error, event) {
            *until = Instant::ORIGIN;
        }
    }

    /// If a callback has failed, completes the rebalance and returns the error.
    pub(super) async fn check(&mut self, control: &GroupControl) -> Result<()> {
        while let Some((_, until)) = self.error
            && control.clock.now() < until
        {
            let next = poll_fn(|cx| control.handle.poll_rebalance(cx));
            let Some(Some(event)) = control.handle.consumer().client().until(until, next).await else {
                break;
            };
            self.run(control, &event).await;
        }
        self.error.take().map_or(Ok(()), |(error, _)| Err(error))
    }

    /// Runs the listener until the member has left its group. Returns the first error.
    pub(super) async fn run_until_left(&mut self, control: &GroupControl) -> Result<()> {
        while let Some(event) = poll_fn(|cx| control.handle.poll_rebalance(cx)).await {
            self.run(control, &event).await;
        }
        self.check(control).await
    }
}
