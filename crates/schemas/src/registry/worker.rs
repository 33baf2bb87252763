//! [`Worker`]: the thread on which a registry's requests run.
//!
//! So callers can use any executor, and a request continues when its caller times out: the next
//! attempt finds the schema.

use std::sync::{Mutex, PoisonError};

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::error::{Error, ErrorKind, Result};

/// The thread starts with the first task, and ends when the worker is dropped.
#[derive(Default)]
pub(crate) struct Worker(Mutex<Option<RunningThread>>);

struct RunningThread {
    runtime: Handle,
    /// Dropping it ends the thread.
    _stop: oneshot::Sender<()>,
}

impl Worker {
    pub(super) fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Result<JoinHandle<T>> {
        let mut running = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let thread = match &mut *running {
            Some(running) => running,
            none => none.insert(start().map_err(stopped)?),
        };
        Ok(thread.runtime.spawn(task))
    }

    pub(super) async fn run<T: Send + 'static>(
        &self,
        task: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Result<T> {
        // The task marks its own outages, because the registry can also refuse a record. The tuple
        // passes its result on unchanged.
        let task = self.spawn(async { (task.await,) })?;
        milena::dependency(task).await.map_err(stopped)?.0
    }
}

fn start() -> std::io::Result<RunningThread> {
    let (stop, stopped) = oneshot::channel();
    let (report, started) = std::sync::mpsc::channel();

    // The runtime is created on its thread, because tokio cannot drop one within a task.
    std::thread::Builder::new().name("milena-registry".into()).spawn(move || {
        match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                let _ = report.send(Ok(runtime.handle().clone()));
                let _ = runtime.block_on(stopped);
            }
            Err(error) => drop(report.send(Err(error))),
        }
    })?;

    let runtime = started.recv().map_err(std::io::Error::other)??;
    Ok(RunningThread { runtime, _stop: stop })
}

pub(super) fn stopped(error: impl std::fmt::Display) -> Error {
    Error::new(
        ErrorKind::Unavailable,
        format_args!("the thread for the schema registry has failed: {error}"),
    )
}
