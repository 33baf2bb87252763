//! The `milena` command.
//!
//! Start with [`args`] (the command line) and [`cluster`] (the cluster that a command uses). Each
//! command has its own module: [`produce`], [`consume`], [`topics`], [`groups`], [`acls`],
//! [`quotas`], [`metadata_cmd`], [`broker_cmd`], [`cluster_cmd`], [`check`], [`incident`],
//! [`doctor`], [`schemas_cmd`].
#![forbid(unsafe_code)]

mod acls;
mod args;
mod broker_cmd;
mod check;
mod client;
mod cluster;
mod cluster_cmd;
mod cluster_info;
mod configs;
mod consume;
mod control;
mod data_dir;
mod doctor;
mod early_exit;
mod feed_file;
mod groups;
mod hints;
mod image;
mod incident;
mod input;
mod manuals;
mod metadata_cmd;
mod offsets;
mod os;
mod output;
mod produce;
mod quotas;
mod reassign;
mod registry;
mod replay;
mod schemas_cmd;
mod security_warnings;
mod settings;
mod signals;
mod silence;
mod topics;
mod transactions;
mod ui;
mod users;

use std::error::Error;
use std::io::Write as _;
use std::process::ExitCode;

use tracing_subscriber::EnvFilter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::args::{Cli, Command, Global};
use crate::client::Access;
use crate::output::for_command;
use crate::security_warnings::SecurityWarningsOnce;

/// An invalid command line or setting. The exit code is 2, as for errors of the argument parser.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct UsageError(Box<dyn Error + Send + Sync>);

/// Creates a [`UsageError`].
pub(crate) fn usage_error(reason: impl Into<Box<dyn Error + Send + Sync>>) -> anyhow::Error {
    UsageError(reason.into()).into()
}

/// The result of a command that did not end with an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Done,
    /// Some records have failed. The command has printed the reasons.
    Failed,
    /// A check has no verdict: the scenarios could not test a client, evidence is missing, or the
    /// registry has failed.
    NotTested,
    /// The command was stopped by Ctrl-C, SIGTERM or SIGHUP before it was done.
    Interrupted,
}

fn main() -> ExitCode {
    let cli = Cli::from_command_line();
    init_log(&cli);

    let outcome = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(anyhow::Error::from)
        .and_then(|runtime| {
            let outcome = runtime.block_on(run(cli));
            // Do not wait for threads that are blocked by a terminal or a DNS lookup.
            runtime.shutdown_background();
            outcome
        });

    match outcome {
        Ok(Outcome::Done) => ExitCode::SUCCESS,
        Ok(Outcome::Failed) => ExitCode::FAILURE,
        Ok(Outcome::NotTested) => ExitCode::from(3),
        Ok(Outcome::Interrupted) => ExitCode::from(130),
        Err(error) => {
            let text = in_one_line(&error);
            say(&if doctor::can_explain(&error) {
                format!("{text}; {}", silence::SEE_DOCTOR)
            } else {
                text
            });
            ExitCode::from(if error.is::<UsageError>() { 2 } else { 1 })
        }
    }
}

