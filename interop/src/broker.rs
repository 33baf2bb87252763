//! The process of one broker.

use std::collections::VecDeque;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};

/// Runs "$@". Kills it when it reads a line, or when the test process has ended for any reason,
/// because then the pipe is closed and `read` returns. After `keep`, the data folder $1 stays for
/// the next start.
const GUARD: &str = r#"
data=$1
shift
sh -c 'echo "pid $$"; exec "$@"' sh "$@" 2>&1 </dev/null &
java=$!
exec >/dev/null 2>&1
read -r word
kill -9 $java
wait $java
[ "$word" = keep ] || { rm -rf "$data"; rmdir "${data%/*}"; }
"#;

/// The log line of a broker that serves requests, with KRaft and with ZooKeeper.
const STARTED: [&str; 2] = ["Kafka Server started", "KafkaServer - [KafkaServer id="];

/// The number of log lines in an error.
const TAIL: usize = 30;

/// A running broker. It is killed when dropped.
#[derive(Debug)]
pub(crate) struct Broker {
    guard: Child,
    /// When this pipe is closed, the guard kills the broker.
    lifeline: Option<ChildStdin>,
    pid: Pid,
    state: Arc<(Mutex<State>, Condvar)>,
}

#[derive(Debug, Default)]
struct State {
    started: bool,
    ended: bool,
    is_id_in_use: bool,
    tail: VecDeque<String>,
}

impl Broker {
    /// Starts `java …`. Its data is in `data`.
    pub(crate) fn spawn(java: &[String], data: &Path) -> Result<Self> {
        let mut guard = Command::new("sh")
            .args(["-c", GUARD, "guard"])
            .arg(data)
            .args(java)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            // Ctrl-C must reach only the tests. The guard stops the broker when they have ended.
            .process_group(0)
            .spawn()
            .context("cannot start a broker with sh")?;
        let lifeline = guard.stdin.take();
        let mut output = BufReader::new(guard.stdout.take().context("the broker's output")?);
        let mut line = String::new();
        output.read_line(&mut line).context("cannot read the process id of the broker")?;
        let pid = line
            .trim()
            .strip_prefix("pid ")
            .and_then(|pid| pid.parse().ok())
            .and_then(Pid::from_raw);
        let pid =
            pid.with_context(|| format!("invalid process id of the broker: `{}`", line.trim()))?;
        let state = Arc::default();
        listen(output, Arc::clone(&state));
        Ok(Self { guard, lifeline, pid, state })
    }

    /// Waits until the broker serves requests.
    pub(crate) fn wait_until_started(&self, timeout: Duration) -> Result<()> {
        let deadline = Instant::now() + timeout;
        let mut state = self.state();
        while !state.started && !state.ended {
            let left = deadline.saturating_duration_since(Instant::now());
            ensure!(
                !left.is_zero(),
                "the broker did not start within {timeout:?}. Its output:\n{}",
                state.output()
            );
            (state, _) =
                self.state.1.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner);
        }
        ensure!(!state.ended, "the broker has exited. Its output:\n{}", state.output());
        Ok(())
    }

    /// Whether ZooKeeper has refused to register the broker.
    pub(crate) fn is_id_in_use(&self) -> bool {
        self.state().is_id_in_use
    }

    /// Fails if the process has exited. A fault needs a running broker, or a crash would pass for
    /// that fault.
    pub(crate) fn ensure_running(&self) -> Result<()> {
        let state = self.state();
        ensure!(!state.ended, "the broker has exited. Its output:\n{}", state.output());
        Ok(())
    }

    /// Sends the process a signal.
    pub(crate) fn signal(&self, signal: Signal) -> Result<()> {
        self.ensure_running()?;
        kill_process(self.pid, signal)
            .with_context(|| format!("cannot send {signal:?} to the broker"))
    }

    /// Shuts the broker down (SIGTERM) and waits until it has ended. The data stays.
    pub(crate) fn stop(self, timeout: Duration) -> Result<()> {
        self.signal(Signal::TERM)?;
        let waited = self.state.1.wait_timeout_while(self.state(), timeout, |state| !state.ended);
        let has_ended = waited.unwrap_or_else(PoisonError::into_inner).0.ended;
        ensure!(
            has_ended,
            "the broker did not stop within {timeout:?}. Its output:\n{}",
            self.state().output()
        );
        self.kill()
    }

    /// Kills the process and waits until it has ended. The data stays.
    pub(crate) fn kill(mut self) -> Result<()> {
        let mut lifeline = self.lifeline.take().context("the broker has no guard")?;
        lifeline.write_all(b"keep\n").context("cannot write to the guard of the broker")?;
        self.guard.wait().context("cannot wait for the guard of the broker")?;
        Ok(())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        drop(self.lifeline.take());
        // An error cannot be handled here.
        _ = self.guard.wait();
    }
}

impl State {
    fn output(&self) -> String {
        self.tail.iter().map(String::as_str).collect::<Vec<_>>().join("\n")
    }
}

fn listen(output: BufReader<ChildStdout>, state: Arc<(Mutex<State>, Condvar)>) {
    thread::spawn(move || {
        // Invalid UTF-8 in the log must not end the loop. Otherwise, the broker would block on its
        // full pipe.
        for line in output.split(b'\n').map_while(Result::ok) {
            let line = String::from_utf8_lossy(&line).into_owned();
            let mut state_now = state.0.lock().unwrap_or_else(PoisonError::into_inner);
            state_now.started |=
                line.ends_with(" started") && STARTED.iter().any(|text| line.contains(text));
            state_now.is_id_in_use |= line.contains("NodeExistsException");
            state_now.tail.push_back(line);
            if state_now.tail.len() > TAIL {
                state_now.tail.pop_front();
            }
            state.1.notify_all();
        }
        state.0.lock().unwrap_or_else(PoisonError::into_inner).ended = true;
        state.1.notify_all();
    });
}
