//! [`Search`]: terms such as `us mag>=4.5 place:"Mill Creek" header.trace-id:7f3 -test`. It runs no
//! code of the user.

use std::cmp::Ordering::{self, Equal, Greater, Less};

use regex::bytes::{Regex, RegexBuilder};

use super::decimal::Decimal;
use super::fields::{Content, FieldPath};

const MAX_TERMS: usize = 32;
/// The size limit of a term's compiled regex, and of that regex's DFA cache (behaviour ui_06).
const MAX_FINDER_BYTES: usize = 512 << 10;
/// The operators, each with the comparison results that it accepts. `:` has none, because it
/// searches for a substring.
const OPERATORS: [(&str, &[Ordering]); 8] = [
    ("==", &[Equal]),
    ("!=", &[Less, Greater]),
    ("<=", &[Less, Equal]),
    (">=", &[Greater, Equal]),
    ("<", &[Less]),
    (">", &[Greater]),
    ("=", &[Equal]),
    (":", &[]),
];

/// Terms that all must match.
pub(super) struct Search(Vec<Term>);

struct Term {
    is_negated: bool,
    subject: Subject,
    /// The comparison results that the operator accepts. Empty for a substring search.
    orders: &'static [Ordering],
    text: String,
    ignores_case: bool,
    /// Finds `text`.
    finder: Regex,
    /// Finds the whole term as text, for a record that lacks the field. That way, `user:42` also
    /// finds a record whose key is `user:42`.
    whole_term: Regex,
}

/// A term that is split at its operator.
struct SplitTerm<'a> {
    subject: Subject,
    orders: &'static [Ordering],
    /// The input after the operator, including any further terms.
    operand: &'a str,
    /// Whether the term looks like pasted JSON, where `,` and `}` also end it.
    is_json_member: bool,
}

enum Subject {
    Anywhere,
    Key,
    Header(String),
    Field(String),
}

impl Search {
    pub(super) fn parse(text: &str, ignores_case: bool) -> Result<Self, String> {
        let mut terms = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            if terms.len() == MAX_TERMS {
                return Err(format!("a search can have at most {MAX_TERMS} terms"));
            }
            let (term, after) = Term::parse(rest, ignores_case)?;
            terms.push(term);
            rest = after.trim_start();
        }

        // JSON is parsed only for records that pass the other terms.
        terms.sort_by_key(|term| matches!(term.subject, Subject::Field(_)));
        Ok(Self(terms))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a term looks at the key.
    pub(super) fn reads_key(&self) -> bool {
        self.0.iter().any(|term| !matches!(term.subject, Subject::Header(_)))
    }

    /// Whether a term looks at the value.
    pub(super) fn reads_value(&self) -> bool {
        self.0.iter().any(|term| matches!(term.subject, Subject::Anywhere | Subject::Field(_)))
    }

    pub(super) fn matches(&self, content: Content<'_>) -> bool {
        self.0.iter().all(|term| term.is_in(content) != term.is_negated)
    }
}

impl Term {
    /// Returns the first term, and the text after it.
    fn parse(input: &str, ignores_case: bool) -> Result<(Self, &str), String> {
        let (is_negated, input) = match input.strip_prefix('-') {
            Some(rest) => (true, rest),
            None => (false, input),
        };

        let SplitTerm { subject, orders, operand, is_json_member } = split_at_operator(input);
        let has_operator = operand.len() < input.len();

        let is_separator = |c: char| c.is_whitespace() || (is_json_member && ",}".contains(c));
        let (text, rest) = if operand.starts_with('"') {
            split_quoted(operand)?
        } else {
            let (text, rest) =
                operand.split_at(operand.find(is_separator).unwrap_or(operand.len()));
            let term = &input[..input.len() - rest.len()];
            check_unquoted(text, term, has_operator)?;
            (text.to_owned(), rest)
        };

        let finder = text_finder(&text, ignores_case)?;
        let whole_term = match subject {
            Subject::Field(_) => text_finder(&input[..input.len() - rest.len()], ignores_case)?,
            _ => finder.clone(),
        };

        Ok((
            Self { is_negated, subject, orders, text, ignores_case, finder, whole_term },
            rest.trim_start_matches(is_separator),
        ))
    }

