//! What an error may repeat of a setting that was refused.
//!
//! Errors end up in logs and in bug reports. An invalid setting is often text in the wrong place: a
//! URL with a password in `bootstrap.servers`, or two lines of a file that a backslash has joined.
//! So the name of a setting does not tell whether its value is a secret, and an error repeats only
//! text whose form rules that out.

const HIDDEN: &str = "[hidden]";

/// Text of at most this many characters is too short for a password.
const SHORT_TEXT_MAX: usize = 3;
/// Enough for a port, and for most numbers that are just outside of their range.
const DIGITS_MAX: usize = 5;

/// Returns an invalid value if it is very short, a small number or a boolean. Otherwise returns
/// `[hidden]`.
pub fn printable_value(value: &str) -> &str {
    let value = value.trim();
    let digits = value.strip_prefix('-').unwrap_or(value);
    let is_small_number =
        digits.len() <= DIGITS_MAX && digits.bytes().all(|byte| byte.is_ascii_digit());
    let is_boolean = value.eq_ignore_ascii_case("true") || value.eq_ignore_ascii_case("false");

    if value.chars().count() <= SHORT_TEXT_MAX || is_small_number || is_boolean {
        value
    } else {
        HIDDEN
    }
}

/// Returns an unknown name if it has the form `some.name` or `SOME_NAME`, or could be printed as a
/// value. Otherwise returns `[hidden]`.
///
/// In a properties file without `\` at the line ends, a password or a line of a private key is read
/// as a name.
pub fn printable_name(name: &str) -> &str {
    let is_dotted = name.split_once('.').is_some_and(|(first, rest)| {
        first.bytes().all(|byte| byte.is_ascii_lowercase())
            && rest.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
    });
    let is_variable = name.contains('_')
        && name.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_'));

    if is_dotted || is_variable { name } else { printable_value(name) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_harmless_text_is_printed() {
        for value in ["", "al", "-2", "70000", "TRUE"] {
            assert_eq!(printable_value(value), value);
        }
        for value in ["admin", "123456", "ada:secret@kafka:9092", "1 sasl.password=secret"] {
            assert_eq!(printable_value(value), HIDDEN);
        }
        for name in ["linger.msec", "listener.name.SASL_SSL.x", "LINGER_MS"] {
            assert_eq!(printable_name(name), name);
        }
        for name in
            ["hunter2", "eyJhbGci.eyJzdWIi.c2ln", "sasl.password:secret", "sasl.password secret"]
        {
            assert_eq!(printable_name(name), HIDDEN);
        }
    }
}
