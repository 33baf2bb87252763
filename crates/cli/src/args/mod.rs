//! The command line arguments with their help texts and checks.

pub(crate) mod acls;
pub(crate) mod admin;
mod bootstrap;
mod broker;
mod check;
pub(crate) mod check_file;
mod cluster;
mod cluster_choice;
mod consume;
mod doctor;
pub(crate) mod groups;
mod help;
mod image;
mod manuals;
mod metadata;
mod misplaced_secrets;
mod produce;
mod property;
pub(crate) mod quotas;
mod replay;
pub(crate) mod schemas;
mod tips;
mod topics;
mod ui;
mod users;

use std::path::PathBuf;

use clap::builder::{StringValueParser, TypedValueParser as _};
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use milena_incident::IncidentArgs;

use crate::settings::{Property, SettingsFile};
use crate::{data_dir, in_one_line, usage_error};
pub(crate) use broker::BrokerArgs;
pub(crate) use check::CheckCommand;
pub(crate) use cluster::ClusterArgs;
pub(crate) use consume::ConsumeArgs;
pub(crate) use doctor::DoctorArgs;
pub(crate) use image::{ImageCommand, KafkaTopicsCommand, TopicFilter};
pub(crate) use metadata::MetadataArgs;
pub(crate) use milena_check::TopicSpec;
pub(crate) use produce::{HeaderArg, PartitionArg, ProduceArgs};
pub(crate) use property::Properties;
pub(crate) use replay::ReplayArgs;
pub(crate) use topics::{
    CreateArgs, DeleteArgs, DescribeArgs, EmptyArgs, ListArgs, OffsetsArgs, TopicsCommand,
};
pub(crate) use ui::UiArgs;
pub(crate) use users::{PasswordArg, UserArgs, UsersCommand};

const EXAMPLES: &str = "Examples:
  milena produce quakes earthquakes.jsonl --json-key net        to the embedded broker in ./.milena
  milena consume quakes -e                                      reads the records again
  milena -b kafka1:9092,kafka2:9092 produce quakes FILE         to an existing cluster
  milena -F client.properties topics list                       with the brokers and the login of a Java client
  milena broker --data /tmp/kafka --port 9092                   a broker for other programs
  milena doctor -b kafka1:9092,kafka2:9092                      what is wrong with a cluster, or with connecting to it
  milena broker --brokers 3                                     a cluster of three brokers; `milena cluster` can break and heal it
  milena check --feed orders=orders.jsonl -- python service.py  what a service loses in a crash
  milena ui --brokers 3                                         a web page that shows a cluster, with buttons that break it

Exit codes: 0 success; 1 failure, with the reason on standard error; 2 invalid command line; 130 interrupted before all records
were produced.";

