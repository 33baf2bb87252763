//! [`RebalanceListener`]: callbacks for a rebalance.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};

use milena_core::cluster::TopicPartition;
use milena_core::consumer::group::{GroupHandle, RebalanceEvent};
use milena_core::metrics::SensorId;
use milena_core::time::Instant;
use tokio::runtime::{self, Handle};
use tokio::task::JoinHandle;
use tracing::Instrument;

use super::control::{CALLBACK_HANDLE, GroupControl};
use crate::error::Result;
use crate::machine::Machine;

/// Callbacks for a rebalance (Kafka: `ConsumerRebalanceListener`).
/// [`poll`](super::GroupConsumer::poll) runs them, one at a time.
///
/// A method that has to wait continues in a task of the tokio runtime. So it makes progress while
/// your loop does other work, whether you drop a `poll` or stop awaiting a
/// [stream](super::GroupConsumer::stream), and your loop may wait for a lock that it holds. The
/// next poll waits for the method. Without a tokio runtime, only polls continue it. A method that
/// `close` starts runs within that call. A method that takes max.poll.interval.ms ends the
/// membership.
///
/// An error does not stop the rebalance: `poll` returns the first one afterwards. With
/// `group.protocol=consumer`, partitions whose `assigned` has failed are not read, and `assigned`
/// is called for them again.
///
/// To return an error of your own, wrap it with [`Error::other`](crate::Error::other).
///
/// # Commits
/// No commit overtakes a method, because it could cover records that the method then fails to
/// store:
///
/// - While a method runs, only its own commits are sent. These are the commits that it makes
///   itself, through any control of this consumer, and those that other tasks make through a clone
///   of its `control` argument. Any other commit fails at once with
///   [`RebalanceInProgress`](crate::ErrorKind::RebalanceInProgress).
/// - After a method has failed, all commits fail with its error, until `poll`, `unsubscribe` or
///   `close` has returned that error. Later commits cover all polled records again, so keep your
///   records until their write has succeeded.
///
/// In both cases auto-commit skips its turn, also in `close`, and a transaction that takes the
/// consumer's offsets is aborted.
///
/// # Example
///
/// This loop collects records for a database, and writes them once a second and before a partition
/// moves. A batch handler (`GroupConsumer::process_batches`) does the same with less code.
///
/// ```no_run
/// use milena::consumer::{GroupControl, RebalanceListener};
/// use milena::{ConsumerRecord, ErrorKind, GroupConsumer, Result, TopicPartition};
/// use std::sync::Arc;
/// use std::time::Duration;
/// use tokio::sync::Mutex;
/// # async fn insert(_: &[ConsumerRecord]) -> Result<()> { Ok(()) }
///
/// // Give a clone to `rebalance_listener`, and build the consumer with `.auto_commit(false)`.
/// #[derive(Clone, Default)]
/// struct Batch(Arc<Mutex<Vec<ConsumerRecord>>>);
///
/// impl Batch {
///     async fn flush(&self, control: &GroupControl) -> Result<()> {
///         let mut rows = self.0.lock().await;
///         insert(&rows).await?;
///         rows.clear(); // only now, and not with `mem::take` before the write
///         match control.commit().await {
///             Err(error) if matches!(error.kind(), ErrorKind::RebalanceInProgress | ErrorKind::CommitFailed) => Ok(()),
///             committed => committed,
///         }
///     }
/// }
///
/// impl RebalanceListener for Batch {
///     async fn revoked(&mut self, control: &GroupControl, _: &[TopicPartition]) -> Result<()> {
///         self.flush(control).await
///     }
/// }
///
/// async fn run(consumer: &mut GroupConsumer, batch: Batch) -> Result<()> {
///     let control = consumer.control();
///     let mut timer = tokio::time::interval(Duration::from_secs(1));
///     loop {
///         tokio::select! {
///             polled = consumer.poll() => {
///                 let Some(records) = polled? else { return Ok(()) };
///                 let mut rows = batch.0.lock().await;
///                 for record in &records {
///                     rows.push(record?);
///                 }
///             }
///             _ = timer.tick() => batch.flush(&control).await?,
///         }
///     }
/// }
/// ```
pub trait RebalanceListener: Send + 'static {
    /// Called when partitions were added to this member. Their records are returned after this
    /// method has completed. A [seek](GroupControl::seek) has priority over the committed offset.
    fn assigned(
        &mut self,
        _control: &GroupControl,
        _partitions: &[TopicPartition],
    ) -> impl Future<Output = Result<()>> + Send {
        async { Ok(()) }
    }

    /// Called when partitions are revoked. They move to other members when this method has
    /// completed. You can still commit.
    fn revoked(
        &mut self,
        _control: &GroupControl,
        _partitions: &[TopicPartition],
    ) -> impl Future<Output = Result<()>> + Send {
        async { Ok(()) }
    }

    /// Called when this member has lost partitions. They may already belong to other members, so
    /// commits fail.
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

