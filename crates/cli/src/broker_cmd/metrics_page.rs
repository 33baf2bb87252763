//! `milena broker --metrics PORT`: the page for Prometheus, with the metrics of the brokers and those that clients have pushed.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::Context as _;
use hyper::{
    Request, Response, StatusCode, body::Incoming, header::CONTENT_TYPE, server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use milena::{Metric, Metrics, Uuid};
use milena_broker::{ClientTelemetry, TelemetryReceiver};
use parking_lot::Mutex;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{mpsc, oneshot},
    task::{JoinSet, spawn_blocking},
    time::{sleep, timeout},
};

use crate::{args::BrokerArgs, say, signals::Stop};

const CONNECTIONS_MAX: usize = 32;
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause after an error of `accept`, which usually means that no file descriptor is free.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
/// The memory for the metrics of all clients. Further clients are left out.
const PUSHED_BYTES_MAX: usize = 64 << 20;

pub(super) struct MetricsPage {
    /// `None` without --metrics.
    listener: Option<TcpListener>,
    pushes: Arc<Mutex<BTreeMap<Uuid, LastPush>>>,
}

struct LastPush {
    metrics: Metrics,
    bytes: usize,
    expires_at: Instant,
}

impl MetricsPage {
    pub(super) async fn bind(args: &BrokerArgs) -> anyhow::Result<Self> {
        let mut page = Self { listener: None, pushes: Arc::default() };
        if let Some(port) = args.metrics {
            let failed =
                || format!("cannot listen on port {port} of {}: choose another one for --metrics", args.host);
            let listener = TcpListener::bind((&*args.host, port)).await.with_context(failed)?;
            say(&format!("the metrics are at http://{}/metrics", listener.local_addr()?));
            page.listener = Some(listener);
        }
        Ok(page)
    }

    pub(super) fn receiver(&self) -> Option<TelemetryReceiver> {
        let pushes = Arc::clone(&self.pushes);
        self.listener.is_some().then(|| TelemetryReceiver::new(move |push| store(&mut pushes.lock(), &push)))
    }

    /// Answers scrapes until the first signal. One snapshot is made at a time.
    pub(super) async fn serve_until(&self, stop: &Stop, snapshot: impl AsyncFn() -> Metrics) {
        let Some(listener) = &self.listener else { return stop.asked(1).await };
        let (ask, mut asked) = mpsc::channel(1);
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                () = stop.asked(1) => return,
                accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                    Ok((stream, _)) => drop(connections.spawn(timeout(SCRAPE_TIMEOUT, answer(stream, ask.clone())))),
                    Err(_) => sleep(ACCEPT_BACKOFF).await,
                },
                Some(_) = connections.join_next() => {}
                Some(scrape) = asked.recv() => self.render(snapshot().await, scrape).await,
            }
        }
    }

    async fn render(&self, mut metrics: Metrics, scrape: oneshot::Sender<String>) {
        let (pushes, now) = (Arc::clone(&self.pushes), Instant::now());
        let render = move || {
            metrics.extend(
                pushes
                    .lock()
                    .values()
                    .filter(|push| now < push.expires_at)
                    .flat_map(|push| push.metrics.clone()),
            );
            scrape.send(metrics.to_prometheus())
        };
        // Ignore the error: the scrape may have timed out.
        let _ = spawn_blocking(render).await;
    }
}

/// Decodes under the lock, so that only one payload at a time takes memory.
fn store(pushes: &mut BTreeMap<Uuid, LastPush>, push: &ClientTelemetry) {
    let now = Instant::now();
    pushes.retain(|id, last| *id != push.client_instance_id && now < last.expires_at);
    let Ok(metrics) = push.metrics() else {
        return tracing::debug!(client_id = push.client_id, "cannot decode the telemetry of a client");
    };
    let bytes: usize = metrics.iter().map(Metric::estimated_size).sum();
    if bytes > 0 && bytes + pushes.values().map(|last| last.bytes).sum::<usize>() <= PUSHED_BYTES_MAX {
        pushes.insert(push.client_instance_id, LastPush { metrics, bytes, expires_at: now + push.lifetime });
    }
}

async fn answer(stream: TcpStream, ask: mpsc::Sender<oneshot::Sender<String>>) -> hyper::Result<()> {
    let service = service_fn(move |request: Request<Incoming>| {
        respond(request.uri().path() == "/metrics", ask.clone())
    });
    http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service).await
}

async fn respond(
    is_scrape: bool,
    ask: mpsc::Sender<oneshot::Sender<String>>,
) -> anyhow::Result<Response<String>> {
    if !is_scrape {
        return Ok(Response::builder()
            .status(StatusCode::NOT_FOUND)
            .body("the metrics are at /metrics\n".to_owned())?);
    }
    let (scrape, page) = oneshot::channel();
    ask.send(scrape).await?;
    Ok(Response::builder().header(CONTENT_TYPE, Metrics::PROMETHEUS_CONTENT_TYPE).body(page.await?)?)
}
