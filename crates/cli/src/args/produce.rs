use std::path::{Path, PathBuf};
use std::str::FromStr;

use clap::{Args, ValueEnum};

use super::Properties;
use super::help::MORE_IN_LONG_HELP;
use super::schemas::{RecordSchemas, RecordSubjects};
use crate::input::{KeyRule, LineFormat};
use crate::output::unescape;
use crate::settings::Property;

const USAGE: &str = "\
milena produce [OPTIONS] <TOPIC> [FILE]
       milena produce [OPTIONS] -t <TOPIC> [FILE]";

const EXAMPLES: &str = "\
Examples:
  milena produce quakes earthquakes.jsonl --json-key net     one record per line, with the field `net` as key
  printf 'us:5.3\\nci:1.1\\n' | milena produce quakes -K :     the key is before the colon
  milena produce quakes earthquakes.jsonl --schema-registry http://localhost:8081     with the schema of quakes-value
  milena produce logs -z zstd -X linger.ms=50 /var/log/syslog
  milena produce load --rate 1000 events.txt                 1,000 records per second
  milena produce orders --transactional-id import orders.txt     all lines or none
  milena consume old -e --json -X isolation.level=read_committed | milena produce new --json     copies a topic to one with at least as many partitions
  echo 'us:' | milena produce quakes -K : -Z                 deletes the key `us` from a compacted topic";

/// Produce lines as records
///
/// Each line becomes one record. This includes empty lines (an empty value, or null with -Z) and a
/// last line without a newline. Only the newline is removed: if lines end with CRLF, the CR stays
/// in the record.
///
/// At the end the command prints the partitions of the records, and the time from sending a record
/// to its acknowledgement. Failed records are counted, with one line for each different error, and
/// the exit code is 1. Ctrl-C stops reading, waits up to 10 s for records in flight, and prints the
/// totals (exit code 130). A second Ctrl-C ends the command immediately. SIGTERM and SIGHUP have
/// the same effect.
///
/// A signal can also end the program that writes into the pipe. The command then discards an
/// incomplete last line, and aborts the open transaction. But if only that program fails, the
/// command sees a normal end of input. If you need all lines or none, write them to a file first.
///
/// With a schema registry or a schema file, each value is JSON, and is written with its schema. A
/// line that does not match the schema stops the command with an error that names the line and the
/// field. If you give both a registry and a file, the file is registered first, unless
/// auto.register.schemas=false.
#[derive(Debug, Args)]
#[command(after_help = MORE_IN_LONG_HELP, after_long_help = EXAMPLES, override_usage = USAGE)]
pub(crate) struct ProduceArgs {
    /// The topic.
    ///
    /// It is created if the cluster creates topics automatically, like the embedded broker
    // With -t, this is the file.
    #[arg(value_name = "TOPIC", required_unless_present = "topic")]
    first_operand: Option<PathBuf>,
    /// The file to read, or - for standard input [default: -]
    #[arg(value_name = "FILE", conflicts_with = "topic")]
    second_operand: Option<PathBuf>,
    /// Same as TOPIC without -t
    #[arg(short, long, value_name = "TOPIC")]
    topic: Option<String>,
    /// Split each line into key and value at the first SEP.
    ///
    /// Escapes such as \t and \xNN are supported. A line without SEP becomes a value without a key
    #[arg(short = 'K', long, value_name = "SEP", value_parser = separator, conflicts_with = "json_key")]
    key_separator: Option<Separator>,
    /// Treat each line as a JSON object, and use this top-level field as the key. A string is used
    /// without its quotes, a number or boolean as written, and null means no key. A line without
    /// the field ends the command with an error that names the line. Earlier lines are still
    /// produced
    #[arg(help = "Use this field of each JSON line as the key", long_help)]
    #[arg(long, value_name = "FIELD")]
    json_key: Option<String>,
    /// Send null instead of an empty key or value, like kcat. With =TEXT: send null instead of
    /// TEXT, and keep empty ones
    #[arg(help = "Send null instead of an empty key or value, or of TEXT", long_help)]
    #[arg(
        short = 'Z',
        long,
        value_name = "TEXT",
        num_args = 0..=1,
        default_missing_value = "",
        require_equals = true
    )]
    null: Option<String>,
    /// Lines are complete records, as printed by `milena consume --json` and `kcat -J`. Key,
    /// payload, headers, timestamp and partition are kept. A record without a timestamp (`ts` -1)
    /// gets the current time. A record with a header key that is not UTF-8 fails. Note that the
    /// topic's retention uses the timestamps of the records
    #[arg(help = "Read whole records, as `milena consume --json` prints them", long_help)]
    #[arg(short = 'J', long, conflicts_with_all = ["key_separator", "json_key", "null"])]
    json: bool,
    /// Add a header to every record, after its own headers. May be repeated; order and duplicates
    /// are kept. Without `=` the header value is null
    #[arg(help = "Add a header to every record", long_help)]
    #[arg(short = 'H', long = "header", value_name = "KEY=VALUE")]
    pub(crate) headers: Vec<HeaderArg>,
    /// Compress batches (same as -X compression.type=CODEC)
    #[arg(help = "Compress batches", long_help)]
    #[arg(short = 'z', long, value_name = "CODEC")]
    compression: Option<Codec>,
    /// Send all records to this partition.
    ///
    /// By default the key selects the partition, and records without a key are spread according to
    /// the brokers' load. Use `any` with --json to ignore the partitions in the input
    #[arg(short, long, value_name = "N")]
    pub(crate) partition: Option<PartitionArg>,
    /// The maximum number of records per second, evenly distributed
    #[arg(long, value_name = "N", value_parser = rate)]
    pub(crate) rate: Option<f64>,
    /// Send the input in one transaction: consumers with isolation.level=read_committed get all
    /// records or none. An error or Ctrl-C aborts it. A transaction must end within
    /// transaction.timeout.ms (60 s). A running producer with the same id is fenced
    #[arg(help = "Send the input in one transaction", long_help)]
    #[arg(long, value_name = "ID")]
    transactional_id: Option<String>,
    /// Commit a transaction after every N records, and at the end of the input. If the input is
    /// slow, commit earlier: after half of transaction.timeout.ms
    #[arg(help = "Commit a transaction after every N records", long_help)]
    #[arg(
        long,
        value_name = "N",
        requires = "transactional_id",
        value_parser = clap::value_parser!(u64).range(1..)
    )]
    pub(crate) transaction_size: Option<u64>,
    #[command(flatten)]
    pub(crate) properties: Properties,
    #[command(flatten)]
    pub(crate) schemas: RecordSchemas,
    #[command(flatten)]
    pub(crate) subjects: RecordSubjects,
}

