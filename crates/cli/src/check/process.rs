//! [`CheckedProcess`]: the user's program, with its process group and its output.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, PipeReader, Read as _, Write as _};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use milena_broker::scenario::Program;
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::os::{ProcessGroupGuard, kill_process_group, start_process_group, terminate_process_group};

const TAIL_BYTES: usize = 4_096;
const TAIL_LINES: usize = 20;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A command that can be started several times. Dropping it kills its process group.
#[derive(Debug)]
pub(super) struct CheckedProcess {
    command: Vec<String>,
    variables: Vec<(String, String)>,
    output: Arc<Mutex<ProgramOutput>>,
    state: Mutex<ProcessState>,
    /// Set by the watch on the input.
    pub(super) has_no_more_work: AtomicBool,
}

#[derive(Debug)]
enum ProcessState {
    /// Before its start, and after a scenario has killed it.
    Absent,
    Running(ProcessGroup),
    Ended(ExitStatus),
    Unstartable(String),
}

#[derive(Debug)]
struct ProcessGroup {
    child: Child,
    /// Ends when all processes have closed the output.
    reader: JoinHandle<()>,
    started_at: Instant,
    _guard: ProcessGroupGuard,
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        kill_process_group(&mut self.child);
        // An error means that the child was already collected.
        let _ = self.child.wait();
    }
}

#[derive(Debug)]
struct ProgramOutput {
    tail: VecDeque<u8>,
    log: Option<File>,
}

impl CheckedProcess {
    pub(super) fn new(command: Vec<String>, variables: Vec<(String, String)>, log: Option<File>) -> Self {
        let output = Arc::new(Mutex::new(ProgramOutput { tail: VecDeque::new(), log }));
        Self {
            command,
            variables,
            output,
            state: Mutex::new(ProcessState::Absent),
            has_no_more_work: AtomicBool::new(false),
        }
    }

    fn spawn(&self) -> io::Result<ProcessGroup> {
        let (program, arguments) = self.command.split_first().ok_or(io::ErrorKind::InvalidInput)?;
        let (pipe, writer) = io::pipe()?;
        let output = Arc::clone(&self.output);
        let reader = thread::Builder::new()
            .name("milena-check-output".to_owned())
            .spawn(move || collect(pipe, &output))?;
        let mut command = Command::new(program);
        command.args(arguments).envs(self.variables.iter().cloned());
        command.stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
        start_process_group(&mut command);
        let child = command.spawn()?;
        Ok(ProcessGroup { _guard: ProcessGroupGuard::new(&child), child, reader, started_at: Instant::now() })
    }

    /// The exit status, once the program has ended. A wrapper such as `sh -c` can end first, so all its processes must have closed the output.
    pub(super) fn exit_status(&self) -> Option<ExitStatus> {
        let state = &mut *self.state.lock();
        if let ProcessState::Running(group) = state
            && group.reader.is_finished()
            && let Ok(Some(status)) = group.child.try_wait()
        {
            *state = ProcessState::Ended(status);
        }
        if let ProcessState::Ended(status) = state { Some(*status) } else { None }
    }

    /// The exit status of the first process, if that has failed. Its children may still run.
    pub(super) fn failure(&self) -> Option<ExitStatus> {
        let status = match &mut *self.state.lock() {
            ProcessState::Running(group) => group.child.try_wait().ok().flatten(),
            ProcessState::Ended(status) => Some(*status),
            ProcessState::Absent | ProcessState::Unstartable(_) => None,
        };
        status.filter(|status| !status.success())
    }

    pub(super) fn start_error(&self) -> Option<String> {
        if let ProcessState::Unstartable(error) = &*self.state.lock() { Some(error.clone()) } else { None }
    }

    /// The time since its start; `None` if it is not running.
    pub(super) fn running_time(&self) -> Option<Duration> {
        if let ProcessState::Running(group) = &*self.state.lock() {
            Some(group.started_at.elapsed())
        } else {
            None
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.exit_status().is_some() || self.failure().is_some() || self.start_error().is_some()
    }

    /// Sends SIGTERM, and kills the program after `grace`. Returns false if that was needed.
    pub(super) async fn terminate(&self, grace: Duration) -> bool {
        if let ProcessState::Running(group) = &mut *self.state.lock() {
            terminate_process_group(&mut group.child);
        }
        let started_at = Instant::now();
        while self.exit_status().is_none() && self.running_time().is_some() {
            if started_at.elapsed() >= grace {
                self.kill();
                return false;
            }
            sleep(POLL_INTERVAL).await;
        }
        true
    }

    pub(super) fn output_tail(&self) -> String {
        let text = String::from_utf8_lossy(self.output.lock().tail.make_contiguous()).into_owned();
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n")
    }
}

impl Program for CheckedProcess {
    fn start(&self) {
        *self.state.lock() = match self.spawn() {
            Ok(group) => ProcessState::Running(group),
            Err(error) => ProcessState::Unstartable(error.to_string()),
        };
    }

    fn kill(&self) {
        *self.state.lock() = ProcessState::Absent;
    }

    fn is_done(&self) -> bool {
        self.has_ended() || self.has_no_more_work.load(Ordering::Relaxed)
    }
}

fn collect(mut pipe: PipeReader, output: &Mutex<ProgramOutput>) {
    let mut buffer = [0; TAIL_BYTES];
    loop {
        let bytes = match pipe.read(&mut buffer) {
            Ok(count @ 1..) => &buffer[..count],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Ok(0) | Err(_) => return,
        };
        let ProgramOutput { tail, log } = &mut *output.lock();
        tail.extend(bytes);
        tail.drain(..tail.len().saturating_sub(TAIL_BYTES));
        if let Some(Err(error)) = log.as_mut().map(|file| file.write_all(bytes)) {
            crate::say(&format!("cannot write the program's output to --logs: {error}"));
            *log = None;
        }
    }
}
