//! [`HostPort`]: the address of a broker.

use std::fmt;
use std::net::Ipv6Addr;

/// The address of a broker in the form `host:port`. An IPv6 address needs brackets: `[::1]:9092`.
///
/// The messages of Kafka have separate fields for host and port, and the host has no brackets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HostPort<'a> {
    /// A host name, or an IP address without brackets.
    pub host: &'a str,
    /// The port.
    pub port: u16,
}

impl<'a> HostPort<'a> {
    /// Parses `host:port`. Ignores the name of a listener before it, for example
    /// `PLAINTEXT://host:port`, like Kafka's clients.
    ///
    /// Returns `None` for all other text, for port 0, and for an IPv6 address without brackets,
    /// because the end of the address would be unclear in `::1:9092`.
    pub fn parse(text: &'a str) -> Option<Self> {
        let address = text.rsplit_once("://").map_or(text, |(_, address)| address);
        let (host, port) = address.rsplit_once(':')?;
        if host.contains(':') && !host.starts_with('[') {
            return None;
        }

        let port = port.parse().ok().filter(|port| *port > 0)?;
        Some(Self { host: bare_host(host)?, port })
    }
}

impl fmt::Display for HostPort<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// The host in the form of Kafka's messages: a host name or an IP address. The brackets of `[::1]`
/// are removed.
///
/// Returns `None` for invalid hosts such as `name:9092`.
pub fn bare_host(text: &str) -> Option<&str> {
    let in_brackets = text.strip_prefix('[').and_then(|text| text.strip_suffix(']'));
    let host = in_brackets.unwrap_or(text);

    let is_valid = if in_brackets.is_some() || host.contains(':') {
        // The address may have a zone: fe80::1%eth0.
        let address = host.split_once('%').map_or(host, |(address, _)| address);
        address.parse::<Ipv6Addr>().is_ok()
    } else {
        !host.is_empty() && !host.contains(['[', ']'])
    };
    is_valid.then_some(host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parsed_addresses_are_printed_unchanged() {
        for (text, host, port) in [
            ("broker-1.example:9092", "broker-1.example", 9092),
            ("127.0.0.1:1", "127.0.0.1", 1),
            ("[::1]:9092", "::1", 9092),
            ("[fe80::1%eth0]:9092", "fe80::1%eth0", 9092),
        ] {
            let address = HostPort { host, port };
            assert_eq!(HostPort::parse(text), Some(address));
            assert_eq!(address.to_string(), text);
        }
        assert_eq!(HostPort::parse("PLAINTEXT://[::1]:9"), Some(HostPort { host: "::1", port: 9 }));
    }

    #[test]
    fn invalid_addresses_are_rejected() {
        for text in [
            "",
            "a",
            "a:",
            ":1",
            "a:0",
            "a:70000",
            "a:b:1",
            "::1",
            "::1:9092",
            "[::1]",
            "[::1:9092",
            "::1]:9092",
            "[]:1",
            "[a]:1",
        ] {
            assert_eq!(HostPort::parse(text), None, "{text}");
        }
    }

    #[test]
    fn brackets_are_removed_from_hosts() {
        for (text, host) in [
            ("a", Some("a")),
            ("::1", Some("::1")),
            ("[::1]", Some("::1")),
            ("a:1", None),
            ("[a]", None),
            ("", None),
        ] {
            assert_eq!(bare_host(text), host, "{text}");
        }
    }
}