/// A header from the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HeaderArg {
    pub(crate) key: String,
    pub(crate) value: Option<String>,
}

/// `-p`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PartitionArg {
    /// Selected by the key or the load.
    Any,
    At(i32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Codec {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Separator(Vec<u8>);

impl ProduceArgs {
    pub(crate) fn topic(&self) -> &str {
        self.topic
            .as_deref()
            .or_else(|| self.first_operand.as_deref()?.to_str())
            .unwrap_or_default()
    }

    pub(crate) fn file(&self) -> &Path {
        let file = if self.topic.is_some() { &self.first_operand } else { &self.second_operand };
        file.as_deref().unwrap_or(Path::new("-"))
    }

    /// Refuses `milena produce FILE`, which would wait for input and create a topic with the name
    /// of the file. Also explains `milena produce FILE TOPIC`.
    pub(crate) fn check_topic(&self) -> Result<(), String> {
        let topic = self.topic();
        let has_input_file = self
            .second_operand
            .as_deref()
            .is_some_and(|file| file.exists() || file == Path::new("-"));
        let is_topic_a_file = || topic == "-" || Path::new(topic).is_file();

        if self.topic.is_none() && !has_input_file && is_topic_a_file() {
            return Err(format!(
                "`{topic}` is a file: put the topic before it, or write `-t {topic}` if the topic \
                 has this name"
            ));
        }
        Ok(())
    }

    pub(crate) fn line_format(&self) -> LineFormat {
        if self.json {
            return LineFormat::Json;
        }

        let key = match (&self.key_separator, &self.json_key) {
            (Some(separator), _) => KeyRule::Separator(separator.0.clone()),
            (None, Some(field)) => KeyRule::JsonField(field.clone()),
            (None, None) => KeyRule::None,
        };
        LineFormat::Text { key, null: self.null.clone().map(String::into_bytes) }
    }

    /// The producer's settings. Later ones override earlier ones.
    pub(crate) fn settings(&self) -> Vec<Property> {
        let mut settings = Vec::new();
        if let Some(codec) = self.compression.and_then(|codec| codec.to_possible_value()) {
            settings.push(Property::new("compression.type", codec.get_name()));
        }
        if let Some(id) = &self.transactional_id {
            settings.push(Property::new("transactional.id", id));
        }

        settings.extend(self.properties.properties.iter().cloned());
        settings
    }
}

impl FromStr for HeaderArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (key, value) = match text.split_once('=') {
            Some((key, value)) => (key, Some(value)),
            None => (text, None),
        };

        if key.is_empty() {
            return Err("expected KEY=VALUE".to_owned());
        }
        Ok(Self { key: key.to_owned(), value: value.map(ToOwned::to_owned) })
    }
}