/// How a callback has ended.
struct CallbackOutcome {
    event: RebalanceEvent,
    has_succeeded: bool,
}

/// A callback that has begun. It belongs to the consumer, so that it outlives a dropped poll
/// (behaviour consumer_92).
enum RunningCallback {
    /// The mutex is never locked. It makes the consumer `Sync`, so that its futures can move
    /// between threads.
    InPoll(Mutex<Pin<Box<dyn Future<Output = CallbackOutcome> + Send>>>),
    InTask(JoinHandle<CallbackOutcome>, runtime::Id),
}

/// Runs one callback at a time, independently of the poll that has started it (behaviour
/// listener_01).
///
/// A callback moves to a task as soon as it has to wait. It would be too late to do that when the
/// poll is dropped, because a program can also stop awaiting a poll without dropping it. A stream
/// does so whenever another branch of a `select!` wins. If that branch needs a lock which the
/// suspended callback holds, neither of them would ever continue.
#[derive(Default)]
struct CallbackRunner {
    running: Option<RunningCallback>,
    /// Whether the consumer's calls block their thread. Callbacks then stay in the poll: a blocking
    /// call is never abandoned, and a task might need the very thread that is blocked.
    is_blocking: bool,
    /// The runtime that has dropped a callback because it shut down. It can still be the current
    /// runtime of a thread, but a task that is spawned on it would never run.
    ended_runtime: Option<runtime::Id>,
}

impl CallbackRunner {
    /// Waits for the running callback. Returns None if there is none, or if its runtime has ended:
    /// the event is then delivered again.
    fn poll_outcome(
        &mut self,
        machine: &Machine,
        cx: &mut Context<'_>,
    ) -> Poll<Option<CallbackOutcome>> {
        match self.running.take() {
            None => Poll::Ready(None),
            Some(RunningCallback::InPoll(callback)) => {
                let mut callback = callback.into_inner().unwrap_or_else(PoisonError::into_inner);
                if let Poll::Ready(outcome) = callback.as_mut().poll(cx) {
                    return Poll::Ready(Some(outcome));
                }

                let Some(runtime) = self.usable_runtime() else {
                    self.running = Some(RunningCallback::InPoll(Mutex::new(callback)));
                    return Poll::Pending;
                };
                let task = machine.spawn(&runtime, callback.in_current_span());
                self.running = Some(RunningCallback::InTask(task, runtime.id()));
                self.poll_outcome(machine, cx)
            }
            Some(RunningCallback::InTask(mut task, runtime)) => {
                match Pin::new(&mut task).poll(cx) {
                    Poll::Pending => {
                        self.running = Some(RunningCallback::InTask(task, runtime));
                        Poll::Pending
                    }
                    Poll::Ready(Ok(outcome)) => Poll::Ready(Some(outcome)),
                    Poll::Ready(Err(error)) if error.is_panic() => {
                        std::panic::resume_unwind(error.into_panic())
                    }
                    Poll::Ready(Err(_)) => {
                        self.ended_runtime = Some(runtime);
                        Poll::Ready(None)
                    }
                }
            }
        }
    }

    fn usable_runtime(&self) -> Option<Handle> {
        let runtime = Handle::try_current().ok()?;
        let has_ended = self.ended_runtime == Some(runtime.id());
        if self.is_blocking || has_ended {
            return None;
        }
        Some(runtime)
    }
}

impl Drop for CallbackRunner {
    fn drop(&mut self) {
        if let Some(RunningCallback::InTask(task, _)) = &self.running {
            task.abort();
        }
    }
}

/// Tells the core how a callback has ended, even if the callback is dropped or panics. The core
/// learns it at once, and not only in the next poll.
struct CallbackGuard<'a> {
    handle: &'a GroupHandle,
    result: Option<Result<()>>,
}

impl Drop for CallbackGuard<'_> {
    fn drop(&mut self) {
        match self.result.take() {
            Some(result) => self.handle.end_callback(result),
            None => self.handle.interrupt_callback(),
        }
    }
}

