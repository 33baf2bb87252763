//! The arguments of `milena check`. Most of them are defined in the crate `milena-check`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use milena_check::{CheckArgs, ComparisonArgs};

use super::help::MORE_IN_LONG_HELP;
use super::property::{SettingParser, setting};
use crate::settings::Property;

/// One use of an option, on the command line or in the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct GivenOption {
    /// Its long name, without dashes.
    pub(crate) name: String,
    /// `None` for a flag.
    pub(crate) value: Option<OsString>,
    /// The text before `=`, if the option takes pairs such as `TOPIC=FILE`.
    pub(super) entry: Option<String>,
}

const EXAMPLES: &str = "\
Examples:
  milena check --feed orders=orders.jsonl -- python service.py
  milena check --feed orders=orders.jsonl --reset 'rm -f shop.db*' --observe 'sqlite3 shop.db \"select * from invoices\"' -- ./billing
  milena check --feed orders=orders.jsonl --dependency api=localhost:8080 --set-env 'PRICES_URL=http://{api}/prices' -- ./billing
  milena check --drive ./post-orders.sh -- ./http-gateway --brokers {bootstrap}
  milena check --container --feed orders=orders.jsonl -- docker run --init --name {container} -e KAFKA_BOOTSTRAP_SERVERS billing
  milena check --quick --junit check.xml

Exit codes: 0 passed; 1 a result differed, records were lost, or the program stopped making progress; 2 invalid command line;
3 undecided; 130 interrupted.";

/// Crash a service and its brokers, and check that its results stay the same
///
/// The program first runs twice without faults, which defines the right result. It then runs once
/// for each fault, and must produce that result again. Each run gets a new cluster of three brokers
/// in memory. The program finds them in KAFKA_BOOTSTRAP_SERVERS, an empty directory in
/// MILENA_RUN_DIR, and the name of the run in MILENA_SCENARIO. {bootstrap}, {dir} and {scenario} in
/// its arguments are replaced. It is restarted if it exits, and gets SIGTERM at the end of each
/// run.
///
/// Without a COMMAND, the program and its options come from a table such as [check.billing] in
/// milena.toml. Its keys are `command` and the names of these options, and the command line
/// overrides them.
#[allow(rustdoc::broken_intra_doc_links, reason = "this text is the help of the command")]
// No option `requires` another one, because that one may be in the file. The check validates such
// combinations.
#[derive(Debug, Args)]
#[command(after_help = MORE_IN_LONG_HELP, after_long_help = EXAMPLES)]
pub(crate) struct CheckCommand {
    /// The service in milena.toml to check [default: all of them]
    #[arg(value_name = "SERVICE")]
    pub(crate) service: Option<String>,
    /// Read this file instead of milena.toml.
    ///
    /// Its paths are relative to its directory, in which the commands run too
    #[arg(long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// The other options as the user has written them.
    #[arg(skip)]
    pub(crate) given: Vec<GivenOption>,
    #[command(flatten)]
    pub(crate) args: CheckArgs,
    /// A setting of the topics that the check creates, such as min.insync.replicas=1. May be
    /// repeated
    #[arg(hide_short_help = true, long_help)]
    #[arg(long = "topic-config", value_name = "KEY=VALUE", value_parser = SettingParser(setting))]
    pub(crate) topic_configs: Vec<Property>,
    /// A broker setting with its Kafka name.
    ///
    /// May be repeated
    #[arg(
        short = 'X',
        long = "property",
        value_name = "KEY=VALUE",
        value_parser = SettingParser(setting)
    )]
    pub(crate) properties: Vec<Property>,
    #[command(flatten)]
    pub(crate) comparison: ComparisonArgs,
}
