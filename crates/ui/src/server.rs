//! [`UiServer`]: the routes, the connections and the background tasks.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::DefaultBodyLimit;
use axum::routing::{get, post};
use axum::{Router, middleware};
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use milena_schemas::dynamic::JsonDecoder;
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::JoinSet;

use crate::app::incident::{Incident, IncidentPlayer};
use crate::app::live::Live;
use crate::app::polled::Polled;
use crate::app::record_access::RecordAccess;
use crate::app::topic_stats::TopicStatsCache;
use crate::app::usage::poll_usage;
use crate::app::{App, live};
use crate::config::{AccessConfig, ClusterConfig};
use crate::http::{Access, guard, serve_asset};
use crate::{cluster, doctor, faults, groups, incident, records, schemas, settings, topics};

const DEFAULT_PORTS: Range<u16> = 8092..8192;
/// Further connections wait in the kernel, so that embedded brokers keep their file descriptors.
const MAX_CONNECTIONS: usize = 256;
const BACKLOG: u32 = 16_384;
const MAX_HEADER_BYTES: usize = 32 << 10;
/// A record of 1 MiB fits, even if JSON escapes each byte.
const MAX_BODY_BYTES: usize = 8 << 20;
/// A connection without a complete request is closed after this time.
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// A shorter timeout for when many connections are open and a token is required, so that idle
/// connections cannot lock the user out.
const CROWDED_HEADER_TIMEOUT: Duration = Duration::from_millis(250);

/// A server that has its port, but does not answer yet.
pub struct UiServer {
    listener: TcpListener,
    access: Arc<Access>,
}

/// Serves the page until it is dropped.
#[derive(Debug)]
pub struct RunningUi {
    _tasks: JoinSet<()>,
}

impl UiServer {
    /// Opens the port. Needs a tokio runtime.
    ///
    /// # Errors
    /// The address is taken, or [`io::ErrorKind::InvalidInput`] for an invalid base path or token.
    pub fn bind(config: AccessConfig) -> io::Result<Self> {
        let first_free = || {
            let found = DEFAULT_PORTS
                .into_iter()
                .find_map(|port| listen((Ipv4Addr::LOCALHOST, port).into()).ok());
            found.ok_or_else(|| io::ErrorKind::AddrInUse.into())
        };
        let listener = config.listen.map_or_else(first_free, listen).map_err(|error| {
            io::Error::other(format!(
                "cannot listen for the page: {error}: choose another address with --listen"
            ))
        })?;

        let access = Access::new(config, listener.local_addr()?);
        let access =
            access.map_err(|reason| io::Error::new(io::ErrorKind::InvalidInput, reason))?;
        Ok(Self { listener, access: Arc::new(access) })
    }

    /// Returns the address of the page, with the token if it needs one.
    pub fn link(&self) -> String {
        self.access.link()
    }

    /// Starts to answer requests. The cluster does not have to be reachable.
    ///
    /// # Errors
    /// A setting of a client is invalid.
    pub async fn start(
        self,
        mut config: ClusterConfig,
        player: IncidentPlayer,
    ) -> milena::Result<RunningUi> {
        // Report invalid settings now, and not with the first click.
        config.consumer(0)?;
        if self.access.allows_writes() {
            config.producer()?;
        }

        if faults::broker_states(&config).await.is_err() {
            config.control = None;
        }

        let app = Arc::new(App {
            allows_writes: self.access.allows_writes(),
            admin: config.admin()?,
            schema_decoder: config.schema_registry.as_ref().map(JsonDecoder::new),
            config,
            live: Live::new(),
            cluster: Polled::default(),
            diagnosis: Polled::default(),
            usage: Polled::default(),
            groups: Polled::default(),
            topic_stats: TopicStatsCache::default(),
            records: RecordAccess::new(),
            incident: Incident::new(player),
        });

        let mut tasks = JoinSet::new();
        tasks.spawn(cluster::poll_metadata(Arc::clone(&app)));
        tasks.spawn(doctor::poll(Arc::clone(&app)));
        tasks.spawn(poll_usage(Arc::clone(&app)));
        tasks.spawn(groups::poll(Arc::clone(&app)));
        tasks.spawn(faults::watch(Arc::clone(&app)));

        let routes = Router::new()
            .nest("/api", api(app))
            .fallback(get(serve_asset))
            .with_state(Arc::clone(&self.access));
        // The guard removes the base path, so it must run before a route is chosen.
        let router = Router::new()
            .fallback_service(routes)
            .layer(middleware::from_fn_with_state(Arc::clone(&self.access), guard));
        tasks.spawn(accept(self.listener, router, self.access.needs_token()));
        Ok(RunningUi { _tasks: tasks })
    }
}

fn api(app: Arc<App>) -> Router<Arc<Access>> {
    Router::new()
        .route("/about", get(cluster::about))
        .route("/live", get(live::get))
        .route("/cluster", get(cluster::get))
        .route("/doctor", get(doctor::get))
        .route("/brokers/{id}", get(cluster::get_broker))
        .route("/brokers/{id}/settings", get(settings::of_broker))
        .route("/topics", get(topics::list).post(topics::create))
        .route("/topics/{topic}", get(topics::get))
        .route("/topics/{topic}/delete", post(topics::delete))
        .route("/topics/{topic}/empty", post(topics::empty))
        .route("/topics/{topic}/partitions", get(topics::partitions).post(topics::add_partitions))
        .route("/topics/{topic}/settings", get(settings::of_topic).post(settings::change))
        .route("/topics/{topic}/histogram", get(records::histogram))
        .route("/topics/{topic}/records", get(records::list).post(records::produce))
        .route("/topics/{topic}/records/{partition}/{offset}", get(records::get))
        .route("/topics/{topic}/records/{partition}/{offset}/value", get(records::value))
        .route("/topics/{topic}/schemas", get(schemas::of_topic))
        .route("/schemas", get(schemas::of_subject))
        .route("/schemas/example", get(schemas::example))
        .route("/schemas/{id}", get(schemas::get))
        .route("/groups", get(groups::list))
        .route("/groups/{group}", get(groups::get))
        .route("/groups/{group}/offsets", post(groups::move_offsets))
        .route("/faults", post(faults::post))
        .route("/probe", post(faults::pin_probe))
        .route("/incident", post(incident::start))
        .route("/incident.svg", get(incident::plot))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .with_state(app)
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // On Windows this option would let another program take the port.
    socket.set_reuseaddr(cfg!(unix))?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

async fn accept(listener: TcpListener, router: Router, needs_token: bool) {
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            biased;
            Some(_) = connections.join_next() => continue,
            accepted = listener.accept(), if connections.len() < MAX_CONNECTIONS => accepted,
        };
        let Ok((socket, _)) =
            accepted.inspect_err(|error| tracing::warn!(%error, "cannot accept a connection"))
        else {
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };

        let _ = socket.set_nodelay(true);
        let is_crowded = connections.len() >= MAX_CONNECTIONS / 2;
        let header_timeout =
            if is_crowded && needs_token { CROWDED_HEADER_TIMEOUT } else { HEADER_TIMEOUT };
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(header_timeout)
            .max_buf_size(MAX_HEADER_BYTES)
            // When it is crowded, close each connection after its response, so that idle ones do
            // not use up the limit.
            .keep_alive(!is_crowded)
            .serve_connection(TokioIo::new(socket), TowerToHyperService::new(router.clone()));
        connections.spawn(connection);
    }
}
