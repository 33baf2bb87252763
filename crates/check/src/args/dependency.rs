//! [`Dependency`]: the value of `milena check --dependency`.

use std::str::FromStr;

/// The placeholders that the check fills in itself.
const RESERVED_NAMES: [&str; 7] = [
    "bootstrap",
    "ca-file",
    "client-properties",
    "container",
    "dir",
    "scenario",
    "schema-registry",
];

/// A database or an API that the program reaches by TCP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Dependency {
    pub(crate) name: String,
    /// An IPv6 address has no brackets here.
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl Dependency {
    pub(crate) fn address(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }

    /// Returns `{NAME}`, `{NAME.host}` and `{NAME.port}` with their values.
    pub(crate) fn placeholders(&self) -> [(String, String); 3] {
        [("", self.address()), (".host", self.host.clone()), (".port", self.port.to_string())]
            .map(|(part, value)| (format!("{{{}{part}}}", self.name), value))
    }
}

impl FromStr for Dependency {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        const EXPECTED: &str = "expected NAME=HOST:PORT, such as db=localhost:5432";

        let (name, address) = text.split_once('=').ok_or(EXPECTED)?;
        let (host, port) = address.rsplit_once(':').ok_or(EXPECTED)?;

        let in_brackets = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let (host, forbidden) = match in_brackets {
            Some(ipv6) => (ipv6, "/@ "),
            None => (host, "/@ :"),
        };
        let Ok(port @ 1..) = port.parse::<u16>() else { return Err(EXPECTED.to_owned()) };
        if host.is_empty() || host.contains(|letter| forbidden.contains(letter)) {
            return Err(format!("{EXPECTED}. A URL belongs in --set-env"));
        }

        let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
        if name.is_empty() || !name.chars().all(is_allowed) {
            return Err(format!("invalid name `{name}`: use characters from a-z A-Z 0-9 _ -"));
        }
        if RESERVED_NAMES.contains(&name) {
            return Err(format!("the placeholder {{{name}}} is reserved: choose another name"));
        }

        Ok(Self { name: name.to_owned(), host: host.to_owned(), port })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_34_placeholders_are_the_address_and_its_parts() {
        let placeholders = "db=[::1]:5432".parse::<Dependency>().unwrap().placeholders();
        let texts = placeholders.map(|(placeholder, value)| format!("{placeholder} {value}"));
        assert_eq!(texts, ["{db} [::1]:5432", "{db.host} ::1", "{db.port} 5432"]);
    }

    #[test]
    fn check_34_invalid_dependency_is_rejected() {
        for text in [
            "db",
            "h:1",
            "=h:1",
            "db=h",
            "db=:1",
            "db=h:0",
            "db=::1",
            "db=pg://h:1",
            "a.b=h:1",
            "dir=h:1",
        ] {
            assert!(text.parse::<Dependency>().is_err(), "{text}");
        }
    }
}
