//! An HTTP gateway that writes the body of each request to a topic, and responds only when Kafka
//! has acknowledged the record.
//!
//! ```sh
//! cargo run -p milena-examples --example gateway &
//! curl --include --data 'one tea' 'localhost:8000/records?key=42'
//! curl localhost:8080/ready
//! ```
//!
//! The variables `KAFKA_BOOTSTRAP_SERVERS`, `TOPIC`, `HTTP_ADDRESS` and `PROBE_ADDRESS` replace the
//! defaults in `main`. The gateway has no TLS and no authentication, so it listens for records only
//! on the loopback interface by default.
//!
//! Start with [`serve`], which has the order of the shutdown. [`records`] says what each response
//! means for the caller.

mod health;
#[path = "../readiness/probe.rs"]
mod probe;
mod records;
mod server;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use milena::{BoxError, Producer};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::health::Health;
use crate::probe::ReadinessProbe;

struct Config {
    bootstrap: String,
    topic: String,
    /// Further requests are refused, so that no queue can grow while Kafka is slow.
    max_requests_in_flight: usize,
    /// How long the producer retries a record, and so about how long a caller waits in an outage.
    delivery_timeout: Duration,
    /// How long the gateway still accepts requests after it has stopped being ready.
    shutdown_delay: Duration,
    /// How long a shutdown waits for the requests in flight.
    drain_timeout: Duration,
    /// How long a shutdown then waits for records whose callers are gone.
    close_timeout: Duration,
}

impl Config {
    /// A whole shutdown takes at most 25 s, and Kubernetes kills a pod after 30 s by default.
    fn new(bootstrap: String, topic: String) -> Self {
        Self {
            bootstrap,
            topic,
            max_requests_in_flight: 256,
            delivery_timeout: Duration::from_secs(10),
            shutdown_delay: Duration::from_secs(5),
            drain_timeout: Duration::from_secs(15),
            close_timeout: Duration::from_secs(5),
        }
    }
}

/// Runs the gateway until `shutdown` completes.
///
/// # Errors
/// The producer cannot be built, or a record was not delivered and no response has reported that.
async fn serve(
    config: Config,
    requests: TcpListener,
    probes: TcpListener,
    shutdown: impl Future,
) -> milena::Result<()> {
    // The defaults of one and two minutes are longer than an HTTP client waits. With a shorter
    // request timeout, the producer still has time to retry a request that got no response.
    let request_timeout = config.delivery_timeout / 2;
    let producer = Producer::builder(&config.bootstrap)
        .max_block(Duration::from_secs(1))
        .delivery_timeout(config.delivery_timeout)
        .set("request.timeout.ms", &request_timeout.as_millis().to_string())
        .build()?;

    // The probes have their own port. If they had to compete with the callers for connections, an
    // overload would fail the liveness probe, and the restart would make the overload worse.
    let health = Arc::new(Health::new());
    let probe = ReadinessProbe::new(producer.clone(), &config.topic);
    let mut background = JoinSet::new();
    background.spawn(Arc::clone(&health).watch_kafka(probe));
    background.spawn(server::serve_forever(probes, health::routes(Arc::clone(&health))));

    // A load balancer needs a moment to notice that this instance is leaving. The requests that it
    // sends until then would fail if the port were closed at once.
    let stop_accepting = async {
        shutdown.await;
        health.begin_shutdown();
        tokio::time::sleep(config.shutdown_delay).await;
    };
    let routes = records::routes(
        producer.clone(),
        config.topic,
        config.max_requests_in_flight,
        Arc::clone(&health),
    );
    let connections = server::serve_until(requests, routes, stop_accepting).await;

    // The requests in flight need the producer, so it is closed last. A record stays queued when
    // its caller hangs up or the drain times out. If such a record was not delivered, now or
    // earlier, `close` returns an error, and the process exits with a non-zero status.
    connections.drain(config.drain_timeout).await;
    producer.close(config.close_timeout).await
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    tracing_subscriber::fmt().init();

    let setting = |name, default: &str| std::env::var(name).unwrap_or_else(|_| default.to_owned());
    let bootstrap = setting("KAFKA_BOOTSTRAP_SERVERS", "localhost:9092");
    let config = Config::new(bootstrap, setting("TOPIC", "orders"));
    let requests = TcpListener::bind(setting("HTTP_ADDRESS", "127.0.0.1:8000")).await?;
    let probes = TcpListener::bind(setting("PROBE_ADDRESS", "0.0.0.0:8080")).await?;

    #[cfg(unix)]
    let mut terminate = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
    #[cfg(windows)]
    let mut terminate = tokio::signal::windows::ctrl_close()?;
    let shutdown = async {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = tokio::signal::ctrl_c() => {}
        }
    };

    Ok(serve(config, requests, probes, shutdown).await?)
}
