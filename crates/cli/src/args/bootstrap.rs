//! The value of `-b`.

use std::net::Ipv6Addr;

use milena_protocol::HostPort;

const DEFAULT_PORT: u16 = 9092;

/// Adds Kafka's port to each host without one. Leaves invalid entries as they are, so that the
/// client names them in its error.
pub(super) fn with_default_port(list: &str) -> String {
    let entries =
        list.split(',').map(|entry| completed(entry.trim()).unwrap_or_else(|| entry.to_owned()));
    entries.collect::<Vec<_>>().join(",")
}

/// Returns the entry with the default port, or `None` if the entry should stay as it is.
fn completed(entry: &str) -> Option<String> {
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let is_ipv6 =
        |text: &str| text.split('%').next().is_some_and(|text| text.parse::<Ipv6Addr>().is_ok());

    // A number is a port without its host. In `::1:9092`, the end may be a port or a part of the
    // address.
    let may_end_with_port =
        entry.rsplit_once(':').is_some_and(|(host, end)| is_ipv6(host) && is_number(end));
    if is_number(entry) || may_end_with_port {
        return None;
    }

    let address = if is_ipv6(entry) {
        format!("[{entry}]:{DEFAULT_PORT}")
    } else {
        format!("{entry}:{DEFAULT_PORT}")
    };
    HostPort::parse(&address).is_some().then_some(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_without_a_port_gets_9092() {
        for (list, completed) in [
            ("kafka1", "kafka1:9092"),
            ("a, b:1,10.0.0.1,", "a:9092, b:1,10.0.0.1:9092,"),
            ("SSL://a", "SSL://a:9092"),
            ("::1,[::2],[::3]:1", "[::1]:9092,[::2]:9092,[::3]:1"),
            ("2001:db8::7,fe80::1%eth0", "[2001:db8::7]:9092,[fe80::1%eth0]:9092"),
        ] {
            assert_eq!(with_default_port(list), completed);
        }
    }

    #[test]
    fn unclear_entry_is_not_guessed() {
        for list in ["", " ", "9092", "::1:9092", "a:", "a:0", "a:port", "[a]"] {
            assert_eq!(with_default_port(list), list);
        }
    }
}
