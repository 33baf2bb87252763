use clap::Args;
use jiff::Timestamp;
use milena::consumer::StartAt;

use super::Properties;
use super::groups::{datetime, duration, refuse_zone_name};
use super::help::MORE_IN_LONG_HELP;
use super::schemas::RecordSchemas;
use crate::output::Format;

const EXAMPLES: &str = r"Examples:
  milena consume quakes -e                             all existing records, one value per line
  milena consume quakes -o end                         only new records, until Ctrl-C
  milena consume -g billing orders refunds             as a member of a group, from its committed offsets
  milena consume -g audit --pattern 'orders-.*' -o end    all matching topics; a new group starts at the end
  milena consume --share-group mailers mails           as a worker of a queue: each record goes to one member
  milena consume quakes -p 0,1 -o -10 -e               the last 10 records of two partitions
  milena consume quakes -o @-2h --until @-1h           the records of the hour before the last one
  milena consume quakes -e -f '%p/%o %k: %s\n'         partition, offset, key and payload
  milena consume quakes -e --json | jq -r .key         with jq
  milena consume quakes --schema-registry http://localhost:8081     Avro, Protobuf and JSON Schema, printed as JSON
  milena consume orders -X isolation.level=read_committed     without the records of open and aborted transactions
  milena consume old -e --json -X isolation.level=read_committed | milena produce new --json     copies a topic to one with at least as many partitions

Format tokens, the same as in kcat:
  %s %S      payload, its length (-1 for null)
  %R         the payload's length as a 32-bit big-endian number
  %k %K      key, its length (-1 for null)
  %t %p %o   topic, partition, offset
  %T         timestamp in milliseconds since 1970, UTC
  %h         headers, name=value,name=value
  %{NAME}    the value of the last header with this name, or null if there is none (not in kcat)
  %%         a percent sign;  \n \r \t \xNN \\  as in C";

