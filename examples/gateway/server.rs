//! Serves a router over HTTP/1, with limits on its connections. Nothing here is specific to Kafka.
//!
//! `axum::serve` would be shorter, but it accepts any number of connections, so their buffers would
//! have no limit. That is why this module uses hyper directly.
//!
//! The limits bound the memory, but they are not fair: one caller can occupy all connections of a
//! port until they time out. Put a proxy in front of the gateway if callers are not trusted.

use std::pin::pin;
use std::time::Duration;

use axum::Router;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Further callers wait in the listen queue of the operating system. This is more than the requests
/// in flight, so that there are connections left on which to refuse a request.
const MAX_CONNECTIONS: usize = 512;
/// The buffer of a connection, which also limits the size of a request's headers.
const MAX_BUFFER_BYTES: usize = 16 * 1024;
/// Also closes a connection that has been idle for this long.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// An older connection is closed after its current request. hyper has no timeout for writing, so a
/// caller who never reads the responses would otherwise keep a connection for ever.
const MAX_CONNECTION_AGE: Duration = Duration::from_secs(60);
/// How long that last request may take. It is longer than the delivery timeout.
const LAST_REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The open connections of a server that no longer accepts new ones.
pub(crate) struct OpenConnections {
    tasks: JoinSet<()>,
    is_draining: watch::Sender<bool>,
}

impl OpenConnections {
    /// Closes each connection as soon as it has no request in flight, and the rest after `limit`.
    pub(crate) async fn drain(mut self, limit: Duration) {
        self.is_draining.send_replace(true);

        let all_closed = async { while self.tasks.join_next().await.is_some() {} };
        if timeout(limit, all_closed).await.is_err() {
            tracing::warn!("closing {} connections without a response", self.tasks.len());
            self.tasks.shutdown().await;
        }
    }
}

pub(crate) async fn serve_forever(listener: TcpListener, routes: Router) {
    serve_until(listener, routes, std::future::pending::<()>()).await;
}

/// Accepts connections until `stop` completes, and then closes the listener.
pub(crate) async fn serve_until(
    listener: TcpListener,
    routes: Router,
    stop: impl Future,
) -> OpenConnections {
    let mut stop = pin!(stop);
    let mut tasks = JoinSet::new();
    let is_draining = watch::Sender::new(false);

    loop {
        let accepted = tokio::select! {
            accepted = listener.accept(), if tasks.len() < MAX_CONNECTIONS => accepted,
            Some(_) = tasks.join_next() => continue,
            _ = &mut stop => return OpenConnections { tasks, is_draining },
        };

        match accepted {
            Ok((socket, _)) => {
                tasks.spawn(serve_connection(socket, routes.clone(), is_draining.subscribe()));
            }
            // The usual cause is a lack of file descriptors, which passes when connections close.
            Err(error) => {
                tracing::warn!("cannot accept a connection: {error}");
                sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

async fn serve_connection(socket: TcpStream, routes: Router, mut draining: watch::Receiver<bool>) {
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(MAX_BUFFER_BYTES)
        .serve_connection(TokioIo::new(socket), TowerToHyperService::new(routes));
    let mut connection = pin!(connection);

    let result = tokio::select! {
        result = connection.as_mut() => result,
        _ = timeout(MAX_CONNECTION_AGE, draining.changed()) => {
            connection.as_mut().graceful_shutdown();
            let Ok(result) = timeout(LAST_REQUEST_TIMEOUT, connection).await else {
                tracing::warn!("closing a connection whose last request has timed out");
                return;
            };
            result
        }
    };

    // Callers hang up all the time, so this is not worth a warning.
    if let Err(error) = result {
        tracing::debug!("a connection has failed: {error}");
    }
}