    fn is_in(&self, content: Content<'_>) -> bool {
        let accepts =
            |bytes: Option<&[u8]>| bytes.is_some_and(|bytes| self.accepts(bytes, self.orders));
        match &self.subject {
            Subject::Anywhere => is_anywhere(&self.finder, content),
            Subject::Key => accepts(content.key),
            Subject::Header(name) => content.record.headers.iter().any(|header| {
                let key = header.key.as_bytes();
                let name = name.as_bytes();
                let has_name = key == name || (self.ignores_case && key.eq_ignore_ascii_case(name));
                has_name && accepts(header.value.as_deref())
            }),
            Subject::Field(path) => {
                let mut has_field = false;
                let mut is_match = false;
                content.visit_fields(
                    FieldPath { text: path, ignores_case: self.ignores_case },
                    &mut |json| {
                        has_field = true;
                        is_match |= self.accepts_json(json);
                    },
                );
                if has_field {
                    return is_match;
                }

                // If the record has no field called `value`, `value:abc` means the record's whole
                // value.
                is_anywhere(&self.whole_term, content)
                    || (path == "value" && accepts(content.value))
            }
        }
    }

    /// Compares the JSON text of a field with the term.
    fn accepts_json(&self, json: &str) -> bool {
        let both_are_numbers = || Decimal::parse(json).and(Decimal::parse(&self.text)).is_some();

        match json.strip_prefix('"').and_then(|text| text.strip_suffix('"')) {
            Some(text) if text.contains('\\') => serde_json::from_str::<String>(json)
                .is_ok_and(|text| self.accepts(text.as_bytes(), self.orders)),
            Some(text) => self.accepts(text.as_bytes(), self.orders),
            // For a number, `:` means equality, so that `id:7` does not find 17.
            None if self.orders.is_empty() && Decimal::parse(json).is_some() => {
                self.accepts(json.as_bytes(), &[Equal])
            }
            // If the field is not a string, then `<`, `<=`, `>`, `>=` and `!=` apply only to
            // numbers. Otherwise `null` would be compared as text, and would be later than any
            // date.
            None if self.orders.iter().any(|order| order.is_ne()) && !both_are_numbers() => false,
            None => self.accepts(json.as_bytes(), self.orders),
        }
    }

    /// A number is compared only with numbers. Other text is compared letter by letter, which sorts
    /// ISO dates.
    fn accepts(&self, bytes: &[u8], orders: &[Ordering]) -> bool {
        if orders.is_empty() {
            return self.finder.is_match(bytes);
        }

        let order = match Decimal::parse(&self.text) {
            Some(wanted) => str::from_utf8(bytes)
                .ok()
                .and_then(Decimal::parse)
                .map(|number| number.compare(&wanted)),
            None => Some(match str::from_utf8(bytes) {
                Ok(text) if self.ignores_case => lower_case(text).cmp(lower_case(&self.text)),
                _ => bytes.cmp(self.text.as_bytes()),
            }),
        };
        order.is_some_and(|order| orders.contains(&order))
    }
}

/// Splits the first term of `input`. It is a comparison such as `mag>=4.5`, pasted JSON such as
/// `"status": "paid",`, or else a plain word.
fn split_at_operator(input: &str) -> SplitTerm<'_> {
    let member = input
        .strip_prefix('"')
        .and_then(|rest| rest.split_once("\":"))
        .filter(|(name, _)| !name.contains(['"', '\\']));
    let is_json_member = member.is_some();

    let name_length =
        input.find(|c: char| !c.is_alphanumeric() && !"_-.@$".contains(c)).unwrap_or(input.len());
    let (name, after_name) = input.split_at(name_length);

    // `10:42` and `https://example.com` are plain words, despite their colons.
    let is_name = name.starts_with(|c: char| !c.is_ascii_digit()) && !after_name.starts_with("://");
    if is_name
        && let Some(&(sign, orders)) =
            OPERATORS.iter().find(|(sign, _)| after_name.starts_with(sign))
    {
        let operand = &after_name[sign.len()..];
        return SplitTerm { subject: Subject::named(name), orders, operand, is_json_member };
    }

    if let Some((name, value)) = member
        && !value.starts_with(['{', '['])
    {
        let subject = Subject::Field(format!(".{name}"));
        return SplitTerm {
            subject,
            orders: &[Equal],
            operand: value.trim_start(),
            is_json_member,
        };
    }

    SplitTerm { subject: Subject::Anywhere, orders: &[], operand: input, is_json_member }
}

/// Returns the value of the JSON string at the start of `operand`, and the text after it.
fn split_quoted(operand: &str) -> Result<(String, &str), &'static str> {
    let mut strings = serde_json::Deserializer::from_str(operand).into_iter::<String>();
    let Some(Ok(text)) = strings.next() else {
        return Err(r#"a quoted text is not closed: end it with ", and write \" and \\ in it"#);
    };
    Ok((text, &operand[strings.byte_offset()..]))
}

