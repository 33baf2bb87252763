//! [`SslPrincipalMapper`]: the user name of a client's certificate (KIP-371).

use std::str::FromStr;

use der::Encode;
use milena_security::SecurityError;
use milena_security::tls::{CertificateFields, NameAttribute};
use regex_lite::{Captures, Regex};

/// The attributes that have a keyword in RFC 2253. Java writes all others as numbers, and ACLs must
/// work in Kafka and Milena.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// Returns the subject of a DER certificate as in RFC 2253, with the last part first.
///
/// # Errors
/// If the certificate cannot be decoded.
pub fn subject_of(certificate: &[u8]) -> Result<String, SecurityError> {
    let subject = CertificateFields::parse(certificate).and_then(|fields| fields.subject());
    let subject =
        subject.ok_or_else(|| SecurityError::new("cannot decode the client's certificate"))?;

    let parts = subject
        .iter()
        .rev()
        .map(|part| part.iter().map(format_attribute).collect::<Vec<_>>().join("+"));
    Ok(parts.collect::<Vec<_>>().join(","))
}

fn format_attribute(attribute: &NameAttribute<'_>) -> String {
    // An identifier with padding prints like the real one, so the bytes must be compared.
    let oid = attribute.oid;
    let keyword =
        KEYWORDS.iter().find(|(known, _)| known.parse() == Ok(oid)).map(|(_, keyword)| *keyword);
    let (Some(keyword), Some(text)) = (keyword, attribute.text()) else {
        let value = attribute.value.to_der().unwrap_or_default();
        let digits: String = value.iter().map(|byte| format!("{byte:02x}")).collect();
        return format!("{}=#{digits}", keyword.unwrap_or(&oid.to_string()));
    };

    // Java escapes more than RFC 2253 requires: each `#` and `=`, and all spaces at both ends.
    let leading_spaces = text.len() - text.trim_start_matches(' ').len();
    let inner = leading_spaces..text.trim_end_matches(' ').len();
    let escape = |(index, c)| match c {
        ' ' if !inner.contains(&index) => format!("\\{c}"),
        '"' | '#' | '+' | ',' | ';' | '<' | '=' | '>' | '\\' => format!("\\{c}"),
        _ if c.is_ascii_control() => format!("\\{:02x}", u32::from(c)),
        _ => c.to_string(),
    };
    format!("{keyword}={}", text.char_indices().map(escape).collect::<String>())
}

/// The rules of `ssl.principal.mapping.rules`. Kafka: `SslPrincipalMapper`.
#[derive(Debug, Clone)]
pub struct SslPrincipalMapper(Vec<MappingRule>);

#[derive(Debug, Clone)]
enum MappingRule {
    Default,
    Replace { pattern: Regex, replacement: String, convert_case: fn(&str) -> String },
}

impl SslPrincipalMapper {
    /// Returns the user name of the first rule that matches the whole subject.
    pub fn user_name(&self, subject: &str) -> Option<String> {
        self.0.iter().find_map(|rule| match rule {
            MappingRule::Default => Some(subject.to_owned()),
            MappingRule::Replace { pattern, replacement, convert_case } => {
                Some(convert_case(&expand(replacement, &pattern.captures(subject)?)))
            }
        })
    }
}

impl Default for SslPrincipalMapper {
    fn default() -> Self {
        Self(vec![MappingRule::Default])
    }
}

impl FromStr for SslPrincipalMapper {
    type Err = SecurityError;

    fn from_str(mut text: &str) -> Result<Self, SecurityError> {
        let mut rules = Vec::new();
        loop {
            text = text.trim_start_matches(|c: char| c == ',' || c.is_whitespace());
            if text.is_empty() {
                return Ok(if rules.is_empty() { Self::default() } else { Self(rules) });
            }

            let number = rules.len() + 1;
            let invalid = |reason| {
                SecurityError::new(format!(
                    "rule {number} of ssl.principal.mapping.rules: {reason}"
                ))
            };
            rules.push(take_rule(&mut text).map_err(invalid)?);
        }
    }
}

