//! The regular expressions that clients send, in the syntax of RE2.
//!
//! `regex-lite` matches in linear time like RE2, and has nearly the same syntax. This file
//! translates the differences. Topic names are ASCII, so only the Unicode classes that can match
//! them are supported: letters, numbers and punctuation.

use regex_lite::{Regex, RegexBuilder};

/// The longest string that the key of a record can hold.
const MAX_PATTERN_BYTES: usize = i16::MAX as usize;
/// Limits the time to compile a pattern, and to match a name.
const MAX_COMPILED_BYTES: usize = 2 << 20;
/// RE2's limit for `x{n,m}`.
const MAX_REPEAT: u32 = 1_000;

/// Compiles a pattern that must match a whole name.
///
/// # Errors
/// The reason why the pattern is invalid.
pub(crate) fn compile_pattern(pattern: &str) -> Result<Regex, String> {
    if pattern.len() > MAX_PATTERN_BYTES {
        return Err(format!("it is longer than {MAX_PATTERN_BYTES} bytes"));
    }

    let compile = |pattern: &str| {
        RegexBuilder::new(pattern)
            .size_limit(MAX_COMPILED_BYTES)
            .build()
            .map_err(|error| error.to_string())
    };
    let pattern = translate(pattern)?;

    // Compile the pattern alone first, because the parentheses below would make `a)(b` valid.
    let alone = compile(&pattern)?;

    // With the flag `x`, which RE2 lacks, a comment in the pattern can hide a capturing group from
    // `translate`.
    if alone.captures_len() > 1 {
        return Err("unsupported syntax of a group".to_owned());
    }

    compile(&format!(r"\A(?:{pattern})\z"))
}

fn translate(mut rest: &str) -> Result<String, String> {
    let mut translated = String::new();
    while !rest.is_empty() {
        if let Some(operator) = take_repetition(&mut rest)? {
            if take_repetition(&mut rest)?.is_some() {
                return Err("invalid nested repetition operator".to_owned());
            }
            translated += operator;
        } else if take_prefix(&mut rest, r"\Q") {
            let (quoted, after) = rest.split_once(r"\E").unwrap_or((rest, ""));
            translated += &regex_lite::escape(quoted);
            rest = after;
        } else if let Some(class) = take_unicode_class(&mut rest)? {
            translated += &format!("[{class}]");
        } else if take_capture_start(&mut rest) {
            // Make the group non-capturing. Matching takes memory for each pair of a state and a
            // capturing group: gigabytes for a pattern of 32 KB.
            translated += "(?:";
        } else if take_prefix(&mut rest, "[") {
            translated += &take_class(&mut rest)?;
        } else {
            translated += &take_character(&mut rest, "{");
        }
    }
    Ok(translated)
}

/// Takes `(`, `(?P<name>` or `(?<name>`.
fn take_capture_start(rest: &mut &str) -> bool {
    let Some(named) = rest.strip_prefix("(?P<").or_else(|| rest.strip_prefix("(?<")) else {
        return !rest.starts_with("(?") && take_prefix(rest, "(");
    };

    let after_name = named.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
    let has_name = after_name.len() < named.len();
    if has_name && let Some(after) = after_name.strip_prefix('>') {
        *rest = after;
        return true;
    }
    false
}

/// Takes a character class after its `[`. RE2 has no nested classes and no set operations.
fn take_class(rest: &mut &str) -> Result<String, String> {
    let start = if take_prefix(rest, "^") { "[^" } else { "[" };
    let mut items = String::new();

    // A `]` at the start is a literal, so it does not close the class.
    while items.is_empty() || !take_prefix(rest, "]") {
        if rest.is_empty() {
            return Err("missing closing ]".to_owned());
        } else if let Some((name, after)) =
            rest.strip_prefix("[:").and_then(|rest| rest.split_once(":]"))
        {
            items += &format!("[:{name}:]");
            *rest = after;
        } else if let Some(class) = take_unicode_class(rest)? {
            items += &class;
        } else {
            let first = take_character(rest, "[]&~-");
            items += &first;
            // The hyphen in `[\w-.]` and in `[a-]` is not a range.
            let is_class = [r"\d", r"\D", r"\s", r"\S", r"\w", r"\W"].contains(&first.as_str());
            if !is_class && !rest.starts_with("-]") && take_prefix(rest, "-") {
                items += &format!("-{}", take_character(rest, "[]&~-"));
            }
        }
    }

    Ok(format!("{start}{items}]"))
}

