//! The options of `milena check`. The command adds those that name the service in milena.toml, and
//! those that take Kafka's settings.

pub(crate) mod dependency;
pub(crate) mod fault;
pub(crate) mod topic_spec;

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{NonEmptyStringValueParser, PossibleValue, PossibleValuesParser};
use clap::{Args, ValueEnum};
use jiff::{Span, SpanRelativeTo};
use milena_broker::scenario::Scenario;

use self::dependency::Dependency;
use self::fault::Fault;
use self::topic_spec::TopicSpec;

/// The value of `--container` without an engine.
pub(crate) const ANY_ENGINE: &str = "auto";
pub(crate) const SCHEMA_REGISTRY_VARIABLE: &str = "SCHEMA_REGISTRY_URL";

/// How the program is run, and which faults are played.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// A topic to create, by default with 3 partitions, 3 replicas and min.insync.replicas=2. May
    /// be repeated
    #[arg(help = "A topic to create", long_help)]
    #[arg(long = "topic", value_name = "NAME[:PARTITIONS[:REPLICAS]]")]
    pub(crate) topics: Vec<TopicSpec>,
    /// Write the lines of a file to a topic, from when the program fetches from all its partitions.
    /// Each line is a value, whose key is its number, or a whole record as `milena consume --json`
    /// prints it. May be repeated
    #[arg(help = "Write the lines of a file to a topic, as the input", long_help)]
    #[arg(long = "feed", value_name = "TOPIC=FILE", value_parser = feed)]
    pub(crate) feeds: Vec<(String, PathBuf)>,
    /// Write the lines of a file to a topic before the program starts, such as the table of a join.
    /// May be repeated
    #[arg(help = "Write a file to a topic before the program starts", long_help)]
    #[arg(long = "preload", value_name = "TOPIC=FILE", value_parser = feed)]
    pub(crate) preloads: Vec<(String, PathBuf)>,
    /// What the lines of --feed and --preload are [default: records if the first line has the
    /// fields tstype and payload]
    #[arg(hide_short_help = true, long_help)]
    #[arg(long, value_name = "FORMAT")]
    pub feed_format: Option<FeedFormat>,
    /// A shell command that sends requests to the program, and prints a unique id for each one that
    /// was accepted. Each id must reach a key, a value or a line of --observe. Six copies of the
    /// command run side by side
    #[arg(help = "A shell command that sends requests to the program", long_help)]
    #[arg(long, value_name = "COMMAND", conflicts_with = "feeds")]
    pub(crate) drive: Option<String>,
    /// A shell command that prints the program's results outside of Kafka, such as the rows of a
    /// table, in any order
    #[arg(help = "A shell command that prints results outside of Kafka", long_help)]
    #[arg(long, value_name = "COMMAND")]
    pub(crate) observe: Option<String>,
    /// A shell command that deletes the program's state outside of Kafka. It runs before each run
    #[arg(help = "A shell command that deletes state outside of Kafka", long_help)]
    #[arg(long, value_name = "COMMAND")]
    pub(crate) reset: Option<String>,
    /// A shell command that makes the program's work at a dependency fail while connections still
    /// succeed, as a read-only database does
    #[arg(hide_short_help = true, long_help)]
    #[arg(long = "break", value_name = "COMMAND")]
    pub(crate) break_script: Option<String>,
    /// A shell command that undoes --break. It also runs if the check is interrupted, and must be
    /// safe to run twice
    #[arg(hide_short_help = true, long_help)]
    #[arg(long = "repair", value_name = "COMMAND")]
    pub(crate) repair_script: Option<String>,
    /// A database or an API of the program, which the check then breaks too. The program must
    /// connect to {NAME}, or to {NAME.host} and {NAME.port}, which is a proxy. In the shell
    /// commands, these placeholders are the real address. May be repeated
    #[arg(help = "A database or an API to break, reached at {NAME}", long_help)]
    #[arg(long = "dependency", value_name = "NAME=HOST:PORT")]
    pub(crate) dependencies: Vec<Dependency>,
    /// The port of a dependency's proxy, for a program with a fixed address. May be repeated
    #[arg(hide_short_help = true, long_help)]
    #[arg(long = "dependency-port", value_name = "NAME=PORT", value_parser = dependency_port)]
    pub(crate) dependency_ports: Vec<(String, u16)>,
    /// Set a variable for the program and the shell commands. Placeholders in its value are
    /// replaced. May be repeated
    #[arg(help = "Set a variable for the program and the shell commands", long_help)]
    #[arg(long = "set-env", value_name = "NAME=VALUE", value_parser = assignment)]
    pub variables: Vec<(String, String)>,
    /// The command starts a container, and names it {container}. The check stops, kills and removes
    /// that container, and listens on an address that it can reach. Write --container=podman if the
    /// command does not show the engine
    #[arg(help = "The command starts a container named {container}", long_help)]
    #[arg(
        long,
        value_name = "ENGINE",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = ANY_ENGINE
    )]
    pub(crate) container: Option<String>,
    /// Where the container reaches this machine: an IP address to listen on, or a name that the
    /// engine forwards to 127.0.0.1 [default: the gateway of its network]
    #[arg(hide_short_help = true, long_help)]
    #[arg(long, value_name = "HOST")]
    pub(crate) container_host: Option<String>,
    /// Require TLS and a login (SASL_SSL with SCRAM or PLAIN), and check ACLs, like
    /// `milena broker --secured`. The program finds what it needs in {ca-file}, {sasl.user} and
    /// {sasl.password}, or all of it in the Java properties file {client-properties}
    #[arg(help = "Require TLS and a login, and check ACLs", long_help)]
    #[arg(long)]
    pub(crate) secured: bool,
    /// The lines of --feed and --preload begin with their keys, up to this text
    #[arg(hide_short_help = true, long_help)]
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    pub key_separator: Option<String>,
    /// Lines per second in the first run without faults [default: all lines in 10 s]
    #[arg(hide_short_help = true, long_help)]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rate: Option<u32>,
    /// Play only this fault. May be repeated [default: all that fit the program]
    #[arg(hide_short_help = true, long_help)]
    #[arg(long = "scenario", value_name = "NAME", value_parser = scenario())]
    pub(crate) scenarios: Vec<String>,
    /// Play only the faults that find most mistakes in the least time, unless --scenario names
    /// others
    #[arg(help = "Play only the faults that find most mistakes quickly", long_help)]
    #[arg(long)]
    pub quick: bool,
    /// Do not play this fault.
    ///
    /// May be repeated
    #[arg(
        long = "skip",
        value_name = "NAME",
        value_parser = scenario(),
        hide_possible_values = true
    )]
    pub skipped: Vec<String>,
    /// End the check at the first fault that fails, and do not search for the step at which a
    /// dependency does the damage
    #[arg(help = "End the check at the first fault that fails", long_help)]
    #[arg(long)]
    pub(crate) fail_fast: bool,
    /// Repeat the choices of an earlier check
    #[arg(long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    /// Make up to N runs with each fault, and stop at the first one that fails
    #[arg(hide_short_help = true, long_help)]
    #[arg(
        long,
        value_name = "N",
        default_value = "1",
        value_parser = clap::value_parser!(u8).range(1..)
    )]
    pub(crate) attempts: u8,
    /// The variable that gets the bootstrap list
    #[arg(hide_short_help = true, long_help)]
    #[arg(
        long,
        value_name = "NAME",
        default_value = "KAFKA_BOOTSTRAP_SERVERS",
        value_parser = variable
    )]
    pub(crate) env: String,
    /// The port of the first broker, for a program with a fixed address. The others use the next
    /// two
    #[arg(help = "A fixed port for the first broker", long_help)]
    #[arg(
        short,
        long,
        value_name = "PORT",
        value_parser = clap::value_parser!(u16).range(1..=65_532)
    )]
    pub(crate) port: Option<u16>,
    /// Run a schema registry with the brokers.
    ///
    /// The command finds its URL in SCHEMA_REGISTRY_URL, and {schema-registry} in its arguments is
    /// replaced
    #[arg(long, value_name = "PORT", num_args = 0..=1, default_missing_value = "0")]
    pub(crate) schema_registry: Option<u16>,
    /// The variable that gets the URL of the schema registry
    #[arg(hide_short_help = true, long_help)]
    #[arg(
        long,
        value_name = "NAME",
        default_value = SCHEMA_REGISTRY_VARIABLE,
        value_parser = variable
    )]
    pub(crate) schema_registry_env: String,
    /// The lines of --feed for this topic are JSON: write them with the schema of this .avsc,
    /// .proto or .json file, which is registered as TOPIC-value. May be repeated
    #[arg(hide_short_help = true, long_help)]
    #[arg(long = "feed-schema", value_name = "TOPIC=FILE", value_parser = feed)]
    pub feed_schemas: Vec<(String, PathBuf)>,
    /// The same for the keys, whose schema is registered as TOPIC-key. May be repeated
    #[arg(hide_short_help = true, long_help)]
    #[arg(long = "feed-key-schema", value_name = "TOPIC=FILE", value_parser = feed)]
    pub feed_key_schemas: Vec<(String, PathBuf)>,
    /// How many faults are played side by side, for a program whose copies share no port, file or
    /// database
    #[arg(help = "The number of faults to play side by side", long_help)]
    #[arg(
        short,
        long,
        value_name = "N",
        default_value = "1",
        value_parser = clap::value_parser!(u8).range(1..)
    )]
    pub jobs: u8,
    /// How long the program may make no progress, at its start or while its result is incomplete
    #[arg(help = "How long to wait without progress", long_help)]
    #[arg(long, value_name = "DURATION", default_value = "90s", value_parser = duration)]
    pub(crate) timeout: Duration,
    /// Write the report as JSON
    #[arg(long, value_name = "FILE")]
    pub(crate) json: Option<PathBuf>,
    /// Write the report as one HTML file, with a timeline of faults, leaders and the rate of each
    /// client
    #[arg(help = "Write the report as one HTML file", long_help)]
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
    /// Write the report as JUnit XML, with one test case for each fault
    #[arg(help = "Write the report as JUnit XML", long_help)]
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Keep all output of the program, in one file for each run
    #[arg(help = "Keep all output of the program", long_help)]
    #[arg(long, value_name = "DIR")]
    pub(crate) logs: Option<PathBuf>,
    /// The program and its arguments
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<String>,
    /// Whether `command` is one script for the shell, as a string in milena.toml is.
    #[arg(skip)]
    pub is_shell_command: bool,
    /// Where the program and the shell commands run; `None` for the current directory.
    #[arg(skip)]
    pub working_dir: Option<PathBuf>,
}

