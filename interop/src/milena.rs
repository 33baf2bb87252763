//! The `milena` command.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Context as _, Result};

use crate::process::{self, Output};
use crate::program::Program;

/// Maximum duration of a command in the tests.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);
/// The first build takes minutes, and another cargo process may lock the target folder.
const BUILD_TIMEOUT: Duration = Duration::from_secs(900);

/// Runs the `milena` command of this source tree, or the program in the environment variable
/// `MILENA`. The command does not get the user's settings from the environment: use `--bootstrap`
/// or `--data` in `arguments`.
///
/// # Errors
/// If the command cannot be built or started, or does not end in time. The output has its exit
/// status.
pub fn milena(arguments: &[&str], stdin: &[u8]) -> Result<Output> {
    process::run(&mut command(arguments)?, stdin, COMMAND_TIMEOUT)
        .with_context(|| format!("milena {}", arguments.join(" ")))
}

/// Like [`milena()`], but does not wait for the end. Dropping the result kills the command.
///
/// # Errors
/// If the command cannot be built or started.
pub fn start_milena(arguments: &[&str]) -> Result<Program> {
    Program::start(command(arguments)?)
}

fn command(arguments: &[&str]) -> Result<Command> {
    let mut command = Command::new(program()?);
    command.args(arguments);
    for variable in ["MILENA_BOOTSTRAP", "MILENA_DATA", "RUST_LOG"] {
        command.env_remove(variable);
    }
    Ok(command)
}

fn program() -> Result<&'static Path> {
    static PROGRAM: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    let program = PROGRAM.get_or_init(|| match std::env::var_os("MILENA") {
        Some(path) => Ok(path.into()),
        None => build().map_err(|error| format!("{error:#}")),
    });
    program.as_deref().map_err(|error| anyhow::anyhow!("{error}"))
}

/// Builds the command and returns its path. Cargo gives tests only the paths of binaries in their
/// own package. The build is quick if nothing has changed, and ensures that the command is up to
/// date.
fn build() -> Result<PathBuf> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    // In the root of the workspace, cargo selects the same features as for `cargo run` and
    // `cargo test`, and can use their build.
    command.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(".."));
    command.args(["build", "--quiet", "--bin", "milena"]);
    command.args(["--message-format", "json-render-diagnostics"]);
    let output =
        process::run(&mut command, b"", BUILD_TIMEOUT)?.text().context("cannot build milena")?;
    let messages =
        output.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
    let mut executables = messages
        .filter(|message| {
            message["target"]["name"] == "milena" && message["target"]["kind"][0] == "bin"
        })
        .filter_map(|message| message.get("executable")?.as_str().map(PathBuf::from));
    executables.next().context("cargo did not return the path of milena")
}
