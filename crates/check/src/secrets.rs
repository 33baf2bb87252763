//! [`Secrets`]: keeps the passwords in a check's options and environment out of its reports, which
//! CI systems publish.
//!
//! A password is recognised by its place: in a URL, after a name such as `PGPASSWORD`, or after the
//! option of a well-known client. It is then hidden wherever it occurs, because the program and the
//! shell commands may repeat it in their errors.
//!
//! Only the finished texts of a report are changed. The rules see the results as they are, so
//! hiding cannot affect a verdict.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::sync::LazyLock;

use percent_encoding::percent_decode_str;
use regex_lite::Regex;

use crate::service::ServiceOptions;

const HIDDEN: &str = "[hidden]";
/// A shorter password is hidden only in its place, because it would occur in a report by chance.
const MIN_SECRET_CHARS: usize = 4;
/// The shortest value of a variable whose name only suggests a secret. `TOKEN_TTL=3600` is none.
const MIN_VARIABLE_CHARS: usize = 8;
/// The shortest user in a URL without a password that is taken for a token, as in a Sentry DSN.
const MIN_URL_TOKEN_CHARS: usize = 16;
/// The usual passwords of throw-away databases, which are also hidden only in their place. Hiding
/// each `postgres` in a report would only reveal that this is the password.
const COMMON_WORDS: [&str; 12] = [
    "admin", "example", "false", "guest", "mysql", "password", "postgres", "redis", "root",
    "secret", "test", "true",
];
/// With one of these values, a variable such as `USE_AUTH` is a switch, and holds no secret.
const SWITCH_VALUES: [&str; 8] =
    ["disabled", "enabled", "false", "none", "null", "optional", "required", "true"];

/// The end of the name of a variable, a setting or an option.
const SECRET_NAME: &str = concat!(
    r"(?i:pass(?:word|wd|phrase)|(?:\b|_)pass|_pwd?|\bpwd|secret|token|credentials?|_auth|",
    r"user.?info|(?:api|access|secret|private).?key)",
);
/// A value in double quotes, in single quotes, or without quotes.
const VALUE: &str = r#"(?:\\?"([^"\\]+)|'([^']+)|([^\s'"\\&;]+))"#;
/// The other arguments of a command, before the one that matters.
const ARGUMENTS: &str = r"\s(?:[^|;&]*?\s)?";

/// In each match, the first group that took part is a password.
static PLACES: LazyLock<Vec<Regex>> = LazyLock::new(|| {
    let patterns = [
        r#"://[^\s:/@]*:([^\s/'"]+)@"#.to_owned(),
        format!(r#"://([^\s:/@?#'"]{{{MIN_URL_TOKEN_CHARS},}}):?@"#),
        r#"\w:([^\s:/'"]+)@(?:tcp|unix)\("#.to_owned(),
        format!(r#"{SECRET_NAME}(?:\s*=|\\?":)\s*{VALUE}"#),
        format!(r"(?:^|\s)--?[\w.-]*{SECRET_NAME}\s+{VALUE}"),
        format!(r"(?i:authorization|api-?key|-token):\s*(?i:(?:bearer|basic|token)\s+)?{VALUE}"),
        format!(r"\b(?:mysql|mariadb)\w*{ARGUMENTS}-p{VALUE}"),
        format!(r"\b(?:redis|valkey)-cli{ARGUMENTS}-a\s+{VALUE}"),
        format!(r"\b(?:mongosh|mongo|cqlsh){ARGUMENTS}-p\s*{VALUE}"),
        r#"(?:\bsqlplus\s(?:-\w+\s+)*|jdbc:oracle:\w+:)\w+/([^\s/'"]+)@"#.to_owned(),
        format!(r"\bsqlcmd{ARGUMENTS}-P\s*{VALUE}"),
        format!(r#"\bcurl{ARGUMENTS}(?:-\w*u|--user)\s*['"]?[^\s:]*:{VALUE}"#),
    ];
    patterns
        .iter()
        .map(|pattern| Regex::new(pattern).expect("the patterns are constants"))
        .collect()
});

/// A whole argument that sets a secret. Its value can have any characters, because no shell splits
/// it.
static ASSIGNMENT: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(&format!(r"(?s)^[\w.-]*{SECRET_NAME}=.")).expect("the pattern is a constant")
});

/// The start of an assignment to an environment variable. Only the capitals tell such a variable
/// from other names in a command, such as the topic in `--feed tokens=tokens.jsonl`.
static VARIABLE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\b[A-Z0-9_]+=").expect("the pattern is a constant"));
/// The value at the start of a text.
static LEADING_VALUE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(&format!("^{VALUE}")).expect("the pattern is a constant"));

#[derive(Debug, Clone, Default)]
pub(super) struct Secrets {
    values: Vec<String>,
}

