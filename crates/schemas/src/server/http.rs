//! The HTTP server: its connections, and its limits for time and memory.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::header::{ACCEPT, CONTENT_TYPE, HOST, HeaderName, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use milena_broker::internal::ServiceListener;
use percent_encoding::percent_decode_str;
use serde_json::json;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

use super::api::ApiRequest;
use super::error::{ApiError, ApiResult};
use super::store::Store;

/// Beyond this number, a new connection closes the oldest idle one.
const MAX_CONNECTIONS: usize = 256;
const MAX_HEAD_BYTES: usize = 64 << 10;
const MAX_BODY_BYTES: usize = 4 << 20;
/// The limit for the bodies of all requests and responses together.
const MAX_BUFFERED_BYTES: usize = 128 << 20;
/// The longest wait for the next request of a connection, and for its body.
const READ_TIMEOUT: Duration = Duration::from_secs(120);
/// The pause after an error of `accept`, which usually means that no file descriptor is free.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
/// The accepted content types; the first is the default. A web page cannot send any of them to
/// another site without a CORS preflight, which protects against cross-site request forgery.
const MEDIA_TYPES: [&str; 4] = [
    "application/vnd.schemaregistry.v1+json",
    "application/vnd.schemaregistry+json",
    "application/json",
    "application/octet-stream",
];

struct Server {
    store: Store,
    memory: Arc<Semaphore>,
    /// The host of the registry's URL, if it listens on the loopback address.
    private_host: Option<String>,
}

struct OpenConnection {
    task: AbortHandle,
    /// Each request holds another reference while it is handled, which shows that the connection is
    /// busy.
    mark: Arc<()>,
}

impl OpenConnection {
    fn is_idle(&self) -> bool {
        Arc::strong_count(&self.mark) == 1
    }
}

/// Serves connections until it is dropped.
pub(super) async fn serve(mut listener: ServiceListener, store: Store) {
    let private_host =
        listener.address.ip().is_loopback().then(|| listener.advertised_host.clone());
    let server = Arc::new(Server {
        store,
        memory: Arc::new(Semaphore::new(MAX_BUFFERED_BYTES)),
        private_host,
    });

    let mut connections = JoinSet::new();
    let mut oldest_first = VecDeque::<OpenConnection>::new();
    loop {
        let Ok(stream) = listener.accept().await else {
            sleep(ACCEPT_BACKOFF).await;
            continue;
        };

        while connections.try_join_next().is_some() {}
        oldest_first.retain(|connection| !connection.task.is_finished());
        if oldest_first.len() == MAX_CONNECTIONS {
            let idle = oldest_first.iter().position(OpenConnection::is_idle);
            if let Some(evicted) = oldest_first.remove(idle.unwrap_or(0)) {
                evicted.task.abort();
            }
        }

        let server = Arc::clone(&server);
        let mark = Arc::new(());
        let weak_mark = Arc::downgrade(&mark);
        let service = service_fn(move |request| {
            let server = Arc::clone(&server);
            let mark = weak_mark.upgrade();
            async move {
                let _mark = mark;
                Ok::<_, Infallible>(server.respond(request).await)
            }
        });

        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(READ_TIMEOUT)
            .max_buf_size(MAX_HEAD_BYTES)
            .serve_connection(TokioIo::new(stream), service);
        oldest_first.push_back(OpenConnection { task: connections.spawn(connection), mark });
    }
}

/// The body of a response. It counts as buffered until it is sent.
struct CountedBody {
    text: String,
    _memory: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for CountedBody {
    fn as_ref(&self) -> &[u8] {
        self.text.as_bytes()
    }
}

impl Server {
    async fn respond(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let accepted = header(&request, &ACCEPT);
        let media_type = MEDIA_TYPES[..3]
            .iter()
            .find(|name| accepted.contains(**name))
            .unwrap_or(&MEDIA_TYPES[0]);

        let (status, body) = match self.handle(request).await {
            Ok(body) => (200, Bytes::from_owner(body)),
            Err(error) => (
                error.status(),
                json!({ "error_code": error.code, "message": error.message }).to_string().into(),
            ),
        };

        let mut response = Response::new(Full::new(body));
        *response.status_mut() =
            StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
        response
    }

