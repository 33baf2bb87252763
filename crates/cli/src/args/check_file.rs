//! `milena.toml`: the options of `milena check` for one or several services.
//!
//! The file has no schema of its own. Each key of a service becomes the option of that name, the
//! options of the command line are added, and the result goes through the parser of the command
//! line. So both have the same names, values and errors.

use std::ffi::OsString;
use std::path::Path;

use anyhow::{Context as _, anyhow, bail, ensure};
use clap::error::{ContextKind, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args as _, Command, FromArgMatches as _};
use toml::{Table, Value};

use super::check::{CheckCommand, GivenOption};

const DEFAULT_FILE: &str = "milena.toml";
const COMMAND_KEY: &str = "command";

impl GivenOption {
    fn new(option: &Arg, value: Option<OsString>) -> Self {
        let entry = match &value {
            Some(pair) if takes_pairs(option) => {
                pair.to_string_lossy().split_once('=').map(|(entry, _)| entry.to_owned())
            }
            _ => None,
        };
        Self { name: option.get_long().unwrap_or_default().to_owned(), value, entry }
    }

    /// `--set-env DEBUG=1` replaces only that variable of the file, but `--skip outage` replaces
    /// the whole list.
    fn overrides(&self, other: &Self) -> bool {
        (&self.name, &self.entry) == (&other.name, &other.entry)
    }

    fn to_word(&self) -> OsString {
        let mut word = OsString::from(format!("--{}", self.name));
        if let Some(value) = &self.value {
            word.push("=");
            word.push(value);
        }
        word
    }
}

/// Returns the options that the user has written, except for `--file`.
pub(super) fn given_options(matches: &ArgMatches) -> Vec<GivenOption> {
    let parser = parser();
    let options = parser
        .get_arguments()
        .filter(|option| option.get_long().is_some_and(|name| name != "file"));

    let mut given = Vec::new();
    for option in options {
        let id = option.get_id().as_str();
        if matches.value_source(id) != Some(ValueSource::CommandLine) {
            continue;
        }

        if option.get_action().takes_values() {
            let values = matches.get_raw(id).into_iter().flatten();
            given.extend(values.map(|value| GivenOption::new(option, Some(value.to_owned()))));
        } else {
            given.push(GivenOption::new(option, None));
        }
    }
    given
}

/// Returns the checks that a command line asks for. The file is not used if the command line has a
/// program, and names neither a service nor a file.
///
/// # Errors
/// The file cannot be read, lacks the service, or has an invalid option.
pub(crate) fn read_services(line: CheckCommand) -> anyhow::Result<Vec<CheckCommand>> {
    if !line.args.command.is_empty() && line.service.is_none() && line.file.is_none() {
        return Ok(vec![line]);
    }

    let path = line.file.as_deref().unwrap_or(Path::new(DEFAULT_FILE));
    ensure!(
        line.file.is_some() || path.exists(),
        "no program to check: name it after `--`, as in `milena check --feed orders=orders.jsonl \
         -- python service.py`, or describe it in {DEFAULT_FILE}"
    );

    let text =
        std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    let dir = path.parent().unwrap_or(Path::new(""));
    parse_services(&text, dir, &line).with_context(|| path.display().to_string())
}

fn parse_services(
    text: &str,
    dir: &Path,
    line: &CheckCommand,
) -> anyhow::Result<Vec<CheckCommand>> {
    const EXPECTED: &str = "the options of a service belong in a table such as [check.billing]";

    // The parser's own message would quote the line, which may have a password.
    let mut file: Table = text.parse().map_err(|error: toml::de::Error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        anyhow!("line {}: {}", before.matches('\n').count() + 1, error.message())
    })?;

    let services = file.remove("check");
    if let Some(key) = file.keys().next() {
        bail!("unknown key `{key}`: {EXPECTED}");
    }
    let Some(Value::Table(services)) = services else { bail!("no service: {EXPECTED}") };

    let mut checks = Vec::new();
    for (name, service) in &services {
        let Value::Table(service) = service else {
            bail!("unknown key `check.{name}`: {EXPECTED}")
        };
        if line.service.as_ref().is_none_or(|wanted| wanted == name) {
            let check =
                parse_service(service, dir, line).with_context(|| format!("[check.{name}]"))?;
            checks.push(CheckCommand { service: Some(name.clone()), ..check });
        }
    }

    let names = services.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
    match &line.service {
        _ if services.is_empty() => bail!("no service: {EXPECTED}"),
        Some(wanted) if checks.is_empty() => bail!("no service `{wanted}`: choose from {names}"),
        None if checks.len() > 1 && !line.args.command.is_empty() => {
            bail!(
                "the command after `--` can replace that of only one service: name one of {names}"
            )
        }
        _ => Ok(checks),
    }
}