impl Secrets {
    /// Finds the passwords in the options and in the command, whether they come from the command
    /// line or from the file, and in the environment that the program inherits.
    pub(super) fn of(check: &ServiceOptions) -> Self {
        let mut arguments = Vec::new();
        let mut scripts = vec![check.args.command.join(" ")];
        for (name, value) in check.given.iter().cloned() {
            let is_script =
                ["observe", "reset", "drive", "break", "repair"].contains(&name.as_str());
            match value.split_once('=') {
                _ if is_script => scripts.push(value),
                Some((variable, value)) if name == "set-env" => {
                    arguments.push(assignment(variable, value));
                }
                _ => arguments.push(value),
            }
        }

        // Each argument of the program is one word, except for the script after `-c`, which is
        // already covered by `scripts`.
        if !check.args.is_shell_command {
            let words = &check.args.command;
            arguments.extend(
                words.windows(2).filter(|pair| pair[0] != "-c").map(|pair| pair[1].clone()),
            );
        }

        for (name, value) in std::env::vars_os() {
            let value = value.to_string_lossy();
            if !is_ordinary_value(&value) {
                arguments.push(assignment(&name.to_string_lossy(), &value));
            }
        }

        let mut secrets = Self::find(&arguments, &scripts);
        // A throw-away database often has the service's name as its password. The reports must
        // still name the service and its files.
        secrets.values.retain(|value| Some(value) != check.name.as_ref());
        secrets
    }

    fn find(arguments: &[String], scripts: &[String]) -> Self {
        let mut values: Vec<&str> = Vec::new();
        values.extend(arguments.iter().filter_map(|argument| assigned_secret(argument)));
        for text in arguments.iter().chain(scripts) {
            values.extend(places(text).into_iter().map(|place| &text[place]));
        }

        // A report may have only some lines of a private key, or a token without its last newline.
        let lines: Vec<_> = values.iter().flat_map(|value| value.lines()).map(str::trim).collect();
        values.extend(lines);

        values.retain(|value| {
            value.chars().count() >= MIN_SECRET_CHARS
                && !COMMON_WORDS.contains(value)
                && !is_reference(value)
        });

        // A password that is also the user name, as in `postgres://billing:billing@db`, is hidden
        // only in its place too, like the common words.
        let texts = || arguments.iter().chain(scripts);
        values.retain(|value| !texts().any(|text| text.contains(&format!("://{value}:{value}@"))));

        Self { values: values.into_iter().flat_map(spellings).collect() }
    }

    /// Returns the text without the known passwords, and without anything else that stands in the
    /// place of one.
    pub(super) fn hide(&self, text: &str) -> String {
        let mut hidden = places(text);
        for value in &self.values {
            hidden.extend(text.match_indices(value).map(|(start, _)| start..start + value.len()));
            hidden.extend(pieces_at_cuts(text, value));
        }
        hidden.sort_unstable_by_key(|place| place.start);

        let mut shown = String::new();
        let mut end = 0;
        for place in hidden {
            if place.start >= end {
                shown += &text[end..place.start];
                shown += HIDDEN;
            }
            end = end.max(place.end);
        }
        shown + &text[end..]
    }
}

/// Returns an environment variable as an argument, with its name in capitals.
fn assignment(name: &str, value: &str) -> String {
    format!("{}={value}", name.to_ascii_uppercase())
}

/// Returns the value of an argument `NAME=VALUE`, if that is a secret.
fn assigned_secret(argument: &str) -> Option<&str> {
    let (name, value) = argument.split_once('=')?;
    let is_secret = ASSIGNMENT.is_match(argument)
        || (!name.contains(char::is_whitespace) && is_secret_variable(name, value));
    is_secret.then_some(value)
}

/// Whether an environment variable is likely to hold a secret, as `STRIPE_KEY` and
/// `DB_PASSWORD_PROD` do. `KEY` must be a whole word, because of names such as `KEYSPACE`.
fn is_secret_variable(name: &str, value: &str) -> bool {
    let suggests_secret = ["SECRET", "TOKEN", "PASS"].iter().any(|part| name.contains(part))
        || name.split('_').any(|word| word == "KEY");
    suggests_secret && value.chars().count() >= MIN_VARIABLE_CHARS && !is_ordinary_value(value)
}

/// Returns where the text has only the start or the end of a password. Long records and long output
/// are shortened before they get here, and an ellipsis marks each cut.
fn pieces_at_cuts(text: &str, password: &str) -> Vec<Range<usize>> {
    let mut pieces = Vec::new();
    for (cut, ellipsis) in text.match_indices('…') {
        let after_cut = cut + ellipsis.len();
        for (middle, _) in password.char_indices() {
            let (start, end) = password.split_at(middle);
            if start.len() >= MIN_SECRET_CHARS && text[..cut].ends_with(start) {
                pieces.push(cut - start.len()..cut);
            }
            if end.len() >= MIN_SECRET_CHARS && text[after_cut..].starts_with(end) {
                pieces.push(after_cut..after_cut + end.len());
            }
        }
    }
    pieces
}

