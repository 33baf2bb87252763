//! Hints for arguments and input that are valid, but almost certainly a mistake (behaviour
//! command_32).
//!
//! The command still does what it was told, because a script may really mean it. So a hint must be
//! rare for a correct command, and it says what will happen and what to write instead.

use std::ops::Range;

use jiff::Timestamp;
use milena::admin::ResetTarget;
use milena::consumer::StartAt;
use serde::de::IgnoredAny;

use crate::args::acls::{AclArgs, AclsCommand};
use crate::args::admin::{ConfigsCommand, TransactionsCommand};
use crate::args::groups::GroupsCommand;
use crate::args::{Command, ConsumeArgs, HeaderArg, TopicsCommand, UsersCommand};
use crate::input::{KeyRule, LineFormat, LineRecord, looks_like_a_record};
use crate::output::count;
use crate::settings::Property;

/// As milliseconds, these are the years 2001 to 2128. No partition has such an offset.
const PLAUSIBLE_TIMESTAMPS: Range<i64> = 1_000_000_000_000..5_000_000_000_000;
/// Numbers such as 20260301.
const DATES_WITHOUT_DASHES: Range<i64> = 20_000_101..21_000_101;
const YEARS: Range<i64> = 2_000..2_100;
/// An input without an end gets the hint about its key separator after this number of lines.
const LINES_BEFORE_HINT: u64 = 1_000;

/// Returns the line for standard error.
fn hint(text: &str) -> String {
    format!("hint: {text}")
}

/// Returns the hints for a command line.
pub(crate) fn for_arguments(command: &Command) -> Vec<String> {
    let texts = match command {
        Command::Produce(args) => args.headers.iter().filter_map(check_header).collect(),
        Command::Consume(args) => check_consume(args),
        Command::Groups(GroupsCommand::Reset(args)) => {
            Vec::from_iter(check_reset_target(args.to.target()))
        }
        Command::Topics(TopicsCommand::Create(args)) => {
            args.configs.iter().filter_map(check_duration).collect()
        }
        Command::Topics(TopicsCommand::Alter(args)) => {
            args.config.iter().filter_map(check_duration).collect()
        }
        Command::Configs(ConfigsCommand::Alter(args)) => {
            args.set.iter().filter_map(check_duration).collect()
        }
        Command::Transactions(TransactionsCommand::List { pattern: Some(pattern), .. }) => {
            Vec::from_iter(check_pattern(pattern))
        }
        Command::Acls(AclsCommand::Add(args)) => check_acls(args),
        Command::Users(UsersCommand::Add { user, .. }) => {
            Vec::from_iter(check_user_name(&user.name))
        }
        _ => Vec::new(),
    };
    texts.iter().map(|text| hint(text)).collect()
}

/// A header can hold a token, so the hint does not repeat it.
fn check_header(header: &HeaderArg) -> Option<String> {
    // A key such as `ce:id` is fine. But in `Authorization: Basic YWI=`, the first `=` belongs to
    // the value.
    let is_value_in_key =
        header.key.contains(':') && (header.value.is_none() || header.key.contains([' ', '/']));
    if is_value_in_key {
        return Some(
            "`:` does not end the key of a header, and becomes a part of it: write -H KEY=VALUE"
                .to_owned(),
        );
    }

    // `-H a=1,b=2` is probably meant as two headers. But one value can also contain such a comma.
    // So give no hint if the value begins with a pair of its own, as in `baggage=a=1,b=2`, or if it
    // looks like a list of media types, as in `Accept=text/html,text/xml;q=0.9`.
    let (first, rest) = header.value.as_ref()?.split_once(',')?;
    let (next_key, _) = rest.split_once('=')?;
    let is_second_header = !first.contains('=') && !next_key.contains(['/', ';']);
    let text = "a comma does not separate headers, and becomes a part of the value: repeat -H for \
        each header";
    is_second_header.then(|| text.to_owned())
}

fn check_consume(args: &ConsumeArgs) -> Vec<String> {
    let mut texts = Vec::new();
    for position in [args.offset, args.until] {
        match position {
            Some(StartAt::Timestamp(date)) if DATES_WITHOUT_DASHES.contains(&date) => {
                let year = date / 10_000;
                let month = date / 100 % 100;
                let day = date % 100;
                texts.push(format!(
                    "@{date} is in milliseconds since 1970: for a date, write \
                     @{year}-{month:02}-{day:02}"
                ));
            }
            Some(StartAt::Timestamp(year)) if YEARS.contains(&year) => {
                texts.push(format!(
                    "@{year} is in milliseconds since 1970: for a year, write @{year}-01-01"
                ));
            }
            Some(StartAt::Timestamp(millis)) => texts.extend(check_timestamp(millis)),
            Some(StartAt::Offset(offset)) if PLAUSIBLE_TIMESTAMPS.contains(&offset) => {
                texts.push(format!(
                    "{offset} is taken as an offset: for a timestamp, write @{offset}"
                ));
            }
            _ => {}
        }
    }

    texts.extend(args.pattern.as_deref().and_then(check_pattern));
    if let Some(format) = args.format.as_deref()
        && !format.is_empty()
        && !format.contains('%')
        && (format.contains('{') || format.bytes().all(|byte| byte.is_ascii_alphabetic()))
    {
        texts.push(format!(
            "-f prints the text `{format}` for each record: use tokens as in -f '%k %s\\n', or \
             --json"
        ));
    }
    texts
}

fn check_timestamp(millis: i64) -> Option<String> {
    let (unit, meant) = [
        ("seconds", millis.saturating_mul(1_000)),
        ("microseconds", millis / 1_000),
        ("nanoseconds", millis / 1_000_000),
    ]
    .into_iter()
    .find(|(_, meant)| PLAUSIBLE_TIMESTAMPS.contains(meant))?;

    let time = Timestamp::from_millisecond(meant).ok()?;
    Some(format!(
        "the timestamp {millis} looks like {unit}, but Kafka counts milliseconds: for {time}, \
         write {meant}"
    ))
}

