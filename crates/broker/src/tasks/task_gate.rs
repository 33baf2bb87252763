//! [`TaskGate`]: spawns the tasks of a broker, and can pause them.

use std::fmt;
use std::future::{Future, poll_fn};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::{JoinHandle, JoinSet};

/// Wraps all tasks of a broker. While the gate is closed, none of them is polled, as if the process
/// was stopped with SIGSTOP: sockets stay open, and the operating system accepts connections and
/// data. Work on blocking threads is completed.
///
/// Spawn a broker's tasks only with this gate, never with `tokio::spawn`: `EmbeddedCluster::pause`
/// would not affect them.
#[derive(Clone)]
pub(crate) struct TaskGate {
    runtime: Handle,
    state: Arc<GateState>,
    /// The id of the broker.
    #[cfg(any(test, feature = "simulation"))]
    broker: Option<i32>,
}

#[derive(Default)]
struct GateState {
    is_closed: AtomicBool,
    /// Wakers of the tasks that were polled while the gate was closed.
    paused_tasks: Mutex<Vec<Waker>>,
}

impl fmt::Debug for TaskGate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TaskGate").field("is_closed", &self.is_closed()).finish_non_exhaustive()
    }
}

impl TaskGate {
    /// Creates an open gate for tasks on `runtime`.
    pub(crate) fn new(runtime: Handle) -> Self {
        Self {
            runtime,
            state: Arc::default(),
            #[cfg(any(test, feature = "simulation"))]
            broker: None,
        }
    }

    /// Sets the id of a simulated broker.
    #[cfg(any(test, feature = "simulation"))]
    pub(crate) fn for_simulated_broker(self, broker: i32) -> Self {
        Self { broker: Some(broker), ..self }
    }

    /// Spawns a task.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.runtime.spawn(self.guard(task))
    }

    /// Wraps a future so that the gate can pause it, for callers that spawn it themselves, such as
    /// into a `JoinSet`.
    pub(crate) fn guard<F: Future + Send>(
        &self,
        task: F,
    ) -> impl Future<Output = F::Output> + Send + use<F> {
        let state = Arc::clone(&self.state);
        let mut task = Box::pin(task);
        #[cfg(any(test, feature = "simulation"))]
        let broker = self.broker;

        poll_fn(move |context| {
            if state.pauses_task(context) {
                return Poll::Pending;
            }
            #[cfg(any(test, feature = "simulation"))]
            let _running = broker.map(super::world::CurrentBroker::new);
            task.as_mut().poll(context)
        })
    }

    pub(crate) fn close(&self) {
        self.state.is_closed.store(true, Ordering::Release);
    }

    pub(crate) fn open(&self) {
        let paused_tasks = {
            let mut paused_tasks = self.state.paused_tasks.lock();
            self.state.is_closed.store(false, Ordering::Release);
            std::mem::take(&mut *paused_tasks)
        };
        paused_tasks.into_iter().for_each(Waker::wake);
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.state.is_closed.load(Ordering::Acquire)
    }
}

impl GateState {
    /// Whether the gate is closed. If so, the task is woken when it opens.
    fn pauses_task(&self, context: &Context<'_>) -> bool {
        if !self.is_closed.load(Ordering::Acquire) {
            return false;
        }

        let mut paused_tasks = self.paused_tasks.lock();
        // Check again under the lock: if the gate was opened in the meantime, this task would never
        // be woken.
        let is_closed = self.is_closed.load(Ordering::Acquire);
        if is_closed && !paused_tasks.iter().any(|waker| waker.will_wake(context.waker())) {
            paused_tasks.push(context.waker().clone());
        }
        is_closed
    }
}

/// Tasks that requests start, and that end with the broker.
#[derive(Debug)]
pub(crate) struct TaskSet {
    gate: TaskGate,
    /// None after the stop.
    tasks: Mutex<Option<JoinSet<()>>>,
}

impl TaskSet {
    pub(crate) fn new(gate: TaskGate) -> Self {
        Self { gate, tasks: Mutex::new(Some(JoinSet::new())) }
    }

    /// Starts a task, unless the broker has stopped.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        if let Some(tasks) = &mut *self.tasks.lock() {
            // Remove the finished tasks, so that the set does not grow.
            while tasks.try_join_next().is_some() {}
            tasks.spawn(self.gate.guard(task));
        }
    }

    /// Aborts all tasks.
    pub(crate) fn stop(&self) {
        let _aborted = self.tasks.lock().take();
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc::unbounded_channel;

    use super::*;

    #[tokio::test]
    async fn paused_task_continues() {
        let gate = TaskGate::new(Handle::current());
        let (requests, mut inbox) = unbounded_channel::<u32>();
        let (responses, mut answered) = unbounded_channel();
        let task = gate.spawn(async move {
            while let Some(request) = inbox.recv().await {
                responses.send(request).unwrap();
            }
        });
        requests.send(1).unwrap();
        assert_eq!(answered.recv().await, Some(1));
        gate.close();
        requests.send(2).unwrap();
        for _ in 0..10 {
            tokio::task::yield_now().await;
        }
        assert!(answered.try_recv().is_err(), "a paused task has run");
        gate.open();
        assert_eq!(answered.recv().await, Some(2));
        drop(requests);
        task.await.unwrap();
    }

    #[tokio::test]
    async fn paused_task_can_be_aborted() {
        let gate = TaskGate::new(Handle::current());
        gate.close();
        let task = gate.spawn(std::future::pending::<()>());
        task.abort();
        assert!(task.await.unwrap_err().is_cancelled());
    }
}
