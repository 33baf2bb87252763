//! The arguments of `milena groups`.

use std::collections::BTreeSet;
use std::str::FromStr;

use clap::{Args, Subcommand};
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{Span, SpanRelativeTo, Timestamp};
use milena::admin::ResetTarget;

use super::Properties;

const RESET_EXAMPLES: &str = "\
Examples:
  milena groups reset billing --all-topics --to-earliest --dry-run
  milena groups reset billing -t orders:0,3 --shift-by -100
  milena groups reset billing -t orders --to-datetime 2026-03-01T08:00:00+01:00
  milena groups reset billing -t orders --by-duration PT2H30M";

/// List, describe, reset and delete consumer groups and share groups
#[derive(Debug, Subcommand)]
pub(crate) enum GroupsCommand {
    /// List the groups with their state, number of members and lag
    List(ViewArgs),
    /// Show the members of groups, and the committed offset, lag and owner of each partition
    Describe(DescribeGroupsArgs),
    /// Reset the offsets of a group that has no active members. An offset that is out of range
    /// becomes the start or end of the log
    Reset(ResetArgs),
    /// Delete groups without members, or with -t only some of their offsets. This cannot be undone
    Delete(DeleteGroupsArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ViewArgs {
    /// Refresh every second until Ctrl-C
    #[arg(short, long)]
    pub(crate) watch: bool,
    /// Print each group as a JSON object on its own line
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) properties: Properties,
}

#[derive(Debug, Args)]
pub(crate) struct GroupNames {
    /// The groups
    #[arg(value_name = "GROUP")]
    groups: Vec<String>,
    /// Same as GROUP without -g
    #[arg(short, long, value_name = "GROUP")]
    group: Vec<String>,
}

#[derive(Debug, Args)]
#[command(after_help = "Without GROUP, all groups are described.")]
pub(crate) struct DescribeGroupsArgs {
    #[command(flatten)]
    pub(crate) names: GroupNames,
    #[command(flatten)]
    pub(crate) view: ViewArgs,
}

#[derive(Debug, Args)]
#[command(after_help = RESET_EXAMPLES, mut_group("GroupNames", |group| group.required(true)))]
pub(crate) struct ResetArgs {
    #[command(flatten)]
    pub(crate) names: GroupNames,
    /// A topic, or some of its partitions. May be repeated
    #[arg(
        short,
        long = "topic",
        value_name = "TOPIC[:N,…]",
        required_unless_present = "all_topics"
    )]
    pub(crate) topics: Vec<TopicSelector>,
    /// All topics in which the group has committed an offset
    #[arg(long, conflicts_with = "topics")]
    pub(crate) all_topics: bool,
    #[command(flatten)]
    pub(crate) to: ResetOptions,
    /// Create the group if it does not exist
    #[arg(long)]
    pub(crate) create: bool,
    /// With --create: the new group is a share group
    #[arg(long, requires = "create")]
    pub(crate) share: bool,
    /// Print the new offsets, but change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Change the offsets. Unlike in Kafka's tool, this is the default
    #[arg(long, conflicts_with = "dry_run")]
    execute: bool,
    /// Print each partition as a JSON object on its own line
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) properties: Properties,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct ResetOptions {
    /// Reset to the earliest offset
    #[arg(long)]
    to_earliest: bool,
    /// Reset to the latest offset
    #[arg(long)]
    to_latest: bool,
    /// Reset to this offset
    #[arg(long, value_name = "OFFSET")]
    to_offset: Option<i64>,
    /// Reset to the first record at or after this time: YYYY-MM-DDTHH:mm:SS.sss, in UTC unless you
    /// add a UTC offset
    #[arg(help = "Reset to this time, such as 2026-03-01T08:00:00 (UTC)", long_help)]
    #[arg(long, value_name = "TIME", value_parser = datetime)]
    to_datetime: Option<i64>,
    /// Reset to the first record that is at most this old: PnDTnHnMnS, or for example 90m
    #[arg(help = "Reset to this long ago, such as 90m", long_help)]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    by_duration: Option<i64>,
    /// Move forward by N offsets, or back if N is negative
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    shift_by: Option<i64>,
}