fn parse_service(service: &Table, dir: &Path, line: &CheckCommand) -> anyhow::Result<CheckCommand> {
    let mut given = Vec::new();
    for (key, value) in service.iter().filter(|(key, _)| *key != COMMAND_KEY) {
        given.extend(parse_option(key, value, dir)?);
    }

    // The command line overrides the file.
    given.retain(|of_file| !line.given.iter().any(|option| option.overrides(of_file)));
    given.extend(line.given.iter().cloned());

    let matches = parser().try_get_matches_from(given.iter().map(GivenOption::to_word));
    let mut check = matches
        .and_then(|matches| CheckCommand::from_arg_matches(&matches))
        .map_err(|error| explain(&error))?;
    check.given = given;
    check.args.working_dir = (!dir.as_os_str().is_empty()).then(|| dir.to_owned());

    check.args.command = match service.get(COMMAND_KEY) {
        _ if !line.args.command.is_empty() => line.args.command.clone(),
        Some(Value::String(script)) if !script.trim().is_empty() => {
            check.args.is_shell_command = true;
            vec![script.clone()]
        }
        Some(Value::Array(words)) if !words.is_empty() => {
            words.iter().map(|word| scalar(word, COMMAND_KEY)).collect::<Result<_, _>>()?
        }
        _ => bail!("no program: add a key such as command = \"python service.py\""),
    };
    Ok(check)
}

/// An array repeats its option, and a table gives it pairs: `feed = { orders = "a.jsonl" }` is
/// `--feed orders=a.jsonl`.
fn parse_option(key: &str, value: &Value, dir: &Path) -> anyhow::Result<Vec<GivenOption>> {
    let parser = parser();
    let Some(option) =
        parser.get_arguments().find(|option| option.get_long() == Some(key) && key != "file")
    else {
        return Err(unknown_key(parser, key));
    };

    let is_flag = !option.get_action().takes_values();
    let needs_value = !is_flag && option.get_num_args().is_none_or(|count| count.min_values() > 0);
    let texts = match value {
        Value::Boolean(is_set) if !needs_value => {
            return Ok(is_set.then(|| GivenOption::new(option, None)).into_iter().collect());
        }
        _ if is_flag => bail!("`{key}` must be true or false"),
        Value::Table(table) if takes_pairs(option) => pairs(table, key)?,
        Value::Array(values) => {
            values.iter().map(|value| scalar(value, key)).collect::<Result<_, _>>()?
        }
        Value::Boolean(_) | Value::Table(_) => {
            bail!("`{key}` must be a string: {}", value_name(option))
        }
        _ => vec![scalar(value, key)?],
    };

    // A path in the file is relative to the directory of the file.
    let with_dir = |text: String| match (value_name(option), text.split_once('=')) {
        ("FILE" | "DIR", _) => dir.join(text).into_os_string(),
        ("TOPIC=FILE", Some((topic, path))) => {
            let mut pair = OsString::from(format!("{topic}="));
            pair.push(dir.join(path));
            pair
        }
        _ => text.into(),
    };
    Ok(texts.into_iter().map(|text| GivenOption::new(option, Some(with_dir(text)))).collect())
}

/// Builds the error for a key that is no option, with the parser's suggestion if it has one.
fn unknown_key(parser: Command, key: &str) -> anyhow::Error {
    let error = parser.try_get_matches_from([format!("--{key}")]).err();
    let similar = error.as_ref().and_then(|error| error.get(ContextKind::SuggestedArg));

    match similar.map(ToString::to_string) {
        Some(name) => {
            anyhow!("unknown key `{key}`: did you mean `{}`?", name.trim_start_matches('-'))
        }
        None => anyhow!("unknown key `{key}`: the keys are the options of `milena check --help`"),
    }
}

/// TOML reads the topic in `orders.eu = "a.jsonl"` as two tables, so nested names are joined again.
fn pairs(table: &Table, key: &str) -> anyhow::Result<Vec<String>> {
    let mut texts = Vec::new();
    for (name, value) in table {
        match value {
            Value::Table(inner) => {
                texts.extend(pairs(inner, key)?.iter().map(|rest| format!("{name}.{rest}")));
            }
            Value::Array(values) => {
                for value in values {
                    texts.push(format!("{name}={}", scalar(value, key)?));
                }
            }
            _ => texts.push(format!("{name}={}", scalar(value, key)?)),
        }
    }
    Ok(texts)
}

fn scalar(value: &Value, key: &str) -> anyhow::Result<String> {
    Ok(match value {
        Value::String(text) => text.clone(),
        Value::Integer(number) => number.to_string(),
        Value::Boolean(is_set) => is_set.to_string(),
        _ => {
            bail!("`{key}` has a value of the type {}: write a string in quotes", value.type_str())
        }
    })
}

/// Whether the values of the option are pairs such as `TOPIC=FILE`.
fn takes_pairs(option: &Arg) -> bool {
    value_name(option).contains('=')
}

fn value_name(option: &Arg) -> &str {
    option.get_value_names().and_then(<[_]>::first).map_or("", clap::builder::Str::as_str)
}

fn parser() -> Command {
    CheckCommand::augment_args(Command::new("check").no_binary_name(true).disable_help_flag(true))
}

