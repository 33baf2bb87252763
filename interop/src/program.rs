//! Programs with input and output while they run.

use std::collections::VecDeque;
use std::io::{BufRead as _, BufReader, Read, Write as _};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, TryRecvError, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};

/// Maximum time without a new line of output.
const LINE_TIMEOUT: Duration = Duration::from_secs(300);
/// The number of output lines in an error.
const TAIL: usize = 40;

/// A running program whose output is read line by line. It is killed when dropped.
#[derive(Debug)]
pub struct Program {
    name: String,
    child: Child,
    /// `None` after the end of the input.
    input: Option<Sender<Vec<u8>>>,
    lines: Receiver<String>,
    /// Never receives a message. It is disconnected when the standard error was read to its end.
    errors: Receiver<String>,
    tail: Arc<Mutex<VecDeque<String>>>,
}

impl Program {
    /// Starts a program.
    ///
    /// # Errors
    /// If the program cannot be started.
    pub fn start(mut command: Command) -> Result<Self> {
        let name = command.get_program().to_string_lossy().into_owned();
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .with_context(|| format!("cannot start {name}"))?;
        let (input, to_write) = channel::<Vec<u8>>();
        let mut stdin = child.stdin.take().context("the program has no input")?;
        thread::spawn(move || {
            for bytes in to_write {
                // The program has ended. Its output has the reason.
                if stdin.write_all(&bytes).and_then(|()| stdin.flush()).is_err() {
                    return;
                }
            }
        });
        let tail = Arc::default();
        let (line_sender, lines) = channel();
        let (errors_end, errors) = channel();
        let output = child.stdout.take();
        let complaints = child.stderr.take();
        read_lines(output.context("the program has no output")?, Arc::clone(&tail), move |line| {
            // Continue reading without a receiver. Otherwise, the program would block on its full
            // pipe.
            _ = line_sender.send(line);
        });
        read_lines(
            complaints.context("the program has no standard error")?,
            Arc::clone(&tail),
            move |_| {
                let _held_until_the_end: &Sender<String> = &errors_end;
            },
        );
        Ok(Self { name, child, input: Some(input), lines, errors, tail })
    }

    /// Writes to the input of the program.
    pub fn write(&self, text: &str) {
        if let Some(input) = &self.input {
            // Fails if the program has ended, which `next_line` reports.
            _ = input.send(text.as_bytes().to_vec());
        }
    }

    /// Closes the input.
    pub fn end_input(&mut self) {
        self.input = None;
    }

    /// The next line of the standard output. `None` after its end.
    ///
    /// # Errors
    /// If there is no new line for too long. The error has the last output.
    pub fn next_line(&mut self) -> Result<Option<String>> {
        match self.lines.recv_timeout(LINE_TIMEOUT) {
            Ok(line) => Ok(Some(line)),
            Err(RecvTimeoutError::Disconnected) => Ok(None),
            Err(RecvTimeoutError::Timeout) => {
                bail!(
                    "no output from {} for {LINE_TIMEOUT:?}. Its last output:\n{}",
                    self.name,
                    self.tail()
                )
            }
        }
    }

    /// The lines that the program has printed since the last call. Does not wait.
    ///
    /// # Errors
    /// If the program has ended.
    pub fn available_lines(&mut self) -> Result<Vec<String>> {
        self.ensure_running()?;
        Ok(self.lines.try_iter().collect())
    }

    fn ensure_running(&mut self) -> Result<()> {
        let is_running = self.child.try_wait()?.is_none();
        ensure!(
            is_running,
            "{} has ended too early. Its output:\n{}",
            self.name,
            self.complete_tail()
        );
        Ok(())
    }

    /// Passes the lines that the program has printed since the last call to `on_line`. Does not
    /// wait. Returns false at the end of the output.
    pub fn drain_lines(&mut self, mut on_line: impl FnMut(String)) -> bool {
        loop {
            match self.lines.try_recv() {
                Ok(line) => on_line(line),
                Err(end) => return end == TryRecvError::Empty,
            }
        }
    }

    /// Reads lines until `wanted` returns true for one. Returns this line.
    ///
    /// # Errors
    /// If the program ends before that, or there is no new line for too long.
    pub fn wait_for(&mut self, mut wanted: impl FnMut(&str) -> bool) -> Result<String> {
        loop {
            match self.next_line()? {
                Some(line) if wanted(&line) => return Ok(line),
                Some(_) => {}
                None => bail!(
                    "{} has ended too early. Its output:\n{}",
                    self.name,
                    self.complete_tail()
                ),
            }
        }
    }

