//! One connection of the control protocol: its requests run at the same time, and each gets a
//! response.

use std::collections::HashMap;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use milena_control::{
    Command, ControlError, ControlErrorKind, ControlRequest, MAX_LINE_BYTES, response_line,
};
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::task::{self, AbortHandle, JoinError, JoinSet};
use tokio::time::Instant;

use super::executor::{ControlResult, Executor};
use super::hello::hello;
use super::line_reader::{InputLine, LineReader};

/// The maximum number of concurrent requests. Further ones are refused. If the session stopped
/// reading instead, it would miss a `cancel` and the end of its input.
const MAX_RUNNING: usize = 1000;
/// How often `watch` looks for changes. This is the precision of its times.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// How often `watch` reports without a change.
const REPORT_INTERVAL: Duration = Duration::from_millis(250);

type Work = Pin<Box<dyn Future<Output = ControlResult> + Send>>;

/// What the end of the input means.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum InputEnd {
    /// Only the session ends. The cluster keeps running, and so does a scenario, because cancelling
    /// it could leave brokers down.
    EndsSession,
    EndsCluster,
}

struct RunningRequest {
    id: Value,
    is_wait: bool,
    is_scenario: bool,
    task: AbortHandle,
}

struct Session {
    executor: Arc<Executor>,
    tasks: JoinSet<ControlResult>,
    running: HashMap<task::Id, RunningRequest>,
    /// For the lines of `watch`.
    updates: mpsc::Sender<String>,
}

/// Serves requests until the input ends or the output fails, and all requests have finished.
/// Dropping the future cancels them.
pub(super) async fn serve(
    executor: Arc<Executor>,
    input: impl AsyncRead + Unpin,
    mut output: impl AsyncWrite + Unpin,
    input_end: InputEnd,
) -> io::Result<()> {
    let first_line = format!("{}\n", json!(hello(&*executor.cluster().map_err(io::Error::other)?)));
    output.write_all(first_line.as_bytes()).await?;

    let (updates, mut updated) = mpsc::channel(1);
    let mut session = Session { executor, tasks: JoinSet::new(), running: HashMap::new(), updates };
    let mut lines = LineReader::new(input, MAX_LINE_BYTES);
    let mut is_open = true;

    while is_open || !session.tasks.is_empty() {
        let response = tokio::select! {
            // Send updates first, so that `cancelled` is the last line of a watch.
            biased;
            Some(update) = updated.recv() => Some(update),
            Some(joined) = session.tasks.join_next_with_id() => session.finish(joined),
            line = lines.next(), if is_open => if let Ok(Some(line)) = line {
                session.begin(line)
            } else {
                is_open = false;
                None
            },
        };

        if let Some(response) = response {
            is_open &= output.write_all(response.as_bytes()).await.is_ok();
        }
        if !is_open {
            session.cancel_at(input_end);
        }
    }
    Ok(())
}

impl Session {
    /// Starts the request of a line. Returns its response if it has one already.
    fn begin(&mut self, line: InputLine) -> Option<String> {
        let parsed = match line {
            InputLine::Complete(line) => ControlRequest::parse(&line),
            InputLine::TooLong(start) => Err(ControlRequest::too_long(&start)),
        };
        let ControlRequest { id, command, for_ms } = match parsed {
            Ok(request) => request,
            Err((id, error)) => return Some(response_line(&id, Err(error))),
        };

        let is_wait = command.is_wait();
        let is_scenario = matches!(command, Command::Play { .. });
        let executor = Arc::clone(&self.executor);
        let mut work: Work = match command {
            _ if for_ms.is_some() && !command.is_fault() => {
                let error =
                    ControlError::invalid("only a fault can have a duration: omit --for (for_ms)");
                return Some(response_line(&id, Err(error)));
            }
            Command::Cancel { request } => return Some(response_line(&id, self.cancel(&request))),
            _ if self.running.len() >= MAX_RUNNING => {
                let reason = format!(
                    "{MAX_RUNNING} requests are running: wait for responses, or cancel a wait"
                );
                return Some(response_line(&id, Err(ControlError::failed(reason))));
            }
            Command::Watch { topic } => {
                Box::pin(watch(executor, topic, id.clone(), self.updates.clone()))
            }
            command => Box::pin(executor.execute(command, for_ms)),
        };

        // Poll once before spawning, because spawned tasks start in any order. That way, the
        // commands that do not have to wait take effect in the order of their lines.
        if let Poll::Ready(result) = work.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return Some(response_line(&id, result));
        }

        let task = self.tasks.spawn(work);
        self.running.insert(task.id(), RunningRequest { id, is_wait, is_scenario, task });
        None
    }

    fn finish(&mut self, joined: Result<(task::Id, ControlResult), JoinError>) -> Option<String> {
        let (task, result) = joined.unwrap_or_else(|error| {
            let failure = if error.is_cancelled() {
                ControlError::new(
                    ControlErrorKind::Cancelled,
                    "cancelled by `cancel`, or by the end of the input",
                )
            } else {
                ControlError::failed(error.to_string())
            };
            (error.id(), Err(failure))
        });

        Some(response_line(&self.running.remove(&task)?.id, result))
    }

    /// Cancels a request. It is not an error if the request has already finished, because its
    /// response may still be on its way.
    fn cancel(&self, id: &Value) -> ControlResult {
        for request in self.running.values().filter(|request| request.id == *id) {
            if !request.is_wait {
                return Err(ControlError::failed(format!(
                    "request {id} is not a wait, so it cannot be cancelled"
                )));
            }
            request.task.abort();
        }
        Ok(json!({}))
    }

    /// Cancels the requests that must not outlive the input. The others still run to their end.
    fn cancel_at(&self, input_end: InputEnd) {
        for request in self.running.values() {
            let ends_with_cluster = request.is_scenario && input_end == InputEnd::EndsCluster;
            if request.is_wait || ends_with_cluster {
                request.task.abort();
            }
        }
    }
}

async fn watch(
    executor: Arc<Executor>,
    topic: String,
    id: Value,
    updates: mpsc::Sender<String>,
) -> ControlResult {
    let mut reported = None;
    let mut due_at = Instant::now();
    loop {
        let fingerprint = Some(executor.fingerprint(&topic)?);
        if fingerprint != reported || Instant::now() >= due_at {
            let line = response_line(&id, Ok(json!(executor.snapshot(&topic)?)));
            // This cannot fail, because the receiver outlives all tasks of its session.
            let _ = updates.send(line).await;
            reported = fingerprint;
            due_at = Instant::now() + REPORT_INTERVAL;
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}