/// A Kafka client for Rust, an embedded Kafka cluster for tests in any language, and a command-line
/// tool for any cluster.
///
/// Without a bootstrap list (-b) every command uses an embedded broker with its own data directory
/// (--data). If a broker already runs there, the command uses it. Otherwise it starts a broker,
/// which runs until the command exits.
#[derive(Debug, Parser)]
#[command(name = "milena", version, max_term_width = 120)]
#[command(after_help = "`milena --help` has examples.", after_long_help = EXAMPLES)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Cli {
    /// Parses the command line. Ends the process after printing help or an error.
    pub(crate) fn from_command_line() -> Self {
        let words =
            Vec::from_iter(std::env::args_os().map(|word| word.to_string_lossy().into_owned()));
        let explain = |error| {
            let error = tips::add_tip(misplaced_secrets::hide_secrets(error, &words));
            tips::add_tip_for_check(error, Self::command(), &words)
        };

        let parse = || {
            misplaced_secrets::refuse_detached_secret(&words)?;
            let matches = help::fit_examples(Self::command()).try_get_matches().map_err(explain)?;
            Self::from_matches(&matches)
        };
        parse().unwrap_or_else(|error| error.exit())
    }

    /// # Errors
    /// The command does not support one of the options.
    fn from_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut cli = Self::from_arg_matches(matches)?;
        if let (Command::Check(check), Some((_, matches))) =
            (&mut cli.command, matches.subcommand())
        {
            check.given = check_file::given_options(matches);
        }
        cli.global.client_setting_keys = setting_keys(matches);

        let is_bootstrap_explicit =
            matches.value_source("bootstrap") == Some(ValueSource::CommandLine);
        let is_data_explicit = matches.value_source("data") == Some(ValueSource::CommandLine);
        cli.global.is_bootstrap_explicit = is_bootstrap_explicit;
        cli.global.is_data_explicit = is_data_explicit;

        // If the command line chooses embedded brokers, a bootstrap list from the environment is
        // ignored, because it may be meant for other commands.
        let chooses_embedded_brokers = is_data_explicit
            || matches!(cli.command, Command::Incident(IncidentArgs { fault: None, .. }));
        if chooses_embedded_brokers && !is_bootstrap_explicit {
            cli.global.bootstrap = None;
        }

        if let Command::Ui(UiArgs { port: Some(port), brokers: None, .. }) = cli.command {
            let message = format!(
                "for the address of the page, use `--listen 127.0.0.1:{port}`. --port is the port \
                 of the first broker that --brokers starts\n"
            );
            return Err(Self::command().error(ErrorKind::ArgumentConflict, message));
        }

        cli.check_global_options()?;
        Ok(cli)
    }

    /// Checks that `-b`, `--data` and `-F` make sense for the command.
    fn check_global_options(&self) -> Result<(), clap::Error> {
        let Global { is_bootstrap_explicit, is_data_explicit, .. } = self.global;
        let has_bootstrap = self.global.bootstrap().is_some();

        if is_bootstrap_explicit && !has_bootstrap && !is_data_explicit {
            let message = "-b is empty: specify the brokers, or the directory of the embedded \
                broker with --data\n";
            return Err(Self::command().error(ErrorKind::InvalidValue, message));
        }

        if is_data_explicit && matches!(self.command, Command::Ui(UiArgs { brokers: Some(_), .. }))
        {
            let message = "`milena ui --brokers` starts brokers in memory: omit --data, or run \
                `milena broker --brokers N` there\n";
            return Err(Self::command().error(ErrorKind::ArgumentConflict, message));
        }
        if is_data_explicit
            && matches!(self.command, Command::Broker(BrokerArgs { memory: true, .. }))
        {
            let message = "`milena broker --memory` uses no directory: omit --data\n";
            return Err(Self::command().error(ErrorKind::ArgumentConflict, message));
        }

        let ignores_client_settings = matches!(
            self.command,
            Command::Broker(_) | Command::Cluster(_) | Command::Check(_) | Command::Incident(_)
        );
        if ignores_client_settings && self.global.config_file.is_some() {
            let message = "this command does not use client settings: omit -F\n";
            return Err(Self::command().error(ErrorKind::ArgumentConflict, message));
        }

        let own_brokers = match self.command {
            Command::Broker(_) => "`milena broker` starts brokers on a data directory (--data)",
            Command::Cluster(_) => {
                "`milena cluster` controls the cluster on a data directory (--data)"
            }
            Command::Check(_) => "`milena check` starts brokers in memory",
            Command::Ui(UiArgs { brokers: Some(_), .. }) => {
                "`milena ui --brokers` starts brokers in memory"
            }
            _ => return Ok(()),
        };
        if is_bootstrap_explicit && has_bootstrap {
            let message = format!("{own_brokers} and does not accept a bootstrap list: omit -b\n");
            return Err(Self::command().error(ErrorKind::ArgumentConflict, message));
        }
        Ok(())
    }
}

/// Returns the keys of `-X`, which each subcommand has for itself.
fn setting_keys(matches: &ArgMatches) -> Vec<String> {
    if let Some((_, matches)) = matches.subcommand() {
        return setting_keys(matches);
    }
    let settings = matches.try_get_many::<Property>("properties").ok().flatten();
    settings.into_iter().flatten().map(|setting| setting.key.clone()).collect()
}

/// Options of every command.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Cluster")]
pub(crate) struct Global {
    /// The bootstrap servers of an existing cluster. The default port is 9092
    #[arg(help = "The brokers of an existing cluster", long_help)]
    #[arg(
        short,
        long,
        alias = "bootstrap-server",
        global = true,
        env = "MILENA_BOOTSTRAP",
        hide_env_values = true,
        value_name = "HOST[:PORT],…",
        value_parser = StringValueParser::new().map(|list| bootstrap::with_default_port(&list))
    )]
    bootstrap: Option<String>,
    /// Whether `bootstrap` is from the command line. Only then does it override bootstrap.servers
    /// of the file.
    #[arg(skip)]
    is_bootstrap_explicit: bool,
    /// The properties file of a Java client, with brokers, TLS, login and other settings. -b and -X
    /// override it. Settings that belong to another kind of client are ignored. A file without
    /// bootstrap.servers needs -b, or --data for the embedded broker. A value can refer to a
    /// secret: ${env:NAME}, ${file:PATH} or ${file:PATH:KEY}
    #[arg(help = "The properties file of a Java client", long_help)]
    #[arg(short = 'F', long, alias = "command-config", global = true, value_name = "FILE")]
    pub(crate) config_file: Option<PathBuf>,
    /// The content of `config_file`.
    #[arg(skip)]
    pub(crate) settings: SettingsFile,
    /// The keys of `-X`.
    #[arg(skip)]
    client_setting_keys: Vec<String>,
    /// The data directory of the embedded broker. It is not used if -b or -F specifies the brokers.
    /// The option overrides MILENA_BOOTSTRAP
    #[arg(help = "Embedded broker's data", long_help)]
    #[arg(
        long,
        global = true,
        env = "MILENA_DATA",
        default_value = data_dir::DEFAULT,
        value_name = "DIR"
    )]
    pub(crate) data: PathBuf,
    /// Whether `data` is from the command line. Only then does it override log.dirs of a broker.
    #[arg(skip)]
    pub(crate) is_data_explicit: bool,
    /// Log more to standard error.
    ///
    /// For details set RUST_LOG, for example RUST_LOG=milena=debug
    #[arg(short, long, global = true)]
    pub(crate) verbose: bool,
}