impl CheckArgs {
    /// Returns the shell commands of all options.
    pub(crate) fn scripts(&self) -> impl Iterator<Item = &String> {
        [&self.reset, &self.observe, &self.drive, &self.break_script, &self.repair_script]
            .into_iter()
            .flatten()
    }
}

/// What the lines of an input file are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum FeedFormat {
    /// Each line is the value of a record
    Values,
    /// Each line is a JSON object with a payload, and optionally a key and headers
    Records,
}

/// How a run is judged. The code that plays the faults never gets these options, so none of them
/// can make a fault milder.
#[derive(Debug, Args)]
#[command(next_help_heading = "Comparison")]
pub struct ComparisonArgs {
    /// Leave a topic out of the result, such as one for heartbeats, metrics or retries. The faults
    /// still hit it, unless the input causes no write to it. May be repeated
    #[arg(help = "Leave a topic out of the result", long_help)]
    #[arg(long = "ignore-topic", value_name = "TOPIC", value_parser = topic_name)]
    pub(crate) ignored_topics: Vec<String>,
    /// Leave a JSON field out of the comparison, such as meta.attempt, or @key for the key. May be
    /// repeated
    #[arg(help = "Leave a JSON field out of the comparison", long_help)]
    #[arg(long = "ignore-field", value_name = "PATH")]
    pub(crate) ignored_fields: Vec<String>,
    /// The JSON field with a unique id in each fed line. An output that contains such ids, such as
    /// bundles or digests, is then compared only by the set of its ids
    #[arg(hide_short_help = true, long_help)]
    #[arg(long, value_name = "PATH")]
    pub id_field: Option<String>,
    /// Compare the whole records of a topic, the latest value of each key, or only the keys. May be
    /// repeated [default: the strictest form in which the runs without faults agree]
    #[arg(hide_short_help = true, long_help)]
    #[arg(long, value_name = "TOPIC=records|latest|keys", value_parser = compare)]
    pub(crate) compare: Vec<(String, CompareMode)>,
    /// Accept a missing record if the program has written it to this topic instead. May be repeated
    #[arg(help = "Accept a record that is in this topic instead", long_help)]
    #[arg(long = "dead-letter-topic", value_name = "TOPIC", value_parser = topic_name)]
    pub(crate) dead_letter_topics: Vec<String>,
    /// Fail if a record is written twice
    #[arg(long)]
    pub(crate) exactly_once: bool,
    /// Fail if a client stalls for longer, such as 10s
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) max_stall: Option<Duration>,
}

