//! Runs the command in its own directory, and ends the processes that it has started.

use std::ffi::OsStr;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::{Once, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::signal::unix::{SignalKind, signal};

/// The timeout of a command. Longer than any test takes.
pub(crate) const LIMIT: Duration = Duration::from_secs(300);

const MILENA: &str = env!("CARGO_BIN_EXE_milena");

/// The records of the example in the README.
pub(crate) fn earthquakes() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/data/earthquakes.jsonl")
}

pub(crate) fn earthquake_lines() -> Vec<String> {
    let text = std::fs::read_to_string(earthquakes()).expect("examples/data/earthquakes.jsonl");
    text.lines().map(str::to_owned).collect()
}

/// Splits a command line at its spaces.
pub(crate) fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// A temporary directory with its own data directory.
pub(crate) struct Sandbox {
    dir: TempDir,
    data: PathBuf,
}

/// The output and exit code of a command.
#[derive(Debug)]
pub(crate) struct Finished {
    pub(crate) status: ExitStatus,
    pub(crate) stdout: Vec<u8>,
    pub(crate) stderr: String,
}

/// A running command. Dropping it kills the process.
pub(crate) struct Running {
    child: Option<Child>,
    pid: Pid,
    started_at: Instant,
}

impl Sandbox {
    pub(crate) fn new() -> Self {
        Self::with_data("data")
    }

    /// Creates a sandbox whose data directory has this name.
    pub(crate) fn with_data(name: impl Into<PathBuf>) -> Self {
        Self { dir: tempfile::tempdir().expect("a temporary directory"), data: name.into() }
    }

    /// The data directory.
    pub(crate) fn data(&self) -> PathBuf {
        self.dir.path().join(&self.data)
    }

    pub(crate) fn file(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.dir.path().join(name);
        std::fs::write(&path, content).expect("a file");
        path
    }

    fn command<S: AsRef<OsStr>>(&self, program: &str, args: &[S]) -> Command {
        let mut command = Command::new(program);
        command.args(args).current_dir(self.dir.path()).env("MILENA_DATA", self.data());
        command.env_remove("MILENA_BOOTSTRAP").env_remove("RUST_LOG");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Starts a command and collects its output.
    pub(crate) fn start<S: AsRef<OsStr>>(&self, args: &[S]) -> Running {
        Running::new(self.command(MILENA, args))
    }

    /// Like [`start`](Self::start), with an environment variable such as `NAME=value`.
    pub(crate) fn start_with_variable(&self, variable: &str, args: &[&str]) -> Running {
        self.start_with_variables(&[variable], args)
    }

    /// Like [`start_with_variable`](Self::start_with_variable), with several. Removes the `KAFKA_*`
    /// variables of this process.
    pub(crate) fn start_with_variables(&self, variables: &[&str], args: &[&str]) -> Running {
        let mut command = self.command("env", &[variables, &[MILENA], args].concat());
        for (name, _) in
            std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("KAFKA_"))
        {
            command.env_remove(name);
        }
        Running::new(command)
    }

    /// Like [`start`](Self::start), but with SIGHUP ignored, as `nohup` does.
    #[cfg(target_os = "linux")]
    pub(crate) fn start_with_nohup(&self, args: &[&str]) -> Running {
        let script = ["-c", "trap '' HUP; exec \"$0\" \"$@\"", MILENA];
        Running::new(self.command("sh", &[&script[..], args].concat()))
    }

    /// Starts a command whose three streams are a pseudo-terminal. Its standard output is what that
    /// terminal receives.
    #[cfg(target_os = "linux")]
    pub(crate) fn start_in_terminal(&self, args: &[&str]) -> Running {
        let quoted: Vec<_> =
            [&[MILENA], args].concat().iter().map(|word| format!("'{word}'")).collect();
        // Without `-opost`, the kernel would add a carriage return to each line.
        let line = format!("stty -opost -echo cols 200 rows 50; exec {}", quoted.join(" "));
        let mut command =
            self.command("script", &["--quiet", "--return", "--command", &line, "/dev/null"]);
        command.env("SHELL", "/bin/sh").env("TERM", "xterm").env_remove("NO_COLOR");
        Running::new(command)
    }

    /// Like [`start`](Self::start), but appends standard error to `trace.log`, with all log levels
    /// and with backtraces.
    pub(crate) fn start_traced(&self, args: &[&str]) -> Running {
        let script = [
            "-c",
            "export RUST_LOG=trace RUST_BACKTRACE=full; exec \"$0\" \"$@\" 2>>trace.log",
            MILENA,
        ];
        Running::new(self.command("sh", &[&script[..], args].concat()))
    }

    /// Runs a Bash script that finds the command in its `PATH`, with these environment variables.
    pub(crate) fn run_script(&self, script: &str, variables: &[(&str, &str)]) -> Finished {
        let folder = Path::new(MILENA).parent().expect("the folder of the command");
        let path = format!("{}:{}", folder.display(), std::env::var("PATH").expect("PATH"));
        let mut command = self.command("bash", &["-c", script]);
        command.env("PATH", path).envs(variables.iter().copied());
        Running::new(command).finish()
    }