impl FromStr for PartitionArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.parse() {
            Ok(partition) if partition >= 0 => Ok(Self::At(partition)),
            _ if text == "any" => Ok(Self::Any),
            _ => Err("expected a number, or any".to_owned()),
        }
    }
}

fn separator(text: &str) -> Result<Separator, String> {
    let bytes = unescape(text)?;
    if bytes.is_empty() {
        return Err("the separator is empty: use at least one character".to_owned());
    }
    if bytes.contains(&b'\n') {
        return Err("a newline ends the record, so it cannot separate key and value".to_owned());
    }
    Ok(Separator(bytes))
}

fn rate(text: &str) -> Result<f64, String> {
    let rate = text.parse().ok().filter(|rate: &f64| rate.is_finite() && *rate >= 0.001);
    rate.ok_or_else(|| "expected a number of records per second, at least 0.001".to_owned())
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::args::{Cli, Command};

    fn parse(line: &[&str]) -> Result<ProduceArgs, clap::Error> {
        let all = ["milena", "produce", "-t", "t"].iter().chain(line);
        Cli::try_parse_from(all).map(|cli| match cli.command {
            Command::Produce(args) => args,
            other => panic!("{other:?}"),
        })
    }

    #[test]
    fn defaults() {
        let args = parse(&[]).unwrap();
        assert_eq!(args.file(), Path::new("-"));
        assert_eq!(args.line_format(), LineFormat::Text { key: KeyRule::None, null: None });
        assert_eq!(args.settings(), []);
    }

    #[test]
    fn separators_are_unescaped() {
        let separated =
            |by: &[u8]| LineFormat::Text { key: KeyRule::Separator(by.to_vec()), null: None };
        assert_eq!(parse(&["-K", r"\t"]).unwrap().line_format(), separated(b"\t"));
        assert_eq!(parse(&["-K", "::", "f"]).unwrap().line_format(), separated(b"::"));
        for bad in ["", r"\n", r"\x"] {
            assert!(parse(&["-K", bad]).is_err(), "{bad}");
        }
        assert!(parse(&["-K", ":", "--json-key", "k"]).is_err(), "one or the other");
    }

    #[test]
    fn null_is_nothing_or_a_text() {
        let null = |line| match parse(line).unwrap().line_format() {
            LineFormat::Text { null, .. } => null,
            _ => panic!("{line:?}"),
        };
        assert_eq!(null(&["-Z", "file"]), Some(Vec::new()));
        assert_eq!(null(&["-Z=NULL"]), Some(b"NULL".to_vec()));
        assert!(parse(&["-J", "-Z"]).is_err(), "JSON has a null");
    }

    #[test]
    fn headers_keep_their_order_and_their_equal_signs() {
        let args = parse(&["-H", "a=1", "-H", "b", "-H", "a=x=y", "-H", "c="]).unwrap();
        let headers: Vec<_> =
            args.headers.iter().map(|h| (h.key.as_str(), h.value.as_deref())).collect();
        assert_eq!(headers, [("a", Some("1")), ("b", None), ("a", Some("x=y")), ("c", Some(""))]);
        assert!(parse(&["-H", "=1"]).is_err());
    }

    #[test]
    fn a_property_overrides_the_codec() {
        let settings = parse(&["-X", "compression.type=lz4", "-z", "zstd"]).unwrap().settings();
        let values: Vec<_> = settings.iter().map(|property| property.value.as_str()).collect();
        assert_eq!(values, ["zstd", "lz4"]);
        assert!(parse(&["-z", "brotli"]).is_err());
    }

    #[test]
    fn numbers_are_checked() {
        for bad in [["--rate", "0"], ["--rate", "x"], ["--rate", "inf"], ["-p", "-1"], ["-p", "x"]]
        {
            assert!(parse(&bad).is_err(), "{bad:?}");
        }
        let args = parse(&["--rate", "0.5", "-p", "3"]).unwrap();
        assert_eq!((args.rate, args.partition), (Some(0.5), Some(PartitionArg::At(3))));
    }

    #[test]
    fn example_of_the_separator_has_two_lines() {
        assert!(EXAMPLES.contains(r"printf 'us:5.3\nci:1.1\n' |"));
    }
}