/// Consume records
///
/// Prints the records of topics unchanged, in order within each partition. The command exits with
/// code 0 when it reaches the limit of -c, -e or --until, when its output is closed, or on Ctrl-C
/// while it follows a topic. After Ctrl-C or SIGTERM before the end of -e or --until, it commits as
/// usual and exits with code 130. If a large record is stuck in the output for 3 s after such a
/// signal, it exits with code 130 without a commit.
///
/// In a terminal, control characters and bytes that are not UTF-8 are shown as escapes. A pipe or a
/// file gets each byte as it is.
///
/// Without a group, every run starts at the position given by -o, and does not read partitions that
/// are added while it runs. In a group, the command shares the partitions with the other members
/// and continues at the group's offsets. It commits only the records that it has printed, and
/// nothing with enable.auto.commit=false. -v prints its assignments to standard error.
///
/// In a group, a record counts as done once it is printed, even if the next command in the pipe
/// never finishes it. So use -c instead of a pipe to `head`. Records can repeat if the reader
/// takes nothing from the pipe for max.poll.interval.ms (5 minutes), or if the broker of a share
/// group renews no locks.
///
/// In a share group, each stop costs the records that are fetched but not printed a delivery
/// attempt, and by default the group gives a record up after five. So use -X max.poll.records=1 if
/// the reader is slow. The command warns when it releases a record for the fourth time or more.
///
/// With a schema registry or a schema file, keys and values that have a schema are printed as JSON.
/// A record that cannot be decoded is printed unchanged and reported, and the exit code is 1. While
/// the registry is down, the command waits instead of skipping the record.
#[derive(Debug, Args)]
#[command(after_help = MORE_IN_LONG_HELP, after_long_help = EXAMPLES)]
pub(crate) struct ConsumeArgs {
    /// The topics
    #[arg(
        value_name = "TOPIC",
        value_delimiter = ',',
        required_unless_present_any = ["topic", "pattern"]
    )]
    topics: Vec<String>,
    /// Same as TOPIC without -t
    #[arg(
        short,
        long,
        value_name = "TOPIC",
        num_args = 1..,
        value_delimiter = ',',
        conflicts_with = "topics"
    )]
    topic: Vec<String>,
    /// Subscribe to all topics whose whole name matches this regular expression, including topics
    /// created later. Requires a group
    #[arg(help = "Subscribe to all matching topics. Requires a group", long_help)]
    #[arg(long, alias = "include", value_name = "REGEX", conflicts_with_all = ["topics", "topic"])]
    pub(crate) pattern: Option<String>,
    /// Join this consumer group [default: group.id of -X or -F]. -g '' joins no group
    #[arg(help = "Join this consumer group", long_help)]
    #[arg(short, long, value_name = "GROUP")]
    pub(crate) group: Option<String>,
    /// Join this share group: read the topics as a queue, and accept each printed record. A new
    /// share group starts at the end; -o beginning changes its share.auto.offset.reset. For a bulk
    /// read by a fast reader, -X share.acquire.mode=batch_optimized is two to three times as fast
    #[arg(help = "Join this share group, and read the topics as a queue", long_help)]
    #[arg(
        long,
        value_name = "GROUP",
        conflicts_with_all = ["group", "pattern", "partitions", "until"]
    )]
    pub(crate) share_group: Option<String>,
    /// Where to start: beginning, end, an offset, -N for the last N offsets of each partition
    /// (transaction markers count), or a time such as @-1h, @MILLISECONDS or @2026-03-01T08:00 (UTC
    /// unless you add a UTC offset). In a group, this applies only to partitions without a
    /// committed offset, and an offset that is out of range falls back to the default. However,
    /// beginning and end also apply if the committed offset is out of range, so -o end then skips
    /// the remaining records [default: beginning; in a group auto.offset.reset, if it is set]
    #[arg(help = "Where to start: beginning, end, an offset, -N or @TIME", long_help)]
    #[arg(short, long, value_name = "OFFSET", allow_hyphen_values = true, value_parser = start)]
    #[arg(default_value_if("from_beginning", "true", "beginning"))]
    pub(crate) offset: Option<StartAt>,
    /// Same as -o beginning
    #[arg(long, conflicts_with = "offset")]
    from_beginning: bool,
    /// Like -e, but stop each partition before this offset, or before its first record at or after
    /// this time. Accepts the same values as -o
    #[arg(help = "Stop each partition before this offset or time", long_help)]
    #[arg(long, value_name = "OFFSET", allow_hyphen_values = true, value_parser = start)]
    pub(crate) until: Option<StartAt>,
    /// Read only these partitions
    #[arg(
        short,
        long = "partition",
        value_name = "N,…",
        value_delimiter = ',',
        value_parser = clap::value_parser!(i32).range(0..)
    )]
    pub(crate) partitions: Vec<i32>,
    /// Exit after this many records
    #[arg(short, long, alias = "max-messages", value_name = "N")]
    pub(crate) count: Option<u64>,
    /// Exit after the last record that existed when the command started. In a group, exit at the
    /// end of the assigned partitions. Several members can all exit while a partition is moving
    /// between them, and leave its records for the next run
    #[arg(help = "Exit after the last record that existed at the start", long_help)]
    #[arg(short, long)]
    exit_at_end: bool,
    /// How to print a record [default: the value and a newline]
    #[arg(help = r"How to print a record, such as '%p@%o %k: %s\n'", long_help)]
    #[arg(short, long, value_name = "FORMAT", conflicts_with = "json")]
    pub(crate) format: Option<String>,
    /// Print null keys and values as TEXT.
    ///
    /// Without this option they are printed as nothing, like empty ones. -Z without TEXT prints
    /// NULL
    #[arg(
        short = 'Z',
        long = "null",
        value_name = "TEXT",
        num_args = 0..=1,
        default_missing_value = "NULL",
        require_equals = true,
        conflicts_with = "json"
    )]
    null: Option<String>,
    /// Print one JSON object per line, with topic, partition, offset, tstype, ts, headers, key and
    /// payload. A key or payload that is not UTF-8 is encoded as base64, and "key_encoding" or
    /// "payload_encoding" says so. If it has a schema, it is decoded to JSON and has the encoding
    /// "json"
    #[arg(help = "Print each record as one line of JSON", long_help)]
    #[arg(short = 'J', long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) properties: Properties,
    #[command(flatten)]
    pub(crate) schemas: RecordSchemas,
    /// How long to wait for a registry that is down, before the command fails [default: 60s; in a
    /// share group 24h, because each restart uses up a delivery attempt]
    #[arg(hide_short_help = true, long_help)]
    #[arg(long, value_name = "DURATION", value_parser = duration, help_heading = "Schemas")]
    pub(crate) registry_wait: Option<i64>,
}

impl ConsumeArgs {
    pub(crate) fn topics(&self) -> &[String] {
        if self.topic.is_empty() { &self.topics } else { &self.topic }
    }

    pub(crate) fn exits_at_end(&self) -> bool {
        self.exit_at_end || self.until.is_some()
    }