/// Checks the `text` of a term, if it has no quotes. `term` is the whole term, for the error.
fn check_unquoted(text: &str, term: &str, is_after_operator: bool) -> Result<(), String> {
    let is_operator = OPERATORS.iter().any(|(sign, _)| *sign == text);
    if text.is_empty() || is_operator {
        return Err(
            "a term lacks its value: write it without spaces, such as mag>=4.5, or in quotes"
                .to_owned(),
        );
    }

    if let Some(advice) = foreign_syntax(text, is_after_operator) {
        return Err(format!(
            "the search does not understand {term}: {advice}. To find these characters, put them \
             in quotes"
        ));
    }
    Ok(())
}

/// Returns advice if an unquoted text looks like the syntax of other search tools, such as `OR` or
/// a wildcard. This search would take it literally, and silently find nothing.
fn foreign_syntax(text: &str, is_after_operator: bool) -> Option<&'static str> {
    let is_regex =
        text.len() > 2 && text.starts_with('/') && (text.ends_with('/') || text.ends_with("/i"));

    Some(match text {
        _ if is_regex || (is_after_operator && text.starts_with('~')) => {
            "it has no regular expressions"
        }
        _ if text.starts_with('*') || text.ends_with('*') => {
            "it has no wildcards, and a word also finds a part of a text"
        }
        _ if is_after_operator && text.starts_with(['<', '>', '=']) => {
            "the operators are : = != < <= > >="
        }
        _ if is_after_operator => return None,
        "OR" | "or" | "||" | "|" => "all terms must match, so search for one after the other",
        "AND" | "&&" => "all terms must match anyway, so leave it out",
        "NOT" => "write -word for the records without a word",
        _ if text.starts_with('(') => "it has no parentheses",
        _ => return None,
    })
}

/// Finds `text`, even if it is written with JSON's escapes. By default, Python writes `é` as
/// `\u00e9`, and .NET as `\u00E9`.
fn text_finder(text: &str, ignores_case: bool) -> Result<Regex, String> {
    let pattern: String = text.chars().map(|letter| letter_pattern(letter, ignores_case)).collect();

    let mut builder = RegexBuilder::new(&pattern);
    builder
        .case_insensitive(ignores_case)
        .size_limit(MAX_FINDER_BYTES)
        .dfa_size_limit(MAX_FINDER_BYTES);
    builder.build().map_err(|_| "a term is too long: search for a part of it".to_owned())
}

/// Returns the regex for one letter. For `é`, that is `(?:é|\\u(?i:00e9))`.
fn letter_pattern(letter: char, ignores_case: bool) -> String {
    let plain = regex::escape(letter.encode_utf8(&mut [0; 4]));
    if letter.is_ascii() {
        return plain;
    }

    // The regex can ignore the case of a plain letter, but it does not know that `\u00c9` is the
    // upper case of `\u00e9`. So list the escapes of the other cases too.
    let mut alternatives = vec![plain];
    if ignores_case {
        let cases = letter.to_lowercase().chain(letter.to_uppercase());
        alternatives.extend(cases.filter(|other| *other != letter).map(escape_pattern));
    }
    alternatives.push(escape_pattern(letter));
    format!("(?:{})", alternatives.join("|"))
}

/// Returns the regex for a letter's JSON escape, which has one `\uXXXX` for each UTF-16 unit.
fn escape_pattern(letter: char) -> String {
    letter
        .encode_utf16(&mut [0; 2])
        .iter()
        .flat_map(|unit| [r"\\u".to_owned(), format!("(?i:{unit:04x})")])
        .collect()
}

fn lower_case(text: &str) -> impl Iterator<Item = char> {
    text.chars().flat_map(char::to_lowercase)
}

fn is_anywhere(finder: &Regex, content: Content<'_>) -> bool {
    let is_in = |bytes: Option<&[u8]>| bytes.is_some_and(|bytes| finder.is_match(bytes));
    is_in(content.value)
        || is_in(content.key)
        || content
            .record
            .headers
            .iter()
            .any(|header| is_in(Some(header.key.as_bytes())) || is_in(header.value.as_deref()))
}

