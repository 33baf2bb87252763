//! The measured programs of Milena and other clients: building them, and running them with a timeout.

use std::ffi::OsString;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use clap::ValueEnum;

use crate::Process;

/// A client with programs to measure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Client {
    /// This project.
    Milena,
    /// Go: twmb/franz-go.
    FranzGo,
    /// Java: the client of Apache Kafka.
    Java,
    /// C, through rdkafka.
    Librdkafka,
    /// The programs for librdkafka, with Milena's rdkafka package.
    DropIn,
    /// Pure Rust: krafka.
    Krafka,
}

/// The task of a program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProgramKind {
    /// Sends records and prints a line of results.
    Produce,
    /// Sends with two loops that share a producer.
    TwoLoops,
    /// Reads a topic.
    Consume,
    /// Commits transactions.
    Transact,
}

/// A program with its first arguments.
#[derive(Debug, Clone)]
pub struct Program {
    words: Vec<OsString>,
}

impl Client {
    /// The name in tables.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Milena => "milena",
            Self::FranzGo => "franz-go",
            Self::Java => "java",
            Self::Librdkafka => "librdkafka",
            Self::DropIn => "drop-in",
            Self::Krafka => "krafka",
        }
    }

    /// Builds and returns the program. Programs of other clients are built from a copy of their folder in `peers`, which may be read-only.
    ///
    /// # Errors
    /// The client has no such program, or it cannot be built.
    pub fn program(self, kind: ProgramKind, peers: &Path) -> Result<Program> {
        let here = std::env::current_exe().context("the path of this program")?;
        let here = here.parent().context("the folder of this program")?;
        let copy = here.join("peers").join(self.name());
        let build = |words: &[&str]| build(words, &peers.join(self.name()), &copy);
        let cargo = ["cargo", "build", "--release"];
        match (self, kind) {
            (Self::Milena, ProgramKind::Produce) => return Ok(Program::new(here.join("ml"))),
            (Self::Milena, ProgramKind::TwoLoops) => return Ok(Program::new(here.join("iso"))),
            (Self::Milena, ProgramKind::Consume) => return Ok(Program::new(here.join("consume"))),
            (Self::Milena, ProgramKind::Transact) => return Ok(Program::new(here.join("transact"))),
            (Self::DropIn, ProgramKind::Produce) => return Ok(Program::new(here.join("drop-in-produce"))),
            (Self::DropIn, ProgramKind::Consume) => return Ok(Program::new(here.join("drop-in-consume"))),
            (Self::DropIn, _) => {}
            (Self::FranzGo, ProgramKind::Transact) => build(&["go", "build", "-o", "fgt", "./transact"])?,
            (Self::FranzGo, ProgramKind::Produce) => build(&["go", "build", "-o", "fg", "."])?,
            (Self::FranzGo, ProgramKind::TwoLoops) => build(&["go", "build", "-o", "fgi", "./iso"])?,
            (Self::FranzGo, ProgramKind::Consume) => build(&["go", "build", "-o", "fgc", "./consume"])?,
            (Self::Java, _) => {
                let classes = format!("{}:{}", copy.display(), kafka_jars()?);
                build(&["javac", "-cp", &classes, "Jv.java", "Iso.java", "Jc.java", "Transact.java"])?;
                let class = match kind {
                    ProgramKind::Produce => "Jv",
                    ProgramKind::TwoLoops => "Iso",
                    ProgramKind::Consume => "Jc",
                    ProgramKind::Transact => "Transact",
                };
                let quiet = "-Dorg.slf4j.simpleLogger.defaultLogLevel=error";
                let words = ["java", "-Xmx512m", quiet, "-cp", &classes, class].map(OsString::from);
                return Ok(Program { words: words.into() });
            }
            (Self::Librdkafka | Self::Krafka, _) => build(&cargo)?,
        }
        let program = match (self, kind) {
            (Self::FranzGo, ProgramKind::Produce) => "fg",
            (Self::FranzGo, ProgramKind::TwoLoops) => "fgi",
            (Self::FranzGo, ProgramKind::Consume) => "fgc",
            (Self::FranzGo, ProgramKind::Transact) => "fgt",
            (Self::Librdkafka, ProgramKind::Transact) => "target/release/transact",
            (Self::Librdkafka, ProgramKind::Produce) => "target/release/rd",
            (Self::Librdkafka, ProgramKind::TwoLoops) => "target/release/iso",
            (Self::Librdkafka | Self::Krafka, ProgramKind::Consume) => "target/release/consume",
            (Self::Krafka, ProgramKind::Produce) => "target/release/kr",
            (client, kind) => bail!("{} has no program for {kind:?}", client.name()),
        };
        Ok(Program::new(copy.join(program)))
    }
}

impl Program {
    /// The program without arguments.
    #[must_use]
    pub fn new(path: PathBuf) -> Self {
        Self { words: vec![path.into()] }
    }