    /// Closes the input and waits until the program has ended. Returns the lines that were not read
    /// yet.
    ///
    /// # Errors
    /// If the program fails or does not end. The error has its last output.
    pub fn finish(mut self) -> Result<Vec<String>> {
        self.end_input();
        let mut rest = Vec::new();
        while let Some(line) = self.next_line()? {
            rest.push(line);
        }
        let deadline = Instant::now() + LINE_TIMEOUT;
        let status = loop {
            match self.child.try_wait().with_context(|| format!("cannot wait for {}", self.name))? {
                Some(status) => break status,
                None => {
                    ensure!(
                        Instant::now() < deadline,
                        "{} has closed its output but did not end",
                        self.name
                    );
                }
            }
            thread::yield_now();
        };
        ensure!(status.success(), "{}: {status}. Its output:\n{}", self.name, self.complete_tail());
        Ok(rest)
    }

    /// Sends SIGTERM and waits until the program has ended. Returns the lines that were not read
    /// yet.
    ///
    /// # Errors
    /// If the program has already ended by itself, or does not end.
    pub fn terminate(self) -> Result<Vec<String>> {
        self.end_with(Signal::TERM)
    }

    /// Like [`terminate`](Self::terminate), with SIGKILL.
    ///
    /// # Errors
    /// If the program has already ended by itself, or does not end.
    pub fn kill(self) -> Result<Vec<String>> {
        self.end_with(Signal::KILL)
    }

    /// Freezes the program (SIGSTOP).
    ///
    /// # Errors
    /// If the program has ended.
    pub fn pause(&self) -> Result<()> {
        self.signal(Signal::STOP)
    }

    /// Resumes a paused program (SIGCONT).
    ///
    /// # Errors
    /// If the program has ended.
    pub fn resume(&self) -> Result<()> {
        self.signal(Signal::CONT)
    }

    fn signal(&self, signal: Signal) -> Result<()> {
        let pid = i32::try_from(self.child.id())
            .ok()
            .and_then(Pid::from_raw)
            .context("invalid process id")?;
        kill_process(pid, signal)
            .with_context(|| format!("cannot send {signal:?} to {}", self.name))
    }

    pub(crate) fn end_with(mut self, signal: Signal) -> Result<Vec<String>> {
        // A signal to a process that has ended succeeds until its parent has waited for it, so a
        // crash would pass for the test's fault.
        self.ensure_running()?;
        self.signal(signal)?;
        let mut rest = Vec::new();
        while let Some(line) = self.next_line()? {
            rest.push(line);
        }
        Ok(rest)
    }

    /// The last output lines after the program has closed its output. Waits until all of them were
    /// read.
    fn complete_tail(&self) -> String {
        _ = self.errors.recv_timeout(LINE_TIMEOUT);
        self.tail()
    }

    /// The last output lines.
    #[must_use]
    pub fn tail(&self) -> String {
        let tail = self.tail.lock().unwrap_or_else(PoisonError::into_inner);
        tail.iter().map(String::as_str).collect::<Vec<_>>().join("\n")
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // Fails if the program has ended by itself, which is fine.
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

fn read_lines(
    pipe: impl Read + Send + 'static,
    tail: Arc<Mutex<VecDeque<String>>>,
    on_line: impl Fn(String) + Send + 'static,
) {
    thread::spawn(move || {
        for line in BufReader::new(pipe).split(b'\n').map_while(Result::ok) {
            let line = String::from_utf8_lossy(&line).trim_end_matches('\r').to_owned();
            {
                let mut tail = tail.lock().unwrap_or_else(PoisonError::into_inner);
                if tail.len() == TAIL {
                    tail.pop_front();
                }
                tail.push_back(line.clone());
            }
            on_line(line);
        }
    });
}

#[cfg(test)]
mod tests {
    use rustix::process::{WaitId, WaitIdOptions, waitid};

    use super::*;

    fn shell(script: &str) -> Program {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        Program::start(command).unwrap()
    }

    #[test]
    fn program_reads_and_writes_lines() {
        let mut program = shell("while read line; do echo \"heard $line\"; done; echo over");
        program.write("one\ntwo\n");
        assert_eq!(program.wait_for(|line| line.contains("two")).unwrap(), "heard two");
        program.write("three\n");
        assert_eq!(program.finish().unwrap(), ["heard three", "over"]);
        let error = shell("echo why >&2; exit 3").finish().unwrap_err().to_string();
        assert!(error.contains("why"), "{error}");
        let error = shell("echo a").wait_for(|line| line == "b").unwrap_err().to_string();
        assert!(error.contains("too early"), "{error}");
    }

    #[test]
    fn program_that_has_ended_cannot_be_killed() {
        let program = shell("echo why >&2");
        // Leave the process as it is after a crash that the test has not noticed.
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(Pid::from_child(&program.child)), options).unwrap();

        let error = program.kill().unwrap_err().to_string();
        assert!(error.contains("too early") && error.contains("why"), "{error}");
    }
}