fn check_reset_target(target: ResetTarget) -> Option<String> {
    match target {
        ResetTarget::Offset(offset) if PLAUSIBLE_TIMESTAMPS.contains(&offset) => {
            let time = Timestamp::from_millisecond(offset).ok()?;
            Some(format!(
                "{offset} is taken as an offset, which means the end of the log: for a time, \
                 write --to-datetime {time}"
            ))
        }
        _ => None,
    }
}

/// Detects a duration in seconds where milliseconds are expected. For example, retention.ms=604800
/// deletes the records after ten minutes instead of a week.
fn check_duration(setting: &Property) -> Option<String> {
    const SECONDS_PER_HOUR: u32 = 3_600;
    const SECONDS_PER_DAY: u32 = 24 * SECONDS_PER_HOUR;

    if !setting.key.ends_with(".ms") {
        return None;
    }

    // The number is suspicious if it is round when read as seconds, but not when read as
    // milliseconds. 7200 is two hours or an odd 7.2 s, so it gets a hint. 3600000 is 1000 hours,
    // but also exactly 3600 s, so it gets none.
    let number: u32 = setting.value.parse().ok()?;
    let is_hours_as_seconds = number.is_multiple_of(SECONDS_PER_HOUR);
    let is_days_as_seconds = number.is_multiple_of(SECONDS_PER_DAY);
    let is_seconds_as_millis = number.is_multiple_of(1_000);
    let is_minutes_as_millis = number.is_multiple_of(60_000);
    let is_suspicious = (is_hours_as_seconds && !is_seconds_as_millis)
        || (is_days_as_seconds && !is_minutes_as_millis);

    let key = &setting.key;
    is_suspicious.then(|| {
        format!(
            "{key}={number} is only {} s: if the number is in seconds, write {key}={number}000",
            number / 1_000
        )
    })
}

fn check_pattern(pattern: &str) -> Option<String> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    let bytes = pattern.as_bytes();
    let is_glob = !pattern.contains('\\')
        && bytes.windows(2).any(|pair| is_plain(pair[0]) && pair[1] == b'*');
    let text = "--pattern is a regular expression, in which `*` repeats the character before it: \
        for any text, write `.*`";
    is_glob.then(|| text.to_owned())
}

fn check_acls(args: &AclArgs) -> Vec<String> {
    let mut texts = Vec::new();
    for principal in args.allow_principal.iter().chain(&args.deny_principal) {
        if !principal.starts_with("User:") {
            texts.push(format!(
                "{principal} matches no user of a standard cluster: their principals start with \
                 `User:`"
            ));
        }
    }

    for pattern in args.resources.patterns(args.prefixed) {
        if let Some(prefix) = pattern.name.strip_suffix('*').filter(|prefix| !prefix.is_empty()) {
            texts.push(format!(
                "`*` is a wildcard only on its own: for all names with this start, write \
                `{prefix}` and --prefixed"
            ));
        }
    }
    texts
}

fn check_user_name(name: &str) -> Option<String> {
    let name = name.strip_prefix("User:")?;
    Some(format!(
        "`User:` becomes a part of this name; for the principal User:{name}, add the user {name}"
    ))
}

/// Looks for signs that the options of `milena produce` do not fit its input. It gives at most one
/// hint, and then costs nothing.
#[derive(Debug, Default)]
pub(crate) struct InputHints {
    lines_without_separator: u64,
    is_done: bool,
}

impl InputHints {
    /// Returns a hint, if the lines up to this one call for it.
    pub(crate) fn check_line(
        &mut self,
        format: &LineFormat,
        line: &[u8],
        record: &LineRecord<'_>,
    ) -> Option<String> {
        if self.is_done {
            return None;
        }

        let text = match format {
            LineFormat::Text { key: KeyRule::Separator(separator), .. }
                if memchr::memmem::find(line, separator).is_none() =>
            {
                self.lines_without_separator += 1;
                if self.lines_without_separator < LINES_BEFORE_HINT {
                    return None;
                }
                let lines = format!("none of the first {} lines", count(LINES_BEFORE_HINT));
                Some(lacking_separator(&lines, separator))
            }
            LineFormat::Text { key: KeyRule::Separator(_), .. } => {
                let is_object =
                    line.starts_with(b"{") && serde_json::from_slice::<IgnoredAny>(line).is_ok();
                let text = "-K cuts the JSON object of a line in two: to use one of its fields as \
                    the key, write --json-key FIELD";
                is_object.then(|| text.to_owned())
            }
            LineFormat::Text { .. } => {
                let text = "the lines look like the output of `consume --json`, but are sent as \
                    values: to copy the records, add --json";
                looks_like_a_record(line).then(|| text.to_owned())
            }
            LineFormat::Json | LineFormat::JsonWithSchemas { .. } => {
                check_timestamp(record.timestamp?)
            }
        };

        self.is_done = true;
        text.as_deref().map(hint)
    }

    /// Returns a hint that is due at the end of the input.
    pub(crate) fn check_end(&self, format: &LineFormat) -> Option<String> {
        match format {
            LineFormat::Text { key: KeyRule::Separator(separator), .. }
                if !self.is_done && self.lines_without_separator > 0 =>
            {
                Some(hint(&lacking_separator("no line", separator)))
            }
            _ => None,
        }
    }
}

fn lacking_separator(lines: &str, separator: &[u8]) -> String {
    format!(
        "{lines} has the key separator `{}`, so the records have no key: check -K",
        separator.escape_ascii()
    )
}
