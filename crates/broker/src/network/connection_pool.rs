//! [`ConnectionPool`]: connections to other brokers for requests that wait for replication, and so must not wait for each other.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use milena_protocol::Request;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::broker_connector::BrokerConnector;
use super::inter_broker::InterBrokerConnection;
use super::response_timeout::ResponseTimeout;
use crate::metadata_cache::BrokerInfo;

/// The range of the limit for the connections to one broker. Each transaction that waits for a slow replica occupies one.
const MIN_LIMIT: usize = 8;
const MAX_LIMIT: usize = 256;
/// A pool uses one in this many of a listener's connections. The rest is for other pools and for replication.
const LISTENER_SHARE: usize = 16;

/// Opens connections when requests need them, and keeps them for later requests.
#[derive(Debug)]
pub(crate) struct ConnectionPool {
    connector: BrokerConnector,
    listener: String,
    connections_per_broker: usize,
    brokers: Mutex<BTreeMap<i32, Arc<PooledConnections>>>,
}

#[derive(Debug)]
struct PooledConnections {
    permits: Semaphore,
    idle: Mutex<Vec<InterBrokerConnection>>,
    timeout: Mutex<ResponseTimeout>,
}

impl PooledConnections {
    fn new(limit: usize) -> Self {
        Self {
            permits: Semaphore::new(limit),
            idle: Mutex::default(),
            timeout: Mutex::new(ResponseTimeout::new()),
        }
    }
}

impl ConnectionPool {
    /// `max_connections` is the limit of the other brokers' listeners.
    pub(crate) fn new(connector: BrokerConnector, listener: &str, max_connections: usize) -> Self {
        let connections_per_broker = (max_connections / LISTENER_SHARE).clamp(MIN_LIMIT, MAX_LIMIT);
        Self { connector, listener: listener.to_owned(), connections_per_broker, brokers: Mutex::default() }
    }

    /// Sends a request and waits for its response. After an error, the broker may still receive the request.
    pub(crate) async fn call<R: Request>(
        &self,
        broker: &BrokerInfo,
        client_id: &str,
        version: i16,
        request: &R,
    ) -> io::Result<R::Response> {
        let endpoint = broker.endpoint(&self.listener).ok_or(io::ErrorKind::AddrNotAvailable)?;
        let new = || Arc::new(PooledConnections::new(self.connections_per_broker));
        let pooled = Arc::clone(self.brokers.lock().entry(broker.id).or_insert_with(new));
        let exchange = Box::pin(async {
            // The semaphore is never closed.
            let _permit = pooled.permits.acquire().await;
            let idle = pooled.idle.lock().pop();
            let mut connection = match idle {
                Some(connection) => connection,
                None => self.connector.connect(broker.id, &endpoint.host, endpoint.port).await?,
            };
            let response = connection.call_as(client_id, version, request).await?;
            pooled.idle.lock().push(connection);
            io::Result::Ok(response)
        });
        let mut timeout = pooled.timeout.lock().clone();
        let response = timeout.wait_for(exchange).await.unwrap_or(Err(io::ErrorKind::TimedOut.into()));
        *pooled.timeout.lock() = timeout;
        if let Err(error) = &response {
            tracing::debug!(broker = broker.id, api = R::API_KEY.name(), %error, "a request to another broker failed");
            // The other connections are probably broken too.
            pooled.idle.lock().clear();
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};
    use std::time::Duration;

    use milena_protocol::messages::WriteTxnMarkersRequest;
    use tokio::net::TcpListener;
    use tokio::time::timeout;

    use super::*;
    use crate::faults::Host;
    use crate::metadata_cache::BrokerEndpoint;

    #[tokio::test]
    async fn unanswered_requests_do_not_block_further_ones() {
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = silent.local_addr().unwrap().port();
        let endpoint = BrokerEndpoint { listener: "INTERNAL".to_owned(), host: "127.0.0.1".to_owned(), port };
        let broker = BrokerInfo { id: 2, rack: None, endpoints: vec![endpoint] };
        let pool = ConnectionPool::new(BrokerConnector::new(Host::alone(1), &[]), "INTERNAL", 1_000);
        let request = WriteTxnMarkersRequest::default();
        let mut calls: Vec<_> = (0..20).map(|_| Box::pin(pool.call(&broker, "test", 1, &request))).collect();
        for call in &mut calls {
            // Each call is polled only once, so none can time out and free its connection.
            assert!(call.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
            timeout(Duration::from_secs(30), silent.accept()).await.unwrap().unwrap();
        }
    }
}