    /// Runs a command with this standard input until it ends.
    pub(crate) fn run_with<S: AsRef<OsStr>>(
        &self,
        args: &[S],
        input: impl AsRef<[u8]>,
    ) -> Finished {
        let mut running = self.start(args);
        let mut stdin = running.stdin();
        let input = input.as_ref().to_vec();
        let feeder = thread::spawn(move || {
            // Ignore the error: a command may end before it has read everything.
            let _ = stdin.write_all(&input);
        });
        let finished = running.finish();
        feeder.join().expect("the feeder");
        finished
    }

    /// Runs a command without input until it ends.
    pub(crate) fn run<S: AsRef<OsStr>>(&self, args: &[S]) -> Finished {
        self.run_with(args, "")
    }

    /// Runs a command that must succeed. Returns its standard output.
    #[track_caller]
    pub(crate) fn ok<S: AsRef<OsStr>>(&self, args: &[S]) -> String {
        self.run(args).ok()
    }

    /// Waits until a broker uses the data directory.
    pub(crate) fn until_a_broker_runs(&self) {
        let deadline = Instant::now() + LIMIT;
        while milena_broker::discovery::running(&self.data()).is_none() {
            assert!(Instant::now() < deadline, "no broker came up");
            thread::yield_now();
        }
    }

    /// Starts a cluster of three brokers and waits until it is ready.
    pub(crate) fn cluster(&self) -> (Running, String) {
        let session = ["-X", "broker.session.timeout.ms=500"];
        let mut cluster =
            self.start(&[&["broker", "--brokers", "3", "--port", "0"][..], &session].concat());
        let bootstrap = cluster.first_line();
        assert_eq!(bootstrap.split(',').count(), 3, "{bootstrap}");
        (cluster, bootstrap)
    }

    /// Starts `milena broker` and waits until it is ready.
    pub(crate) fn broker(&self, port: &str) -> (Running, String) {
        let mut broker = self.start(&["broker", "--port", port]);
        let bootstrap = broker.first_line();
        assert!(bootstrap.starts_with("127.0.0.1:"), "{bootstrap}");
        (broker, bootstrap)
    }
}

impl Finished {
    #[track_caller]
    pub(crate) fn ok(self) -> String {
        assert!(self.status.success(), "{}\n{}", self.status, self.stderr);
        String::from_utf8(self.stdout).expect("UTF-8")
    }

    /// The lines of standard error, without the [notices of a change](is_change_notice).
    pub(crate) fn problems(&self) -> Vec<&str> {
        self.stderr.trim_end().lines().filter(|line| !is_change_notice(line)).collect()
    }

    /// The only line on standard error that is no [notice of a change](is_change_notice). The
    /// command must have ended with this code.
    #[track_caller]
    pub(crate) fn error(self, code: i32) -> String {
        let stdout = String::from_utf8_lossy(&self.stdout).into_owned();
        assert_eq!(self.status.code(), Some(code), "{}{stdout}", self.stderr);
        let text = self.problems().join("\n");
        assert!(code == 2 || text.lines().count() == 1, "one line: {text}");
        text
    }
}

impl Running {
    fn new(mut command: Command) -> Self {
        stop_passing_on_ignored_sighup();
        let started_at = Instant::now();
        let child = command.spawn().expect("the command starts");
        let pid = Pid::from_child(&child);
        Self { child: Some(child), pid, started_at }
    }

    fn child(&mut self) -> &mut Child {
        self.child.as_mut().expect("it has not been waited for")
    }

    pub(crate) fn id(&self) -> String {
        self.pid.as_raw_nonzero().to_string()
    }

    /// The standard input. It is closed when dropped.
    pub(crate) fn stdin(&mut self) -> ChildStdin {
        self.child().stdin.take().expect("standard input was not taken before")
    }

    /// The standard output. The command is blocked if the test does not read it.
    pub(crate) fn stdout(&mut self) -> ChildStdout {
        self.child().stdout.take().expect("its output was not taken before")
    }

    /// Waits for the first line of the output. Continues to read in the background, so that the
    /// command is not blocked.
    pub(crate) fn first_line(&mut self) -> String {
        self.lines().next().expect("a line")
    }

    /// The lines of the output as they arrive. Reads all of them, so that the command is not
    /// blocked.
    pub(crate) fn lines(&mut self) -> impl Iterator<Item = String> + use<> {
        let stdout = self.child().stdout.take().expect("its output was not taken before");
        if let Some(mut stderr) = self.child().stderr.take() {
            thread::spawn(move || std::io::copy(&mut stderr, &mut std::io::sink()));
        }
        lines_of(stdout)
    }

    /// Waits for the first line of standard error that is no [notice of a
    /// change](is_change_notice). Continues to read in the background.
    pub(crate) fn first_error(&mut self) -> String {
        self.error_lines().find(|line| !is_change_notice(line)).expect("a line")
    }

    /// The lines of standard error as they arrive. Call it before [`first_line`](Self::first_line),
    /// which discards them otherwise.
    pub(crate) fn error_lines(&mut self) -> impl Iterator<Item = String> + use<> {
        lines_of(self.child().stderr.take().expect("its errors were not taken before"))
    }

