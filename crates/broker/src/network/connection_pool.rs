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

const CONNECTIONS_PER_BROKER: usize = 8;

/// Opens connections when requests need them, and keeps them for later requests.
#[derive(Debug)]
pub(crate) struct ConnectionPool {
    connector: BrokerConnector,
    listener: String,
    brokers: Mutex<BTreeMap<i32, Arc<PooledConnections>>>,
}

#[derive(Debug)]
struct PooledConnections {
    permits: Semaphore,
    idle: Mutex<Vec<InterBrokerConnection>>,
    timeout: Mutex<ResponseTimeout>,
}

impl Default for PooledConnections {
    fn default() -> Self {
        Self {
            permits: Semaphore::new(CONNECTIONS_PER_BROKER),
            idle: Mutex::default(),
            timeout: Mutex::new(ResponseTimeout::new()),
        }
    }
}

impl ConnectionPool {
    pub(crate) fn new(connector: BrokerConnector, listener: &str) -> Self {
        Self { connector, listener: listener.to_owned(), brokers: Mutex::default() }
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
        let pooled = Arc::clone(self.brokers.lock().entry(broker.id).or_default());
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