/// The listener, behind a lock that the running callback holds.
type SharedListener = Arc<tokio::sync::Mutex<Box<dyn AnyListener>>>;

/// Runs the listener's method for an event. The method gets a control whose commits the core
/// recognises as the callback's own.
async fn call(
    listener: Option<SharedListener>,
    control: GroupControl,
    event: RebalanceEvent,
) -> CallbackOutcome {
    let _timer = control.meter().time(match event {
        RebalanceEvent::Assigned(_) => SensorId::AssignedCallback,
        RebalanceEvent::Revoked(_) => SensorId::RevokedCallback,
        RebalanceEvent::Lost(_) => SensorId::LostCallback,
    });
    let Some(listener) = listener else { return CallbackOutcome { event, has_succeeded: true } };

    let own_control = GroupControl {
        handle: control.handle.begin_callback(control.clock.now()),
        ..control.clone()
    };
    let mut guard = CallbackGuard { handle: &control.handle, result: None };
    let callback = async {
        // Turn off tokio's cooperative scheduling, because a blocking consumer cannot yield to
        // tokio.
        tokio::task::unconstrained(listener.lock()).await.handle(&own_control, &event).await
    };
    let result = CALLBACK_HANDLE.scope(own_control.handle.clone(), callback).await;

    let has_succeeded = result.is_ok();
    guard.result = Some(result);
    drop(guard);
    CallbackOutcome { event, has_succeeded }
}

/// Runs the listener, and returns its first error when the rebalance is over.
pub(super) struct Callbacks {
    listener: Option<SharedListener>,
    runner: CallbackRunner,
    /// Set after a callback has failed. Its error is held back so that the rebalance can finish
    /// first, but at most until this time.
    error_due_at: Option<Instant>,
}

impl Callbacks {
    pub(super) fn new(listener: Option<Box<dyn AnyListener>>) -> Self {
        let listener = listener.map(|listener| Arc::new(listener.into()));
        Self { listener, runner: CallbackRunner::default(), error_due_at: None }
    }

    pub(super) fn run_on_calling_thread(&mut self) {
        self.runner.is_blocking = true;
    }

    pub(super) fn has_listener(&self) -> bool {
        self.listener.is_some()
    }

    /// Runs the listener for an event, and then lets the rebalance continue.
    pub(super) async fn run(&mut self, control: &GroupControl, event: &RebalanceEvent) {
        let callback = call(self.listener.clone(), control.clone(), event.clone());
        self.runner.running = Some(RunningCallback::InPoll(Mutex::new(Box::pin(callback))));
        self.finish(control).await;
    }

    /// Waits for the running callback, which may have been started by a dropped poll.
    async fn finish(&mut self, control: &GroupControl) {
        let finished = poll_fn(|cx| self.runner.poll_outcome(&control.clock.machine, cx)).await;
        let Some(CallbackOutcome { event, has_succeeded }) = finished else { return };

        control.handle.complete_rebalance_event(&event, has_succeeded);
        if !has_succeeded {
            self.error_due_at
                .get_or_insert(control.clock.now() + control.handle.config().consumer.api_timeout);
        }

        // The assignment is the last event of a rebalance, so an error need not wait any longer.
        if let (Some(due_at), RebalanceEvent::Assigned(_)) = (&mut self.error_due_at, event) {
            *due_at = Instant::ORIGIN;
        }
    }

    /// Waits for the callback of a dropped poll. If a callback has failed, completes the rebalance
    /// and returns the error.
    pub(super) async fn check(&mut self, control: &GroupControl) -> Result<()> {
        self.finish(control).await;

        while let Some(until) = self.error_due_at
            && control.clock.now() < until
        {
            // Stop at the deadline, or when the member has left its group.
            let next = poll_fn(|cx| control.handle.poll_rebalance(cx));
            let next = control.handle.consumer().client().until(until, next).await;
            let Some(event) = next.flatten() else { break };
            self.run(control, &event).await;
        }

        if self.error_due_at.take().is_some()
            && let Some(error) = control.handle.take_callback_error()
        {
            return Err(error);
        }
        Ok(())
    }

    /// Runs the listener until the member has left its group. Returns the first error.
    pub(super) async fn run_until_left(&mut self, control: &GroupControl) -> Result<()> {
        self.finish(control).await;
        while let Some(event) = poll_fn(|cx| control.handle.poll_rebalance(cx)).await {
            self.run(control, &event).await;
        }
        self.check(control).await
    }
}
