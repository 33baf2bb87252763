//! The measured clients: how their programs are built, and where they are.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};

use crate::WORKSPACE;
use crate::program::{Program, Running, programs_folder};

/// The builds run at the same time, and together they need about half an hour on two slow cores.
const BUILD_TIMEOUT: Duration = Duration::from_secs(7_200);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Client {
    Milena,
    FranzGo,
    Java,
    Librdkafka,
    /// The crate confluent-kafka.
    Confluent,
    Krafka,
    /// The programs for librdkafka, with Milena's rdkafka package.
    DropIn,
}

/// The task of a program. krafka and the drop-in have only the first two.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Task {
    Produce,
    Consume,
    /// Sends with two loops that share a producer.
    TwoLoops,
    Transact,
    /// Sends at a fixed rate, however many records wait. Only Milena, franz-go and Java have this
    /// program.
    Stall,
    /// Copies a topic to PostgreSQL. Only Milena and librdkafka have this program.
    Sink,
    /// Sends records as a service does. Only Milena, franz-go and librdkafka have this program.
    Service,
}

impl Client {
    pub const ALL: [Self; 6] =
        [Self::Milena, Self::FranzGo, Self::Java, Self::Librdkafka, Self::Confluent, Self::Krafka];
    pub const WITHOUT_KRAFKA: [Self; 5] =
        [Self::Milena, Self::FranzGo, Self::Java, Self::Librdkafka, Self::Confluent];
    /// Milena and the peer that is the fastest in most cases.
    pub const FASTEST: [Self; 2] = [Self::Milena, Self::FranzGo];

    pub fn name(self) -> &'static str {
        match self {
            Self::Milena => "milena",
            Self::FranzGo => "franz-go",
            Self::Java => "java",
            Self::Librdkafka => "librdkafka",
            Self::Confluent => "confluent",
            Self::Krafka => "krafka",
            Self::DropIn => "drop-in",
        }
    }

    pub fn program(self, task: Task) -> Program {
        let name = |producer| {
            [producer, "consume", "iso", "transact", "stall", "sink", "service"][task as usize]
        };
        match self {
            Self::Milena => Program::own(name("ml")),
            Self::DropIn => Program::own(&format!("drop-in-{}", name("produce"))),
            Self::FranzGo => Program::new(self.folder().join("bin").join(name("fg"))),
            Self::Librdkafka => Program::new(self.folder().join("target/release").join(name("rd"))),
            Self::Confluent => {
                Program::new(self.folder().join("target/release/cf")).args([name("produce")])
            }
            Self::Krafka => Program::new(self.folder().join("target/release").join(name("kr"))),
            Self::Java => {
                let class = ["Jv", "Jc", "Iso", "Transact", "Stall"][task as usize];
                let quiet = "-Dorg.slf4j.simpleLogger.defaultLogLevel=error";
                Program::new("java").args(["-Xmx1g", quiet, "-cp", &class_path(), class])
            }
        }
    }

    /// Builds the programs of these clients at the same time. Returns whether all builds have
    /// succeeded. With `own_program`, only that one of this workspace's programs is built.
    pub fn build_all(clients: &[Self], own_program: Option<&str>) -> bool {
        let start = Instant::now();
        let build = |client: Self| {
            let built = client
                .build(own_program)
                .inspect_err(|error| eprintln!("cannot build {}: {error:#}", client.name()));
            eprintln!("the build of {} has ended after {:.0?}", client.name(), start.elapsed());
            built.is_ok()
        };
        thread::scope(|scope| {
            let builds: Vec<_> =
                clients.iter().map(|client| scope.spawn(move || build(*client))).collect();
            builds.into_iter().all(|build| build.join().unwrap_or(false))
        })
    }

    fn build(self, own_program: Option<&str>) -> Result<()> {
        let cargo = Program::new("cargo").args(["build", "--release", "--quiet"]);
        let run = |command: &mut Command| Running::start(command, BUILD_TIMEOUT)?.wait().map(drop);
        let builder = match self {
            Self::Milena | Self::DropIn => {
                let cargo = cargo.args(own_program.map(|name| format!("--bin={name}")));
                return run(cargo.command().current_dir(WORKSPACE));
            }
            Self::Librdkafka | Self::Confluent | Self::Krafka => {
                cargo.option("target-dir", "target")
            }
            Self::FranzGo => {
                Program::new("go").args(["build", "-buildvcs=false", "-o", "bin/", "./..."])
            }
            Self::Java => {
                // This downloads the jars.
                milena_interop::tools::run(
                    "org.apache.kafka.tools.TopicCommand",
                    &["--version"],
                    b"",
                )?;
                Program::new("javac").args([
                    "-cp",
                    &class_path(),
                    "Jv.java",
                    "Jc.java",
                    "Iso.java",
                    "Transact.java",
                    "Stall.java",
                ])
            }
        };
        copy_folder(&Path::new(WORKSPACE).join("peers").join(self.name()), &self.folder())?;
        run(builder.command().current_dir(self.folder()))
    }

    /// A peer is built from a copy of its sources in this folder.
    fn folder(self) -> PathBuf {
        programs_folder().join("peers").join(self.name())
    }
}

/// Java's programs, and the jars from milena-interop.
fn class_path() -> String {
    let target = std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "../target".into());
    format!(
        "{}:{}/kafka-jars/4.4.0/*",
        Client::Java.folder().display(),
        Path::new(WORKSPACE).join(target).display()
    )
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
        // Write the content instead of copying the file, which may be read-only. Keep unchanged
        // files, so that they are not built again.
        if std::fs::read(&target).is_ok_and(|old| old == bytes) {
            continue;
        }
        std::fs::write(&target, bytes).with_context(|| format!("writing {}", target.display()))?;
    }
    Ok(())
}
