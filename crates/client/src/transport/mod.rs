//! The transport of a client's connections (Kafka: `TransportLayer` and `ChannelBuilder`). A
//! [`Connector`] opens streams, and connections work with any stream.

mod progress;
#[cfg(feature = "simulation")]
mod simulated;
mod tcp;
mod tls;

use std::io;
use std::net::SocketAddr;

use milena_protocol::HostPort;
pub(crate) use progress::ProgressReporter;
pub(crate) use tcp::TcpConnector;
pub(crate) use tls::alert_or;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::machine::Machine;
use crate::security::Security;

/// All that a client needs for a new connection.
pub(crate) struct ChannelBuilder<C = TcpConnector> {
    pub(crate) connector: C,
    pub(crate) security: Security,
}

#[cfg(test)]
impl<C> ChannelBuilder<C> {
    pub(crate) fn plaintext(connector: C) -> Self {
        Self { connector, security: Security::default() }
    }
}

/// Opens the streams of a client.
pub(crate) trait Connector: Send + Sync + 'static {
    /// The stream of one connection. It may buffer written bytes until it is flushed.
    type Stream: AsyncRead + AsyncWrite + Unpin + Send;

    /// Finds the IP addresses at which a stream to this broker begins.
    fn resolve(
        &self,
        machine: &Machine,
        broker: HostPort<'_>,
    ) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send {
        machine.resolve(broker.host, broker.port)
    }

    /// Opens a stream on which Kafka requests can be sent. `address` is what
    /// [`resolve`](Self::resolve) has returned for `broker`. Dropping the future cancels the
    /// attempt.
    fn connect(
        &self,
        broker: HostPort<'_>,
        address: SocketAddr,
    ) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// Returns how many written bytes still wait in the stream's buffer. 0 if the system does not
    /// report it.
    fn unsent_bytes(_stream: &Self::Stream) -> u64 {
        0
    }

    /// Called after each TLS handshake on a stream of this connector.
    fn note_tls_session(&self, _session: &rustls::ClientConnection) {}
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex, PoisonError};

    use milena_broker::{Broker, BrokerConfig};
    use milena_core::config::ProducerConfig;
    use tokio::io::{BufWriter, DuplexStream, copy_bidirectional, duplex};

    use super::*;
    use crate::{Producer, Record};

    /// Connects to a broker through a buffer in memory. Like TLS, its streams buffer bytes until
    /// they are flushed.
    #[derive(Clone, Default)]
    struct MemoryConnector {
        hosts: Arc<Mutex<Vec<String>>>,
    }

    impl MemoryConnector {
        /// Smaller than a request, so that a frame needs several writes.
        const PIPE_BYTES: usize = 50;
    }

    impl Connector for MemoryConnector {
        type Stream = BufWriter<DuplexStream>;

        async fn connect(
            &self,
            broker: HostPort<'_>,
            address: SocketAddr,
        ) -> io::Result<Self::Stream> {
            self.hosts.lock().unwrap_or_else(PoisonError::into_inner).push(broker.host.to_owned());
            let mut socket = TcpConnector::default().connect(broker, address).await?;
            let (near, mut far) = duplex(Self::PIPE_BYTES);
            tokio::spawn(async move { copy_bidirectional(&mut far, &mut socket).await });
            Ok(BufWriter::new(near))
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn producer_works_on_any_stream() -> Result<(), Box<dyn std::error::Error>> {
        let dir = tempfile::tempdir()?;
        let broker = Broker::start(BrokerConfig::new(dir.path())).await?;
        let address: SocketAddr = broker.bootstrap().parse()?;
        for (acks, offset) in [("all", Some(0)), ("0", None)] {
            let mut config = ProducerConfig::default();
            config.set("bootstrap.servers", &format!("localhost:{}", address.port()))?;
            config.set("acks", acks)?;
            config.set("enable.idempotence", "false")?;
            let connector = MemoryConnector::default();
            let producer = Producer::start(config, ChannelBuilder::plaintext(connector.clone()))?;
            // Larger than the pipe and than the buffer of `BufWriter`.
            let value = "v".repeat(20_000);
            let placed = producer.send(Record::to(acks).value(&value)).await?.await?;
            assert_eq!(placed.offset, offset, "acks={acks}");
            let hosts = connector.hosts.lock().unwrap_or_else(PoisonError::into_inner).clone();
            assert_eq!(hosts.first().map(String::as_str), Some("localhost"));
        }
        Ok(())
    }
}