#[derive(Debug, Args)]
#[command(mut_group("GroupNames", |group| group.required(true)))]
pub(crate) struct DeleteGroupsArgs {
    #[command(flatten)]
    pub(crate) names: GroupNames,
    /// Delete only the offsets of this topic, or of some of its partitions. May be repeated
    #[arg(help = "Delete only the offsets of this topic or these partitions", long_help)]
    #[arg(short, long = "topic", value_name = "TOPIC[:N,…]")]
    pub(crate) topics: Vec<TopicSelector>,
    #[command(flatten)]
    pub(crate) properties: Properties,
}

/// `TOPIC` or `TOPIC:0,1`, as in Kafka's tools.
#[derive(Clone, Debug)]
pub(crate) struct TopicSelector {
    pub(crate) topic: String,
    /// `None` for all partitions.
    pub(crate) partitions: Option<Vec<i32>>,
}

impl GroupNames {
    pub(crate) fn unique(&self) -> BTreeSet<&str> {
        self.groups.iter().chain(&self.group).map(String::as_str).collect()
    }
}

impl ResetOptions {
    pub(crate) fn target(&self) -> ResetTarget {
        if let Some(time) = self.to_datetime {
            return ResetTarget::Timestamp(time);
        }
        if let Some(age) = self.by_duration {
            return ResetTarget::Timestamp(Timestamp::now().as_millisecond() - age);
        }
        if let Some(shift) = self.shift_by {
            return ResetTarget::Shift(shift);
        }

        // An offset that is out of range becomes the start or the end of the log, so the extreme
        // offsets stand for --to-earliest and --to-latest.
        let extreme = if self.to_latest { i64::MAX } else { 0 };
        ResetTarget::Offset(self.to_offset.unwrap_or(extreme))
    }
}

impl FromStr for TopicSelector {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let Some((topic, ids)) = text.split_once(':') else {
            return Ok(Self { topic: text.to_owned(), partitions: None });
        };

        let partitions: Result<_, _> = ids.split(',').map(str::parse).collect();
        let partitions = partitions.map_err(|_| "expected TOPIC, or TOPIC:0,1")?;
        Ok(Self { topic: topic.to_owned(), partitions: Some(partitions) })
    }
}

/// Returns milliseconds since 1970.
pub(super) fn datetime(text: &str) -> Result<i64, &'static str> {
    refuse_zone_name(text)?;
    let time = text.parse().or_else(|_| TimeZone::UTC.to_timestamp(text.parse::<DateTime>()?));
    time.map(Timestamp::as_millisecond)
        .map_err(|_| "expected a time such as 2026-03-01T08:00:00.000")
}

/// Refuses a time such as `2026-03-01T08:00[Europe/Berlin]`. The command has no table of time
/// zones, and the parser would ignore the name.
pub(super) fn refuse_zone_name(time: &str) -> Result<(), &'static str> {
    if time.contains('[') {
        return Err("the name of a time zone is not supported: write only its UTC offset, as in \
                    2026-03-01T08:00+01:00");
    }
    Ok(())
}

/// Returns milliseconds.
pub(super) fn duration(text: &str) -> Result<i64, &'static str> {
    let length =
        text.parse::<Span>().and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
    let millis = length.ok().and_then(|length| i64::try_from(length.as_millis()).ok());
    millis.filter(|millis| *millis >= 0).ok_or("expected a duration such as P1DT2H30M or 90m")
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::args::Cli;

    #[test]
    fn times_and_durations_have_kafkas_formats() {
        for text in [
            "1970-01-02T00:00:00.000",
            "1970-01-02T00:00:00Z",
            "1970-01-02T01:00:00+01:00",
            "1970-01-02",
        ] {
            assert_eq!(datetime(text), Ok(86_400_000), "{text}");
        }
        assert_eq!(["P1DT1S", "90m"].map(duration), [Ok(86_401_000), Ok(5_400_000)]);
        assert!(
            datetime("1970-02-30").is_err()
                && duration("P1M").is_err()
                && duration("-PT1S").is_err()
        );
    }

    #[test]
    fn changes_need_a_group_a_scope_and_one_target() {
        let is_valid =
            |line: &str| Cli::try_parse_from(format!("milena groups {line}").split(' ')).is_ok();
        assert!(is_valid("reset -g g -t t:0,1 --shift-by -1"));
        for line in [
            "delete",
            "reset -t t --to-latest",
            "reset g --to-latest",
            "reset g -t t",
            "reset g -t t --to-latest --to-offset 1",
        ] {
            assert!(!is_valid(line), "{line}");
        }
    }
}