async fn run(cli: Cli) -> anyhow::Result<Outcome> {
    let Cli { mut global, command } = cli;
    global.read_settings()?;
    if command.falls_back_to_embedded_broker() {
        global.check_cluster_choice().map_err(usage_error)?;
    }
    for hint in hints::for_arguments(&command) {
        say(&hint);
    }

    match command {
        Command::Produce(args) => Box::pin(produce::run(&global, &args)).await,
        Command::Consume(args) => Box::pin(consume::run(&global, &args)).await,
        Command::Replay(args) => Box::pin(replay::run(&global, &args)).await,
        Command::Topics(command) => topics::run(&global, &command).await,
        Command::Groups(command) => groups::run(&global, &command).await,
        Command::Schemas(command) => Box::pin(schemas_cmd::run(&global, &command)).await,
        Command::Configs(command) => configs::run(&global, &command).await,
        Command::Transactions(command) => transactions::run(&global, &command).await,
        Command::Quorum(args) => {
            client::with_existing_cluster(&global, Access::Read, &args.properties, async |admin| {
                cluster_info::quorum(admin, &args).await
            })
            .await
        }
        Command::Features(args) => {
            let access = if args.changes_levels() { Access::Change } else { Access::Read };
            client::with_existing_cluster(&global, access, &args.common.properties, async |admin| {
                cluster_info::features(admin, &args).await
            })
            .await
        }
        Command::LogDirs(args) => {
            client::with_existing_cluster(
                &global,
                Access::Read,
                &args.common.properties,
                async |admin| cluster_info::log_dirs(admin, &args).await,
            )
            .await
        }
        Command::Acls(command) => acls::run(&global, &command).await,
        Command::Quotas(args) => quotas::run(&global, args.into_command()).await,
        Command::Metadata(args) => metadata_cmd::run(&global, &args).await,
        Command::Doctor(args) => doctor::run(&global, &args).await,
        Command::Users(command) => users::run(&global, &command).await,
        Command::Ui(args) => ui::run(&global, &args).await,
        Command::Broker(args) => Box::pin(broker_cmd::run(&global, args)).await,
        Command::Cluster(args) => cluster_cmd::run(&global, args).await,
        Command::Check(args) => Box::pin(check::run(*args)).await,
        Command::Incident(args) => incident::run(&global, &args).await,
        Command::Image(command) => Box::pin(image::run(global, command)).await,
        Command::Completions(args) => manuals::print_completions(args.shell),
        Command::Man(args) => manuals::write_man_pages(&args.dir),
    }
}

/// The error with its causes. Leaves out a cause if the text already ends with it.
pub(crate) fn in_one_line(error: &anyhow::Error) -> String {
    let mut text = String::new();
    // Skip `Unavailable`. It only marks an outage for the library's record processor, and means
    // nothing to a user.
    let causes = error.chain().filter(|cause| !cause.is::<milena::Unavailable>());
    for cause in causes.map(|cause| describe(cause).replace('\n', " ")) {
        if text.is_empty() {
            text = cause;
        } else if !text.ends_with(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text
}

fn describe(error: &(dyn Error + 'static)) -> String {
    match error.downcast_ref() {
        Some(UsageError(reason)) => describe(&**reason),
        None => error.downcast_ref().map_or_else(|| error.to_string(), for_command),
    }
}

/// Prints a line to standard error, with the name of the command.
pub(crate) fn say(text: &str) {
    // Ignore the error: standard error may be closed.
    let _ = output::stderr().write_all(format!("milena: {text}\n").as_bytes());
}

fn init_log(cli: &Cli) {
    let default = match (&cli.command, &cli.global) {
        (_, Global { verbose: true, .. }) => {
            "info,milena=debug,milena_core=debug,milena_broker=debug"
        }
        (Command::Broker(_), _) => "info",
        // The report tells what the faults have caused.
        (Command::Check(_), _) => "error",
        // The page reports unreachable brokers.
        (Command::Ui(_), _) => {
            "error,milena::security=warn,milena_storage=warn,\
             milena_broker::node::remembered_settings=warn"
        }
        // These warnings are the only way for the user to learn of a truncated log in the embedded
        // broker, of endless retries, of offset resets and of missing topics.
        _ => {
            "error,milena::security=warn,milena_storage=warn,milena_core::warnings=warn,\
             milena_core::consumer=warn,milena_broker::node::remembered_settings=warn"
        }
    };

    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(default));
    let initial = filter.to_string();

    // Ignore errors: if the terminal is closed, reporting the error would panic.
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_ansi(false)
        .with_writer(output::stderr);
    let log = log.log_internal_errors(false).with_filter_reloading();
    let handle = log.reload_handle();
    log.finish().with(SecurityWarningsOnce::default()).init();

    milena_broker::config::on_log_levels(move |changed| {
        drop(handle.reload(EnvFilter::new(format!("{initial},{changed}"))));
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_cause_is_printed_once() {
        let error = anyhow::anyhow!("the disk is full")
            .context("x.log: the disk is full")
            .context("cannot write");
        assert_eq!(in_one_line(&error), "cannot write: x.log: the disk is full");
    }
}