    async fn handle(&self, mut request: Request<Incoming>) -> ApiResult<CountedBody> {
        let mut memory = self.reserve(0)?;
        let body = timeout(READ_TIMEOUT, self.read_body(request.body_mut(), &mut memory)).await;
        let body = body.map_err(|_| ApiError::new(408, "timed out waiting for the body"))??;

        self.check_host(header(&request, &HOST))?;
        let media_type =
            header(&request, &CONTENT_TYPE).split(';').next().unwrap_or_default().trim();
        let is_from_browser = request.headers().contains_key("origin");
        let is_accepted_type = MEDIA_TYPES.iter().any(|name| name.eq_ignore_ascii_case(media_type));
        // A web page can send a body without a content type, so only other clients may omit it.
        let may_omit_type = media_type.is_empty() && !is_from_browser;
        if !body.is_empty() && !is_accepted_type && !may_omit_type {
            return Err(ApiError::new(
                415,
                "HTTP 415 Unsupported Media Type: send Content-Type: application/json",
            ));
        }

        let uri = request.uri();
        let path = uri.path().strip_prefix('/').unwrap_or_default();
        let path = path.strip_suffix('/').unwrap_or(path).split('/').filter(|_| !path.is_empty());
        let pairs =
            uri.query().unwrap_or_default().split('&').filter_map(|pair| pair.split_once('='));
        let request = ApiRequest {
            method: request.method().to_string(),
            path: path.map(decode).collect::<ApiResult<_>>()?,
            query: pairs
                .map(|(name, value)| Ok((name.to_owned(), decode(&value.replace('+', " "))?)))
                .collect::<ApiResult<_>>()?,
            body,
        };

        let text = self.store.handle(request).await?;
        Ok(CountedBody { _memory: self.reserve(text.len())?, text })
    }

    async fn read_body(
        &self,
        body: &mut Incoming,
        memory: &mut OwnedSemaphorePermit,
    ) -> ApiResult<Vec<u8>> {
        let mut bytes = Vec::new();
        while let Some(frame) = body.frame().await {
            let chunk =
                frame.map_err(|error| ApiError::new(400, error))?.into_data().unwrap_or_default();
            if bytes.len() + chunk.len() > MAX_BODY_BYTES {
                return Err(ApiError::new(
                    413,
                    format!("the body has more than {} MiB", MAX_BODY_BYTES >> 20),
                ));
            }

            memory.merge(self.reserve(chunk.len())?);
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes)
    }

    fn reserve(&self, bytes: usize) -> ApiResult<OwnedSemaphorePermit> {
        let permit =
            Arc::clone(&self.memory).try_acquire_many_owned(bytes.try_into().unwrap_or(u32::MAX));
        permit
            .map_err(|_| ApiError::new(503, "too many large requests at the same time: try again"))
    }

    /// Refuses a foreign Host header, because a web site can point its own name to the loopback
    /// address (DNS rebinding). Names below `.internal` are allowed for containers.
    fn check_host(&self, authority: &str) -> ApiResult<()> {
        let host = authority.split(':').next().unwrap_or_default();
        let is_local =
            !host.contains('.') || host.ends_with(".internal") || host.parse::<IpAddr>().is_ok();
        if is_local || self.private_host.as_ref().is_none_or(|own| own.eq_ignore_ascii_case(host)) {
            return Ok(());
        }

        Err(ApiError::new(421, "use localhost or an IP address as the host"))
    }
}

fn header<'a>(request: &'a Request<Incoming>, name: &HeaderName) -> &'a str {
    request.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

fn decode(text: &str) -> ApiResult<String> {
    let decoded = percent_decode_str(text).decode_utf8();
    decoded.map(Into::into).map_err(|_| ApiError::new(400, "the URL is not UTF-8"))
}