/// What is compared in a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CompareMode {
    Records,
    /// Records without their numbers of copies, for a program that writes duplicates even without
    /// faults.
    Distinct,
    /// The latest value of each key.
    Latest,
    Keys,
    /// The ids of `--id-field`.
    Ids,
}

fn scenario() -> PossibleValuesParser {
    let faults =
        Fault::all().map(|fault| PossibleValue::new(fault.name()).help(fault.description()));
    let all_crashes =
        PossibleValue::new(Scenario::ClientCrashes.name()).help("all crashes that apply");
    PossibleValuesParser::new(faults.chain([all_crashes]))
}

fn topic_name(text: &str) -> Result<String, String> {
    let topic: TopicSpec = text.parse()?;
    if topic.name == text {
        Ok(topic.name)
    } else {
        Err(format!("`{text}` is no topic name: set partitions with --topic"))
    }
}

fn feed(text: &str) -> Result<(String, PathBuf), String> {
    let (topic, file) =
        text.split_once('=').ok_or("expected TOPIC=FILE, such as orders=orders.jsonl")?;
    Ok((topic_name(topic)?, file.into()))
}

fn compare(text: &str) -> Result<(String, CompareMode), String> {
    let (topic, mode) = match text.split_once('=') {
        Some((topic, "records")) => (topic, CompareMode::Records),
        Some((topic, "latest")) => (topic, CompareMode::Latest),
        Some((topic, "keys")) => (topic, CompareMode::Keys),
        _ => return Err("expected TOPIC=records, TOPIC=latest or TOPIC=keys".to_owned()),
    };
    Ok((topic_name(topic)?, mode))
}

fn dependency_port(text: &str) -> Result<(String, u16), &'static str> {
    match text.split_once('=').map(|(name, port)| (name, port.parse())) {
        Some((name, Ok(port @ 1..))) => Ok((name.to_owned(), port)),
        _ => Err("expected NAME=PORT, such as db=5432"),
    }
}

fn assignment(text: &str) -> Result<(String, String), &'static str> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("expected NAME=VALUE, such as DATABASE_URL=postgres://{db}/billing"),
    }
}

fn variable(text: &str) -> Result<String, &'static str> {
    if text.is_empty() || text.contains('=') {
        Err("expected only the name of a variable")
    } else {
        Ok(text.to_owned())
    }
}

fn duration(text: &str) -> Result<Duration, &'static str> {
    let length =
        text.parse::<Span>().and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
    let millis = length.ok().and_then(|length| u64::try_from(length.as_millis()).ok());
    millis.map(Duration::from_millis).ok_or("expected a duration such as 10s or 500ms")
}
