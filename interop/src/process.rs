//! Runs programs to their end, with a timeout, and returns their output.

use std::io::{Read, Write as _};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};

/// The result of a program.
#[derive(Debug, Clone)]
pub struct Output {
    /// The exit status.
    pub status: ExitStatus,
    /// The standard output.
    pub stdout: Vec<u8>,
    /// The standard error.
    pub stderr: String,
}

impl Output {
    /// The standard output as text.
    ///
    /// # Errors
    /// If the program failed, or its output is not UTF-8. The error has the complete output.
    pub fn text(self) -> Result<String> {
        let stdout = String::from_utf8_lossy(&self.stdout);
        ensure!(
            self.status.success(),
            "{}\nstdout: {stdout}\nstderr: {}",
            self.status,
            self.stderr
        );
        String::from_utf8(self.stdout).context("the output is not UTF-8")
    }
}

/// Runs `command` with `stdin` as its input, for at most `timeout`.
///
/// # Errors
/// If the program cannot be started or does not end in time. It is then killed, and the error has
/// its output.
pub(crate) fn run(command: &mut Command, stdin: &[u8], timeout: Duration) -> Result<Output> {
    let deadline = Instant::now() + timeout;
    let program = command.get_program().to_string_lossy().into_owned();
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("cannot start {program}"))?;
    let (sender, ends) = channel();
    if let Some(mut pipe) = child.stdin.take() {
        let input = stdin.to_vec();
        // A program can close its input without reading it. That is not an error.
        thread::spawn(move || _ = pipe.write_all(&input));
    }
    read_to_end(child.stdout.take(), sender.clone(), Stream::Out);
    read_to_end(child.stderr.take(), sender, Stream::Error);
    let streams = Streams::collect(&ends, deadline);
    let Some(Streams { out, error }) = streams else {
        end(&mut child);
        let streams =
            Streams::collect(&ends, Instant::now() + Duration::from_secs(5)).unwrap_or_default();
        let out = String::from_utf8_lossy(&streams.out);
        let error = String::from_utf8_lossy(&streams.error);
        bail!("{program} did not end within {timeout:?}\nstdout: {out}\nstderr: {error}");
    };
    let status = child.wait().with_context(|| format!("cannot wait for {program}"))?;
    Ok(Output { status, stdout: out, stderr: String::from_utf8_lossy(&error).into_owned() })
}

#[derive(Clone, Copy)]
enum Stream {
    Out,
    Error,
}

#[derive(Default)]
struct Streams {
    out: Vec<u8>,
    error: Vec<u8>,
}

impl Streams {
    /// Both streams after they have ended. `None` if they have not ended at `deadline`.
    fn collect(ends: &Receiver<(Stream, Vec<u8>)>, deadline: Instant) -> Option<Self> {
        let mut streams = Self::default();
        loop {
            match ends.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
                Ok((Stream::Out, bytes)) => streams.out = bytes,
                Ok((Stream::Error, bytes)) => streams.error = bytes,
                Err(RecvTimeoutError::Disconnected) => return Some(streams),
                Err(RecvTimeoutError::Timeout) => return None,
            }
        }
    }
}

fn read_to_end(
    pipe: Option<impl Read + Send + 'static>,
    sender: Sender<(Stream, Vec<u8>)>,
    stream: Stream,
) {
    let Some(mut pipe) = pipe else { return };
    thread::spawn(move || {
        let mut bytes = Vec::new();
        // The output before a read error is still useful.
        _ = pipe.read_to_end(&mut bytes);
        _ = sender.send((stream, bytes));
    });
}

fn end(child: &mut Child) {
    // Fails if the program has just ended by itself, which is fine.
    _ = child.kill();
    _ = child.wait();
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str, stdin: &[u8], timeout: Duration) -> Result<Output> {
        run(Command::new("sh").args(["-c", script]), stdin, timeout)
    }

    #[test]
    fn error_contains_the_output() {
        let long = vec![b'x'; 1 << 20];
        let output = shell("cat; echo end >&2", &long, Duration::from_secs(60)).unwrap();
        assert!(output.stdout == long && output.stderr == "end\n" && output.status.success());
        let error = shell("echo why >&2; exit 3", b"", Duration::from_secs(60))
            .unwrap()
            .text()
            .unwrap_err();
        assert!(error.to_string().contains("why"), "{error}");
    }

    #[test]
    fn program_is_killed_after_the_timeout() {
        let error = shell("echo $$; exec tail -f /dev/null", b"", Duration::from_millis(200))
            .unwrap_err()
            .to_string();
        assert!(error.contains("did not end within 200ms"), "{error}");
    }
}