/// Whether the value of a variable is no secret, whatever its name suggests. For
/// example, `PWD` and `GOOGLE_APPLICATION_CREDENTIALS` hold paths.
fn is_ordinary_value(value: &str) -> bool {
    let path = Path::new(value);
    let is_switch = SWITCH_VALUES.iter().any(|word| word.eq_ignore_ascii_case(value));
    is_switch || (path.is_absolute() && path.exists())
}

/// A program may print a password as JSON, or after it has decoded a URL.
fn spellings(password: &str) -> BTreeSet<String> {
    let json = serde_json::Value::from(password).to_string();
    let decoded = percent_decode_str(password).decode_utf8_lossy().into_owned();
    BTreeSet::from([password.to_owned(), json[1..json.len() - 1].to_owned(), decoded])
}

/// Returns where the text has passwords.
fn places(text: &str) -> Vec<Range<usize>> {
    let mut places = Vec::new();
    for found in PLACES.iter().flat_map(|pattern| pattern.captures_iter(text)) {
        let Some(value) = found.iter().skip(1).flatten().next() else { continue };
        // In `psql --password -h db` and `psql --no-password db`, the option has no value.
        let is_next_option =
            found[0].ends_with(&format!(" {}", value.as_str())) && value.as_str().starts_with('-');
        let has_no_value = found[0].contains("--no-") || is_next_option;
        // `PWD` is the password in a connection string for ODBC, but a shell's working directory.
        let is_directory = found[0].starts_with("PWD=") && is_ordinary_value(value.as_str());
        if !has_no_value && !is_directory && !is_reference(value.as_str()) {
            places.push(value.range());
        }
    }

    places.extend(values_of_secret_variables(text));
    places
}

/// Returns where the text sets secret variables, as in `docker run -e STRIPE_KEY=…`.
fn values_of_secret_variables(text: &str) -> Vec<Range<usize>> {
    let mut places = Vec::new();
    for variable in VARIABLE.find_iter(text) {
        let start = variable.end();
        let Some(found) = LEADING_VALUE.captures(&text[start..]) else { continue };
        let Some(value) = found.iter().skip(1).flatten().next() else { continue };

        let name = variable.as_str().trim_end_matches('=');
        if is_secret_variable(name, value.as_str()) && !is_reference(value.as_str()) {
            places.push(start + value.start()..start + value.end());
        }
    }
    places
}

