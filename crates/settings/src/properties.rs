//! The format of Java's properties files. Java: `Properties.load`.

use std::{error, fmt, mem};

const BLANKS: [char; 3] = [' ', '\t', '\u{c}'];

/// A `\u` is not followed by four hexadecimal digits. The text does not repeat the setting, which
/// may be a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MalformedEscape {
    /// The line in which the setting begins, from 1.
    pub line: usize,
}

impl fmt::Display for MalformedEscape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let advice = r"write `\\` for each backslash, as in `C:\\users\\me`";
        write!(
            f,
            r"the setting in line {} has `\u` without four hexadecimal digits: {advice}",
            self.line
        )
    }
}

impl error::Error for MalformedEscape {}

/// Returns the names and values, in order. Half of a surrogate pair becomes U+FFFD, because only a
/// Java string can hold it.
///
/// # Errors
/// Where Java refuses the text.
pub fn parse(text: &str) -> Result<Vec<(String, String)>, MalformedEscape> {
    let mut properties = Vec::new();
    for (line, setting) in logical_lines(text) {
        let (key, value) = split(&setting);
        let (Some(key), Some(value)) = (unescape(key), unescape(value)) else {
            return Err(MalformedEscape { line });
        };
        properties.push((key, value));
    }
    Ok(properties)
}

/// Returns the text of each setting, with the number of its first line. Joins continued lines, but
/// does not replace escapes.
fn logical_lines(text: &str) -> Vec<(usize, String)> {
    let mut settings = Vec::new();
    let mut setting = String::new();
    let mut first_number = 0;
    let mut rest = text;
    let mut number = 0;

    while !rest.is_empty() {
        let (line, after) = rest.split_once(['\r', '\n']).unwrap_or((rest, ""));
        rest = rest[line.len()..].strip_prefix("\r\n").unwrap_or(after);
        number += 1;

        let line = line.trim_start_matches(BLANKS);
        if setting.is_empty() {
            if line.is_empty() || line.starts_with(['#', '!']) {
                continue;
            }
            first_number = number;
        }

        // An even number of backslashes at the end are only escaped backslashes.
        let backslashes = line.len() - line.trim_end_matches('\\').len();
        let is_continued = backslashes % 2 == 1;
        setting.push_str(&line[..line.len() - usize::from(is_continued)]);
        // In Java, a last line with only a backslash is a setting with an empty name, unless CR and
        // LF follow.
        if !is_continued || after.is_empty() {
            settings.push((first_number, mem::take(&mut setting)));
        }
    }

    if !setting.is_empty() {
        settings.push((first_number, setting));
    }
    settings
}

/// The key ends at the first `=`, `:` or blank that is not escaped.
fn split(setting: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = setting.find(|c| {
        let ends = !is_escaped && (matches!(c, '=' | ':') || BLANKS.contains(&c));
        is_escaped = c == '\\' && !is_escaped;
        ends
    });

    let (key, rest) = setting.split_at(end.unwrap_or(setting.len()));
    let rest = rest.trim_start_matches(BLANKS);
    (key, rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(BLANKS))
}

/// Replaces the escapes in a key or a value. An escape is one unit of UTF-16, so a character such
/// as an emoji takes two of them.
fn unescape(text: &str) -> Option<String> {
    let mut units = Vec::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let escaped = if c == '\\' { chars.next() } else { None };
        let c = match escaped {
            Some('t') => '\t',
            Some('n') => '\n',
            Some('r') => '\r',
            Some('f') => '\u{c}',
            Some('u') => {
                let unit =
                    (0..4).try_fold(0, |unit, _| Some(unit * 16 + chars.next()?.to_digit(16)?))?;
                units.push(u16::try_from(unit).ok()?);
                continue;
            }
            Some(escaped) => escaped,
            None => c,
        };
        units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
    }
    Some(String::from_utf16_lossy(&units))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values are those of `java.util.Properties.load`. A test in `interop` compares
    /// random files.
    #[test]
    fn properties_are_parsed_like_in_java() {
        for (text, expected) in [
            ("a=b", vec![("a", "b")]),
            ("a : b c ", vec![("a", "b c ")]),
            ("a b=c", vec![("a", "b=c")]),
            ("  # no\n\n! no\na", vec![("a", "")]),
            (r"a\=b=c\\", vec![("a=b", r"c\")]),
            (r"a=\u0041\tb\q", vec![("a", "A\tbq")]),
            ("a=b,\\\n   #c\r\nd=e", vec![("a", "b,#c"), ("d", "e")]),
            ("a=b\\\\\nc=d", vec![("a", "b\\"), ("c", "d")]),
            ("=v", vec![("", "v")]),
            (r"a=\ud83d\ude00", vec![("a", "😀")]),
            ("#no\ra=b\\\r\u{c}c\rd=e", vec![("a", "bc"), ("d", "e")]),
            ("\\\n#no\na=b\\", vec![("a", "b")]),
        ] {
            let expected: Vec<_> =
                expected.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
            assert_eq!(parse(text), Ok(expected), "{text:?}");
        }
    }

    #[test]
    fn malformed_escape_is_refused_with_its_line() {
        for value in [r"C:\users\me", r"\u+041", r"\u004"] {
            let text = format!("# \\u\r\n\ra=b\\\n  c\nd={value}");
            assert_eq!(parse(&text), Err(MalformedEscape { line: 5 }), "{value}");
        }
    }
}
