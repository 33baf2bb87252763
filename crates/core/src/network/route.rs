//! [`Router`]: how the client reaches a broker whose advertised address is behind a tunnel.
//!
//! The rest of the client knows only the advertised addresses. So TLS checks the advertised name,
//! and errors name the broker as its operators know it. They add the route, because the client
//! cannot tell a silent tunnel from a silent broker.

use milena_protocol::HostPort;

use crate::config::ClientConfig;

/// The way to one broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route<'a> {
    /// The client connects to the advertised address.
    Direct,
    /// The client connects to this address from milena.address.map.
    Mapped(HostPort<'a>),
    /// The client connects to a SOCKS5 proxy, and never resolves the broker's name itself.
    Proxied {
        /// milena.socks5.proxy.
        proxy: HostPort<'a>,
        /// The address to which the proxy connects: that of the map, or else the advertised one.
        target: HostPort<'a>,
    },
}

/// Chooses the [`Route`] to each broker.
#[derive(Clone, Debug, Default)]
pub struct Router {
    /// Pairs of an advertised address and the address at which the client can reach it.
    address_map: Vec<[(String, u16); 2]>,
    proxy: Option<(String, u16)>,
}

impl Router {
    /// Takes milena.address.map and milena.socks5.proxy.
    pub fn new(config: &ClientConfig) -> Self {
        Self { address_map: config.address_map.clone(), proxy: config.socks5_proxy.clone() }
    }

    /// Returns the route to an advertised address, or to one of bootstrap.servers. The map is
    /// applied once, so it can swap two addresses.
    pub fn route<'a>(&'a self, broker: HostPort<'a>) -> Route<'a> {
        let borrow = |(host, port): &'a (String, u16)| HostPort { host, port: *port };
        let is_broker = |(host, port): &(String, u16)| {
            *port == broker.port && host.eq_ignore_ascii_case(broker.host)
        };

        let entry = self.address_map.iter().find(|[advertised, _]| is_broker(advertised));
        let mapped = entry.map(|[_, reachable]| borrow(reachable));
        let proxy = self.proxy.as_ref().map(borrow);

        match (proxy, mapped) {
            (Some(proxy), mapped) => Route::Proxied { proxy, target: mapped.unwrap_or(broker) },
            (None, Some(mapped)) => Route::Mapped(mapped),
            (None, None) => Route::Direct,
        }
    }

    /// Whether milena.address.map has an entry for this address.
    pub fn is_mapped(&self, broker: HostPort<'_>) -> bool {
        match self.route(broker) {
            Route::Direct => false,
            Route::Mapped(_) => true,
            Route::Proxied { target, .. } => target != broker,
        }
    }

    /// Returns the address for messages, such as
    /// `kafka:9092 (through localhost:19092 of milena.address.map)`.
    pub fn describe(&self, broker: HostPort<'_>) -> String {
        match self.route(broker) {
            Route::Direct => broker.to_string(),
            Route::Mapped(address) => format!("{broker} (through {address} of milena.address.map)"),
            Route::Proxied { proxy, target } if target != broker => {
                format!(
                    "{broker} (through the SOCKS5 proxy {proxy} and {target} of milena.address.map)"
                )
            }
            Route::Proxied { proxy, .. } => format!("{broker} (through the SOCKS5 proxy {proxy})"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(text: &str) -> HostPort<'_> {
        HostPort::parse(text).unwrap()
    }

    #[test]
    fn connections_65_map_is_applied_once_and_the_proxy_always() {
        let mut config = ClientConfig::default();
        config.set("milena.address.map", "a:1=b:1, B:1 = [::1]:2").unwrap();
        let cases = [("A:1", Some("b:1")), ("b:1", Some("[::1]:2")), ("a:2", None)];
        for (broker, mapped) in cases {
            let expected = mapped.map_or(Route::Direct, |mapped| Route::Mapped(address(mapped)));
            assert_eq!(Router::new(&config).route(address(broker)), expected);
        }
        config.set("milena.socks5.proxy", "socks5h://p:1080").unwrap();
        for (broker, mapped) in cases {
            let expected = Route::Proxied {
                proxy: address("p:1080"),
                target: address(mapped.unwrap_or(broker)),
            };
            assert_eq!(Router::new(&config).route(address(broker)), expected);
        }
    }

    #[test]
    fn connections_65_invalid_tunnel_is_refused_without_repeating_a_password() {
        for (key, value) in [
            ("milena.address.map", "a:1"),
            ("milena.address.map", "a=b:1"),
            ("milena.address.map", "a:1=b:1,A:1=c:1"),
            ("milena.socks5.proxy", "proxy"),
            ("milena.socks5.proxy", "http://proxy:3128"),
            ("milena.socks5.proxy", "socks5://me:s3cret@proxy:1080"),
        ] {
            let error = ClientConfig::default().set(key, value).unwrap_err().to_string();
            assert!(error.contains(key) && !error.contains("s3cret"), "{error}");
        }
    }
}