    /// The output format. `None` for JSON.
    ///
    /// # Errors
    /// The format is invalid.
    pub(crate) fn format(&self) -> Result<Option<Format>, String> {
        if self.json {
            return Ok(None);
        }
        let format = self.format.as_deref().unwrap_or(r"%s\n");
        Format::parse(format, self.null.as_deref()).map(Some)
    }
}

fn start(text: &str) -> Result<StartAt, String> {
    let expected = || {
        "expected beginning, end, an offset such as 42, -N, @MILLISECONDS, or a time such as @-1h \
         or @2026-03-01T08:00"
            .to_owned()
    };
    let number = |digits: &str| {
        // `parse` alone would also accept a sign.
        if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(expected());
        }
        digits.parse().map_err(|_| expected())
    };

    match text {
        "beginning" | "earliest" => Ok(StartAt::Beginning),
        "end" | "latest" => Ok(StartAt::End),
        _ => match text.split_at_checked(1) {
            Some(("-", count)) => number(count).map(StartAt::Tail),
            Some(("@", time)) if time.starts_with('-') => {
                let age = duration(&time[1..]).map_err(|_| expected())?;
                Ok(StartAt::Timestamp((Timestamp::now().as_millisecond() - age).max(0)))
            }
            Some(("@", time)) => {
                refuse_zone_name(time)?;
                let millis = datetime(time).ok().filter(|millis| *millis >= 0);
                number(time).ok().or(millis).map(StartAt::Timestamp).ok_or_else(expected)
            }
            _ if text.starts_with("s@") || text.starts_with("e@") => {
                Err("write kcat's `-o s@START -o e@END` as `-o @START --until @END`".to_owned())
            }
            _ => number(text).map(StartAt::Offset),
        },
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::args::{Cli, Command};

    fn parse(line: &[&str]) -> Result<ConsumeArgs, clap::Error> {
        let all = ["milena", "consume", "-t", "t"].iter().chain(line);
        Cli::try_parse_from(all).map(|cli| match cli.command {
            Command::Consume(args) => args,
            other => panic!("{other:?}"),
        })
    }

    #[test]
    fn offsets() {
        let start = |text| parse(&["-o", text]).ok().and_then(|args| args.offset);
        assert_eq!(parse(&[]).unwrap().offset, None);
        assert_eq!(parse(&["--from-beginning"]).unwrap().offset, Some(StartAt::Beginning));
        assert_eq!(start("end"), Some(StartAt::End));
        assert_eq!(
            (start("earliest"), start("latest")),
            (Some(StartAt::Beginning), Some(StartAt::End))
        );
        assert_eq!(start("42"), Some(StartAt::Offset(42)));
        assert_eq!(start("-10"), Some(StartAt::Tail(10)));
        assert_eq!(start("@1517363399650"), Some(StartAt::Timestamp(1_517_363_399_650)));
        assert_eq!(start("@1970-01-02T01:00+01:00"), Some(StartAt::Timestamp(86_400_000)));
        for bad in [
            "",
            "-",
            "@",
            "@1969-01-01",
            "x",
            "+1",
            "--1",
            "-@1",
            "1.5",
            "99999999999999999999",
            "é",
        ] {
            assert_eq!(start(bad), None, "{bad}");
        }
    }

    #[test]
    fn relative_time_counts_back_from_now() {
        let hour_ago = || Timestamp::now().as_millisecond() - 3_600_000;
        let before = hour_ago();
        let Ok(StartAt::Timestamp(time)) = start("@-1h") else { panic!("no time") };
        assert!((before..=hour_ago()).contains(&time));
        assert_eq!(start("@-P30000D"), Ok(StartAt::Timestamp(0)));
        assert!(["@-", "@-1", "@--1h", "@1h"].into_iter().all(|bad| start(bad).is_err()));
    }

    #[test]
    fn stray_word_beside_the_topic_option_is_refused() {
        assert!(parse(&["-Z", "NULL"]).is_err());
    }

    #[test]
    fn null_option_has_a_default_text() {
        assert!(parse(&["-Z", "-e"]).unwrap().null.as_deref() == Some("NULL"));
        assert!(parse(&["--null=-", "-e"]).unwrap().null.as_deref() == Some("-"));
        assert!(parse(&[]).unwrap().null.is_none());
    }

    #[test]
    fn formats() {
        assert_eq!(parse(&[]).unwrap().format(), Format::parse("%s\n", None).map(Some));
        assert_eq!(parse(&["-J"]).unwrap().format(), Ok(None));
        assert!(parse(&["-f", "%z"]).unwrap().format().is_err());
        assert!(parse(&["-f", "%s", "--json"]).is_err());
    }
}