impl Subject {
    /// A leading dot names a field: `.key` is the field `key` of the value.
    fn named(name: &str) -> Self {
        match name.strip_prefix("header.") {
            Some(header) => Self::Header(header.to_owned()),
            None if name == "key" => Self::Key,
            None => Self::Field(name.to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use milena::ConsumerRecord;

    use super::*;

    fn matches(search: &str, value: &str) -> bool {
        let mut record = ConsumerRecord::new("t", 0, 0);
        record.key = Some("us7".into());
        record.value = Some(value.to_owned().into());
        Search::parse(search, true).unwrap().matches(Content::of(&record))
    }

    #[test]
    fn ui_41_case_is_ignored_unless_asked() {
        let mut record = ConsumerRecord::new("t", 0, 0);
        record.key = Some(r#"{"Id":"Ab"}"#.into());
        record.value = Some(r#"{"city":"K\u00f6ln","net":"Émile","key":{"Id":"Cd"}}"#.into());
        let is_found = |search, ignores_case| {
            Search::parse(search, ignores_case).unwrap().matches(Content::of(&record))
        };
        for search in
            ["KÖLN", "city:köln", "CITY:Köln", "net=émile", "key:AB", "key.id=ab", ".key.Id=cd"]
        {
            assert!(is_found(search, true) && !is_found(search, false), "{search}");
        }
        assert!(is_found("Köln net=Émile key.Id=Ab .key.Id=Cd -key.Id=Cd", false));
    }

    #[test]
    fn ui_33_syntax_of_other_searches_is_refused() {
        for search in [
            "us OR ak",
            "us or ak",
            "a || b",
            "a AND b",
            "NOT a",
            "/^us/",
            "place:/mill/i",
            "us*",
            "id:*",
            "(a b)",
            "net=~us",
            "mag:>4",
            "mag=>4",
        ] {
            let error = Search::parse(search, true).err().unwrap_or_default();
            assert!(error.contains("does not understand"), "{search}: {error}");
        }
        assert!(matches(r#""OR" "/a/" /a/b not state:OR 2*3 f(x)"#, "state:OR /a/b not 2*3 f(x)"));
    }

    #[test]
    fn terms_select_records() {
        let value = r#"{"mag":4.50,"place":"Mill Creek","a":[1,{"b":17},{"b":null}],"d":1,"d":2,"x.y":"\u00e9","key":"10:42"}"#;
        let found = [
            "",
            "us mag>=4.5 -test",
            r#"place:"Mill Creek" key=us7"#,
            "mag:4.5",
            "a.b=17",
            "d=1 d=2",
            "x.y:é",
            ".key:10",
            "10:42",
            "place<N",
            "-no:1",
        ];
        for search in found {
            assert!(matches(search, value), "{search}");
        }

        let not_found = [
            "mag>4.5",
            "us -Mill",
            "key:Mill",
            "a.b:7",
            "a.b>17",
            "place=Mill",
            "place>1",
            "header.a:us",
            "ma:4.5",
        ];
        for search in not_found {
            assert!(!matches(search, value), "{search}");
        }
    }

    #[test]
    fn incomplete_terms_are_refused() {
        for search in ["mag>=", "mag >= 4", "place:\"Mill", "-", &"a ".repeat(MAX_TERMS + 1)] {
            assert!(Search::parse(search, true).is_err(), "{search}");
        }
    }

    #[test]
    fn deep_json_does_not_overflow_the_stack() {
        assert!(!matches("a=1", &"[".repeat(1_000_000)));
    }

    #[test]
    fn pasted_text_finds_its_record() {
        for (search, found, other) in [
            ("user:42", "user:42", r#"{"user":1,"a":"user:42"}"#),
            ("level=ERROR msg", "level=ERROR x msg", "level=INFO msg=ERROR"),
            ("value:paid", "is paid", "open"),
            (
                r#""status":"paid""#,
                r#"{"a":{"status":"paid"}}"#,
                r#"{"status":"unpaid","previous":"paid"}"#,
            ),
            (r#""a": 1, "b": "x"}"#, r#"{"a":1,"b":"x"}"#, r#"{"a":12,"b":"x"}"#),
            (r#""a":[1,2]"#, r#"{"a":[1,2]}"#, r#"{"a":[1,3]}"#),
        ] {
            assert!(matches(search, found) && !matches(search, other), "{search}");
        }
    }

    #[test]
    fn equality_has_the_signs_of_a_program() {
        let value = r#"{"mag":2,"net":"us"}"#;
        assert!(matches("mag==2.0 mag!=3 net!=ak key!=us", value));
        assert!(!matches("mag==3", value) && !matches("net!=us", value));
    }

    #[test]
    fn word_is_found_in_escaped_json() {
        for value in [r#""Köln😀""#, r#""K\u00f6ln\ud83d\ude00""#, r#""K\u00F6ln\uD83D\uDE00""#]
        {
            assert!(
                matches("Köln😀", value) && !matches("-Köln", value) && !matches("Käln", value),
                "{value}"
            );
        }
    }

    #[test]
    fn only_strings_are_compared_with_a_date() {
        assert!(!matches("t>2026-01-01", r#"{"t":null,"t":true,"t":{},"t":3}"#));
        assert!(matches("t>2026-01-01 u=null", r#"{"t":"2026-02-01","u":null}"#));
    }

    #[test]
    fn fields_are_found_after_a_schema_id() {
        assert!(matches("id:5", "\0\0\0\0\x07{\"id\":5}"));
    }
}
