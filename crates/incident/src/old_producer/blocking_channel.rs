//! [`BlockingChannel`]: a blocking connection to a broker (`kafka.network.BlockingChannel`).

use std::fmt;
use std::io::{self, Read as _, Write as _};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::Frame;

use super::{BrokerAddress, Environment, Socket};

/// More than any valid response to the two requests of this producer. A longer frame does not come
/// from a Kafka broker.
const MAX_RESPONSE: u32 = 64 << 20;

/// A connection to one broker, which may be closed.
pub(crate) struct BlockingChannel {
    broker: BrokerAddress,
    /// Timeout of reads and connects. Kafka 0.8 used `request.timeout.ms` (10 s) for both, so a
    /// dead broker blocked callers for 10 s.
    timeout: Duration,
    environment: Arc<dyn Environment>,
    socket: Option<Box<dyn Socket>>,
}

impl BlockingChannel {
    pub(crate) fn new(
        broker: BrokerAddress,
        timeout: Duration,
        environment: Arc<dyn Environment>,
    ) -> Self {
        Self { broker, timeout, environment, socket: None }
    }

    pub(crate) fn broker(&self) -> &BrokerAddress {
        &self.broker
    }

    /// Connects if there is no connection. Kafka 0.8 ignored the error here, and failed later with
    /// a `ClosedChannelException`. This version returns the error.
    pub(crate) fn connect(&mut self) -> io::Result<()> {
        if self.socket.is_none() {
            let socket = self.environment.connect(&self.broker, self.timeout);
            self.socket = Some(socket.map_err(|error| self.describe(error))?);
        }
        Ok(())
    }

    pub(crate) fn disconnect(&mut self) {
        self.socket = None;
    }

    /// Writes a request. Has no timeout.
    pub(crate) fn send(&mut self, frame: &Frame) -> io::Result<()> {
        let socket = self.socket.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        socket.write_all(&frame.to_bytes())?;
        socket.flush()
    }

    /// Waits for a frame and returns it without its length. The timeout applies to each read.
    pub(crate) fn receive(&mut self) -> io::Result<Bytes> {
        self.read_frame().map_err(|error| self.describe(error))
    }

    fn read_frame(&mut self) -> io::Result<Bytes> {
        let socket = self.socket.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        let mut prefix = [0; 4];
        socket.read_exact(&mut prefix)?;
        let length = u32::from_be_bytes(prefix);
        if length > MAX_RESPONSE {
            let text = format!("response of {length} bytes: the peer is not a Kafka broker");
            return Err(io::Error::new(io::ErrorKind::InvalidData, text));
        }

        let mut frame = Vec::new();
        // The buffer grows with the received data, because the length may be wrong.
        socket.take(length.into()).read_to_end(&mut frame)?;
        if frame.len() < length as usize {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(frame.into())
    }

    /// Replaces the error texts of the operating system, which are hard to understand. A read that
    /// times out fails with `WouldBlock` on Unix.
    fn describe(&self, error: io::Error) -> io::Error {
        match error.kind() {
            io::ErrorKind::TimedOut | io::ErrorKind::WouldBlock => io::Error::new(
                io::ErrorKind::TimedOut,
                format!("no response within {} ms (request.timeout.ms)", self.timeout.as_millis()),
            ),
            io::ErrorKind::UnexpectedEof => {
                io::Error::new(io::ErrorKind::UnexpectedEof, "the broker has closed the connection")
            }
            _ => error,
        }
    }
}

impl fmt::Debug for BlockingChannel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlockingChannel")
            .field("broker", &self.broker)
            .field("connected", &self.socket.is_some())
            .finish_non_exhaustive()
    }
}
