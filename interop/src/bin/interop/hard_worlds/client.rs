//! [`ClientKind`]: the four clients, their settings, and the start of their programs.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result};
use milena_interop::tools::CompiledClass;
use milena_interop::{Client, Program};
use tempfile::NamedTempFile;

use super::programs::REPORT_SESSION_TIMEOUTS;
use super::world::{Role, World, split_settings};

/// More than the largest record.
const FILLER_BYTES: usize = 2 << 20;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ClientKind {
    Milena,
    Java,
    DropIn,
    Librdkafka,
}

/// Each of our clients, with the client that it is compared with.
pub(super) const PAIRS: [[ClientKind; 2]; 2] =
    [[ClientKind::Milena, ClientKind::Java], [ClientKind::DropIn, ClientKind::Librdkafka]];

impl ClientKind {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Milena => "milena",
            Self::Java => "java",
            Self::DropIn => "drop-in",
            Self::Librdkafka => "librdkafka",
        }
    }

    pub(super) fn has_librdkafka_settings(self) -> bool {
        matches!(self, Self::DropIn | Self::Librdkafka)
    }

    /// Returns the settings of one process as arguments. The topic also names its client, group and
    /// transactions.
    pub(super) fn settings(
        self,
        world: &World,
        bootstrap: &str,
        topic: &str,
        member: usize,
    ) -> Vec<String> {
        let common = format!("bootstrap.servers={bootstrap} client.id={topic}");
        let mut producer = common.clone();
        let mut consumer = format!(
            "{common} group.id={topic} auto.offset.reset=earliest auto.commit.interval.ms=1000"
        );
        if world.role == Role::Produce {
            producer += " delivery.timeout.ms=120000";
        } else {
            producer += &format!(" transactional.id={topic}-{member} transaction.timeout.ms=40000");
        }
        if !world.consumer_settings.contains("group.protocol=consumer") {
            consumer += " session.timeout.ms=10000 heartbeat.interval.ms=1000";
        }
        if world.role == Role::Copy {
            consumer += " enable.auto.commit=false isolation.level=read_committed";
        }
        let clients = [
            ("producer", producer, world.producer_settings),
            ("consumer", consumer, world.consumer_settings),
        ];
        let mut arguments = Vec::new();
        for (client, defaults, own) in clients {
            let own = own.replace("{member}", &member.to_string());
            let settings: BTreeMap<_, _> =
                split_settings(&defaults).chain(split_settings(&own)).collect();
            arguments.extend(
                settings
                    .iter()
                    .map(|(key, value)| format!("{client}.{}", self.translate(key, value))),
            );
        }
        if self == Self::Milena && world.allows_session_timeout {
            arguments.push(REPORT_SESSION_TIMEOUTS.to_owned());
        }
        arguments
    }

    fn translate(self, key: &str, value: &str) -> String {
        match (key, value) {
            (_, "cooperative-sticky") if self == Self::Java => {
                format!("{key}=org.apache.kafka.clients.consumer.CooperativeStickyAssignor")
            }
            _ if !self.has_librdkafka_settings() => format!("{key}={value}"),
            ("request.timeout.ms", _) => format!("socket.timeout.ms={value}"),
            ("milena.batch.max.bytes", _) => format!("batch.size={value}"),
            ("metadata.max.age.ms", _) => format!("topic.metadata.refresh.interval.ms={value}"),
            ("buffer.memory", _) => {
                format!("queue.buffering.max.kbytes={}", value.parse().unwrap_or(0) / 1024)
            }
            _ => format!("{key}={value}"),
        }
    }
}

/// Starts the programs of all clients.
pub(super) struct Launcher {
    java: CompiledClass,
    filler: NamedTempFile,
}

impl Launcher {
    pub(super) fn new() -> Result<Self> {
        let java = CompiledClass::compile(
            &Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/java/HardWorlds.java"),
        )?;
        let mut filler = NamedTempFile::new()?;
        let digits: String =
            (0..FILLER_BYTES / 32).map(|_| format!("{:032x}", rand::random::<u128>())).collect();
        filler.write_all(digits.as_bytes())?;
        Ok(Self { java, filler })
    }

    pub(super) fn start(
        &self,
        client: ClientKind,
        role: &str,
        topic: &str,
        settings: &[String],
    ) -> Result<Program> {
        let filler = self.filler.path().to_string_lossy();
        let mut arguments = vec![role, topic, &filler];
        arguments.extend(settings.iter().map(String::as_str));
        match client {
            ClientKind::Java => self.java.start(&arguments),
            ClientKind::Librdkafka => {
                arguments.insert(0, "hard-worlds");
                Client::Librdkafka.start(&arguments)?.context("cannot install librdkafka")
            }
            ClientKind::Milena | ClientKind::DropIn => {
                let mut command = Command::new(std::env::current_exe()?);
                command.args(["hard-worlds", "--program", client.name()]).args(arguments);
                Program::start(command)
            }
        }
    }

    /// Starts the producer that writes the input of a group.
    pub(super) fn start_feeder(
        &self,
        world: &World,
        topic: &str,
        bootstrap: &str,
    ) -> Result<Program> {
        let settings = format!(
            "bootstrap.servers={bootstrap} metadata.max.age.ms=3000 {}",
            world.feeder_settings
        );
        let settings: Vec<_> =
            settings.split_whitespace().map(|setting| format!("producer.{setting}")).collect();
        self.start(ClientKind::Milena, "produce", topic, &settings)
    }

    /// Starts librdkafka, which prints the committed records of a topic.
    pub(super) fn start_reader(&self, topic: &str, bootstrap: &str) -> Result<Program> {
        let settings = ["producer", "consumer"]
            .map(|client| format!("{client}.bootstrap.servers={bootstrap}"));
        self.start(ClientKind::Librdkafka, "read", topic, &settings)
    }
}
