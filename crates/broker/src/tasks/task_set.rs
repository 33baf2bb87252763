//! [`TaskSet`]: tasks that requests start, and that end with the broker.

use parking_lot::Mutex;
use tokio::task::JoinSet;

use super::task_gate::TaskGate;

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
            while tasks.try_join_next().is_some() {}
            tasks.spawn(self.gate.guard(task));
        }
    }

    /// Aborts all tasks.
    pub(crate) fn stop(&self) {
        let _aborted = self.tasks.lock().take();
    }
}
