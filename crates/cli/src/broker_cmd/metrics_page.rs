//! `milena broker --metrics PORT`: the page for Prometheus, with the metrics of the brokers and
//! those that clients have pushed.

use std::collections::VecDeque;
use std::env;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use milena::metrics::Metrics;
use milena_broker::telemetry::TelemetryReceiver;
use parking_lot::Mutex;
use subtle::ConstantTimeEq as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::{AbortHandle, JoinSet, spawn_blocking};
use tokio::time::{sleep, timeout};

use super::pushed_metrics::PushedMetrics;
use crate::args::BrokerArgs;
use crate::say;
use crate::signals::Stop;

/// The maximum number of connections, each of which may hold a rendered page in memory. At the
/// limit, a new connection closes the oldest one that has sent no valid request, so that idle
/// connections cannot block a scrape.
const CONNECTIONS_MAX: usize = 4;
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause after an error of `accept`, which usually means that no file descriptor is free.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

pub(super) struct MetricsPage {
    /// `None` without --metrics.
    listener: Option<TcpListener>,
    /// Payloads are decoded under this lock, so that only one at a time takes memory.
    pushes: Arc<Mutex<PushedMetrics>>,
}

#[derive(Clone)]
struct ScrapeAccess {
    /// Whether the page is on loopback.
    is_private: bool,
    token: Option<String>,
}

/// A connection that counts towards [`CONNECTIONS_MAX`].
struct OpenConnection {
    task: AbortHandle,
    /// Whether the peer has sent a valid request.
    is_scrape: Arc<AtomicBool>,
}

/// The response to a request that does not get the page.
struct Refusal {
    status: StatusCode,
    advice: &'static str,
}

impl MetricsPage {
    pub(super) async fn bind(args: &BrokerArgs) -> anyhow::Result<Self> {
        let mut page = Self { listener: None, pushes: Arc::default() };
        if let Some(address) = args.metrics {
            let failed =
                || format!("cannot listen on {address}: choose another port for --metrics");
            let listener = TcpListener::bind(address).await.with_context(failed)?;
            say(&format!("the metrics are at http://{}/metrics", listener.local_addr()?));
            page.listener = Some(listener);
        }
        Ok(page)
    }

    pub(super) fn receiver(&self) -> Option<TelemetryReceiver> {
        self.listener.as_ref()?;

        let pushes = Arc::clone(&self.pushes);
        Some(TelemetryReceiver::new(move |push| pushes.lock().receive(&push, Instant::now())))
    }

    /// Answers scrapes until the first signal. One snapshot is made at a time.
    pub(super) async fn serve_until(&self, stop: &Stop, snapshot: impl AsyncFn() -> Metrics) {
        let Some(listener) = &self.listener else { return stop.first_signal().await };

        // A connection asks for the page by sending the channel on which it wants to receive it.
        let (ask, mut asked) = mpsc::channel(1);
        let mut connections = JoinSet::new();
        let mut oldest_first = VecDeque::<OpenConnection>::new();
        let access = ScrapeAccess {
            is_private: listener.local_addr().is_ok_and(|address| address.ip().is_loopback()),
            token: env::var("MILENA_METRICS_TOKEN").ok().filter(|token| !token.is_empty()),
        };

        loop {
            tokio::select! {
                () = stop.first_signal() => return,
                accepted = listener.accept() => match accepted {
                    Ok((stream, _)) => {
                        make_room(&mut oldest_first);

                        let is_scrape = Arc::default();
                        let scrape = serve_scrape(
                            stream,
                            access.clone(),
                            Arc::clone(&is_scrape),
                            ask.clone(),
                        );
                        let task = connections.spawn(timeout(SCRAPE_TIMEOUT, scrape));
                        oldest_first.push_back(OpenConnection { task, is_scrape });
                    }
                    Err(_) => sleep(ACCEPT_BACKOFF).await,
                },
                Some(_) = connections.join_next() => {
                    oldest_first.retain(|connection| !connection.task.is_finished());
                }
                Some(scrape) = asked.recv() => self.render(snapshot().await, scrape).await,
            }
        }
    }

    async fn render(&self, mut metrics: Metrics, scrape: oneshot::Sender<String>) {
        let pushes = Arc::clone(&self.pushes);
        let render = move || {
            metrics.extend(pushes.lock().snapshot(Instant::now()));
            scrape.send(metrics.to_prometheus())
        };

        // Ignore the error: the scrape may have timed out.
        let _ = spawn_blocking(render).await;
    }
}

/// At the limit, closes the oldest idle connection, or the oldest of all if none is idle.
fn make_room(oldest_first: &mut VecDeque<OpenConnection>) {
    if oldest_first.len() != CONNECTIONS_MAX {
        return;
    }

    let idle = oldest_first.iter().position(|open| !open.is_scrape.load(Ordering::Relaxed));
    if let Some(connection) = oldest_first.remove(idle.unwrap_or(0)) {
        connection.task.abort();
    }
}

async fn serve_scrape(
    stream: TcpStream,
    access: ScrapeAccess,
    is_scrape: Arc<AtomicBool>,
    ask: mpsc::Sender<oneshot::Sender<String>>,
) -> hyper::Result<()> {
    let service = service_fn(move |request: Request<Incoming>| {
        let refusal = refusal(&request, &access);
        is_scrape.store(refusal.is_none(), Ordering::Relaxed);
        respond(refusal, ask.clone())
    });
    http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service).await
}

fn refusal(request: &Request<Incoming>, access: &ScrapeAccess) -> Option<Refusal> {
    let host = request
        .headers()
        .get(HOST)
        .and_then(|host| host.to_str().ok()?.split(':').next())
        .unwrap_or_default();

    // A web site can point its own name to the loopback address (DNS rebinding), so a page on
    // loopback refuses public host names. Names below `.internal` are allowed, because containers
    // use them to reach their host.
    let is_public_name =
        host.contains('.') && !host.ends_with(".internal") && host.parse::<IpAddr>().is_err();
    if access.is_private && is_public_name {
        let advice = "use localhost or an IP address as the host\n";
        return Some(Refusal { status: StatusCode::MISDIRECTED_REQUEST, advice });
    }

    let sent = request
        .headers()
        .get(AUTHORIZATION)
        .and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
    if let Some(token) = &access.token
        && bool::from(token.as_bytes().ct_ne(sent.unwrap_or_default()))
    {
        let advice = "send MILENA_METRICS_TOKEN as a bearer token\n";
        return Some(Refusal { status: StatusCode::UNAUTHORIZED, advice });
    }

    let is_scrape = request.method().is_safe() && request.uri().path() == "/metrics";
    if !is_scrape {
        return Some(Refusal { status: StatusCode::NOT_FOUND, advice: "use GET /metrics\n" });
    }
    None
}

async fn respond(
    refusal: Option<Refusal>,
    ask: mpsc::Sender<oneshot::Sender<String>>,
) -> anyhow::Result<Response<String>> {
    if let Some(Refusal { status, advice }) = refusal {
        return Ok(Response::builder().status(status).body(advice.to_owned())?);
    }

    let (scrape, page) = oneshot::channel();
    ask.send(scrape).await?;
    Ok(Response::builder()
        .header(CONTENT_TYPE, Metrics::PROMETHEUS_CONTENT_TYPE)
        .body(page.await?)?)
}