impl Global {
    /// The bootstrap list. `None` if it is empty, for example because the environment variable is.
    pub(crate) fn bootstrap(&self) -> Option<&str> {
        let list = match &self.settings.bootstrap {
            Some(of_file) if !self.is_bootstrap_explicit => of_file,
            _ => self.bootstrap.as_ref()?,
        };
        if list.trim().is_empty() { None } else { Some(list) }
    }

    /// Acts as if the command line had `-b list`.
    pub(crate) fn set_bootstrap(&mut self, list: String) {
        self.bootstrap = Some(list);
        self.is_bootstrap_explicit = true;
    }

    /// Reads the file of `-F`. Without it, a command for the secured cluster of the data directory
    /// logs in as its administrator.
    ///
    /// # Errors
    /// Like [`SettingsFile::read`].
    pub(crate) fn read_settings(&mut self) -> anyhow::Result<()> {
        let invalid = |error| usage_error(in_one_line(&error));
        let of_admin = self.data.join("admin.properties");

        if let Some(path) = &self.config_file {
            self.settings = SettingsFile::read(path).map_err(invalid)?;
        } else if self.bootstrap().is_none()
            && of_admin.exists()
            && milena_broker::discovery::running(&self.data).is_some()
        {
            self.settings = SettingsFile::read_login(&of_admin).map_err(invalid)?;
        }
        Ok(())
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Produce(ProduceArgs),
    Consume(ConsumeArgs),
    Replay(ReplayArgs),
    #[command(subcommand)]
    Topics(TopicsCommand),
    #[command(subcommand)]
    Groups(groups::GroupsCommand),
    #[command(subcommand)]
    Schemas(schemas::SchemasCommand),
    #[command(subcommand)]
    Configs(admin::ConfigsCommand),
    #[command(subcommand)]
    Transactions(admin::TransactionsCommand),
    /// Show the active controller, and how far each node has replicated the metadata log
    Quorum(admin::AdminArgs),
    Features(admin::FeaturesArgs),
    LogDirs(admin::LogDirsArgs),
    #[command(subcommand)]
    Acls(acls::AclsCommand),
    Quotas(quotas::QuotasArgs),
    Metadata(MetadataArgs),
    Doctor(DoctorArgs),
    #[command(subcommand)]
    Users(UsersCommand),
    Ui(UiArgs),
    Broker(BrokerArgs),
    Cluster(ClusterArgs),
    Check(Box<CheckCommand>),
    Incident(IncidentArgs),
    Completions(manuals::CompletionsArgs),
    Man(manuals::ManArgs),
    #[command(subcommand, hide = true)]
    Image(ImageCommand),
}

impl Command {
    /// Whether the command connects to the cluster of `-b`, and to the embedded broker without that
    /// option.
    pub(crate) fn falls_back_to_embedded_broker(&self) -> bool {
        match self {
            Self::Ui(args) => args.brokers.is_none(),
            // It needs only a registry, and `RegistrySettings` decides whether that may be the
            // embedded one.
            Self::Schemas(_) => false,
            Self::Broker(_)
            | Self::Image(ImageCommand::DataDir(_) | ImageCommand::ZookeeperPort { .. })
            | Self::Cluster(_)
            | Self::Check(_)
            | Self::Incident(_)
            | Self::Completions(_)
            | Self::Man(_) => false,
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_line_definition_is_valid() {
        Cli::command().debug_assert();
    }

    #[test]
    fn global_options_work_before_and_after_the_command() {
        for line in [
            "milena -b a:1 topics list",
            "milena topics list -b a:1",
            "milena topics --bootstrap-server a:1 list",
        ] {
            let cli = Cli::try_parse_from(line.split(' ')).unwrap();
            assert_eq!(cli.global.bootstrap(), Some("a:1"), "{line}");
        }
        for line in
            ["milena -b a:1 cluster status", "milena cluster status -b a:1", "milena broker -b a:1"]
        {
            let matches = Cli::command().try_get_matches_from(line.split(' ')).unwrap();
            let refused = Cli::from_matches(&matches).unwrap_err().to_string();
            assert!(refused.contains("omit -b"), "{line}: {refused}");
        }
        let cli = Cli::try_parse_from(["milena", "topics", "list", "-b", "a,::1"]).unwrap();
        assert_eq!(cli.global.bootstrap(), Some("a:9092,[::1]:9092"));
        let cli = Cli::try_parse_from(["milena", "-b", " ", "topics", "list"]).unwrap();
        assert_eq!(cli.global.bootstrap(), None);
    }
}
