//! Clients in other languages: kafka-python, kafkajs, franz-go, librdkafka. Their programs are in
//! `interop/clients`. The first use installs their dependencies under target/, with pip, npm and
//! Go, in the versions that the files there contain.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use crate::{Program, process};

/// Enough for a download over a slow connection.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(600);

/// A client in another language.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Client {
    /// Python.
    KafkaPython,
    /// JavaScript.
    KafkaJs,
    /// Go.
    FranzGo,
    /// C, in the Python package `confluent-kafka`. It has programs only for the long tests.
    Librdkafka,
    /// The serializers of that package, for a schema registry. Its program does not use Kafka.
    ConfluentSerializers,
}

impl Client {
    /// Starts the program of the client. `produce BOOTSTRAP TOPIC` reads numbers, and prints
    /// `acked PARTITION OFFSET NUMBER`. `consume BOOTSTRAP TOPIC GROUP` prints
    /// `consumed PARTITION OFFSET NUMBER` until its input ends. Returns `None` and prints the
    /// reason if the client cannot be installed.
    ///
    /// # Errors
    /// If the program cannot be started.
    ///
    /// # Panics
    /// If the client cannot be installed and `MILENA_REQUIRE_CLIENTS=1`.
    pub fn start(self, arguments: &[&str]) -> Result<Option<Program>> {
        self.start_with(arguments, &[])
    }

    /// Like [`start`](Self::start), with environment variables. `KAFKA_CA` (a file),
    /// `KAFKA_MECHANISM`, `KAFKA_USER` and `KAFKA_PASSWORD` make the client use SASL_SSL.
    ///
    /// # Errors
    /// If the program cannot be started.
    pub fn start_with(
        self,
        arguments: &[&str],
        environment: &[(&str, &str)],
    ) -> Result<Option<Program>> {
        match self.installed() {
            Ok(folder) => {
                let mut command = self.command(folder);
                command.args(arguments).envs(environment.iter().copied());
                Program::start(command).map(Some)
            }
            Err(why) => {
                skip(&format!("{}: {why}", self.name()));
                Ok(None)
            }
        }
    }

    /// The name of its folder.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::KafkaPython => "kafka-python",
            Self::KafkaJs => "kafkajs",
            Self::FranzGo => "franz-go",
            Self::Librdkafka => "librdkafka",
            Self::ConfluentSerializers => "confluent-serializers",
        }
    }

    fn source(self) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("clients").join(self.name())
    }

    fn command(self, folder: &Path) -> Command {
        match self {
            Self::KafkaPython | Self::Librdkafka | Self::ConfluentSerializers => {
                let mut python = Command::new("python3");
                python.env("PYTHONPATH", folder).arg(self.source().join("client.py"));
                python
            }
            Self::KafkaJs => {
                let mut node = Command::new("node");
                node.env("NODE_PATH", folder.join("node_modules"))
                    .arg(self.source().join("client.js"));
                node
            }
            Self::FranzGo => Command::new(folder.join("client")),
        }
    }

    /// The folder with the dependencies. They are installed once per process. The error has the
    /// reason.
    fn installed(self) -> Result<&'static Path, &'static str> {
        static PREPARED: [OnceLock<Result<PathBuf, String>>; 5] = [const { OnceLock::new() }; 5];
        let installed = PREPARED[self as usize]
            .get_or_init(|| self.install().map_err(|error| format!("{error:#}")));
        installed.as_deref().map_err(String::as_str)
    }

    fn install(self) -> Result<PathBuf> {
        // One installation at a time, because each one can use all processors.
        static PREPARING: Mutex<()> = Mutex::new(());
        let _preparing = PREPARING.lock().unwrap_or_else(PoisonError::into_inner);
        let source = self.source();
        let folder = self.folder()?;
        if self == Self::FranzGo {
            // Go recognizes changes itself.
            let mut go = Command::new("go");
            go.current_dir(&source)
                .env("CGO_ENABLED", "0")
                .args(["build", "-o"])
                .arg(folder.join("client"));
            return prepare(go.arg(".")).map(|()| folder);
        }
        if folder.is_dir() {
            return Ok(folder);
        }
        let parent = folder.parent().context("the folder of the client has no parent")?;
        std::fs::create_dir_all(parent)
            .with_context(|| format!("cannot create {}", parent.display()))?;
        let own = tempfile::Builder::new()
            .prefix("incomplete-")
            .tempdir_in(parent)
            .context("cannot create a folder")?;
        if matches!(self, Self::KafkaPython | Self::Librdkafka | Self::ConfluentSerializers) {
            let mut pip = Command::new("python3");
            pip.args([
                "-m",
                "pip",
                "install",
                "--quiet",
                "--disable-pip-version-check",
                "--target",
            ]);
            prepare(pip.arg(own.path()).arg("--requirement").arg(source.join("requirements.txt")))?;
        } else {
            for name in ["package.json", "package-lock.json"] {
                std::fs::copy(source.join(name), own.path().join(name))
                    .with_context(|| name.to_owned())?;
            }
            let mut npm = Command::new("npm");
            prepare(npm.current_dir(own.path()).args([
                "ci",
                "--silent",
                "--no-audit",
                "--no-fund",
            ]))?;
        }
        // Another test binary may install the same client. The rename makes the folder visible only
        // when it is complete.
        let moved = std::fs::rename(own.keep(), &folder);
        ensure!(
            moved.is_ok() || folder.is_dir(),
            "cannot move the dependencies to {}: {moved:?}",
            folder.display()
        );
        Ok(folder)
    }

    /// The folder for these versions of the dependencies.
    fn folder(self) -> Result<PathBuf> {
        let manifest = match self {
            Self::KafkaPython | Self::Librdkafka | Self::ConfluentSerializers => "requirements.txt",
            Self::KafkaJs => "package-lock.json",
            Self::FranzGo => "go.sum",
        };
        let content = std::fs::read_to_string(self.source().join(manifest)).context(manifest)?;
        let version = content
            .bytes()
            .fold(0u32, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
        let repository = Path::new(env!("CARGO_MANIFEST_DIR"))
            .parent()
            .context("the crate is not in a repository")?;
        let target = std::env::var_os("CARGO_TARGET_DIR")
            .map_or_else(|| repository.join("target"), PathBuf::from);
        let clients =
            std::path::absolute(target).context("cannot find the target folder")?.join("clients");
        Ok(clients.join(format!("{}-{version:08x}", self.name())))
    }
}

fn prepare(command: &mut Command) -> Result<()> {
    let program = command.get_program().to_string_lossy().into_owned();
    process::run(command, b"", INSTALL_TIMEOUT)?
        .text()
        .with_context(|| format!("cannot install the dependencies with {program}"))?;
    Ok(())
}

fn skip(why: &str) {
    let required = std::env::var("MILENA_REQUIRE_CLIENTS").is_ok_and(|value| value == "1");
    assert!(!required, "MILENA_REQUIRE_CLIENTS=1, but {why}");
    crate::print_skipped(why);
}