    /// Reads this number of bytes from the output, then closes it.
    pub(crate) fn read_and_close(&mut self, bytes: usize) -> Vec<u8> {
        let mut stdout = self.child().stdout.take().expect("its output was not taken before");
        let (sender, receiver) = mpsc::channel();
        thread::spawn(move || {
            let mut start = vec![0; bytes];
            let read = stdout.read_exact(&mut start);
            let _ = sender.send(read.map(|()| start));
        });
        receiver.recv_timeout(LIMIT).expect("output in time").expect("as many bytes")
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(self.pid, signal).expect("the process is there");
    }

    /// Sends a signal just after `milena produce` has read the end of its input, as when Ctrl-C
    /// ends a whole pipeline. Returns false if the machine was too slow for that: the command may
    /// then take the input as complete.
    pub(crate) fn end_input_with(&self, input: ChildStdin, signal: Signal) -> bool {
        let is_reader = |task: std::fs::DirEntry| {
            std::fs::read(task.path().join("comm")).is_ok_and(|name| name == b"milena-input\n")
        };
        let tasks = format!("/proc/{}/task", self.id());
        let closed_at = Instant::now();
        drop(input);
        while std::fs::read_dir(&tasks).into_iter().flatten().flatten().any(is_reader) {
            thread::yield_now();
        }
        self.signal(signal);
        closed_at.elapsed() < Duration::from_millis(200)
    }

    /// Kills the process with SIGKILL.
    pub(crate) fn kill(mut self) {
        self.end();
    }

    /// Waits until the process ends. Drops its notices about a late broker:
    /// [`error_lines`](Self::error_lines) has them.
    #[track_caller]
    pub(crate) fn finish(mut self) -> Finished {
        let mut child = self.child.take().expect("it has not been waited for");
        drop(child.stdin.take());
        let (sender, receiver) = mpsc::channel();
        thread::spawn(move || sender.send(child.wait_with_output()));
        let Ok(output) = receiver.recv_timeout(LIMIT) else {
            let _ = kill_process(self.pid, Signal::KILL);
            panic!("the command hangs");
        };
        let output = output.expect("its output");
        let elapsed = self.started_at.elapsed();
        let stderr = String::from_utf8_lossy(&output.stderr)
            .split_inclusive('\n')
            .filter(|line| !is_late_broker_notice(line, elapsed))
            .collect();
        Finished { status: output.status, stdout: output.stdout, stderr }
    }

    fn end(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.end();
    }
}

/// Lets the commands start with the default action for SIGHUP, even if the tests run under `nohup`.
///
/// A child inherits an ignored signal, and the command respects that, so a test that stops it with
/// SIGHUP would wait forever. A handler is not inherited. So if this process ignores SIGHUP, it
/// gets a handler that does nothing instead, and still survives its terminal.
fn stop_passing_on_ignored_sighup() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        // The command, too, only knows of an ignored signal where this file exists. SIGHUP is the
        // lowest bit.
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let Some(ignored) = status.lines().find_map(|line| line.strip_prefix("SigIgn:")) else {
            return;
        };
        if u64::from_str_radix(ignored.trim(), 16).expect("a mask of signals") & 1 == 1 {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_io()
                .build()
                .expect("a runtime");
            // Tokio never removes a handler, so it outlives the stream and the runtime.
            let context = runtime.enter();
            drop(signal(SignalKind::hangup()).expect("a handler for SIGHUP"));
            drop(context);
            // Unlike a drop, this is allowed in an asynchronous test.
            runtime.shutdown_background();
        }
    });
}

/// Whether a line only says what a command changes, as it does without any problem too.
fn is_change_notice(line: &str) -> bool {
    let starts = [
        "using the cluster at ",
        "using the cluster on ",
        "using the embedded broker on ",
        "using the schema registry at ",
        "created topic ",
    ];
    line.strip_prefix("milena: ")
        .is_some_and(|text| starts.iter().any(|start| text.starts_with(start)))
}

/// Whether a command that has run for this time may have printed the line only because the machine
/// is busy.
fn is_late_broker_notice(line: &str, elapsed: Duration) -> bool {
    let is_warning =
        line.contains(" WARN ") && line.contains("accepts connections, but has not answered");
    (is_warning && elapsed >= Duration::from_secs(1))
        || (line.starts_with("milena: no broker has answered yet (")
            && elapsed >= Duration::from_secs(2))
}

/// The lines of a stream as they arrive. Reads all of them.
fn lines_of(stream: impl std::io::Read + Send + 'static) -> impl Iterator<Item = String> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        for line in BufReader::new(stream).lines() {
            let _ = sender.send(line);
        }
    });
    let next = move || match receiver.recv_timeout(LIMIT) {
        Ok(line) => Some(line.expect("readable output").trim_end().to_owned()),
        Err(mpsc::RecvTimeoutError::Disconnected) => None,
        Err(mpsc::RecvTimeoutError::Timeout) => panic!("no line in time"),
    };
    std::iter::from_fn(next)
}
