//! [`Library`]: the clients that the long tests start as processes.

use std::process::Command;

use anyhow::{Context as _, Result};
use milena_interop::{Client, Program, tools};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Library {
    Milena,
    Java,
    Librdkafka,
    FranzGo,
}

impl Library {
    pub(crate) const ALL: [Self; 4] = [Self::Milena, Self::Java, Self::Librdkafka, Self::FranzGo];

    /// The first argument selects the program.
    pub(crate) fn start(self, arguments: &[&str]) -> Result<Program> {
        match self {
            Self::Milena => {
                let mut command = Command::new(std::env::current_exe()?);
                // The subcommand that this process runs also has Milena's clients.
                command.args(std::env::args().nth(1)).args(arguments);
                Program::start(command)
            }
            Self::Java => {
                let class = match arguments[0] {
                    "member" => "Member",
                    "worker" => "Worker",
                    _ => "Copier",
                };
                tools::start(
                    &format!("{}/clients/java/{class}.java", env!("CARGO_MANIFEST_DIR")),
                    arguments,
                )
            }
            Self::Librdkafka => {
                Client::Librdkafka.start(arguments)?.context("cannot install librdkafka")
            }
            Self::FranzGo => Client::FranzGo.start(arguments)?.context("cannot install franz-go"),
        }
    }
}

/// Ends this process when its parent closes the input.
pub(crate) fn exit_with_input() {
    std::thread::spawn(|| {
        _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        std::process::exit(0);
    });
}