fn take_rule(text: &mut &str) -> Result<MappingRule, String> {
    const EXPECTED: &str = "expected DEFAULT or RULE:pattern/replacement/[LU]";
    let Some(rule) = text.strip_prefix("RULE:") else {
        return if take_until_comma(text) == "DEFAULT" {
            Ok(MappingRule::Default)
        } else {
            Err(EXPECTED.to_owned())
        };
    };

    let (pattern, rest) = split_at_slash(rule).ok_or(EXPECTED)?;
    let (replacement, rest) = split_at_slash(rest).ok_or(EXPECTED)?;
    *text = rest;

    let convert_case = match take_until_comma(text) {
        "" => str::to_owned,
        "L" => str::to_lowercase,
        "U" => str::to_uppercase,
        _ => return Err(EXPECTED.to_owned()),
    };

    // Compile it alone first: a pattern such as `a)|(b` would escape from the anchors.
    let anchored = Regex::new(pattern).and_then(|_| Regex::new(&format!(r"\A(?:{pattern})\z")));
    let pattern = anchored.map_err(|error| format!("invalid pattern `{pattern}`: {error}"))?;
    Ok(MappingRule::Replace { pattern, replacement: replacement.to_owned(), convert_case })
}

fn take_until_comma<'a>(text: &mut &'a str) -> &'a str {
    let (first, rest) = text.split_once(',').unwrap_or((text, ""));
    *text = rest;
    first.trim_end()
}

/// Splits at the first slash that no backslash escapes.
fn split_at_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    text.split_once(|c| {
        let is_end = c == '/' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        is_end
    })
}

/// Fills in a replacement with Java's syntax: `$1`, `${name}`, and a backslash as the escape.
fn expand(replacement: &str, groups: &Captures<'_>) -> String {
    let mut name = String::new();
    let mut chars = replacement.chars();
    while let Some(c) = chars.next() {
        if c == '\\' {
            name.extend(chars.next());
        } else if c == '$'
            && let Some((group, rest)) = split_reference(chars.as_str(), groups)
        {
            name.push_str(group);
            chars = rest.chars();
        } else {
            name.push(c);
        }
    }
    name
}

/// Returns the group that the start of `text` refers to, and the text after the reference.
fn split_reference<'g, 't>(text: &'t str, groups: &Captures<'g>) -> Option<(&'g str, &'t str)> {
    let (group, rest) = if let Some(named) = text.strip_prefix('{') {
        let (name, rest) = named.split_once('}')?;
        (groups.name(name), rest)
    } else {
        // The longest number that names a group counts: with two groups, `$12` is group 1 and a
        // `2`.
        let max_digits = text.bytes().take(3).take_while(u8::is_ascii_digit).count();
        (1..=max_digits).rev().find_map(|digits| {
            let number = text[..digits].parse().ok().filter(|number| *number < groups.len())?;
            Some((groups.get(number), &text[digits..]))
        })?
    };

    Some((group.map_or("", |group| group.as_str()), rest))
}

#[cfg(test)]
mod tests {
    use x509_cert::attr::AttributeTypeAndValue;

    use super::*;

    fn format(attribute: &AttributeTypeAndValue) -> String {
        format_attribute(&NameAttribute { oid: attribute.oid, value: attribute.value.to_ref() })
    }

    #[test]
    fn keywords_and_escapes_are_those_of_x509_cert() {
        let characters = || (0..=127).map(char::from).chain(['ž']);
        for (oid, _) in KEYWORDS {
            for text in characters().flat_map(|c| [c.to_string(), format!("{c}a{c}b{c}")]) {
                let value = der::Any::new(der::Tag::Utf8String, text.as_bytes()).unwrap();
                let attribute = AttributeTypeAndValue { oid: oid.parse().unwrap(), value };
                let expected = attribute.to_string().replace('=', "\\=").replacen("\\=", "=", 1);
                let expected = expected.replace("\\#", "#").replace('#', "\\#");
                assert_eq!(format(&attribute), expected);
            }
        }
    }

