//! The arguments of `milena check`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use milena_broker::scenario::Scenario;

use super::property::{SettingParser, setting};
use super::topic_spec::TopicSpec;
use crate::settings::Property;

const EXAMPLES: &str = "\
Examples:
  milena check --topic orders:6 --topic invoices:6 --feed orders=orders.jsonl --expect-keys orders:invoices -- python service.py
  milena check --topic events --scenario dead-host --max-stall 10s -- ./producer --brokers {bootstrap}

Exit codes: 0 passed; 1 a finding fails, or the program failed; 2 invalid command line; 3 nothing could be tested, a scenario of
--scenario was not tested, or evidence is missing; 130 interrupted.";

/// Run a program through failures of brokers, and report what it lost, doubled or waited for
///
/// Each scenario gets a new cluster of three brokers in memory, and a new run of the command. The command finds the brokers in
/// KAFKA_BOOTSTRAP_SERVERS, and the scenario in MILENA_SCENARIO. {bootstrap} and {scenario} in its arguments are replaced. A program that
/// does not end gets SIGTERM when its input is handled.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct CheckArgs {
    /// A topic to create, by default with 3 partitions, 3 replicas and min.insync.replicas=2. May be repeated
    #[arg(long = "topic", value_name = "NAME[:PARTITIONS[:REPLICAS]]")]
    pub(crate) topics: Vec<TopicSpec>,
    /// A setting of these topics, such as min.insync.replicas=1. May be repeated
    #[arg(long = "topic-config", value_name = "KEY=VALUE", value_parser = SettingParser(setting))]
    pub(crate) topic_configs: Vec<Property>,
    /// Write the lines of a file to a topic, from when the program fetches from all its partitions. The key of a line is its number. May
    /// be repeated
    #[arg(long = "feed", value_name = "TOPIC=FILE", value_parser = feed)]
    pub(crate) feeds: Vec<(String, PathBuf)>,
    /// The lines of --feed begin with their keys, up to this text
    #[arg(long, value_name = "TEXT", requires = "feeds", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) key_separator: Option<String>,
    /// Lines per second while a scenario plays. The rest follows at once [default: the file in 30 s, but 10 to 1000]
    #[arg(long, value_name = "N", requires = "feeds", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rate: Option<u32>,
    /// Fail unless each key of the topic IN reaches the topic OUT. May be repeated
    #[arg(long, value_name = "IN:OUT", value_parser = topic_pair)]
    pub(crate) expect_keys: Vec<(String, String)>,
    /// Fail if a record is written twice
    #[arg(long)]
    pub(crate) exactly_once: bool,
    /// Fail if a client stalls for longer, such as 10s
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) max_stall: Option<Duration>,
    /// Play only this scenario. May be repeated [default: all that fit the program]
    #[arg(long = "scenario", value_name = "NAME", value_parser = scenario())]
    pub(crate) scenarios: Vec<Scenario>,
    /// Repeat the choices of an earlier check
    #[arg(long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    /// The variable that gets the bootstrap list
    #[arg(long, value_name = "NAME", default_value = "KAFKA_BOOTSTRAP_SERVERS", value_parser = variable)]
    pub(crate) env: String,
    /// The port of the first broker, for a program with a fixed address. The others use the next three. Scenarios then run one at a time
    #[arg(short, long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=65_532))]
    pub(crate) port: Option<u16>,
    /// Run a schema registry with the brokers. The command finds its URL in SCHEMA_REGISTRY_URL, and {schema-registry} in its arguments is
    /// replaced. With a fixed port, scenarios run one at a time
    #[arg(long, value_name = "PORT", num_args = 0..=1, default_missing_value = "0")]
    pub(crate) schema_registry: Option<u16>,
    /// The variable that gets the URL of the schema registry
    #[arg(long, value_name = "NAME", default_value = "SCHEMA_REGISTRY_URL", requires = "schema_registry", value_parser = variable)]
    pub(crate) schema_registry_env: String,
    /// The lines of --feed for this topic are JSON: write them with the schema of this .avsc, .proto or .json file, which is registered as
    /// TOPIC-value. May be repeated
    #[arg(long = "feed-schema", value_name = "TOPIC=FILE", requires = "schema_registry", value_parser = feed)]
    pub(crate) feed_schemas: Vec<(String, PathBuf)>,
    /// How many scenarios run side by side. Use 1 for a program that cannot run twice, for example because it opens a port
    #[arg(short, long, value_name = "N", default_value = "4", conflicts_with = "port", value_parser = clap::value_parser!(u8).range(1..))]
    pub(crate) jobs: u8,
    /// How long the program may do nothing: at its start, after a fault, and with input left
    #[arg(long, value_name = "DURATION", default_value = "90s", value_parser = duration)]
    pub(crate) timeout: Duration,
    /// A broker setting with its Kafka name. May be repeated
    #[arg(short = 'X', long = "property", value_name = "KEY=VALUE", value_parser = SettingParser(setting))]
    pub(crate) properties: Vec<Property>,
    /// Write the report as JSON
    #[arg(long, value_name = "FILE")]
    pub(crate) json: Option<PathBuf>,
    /// Write the report as one HTML file, with a time line of faults, leaders and the rate of each client
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
    /// Keep all output of the program, in one file for each scenario
    #[arg(long, value_name = "DIR")]
    pub(crate) logs: Option<PathBuf>,
    /// The program and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub(crate) command: Vec<String>,
}

fn scenario() -> impl TypedValueParser<Value = Scenario> {
    let names =
        Scenario::ALL.map(|scenario| PossibleValue::new(scenario.name()).help(scenario.description()));
    PossibleValuesParser::new(names).try_map(|name| name.parse())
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
    let (topic, file) = text.split_once('=').ok_or("expected TOPIC=FILE, such as orders=orders.jsonl")?;
    Ok((topic_name(topic)?, file.into()))
}

fn topic_pair(text: &str) -> Result<(String, String), String> {
    let pair = text.split_once(':').filter(|(input, output)| input != output);
    let (input, output) = pair.ok_or("expected two different topics, such as orders:invoices")?;
    Ok((topic_name(input)?, topic_name(output)?))
}

fn variable(text: &str) -> Result<String, &'static str> {
    if text.is_empty() || text.contains('=') {
        Err("expected only the name of a variable")
    } else {
        Ok(text.to_owned())
    }
}

fn duration(text: &str) -> Result<Duration, &'static str> {
    let millis = super::groups::duration(text).map_err(|_| "expected a duration such as 10s or 500ms")?;
    Ok(Duration::from_millis(millis.unsigned_abs()))
}
