//! Ports for the listeners of a real Kafka.

use std::collections::hash_map::RandomState;
use std::hash::{BuildHasher as _, Hasher as _};
use std::net::{Ipv4Addr, TcpListener};

use anyhow::{Context as _, Result};

/// Ports below 10,000 are often used by well-known services.
const FIRST_PORT: u16 = 10_000;
/// The default start of the Linux port range for outgoing connections.
const FIRST_EPHEMERAL_PORT: u16 = 32_768;

/// Free ports outside of the range that the system uses (port 0). A killed broker needs its port
/// again, and an outgoing connection could get it meanwhile. A connection to the dead broker could
/// even connect to itself.
pub(crate) fn free_ports(count: usize) -> Result<Vec<u16>> {
    let range = u64::from(FIRST_EPHEMERAL_PORT - FIRST_PORT);
    // Keep the sockets until all ports are found, so that all ports are different.
    let mut held = Vec::new();
    for _ in 0..100 * count {
        let port = FIRST_PORT + u16::try_from(random() % range).unwrap_or(0);
        held.extend(TcpListener::bind((Ipv4Addr::LOCALHOST, port)));
        if held.len() == count {
            return held
                .iter()
                .map(|socket| Ok(socket.local_addr().context("a socket has no address")?.port()))
                .collect();
        }
    }
    anyhow::bail!(
        "cannot find {count} free ports on 127.0.0.1 between {FIRST_PORT} and \
         {FIRST_EPHEMERAL_PORT}"
    )
}

/// The hasher of the standard library has a different random seed for each `RandomState`.
pub(crate) fn random() -> u64 {
    RandomState::new().build_hasher().finish()
}