/// Whether a value only says where the password is, as `$DB_PASSWORD` and `{sasl.password}` do.
fn is_reference(value: &str) -> bool {
    let is_variable = |name: &str| {
        name.chars().all(|letter| letter.is_ascii_uppercase() || "_0123456789".contains(letter))
    };
    let is_shell_reference = value
        .strip_prefix('$')
        .is_some_and(|rest| rest.starts_with(['{', '(']) || is_variable(rest));
    is_shell_reference || value == "{sasl.password}"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_40_password_is_hidden_in_its_place_and_wherever_it_is_repeated() {
        let places = [
            "psql postgres://billing:…@{db}/billing",
            "redis://:…@cache",
            "./billing --dsn billing:…@tcp({db})/billing",
            "jdbc:postgresql://{db}/billing?user=a&password=…&ssl=false",
            "PGPASSWORD=… psql -c 'select 1'",
            "psql 'host=db password = …'",
            "Server=db;Pwd=…;",
            "docker run -e DB_PASS='…' image",
            "java -Dspring.datasource.password=… -jar a.jar",
            r#"PlainLoginModule required username="a" password="…";"#,
            r#"./billing --config '{"apiKey": "…"}'"#,
            "./billing --db-password … --verbose",
            "./billing -token …",
            "mysql -h {db.host} -u root -p… shop",
            "redis-cli -p 6379 -a … flushall",
            "mongosh -u a -p …",
            "sqlcmd -U sa -P …",
            "sqlplus -s scott/…@db",
            "jdbc:oracle:thin:scott/…@db:1521/shop",
            "DB_PW=… ./billing",
            "curl -su admin:… localhost",
            "curl -H 'Authorization: Bearer …' localhost",
        ];
        for place in places {
            for password in ["hunter2", "p@ss-w0rd!", "$ecret+1="] {
                let fill = |value: &str| place.replace('…', value);
                let secrets = Secrets::find(&[], &[fill(password)]);
                assert_eq!(secrets.hide(&fill(password)), fill(HIDDEN));
                assert_eq!(
                    secrets.hide(&format!("login with {password} failed")),
                    "login with [hidden] failed",
                    "{place}"
                );
            }
        }
    }

    #[test]
    fn check_40_variable_is_hidden_if_its_name_suggests_a_secret_and_its_value_is_long() {
        let secret_names = "KEY STRIPE_KEY KEY_1 SIGNING_KEY_OLD SECRET_KEY_BASE DB_PASSWORD_PROD \
            PASSCODE TOKENS MY_SECRETS";
        let other_names = "STRIPE KEYSPACE MONKEY SORT_KEYS A_HOTKEY_B";
        let places = [
            "NAME=… ./billing",
            "docker run --env=NAME='…' image",
            r#"OPTIONS="NAME=…" ./billing"#,
        ];

        for (names, suggests_secret) in [(secret_names, true), (other_names, false)] {
            for name in names.split(' ') {
                for value in ["sk_1234", "sk_12345"] {
                    let shown = if suggests_secret && value.len() >= 8 { HIDDEN } else { value };
                    let inherited = Secrets::find(&[assignment(&name.to_lowercase(), value)], &[]);
                    assert_eq!(inherited.hide(value), shown, "{name}");

                    for place in places {
                        let fill = |value| place.replace("NAME", name).replace('…', value);
                        let secrets = Secrets::find(&[], &[fill(value)]);
                        assert_eq!(secrets.hide(&fill(value)), fill(shown));
                        assert_eq!(secrets.hide(value), shown, "{}", fill(value));
                    }
                }
            }
        }
    }

    #[test]
    fn check_40_user_of_a_url_without_a_password_is_hidden_if_it_is_long() {
        for place in ["https://…@sentry.example/1", "https://…:@api.example"] {
            for (user, shown) in
                [("0123456789abcde", "0123456789abcde"), ("0123456789abcdef", HIDDEN)]
            {
                let url = place.replace('…', user);
                let secrets = Secrets::find(std::slice::from_ref(&url), &[]);
                assert_eq!(secrets.hide(&url), place.replace('…', shown));
                assert_eq!(secrets.hide(user), shown);
            }
        }

        let url = "postgres://billing_service_user:hunter2@db";
        assert_eq!(Secrets::default().hide(url), url.replace("hunter2", HIDDEN));
    }

    #[test]
    fn check_40_whole_value_of_a_secret_argument_is_hidden() {
        let argument = "DB_PASSWORD=it's a & b".to_owned();
        assert_eq!(
            Secrets::find(std::slice::from_ref(&argument), &[]).hide(&argument),
            "DB_PASSWORD=[hidden]"
        );
    }

    #[test]
    fn check_40_password_is_hidden_wherever_a_text_is_cut() {
        let token = "abababab-0123456789";
        let secrets = Secrets::find(&[format!("API_TOKEN={token}")], &[]);
        for middle in MIN_SECRET_CHARS..=token.len() - MIN_SECRET_CHARS {
            let (start, end) = token.split_at(middle);
            assert_eq!(secrets.hide(&format!("401 for {start}…")), "401 for [hidden]…");
            assert_eq!(secrets.hide(&format!("…{end} is wrong")), "…[hidden] is wrong");
        }
    }

    #[test]
    fn check_40_text_without_a_password_stays() {
        let texts = [
            r#"PGPASSWORD="$DB_PASSWORD" psql --no-password shop"#,
            "psql --password -h db postgres://billing:${DB_PASSWORD}@db",
            "--set-env KAFKA_PASSWORD={sasl.password} --feed tokens=tokens.jsonl --key-separator \
             : --password-file /run/a",
            "docker run -p 80:80 postgres:15@sha256:abcd http://api:8080/users/a@b",
            "STRIPE_KEY=$STRIPE_TEST_KEY TOKEN_MODE=required curl http://accounts.example.org?a@b",
            "password authentication failed; 3 faults passed",
        ];
        for text in texts {
            assert_eq!(Secrets::find(&[], &[text.to_owned()]).hide(text), text);
        }
    }

    #[test]
    fn check_40_common_word_is_hidden_only_in_its_place() {
        for word in ["postgres", "billing"] {
            let url = format!("postgres://{word}:{word}@db/{word}");
            let secrets = Secrets::find(std::slice::from_ref(&url), &[]);
            assert_eq!(secrets.hide(&url), format!("postgres://{word}:[hidden]@db/{word}"));
        }
    }

    #[test]
    fn check_40_password_is_also_hidden_as_json_and_decoded() {
        let arguments = [r#"DB_PASSWORD=a"b\c"#, "postgres://u:p%40ss@db"].map(str::to_owned);
        assert_eq!(
            Secrets::find(&arguments, &[]).hide(r#"["a\"b\\c", "p@ss"]"#),
            r#"["[hidden]", "[hidden]"]"#
        );
    }
}