/// Returns the parser's message without its usage. A value that the parser has refused is left out,
/// because it may be a URL with a password.
fn explain(error: &clap::Error) -> anyhow::Error {
    if let (ErrorKind::ValueValidation, Some(option), Some(reason)) =
        (error.kind(), error.get(ContextKind::InvalidArg), std::error::Error::source(error))
    {
        return anyhow!("invalid value for '{option}': {reason}");
    }

    let text = error.to_string();
    let message = text.split("\n\n").next().unwrap_or_default().trim_start_matches("error: ");
    anyhow!("{}", message.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::in_one_line;

    const FILE: &str = r#"
        [check.billing]
        command = "python service.py"
        feed = { orders.eu = "orders.jsonl" }
        set-env = { DATABASE_URL = "postgres://{db}/billing", DEBUG = 0 }
        skip = ["outage", "deploy"]
        timeout = "10s"
        jobs = 2
        container = true
        schema-registry = 8081
        quick = false
        junit = "check.xml"

        [check.shipping]
        command = ["./ship", "--fast"]
    "#;

    fn parse(text: &str, options: &str) -> anyhow::Result<Vec<CheckCommand>> {
        let matches = parser().try_get_matches_from(options.split_whitespace())?;
        let line = CheckCommand {
            given: given_options(&matches),
            ..CheckCommand::from_arg_matches(&matches)?
        };
        parse_services(text, Path::new("tests"), &line)
    }

    #[test]
    fn check_35_keys_are_the_options_with_paths_relative_to_the_file() {
        let [billing, shipping] = &parse(FILE, "").unwrap()[..] else {
            panic!("expected two services")
        };
        let same = "--feed orders.eu=tests/orders.jsonl --set-env \
            DATABASE_URL=postgres://{db}/billing --set-env DEBUG=0 --skip outage --skip deploy \
            --timeout 10s --jobs 2 --container --schema-registry 8081 --junit tests/check.xml";
        let matches = parser().try_get_matches_from(same.split_whitespace()).unwrap();
        let mut expected = CheckCommand::from_arg_matches(&matches).unwrap().args;
        expected.command = vec!["python service.py".to_owned()];
        expected.is_shell_command = true;
        expected.working_dir = Some("tests".into());
        assert_eq!(
            format!("{:?}", billing.args),
            format!("{expected:?}")
                .replace("tests/", &format!("tests{}", std::path::MAIN_SEPARATOR.escape_debug()))
        );
        assert!(shipping.args.command == ["./ship", "--fast"] && !shipping.args.is_shell_command);
    }

    #[test]
    fn check_35_command_line_overrides_the_file() {
        let options = "billing --set-env DEBUG=1 --skip rebalance -j 3 --quick --junit own.xml \
            --id-field id -- ./other";
        let [CheckCommand { args, comparison, .. }] = &parse(FILE, options).unwrap()[..] else {
            panic!("expected one service")
        };
        let variables: Vec<_> =
            args.variables.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(variables, ["DATABASE_URL=postgres://{db}/billing", "DEBUG=1"]);
        assert!(args.skipped == ["rebalance"] && args.jobs == 3 && args.quick);
        assert_eq!(
            (&args.junit, comparison.id_field.as_deref()),
            (&Some(PathBuf::from("own.xml")), Some("id"))
        );
        assert!(args.command == ["./other"] && !args.is_shell_command);
    }

    #[test]
    fn check_35_invalid_file_says_what_is_wrong_without_its_passwords() {
        let service = |line: &str| format!("[check.a]\ncommand = 'x'\n{line}");
        let cases = [
            (service("feeds = 'a=b'"), "", "[check.a]: unknown key `feeds`: did you mean `feed`?"),
            (service("file = 'b.toml'"), "", "unknown key `file`"),
            (service("quick = 'yes'"), "", "`quick` must be true or false"),
            (service("observe = true"), "", "`observe` must be a string"),
            (service("observe = ['a', 'b']"), "", "cannot be used multiple times"),
            (service("skip = 'meteor'"), "", "dead-host"),
            (service("timeout = 1.5"), "", "write a string in quotes"),
            (service("dependency.db = 'pg://a:hunter2@h:1'"), "", "A URL belongs in --set-env"),
            (service("reset = psql hunter2"), "", "line 3"),
            (service(""), "b", "no service `b`: choose from a"),
            (FILE.to_owned(), "-- ./other", "name one of billing, shipping"),
            ("[check.a]".to_owned(), "", "no program"),
            ("[check]\ncommand = 'x'".to_owned(), "", "such as [check.billing]"),
            ("[chek.a]".to_owned(), "", "unknown key `chek`"),
            (String::new(), "", "no service"),
        ];
        for (text, options, expected) in cases {
            let error = in_one_line(&parse(&text, options).unwrap_err());
            assert!(error.contains(expected) && !error.contains("hunter2"), "{text}: {error}");
        }
    }
}
