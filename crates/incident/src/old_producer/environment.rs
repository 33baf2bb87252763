//! [`Environment`]: time and sockets, so that tests can replace them. [`SystemEnvironment`] is the
//! real implementation.

use std::fmt;
use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use super::BrokerAddress;

/// A blocking connection. Reads fail with `TimedOut` or `WouldBlock` after the timeout of the
/// connection. It is closed when dropped.
pub trait Socket: Read + Write + Send {}

impl<T: Read + Write + Send> Socket for T {}

/// The time functions and sockets that the producer uses. All calls are blocking.
pub trait Environment: Send + Sync + fmt::Debug {
    /// The time since a fixed moment. It never decreases.
    fn now(&self) -> Duration;

    /// Milliseconds since the Unix epoch.
    fn wall_millis(&self) -> i64;

    /// Waits.
    fn sleep(&self, time: Duration);

    /// Connects to a broker. `timeout` applies to the connect and to each later read
    /// (`SO_TIMEOUT`). Writes have no timeout, like in 0.8.
    ///
    /// # Errors
    /// The error of the operating system. `TimedOut` if there was no connection within `timeout`.
    fn connect(&self, broker: &BrokerAddress, timeout: Duration) -> io::Result<Box<dyn Socket>>;
}

/// The clock and the TCP sockets of the operating system.
#[derive(Debug, Clone)]
pub struct SystemEnvironment {
    start: Instant,
}

impl SystemEnvironment {
    /// Creates an environment whose time starts now.
    #[must_use]
    pub fn new() -> Self {
        Self { start: Instant::now() }
    }
}

impl Default for SystemEnvironment {
    fn default() -> Self {
        Self::new()
    }
}

impl Environment for SystemEnvironment {
    fn now(&self) -> Duration {
        self.start.elapsed()
    }

    fn wall_millis(&self) -> i64 {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
    }

    fn sleep(&self, time: Duration) {
        std::thread::sleep(time);
    }

    fn connect(&self, broker: &BrokerAddress, timeout: Duration) -> io::Result<Box<dyn Socket>> {
        // Uses only the first address, like `InetSocketAddress` in Java. The name lookup has no
        // timeout.
        let mut addresses = (broker.host.as_str(), broker.port).to_socket_addrs()?;
        let address = addresses.next().ok_or_else(|| {
            io::Error::new(io::ErrorKind::NotFound, format!("no address found for {}", broker.host))
        })?;

        let socket = TcpStream::connect_timeout(&address, timeout)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(timeout))?;
        Ok(Box::new(socket))
    }
}
