//! Code generation and checks for this repository: `cargo xtask <command>`.

use clap::Parser;

mod behaviours;
mod codegen;
mod packages;
mod planted;
mod public_api;
mod qualify;
mod source;
mod tidy;

/// The commands. Each one has its own module.
#[derive(Parser)]
#[command(name = "cargo xtask", about = "Code generation and checks of the repository")]
enum Command {
    /// Checks that `milena` and `milena-broker` export every type that their signatures name.
    Api,
    /// Writes crates/protocol/src/messages/generated from Kafka's message schemas.
    Codegen(codegen::Args),
    /// Prints the behaviours in docs/dev/behaviours/ with their tests. Fails if a behaviour has no
    /// test.
    Behaviours,
    /// Builds the packages for Python, the JVM and Node for this machine, and prints how to install
    /// them.
    Packages(packages::Args),
    /// Plants known defects in a copy of the client and the broker. Fails if the simulation does
    /// not find one of them.
    Planted(planted::Args),
    /// Runs all long checks on the current commit, and writes target/qualify/report.md. An
    /// interrupted run continues where it has stopped.
    Qualify(qualify::Args),
    /// Checks that the version fits the changes to the types that `milena` and `milena-broker`
    /// re-export from internal crates. Needs cargo-semver-checks.
    Semver(public_api::semver::Args),
    /// Checks rules that compilers and linters do not cover: file sizes, unfinished code, sleeps in
    /// tests, links, dependencies between crates, import cycles, C code in the default build.
    Tidy,
}

fn main() -> std::process::ExitCode {
    let outcome = match Command::parse() {
        Command::Api => public_api::signatures::run(),
        Command::Codegen(args) => codegen::run(&args),
        Command::Behaviours => behaviours::run(),
        Command::Packages(args) => packages::run(&args),
        Command::Planted(args) => planted::run(&args),
        Command::Qualify(args) => qualify::run(&args),
        Command::Semver(args) => public_api::semver::run(&args),
        Command::Tidy => tidy::run(),
    };
    match outcome {
        Ok(()) => std::process::ExitCode::SUCCESS,
        Err(error) => {
            // The messages are for users, who do not need a stack trace.
            #[allow(clippy::print_stderr, reason = "the command prints its results")]
            {
                eprintln!("Error: {error:#}");
            }
            std::process::ExitCode::FAILURE
        }
    }
}
