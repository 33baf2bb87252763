//! Runs a program with a timeout, and reads its figures.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use milena_bench_programs::Process;
use serde_json::{Map, Value};

use crate::results::Figures;

const RUN_TIMEOUT: Duration = Duration::from_secs(100);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A command line.
#[derive(Debug, Clone)]
pub struct Program {
    path: PathBuf,
    arguments: Vec<String>,
}

impl Program {
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into(), arguments: Vec::new() }
    }

    /// A program of this workspace.
    pub fn own(name: &str) -> Self {
        Self::new(programs_folder().join(name))
    }

    pub fn args(mut self, arguments: impl IntoIterator<Item = impl ToString>) -> Self {
        self.arguments.extend(arguments.into_iter().map(|argument| argument.to_string()));
        self
    }

    /// Adds `--name value`.
    pub fn option(self, name: &str, value: impl ToString) -> Self {
        self.args([format!("--{name}"), value.to_string()])
    }

    /// Lets the program, and no other process, see this file as /etc/hosts. It needs root.
    pub fn with_hosts(self, hosts: &Path) -> Self {
        Self::new("unshare")
            .args(["--mount", "sh", "-c", r#"mount --bind "$0" /etc/hosts && exec "$@""#])
            .args([hosts.display(), self.path.display()])
            .args(self.arguments)
    }

    pub fn command(&self) -> Command {
        let mut command = Command::new(&self.path);
        command.args(&self.arguments).env("LC_ALL", "C");
        command
    }

    pub fn start(&self) -> Result<Running> {
        self.start_within(RUN_TIMEOUT)
    }

    pub fn start_within(&self, timeout: Duration) -> Result<Running> {
        Running::start(&mut self.command(), timeout)
    }

    pub fn run_within(&self, timeout: Duration) -> Result<Ended> {
        self.start_within(timeout)?.wait()
    }

    pub fn run(&self) -> Result<Ended> {
        self.start()?.wait()
    }
}

/// The folder of this program, and of the others that Cargo builds with it.
pub fn programs_folder() -> PathBuf {
    std::env::current_exe().expect("the path of this program").with_file_name("")
}

/// A running program. Dropping it kills the process.
pub struct Running {
    child: Child,
    started_at: Instant,
    deadline: Instant,
    outputs: Vec<JoinHandle<(String, Instant)>>,
}

/// The output of a program that has succeeded.
pub struct Ended {
    pub stdout: String,
    /// The time of the first output. The programs print only when their work is done.
    pub printed_at: Instant,
    peak_mb: f64,
}

impl Running {
    pub fn start(command: &mut Command, timeout: Duration) -> Result<Self> {
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command
            .spawn()
            .with_context(|| format!("cannot run {}", command.get_program().display()))?;
        let outputs = vec![collect(child.stdout.take()), collect(child.stderr.take())];
        let started_at = Instant::now();
        Ok(Self { child, started_at, deadline: started_at + timeout, outputs })
    }

    /// Whether the program has neither ended nor timed out.
    pub fn is_running(&mut self) -> Result<bool> {
        Ok(self.child.try_wait()?.is_none() && Instant::now() < self.deadline)
    }

    /// Waits for the end of the program, or until `deadline`. Returns its peak memory in MiB.
    pub fn watch_until(&mut self, deadline: Instant) -> Result<f64> {
        let mut peak_mb = f64::NAN;
        while self.child.try_wait()?.is_none() && Instant::now() < deadline {
            // `getrusage` in the program would include the memory of this process.
            peak_mb = Process(self.child.id()).peak_resident_mb().unwrap_or(peak_mb);
            // Long runs are side by side, and their polls would add up.
            thread::sleep(POLL_INTERVAL.max(self.started_at.elapsed() / 100));
        }
        Ok(peak_mb)
    }

    /// Waits for the end of the program. It is an error if it fails or times out.
    pub fn wait(mut self) -> Result<Ended> {
        let peak_mb = self.watch_until(self.deadline)?;
        let status = self.child.try_wait()?.context("the program has timed out")?;
        let mut outputs = self.outputs.drain(..).filter_map(|output| output.join().ok());
        let ((stdout, printed_at), (stderr, _)) =
            outputs.next().zip(outputs.next()).context("no output")?;
        ensure!(status.success(), "{status}\n{stderr}");
        Ok(Ended { stdout, printed_at, peak_mb })
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

impl Ended {
    /// Reads the numbers of the last line, which is JSON. A line before it may describe the
    /// partitions of a dead host.
    pub fn figures(&self) -> Result<Figures> {
        let mut figures = Figures::default();
        for line in self.stdout.lines() {
            if let Some((_, max)) =
                line.strip_prefix("sick: ").and_then(|line| line.split_once("max="))
            {
                figures.set("sick_max_ms", max.trim_end_matches(" ms").parse()?);
            } else if line.starts_with('{') {
                let prefix = if line.contains("-sick-partitions") { "sick_" } else { "" };
                for (key, value) in
                    serde_json::from_str::<Map<String, Value>>(line).context(line.to_owned())?
                {
                    figures.set(&format!("{prefix}{key}"), value.as_f64().unwrap_or(f64::NAN));
                }
            }
        }
        figures.set("rss_mb", self.peak_mb);
        Ok(figures)
    }

    /// Reads an output that has only numbers.
    pub fn numbers(&self) -> Result<Vec<f64>> {
        Ok(self.stdout.split_whitespace().map(str::parse).collect::<Result<_, _>>()?)
    }
}

/// Returns the text of a pipe, and when it began.
fn collect(pipe: Option<impl Read + Send + 'static>) -> JoinHandle<(String, Instant)> {
    thread::spawn(move || {
        let mut bytes = Vec::new();
        let mut began_at = Instant::now();
        if let Some(mut pipe) = pipe {
            // Ignore errors: the part before them is still useful.
            _ = pipe.by_ref().take(1).read_to_end(&mut bytes);
            began_at = Instant::now();
            _ = pipe.read_to_end(&mut bytes);
        }
        (String::from_utf8_lossy(&bytes).into_owned(), began_at)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_of_the_dead_host_are_read_in_both_forms() -> Result<()> {
        for sick in
            ["sick: n=4 max=9612.5 ms", r#"{"client":"java-sick-partitions","max_ms":9612.5}"#]
        {
            let figures = Ended {
                stdout: format!("{sick}\n{{\"max_ms\":4}}"),
                printed_at: Instant::now(),
                peak_mb: 7.0,
            }
            .figures()?;
            assert_eq!(
                ["sick_max_ms", "max_ms", "rss_mb"].map(|key| figures.get(key)),
                [9612.5, 4.0, 7.0]
            );
        }
        Ok(())
    }

    #[test]
    fn program_that_does_not_end_is_an_error() -> Result<()> {
        assert!(Running::start(Command::new("sleep").arg("600"), Duration::ZERO)?.wait().is_err());
        Ok(())
    }
}