    /// Starts the program with further arguments.
    ///
    /// # Errors
    /// The program cannot be started.
    pub fn start(&self, arguments: &[&str]) -> Result<Running> {
        let (first, more) = self.words.split_first().context("a program without a name")?;
        let mut command = Command::new(first);
        command.args(more).args(arguments).env("LC_ALL", "C");
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let started = Instant::now();
        let name = first.to_string_lossy().into_owned();
        let mut child = command.spawn().with_context(|| format!("running {name}"))?;
        let (stdout, stderr) = (collect(child.stdout.take()), collect(child.stderr.take()));
        Ok(Running { name, child, started, stdout, stderr })
    }

    /// Runs the program until it ends, for at most `timeout`.
    ///
    /// # Errors
    /// The program has failed or timed out. The error contains its output.
    pub fn run(&self, arguments: &[&str], timeout: Duration) -> Result<Ended> {
        self.start(arguments)?.wait(timeout)
    }
}

/// A running program. Dropping it kills the process.
#[derive(Debug)]
pub struct Running {
    name: String,
    child: Child,
    started: Instant,
    stdout: JoinHandle<String>,
    stderr: JoinHandle<String>,
}

/// The output of a program that has ended.
#[derive(Debug, Clone)]
pub struct Ended {
    /// Its standard output.
    pub stdout: String,
    /// Its standard error.
    pub stderr: String,
    /// The duration of the run.
    pub took: Duration,
}

impl Running {
    /// The process.
    #[must_use]
    pub fn process(&self) -> Process {
        Process(self.child.id())
    }

    /// Waits for the end of the program, for at most `timeout`.
    ///
    /// # Errors
    /// The program has failed or timed out. The error contains its output.
    pub fn wait(mut self, timeout: Duration) -> Result<Ended> {
        let until = Instant::now() + timeout;
        let status = loop {
            if let Some(status) = self.child.try_wait()? {
                break Some(status);
            }
            if Instant::now() >= until {
                break None;
            }
            thread::sleep(Duration::from_millis(2));
        };
        let took = self.started.elapsed();
        // Killing the program also ends its output, so the readers finish.
        _ = self.child.kill();
        _ = self.child.wait();
        let take = |reader: &mut JoinHandle<String>| {
            std::mem::replace(reader, thread::spawn(String::new)).join().unwrap_or_default()
        };
        let (stdout, stderr) = (take(&mut self.stdout), take(&mut self.stderr));
        let ended_well = status.is_some_and(|status: ExitStatus| status.success());
        let how = status.map_or_else(|| format!("did not end in {timeout:?}"), |status| status.to_string());
        ensure!(ended_well, "{} {how}: {stdout}\n{stderr}", self.name);
        Ok(Ended { stdout, stderr, took })
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

fn collect(pipe: Option<impl Read + Send + 'static>) -> JoinHandle<String> {
    thread::spawn(move || {
        let mut bytes = Vec::new();
        if let Some(mut pipe) = pipe {
            // Ignore the error: the part before it is still useful.
            _ = pipe.read_to_end(&mut bytes);
        }
        String::from_utf8_lossy(&bytes).into_owned()
    })
}

/// The class path with Kafka's jars from milena-interop.
fn kafka_jars() -> Result<String> {
    let target = std::env::var_os("CARGO_TARGET_DIR")
        .map_or_else(|| Path::new(env!("CARGO_MANIFEST_DIR")).join("../target"), PathBuf::from);
    let jars = target.join("kafka-jars/4.4.0");
    if !jars.is_dir() {
        milena_interop::tools::run("org.apache.kafka.tools.TopicCommand", &["--version"], b"")?;
    }
    Ok(format!("{}/*", std::path::absolute(jars)?.display()))
}

fn build(words: &[&str], source: &Path, copy: &Path) -> Result<()> {
    ensure!(source.is_dir(), "no folder {}; --peers or PEERS says where the peers are", source.display());
    copy_folder(source, copy)?;
    let mut command = Command::new(words[0]);
    command.args(&words[1..]).current_dir(copy).env_remove("CARGO_TARGET_DIR");
    let status = command.status().with_context(|| format!("running {}", words[0]))?;
    ensure!(status.success(), "building {} failed", source.display());
    Ok(())
}

fn copy_folder(from: &Path, to: &Path) -> Result<()> {
    std::fs::create_dir_all(to).with_context(|| format!("making {}", to.display()))?;
    for entry in std::fs::read_dir(from).with_context(|| format!("reading {}", from.display()))? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_folder(&entry.path(), &target)?;
            continue;
        }
        let bytes = std::fs::read(entry.path())?;
        // Write the content instead of copying the file, which may be read-only. Keep unchanged files, so that they are not built again.
        if std::fs::read(&target).is_ok_and(|old| old == bytes) {
            continue;
        }
        std::fs::write(&target, bytes).with_context(|| format!("writing {}", target.display()))?;
    }
    Ok(())
}