    #[test]
    fn security_41_first_rule_that_matches_the_whole_counts() {
        let several =
            "RULE:^CN=(.*?),OU=Services.*$/$1/L, RULE:^CN=(.*?),O=(.*)$/$1@$2/U,\n DEFAULT";
        for (rules, subject, user) in [
            ("", "CN=a,O=b", Some("CN=a,O=b")),
            (several, "CN=Billing,OU=Services,O=Shop", Some("billing")),
            (several, "CN=Ada,O=Shop", Some("ADA@SHOP")),
            (several, "O=Shop", Some("O=Shop")),
            ("RULE:CN=admin/admin/", "CN=admin,O=Other", None),
            ("RULE:CN=a|CN=b/admin/", "CN=ab", None),
            (r"RULE:CN=(.*)\/(.*)/$2_x\/$1/", "CN=a/b", Some("b_x/a")),
            (r"RULE:CN=(?<who>.*)/${who}$12$7\$1/", "CN=a", Some("aa2$7$1")),
        ] {
            let mapper: SslPrincipalMapper = rules.parse().unwrap();
            assert_eq!(mapper.user_name(subject).as_deref(), user, "{rules} on {subject}");
        }
    }

    #[test]
    fn security_41_invalid_rule_is_named_by_its_number() {
        for rule in [
            "default",
            "DEFAULT/L",
            "RULE:a/b",
            "RULE:a/b/LU",
            "rule:a/b/",
            "RULE:(/b/",
            "RULE:a)|(b/c/",
        ] {
            let error =
                format!("DEFAULT,{rule}").parse::<SslPrincipalMapper>().unwrap_err().to_string();
            assert!(error.starts_with("rule 2 of ssl.principal.mapping.rules"), "{rule}: {error}");
        }
    }

    /// The expected texts are those of `X500Principal.getName` in Java 17.
    #[test]
    fn security_41_hashes_and_spaces_are_escaped_as_in_java() {
        for (text, written) in
            [("build #1", r"CN=build \#1"), ("  a b  ", r"CN=\ \ a b\ \ "), ("  ", r"CN=\ \ ")]
        {
            let value = der::Any::new(der::Tag::Utf8String, text.as_bytes()).unwrap();
            assert_eq!(
                format(&AttributeTypeAndValue { oid: KEYWORDS[0].0.parse().unwrap(), value }),
                written
            );
        }
    }

    #[test]
    fn security_41_type_of_an_ascii_string_does_not_change_the_principal() {
        use der::Tag::{GeneralString, Ia5String, PrintableString, TeletexString, Utf8String};
        let oid = KEYWORDS[0].0.parse().unwrap();
        for byte in 0..0x80 {
            let names =
                [Utf8String, PrintableString, Ia5String, TeletexString, GeneralString].map(|tag| {
                    format_attribute(&NameAttribute {
                        oid,
                        value: der::AnyRef::new(tag, &[byte]).unwrap(),
                    })
                });
            assert!(
                names.iter().all(|name| *name == names[0] && name.starts_with("CN=")),
                "{names:?}"
            );
        }
    }

    #[test]
    fn security_41_padded_identifier_is_not_a_common_name() {
        let oid = der::asn1::ObjectIdentifier::from_bytes(&[0x55, 0x04, 0x80, 0x03]).unwrap();
        let value = der::AnyRef::new(der::Tag::Utf8String, b"admin").unwrap();
        assert_eq!(format_attribute(&NameAttribute { oid, value }), "2.5.4.3=#0c0561646d696e");
    }

    #[test]
    fn security_41_attributes_are_written_as_in_java() {
        for (given, written) in [
            (r"CN=a\,O\=b", r"CN=a\,O\=b"),
            ("DC=org", "DC=org"),
            ("2.5.4.12=x", "2.5.4.12=#0c0178"),
        ] {
            assert_eq!(format(&given.parse().unwrap()), written);
        }
    }
}
