//! Measures the embedded broker: start time, memory, CPU time per record in comparison with Apache Kafka, the cost of idle partitions, and
//! the metadata cache. See README.md.

mod cache;
mod cpu;
mod idle;
mod memory;
mod start;

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use clap::Parser;
use milena_bench::Process;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

#[derive(Parser)]
#[command(about = "The embedded broker's figures")]
enum Args {
    /// The time from starting three brokers to the first acknowledged record, in memory and on disk
    Start(start::Args),
    /// The memory of `milena broker` after many records
    Memory(memory::Args),
    /// The broker's CPU time per record, `milena broker` and Apache Kafka in turns with the same clients
    Cpu(cpu::Args),
    /// The effect of idle partitions on records with acks=all
    Idle(idle::Args),
    /// A metadata cache with 100,000 partitions: complete updates, and lookups during updates
    Cache(cache::Args),
}

fn main() -> Result<()> {
    match Args::parse() {
        Args::Start(args) => start::run(&args),
        Args::Memory(args) => memory::run(&args),
        Args::Cpu(args) => cpu::run(&args),
        Args::Idle(args) => idle::run(&args),
        Args::Cache(args) => cache::run(&args),
    }
}

/// A running `milena broker` with its own data folder. Dropping it stops the broker.
struct MilenaBroker {
    child: Child,
    bootstrap: String,
    // Keep the pipe open, or the broker cannot write its log. Declared after the child process, so that it is dropped later.
    _output: BufReader<ChildStdout>,
    _data: tempfile::TempDir,
}

impl MilenaBroker {
    fn start(program: &Path, brokers: usize) -> Result<Self> {
        let data = tempfile::tempdir().context("cannot create a folder for the broker")?;
        let mut command = Command::new(program);
        command.args(["broker", "--port", "0", "--data"]).arg(data.path());
        if brokers > 1 {
            command.args(["--brokers", &brokers.to_string()]);
        }
        command.env("RUST_LOG", "error").stdin(Stdio::null()).stdout(Stdio::piped());
        let mut child = command.spawn().with_context(|| format!("running {}", program.display()))?;
        let mut output = BufReader::new(child.stdout.take().context("the broker's output")?);
        let mut line = String::new();
        output.read_line(&mut line).context("waiting for the broker's address")?;
        let bootstrap = line.trim().to_owned();
        let broker = Self { child, bootstrap, _output: output, _data: data };
        let addresses = broker.bootstrap.split(',').filter(|address| address.contains(':')).count();
        ensure!(
            addresses == brokers,
            "`{}` does not have the addresses of {brokers} brokers",
            broker.bootstrap
        );
        Ok(broker)
    }

    fn process(&self) -> Process {
        Process(self.child.id())
    }
}

impl Drop for MilenaBroker {
    fn drop(&mut self) {
        let stopped =
            i32::try_from(self.child.id()).is_ok_and(|id| kill(Pid::from_raw(id), Signal::SIGTERM).is_ok());
        if !stopped {
            _ = self.child.kill();
        }
        _ = self.child.wait();
    }
}

/// The given `milena` command, or the one built from this source tree in release mode.
fn milena(given: Option<&Path>) -> Result<PathBuf> {
    if let Some(given) = given {
        return Ok(given.to_owned());
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut command = Command::new("cargo");
    command.args(["build", "--release", "--package", "milena-cli", "--bin", "milena"]).current_dir(&root);
    ensure!(command.status().context("running cargo")?.success(), "building milena failed");
    let target = std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), PathBuf::from);
    Ok(target.join("release/milena"))
}