/// Takes one character or escape sequence. Adds a backslash to the characters in `literals`.
fn take_character(rest: &mut &str, literals: &str) -> String {
    let length = match rest.strip_prefix('\\') {
        Some(escaped) if escaped.starts_with("x{") => {
            rest.find('}').map_or(rest.len(), |end| end + 1)
        }
        Some(_) => rest.ceil_char_boundary(2),
        None => rest.ceil_char_boundary(1),
    };

    let (character, after) = rest.split_at(length);
    *rest = after;
    if literals.contains(character) { format!(r"\{character}") } else { character.to_owned() }
}

/// Takes `*`, `+`, `?` or `{n,m}`, with a `?` after it. In RE2 any other `{` is a literal.
fn take_repetition<'a>(rest: &mut &'a str) -> Result<Option<&'a str>, String> {
    let length = if rest.starts_with(['*', '+', '?']) {
        1
    } else if let Some((counts, _)) = rest.strip_prefix('{').and_then(|rest| rest.split_once('}')) {
        let counts_given = counts.strip_suffix(',').unwrap_or(counts).splitn(2, ',');
        match counts_given.map(str::parse).collect::<Result<Vec<u32>, _>>() {
            Ok(numbers) if numbers.iter().all(|number| *number <= MAX_REPEAT) => counts.len() + 2,
            Ok(_) => return Err(format!("invalid repeat count: the limit is {MAX_REPEAT}")),
            Err(_) => return Ok(None),
        }
    } else {
        return Ok(None);
    };

    let is_lazy = rest.as_bytes().get(length) == Some(&b'?');
    let (operator, after) = rest.split_at(length + usize::from(is_lazy));
    *rest = after;
    Ok(Some(operator))
}

/// Takes `\pL`, `\p{Lu}` or `\PL`, and returns the ASCII class that matches the same topic names.
fn take_unicode_class(rest: &mut &str) -> Result<Option<String>, String> {
    let negation = if rest.starts_with(r"\P") { "^" } else { "" };
    if !take_prefix(rest, r"\p") && !take_prefix(rest, r"\P") {
        return Ok(None);
    }

    let in_braces = rest.strip_prefix('{').and_then(|rest| rest.split_once('}'));
    let (name, after) = in_braces.unwrap_or_else(|| rest.split_at(rest.ceil_char_boundary(1)));
    *rest = after;

    let class = match name {
        "Any" => "ascii",
        "L" | "Latin" => "alpha",
        "Ll" => "lower",
        "Lu" => "upper",
        "N" | "Nd" => "digit",
        "P" => "punct",
        _ => return Err(format!("unsupported Unicode class `{name}`: use L, Ll, Lu, N or P")),
    };
    Ok(Some(format!("[:{negation}{class}:]")))
}

fn take_prefix(rest: &mut &str, prefix: &str) -> bool {
    let Some(after) = rest.strip_prefix(prefix) else { return false };
    *rest = after;
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn coordinator_24_re2_pattern_matches_the_whole_name() {
        for (pattern, matching, other) in [
            ("a|ab", "ab", "abc"),
            ("^orders-.*?$", "orders-eu", "old-orders-eu"),
            (r"\Qa.b\E\d{1,2}", "a.b12", "axb12"),
            (r"(?i)(?P<name>T)\x{31}", "t1", "t2"),
            (r"[\w-.]+x", "a-b.x", "x"),
            ("[a-c&&[-]{2,}", "b-", "bd"),
            ("[^][:digit:]]", "a", "1"),
            (r"\pL\P{Lu}[\pN_]", "Aa1", "AA1"),
            ("a|b{c}", "a", "b"),
        ] {
            let compiled =
                compile_pattern(pattern).unwrap_or_else(|reason| panic!("{pattern}: {reason}"));
            assert!(compiled.is_match(matching) && !compiled.is_match(other), "{pattern}");
        }
    }

    #[test]
    fn coordinator_24_syntax_outside_re2_is_invalid() {
        let huge = "((a{1000}){1000}){1000}";
        for pattern in
            ["(?=a)b", r"(a)\1", "a*+", "a{1001}", "a)(b", "[a", "[a-", "*", "\\", r"\pé", huge]
        {
            assert!(compile_pattern(pattern).is_err(), "{pattern}");
        }
    }

    #[test]
    fn groups_take_no_memory_for_captures() {
        let compiled =
            compile_pattern(&format!(r"(?<a>a)(?P<b>b)\([(]{}", "()".repeat(16_000))).unwrap();
        assert_eq!(compiled.captures_len(), 1);
        assert!(compiled.is_match("ab(("));
        assert!(compile_pattern("(?x)#[\n()]").is_err());
    }
}
